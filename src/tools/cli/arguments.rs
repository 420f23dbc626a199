//! The commands, and the arguments that several modules use.

pub mod crash_test;
pub mod program;
pub mod sweep;

use std::io;
use std::path::PathBuf;

use clap::{Args, Parser, Subcommand, ValueEnum};
use elara_base::primitives::time::Instant;
use elara_report::text::Detail;
use elara_report::{perfetto, trace};
use elara_run::report::RunReport;
use elara_scenario::parse_duration;
use elara_scenario::seed;

use crate::ablate::AblateArguments;
use crate::arguments::crash_test::CrashTestArguments;
use crate::arguments::program::ProgramArguments;
use crate::arguments::sweep::{MergeArguments, SweepArguments};
use crate::browser::{BrowserArguments, Open};
use crate::check::CheckArguments;
use crate::compare::CompareArguments;
use crate::completions::CompletionsArguments;
use crate::new::NewArguments;
use crate::playground::PlaygroundArguments;
use crate::registry::EntryKind;
use crate::shard::ShardChoice;
use crate::shrink::ShrinkArguments;
use crate::tap::ALL_NODES;

/// The program's help begins with what elara is. That of a command begins with its examples.
const HELP_TEMPLATE: &str = "\
{about-with-newline}
{before-help}{usage-heading} {usage}

{all-args}{after-help}";

const EXAMPLES: &str = "\
Examples:
  elara run west-coast-partition             run a shipped scenario
  elara new my-cluster                       write a scenario to start from
  elara run my.json --seed 7                 run your own, with another seed
  elara playground my.json                   ... as an animation in the browser
  elara run my.json --without pre-vote       ... with one pattern off
  elara run my.json --set network.loss=0.05  ... with one field changed
  elara sweep my.json --seeds 1000           look for a seed that fails, on all cores
  elara shrink my.json --seed 7              reduce a failure to a small counterexample
  elara compare my.json --without pre-vote   see where the runs with and without a pattern diverge
  elara ablate majority-quorum               see what breaks without a pattern
  elara replay failure.json                  run a recorded failure again
  elara check history.edn --model register   check a recorded history
  elara crash-test --run CMD --check CMD     pull the plug on a program at every step
  elara list                                 list systems, patterns, checkers ...
  elara explain majority-quorum              what a pattern is for
";

const RUN_EXAMPLES: &str = "\
Examples:
  elara run west-coast-partition
  elara run my.json --seed 7 --trace trace.jsonl
  elara run my.json --without majority-quorum --format json
  elara run my.json --set faults[0].for=30s --set network.loss=0.01
  elara run --node 'python3 node.py' -w lin-kv --node-count 5
  elara run -w broadcast --bin ./node --time-limit 20 --rate 10 --nemesis partition
  git rev-parse HEAD | xargs elara run my.json --seed
";

const REPLAY_EXAMPLES: &str = "\
Examples:
  elara replay failure.json
  elara replay regressions/
  elara replay my.json --seed 7
  elara replay failure.json -v --trace trace.jsonl
";

const EXPLAIN_EXAMPLES: &str = "\
Examples:
  elara explain majority-quorum    a pattern, and a short run that fails without it
  elara explain linearizability    a checker
  elara explain power-failure      a fault, with an example
  elara list                       every name
";

// Help headings that several commands share. The most common options have none, and come first.
pub const OUTPUT: &str = "Output";
const EXPORTS: &str = "Exports";
const DEBUGGING: &str = "Debugging";
pub const LIMITS: &str = "Limits";
const GLOBAL: &str = "Global options";

/// Deterministic simulation testing of distributed systems
///
/// Finds bugs in distributed systems by deterministic simulation testing with fault injection:
/// network partitions, crashes, power loss and clock skew. The same seed always gives the same run
#[derive(Debug, Parser)]
#[command(name = "elara", version, before_help = EXAMPLES, help_template = HELP_TEMPLATE)]
#[command(after_help = "For editors and shells: the commands schema, completions and man.")]
pub struct Arguments {
    #[command(subcommand)]
    pub command: Option<Command>,
    /// Whether to use colours
    #[arg(
        long,
        global = true,
        value_name = "WHEN",
        value_enum,
        default_value_t = ColorChoice::Auto
    )]
    #[arg(help_heading = GLOBAL)]
    pub color: ColorChoice,
    /// Accept the commands in scenario files without asking; in CI, set `ELARA_TRUST=1`
    #[arg(long, global = true, help_heading = GLOBAL)]
    pub trust: bool,
}

