//! Stops a run that would not end, or would fill the memory, and reports what kept it busy.
//!
//! The event loop compares one counter for each event, and calls [`Simulation::check_limits`] once
//! in at most [`CHECK_INTERVAL`] events. The actions of nodes are tallied only while a run has used
//! more than half of a limit, so other runs do not pay for it.
//!
//! Events and memory are counted, not measured, and in the same way with and without a trace. So
//! each repetition of a run stops at the same event, unless its trace is full before.

use std::ops::ControlFlow;
use std::time::Duration;

use elara_base::node::timers::TimerKey;
use elara_base::primitives::ids::NodeId;
use elara_base::primitives::sorted::{SortedMap, sort_by_key};
use elara_base::primitives::time::Instant;
use elara_base::trace::excerpt::TraceText;
use elara_base::trace::{Event, Fact};

use crate::Simulation;
use crate::machine::MAILBOX_MAX;
use crate::options::SimulationOptions;
use crate::outcome::{Cutoff, RepeatedAction, StopCause};
use crate::panics::run_node_code;

/// The number of events between two checks.
const CHECK_INTERVAL: u64 = 1_024;
/// The interval for real programs, where one event may be the start of a process.
const PROGRAM_CHECK_INTERVAL: u64 = 16;

/// The events that any run may have at one instant.
const BURST_MIN: u64 = 1_000_000;
/// If a scenario states its pace, the events of this many seconds may happen at one instant.
const BURST_SECONDS: u64 = 4;
/// The events of one node per second: more than ten times those of the busiest shipped scenario.
const NODE_EVENTS_PER_SECOND: u64 = 100_000;
/// A client that neither pauses nor waits for the network counts as one that needs this time for an
/// operation.
const OPERATION_TIME_MIN: Duration = Duration::from_micros(10);

/// The least estimated size of an undelivered message, in bytes.
const MESSAGE_BYTES: u64 = 256;
/// The estimated size of a queued event, in bytes.
const EVENT_BYTES: u64 = 32;
/// The undelivered messages that any run may have.
const MESSAGES_MIN: u64 = 200_000;
/// The events that any trace may have.
const TRACE_MIN: u64 = 10_000_000;

/// The number of activities that a report names.
const BUSIEST_MAX: usize = 3;

/// The limits of a run, and the events that it has spent.
pub(super) struct Budget {
    /// The number of events handled so far.
    events: u64,
    /// The number of events after which the next check is due.
    next_check: u64,
    events_max: u64,
    /// `None` if the scenario limits the number of events instead.
    pace: Option<LeakyBucket>,
    memory_max: u64,
    trace_max: u64,
}

/// Limits the rate of events: they fill the bucket, and virtual time drains it. So a storm is
/// stopped as soon in a long run as in a short one.
#[derive(Default)]
struct LeakyBucket {
    capacity: u64,
    per_second: u64,
    level: u64,
    checked_at: Instant,
    /// The number of events at the last check.
    checked_events: u64,
}

impl LeakyBucket {
    /// The limit on events per second of virtual time, which stops a livelock or a message storm.
    /// It is the scenario's own, or else a generous estimate from its size and its load.
    fn of(options: &SimulationOptions) -> Self {
        if let Some(per_second) = options.limits.pace {
            let capacity = per_second.saturating_mul(BURST_SECONDS);
            return Self { capacity, per_second, ..Self::default() };
        }

        let workload = &options.workload;
        // At a fixed rate, clients catch up without pauses.
        let think = if workload.script.is_some() || workload.rate.is_some() {
            Duration::ZERO
        } else {
            workload.think.tenth_percentile()
        };
        let operation_time = think + 2 * options.network.fast_delay();
        let operations_per_second =
            1_000_000_000_u128.div_ceil(operation_time.max(OPERATION_TIME_MIN).as_nanos());

        let nodes = options.cluster.size() as u64;
        let clients = workload.groups().count() as u64;
        // An allowance for one operation: its request and reply, and its replication to each node.
        let operation_events = 20 + 10 * nodes;
        // Each node may also exchange messages with each other one, a hundred times a second.
        let node_events = nodes * (NODE_EVENTS_PER_SECOND + 200 * nodes);
        Self {
            capacity: BURST_MIN + 4 * nodes * nodes + clients * operation_events,
            per_second: node_events + clients * operations_per_second as u64 * operation_events,
            ..Self::default()
        }
    }

