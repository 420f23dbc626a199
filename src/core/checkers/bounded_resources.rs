//! **Bounded resources**: queues, disks, stalls and fan-outs stay under their stated caps.
//!
//! A queue that grows without bound is a delayed failure: by Little's law, the waiting time grows
//! with its length. Source: Little 1961; Joshi 2023, chapters 5 (low-water mark) and 31 (request
//! batch), for ways to bound them.
//!
//! Input: `Gauge`, whenever the value has grown. Not covered: resources without a gauge, and
//! whether a cap is sensible.

use std::collections::VecDeque;

use elara_base::claim::Claim;
use elara_base::primitives::ids::NodeId;
use elara_base::primitives::sorted::SortedMap;
use elara_base::primitives::time::Instant;
use elara_base::trace::{Event, Interest, Moment};

use crate::checker_set::BuiltInChecker;
use crate::registry::{AppliesTo, Build, RegistryEntry, new_checker};
use crate::run_state::RunState;
use crate::{Evidence, Property, Verdict, Violation, When};

pub(crate) const ENTRY: RegistryEntry = RegistryEntry {
    property: Property {
        about: "Queues, disks and stalls stay under their stated limits.",
        relies_on_disks: false,
        is_required: false,
        ..Property::new("bounded-resources", When::Always)
    },
    applies_to: AppliesTo::EverySystem,
    interest: Interest::PROTOCOL_CLAIMS,
    source: "Little 1961; Joshi 2023, chapters 5 and 31",
    needs: "`Gauge`, whenever the value has grown",
    build: Build::Once(new_checker::<BoundedResources>),
};

/// The number of earlier values in the evidence.
const EARLIER_VALUES: usize = 4;

#[derive(Debug, Default)]
struct BoundedResources {
    /// The last values of each gauge.
    values: SortedMap<(NodeId, &'static str), VecDeque<(Moment, u64)>>,
}

impl BuiltInChecker for BoundedResources {
    fn observe(&mut self, event: &Event, _: &RunState) -> Result<(), Violation> {
        let Some((node, &Claim::Gauge { resource, value, cap })) = event.claim() else {
            return Ok(());
        };

        let values = self.values.entry((node, resource)).or_default();
        if value > cap {
            let message = format!("{node} uses {value} of {resource}; the limit is {cap}");
            let growth = values.iter().map(|&(at, value)| {
                Evidence::claimed(at, node, Claim::Gauge { resource, value, cap })
            });
            return Err(Violation::new(event.at, message).because_all(growth).because(event));
        }

        if values.len() == EARLIER_VALUES {
            values.pop_front();
        }
        values.push_back((event.moment(), value));
        Ok(())
    }

    fn finish(&mut self, _: Instant, _: &RunState) -> Verdict {
        Verdict::ok_if(!self.values.is_empty(), "no node ever measured a resource")
    }
}

#[cfg(test)]
mod tests {
    use elara_base::trace::Fact;

    use super::*;
    use crate::Observation;
    use crate::testing::{Script, assert_ok, assert_unknown, assert_violation};

    const NAME: &str = "bounded-resources";

    impl Script {
        /// Each resource has a cap of 10.
        fn uses(self, node: u32, resource: &'static str, value: u64) -> Self {
            self.claim(node, Claim::Gauge { resource, value, cap: 10 })
        }
    }

    #[test]
    fn values_up_to_the_cap_are_allowed() {
        let script =
            Script::new().uses(0, "queue", 10).uses(0, "disk-bytes", 9).uses(1, "queue", 0);
        assert_ok(&script.check(NAME));
    }

    #[test]
    fn a_queue_over_its_cap_is_a_violation() {
        let verdict = Script::new().uses(0, "queue", 11).check(NAME);
        assert_violation(&verdict, "node#0 uses 11 of queue; the limit is 10");
    }

    #[test]
    fn the_evidence_shows_the_growth() {
        let grows = (1..=6).fold(Script::new(), |script, value| {
            script.uses(0, "queue", value).uses(1, "queue", 0).uses(0, "stall-ns", 9)
        });
        let Verdict::Violation(violation) = grows.uses(0, "queue", 12).check(NAME) else {
            panic!("expected a violation")
        };

        let gauge = |value| Claim::Gauge { resource: "queue", value, cap: 10 };
        let expected = [3, 4, 5, 6, 12].map(|value| Observation::Fact(Fact::Claimed(gauge(value))));
        let facts: Vec<_> = violation.evidence.into_iter().map(|fact| fact.observation).collect();
        assert_eq!(facts, expected);
    }

    #[test]
    fn a_lowered_cap_applies_from_then_on() {
        let script = Script::new().uses(0, "queue", 8);
        let lowered = script.claim(0, Claim::Gauge { resource: "queue", value: 8, cap: 7 });
        assert_violation(&lowered.check(NAME), "uses 8 of queue; the limit is 7");
    }

    #[test]
    fn without_gauges_there_is_nothing_to_check() {
        assert_unknown(&Script::new().start(0).check(NAME), "no node ever measured");
    }
}
