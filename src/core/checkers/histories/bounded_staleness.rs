//! **Bounded staleness**: a read returns the current value, or a value that was current within the
//! bound before the read began.
//!
//! ```text
//! p1   |- write 1 -|    |- write 2 -|
//! p2                                  <---- bound ----|- read: 1 -|     fine: 1 was current
//!                                                                       within the bound
//! ```
//!
//! A read that may be stale by the bound is like a read that was invoked earlier by the bound. So
//! the checker moves the invocations of such reads earlier by the bound, and then checks
//! linearizability with the same exact search. With a bound of zero, the property is
//! linearizability.
//!
//! Source: Terry 2013, *Replicated Data Consistency Explained Through Baseball*; Torres-Rojas,
//! Ahamad and Raynal 1999, *Timed Consistency for Shared Distributed Objects*, in the stricter
//! reading: the order of writes is that of real time.

use std::time::Duration;

use elara_base::history::{HistoryEvent, Phase, functions};
use elara_base::primitives::sorted::sort_by_key;
use elara_base::primitives::time::nanos;

use crate::histories::linearizability::check_recording;
use crate::histories::ordering::{Call, Recording};
use crate::models::{Effect, KeyValue, SequentialSpecification};
use crate::recorded::{Counterexample, HistoryChecker, HistoryVerdict, Losses, SearchOptions};
use crate::registry::{AppliesTo, Build, RegistryEntry};
use crate::{Property, Severity, When};

pub(crate) const ENTRY: RegistryEntry = RegistryEntry {
    property: Property {
        about: "A bounded read returns a value that was current within the bound before its \
            invocation.",
        severity: Severity::WrongAnswer,
        is_required: false,
        ..Property::new(NAME, When::Always)
    },
    applies_to: AppliesTo::SystemsThatPromiseIt,
    interest: Losses::INTEREST,
    source: "Terry 2013; Torres-Rojas et al. 1999",
    needs: "the history",
    build: Build::Once(|options| Box::new(checker(options.staleness_bound))),
};

/// The name of the checker.
pub const NAME: &str = "bounded-staleness";

/// Checks linearizability, but read-only operations may be stale by the bound.
///
/// The events must be in the order of time.
pub fn check<S: SequentialSpecification + ?Sized>(
    history: &[HistoryEvent],
    specification: &S,
    bound: Duration,
    options: SearchOptions,
) -> HistoryVerdict {
    let recording = Recording::from_history(history, specification);
    let is_read = |call: &Call| call.effect == Effect::ReadOnly;
    check_relaxed(recording, specification, bound, is_read, options)
}

/// The checker for elara's own runs: `read-bounded` may be stale, `read` may not.
fn checker(bound: Duration) -> HistoryChecker {
    HistoryChecker::new(move |history| {
        if !history.iter().any(is_bounded_answer) {
            return HistoryVerdict::Vacuous("no bounded read was answered".to_owned());
        }
        check_bounded_reads(history, &KeyValue::WITH_BOUNDED_READS, bound, SearchOptions::default())
    })
}

/// Whether the event is the answer to a `read-bounded`.
#[must_use]
pub fn is_bounded_answer(event: &HistoryEvent) -> bool {
    event.phase == Phase::Ok && event.operation.function == functions::READ_BOUNDED
}

/// Like [`check`], but only `read-bounded` may be stale.
pub fn check_bounded_reads<S: SequentialSpecification + ?Sized>(
    history: &[HistoryEvent],
    specification: &S,
    bound: Duration,
    options: SearchOptions,
) -> HistoryVerdict {
    let is_bounded = |call: &Call| call.operation.function == functions::READ_BOUNDED;
    check_relaxed(
        Recording::from_history(history, specification),
        specification,
        bound,
        is_bounded,
        options,
    )
}

/// Checks linearizability, but some operations may take effect up to `bound` before their
/// invocation.
fn check_relaxed<S: SequentialSpecification + ?Sized>(
    mut recording: Recording,
    specification: &S,
    bound: Duration,
    may_be_stale: impl Fn(&Call) -> bool,
    options: SearchOptions,
) -> HistoryVerdict {
    // Late failures are failed updates that were pending during another operation's answer. The
    // explanation compares their lines with those of the calls, so they are renumbered too.
    let late_failures = recording.failures.late.iter_mut().map(|(call, _)| call);
    let calls = recording.calls.iter_mut().chain(late_failures).collect();
    let old_lines = backdate_invocations(calls, bound, may_be_stale);
    sort_by_key(&mut recording.calls, |call| call.line);

    let mut verdict = check_recording(recording, specification, options);
    if let HistoryVerdict::Violation(counterexample) = &mut verdict {
        // The report must refer to the lines as they were recorded.
        let Counterexample { operations, order, prefix, .. } = counterexample;
        for line in operations.iter_mut().chain(order).chain(prefix) {
            *line = old_lines[*line];
        }

        let message = &mut counterexample.violation.message;
        *message = message.clone().then(format!(", although a read may be {bound:?} old"));
    }
    verdict
}

/// An invocation or an answer. The order of the fields is the sort order.
#[derive(PartialEq, Eq, PartialOrd, Ord)]
struct TimedLine {
    nanos: u64,
    /// At equal times, backdated invocations come first.
    has_original_time: bool,
    old_line: usize,
    call_index: usize,
    is_answer: bool,
}

