//! Draws operations on logs, and keeps a client's positions in them.
//!
//! In most workloads, each poll names one log. If the workload has `list-committed-offsets`, its
//! clients are [consumers](elara_base::history::logs), and behave like those of Maelstrom's Kafka
//! workload:
//!
//! - They poll all logs that are assigned to them, at first none, each from the offset after the
//!   last event that they got.
//! - They commit what a poll has returned, at once.
//! - `list-committed-offsets` assigns its logs. A new log is polled from 0, whatever the answer is.
//! - They crash and lose their assignment: sometimes, and whenever the outcome of an operation is
//!   unknown.
//! - In the end, each polls all logs from 0 until it has caught up or makes no more progress.
//!
//! A script, which replays operations during shrinking, has neither their offsets nor their
//! commits. So any part of a script still gives requests that follow these rules.

use std::cell::RefCell;
use std::rc::Rc;
use std::time::Duration;

use elara_base::history::{FunctionName, HistoryEvent, Operation, Phase, Value, functions, logs};
use elara_base::primitives::sorted::SortedMap;

use crate::generator::{Choices, OperationGenerator, RunPlan};
use crate::log::{COMMIT, LIST_COMMITTED, POLL, SEND};

/// A consumer crashes before one in this many polls.
const POLLS_PER_CRASH: u64 = 64;
/// The maximum number of logs in which a consumer is behind that it adds to an assignment.
const LOGS_BEHIND_MAX: usize = 4;
/// The number of logs that one final poll reads from 0. Maelstrom's library for Go ends at a line
/// of 64 KiB. An answer with all logs would pass that limit earlier than in Maelstrom, whose values
/// are shorter.
const FINAL_LOGS_MAX: usize = 100;
/// The number of final polls without progress after which a consumer gives up.
const STALLS_MAX: u32 = 15;
/// Each stall makes the pause before the next final poll this much longer. The pauses add up to
/// more than Maelstrom's 10 s.
const PAUSE_PER_STALL: Duration = Duration::from_millis(100);

/// An offset for each of some logs.
type Offsets = SortedMap<Value, i64>;

/// The knowledge of a client about logs.
#[derive(Clone, Debug, Default)]
pub(crate) struct LogPositions {
    is_consumer: bool,
    /// The offset from which it polls next. A consumer has one for each log that is assigned to it.
    next: Offsets,
    /// The greatest offset of an event that it sent or saw.
    last: Offsets,
    /// The greatest offset that any client sent or saw.
    ends: Rc<RefCell<Offsets>>,
    /// The greatest offset of an event that it sent, for the logs in which it has not polled that
    /// far.
    behind: Offsets,
    /// The last offsets of the previous poll, until they are committed.
    uncommitted: Offsets,
    final_polls: Option<FinalPolls>,
}

/// The progress of a consumer's final polls.
#[derive(Clone, Debug)]
struct FinalPolls {
    /// The greatest offsets that any client knows.
    ends: Offsets,
    has_begun: bool,
    /// The number of logs that the final polls have asked for.
    requested: usize,
    /// The number of final polls that made no progress.
    stalls: u32,
}

/// Sets the offset of a log, unless it has a greater one.
fn raise(offsets: &mut Offsets, log: &Value, offset: i64) {
    let known = offsets.entry(log.clone()).or_insert(offset);
    *known = offset.max(*known);
}

impl LogPositions {
    pub fn new(plan: &RunPlan) -> Self {
        let is_consumer = plan.functions.iter().any(|(function, _)| function.is(&LIST_COMMITTED));
        Self { is_consumer, ..Self::default() }
    }

    fn learn_offset(&mut self, log: &Value, offset: i64) {
        raise(&mut self.last, log, offset);
        raise(&mut self.ends.borrow_mut(), log, offset);
    }

    /// Moves its positions past the events that a poll has returned.
    fn learn_events(&mut self, poll: &Operation) {
        for (log, events) in logs::by_log(poll) {
            let Some(last) = logs::events(events).map(|(offset, _)| offset).max() else { continue };
            self.learn_offset(log, last);
            raise(&mut self.next, log, last.saturating_add(1));

            if self.behind.get(log).is_some_and(|sent| *sent <= last) {
                self.behind.remove(log);
            }
            if logs::is_consumer_poll(poll) {
                self.uncommitted.insert(log.clone(), last);
            }
        }
    }

    /// The number of offsets that the final polls have not reached.
    fn missing(&self) -> u64 {
        let Some(polls) = &self.final_polls else { return 0 };

        let mut missing: u64 = 0;
        for (log, &end) in &polls.ends {
            let next = match self.next.get(log) {
                Some(&next) if polls.has_begun => next,
                _ => 0,
            };
            let unread = end.saturating_add(1).saturating_sub(next);
            missing = missing.saturating_add(u64::try_from(unread).unwrap_or(0));
        }
        missing
    }

    /// An upper bound of the number of final polls that are still to come. Each of them lowers it.
    fn final_polls_left(&self) -> usize {
        let Some(polls) = &self.final_polls else { return 0 };
        let missing = self.missing();
        let stalls_left = STALLS_MAX.saturating_sub(polls.stalls);
        if missing == 0 || stalls_left == 0 {
            return 0;
        }

        usize::try_from(missing.saturating_add(stalls_left.into())).unwrap_or(usize::MAX)
    }
}

