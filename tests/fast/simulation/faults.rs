//! The fault schedule, seen from outside: the end of a fault undoes only its own effects, and a
//! fault without an effect is reported.

use std::cell::Cell;
use std::collections::BTreeSet;
use std::time::Duration;

use elara_base::claim::Claim;
use elara_base::node::Node;
use elara_base::node::context::Context;
use elara_base::node::disk::{DiskError, DiskTicket, OpenMode};
use elara_base::primitives::distribution::Distribution;
use elara_base::primitives::ids::NodeId;
use elara_base::primitives::random::Probability;
use elara_base::primitives::time::Instant;
use elara_base::trace::{Fact, FaultKind, Stop};
use elara_simulation::options::RecordingLevel;
use elara_simulation::outcome::{MissedFault, Outcome};
use elara_simulation::world::fault::{
    ClockFault, ConcreteFault, DiskFault, MachineFault, PowerFailure, Target,
};
use elara_simulation::world::options::DiskOptions;
use support::builder::SimulationBuilder;
use support::steps::{MILLI, Reached, crash, heard, millis, node_target, steps, timed_notes};

/// A disk on which whatever is not synced is lost with the power, and syncs take `sync`.
fn loses_unsynced(sync: Duration) -> DiskOptions {
    DiskOptions {
        sync: Distribution::Constant(sync),
        survival: Probability::NEVER,
        tearing: Probability::NEVER,
        ..DiskOptions::default()
    }
}

/// The times, in milliseconds, of the matching facts of a node.
fn times_of(outcome: &Outcome, node: u32, is_wanted: impl Fn(&Fact) -> bool) -> Vec<u64> {
    let of_node = outcome.trace.iter().filter(|event| event.node == Some(NodeId(node)));
    let wanted = of_node.filter(|event| is_wanted(&event.fact));
    wanted.map(|event| event.at.as_nanos() / 1_000_000).collect()
}

const fn is_start(fact: &Fact) -> bool {
    matches!(fact, Fact::Started { .. })
}

#[test]
fn a_machine_whose_process_is_down_loses_its_page_cache_with_the_power() {
    let failure = ConcreteFault::PowerFailure(PowerFailure::of(node_target(0), millis(50)));
    // At 15 ms two bytes are written and one is synced. The crash's restart at 55 ms is void: power
    // is back at 80 ms.
    let outcome = steps()
        .disk(loses_unsynced(millis(2)))
        .fault(millis(15), crash(0, Some(40)))
        .fault(millis(30), failure)
        .simulate();

    assert_eq!(heard(&outcome), timed_notes(&[(15, "1"), (81, "101")]));
    assert_eq!(times_of(&outcome, 0, |fact| matches!(fact, Fact::DiskLost { .. })), [30]);
}

#[test]
fn listed_losses_replace_the_drawn_ones_for_their_node() {
    // At 15 ms two bytes are written and one is synced. The disk would lose the other.
    for (node, losses, found) in
        [(0, &[][..], "102"), (0, &["writes steps"], "101"), (1, &[], "101")]
    {
        let loses = vec![(NodeId(node), losses.iter().map(|loss| loss.parse().unwrap()).collect())];
        let failure = PowerFailure { loses, ..PowerFailure::of(node_target(0), millis(50)) };
        let outcome = steps()
            .disk(loses_unsynced(millis(2)))
            .fault(millis(15), ConcreteFault::PowerFailure(failure))
            .simulate();

        assert_eq!(heard(&outcome), timed_notes(&[(15, "1"), (66, found)]));
    }
}

#[test]
fn an_aimed_power_failure_happens_at_any_unsynced_moment_or_at_its_deadline() {
    let failure_times = |due| {
        let failure = PowerFailure { aim: millis(100), ..PowerFailure::of(Target::All, MILLI) };
        let failure_time = |seed| {
            let outcome = steps()
                .seed(seed)
                .fault(millis(due), ConcreteFault::PowerFailure(failure.clone()))
                .simulate();

            let is_power_failure = |fact: &Fact| *fact == Fact::Stopped(Stop::PowerFailure);
            let times = [0, 1].map(|node| times_of(&outcome, node, is_power_failure));
            assert!(
                times[0].len() == 1 && times[0] == times[1],
                "both fail once, together: {times:?}"
            );
            times[0][0]
        };
        (0..60).map(failure_time).collect::<BTreeSet<u64>>()
    };

    assert_eq!(failure_times(1), [10, 12, 14, 16, 101].into());
    assert_eq!(failure_times(13), [13].into(), "a byte is unsynced already");
    assert_eq!(failure_times(150), [199].into(), "it comes before the recovery phase");
}

