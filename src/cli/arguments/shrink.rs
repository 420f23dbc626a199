//! The arguments of `shrink`.

use std::num::NonZeroUsize;
use std::path::PathBuf;
use std::time::Duration;

use clap::Args;
use elara_explore::shrink::RUNS_MAX_DEFAULT;

use crate::arguments::sweep::{parse_jobs, parse_time};
use crate::arguments::{LIMITS, OUTPUT, TextOrJson, parse_seed};
use crate::browser::BrowserArguments;

const EXAMPLES: &str = "\
Examples:
  elara shrink my.json --seed 7
  elara shrink failure.json -o shorter.json
  elara shrink west-coast-partition --without majority-quorum --checker durability
  elara shrink my.json --seed 7 --for 10m --runs 100000
";

#[derive(Args, Debug)]
#[command(before_help = EXAMPLES)]
pub struct ShrinkArguments {
    /// A scenario that fails (a file, or the name of a shipped one), or a recorded failure
    #[arg(value_name = "FILE")]
    pub file: String,
    /// The seed: a number, or a git commit hash
    #[arg(long, value_name = "N", value_parser = parse_seed, allow_negative_numbers = true)]
    pub seed: Option<u64>,
    /// Switch a pattern off (repeatable)
    #[arg(long, value_name = "PATTERN")]
    pub without: Vec<String>,
    /// Override a field of the scenario (repeatable), such as network.loss=0.05
    #[arg(long, value_name = "PATH=VALUE")]
    pub set: Vec<String>,
    /// The checker that must find the violation; default: the recorded one, or the one whose
    /// violation harms clients most
    #[arg(long, value_name = "CHECKER")]
    pub checker: Option<String>,
    /// Where to write the counterexample; default: a file in this folder, named after scenario,
    /// seed, patterns and checker
    #[arg(short, long, value_name = "FILE", help_heading = OUTPUT)]
    pub out: Option<PathBuf>,
    /// Write a page that shows the counterexample, as one self-contained HTML file, or only its
    /// data if the name ends in .json
    #[arg(long, value_name = "FILE", help_heading = OUTPUT)]
    pub report: Option<PathBuf>,
    #[command(flatten)]
    pub browser: BrowserArguments,
    /// Stop after this many runs
    #[arg(
        long,
        value_name = "N",
        default_value_t = RUNS_MAX_DEFAULT,
        value_parser = clap::value_parser!(u64).range(1..)
    )]
    #[arg(help_heading = LIMITS)]
    pub runs: u64,
    /// Stop after this time, such as 60s, and keep the best result so far
    #[arg(long = "for", value_name = "TIME", value_parser = parse_time)]
    #[arg(help_heading = LIMITS)]
    pub time: Option<Duration>,
    /// How many runs in parallel; default: one for each core
    #[arg(short, long, value_name = "J", value_parser = parse_jobs)]
    #[arg(help_heading = LIMITS)]
    pub jobs: Option<NonZeroUsize>,
    /// The output format
    #[arg(long, value_enum, default_value_t = TextOrJson::Text)]
    #[arg(help_heading = OUTPUT)]
    pub format: TextOrJson,
    /// Print only the violation and the name of the file
    #[arg(short, long, help_heading = OUTPUT)]
    pub quiet: bool,
}
