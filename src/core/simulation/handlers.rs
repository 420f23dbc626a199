//! Runs node code, and performs its effects at their times.
//!
//! An *effect* is an output of a handler, such as a message, with the time at which it happens. A
//! `cause` is the number of the trace event that led to something. An *incarnation* is one process
//! of a node, from its start to its stop. With real servers, clients have machines too; `node_of`
//! is `None` for those. `run_node_code` blames a node for any panic in the closure that it runs.

use std::time::Duration;

use elara_base::claim::{Claim, Role};
use elara_base::node::context::{Machine, MachineParts};
use elara_base::node::disk::{DiskAction, DiskError, DiskTicket};
use elara_base::node::effects::Effect;
use elara_base::node::host::Input;
use elara_base::node::network::NetworkConditions;
use elara_base::node::script::{RETURNED, STOP_EXCUSED};
use elara_base::node::timers::TimerKey;
use elara_base::node::turn::{Code, begin_acting};
use elara_base::primitives::ids::{GroupId, NodeId};
use elara_base::primitives::time::Instant;
use elara_base::primitives::traced::Traced;
use elara_base::system::{SETUP_DONE, THREAD_STARVED};
use elara_base::trace::{Fact, Stage, Stop};

use crate::faults::NodeEvent;
use crate::machine::{PendingEffect, QueuedInput};
use crate::panics::{run_node_code, run_turn};
use crate::{NO_CAUSE, QueuedEvent, Simulation};

/// The delay after which an operator restarts a node that stopped itself in the recovery phase
/// because of an earlier disk fault.
const OPERATOR_RESTART_DELAY: Duration = Duration::from_millis(10);

/// Deferred work usually waits for the delay of a message, divided by this.
const WORK_DELAY_DIVISOR: u32 = 8;
const WORK_DELAY_MIN: Duration = Duration::from_micros(1);
/// The longest wait is that of 512 messages: some election timeouts.
const WORK_DOUBLINGS_MAX: u32 = 12;

impl Simulation {
    /// Passes an input to a running process, or queues it while the process is busy. Queued inputs
    /// come first, even if the process has just become idle.
    pub(super) fn deliver_input(&mut self, node: NodeId, cause: u64, input: Input) {
        let machine = &mut self.machines[node.index()];
        if machine.is_busy(self.now) || !machine.mailbox.is_empty() {
            if let Input::Timer(timer) = input {
                // An earlier input may still cancel the timer, so `drain_mailbox` checks it again.
                machine.timers.wait(timer);
            }
            machine.mailbox.push_back(QueuedInput { cause, input });
            return;
        }
        self.run_handler(node, cause, input);
    }

    /// Runs one handler now. Its effects start after the handler's processor time.
    fn run_handler(&mut self, node: NodeId, cause: u64, input: Input) {
        if let Input::Link(peer, state) = input {
            self.before_link_input(node, peer, state, cause);
        }

        // Around a watched handler, the node's state is saved for the report.
        let is_watched = self.states.is_recording(self.now);
        if is_watched {
            self.before_watched_handler(node);
        }

        let machines = self.machines.len() as u32;
        let machine = &mut self.machines[node.index()];
        machine.disk.begin_handler();
        self.effects.now = self.now + machine.handler_time;
        machine.timers.cause = cause;

        let parts = MachineParts {
            node,
            nodes: machines,
            clock: self.clocks.line(node),
            random: &mut machine.random,
            disk: &mut machine.disk,
            effects: &mut self.effects,
            first_start: machine.first_start,
            fault_points: &machine.fault_points,
        };
        let network =
            NetworkConditions { errors: &machine.network_errors, moves: &self.faults.moves };
        let view = Machine::new(parts).with_version(machine.version).with_network(network);
        run_turn(node, || self.host.handle(input, view, &mut machine.timers));

        assert!(self.now <= self.effects.now, "a handler does not end before it begins");
        machine.busy_until = self.effects.now;
        if self.effects.caught_panic.is_some() {
            self.resume_panic_unless_disk_fault(node);
        }
        if is_watched {
            self.after_watched_handler(node);
        }

        self.queue_timers(node);
        self.perform_effects(node, cause);
        // The machine of a client never stops, but its programs end. It takes over their
        // connections.
        if self.node_of(node.into()).is_none() {
            self.adopt_orphans(node);
        }
        if self.observer.checkers.has_invariants() {
            self.check_invariants_when_finished(node, cause);
        }
    }

