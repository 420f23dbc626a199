//! **Leader agreement per view**: nodes with equal views name the same leader, and a node names
//! another leader only after it has removed the old one from its own view.
//!
//! A leader that emerges from the order of the members, without an election, promises this: it is
//! unique in each view, and stays while it is live. Two views may have two leaders at the same
//! time; `ownership-cover` checks their effects. Source: Birman and Joseph 1987, section 3;
//! Chockler, Keidar and Vitenberg 2001 (views and their agreement).
//!
//! Input: `Viewed` and `Left`. Not covered: whether the members of a view are live (see the
//! checkers of failure detectors), and a cluster that was founded twice, if the two parts never
//! have a common view.

use elara_base::claim::Claim;
use elara_base::claim::membership::Membership;
use elara_base::primitives::ids::NodeId;
use elara_base::primitives::sorted::SortedMap;
use elara_base::primitives::time::Instant;
use elara_base::trace::{Event, Fact, Interest, Moment};

use elara_checkers::checker_set::BuiltInChecker;
use elara_checkers::registry::{AppliesTo, Build, RegistryEntry, new_checker};
use elara_checkers::run_state::RunState;
use elara_checkers::{Evidence, Property, Verdict, Violation, When};

pub(crate) const ENTRY: RegistryEntry = RegistryEntry {
    property: Property {
        about: "Nodes with equal views name the same leader, and a node replaces it only after \
            removing it from its view.",
        relies_on_disks: false,
        is_required: false,
        ..Property::new("leader-agreement", When::Always)
    },
    applies_to: AppliesTo::EverySystem,
    interest: Interest::PROTOCOL_CLAIMS.and(Interest::FAULTS),
    source: "Birman and Joseph 1987, section 3; Chockler, Keidar and Vitenberg 2001, section 3",
    needs: "`Viewed`, `Left`",
    build: Build::Once(new_checker::<LeaderAgreement>),
};

/// The leader that a node names, and whether the node has removed it from its view since.
#[derive(Clone, Copy, Debug)]
struct NamedLeader {
    view: u64,
    leader: NodeId,
    at: Moment,
    has_left: bool,
}

/// The first claim about the leader of a view.
#[derive(Clone, Copy, Debug)]
struct FirstViewClaim {
    leader: NodeId,
    node: NodeId,
    at: Moment,
}

#[derive(Debug, Default)]
struct LeaderAgreement {
    views: SortedMap<u64, FirstViewClaim>,
    /// The current leader of each node.
    leaders: SortedMap<NodeId, NamedLeader>,
}

impl LeaderAgreement {
    /// Checks the claim of `node` that `leader` leads `view`, against the first claim about this
    /// view and against the node's previous leader. A view's id identifies its members.
    fn on_view(
        &mut self,
        event: &Event,
        node: NodeId,
        view: u64,
        leader: NodeId,
    ) -> Result<(), Violation> {
        let at = event.moment();
        let first = *self.views.entry(view).or_insert(FirstViewClaim { leader, node, at });
        if first.leader != leader {
            let message = format!(
                "in view {view:#018x} {} names {} leader, and {node} names {leader}",
                first.node, first.leader
            );
            let claim = Membership::Viewed { view, leader: first.leader };
            let earlier = Evidence::claimed(first.at, first.node, claim);
            return Err(Violation::new(at, message).because_both(earlier, event));
        }

        let previous = self.leaders.get(&node).copied();
        // If the leader stays the same, remember that the node has removed it already.
        let has_left = previous.is_some_and(|old| old.leader == leader && old.has_left);
        self.leaders.insert(node, NamedLeader { view, leader, at, has_left });

        // The node may name another leader only after it has removed the old one.
        if let Some(old) = previous
            && old.leader != leader
            && !old.has_left
        {
            let message = format!(
                "{node} names {leader} leader, but has not removed {} from its view",
                old.leader
            );
            let claim = Membership::Viewed { view: old.view, leader: old.leader };
            let earlier = Evidence::claimed(old.at, node, claim);
            return Err(Violation::new(at, message).because_both(earlier, event));
        }
        Ok(())
    }
}

impl BuiltInChecker for LeaderAgreement {
    fn observe(&mut self, event: &Event, _: &RunState) -> Result<(), Violation> {
        let Some(node) = event.node else { return Ok(()) };
        match event.fact {
            Fact::Claimed(Claim::Membership(Membership::Viewed { view, leader })) => {
                return self.on_view(event, node, view, leader);
            }
            Fact::Claimed(Claim::Membership(Membership::Left { member })) => {
                if let Some(named) = self.leaders.get_mut(&node)
                    && named.leader == member
                {
                    named.has_left = true;
                }
            }
            Fact::Stopped(_) => {
                self.leaders.remove(&node);
            }
            _ => {}
        }
        Ok(())
    }

    fn lacks_first_claim(&self) -> bool {
        self.views.is_empty()
    }

    fn finish(&mut self, _: Instant, _: &RunState) -> Verdict {
        Verdict::ok_if(!self.views.is_empty(), "no node ever named the leader of a view")
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::testing::{Script, assert_ok, assert_unknown, assert_violation};

    const NAME: &str = "leader-agreement";

    impl Script {
        fn views(self, node: u32, view: u64, leader: u32) -> Self {
            self.claim(node, Membership::Viewed { view, leader: NodeId(leader) })
        }

        fn removes(self, node: u32, member: u32) -> Self {
            self.claim(node, Membership::Left { member: NodeId(member) })
        }
    }

    /// Nodes 1 and 2 name node 0 leader of view 7.
    fn agreed() -> Script {
        Script::new().views(1, 7, 0).views(2, 7, 0)
    }

    #[test]
    fn views_agree_if_each_has_one_leader_that_stays() {
        let script = agreed().views(1, 8, 0).removes(1, 0).views(1, 9, 1).views(2, 8, 0);
        assert_ok(&script.removes(2, 0).views(2, 9, 1).check(NAME));
        assert_ok(&agreed().stop(1).start(1).views(1, 9, 2).check(NAME));
    }

    #[test]
    fn two_leaders_of_one_view_are_a_violation() {
        let verdict = agreed().views(3, 7, 3).check(NAME);
        assert_violation(
            &verdict,
            "in view 0x0000000000000007 node#1 names node#0 leader, and node#3 names node#3",
        );
        assert_violation(&verdict, "0.000000s node#1 names node#0 leader of view");
    }

    #[test]
    fn a_leader_that_is_replaced_before_it_left_is_a_violation() {
        let verdict = agreed().views(1, 8, 1).check(NAME);
        assert_violation(
            &verdict,
            "node#1 names node#1 leader, but has not removed node#0 from its view",
        );
        assert_violation(&verdict, "0.000000s node#1 names node#0 leader");
    }

    #[test]
    fn departures_of_other_members_or_from_other_views_do_not_count() {
        assert_violation(&agreed().removes(1, 2).views(1, 8, 1).check(NAME), "has not removed");
        assert_violation(&agreed().removes(2, 0).views(1, 8, 1).check(NAME), "has not removed");
        assert_violation(&agreed().stop(2).views(1, 8, 1).check(NAME), "has not removed");
    }

    #[test]
    fn a_departure_counts_once() {
        let script = agreed().removes(1, 0).views(1, 8, 0).views(1, 9, 1);
        assert_ok(&script.clone().check(NAME));
        assert_violation(&script.views(1, 10, 2).check(NAME), "but has not removed node#1");
    }

    #[test]
    fn without_views_there_is_nothing_to_check() {
        assert_unknown(&Script::new().removes(1, 0).check(NAME), "no node ever named the leader");
    }
}
