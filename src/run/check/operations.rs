//! Checks a history of single operations: which keys fail, and what an ok leaves open.

use std::borrow::Cow;

use elara_base::history::{HistoryEvent, Phase, Value, functions};
use elara_base::primitives::sorted::{SortedMap, SortedSet};
use elara_base::words::count_of;
use elara_base::words::operations::{noun, with_result};
use elara_checkers::histories::bounded_staleness::is_bounded_answer;
use elara_checkers::histories::session_guarantees;
use elara_checkers::models::{KeyValue, SequentialSpecification, WithInitialState};
use elara_checkers::recorded::{Counterexample, HistoryVerdict, Settling};

use crate::check::levels::OperationLevel;
use crate::check::properties::{Property, late_updates};
use crate::check::shapes::tests_the_system;
use crate::check::{
    AnomalyReport, Assumed, CheckReport, KeyCounts, Level, Origin, Recording, bank, logs,
};
use crate::recorded::RecordedError;

/// The verdicts of a level, each with the name of its property.
type Verdicts = Vec<(&'static str, HistoryVerdict)>;

/// The least budget with which a single key is checked again.
const KEY_STEPS_MIN: u64 = 1 << 12;

impl Recording {
    pub(super) fn check_operations(
        &self,
        report: &mut CheckReport,
        recorded: &[HistoryEvent],
        (level, steps): (&Level, u64),
        assumed: &Assumed,
    ) -> Result<(), RecordedError> {
        self.validate(recorded, level, assumed)?;
        let initial = assumed.initial.as_ref();
        let mut history = self.initial_as_nil(recorded, level, initial)?;
        if assumed.nil_is_unknown {
            history = without_nil_reads(recorded, history);
        }
        // A wrong total breaks every level, and is found without a search.
        let total = (self.model.name == bank::NAME).then(|| bank::check_total(&history, initial));
        let verdicts = match (level, total) {
            (Level::Property(property), _) => self.check_property(report, &history, *property),
            (Level::Total, Some(total)) | (_, Some(total @ HistoryVerdict::Violation(_))) => {
                vec![(bank::TOTAL, total)]
            }
            _ => {
                let specification = self.specification(level, initial);
                let has_bounded_reads = history.iter().any(is_bounded_answer);
                let check = |part: &[HistoryEvent], steps| {
                    level.check(part, &specification, (steps, has_bounded_reads))
                };
                let is_skipped = |event: &&HistoryEvent| {
                    event.phase == Phase::Ok && specification.effect(&event.operation).is_none()
                };
                let skipped = history.iter().filter(is_skipped);
                report.not_checked.extend(by_function(skipped.map(|it| &*it.operation.function)));
                let verdicts = check(&history, steps);
                let is_tested =
                    |event: &HistoryEvent| specification.effect(&event.operation).is_some();
                let verdicts = self.vacuous_if_untested(verdicts, &history, initial, is_tested);
                if level.is_local() {
                    first_key(report, &history, verdicts, steps, check)
                } else {
                    verdicts
                }
            }
        };
        for (name, verdict) in verdicts {
            match verdict {
                HistoryVerdict::Ok => {}
                HistoryVerdict::Vacuous(reason) => report.unknown_because.push(reason),
                HistoryVerdict::Unknown(reason) => {
                    report.unknown_because.push(reason);
                    report.spent = level.searches();
                }
                HistoryVerdict::Violation(found) => {
                    report.anomalies.push(self.anomaly(name, found, recorded));
                }
            }
        }
        report.not_checked.extend(self.left_open(recorded, level, assumed));
        Ok(())
    }

    /// Refuses what cannot be checked at this level.
    fn validate(
        &self,
        history: &[HistoryEvent],
        level: &Level,
        assumed: &Assumed,
    ) -> Result<(), RecordedError> {
        let model = self.model.name;
        if assumed.nil_is_unknown && !self.model.reads_nil() {
            return Err(self.no_register());
        }
        if let Some(initial) = &assumed.initial {
            let object = self.model.object().map(|object| object.specification);
            if object.and_then(|object| object.initial_from(initial)).is_none() {
                return Err(self.error_at(0, format!("a {model} cannot start with {initial}")));
            }
        }
        if let (Level::Bounded(_), Some(line)) = (level, self.line_without_time) {
            let message =
                "the entry has no `time`, which bounded staleness needs; add it in nanoseconds";
            return Err(self.error_at(line, message.to_owned()));
        }
        match history.iter().position(bank::is_opaque_transfer) {
            Some(position) if *level != Level::Total => Err(self.error_at(
                self.origins[position].line,
                format!(
                    "`transfer` is invoked with {}; expected a map of `from`, `to` and `amount`, or say `--consistency {}`",
                    history[position].operation.value,
                    bank::TOTAL
                ),
            )),
            _ => Ok(()),
        }
    }

    fn settling(&self, history: &[HistoryEvent], property: Property) -> Settling {
        match &self.remarks.settling {
            Some(settling) => settling.clone(),
            // The run had no quiet phase, or no time limit.
            None if self.remarks.is_from_a_run => Settling::FinalReads(SortedSet::new()),
            None => property.final_reads(history, &self.origins),
        }
    }

    fn check_property(
        &self,
        report: &mut CheckReport,
        history: &[HistoryEvent],
        property: Property,
    ) -> Verdicts {
        let settling = self.settling(history, property);
        if property.is_eventual() {
            let late = late_updates(history, &settling);
            let late = (late > 0).then(|| count_of(late, "update"));
            report
                .not_checked
                .extend(late.map(|late| format!("{late} too late for the final reads")));
            return vec![(property.checker(), property.check(history, &settling))];
        }
        if property != Property::Offsets {
            let verdicts = vec![(property.checker(), property.check(history, &settling))];
            return self.vacuous_if_untested(verdicts, history, None, |_| true);
        }
        let history = logs::with_offsets(history, &self.origins);
        let unpolled = logs::unpolled_events(&history);
        let unpolled = (unpolled > 0).then(|| count_of(unpolled, "acknowledged event"));
        report.not_checked.extend(unpolled.map(|events| format!("{events} that no poll returned")));
        let check =
            |part: &[HistoryEvent], _| vec![(property.checker(), property.check(part, &settling))];
        let verdicts = check(&history, 0);
        // The poll of a consumer belongs to no single key.
        if history.iter().any(|event| event.operation.key == Value::Nil) {
            return verdicts;
        }
        first_key(report, &history, verdicts, 0, check)
    }

    /// An ok needs an answer that could have been wrong.
    fn vacuous_if_untested(
        &self,
        mut verdicts: Verdicts,
        history: &[HistoryEvent],
        initial: Option<&Value>,
        is_checked: impl Fn(&HistoryEvent) -> bool,
    ) -> Verdicts {
        let answers = history.iter().filter(|event| event.phase == Phase::Ok && is_checked(event));
        let needed = self.model.answers_needed(initial);
        let mut tests = answers.filter(|event| tests_the_system(self.model.name, &event.operation));
        if tests.nth(needed - 1).is_none() {
            let reason = if needed == 1 {
                "no answer shows the state of an object, so none could be wrong"
            } else {
                "there are no two answers to compare, so none could be wrong"
            };
            for (_, verdict) in verdicts.iter_mut().filter(|(_, it)| *it == HistoryVerdict::Ok) {
                *verdict = HistoryVerdict::Vacuous(reason.to_owned());
            }
        }
        verdicts
    }

    /// The properties that a reader might take for checked at this level, though they are not.
    fn left_open(&self, history: &[HistoryEvent], level: &Level, assumed: &Assumed) -> Vec<String> {
        let mut open = Vec::new();
        let nil_reads = history.iter().filter(|event| is_nil_read(event)).count() as u64;
        if assumed.nil_is_unknown && nil_reads > 0 {
            open.push(format!("{} of nil", count_of(nil_reads, "read")));
        }
        match level {
            Level::Operations(OperationLevel::Session, _) => {
                let each = session_guarantees::check(history).0.into_iter();
                let idle = each.filter(|(_, it)| matches!(it, HistoryVerdict::Vacuous(_)));
                open.extend(
                    idle.map(|(it, _)| {
                        format!("{}: no process has two such operations", it.name())
                    }),
                );
            }
            _ if self.model.name == bank::NAME => {
                open.extend(bank::left_open(history, level, assumed.initial.as_ref()));
            }
            _ => {}
        }
        open
    }

    fn anomaly(
        &self,
        name: &str,
        found: Counterexample,
        history: &[HistoryEvent],
    ) -> AnomalyReport {
        let line = |position: usize| self.origins[position].line;
        let facts = found.violation.evidence.iter().map(|fact| match fact.request {
            Some(request) => format!("line {}: {fact}", line(request.sequence as usize)),
            None => fact.to_string(),
        });
        let mut evidence: Vec<String> = facts.collect();
        if evidence.is_empty() {
            let facts = found
                .operations
                .iter()
                .map(|it| format!("line {}: {}", line(*it), describe_entry(history, *it)));
            evidence.extend(facts);
        }
        if let Some(last) = found.prefix {
            let Origin { index, line, .. } = self.origins[last];
            evidence.insert(
                0,
                format!("the shortest prefix that fails ends with index {index} on line {line}"),
            );
        }
        AnomalyReport {
            name: name.to_owned(),
            message: found.violation.message,
            operations: found.operations.iter().map(|it| self.origins[*it].index).collect(),
            evidence,
        }
    }

    /// The object for a search at this level.
    fn specification(&self, level: &Level, initial: Option<&Value>) -> WithInitialState<'static> {
        let object = self.model.object().expect("`Level::named` checked the model");
        let is_bounded = matches!(level, Level::Bounded(_)) && self.model.name == "key-value";
        let specification =
            if is_bounded { &KeyValue::WITH_BOUNDED_READS } else { object.specification };
        let initial = initial
            .map_or_else(|| Some(specification.initial()), |it| specification.initial_from(it));
        WithInitialState { specification, initial: initial.expect("it was validated") }
    }
}

