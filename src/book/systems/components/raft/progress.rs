//! The replication progress of one follower, tracked by the leader.
//!
//! As in etcd, the leader *probes* with one message at a time until the logs match, and then
//! *streams* several messages without waiting.

use elara_base::primitives::ids::LogIndex;
use elara_base::primitives::time::LocalTime;
use elara_patterns::request_pipeline::RequestPipeline;

use crate::components::raft::messages::{AppendResponse, AppendResult, Voting};

/// The replication progress of one follower.
///
/// Invariant: `matched < next`.
#[derive(Debug)]
pub(super) struct Progress {
    /// The last index up to which the follower's log is known to match the leader's, on disk
    /// (`matchIndex`).
    pub matched: LogIndex,
    /// The next entry to send (`nextIndex`).
    pub next: LogIndex,
    /// The messages in flight.
    pub pipeline: RequestPipeline,
    /// Whether the follower may vote. Updated by each response.
    pub voting: Voting,
    /// The index of a snapshot in flight, and when it was sent.
    pub pending_snapshot: Option<(LogIndex, LocalTime)>,
}

impl Progress {
    /// A new follower. `next` is an optimistic guess (§5.3).
    pub fn new(next: LogIndex, window: usize) -> Self {
        Self {
            matched: LogIndex(0),
            next,
            pipeline: RequestPipeline::new(window),
            voting: Voting::Voter,
            pending_snapshot: None,
        }
    }

    pub fn is_voter(&self) -> bool {
        self.voting == Voting::Voter
    }

    /// The match index for the commit rule: 0 for a follower that may not vote.
    pub fn voting_match_index(&self) -> LogIndex {
        if self.is_voter() { self.matched } else { LogIndex(0) }
    }

    /// Updates `nextIndex` and `matchIndex` from the follower's response (§5.3).
    pub fn on_response(&mut self, response: AppendResponse) {
        // A follower that has lost its disk responds as a non-voter. A new incarnation means that
        // it has restarted, and may have lost its disk again.
        let has_lost_state = response.voting != Voting::Voter && response.voting != self.voting;
        if has_lost_state {
            self.reset();
        }
        self.voting = response.voting;

        match response.result {
            AppendResult::Matched(through) => self.on_match(through),
            AppendResult::Mismatched { previous, hint } => {
                self.on_mismatch(previous, hint);
            }
            AppendResult::Stale => {}
        }
        assert!(self.matched < self.next, "matching entries are not sent again");
    }

    fn on_match(&mut self, through: LogIndex) {
        self.matched = self.matched.max(through);
        self.next = self.next.max(through.next());
        self.pipeline.on_acknowledged(through);

        if self.pending_snapshot.is_some_and(|(index, _)| index <= through) {
            self.pending_snapshot = None;
        }
    }

    /// Moves `next` back, unless the response is stale or a snapshot is in flight. The follower
    /// lacks the entry `previous`, and its log may match up to `hint`.
    fn on_mismatch(&mut self, previous: LogIndex, hint: LogIndex) {
        // While the leader probes, only the response to the latest probe counts.
        let answers_old_probe = !self.pipeline.is_streaming() && previous.next() != self.next;
        let is_stale = previous <= self.matched || previous >= self.next || answers_old_probe;
        if is_stale || self.pending_snapshot.is_some() {
            return;
        }

        self.pipeline.become_probe();
        let may_match_through = hint.min(previous.previous()).max(self.matched);
        self.next = may_match_through.next();
    }

    /// The follower lost its disk: its earlier acknowledgements are void.
    fn reset(&mut self) {
        self.matched = LogIndex(0);
        self.pending_snapshot = None;
        self.pipeline.become_probe();
    }
}

#[cfg(test)]
mod tests {
    use elara_base::primitives::ids::Generation;
    use elara_patterns::follower_reads::Round;

    use super::*;
    use crate::components::leadership_proof::NodeTime;

    fn response(result: AppendResult, voting: Voting) -> AppendResponse {
        let sent = NodeTime { incarnation: 1, at: LocalTime::from_nanos(5) };
        AppendResponse { generation: Generation(1), round: Round(1), result, voting, sent }
    }

    fn matched_through_20() -> Progress {
        let mut progress = Progress::new(LogIndex(21), 4);
        progress.on_response(response(AppendResult::Matched(LogIndex(20)), Voting::Voter));
        progress
    }

    #[test]
    fn a_delayed_response_changes_nothing() {
        let mut progress = matched_through_20();
        progress.on_response(response(AppendResult::Matched(LogIndex(3)), Voting::Voter));
        assert_eq!((progress.matched, progress.next), (LogIndex(20), LogIndex(21)));

        let late = AppendResult::Mismatched { previous: LogIndex(15), hint: LogIndex(2) };
        progress.on_response(response(late, Voting::Voter));
        assert_eq!(progress.next, LogIndex(21));
    }

    #[test]
    fn a_mismatch_never_moves_below_the_match_index() {
        let mut progress = matched_through_20();
        progress.next = LogIndex(31);
        let refused = AppendResult::Mismatched { previous: LogIndex(25), hint: LogIndex(10) };

        progress.on_response(response(refused, Voting::Voter));
        assert_eq!(progress.next, LogIndex(21));
        assert!(!progress.pipeline.is_streaming());
    }

    #[test]
    fn a_follower_that_lost_its_disk_starts_over_without_a_vote() {
        let mut progress = matched_through_20();

        let lost = AppendResult::Mismatched { previous: LogIndex(20), hint: LogIndex(0) };
        progress.on_response(response(lost, Voting::NonVoter { incarnation: 9 }));
        assert_eq!((progress.matched, progress.next), (LogIndex(0), LogIndex(1)));

        progress.on_response(response(
            AppendResult::Matched(LogIndex(7)),
            Voting::NonVoter { incarnation: 9 },
        ));
        assert_eq!((progress.matched, progress.voting_match_index()), (LogIndex(7), LogIndex(0)));
    }
}
