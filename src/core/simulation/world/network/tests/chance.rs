//! Random loss, delay, duplication and corruption, and the network's options.

use super::*;
use crate::world::fault::LinkChange;
use crate::world::options::RegionLink;

const MESSAGES: u64 = 100_000;

fn all_random_effects() -> LinkOptions {
    LinkOptions {
        delay: Distribution::Uniform(MILLI, 10 * MILLI),
        loss: percent(10),
        duplication: percent(5),
        corruption: percent(2),
        ..LinkOptions::default()
    }
}

#[test]
fn by_default_messages_arrive_at_once() {
    let mut network = network(LinkOptions::default());
    for number in 0..100 {
        let sent = send(&mut network, at(5), A, B);
        let outcome = SendOutcome::Deliver { at: at(5), frame: Frame::Intact };
        assert_eq!(sent, SendResult { number, epoch: 0, outcome, duplicate: None });
        assert_eq!(network.arrives(A, B, sent.epoch), ArrivalOutcome::Received);
    }

    let expected = NetworkStatistics { sent: 100, ..NetworkStatistics::default() };
    assert_eq!(network.statistics(), expected);
}

#[test]
fn random_outcomes_have_the_configured_rates() {
    let mut network = network(all_random_effects());
    let mut lost = 0_u64;
    let mut damaged = 0_u64;
    let mut twice = 0_u64;
    for _ in 0..MESSAGES {
        let sent = send(&mut network, at(0), A, B);
        twice += u64::from(sent.duplicate.is_some());
        match sent.outcome {
            SendOutcome::Lost(reason) => {
                assert_eq!((reason, sent.duplicate), (LossReason::Loss, None));
                lost += 1;
            }
            SendOutcome::Deliver { frame, .. } => damaged += u64::from(frame != Frame::Intact),
            SendOutcome::Held { .. } => panic!("nothing is stalled"),
        }
    }

    // Of 100,000 messages 10 % are lost, with a standard deviation of 95; of the other 90,000, 5 %
    // (65) and 2 % (42).
    assert!(lost.abs_diff(10_000) < 5 * 95, "{lost}");
    assert!(twice.abs_diff(4_500) < 5 * 65, "{twice}");
    assert!(damaged.abs_diff(1_800) < 5 * 42, "{damaged}");
    let expected = NetworkStatistics { sent: MESSAGES, lost, duplicated: twice, cut: 0 };
    assert_eq!(network.statistics(), expected);
}

#[test]
fn random_delays_reorder_messages() {
    let mut network = network(all_random_effects());
    let mut sum = 0_u64;
    let mut count = 0_u64;
    let mut overtaken = 0_u64;
    let mut last = Instant::ZERO;
    for _ in 0..MESSAGES {
        let sent = send(&mut network, at(3), A, B);
        if let Some(moment) = sent.duplicate {
            assert!((at(4)..=at(13)).contains(&moment));
        }
        let SendOutcome::Deliver { at: moment, .. } = sent.outcome else { continue };
        assert!((at(4)..=at(13)).contains(&moment));
        sum += moment.as_nanos();
        count += 1;
        overtaken += u64::from(moment < last);
        last = moment;
    }

    // The mean of 4 to 13 ms is 8.5 ms; every second message overtakes the previous one.
    assert!((sum / count).abs_diff(8_500_000) < 50_000, "{}", sum / count);
    assert!(overtaken.abs_diff(count / 2) < count / 50, "{overtaken} of {count}");
}

#[test]
fn a_duplicate_has_a_separate_delay() {
    let mut network =
        network(LinkOptions { duplication: Probability::ALWAYS, ..all_random_effects() });
    let mut apart = 0;
    let mut earlier = 0;
    for _ in 0..1_000 {
        let sent = send(&mut network, at(0), A, B);
        if let SendOutcome::Deliver { at, .. } = sent.outcome
            && let Some(second) = sent.duplicate
        {
            apart += u32::from(at != second);
            earlier += u32::from(second < at);
        }
    }

    assert!(apart > 850 && (350..550).contains(&earlier), "{apart}, {earlier}");
}

#[test]
fn an_outcome_depends_only_on_link_and_number() {
    let mut quiet = network(all_random_effects());
    let alone: Vec<SendResult> = (0..200).map(|_| send(&mut quiet, at(1), A, B)).collect();

    let mut busy = network(all_random_effects());
    for expected in alone {
        for (from, to) in [(B, A), (A, C), (C, B), (B, A)] {
            send(&mut busy, at(1), from, to);
        }
        assert_eq!(send(&mut busy, at(1), A, B), expected);
    }
}

