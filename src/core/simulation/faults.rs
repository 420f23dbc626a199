//! Executes the fault schedule: resolves the targets when a fault begins, and applies the fault.
//!
//! The *span* of a fault records when it was active, and on which nodes. Only random faults have
//! `can_be_held_back` set. A *script* is test code that injects faults during the run.

mod administration;
mod aim;
mod budget;
mod healing;
mod intervention;
mod machine;
mod network;
mod power;
mod roles;
mod rounds;
mod script;
mod shutdown;
mod storage;
mod heal_scope;
mod target;
mod trigger;

#[cfg(test)]
mod tests;

use std::sync::Arc;
use std::time::Duration;

use elara_base::node::host::Input;
use elara_base::primitives::ids::{Generation, NodeId};
use elara_base::primitives::random::{Purpose, Stream};
use elara_base::primitives::sorted::{SortedMap, SortedSet};
use elara_base::primitives::time::Instant;
use elara_base::trace::{Fact, LinkSet, Stop};
use regex_lite::Regex;

use crate::client::pace::WakeReason;
pub(crate) use crate::faults::rounds::Invocations;
use crate::faults::storage::Backup;
use crate::faults::trigger::ArmedFault;
pub(crate) use crate::faults::trigger::NodeEvent;
use crate::outcome::{FaultOrigin, FaultSpan, HeldBackFault, MissedFault, NodePowerLoss};
use crate::steps::plan::{PlayedStep, Step};
use crate::world::assumptions::SilentLoss;
use crate::world::fault::{ConcreteFault, FaultEnd, FileDamage, ScheduledFault, Target, Trigger};
use crate::world::nemesis::swarm::RoundScheduler;
use crate::world::network::effect::LinkEffect;
use crate::{NO_CAUSE, QueuedEvent, Simulation};

/// A fault whose target does not exist yet (no leader, say) is retried at this interval, until the
/// timeout.
const TARGET_RETRY_INTERVAL: Duration = Duration::from_millis(10);
const TARGET_RETRY_TIMEOUT: Duration = Duration::from_secs(5);

// Each fault has a random stream for each of these purposes.
const EFFECT_STREAM: u64 = 0;
const TARGET_STREAM: u64 = 1;
const AIM_STREAM: u64 = 2;
/// An upgrade has a stream for each node, from this one on.
const FIRST_UPGRADE_STREAM: u64 = 3;

/// An index into the fault schedule.
pub(super) type ScheduleIndex = u32;
/// Identifies a fault that has begun: an index into `Faults::injected` and `Faults::spans`.
pub(super) type FaultId = u32;

/// A fault that has begun.
struct InjectedFault {
    index: ScheduleIndex,
    /// The trace event of its start.
    start_event: u64,
    nodes: Vec<NodeId>,
    state: FaultState,
    /// Its effect on links. A flapping partition applies it repeatedly.
    effect: Option<LinkEffect>,
    /// The nodes that the fault is done with: it has cut their power or upgraded them, or their
    /// kernels have carried it out.
    handled_nodes: Vec<NodeId>,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum FaultState {
    On,
    /// A flapping partition between two of its on periods.
    Off,
    Ended,
}

/// The state of all faults. A scheduled fault becomes *due* at its time. If it has a trigger, it is
/// *armed* until the trigger fires. Then it *begins*, unless it is *held back* because it would
/// break an assumption of the system.
#[derive(Default)]
pub(super) struct Faults {
    /// All faults that have begun, in order. Ended ones are not removed, so that ids stay valid.
    injected: Vec<InjectedFault>,
    pub armed: Vec<ArmedFault>,
    /// The target nodes of each power failure that is still waiting for unsynced data.
    aimed: SortedMap<ScheduleIndex, Vec<NodeId>>,
    /// The regular expression of each armed fault whose trigger has a pattern.
    patterns: SortedMap<ScheduleIndex, Regex>,
    /// The copies of disks for each `restore` that has not begun.
    backups: SortedMap<ScheduleIndex, Backup>,
    /// The last fault that was assigned to each administrator, by the index of its client. A
    /// command that has ended is removed.
    tasks: SortedMap<usize, FaultId>,
    /// The faults of scripts, by the script's host and its own number for them.
    of_scripts: SortedMap<(NodeId, u32), FaultId>,
    /// The scripts that have injected a fault, and have not returned.
    pub running_scripts: SortedSet<NodeId>,

