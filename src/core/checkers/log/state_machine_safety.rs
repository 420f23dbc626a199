//! **State machine safety**: no index is applied with two different digests, on any node, in any
//! incarnation.
//!
//! Source: Ongaro and Ousterhout 2014, figure 3. Two related rules are checked too: a node applies
//! the log in order and without gaps, and nodes that have applied the same prefix are in the same
//! state (Schneider 1990, *Implementing Fault-Tolerant Services Using the State Machine Approach*,
//! section 2).

use elara_base::claim::Claim;
use elara_base::primitives::ids::LogIndex;
use elara_base::primitives::time::Instant;
use elara_base::trace::{Event, Interest};

use crate::checker_set::BuiltInChecker;
use crate::registry::{AppliesTo, Build, RegistryEntry, new_checker};
use crate::run_state::RunState;
use crate::{Evidence, Property, Verdict, Violation, When};

pub(crate) const ENTRY: RegistryEntry = RegistryEntry {
    property: Property {
        about: "No index is applied with two different entries, on any node, in any incarnation.",
        is_required: false,
        ..Property::new("state-machine-safety", When::Always)
    },
    applies_to: AppliesTo::EverySystem,
    interest: Interest::APPLIED.and(Interest::ENTRIES),
    source: "Ongaro and Ousterhout 2014, figure 3; Schneider 1990, section 2",
    needs: "`Apply`; `Snapshot` and `Recovered`, if there are snapshots",
    build: Build::Once(new_checker::<StateMachineSafety>),
};

#[derive(Debug, Default)]
struct StateMachineSafety {
    has_applied: bool,
}

impl BuiltInChecker for StateMachineSafety {
    fn observe(&mut self, event: &Event, run: &RunState) -> Result<(), Violation> {
        let Some((node, claim)) = event.claim() else { return Ok(()) };
        let log = run.log();

        match *claim {
            Claim::Apply { index, digest, .. } => {
                self.has_applied = true;
                if let Some(last_applied) = log.node(node).applied
                    && index != last_applied.next()
                {
                    let message = format!("{node} applies {index} after {last_applied}");
                    return Err(Violation::new(event.at, message).because(event));
                }

                // Compare with the first claim of any node about this index.
                let Some(first) = log.applied.get(index) else {
                    if !log.ever_applied.contradict(index, digest) {
                        return Ok(());
                    }
                    let message =
                        format!("{node} applies another entry at {index} than was applied before");
                    return Err(Violation::new(event.at, message).because(event));
                };
                if first.digest == digest {
                    return Ok(());
                }

                let message =
                    format!("{} and {node} applied different entries at {index}", first.node);
                let applied = Claim::Apply { index, digest: first.digest, request: first.request };
                let earlier = Evidence::claimed(first.at, first.node, applied);
                Err(Violation::new(event.at, message).because_both(earlier, event))
            }
            Claim::Snapshot { index, state, .. }
            | Claim::Recovered { applied: index, state, .. }
                if index > LogIndex(0) =>
            {
                let Some(first) = log.states.get(&index) else { return Ok(()) };
                if first.digest == state {
                    return Ok(());
                }

                let message = if first.node == node {
                    format!("{node} has two different states after {index}")
                } else {
                    format!("{} and {node} are in different states after {index}", first.node)
                };
                let state_evidence = |at, node, state: u64| {
                    let text = format_args!("has the state {state:#018x} after {index}");
                    Evidence::new(at, node, text)
                };
                let earlier = state_evidence(first.at, first.node, first.digest);
                let later = state_evidence(event.moment(), node, state);
                Err(Violation::new(event.at, message).because_both(earlier, later))
            }
            _ => Ok(()),
        }
    }

    fn finish(&mut self, _: Instant, _: &RunState) -> Verdict {
        Verdict::ok_if(self.has_applied, "no node ever applied an entry")
    }
}

#[cfg(test)]
mod tests {
    use crate::testing::{Script, assert_ok, assert_unknown, assert_violation};

    const NAME: &str = "state-machine-safety";

    #[test]
    fn equal_entries_are_safe_across_nodes_and_restarts() {
        let script = Script::new()
            .apply(0, 1, 11)
            .apply(1, 1, 11)
            .apply(0, 2, 12)
            .snapshot(0, (1, 1), 7)
            .stop(0)
            .start(0)
            .recovering(0)
            .snapshot(0, (1, 1), 7)
            .recovered(0, 2, (1, 7))
            .apply(0, 2, 12)
            .snapshot(1, (1, 1), 7);
        assert_ok(&script.check(NAME));
    }

    #[test]
    fn two_entries_at_one_index_are_a_violation() {
        let script = Script::new().apply(0, 1, 11).apply(0, 2, 12).apply(1, 1, 11).apply(1, 2, 99);
        let verdict = script.check(NAME);
        assert_violation(&verdict, "node#0 and node#1 applied different entries at index 2");
        assert_violation(&verdict, "node#0 applies index 2 (0x000000000000000c)");
    }

    #[test]
    fn a_node_that_applies_another_entry_after_a_restart_is_a_violation() {
        let script = Script::new().apply(0, 1, 11).stop(0).start(0).apply(0, 1, 12);
        assert_violation(&script.check(NAME), "node#0 and node#0 applied different entries");
    }

    #[test]
    fn a_skipped_entry_is_a_violation_unless_a_snapshot_covers_it() {
        let script = Script::new().apply(0, 1, 11);
        assert_violation(&script.clone().apply(0, 3, 13).check(NAME), "index 3 after index 1");
        assert_violation(&script.clone().apply(0, 1, 11).check(NAME), "index 1 after index 1");
        assert_ok(&script.snapshot(0, (2, 1), 7).apply(0, 3, 13).check(NAME));
    }

    #[test]
    fn a_node_continues_after_its_recovered_state() {
        let script = Script::new().apply(0, 1, 11).stop(0).start(0).recovering(0);
        let recovered = script.recovered(0, 1, (1, 7));
        assert_ok(&recovered.clone().apply(0, 2, 12).check(NAME));

        let verdict = recovered.apply(0, 3, 13).check(NAME);
        assert_violation(&verdict, "node#0 applies index 3 after index 1");
    }

    #[test]
    fn different_states_after_the_same_index_are_a_violation() {
        let script = Script::new().apply(0, 1, 11).snapshot(0, (1, 1), 7);
        let verdict = script.clone().snapshot(1, (1, 1), 8).check(NAME);
        assert_violation(&verdict, "node#0 and node#1 are in different states after index 1");

        let verdict = script.recovered(2, 1, (1, 8)).check(NAME);
        assert_violation(&verdict, "node#0 and node#2 are in different states after index 1");
    }

    #[test]
    fn without_applied_entries_the_verdict_is_unknown() {
        let script = Script::new().append(0, (1, 1), 11).snapshot(0, (1, 1), 7);
        assert_unknown(&script.check(NAME), "no node ever applied");
    }

    #[test]
    fn entries_and_states_are_compared_after_many_snapshots() {
        let script = (1..=2_000).fold(Script::new().start(0), |script, index| {
            script.apply(0, index, index).snapshot(0, (index, 1), index)
        });
        assert_ok(&script.clone().apply(1, 1, 1).snapshot(1, (1, 1), 1).check(NAME));

        let verdict = script.clone().apply(1, 1, 1 + (1 << 32)).check(NAME);
        assert_violation(&verdict, "node#1 applies another entry at index 1");
        let verdict = script.snapshot(1, (1, 1), 2).check(NAME);
        assert_violation(&verdict, "are in different states after index 1");
    }
}
