//! Shrinking keeps a failure real: random failures of systems that lack a pattern are shrunk, and
//! each result is checked by further runs.

use elara_explore::shrink::{ShrinkOptions, Shrunk, shrink};
use elara_run::options::RunOptions;
use elara_scenario::Scenario;
use proptest::prelude::*;
use proptest::sample::{Index, select};
use support::book::shipped;

use crate::sample::{SYSTEMS, command, sample, swarm};

fn violated(scenario: &Scenario) -> Vec<String> {
    let run = support::run(scenario, scenario.seed, &[]);
    run.conclusive_violations().map(|found| found.checker.clone()).collect()
}

fn shrunk(scenario: &Scenario, checker: &str, runs_max: u64) -> Shrunk {
    let checker = Some(checker.to_owned());
    let options = ShrinkOptions { checker, runs_max, ..ShrinkOptions::default() };
    let result = shrink(shipped(&scenario.system), scenario, &options);
    result.unwrap_or_else(|error| panic!("{error}: {}", scenario.to_json()))
}

/// Whether the two runs have the same events until a wait of the first can reach its limit. Some
/// seeds pause for a share of `recovery`, so more time can give them another schedule.
fn is_same_until_the_limit(record: &Scenario, longer_recovery: &Scenario) -> bool {
    let limit = record.fault_window().to + record.recovery;
    let [first, second] = [record, longer_recovery].map(|scenario| {
        let options = RunOptions { keep_trace: true, ..RunOptions::default() };
        let trace = support::book::run(scenario, &options).unwrap().recording.trace;
        let events = trace.iter().take_while(|event| event.at < limit);
        events.map(|event| (event.at, event.node)).collect::<Vec<_>>()
    });
    first == second
}

/// The reason why a shrunk run is not a valid counterexample, if there is one.
fn flaw(original: &Scenario, Shrunk { record, checker, .. }: &Shrunk) -> Option<&'static str> {
    let record = support::parse("record", record.to_json().as_bytes(), &[]).unwrap();
    let longer_recovery = Scenario { recovery: 2 * original.recovery, ..record.clone() };
    let correct = Scenario { without: Vec::new(), ..record.clone() };

    if !violated(&record).contains(checker) {
        Some("it does not fail")
    } else if !violated(&longer_recovery).contains(checker)
        && is_same_until_the_limit(&record, &longer_recovery)
    {
        Some("it does not fail with more time to recover")
    } else if !violated(&correct).is_empty() {
        Some("the correct system fails too")
    } else {
        None
    }
}

#[test]
fn a_shrunk_run_fails_with_the_original_recovery_phase_and_passes_on_the_correct_system() {
    // A search that is stopped early must have a true result too.
    let runs_max: u64 = effort::sample_size(100, 400);
    let cases = (select(&SYSTEMS[..]), any::<[Index; 2]>(), 1..1_000_000_u64, 10..runs_max);
    let results = sample(cases).filter_map(|(system, [pattern, checker], seed, runs)| {
        let pattern = pattern.get(&swarm(system, &[]).unwrap().system.description.ablations).name;
        let without = format!(r#"without=["{pattern}"]"#);
        let set = [&without, "duration=5s", r#"workload.think={"exponential":"200ms"}"#];
        let set = set.map(str::to_owned);
        let scenario = Scenario { seed, ..swarm(system, &set).unwrap() };

        let checkers = violated(&scenario);
        if checkers.is_empty() {
            return None;
        }

        let checker = checker.get(&checkers);
        let command = command(system, &set, seed);
        let flaw = flaw(&scenario, &shrunk(&scenario, checker, runs));
        println!("elara shrink {command} --checker {checker} --runs {runs}: {flaw:?}");
        Some(flaw)
    });

    let flaws: Vec<_> = results.take(effort::sample_size(2, 200)).flatten().collect();
    assert!(flaws.is_empty(), "{flaws:?}");
}

#[test]
fn no_read_of_a_shrunk_run_returns_the_update_that_it_calls_lost() {
    for (function, value) in [("increment", "1"), ("append", "1"), ("cas", "[null,1]")] {
        let text = format!(
            r#"{{ "elara": 1, "name": "split", "without": ["majority-quorum"], "duration": "5s",
                "system": {{ "kind": "raft-kv", "options": {{ "first-leader": "n1" }} }},
                "cluster": {{ "nodes": 3 }}, "network": {{ "delay": "1ms" }},
                "checks": {{ "only": ["durability"] }},
                "faults": [{{ "at": "1s", "partition": [["n1", "n2"], ["n3"]] }}],
                "workload": {{ "clients": [{{ "count": 1 }}], "script": [{{ "client": 0,
                    "at": "1.1s", "to": "n1", "do": "{function}", "key": 0,
                    "value": {value} }}] }} }}"#
        );
        let scenario = support::parse("split", text.as_bytes(), &[]).unwrap();
        let shrunk = shrunk(&scenario, "durability", 2_000);

        let read = &shrunk.report.recording.history.last().unwrap().operation;
        let explanation = shrunk.explanation().join("\n");
        assert!(read.is_read());
        assert_ne!(
            read.value.to_string().contains('1'),
            explanation.contains("is lost"),
            "{explanation}"
        );
        assert_eq!(flaw(&scenario, &shrunk), None);
        assert_eq!(shrunk.record.scenario.system, scenario.system, "it needs no lower limit");
    }
}
