//! Shrinking leaves only what the failure needs, whatever the number of threads, and its record
//! replays.

use std::fs;
use std::num::NonZeroUsize;
use std::process::Command;
use std::time::Duration;

use elara_base::history::{Operation, Phase, Value};
use elara_base::node::context::Context;
use elara_base::node::{Message, Node, Reply, Request};
use elara_base::primitives::distribution::Distribution;
use elara_base::primitives::ids::NodeId;
use elara_base::primitives::random::Probability;
use elara_base::primitives::time::Instant;
use elara_base::trace::{Event, Fact, Interest, Stop};
use elara_checkers::{Checker, Property, Verdict, Violation, When};
use elara_explore::shrink::{ShrinkError, ShrinkOptions, Shrunk, shrink};
use elara_run::options::RunOptions;
use elara_run::pool::Pool;
use elara_run::report::RunVerdict;
use elara_run::run_on;
use elara_run::systems::System;
use elara_scenario::Scenario;
use elara_scenario::expectations::Checks;
use elara_scenario::systems::SystemChoice;
use elara_simulation::client::script::ScriptedOperation;
use elara_simulation::client::workload::WorkloadOptions;
use elara_simulation::world::cluster::Topology;
use elara_simulation::world::fault::{
    ConcreteFault, MachineFault, PowerFailure, ScheduledFault, Target,
};
use support::book::shipped;
use support::clusters::opaque;
use support::rule::Rule;

/// Acknowledges every request.
struct Yes;

#[derive(Clone, Debug, Hash)]
struct Silence;
impl Message for Silence {}

impl Node for Yes {
    type Message = Silence;
    type Timer = ();

