//! **No dirty read**: an entry that was shown to a reader as committed stays in the committed
//! prefix.
//!
//! A node shows readers the entries up to its high-water mark. If it shows more, the next leader
//! may lack the entry, and a later reader finds another one there, or none. Source: Adya 1999,
//! chapter 4 (G1a, of transactions); Kreps, Narkhede and Rao 2011 (Kafka), and Junqueira, Reed and
//! Serafini 2011 (committed prefixes).
//!
//! Input: `Shown`, for each entry in an answer to a reader, with the high-water mark in the answer.
//! Different entries at one index, and an entry above its own mark, are always violations. A mark
//! below an entry that was shown before is a violation only once the limit of the recovery
//! phase has passed. Not covered: entries that were shown too early but survived
//! (`leader-completeness` checks commits), and entries that no reader requests again.

use elara_base::claim::Claim;
use elara_base::primitives::ids::{LogIndex, NodeId};
use elara_base::primitives::sorted::SortedMap;
use elara_base::primitives::time::Instant;
use elara_base::trace::{Event, Interest, Moment};

use crate::checker_set::BuiltInChecker;
use crate::registry::{AppliesTo, Build, RegistryEntry, new_checker};
use crate::run_state::RunState;
use crate::{Awaited, Evidence, Property, Severity, Verdict, Violation, When};

pub(crate) const ENTRY: RegistryEntry = RegistryEntry {
    property: Property {
        about: "An entry that a reader saw as committed stays in the committed prefix.",
        severity: Severity::WrongAnswer,
        is_required: false,
        ..Property::new("no-dirty-read", When::Always)
    },
    applies_to: AppliesTo::EverySystem,
    interest: Interest::PROTOCOL_CLAIMS,
    source: "Adya 1999, chapter 4; Junqueira, Reed and Serafini 2011",
    needs: "`Shown`",
    build: Build::ForEachGroup(new_checker::<NoDirtyRead>),
};

#[derive(Clone, Copy, Debug)]
struct ShownEntry {
    index: LogIndex,
    digest: u64,
    mark: LogIndex,
    node: NodeId,
    at: Moment,
}

impl ShownEntry {
    fn evidence(&self) -> Evidence {
        let Self { index, digest, mark, node, at } = *self;
        Evidence::claimed(at, node, Claim::Shown { index, digest, mark })
    }
}

#[derive(Debug, Default)]
struct NoDirtyRead {
    entries: SortedMap<LogIndex, ShownEntry>,
    /// The shown entry with the highest index.
    highest: Option<ShownEntry>,
    /// Whether a high-water mark covered all shown entries after the faults.
    is_covered: bool,
}

impl NoDirtyRead {
    /// Checks an entry that a node has shown to a reader. It must not be above the high-water mark
    /// of its answer, and must equal the entry that was first shown at its index. In the end, the
    /// mark must also cover the highest entry that any node has shown.
    fn on_shown(&mut self, entry: ShownEntry, run: &RunState) -> Result<(), Violation> {
        let mark = entry.mark;
        if mark < entry.index {
            let message = format!(
                "{} shows {} as committed, above its own high-water mark, {mark}",
                entry.node, entry.index
            );
            return Err(Violation::new(entry.at, message).because(entry.evidence()));
        }

        let first = *self.entries.entry(entry.index).or_insert(entry);
        if first.digest != entry.digest {
            let message = format!(
                "two readers were shown different entries at {}: a read was dirty",
                entry.index
            );
            let violation = Violation::new(entry.at, message);
            return Err(violation.because_both(first.evidence(), entry.evidence()));
        }

        if self.highest.is_none_or(|highest| highest.index < entry.index) {
            self.highest = Some(entry);
        }
        let Some(highest) = self.highest else { return Ok(()) };
        if highest.index <= mark {
            self.is_covered |= run.recovery.has_begun();
            return Ok(());
        }

        // A mark may lag behind until the node has had time to catch up.
        let is_overdue = run.recovery.limit_passed().is_some_and(|limit| highest.at.at < limit);
        if !is_overdue || run.recovery.is_cut_off(entry.node) {
            return Ok(());
        }

        let message = format!(
            "{} was shown as committed, but on {} the committed prefix ends at {mark} now",
            highest.index, entry.node
        );
        let text = format_args!("reports the high-water mark {mark} to a reader");
        let now = Evidence::new(entry.at, entry.node, text);
        Err(Violation::new(entry.at, message).because_both(highest.evidence(), now))
    }
}

impl BuiltInChecker for NoDirtyRead {
    fn observe(&mut self, event: &Event, run: &RunState) -> Result<(), Violation> {
        let Some((node, &Claim::Shown { index, digest, mark })) = event.claim() else {
            return Ok(());
        };
        self.on_shown(ShownEntry { index, digest, mark, node, at: event.moment() }, run)
    }

    /// Keeps the recovery phase going until a reader gets a mark that covers all shown entries.
    fn awaits(&self, _: Instant, _: &RunState) -> Option<Awaited> {
        (self.highest.is_some() && !self.is_covered).then_some(Awaited::Nodes)
    }

