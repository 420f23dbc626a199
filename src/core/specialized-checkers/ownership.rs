//! Checkers of ownership: the holder of a lock, the owner of a data partition (shard), and the
//! partition to which a key maps.

pub mod mapping_stability;
pub mod mutual_exclusion;
pub mod ownership_cover;

use elara_checkers::registry::RegistryEntry;

pub(crate) const CHECKERS: &[RegistryEntry] =
    &[mutual_exclusion::ENTRY, ownership_cover::ENTRY, mapping_stability::ENTRY];
