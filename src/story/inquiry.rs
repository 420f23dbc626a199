//! The question that a story answers, and the lookups that all its parts share.

use std::time::Duration;

use elara_base::claim::Claim;
use elara_base::history::Value;
use elara_base::primitives::ids::{GroupId, NodeId, RequestId};
use elara_base::primitives::time::Instant;
use elara_base::trace::Interest;
use elara_base::trace::index::{TraceIndex, TracedOperation};
use elara_base::words::{Words, format_duration};
use elara_run::report::{
    DiskAction, Endpoint, Event, Fact, FaultSpan, LossReason, NoteKind, RunReport, Severity,
    ViolationKind, ViolationReport,
};
use elara_scenario::Scenario;

use crate::answers::log_entry_of;
use crate::proof::{self, ProofSummary};
use crate::{StepSeverity, StoryStep, clients, servers};

/// A replica: a node in a group.
pub(super) type ReplicaId = (NodeId, GroupId);

/// Shorter gaps between messages are not mentioned.
pub(super) const SILENCE_MIN: Duration = Duration::from_millis(50);

/// The inputs before an event that are searched for a client's request.
const REQUEST_INPUTS_MAX: usize = 40;

/// The claims whose sentences always name their group, if there are several.
const ABOUT_LOGS: Interest =
    Interest::ELECTIONS.and(Interest::ENTRIES).and(Interest::COMMITS).and(Interest::APPLIED);

/// A run, and what about it is to be explained.
pub(super) struct Inquiry<'a> {
    pub run: &'a RunReport,
    pub words: &'a Words<'a>,
    pub index: &'a TraceIndex<'a>,
    /// The violation; `None` if the run passed, and is only shown beside one that failed.
    pub violation: Option<&'a ViolationReport>,
    /// The first broken invariant of the run, unless it is later than that violation.
    pub first_broken: Option<&'a ViolationReport>,
    /// The end of the story, and the number of the last event until then.
    pub end: Instant,
    pub last: u64,
    /// The operations that prove the violation, the wrong answer first.
    pub named: Vec<&'a TracedOperation<'a>>,
    /// The conclusions from them.
    pub proof: ProofSummary<'a>,
    /// Their keys.
    pub keys: Vec<Value>,
    /// The faults until the end, each with the event of its beginning.
    pub faults: Vec<(&'a Event, &'a FaultSpan)>,
    /// The starts, stops and pauses until the end, and the other events of faults.
    pub lifecycle: Vec<&'a Event>,
    /// The claims about roles and votes until the end.
    pub elections: Vec<&'a Event>,
    /// The other claims until the end, which include all about logs.
    pub logs: Vec<&'a Event>,
    /// The events until the end in which a disk failed or lost data.
    pub disk_failures: Vec<&'a Event>,
}

/// A possible step. Its time, events and severity are known. It gets its words only if it is selected.
pub(super) struct Draft<'a> {
    pub step: StoryStep,
    describe: Box<dyn FnOnce(&mut StoryStep) + 'a>,
}

impl<'a> Draft<'a> {
    /// A step for this event. `describe` writes its sentence, and adds its grounds.
    pub fn new(event: &Event, describe: impl FnOnce(&mut StoryStep) + 'a) -> Self {
        let (at, node, events) = (event.at, event.node, vec![event.number]);
        Self {
            step: StoryStep { at, node, events, ..StoryStep::default() },
            describe: Box::new(describe),
        }
    }

    pub const fn with_severity(mut self, severity: StepSeverity) -> Self {
        self.step.severity = severity;
        self
    }

    pub fn into_step(self) -> StoryStep {
        let Self { mut step, describe } = self;
        describe(&mut step);
        assert!(
            !step.events.is_empty() || !step.grounds.is_empty(),
            "a step has a proof: {}",
            step.text
        );
        step
    }
}

impl From<StoryStep> for Draft<'_> {
    fn from(step: StoryStep) -> Self {
        Self { step, describe: Box::new(|_| {}) }
    }
}