    /// Queues the events of the timers that were set or rescheduled.
    #[inline(always)]
    #[expect(clippy::inline_always, reason = "it follows each handler, and mostly finds no timer")]
    pub(super) fn queue_timers(&mut self, node: NodeId) {
        while let Some((mut at, timer)) = self.machines[node.index()].timers.take_pending() {
            let machine = &mut self.machines[node.index()];
            let incarnation = machine.incarnation;
            if machine.timers.is_deferred(timer) {
                at = self.schedule_work(node, timer, at);
            } else if self.steps_fire_timers {
                machine.timers.forget_event(timer);
                continue;
            }
            self.queue.push(at, QueuedEvent::Timer { node, incarnation, timer });
        }
    }

    /// Chooses when deferred work runs: work that a node has postponed with `defer`, as if to
    /// another thread. Its usual delay is a fraction of a message's. While faults happen, the delay
    /// is doubled with probability 1/2, again and again, so some work is overtaken by a whole
    /// election. In a stepped run, only steps delay it, until the recovery phase.
    fn schedule_work(&mut self, node: NodeId, work: TimerKey, earliest: Instant) -> Instant {
        let is_stepped =
            self.options.steps.is_some() || self.observer.outcome.played.steps.is_some();
        let usual =
            (self.options.network.link.delay.typical() / WORK_DELAY_DIVISOR).max(WORK_DELAY_MIN);
        let recovery_due = self.recovery_due();

        let machine = &mut self.machines[node.index()];
        let at = match self.lifecycle.phase() {
            Stage::Calm | Stage::Chaos if is_stepped => earliest,
            Stage::Calm | Stage::Recovery => earliest + usual,
            Stage::Chaos => {
                let doublings = machine.work_delays.word().trailing_ones().min(WORK_DOUBLINGS_MAX);
                (earliest + usual * (1 << doublings)).min(recovery_due).max(earliest + usual)
            }
        };
        machine.timers.schedule_work(work, at);
        at
    }

    /// Performs the effects that are due, and keeps the others pending on the machine.
    fn perform_effects(&mut self, node: NodeId, cause: u64) {
        if self.effects.list.is_empty() {
            self.schedule_wake(node);
            return;
        }

        // Fast path: most handlers send exactly one message.
        if let [(at, Effect::Send(to))] = self.effects.list[..]
            && at <= self.now
            && self.machines[node.index()].paused_since.is_none()
            && let Some(message) = self.effects.messages.pop()
        {
            self.effects.list.clear();
            self.send_message(node, to, message, cause);
            self.schedule_wake(node);
            return;
        }

        // The buffers are returned below, so that the next handler reuses their memory.
        let mut list = std::mem::take(&mut self.effects.list);
        let mut messages = std::mem::take(&mut self.effects.messages);
        let mut unsent = messages.drain(..);
        let mut next_message = || unsent.next().expect("the host has kept a message for each send");

        let incarnation = self.machines[node.index()].incarnation;
        let mut must_defer = false;
        for (at, effect) in list.drain(..) {
            let machine = &mut self.machines[node.index()];
            if !machine.is_running(incarnation) {
                break; // an effect stopped the node
            }

            // Once one effect must wait, all later ones do, so that they keep their order.
            must_defer |= at > self.now || machine.paused_since.is_some();
            if must_defer {
                let message = matches!(effect, Effect::Send(_)).then(&mut next_message);
                machine.pending_cause = cause;
                machine.pending.push_back(PendingEffect { at, effect, message });
            } else if let Effect::Send(to) = effect {
                self.send_message(node, to, next_message(), cause);
            } else {
                self.perform_effect(node, cause, effect);
            }
        }

        // The messages after a stop of the node are never sent.
        for handle in unsent {
            run_node_code(node, || self.host.withdraw(node, handle.message));
        }

        self.effects.messages = messages;
        list.clear();
        self.effects.list = list;
        self.schedule_wake(node);
    }

    /// Queues a wake-up for the machine's next pending effect, or for the end of its handler. If
    /// there is neither, `on_start` has ended too, so the node counts as initialized.
    fn schedule_wake(&mut self, node: NodeId) {
        let machine = &mut self.machines[node.index()];
        if !machine.is_up {
            return;
        }

        match machine.next_wake(self.now) {
            Some(at) => {
                machine.wake_at = Some(at);
                self.queue.push(at, QueuedEvent::Effects(node));
            }
            None => machine.initialized = true,
        }
    }

