//! Consistency levels by name, with the checkers of each.

use std::time::Duration;

use elara_base::history::{HistoryEvent, Phase, Value, functions};
use elara_base::primitives::sorted::SortedMap;
use elara_base::words::operations::with_result;
use elara_checkers::Violation;
use elara_checkers::histories::causal_consistency::{self, CausalStrength};
use elara_checkers::histories::session_guarantees::{self, Guarantee};
use elara_checkers::histories::{bounded_staleness, linearizability, sequential_consistency};
use elara_checkers::models::SequentialSpecification;
use elara_checkers::recorded::{Counterexample, HistoryVerdict, SearchOptions};
use elara_checkers::transactions::{CONSISTENCIES, Consistency};
use elara_scenario::{duration_text, name_hint, parse_duration};

use crate::check::models::ModelKind;
use crate::check::properties::Property;
use crate::check::{Model, bank};

/// A consistency level.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Level {
    /// For single operations.
    Operations(OperationLevel, &'static str),
    /// Reads may be stale by at most this bound.
    Bounded(Duration),
    /// For transactions.
    Transactions(&'static Consistency),
    /// For a bank: only the total of the balances counts.
    Total,
    /// The only level of a workload.
    Property(Property),
}

/// A consistency level of single operations.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum OperationLevel {
    /// One order that respects real time.
    Linearizable,
    /// One order that respects the order of each process.
    Sequential,
    /// A client that sees an effect sees its causes.
    Causal(CausalStrength),
    /// All session guarantees.
    Session,
    /// One session guarantee.
    Guarantee(Guarantee),
}

const BOUNDED: &str = "bounded-staleness";
const TOTAL_ABOUT: &str = "The balances in each read add up to the same total.";
pub(super) const LINEARIZABILITY: &str = "linearizability";

/// The levels of single operations, from the strongest to the weakest.
const LEVELS: &[(&str, OperationLevel, &str)] = &[
    (
        "linearizable",
        OperationLevel::Linearizable,
        "Each operation seems to take effect at one moment between its invocation and its end.",
    ),
    (
        "sequential",
        OperationLevel::Sequential,
        "All operations seem to take effect in one order that agrees with each process.",
    ),
    (
        "causal-convergence",
        OperationLevel::Causal(CausalStrength::Convergent),
        "Causal, and all processes agree on one order of the writes.",
    ),
    (
        "causal",
        OperationLevel::Causal(CausalStrength::Causal),
        "A process that sees an effect also sees its causes.",
    ),
    (
        "session",
        OperationLevel::Session,
        "The four session guarantees, each alone and all together.",
    ),
    (
        "read-your-writes",
        OperationLevel::Guarantee(Guarantee::ReadYourWrites),
        "A read shows what its process wrote, or something newer.",
    ),
    (
        "monotonic-reads",
        OperationLevel::Guarantee(Guarantee::MonotonicReads),
        "A read shows what its process read before, or something newer.",
    ),
    (
        "monotonic-writes",
        OperationLevel::Guarantee(Guarantee::MonotonicWrites),
        "A write is newer than what its process wrote before.",
    ),
    (
        "writes-follow-reads",
        OperationLevel::Guarantee(Guarantee::WritesFollowReads),
        "A write is newer than what its process read before.",
    ),
];

impl OperationLevel {
    /// Whether the checker searches for an order of the operations. The other levels need the model `register`.
    const fn searches(self) -> bool {
        matches!(self, Self::Linearizable | Self::Sequential)
    }
}

impl Level {
    /// The default level of a model: its strongest.
    #[must_use]
    pub fn default_for(model: &Model) -> Self {
        if let ModelKind::Property(property) = model.kind {
            return Self::Property(property);
        }
        if model.workload().is_some() {
            let strict = Consistency::named("strict-serializable");
            return Self::Transactions(strict.expect("it is in the table"));
        }
        let (name, level, _) = LEVELS[0];
        Self::Operations(level, name)
    }

