//! The result of a crash test, as plain data.

use elara_base::node::unsynced::{FileSystem, Loss};
use elara_crash::finding::CrashFinding;
use elara_run::report::RunVerdict;
use serde::{Deserialize, Serialize};

use crate::seeds::Shard;

/// The result of a crash test, or of one shard of it.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case", deny_unknown_fields)]
pub struct CrashReport {
    /// The command or the scenario that was tested.
    pub subject: String,
    /// The rules of its disk.
    pub file_system: FileSystem,
    /// The shard, if it is one.
    pub shard: Option<Shard>,
    /// The crash points of the run.
    pub points: Covered,
    /// Those of the recoveries, if they were crashed too.
    pub recovery_points: Option<Covered>,
    /// The errors that could be injected, if that was asked for: up to two for each write and sync.
    pub errors: Option<Covered>,
    /// The number of different states that were checked.
    pub states: u64,
    /// The number of those that failed.
    pub failed_states: u64,
    /// The failures, grouped by their mistakes, in the order in which the program makes them.
    pub groups: Vec<FailureGroup>,
    /// Without a check: all that a power failure at the end could lose, one sentence each.
    pub at_risk: Option<Vec<String>>,
    /// The reasons why the test proves less than it should, one sentence each.
    pub doubts: Vec<String>,
}

/// How many of some things were tested.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Covered {
    /// The number that were tested.
    pub tested: u64,
    /// The number that there are, in all shards.
    pub of: u64,
}

/// The failures with one mistake.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case", deny_unknown_fields)]
pub struct FailureGroup {
    /// The explanation of the first one.
    pub finding: CrashFinding,
    /// The first one, reduced to the loss that matters.
    pub case: CrashCase,
    /// The number of different states that fail for this reason.
    pub states: u64,
    /// The command line that replays the case; the caller fills it in.
    pub replay: String,
}

/// One state of a crash test: all that is needed to make it again.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case", deny_unknown_fields)]
pub struct CrashCase {
    /// The call of the run that fails, if one does.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub error: Option<InjectedError>,
    /// The power failure of the run.
    pub crash: ChosenCrash,
    /// The power failure of the recovery, if there is one.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub recovery_crash: Option<ChosenCrash>,
}

/// A power failure with a chosen outcome.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case", deny_unknown_fields)]
pub struct ChosenCrash {
    /// The number of steps that have happened.
    pub at: usize,
    /// The losses.
    pub loses: Vec<Loss>,
}

pub use elara_crash::step::InjectedError;

impl CrashReport {
    /// A violation if a state failed; otherwise unknown if there is a doubt.
    #[must_use]
    pub const fn verdict(&self) -> RunVerdict {
        match (self.groups.is_empty(), self.doubts.is_empty()) {
            (false, _) => RunVerdict::Violation,
            (true, false) => RunVerdict::Unknown,
            (true, true) => RunVerdict::Ok,
        }
    }
}
