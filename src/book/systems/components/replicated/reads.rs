//! Reads with three guarantees; see [`follower_reads`](elara_patterns::follower_reads).
//!
//! - `read` is linearizable on any node: it is served at an index that the leader has proven to be
//!   current after the read arrived.
//! - `read-bounded` is served if the state was up to date at some moment within the staleness
//!   bound.
//! - `read-session` is served if the node has applied everything that the session has seen.

use elara_base::history::Value;
use elara_base::node::disk::DiskResult;
use elara_base::node::note::Note;
use elara_base::node::{Reply, ReplyToken, Request};
use elara_base::primitives::ids::{LogIndex, NodeId};
use elara_base::primitives::time::LocalTime;
use elara_patterns::follower_reads::{Freshness, WaitForIndex};
use elara_patterns::request_waiting_list::RequestWaitingList;

use crate::components::engine::Engine;
use crate::components::replicated::state_machine::StateMachine;
use crate::components::replicated::{Ctx, ReadPath, ReadServers, Replica};

/// A session read may wait for the request timeout divided by this number. After that, the client
/// should try another node.
const SESSION_TIMEOUT_DIVISOR: u32 = 4;

#[derive(Clone, Debug)]
pub(super) struct ClientRead {
    client: ReplyToken,
    key: Value,
    deadline: LocalTime,
}

#[derive(Debug)]
pub(super) struct PendingReads {
    /// Reads that wait for a read index from the engine, by id.
    awaiting_index: RequestWaitingList<u64, ClientRead>,
    /// Starts at a random number, so that a response to an earlier incarnation matches no read.
    next_id: u64,
    /// Reads that wait until an index is applied.
    awaiting_apply: WaitForIndex<ClientRead>,
    pub freshness: Freshness,
}

impl PendingReads {
    pub(super) fn new(first_id: u64) -> Self {
        Self {
            awaiting_index: RequestWaitingList::default(),
            next_id: first_id,
            awaiting_apply: WaitForIndex::default(),
            freshness: Freshness::default(),
        }
    }

    pub(super) fn is_empty(&self) -> bool {
        self.awaiting_index.is_empty() && self.awaiting_apply.items().next().is_none()
    }
}

