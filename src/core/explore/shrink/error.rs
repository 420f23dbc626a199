//! The reasons why a run cannot be shrunk, with messages that say what to do.

use std::fmt;

use elara_run::RunError;
use elara_run::report::{RunReport, RunVerdict};

/// Why a run cannot be shrunk.
#[derive(Clone, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub enum ShrinkError {
    /// The scenario cannot be run.
    Run(RunError),
    /// The run does not fail, or this checker finds no violation.
    DoesNotFail {
        /// The seed.
        seed: u64,
        /// The requested checker.
        checker: Option<String>,
        /// The verdict.
        verdict: RunVerdict,
        /// The checkers that found violations.
        violated: Vec<String>,
    },
    /// A run has failed, and its repetition has differed. This is the failing run.
    NotDeterministic(Box<RunReport>),
    /// The trace of the shrunk run is too long for an explanation; with the fix.
    TraceFull(String),
    /// Stopped before the failure was reproduced.
    Stopped,
}

impl ShrinkError {
    /// Handles the result of shrinking a `run` that is known to fail, for a report that can do
    /// without the shrunk run. Errors of the scenario or of the machine are passed on; the others
    /// become `None`. If the nodes have proved not to be deterministic, `run` records that.
    pub(crate) fn recover<T>(
        result: Result<T, Self>,
        run: &mut RunReport,
    ) -> Result<Option<T>, RunError> {
        match result {
            Ok(value) => return Ok(Some(value)),
            Err(Self::Run(error)) => return Err(error),
            Err(Self::NotDeterministic(other)) => run.difference = other.difference,
            Err(Self::DoesNotFail { .. }) => {
                run.difference = Some("only the first one has the violation".to_owned());
            }
            Err(Self::TraceFull(_) | Self::Stopped) => {}
        }
        Ok(None)
    }
}

impl fmt::Display for ShrinkError {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Run(error) => error.fmt(f),
            Self::DoesNotFail { seed, checker: Some(checker), violated, .. }
                if !violated.is_empty() =>
            {
                let others = violated.join(", ");
                write!(f, "{checker} finds no violation with seed {seed}; choose {others} instead")
            }
            Self::DoesNotFail { seed, verdict: RunVerdict::Unknown, .. } => write!(
                f,
                "the verdict on seed {seed} is unknown, and only a proven violation can be shrunk; \
                 `elara run` shows the reason"
            ),
            Self::NotDeterministic(run) => {
                write!(f, "{}\n{run}", run.difference_notice().unwrap_or_default())
            }
            Self::TraceFull(message) => f.write_str(message),
            Self::Stopped => {
                f.write_str("stopped before the failure was reproduced; allow more time")
            }
            Self::DoesNotFail { seed, .. } => {
                write!(f, "seed {seed} does not fail; find a failing one with `elara sweep`")
            }
        }
    }
}

impl std::error::Error for ShrinkError {}

impl From<RunError> for ShrinkError {
    fn from(error: RunError) -> Self {
        Self::Run(error)
    }
}