impl<'a> Inquiry<'a> {
    /// Asks how a run came to a violation.
    pub fn of_violation(
        scenario: &Scenario,
        run: &'a RunReport,
        words: &'a Words<'a>,
        violation: &'a ViolationReport,
    ) -> Self {
        let first = run
            .violations
            .iter()
            .filter(|it| it.status == violation.status && it.at_ns <= violation.at_ns)
            .filter(|it| it.severity() == Severity::InternalRule)
            .min_by_key(|it| it.at_ns);
        let end = Instant::from_nanos(violation.at_ns);
        let mut inquiry = Self::of_requests(run, words, &[], end);
        (inquiry.named, inquiry.proof) = proof::of(&inquiry, scenario, violation);
        let operations = inquiry.named.iter();
        inquiry.keys = operations.flat_map(|it| clients::keys(&it.invoked.operation)).collect();
        Self { violation: Some(violation), first_broken: first, ..inquiry }
    }

    /// Asks how these requests ended in a run that has no violation, and what happened until `end`.
    pub fn of_requests(
        run: &'a RunReport,
        words: &'a Words<'a>,
        requests: &[RequestId],
        end: Instant,
    ) -> Self {
        let index = words.index();
        let events = index.events();
        let last = events[..events.partition_point(|event| event.at <= end)].last();
        let last = last.map_or(0, |event| event.number);
        let named = requests.iter().filter_map(|request| index.operation(*request));
        let named: Vec<_> = named.collect();
        let keys = named.iter().flat_map(|it| clients::keys(&it.invoked.operation)).collect();
        let mut disk_failures = index.select(Interest::DISK, last);
        disk_failures.retain(|event| match event.fact {
            Fact::Disk { error, .. } => matches!(error, Some(error) if error.is_fault()),
            _ => true,
        });
        let lifecycle = index.select(Interest::FAULTS, last);
        let began =
            lifecycle.iter().copied().filter(|it| matches!(it.fact, Fact::FaultBegan { .. }));
        let faults = began.zip(&run.overview.faults).collect();
        let claims = index.select(Interest::CLAIMS, last).into_iter();
        let (elections, logs) = claims.partition(|it| it.fact.class() == Interest::ELECTIONS);
        let (violation, first_broken) = (None, None);
        Self {
            run,
            words,
            index,
            violation,
            first_broken,
            end,
            last,
            named,
            proof: ProofSummary::default(),
            keys,
            faults,
            lifecycle,
            elections,
            logs,
            disk_failures,
        }
    }

    /// The damage that the violation does; `None` in a run that passed.
    pub fn severity(&self) -> Option<Severity> {
        self.violation.map(ViolationReport::severity)
    }

    /// Whether the proof has operations, and these are not merely late.
    pub fn has_wrong_answer(&self) -> bool {
        !self.named.is_empty() && self.severity() != Some(Severity::NoAnswer)
    }

    /// Whether the violation is one of this checker.
    pub fn is_of(&self, checker: &str) -> bool {
        self.violation.is_some_and(|violation| violation.checker == checker)
    }

