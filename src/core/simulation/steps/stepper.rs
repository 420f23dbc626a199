//! Carries out steps.
//!
//! [`Stepper::hold_step_events`] is the main difference between stepped and timed runs. The
//! network, the timers and the clients queue their events as always, and it takes them out again.

use std::ops::ControlFlow;
use std::sync::Arc;
use std::time::Duration;

use elara_base::claim::Role;
use elara_base::node::effects::Effect;
use elara_base::primitives::distribution::Distribution;
use elara_base::primitives::ids::{Generation, NodeId};
use elara_base::primitives::sorted::SortedMap;
use elara_base::primitives::time::Instant;
use elara_base::trace::Stage;

use crate::client::Client;
use crate::packets::PacketContent;
use crate::steps::messages::HeldMessages;
use crate::steps::plan::{HORIZON, PlayedStep, SYNC_WORK, Step};
use crate::steps::work::PendingWork;
use crate::world::fault::{ConcreteFault, PowerFailure, Target};
use crate::{NO_CAUSE, QueuedEvent, Simulation};

/// The time for which a restarted node is down.
const DOWNTIME: Duration = Duration::from_millis(1);

/// The next step follows after this many events, even if a node keeps its disk busy for ever.
const EVENTS_PER_STEP_MAX: u32 = 1_000;

/// Called before each event. It breaks to stop the run.
pub(crate) type EventHook<'a> = &'a mut dyn FnMut(&mut Simulation) -> ControlFlow<()>;

/// A simulation that waits for its next step.
pub(super) struct Stepper<'a> {
    pub simulation: &'a mut Simulation,
    pub messages: HeldMessages,
    pub work: PendingWork,
    /// The names of timers, by their digests.
    pub timer_names: SortedMap<u64, Arc<str>>,
    /// The wake-ups of clients and the timeouts of connections. They wait for the recovery phase.
    postponed: Vec<(Instant, QueuedEvent)>,
    /// A buffer for the events that are taken out of the queue.
    taken: Vec<(Instant, QueuedEvent)>,
    /// How many more events [`Self::settle`] may run before the next step.
    events_left: u32,
    before_event: EventHook<'a>,
    is_stopped: bool,
}

impl<'a> Stepper<'a> {
    /// Takes over a simulation whose nodes have just started.
    pub fn new(simulation: &'a mut Simulation, before_event: EventHook<'a>) -> Self {
        simulation.enter_phase(Stage::Chaos);
        simulation.steps_fire_timers = true;
        simulation.observer.outcome.played.steps = Some(Vec::new());

        let mut stepper = Self {
            timer_names: SortedMap::new(),
            simulation,
            messages: HeldMessages::default(),
            work: PendingWork::default(),
            postponed: Vec::new(),
            taken: Vec::new(),
            events_left: EVENTS_PER_STEP_MAX,
            before_event,
            is_stopped: false,
        };
        stepper.hold_step_events();
        stepper.settle();
        stepper
    }

    pub fn is_over(&self) -> bool {
        self.is_stopped || self.simulation.is_over()
    }

    /// The last role that a node has claimed, in the first of its groups.
    pub fn role(&self, node: NodeId) -> Option<(Generation, Role)> {
        self.simulation.machines[node.index()].roles.values().next().copied()
    }

    pub fn client(&self, client: u32) -> &Client {
        &self.simulation.clients[client as usize].client
    }

    /// How often the node will still wait for its disk in the current step, at least.
    pub fn disk_waits_left(&self, node: NodeId) -> u32 {
        // The handler's effects, such as sends, are pending with their times. An effect that is
        // later than the previous one follows a blocking call. Each background sync is a wait too.
        let mut waits = 0;
        let mut last = self.simulation.now;
        for pending in &self.simulation.machines[node.index()].pending {
            if pending.at > last {
                waits += 1;
            }
            if matches!(pending.effect, Effect::Background(..)) {
                waits += 1;
            }
            last = pending.at;
        }

        // Add the background syncs that are running already.
        let is_sync = |event| matches!(event, QueuedEvent::Disk { node: at, .. } if at == node);
        waits + self.simulation.queue.items().filter(|(_, event)| is_sync(*event)).count() as u32
    }

    /// Plays the steps that can happen, and counts the others.
    pub fn play_list(&mut self, steps: Vec<Step>) {
        // Skipped steps shift the numbers by which deliveries name their messages. This maps the
        // number of each listed step to the number of the last step that had happened by then.
        let mut played_numbers = vec![0];
        for mut step in steps {
            if let Step::Deliver(delivery) = &mut step {
                delivery.sent_in = delivery.sent_in.map(|listed| played_numbers[listed as usize]);
            }

            let has_happened = self.begin(step.clone());
            if self.is_over() {
                return;
            }
            if !has_happened {
                let listed_number = played_numbers.len();
                self.skip(listed_number, &step);
            }
            played_numbers.push(self.played().len() as u32);
        }
    }

