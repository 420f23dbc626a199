//! The answer to "is it fixed?", for a recorded failure whose own run no longer fails.

use elara_base::words::count_of;
use elara_scenario::expectations::FailureRate;
use serde::Serialize;

use crate::report::RunVerdict;

/// With fewer checked variations than this, the verdict is *unknown*.
const CHECKED_MIN: u64 = 10;

/// If the old code would have failed less often than this in the same number of variations, a
/// pass may be luck.
const CONVINCING_FAILURES: u64 = 5;

/// The results of the variations of a recorded failure.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize)]
#[serde(rename_all = "kebab-case")]
pub struct VariationReport {
    /// The number of variations that were run.
    pub runs: u64,
    /// Those with a violation.
    pub failed: u64,
    /// Those in which the recorded property was not checked.
    pub unknown: u64,
    /// Whether the search was stopped before its end.
    pub interrupted: bool,
    /// The checker of the recorded failure, if the variations have only violations of others.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub not_violated: Option<String>,
    /// The rate that the record states.
    #[serde(skip)]
    pub recorded: Option<FailureRate>,
}

impl VariationReport {
    /// The verdict on the fix.
    #[must_use]
    pub const fn verdict(&self) -> RunVerdict {
        match self {
            Self { failed: 1.., .. } => RunVerdict::Violation,
            _ if self.interrupted || self.runs - self.unknown < CHECKED_MIN => RunVerdict::Unknown,
            _ => RunVerdict::Ok,
        }
    }

    /// The reason for the verdict *unknown*, as a clause.
    #[must_use]
    pub fn doubt(&self) -> Option<String> {
        let all = count_of(self.runs, "variation");
        let reason = if self.interrupted {
            format!("it was interrupted after {all}")
        } else {
            format!("the recorded property was checked in {} of {all}", self.runs - self.unknown)
        };
        (self.verdict() == RunVerdict::Unknown).then_some(reason)
    }

    /// The verdict and the worth of a pass, in sentences.
    #[must_use]
    pub fn lines(&self) -> Vec<String> {
        let (failed, all) = (self.failed, count_of(self.runs, "variation"));
        let verdict = match (self.verdict(), &self.not_violated) {
            (RunVerdict::Violation, None) => {
                format!("Not fixed: it still fails in {failed} of {all}.")
            }
            (RunVerdict::Violation, Some(checker)) => {
                format!("Another failure: {failed} of {all} fail, though none violates {checker}.")
            }
            (RunVerdict::Unknown, _) => format!("Unknown: {}.", self.doubt().unwrap_or_default()),
            (RunVerdict::Ok, _) => {
                let unknown = (self.unknown > 0)
                    .then(|| format!(", of which {} could not be checked", self.unknown));
                return vec![
                    format!("Ok: not reproduced in {all}{}.", unknown.unwrap_or_default()),
                    self.worth(),
                ];
            }
        };
        vec![verdict]
    }

    fn worth(&self) -> String {
        let Some(FailureRate { failed, runs }) = self.recorded else {
            return "The record does not say how many failed with the bug, so this may be luck; \
                `shrink` measures that."
                .into();
        };
        let is_convincing = failed.saturating_mul(self.runs - self.unknown)
            >= runs.max(1).saturating_mul(CONVINCING_FAILURES);
        let doubt = if is_convincing {
            ""
        } else {
            " So this may be luck; sweep the original scenario too."
        };
        format!("With the recorded code, {failed} of {runs} failed.{doubt}")
    }
}
