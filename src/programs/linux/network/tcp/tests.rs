//! Two nodes on a network that loses, duplicates and reorders segments.

use std::net::SocketAddr;
use std::time::Duration;

use elara_base::primitives::random::Purpose;
use elara_tcp::connection;
use nix::libc::{self, IPPROTO_TCP, SOL_SOCKET};

use super::*;
use crate::errno::{ECONNRESET, ETIMEDOUT, Result};
use crate::network::address_of;
use crate::network::common::{MemoryBudget, SocketKind};

const CLIENT: usize = 0;
const SERVER: usize = 1;

struct Pair {
    nodes: [Tcp; 2],
    /// The socket of each node. That of the server is its listener until it has accepted.
    sockets: [SocketId; 2],
    in_flight: Vec<(usize, TcpSegment)>,
    /// All segments that were sent.
    history: Vec<(usize, TcpSegment)>,
    /// The share of the segments that is lost, in percent. Half as many are duplicated.
    loss: u64,
    random: Stream,
    now: LocalTime,
}

fn node(index: usize, seed: u64) -> (Tcp, SocketId) {
    let host = IpHost { node: NodeId(index as u32), nodes: 2, moves: 0 };
    let mut tcp = Tcp::new(host, Stream::new(seed, Purpose::Node, index as u64, 0));
    let kind =
        SocketKind { domain: libc::AF_INET, socket_type: libc::SOCK_STREAM, protocol: IPPROTO_TCP };
    let id = tcp.add(SocketCommon::new(kind, &MemoryBudget::default()));
    (tcp, id)
}

impl Pair {
    fn connecting(seed: u64, loss: u64) -> Self {
        let [(mut client, socket), (mut server, listener)] =
            [CLIENT, SERVER].map(|side| node(side, seed));

        let address = SocketAddr::from((address_of(NodeId(1)), 80));
        server.bind(listener, address).unwrap();
        server.listen(listener, 8).unwrap();
        client.connect(socket, address).unwrap();

        Self {
            nodes: [client, server],
            sockets: [socket, listener],
            in_flight: Vec::new(),
            history: Vec::new(),
            loss,
            random: Stream::new(seed, Purpose::Node, 2, 0),
            now: LocalTime::ZERO,
        }
    }

    fn connected(seed: u64, loss: u64) -> Self {
        let mut pair = Self::connecting(seed, loss);
        loop {
            pair.take_turn(1);
            if let Some(id) = pair.end(SERVER).backlog.as_mut().unwrap().queue.pop_front() {
                pair.sockets[SERVER] = id;
                pair.end(SERVER).owner = Owner::Socket;
                return pair;
            }
        }
    }

    fn end(&mut self, side: usize) -> &mut Endpoint {
        self.nodes[side].endpoint(self.sockets[side])
    }

    fn change<T>(
        &mut self,
        side: usize,
        change: impl FnOnce(&mut connection::Connection) -> T,
    ) -> T {
        let result = change(self.end(side).connected());
        self.nodes[side].after_change(self.sockets[side]);
        result
    }

    fn write(&mut self, side: usize, bytes: &[u8]) {
        self.change(side, |connection| connection.sender.write(bytes));
    }

    fn read(&mut self, side: usize) -> Vec<u8> {
        let bytes = self.end(side).connected().receiver.peek(0, usize::MAX);
        self.change(side, |connection| connection.consume(bytes.len()));
        bytes
    }

    fn set_option(&mut self, side: usize, level: i32, name: i32, value: i32) {
        self.end(side).common.set_option(level, name, &value.to_le_bytes()).unwrap();
        let is_remote = true;
        let has_linux_backoff = false;
        let settings = self.end(side).settings(is_remote, has_linux_backoff);
        self.change(side, |connection| connection.settings = settings);
    }

    /// Lets time pass, sends the output of both nodes, and delivers one random segment.
    fn take_turn(&mut self, milliseconds: u64) {
        self.now = self.now + Duration::from_millis(milliseconds);
        for node in &mut self.nodes {
            node.advance(self.now);
            for (to, packet) in node.take_output(self.now) {
                let IpPayload::Segment(segment) = packet.0 else { panic!("TCP sends segments") };
                let is_lost = self.random.below(100) < self.loss;
                let copies =
                    if is_lost { 0 } else { 1 + usize::from(self.random.below(200) < self.loss) };
                let sent = (to.index(), *segment);
                self.in_flight.extend(std::iter::repeat_n(sent.clone(), copies));
                self.history.push(sent);
            }
        }

        if !self.in_flight.is_empty() {
            let index = self.random.below(self.in_flight.len() as u64) as usize;
            let (to, segment) = self.in_flight.swap_remove(index);
            self.nodes[to].receive(segment, self.now);
        }
    }

    fn run(&mut self, seconds: u64) {
        for _ in 0..100 * seconds {
            self.take_turn(10);
        }
    }

    fn error(&mut self, side: usize) -> Result {
        self.end(side).common.take_error()
    }

    fn assert_times_out_after(&mut self, seconds: u64) {
        self.run(seconds - 1);
        assert_eq!(self.error(CLIENT), Ok(()));
        self.run(2);
        assert_eq!(self.error(CLIENT), Err(ETIMEDOUT));
    }
}

