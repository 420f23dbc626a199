//! The messages between Raft engines.

use std::rc::Rc;

use elara_base::node;
use elara_base::primitives::ids::{Generation, LogIndex};
use elara_patterns::follower_reads::Round;
use elara_patterns::majority_quorum::VoteReply;
use elara_patterns::replicated_log::{LogEntry, Position};

use crate::components::engine::{Command, Payload};
use crate::components::leadership_proof::NodeTime;
use crate::components::participant::ReadIndexMessage;

/// A message between two engines.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub enum RaftMessage<C> {
    /// A pre-vote: asks whether the receiver would vote for the sender. Changes nothing
    /// (dissertation §9.6).
    PreVote(VoteRequest),
    /// The response to a pre-vote.
    PreVoteResponse(VoteResponse),
    /// The paper's `RequestVote` (§5.2).
    Vote(VoteRequest),
    /// The response to a request for a vote.
    VoteResponse(VoteResponse),
    /// The paper's `AppendEntries` (§5.3); without entries it is a heartbeat.
    Append(AppendRequest<C>),
    /// The paper's `InstallSnapshot` (§7).
    Snapshot(SnapshotRequest),
    /// The response to `Append` and `Snapshot`.
    AppendResponse(AppendResponse),
    /// A request for the index at which a read may be served (dissertation §6.4).
    ReadIndex {
        /// The follower's id for the read.
        read: u64,
    },
    /// The response to `ReadIndex`.
    ReadIndexResponse {
        /// The follower's id for the read.
        read: u64,
        /// The index, proven to be current after the request arrived; `None` from a node that does
        /// not lead.
        index: Option<LogIndex>,
    },
}

/// A request for a vote.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub struct VoteRequest {
    /// The generation that the candidate wants to lead.
    pub generation: Generation,
    /// The last entry of the candidate's log.
    pub last: Position,
}

/// The response to a request for a vote.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub struct VoteResponse {
    /// The requested generation if the vote is granted; the voter's own if it is refused.
    pub generation: Generation,
    /// The vote.
    pub vote: Vote,
}

/// Whether a vote is granted.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub enum Vote {
    /// The voter supports the candidate.
    Granted,
    /// The voter rejects the candidate.
    Refused,
}

impl From<Vote> for VoteReply {
    fn from(vote: Vote) -> Self {
        match vote {
            Vote::Granted => Self::Granted,
            Vote::Refused => Self::Refused,
        }
    }
}

/// The leader's entries.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub struct AppendRequest<C> {
    /// The leader's generation.
    pub generation: Generation,
    /// The leader's last heartbeat round, which the response repeats.
    pub round: Round,
    /// The position of the entry before the new ones.
    pub previous: Position,
    /// The new entries, shared by the messages to all followers that need the same ones.
    pub entries: Rc<[LogEntry<Payload<C>>]>,
    /// The leader's commit index.
    pub commit: LogIndex,
    /// A time on the receiver's clock. At some moment after it, the leader still led, and the state
    /// at `commit` was up to date. `None` if no such time is known.
    pub fresh_since: Option<NodeTime>,
}

/// The leader's snapshot.
///
/// It is sent in one message. Raft splits it into chunks to limit the message size and to
/// interleave it with other traffic. Here a large message only takes longer on the link, and chunks
/// would add states without adding interesting failures.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub struct SnapshotRequest {
    /// The leader's generation.
    pub generation: Generation,
    /// The leader's last heartbeat round.
    pub round: Round,
    /// The last entry that the snapshot covers.
    pub position: Position,
    /// The cluster state and the host's state after that entry.
    pub body: Rc<[u8]>,
}

/// The response to a leader.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub struct AppendResponse {
    /// The follower's generation.
    pub generation: Generation,
    /// The round of the request.
    pub round: Round,
    /// The result of the request.
    pub result: AppendResult,
    /// Whether the follower may vote.
    pub voting: Voting,
    /// When the response was sent, on the follower's clock.
    pub sent: NodeTime,
}

/// The result of a leader's message.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub enum AppendResult {
    /// The follower's log matches the leader's through this index, on disk.
    Matched(LogIndex),
    /// The follower's log does not have the previous entry.
    Mismatched {
        /// The index of that entry.
        previous: LogIndex,
        /// The highest index up to which the logs may match.
        hint: LogIndex,
    },
    /// The leader has an older generation.
    Stale,
}

/// Whether a node may vote.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub enum Voting {
    /// The node may vote and acknowledge entries.
    Voter,
    /// The node has lost its votes and acknowledgements, and must be readmitted.
    NonVoter {
        /// Its incarnation: a random number, drawn when it started.
        incarnation: u64,
    },
}

impl<C> ReadIndexMessage for RaftMessage<C> {
    fn request(read: u64) -> Self {
        Self::ReadIndex { read }
    }

    fn response(read: u64, index: Option<LogIndex>) -> Self {
        Self::ReadIndexResponse { read, index }
    }
}

/// The simulated size of a message without its entries or its snapshot.
const HEADER_BYTES: usize = 48;
/// The simulated size of an entry without its command.
const ENTRY_HEADER_BYTES: usize = 16;

impl<C: Command> node::Message for RaftMessage<C> {
    fn kind(&self) -> &'static str {
        match self {
            Self::PreVote(_) => "pre-vote",
            Self::PreVoteResponse(_) => "pre-vote-reply",
            Self::Vote(_) => "vote",
            Self::VoteResponse(_) => "vote-reply",
            Self::Append(_) => "append",
            Self::Snapshot(_) => "install-snapshot",
            Self::AppendResponse(_) => "append-reply",
            Self::ReadIndex { .. } => "read-index",
            Self::ReadIndexResponse { .. } => "read-index-reply",
        }
    }

    fn size(&self) -> usize {
        let content = match self {
            Self::Append(append) => append
                .entries
                .iter()
                .map(|entry| ENTRY_HEADER_BYTES + entry.command.bytes().len())
                .sum(),
            Self::Snapshot(snapshot) => snapshot.body.len(),
            _ => 0,
        };
        HEADER_BYTES + content
    }
}
