//! Graceful stops, upgrades, restored disks, damaged files, and the triggers that count events, for
//! nodes in Rust.

use std::time::Duration;

use elara_base::node::context::Context;
use elara_base::node::disk::{DiskAction, OpenMode};
use elara_base::node::{Message, Node};
use elara_base::primitives::distribution::Distribution;
use elara_base::primitives::ids::NodeId;
use elara_base::trace::Fact;
use elara_simulation::options::RecordingLevel;
use elara_simulation::outcome::Outcome;
use elara_simulation::world::cluster::NodeName;
use elara_simulation::world::fault::{
    ConcreteFault, DamageKind, EventFilter, FileDamage, MachineFault, Target, Trigger, Upgrade,
};
use elara_simulation::world::options::DiskOptions;
use support::builder::SimulationBuilder;
use support::steps::{MILLI, crash, heard, millis, node_target, steps};

/// Every 10 ms it appends a digit to `data/wal` and syncs it. Then it reports that with a coverage
/// point, a log line and a message. It logs the file at each start.
struct Writer {
    /// The time that it needs to shut down.
    shutdown: Option<Duration>,
}

#[derive(Clone, Debug, Hash)]
enum Report {
    Odd,
    Even,
}
impl Message for Report {}

#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
enum Timer {
    Append,
    ShutDown,
}

impl Node for Writer {
    type Message = Report;
    type Timer = Timer;

    fn on_start(&mut self, ctx: &mut Context<'_, Self>) {
        _ = ctx.disk().create_directory("data");
        ctx.disk().sync_directory("").expect("no faults");

        let found = ctx.disk().read_all("data/wal").map(|bytes| bytes.escape_ascii().to_string());
        ctx.log(&format!("{} finds {}", ctx.version(), found.unwrap_or_else(|_| "nothing".into())));
        ctx.set_timer(Timer::Append, millis(10));
    }

    fn on_timer(&mut self, timer: Timer, ctx: &mut Context<'_, Self>) {
        if timer == Timer::ShutDown {
            return ctx.shut_down();
        }

        let file = ctx.disk().open("data/wal", OpenMode::Any).expect("no faults");
        let count = ctx.disk().len(file).expect("no faults") + 1;
        ctx.disk().append(file, &[b'0' + (count % 10) as u8]).expect("no faults");
        ctx.disk().sync(file).expect("no faults");
        ctx.disk().sync_directory("data").expect("no faults");

        ctx.cover(if count % 2 == 1 { "wal.odd" } else { "wal.even" });
        ctx.log(&format!("has {count} entries"));
        ctx.send(ctx.id(), if count % 2 == 1 { Report::Odd } else { Report::Even });
        ctx.set_timer(Timer::Append, millis(10));
    }

    fn on_stop(&mut self, ctx: &mut Context<'_, Self>) {
        if let Some(time) = self.shutdown {
            ctx.set_timer(Timer::ShutDown, time);
        }
    }
}

/// Three writers, which need this many milliseconds to shut down, or never do. The recovery phase
/// begins at 200 ms.
fn writers(shutdown: Option<u32>) -> SimulationBuilder {
    SimulationBuilder::new(move |_| Writer { shutdown: shutdown.map(millis) })
        .disk(DiskOptions {
            sync: Distribution::Constant(Duration::ZERO),
            ..DiskOptions::default()
        })
        .duration(millis(200))
        .recording(RecordingLevel::Trace)
}

#[allow(clippy::unnecessary_wraps, reason = "it is the value of a field")]
fn after(delay: u32) -> Option<Distribution> {
    Some(Distribution::Constant(millis(delay)))
}

fn stop(grace: u32, restart: Option<Distribution>) -> ConcreteFault {
    ConcreteFault::Stop { target: node_target(0), restart, grace: millis(grace) }
}

