//! Raft: an [`Engine`] that elects a leader by majority vote, and replicates the leader's log.
//!
//! Source: Ongaro and Ousterhout, *In Search of an Understandable Consensus Algorithm* (extended
//! version, 2014). Section numbers in this folder refer to that paper, or to Ongaro's dissertation
//! (*Consensus: Bridging Theory and Practice*, Stanford 2014) where they say so. Its *term* is
//! called generation here, like the pattern that all engines share.
//!
//! # The paper's figure 2, and where to find it
//!
//! | figure 2 | here |
//! |---|---|
//! | `currentTerm`, `votedFor`, `log[]` | [`Raft`]: `generation`, `voted_for`, `log` |
//! | `commitIndex`, `lastApplied` | [`Raft`]: `commit`, `delivered` (the host applies these) |
//! | `nextIndex[]`, `matchIndex[]` | `progress`: `next`, `matched` |
//! | `RequestVote`, receiver | `election`: `on_vote_request` |
//! | `AppendEntries`, receiver | `follower`: `on_append_request` |
//! | all servers: newer term, follow | `election`: `enter_generation`, `adopt_generation` |
//! | all servers: apply committed entries | `replication`: `deliver_committed` |
//! | followers: election timeout | `election`: `on_election_timeout` |
//! | candidates: start election, count votes | `election`: `start_election`, `count_votes` |
//! | leaders: heartbeats | `leader`: `on_heartbeat_timer`, `replication`: `send_heartbeats` |
//! | leaders: append the client's command | `leader`: `append` |
//! | leaders: apply, then respond | the host: [`replicated`](crate::components::replicated) |
//! | leaders: send entries from `nextIndex` on | `replication`: `next_message`, `send_entries` |
//! | leaders: next and match index on response | `replication`: `on_append_response`; `progress` |
//! | leaders: advance `commitIndex` | `replication`: `advance_commit` |
//! | `InstallSnapshot` (figure 13) | `snapshots`: `on_snapshot_request` |
//!
//! # The path of a command
//!
//! ```text
//!  host        leader                                      followers
//!   | propose    |                                             |
//!   |----------->| append to the log                           |
//!   |            |---- AppendRequest(previous, entries) ------>| check the previous entry,
//!   |            | sync in the background                      | append, sync
//!   |            |<--- AppendResponse(matched) ----------------|
//!   | Committed  | a majority has it on disk: commit           |
//!   |<-----------|---- AppendRequest(..., commit) ------------>| Committed
//! ```
//!
//! The leader syncs its log while it waits for the followers, so it counts its own copy only after
//! that sync. A follower syncs before it responds. All votes and acknowledgements are on disk
//! before they are sent.

mod election;
mod follower;
mod leader;
pub(crate) mod log;
mod members;
pub mod messages;
pub mod options;
mod progress;
mod read_index;
mod recovery;
mod replication;
mod snapshots;
#[cfg(test)]
mod tests;

use std::borrow::Cow;

use elara_base::claim::{Role, RoleEvent};
use elara_base::node::disk::{DiskError, DiskResult, DiskTicket};
use elara_base::primitives::ids::{Generation, LogIndex, NodeId};
use elara_base::primitives::sorted::SortedMap;
use elara_base::primitives::text::Text;
use elara_base::system::MessageFields;
use elara_patterns::generation_clock::GenerationClock;
use elara_patterns::heartbeat::HeartbeatMonitor;
use elara_patterns::high_water_mark::HighWaterMark;
use elara_patterns::majority_quorum::{JointQuorum, VoteReply, Voters};
use elara_patterns::replicated_log::Position;

use crate::components::engine::{
    Command, Engine, EngineContext, EngineOptions, EngineTimer, Output,
};
use crate::components::leadership_proof::PendingRead;
use crate::components::participant::{Participant, set_write_back_timer};
use crate::components::raft::leader::LeaderState;
use crate::components::raft::log::LogStore;
use crate::components::raft::members::Configurations;
use crate::components::raft::messages::{RaftMessage, Voting};
use crate::components::raft::options::{Reachable, Rules};
use crate::components::raft::snapshots::ClusterState;
use crate::components::storage::{HardState, ReadRetries, Snapshot, VotingRights};

type Ctx<'a, C> = EngineContext<'a, Raft<C>>;

