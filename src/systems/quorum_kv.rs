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
use crate::node::disk::{DiskError, DiskResult};
use crate::node::note::Note;
use crate::node::{Message, Node, Reply, ReplyToken, Request};
use crate::patterns::lamport_clock::{LamportClock, Timestamp};
use crate::patterns::majority_quorum::majority;
use crate::quorum_kv::object::{Key, Object, merged};
use crate::quorum_kv::replica::Replica;

/// The time after which an unanswered request to a replica is repeated.
const ASK_AGAIN: Duration = Duration::from_millis(50);

/// The settings of a node.
#[derive(Clone, Copy, Debug)]
pub struct Settings {
    /// The time after which a client learns that there is no majority.
    pub request_deadline: Duration,
    /// How often a node compares its objects with those of another one.
    pub compare_every: Duration,
}

/// The rules that an ablation may replace; the defaults are sound.
#[derive(Clone, Copy)]
pub struct Parts {
    /// The timestamp of a write.
    pub timestamp: fn(&mut LamportClock, WallReading) -> Timestamp,
    /// The cart after a client replaces the version that it has read: see [`object::replaced`].
    pub replaced: fn(own: Option<&Object>, read: Option<&Object>, Value, Timestamp) -> Object,
}

impl Default for Parts {
    fn default() -> Self {
        Self { timestamp: |clock, _| clock.tick(), replaced: object::replaced }
    }
}

/// A message between two nodes.
#[derive(Clone, Debug, Hash)]
pub enum QuorumMessage {
    /// The coordinator of this operation asks for an object.
    Read(u64, Key),
    /// The object, if the replica has one.
    Found(u64, Option<Object>),
    /// The coordinator asks to merge this into the object.
    Write(u64, Key, Object),
    /// The replica has it on its disk.
    Written(u64),
    /// The digests of all objects of a replica. The receiver returns its objects that differ.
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
    /// Some replicas may not have answered.
    AskAgain,
    /// It is time to compare objects with another node.
    Compare,
    /// Reading the disk failed at the start: try again.
    ReadAgain,
}

/// A request that this node coordinates.
struct Coordinated {
    request: RequestId,
    client: ReplyToken,
    operation: Operation,
    key: Key,
    /// The merged objects of the replicas that have answered.
    object: Option<Object>,
    round: Round,
    /// The replicas that have answered in this round.
    answered: SortedSet<NodeId>,
    deadline: LocalTime,
}

/// The two rounds of a request.
#[derive(Clone, Debug, PartialEq, Eq)]
enum Round {
    Reading,
    /// With the answer to the client.
    Writing(Value),
}

/// The answer of a replica.
enum ReplicaResponse {
    /// Its object.
    Found(Option<Object>),
    /// The object is on its disk.
    Written,
}

