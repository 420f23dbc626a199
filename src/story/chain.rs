//! Works backwards from a violation to the events on which it depends.
//!
//! Nearly all of a run happens before its violation, so Lamport's order selects nothing. And the
//! cause is often something that did *not* happen: an entry is missing, or a heartbeat. So the chain
//! is a search over questions. The trace answers each with events, and with further questions:
//!
//! ```text
//!   c0's write is lost          where is its entry?       e1 truncates it, for w2    (entries)
//!   w2 lacks it, and leads      how was w2 elected?       by 2 of 5                  (events)
//!   w2 has not heard from e1    what was in the way?      the partition              (obstacles)
//! ```
//!
//! The search is breadth first, so the distance of a step from the proof tells its importance. The
//! root cause is the earliest of the gravest mistakes that it reaches.

mod entries;
mod events;
mod obstacles;
mod proof;
mod state;
mod suspects;

use std::cmp::Reverse;
use std::collections::VecDeque;

use elara_base::claim::Claim;
use elara_base::primitives::ids::NodeId;
use elara_base::primitives::sorted::{SortedMap, SortedSet};
use elara_base::trace::index::TracedOperation;
use elara_run::report::{Event, Fact, ViolationReport};

use crate::answers::LoggedEntry;
use crate::inquiry::{Draft, Inquiry};
use crate::{SAME_TIME, StepSeverity, StoryStep};

/// The operations of a proof whose causes are searched, and those of a shrunk run that are all shown.
const OPERATIONS_MAX: usize = 6;

