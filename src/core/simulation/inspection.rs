//! Runs a simulation up to a time, to look inside its machines instead of judging them.

use std::ops::ControlFlow;
use std::time::Duration;

use elara_base::node::Detached;
use elara_base::node::disk::DiskDriver;
use elara_base::node::host::TimerCount;
use elara_base::node::variant::timer_kind;
use elara_base::primitives::ids::NodeId;
use elara_base::primitives::sorted::{SortedMap, SortedSet, sort_by_key};
use elara_base::primitives::time::Instant;

use crate::Simulation;
use crate::outcome::PendingTimer;
use crate::panics::{catch_node_panic, run_node_code};
use crate::world::disk::{DiskImage, SimulatedDisk};

/// The disks of a run. The machines of clients have the numbers after those of the nodes.
pub struct RunDisks {
    /// The disks that have lost power, as their last power failure has left them.
    pub after_power_failure: SortedMap<NodeId, SimulatedDisk>,
    /// All disks at the end, with their unsynced changes.
    pub at_end: SortedMap<NodeId, SimulatedDisk>,
}

/// The times by which the nodes of a cluster work while nothing fails.
#[derive(Clone, Copy, Debug)]
pub struct NodeTimes {
    /// The delay of the shortest timer, which is above zero.
    pub shortest_timer: Duration,
    /// The delay of the longest timer.
    pub longest_timer: Duration,
    /// The longest delay of a timer that may be a timeout, and so must fire while faults happen.
    pub longest_timeout: Duration,
    /// The longest delay of a timer for which a run can afford to wait.
    pub longest_wait: Duration,
    /// The time until the first leader, or else until the first message. For nodes that count
    /// ticks, only this shows their timeouts.
    pub first_reaction: Duration,
}

/// [`Simulation::measure_times`] ends after this many events, or this many messages between nodes.
const MEASURED_EVENTS_MAX: u32 = 5_000;
const MEASURED_MESSAGES_MAX: u64 = 100;

/// The most timers of one node that [`Simulation::pending_timers`] looks at.
const PENDING_TIMERS_MAX: usize = 32;

/// A run waits for a timer that is at most this many times as long as the shortest, and for a day
/// in any case at most.
const WAITED_TICKS_MAX: u32 = 50_000;
const WAIT_MAX: Duration = Duration::from_secs(24 * 3_600);

/// A timer may be a timeout if it is at most this many times as long as the shortest, or else as
/// long as the first retransmissions of TCP, QUIC and SCTP. The shortest may only pace packets.
const TIMEOUT_TICKS_MAX: u32 = 250;
const FIRST_RETRANSMISSION_MAX: Duration = Duration::from_secs(3);

/// [`Simulation::measure_first_update`] gives up after this many events.
const FIRST_UPDATE_EVENTS_MAX: u32 = 1_000_000;

impl Simulation {
    /// The time until a client's update succeeds. `None` if none does, or if there are no updates.
    #[must_use]
    pub fn measure_first_update(mut self) -> Option<Duration> {
        // If a node panics, the real runs will report that.
        let _ = catch_node_panic(|| {
            self.begin();
            if self.plan_probes().is_empty() {
                return;
            }

            for _ in 0..FIRST_UPDATE_EVENTS_MAX {
                let Some((at, event)) = self.queue.pop() else { return };
                if at >= self.options.recovery_start()
                    || self.observer.outcome.first_update.is_some()
                {
                    return;
                }
                self.dispatch(at, event);
            }
        });
        self.drop_nodes();

        Some(self.observer.outcome.first_update?.since(Instant::ZERO))
    }

    /// Runs the first events, to measure the nodes' timers and their first reaction. `None` if no
    /// node sets a timer in them.
    #[must_use]
    pub fn measure_times(mut self) -> Option<NodeTimes> {
        let mut delays = SortedSet::new();
        let mut first_message = None;

        // If a node panics, the real runs will report that.
        let _ = catch_node_panic(|| {
            let mut seen = SortedSet::new();
            self.begin();
            for _ in 0..MEASURED_EVENTS_MAX {
                for machine in &self.machines {
                    for (timer, deadline) in machine.timers.deadlines() {
                        // A deadline that is seen for the first time was set just now.
                        if deadline > self.now && seen.insert((machine.id, timer, deadline)) {
                            delays.insert(deadline.since(self.now));
                        }
                    }
                }

                let messages = self.observer.outcome.node_messages;
                if messages > 0 {
                    first_message.get_or_insert(self.now);
                }
                match self.queue.pop() {
                    Some((at, event))
                        if at < self.options.recovery_start()
                            && messages < MEASURED_MESSAGES_MAX =>
                    {
                        self.dispatch(at, event);
                    }
                    _ => return,
                }
            }
        });
        self.drop_nodes();

        let first_leader = self.observer.outcome.leaders.first().map(|span| span.from);
        let shortest_timer = *delays.first()?;
        let longest_within = |limit| delays.iter().copied().filter(|delay| *delay <= limit).max();
        let timeout_max = (shortest_timer * TIMEOUT_TICKS_MAX).max(FIRST_RETRANSMISSION_MAX);
        Some(NodeTimes {
            shortest_timer,
            longest_timer: *delays.last()?,
            longest_timeout: longest_within(timeout_max)?,
            longest_wait: WAIT_MAX.min(longest_within(shortest_timer * WAITED_TICKS_MAX)?),
            first_reaction: first_leader.or(first_message).unwrap_or_default().since(Instant::ZERO),
        })
    }

