//! The online checker: it decides one segment of the history after another, and keeps only the
//! possible configurations at the end of each.
//!
//! A *line* is the position of an invocation or an answer in the history. A *configuration* is a
//! state of the object, with the pending or unknown operations that have taken effect in it. An
//! operation is *settled* once it has taken effect in every configuration. Until then it is
//! *carried* into the next segment.

use std::collections::VecDeque;

use elara_base::history::{HistoryEvent, Phase, Value};
use elara_base::primitives::sorted::SortedMap;
use elara_base::primitives::time::Instant;
use elara_base::trace::{Event, Fact, Interest};

use crate::histories::linearizability::segment::{
    Segment, explain, find_orders, initial_configuration, nothing_completed,
};
use crate::histories::ordering::{Call, Configuration, Failures, Recording, Search};
use crate::models::{RequiredState, SequentialSpecification};
use crate::recorded::{HistoryVerdict, SearchOptions};
use crate::{Checker, Property, Verdict, Violation};

/// The minimum number of new operations in a segment while other operations are pending.
const SEGMENT_MIN: usize = 64;
/// The step budget of a search, per operation. If it is not enough, the segment grows.
const STEPS_PER_OPERATION: u64 = 256;
/// The smaller budget for an object on which a search has run out of steps before.
const RETRY_STEPS_PER_OPERATION: u64 = 16;
/// A segment with at least this many new operations gets [`STEPS_MAX`] steps, so that its
/// operations can be forgotten.
const LONG_SEGMENT: usize = 1 << 11;
/// The step budget for a long segment: about a second, and 100 MB.
const STEPS_MAX: u64 = 1 << 20;
/// The checker gives up on an object with this many undecided operations.
const UNDECIDED_MAX: usize = 1 << 16;
/// The number of decided operations, and of failed ones, that are remembered for evidence.
const EVIDENCE_MAX: usize = 6;

/// Checks online that each object behaves like a sequential one.
#[derive(Debug)]
pub struct Linearizability<'a, S: SequentialSpecification + ?Sized> {
    specification: &'a S,
    options: SearchOptions,
    segment_min: usize,
    objects: SortedMap<Value, ObjectHistory<S::State>>,
    /// The first reason for which the checker gave up on an object.
    unknown_reason: Option<String>,
    lines: usize,
    answered: u64,
    ignored: usize,
}

/// The part of an object's history that still matters.
#[derive(Debug)]
struct ObjectHistory<T> {
    recording: Recording,
    /// All configurations in which the current segment may start.
    starts: Vec<Configuration<T>>,
    /// The number of operations left over from earlier segments.
    carried: usize,
    /// Whether some of them have an answer by now, so that they must take effect.
    carried_has_answers: bool,
    /// The number of new operations at which the segment is checked while operations are pending.
    threshold_busy: usize,
    /// The same while no operation is pending.
    threshold_idle: usize,
    steps_per_operation: u64,
    /// The number of operations that have taken effect in every configuration.
    settled: u64,
    /// The last of these, newest first, kept as evidence.
    recent: VecDeque<Call>,
    is_abandoned: bool,
}

impl<'a, S: SequentialSpecification + ?Sized> Linearizability<'a, S> {
    /// Checks each object against this sequential specification.
    #[must_use]
    pub fn new(specification: &'a S) -> Self {
        Self::with_options(specification, SearchOptions::default())
    }

    /// Like [`new`](Self::new), with another limit for each search.
    pub(super) const fn with_options(specification: &'a S, options: SearchOptions) -> Self {
        Self {
            specification,
            options,
            segment_min: SEGMENT_MIN,
            objects: SortedMap::new(),
            unknown_reason: None,
            lines: 0,
            answered: 0,
            ignored: 0,
        }
    }

    /// Checks an object as soon as it has this many new operations. Tests use it to cut short
    /// histories into segments.
    #[must_use]
    pub fn with_segment_min(self, segment_min: usize) -> Self {
        Self { segment_min, ..self }
    }

