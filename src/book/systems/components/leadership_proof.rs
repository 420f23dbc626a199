//! Proves that a leader still leads: a majority must acknowledge a round of heartbeats.
//!
//! A read waits for a round that starts after the read arrived
//! ([`follower_reads`](elara_patterns::follower_reads)). The same rounds prove how fresh the state
//! of each follower is, and that the leader still reaches a majority.

use std::collections::VecDeque;

use elara_base::primitives::ids::{LogIndex, NodeId};
use elara_base::primitives::sorted::SortedMap;
use elara_base::primitives::time::LocalTime;
use elara_patterns::follower_reads::{ReadIndex, Round};

/// A time on the clock of one incarnation of a node. Times of different incarnations are not
/// comparable.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub struct NodeTime {
    /// The incarnation: a random number, drawn when the node started.
    pub incarnation: u64,
    /// The time.
    pub at: LocalTime,
}

/// A read that waits for a proof of leadership.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum PendingRead {
    /// From this node's host, with the id of the read.
    Local(u64),
    /// From a follower, with the follower's id for the read.
    Follower(NodeId, u64),
}

/// The leader's record of one follower's responses.
#[derive(Clone, Copy, Debug, Default)]
struct FollowerProof {
    acked_round: Round,
    /// The first round that started after a response arrived, and the time in that response. When
    /// the round is proven, the time becomes `fresh_since`.
    unproven_time: Option<(Round, NodeTime)>,
    /// A time on the follower's clock. The leader still led at some moment after it.
    fresh_since: Option<NodeTime>,
}

/// The heartbeat rounds of one leader.
#[derive(Debug)]
pub(crate) struct LeadershipProof {
    /// The last started round.
    round: Round,
    /// The start times of the rounds that are not proven yet.
    round_starts: VecDeque<(Round, LocalTime)>,
    /// The start time of the last proven round.
    proven_at: LocalTime,
    reads: ReadIndex<PendingRead>,
    followers: SortedMap<NodeId, FollowerProof>,
}

impl LeadershipProof {
    /// For a new leader: the election proves its leadership until now.
    pub fn new(now: LocalTime) -> Self {
        Self {
            round: Round(0),
            round_starts: VecDeque::new(),
            proven_at: now,
            reads: ReadIndex::default(),
            followers: SortedMap::new(),
        }
    }

    pub const fn round(&self) -> Round {
        self.round
    }

    /// The start time of the last round that a majority has acknowledged.
    pub const fn proven_at(&self) -> LocalTime {
        self.proven_at
    }

    /// Whether all rounds are proven and no read waits. Counting acknowledgements is then useless.
    pub fn is_settled(&self) -> bool {
        self.round_starts.is_empty() && self.reads.is_empty()
    }

    pub fn start_round(&mut self, now: LocalTime) {
        self.round = self.round.next();
        self.round_starts.push_back((self.round, now));
    }

    /// Adds a read that may be served at `index`. Returns whether to start a round for it. If other
    /// reads wait already, no round starts now: the new read waits for the next one.
    pub fn add_read(&mut self, index: LogIndex, read: PendingRead) -> bool {
        let is_first = self.reads.is_empty();
        self.reads.add(self.round, index, read);
        is_first
    }

    /// Records that `follower` has acknowledged `round`. `sent` is the time of the response on the
    /// follower's clock.
    pub fn on_response(&mut self, follower: NodeId, round: Round, sent: NodeTime) {
        let proof = self.followers.entry(follower).or_default();
        proof.acked_round = proof.acked_round.max(round);
        // The next round starts after `sent`. Once it is proven, the leader still led after that
        // time.
        proof.unproven_time.get_or_insert((self.round.next(), sent));
    }

    pub fn acked_round(&self, follower: NodeId) -> Round {
        self.followers.get(&follower).map_or(Round(0), |proof| proof.acked_round)
    }

    /// A time on the follower's clock, if one is known. The leader still led at some moment after
    /// it.
    pub fn fresh_since(&self, follower: NodeId) -> Option<NodeTime> {
        self.followers.get(&follower).and_then(|proof| proof.fresh_since)
    }

    /// A majority acknowledged the rounds through `round`, so the leader still leads. Updates
    /// [`proven_at`](Self::proven_at).
    pub fn on_majority_ack(&mut self, round: Round) {
        let last_acked = self.round_starts.iter().rev().find(|(started, _)| *started <= round);
        if let Some(&(_, start)) = last_acked {
            self.proven_at = start;
        }
    }

    /// A majority acknowledged the rounds through `proven`, and the leader has committed everything
    /// that earlier leaders committed. So its state was up to date when round `proven` started.
    /// Returns that time, unless an earlier call did. Also updates
    /// [`fresh_since`](Self::fresh_since) for the followers.
    pub fn advance_freshness(&mut self, proven: Round) -> Option<LocalTime> {
        let mut newly_proven = None;
        while let Some(&(round, start)) = self.round_starts.front()
            && round <= proven
        {
            self.round_starts.pop_front();
            self.proven_at = start;
            newly_proven = Some(start);
        }

        for proof in self.followers.values_mut() {
            if let Some((_, time)) = proof.unproven_time.take_if(|(round, _)| *round <= proven) {
                proof.fresh_since = Some(time);
            }
        }
        newly_proven
    }

    /// The next read whose round is proven, with its index. Call it until it returns `None`.
    pub fn pop_ready_read(&mut self, proven: Round) -> Option<(LogIndex, PendingRead)> {
        self.reads.pop_confirmed(proven)
    }

    /// Whether reads wait for a round that has not started, and no round is in progress.
    pub fn wants_round(&self, proven: Round) -> bool {
        proven == self.round && self.reads.wants_round_after(self.round)
    }

    /// Removes all pending reads when leadership is lost.
    pub fn take_reads(&mut self) -> impl Iterator<Item = PendingRead> + use<> {
        self.reads.take_all()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const FOLLOWER: NodeId = NodeId(1);

    #[test]
    fn freshness_needs_a_round_that_starts_later() {
        let mut proof = LeadershipProof::new(LocalTime::ZERO);
        proof.start_round(LocalTime::from_nanos(10));
        let sent = NodeTime { incarnation: 1, at: LocalTime::from_nanos(5) };
        proof.on_response(FOLLOWER, Round(1), sent); // while round 1 was the last that had started

        assert_eq!(proof.advance_freshness(Round(1)), Some(LocalTime::from_nanos(10)));
        assert_eq!(proof.fresh_since(FOLLOWER), None);

        proof.start_round(LocalTime::from_nanos(20));
        assert_eq!(proof.advance_freshness(Round(2)), Some(LocalTime::from_nanos(20)));
        assert_eq!(proof.fresh_since(FOLLOWER), Some(sent));
    }

    #[test]
    fn only_the_first_pending_read_starts_a_round() {
        let mut proof = LeadershipProof::new(LocalTime::ZERO);
        assert!(proof.add_read(LogIndex(3), PendingRead::Local(1)));
        proof.start_round(LocalTime::ZERO);
        assert!(!proof.add_read(LogIndex(4), PendingRead::Local(2)));

        assert_eq!(proof.pop_ready_read(Round(1)), Some((LogIndex(3), PendingRead::Local(1))));
        assert_eq!(proof.pop_ready_read(Round(1)), None);
        assert!(proof.wants_round(Round(1)), "the second read came after round 1 had started");
    }
}
