//! The command line.
//!
//! Results go to standard output, everything else to standard error. Scripts can rely on the exit
//! code: 0 as expected, 1 an unexpected violation, 2 bad usage or input, 3 unknown, 4 not
//! deterministic.
//!
//! **This crate is internal to elara.** Any release may change it; depend on `elara` instead.

#![allow(
    clippy::format_push_string,
    reason = "the output is small, and `write!` to a `String` cannot fail"
)]

mod ablate;
mod arguments;
mod browser;
mod check;
mod compare;
mod completions;
mod crash_test;
mod debugging;
mod explain;
mod export;
mod files;
pub mod glossary;
mod interrupt;
pub mod maelstrom;
mod merge;
mod new;
mod next;
mod node;
mod outputs;
mod program;
pub mod patterns;
mod playground;
mod progress;
mod registry;
mod run;
mod seed_file;
mod shard;
mod shipped;
mod shrink;
mod sweep;
mod tap;
mod terminal;
mod trust;
mod workloads;

use std::ffi::OsString;
use std::fmt;
use std::process::ExitCode;

use clap::FromArgMatches;
use elara_explore::testing::COMMAND_LINE;
use elara_report::Exit;
use elara_run::RunError;
use elara_run::systems::System;
use elara_scenario::ScenarioError;

// For the tests, which call these without the command line.
use crate::arguments::{Arguments, ColorChoice, Command};
use crate::program::Program;
use crate::shard::ShardChoice;
use crate::shipped::Shipped;
use crate::terminal::Terminal;
use crate::trust::Trust;
pub use crate::{ablate::pairs, merge::sweeps, playground::branch};

/// Runs the whole command line for these systems: `run`, `sweep`, `shrink`, `replay`, and
/// everything else that `elara --help` shows.
///
/// Your own program calls it with your own clusters: `elara::cli::main(&[&my_cluster()])`. The name
/// of a cluster then stands for its default scenario, as in `sweep my-cluster`.
///
/// # Panics
/// If two systems have the same name, because scenarios refer to systems by name.
#[must_use]
pub fn main(systems: &[&dyn System]) -> ExitCode {
    main_with_scenarios(systems, &[], &[])
}

/// Like [`main`], for a program with built-in scenarios. `scenarios` has the name and the text of
/// each, and commands accept such a name instead of a file. `server_files` has the files that
/// `new --server` writes, by paths such as `servers/redis/client.py`. The program `elara` calls
/// this with the systems and the scenarios of the book.
///
/// # Panics
/// As [`main`].
#[must_use]
pub fn main_with_scenarios(
    systems: &[&dyn System],
    scenarios: &[(&str, &str)],
    server_files: &[(&str, &str)],
) -> ExitCode {
    let name = program::program_name();
    let descriptions = program::descriptions(systems);
    for (index, system) in descriptions.iter().enumerate() {
        assert!(!descriptions[..index].contains(system), "two systems are called {system:?}");
    }

    let shipped = Shipped { texts: scenarios, systems: descriptions, clusters: systems };
    let program = |shipped, color, trust, is_playground| Program {
        name: COMMAND_LINE.get_or_init(program::invocation),
        systems,
        shipped,
        server_files,
        terminal: Terminal::new(color),
        trust: Trust::new(trust, systems),
        records: files::Records::default(),
        is_playground,
    };

    // In WebAssembly, this program only answers one request of the playground. This return keeps
    // the commands, their parser and the pages out of the file that the site's visitors load.
    if cfg!(target_family = "wasm") {
        let program = program(shipped, ColorChoice::Never, false, true);
        let answered = playground::answer_request(&program);
        return ExitCode::from(answered.unwrap_or_else(|error| report(&error, &program)) as u8);
    }

    let exit = match parse(program::command(name, &shipped), std::env::args_os()) {
        Ok(Arguments { command: None, .. }) => print_help(program::command(name, &shipped)),
        Ok(Arguments { command: Some(command), color, trust }) => {
            let is_playground = matches!(command, Command::Playground(_));
            execute_and_report(command, &program(shipped, color, trust, is_playground))
        }
        Err(exit) => exit,
    };
    ExitCode::from(exit as u8)
}

