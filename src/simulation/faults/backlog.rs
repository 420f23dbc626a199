//! The backlog that faults leave: delayed messages, the work of slow disks and processors, and full
//! mailboxes. It outlasts its faults, so the time limits of liveness start only after it.

use std::time::Duration;

use elara_base::primitives::time::Instant;
use elara_base::trace::Fact;

use crate::world::network::effect::Impairment;
use crate::{QueuedEvent, Simulation};

/// The longest backlog that a run waits for.
const WAIT_MAX: Duration = Duration::from_secs(300);

/// A node with more waiting inputs than this has not caught up.
const WAITING_INPUTS_MAX: usize = 16;
/// The time between two looks at the mailboxes.
const LOOK_INTERVAL: Duration = Duration::from_millis(100);

impl Simulation {
    /// Tells the checkers when the backlog ends. The quiet phase has just ended the faults.
    pub(crate) fn record_backlog(&mut self) {
        let end = self.last_delayed_arrival().max(self.end_of_slowed_work()).unwrap_or(self.now);
        if end > self.now + WAIT_MAX {
            self.record(self.cause, None, Fact::Backlog { until: end });
            self.observer.outcome.unawaited_backlog = Some(end);
        } else if !self.faults.spans.is_empty() {
            self.extend_backlog(end);
        }
    }

    fn extend_backlog(&mut self, until: Instant) {
        if until > self.now {
            self.record(self.cause, None, Fact::Backlog { until });
            self.faults.backlog_end = until;
        }
        // The messages that have waited on a link all arrive at that moment.
        self.queue.push(until.max(self.now) + Duration::from_nanos(1), QueuedEvent::BacklogEnds);
    }

    /// Waits while nodes work off the inputs that have piled up. Each of those may take a durable
    /// write; a system that needs longer keeps itself busy.
    pub(crate) fn wait_for_mailboxes(&mut self) {
        let running = self.machines.iter().filter(|machine| machine.paused_since.is_none());
        let waiting = running.map(|machine| machine.mailbox.len()).max().unwrap_or_default();
        let (disk, cpu) = (self.options.disk, self.options.cpu);
        let each = cpu.handler + disk.access.upper_bound() + disk.sync.upper_bound();
        let limit = self.now + (each * waiting as u32).min(WAIT_MAX);
        if waiting > WAITING_INPUTS_MAX && self.now < *self.faults.catch_up_by.get_or_insert(limit)
        {
            self.extend_backlog(self.now + LOOK_INTERVAL);
        }
    }

    /// The later end of the quiet phase, if the backlog takes over a quarter of it. Real servers
    /// are given their time during the final reads instead, which end as soon as they succeed.
    pub(crate) fn quiet_end_after_backlog(&self) -> Option<Instant> {
        let (quiet, end) = (self.options.quiet, self.faults.backlog_end);
        let is_long = Instant::ZERO + self.options.duration + quiet / 4 < end;
        (is_long && !quiet.is_zero() && !self.options.host.has_slow_start()).then(|| end + quiet)
    }

    fn last_delayed_arrival(&self) -> Option<Instant> {
        let effects = self.faults.injected.iter().filter_map(|fault| fault.effect.as_ref());
        let slowing = effects.filter(|effect| {
            matches!(effect.impairment, Impairment::Slowed(_) | Impairment::Changed(_))
        });
        let arrivals = self.queue.items().filter_map(|&(at, event)| {
            let QueuedEvent::Arrive(key) = event else { return None };
            let (from, to) = (self.packets[key].from, self.packets[key].to);
            let may_be_delayed = !self.options.network.fates.is_empty()
                || slowing.clone().any(|effect| effect.links.contains(from, to));
            // A very late message that blocks no other is as good as lost.
            let matters = at <= self.now + WAIT_MAX || self.network.is_ordered(from, to);
            (may_be_delayed && matters).then_some(at)
        });
        arrivals.max()
    }

    fn end_of_slowed_work(&self) -> Option<Instant> {
        let slowing = self.faults.spans.iter().filter(|span| span.fault.traits().leaves_backlog);
        let machines =
            slowing.flat_map(|span| &span.nodes).map(|node| &self.machines[node.index()]);
        let running = machines.filter(|machine| machine.is_up);
        running.map(|machine| machine.busy_until.max(machine.disk.free_at())).max()
    }
}
