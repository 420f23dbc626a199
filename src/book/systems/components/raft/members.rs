//! Membership changes by joint consensus (§6).
//!
//! An administrator requests a new set of members. First, new nodes copy the log without a vote, so
//! that the cluster does not have to wait for them later (dissertation §4.2.1). Then the leader
//! appends a *joint* configuration: from this entry on, each decision needs a majority of the old
//! members *and* a majority of the new ones. When it is committed, the old members can no longer
//! decide alone, and the leader appends the new configuration.
//!
//! A node uses a configuration as soon as it is in its log, committed or not. If the entry is
//! truncated, the node returns to the previous configuration. A leader that is not in the new
//! configuration leads until it is committed, and then steps down (§6). Until then, removed nodes
//! may start elections: they may be the only ones that can win (dissertation §4.2.2).

use std::rc::Rc;

use elara_base::claim::RoleEvent;
use elara_base::node::disk::DiskResult;
use elara_base::node::note::{Note, NoteKind};
use elara_base::primitives::ids::{LogIndex, NodeId};
use elara_base::primitives::time::LocalTime;
use elara_patterns::majority_quorum::{JointQuorum, Voters};

use crate::components::engine::{Command, EntryContent, Output};
use crate::components::raft::progress::Progress;
use crate::components::raft::{Ctx, Raft};

/// The time for new members to catch up, in maximum election timeouts.
const CATCH_UP_TIMEOUTS: u32 = 50;

/// The configurations in the log. The latest one is in use.
#[derive(Clone, Debug)]
pub(super) struct Configurations {
    /// By log index, in ascending order. The first one is committed, and is never truncated.
    configurations: Vec<(LogIndex, JointQuorum)>,
}

impl Configurations {
    /// A committed configuration.
    pub fn new(index: LogIndex, configuration: JointQuorum) -> Self {
        Self { configurations: vec![(index, configuration)] }
    }

    pub fn current(&self) -> &JointQuorum {
        let (_, configuration) = self.latest();
        configuration
    }

    /// The index of the entry with the current configuration; 0 for the initial one.
    pub fn current_index(&self) -> LogIndex {
        let (index, _) = self.latest();
        *index
    }

    fn latest(&self) -> &(LogIndex, JointQuorum) {
        self.configurations.last().expect("there always is a configuration")
    }

    pub fn add(&mut self, index: LogIndex, configuration: JointQuorum) {
        self.truncate_from(index);
        self.configurations.push((index, configuration));
    }

    /// Removes the configurations of truncated entries.
    pub fn truncate_from(&mut self, from: LogIndex) {
        while self.configurations.len() > 1 && self.current_index() >= from {
            self.configurations.pop();
        }
    }

    /// Replaces all configurations through `through` by the committed one of a snapshot.
    pub fn compact(&mut self, through: LogIndex, committed: &(LogIndex, JointQuorum)) {
        self.configurations.retain(|(index, _)| *index > through);
        self.configurations.insert(0, committed.clone());
    }
}

/// A change of members that the leader has begun.
#[derive(Debug)]
pub(super) struct PendingChange {
    members: Voters,
    /// When to give up if the new members do not catch up.
    deadline: LocalTime,
    stage: ChangeStage,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum ChangeStage {
    /// The new members copy the log, in rounds.
    CatchingUp(CatchUp),
    /// The first configuration of the change is in the log.
    Appended,
}

/// A round in which new members copy the log.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
struct CatchUp {
    /// The last entry to copy in this round.
    through: LogIndex,
    started_at: LocalTime,
}

impl<C: Command> Raft<C> {
    /// Adds a note to the trace with the configuration that elected this leader.
    pub(super) fn note_voters(&self, ctx: &mut Ctx<'_, C>) {
        let format_voters = |voters: &Voters| {
            let names: Vec<String> = voters.members().iter().map(NodeId::to_string).collect();
            names.join(", ")
        };

        let JointQuorum { incoming, outgoing } = self.members.current();
        ctx.note(|| {
            let old_members = match outgoing {
                Some(old) => format!(", and {} as old members", format_voters(old)),
                None => String::new(),
            };
            let text = format!("counts {} as members{old_members}", format_voters(incoming));
            Note::from(text).kind(NoteKind::Members)
        });
    }

    /// Begins a change to `members`, if this node leads: the new members start to copy the log. A
    /// leader refuses until its no-op is committed, and during another change.
    pub(super) fn change_members(&mut self, members: Voters, ctx: &mut Ctx<'_, C>) -> DiskResult {
        let Some(leader) = &mut self.leader else { return Ok(()) };

        let committed = self.commit.get();
        let configured_at = self.members.current_index();
        let refusal = if committed < leader.no_op_index {
            Some("the new leader has not committed an entry of its own yet")
        } else if leader.change.is_some() || configured_at > committed {
            Some("another change is under way")
        } else {
            None
        };
        if let Some(reason) = refusal {
            self.me.outputs.push_back(Output::Reconfigured(Err(reason)));
            return Ok(());
        }

        // Even a request for the current members goes through the log: a deposed leader does not
        // know that its successor has changed them.
        let next = self.log.last_index().next();
        for &node in members.members().iter().filter(|&&node| node != self.me.id) {
            let new_progress = || Progress::new(next, self.me.options.window);
            leader.progress.entry(node).or_insert_with(new_progress);
        }
        let (_, timeout_max) = self.me.options.election_timeout;
        let deadline = ctx.now() + timeout_max * CATCH_UP_TIMEOUTS;
        let round = CatchUp { through: committed, started_at: ctx.now() };
        leader.change =
            Some(PendingChange { members, deadline, stage: ChangeStage::CatchingUp(round) });

        self.send_heartbeats(ctx)?;
        self.advance_change(ctx)
    }

