//! Recovery: a node restores its state from disk, or is readmitted if it has lost it.
//!
//! A node reads its generation (the paper's term) and vote, its snapshot and its log. It starts as
//! a follower, with the state of the snapshot. It applies the later entries only when it learns
//! that they are committed.
//!
//! # A node that lost its state
//!
//! A disk that was replaced, or that lost a part of its log or its hard state, has lost *promises*:
//! a vote that elected a leader, or an acknowledgement that committed an entry. Majorities that
//! included this node are now one node short. If the node simply continued, it could vote for a
//! candidate that lacks a committed entry, or vote twice in one generation.
//!
//! In Viewstamped Replication Revisited (Liskov and Cowling 2012, §4.3), such a node asks the
//! others for their latest view, and waits for a majority of responses. That is not enough. A vote
//! from before the loss may still be in flight to a candidate that none of the responders knows. It
//! may be counted later, together with votes that are given after the responses (Michael et al.,
//! *Recovering Shared Objects Without Stable Storage*, DISC 2017). So here the others record the
//! loss in the log:
//!
//! 1. The node draws a random number for its new *incarnation*. It grants no votes and no
//!    pre-votes, and each of its responses to a leader says that it is a learner. The leader does
//!    not count it for commits, nor as proof of leadership.
//! 2. A leader that learns of a new incarnation appends `Readmit(node, incarnation)`. This entry is
//!    committed by a majority *without counting the node*: with n = 2f + 1 members, by f + 1 of the
//!    2f others. (If other nodes have lost their state too, there may be no such majority. Then no
//!    node is readmitted, which is safe.)
//! 3. When the node has the log through that entry on disk, and knows that the entry is committed,
//!    it becomes a voter again. With one disk write it saves the generation of the current leader,
//!    a vote for that leader, and its voting right. If it crashes before that write, it starts a
//!    new incarnation, which needs a new entry.
//!
//! *Votes.* Assume that the node had voted in generation g for a candidate c whose election is
//! still open. The vote was requested before the entry existed, so the log of c lacks the entry, or
//! c is no longer a candidate. At least f + 1 of the 2f others have the entry, in a generation in
//! which it was committed. Their logs are more up to date than that of c, so they refuse their
//! votes (§5.4.1). The other f - 1 nodes and the lost vote are less than a majority. If c had won
//! earlier, f others would be in generation g and reject the entry, so it could not have been
//! committed. So the lost vote can elect no second leader in g.
//!
//! *Acknowledgements.* An entry that was committed with the lost acknowledgement is on f of the
//! others. If the readmitting leader committed the entry itself, it had the entry before `Readmit`.
//! If it is a later leader, it was elected before the loss, or by a majority without the node. In
//! both cases, a node with the entry voted for it, so it has the entry too. If it is an earlier
//! leader, f others reject its `Readmit`, which is never committed. So the entry always precedes a
//! committed `Readmit` in the log, and the node has the entry before it counts again.
//!
//! *Reads.* For the same reason, the response of a learner does not prove leadership.

use std::rc::Rc;

use elara_base::claim::{Claim, Role, RoleEvent};
use elara_base::node::disk::{DiskError, DiskResult};
use elara_base::primitives::digest::Digest;
use elara_base::primitives::ids::{LogIndex, NodeId};
use elara_base::primitives::sorted::SortedMap;
use elara_patterns::generation_clock::{GenerationCheck, GenerationClock};
use elara_patterns::heartbeat::HeartbeatMonitor;
use elara_patterns::high_water_mark::HighWaterMark;
use elara_patterns::majority_quorum::{JointQuorum, Voters};
use elara_patterns::replicated_log::{Position, ReplicatedLog};

use crate::components::engine::{Command, EntryContent, Payload};
use crate::components::participant::{Participant, set_write_back_timer};
use crate::components::raft::log::LogStore;
use crate::components::raft::members::Configurations;
use crate::components::raft::messages::Voting;
use crate::components::raft::snapshots::ClusterState;
use crate::components::raft::{Ctx, Raft, RaftSettings};
use crate::components::storage::{
    OpenedStorage, ReadRetries, Snapshot, Storage, StorageCondition, StorageOptions, StorageStart,
    VotingRights,
};

