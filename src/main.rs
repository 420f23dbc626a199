//! The program `elara`: everything is in the library, so that tests and other programs can use it.

use std::process::ExitCode;

/// The files of `scenarios/servers/`, each with its path.
static SERVER_FILES: &[(&str, &str)] = include!(concat!(env!("OUT_DIR"), "/servers.rs"));

fn main() -> ExitCode {
    let systems = elara::book::systems();
    #[cfg(all(
        feature = "programs",
        target_os = "linux",
        any(target_arch = "x86_64", target_arch = "aarch64")
    ))]
    let systems = [systems, elara_process::systems::programs()].concat();
    elara_cli::main_with_scenarios(&systems, elara::book::SCENARIOS, SERVER_FILES)
}
