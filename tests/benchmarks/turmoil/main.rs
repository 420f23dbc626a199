//! Makes one measurement of a service in elara or turmoil, and prints the number of its operations.
//! The scripts `services` and `instructions` in `tests/benchmarks/speed` take its cost.
//!
//! Networks have delays of 0.5 to 2 ms and no faults, and turmoil keeps its default tick of 1 ms.

#![allow(clippy::duplicate_mod, reason = "the same source is compiled for each side")]

mod disk;
mod raft;
mod shapes;
mod store;

use std::time::Duration;

use elara::run::{RunOptions, RunReport, RunVerdict, run_on};
use elara::scenario::Scenario;
use elara_tokio::Cluster;

use crate::shapes::{Runs, Shape};

const USAGE: &str = "usage: versus-turmoil turmoil SHAPE SEEDS MILLISECONDS
       versus-turmoil (elara|unchanged)[-checked] SHAPE SEEDS MILLISECONDS
       versus-turmoil (elara|unchanged) (journal|blocking-journal|small-files|empty-jobs) SEEDS
`elara` uses the types of `elara_tokio`, and `unchanged` those of tokio.";

fn main() {
    let arguments: Vec<&str> = std::env::args().skip(1).map(|word| &*word.leak()).collect();
    match arguments[..] {
        [side @ ("elara" | "unchanged"), work, seeds] => {
            disk::run(work, side == "unchanged", seeds.parse().expect(USAGE));
        }
        [side, shape, seeds, millis] => run_service(side, shape, Runs::parse(seeds, millis)),
        _ => panic!("{USAGE}"),
    }
}

fn run_service(side: &str, shape: &str, runs @ Runs { length, .. }: Runs) {
    let is_checked = side.ends_with("-checked");
    match (side.trim_end_matches("-checked"), shape) {
        ("turmoil", "openraft") => runs.print_operations(|seed| raft::run_turmoil(seed, length)),
        ("turmoil", _) => {
            runs.print_operations(|seed| store::run_turmoil(Shape::named(shape), seed, length));
        }
        ("elara", "openraft") => run_elara(raft::cluster(), is_checked, runs),
        ("elara", _) => {
            run_elara(store::on_elara::cluster::cluster(Shape::named(shape)), is_checked, runs);
        }
        ("unchanged", _) => {
            run_elara(store::unchanged::cluster::cluster(Shape::named(shape)), is_checked, runs);
        }
        _ => panic!("{USAGE}"),
    }
}

/// The other simulators check nothing, so linearizability is only checked if `is_checked`.
fn run_elara<S: 'static>(cluster: Cluster<S>, is_checked: bool, runs: Runs) {
    let mut cluster = cluster.set("nemesis=[]").set("calm=0ms");
    if !is_checked {
        cluster = cluster.set(r#"checks={"all-but":["linearizability"]}"#);
    }
    let mut scenario = cluster.scenario();

    // elara makes the first run of a service twice, so a short one comes first.
    scenario.duration = Duration::from_millis(10);
    run_on(&cluster, &scenario, &RunOptions::default()).expect("the scenario is valid");

    scenario.duration = runs.length;
    runs.print_operations(|seed| run_ok(&cluster, &scenario, seed).operations.ok);
}

fn run_ok<S: 'static>(cluster: &Cluster<S>, scenario: &Scenario, seed: u64) -> RunReport {
    let options = RunOptions { seed: Some(seed), ..RunOptions::default() };
    let run = run_on(cluster, scenario, &options).expect("the scenario is valid");
    assert_eq!(run.verdict, RunVerdict::Ok, "{run}");
    run
}

fn new_turmoil<'a>(seed: u64, length: Duration) -> turmoil::Sim<'a> {
    turmoil::Builder::new()
        .rng_seed(seed)
        .simulation_duration(2 * length)
        .min_message_latency(Duration::from_micros(500))
        .max_message_latency(Duration::from_millis(2))
        .build()
}

fn finish_turmoil(mut simulation: turmoil::Sim<'_>, length: Duration) {
    while simulation.elapsed() < length {
        simulation.step().expect("no host fails");
    }
}
