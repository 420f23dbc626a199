//! Folds the routine steps of a long list.
//!
//! ```text
//!   12-40. from 1.2 s: 29 steps (14 x proposal, 12 x vote and 3 x timer)
//!      => at n1, round: 3 -> 10; at n2, round: 3 -> 9.
//! ```
//!
//! A step is *routine* if an earlier one had the same kind of input, and has changed the same
//! fields. Any step of a shrunk list may be the mistake, so no more are folded than needed.

use std::cmp::Reverse;
use std::ops::Range;

use elara_base::primitives::ids::NodeId;
use elara_base::primitives::sorted::{SortedMap, SortedSet};
use elara_base::words::{count_of, join_list};
use elara_simulation::steps::plan::Step;

use crate::listing::Listing;
use crate::selection::is_election;
use crate::step::{ExplanationStep, Relevance, StepSource};

/// A list with at most this many steps is shown whole.
const WHOLE_MAX: usize = 30;
/// If more steps than these remain, the list was not shrunk. Then only its key steps are shown.
const FOLDED_MAX: usize = 50;
/// The number of steps before the violation that are always shown, if the list was shrunk or not.
const LAST_STEPS: usize = 8;
const LAST_STEPS_UNSHRUNK: usize = 3;
/// A fold of fewer steps would save nothing.
const FOLD_MIN: usize = 2;
/// A longer fold does not say what it has changed.
const SUMMARIZED_MAX: usize = 25;
/// The number of changed fields that a fold shows of each node.
const FIELDS_MAX: usize = 3;

/// The steps of a stepped run until the violation, with the routine ones folded. A step with an
/// essential event of the heuristically `selected` steps is folded only as a mere repetition.
pub(super) fn fold_routine_steps(
    listing: &Listing<'_>,
    selected: &[ExplanationStep],
) -> Vec<ExplanationStep> {
    let count = listing.steps.partition_point(|step| step.first_event <= listing.selection.last);
    let mut steps: Vec<_> = (0..count).map(|position| listing.step(position)).collect();

    // The key steps are the wrong ones, the last ones, and those with essential events. They are
    // folded only if they repeat their neighbours exactly, and have no effect.
    let mut is_key: Vec<bool> = steps.iter().map(ExplanationStep::is_wrong).collect();
    is_key[count.saturating_sub(LAST_STEPS_UNSHRUNK)..].fill(true);
    let essential = selected.iter().filter(|step| step.relevance == Relevance::Essential);
    for &event in essential.flat_map(|step| &step.events).filter(|event| **event < listing.end) {
        let position = listing.step_number_of(event).checked_sub(1);
        if let Some(is_key) = position.and_then(|position| is_key.get_mut(position)) {
            *is_key = true;
        }
    }

    // Show the first step of each kind, and fold the rest. The second attempt folds more: it
    // ignores differences in the effects, and elections.
    let mut folds = Vec::new();
    for compares_effects in [true, false] {
        let mut seen = SortedSet::new();
        let mut is_shown = is_key.clone();
        is_shown[count.saturating_sub(LAST_STEPS)..].fill(true);
        for (position, step) in steps.iter().enumerate() {
            let played = &listing.steps[position].step;
            is_shown[position] |= seen.insert(similarity_key(played, step, compares_effects))
                || (compares_effects && listing.events_of(position).iter().any(is_election));
        }

        folds = add_longest_folds(repetitions(&steps), is_shown);
        if folded_length(&folds, count) <= FOLDED_MAX {
            break;
        }
    }

    // If the list is still too long, fold everything except the key steps.
    if folded_length(&folds, count) > FOLDED_MAX {
        let runs = is_key.chunk_by(|one, next| one == next);
        folds = adjacent_ranges(runs.map(<[_]>::len)).collect();
        folds.retain(|range| !is_key[range.start] && range.len() >= FOLD_MIN);
    }

    // Replace from the end, so that earlier positions stay valid.
    folds.sort_by_key(|fold| Reverse(fold.start));
    for fold in folds {
        let folded = steps.drain(fold.clone()).collect();
        steps.insert(fold.start, summarize_fold(listing, fold, folded));
    }
    steps
}

/// A text that is equal for similar steps: their kind, whether their message is unusual, and with
/// `compares_effects` the names of their effects, without numbers.
fn similarity_key(played: &Step, step: &ExplanationStep, compares_effects: bool) -> String {
    let action = step.action();
    let mut parts = vec![kind_of(played)];
    parts.extend(["(stale", "(a copy", "overtaken"].into_iter().filter(|tag| action.contains(tag)));
    if compares_effects {
        parts.extend(step.effects().iter().filter_map(|effect| effect.split(':').next()));
    }
    parts.join(" ").replace(|letter: char| letter.is_ascii_digit(), "")
}

