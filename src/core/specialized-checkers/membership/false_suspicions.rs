//! **False suspicions**: until the first fault, no node suspects another twice within a minute.
//!
//! This is the service level of a failure detector. It tests the detector against the delays and
//! losses of the scenario's network. Every detector fails it on a network that is bad enough, so a
//! scenario must ask for it in `checks`.
//!
//! Source: Chen, Toueg and Aguilera, *On the Quality of Service of Failure Detectors*, 2002,
//! section 2.2 (mistake recurrence time). Input: `Thinks`, or `WatchesAll` at the start.

use std::time::Duration;

use elara_base::claim::membership::Opinion;
use elara_base::primitives::sorted::SortedMap;
use elara_base::primitives::time::Instant;
use elara_base::trace::{Event, Interest};

use elara_checkers::checker_set::BuiltInChecker;
use elara_checkers::opinions::{HeldOpinion, Opinions, Pair};
use elara_checkers::registry::{AppliesTo, Build, RegistryEntry, new_checker};
use elara_checkers::run_state::RunState;
use elara_checkers::{Category, Property, Verdict, Violation, When};

pub(crate) const ENTRY: RegistryEntry = RegistryEntry {
    property: Property {
        about: "Until the first fault, no node suspects another twice within a minute.",
        relies_on_disks: false,
        is_required: false,
        category: Category::Performance,
        ..Property::new("false-suspicions", When::Always)
    },
    applies_to: AppliesTo::SystemsThatPromiseIt,
    interest: Interest::PROTOCOL_CLAIMS.and(Interest::FAULTS),
    source: "Chen, Toueg and Aguilera 2002, section 2.2",
    needs: "`Thinks`, or `WatchesAll` at the start",
    build: Build::Once(new_checker::<FalseSuspicions>),
};

const MINUTE: Duration = Duration::from_secs(60);

#[derive(Debug, Default)]
struct FalseSuspicions {
    opinions: Opinions,
    /// The latest false suspicion of each pair.
    latest: SortedMap<Pair, HeldOpinion>,
}

impl FalseSuspicions {
    /// Records a false suspicion. Fails if the pair's previous one is less than a minute old.
    fn on_suspicion(&mut self, pair: Pair, event: &Event) -> Result<(), Violation> {
        let mistake = HeldOpinion { opinion: Opinion::Suspects, since: event.moment() };
        let Some(earlier) = self.latest.insert(pair, mistake) else { return Ok(()) };
        if MINUTE <= event.at.since(earlier.since.at) {
            return Ok(());
        }

        let (watcher, watched) = pair;
        let message = format!("{watcher} suspects the live node {watched} twice within a minute");
        Err(Violation::new(event.at, message).because_both(earlier.evidence(pair), event))
    }
}

impl BuiltInChecker for FalseSuspicions {
    fn observe(&mut self, event: &Event, run: &RunState) -> Result<(), Violation> {
        if !run.recovery.health().fault_periods().is_empty() {
            return Ok(());
        }

        // Only a new suspicion between two live nodes counts.
        if let Some((pair, Opinion::Suspects)) = Opinions::parse_claim(event)
            && self.opinions.get(pair).is_none_or(|held| held.opinion != Opinion::Suspects)
            && self.opinions.both_live_since(pair).is_some()
        {
            self.on_suspicion(pair, event)?;
        }
        self.opinions.observe(event);
        Ok(())
    }

    fn finish(&mut self, _: Instant, _: &RunState) -> Verdict {
        let reason = "no node watched a live one before the first fault";
        Verdict::ok_if(self.opinions.has_live_pair(), reason)
    }
}

#[cfg(test)]
mod tests {
    use Opinion::{Suspects, Trusts};
    use elara_base::trace::FaultKind;

    use super::*;
    use crate::testing::{Script, assert_ok, assert_violation};

    const NAME: &str = "false-suspicions";

    fn mistake(script: Script) -> Script {
        script.thinks(0, 1, Suspects).thinks(0, 1, Trusts)
    }

    fn one_mistake() -> Script {
        mistake(Script::new().start(0).start(1).at(120))
    }

    #[test]
    fn two_mistakes_within_a_minute_are_a_violation() {
        assert_violation(&mistake(one_mistake().at(60_119)).check(NAME), "twice within a minute");
        assert_ok(&mistake(one_mistake().at(60_120)).check(NAME));
    }

    #[test]
    fn a_repeated_claim_and_a_suspicion_after_a_fault_are_no_further_mistakes() {
        let suspecting = Script::new().start(0).start(1).thinks(0, 1, Suspects);
        assert_ok(&mistake(suspecting).check(NAME));
        assert_ok(&mistake(one_mistake().fault(FaultKind::Partition)).check(NAME));
    }
}
