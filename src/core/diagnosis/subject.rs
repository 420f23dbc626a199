//! The interface of anything that can lose power at a chosen operation.

use elara_base::node::unsynced::{AddedSync, FileSystem, Loss, Unsynced};
use serde::{Deserialize, Serialize};

use crate::operation::{DiskOperation, masked};

/// A moment at which power fails, and the disk's rules until then.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct CrashPoint {
    /// The number of operations that have happened.
    pub operations: usize,
    /// The rules of the disk.
    pub file_system: FileSystem,
    /// A sync that the disk adds to those of the subject.
    pub added_sync: Option<AddedSync>,
}

/// The reason why a check rejects the state that a power failure has left.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case", deny_unknown_fields)]
pub struct Complaint {
    /// One sentence, such as "The check failed: it exited with code 1 (key 7 is missing)."
    pub message: String,
    /// The last lines that the check has printed.
    pub output: Vec<String>,
}

impl Complaint {
    /// Equal for complaints that differ only in numbers and names.
    #[must_use]
    pub fn kind(&self) -> String {
        masked(&format!("{} {}", self.message, self.output.last().map_or("", String::as_str)))
    }
}

/// The result of testing one state.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct StateResult {
    /// Equal for states that the subject cannot tell apart.
    pub state: u64,
    /// The verdict.
    pub verdict: StateVerdict,
}

/// The verdict about one state.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum StateVerdict {
    /// The subject has recovered.
    Passed,
    /// The subject has not recovered.
    Failed(Complaint),
    /// The test proves nothing, for this reason: a clause.
    Unknown(String),
}

/// A program or a node whose operations are known, and which can lose power after any of them. All
/// methods are pure functions of their arguments, so results do not depend on threads.
pub trait Subject: Sync {
    /// Its name in a sentence: "n1", "The program".
    fn name(&self) -> String;

    /// Its operations, in order.
    fn operations(&self) -> &[DiskOperation];

    /// The operations that it takes if no error is injected.
    fn operations_without_error(&self) -> &[DiskOperation] {
        self.operations()
    }

    /// Whether it is killed at a crash point, while the machine keeps its power.
    fn is_only_killed(&self) -> bool {
        false
    }

    /// All that a power failure at this point could lose.
    fn unsynced(&self, point: &CrashPoint) -> Unsynced;

    /// Lets power fail at this point with these losses, and tests the recovery.
    fn test(&self, point: &CrashPoint, losses: &[Loss]) -> StateResult;

    /// Whether two complaints are about the same failure. A subject that reports only one kind of
    /// failure leaves this as it is.
    fn is_same_failure(&self, _: &Complaint, _: &Complaint) -> bool {
        true
    }

    /// The place in the source at which it makes the operation with this index, such as
    /// `put at src/io.rs:9, called from save at src/store.rs:41`. It may be slow.
    fn place(&self, operation: usize) -> Option<String>;
}
