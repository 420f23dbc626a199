//! Explains a stepped run by listing each step and its effects.
//!
//! ```text
//!   7. 545 ms: n1 receives Vote { term: 1 } from n3 (stale: sent in step 2, in term 1)
//!      => role: Candidate -> Leader; votes: [n1] -> [n1, n3]; n1 becomes leader of term 2.
//! ```
//!
//! A *stepped run* follows the scenario's `steps` until its recovery phase, and the numbers are
//! theirs. In a long list, `folding` joins the routine steps. *Timed inputs* are the messages and
//! timers that come at their own times, outside of any step; `timed` lists them. A *finding* is a
//! violation that a checker reports, and its *decisive event* is the one that the checker blames.

mod folding;
pub(crate) mod timed;

use elara_base::claim::{Claim, Role};
use elara_base::history::Phase;
use elara_base::node::note::NoteKind;
use elara_base::primitives::ids::{Generation, NodeId};
use elara_base::primitives::sorted::SortedSet;
use elara_base::primitives::time::Instant;
use elara_base::trace::{Event, Fact, HELLO, Stage, Stop};
use elara_base::words::{count_of, format_duration, join_list};
use elara_checkers::Observation;
use elara_run::report::ViolationReport;
use elara_run::state::readable;
use elara_simulation::steps::plan::{PlayedStep, SYNC_WORK, Step};

use crate::render::Renderer;
use crate::selection::{Selection, decisive_event};
use crate::step::{self, ExplanationStep, StepSource};

/// The number of claims, notes and results that are shown of one step.
const EFFECTS_MAX: usize = 8;
/// If a step loses more messages than these, only their kinds are shown.
const LOSSES_MAX: usize = 2;

/// The inputs of nodes until a violation.
pub(crate) struct ListedSteps {
    pub steps: Vec<ExplanationStep>,
    /// The number of timed inputs that are neither shown nor counted by a step.
    pub other_inputs: usize,
}

/// Lists the steps of a run until a violation. After the last one, or if the run has
/// none, it lists the timed inputs, together with the heuristically `selected` steps.
pub(crate) fn list_inputs(
    selected: Vec<ExplanationStep>,
    violation: &ViolationReport,
    selection: &Selection<'_>,
    renderer: &Renderer<'_>,
) -> ListedSteps {
    let mut steps = Vec::new();
    // The number of the event at which the steps end and the timed inputs begin.
    let mut end = 0;
    let mut has_timed_part = true;

    if let Some(played) = &renderer.run.overview.played.steps {
        let recovery = recovery_phase(renderer);
        end = recovery.map_or(u64::MAX, |event| event.number);
        let listing = Listing { steps: played, end, selection, renderer };
        steps = folding::fold_routine_steps(&listing, &selected);
        if let Some(last) = steps.last_mut() {
            add_panic(last, violation, renderer);
        }

        // The list goes on into the recovery phase only if the violation happens there.
        let recovery = recovery.filter(|event| {
            event.at < renderer.end || decisive_event(&violation.found) > Some(end)
        });
        has_timed_part = recovery.is_some();
        if let Some(event) = recovery {
            let action = "the list ends, and from now on messages and timers come in time".into();
            let step = ExplanationStep::listed(event.at, StepSource::Event, action, Vec::new());
            steps.push(ExplanationStep { events: vec![event.number], ..step });
        }
    }

    let mut later = ListedSteps { steps: Vec::new(), other_inputs: 0 };
    if has_timed_part {
        later = timed::inputs(end, violation, &selected, selection, renderer);
    }

    // Add the selected steps that the list does not cover.
    let last_time = steps.last().map_or(Instant::ZERO, |step| step.at);
    let is_later = |step: &ExplanationStep| match step.events.first() {
        Some(&event) => event > end,
        None => step.at >= last_time,
    };
    // A finding that is later than its decisive event has no event, but may be listed already.
    let is_listed = |step: &ExplanationStep| {
        let sentence = step.sentence();
        step.events.is_empty() && steps.iter().any(|listed| listed.effects.contains(&sentence))
    };
    for mut step in selected.into_iter().filter(|step| is_later(step) && !is_listed(step)) {
        timed::add_changes_of_action(&mut step, renderer);
        later.steps.push(step);
    }
    step::sort(&mut later.steps);

    steps.extend(later.steps);
    ListedSteps { steps, ..later }
}

