//! The same seed gives the same run in every process.

use std::env;
use std::process::Command;
use std::thread;

use elara::run::{RunOptions, RunVerdict, run_on};
use elara_tokio::Cluster;

/// Expects that a run is ok, and has the same digest in three processes. `SEEDS=50` in the environment makes it 50 runs.
#[allow(clippy::disallowed_methods, reason = "the variable only sets the number of runs")]
pub fn expect_the_same_run_elsewhere(cluster: Cluster) {
    let seeds: u64 = env::var("SEEDS").map_or(1, |count| count.parse().expect("SEEDS is a number"));
    let cluster = cluster.set("duration=5s").set("quiet=2s");
    let scenario = cluster.scenario();
    let digests = (1..=seeds).map(|seed| {
        let options = RunOptions { seed: Some(seed), ..RunOptions::default() };
        let run = run_on(&cluster, &scenario, &options).expect("the scenario is valid");
        assert_eq!(run.verdict, RunVerdict::Ok, "{run}");
        format!("seed {seed} has the digest {}", run.digest)
    });
    let digests: Vec<String> = digests.inspect(|line| println!("{line}")).collect();
    if env::var_os("ELSEWHERE").is_some() {
        return;
    }
    for output in [run_this_test_elsewhere(), run_this_test_elsewhere()] {
        for line in &digests {
            assert!(output.contains(line), "{line}, but another process printed\n{output}");
        }
    }
}

fn run_this_test_elsewhere() -> String {
    let test = thread::current().name().expect("the harness names its threads").to_owned();
    let elsewhere = Command::new(env::current_exe().expect("a running program has a path"))
        .args([&test, "--exact", "--nocapture"])
        .env("ELSEWHERE", "")
        .output();
    String::from_utf8(elsewhere.expect("it starts").stdout).expect("it is text")
}
