//! Two ends of a connection on a network that loses, duplicates and reorders segments.

use elara_base::primitives::random::Purpose;

use super::*;

const ID: ConnectionId = ConnectionId { opener: NodeId(0), number: 7 };

/// Two ends, and a network that loses, duplicates and reorders segments.
struct TestConnection {
    ends: [Connection; 2],
    in_flight: Vec<(usize, Segment)>,
    arrived: [Vec<u8>; 2],
    now: LocalTime,
}

impl TestConnection {
    fn new() -> Self {
        let ends = [Connection::open(ID, 80), Connection::half_open(ID, LocalTime::ZERO)];
        let (in_flight, arrived) = (Vec::new(), [Vec::new(), Vec::new()]);
        Self { ends, in_flight, arrived, now: LocalTime::ZERO }
    }

    fn step(&mut self, random: &mut Stream, loss: u64) {
        self.now = self.now + Duration::from_millis(1);
        for (index, end) in self.ends.iter_mut().enumerate() {
            end.retransmit(self.now);
            while let Some(segment) = end.next(self.now) {
                if random.below(100) >= loss {
                    self.in_flight.push((1 - index, segment.clone()));
                }
                if random.below(100) < loss / 2 {
                    self.in_flight.push((1 - index, segment));
                }
            }
        }
        if !self.in_flight.is_empty() && random.below(3) > 0 {
            let index = random.below(self.in_flight.len() as u64) as usize;
            let (to, segment) = self.in_flight.swap_remove(index);
            let bytes = self.ends[to].receive(segment, self.now);
            self.ends[to].on_read(bytes.len());
            self.arrived[to].extend(bytes);
        }
    }
}

#[test]
fn all_bytes_arrive_once_and_in_order() {
    for seed in 0..30 {
        let mut random = Stream::new(seed, Purpose::Node, 0, 0);
        let (mut pair, mut written) = (TestConnection::new(), [Vec::new(), Vec::new()]);
        for round in 0..40_000_u32 {
            let writer = random.below(2) as usize;
            if round < 2_000 && random.below(10) == 0 {
                let bytes: Vec<u8> =
                    (0..random.below(40)).map(|index| index as u8 ^ round as u8).collect();
                pair.ends[writer].write(&bytes);
                written[writer].extend(bytes);
            }
            if round == 2_000 {
                pair.ends.iter_mut().for_each(Connection::close);
            }
            pair.step(&mut random, 20);
        }
        assert_eq!(pair.arrived[1], written[0], "seed {seed}");
        assert_eq!(pair.arrived[0], written[1], "seed {seed}");
        assert!(pair.ends.iter().all(Connection::is_finished), "seed {seed}: {:?}", pair.ends);
    }
}

#[test]
fn a_lost_window_update_only_delays_the_writer() {
    let (mut pair, mut random) = (TestConnection::new(), Stream::new(1, Purpose::Node, 0, 0));
    let (now, [writer, reader]) = (pair.now, &mut pair.ends);
    writer.receive(reader.next(now).expect("it accepts"), now);
    writer.write(&vec![1; WINDOW as usize]);
    let unread = reader.receive(writer.next(now).expect("it sends"), now);
    writer.receive(reader.next(now).expect("it acknowledges"), now);
    writer.write(&[2]);
    reader.on_read(unread.len());
    reader.next(now).expect("it updates the window, which is lost");
    (0..1_000).for_each(|_| pair.step(&mut random, 0));
    assert_eq!(pair.arrived[1], [2]);
}

#[test]
fn a_duplicate_of_the_request_does_not_deliver_the_data_again() {
    let TestConnection { ends: [mut client, mut server], now, .. } = TestConnection::new();
    client.receive(server.next(now).expect("it accepts"), now);
    client.write(b"once");
    let data = client.next(now).expect("it sends");
    assert!(!server.is_reset_by(&data));
    assert!(Connection::half_open(ID, now + Duration::from_millis(1)).is_reset_by(&data));
}

#[test]
fn the_window_limits_unread_data() {
    let mut pair = TestConnection::new();
    let data = vec![1; 2 * WINDOW as usize];
    pair.ends[0].write(&data);
    let mut arrived = 0;
    for _ in 0..3_000 {
        pair.now = pair.now + Duration::from_millis(1);
        for index in 0..2 {
            pair.ends[index].retransmit(pair.now);
            while let Some(segment) = pair.ends[index].next(pair.now) {
                let bytes = pair.ends[1 - index].receive(segment, pair.now);
                arrived += bytes.len();
            }
        }
    }
    assert_eq!(arrived, WINDOW as usize);
    assert_eq!(pair.ends[0].room(), 0);
}
