//! The stories of two compared runs. Both cover the same operations and the same time, even if only one run failed.

use elara_base::claim::Claim;
use elara_base::claim::membership::Membership;
use elara_base::primitives::ids::RequestId;
use elara_base::primitives::sorted::SortedSet;
use elara_base::primitives::time::Instant;
use elara_base::trace::Interest;
use elara_run::report::{Event, Fact, FaultSpan, NoteKind, RunReport};
use elara_scenario::Scenario;

use crate::chain::in_order;
use crate::inquiry::{Draft, Inquiry};
use crate::{StepSeverity, Story, StoryStep, clients, describe_ablations};

/// The steps of a run that passed, apart from its operations.
const STEPS_MAX: usize = 10;
/// The notes among them.
const NOTES_MAX: usize = 3;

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
    /// Whether this step, which is from `origin`, is true of `other` too: all its events and its grounds happen there at the same
    /// time, and it is no mistake.
    #[must_use]
    pub fn happens_in(&self, other: &RunReport, origin: &RunReport) -> bool {
        let happens = |number: &u64| {
            let Some(event) = origin.recording.event(*number) else { return false };
            // The event of a fault does not say which nodes it hit, or for how long.
            if let Fact::FaultBegan { index, .. } = event.fact {
                let is_it = |span: &&FaultSpan| (span.index, span.from) == (index, event.at);
                let [own, theirs] =
                    [origin, other].map(|run| run.overview.faults.iter().find(is_it));
                let lasts = |span: &FaultSpan, run: &RunReport| {
                    (span.to.as_nanos() < run.virtual_ns).then_some(span.to)
                };
                return own.zip(theirs).is_some_and(|(own, theirs)| {
                    (&own.fault, &own.nodes, lasts(own, origin))
                        == (&theirs.fault, &theirs.nodes, lasts(theirs, other))
                });
            }
            let trace = &other.recording.trace;
            let simultaneous = trace[trace.partition_point(|it| it.at < event.at)..].iter();
            let mut simultaneous = simultaneous.take_while(|it| it.at == event.at);
            simultaneous
                .any(|it| (it.node, it.group, &it.fact) == (event.node, event.group, &event.fact))
        };
        // A statement about the rest of a run is true of another one only if that ends in the same way.
        let is_about_the_end =
            origin.recording.trace.last().is_some_and(|it| self.grounds.contains(&it.number));
        !self.events.is_empty()
            && self.contradicted_by.is_empty()
            && self.severity == StepSeverity::None
            && (!is_about_the_end || origin.digest == other.digest)
            && self.events.iter().chain(&self.grounds).all(happens)
    }
}

/// The story of a run without a violation: up to the end of the operations in the story of the failed run, or to the end of
/// the run.
fn story_without_violation(
    (scenario, run): (&Scenario, &RunReport),
    failed: Option<(&RunReport, &Story)>,
) -> Story {
    let words = run.words();
    let (mut end, mut events) = (Instant::from_nanos(run.virtual_ns), Vec::new());
    let mut requests: Vec<RequestId> = Vec::new();
    if let Some((other, story)) = failed {
        let numbers = story.steps.iter().flat_map(|step| &step.events);
        events.extend(numbers.filter_map(|number| other.recording.event(*number)));
        // After the runs have diverged, the same request may be another operation.
        let same = events.iter().filter_map(|event| {
            let Fact::History(history) = &event.fact else { return None };
            words.index().operation(history.request).filter(|it| {
                (it.invoked.client, &it.invoked.operation) == (history.client, &history.operation)
            })
        });
        let mut last = None;
        for operation in same {
            last = last.max(Some(operation.ended().unwrap_or(operation.invoked).at));
            requests.push(operation.invoked.request);
        }
        requests.dedup();
        // A service level is checked at the end of the run, long after the operation that is shown.
        let earliest = if story.checker == "service-level" { Instant::ZERO } else { story.at };
        end = end.min(last.unwrap_or(story.at).max(earliest));
    }
    let inquiry = Inquiry::of_requests(run, &words, &requests, end);
    let mut steps = same_period(&inquiry, scenario, &events);
    // This run passed, so no step was a mistake.
    for step in &mut steps {
        step.severity = StepSeverity::None;
        step.contradicted_by.clear();
    }
    if let Some((other, _)) = failed {
        // The other story left these steps out, so they would look like a difference.
        let is_selected = |step: &StoryStep| events.iter().any(|event| event.at == step.at);
        steps.retain(|step| is_selected(step) || !step.happens_in(other, run));
    }
    steps.extend(counterparts(&inquiry, &events));
    steps.sort_by_key(|step| step.at);
    let at = steps.last().map_or(end, |last| last.at.max(end));
    Story { at, off: describe_ablations(scenario, run), steps, ..Story::default() }
}

