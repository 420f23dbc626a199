//! The arguments of `compare`.

use std::path::PathBuf;

use clap::Args;

use crate::arguments::{OUTPUT, TextOrJson, parse_seed};
use crate::browser::BrowserArguments;

const EXAMPLES: &str = "\
Examples:
  elara compare west-coast-partition --without majority-quorum   with the pattern and without it
  elara compare failure.json                 a recorded failure, with its patterns off and on
  elara compare my.json other.json           two scenarios
  elara compare my.json --seed 1 --seed 2    two seeds
  elara compare my.json --set network.loss=0.05 --report page.html
";

#[derive(Args, Debug, Default)]
#[command(before_help = EXAMPLES, after_help = "The two runs differ in one thing, the first in \
    this list that applies: a second scenario; a second --seed; --without; the patterns that a \
    recorded failure has switched off; --set; --seed. All other options apply to both runs.")]
pub struct CompareArguments {
    /// A scenario file, the name of a shipped scenario, or a recorded failure
    #[arg(value_name = "SCENARIO")]
    pub first: String,
    /// Another scenario to compare it with; default: the same one
    #[arg(value_name = "OTHER")]
    pub second: Option<String>,
    /// The seed: a number, or a git commit hash; given twice, one for each run
    #[arg(
        long = "seed",
        value_name = "N",
        value_parser = parse_seed,
        allow_negative_numbers = true
    )]
    pub seeds: Vec<u64>,
    /// Switch a pattern off (repeatable)
    #[arg(long, value_name = "PATTERN")]
    pub without: Vec<String>,
    /// Override a field of the scenario (repeatable), such as network.loss=0.05
    #[arg(long, value_name = "PATH=VALUE")]
    pub set: Vec<String>,
    /// The output format
    #[arg(long, value_enum, default_value_t = TextOrJson::Text)]
    #[arg(help_heading = OUTPUT)]
    pub format: TextOrJson,
    /// Write a page that shows both runs, as one self-contained HTML file, or only its data if the
    /// name ends in .json
    #[arg(long, value_name = "FILE", help_heading = OUTPUT)]
    pub report: Option<PathBuf>,
    #[command(flatten)]
    pub browser: BrowserArguments,
    /// Print only the results, and where the runs diverge
    #[arg(short, long, help_heading = OUTPUT)]
    pub quiet: bool,
}
