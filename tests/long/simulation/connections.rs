//! A message belongs to the connection that its sender knew.
//!
//! Random nodes send, close connections and wait for their disks, under generated faults and
//! searches. Each keeps the account of a socket for each peer, and asserts what two real sockets
//! guarantee: a socket has one partner, and reads a prefix of what that partner has written.

use std::collections::{BTreeMap, BTreeSet};

use elara::prelude::*;
use elara::run::{RunOptions, run_on};
use proptest::prelude::any;
use proptest::sample::{select, subsequence};

use crate::sample::sample;

/// A socket's random name.
type SocketId = u64;

#[derive(Debug)]
struct Socket {
    id: SocketId,
    partner: Option<SocketId>,
    written: u64,
    read: u64,
}

/// Its variant has the name by which elara once knew its own handshake.
#[derive(Clone, Debug, Hash)]
enum Segment {
    Hello { socket: SocketId, partner: Option<SocketId>, number: u64 },
    Unconnected,
}

#[derive(Debug, Default)]
struct Host {
    /// One input in this many closes a connection.
    closes: Option<u64>,
    journal: Option<Journal>,
    sockets: BTreeMap<NodeId, Socket>,
    /// The sockets of peers from which it has read.
    partners: BTreeSet<SocketId>,
    inputs: u64,
}

impl Host {
    fn write(&mut self, to: NodeId, ctx: &mut Context<'_, Self>) {
        let Some(socket) = self.sockets.get_mut(&to) else {
            return ctx.send(to, Segment::Unconnected);
        };
        let Socket { id, partner, written, .. } = *socket;
        ctx.send(to, Segment::Hello { socket: id, partner, number: written });
        socket.written += 1;
    }

    /// Its last inputs close nothing, so that all connections can come to work.
    fn act_at_random(&mut self, ctx: &mut Context<'_, Self>) {
        self.inputs += 1;
        let peers: Vec<NodeId> = ctx.peers().collect();
        let peer = ctx.random().one_of(&peers);
        if ctx.random().one_in(8) {
            let journal = self.journal.as_mut().unwrap();
            journal.append(&mut ctx.disk(), b"busy").unwrap();
            journal.sync(&mut ctx.disk()).unwrap();
        }
        if self.inputs < 500 && self.closes.is_some_and(|closes| ctx.random().one_in(closes)) {
            ctx.disconnect(peer);
            self.sockets.remove(&peer);
        }
        if ctx.random().one_in(2) {
            self.write(peer, ctx);
        }
    }
}

impl Node for Host {
    type Message = Segment;
    type Timer = ();

    fn on_start(&mut self, ctx: &mut Context<'_, Self>) {
        self.journal = Some(Journal::open(&mut ctx.disk(), "log").unwrap().0);
        self.on_timer((), ctx);
    }

    fn on_timer(&mut self, (): (), ctx: &mut Context<'_, Self>) {
        for peer in ctx.peers() {
            self.write(peer, ctx);
        }
        self.act_at_random(ctx);
        ctx.set_timer((), Duration::from_millis(100));
    }

    fn on_link(&mut self, peer: NodeId, state: LinkState, ctx: &mut Context<'_, Self>) {
        self.sockets.remove(&peer);
        if state == LinkState::Up {
            let id = ctx.random().word();
            self.sockets.insert(peer, Socket { id, partner: None, written: 0, read: 0 });
        }
        self.act_at_random(ctx);
    }

    fn on_message(&mut self, from: NodeId, segment: Segment, ctx: &mut Context<'_, Self>) {
        let Segment::Hello { socket: sender, partner, number } = segment else {
            panic!("it was sent without a connection");
        };
        let socket = self.sockets.get_mut(&from).expect("it arrives without a connection");
        if socket.partner.is_none() {
            assert!(self.partners.insert(sender), "an earlier socket has read from that one");
        }
        assert_eq!(*socket.partner.get_or_insert(sender), sender, "a socket has two partners");
        assert_eq!(partner.unwrap_or(socket.id), socket.id, "it is meant for another socket");
        assert_eq!(number, socket.read, "a gap");
        socket.read += 1;
        self.act_at_random(ctx);
    }
}

fn hosts(count: usize, closes: Option<u64>) -> Cluster<Host> {
    Cluster::of(count, move |_| Host { closes, ..Host::default() }).ordered_links()
}

#[test]
fn connections_behave_as_pairs_of_sockets() {
    let faults = vec![Fault::Crash, Fault::PowerFailure, Fault::Shutdown, Fault::SlowDisk];
    let worlds = sample((
        any::<u32>(),
        2..=4_usize,
        select(&[None, Some(4), Some(40)][..]),
        subsequence(faults.clone(), 0..=faults.len()),
        select(&["1ms", "30ms", "150ms"][..]),
        select(&["100us", "10ms"][..]),
    ));

    let mut is_stepped = BTreeSet::new();
    for world in worlds.take(effort::sample_size(300, 10_000)) {
        let (seed, count, closes, faults, delay, sync) = world.clone();
        let cluster = hosts(count, closes)
            .survives(faults)
            .set(format!(r#"network.delay={{"uniform": ["100us", "{delay}"]}}"#))
            .set(format!("disk.sync={sync}"))
            .eventually("all-read", move |hosts| {
                let readers = |host: &Host| host.sockets.values().filter(|it| it.read > 0).count();
                hosts.iter().all(|host| readers(host) == count - 1)
            });

        let scenario = Scenario { seed: seed.into(), ..cluster.scenario() };
        let run = run_on(&cluster, &scenario, &RunOptions::default()).unwrap();
        assert!(!run.fails(), "{world:?}: {run}");
        is_stepped.insert(run.exposure.steps > 0);
    }
    assert_eq!(is_stepped.len(), 2);
}

#[test]
fn counterexamples_show_each_up_and_down_and_the_nodes_own_hello() {
    let failure = |cluster: Cluster<Host>| support::failure_of(|| cluster.expect_ok(1..=50));

    let reopened =
        hosts(2, None).always("one", |hosts| hosts.iter().all(|it| it.partners.len() < 2));
    let message = failure(reopened);
    assert!(message.contains("(`Up`)") && message.contains("receives Hello {"), "{message}");

    let is_open = |host: &Host| host.partners.is_empty() || !host.sockets.is_empty();
    let message = failure(hosts(2, None).always("open", move |hosts| hosts.iter().all(is_open)));
    assert!(message.contains("is broken (`Down`)"), "{message}");
}
