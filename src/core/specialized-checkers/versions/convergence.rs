//! **Convergence**: once the faults and the load are over, all live replicas of an object become
//! equal.
//!
//! The final reads and the probes wait for that, because they could hide a difference. If the nodes
//! themselves keep changing an object, its replicas need not be equal at any moment, and the
//! verdict is *unknown*. Source: Demers et al., *Epidemic Algorithms for Replicated Database
//! Maintenance*, 1987, section 1; Shapiro et al. 2011 (strong eventual consistency), section 2.
//!
//! Input: `Holds`, at each change of a replica and after each start. Not covered: a node that never
//! claims an object. If all nodes must have some state, claim it as one object, for example the
//! whole member table.

use std::collections::VecDeque;

use elara_base::claim::Claim;
use elara_base::primitives::ids::NodeId;
use elara_base::primitives::sorted::SortedMap;
use elara_base::primitives::time::Instant;
use elara_base::trace::{Event, Fact, Interest, Moment};

use elara_checkers::checker_set::BuiltInChecker;
use elara_checkers::recovery_phase::{RecoveryPhase, stale_before};
use elara_checkers::registry::{AppliesTo, Build, RegistryEntry, new_checker};
use elara_checkers::run_state::RunState;
use elara_checkers::{Awaited, Evidence, Property, Verdict, Violation, When};

pub(crate) const ENTRY: RegistryEntry = RegistryEntry {
    property: Property {
        about: "After the faults, all live replicas of an unchanged object become equal.",
        relies_on_disks: false,
        is_required: false,
        ..Property::new("convergence", When::Eventually)
    },
    applies_to: AppliesTo::EverySystem,
    interest: Interest::PROTOCOL_CLAIMS.and(Interest::FAULTS),
    source: "Demers et al. 1987, section 1; Shapiro et al. 2011, section 2",
    needs: "`Holds`, at each change and after each start",
    build: Build::Once(new_checker::<Convergence>),
};

/// The number of states to remember per object: a state that returns is not new.
const STATES_MAX: usize = 64;
const EVIDENCE_REPLICAS_MAX: usize = 8;

#[derive(Debug, Default)]
struct ReplicatedObject {
    /// The state of each replica, and the time of its last claim.
    replicas: SortedMap<NodeId, (u64, Moment)>,
    recent_states: VecDeque<u64>,
    /// The last claim of a new state.
    last_change: Instant,
}

impl ReplicatedObject {
    /// Records the state of a replica. A new state counts as a change of the object only if its
    /// node is live, because the other nodes cannot learn the state of a partitioned one.
    fn set_state(&mut self, node: NodeId, digest: u64, at: Moment, recovery: &RecoveryPhase) {
        if !self.recent_states.contains(&digest) && recovery.live_since(node).is_some() {
            self.recent_states.push_back(digest);
            if self.recent_states.len() > STATES_MAX {
                self.recent_states.pop_front();
            }
            self.last_change = at.at;
        }
        self.replicas.insert(node, (digest, at));
    }

    /// Whether the live replicas differ; `None` if fewer than two are live.
    fn differs(&self, recovery: &RecoveryPhase) -> Option<bool> {
        let live = self.replicas.iter().filter(|(node, _)| recovery.live_since(**node).is_some());
        let mut digests = live.map(|(_, (digest, _))| digest);

        let first = digests.next()?;
        let second = digests.next()?;
        Some(second != first || digests.any(|digest| digest != first))
    }

    fn add_evidence(&self, object: u64, violation: Violation) -> Violation {
        let violation = violation.because(format!(
            "{} a replica changes the object for the last time",
            self.last_change
        ));
        let replicas = self.replicas.iter().take(EVIDENCE_REPLICAS_MAX);
        violation.because_all(replicas.map(|(&node, &(digest, at))| {
            Evidence::claimed(at, node, Claim::Holds { object, digest })
        }))
    }
}

#[derive(Debug, Default)]
struct Convergence {
    objects: SortedMap<u64, ReplicatedObject>,
}

impl Convergence {
    /// The objects whose live replicas differ.
    fn diverged(&self, run: &RunState) -> impl Iterator<Item = (&u64, &ReplicatedObject)> {
        self.objects.iter().filter(|(_, object)| object.differs(&run.recovery) == Some(true))
    }
}

