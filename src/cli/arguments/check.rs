//! The arguments of `elara check`.

use std::path::PathBuf;
use std::time::Duration;

use clap::{Args, ValueEnum};
use elara_base::history::Value;
use elara_history_check::Objects;
use elara_history_check::recorded::HistoryReader;
use elara_scenario::parse_duration;

use crate::arguments::{LIMITS, OUTPUT, TextOrJson};
use crate::browser::BrowserArguments;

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
    let entry = format!("{{\"process\":0,\"type\":\"invoke\",\"value\":{text}}}");
    let mut entries = HistoryReader::new("--initial", entry.as_bytes());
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
