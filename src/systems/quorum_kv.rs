//! quorum-kv: a key-value store without a leader, like Dynamo and Riak.
//!
//! Every node has every key, and a client may ask any of them. That node coordinates the request in two rounds, each of which
//! ends when a majority has answered:
//!
//! ```text
//!   client -- request --> coordinator -- read --> all replicas:  merge what a majority has
//!                                     -- write -> all replicas:  store the result, also that of a read
//!          <-- answer --
//! ```
//!
//! Any two majorities share a node, so each request sees the writes of earlier ones. There are two kinds of objects, because
//! there are two ways to handle concurrent writes. In a *register*, the last write wins: a [Lamport
//! clock](crate::patterns::lamport_clock) says which one that is. In a *cart*, no write may be lost: [version
//! vectors](crate::patterns::version_vector) detect concurrent versions, and the next client merges them.
//!
//! This file contains the coordinator. `replica` stores the objects of one node, and `object` merges them.

pub mod ablations;
pub mod description;
pub mod object;
pub mod replica;

use std::time::Duration;

use crate::claim::Claim;
use crate::claim::versioning::{Stamp, Versioning};
use crate::components::codec::MESSAGE_HEADER_BYTES;
use crate::components::storage::{READ_RETRY_INTERVAL, ReadAttempts, stop_on_failure};
use crate::history::{Operation, Value, functions};
use crate::kernel::ids::{LogIndex, NodeId, RequestId};
use crate::kernel::sorted::{SortedMap, SortedSet};
use crate::kernel::time::{LocalTime, WallReading, WallTime};
use crate::node::context::Context;
use crate::node::disk::DiskResult;
use crate::node::note::Note;
use crate::node::{Message, Node, Reply, ReplyToken, Request};
use crate::patterns::lamport_clock::{LamportClock, Timestamp};
use crate::patterns::majority_quorum::majority;
use crate::quorum_kv::object::{Key, Object, merge_replicas};
use crate::quorum_kv::replica::Replica;

const RETRY_INTERVAL: Duration = Duration::from_millis(50);

/// The settings of a node.
#[derive(Clone, Copy, Debug)]
pub struct Settings {
    /// How long a request may wait for a majority.
    pub request_deadline: Duration,
    /// The interval of anti-entropy, in which a node compares its objects with those of another one.
    pub anti_entropy_interval: Duration,
}

/// The rules that an ablation may replace; the defaults are sound.
#[derive(Clone, Copy)]
pub struct Parts {
    /// The timestamp of a write.
    pub timestamp: fn(&mut LamportClock, WallReading) -> Timestamp,
    /// Writes a new version of a cart: see [`object::write_cart`].
    pub write_cart: fn(local: Option<&Object>, read: Option<&Object>, Value, Timestamp) -> Object,
}

impl Default for Parts {
    fn default() -> Self {
        Self { timestamp: |clock, _| clock.tick(), write_cart: object::write_cart }
    }
}

/// A message between two nodes.
#[derive(Clone, Debug, Hash)]
pub enum QuorumMessage {
    /// Requests an object. The number is the coordinator's id for the request; the response repeats it.
    Read(u64, Key),
    /// The object, if the replica has one.
    Found(u64, Option<Object>),
    /// Merges this state into the object.
    Write(u64, Key, Object),
    /// The write is durable on the replica.
    Written(u64),
    /// Anti-entropy: the digests of all objects of the sender. The receiver returns its objects that differ.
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

struct PendingRequest {
    request: RequestId,
    client: ReplyToken,
    operation: Operation,
    key: Key,
    /// The merged objects of the replicas that have answered.
    object: Option<Object>,
    round: Round,
    /// The replicas that have answered in this round.
    responded: SortedSet<NodeId>,
    deadline: LocalTime,
}

#[derive(Clone, Debug, PartialEq, Eq)]
enum Round {
    Reading,
    /// Holds the result for the client.
    Writing(Value),
}

enum ReplicaResponse {
    Found(Option<Object>),
    Written,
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

    fn start(&mut self, ctx: &mut Ctx<'_>) {
        match self.read_attempts.result(Replica::open(ctx.machine())) {
            Ok(Some(replica)) => {
                // This system has no log.
                ctx.claim(Claim::Recovered { last: LogIndex(0), applied: LogIndex(0), state: 0 });
                replica.timestamps().for_each(|seen| self.clock.observe(seen));
                self.replica = Some(replica);
                self.last_request_id = ctx.random().word() >> 1;
                ctx.set_timer(Timer::AntiEntropy, self.settings.anti_entropy_interval);
            }
            Ok(None) => ctx.set_timer(Timer::RetryRead, READ_RETRY_INTERVAL),
            Err(error) => stop_on_failure(Err(error), ctx.machine()),
        }
    }