#[derive(Debug, Subcommand)]
pub enum Command {
    /// Run scenarios, once each
    Run(RunArguments),
    /// Animate lessons in the browser, and inject faults with a click
    Playground(PlaygroundArguments),
    /// Run a failure again, and tell whether its bug is fixed
    Replay(ReplayArguments),
    /// Run scenarios under many seeds, on all cores
    Sweep(SweepArguments),
    /// Cut the power at every step of a command; name the missing fsync
    CrashTest(CrashTestArguments),
    /// Merge the results of the shards of a sweep or a crash test
    Merge(MergeArguments),
    /// Reduce a failure to a small counterexample
    Shrink(ShrinkArguments),
    /// Show where two runs diverge, as with and without a pattern
    Compare(CompareArguments),
    /// Show that a pattern is needed: find a violation without it
    Ablate(AblateArguments),
    /// Check histories of elara, of Jepsen, or of your own tests
    Check(CheckArguments),
    /// List systems, patterns, checkers, faults, workloads and more
    List(ListArguments),
    /// Explain a name from `elara list`, or a word in a report
    Explain(ExplainArguments),
    /// Write a scenario to start from, with comments
    New(NewArguments),
    /// Print the JSON Schema of scenario files
    #[command(hide = true)]
    Schema,
    /// Print a completion script for your shell
    #[command(hide = true)]
    Completions(CompletionsArguments),
    /// Write a man page for each command
    #[command(hide = true)]
    Man {
        /// The folder for the pages, such as ~/.local/share/man/man1
        folder: PathBuf,
    },
}

impl Command {
    /// The arguments that may name patterns, as in `--without pre-vote`. They are mutable so that
    /// the caller can replace synonyms by the proper names.
    pub fn pattern_names(&mut self) -> &mut [String] {
        match self {
            Self::CrashTest(args) => &mut args.of_scenario.without,
            Self::Run(args) => &mut args.changes.without,
            Self::Replay(args) => &mut args.without,
            Self::Sweep(args) => &mut args.changes.without,
            Self::Shrink(args) => &mut args.changes.without,
            Self::Compare(args) => &mut args.changes.without,
            Self::Ablate(args) => &mut args.names,
            _ => &mut [],
        }
    }

    /// The value of `--shard`.
    pub const fn shard(&self) -> Option<ShardChoice> {
        match self {
            Self::Sweep(args) => args.shard,
            Self::CrashTest(args) => args.shard,
            _ => None,
        }
    }

    /// The page that `--open` asks for, and when to open it.
    pub fn page_to_open(&self) -> Option<(PathBuf, Open)> {
        let (page, browser) = match self {
            Self::Run(args) => (&args.output.report, args.output.browser),
            Self::Replay(args) => (&args.output.report, args.output.browser),
            Self::Sweep(args) => (&args.output.report, args.output.browser),
            Self::CrashTest(args) => (&args.output.report, args.output.browser),
            Self::Merge(args) => (&args.output.report, args.output.browser),
            Self::Shrink(args) => (&args.report, args.browser),
            Self::Compare(args) => (&args.report, args.browser),
            Self::Check(args) => (&args.report, args.browser),
            _ => return None,
        };
        Some((page.clone()?, browser.open?))
    }
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, ValueEnum)]
pub enum ColorChoice {
    /// On a terminal, unless `NO_COLOR` is set.
    Auto,
    /// Always.
    Always,
    /// Never.
    Never,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, ValueEnum)]
pub enum Format {
    /// For people.
    Text,
    /// One JSON document.
    Json,
    /// JUnit XML, for CI services.
    Junit,
}

#[derive(Args, Debug, Default)]
pub struct ScenarioChanges {
    /// Switch a pattern off (repeatable)
    #[arg(long, value_name = "PATTERN")]
    pub without: Vec<String>,
    /// Override a field of the scenario (repeatable), such as network.loss=0.05
    #[arg(long, value_name = "PATH=VALUE")]
    pub set: Vec<String>,
}

