//! The checkers of the specialised claims, such as those of two-phase commit, membership and
//! version vectors.
//!
//! **This crate is internal to elara.** Any release may change it; depend on `elara` instead.

pub mod atomic_commitment;
pub mod delivery;
#[cfg(test)]
mod long_runs;
pub mod membership;
pub mod ownership;
#[cfg(test)]
#[path = "../checkers/testing/script.rs"]
mod testing;
pub mod versions;

use elara_checkers::RegistryEntry;

/// The checkers of each module.
pub static CHECKERS: &[&[RegistryEntry]] = &[
    &[atomic_commitment::ENTRY],
    delivery::CHECKERS,
    ownership::CHECKERS,
    membership::CHECKERS,
    versions::CHECKERS,
];
