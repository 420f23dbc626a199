//! **Strong completeness** of failure detectors: a node that has stopped is suspected by every live
//! node that watches it.
//!
//! Checked in the quiet phase. A watcher must suspect a stopped node within D after the latest of
//! these: the stop, the beginning of this phase, and the last start, resume or reconnection of any
//! node, which may bring old news of the stopped one. The suspicion must last. Source: Chandra and
//! Toueg, *Unreliable Failure Detectors for Reliable Distributed Systems*, 1996, section 2.2.
//!
//! Input: `Thinks` and `WatchesAll`. A node watches another one from its first opinion about that
//! node on, until the watcher claims `Ignores` or stops. `WatchesAll` is an opinion about every
//! other node. Not covered: nodes that never start to watch another one (`convergence` of the
//! member tables shows that).

use std::time::Duration;

use elara_base::claim::membership::{Membership, Opinion};
use elara_base::primitives::time::Instant;
use elara_base::trace::{Event, Interest};

use crate::checker_set::BuiltInChecker;
use crate::membership::opinions::{HeldOpinion, Opinions, Pair};
use crate::registry::{AppliesTo, Build, RegistryEntry};
use crate::run_state::RunState;
use crate::{Category, Evidence, Property, Severity, Verdict, Violation, When};

pub(crate) const ENTRY: RegistryEntry = RegistryEntry {
    property: Property {
        name: "failure-detector-completeness",
        about: "In the quiet phase, every live node suspects each stopped node that it watches \
            within a stated time.",
        when: When::Eventually,
        severity: Severity::InternalRule,
        relies_on_disks: false,
        needs_final_reads: false,
        is_required: false,
        category: Category::Correctness,
    },
    applies_to: AppliesTo::EverySystem,
    interest: Interest::PROTOCOL_CLAIMS.and(Interest::FAULTS),
    source: "Chandra and Toueg 1996, section 2.2",
    needs: "`Thinks`; `WatchesAll`, from nodes that watch all others from the start",
    build: Build::Once(|options| {
        Box::new(FailureDetectorCompleteness {
            within: options.bounds.suspect,
            opinions: Opinions::default(),
        })
    }),
};

#[derive(Debug)]
struct FailureDetectorCompleteness {
    /// The time to suspect a stopped node: the time D.
    within: Duration,
    opinions: Opinions,
}

impl FailureDetectorCompleteness {
    /// Whether the watcher's deadline for suspecting the stopped node has passed.
    fn is_overdue(&self, pair: Pair, now: Instant) -> bool {
        let quiet = &self.opinions.quiet;
        let since = self.opinions.detectable_since(pair);
        since
            .is_some_and(|since| quiet.overdue(since.max(quiet.last_node_back()), self.within, now))
    }

    fn violation(&self, pair: Pair, at: Instant, action: &str) -> Violation {
        let (watcher, watched) = pair;
        let stopped =
            self.opinions.quiet.stopped_since(watched).expect("only stopped nodes are overdue");
        let message =
            format!("{watcher} {action} {watched}, which stopped more than {:?} ago", self.within);
        let violation =
            Violation::new(at, message).because(Evidence::at(stopped, watched, "stops"));
        match self.opinions.get(pair) {
            Some(HeldOpinion { opinion, since }) => {
                let thinks = Membership::Thinks { of: watched, opinion };
                violation.because(Evidence::claimed(since, watcher, thinks))
            }
            None => violation,
        }
    }
}

impl BuiltInChecker for FailureDetectorCompleteness {
    fn observe(&mut self, event: &Event, _: &RunState) -> Result<(), Violation> {
        if let Some((pair, opinion)) = Opinions::parse_claim(event)
            && let Some(held) = self.opinions.get(pair)
            && held.opinion != opinion
            && self.is_overdue(pair, event.at)
        {
            let action = match (held.opinion, opinion) {
                (Opinion::Trusts, _) => Some("still trusted"),
                (_, Opinion::Trusts) => Some("suspected and now trusts"),
                _ => None,
            };
            if let Some(action) = action {
                return Err(self.violation(pair, event.at, action).because(event));
            }
        }
        self.opinions.observe(event);
        Ok(())
    }

    fn needs_quiet(&self, _: When, _: Instant, _: &RunState) -> bool {
        self.opinions.all().next().is_some()
    }

    fn finish(&mut self, end: Instant, _: &RunState) -> Verdict {
        let mut checked = false;
        for (pair, held) in self.opinions.all() {
            if held.opinion == Opinion::Ignores || !self.is_overdue(pair, end) {
                continue;
            }
            if held.opinion == Opinion::Trusts {
                return Verdict::Violation(self.violation(pair, end, "trusts"));
            }
            checked = true;
        }
        let reason = "in the quiet phase no live node watched a stopped one for long";
        Verdict::ok_if(checked, reason)
    }
}

#[cfg(test)]
mod tests {
    use Opinion::{Ignores, Suspects, Trusts};
    use elara_base::claim::membership::Membership;