#[derive(Args, Debug)]
#[command(before_help = RUN_EXAMPLES)]
pub struct RunArguments {
    /// Scenario files, names of shipped scenarios, or - for standard input; with --bin, the
    /// arguments of the program
    #[arg(required_unless_present = "program", conflicts_with = "node", value_name = "SCENARIO")]
    pub scenarios: Vec<String>,
    /// The seed: a number, or a git commit hash
    #[arg(long, value_name = "N", value_parser = parse_seed, allow_negative_numbers = true)]
    pub seed: Option<u64>,
    #[command(flatten)]
    pub changes: ScenarioChanges,
    #[command(flatten)]
    pub output: OutputArguments,
    /// Write the scenario to this file, with all faults and settings that this seed drew
    #[arg(long, value_name = "FILE", help_heading = EXPORTS)]
    pub drawn: Option<PathBuf>,
    #[command(flatten)]
    pub program: ProgramArguments,
}

#[derive(Args, Debug)]
#[command(before_help = REPLAY_EXAMPLES)]
pub struct ReplayArguments {
    /// Recorded failures, or folders of them; with --seed, any scenario file or the name of a
    /// shipped scenario
    #[arg(value_name = "FILE", required = true)]
    pub files: Vec<String>,
    /// The seed that failed: a number, or a git commit hash
    #[arg(long, value_name = "N", value_parser = parse_seed, allow_negative_numbers = true)]
    pub seed: Option<u64>,
    /// A pattern that was off when the seed failed (repeatable)
    #[arg(long, value_name = "PATTERN", requires = "seed")]
    pub without: Vec<String>,
    /// An override with which the seed failed (repeatable)
    #[arg(long, value_name = "PATH=VALUE", requires = "seed")]
    pub set: Vec<String>,
    /// Stop at a virtual time, and leave the processes of a node or a client to a debugger, as in
    /// n1@2.5s
    #[arg(long, value_name = "NODE@TIME", value_parser = parse_breakpoint)]
    #[arg(conflicts_with = "strace")]
    pub debug: Option<(String, Instant)>,
    #[command(flatten)]
    pub output: OutputArguments,
}

#[derive(Args, Debug)]
pub struct OutputArguments {
    /// The output format
    #[arg(long, value_enum, default_value_t = Format::Text)]
    #[arg(help_heading = OUTPUT)]
    pub format: Format,
    /// Write every event to this file: as JSON lines (.jsonl) or for Perfetto (.perfetto.json); or
    /// the packets of real programs, for Wireshark (.pcap)
    #[arg(long, value_name = "FILE", value_parser = parse_trace_file)]
    #[arg(help_heading = EXPORTS)]
    pub trace: Option<TraceFile>,
    /// Write the operations of clients to this file, as JSON lines, or as EDN if the name ends in
    /// .edn
    #[arg(long, value_name = "FILE", help_heading = EXPORTS)]
    pub history: Option<PathBuf>,
    /// Draw the cluster and its state at the violation as SVG; for a long run, a timeline
    #[arg(long, value_name = "FILE", value_parser = parse_svg_path)]
    #[arg(help_heading = EXPORTS)]
    pub diagram: Option<PathBuf>,
    /// Plot latency and throughput over time as SVG, with the faults shaded
    #[arg(long, value_name = "FILE", value_parser = parse_svg_path)]
    #[arg(help_heading = EXPORTS)]
    pub plot: Option<PathBuf>,
    /// Write a page that shows the run, as one self-contained HTML file, or only its data if the
    /// name ends in .json
    #[arg(long, value_name = "FILE", help_heading = OUTPUT)]
    pub report: Option<PathBuf>,
    #[command(flatten)]
    pub browser: BrowserArguments,
    /// Show all events around this moment in the page, instead of those around the failure or the
    /// first fault
    #[arg(long, value_name = "TIME", requires = "report", value_parser = parse_instant)]
    #[arg(help_heading = OUTPUT)]
    pub at: Option<Instant>,
    /// Write each node's disk into this folder, as the last power failure before the violation left
    /// it, and the files at the end of the run into its subfolder at-end
    #[arg(long, value_name = "FOLDER", help_heading = EXPORTS)]
    pub export: Option<PathBuf>,
    /// Write the log of each program into this folder, and all of them in order as merged.txt,
    /// with virtual times, starts, ends and faults
    #[arg(long, value_name = "FOLDER", help_heading = EXPORTS)]
    pub logs: Option<PathBuf>,
    /// Run twice, and check that both runs are identical
    #[arg(long, help_heading = DEBUGGING)]
    pub check_determinism: bool,
    /// Print the system calls and their data as the run goes: of this node or client, or of all
    #[arg(
        long,
        value_name = "NODE",
        num_args = 0..=1,
        require_equals = true,
        default_missing_value = ALL_NODES
    )]
    #[arg(help_heading = DEBUGGING)]
    pub strace: Option<String>,
    #[command(flatten)]
    pub verbosity: Verbosity,
}

