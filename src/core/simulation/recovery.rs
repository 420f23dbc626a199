//! The recovery phase: after `duration`, the system must show that it works again.
//!
//! No formula predicts how long a system needs under load and message loss. So this phase removes
//! both, collects evidence, and has one generous limit for each wait:
//!
//! ```text
//!   faults, loss and load end
//!     |
//!   rest -> final reads -> probes -> rest -> final reads -> settle -> end
//!            ^       |                        ^       |
//!            +-------+ while data is missing  +-------+
//! ```
//!
//! Before and after each round of reads, the nodes must [converge](convergence) by themselves.
//! *Probes* are test updates that must succeed. The first reads come before the probes, which would
//! overwrite a lost write. To *settle* is to wait until no checker has [awaited](Awaited) anything
//! for a while. A healthy system is through in about a second.
//!
//! If a measure of the nodes must grow, a [load] of actions comes before or between two such
//! passes.
//!
//! A scenario may heal only a *core* of the nodes. The cuts that then remain are *lasting cuts*.
//!
//! Sources: the liveness mode of `TigerBeetle`'s VOPR, and the quiescence check of `FoundationDB`.

mod convergence;
mod limit;
mod load;
mod operations;

use std::collections::VecDeque;
use std::time::Duration;

use elara_base::primitives::random::{Purpose, Stream};
use elara_base::primitives::time::Instant;
use elara_base::trace::{Fact, Milestone, Moment, Stage};
use elara_checkers::registry::PROGRESS;
use elara_checkers::{Awaited, STEADY};
use elara_workloads::generator::Probe;

use crate::client::recovery::Task;
use crate::client::workload::Repair;
use crate::recovery::convergence::ConvergenceWait;
use crate::recovery::load::Load;
use crate::{NO_CAUSE, QueuedEvent, Simulation};

/// The shortest time between two polls of the checkers.
const POLL_INTERVAL: Duration = Duration::from_millis(100);

/// A pause is at least the age of its step, divided by this, so that a long wait costs little.
const PAUSE_DIVISOR: u32 = 8;

/// One seed in this many checks that the recovery lasts: it settles for a part of the limit, or
/// until the nodes' timers are due, and then reads and probes again.
const RECHECK_ONE_IN: u64 = 8;
const RECHECK_DIVISOR: u32 = 12;

/// The id of the random stream that decides this. It cannot collide with the index of a generator.
const RECHECK_STREAM: u64 = u64::MAX - 1;

/// The index of a client, and a probe for it.
type AssignedProbe = (usize, Probe);

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum RecoveryStep {
    /// Waits for [`STEADY`].
    Rest,
    /// Waits until the nodes have converged, unless they need more traffic than this.
    Converge(Repair),
    /// Makes rounds of final reads, until no checker awaits data.
    Read,
    /// Makes one round.
    ReadOnce,
    /// Runs the probes, one at a time.
    Probe,
    /// Gives the nodes actions, until their measures have grown.
    Load,
    /// Waits until no checker has awaited anything for this long.
    Settle(Duration),
    /// Settles after the limit has passed: the run ends as soon as a checker awaits anything, so
    /// that it reports even a condition that comes and goes.
    LastSettle(Duration),
    /// Ends the lasting cuts and repeats all steps, if convergence is still to be judged.
    HealCuts,
}

/// The state of the recovery phase.
#[derive(Default)]
pub(super) struct Recovery {
    /// The steps that remain, the current one first.
    steps: VecDeque<RecoveryStep>,
    step_began: Instant,
    /// The [limit] of each wait.
    limit: Duration,
    /// When the first round of this step's reads ended, and when the next round is due.
    first_round_ended: Option<Instant>,
    next_round: Option<Instant>,
    probes: VecDeque<AssignedProbe>,
    /// The latest updates that have not succeeded.
    failed_updates: VecDeque<AssignedProbe>,
    /// The first poll since which nothing has been awaited.
    settled_since: Option<Instant>,
    has_client_given_up: bool,
    convergence: ConvergenceWait,
    load: Option<Load>,
}

impl Simulation {
    /// Ends the load and the faults, and begins to test whether the system works again.
    pub(super) fn begin_recovery(&mut self) {
        self.cause = self.record(NO_CAUSE, None, Fact::PhaseBegan(Stage::Recovery));
        let firings = self.host.timer_counts().iter().map(|(_, count)| count).sum();
        self.observer.outcome.timers_before_recovery = Some(firings);

        self.end_schedules();
        self.recovery.limit = self.first_limit();
        for slot in self.clients.iter_mut() {
            slot.client.begin_recovery(self.recovery.limit);
        }
        self.skip_used_values();
        self.observer.outcome.has_updates = !self.plan_probes().is_empty();

        self.network.make_reliable();
        self.record_severed_links();
        self.end_faults();
        self.handle_fault_backlog();
        self.note_shortened_faults();
        // Idle nodes may never run a handler again.
        self.check_invariants(None, Moment { at: self.now, event: self.cause });
        self.cause = NO_CAUSE;

        let mut steps = self.plan_steps();
        if self.does_cut_prevent_convergence() {
            steps.push(RecoveryStep::HealCuts);
        } else {
            self.begin_judging_convergence();
        }
        self.continue_with(steps);
        self.poll_recovery();
    }