    use super::*;
    use crate::testing::{Script, assert_ok, assert_unknown, assert_violation, settling};

    const NAME: &str = "failure-detector-completeness";

    fn check(script: &Script) -> Verdict {
        script.check_with(NAME, &settling())
    }

    /// Nodes 0 and 1 watch node 2, which has stopped. The quiet phase starts at 100 ms.
    fn stopped() -> Script {
        let script = Script::new().start(0).start(1).start(2);
        script.thinks(0, 2, Trusts).thinks(1, 2, Trusts).stop(2).at(100).quiet_phase()
    }

    #[test]
    fn a_stopped_node_that_all_watchers_suspect_in_time_is_detected() {
        let script =
            stopped().at(105).thinks(0, 2, Suspects).at(110).thinks(1, 2, Suspects).at(200);
        assert_ok(&check(&script.clone().thinks(0, 2, Suspects)));
        assert_ok(&check(&stopped().at(105).thinks(0, 2, Suspects).thinks(1, 2, Ignores).at(200)));
        assert_ok(&check(&script.thinks(0, 2, Ignores)));
    }

    #[test]
    fn a_node_that_watches_all_must_suspect_a_stopped_node() {
        let script = Script::new().start(0).start(1).claim(0, Membership::WatchesAll).stop(1);
        let script = script.at(100).quiet_phase();
        assert_violation(&check(&script.clone().at(200)), "node#0 trusts node#1");
        assert_ok(&check(&script.thinks(0, 1, Suspects).at(200)));
    }

    #[test]
    fn a_watcher_that_never_suspects_is_a_violation() {
        let script = stopped().thinks(0, 2, Suspects);
        let verdict = check(&script.clone().at(111));
        assert_violation(&verdict, "node#1 trusts node#2, which stopped more than 10ms ago");
        assert_violation(&verdict, "node#2 stops");
        assert_unknown(&check(&script.at(110)), "no live node watched a stopped one");
    }

    #[test]
    fn a_late_suspicion_is_a_violation() {
        let verdict = check(&stopped().thinks(0, 2, Suspects).at(111).thinks(1, 2, Suspects));
        assert_violation(&verdict, "node#1 still trusted node#2");
        assert_violation(&verdict, "0.004000s node#1 trusts node#2");
        assert_violation(&verdict, "suspects node#2");
    }

    #[test]
    fn a_withdrawn_suspicion_is_a_violation() {
        let script = stopped().thinks(0, 2, Suspects).thinks(1, 2, Suspects);
        let verdict = check(&script.clone().at(150).thinks(1, 2, Trusts).thinks(1, 2, Suspects));
        assert_violation(&verdict, "node#1 suspected and now trusts node#2");
        assert_violation(&verdict, "0.102000s node#1 suspects node#2");
        assert_ok(&check(&script.thinks(1, 2, Trusts).thinks(1, 2, Suspects).at(200)));
    }

    #[test]
    fn a_watcher_that_starts_or_resumes_late_has_its_full_time() {
        let script = stopped().thinks(0, 2, Suspects).stop(1).at(195).start(1).thinks(1, 2, Trusts);
        let early = "no live node watched a stopped one";
        assert_unknown(&check(&script.clone().at(205)), early);
        assert_violation(&check(&script.at(206)), "node#1 trusts node#2");
        let paused = stopped().thinks(0, 2, Suspects).pause(1).at(195).resume(1);
        assert_unknown(&check(&paused.clone().at(205)), early);
        assert_violation(&check(&paused.at(206)), "node#1 trusts node#2");
    }

    /// It has news of the stopped node that the others do not have.
    #[test]
    fn a_reconnected_node_may_bring_old_news() {
        let suspected = stopped().thinks(0, 2, Suspects).thinks(1, 2, Suspects);
        let back = suspected.left_cut_off(1, 0).at(150).fault_ends(0).thinks(0, 2, Trusts);
        assert_ok(&check(&back.clone().at(160).thinks(0, 2, Suspects).at(200)));
        assert_violation(&check(&back.at(161)), "node#0 trusts node#2");
    }

    #[test]
    fn live_nodes_need_not_be_suspected() {
        assert_unknown(&check(&stopped().start(2).at(200)), "no live node watched a stopped one");
        let live =
            Script::new().start(0).start(1).thinks(0, 1, Trusts).at(100).quiet_phase().at(200);
        assert_unknown(&check(&live), "no live node watched a stopped one");
        let before = Script::new().start(0).start(1).thinks(0, 1, Trusts).stop(1).at(50);
        assert_unknown(
            &check(&before.thinks(0, 1, Suspects).at(90)),
            "no live node watched a stopped one",
        );
    }

    #[test]
    fn opinions_of_stopped_nodes_do_not_count() {
        assert_ok(&check(&stopped().thinks(0, 2, Suspects).stop(1).at(200)));
        assert_ok(&check(&stopped().thinks(0, 2, Suspects).stop(1).start(1).at(200)));
    }
}