    /// Ends the previous step, and runs this one until its handler has been called. Returns false,
    /// and leaves no trace of the step, if it cannot happen.
    pub fn begin(&mut self, step: Step) -> bool {
        // A restart may cut the previous step short, in the middle of its handler.
        match step {
            Step::Restart { node, after_disk_waits: Some(waits), .. } => {
                self.await_disk(node, waits);
            }
            _ => self.settle(),
        }
        if self.is_over() {
            return false;
        }

        let has_happened = match step {
            Step::Deliver(delivery) => self.deliver(delivery),
            Step::Timer { node, name, times } => self.fire(node, &name, times),
            Step::Lose(class) => self.lose(class),
            Step::Reconnect(ends) => self.reconnect(ends),
            Step::Request { .. } | Step::Retry { .. } | Step::Reconfigure { .. } => {
                self.request(step)
            }
            Step::Action { node, action } => self.act(step, node, action),
            Step::Restart { node, loses_power, .. } => self.restart(step, node, loses_power),
            Step::Stall { node, work } => self.stall(node, work),
            Step::Resume { node, work, is_once } => self.resume(node, &work, is_once),
            Step::Wait(length) => {
                let begin = self.simulation.now;
                self.advance_to(begin + length);
                let has_happened = self.record(step);
                if has_happened {
                    self.played().last_mut().expect("it was recorded").at = begin;
                }
                has_happened
            }
        };
        self.hold_step_events();
        has_happened
    }

    /// Runs the events that follow from the current step by themselves, such as disk operations,
    /// replies to clients, and work that is not stalled. Messages between nodes and timers wait for
    /// steps of their own.
    ///
    /// The limit on events is for the whole step. A second call must change nothing, because the
    /// scheduler calls this more often than the replay of its steps does.
    pub fn settle(&mut self) {
        while self.events_left > 0 {
            if self.run_event().is_none() && !self.release_hello() && !self.run_deferred_work() {
                return;
            }
            self.events_left -= 1;
        }
    }

    /// Hands the simulation back to the event loop, which begins the recovery phase.
    pub fn finish(mut self) -> ControlFlow<()> {
        self.settle();
        // The hook runs once more. If it has stopped a scheduled run here, it must also stop the
        // replay of that run's steps here.
        if !self.is_over() {
            self.is_stopped = (self.before_event)(self.simulation).is_break();
        }

        let now = self.simulation.now;
        self.simulation.options.duration = now.since(Instant::ZERO);
        // The steps may have been one long outage, in which a node has doubled its timeout again
        // and again. So the recovery phase gets that much more time.
        self.simulation.options.recovery += self.simulation.options.duration;
        self.simulation.plan_recovery();

        // Timers are first, so that no handler can set a new one that overtakes an overdue one.
        self.release_timers();
        self.release_work();
        self.release_messages();
        for (at, event) in self.postponed {
            self.simulation.queue.push(at.max(now), event);
        }
        if self.is_stopped { ControlFlow::Break(()) } else { ControlFlow::Continue(()) }
    }

    /// Takes the events out of the queue that only a step may cause: arrivals between nodes,
    /// timers, the ends of stalled syncs, and the timeouts of clients and connections.
    pub fn hold_step_events(&mut self) {
        let Simulation { queue, packets, machines, .. } = &mut *self.simulation;
        if queue.is_empty() {
            return;
        }

        let mut taken = std::mem::take(&mut self.taken);
        queue.take_if(&mut taken, |_, event| match event {
            QueuedEvent::Arrive(key) => {
                let packet = &packets[key];
                packet.from != packet.to
                    && matches!(packet.content, PacketContent::Message(_) | PacketContent::Hello(_))
            }
            QueuedEvent::Disk { node, incarnation, .. } => {
                let machine = &machines[node.index()];
                machine.disk.stalls_syncs() && machine.is_running(incarnation)
            }
            QueuedEvent::Timer { .. }
            | QueuedEvent::Client { .. }
            | QueuedEvent::LinkTimeout { .. } => true,
            _ => false,
        });

        // Messages are numbered as they were sent, whatever delays the network has drawn. A
        // packet's `cause` is the number of its send in the trace.
        taken.sort_by_key(|(_, event)| match event {
            QueuedEvent::Arrive(key) => packets[*key].cause,
            _ => 0,
        });
        for (at, event) in taken.drain(..) {
            match event {
                QueuedEvent::Arrive(key) => self.hold_message(key, at),
                QueuedEvent::Timer { node, incarnation, timer } => {
                    self.hold_timer(node, incarnation, timer);
                }
                QueuedEvent::Disk { node, ticket, .. } => self.hold_sync(node, ticket, at),
                _ => self.postponed.push((at, event)),
            }
        }
        self.taken = taken;
    }

    /// The steps that have happened so far.
    pub fn played(&mut self) -> &mut Vec<PlayedStep> {
        self.simulation.observer.outcome.played.steps.as_mut().expect("the run is stepped")
    }

    pub fn steps_played(&self) -> usize {
        self.simulation.observer.outcome.played.steps.as_ref().map_or(0, Vec::len)
    }

