//! Passes each fact to the trace, to the checkers that subscribe to it, and to the summary for
//! reports.
//!
//! A *fact* is something that has happened. With its time, number, node and cause, it is an
//! *event*. An `Interest` is a set of classes of facts, and `and` is the union of two such sets.

use std::time::Duration;

use elara_base::claim::{Claim, Role};
use elara_base::history::{HistoryEvent, Phase, functions};
use elara_base::node::tap::Tapped;
use elara_base::primitives::ids::{GroupId, NodeId};
use elara_base::primitives::text::Text;
use elara_base::primitives::time::Instant;
use elara_base::system::deployment::Deployment;
use elara_base::trace::notice::NoticeReader;
use elara_base::trace::{Endpoint, Event, Fact, Interest, Stage, Trace};
use elara_base::words::Words;
use elara_checkers::invariant::StateDump;
use elara_checkers::metrics::Meter;
use elara_checkers::{
    Checkers, Novelty, PANIC, Property, Severity, Verdict, Violation, ViolationKind,
};
use regex_lite::Regex;

use crate::Simulation;
use crate::limits::ActionTally;
use crate::options::{RecordingLevel, SimulationOptions};
use crate::outcome::{LeaderSpan, NoticeCount, OperationCounts, Outcome, RunPhase, TimelineStep};
use crate::panics::NodePanic;
use crate::world::network::NetworkStatistics;

/// The number of steps into which the timeline divides the `duration` of a run.
const TIMELINE_STEPS: u32 = 72;
/// The length of a stepped run is not known in advance, so its timeline begins with this step.
const FIRST_TIMELINE_STEP: Duration = Duration::from_millis(100);
/// A timeline that would need more steps doubles their length.
const TIMELINE_STEPS_MAX: u32 = 4_096;

/// A run that stops at a wrong answer lacks the verdicts of its other checkers. So it stops only if
/// that saves this much of its `duration`: with slow events, and with fast ones.
const SLOW_SAVING_MIN: Duration = Duration::from_secs(5);
const FAST_SAVING_MIN: Duration = Duration::from_secs(100);

/// The time before which a wrong answer ends the run.
pub(super) fn early_stop_until(options: &SimulationOptions) -> Instant {
    if !options.stops_at_wrong_answer || options.steps.is_some() {
        return Instant::ZERO;
    }
    let saving = if options.host.has_slow_events() { SLOW_SAVING_MIN } else { FAST_SAVING_MIN };
    Instant::ZERO + options.duration.saturating_sub(saving)
}

/// The initial length of one step of the timeline, which counts operations over time.
pub(super) fn timeline_step(options: &SimulationOptions) -> Duration {
    if options.steps.is_some() {
        return FIRST_TIMELINE_STEP;
    }
    (options.duration / TIMELINE_STEPS).max(Duration::from_millis(1))
}

/// Everything that observes the run without influencing it.
pub(super) struct Observer {
    pub trace: Trace,
    pub checkers: Checkers,
    /// The classes of facts that the trace, the checkers or the summary need.
    interest: Interest,
    /// The value of `interest` while there is no tally.
    usual_interest: Interest,
    pub outcome: Outcome,

    pub delivered: u64,
    /// Messages that reached the end of their link, but not their receiver.
    pub dropped_at_receiver: u64,
    /// Messages of nodes to themselves, which do not use the network.
    pub loopback: u64,

