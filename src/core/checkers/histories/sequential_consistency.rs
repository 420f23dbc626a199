//! **Sequential consistency**: all operations seem to take effect in one order that keeps the order
//! of each process. Real time does not matter: all processes may read stale values.
//!
//! ```text
//! p1   |-- write 1 --|                          legal: read: nil, write 1, read: 1
//! p2                    |-- read: nil --|       (not linearizable: the write had ended
//!                                                when the read began)
//! p2                                       |-- read: 1 --|
//! ```
//!
//! Source: Lamport 1979, *How to Make a Multiprocessor Computer That Correctly Executes
//! Multiprocess Programs*. Unlike linearizability, the property is not local: it may hold for each
//! key, but not for all together (Herlihy and Wing 1990, section 3.3). A prefix of a sequentially
//! consistent history may violate it: a read may return a value that is written only later.
//!
//! The cost grows with the number of processes (Gibbons and Korach 1997), and without real time the
//! search can prune less than for linearizability. So linearizability is checked first: a
//! linearizable history is also sequentially consistent.

use elara_base::history::HistoryEvent;
use elara_base::words::count_of;

use crate::histories::linearizability;
use crate::histories::ordering::{Call, Failures, LongestOrder, ProgramOrder, Recording, Search};
use crate::models::{KeyValue, SequentialSpecification};
use crate::recorded::{Counterexample, HistoryChecker, HistoryVerdict, Losses, SearchOptions};
use crate::registry::{AppliesTo, Build, RegistryEntry};
use crate::{Property, Severity, Violation, When};

pub(crate) const ENTRY: RegistryEntry = RegistryEntry {
    property: Property {
        about: "All operations seem to take effect in one order that keeps the order of each \
            process.",
        severity: Severity::WrongAnswer,
        needs_final_reads: true,
        is_required: false,
        ..Property::new(NAME, When::Always)
    },
    applies_to: AppliesTo::SystemsThatPromiseIt,
    interest: Losses::INTEREST,
    source: "Lamport 1979; Gibbons and Korach 1997",
    needs: "the history",
    build: Build::Once(|_| {
        Box::new(HistoryChecker::new(|history| {
            check(history, &KeyValue::ALL, SearchOptions::default())
        }))
    }),
};

/// The name of the checker.
pub const NAME: &str = "sequential-consistency";

/// The step budget to find the longest legal order for an explanation, besides one step for each
/// operation.
const EXPLAIN_STEPS: u64 = 1 << 16;

/// Checks that there is one legal order of all operations that keeps the order of each process.
///
/// Operations of unknown outcome, and those that never end, may take effect at any time after the
/// earlier answered operations of their process, once or never; failed operations have no effect.
/// The verdict is exact, or unknown if the budget is spent.
pub fn check<S: SequentialSpecification + ?Sized>(
    history: &[HistoryEvent],
    specification: &S,
    options: SearchOptions,
) -> HistoryVerdict {
    // A linearizable history is sequentially consistent, and much cheaper to check.
    let for_linearizability = SearchOptions { steps: options.steps / 4 };
    let verdict = linearizability::check(history, specification, for_linearizability);
    if matches!(verdict, HistoryVerdict::Ok | HistoryVerdict::Vacuous(_)) {
        return verdict;
    }

    let Recording { calls, failures, .. } = Recording::from_history(history, specification);
    let mut search: Search<'_, S, ProgramOrder> = Search::new(specification, &calls);
    match search.run(options.steps - for_linearizability.steps) {
        Some(true) => HistoryVerdict::Ok,
        Some(false) => violation(specification, &calls, &failures),
        None => HistoryVerdict::Unknown(format!(
            "the budget of {} steps is spent on {} operations",
            options.steps,
            calls.len()
        )),
    }
}