/// The stops, restarts and disk faults of a node, each with its time in milliseconds.
fn timeline(outcome: &Outcome, node: u32) -> Vec<String> {
    let mut lines = Vec::new();
    for event in outcome.trace.iter().filter(|event| event.node == Some(NodeId(node))) {
        let nanos = event.at.as_nanos();
        let text = match &event.fact {
            Fact::Note(note) if note.text.contains("finds") && nanos > 0 => note.text.to_string(),
            Fact::Stopped(_) | Fact::Damaged(_) | Fact::Restored(_) => event.fact.to_string(),
            _ => continue,
        };
        lines.push(format!("{} {text}", nanos / 1_000_000));
    }
    lines
}

#[test]
fn a_node_that_is_asked_to_stop_runs_on_until_it_shuts_down_or_is_killed() {
    let stopped =
        |shutdown, fault| timeline(&writers(shutdown).fault(millis(25), fault).simulate(), 0);
    assert_eq!(stopped(Some(12), stop(50, after(5))), ["37 shuts down", "42 initial finds 123"]);
    let killed = ["75 is killed before it has shut down", "80 initial finds 1234567"];
    assert_eq!(stopped(None, stop(50, after(5))), killed);
    assert_eq!(stopped(Some(1), stop(50, None)), ["26 shuts down", "200 initial finds 12"]);
    // It must not go down in the recovery phase.
    assert_eq!(stopped(None, stop(500, None))[0], "200 is killed before it has shut down");
}

#[test]
fn a_node_without_a_handler_shuts_down_at_once_but_finishes_its_work() {
    let outcome = steps().fault(millis(11), stop(50, None)).simulate();
    assert_eq!(timeline(&outcome, 0), ["18 shuts down"]);
}

#[test]
fn a_crash_overrides_a_graceful_stop_and_a_paused_node_is_killed_after_the_grace_period() {
    let stopping = || writers(Some(20)).fault(millis(25), stop(50, after(5)));

    let crashed = stopping().fault(millis(26), crash(0, Some(10))).simulate();
    assert_eq!(timeline(&crashed, 0), ["26 crashes", "36 initial finds 12"]);

    let paused = stopping().fault(millis(26), MachineFault::Pause.on(node_target(0))).simulate();
    assert_eq!(
        timeline(&paused, 0),
        ["75 is killed before it has shut down", "80 initial finds 12"]
    );
}

fn upgrade(target: Target, version: Option<&'static str>) -> ConcreteFault {
    let restart = Distribution::Constant(millis(2));
    ConcreteFault::Upgrade(Upgrade { version, restart, gap: millis(10), ..Upgrade::of(target) })
}

#[test]
fn an_upgrade_takes_one_node_after_the_other_and_a_second_one_rolls_back() {
    let outcome = writers(Some(1))
        .fault(millis(5), upgrade(Target::All, None))
        .fault(millis(60), upgrade(node_target(0), None))
        .fault(millis(60), upgrade(node_target(1), Some("v3")))
        .simulate();

    let first = ["6 shuts down", "8 next finds nothing", "61 shuts down", "63 initial finds 12345"];
    assert_eq!(timeline(&outcome, 0), first);
    assert_eq!(timeline(&outcome, 1)[..3], ["19 shuts down", "21 next finds 1", "61 shuts down"]);
    assert!(timeline(&outcome, 1)[3].starts_with("63 v3 finds"));
    assert_eq!(timeline(&outcome, 2), ["32 shuts down", "34 next finds 123"]);
}

#[test]
fn an_upgrade_continues_after_a_node_that_is_down_or_crashes_and_ends_with_the_faults() {
    let outcome = writers(Some(5))
        .fault(millis(1), crash(0, Some(7)))
        .fault(millis(5), upgrade(Target::All, None))
        .fault(millis(16), crash(1, Some(1)))
        .fault(millis(192), upgrade(Target::All, Some("late")))
        .simulate();

    assert_eq!(timeline(&outcome, 0)[..2], ["1 crashes", "8 next finds nothing"]);
    assert_eq!(timeline(&outcome, 1), ["16 crashes", "17 next finds 1"]);
    assert_eq!(timeline(&outcome, 2), ["31 shuts down", "33 next finds 123"]);
}

