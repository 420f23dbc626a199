//! The patterns, systems and checkers that a scenario can name without your own code.
//!
//! Only this module depends on the feature `book`. Without it, its tables are empty.

use std::sync::Arc;

use elara_base::system::{DEFAULT_DESCRIPTION, Description};
#[cfg(feature = "book")]
pub use {elara_book_checkers::CHECKERS, elara_patterns::PATTERNS, elara_systems::SYSTEMS};

/// No checkers of specialised claims, because the feature `book` is off.
#[cfg(not(feature = "book"))]
pub const CHECKERS: &[&[elara_checkers::RegistryEntry]] = &[];

/// No patterns, because the feature `book` is off.
#[cfg(not(feature = "book"))]
pub const PATTERNS: &[elara_base::book::Pattern] = &[];

/// No systems, because the feature `book` is off.
#[cfg(not(feature = "book"))]
pub static SYSTEMS: &[elara_base::book::ShippedSystem] = &[];

/// The descriptions of all shipped systems, and the default one for custom systems.
#[must_use]
pub fn descriptions() -> Vec<Arc<Description>> {
    let shipped = SYSTEMS.iter().map(|system| &system.description);
    shipped.chain([&*DEFAULT_DESCRIPTION]).cloned().collect()
}

/// The synonyms of a pattern; none if there is no such pattern.
pub(crate) fn synonyms(name: &str) -> &'static [&'static str] {
    PATTERNS.iter().find(|pattern| pattern.name == name).map_or(&[], |pattern| pattern.synonyms)
}
