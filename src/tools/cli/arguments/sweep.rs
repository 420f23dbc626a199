//! The arguments of `sweep` and `merge`.

use std::num::{NonZeroU64, NonZeroUsize};
use std::path::PathBuf;
use std::time::Duration;

use clap::Args;
use elara_explore::seeds::Seeds;
use elara_run::pool::Pool;
use elara_scenario::parse_duration;

use crate::arguments::{Format, LIMITS, OUTPUT, ScenarioChanges, Verbosity, parse_svg_path};
use crate::browser::BrowserArguments;
use crate::shard::ShardChoice;
use crate::sweep::Variable;

const SWEEP_EXAMPLES: &str = "\
Examples:
  elara sweep west-coast-partition                the seeds 1 to 100, on all cores
  elara sweep my.json --seeds 10000 --keep found  ... and write each failure to found/
  elara sweep my.json --seeds 500..600            the seeds 500 to 599
  elara sweep my.json --for 10m --max-failures 3
  elara sweep my.json --vary disk.sync=1ms,10ms --plot cdf.svg
  elara sweep scenarios/*.json --format junit --out sweep.json
  elara sweep my.json --seeds 10000 --shard auto --out shard-$SLURM_ARRAY_TASK_ID.json
";

const MERGE_EXAMPLES: &str = "\
Examples:
  elara merge shard-*.json
  elara merge shard-1.json shard-2.json --format json --out sweep.json
";

/// A larger number of threads is probably a typo.
const JOBS_MAX: usize = 1_024;

#[derive(Args, Debug)]
#[command(before_help = SWEEP_EXAMPLES)]
pub struct SweepArguments {
    /// Scenario files, names of shipped scenarios, or - for standard input
    #[arg(required = true, value_name = "SCENARIO")]
    pub scenarios: Vec<String>,
    /// The number of seeds, starting at 1, or a range: 5..10, or 5..=10 with 10 (default: 100, or
    /// no limit if --for is given)
    #[arg(long, value_name = "N|A..B", value_parser = Seeds::parse)]
    pub seeds: Option<Seeds>,
    /// Stop after this time, such as 10m; all scenarios share it. Shrinking may take a tenth
    /// longer, or 2s
    #[arg(long = "for", value_name = "TIME", value_parser = parse_time)]
    #[arg(help_heading = LIMITS)]
    pub time: Option<Duration>,
    /// How many runs in parallel; default: one for each core
    #[arg(short, long, value_name = "J", value_parser = parse_jobs)]
    #[arg(help_heading = LIMITS)]
    pub jobs: Option<Pool>,
    /// Run one of N shards of the seeds; auto reads the number that Slurm, GitLab CI or AWS Batch
    /// sets; auto/N works with Kubernetes
    #[arg(long, value_name = "I/N|auto", value_parser = ShardChoice::parse)]
    #[arg(help_heading = LIMITS)]
    pub shard: Option<ShardChoice>,
    /// Stop each scenario after its K-th failing seed that was not remembered
    #[arg(long, value_name = "K", help_heading = LIMITS)]
    pub max_failures: Option<NonZeroU64>,
    /// Report failures as they were found: do not shrink them, and do not look for a missing fsync
    #[arg(long, help_heading = LIMITS)]
    pub no_shrink: bool,
    /// Write each failure to this folder as a scenario file, for `elara replay`
    #[arg(long, value_name = "DIR", help_heading = OUTPUT)]
    pub keep: Option<PathBuf>,
    /// Ignore the file of failing seeds beside the scenario: neither run them first nor add new
    /// ones
    #[arg(long)]
    pub no_remember: bool,
    #[command(flatten)]
    pub changes: ScenarioChanges,
    /// Run the same seeds with each value, and compare their metrics. Repeat it for all
    /// combinations; A:B=1:x,2:y varies two fields together
    #[arg(
        long,
        value_name = "PATH=VALUE,...",
        value_parser = Variable::parse,
        conflicts_with = "time"
    )]
    pub vary: Vec<Variable>,
    #[command(flatten)]
    pub output: SweepOutput,
    #[command(flatten)]
    pub metrics: MetricsOutput,
}

#[derive(Args, Debug)]
#[command(before_help = MERGE_EXAMPLES)]
pub struct MergeArguments {
    /// The results of all shards of a sweep or a crash test, as --out or --format json wrote them
    #[arg(required = true, value_name = "FILE")]
    pub files: Vec<PathBuf>,
    #[command(flatten)]
    pub output: SweepOutput,
    #[command(flatten)]
    pub metrics: MetricsOutput,
}

#[derive(Args, Debug)]
pub struct SweepOutput {
    /// The output format
    #[arg(long, value_enum, default_value_t = Format::Text)]
    #[arg(help_heading = OUTPUT)]
    pub format: Format,
    /// Write the JSON document to this file, whatever the output format
    #[arg(long, value_name = "FILE", help_heading = OUTPUT)]
    pub out: Option<PathBuf>,
    /// Write a page that shows the result and an example of each cause, as one self-contained HTML
    /// file, or only its data if the name ends in .json
    #[arg(long, value_name = "FILE", help_heading = OUTPUT)]
    pub report: Option<PathBuf>,
    #[command(flatten)]
    pub browser: BrowserArguments,
    #[command(flatten)]
    pub verbosity: Verbosity,
}

#[derive(Args, Debug)]
pub struct MetricsOutput {
    /// Show this metric or coverage point in the table of --vary (repeatable), such as elections;
    /// default: the main metrics that differ
    #[arg(long = "column", value_name = "NAME", help_heading = OUTPUT)]
    pub columns: Vec<String>,
    /// Write the metrics to this file, with one row for each run
    #[arg(long, value_name = "FILE", help_heading = OUTPUT)]
    pub csv: Option<PathBuf>,
    /// Plot the distributions of the metrics as SVG, with one curve for each setting or scenario
    #[arg(long, value_name = "FILE", value_parser = parse_svg_path, help_heading = OUTPUT)]
    pub plot: Option<PathBuf>,
}

pub fn parse_time(text: &str) -> Result<Duration, String> {
    let time = parse_duration(text).filter(|time| !time.is_zero());
    time.ok_or_else(|| "expected a time span with a unit, such as 90s or 10m".into())
}

pub fn parse_jobs(text: &str) -> Result<Pool, String> {
    let jobs = text.parse().ok().filter(|jobs: &NonZeroUsize| jobs.get() <= JOBS_MAX);
    jobs.map(Pool::new).ok_or_else(|| format!("expected a number from 1 to {JOBS_MAX}"))
}