    fn on_start(&mut self, _: &mut Context<'_, Self>) {}

    fn on_message(&mut self, _: NodeId, _: Silence, _: &mut Context<'_, Self>) {}

    fn on_request(&mut self, request: Request, ctx: &mut Context<'_, Self>) {
        ctx.reply(request.token, Reply::ok(Value::Nil));
    }
}

/// Reports a violation once n2 has crashed, n3 was paused, two keys were written and any was
/// incremented: three operations and two faults, in any order.
#[derive(Default)]
struct PlantedFailure {
    n2_crashed: bool,
    n3_paused: bool,
    written_keys: [bool; 2],
    incremented: bool,
}

impl Checker for PlantedFailure {
    fn property(&self) -> Property {
        Property::new("recipe", When::Always)
    }

    fn interest(&self) -> Interest {
        Interest::HISTORY.and(Interest::FAULTS)
    }

    fn observe(&mut self, event: &Event) -> Result<(), Violation> {
        let node = event.node.map(|node| node.0);
        match &event.fact {
            Fact::Stopped(Stop::Crash) if node == Some(1) => self.n2_crashed = true,
            Fact::Paused if node == Some(2) => self.n3_paused = true,
            Fact::History(history) if history.phase == Phase::Invoke => {
                let operation = &history.operation;
                match (&*operation.function, operation.key.as_int()) {
                    ("write", Some(3)) => self.written_keys[0] = true,
                    ("write", Some(5)) => self.written_keys[1] = true,
                    ("increment", _) => self.incremented = true,
                    _ => {}
                }
            }
            _ => {}
        }

        let has_faults = self.n2_crashed && self.n3_paused;
        let has_operations = self.written_keys == [true; 2] && self.incremented;
        if has_faults && has_operations {
            Err(Violation::new(event.at, "it is served"))
        } else {
            Ok(())
        }
    }

    fn finish(&mut self, _: Instant) -> Verdict {
        Verdict::Ok
    }
}

fn planted_system() -> impl System {
    opaque("own", |_| Yes).checker(PlantedFailure::default)
}

fn at(seconds: u64) -> Instant {
    Instant::ZERO + Duration::from_secs(seconds)
}

/// Five nodes and four clients, with twelve faults of which two matter.
fn busy_scenario() -> Scenario {
    let mut faults = Vec::new();
    for (number, node) in [1, 2, 0, 3, 4].into_iter().cycle().take(12).enumerate() {
        let target = Target::Node(NodeId(node));
        let restart = Some(Distribution::Uniform(Duration::ZERO, Duration::from_secs(1)));
        let fault = match number % 3 {
            0 => ConcreteFault::Crash { target, restart },
            1 => MachineFault::Pause.on(target),
            _ => ConcreteFault::PowerFailure(PowerFailure::of(target, Duration::from_millis(500))),
        };
        let lasts = matches!(fault, ConcreteFault::Machine { effect: MachineFault::Pause, .. })
            .then_some(Duration::from_millis(700));
        faults.push(ScheduledFault::new(at(1 + number as u64), fault).lasting(lasts));
    }

    let mut scenario = Scenario {
        workload: WorkloadOptions::of(4, &[("write", 3), ("read", 3), ("increment", 1)]),
        faults,
        duration: Duration::from_secs(15),
        checks: Checks::Only(vec!["recipe".into()]),
        ..Scenario::new("busy", SystemChoice::own(), Topology::of_size(5))
    };
    scenario.network.link.delay =
        Distribution::Uniform(Duration::from_millis(1), Duration::from_millis(5));
    scenario.network.link.loss = Probability::per_million(10_000);
    scenario
}

fn pool(jobs: usize) -> Pool {
    Pool::new(NonZeroUsize::new(jobs).expect("at least one"))
}

/// Shrinks with this many threads and runs.
fn shrunk_with(
    system: &dyn System,
    scenario: &Scenario,
    (jobs, runs_max): (usize, u64),
) -> Result<Shrunk, ShrinkError> {
    let options = ShrinkOptions {
        checker: None,
        runs_max,
        pool: pool(jobs),
        command: "elara run busy.json".into(),
        stop: &|| false,
        watch: &|_| {},
    };
    shrink(system, scenario, &options)
}

fn shrunk(system: &dyn System, scenario: &Scenario) -> Shrunk {
    shrunk_with(system, scenario, (2, 20_000)).unwrap_or_else(|error| panic!("{error}"))
}

/// Checks that the record alone reproduces the run.
fn assert_replays(system: &dyn System, shrunk: &Shrunk) {
    let text = shrunk.record.to_json();
    let read =
        support::parse_file("record.json", text.as_bytes(), &[]).expect("a record is a scenario");
    assert_eq!(read, shrunk.record);

    let report = run_on(system, &read.scenario, &RunOptions::of_file(&read)).expect("it runs");
    let failure = read.annotations.failure.expect("it is a record");
    assert!(report.violation_of(&failure.id).is_some());
    assert_eq!((report.verdict, report.digest), (RunVerdict::Violation, failure.digest));
}

#[test]
fn shrinking_leaves_exactly_what_a_planted_failure_needs() {
    let shrunk = shrunk(&planted_system(), &busy_scenario());

    let kinds: Vec<&str> = shrunk
        .record
        .scenario
        .faults
        .iter()
        .map(|scheduled| scheduled.fault.kind().name())
        .collect();
    assert!(matches!(kinds[..], ["crash", "pause"] | ["pause", "crash"]), "{kinds:?}");

    let script = shrunk.record.scenario.workload.script.as_ref().expect("it is explicit");
    let mut operations: Vec<String> = script
        .iter()
        .map(|entry| match &*entry.operation.function {
            "increment" => "increment".into(),
            function => format!("{function} {}", entry.operation.key),
        })
        .collect();
    operations.sort_unstable();
    assert_eq!(operations, ["increment", "write 3", "write 5"]);

    assert_eq!((shrunk.before.faults, shrunk.after.faults), (12, 2));
    assert!(shrunk.before.operations > 100, "{}", shrunk.before.operations);
    assert_eq!((shrunk.after.operations, shrunk.after.clients, shrunk.after.nodes), (3, 1, 3));
    assert!(shrunk.complete && shrunk.after.virtual_ns < shrunk.before.virtual_ns / 4);
    assert_eq!(shrunk.record.scenario.network.link.loss, Probability::NEVER);
    assert_replays(&planted_system(), &shrunk);
}

#[test]
fn a_search_that_was_stopped_early_counts_the_operations_that_are_left() {
    let shrunk = shrunk_with(&planted_system(), &busy_scenario(), (1, 1))
        .unwrap_or_else(|error| panic!("{error}"));
    assert!(!shrunk.complete && shrunk.record.scenario.workload.script.is_none());
    assert!(shrunk.after.operations > 3, "{}", shrunk.after.operations);
    assert_eq!(shrunk.after.operations, shrunk.report.invoked().count());
}

/// Reports a violation if a delete is invoked after one second.
struct Late;

impl Checker for Late {
    fn property(&self) -> Property {
        Property::new("late", When::Always)
    }

    fn interest(&self) -> Interest {
        Interest::HISTORY
    }

    fn observe(&mut self, event: &Event) -> Result<(), Violation> {
        match &event.fact {
            Fact::History(history)
                if history.phase == Phase::Invoke
                    && history.operation.function == "delete"
                    && event.at >= at(1) =>
            {
                Err(Violation::new(event.at, "it is late"))
            }
            _ => Ok(()),
        }
    }

    fn finish(&mut self, _: Instant) -> Verdict {
        Verdict::Ok
    }
}

#[test]
fn operations_that_only_pass_the_time_are_left_out() {
    let scripted = |function: &'static str, value| ScriptedOperation {
        client: 0,
        at: Instant::ZERO,
        to: None,
        operation: Operation::new(function, 1, value),
    };

    // The client does one thing after the other, and each of the writes takes 20 ms.
    let script = std::iter::repeat_n(scripted("write", Value::Int(1)), 60)
        .chain([scripted("delete", Value::Nil)]);
    let mut scenario = Scenario {
        workload: WorkloadOptions {
            script: Some(script.collect()),
            ..WorkloadOptions::of(1, &[("write", 1)])
        },
        duration: Duration::from_secs(5),
        ..Scenario::new("patient", SystemChoice::own(), Topology::of_size(1))
    };
    scenario.network.link.delay = Distribution::Constant(Duration::from_millis(10));

    let system = opaque("own", |_| Yes).checker(|| Late);
    let shrunk = shrunk(&system, &scenario);
    assert_eq!((shrunk.before.operations, shrunk.after.operations), (61, 1));
    assert_replays(&system, &shrunk);
}

/// Keeps selling when its stock is used up.
struct Shop {
    stock: u64,
    sold: u64,
}

impl Node for Shop {
    type Message = Silence;
    type Timer = ();

