//! Checks a recorded history: the library behind `elara check`.
//!
//! ```text
//! file -> history::recorded -> objects | transactions -> checkers -> CheckReport
//!         entries              events for the model      verdict      plain data
//! ```
//!
//! Reading is separate from checking, so a check that runs out of budget can be repeated without reading the file again.

mod initial_value;
mod levels;
mod models;
mod objects;
mod shapes;
mod transactions;

use crate::kernel::sorted::{SortedMap, SortedSet};
use std::io::Read;
use std::sync::Arc;

use serde::Serialize;

use crate::checkers::recorded::{Counterexample, HistoryVerdict};
use crate::checkers::transactions::{Malformed, TransactionEvent, Workload};
pub use crate::history::Phase;
use crate::history::recorded::{HistoryEntry, Reader, RecordedError};
use crate::history::{HistoryEvent, Value};
pub use crate::run::check::levels::Level;
pub use crate::run::check::models::{Model, missing_model, models};
use crate::run::report::RunVerdict;

/// The result of a check, and the JSON document of `elara check --format json`: same fields, names and order.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize)]
#[serde(rename_all = "kebab-case")]
pub struct CheckReport {
    /// The name of the file.
    pub history: String,
    /// The name of the model.
    pub model: String,
    /// The name of the level.
    pub consistency: String,
    /// The verdict.
    pub verdict: RunVerdict,
    /// How many operations were invoked.
    pub operations: u64,
    /// The anomalies in the history that the level forbids.
    pub anomalies: Vec<AnomalyReport>,
    /// Reasons why the verdict is unknown.
    pub unknown_because: Vec<String>,
    /// Whether the search ran out of its budget, so a larger one may decide.
    #[serde(skip)]
    pub spent: bool,
    /// How long the check took, in nanoseconds. Filled in by the command line; the only field that differs between equal checks.
    pub wall_ns: u64,
}

/// A violation of the consistency level.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize)]
pub struct AnomalyReport {
    /// The violated property, or the anomaly's usual name, such as `G1c`.
    #[serde(rename = "type")]
    pub name: String,
    /// The problem, in a sentence.
    pub message: String,
    /// The indices of the entries that show it: invocations of operations, completions of transactions.
    pub operations: Vec<u64>,
    /// The evidence, in order.
    pub evidence: Vec<String>,
}

/// Whether the history is of one object or of many.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum Objects {
    /// Decided by the first invocation.
    #[default]
    Guess,
    /// One: a list of two elements is a plain value.
    One,
    /// Many: each value is `[key, value]`.
    Many,
}

/// An operation, for reports that draw it.
#[derive(Clone, Debug, PartialEq, Eq, Serialize)]
pub struct OperationReport {
    /// The index of its invocation.
    pub index: u64,
    /// The index of its completion; `None` if it never completed.
    pub ended: Option<u64>,
    /// The process that invoked it.
    pub process: u64,
    /// The position of its invocation among the entries.
    pub from: usize,
    /// The position of its completion; `None` if it may still take effect.
    pub to: Option<usize>,
    /// The operation and its result.
    pub label: String,
    /// How it completed; `Invoke` if it never did.
    pub outcome: Phase,
}

/// Where an entry is in the file.
#[derive(Clone, Copy, Debug)]
struct Origin {
    index: u64,
    line: u64,
}

/// A history, converted for its model.
#[derive(Debug)]
pub struct Recording {
    file: String,
    model: Model,
    events: Events,
    origins: Vec<Origin>,
    ignored: u64,
    /// The initial value of all objects; `None` for the model's default.
    initial: Option<Value>,
}

#[derive(Debug)]
enum Events {
    Operations(Vec<HistoryEvent>),
    Transactions(Workload, Vec<TransactionEvent>),
}

