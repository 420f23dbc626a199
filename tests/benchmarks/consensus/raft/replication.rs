//! Log replication: sections 5.3 and 5.4.2 of the Raft paper.

use elara::prelude::*;

use super::server::{Ctx, Rpc, Server, Timer};
use super::storage::{Entry, Payload, Position, Record};

const HEARTBEAT_INTERVAL: Duration = Duration::from_millis(50);
/// The most entries in one message.
const BATCH_MAX: usize = 16;

impl Server {
    /// Appends an entry to the leader's log, and sends it out.
    ///
    /// Even a sole member commits it only in a later handler: the invariant sees the result of this
    /// one also if the power fails before the entry is durable.
    pub fn propose(&mut self, payload: Payload, ctx: &mut Ctx<'_>) {
        let entries = vec![Entry { term: self.storage.term, payload }];
        self.persist(Record::Entries { after: self.storage.log.len(), entries }, ctx);
        self.replicate_to_all(ctx);
    }

    pub fn send_heartbeats(&self, ctx: &mut Ctx<'_>) {
        self.replicate_to_all(ctx);
        ctx.set_timer(Timer::Heartbeat, HEARTBEAT_INTERVAL);
    }

    fn replicate_to_all(&self, ctx: &mut Ctx<'_>) {
        for follower in ctx.peers() {
            self.replicate_to(follower, ctx);
        }
    }

    fn replicate_to(&self, follower: NodeId, ctx: &mut Ctx<'_>) {
        let previous = self.storage.position(self.next_index[follower.index()] - 1);
        let entries = self.storage.log[previous.index..].iter().take(BATCH_MAX).cloned().collect();
        let (term, commit_index) = (self.storage.term, self.commit_index);
        ctx.send(follower, Rpc::AppendEntries { term, previous, entries, commit_index });
    }

    pub fn on_append_entries(
        &mut self,
        leader: NodeId,
        (previous, mut entries): (Position, Vec<Entry>),
        commit_index: usize,
        ctx: &mut Ctx<'_>,
    ) {
        if previous.index > self.storage.log.len() {
            return self.reject(leader, previous, ctx);
        }
        if self.storage.position(previous.index) != previous && !self.is_off("previous-term-check")
        {
            return self.reject(leader, previous, ctx);
        }

        let match_index = previous.index + entries.len();
        let pairs = self.storage.log[previous.index..].iter().zip(&entries);
        let known = pairs.take_while(|(own, sent)| own.term == sent.term).count();
        let drops_tail =
            match_index < self.storage.log.len() && self.is_off("truncate-on-conflict");
        if known < entries.len() || drops_tail {
            entries.drain(..known);
            self.persist(Record::Entries { after: previous.index + known, entries }, ctx);
        }

        self.commit(commit_index.min(match_index), ctx);
        ctx.send(leader, Rpc::Appended { term: self.storage.term, match_index });
    }

    pub fn reject(&self, leader: NodeId, previous: Position, ctx: &mut Ctx<'_>) {
        let next_index = previous.index.clamp(1, self.storage.log.len() + 1);
        ctx.send(leader, Rpc::Rejected { term: self.storage.term, next_index });
    }

    pub fn on_appended(&mut self, follower: NodeId, index: usize, ctx: &mut Ctx<'_>) {
        self.responsive.insert(follower);

        let last_index = self.storage.log.len();
        let acknowledged = if self.is_off("acknowledged-index") { last_index } else { index };
        let match_index = &mut self.match_index[follower.index()];
        *match_index = acknowledged.max(*match_index);

        if index >= self.next_index[follower.index()] {
            self.next_index[follower.index()] = index + 1;
            if index < last_index {
                self.replicate_to(follower, ctx);
            }
        }
        self.advance_commit_index(ctx);
    }

    pub fn on_rejected(&mut self, follower: NodeId, next_index: usize, ctx: &mut Ctx<'_>) {
        self.responsive.insert(follower);

        if next_index < self.next_index[follower.index()] {
            self.next_index[follower.index()] = next_index;
            self.replicate_to(follower, ctx);
        }
    }

    /// Commits what a majority has stored. The leader resigns if that includes its own removal.
    pub fn advance_commit_index(&mut self, ctx: &mut Ctx<'_>) {
        let last_index = self.storage.log.len();
        self.match_index[ctx.id().index()] = last_index;

        let members = self.storage.members().iter();
        let mut indices: Vec<_> = members.map(|member| self.match_index[member.index()]).collect();
        indices.sort_unstable();
        let stored = self.storage.position(indices[(indices.len() - 1) / 2].min(last_index));
        if stored.term == self.storage.term || self.is_off("current-term-commit") {
            self.commit(stored.index, ctx);
        }

        self.continue_change(ctx);
        if self.is_removed(ctx.id()) {
            self.become_follower(ctx);
        }
    }

    /// Commits and applies all entries up to an index.
    fn commit(&mut self, index: usize, ctx: &mut Ctx<'_>) {
        while self.commit_index < index {
            if let Payload::Command(command) = &self.storage.log[self.commit_index].payload {
                self.map.apply(command.as_bytes(), ctx.machine());
            }
            self.commit_index += 1;
        }
    }
}
