//! Checkers of client histories: invocations and their answers.

pub mod availability;
pub mod bounded_staleness;
pub mod causal_consistency;
pub mod consistent_offsets;
pub mod eventual;
pub mod linearizability;
mod ordering;
pub mod progress;
pub mod sequential_consistency;
pub mod service_level;
pub mod session_guarantees;

use elara_base::history::{Operation, functions};

use crate::registry::RegistryEntry;

pub(crate) const CHECKERS: &[RegistryEntry] = &[
    linearizability::ENTRY,
    sequential_consistency::ENTRY,
    causal_consistency::ENTRY,
    bounded_staleness::ENTRY,
    session_guarantees::ENTRY,
    consistent_offsets::ENTRY,
    progress::ENTRY,
    service_level::ENTRY,
    availability::ENTRY,
];

/// Whether the function is `read`, or a variant such as `read-bounded`. A system may define its own
/// variants.
fn is_read(operation: &Operation) -> bool {
    operation.function.starts_with(functions::READ)
}
