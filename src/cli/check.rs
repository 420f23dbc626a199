//! `elara check`: checks recorded histories.

#![allow(clippy::disallowed_types, reason = "the duration is measured with the wall clock")]

use std::time::{Duration, Instant as WallClock};

use elara_base::primitives::time::nanos;
use elara_history_check::recorded::RecordedError;
use elara_history_check::{Assumed, CheckReport, History, Recording, model_named};
use elara_report::Exit;
use elara_report::page::CheckPage;
use elara_report::text::Detail;
use elara_scenario::workload::level_named;

use crate::arguments::TextOrJson;
use crate::arguments::check::CheckArguments;
use crate::program::Program;
use crate::run::write_page;
use crate::terminal::Terminal;
use crate::{Failure, files};

/// The steps of the first attempt, if `--for` limits the time instead of the steps.
const FIRST_BUDGET: u64 = 1 << 20;
/// Each attempt has at most this many times the steps of the previous one.
const BUDGET_GROWTH_MAX: u64 = 4;

impl From<RecordedError> for Failure {
    fn from(error: RecordedError) -> Self {
        Self::Other(error.to_string())
    }
}

/// Checks histories. Each one is read and checked before the next one is read, to save memory.
pub fn check(arguments: &CheckArguments, program: &Program<'_>) -> Result<Exit, Failure> {
    if arguments.histories.len() > 1 && arguments.report.is_some() {
        let message = "--report draws one history; name one";
        return Err(Failure::Other(message.into()));
    }
    if let Some(path) = &arguments.report {
        files::check_writable(path)?;
    }

    let known = program.workloads();
    let model = arguments.model.as_deref().map(|name| model_named(name, &known)).transpose();
    let model = model.map_err(Failure::Other)?;
    // A wrong level is reported before a long history is read.
    if let (Some(model), Some(level)) = (&model, &arguments.consistency) {
        level_named(model, level).map_err(Failure::Other)?;
    }

    let mut reports = Vec::new();
    let mut exit = Exit::AsExpected;
    for name in &arguments.histories {
        let start = WallClock::now();
        let input = files::open_history(name)?;
        let history =
            elara_history_check::read(name, input, (model, arguments.objects.into()), &known)?;
        let (mut report, recording) = match history {
            History::Recording(recording) => {
                (check_within_budget(&recording, arguments)?, Some(recording))
            }
            History::Decided(report) => (*report, None),
        };
        report.wall_ns = nanos(start.elapsed());

        if let Some(path) = &arguments.report {
            let operations = recording.map(|history| history.operations()).unwrap_or_default();
            write_page(path, &CheckPage::of(&report, &operations))?;
        }
        if arguments.format == TextOrJson::Text {
            let style = program.terminal.style(Detail::Normal);
            Terminal::print(&elara_report::check::render(&report, style))?;
        }
        exit = exit.more_severe(Exit::of_check(&report));
        reports.push(report);
    }

    if arguments.format == TextOrJson::Json {
        Terminal::print(&elara_report::json::render_checks(&reports))?;
    }
    Ok(exit)
}

/// Checks with the given budget of steps, or with growing budgets while there is time.
fn check_within_budget(
    recording: &Recording,
    arguments: &CheckArguments,
) -> Result<CheckReport, Failure> {
    let level = match &arguments.consistency {
        None => recording.default_level(),
        Some(level) => level_named(recording.model(), level).map_err(Failure::Other)?,
    };
    let assumed =
        Assumed { initial: arguments.initial.clone(), nil_is_unknown: arguments.ignore_nil_reads };
    let Some(time) = arguments.time else {
        return Ok(recording.check(&level, &assumed, arguments.budget)?);
    };

    let start = WallClock::now();
    let mut steps = FIRST_BUDGET;
    loop {
        let round = WallClock::now();
        let report = recording.check(&level, &assumed, steps)?;
        let remaining = time.saturating_sub(start.elapsed());
        match next_budget(steps, round.elapsed(), remaining) {
            Some(next) if report.spent => steps = next,
            _ => return Ok(report),
        }
    }
}

/// A larger budget that fits into the remaining time. It must be larger by more than half, so that
/// it may change the result.
fn next_budget(steps: u64, elapsed: Duration, remaining: Duration) -> Option<u64> {
    let affordable = u128::from(steps) * remaining.as_nanos() / elapsed.as_nanos().max(1);
    let next = affordable.min(u128::from(steps.saturating_mul(BUDGET_GROWTH_MAX))) as u64;
    (next > steps / 2 * 3).then_some(next)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn budgets_grow_while_there_is_time() {
        let second = Duration::from_secs(1);
        assert_eq!(next_budget(1_000, second, 100 * second), Some(4_000));
        assert_eq!(next_budget(1_000, second, 2 * second), Some(2_000));
        assert_eq!(next_budget(1_000, second, second), None, "the result would be the same");
        assert_eq!(next_budget(1_000, second, Duration::ZERO), None);
    }
}
