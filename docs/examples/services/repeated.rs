//! The same seed gives the same run in every process.

use std::env;
use std::process::Command;
use std::thread;

use elara::run::{RunOptions, RunVerdict, run_on};
use elara_tokio::Cluster;

/// Expects that runs are ok, and have the same digests in three processes. This one makes them in
/// order; the others make them backwards, on one and on two threads. `SEEDS=200` in the environment
/// makes it 200 runs.
#[allow(
    clippy::disallowed_methods,
    reason = "the variables only set the numbers of runs and threads"
)]
pub fn expect_the_same_run_elsewhere<S: 'static>(cluster: Cluster<S>) {
    let number =
        |name| env::var(name).ok().map(|text| text.parse::<usize>().expect("it is a number"));
    let mut seeds: Vec<u64> = (1..=number("SEEDS").unwrap_or(2) as u64).collect();
    let cluster = cluster.set("duration=3s");
    let scenario = cluster.scenario();
    let run = |seed| {
        let options = RunOptions { seed: Some(seed), ..RunOptions::default() };
        let run = run_on(&cluster, &scenario, &options).expect("the scenario is valid");
        let summary = format!("seed {seed} is {:?} with the digest {}", run.verdict, run.digest);
        (summary, run)
    };

    if let Some(jobs) = number("JOBS_ELSEWHERE") {
        seeds.reverse();
        return thread::scope(|scope| {
            for share in seeds.chunks(seeds.len().div_ceil(jobs)) {
                scope.spawn(move || {
                    for &seed in share {
                        let (summary, _) = run(seed);
                        println!("{summary}");
                    }
                });
            }
        });
    }

    let outputs = ["1", "2"].map(run_this_test_elsewhere);
    let mut failures = Vec::new();
    for seed in seeds {
        let (summary, run) = run(seed);
        for output in &outputs {
            assert!(output.contains(&summary), "{summary}, but another process printed\n{output}");
        }
        if run.verdict != RunVerdict::Ok {
            failures.push(format!("{summary}\n{run}"));
        }
    }

    // This comes last, so that a bug of the service cannot hide a run that does not repeat.
    assert!(failures.is_empty(), "all runs repeat, but these are not ok:\n{}", failures.join("\n"));
}

fn run_this_test_elsewhere(jobs: &str) -> String {
    let test = thread::current().name().expect("the harness names its threads").to_owned();
    let elsewhere = Command::new(env::current_exe().expect("a running program has a path"))
        .args([&test, "--exact", "--nocapture"])
        .env("JOBS_ELSEWHERE", jobs)
        .output();
    String::from_utf8(elsewhere.expect("it starts").stdout).expect("it is text")
}