    /// Counts the actions of nodes and clients, while the run is near a limit.
    pub tally: Option<ActionTally>,
    /// The checker whose first violation ends the run.
    stop_at: Option<String>,
    pub early_stop_until: Instant,
    watched_lines: Vec<(&'static str, Regex)>,
    pub recording: RecordingLevel,

    /// The index of each client's group in the workload.
    client_groups: Vec<usize>,
    /// The time of each client's latest invocation.
    invoked_at: Vec<Instant>,
    /// The servers whose logs do not show that they step down. Each is taken to lead until another
    /// one does.
    silent_leaders: Vec<NodeId>,
    /// With a supervisor or a check: the reader of notices, and the number of nodes.
    notices: Option<(NoticeReader, usize)>,
}

impl Observer {
    pub fn new(options: &SimulationOptions, mut checkers: Checkers) -> Self {
        *checkers.meter() = crate::metrics::new_meter(options);

        let summary = Interest::CLAIMS.and(Interest::HISTORY).and(Interest::FAULTS);
        let is_traced = options.recording >= RecordingLevel::Events;
        let wanted = if is_traced { Interest::ALL } else { summary };

        let client_groups: Vec<usize> = options.workload.groups().collect();
        let step = timeline_step(options);
        let servers = options.deployment.iter().flat_map(Deployment::nodes);
        let silent = servers.filter(|(_, kind, _)| !kind.logs_role(Role::Follower));
        let compiled =
            |&pattern| (pattern, Regex::new(pattern).expect("it was checked with the scenario"));

        Self {
            silent_leaders: silent.map(|(server, ..)| server).collect(),
            notices: (options.has_check() || !options.restart_delays.is_empty())
                .then(|| (NoticeReader::default(), options.cluster.size())),
            trace: if is_traced { Trace::kept() } else { Trace::default() },
            interest: wanted.and(checkers.interest),
            usual_interest: wanted.and(checkers.interest),
            checkers,
            outcome: Outcome {
                step,
                timeline: vec![Vec::new(); options.workload.clients.len()],
                ..Outcome::default()
            },
            delivered: 0,
            dropped_at_receiver: 0,
            loopback: 0,
            tally: None,
            stop_at: options.stop_at.clone(),
            early_stop_until: early_stop_until(options),
            watched_lines: options.watched_lines.iter().map(compiled).collect(),
            recording: options.recording,
            invoked_at: vec![Instant::ZERO; client_groups.len()],
            client_groups,
        }
    }

    /// Begins to count the messages, timers and disk operations of nodes, or ends that with `None`.
    /// The counts explain a run that hits a limit.
    pub fn set_tally(&mut self, tally: Option<ActionTally>) {
        let needed =
            if tally.is_some() { Interest::SENT.and(Interest::DISK) } else { Interest::NONE };
        self.interest = self.usual_interest.and(needed);
        self.tally = tally;
    }

    /// Whether a checker or the trace sees messages.
    pub const fn sees_messages(&self) -> bool {
        self.interest.intersects(Interest::SENT.and(Interest::ARRIVALS))
    }

    /// Records one fact, and returns its number. The fact always updates the run's digest, unless
    /// it is a note, but an event is built only if something is interested in it.
    #[inline]
    fn add(
        &mut self,
        at: Instant,
        cause: u64,
        node: Option<NodeId>,
        group: GroupId,
        fact: Fact,
    ) -> u64 {
        let class = fact.class();
        let number = self.trace.fold(at, node, group, &fact);
        if self.interest.intersects(class) {
            let event = Event { at, number, cause, node, group, fact };
            self.trace.keep(&event);
            self.notify(&event, class);
        }
        number
    }

    /// Shows an event to the summary and to the checkers, and collects their violations.
    fn notify(&mut self, event: &Event, class: Interest) {
        if class == Interest::FAULTS {
            self.outcome.health.observe(event);
        }
        self.summarize(event);
        self.count_notice(event);

        let Self { checkers, outcome, stop_at, early_stop_until, .. } = self;
        checkers.observe(event, class, |property, violation, novelty| {
            // The lower a severity, the worse. An early wrong answer ends the run, to save time.
            let is_wrong_answer = property.severity <= Severity::WrongAnswer
                && violation.kind == ViolationKind::Safety;
            if is_wrong_answer && novelty == Novelty::New && event.at < *early_stop_until {
                stop_at.get_or_insert_with(|| property.name.to_owned());
            }
            outcome.add_violation(property, violation, novelty, stop_at.as_deref());
        });
    }

    /// Counts the event for the report if it may hide a bug of real servers, such as an exit or a
    /// killed client.
    fn count_notice(&mut self, event: &Event) {
        let Some((reader, servers)) = &mut self.notices else { return };
        let Some((kind, reason)) = reader.read(event) else { return };

        let new = NoticeCount { first: event.at, ..NoticeCount::default() };
        let notice = self.outcome.notices.entry((kind, reason.to_owned())).or_insert(new);
        notice.count += 1;
        notice.machines.extend(event.endpoint(*servers, |_| None));
    }

