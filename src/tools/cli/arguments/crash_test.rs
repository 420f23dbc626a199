//! The arguments of `crash-test`.

use std::path::PathBuf;
use std::time::Duration;

use clap::builder::{PossibleValuesParser, TypedValueParser};
use clap::{ArgGroup, Args};
use elara_base::command_line::quoted;
use elara_base::node::unsynced::{FileSystem, Loss};
use elara_crash_test::CrashFaults;
use elara_crash_test::report::{ChosenCrash, CrashCase, InjectedError, SecondStart};
use elara_crash_test::search::KnownMistake;
use elara_run::pool::Pool;

use crate::arguments::sweep::{SweepOutput, parse_jobs, parse_time};
use crate::arguments::{LIMITS, OUTPUT, parse_seed};
use crate::shard::ShardChoice;

const EXAMPLES: &str = "\
Examples:
  elara crash-test --run './tool import data.csv' --check './tool verify'
  elara crash-test --setup './tool init' --run './tool add 7' --check './tool verify' --errors
  elara crash-test --run 'make install'                     list what a power failure \
  at the end would lose
  elara crash-test --run ./save --operations                number the operations
  elara crash-test --run ./save --check ./load --at 3 --lose 'writes data' --export crashed
  elara crash-test total-power-failure                      every crash point of the nodes \
  of a scenario

The commands see the current folder as it is, but all their writes go to a simulated disk.
";

/// The values of `--faults`.
const FAULTS: [&str; 2] = ["kill", "power-failure"];

/// The heading of the options that choose the faults.
const FAULT_INJECTION: &str = "Fault injection";

/// The heading of the options that choose one state.
const ONE_STATE: &str = "One state";

#[derive(Args, Debug)]
#[command(before_help = EXAMPLES, group = ArgGroup::new("judge").args(["check", "scenario"]))]
#[command(group = ArgGroup::new("one_run").args(["at", "operations"]))]
#[allow(clippy::struct_excessive_bools, reason = "each is an option of the command line")]
pub struct CrashTestArguments {
    /// The shell command to test; power fails after each of its operations
    #[arg(
        long,
        value_name = "COMMAND",
        value_parser = parse_command,
        required_unless_present = "scenario"
    )]
    pub run: Option<String>,
    /// The shell command that judges each state: it reads what --run had printed by then, and exits
    /// with 0 if all is well
    #[arg(long, value_name = "COMMAND", value_parser = parse_command)]
    pub check: Option<String>,
    /// A shell command that runs first; all that it writes is durable
    #[arg(long, value_name = "COMMAND", value_parser = parse_command)]
    pub setup: Option<String>,
    /// Set an environment variable for the commands (repeatable)
    #[arg(long = "env", value_name = "NAME=VALUE", value_parser = parse_variable)]
    pub environment: Vec<String>,
    /// The seed of the commands' random numbers and threads: a number, or a git commit hash
    #[arg(long, value_name = "N", value_parser = parse_seed, allow_negative_numbers = true)]
    pub seed: Option<u64>,
    /// The rules of the disk: those of ext4 (the default), or only the promises of POSIX
    #[arg(long, value_name = "NAME", value_parser = file_system_parser())]
    #[arg(help_heading = FAULT_INJECTION)]
    pub file_system: Option<FileSystem>,
    /// Also tear writes inside a sector
    #[arg(long, help_heading = FAULT_INJECTION)]
    pub torn_sectors: bool,
    /// Also let power fail at each operation of the check, and check again
    #[arg(long, requires = "check", help_heading = FAULT_INJECTION)]
    pub crash_recovery: bool,
    /// Also fail each call of the disk in turn, with EIO or a full disk
    #[arg(long, requires = "check", help_heading = FAULT_INJECTION)]
    pub errors: bool,
    /// Also run the program again on what a crash has left, and crash it again
    #[arg(long, requires = "check", help_heading = FAULT_INJECTION)]
    pub second_life: bool,
    /// The ways in which the program is stopped; a kill loses nothing that was written. Default:
    /// both
    #[arg(
        long,
        value_name = "FAULT,...",
        value_delimiter = ',',
        value_parser = FAULTS,
        requires = "check"
    )]
    #[arg(help_heading = FAULT_INJECTION)]
    faults: Vec<String>,
    /// Count a mistake in whose text this regular expression matches, without failing for it
    /// (repeatable)
    #[arg(long, value_name = "PATTERN", requires = "judge")]
    pub known: Vec<KnownMistake>,
    /// Only list the operations of --run, with their numbers
    #[arg(
        long,
        conflicts_with_all = ["at", "lose", "second_at", "export", "format", "out", "report"]
    )]
    pub operations: bool,
    /// Try further states for this time, such as 10m, and then stop
    #[arg(long = "for", value_name = "TIME", value_parser = parse_time)]
    #[arg(help_heading = LIMITS)]
    pub time: Option<Duration>,
    /// How many checks in parallel; default: one for each core
    #[arg(short, long, value_name = "J", value_parser = parse_jobs)]
    #[arg(help_heading = LIMITS)]
    pub jobs: Option<Pool>,
    /// Test one of N shards of the crash points; auto as in `sweep`
    #[arg(long, value_name = "I/N|auto", value_parser = ShardChoice::parse, requires = "judge")]
    #[arg(help_heading = LIMITS)]
    pub shard: Option<ShardChoice>,
    /// Write the crashed folder to the real disk: that of --at, or else that of the first failure
    #[arg(long, value_name = "FOLDER", help_heading = OUTPUT)]
    pub export: Option<PathBuf>,
    #[command(flatten)]
    pub output: SweepOutput,
    #[command(flatten)]
    pub case: CaseArguments,
    #[command(flatten)]
    pub of_scenario: CrashScenarioArguments,
}

