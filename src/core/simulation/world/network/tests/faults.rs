//! Faults on links.

use super::*;
use crate::world::fault::LinkChange;
use crate::world::network::effect::AimedFault;

#[test]
fn a_cut_loses_sent_messages_and_those_in_flight() {
    let mut network = network(constant(10));
    let before = send(&mut network, at(0), A, B);
    begin(&mut network, 1, &[(A, B)], CUT);
    assert_eq!(send(&mut network, at(5), A, B).outcome, CUT_LOSS);
    assert_eq!(network.arrives(A, B, before.epoch), ArrivalOutcome::Lost(LossReason::CutInFlight));
    assert_eq!(network.statistics().cut, 2);
}

#[test]
fn a_short_cut_loses_messages_in_flight() {
    let mut network = network(constant(10));
    let before = send(&mut network, at(0), A, B);
    begin(&mut network, 1, &[(A, B)], CUT);
    assert_eq!(network.end_fault(1), []);
    let after = send(&mut network, at(5), A, B);

    assert_eq!(network.arrives(A, B, before.epoch), ArrivalOutcome::Lost(LossReason::CutInFlight));
    assert_eq!(network.arrives(A, B, after.epoch), ArrivalOutcome::Received);
}

#[test]
fn a_cut_may_keep_messages_in_flight() {
    let mut network = network(constant(10));
    let before = send(&mut network, at(0), A, B);
    begin(&mut network, 1, &[(A, B)], Impairment::Cut(InFlight::Kept));
    assert_eq!(send(&mut network, at(5), A, B).outcome, CUT_LOSS);
    assert_eq!(network.arrives(A, B, before.epoch), ArrivalOutcome::Received);
}

#[test]
fn a_cut_of_one_direction_leaves_the_other_open() {
    let mut network = network(constant(10));
    begin(&mut network, 1, &[(A, B)], CUT);
    assert_eq!(send(&mut network, at(0), A, B).outcome, CUT_LOSS);
    assert_eq!(arrival(send(&mut network, at(0), B, A)), at(10));
    assert_eq!(arrival(send(&mut network, at(0), A, C)), at(10));
}

#[test]
fn overlapping_cuts_end_separately() {
    let mut network = network(constant(10));
    begin(&mut network, 1, &[(A, B), (A, C)], CUT);
    begin(&mut network, 2, &[(A, B)], CUT);

    network.end_fault(1);
    assert_eq!(send(&mut network, at(0), A, B).outcome, CUT_LOSS);
    assert_eq!(arrival(send(&mut network, at(0), A, C)), at(10));

    network.end_fault(2);
    assert_eq!(arrival(send(&mut network, at(0), A, B)), at(10));
}

#[test]
fn ending_a_fault_twice_has_no_effect() {
    let mut network = network(constant(10));
    begin(&mut network, 1, &[(A, B)], STALL);
    send(&mut network, at(0), A, B);
    assert_eq!(network.end_fault(1), [(A, B)]);
    assert_eq!(network.end_fault(1), []);
}

#[test]
#[should_panic(expected = "a fault begins once")]
fn an_active_fault_cannot_begin_again() {
    let mut network = network(constant(10));
    begin(&mut network, 1, &[(A, B)], CUT);
    begin(&mut network, 1, &[(A, C)], CUT);
}

#[test]
fn a_stall_holds_sent_and_arriving_messages() {
    let mut network = network(constant(10));
    let before = send(&mut network, at(0), A, B);
    begin(&mut network, 1, &[(C, A), (A, B), (A, C)], STALL);

    let during = send(&mut network, at(5), A, B);
    assert_eq!(during.outcome, SendOutcome::Held { frame: Frame::Intact });
    assert_eq!(network.arrives(A, B, before.epoch), ArrivalOutcome::Held);
    send(&mut network, at(6), C, A);

    // A -> C held nothing; the others are sorted by sender, then by receiver.
    assert_eq!(network.end_fault(1), [(A, B), (C, A)]);
    assert_eq!(network.arrives(A, B, before.epoch), ArrivalOutcome::Received);
    assert_eq!(network.arrives(A, B, during.epoch), ArrivalOutcome::Received);
    assert_eq!(network.statistics(), NetworkStatistics { sent: 3, ..Default::default() });
}

#[test]
fn a_stall_may_deliver_messages_in_flight() {
    let mut network = network(constant(10));
    let before = send(&mut network, at(0), A, B);
    begin(&mut network, 1, &[(A, B)], Impairment::Stalled(InFlight::Kept));
    assert_eq!(network.arrives(A, B, before.epoch), ArrivalOutcome::Received);
    assert_eq!(send(&mut network, at(5), A, B).outcome, SendOutcome::Held { frame: Frame::Intact });
    assert_eq!(network.end_fault(1), [(A, B)]);
}