impl BuiltInChecker for Convergence {
    fn observe(&mut self, event: &Event, run: &RunState) -> Result<(), Violation> {
        match (&event.fact, event.node) {
            (&Fact::Claimed(Claim::Holds { object, digest }), Some(node)) => {
                let object = self.objects.entry(object).or_default();
                object.set_state(node, digest, event.moment(), &run.recovery);
            }
            (Fact::Stopped(_), Some(node)) => {
                for object in self.objects.values_mut() {
                    object.replicas.remove(&node);
                }
            }
            _ => {}
        }
        Ok(())
    }

    fn awaits(&self, _: Instant, run: &RunState) -> Option<Awaited> {
        self.diverged(run).next().map(|_| Awaited::Convergence)
    }

    fn finish(&mut self, end: Instant, run: &RunState) -> Verdict {
        // Different replicas are a violation only if the object has not changed for a while.
        let at_rest = self.diverged(run).find(|(_, object)| object.last_change < stale_before(end));
        if let Some((id, object)) = at_rest {
            let message = format!("the live replicas of object {id} never become equal");
            return Verdict::Violation(object.add_evidence(*id, Violation::new(end, message)));
        }

        if let Some((id, _)) = self.diverged(run).next() {
            return Verdict::Unknown(format!(
                "the replicas of object {id} differ, but it is still changing"
            ));
        }

        let has_replicas =
            self.objects.values().any(|object| object.differs(&run.recovery).is_some());
        Verdict::ok_if(has_replicas, "no object had two live replicas in the end")
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::testing::{Script, assert_ok, assert_unknown, assert_violation};

    const NAME: &str = "convergence";

    fn check(script: &Script) -> Verdict {
        script.check(NAME)
    }

    impl Script {
        fn holds_of(self, node: u32, object: u64, digest: u64) -> Self {
            self.claim(node, Claim::Holds { object, digest })
        }
    }

    /// Nodes 0 and 1 differ on object 7 when the recovery phase begins.
    fn differing() -> Script {
        let script = Script::new().start(0).start(1).start(2);
        script.holds_of(0, 7, 1).holds_of(1, 7, 2).at(100).recovery_phase()
    }

    #[test]
    fn replicas_that_differ_are_awaited_however_long_they_take() {
        assert_eq!(differing().awaited_by(NAME), Some(Awaited::Convergence));
        let equal = differing().at(90_000).holds_of(1, 7, 1);
        assert_eq!(equal.awaited_by(NAME), None);
        assert_ok(&check(&equal));
    }

    #[test]
    fn replicas_that_differ_at_the_limit_are_a_violation() {
        let verdict = check(&differing().at(9_000).limit_passes());
        assert_violation(&verdict, "the live replicas of object 7 never become equal");
        assert_violation(&verdict, "node#0 holds version 0x0000000000000001");
        assert_violation(&verdict, "node#1 holds version 0x0000000000000002");
        assert_violation(&verdict, "0.004000s a replica changes the object for the last time");
    }

    #[test]
    fn only_a_new_state_counts_as_a_change() {
        let swap = differing().at(9_000).holds_of(0, 7, 2).holds_of(1, 7, 1);
        assert_violation(&check(&swap.limit_passes()), "never become equal");

        let changed = differing().at(9_000).holds_of(0, 7, 3);
        assert_unknown(&check(&changed.limit_passes()), "still changing");
    }

    #[test]
    fn replicas_that_are_away_are_not_compared() {
        let two = differing().holds_of(2, 7, 1);
        assert_ok(&check(&two.clone().stop(1)));
        assert_ok(&check(&two.clone().pause(1)));
        assert_ok(&check(&two.clone().stop(1).start(1)));
        assert_unknown(&check(&differing().stop(1)), "no object had two live replicas");

        let left = two.left_cut_off(1, 0);
        assert_ok(&check(&left));
        assert_eq!(left.fault_ends(0).awaited_by(NAME), Some(Awaited::Convergence));
    }

    #[test]
    fn a_changing_object_does_not_hide_the_violation_of_another() {
        let other = differing().holds_of(0, 8, 5).holds_of(1, 8, 6).at(9_000).holds_of(0, 7, 3);
        assert_violation(&check(&other.limit_passes()), "object 8 never");
    }

    #[test]
    fn old_states_are_forgotten() {
        let states = 1_000..1_000 + STATES_MAX as u64;
        let many = states.fold(differing(), |script, state| script.holds_of(0, 7, state)).at(9_000);
        assert_unknown(&check(&many.clone().holds_of(0, 7, 1).limit_passes()), "still changing");
        assert_violation(&check(&many.holds_of(0, 7, 1_000).limit_passes()), "never become equal");
    }
}
