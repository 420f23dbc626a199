//! Passes each fact to the trace, to the checkers that want it, and to the summary for reports.

use crate::kernel::sorted::SortedMap;
use std::time::Duration;

use crate::Simulation;
use crate::checkers::{Checkers, PANIC, Verdict, Violation};
use crate::claim::{Claim, Role};
use crate::client::Action;
use crate::history::{HistoryEvent, Operation, Phase, functions};
use crate::kernel::ids::{GroupId, NodeId};
use crate::kernel::time::Instant;
use crate::latency::Latencies;
use crate::options::{RecordingLevel, SimulationOptions};
use crate::outcome::{
    Downtime, LeaderSpan, OperationCounts, Outcome, RunEnd, RunPhase, TimelineStep,
};
use crate::panics::NodePanic;
use crate::trace::{Event, Fact, FactOrigin, Interest, Stop, Trace};
use crate::world::disk::DiskStatistics;

/// The number of steps in a timeline.
const STEPS: u64 = 72;

/// Everything that observes the run without influencing it.
pub(super) struct Observer {
    pub trace: Trace,
    checkers: Checkers,
    /// The classes of facts that the trace, the checkers or the summary need.
    interest: Interest,
    outcome: Outcome,
    pub delivered: u64,
    /// Messages that reached the end of their link, but not their receiver.
    pub refused: u64,
    /// Messages to unknown nodes.
    pub misaddressed: u64,
    /// Messages of nodes to themselves, which do not use the network.
    pub to_itself: u64,
    /// The limit that ended the run early, if one did, for the report.
    pub exceeded_limit: Option<String>,
    stop_at: Option<String>,
    /// Whether the checker `stop_at` has found a violation, which ends the run.
    pub stopped: bool,
    /// A reused buffer for clients' actions.
    pub actions: Vec<Action>,
    recording: RecordingLevel,
    /// The index of each client's group in the workload.
    client_groups: Vec<usize>,
    /// When each client invoked its current operation.
    invoked: Vec<Instant>,
    open_downtimes: SortedMap<NodeId, Downtime>,
}

impl Observer {
    pub fn new(options: &SimulationOptions, checkers: Checkers) -> Self {
        let summary = Interest::CLAIMS.and(Interest::HISTORY).and(Interest::FAULTS);
        let wanted =
            if options.recording == RecordingLevel::Trace { Interest::ALL } else { summary };
        let client_groups: Vec<usize> = options.workload.groups().collect();
        let total = options.duration + options.quiet;
        let step = (total / STEPS as u32).max(Duration::from_millis(1));
        Self {
            trace: if options.recording == RecordingLevel::Trace {
                Trace::kept()
            } else {
                Trace::default()
            },
            interest: wanted.and(checkers.interest),
            checkers,
            outcome: Outcome {
                step,
                timeline: vec![Vec::new(); options.workload.clients.len()],
                latencies: Latencies::default(),
                ..Outcome::default()
            },
            delivered: 0,
            refused: 0,
            misaddressed: 0,
            to_itself: 0,
            exceeded_limit: None,
            stop_at: options.stop_at.clone(),
            stopped: false,
            actions: Vec::new(),
            recording: options.recording,
            invoked: vec![Instant::ZERO; client_groups.len() + 1],
            client_groups,
            open_downtimes: SortedMap::new(),
        }
    }

    /// Whether a checker or the trace sees messages.
    pub const fn sees_messages(&self) -> bool {
        self.interest.intersects(Interest::SENT.and(Interest::ARRIVALS))
    }

    /// Records one fact; returns its number.
    #[inline]
    fn add(&mut self, at: Instant, cause: u64, origin: FactOrigin, fact: Fact) -> u64 {
        let class = fact.class();
        let number = self.trace.fold(at, origin, &fact);
        let (node, group) = origin;
        if self.interest.intersects(class) {
            let event = Event { at, number, cause, node, group, fact };
            self.trace.keep(&event);
            self.notify(&event, class);
        }
        number
    }

    fn notify(&mut self, event: &Event, class: Interest) {
        self.summarize(event);
        let Self { checkers, outcome, stop_at, stopped, .. } = self;
        checkers.observe(event, class, |name, violation| {
            *stopped |= stop_at.as_deref() == Some(name);
            outcome.violations.push((name, violation));
        });
    }

