//! Majority Quorum: every decision needs more than half of the cluster's nodes.
//!
//! **Problem**: If a decision needs all nodes, one failure blocks the cluster. If it needs only a
//! few, two groups that cannot reach each other may decide differently (*split brain*), or a
//! decision is lost with the nodes that made it.
//!
//! **Rule**: A decision needs more than half of the *configured* nodes, no matter how many are
//! reachable. Any two majorities share at least one node, and this node takes part in only one of
//! two conflicting decisions. While the members change, a decision needs a majority of the old and
//! of the new members (joint consensus).
//!
//! **Invariant**: `leader-completeness`, `state-machine-safety` and `durability` rely on the shared
//! node.
//!
//! **What your code must do**: Store the replies per node, so that a duplicate counts once. Count
//! only entries that are synced to disk, also on the leader itself. Change the members only with a
//! log entry.
//!
//! **Source**: Joshi (2023), ch. 8; joint consensus: Ongaro and Ousterhout, *In Search of an
//! Understandable Consensus Algorithm* (2014), §6. `VoteResult` is that of etcd's `quorum` package.

use elara_base::primitives::ids::NodeId;
use elara_base::primitives::sorted::SortedSet;

/// The reply of a member to a request for its vote.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum VoteReply {
    /// Yes.
    Granted,
    /// No.
    Refused,
    /// No reply yet.
    Missing,
}

/// The result of a vote.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum VoteResult {
    /// Not decided yet.
    Pending,
    /// A majority granted its votes.
    Won,
    /// A majority is no longer possible.
    Lost,
}

// The pattern:
/// The smallest majority of `members` members.
#[must_use]
pub const fn majority(members: usize) -> usize {
    members / 2 + 1
}

/// A set of nodes that decides by majority.
#[derive(Clone, Debug, Default, PartialEq, Eq, Hash)]
pub struct Voters {
    /// Sorted, without duplicates.
    members: Vec<NodeId>,
}

impl Voters {
    /// The set of these nodes.
    #[must_use]
    pub fn of(members: impl IntoIterator<Item = NodeId>) -> Self {
        let members: SortedSet<NodeId> = members.into_iter().collect();
        Self { members: members.into_iter().collect() }
    }

    /// The members, in order.
    #[must_use]
    pub fn members(&self) -> &[NodeId] {
        &self.members
    }

    /// Whether a node is a member.
    #[must_use]
    pub fn contains(&self, node: NodeId) -> bool {
        self.members.binary_search(&node).is_ok()
    }

    /// Whether every majority of these members shares a node with every majority of the others.
    #[must_use]
    pub fn majorities_intersect(&self, others: &Self) -> bool {
        let shared = self.members.iter().filter(|&&node| others.contains(node)).count();

        // The number of shared nodes in a majority that has as few of them as possible.
        let shared_min =
            |set: &Self| majority(set.members.len()).saturating_sub(set.members.len() - shared);

        // The majorities must overlap if they need more shared nodes than there are.
        shared_min(self) + shared_min(others) > shared
    }

    // The pattern:
    /// Counts the votes. With no members, the vote is lost.
    #[must_use]
    pub fn tally(&self, reply: impl Fn(NodeId) -> VoteReply) -> VoteResult {
        let count = |wanted| self.members.iter().filter(|&&node| reply(node) == wanted).count();
        let needed = majority(self.members.len());

        if count(VoteReply::Granted) >= needed {
            VoteResult::Won
        } else if self.members.len() - count(VoteReply::Refused) < needed {
            VoteResult::Lost
        } else {
            VoteResult::Pending
        }
    }

