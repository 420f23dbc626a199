//! Transactions in elara's own histories: the function `txn`, whose value is a list of
//! `["r"|"append"|"w", key, value]`.

use elara_base::history::functions::TRANSACTION;
use elara_base::history::{HistoryEvent, Phase, Value};
use elara_base::primitives::ids::RequestId;
use elara_base::primitives::time::Instant;
use elara_base::trace::{Event, Fact, Interest};

use crate::{
    Anomaly, CONSISTENCIES, Consistency, DataType, MicroFunction, MicroOperation, TransactionEvent,
    TransactionsVerdict, check,
};
use elara_checkers::recorded::Losses;
use elara_checkers::registry::{AppliesTo, Build, RegistryEntry};
use elara_checkers::{Checker, Property, Severity, Verdict, Violation, When};

const INITIAL_ZERO: &str =
    "no transaction wrote 0, so it counts as the initial value and is shown as nil";

const fn property(level: &Consistency) -> Property {
    Property {
        about: level.about,
        severity: Severity::WrongAnswer,
        is_required: false,
        ..Property::new(level.name, When::Always)
    }
}

/// The entry of the checker for the level with this index in [`CONSISTENCIES`].
pub(super) const fn level_entry<const LEVEL: usize>() -> RegistryEntry {
    RegistryEntry {
        property: property(&CONSISTENCIES[LEVEL]),
        applies_to: AppliesTo::SystemsThatPromiseIt,
        interest: Losses::INTEREST,
        source: "Adya 1999; Kingsbury and Alvaro 2020 (Elle)",
        needs: "transactions (`txn`) in the history",
        build: Build::Once(|_| Box::new(TransactionChecker::new(&CONSISTENCIES[LEVEL]))),
    }
}

/// Checks the transactions of a run. It keeps them all, since the dependencies are known only at
/// the end.
#[derive(Debug)]
struct TransactionChecker {
    consistency: &'static Consistency,
    history: Vec<TransactionEvent>,
    /// The time and the request of each event in `history`.
    requests: Vec<(Instant, RequestId)>,
    losses: Losses,
}

impl TransactionChecker {
    fn new(consistency: &'static Consistency) -> Self {
        Self { consistency, history: Vec::new(), requests: Vec::new(), losses: Losses::default() }
    }

    /// If any transaction of the run has a `w`, the values are registers, otherwise lists.
    fn workload(&self) -> DataType {
        let mut operations = self.history.iter().flat_map(|event| &event.operations);
        let has_writes = operations.any(|operation| operation.function == MicroFunction::Write);
        if has_writes { DataType::RwRegister } else { DataType::ListAppend }
    }

    /// Replaces 0 by nil if the registers begin with 0, and returns whether they do.
    fn replace_initial_zeros(&mut self) -> bool {
        let begin_with_zero =
            registers_begin_with_zero(self.history.iter().flat_map(|event| &event.operations));
        if begin_with_zero {
            let operations = self.history.iter_mut().flat_map(|event| &mut event.operations);
            for operation in operations {
                if operation.value == Value::Int(0) {
                    operation.value = Value::Nil;
                }
            }
        }
        begin_with_zero
    }

    /// The verdict, with the first anomaly. Those that need no cycle come first.
    fn simplest_verdict(&self) -> Verdict<Anomaly> {
        match check(&self.history, self.workload(), self.consistency) {
            Ok(verdict) => verdict.map(|mut found| found.examples.swap_remove(0)),
            Err(malformed) => Verdict::Unknown(malformed.to_string()),
        }
    }

    /// The time at which the history proves this anomaly. The proof may need more than the
    /// anomaly's own transactions: a later read may show the order of their versions. So this
    /// bisects for the shortest prefix that contains these transactions and an anomaly of this
    /// kind.
    fn proved_at(&self, anomaly: &Anomaly) -> Instant {
        let workload = self.workload();
        let proves = |last: usize| match check(&self.history[..=last], workload, self.consistency) {
            Ok(TransactionsVerdict::Violation(found)) => found.counts.contains_key(&anomaly.name),
            _ => false,
        };

        let mut last = anomaly.operations.iter().max().map_or(0, |&index| index as usize);
        if !proves(last) {
            // The whole history proves the anomaly, so its last line needs no test.
            let later_ends: Vec<usize> = (last + 1..self.history.len() - 1).collect();
            last += 1 + later_ends.partition_point(|&last| !proves(last));
        }
        let (at, _) = self.requests[last];
        at
    }

