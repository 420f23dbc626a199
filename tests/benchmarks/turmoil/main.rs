//! Runs the same services in elara and in turmoil, and prints the processor time of an operation.
//!
//! Both have delays of 0.5 to 2 ms and no faults. turmoil keeps its default tick of 1 ms, and its
//! clients run on the nodes, because each further host would make it slower. elara's time includes
//! the check of linearizability. The runs alternate, and the table has the medians of the seeds.
//!
//! The ratios differ from machine to machine, so none of them fails this program. With the
//! arguments `a1 SECONDS`, it makes a run in elara for `tests/benchmarks/speed/instructions`,
//! which guards the cost, and prints the number of its operations.

mod raft;
mod store;

use std::time::Duration;

use elara::run::{RunOptions, RunVerdict, run_on};
use elara::scenario::Scenario;
use elara_tokio::Cluster;
use nix::sys::resource::{UsageWho, getrusage};
use nix::sys::time::TimeValLike;

/// The virtual duration of a run.
const LENGTH: Duration = Duration::from_secs(20);
const SEEDS: u64 = 3;
/// Each run is repeated, and its least time counts: other work on the machine can only add to it.
const REPETITIONS: usize = 5;

fn main() {
    let arguments: Vec<String> = std::env::args().skip(1).collect();
    match &arguments[..] {
        [] => print_table(),
        [name, seconds] if name == "a1" => {
            let length = Duration::from_secs(seconds.parse().expect("a number of seconds"));
            let run = |length| {
                let cluster = without_faults(store::cluster().set("workload.think=0ms"), length);
                run_elara(&cluster, &cluster.scenario(), 1)
            };

            // elara makes the first run of a service twice, so a short one comes first.
            run(Duration::from_millis(200));
            println!("{}", run(length));
        }
        _ => {
            eprintln!("usage: versus-turmoil [a1 SECONDS]");
            std::process::exit(2);
        }
    }
}

fn print_table() {
    println!("| service | turmoil | elara | ratio |\n|---|---|---|---|");
    // The default of `elara-tokio` is 50 ms, and that of a scenario file is 20 ms.
    for (nodes, pause) in [(3, 50), (3, 20), (3, 5), (3, 0), (100, 50)] {
        let name = format!("key-value store, {nodes} nodes, clients pause {pause} ms");
        let cluster = store::cluster().nodes(usize::from(nodes));
        let cluster = cluster.set(format!("workload.think={pause}ms"));
        // With 100 nodes, turmoil takes seconds for each virtual second.
        let length = if nodes == 100 { LENGTH / 20 } else { LENGTH };
        compare(&name, cluster, length, |seed| store::run_turmoil(seed, nodes, pause, length));
    }
    compare("openraft, 5 nodes", raft::cluster(), LENGTH, raft::run_turmoil);
}

fn without_faults<S: 'static>(cluster: Cluster<S>, length: Duration) -> Cluster<S> {
    cluster.set("nemesis=[]").set(format!("duration={length:?}"))
}

/// Returns the number of its operations.
fn run_elara<S: 'static>(cluster: &Cluster<S>, scenario: &Scenario, seed: u64) -> u64 {
    let options = RunOptions { seed: Some(seed), ..RunOptions::default() };
    let run = run_on(cluster, scenario, &options).expect("the scenario is valid");
    assert_eq!(run.verdict, RunVerdict::Ok, "{run}");
    run.operations.ok
}

/// Prints a row. `run_turmoil` returns the number of its operations.
fn compare<S: 'static>(
    name: &str,
    cluster: Cluster<S>,
    length: Duration,
    run_turmoil: impl Fn(u64) -> u64,
) {
    let cluster = without_faults(cluster, length);
    let scenario = cluster.scenario();
    let rows = (1..=SEEDS).map(|seed| {
        let mut turmoil = f64::INFINITY;
        let mut elara = f64::INFINITY;
        for _ in 0..REPETITIONS {
            turmoil = turmoil.min(micros_per_operation(|| run_turmoil(seed)));
            elara = elara.min(micros_per_operation(|| run_elara(&cluster, &scenario, seed)));
        }
        [turmoil, elara, elara / turmoil]
    });
    let mut rows: Vec<_> = rows.collect();
    let [turmoil, elara, ratio] = [0, 1, 2].map(|column| {
        rows.sort_by(|one, other| one[column].total_cmp(&other[column]));
        rows[rows.len() / 2][column]
    });
    println!("| {name} | {turmoil:.0} us | {elara:.0} us | {ratio:.2} |");
}

fn micros_per_operation(run: impl FnOnce() -> u64) -> f64 {
    let used = || {
        let usage = getrusage(UsageWho::RUSAGE_SELF).expect("the argument is valid");
        (usage.user_time() + usage.system_time()).num_microseconds()
    };
    let before = used();
    let operations = run();
    assert!(operations > 30, "the service has done only {operations} operations");
    (used() - before) as f64 / operations as f64
}

fn new_turmoil<'a>(seed: u64) -> turmoil::Sim<'a> {
    turmoil::Builder::new()
        .rng_seed(seed)
        .simulation_duration(2 * LENGTH)
        .min_message_latency(Duration::from_micros(500))
        .max_message_latency(Duration::from_millis(2))
        .build()
}

fn finish_turmoil(mut simulation: turmoil::Sim<'_>, length: Duration) {
    while simulation.elapsed() < length {
        simulation.step().expect("no host fails");
    }
}