    /// Fills and drains the bucket for the time since the last check. `events` is the run's total.
    fn advance(&mut self, now: Instant, events: u64) {
        let filled = self.level + events - self.checked_events;
        let elapsed = now.since(self.checked_at);
        let drained = elapsed.as_nanos() * u128::from(self.per_second) / 1_000_000_000;

        self.level = u128::from(filled).saturating_sub(drained) as u64;
        self.checked_at = now;
        self.checked_events = events;
    }
}

impl Budget {
    /// The limits that the scenario states, with defaults that grow with its nodes and clients.
    pub fn new(options: &SimulationOptions) -> Self {
        let limits = options.limits;
        let nodes = options.cluster.size() as u64;
        let clients = options.workload.groups().count() as u64;

        // Some full mailboxes, and a few messages on each link.
        let messages =
            MESSAGES_MIN + nodes.min(16) * MAILBOX_MAX as u64 + 4 * nodes * nodes + 1_000 * clients;

        Self {
            events: 0,
            next_check: 0,
            events_max: limits
                .events
                .unwrap_or(u64::MAX)
                .min(options.events_max.unwrap_or(u64::MAX)),
            pace: limits.events.is_none().then(|| LeakyBucket::of(options)),
            memory_max: limits.memory.unwrap_or(messages * MESSAGE_BYTES),
            trace_max: limits.trace.unwrap_or(TRACE_MIN + 20 * nodes * nodes),
        }
    }

    pub const fn events(&self) -> u64 {
        self.events
    }

    #[inline]
    pub const fn count_event(&mut self) {
        self.events += 1;
    }

    /// Takes the current event out of the count again.
    pub const fn refund_event(&mut self) {
        assert!(self.events > 0, "the current event has been counted");
        self.events -= 1;
    }

    #[inline]
    pub const fn is_check_due(&self) -> bool {
        self.events >= self.next_check
    }

    /// Plans the next check after `interval` events, or earlier to meet half or all of `events_max`
    /// exactly.
    fn plan_check(&mut self, interval: u64) {
        let thresholds = [self.events_max / 2, self.events_max, self.events + interval];
        let next = thresholds.into_iter().filter(|&threshold| threshold > self.events).min();
        self.next_check = next.expect("the interval ends later");
    }
}

/// The actions of nodes and clients since the run used half of a limit.
pub(super) struct ActionTally {
    /// The number of events before the first one that was counted.
    after: u64,
    counts: SortedMap<RepeatedAction, u64>,
}

impl ActionTally {
    #[cold]
    pub fn observe(&mut self, event: &Event) {
        match (&event.fact, event.node) {
            (&Fact::Sent { from, to, kind, .. }, _) => {
                self.add(RepeatedAction::Sent { from, to, kind });
            }
            (Fact::Disk { .. }, Some(node)) => self.add(RepeatedAction::Disk { node }),
            _ => {}
        }
    }

    fn add(&mut self, activity: RepeatedAction) {
        *self.counts.entry(activity).or_default() += 1;
    }

    fn busiest(self) -> Vec<(RepeatedAction, u64)> {
        let mut counts: Vec<_> = self.counts.into_iter().collect();
        sort_by_key(&mut counts, |(_, count)| std::cmp::Reverse(*count));
        counts.truncate(BUSIEST_MAX);
        counts
    }
}

