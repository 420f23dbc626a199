//! Prolongs a run of real servers until it has seen a failover.
//!
//! A run begins with faults of seconds, but the default timeouts of many servers are 15 to 30 s. So
//! if the leader has not changed by the end of the window, ever longer faults silence it:
//!
//! ```text
//!   rounds         probes                                          rounds at the cluster's pace
//!   = == = == |    ======   ===================   ==========|===   ==========   ===============
//!             the planned end                       a new leader
//! ```
//!
//! A run that has its failover well before the planned end is not prolonged.

use std::time::Duration;

use elara_base::primitives::time::Instant;

use crate::world::fault::{ConcreteFault, MachineFault, ScheduledFault};
use crate::world::nemesis::FaultWindow;
use crate::world::nemesis::swarm::ClusterView;

/// The lengths of the probes, in seconds. A cluster that outlasts them may have no failover at all.
const PROBE_SECONDS: [u64; 3] = [6, 20, 64];

/// After a slow failover, rounds go on for this many times its length.
const FAILOVERS: u32 = 5;

/// Tracks the *probes*: the ever longer faults that try to force a failover.
pub struct Overtime {
    /// The start of the planned window.
    start: Instant,
    /// Whether the window has been moved beyond its planned end.
    has_begun: bool,
    /// The number of probes that have been asked for.
    probes: usize,
    /// The start of the latest probe, and its planned length.
    probe: Option<(Instant, Duration)>,
    /// Some faults depend on the end of the window as soon as they begin this close to it. A replay
    /// knows the final end from its start, so a provisional one must stay further away.
    margin: Duration,
}

/// The state of the search for a failover.
pub enum FailoverSearch {
    Open,
    /// The search has ended. Holds the duration of the failover, if a probe caused one.
    Over(Option<Duration>),
}

impl Overtime {
    pub const fn new(start: Instant) -> Self {
        Self { start, has_begun: false, probes: 0, probe: None, margin: Duration::ZERO }
    }

    /// The length of the next *probe*: a fault that silences the leader to force a failover. `None`
    /// until the run goes beyond its planned end, and when all lengths have been tried.
    pub fn next_probe(&mut self) -> Option<Duration> {
        if !self.has_begun {
            return None;
        }
        self.probes += 1;
        PROBE_SECONDS.get(self.probes - 1).copied().map(Duration::from_secs)
    }

    /// Notes that a fault to force a failover has begun, so that `check_for_failover` can time it.
    pub const fn on_probe(&mut self, began: Instant, length: Duration) {
        self.probe = Some((began, length));
    }

    /// Ends the search for a failover if the leader has changed, or if all *probes* (ever longer
    /// faults of the leader) are used up. If a probe has caused the failover, `window`, the period
    /// of random faults, is extended to leave time for several more.
    pub fn check_for_failover(
        &self,
        view: &ClusterView<'_>,
        window: &mut FaultWindow,
    ) -> FailoverSearch {
        let Some(changed) = view.failed_over.filter(|at| *at > self.start) else {
            return if self.probes > PROBE_SECONDS.len() {
                FailoverSearch::Over(None)
            } else {
                FailoverSearch::Open
            };
        };

        // Only a failover during a probe tells us how long a failover takes.
        let probe =
            self.probe.filter(|&(began, length)| (began..began + length).contains(&changed));
        let Some((began, length)) = probe else { return FailoverSearch::Over(None) };

        let took = changed.since(began);
        let probe_end = view.now.max(began + length);
        *window = FaultWindow { from: view.now, to: window.to.max(probe_end + FAILOVERS * took) };
        FailoverSearch::Over(Some(took))
    }

    /// Shifts `window`, the period of random faults, so that it cannot end before the scheduler's
    /// next poll. It leaves a margin for the power failures and disk faults among `faults`, which
    /// behave differently close to the end. Without the margin, they would differ in a replay,
    /// which knows the final end from the start.
    pub fn keep_window_open(
        &mut self,
        window: &mut FaultWindow,
        faults: &[ScheduledFault],
        next_poll: Instant,
    ) {
        for scheduled in faults {
            self.margin = self.margin.max(match &scheduled.fault {
                ConcreteFault::PowerFailure(failure) => failure.aim,
                ConcreteFault::Machine { effect: MachineFault::Disk(_), .. } => {
                    scheduled.lasts.unwrap_or_default()
                }
                _ => Duration::ZERO,
            });
        }

        let shortfall = (next_poll + self.margin + Duration::from_millis(1)).since(window.to);
        self.has_begun |= !shortfall.is_zero();
        *window = FaultWindow { from: window.from + shortfall, to: window.to + shortfall };
    }
}
