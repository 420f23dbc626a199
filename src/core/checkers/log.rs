//! Checkers of replicated logs: leaders, entries and commits.

pub mod binding_votes;
pub mod consensus;
pub mod fresh_reads;
pub mod majority_election;
pub mod durability;
pub mod election_safety;
pub mod leader_append_only;
pub mod leader_completeness;
pub mod log_matching;
pub(crate) mod logs;
pub mod no_dirty_read;
pub mod quiet_minority;
pub mod recovery_equivalence;
pub mod stability;
pub mod state_machine_safety;
mod window;

use crate::registry::RegistryEntry;

pub(crate) const CHECKERS: &[RegistryEntry] = &[
    election_safety::ENTRY,
    leader_append_only::ENTRY,
    log_matching::ENTRY,
    majority_election::ENTRY,
    binding_votes::ENTRY,
    leader_completeness::ENTRY,
    state_machine_safety::ENTRY,
    durability::ENTRY,
    fresh_reads::ENTRY,
    no_dirty_read::ENTRY,
    consensus::ENTRY,
    recovery_equivalence::ENTRY,
    quiet_minority::ENTRY,
    stability::ENTRY,
];