/// Lists the steps of a stepped run without a violation, and then the `selected` steps that end
/// after the list.
pub(crate) fn list_passed_steps(
    played: &[PlayedStep],
    mut selected: Vec<ExplanationStep>,
    selection: &Selection<'_>,
    renderer: &Renderer<'_>,
) -> Vec<ExplanationStep> {
    let end = recovery_phase(renderer).map_or(u64::MAX, |event| event.number);
    let listing = Listing { steps: played, end, selection, renderer };
    let mut steps = folding::fold_routine_steps(&listing, &selected);

    selected.retain(|step| step.events.iter().any(|event| *event > end));
    steps.extend(selected);
    steps
}

/// The event with which the recovery phase begins, and a list of steps ends.
fn recovery_phase<'a>(renderer: &Renderer<'a>) -> Option<&'a Event> {
    let trace = renderer.words.index().events();
    trace.iter().find(|event| event.fact == Fact::PhaseBegan(Stage::Recovery))
}

/// Adds the panic of a handler, or of deferred work, to the effects of the step in which it
/// happens.
fn add_panic(step: &mut ExplanationStep, violation: &ViolationReport, renderer: &Renderer<'_>) {
    // The dump of a panic has the number of the event that the node was handling.
    let input = violation.found.dump.as_ref().and_then(|dump| dump.input);
    let input = input.filter(|input| *input <= step.last_event);
    let Some(input) = input.and_then(|input| renderer.words.index().event(input)) else { return };

    step.effects.push(if input.fact.is_deferred_work() {
        format!("{}, and panics", renderer.sentence(input))
    } else {
        "the handler panics".to_owned()
    });
}

/// Describes the steps of a stepped run. A step's position counts from 0, and its number from 1.
struct Listing<'a> {
    steps: &'a [PlayedStep],
    /// The number of the first event after the last step.
    end: u64,
    selection: &'a Selection<'a>,
    renderer: &'a Renderer<'a>,
}

impl<'a> Listing<'a> {
    /// Describes the step at this position: its input, such as a delivery, and then its effects,
    /// which are changes of the node's state, notable events, and the objections of checkers.
    fn step(&self, position: usize) -> ExplanationStep {
        let step = &self.steps[position].step;
        let events = self.events_of(position);
        let mut candidates =
            self.direct_events(position).filter(|event| is_main_event(step, event));
        let main = match step {
            // Of several ticks, the last one has the effect. Of several losses, it is the newest.
            Step::Timer { .. } | Step::Lose(_) => candidates.next_back(),
            _ => candidates.next(),
        };

        let end = self.first_event(position + 1);
        let period = self.steps[position].first_event..end;
        let changes = step.node().and_then(|node| self.renderer.state_changes(node, period));
        // The action of a step that loses a group of messages covers all its events already.
        let is_effect =
            |event: &&Event| Some(*event) != main && !matches!(step, Step::Lose(Some(_)));
        let mut effects = describe_effects(changes, events.iter().filter(is_effect), self.renderer);
        let source = self.add_findings(position, &mut effects);

        let at = main.map_or(self.steps[position].at, |event| event.at);
        let mut listed = ExplanationStep::listed(at, source, self.action(position, main), effects);
        listed.node = step.node();
        listed.last_event = self.trace_before(position + 1).last().map_or(0, |event| event.number);

        let is_shown = |event: &&Event| {
            Some(*event) == main || is_invocation(event) || self.renderer.is_lost_message(event)
        };
        listed.events = events.iter().filter(is_shown).map(|event| event.number).collect();
        listed
    }

    /// A timer step may fire several timers, and its action names only the last. This is a remark
    /// on the earlier firings; empty if there are none.
    fn earlier_firings(&self, position: usize) -> String {
        let mut names = Vec::new();
        for event in self.direct_events(position) {
            if matches!(event.fact, Fact::TimerFired { .. }) {
                names.push(self.renderer.sentence(event).subject);
            }
        }
        let Some(last) = names.last().cloned() else { return String::new() };

        // Count the firings of the last timer, and keep each other timer's name once.
        let count = names.iter().filter(|name| **name == last).count();
        let mut named = SortedSet::new();
        names.retain(|name| *name != last && named.insert(name.clone()));
        match (count, names.is_empty()) {
            (1, true) => String::new(),
            (1, false) => format!(" (after {})", join_list(names)),
            (_, true) => format!(" ({count} times in a row until now)"),
            (_, false) => format!(" ({count} times until now, besides {})", join_list(names)),
        }
    }

