//! `production-bugs CRATE SEARCHER FIRST_SEED` runs seeds on one thread, and prints each one that
//! fails with the kind of its failure. `score` calls it, and ends it.

mod handwritten;

use std::panic::{self, catch_unwind};

use elara::prelude::*;
use elara::run::{RunOptions, run_on};

/// Runs one seed, and returns the kind of its failure.
type Searcher = Box<dyn Fn(u64) -> Option<String>>;

fn main() -> ExitCode {
    let arguments: Vec<String> = std::env::args().skip(1).collect();
    let arguments: Vec<&str> = arguments.iter().map(String::as_str).collect();
    let first_seed = arguments.get(2).and_then(|seed| seed.parse().ok());

    let (searcher, first_seed) = match (&arguments[..], first_seed) {
        (["raft", "elara", _], Some(seed)) => (with_elara(elara_raft::cluster()), seed),
        (["raft", "loop", _], Some(seed)) => (with_loop(), seed),
        (["omnipaxos", "elara", _], Some(seed)) => (with_elara(elara_omnipaxos::cluster()), seed),
        _ => {
            eprintln!("usage: production-bugs raft|omnipaxos elara|loop FIRST_SEED");
            return ExitCode::from(2);
        }
    };

    for seed in first_seed..u64::MAX {
        if let Some(kind) = searcher(seed) {
            println!("{kind} (seed {seed})");
        }
    }
    ExitCode::SUCCESS
}

/// The runs of `expect_ok`, without the shrinking.
fn with_elara<N: Node>(cluster: Cluster<N>) -> Searcher {
    // The name of the mutant is a lazy constant of the copied crate.
    let cluster = cluster.shares("mutant::is_on");
    let scenario = cluster.scenario();
    Box::new(move |seed| {
        let options = RunOptions { seed: Some(seed), ..RunOptions::default() };
        let run = run_on(&cluster, &scenario, &options).expect("the scenario is valid");
        run.fails().then(|| run.violations[0].checker.clone())
    })
}

fn with_loop() -> Searcher {
    panic::set_hook(Box::new(|_| {}));
    Box::new(|seed| {
        let result = catch_unwind(|| handwritten::run(seed)).unwrap_or(Err("panic"));
        result.err().map(str::to_owned)
    })
}
