//! An explained failure, as plain data and in words.

use elara_base::node::unsynced::FileSystem;
use serde::{Deserialize, Serialize};

use crate::subject::Complaint;

/// The kinds of mistakes.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum Mistake {
    /// A file or a directory was not synced before an operation that relies on it. Adding the sync
    /// fixes the failure.
    MissingSync,
    /// One write has survived in part. No sync can prevent that.
    TornWrite,
    /// Nothing was lost, but something was acknowledged before it was done.
    EarlyAcknowledgement,
    /// Nothing was lost, but the recovery does not find what was acknowledged. Either may be wrong.
    NotRecovered,
    /// Nothing was lost, but the recovery cannot handle the state between two operations.
    NotAtomic,
    /// A call has failed, and the subject has gone on as if it had not.
    IgnoredError,
    /// A call has failed. That, or the subject's reaction to it, has left a bad state.
    AfterError,
    /// Nothing was lost, and several nodes have taken part, so the disk of none of them explains
    /// it. Only scenarios have it.
    NoLoss,
    /// Something was lost, but no single sync fixes the failure.
    Unexplained,
}

impl Mistake {
    /// Its name in a report, such as "a missing fsync".
    #[must_use]
    pub const fn name(self) -> &'static str {
        match self {
            Self::MissingSync => "a missing fsync",
            Self::TornWrite => "a torn write",
            Self::EarlyAcknowledgement => "an early acknowledgement",
            Self::NotRecovered => "acknowledged work that is not recovered",
            Self::NotAtomic => "an unrecoverable operation",
            Self::IgnoredError => "an ignored error",
            Self::AfterError => "a bad state after an error",
            Self::NoLoss => "a failure that needs no loss",
            Self::Unexplained => "a loss that no single fsync prevents",
        }
    }
}

/// The evidence for whether failures in different files are one mistake.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case", deny_unknown_fields)]
pub struct Likeness {
    /// The file that the failure is about, if it is about one.
    pub file: Option<String>,
    /// The kinds of the operations of the explanation, and which of them are on the same file.
    pub shape: String,
    /// The complaint, without numbers and without the names of the explanation's files.
    pub symptom: String,
    /// The call stacks of those operations, if they are known.
    pub stacks: Vec<String>,
}

/// An explained failure.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case", deny_unknown_fields)]
pub struct CrashFinding {
    /// The kind of mistake.
    pub mistake: Mistake,
    /// Equal for failures with the same mistake at the same kind of operation.
    pub signature: String,
    /// Its likeness to failures in other files.
    pub likeness: Likeness,
    /// The operations that matter, and what the power failure has left: one sentence each.
    pub explanation: Vec<String>,
    /// The reason why the check rejects that state.
    pub complaint: Complaint,
    /// "Missing fsync of ...", or the rule that was broken.
    pub conclusion: String,
    /// The places in the source, each as a sentence.
    pub places: Vec<String>,
    /// The file systems on which the failure was seen. The others were tried.
    pub file_systems: Vec<FileSystem>,
    /// Whether the rules of ext4 forbid the state. A try that has passed there does not show that.
    pub is_forbidden_on_ext4: bool,
    /// The operations of the explanation, the lost ones, and the last few before the power failure,
    /// in order.
    pub operations: Vec<ShownOperation>,
}

/// An operation near a failure.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case", deny_unknown_fields)]
pub struct ShownOperation {
    /// Its number, from 1.
    pub number: usize,
    /// The operation in words.
    pub clause: String,
    /// Whether the power failure has undone it, or a part of it.
    pub is_lost: bool,
    /// Whether the missing sync belongs directly before it.
    pub follows_missing_sync: bool,
}

impl CrashFinding {
    /// Whether the same code has made both mistakes. Without call stacks, the same kinds of
    /// operations with the same complaint count as that.
    #[must_use]
    pub fn is_same_mistake(&self, other: &Self) -> bool {
        if self.signature == other.signature {
            return true;
        }

        let ours = &self.likeness;
        let theirs = &other.likeness;
        let is_same_code = if ours.stacks.is_empty() || theirs.stacks.is_empty() {
            ours.file.is_some() && ours.symptom == theirs.symptom
        } else {
            ours.stacks == theirs.stacks
        };
        self.mistake == other.mistake && ours.shape == theirs.shape && is_same_code
    }

    /// All of it as sentences.
    #[must_use]
    pub fn lines(&self) -> Vec<String> {
        self.lines_with(Some(&self.complaint))
    }

    /// The sentences for a text that has stated the complaint already.
    #[must_use]
    pub fn lines_without_complaint(&self) -> Vec<String> {
        self.lines_with(None)
    }

    fn lines_with(&self, complaint: Option<&Complaint>) -> Vec<String> {
        let mut lines = self.explanation.clone();
        lines.extend(complaint.map(|complaint| complaint.message.clone()));
        lines.push(self.conclusion.clone());
        lines.extend(self.places.iter().cloned());

        let place = match self.file_systems[..] {
            [] => return lines,
            [FileSystem::Posix] if self.is_forbidden_on_ext4 => {
                "the file system `posix`. The journal of ext4 does not allow this state"
            }
            [FileSystem::Posix] => "the file system `posix`, and is not ruled out on `ext4`",
            [FileSystem::Ext4] => "the file system `ext4`",
            _ => "both file systems, `ext4` and `posix`",
        };
        lines.push(format!("It happens on {place}."));
        lines
    }
}