/// Explains why the calls have no legal order.
fn violation<S: SequentialSpecification + ?Sized>(
    specification: &S,
    calls: &[Call],
    failures: &Failures,
) -> HistoryVerdict {
    let mut search: Search<'_, S, ProgramOrder> = Search::new(specification, calls);
    let is_exhaustive = search.find_longest(EXPLAIN_STEPS + calls.len() as u64);
    let mut longest =
        LongestOrder::new(specification, calls, search.longest(), &specification.initial());
    longest.is_exhaustive = is_exhaustive;

    let unplaced = longest.unplaced();
    let first = unplaced.first().expect("without a legal order, some operation does not fit");
    let answer = first.answer.as_ref().expect("only answered operations must fit");
    let message = format!(
        "no legal order of all operations keeps the order of each process; the longest{} leaves \
         out {}, and first this: {}",
        longest.qualifier(),
        count_of(unplaced.len() as u64, "operation"),
        first.sentence()
    );

    // Only the whole history proves the violation. An early operation may not fit because of a much
    // later fault.
    let answer_times = calls.iter().filter_map(|call| Some(call.answer.as_ref()?.at));
    let failure_times = failures.late.iter().map(|(_, failed_at)| *failed_at);
    let at = answer_times.chain(failure_times).fold(answer.at, Ord::max);

    let waits_for = |later: &Call, earlier: &Call| {
        later.process == earlier.process && earlier.line < later.line
    };
    let evidence = longest.evidence(waits_for);
    HistoryVerdict::Violation(Counterexample {
        violation: Violation::new(at, message).because_all(evidence),
        operations: unplaced.iter().map(|call| call.line).collect(),
        prefix: None,
        order: longest.order(),
    })
}

#[cfg(test)]
mod tests {
    use elara_base::history::{Operation, Value};

    use super::*;
    use crate::models::Queue;
    use crate::testing::{
        Script, assert_ok, assert_unknown, assert_violation, assert_violation_at,
    };
    use crate::{CheckerOptions, Verdict};

    fn write(key: i64, value: i64) -> Operation {
        Operation::new("write", key, value)
    }

    fn read(key: i64) -> Operation {
        Operation::new("read", key, Value::Nil)
    }

    fn call(
        script: Script,
        process: u64,
        operation: Operation,
        answer: impl Into<Value>,
    ) -> Script {
        script.invoke(process, operation).ok(process, answer)
    }

    fn verdict(script: &Script) -> Verdict {
        check(&script.recorded(), &KeyValue::REGISTER, SearchOptions::default()).into()
    }

    #[test]
    fn all_processes_may_read_stale_values() {
        let script = call(Script::new(), 1, write(1, 1), Value::Nil);
        let script = call(script, 2, read(1), Value::Nil);
        let script = call(script, 2, read(1), 1);

        assert_ok(&verdict(&script));
        assert_ok(&script.check_with(NAME, &CheckerOptions::new(3)));
        assert_violation(&script.check("linearizability"), "answered with nil");
    }

    #[test]
    fn a_read_may_return_a_value_that_is_written_later() {
        let script = call(Script::new(), 1, read(1), 5);
        assert_violation(
            &verdict(&script),
            "leaves out 1 operation, and first this: p1's read of key 1",
        );
        assert_ok(&verdict(&call(script, 2, write(1, 5), Value::Nil)));
    }

    #[test]
    fn readers_that_see_two_writes_in_different_orders_are_a_violation() {
        let script = call(Script::new(), 1, write(1, 1), Value::Nil);
        let script = call(script, 2, write(1, 2), Value::Nil);
        let script = call(call(script, 3, read(1), 1), 3, read(1), 2);
        assert_ok(&verdict(&script));

        let script = call(call(script, 4, read(1), 2), 4, read(1), 1);
        assert_violation(&verdict(&script), "no legal order of all operations");
        assert_violation(&verdict(&script), "its answer would be");
    }

    #[test]
    fn a_process_that_misses_its_own_write_is_a_violation() {
        let script = call(Script::new(), 1, write(1, 1), Value::Nil);
        assert_violation(&verdict(&call(script, 1, read(1), Value::Nil)), "does not fit:");
    }

