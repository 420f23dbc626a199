//! Reads a history, and finds its model.
//!
//! The *model* is the workload that the history is of. A run of elara declares it in *remarks*:
//! entries of the process `elara`.

use std::io::Read;
use std::sync::Arc;

use elara_base::history::{Phase, functions};
use elara_run::report::RunVerdict;
use elara_scenario::workload::level_name;
use elara_workloads::Workload;
use elara_workloads::level::Level;
use elara_workloads::transactions::data_type;

use crate::recorded::{HistoryEntry, HistoryReader, RecordedError, Remark, WHOLE_FILE};
use crate::remarks::Remarks;
use crate::{
    AnomalyReport, CheckReport, Events, Objects, Origin, Recording, models, objects, transactions,
};

/// A history that was read.
#[derive(Debug)]
pub enum History {
    /// It can be checked.
    Recording(Box<Recording>),
    /// The history is from a run, and reading it already gave the verdict: no model fits its
    /// system, or a response is malformed.
    Decided(Box<CheckReport>),
}

/// The number of entries from which the model is guessed.
const ENTRIES_FOR_GUESS: usize = 10_000;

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
    let parse_remarks = |remarks: &[Remark]| {
        Remarks::parse(remarks, known).map_err(|(line, message)| error_at(line, message))
    };

    // Read ahead: past the leading remarks, and far enough to guess the model if none is given.
    let mut reader = HistoryReader::new(file, input, known);
    let head_len = if model.is_some() { 1 } else { ENTRIES_FOR_GUESS };
    let head: Vec<HistoryEntry> = reader.by_ref().take(head_len).collect::<Result<_, _>>()?;
    let declared = parse_remarks(reader.remarks())?;

    let model = match model.or(declared.model) {
        Some(model) => model,
        None if declared.is_from_a_run => {
            return finish_report(file, no_model_report(), head.into_iter().map(Ok).chain(reader));
        }
        None => models::guess(&head, known).map_err(|message| error_at(WHOLE_FILE, message))?,
    };
    let is_declared_model = declared.model.is_some_and(|declared| declared.name == model.name);
    let data_type = data_type(&model);

    let mut operations = objects::Operations::new(&model, objects, declared.is_from_a_run);
    let mut transactions = Vec::new();
    let mut origins = Vec::new();
    let mut left_out = Vec::new();
    let mut line_without_time = None;
    let mut invocations = 0;

    let mut entries = head.into_iter().map(Ok).chain(reader.by_ref());
    while let Some(entry) = entries.next().transpose()? {
        let HistoryEntry { index, line, marks, ref function, .. } = entry;
        let is_invocation = entry.phase == Phase::Invoke;
        invocations += u64::from(is_invocation);

        // A run's checker skips the functions that its model lacks, so skip them here too. In any
        // other history, such a function shows that the model is wrong, unless it is `reconfigure`.
        let may_skip = is_declared_model || **function == *functions::RECONFIGURE;
        if may_skip && models::find_function(&model, function).is_none() {
            if is_invocation {
                left_out.push(Arc::clone(function));
            }
            continue;
        }

        let added = match data_type {
            Some(_) => transactions::parse_event(&entry).map(|event| transactions.push(event)),
            None => operations.add(&entry),
        };
        if let Err(problem) = added {
            if is_declared_model && entry.phase == Phase::Ok {
                let report = malformed_response_report(&model, declared.level, &entry, &problem);
                return finish_report(
                    file,
                    CheckReport { operations: invocations, ..report },
                    entries,
                );
            }
            return Err(error_at(line, problem));
        }

        origins.push(Origin { index, line, marks });
        if entry.time.is_none() && line_without_time.is_none() {
            line_without_time = Some(line);
        }
    }

    // Parse the remarks again, because some follow the operations. The declared level and initial
    // value hold only for the declared model.
    let mut remarks = parse_remarks(reader.remarks())?;
    if !is_declared_model {
        remarks.level = None;
        remarks.initial = None;
    }

    let events = match data_type {
        Some(data_type) => Events::Transactions(data_type, transactions),
        None => Events::Operations(operations.history),
    };
    Ok(History::Recording(Box::new(Recording {
        file: file.to_owned(),
        model,
        events,
        origins,
        remarks,
        left_out,
        ignored_entries: reader.ignored(),
        ignored_invocations: reader.ignored_invocations(),
        client_names: reader.client_names().clone(),
        line_without_time,
    })))
}

fn no_model_report() -> CheckReport {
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

/// A run records each response unchanged, so a malformed one is a bug in the system under test.
fn malformed_response_report(
    model: &Workload,
    level: Option<Level>,
    entry: &HistoryEntry,
    problem: &str,
) -> CheckReport {
    let message = format!("line {}: {problem}", entry.line);
    let anomaly = AnomalyReport {
        name: "malformed-answer".to_owned(),
        message: message.clone(),
        operations: vec![entry.index],
        evidence: Vec::new(),
    };

    CheckReport {
        model: model.name.to_owned(),
        consistency: level_name(&level.unwrap_or_else(|| (model.levels)()[0])),
        verdict: RunVerdict::Violation,
        summary: message,
        anomalies: vec![anomaly],
        ..CheckReport::default()
    }
}

/// Adds the file name to `report`, and counts the operations in the rest of the file.
fn finish_report(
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
