//! **Convergence**: once the faults are over and an object is at rest, all its live replicas become
//! equal within the bound.
//!
//! An object is at rest after the last claim of a new state, or of an older state that a client may
//! have written again. From then on (or from the beginning of the quiet phase, or the start of a
//! replica) the live replicas must become equal within the bound. An object that changes all the
//! time is not checked, since its replicas need not be equal at any moment. Source: Demers et al.,
//! *Epidemic Algorithms for Replicated Database Maintenance*, 1987, section 1; Shapiro et al. 2011
//! (strong eventual consistency), section 2.
//!
//! Input: `Holds`, at each change of a replica and after each start, and the history. Not covered:
//! a node that never claims an object. If all nodes must have some state, claim it as one object,
//! for example the whole member table.

use std::collections::VecDeque;

use elara_base::claim::Claim;
use elara_base::history::Phase;
use elara_base::history::functions::READ;
use elara_base::primitives::ids::NodeId;
use elara_base::primitives::sorted::SortedMap;
use elara_base::primitives::time::Instant;
use elara_base::trace::{Event, Fact, Interest, Moment};

use crate::checker_set::BuiltInChecker;
use crate::quiet_period::QuietPeriod;
use crate::registry::{AppliesTo, Build, RegistryEntry, new_checker};
use crate::run_state::RunState;
use crate::{Category, Evidence, Property, Severity, Verdict, Violation, When};

pub(crate) const ENTRY: RegistryEntry = RegistryEntry {
    property: Property {
        name: "convergence",
        about: "After the faults, all live replicas of an unchanged object become equal within a \
            stated time.",
        when: When::Eventually,
        severity: Severity::InternalRule,
        relies_on_disks: false,
        needs_final_reads: false,
        is_required: false,
        category: Category::Correctness,
    },
    applies_to: AppliesTo::EverySystem,
    interest: Interest::PROTOCOL_CLAIMS.and(Interest::FAULTS).and(Interest::HISTORY),
    source: "Demers et al. 1987, section 1; Shapiro et al. 2011, section 2",
    needs: "`Holds`, at each change and after each start, and the history",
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
    /// When the replicas last became equal.
    became_equal: Instant,
}

impl ReplicatedObject {
    /// Only the state of a live node counts as a change: the others cannot learn that of a
    /// partitioned one.
    fn set_state(&mut self, node: NodeId, digest: u64, at: Moment, quiet: &QuietPeriod) {
        if !self.recent_states.contains(&digest) && quiet.live_since(node).is_some() {
            self.recent_states.push_back(digest);
            if self.recent_states.len() > STATES_MAX {
                self.recent_states.pop_front();
            }
            self.last_change = at.at;
        }
        self.replicas.insert(node, (digest, at));
    }

    /// Whether the live replicas differ; `None` if fewer than two are live. This runs at each claim
    /// of up to a thousand replicas, so it stops at the first difference.
    fn differs(&self, quiet: &QuietPeriod) -> Option<bool> {
        let mut live = self.live(quiet).map(|(digest, _)| digest);
        let (first, second) = (live.next()?, live.next()?);
        Some(second != first || live.any(|digest| digest != first))
    }

    /// When the object came to rest: at its last change, or when the last live replica became live.
    fn at_rest_since(&self, quiet: &QuietPeriod) -> Instant {
        self.live(quiet).map(|(_, since)| since).fold(self.last_change, Instant::max)
    }