/// Reads a history for a model.
///
/// # Errors
/// The input is not a history, or not one of this model: see [`Reader`].
pub fn read(
    file: &str,
    input: impl Read,
    (model, objects): (Model, Objects),
) -> Result<Recording, RecordedError> {
    let mut reader = Reader::new(file, input);
    let mut origins = Vec::new();
    let events = if let Some(workload) = model.workload() {
        let mut events = Vec::new();
        for_each_entry(&mut reader, &mut origins, |entry| {
            events.push(transactions::event(entry)?);
            Ok(())
        })?;
        Events::Transactions(workload, events)
    } else {
        let mut operations = objects::Operations::new(&model, objects);
        for_each_entry(&mut reader, &mut origins, |entry| operations.add(entry))?;
        Events::Operations(operations.history)
    };
    Ok(Recording {
        file: file.to_owned(),
        model,
        events,
        origins,
        ignored: reader.ignored(),
        initial: None,
    })
}

fn for_each_entry(
    reader: &mut Reader<impl Read>,
    origins: &mut Vec<Origin>,
    mut visit: impl FnMut(&HistoryEntry) -> Result<(), String>,
) -> Result<(), RecordedError> {
    while let Some(entry) = reader.next().transpose()? {
        visit(&entry).map_err(|message| reader.error_at(entry.line, message))?;
        origins.push(Origin { index: entry.index, line: entry.line });
    }
    Ok(())
}

/// The function names at the beginning of a history, to suggest models for it.
///
/// # Errors
/// The input is not a history.
pub fn functions(file: &str, input: impl Read) -> Result<SortedSet<Arc<str>>, RecordedError> {
    const ENTRIES: usize = 10_000;
    let entries = Reader::new(file, input).take(ENTRIES);
    entries.map(|entry| entry.map(|entry| entry.function)).collect()
}

impl Recording {
    /// Checks the history at a level, with at most `steps` search steps.
    ///
    /// # Errors
    /// The model cannot check the history, or it does not have the level.
    pub fn check(&self, level: &Level, steps: u64) -> Result<CheckReport, RecordedError> {
        let mut report = self.check_with_initial(self.initial.as_ref(), level, steps)?;
        if report.verdict == RunVerdict::Violation
            && let Some(initial) = self.apparent_initial().filter(|_| self.initial.is_none())
            && let Ok(retried) = self.check_with_initial(Some(&initial), level, steps)
            && retried.verdict == RunVerdict::Ok
        {
            let hint = format!(
                "if each object has the initial value {initial}, the history is correct: say `--initial {initial}`"
            );
            report.anomalies[0].evidence.push(hint);
        }
        Ok(report)
    }

    fn check_with_initial(
        &self,
        initial: Option<&Value>,
        level: &Level,
        steps: u64,
    ) -> Result<CheckReport, RecordedError> {
        let mut report = CheckReport {
            history: self.file.clone(),
            model: self.model.name.to_owned(),
            consistency: level.name(),
            verdict: RunVerdict::Ok,
            operations: self.invocation_count(),
            ..CheckReport::default()
        };
        match &self.events {
            Events::Operations(history) => {
                let model = self.model.object().expect("the model of operations is an object");
                let model = self.specification_with_initial(model.specification, initial)?;
                let history = self.initial_as_nil(history, level, initial)?;
                for (name, verdict) in level.check(&history, &*model, steps) {
                    self.add_verdict(&mut report, name, level.searches(), verdict);
                }
            }
            Events::Transactions(workload, history) => {
                let history = self.transactions_with_initial_as_nil(*workload, history, initial)?;
                transactions::check_history(&mut report, *workload, &history, level)
                    .map_err(|error| self.malformed_error(&error))?;
            }
        }
        report.verdict = match (report.anomalies.is_empty(), report.unknown_because.is_empty()) {
            (false, _) => RunVerdict::Violation,
            (true, false) => RunVerdict::Unknown,
            (true, true) => RunVerdict::Ok,
        };
        if report.verdict == RunVerdict::Unknown && self.ignored > 0 {
            let ignored = self.ignored;
            let note =
                format!("{ignored} entries were ignored because their process is not a number");
            report.unknown_because.push(note);
        }
        Ok(report)
    }