    /// Starts the read round, with the local replica as the first response.
    fn coordinate(&mut self, request: Request, key: Key, ctx: &mut Ctx<'_>) -> DiskResult {
        let Some(replica) = &self.replica else { return Ok(()) };
        self.last_request_id += 1;
        let pending = PendingRequest {
            request: request.id,
            client: request.token,
            operation: request.operation,
            object: replica.get(&key).cloned(),
            round: Round::Reading,
            responded: SortedSet::from([ctx.id()]),
            deadline: ctx.now() + self.settings.request_deadline,
            key,
        };
        if self.requests.is_empty() {
            ctx.set_timer(Timer::Retry, RETRY_INTERVAL);
        }
        self.requests.insert(self.last_request_id, pending);
        self.send_round(self.last_request_id, ctx);
        self.advance(self.last_request_id, ctx)
    }

    /// Sends the request of this round to all replicas that have not answered it.
    fn send_round(&self, id: u64, ctx: &mut Ctx<'_>) {
        let Some(pending) = self.requests.get(&id) else { return };
        let message = match (&pending.round, &pending.object) {
            (Round::Writing(_), Some(object)) => {
                QuorumMessage::Write(id, pending.key.clone(), object.clone())
            }
            _ => QuorumMessage::Read(id, pending.key.clone()),
        };
        for node in ctx.peers().filter(|node| !pending.responded.contains(node)) {
            ctx.send(node, message.clone());
        }
    }

    fn on_response(
        &mut self,
        id: u64,
        from: NodeId,
        response: ReplicaResponse,
        ctx: &mut Ctx<'_>,
    ) -> DiskResult {
        let Some(pending) = self.requests.get_mut(&id) else { return Ok(()) };
        match (response, &pending.round) {
            (ReplicaResponse::Found(object), Round::Reading) => {
                pending.object = merge_replicas(pending.object.take(), object);
            }
            (ReplicaResponse::Written, Round::Writing(_)) => {}
            _ => return Ok(()), // a late answer of the first round
        }
        pending.responded.insert(from);
        self.advance(id, ctx)
    }

    /// Ends the current round of a request if a majority has responded.
    fn advance(&mut self, id: u64, ctx: &mut Ctx<'_>) -> DiskResult {
        let majority = majority(ctx.cluster_size());
        let has_majority = |pending: &PendingRequest| pending.responded.len() >= majority;
        while self.requests.get(&id).is_some_and(has_majority) {
            let mut pending = self.requests.remove(&id).expect("the loop has just found it");
            if let Round::Writing(value) = pending.round {
                ctx.reply(pending.client, Reply::ok(value));
                return Ok(());
            }
            let value = self.execute(&mut pending, ctx)?;
            pending.round = Round::Writing(value);
            // If no replica has the object, there is nothing to write, and this round ends at once.
            pending.responded = if pending.object.is_some() {
                SortedSet::from([ctx.id()])
            } else {
                ctx.nodes().collect()
            };
            self.requests.insert(id, pending);
            self.send_round(id, ctx);
        }
        Ok(())
    }