/// A question about the past. Its answer may cost a pass over a part of the trace.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Question<'a> {
    /// Why did this happen? The event becomes a step.
    Why(&'a Event),
    /// Was this entry replaced or lost, and how?
    Fate(LoggedEntry<'a>),
    /// Why did the node not have this entry at that event?
    Lacks(NodeId, LoggedEntry<'a>, &'a Event),
}

/// The steps that a violation depends on.
pub(super) struct Chain<'a> {
    inquiry: &'a Inquiry<'a>,
    /// The possible steps that have words of their own, by the event of their decision.
    drafts: SortedMap<u64, Draft<'a>>,
    /// The events of the drafts in which a node appends a wrong entry.
    wrong_appends: SortedSet<u64>,
    steps: Vec<StoryStep>,
    /// The events that the search has reached, including those that are too ordinary for a step.
    reached: SortedSet<u64>,
    open: VecDeque<(Question<'a>, u32)>,
    asked: Vec<Question<'a>>,
    /// The distance of the question that is being answered.
    distance: u32,
    /// Whether a fault is on the chain only because of where and when it struck.
    pub has_suspects: bool,
    /// Whether the root cause is one of several mistakes, each of which may have done the harm.
    has_guessed: bool,
}

impl<'a> Chain<'a> {
    /// Searches from the proof of a violation.
    pub fn of(
        inquiry: &'a Inquiry<'a>,
        violation: &'a ViolationReport,
        mut drafts: Vec<Draft<'a>>,
    ) -> Self {
        let mut chain = Self {
            inquiry,
            drafts: SortedMap::new(),
            wrong_appends: SortedSet::new(),
            steps: Vec::new(),
            reached: SortedSet::new(),
            open: VecDeque::new(),
            asked: Vec::new(),
            distance: 0,
            has_suspects: false,
            has_guessed: false,
        };
        // Of two drafts for one event, the graver one stays.
        drafts.sort_by_key(|draft| (draft.step.events[0], draft.step.severity));
        for draft in drafts {
            chain.drafts.insert(draft.step.events[0], draft);
        }
        let events = chain.drafts.keys().filter_map(|it| inquiry.index.event(*it));
        let appends = events.filter(|it| matches!(it.fact, Fact::Claimed(Claim::Append { .. })));
        chain.wrong_appends =
            appends.filter(|it| chain.is_mistake(it)).map(|it| it.number).collect();
        chain.follow_operations();
        chain.follow_evidence(violation);
        for draft in crate::programs::evidence(inquiry) {
            chain.add(draft);
        }
        chain.search();
        // These dependencies are coarser, so each is followed only while nothing explains the harm.
        for follow in [Self::follow_keys, Self::follow_states] {
            if chain.gravest().is_none() {
                follow(&mut chain);
                chain.search();
            }
        }
        let root_cause = chain.gravest().or_else(|| chain.blamed_by_checker(violation));
        if let Some(position) = root_cause {
            chain.steps[position].severity = StepSeverity::RootCause;
            if chain.has_guessed {
                chain.steps[position].contradicted_by +=
                    " (the likeliest of several such mistakes)";
            }
        }
        chain.mark_lost_write(violation);
        chain.add_first_broken(violation, root_cause.is_some());
        chain.add_suspects(violation);
        chain.search();
        chain
    }

    fn ask(&mut self, question: Question<'a>) {
        if !self.asked.contains(&question) {
            self.asked.push(question);
            self.open.push_back((question, self.distance + 1));
        }
    }

    /// Makes steps of these events, and asks for their causes.
    fn explain(&mut self, events: impl IntoIterator<Item = &'a Event>) {
        for event in events {
            self.ask(Question::Why(event));
        }
    }

    /// Notes that the violation depends on an event, which is a step only if it is a mistake.
    fn examine(&mut self, event: &'a Event) {
        self.reached.insert(event.number);
        if self.is_mistake(event) {
            self.explain([event]);
        }
    }

    fn is_mistake(&self, event: &Event) -> bool {
        self.drafts.get(&event.number).is_some_and(|it| it.step.severity >= StepSeverity::Minor)
    }

    /// Whether an open question is about a mistake.
    fn has_mistake_ahead(&self) -> bool {
        self.open.iter().any(|(it, _)| matches!(it, Question::Why(event) if self.is_mistake(event)))
    }

    /// Whether a step, or the event of an open question, contradicts what its node knew.
    fn has_grave_mistake(&self) -> bool {
        let ahead = self.open.iter().filter_map(|(question, _)| match question {
            Question::Why(event) => self.drafts.get(&event.number).map(|it| &it.step),
            _ => None,
        });
        ahead.chain(&self.steps).any(|step| step.severity >= StepSeverity::Major)
    }

    fn search(&mut self) {
        while let Some((question, distance)) = self.open.pop_front() {
            self.distance = distance;
            match question {
                Question::Why(event) => self.why(event),
                Question::Fate(entry) => self.fate(entry),
                Question::Lacks(node, entry, now) => self.lacks(node, entry, now),
            }
        }
        self.distance = 0;
    }

    /// Adds a step, unless one has its event. Returns the position of the step with that event.
    fn add(&mut self, draft: Draft<'a>) -> usize {
        let events = &draft.step.events;
        if let Some(known) = events.first().and_then(|first| self.position(*first)) {
            return known;
        }
        self.reached.extend(events.iter().copied());
        self.steps.push(StoryStep { distance: self.distance, ..draft.into_step() });
        self.steps.len() - 1
    }

    fn position(&self, event: u64) -> Option<usize> {
        self.steps.iter().position(|step| step.has_event(event))
    }

    /// The step of an event, which is added if it is new.
    fn step(&mut self, event: &'a Event) -> &mut StoryStep {
        let draft = self.drafts.remove(&event.number);
        let position = self.add(draft.unwrap_or_else(|| self.inquiry.draft(event)));
        &mut self.steps[position]
    }

    /// Marks an event as a mistake, now that its harm is known. `grounds` prove the `fact`.
    fn blame(&mut self, event: &'a Event, fact: String, grounds: Vec<u64>) {
        let (inquiry, step) = (self.inquiry, self.step(event));
        if step.severity < StepSeverity::Major {
            // A checker's remark about a commit need not say that it is one.
            if matches!(event.fact, Fact::Claimed(Claim::Commit { .. })) {
                inquiry.retell(event, step);
            }
            step.contradict(fact, grounds);
            step.severity = StepSeverity::Major;
        }
    }

    /// The position of the earliest of the gravest mistakes. An operation goes wrong when it ends.
    fn gravest(&self) -> Option<usize> {
        // If a fault has broken an assumption, the nodes could not have known better.
        let is_excused = self.inquiry.violation.is_some_and(ViolationReport::is_excused);
        let counts = |step: &StoryStep| {
            step.severity >= StepSeverity::Minor && (!is_excused || self.inquiry.is_fault(step))
        };
        let mistakes = self.steps.iter().enumerate().filter(|(_, step)| counts(step));
        let rank = |step: &StoryStep| {
            (Reverse(step.severity), step.events.iter().copied().max().unwrap_or(u64::MAX))
        };
        mistakes.min_by_key(|(_, step)| rank(step)).map(|(position, _)| position)
    }

    /// Whether the search has reached the event that completes the proof of another violation.
    pub fn includes(&self, other: &ViolationReport) -> bool {
        let last = other.found.evidence.iter().filter_map(|fact| fact.event).max();
        last.is_some_and(|last| self.reached.contains(&last))
    }

    /// The events of the faults before the violation that have no step.
    pub fn other_faults(&self) -> Vec<&'a Event> {
        let faults = self.inquiry.faults.iter().map(|(event, _)| *event);
        faults.filter(|event| self.drafts.contains_key(&event.number)).collect()
    }

    /// Adds the other faults and operations, for a run that is known to need them all.
    pub fn add_all_inputs(&mut self) {
        let inquiry = self.inquiry;
        self.distance = self.steps.len() as u32;
        let clients = inquiry.run.overview.clients.len();
        let operations = inquiry.index.operations().iter();
        let operations = operations
            .filter(|it| it.begin.number <= inquiry.last && it.invoked.client.index() < clients);
        if operations.clone().count() <= OPERATIONS_MAX {
            // The final reads are not inputs, but one of them shows a lost write.
            let matters = |it: &&TracedOperation<'_>| {
                !it.invoked.operation.is_read()
                    || inquiry.is_of("durability")
                        && it.end.is_some()
                        && inquiry.keys.contains(&it.invoked.operation.key)
            };
            self.explain(operations.filter(matters).map(|it| it.begin));
        }
        self.has_suspects = false;
        self.explain(self.other_faults());
        self.search();
    }

    pub fn into_steps(self) -> Vec<StoryStep> {
        in_order(self.steps, self.inquiry)
    }
}

