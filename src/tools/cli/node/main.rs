//! The whole command line of elara, for this system: `cargo run -F cli -- --help`.

fn main() -> std::process::ExitCode {
    elara::cli::main(&[&tickets::tickets()])
}
