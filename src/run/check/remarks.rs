//! The remarks in the history of a run, so that `elara check` asks of it what the run asked.
//!
//! ```text
//! {:process :elara, :type :info, :f :model, :value "key-value"}           nil if no checker of the run reads only the history
//! {:process :elara, :type :info, :f :consistency, :value "linearizable"}
//! {:process :elara, :type :info, :f :initial, :value 0}
//! {:process :elara, :type :info, :f :quiet, :value 5000000000, :time ...}  from this time on, updates must spread within 5 s
//! ```

use std::time::Duration;

use elara_base::history::{HistoryEvent, Value, functions};
use elara_base::primitives::time::{Instant, nanos};
use elara_checkers::histories::eventual::CONVERGES_WITHIN;
use elara_checkers::histories::{bounded_staleness, causal_consistency, sequential_consistency};
use elara_checkers::recorded::Settling;
use elara_checkers::transactions::{CONSISTENCIES, Workload, txn};

use crate::check::models::ModelKind;
use crate::check::properties::Property;
use crate::check::{Level, Model, levels, models, transactions};
use crate::recorded::Remark;
use crate::report::RunReport;

const MODEL: &str = "model";
const CONSISTENCY: &str = "consistency";
const INITIAL: &str = "initial";
const QUIET: &str = "quiet";

/// A checker of runs that reads only the history, with the model and the level that check the same.
struct Candidate {
    checker: &'static str,
    model: Model,
    level: Level,
}

/// The remarks for the history of a run, in the order of their times.
#[must_use]
pub fn remarks_of(run: &RunReport) -> Vec<Remark> {
    let remark =
        |subject: &str, value, time| Remark { line: 0, subject: subject.into(), value, time };
    let is_violated = |checker: &str| run.violations.iter().any(|found| found.checker == checker);
    let has_run = |checker: &str| {
        is_violated(checker)
            || run.held.iter().chain(run.nothing_to_check.keys()).any(|name| name == checker)
            || run.overview.undecided.contains(&checker)
    };
    let candidates = candidates(run).into_iter().filter(|it| has_run(it.checker));
    let Some(Candidate { model, level, .. }) = candidates.min_by_key(|it| !is_violated(it.checker))
    else {
        return vec![remark(MODEL, Value::Nil, 0)];
    };
    let mut remarks = vec![
        remark(MODEL, model.name.into(), 0),
        remark(CONSISTENCY, level.name().as_str().into(), 0),
    ];
    let within = match level {
        Level::Property(Property::Offsets) => Some(run.overview.settle),
        Level::Property(property) if property.is_eventual() => Some(CONVERGES_WITHIN),
        _ => None,
    };
    let values = run.recording.history.iter().map(|event| &event.operation.value);
    let operations: Vec<_> = values.filter_map(txn::parse_operations).flatten().collect();
    if level == Level::Total || txn::registers_begin_with_zero(operations.iter()) {
        remarks.push(remark(INITIAL, 0.into(), 0));
    }
    // A run without a time limit has one beyond the range of values.
    if let Some(within) = within.and_then(|within| i64::try_from(nanos(within)).ok())
        && let Some(since) = quiet_since(run)
    {
        remarks.push(remark(QUIET, within.into(), since.as_nanos()));
    }
    remarks
}

/// The candidates that fit the functions of the history, the strongest first.
fn candidates(run: &RunReport) -> Vec<Candidate> {
    let history = &run.recording.history;
    let has = |function: &str| history.iter().any(|event| event.operation.function == function);
    let model = |name| Model::named(name).expect("it is in the table");
    let mut candidates = Vec::new();
    for model in models() {
        if let ModelKind::Property(property) = model.kind
            && model.functions.iter().any(|(function, _)| has(function))
        {
            let level = Level::Property(property);
            candidates.push(Candidate { checker: property.checker(), model, level });
        }
    }
    if has(functions::TRANSACTION) {
        let model = match transactions::workload(history.iter().map(|it| &it.operation.value)) {
            Workload::ListAppend => model("list-append"),
            Workload::RwRegister => model("rw-register"),
        };
        let levels = CONSISTENCIES.iter().rev();
        candidates.extend(levels.map(|level| Candidate {
            checker: level.name,
            model,
            level: Level::Transactions(level),
        }));
    }
    if has(functions::BALANCES) {
        let (checker, model) = ("snapshot-read", model("bank"));
        candidates.push(Candidate { checker, model, level: Level::Total });
    }
    let is_about_a_key =
        |event: &HistoryEvent| functions::is_about_a_key(&event.operation.function);
    if history.iter().any(is_about_a_key) {
        if history.iter().any(bounded_staleness::is_bounded_answer) {
            let (checker, level) =
                (bounded_staleness::NAME, Level::Bounded(run.overview.staleness));
            candidates.push(Candidate { checker, model: model("key-value"), level });
        }
        for (checker, name, level) in [
            (levels::LINEARIZABILITY, "key-value", "linearizable"),
            (sequential_consistency::NAME, "key-value", "sequential"),
            (causal_consistency::NAME, "register", "causal"),
        ] {
            let model = model(name);
            let level = Level::named(level, &model).expect("the model has the level");
            candidates.push(Candidate { checker, model, level });
        }
    }
    candidates
}

/// The moment of the quiet phase from which all nodes run and are connected; the end of the run if some never are.
fn quiet_since(run: &RunReport) -> Option<Instant> {
    let overview = &run.overview;
    let began = overview.phases.iter().find(|phase| phase.name == QUIET)?.from;
    // Only a quiet phase that heals a part of the nodes leaves partitions in place.
    let faults = overview.faults.iter().filter(|_| overview.core.is_some()).map(|fault| fault.to);
    Some(overview.downtimes.iter().map(|downtime| downtime.to).chain(faults).fold(began, Ord::max))
}

/// The content of the remarks of a history.
#[derive(Clone, Debug, Default)]
pub(super) struct Remarks {
    /// Whether they say which model fits, or that none does.
    pub is_from_a_run: bool,
    pub model: Option<Model>,
    pub level: Option<Level>,
    pub initial: Option<Value>,
    pub settling: Option<Settling>,
}

impl Remarks {
    /// Fails with the line and the problem.
    pub fn parse(remarks: &[Remark]) -> Result<Self, (u64, String)> {
        let mut parsed = Self::default();
        for remark in remarks {
            parsed.add(remark).map_err(|message| (remark.line, message))?;
        }
        Ok(parsed)
    }

    fn add(&mut self, Remark { subject, value, time, .. }: &Remark) -> Result<(), String> {
        self.is_from_a_run |= **subject == *MODEL;
        match (&**subject, value, &self.model) {
            (MODEL, Value::Nil, _) => self.model = None,
            (MODEL, Value::Text(name), _) => self.model = Some(Model::named(name)?),
            (CONSISTENCY, Value::Text(name), Some(model)) => {
                self.level = Some(Level::named(name, model)?);
            }
            (INITIAL, value, _) => self.initial = Some(value.clone()),
            (QUIET, Value::Int(within @ 0..), _) => {
                let (since, within) = (Instant::from_nanos(*time), within.unsigned_abs());
                self.settling =
                    Some(Settling::Quiet { since, within: Duration::from_nanos(within) });
            }
            _ => {
                return Err(format!(
                    "the process `elara` says `{subject}` with {value}; expected `{MODEL}` and then `{CONSISTENCY}` with a \
                     name, `{INITIAL}` with a value, or `{QUIET}` with nanoseconds"
                ));
            }
        }
        Ok(())
    }
}
