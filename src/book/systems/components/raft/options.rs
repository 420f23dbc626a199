//! The rules of Raft that an ablation (a run with a pattern switched off) may replace, as plain
//! functions and values. So the protocol's code never checks which pattern is off.
//! [`Rules::default`] is Raft with all patterns.

use std::borrow::Cow;

use elara_base::primitives::ids::{Generation, LogIndex, NodeId};
use elara_base::primitives::time::LocalTime;
use elara_patterns::generation_clock::{self, GenerationCheck};
use elara_patterns::heartbeat::HeartbeatMonitor;
use elara_patterns::leader_and_followers::Role;
use elara_patterns::majority_quorum::{JointQuorum, Voters};
use elara_patterns::replicated_log::{Mismatch, Position};

use crate::components::participant::{DrawTimeout, random_timeout};
use crate::components::storage::{LogRules, WritePolicy};

/// How an election begins.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum ElectionStart {
    /// With a pre-vote: it does not increment the generation, and nodes that hear from a leader
    /// refuse it.
    PreVote,
    /// With a vote in a new generation, as in the paper (without §9.6 of the dissertation).
    Vote,
}

/// The reaction of a follower to a silent leader.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum OnLeaderTimeout {
    /// It starts an election.
    StartElection,
    /// It keeps waiting.
    Wait,
}

/// The reaction of a leader that no longer hears from a majority.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum OnQuorumLoss {
    /// It keeps leading.
    KeepLeading,
    /// It steps down.
    StepDown,
}

/// The first entry of a new leader.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum OnElection {
    /// A no-op. When it is committed, all earlier entries are too.
    AppendNoOp,
    /// No entry: the leader waits for the first command.
    AppendNothing,
}

/// The nodes that a node believes to be reachable.
pub struct Reachable<'a> {
    /// The node itself.
    pub me: NodeId,
    /// The response timers of the other nodes.
    pub monitor: &'a HeartbeatMonitor,
    /// The time on the node's clock.
    pub now: LocalTime,
}

impl Reachable<'_> {
    /// Whether `node` is believed to be reachable.
    #[must_use]
    pub fn contains(&self, node: NodeId) -> bool {
        node == self.me || !self.monitor.suspects(node, self.now)
    }
}

/// The rules of the protocol.
#[derive(Clone, Copy)]
pub struct Rules {
    /// Checks a leader's message (§5.1), given the receiver's role, the receiver's generation and
    /// the message's generation.
    pub leader_generation: fn(Role, Generation, Generation) -> GenerationCheck,
    /// Checks a follower's response (§5.1), given the leader's generation and the response's
    /// generation.
    pub response_generation: fn(Generation, Generation) -> GenerationCheck,
    /// The members whose majority decides (§5.2, §6).
    pub quorum: for<'a> fn(&'a JointQuorum, &Reachable<'_>) -> Cow<'a, JointQuorum>,
    /// How an election begins (dissertation §9.6).
    pub election_start: ElectionStart,
    /// The reaction of a follower to a silent leader (§5.2), given the last position of its log.
    pub on_leader_timeout: fn(Position) -> OnLeaderTimeout,
    /// The reaction of a leader that no longer hears from a majority (dissertation §6.2).
    pub on_quorum_loss: OnQuorumLoss,
    /// Whether the candidate's log (the first position) is at least as up-to-date as the voter's
    /// (§5.4.1).
    pub up_to_date: fn(Position, Position) -> bool,
    /// Whether a leader may commit an entry by counting replicas (§5.4.2, figure 8), given the
    /// entry's generation and its own.
    pub commits: fn(Generation, Generation) -> bool,
    /// The position after which a follower appends new entries (§5.3), given the result of the
    /// consistency check, the previous entry in the message, and the last entry of the log.
    pub append_position: fn(Result<(), Mismatch>, Position, Position) -> Result<Position, Mismatch>,
    /// The commit index that a follower adopts (§5.3), given the leader's commit index and the
    /// verified index. The caller limits the result to the verified index.
    pub follower_commit: fn(LogIndex, LogIndex) -> LogIndex,
    /// The first entry of a new leader (§8).
    pub on_election: OnElection,
    /// The read index of a leader (§8), given its commit index and its last index.
    pub read_index: fn(LogIndex, LogIndex) -> LogIndex,
    /// The election timeout (§5.2: random, so that split votes are rare).
    pub election_timeout: DrawTimeout,
    /// The first configuration of a change from the old to the new members (§6).
    pub reconfigure: fn(&JointQuorum, Voters) -> JointQuorum,
    /// When entries become durable, and which may be deleted (§7).
    pub log: LogRules,
    /// When generation and vote become durable.
    pub vote_writes: WritePolicy,
}

impl Default for Rules {
    fn default() -> Self {
        Self {
            leader_generation: |_, current, seen| generation_clock::compare(current, seen),
            response_generation: generation_clock::compare,
            quorum: |members, _| Cow::Borrowed(members),
            election_start: ElectionStart::PreVote,
            on_leader_timeout: |_| OnLeaderTimeout::StartElection,
            on_quorum_loss: OnQuorumLoss::StepDown,
            up_to_date: |candidate, voter| candidate >= voter,
            commits: |entry, current| entry == current,
            append_position: |check, previous, _| check.map(|()| previous),
            follower_commit: |commit, _| commit,
            on_election: OnElection::AppendNoOp,
            read_index: |commit, _| commit,
            election_timeout: random_timeout,
            reconfigure: |old, new| JointQuorum::joint(new, old.incoming.clone()),
            log: LogRules::default(),
            vote_writes: WritePolicy::WriteThrough,
        }
    }
}
