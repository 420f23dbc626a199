//! A crate that owns its storage runs inside a node: its writes reach the machine of the running
//! handler, power can fail between any two of them, and a panic of the crate is a violation unless
//! its disk has failed.

use elara::prelude::*;
use elara_base::node::context::Machine;
use elara_base::node::disk::OpenMode;
use elara_base::trace::Stop;
use elara_kit::journal::Journal;
use elara_run::options::RunOptions;
use elara_simulation::options::RecordingLevel;
use elara_simulation::outcome::Outcome;
use elara_simulation::world::fault::{ConcreteFault, PowerFailure};
use elara_simulation::world::fault::{DiskFault, MachineFault, Trigger};
use elara_simulation::world::options::DiskOptions;
use serde_json::json;
use support::builder::SimulationBuilder;
use support::clusters::opaque;
use support::steps::{MILLI, millis, node_target};

/// The interface that a foreign crate wants from its host.
trait Storage {
    fn save(&mut self, record: &[u8]) -> Result<(), DiskError>;
}

/// The foreign crate. It writes each number twice, and knows nothing of elara.
struct Foreign<S> {
    storage: S,
    number: u8,
}

impl<S: Storage> Foreign<S> {
    fn count(&mut self) {
        self.number += 1;
        for _ in 0..2 {
            self.storage.save(&[self.number]).expect("the storage works");
        }
    }
}

struct OnDisk(Journal);

impl Storage for OnDisk {
    fn save(&mut self, record: &[u8]) -> Result<(), DiskError> {
        Machine::current(|machine| {
            self.0.append(&mut machine.disk(), record)?;
            self.0.sync(&mut machine.disk())
        })
    }
}

#[derive(Default)]
struct Host(Option<Foreign<OnDisk>>);

impl Node for Host {
    type Message = ();
    type Timer = ();

    fn on_start(&mut self, ctx: &mut Context<'_, Self>) {
        let opened = Journal::open(&mut ctx.disk(), "numbers");
        let (journal, records) = opened.expect("no fault lasts so long");
        let number = records.last().map_or(0, |record| record[0]);
        ctx.claim(("found", records.len() as u64, number.into()));

        self.0 = Some(Foreign { storage: OnDisk(journal), number });
        ctx.set_timer((), MILLI);
    }

    fn on_timer(&mut self, (): (), ctx: &mut Context<'_, Self>) {
        let foreign = self.0.as_mut().expect("it was built at the start");
        ctx.machine().enter_or_exit(|| foreign.count());
        ctx.set_timer((), MILLI);
    }
}

fn run(trigger: Option<Trigger>, fault: ConcreteFault) -> Outcome {
    let slow = DiskOptions {
        sync: elara_base::primitives::distribution::Distribution::Constant(MILLI),
        ..DiskOptions::default()
    };

    let run = SimulationBuilder::new(|_| Host::default())
        .nodes(1)
        .disk(slow)
        .recording(RecordingLevel::Trace);
    let run = match trigger {
        Some(trigger) => run.fault_on(millis(5), trigger, fault),
        None => run.fault_for(millis(5), millis(20), fault),
    };
    run.duration(millis(60)).simulate()
}

/// How many records each start found, and the last of them.
fn found(outcome: &Outcome) -> Vec<(u64, u64)> {
    let claims = outcome.trace.iter().filter_map(Event::claim);
    let found = claims.filter_map(|(_, claim)| match claim {
        Claim::Custom { name: "found", a, b: Some(b) } => Some((*a, *b)),
        _ => None,
    });
    found.collect()
}

#[test]
fn power_can_fail_between_two_writes_of_the_crate() {
    let mut halves = 0;
    for operation in 1..=12 {
        let failure = ConcreteFault::PowerFailure(PowerFailure::of(node_target(0), millis(2)));
        let outcome = run(Some(Trigger::DiskOperation(operation)), failure);
        assert!(outcome.violations.is_empty(), "{:?}", outcome.violations);

        let starts = found(&outcome);
        assert_eq!(starts.len(), 2, "operation {operation}");
        // The first of the two records is there and the second is not.
        let (records, _) = starts[1];
        halves += u32::from(records % 2 == 1);
    }
    assert!((1..12).contains(&halves), "{halves} of 12 losses of power left half of a pair");
}

