//! Different faults that put a cluster into the same condition give the same `Health`, and the same
//! verdict on a correct system.

use std::ops::Range;

use elara_base::primitives::ids::NodeId;
use elara_base::primitives::time::Instant;
use elara_base::trace::LinkSet;
use elara_run::report::{RunReport, RunVerdict};
use proptest::prelude::*;
use proptest::sample::select;
use serde_json::{Value, json};

use crate::sample::sample;

/// The faults begin at this time. All times are in milliseconds.
const START: u64 = 2_000;

/// The West is watched from this long after the first fault.
const TIME_TO_NOTICE: u64 = 2_000;

/// A condition that comes and goes: it holds `count` times for `length`, with equal breaks.
#[derive(Clone, Copy, Debug)]
struct Schedule {
    length: u64,
    count: u64,
}

impl Schedule {
    const fn total(self) -> u64 {
        (2 * self.count - 1) * self.length
    }

    /// The fault once for each period, with its length under the key `lasts`.
    fn listed(self, fault: &Value, lasts: &str) -> Vec<Value> {
        let period = |number| {
            let mut fault = fault.clone();
            fault["at"] = millis(START + 2 * number * self.length);
            fault[lasts] = millis(self.length);
            fault
        };
        (0..self.count).map(period).collect()
    }
}

fn millis(count: u64) -> Value {
    format!("{count}ms").into()
}

/// Several ways to cut the West off from the East.
fn cuts(schedule: Schedule) -> Vec<Vec<Value>> {
    let listed = |fault: Value| schedule.listed(&fault, "for");
    let flapping = json!({
        "at": millis(START), "partition": ["east", "west"],
        "flapping": millis(schedule.length), "for": millis(schedule.total()),
    });
    let one_way = |from, to| listed(json!({ "link": { "from": from, "to": to, "loss": 1 } }));

    vec![
        listed(json!({ "partition": ["east", "west"] })),
        vec![flapping],
        listed(json!({ "link": { "between": ["east", "west"], "loss": 1 } })),
        [one_way("east", "west"), one_way("west", "east")].concat(),
        // Overlapping faults are one cut.
        [listed(json!({ "partition": ["west", "east"] })), one_way("east", "west")].concat(),
    ]
}

/// Several ways to keep a node down.
fn outages(schedule: Schedule, kind: &str) -> Vec<Vec<Value>> {
    let fault = json!({ kind: "e1" });
    let undone_by = |repair: &str| {
        let period = |number| {
            let from = START + 2 * number * schedule.length;
            [
                json!({ "at": millis(from), kind: "e1" }),
                json!({ "at": millis(from + schedule.length), repair: "e1" }),
            ]
        };
        (0..schedule.count).flat_map(period).collect()
    };

    vec![schedule.listed(&fault, "restart"), undone_by("restart"), undone_by("heal")]
}

fn run(setting: &Value, faults: &[Value], seed: u64) -> RunReport {
    let mut json = setting.clone();
    json["faults"] = faults.into();
    let scenario = support::parse("coasts", json.to_string().as_bytes(), &[]);
    support::run(&scenario.unwrap_or_else(|error| panic!("{error}")), seed, &[])
}

/// The cluster's condition over time, without the faults that caused it.
fn condition(run: &RunReport) -> impl PartialEq + std::fmt::Debug + use<> {
    let health = &run.overview.health;
    let cuts: Vec<(Range<Instant>, LinkSet)> =
        health.cuts().map(|(period, links)| (period, links.clone())).collect();
    let recovery = health.recovery_since().expect("the run has a recovery phase");
    (
        cuts,
        health.downtimes().to_vec(),
        health.fault_free_periods(Instant::ZERO..recovery, |_| true),
    )
}

#[test]
fn equal_conditions_give_the_same_health_and_the_same_verdict() {
    let schedules =
        (500..6_000_u64, 1..4_u64).prop_map(|(length, count)| Schedule { length, count });
    let systems = select(vec!["raft-kv", "paxos-kv"]);
    let kinds = ["partition", "crash", "partition", "power-failure"].into_iter().cycle();
    let drawn = kinds.zip(sample((systems, schedules, any::<bool>(), 1..1_000_000_u64)));
    // A small sample may have no cut that is long enough to check the minority.
    let long_cut = ("partition", ("raft-kv", Schedule { length: 5_000, count: 1 }, false, 1));

    let mut watched = 0;
    for case in drawn.take(effort::sample_size(20, 500)).chain([long_cut]) {
        let (kind, (system, schedule, ordered, seed)) = case;
        let end = START + schedule.total() + TIME_TO_NOTICE + 1_000;
        let mut setting = json!({
            "elara": 1, "name": "coasts", "system": { "kind": system }, "duration": millis(end),
            "cluster": {
                "nodes": ["e1", "e2", "e3", "w1", "w2"],
                "regions": { "east": ["e1", "e2", "e3"], "west": ["w1", "w2"] },
            },
            "network": { "ordered": ordered },
            "workload": { "think": "100ms", "timeout": "1s", "clients": [
                { "count": 1, "near": "east" },
                { "count": 1, "near": "west", "routing": "reads-near" },
            ] },
        });
        let is_cut = kind == "partition";
        if is_cut {
            let from = millis(START + TIME_TO_NOTICE);
            let to = millis(end);
            setting["watch"] =
                json!({ "minority": "west", "from": from, "to": to, "messages-max": 30 });
        }

        let ways = if is_cut { cuts(schedule) } else { outages(schedule, kind) };
        let runs: Vec<RunReport> = ways.iter().map(|faults| run(&setting, faults, seed)).collect();
        for (run, faults) in runs.iter().zip(&ways) {
            let shown = format!("{case:?} with {}\n{run}", Value::from(faults.clone()));
            assert_eq!(condition(run), condition(&runs[0]), "{shown}");
            assert_ne!(run.verdict, RunVerdict::Violation, "{shown}");

            // If a cut is watched only for a moment, a write may or may not fall into it.
            let is_borderline =
                is_cut && (TIME_TO_NOTICE..TIME_TO_NOTICE + 2_000).contains(&schedule.length);
            assert!(is_borderline || run.verdict == runs[0].verdict, "{shown}");
        }

        let all: Vec<NodeId> = runs[0].overview.cluster.nodes().collect();
        let start = Instant::from_nanos(START * 1_000_000);
        assert_eq!(runs[0].overview.health.is_cut_off(NodeId(4), &all, start), is_cut);
        watched += usize::from(runs[0].held.iter().any(|name| name == "quiet-minority"));
    }
    assert!(watched > 0, "no cut was long enough to check the minority");
}
