//! The stories of two compared runs. Both cover the same operations and the same time, even if only one run failed.

use crate::claim::Claim;
use crate::claim::membership::Membership;
use crate::kernel::sorted::SortedSet;
use crate::kernel::time::Instant;
use crate::run::report::{Event, Fact, NoteKind, RunReport, Severity, ViolationReport};
use crate::scenario::Scenario;
use crate::story::causes::causing_message;
use crate::story::{STEPS_MAX, StepSeverity, Story, StoryStep};

/// The stories of two runs, each of which must have its trace. If only one of them has a violation, the story of the other one
/// shows how the same operations ended there.
#[must_use]
pub fn side_by_side(runs: [(&Scenario, &RunReport); 2]) -> [Story; 2] {
    let stories = runs.map(|(scenario, run)| Story::of_first(scenario, run));
    [0, 1].map(|side| {
        let other = stories[1 - side].as_ref().map(|story| (runs[1 - side].1, story));
        stories[side].clone().unwrap_or_else(|| story_without_violation(runs[side], other))
    })
}

impl StoryStep {
    /// Whether all events of this step, which is from `origin`, also happen in `other` at the same time.
    #[must_use]
    pub fn happens_in(&self, other: &RunReport, origin: &RunReport) -> bool {
        let happens = |number: &u64| {
            let Some(event) = origin.recording.event(*number) else { return false };
            let trace = &other.recording.trace;
            let simultaneous = trace[trace.partition_point(|it| it.at < event.at)..].iter();
            let mut simultaneous = simultaneous.take_while(|it| it.at == event.at);
            simultaneous.any(|it| (it.node, &it.fact) == (event.node, &event.fact))
        };
        !self.events.is_empty() && self.events.iter().all(happens)
    }
}

/// The story of a run without a violation: up to the end of the operations in the story of the failed run, or to the end of
/// the run.
fn story_without_violation(
    (scenario, run): (&Scenario, &RunReport),
    failed: Option<(&RunReport, &Story)>,
) -> Story {
    let mut subject = ViolationReport { at_ns: run.virtual_ns, ..ViolationReport::default() };
    let mut events = Vec::new();
    if let Some((other, story)) = failed
        && let Some(found) = other.violations.iter().find(|found| found.checker == story.checker)
    {
        let numbers = story.steps.iter().flat_map(|step| &step.events);
        events.extend(numbers.filter_map(|number| other.recording.event(*number)));
        let is_shown = |request| {
            events
                .iter()
                .any(|event| matches!(&event.fact, Fact::History(it) if it.request == request))
        };
        let ends = run.recording.history.iter().filter(|event| is_shown(event.request));
        let last = ends.map(|event| event.at.as_nanos()).max().unwrap_or(found.at_ns);
        // A service level is checked at the end of the run, long after the operation that is shown.
        let end = if found.checker == "service-level" { last } else { last.max(found.at_ns) };
        subject.at_ns = end.min(run.virtual_ns);
        subject.found.requests.clone_from(&found.found.requests);
        if found.severity() <= Severity::WrongAnswer {
            subject.checker.clone_from(&found.checker);
        }
    }
    subject.found.at = Instant::from_nanos(subject.at_ns);
    let mut story = Story::of(scenario, run, &subject);
    // This run passed, so no step was a mistake.
    for step in &mut story.steps {
        step.severity = StepSeverity::None;
        step.contradicted_by.clear();
    }
    if let Some((other, _)) = failed {
        // The other story left these steps out, so they would look like a difference.
        let is_selected = |step: &StoryStep| events.iter().any(|event| event.at == step.at);
        story.steps.retain(|step| is_selected(step) || !step.happens_in(other, run));
    }
    story.steps.extend(counterparts(run, &events));
    story.steps.sort_by_key(|step| step.at);
    let at = story.steps.last().map_or(story.at, |last| last.at.max(story.at));
    Story { at, off: story.off, steps: story.steps, omitted: story.omitted, ..Story::default() }
}

/// The steps of this run that correspond to events of the failed run: how nodes learn of the same announcement, and which
/// leaders the same node chooses.
fn counterparts(run: &RunReport, failed: &[&Event]) -> Vec<StoryStep> {
    let viewed_leader = |event: &Event| match event.claim()? {
        (node, Claim::Membership(Membership::Viewed { leader, .. })) => Some((node, *leader)),
        _ => None,
    };
    let chooser = failed.iter().find_map(|event| Some(viewed_leader(event)?.0));
    let (mut informed, mut last_leader) = (SortedSet::new(), None);
    let steps = run.recording.trace.iter().filter_map(|event| {
        let node = event.node?;
        let text = if let Fact::Note(note) = &event.fact
            && let NoteKind::Knows(source) = note.kind
            && failed.iter().any(|other| other.fact == event.fact)
            && informed.insert(node)
        {
            if node == source {
                format!("{node} announces that {}", note.text)
            } else {
                let (from, _) = causing_message(run, event)?;
                format!("{node} learns it from {}", run.overview.endpoint_name(from))
            }
        } else {
            let (_, leader) = viewed_leader(event).filter(|_| Some(node) == chooser)?;
            (last_leader.replace(leader) != Some(leader))
                .then(|| format!("{node} names {leader} leader"))?
        };
        Some(StoryStep::new(event.at, run.with_names(&text), [event.number]))
    });
    steps.take(STEPS_MAX).collect()
}
