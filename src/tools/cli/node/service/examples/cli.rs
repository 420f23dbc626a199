//! The whole command line of elara, for this service: `cargo run -F cli --example cli -- --help`.

#[path = "../tests/simulation.rs"]
mod simulation;

fn main() -> std::process::ExitCode {
    elara::cli::main(&[&simulation::cluster()])
}