impl OperationGenerator for LogPositions {
    fn draw(&mut self, function: FunctionName, choices: &mut Choices<'_>) -> Operation {
        if function.is(&POLL) && self.is_consumer {
            let crashes = choices.stream.below(POLLS_PER_CRASH) == 0;
            // An empty list stands for the crash. For nil, `complete` fills in the offsets.
            let logs = if crashes { Value::list([]) } else { Value::Nil };
            return Operation::new(function, Value::Nil, logs);
        }

        let chooser = &choices.plan.chooser;
        // A probe of the recovery phase sends to the log that it is given.
        if choices.is_probe() {
            return Operation::new(function, chooser.probe(choices.key_number()), choices.unique());
        }

        let slot = chooser.draw(choices.stream);
        if function.is(&SEND) {
            // Values are unique over all logs, so that an event in the wrong log is noticed.
            let (log, _) = chooser.write(slot);
            return Operation::new(function, log, choices.unique());
        }
        let log = chooser.read(slot);
        if function.is(&POLL) {
            let from = self.next.get(&log).copied().unwrap_or_default();
            return Operation::new(function, log, from);
        }

        // `list-committed-offsets` assigns this log, and half of the time some in which it lags.
        let count = if choices.stream.below(2) == 0 { LOGS_BEHIND_MAX } else { 0 };
        let behind = self.behind.keys().rev().filter(|other| **other != log).take(count);
        let assigned = [&log].into_iter().chain(behind).cloned();
        Operation::new(function, Value::Nil, Value::list(assigned))
    }

    fn probed_keys(&self, function: FunctionName, plan: &RunPlan) -> u64 {
        if function.is(&SEND) { plan.chooser.count() } else { 0 }
    }

    /// Adds the offsets to a consumer's poll. A poll of no logs means that the consumer has
    /// crashed.
    fn complete(&mut self, operation: &mut Operation) {
        if logs::is_consumer_poll(operation) {
            match &operation.value {
                Value::Nil => operation.value = logs::offset_list(self.next.iter()),
                logs if logs.elements().is_empty() => self.next.clear(),
                _ => {}
            }
        }
    }

    /// Updates the positions from the end of an operation. Returns the commit that must follow a
    /// consumer's poll.
    fn learn(&mut self, argument: &Value, ended: &HistoryEvent) -> Option<(Duration, Operation)> {
        let function = &*ended.operation.function;
        let is_final = self.final_polls.as_ref().is_some_and(|polls| polls.has_begun);
        let missing_before = self.missing();

        match (function, ended.phase) {
            (functions::SEND, Phase::Ok) => {
                for (log, offset) in logs::offsets(&ended.operation) {
                    self.learn_offset(log, offset);
                    raise(&mut self.behind, log, offset);
                }
            }
            (functions::POLL, Phase::Ok) => self.learn_events(&ended.operation),
            (functions::LIST_COMMITTED_OFFSETS, Phase::Ok) => {
                // The logs in the argument are now assigned. A new one begins at offset 0.
                let position =
                    |log: &Value| (log.clone(), self.next.get(log).copied().unwrap_or(0));
                self.next = argument.elements().iter().map(position).collect();
            }
            // The assignment stays, even if the outcome is unknown.
            (functions::LIST_COMMITTED_OFFSETS, _) => {}
            // Until its final polls, an unknown outcome makes a consumer lose its assignment.
            (_, Phase::Info) if self.is_consumer && !is_final => self.next.clear(),
            _ => {}
        }

        let has_stalled =
            is_final && function == functions::POLL && self.missing() == missing_before;
        if let Some(polls) = &mut self.final_polls {
            polls.stalls += u32::from(has_stalled);
        }

        // A consumer commits at once what its poll has returned.
        let polled = std::mem::take(&mut self.uncommitted);
        if polled.is_empty() {
            return None;
        }
        let commit = Operation::new(&COMMIT, Value::Nil, logs::offset_list(polled.iter()));
        Some((Duration::ZERO, commit))
    }

    /// Begins the final reads. A consumer will poll all logs from 0: see `next_final`. Any other
    /// client returns a poll for each log, from the last event that it sent or saw there.
    fn begin_final(&mut self) -> Vec<Operation> {
        if !self.is_consumer {
            let polls =
                self.last.iter().map(|(log, &last)| Operation::new(&POLL, log.clone(), last));
            return polls.collect();
        }

        let ends = self.ends.borrow().clone();
        self.final_polls = Some(FinalPolls { ends, has_begun: false, requested: 0, stalls: 0 });
        Vec::new()
    }

    /// A consumer's next final poll; `None` once it has caught up or given up.
    fn next_final(&mut self) -> Option<Operation> {
        if self.final_polls_left() == 0 {
            return None;
        }
        let polls = self.final_polls.as_mut()?;
        if !polls.has_begun {
            polls.has_begun = true;
            self.next = polls.ends.keys().map(|log| (log.clone(), 0)).collect();
        }

        // Poll the logs in batches. After the last batch, nil stands for all of them.
        let new_logs: Vec<_> =
            self.next.iter().skip(polls.requested).take(FINAL_LOGS_MAX).collect();
        polls.requested += new_logs.len();
        let offsets = if new_logs.is_empty() { Value::Nil } else { logs::offset_list(new_logs) };
        Some(Operation::new(&POLL, Value::Nil, offsets))
    }

    fn final_operations_left(&self) -> (usize, Duration) {
        let stalls = self.final_polls.as_ref().map_or(0, |polls| polls.stalls);
        (self.final_polls_left(), stalls * PAUSE_PER_STALL)
    }
}
