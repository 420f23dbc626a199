//! The processes of a [`CrashTest`](super::CrashTest): how they are started, and how each comes to
//! its closure.
//!
//! ```text
//!   the test                       a process on elara's kernel, with ELARA_PHASE="check 2 41"
//!     crash test 1: made             crash test 1: returns the outcome that it had in the test
//!     crash test 2: starts --->      crash test 2, in line 41: executes `check`, and exits
//! ```
//!
//! The harness and the test print too, but only the lines of `run` are acknowledgements. So its
//! process starts with its standard output sent to `/dev/null`, and gets it back just before the
//! closure.

use std::io::{self, Write};
use std::panic::{self, AssertUnwindSafe, Location};
use std::{env, process};

use crate::report::CrashReport;
use crate::{Commands, CrashFaults};
use elara_explore::this_test::{command_of_this_test, test_name};

/// The variable that tells a process its closure, the number of its crash test, and the line of
/// that test.
const PHASE: &str = "ELARA_PHASE";

/// The exit code of a process that has executed `setup`. A program that never comes to its crash
/// test exits with 0, and would pass every check.
const SETUP_DONE: i32 = 77;

/// The exit code of a Rust program that panics.
const PANICKED: i32 = 101;

/// An outcome is split over several variables, because Linux limits each to 128 KiB.
const VARIABLE_CHARACTERS_MAX: usize = 30_000;

/// The report of a crash test, or the reason why there is none.
pub(super) type Outcome = Result<CrashReport, String>;

type Check<'a> = Box<dyn FnOnce(&[&str]) -> Option<String> + 'a>;

/// The closures of a crash test. Each returns its error, if it has one.
pub(super) struct Closures<'a> {
    pub setup: Box<dyn FnOnce() -> Option<String> + 'a>,
    pub run: Box<dyn FnOnce() -> Option<String> + 'a>,
    pub check: Check<'a>,
}

/// The commands of the crash test that follows those with the `earlier` outcomes.
pub(super) fn commands(
    earlier: &[Outcome],
    place: &Location,
    seed: u64,
    faults: CrashFaults,
) -> Result<Commands, String> {
    let program = command_of_this_test();
    let number = earlier.len() + 1;
    let line = place.line();
    let phase = |name: &str| format!("{PHASE}='{name} {number} {line}'");
    let quiet = if test_name().is_some() { " --quiet" } else { "" };
    let not_reached = "echo 'the test has not come to its crash test again; call it on the thread \
        of the test, and let nothing before it depend on environment variables' >&2";

    Ok(Commands {
        setup: Some(format!(
            "{} {program} >/dev/null; case $? in {SETUP_DONE}) ;; 0) {not_reached}; exit 1;; *) \
             exit 1;; esac",
            phase("setup")
        )),
        // Standard input keeps the real output, because it is a descriptor that safe Rust can name.
        run: format!("{} exec {program} 0>&1 >/dev/null", phase("run")),
        // It runs for each state, and without a redirection it needs no shell.
        check: Some(format!("{} {program}{quiet}", phase("check"))),
        folder: env::current_dir().map_err(|error| format!("no working directory: {error}"))?,
        environment: (1..)
            .zip(earlier)
            .flat_map(|(number, outcome)| variables(number, outcome))
            .collect(),
        seed,
        faults,
    })
}

fn variable_name(number: usize, part: usize) -> String {
    format!("ELARA_OUTCOME_{number}_{part}")
}

/// The environment variables that pass an outcome to a process, as `NAME=value`.
fn variables(number: usize, outcome: &Outcome) -> Vec<String> {
    let text = serde_json::to_string(outcome).expect("a report is plain data");
    let characters: Vec<char> = text.chars().collect();
    let parts = characters.chunks(VARIABLE_CHARACTERS_MAX).map(String::from_iter).enumerate();
    parts.map(|(part, text)| format!("{}={text}", variable_name(number, part))).collect()
}