    /// Appends the joint configuration as soon as the new members have caught up: they have copied
    /// the entries that were committed at the start of a round, and the round took less than an
    /// election timeout. So they will soon have the later entries too. (Waiting for all entries
    /// that are committed *now* might never end if the new members are far away.) Source:
    /// dissertation §4.2.1.
    pub(super) fn advance_change(&mut self, ctx: &mut Ctx<'_, C>) -> DiskResult {
        let Some(leader) = &mut self.leader else { return Ok(()) };
        let Some(change) = &mut leader.change else { return Ok(()) };
        let ChangeStage::CatchingUp(round) = &mut change.stage else { return Ok(()) };

        let current = self.members.current();
        let is_behind = |node: &NodeId| {
            let matched = leader.progress.get(node).map(Progress::voting_match_index);
            matched.is_some_and(|matched| matched < round.through)
        };
        let mut new_members =
            change.members.members().iter().filter(|&&node| !current.contains(node));
        if new_members.any(is_behind) {
            return Ok(());
        }

        // After a slow round, many new entries may be missing: start another round.
        let (timeout_min, _) = self.me.options.election_timeout;
        if ctx.now().since(round.started_at) > timeout_min {
            *round = CatchUp { through: self.commit.get(), started_at: ctx.now() };
            return Ok(());
        }

        change.stage = ChangeStage::Appended;
        let members = change.members.clone();
        // This is the joint configuration, unless an ablation goes straight to the new members.
        let next = (self.rules.reconfigure)(self.members.current(), members);
        if next.is_joint() {
            ctx.cover("raft.joint-entered");
        } else if !next.incoming.majorities_intersect(&self.members.current().incoming) {
            let contradicted_by = "the old and the new majority need not overlap";
            ctx.note(|| {
                Note::from("changes the members in one step").contradicted_by(contradicted_by)
            });
        }
        self.append([EntryContent::Members(next)], ctx)
    }

    /// Records a committed configuration. If it completes this leader's change, reports the success
    /// to the host.
    pub(super) fn on_members_committed(
        &mut self,
        index: LogIndex,
        members: &JointQuorum,
        ctx: &mut Ctx<'_, C>,
    ) {
        self.cluster.members = (index, members.clone());
        if members.is_joint() {
            return;
        }

        ctx.cover("raft.configured");
        let change = self.leader.as_ref().and_then(|leader| leader.change.as_ref());
        if change.is_some_and(|change| change.stage == ChangeStage::Appended) {
            self.me.outputs.push_back(Output::Reconfigured(Ok(index)));
        }
    }

    /// Continues after a configuration is committed: appends the next one, or removes old members.
    /// A removed leader steps down.
    pub(super) fn finish_change(&mut self, ctx: &mut Ctx<'_, C>) -> DiskResult {
        if self.leader.is_none() || self.members.current_index() > self.commit.get() {
            return Ok(());
        }

        // The joint configuration is committed: the new one follows.
        let current = self.members.current();
        if current.is_joint() {
            ctx.cover("raft.joint-left");
            let next = JointQuorum::simple(current.incoming.clone());
            return self.append([EntryContent::Members(next)], ctx);
        }

        // The new configuration is committed: forget the removed nodes. But while the members of a
        // later change catch up, their progress is still needed.
        let is_member = current.contains(self.me.id);
        let Some(leader) = &mut self.leader else { return Ok(()) };
        if leader.change.as_ref().is_none_or(|change| change.stage == ChangeStage::Appended) {
            leader.change = None;
            let peers = leader.progress.keys().copied();
            let removed: Vec<NodeId> = peers.filter(|&node| !current.contains(node)).collect();
            for &node in &removed {
                // A last heartbeat tells the node that its removal is committed, so it starts no
                // election.
                self.send_append(node, Rc::from([]), ctx);
            }
            if let Some(leader) = &mut self.leader {
                leader.progress.retain(|node, _| !removed.contains(node));
            }
        }

        if !is_member {
            self.step_down(RoleEvent::Removed, ctx);
        }
        Ok(())
    }

    /// Abandons a change if the new members do not catch up in time.
    pub(super) fn expire_change(&mut self, ctx: &Ctx<'_, C>) {
        let now = ctx.now();
        let Some(leader) = &mut self.leader else { return };

        let is_expired = |change: &mut PendingChange| {
            change.stage != ChangeStage::Appended && change.deadline <= now
        };
        if leader.change.take_if(is_expired).is_some() {
            let reason = "the new members do not catch up";
            self.me.outputs.push_back(Output::Reconfigured(Err(reason)));
            let current = self.members.current();
            leader.progress.retain(|&node, _| current.contains(node));
        }
    }
}