    /// Finds a level of the model by name.
    ///
    /// # Errors
    /// The model has no such level; the message suggests one.
    pub fn named(name: &str, model: &Model) -> Result<Self, String> {
        let unknown = || {
            let names = Self::names(model).into_iter().map(|(name, _)| name);
            let model = model.name;
            format!("{model} has no consistency level `{name}`; {}", name_hint(name, names))
        };
        if model.workload().is_some() {
            return Consistency::of_model(name)?.map(Self::Transactions).ok_or_else(unknown);
        }
        if let ModelKind::Property(property) = model.kind {
            return (name == property.level().0)
                .then_some(Self::Property(property))
                .ok_or_else(unknown);
        }
        if name == bank::TOTAL && model.name == bank::NAME {
            return Ok(Self::Total);
        }
        if let Some(bound) = name.strip_prefix(BOUNDED) {
            let bound = bound.strip_prefix('=').and_then(parse_duration);
            return bound.map(Self::Bounded).ok_or_else(|| {
                format!("`{name}` needs a bound with a unit; write `{BOUNDED}=500ms`")
            });
        }
        let found = LEVELS.iter().find(|(known, ..)| *known == name);
        let &(name, level, _) = found.ok_or_else(unknown)?;
        if !level.searches() && model.name != "register" {
            return Err(format!(
                "{name} can only be checked for the model `register`, not for {}",
                model.name
            ));
        }
        Ok(Self::Operations(level, name))
    }

    /// The names and descriptions of a model's levels.
    #[must_use]
    pub fn names(model: &Model) -> Vec<(&'static str, &'static str)> {
        if model.workload().is_some() {
            return CONSISTENCIES.iter().map(|level| (level.name, level.about)).collect();
        }
        if let ModelKind::Property(property) = model.kind {
            return vec![property.level()];
        }
        let total = (model.name == bank::NAME).then_some((bank::TOTAL, TOTAL_ABOUT));
        let levels =
            LEVELS.iter().filter(|(_, level, _)| model.name == "register" || level.searches());
        let bounded = (
            "bounded-staleness=DURATION",
            "Linearizable, but operations that only read may return a state that is old by at most the bound.",
        );
        levels.map(|(name, _, about)| (*name, *about)).chain([bounded]).chain(total).collect()
    }

    /// The name, as [`Level::named`] takes it.
    #[must_use]
    pub fn name(&self) -> String {
        match self {
            Self::Operations(_, name) => (*name).to_owned(),
            Self::Bounded(bound) => format!("{BOUNDED}={}", duration_text(*bound)),
            Self::Transactions(level) => level.name.to_owned(),
            Self::Total => bank::TOTAL.to_owned(),
            Self::Property(property) => property.level().0.to_owned(),
        }
    }

    /// The promise of this level, in a sentence.
    pub(super) fn about(&self) -> String {
        match self {
            Self::Operations(level, _) => {
                let found = LEVELS.iter().find(|(_, known, _)| known == level);
                found.expect("each level is in the table").2.to_owned()
            }
            Self::Bounded(bound) => {
                format!("Linearizable, but reads may return a state that is up to {bound:?} old.")
            }
            Self::Transactions(level) => level.about.to_owned(),
            Self::Total => TOTAL_ABOUT.to_owned(),
            Self::Property(property) => property.level().1.to_owned(),
        }
    }

    /// Whether the checker looks up the write behind each read.
    pub(super) const fn looks_up_writers(&self) -> bool {
        matches!(self, Self::Operations(level, _) if !level.searches())
    }

    /// Whether a history of objects has this level if each of its keys has.
    pub(super) const fn is_local(&self) -> bool {
        !matches!(self, Self::Operations(OperationLevel::Sequential | OperationLevel::Causal(_), _))
    }

    /// Whether the checker searches, and so can run out of budget.
    pub(super) const fn searches(&self) -> bool {
        match self {
            Self::Operations(level, _) => level.searches(),
            Self::Bounded(_) => true,
            Self::Transactions(_) | Self::Total | Self::Property(_) => false,
        }
    }

