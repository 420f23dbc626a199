//! Faults with a trigger: each begins at the moment of its trigger, on the node where that
//! happened, and prevents what that node would have done next.

use std::time::Duration;

use elara_base::claim::{Claim, Role};
use elara_base::node::Node;
use elara_base::node::context::Context;
use elara_base::primitives::distribution::Distribution;
use elara_base::primitives::ids::{Generation, LogIndex, NodeId};
use elara_base::trace::{Fact, Stop};
use elara_simulation::options::RecordingLevel;
use elara_simulation::outcome::Outcome;
use elara_simulation::world::fault::{ConcreteFault, MachineFault, PowerFailure, Target, Trigger};
use support::builder::SimulationBuilder;
use support::steps::{MILLI, Reached, crash, heard, millis, node_target, steps, timed_notes};

const fn crash_at_trigger() -> ConcreteFault {
    ConcreteFault::Crash { target: Target::TriggerNode, restart: None }
}

/// The messages that node 1 received before the recovery phase, which begins at 200 ms.
fn heard_before_recovery(outcome: &Outcome) -> Vec<String> {
    let in_time = heard(outcome).into_iter().filter(|(at, _)| *at < 200);
    in_time.map(|(_, text)| text).collect()
}

#[test]
fn every_point_between_two_disk_operations_of_a_handler_can_be_hit() {
    let power = PowerFailure { restart: None, ..PowerFailure::of(Target::TriggerNode, MILLI) };
    for fault in [crash_at_trigger(), ConcreteFault::PowerFailure(power)] {
        // From 5 ms on: open, sync of the directory, and three times append, sync, and a message,
        // at no cost of time.
        for k in 1..=8 {
            let trigger = Trigger::DiskOperation(k);
            let outcome = steps().fault_on(millis(5), trigger, fault.clone()).simulate();

            let steps_before = (k.saturating_sub(3)) / 2;
            let expected: Vec<String> = (1..=steps_before).map(|step| step.to_string()).collect();
            assert_eq!(
                heard_before_recovery(&outcome),
                expected,
                "{} after {k} operations",
                fault.kind()
            );
            assert_eq!(outcome.faults[0].nodes, [NodeId(0)]);
        }
    }
}

#[test]
fn a_node_can_fail_right_after_each_of_its_messages() {
    for nth in 1..=11 {
        let trigger = Trigger::Action { node: NodeId(0), nth };
        let outcome = steps().fault_on(millis(5), trigger, crash_at_trigger()).simulate();
        let sent = (1..=nth.saturating_sub(2) / 3).map(|step| step.to_string());
        assert_eq!(
            heard_before_recovery(&outcome),
            sent.collect::<Vec<_>>(),
            "after {nth} actions"
        );
    }

    let other = Trigger::Action { node: NodeId(1), nth: 1 };
    assert_eq!(steps().fault_on(millis(5), other, crash_at_trigger()).simulate().faults, []);
}

#[test]
fn healing_does_not_cancel_a_fault_that_waits_for_its_trigger() {
    let outcome = steps()
        .fault_on(MILLI, Trigger::DiskOperation(1), crash_at_trigger())
        .fault(millis(5), ConcreteFault::Heal { target: Target::All })
        .simulate();
    assert_eq!(outcome.missed, []);
}

#[test]
fn the_operations_of_other_nodes_do_not_count_for_a_fault_of_one_node() {
    // Node 0 has eight operations; node 1 has none after its start at 0 ms.
    let trigger = |fault| steps().fault_on(millis(5), Trigger::DiskOperation(1), fault).simulate();
    assert_eq!(trigger(crash(0, None)).faults.len(), 1);
    let missed = trigger(crash(1, None));
    assert_eq!(missed.faults, []);
    assert_eq!(missed.missed.len(), 1, "a fault whose trigger never came is reported");
}

/// Node 0 claims that it is a candidate, that it leads, and that it commits, and sends node 1 a
/// numbered message around each claim. It does so at 10 and 30 ms in generation 1, and at 50 ms in
/// generation 2.
struct Claimant;

impl Node for Claimant {
    type Message = Reached;
    type Timer = u8;

    fn on_start(&mut self, ctx: &mut Context<'_, Self>) {
        if ctx.id() == NodeId(0) {
            ctx.claim(Claim::Recovering);
            ctx.set_timer(10, millis(10));
        }
    }

    fn on_message(&mut self, _: NodeId, reached: Reached, ctx: &mut Context<'_, Self>) {
        ctx.note(|| format!("heard {}", reached.0));
    }