    /// Computes the new object and the result after the read round. The object is stored locally first, so its timestamp and its
    /// dot are durable before another node sees them.
    fn execute(&mut self, pending: &mut PendingRequest, ctx: &mut Ctx<'_>) -> DiskResult<Value> {
        let replica = self.replica.as_mut().expect("a coordinator has read its disk");
        let before = pending.object.clone();
        let previous_timestamp = pending.object.as_ref().map(Object::timestamp);
        let change = match pending.operation.function.as_ref() {
            functions::WRITE => Some(pending.operation.value.clone()),
            object::ADD => Some(object::contents_with(before.as_ref(), &pending.operation.value)),
            _ => None,
        };
        let mut issued = None;
        if let Some(value) = change {
            if let Some(seen) = previous_timestamp {
                self.clock.observe(seen);
            }
            let timestamp = (self.parts.timestamp)(&mut self.clock, ctx.wall_clock());
            issued = Some(timestamp);
            if Some(timestamp) <= previous_timestamp {
                let (new, old) = (&pending.operation.value, object::contents(before.as_ref()));
                ctx.note(|| {
                    let text = format!("stamps {new} earlier than {old}, as its clock is behind");
                    Note::from(text).contradicted_by(format!("{new} was written after {old}"))
                });
            }
            pending.object = Some(match &pending.key {
                Key::Register(_) => Object::LastWriteWins(timestamp, value),
                Key::Cart(_) => (self.parts.write_cart)(
                    replica.get(&pending.key),
                    before.as_ref(),
                    value,
                    timestamp,
                ),
            });
        }
        if let Some(object) = &pending.object {
            replica.merge(&pending.key, object, ctx.machine())?;
        }
        if let Some(timestamp) = issued {
            let stamp =
                |timestamp: Timestamp| Stamp { wall: WallTime::ZERO, counter: timestamp.counter };
            let (stamp, after) = (stamp(timestamp), previous_timestamp.map_or(Stamp::NONE, stamp));
            ctx.claim(Claim::Stamped { stamp, after, clock: WallTime::ZERO });
        }
        if let Key::Cart(_) = pending.key {
            Self::claim_versions(pending, before.as_ref(), ctx);
        }
        Ok(match pending.operation.function.as_ref() {
            functions::READ | object::ITEMS => object::contents(pending.object.as_ref()),
            _ => pending.operation.value.clone(),
        })
    }

    /// Claims which versions of a cart were read, and which one was written.
    fn claim_versions(pending: &PendingRequest, before: Option<&Object>, ctx: &mut Ctx<'_>) {
        let (object, request) = (pending.key.claim_id(), pending.request);
        let read = before.map(Object::versions).unwrap_or_default();
        if pending.operation.function == object::ITEMS {
            let siblings = read.len() as u32;
            ctx.claim(Versioning::Answered { object, request, siblings });
            for dot in read {
                ctx.claim(Versioning::Returned { request, dot });
            }
            return;
        }
        let written = pending.object.as_ref().map(Object::versions).unwrap_or_default();
        let local_versions = written.into_iter().filter(|version| version.actor == ctx.id().0);
        let newer = local_versions.max().expect("this node has just written it");
        for &older in &read {
            ctx.claim(Versioning::Supersedes { object, newer, older });
        }
        ctx.claim(Versioning::Wrote { object, dot: newer, request });
    }

    fn on_retry_timer(&mut self, ctx: &mut Ctx<'_>) {
        let now = ctx.now();
        let ids: Vec<u64> = self.requests.keys().copied().collect();
        for id in ids {
            let pending = &self.requests[&id];
            if pending.deadline > now {
                self.send_round(id, ctx);
                continue;
            }
            let may_have_written = pending.round != Round::Reading && !is_read(&pending.operation);
            let reply = if may_have_written {
                Reply::Unknown("no majority in time")
            } else {
                Reply::Refused("no-majority")
            };
            ctx.reply(pending.client, reply);
            self.requests.remove(&id);
        }
        if !self.requests.is_empty() {
            ctx.set_timer(Timer::Retry, RETRY_INTERVAL);
        }
    }

    /// Sends all digests to the next peer in turn, so that this replica catches up on writes that it missed.
    fn run_anti_entropy(&mut self, ctx: &mut Ctx<'_>) {
        ctx.set_timer(Timer::AntiEntropy, self.settings.anti_entropy_interval);
        let next = ctx
            .peers()
            .find(|node| *node > self.last_anti_entropy_peer)
            .or_else(|| ctx.peers().next());
        if let (Some(next), Some(replica)) = (next, &self.replica) {
            self.last_anti_entropy_peer = next;
            ctx.send(next, QuorumMessage::Compare(replica.digests()));
        }
    }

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

fn is_read(operation: &Operation) -> bool {
    [functions::READ, object::ITEMS].contains(&operation.function.as_ref())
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
            functions::READ | functions::WRITE => Key::Register(name),
            object::ITEMS | object::ADD => Key::Cart(name),
            _ => return ctx.reply(request.token, Reply::Fail("malformed operation")),
        };
        if self.replica.is_none() {
            return ctx.reply(request.token, Reply::Refused("reading-its-disk"));
        }
        let result = self.coordinate(request, key, ctx);
        stop_on_failure(result, ctx.machine());
    }

    fn waits_for(&self) -> String {
        match (&self.replica, self.requests.len()) {
            (None, _) => "its disk".to_owned(),
            (_, 0) => "clients".to_owned(),
            (_, waiting) => format!("a majority, for {waiting} requests"),
        }
    }
}
