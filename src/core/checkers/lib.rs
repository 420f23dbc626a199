//! The checkers: one property of a run per file.
//!
//! A checker observes the trace, event by event, while the run goes on, and returns its verdict at
//! the end. It never sees a node's memory, and does not know which system runs. A checker that had
//! nothing to check returns *vacuous*, not *ok*. Only the [invariants](invariant) that users write
//! for their own nodes look into them.
//!
//! The run is *unknown* if all checkers are vacuous, or if a required one is: one that the system's
//! description lists under `promises`, one that the scenario asks for, or a custom one.
//!
//! **This crate is internal to elara.** Any release may change it; depend on `elara` instead.
//!
//! # Adding a checker
//!
//! Copy `log/election_safety.rs` with its tests, and append your `ENTRY` to `CHECKERS` in the
//! folder's module.
//!
//! - `interest` selects the events that the checker receives. Restarts and wipes need
//!   `Interest::FAULTS`.
//! - Choose `AppliesTo::EverySystem` only if no correct design can violate the property. Otherwise
//!   choose `SystemsThatPromiseIt`, and add the name to `invariants` in those systems'
//!   descriptions.
//! - `finish` must return *vacuous* if there was nothing to check, so use `Verdict::ok_if`.
//!
//! Then run `tests/update`, and `.ci/run simulator` to look for false alarms.

// For the helpers that the tests of other crates share.
#[cfg(test)]
extern crate self as elara_checkers;

pub mod at_most_once;
pub mod bounded_resources;
pub mod checker_set;
mod client_calls;
pub mod components;
mod evidence;
pub mod exit;
pub mod final_check;
pub mod hash_index;
pub mod histories;
pub mod incidents;
pub mod invariant;
pub mod log;
pub mod metrics;
pub mod models;
pub mod opinions;
pub mod options;
mod visibility;
mod property;
pub mod recovery_phase;
pub mod recent;
pub mod recorded;
pub mod registry;
pub mod run_state;
#[cfg(test)]
pub(crate) mod testing;

pub use checker_set::{Check, Checkers, Novelty};
pub use client_calls::{ClientCall, ClientCalls};
pub use elara_base::figure::{Figure, FigureValue};
use elara_base::primitives::time::Instant;
use elara_base::trace::{Event, Interest};
pub use evidence::{Actor, DamagedNode, Evidence, Observation, Violation, ViolationKind};
pub use options::{CheckerOptions, PartitionedMinority, ScenarioKey, ServiceLevel};
pub use property::{Category, Property, Severity, When};
pub use recovery_phase::{Awaited, RecoveryPhase, STEADY};
pub use registry::{CHECKERS, PANIC, RegistryEntry};
pub use visibility::VisibilityDeadline;

/// The verdict of a checker. In a run, `V` is a [`Violation`]. Checkers of recorded histories have
/// their own type for it.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Verdict<V = Violation> {
    /// The property held, and there was something to check.
    Ok,
    /// The property was violated.
    Violation(V),
    /// There was nothing to check, for this reason.
    Vacuous(String),
    /// Undecided, for this reason.
    Unknown(String),
}

impl<V> Verdict<V> {
    /// `Ok` if anything was `checked`, otherwise `Vacuous(reason)`.
    #[must_use]
    pub fn ok_if(checked: bool, reason: &str) -> Self {
        if checked { Self::Ok } else { Self::Vacuous(reason.into()) }
    }

    /// Whether it is a violation.
    #[must_use]
    pub const fn is_violation(&self) -> bool {
        matches!(self, Self::Violation(_))
    }

    /// Converts its violation, if it has one.
    #[must_use]
    pub fn map<W>(self, convert: impl FnOnce(V) -> W) -> Verdict<W> {
        match self {
            Self::Ok => Verdict::Ok,
            Self::Violation(found) => Verdict::Violation(convert(found)),
            Self::Vacuous(reason) => Verdict::Vacuous(reason),
            Self::Unknown(reason) => Verdict::Unknown(reason),
        }
    }
}

/// Checks one property of runs.
pub trait Checker {
    /// The property that it checks.
    fn property(&self) -> Property;

    /// The classes of events that it observes.
    fn interest(&self) -> Interest;

    /// Observes one event.
    ///
    /// # Errors
    /// The violation that this event proves. The checker gets no further events, unless it
    /// [can continue](Self::can_continue).
    fn observe(&mut self, event: &Event) -> Result<(), Violation>;

    /// Returns the verdict on the run, which ended at `end`. Not called if a violation has stopped
    /// it.
    fn finish(&mut self, end: Instant) -> Verdict;

    /// Whether it can go on after a violation, and then reports only independent ones. If so, it
    /// does after a violation that the scenario lists as `known`. If not, such a run is *unknown*.
    fn can_continue(&self) -> bool {
        false
    }

    /// Why this checker needs the recovery phase to go on; `None` if it waits for nothing. The run
    /// ends when no checker has waited for a while, or when the limit `recovery` has passed. So a
    /// checker of liveness needs no deadline: it reports in [`finish`](Self::finish) whatever it
    /// still awaits.
    fn awaits(&self, _now: Instant) -> Option<Awaited> {
        None
    }

    /// Returns its measurements of the run so far. Reports show them; they do not affect the
    /// verdict.
    #[doc(hidden)]
    fn figures(&self) -> Vec<Figure> {
        Vec::new()
    }
}
