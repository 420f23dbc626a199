//! Suggests the next command after a run's report, ready to be pasted into a shell.
//!
//! The last two arguments of `command_for` are the command's `--without` and `--set` options.

use elara_explore::failure::file_name;
use elara_run::report::{RunReport, RunVerdict};

use crate::files::argument;
use crate::program::Program;

/// Where the scenario of a run comes from.
#[derive(Clone, Copy)]
pub enum ScenarioSource<'a> {
    /// `run` or `replay` with the name of a scenario, and the options that change it.
    Scenario { name: &'a str, without: &'a [String], set: &'a [String] },
    /// `run --node`. Other commands need a file.
    Program,
    /// `replay` with the name of a file.
    Record(&'a str),
}

/// The command to suggest after this run: more seeds after a pass, `shrink` after a violation, and
/// the HTML report if the verdict is unknown or the run is shrunk already. The run must have its
/// `replay` command.
pub fn command(
    origin: ScenarioSource<'_>,
    run: &RunReport,
    program: &Program<'_>,
) -> Option<String> {
    let shrink = |file: &str| program.command_for("shrink", &argument(file), &[], &[]);
    match (run.verdict, origin) {
        (RunVerdict::Ok, ScenarioSource::Scenario { name, without, set }) => {
            Some(program.command_for("sweep", &argument(name), without, set))
        }
        (RunVerdict::Ok, _) => None,
        (RunVerdict::Unknown, _) => Some(format!("{} --report run.html", run.replay)),
        (RunVerdict::Violation, _) if is_shrunk(run) => {
            Some(format!("{} --report run.html", run.replay))
        }
        (RunVerdict::Violation, ScenarioSource::Scenario { name, without, set }) => {
            let command = program.command_for("shrink", &argument(name), without, set);
            Some(format!("{command} --seed {}", run.seed))
        }
        (RunVerdict::Violation, ScenarioSource::Record(name)) => Some(shrink(name)),
        (RunVerdict::Violation, ScenarioSource::Program) => {
            // `shrink` needs a scenario file, so `--drawn` first writes this run to one.
            let file = file_name(run);
            Some(format!("{} --drawn {} -q; {}", run.replay, argument(&file), shrink(&file)))
        }
    }
}

/// Whether the run is one that `shrink` has recorded.
fn is_shrunk(run: &RunReport) -> bool {
    let record = run.overview.annotations.failure.as_ref();
    record.is_some_and(|record| record.shrunk && record.digest == run.digest)
}
