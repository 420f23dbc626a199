//! Checks a recorded history: the library behind `elara check`.
//!
//! ```text
//! file -> recorded -> objects | transactions -> checkers -> CheckReport
//!         entries              events for the model      verdict      plain data
//! ```
//!
//! A *model* is the workload that the history is of, such as a register or a bank. A *level* is one
//! of its consistency levels. *Remarks* are the entries in which a run of elara names both.
//!
//! Reading is separate from checking, so a check that runs out of budget can be repeated without
//! reading the file again.
//!
//! **This crate is internal to elara.** Any release may change it; depend on `elara` instead.

mod bank;
mod by_key;
mod drawing;
mod final_reads;
mod initial_value;
mod logs;
mod models;
mod objects;
mod operations;
mod reading;
pub mod recorded;
mod remarks;
mod transactions;

use std::fmt;
use std::sync::Arc;

pub use elara_base::history::Phase;
use elara_base::history::{HistoryEvent, Value};
use elara_base::words::{count_of, with_thousands_separators};
use elara_run::report::RunVerdict;
use elara_scenario::workload::level_name;
use elara_transactions::{DataType, Malformed, TransactionEvent};
use elara_workloads::Workload;
use elara_workloads::bank::{BANK, TOTAL, constant_total};
use elara_workloads::level::Level;
use serde::Serialize;

pub use crate::drawing::OperationReport;
pub use crate::models::model_named;
pub use crate::reading::{History, read};
pub use crate::recorded::Remark;
use crate::recorded::{ClientNames, IgnoredInvocations, Marks, RecordedError, WHOLE_FILE};
use crate::remarks::Remarks;
pub use crate::remarks::remarks_of;

/// The result of a check, and the JSON document of `elara check --format json`: same fields, names
/// and order.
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
    /// The answer in a sentence: what holds, the first anomaly, or why the verdict is unknown.
    pub summary: String,
    /// How many operations were invoked.
    pub operations: u64,
    /// How many keys fail, if there is a violation and each of several keys can be checked alone.
    pub keys: Option<KeyCounts>,
    /// The anomalies in the history that the level forbids.
    pub anomalies: Vec<AnomalyReport>,
    /// Reasons why the verdict is unknown.
    pub unknown_because: Vec<String>,
    /// The operations that the verdict says nothing about, and the properties that one might expect
    /// it to cover.
    pub not_checked: Vec<String>,
    /// Whether the search ran out of steps, so a larger budget may give a verdict.
    #[serde(skip)]
    pub is_out_of_budget: bool,
    /// How long the check took, in nanoseconds. Filled in by the command line; the only field that
    /// differs between equal checks.
    pub wall_ns: u64,
}

/// The keys of a history with a violation.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize)]
pub struct KeyCounts {
    /// The number of all keys.
    pub all: u64,
    /// The keys with a violation.
    pub failing: u64,
    /// The keys without a verdict.
    pub undecided: u64,
}

impl fmt::Display for KeyCounts {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let all = with_thousands_separators(self.all);
        let failing = with_thousands_separators(self.failing);
        let verb = if self.failing == 1 { "fails" } else { "fail" };
        write!(f, "{failing} of {all} keys {verb}")?;

        if self.undecided > 0 {
            write!(f, " ({} not decided)", with_thousands_separators(self.undecided))?;
        }
        Ok(())
    }
}

/// A violation of the consistency level.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize)]
pub struct AnomalyReport {
    /// The violated property, or the anomaly's usual name, such as `G1c`.
    #[serde(rename = "type")]
    pub name: String,
    /// The problem, in a sentence.
    pub message: String,
    /// The indices of the entries that show it: invocations of operations, completions of
    /// transactions.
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

/// The assumptions about a history, beyond its model.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Assumed {
    /// The initial value of all objects; `None` for the model's default.
    pub initial: Option<Value>,
    /// Whether a read of nil means that its result is not known, as in Knossos.
    pub nil_is_unknown: bool,
}

/// Where an entry is in the file.
#[derive(Clone, Copy, Debug)]
struct Origin {
    index: u64,
    line: u64,
    marks: Marks,
}

