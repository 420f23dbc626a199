//! **Clock condition**: if one event happened before another, its stamp is smaller; for version
//! vectors also the converse.
//!
//! The stamps of a node grow, even across restarts, and each is greater than the stamp of its
//! cause. A replica may discard a version only for a newer one, whose writer knew the discarded
//! version. A dot identifies exactly one write. Source: Lamport, *Time, Clocks, and the Ordering of
//! Events in a Distributed System*, 1978 (the condition); Fidge 1988 and Mattern 1989 (the
//! converse).
//!
//! Input: `Stamped`; `Wrote`, `Supersedes` and `Discarded`. Not covered: causes that the node does
//! not know, because a message or a client carried no stamp (`session-guarantees` and
//! `linearizability` see the effects).

use elara_base::claim::Claim;
use elara_base::claim::versioning::{Stamp, VersionId, Versioning};
use elara_base::primitives::ids::{NodeId, RequestId};
use elara_base::primitives::sorted::SortedMap;
use elara_base::primitives::time::Instant;
use elara_base::trace::{Event, Interest, Moment};

use crate::versions::causality::{Ancestry, Causality, Version};
use elara_checkers::checker_set::BuiltInChecker;
use elara_checkers::registry::{AppliesTo, Build, RegistryEntry, new_checker};
use elara_checkers::run_state::RunState;
use elara_checkers::{Evidence, Property, Verdict, Violation, When};

pub(crate) const ENTRY: RegistryEntry = RegistryEntry {
    property: Property {
        about: "A cause has a smaller stamp than its effect. A version is dropped only for one \
            whose writer knew it.",
        is_required: false,
        ..Property::new("clock-condition", When::Always)
    },
    applies_to: AppliesTo::EverySystem,
    interest: Interest::PROTOCOL_CLAIMS,
    source: "Lamport 1978; Mattern 1989; Fidge 1988",
    needs: "`Stamped`; `Wrote`, `Supersedes`, `Discarded`",
    build: Build::Once(new_checker::<ClockCondition>),
};

/// The first claim that a version was written.
#[derive(Clone, Copy, Debug)]
struct VersionWrite {
    request: RequestId,
    node: NodeId,
    at: Moment,
}

impl VersionWrite {
    fn evidence(self, (object, dot): Version) -> Evidence {
        let claim = Versioning::Wrote { object, dot, request: self.request };
        Evidence::claimed(self.at, self.node, claim)
    }
}

#[derive(Debug, Default)]
struct ClockCondition {
    last_stamps: SortedMap<NodeId, (Stamp, Event)>,
    causality: Causality,
    written: SortedMap<Version, VersionWrite>,
    has_checked: bool,
}

impl ClockCondition {
    /// Checks that `stamp` is above the node's previous stamp, and above `after`, the greatest
    /// stamp that the node knew before.
    fn on_stamp(
        &mut self,
        event: &Event,
        node: NodeId,
        stamp: Stamp,
        after: Stamp,
    ) -> Result<(), Violation> {
        self.has_checked = true;
        let previous = self.last_stamps.insert(node, (stamp, event.clone()));
        if let Some((last, stamped)) = previous
            && last >= stamp
        {
            let message = if last == stamp {
                format!("{node} issues a duplicate timestamp, {stamp}")
            } else {
                format!("the timestamps of {node} go backwards: {stamp} after {last}")
            };
            let violation = Violation::new(event.at, message);
            return Err(violation.because_both(&stamped, event).blaming(event.moment()));
        }

        if after != Stamp::NONE && after >= stamp {
            let message =
                format!("{node} gives stamp {stamp} to an event whose cause has stamp {after}");
            return Err(Violation::new(event.at, message).because(event));
        }
        Ok(())
    }

    /// Checks that no other request has written the same version.
    fn on_write(
        &mut self,
        event: &Event,
        node: NodeId,
        version: Version,
        request: RequestId,
    ) -> Result<(), Violation> {
        self.causality.add_version(version);
        let new = VersionWrite { request, node, at: event.moment() };
        let first = *self.written.entry(version).or_insert(new);
        if first.request == request {
            return Ok(());
        }

        let (object, dot) = version;
        let message = format!(
            "request {} and request {request} both write version {dot} of object {object}",
            first.request
        );
        let violation = Violation::new(event.at, message);
        let violation = violation.because_both(first.evidence(version), event);
        Err(violation.about(first.request).about(request))
    }

    /// Checks that the writer of the version `by` knew the discarded version `dot`.
    fn on_discard(
        &mut self,
        event: &Event,
        object: u64,
        dot: VersionId,
        by: VersionId,
    ) -> Result<(), Violation> {
        self.has_checked = true;
        if dot == by || self.causality.ancestry((object, by), dot) != Ancestry::NotAncestor {
            return Ok(());
        }

        let message = format!(
            "version {dot} of object {object} is dropped for {by}, which is not newer: its writer \
             did not know {dot}"
        );
        let mut violation = Violation::new(event.at, message);
        for version in [(object, dot), (object, by)] {
            if let Some(write) = self.written.get(&version) {
                violation = violation.because(write.evidence(version)).about(write.request);
            }
        }
        Err(violation.because(event))
    }
}

