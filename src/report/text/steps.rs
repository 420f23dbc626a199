//! The steps of a story that fit in a report. They keep their numbers, so a gap shows where steps are left out.

use std::cmp::Reverse;

use elara_run::report::{Claim, Fact, RunReport};
use elara_story::{StepSeverity, Story, StoryStep};

use crate::shrink::story_text;
use crate::text::{count_of, rows};

/// The steps get this many rows even if the rest of the report leaves fewer, as the timeline of a large cluster does.
const ROWS_MIN: usize = 10;

/// The most important steps that fit in `rows_max` rows, the number of the others, and an empty line.
pub(super) fn render(run: &RunReport, story: &Story, rows_max: usize, width: usize) -> String {
    let lines = &story.step_lines();
    let whole = story_text(lines, width);
    let rows_max = rows_max.max(ROWS_MIN);
    if whole.is_empty() {
        return whole;
    } else if rows(&whole, width) < rows_max {
        return whole + "\n";
    }
    let text_of = |index: usize| story_text(&lines[index..=index], width);
    // One row counts the other steps, and one is empty.
    let mut free = rows_max - 2;
    let mut shown = Vec::new();
    for (part, index) in by_importance(run, story) {
        let needed = rows(&text_of(index), width);
        if needed <= free || shown.is_empty() {
            free = free.saturating_sub(needed);
            shown.push(index);
        } else if part == Part::Other {
            // The rest would be chosen for being short.
            break;
        }
    }
    shown.sort_unstable();
    let more = (story.steps.len() - shown.len()) as u64;
    let text: String = shown.into_iter().map(text_of).collect();
    match more {
        0 => text + "\n",
        _ => format!("{text}-v shows {}.\n\n", count_of(more, "more step")),
    }
}

/// The part that a step has in the violation.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
enum Part {
    RootCause,
    Evidence,
    Fault,
    Other,
}

/// The positions of the steps: the root cause, then evidence, faults and others in turn, so that no kind crowds out the rest.
/// Within a kind, mistakes come first, and then the steps that are nearest to the root cause or to the violation.
fn by_importance(run: &RunReport, story: &Story) -> Vec<(Part, usize)> {
    let root_cause = story.root_cause();
    let distance = |step: &StoryStep| {
        let anchors = root_cause.iter().map(|it| it.at).chain([story.at]);
        anchors.map(|at| at.as_nanos().abs_diff(step.at.as_nanos())).min()
    };
    let mut steps: Vec<(usize, &StoryStep)> = story.steps.iter().enumerate().collect();
    steps.sort_by_key(|(_, step)| (Reverse(step.severity), distance(step)));
    let mut seen = [0; 4];
    let ranked = steps.into_iter().map(|(index, step)| {
        let part = part(run, story, step);
        // Other steps begin one turn later.
        let turn = seen[part as usize] + usize::from(part == Part::Other);
        seen[part as usize] += 1;
        (turn, part, index)
    });
    let mut ranked: Vec<(usize, Part, usize)> = ranked.collect();
    ranked.sort_unstable();
    ranked.into_iter().map(|(_, part, index)| (part, index)).collect()
}

fn part(run: &RunReport, story: &Story, step: &StoryStep) -> Part {
    let violation = run.violations.iter().find(|it| it.checker == story.checker);
    let events = || step.events.iter().filter_map(|number| run.recording.event(*number));
    let is_evidence = violation.map(|it| &it.found).is_some_and(|found| {
        events().any(|event| {
            found.evidence.iter().any(|fact| fact.event == Some(event.number))
                || matches!(&event.fact, Fact::History(it) if found.requests.first() == Some(&it.request))
                || story.checker == "durability" && matches!(event.fact, Fact::Claimed(Claim::Truncate { .. }))
        })
    });
    if step.severity == StepSeverity::RootCause {
        Part::RootCause
    } else if events().any(|event| matches!(event.fact, Fact::FaultBegan { .. })) {
        Part::Fault
    } else if is_evidence || step.events.is_empty() {
        Part::Evidence
    } else {
        Part::Other
    }
}
