//! Connects a *swarm*, a random mix of faults, to the simulation: polls its scheduler with a view
//! of the cluster, and appends the faults that it chooses to the schedule.
//!
//! A poll does not disturb the nodes and is not counted as an event. So a replay that has the whole
//! schedule from the start is the same run.

use std::time::Duration;

use elara_base::history::{EndedBy, HistoryEvent, Phase};
use elara_base::primitives::time::Instant;
use elara_base::trace::Stage;

use crate::faults::ScheduleIndex;
use crate::outcome::{FaultOrigin, FaultSpan, LeaderSpan};
use crate::world::fault::{ADMINISTRATORS_MAX, ScheduledFault};
use crate::world::nemesis::swarm::{ClusterView, PRESCHEDULED_FAULTS, RoundScheduler};
use crate::{QueuedEvent, Simulation};

const _: () = assert!(PRESCHEDULED_FAULTS >= ADMINISTRATORS_MAX, "rounds add no administrator");

/// The polling interval during the set-up. The odd nanoseconds avoid ties with other events.
const IDLE_INTERVAL: Duration = Duration::from_nanos(50_000_017);

/// The times of a client's invocations.
#[derive(Clone, Copy, Debug, Default)]
pub(crate) struct Invocations {
    latest: Instant,
    /// The latest invocation that got a definite answer.
    answered: Option<Instant>,
    /// The latest update that succeeded.
    updated: Option<Instant>,
}

impl Simulation {
    /// Starts the scheduler that adds random faults during the run, in reaction to the state of the
    /// cluster. Does nothing unless the run has a swarm, a random mix of faults.
    pub(crate) fn start_swarm(&mut self) {
        if let Some(swarm) = self.options.swarm.clone() {
            self.faults.scheduler = Some(Box::new(RoundScheduler::new(swarm)));
            self.queue.push(self.now, QueuedEvent::PollSwarm);
        }
    }

    /// Tracks a client's progress, and counts the operations that overlap a fault.
    pub(crate) fn note_operation(&mut self, client: usize, event: &HistoryEvent) {
        let invocations = &mut self.clients[client].invocations;
        if event.phase == Phase::Invoke {
            invocations.latest = event.at;
            return;
        }

        let invoked = invocations.latest;
        if event.ended_by == EndedBy::Answer && event.phase != Phase::Info {
            invocations.answered = Some(invoked);
        }
        if event.phase == Phase::Ok && !event.operation.is_read() {
            invocations.updated = Some(invoked);
        }
        self.note_failed_update(client, event);

        // An aimed fault harms nothing while it waits, and ends when it hits.
        let is_harmful = |span: &FaultSpan| span.fault.is_disturbance() && !span.has_missed();
        let mut scheduled =
            self.faults.spans.iter().rev().filter(|span| span.origin == FaultOrigin::Schedule);
        let is_during_steps =
            self.observer.outcome.played.steps.is_some() && !self.lifecycle.is_in_recovery();
        let overlaps_fault =
            is_during_steps || scheduled.any(|span| invoked < span.to && is_harmful(span));
        if overlaps_fault && self.clients.of_workload().contains(&client) {
            self.observer.outcome.operations_in_faults += 1;
        }
    }

    /// Asks the scheduler of random faults for its next ones, and queues the next poll. Faults wait
    /// for the end of the set-up, and polling ends with the recovery phase.
    pub(crate) fn poll_swarm(&mut self) {
        // A script may hold up the recovery phase, but the swarm's time is over all the same.
        let is_late = !self.lifecycle.is_setting_up() && self.options.recovery_start() < self.now;
        if self.lifecycle.is_in_recovery() || is_late {
            return;
        }

        let next = if self.lifecycle.is_setting_up() {
            self.now + IDLE_INTERVAL
        } else {
            let delay = self.schedule_swarm_faults();
            (self.now + delay).min(self.options.recovery_start() + IDLE_INTERVAL)
        };
        self.queue.push(next, QueuedEvent::PollSwarm);
    }