#[test]
fn a_panic_at_a_disk_error_ends_the_process_and_is_no_violation() {
    let effect = DiskFault {
        sync_failure: Some(elara_base::primitives::random::Probability::ALWAYS),
        ..DiskFault::default()
    };
    let outcome = run(None, MachineFault::Disk(effect).on(node_target(0)));

    assert!(outcome.violations.is_empty(), "{:?}", outcome.violations);
    let exits =
        outcome.trace.iter().filter(|event| event.fact == Fact::Stopped(Stop::Exit("it panicked")));
    assert_eq!(exits.count(), 1);

    let has_message = outcome.trace.iter().any(
        |event| matches!(&event.fact, Fact::Note(note) if note.text.contains("the storage works")),
    );
    assert!(has_message, "the trace has the message of the panic");
}

#[test]
#[should_panic(expected = "enter the crate with")]
fn without_a_running_handler_there_is_no_machine() {
    Machine::current(|machine| machine.cover("never"));
}

/// Uses its disk every 100 ms, and ignores errors. A fault point makes its assertion fail.
struct Asserting;

impl Node for Asserting {
    type Message = ();
    type Timer = ();

    fn on_start(&mut self, ctx: &mut Context<'_, Self>) {
        ctx.set_timer((), millis(100));
    }

    fn on_timer(&mut self, (): (), ctx: &mut Context<'_, Self>) {
        _ = ctx.disk().open("missing", OpenMode::Existing);
        _ = ctx.disk().sync_directory("");

        let fails = ctx.fault_point("assertion");
        ctx.machine().enter_or_exit(|| assert!(!fails, "a decided entry has changed"));
        ctx.set_timer((), millis(100));
    }
}

#[test]
fn only_a_fault_of_the_nodes_disk_excuses_a_failed_assertion() {
    let system = opaque("asserting", |_| Asserting).fault_point("assertion");

    let disk = |node: &str, effect: &str, value: u32| {
        let disk = json!({ "nodes": node, effect: value });
        json!({ "at": "13s", "disk": disk, "for": "500ms" })
    };
    let outage = |at: &str, kind: &str| json!({ "at": at, kind: "n1", "restart": "10ms" });
    for (mut faults, is_excused) in [
        (vec![], false),
        (vec![outage("14s", "power-failure")], false),
        (vec![disk("n1", "slower", 2)], false),
        (vec![disk("n1", "read-error", 1)], false),
        (vec![disk("n2", "sync-failure", 1)], false),
        (vec![disk("n1", "sync-failure", 1)], true),
        (vec![disk("n1", "sync-failure", 1), outage("14s", "crash")], false),
        (vec![disk("n1", "bit-rot", 1), outage("14s", "crash")], true),
        (vec![outage("14s", "wipe")], true),
        (vec![outage("1s", "wipe")], false),
    ] {
        let point = json!({ "nodes": "n1", "name": "assertion" });
        faults.push(json!({ "at": "15s", "fault-point": point, "for": "200ms" }));
        let text = json!({
            "elara": 1, "name": "asserting", "system": { "kind": "asserting" },
            "cluster": { "nodes": 3 }, "faults": faults, "duration": "16s",
        })
        .to_string();
        let scenario = elara::scenario::parse(&system, &text).unwrap();
        let run = elara_run::run_on(&system, &scenario, &RunOptions::default()).unwrap();

        let panic = run.violations.iter().find(|found| found.checker == "panic");
        assert_eq!(panic.is_none(), is_excused, "{text}: {run}");
        assert_eq!(run.caveats.concat().contains("panicked"), is_excused, "{text}: {run}");
        if let Some(panic) = panic {
            assert!(panic.message.contains("has changed, at tests"), "{}", panic.message);
        }
    }
}