impl<E, S> Replica<E, S>
where
    E: Engine<Command = S::Command>,
    S: StateMachine,
{
    pub(super) fn serves_reads(&self, me: NodeId) -> bool {
        self.rules.read_servers == ReadServers::AllNodes || self.leader == Some(me)
    }

    /// Redirects a reader to the leader, under [`ReadServers::LeaderOnly`]. The note says that this
    /// node could have served the read.
    pub(super) fn redirect_read(&self, request: &Request, ctx: &mut Ctx<'_, E, S>) {
        ctx.note_if(|| {
            let key = &request.operation.key;
            let note = Note::from(format!("sends a reader of key {key} on to {}", self.leader?));
            Some(note.contradicted_by("it has a copy of the data itself").about(key.clone()))
        });
        ctx.reply(request.token, Reply::NotLeader(self.leader));
    }

    /// Handles a linearizable read: requests a read index from the engine, or refuses the read if
    /// no leader is known. An ablation instead serves the local state, which may be stale.
    pub(super) fn read(&mut self, request: Request, ctx: &mut Ctx<'_, E, S>) -> DiskResult {
        let read = self.client_read(request, ctx);
        let is_leader = self.leader == Some(ctx.id());
        let path = if is_leader { self.rules.leader_read } else { self.rules.follower_read };
        if path == ReadPath::LocalState {
            return self.serve(&read, ctx);
        }

        if self.leader.is_none() {
            ctx.cover("client.rejected-no-leader");
            ctx.reply(read.client, Reply::NotLeader(None));
            return Ok(());
        }

        let read_id = self.reads.next_id;
        self.reads.next_id = read_id.wrapping_add(1);
        self.reads.awaiting_index.add(read_id, read.deadline, read);
        self.set_deadline_timer(ctx);
        self.call_engine(ctx, |engine, ctx| engine.read_index(read_id, ctx))
    }

    fn client_read(&self, request: Request, ctx: &Ctx<'_, E, S>) -> ClientRead {
        let deadline = ctx.now() + self.options.request_deadline;
        ClientRead { client: request.token, key: request.operation.key, deadline }
    }

    /// Handles the engine's response to [`Engine::read_index`]. The read now waits until `index` is
    /// applied. Without an index, it is refused.
    pub(super) fn on_read_index(
        &mut self,
        read_id: u64,
        index: Option<LogIndex>,
        ctx: &mut Ctx<'_, E, S>,
    ) {
        let Some(read) = self.reads.awaiting_index.complete(read_id) else { return };
        match index {
            Some(index) => self.reads.awaiting_apply.add(index, read),
            None => ctx.reply(read.client, Reply::NotLeader(None)),
        }
    }

    /// Serves a read at once if the state is within the staleness bound, and refuses it otherwise.
    pub(super) fn read_bounded(&mut self, request: Request, ctx: &mut Ctx<'_, E, S>) -> DiskResult {
        let read = self.client_read(request, ctx);
        if self.reads.freshness.is_within(self.options.staleness_bound, ctx.now()) {
            return self.serve(&read, ctx);
        }

        ctx.cover("reads.too-stale");
        ctx.reply(read.client, Reply::Refused("too-stale"));
        Ok(())
    }

    /// Handles a session read, whose argument is the last index that the session has seen. The read
    /// waits until this node has applied that index. Without a leader, the node gets no new
    /// entries, so it refuses the read instead of waiting.
    pub(super) fn read_session(&mut self, request: Request, ctx: &mut Ctx<'_, E, S>) -> DiskResult {
        let seen = request.operation.value.as_int().unwrap_or(0);
        let seen = LogIndex(u64::try_from(seen).unwrap_or(0));
        let mut read = self.client_read(request, ctx);
        if seen > self.applied && self.leader.is_none() {
            ctx.reply(read.client, Reply::Refused("the state is behind"));
            return Ok(());
        }

        read.deadline = ctx.now() + self.options.request_deadline / SESSION_TIMEOUT_DIVISOR;
        self.reads.awaiting_apply.add(seen, read);
        self.set_deadline_timer(ctx);
        self.serve_reads(ctx)
    }

    /// Serves the reads whose index is applied.
    pub(super) fn serve_reads(&mut self, ctx: &mut Ctx<'_, E, S>) -> DiskResult {
        while let Some(read) = self.reads.awaiting_apply.pop_ready(self.applied) {
            self.serve(&read, ctx)?;
        }
        Ok(())
    }

    /// Responds to a read from the applied state.
    fn serve(&self, read: &ClientRead, ctx: &mut Ctx<'_, E, S>) -> DiskResult {
        let is_leader = self.leader == Some(ctx.id());
        ctx.cover(if is_leader { "reads.leader-served" } else { "reads.follower-served" });

        let value = self.state.query(&read.key, ctx.machine())?;
        ctx.reply(read.client, Reply::Ok { value, version: self.applied.0 });
        Ok(())
    }

    /// Refuses the reads without an index after a change of leader: the old leader will not
    /// respond.
    pub(super) fn refuse_pending_reads(&mut self, ctx: &mut Ctx<'_, E, S>) {
        for read in self.reads.awaiting_index.fail_all() {
            if self.leader.is_none() {
                ctx.cover("client.rejected-no-leader");
            }
            ctx.reply(read.client, Reply::NotLeader(self.leader));
        }
    }

    /// Refuses the reads that have timed out. This is safe, because a read has no effect.
    pub(super) fn expire_reads(&mut self, ctx: &mut Ctx<'_, E, S>) {
        let now = ctx.now();
        while let Some(read) = self.reads.awaiting_index.expire(now) {
            ctx.reply(read.client, Reply::Refused("no read index in time"));
        }
        while let Some(read) = self.reads.awaiting_apply.remove_where(|read| read.deadline <= now) {
            ctx.reply(read.client, Reply::Refused("the state is behind"));
        }
    }
}