    /// The node at which the trigger of the current fault occurred.
    trigger_node: Option<NodeId>,
    /// The last trace event that was matched against the armed triggers.
    trigger_event: u64,
    newest_leader_generation: Option<Generation>,

    scheduler: Option<Box<RoundScheduler>>,
    /// The main fault of the swarm's latest step.
    last_swarm_fault: Option<ScheduleIndex>,

    spans: Vec<FaultSpan>,
    /// Whether each due entry of the schedule has taken effect.
    took_effect: SortedMap<ScheduleIndex, bool>,
    pub held_back: Vec<HeldBackFault>,
    pub silent_losses: Vec<SilentLoss>,
    pub power_losses: Vec<NodePowerLoss>,
    /// How often each node has got a new address. It is empty until one has.
    pub moves: Vec<u32>,
    /// Each set of severed links that the run has had. A flapping partition shares two of them.
    link_sets: SortedSet<Arc<LinkSet>>,
}

impl Faults {
    /// The trace event of a fault's start.
    fn start_event(&self, fault_id: FaultId) -> u64 {
        self.injected[fault_id as usize].start_event
    }

    fn schedule_index(&self, fault_id: FaultId) -> ScheduleIndex {
        self.injected[fault_id as usize].index
    }

    /// Notes that a fault has taken effect, so that it is not reported as missed.
    fn mark_effective(&mut self, fault_id: FaultId) {
        self.took_effect.insert(self.schedule_index(fault_id), true);
    }

    /// Notes that a node was in the state already into which this fault would have put it.
    fn mark_unaffected(&mut self, fault_id: FaultId, node: NodeId) {
        self.spans[fault_id as usize].unaffected.push(node);
    }

    /// Takes the records of when each fault was active. Those that still are end with the run, at
    /// `end`.
    pub fn take_spans(&mut self, end: Instant) -> Vec<FaultSpan> {
        let mut spans = std::mem::take(&mut self.spans);
        for span in &mut spans {
            span.to = span.to.min(end);
        }
        spans
    }
}

impl Simulation {
    fn scheduled_fault(&self, fault_id: FaultId) -> &ScheduledFault {
        self.options.fault(self.faults.schedule_index(fault_id))
    }

    /// The key of a fault's random streams.
    fn stream_id(&self, index: ScheduleIndex) -> u64 {
        self.options.fault(index).stream_id.unwrap_or_else(|| u64::from(index))
    }

    /// The random numbers of one fault for one purpose, such as `TARGET_STREAM`. Separate streams
    /// keep one random choice from shifting the others.
    fn fault_stream(&self, index: ScheduleIndex, purpose: u64) -> Stream {
        Stream::new(self.options.seed, Purpose::Fault, self.stream_id(index), purpose)
    }

    /// Begins a fault whose time has come, or makes it wait for its trigger. If it has no target
    /// yet, such as a leader, it is retried for a while. No fault begins in the recovery phase,
    /// because nothing would heal it.
    pub(super) fn on_fault_due(&mut self, index: ScheduleIndex) {
        let ScheduledFault { at, trigger, can_be_held_back, .. } = *self.options.fault(index);
        // Random faults wait for the end of the set-up, unless their trigger counts a node's
        // actions.
        let counts_actions = matches!(trigger, Some(Trigger::Action { .. }));
        if self.lifecycle.is_setting_up() && can_be_held_back && !counts_actions {
            return self.lifecycle.defer_fault(index);
        }

        self.faults.took_effect.entry(index).or_insert(false);
        // A script or a shutdown may hold up the recovery phase, but not for scheduled faults.
        let start = self.options.recovery_start();
        let is_late = start <= self.now && start < self.recovery_due();
        if self.lifecycle.is_in_recovery() || is_late {
            return;
        }

        // Clients should be busy when the fault begins. A retry does not wake them again.
        if at == self.now {
            self.wake_eager_clients(WakeReason::of_fault(self.options.seed, self.stream_id(index)));
        }
        if let Some(trigger) = trigger {
            return self.arm(index, trigger);
        }
        // A power failure may wait until its nodes have something to lose.
        if self.wait_for_unsynced_data(index) {
            return;
        }

        let lacks_target = !self.begin_fault(index);
        if lacks_target && self.now.since(at) < TARGET_RETRY_TIMEOUT {
            self.queue.push(self.now + TARGET_RETRY_INTERVAL, QueuedEvent::FaultDue(index));
        }
    }

