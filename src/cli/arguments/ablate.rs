//! The arguments of `elara ablate`.

use std::num::{NonZeroU64, NonZeroUsize};

use clap::Args;

use crate::arguments::sweep::parse_jobs;
use crate::arguments::{Format, OUTPUT, Verbosity};

const EXAMPLES: &str = "\
Examples:
  elara ablate                               every pattern that a shipped scenario switches off
  elara ablate majority-quorum               one pattern, in every system that has it
  elara ablate west-coast-partition          the paired runs of one scenario
  elara ablate my.json                       ... of your own; if it has none, \
  the patterns that it needs
";

#[derive(Args, Debug)]
#[command(before_help = EXAMPLES)]
pub struct AblateArguments {
    /// Patterns, systems, shipped scenarios, or scenario files; default: all shipped scenarios
    #[arg(value_name = "NAME")]
    pub names: Vec<String>,
    /// Override a field of each scenario (repeatable), such as network.loss=0.05
    #[arg(long, value_name = "PATH=VALUE")]
    pub set: Vec<String>,
    /// How many seeds must be ok with every pattern on
    #[arg(long, value_name = "N", default_value = "20")]
    pub seeds: NonZeroU64,
    /// How many runs in parallel; default: one for each core
    #[arg(short, long, value_name = "J", value_parser = parse_jobs)]
    pub jobs: Option<NonZeroUsize>,
    /// The output format
    #[arg(long, value_enum, default_value_t = Format::Text)]
    #[arg(help_heading = OUTPUT)]
    pub format: Format,
    #[command(flatten)]
    pub verbosity: Verbosity,
}
