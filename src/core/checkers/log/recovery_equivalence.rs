//! **Recovery equivalence**: a restarted node recovers all durable entries, perhaps some that were
//! not durable yet, but none that never existed. Its state is the one that results from a replay of
//! that log.
//!
//! The checker compares three things at each `Recovered`:
//!
//! 1. Every entry that was durable before the stop is in the log, or a snapshot covers it.
//! 2. Every other entry was once appended at that index, by any node. There is one exception,
//!    because power may fail after a write has reached the disk and before the node claims it. An
//!    unknown entry is allowed if it comes after the last entry that the node claimed before it
//!    stopped, and if its generation is not lower than that entry's.
//! 3. The state after the last applied index equals the state of every other node after the same
//!    index.
//!
//! It is also a violation if a node gives up recovering durable entries in the recovery phase and
//! does not restart, unless its disk may have lost synced data.
//!
//! If a recovery is interrupted, the next complete one is compared with the log as it was before
//! the interrupted one: recovering twice must give the same result as recovering once. Source:
//! Mohan et al., *ARIES*, 1992, section 1.1.

use elara_base::claim::Claim;
use elara_base::primitives::ids::{LogIndex, NodeId};
use elara_base::primitives::time::Instant;
use elara_base::trace::{Event, Fact, Interest, Stop};

use crate::checker_set::BuiltInChecker;
use crate::log::logs::{ClaimedLog, FirstClaim, LogEntry, ReplicatedLog};
use crate::log::window::IndexWindow;
use crate::registry::{AppliesTo, Build, RegistryEntry, new_checker};
use crate::run_state::RunState;
use crate::{Evidence, Property, Verdict, Violation, When};

pub(crate) const ENTRY: RegistryEntry = RegistryEntry {
    property: Property {
        about: "A restarted node finds what was durable, and the state that follows from it.",
        is_required: false,
        ..Property::new("recovery-equivalence", When::Always)
    },
    applies_to: AppliesTo::EverySystem,
    interest: Interest::ENTRIES,
    source: "Mohan et al. 1992, section 1.1",
    needs: "`Append`, `Durable`, `Recovering`, `Recovered`",
    build: Build::ForEachGroup(new_checker::<RecoveryEquivalence>),
};

#[derive(Debug, Default)]
struct RecoveryEquivalence {
    /// The entries that were ever appended at each index. There is rarely more than one.
    appended: IndexWindow<Vec<LogEntry>>,
    /// Whether a node with durable entries has recovered.
    has_recovered: bool,
}

/// The message of a violation, and the fact that proves it.
type Problem = (String, Evidence);

impl RecoveryEquivalence {
    /// Remembers that `entry` was appended at `index`. A new index evicts those through `floor`.
    fn record_append(&mut self, index: LogIndex, entry: LogEntry, floor: LogIndex) {
        match self.appended.get_mut(index) {
            None => self.appended.set(index, vec![entry], floor),
            Some(entries) if entries.contains(&entry) => {}
            Some(entries) => entries.push(entry),
        }
    }

    /// Compares the log and the state that a node has recovered with those before its restart.
    /// `last`, `applied` and `state` are the fields of its `Recovered` claim.
    fn recovery_problem(
        &self,
        node: NodeId,
        last: LogIndex,
        applied: LogIndex,
        state: u64,
        log: &ReplicatedLog,
    ) -> Option<Problem> {
        let node_log = log.node(node);
        let empty = ClaimedLog::default();
        let before = node_log.before_restart.as_ref().unwrap_or(&empty);
        let found = &node_log.log;

        missing_entry(node, before, found)
            .or_else(|| self.invented_entry(node, before, found))
            .or_else(|| wrong_end(node, found, last))
            .or_else(|| different_state(node, applied, state, log))
    }