    #[cfg(test)]
    pub(super) fn operations_in_memory(&self) -> usize {
        self.objects.values().map(|object| object.recording.calls.len()).sum()
    }

    /// Adds one line of a history to the operations on its key. If the line ends an operation, the
    /// key's current segment may be checked.
    ///
    /// # Errors
    /// The violation, soon after the line that proves it.
    pub fn observe_line(&mut self, event: &HistoryEvent) -> Result<(), Violation> {
        let key = &event.operation.key;
        let line = self.lines;
        self.lines += 1;

        let object = match self.objects.get_mut(key) {
            Some(object) => object,
            None if self.specification.effect(&event.operation).is_none() => {
                self.ignored += usize::from(event.phase == Phase::Invoke);
                return Ok(());
            }
            None => {
                let object = ObjectHistory::new(self.specification, self.segment_min);
                self.objects.entry(key.clone()).or_insert(object)
            }
        };
        if object.is_abandoned {
            return Ok(());
        }

        object.recording.add(line, event, self.specification);
        if event.phase == Phase::Invoke {
            // The recording has no call for an operation that the model does not know.
            if let Some(call) = object.recording.calls.last_mut()
                && call.line == line
            {
                call.client = Some(event.client);
            }
            return Ok(());
        }

        self.answered += u64::from(event.phase == Phase::Ok);
        match object.check_segment(self.specification, self.segment_min, self.options) {
            HistoryVerdict::Violation(counterexample) => Err(counterexample.violation),
            HistoryVerdict::Unknown(reason) => {
                object.is_abandoned = true;
                object.recording = Recording::default();
                self.unknown_reason.get_or_insert(reason);
                Ok(())
            }
            HistoryVerdict::Ok | HistoryVerdict::Vacuous(_) => Ok(()),
        }
    }

    /// Ends the history, and checks the last segment of each object. Pending operations never get
    /// an outcome. If the checker has given up on an object, the verdict is at best unknown.
    pub fn finish_history(&mut self) -> HistoryVerdict {
        let objects = std::mem::take(&mut self.objects);
        let ignored: usize = objects.values().map(|object| object.recording.ignored).sum();
        if self.answered == 0 {
            return nothing_completed(self.ignored + ignored);
        }

        let mut failures = Failures::default();
        let mut segments = Vec::new();
        for object in objects.into_values() {
            let ObjectHistory { mut recording, starts, settled, recent, is_abandoned, .. } = object;
            if is_abandoned {
                continue;
            }

            recording.close();
            failures.calls.append(&mut recording.failures.calls);
            failures.late.append(&mut recording.failures.late);
            if !recording.calls.is_empty() {
                let calls = recording.calls;
                segments.push(Segment { calls, starts, settled, recent: recent.into() });
            }
        }

        let verdict = find_orders(&segments, &failures, self.specification, self.options);
        match (verdict, &self.unknown_reason) {
            (HistoryVerdict::Ok, Some(reason)) => HistoryVerdict::Unknown(reason.clone()),
            (verdict, _) => verdict,
        }
    }
}

impl<T: Clone + Ord + std::fmt::Display> ObjectHistory<T> {
    fn new<S: SequentialSpecification<State = T> + ?Sized>(
        specification: &S,
        segment_min: usize,
    ) -> Self {
        Self {
            recording: Recording::default(),
            starts: vec![initial_configuration(specification)],
            carried: 0,
            carried_has_answers: false,
            threshold_busy: segment_min,
            threshold_idle: 1,
            steps_per_operation: STEPS_PER_OPERATION,
            settled: 0,
            recent: VecDeque::new(),
            is_abandoned: false,
        }
    }

