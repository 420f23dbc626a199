//! Emergent Leader: the oldest member leads the cluster, without an election.
//!
//! **Problem**: A cluster of equal nodes needs one coordinator, and should rarely change it. After
//! a network partition, only one side may continue.
//!
//! **Rule**: The *view* lists the members by age, and the oldest one is the leader. The leader adds
//! new members at the end and removes failed ones, so a new member never replaces it. When members
//! become unreachable, each node waits until the set of missing nodes is stable. Then the side with
//! more than half of the configured nodes continues. (If both sides have exactly half, the side
//! with the first configured node does.) The nodes of the other side *go down*: they leave the
//! cluster, and join again later as its youngest members. The majority waits twice as long before
//! it removes them, so they are down by then.
//!
//! **Invariant**: `leader-agreement`: nodes with the same view have the same leader, and a node
//! follows another leader only after it has removed the old one from its view. `ownership-cover`:
//! eventually there is one leader. For a while, two views may have two leaders, for example after a
//! long pause. If two leaders would do harm, use a lease from a consistent core.
//!
//! **What your code must do**: Count the majority of the *configured* nodes, not of the nodes that
//! are reachable now. The reachable nodes become fewer with each failure. When only two are left
//! and lose their link, both would continue. Choose a `stable_after` that is longer than the
//! minority needs to detect the partition: an isolated node must detect the loss of nearly all
//! others, which takes longer than detecting one failure.
//!
//! **Source**: Joshi (2023), ch. 29. The split rule is that of Akka's split brain resolver (keep
//! majority), with fixed nodes.

use std::time::Duration;

use elara_base::primitives::ids::NodeId;
use elara_base::primitives::time::LocalTime;

/// A node between its join and its leave. A node that leaves and joins again is a new member.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct Member {
    /// The node.
    pub node: NodeId,
    /// Increases each time the node joins.
    pub generation: u64,
}

/// The members of a cluster, as published by a leader.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct View {
    /// Increases with each view.
    pub number: u64,
    /// The leader that published the view.
    pub publisher: Member,
    /// The members, oldest first. There is at least one.
    pub members: Vec<Member>,
}

impl View {
    // The pattern:
    /// The leader: the oldest member.
    #[must_use]
    pub fn leader(&self) -> Member {
        self.members[0]
    }

    /// Whether the view contains this member.
    #[must_use]
    pub fn contains(&self, member: Member) -> bool {
        self.members.contains(&member)
    }

    /// Whether a member with this view accepts `other`: it must be newer, published by a member of
    /// this view, and either keep or remove its leader.
    ///
    /// A view that lists the leader as a younger member is no successor of this one. It belongs to
    /// a second cluster, which was formed from the same nodes at the same time.
    #[must_use]
    pub fn accepts(&self, other: &Self) -> bool {
        if other.number <= self.number || !self.contains(other.publisher) {
            return false;
        }

        let keeps_leader = other.leader() == self.leader();
        let removes_leader = !other.contains(self.leader());
        keeps_leader || removes_leader
    }

    // The pattern:
    /// The members of the next view: without those for which `has_left` holds, and with `joining`
    /// at the end.
    #[must_use]
    pub fn next_members(
        &self,
        has_left: impl Fn(Member) -> bool,
        joining: &[Member],
    ) -> Vec<Member> {
        let remaining = self.members.iter().copied().filter(|&member| !has_left(member));
        remaining.chain(joining.iter().copied()).collect()
    }
}

/// The decision of a node while others are unreachable.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum SplitDecision {
    /// Keep waiting: the set of missing nodes is not stable yet.
    Wait,
    /// This side has the majority, and the missing nodes are down by now: remove them.
    Stay,
    /// This side has no majority: leave the cluster.
    GoDown,
}

/// Decides which side of a partition continues.
#[derive(Clone, Debug)]
pub struct SplitRule {
    /// The configured nodes, which all nodes agree on.
    configured: Vec<NodeId>,
    stable_after: Duration,
    /// The configured nodes that were missing at the last decision, in order.
    missing: Vec<NodeId>,
    /// When the current wait began.
    stable_since: LocalTime,
}

impl SplitRule {
    /// A rule for the configured nodes. The same nodes must be missing for `stable_after` before it
    /// decides.
    #[must_use]
    pub fn new(configured: Vec<NodeId>, stable_after: Duration, now: LocalTime) -> Self {
        Self { configured, stable_after, missing: Vec::new(), stable_since: now }
    }

