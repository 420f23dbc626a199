//! The leader's side of replication: which entries to send, and which are committed (§5.3, §5.4.2).
//!
//! If a follower's log is known to match, the leader sends a window of messages without waiting for
//! responses (dissertation §10.2.2). If one of them is lost, the follower rejects the next one. The
//! leader then probes with one message at a time until the logs match again. Each message also
//! contains the commit index and the current heartbeat round, so these need no extra messages.
//!
//! A *generation* is the paper's term. The *host* is the node that contains Raft and applies the
//! committed entries.

use std::rc::Rc;

use elara_base::claim::Claim;
use elara_base::node::disk::DiskResult;
use elara_base::node::note::{Note, NoteKind};
use elara_base::primitives::ids::{LogIndex, NodeId};
use elara_patterns::generation_clock::GenerationCheck;
use elara_patterns::replicated_log::{LogEntry, Position};

use crate::components::engine::{Command, EntryContent, Output, Payload};
use crate::components::raft::messages::{AppendRequest, AppendResponse, RaftMessage, Voting};
use crate::components::raft::progress::Progress;
use crate::components::raft::{Ctx, Raft};

/// Entries from an index on, shared by all followers that need the same ones.
type SharedEntries<C> = Option<(LogIndex, Rc<[LogEntry<Payload<C>>]>)>;

/// The message that a follower needs next.
enum NextMessage {
    /// The follower has all entries, or its window is full, or a snapshot is in flight.
    Nothing,
    /// A snapshot, because the next entry was discarded.
    Snapshot,
    /// Entries from this index on.
    Entries(LogIndex),
}

impl<C: Command> Raft<C> {
    /// Sends new entries to all followers, as far as their windows allow.
    pub(super) fn replicate(&mut self, ctx: &mut Ctx<'_, C>) {
        let Some(leader) = &self.leader else { return };

        let peers: Vec<NodeId> = leader.progress.keys().copied().collect();
        let mut shared = None;
        for peer in peers {
            self.send_entries(peer, &mut shared, ctx);
        }
    }

    /// Sends entries to one follower until it has all of them or its window is full; or a snapshot,
    /// if the entries were discarded. Returns the number of messages.
    fn send_entries(
        &mut self,
        to: NodeId,
        shared: &mut SharedEntries<C>,
        ctx: &mut Ctx<'_, C>,
    ) -> usize {
        let mut sent = 0;
        loop {
            match self.next_message(to) {
                NextMessage::Nothing => {
                    self.note_window_full(to, ctx);
                    return sent;
                }
                NextMessage::Snapshot => self.send_snapshot(to, ctx),
                NextMessage::Entries(next) => {
                    let entries = self.entries_from(next, shared);
                    self.send_append(to, entries, ctx);
                }
            }
            sent += 1;
        }
    }

    /// Adds a note to the trace if the window holds back new entries.
    fn note_window_full(&self, to: NodeId, ctx: &mut Ctx<'_, C>) {
        let progress = self.leader.as_ref().and_then(|leader| leader.progress.get(&to));
        if let Some(progress) = progress
            && progress.next <= self.log.last_index()
            && progress.pipeline.is_streaming()
        {
            ctx.note(|| {
                let next = progress.next;
                Note::from(format!("sends {next} only after {to} has answered earlier messages"))
                    .kind(NoteKind::Routine)
            });
        }
    }

    fn next_message(&self, to: NodeId) -> NextMessage {
        let progress = self.leader.as_ref().and_then(|leader| leader.progress.get(&to));
        let Some(progress) = progress else { return NextMessage::Nothing };

        if progress.pending_snapshot.is_some() {
            NextMessage::Nothing
        } else if self.log.position(progress.next.previous()).is_none() {
            NextMessage::Snapshot
        } else if progress.next <= self.log.last_index() && progress.pipeline.has_room() {
            NextMessage::Entries(progress.next)
        } else {
            NextMessage::Nothing
        }
    }

    /// One batch of entries from `next` on. Reuses the `shared` batch if it starts there too.
    fn entries_from(
        &self,
        next: LogIndex,
        shared: &mut SharedEntries<C>,
    ) -> Rc<[LogEntry<Payload<C>>]> {
        if let Some((from, entries)) = shared
            && *from == next
        {
            return Rc::clone(entries);
        }

        let entries =
            self.log.entries_from(next, self.me.options.batch_max).map(|(_, entry)| entry.clone());
        let entries: Rc<[_]> = entries.collect();
        *shared = Some((next, Rc::clone(&entries)));
        entries
    }

    /// Sends the next entries; without entries, this is a heartbeat.
    pub(super) fn send_append(
        &mut self,
        to: NodeId,
        entries: Rc<[LogEntry<Payload<C>>]>,
        ctx: &mut Ctx<'_, C>,
    ) {
        let Some(leader) = &mut self.leader else { return };
        let Some(progress) = leader.progress.get_mut(&to) else { return };

        // The position is unknown only while a snapshot is in flight. Then this is a heartbeat.
        let previous = self.log.position(progress.next.previous()).unwrap_or(self.log.base());
        if !entries.is_empty() {
            let last = LogIndex(previous.index.0 + entries.len() as u64);
            progress.pipeline.on_sent(last);
            if progress.pipeline.is_streaming() {
                progress.next = last.next();
            }
        }

        let request = AppendRequest {
            generation: self.generation.current(),
            round: leader.proof.round(),
            previous,
            entries,
            commit: self.commit.get(),
            fresh_since: leader.proof.fresh_since(to),
        };
        // Start the follower's response timer, by which the leader tells who is reachable.
        self.monitor.expect(to, ctx.now());
        ctx.send(to, RaftMessage::Append(request));
    }

