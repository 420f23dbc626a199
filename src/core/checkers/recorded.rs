//! The verdict on a whole recorded history, and two adapters: for checkers that need the history of
//! a run, and for checkers of runs that are given a recorded history.

use elara_base::history::{HistoryEvent, Phase};
use elara_base::primitives::ids::{GroupId, RequestId};
use elara_base::primitives::sorted::SortedSet;
use elara_base::primitives::time::Instant;
use elara_base::trace::{Event, Fact, Interest, Stop};

use crate::checker_set::BuiltInChecker;
use crate::run_state::RunState;
use crate::{Checker, Verdict, Violation};

/// The work limit for a verdict.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct SearchOptions {
    /// The number of configurations that a search may visit, for all keys together. Steps are
    /// counted, not timed, so that a verdict is the same on every machine. A million steps take 1
    /// to 6 s and 50 to 100 MB, and up to 260 MB if a state is a long list.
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
    /// The last line of the shortest prefix that breaks the property; `None` if the checker does
    /// not search for it, or has not found it within its budget.
    pub prefix: Option<usize>,
    /// The longest legal order that was found, as the lines that invoked its operations. Empty for
    /// properties without an order.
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
        verdict.map(|counterexample| counterexample.violation)
    }
}

/// The rule for when the reads of a recorded history must show earlier updates. In a run, the
/// [recovery phase](crate::RecoveryPhase) decides that.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Settling {
    /// As in the recovery phase of the run that has written the history.
    Recovery {
        /// From this moment on, all nodes run and are connected.
        since: Instant,
        /// When the limit `recovery` last passed, if it did.
        limit_passed: Option<Instant>,
    },
    /// These reads must show everything that was known when they began; the others nothing.
    FinalReads(SortedSet<RequestId>),
    /// Every read must show everything that was known when it began.
    AtOnce,
}

/// Gives a recorded history to a checker of runs. Each operation needs a request id of its own.
#[must_use]
pub fn replay(checker: &mut dyn Checker, history: &[HistoryEvent]) -> HistoryVerdict {
    for (line, recorded) in history.iter().enumerate() {
        let event = Event {
            at: recorded.at,
            number: line as u64 + 1,
            cause: 0,
            node: None,
            group: GroupId(0),
            fact: Fact::History(Box::new(recorded.clone())),
        };
        if let Err(violation) = checker.observe(&event) {
            let found = counterexample_of(violation, history);
            return Verdict::Violation(Counterexample { prefix: Some(line), ..found });
        }
    }

    let end = history.last().map_or(Instant::ZERO, |event| event.at);
    checker.finish(end).map(|violation| counterexample_of(violation, history))
}

/// Finds the lines of the operations that a violation from [`replay`] refers to.
fn counterexample_of(violation: Violation, history: &[HistoryEvent]) -> Counterexample {
    // `replay` numbers the events from 1, in the order of the lines.
    let event_numbers = violation.evidence.iter().filter_map(|fact| fact.event);
    let witnesses = event_numbers.map(|number| history[number as usize - 1].request);
    let requests: SortedSet<RequestId> = witnesses.chain(violation.requests.clone()).collect();

    let is_involved = |line: &usize| {
        history[*line].phase == Phase::Invoke && requests.contains(&history[*line].request)
    };
    let operations = (0..history.len()).filter(is_involved).collect();

    // The evidence would only repeat these operations.
    Counterexample::new(Violation { evidence: Vec::new(), ..violation }, operations)
}

/// The lengths of a history at the moments when a disk may have lost data.
///
/// A checker of whole histories reports only one of its violations. A loss may excuse the
/// violations after it, but not those before it. So the checker must report an early one.
#[derive(Debug, Default)]
pub struct Losses(Vec<usize>);

impl Losses {
    /// The classes of events that such a checker observes.
    pub const INTEREST: Interest = Interest::HISTORY.and(Interest::FAULTS);

    /// Observes an event, before which the history has this `length`.
    pub fn observe(&mut self, event: &Event, length: usize) {
        let is_disk_fault = matches!(event.fact, Fact::Wiped | Fact::DiskSuspect);
        // A disk that ignores fsync loses its data at a later power failure.
        let is_power_failure = matches!(event.fact, Fact::Stopped(Stop::PowerFailure));
        if is_disk_fault || (is_power_failure && !self.0.is_empty()) {
            self.0.push(length);
        }
    }

    /// Cuts a violating history at the first loss by which it is already violated. Returns whether
    /// there is such a loss.
    pub fn shorten<T>(&self, history: &mut Vec<T>, is_violated: impl Fn(&[T]) -> bool) -> bool {
        let first = self.0.partition_point(|&length| !is_violated(&history[..length]));
        let Some(&length) = self.0.get(first) else { return false };
        history.truncate(length);
        true
    }
}

type HistoryCheck = Box<dyn Fn(&[HistoryEvent]) -> HistoryVerdict>;

/// Records the history of a run, and checks it at the end. Its memory grows with the run.
pub struct HistoryChecker {
    check: HistoryCheck,
    history: Vec<HistoryEvent>,
    losses: Losses,
}

impl HistoryChecker {
    /// Checks the history with this function.
    #[must_use]
    pub fn new(check: impl Fn(&[HistoryEvent]) -> HistoryVerdict + 'static) -> Self {
        Self { check: Box::new(check), history: Vec::new(), losses: Losses::default() }
    }
}

impl BuiltInChecker for HistoryChecker {
    fn observe(&mut self, event: &Event, _: &RunState) -> Result<(), Violation> {
        self.losses.observe(event, self.history.len());
        if let Fact::History(history) = &event.fact {
            self.history.push((**history).clone());
        }
        Ok(())
    }

    fn finish(&mut self, _: Instant, _: &RunState) -> Verdict {
        let mut verdict = (self.check)(&self.history);
        if verdict.is_violation()
            && self.losses.shorten(&mut self.history, |part| (self.check)(part).is_violation())
        {
            verdict = (self.check)(&self.history);
        }

        // A violation in a run refers to requests, not to lines of the history.
        match verdict {
            HistoryVerdict::Violation(mut found) if found.violation.requests.is_empty() => {
                let requests = found.operations.iter().map(|line| self.history[*line].request);
                found.violation.requests = requests.collect();
                Verdict::Violation(found.violation)
            }
            verdict => verdict.into(),
        }
    }
}