/// Moves the invocation of each call that may be stale earlier by the bound. The search orders
/// calls by their *lines*, the positions of invocations and answers in the history, so this
/// renumbers all lines by time. Returns the old line for each new one.
fn backdate_invocations(
    mut calls: Vec<&mut Call>,
    bound: Duration,
    may_be_stale: impl Fn(&Call) -> bool,
) -> Vec<usize> {
    let mut lines = Vec::new();
    for (call_index, call) in calls.iter().enumerate() {
        let is_backdated = may_be_stale(call);
        let shift = if is_backdated { nanos(bound) } else { 0 };
        lines.push(TimedLine {
            nanos: call.at.as_nanos().saturating_sub(shift),
            has_original_time: !is_backdated,
            old_line: call.line,
            call_index,
            is_answer: false,
        });
        if let Some(answer) = &call.answer {
            lines.push(TimedLine {
                nanos: answer.at.as_nanos(),
                has_original_time: true,
                old_line: answer.line,
                call_index,
                is_answer: true,
            });
        }
    }
    lines.sort_unstable();

    for (new_line, line) in lines.iter().enumerate() {
        let call = &mut *calls[line.call_index];
        match &mut call.answer {
            Some(answer) if line.is_answer => answer.line = new_line,
            _ => call.line = new_line,
        }
    }
    lines.into_iter().map(|line| line.old_line).collect()
}

#[cfg(test)]
mod tests {
    use elara_base::history::{Operation, Value};

    use super::*;
    use crate::models::KeyValue;
    use crate::testing::{
        Script, assert_ok, assert_unknown, assert_violation, assert_violation_at, call, read, write,
    };
    use crate::{CheckerOptions, Verdict};

    fn verdict(script: &Script, bound: u64) -> Verdict {
        let bound = Duration::from_millis(bound);
        check(&script.recorded(), &KeyValue::REGISTER, bound, SearchOptions::default()).into()
    }

    #[test]
    fn a_stale_value_is_allowed_within_the_bound() {
        // The second write ends at 11 ms, the read begins at 20 ms: 1 was current until 11 ms at
        // most.
        let script = call(Script::new(), write(1), Value::Nil);
        let script = call(script.at(10), write(2), Value::Nil);
        let script = call(script.at(20), read(), 1);

        assert_ok(&verdict(&script, 9));
        assert_violation(&verdict(&script, 8), "is answered with 1, and no legal order");
        assert_violation(&verdict(&script, 8), "although a read may be 8ms old");
        assert_violation(&verdict(&script, 8), "its answer would be 2");
    }

    #[test]
    fn a_bound_of_zero_is_linearizability() {
        let script = call(call(Script::new(), write(1), Value::Nil), read(), 1);
        assert_ok(&verdict(&script, 0));
        assert_violation(&verdict(&call(script, read(), Value::Nil), 0), "answered with nil");
    }

    #[test]
    fn values_that_are_written_later_or_never_violate_any_bound() {
        let script = call(call(Script::new(), write(1), Value::Nil), read(), 7);
        assert_violation(&verdict(&script, 1_000), "answered with 7");
        assert_violation(&verdict(&call(script, write(7), Value::Nil), 1_000), "answered with 7");
    }

    #[test]
    fn updates_may_not_be_stale() {
        let cas = Operation::new("cas", 1, Value::list([1.into(), 3.into()]));
        let script = call(call(Script::new(), write(1), Value::Nil), write(2), Value::Nil);
        let history = call(script, cas, Value::Nil).recorded();

        let verdict =
            check(&history, &KeyValue::ALL, Duration::from_secs(1), SearchOptions::default());
        let HistoryVerdict::Violation(found) = verdict else { panic!("not {verdict:?}") };
        assert_eq!((found.operations, found.prefix), (vec![4], Some(5)));
    }

    #[test]
    fn only_bounded_reads_may_be_stale_in_a_run() {
        let stale_read = |function: &'static str| {
            let script = call(call(Script::new(), write(1), Value::Nil), write(2), Value::Nil);
            let script = call(script, Operation::new(function, 1, Value::Nil), 1);
            script.check_with(NAME, &CheckerOptions::new(3))
        };
        assert_ok(&stale_read("read-bounded"));
        assert_unknown(&stale_read("read"), "no bounded read was answered");
    }

    #[test]
    fn the_evidence_shows_the_expected_answer() {
        let script = call(Script::new(), write(1), Value::Nil);
        let read = Operation::new("read-bounded", 1, Value::Nil);
        let script = call(script.at(10_000), read, 7);
        let verdict = script.check_with(NAME, &CheckerOptions::new(3));
        assert_violation(&verdict, "its answer would be 1");
    }

    #[test]
    fn a_violation_refers_to_the_lines_as_recorded() {
        // The bound moves the read on line 4 before everything else.
        let script = call(call(Script::new(), write(1), Value::Nil), write(2), Value::Nil);
        let history = call(script, read(), 7).recorded();

        let bound = Duration::from_secs(1);
        let verdict = check(&history, &KeyValue::REGISTER, bound, SearchOptions::default());
        let HistoryVerdict::Violation(found) = verdict else { panic!("not {verdict:?}") };
        assert_eq!(found.operations, [4]);
    }

    #[test]
    fn a_read_of_a_failed_write_is_dated_at_the_failure() {
        let writing = Script::new().invoke(2, Operation::new(functions::WRITE, 1, 5));
        let read =
            writing.invoke(1, Operation::new(functions::READ_BOUNDED, 1, Value::Nil)).ok(1, 5);
        assert_violation_at(&read.at(50).fail(2).check(NAME), 50);
    }
}
