//! Consistency levels by name, with the checkers of each.

use std::time::Duration;

use crate::checkers::histories::causal_consistency::{self, CausalStrength};
use crate::checkers::histories::session_guarantees::{self, Guarantee};
use crate::checkers::histories::{bounded_staleness, linearizability, sequential_consistency};
use crate::checkers::models::SequentialSpecification;
use crate::checkers::recorded::{HistoryVerdict, SearchOptions};
use crate::checkers::transactions::{CONSISTENCIES, Consistency};
use crate::history::{HistoryEvent, Value};
use crate::run::check::Model;
use crate::scenario::{name_hint, parse_duration};

/// A consistency level.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Level {
    /// For single operations.
    Operations(OperationLevel, &'static str),
    /// Reads may be stale by at most this bound.
    Bounded(Duration),
    /// For transactions.
    Transactions(&'static Consistency),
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
            return Consistency::named(name).map(Self::Transactions).ok_or_else(unknown);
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
        let levels =
            LEVELS.iter().filter(|(_, level, _)| model.name == "register" || level.searches());
        let bounded = (
            "bounded-staleness=DURATION",
            "Linearizable, but operations that only read may return a state that is old by at most the bound.",
        );
        levels.map(|(name, _, about)| (*name, *about)).chain([bounded]).collect()
    }

    /// The name, as [`Level::named`] takes it.
    #[must_use]
    pub fn name(&self) -> String {
        match self {
            Self::Operations(_, name) => (*name).to_owned(),
            Self::Bounded(bound) => format!("{BOUNDED}={bound:?}"),
            Self::Transactions(level) => level.name.to_owned(),
        }
    }

    /// Whether the checker searches, and so can run out of budget.
    pub(super) const fn searches(&self) -> bool {
        match self {
            Self::Operations(level, _) => level.searches(),
            Self::Bounded(_) => true,
            Self::Transactions(_) => false,
        }
    }

    pub(super) fn check(
        &self,
        history: &[HistoryEvent],
        specification: &dyn SequentialSpecification<State = Value>,
        steps: u64,
    ) -> Vec<(&'static str, HistoryVerdict)> {
        let options = SearchOptions { steps };
        let level = match self {
            Self::Operations(level, _) => level,
            Self::Bounded(bound) => {
                let verdict = bounded_staleness::check(history, specification, *bound, options);
                return vec![(BOUNDED, verdict)];
            }
            Self::Transactions(_) => unreachable!("`Level::named` checked the model"),
        };
        match level {
            OperationLevel::Linearizable => {
                vec![("linearizability", linearizability::check(history, specification, options))]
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