/// The operation that is invoked at this position, with its result.
fn describe_entry(history: &[HistoryEvent], position: usize) -> String {
    let invoked = &history[position];
    let ended = history[position + 1..].iter().find(|event| event.process == invoked.process);
    let what = match ended.filter(|ended| ended.phase == Phase::Ok) {
        Some(ended) => with_result(&invoked.operation, &ended.operation.value),
        None => noun(&invoked.operation),
    };
    format!("{}'s {what}", invoked.actor())
}

pub(super) fn is_nil_read(event: &HistoryEvent) -> bool {
    let operation = &event.operation;
    event.phase == Phase::Ok
        && operation.function == functions::READ
        && operation.value == Value::Nil
}

/// Gives an unknown outcome to the reads that were recorded with nil.
fn without_nil_reads<'a>(
    recorded: &[HistoryEvent],
    history: Cow<'a, [HistoryEvent]>,
) -> Cow<'a, [HistoryEvent]> {
    let mut history = history.into_owned();
    for (event, _) in history.iter_mut().zip(recorded).filter(|(_, it)| is_nil_read(it)) {
        event.phase = Phase::Info;
    }
    Cow::Owned(history)
}

/// How many operations have each function.
pub(super) fn by_function<'a>(functions: impl Iterator<Item = &'a str>) -> Vec<String> {
    let mut counts: SortedMap<&str, u64> = SortedMap::new();
    functions.for_each(|function| *counts.entry(function).or_default() += 1);
    let texts = counts.into_iter();
    texts
        .map(|(function, count)| format!("{} of `{function}`", count_of(count, "operation")))
        .collect()
}