#[test]
fn all_bytes_arrive_once_and_in_order_and_nothing_is_left() {
    for seed in 0..20 {
        let mut pair = Pair::connected(seed, 20);
        pair.set_option(SERVER, SOL_SOCKET, libc::SO_RCVBUF, 1 << (10 + seed % 8));
        let mut written = [vec![], vec![]];
        let mut arrived = [vec![], vec![]];

        for round in 0..100_000_u64 {
            let side = pair.random.below(2) as usize;
            if round < 400 {
                let count = pair.random.below(if round % 100 == 0 { 100_000 } else { 40 });
                let bytes: Vec<u8> = (0..count).map(|index| (index ^ round) as u8).collect();
                pair.write(side, &bytes);
                written[side].extend(bytes);
            } else if round == 400 {
                for side in [CLIENT, SERVER] {
                    pair.change(side, connection::Connection::close);
                }
            } else if [CLIENT, SERVER].iter().all(|&side| pair.end(side).connected().has_ended()) {
                break;
            }

            arrived[side].extend(pair.read(side));
            pair.take_turn(5);
        }

        for side in [CLIENT, SERVER] {
            arrived[side].extend(pair.read(side));
            assert!(arrived[side] == written[1 - side], "seed {seed}");
            pair.nodes[side].close(pair.sockets[side]);
        }

        // After TIME-WAIT, only the listener is left.
        pair.run(70);
        assert_eq!(pair.nodes.each_ref().map(|tcp| tcp.endpoints.len()), [0, 1], "seed {seed}");
        assert!(pair.nodes.iter().all(|tcp| tcp.routes.is_empty() && tcp.timers.is_empty()));
    }
}

#[test]
fn a_request_and_its_response_are_two_segments() {
    let mut pair = Pair::connected(1, 0);
    pair.history.clear();

    for side in [CLIENT, SERVER].repeat(10) {
        pair.write(side, b"hello");
        pair.take_turn(1);
        assert_eq!(pair.read(1 - side), b"hello");
    }

    assert_eq!(pair.history.len(), 20);
}

#[test]
fn a_connection_survives_a_long_zero_window_and_a_lost_window_update() {
    let mut pair = Pair::connected(1, 0);
    pair.write(CLIENT, &vec![1; 300 << 10]);
    pair.run(1_000);
    assert_eq!(pair.read(SERVER).len(), 256 << 10);

    pair.loss = 100;
    pair.take_turn(1);
    pair.loss = 0;
    pair.run(2);
    assert_eq!(pair.read(SERVER).len(), 44 << 10);
}

#[test]
fn late_duplicates_do_not_deliver_a_request_again() {
    let mut pair = Pair::connected(1, 0);
    pair.write(CLIENT, b"once");
    pair.run(1);

    pair.nodes[SERVER].close(pair.sockets[SERVER]);
    for (to, segment) in pair.history.clone() {
        pair.nodes[to].receive(segment, pair.now);
    }

    pair.run(2);
    assert_eq!(pair.nodes[SERVER].endpoints.len(), 1, "only the listener is left");
}

#[test]
fn a_restarted_node_resets_the_connection() {
    let mut pair = Pair::connected(1, 0);
    let (restarted, _) = node(SERVER, 2);
    pair.nodes[SERVER] = restarted;

    pair.write(CLIENT, b"hello");
    pair.run(1);

    assert_eq!(pair.error(CLIENT), Err(ECONNRESET));
}

#[test]
fn a_reset_that_overtakes_the_last_response_waits_for_it() {
    let mut pair = Pair::connected(1, 0);
    pair.write(CLIENT, b"unread");
    pair.run(1);

    pair.write(SERVER, b"too long");
    pair.nodes[SERVER].close(pair.sockets[SERVER]);

    // Hold the response and the reset back, and deliver them in reverse order.
    pair.history.clear();
    pair.loss = 100;
    pair.take_turn(1);
    for (to, segment) in pair.history.drain(..).rev() {
        pair.nodes[to].receive(segment, pair.now);
    }

    pair.loss = 0;
    pair.run(1);
    assert_eq!(pair.read(CLIENT), b"too long");
    assert_eq!(pair.error(CLIENT), Err(ECONNRESET));
}

#[test]
fn a_connection_to_a_silent_peer_times_out_when_it_would_in_linux() {
    Pair::connecting(1, 100).assert_times_out_after(127);
    let partitioned = || Pair { loss: 100, ..Pair::connected(1, 0) };

    let mut writing = partitioned();
    writing.write(CLIENT, b"hello");
    writing.assert_times_out_after(925);

    let mut with_user_timeout = partitioned();
    with_user_timeout.set_option(CLIENT, IPPROTO_TCP, libc::TCP_USER_TIMEOUT, 5_000);
    with_user_timeout.write(CLIENT, b"hello");
    with_user_timeout.assert_times_out_after(5);
}

#[test]
fn keepalive_ends_only_a_connection_whose_peer_is_silent() {
    for loss in [0, 100] {
        let mut pair = Pair { loss, ..Pair::connected(1, 0) };
        pair.set_option(CLIENT, SOL_SOCKET, libc::SO_KEEPALIVE, 1);
        pair.set_option(CLIENT, IPPROTO_TCP, libc::TCP_KEEPIDLE, 10);
        pair.set_option(CLIENT, IPPROTO_TCP, libc::TCP_KEEPINTVL, 2);

        if loss == 100 {
            pair.assert_times_out_after(10 + 9 * 2);
        } else {
            pair.run(100);
            assert_eq!(pair.end(CLIENT).phase(), Phase::Open);
        }
    }
}