#[test]
fn a_link_is_released_when_its_last_stall_ends() {
    let mut network = network(constant(10));
    begin(&mut network, 1, &[(A, B)], STALL);
    begin(&mut network, 2, &[(A, B)], STALL);
    send(&mut network, at(5), A, B);
    assert_eq!(network.end_fault(1), []);
    assert_eq!(network.end_fault(2), [(A, B)]);
}

#[test]
fn a_cut_loses_held_messages() {
    let mut network = network(constant(10));
    begin(&mut network, 1, &[(A, B)], STALL);
    let held = send(&mut network, at(5), A, B);

    begin(&mut network, 2, &[(A, B)], CUT);
    assert_eq!(send(&mut network, at(6), A, B).outcome, CUT_LOSS);

    assert_eq!(network.end_fault(2), []);
    assert_eq!(network.end_fault(1), [(A, B)]);
    assert_eq!(network.arrives(A, B, held.epoch), ArrivalOutcome::Lost(LossReason::CutInFlight));
}

#[test]
fn a_stalled_link_holds_a_bounded_number_of_messages() {
    let mut network = network(constant(10));
    let before = send(&mut network, at(0), A, B);
    begin(&mut network, 1, &[(A, B)], STALL);

    for _ in 0..HELD_MAX {
        assert_eq!(
            send(&mut network, at(5), A, B).outcome,
            SendOutcome::Held { frame: Frame::Intact }
        );
    }
    assert_eq!(send(&mut network, at(5), A, B).outcome, SendOutcome::Lost(LossReason::QueueFull));
    assert_eq!(network.arrives(A, B, before.epoch), ArrivalOutcome::Lost(LossReason::QueueFull));

    network.end_fault(1);
    begin(&mut network, 2, &[(A, B)], STALL);
    assert_eq!(send(&mut network, at(5), A, B).outcome, SendOutcome::Held { frame: Frame::Intact });
}

#[test]
fn a_stall_does_not_change_random_outcomes() {
    let options = LinkOptions { loss: percent(30), corruption: percent(30), ..constant(10) };
    let mut calm = network(options);
    let mut stalled = network(options);
    begin(&mut stalled, 1, &[(A, B)], STALL);

    for _ in 0..500 {
        let expected = match send(&mut calm, at(0), A, B).outcome {
            SendOutcome::Deliver { frame, .. } => SendOutcome::Held { frame },
            other => other,
        };
        assert_eq!(send(&mut stalled, at(0), A, B).outcome, expected);
    }
}

#[test]
fn slowdowns_add_up_and_end_separately() {
    let mut network = network(constant(10));
    let longer = |millis| Impairment::Slowed(Distribution::Constant(Duration::from_millis(millis)));

    begin(&mut network, 1, &[(A, B)], longer(100));
    begin(&mut network, 2, &[(A, B)], longer(1_000));
    assert_eq!(arrival(send(&mut network, at(0), A, B)), at(1_110));

    network.end_fault(1);
    assert_eq!(arrival(send(&mut network, at(0), A, B)), at(1_010));
    assert_eq!(arrival(send(&mut network, at(0), B, A)), at(10));
}

#[test]
fn a_slowdown_draws_a_separate_delay() {
    let uniform = Distribution::Uniform(Duration::ZERO, 10 * MILLI);
    let mut network = network(LinkOptions { delay: uniform, ..LinkOptions::default() });
    begin(&mut network, 1, &[(A, B)], Impairment::Slowed(uniform));

    let mut sums: Vec<Instant> =
        (0..10_001).map(|_| arrival(send(&mut network, at(0), A, B))).collect();
    sums.sort_unstable();

    // The sum of two independent uniform draws is below a quarter of its range with probability
    // 1/8. If both were the same draw, it would be 1/4.
    let quarter = sums.partition_point(|&sum| sum < at(5));
    assert!(quarter.abs_diff(1_250) < 150, "{quarter}");
}

#[test]
fn the_latest_delay_and_the_worst_loss_apply() {
    let mut network = network(LinkOptions { loss: percent(50), ..constant(10) });
    let delay = |millis| Some(Distribution::Constant(Duration::from_millis(millis)));
    let change =
        |delay, loss| Impairment::Changed(LinkChange { delay, loss, ..LinkChange::default() });

    begin(&mut network, 1, &[(A, B)], change(delay(20), Some(Probability::NEVER)));
    begin(&mut network, 2, &[(A, B)], change(delay(30), None));
    assert_eq!(arrival(send(&mut network, at(0), A, B)), at(30));

    network.end_fault(1);
    let outcomes = (0..1_000).map(|_| send(&mut network, at(0), A, B).outcome);
    let lost = outcomes.filter(|outcome| matches!(outcome, SendOutcome::Lost(_)));
    assert!((400..600).contains(&lost.count()), "the link's own loss is back");

    begin(&mut network, 3, &[(A, B)], change(None, Some(Probability::ALWAYS)));
    begin(&mut network, 4, &[(A, B)], change(None, Some(Probability::NEVER)));
    assert_eq!(send(&mut network, at(0), A, B).outcome, SendOutcome::Lost(LossReason::Loss));
}

