//! **Mutual exclusion** at the protected resource: fencing tokens never decrease, and each token
//! has one holder.
//!
//! After a pause, a holder may not know that its lease has expired, so two nodes may believe that
//! they hold the lock. Only the writes that the resource accepts matter. If accepted tokens never
//! decrease, and no two holders have the same one, then the accepted writes of two holders do not
//! interleave. Source: Dijkstra 1965 for the problem; Burrows 2006 (Chubby), section 2.4, and
//! Kleppmann 2017 (*Designing Data-Intensive Applications*), chapter 8, for fencing tokens.
//!
//! Input: `TokenAccepted` from the resource; `LeaseHeld` to find a token that was issued twice. Not
//! covered: writes that the resource wrongly rejected, and locks that no client ever gets
//! (`progress`).

use elara_base::claim::Claim;
use elara_base::primitives::ids::NodeId;
use elara_base::primitives::sorted::SortedMap;
use elara_base::primitives::time::Instant;
use elara_base::trace::{Event, Interest, Moment};

use elara_checkers::checker_set::BuiltInChecker;
use elara_checkers::registry::{AppliesTo, Build, RegistryEntry, new_checker};
use elara_checkers::run_state::RunState;
use elara_checkers::{Evidence, Property, Verdict, Violation, When};

pub(crate) const ENTRY: RegistryEntry = RegistryEntry {
    property: Property {
        about: "The fencing tokens that a resource accepts never decrease, and no token has two \
            holders.",
        is_required: false,
        ..Property::new("mutual-exclusion", When::Always)
    },
    applies_to: AppliesTo::EverySystem,
    interest: Interest::PROTOCOL_CLAIMS,
    source: "Dijkstra 1965; Burrows 2006, section 2.4; Kleppmann 2017, chapter 8",
    needs: "`TokenAccepted`; `LeaseHeld`, to find a token that was given out twice",
    build: Build::Once(new_checker::<MutualExclusion>),
};

#[derive(Clone, Copy, Debug)]
struct AcceptedWrite {
    token: u64,
    holder: u64,
    node: NodeId,
    at: Moment,
}

impl AcceptedWrite {
    fn evidence(&self, resource: u64) -> Evidence {
        let Self { token, holder, node, at } = *self;
        Evidence::claimed(at, node, Claim::TokenAccepted { resource, token, holder })
    }
}

#[derive(Debug, Default)]
struct MutualExclusion {
    /// The last write that each resource accepted.
    last_writes: SortedMap<u64, AcceptedWrite>,
    /// The first holder, by resource and token.
    holders: SortedMap<(u64, u64), (NodeId, Moment)>,
}

impl MutualExclusion {
    fn on_token_accepted(&mut self, resource: u64, write: AcceptedWrite) -> Result<(), Violation> {
        let Some(last) = self.last_writes.insert(resource, write) else { return Ok(()) };

        let message = if write.token < last.token {
            format!(
                "resource {resource} accepts token {} after token {}: this write of holder {} \
                 should be fenced off",
                write.token, last.token, write.holder
            )
        } else if write.token == last.token && write.holder != last.holder {
            format!(
                "resource {resource} accepts token {} from holder {} and from holder {}",
                write.token, last.holder, write.holder
            )
        } else {
            return Ok(());
        };

        Err(Violation::new(write.at, message)
            .because_both(last.evidence(resource), write.evidence(resource)))
    }

    /// Fails if another node has held the lease on `resource` under the same token.
    fn on_lease_held(
        &mut self,
        resource: u64,
        token: u64,
        node: NodeId,
        at: Moment,
    ) -> Result<(), Violation> {
        let (holder, since) = *self.holders.entry((resource, token)).or_insert((node, at));
        if holder == node {
            return Ok(());
        }

        let message = format!(
            "{holder} and {node} have both held the lease on {resource} under token {token}"
        );
        let holds = |at, node| Evidence::claimed(at, node, Claim::LeaseHeld { resource, token });
        Err(Violation::new(at, message).because_both(holds(since, holder), holds(at, node)))
    }
}

impl BuiltInChecker for MutualExclusion {
    fn observe(&mut self, event: &Event, _: &RunState) -> Result<(), Violation> {
        let Some((node, claim)) = event.claim() else { return Ok(()) };
        let at = event.moment();
        match *claim {
            Claim::TokenAccepted { resource, token, holder } => {
                self.on_token_accepted(resource, AcceptedWrite { token, holder, node, at })
            }
            Claim::LeaseHeld { resource, token } => self.on_lease_held(resource, token, node, at),
            _ => Ok(()),
        }
    }

    fn finish(&mut self, _: Instant, _: &RunState) -> Verdict {
        Verdict::ok_if(
            !self.last_writes.is_empty(),
            "no resource ever accepted a write under a token",
        )
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::testing::{Script, assert_ok, assert_unknown, assert_violation};

    const NAME: &str = "mutual-exclusion";

    impl Script {
        /// Node 0 is the resource.
        fn accepts(self, resource: u64, token: u64, holder: u64) -> Self {
            self.claim(0, Claim::TokenAccepted { resource, token, holder })
        }

        fn holds(self, node: u32, token: u64) -> Self {
            self.claim(node, Claim::LeaseHeld { resource: 5, token })
        }
    }

    #[test]
    fn consecutive_holders_are_exclusive() {
        let script = Script::new().holds(1, 1).accepts(5, 1, 1).accepts(5, 1, 1);
        let script = script.holds(2, 2).accepts(5, 2, 2).holds(1, 4).accepts(5, 4, 1).holds(1, 4);
        assert_ok(&script.check(NAME));
    }

    #[test]
    fn an_old_token_after_a_newer_one_is_a_violation() {
        let verdict = Script::new().accepts(5, 1, 1).accepts(5, 2, 2).accepts(5, 1, 1).check(NAME);
        assert_violation(
            &verdict,
            "resource 5 accepts token 1 after token 2: this write of holder 1 should be",
        );
        assert_violation(
            &verdict,
            "node#0 accepts a write of holder 2 to resource 5 under token 2",
        );
    }

    #[test]
    fn one_token_from_two_holders_is_a_violation() {
        let verdict = Script::new().accepts(5, 3, 1).accepts(5, 3, 2).check(NAME);
        assert_violation(&verdict, "accepts token 3 from holder 1 and from holder 2");
        assert_violation(&verdict, "of holder 2 to resource 5 under token 3");
    }

    #[test]
    fn a_token_that_is_issued_twice_is_a_violation() {
        let verdict = Script::new().holds(1, 3).holds(2, 3).check(NAME);
        assert_violation(&verdict, "node#1 and node#2 have both held the lease on 5 under token 3");
        assert_violation(&verdict, "node#1 holds the lease on 5 with token 3");
    }

    #[test]
    fn resources_are_independent() {
        let script = Script::new().accepts(5, 3, 1).accepts(6, 2, 2).accepts(7, 3, 2);
        assert_ok(&script.check(NAME));
    }

    #[test]
    fn without_accepted_writes_there_is_nothing_to_check() {
        assert_unknown(&Script::new().holds(1, 1).check(NAME), "no resource ever accepted");
    }
}