    /// The first recovered entry that no node ever appended.
    fn invented_entry(
        &self,
        node: NodeId,
        before: &ClaimedLog,
        found: &ClaimedLog,
    ) -> Option<Problem> {
        let is_invented = |(index, new): &(LogIndex, &LogEntry)| {
            // Power may have failed after the write and before the claim.
            let may_be_unclaimed =
                *index > before.last() && new.generation >= before.last_generation();
            let is_unknown = match self.appended.get(*index) {
                Some(entries) => !entries.contains(new),
                // An earlier index may have been evicted, so its entry counts as known.
                None => *index > self.appended.last(),
            };
            is_unknown && !may_be_unclaimed
        };
        let (index, new) = found.entries().find(is_invented)?;

        let message = format!(
            "{node} recovered {} at {index}, which no node ever appended there",
            describe(new)
        );
        Some((message, format!("the log of {node} ended at {} before", before.last()).into()))
    }
}

/// The recovered state, if it differs from the first one that was claimed after the same index.
fn different_state(
    node: NodeId,
    applied: LogIndex,
    state: u64,
    log: &ReplicatedLog,
) -> Option<Problem> {
    let FirstClaim { digest: expected, node: other, at, .. } = *log.states.get(&applied)?;
    if expected == state {
        return None;
    }

    let message = format!("{node} recovered another state after {applied} than {other} had");
    let text = format_args!(
        "has the state {expected:#018x} after {applied}; that of {node} is now {state:#018x}"
    );
    Some((message, Evidence::new(at, other, text)))
}

/// The first entry that was durable in the log `before` the restart, and is missing from the log
/// that the node has `found`, unless a snapshot has replaced the log. The `base` of a log is the
/// last index that its snapshot covers.
fn missing_entry(node: NodeId, before: &ClaimedLog, found: &ClaimedLog) -> Option<Problem> {
    if is_replaced_by_snapshot(before, found) {
        return None;
    }

    let was_durable = || {
        format!(
            "when {node} stopped, its log was durable through {}, and its snapshot ended at {}",
            before.durable, before.base
        )
    };
    if found.last() < before.durable {
        let message = format!(
            "{node} recovered its log through {}, but had reported it as durable through {}",
            found.last(),
            before.durable
        );
        return Some((message, was_durable().into()));
    }

    let mut durable = before.entries().take_while(|(index, _)| *index <= before.durable);
    let (index, old) = durable.find(|(index, old)| !found.holds(*index, **old))?;
    let new = found.get(index).map_or_else(|| "nothing".to_owned(), describe);
    let message = format!("{node} recovered {new} at {index}, where {} was durable", describe(old));
    Some((message, was_durable().into()))
}

/// Whether the node installed a snapshot that conflicts with its old log (another generation at the
/// snapshot's last index), which discards the whole log. Power failed before the node could claim
/// the snapshot.
fn is_replaced_by_snapshot(before: &ClaimedLog, found: &ClaimedLog) -> bool {
    let old = before.get(found.base);
    old.is_some_and(|old| Some(old.generation) != found.base_generation)
}

fn describe(entry: &LogEntry) -> String {
    format!("an entry of {} ({:#018x})", entry.generation, entry.digest)
}

/// The claimed end of the recovered log, if the log ends elsewhere.
fn wrong_end(node: NodeId, found: &ClaimedLog, last: LogIndex) -> Option<Problem> {
    if found.last() == last {
        return None;
    }

    let message = format!("{node} claims that it recovered its log through {last}");
    Some((message, format!("the log that {node} found ends at {}", found.last()).into()))
}

