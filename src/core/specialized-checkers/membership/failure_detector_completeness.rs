//! **Strong completeness** of failure detectors: a node that has stopped is suspected by every live
//! node that watches it.
//!
//! The recovery phase goes on until that is so. Source: Chandra and Toueg, *Unreliable Failure
//! Detectors for Reliable Distributed Systems*, 1996, section 2.2.
//!
//! Input: `Thinks` and `WatchesAll`. A node watches another one from its first opinion about that
//! node on, until the watcher claims `Ignores` or stops. `WatchesAll` is an opinion about every
//! other node. Not covered: nodes that never start to watch another one (`convergence` of the
//! member tables shows that).

use elara_base::claim::membership::Opinion;
use elara_base::primitives::time::Instant;
use elara_base::trace::{Event, Interest};

use elara_checkers::checker_set::BuiltInChecker;
use elara_checkers::opinions::{HeldOpinion, Opinions, Pair};
use elara_checkers::registry::{AppliesTo, Build, RegistryEntry, new_checker};
use elara_checkers::run_state::RunState;
use elara_checkers::{Awaited, Evidence, Property, Verdict, Violation, When};

pub(crate) const ENTRY: RegistryEntry = RegistryEntry {
    property: Property {
        about: "After the faults, every live node suspects each stopped node that it watches.",
        relies_on_disks: false,
        is_required: false,
        ..Property::new("failure-detector-completeness", When::Eventually)
    },
    applies_to: AppliesTo::EverySystem,
    interest: Interest::PROTOCOL_CLAIMS.and(Interest::FAULTS),
    source: "Chandra and Toueg 1996, section 2.2",
    needs: "`Thinks`; `WatchesAll`, from nodes that watch all others from the start",
    build: Build::Once(new_checker::<FailureDetectorCompleteness>),
};

#[derive(Debug, Default)]
struct FailureDetectorCompleteness {
    opinions: Opinions,
}

impl FailureDetectorCompleteness {
    /// The first live node that has this opinion about a stopped one.
    fn opinion_about_stopped(&self, opinion: Opinion) -> Option<(Pair, HeldOpinion)> {
        let recovery = &self.opinions.recovery;
        let stopped = recovery.nodes().filter(|node| recovery.stopped_since(*node).is_some());
        let mut opinions = stopped.flat_map(|node| self.opinions.about(node));
        opinions.find(|&((watcher, _), held)| {
            held.opinion == opinion && recovery.live_since(watcher).is_some()
        })
    }
}

impl BuiltInChecker for FailureDetectorCompleteness {
    fn observe(&mut self, event: &Event, _: &RunState) -> Result<(), Violation> {
        self.opinions.observe(event);
        Ok(())
    }

    fn awaits(&self, _: Instant, _: &RunState) -> Option<Awaited> {
        self.opinion_about_stopped(Opinion::Trusts).map(|_| Awaited::Nodes)
    }

    fn finish(&mut self, end: Instant, run: &RunState) -> Verdict {
        let Some((pair @ (watcher, watched), held)) = self.opinion_about_stopped(Opinion::Trusts)
        else {
            let has_suspected = self.opinion_about_stopped(Opinion::Suspects).is_some();
            return Verdict::ok_if(has_suspected, "in the end no live node watched a stopped one");
        };

        let stopped = run.recovery.stopped_since(watched).expect("the node is stopped");
        let message = format!("in the end {watcher} trusts {watched}, which has stopped");
        let violation =
            Violation::new(end, message).because(Evidence::at(stopped, watched, "stops"));
        Verdict::Violation(violation.because(held.evidence(pair)))
    }
}

#[cfg(test)]
mod tests {
    use Opinion::{Ignores, Suspects, Trusts};
    use elara_base::claim::membership::Membership;

    use super::*;
    use crate::testing::{Script, assert_ok, assert_unknown, assert_violation};

    const NAME: &str = "failure-detector-completeness";

    fn check(script: &Script) -> Verdict {
        script.check(NAME)
    }

    /// Nodes 0 and 1 watch node 2, which has stopped. The recovery phase starts at 100 ms.
    fn stopped() -> Script {
        let script = Script::new().start(0).start(1).start(2);
        script.thinks(0, 2, Trusts).thinks(1, 2, Trusts).stop(2).at(100).recovery_phase()
    }

    #[test]
    fn a_stopped_node_that_all_watchers_suspect_in_time_is_detected() {
        let script = stopped()
            .at(105)
            .thinks(0, 2, Suspects)
            .at(110)
            .thinks(1, 2, Suspects)
            .at(200)
            .limit_passes();
        assert_ok(&check(&script.clone().thinks(0, 2, Suspects)));
        assert_ok(&check(
            &stopped().at(105).thinks(0, 2, Suspects).thinks(1, 2, Ignores).at(200).limit_passes(),
        ));
        assert_ok(&check(&script.thinks(0, 2, Ignores)));
    }

    #[test]
    fn a_node_that_watches_all_must_suspect_a_stopped_node() {
        let script = Script::new().start(0).start(1).claim(0, Membership::WatchesAll).stop(1);
        let script = script.at(100).recovery_phase();
        assert_violation(&check(&script.clone().at(200).limit_passes()), "node#0 trusts node#1");
        assert_ok(&check(&script.thinks(0, 1, Suspects).at(200).limit_passes()));
    }

    #[test]
    fn a_watcher_that_never_suspects_is_a_violation() {
        let script = stopped().thinks(0, 2, Suspects);
        let verdict = check(&script.clone().at(111).limit_passes());
        assert_violation(&verdict, "node#1 trusts node#2, which has stopped");
        assert_violation(&verdict, "node#2 stops");
        assert_eq!(script.awaited_by(NAME), Some(Awaited::Nodes));
    }

    /// The reconnected node may have a heartbeat of the stopped node that the others have not seen.
    #[test]
    fn a_reconnected_node_may_bring_old_news() {
        let suspected = stopped().thinks(0, 2, Suspects).thinks(1, 2, Suspects);
        let back = suspected.left_cut_off(1, 0).at(150).fault_ends(0).thinks(0, 2, Trusts);
        assert_ok(&check(&back.clone().at(160).thinks(0, 2, Suspects).at(200).limit_passes()));
        assert_violation(&check(&back.at(161).limit_passes()), "node#0 trusts node#2");
    }

    #[test]
    fn live_nodes_need_not_be_suspected() {
        assert_unknown(
            &check(&stopped().start(2).at(200).limit_passes()),
            "no live node watched a stopped one",
        );

        let live = Script::new()
            .start(0)
            .start(1)
            .thinks(0, 1, Trusts)
            .at(100)
            .recovery_phase()
            .at(200)
            .limit_passes();
        assert_unknown(&check(&live), "no live node watched a stopped one");
    }

    #[test]
    fn opinions_of_stopped_nodes_do_not_count() {
        assert_ok(&check(&stopped().thinks(0, 2, Suspects).stop(1).at(200).limit_passes()));
        assert_ok(&check(
            &stopped().thinks(0, 2, Suspects).stop(1).start(1).at(200).limit_passes(),
        ));
    }
}