    /// The events from one number to another, including both.
    pub fn between(&self, from: u64, to: u64) -> &'a [Event] {
        let until = self.index.before(to.saturating_add(1));
        &until[self.index.before(from).len().min(until.len())..]
    }

    /// The cause of an event, the cause of that, and so on.
    pub fn inputs(&self, event: &Event) -> impl Iterator<Item = &'a Event> + use<'a> {
        let index = self.index;
        std::iter::successors(index.event(event.cause), |it| index.event(it.cause))
    }

    /// The request of a client that an event belongs to, if the trace shows one.
    pub fn request_of(&self, event: &Event) -> Option<RequestId> {
        if let Fact::Claimed(Claim::Apply { request, .. }) = event.fact {
            return request;
        }
        // The first timer may be the timeout of the request. A second one is periodic.
        let mut timers = 0;
        let mut inputs = self.inputs(event).take(REQUEST_INPUTS_MAX).take_while(|it| {
            timers += usize::from(matches!(it.fact, Fact::TimerFired { .. }));
            timers < 2
        });
        let arrival =
            inputs.find(|it| matches!(it.fact, Fact::Delivered { kind: "request", .. }))?;
        let request =
            self.between(arrival.number, event.number).iter().find_map(|it| match it.fact {
                Fact::Requested(request) if it.cause == arrival.number => Some(request),
                _ => None,
            })?;
        let keys = clients::keys(&self.index.operation(request)?.invoked.operation);
        let is_other = matches!(&event.fact, Fact::Note(it) if it.key.as_ref().is_some_and(|it| !keys.contains(it)));
        (!is_other).then_some(request)
    }

    /// The event in which a node has sent the answer to an operation.
    pub fn answer(&self, operation: &TracedOperation<'_>) -> Option<&'a Event> {
        if self.run.overview.has_servers {
            return servers::sent_answer(self.words, operation);
        }
        let (arrival, ..) = self.causing_message(operation.end?.0)?;
        self.index.event(arrival.cause)
    }

    /// The wrong answer, and the acknowledged update that it has missed, if the history shows one.
    pub fn missed_update(&self) -> Option<(&'a TracedOperation<'a>, &'a TracedOperation<'a>)> {
        servers::missed_update(self).filter(|_| self.has_wrong_answer())
    }

    /// Whether the violation may be that work is not done yet. A job is lost, rather than stuck, if
    /// the last one that was enqueued is done.
    pub fn may_be_stuck(&self) -> bool {
        let is_overtaken = || {
            let (read, job) = self.missed_update()?;
            let last = self.index.operations().iter().rfind(|it| {
                it.succeeded().is_some()
                    && it.invoked.operation.function == job.invoked.operation.function
            })?;
            Some(contains(&read.succeeded()?.operation.value, &last.invoked.operation.value))
        };
        self.violation.is_some_and(is_left_undone) && is_overtaken() != Some(true)
    }

    /// Whether a node has put the first operation of the proof at a wrong index.
    pub fn has_misplaced_write(&self) -> bool {
        let entry = self.named.first().and_then(|it| log_entry_of(self.index, it.invoked.request));
        entry.is_some_and(|it| it.is_misplaced(self.index))
    }

    /// The enqueue of the job that is lost, if that is the violation.
    pub fn lost_job(&self) -> Option<&'a TracedOperation<'a>> {
        self.proof
            .missed
            .filter(|_| self.violation.is_some_and(is_left_undone) && !self.may_be_stuck())
    }

    /// Whether a mistake in this event may be the cause of the violation.
    pub fn may_be_cause(&self, event: &Event) -> bool {
        self.violation.is_some() && event.number <= self.last
    }

    /// Whether a step tells of a fault.
    pub fn is_fault(&self, step: &StoryStep) -> bool {
        let first = step.events.first().and_then(|first| self.index.event(*first));
        first.is_some_and(|event| matches!(event.fact, Fact::FaultBegan { .. }))
    }

    /// The number of the last event of the run.
    pub fn final_event(&self) -> u64 {
        self.index.events().last().map_or(0, |event| event.number)
    }

    /// Writes the sentence of an event into its step.
    pub fn retell(&self, event: &Event, step: &mut StoryStep) {
        let sentence = self.words.sentence(event);
        step.text = sentence.clause;
        step.subject = match (event.node, &event.fact) {
            (Some(node), fact) if fact.class().intersects(ABOUT_LOGS) => {
                self.words.replica(node, event.group)
            }
            _ => sentence.subject,
        };
    }

    /// A step that says what an event says.
    pub fn draft(&'a self, event: &'a Event) -> Draft<'a> {
        Draft::new(event, |step| self.retell(event, step))
    }

    /// A step for a wrong decision. `fact` should have prevented it, and `grounds` prove that fact. If the node restates its
    /// claim in a note, the step has the words of that note.
    pub fn mistake(
        &'a self,
        event: &'a Event,
        grounds: Vec<u64>,
        fact: impl FnOnce(&Words<'_>) -> String + 'a,
    ) -> Draft<'a> {
        let is_note = |next: &&Event| {
            matches!(&next.fact, Fact::Note(note) if note.kind == NoteKind::Restates && !note.text.is_empty())
                && next.node == event.node
        };
        let note = self.index.event(event.number + 1).filter(is_note);
        let mut draft = Draft::new(event, move |step| {
            self.retell(note.unwrap_or(event), step);
            step.contradict(fact(self.words), grounds);
        });
        draft.step.events.extend(note.map(|note| note.number));
        draft.with_severity(StepSeverity::Major)
    }

    /// Whether the handler of a claim had written to its disk, and not synced since. A right node claims its vote after the sync,
    /// so only this shows that a vote was not durable.
    pub fn follows_unsynced_write(&self, claim: &Event) -> bool {
        let earlier =
            self.index.before(claim.number).iter().rev().take_while(|it| it.number > claim.cause);
        let mut own = earlier.filter(|it| it.node == claim.node).take_while(|it| !is_sync(it));
        own.any(|it| {
            it.cause == claim.cause
                && matches!(it.fact, Fact::Disk { action: DiskAction::Write, .. })
        })
    }

    /// The arrival of the message that caused an event directly, with its sender and its type.
    pub fn causing_message(&self, event: &Event) -> Option<(&'a Event, Endpoint, &'static str)> {
        let cause = self.index.event(event.cause)?;
        match cause.fact {
            Fact::Delivered { from, kind, .. } => Some((cause, from, kind)),
            _ => None,
        }
    }

    /// Describes how long a node has heard nothing from another one, and why, as a clause. Adds the events that prove it to
    /// `grounds`. `None` if it has heard from it recently.
    pub fn silence(&self, now: &Event, other: NodeId, grounds: &mut Vec<u64>) -> Option<String> {
        let (heard, attempt) = self.index.last_heard(now, now.node?, other);
        if heard.is_some_and(|heard| now.at.since(heard.at) < SILENCE_MIN) {
            return None;
        }
        let name = self.words.node(other);
        let mut downtimes = self.run.overview.downtimes.iter();
        let downtime = downtimes.find(|it| it.node == other && it.from <= now.at && now.at < it.to);
        let reason = match (downtime.map(|it| it.reason), attempt.map(|it| &it.fact)) {
            (Some("pause"), _) => format!(" ({name} is paused)"),
            (Some("power-failure"), _) => format!(" ({name} has no power)"),
            (Some("exit"), _) => format!(" ({name} has stopped itself)"),
            (Some("stop"), _) => format!(" ({name} was stopped)"),
            (Some(_), _) => format!(" ({name} has crashed)"),
            (None, Some(Fact::Lost { reason: LossReason::Cut | LossReason::CutInFlight, .. })) => {
                format!(" (the link from {name} was cut)")
            }
            (None, Some(Fact::Lost { .. })) => format!(" (messages from {name} were lost)"),
            (None, Some(_)) => format!(" (messages from {name} are still in flight)"),
            (None, None) => String::new(),
        };
        grounds.extend(heard.into_iter().chain(attempt).map(|event| event.number));
        Some(match heard {
            Some(heard) => {
                format!("has heard nothing from {name} for {}{reason}", elapsed(heard.at, now.at))
            }
            None => format!("has never heard from {name}{reason}"),
        })
    }
}