    /// Records a line of the history if it belongs to a transaction. Anomalies will refer to the
    /// line as `index`. Fails if its value is malformed.
    fn add(&mut self, event: &HistoryEvent, index: u64) -> Result<(), Violation> {
        if event.operation.function != TRANSACTION {
            return Ok(());
        }

        let value = &event.operation.value;
        let operations = match event.phase {
            // The invocation contains the operations, and there are no results.
            Phase::Fail | Phase::Info => Vec::new(),
            // Only a faulty system returns a value of another form.
            Phase::Invoke | Phase::Ok => parse_operations(value).ok_or_else(|| {
                Violation::new(event.at, format!("{value} is not a transaction"))
                    .because(event.to_string())
                    .about(event.request)
            })?,
        };

        self.history.push(TransactionEvent {
            index,
            process: event.process,
            client: Some(event.client),
            phase: event.phase,
            operations,
        });
        self.requests.push((event.at, event.request));
        Ok(())
    }
}

/// Checks a part of the history of a run, and returns its first anomaly. Those that need no cycle
/// come first. `index_of` maps a position in `history` to the number that the anomaly shows for
/// that transaction.
pub fn simplest_anomaly(
    history: &[HistoryEvent],
    consistency: &'static Consistency,
    index_of: &dyn Fn(usize) -> u64,
) -> Verdict<Anomaly> {
    let mut checker = TransactionChecker::new(consistency);
    for (line, event) in history.iter().enumerate() {
        if let Err(malformed) = checker.add(event, index_of(line)) {
            return Verdict::Unknown(malformed.message.to_string());
        }
    }

    // The check expects nil in an unwritten register, but some programs return 0.
    checker.replace_initial_zeros();
    checker.simplest_verdict()
}

/// Whether the registers of a run with these operations begin with 0: some read returns it, and no
/// transaction writes it. Many programs return 0 for a key that their map lacks, and Maelstrom
/// accepts that.
#[must_use]
pub fn registers_begin_with_zero<'a>(operations: impl Iterator<Item = &'a MicroOperation>) -> bool {
    let mut is_zero_read = false;
    let mut has_registers = false;
    for MicroOperation { function, value, .. } in operations {
        match (function, value) {
            (MicroFunction::Write, Value::Int(0)) => return false,
            (MicroFunction::Write, _) => has_registers = true,
            (MicroFunction::Read, Value::Int(0)) => is_zero_read = true,
            _ => {}
        }
    }
    is_zero_read && has_registers
}

/// The operations in a value, if it has the form of a transaction.
#[must_use]
pub fn parse_operations(value: &Value) -> Option<Vec<MicroOperation>> {
    let Value::List(operations) = value else { return None };
    operations.iter().map(parse_operation).collect()
}

fn parse_operation(operation: &Value) -> Option<MicroOperation> {
    let Value::List(parts) = operation else { return None };
    let [Value::Text(function), key, value] = &**parts else { return None };
    let function = match &**function {
        "r" => MicroFunction::Read,
        "append" => MicroFunction::Append,
        "w" => MicroFunction::Write,
        _ => return None,
    };
    Some(MicroOperation { function, key: key.clone(), value: value.clone() })
}

impl Checker for TransactionChecker {
    fn property(&self) -> Property {
        property(self.consistency)
    }

    fn interest(&self) -> Interest {
        Losses::INTEREST
    }

    fn observe(&mut self, event: &Event) -> Result<(), Violation> {
        self.losses.observe(event, self.history.len());
        match &event.fact {
            Fact::History(history) => self.add(history, self.history.len() as u64),
            _ => Ok(()),
        }
    }

    fn finish(&mut self, _: Instant) -> Verdict {
        let begin_with_zero = self.replace_initial_zeros();
        let mut verdict = self.simplest_verdict();

        // Data loss on a disk may excuse a later anomaly. So cut the history at the first loss that
        // an anomaly precedes, and report that anomaly.
        let workload = self.workload();
        let is_violated = |part: &[TransactionEvent]| {
            check(part, workload, self.consistency).is_ok_and(|verdict| verdict.is_violation())
        };
        if verdict.is_violation() && self.losses.shorten(&mut self.history, is_violated) {
            verdict = self.simplest_verdict();
        }

        verdict.map(|anomaly| {
            let violation = Violation::new(self.proved_at(&anomaly), anomaly.summary());
            let Anomaly { message, evidence, operations, .. } = anomaly;
            let note = begin_with_zero.then(|| INITIAL_ZERO.to_owned());
            let violation =
                violation.because_all(evidence.into_iter().chain([message]).chain(note));
            let requests = operations.iter().map(|&index| {
                let (_, request) = self.requests[index as usize];
                request
            });
            requests.fold(violation, Violation::about)
        })
    }
}

#[cfg(test)]
mod tests {
    use elara_base::history::Operation;

