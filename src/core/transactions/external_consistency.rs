//! **External consistency** (strict serializability by timestamps): the order of timestamps
//! respects real time.
//!
//! A write has taken effect when its transaction ends, or when another transaction that read it
//! ends. A transaction that begins after that has a higher timestamp than the write, or the same
//! one if it is read-only. A read-only transaction may take its timestamp from a clock that is
//! ahead, so it does not restrict the timestamps of later transactions. Each read returns the state
//! at its transaction's timestamp. Source: Gifford 1981 (*Information Storage in a Decentralized
//! Computer System*); Corbett et al. 2012 (Spanner), section 4.1.2.
//!
//! Input: transactions (`txn`) of `r` and `w` in the history, whose `ok` has the commit timestamp
//! as its version. Not covered: the order of transactions without a timestamp, and of overlapping
//! ones.

use elara_base::history::{HistoryEvent, Phase};
use elara_base::primitives::sorted::SortedMap;
use elara_base::primitives::time::Instant;
use elara_base::trace::{Event, Fact, Interest};

use crate::multiversion::{KeyValuePair, MultiversionHistory, StampedTransaction};
use elara_checkers::checker_set::BuiltInChecker;
use elara_checkers::registry::{AppliesTo, Build, RegistryEntry, new_checker};
use elara_checkers::run_state::RunState;
use elara_checkers::{Property, Severity, Verdict, Violation, When};

pub(crate) const ENTRY: RegistryEntry = RegistryEntry {
    property: Property {
        about: "A transaction that begins after a write was seen has a later timestamp, and reads \
            the state at its timestamp.",
        severity: Severity::WrongAnswer,
        is_required: false,
        ..Property::new("external-consistency", When::Always)
    },
    applies_to: AppliesTo::EverySystem,
    interest: Interest::HISTORY,
    source: "Gifford 1981; Corbett et al. 2012, section 4.1.2",
    needs: "transactions (`txn`) in the history, whose responses include their timestamps",
    build: Build::Once(new_checker::<ExternalConsistency>),
};

/// Checks that timestamps follow real time, and that reads follow timestamps.
#[derive(Debug, Default)]
struct ExternalConsistency {
    transactions: MultiversionHistory,
    /// The completed transaction with writes that has the highest timestamp.
    latest: Option<StampedTransaction>,
    /// The value of `latest` when each pending transaction began, by process.
    latest_before: SortedMap<u64, StampedTransaction>,
    checked: u64,
}

impl ExternalConsistency {
    /// Checks a transaction that commits against the writer with the highest timestamp among those
    /// that had ended when it began. The timestamp 0 means that the client got none.
    fn on_history(&mut self, history: &HistoryEvent) -> Result<(), Violation> {
        let earlier = if history.phase == Phase::Invoke {
            if let Some(latest) = &self.latest {
                self.latest_before.insert(history.process, latest.clone());
            }
            None
        } else {
            self.latest_before.remove(&history.process)
        };

        let Some(committed) = self.transactions.observe(history) else { return Ok(()) };
        if committed.timestamp == 0 {
            return Ok(());
        }

        self.checked += 1;
        if let Some(earlier) = earlier {
            check_order(&earlier, committed)?;
        }

        let is_later = |latest: &StampedTransaction| latest.timestamp < committed.timestamp;
        if !committed.is_read_only() && self.latest.as_ref().is_none_or(is_later) {
            self.latest = Some(committed.clone());
        }
        Ok(())
    }

