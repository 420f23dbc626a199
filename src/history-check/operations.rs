//! Checks a history of single operations: which keys fail, and what an ok leaves open.

use std::borrow::Cow;

use elara_base::history::{HistoryEvent, Phase, Value, functions};
use elara_base::primitives::sorted::SortedMap;
use elara_base::words::count_of;
use elara_base::words::operations::{noun, with_result};
use elara_checkers::When;
use elara_checkers::histories::session_guarantees;
use elara_checkers::recorded::{Counterexample, HistoryVerdict, SearchOptions};
use elara_scenario::workload::why_level_cannot_judge;
use elara_workloads::bank::{BANK, TOTAL, constant_total};
use elara_workloads::key_value::has_registers;
use elara_workloads::level::{Conditions, Level, Method};

use crate::final_reads::{late_updates, observes};
use crate::recorded::RecordedError;
use crate::{AnomalyReport, Assumed, CheckReport, KeyCounts, Origin, Recording, bank, logs};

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
        let (patience, initial) = (self.patience(&history, level), initial.cloned());
        let conditions =
            Conditions { patience, initial, bound: level.bound, search: SearchOptions { steps } };
        let verdicts = self.verdicts(report, history, level, &conditions);
        for (name, verdict) in verdicts {
            match verdict {
                HistoryVerdict::Ok => {}
                HistoryVerdict::Vacuous(reason) => report.unknown_because.push(reason),
                HistoryVerdict::Unknown(reason) => {
                    report.unknown_because.push(reason);
                    report.spent = level.is_search();
                }
                HistoryVerdict::Violation(found) => {
                    report.anomalies.push(self.anomaly(name, found, recorded));
                }
            }
        }
        report.not_checked.extend(self.unchecked_properties(recorded, level, assumed));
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
        if assumed.nil_is_unknown && !has_registers(&self.model) {
            return Err(self.no_register());
        }
        if let Some(initial) = &assumed.initial
            && level.model.and_then(|it| it.initial_from(initial)).is_none()
        {
            return Err(self.error_at(0, format!("a {model} cannot start with {initial}")));
        }
        // A level that only counts would mix up the objects.
        let is_of_one =
            matches!(level.method, Method::Observer(_)) && (self.model.levels)()[0].is_search();
        for (event, origin) in history.iter().zip(&self.origins) {
            let is_other = is_of_one && event.operation.key != history[0].operation.key;
            let other =
                is_other.then(|| format!("the level `{}` can judge only one object", level.name));
            if let Some(problem) =
                other.or_else(|| why_level_cannot_judge(level, &event.operation.function))
            {
                return Err(self.error_at(
                    origin.line,
                    format!("{problem}; `elara explain {model}` shows the other levels"),
                ));
            }
        }
        if let (Some(_), Some(line)) = (level.bound, self.line_without_time) {
            let message = format!(
                "the entry has no `time`, which {} needs; add it in nanoseconds",
                level.name.replace('-', " ")
            );
            return Err(self.error_at(line, message));
        }
        match history.iter().position(bank::is_opaque_transfer) {
            Some(position) if level.is_search() => Err(self.error_at(
                self.origins[position].line,
                format!(
                    "`transfer` is invoked with {}; expected a map of `from`, `to` and `amount`, \
                     or say `--consistency {TOTAL}`",
                    history[position].operation.value,
                ),
            )),
            _ => Ok(()),
        }
    }

    fn verdicts(
        &self,
        report: &mut CheckReport,
        mut history: Cow<'_, [HistoryEvent]>,
        level: &Level,
        conditions: &Conditions,
    ) -> Verdicts {
        // A wrong total breaks every level, and is found without a search.
        if self.model == BANK
            && let total @ [(_, HistoryVerdict::Violation(_))] =
                &constant_total().check(&history, conditions)[..]
        {
            return total.into();
        }
        let mut note = |count, noun, rest| {
            report
                .not_checked
                .extend((count > 0).then(|| format!("{} {rest}", count_of(count, noun))));
        };
        if matches!(level.method, Method::Offsets) {
            history = logs::with_offsets(&history, &self.origins).into();
            note(logs::unpolled_events(&history), "acknowledged event", "that no poll returned");
        } else if level.property.when == When::Eventually && self.model.reads_every_node {
            note(
                late_updates(&history, &conditions.patience),
                "update",
                "too late for the final reads",
            );
        }
        let check = |part: &[HistoryEvent], steps| {
            level.check(part, &Conditions { search: SearchOptions { steps }, ..conditions.clone() })
        };
        let mut verdicts = level.check(&history, conditions);
        if let Some(model) = level.model {
            let is_tested = |event: &HistoryEvent| model.effect(&event.operation).is_some();
            let skipped = history.iter().filter(|it| it.phase == Phase::Ok && !is_tested(it));
            report.not_checked.extend(by_function(skipped.map(|it| &*it.operation.function)));
            verdicts = self.vacuous_if_untested(
                verdicts,
                &history,
                conditions.initial.as_ref(),
                is_tested,
            );
        }
        let holds_by_key = match level.method {
            Method::Linearizable | Method::Bounded | Method::Session(_) => true,
            // The poll of a consumer belongs to no single key.
            Method::Offsets => history.iter().all(|event| event.operation.key != Value::Nil),
            _ => false,
        };
        if holds_by_key {
            first_key(report, &history, verdicts, conditions.search.steps, check)
        } else {
            verdicts
        }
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
        let needed = 1 + usize::from(self.model.compares_answers && initial.is_none());
        let mut tests = answers.filter(|event| observes(event));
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
    fn unchecked_properties(
        &self,
        history: &[HistoryEvent],
        level: &Level,
        assumed: &Assumed,
    ) -> Vec<String> {
        let mut open = Vec::new();
        let nil_reads = history.iter().filter(|event| is_nil_read(event)).count() as u64;
        if assumed.nil_is_unknown && nil_reads > 0 {
            open.push(format!("{} of nil", count_of(nil_reads, "read")));
        }
        match level.method {
            Method::Session(None) => {
                let each = session_guarantees::check(history).0.into_iter();
                let idle = each.filter(|(_, it)| matches!(it, HistoryVerdict::Vacuous(_)));
                open.extend(
                    idle.map(|(it, _)| {
                        format!("{}: no process has two such operations", it.name())
                    }),
                );
            }
            _ if self.model == BANK => {
                open.extend(bank::unchecked_properties(history, level, assumed.initial.as_ref()));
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
            let prefix = format!(
                "the history first fails on line {line} (index {index}); an operation is named by \
                 the line that invokes it"
            );
            evidence.insert(0, prefix);
        }
        AnomalyReport {
            name: name.to_owned(),
            message: found.violation.message.to_string(),
            operations: found.operations.into_iter().map(|it| self.origins[it].index).collect(),
            evidence,
        }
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

/// If a history of several keys fails, checks each key alone, and counts those that fail. Returns
/// the verdicts on the key that fails first.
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
