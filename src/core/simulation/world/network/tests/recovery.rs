//! When all faults have ended, the network is as before, whatever the faults were.

use proptest::prelude::*;

use super::*;
use crate::world::fault::LinkChange;

const NODES: u32 = 4;

#[derive(Clone, Debug)]
enum Step {
    Begin { id: u32, pairs: Vec<(u32, u32)>, impairment: Impairment },
    End(u32),
    Send(u32, u32),
}

fn pair() -> impl Strategy<Value = (u32, u32)> {
    (0..NODES, 0..NODES)
}

fn impairment() -> impl Strategy<Value = Impairment> {
    let slow = Distribution::Uniform(MILLI, 9 * MILLI);
    let change = LinkChange {
        delay: Some(slow),
        loss: Some(percent(50)),
        duplication: Some(percent(50)),
        corruption: Some(percent(50)),
        bandwidth: Some(1_000),
    };
    prop_oneof![
        Just(CUT),
        Just(STALL),
        Just(Impairment::Cut(InFlight::Kept)),
        Just(Impairment::Stalled(InFlight::Kept)),
        Just(Impairment::Slowed(slow)),
        Just(Impairment::Changed(change)),
    ]
}

fn step() -> impl Strategy<Value = Step> {
    let begins = (0..6u32, prop::collection::vec(pair(), 1..8), impairment())
        .prop_map(|(id, pairs, impairment)| Step::Begin { id, pairs, impairment });
    prop_oneof![begins, (0..6u32).prop_map(Step::End), pair().prop_map(|(a, b)| Step::Send(a, b))]
}

fn options() -> LinkOptions {
    LinkOptions {
        delay: Distribution::Exponential(MILLI),
        loss: percent(5),
        duplication: percent(5),
        corruption: percent(5),
        ..LinkOptions::default()
    }
}

/// Runs the steps, ends all faults, and returns how many messages each pair sent.
fn impair(network: &mut Network, steps: Vec<Step>) -> Vec<u64> {
    let mut is_active = [false; 6];
    let mut sent = vec![0; (NODES * NODES) as usize];
    let mut held = sent.clone();
    let release = |released: Vec<(Endpoint, Endpoint)>, held: &mut Vec<u64>| {
        for (from, to) in released {
            let count = &mut held[(from.0 * NODES + to.0) as usize];
            assert!(*count > 0, "a link is released only if it held something");
            *count = 0;
        }
    };

    for (millis, step) in (0..).zip(steps) {
        match step {
            Step::Begin { id, pairs, impairment } if !is_active[id as usize] => {
                let pairs: Vec<_> =
                    pairs.iter().map(|&(a, b)| (Endpoint(a), Endpoint(b))).collect();
                begin(network, id, &pairs, impairment);
                is_active[id as usize] = true;
            }
            Step::Begin { id, .. } | Step::End(id) => {
                release(network.end_fault(id), &mut held);
                is_active[id as usize] = false;
            }
            Step::Send(from, to) => {
                let index = (from * NODES + to) as usize;
                let message = send(network, at(millis), Endpoint(from), Endpoint(to));
                assert_eq!(message.number, sent[index]);
                sent[index] += 1;
                held[index] += u64::from(matches!(message.outcome, SendOutcome::Held { .. }));
            }
        }
    }

    for id in 0..6 {
        release(network.end_fault(id), &mut held);
    }
    assert!(held.iter().all(|&count| count == 0), "every held message was released");
    sent
}

proptest! {
    #![proptest_config(ProptestConfig { failure_persistence: None, ..ProptestConfig::default() })]

    #[test]
    fn after_all_faults_the_network_is_as_before(
        steps in prop::collection::vec(step(), 0..60),
    ) {
        let mut disturbed = network_of(NODES as usize, options());
        let sent = impair(&mut disturbed, steps);

        let mut fresh = network_of(NODES as usize, options());
        for (index, count) in (0..).zip(sent) {
            let from = Endpoint(index / NODES);
            let to = Endpoint(index % NODES);
            for _ in 0..count {
                send(&mut fresh, at(0), from, to);
            }

            // The same numbers have the same outcomes; only the epochs may differ.
            for _ in 0..10 {
                let expected = send(&mut fresh, at(99), from, to);
                let message = send(&mut disturbed, at(99), from, to);
                prop_assert_eq!(SendResult { epoch: 0, ..message }, expected);
                let arrival = disturbed.arrives(from, to, message.epoch);
                prop_assert_eq!(arrival, ArrivalOutcome::Received);
            }
            prop_assert_eq!(disturbed.link(from, to).condition(), fresh.link(from, to).condition());
        }
    }
}