    /// Describes the input of a step, without its effects. `main` is the event of that input, such
    /// as the arrival of the message or the firing of the timer.
    fn action(&self, position: usize, main: Option<&Event>) -> String {
        let words = self.renderer.words;
        let sentence =
            main.map(|event| self.renderer.sentence(event).to_string()).unwrap_or_default();

        match self.steps[position].step {
            Step::Deliver(_) => match main.and_then(|arrival| self.describe_origin(arrival)) {
                Some(origin) => format!("{sentence} ({origin})"),
                None => sentence,
            },
            Step::Timer { .. } => sentence + &self.earlier_firings(position),
            Step::Request { to, .. } | Step::Reconfigure { to, .. } => {
                match self.events_of(position).iter().find(|event| is_invocation(event)) {
                    Some(begin) => {
                        format!("{} at {}", self.renderer.invocation(begin), words.node(to))
                    }
                    None => sentence,
                }
            }
            Step::Action { node, action } => {
                format!("{} takes the action {}", words.node(node), readable(action, words))
            }
            Step::Retry { client, to } => {
                format!("c{client} repeats its request at {}", words.node(to))
            }
            Step::Restart { node, after_disk_waits, .. } => {
                let stops = main.map(|stop| words.sentence(stop).clause).unwrap_or_default();
                let moment = if after_disk_waits.is_some() {
                    self.describe_interruption(node, position)
                } else {
                    None
                };
                format!("{} {stops}{} and restarts", words.node(node), moment.unwrap_or_default())
            }
            Step::Stall { node, ref work } => match &**work {
                SYNC_WORK => format!("the background fsyncs of {} stall", words.node(node)),
                _ => format!("the deferred {work} of {} stalls", words.node(node)),
            },
            Step::Resume { node, ref work, is_once } => match (&**work, is_once) {
                (SYNC_WORK, true) => format!("the oldest fsync of {} ends", words.node(node)),
                (SYNC_WORK, false) => format!("the fsyncs of {} go on", words.node(node)),
                (_, true) => format!("{} runs its deferred {work} once", words.node(node)),
                (_, false) => format!("the deferred {work} of {} goes on", words.node(node)),
            },
            Step::Lose(group) => match (group, main, self.events_of(position).len()) {
                (_, None, _) => "no message is in flight".to_owned(),
                (None, ..) => format!("all messages in flight are lost: {sentence}"),
                (_, Some(loss), count) => {
                    let origin = step_phrase(self.step_number_of(loss.cause));
                    let earlier = count_of(count as u64 - 1, "earlier one");
                    match count {
                        1 => format!("{sentence} (sent {origin})"),
                        _ => format!("{sentence} (sent {origin}), with {earlier} of its kind"),
                    }
                }
            },
            Step::Reconnect([one, other]) => format!(
                "the connection between {} and {} loses what is in flight, and is reopened",
                words.node(one),
                words.node(other)
            ),
            Step::Wait(length) => format!("{} pass", format_duration(length)),
        }
    }