impl Origin {
    /// The position in the history of the invocation that belongs to `event`. The reader stores it
    /// as the request's sequence number.
    const fn invocation(event: &HistoryEvent) -> usize {
        event.request.sequence as usize
    }
}

/// A history, converted for its model.
#[derive(Debug)]
pub struct Recording {
    file: String,
    model: Workload,
    events: Events,
    origins: Vec<Origin>,
    /// The history's remarks. Their level and initial value are kept only if they name this model.
    remarks: Remarks,
    /// The function of each operation that is not in `events`.
    left_out: Vec<Arc<str>>,
    /// The number of entries that belong to no operation of a client, apart from the remarks.
    ignored_entries: u64,
    /// The invocations among the ignored entries.
    ignored_invocations: Vec<IgnoredInvocations>,
    client_names: ClientNames,
    /// The first line whose entry has no time.
    line_without_time: Option<u64>,
}

#[derive(Debug)]
enum Events {
    Operations(Vec<HistoryEvent>),
    Transactions(DataType, Vec<TransactionEvent>),
}

impl Recording {
    /// The model.
    #[must_use]
    pub const fn model(&self) -> &Workload {
        &self.model
    }

    /// The level that the history names, or else the model's first level. If the first level cannot
    /// check this history, or would take too long, falls back to the level that runs use.
    #[must_use]
    pub fn default_level(&self) -> Level {
        if let Some(declared) = self.remarks.level {
            return declared;
        }

        let first = (self.model.levels)()[0];
        let first_can_check = match &self.events {
            Events::Operations(history) => {
                bank::is_searchable(history)
                    && history.iter().all(|event| first.judges(&event.operation.function))
            }
            Events::Transactions(..) => true,
        };
        if first_can_check { first } else { self.model.default_level().unwrap_or(first) }
    }

    /// Checks the history at a level of its model, with at most `steps` search steps.
    ///
    /// # Errors
    /// The history lacks something that the level needs, or the assumptions do not fit the model.
    pub fn check(
        &self,
        level: &Level,
        assumed: &Assumed,
        steps: u64,
    ) -> Result<CheckReport, RecordedError> {
        let initial = assumed.initial.clone().or_else(|| self.remarks.initial.clone());
        let assumed = Assumed { initial, ..*assumed };

        let mut report = self.check_once(level, &assumed, steps)?;
        // Only another tool's history may need other options: a run states its own.
        if report.verdict == RunVerdict::Violation && !self.remarks.is_from_a_run {
            report.anomalies[0].evidence.extend(self.hints(level, &assumed, steps));
            let ignored = self.describe_ignored().map(|ignored| format!("ignored: {ignored}"));
            report.anomalies[0].evidence.extend(ignored);
        }
        if report.is_out_of_budget && self.model.name == BANK.name {
            report
                .unknown_because
                .push(format!("the total alone is fast to check: say `--consistency {TOTAL}`"));
        }

        let anomalies = report.anomalies.iter_mut();
        let texts =
            anomalies.flat_map(|found| found.evidence.iter_mut().chain([&mut found.message]));
        for text in texts.chain(&mut report.unknown_because).chain([&mut report.summary]) {
            self.client_names.restore(text);
        }
        Ok(report)
    }

    /// One text for each process whose invocations are not in the history.
    fn describe_ignored(&self) -> impl Iterator<Item = String> {
        self.ignored_invocations.iter().map(|ignored| {
            let IgnoredInvocations { process, count, line, function } = ignored;
            let operations = count_of(*count, "operation");
            format!(
                "{operations} of process {process}, which is not a client, beginning with \
                 `{function}` on line {line}"
            )
        })
    }