    /// Checks the current segment, if enough of its operations have ended. It searches for all
    /// configurations in which the segment can end, and starts the next segment in them. If there
    /// is none, the history is not linearizable. `Ok` also means that nothing was checked yet.
    fn check_segment<S: SequentialSpecification<State = T> + ?Sized>(
        &mut self,
        specification: &S,
        segment_min: usize,
        options: SearchOptions,
    ) -> HistoryVerdict {
        // Failed operations are only evidence, so the last few are enough.
        let failed = &mut self.recording.failures.calls;
        failed.drain(..failed.len().saturating_sub(EVIDENCE_MAX));

        let is_idle = self.recording.first_pending().is_none();
        if is_idle && self.try_fast_path(specification) {
            return HistoryVerdict::Ok;
        }

        let calls = &self.recording.calls;
        let new_count = calls.len() - self.carried;
        let threshold = if is_idle { self.threshold_idle } else { self.threshold_busy };
        if new_count < threshold {
            return HistoryVerdict::Ok;
        }
        let Some((count, end)) = self.find_end(threshold) else {
            return if new_count < UNDECIDED_MAX {
                HistoryVerdict::Ok
            } else {
                self.give_up("wait for the outcome of an earlier operation")
            };
        };

        let calls = &calls[..count];
        let mut search = Search::starting_at(specification, &self.starts, calls, Some(end));
        let steps = if new_count < LONG_SEGMENT {
            self.steps_per_operation * count as u64
        } else {
            STEPS_MAX
        };
        match search.run(steps.min(options.steps)) {
            Some(true) => {
                let ends = search.ends(calls);
                self.start_next_segment(count, end, ends.into_iter().collect());
                // Each search handles the carried operations again. The more there are, the more
                // new operations it waits for.
                self.threshold_busy = segment_min.max(self.carried);
                self.threshold_idle = 1 + self.carried / 4;
                HistoryVerdict::Ok
            }
            Some(false) => {
                let segment = Segment {
                    calls: calls.to_vec(),
                    starts: self.starts.clone(),
                    settled: self.settled,
                    recent: self.recent.iter().cloned().collect(),
                };
                let failures = &self.recording.failures;
                HistoryVerdict::Violation(explain(specification, &segment, failures, search.steps))
            }
            None if new_count >= UNDECIDED_MAX => self.give_up("are too concurrent"),
            None => {
                // The budget is spent. Retry when the segment has doubled.
                self.threshold_busy = 2 * new_count;
                self.threshold_idle = 2 * new_count;
                self.steps_per_operation = RETRY_STEPS_PER_OPERATION;
                HistoryVerdict::Ok
            }
        }
    }

    /// Applies an operation that overlaps no other one, without a search. Returns false, and
    /// changes nothing, if its answer is wrong in some configuration. It also declines if a carried
    /// operation of unknown outcome could take effect right before, and so lead to another state.
    fn try_fast_path<S: SequentialSpecification<State = T> + ?Sized>(
        &mut self,
        specification: &S,
    ) -> bool {
        let calls = &mut self.recording.calls;
        let Some(Call { operation, answer: Some(answer), .. }) = calls.last() else { return false };
        let unknown_may_matter = || {
            self.carried > 0
                && specification.required_state(operation, Some(&answer.value))
                    == RequiredState::Depends
        };
        let is_only_new_call = calls.len() == self.carried + 1;
        if self.carried_has_answers || !is_only_new_call || unknown_may_matter() {
            return false;
        }

        let after = |start: &Configuration<T>| {
            specification.step_with_answer(&start.state, operation, &answer.value)
        };
        let Some(states) = self.starts.iter().map(after).collect::<Option<Vec<T>>>() else {
            return false;
        };

        for (start, state) in self.starts.iter_mut().zip(states) {
            start.state = state;
        }
        let call = calls.pop();
        self.settle(call);
        self.recording.failures.late.clear();
        true
    }

    /// Counts operations that have taken effect in every configuration, and keeps the last of them
    /// as evidence.
    fn settle(&mut self, settled: impl IntoIterator<Item = Call>) {
        for call in settled {
            self.settled += 1;
            self.recent.truncate(EVIDENCE_MAX - 1);
            self.recent.push_front(call);
        }
    }

