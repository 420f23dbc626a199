//! Checkers of the nodes' views of each other: live nodes and leaders.

pub mod failure_detector_accuracy;
pub mod failure_detector_completeness;
pub mod false_suspicions;
pub mod leader_agreement;

use elara_checkers::registry::RegistryEntry;

pub(crate) const CHECKERS: &[RegistryEntry] = &[
    failure_detector_completeness::ENTRY,
    failure_detector_accuracy::ENTRY,
    false_suspicions::ENTRY,
    leader_agreement::ENTRY,
];
