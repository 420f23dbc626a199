//! **Snapshot read**: a read-only transaction sees exactly one past state.
//!
//! At timestamp t it sees exactly the writes of transactions with commit timestamps up to t: no
//! older value (a stale or half-applied write), no newer one (read skew). Transfers between
//! accounts (`transfer`) conserve the total, so a read of all accounts at once (`balances`) always
//! finds the initial total: 0. Source: Berenson et al. 1995, section 4.2 and A5A (read skew);
//! Corbett et al. 2012 (Spanner), section 4.1.
//!
//! Input: transactions (`txn`) of `r` and `w`, whose version is the commit timestamp, or
//! `balances`. Not checked: reads of a value whose write has an unknown outcome, and the reads of
//! transactions that also write (see `external-consistency`).

use elara_base::history::{HistoryEvent, Phase, Value, functions};
use elara_base::primitives::time::Instant;
use elara_base::trace::{Event, Fact, Interest};

use crate::multiversion::{MultiversionHistory, StampedTransaction};
use elara_checkers::checker_set::BuiltInChecker;
use elara_checkers::registry::{AppliesTo, Build, RegistryEntry, new_checker};
use elara_checkers::run_state::RunState;
use elara_checkers::{Evidence, Property, Severity, Verdict, Violation, When};

pub(crate) const ENTRY: RegistryEntry = RegistryEntry {
    property: Property {
        about: "A read-only transaction sees exactly the writes that were committed at or before \
            its timestamp.",
        severity: Severity::WrongAnswer,
        is_required: false,
        ..Property::new("snapshot-read", When::Always)
    },
    applies_to: AppliesTo::EverySystem,
    interest: Interest::HISTORY,
    source: "Berenson et al. 1995, section 4.2; Corbett et al. 2012, section 4.1",
    needs: "transactions (`txn`) in the history, whose responses include their timestamps; or \
        `balances`",
    build: Build::Once(new_checker::<SnapshotRead>),
};

/// Checks that read-only transactions see one state.
#[derive(Debug, Default)]
struct SnapshotRead {
    transactions: MultiversionHistory,
    checked: u64,
}

/// The sum of all accounts, as a client read them; an account that was never used counts as 0.
fn total(balances: &Value) -> Option<i64> {
    let Value::List(balances) = balances else { return None };

    let mut sum = 0_i64;
    for account in balances.iter() {
        let Value::List(pair) = account else { return None };
        let [_, balance] = &pair[..] else { return None };
        if *balance != Value::Nil {
            sum = sum.checked_add(balance.as_int()?)?;
        }
    }
    Some(sum)
}

impl SnapshotRead {
    fn check_balances(&mut self, history: &HistoryEvent) -> Result<(), Violation> {
        let balances = &history.operation.value;
        self.checked += 1;
        let problem = match total(balances) {
            Some(0) => return Ok(()),
            Some(sum) => format!("balances that add up to {sum}, and not to 0"),
            None => "something else than balances".to_owned(),
        };

        let message = format!("request {} is answered with {problem}", history.request);
        let text = format_args!("reads the balances {balances}");
        let read = Evidence::at(history.at, history.client, text).about(history.request);
        let summary = format!("{} reads {problem}", history.client);
        Err(Violation::new(history.at, message)
            .with_summary(summary)
            .because(read)
            .about(history.request))
    }
}

impl BuiltInChecker for SnapshotRead {
    fn observe(&mut self, event: &Event, _: &RunState) -> Result<(), Violation> {
        let Fact::History(history) = &event.fact else { return Ok(()) };
        if history.operation.function == functions::BALANCES && history.phase == Phase::Ok {
            return self.check_balances(history);
        }

        if let Some(committed) = self.transactions.observe(history)
            && committed.is_read_only()
            && committed.timestamp > 0
        {
            self.checked += 1;
        }
        Ok(())
    }

    fn finish(&mut self, _: Instant, _: &RunState) -> Verdict {
        if self.checked == 0 {
            let reason =
                "no read-only transaction had a timestamp, and no client read all accounts";
            return Verdict::Vacuous(reason.into());
        }
        let violation = self.transactions.find_wrong_read(StampedTransaction::is_read_only);
        violation.map_or(Verdict::Ok, Verdict::Violation)
    }
}

#[cfg(test)]
mod tests {
    use elara_base::history::Operation;

    use super::*;
    use crate::testing::{Script, assert_ok, assert_unknown, assert_violation};
    use elara_checkers::recent;

    const NAME: &str = "snapshot-read";

    fn check(script: &Script) -> Verdict {
        script.check(NAME)
    }

    /// x is 5 from timestamp 10 on and 6 from 20 on; y is 1 from 20 on.
    fn written() -> Script {
        let script = Script::new().transaction(1, &[("w", "x", 5)], 10);
        script.transaction(1, &[("w", "x", 6), ("w", "y", 1)], 20)
    }

