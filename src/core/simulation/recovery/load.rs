//! The load under which a measure of each node must grow: a steady flow of their actions.
//!
//! Load can hide a divergence, because new updates repair old losses. Rest can hide starvation,
//! because a retransmission that each update postpones then happens. So half of the seeds begin the
//! load as soon as the faults end, and the others let the nodes converge first.
//!
//! A stall may last for a long limit, so the load slows down once nothing grows. It stays faster
//! than the nodes' next timer, which each update may postpone.

use std::time::Duration;

use elara_base::node::host::Input;
use elara_base::node::variant::action_kind;
use elara_base::primitives::ids::NodeId;
use elara_base::primitives::random::{Purpose, Stream};
use elara_base::trace::{Fact, Milestone, Moment};

use crate::panics::run_node_code;
use crate::{NO_CAUSE, QueuedEvent, Simulation};

/// The id of the load's random stream. It cannot collide with the index of a generator.
const LOAD_STREAM: u64 = u64::MAX - 2;

/// The nodes are assumed to react to a failure within the clients' timeout, and within `recovery`
/// divided by this. In the default scenario, that is the timeout which their timers suggest.
const TIMEOUT_DIVISOR: u32 = 300;

/// A node gets one of these numbers of actions in that time.
const ACTIONS_PER_TIMEOUT: [u32; 3] = [4, 16, 32];
const PACE_MIN: Duration = Duration::from_micros(1);

/// The measures are taken after one of these numbers of timeouts. By then, the work from before the
/// load is done, which would pass for progress.
const LEAD_TIMEOUTS: [u32; 4] = [5, 5, 5, 25];

/// The load slows down if a measure has not grown after this many actions of each node. A pause is
/// then at most the time since, divided by [`SLOWDOWN_DIVISOR`].
const FULL_PACE_ACTIONS: u32 = 1_200;
const SLOWDOWN_DIVISOR: u32 = 16;

/// A node gets at least this many actions until the next timer is due.
const ACTIONS_PER_TIMER: u32 = 4;

/// A node's action is drawn at most this often, until one is not disruptive.
const DRAWS_MAX: u32 = 16;

/// The load, while it lasts.
pub(super) struct Load {
    random: Stream,
    pace: Duration,
    /// The time until the measures are taken; `None` once they are.
    lead: Option<Duration>,
    /// The event of its start.
    cause: u64,
}

impl Simulation {
    /// Whether this seed judges progress before convergence.
    pub(super) fn has_load_first(&self) -> bool {
        Stream::new(self.options.seed, Purpose::Nemesis, LOAD_STREAM, 0).one_in(2)
    }

    pub(super) fn begin_load(&mut self) {
        let mut random = Stream::new(self.options.seed, Purpose::Nemesis, LOAD_STREAM, 1);
        let timeout = self.options.workload.timeout.min(self.options.recovery / TIMEOUT_DIVISOR);
        let pace = (timeout / random.one_of(&ACTIONS_PER_TIMEOUT)).max(PACE_MIN);
        let lead = Some(timeout * random.one_of(&LEAD_TIMEOUTS));
        let cause = self.record(NO_CAUSE, None, Fact::Recovery(Milestone::LoadBegan));
        self.recovery.load = Some(Load { random, pace, lead, cause });
        self.observer.outcome.load_began.get_or_insert(self.now);

        for node in self.options.cluster.nodes() {
            if self.has_action(node, None) {
                self.queue.push(self.now, QueuedEvent::Load(node));
            }
        }
    }

    /// Gives a node its next action, and queues the one after it. A node that is busy or left out
    /// gets none, so the load never builds up a backlog of inputs.
    pub(crate) fn on_load_due(&mut self, node: NodeId) {
        let Some(pace) = self.load_pace() else { return };
        let Load { random, cause, .. } = self.recovery.load.as_mut().expect("it has a pace");
        let cause = *cause;
        let pause = pace / 2 + Duration::from_nanos(random.below(pace.as_nanos() as u64));
        self.queue.push(self.now + pause, QueuedEvent::Load(node));

        let is_live = self.observer.outcome.health.live_since(node).is_some();
        if !is_live || self.machines[node.index()].is_busy(self.now) {
            return;
        }

        let host = &self.host;
        let mut draws = (0..DRAWS_MAX).map(|_| random.word());
        let Some(action) =
            run_node_code(node, || draws.find_map(|word| host.choose_load(node, word)))
        else {
            return;
        };

        *self.observer.outcome.load_actions.entry(action_kind(action)).or_default() += 1;
        let cause = self.record(cause, Some(node), Fact::Acted(action));
        self.deliver_input(node, cause, Input::Action(action));
    }

    /// The mean time until a node's next action; `None` if the load has ended.
    fn load_pace(&self) -> Option<Duration> {
        let &Load { pace, lead, .. } = self.recovery.load.as_ref()?;
        let age = self.now.since(self.recovery.step_began);
        let slow = age.saturating_sub(pace * FULL_PACE_ACTIONS) / SLOWDOWN_DIVISOR;
        if lead.is_some() || slow <= pace {
            return Some(pace);
        }

        let timers = self.timer_waits().map(|wait| wait / ACTIONS_PER_TIMER);
        Some(timers.fold(slow, Duration::min).max(pace))
    }

    /// Advances [`RecoveryStep::Load`](super::RecoveryStep::Load).
    pub(super) fn await_growth(&mut self) {
        let age = self.now.since(self.recovery.step_began);
        let Load { lead, .. } = self.recovery.load.as_mut().expect("the step has begun");

        if lead.take_if(|lead| *lead <= age).is_some() {
            let event = self.record(NO_CAUSE, None, Fact::Recovery(Milestone::GrowthAwaited));
            self.check_invariants(None, Moment { at: self.now, event });
            // The limit counts from here.
            self.recovery.step_began = self.now;
        } else if lead.is_none()
            && (age >= self.recovery.limit || !self.observer.checkers.awaits_growth(self.now))
        {
            self.end_load();
            self.next_step();
        }
    }

    /// Ends the load, if there is one. The measures are judged now.
    pub(super) fn end_load(&mut self) {
        if self.recovery.load.take().is_some() {
            self.record_milestone(Milestone::LoadEnded);
        }
    }
}