    /// The highest position, such as a log index, that a majority has reached: the (n/2 + 1)-th
    /// largest; `None` without members. In etcd, this is `CommittedIndex`.
    ///
    /// This runs at each acknowledgement, so it allocates only if there are more than eight
    /// members.
    #[must_use]
    pub fn quorum_position<P: Ord + Copy>(&self, position: impl Fn(NodeId) -> P) -> Option<P> {
        const INLINE_MAX: usize = 8;
        let count = self.members.len();
        let first = position(*self.members.first()?);

        // The first member's position fills the buffer; the loop below overwrites the other slots.
        let mut inline = [first; INLINE_MAX];
        let mut heap = Vec::new();
        let positions = if count <= INLINE_MAX {
            &mut inline[..count]
        } else {
            heap.resize(count, first);
            &mut heap[..]
        };

        for (slot, &node) in positions.iter_mut().zip(&self.members).skip(1) {
            *slot = position(node);
        }

        positions.sort_unstable();
        Some(positions[count - majority(count)])
    }
}

/// The voters of a cluster: one set, or two while the members change.
#[derive(Clone, Debug, Default, PartialEq, Eq, Hash)]
pub struct JointQuorum {
    /// The members; during a change, the new ones.
    pub incoming: Voters,
    /// The old members during a change.
    pub outgoing: Option<Voters>,
}

impl JointQuorum {
    /// The voters while no change is in progress.
    #[must_use]
    pub const fn simple(members: Voters) -> Self {
        Self { incoming: members, outgoing: None }
    }

    /// The voters during a change: each decision needs both majorities.
    #[must_use]
    pub const fn joint(incoming: Voters, outgoing: Voters) -> Self {
        Self { incoming, outgoing: Some(outgoing) }
    }

    /// Whether the members are changing.
    #[must_use]
    pub const fn is_joint(&self) -> bool {
        self.outgoing.is_some()
    }

    /// Whether a node is a member of either set.
    #[must_use]
    pub fn contains(&self, node: NodeId) -> bool {
        self.incoming.contains(node) || self.outgoing.as_ref().is_some_and(|old| old.contains(node))
    }