    /// The steps of the recovery phase: wait, read all data, send test updates (probes), read
    /// again, and wait until the checkers are satisfied. Some seeds do it twice, to see that
    /// recovery lasts.
    fn plan_steps(&self) -> Vec<RecoveryStep> {
        let converge_idle = RecoveryStep::Converge(Repair::Background);
        let mut pass = vec![converge_idle, RecoveryStep::Read];
        if self.can_probe() {
            pass.extend([RecoveryStep::Converge(Repair::OnRead), RecoveryStep::Probe]);
            pass.extend([RecoveryStep::Rest, converge_idle, RecoveryStep::Read]);
        }
        pass.push(RecoveryStep::Converge(Repair::OnWrite));

        let mut steps = vec![RecoveryStep::Rest];
        steps.extend(&pass);
        // Under a partial cut, a correct node may lag for ever.
        if self.observer.checkers.needs_load() && !self.does_cut_prevent_convergence() {
            let at_rest = steps.clone();
            if self.has_load_first() {
                steps.clear();
            }
            steps.push(RecoveryStep::Load);
            steps.extend(at_rest);
        }

        let mut stream = Stream::new(self.options.seed, Purpose::Nemesis, RECHECK_STREAM, 0);
        if stream.below(RECHECK_ONE_IN) == 0 {
            let span = (self.options.recovery / RECHECK_DIVISOR).max(self.wait_for_timers());
            steps.push(RecoveryStep::Settle(span));
            steps.extend(&pass);
        }
        steps.push(RecoveryStep::Settle(STEADY));
        steps
    }

    /// The time until each timer of a user's Rust nodes is due, apart from those beyond the limit.
    fn wait_for_timers(&self) -> Duration {
        let waits = self.timer_waits().filter(|wait| *wait <= self.options.recovery);
        waits.max().unwrap_or_default()
    }

    /// Whether there are probes to send, and a reason to send them.
    fn can_probe(&self) -> bool {
        let checks_progress = self.observer.checkers.names().any(|name| name == PROGRESS.name);
        (checks_progress || self.options.repair == Repair::OnWrite)
            && self.observer.outcome.has_updates
            && !self.recovery.has_client_given_up
    }

    /// Advances the recovery phase, and queues the next poll.
    pub(super) fn poll_recovery(&mut self) {
        self.raise_limit_for_timers();
        self.advance_recovery();

        // A short lapse must not go unnoticed while the cluster seems to have settled.
        let is_settling = matches!(
            self.recovery.steps.front(),
            Some(RecoveryStep::Settle(_) | RecoveryStep::LastSettle(_))
        );
        let pause = if is_settling && self.recovery.settled_since.is_some() {
            POLL_INTERVAL
        } else {
            self.stretch_pause(POLL_INTERVAL)
        };
        self.queue.push(self.now + pause, QueuedEvent::PollRecovery);
    }

    /// Lengthens a pause in proportion to the age of the current step.
    fn stretch_pause(&self, least: Duration) -> Duration {
        least.max(self.now.since(self.recovery.step_began) / PAUSE_DIVISOR)
    }

    /// Continues the recovery phase without waiting for the next poll, once all clients are idle.
    /// If one has given up, only a last pass of reads follows.
    pub(super) fn on_client_done(&mut self) {
        if !self.clients.are_done() {
            return;
        }

        if self.clients.iter().any(|slot| slot.client.has_given_up())
            && !self.recovery.has_client_given_up
        {
            self.recovery.has_client_given_up = true;
            self.recovery.probes.clear();
            self.end_load();
            self.record_milestone(Milestone::LimitPassed);
            self.give_up_if_untested();
            if self.is_over() {
                return;
            }

            // The other clients may still show that data is lost. But stop searching for the kind
            // of traffic that would make the replicas converge.
            self.end_diagnosis();
            self.continue_with(vec![
                RecoveryStep::Converge(Repair::Background),
                RecoveryStep::ReadOnce,
                RecoveryStep::Converge(Repair::OnWrite),
            ]);
        }

        if !self.assign_next_probe() {
            self.advance_recovery();
        }
    }