    fn summarize(&mut self, event: &Event) {
        match &event.fact {
            Fact::History(history) => self.count_operation(history),
            Fact::PhaseBegan(name) => self.phase_began(name, event.at),
            Fact::Claimed(Claim::Role { generation, role, .. }) => {
                let node = event.node.expect("only nodes make claims");
                self.end_leadership(node, Some(event.group), event.at);
                if *role == Role::Leader {
                    let (generation, from) = (*generation, event.at);
                    let group = event.group;
                    let span = LeaderSpan { node, group, generation, from, to: Instant::MAX };
                    self.outcome.leaders.push(span);
                }
            }
            Fact::Stopped(stop) => {
                let (why, message) = match stop {
                    Stop::Crash => ("crash", ""),
                    Stop::PowerFailure => ("power-failure", ""),
                    Stop::Exit(message) => ("exit", *message),
                };
                self.node_stopped(event, why, message);
            }
            Fact::Paused => self.node_stopped(event, "pause", ""),
            Fact::Started { .. } | Fact::Resumed => self.node_resumed(event),
            _ => {}
        }
    }

    fn phase_began(&mut self, name: &'static str, from: Instant) {
        self.phase_ended(from);
        let operations = OperationCounts::default();
        self.outcome.phases.push(RunPhase { name, from, to: Instant::MAX, operations });
    }

    fn phase_ended(&mut self, at: Instant) {
        if let Some(phase) = self.outcome.phases.last_mut() {
            phase.to = at;
        }
    }

    fn node_stopped(&mut self, event: &Event, why: &'static str, exit_reason: &'static str) {
        let node = event.node.expect("only nodes stop");
        self.node_resumed(event);
        if why != "pause" {
            self.end_leadership(node, None, event.at);
        }
        self.open_downtimes
            .insert(node, Downtime { node, why, exit_reason, from: event.at, to: Instant::MAX });
    }

    fn node_resumed(&mut self, event: &Event) {
        let node = event.node.expect("only nodes stop and start");
        if let Some(downtime) = self.open_downtimes.remove(&node) {
            self.outcome.downtimes.push(Downtime { to: event.at, ..downtime });
        }
    }

    /// Ends the leadership of one group at a node, or of all groups if the node stopped.
    fn end_leadership(&mut self, node: NodeId, group: Option<GroupId>, at: Instant) {
        let is_ended = |span: &&mut LeaderSpan| {
            span.node == node && span.to == Instant::MAX && group.is_none_or(|it| it == span.group)
        };
        self.outcome.leaders.iter_mut().filter(is_ended).for_each(|span| span.to = at);
    }

    fn count_operation(&mut self, event: &HistoryEvent) {
        let client = event.client.index();
        if self.recording >= RecordingLevel::History {
            self.outcome.history.push(event.clone());
        }
        let Some(&group) = self.client_groups.get(client) else { return }; // the administrator
        if event.phase == Phase::Invoke {
            self.invoked[client] = event.at;
            return;
        }
        let step_ns = crate::kernel::time::nanos(self.outcome.step);
        let [first, last] =
            [self.invoked[client], event.at].map(|at| (at.as_nanos() / step_ns) as usize);
        let steps = &mut self.outcome.timeline[group];
        if steps.len() <= last {
            steps.resize(last + 1, TimelineStep::default());
        }
        steps[last].ended.add(event.phase);
        steps[last.min(first + 1)..last].iter_mut().for_each(|step| step.has_waited = true);
        self.outcome.operations.add(event.phase);
        if let Some(phase) = self.outcome.phases.last_mut() {
            phase.operations.add(event.phase);
        }
        if event.phase == Phase::Fail {
            *self.outcome.failed.entry(event.reason).or_default() += 1;
        }
        if event.phase != Phase::Ok && self.is_final_read(client, &event.operation) {
            let why = if event.reason.is_empty() { "no reason given" } else { event.reason };
            *self.outcome.unread.entry(why).or_default() += 1;
        }
        if event.phase == Phase::Ok {
            self.outcome.latencies.add(event.at.since(self.invoked[client]));
        }
    }