/// Executes a command, and then opens its page or prints its error.
fn execute_and_report(mut command: Command, program: &Program<'_>) -> Exit {
    for pattern in command.pattern_names() {
        *pattern = program.resolve_pattern(pattern);
    }

    let page = command.page_to_open();
    match execute(command, program) {
        Ok(exit) => {
            if let Some((page, when)) = page {
                browser::open(&page, when, &program.terminal);
            }
            exit
        }
        Err(failure) => report(&failure, program),
    }
}

/// Prints an error, and returns its exit code.
fn report(failure: &Failure, program: &Program<'_>) -> Exit {
    program.terminal.print_failure(failure, program.name);
    failure.exit()
}

/// The error of a command.
#[derive(Debug)]
pub(crate) enum Failure {
    /// A scenario is invalid.
    Scenario(Box<ScenarioError>),
    /// The command needs deterministic runs, but two runs with the same seed differed.
    NotDeterministic(String),
    /// Anything else, with a message that says what to do.
    Other(String),
}

impl Failure {
    const fn exit(&self) -> Exit {
        match self {
            Self::NotDeterministic(_) => Exit::NotDeterministic,
            Self::Scenario(_) | Self::Other(_) => Exit::BadInput,
        }
    }

    fn cannot_run(name: &str, error: &RunError) -> Self {
        Self::Other(format!("cannot run {name}: {error}"))
    }
}

impl fmt::Display for Failure {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Scenario(error) => error.fmt(f),
            Self::NotDeterministic(message) | Self::Other(message) => f.write_str(message),
        }
    }
}

impl From<ScenarioError> for Failure {
    fn from(error: ScenarioError) -> Self {
        Self::Scenario(Box::new(error))
    }
}

/// Parses the arguments. clap itself prints help, version and errors.
fn parse(
    command: clap::Command,
    arguments: impl Iterator<Item = OsString>,
) -> Result<Arguments, Exit> {
    let matches = command.try_get_matches_from(arguments);
    matches.and_then(|matches| Arguments::from_arg_matches(&matches)).map_err(|error| {
        // The terminal may be gone.
        let _ = error.print();
        if error.use_stderr() { Exit::BadInput } else { Exit::AsExpected }
    })
}

fn print_help(mut command: clap::Command) -> Exit {
    let _ = command.print_help();
    Exit::AsExpected
}

fn execute(command: Command, program: &Program<'_>) -> Result<Exit, Failure> {
    // In somebody else's folder, `*` could expand to a file that is named like `--trust`.
    trust::reject_options_from_globs()?;
    outputs::check(&command)?;
    if let Some(notice) = command.shard().map_or(Ok(None), ShardChoice::notice)? {
        program.terminal.notice(&notice);
    }

    match command {
        Command::Playground(arguments) => playground::playground(&arguments, program),
        Command::Run(arguments) => run::run(&arguments, program),
        Command::Replay(arguments) => run::replay(&arguments, program),
        Command::Sweep(arguments) => sweep::sweep(&arguments, program),
        Command::CrashTest(arguments) => crash_test::crash_test(&arguments, program),
        Command::Merge(arguments) => merge::merge(&arguments, program),
        Command::Shrink(arguments) => shrink::shrink(&arguments, program),
        Command::Compare(arguments) => compare::compare(&arguments, program),
        Command::Ablate(arguments) => ablate::ablate(&arguments, program),
        Command::Check(arguments) => check::check(&arguments, program),
        Command::List(arguments) => explain::list(&arguments, program),
        Command::Explain(arguments) => explain::explain(&arguments.names, program),
        Command::New(arguments) => new::new(&arguments, program),
        Command::Completions(arguments) => completions::completions(&arguments, program),
        Command::Man { folder } => completions::man(&folder, program),
        Command::Schema => {
            Terminal::print(&program.schema())?;
            Ok(Exit::AsExpected)
        }
    }
}

#[cfg(test)]
mod tests {
    use clap::CommandFactory;

    use super::*;

    #[test]
    fn the_arguments_are_well_formed() {
        Arguments::command().debug_assert();
    }
}
