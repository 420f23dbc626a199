//! The timers of a stepped run. A timer stays set, also beyond its deadline, until a step fires it
//! or its node cancels it.
//!
//! **Invariant:** a node's timers fire in the order of their deadlines. A step that names a later
//! timer lets the time pass until that one is due, and the earlier ones fire first, as after a
//! pause.

use std::sync::Arc;

use elara_base::node::timers::TimerKey;
use elara_base::primitives::ids::NodeId;
use elara_base::primitives::time::Instant;

use crate::panics::run_node_code;
use crate::steps::plan::{Firings, HORIZON, Step, first_word};
use crate::steps::stepper::Stepper;
use crate::{QueuedEvent, Simulation};

/// A timer that has fired this often without a message is not expected to send one.
pub(super) const SILENT_TICKS_MAX: u32 = 1_000;

/// A timer that is set.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) struct HeldTimer {
    pub node: NodeId,
    pub key: TimerKey,
    pub deadline: Instant,
}

impl Stepper<'_> {
    /// Notes that a timer has been set, and that its event is no longer in the queue. The timer is
    /// ignored if its process, the `incarnation`, has stopped. Work that a node defers is a timer
    /// too, but runs without a step.
    pub fn hold_timer(&mut self, node: NodeId, incarnation: u32, key: TimerKey) {
        let machine = &mut self.simulation.machines[node.index()];
        if !machine.is_running(incarnation) {
            return;
        }

        machine.timers.forget_event(key);
        if machine.timers.is_deferred(key) {
            self.hold_deferred_work(node, key);
        }
    }

    pub fn timers_of(&self, node: NodeId) -> impl Iterator<Item = HeldTimer> {
        let deadlines = self.simulation.machines[node.index()].timers.deadlines();
        deadlines.map(move |(key, deadline)| HeldTimer { node, key, deadline })
    }

    /// The `Debug` text of a timer, by which a step names it.
    pub fn name_of(&mut self, node: NodeId, key: TimerKey) -> Arc<str> {
        let (digest, _) = self.simulation.machines[node.index()].timers.digest_and_cause(key);
        let describe = || {
            let mut name = String::new();
            // Only a `Debug` that is broken can fail here.
            let _ =
                run_node_code(node, || self.simulation.host.describe_timer(node, key, &mut name));
            name.into()
        };
        Arc::clone(self.timer_names.entry(digest).or_insert_with(describe))
    }

    /// Fires the named timer a given number of `times`, or until the node sends a message. It stops
    /// early if the timer is not set again. Returns whether it has fired at all.
    pub fn fire(&mut self, node: NodeId, name: &str, times: Firings) -> bool {
        let sent_before = self.messages.all.len();
        if !self.fire_once(node, name) {
            return false;
        }

        let limit = match times {
            Firings::Count(count) => count,
            Firings::UntilSend => SILENT_TICKS_MAX,
        };
        for _ in 1..limit {
            // Complete the last firing: its disk operations run, but its messages and timers wait.
            self.hold_step_events();
            self.settle();

            let is_done = times == Firings::UntilSend && self.messages.all.len() > sent_before;
            if is_done || !self.fire_once(node, name) {
                break;
            }
        }
        true
    }

    /// Advances the clock to the deadline of the named timer, and fires it after the node's earlier
    /// timers. Returns false if the node has no such timer, or if the run must stop.
    fn fire_once(&mut self, node: NodeId, name: &str) -> bool {
        let Some((timer, name)) = self.find_timer(node, name) else { return false };
        if timer.deadline > HORIZON {
            return false;
        }
        self.advance_to(timer.deadline);
        if !self.record(Step::Timer { node, name, times: Firings::ONCE }) {
            return false;
        }
        self.fold_ticks();

        while self.simulation.fire_timer_before(node, timer.deadline) {
            self.hold_step_events();
            self.settle();
            if !self.count_event() {
                return true;
            }
        }

        // Another handler may have cancelled or postponed it meanwhile.
        if self.timers_of(node).any(|set| set == timer) {
            self.simulation.fire_held_timer(node, timer.key);
        }
        true
    }

    /// Finds the node's timer with this name, or else its last one with the same first word: the
    /// same variant with other fields. Also returns the timer's full name.
    pub(super) fn find_timer(&mut self, node: NodeId, name: &str) -> Option<(HeldTimer, Arc<str>)> {
        let mut similar = None;
        for position in 0.. {
            let Some(timer) = self.timers_of(node).nth(position) else { break };
            let full_name = self.name_of(node, timer.key);
            if *full_name == *name {
                return Some((timer, full_name));
            }
            if first_word(&full_name) == first_word(name) {
                similar = Some((timer, full_name));
            }
        }
        similar
    }

    /// Joins the last two steps if they fire the same timer, and the first has sent nothing. So ten
    /// ticks that lead to one timeout are listed as one step with a count.
    fn fold_ticks(&mut self) {
        let played = self.played();
        if let [.., previous, last] = &mut played[..]
            && !previous.has_sent
            && let Step::Timer { node, name, times: Firings::Count(count) } = &mut previous.step
            && let Step::Timer { node: last_node, name: last_name, .. } = &last.step
            && (&*node, &*name) == (last_node, last_name)
        {
            *count += 1;
            played.pop();
        }
    }

    /// After the last step: the timers that are overdue fire at once, and the others in time.
    pub fn release_timers(&mut self) {
        self.simulation.steps_fire_timers = false;
        let now = self.simulation.now;
        for node in self.simulation.options.cluster.nodes() {
            self.simulation.queue.push(now, QueuedEvent::OverdueTimers(node));
            self.simulation.machines[node.index()].timers.restore_events(now);
            self.simulation.queue_timers(node);
        }
    }
}

impl Simulation {
    /// Fires the node's next timer, if its deadline is before `time`. Returns whether it is.
    pub(crate) fn fire_timer_before(&mut self, node: NodeId, time: Instant) -> bool {
        match self.machines[node.index()].timers.earliest() {
            Some((key, deadline)) if deadline < time && !self.is_over() => {
                self.fire_held_timer(node, key);
                true
            }
            _ => false,
        }
    }

    pub(super) fn fire_held_timer(&mut self, node: NodeId, key: TimerKey) {
        self.machines[node.index()].timers.expire(key, self.now);
        self.fire_timer(node, key);
    }
}