/// The protocol's names for the kinds of messages.
pub const MESSAGE_NAMES: &[(&str, &str)] = &[
    ("pre-vote", "PreVote"),
    ("pre-vote-reply", "PreVoteReply"),
    ("vote", "RequestVote"),
    ("vote-reply", "RequestVoteReply"),
    ("append", "AppendEntries"),
    ("append-reply", "AppendEntriesReply"),
    ("install-snapshot", "InstallSnapshot"),
    ("read-index", "ReadIndex"),
    ("read-index-reply", "ReadIndexReply"),
];

/// The fields of the messages, as in figures 2 and 13 of the paper.
pub const MESSAGE_FIELDS: &[MessageFields] = &[
    (
        "VoteRequest",
        &[
            ("generation", "term"),
            ("last.index", "lastLogIndex"),
            ("last.generation", "lastLogTerm"),
        ],
    ),
    ("VoteResponse", &[("generation", "term"), ("vote", "vote")]),
    (
        "AppendRequest",
        &[
            ("generation", "term"),
            ("previous.index", "prevLogIndex"),
            ("previous.generation", "prevLogTerm"),
            ("entries", "entries"),
            ("commit", "leaderCommit"),
        ],
    ),
    ("AppendResponse", &[("generation", "term"), ("result", "result")]),
    (
        "SnapshotRequest",
        &[
            ("generation", "term"),
            ("position.index", "lastIncludedIndex"),
            ("position.generation", "lastIncludedTerm"),
        ],
    ),
];

/// The number of log entries that a page shows in the state of a node.
const ENTRIES_SHOWN: u64 = 8;

/// The coverage points of Raft.
pub const COVERAGE_POINTS: &[&str] = &[
    "raft.amnesia-rejoined",
    "raft.check-quorum-stepped-down",
    "raft.configured",
    "raft.conflict-truncated",
    "raft.elected",
    "raft.joint-entered",
    "raft.joint-left",
    "raft.leader-recovered-as-follower",
    "raft.pre-vote-refused",
    "raft.snapshot-installed",
    "raft.stepped-down",
    "recovery.log-behind-snapshot-replayed",
];

/// The settings of a Raft engine.
#[derive(Clone, Default)]
pub struct RaftSettings {
    /// The options that all consensus engines share.
    pub options: EngineOptions,
    /// The initial voting members; `None` for all nodes of the cluster.
    pub members: Option<Vec<NodeId>>,
    /// The rules that an ablation may replace.
    pub rules: Rules,
}

/// The Raft engine of one node.
///
/// Invariant: `leader` is `Some` exactly if the role is leader.
pub struct Raft<C> {
    rules: Rules,
    /// The state that all engines share: this node's id, role, known leader and outputs.
    me: Participant<C>,

    // Written to disk before any message depends on it: generation, vote, log, snapshot.
    /// The highest known generation (`currentTerm`).
    generation: GenerationClock,
    voted_for: Option<NodeId>,
    log: LogStore<C>,
    snapshot: Option<Snapshot>,

    /// The members, from the latest configuration in the log, committed or not (§6).
    members: Configurations,
    /// The highest index known to be committed (`commitIndex`).
    commit: HighWaterMark,
    /// The last committed entry that was given to the host (`lastApplied`).
    delivered: LogIndex,
    /// The members and readmissions in the committed entries.
    cluster: ClusterState,
    monitor: HeartbeatMonitor,
    /// The responses to this node's last request for votes or pre-votes.
    votes: SortedMap<NodeId, VoteReply>,
    /// The leader's volatile state, including `nextIndex[]` and `matchIndex[]`.
    leader: Option<LeaderState>,
}

impl<C: Command> Raft<C> {
    /// Whether this node may start an election: it must be a voter and a member.
    ///
    /// A removed node may still campaign, without counting its own vote, until its removal is
    /// committed. It may be the only node that can win (dissertation §4.2.2). After a restart it
    /// does not know the commit index, so it may campaign again; nodes that have a leader refuse.
    fn may_campaign(&self) -> bool {
        let is_member = self.members.current().contains(self.me.id);
        let is_configuration_uncommitted = self.members.current_index() > self.commit.get();
        self.voting() == Voting::Voter && (is_member || is_configuration_uncommitted)
    }