/// Sorts steps by time, and merges those of different nodes that did the same at about the same time.
pub(super) fn in_order(mut steps: Vec<StoryStep>, inquiry: &Inquiry<'_>) -> Vec<StoryStep> {
    steps.sort_by_key(|step| (step.at, step.events.first().copied().unwrap_or(u64::MAX)));
    let plain_name = |step: &StoryStep| {
        step.node.map(|node| inquiry.words.node(node)).filter(|name| *name == step.subject)
    };
    let mut merged: Vec<StoryStep> = Vec::new();
    for step in steps {
        let is_same = |other: &StoryStep| {
            step.at.since(other.at) < SAME_TIME
                && plain_name(other).is_some_and(|name| name != step.subject)
                && !other.also.contains(&step.subject)
                && (&step.text, &step.contradicted_by) == (&other.text, &other.contradicted_by)
        };
        // A step must not move ahead of a fault, or of an earlier step of its node.
        let can_move = |index: &usize| {
            merged[*index..].iter().all(|other| other.node != step.node && !inquiry.is_fault(other))
        };
        match plain_name(&step).zip(merged.iter().position(is_same).filter(can_move)) {
            Some((name, index)) => {
                let first = &mut merged[index];
                first.severity = first.severity.max(step.severity);
                first.also.push(name);
                first.distance = first.distance.min(step.distance);
                first.events.extend(step.events);
                first.grounds.extend(step.grounds);
            }
            None => merged.push(step),
        }
    }
    merged
}