    /// The timers of a user's Rust nodes that may explain a failure: those that are overdue, and
    /// old ones of a kind that has never fired. `counts` has the firings of each kind.
    pub(crate) fn pending_timers(&self, counts: &[TimerCount]) -> Vec<PendingTimer> {
        let has_idle_kind = counts.iter().any(|(_, firings)| *firings == 0);
        let mut timers = Vec::new();
        for machine in self.machines.iter().filter(|machine| machine.is_up && !counts.is_empty()) {
            let deadlines = machine.timers.deadlines().take(PENDING_TIMERS_MAX);
            for (key, due) in deadlines.filter(|(_, due)| has_idle_kind || *due < self.now) {
                let node = machine.id;
                let mut name = String::new();
                // Only a `Debug` that is broken can fail here.
                let _ = run_node_code(node, || self.host.describe_timer(node, key, &mut name));

                let kind = timer_kind(&format_args!("{name}"));
                let has_fired = counts.iter().any(|count| count.0 == kind && count.1 > 0);
                // A timer that is set again and again, such as a watchdog, is not about to fire.
                let (_, set_by) = machine.timers.digest_and_cause(key);
                let is_old = set_by <= self.observer.trace.last_number() / 2;
                if due < self.now || (!has_fired && is_old) {
                    timers.push(PendingTimer { node, name, due });
                }
            }
        }

        sort_by_key(&mut timers, |timer| timer.due);
        timers
    }

    /// Runs all events up to a time, and then gives up the real processes of a node for a debugger.
    /// `None` if the node has none then, or if the run ends before.
    #[must_use]
    pub fn detach_at(mut self, node: NodeId, time: Instant) -> Option<Detached> {
        let detached = catch_node_panic(|| {
            let is_running = self.run_to(time, &mut |_| {});
            if is_running { self.host.detach(node) } else { None }
        });
        self.drop_nodes();
        detached.ok()?
    }

    /// Runs all events up to `end`, and returns each disk as it is then, and as its last power
    /// failure up to the time `violation` has left it.
    #[must_use]
    pub fn disks(mut self, violation: Instant, end: Instant) -> RunDisks {
        let mut disks: SortedMap<NodeId, SimulatedDisk> = SortedMap::new();
        let mut keep_disks = |simulation: &Self| {
            for machine in &simulation.machines {
                let known = disks.get(&machine.id).map_or(0, DiskDriver::power_failures);
                if simulation.now <= violation && machine.disk.power_failures() > known {
                    disks.insert(machine.id, machine.disk.clone());
                }
            }
        };

        // A node that panics ends the run, and is often the reason why somebody wants its disk.
        let _ = catch_node_panic(|| self.run_to(end, &mut keep_disks));
        self.drop_nodes();

        let at_end = self.machines.into_iter().map(|machine| (machine.id, machine.disk)).collect();
        RunDisks { after_power_failure: disks, at_end }
    }

    /// Starts only one node, and runs all events up to a time by which it has stopped. Returns its
    /// disk, for the start of other runs.
    ///
    /// # Panics
    /// If node code panics.
    #[must_use]
    pub fn first_disk_at(mut self, node: NodeId, time: Instant) -> DiskImage {
        // The other nodes count as started and stopped.
        for other in self.machines.iter_mut().filter(|machine| machine.id != node) {
            other.incarnation += 1;
        }

        self.run_to(time, &mut |_| {});
        self.drop_nodes();
        self.machines[node.index()].disk.take_image(time)
    }

    /// Gives the first nodes these disks, at the start and after each wipe.
    #[must_use]
    pub fn with_first_disks(mut self, disks: &[DiskImage]) -> Self {
        for (machine, first) in self.machines.iter_mut().zip(disks) {
            machine.disk.install(first);
        }
        self
    }

    /// Runs all events up to a time, and calls `watch` between them. Returns whether the run goes
    /// on after that time.
    pub(crate) fn run_to(&mut self, time: Instant, watch: &mut dyn FnMut(&Self)) -> bool {
        self.begin();
        let stepped = self.play_steps(&mut |simulation| {
            watch(simulation);
            if simulation.now > time { ControlFlow::Break(()) } else { ControlFlow::Continue(()) }
        });
        if stepped.is_break() {
            return true;
        }

        loop {
            watch(self);
            if self.is_over() {
                return false;
            }

            let Some((at, event)) = self.queue.pop() else { return false };
            if at > time {
                return true;
            }
            self.budget.count_event();
            self.dispatch(at, event);
        }
    }
}
