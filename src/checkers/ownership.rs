//! Checkers of ownership: who holds a lock, who owns a data partition (shard), and to which partition a key maps.

pub mod mapping_stability;
pub mod mutual_exclusion;
pub mod ownership_cover;

use crate::registry::CheckerEntry;

pub(crate) const CHECKERS: &[CheckerEntry] =
    &[mutual_exclusion::ENTRY, ownership_cover::ENTRY, mapping_stability::ENTRY];