    use super::*;
    use crate::testing::{Script, assert_unknown, assert_violation, assert_violation_at};
    use crate::tests::operations as parsed;

    /// The verdict on transactions of a run: process, invocation and completion.
    fn verdict(transactions: &[(u64, &str, &str)]) -> Verdict {
        let to_value = |text: &str| {
            Value::list(parsed(text).into_iter().map(|operation| {
                let function = match operation.function {
                    MicroFunction::Read => "r",
                    MicroFunction::Append => "append",
                    MicroFunction::Write => "w",
                };
                Value::list([Value::from(function), operation.key, operation.value])
            }))
        };

        let mut script = Script::new();
        for (process, invocation, completion) in transactions {
            script = script
                .invoke(*process, Operation::new(TRANSACTION, Value::Nil, to_value(invocation)));
            script = match *completion {
                "fail" => script.fail(*process),
                "info" => script.info(*process),
                _ => script.ok(*process, to_value(completion)),
            };
        }
        script = script.invoke(9, Operation::new("read", 1, Value::Nil)).ok(9, 7);

        let level = Consistency::named("strict-serializable").expect("the level is known");
        let mut checker = TransactionChecker::new(level);
        for event in script.events() {
            let mut event = event.clone();
            // A transaction that did not commit has no results, and need not repeat its operations.
            if let Fact::History(history) = &mut event.fact
                && [Phase::Fail, Phase::Info].contains(&history.phase)
            {
                history.operation.value = Value::Nil;
            }
            checker.observe(&event).expect("the operations have the form of transactions");
        }
        checker.finish(Instant::MAX)
    }

    #[test]
    fn a_run_is_checked_by_its_own_history() {
        let good = [(0, "a x 1", "a x 1"), (1, "r x nil", "r x [1]")];
        assert_eq!(verdict(&good), Verdict::Ok);

        let stale = verdict(&[(0, "a x 1", "a x 1"), (1, "r x nil; r y nil", "r x nil; r y nil")]);
        assert_violation(&stale, "misses a write that precedes it (G-single-realtime)");
        let Verdict::Violation(violation) = stale else { unreachable!("it was one") };
        assert_eq!(violation.at, Instant::from_nanos(3_000_000));

        assert_violation(&verdict(&[(0, "a x 1", "fail"), (1, "r x nil", "r x [1]")]), "aborted");
        let unknown = [(0, "a x 1", "info"), (1, "r x nil", "r x [1]")];
        assert_eq!(verdict(&unknown), Verdict::Ok);

        assert_unknown(&verdict(&[(0, "a x 1", "a x 1")]), "no read was committed");
        assert_unknown(&verdict(&[(0, "r x nil", "r x 7")]), "not a list");

        let stale = [(0, "w x 1", "w x 1"), (1, "r x nil", "r x nil")];
        assert_violation(&verdict(&stale), "versions 1, nil of \"x\"");

        let mut checker = TransactionChecker::new(&CONSISTENCIES[0]);
        let script = Script::new().invoke(0, Operation::new(TRANSACTION, Value::Nil, 7));
        let refused = checker.observe(&script.events()[0]).expect_err("7 is no transaction");
        assert_eq!(refused.message, "7 is not a transaction");
    }

    #[test]
    fn each_level_has_a_checker() {
        for level in CONSISTENCIES {
            assert!(
                crate::CHECKERS[0].iter().any(|entry| entry.property.name == level.name),
                "{}",
                level.name
            );
        }
    }

    #[test]
    fn zero_is_the_initial_value_unless_it_is_written() {
        let read = (0, "r x nil", "r x 0");
        let write = (1, "w x 1", "w x 1");
        assert_eq!(verdict(&[read, write]), Verdict::Ok);
        assert_violation(&verdict(&[write, read]), "versions 1, nil");
        assert_eq!(verdict(&[write, (1, "w x 0", "w x 0"), read]), Verdict::Ok);
        assert_violation(&verdict(&[(0, "r x nil", "r x 7"), write]), "garbage-read");
    }

    #[test]
    fn an_anomaly_is_dated_at_the_read_that_shows_the_order_of_versions() {
        let stale = [(0, "w x 1", "w x 1"), (1, "r x nil", "r x nil"), (2, "w y 1", "w y 1")];
        assert_violation_at(&verdict(&stale), 3);

        let swapped = [
            (0, "a x 1", "a x 1"),
            (1, "a x 2", "a x 2"),
            (2, "a y 1", "a y 1"),
            (3, "r x nil", "r x [2 1]"),
            (2, "a y 2", "a y 2"),
        ];
        assert_violation_at(&verdict(&swapped), 7);
    }
}
