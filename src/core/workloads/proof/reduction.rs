//! Reduces a history to the few answers that contradict each other.
//!
//! Deleting operations would be unsound: without its write, a correct read is wrong too. So an
//! answer is *withheld* instead: a read is dropped, and an update gets an unknown outcome. That
//! only allows more, so the answers that remain are wrong whatever the others were.
//!
//! ```text
//!   write 1   write 2   read: 2   write 3   read: 1     fails
//!   write 1   write 2      -         ?      read: 1     fails
//!   write 1      ?         -         ?      read: 1     passes, so write 2 is needed
//! ```
//!
//! The wrong answer is the last one of the shortest prefix that fails. From there the search goes
//! back in time, with a logarithmic number of checks for each answer that is needed.

use elara_base::history::{HistoryEvent, Phase};
use elara_base::trace::index::TracedOperation;

use crate::proof::OPERATIONS_MAX;

/// The processes of the updates whose answers are withheld begin here.
const WITHHELD_PROCESSES: u64 = 1 << 63;

/// Whether a history fails; `None` if that is too hard to decide.
pub(super) type HistoryTest<'t> = &'t dyn Fn(&[HistoryEvent]) -> Option<bool>;

/// A history in which some answers are withheld. An answer is the number of its event.
pub(super) struct Reduction<'a> {
    /// The invocations and the ends, in order, each with the number of its event.
    lines: Vec<(u64, &'a TracedOperation<'a>)>,
    /// The answers that are needed, the latest first.
    needed: Vec<u64>,
    /// The answers before those, in order. They are not withheld yet.
    earlier: Vec<u64>,
}

/// The number of the event in which an operation has succeeded.
fn answer_of(operation: &TracedOperation<'_>) -> Option<u64> {
    operation.succeeded().and(operation.end).map(|(end, _)| end.number)
}

/// Whether a search shows that the history passes. If the updates with withheld answers make the
/// search too hard, it is repeated without them. That is sound, because they need not have taken
/// effect.
fn certainly_passes(mut history: Vec<HistoryEvent>, fails: HistoryTest<'_>) -> bool {
    let verdict = fails(&history).or_else(|| {
        history.retain(|line| line.process < WITHHELD_PROCESSES);
        fails(&history)
    });
    verdict == Some(false)
}

impl<'a> Reduction<'a> {
    /// Reduces the history of these operations. `wrong` is the one with the wrong answer, if the
    /// checker knows it. `None` unless the history is seen to fail.
    pub fn of(
        operations: impl Iterator<Item = &'a TracedOperation<'a>>,
        wrong: Option<&TracedOperation<'_>>,
        fails: HistoryTest<'_>,
    ) -> Option<Self> {
        let mut lines = Vec::new();
        let mut answers = Vec::new();
        for operation in operations {
            lines.push((operation.begin.number, operation));
            lines.extend(operation.end.map(|(end, _)| (end.number, operation)));
            answers.extend(answer_of(operation));
        }
        lines.sort_by_key(|(event, _)| *event);
        answers.sort_unstable();

        // Find the wrong answer: the given one, or the end of the shortest prefix that fails.
        let mut reduction = Self { lines, needed: Vec::new(), earlier: answers };
        let position = reduction.earlier.partition_point(|&last| match wrong {
            Some(wrong) => Some(last) < answer_of(wrong),
            // The prefix from the first event to `last`, with all its answers.
            None => fails(&reduction.part(0, last, &|answer| answer <= last)) != Some(true),
        });
        reduction.needed.push(*reduction.earlier.get(position)?);
        reduction.earlier.truncate(position);

        // Go back in time, and add the answers without which the history passes.
        while reduction.needed.len() < OPERATIONS_MAX
            && !reduction.stands_alone(fails)
            && let Some(answer) = reduction.next_needed(fails)
        {
            reduction.needed.push(answer);
        }
        Some(reduction)
    }

    /// The operations whose answers are needed, the wrong one first.
    pub fn operations(&self) -> Vec<&'a TracedOperation<'a>> {
        let needed = self.lines.iter().rev().filter(|(event, _)| self.needed.contains(event));
        needed.map(|(_, operation)| *operation).collect()
    }

    /// The history with the needed answers, and the first `count` earlier ones.
    pub fn history(&self, count: usize) -> Vec<HistoryEvent> {
        let last_kept = self.earlier[..count].last();
        let is_kept = |answer: u64| {
            last_kept.is_some_and(|last| answer <= *last) || self.needed.contains(&answer)
        };
        self.part(0, self.needed[0], &is_kept)
    }

    /// The history of the operations that have begun by the event `to`, except those that succeeded
    /// before the event `from`. The answers that `is_kept` rejects are withheld.
    fn part(&self, from: u64, to: u64, is_kept: &dyn Fn(u64) -> bool) -> Vec<HistoryEvent> {
        let mut part = Vec::new();
        for &(event, operation) in &self.lines {
            let answer = answer_of(operation);
            if operation.begin.number > to || answer.is_some_and(|answer| answer < from) {
                continue;
            }

            let is_invocation = event == operation.begin.number;
            let ended = if is_invocation { None } else { operation.ended() };
            let line = ended.unwrap_or(operation.invoked);
            if answer.is_none_or(is_kept) {
                part.push(line.clone());
            } else if !operation.invoked.operation.is_read() {
                // A process cannot go on after an unknown outcome, so the update gets a new one.
                let process = WITHHELD_PROCESSES + operation.begin.number;
                let phase = if ended.is_some() { Phase::Info } else { Phase::Invoke };
                part.push(HistoryEvent {
                    at: line.at,
                    process,
                    phase,
                    ..operation.invoked.clone()
                });
            }
        }
        part
    }

    /// Withholds the earlier answers, from the latest on, and returns the first that is needed.
    fn next_needed(&mut self, fails: HistoryTest<'_>) -> Option<u64> {
        // Keep fewer and fewer answers, in growing steps, until the history passes. Then bisect
        // between that count and `earlier.len()`, with which it does not pass.
        let mut passing = None;
        let mut distance = 1;
        while self.earlier.len() > passing.map_or(0, |count| count + 1) {
            let count = match passing {
                Some(passing) => usize::midpoint(passing, self.earlier.len()),
                None => self.earlier.len().saturating_sub(distance),
            };
            if certainly_passes(self.history(count), fails) {
                passing = Some(count);
            } else {
                self.earlier.truncate(count);
            }
            distance *= 4;
        }
        self.earlier.pop()
    }

    /// Whether the needed answers are a complete proof: there are several, they fail without the
    /// history before them, and pass if any one of them is withheld. Going further back would then
    /// only show that each older update was over by their time.
    fn stands_alone(&self, fails: HistoryTest<'_>) -> bool {
        let [last, .., first] = self.needed[..] else { return false };
        let fails_without = |withheld: Option<u64>| {
            let is_kept = |answer: u64| self.needed.contains(&answer) && Some(answer) != withheld;
            fails(&self.part(first, last, &is_kept))
        };

        fails_without(None) == Some(true)
            && self.needed.iter().all(|&answer| fails_without(Some(answer)) == Some(false))
    }
}