    /// Performs the pending effects that are due. After the last one, the process handles its
    /// queued inputs.
    pub(super) fn wake_machine(&mut self, node: NodeId) {
        let machine = &mut self.machines[node.index()];
        if machine.wake_at != Some(self.now) || machine.paused_since.is_some() {
            return; // stale wake-up: the process restarted, or a pause postponed it
        }
        machine.wake_at = None;
        machine.initialized |= machine.busy_until <= self.now;

        while let Some(pending) = self.machines[node.index()].pop_due_effect(self.now) {
            let cause = self.machines[node.index()].pending_cause;
            match (pending.effect, pending.message) {
                (Effect::Send(to), Some(message)) => self.send_message(node, to, message, cause),
                (effect, _) => self.perform_effect(node, cause, effect),
            }
            if self.machines[node.index()].paused_since.is_some() {
                return; // an effect triggered a fault that paused the process
            }
        }

        self.drain_mailbox(node);
    }

    /// Lets an idle process handle its queued inputs, until it is busy again.
    pub(super) fn drain_mailbox(&mut self, node: NodeId) {
        loop {
            let machine = &mut self.machines[node.index()];
            if !machine.is_up || self.lifecycle.has_ended() {
                return;
            }
            if machine.is_busy(self.now) {
                if machine.wake_at.is_none() && machine.paused_since.is_none() {
                    self.schedule_wake(node);
                }
                return;
            }

            if let Some(input) = machine.unfinished_input.take() {
                self.check_invariants(Some(node), input);
                continue;
            }

            let Some(QueuedInput { cause, input }) = machine.mailbox.pop_front() else { return };
            if let Input::Timer(timer) = input
                && !machine.timers.take_waiting(timer)
            {
                continue; // an earlier handler cancelled or rescheduled this timer
            }
            if let Input::Intervention(fault, order) = &input {
                self.on_intervention_started(*fault, order);
            }
            self.run_handler(node, cause, input);
        }
    }

    /// Carries out one output of a handler, such as a reply, a log line or an exit. `cause` is the
    /// trace event that led to the handler. Messages to other nodes are sent by the caller.
    fn perform_effect(&mut self, node: NodeId, cause: u64, effect: Effect) {
        if self.node_of(node.into()).is_none() {
            return self.perform_effect_of_client(node, cause, effect);
        }

        match effect {
            Effect::Send(_) => unreachable!("the caller sends messages"),
            Effect::Disconnect(peer) => self.close_connection(node, peer, cause),
            Effect::Reply(_, reply) if self.lifecycle.checking == Some(node) => {
                self.end_check(node, &reply, cause);
            }
            Effect::Reply(token, reply) => self.send_reply(node, token, reply, cause),
            // The roles in a server's log must not count as those of the service beside it.
            Effect::Claim(..) if self.options.is_server_beside_others(node) => {}
            Effect::Claim(group, claim) => {
                self.track_claim(node, group, claim);
                // Checkers judge only honest nodes.
                if !self.options.cluster.is_byzantine(node) {
                    self.record_in_group(cause, node, group, Fact::Claimed(claim));
                }
                self.check_claim_triggers(node, claim);
            }
            Effect::CoveragePoint(point) => {
                self.reach_coverage_point(Some(node), cause, point);
                let event = self.observer.trace.last_number();
                self.check_event_triggers(node, event, NodeEvent::CoveragePoint(point));
            }
            Effect::DeclareCoveragePoint(point) => {
                _ = self.observer.outcome.declared_coverage_points.insert(point);
            }
            Effect::Incident(incident) if self.is_excused_exit(node, &incident) => {
                self.reach_coverage_point(Some(node), cause, STOP_EXCUSED);
            }
            Effect::Incident(incident) => {
                self.record(cause, Some(node), Fact::Incident(incident));
            }
            Effect::Intervened(fault, result) => self.on_intervened(node, fault, result),
            Effect::Script(order) => self.on_script_order(node, cause, *order),
            Effect::Tap(item) => self.tap(node.into(), &item),
            Effect::Log(line) => {
                self.observer.read_log(node, self.now, &line);
                // If a trace is kept, the note of the line has just been recorded.
                let event = self.observer.trace.last_number();
                self.check_event_triggers(node, event, NodeEvent::Log(&line));
            }
            Effect::Note(group, note) => {
                self.record_in_group(cause, node, group, Fact::Note(note));
            }
            Effect::Disk { action, bytes, error, file } => {
                let machine = &mut self.machines[node.index()];
                machine.disk_calls += 1;
                if let Some(change) = action.change() {
                    machine.last_disk_change = Some((cause, change));
                }
                machine.has_seen_disk_error |= error.is_some_and(DiskError::is_fault);
                machine.disk_has_failed |= error.is_some() && !self.lifecycle.is_in_recovery();
                self.end_disk_operation(node, cause, Fact::Disk { action, bytes, error, file });
            }
            // A background sync has begun, and will end at `end`.
            Effect::Background(ticket, end, file) => {
                let machine = &mut self.machines[node.index()];
                machine.disk_calls += 1;
                machine.running_syncs += 1;
                if self.effects.tracing {
                    machine.sync_causes.insert(ticket, (cause, file));
                }
                let incarnation = machine.incarnation;
                self.queue.push(end.max(self.now), QueuedEvent::Disk { node, incarnation, ticket });
            }
            Effect::Stop(stop) => self.on_node_exit(node, cause, stop),
        }
    }

