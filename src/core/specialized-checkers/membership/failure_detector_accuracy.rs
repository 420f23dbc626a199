//! **Eventual accuracy** of failure detectors: once the faults are over, live nodes are trusted.
//!
//! The recovery phase goes on until no live node suspects another. Source: Chandra and Toueg 1996,
//! section 2.2 (eventual strong accuracy).
//!
//! Input: `Thinks`, or `WatchesAll` at the start. Not covered: how often a detector errs before
//! that (see `false-suspicions`).

use elara_base::claim::membership::Opinion;
use elara_base::primitives::time::Instant;
use elara_base::trace::{Event, Interest};

use elara_checkers::checker_set::BuiltInChecker;
use elara_checkers::opinions::{HeldOpinion, Opinions, Pair};
use elara_checkers::registry::{AppliesTo, Build, RegistryEntry, new_checker};
use elara_checkers::run_state::RunState;
use elara_checkers::{Awaited, Property, Verdict, Violation, When};

pub(crate) const ENTRY: RegistryEntry = RegistryEntry {
    property: Property {
        about: "After the faults, no live node stays suspected.",
        relies_on_disks: false,
        is_required: false,
        ..Property::new("failure-detector-accuracy", When::Eventually)
    },
    applies_to: AppliesTo::EverySystem,
    interest: Interest::PROTOCOL_CLAIMS.and(Interest::FAULTS),
    source: "Chandra and Toueg 1996, section 2.2",
    needs: "`Thinks`, or `WatchesAll` at the start",
    build: Build::Once(new_checker::<FailureDetectorAccuracy>),
};

#[derive(Debug, Default)]
struct FailureDetectorAccuracy {
    opinions: Opinions,
}

impl FailureDetectorAccuracy {
    /// The first live node that suspects another.
    fn false_suspicion(&self) -> Option<(Pair, HeldOpinion)> {
        self.opinions.explicit().find(|&(pair, held)| {
            held.opinion == Opinion::Suspects && self.opinions.both_live_since(pair).is_some()
        })
    }
}

impl BuiltInChecker for FailureDetectorAccuracy {
    fn observe(&mut self, event: &Event, _: &RunState) -> Result<(), Violation> {
        self.opinions.observe(event);
        Ok(())
    }

    fn awaits(&self, _: Instant, _: &RunState) -> Option<Awaited> {
        self.false_suspicion().map(|_| Awaited::Nodes)
    }

    fn finish(&mut self, end: Instant, _: &RunState) -> Verdict {
        let Some((pair @ (watcher, watched), held)) = self.false_suspicion() else {
            return Verdict::ok_if(
                self.opinions.has_live_pair(),
                "in the end no node watched a live one",
            );
        };

        let live = self.opinions.both_live_since(pair).expect("both nodes are live");
        let message = format!("in the end {watcher} suspects {watched}, which is alive");
        let violation = Violation::new(end, message)
            .because(format!("{live} both nodes are live from here on"));
        Verdict::Violation(violation.because(held.evidence(pair)))
    }
}

#[cfg(test)]
mod tests {
    use Opinion::{Ignores, Suspects, Trusts};
    use elara_base::claim::membership::Membership;

    use super::*;
    use crate::testing::{Script, assert_ok, assert_unknown, assert_violation};

    const NAME: &str = "failure-detector-accuracy";

    fn check(script: &Script) -> Verdict {
        script.check(NAME)
    }

    /// Node 0 watches node 1. The recovery phase starts at 100 ms.
    fn recovery(opinion: Opinion) -> Script {
        Script::new().start(0).start(1).thinks(0, 1, opinion).at(100).recovery_phase()
    }

    #[test]
    fn a_suspicion_is_awaited_and_is_a_violation_if_it_lasts() {
        assert_eq!(recovery(Suspects).awaited_by(NAME), Some(Awaited::Nodes));
        let verdict = check(&recovery(Suspects).limit_passes());
        assert_violation(&verdict, "in the end node#0 suspects node#1, which is alive");
        assert_violation(&verdict, "0.002000s node#0 suspects node#1");

        let withdrawn = recovery(Suspects).at(90_000).thinks(0, 1, Trusts);
        assert_eq!(withdrawn.awaited_by(NAME), None);
        assert_ok(&check(&withdrawn));
    }

    #[test]
    fn a_node_that_watches_all_trusts_a_peer_until_it_suspects_it() {
        let watching = Script::new().start(0).start(1).claim(0, Membership::WatchesAll);
        assert_ok(&check(&watching));
        assert_violation(&check(&watching.thinks(0, 1, Suspects)), "which is alive");
    }

    #[test]
    fn only_a_live_node_that_watches_a_live_node_is_checked() {
        let why = "no node watched a live one";
        assert_unknown(&check(&recovery(Ignores)), why);
        assert_unknown(&check(&recovery(Suspects).stop(0)), why);
        assert_unknown(&check(&recovery(Suspects).stop(1)), why);
        assert_unknown(&check(&recovery(Suspects).left_cut_off(1, 0)), why);

        let back = recovery(Suspects).stop(1).at(190).start(1);
        assert_violation(&check(&back), "0.190000s both nodes are live");
    }
}
