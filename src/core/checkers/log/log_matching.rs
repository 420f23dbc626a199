//! **Log matching**: if two logs have an entry of the same generation (term in Raft) at the same
//! index, they are equal up to this index.
//!
//! Source: Ongaro and Ousterhout 2014, figure 3. It is enough to compare each entry with all others
//! of its index and generation: the contents must be equal, and so must the generations of the
//! previous entries. By induction, the logs are then equal down to the first entry. Truncated
//! entries are compared too: the leader of a generation creates each of its entries once, after a
//! prefix that never changes.

use elara_base::claim::Claim;
use elara_base::primitives::ids::{Generation, LogIndex, NodeId};
use elara_base::primitives::time::Instant;
use elara_base::trace::{Event, Interest, Moment};

use crate::checker_set::BuiltInChecker;
use crate::log::logs::{LogEntry, ReplicatedLog};
use crate::log::window::IndexWindow;
use crate::registry::{AppliesTo, Build, RegistryEntry, new_checker};
use crate::run_state::RunState;
use crate::{Evidence, Property, Verdict, Violation, When};

pub(crate) const ENTRY: RegistryEntry = RegistryEntry {
    property: Property {
        about: "If two logs have an entry of the same generation at the same index, they are equal \
            up to it.",
        is_required: false,
        ..Property::new("log-matching", When::Always)
    },
    applies_to: AppliesTo::SystemsThatPromiseIt,
    interest: Interest::ENTRIES,
    source: "Ongaro and Ousterhout 2014, figure 3",
    needs: "`Append`, `Truncate`, `Snapshot`",
    build: Build::ForEachGroup(new_checker::<LogMatching>),
};

/// The first append of an entry at an index, per generation.
#[derive(Clone, Copy, Debug)]
struct FirstAppend {
    entry: LogEntry,
    /// The generation of the previous entry, if it is known.
    previous: Option<Generation>,
    node: NodeId,
    at: Moment,
}

impl FirstAppend {
    fn evidence(&self, index: LogIndex) -> Evidence {
        let LogEntry { generation, digest } = self.entry;
        Evidence::claimed(self.at, self.node, Claim::Append { index, generation, digest })
    }
}

#[derive(Debug, Default)]
struct LogMatching {
    /// The first append of each generation at each index. There is rarely more than one.
    appends: IndexWindow<Vec<FirstAppend>>,
    has_compared: bool,
}

impl LogMatching {
    /// Compares an append with the first one of the same index and generation. Their contents must
    /// be equal, and so must the generations of their previous entries, where both are known.
    fn on_append(
        &mut self,
        index: LogIndex,
        new: FirstAppend,
        log: &ReplicatedLog,
    ) -> Result<(), Violation> {
        let Some(appends) = self.appends.get_mut(index) else {
            self.appends.set(index, vec![new], log.floor);
            return Ok(());
        };
        let has_same_generation =
            |earlier: &&mut FirstAppend| earlier.entry.generation == new.entry.generation;
        let Some(earlier) = appends.iter_mut().find(has_same_generation) else {
            appends.push(new);
            return Ok(());
        };

        self.has_compared |= earlier.node != new.node;
        let previous_matches =
            earlier.previous.zip(new.previous).is_none_or(|(one, other)| one == other);
        if earlier.entry == new.entry && previous_matches {
            earlier.previous = earlier.previous.or(new.previous);
            return Ok(());
        }

        let message = format!(
            "the logs of {} and {} both have an entry of {} at {index}, but differ up to it",
            earlier.node, new.node, new.entry.generation
        );
        let violation = Violation::new(new.at, message);
        Err(match first_difference(log, index, earlier, &new) {
            Some((first, earlier_entry, new_entry)) => {
                let evidence = |append: &FirstAppend, LogEntry { generation, digest }| {
                    let text =
                        format_args!("has an entry of {generation} ({digest:#018x}) at {first}");
                    Evidence::new(append.at, append.node, text)
                };
                violation.because_both(evidence(earlier, earlier_entry), evidence(&new, new_entry))
            }
            None => violation.because(earlier.evidence(index)).because(new.evidence(index)),
        })
    }
}