    /// Ends the current step of the recovery phase if it is done. That depends on its age, on the
    /// clients, and on whether a checker still waits for something, such as a missing write.
    fn advance_recovery(&mut self) {
        let Some(&step) = self.recovery.steps.front() else { return };
        let mut awaited = self.observer.checkers.awaited(self.now);
        // Under lasting cuts the nodes need not converge. Only note that they have not.
        if self.recovery.steps.back() == Some(&RecoveryStep::HealCuts) {
            self.note_lag();
            awaited = awaited.filter(|awaited| *awaited != Awaited::Convergence);
        }
        if awaited.is_some() || self.is_command_running() {
            self.recovery.settled_since = None;
        } else {
            self.recovery.settled_since.get_or_insert(self.now);
        }

        let age = self.now.since(self.recovery.step_began);
        let is_overdue = age >= self.recovery.limit;
        match step {
            RecoveryStep::Rest => {
                if age >= STEADY && (!self.lifecycle.is_setting_up() || is_overdue) {
                    self.next_step();
                }
            }
            RecoveryStep::Converge(offered) => self.await_convergence(offered),
            RecoveryStep::Load => self.await_growth(),
            RecoveryStep::HealCuts if self.is_convergence_in_doubt() => self.repeat_without_cuts(),
            RecoveryStep::Read | RecoveryStep::ReadOnce | RecoveryStep::Probe
                if !self.clients.are_done() => {}
            RecoveryStep::Read if awaited == Some(Awaited::Data) => self.wait_for_data(),
            RecoveryStep::Read | RecoveryStep::ReadOnce | RecoveryStep::HealCuts => {
                self.next_step();
            }
            RecoveryStep::Probe => {
                self.record_milestone(Milestone::ProbesSucceeded);
                self.next_step();
            }
            RecoveryStep::Settle(span) | RecoveryStep::LastSettle(span) => {
                match self.recovery.settled_since {
                    Some(since) if since + span <= self.now => self.next_step(),
                    None if step == RecoveryStep::LastSettle(span) => self.next_step(),
                    None if is_overdue => {
                        self.observer.checkers.settle_convergence_verdicts(self.now);
                        self.record_milestone(Milestone::LimitPassed);
                        self.continue_with(vec![
                            RecoveryStep::ReadOnce,
                            RecoveryStep::LastSettle(span),
                        ]);
                    }
                    Some(_) | None => {}
                }
            }
        }
    }

    /// Heals the cuts under which the system has shown progress, to see it converge.
    fn repeat_without_cuts(&mut self) {
        self.heal_cuts();
        self.check_invariants(None, Moment { at: self.now, event: NO_CAUSE });
        self.begin_judging_convergence();
        self.continue_with(self.plan_steps());
    }

    /// Repeats the final reads after a pause, and for the last time when the limit has passed.
    fn wait_for_data(&mut self) {
        let due = self.now + self.stretch_pause(STEADY);
        let since = *self.recovery.first_round_ended.get_or_insert(self.now);

        if since + self.recovery.limit <= self.now {
            self.record_milestone(Milestone::LimitPassed);
            self.recovery.steps[0] = RecoveryStep::ReadOnce;
            self.begin_step();
            return;
        }

        let next_round = *self.recovery.next_round.get_or_insert(due);
        if next_round <= self.now {
            self.begin_reads();
        }
    }

    /// Replaces the steps that remain.
    fn continue_with(&mut self, steps: Vec<RecoveryStep>) {
        self.recovery.steps = steps.into();
        self.begin_step();
    }

    fn next_step(&mut self) {
        self.recovery.steps.pop_front();
        self.begin_step();
    }

    /// Starts the first remaining step of the recovery phase, or ends the run if there is none.
    fn begin_step(&mut self) {
        self.recovery.step_began = self.now;
        self.recovery.first_round_ended = None;

        match self.recovery.steps.front() {
            None => self.lifecycle.end(),
            Some(RecoveryStep::Rest) => {}
            Some(RecoveryStep::Load) => self.begin_load(),
            Some(RecoveryStep::Read | RecoveryStep::ReadOnce) => self.begin_reads(),
            Some(RecoveryStep::Probe) => {
                self.record_milestone(Milestone::ProbesBegan);
                self.recovery.probes = self.plan_probes();
                self.assign_next_probe();
            }
            Some(
                RecoveryStep::Converge(_)
                | RecoveryStep::Settle(_)
                | RecoveryStep::LastSettle(_)
                | RecoveryStep::HealCuts,
            ) => {
                self.advance_recovery();
            }
        }
    }

    fn begin_reads(&mut self) {
        self.recovery.next_round = None;
        self.observer.outcome.final_reads_from.get_or_insert(self.now);
        self.record_milestone(Milestone::ReadsBegan);
        self.assign_final_reads();
    }

    /// Gives the next test update of the recovery phase to its client. Returns whether there was
    /// one.
    fn assign_next_probe(&mut self) -> bool {
        let Some((index, probe)) = self.recovery.probes.pop_front() else { return false };
        self.with_client(index, NO_CAUSE, |client, now, actions| {
            client.assign(Task::Probe(probe), now, actions);
        });
        true
    }

    fn record_milestone(&mut self, milestone: Milestone) {
        if milestone == Milestone::LimitPassed {
            self.observer.outcome.limit_passed = Some(self.now);
        }
        self.record(NO_CAUSE, None, Fact::Recovery(milestone));
    }
}
