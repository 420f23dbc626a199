//! Same seed, same digest: in another process, in debug and release builds, and for ever.

use std::process::Command;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::Duration;

use elara::run::{RunOptions, run_on};
use elara_base::node::Node;
use elara_base::node::context::Context;
use elara_base::primitives::ids::NodeId;
use elara_run::repeat::{Repeater, Repetition};
use support::clusters::opaque;

/// Sends a counter that outlives the run, and so behaves differently each time.
struct Leaky;

#[derive(Clone, Debug, Hash)]
struct Tell(u64);

static COUNTER: AtomicU64 = AtomicU64::new(0);

impl Node for Leaky {
    type Message = Tell;
    type Timer = ();

    fn on_start(&mut self, ctx: &mut Context<'_, Self>) {
        ctx.set_timer((), Duration::from_millis(5));
    }

    fn on_message(&mut self, _: NodeId, _: Tell, _: &mut Context<'_, Self>) {}

    fn on_timer(&mut self, (): (), ctx: &mut Context<'_, Self>) {
        if ctx.id() == NodeId(1) {
            let count = COUNTER.fetch_add(1, Ordering::Relaxed);
            ctx.send(NodeId(0), Tell(count));
        }
    }
}

#[test]
fn a_planted_nondeterminism_is_found_and_its_first_event_named() {
    let system = opaque("own", |_| Leaky).shares("COUNTER");
    let text = r#"{ "elara": 1, "name": "leaky", "system": { "kind": "own" },
        "cluster": { "nodes": 3 }, "duration": "1s" }"#;
    let scenario = elara::scenario::parse(&system, text).expect("it is valid");
    let options = RunOptions::default();
    let mut run = run_on(&system, &scenario, &options).expect("it can be run");

    let repetition = Repeater::new(&system, &scenario).repeat(&mut run, &options);
    assert!(matches!(repetition, Ok(Repetition::Different)));
    let difference = run.difference.expect("the node depends on more than the seed");
    for part in
        ["0.005000s n2 sends", "Tell(2)", "Tell(3)", "`elara::simulation::determinism::COUNTER`"]
    {
        assert!(difference.contains(part), "{difference}");
    }
}

#[test]
fn another_process_gives_the_same_digest() {
    let file = "scenarios/patterns/09-generation-clock.json";
    let light = "workload.think=200ms";
    let scenario = support::load(file).set(light).expect("it is valid");
    let [here, other] = [3, 4].map(|seed| support::run(&scenario, seed, &[]).digest);
    assert_ne!(here, other, "another seed is another run");

    let output = Command::new(env!("CARGO_BIN_EXE_elara"))
        .current_dir(env!("CARGO_MANIFEST_DIR"))
        .args(["run", file, "--set", light, "--seed", "3", "--format", "json"])
        .output()
        .expect("elara runs");
    let json: serde_json::Value =
        serde_json::from_slice(&output.stdout).expect("one JSON document");
    assert_eq!(json["digest"], here.as_str());
}

#[test]
fn each_kind_of_fault_gives_its_pinned_digest() {
    support::pinned::assert_digests_of_faults();
}