/// If a history of several keys fails, checks each key alone, and counts those that fail. Returns the verdicts on the key that
/// fails first.
fn first_key(
    report: &mut CheckReport,
    history: &[HistoryEvent],
    verdicts: Verdicts,
    steps: u64,
    check: impl Fn(&[HistoryEvent], u64) -> Verdicts,
) -> Verdicts {
    // The position of an operation that proves a violation.
    let proof = |verdicts: &Verdicts| {
        verdicts.iter().find_map(|(_, verdict)| match verdict {
            HistoryVerdict::Violation(found) => {
                found.prefix.or(found.operations.iter().max().copied())
            }
            _ => None,
        })
    };
    let Some(position) = proof(&verdicts) else { return verdicts };
    let mut keys: SortedMap<&Value, Vec<usize>> = SortedMap::new();
    for (position, event) in history.iter().enumerate() {
        keys.entry(&event.operation.key).or_default().push(position);
    }
    if keys.remove(&history[position].operation.key).is_none() || keys.is_empty() {
        return verdicts;
    }
    let mut counts = KeyCounts { all: keys.len() as u64 + 1, failing: 1, undecided: 0 };
    let steps = (steps / counts.all).max(KEY_STEPS_MIN);
    let mut first = (position, verdicts);
    for positions in keys.values() {
        let part: Vec<HistoryEvent> = positions.iter().map(|it| history[*it].clone()).collect();
        let verdicts = renumber(check(&part, steps), positions);
        let Some(position) = proof(&verdicts) else {
            counts.undecided +=
                u64::from(verdicts.iter().any(|(_, it)| matches!(it, HistoryVerdict::Unknown(_))));
            continue;
        };
        counts.failing += 1;
        if position < first.0 {
            first = (position, verdicts);
        }
    }
    report.keys = Some(counts);
    first.1
}

/// Turns positions in a part of a history into positions in the whole.
fn renumber(mut verdicts: Verdicts, positions: &[usize]) -> Verdicts {
    for (_, verdict) in &mut verdicts {
        if let HistoryVerdict::Violation(Counterexample { operations, prefix, order, .. }) = verdict
        {
            operations.iter_mut().chain(prefix).chain(order).for_each(|it| *it = positions[*it]);
            operations.dedup();
        }
    }
    verdicts
}