/// The first index at which two logs that should match differ, with the entry of each there.
/// `one` and `other` are their appends at the index `last`. `None` if the logs differ only in
/// entries that one of them no longer has.
fn first_difference(
    log: &ReplicatedLog,
    last: LogIndex,
    one: &FirstAppend,
    other: &FirstAppend,
) -> Option<(LogIndex, LogEntry, LogEntry)> {
    let other_log = &log.node(other.node).log;
    let before_last = log.node(one.node).log.entries().take_while(|(index, _)| *index < last);
    for (index, entry) in before_last {
        if let Some(other_entry) = other_log.get(index)
            && entry != other_entry
        {
            return Some((index, *entry, *other_entry));
        }
    }

    (one.entry != other.entry).then_some((last, one.entry, other.entry))
}

impl BuiltInChecker for LogMatching {
    fn observe(&mut self, event: &Event, run: &RunState) -> Result<(), Violation> {
        let Some((node, &Claim::Append { index, generation, digest })) = event.claim() else {
            return Ok(());
        };

        let claimed = &run.log().node(node).log;
        if index > claimed.last().next() {
            let message = format!("{node} appends {index}, but its log ends at {}", claimed.last());
            return Err(Violation::new(event.at, message).because(event));
        }

        let entry = LogEntry { generation, digest };
        let previous = claimed.generation(index.previous());
        self.on_append(index, FirstAppend { entry, previous, node, at: event.moment() }, run.log())
    }

