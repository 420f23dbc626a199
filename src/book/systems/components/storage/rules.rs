//! The rules of a log on disk that an ablation may replace. Every owner of a
//! [`Storage`](super::Storage) has the same ones.

use crate::components::storage::{StorageOptions, WritePolicy};

/// Which segments may be deleted.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum DiscardRule {
    /// The segments that a durable snapshot covers.
    #[default]
    LowWaterMark,
    /// All but the latest few, even without a snapshot. Only an ablation of `low-water-mark` uses
    /// this mistake.
    Rotation,
    /// None, because nothing says which ones are still needed. Only an ablation of `low-water-mark`
    /// uses this.
    Never,
}

/// The rules of a log on disk; the defaults are sound.
#[derive(Clone, Copy, Debug)]
pub struct LogRules {
    /// When records become durable.
    pub writes: WritePolicy,
    /// Which part of the log may be deleted.
    pub discards: DiscardRule,
    /// The size of a segment, given the configured one.
    pub segment_bytes: fn(u64) -> u64,
}

impl Default for LogRules {
    fn default() -> Self {
        Self {
            writes: WritePolicy::WriteThrough,
            discards: DiscardRule::LowWaterMark,
            segment_bytes: |configured| configured,
        }
    }
}

impl LogRules {
    /// The options of a store that follows these rules.
    #[must_use]
    pub fn storage_options(&self, directory: String, segment_bytes: u64) -> StorageOptions {
        StorageOptions {
            directory,
            segment_bytes: (self.segment_bytes)(segment_bytes),
            log: self.writes,
            hard_state: WritePolicy::WriteThrough,
            discard: self.discards,
        }
    }
}