    /// Updates the parts of the outcome that reports show: operations, phases and leaders.
    fn summarize(&mut self, event: &Event) {
        match &event.fact {
            Fact::History(history) => self.count_operation(history),
            Fact::PhaseBegan(stage) => self.begin_phase(*stage, event.at),
            Fact::Claimed(Claim::Role { generation, role, .. }) => {
                let node = event.node.expect("only nodes make claims");
                self.end_leadership(node, Some(event.group), event.at);
                if *role == Role::Leader {
                    for earlier in self.silent_leaders.clone() {
                        self.end_leadership(earlier, Some(event.group), event.at);
                    }
                    self.outcome.leaders.push(LeaderSpan {
                        node,
                        group: event.group,
                        generation: *generation,
                        from: event.at,
                        to: Instant::MAX,
                    });
                } else {
                    self.outcome.followers.entry(event.group).or_default().insert(node);
                }
            }
            Fact::Claimed(Claim::Recovered { last, .. }) if last.0 > 0 => {
                let node = event.node.expect("only nodes make claims");
                self.outcome.replayed.insert(node, (event.at, *last));
            }
            Fact::Stopped(_) => {
                self.end_leadership(event.node.expect("only nodes stop"), None, event.at);
            }
            _ => {
                if let Some(tally) = &mut self.tally {
                    tally.observe(event);
                }
            }
        }
    }

    fn begin_phase(&mut self, stage: Stage, from: Instant) {
        self.end_phase(from);
        let operations = OperationCounts::default();
        self.outcome.phases.push(RunPhase { stage, from, to: Instant::MAX, operations });
    }

    fn end_phase(&mut self, at: Instant) {
        if let Some(phase) = self.outcome.phases.last_mut() {
            phase.to = at;
        }
    }

    /// Ends the leadership of one group at a node, or of all groups if the node stopped.
    fn end_leadership(&mut self, node: NodeId, group: Option<GroupId>, at: Instant) {
        for span in &mut self.outcome.leaders {
            let is_open = span.to == Instant::MAX;
            if is_open && span.node == node && group.is_none_or(|group| group == span.group) {
                span.to = at;
            }
        }
    }

    /// Adds the invocation or the end of an operation to the history, the timeline and the totals.
    fn count_operation(&mut self, event: &HistoryEvent) {
        let client = event.client.index();
        if self.recording >= RecordingLevel::History {
            self.outcome.history.push(event.clone());
        }

        let Some(&group) = self.client_groups.get(client) else { return }; // an administrator
        if event.phase == Phase::Invoke {
            self.invoked_at[client] = event.at;
            return;
        }

        while event.at.since(Instant::ZERO) >= self.outcome.step * TIMELINE_STEPS_MAX {
            self.coarsen_timeline();
        }
        let step_ns = elara_base::primitives::time::nanos(self.outcome.step);
        let first = (self.invoked_at[client].as_nanos() / step_ns) as usize;
        let last = (event.at.as_nanos() / step_ns) as usize;
        let steps = &mut self.outcome.timeline[group];
        if steps.len() <= last {
            steps.resize(last + 1, TimelineStep::default());
        }
        steps[last].ended.add(event.phase);
        // The client has waited during the whole of each step between the first and the last. But
        // a client that runs a command is working, not waiting.
        if event.operation.function != functions::RUN {
            for step in &mut steps[last.min(first + 1)..last] {
                step.has_waited = true;
            }
        }

        self.outcome.operations.add(event.phase);
        if let Some(phase) = self.outcome.phases.last_mut() {
            phase.operations.add(event.phase);
        }
        if event.phase == Phase::Fail {
            *self.outcome.failed.entry(event.reason).or_default() += 1;
        }
        if self.outcome.first_update.is_none() && event.is_served() && !event.operation.is_read() {
            self.outcome.first_update = Some(event.at);
        }
    }

    /// Joins the steps of the timeline in pairs.
    fn coarsen_timeline(&mut self) {
        self.outcome.step *= 2;
        for steps in &mut self.outcome.timeline {
            *steps = steps.chunks(2).map(TimelineStep::joined).collect();
        }
    }

    pub fn count_coverage_point(&mut self, point: &'static str) {
        *self.outcome.coverage.entry(point).or_default() += 1;
    }

    /// Notes which of the watched patterns match a line of a node's log.
    pub fn read_log(&mut self, node: NodeId, at: Instant, line: &str) {
        let matching = self.watched_lines.iter().filter(|(_, regex)| regex.is_match(line));
        self.outcome.logged.extend(matching.map(|&(pattern, _)| (pattern, node, at)));
    }

