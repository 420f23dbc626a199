//! Lists the messages and timers that have come at their own times: those of a timed run, and those
//! after the last step of a list.
//!
//! ```text
//!   9. 1.05 s: n2 receives Heartbeat { round: 4 } from n1 (and 99 more of its kind until 11 s)
//! ```
//!
//! Such a run repeats itself. So the first input of each kind stands for the later ones, until
//! something happens that may change their meaning, such as a fault.

use std::ops::RangeInclusive;

use elara_base::primitives::ids::NodeId;
use elara_base::primitives::sorted::{SortedMap, SortedSet};
use elara_base::primitives::time::Instant;
use elara_base::trace::{Event, Fact, FaultKind, Milestone, Stage};
use elara_base::words::{format_duration, with_thousands_separators};
use elara_run::report::ViolationReport;

use crate::listing::{ListedSteps, describe_effects, is_from_itself, is_link_change};
use crate::render::Renderer;
use crate::selection::{Selection, decisive_event, is_election};
use crate::step::{ExplanationStep, StepSource};

/// The number of inputs that are shown.
const INPUTS_MAX: usize = 24;
/// The number of inputs before the violation that are shown one by one.
const LAST_INPUTS: usize = 6;
/// A timer that fires more often than this without a message is a tick.
const SILENT_TIMERS_MAX: usize = 4;
/// The number of events after an input among which its effects are looked for.
const EFFECT_EVENTS_MAX: usize = 500;

/// Inputs with an equal `InputKind` can share one step.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
struct InputKind<'a> {
    node: NodeId,
    /// The other end of a message.
    peer: Option<u32>,
    name: &'a str,
    is_lost: bool,
}

/// Whether the input at this position is shown even if an earlier one is like it.
type NeedsOwnStep<'a> = &'a dyn Fn(usize) -> bool;

/// An input, and the later ones for which it stands.
struct InputGroup<'a> {
    first: &'a Event,
    repetitions: u64,
    until: Instant,
}

