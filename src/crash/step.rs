//! The steps of a subject: its changes of the disk, its syncs, and what it tells the world. Power may fail after each.

use std::ops::Range;

use elara_base::node::disk::{DiskAction, DiskError, DiskFile};
use elara_base::node::unsynced::ChangeKind;
use serde::{Deserialize, Serialize};

/// One step.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct DiskStep {
    /// Its kind.
    pub kind: DiskStepKind,
    /// The file or the directory; after a rename, the old path. Empty for the root, and for an acknowledgement.
    pub path: String,
    /// The second path of a rename or an exchange.
    pub new_path: Option<String>,
    /// The file that it creates, resizes, writes or syncs.
    pub inode: Option<u64>,
    /// The bytes that it writes or syncs; see [`CallEffect::bytes`](elara_base::node::unsynced::CallEffect::bytes).
    pub bytes: Range<u64>,
    /// The number of its disk call. A background sync has that of its start, and an acknowledgement that of the last call before.
    pub call: u64,
    /// The fault that has made it fail.
    pub error: Option<DiskError>,
}

/// The kind of a [`DiskStep`].
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum DiskStepKind {
    /// A name or a length changes.
    Change(ChangeKind),
    /// Bytes are written to the cache.
    Write,
    /// The sync of a file ends.
    Sync,
    /// The sync of a directory ends.
    SyncDirectory,
    /// The subject tells the world something. The text is a clause in the past tense: `printed "ok 7"`, "acknowledged write 7".
    Acknowledge(String),
}

impl DiskStep {
    /// The step of a disk operation, as a trace has it. `None` if it changes nothing.
    #[must_use]
    pub fn of_operation(
        action: DiskAction,
        error: Option<DiskError>,
        file: &DiskFile,
    ) -> Option<Self> {
        let kind = match (action, file.effect.change) {
            _ if error.is_some_and(|error| !error.is_fault()) => return None,
            (_, Some(change)) => DiskStepKind::Change(change),
            (DiskAction::Write, _) => DiskStepKind::Write,
            (DiskAction::Sync, _) => DiskStepKind::Sync,
            (DiskAction::SyncDirectory, _) => DiskStepKind::SyncDirectory,
            _ => return None,
        };
        Some(Self {
            kind,
            path: file.path.clone(),
            new_path: file.new_path.clone(),
            inode: file.effect.inode,
            bytes: file.effect.bytes.clone(),
            call: file.effect.call,
            error,
        })
    }

    /// An acknowledgement that follows the disk call with this number.
    #[must_use]
    pub const fn acknowledgement(clause: String, call: u64) -> Self {
        let kind = DiskStepKind::Acknowledge(clause);
        Self {
            kind,
            path: String::new(),
            new_path: None,
            inode: None,
            bytes: 0..0,
            call,
            error: None,
        }
    }
}

/// A write or a sync that is made to fail.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case", deny_unknown_fields)]
pub struct InjectedError {
    /// The number of its step, from 1.
    pub step: usize,
    /// Whether the error is `ENOSPC`, not `EIO`.
    pub is_full: bool,
}
