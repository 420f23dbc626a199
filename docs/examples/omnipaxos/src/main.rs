//! elara's command line for the cluster: `cargo run --release -- sweep omnipaxos --seeds 10000`.

fn main() -> std::process::ExitCode {
    elara::cli::main(&[&elara_omnipaxos::cluster()])
}
