//! The program `elara`: everything is in the library, so that tests and other programs can use it.

use std::process::ExitCode;

use elara_run::{programs, systems};

/// The files of `scenarios/servers/`, each with its path.
static SERVER_FILES: &[(&str, &str)] = include!(concat!(env!("OUT_DIR"), "/servers.rs"));

fn main() -> ExitCode {
    let systems = [systems::all(), programs::programs()].concat();
    elara_cli::main_with_scenarios(&systems, elara::book::SCENARIOS, SERVER_FILES)
}