/// The decoded content of the disk.
struct RecoveredState<C> {
    log: ReplicatedLog<Payload<C>>,
    cluster: ClusterState,
    /// The newest snapshot, and the host's state in it.
    snapshot: Option<(Snapshot, Rc<[u8]>)>,
}

/// Starts Raft from its disk.
///
/// # Errors
/// Disk errors. After a read error nothing has changed, so the host may retry if `retries` is
/// `Left`.
pub(super) fn start<C: Command>(
    settings: &RaftSettings,
    retries: ReadRetries,
    ctx: &mut Ctx<'_, C>,
) -> Result<Raft<C>, DiskError> {
    let RaftSettings { options, members, rules } = settings.clone();
    let incarnation = ctx.random().word();

    // Read the disk. A node that finds its state missing or damaged starts with an empty log.
    let start = StorageStart::new(ctx.machine(), retries);
    let mut opened = Storage::open(&mut ctx.disk(), storage_options(settings), start)?;
    let hard_state = opened.hard_state;
    let initial = ClusterState::initial(initial_members(members, ctx));
    let decoded = match opened.condition {
        StorageCondition::Sound | StorageCondition::Rejoining => decode(&initial, &mut opened),
        StorageCondition::Amnesia(_) | StorageCondition::Damaged(_) => None,
    };
    let lost_promises = decoded.is_none() || hard_state.voting_rights == VotingRights::Rejoining;
    let (log, cluster, snapshot) = match decoded {
        Some(decoded) => {
            (LogStore::new(decoded.log, opened.storage), decoded.cluster, decoded.snapshot)
        }
        None => (LogStore::reset(opened.storage, ctx.machine())?, initial, None),
    };

    // Only the entries in the snapshot are known to be committed.
    let (snapshot, host_state) = snapshot.unzip();
    let applied = snapshot.as_ref().map_or(LogIndex(0), |snapshot| snapshot.index);
    if snapshot.is_some() && applied < log.last_index() {
        ctx.cover("recovery.log-behind-snapshot-replayed");
    }

    let (_, timeout_max) = options.election_timeout;
    let mut raft = Raft {
        monitor: HeartbeatMonitor::new(ctx.cluster_size(), timeout_max),
        me: Participant::new(
            ctx.id(),
            incarnation,
            options,
            rules.election_timeout,
            host_state.map(|state| (applied, state)),
        ),
        generation: GenerationClock::at(hard_state.generation),
        voted_for: hard_state.voted_for,
        members: recover_configurations(&cluster, &log),
        commit: HighWaterMark::at(applied),
        delivered: applied,
        cluster,
        snapshot,
        votes: SortedMap::new(),
        leader: None,
        log,
        rules,
    };
    if lost_promises {
        raft.change_role(RoleEvent::PromisesLost, ctx);
    }
    raft.claim_recovered(ctx);

    let last_generation = raft.log.last().generation;
    if raft.generation.observe(last_generation) == GenerationCheck::Newer {
        // The log has a newer generation than the hard state, which `WritePolicy::WriteBack` or a
        // faulty disk can cause. The saved vote belongs to the older generation.
        raft.voted_for = None;
    }
    if raft.voted_for == Some(raft.me.id) && last_generation == raft.generation.current() {
        ctx.cover("raft.leader-recovered-as-follower");
    }

    raft.save_hard_state(ctx)?;
    raft.report_role_and_leader(ctx);
    raft.me.start_election_timer(ctx);
    set_write_back_timer(&[raft.rules.log.writes, raft.rules.vote_writes], ctx);
    Ok(raft)
}

fn storage_options(RaftSettings { options, rules, .. }: &RaftSettings) -> StorageOptions {
    let storage = rules.log.storage_options(options.directory.clone(), options.segment_bytes);
    StorageOptions { hard_state: rules.vote_writes, ..storage }
}

fn initial_members<C: Command>(members: Option<Vec<NodeId>>, ctx: &Ctx<'_, C>) -> JointQuorum {
    JointQuorum::simple(Voters::of(members.unwrap_or_else(|| ctx.nodes().collect())))
}

