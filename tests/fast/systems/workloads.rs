//! Workloads for systems of your own: transactions judged at the level that the system promises,
//! functions with arguments, and updates that are never invoked twice.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::time::Duration;

use elara::prelude::*;
use elara_base::history::{HistoryEvent, Phase, Value};
use elara_base::system::Description;
use elara_explore::shrink::{ShrinkOptions, shrink};
use elara_run::options::RunOptions;
use elara_run::pool::Pool;
use elara_run::report::{RunReport, RunVerdict};
use elara_run::run_on;
use elara_scenario::ScenarioFile;
use elara_scenario::systems::SystemChoice;
use elara_simulation::client::workload::{Routing, WorkloadOptions};
use elara_simulation::world::cluster::Topology;
use support::clusters::{Described, opaque};

fn lists() -> Description {
    Description { promises: Some(vec!["strict-serializable"]), ..Description::new("lists") }
}

/// A database of lists on one node. A careless one does not see the writes of the previous
/// transaction.
#[derive(Default)]
struct Database {
    is_careless: bool,
    lists: BTreeMap<Value, Vec<Value>>,
    before: BTreeMap<Value, Vec<Value>>,
}

impl Node for Database {
    type Message = ();
    type Timer = ();

    fn on_start(&mut self, _: &mut Context<'_, Self>) {}

    fn on_request(&mut self, request: Request, ctx: &mut Context<'_, Self>) {
        let Value::List(operations) = request.operation.value else {
            unreachable!("a transaction")
        };

        let mut seen = if self.is_careless { self.before.clone() } else { self.lists.clone() };
        self.before.clone_from(&self.lists);

        let done = operations.iter().map(|operation| {
            let Value::List(parts) = operation else { unreachable!("three parts") };
            let [function, key, value] = &**parts else { unreachable!("three parts") };
            if *function == "append".into() {
                self.lists.entry(key.clone()).or_default().push(value.clone());
                seen.entry(key.clone()).or_default().push(value.clone());
                return operation.clone();
            }
            let list = Value::list(seen.get(key).cloned().unwrap_or_default());
            Value::list([function.clone(), key.clone(), list])
        });
        let done = Value::list(done.collect::<Vec<_>>());
        ctx.reply(request.token, Reply::ok(done));
    }
}

fn scenario(description: Arc<Description>, workload: WorkloadOptions) -> Scenario {
    Scenario {
        workload: WorkloadOptions { routing: Routing::Roaming, ..workload },
        duration: Duration::from_secs(3),
        ..Scenario::new("workloads", SystemChoice::of(description), Topology::of_size(1))
    }
}

fn run(system: &dyn System, description: Arc<Description>, workload: WorkloadOptions) -> RunReport {
    let scenario = scenario(description, workload);
    let options = RunOptions { keep_history: true, ..RunOptions::default() };
    run_on(system, &scenario, &options).expect("the scenario can be run")
}

#[test]
fn transactions_are_judged_at_the_level_that_the_system_promises() {
    for is_careless in [false, true] {
        let node = move |_, _: &_| Database { is_careless, ..Database::default() };
        let system = Described::new(lists(), node);
        let report = run(&system, lists().into(), WorkloadOptions::of(3, &[("txn", 1)]));

        let expected = if is_careless { RunVerdict::Violation } else { RunVerdict::Ok };
        assert_eq!(report.verdict, expected, "{report}");
        let found = report.violations.iter().all(|found| found.checker == "strict-serializable");
        assert!(found, "{report}");
    }
}

#[test]
fn a_run_with_transactions_shrinks_to_those_that_it_needs() {
    let system =
        Described::new(lists(), |_, _| Database { is_careless: true, ..Database::default() });
    let scenario = scenario(lists().into(), WorkloadOptions::of(3, &[("txn", 1)]));
    let options = ShrinkOptions {
        checker: None,
        runs_max: 20_000,
        pool: Pool::default(),
        command: String::new(),
        stop: &|| false,
        watch: &|_| {},
    };

    let shrunk = shrink(&system, &scenario, &options).expect("it fails");
    let script =
        shrunk.record.scenario.workload.script.as_ref().expect("the operations are listed");
    assert!(script.len() <= 3, "{script:#?}");

    let text = shrunk.record.to_json();
    let again = ScenarioFile::parse(&[lists().into()], "again", text.as_bytes(), &[]);
    assert_eq!(again.expect(&text).scenario.workload.script.as_ref(), Some(script));
}

/// Never answers.
struct Silent;

impl Node for Silent {
    type Message = ();
    type Timer = ();

    fn on_start(&mut self, _: &mut Context<'_, Self>) {}

    fn on_request(&mut self, _: Request, _: &mut Context<'_, Self>) {}
}

/// Whether clients invoke an update again if its outcome is unknown.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Retries {
    On,
    Off,
}

/// The values with which clients have called a function of a system that never answers.
fn invoked_values(function: &str, retries: Retries) -> Vec<i64> {
    let system = opaque("own", |_| Silent);
    let arguments = vec![("withdraw".to_owned(), (-5, 5))];
    let once = retries == Retries::Off;
    let workload = WorkloadOptions { arguments, once, ..WorkloadOptions::of(2, &[(function, 1)]) };
    let report = run(&system, system.description().clone(), workload);

    let calls = |event: &&HistoryEvent| {
        event.phase == Phase::Invoke && event.operation.function == function
    };
    let values = report.recording.history.iter().filter(calls);
    values.filter_map(|event| event.operation.value.as_int()).collect()
}

#[test]
fn arguments_are_drawn_between_their_limits() {
    let values = invoked_values("withdraw", Retries::On);
    assert!(values.iter().all(|value| (-5..=5).contains(value)) && values.len() > 4, "{values:?}");
}

#[test]
fn with_once_an_update_of_unknown_outcome_is_not_retried() {
    let repeated = |values: Vec<i64>| values.len() - BTreeSet::from_iter(values).len();
    assert!(
        repeated(invoked_values("write", Retries::On)) > 0,
        "each write is invoked again in the recovery phase"
    );
    assert_eq!(repeated(invoked_values("write", Retries::Off)), 0);
}

#[test]
fn no_update_is_repeated_if_a_checker_needs_unique_values() {
    fn causal() -> Description {
        Description { promises: Some(vec!["causal-consistency"]), ..Description::new("causal") }
    }
    for (description, function) in [(lists(), "txn"), (lists(), "txn-rw"), (causal(), "write")] {
        let system = Described::new(description.clone(), |_, _| Silent);
        let report = run(&system, description.into(), WorkloadOptions::of(8, &[(function, 1)]));

        let mut updates = report.recording.history;
        updates.retain(|event| event.phase == Phase::Invoke && !event.operation.is_read());
        let values: BTreeSet<_> = updates.iter().map(|event| &event.operation.value).collect();
        assert!(values.len() == updates.len() && values.len() > 8, "{function}: {values:?}");
    }
}

/// A minute of final reads is more than the usual limit.
#[test]
fn final_reads_continue_as_long_as_they_make_progress() {
    let text = r#"{ "elara": 1, "name": "slow", "cluster": { "nodes": 1 }, "duration": "5s",
        "system": { "kind": "raft-kv" },
        "workload": { "keys": 60, "think": "1s", "clients": [{ "count": 1 }] } }"#;
    let scenario = support::parse("slow", text.as_bytes(), &[]).expect("it is right");
    let run = support::book::run(&scenario, &RunOptions::default()).expect("it runs");
    assert_eq!(run.verdict, RunVerdict::Ok, "{:?}", run.unknown_because);
}
