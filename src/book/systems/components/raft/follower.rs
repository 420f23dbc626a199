//! The follower's side of replication (§5.3).
//!
//! A follower syncs before it responds. It acknowledges the index that the message *verified*, not
//! its own last index: later entries may be from an older leader, and conflict.
//!
//! A *generation* is the paper's term. `self.rules` holds the rules that an ablation may replace;
//! by default they are those of the paper.

use elara_base::claim::{Claim, RoleEvent};
use elara_base::node::disk::DiskResult;
use elara_base::node::note::Note;
use elara_base::primitives::ids::{Generation, LogIndex, NodeId};
use elara_patterns::follower_reads::Round;
use elara_patterns::generation_clock::GenerationCheck;
use elara_patterns::replicated_log::{LogEntry, Mismatch, Position};

use crate::components::engine::{Command, EntryContent, Output, Payload};
use crate::components::raft::messages::{AppendRequest, AppendResponse, AppendResult, RaftMessage};
use crate::components::raft::{Ctx, Raft};

impl<C: Command> Raft<C> {
    /// `AppendEntries`, receiver. The numbers are the steps of figure 2.
    pub(super) fn on_append_request(
        &mut self,
        from: NodeId,
        request: &AppendRequest<C>,
        ctx: &mut Ctx<'_, C>,
    ) -> DiskResult {
        // 1. Reject a leader of an older generation.
        if self.is_stale(request.generation) {
            self.reject_stale(from, ctx);
            return Ok(());
        }
        self.follow_leader(from, request.generation, ctx)?;

        // 2. Reject the entries if this log does not have the entry before them.
        let previous = request.previous;
        let check = self.log.check(previous);
        let is_mismatch = check.is_err();
        let append_after = match (self.rules.append_position)(check, previous, self.log.last()) {
            Ok(append_after) => append_after,
            Err(Mismatch { hint }) => {
                let result = AppendResult::Mismatched { previous: previous.index, hint };
                self.respond(from, request.round, result, ctx);
                return Ok(());
            }
        };

        // Only an ablation breaks that rule. Point it out in the trace.
        if append_after.index != previous.index && !request.entries.is_empty() {
            ctx.note(|| {
                Note::from(format!("appends the entries of {from} after {}", append_after.index))
                    .contradicted_by(format!("{from} has them after {}", previous.index))
            });
        } else if is_mismatch && !request.entries.is_empty() {
            ctx.note(|| {
                Note::from(format!("accepts the entries of {from} after {}", previous.index))
                    .contradicted_by("its own log does not match there")
            });
        }

        // 3. Truncate conflicting entries, and 4. append the new ones. This log then matches the
        // leader's through `verified`, on disk.
        self.append_from_leader(append_after, &request.entries, ctx)?;
        let verified = LogIndex(previous.index.0 + request.entries.len() as u64);
        self.respond(from, request.round, AppendResult::Matched(verified), ctx);

        // 5. Adopt the leader's commit index, as far as the logs are known to match.
        let commit = (self.rules.follower_commit)(request.commit, verified);
        if let Some(index) = self.commit.learn(commit, verified) {
            if index > request.commit {
                let fact = || format!("{from} has reported only {} as committed", request.commit);
                ctx.note(|| Note::from(format!("commits {index}")).contradicted_by(fact()));
            }
            ctx.claim(Claim::Commit { index });
            self.deliver_committed(ctx)?;
        }

        // For reads with bounded staleness: a follower that has caught up is as fresh as the
        // leader. `since` is a time on this node's clock, so a restart makes it void.
        if let Some(since) = request.fresh_since
            && since.incarnation == self.me.incarnation
            && self.delivered >= request.commit
        {
            self.me.outputs.push_back(Output::Fresh(since.at));
        }
        Ok(())
    }

    /// Whether the leader of this generation is stale.
    pub(super) fn is_stale(&self, generation: Generation) -> bool {
        let current = self.generation.current();
        (self.rules.leader_generation)(self.me.role(), current, generation)
            == GenerationCheck::Stale
    }

    /// Appends the leader's entries after `previous`, and syncs them.
    fn append_from_leader(
        &mut self,
        previous: Position,
        entries: &[LogEntry<Payload<C>>],
        ctx: &mut Ctx<'_, C>,
    ) -> DiskResult {
        let accepted = self.log.accept(previous, entries, ctx.machine())?;

        // A configuration takes effect when it is appended, and is undone if it is truncated (§6).
        if let Some(from) = accepted.truncated_from {
            self.members.truncate_from(from);
        }
        let first = previous.index.next();
        for (offset, entry) in entries.iter().enumerate() {
            let index = LogIndex(first.0 + offset as u64);
            if let EntryContent::Members(members) = entry.command.content()
                && index >= accepted.new_from
            {
                self.members.add(index, members.clone());
            }
        }

        self.log.make_durable(accepted.verified, ctx.machine())
    }

    /// Follows the leader of this generation, and writes the generation to disk.
    pub(super) fn follow_leader(
        &mut self,
        leader: NodeId,
        generation: Generation,
        ctx: &mut Ctx<'_, C>,
    ) -> DiskResult {
        if generation > self.generation.current() {
            self.enter_generation(generation, ctx);
        }

        // A leader never receives a message from another leader of its generation: election safety.
        self.change_role(RoleEvent::HeardLeader(leader), ctx);
        self.save_hard_state(ctx)?;
        self.report_role_and_leader(ctx);

        self.votes.clear();
        self.me.on_leader_contact(ctx);
        Ok(())
    }

    /// Sends the current generation to a deposed leader. The response has heartbeat round 0, which
    /// acknowledges nothing. That node may lead the current generation by now, and would mistake
    /// its old round for a new one.
    pub(super) fn reject_stale(&self, leader: NodeId, ctx: &mut Ctx<'_, C>) {
        self.respond(leader, Round(0), AppendResult::Stale, ctx);
    }

    /// Responds to an `AppendEntries` or an `InstallSnapshot` of this heartbeat round.
    pub(super) fn respond(
        &self,
        leader: NodeId,
        round: Round,
        result: AppendResult,
        ctx: &mut Ctx<'_, C>,
    ) {
        let response = AppendResponse {
            generation: self.generation.current(),
            round,
            result,
            voting: self.voting(),
            sent: self.me.time(ctx.now()),
        };
        ctx.send(leader, RaftMessage::AppendResponse(response));
    }
}