    /// Whether this client's current operation is a final read. An unanswered update may still be repeated during the audit.
    fn is_final_read(&self, client: usize, operation: &Operation) -> bool {
        let last = self.outcome.phases.last();
        let reads = [functions::READ, functions::TRANSACTION, functions::BALANCES];
        let reads = reads.contains(&&*operation.function);
        let is_audit =
            |phase: &RunPhase| phase.name == "audit" && self.invoked[client] >= phase.from;
        reads && last.is_some_and(is_audit)
    }

    pub fn count_mark(&mut self, mark: &'static str) {
        *self.outcome.coverage.entry(mark).or_default() += 1;
    }

    pub fn has_panicked(&self) -> bool {
        self.outcome.violations.iter().any(|(name, _)| *name == PANIC)
    }

    /// Records the first panic in node code. It may have caused the others.
    pub fn panicked(&mut self, at: Instant, panic: &NodePanic) {
        if self.has_panicked() {
            return;
        }
        let violation = Violation::new(at, format!("{} panicked: {}", panic.node, panic.message));
        self.stopped |= self.stop_at.as_deref() == Some(PANIC);
        self.outcome.violations.push((PANIC, violation));
    }

    pub fn into_outcome(mut self, end: RunEnd) -> Outcome {
        self.phase_ended(end.at);
        // If a violation stopped the run early, unfinished work proves nothing.
        let verdicts = if self.stopped { Vec::new() } else { self.checkers.finish(end.at) };
        for (name, verdict) in verdicts {
            match verdict {
                Verdict::Ok => self.outcome.ok.push(name),
                Verdict::Violation(violation) => self.outcome.violations.push((name, violation)),
                Verdict::Vacuous(why) => self.outcome.vacuous.push((name, why)),
                Verdict::Unknown(why) => self.outcome.unknown.push((name, why)),
            }
        }
        if let Some(why) = self.exceeded_limit {
            self.outcome.unknown.push(("budget", why));
        }
        if let (true, Some(checker)) = (self.stopped, self.stop_at) {
            let why = format!("the run ended at a violation of {checker}; others have no verdict");
            self.outcome.unknown.push(("stop", why));
        }
        let mut outcome = self.outcome;
        for downtime in self.open_downtimes.into_values() {
            outcome.downtimes.push(Downtime { to: end.at, ..downtime });
        }
        for span in &mut outcome.leaders {
            span.to = span.to.min(end.at);
        }
        outcome.digest = self.trace.digest();
        (outcome.trace, outcome.texts) = self.trace.into_events();
        outcome.events = end.events;
        outcome.end = end.at;
        outcome.network = end.network;
        outcome.network.sent += self.misaddressed + self.to_itself;
        outcome.network.lost += self.refused + self.misaddressed;
        outcome.delivered = self.delivered;
        outcome.disk = end.disks.iter().fold(DiskStatistics::default(), sum_of);
        outcome.faults = end.spans;
        outcome.missed = end.missed;
        outcome.held_back = end.held_back;
        outcome.silent_losses = end.silent_losses;
        outcome.core = end.core;
        if end.unaudited > 0 {
            *outcome.unread.entry("not answered").or_default() += end.unaudited;
        }
        outcome.waiting = end.waiting;
        outcome
    }
}

impl Simulation {
    pub(super) fn record(&mut self, cause: u64, node: Option<NodeId>, fact: Fact) {
        self.observer.add(self.now, cause, (node, GroupId(0)), fact);
    }

    /// Records a claim or a note of one part of a node.
    pub(super) fn record_of_part(&mut self, cause: u64, part: (NodeId, GroupId), fact: Fact) {
        self.observer.add(self.now, cause, (Some(part.0), part.1), fact);
    }

    /// Records a fact that may cause others; returns its number.
    #[inline]
    pub(super) fn observe(&mut self, cause: u64, node: Option<NodeId>, fact: Fact) -> u64 {
        self.observer.add(self.now, cause, (node, GroupId(0)), fact)
    }
}

fn sum_of(sum: DiskStatistics, disk: &DiskStatistics) -> DiskStatistics {
    DiskStatistics {
        writes: sum.writes + disk.writes,
        syncs: sum.syncs + disk.syncs,
        bytes: sum.bytes + disk.bytes,
        lost_sectors: sum.lost_sectors + disk.lost_sectors,
        torn_sectors: sum.torn_sectors + disk.torn_sectors,
    }
}
