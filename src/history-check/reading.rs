//! Reads a history, and finds its model.

use std::io::Read;
use std::sync::Arc;

use elara_base::history::{Phase, functions};
use elara_run::report::RunVerdict;
use elara_scenario::workload::level_name;
use elara_workloads::Workload;
use elara_workloads::level::Level;
use elara_workloads::transactions::data_type;

use crate::recorded::{HistoryEntry, HistoryReader, RecordedError, Remark};
use crate::remarks::Remarks;
use crate::{
    AnomalyReport, CheckReport, Events, Objects, Origin, Recording, models, objects, transactions,
};

/// A history that was read.
#[derive(Debug)]
pub enum History {
    /// It can be checked.
    Recording(Box<Recording>),
    /// It is from a run, and reading it gave the result: no model fits its system, or an answer has
    /// the wrong form.
    Decided(Box<CheckReport>),
}

/// The number of entries from which the model is guessed.
const GUESSED_FROM: usize = 10_000;

/// Reads a history for a model. Without one, it takes the model that the history names, or the one
/// that fits its functions.
///
/// # Errors
/// The input is not a history, or not one of this model: see [`HistoryReader`]. No model is given,
/// and several fit or none.
pub fn read(
    file: &str,
    input: impl Read,
    (model, objects): (Option<Workload>, Objects),
    known: &[Workload],
) -> Result<History, RecordedError> {
    let error_at = |line, message| RecordedError { file: file.to_owned(), line, message };
    let parse = |remarks: &[Remark]| {
        Remarks::parse(remarks, known).map_err(|(line, why)| error_at(line, why))
    };
    let mut reader = HistoryReader::new(file, input);
    let first = if model.is_some() { 1 } else { GUESSED_FROM };
    let first: Vec<HistoryEntry> = reader.by_ref().take(first).collect::<Result<_, _>>()?;
    let declared = parse(reader.remarks())?;
    let model = match model.or(declared.model) {
        Some(model) => model,
        None if declared.is_from_a_run => {
            return decided(file, without_model(), first.into_iter().map(Ok).chain(reader));
        }
        None => models::guess(&first, known).map_err(|message| error_at(0, message))?,
    };
    let is_declared = declared.model.is_some_and(|declared| declared.name == model.name);
    let data_type = data_type(&model);
    let mut operations = objects::Operations::new(&model, objects);
    let (mut transactions, mut origins, mut left_out) = (Vec::new(), Vec::new(), Vec::new());
    let mut line_without_time = None;
    let mut invocations = 0;
    let mut entries = first.into_iter().map(Ok).chain(reader.by_ref());
    while let Some(entry) = entries.next().transpose()? {
        invocations += u64::from(entry.phase == Phase::Invoke);
        let HistoryEntry { index, line, marks, ref function, .. } = entry;
        // The checker of the run has skipped them too. In any other history they show that the
        // model is wrong.
        if (is_declared || **function == *functions::RECONFIGURE)
            && models::function(&model, function).is_none()
        {
            left_out.extend((entry.phase == Phase::Invoke).then(|| Arc::clone(function)));
            continue;
        }
        let added = match data_type {
            Some(_) => transactions::event(&entry).map(|event| transactions.push(event)),
            None => operations.add(&entry),
        };
        if let Err(problem) = added {
            if !(is_declared && entry.phase == Phase::Ok) {
                return Err(error_at(line, problem));
            }
            let report = wrong_answer(&model, declared.level, &entry, &problem);
            return decided(file, CheckReport { operations: invocations, ..report }, entries);
        }
        origins.push(Origin { index, line, marks });
        line_without_time = line_without_time.or(entry.time.is_none().then_some(line));
    }
    let mut remarks = parse(reader.remarks())?;
    if !is_declared {
        (remarks.level, remarks.initial) = (None, None);
    }
    let events = match data_type {
        Some(workload) => Events::Transactions(workload, transactions),
        None => Events::Operations(operations.history),
    };
    let (file, ignored) = (file.to_owned(), (reader.ignored(), reader.ignored_invocations()));
    let recording =
        Recording { file, model, events, origins, remarks, left_out, ignored, line_without_time };
    Ok(History::Recording(Box::new(recording)))
}

fn without_model() -> CheckReport {
    let reason = "no model checks what this system promises: the checkers of its run need more \
        than the history";
    CheckReport {
        model: "no model".to_owned(),
        consistency: "no level".to_owned(),
        summary: reason.to_owned(),
        unknown_because: vec![reason.to_owned()],
        ..CheckReport::default()
    }
}

/// elara records an answer as it is. So in the history of a run, one of the wrong form is the fault
/// of the system.
fn wrong_answer(
    model: &Workload,
    level: Option<Level>,
    entry: &HistoryEntry,
    problem: &str,
) -> CheckReport {
    let message = format!("line {}: {problem}", entry.line);
    let (name, operations) = ("malformed-answer".to_owned(), vec![entry.index]);
    CheckReport {
        model: model.name.to_owned(),
        consistency: level_name(&level.unwrap_or_else(|| (model.levels)()[0])),
        verdict: RunVerdict::Violation,
        summary: message.clone(),
        anomalies: vec![AnomalyReport { name, message, operations, evidence: Vec::new() }],
        ..CheckReport::default()
    }
}

/// Completes a result with the name of the file, and counts the operations in the rest of it.
fn decided(
    file: &str,
    mut report: CheckReport,
    rest: impl Iterator<Item = Result<HistoryEntry, RecordedError>>,
) -> Result<History, RecordedError> {
    file.clone_into(&mut report.history);
    for entry in rest {
        report.operations += u64::from(entry?.phase == Phase::Invoke);
    }
    Ok(History::Decided(Box::new(report)))
}
