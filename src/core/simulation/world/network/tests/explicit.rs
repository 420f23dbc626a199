//! Explicit fates of single messages.

use elara_base::primitives::ids::ClientId;

use super::*;
use crate::world::network::endpoints::ClientLocation;
use crate::world::network::fates::{DeliveryPlan, ExplicitFate, LinkEnd, MessageFate};

const LOST: ExplicitFate = ExplicitFate::Lost;

fn network_with_fates(link: LinkOptions, fates: &[(u64, ExplicitFate)]) -> Network {
    let fates = fates.iter().map(|&(number, fate)| MessageFate {
        from: LinkEnd::Node(NodeId(0)),
        to: LinkEnd::Node(NodeId(1)),
        number,
        fate,
    });
    let options = NetworkOptions { link, fates: fates.collect(), ..NetworkOptions::default() };
    Network::new(42, &Topology::of_size(3), &options, &[])
}

fn passes(delay: u64) -> ExplicitFate {
    ExplicitFate::Delivered(DeliveryPlan {
        delay: Some(Duration::from_millis(delay)),
        ..DeliveryPlan::default()
    })
}

#[test]
fn an_explicit_fate_affects_only_its_message() {
    let chance = LinkOptions { loss: percent(50), ..constant(1) };
    let mut drawn = network(chance);
    let mut network = network_with_fates(chance, &[(7, passes(30)), (2, LOST), (3, passes(20))]);

    for number in 0..20 {
        let sent = send(&mut network, at(5), A, B);
        let other = send(&mut drawn, at(5), A, B);
        match number {
            2 => assert_eq!(sent.outcome, SendOutcome::Lost(LossReason::Loss)),
            3 => assert_eq!(arrival(sent), at(25)),
            7 => assert_eq!(arrival(sent), at(35)),
            _ => assert_eq!(sent, other),
        }

        let back = send(&mut network, at(5), B, A);
        let other = send(&mut drawn, at(5), B, A);
        assert_eq!(back, other, "the other direction is another link");
    }
}

#[test]
fn explicit_fates_can_duplicate_and_damage_messages() {
    let twice = DeliveryPlan { duplicate: Some(9 * MILLI), ..DeliveryPlan::default() };
    let damaged = DeliveryPlan { damaged: true, ..DeliveryPlan::default() };
    let fates = [(0, ExplicitFate::Delivered(twice)), (1, ExplicitFate::Delivered(damaged))];
    let mut network = network_with_fates(constant(4), &fates);

    let first = send(&mut network, at(1), A, B);
    assert_eq!((arrival(first), first.duplicate), (at(5), Some(at(10))));

    let second = send(&mut network, at(1), A, B);
    let is_damaged = |fate| matches!(fate, SendOutcome::Deliver { frame: Frame::Damaged, .. });
    assert!(is_damaged(second.outcome) && arrival(second) == at(5) && second.duplicate.is_none());

    let third = send(&mut network, at(1), A, B);
    assert_eq!(
        (third.outcome, third.duplicate),
        (SendOutcome::Deliver { at: at(5), frame: Frame::Intact }, None)
    );
}

#[test]
fn cuts_and_stalls_apply_despite_explicit_fates() {
    let mut network = network_with_fates(
        constant(1),
        &[(0, passes(5)), (1, passes(5)), (2, LOST), (3, passes(5))],
    );

    begin(&mut network, 1, &[(A, B)], CUT);
    assert_eq!(send(&mut network, at(0), A, B).outcome, CUT_LOSS);
    network.end_fault(1);

    begin(&mut network, 2, &[(A, B)], STALL);
    assert_eq!(send(&mut network, at(0), A, B).outcome, SendOutcome::Held { frame: Frame::Intact });
    assert_eq!(send(&mut network, at(0), A, B).outcome, SendOutcome::Lost(LossReason::Loss));
    network.end_fault(2);

    // A slower link does not change an explicit delay.
    begin(&mut network, 3, &[(A, B)], Impairment::Slowed(Distribution::Constant(MILLI)));
    assert_eq!(arrival(send(&mut network, at(0), A, B)), at(5));
    assert_eq!(arrival(send(&mut network, at(0), A, B)), at(2));
}

#[test]
fn client_endpoints_follow_the_nodes() {
    let fate = MessageFate {
        from: LinkEnd::Client(ClientId(1)),
        to: LinkEnd::Node(NodeId(2)),
        number: 0,
        fate: LOST,
    };
    let options = NetworkOptions { fates: vec![fate], ..NetworkOptions::default() };
    let client = |stream_name| ClientLocation { region: None, stream_name };
    let mut network = Network::new(42, &Topology::of_size(3), &options, &[client(0), client(1)]);

    let lost = SendOutcome::Lost(LossReason::Loss);
    assert_ne!(send(&mut network, at(0), Endpoint(3), C).outcome, lost);
    assert_eq!(send(&mut network, at(0), Endpoint(4), C).outcome, lost);
    assert_ne!(send(&mut network, at(0), Endpoint(4), C).outcome, lost);
}
