//! Reports: pure functions from the data of a run to a text or a picture. One format per file.
//!
//! **This crate is internal to elara.** Any release may change it; depend on `elara` instead.

#![allow(
    clippy::format_push_string,
    reason = "a report is small, and `write!` to a `String` cannot fail"
)]

pub mod ablate;
mod chaos;
pub mod check;
pub mod compare;
pub mod crash_test;
pub mod diagram;
pub mod animation;
pub mod history;
pub mod json;
pub mod junit;
pub mod logs;
pub mod markdown;
mod metrics;
mod names;
mod narrative;
mod operations;
pub mod page;
pub mod pcap;
pub mod perfetto;
pub mod playground;
pub mod plot;
pub mod rows;
#[cfg(test)]
mod sample;
pub mod scene;
pub mod shrink;
pub mod sweep;
pub mod text;
mod timeline;
pub mod trace;
mod xml;

use crate::ablate::{AblationReport, AblationRow};
use elara_explore::fix::FixJudgement;
use elara_explore::judgement::Judgement;
use elara_explore::summary::SweepReport;
use elara_history_check::CheckReport;
use elara_run::report::{RunReport, RunVerdict};

/// The exit codes of the command line.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[repr(u8)]
pub enum Exit {
    /// As expected.
    AsExpected = 0,
    /// The verdict is unknown.
    Unknown = 3,
    /// An unexpected violation, or a missing one that was expected.
    Unexpected = 1,
    /// Bad usage or bad input.
    BadInput = 2,
    /// Two runs of the same seed differ.
    NotDeterministic = 4,
}

impl Exit {
    /// The exit code for a run.
    #[must_use]
    pub const fn of(report: &RunReport) -> Self {
        match report {
            _ if report.difference.is_some() => Self::NotDeterministic,
            _ if report.fails() => Self::Unexpected,
            _ if report.as_expected => Self::AsExpected,
            _ => Self::Unknown,
        }
    }

    /// The exit code for a check.
    #[must_use]
    pub const fn of_check(check: &CheckReport) -> Self {
        Self::of_verdict(check.verdict)
    }

    /// The exit code for a verdict, where no violation is expected.
    #[must_use]
    pub const fn of_verdict(verdict: RunVerdict) -> Self {
        match verdict {
            RunVerdict::Ok => Self::AsExpected,
            RunVerdict::Violation => Self::Unexpected,
            RunVerdict::Unknown => Self::Unknown,
        }
    }

    /// The exit code for a sweep.
    #[must_use]
    pub fn of_sweep(sweep: &SweepReport) -> Self {
        match sweep.judgement() {
            Judgement::Ok => Self::AsExpected,
            Judgement::Unknown(_) => Self::Unknown,
            Judgement::Violation => Self::Unexpected,
            Judgement::NotDeterministic => Self::NotDeterministic,
        }
    }

    /// The exit code for the replay of a recorded failure.
    #[must_use]
    pub const fn of_fix(judgement: &FixJudgement) -> Self {
        match judgement {
            FixJudgement::Ok => Self::AsExpected,
            FixJudgement::Unknown => Self::Unknown,
            FixJudgement::RunFails | FixJudgement::VariationFails(_) => Self::Unexpected,
            FixJudgement::NotDeterministic => Self::NotDeterministic,
        }
    }

    /// The exit code for paired runs.
    #[must_use]
    pub fn of_ablation(report: &AblationReport) -> Self {
        let of_row = |row: &AblationRow| match (&row.on, &row.off_result) {
            _ if row.as_expected => Self::AsExpected,
            (on, _) if !on.not_deterministic.is_empty() => Self::NotDeterministic,
            (_, Some(off)) if off.difference.is_some() => Self::NotDeterministic,
            // The expected violation was found, but some runs with the pattern are unknown.
            (on, Some(_)) if on.violations == 0 => Self::Unknown,
            _ => Self::Unexpected,
        };

        let base = if report.interrupted { Self::Unknown } else { Self::AsExpected };
        report.rows.iter().map(of_row).fold(base, Self::more_severe)
    }

    /// The more severe of two exit codes.
    #[must_use]
    pub const fn more_severe(self, other: Self) -> Self {
        if self.severity() >= other.severity() { self } else { other }
    }

    /// The rank by which [`more_severe`](Self::more_severe) compares. It differs from the order of
    /// the numeric codes.
    #[must_use]
    pub const fn severity(self) -> u8 {
        match self {
            Self::AsExpected => 0,
            Self::Unknown => 1,
            Self::Unexpected => 2,
            Self::NotDeterministic => 3,
            Self::BadInput => 4,
        }
    }
}

#[cfg(test)]
mod tests {
    use elara_explore::failure::Failure;
    use elara_explore::summary::{Stopped, UnknownReason};

    use super::*;

    #[test]
    fn the_most_severe_exit_code_is_used() {
        assert_eq!(Exit::Unexpected.more_severe(Exit::Unknown), Exit::Unexpected);
        assert_eq!(Exit::AsExpected.more_severe(Exit::Unknown), Exit::Unknown);
        assert_eq!(Exit::NotDeterministic.more_severe(Exit::Unexpected), Exit::NotDeterministic);
    }

    #[test]
    fn a_sweep_exits_with_its_most_severe_result() {
        let mut sweep = SweepReport::default();
        assert_eq!(Exit::of_sweep(&sweep), Exit::AsExpected, "a shard may have no seeds");

        sweep.stopped = Some(Stopped::Time);
        assert_eq!(Exit::of_sweep(&sweep), Exit::Unknown, "nothing was run");

        sweep.runs = 1;
        assert_eq!(Exit::of_sweep(&sweep), Exit::AsExpected);

        sweep.unknown_because.insert(
            "why".into(),
            UnknownReason { runs: 1, first_seed: 1, tolerance: elara_run::report::Tolerance::None },
        );
        assert_eq!(Exit::of_sweep(&sweep), Exit::Unknown);

        sweep.failures.push(Failure::default());
        assert_eq!(Exit::of_sweep(&sweep), Exit::Unexpected);

        sweep.not_deterministic.push(1);
        assert_eq!(Exit::of_sweep(&sweep), Exit::NotDeterministic);
    }

    #[test]
    fn paired_runs_exit_with_the_most_severe_row() {
        let mut report = sample::ablation();
        assert_eq!(Exit::of_ablation(&report), Exit::Unexpected, "nothing broke without pre-vote");

        report.rows.truncate(1);
        assert_eq!(Exit::of_ablation(&report), Exit::AsExpected);

        report.interrupted = true;
        assert_eq!(Exit::of_ablation(&report), Exit::Unknown);

        report.rows[0].as_expected = false;
        report.rows[0].on.unknown = 1;
        assert_eq!(Exit::of_ablation(&report), Exit::Unknown);

        report.rows[0].on.violations = 1;
        assert_eq!(Exit::of_ablation(&report), Exit::Unexpected);

        report.rows[0].on.not_deterministic.push(1);
        assert_eq!(Exit::of_ablation(&report), Exit::NotDeterministic);
    }
}