    /// Begins a fault, or drops it if it would violate an assumption of the system. Returns false
    /// if the caller should try again later: its target does not exist now, or it is a membership
    /// change or a command, and no client is free to send it.
    fn begin_fault(&mut self, index: ScheduleIndex) -> bool {
        let Some((fault, nodes)) = self.resolve_targets(index) else { return false };
        if fault.needs_administrator() && self.idle_administrator().is_none() {
            return false;
        }
        if self.try_hold_back(index, &nodes) {
            self.faults.backups.remove(&index);
            return true;
        }

        let has_event_trigger =
            matches!(self.options.fault(index).trigger, Some(Trigger::Event { .. }));
        let cause = if has_event_trigger { self.faults.trigger_event } else { NO_CAUSE };
        let span = FaultSpan::new(index, fault.clone(), nodes.clone(), self.now);
        let fault_id = self.begin_span(span, cause);
        if let Some(lasts) = self.options.fault(index).lasts {
            self.queue.push(self.now + lasts, QueuedEvent::FaultEnds(fault_id));
        }

        // Adding 0 successes lists the command, so that the report can say if it never succeeds.
        self.add_command_successes(fault_id, 0);
        self.with_cause(self.faults.start_event(fault_id), |simulation| {
            simulation.apply_fault(fault_id, &fault, &nodes);
        });
        if fault.traits().ends == FaultEnd::AtOnce {
            self.end_span(fault_id);
        }
        true
    }

    /// Appends a fault to the schedule, and begins it at once. It is for the restarts, actions and
    /// membership changes of a stepped run, which are not planned in advance.
    pub(super) fn begin_fault_of_step(&mut self, fault: ConcreteFault) {
        let index = self.options.faults.len() as ScheduleIndex;
        self.options.faults.push(ScheduledFault::new(self.now, fault));
        let fault_id = self.faults.spans.len();
        assert!(self.begin_fault(index), "a step names its nodes");
        self.faults.spans[fault_id].origin = FaultOrigin::Step;
    }