    /// Lists a step, before its handler can panic. Returns false if the run must stop instead.
    pub fn record(&mut self, step: Step) -> bool {
        if !self.count_event() {
            return false;
        }
        let first_event = self.simulation.observer.trace.last_number() + 1;
        let at = self.simulation.now;
        self.played().push(PlayedStep { step, at, first_event, chosen: None, has_sent: false });
        self.events_left = EVENTS_PER_STEP_MAX;
        true
    }

    /// Counts the next event. Returns false if the run must stop before it.
    pub fn count_event(&mut self) -> bool {
        if self.is_over() {
            return false;
        }

        self.is_stopped = (self.before_event)(self.simulation).is_break();
        if !self.is_stopped {
            self.simulation.budget.count_event();
        }
        !self.is_stopped
    }

    /// Moves the clock to this time, unless it is past.
    pub fn advance_to(&mut self, time: Instant) {
        let time = time.min(HORIZON);
        while self.simulation.queue.next_time().is_some_and(|next| next < time) {
            if self.run_event().is_none() {
                return;
            }
        }
        self.simulation.now = self.simulation.now.max(time);
    }

    /// Runs the next event that needs no step, if there is one.
    fn run_event(&mut self) -> Option<QueuedEvent> {
        if self.simulation.queue.is_empty() || !self.count_event() {
            return None;
        }

        let (at, event) = self.simulation.queue.pop()?;
        if let QueuedEvent::Disk { node, .. } = event {
            // The scheduler stalls only the kinds of work that it has seen on a node.
            self.work.note_kind(node, SYNC_WORK);
        }
        self.simulation.dispatch(at, event);
        self.hold_step_events();
        Some(event)
    }

    /// Continues the current step until the node has waited for its disk this often.
    fn await_disk(&mut self, node: NodeId, mut waits: u32) {
        while waits > 0
            && let Some(event) = self.run_event()
        {
            if let QueuedEvent::Effects(woken) | QueuedEvent::Disk { node: woken, .. } = event
                && woken == node
            {
                waits -= 1;
            }
        }
    }

    /// Lets a node take an action. Returns false if the step cannot happen.
    fn act(&mut self, step: Step, node: NodeId, action: &'static str) -> bool {
        let is_up = self.simulation.machines[node.index()].is_up;
        if !is_up || !self.simulation.has_action(node, Some(action)) || !self.record(step) {
            return false;
        }

        let input = ConcreteFault::Action { target: Target::Node(node), action: Some(action) };
        self.simulation.begin_fault_of_step(input);
        true
    }

    /// Stops a node for [`DOWNTIME`]. Returns false if the step cannot happen.
    fn restart(&mut self, step: Step, node: NodeId, loses_power: bool) -> bool {
        // If steps were skipped, an earlier victim may not have recovered yet. This restart could
        // then stop more nodes than the system tolerates.
        let has_skipped = self.simulation.observer.outcome.played.skipped_steps > 0;
        if has_skipped && !self.simulation.may_stop(&[node]) {
            return false;
        }
        if !self.simulation.machines[node.index()].is_up || !self.record(step) {
            return false;
        }

        let target = Target::Node(node);
        self.simulation.begin_fault_of_step(if loses_power {
            ConcreteFault::PowerFailure(PowerFailure::of(target, DOWNTIME))
        } else {
            ConcreteFault::Crash { target, restart: Some(Distribution::Constant(DOWNTIME)) }
        });
        if self.simulation.options.network.ordered {
            self.lose_messages(|_, to| to == node);
        }
        true
    }

    /// Plays a step that sends an operation, a retry or a membership change, and runs until the
    /// request has arrived. Returns false if the step cannot happen.
    fn request(&mut self, step: Step) -> bool {
        let is_possible = match step {
            Step::Request { client, .. } => !self.client(client).is_done(),
            Step::Retry { client, .. } => self.client(client).can_resend(),
            _ => true,
        };
        if !is_possible || !self.record(step.clone()) {
            return false;
        }

        let simulation = &mut *self.simulation;
        match step {
            Step::Request { client, to, operation } => {
                let operation = operation.map(|stated| simulation.options.workload.define(stated));
                let mut chosen = None;
                simulation.with_client(client as usize, NO_CAUSE, |client, now, actions| {
                    chosen = client.invoke_now(to, operation, now, actions);
                });
                self.played().last_mut().expect("it was recorded").chosen = chosen;
            }
            Step::Retry { client, to } => {
                simulation.with_client(client as usize, NO_CAUSE, |client, now, actions| {
                    client.resend_now(to, now, actions);
                });
            }
            Step::Reconfigure { to, members } => {
                // An extra client requests the change. It first abandons its previous request.
                let administrator = simulation.clients.administrators().start;
                simulation.with_client(administrator, NO_CAUSE, Client::give_up);
                simulation.begin_fault_of_step(ConcreteFault::Reconfigure {
                    members: Target::of(&members),
                });
                simulation.with_client(administrator, NO_CAUSE, |client, now, actions| {
                    client.invoke_now(to, None, now, actions);
                });
            }
            _ => unreachable!("no other step is a request"),
        }

        self.hold_step_events();
        self.run_event();
        true
    }
}
