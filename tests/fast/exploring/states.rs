//! A failure shows the inside of the nodes: their state, the last handler, and the backtrace.

use std::process::Command;
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};
use std::{env, fmt};

use elara::prelude::*;
use elara::run::{RunOptions, run_on};
use elara::testing::expect_ok_on;
use elara_report::scene::Scene;
use support::clusters::with_state;
use support::failure_of;

/// Appends a number to its log every 10 ms. The second node appends a wrong one at index 40.
#[derive(Debug, Default)]
struct Replica {
    log: Vec<u64>,
    capacity: u64,
}

impl Node for Replica {
    type Message = ();
    type Timer = ();

    fn on_start(&mut self, ctx: &mut Context<'_, Self>) {
        println!("a replica starts");
        ctx.set_timer((), Duration::from_millis(10));
    }

    fn on_timer(&mut self, (): (), ctx: &mut Context<'_, Self>) {
        let index = self.log.len() as u64;
        ctx.note(|| format!("appends at {index}"));
        self.log.push(if index == 40 && ctx.id() == NodeId(1) { 999 } else { index });
        check_room(index, self.capacity);
        ctx.set_timer((), Duration::from_millis(10));
    }
}

#[inline(never)]
fn check_room(index: u64, capacity: u64) {
    assert!(index < capacity, "the log is full");
}

fn replicas(capacity: u64) -> Cluster<Replica> {
    with_state("own", move |_| Replica { capacity, ..Replica::default() })
}

fn agreeing() -> Cluster<Replica> {
    replicas(9_999).always("logs-agree", |nodes| {
        nodes.pairs().all(|(one, other)| one.log.iter().zip(&other.log).all(|(x, y)| x == y))
    })
}

fn scenario(system: &dyn System) -> Scenario {
    let json = r#"{ "elara": 1, "name": "states", "system": { "kind": "own" },
        "cluster": { "nodes": 2 }, "workload": { "clients": [] }, "duration": "1s",
        "recovery": "1s" }"#;
    elara::scenario::parse(system, json).expect("it is valid")
}

#[track_caller]
fn assert_shows(system: &dyn System, parts: &[&str]) -> String {
    let message = failure_of(|| expect_ok_on(system, &scenario(system), 1..=1));
    assert!(parts.iter().all(|part| message.contains(part)), "{message}");
    message
}

#[test]
fn short_states_are_shown_whole() {
    let system = replicas(99).always("short", |nodes| nodes.iter().all(|node| node.log.len() < 2));
    assert_shows(
        &system,
        &["n1 changed:\n  log: [0] -> [0, 1]\n", "n1: Replica { log: [0, 1], capacity: 99 }"],
    );
}

#[test]
fn long_states_are_cut_to_their_differences() {
    let parts = [
        "n2 noted:\n  appends at 40\n",
        "log[40]: absent -> 999\n",
        "differ:\n  log[40]: 40 on n1; 999 on n2\n",
    ];
    assert!(!assert_shows(&agreeing(), &parts).contains("capacity"));
}

#[test]
fn a_replayed_seed_runs_once_and_shows_the_same_states() {
    let mut replay = Command::new(env::current_exe().expect("a running program has a path"));
    replay.args(["long_states_are_cut", "--nocapture"]).env("ELARA_SEED", "1");
    let printed =
        String::from_utf8(replay.output().expect("it starts").stdout).expect("it is text");

    assert!(printed.contains("1 passed"), "{printed}");
    assert_eq!(printed.matches("a replica starts").count(), 2);
}

#[test]
fn a_panic_has_its_backtrace_and_the_notes_of_its_handler() {
    let message = assert_shows(
        &replicas(1),
        &["check_room\n", "on_timer\n", "appends at 1", "[0] -> [0, 1]"],
    );
    assert!(!message.contains("Simulation") && !message.contains("core::"), "{message}");
}

#[test]
fn an_eventual_invariant_shows_a_state_in_which_it_is_false() {
    let is_even = |node: &Replica| node.log.len().is_multiple_of(2);
    let system = replicas(9_999).eventually("same-parity", move |nodes| {
        nodes.pairs().all(|(one, other)| is_even(one) == is_even(other))
    });
    let run =
        run_on(&system, &scenario(&system), &RunOptions::default().explained()).expect("it runs");

    assert!(
        run.state_lines(None).concat().contains(" on n1; absent on n2"),
        "{:?}",
        run.violations
    );
}