    pub fn has_panicked(&self) -> bool {
        self.outcome.violations.iter().any(|(property, _)| *property == PANIC)
    }

    /// Records a panic in node code. Only the first one counts, because it may have caused the
    /// others.
    pub fn record_panic(&mut self, at: Instant, panic: &NodePanic, dump: Option<Box<StateDump>>) {
        if self.has_panicked() {
            return;
        }

        let NodePanic { node, message, location, .. } = panic;
        if panic.is_mistake {
            self.outcome.mistake = Some(message.clone());
        }

        let said = Text::quotation(message);
        let at_location = location.as_ref().map(|location| format!(", at {location}"));
        let message = Text::from(format!("{node} panicked: "))
            .quote(message)
            .quote(at_location.unwrap_or_default());
        let violation = Violation::new(at, message).quoting(said);
        let violation = Violation {
            signature: location.clone(),
            ends_run: true,
            dump,
            dump_time: Some(at),
            ..violation
        };
        self.add_violation(PANIC, violation, Novelty::New);
    }

    /// Records a violation that no event has caused.
    pub fn add_violation(&mut self, property: Property, violation: Violation, novelty: Novelty) {
        self.outcome.add_violation(property, violation, novelty, self.stop_at.as_deref());
    }

    /// Asks the checkers for their final verdicts, and completes the outcome.
    pub fn into_outcome(mut self, end: Instant, network: NetworkStatistics) -> (Outcome, Meter) {
        self.end_phase(end);

        // If the checker `stop_at` has ended the run, the final checks are skipped.
        let is_at_stop = |property: Property| self.stop_at.as_deref() == Some(property.name);
        let has_stopped_early = self.outcome.ended_by.is_some_and(is_at_stop);
        self.outcome.violations.extend(self.checkers.take_early_violations());
        self.outcome.violations_before_end = self.outcome.violations.len();
        let verdicts = if has_stopped_early { Vec::new() } else { self.checkers.finish(end) };
        for (property, verdict) in verdicts {
            match verdict {
                Verdict::Violation(found) => self.outcome.violations.push((property, found)),
                verdict => self.outcome.verdicts.push((property, verdict)),
            }
        }

        let mut outcome = self.outcome;
        outcome.figures = self.checkers.figures();
        outcome.stop_at = self.stop_at;
        outcome.health.finish(end);
        for span in &mut outcome.leaders {
            span.to = span.to.min(end);
        }
        outcome.digest = self.trace.digest();
        outcome.classes = self.trace.classes();
        (outcome.trace, outcome.texts) = self.trace.into_events();
        outcome.end = end;

        outcome.network = network;
        outcome.network.sent += self.loopback;
        outcome.network.lost += self.dropped_at_receiver;
        outcome.delivered = self.delivered;
        (outcome, std::mem::take(self.checkers.meter()))
    }
}

impl Outcome {
    /// Lists a violation unless it is a repetition, and notes if it ends the run. `stop_at` names
    /// the checker whose first new violation does so.
    fn add_violation(
        &mut self,
        property: Property,
        violation: Violation,
        novelty: Novelty,
        stop_at: Option<&str>,
    ) {
        if violation.ends_run || (novelty == Novelty::New && stop_at == Some(property.name)) {
            self.ended_by = Some(property);
        }
        if novelty != Novelty::Repeated {
            self.violations.push((property, violation));
        }
    }
}

impl Simulation {
    /// Passes a system call or a network frame of this machine to the observer that captures them.
    pub(super) fn tap(&self, machine: Endpoint, item: &Tapped) {
        let tap = self.options.tap.as_ref().expect("only a tap asks for items");
        let clients = self.observer.client_groups.len();
        let name = Words::of_cluster(&self.options.cluster.names, clients).endpoint(machine);
        tap.take(self.now, &name, item);
    }

    /// Records a fact. Returns the number of its trace event, which later facts name as their
    /// `cause`.
    #[inline]
    pub(super) fn record(&mut self, cause: u64, node: Option<NodeId>, fact: Fact) -> u64 {
        self.observer.add(self.now, cause, node, GroupId(0), fact)
    }

    pub(super) fn record_in_group(&mut self, cause: u64, node: NodeId, group: GroupId, fact: Fact) {
        self.observer.add(self.now, cause, Some(node), group, fact);
    }
}
