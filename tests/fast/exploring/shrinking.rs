//! The shrinker cannot run the fixed code, but its counterexamples must pass after the fix.

use elara::explore::{ShrinkOptions, Shrunk, shrink};
use elara::prelude::*;
use elara::run::{RunOptions, RunVerdict, run_on};
use elara::scenario::parse;

const TICK: Duration = Duration::from_millis(100);

/// Counts its ticks. It is ready at its first tick, unless its window is too small to work.
#[derive(Debug)]
struct Worker {
    window: u64,
    /// The bug: it never gets ready after a restart.
    hangs_after_restart: bool,
    has_restarted: bool,
    is_ready: bool,
    ticks: u32,
}

impl Node for Worker {
    type Message = ();
    type Timer = ();

    fn on_start(&mut self, ctx: &mut Context<'_, Self>) {
        let (mut journal, starts) = Journal::open(&mut ctx.disk(), "starts").unwrap();
        journal.append(&mut ctx.disk(), &[]).unwrap();
        self.has_restarted = !starts.is_empty();
        ctx.set_timer((), TICK);
    }

    fn on_timer(&mut self, (): (), ctx: &mut Context<'_, Self>) {
        self.ticks += 1;
        self.is_ready = self.window > 1 && !(self.hangs_after_restart && self.has_restarted);
        ctx.set_timer((), TICK);
    }
}

fn workers(hangs_after_restart: bool) -> Cluster<Worker> {
    let worker = move |config: &NodeConfig| Worker {
        window: config.limit("window"),
        hangs_after_restart,
        has_restarted: false,
        is_ready: false,
        ticks: 0,
    };

    Cluster::new("workers", Nodes::new("worker", 2..=4, worker))
        .limit("window", 8)
        .survives([Fault::Crash])
        .eventually("all-ready", |nodes| nodes.iter().all(|node| node.is_ready))
}

fn shrunk(system: &Cluster<Worker>) -> Shrunk {
    let json = r#"{ "elara": 1, "name": "crash", "nemesis": [], "duration": "3s", "recovery": "2s",
        "faults": [{ "at": "1s", "crash": "n3", "restart": "10ms" }] }"#;
    shrink(system, parse(system, json).unwrap(), &ShrinkOptions::default()).unwrap()
}

#[test]
fn a_run_that_is_stuck_keeps_settings_with_which_the_fixed_code_works() {
    let shrunk = shrunk(&workers(true));
    assert_eq!(shrunk.after.faults, 1, "with a window of 1, it would be stuck without the crash");
    assert_eq!(
        shrunk.record.scenario.cluster.names,
        ["n1", "n2"],
        "the cluster states at least two"
    );

    let fixed = workers(false);
    let record = parse(&fixed, &shrunk.record.to_json()).unwrap();
    assert_eq!(run_on(&fixed, &record, &RunOptions::default()).unwrap().verdict, RunVerdict::Ok);
}

#[test]
fn shrinking_aims_at_the_earliest_violation_and_its_record_keeps_all_checkers() {
    let system = workers(true).always("young", |nodes| nodes.iter().all(|node| node.ticks < 3));
    let shrunk = shrunk(&system);

    assert_eq!((&*shrunk.checker, shrunk.after.faults), ("young", 0));
    assert_eq!(shrunk.also, ["all-ready"]);
    assert!(shrunk.report.held.iter().any(|checker| checker == "all-ready"));
}

#[test]
fn a_record_has_no_defaults_and_does_not_rely_on_the_builder() {
    let record = shrunk(&workers(true)).record;
    let text = record.to_json();
    assert!(!text.contains("clock") && !text.contains("expect"), "{text}");

    let edited = workers(true).set("cluster.nodes=3").set("duration=9s");
    let reread = parse(&edited, &text).unwrap();
    assert_eq!(
        (reread.cluster, reread.duration),
        (record.scenario.cluster, record.scenario.duration)
    );
}