    /// Finds a transaction that began after another one had read a write, but has an earlier
    /// timestamp than that write.
    fn find_early_timestamp(&self) -> Option<Violation> {
        // For each key and value, the writer with the lowest timestamp.
        let mut writers: SortedMap<&KeyValuePair, &StampedTransaction> = SortedMap::new();
        for writer in self.transactions.committed() {
            for access in &writer.accesses.writes {
                let first = writers.entry(access).or_insert(writer);
                if writer.timestamp < first.timestamp {
                    *first = writer;
                }
            }
        }

        // The end of each reader, and the latest write that had been read by then.
        let mut visible_writes: Vec<(Instant, &StampedTransaction)> = Vec::new();
        for reader in self.transactions.committed() {
            // Two transactions may write the same value: if this writer is later than the reader,
            // the reader saw the other write.
            let sources =
                reader.accesses.reads.iter().filter_map(|access| writers.get(access).copied());
            let sources = sources.filter(|writer| writer.timestamp <= reader.timestamp);
            let before = visible_writes.last().map(|(_, writer)| *writer);
            let latest = sources.chain(before).max_by_key(|writer| writer.timestamp);
            if let Some(writer) = latest {
                visible_writes.push((reader.ended, writer));
            }
        }

        // Compare each transaction with the latest write that had been read when it began.
        let mut stamped = self.transactions.committed().filter(|later| later.timestamp > 0);
        stamped.find_map(|later| {
            let before = visible_writes.partition_point(|(ended, _)| *ended < later.invoked);
            let (_, writer) = visible_writes.get(before.checked_sub(1)?)?;
            check_order(writer, later).err()
        })
    }
}

/// Compares the timestamps of two transactions. The later one began after the earlier one had
/// ended, or after a read had seen it.
fn check_order(earlier: &StampedTransaction, later: &StampedTransaction) -> Result<(), Violation> {
    // A read-only transaction may have the same timestamp. A writer needs a higher one.
    let minimum = earlier.timestamp + u64::from(!later.is_read_only());
    if later.timestamp >= minimum {
        return Ok(());
    }

    let message = format!(
        "request {} began after request {} had taken effect, but its timestamp {} is not after {}",
        later.request, earlier.request, later.timestamp, earlier.timestamp
    );
    // A write that was seen by a read may end last, and only its end reveals its timestamp.
    let violation =
        Violation::new(later.ended.max(earlier.ended), message).because(earlier).because(later);
    Err(violation.about(later.request).about(earlier.request))
}

impl BuiltInChecker for ExternalConsistency {
    fn observe(&mut self, event: &Event, _: &RunState) -> Result<(), Violation> {
        match &event.fact {
            Fact::History(history) => self.on_history(history),
            _ => Ok(()),
        }
    }

    fn finish(&mut self, _: Instant, _: &RunState) -> Verdict {
        if self.checked == 0 {
            return Verdict::Vacuous("no transaction was answered with a timestamp".into());
        }
        let violation =
            self.find_early_timestamp().or_else(|| self.transactions.find_wrong_read(|_| true));
        violation.map_or(Verdict::Ok, Verdict::Violation)
    }
}

#[cfg(test)]
mod tests {
    use elara_base::history::{Operation, Value, functions};

    use super::*;
    use crate::testing::{
        Script, assert_ok, assert_unknown, assert_violation, assert_violation_at,
    };

    const NAME: &str = "external-consistency";

    fn check(script: &Script) -> Verdict {
        script.check(NAME)
    }

    /// Process 1 writes 5 to x at timestamp 10, and is done.
    fn written() -> Script {
        Script::new().transaction(1, &[("w", "x", 5)], 10)
    }

    #[test]
    fn timestamps_in_the_order_of_real_time_are_consistent() {
        let script = written().transaction(2, &[("r", "x", 5), ("w", "x", 6)], 20);
        assert_ok(&check(&script.clone().transaction(1, &[("r", "x", 6)], 20)));
        assert_ok(&check(&script.clone().transaction(3, &[("w", "y", 1)], 21)));

        let ahead = script.transaction(3, &[("r", "x", 6)], 30);
        assert_ok(&check(&ahead.transaction(1, &[("w", "y", 1)], 25)));
    }

    #[test]
    fn a_later_write_with_a_smaller_timestamp_is_a_violation() {
        let verdict = check(&written().transaction(2, &[("w", "y", 6)], 9));
        assert_violation(&verdict, "request s1.2 began after request s1.1 had taken effect");
        assert_violation(&verdict, "its timestamp 9 is not after 10");
        assert_violation(
            &check(&written().transaction(2, &[("w", "y", 6)], 10)),
            "10 is not after 10",
        );
    }