    /// Says when a message was sent, and whether it is a copy, stale or overtaken. `None` for an
    /// ordinary message from the step before.
    fn describe_origin(&self, arrival: &Event) -> Option<String> {
        let words = self.renderer.words;
        let sent = words.index().event(arrival.cause)?;
        let Fact::Delivered { from, number, .. } = arrival.fact else { return None };

        let earlier = words.index().before(arrival.number);
        // The sequence number of a delivery on the same link. An equal number is the same message,
        // and a greater one was sent later.
        let number_on_link = |event: &Event| match event.fact {
            Fact::Delivered { from: sender, number, .. }
                if sender == from && event.node == arrival.node =>
            {
                Some(number)
            }
            _ => None,
        };
        if let Some(first) = earlier.iter().find(|event| number_on_link(event) == Some(number)) {
            let step = self.step_number_of(first.number);
            return Some(format!("a copy: it first arrived in step {step}"));
        }

        let sent_in = self.step_number_of(sent.number);
        let arrives_in = self.step_number_of(arrival.number);
        let is_delayed = sent_in + 1 < arrives_in;
        let origin = format!("sent {}", step_phrase(sent_in));

        // A delayed message is stale if its receiver is in a newer generation (term) than its
        // sender was. Nodes of different kinds may count different things, so skip those.
        let cluster = &self.renderer.run.overview.cluster;
        if cluster.kind_of(sent.node?) == cluster.kind_of(arrival.node?)
            && let Some(old) = self.generation_after(sent.node?, sent_in)
            && self.generation_after(arrival.node?, arrives_in - 1) > Some(old)
            && is_delayed
        {
            return Some(format!("stale: {origin}, in {}", words.generation(old)));
        }

        let is_restart =
            |event: &Event| event.node == sent.node && matches!(event.fact, Fact::Stopped(_));
        if earlier.iter().any(|event| event.number > sent.number && is_restart(event)) {
            return Some(format!("stale: {origin}, before its sender restarted"));
        }

        if let Some(newer) = earlier.iter().find(|event| number_on_link(event) > Some(number)) {
            return Some(format!(
                "{origin}, overtaken in step {}",
                self.step_number_of(newer.number)
            ));
        }
        is_delayed.then_some(origin)
    }

    /// If a restart interrupts the node's previous step, says how far its disk had got by then.
    fn describe_interruption(&self, node: NodeId, position: usize) -> Option<String> {
        let previous = position.checked_sub(1)?;
        if self.steps[previous].step.node() != Some(node) {
            return None;
        }

        let of_node = self.events_of(previous).iter().filter(|event| event.node == Some(node));
        let done = of_node.filter(|event| matches!(event.fact, Fact::Disk { .. }));
        let done: Vec<String> = done.map(|event| self.renderer.sentence(event).clause).collect();
        // `position` counts from 0, so it is also the number of the previous step.
        Some(match &done[done.len().saturating_sub(EFFECTS_MAX)..] {
            [] => format!(" inside step {position}, before any disk operation completes,"),
            last => format!(" inside step {position}, right after it {},", last.join(" and ")),
        })
    }

    /// Adds the evidence and the findings of checkers to a step's effects. Returns the first
    /// checker with a finding as the step's source.
    fn add_findings(&self, position: usize, effects: &mut Vec<String>) -> StepSource {
        let words = self.renderer.words;
        let is_in_step = |event: Option<u64>| {
            event.is_some_and(|number| {
                number < self.end && self.step_number_of(number) == position + 1
            })
        };
        for (evidence, _) in
            self.selection.evidence.iter().filter(|(fact, _)| is_in_step(fact.event))
        {
            effects.push(match &evidence.observation {
                Observation::Breaks(name) => format!("`{name}` is false"),
                _ => ExplanationStep::of_evidence(words, evidence, self.renderer.end).sentence(),
            });
        }

        let findings =
            self.selection.findings.iter().filter(|(_, found)| is_in_step(decisive_event(found)));
        effects.extend(findings.clone().map(|(_, found)| words.resolve(&found.message)));
        let mut checkers = findings.map(|(property, _)| StepSource::Checker(property.name));
        checkers.next().unwrap_or(StepSource::Event)
    }

    /// The generation (in Raft, the term) that a node has last reported after this many steps.
    fn generation_after(&self, node: NodeId, steps: usize) -> Option<Generation> {
        // A message does not say to which group it belongs.
        if self.renderer.words.index().has_groups() {
            return None;
        }

        self.trace_before(steps).iter().rev().find_map(|event| match event.claim() {
            Some((by, Claim::Role { generation, .. })) if by == node => Some(*generation),
            _ => None,
        })
    }

    /// The number of the step in which an event happens, or 0 before the first step.
    fn step_number_of(&self, event: u64) -> usize {
        self.steps.partition_point(|step| step.first_event <= event)
    }

    fn first_event(&self, position: usize) -> u64 {
        self.steps.get(position).map_or(self.end, |step| step.first_event)
    }

    fn trace_before(&self, position: usize) -> &'a [Event] {
        self.renderer.run.recording.events_before(self.first_event(position))
    }

    /// The events of a step, without the deferred work that has followed a timer by itself.
    fn direct_events(&self, position: usize) -> impl DoubleEndedIterator<Item = &'a Event> {
        let is_timer = matches!(self.steps[position].step, Step::Timer { .. });
        let is_work = |event: &Event| event.fact.is_deferred_work();
        self.events_of(position).iter().filter(move |event| !(is_timer && is_work(event)))
    }

    fn events_of(&self, position: usize) -> &'a [Event] {
        &self.trace_before(position + 1)[self.trace_before(position).len()..]
    }
}