#[test]
fn a_power_failure_does_not_repeat_after_a_later_crash() {
    let failure = PowerFailure {
        again: Probability::ALWAYS,
        again_within: millis(2_000),
        ..PowerFailure::of(node_target(1), millis(5))
    };
    // Power would fail again within 2 s of the start at 25 ms, if the process did not crash first.
    let outcome = steps()
        .fault(millis(20), ConcreteFault::PowerFailure(failure))
        .fault(millis(26), crash(1, Some(5)))
        .duration(millis(3_000))
        .simulate();

    assert_eq!(times_of(&outcome, 1, |fact| *fact == Fact::Stopped(Stop::PowerFailure)), [20]);
    assert_eq!(times_of(&outcome, 1, is_start), [0, 25, 31]);
}

#[test]
fn the_end_of_a_fault_does_not_start_a_node_that_another_fault_holds_down() {
    let failure = PowerFailure { restart: None, ..PowerFailure::of(node_target(1), MILLI) };
    let outcome = steps()
        .fault_for(millis(20), millis(50), crash(1, None))
        .fault_for(millis(40), millis(60), ConcreteFault::PowerFailure(failure))
        .simulate();
    assert_eq!(times_of(&outcome, 1, is_start), [0, 100]);
}

#[test]
fn a_short_outage_does_not_end_a_longer_one() {
    let outage = |restart| ConcreteFault::PowerFailure(PowerFailure::of(node_target(1), restart));
    let starts = |outcome| times_of(&outcome, 1, is_start);

    let long_first =
        steps().fault(millis(20), outage(millis(80))).fault(millis(40), outage(millis(10)));
    let outcome = long_first.simulate();
    assert_eq!(outcome.faults[1].to, Instant::ZERO + millis(40), "it took nobody's power");
    assert_eq!(starts(outcome), [0, 100]);

    let short_first =
        steps().fault(millis(20), outage(millis(30))).fault(millis(40), outage(millis(60)));
    assert_eq!(starts(short_first.simulate()), [0, 100]);

    let until_it_ends = PowerFailure { restart: None, ..PowerFailure::of(node_target(1), MILLI) };
    let ended = steps()
        .fault_for(millis(20), millis(80), ConcreteFault::PowerFailure(until_it_ends))
        .fault(millis(40), outage(millis(10)));
    assert_eq!(starts(ended.simulate()), [0, 100]);
}

#[test]
fn faults_that_end_when_a_node_restarts_end_first() {
    let full = DiskFault { full: Some(true), ..DiskFault::default() };
    let outcome = steps()
        .fault(millis(20), crash(0, Some(40)))
        .fault_for(millis(30), millis(30), MachineFault::Disk(full).on(node_target(0)))
        .simulate();

    let at_60 = outcome.trace.iter().filter(|event| event.at == Instant::ZERO + millis(60));
    let facts: Vec<&Fact> = at_60.map(|event| &event.fact).collect();
    let position = |is_wanted: fn(&Fact) -> bool| {
        facts.iter().position(|&fact| is_wanted(fact)).expect("it happens")
    };
    assert!(
        position(|fact| matches!(fact, Fact::FaultEnded { .. })) < position(is_start),
        "{facts:?}"
    );
}

#[test]
fn healing_one_node_starts_no_other() {
    let both = Target::List(vec![node_target(0), node_target(1)]);
    let outcome = steps()
        .fault(millis(20), ConcreteFault::Crash { target: both, restart: None })
        .fault(millis(50), ConcreteFault::Heal { target: node_target(1) })
        .simulate();

    assert_eq!(times_of(&outcome, 1, is_start), [0, 50]);
    assert_eq!(times_of(&outcome, 0, is_start), [0, 200], "the recovery phase starts it");
}

#[test]
fn overlapping_pauses_end_separately_and_do_not_resume_a_later_process() {
    let pause = || MachineFault::Pause.on(node_target(1));
    // The crash at 40 ms ends the first two for this process; the third holds from 100 to 150 ms,
    // whatever ends at 115.
    let outcome = steps()
        .fault_for(millis(15), millis(100), pause())
        .fault_for(millis(20), millis(10), pause())
        .fault(millis(40), crash(1, Some(10)))
        .fault_for(millis(100), millis(50), pause())
        .simulate();

    assert_eq!(times_of(&outcome, 1, |fact| *fact == Fact::Paused), [15, 100]);
    assert_eq!(times_of(&outcome, 1, |fact| *fact == Fact::Resumed), [150]);
}

