//! Nodes of your own are tested like ours: from code or from a file, with their own checkers and
//! with ours, in a plain test and in a property, and a failing run says how to see it again.

mod counters;

use std::panic::catch_unwind;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::Duration;

use elara::testing::{expect_ok, expect_ok_on, replay_on};
use elara_base::history::{Value, functions};
use elara_base::node::context::Context;
use elara_base::node::{Node, Reply, Request};
use elara_run::options::RunOptions;
use elara_run::report::RunVerdict;
use elara_run::run_on;
use elara_run::systems::System;
use elara_scenario::expectations::Checks;
use elara_scenario::systems::SystemChoice;
use elara_scenario::{Scenario, ScenarioFile};
use elara_simulation::client::workload::{Routing, WorkloadOptions};
use elara_simulation::world::cluster::Topology;
use elara_simulation::world::nemesis::Nemesis;
use support::clusters::opaque;
use support::folder::TestFolder;
use support::{failure_of, saved_file};

fn calm() -> Scenario {
    Scenario { nemesis: Nemesis::default(), name: "calm-counters".into(), ..counters::scenario() }
}

#[test]
fn a_scenario_file_is_expected_to_be_ok_in_one_line() {
    expect_ok("scenarios/patterns/09-generation-clock.json", 1..=2);
}

#[test]
fn a_failing_file_is_reported_with_the_command_that_runs_it_again() {
    let place = TestFolder::new();
    let path = place.path("split.json");
    let file = path.to_str().expect("it is text");

    let message = failure_of(|| expect_ok(file, 3..=3));
    assert!(message.starts_with("Violation: "), "{message}");
    assert!(message.contains("\nthe original run: ELARA_SEED=3 ELARA_DIGEST="), "{message}");
    let replayed = support::program::elara(&["replay", saved_file(&message)]);
    assert_eq!(replayed.status.code(), Some(1), "{message}");
}

#[test]
fn an_unknown_run_is_not_ok() {
    let message = failure_of(|| {
        let quiet = Scenario { workload: WorkloadOptions::default(), ..calm() };
        expect_ok_on(&counters::counters(), &quiet, 1..=2);
    });
    assert!(message.contains("In 2 runs of calm-counters, with seed 1 first"), "{message}");
    assert!(message.ends_with("nobody claimed `counted`"), "{message}");
}

#[test]
fn a_test_without_a_seed_fails() {
    let last = 1;
    let panic = catch_unwind(|| expect_ok_on(&counters::counters(), &calm(), 2..=last));
    assert!(panic.is_err());
}

#[test]
fn a_failing_run_of_ones_own_nodes_is_kept_and_replayed() {
    expect_ok_on(&counters::counters(), &calm(), 1..=5);

    let message = failure_of(|| expect_ok_on(&counters::counters(), &counters::scenario(), 1..=30));
    assert!(message.contains("(never-twice)"), "{message}");
    assert!(message.contains("loses 1 sector that it had not synced"), "{message}");
    assert!(message.contains(" cargo test -p elara --test long "), "{message}");
    assert!(message.contains(" simulation::own_nodes::a_failing_run_of_ones_own"), "{message}");

    let file = saved_file(&message);
    let run = replay_on(&counters::counters(), file);
    assert_eq!(run.verdict, RunVerdict::Violation);

    // Another system makes another run of it.
    let other = opaque("counters", |_| Register::default())
        .promises(&["progress"])
        .checker(counters::NeverTwice::default);
    let message = failure_of(|| drop(replay_on(&other, file)));
    let changed = "the run is the same each time, so the code has changed";
    assert!(message.contains(changed), "{message}");

    let leaky = opaque("counters", |_| Leaky)
        .shares("LIVES")
        .promises(&["progress"])
        .checker(counters::NeverTwice::default);
    let message = failure_of(|| drop(replay_on(&leaky, file)));
    assert!(message.contains("the nodes are not deterministic; the first event that differs is\n"));
    assert!(message.lines().any(|line| line.contains("n1 is life ")), "{message}");
}

/// Is not deterministic: it counts its starts over all runs of the process.
struct Leaky;

static LIVES: AtomicU64 = AtomicU64::new(0);

impl Node for Leaky {
    type Message = ();
    type Timer = ();

    fn on_start(&mut self, ctx: &mut Context<'_, Self>) {
        let life = LIVES.fetch_add(1, Ordering::Relaxed);
        ctx.note(|| format!("is life {life}"));
        ctx.claim(("life", life));
    }
}