/// The outcome that an earlier crash test has had. The test may have looked at it, so it must get
/// it again.
pub(super) fn earlier_outcome(number: usize) -> Outcome {
    let parts = (0..).map_while(|part| env::var_os(variable_name(number, part)));
    let text: String = parts.map(|part| part.to_string_lossy().into_owned()).collect();
    serde_json::from_str(&text)
        .unwrap_or_else(|_| Err(format!("unset {PHASE}, which only elara sets")))
}

/// The reason for which elara has started this process.
pub(super) struct Request {
    phase: String,
    /// The number of the crash test in its test, from 1.
    pub number: usize,
    line: u32,
}

impl Request {
    /// `None` in the test itself.
    pub fn of_this_process() -> Option<Self> {
        let value = env::var_os(PHASE)?;
        let [phase, number, line] = value.to_str()?.split(' ').collect::<Vec<_>>()[..] else {
            return None;
        };
        Some(Self {
            phase: phase.to_owned(),
            number: number.parse().ok()?,
            line: line.parse().ok()?,
        })
    }

    /// Executes the closure, and ends the process. The last line on standard error is the reason
    /// for a failure.
    pub fn serve(self, closures: Closures, place: &Location) -> ! {
        panic::set_hook(Box::new(|panic| print_error(&short_paths(&panic.to_string()))));

        let executed = panic::catch_unwind(AssertUnwindSafe(|| {
            assert!(
                place.line() == self.line,
                "the test has come to another crash test this time: {place}"
            );
            self.execute(closures)
        }));

        // Without a flush, an unfinished line would be lost.
        let _ = io::stdout().flush();
        process::exit(match executed {
            Ok(None) if self.phase == "setup" => SETUP_DONE,
            Ok(None) => 0,
            Ok(Some(error)) => {
                print_error(&error);
                1
            }
            Err(_) => PANICKED,
        })
    }

    fn execute(&self, closures: Closures) -> Option<String> {
        match self.phase.as_str() {
            "setup" => (closures.setup)(),
            "run" => {
                restore_output().expect("a process can duplicate its descriptors");
                (closures.run)()
            }
            _ => {
                let mut printed = Vec::new();
                io::copy(&mut io::stdin(), &mut printed).expect("standard input is a pipe");
                let printed = String::from_utf8_lossy(&printed);
                (closures.check)(&printed.lines().collect::<Vec<_>>())
            }
        }
    }
}

/// Prints a text as one line, in one write.
fn print_error(text: &str) {
    let line = text.lines().map(str::trim).collect::<Vec<_>>().join(" ") + "\n";
    eprint!("{line}");
}

/// Shortens the path in a panic of a published crate to start with the crate's name and version, so
/// that it is the same on every machine.
fn short_paths(panic: &str) -> String {
    let registry = panic.lines().next().and_then(|place| place.find("/registry/src/"));
    // Skip four slashes: "/registry/src/INDEX/".
    let rest = registry.and_then(|start| panic[start..].splitn(5, '/').last());
    rest.map_or_else(|| panic.to_owned(), |rest| format!("panicked at {rest}"))
}

/// Gives `run` its standard output.
#[cfg(all(feature = "programs", target_os = "linux"))]
fn restore_output() -> io::Result<()> {
    use nix::unistd::{dup2_stdin, dup2_stdout};

    io::stdout().flush()?;
    dup2_stdout(io::stdin())?;
    Ok(dup2_stdin(std::fs::File::open("/dev/null")?)?)
}

#[cfg(not(all(feature = "programs", target_os = "linux")))]
fn restore_output() -> io::Result<()> {
    Err(io::ErrorKind::Unsupported.into())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_place_of_a_panic_does_not_name_the_home_folder() {
        let panic =
            "panicked at /home/u/.cargo/registry/src/index-19/redb-3.0.0/src/db.rs:9:1:\nno";
        assert_eq!(short_paths(panic), "panicked at redb-3.0.0/src/db.rs:9:1:\nno");
    }

    #[test]
    fn a_long_outcome_is_split_into_variables_that_linux_accepts() {
        let variables = variables(2, &Err("\u{1F50C}".repeat(40_000)));
        assert!(variables[1].starts_with("ELARA_OUTCOME_2_1="));
        assert!(variables.iter().all(|variable| variable.len() < 128 << 10));
    }
}
