//! The messages between Paxos engines.

use std::rc::Rc;

use elara_base::node;
use elara_base::primitives::ids::LogIndex;
use elara_base::primitives::sorted::SortedMap;
use elara_patterns::follower_reads::Round;
use elara_patterns::paxos::{BallotNumber, Proposal};

use crate::components::engine::{Command, Payload};
use crate::components::leadership_proof::NodeTime;
use crate::components::participant::ReadIndexMessage;

/// Accepted proposals, by slot.
pub type AcceptedProposals<C> = SortedMap<LogIndex, Proposal<Payload<C>>>;

/// A message between two engines.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub enum PaxosMessage<C> {
    /// A pre-vote: asks whether the receiver has a leader. Changes nothing.
    PreVote {
        /// The first slot that the sender does not know to be chosen.
        first: LogIndex,
    },
    /// The response to a pre-vote.
    PreVoteResponse {
        /// Whether the sender has no leader either, and still has all accepted proposals from
        /// `first` on.
        granted: bool,
        /// The highest ballot that the sender has promised.
        promised: BallotNumber,
    },
    /// Phase 1a, for all slots from `first` on.
    Prepare {
        /// The candidate's ballot.
        ballot: BallotNumber,
        /// The first slot that the candidate does not know to be chosen.
        first: LogIndex,
    },
    /// Phase 1b.
    Promise {
        /// The promised ballot.
        ballot: BallotNumber,
        /// The accepted proposals from the requested slot on.
        accepted: Rc<AcceptedProposals<C>>,
    },
    /// Phase 2a, for consecutive slots; without values, a heartbeat.
    Accept(AcceptRequest<C>),
    /// A snapshot, for a follower that needs discarded values.
    Snapshot(SnapshotRequest),
    /// Phase 2b, and the response to a heartbeat or a snapshot.
    Accepted(AcceptResponse),
    /// A rejection: the sender has promised a higher ballot.
    Outbid {
        /// The promised ballot.
        promised: BallotNumber,
    },
    /// A request for the slot at which a read may be served.
    ReadIndex {
        /// The follower's id for the read.
        read: u64,
    },
    /// The response to `ReadIndex`.
    ReadIndexResponse {
        /// The follower's id for the read.
        read: u64,
        /// The slot, proven to be current after the request arrived; `None` from a node that does
        /// not lead.
        index: Option<LogIndex>,
    },
}

/// A leader's proposals.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub struct AcceptRequest<C> {
    /// The leader's ballot.
    pub ballot: BallotNumber,
    /// The leader's last heartbeat round, which the response repeats.
    pub round: Round,
    /// The slot of the first value.
    pub first: LogIndex,
    /// The values of consecutive slots, shared by the messages to all followers.
    pub values: Rc<[Payload<C>]>,
    /// All slots through this one are chosen.
    pub chosen: LogIndex,
    /// A time on the receiver's clock. At some moment after it, the leader still led, and the state
    /// at `chosen` was up to date. `None` if no such time is known.
    pub fresh_since: Option<NodeTime>,
}

/// A leader's snapshot.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub struct SnapshotRequest {
    /// The leader's ballot.
    pub ballot: BallotNumber,
    /// The leader's last heartbeat round.
    pub round: Round,
    /// The last slot in the snapshot.
    pub slot: LogIndex,
    /// The host's state after that slot.
    pub state: Rc<[u8]>,
}

/// The response to a leader.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub struct AcceptResponse {
    /// The leader's ballot.
    pub ballot: BallotNumber,
    /// The round of the request.
    pub round: Round,
    /// All slots through this one were accepted in this ballot and synced to disk, or are known to
    /// be chosen.
    pub through: LogIndex,
    /// When the response was sent, on the follower's clock.
    pub sent: NodeTime,
}

impl<C> ReadIndexMessage for PaxosMessage<C> {
    fn request(read: u64) -> Self {
        Self::ReadIndex { read }
    }

    fn response(read: u64, index: Option<LogIndex>) -> Self {
        Self::ReadIndexResponse { read, index }
    }
}

/// The simulated size of a message without its values or its snapshot.
const HEADER_BYTES: usize = 48;
/// The simulated size of a proposal in a promise, without its value.
const PROPOSAL_HEADER_BYTES: usize = 24;

impl<C: Command> node::Message for PaxosMessage<C> {
    fn kind(&self) -> &'static str {
        match self {
            Self::PreVote { .. } => "pre-vote",
            Self::PreVoteResponse { .. } => "pre-vote-reply",
            Self::Prepare { .. } => "prepare",
            Self::Promise { .. } => "promise",
            Self::Accept(_) => "accept",
            Self::Snapshot(_) => "install-snapshot",
            Self::Accepted(_) => "accepted",
            Self::Outbid { .. } => "outbid",
            Self::ReadIndex { .. } => "read-index",
            Self::ReadIndexResponse { .. } => "read-index-reply",
        }
    }

    fn size(&self) -> usize {
        let content = match self {
            Self::Accept(request) => request.values.iter().map(|value| value.bytes().len()).sum(),
            Self::Promise { accepted, .. } => accepted
                .values()
                .map(|proposal| PROPOSAL_HEADER_BYTES + proposal.value.bytes().len())
                .sum(),
            Self::Snapshot(snapshot) => snapshot.state.len(),
            _ => 0,
        };
        HEADER_BYTES + content
    }
}
