//! Checks a history of single operations: which keys fail, and what an `ok` does not cover.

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
use elara_workloads::set::BROADCAST;

use crate::by_key::{Verdicts, check_each_key, first_failing_key};
use crate::final_reads::{late_updates, observes_state};
use crate::recorded::{RecordedError, WHOLE_FILE};
use crate::{AnomalyReport, Assumed, CheckReport, Origin, Recording, bank, logs};

impl Recording {
    /// Checks the history at a consistency level, with at most `steps` search steps. Adds the
    /// anomalies, the reasons for an unknown verdict and the unchecked parts to `report`.
    pub(super) fn check_operations(
        &self,
        report: &mut CheckReport,
        recorded: &[HistoryEvent],
        level: &Level,
        assumed: &Assumed,
        steps: u64,
    ) -> Result<(), RecordedError> {
        self.validate(recorded, level, assumed)?;

        let initial = assumed.initial.as_ref();
        let mut history = self.initial_as_nil(recorded, level, initial)?;
        if assumed.nil_is_unknown {
            mark_nil_reads_unknown(history.to_mut(), recorded);
        }

        let conditions = Conditions {
            visibility: self.visibility(&history, level),
            initial: initial.cloned(),
            bound: level.bound,
            search: SearchOptions { steps },
        };
        for (name, verdict) in self.verdicts(report, history, level, &conditions) {
            match verdict {
                HistoryVerdict::Ok => {}
                HistoryVerdict::Vacuous(reason) => report.unknown_because.push(reason),
                HistoryVerdict::Unknown(reason) => {
                    report.unknown_because.push(reason);
                    report.is_out_of_budget = level.is_search();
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
            return Err(self.nil_reads_option_error());
        }
        if let Some(initial) = &assumed.initial
            && level.model.and_then(|model| model.initial_from(initial)).is_none()
        {
            return Err(self.error_at(WHOLE_FILE, format!("a {model} cannot start with {initial}")));
        }

        for (event, origin) in history.iter().zip(&self.origins) {
            if let Some(problem) = why_level_cannot_judge(level, &event.operation.function) {
                let message = format!("{problem}; `elara explain {model}` shows the other levels");
                return Err(self.error_at(origin.line, message));
            }
        }

        if level.bound.is_some()
            && let Some(line) = self.line_without_time
        {
            let message = format!(
                "the entry has no `time`, which {} needs; add it in nanoseconds",
                level.name.replace('-', " ")
            );
            return Err(self.error_at(line, message));
        }

        if level.is_search()
            && let Some(position) = history.iter().position(bank::is_opaque_transfer)
        {
            let message = format!(
                "`transfer` is invoked with {}; expected a map of `from`, `to` and `amount`, or \
                 say `--consistency {TOTAL}`",
                history[position].operation.value,
            );
            return Err(self.error_at(self.origins[position].line, message));
        }
        Ok(())
    }

    /// Runs the level's checkers. Adds the key counts and the unchecked operations to `report`.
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

        let mut note_unchecked = |count, noun, reason| {
            if count > 0 {
                report.not_checked.push(format!("{} {reason}", count_of(count, noun)));
            }
        };
        if matches!(level.method, Method::Offsets) {
            history = logs::with_offsets(&history, &self.origins).into();
            let unpolled = logs::unpolled_events(&history);
            note_unchecked(unpolled, "acknowledged event", "that no poll returned");
        } else if level.property.when == When::Eventually && self.model.reads_every_node {
            let late = late_updates(&history, &conditions.visibility);
            note_unchecked(late, "update", "too late for the final reads");
        }

        let mut verdicts = if self.knows_only_one_object(level) {
            check_each_key(report, &history, |part| level.check(part, conditions))
        } else {
            level.check(&history, conditions)
        };
        if let Some(model) = level.model {
            let is_checked = |event: &HistoryEvent| model.effect(&event.operation).is_some();
            let skipped =
                history.iter().filter(|event| event.phase == Phase::Ok && !is_checked(event));
            report
                .not_checked
                .extend(counts_by_function(skipped.map(|event| &*event.operation.function)));

            let initial = conditions.initial.as_ref();
            verdicts = self.vacuous_if_untested(verdicts, &history, initial, is_checked);
        }

        // At these levels, each key can be checked alone, so the report can count the failing keys.
        let holds_by_key = match level.method {
            Method::Linearizable | Method::Bounded | Method::Session(_) => true,
            // The poll of a consumer belongs to no single key.
            Method::Offsets => history.iter().all(|event| event.operation.key != Value::Nil),
            _ => false,
        };
        if !holds_by_key {
            return verdicts;
        }

        let check_key = |part: &[HistoryEvent], steps| {
            level.check(part, &Conditions { search: SearchOptions { steps }, ..conditions.clone() })
        };
        first_failing_key(report, &history, verdicts, conditions.search.steps, check_key)
    }

    /// Whether the level only counts events, although the model has independent objects. Its
    /// checker would mix them up.
    fn knows_only_one_object(&self, level: &Level) -> bool {
        let has_objects =
            self.model == BROADCAST || (self.model.levels)().iter().any(Level::is_search);
        has_objects && matches!(level.method, Method::Observer(_))
    }

    /// Turns `Ok` into `Vacuous` if the history has no response that could have been wrong.
    fn vacuous_if_untested(
        &self,
        mut verdicts: Verdicts,
        history: &[HistoryEvent],
        initial: Option<&Value>,
        is_checked: impl Fn(&HistoryEvent) -> bool,
    ) -> Verdicts {
        let mut observations = history
            .iter()
            .filter(|event| event.phase == Phase::Ok && is_checked(event) && observes_state(event));
        let needed = if self.model.needs_two_answers && initial.is_none() { 2 } else { 1 };
        if observations.nth(needed - 1).is_some() {
            return verdicts;
        }

        let reason = if needed == 1 {
            "no answer shows the state of an object, so none could be wrong"
        } else {
            "there are no two answers to compare, so none could be wrong"
        };
        for (_, verdict) in &mut verdicts {
            if *verdict == HistoryVerdict::Ok {
                *verdict = HistoryVerdict::Vacuous(reason.to_owned());
            }
        }
        verdicts
    }

    /// The properties that a user might expect this level to check, although it does not.
    fn unchecked_properties(
        &self,
        history: &[HistoryEvent],
        level: &Level,
        assumed: &Assumed,
    ) -> Vec<String> {
        let mut unchecked = Vec::new();
        let nil_reads = history.iter().filter(|event| is_nil_read(event)).count() as u64;
        if assumed.nil_is_unknown && nil_reads > 0 {
            unchecked.push(format!("{} of nil", count_of(nil_reads, "read")));
        }

        match level.method {
            Method::Session(None) => {
                let (verdicts, ..) = session_guarantees::check(history);
                for (guarantee, verdict) in verdicts {
                    if matches!(verdict, HistoryVerdict::Vacuous(_)) {
                        unchecked.push(format!(
                            "{}: no process has two such operations",
                            guarantee.name()
                        ));
                    }
                }
            }
            _ if self.model == BANK => {
                unchecked.extend(bank::unchecked_properties(
                    history,
                    level,
                    assumed.initial.as_ref(),
                ));
            }
            _ => {}
        }
        unchecked
    }

    /// Reports a counterexample, with the lines of its operations in the file.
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
            for &position in &found.operations {
                let operation = describe_operation(history, position);
                evidence.push(format!("line {}: {operation}", line(position)));
            }
        }

