//! quorum-kv: a key-value store without a leader, like Dynamo and Riak.
//!
//! Every node has every key, and a client may ask any of them. That node coordinates the request in
//! two rounds, each of which ends when a majority has answered:
//!
//! ```text
//!   client -- request --> coordinator -- read --> all replicas:  merge what a majority has
//!                                     -- write -> all replicas:  store the result, also a read's
//!          <-- answer --
//! ```
//!
//! Any two majorities share a node, so each request sees the writes of earlier ones. There are two
//! kinds of objects, because there are two ways to handle concurrent writes. In a *register*, the
//! last write wins: a [Lamport clock](elara_patterns::lamport_clock) says which one that is. In a
//! *cart*, no write may be lost: [version vectors](elara_patterns::version_vector) detect
//! concurrent versions, and the next client merges them.
//!
//! A deleted register becomes a *tombstone*, which is merged like a value. It stays for ever: a
//! node cannot know that no replica and no message in flight still has an older value
//! ([`tombstone_retention`](elara_patterns::tombstone_retention)).
//!
//! `coordinator` runs the two rounds, `replica` stores the objects of one node, and `object` merges
//! them.

pub mod ablations;
mod coordinator;
pub mod description;
pub mod object;
pub mod replica;

use std::time::Duration;

use elara_base::claim::Claim;
use elara_base::claim::versioning::Stamp;
use elara_base::history::{Value, functions};
use elara_base::node::context::Context;
use elara_base::node::disk::DiskResult;
use elara_base::node::{Message, Node, Reply, Request};
use elara_base::primitives::ids::{LogIndex, NodeId};
use elara_base::primitives::sorted::SortedMap;
use elara_base::primitives::text::Text;
use elara_base::primitives::time::{WallReading, WallTime};
use elara_patterns::lamport_clock::{LamportClock, Timestamp};
use elara_patterns::majority_quorum::majority;

use crate::components::codec::MESSAGE_HEADER_BYTES;
use crate::components::storage::{READ_RETRY_INTERVAL, ReadAttempts, stop_on_failure};
use crate::quorum_kv::coordinator::{PendingRequest, ReplicaResponse};
use crate::quorum_kv::object::{Key, Object};
use crate::quorum_kv::replica::{Replica, TombstoneRule};

/// The settings of a node.
#[derive(Clone, Copy, Debug)]
pub struct Settings {
    /// How long a request may wait for a majority.
    pub request_deadline: Duration,
    /// The interval of anti-entropy, in which a node compares its objects with those of another
    /// one.
    pub anti_entropy_interval: Duration,
}

/// The rules that an ablation may replace; the defaults are sound.
#[derive(Clone, Copy)]
pub struct Parts {
    /// The number of replicas that end a round (R and W), given the number of nodes (N).
    pub quorum: fn(usize) -> usize,
    /// Whether a replica keeps a tombstone of this age.
    pub keeps_tombstone: TombstoneRule,
    /// The timestamp of a write.
    pub timestamp: fn(&mut LamportClock, WallReading) -> Timestamp,
    /// A timestamp as checkers and reports see it.
    pub stamp: fn(Timestamp) -> Stamp,
    /// Writes a new version of a cart: see [`object::write_cart`].
    pub write_cart: fn(local: Option<&Object>, read: Option<&Object>, Value, Timestamp) -> Object,
}

impl Default for Parts {
    fn default() -> Self {
        Self {
            quorum: majority,
            keeps_tombstone: |_| true,
            timestamp: |clock, _| clock.tick(),
            stamp: |at| Stamp { wall: WallTime::ZERO, counter: at.counter },
            write_cart: object::write_cart,
        }
    }
}