/// A node of quorum-kv.
pub struct QuorumKv {
    settings: Settings,
    parts: Parts,
    /// `None` until the disk has been read.
    replica: Option<Replica>,
    attempts: ReadAttempts,
    clock: LamportClock,
    coordinated: SortedMap<u64, Coordinated>,
    /// The number of the last operation. It starts at random, so that answers to an earlier incarnation are recognised.
    last: u64,
    /// The node with which this one compared its objects last.
    compared: NodeId,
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
            attempts: ReadAttempts::NONE,
            clock: LamportClock::new(id),
            coordinated: SortedMap::new(),
            last: 0,
            compared: id,
        }
    }

    fn start(&mut self, ctx: &mut Ctx<'_>) {
        match self.attempts.result(Replica::open(ctx.machine())) {
            Ok(Some(replica)) => {
                let nothing = LogIndex(0); // it has no log
                ctx.claim(Claim::Recovered { last: nothing, applied: nothing, state: 0 });
                replica.timestamps().for_each(|seen| self.clock.observe(seen));
                self.replica = Some(replica);
                self.last = ctx.random().word() >> 1;
                ctx.set_timer(Timer::Compare, self.settings.compare_every);
            }
            Ok(None) => ctx.set_timer(Timer::ReadAgain, READ_RETRY_INTERVAL),
            Err(error) => stop_on_failure(Err(error), ctx.machine()),
        }
    }

    /// The first round: this node reads its own object, and asks all others for theirs.
    fn coordinate(&mut self, request: Request, key: Key, ctx: &mut Ctx<'_>) -> DiskResult {
        let Some(replica) = &self.replica else { return Ok(()) };
        self.last += 1;
        let coordinated = Coordinated {
            request: request.id,
            client: request.token,
            operation: request.operation,
            object: replica.get(&key).cloned(),
            round: Round::Reading,
            answered: SortedSet::from([ctx.id()]),
            deadline: ctx.now() + self.settings.request_deadline,
            key,
        };
        if self.coordinated.is_empty() {
            ctx.set_timer(Timer::AskAgain, ASK_AGAIN);
        }
        self.coordinated.insert(self.last, coordinated);
        self.ask(self.last, ctx);
        self.advance(self.last, ctx)
    }

    /// Sends the request of this round to all replicas that have not answered it.
    fn ask(&self, number: u64, ctx: &mut Ctx<'_>) {
        let Some(it) = self.coordinated.get(&number) else { return };
        let silent: Vec<NodeId> = ctx.peers().filter(|node| !it.answered.contains(node)).collect();
        for node in silent {
            ctx.send(
                node,
                match (&it.round, &it.object) {
                    (Round::Writing(_), Some(object)) => {
                        QuorumMessage::Write(number, it.key.clone(), object.clone())
                    }
                    _ => QuorumMessage::Read(number, it.key.clone()),
                },
            );
        }
    }

    /// A replica has answered.
    fn answered(
        &mut self,
        number: u64,
        by: NodeId,
        answer: ReplicaResponse,
        ctx: &mut Ctx<'_>,
    ) -> DiskResult {
        let Some(it) = self.coordinated.get_mut(&number) else { return Ok(()) };
        match (answer, &it.round) {
            (ReplicaResponse::Found(object), Round::Reading) => {
                it.object = merged(it.object.take(), object);
            }
            (ReplicaResponse::Written, Round::Writing(_)) => {}
            _ => return Ok(()), // a late answer of the first round
        }
        it.answered.insert(by);
        self.advance(number, ctx)
    }

    /// Ends the round of a request if a majority has answered.
    fn advance(&mut self, number: u64, ctx: &mut Ctx<'_>) -> DiskResult {
        let majority = majority(ctx.cluster_size());
        let has_majority = |it: &Coordinated| it.answered.len() >= majority;
        while self.coordinated.get(&number).is_some_and(has_majority) {
            let mut it = self.coordinated.remove(&number).expect("the loop has just found it");
            if let Round::Writing(value) = it.round {
                ctx.reply(it.client, Reply::ok(value));
                return Ok(());
            }
            let value = self.decide(&mut it, ctx)?;
            it.round = Round::Writing(value);
            // If no replica has the object, there is nothing to write, and this round ends at once.
            it.answered = if it.object.is_some() {
                SortedSet::from([ctx.id()])
            } else {
                ctx.nodes().collect()
            };
            self.coordinated.insert(number, it);
            self.ask(number, ctx);
        }
        Ok(())
    }

    /// A majority has answered: computes the new object and the answer, and stores the object here first. So its timestamp and
    /// the number of its version are durable before any other node sees them.
    fn decide(&mut self, it: &mut Coordinated, ctx: &mut Ctx<'_>) -> Result<Value, DiskError> {
        let replica = self.replica.as_mut().expect("a coordinator has read its disk");
        let before = it.object.clone();
        let stamped = it.object.as_ref().and_then(Object::timestamp);
        let change = match it.operation.function.as_ref() {
            functions::WRITE => Some(it.operation.value.clone()),
            object::ADD => Some(object::with(before.as_ref(), &it.operation.value)),
            _ => None,
        };
        let mut issued = None;
        if let Some(value) = change {
            if let Some(seen) = stamped {
                self.clock.observe(seen);
            }
            let at = (self.parts.timestamp)(&mut self.clock, ctx.wall_clock());
            issued = Some(at);
            if Some(at) <= stamped {
                let (new, old) = (&it.operation.value, object::contents(before.as_ref()));
                ctx.note(|| {
                    let text = format!("stamps {new} earlier than {old}, as its clock is behind");
                    Note::from(text).contradicted_by(format!("{new} was written after {old}"))
                });
            }
            it.object = Some(match &it.key {
                Key::Register(_) => Object::Latest(at, value),
                Key::Cart(_) => {
                    (self.parts.replaced)(replica.get(&it.key), before.as_ref(), value, at)
                }
            });
        }
        if let Some(object) = &it.object {
            replica.merge(&it.key, object, ctx.machine())?;
        }
        if let Some(at) = issued {
            let stamp = |at: Timestamp| Stamp { wall: WallTime::ZERO, counter: at.counter };
            let (stamp, after) = (stamp(at), stamped.map_or(Stamp::NONE, stamp));
            ctx.claim(Claim::Stamped { stamp, after, clock: WallTime::ZERO });
        }
        if let Key::Cart(_) = it.key {
            Self::claim_versions(it, before.as_ref(), ctx);
        }
        Ok(match it.operation.function.as_ref() {
            functions::READ | object::ITEMS => object::contents(it.object.as_ref()),
            _ => it.operation.value.clone(),
        })
    }

    /// Claims which versions of a cart were read, and which one was written.
    fn claim_versions(it: &Coordinated, before: Option<&Object>, ctx: &mut Ctx<'_>) {
        let (object, request) = (it.key.number(), it.request);
        let read = before.map(Object::versions).unwrap_or_default();
        if it.operation.function == object::ITEMS {
            let siblings = read.len() as u32;
            ctx.claim(Versioning::Answered { object, request, siblings });
            for dot in read {
                ctx.claim(Versioning::Returned { request, dot });
            }
            return;
        }
        let written = it.object.as_ref().map(Object::versions).unwrap_or_default();
        let own = written.into_iter().filter(|version| version.actor == ctx.id().0);
        let newer = own.max().expect("this node has just written it");
        for &older in &read {
            ctx.claim(Versioning::Supersedes { object, newer, older });
        }
        ctx.claim(Versioning::Wrote { object, dot: newer, request });
    }

    /// Asks silent replicas again, and gives up requests whose deadline has passed.
    fn ask_again(&mut self, ctx: &mut Ctx<'_>) {
        let now = ctx.now();
        let numbers: Vec<u64> = self.coordinated.keys().copied().collect();
        for number in numbers {
            let it = &self.coordinated[&number];
            if it.deadline > now {
                self.ask(number, ctx);
                continue;
            }
            let writes = it.round != Round::Reading && !is_read(&it.operation);
            let reply = if writes {
                Reply::Unknown("no majority in time")
            } else {
                Reply::Refused("no-majority")
            };
            ctx.reply(it.client, reply);
            self.coordinated.remove(&number);
        }
        if !self.coordinated.is_empty() {
            ctx.set_timer(Timer::AskAgain, ASK_AGAIN);
        }
    }

    /// Compares all objects with those of the next node, so that replicas that missed a write become equal.
    fn compare(&mut self, ctx: &mut Ctx<'_>) {
        ctx.set_timer(Timer::Compare, self.settings.compare_every);
        let next = ctx.peers().find(|node| *node > self.compared).or_else(|| ctx.peers().next());
        if let (Some(next), Some(replica)) = (next, &self.replica) {
            self.compared = next;
            ctx.send(next, QuorumMessage::Compare(replica.digests()));
        }
    }

    fn on(&mut self, from: NodeId, message: QuorumMessage, ctx: &mut Ctx<'_>) -> DiskResult {
        let Some(replica) = &mut self.replica else { return Ok(()) };
        match message {
            QuorumMessage::Read(number, key) => {
                ctx.send(from, QuorumMessage::Found(number, replica.get(&key).cloned()));
            }
            QuorumMessage::Write(number, key, object) => {
                replica.merge(&key, &object, ctx.machine())?;
                ctx.send(from, QuorumMessage::Written(number));
            }
            QuorumMessage::Compare(theirs) => {
                for (key, object) in replica.differing_from(&theirs) {
                    ctx.send(from, QuorumMessage::Differs(key.clone(), object.clone()));
                }
            }
            QuorumMessage::Differs(key, object) => replica.merge(&key, &object, ctx.machine())?,
            QuorumMessage::Found(number, object) => {
                return self.answered(number, from, ReplicaResponse::Found(object), ctx);
            }
            QuorumMessage::Written(number) => {
                return self.answered(number, from, ReplicaResponse::Written, ctx);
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
        let result = self.on(from, message, ctx);
        stop_on_failure(result, ctx.machine());
    }

    fn on_timer(&mut self, timer: Timer, ctx: &mut Ctx<'_>) {
        match timer {
            Timer::AskAgain => self.ask_again(ctx),
            Timer::Compare => self.compare(ctx),
            Timer::ReadAgain => self.start(ctx),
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
        match (&self.replica, self.coordinated.len()) {
            (None, _) => "its disk".to_owned(),
            (_, 0) => "clients".to_owned(),
            (_, waiting) => format!("a majority, for {waiting} requests"),
        }
    }
}