#[test]
fn links_and_directions_have_different_outcomes() {
    let mut network = network(all_random_effects());
    let mut outcomes = |from, to| -> Vec<SendOutcome> {
        (0..50).map(|_| send(&mut network, at(1), from, to).outcome).collect()
    };

    let forth = outcomes(A, B);
    let back = outcomes(B, A);
    let other = outcomes(A, C);
    assert!(forth != back && forth != other && back != other);
}

#[test]
fn removing_an_endpoint_does_not_change_other_links() {
    let client = |stream_name| ClientLocation { region: None, stream_name };
    let options = NetworkOptions { link: all_random_effects(), ..NetworkOptions::default() };
    let mut full = Network::new(1, &Topology::of_size(3), &options, &[client(70), client(71)]);
    let mut names = Topology::of_size(3);
    names.names.remove(0);
    let mut smaller = Network::new(1, &names, &options, &[client(71)]);

    for _ in 0..100 {
        // Client 71 is endpoint 4 of the first network and 2 of the second; node n3 is 2 and 1.
        let one = send(&mut full, at(2), Endpoint(4), Endpoint(2));
        assert_eq!(one, send(&mut smaller, at(2), Endpoint(2), Endpoint(1)));
    }
}

#[test]
fn a_message_to_its_own_sender_bypasses_the_network() {
    let mut network = network(LinkOptions { loss: Probability::ALWAYS, ..all_random_effects() });
    assert_eq!(arrival(send(&mut network, at(7), B, B)), at(7));
    assert_eq!(send(&mut network, at(7), B, A).outcome, SendOutcome::Lost(LossReason::Loss));
}

/// n1 is in the east, n2 and n3 in the west. Messages take 30 ms from east to west, and 40 ms back.
/// Client 3 is near the east, 4 in no region.
fn coasts() -> Network {
    let region = |name: &str, nodes: &[u32]| Region {
        name: name.into(),
        nodes: nodes.iter().copied().map(NodeId).collect(),
    };
    let cluster = Topology {
        kinds: Vec::new(),
        regions: vec![region("east", &[0]), region("west", &[1, 2])],
        ..Topology::of_size(3)
    };
    let slower = |from, to, millis| {
        let delay = Some(Distribution::Constant(Duration::from_millis(millis)));
        RegionLink { from, to, change: LinkChange { delay, ..LinkChange::default() } }
    };
    let regions = vec![slower(0, 1, 99), slower(0, 1, 30), slower(1, 0, 40)];
    let options = NetworkOptions { link: constant(1), regions, ..NetworkOptions::default() };
    let client = |region| ClientLocation { region, stream_name: 9 };
    Network::new(1, &cluster, &options, &[client(Some(0)), client(None)])
}

#[test]
fn the_last_matching_region_link_wins() {
    let mut network = coasts();
    let client = Endpoint(3);
    let nowhere = Endpoint(4);
    let expected = [
        (A, B, 30),
        (B, A, 40),
        (B, C, 1),
        (client, A, 1),
        (client, C, 30),
        (C, client, 40),
        (nowhere, A, 1),
        (C, nowhere, 1),
    ];

    for (from, to, millis) in expected {
        assert_eq!(arrival(send(&mut network, at(0), from, to)), at(millis), "{from:?} {to:?}");
    }
}

#[test]
fn a_narrow_link_queues_messages() {
    // 100 bytes at 100,000 bytes per second take 1 ms, plus the delay of 10 ms.
    let mut network = network(LinkOptions { bandwidth: Some(100_000), ..constant(10) });
    for index in 1..=5 {
        assert_eq!(arrival(send(&mut network, at(0), A, B)), at(10 + index));
    }

    // The other direction has its own bandwidth, and a pause empties the queue.
    assert_eq!(arrival(send(&mut network, at(0), B, A)), at(11));
    assert_eq!(arrival(send(&mut network, at(100), A, B)), at(111));
}

#[test]
fn a_full_queue_loses_messages() {
    let options =
        LinkOptions { bandwidth: Some(100_000), queue_bytes: Some(250), ..LinkOptions::default() };
    let mut network = network(options);

    // 100 and 200 bytes wait; a third message does not fit into 250.
    assert_eq!(arrival(send(&mut network, at(0), A, B)), at(1));
    assert_eq!(arrival(send(&mut network, at(0), A, B)), at(2));
    assert_eq!(send(&mut network, at(0), A, B).outcome, SendOutcome::Lost(LossReason::QueueFull));

    // Half of the first has left: 150 bytes wait, and 100 more fit.
    let later = Instant::from_nanos(500_000);
    assert_eq!(arrival(send(&mut network, later, A, B)), at(3));

    // An idle link takes even a message larger than the queue.
    let large = Envelope { from: A, to: B, kind: "large", size: 1_000 };
    assert_eq!(arrival(network.send(at(50), large)), at(60));
}