    #[test]
    fn reads_of_one_past_state_are_snapshots() {
        let script = written()
            .transaction(2, &[("r", "x", 0), ("r", "y", 0)], 9)
            .transaction(2, &[("r", "x", 5), ("r", "y", 0)], 10)
            .transaction(2, &[("r", "x", 5), ("r", "y", 0)], 19)
            .transaction(2, &[("r", "x", 6), ("r", "y", 1)], 20);
        assert_ok(&check(&script));
    }

    #[test]
    fn a_mixture_of_two_states_is_a_violation() {
        let verdict = check(&written().transaction(2, &[("r", "x", 6), ("r", "y", 0)], 25));
        assert_violation(
            &verdict,
            "reads k\"y\" = nil at timestamp 25, as if nobody had written it",
        );
        assert_violation(&verdict, "writes k\"x\" = 6 writes k\"y\" = 1");
    }

    #[test]
    fn a_value_from_the_future_is_a_violation() {
        let verdict = check(&written().transaction(2, &[("r", "x", 6)], 19));
        assert_violation(&verdict, "reads k\"x\" = 6 at timestamp 19, a later value; expected 5");
    }

    #[test]
    fn a_value_that_was_overwritten_is_a_violation() {
        let verdict = check(&written().transaction(2, &[("r", "x", 5)], 20));
        assert_violation(&verdict, "an older value; expected 6");
        assert_violation(&verdict, "c1 request s1.1 at timestamp 10");
    }

    #[test]
    fn a_value_that_nobody_wrote_is_a_violation() {
        let verdict = check(&written().transaction(2, &[("r", "z", 7)], 20));
        assert_violation(&verdict, "which no known transaction wrote; expected nil");
    }

    #[test]
    fn a_write_of_unknown_outcome_may_be_seen_or_not() {
        let write = Script::steps_of(&[("w", "x", 9)]);
        let unknown = written().invoke(3, write.clone()).info(3);
        let reads = |script: Script, value| check(&script.transaction(2, &[("r", "x", value)], 30));

        assert_ok(&reads(unknown.clone(), 9));
        assert_ok(&reads(unknown.clone(), 6));
        assert_violation(&reads(unknown, 5), "an older value");

        assert_ok(&reads(written().invoke(3, write.clone()), 9));
        assert_violation(&reads(written().invoke(3, write).fail(3), 9), "no known transaction");

        let unstamped = written().transaction(3, &[("w", "x", 9)], 0);
        assert_ok(&reads(unstamped.clone(), 9));
        assert_ok(&reads(unstamped, 6));
        assert_ok(&reads(Script::new().transaction(3, &[("w", "x", 9)], 0), 0));
    }

    #[test]
    fn reads_in_transactions_that_write_are_not_checked() {
        let own = written().transaction(2, &[("w", "x", 7), ("r", "x", 9), ("w", "x", 8)], 30);
        assert_ok(&check(&own.clone().transaction(2, &[("r", "x", 8)], 30)));
        assert_violation(&check(&own.transaction(2, &[("r", "x", 7)], 30)), "no known transaction");

        let mixed = written().transaction(2, &[("r", "x", 99), ("w", "y", 2)], 30);
        assert_ok(&check(&mixed.transaction(2, &[("r", "y", 2)], 30)));
    }

    #[test]
    fn money_that_disappears_between_accounts_is_a_violation() {
        let read = |balances: [Value; 2]| {
            let pairs =
                (0..).zip(balances).map(|(key, balance)| Value::list([key.into(), balance]));
            let request = Operation::new(functions::BALANCES, Value::Nil, Value::list([]));
            check(&Script::new().invoke(2, request).ok(2, Value::list(pairs)))
        };

        assert_ok(&read([Value::Int(-5), Value::Int(5)]));
        assert_ok(&read([Value::Nil, Value::Int(0)]));
        assert_violation(&read([Value::Int(-5), Value::Nil]), "add up to -5, and not to 0");
        assert_violation(&read([Value::Int(-5), Value::Int(7)]), "add up to 2, and not to 0");
        assert_violation(
            &read([Value::from("x"), Value::Nil]),
            "with something else than balances",
        );
    }

    #[test]
    fn only_transactions_of_reads_and_writes_are_checked() {
        let append = Script::new().transaction(1, &[("append", "x", 5), ("r", "x", 9)], 10);
        assert_unknown(&check(&append), "no read-only transaction");

        let other = Operation::new(functions::READ, 1, Value::list([]));
        assert_unknown(&check(&Script::new().invoke(1, other).ok_at(1, 5)), "no read-only");
        assert_unknown(&check(&written()), "no read-only");
    }

    #[test]
    fn a_wrong_read_is_found_before_and_after_many_transactions() {
        let many = |start: Script| {
            (0..recent::CAPACITY as u64)
                .fold(start, |script, more| script.transaction(1, &[("w", "z", 1)], 100 + more))
        };
        let read = |script: Script| script.transaction(2, &[("r", "x", 4)], 15);
        assert_violation(&check(&many(read(written()))), "no known transaction wrote");
        assert_violation(&check(&read(many(written()))), "no known transaction wrote");
    }
}