/// Whether a value is, or has, a part.
pub(super) fn contains(value: &Value, part: &Value) -> bool {
    value == part || value.elements().iter().any(|it| contains(it, part))
}

/// Whether the event is a successful sync of a file.
pub(super) const fn is_sync(event: &Event) -> bool {
    matches!(event.fact, Fact::Disk { action: DiskAction::Sync, error: None, .. })
}

/// Whether a disk lost data in this event that was not synced, and only such data.
pub(super) const fn loses_unsynced(event: &Event) -> bool {
    match event.fact {
        Fact::DiskLost { lost, torn, changes, was_reported_durable, .. } => {
            !was_reported_durable && lost + torn + changes > 0
        }
        _ => false,
    }
}

/// Whether a disk lost data in this event that it had reported as synced.
pub(super) const fn loses_synced(event: &Event) -> bool {
    matches!(event.fact, Fact::DiskLost { was_reported_durable: true, .. })
}

pub(super) fn elapsed(from: Instant, to: Instant) -> String {
    format_duration(to.since(from))
}

/// Whether an answer shows that something has not happened in time, such as a delivery.
pub(super) fn is_left_undone(violation: &ViolationReport) -> bool {
    violation.severity() == Severity::WrongAnswer && violation.found.kind != ViolationKind::Safety
}
