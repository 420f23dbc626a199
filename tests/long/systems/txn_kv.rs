//! The promises of txn-kv that need a test of their own.

use elara_run::options::RunOptions;
use elara_run::report::{RunReport, RunVerdict};
use elara_scenario::Scenario;
use support::book::run;

/// Lists grow in transactions, and no client tells a server what another one has seen.
fn lists(set: &[&str]) -> Scenario {
    let file = "scenarios/patterns/24-clock-bound-wait.json";
    let text = std::fs::read(file).expect("a shipped scenario");
    let common =
        [r#"workload.operations={"txn":1}"#, "workload.once=true", "ablations=[]", "coverage=[]"];
    let set: Vec<String> = common.iter().chain(set).map(ToString::to_string).collect();
    support::parse(file, &text, &set).unwrap_or_else(|error| panic!("{error}"))
}

fn report(scenario: &Scenario, seed: u64, without: &[&str]) -> RunReport {
    let without = without.iter().map(ToString::to_string).collect();
    let options = RunOptions { seed: Some(seed), without, ..RunOptions::default() };
    run(scenario, &options).unwrap_or_else(|error| panic!("{error}"))
}

#[test]
fn without_clock_bound_wait_transactions_are_serializable_but_not_strictly() {
    let at = |level: &str| lists(&[&format!(r#"checks={{"only":["{level}"]}}"#)]);
    let serializable = at("serializable");
    let strict = at("strict-serializable");
    let off = ["clock-bound-wait"];

    for seed in 1..=3 {
        let report = report(&serializable, seed, &off);
        assert_eq!(report.verdict, RunVerdict::Ok, "{report}");
    }

    let broken = (1..=3).map(|seed| report(&strict, seed, &off));
    assert!(broken.into_iter().any(|report| report.verdict == RunVerdict::Violation));

    let correct = report(&strict, 1, &[]);
    assert_eq!(correct.verdict, RunVerdict::Ok, "{correct}");
}

/// No system can promise real-time order if the error of its clocks exceeds their stated bound.
#[test]
fn a_clock_that_breaks_its_bound_makes_the_run_unknown() {
    let step = r#"faults=[{"at":"1s","clock":{"nodes":"n1","step":"-300ms"}}]"#;
    for set in [step, "clock.bound=1ms"] {
        for seed in 1..=3 {
            let report = report(&lists(&[set]), seed, &[]);
            assert_eq!(report.verdict, RunVerdict::Unknown, "{report}");
            let why = &report.unknown_because[0];
            assert!(why.starts_with("assumption broken: the error of a clock"), "{why}");
        }
    }
}