    /// Suggests the options under which the history has no violation.
    fn hints(&self, level: &Level, assumed: &Assumed, steps: u64) -> Vec<String> {
        let retry = |level: &Level, assumed: &Assumed| self.check_once(level, assumed, steps).ok();
        let is_ok = |report: CheckReport| report.verdict == RunVerdict::Ok;
        let mut hints = Vec::new();

        if assumed.initial.is_none()
            && let Some(initial) = self.apparent_initial(level)
            && retry(level, &Assumed { initial: Some(initial.clone()), ..*assumed })
                .is_some_and(is_ok)
        {
            hints.push(format!(
                "if each object has the initial value {initial}, the history is correct: say \
                 `--initial {initial}`"
            ));
        }

        if let Events::Operations(history) = &self.events
            && history.iter().any(operations::is_nil_read)
            && !assumed.nil_is_unknown
            && let Some(report) = retry(level, &Assumed { nil_is_unknown: true, ..assumed.clone() })
            && report.anomalies.is_empty()
            && !report.is_out_of_budget
        {
            hints.push(
                "Knossos takes a read of nil as \"not known\", and then there is no violation: say \
                 `--ignore-nil-reads` if your client records such reads"
.to_owned(),
);
        }

        if self.model.name == BANK.name
            && level.name != TOTAL
            && retry(&constant_total(), assumed).is_some_and(is_ok)
        {
            hints.push(format!(
                "all reads have the same total, which is what Jepsen's bank checks: for that say \
                 `--consistency {TOTAL}`",
            ));
        }
        hints
    }

    /// Checks the history under exactly these assumptions, without the hints that `check` adds.
    fn check_once(
        &self,
        level: &Level,
        assumed: &Assumed,
        steps: u64,
    ) -> Result<CheckReport, RecordedError> {
        let mut report = CheckReport {
            history: self.file.clone(),
            model: self.model.name.to_owned(),
            consistency: level_name(level),
            operations: self.count_events(Phase::Invoke) + self.left_out.len() as u64,
            ..CheckReport::default()
        };

        match &self.events {
            Events::Operations(history) => {
                self.check_operations(&mut report, history, level, assumed, steps)?;
            }
            Events::Transactions(..) if assumed.nil_is_unknown => {
                return Err(self.nil_reads_option_error());
            }
            Events::Transactions(data_type, history) => {
                let initial = assumed.initial.as_ref();
                let history =
                    self.transactions_with_initial_as_nil(*data_type, history, initial)?;
                transactions::check_history(&mut report, *data_type, &history, level)
                    .map_err(|error| self.malformed_error(&error))?;
            }
        }

        report
            .not_checked
            .extend(operations::counts_by_function(self.left_out.iter().map(Arc::as_ref)));
        report.not_checked.extend(self.describe_ignored());

        if let Some(anomaly) = report.anomalies.first() {
            report.verdict = RunVerdict::Violation;
            report.summary = match report.keys {
                Some(keys) => format!("{keys}; the first: {}", anomaly.message),
                None => anomaly.message.clone(),
            };
        } else if let Some(reason) = report.unknown_because.first() {
            report.verdict = RunVerdict::Unknown;
            report.summary = reason.clone();
        } else {
            let bound = format!("{:?}", level.bound.unwrap_or_default());
            report.verdict = RunVerdict::Ok;
            report.summary = level.about.replace("DURATION", &bound);
        }

        let ignored = self.ignored_entries;
        if report.verdict == RunVerdict::Unknown && ignored > 0 {
            let note =
                format!("{ignored} entries were ignored because their process is not a client");
            report.unknown_because.push(note);
        }
        Ok(report)
    }

    fn nil_reads_option_error(&self) -> RecordedError {
        let model = self.model.name;
        self.error_at(
            WHOLE_FILE,
            format!("`--ignore-nil-reads` is for single registers, not for {model}; leave it out"),
        )
    }

    /// Turns an error about an entry's index into one about its line in the file.
    fn malformed_error(&self, error: &Malformed) -> RecordedError {
        let position = self.origins.partition_point(|origin| origin.index < error.index);
        let line = self.origins.get(position).map_or(WHOLE_FILE, |origin| origin.line);
        let mut message = error.message.clone();
        self.client_names.restore(&mut message);
        self.error_at(line, message)
    }

    fn count_events(&self, phase: Phase) -> u64 {
        let count = match &self.events {
            Events::Operations(history) => {
                history.iter().filter(|event| event.phase == phase).count()
            }
            Events::Transactions(_, history) => {
                history.iter().filter(|event| event.phase == phase).count()
            }
        };
        count as u64
    }
}