/// The operations, and the steps that are nearest in time to these events of the failed run. A run
/// that passed has no harm from which a search could begin.
fn same_period<'a>(
    inquiry: &'a Inquiry<'a>,
    scenario: &Scenario,
    failed: &[&Event],
) -> Vec<StoryStep> {
    let mut drafts = inquiry.drafts(scenario);
    drafts.sort_by_cached_key(|draft| {
        failed.iter().map(|it| it.at.as_nanos().abs_diff(draft.step.at.as_nanos())).min()
    });
    let mut notes = 0;
    drafts.retain(|draft| match inquiry.index.event(draft.step.events[0]).map(|it| &it.fact) {
        Some(Fact::Note(note)) => {
            let is_related = note.key.as_ref().is_none_or(|key| inquiry.keys.contains(key));
            notes += usize::from(is_related);
            is_related && notes <= NOTES_MAX
        }
        _ => true,
    });
    drafts.truncate(STEPS_MAX);
    drafts.extend(clients::operations(inquiry));
    drafts
        .extend(inquiry.named.iter().flat_map(|it| clients::retries(inquiry, it.invoked.request)));
    in_order(drafts.into_iter().map(Draft::into_step).collect(), inquiry)
}

/// The steps of this run that correspond to events of the failed run: how nodes learn of the same announcement, and which
/// leaders the same node chooses.
fn counterparts<'a>(inquiry: &'a Inquiry<'a>, failed: &[&Event]) -> Vec<StoryStep> {
    let viewed_leader = |event: &Event| match event.claim()? {
        (node, Claim::Membership(Membership::Viewed { leader, .. })) => Some((node, *leader)),
        _ => None,
    };
    let mut steps = Vec::new();
    if let Some((chooser, _)) = failed.iter().find_map(|event| viewed_leader(event)) {
        let mut last_leader = None;
        let choices =
            inquiry.index.select(Interest::PROTOCOL_CLAIMS, u64::MAX).into_iter().filter(|event| {
                viewed_leader(event).is_some_and(|(node, leader)| {
                    node == chooser && last_leader.replace(leader) != Some(leader)
                })
            });
        steps.extend(choices.take(STEPS_MAX).map(|event| inquiry.draft(event).into_step()));
    }
    let mut informed = SortedSet::new();
    let announcements = inquiry.index.notes().iter().filter_map(|&event| {
        let (Fact::Note(note), Some(node)) = (&event.fact, event.node) else { return None };
        let NoteKind::Knows(source) = note.kind else { return None };
        (failed.iter().any(|other| other.fact == event.fact) && informed.insert(node))
            .then_some(())?;
        let mut step = inquiry.draft(event).into_step();
        if node == source {
            step.text = format!("announces that {}", step.text);
        } else {
            let (arrival, from, _) = inquiry.causing_message(event)?;
            step.text = format!("learns it from {}", inquiry.words.endpoint(from));
            step.grounds.push(arrival.number);
        }
        Some(step)
    });
    steps.extend(announcements.take(STEPS_MAX));
    steps
}