impl BuiltInChecker for RecoveryEquivalence {
    fn observe(&mut self, event: &Event, run: &RunState) -> Result<(), Violation> {
        let Some((node, claim)) = event.claim() else { return Ok(()) };
        let log = run.log();

        match *claim {
            // A suspect disk may have lost synced data, which is not the node's fault.
            Claim::Recovered { last, applied, state } if !log.node(node).has_suspect_disk => {
                let node_log = log.node(node);
                let before = node_log.before_restart.as_ref();
                self.has_recovered |= before.is_some_and(|before| before.durable > LogIndex(0));

                let problem = self.recovery_problem(node, last, applied, state, log);
                if let Some((message, evidence)) = problem {
                    let violation = Violation::new(event.at, message).because_both(evidence, event);
                    return Err(violation.blaming(event.moment()));
                }

                for (index, entry) in node_log.log.entries() {
                    self.record_append(index, *entry, log.floor);
                }
            }

            Claim::Append { index, generation, digest } if !log.node(node).is_recovering() => {
                self.record_append(index, LogEntry { generation, digest }, log.floor);
            }
            _ => {}
        }
        Ok(())
    }

    /// Fails if a node has given up recovering durable entries from a sound disk.
    fn finish(&mut self, end: Instant, run: &RunState) -> Verdict {
        for (node, node_log) in run.log().nodes() {
            let Some((at, reason)) = node_log.failed_recovery else { continue };
            let Some(ClaimedLog { durable, .. }) = node_log.before_restart else { continue };
            if node_log.has_suspect_disk || durable == LogIndex(0) {
                continue;
            }

            let message =
                format!("{node} gives up recovering its log, which was durable through {durable}");
            let evidence = Evidence::of(at, node, Fact::Stopped(Stop::Exit(reason)));
            return Verdict::Violation(Violation::new(end, message).because(evidence));
        }

        Verdict::ok_if(self.has_recovered, "no node with durable entries was restarted")
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::testing::{Script, assert_ok, assert_unknown, assert_violation};

    const NAME: &str = "recovery-equivalence";

    /// Two durable entries and one that is not; then power fails, and the node starts to recover.
    fn stopped() -> Script {
        Script::new()
            .append(0, (1, 1), 11)
            .append(0, (2, 1), 12)
            .durable(0, 2)
            .append(0, (3, 1), 13)
            .stop(0)
            .start(0)
            .recovering(0)
    }

    #[test]
    fn durable_entries_are_recovered_and_the_others_may_be() {
        let short = stopped().append(0, (1, 1), 11).append(0, (2, 1), 12);
        assert_ok(&short.clone().recovered(0, 2, (0, 0)).check(NAME));
        let long = short.append(0, (3, 1), 13).recovered(0, 3, (0, 0));
        assert_ok(&long.check(NAME));
    }

    #[test]
    fn a_missing_durable_entry_is_a_violation() {
        let verdict = stopped().append(0, (1, 1), 11).recovered(0, 1, (0, 0)).check(NAME);
        assert_violation(
            &verdict,
            "recovered its log through index 1, but had reported it as durable",
        );
    }

    #[test]
    fn a_node_that_gives_up_recovering_durable_entries_is_a_violation() {
        let fails = stopped().exit(0, "the disk failed");
        assert_unknown(&fails.check(NAME), "no node with durable entries");

        let recovery = stopped().recovery_phase();
        let gives_up = recovery.append(0, (1, 1), 11).exit(0, "a record is missing");
        let expected = "node#0 gives up recovering its log, which was durable through index 2";
        assert_violation(&gives_up.check(NAME), expected);

        let again = gives_up.clone().start(0).recovering(0);
        assert_unknown(&again.check(NAME), "no node with durable entries");
        let whole = again.append(0, (1, 1), 11).append(0, (2, 1), 12).recovered(0, 2, (0, 0));
        assert_ok(&whole.check(NAME));

        assert_unknown(&gives_up.disk_suspect(0).check(NAME), "no node with durable entries");
    }

    #[test]
    fn a_changed_durable_entry_is_a_violation() {
        let script = stopped().append(0, (1, 1), 11).append(0, (2, 1), 99);
        let verdict = script.recovered(0, 2, (0, 0)).check(NAME);
        assert_violation(&verdict, "at index 2, where an entry of generation 1 (0x00000");

        let known = Script::new().append(1, (1, 1), 11).append(1, (2, 0), 22);
        let script = known.append(0, (1, 1), 11).append(0, (2, 1), 12).durable(0, 2).stop(0);
        let script = script.recovering(0).append(0, (1, 1), 11).append(0, (2, 0), 22);
        let verdict = script.recovered(0, 2, (0, 0)).check(NAME);
        assert_violation(&verdict, "at index 2, where an entry of generation 1 (0x00000");
    }

    #[test]
    fn an_entry_that_no_node_appended_is_a_violation() {
        let script = stopped().append(0, (1, 1), 11).append(0, (2, 1), 12).append(0, (3, 1), 99);
        let verdict = script.recovered(0, 3, (0, 0)).check(NAME);
        assert_violation(&verdict, "at index 3, which no node ever appended there");
    }

    #[test]
    fn an_unknown_entry_beyond_the_old_end_must_not_be_of_an_older_generation() {
        let whole = |script: Script| {
            script.append(0, (1, 1), 11).append(0, (2, 1), 12).append(0, (3, 1), 13)
        };
        let newer = whole(stopped()).append(0, (4, 1), 14).recovered(0, 4, (0, 0));
        assert_ok(&newer.check(NAME));

        // From then on it is an ordinary entry.
        let again = whole(newer.stop(0).start(0).recovering(0)).append(0, (4, 1), 14);
        assert_ok(&again.recovered(0, 4, (0, 0)).check(NAME));

        let older = whole(stopped()).append(0, (4, 0), 14).recovered(0, 4, (0, 0));
        assert_violation(&older.check(NAME), "at index 4, which no node ever appended");
    }

    #[test]
    fn a_truncated_entry_may_come_back() {
        let script = Script::new()
            .append(0, (1, 1), 11)
            .append(0, (2, 1), 12)
            .durable(0, 2)
            .truncate(0, 2)
            .append(0, (2, 2), 22)
            .stop(0)
            .start(0)
            .recovering(0)
            .append(0, (1, 1), 11)
            .append(0, (2, 1), 12)
            .recovered(0, 2, (0, 0));
        assert_ok(&script.check(NAME));
    }

    #[test]
    fn an_interrupted_recovery_does_not_excuse_a_loss() {
        let script = stopped().append(0, (1, 1), 11).stop(0).start(0).recovering(0);
        let verdict = script.append(0, (1, 1), 11).recovered(0, 1, (0, 0)).check(NAME);
        assert_violation(&verdict, "but had reported it as durable through index 2");
    }

    #[test]
    fn a_snapshot_covers_durable_entries_and_is_itself_durable() {
        let covered = stopped().snapshot(0, (2, 1), 7).recovered(0, 2, (2, 7));
        assert_ok(&covered.check(NAME));
        let script = covered.stop(0).start(0).recovering(0).recovered(0, 0, (0, 0));
        assert_violation(&script.check(NAME), "durable through index 2");
    }

    #[test]
    fn an_installed_snapshot_of_another_history_replaces_the_log() {
        // The log had a durable entry of generation 1 at index 2, and one after it.
        let script = stopped().stop(0).append(0, (1, 1), 11).append(0, (2, 1), 12);
        let script = script.append(0, (3, 1), 13).durable(0, 3).recovered(0, 3, (0, 0));
        let again = script.stop(0).start(0).recovering(0);

        let other = again.clone().snapshot(0, (2, 5), 7).recovered(0, 2, (2, 7));
        assert_ok(&other.check(NAME));
        let same = again.snapshot(0, (2, 1), 7).recovered(0, 2, (2, 7));
        assert_violation(&same.check(NAME), "durable through index 3");
    }

    #[test]
    fn a_state_that_differs_from_other_nodes_is_a_violation() {
        let script = stopped().snapshot(1, (2, 1), 7).append(0, (1, 1), 11).append(0, (2, 1), 12);
        assert_ok(&script.clone().recovered(0, 2, (2, 7)).check(NAME));
        let verdict = script.recovered(0, 2, (2, 8)).check(NAME);
        assert_violation(&verdict, "another state after index 2 than node#1 had");
    }

    #[test]
    fn later_recoveries_must_reach_the_same_state() {
        let recovers = |script: Script, node, state| {
            let script = script.append(node, (1, 1), 11).durable(node, 1).stop(node).start(node);
            script.recovering(node).append(node, (1, 1), 11).recovered(node, 1, (1, state))
        };

        let first = recovers(Script::new(), 0, 7);
        assert_ok(&recovers(first.clone(), 1, 7).check(NAME));
        let expected = "node#1 recovered another state after index 1 than node#0 had";
        assert_violation(&recovers(first, 1, 8).check(NAME), expected);
    }

    #[test]
    fn a_snapshot_in_an_interrupted_recovery_proves_no_state() {
        let script = stopped().snapshot(0, (2, 1), 8).stop(0).start(0).recovering(0);
        let script = script.snapshot(0, (2, 1), 7).recovered(0, 2, (2, 7));
        assert_ok(&script.check(NAME));
    }

    #[test]
    fn entries_that_another_node_appended_are_known() {
        let script = stopped().append(1, (1, 1), 11).append(1, (2, 1), 12).append(1, (3, 0), 33);
        let script = script.append(0, (1, 1), 11).append(0, (2, 1), 12).append(0, (3, 0), 33);
        assert_ok(&script.recovered(0, 3, (0, 0)).check(NAME));
    }

    #[test]
    fn forgotten_entries_cause_no_violation() {
        let script =
            Script::new().start(0).append(0, (1, 1), 11).append(0, (2, 1), 12).durable(0, 2);
        let script = script.snapshot(0, (2, 1), 7).stop(0).start(0).recovering(0);
        let script = script.append(0, (1, 1), 11).append(0, (2, 1), 12).recovered(0, 2, (2, 7));
        assert_ok(&script.check(NAME));
    }

    #[test]
    fn a_suspect_disk_proves_nothing() {
        let script = stopped().disk_suspect(0).append(0, (1, 1), 11).recovered(0, 1, (0, 0));
        assert_unknown(&script.check(NAME), "no node with durable entries");
    }

    #[test]
    fn snapshots_bound_the_memory() {
        let mut checker = RecoveryEquivalence::default();
        let mut script = Script::new().start(0).start(1);
        let count = 2000;
        for index in 1..=count {
            script = script.append(0, (index, 1), index).append(1, (index, 1), index);
            script = script.snapshot(0, (index, 1), index);
        }

        let script = script.snapshot(1, (count - 1, 1), count - 1);
        script.append(0, (count + 1, 1), 1).pass_to(&mut checker);
        let kept: Vec<_> = checker.appended.iter().collect();
        assert_eq!(kept.len(), 2, "the entries that are not in both snapshots");
        assert_eq!(kept[0].1.len(), 1, "both nodes have appended the same");
    }

    #[test]
    fn the_claimed_end_must_match_the_recovered_log() {
        let script = stopped().append(0, (1, 1), 11).append(0, (2, 1), 12).recovered(0, 5, (0, 0));
        assert_violation(&script.check(NAME), "claims that it recovered its log through index 5");
    }

    #[test]
    fn a_replaced_disk_may_be_empty() {
        let script = Script::new().append(0, (1, 1), 11).durable(0, 1).stop(0).wipe(0).start(0);
        let script = script.recovering(0).recovered(0, 0, (0, 0));
        assert_unknown(&script.check(NAME), "no node with durable entries");
    }

    #[test]
    fn a_first_start_is_not_a_recovery() {
        let script = Script::new().start(0).recovering(0).recovered(0, 0, (0, 0));
        assert_unknown(&script.check(NAME), "no node with durable entries");
    }
}