    /// Whether this node may vote. A learner has lost its state, and awaits its readmission.
    fn voting(&self) -> Voting {
        match self.me.role() {
            Role::Learner => Voting::NonVoter { incarnation: self.me.incarnation },
            _ => Voting::Voter,
        }
    }

    /// The nodes that this node believes to be reachable.
    fn reachable(&self, ctx: &Ctx<'_, C>) -> Reachable<'_> {
        Reachable { me: self.me.id, monitor: &self.monitor, now: ctx.now() }
    }

    /// The members whose majority decides. (Only an ablation uses `reachable`.)
    fn quorum(&self, ctx: &Ctx<'_, C>) -> Cow<'_, JointQuorum> {
        (self.rules.quorum)(self.members.current(), &self.reachable(ctx))
    }

    /// Changes the role. A leader that steps down drops its leader state, and refuses the pending
    /// reads.
    fn change_role(&mut self, event: RoleEvent, ctx: &mut Ctx<'_, C>) {
        self.me.change_role(event);

        if self.me.role() != Role::Leader
            && let Some(mut leader) = self.leader.take()
        {
            ctx.cover("raft.stepped-down");
            ctx.cancel_timer(EngineTimer::Heartbeat);
            self.me.reset_election_timer(ctx);
            for read in leader.proof.take_reads() {
                self.me.respond_to_read(read, None, ctx);
            }
        }
    }

    /// Reports the role to the checkers and the leader to the host, if they have changed. The
    /// generation must be durable.
    fn report_role_and_leader(&mut self, ctx: &mut Ctx<'_, C>) {
        let is_leader = self.me.role() == Role::Leader;
        assert_eq!(is_leader, self.leader.is_some(), "only a leader has leader state");
        self.me.report_role_and_leader(self.generation.current(), ctx);
    }

    /// Writes generation and vote to disk, if they have changed.
    fn save_hard_state(&mut self, ctx: &mut Ctx<'_, C>) -> DiskResult {
        let voting_rights = match self.voting() {
            Voting::Voter => VotingRights::Full,
            Voting::NonVoter { .. } => VotingRights::Rejoining,
        };
        let generation = self.generation.current();
        let hard_state = HardState { generation, voted_for: self.voted_for, voting_rights };
        self.log.save_hard_state(hard_state, ctx.machine())
    }
}

impl<C: Command> Engine for Raft<C> {
    type Command = C;
    type Message = RaftMessage<C>;
    type Settings = RaftSettings;

    fn start(
        settings: &RaftSettings,
        retries: ReadRetries,
        ctx: &mut Ctx<'_, C>,
    ) -> Result<Self, DiskError> {
        recovery::start(settings, retries, ctx)
    }

    fn on_message(
        &mut self,
        from: NodeId,
        message: RaftMessage<C>,
        ctx: &mut Ctx<'_, C>,
    ) -> DiskResult {
        // A message shows that its sender is reachable, so its response timer stops. For a leader,
        // only responses count: a follower that receives no heartbeats still sends requests for
        // votes.
        if self.leader.is_none() || matches!(message, RaftMessage::AppendResponse(_)) {
            self.monitor.stop(from);
        }

        match message {
            RaftMessage::PreVote(request) => {
                self.on_pre_vote_request(from, request, ctx);
                Ok(())
            }
            RaftMessage::PreVoteResponse(response) => {
                self.on_pre_vote_response(from, response, ctx)
            }
            RaftMessage::Vote(request) => self.on_vote_request(from, request, ctx),
            RaftMessage::VoteResponse(response) => self.on_vote_response(from, response, ctx),
            RaftMessage::Append(request) => self.on_append_request(from, &request, ctx),
            RaftMessage::Snapshot(request) => self.on_snapshot_request(from, request, ctx),
            RaftMessage::AppendResponse(response) => self.on_append_response(from, response, ctx),
            RaftMessage::ReadIndex { read } => {
                self.handle_read(PendingRead::Follower(from, read), ctx)
            }
            RaftMessage::ReadIndexResponse { read, index } => {
                self.me.outputs.push_back(Output::ReadIndex(read, index));
                Ok(())
            }
        }
    }

    fn on_timer(&mut self, timer: EngineTimer, ctx: &mut Ctx<'_, C>) -> DiskResult {
        match timer {
            EngineTimer::Election => self.on_election_timeout(ctx),
            EngineTimer::Heartbeat => self.on_heartbeat_timer(ctx),
            EngineTimer::WriteBack => {
                set_write_back_timer(&[self.rules.log.writes, self.rules.vote_writes], ctx);
                self.log.flush(ctx.machine())
            }
        }
    }

    fn on_disk(
        &mut self,
        ticket: DiskTicket,
        result: DiskResult,
        ctx: &mut Ctx<'_, C>,
    ) -> DiskResult {
        self.log.sync_ended(ticket, result, ctx.machine())?;
        if self.leader.is_none() {
            return Ok(());
        }

        // The leader's own copy counts now. Entries that it appended meanwhile need the next sync.
        self.log.start_sync(ctx.machine())?;
        self.advance_commit(ctx)
    }

    fn next_output(&mut self) -> Option<Output<C>> {
        self.me.outputs.pop_front()
    }

    fn leader(&self) -> Option<NodeId> {
        self.me.leader()
    }

    fn generation(&self) -> Generation {
        self.generation.current()
    }

    fn is_syncing(&self) -> bool {
        self.log.is_syncing()
    }

    fn propose(
        &mut self,
        commands: Vec<C>,
        ctx: &mut Ctx<'_, C>,
    ) -> Result<Option<Position>, DiskError> {
        self.append_commands(commands, ctx)
    }

    fn read_index(&mut self, read_id: u64, ctx: &mut Ctx<'_, C>) -> DiskResult {
        self.handle_read(PendingRead::Local(read_id), ctx)
    }

    fn reconfigure(&mut self, members: Voters, ctx: &mut Ctx<'_, C>) -> DiskResult {
        self.change_members(members, ctx)
    }

    fn wants_snapshot(&self) -> bool {
        let entries_since_snapshot = self.delivered.0 - self.snapshot_index().0;
        entries_since_snapshot >= self.me.options.snapshot_every.max(1)
    }

    fn save_snapshot(&mut self, state: &[u8], ctx: &mut Ctx<'_, C>) -> DiskResult {
        self.take_snapshot(state, ctx)
    }

    fn variables(&self) -> Vec<(&'static str, Vec<Text>)> {
        let followers = || self.leader.iter().flat_map(|leader| leader.progress.iter());
        let matched =
            followers().map(|(node, progress)| format!("{node} has {}", progress.matched.0).into());
        let in_flight = followers().take(1).flat_map(|(_, progress)| progress.pipeline.in_flight());
        let votes = self.votes.iter().filter(|(_, vote)| **vote == VoteReply::Granted);

        let last = self.log.last_index().0;
        let log = (last.saturating_sub(ENTRIES_SHOWN) + 1..=last).filter_map(|index| {
            Some(format!("#{index} (term {})", self.log.get(LogIndex(index))?.generation.0).into())
        });

        let name = |node: Option<NodeId>| -> Text {
            node.map_or_else(|| "nobody".into(), |node| node.to_string().into())
        };

        vec![
            ("term", vec![self.generation.current().0.to_string().into()]),
            ("follows", vec![name(self.me.leader())]),
            ("voted-for", vec![name(self.voted_for)]),
            ("last-entries", log.collect()),
            ("votes", votes.map(|(node, _)| node.to_string().into()).collect()),
            ("matched", matched.collect()),
            ("committed", vec![format!("index {}", self.commit.get().0).into()]),
            ("first-window", in_flight.map(|last| format!("index {}", last.0).into()).collect()),
        ]
    }

    fn waits_for(&self) -> String {
        let generation = self.generation.current();
        let last = self.log.last_index();
        let commit = self.commit.get();
        let state = format!("{generation}; its log ends at {last}, committed {commit}");

        match (self.me.role(), self.me.leader()) {
            (Role::Leader, _) if last == commit => format!("requests ({state})"),
            (Role::Leader, _) => format!("a majority that has its log ({state})"),
            (Role::Follower, Some(leader)) => format!("{leader} ({state})"),
            (Role::Follower, None) => format!("a leader ({state})"),
            (Role::Candidate, _) => format!("votes ({state})"),
            (Role::Learner, _) => format!("its readmission ({state})"),
        }
    }
}