    fn malformed_error(&self, error: &Malformed) -> RecordedError {
        let position = self.origins.partition_point(|origin| origin.index < error.index);
        let line = self.origins.get(position).map_or(0, |origin| origin.line);
        self.error_at(line, error.message.clone())
    }

    fn add_verdict(
        &self,
        report: &mut CheckReport,
        name: &str,
        is_search: bool,
        verdict: HistoryVerdict,
    ) {
        match verdict {
            HistoryVerdict::Ok => {}
            HistoryVerdict::Vacuous(reason) => report.unknown_because.push(reason),
            HistoryVerdict::Unknown(reason) => {
                report.unknown_because.push(reason);
                report.spent = is_search;
            }
            HistoryVerdict::Violation(counterexample) => {
                report.anomalies.push(self.anomaly(name, counterexample));
            }
        }
    }

    fn anomaly(&self, name: &str, counterexample: Counterexample) -> AnomalyReport {
        let mut evidence = counterexample.violation.facts();
        if let Some(last) = counterexample.prefix {
            let Origin { index, line } = self.origins[last];
            let fact = format!(
                "the shortest prefix that fails ends with index {index} on line {line}; {} more events follow",
                self.origins.len() - 1 - last
            );
            evidence.insert(0, fact);
        }
        AnomalyReport {
            name: name.to_owned(),
            message: counterexample.violation.message,
            operations: counterexample
                .operations
                .iter()
                .map(|position| self.origins[*position].index)
                .collect(),
            evidence,
        }
    }

    fn invocation_count(&self) -> u64 {
        let is_invoke = |phase: Phase| phase == Phase::Invoke;
        let count = match &self.events {
            Events::Operations(history) => {
                history.iter().filter(|event| is_invoke(event.phase)).count()
            }
            Events::Transactions(_, history) => {
                history.iter().filter(|event| is_invoke(event.phase)).count()
            }
        };
        count as u64
    }

    /// All operations, in the order of their invocations.
    #[must_use]
    pub fn operations(&self) -> Vec<OperationReport> {
        match &self.events {
            Events::Operations(history) => {
                let lines = history.iter().map(|event| {
                    let value = &event.operation.value;
                    let result = if *value == Value::Nil { None } else { Some(value.to_string()) };
                    (event.process, event.phase, event.operation.to_string(), result)
                });
                self.pair_up(lines)
            }
            Events::Transactions(_, history) => {
                let lines = history.iter().map(|event| {
                    let text = transactions::label(&event.operations);
                    (event.process, event.phase, text.clone(), Some(text))
                });
                self.pair_up(lines)
            }
        }
    }

    /// Pairs invocations with completions. Each line has the process, the phase, the operation and its result.
    fn pair_up(
        &self,
        lines: impl Iterator<Item = (u64, Phase, String, Option<String>)>,
    ) -> Vec<OperationReport> {
        let mut operations: Vec<OperationReport> = Vec::new();
        let mut in_flight = SortedMap::new();
        for (position, (process, phase, invoked, result)) in lines.enumerate() {
            let index = self.origins[position].index;
            if phase == Phase::Invoke {
                in_flight.insert(process, operations.len());
                operations.push(OperationReport {
                    index,
                    ended: None,
                    process,
                    from: position,
                    to: None,
                    label: invoked,
                    outcome: phase,
                });
                continue;
            }
            let invocation = in_flight.remove(&process).expect("each completion has an invocation");
            let operation: &mut OperationReport = &mut operations[invocation];
            (operation.ended, operation.outcome) = (Some(index), phase);
            // An operation with an unknown outcome may take effect at any later time.
            operation.to = (phase != Phase::Info).then_some(position);
            match result {
                Some(result) if phase == Phase::Ok && self.model.workload().is_some() => {
                    operation.label = result;
                }
                Some(result) if phase == Phase::Ok && !operation.label.ends_with(&result) => {
                    operation.label = format!("{}: {result}", operation.label);
                }
                None if phase == Phase::Ok && self.model.returns_value(&operation.label) => {
                    operation.label += ": nil";
                }
                _ => {}
            }
        }
        operations
    }
}
