//! Leader and Followers: one node orders all updates, and the others replicate them.
//!
//! **Problem**: If every node accepts updates, they arrive in different orders on different nodes,
//! and the replicas diverge.
//!
//! **Rule**: The nodes elect one leader. Clients send all updates to it, and it replicates them to
//! the followers. A follower that does not hear from the leader becomes a candidate and asks for
//! votes. With a majority of the votes, it leads a new generation.
//!
//! ```text
//!            election timeout                    majority of votes
//!   Follower -------------------------> Candidate --------------> Leader
//!      ^  ^                              |  timeout, newer          |
//!      |  +------------------------------+  generation, a leader    |
//!      +------------------------------------------------------------+
//!                        newer generation, quorum lost, removed
//! ```
//!
//! A node that lost its disk may have forgotten its votes. As a `Learner`, it does not vote until
//! the leader readmits it.
//!
//! **Invariant**: `election-safety`: each generation has at most one leader. `leader-append-only`:
//! a leader never overwrites its log.
//!
//! **What your code must do**: Write generation and vote to disk before you send them. Answer all
//! waiting clients after a step-down.
//!
//! **Source**: Joshi (2023), ch. 6; Ongaro and Ousterhout (2014), fig. 4; pre-vote: Ongaro's
//! dissertation (2014), §9.6.

use elara_base::primitives::ids::NodeId;
pub use elara_base::primitives::role::{Role, RoleEvent};

/// The role of a node, and its leader.
///
/// Invariant: `leader` is `None` for candidates and leaders.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Leadership {
    role: Role,
    leader: Option<NodeId>,
}

impl Leadership {
    /// The state after a start: a follower without a leader.
    pub const START: Self = Self { role: Role::Follower, leader: None };

    /// The role of this node.
    #[must_use]
    pub const fn role(self) -> Role {
        self.role
    }

    /// The leader of this follower or learner.
    #[must_use]
    pub const fn leader(self) -> Option<NodeId> {
        self.leader
    }

    /// Whether this node is a follower without a leader.
    #[must_use]
    pub fn awaits_leader(self) -> bool {
        self == Self::START
    }

    // The pattern:
    /// The state after an event. Events that do not apply to the role are ignored.
    #[must_use]
    pub fn transition(self, event: RoleEvent) -> Self {
        let follower = |leader| Self { role: Role::Follower, leader };
        let learner = |leader| Self { role: Role::Learner, leader };

        match (self.role, event) {
            // A node that may have forgotten its votes stays a learner until it is readmitted.
            (_, RoleEvent::PromisesLost) | (Role::Learner, RoleEvent::TimedOut) => learner(None),
            (Role::Learner, RoleEvent::HeardLeader(leader)) => learner(Some(leader)),
            (Role::Learner, RoleEvent::Readmitted) => follower(self.leader),

            // An election: a follower without a leader becomes a candidate, and then the leader.
            (Role::Follower, RoleEvent::ElectionStarted) if self.leader.is_none() => {
                Self { role: Role::Candidate, leader: None }
            }
            (Role::Candidate, RoleEvent::ElectionWon) => Self { role: Role::Leader, leader: None },

            // These events do not apply to the role.
            (Role::Learner, _)
            | (Role::Leader, RoleEvent::TimedOut)
            | (_, RoleEvent::Readmitted | RoleEvent::ElectionStarted | RoleEvent::ElectionWon) => {
                self
            }

            // All other events make the node a follower.
            (_, RoleEvent::HeardLeader(leader)) => follower(Some(leader)),
            (
                _,
                RoleEvent::TimedOut
                | RoleEvent::NewerGeneration
                | RoleEvent::QuorumLost
                | RoleEvent::Removed,
            ) => follower(None),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const LEADER: NodeId = NodeId(1);

    fn after(events: &[RoleEvent]) -> Leadership {
        events.iter().fold(Leadership::START, |state, &event| state.transition(event))
    }

    /// One example of each role.
    fn roles() -> [Leadership; 5] {
        [
            after(&[]),
            after(&[RoleEvent::HeardLeader(LEADER)]),
            after(&[RoleEvent::ElectionStarted]),
            after(&[RoleEvent::ElectionStarted, RoleEvent::ElectionWon]),
            after(&[RoleEvent::PromisesLost]),
        ]
    }

    #[test]
    fn only_a_candidate_becomes_a_leader() {
        for state in roles() {
            let elected = state.transition(RoleEvent::ElectionWon).role() == Role::Leader;
            assert_eq!(
                elected,
                matches!(state.role(), Role::Candidate | Role::Leader),
                "{state:?}"
            );
        }
    }

    #[test]
    fn a_deposed_leader_has_no_leader_yet() {
        let leader = after(&[RoleEvent::ElectionStarted, RoleEvent::ElectionWon]);
        for event in [RoleEvent::NewerGeneration, RoleEvent::QuorumLost, RoleEvent::Removed] {
            assert_eq!(leader.transition(event), Leadership::START);
        }
    }

    #[test]
    fn a_follower_becomes_a_candidate_only_after_a_timeout() {
        let follower = after(&[RoleEvent::HeardLeader(LEADER)]);
        assert_eq!(follower.transition(RoleEvent::ElectionStarted), follower);

        let timed_out = follower.transition(RoleEvent::TimedOut);
        assert_eq!(timed_out.leader(), None);
        assert_eq!(timed_out.transition(RoleEvent::ElectionStarted).role(), Role::Candidate);
    }

    #[test]
    fn a_learner_votes_only_after_readmission() {
        let events = [
            RoleEvent::HeardLeader(LEADER),
            RoleEvent::TimedOut,
            RoleEvent::ElectionStarted,
            RoleEvent::ElectionWon,
            RoleEvent::NewerGeneration,
        ];
        for event in events {
            assert_eq!(after(&[RoleEvent::PromisesLost, event]).role(), Role::Learner);
        }

        let learner = after(&[RoleEvent::PromisesLost, RoleEvent::HeardLeader(LEADER)]);
        let follower = after(&[RoleEvent::HeardLeader(LEADER)]);
        assert_eq!(learner.transition(RoleEvent::Readmitted), follower);
    }

    #[test]
    fn every_role_becomes_a_learner_after_losing_its_votes() {
        let learner = after(&[RoleEvent::PromisesLost]);
        for state in roles() {
            assert_eq!(state.transition(RoleEvent::PromisesLost), learner);
        }
    }
}