fn parse_instant(text: &str) -> Result<Instant, String> {
    let at = parse_duration(text).map(|since| Instant::ZERO + since);
    at.ok_or_else(|| "expected a time with a unit, such as `22s` or `1.5s`".to_owned())
}

fn parse_breakpoint(text: &str) -> Result<(String, Instant), String> {
    let (node, time) =
        text.rsplit_once('@').ok_or("expected a node and a time, as in `n1@2.5s`")?;
    Ok((node.to_owned(), parse_instant(time)?))
}

#[derive(Clone, Copy, Debug)]
pub enum TraceFormat {
    /// This function writes the events after the run.
    Events(fn(&RunReport, &mut dyn io::Write) -> io::Result<()>),
    /// The packets are written during the run.
    Packets,
}

/// The formats of a trace, by file extension. A name without an extension, such as a pipe, gets the
/// first one.
const TRACE_FORMATS: [(&str, TraceFormat); 3] = [
    (".jsonl", TraceFormat::Events(trace::write_json_lines)),
    (
        ".perfetto.json",
        TraceFormat::Events(|run, out| out.write_all(perfetto::render(run).as_bytes())),
    ),
    (".pcap", TraceFormat::Packets),
];

#[derive(Clone, Debug)]
pub struct TraceFile {
    pub path: PathBuf,
    pub format: TraceFormat,
}

#[derive(Args, Clone, Copy, Debug)]
pub struct Verbosity {
    /// Print only the verdict
    #[arg(short, long, conflicts_with = "verbose", help_heading = OUTPUT)]
    pub quiet: bool,
    /// Also print every step, the phases, all evidence, coverage and all counts
    #[arg(short, long, help_heading = OUTPUT)]
    pub verbose: bool,
}

impl Verbosity {
    pub const fn detail(self) -> Detail {
        match (self.quiet, self.verbose) {
            (true, _) => Detail::Quiet,
            (false, true) => Detail::Verbose,
            (false, false) => Detail::Normal,
        }
    }
}

#[derive(Args, Debug)]
pub struct ListArguments {
    /// The kind of things to list; everything if left out
    #[arg(value_enum, value_name = "KIND")]
    pub kind: Option<EntryKind>,
    /// The output format
    #[arg(long, value_enum, default_value_t = TextOrJson::Text)]
    pub format: TextOrJson,
}

/// The format of a command that has no JUnit output.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, ValueEnum)]
pub enum TextOrJson {
    /// For people.
    #[default]
    Text,
    /// One JSON document.
    Json,
}

#[derive(Args, Debug)]
#[command(before_help = EXPLAIN_EXAMPLES, arg_required_else_help = true)]
pub struct ExplainArguments {
    /// Names of systems, patterns, checkers, models, faults, workloads or scenarios, or words in
    /// reports
    #[arg(required = true, value_name = "NAME")]
    pub names: Vec<String>,
}

fn parse_trace_file(name: &str) -> Result<TraceFile, String> {
    let path = PathBuf::from(name);
    let (_, format) = match TRACE_FORMATS.into_iter().find(|(ending, _)| name.ends_with(ending)) {
        Some(known) => known,
        None if path.extension().is_none() => TRACE_FORMATS[0],
        None => {
            let endings = TRACE_FORMATS.map(|(ending, _)| ending).join(", ");
            return Err(format!(
                "the ending of the name selects the format; expected one of {endings}"
            ));
        }
    };
    Ok(TraceFile { path, format })
}

/// Accepts a path that ends in `.svg`, or one without an extension, because that may be a pipe.
fn parse_svg_path(name: &str) -> Result<PathBuf, String> {
    let path = PathBuf::from(name);
    match path.extension() {
        Some(ending) if !ending.eq_ignore_ascii_case("svg") => {
            Err("it is written as SVG; expected a name that ends in .svg".into())
        }
        _ => Ok(path),
    }
}

pub fn parse_seed(text: &str) -> Result<u64, String> {
    seed::parse(text).ok_or_else(|| format!("expected {}", seed::EXPECTED))
}