/// A message between two nodes.
#[derive(Clone, Debug, Hash)]
pub enum QuorumMessage {
    /// Requests an object. The number is the coordinator's id for the request; the response repeats
    /// it.
    Read(u64, Key),
    /// The object, if the replica has one.
    Found(u64, Option<Object>),
    /// Merges this state into the object.
    Write(u64, Key, Object),
    /// The write is durable on the replica.
    Written(u64),
    /// Anti-entropy: the digests of all objects of the sender. The receiver returns its objects
    /// that differ.
    Compare(Vec<(Key, u64)>),
    /// An object that differs from the receiver's.
    Differs(Key, Object),
}

impl Message for QuorumMessage {
    fn size(&self) -> usize {
        let content = match self {
            Self::Found(_, Some(object)) | Self::Write(_, _, object) | Self::Differs(_, object) => {
                object.size()
            }
            Self::Compare(digests) => 24 * digests.len(),
            Self::Read(..) | Self::Found(_, None) | Self::Written(_) => 0,
        };
        MESSAGE_HEADER_BYTES + content
    }
}

/// The purpose of a timer.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub enum Timer {
    /// Retransmits unanswered requests, and checks their deadlines.
    Retry,
    /// Compares the objects with those of another node.
    AntiEntropy,
    /// Retries to read the disk at the start.
    RetryRead,
}

/// A node of quorum-kv.
pub struct QuorumKv {
    settings: Settings,
    parts: Parts,
    /// `None` until the disk has been read.
    replica: Option<Replica>,
    read_attempts: ReadAttempts,
    clock: LamportClock,
    requests: SortedMap<u64, PendingRequest>,
    /// Starts at a random value, so that responses to an earlier incarnation match no request.
    last_request_id: u64,
    last_anti_entropy_peer: NodeId,
}

type Ctx<'a> = Context<'a, QuorumKv>;

impl QuorumKv {
    /// A node that has not started yet.
    #[must_use]
    pub const fn new(id: NodeId, settings: Settings, parts: Parts) -> Self {
        Self {
            settings,
            parts,
            replica: None,
            read_attempts: ReadAttempts::NONE,
            clock: LamportClock::new(id),
            requests: SortedMap::new(),
            last_request_id: 0,
            last_anti_entropy_peer: id,
        }
    }

    /// Loads the objects from the disk, and starts anti-entropy. After a read error it retries
    /// later.
    fn start(&mut self, ctx: &mut Ctx<'_>) {
        match self.read_attempts.result(Replica::open(self.parts.keeps_tombstone, ctx.machine())) {
            Ok(Some(replica)) => {
                // This system has no log.
                ctx.claim(Claim::Recovered { last: LogIndex(0), applied: LogIndex(0), state: 0 });

                // New timestamps must be greater than those from before the restart.
                for seen in replica.timestamps() {
                    self.clock.observe(seen);
                }
                self.replica = Some(replica);
                // Without the top bit, counting up from here cannot overflow.
                self.last_request_id = ctx.random().word() >> 1;
                ctx.set_timer(Timer::AntiEntropy, self.settings.anti_entropy_interval);
            }
            Ok(None) => ctx.set_timer(Timer::RetryRead, READ_RETRY_INTERVAL),
            Err(error) => stop_on_failure(Err(error), ctx.machine()),
        }
    }

    /// Sends all digests to the next peer in turn, so that this replica catches up on writes that
    /// it missed.
    fn run_anti_entropy(&mut self, ctx: &mut Ctx<'_>) {
        ctx.set_timer(Timer::AntiEntropy, self.settings.anti_entropy_interval);

        let last = self.last_anti_entropy_peer;
        let next = ctx.peers().find(|node| *node > last).or_else(|| ctx.peers().next());
        let Some(next) = next else { return };
        let Some(replica) = &mut self.replica else { return };

        // This drops nothing, unless an ablation lets tombstones expire.
        replica.drop_tombstones(ctx.machine());
        self.last_anti_entropy_peer = next;
        ctx.send(next, QuorumMessage::Compare(replica.digests()));
    }