    /// Handles a process that ends by itself, and restarts it if an operator would.
    fn on_node_exit(&mut self, node: NodeId, cause: u64, stop: Stop) {
        self.record_symptoms(node);
        if self.machines[node.index()].stopping.is_some() {
            return self.finish_stop(node, cause, stop);
        }

        self.with_cause(cause, |simulation| simulation.stop_node(node, stop, None));
        // A check whose host has ended will not answer.
        self.lifecycle.checking.take_if(|checking| *checking == node);

        if self.options.is_supervised(node) {
            self.supervise(node);
        } else if self.lifecycle.is_in_recovery() && self.machines[node.index()].disk_has_failed {
            self.restart_at(node, self.now + OPERATOR_RESTART_DELAY);
        }
    }

    /// Records a disk operation, and returns its event. It may trigger a fault that stops the node.
    fn end_disk_operation(&mut self, node: NodeId, cause: u64, operation: Fact) -> u64 {
        let for_triggers = (!self.faults.armed.is_empty()).then(|| operation.clone());
        let event = self.record(cause, Some(node), operation);

        self.count_down_to_power_failure(node);
        self.check_disk_triggers(node);
        if let Some(Fact::Disk { action, error: None, file, .. }) = for_triggers
            && let Some(file) = file.get()
        {
            self.check_event_triggers(node, event, NodeEvent::File(file, action));
        }
        event
    }

    /// Records a coverage point. Some of them are signals from the host to the event loop.
    pub(super) fn reach_coverage_point(
        &mut self,
        node: Option<NodeId>,
        cause: u64,
        point: &'static str,
    ) {
        self.observer.count_coverage_point(point);
        self.record(cause, node, Fact::Covered(point));

        let host = self.options.host;
        if self.lifecycle.is_setting_up() && point == SETUP_DONE {
            self.end_setup();
        } else if point == THREAD_STARVED && (host.has_processes || host.has_servers) {
            self.give_up_starved(node);
        } else if let Some(host) = node
            && point == RETURNED
        {
            self.on_main_returned(host);
        }
    }

    /// Saves the diagnostics of a node that has exited or hangs, for the report.
    pub(super) fn record_symptoms(&mut self, node: NodeId) {
        // A clock fault on a busy node takes effect when the handler ends, which may be after now.
        let clock = self.clocks.line(node);
        let now = clock.local(self.now.max(clock.origin));
        let Some(symptoms) = run_node_code(node, || self.host.symptoms(node, now)) else { return };
        let outcome = &mut self.observer.outcome;

        // A server may exit and restart harmlessly, so newer symptoms replace older ones until
        // there is a violation that disk damage does not explain.
        if self.options.is_supervised(node)
            && outcome.violations.iter().all(|(_, found)| found.damaged.is_some())
        {
            outcome.symptoms.remove(&node);
        }
        outcome.symptoms.entry(node).or_insert(symptoms);
    }

    /// Fires a timer, unless it was cancelled or postponed, or the node has stopped since it set
    /// it.
    pub(super) fn on_timer(&mut self, node: NodeId, incarnation: u32, timer: TimerKey) {
        let machine = &mut self.machines[node.index()];
        if !machine.is_running(incarnation) {
            return;
        }

        let fired = machine.timers.fires(timer, self.now);
        self.queue_timers(node);
        if fired {
            self.fire_timer(node, timer);
        }
    }

