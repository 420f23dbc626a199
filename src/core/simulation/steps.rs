//! Stepped runs: no message between nodes arrives, no timer fires and no client acts until a step
//! says so.
//!
//! A consensus protocol claims to be safe under any order of messages and timeouts, and its famous
//! bugs are such orders. Faults at chosen times rarely reach them, so a stepped run chooses
//! the order itself:
//!
//! ```text
//!   the scheduler (scheduler.rs), or the list in a scenario
//!        | one step at a time
//!        v
//!   the stepper (stepper.rs) <--- takes messages, timers and clients out of --- the event queue
//!        |                                                                           ^
//!        +--- carries out the step; disks, requests and replies follow as always ----+
//! ```
//!
//! Background syncs and deferred work follow by themselves too, unless a step has stalled them.
//!
//! An event may come later than the queue had it, but never earlier. After the last step the
//! ordinary event loop takes over with the recovery phase, so a stepped run also tests liveness.
//!
//! **Invariant:** the scheduler affects a run only through its steps. A scenario that lists them
//! gives the same run.

mod impossible;
mod messages;
pub mod plan;
mod scheduler;
mod stepper;
pub mod strategy;
mod timers;
mod work;

use std::ops::ControlFlow;

use crate::Simulation;
use crate::steps::plan::{Step, Steps};
use crate::steps::stepper::{EventHook, Stepper};

impl Simulation {
    /// Plays the steps of the run, if it has any. Breaks if `before_event` does.
    pub(super) fn play_steps(&mut self, before_event: EventHook<'_>) -> ControlFlow<()> {
        let Some(steps) = self.options.steps.take() else { return ControlFlow::Continue(()) };
        if let Steps::Listed(steps) = &steps
            && steps.iter().any(|step| step.operation().is_some())
        {
            // Checkers may identify a write by its value, so no client may draw a listed value.
            self.skip_values_of(steps.iter().filter_map(Step::operation));
        }

        let mut stepper = Stepper::new(self, before_event);
        match steps {
            Steps::Listed(steps) => stepper.play_list(steps),
            Steps::Scheduled(strategy) => scheduler::play(&mut stepper, &strategy),
        }
        stepper.finish()
    }
}