impl Simulation {
    /// Ends the run if it has spent its budget, or if `on_progress` says so.
    #[cold]
    pub(super) fn check_limits(
        &mut self,
        on_progress: &mut dyn FnMut(Instant) -> ControlFlow<()>,
    ) -> ControlFlow<()> {
        if on_progress(self.scenario_time()).is_break() {
            self.observer.set_tally(None);
            return self.stop_at_limit(StopCause::Interrupted);
        }

        let memory = self.estimated_memory();
        let interval = self.check_interval();
        let budget = &mut self.budget;
        let events = budget.events;
        let pace = budget.pace.as_mut().map(|pace| {
            pace.advance(self.now, events);
            (StopCause::Pace, pace.level, pace.capacity)
        });
        // Each limit except that of the trace, with the amount that is used and the maximum.
        let usages = [
            Some((StopCause::Events, events, budget.events_max)),
            pace,
            Some((StopCause::Memory, memory, budget.memory_max)),
        ];

        let is_counting = self.observer.tally.is_some();
        let mut is_near_limit = false;
        for (cause, used, max) in usages.into_iter().flatten() {
            // A run that jumps over a limit goes on until the next check, so that the report can
            // name the cause. The number of events is exact.
            if used >= max && (is_counting || cause == StopCause::Events) {
                return self.stop_at_limit(cause);
            }
            is_near_limit |= used >= max / 2;
        }

        // A trace must not change where the other limits stop a run, so it starts no tally.
        if self.observer.trace.kept_count() as u64 >= budget.trace_max {
            return self.stop_at_limit(StopCause::Trace);
        }

        if is_near_limit != is_counting {
            let tally =
                is_near_limit.then(|| ActionTally { after: events, counts: SortedMap::new() });
            self.observer.set_tally(tally);
        }

        budget.plan_check(interval);
        ControlFlow::Continue(())
    }

    /// The estimated memory of undelivered messages and queued events, in bytes.
    fn estimated_memory(&self) -> u64 {
        let at_machines =
            self.machines.iter().map(|machine| machine.mailbox.len() + machine.pending.len());
        let messages = self.packets.len() + at_machines.sum::<usize>();
        let bytes = (messages as u64 * MESSAGE_BYTES).max(self.host.message_bytes());
        bytes + self.queue.count() as u64 * EVENT_BYTES
    }

    /// Whether the stored messages take half of the limit. A scheduler then chooses no further
    /// steps, because it is the one that keeps them.
    pub(crate) fn is_memory_half_used(&self) -> bool {
        self.host.message_bytes() >= self.budget.memory_max / 2
    }

    /// The number of events until the next check. With large messages it is small, so that they
    /// cannot grow far beyond the limit meanwhile.
    fn check_interval(&self) -> u64 {
        if self.options.host.has_slow_events() {
            return PROGRAM_CHECK_INTERVAL;
        }

        let average = self.host.message_bytes() / (self.packets.len() as u64).max(1);
        let affordable = self.budget.memory_max / 8 / average.max(1);
        if average > MESSAGE_BYTES { affordable.clamp(1, CHECK_INTERVAL) } else { CHECK_INTERVAL }
    }

    /// Stops the run at a limit, and notes the most frequent recent actions, which show what kept
    /// it busy. It always returns `Break`.
    fn stop_at_limit(&mut self, cause: StopCause) -> ControlFlow<()> {
        let tally = self.observer.tally.take();
        let counted_events = tally.as_ref().map_or(0, |tally| self.budget.events - tally.after);
        let busiest = tally.map(ActionTally::busiest).unwrap_or_default();
        self.observer.outcome.cutoff = Some(Cutoff { cause, counted_events, busiest });
        ControlFlow::Break(())
    }

    /// Counts a fired timer by its name, so that a run that hits a limit can say what kept it busy.
    #[cold]
    pub(super) fn count_timer(&mut self, node: NodeId, timer: TimerKey) {
        let mut name = TraceText::default();
        // The write fails when the excerpt is full.
        let _ = run_node_code(node, || self.host.describe_timer(node, timer, &mut name));
        if let Some(tally) = &mut self.observer.tally {
            tally.add(RepeatedAction::Timer { node, name: name.into() });
        }
    }
}