    fn on_timer(&mut self, at: u8, ctx: &mut Context<'_, Self>) {
        let generation = Generation(if at < 50 { 1 } else { 2 });
        ctx.send(NodeId(1), Reached(at));
        ctx.claim_role(generation, Role::Candidate);
        ctx.send(NodeId(1), Reached(at + 1));
        ctx.claim_role(generation, Role::Leader);
        ctx.send(NodeId(1), Reached(at + 2));
        ctx.claim(Claim::Commit { index: LogIndex(1) });
        ctx.send(NodeId(1), Reached(at + 3));
        if at < 50 {
            ctx.set_timer(at + 20, millis(20));
        }
    }
}

fn claimant() -> SimulationBuilder {
    SimulationBuilder::new(|_| Claimant)
        .nodes(2)
        .delay(MILLI, MILLI)
        .duration(millis(60))
        .recording(RecordingLevel::Trace)
}

/// The last message that node 1 got from node 0, which crashes at the first trigger after `at`.
fn last_heard(at: u32, trigger: Trigger) -> Option<String> {
    let outcome = claimant().fault_on(millis(at), trigger, crash_at_trigger()).simulate();
    // The recovery phase starts it again.
    heard(&outcome).into_iter().rfind(|(at, _)| *at < 60).map(|(_, text)| text)
}

#[test]
fn a_fault_hits_between_the_claim_and_what_follows_it() {
    let last = |trigger| last_heard(1, trigger).expect("the node ran for 10 ms");
    assert_eq!(last(Trigger::Election), "10");
    assert_eq!(last(Trigger::Leadership), "11");
    assert_eq!(last(Trigger::Commit), "12");
}

#[test]
fn a_fault_waits_for_the_next_time_after_it_is_armed() {
    assert_eq!(last_heard(20, Trigger::Commit).as_deref(), Some("32"));
    assert_eq!(
        last_heard(20, Trigger::Leadership).as_deref(),
        Some("51"),
        "at 30 ms the generation is not new"
    );
}

#[test]
fn a_fault_hits_a_node_that_begins_to_recover() {
    let restart = Some(Distribution::Constant(millis(5)));
    let outcome = claimant()
        .fault(millis(2), ConcreteFault::Crash { target: node_target(0), restart })
        .fault_on(millis(3), Trigger::Recovery, crash_at_trigger())
        .simulate();

    let stops = outcome.trace.iter().filter(|event| event.fact == Fact::Stopped(Stop::Crash));
    let times: Vec<u64> = stops.map(|event| event.at.as_nanos() / 1_000_000).collect();
    assert_eq!(times, [2, 7]);
}

#[test]
fn a_pause_upon_a_claim_delays_the_rest_of_the_handler() {
    let pause = MachineFault::Pause.on(Target::TriggerNode);
    let paused = claimant().fault_on(MILLI, Trigger::Election, pause);
    let outcome = paused.simulate();
    // The pause stays until the recovery phase at 60 ms.
    assert_eq!(heard(&outcome)[..2], timed_notes(&[(11, "10"), (61, "11")]));
}

#[test]
fn a_fault_without_a_target_stays_armed() {
    // Whenever the node is a candidate, there is no leader to crash.
    let fault = ConcreteFault::Crash { target: Target::Leader, restart: None };
    let outcome = claimant().fault_on(MILLI, Trigger::Election, fault).simulate();
    let (_, last) = heard(&outcome).pop().expect("it ran");
    assert_eq!(last, "53");
    assert_eq!(outcome.faults.len(), 0, "a candidate is no leader");
    assert_eq!(outcome.missed.len(), 1);
}

#[test]
fn a_fault_at_the_first_action_may_start_a_node_before_its_turn() {
    let trigger = Trigger::Action { node: NodeId(0), nth: 1 };
    let outcome = SimulationBuilder::new(|_| Greeter)
        .fault_on(Duration::ZERO, trigger, ConcreteFault::Restart { target: Target::All })
        .simulate();

    assert_eq!(outcome.faults.len(), 1);
    assert!(outcome.health.nodes().all(|node| outcome.health.up_since(node).is_some()));
}

/// Sends its first message while it starts.
struct Greeter;

impl Node for Greeter {
    type Message = ();
    type Timer = ();

    fn on_start(&mut self, ctx: &mut Context<'_, Self>) {
        ctx.broadcast(&());
    }
}