    /// Records that a timer fires, and passes it to the node.
    pub(super) fn fire_timer(&mut self, node: NodeId, timer: TimerKey) {
        let timers = &self.machines[node.index()].timers;
        let (digest, set_by) = timers.digest_and_cause(timer);
        // The timers of a client's machine are not traced.
        if self.node_of(node.into()).is_none() {
            return self.deliver_input(node, set_by, Input::Timer(timer));
        }

        let is_work = Traced::when(self.effects.tracing, || timers.was_deferred(timer));
        let cause = self.record(set_by, Some(node), Fact::TimerFired { timer: digest, is_work });
        self.describe(node, |host, text| host.describe_timer(node, timer, text));
        // A run that is near a limit counts its timers, to report what kept it busy.
        if self.observer.tally.is_some() {
            self.count_timer(node, timer);
        }
        self.deliver_input(node, cause, Input::Timer(timer));
    }

    /// Handles the completion of a background sync. If the process crashed meanwhile, the operating
    /// system has still completed the sync, but no process is notified.
    pub(super) fn on_background_sync_end(
        &mut self,
        node: NodeId,
        incarnation: u32,
        ticket: DiskTicket,
    ) {
        let machine = &mut self.machines[node.index()];
        let result = machine.disk.take_sync_result(ticket);
        let (begun_by, file) = machine.sync_causes.remove(&ticket).unwrap_or_default();
        if !machine.is_running(incarnation) {
            return;
        }

        machine.running_syncs -= 1;
        machine.has_seen_disk_error |= result.is_err_and(DiskError::is_fault);
        machine.disk_has_failed |= result.is_err();
        if self.node_of(node.into()).is_none() {
            return self.deliver_input(node, begun_by, Input::Disk(ticket, result));
        }

        let fact = Fact::Disk { action: DiskAction::Sync, bytes: 0, error: result.err(), file };
        let cause = self.end_disk_operation(node, begun_by, fact);
        if self.machines[node.index()].is_running(incarnation) {
            self.deliver_input(node, cause, Input::Disk(ticket, result));
        }
    }

    /// Starts a fresh process. Only the disk's contents survive.
    pub(super) fn start_node(&mut self, node: NodeId) {
        let machine = &mut self.machines[node.index()];
        assert!(!machine.is_up, "only a stopped process is started");
        self.clocks.start(node, std::mem::take(&mut machine.needs_boot), self.now);
        let version = machine.installed_version;
        run_turn(node, || {
            let _turn = begin_acting(node, self.clocks.line(node), self.now, || Code::Factory);
            self.host.start(node, version);
        });
        if machine.incarnation == 0 {
            machine.installed_version = self.options.rollout.later_version().unwrap_or(version);
        }

        machine.incarnation += 1;
        machine.started_at = self.now;
        machine.has_communicated = false;
        machine.disk_has_failed = false;
        machine.has_seen_disk_error = false;
        machine.first_start = !machine.initialized;
        machine.is_up = true;
        machine.outage = None;

        let incarnation = machine.incarnation;
        let last_stop_event = machine.last_stop_event;
        let stopped_by = machine.stopped_by.take();
        let is_upgraded = machine.version != version;
        machine.version = version;
        // The fault that stopped this node is over, unless it keeps another node down.
        self.end_span_if_all_up(stopped_by);

        let start_cause = if self.cause == NO_CAUSE { last_stop_event } else { self.cause };
        if is_upgraded {
            self.record(start_cause, Some(node), Fact::Upgraded(version));
        }
        let cause = self.record(start_cause, Some(node), Fact::Started { incarnation });

        if incarnation > 1 && self.options.network.new_addresses {
            self.give_new_address(node, cause);
        }

        self.connect(node, cause);
        self.deliver_input(node, cause, Input::Start);
    }

    /// Tracks each node's role and recovery, which faults use to select their targets.
    fn track_claim(&mut self, node: NodeId, group: GroupId, claim: Claim) {
        // Server logs may not mention terms, so the latest server to claim leadership is the
        // leader.
        if self.options.host.is_black_box()
            && matches!(claim, Claim::Role { role: Role::Leader, .. })
        {
            for machine in &mut self.machines {
                machine.roles.remove(&group);
            }
        }

        let machine = &mut self.machines[node.index()];
        match claim {
            Claim::Role { generation, role, .. } => {
                machine.roles.insert(group, (generation, role));
            }
            Claim::Recovering => {
                machine.recovering.insert(group);
            }
            Claim::Recovered { .. } => {
                machine.recovering.remove(&group);
            }
            _ => {}
        }
    }
}
