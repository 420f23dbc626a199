//! elara's command line for the openraft example. `scenario` prints the scenario of its test.

#[path = "../../../docs/examples/openraft/tests/simulation.rs"]
mod simulation;

use std::process::ExitCode;

fn main() -> ExitCode {
    let cluster = simulation::cluster();
    if std::env::args().nth(1).as_deref() == Some("scenario") {
        print!("{}", cluster.scenario().to_json());
        return ExitCode::SUCCESS;
    }
    elara::cli::main(&[&cluster])
}