    /// The members of both sets, without duplicates, in order within each set.
    pub fn members(&self) -> impl Iterator<Item = NodeId> + '_ {
        let old = self.outgoing.as_ref().map_or(&[][..], Voters::members);
        let only_old = old.iter().filter(|&&node| !self.incoming.contains(node));
        self.incoming.members().iter().chain(only_old).copied()
    }

    /// Counts the votes of both sets: won if both grant it, lost if either refuses.
    #[must_use]
    pub fn tally(&self, reply: impl Fn(NodeId) -> VoteReply + Copy) -> VoteResult {
        let incoming = self.incoming.tally(reply);
        let Some(old) = &self.outgoing else { return incoming };

        match (incoming, old.tally(reply)) {
            (VoteResult::Won, VoteResult::Won) => VoteResult::Won,
            (VoteResult::Lost, _) | (_, VoteResult::Lost) => VoteResult::Lost,
            _ => VoteResult::Pending,
        }
    }

    /// The highest position that a majority of each set has reached.
    #[must_use]
    pub fn quorum_position<P: Ord + Copy>(
        &self,
        position: impl Fn(NodeId) -> P + Copy,
    ) -> Option<P> {
        let incoming = self.incoming.quorum_position(position)?;
        let Some(old) = &self.outgoing else { return Some(incoming) };

        let outgoing = old.quorum_position(position)?;
        Some(outgoing.min(incoming))
    }

    /// A copy with only the members for which `is_counted` holds. Only ablations use it, to count
    /// just the reachable nodes.
    #[must_use]
    pub fn filtered(&self, is_counted: impl Fn(NodeId) -> bool) -> Self {
        let keep = |set: &Voters| Voters {
            members: set.members.iter().copied().filter(|&node| is_counted(node)).collect(),
        };
        Self { incoming: keep(&self.incoming), outgoing: self.outgoing.as_ref().map(keep) }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn nodes(numbers: &[u32]) -> Voters {
        Voters::of(numbers.iter().copied().map(NodeId))
    }

    fn granted_by(granting: &[u32]) -> impl Fn(NodeId) -> VoteReply + Copy {
        move |node| if granting.contains(&node.0) { VoteReply::Granted } else { VoteReply::Missing }
    }

    #[test]
    fn majorities_intersect_if_the_members_differ_in_one_node() {
        let first = |count: u32| Voters::of((0..count).map(NodeId));
        assert!(first(3).majorities_intersect(&first(3)));
        assert!(first(3).majorities_intersect(&first(4)));
        assert!(first(5).majorities_intersect(&first(4)));

        assert!(!first(3).majorities_intersect(&first(5)));
        assert!(!first(5).majorities_intersect(&first(3)));
        assert!(!first(3).majorities_intersect(&Voters::of([NodeId(7), NodeId(8)])));
    }

    #[test]
    fn half_is_not_a_majority() {
        let four = nodes(&[0, 1, 2, 3]);
        assert_eq!(four.tally(granted_by(&[0, 1])), VoteResult::Pending);
        assert_eq!(four.tally(granted_by(&[0, 1, 2])), VoteResult::Won);
    }

    #[test]
    fn a_vote_is_lost_once_a_majority_is_impossible() {
        let reply = |node: NodeId| if node.0 < 2 { VoteReply::Refused } else { VoteReply::Missing };
        assert_eq!(nodes(&[0, 1, 2]).tally(reply), VoteResult::Lost);
        assert_eq!(nodes(&[0, 1, 2, 3, 4]).tally(reply), VoteResult::Pending);
        // Two are left, three are needed.
        assert_eq!(nodes(&[0, 1, 2, 3]).tally(reply), VoteResult::Lost);
    }

    #[test]
    fn a_position_is_decided_when_a_majority_has_reached_it() {
        let at = |positions: &'static [u64]| move |node: NodeId| positions[node.index()];
        assert_eq!(nodes(&[0, 1, 2]).quorum_position(at(&[9, 5, 1])), Some(5));
        // Three of four have 5.
        assert_eq!(nodes(&[0, 1, 2, 3]).quorum_position(at(&[9, 8, 5, 1])), Some(5));
        assert_eq!(nodes(&[0, 1, 2, 3, 4]).quorum_position(at(&[9, 9, 1, 1, 1])), Some(1));

        let many: Vec<u32> = (0..20).collect();
        // 9 to 19 are eleven of twenty.
        assert_eq!(nodes(&many).quorum_position(|node| node.0), Some(9));
    }

    #[test]
    fn a_duplicate_node_counts_once() {
        let twice = nodes(&[0, 0, 1, 2]);
        assert_eq!(twice.members().len(), 3);
        assert_eq!(twice.tally(granted_by(&[0])), VoteResult::Pending);
    }

    #[test]
    fn an_empty_set_decides_nothing() {
        assert_eq!(nodes(&[]).tally(granted_by(&[])), VoteResult::Lost);
        assert_eq!(nodes(&[]).quorum_position(|_| 7), None);
    }

    #[test]
    fn a_joint_decision_needs_both_majorities() {
        let joint = JointQuorum::joint(nodes(&[2, 3, 4]), nodes(&[0, 1, 2]));
        assert_eq!(joint.tally(granted_by(&[2, 3, 4])), VoteResult::Pending);
        assert_eq!(joint.tally(granted_by(&[1, 2, 3])), VoteResult::Won);
        assert_eq!(joint.quorum_position(|node| [1, 1, 9, 9, 9][node.index()]), Some(1));
        assert_eq!(joint.members().count(), 5);
    }

    #[test]
    fn any_two_majorities_intersect() {
        for size in 1..=7u32 {
            // Each set of nodes is a bit mask.
            let is_majority = |set: &u32| set.count_ones() as usize >= majority(size as usize);
            let sets: Vec<u32> = (0..1 << size).filter(is_majority).collect();
            assert!(sets.iter().all(|a| sets.iter().all(|b| a & b != 0)), "size {size}");
        }
    }
}
