//! Runs the same services in elara, turmoil and madsim, and compares their processor time.
//!
//! All have delays of 0.5 to 2 ms and no faults, and turmoil keeps its default tick of 1 ms.
//!
//! Without arguments, this prints the table of `docs/guides/tokio-services.md`. The ratios differ
//! from machine to machine, so none of them fails this program. With arguments, it makes one
//! measurement and prints the number of its operations: for that table, and for
//! `tests/benchmarks/speed/instructions`, which guards the cost.

mod raft;
mod shapes;
mod store;
mod table;

use std::time::Duration;

use elara::run::{RunOptions, RunVerdict, run_on};
use elara_tokio::Cluster;

use crate::shapes::{Runs, Shape};

const USAGE: &str = "usage: versus-turmoil [turmoil|elara|elara-checked SHAPE SEEDS MILLISECONDS]";

fn main() {
    let arguments: Vec<String> = std::env::args().skip(1).collect();
    let [simulator, shape, seeds, millis] = &arguments[..] else {
        assert!(arguments.is_empty(), "{USAGE}");
        return table::print();
    };

    let runs @ Runs { length, .. } = Runs::parse(seeds, millis);
    let is_checked = simulator == "elara-checked";
    match (simulator.as_str(), shape.as_str()) {
        ("turmoil", "openraft") => runs.print_operations(|seed| raft::run_turmoil(seed, length)),
        ("turmoil", _) => {
            runs.print_operations(|seed| store::run_turmoil(Shape::named(shape), seed, length));
        }
        ("elara" | "elara-checked", "openraft") => run_elara(raft::cluster(), is_checked, runs),
        ("elara" | "elara-checked", _) => {
            run_elara(store::cluster(Shape::named(shape)), is_checked, runs);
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
    runs.print_operations(|seed| {
        let options = RunOptions { seed: Some(seed), ..RunOptions::default() };
        let run = run_on(&cluster, &scenario, &options).expect("the scenario is valid");
        assert_eq!(run.verdict, RunVerdict::Ok, "{run}");
        run.operations.ok
    });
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