#[test]
fn a_crash_is_over_when_the_node_is_up_again() {
    let outcome = steps().fault(millis(20), crash(1, Some(30))).simulate();
    assert_eq!(outcome.faults[0].to, Instant::ZERO + millis(50));

    let outcome = steps().fault(millis(20), crash(1, None)).simulate();
    assert_eq!(outcome.faults[0].to, Instant::ZERO + millis(200));
}

/// Writes and syncs at its second start. At the third, it notes how many bytes it finds.
struct SecondStartWriter {
    /// The number of this start, from 1.
    start_number: u32,
    syncs: Syncs,
}

#[derive(Clone, Copy)]
enum Syncs {
    InLine,
    Background,
}

impl Node for SecondStartWriter {
    type Message = Reached;
    type Timer = ();

    fn on_start(&mut self, ctx: &mut Context<'_, Self>) {
        if self.start_number == 2 {
            let file = ctx.disk().open("log", OpenMode::Any).expect("no faults");
            ctx.disk().sync_directory("").expect("no faults");
            for byte in [1, 2] {
                ctx.disk().append(file, &[byte]).expect("no faults");
                match self.syncs {
                    Syncs::InLine => ctx.disk().sync(file).expect("no faults"),
                    Syncs::Background => {
                        ctx.disk().start_sync(file);
                        return;
                    }
                }
            }
        } else if self.start_number == 3 {
            let found = ctx.disk().read_all("log").unwrap_or_default().len();
            ctx.note(|| format!("heard {found}"));
        }
    }

    fn on_message(&mut self, _: NodeId, _: Reached, _: &mut Context<'_, Self>) {}

    fn on_disk(&mut self, _: DiskTicket, _: Result<(), DiskError>, ctx: &mut Context<'_, Self>) {
        ctx.note(|| "heard the end of the sync".to_owned());
    }
}

/// Power fails at 10 ms, returns at 20 ms, fails after this many operations, and returns 10 ms
/// later. Returns the notes of the node.
fn notes_after_two_failures(syncs: Syncs, operations: u64, sync: Duration) -> Vec<String> {
    let start_count = Cell::new(0);
    let failure = PowerFailure {
        again_after_operations: Some(operations),
        ..PowerFailure::of(node_target(0), millis(10))
    };

    let outcome = SimulationBuilder::new(move |_| {
        start_count.set(start_count.get() + 1);
        SecondStartWriter { start_number: start_count.get(), syncs }
    })
    .nodes(1)
    .disk(loses_unsynced(sync))
    .fault(millis(10), ConcreteFault::PowerFailure(failure))
    .duration(millis(100))
    .recording(RecordingLevel::Trace)
    .simulate();

    heard(&outcome).into_iter().map(|(_, text)| text).collect()
}

#[test]
fn power_fails_right_after_the_kth_operation_and_the_next_has_not_begun() {
    // Open, sync of the directory, append, sync, append, sync: what is durable after each.
    for (operations, durable) in [(1, "0"), (2, "0"), (3, "0"), (4, "1"), (5, "1"), (6, "2")] {
        for sync in [Duration::ZERO, millis(2)] {
            let found = notes_after_two_failures(Syncs::InLine, operations, sync);
            assert_eq!(found, [durable], "after {operations} operations, a sync takes {sync:?}");
        }
    }
}

#[test]
fn the_end_of_a_background_sync_is_a_disk_operation_after_which_power_may_fail() {
    // Open, sync of the directory, append, and the end of the background sync, of which the process
    // never hears.
    assert_eq!(notes_after_two_failures(Syncs::Background, 3, millis(2)), ["0"]);
    assert_eq!(notes_after_two_failures(Syncs::Background, 4, millis(2)), ["1"]);
}

#[test]
fn a_fault_that_looks_for_its_target_gives_up_when_the_recovery_begins() {
    // Nobody ever leads, and from 198 ms on the fault looks for a leader; at 200 ms everything is
    // to be healed.
    let outcome = steps()
        .fault(millis(198), ConcreteFault::Crash { target: Target::Leader, restart: None })
        .fault(millis(250), crash(1, None))
        .simulate();

    assert_eq!(outcome.faults, []);
    let missed = |index| MissedFault { index, kind: FaultKind::Crash };
    assert_eq!(outcome.missed, [missed(0), missed(1)]);
}

#[test]
fn a_fault_that_affects_no_node_is_reported_as_missed() {
    let pause = || MachineFault::Pause.on(node_target(1));
    let outcome = steps()
        .fault(millis(10), crash(1, None))
        .fault(millis(20), crash(1, Some(10)))
        .fault(millis(30), pause())
        .fault(millis(40), ConcreteFault::Restart { target: node_target(1) })
        .fault(millis(50), ConcreteFault::Restart { target: node_target(1) })
        .fault(millis(60), pause())
        .simulate();

    let missed: Vec<u32> = outcome.missed.iter().map(|missed| missed.index).collect();
    assert_eq!(missed, [1, 2], "the node is down from 10 to 40 ms");
}

#[test]
fn a_stalled_disk_works_again_when_it_is_healed() {
    let stalls = DiskFault { stalled: Some(true), ..DiskFault::default() };
    let stalled = || MachineFault::Disk(stalls).on(node_target(0));

    let first_arrival = |outcome: &Outcome| {
        let (at, _) = heard(outcome)[0];
        at
    };

    // The operation at 10 ms ends with the stall, and what comes after it takes 2 ms for each sync.
    let healed = steps().fault(millis(1), stalled()).simulate();
    assert_eq!(first_arrival(&healed) / 10, 20, "the recovery phase begins at 200 ms: {healed:?}");
    let longer = steps().fault_for(millis(1), millis(900), stalled());
    assert_eq!(heard(&longer.simulate()), heard(&healed));

    let both = || MachineFault::Disk(stalls).on(Target::List(vec![node_target(0), node_target(1)]));
    for (stalled, target) in
        [(stalled(), node_target(0)), (stalled(), Target::All), (both(), node_target(1))]
    {
        let healed =
            steps().fault(millis(1), stalled).fault(millis(50), ConcreteFault::Heal { target });
        assert_eq!(first_arrival(&healed.simulate()) / 10, 5, "the stall ends at 50 ms");
    }
}

#[test]
fn overlapping_slow_processors_end_separately() {
    let slow = |handler| MachineFault::SlowCpu(handler).on(node_target(1));
    let outcome = steps()
        .fault(MILLI, slow(millis(5)))
        .fault_for(millis(2), millis(3), slow(millis(9)))
        .fault_for(millis(6), millis(3), slow(MILLI))
        .simulate();

    // The first of them still holds when the messages come.
    assert_eq!(heard(&outcome), timed_notes(&[(20, "1"), (25, "2"), (30, "3")]));
}

/// Claims a flush every millisecond, or a failure while its fault point is on.
struct Flusher;

impl Node for Flusher {
    type Message = ();
    type Timer = ();

