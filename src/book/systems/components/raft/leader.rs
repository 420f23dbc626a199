//! The leader: how a leadership begins and ends, and how the leader appends to its log.
//!
//! A *generation* is the paper's term. The *host* is the node that contains Raft and proposes
//! commands.

use elara_base::claim::{Role, RoleEvent};
use elara_base::node::disk::{DiskError, DiskResult};
use elara_base::primitives::ids::{LogIndex, NodeId};
use elara_base::primitives::sorted::SortedMap;
use elara_patterns::majority_quorum::{VoteReply, VoteResult};
use elara_patterns::replicated_log::Position;

use crate::components::engine::{Command, EngineTimer, EntryContent, Payload};
use crate::components::leadership_proof::LeadershipProof;
use crate::components::raft::members::PendingChange;
use crate::components::raft::options::{OnElection, OnQuorumLoss};
use crate::components::raft::progress::Progress;
use crate::components::raft::{Ctx, Raft};

/// The volatile state of a leader. Each election starts it anew.
#[derive(Debug)]
pub(super) struct LeaderState {
    /// The progress of the other members, and of nodes that are to become members.
    pub progress: SortedMap<NodeId, Progress>,
    /// The heartbeat rounds, and the reads that wait for them.
    pub proof: LeadershipProof,
    /// The index of the no-op that this leader appended when it was elected; 0 if an ablation omits
    /// it.
    pub no_op_index: LogIndex,
    /// The change of members in progress.
    pub change: Option<PendingChange>,
    /// The incarnations of the nodes that were proposed for readmission.
    pub proposed_readmissions: SortedMap<NodeId, u64>,
}

impl<C: Command> Raft<C> {
    /// Becomes the leader (§5.2), and appends a no-op to commit the entries of earlier leaders
    /// (§5.4.2, §8).
    pub(super) fn become_leader(&mut self, ctx: &mut Ctx<'_, C>) -> DiskResult {
        self.note_voters(ctx);
        self.change_role(RoleEvent::ElectionWon, ctx);
        assert_eq!(self.me.role(), Role::Leader, "only a candidate wins an election");

        let next = self.log.last_index().next();
        let others = self.members.current().members().filter(|&node| node != self.me.id);
        let progress =
            others.map(|node| (node, Progress::new(next, self.me.options.window))).collect();
        let appends_no_op = self.rules.on_election == OnElection::AppendNoOp;
        let no_op_index = if appends_no_op { next } else { LogIndex(0) };
        self.leader = Some(LeaderState {
            progress,
            proof: LeadershipProof::new(ctx.now()),
            no_op_index,
            change: None,
            proposed_readmissions: SortedMap::new(),
        });
        self.report_role_and_leader(ctx);
        ctx.cover("raft.elected");

        ctx.cancel_timer(EngineTimer::Election);
        ctx.set_timer(EngineTimer::Heartbeat, self.me.options.heartbeat);
        // Forget the unanswered requests for votes: all followers count as reachable at first.
        self.monitor.stop_all();
        self.send_heartbeats(ctx)?;
        if appends_no_op { self.append([EntryContent::NoOp], ctx) } else { Ok(()) }
    }

    /// Appends the host's commands, if this node leads (§5.3). Returns the position of the first.
    pub(super) fn append_commands(
        &mut self,
        commands: Vec<C>,
        ctx: &mut Ctx<'_, C>,
    ) -> Result<Option<Position>, DiskError> {
        if self.leader.is_none() {
            return Ok(None);
        }

        let generation = self.generation.current();
        let index = self.log.last_index().next();
        self.append(commands.into_iter().map(EntryContent::Command), ctx)?;
        Ok(Some(Position { generation, index }))
    }

    /// Appends entries to the leader's log, starts a sync, and sends them to the followers. The
    /// leader's own copy counts only after the sync.
    pub(super) fn append(
        &mut self,
        contents: impl IntoIterator<Item = EntryContent<C>>,
        ctx: &mut Ctx<'_, C>,
    ) -> DiskResult {
        assert!(self.leader.is_some(), "only a leader appends entries of its own");

        let mut index = self.log.last_index();
        let mut payloads = Vec::new();
        for content in contents {
            index = index.next();
            // A configuration is in use as soon as it is in the log (§6).
            if let EntryContent::Members(members) = &content {
                self.members.add(index, members.clone());
            }
            payloads.push(Payload::new(content));
        }

        self.log.append(self.generation.current(), payloads, ctx.machine())?;
        self.log.start_sync(ctx.machine())?;
        self.replicate(ctx);
        self.advance_commit(ctx)
    }

    /// Handles the heartbeat timer: checks the quorum, then sends heartbeats.
    pub(super) fn on_heartbeat_timer(&mut self, ctx: &mut Ctx<'_, C>) -> DiskResult {
        if self.leader.is_none() {
            return Ok(());
        }

        if self.rules.on_quorum_loss == OnQuorumLoss::StepDown && !self.is_quorum_active(ctx) {
            ctx.cover("raft.check-quorum-stepped-down");
            self.step_down(RoleEvent::QuorumLost, ctx);
            return Ok(());
        }

        // Abandon a change of members that takes too long, and allow retries of lost messages.
        self.expire_change(ctx);
        self.retry_unanswered(ctx);
        ctx.set_timer(EngineTimer::Heartbeat, self.me.options.heartbeat);
        self.send_heartbeats(ctx)
    }

    /// Check quorum (dissertation §6.2): whether a majority responded within the maximum election
    /// timeout.
    fn is_quorum_active(&self, ctx: &Ctx<'_, C>) -> bool {
        let Some(leader) = &self.leader else { return false };

        // The leader itself has no progress entry, and counts as a voter.
        let reachable = self.reachable(ctx);
        let is_voter = |node| leader.progress.get(&node).is_none_or(Progress::is_voter);
        let is_active = |node| {
            if reachable.contains(node) && is_voter(node) {
                VoteReply::Granted
            } else {
                VoteReply::Missing
            }
        };
        self.quorum(ctx).tally(is_active) == VoteResult::Won
    }

    /// Gives up the leadership, and stays in the same generation.
    pub(super) fn step_down(&mut self, event: RoleEvent, ctx: &mut Ctx<'_, C>) {
        self.change_role(event, ctx);
        self.votes.clear();
        self.report_role_and_leader(ctx);
    }
}
