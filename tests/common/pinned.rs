//! A small run for each kind of fault that Rust nodes support. Their digests are pinned because
//! the shipped scenarios use only some of the kinds.

use std::fmt::Write as _;

use elara::prelude::*;
use elara::run::{RunOptions, RunReport, run_on};
use elara_scenario::fault::FAULTS;
use expect_test::expect_file;

use super::FAULTS_OF_SERVERS;

/// Faults whose options change how they run, each with its name in the pinned file.
const VARIANTS: [(&str, &str); 4] = [
    ("flapping", r#"{ "at": "5s", "partition": ["east", "west"], "flapping": "1s", "for": "5s" }"#),
    ("stalled", r#"{ "at": "5s", "partition": ["east", "west"], "mode": "stalled", "for": "2s" }"#),
    ("again", r#"{ "at": "5s", "power-failure": "n1", "restart": "1s", "again": 1.0 }"#),
    ("drift", r#"{ "at": "5s", "clock": { "nodes": "n1", "drift-ppm": 900 }, "for": "5s" }"#),
];

/// Compares the digest and the number of events of each run with the snapshot. The fast and the
/// long suite both call this, so debug and optimised builds must agree.
pub fn assert_digests_of_faults() {
    let mut runs = Vec::new();
    for spec in FAULTS.iter().filter(|spec| !FAULTS_OF_SERVERS.contains(&spec.name)) {
        let run = match spec.name {
            "fault-point" => run_flusher(
                r#"{ "at": "1s", "fault-point": { "nodes": "n1", "name": "flush-fails" },
                    "for": "1s" }"#,
            ),
            "action" => run_flusher(r#"{ "at": "1s", "action": "Flush", "on": "n1" }"#),
            // These need something to repair.
            "restart" | "heal" => {
                run_raft(&format!(r#"{{ "at": "20s", "crash": "n1" }}, {}"#, spec.example), "all")
            }
            _ => run_raft(spec.example, "all"),
        };
        runs.push((spec.name, run));
    }
    runs.extend(VARIANTS.map(|(name, fault)| (name, run_raft(fault, "all"))));
    runs.push(("core", run_raft(r#"{ "at": "29s", "pause": "n4" }"#, "core")));
    runs.push(("stepped", first_stepped_run()));

    let mut lines = String::new();
    for (name, run) in runs {
        // A fault without an effect would pin nothing, and makes the run unknown. So does
        // `restore`, which breaks an assumption of Raft.
        let is_checked =
            run.unknown_because.iter().all(|reason| reason.starts_with("assumption broken"));
        assert!(is_checked && !run.fails(), "{}", super::shown(name, &run));
        writeln!(lines, "{} {} {name}", run.digest, run.events).expect("a string grows");
    }
    expect_file!["fault_digests.txt"].assert_eq(&lines);
}

/// Runs the cluster that the examples of the faults are written for.
fn run_raft(faults: &str, heal_scope: &str) -> RunReport {
    let json = format!(
        r#"{{ "elara": 1, "name": "pinned", "duration": "31s", "recovery-heals": "{heal_scope}",
            "checks": "safety",
            "system": {{ "kind": "raft-kv", "options": {{
                "first-leader": "n1", "heartbeat": "200ms", "election-timeout": ["1s", "2s"] }} }},
            "cluster": {{ "nodes": 5, "regions": {{ "east": ["n1"], "west": ["n2"] }} }},
            "workload": {{ "clients": [{{ "count": 2 }}], "think": "500ms" }},
            "faults": [{faults}] }}"#
    );
    let scenario = crate::parse("pinned.json", json.as_bytes(), &[]);
    super::run(&scenario.unwrap_or_else(|error| panic!("{error}")), 1, &[])
}

/// The first run of Raft's swarm in which the scheduler chooses the order of events.
fn first_stepped_run() -> RunReport {
    let swarm = super::load("docs/examples/raft.json");
    let mut runs = (1..=20).map(|seed| super::run(&swarm, seed, &[]));
    runs.find(|run| run.exposure.steps > 0).expect("most seeds are stepped")
}

/// Asks a fault point every 100 ms. No shipped system has one.
#[derive(Debug)]
struct Flusher;

impl Node for Flusher {
    type Message = ();
    type Timer = ();

    fn on_start(&mut self, ctx: &mut Context<'_, Self>) {
        self.on_timer((), ctx);
    }

    fn on_message(&mut self, _: NodeId, (): (), _: &mut Context<'_, Self>) {}

    fn on_timer(&mut self, (): (), ctx: &mut Context<'_, Self>) {
        if !ctx.fault_point("flush-fails") {
            ctx.broadcast(&());
        }
        ctx.set_timer((), Duration::from_millis(100));
    }
}

#[derive(Debug)]
struct Flush;

fn run_flusher(fault: &str) -> RunReport {
    let json =
        format!(r#"{{ "elara": 1, "name": "pinned", "duration": "3s", "faults": [{fault}] }}"#);

    let nodes =
        Nodes::new("node", 2, |_| Flusher).action(|_, _| Flush, |_, Flush, ctx| ctx.broadcast(&()));
    let system = Cluster::new("flusher", nodes).fault_point("flush-fails").always("runs", |_| true);
    let scenario = elara::scenario::parse(&system, &json).expect("it is valid");
    run_on(&system, &scenario, &RunOptions::default()).expect("it runs")
}
