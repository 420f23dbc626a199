//! **Leader append-only**: while a node leads, it never removes or rewrites an entry of its own
//! log.
//!
//! A leader may compact its log into a snapshot; it must not install one that reaches past the end
//! of its log or conflicts with it. Source: Ongaro and Ousterhout 2014, figure 3.

use elara_base::claim::Claim;
use elara_base::primitives::time::Instant;
use elara_base::trace::{Event, Interest};

use crate::checker_set::BuiltInChecker;
use crate::registry::{AppliesTo, Build, RegistryEntry, new_checker};
use crate::run_state::RunState;
use crate::{Property, Verdict, Violation, When};

pub(crate) const ENTRY: RegistryEntry = RegistryEntry {
    property: Property {
        about: "While a node leads, it never removes or rewrites an entry of its log.",
        relies_on_disks: false,
        is_required: false,
        ..Property::new("leader-append-only", When::Always)
    },
    applies_to: AppliesTo::SystemsThatPromiseIt,
    interest: Interest::ENTRIES,
    source: "Ongaro and Ousterhout 2014, figure 3",
    needs: "`Role`, `Append`, `Truncate`, `Snapshot`",
    build: Build::Once(new_checker::<LeaderAppendOnly>),
};

#[derive(Debug, Default)]
struct LeaderAppendOnly {
    has_appended: bool,
}

impl BuiltInChecker for LeaderAppendOnly {
    fn observe(&mut self, event: &Event, run: &RunState) -> Result<(), Violation> {
        let Some((node, claim)) = event.claim() else { return Ok(()) };
        let node_log = run.log().node(node);
        let Some(led_generation) = node_log.led_generation() else { return Ok(()) };

        // This is the leader's log before the claim.
        let log = &node_log.log;
        let last = log.last();
        let action = match *claim {
            Claim::Append { index, .. } if index <= last => {
                format!("rewrites {index} of its log, which ends at {last}")
            }
            Claim::Truncate { from } if from <= last => {
                format!("truncates its log, which ends at {last}, from {from} on")
            }
            Claim::Snapshot { index, generation, .. }
                if index > last
                    || log.get(index).is_some_and(|entry| entry.generation != generation) =>
            {
                format!("replaces its log, which ends at {last}, with a snapshot through {index}")
            }
            _ => {
                self.has_appended |= matches!(claim, Claim::Append { .. });
                return Ok(());
            }
        };

        let message = format!("{node} leads {led_generation} and {action}");
        Err(Violation::new(event.at, message).because(event))
    }

    fn finish(&mut self, _: Instant, _: &RunState) -> Verdict {
        Verdict::ok_if(self.has_appended, "no leader ever appended to its log")
    }
}

#[cfg(test)]
mod tests {
    use crate::testing::{Script, assert_ok, assert_unknown, assert_violation};

    fn led() -> Script {
        Script::new().append(0, (1, 1), 1).append(0, (2, 1), 2).leader(0, 2).append(0, (3, 2), 3)
    }

    #[test]
    fn a_leader_appends_and_takes_snapshots() {
        let script = led().snapshot(0, (3, 2), 9).append(0, (4, 2), 4);
        let script = script.append(0, (5, 2), 5).snapshot(0, (4, 2), 9).truncate(0, 6);
        assert_ok(&script.check("leader-append-only"));
    }

    #[test]
    fn followers_and_former_leaders_may_truncate() {
        assert_ok(&led().follower(0, 3).truncate(0, 1).check("leader-append-only"));
        let script = led().stop(0).start(0).truncate(0, 2);
        assert_ok(&script.check("leader-append-only"));
    }

    #[test]
    fn a_leader_that_truncates_is_a_violation() {
        let verdict = led().truncate(0, 3).check("leader-append-only");
        assert_violation(&verdict, "truncates its log, which ends at index 3, from index 3 on");
    }

    #[test]
    fn a_leader_that_rewrites_an_entry_is_a_violation() {
        let verdict = led().append(0, (3, 2), 5).check("leader-append-only");
        assert_violation(&verdict, "node#0 leads generation 2 and rewrites index 3");
    }

    #[test]
    fn a_leader_that_installs_a_snapshot_is_a_violation() {
        for entry in [(9, 2), (2, 7)] {
            let verdict = led().snapshot(0, entry, 0).check("leader-append-only");
            assert_violation(&verdict, "replaces its log");
        }
    }

    #[test]
    fn without_a_leader_that_appends_the_verdict_is_unknown() {
        let script = Script::new().append(0, (1, 1), 1).leader(0, 2);
        assert_unknown(&script.check("leader-append-only"), "no leader ever appended");
    }
}