    /// The state of each live replica, and since when it is live.
    fn live(&self, quiet: &QuietPeriod) -> impl Iterator<Item = (u64, Instant)> {
        let replicas = self.replicas.iter();
        replicas.filter_map(|(node, (digest, _))| Some((*digest, quiet.live_since(*node)?)))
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
    pending_updates: u32,
    /// When a client's update last began or ended.
    last_update: Instant,
}

impl Convergence {
    fn on_claim(&mut self, event: &Event, run: &RunState) -> Result<(), Violation> {
        let Some((node, &Claim::Holds { object: id, digest })) = event.claim() else {
            return Ok(());
        };
        let at = event.at;
        let object = self.objects.entry(id).or_default();
        let quiet = &run.quiet;
        let differed = if quiet.has_begun() { object.differs(quiet) } else { None };
        object.set_state(node, digest, event.moment(), quiet);
        let differs = differed.and_then(|_| object.differs(quiet));
        let may_be_written = self.pending_updates > 0 || object.became_equal <= self.last_update;
        if (differed, differs) == (Some(false), Some(true)) && may_be_written {
            object.last_change = at; // a client may have written an old state again
        }
        if (differed, differs) != (Some(true), Some(false)) {
            return Ok(());
        }
        object.became_equal = at;
        if !run.had_time_to_settle(object.at_rest_since(quiet), at) {
            return Ok(());
        }
        let message = format!(
            "the replicas of object {id} took longer than {:?} to become equal",
            run.settle()
        );
        Err(object.add_evidence(id, Violation::new(at, message)))
    }
}

impl BuiltInChecker for Convergence {
    fn observe(&mut self, event: &Event, run: &RunState) -> Result<(), Violation> {
        match (&event.fact, event.node) {
            (Fact::Claimed(_), _) => self.on_claim(event, run),
            (Fact::History(history), _) if !history.operation.function.starts_with(READ) => {
                self.pending_updates = match history.phase {
                    Phase::Invoke => self.pending_updates + 1,
                    _ => self.pending_updates.saturating_sub(1),
                };
                self.last_update = event.at;
                Ok(())
            }
            (Fact::Stopped(_), Some(node)) => {
                for object in self.objects.values_mut() {
                    object.replicas.remove(&node);
                }
                Ok(())
            }
            _ => Ok(()),
        }
    }

    fn needs_quiet(&self, _: When, _: Instant, _: &RunState) -> bool {
        !self.objects.is_empty()
    }