/// The kind of a step's message, or else a noun for the step.
const fn kind_of(step: &Step) -> &'static str {
    match step {
        Step::Deliver(message) => message.kind,
        Step::Timer { .. } | Step::Wait(_) => "timer",
        Step::Request { .. } | Step::Retry { .. } | Step::Reconfigure { .. } => "request",
        Step::Action { .. } => "action",
        Step::Restart { .. } => "restart",
        Step::Stall { .. } | Step::Resume { .. } => "stall or resume",
        Step::Lose(_) | Step::Reconnect(_) => "loss",
    }
}

/// The ranges in which one step repeats without any effect. The last step is in none.
fn repetitions(steps: &[ExplanationStep]) -> Vec<Range<usize>> {
    let before_last = &steps[..steps.len().saturating_sub(1)];
    let runs = before_last.chunk_by(is_repetition);
    adjacent_ranges(runs.map(<[_]>::len)).filter(|range| range.len() > FOLD_MIN).collect()
}

/// Adds further ranges to `folds`, the longest first, until the list is short enough. `is_taken`
/// marks the steps that must be shown, which no new range may contain.
fn add_longest_folds(mut folds: Vec<Range<usize>>, mut is_taken: Vec<bool>) -> Vec<Range<usize>> {
    for range in &folds {
        is_taken[range.clone()].fill(true);
    }

    let runs =
        is_taken.chunk_by(|one, next| one == next).flat_map(|run| run.chunks(SUMMARIZED_MAX));
    let mut candidates: Vec<_> = adjacent_ranges(runs.map(<[_]>::len)).collect();
    candidates.retain(|range| !is_taken[range.start] && range.len() >= FOLD_MIN);
    candidates.sort_by_key(|range| Reverse(range.len()));

    for range in candidates {
        if folded_length(&folds, is_taken.len()) > WHOLE_MAX {
            folds.push(range);
        }
    }
    folds
}

/// Adjacent ranges with these lengths, from 0 on.
fn adjacent_ranges(lengths: impl Iterator<Item = usize>) -> impl Iterator<Item = Range<usize>> {
    lengths.scan(0, |end, length| {
        *end += length;
        Some(*end - length..*end)
    })
}

/// Whether two steps are the same, and change nothing.
fn is_repetition(one: &ExplanationStep, next: &ExplanationStep) -> bool {
    one.effects().is_empty() && next.effects().is_empty() && one.action() == next.action()
}

/// The number of lines of a list of `count` steps with these folds.
fn folded_length(folds: &[Range<usize>], count: usize) -> usize {
    count - folds.iter().map(|fold| fold.len() - 1).sum::<usize>()
}

/// The step that stands for the `folded` ones, which are at these positions.
fn summarize_fold(
    listing: &Listing<'_>,
    positions: Range<usize>,
    folded: Vec<ExplanationStep>,
) -> ExplanationStep {
    let mut counts: SortedMap<&str, usize> = SortedMap::new();
    for played in &listing.steps[positions.clone()] {
        *counts.entry(kind_of(&played.step)).or_default() += 1;
    }
    let mut counts = Vec::from_iter(counts);
    counts.sort_by_key(|(_, count)| Reverse(*count));

    let kinds = counts.iter().map(|(kind, count)| format!("{count} x {kind}")).collect();
    let steps = count_of(folded.len() as u64, "step");
    let action = if folded.iter().all(|step| is_repetition(&folded[0], step)) {
        format!("in each of {steps}, {}", folded[0].action())
    } else {
        format!("{steps} ({})", join_list(kinds))
    };

    let mut effects = Vec::new();
    if folded.len() <= SUMMARIZED_MAX {
        let period = listing.first_event(positions.start)..listing.first_event(positions.end);
        let nodes: SortedSet<NodeId> = folded.iter().filter_map(|step| step.node).collect();
        for node in nodes {
            let mut changes =
                listing.renderer.state_changes(node, period.clone()).unwrap_or_default();
            if changes.len() > FIELDS_MAX {
                changes.splice(FIELDS_MAX.., ["and more".to_owned()]);
            }
            if let Some(first) = changes.first_mut() {
                *first = format!("at {}, {first}", listing.renderer.words.node(node));
            }
            effects.extend(changes);
        }
    }

    let step = ExplanationStep::listed(folded[0].at, StepSource::Event, action, effects);
    ExplanationStep { folded, ..step }
}