impl BuiltInChecker for ClockCondition {
    fn observe(&mut self, event: &Event, _: &RunState) -> Result<(), Violation> {
        let Some((node, claim)) = event.claim() else { return Ok(()) };
        match *claim {
            Claim::Stamped { stamp, after, .. } => self.on_stamp(event, node, stamp, after),
            Claim::Versioning(Versioning::Wrote { object, dot, request }) => {
                self.on_write(event, node, (object, dot), request)
            }
            Claim::Versioning(Versioning::Supersedes { object, newer, older }) => {
                self.causality.add_to_context((object, newer), older);
                Ok(())
            }
            Claim::Versioning(Versioning::Discarded { object, dot, by }) => {
                self.on_discard(event, object, dot, by)
            }
            _ => Ok(()),
        }
    }

    fn finish(&mut self, _: Instant, _: &RunState) -> Verdict {
        Verdict::ok_if(self.has_checked, "no node ever gave out a stamp or dropped a version")
    }
}

#[cfg(test)]
mod tests {
    use elara_base::primitives::time::WallTime;

    use super::*;
    use crate::testing::{Script, assert_ok, assert_unknown, assert_violation, dot, request};

    const NAME: &str = "clock-condition";

    fn stamp((wall, counter): (i64, u64)) -> Stamp {
        Stamp { wall: WallTime::from_nanos(wall), counter }
    }

    impl Script {
        /// A node stamps an event whose cause has the stamp `after`.
        fn stamps(self, node: u32, now: (i64, u64), after: (i64, u64)) -> Self {
            let claim =
                Claim::Stamped { stamp: stamp(now), after: stamp(after), clock: WallTime::ZERO };
            self.claim(node, claim)
        }

        fn drops(self, old: (u32, u64), new: (u32, u64)) -> Self {
            self.claim(0, Versioning::Discarded { object: 7, dot: dot(old), by: dot(new) })
        }
    }

    #[test]
    fn stamps_that_grow_along_messages_satisfy_the_condition() {
        let script = Script::new().stamps(0, (0, 1), (0, 0)).stamps(1, (0, 2), (0, 1));
        let script = script.stamps(0, (0, 3), (0, 2)).stamps(2, (0, 1), (0, 0)).stop(0);
        assert_ok(&script.start(0).stamps(0, (0, 4), (0, 0)).check(NAME));
    }

    #[test]
    fn a_clock_that_goes_back_is_a_violation_even_after_a_restart() {
        let script = Script::new().stamps(0, (90, 5), (0, 0)).stop(0).start(0);
        let verdict = script.clone().stamps(0, (80, 9), (0, 0)).check(NAME);
        assert_violation(
            &verdict,
            "the timestamps of node#0 go backwards: (0.000000080 s, 9) after (0.000000090 s, 5)",
        );
        assert_violation(&verdict, "node#0 issues timestamp (0.000000090 s, 5)");
        assert_violation(
            &script.stamps(0, (90, 5), (0, 0)).check(NAME),
            "node#0 issues a duplicate timestamp, (0.000000090 s, 5)",
        );
    }

    #[test]
    fn an_effect_without_a_later_stamp_than_its_cause_is_a_violation() {
        for after in [(0, 7), (0, 8), (1, 0)] {
            let verdict = Script::new().stamps(1, (0, 7), after).check(NAME);
            assert_violation(&verdict, "node#1 gives stamp 7 to an event whose cause has stamp");
        }
    }

    #[test]
    fn a_version_may_be_discarded_for_one_that_knew_it() {
        let script =
            Script::new().writes(7, (1, 1), 1).supersedes(7, (2, 1), (1, 1)).writes(7, (2, 1), 2);
        let script = script.supersedes(7, (1, 2), (2, 1)).writes(7, (1, 2), 3);
        assert_ok(&script.clone().drops((1, 1), (1, 2)).drops((2, 1), (2, 1)).check(NAME));
        assert_ok(&script.drops((1, 1), (5, 5)).check(NAME));
    }

    #[test]
    fn discarding_a_concurrent_version_is_a_violation() {
        let script = Script::new().writes(7, (1, 1), 1).writes(7, (2, 1), 2);
        let verdict = script.drops((1, 1), (2, 1)).check(NAME);
        assert_violation(
            &verdict,
            "version 1:1 of object 7 is dropped for 2:1, which is not newer",
        );
        assert_violation(&verdict, "node#0 writes version 1:1 of object 7 for request s1.1");
        assert_violation(&verdict, "node#0 writes version 2:1 of object 7 for request s1.2");
    }

    #[test]
    fn discarding_a_newer_version_is_a_violation() {
        let script =
            Script::new().writes(7, (1, 1), 1).supersedes(7, (2, 1), (1, 1)).writes(7, (2, 1), 2);
        assert_violation(
            &script.drops((2, 1), (1, 1)).check(NAME),
            "2:1 of object 7 is dropped for 1:1",
        );
    }

    #[test]
    fn a_dot_of_two_writes_is_a_violation() {
        let script = Script::new().writes(7, (1, 1), 1).writes(7, (1, 1), 1).writes(8, (1, 1), 3);

        let verdict = script.clone().writes(7, (1, 1), 2).check(NAME);
        assert_violation(
            &verdict,
            "request s1.1 and request s1.2 both write version 1:1 of object 7",
        );
        assert_violation(&verdict, "writes version 1:1 of object 7 for request s1.1");
        assert_eq!(request(1).sequence, 1);
        assert_unknown(&script.check(NAME), "no node ever gave out a stamp");
    }
}