    fn finish(&mut self, end: Instant, run: &RunState) -> Verdict {
        let mut checked = false;
        for (id, object) in &self.objects {
            let Some(differs) = object.differs(&run.quiet) else { continue };
            if !run.had_time_to_settle(object.at_rest_since(&run.quiet), end) {
                continue;
            }
            if differs {
                let settle = run.settle();
                let message = format!(
                    "the live replicas of object {id} still differ after {settle:?} of rest"
                );
                return Verdict::Violation(object.add_evidence(*id, Violation::new(end, message)));
            }
            checked = true;
        }
        Verdict::ok_if(
            checked,
            "in the quiet phase no object with two live replicas rested for long",
        )
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::testing::{Script, assert_ok, assert_unknown, assert_violation, settling, write};

    const NAME: &str = "convergence";

    fn check(script: &Script) -> Verdict {
        script.check_with(NAME, &settling())
    }

    impl Script {
        fn holds_of(self, node: u32, object: u64, digest: u64) -> Self {
            self.claim(node, Claim::Holds { object, digest })
        }
    }

    /// Nodes 0 and 1 differ on object 7 when the quiet phase begins.
    fn differing() -> Script {
        let script = Script::new().start(0).start(1).start(2);
        script.holds_of(0, 7, 1).holds_of(1, 7, 2).at(100).quiet_phase()
    }

    #[test]
    fn replicas_that_become_equal_in_time_converge() {
        assert_ok(&check(&differing().at(110).holds_of(1, 7, 1).at(200)));
        let merged = differing().at(150).holds_of(0, 7, 3).at(160).holds_of(1, 7, 3).at(200);
        assert_violation(&check(&merged.clone().at(201).holds_of(0, 7, 1).at(250)), "still differ");
        assert_ok(&check(&merged));
    }

    #[test]
    fn replicas_that_differ_at_the_end_are_a_violation() {
        let verdict = check(&differing().at(111));
        assert_violation(&verdict, "the live replicas of object 7 still differ after 10ms");
        assert_violation(&verdict, "node#0 holds version 0x0000000000000001");
        assert_violation(&verdict, "node#1 holds version 0x0000000000000002");
        assert_violation(&verdict, "0.004000s a replica changes the object for the last time");
        assert_unknown(&check(&differing().at(110)), "no object with two live replicas");
    }

    #[test]
    fn replicas_that_become_equal_too_late_are_a_violation() {
        let verdict = check(&differing().at(111).holds_of(1, 7, 1).at(200));
        assert_violation(&verdict, "took longer than 10ms to become equal");
        assert_violation(&verdict, "0.111000s node#1 holds version 0x0000000000000001");
    }

    #[test]
    fn repeated_claims_and_lasting_differences_are_not_late() {
        let equal = differing().holds_of(1, 7, 1).at(150).holds_of(1, 7, 1).at(200);
        assert_ok(&check(&equal));
        let differs = differing().holds_of(2, 7, 1).at(150).holds_of(2, 7, 2).at(200);
        assert_violation(&check(&differs), "still differ");
    }

    #[test]
    fn only_new_states_extend_the_time_limit() {
        let swap = differing().at(109).holds_of(0, 7, 2).holds_of(1, 7, 1);
        assert_violation(&check(&swap.at(112)), "still differ");
        let last_change = differing().at(109).holds_of(0, 7, 3);
        assert_unknown(&check(&last_change.clone().at(119)), "rested for long");
        assert_violation(&check(&last_change.at(120)), "still differ");
    }

    /// The replicas take a millisecond to follow.
    #[test]
    fn an_old_state_is_new_if_a_client_may_have_written_it_again() {
        let toggled = |writes: bool| {
            (1..20).fold(differing().holds_of(1, 7, 1), |script, time| {
                let (script, state) = (script.at(200 + 5 * time), 1 + time % 2);
                let invoked = if writes { script.invoke(1, write(1)) } else { script };
                let claimed = invoked.holds_of(0, 7, state).holds_of(1, 7, state);
                if writes { claimed.ok(1, 1) } else { claimed }
            })
        };
        assert_ok(&check(&toggled(true).at(400)));
        assert_violation(&check(&toggled(false).at(400)), "took longer than 10ms");
        let back = toggled(true).at(400).invoke(1, write(1)).holds_of(0, 7, 1);
        assert_ok(&check(&back.clone().at(411).holds_of(1, 7, 1).at(500)));
        assert_violation(&check(&back.clone().at(412).holds_of(1, 7, 1)), "took longer");
        assert_violation(&check(&back.at(412)), "still differ");
    }

    #[test]
    fn a_partitioned_replica_has_its_full_time_after_it_reconnects() {
        let left = differing().holds_of(2, 7, 1).left_cut_off(1, 0).holds_of(0, 7, 1);
        assert_ok(&check(&left.clone().holds_of(1, 7, 9).at(200)));
        let back = left.at(150).fault_ends(0);
        assert_ok(&check(&back.clone().at(160).holds_of(1, 7, 1).at(200)));
        assert_violation(&check(&back.clone().at(161)), "still differ");
        assert_violation(&check(&back.at(161).holds_of(1, 7, 1).at(200)), "took longer");
    }

    #[test]
    fn a_replica_that_starts_or_resumes_late_has_its_full_time() {
        let late = differing().stop(1).at(150).start(1).holds_of(1, 7, 2);
        assert_unknown(&check(&late.clone().at(160)), "rested for long");
        assert_violation(&check(&late.at(161)), "still differ");
        let paused = differing().pause(1).at(150).resume(1);
        assert_violation(&check(&paused.clone().at(161)), "still differ");
        assert_ok(&check(&paused.at(160).holds_of(1, 7, 1).at(200)));
    }

    #[test]
    fn stopped_and_paused_replicas_are_not_compared() {
        let two = differing().holds_of(2, 7, 1);
        assert_ok(&check(&two.clone().stop(1).at(200)));
        assert_ok(&check(&two.clone().pause(1).at(200)));
        assert_ok(&check(&two.clone().stop(1).start(1).at(200)));
        assert_unknown(&check(&differing().stop(1).at(200)), "no object with two live replicas");
    }

    #[test]
    fn objects_are_independent() {
        let other = differing().holds_of(1, 7, 1).holds_of(0, 8, 5).at(200).holds_of(1, 8, 6);
        assert_ok(&check(&other.clone().at(205)));
        assert_violation(&check(&other.at(300)), "object 8 still differ");
    }

    #[test]
    fn replicas_may_differ_before_the_quiet_phase() {
        let script = Script::new().start(0).start(1).holds_of(0, 7, 1).holds_of(1, 7, 2).at(500);
        assert_unknown(&check(&script), "no object with two live replicas");
    }

    #[test]
    fn old_states_are_forgotten() {
        let states = 1_000..1_000 + STATES_MAX as u64;
        let many = states.fold(differing().holds_of(1, 7, 1).at(200), |script, state| {
            script.holds_of(0, 7, state)
        });
        let last = many.at(270);
        assert_unknown(&check(&last.clone().holds_of(0, 7, 2).at(275)), "rested for long");
        assert_violation(&check(&last.holds_of(0, 7, 1_000).at(275)), "still differ");
    }
}
