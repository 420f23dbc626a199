//! Checkers of clocks, and of concurrent versions.

mod causality;
pub mod clock_bounds;
pub mod clock_condition;
pub mod convergence;
pub mod no_lost_update;

use elara_checkers::registry::RegistryEntry;

pub(crate) const CHECKERS: &[RegistryEntry] =
    &[convergence::ENTRY, clock_condition::ENTRY, clock_bounds::ENTRY, no_lost_update::ENTRY];
