//! The execution model, seen from outside: when effects happen, which ones a crash prevents or a
//! pause delays, how a run ends, and that the same seed gives the same run.

use std::cell::Cell;
use std::time::Duration;

use elara_base::node::context::Context;
use elara_base::node::disk::{DiskError, DiskTicket, OpenMode};
use elara_base::node::{Node, Reply, Request};
use elara_base::primitives::distribution::Distribution;
use elara_base::primitives::ids::NodeId;
use elara_base::primitives::random::Probability;
use elara_base::primitives::time::Instant;
use elara_base::trace::{Fact, Stop};
use elara_simulation::options::RecordingLevel;
use elara_simulation::world::fault::{
    ConcreteFault, DiskFault, MachineFault, PowerFailure, Target,
};
use elara_simulation::world::options::DiskOptions;
use support::builder::SimulationBuilder;
use support::steps::{
    MILLI, Reached, Steps, crash, heard, millis, node_target, steps, timed_notes,
};

#[test]
fn effects_of_a_handler_after_a_sync_wait_for_the_sync() {
    // one-way delay of 1 ms after 14, 16 and 18 ms
    assert_eq!(heard(&steps().simulate()), timed_notes(&[(15, "1"), (17, "2"), (19, "3")]));
}

#[test]
fn a_power_failure_can_interrupt_a_handler_between_any_two_disk_operations() {
    // For each moment of the failure: which messages were sent before it, and how many bytes were
    // durable.
    for (at, sent, durable) in [(13, 0, 0), (15, 1, 1), (17, 2, 2), (19, 3, 3)] {
        let failure =
            ConcreteFault::PowerFailure(PowerFailure::of(Target::Node(NodeId(0)), millis(50)));
        let outcome = steps().fault(millis(at), failure).simulate();

        let received: Vec<String> = heard(&outcome).into_iter().map(|(_, text)| text).collect();
        let before = &received[..received.iter().take_while(|text| text.len() == 1).count()];
        assert_eq!(before.len(), sent, "power failed at {at} ms: {received:?}");

        let found = received.iter().find_map(|text| text.strip_prefix("10")).unwrap_or("0");
        let found: usize = found.parse().expect("a count");
        // The write under way may have survived; what was synced must have.
        assert!((durable..=durable + 1).contains(&found), "power failed at {at} ms: {received:?}");
    }
}

#[test]
fn a_process_crash_keeps_the_page_cache() {
    let crash = ConcreteFault::Crash {
        target: Target::Node(NodeId(0)),
        restart: Some(Distribution::Constant(millis(50))),
    };
    // At 15 ms the second byte is written (at 14 ms) but not synced.
    let outcome = steps().fault(millis(15), crash).simulate();
    assert_eq!(heard(&outcome), timed_notes(&[(15, "1"), (66, "102")]));
}

#[test]
fn a_pause_delays_the_rest_of_a_handler() {
    let pause = MachineFault::Pause.on(Target::Node(NodeId(0)));
    // 15 ms to 25 ms: what would have been sent at 16 and 18 ms is sent 10 ms later.
    let outcome = steps().fault_for(millis(15), millis(10), pause).simulate();
    assert_eq!(heard(&outcome), timed_notes(&[(15, "1"), (27, "2"), (29, "3")]));
}

#[test]
fn a_slow_processor_keeps_messages_waiting() {
    let slow = MachineFault::SlowCpu(millis(5)).on(Target::Node(NodeId(1)));
    let outcome = steps().fault(MILLI, slow).simulate();
    // They arrive at 15, 17 and 19 ms. Each handler takes 5 ms, and its effects happen at its end.
    assert_eq!(heard(&outcome), timed_notes(&[(20, "1"), (25, "2"), (30, "3")]));
}

#[test]
fn the_same_seed_gives_the_same_digest_and_another_seed_another() {
    let digest = |seed| steps().delay(MILLI, millis(9)).seed(seed).simulate().digest;
    assert_eq!(digest(1), digest(1));
    assert_ne!(digest(1), digest(2));
}