    fn finish(&mut self, _: Instant, _: &RunState) -> Verdict {
        Verdict::ok_if(
            self.has_compared,
            "no two nodes ever appended an entry of the same generation at the same index",
        )
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::testing::{Script, assert_ok, assert_unknown, assert_violation};

    /// Nodes 0 and 1 both append these entries, each `(index, generation, digest)`.
    fn both(entries: &[(u64, u64, u64)]) -> Script {
        entries.iter().fold(Script::new(), |script, &(index, generation, digest)| {
            script.append(0, (index, generation), digest).append(1, (index, generation), digest)
        })
    }

    #[test]
    fn logs_may_differ_from_an_entry_of_another_generation_on() {
        let script = both(&[(1, 1, 11), (2, 1, 12)]).append(0, (3, 1), 13).append(1, (3, 2), 23);
        assert_ok(&script.check("log-matching"));
    }

    #[test]
    fn two_entries_of_one_generation_at_one_index_are_a_violation() {
        let script = both(&[(1, 1, 11)]).append(0, (2, 1), 12).append(1, (2, 1), 99);
        let verdict = script.check("log-matching");
        assert_violation(&verdict, "both have an entry of generation 1 at index 2");
        assert_violation(&verdict, ") at index 2");
    }

    #[test]
    fn a_common_entry_after_different_prefixes_is_a_violation() {
        // A follower that does not compare the previous entry has this bug.
        let script = Script::new()
            .append(0, (1, 1), 11)
            .append(1, (1, 2), 21)
            .append(1, (2, 2), 22)
            .append(0, (2, 2), 22);
        let verdict = script.check("log-matching");
        assert_violation(&verdict, "has an entry of generation 2");
    }

    #[test]
    fn a_truncated_entry_is_still_compared() {
        let script = both(&[(1, 1, 11)]).append(0, (2, 1), 12).truncate(0, 2).append(1, (2, 1), 13);
        assert_violation(&script.check("log-matching"), "at index 2");
    }

    #[test]
    fn a_log_continues_with_the_history_of_its_snapshot() {
        let entries = [(1, 1, 11), (2, 1, 12), (3, 1, 13)];
        let installed = both(&entries).snapshot(2, (3, 1), 7).append(0, (4, 1), 14);
        assert_ok(&installed.clone().append(2, (4, 1), 14).check("log-matching"));

        let verdict = installed.append(2, (4, 1), 15).check("log-matching");
        assert_violation(&verdict, "at index 4");
    }

    #[test]
    fn a_log_without_a_history_adopts_that_of_a_shared_entry() {
        let script = Script::new()
            .snapshot(2, (1, 1), 7)
            .append(2, (2, 1), 12)
            .append(0, (1, 1), 11)
            .append(0, (2, 1), 12)
            .append(2, (3, 1), 13);
        assert_ok(&script.clone().append(0, (3, 1), 13).check("log-matching"));

        let verdict = script.append(0, (3, 1), 14).check("log-matching");
        assert_violation(&verdict, "at index 3");
    }

    #[test]
    fn a_known_history_is_compared_at_later_entries() {
        // Node 1 has another entry at index 2, and the same at index 3.
        let other = both(&[(1, 1, 11)]).truncate(1, 1).append(1, (1, 1), 11).append(1, (2, 9), 99);
        let other = other.append(0, (2, 1), 12);
        let adopted = other.clone().snapshot(2, (1, 1), 7).append(2, (2, 1), 12);
        for based in [adopted, other.snapshot(2, (2, 1), 7)] {
            let script = based.append(2, (3, 2), 13);
            let verdict = script.append(1, (3, 2), 13).check("log-matching");
            assert_violation(&verdict, "of generation 2 at index 3, but differ up to it");
        }

        // Node 3 learns its history only from the entry at index 2, and passes it on.
        let unknown = Script::new().snapshot(3, (1, 1), 7).append(0, (1, 1), 11);
        let learned = unknown.append(0, (2, 1), 12).append(3, (2, 1), 12).append(3, (3, 2), 13);
        let other = learned.append(1, (1, 1), 11).append(1, (2, 9), 99).append(1, (3, 2), 13);
        assert_violation(&other.check("log-matching"), ") at index 2");
    }

    #[test]
    fn a_history_that_becomes_known_later_is_compared() {
        // Node 2 appends the entry first. Node 0 has it too, and reveals the entry before it.
        let learned = Script::new().snapshot(2, (1, 1), 7).append(2, (2, 1), 12);
        let learned = learned.append(0, (1, 1), 11).append(0, (2, 1), 12);
        let other = learned.append(1, (1, 9), 99).append(1, (2, 1), 12);
        assert_violation(&other.check("log-matching"), "of generation 1 at index 2, but differ");
    }

    #[test]
    fn an_older_snapshot_reveals_no_history() {
        let entries = [(1, 1, 11), (2, 1, 12), (3, 1, 13)];
        let script = both(&entries).start(0).start(1);
        let script = script.snapshot(2, (5, 1), 7).snapshot(2, (3, 1), 7);
        let script = script.append(2, (6, 1), 16).append(0, (4, 1), 14).append(0, (5, 1), 15);
        assert_ok(&script.append(0, (6, 1), 16).check("log-matching"));
    }

    #[test]
    fn a_restarted_node_is_compared_with_its_previous_log() {
        let script = both(&[(1, 1, 11)]).stop(0).start(0).recovering(0);
        assert_ok(&script.clone().append(0, (1, 1), 11).check("log-matching"));
        assert_violation(&script.append(0, (1, 1), 12).check("log-matching"), "at index 1");
    }

    #[test]
    fn a_gap_is_a_violation() {
        let verdict = both(&[(1, 1, 11)]).append(0, (3, 1), 13).check("log-matching");
        assert_violation(&verdict, "appends index 3, but its log ends at index 1");
    }

    #[test]
    fn a_single_log_cannot_be_compared() {
        let script = Script::new().append(0, (1, 1), 11).append(0, (2, 1), 12);
        assert_unknown(&script.check("log-matching"), "no two nodes");
    }

    #[test]
    fn entries_in_all_snapshots_are_forgotten() {
        let mut checker = LogMatching::default();
        let mut script = Script::new().start(0).start(1);
        for index in 1..=1000 {
            script = script.append(0, (index, 1), index).append(1, (index, 1), index);
            if index % 10 == 0 {
                script = script.snapshot(0, (index, 1), 0).snapshot(1, (index, 1), 0);
            }
        }

        script.append(0, (1001, 1), 1001).pass_to(&mut checker);
        assert!(checker.appends.iter().map(|(index, _)| index).eq([LogIndex(1001)]));
    }
}
