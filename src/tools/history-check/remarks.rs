//! The remarks in the history of a run, with which `elara check` checks what the run checked.
//!
//! ```text
//! {:process :elara, :type :info, :f :model, :value "key-value"}
//!     ; nil if no checker of the run reads only the history
//! {:process :elara, :type :info, :f :consistency, :value "linearizable"}
//! {:process :elara, :type :info, :f :initial, :value 0}
//! {:process :elara, :type :info, :f :recovery, :value 5000000000, :time ...}
//!     ; the faults end at this time, and the limit passes 5 s later; nil if it never does
//! ```

use std::time::Duration;

use elara_base::history::{HistoryEvent, Value};
use elara_base::primitives::time::{Instant, nanos};
use elara_checkers::When;
use elara_checkers::histories::bounded_staleness::is_bounded_answer;
use elara_checkers::recorded::Settling;
use elara_run::report::RunReport;
use elara_scenario::workload::{level_name, level_named};
use elara_transactions::txn;
use elara_workloads::bank::{BANK, ZERO_TOTAL, constant_total};
use elara_workloads::key_value::REGISTER;
use elara_workloads::level::{Level, Method};
use elara_workloads::{STANDARD, Workload};

use crate::recorded::Remark;
use crate::{model_named, transactions};

const MODEL: &str = "model";
const CONSISTENCY: &str = "consistency";
const INITIAL: &str = "initial";
const RECOVERY: &str = "recovery";

/// The remarks for the history of a run, in the order of their times.
#[must_use]
pub fn remarks_of(run: &RunReport) -> Vec<Remark> {
    let remark =
        |subject: &str, value, time| Remark { line: 0, subject: subject.into(), value, time };
    let is_violated = |level: &Level| {
        run.violations.iter().any(|violation| violation.checker == level.property.name)
    };

    // Name the first violated level, or else the first level.
    let checked = match run.overview.workload {
        Some(workload) => run.overview.levels.iter().map(|level| (workload, *level)).collect(),
        None => promised_levels(run),
    };
    let Some((model, level)) = checked.into_iter().min_by_key(|(_, level)| !is_violated(level))
    else {
        return vec![remark(MODEL, Value::Nil, 0)];
    };

    let mut remarks = vec![
        remark(MODEL, model.name.into(), 0),
        remark(CONSISTENCY, level_name(&level).as_str().into(), 0),
    ];

    // Some runs assume that accounts or registers begin with 0. The check must assume that too.
    let values = run.recording.history.iter().map(|event| &event.operation.value);
    let operations: Vec<_> = values.filter_map(txn::parse_operations).flatten().collect();
    if level.property.name == ZERO_TOTAL || txn::registers_begin_with_zero(operations.iter()) {
        remarks.push(remark(INITIAL, 0.into(), 0));
    }

    // A level that is only eventual needs to know when the faults have ended.
    let is_eventual = (model.levels)().iter().any(|level| level.property.when == When::Eventually);
    if is_eventual && let Some(since) = recovery_since(run) {
        let waited = run.overview.limit_passed.map(|limit| nanos(limit.since(since)) as i64);
        remarks.push(remark(RECOVERY, waited.map_or(Value::Nil, Value::Int), since.as_nanos()));
    }
    remarks
}

/// For a run that names no workload: the levels that match the checkers of its system.
fn promised_levels(run: &RunReport) -> Vec<(Workload, Level)> {
    let history = &run.recording.history;
    let data_type =
        transactions::guess_data_type(history.iter().map(|event| &event.operation.value));
    let has_run = |checker: &str| {
        let violated = run.violations.iter().map(|violation| &violation.checker);
        violated.chain(&run.held).chain(run.nothing_to_check.keys()).any(|name| name == checker)
            || run.overview.undecided.contains(&checker)
    };

    // Try the key-value workloads last: if a system also has transactions, those matter more. The
    // rotation moves the first standard workload, `key-value`, to the end.
    let mut workloads = STANDARD.to_vec();
    workloads.rotate_left(1);
    workloads.push(&REGISTER);

    let mut promised = Vec::new();
    for &workload in workloads {
        let is_of_workload = |event: &HistoryEvent| {
            workload.all_functions().any(|function| event.operation.function == function.name)
        };

        let mut levels = if workload == BANK {
            let mut total = constant_total();
            total.property.name = ZERO_TOTAL;
            vec![total]
        } else {
            (workload.levels)()
        };
        levels.retain(|level| {
            let fits = match level.method {
                Method::Bounded => history.iter().any(is_bounded_answer),
                Method::Isolation(level_type, _) => level_type == data_type,
                // The run's checker of the same name compares versions, which a history lacks.
                Method::Session(_) => false,
                _ => workload.all_functions().all(|function| level.judges(function.name)),
            };
            fits && has_run(level.property.name) && history.iter().any(is_of_workload)
        });

        // Bounded staleness comes first: it also checks the reads that linearizability leaves out.
        levels.sort_by_key(|level| level.bound.is_none());
        for mut level in levels {
            if level.bound.is_some() {
                level.bound = Some(run.overview.staleness);
            }
            promised.push((workload, level));
        }
    }
    promised
}

/// The moment of the recovery phase from which all nodes run and are connected; the end of the run
/// if some never are.
fn recovery_since(run: &RunReport) -> Option<Instant> {
    let health = &run.overview.health;
    let downtime_ends = health.downtimes().iter().map(|downtime| downtime.to);
    let partition_ends = health.cuts().map(|(period, _)| period.end);
    Some(downtime_ends.chain(partition_ends).fold(health.recovery_since()?, Ord::max))
}

/// The content of the remarks of a history.
#[derive(Clone, Debug, Default)]
pub(super) struct Remarks {
    /// Whether there is a `model` remark, which every run writes, even if no model fits.
    pub is_from_a_run: bool,
    pub model: Option<Workload>,
    pub level: Option<Level>,
    pub initial: Option<Value>,
    pub settling: Option<Settling>,
}

impl Remarks {
    /// Fails with the line and the problem.
    pub fn parse(remarks: &[Remark], known: &[Workload]) -> Result<Self, (u64, String)> {
        let mut parsed = Self::default();
        for remark in remarks {
            parsed.add(remark, known).map_err(|message| (remark.line, message))?;
        }
        Ok(parsed)
    }

    /// Applies one remark. That of the consistency level must follow that of the model.
    fn add(
        &mut self,
        Remark { subject, value, time, .. }: &Remark,
        known: &[Workload],
    ) -> Result<(), String> {
        self.is_from_a_run |= **subject == *MODEL;

        match (&**subject, value, &self.model) {
            (MODEL, Value::Nil, _) => self.model = None,
            (MODEL, Value::Text(name), _) => self.model = Some(model_named(name, known)?),
            (CONSISTENCY, Value::Text(name), Some(model)) => {
                self.level = Some(level_named(model, name)?);
            }
            (INITIAL, value, _) => self.initial = Some(value.clone()),
            (RECOVERY, Value::Nil | Value::Int(0..), _) => {
                let since = Instant::from_nanos(*time);
                let waited = value.as_int().map(|waited| Duration::from_nanos(waited as u64));
                self.settling = Some(Settling::Recovery {
                    since,
                    limit_passed: waited.map(|waited| since + waited),
                });
            }
            _ => {
                return Err(format!(
                    "the process `elara` says `{subject}` with {value}; expected `{MODEL}` and \
                     then `{CONSISTENCY}` with a name, `{INITIAL}` with a value, or `{RECOVERY}` \
                     with nanoseconds or nil"
                ));
            }
        }
        Ok(())
    }
}
