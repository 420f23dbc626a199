//! The explanations of two compared runs. An event that happens in both is in both explanations or
//! in neither, so that it does not look like a difference.

use elara_base::primitives::sorted::SortedSet;
use elara_base::primitives::time::Instant;
use elara_run::report::{Event, Fact, NoteKind, RunReport, Severity};
use elara_scenario::Scenario;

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
        let failed = failures[1 - side].as_ref().map(|explanation| (runs[1 - side].1, explanation));
        failures[side].clone().unwrap_or_else(|| without_violation(runs[side], failed))
    });
    [0, 1].map(|side| {
        with_twins(&explanations[side], runs[side].1, (runs[1 - side].1, &explanations[1 - side]))
    })
}

/// The same event in another run, if it happens there at the same time.
fn twin<'a>(event: &Event, other: &'a RunReport) -> Option<&'a Event> {
    let trace = &other.recording.trace;
    let later = trace[trace.partition_point(|other| other.at < event.at)..].iter();
    let mut simultaneous = later.take_while(|other| other.at == event.at);
    simultaneous.find(|other| {
        (other.node, other.group, &other.fact) == (event.node, event.group, &event.fact)
    })
}

/// The events that have been picked for the steps of an explanation.
fn shown<'a>((run, explanation): (&'a RunReport, &Explanation)) -> Vec<&'a Event> {
    let steps = explanation.steps.iter().filter(|step| !step.is_wrong());
    let events = steps.flat_map(|step| {
        let events = step.events.iter().filter_map(|number| run.recording.event(*number));
        // A step also lists the end of its operation, or the sending of its lost message.
        events.enumerate().filter(|(position, event)| match event.fact {
            Fact::History(_) => *position == 0,
            Fact::Sent { .. } => step.events.len() == 1,
            _ => true,
        })
    });
    events.map(|(_, event)| event).collect()
}

/// Adds the events of the other explanation that happen in this run too.
fn with_twins(
    explanation: &Explanation,
    run: &RunReport,
    other: (&RunReport, &Explanation),
) -> Explanation {
    let (words, mut explanation) = (&run.words(), explanation.clone());
    let mut selection = Selection::until(run, words, explanation.at);
    let is_new =
        |event: &&Event| explanation.steps.iter().all(|step| !step.events.contains(&event.number));
    let twins = shown(other).into_iter().filter_map(|event| twin(event, run));
    selection.pick(twins.filter(is_new), Relevance::Nearby);
    let renderer = Renderer { run, words, end: other.1.at, transactions: &[], files: &[] };
    explanation.steps.extend(step::of_selection(&selection, &renderer));
    step::sort(&mut explanation.steps);
    explanation
}

/// The explanation of a run without a violation: up to the end of the operations in the explanation
/// of the failed run, or to its own end.
fn without_violation(
    (scenario, run): (&Scenario, &RunReport),
    failed: Option<(&RunReport, &Explanation)>,
) -> Explanation {
    let words = &run.words();
    let theirs = failed.map(shown).unwrap_or_default();
    // After the runs have diverged, the same request may be another operation.
    let same = theirs.iter().filter_map(|event| {
        let Fact::History(line) = &event.fact else { return None };
        let own = words.index().operation(line.request)?;
        ((own.invoked.client, &own.invoked.operation) == (line.client, &line.operation))
            .then_some(own)
    });
    let operations: Vec<_> = same.collect();
    let mut end = Instant::from_nanos(run.virtual_ns);
    if let Some((other, explanation)) = failed {
        let last = operations.iter().map(|own| own.ended().unwrap_or(own.invoked).at).max();
        // A deadline is missed long after the answer that this run has given.
        let is_late = other.violations.iter().all(|found| found.severity() == Severity::NoAnswer);
        end =
            end.min(last.map_or(explanation.at, |last| {
                if is_late { last } else { last.max(explanation.at) }
            }));
    }

    let mut selection = Selection::until(run, words, end);
    selection.summarize(&operations);
    let mut informed = SortedSet::new();
    let learners = words.index().notes().iter().copied().filter(|event| {
        matches!(&event.fact, Fact::Note(note) if matches!(note.kind, NoteKind::Knows(_)))
            && theirs.iter().any(|other| other.fact == event.fact)
            && informed.insert(event.node)
    });
    selection.pick(learners.take(LEARNERS_MAX), Relevance::Context);
    // The failure decides which of the common events are worth a step.
    selection
        .events
        .retain(|_, (event, _)| failed.is_none_or(|(other, _)| twin(event, other).is_none()));
    let mut steps = step::of_selection(
        &selection,
        &Renderer { run, words, end, transactions: &[], files: &[] },
    );
    steps.retain(|step| !step.is_wrong());
    let at = steps.last().map_or(end, |last| last.at.max(end));
    Explanation { at, off: describe_ablations(scenario, run), steps, ..Explanation::default() }
}