    /// Starts a heartbeat round: sends a message to each follower, with entries if there are new
    /// ones.
    pub(super) fn send_heartbeats(&mut self, ctx: &mut Ctx<'_, C>) -> DiskResult {
        let Some(leader) = &mut self.leader else { return Ok(()) };
        leader.proof.start_round(ctx.now());

        let peers: Vec<NodeId> = leader.progress.keys().copied().collect();
        let mut shared = None;
        for peer in peers {
            let messages_sent = self.send_entries(peer, &mut shared, ctx);
            if messages_sent == 0 {
                self.send_append(peer, Rc::from([]), ctx);
            }
        }
        self.advance_reads(ctx)
    }

    /// Allows a retry of probes and snapshots without a response. Called at each heartbeat
    /// interval.
    pub(super) fn retry_unanswered(&mut self, ctx: &Ctx<'_, C>) {
        let (_, timeout_max) = self.me.options.election_timeout;
        let snapshot_timeout = timeout_max * 2;
        let Some(leader) = &mut self.leader else { return };

        for progress in leader.progress.values_mut() {
            // This forgets the probe in flight, which makes room for a new one.
            if !progress.pipeline.is_streaming() {
                progress.pipeline.become_probe();
            }

            if let Some((_, sent_at)) = progress.pending_snapshot
                && ctx.now().since(sent_at) > snapshot_timeout
            {
                progress.pending_snapshot = None;
            }
        }
    }

    /// Handles a response: updates the follower's next and match index, and the commit index
    /// (§5.3).
    pub(super) fn on_append_response(
        &mut self,
        from: NodeId,
        response: AppendResponse,
        ctx: &mut Ctx<'_, C>,
    ) -> DiskResult {
        match (self.rules.response_generation)(self.generation.current(), response.generation) {
            GenerationCheck::Newer => return self.adopt_generation(response.generation, ctx),
            GenerationCheck::Stale => return Ok(()),
            GenerationCheck::Current => {}
        }

        let Some(leader) = &mut self.leader else { return Ok(()) };
        let Some(progress) = leader.progress.get_mut(&from) else { return Ok(()) };

        // A follower that has lost its disk may not vote until it is readmitted. If it responds as
        // a voter before that, the response is a delayed one from before the loss.
        if let Voting::NonVoter { incarnation } = progress.voting
            && response.voting == Voting::Voter
            && self.cluster.readmitted.get(&from) != Some(&incarnation)
        {
            return Ok(());
        }

        progress.on_response(response);
        leader.proof.on_response(from, response.round, response.sent);
        if let Voting::NonVoter { incarnation } = response.voting {
            self.propose_readmission(from, incarnation, ctx)?;
        }

        // The response may make room for more entries, commit some, confirm the leadership for
        // waiting reads, or show that a new member has caught up.
        self.send_entries(from, &mut None, ctx);
        self.advance_commit(ctx)?;
        self.advance_reads(ctx)?;
        self.advance_change(ctx)
    }

    /// Commits the entries that a majority has on disk (§5.3), if the last of them is of this
    /// generation (§5.4.2). An entry of an older generation may be on a majority and still be
    /// overwritten (figure 8); a later entry of this generation commits it.
    pub(super) fn advance_commit(&mut self, ctx: &mut Ctx<'_, C>) -> DiskResult {
        let Some(leader) = &self.leader else { return Ok(()) };
        if self.commit.get() == self.log.last_index() {
            return Ok(()); // fast path: most responses are to heartbeats
        }

        // Find the highest index that a majority has on disk.
        let durable = self.log.durable();
        let matched = |node| {
            if node == self.me.id {
                return durable;
            }
            leader.progress.get(&node).map_or(LogIndex(0), Progress::voting_match_index)
        };
        let Some(quorum_index) = self.quorum(ctx).quorum_position(matched) else { return Ok(()) };
        let quorum_index = quorum_index.min(self.log.last_index());

        // Count replicas only for an entry of this generation.
        let Some(generation) = self.log.generation_at(quorum_index) else { return Ok(()) };
        if !(self.rules.commits)(generation, self.generation.current()) {
            return Ok(());
        }

        if let Some(index) = self.commit.advance(quorum_index) {
            if generation < self.generation.current() {
                ctx.note(|| {
                    Note::from(format!("commits {index} by counting its replicas"))
                        .contradicted_by("the entry is of an earlier generation")
                });
            }
            ctx.claim(Claim::Commit { index });
            self.deliver_committed(ctx)?;
        }
        Ok(())
    }

    /// Gives committed entries to the host in order, and applies the entries that change the
    /// cluster.
    pub(super) fn deliver_committed(&mut self, ctx: &mut Ctx<'_, C>) -> DiskResult {
        while self.delivered < self.commit.get().min(self.log.last_index()) {
            let index = self.delivered.next();
            let entry = self.log.get(index).expect("an entry is kept until it is applied");
            let position = Position { generation: entry.generation, index };
            let payload = entry.command.clone();
            self.delivered = index;
            self.me.outputs.push_back(Output::Committed(position, payload.clone()));

            match payload.content() {
                EntryContent::Members(members) => self.on_members_committed(index, members, ctx),
                EntryContent::Readmit { node, incarnation } => {
                    self.cluster.readmitted.insert(*node, *incarnation);
                }
                EntryContent::NoOp | EntryContent::Command(_) => {}
            }
        }

        // The entries may have given this node its vote back, or completed a step of a change of
        // members.
        self.rejoin_if_readmitted(ctx)?;
        self.finish_change(ctx)
    }
}