    /// Decides, given the configured nodes that are missing now, in order.
    pub fn decide(&mut self, missing: Vec<NodeId>, now: LocalTime) -> SplitDecision {
        if missing != self.missing {
            // A change restarts the wait, except on a side that was a minority and still is. That
            // side must be down before the majority continues, so its wait must not grow.
            let had_majority = self.has_majority();
            self.missing = missing;
            if had_majority || self.has_majority() {
                self.stable_since = now;
            }
        }

        let stable_for = now.since(self.stable_since);
        let has_majority = self.has_majority();
        if !has_majority && stable_for >= self.stable_after {
            SplitDecision::GoDown
        } else if has_majority && stable_for >= 2 * self.stable_after {
            SplitDecision::Stay
        } else {
            SplitDecision::Wait
        }
    }

    /// Whether this side has more than half of the configured nodes, or exactly half including the
    /// first one.
    fn has_majority(&self) -> bool {
        let total = self.configured.len();
        let reachable = total - self.missing.len();
        // Both lists are in order, so if the first configured node is missing, it is first in both.
        let wins_tie = self.missing.first() != self.configured.first();
        2 * reachable > total || (2 * reachable == total && wins_tie)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn member(node: u32, generation: u64) -> Member {
        Member { node: NodeId(node), generation }
    }

    fn view(number: u64, members: &[Member]) -> View {
        View { number, publisher: members[0], members: members.to_vec() }
    }

    fn at(millis: u64) -> LocalTime {
        LocalTime::from_nanos(millis * 1_000_000)
    }

    /// The decisions of a side with these nodes missing, after 0, 1 and 2 times `stable_after`.
    fn decisions(nodes: u32, missing: &[u32]) -> [SplitDecision; 3] {
        let configured = (0..nodes).map(NodeId).collect();
        let mut rule = SplitRule::new(configured, Duration::from_millis(100), at(0));
        let missing: Vec<NodeId> = missing.iter().copied().map(NodeId).collect();
        [500, 600, 700].map(|now| rule.decide(missing.clone(), at(now)))
    }

    #[test]
    fn the_oldest_member_leads_until_it_leaves() {
        let first = view(1, &[member(3, 1), member(4, 1)]);
        let joined = view(2, &first.next_members(|_| false, &[member(0, 1)]));
        assert_eq!(joined.leader(), member(3, 1));

        let left = joined.next_members(|leaving| leaving == member(3, 1), &[member(3, 2)]);
        assert_eq!(
            left,
            [member(4, 1), member(0, 1), member(3, 2)],
            "a node that rejoins is the youngest"
        );
    }

    #[test]
    fn members_accept_only_newer_views_of_their_cluster() {
        let ours = view(2, &[member(0, 1), member(1, 1)]);
        assert!(ours.accepts(&view(3, &[member(1, 1)])));
        assert!(!ours.accepts(&view(1, &[member(1, 1)])));
        assert!(!ours.accepts(&view(3, &[member(2, 1)])));
        assert!(!ours.accepts(&view(3, &[member(1, 2)])), "it rejoined as another member");
        assert!(ours.accepts(&view(3, &[member(1, 1), member(0, 2)])));
        assert!(!ours.accepts(&view(3, &[member(1, 1), member(0, 1)])), "the leader has not left");
    }

    #[test]
    fn the_minority_is_down_before_the_majority_continues() {
        use SplitDecision::{GoDown, Stay, Wait};
        assert_eq!(decisions(5, &[0, 1]), [Wait, Wait, Stay]);
        assert_eq!(decisions(5, &[2, 3, 4]), [Wait, GoDown, GoDown]);
    }

    #[test]
    fn the_first_node_breaks_a_tie() {
        assert_eq!(decisions(4, &[2, 3])[2], SplitDecision::Stay);
        assert_eq!(decisions(4, &[0, 1])[2], SplitDecision::GoDown);
    }

    /// An isolated node detects the loss of the others one by one.
    #[test]
    fn the_minority_waits_from_the_loss_of_the_majority() {
        let mut rule =
            SplitRule::new((0..5).map(NodeId).collect(), Duration::from_millis(100), at(0));

        for (missing, now) in [(2, 0), (3, 50), (4, 140)] {
            let missing = (1..=missing).map(NodeId).collect();
            assert_eq!(rule.decide(missing, at(now)), SplitDecision::Wait);
        }

        assert_eq!(rule.decide((1..5).map(NodeId).collect(), at(150)), SplitDecision::GoDown);
    }

    #[test]
    fn an_unstable_set_of_missing_nodes_decides_nothing() {
        let configured = (0..3).map(NodeId).collect();
        let mut rule = SplitRule::new(configured, Duration::from_millis(100), at(0));

        for time in 0..20 {
            let missing = if time % 2 == 0 { vec![NodeId(1), NodeId(2)] } else { Vec::new() };
            assert_eq!(rule.decide(missing, at(time * 90)), SplitDecision::Wait);
        }
    }
}
