//! The same seed gives the same run in every process.

use std::env;
use std::process::Command;
use std::thread;

use elara::run::{RunOptions, RunReport, RunVerdict, run_on};
use elara_tokio::Cluster;

/// Expects that runs are ok, and have the same digests in three processes.
pub fn expect_the_same_run_elsewhere<S: 'static>(cluster: Cluster<S>) {
    for run in runs_that_repeat(&cluster.set("duration=3s")) {
        assert!(run.verdict == RunVerdict::Ok, "seed {} repeats, but is not ok: {run}", run.seed);
    }
}

/// Expects that runs have the same digests in three processes, and returns those that a sweep would
/// judge. This process makes them in order. The others make them backwards, on one and on two
/// threads, and only print them.
pub fn runs_that_repeat<S: 'static>(cluster: &Cluster<S>) -> Vec<RunReport> {
    let mut seeds: Vec<u64> = effort::seeds(2, 200).collect();
    let scenario = cluster.scenario();
    let run = |seed| {
        let options = RunOptions { seed: Some(seed), ..RunOptions::default() };
        run_on(cluster, &scenario, &options).expect("the scenario is valid")
    };

    if let Some(jobs) = env::var_os("JOBS_ELSEWHERE") {
        let jobs = jobs.to_string_lossy().parse().expect("it is a number");
        seeds.reverse();
        thread::scope(|scope| {
            for share in seeds.chunks(seeds.len().div_ceil(jobs)) {
                scope.spawn(move || {
                    for &seed in share {
                        println!("{}", summary(&run(seed)));
                    }
                });
            }
        });
        return Vec::new();
    }

    let outputs = ["1", "2"].map(run_this_test_elsewhere);
    let mut runs: Vec<RunReport> = seeds.into_iter().map(run).collect();
    for summary in runs.iter().map(summary) {
        for output in &outputs {
            assert!(output.contains(&summary), "{summary}, but another process printed\n{output}");
        }
    }

    // By chance, a run may have no fault, and so no verdict.
    let is_unknown = |run: &RunReport| run.verdict == RunVerdict::Unknown;
    let unknown = runs.iter().filter(|run| is_unknown(run)).count() as u64;
    let decided = runs.len() as u64 - unknown;
    runs.retain(|run| !(is_unknown(run) && run.tolerance.accepts(unknown, decided)));
    runs
}

fn summary(run: &RunReport) -> String {
    format!("seed {} is {:?} with the digest {}", run.seed, run.verdict, run.digest)
}

fn run_this_test_elsewhere(jobs: &str) -> String {
    let test = thread::current().name().expect("the harness names its threads").to_owned();
    let elsewhere = Command::new(env::current_exe().expect("a running program has a path"))
        .args([&test, "--exact", "--nocapture"])
        .env("JOBS_ELSEWHERE", jobs)
        .output();
    String::from_utf8(elsewhere.expect("it starts").stdout).expect("it is text")
}