/// Decodes the log and the snapshot; `None` if they are invalid, which counts as damage.
fn decode<C: Command>(
    initial: &ClusterState,
    opened: &mut OpenedStorage,
) -> Option<RecoveredState<C>> {
    let (cluster, snapshot) = match opened.snapshot.take() {
        Some(snapshot) => {
            let (cluster, state) = ClusterState::decode(&snapshot.body)?;
            (cluster, Some((snapshot, state)))
        }
        None => (initial.clone(), None),
    };

    // The log starts after the boundary: the last entry that was discarded.
    let generation = opened.boundary.generation;
    let index = opened.boundary.index;
    let mut log = ReplicatedLog::after(Position { generation, index });
    for record in &opened.records {
        if record.index != log.last_index().next() || record.generation < log.last().generation {
            return None;
        }
        log.append(record.generation, Payload::decode(Rc::clone(&record.payload))?);
    }

    // The log must continue the snapshot without a gap.
    let covered = snapshot.as_ref().map_or(LogIndex(0), |(snapshot, _)| snapshot.index);
    let is_contiguous = log.base().index <= covered && covered <= log.last_index();
    is_contiguous.then_some(RecoveredState { log, cluster, snapshot })
}

/// The configurations in the snapshot and in the entries after it.
fn recover_configurations<C: Command>(cluster: &ClusterState, log: &LogStore<C>) -> Configurations {
    let (configured_at, committed) = cluster.members.clone();
    let mut members = Configurations::new(configured_at, committed);

    let from = configured_at.next().max(log.base().index.next());
    for (index, entry) in log.entries_from(from, usize::MAX) {
        if let EntryContent::Members(configuration) = entry.command.content() {
            members.add(index, configuration.clone());
        }
    }
    members
}

impl<C: Command> Raft<C> {
    /// Reports the recovered state to the checkers.
    fn claim_recovered(&self, ctx: &mut Ctx<'_, C>) {
        let mut state = 0;
        if let Some(Snapshot { index, generation, body }) = &self.snapshot {
            state = Digest::of(&body[..]);
            ctx.claim(Claim::Snapshot { index: *index, generation: *generation, state });
        }

        let from = self.delivered.next();
        for (index, entry) in self.log.entries_from(from, usize::MAX) {
            let digest = entry.command.digest();
            ctx.claim(Claim::Append { index, generation: entry.generation, digest });
        }

        let last = self.log.last();
        ctx.claim(Claim::Recovered { last: last.index, applied: self.delivered, state });
        ctx.claim(Claim::Durable { index: last.index });
    }

    /// A follower has lost its state: proposes its readmission, once per incarnation.
    pub(super) fn propose_readmission(
        &mut self,
        node: NodeId,
        incarnation: u64,
        ctx: &mut Ctx<'_, C>,
    ) -> DiskResult {
        let Some(leader) = &mut self.leader else { return Ok(()) };

        let proposed_before = leader.proposed_readmissions.insert(node, incarnation);
        let is_readmitted = self.cluster.readmitted.get(&node) == Some(&incarnation);
        if proposed_before == Some(incarnation) || is_readmitted {
            return Ok(());
        }
        self.append([EntryContent::Readmit { node, incarnation }], ctx)
    }

    /// Becomes a voter again, if this incarnation was readmitted.
    pub(super) fn rejoin_if_readmitted(&mut self, ctx: &mut Ctx<'_, C>) -> DiskResult {
        let Voting::NonVoter { incarnation } = self.voting() else { return Ok(()) };
        let Some(leader) = self.me.leader() else { return Ok(()) };
        if self.cluster.readmitted.get(&self.me.id) != Some(&incarnation) {
            return Ok(());
        }

        self.log.make_durable(self.delivered, ctx.machine())?;
        self.change_role(RoleEvent::Readmitted, ctx);
        assert_eq!(self.me.role(), Role::Follower, "readmission makes a follower");
        // It has forgotten its vote in this generation, and must not vote for a rival.
        self.voted_for = Some(leader);
        self.save_hard_state(ctx)?;

        ctx.cover("raft.amnesia-rejoined");
        self.report_role_and_leader(ctx);
        self.me.reset_election_timer(ctx);
        Ok(())
    }
}