    /// Shows the cluster to the scheduler of random faults, and queues the faults that it chooses,
    /// if any. Returns the delay until the next poll.
    fn schedule_swarm_faults(&mut self) -> Duration {
        let mut scheduler = self.faults.scheduler.take().expect("only a swarm is polled");
        let (faults, delay) = scheduler.poll(&self.cluster_view());

        // The swarm may prolong the run. Its times do not include the set-up.
        let duration = scheduler.end().since(Instant::ZERO);
        let run_duration = duration + self.now.since(self.scenario_time());
        if run_duration > self.options.duration {
            self.options.duration = run_duration;
            self.observer.outcome.played.duration = Some(duration);
            self.plan_recovery();
        }
        self.faults.scheduler = Some(scheduler);

        if let Some(first) = faults.iter().map(|fault| fault.at).min() {
            let now = self.now;
            let scenario_now = self.scenario_time();
            assert!(scenario_now < first, "a swarm schedules no fault in the past");
            let to_run_time = |at: Instant| now + at.since(scenario_now);

            self.faults.last_swarm_fault = Some(self.options.faults.len() as ScheduleIndex);
            for fault in &faults {
                let index = self.options.faults.len() as ScheduleIndex;
                self.options
                    .faults
                    .push(ScheduledFault { at: to_run_time(fault.at), ..fault.clone() });
                self.plan_fault(index);
            }

            self.queue.push(to_run_time(first), QueuedEvent::Phase(Stage::Chaos));
            self.observer.outcome.played.faults.extend(faults);
        }
        delay
    }

    /// The invocation times of the workload's clients that have not finished.
    fn invocations(&self) -> impl Iterator<Item = Invocations> {
        let clients = self.clients[self.clients.of_workload()].iter();
        clients.filter(|slot| !slot.client.is_done()).map(|slot| slot.invocations)
    }

    /// The time until the last timer of any node fires; `None` for nodes that cannot be stepped.
    fn longest_timer(&self) -> Option<Duration> {
        if !self.options.host.can_be_stepped() {
            return None;
        }
        let timers = self.machines.iter().flat_map(|machine| machine.timers.deadlines());
        timers.map(|(_, deadline)| deadline.since(self.now)).max()
    }

    /// The state of the cluster for the swarm's scheduler, with times as a scenario states them.
    fn cluster_view(&self) -> ClusterView<'_> {
        let outcome = &self.observer.outcome;
        let setup_end = outcome.setup_end.unwrap_or_default();
        let to_scenario_time = |at: Instant| Instant::ZERO + at.since(setup_end);
        let leader = self.leader();
        let last_fault =
            self.faults.spans.iter().rfind(|span| Some(span.index) == self.faults.last_swarm_fault);

        // A failover is a leader whose predecessor in its group was another node.
        let follows_another = |&(index, span): &(usize, &LeaderSpan)| {
            let former = outcome.leaders[..index].iter().rfind(|former| former.group == span.group);
            former.is_some_and(|former| former.node != span.node)
        };
        let successor = outcome.leaders.iter().enumerate().rfind(follows_another);

        ClusterView {
            now: to_scenario_time(self.now),
            leader,
            former_leader: outcome
                .leaders
                .iter()
                .map(|span| span.node)
                .rfind(|node| Some(*node) != leader),
            elected: outcome.leaders.last().map(|span| to_scenario_time(span.from)),
            failed_over: successor.map(|(_, span)| to_scenario_time(span.from)),
            updated: self
                .invocations()
                .filter_map(|client| client.updated)
                .max()
                .map(to_scenario_time),
            served: self
                .invocations()
                .filter_map(|client| client.answered)
                .min()
                .map(to_scenario_time),
            last_fault: last_fault.map(|span| (to_scenario_time(span.from), &span.nodes[..])),
            longest_timer: self.longest_timer(),
            is_armed: !self.faults.armed.is_empty(),
            has_taken_effect: self.nemesis_took_effect(),
        }
    }
}