/// Describes the inputs after the event numbered `start` and until a violation. It leaves out those
/// that the `selected` steps show already.
pub(super) fn inputs(
    start: u64,
    violation: &ViolationReport,
    selected: &[ExplanationStep],
    selection: &Selection<'_>,
    renderer: &Renderer<'_>,
) -> ListedSteps {
    // Stuck nodes only repeat themselves, so their last inputs are not shown one by one.
    let (end, last_inputs) = match decisive_event(&violation.found) {
        _ if violation.property.is_liveness() => (selection.last, 0),
        decisive => (decisive.unwrap_or(selection.last), LAST_INPUTS),
    };
    let events = renderer.words.index().after(start);
    let events = &events[..events.partition_point(|event| event.number <= end)];

    let is_sent = |event: &&Event| matches!(event.fact, Fact::Sent { .. });
    let sending_inputs: SortedSet<u64> =
        events.iter().filter(is_sent).map(|sent| sent.cause).collect();
    let shown: SortedSet<u64> = selected.iter().flat_map(|step| step.events.clone()).collect();
    let mut inputs: Vec<(&Event, InputKind<'_>)> = events
        .iter()
        .filter(|event| !shown.contains(&event.number))
        .filter_map(|event| Some((event, kind_of(event, renderer)?)))
        .collect();
    drop_silent_ticks(&mut inputs, &sending_inputs, renderer);
    // Each pair of nodes has links, so only those changes are shown on which a node acts.
    let is_quiet_link = |event: &Event| {
        is_link_change(event) && !sending_inputs.contains(&event.number) && event.number + 1 < end
    };
    inputs.retain(|&input| {
        !(is_from_itself(input.0) || is_quiet_link(input.0)) || has_changed_state(input, renderer)
    });

    let numbers = |is_wanted: fn(&Event) -> bool| -> Vec<u64> {
        events.iter().filter(|event| is_wanted(event)).map(|event| event.number).collect()
    };
    let turning_points = numbers(is_turning_point);
    let first_of_last = inputs.len().saturating_sub(last_inputs);
    let is_among_last = |position| position >= first_of_last;
    let changes_state = |position: usize| has_changed_state(inputs[position], renderer);

    // Each attempt groups more inputs than the one before it. It has the events at which all groups
    // start anew, and a test for the inputs that must not join an earlier one.
    let attempts: [(&[u64], NeedsOwnStep<'_>); 4] = [
        (&[], &|_| true),
        (&turning_points, &|position| is_among_last(position) || changes_state(position)),
        (&turning_points, &is_among_last),
        (&numbers(is_recovery), &is_among_last),
    ];
    let mut groups = Vec::new();
    for (starts, needs_own_step) in attempts {
        groups = group_inputs(&inputs, starts, needs_own_step);
        if groups.len() <= INPUTS_MAX {
            break;
        }
    }

    // If there are still too many groups, drop the earliest ones, and only count their inputs.
    let left_out = groups.drain(..groups.len().saturating_sub(INPUTS_MAX));
    let other_inputs = left_out.map(|group| 1 + group.repetitions as usize).sum();

    let mut steps: Vec<_> = groups.iter().map(|group| step(group, &shown, renderer)).collect();
    // The receivers of a broadcast often do the same.
    steps.dedup_by(|next, step| step.try_merge(next, renderer.words));
    if !violation.property.is_liveness() {
        steps.extend(late_work(start..=end, renderer));
    }
    ListedSteps { steps, other_inputs }
}

/// Describes the work that a node has deferred during these events, and that runs only after them.
fn late_work(period: RangeInclusive<u64>, renderer: &Renderer<'_>) -> Vec<ExplanationStep> {
    let index = renderer.words.index();
    let is_late = |work: &&Event| work.fact.is_deferred_work() && period.contains(&work.cause);

    let mut steps = Vec::new();
    for work in index.after(*period.end()).iter().filter(is_late) {
        // Work that was deferred at the time of the violation cannot have run before it.
        let deferral = index.event(work.cause).filter(|deferral| deferral.at < renderer.end);
        let Some(deferral) = deferral else { continue };

        let subject = renderer.sentence(work).subject;
        let delay = format_duration(work.at.since(deferral.at));
        let action = format!("{subject} is delayed by {delay}");
        let step = ExplanationStep::listed(deferral.at, StepSource::Event, action, Vec::new());
        steps.push(ExplanationStep { node: work.node, ..step });
    }
    steps
}

/// If a selected step is an action of the scenario, adds the fields that it has changed.
pub(super) fn add_changes_of_action(step: &mut ExplanationStep, renderer: &Renderer<'_>) {
    // A checker's step about the same event follows the step of the action.
    if step.source != StepSource::Event {
        return;
    }

    let Some(&number) = step.events.first() else { return };
    let Some(Fact::FaultBegan { index, kind: FaultKind::Action }) =
        renderer.words.index().event(number).map(|event| &event.fact)
    else {
        return;
    };

    let span = renderer.run.overview.faults.iter().find(|span| span.index == *index);
    let node = span.and_then(|span| span.nodes.first());
    let changes = node.and_then(|node| renderer.state_changes(*node, number..number + 1));
    step.effects.extend(changes.unwrap_or_default());
}

fn has_changed_state((input, kind): (&Event, InputKind<'_>), renderer: &Renderer<'_>) -> bool {
    let states = renderer.states_around(kind.node, input.number..input.number + 1);
    !kind.is_lost && states.is_some_and(|[before, after]| before != after)
}

/// Removes the timers that have sent nothing, except for rare ones that have changed the state,
/// such as an expiry. `sending_inputs` has the numbers of the events that have caused a send.
fn drop_silent_ticks(
    inputs: &mut Vec<(&Event, InputKind<'_>)>,
    sending_inputs: &SortedSet<u64>,
    renderer: &Renderer<'_>,
) {
    let is_silent = |event: &Event| {
        matches!(event.fact, Fact::TimerFired { .. }) && !sending_inputs.contains(&event.number)
    };
    let mut counts: SortedMap<InputKind<'_>, usize> = SortedMap::new();
    for (_, kind) in inputs.iter().filter(|(event, _)| is_silent(event)) {
        *counts.entry(*kind).or_default() += 1;
    }

    inputs.retain(|&(event, kind)| {
        !is_silent(event)
            || (counts[&kind] <= SILENT_TIMERS_MAX && has_changed_state((event, kind), renderer))
    });
}

/// The kind of an event, if it is a message of a node, a change of a link, a timer, or an action of
/// the load.
fn kind_of<'a>(event: &Event, renderer: &Renderer<'a>) -> Option<InputKind<'a>> {
    let node = event.node?;
    let plain = InputKind { node, peer: None, name: "", is_lost: false };
    match event.fact {
        Fact::Delivered { from, kind, .. }
            if renderer.is_between_nodes(event)
                || is_from_itself(event)
                || is_link_change(event) =>
        {
            Some(InputKind { peer: Some(from.0), name: kind, ..plain })
        }
        Fact::Lost { to, kind, .. } if renderer.is_between_nodes(event) => {
            Some(InputKind { peer: Some(to.0), name: kind, is_lost: true, node })
        }
        Fact::LinkDown { peer } => Some(InputKind { peer: Some(peer.0), ..plain }),
        Fact::TimerFired { .. } => {
            // A timer's name is the first word of its `Debug` text.
            let text = renderer.run.recording.texts.get(&event.number)?;
            Some(InputKind { name: text.split(['(', ' ']).next()?, ..plain })
        }
        Fact::Acted(action) => Some(InputKind { name: action.split(['(', ' ']).next()?, ..plain }),
        _ => None,
    }
}

fn is_recovery(event: &Event) -> bool {
    event.fact == Fact::PhaseBegan(Stage::Recovery)
}

/// Whether the same inputs may mean something else after this event.
fn is_turning_point(event: &Event) -> bool {
    is_recovery(event)
        || is_election(event)
        || matches!(event.fact, Fact::Recovery(Milestone::LoadBegan | Milestone::LoadEnded))
        || matches!(event.fact, Fact::FaultBegan { .. } | Fact::FaultEnded { .. })
}

/// Groups the inputs of each kind. `starts` has the numbers of the events that divide the run into
/// periods, and no group spans two periods.
fn group_inputs<'a>(
    inputs: &[(&'a Event, InputKind<'_>)],
    starts: &[u64],
    needs_own_step: NeedsOwnStep<'_>,
) -> Vec<InputGroup<'a>> {
    let mut groups: Vec<InputGroup<'a>> = Vec::new();
    let mut latest: SortedMap<_, usize> = SortedMap::new();
    for (position, &(event, kind)) in inputs.iter().enumerate() {
        let key = (starts.partition_point(|start| *start <= event.number), kind);
        if !needs_own_step(position)
            && let Some(&group) = latest.get(&key)
        {
            groups[group].repetitions += 1;
            groups[group].until = event.at;
        } else {
            latest.insert(key, groups.len());
            groups.push(InputGroup { first: event, repetitions: 0, until: event.at });
        }
    }
    groups
}