/// The options that apply only to commands, not to a scenario.
const COMMAND_ONLY_OPTIONS: [&str; 10] = [
    "run",
    "setup",
    "environment",
    "crash_recovery",
    "errors",
    "second_life",
    "faults",
    "operations",
    "export",
    "at",
];

#[derive(Args, Debug)]
#[command(next_help_heading = "A scenario instead of commands")]
pub struct CrashScenarioArguments {
    /// A scenario (a file, or the name of a shipped one): its power failure is moved to each
    /// operation of each node
    #[arg(value_name = "SCENARIO", conflicts_with_all = COMMAND_ONLY_OPTIONS)]
    pub scenario: Option<String>,
    /// Test the operations up to this time of the run, such as 5s; default: the first 2,000
    /// operations, or 100 of programs
    #[arg(long, value_name = "TIME", value_parser = parse_time, conflicts_with = "run")]
    pub until: Option<Duration>,
    /// Switch a pattern off (repeatable)
    #[arg(long, value_name = "PATTERN", conflicts_with = "run")]
    pub without: Vec<String>,
    /// Override a field of the scenario (repeatable), such as cluster.nodes=1
    #[arg(long, value_name = "PATH=VALUE", conflicts_with = "run")]
    pub set: Vec<String>,
}

#[derive(Args, Debug)]
#[command(next_help_heading = ONE_STATE)]
pub struct CaseArguments {
    /// Test only one state: power fails after this operation
    #[arg(
        long,
        value_name = "OPERATION",
        conflicts_with_all = ["crash_recovery", "errors", "second_life", "shard"]
    )]
    pub at: Option<usize>,
    /// A loss of that power failure (repeatable), such as 'rename count.new' or 'writes log'; all
    /// else survives
    #[arg(long, value_name = "LOSS", requires = "at")]
    lose: Vec<Loss>,
    /// Power fails again: after this operation of the program's second run, or after an operation
    /// of the check, as in check:3
    #[arg(
        long,
        value_name = "[check:]OPERATION",
        value_parser = parse_second_operation,
        requires = "at"
    )]
    second_at: Option<(SecondStart, usize)>,
    /// A loss of that power failure (repeatable)
    #[arg(long, value_name = "LOSS", requires = "second_at")]
    second_lose: Vec<Loss>,
    /// A kill ends the first life, so the second one finds all that is unsynced
    #[arg(long, requires = "second_at", conflicts_with = "lose")]
    killed: bool,
    /// This operation fails, as in 3:EIO, 3:ENOSPC, 3:ENOSPC-once or 3:close
    #[arg(long, value_name = "OPERATION:ERROR", requires = "one_run")]
    pub fail: Option<InjectedError>,
}

