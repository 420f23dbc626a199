//! `production-bugs CRATE SEARCHER FIRST_SEED` runs seeds on one thread until one fails, and prints
//! that seed with the kind of its failure. `score` calls it, and limits its time.

mod handwritten;

use std::num::{NonZeroU64, NonZeroUsize};
use std::panic::{self, catch_unwind};

use elara::explore::{Pool, Seeds, SweepOptions, sweep};
use elara::prelude::*;

/// More than a search reaches in its time.
const SEEDS: u64 = 1_000_000;

fn main() -> ExitCode {
    let arguments: Vec<String> = std::env::args().skip(1).collect();
    let arguments: Vec<&str> = arguments.iter().map(String::as_str).collect();
    let first_seed = arguments.get(2).and_then(|seed| seed.parse().ok());

    let (seed, kind) = match (&arguments[..], first_seed) {
        (["raft", "elara", _], Some(seed)) => with_elara(&elara_raft::cluster(), seed),
        (["raft", "loop", _], Some(seed)) => with_loop(seed),
        (["omnipaxos", "elara", _], Some(seed)) => with_elara(&elara_omnipaxos::cluster(), seed),
        _ => {
            eprintln!("usage: production-bugs raft|omnipaxos elara|loop FIRST_SEED");
            return ExitCode::from(2);
        }
    };
    println!("{kind} (seed {seed})");
    ExitCode::SUCCESS
}

/// The sweep of `expect_ok`, without the shrinking.
fn with_elara<N: Node>(cluster: &Cluster<N>, from: u64) -> (u64, String) {
    let options = SweepOptions {
        seeds: Seeds { from, to: from + SEEDS },
        failures_max: Some(NonZeroU64::MIN),
        pool: Pool::new(NonZeroUsize::MIN),
        ..SweepOptions::default()
    };
    let report = sweep(cluster, &cluster.scenario(), &options).expect("the scenario is valid");
    let run = report.first_failure.expect("the time ends before the seeds");
    (run.seed, run.violations[0].checker.clone())
}

fn with_loop(from: u64) -> (u64, String) {
    panic::set_hook(Box::new(|_| {}));
    let failure = |seed| {
        let result = catch_unwind(|| handwritten::run(seed)).unwrap_or(Err("panic"));
        Some((seed, result.err()?.to_owned()))
    };
    (from..from + SEEDS).find_map(failure).expect("the time ends before the seeds")
}