/// The step with this number, as the end of a phrase. Number 0 is the start of the nodes.
fn step_phrase(number: usize) -> String {
    if number == 0 { "at the start".to_owned() } else { format!("in step {number}") }
}

/// Describes the effects of an input: the fields that it has changed, if the run shows them, and
/// the notable ones of its events.
fn describe_effects<'a>(
    changes: Option<Vec<String>>,
    events: impl Iterator<Item = &'a Event>,
    renderer: &Renderer<'_>,
) -> Vec<String> {
    let shows_state = changes.is_some();
    let mut notable: Vec<&Event> = events
        .filter(|event| is_notable(event, shows_state) || renderer.is_lost_message(event))
        .collect();
    let mut effects = changes.unwrap_or_default();

    let lost_kind = |event: &&Event| match event.fact {
        Fact::Lost { kind, .. } => Some(kind),
        _ => None,
    };
    let lost: Vec<&str> = notable.iter().filter_map(lost_kind).collect();
    if lost.len() > LOSSES_MAX {
        notable.retain(|event| lost_kind(event).is_none());
        let kinds: SortedSet<String> = lost.iter().map(ToString::to_string).collect();
        let kinds = kinds.into_iter().collect();
        effects.push(format!("{} messages are lost ({})", lost.len(), join_list(kinds)));
    }

    let more = notable.split_off(notable.len().min(EFFECTS_MAX)).len();
    effects.extend(notable.iter().map(|event| renderer.effect(event)));
    if more > 0 {
        effects.push(format!("and {more} more"));
    }
    effects
}

/// Whether an event is of the kind that a step asks for, such as the firing of its timer.
const fn is_main_event(step: &Step, event: &Event) -> bool {
    match step {
        Step::Timer { .. } => matches!(event.fact, Fact::TimerFired { .. }),
        Step::Restart { .. } => matches!(event.fact, Fact::Stopped(_)),
        Step::Action { .. } => matches!(event.fact, Fact::FaultBegan { .. }),
        Step::Resume { .. } => matches!(event.fact, Fact::TimerFired { .. } | Fact::Disk { .. }),
        Step::Stall { .. } | Step::Wait(_) | Step::Reconnect(_) => false,
        _ => matches!(event.fact, Fact::Delivered { .. } | Fact::Lost { .. }),
    }
}

/// Whether an event delivers a message that a node has sent to itself.
fn is_from_itself(event: &Event) -> bool {
    matches!(event.fact, Fact::Delivered { from, .. } if event.node == Some(NodeId(from.0)))
}

/// Whether an event is an `Up` or a `Down` of an ordered link.
fn is_link_change(event: &Event) -> bool {
    matches!(event.fact, Fact::Delivered { kind: HELLO, .. } | Fact::LinkDown { .. })
}

fn is_invocation(event: &Event) -> bool {
    matches!(&event.fact, Fact::History(line) if line.phase == Phase::Invoke)
}

/// Whether an event is worth listing among the effects of its step. `shows_state` says that the
/// node's changed fields are listed too. Its claims, such as "appended", mostly repeat those.
fn is_notable(event: &Event, shows_state: bool) -> bool {
    match &event.fact {
        Fact::History(line) => line.phase == Phase::Ok || line.phase == Phase::Fail,
        Fact::Note(note) => {
            !note.text.is_empty() && !matches!(note.kind, NoteKind::State | NoteKind::Routine)
        }
        Fact::DiskLost { lost, torn, changes, .. } => lost + torn + changes > 0,
        _ if is_link_change(event) => true,
        // A message to oneself needs no step, but explains the changes of the step that sent it.
        Fact::Delivered { .. } => is_from_itself(event),
        Fact::Stopped(stop) => matches!(stop, Stop::Exit(_)),
        Fact::Claimed(Claim::Role { role: Role::Leader, .. }) => true,
        Fact::Claimed(Claim::Durable { .. } | Claim::Gauge { .. }) => false,
        Fact::Claimed(_) => !shows_state,
        _ => false,
    }
}
