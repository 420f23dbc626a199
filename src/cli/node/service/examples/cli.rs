//! The whole command line of elara, for this service: `cargo run -F cli --example cli -- --help`.

#[path = "../tests/simulation.rs"]
mod simulation;

fn main() -> std::process::ExitCode {
    let cluster = simulation::cluster();
    cluster.write_scenario("target/scenario.json");
    elara::cli::main(&[&cluster])
}