#[test]
fn keeping_a_trace_does_not_change_the_run() {
    let kept = steps().simulate().digest;
    assert_eq!(steps().recording(RecordingLevel::Digest).simulate().digest, kept);
}

/// Panics at the third request.
struct Fragile;

impl Node for Fragile {
    type Message = Reached;
    type Timer = ();

    fn on_start(&mut self, _: &mut Context<'_, Self>) {}

    fn on_message(&mut self, _: NodeId, _: Reached, _: &mut Context<'_, Self>) {}

    fn on_request(&mut self, request: Request, ctx: &mut Context<'_, Self>) {
        assert!(request.id.sequence < 3, "the third request is too much");
        ctx.reply(request.token, Reply::ok(0));
    }
}

#[test]
fn a_panic_in_a_node_is_a_violation() {
    let outcome = SimulationBuilder::new(|_| Fragile).clients(1, &[("write", 1)]).simulate();

    let (checker, violation) = &outcome.violations[0];
    assert_eq!(checker.name, "panic");
    assert!(
        violation
            .message
            .contains("the third request is too much, at tests/fast/simulation/execution.rs")
    );
    assert_eq!(outcome.operations.ok, 2);
}

#[test]
fn a_stopped_node_receives_nothing_until_it_restarts() {
    let crash = ConcreteFault::Crash { target: Target::Node(NodeId(1)), restart: None };
    let outcome = steps().fault(millis(16), crash).simulate();
    assert_eq!(heard(&outcome), timed_notes(&[(15, "1")]));

    let stopped = outcome.trace.iter().filter(|event| event.fact == Fact::Stopped(Stop::Crash));
    assert_eq!(stopped.count(), 1);

    // The recovery phase starts it again.
    let starts = |event: &&elara_base::trace::Event| {
        event.node == Some(NodeId(1)) && matches!(event.fact, Fact::Started { .. })
    };
    let last = outcome.trace.iter().rfind(starts).expect("it started");
    assert_eq!(last.at, Instant::ZERO + millis(200));
}

#[test]
fn a_paused_node_that_crashes_does_not_finish_its_work() {
    let node = || Target::Node(NodeId(0));
    let crash =
        ConcreteFault::Crash { target: node(), restart: Some(Distribution::Constant(millis(50))) };

    // Paused at 15 ms: the second byte is written, and the third, due at 16 ms, must wait. At 19 ms
    // the process dies.
    let pause = MachineFault::Pause.on(node());
    let outcome =
        steps().fault_for(millis(15), millis(100), pause).fault(millis(19), crash).simulate();
    assert_eq!(heard(&outcome), timed_notes(&[(15, "1"), (70, "102")]));
}

/// Node 0 syncs in line from 10 to 12 ms, then in the background, and tells node 1 when that has
/// ended.
struct Overlapping;

impl Node for Overlapping {
    type Message = Reached;
    type Timer = ();

    fn on_start(&mut self, ctx: &mut Context<'_, Self>) {
        if ctx.id() == NodeId(0) {
            ctx.set_timer((), millis(10));
        }
    }

    fn on_message(&mut self, _: NodeId, reached: Reached, ctx: &mut Context<'_, Self>) {
        ctx.note(|| format!("heard {}", reached.0));
    }

    fn on_timer(&mut self, (): (), ctx: &mut Context<'_, Self>) {
        let file = ctx.disk().open("log", OpenMode::Any).expect("no faults");
        ctx.disk().append(file, &[1]).expect("no faults");
        ctx.disk().sync(file).expect("no faults");
        ctx.disk().append(file, &[2]).expect("no faults");
        ctx.disk().start_sync(file);
    }

    fn on_disk(
        &mut self,
        _: DiskTicket,
        result: Result<(), DiskError>,
        ctx: &mut Context<'_, Self>,
    ) {
        result.expect("no faults");
        ctx.send(NodeId(1), Reached(9));
    }
}

fn overlapping() -> SimulationBuilder {
    SimulationBuilder::new(|_| Overlapping)
        .nodes(2)
        .delay(MILLI, MILLI)
        .disk(DiskOptions { sync: Distribution::Constant(millis(2)), ..DiskOptions::default() })
        .duration(millis(200))
        .recording(RecordingLevel::Trace)
}

#[test]
fn a_pause_delays_a_background_sync_that_has_not_begun() {
    // In line until 12 ms, in the background until 14 ms, one-way delay of 1 ms.
    assert_eq!(heard(&overlapping().simulate()), timed_notes(&[(15, "9")]));

    // The pause from 11 to 21 ms delays the start of the background sync to 22 ms, and its end to
    // 24 ms.
    let pause = MachineFault::Pause.on(Target::Node(NodeId(0)));
    let outcome = overlapping().fault_for(millis(11), millis(10), pause).simulate();
    assert_eq!(heard(&outcome), timed_notes(&[(25, "9")]));
}

/// Syncs in the background at 10 ms, and stops itself if that fails. At 11 ms it has something else
/// to do.
struct StopsOnDiskError;

impl Node for StopsOnDiskError {
    type Message = ();
    type Timer = u32;

    fn on_start(&mut self, ctx: &mut Context<'_, Self>) {
        if ctx.is_first_start() {
            ctx.set_timer(10, millis(10));
            ctx.set_timer(11, millis(11));
        }
    }

    fn on_timer(&mut self, at: u32, ctx: &mut Context<'_, Self>) {
        if at == 10 {
            let file = ctx.disk().open("log", OpenMode::Any).expect("it can be opened");
            ctx.disk().start_sync(file);
        }
    }

    fn on_disk(
        &mut self,
        _: DiskTicket,
        result: Result<(), DiskError>,
        ctx: &mut Context<'_, Self>,
    ) {
        if result.is_err() {
            ctx.stop("the disk failed");
        }
    }
}

/// The sync fails before the recovery phase, and the busy node learns of it in the recovery phase.
/// An operator starts it again.
#[test]
fn a_node_that_stops_at_a_late_disk_error_is_restarted() {
    let failing = DiskFault { sync_failure: Some(Probability::ALWAYS), ..DiskFault::default() };
    let node = || Target::Node(NodeId(0));
    let outcome = SimulationBuilder::new(|_| StopsOnDiskError)
        .nodes(1)
        .disk(DiskOptions { sync: Distribution::Constant(millis(2)), ..DiskOptions::default() })
        .fault(MILLI, MachineFault::Disk(failing).on(node()))
        .fault(Duration::from_micros(10_500), MachineFault::SlowCpu(millis(50)).on(node()))
        .duration(millis(40))
        .recording(RecordingLevel::Trace)
        .simulate();

    let times = |is_wanted: fn(&Fact) -> bool| -> Vec<Instant> {
        let wanted = outcome.trace.iter().filter(|event| is_wanted(&event.fact));
        wanted.map(|event| event.at).collect()
    };
    let stops = times(|fact| matches!(fact, Fact::Stopped(Stop::Exit(_))));
    assert!(stops.len() == 1 && stops[0] > Instant::ZERO + millis(40), "{stops:?}");
    assert_eq!(times(|fact| matches!(fact, Fact::Started { .. })).len(), 2);
}

/// Syncs from 10 to 12 ms in `Busy`. Meanwhile two timers expire and wait, and the first of them
/// cancels the other.
struct Canceller;

#[derive(Clone, Copy, Debug, Hash, PartialEq, Eq, PartialOrd, Ord)]
enum Alarm {
    Busy,
    Cancel,
    Victim,
}

impl Node for Canceller {
    type Message = Reached;
    type Timer = Alarm;

    fn on_start(&mut self, ctx: &mut Context<'_, Self>) {
        ctx.set_timer(Alarm::Busy, millis(10));
        ctx.set_timer(Alarm::Cancel, Duration::from_micros(10_500));
        ctx.set_timer(Alarm::Victim, millis(11));
    }

    fn on_message(&mut self, _: NodeId, _: Reached, _: &mut Context<'_, Self>) {}

    fn on_timer(&mut self, alarm: Alarm, ctx: &mut Context<'_, Self>) {
        ctx.note(|| format!("heard {alarm:?}"));
        match alarm {
            Alarm::Busy => {
                let file = ctx.disk().open("log", OpenMode::Any).expect("no faults");
                ctx.disk().sync(file).expect("no faults");
            }
            Alarm::Cancel => ctx.cancel_timer(Alarm::Victim),
            Alarm::Victim => {}
        }
    }
}

#[test]
fn an_expired_timer_can_be_cancelled_while_it_waits_for_a_busy_node() {
    let outcome = SimulationBuilder::new(|_| Canceller)
        .nodes(1)
        .disk(DiskOptions { sync: Distribution::Constant(millis(2)), ..DiskOptions::default() })
        .duration(millis(50))
        .recording(RecordingLevel::Trace)
        .simulate();

    assert_eq!(heard(&outcome), timed_notes(&[(10, "Busy"), (12, "Cancel")]));
}

/// Panics in `waits_for`, which is called outside of its handlers.
struct PanicsInWaitsFor;

impl Node for PanicsInWaitsFor {
    type Message = Reached;
    type Timer = ();

    fn on_start(&mut self, _: &mut Context<'_, Self>) {}

    fn on_message(&mut self, _: NodeId, _: Reached, _: &mut Context<'_, Self>) {}

    fn waits_for(&self) -> String {
        panic!("nobody knows")
    }
}

#[test]
fn a_panic_in_the_factory_or_in_waits_for_is_a_violation() {
    let starts_so_far = Cell::new(0);
    let factory = move |_| {
        starts_so_far.set(starts_so_far.get() + 1);
        assert!(starts_so_far.get() < 3, "no third life");
        Steps
    };

    let outcome = SimulationBuilder::new(factory)
        .nodes(2)
        .fault(millis(10), crash(1, Some(5)))
        .duration(millis(50))
        .simulate();

    let (_, violation) = &outcome.violations[0];
    assert!(violation.message.contains("panicked: no third life"), "{}", violation.message);
    assert_eq!(outcome.end, Instant::ZERO + millis(15));

    let outcome =
        SimulationBuilder::new(|_| PanicsInWaitsFor).nodes(1).duration(millis(5)).simulate();
    let (checker, violation) = &outcome.violations[0];
    assert_eq!(checker.name, "panic");
    assert!(violation.message.contains("nobody knows"), "{}", violation.message);
}

/// Node 0 floods node 1, which is paused.
struct Flood;

const FLOOD: u64 = 20_000;

impl Node for Flood {
    type Message = Reached;
    type Timer = ();

    fn on_start(&mut self, ctx: &mut Context<'_, Self>) {
        if ctx.id() == NodeId(0) {
            ctx.set_timer((), millis(10));
        }
    }

    fn on_message(&mut self, _: NodeId, _: Reached, ctx: &mut Context<'_, Self>) {
        ctx.cover("heard");
    }

    fn on_timer(&mut self, (): (), ctx: &mut Context<'_, Self>) {
        (0..FLOOD).for_each(|_| ctx.send(NodeId(1), Reached(1)));
    }
}

#[test]
fn a_message_that_a_full_mailbox_refuses_is_lost_and_not_delivered() {
    let outcome = SimulationBuilder::new(|_| Flood)
        .nodes(2)
        .delay(MILLI, MILLI)
        .fault_for(MILLI, millis(20), MachineFault::Pause.on(node_target(1)))
        .duration(millis(50))
        .simulate();

    assert_eq!(outcome.delivered + outcome.network.lost, FLOOD);
    assert_eq!(outcome.coverage["heard"], outcome.delivered);
    assert!(outcome.network.lost > 0);
}

#[test]
fn a_slow_process_that_dies_before_it_acts_has_done_nothing() {
    let slow = MachineFault::SlowCpu(millis(5)).on(node_target(1));
    let outcome = steps().fault(MILLI, slow).fault(millis(18), crash(1, None)).simulate();
    assert_eq!(heard(&outcome), []);
}
