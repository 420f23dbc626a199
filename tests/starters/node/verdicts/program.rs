//! The command line of the clusters whose verdicts are compared.

mod clusters;

use std::process::ExitCode;

use elara::system::System;

fn main() -> ExitCode {
    let clusters = clusters::all();
    elara::cli::main(&clusters.iter().map(|cluster| cluster as &dyn System).collect::<Vec<_>>())
}