    /// The verdict on an object with too many undecided operations. `reason` ends the sentence.
    fn give_up(&self, reason: &str) -> HistoryVerdict {
        let calls = &self.recording.calls;
        let key = &calls[0].operation.key;
        HistoryVerdict::Unknown(format!("{} operations on key {key} {reason}", calls.len()))
    }

    /// Chooses the line at which the segment ends: one at which as few operations as possible were
    /// pending. Returns the number of operations invoked before that line, and the line. All these
    /// operations have completed by now (`ok` or `info`).
    fn find_end(&self, threshold: usize) -> Option<(usize, usize)> {
        let calls = &self.recording.calls;
        let completed = self.recording.first_pending().map_or(calls.len(), |pending_line| {
            calls.partition_point(|call| call.line < pending_line)
        });
        let new_count = completed.checked_sub(self.carried)?;
        if new_count < threshold.min(UNDECIDED_MAX) {
            return None;
        }

        let end_line = |count: usize| calls.get(count).map_or(usize::MAX, |call| call.line);
        let answers = calls[..completed].iter().filter_map(|call| call.answer.as_ref());
        let mut answer_lines: Vec<usize> = answers.map(|answer| answer.line).collect();
        answer_lines.sort_unstable();

        // The segment takes at least half of the new operations. The latest of the best ends wins.
        let min_count = self.carried + new_count.div_ceil(2);
        let mut answered = calls[..min_count].iter().filter(|call| call.answer.is_some()).count();
        let mut best_count = completed;
        let mut fewest_pending = usize::MAX;
        for count in min_count..=completed {
            let end = end_line(count);
            // Those that were invoked before `end` and have an answer, less those answered by then.
            let pending = answered - answer_lines.partition_point(|&line| line < end);
            if pending <= fewest_pending {
                fewest_pending = pending;
                best_count = count;
            }
            answered += usize::from(calls.get(count).is_some_and(|call| call.answer.is_some()));
        }
        Some((best_count, end_line(best_count)))
    }

    /// Starts the next segment in these configurations, and forgets the operations that no longer
    /// matter. The finished segment had the first `count` operations, and ended before line `end`.
    fn start_next_segment(&mut self, count: usize, end: usize, mut starts: Vec<Configuration<T>>) {
        let later_calls = self.recording.calls.split_off(count);

        let is_settled = |call: &Call| {
            let is_linearized =
                |start: &Configuration<T>| start.linearized.binary_search(&call.line).is_ok();
            call.answer.as_ref().is_some_and(|answer| answer.line < end)
                || starts.iter().all(is_linearized)
        };

        let calls = std::mem::take(&mut self.recording.calls).into_iter();
        let (settled, mut calls): (Vec<Call>, Vec<Call>) = calls.partition(is_settled);
        self.settle(settled);

        let is_carried = |line: &usize| calls.binary_search_by_key(line, |call| call.line).is_ok();
        for start in &mut starts {
            start.linearized.retain(is_carried);
        }
        starts.dedup();

        self.carried = calls.len();
        self.carried_has_answers = calls.iter().any(|call| call.answer.is_some());
        self.starts = starts;
        calls.extend(later_calls);
        self.recording.calls = calls;
        self.recording.prune_late_failures();
    }
}

impl<S: SequentialSpecification + ?Sized> Checker for Linearizability<'_, S> {
    fn property(&self) -> Property {
        super::ENTRY.property
    }

    fn interest(&self) -> Interest {
        Interest::HISTORY
    }

    fn observe(&mut self, event: &Event) -> Result<(), Violation> {
        match &event.fact {
            Fact::History(history) => self.observe_line(history),
            _ => Ok(()),
        }
    }

    fn finish(&mut self, _end: Instant) -> Verdict {
        self.finish_history().into()
    }
}