    #[test]
    fn a_later_read_of_an_earlier_state_is_a_violation() {
        let verdict = check(&written().transaction(2, &[("r", "y", 0)], 9));
        assert_violation(&verdict, "c2 request s1.2 at timestamp 9: reads k\"y\" = nil");

        let script =
            written().transaction(2, &[("w", "y", 6)], 30).transaction(3, &[("w", "z", 1)], 20);
        assert_violation(&check(&script), "20 is not after 30");
    }

    #[test]
    fn a_reader_sees_at_least_what_earlier_readers_saw() {
        let written = Script::new().invoke(1, Script::steps_of(&[("w", "x", 5)]));
        let read = written.transaction(2, &[("r", "x", 5)], 30);
        let back = read.clone().transaction(3, &[("r", "x", 0)], 20);
        assert_violation(&check(&back.answered(1, &[("w", "x", 5)], 28)), "20 is not after 28");

        let same = read.transaction(3, &[("r", "x", 5)], 29);
        assert_ok(&check(&same.answered(1, &[("w", "x", 5)], 28)));
    }

    #[test]
    fn a_value_that_is_written_again_was_read_from_its_first_writer() {
        let unknown = Script::new().invoke(1, Script::steps_of(&[("w", "x", 5)])).info(1);
        let read = unknown.transaction(2, &[("r", "x", 5)], 20);
        let again = read.invoke(3, Script::steps_of(&[("w", "x", 5)]));
        let later = again.transaction(2, &[("w", "y", 1)], 25);
        assert_ok(&check(&later.answered(3, &[("w", "x", 5)], 30)));
    }

    #[test]
    fn a_read_that_does_not_match_its_timestamp_is_a_violation() {
        let script = written().transaction(2, &[("r", "x", 0), ("w", "x", 6)], 20);
        assert_violation(&check(&script), "reads k\"x\" = nil at timestamp 20");
    }

    #[test]
    fn overlapping_transactions_may_have_any_order() {
        let both = Script::new()
            .invoke(1, Script::steps_of(&[("w", "x", 5)]))
            .invoke(2, Script::steps_of(&[("w", "x", 6)]));
        let script = both.answered(1, &[("w", "x", 5)], 10).answered(2, &[("w", "x", 6)], 9);
        assert_ok(&check(&script));
        assert_violation(&check(&script.transaction(1, &[("r", "x", 6)], 10)), "an older value");

        let invoked = written().invoke(2, Script::steps_of(&[("r", "x", 0), ("w", "y", 1)]));
        let same = invoked.transaction(1, &[("w", "x", 7)], 20);
        let verdict = check(&same.answered(2, &[("r", "x", 7), ("w", "y", 1)], 20));
        assert_violation(&verdict, "a later value; expected 5");
    }

    #[test]
    fn only_transactions_that_ended_before_the_start_count() {
        let script = written().invoke(2, Script::steps_of(&[("w", "y", 1)]));
        let script = script.transaction(1, &[("w", "z", 1)], 30);
        assert_ok(&check(&script.clone().answered(2, &[("w", "y", 1)], 20)));
        assert_violation(&check(&script.answered(2, &[("w", "y", 1)], 5)), "5 is not after 10");
    }

    #[test]
    fn without_timestamps_there_is_nothing_to_check() {
        let script = Script::new().transaction(1, &[("w", "x", 5)], 0);
        assert_unknown(&check(&script), "no transaction was answered with a timestamp");

        let other = Script::new().invoke(1, Operation::new(functions::WRITE, 1, 1)).ok_at(1, 7);
        assert_unknown(&check(&other), "no transaction");

        let odd = Script::new()
            .invoke(1, Operation::new(functions::TRANSACTION, Value::Nil, 1))
            .ok_at(1, 7);
        assert_unknown(&check(&odd), "no transaction");
    }

    #[test]
    fn an_early_timestamp_is_dated_at_the_end_of_the_writer() {
        let writing = Script::new().invoke(1, Script::steps_of(&[("w", "x", 5)]));
        let script =
            writing.transaction(2, &[("r", "x", 5)], 30).transaction(3, &[("w", "y", 1)], 20);
        assert_violation_at(&check(&script.at(50).answered(1, &[("w", "x", 5)], 28)), 50);
    }
}
