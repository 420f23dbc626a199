//! Checkers of ownership: who holds a lock, who owns a data partition (shard), and to which
//! partition a key maps.

pub mod mapping_stability;
pub mod mutual_exclusion;
pub mod ownership_cover;

use crate::registry::RegistryEntry;

pub(crate) const CHECKERS: &[RegistryEntry] =
    &[mutual_exclusion::ENTRY, ownership_cover::ENTRY, mapping_stability::ENTRY];