    /// Serves another node's request as a replica, or passes a response to the coordinator. Until
    /// the disk has been read, all messages are ignored.
    fn handle_message(
        &mut self,
        from: NodeId,
        message: QuorumMessage,
        ctx: &mut Ctx<'_>,
    ) -> DiskResult {
        let Some(replica) = &mut self.replica else { return Ok(()) };
        match message {
            QuorumMessage::Read(id, key) => {
                ctx.send(from, QuorumMessage::Found(id, replica.get(&key).cloned()));
            }
            QuorumMessage::Write(id, key, object) => {
                replica.merge(&key, &object, ctx.machine())?;
                ctx.send(from, QuorumMessage::Written(id));
            }
            QuorumMessage::Compare(digests) => {
                for (key, object) in replica.differing_from(&digests) {
                    ctx.send(from, QuorumMessage::Differs(key.clone(), object.clone()));
                }
            }
            QuorumMessage::Differs(key, object) => replica.merge(&key, &object, ctx.machine())?,
            QuorumMessage::Found(id, object) => {
                return self.on_response(id, from, ReplicaResponse::Found(object), ctx);
            }
            QuorumMessage::Written(id) => {
                return self.on_response(id, from, ReplicaResponse::Written, ctx);
            }
        }
        Ok(())
    }
}

impl Node for QuorumKv {
    type Message = QuorumMessage;
    type Timer = Timer;

    fn on_start(&mut self, ctx: &mut Ctx<'_>) {
        ctx.claim(Claim::Recovering);
        self.start(ctx);
    }

    fn on_message(&mut self, from: NodeId, message: QuorumMessage, ctx: &mut Ctx<'_>) {
        let result = self.handle_message(from, message, ctx);
        stop_on_failure(result, ctx.machine());
    }

    fn on_timer(&mut self, timer: Timer, ctx: &mut Ctx<'_>) {
        match timer {
            Timer::Retry => self.on_retry_timer(ctx),
            Timer::AntiEntropy => self.run_anti_entropy(ctx),
            Timer::RetryRead => self.start(ctx),
        }
    }

    fn on_request(&mut self, request: Request, ctx: &mut Ctx<'_>) {
        let name = request.operation.key.clone();
        let key = match request.operation.function.as_ref() {
            functions::READ | functions::WRITE | functions::DELETE => Key::Register(name),
            object::ITEMS | object::ADD => Key::Cart(name),
            _ => return ctx.reply(request.token, Reply::Fail("malformed operation")),
        };
        if self.replica.is_none() {
            return ctx.reply(request.token, Reply::Refused("reading-its-disk"));
        }

        let result = self.coordinate(request, key, ctx);
        stop_on_failure(result, ctx.machine());
    }

    /// The objects, the version vectors of carts, and the clock, as short texts for animations.
    fn variables(&self) -> Vec<(&'static str, Vec<Text>)> {
        let stamp = self.parts.stamp;
        let objects = self.replica.iter().flat_map(Replica::objects).map(|(key, object)| {
            let (Key::Register(name) | Key::Cart(name)) = key;
            let value = object::contents(Some(object));
            Text::from(format!("k{name} = {value}, timestamp {}", stamp(object.timestamp())))
        });
        let mut variables = vec![("objects", objects.collect())];

        for (_, object) in self.replica.iter().flat_map(Replica::objects) {
            if let Object::Siblings(siblings, _) = object {
                let counters = siblings.vector().counters();
                let counters = counters.map(|dot| format!("{}: {}", dot.node, dot.number).into());
                variables.push(("vector", counters.collect()));
            }
        }

        // The counter is unused if timestamps come from the wall clock.
        let clock = stamp(self.clock.last());
        if clock.wall == WallTime::ZERO {
            variables.push(("clock", vec![Text::from(clock.to_string())]));
        }
        variables
    }

    fn waits_for(&self) -> String {
        match (&self.replica, self.requests.len()) {
            (None, _) => "its disk".to_owned(),
            (_, 0) => "clients".to_owned(),
            (_, waiting) => format!("a majority, for {waiting} requests"),
        }
    }
}