    fn finish(&mut self, _: Instant, _: &RunState) -> Verdict {
        match self.highest {
            None => Verdict::Vacuous("no node ever showed an entry to a reader".into()),
            Some(_) if self.is_covered => Verdict::Ok,
            Some(highest) => Verdict::Unknown(format!(
                "{} was shown, but after the faults no reader got a high-water mark that covers it",
                highest.index
            )),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::CheckerOptions;
    use crate::testing::{Script, assert_ok, assert_unknown, assert_violation};

    const NAME: &str = "no-dirty-read";

    fn check(script: &Script) -> Verdict {
        script.check(NAME)
    }

    /// Node 0 shows two entries.
    fn shown() -> Script {
        Script::new().shown(0, (1, 11), 1).shown(0, (2, 12), 2)
    }

    #[test]
    fn a_growing_prefix_has_no_dirty_read() {
        let script = shown().shown(1, (1, 11), 1).at(100).recovery_phase();
        assert_ok(&check(&script.clone().shown(1, (2, 12), 2)));
        assert_ok(&check(&script.shown(1, (1, 11), 1).shown(2, (1, 11), 2).shown(2, (3, 13), 3)));
    }

    #[test]
    fn another_entry_at_the_same_index_is_a_violation() {
        let verdict = check(&shown().shown(1, (2, 99), 2));
        assert_violation(&verdict, "two readers were shown different entries at index 2");
        assert_violation(&verdict, "node#0 shows a reader index 2 (0x000000000000000c)");
        assert_violation(&verdict, "node#1 shows a reader index 2 (0x0000000000000063)");
    }

    #[test]
    fn a_shorter_prefix_after_the_faults_is_a_violation() {
        let late = shown().at(100).recovery_phase().at(111).limit_passes().shown(1, (1, 11), 1);
        assert_violation(&check(&late), "the committed prefix ends at index 1 now");
        assert_violation(&check(&late), "node#0 shows a reader index 2");
    }

    #[test]
    fn a_mark_that_falls_back_after_new_entries_is_a_violation() {
        let script = shown().at(100).recovery_phase().at(150).shown(1, (3, 13), 3);
        assert_violation(
            &check(&script.clone().at(161).limit_passes().shown(0, (2, 12), 2)),
            "ends at index 2 now",
        );
        assert_ok(&check(&script.at(160).shown(0, (2, 12), 2)));
    }

    #[test]
    fn showing_an_entry_again_does_not_extend_the_time_limit() {
        let again = shown().at(100).recovery_phase().at(109).shown(0, (2, 12), 2);
        assert_ok(&check(&again.clone().at(110).shown(1, (1, 11), 1)));
        assert_violation(
            &check(&again.at(111).limit_passes().shown(1, (1, 11), 1)),
            "ends at index 1 now",
        );
    }

    #[test]
    fn an_entry_above_its_own_mark_is_a_violation() {
        let verdict = check(&shown().shown(1, (3, 13), 2));
        assert_violation(
            &verdict,
            "node#1 shows index 3 as committed, above its own high-water mark, index 2",
        );
    }

    #[test]
    fn a_mark_may_lag_until_the_system_had_time_to_settle() {
        let lagging = shown().at(90).shown(1, (1, 11), 1).recovery_phase();
        let script = lagging.at(101).shown(1, (1, 11), 1).at(120).shown(1, (2, 12), 2);
        assert_ok(&check(&script));
    }

    #[test]
    fn a_partitioned_node_may_lag_until_it_had_time_to_catch_up() {
        let left = shown().at(100).recovery_phase().left_cut_off(1, 0);
        let behind = left.clone().at(140).shown(1, (1, 11), 1).at(150).fault_ends(0);
        assert_ok(&check(&behind.clone().shown(0, (2, 12), 2).at(160).shown(1, (1, 11), 1)));
        assert_violation(
            &check(&behind.at(161).limit_passes().shown(1, (1, 11), 1)),
            "ends at index 1 now",
        );
        assert_violation(
            &check(&left.at(140).limit_passes().shown(2, (1, 11), 1)),
            "ends at index 1 now",
        );
    }

    #[test]
    fn entries_that_are_not_read_again_are_unknown() {
        assert_unknown(
            &check(&shown().at(100).recovery_phase()),
            "index 2 was shown, but after the faults no reader",
        );

        let script = shown().at(100).recovery_phase().shown(1, (1, 11), 1);
        assert_unknown(&check(&script), "index 2 was shown");
        assert_unknown(
            &Script::new().check_with(NAME, &CheckerOptions::new(3)),
            "no node ever showed",
        );
    }

    #[test]
    fn an_entry_that_was_shown_long_ago_is_compared() {
        let script = (1..=crate::recent::CAPACITY as u64 + 1)
            .fold(Script::new(), |script, index| script.shown(0, (index, 11), index));
        let verdict = script.shown(1, (1, 12), 1).check("no-dirty-read");
        assert_violation(&verdict, "different entries at index 1");
    }
}
