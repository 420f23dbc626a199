//! `elara check`: checks recorded histories.

#![allow(clippy::disallowed_types, reason = "the duration is measured with the wall clock")]

use std::path::PathBuf;
use std::time::{Duration, Instant as WallClock};

use clap::{Args, ValueEnum};
use elara_base::history::Value;
use elara_base::primitives::time::nanos;
use elara_history_check::recorded::{HistoryReader, RecordedError};
use elara_history_check::{Assumed, CheckReport, History, Objects, Recording, model_named};
use elara_report::Exit;
use elara_report::page::CheckPage;
use elara_report::text::Detail;
use elara_scenario::parse_duration;
use elara_scenario::workload::level_named;

use crate::arguments::{LIMITS, OUTPUT, TextOrJson};
use crate::browser::BrowserArguments;
use crate::program::Program;
use crate::run::write_page;
use crate::terminal::Terminal;
use crate::{Failure, files};

const EXAMPLES: &str = "\
Examples:
  elara check history.jsonl
  elara check history.jsonl --model register
  elara check store/latest/history.edn --model list-append --consistency serializable
  elara check history.edn --model cas-register --for 1m --report history.html
  zcat history.jsonl.gz | elara check - --model kv --format json
  elara list workloads
";

#[derive(Args, Debug)]
#[command(before_help = EXAMPLES)]
pub struct CheckArguments {
    /// Histories in JSON or EDN, or - for standard input
    #[arg(required = true, value_name = "HISTORY")]
    pub histories: Vec<String>,
    /// The object or workload that the history is about, if the history does not show it;
    /// `elara list workloads` shows them
    #[arg(long, value_name = "MODEL")]
    pub model: Option<String>,
    /// The consistency level that is claimed; `elara explain MODEL` shows them
    #[arg(long, value_name = "LEVEL")]
    pub consistency: Option<String>,
    /// One object, or many with values [key, value]
    #[arg(long, value_enum, default_value_t = ObjectsArgument::Guess)]
    pub objects: ObjectsArgument,
    /// The initial value of every object, such as 0, if it is not the one of the model
    #[arg(long, value_name = "VALUE", value_parser = parse_value, allow_hyphen_values = true)]
    pub initial: Option<Value>,
    /// Take a read of nil from a register as a read whose result is not known, as Knossos does
    #[arg(long)]
    pub ignore_nil_reads: bool,
    /// The output format
    #[arg(long, value_enum, default_value_t = TextOrJson::Text)]
    #[arg(help_heading = OUTPUT)]
    pub format: TextOrJson,
    /// Write a page that shows the history, as one self-contained HTML file, or only its data if
    /// the name ends in .json
    #[arg(long, value_name = "FILE", help_heading = OUTPUT)]
    pub report: Option<PathBuf>,
    #[command(flatten)]
    pub browser: BrowserArguments,
    /// How many steps a search may take; a million take 1 to 6 seconds
    #[arg(long, value_name = "STEPS", default_value_t = 4_000_000)]
    #[arg(help_heading = LIMITS)]
    pub budget: u64,
    /// How long searches may take, such as 1m, instead of a budget of steps
    #[arg(long = "for", value_name = "TIME", value_parser = parse_time, conflicts_with = "budget")]
    #[arg(help_heading = LIMITS)]
    pub time: Option<Duration>,
}

/// Whether there are several objects.
#[derive(Clone, Copy, Debug, PartialEq, Eq, ValueEnum)]
pub enum ObjectsArgument {
    /// Decide by the first invocation.
    Guess,
    /// One.
    One,
    /// Several: every value is [key, value].
    Many,
}

impl From<ObjectsArgument> for Objects {
    fn from(argument: ObjectsArgument) -> Self {
        match argument {
            ObjectsArgument::Guess => Self::Guess,
            ObjectsArgument::One => Self::One,
            ObjectsArgument::Many => Self::Many,
        }
    }
}

/// A value in the JSON syntax of histories. A plain word is a string.
fn parse_value(text: &str) -> Result<Value, String> {
    // The parser reads whole entries of a history, so the value is wrapped in a dummy one.
    let entry = format!("{{\"process\":0,\"type\":\"invoke\",\"value\":{text}}}");
    let mut entries = HistoryReader::new("--initial", entry.as_bytes(), &[]);
    match entries.next() {
        Some(Ok(entry)) => Ok(entry.value),
        _ if text.starts_with(['[', '{', '"']) => Err("this is not valid JSON".to_owned()),
        _ => Ok(Value::from(text)),
    }
}

fn parse_time(text: &str) -> Result<Duration, String> {
    parse_duration(text)
        .ok_or_else(|| "expected a time with a unit, such as `30s` or `10m`".to_owned())
}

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
            // Reading alone can give the verdict, for example if a response is malformed.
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

/// Checks a history, with at most `--budget` search steps. With `--for`, a search that runs out of
/// steps starts again with more, as long as there is time.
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
        let attempt_start = WallClock::now();
        let report = recording.check(&level, &assumed, steps)?;
        let remaining = time.saturating_sub(start.elapsed());
        match next_budget(steps, attempt_start.elapsed(), remaining) {
            Some(next) if report.is_out_of_budget => steps = next,
            _ => return Ok(report),
        }
    }
}

/// The number of search steps for the next attempt, given that `steps` took `elapsed`. `None`
/// unless over 1.5 times as many fit into the remaining time: fewer would hardly change the result.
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