        // `last` ends the shortest prefix of the history that has the violation.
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
            operations: found
                .operations
                .into_iter()
                .map(|position| self.origins[position].index)
                .collect(),
            evidence,
        }
    }
}

/// The operation that is invoked at this position, with its result.
fn describe_operation(history: &[HistoryEvent], position: usize) -> String {
    let invoked = &history[position];
    let completion = history[position + 1..].iter().find(|event| event.process == invoked.process);
    let operation = match completion {
        Some(completion) if completion.phase == Phase::Ok => {
            with_result(&invoked.operation, &completion.operation.value)
        }
        _ => noun(&invoked.operation),
    };
    format!("{}'s {operation}", invoked.actor())
}

pub(super) fn is_nil_read(event: &HistoryEvent) -> bool {
    let operation = &event.operation;
    event.phase == Phase::Ok
        && operation.function == functions::READ
        && operation.value == Value::Nil
}

/// Gives an unknown outcome to the reads that were recorded with nil.
fn mark_nil_reads_unknown(history: &mut [HistoryEvent], recorded: &[HistoryEvent]) {
    for (event, as_recorded) in history.iter_mut().zip(recorded) {
        if is_nil_read(as_recorded) {
            event.phase = Phase::Info;
        }
    }
}

/// One text for each function, such as "3 operations of `read`".
pub(super) fn counts_by_function<'a>(functions: impl Iterator<Item = &'a str>) -> Vec<String> {
    let mut counts: SortedMap<&str, u64> = SortedMap::new();
    for function in functions {
        *counts.entry(function).or_default() += 1;
    }

    counts
        .into_iter()
        .map(|(function, count)| format!("{} of `{function}`", count_of(count, "operation")))
        .collect()
}
