//! The explanations of two compared runs. An event that happens in both is in both explanations or
//! in neither, so that it does not look like a difference.

use elara_base::node::note::NoteKind;
use elara_base::primitives::sorted::SortedSet;
use elara_base::primitives::time::Instant;
use elara_base::trace::{Event, Fact};
use elara_checkers::Severity;
use elara_run::report::RunReport;
use elara_scenario::Scenario;

use crate::listing::{list_passed_steps, timed};
use crate::render::Renderer;
use crate::selection::Selection;
use crate::{Explanation, Relevance, describe_ablations, step};

/// The number of nodes that are shown receiving an announcement which the failed run has lost.
const LEARNERS_MAX: usize = 6;

/// The explanations of two runs, each of which must have its trace. If only one of them has a
/// violation, the explanation of the other one shows how the same operations ended there.
#[must_use]
pub fn side_by_side(runs: [(&Scenario, &RunReport); 2]) -> [Explanation; 2] {
    let failures = runs.map(|(scenario, run)| Explanation::of_first(scenario, run));
    let explanations = [0, 1].map(|side| {
        let (scenario, run) = runs[side];
        let (_, other_run) = runs[1 - side];
        let failed = failures[1 - side].as_ref().map(|explanation| (other_run, explanation));
        failures[side].clone().unwrap_or_else(|| without_violation(scenario, run, failed))
    });

    let [(_, left_run), (_, right_run)] = runs;
    let [left, right] = &explanations;
    [
        with_shared_events(left_run, left, right_run, right),
        with_shared_events(right_run, right, left_run, left),
    ]
}

/// The same event in another run, if it happens there at the same time.
fn same_event_in<'a>(event: &Event, other: &'a RunReport) -> Option<&'a Event> {
    let trace = &other.recording.trace;
    let later = trace[trace.partition_point(|other| other.at < event.at)..].iter();
    let mut simultaneous = later.take_while(|other| other.at == event.at);
    simultaneous.find(|other| {
        (other.node, other.group, &other.fact) == (event.node, event.group, &event.fact)
    })
}

/// The events that the steps of an explanation are about. Steps that are flagged as wrong do not
/// count, and neither do the events that a step only mentions.
fn shown_events<'a>(run: &'a RunReport, explanation: &Explanation) -> Vec<&'a Event> {
    let mut shown = Vec::new();
    for step in explanation.steps.iter().filter(|step| !step.is_wrong()) {
        let events = step.events.iter().filter_map(|number| run.recording.event(*number));
        for (position, event) in events.enumerate() {
            // A step also lists the end of its operation, or the sending of its lost message.
            let is_picked = match event.fact {
                Fact::History(_) => position == 0,
                Fact::Sent { .. } => step.events.len() == 1,
                _ => true,
            };
            if is_picked {
                shown.push(event);
            }
        }
    }
    shown
}

/// Adds the events of the other explanation that happen in this run too.
fn with_shared_events(
    run: &RunReport,
    explanation: &Explanation,
    other_run: &RunReport,
    other: &Explanation,
) -> Explanation {
    let words = &run.words();
    let mut selection = Selection::until(run, words, explanation.at);
    // A step of a list stands for all events up to its last one.
    let is_new = |event: &&Event| {
        let mut steps = explanation.steps.iter().flat_map(|step| step.folded.iter().chain([step]));
        steps.all(|step| event.number > step.last_event && !step.events.contains(&event.number))
    };
    let shared =
        shown_events(other_run, other).into_iter().filter_map(|event| same_event_in(event, run));
    selection.pick(shared.filter(is_new), Relevance::Nearby);

    let renderer = Renderer::new(run, words, other.at);
    let mut explanation = explanation.clone();
    let mut added = step::of_selection(&selection, &renderer);

    // If the other run shows the effects of an input, this one must too.
    let steps = explanation.steps.iter().chain(&added);
    let shown = steps.flat_map(|step| step.events.iter().copied()).collect();
    for step in &mut added {
        if other.lists_inputs
            && let Some(input) = step.events.first().and_then(|number| run.recording.event(*number))
            && matches!(input.fact, Fact::Delivered { .. } | Fact::TimerFired { .. })
        {
            step.effects = timed::effects(input, &shown, &renderer);
        }
    }

    explanation.steps.extend(added);
    step::sort(&mut explanation.steps);
    explanation
}

/// Explains a run without a violation. `failed` is the other run and its explanation, if that run
/// has a violation. This explanation then stops at that violation, or when its operations have
/// ended here. Otherwise it covers the whole run.
fn without_violation(
    scenario: &Scenario,
    run: &RunReport,
    failed: Option<(&RunReport, &Explanation)>,
) -> Explanation {
    let words = &run.words();
    let failure_events =
        failed.map(|(other, explanation)| shown_events(other, explanation)).unwrap_or_default();

    // Find the same operations in this run. After the runs have diverged, an equal request id may
    // stand for another operation, so compare the client and the operation too.
    let mut operations = Vec::new();
    for event in &failure_events {
        if let Fact::History(line) = &event.fact
            && let Some(same_operation) = words.index().operation(line.request)
            && same_operation.invoked.client == line.client
            && same_operation.invoked.operation == line.operation
        {
            operations.push(same_operation);
        }
    }

    let mut end = Instant::from_nanos(run.virtual_ns);
    if let Some((other, explanation)) = failed {
        let end_times =
            operations.iter().map(|operation| operation.ended().unwrap_or(operation.invoked).at);
        let last = end_times.max();
        // If the other run has only missed a deadline, its violation comes long after the answer
        // in this run. So stop at that answer.
        let only_missed_deadline =
            other.violations.iter().all(|found| found.severity() == Severity::NoAnswer);
        end = end.min(match last {
            Some(last) if only_missed_deadline => last,
            Some(last) => last.max(explanation.at),
            None => explanation.at,
        });
    }

    let mut selection = Selection::until(run, words, end);
    selection.pick_for_passed_run(&operations);

    // If the failure shows an announcement, show the nodes that learn it in this run, once each.
    let mut informed = SortedSet::new();
    let learners = words.index().notes().iter().copied().filter(|event| {
        matches!(&event.fact, Fact::Note(note) if matches!(note.kind, NoteKind::Knows(_)))
            && failure_events.iter().any(|other| other.fact == event.fact)
            && informed.insert(event.node)
    });
    selection.pick(learners.take(LEARNERS_MAX), Relevance::Context);

    // Drop the events that happen in both runs. `with_shared_events` adds back those that the
    // failure's explanation shows.
    if let Some((other, _)) = failed {
        selection.events.retain(|_, (event, _)| same_event_in(event, other).is_none());
    }

    let versioned = failed.map_or(&[][..], |(_, explanation)| &explanation.versioned);
    let renderer = Renderer { versioned, ..Renderer::new(run, words, end) };
    let mut steps = step::of_selection(&selection, &renderer);
    steps.retain(|step| !step.is_wrong());
    if failed.is_some()
        && let Some(played) = &run.overview.played.steps
    {
        steps = list_passed_steps(played, steps, &selection, &renderer);
    }
    let at = steps.last().map_or(end, |last| last.at.max(end));
    Explanation { at, off: describe_ablations(scenario, run), steps, ..Explanation::default() }
}
