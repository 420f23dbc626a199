//! Syncs that run while the node continues.

use elara_base::node::disk::{DiskError, DiskTicket};
use elara_base::primitives::time::Instant;

use crate::world::disk::differences::Capture;
use crate::world::disk::tree::InodeId;

/// The outcome of a blocking or background sync.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum SyncOutcome {
    Durable,
    /// The sync reports success, but makes nothing durable.
    Lied,
    /// The sync reports an error, and drops the dirty data.
    Failed,
}

impl SyncOutcome {
    pub const fn result(self) -> Result<(), DiskError> {
        match self {
            Self::Durable | Self::Lied => Ok(()),
            Self::Failed => Err(DiskError::Sync),
        }
    }
}

/// A sync that runs while the node continues.
#[derive(Clone, Debug)]
pub struct BackgroundSync {
    pub ticket: DiskTicket,
    pub file: InodeId,
    pub called_at: Instant,
    /// The call up to which it commits the journal, if it does.
    pub commits: Option<u64>,
    /// When the device started it.
    pub began: Instant,
    pub ended: Instant,
    /// Its outcome, decided at the start.
    pub outcome: SyncOutcome,
    pub capture: Capture,
}
