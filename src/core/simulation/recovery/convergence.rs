//! Judges convergence before the clients touch the system: each `eventually`, the equality of
//! replicas, and the command `check`.
//!
//! Final reads and probes can repair what a system has lost for good. So they wait, unless the
//! scenario says that the system needs them ([`Repair`]); then the clients repeat them meanwhile.
//!
//! After a failure the run goes on as if the scenario had allowed the next kind of traffic, with a
//! shorter limit. That changes no verdict. It only shows which value of `repair` would have passed.

use std::time::Duration;

use elara_base::primitives::time::Instant;
use elara_base::system::deployment::CHECK;
use elara_checkers::STEADY;

use crate::Simulation;
use crate::client::workload::Repair;
use crate::outcome::Outcome;
use crate::recovery::{Recovery, RecoveryStep};

/// The pause between two rounds of traffic. It is long enough for a condition to become steady.
const TRAFFIC_PAUSE: Duration = STEADY.saturating_mul(2);

/// After the last round of traffic, the nodes get the limit divided by this to come to rest.
const LAST_PAUSE_DIVISOR: u32 = 8;

/// After a failure, the limit is `recovery` divided by this.
const DIAGNOSIS_DIVISOR: u32 = 8;

/// The state of the waits for convergence.
#[derive(Default)]
pub(super) struct ConvergenceWait {
    /// The traffic that may help the nodes; `None` if convergence is not judged now.
    repair: Option<Repair>,
    /// The start of the current wait, which may span many rounds of traffic.
    since: Option<Instant>,
    /// Whether a checker has awaited convergence while it was not judged.
    has_lagged: bool,
    /// The number of operations that had ended when the latest `check` began.
    checked_after: Option<u64>,
    has_check_failed: bool,
    /// The number of operations that had ended at the latest failure.
    failed_after: Option<u64>,
    /// The properties that have failed, each with the traffic after which it has held.
    failures: Vec<(&'static str, Option<Repair>)>,
}

impl Recovery {
    /// Notes that the command `check` has not succeeded within its limit.
    pub(crate) const fn on_check_failed(&mut self) {
        self.convergence.has_check_failed = true;
    }

    /// Adds the line that the scenario may lack to each violation that traffic has repaired.
    pub(crate) fn suggest_repair(&self, outcome: &mut Outcome) {
        for (property, violation) in &mut outcome.violations {
            let failure = self.convergence.failures.iter().find(|(name, _)| *name == property.name);
            let (traffic, value) = match failure {
                Some((_, Some(Repair::OnRead))) => ("reads", "on-read"),
                Some((_, Some(Repair::OnWrite))) => ("updates", "on-write"),
                _ => continue,
            };
            violation.message = violation.message.clone().then(format!(
                "; it holds only after further {traffic} (if that is by design, add \
                 `\"repair\": \"{value}\"` to the scenario)"
            ));
        }
    }
}

impl Simulation {
    /// Whether a cut that the recovery phase has left in place can keep a correct system from
    /// converging. Invariants see only the nodes that reach the healed nodes (the *core*), so a
    /// complete isolation is no obstacle to them. The command `check` sees all nodes.
    pub(super) fn does_cut_prevent_convergence(&self) -> bool {
        let health = &self.observer.outcome.health;
        let has_cut = health.core().is_some() && health.severed(self.now).is_some();
        has_cut && (self.options.has_check() || self.observer.checkers.has_partial_cut())
    }

    pub(super) const fn begin_judging_convergence(&mut self) {
        self.recovery.convergence.repair = Some(self.options.repair);
    }

    /// Remembers if the nodes have not converged, at a time at which they need not.
    pub(super) fn note_lag(&mut self) {
        self.recovery.convergence.has_lagged |=
            !self.observer.checkers.unconverged(self.now).is_empty();
    }

    /// Whether anything is left to judge once the lasting cuts are healed.
    pub(super) fn is_convergence_in_doubt(&self) -> bool {
        self.recovery.convergence.has_lagged
            || self.options.has_check()
            || self.observer.checkers.needs_load()
    }

    /// Stops looking for the traffic that repairs a failure, if there has been one.
    pub(super) const fn end_diagnosis(&mut self) {
        if self.recovery.convergence.failed_after.is_some() {
            self.recovery.convergence.repair = None;
        }
    }

    /// Advances [`RecoveryStep::Converge`]. `traffic_sent` is the kind of traffic that the clients
    /// have sent before this step.
    pub(super) fn await_convergence(&mut self, traffic_sent: Repair) {
        let operations = self.observer.outcome.operations.total();
        let wait = &mut self.recovery.convergence;
        // Skip the step if convergence is not judged, if the system may need traffic that is still
        // to come, or if no operation has ended since the last failure.
        let repair = match wait.repair {
            Some(repair) if repair <= traffic_sent && wait.failed_after != Some(operations) => {
                repair
            }
            _ => return self.next_step(),
        };

        let mut limit = self.recovery.limit;
        if wait.failed_after.is_some() {
            limit /= DIAGNOSIS_DIVISOR;
        }
        let is_new_wait = wait.since.is_none();
        let since = *wait.since.get_or_insert(self.now);
        let is_overdue = since + limit <= self.now;
        // Run the command `check`, unless no operation has ended since its last run.
        if is_new_wait && wait.checked_after != Some(operations) {
            wait.checked_after = Some(operations);
            wait.has_check_failed = false;
            self.begin_check(limit);
        }

        let is_checking = self.lifecycle.checking.is_some();
        let mut unconverged = self.observer.checkers.unconverged(self.now);
        if self.recovery.convergence.has_check_failed {
            unconverged.push(CHECK);
        }

        // End the wait, or else send another round of the traffic that may repair the replicas.
        let pause = self.now.since(self.recovery.step_began);
        let has_rested = pause >= limit / LAST_PAUSE_DIVISOR;
        if !is_checking && (unconverged.is_empty() || (is_overdue && has_rested)) {
            self.end_wait(&unconverged, traffic_sent);
        } else if repair != Repair::Background && !is_overdue && pause >= TRAFFIC_PAUSE {
            self.recovery.steps.push_front(RecoveryStep::ReadOnce);
            // Updates could make the replicas differ while the check compares them.
            if repair == Repair::OnWrite && !is_checking && self.can_probe() {
                self.recovery.steps.push_front(RecoveryStep::Probe);
            }
            self.begin_step();
        }
    }

    /// Ends a wait for convergence. `unconverged` has the properties that still do not hold. For
    /// each earlier failure that now holds, it notes which traffic has repaired it.
    fn end_wait(&mut self, unconverged: &[&'static str], traffic_sent: Repair) {
        let wait = &mut self.recovery.convergence;
        wait.since = None;
        for (name, repaired_by) in &mut wait.failures {
            if repaired_by.is_none() && !unconverged.contains(name) {
                *repaired_by = Some(traffic_sent);
            }
        }

        // After a failure, try the next kind of traffic, to suggest a value for `repair`.
        if !unconverged.is_empty() {
            if wait.failed_after.is_none() {
                wait.failures = unconverged.iter().map(|&name| (name, None)).collect();
                self.observer.checkers.settle_convergence_verdicts(self.now);
            }
            wait.failed_after = Some(self.observer.outcome.operations.total());
            wait.repair = match traffic_sent {
                Repair::Background => Some(Repair::OnRead),
                Repair::OnRead => Some(Repair::OnWrite),
                Repair::OnWrite => None,
            };
        }
        self.next_step();
    }
}
