//! The coordinator of a request: it reads from a majority, executes the operation, and writes to a
//! majority.
//!
//! An object is a *register*, in which the last write wins, or a *cart*, which keeps concurrent
//! versions as *siblings*. A *dot* identifies a version by its node and that node's counter. Reads
//! have a write round too, so that no later read can return an older value.

use std::time::Duration;

use elara_base::claim::Claim;
use elara_base::claim::versioning::{Stamp, Versioning};
use elara_base::history::{Operation, Value, functions};
use elara_base::node::disk::DiskResult;
use elara_base::node::note::Note;
use elara_base::node::{Reply, ReplyToken, Request};
use elara_base::primitives::ids::{NodeId, RequestId};
use elara_base::primitives::sorted::SortedSet;
use elara_base::primitives::time::{LocalTime, WallTime};

use crate::quorum_kv::object::{self, Key, Object, merge_replicas};
use crate::quorum_kv::{Ctx, QuorumKv, QuorumMessage, Timer};

const RETRY_INTERVAL: Duration = Duration::from_millis(50);

pub(super) struct PendingRequest {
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

pub(super) enum ReplicaResponse {
    Found(Option<Object>),
    Written,
}

impl QuorumKv {
    /// Starts the read round, with the local replica as the first response.
    pub(super) fn coordinate(
        &mut self,
        request: Request,
        key: Key,
        ctx: &mut Ctx<'_>,
    ) -> DiskResult {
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

    /// Counts a replica's response to the request `id`. In the read round, it also merges the
    /// replica's object.
    pub(super) fn on_response(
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

    /// Ends the current round of a request if a quorum has responded. The write round follows the
    /// read round, and may be complete at once. After it, the client gets its answer.
    fn advance(&mut self, id: u64, ctx: &mut Ctx<'_>) -> DiskResult {
        let nodes = ctx.cluster_size();
        let quorum = (self.parts.quorum)(nodes);
        let has_quorum = |pending: &PendingRequest| pending.responded.len() >= quorum;

        while self.requests.get(&id).is_some_and(has_quorum) {
            let mut pending = self.requests.remove(&id).expect("the loop has just found it");
            if let Round::Writing(value) = pending.round {
                ctx.note_if(|| note_on_disjoint_quorums(quorum, nodes, &pending.operation));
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

    /// Computes the new object and the result after the read round. The object is stored locally
    /// first, so its timestamp and its dot are durable before another node sees them.
    fn execute(&mut self, pending: &mut PendingRequest, ctx: &mut Ctx<'_>) -> DiskResult<Value> {
        let replica = self.replica.as_mut().expect("a coordinator has read its disk");
        let before = pending.object.clone();
        let previous_timestamp = pending.object.as_ref().map(Object::timestamp);
        let new_value = match pending.operation.function.as_ref() {
            functions::WRITE | functions::DELETE => Some(pending.operation.value.clone()),
            object::ADD => Some(object::contents_with(before.as_ref(), &pending.operation.value)),
            _ => None,
        };

        // An update gets a timestamp after all that the read round has seen.
        let mut issued = None;
        if let Some(value) = new_value {
            if let Some(seen) = previous_timestamp {
                self.clock.observe(seen);
            }
            let reading = ctx.wall_clock();
            let timestamp = (self.parts.timestamp)(&mut self.clock, reading);
            issued = Some(timestamp);

            pending.object = Some(match &pending.key {
                _ if pending.operation.function == functions::DELETE => {
                    Object::Tombstone(timestamp, reading.time)
                }
                Key::Register(_) => Object::LastWriteWins(timestamp, value),
                Key::Cart(_) => {
                    let local = replica.get(&pending.key);
                    (self.parts.write_cart)(local, before.as_ref(), value, timestamp)
                }
            });
        }

        if let Some(object) = &pending.object {
            replica.merge(&pending.key, object, ctx.machine())?;
        }

        if let Some(timestamp) = issued {
            let stamp = (self.parts.stamp)(timestamp);
            let after = previous_timestamp.map_or(Stamp::NONE, self.parts.stamp);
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

    /// Tells the checkers which versions of a cart were read, and which one was written. `before`
    /// is the cart as the read round found it.
    fn claim_versions(pending: &PendingRequest, before: Option<&Object>, ctx: &mut Ctx<'_>) {
        let object = pending.key.claim_id();
        let request = pending.request;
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

    /// Repeats the current round of each request, or gives the request up after its deadline.
    pub(super) fn on_retry_timer(&mut self, ctx: &mut Ctx<'_>) {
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
}

/// A note if the quorums are so small that a read may miss all replicas of the last write.
fn note_on_disjoint_quorums(quorum: usize, nodes: usize, operation: &Operation) -> Option<Note> {
    if 2 * quorum > nodes {
        return None;
    }

    let text = format!("waits for only {quorum} of {nodes} replicas");
    let contradicted_by =
        format!("a read may then miss a write (R + W = {}, N = {nodes})", 2 * quorum);
    Some(Note::from(text).contradicted_by(contradicted_by).about(operation.key.clone()))
}

fn is_read(operation: &Operation) -> bool {
    [functions::READ, object::ITEMS].contains(&operation.function.as_ref())
}