    pub(super) fn check(
        &self,
        history: &[HistoryEvent],
        specification: &dyn SequentialSpecification<State = Value>,
        (steps, has_bounded_reads): (u64, bool),
    ) -> Vec<(&'static str, HistoryVerdict)> {
        let options = SearchOptions { steps };
        let level = match self {
            Self::Operations(level, _) => level,
            Self::Bounded(bound) => {
                // Clients that have a function for stale reads expect fresh ones from the others.
                let check = if has_bounded_reads {
                    bounded_staleness::check_bounded_reads
                } else {
                    bounded_staleness::check
                };
                let verdict = check(history, specification, *bound, options);
                return vec![(BOUNDED, verdict)];
            }
            _ => unreachable!("the other levels are not those of sequential objects"),
        };
        if matches!(level, OperationLevel::Session | OperationLevel::Guarantee(_))
            && let Some(found) = unwritten_read(history)
        {
            return vec![("garbage-read", HistoryVerdict::Violation(found))];
        }
        match level {
            OperationLevel::Linearizable => {
                vec![(LINEARIZABILITY, linearizability::check(history, specification, options))]
            }
            OperationLevel::Sequential => {
                let verdict = sequential_consistency::check(history, specification, options);
                vec![(sequential_consistency::NAME, verdict)]
            }
            OperationLevel::Causal(strength) => {
                vec![(causal_consistency::NAME, causal_consistency::check(history, *strength))]
            }
            OperationLevel::Session => check_session(history),
            OperationLevel::Guarantee(wanted) => {
                let (each, _) = session_guarantees::check(history);
                each.into_iter()
                    .filter(|(guarantee, _)| guarantee == wanted)
                    .map(|(guarantee, verdict)| (guarantee_name(guarantee), verdict))
                    .collect()
            }
        }
    }
}

/// A read of a value that nobody wrote. The session guarantees only order the values, so they would accept it as a new one.
fn unwritten_read(history: &[HistoryEvent]) -> Option<Counterexample> {
    let mut writes: SortedMap<(&Value, &Value), i64> = SortedMap::new();
    for event in history.iter().filter(|event| event.operation.function == functions::WRITE) {
        *writes.entry((&event.operation.key, &event.operation.value)).or_default() +=
            i64::from(event.phase == Phase::Invoke) - i64::from(event.phase == Phase::Fail);
    }
    let position = history.iter().position(|HistoryEvent { phase, operation, .. }| {
        *phase == Phase::Ok
            && operation.function == functions::READ
            && operation.value != Value::Nil
            && writes.get(&(&operation.key, &operation.value)).is_none_or(|count| *count == 0)
    })?;
    let read = &history[position];
    let invoked = history[..position].iter().rposition(|event| event.process == read.process)?;
    let what = with_result(&history[invoked].operation, &read.operation.value);
    let message =
        format!("{}'s {what}, but no write of this value can have taken effect", read.actor());
    Some(Counterexample::new(Violation::new(read.at, message), vec![invoked]))
}

/// The violated guarantees, or the combined verdict if there are none.
fn check_session(history: &[HistoryEvent]) -> Vec<(&'static str, HistoryVerdict)> {
    let (each, combined) = session_guarantees::check(history);
    let violated: Vec<_> = each
        .into_iter()
        .filter(|(_, verdict)| matches!(verdict, HistoryVerdict::Violation(_)))
        .map(|(guarantee, verdict)| (guarantee_name(guarantee), verdict))
        .collect();
    if violated.is_empty() { vec![("session-guarantees", combined)] } else { violated }
}

fn guarantee_name(guarantee: Guarantee) -> &'static str {
    let found = LEVELS.iter().find(|(_, level, _)| *level == OperationLevel::Guarantee(guarantee));
    found.expect("each guarantee is in the table").0
}