/// Three registers that know nothing of each other.
#[derive(Default)]
struct Register(Value);

impl Node for Register {
    type Message = ();
    type Timer = ();

    fn on_start(&mut self, _: &mut Context<'_, Self>) {}

    fn on_request(&mut self, request: Request, ctx: &mut Context<'_, Self>) {
        let answer = if request.operation.function == functions::WRITE {
            self.0 = request.operation.value;
            Value::Nil
        } else {
            self.0.clone()
        };
        ctx.reply(request.token, Reply::ok(answer));
    }
}

/// The custom checker stays available when a built-in one is named.
#[test]
fn built_in_checkers_also_check_custom_nodes() {
    let system = opaque("own", |_| Register::default()).checker(counters::NeverTwice::default);
    let operations = [(functions::WRITE, 1), (functions::READ, 1)];
    let workload = WorkloadOptions {
        keys: 1,
        routing: Routing::Roaming,
        ..WorkloadOptions::of(3, &operations)
    };
    let named = |names: &[&str]| Scenario {
        workload: workload.clone(),
        checks: Checks::Only(names.iter().map(ToString::to_string).collect()),
        duration: Duration::from_secs(2),
        ..Scenario::new("registers", SystemChoice::own(), Topology::of_size(3))
    };
    let run = |scenario: &Scenario| {
        run_on(&system, scenario, &RunOptions::default()).expect("it can be run")
    };

    let linearizable = run(&named(&["linearizability"]));
    assert!(
        linearizable.violations.iter().any(|found| found.checker == "linearizability"),
        "{linearizable}"
    );

    let vacuous = run(&named(&["election-safety", "never-twice"]));
    assert_eq!(vacuous.verdict, RunVerdict::Unknown, "{vacuous}");
    assert!(vacuous.unknown_because.iter().any(|why| why.contains("never-twice")), "{vacuous}");
    assert!(vacuous.unknown_because.iter().any(|why| why.contains("election-safety")), "{vacuous}");

    let all_but = |name: &str| Scenario { checks: Checks::AllBut(vec![name.into()]), ..named(&[]) };
    let without = run(&all_but("never-twice"));
    assert!(!without.to_string().contains("never-twice"), "a checker can be left out: {without}");

    let unknown = run_on(&system, &all_but("never-twic"), &RunOptions::default());
    let unknown = unknown.expect_err("there is no such checker").to_string();
    assert!(unknown.contains("did you mean `never-twice`"), "{unknown}");
}

#[test]
fn custom_nodes_may_have_custom_functions() {
    let system = opaque("own", |_| Register::default()).checker(counters::NeverTwice::default);
    let workload = WorkloadOptions::of(2, &[("increment-twice", 1)]);
    let scenario = Scenario { workload, system: SystemChoice::own(), ..calm() };

    let systems = [scenario.system.description.clone()];
    let text = scenario.to_json();
    let read = ScenarioFile::parse(&systems, "twice.json", text.as_bytes(), &[]);
    assert_eq!(read, Ok(scenario.clone().into()));

    let options = RunOptions { keep_history: true, ..RunOptions::default() };
    let run = run_on(&system, &scenario, &options).expect("it can be run");
    assert_eq!(run.recording.history[0].operation.function, "increment-twice");
}

/// Custom nodes need not answer the final reads.
#[test]
fn nodes_that_answer_no_read_are_checked_by_their_custom_checker() {
    let system = opaque("deaf", |_| WriteOnlyCounter(0))
        .promises(&[])
        .checker(counters::NeverTwice::default);
    expect_ok_on(
        &system,
        &Scenario {
            name: "deaf-counters".into(),
            system: SystemChoice::of(system.description().clone()),
            ..calm()
        },
        1..=3,
    );
}

/// A counter that answers no read.
struct WriteOnlyCounter(u64);

impl Node for WriteOnlyCounter {
    type Message = ();
    type Timer = ();

    fn on_start(&mut self, _: &mut Context<'_, Self>) {}

    fn on_request(&mut self, request: Request, ctx: &mut Context<'_, Self>) {
        if request.operation.function == functions::INCREMENT {
            self.0 += 1;
            ctx.claim(("counted", self.0));
            ctx.reply(request.token, Reply::ok(self.0 as i64));
        }
    }
}
