//! **Eventual accuracy** of failure detectors: once the faults are over, live nodes are trusted.
//!
//! A live node that suspects another live node makes a *mistake*. In the quiet phase, no mistake
//! lasts longer than a stated time R, and no node makes more than a stated number of mistakes per
//! minute about another. Mistakes in the first R of this phase, and in the first R after either
//! node started, resumed or reconnected, do not count.
//!
//! Source: Chandra and Toueg 1996, section 2.2 (eventual strong accuracy); Chen, Toueg and
//! Aguilera, *On the Quality of Service of Failure Detectors*, 2002, section 2.2 (mistake duration
//! and mistake rate).
//!
//! Input: `Thinks`, or `WatchesAll` at the start. Not covered: whether a suspicion during faults
//! was reasonable.

use std::time::Duration;

use elara_base::claim::membership::{Membership, Opinion};
use elara_base::primitives::ids::NodeId;
use elara_base::primitives::sorted::SortedMap;
use elara_base::primitives::time::Instant;
use elara_base::trace::{Event, Fact, Interest, Moment};

use crate::checker_set::BuiltInChecker;
use crate::membership::opinions::{HeldOpinion, Opinions, Pair};
use crate::registry::{AppliesTo, Build, RegistryEntry};
use crate::run_state::RunState;
use crate::{Bounds, Category, Evidence, Property, Severity, Verdict, Violation, When};

pub(crate) const ENTRY: RegistryEntry = RegistryEntry {
    property: Property {
        name: "failure-detector-accuracy",
        about: "In the quiet phase, no live node is suspected for longer than a stated time, or \
            too often.",
        when: When::Eventually,
        severity: Severity::InternalRule,
        relies_on_disks: false,
        needs_final_reads: false,
        is_required: false,
        category: Category::Correctness,
    },
    applies_to: AppliesTo::EverySystem,
    interest: Interest::PROTOCOL_CLAIMS.and(Interest::FAULTS),
    source: "Chandra and Toueg 1996, section 2.2; Chen, Toueg and Aguilera 2002, section 2.2",
    needs: "`Thinks`, or `WatchesAll` at the start",
    build: Build::Once(|options| {
        let Bounds { trust: within, mistakes_per_minute, .. } = options.bounds;
        Box::new(FailureDetectorAccuracy { within, mistakes_per_minute, ..Default::default() })
    }),
};

const MINUTE: Duration = Duration::from_secs(60);

#[derive(Debug, Default)]
struct FailureDetectorAccuracy {
    /// How long a mistake may last: the time R.
    within: Duration,
    mistakes_per_minute: u64,
    opinions: Opinions,
    /// The mistakes of each pair that count, from the last minute.
    mistakes: SortedMap<Pair, Vec<Moment>>,
}

impl FailureDetectorAccuracy {
    /// Fails if a suspicion that lasts until `now` has lasted for too long.
    fn check_duration(&self, pair: Pair, held: HeldOpinion, now: Instant) -> Result<(), Violation> {
        let Some(live) = self.opinions.both_live_since(pair) else { return Ok(()) };
        let since = live.max(held.since.at);
        if held.opinion != Opinion::Suspects
            || !self.opinions.quiet.overdue(since, self.within, now)
        {
            return Ok(());
        }
        let (watcher, watched) = pair;
        let message = format!(
            "{watcher} suspects {watched}, which is alive, for longer than {:?}",
            self.within
        );
        Err(Violation::new(now, message)
            .because(format!("{live} both nodes are live from here on"))
            .because(suspicion(held.since, watcher, watched)))
    }

    fn count_mistake(&mut self, pair: Pair, now: Moment) -> Result<(), Violation> {
        let at = now.at;
        let live = self.opinions.both_live_since(pair);
        let from = live.and_then(|live| self.opinions.quiet.deadline(live, self.within));
        if from.is_none_or(|from| at < from) {
            return Ok(());
        }
        let mistakes = self.mistakes.entry(pair).or_default();
        mistakes.push(now);
        mistakes.retain(|mistake| at.since(mistake.at) < MINUTE);
        if mistakes.len() as u64 <= self.mistakes_per_minute {
            return Ok(());
        }
        let (watcher, watched) = pair;
        let message = format!(
            "{watcher} suspected the live node {watched} {} times within a minute; the limit is {}",
            mistakes.len(),
            self.mistakes_per_minute
        );
        let suspects = |at: &Moment| suspicion(*at, watcher, watched);
        Err(Violation::new(at, message).because_all(mistakes.iter().map(suspects)))
    }

    /// Checks the suspicions that end because a node stops or pauses: its own, and those of other
    /// nodes about it.
    fn check_ending_suspicions(&self, node: NodeId, at: Instant) -> Result<(), Violation> {
        let mut affected = self
            .opinions
            .explicit()
            .filter(|((watcher, watched), _)| *watcher == node || *watched == node);
        affected.try_for_each(|(pair, held)| self.check_duration(pair, held, at))
    }
}

fn suspicion(at: Moment, watcher: NodeId, watched: NodeId) -> Evidence {
    Evidence::claimed(at, watcher, Membership::Thinks { of: watched, opinion: Opinion::Suspects })
}