    /// Carries out a fault whose targets have been resolved to `nodes`.
    fn apply_fault(&mut self, fault_id: FaultId, fault: &ConcreteFault, nodes: &[NodeId]) {
        // A fault that may miss is marked later, when it really has an effect.
        if !fault.traits().may_miss {
            self.faults.mark_effective(fault_id);
        }

        let index = self.faults.schedule_index(fault_id);
        let stream = &mut self.fault_stream(index, EFFECT_STREAM);
        match fault {
            ConcreteFault::Partition(_) | ConcreteFault::Link(_) | ConcreteFault::Message(_) => {
                self.begin_network_fault(fault_id, fault);
            }
            ConcreteFault::Crash { restart, .. } => {
                for &node in nodes {
                    if self.stop_node(node, Stop::Crash, Some(fault_id)) {
                        self.faults.mark_effective(fault_id);
                        self.restart_after(node, *restart, stream);
                    } else {
                        self.faults.mark_unaffected(fault_id, node);
                    }
                }
                self.end_span_if_all_up(Some(fault_id));
            }
            ConcreteFault::PowerFailure(failure) => {
                self.begin_power_failure(nodes, failure, fault_id, stream);
            }
            ConcreteFault::Restart { .. } => {
                for &node in nodes {
                    let machine = &self.machines[node.index()];
                    if machine.is_up && machine.stopping.is_none() {
                        self.faults.mark_unaffected(fault_id, node);
                    }
                }
                // First end the faults that end now, so that the nodes start on healthy disks. A
                // restart from the schedule does not start the nodes that a script keeps down.
                self.end_due_faults();
                self.start_nodes_unless_held(nodes, &self.spared_by(fault_id));
            }
            ConcreteFault::Stop { restart, grace, .. } => {
                for &node in nodes {
                    let restart = restart.map(|delay| delay.draw(stream));
                    if !self.request_stop(node, fault_id, *grace, restart) {
                        self.faults.mark_unaffected(fault_id, node);
                    }
                }
                self.end_span_if_all_up(Some(fault_id));
            }
            ConcreteFault::Upgrade(_) => self.upgrade_next_node(fault_id),
            ConcreteFault::Wipe { restart, .. }
            | ConcreteFault::Restore { restart, .. }
            | ConcreteFault::Damage(FileDamage { restart, .. }) => {
                for &node in nodes {
                    match fault {
                        ConcreteFault::Damage(damage) => {
                            self.damage(node, fault_id, damage, stream);
                        }
                        ConcreteFault::Restore { .. } => self.restore(node, fault_id),
                        _ => self.wipe(node, fault_id),
                    }
                    self.restart_after(node, *restart, stream);
                }
                self.faults.backups.remove(&index);
            }
            ConcreteFault::Machine { effect, .. } => {
                self.begin_machine_fault(fault_id, effect, nodes, stream);
            }
            ConcreteFault::Reconfigure { .. } => self.reconfigure(fault_id, nodes),
            ConcreteFault::Administer { command, .. } => {
                self.administer(fault_id, command, nodes[0]);
            }
            ConcreteFault::Action { action, .. } => {
                let action = action.expect("it was drawn with its node");
                self.deliver_input(nodes[0], self.cause, Input::Action(action));
            }
            ConcreteFault::Heal { target } => match target {
                Target::All => self.heal_all_but(&self.spared_by(fault_id)),
                _ => self.heal_nodes(nodes),
            },
        }
    }

    /// Ends a fault for good, unless that has happened.
    pub(super) fn end_fault(&mut self, fault_id: FaultId) {
        let fault = &mut self.faults.injected[fault_id as usize];
        if fault.state == FaultState::Ended {
            return;
        }
        fault.state = FaultState::Ended;

        let cause = self.end_span(fault_id).unwrap_or(self.faults.start_event(fault_id));
        self.with_cause(cause, |simulation| simulation.undo_fault(fault_id));
    }

    /// Reverts the effect of a fault that has ended: heals its links or machines, starts the nodes
    /// that it still keeps down, or abandons its request.
    fn undo_fault(&mut self, fault_id: FaultId) {
        let nodes = self.faults.injected[fault_id as usize].nodes.clone();
        let ScheduledFault { fault, lasts, .. } = self.scheduled_fault(fault_id).clone();

        // Clients skip their think time to observe the recovery, unless a later fault is active.
        let spans = &self.faults.spans[fault_id as usize..];
        if spans.iter().all(|span| span.from == spans[0].from || span.to <= self.now) {
            self.wake_eager_clients(WakeReason::FaultEnded);
        }

        match fault {
            ConcreteFault::Partition(_) | ConcreteFault::Link(_) | ConcreteFault::Message(_) => {
                self.end_network_fault(fault_id);
            }
            ConcreteFault::Machine { effect, .. } => {
                self.end_machine_fault(fault_id, &effect, &nodes);
            }
            ConcreteFault::Crash { .. }
            | ConcreteFault::Stop { .. }
            | ConcreteFault::Upgrade(_)
            | ConcreteFault::PowerFailure(_)
            | ConcreteFault::Wipe { .. }
            | ConcreteFault::Restore { .. }
            | ConcreteFault::Damage(_) => {
                let is_kept_down = |node: &NodeId| self.machines[node.index()].is_held_by(fault_id);
                let kept_down: Vec<NodeId> = nodes.into_iter().filter(is_kept_down).collect();
                self.start_nodes(&kept_down);
            }
            ConcreteFault::Reconfigure { .. } if lasts.is_some() => self.give_up_request(fault_id),
            ConcreteFault::Administer { .. } if lasts.is_some() => self.give_up_command(fault_id),
            ConcreteFault::Administer { .. }
            | ConcreteFault::Action { .. }
            | ConcreteFault::Restart { .. }
            | ConcreteFault::Reconfigure { .. }
            | ConcreteFault::Heal { .. } => {}
        }
    }