#[test]
fn a_page_has_the_changes_of_each_step() {
    let system = agreeing();
    let scenario =
        scenario(&system).set(r#"faults=[{ "at": "25ms", "crash": "n2" }]"#).expect("it is valid");

    let options = RunOptions { keep_trace: true, ..RunOptions::default().explained() };
    let scene = Scene::of(&run_on(&system, &scenario, &options).expect("it runs"), None);

    let fields =
        scene.states.iter().filter(|change| change.lane == 1).flat_map(|change| &change.fields);
    let logs: Vec<_> = fields
        .filter(|(path, _)| path == "log")
        .map(|(_, value)| value.as_deref())
        .take(5)
        .collect();
    assert_eq!(logs, [Some("[]"), Some("[0]"), Some("[0, 1]"), None, Some("[]")]);
}

#[test]
fn passing_runs_format_no_state_and_a_broken_debug_changes_no_verdict() {
    static CALLS: AtomicU64 = AtomicU64::new(0);

    /// A node without any state would never be shown.
    struct Opaque(#[expect(dead_code, reason = "it is the state")] u8);

    impl fmt::Debug for Opaque {
        fn fmt(&self, _: &mut fmt::Formatter<'_>) -> fmt::Result {
            CALLS.fetch_add(1, Ordering::Relaxed);
            panic!("no looking")
        }
    }

    impl Node for Opaque {
        type Message = ();
        type Timer = ();
        fn on_start(&mut self, _: &mut Context<'_, Self>) {}
    }

    let system = |holds: bool| {
        with_state("own", |_| Opaque(0)).shares("CALLS").always("opaque", move |_| holds)
    };

    expect_ok_on(&system(true), &scenario(&system(true)), 1..=3);
    assert_eq!(CALLS.load(Ordering::Relaxed), 0);

    assert_shows(&system(false), &["`opaque` is false", "its `Debug` panicked: no looking"]);
}

/// Counts its timers, and has half a megabyte of other state.
struct Large {
    ticks: u64,
    formattings: Arc<AtomicU64>,
}

impl fmt::Debug for Large {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        self.formattings.fetch_add(1, Ordering::Relaxed);
        write!(f, "Large {{ ticks: {}, data: {} }}", self.ticks, "7".repeat(1 << 19))
    }
}

impl Node for Large {
    type Message = ();
    type Timer = ();

    fn on_start(&mut self, ctx: &mut Context<'_, Self>) {
        ctx.set_timer((), Duration::from_millis(2));
    }

    fn on_timer(&mut self, (): (), ctx: &mut Context<'_, Self>) {
        self.ticks += 1;
        self.on_start(ctx);
    }
}

/// Repeats a failing run of over a thousand handlers, as for its explanation. Returns the lines
/// about its states, and how often a state was formatted.
fn explain_large(with_invariant: fn(Cluster<Large>) -> Cluster<Large>) -> (String, u64) {
    let count = Arc::new(AtomicU64::new(0));
    let formattings = Arc::clone(&count);
    let node = move |_: &NodeConfig| Large { ticks: 0, formattings: Arc::clone(&formattings) };
    let system = with_invariant(with_state("own", node));

    let run = |options: &RunOptions| run_on(&system, &scenario(&system), options).expect("it runs");
    let repeated = run(&RunOptions::default().explaining(&run(&RunOptions::default())));
    (repeated.state_lines(None).join("\n"), count.load(Ordering::Relaxed))
}

/// The budget for snapshots has room for 32 such states.
const LARGE_FORMATTINGS_MAX: u64 = 50;

#[test]
fn a_large_state_is_formatted_only_around_its_violation() {
    let (lines, formattings) = explain_large(|cluster| {
        cluster.always("few", |nodes| nodes.changed().all(|node| node.ticks < 400))
    });
    assert!(lines.contains("ticks: 399 -> 400"), "{lines}");
    assert!(formattings <= LARGE_FORMATTINGS_MAX, "{formattings}");
}

#[test]
fn an_eventual_invariant_formats_only_the_last_states_in_which_it_is_false() {
    let (lines, formattings) = explain_large(|cluster| cluster.eventually("never", |_| false));
    let ticks = lines.split_once("ticks: ").map(|(_, rest)| rest.split(['\n', ' ']).next());
    let ticks: u64 = ticks.flatten().and_then(|ticks| ticks.parse().ok()).expect(&lines);
    assert!(ticks >= 999, "the state is from the end of the recovery phase: {lines}");
    assert!(formattings <= LARGE_FORMATTINGS_MAX, "{formattings}");
}
