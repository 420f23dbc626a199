//! The verdict on a whole recorded history, and an adapter for checkers that need the history of a run.

use crate::checker_set::BuiltInChecker;
use crate::history::HistoryEvent;
use crate::kernel::time::Instant;
use crate::run_state::RunState;
use crate::trace::{Event, Fact};
use crate::{Verdict, Violation};

/// The work limit for a verdict.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct SearchOptions {
    /// The number of configurations that a search may visit, for all keys together. Steps are counted, not timed, so that a
    /// verdict is the same on every machine. A million steps take 1 to 6 s and 50 to 100 MB, and more if a state is a long list.
    pub steps: u64,
}

impl Default for SearchOptions {
    fn default() -> Self {
        Self { steps: 4_000_000 }
    }
}

/// The verdict on a recorded history.
pub type HistoryVerdict = Verdict<Counterexample>;

/// The part of a history that proves a violation. Lines are counted from 0.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Counterexample {
    /// The violation and its evidence.
    pub violation: Violation,
    /// The lines that invoked the operations involved.
    pub operations: Vec<usize>,
    /// The last line of the shortest prefix that breaks the property; `None` if the checker does not search for it.
    pub prefix: Option<usize>,
    /// The longest legal order that was found, as the lines that invoked its operations. Empty for properties without an order.
    pub order: Vec<usize>,
}

impl Counterexample {
    /// A violation by these operations, without an order.
    #[must_use]
    pub const fn new(violation: Violation, operations: Vec<usize>) -> Self {
        Self { violation, operations, prefix: None, order: Vec::new() }
    }
}

impl From<HistoryVerdict> for Verdict {
    fn from(verdict: HistoryVerdict) -> Self {
        match verdict {
            HistoryVerdict::Ok => Self::Ok,
            HistoryVerdict::Violation(counterexample) => Self::Violation(counterexample.violation),
            HistoryVerdict::Vacuous(reason) => Self::Vacuous(reason),
            HistoryVerdict::Unknown(reason) => Self::Unknown(reason),
        }
    }
}

type HistoryCheck = Box<dyn Fn(&[HistoryEvent]) -> HistoryVerdict>;

/// Records the history of a run, and checks it at the end. Its memory grows with the run.
pub struct HistoryChecker {
    check: HistoryCheck,
    history: Vec<HistoryEvent>,
}

impl HistoryChecker {
    /// Checks the history with this function.
    #[must_use]
    pub fn new(check: impl Fn(&[HistoryEvent]) -> HistoryVerdict + 'static) -> Self {
        Self { check: Box::new(check), history: Vec::new() }
    }
}

impl BuiltInChecker for HistoryChecker {
    fn observe(&mut self, event: &Event, _: &RunState) -> Result<(), Violation> {
        if let Fact::History(history) = &event.fact {
            self.history.push((**history).clone());
        }
        Ok(())
    }

    fn finish(&mut self, _: Instant, _: &RunState) -> Verdict {
        match (self.check)(&self.history) {
            HistoryVerdict::Violation(mut found) if found.violation.requests.is_empty() => {
                let requests = found.operations.iter().map(|line| self.history[*line].request);
                found.violation.requests = requests.collect();
                Verdict::Violation(found.violation)
            }
            verdict => verdict.into(),
        }
    }
}