#[test]
fn a_bandwidth_change_and_its_queue_end_with_the_fault() {
    // 100 bytes at 100,000 bytes per second take 1 ms, at 1 byte per second 100 s.
    let mut network = network(LinkOptions { bandwidth: Some(100_000), ..constant(10) });
    let narrow = LinkChange { bandwidth: Some(1), ..LinkChange::default() };
    begin(&mut network, 1, &[(A, B)], Impairment::Changed(narrow));
    assert_eq!(arrival(send(&mut network, at(0), A, B)), at(100_010));

    network.end_fault(1);
    assert_eq!(arrival(send(&mut network, at(0), A, B)), at(11));
}

#[test]
fn the_backlog_of_a_narrowed_link_ends_soon_after_its_fault() {
    let mut network = network(constant(10));
    let narrow = LinkChange { bandwidth: Some(100), ..LinkChange::default() };
    begin(&mut network, 1, &[(A, B)], Impairment::Changed(narrow));
    assert_eq!([(); 2].map(|()| arrival(send(&mut network, at(0), A, B))), [at(1_010), at(2_010)]);
    assert_eq!(send(&mut network, at(0), A, B).outcome, SendOutcome::Lost(LossReason::QueueFull));
}

fn pending_drop(
    network: &Network,
    pairs: &[(Endpoint, Endpoint)],
    kind: Option<&str>,
    nth: u64,
) -> AimedFault {
    AimedFault { links: links(network, pairs), kind: kind.map(str::to_owned), nth, delay: None }
}

#[test]
fn only_the_nth_message_of_a_type_is_lost() {
    let mut network = network(constant(10));
    let fault = pending_drop(&network, &[(A, B), (A, C)], Some("vote"), 3);
    network.aim(1, fault);

    let mut lost = Vec::new();
    for (index, &to) in [B, C, B, C, B, C].iter().enumerate() {
        for (from, to, kind) in [(A, to, "append"), (to, A, "vote"), (A, to, "vote")] {
            let sent = network.send(at(0), Envelope { from, to, kind, size: SIZE });
            if sent.outcome == SendOutcome::Lost(LossReason::Aimed) {
                lost.push((index, kind));
            }
        }
    }

    assert_eq!(lost, [(2, "vote")]);
    assert_eq!(network.statistics().lost, 1);
}

#[test]
fn message_drops_count_separately_and_can_be_ended() {
    let mut network = network(constant(10));
    for (id, nth) in [(1, 1), (2, 2), (3, 4)] {
        let loss = pending_drop(&network, &[(A, B)], None, nth);
        network.aim(id, loss);
    }
    network.end_fault(3);

    let lost: Vec<bool> = (0..6)
        .map(|_| send(&mut network, at(0), A, B).outcome == SendOutcome::Lost(LossReason::Aimed))
        .collect();
    assert_eq!(lost, [true, true, false, false, false, false]);
}

#[test]
fn a_message_drop_does_not_change_other_outcomes() {
    let options = LinkOptions { loss: percent(30), ..constant(10) };
    let mut calm = network(options);
    let mut hit = network(options);
    let loss = pending_drop(&hit, &[(A, B)], None, 5);
    hit.aim(1, loss);

    for number in 0..100 {
        let expected = send(&mut calm, at(0), A, B);
        let sent = send(&mut hit, at(0), A, B);
        assert!(expected == sent || number == 4);
    }
}

#[test]
fn only_the_nth_message_is_late_and_a_drop_wins_over_a_delay() {
    let mut network = network(constant(10));
    let delay = Some(Duration::from_millis(100));
    for (id, nth, delay) in [(1, 2, delay), (2, 2, delay), (3, 4, delay), (4, 4, None)] {
        let fault = AimedFault { delay, ..pending_drop(&network, &[(A, B)], None, nth) };
        network.aim(id, fault);
    }

    let arrivals = [(); 3].map(|()| arrival(send(&mut network, at(0), A, B)));
    assert_eq!(arrivals, [at(10), at(210), at(10)]);
    assert_eq!(send(&mut network, at(0), A, B).outcome, SendOutcome::Lost(LossReason::Aimed));
    assert_eq!(network.take_hits(), [1, 2, 3, 4]);
}

#[test]
fn a_fault_affects_links_that_are_first_used_during_it() {
    let mut network = network(constant(10));
    begin(&mut network, 1, &[(A, B)], CUT);
    assert_eq!(send(&mut network, at(0), A, B).outcome, CUT_LOSS);
    network.end_fault(1);
    assert_eq!(arrival(send(&mut network, at(0), A, B)), at(10));
}