    /// The faults that were due, except those that only undo others, with whether each took effect.
    fn due_faults(&self) -> impl Iterator<Item = (ScheduleIndex, &ScheduledFault, bool)> {
        self.faults.took_effect.iter().filter_map(|(&index, &took_effect)| {
            let scheduled = self.options.fault(index);
            (!scheduled.fault.is_repair()).then_some((index, scheduled, took_effect))
        })
    }

    /// The faults that were due but never took effect. Random ones are left out, because they may
    /// miss.
    pub(super) fn missed_faults(&self) -> Vec<MissedFault> {
        let mut missed = Vec::new();
        for (index, scheduled, took_effect) in self.due_faults() {
            if !took_effect && !scheduled.can_be_held_back {
                missed.push(MissedFault { index, kind: scheduled.fault.kind() });
            }
        }
        missed
    }

    /// Whether a step has been played, or a random fault has taken effect.
    pub(super) fn nemesis_took_effect(&self) -> bool {
        let steps = self.observer.outcome.played.steps.as_ref();
        // A short run may lose a node before its first step.
        let loses_node =
            self.faults.spans.iter().any(|span| span.origin == FaultOrigin::RecoveryPhase);
        // The scheduler ends each list with `Lose(None)`, even if it has had nothing to choose.
        let is_effective = |played: &PlayedStep| played.step != Step::Lose(None);
        steps.is_some_and(|steps| steps.iter().any(is_effective) || loses_node)
            || self.due_faults().any(|(_, scheduled, took_effect)| {
                took_effect && scheduled.can_be_held_back && scheduled.fault.is_disturbance()
            })
    }

    /// Records that a fault begins, because of the trace event `cause`.
    fn begin_span(&mut self, span: FaultSpan, cause: u64) -> FaultId {
        let fault_id = self.faults.injected.len() as FaultId;
        assert_eq!(self.faults.spans.len(), fault_id as usize, "each injected fault has one span");

        let index = span.index;
        let kind = span.fault.kind();
        let start_event = self.record(cause, None, Fact::FaultBegan { index, kind });
        self.faults.injected.push(InjectedFault {
            index,
            start_event,
            nodes: span.nodes.clone(),
            state: FaultState::On,
            effect: None,
            handled_nodes: Vec::new(),
        });
        self.faults.spans.push(span);
        fault_id
    }

    /// Records that the effect of a fault has ended. Returns the trace event; `None` if the effect
    /// had ended before.
    fn end_span(&mut self, fault_id: FaultId) -> Option<u64> {
        let span = &mut self.faults.spans[fault_id as usize];
        if span.to != Instant::MAX {
            return None;
        }
        assert!(span.from <= self.now, "a fault does not end before it begins");
        span.to = self.now;

        let fact = Fact::FaultEnded { index: span.index, kind: span.fault.kind() };
        Some(self.record(self.faults.start_event(fault_id), None, fact))
    }

    /// Records that a fault takes effect again. Returns the trace event; `None` if its effect had
    /// not ended.
    fn reopen_span(&mut self, fault_id: FaultId) -> Option<u64> {
        let span = &mut self.faults.spans[fault_id as usize];
        if span.to == Instant::MAX {
            return None;
        }
        span.to = Instant::MAX;

        let fact = Fact::FaultResumed { index: span.index, kind: span.fault.kind() };
        Some(self.record(self.faults.start_event(fault_id), None, fact))
    }
}