impl CrashTestArguments {
    /// The faults that `--faults` chooses. Naming both kinds is the same as naming none.
    pub fn faults(&self) -> CrashFaults {
        let [kill, power_failure] =
            FAULTS.map(|name| self.faults.iter().any(|fault| fault == name));
        match (kill, power_failure) {
            (true, false) => CrashFaults::Kill,
            (false, true) => CrashFaults::PowerFailure,
            _ => CrashFaults::All,
        }
    }

    /// The options that say what is tested, quoted for a shell, as in
    /// `--run ./save --check ./load`. Suggested commands repeat them.
    pub fn subject(&self) -> String {
        let mut words = Vec::new();
        let mut add = |name: &str, value: &str| words.push(format!("--{name} {}", quoted(value)));
        if let Some(setup) = &self.setup {
            add("setup", setup);
        }
        if let Some(run) = &self.run {
            add("run", run);
        }
        if let Some(check) = &self.check {
            add("check", check);
        }
        for variable in &self.environment {
            add("env", variable);
        }
        if let Some(seed) = &self.seed {
            add("seed", &seed.to_string());
        }
        if !self.faults.is_empty() {
            add("faults", &self.faults.join(","));
        }
        words.join(" ")
    }
}

impl CaseArguments {
    /// The single crash to test: its operation, the changes that it loses, and perhaps a disk error
    /// and a second crash. `None` without `--at`.
    pub fn case(&self) -> Result<Option<CrashCase>, String> {
        let crash = |at, loses: &[Loss]| ChosenCrash { at, loses: loses.to_vec() };
        let second = match self.second_at {
            Some((SecondStart::Check, _)) if self.killed => {
                return Err(
                    "--killed needs an operation of the second run, not of the check".into()
                );
            }
            Some((_, at)) if self.killed => Some((SecondStart::RunAfterKill, at)),
            second => second,
        };

        Ok(self.at.map(|at| CrashCase {
            error: self.fail,
            crash: crash(at, &self.lose),
            second_crash: second.map(|(start, at)| (start, crash(at, &self.second_lose))),
        }))
    }

    /// The options that repeat this crash, such as `--at 3 --lose 'writes data'`. They are quoted
    /// for a shell, and each comes after a space.
    pub fn format_options(case: &CrashCase) -> String {
        // `prefix` goes before the option's name and `command` before the operation:
        // `--second-at check:3`.
        let crash_options = |prefix: &str, command: &str, crash: &ChosenCrash| {
            let mut text = format!(" --{prefix}at {command}{}", crash.at);
            for loss in &crash.loses {
                text += &format!(" --{prefix}lose {}", quoted(&loss.to_string()));
            }
            text
        };

        let mut text = String::new();
        if let Some(error) = case.error {
            text += &format!(" --fail {error}");
        }
        text += &crash_options("", "", &case.crash);

        if let Some((start, second)) = &case.second_crash {
            text += &match start {
                SecondStart::Check => crash_options("second-", "check:", second),
                SecondStart::Run => crash_options("second-", "", second),
                SecondStart::RunAfterKill => {
                    format!(" --killed{}", crash_options("second-", "", second))
                }
            };
        }
        text
    }
}

/// Parses the operation of a second crash: `3` is an operation of the program's second run, and
/// `check:3` an operation of the check.
fn parse_second_operation(text: &str) -> Result<(SecondStart, usize), String> {
    let (start, operation) = match text.strip_prefix("check:") {
        Some(operation) => (SecondStart::Check, operation),
        None => (SecondStart::Run, text),
    };
    Ok((start, operation.parse().map_err(|_| "expected an operation, as in `3` or `check:3`")?))
}

fn file_system_parser() -> impl TypedValueParser<Value = FileSystem> {
    PossibleValuesParser::new(FileSystem::ALL.map(FileSystem::name)).map(|name| {
        FileSystem::ALL
            .into_iter()
            .find(|known| known.name() == name)
            .expect("clap has checked the name")
    })
}

/// Rejects an empty command, which usually comes from a shell variable that is not set. As a check,
/// it would pass every state.
fn parse_command(text: &str) -> Result<String, String> {
    if text.trim().is_empty() { Err("the command is empty".into()) } else { Ok(text.to_owned()) }
}

fn parse_variable(text: &str) -> Result<String, String> {
    match text.split_once('=') {
        Some((name, _)) if !name.is_empty() => Ok(text.to_owned()),
        _ => Err("expected a name and a value, as in `LANG=C`".into()),
    }
}