    #[test]
    fn keys_are_checked_together() {
        // Each key alone is sequentially consistent, but both processes enter Dekker's critical
        // section.
        let script = call(Script::new(), 1, write(1, 1), Value::Nil);
        let script = call(script, 2, write(2, 1), Value::Nil);
        let one = call(script, 1, read(2), Value::Nil);
        assert_ok(&verdict(&one));
        assert_violation(&verdict(&call(one, 2, read(1), Value::Nil)), "its answer would be 1");
    }

    #[test]
    fn a_lost_operation_follows_the_earlier_ones_of_its_process() {
        let script = call(Script::new(), 1, read(1), Value::Nil);
        let lost = script.invoke(1, write(1, 7)).info(1);
        let seen = call(lost.clone(), 2, read(1), 7);
        assert_ok(&verdict(&call(seen.clone(), 3, read(1), Value::Nil)));
        assert_violation(&verdict(&call(seen, 2, read(1), Value::Nil)), "does not fit:");

        let before = call(Script::new(), 1, read(1), 7).invoke(1, write(1, 7)).info(1);
        assert_violation(&verdict(&before), "does not fit:");
    }

    #[test]
    fn either_of_two_equal_writes_may_come_first() {
        // Process 2 writes 1 first, although process 1 was the first to invoke it.
        let script = call(Script::new(), 1, write(1, 1), Value::Nil);
        let script = call(call(script, 2, write(1, 1), Value::Nil), 2, write(1, 2), Value::Nil);
        let script =
            [1, 2, 1].into_iter().fold(script, |script, value| call(script, 3, read(1), value));
        assert_ok(&verdict(&script));
        assert_violation(&verdict(&call(script, 3, read(1), 2)), "does not fit:");
    }

    #[test]
    fn a_queue_that_gives_an_element_twice_is_a_violation() {
        let put = Operation::new("enqueue", 1, 5);
        let get = || Operation::new("dequeue", 1, Value::Nil);
        let script = call(call(Script::new(), 1, get(), 5), 2, put, Value::Nil);
        let verdict =
            |script: &Script| check(&script.recorded(), &Queue, SearchOptions::default()).into();
        assert_ok(&verdict(&script));
        assert_violation(&verdict(&call(script, 3, get(), 5)), "no legal order");
    }

    #[test]
    fn empty_histories_and_spent_budgets_are_unknown() {
        assert_unknown(&verdict(&Script::new().invoke(1, read(1)).info(1)), "no operation");
        let script = (0..8).fold(Script::new(), |script, process| {
            call(call(script, process, write(1, process as i64), Value::Nil), process, read(1), -1)
        });
        let script = call(script, 9, write(1, -1), Value::Nil);

        let few = check(&script.recorded(), &KeyValue::REGISTER, SearchOptions { steps: 8 });
        assert_unknown(&few.into(), "the budget of 8 steps is spent on 17 operations");
    }

    #[test]
    fn evidence_distinguishes_wrong_answers_from_blocked_operations() {
        let script = call(call(Script::new(), 1, read(1), 7), 1, write(1, 1), Value::Nil);
        let verdict = verdict(&call(script, 2, write(1, 8), Value::Nil));
        assert_violation(&verdict, "p1's read of key 1 is answered with 7: its answer would be 8");
        assert_violation(
            &verdict,
            "p1's write of 1 to key 1 is acknowledged: it comes after p1's read of key 1",
        );
        assert_violation(&verdict, "leaves out 2 operations, and first this: p1's read of key 1");
    }

    #[test]
    fn a_read_of_a_failed_write_is_dated_at_the_failure() {
        let writing = Script::new().invoke(2, crate::testing::write(5));
        let read = writing.invoke(1, crate::testing::read()).ok(1, 5);
        assert_violation_at(&read.at(50).fail(2).check(NAME), 50);
    }
}