    fn on_start(&mut self, ctx: &mut Context<'_, Self>) {
        ctx.set_timer((), MILLI);
    }

    fn on_timer(&mut self, (): (), ctx: &mut Context<'_, Self>) {
        let what = if ctx.fault_point("flush-fails") { "failed" } else { "flushed" };
        ctx.claim((what, 0));
        ctx.set_timer((), MILLI);
    }
}

#[test]
fn timers_follow_the_local_clock_when_its_speed_changes() {
    let half_speed = ClockFault { drift_ppm: Some(-500_000), ..ClockFault::default() };
    let slow = MachineFault::Clock(half_speed).on(node_target(1));
    let outcome = SimulationBuilder::new(|_| Flusher)
        .fault_for(Duration::from_micros(10_500), millis(4), slow)
        .duration(millis(20))
        .recording(RecordingLevel::Trace)
        .simulate();

    let ticks = |node| times_of(&outcome, node, |fact| matches!(fact, Fact::Claimed(_)));
    // At 10.5 ms the timer has 0.5 ms left, which take 1 ms at half speed. At 14.5 ms it again has
    // 0.5 ms left, which pass at full speed.
    assert_eq!(ticks(1)[8..18], [9, 10, 11, 13, 15, 16, 17, 18, 19, 20]);
    assert_eq!(ticks(0)[8..14], [9, 10, 11, 12, 13, 14]);
}

#[test]
fn a_fault_point_fires_on_its_node_while_the_fault_lasts() {
    let fails = MachineFault::Point("flush-fails").on(node_target(1));
    let outcome = SimulationBuilder::new(|_| Flusher)
        .fault_for(millis(10), millis(5), fails)
        .duration(millis(30))
        .recording(RecordingLevel::Trace)
        .simulate();

    let failed = |fact: &Fact| matches!(fact, Fact::Claimed(Claim::Custom { name: "failed", .. }));
    assert_eq!(times_of(&outcome, 1, failed), [10, 11, 12, 13, 14]);
    assert!(times_of(&outcome, 0, failed).is_empty());
}