/// Describes the first input of a group, with those of its effects that are not `shown` already.
fn step(
    group: &InputGroup<'_>,
    shown: &SortedSet<u64>,
    renderer: &Renderer<'_>,
) -> ExplanationStep {
    let &InputGroup { first: input, repetitions, until } = group;
    let mut sentence = renderer.sentence(input);
    if repetitions > 0 {
        let until = format_duration(until.since(Instant::ZERO));
        let count = with_thousands_separators(repetitions);
        let end =
            if sentence.detail.is_empty() { &mut sentence.clause } else { &mut sentence.detail };
        let is_timer = matches!(input.fact, Fact::TimerFired { .. });
        let like_it = if is_timer { "with an effect" } else { "of its kind" };
        *end = format!("{end} (and {count} more {like_it} until {until})");
    }

    ExplanationStep {
        node: input.node,
        events: vec![input.number],
        effects: effects(input, shown, renderer),
        repeats: repetitions > 0,
        ..ExplanationStep::new(input.at, StepSource::Event, sentence)
    }
}

/// The changes and the events that an input has caused, without the events that are `shown`
/// elsewhere.
pub(crate) fn effects(
    input: &Event,
    shown: &SortedSet<u64>,
    renderer: &Renderer<'_>,
) -> Vec<String> {
    let Some(node) = input.node else { return Vec::new() };
    if renderer.is_lost_message(input) {
        return Vec::new();
    }

    let later = renderer.words.index().after(input.number).iter().take(EFFECT_EVENTS_MAX);
    let caused = later
        .filter(|event| event.cause == input.number && event.node == Some(node))
        .filter(|event| !shown.contains(&event.number));
    let changes = renderer.state_changes(node, input.number..input.number + 1);
    describe_effects(changes, caused, renderer)
}