impl BuiltInChecker for FailureDetectorAccuracy {
    fn observe(&mut self, event: &Event, _: &RunState) -> Result<(), Violation> {
        if let (Fact::Stopped(_) | Fact::Paused, Some(node)) = (&event.fact, event.node) {
            self.check_ending_suspicions(node, event.at)?;
        }
        if let Some((pair, opinion)) = Opinions::parse_claim(event) {
            let held = self.opinions.get(pair);
            if held.is_none_or(|held| held.opinion != opinion) {
                if let Some(held) = held {
                    self.check_duration(pair, held, event.at)?;
                }
                if opinion == Opinion::Suspects {
                    self.count_mistake(pair, event.moment())?;
                }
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
            if let Err(violation) = self.check_duration(pair, held, end) {
                return Verdict::Violation(violation);
            }
            let live = self.opinions.both_live_since(pair);
            let had_time = |since| self.opinions.quiet.overdue(since, self.within, end);
            checked |= held.opinion != Opinion::Ignores && live.is_some_and(had_time);
        }
        Verdict::ok_if(checked, "in the quiet phase no node watched a live one for long")
    }
}

#[cfg(test)]
mod tests {
    use Opinion::{Ignores, Suspects, Trusts};
    use elara_base::claim::membership::Membership;

    use super::*;
    use crate::testing::{Script, assert_ok, assert_unknown, assert_violation, settling};

    const NAME: &str = "failure-detector-accuracy";

    fn check(script: &Script) -> Verdict {
        script.check_with(NAME, &settling())
    }

    /// Node 0 watches node 1. The quiet phase starts at 100 ms.
    fn quiet(opinion: Opinion) -> Script {
        Script::new().start(0).start(1).thinks(0, 1, opinion).at(100).quiet_phase()
    }

    #[test]
    fn a_suspicion_that_is_withdrawn_in_time_is_allowed() {
        assert_ok(&check(&quiet(Suspects).at(110).thinks(0, 1, Trusts).at(200)));
        assert_ok(&check(
            &quiet(Suspects).at(110).thinks(0, 1, Ignores).thinks(0, 1, Trusts).at(200),
        ));
        assert_ok(&check(
            &quiet(Trusts).at(120).thinks(0, 1, Suspects).thinks(0, 1, Trusts).at(200),
        ));
    }

    #[test]
    fn a_node_that_watches_all_is_checked_by_its_later_claims() {
        let watching = Script::new().start(0).start(1).claim(0, Membership::WatchesAll);
        let watching = watching.at(100).quiet_phase();
        assert_ok(&check(&watching.clone().at(200)));
        assert_violation(&check(&watching.thinks(0, 1, Suspects).at(200)), "for longer than 10ms");
    }

    #[test]
    fn a_lasting_suspicion_is_a_violation() {
        let verdict = check(&quiet(Suspects).at(111));
        assert_violation(&verdict, "node#0 suspects node#1, which is alive, for longer than 10ms");
        assert_violation(&verdict, "0.002000s node#0 suspects node#1");
        assert_unknown(&check(&quiet(Suspects).at(110)), "no node watched a live one");
    }

    #[test]
    fn a_suspicion_that_is_withdrawn_late_is_a_violation() {
        for late in [Trusts, Ignores] {
            assert_violation(
                &check(&quiet(Suspects).at(111).thinks(0, 1, late)),
                "for longer than",
            );
        }
        let again = quiet(Suspects).at(105).thinks(0, 1, Suspects).at(111).thinks(0, 1, Trusts);
        assert_violation(&check(&again), "for longer than 10ms");
        assert_violation(&check(&quiet(Suspects).at(111).stop(1)), "for longer than");
        assert_violation(&check(&quiet(Suspects).at(111).pause(0)), "for longer than");
    }

    #[test]
    fn frequent_mistakes_are_a_violation() {
        let mistake = |script: Script| script.thinks(0, 1, Suspects).thinks(0, 1, Trusts);
        let verdict = check(&mistake(mistake(quiet(Trusts).at(120)).at(60_119)));
        assert_violation(&verdict, "2 times within a minute; the limit is 1");
        assert_violation(&verdict, "60.119000s node#0 suspects node#1");
        assert_ok(&check(&mistake(mistake(quiet(Trusts).at(120)).at(60_120)).at(61_000)));
        assert_ok(&check(&mistake(mistake(quiet(Trusts).at(104)).at(110)).at(200)));
        assert_violation(&check(&mistake(mistake(quiet(Trusts).at(110)).at(130))), "2 times");
        let first = Script::new().start(0).start(1).at(100).quiet_phase().at(120);
        assert_violation(&check(&mistake(mistake(first))), "2 times");
        let repeated = quiet(Trusts).at(120).thinks(0, 1, Suspects).thinks(0, 1, Suspects);
        assert_ok(&check(&repeated.thinks(0, 1, Trusts).at(200)));
    }

    #[test]
    fn mistakes_about_a_reconnected_node_do_not_count_at_first() {
        let mistake = |script: Script| script.thinks(0, 1, Suspects).thinks(0, 1, Trusts);
        let back = quiet(Trusts).left_cut_off(1, 0).at(150).fault_ends(0);
        assert_ok(&check(&mistake(mistake(back.clone())).at(200)));
        assert_violation(&check(&mistake(mistake(back.at(160)))), "2 times within a minute");
    }

    #[test]
    fn suspicions_of_a_stopped_node_are_correct() {
        let down = quiet(Trusts).stop(1).thinks(0, 1, Suspects).at(150).thinks(0, 1, Trusts);
        let down = down.thinks(0, 1, Suspects).at(190).start(1);
        assert_ok(&check(&down.clone().at(200).thinks(0, 1, Trusts).at(250)));
        assert_violation(&check(&down.at(201)), "0.190000s both nodes are live");
    }

    #[test]
    fn without_a_watcher_in_the_quiet_phase_the_verdict_is_unknown() {
        let why = "no node watched a live one for long";
        assert_unknown(&check(&quiet(Ignores).at(200)), why);
        assert_unknown(&check(&quiet(Trusts).stop(0).at(200)), why);
        assert_unknown(&check(&Script::new().start(0).start(1).thinks(0, 1, Suspects).at(99)), why);
    }
}
