//! The shipped scenarios are part of the program, so that `elara run NAME` works everywhere.

use crate::cli::program::known_name;
use crate::patterns::PATTERNS;
use crate::scenario::Scenario;
use crate::system::Description;

/// The name of each shipped scenario (its path under `scenarios/`, without `.json`), and its text. `src/build.rs` lists them.
pub const SHIPPED: &[(&str, &str)] = include!(concat!(env!("OUT_DIR"), "/scenarios.rs"));

/// The text of a shipped scenario, if it is about one of these systems. The name of a pattern selects its scenario.
#[must_use]
pub fn text(name: &str, systems: &[&'static Description]) -> Option<&'static str> {
    let exact = SHIPPED.iter().find(|(known, _)| *known == name);
    let (name, text) = exact.or_else(|| {
        let pattern = PATTERNS.iter().find(|pattern| known_name(pattern).matches(name))?;
        let suffix = format!("-{}", pattern.name);
        SHIPPED.iter().find(|(path, _)| path.starts_with("patterns/") && path.ends_with(&suffix))
    })?;
    parse(name, text, systems).map(|_| *text)
}

/// The shipped scenarios that are about these systems, with their names.
#[must_use]
pub fn scenarios(systems: &[&'static Description]) -> Vec<(String, Scenario)> {
    let parsed = SHIPPED.iter().map(|(name, text)| (*name, parse(name, text, systems)));
    parsed.filter_map(|(name, scenario)| Some((name.to_owned(), scenario?))).collect()
}

/// Tests check that every shipped scenario is valid, so parsing only fails if its system is not among these.
fn parse(name: &str, text: &str, systems: &[&'static Description]) -> Option<Scenario> {
    Scenario::parse_with(systems, name, text.as_bytes(), &[]).ok()
}