#[test]
fn a_restored_disk_has_its_old_content_and_the_backup_does_not_affect_the_node() {
    let restore = |age| ConcreteFault::Restore {
        target: node_target(0),
        age: millis(age),
        restart: after(1),
    };
    let found =
        |age| timeline(&writers(None).fault(millis(75), restore(age)).simulate(), 0)[2].clone();

    assert_eq!(found(50), "76 initial finds 12");
    assert_eq!(found(0), "76 initial finds 1234567");
    assert_eq!(found(1_000), "76 initial finds nothing");

    // At 15 ms the first step is durable, and the handler that writes all three has returned.
    let outcome = steps().fault(millis(65), restore(50)).simulate();
    let heard: Vec<String> = heard(&outcome).into_iter().map(|(_, step)| step).collect();
    assert_eq!(heard[..3], ["1", "2", "3"]);
    assert!(["101", "102"].contains(&&*heard[3]), "{heard:?}");
}

#[test]
fn damage_hits_the_given_offset_of_a_matching_file() {
    let damaged = |kind, offset| {
        let damage = FileDamage::of(node_target(0), "w?l", kind);
        let fault = ConcreteFault::Damage(FileDamage { offset, restart: after(1), ..damage });
        let timeline = timeline(&writers(None).fault(millis(55), fault).simulate(), 0);
        assert_eq!(timeline[0], "55 loses power");
        [&timeline[1][3..], &timeline[2]["56 initial finds ".len()..]].map(str::to_owned)
    };

    let zeroed = ["has 2 bytes of `data/wal` zeroed, at offset 3", "123\\x00\\x00"];
    assert_eq!(damaged(DamageKind::Zero, Some(3)), zeroed);

    let cut = ["loses the last 2 bytes of `data/wal`, from offset 3", "123"];
    assert_eq!(damaged(DamageKind::Truncate, Some(3)), cut);

    assert_eq!(damaged(DamageKind::Remove, None), ["loses the file `data/wal`", "nothing"]);

    let [words, found] = damaged(DamageKind::Flip, Some(4));
    assert_eq!(words, "has 1 bit flipped in `data/wal`, at offset 4");
    assert!(found.starts_with("1234") && found != "12345", "{found}");
}

#[test]
fn damage_without_a_matching_file_is_missed_and_stops_no_node() {
    let fault = ConcreteFault::Damage(FileDamage::of(Target::All, "*.sst", DamageKind::Flip));
    let outcome = writers(None).fault(millis(55), fault).simulate();
    assert_eq!(outcome.missed.len(), 1);
    assert!(timeline(&outcome, 0).is_empty());
}

#[test]
fn a_trigger_counts_matching_events_with_and_without_a_trace() {
    for (filter, nth, found) in [
        (EventFilter::CoveragePoint("wal.even"), 2, "1234"),
        (EventFilter::Log("^has [35] entries$"), 2, "12345"),
        (EventFilter::Message("odd"), 2, "123"),
        (EventFilter::File("data/*", Some(DiskAction::Sync)), 2, "12"),
        (EventFilter::File("wal", None), 6, "1"),
    ] {
        let trigger = Trigger::Event { filter, node: Some(NodeName::Fixed(NodeId(1))), nth };
        let fault = ConcreteFault::Crash { target: Target::TriggerNode, restart: after(1) };
        let run = || writers(None).fault_on(MILLI, trigger, fault.clone());

        let traced = run().simulate();
        assert!(timeline(&traced, 1)[1].ends_with(&format!(" {found}")), "{filter:?}");
        assert!(timeline(&traced, 0).is_empty(), "{filter:?}");
        assert_eq!(run().recording(RecordingLevel::Digest).simulate().digest, traced.digest);
    }
}
