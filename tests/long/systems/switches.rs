//! Every switch of every system removes something that the system needs. `elara ablate` shows that
//! for the switches that a shipped scenario of the same system uses. This file shows it for all
//! others, mostly with the pattern's lesson on that system.

use elara::book::descriptions;
use elara_base::system::Ablation;
use elara_explanation::Explanation;
use elara_run::options::RunOptions;
use support::judge;

/// A violation must show within this many seeds.
const SEEDS_MAX: u64 = 3;

const ALL_LOSE_POWER: &[&str] =
    &["cluster.nodes=3", r#"faults=[{"at":"3.3s","power-failure":"all","restart":"300ms"}]"#];
const SMALL_MEMTABLE: &[&str] = &[r#"system.options={"memtable-bytes":"4KiB"}"#, "cluster.nodes=1"];
const LATE_DEPOSED_LEADER: &[&str] = &[
    r#"faults=[{"at":"2s","partition":[["n1"],["n2","n3"]],"mode":"stalled","for":"2s"},
               {"at":"3.99s","crash":"n3","restart":"2s"}]"#,
    "duration=7s",
];

/// The scenario in which a system misses a pattern, and the changes that make it one for this
/// system.
fn scenario_for(system: &str, pattern: &str) -> (String, &'static [&'static str]) {
    let lesson = |pattern: &str| {
        let is_lesson = |file: &String| {
            file.starts_with("scenarios/patterns/") && file.ends_with(&format!("-{pattern}.json"))
        };
        support::shipped().into_iter().find(is_lesson).expect("the pattern has a lesson")
    };
    let isolated_leader = || "scenarios/partition-log/isolated-leader.json".to_owned();

    match (system, pattern) {
        ("partition-log", "generation-clock") => (isolated_leader(), LATE_DEPOSED_LEADER),
        ("partition-log", _) => (isolated_leader(), &[]),
        ("lsm-store", _) => (lesson("segmented-log"), SMALL_MEMTABLE),
        ("gossip-membership", _) => {
            (lesson("emergent-leader"), &["faults=[]", "recovery-heals=majority"])
        }
        ("consistent-core", "singular-update-queue") => (
            lesson("consistent-core"),
            &[r#"workload.operations={"increment":1}"#, "faults=[]", "duration=2s"],
        ),
        ("consistent-core", "majority-quorum" | "high-water-mark") => {
            (lesson(pattern), &["system.options={}"])
        }
        (_, "write-ahead-log") => (lesson(pattern), ALL_LOSE_POWER),
        (_, "low-water-mark") => (lesson(pattern), &["system.options.snapshot-every=100000"]),
        _ => (lesson(pattern), &[]),
    }
}

/// The problem of a switch, if it has one.
fn problem(system: &str, ablation: &Ablation) -> Option<String> {
    let (file, changes) = scenario_for(system, ablation.name);
    let kind = format!("system.kind={system}");
    let changes = [&kind, "coverage=[]", "ablations=[]"].into_iter().chain(changes.iter().copied());
    let changes: Vec<String> = changes.map(str::to_owned).collect();
    let text = std::fs::read(&file).expect("a shipped scenario");
    let scenario = support::parse(&file, &text, &changes).unwrap_or_else(|error| panic!("{error}"));

    let mut runs = (1..=SEEDS_MAX).map(|seed| {
        let without = vec![ablation.name.to_owned()];
        let options =
            RunOptions { seed: Some(seed), without, keep_events: true, ..RunOptions::default() };
        support::book::run(&scenario, &options).expect("it runs")
    });
    let failing = runs.find(|run| {
        run.conclusive_violations().any(|found| ablation.violates.contains(&found.checker.as_str()))
    });
    let Some(off) = failing else {
        return Some(format!("{file} violates none of {:?}", ablation.violates));
    };

    let on = support::run(&scenario, off.seed, &[]);
    if !on.violations.is_empty() {
        return Some(format!("it fails with the pattern too: {}", support::shown(&file, &on)));
    }

    let explanation = Explanation::of_first(&scenario, &off).expect("it has a violation");
    judge::problems(&explanation, &off).into_iter().next()
}

#[test]
fn each_system_fails_without_each_of_its_patterns() {
    let shipped: Vec<_> = support::shipped().iter().map(|file| support::load_file(file)).collect();
    let mut problems = Vec::new();
    for system in descriptions() {
        let own = || shipped.iter().filter(|file| file.scenario.system.description == system);
        let is_paired = |name| {
            own().flat_map(|file| &file.annotations.ablations).any(|pair| pair.off == [name])
        };
        for ablation in system.ablations.iter().filter(|ablation| !is_paired(ablation.name)) {
            if let Some(problem) = problem(system.name, ablation) {
                problems.push(format!("{} without {}: {problem}", system.name, ablation.name));
            }
        }
    }

    assert!(problems.is_empty(), "{}", problems.join("\n"));
}