    fn on_start(&mut self, _: &mut Context<'_, Self>) {}

    fn on_request(&mut self, request: Request, ctx: &mut Context<'_, Self>) {
        self.sold += 1;
        ctx.claim(("sold", self.sold, self.stock));
        ctx.reply(request.token, Reply::ok(0));
    }
}

#[test]
fn a_limit_that_has_to_be_reached_is_lowered() {
    let never_more = || {
        Rule::new("never-more", "sold", |_, sold, had| {
            if sold <= had { Ok(()) } else { Err(format!("{sold} of {had} are sold")) }
        })
    };
    let shop = opaque("shop", |config| Shop { stock: config.limit("stock"), sold: 0 })
        .limit("stock", 300)
        .checker(never_more);
    let scenario = Scenario {
        workload: WorkloadOptions::of(4, &[("buy", 1)]),
        ..Scenario::new("sale", SystemChoice::of(shop.description().clone()), Topology::of_size(1))
    };

    let shrunk = shrunk(&shop, &scenario);
    assert!(shrunk.before.operations > 300);
    assert_eq!(shrunk.after.operations, 2, "one, and one more");
}

#[test]
fn operations_that_only_make_one_late_message_likely_are_left_out() {
    // A follower that lags when the leader is paused is enough, but it lags in few of many moments.
    let system = shipped(&support::book::choice("raft-kv"));
    let mut scenario = support::paused_leader();
    scenario.without = vec!["election-restriction".into()];
    scenario.faults.truncate(1);
    scenario.duration = Duration::from_secs(6);

    let scenarios = (1..3_000).map(|seed| Scenario { seed, ..scenario.clone() });
    let results = scenarios.filter_map(|seeded| shrunk_with(system, &seeded, (2, 4_000)).ok());
    let count = effort::sample_size(3, 5);
    let mut operations = Vec::new();
    for shrunk in results.take(count) {
        assert_replays(system, &shrunk);
        operations.push(if shrunk.complete { shrunk.after.operations } else { usize::MAX });
    }

    operations.sort_unstable();
    assert_eq!(operations.len(), count);
    assert!(operations[count / 2] <= 12, "{operations:?}");
}

#[test]
fn every_remaining_fault_and_operation_is_needed() {
    let system = shipped(&support::book::choice("raft-kv"));
    let mut scenario = support::paused_leader();
    scenario.without = vec!["generation-clock".into()];
    let shrunk = shrunk(system, &scenario);

    let fails = |scenario: &Scenario| {
        let report = run_on(system, scenario, &RunOptions::default()).expect("it runs");
        report.violations.iter().any(|found| found.checker == shrunk.checker && !found.is_excused())
    };
    assert!(fails(&shrunk.record.scenario) && !shrunk.record.scenario.faults.is_empty());

    for index in 0..shrunk.record.scenario.faults.len() {
        let mut without = shrunk.record.scenario.clone();
        without.faults.remove(index);
        assert!(!fails(&without), "fault {index} can go");
    }

    let script = shrunk.record.scenario.workload.script.clone().expect("it is explicit");
    assert!(!script.is_empty());
    for index in 0..script.len() {
        let mut without = shrunk.record.scenario.clone();
        without.workload.script.as_mut().expect("as before").remove(index);
        assert!(!fails(&without), "operation {index} can go");
    }
}

#[test]
fn the_result_does_not_depend_on_the_number_of_threads() {
    let result = |shrunk: Shrunk| (shrunk.record.to_json(), shrunk.runs, shrunk.explanation);
    let results = [1, 2, 3].map(|jobs| {
        result(shrunk_with(&planted_system(), &busy_scenario(), (jobs, 20_000)).expect("it fails"))
    });
    assert_eq!(results[0], results[1]);
    assert_eq!(results[0], results[2]);

    let short = [1, 3].map(|jobs| {
        result(shrunk_with(&planted_system(), &busy_scenario(), (jobs, 40)).expect("it fails"))
    });
    assert_eq!(short[0], short[1]);
}

#[test]
fn a_spent_budget_gives_the_best_scenario_so_far_marked_incomplete() {
    let whole = shrunk(&planted_system(), &busy_scenario());
    let part = shrunk_with(&planted_system(), &busy_scenario(), (2, 30)).expect("it fails");
    assert_eq!((part.runs, part.complete), (30, false));
    assert!(part.after.operations > whole.after.operations);
    assert!(part.after.virtual_ns < part.before.virtual_ns);
    assert_replays(&planted_system(), &part);
}

#[test]
fn an_interrupted_search_returns_the_best_scenario_so_far() {
    static STOPPED: std::sync::atomic::AtomicBool = std::sync::atomic::AtomicBool::new(false);
    let options = ShrinkOptions {
        checker: Some("recipe".into()),
        runs_max: u64::MAX,
        pool: pool(1),
        command: String::new(),
        stop: &|| STOPPED.load(std::sync::atomic::Ordering::Relaxed),
        watch: &|step| {
            STOPPED.fetch_or(step.runs >= 10, std::sync::atomic::Ordering::Relaxed);
        },
    };

    let shrunk = shrink(&planted_system(), busy_scenario(), &options).expect("it fails");
    assert!(!shrunk.complete && shrunk.runs >= 10);
    assert_replays(&planted_system(), &shrunk);
}

#[test]
fn a_run_that_does_not_fail_cannot_be_shrunk() {
    let harmless = Scenario { faults: Vec::new(), ..busy_scenario() };
    let error = shrunk_with(&planted_system(), &harmless, (1, 100)).expect_err("it does not fail");
    assert!(error.to_string().contains("seed 1 does not fail"), "{error}");

    let options = ShrinkOptions {
        checker: Some("durability".into()),
        runs_max: 100,
        pool: pool(1),
        command: String::new(),
        stop: &|| false,
        watch: &|_| {},
    };
    let error =
        shrink(&planted_system(), busy_scenario(), &options).expect_err("nobody asked durability");
    assert!(error.to_string().contains("choose recipe instead"), "{error}");

    let options = ShrinkOptions { checker: None, stop: &|| true, ..options };
    let error =
        shrink(&planted_system(), busy_scenario(), &options).expect_err("it may not run anything");
    assert_eq!(error, ShrinkError::Stopped, "nobody says that it does not fail");
}

fn assert_shrinks_to_a_few_faults_and_operations(file: &str, off: &str) {
    let system = shipped(&support::book::choice("raft-kv"));
    let mut scenario = support::load(file);
    scenario.without.push(off.into());
    let shrunk = shrunk(system, &scenario);

    let size = shrunk.after;
    assert!(size.faults <= 5 && size.operations <= 12 && shrunk.complete, "{file}: {size:?}");
    let named = shrunk.record.scenario.about.contains(&format!("Without {off}: "));
    assert!(named || scenario.without.len() > 1, "{}", shrunk.record.scenario.about);
    assert!(
        shrunk.record.scenario.about.starts_with("Violation: "),
        "{}",
        shrunk.record.scenario.about
    );
    assert_replays(system, &shrunk);
}

#[test]
fn a_split_brain_shrinks_to_a_few_faults_and_operations() {
    let file = "scenarios/west-coast-partition.json";
    assert_shrinks_to_a_few_faults_and_operations(file, "majority-quorum");
}

#[test]
fn a_forgotten_vote_shrinks_to_a_few_faults_and_operations() {
    let file = "scenarios/patterns/33-raft-durable-vote.json";
    assert_shrinks_to_a_few_faults_and_operations(file, "durable-vote");
}

#[test]
fn a_jump_to_new_members_shrinks_to_a_few_faults_and_operations() {
    let file = "scenarios/patterns/33-raft-joint-consensus.json";
    assert_shrinks_to_a_few_faults_and_operations(file, "joint-consensus");
}

#[test]
fn an_explanation_shows_versions_if_only_they_contradict_each_other() {
    let checker = "session-guarantees";
    let mut scenario = support::load("docs/examples/raft.json");
    scenario.without = vec!["read-index".into()];
    scenario.checks = Checks::Only(vec![checker.into()]);
    scenario.seed = (1..=20).find(|seed| support::run(&scenario, *seed, &[]).fails()).unwrap();
    let shrunk = shrunk(shipped(&scenario.system), &scenario);

    let text = shrunk.explanation().join("\n");
    assert_eq!(text.matches(", at version ").count(), 2, "{text}");
}

#[test]
fn the_program_writes_a_record_that_replays_elsewhere() {
    let folder = temp_dir::TempDir::new().expect("a folder");
    let elara = |arguments: &[&str]| {
        let mut command = Command::new(env!("CARGO_BIN_EXE_elara"));
        command.args(arguments).current_dir(folder.path()).output().expect("the program starts")
    };

    let file = concat!(env!("CARGO_MANIFEST_DIR"), "/scenarios/patterns/09-generation-clock.json");
    let ablated = ["shrink", file, "--without", "generation-clock"];
    let output = elara(
        &[&ablated[..], &["--set", "duration=5900ms", "--runs", "30", "--format", "json"]].concat(),
    );
    assert_eq!(output.status.code(), Some(0), "{}", String::from_utf8_lossy(&output.stderr));
    let result: serde_json::Value = serde_json::from_slice(&output.stdout).expect("it is JSON");
    let record = result["file"].as_str().expect("it names the file");
    assert!(record.starts_with("09-generation-clock-seed-1-without-generation-clock-"), "{record}");

    fs::create_dir(folder.path().join("kept")).expect("a folder");
    fs::rename(folder.path().join(record), folder.path().join("kept/it.json"))
        .expect("it is there");
    let replay = elara(&["replay", "kept/it.json", "--format", "json"]);
    assert_eq!(replay.status.code(), Some(1));
    let replayed: serde_json::Value = serde_json::from_slice(&replay.stdout).expect("it is JSON");
    assert_eq!(replayed["digest"], result["digest"]);
    assert_eq!(replayed["violations"][0]["checker"], result["checker"]);

    // A record can be shrunk again, and is short already.
    let again = elara(&["shrink", "kept/it.json", "-o", "again.json", "--format", "json"]);
    let again: serde_json::Value = serde_json::from_slice(&again.stdout).expect("it is JSON");
    assert_eq!(
        (&again["checker"], &again["after"]["faults"]),
        (&result["checker"], &result["after"]["faults"])
    );

    let refused = elara(&["shrink", file]);
    assert_eq!(refused.status.code(), Some(2));
    let complaint = String::from_utf8_lossy(&refused.stderr);
    assert!(complaint.contains("seed 1 does not fail"), "{complaint}");
}
