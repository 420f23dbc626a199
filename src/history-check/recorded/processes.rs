//! Matches each completion with its invocation, and rejects a history in which they do not match:
//! guessing would change the verdict.

use std::sync::Arc;

use elara_base::history::{Phase, Value};
use elara_base::primitives::sorted::SortedMap;

use crate::recorded::fields::{Fields, ParsedEntry};
use crate::recorded::{HistoryEntry, Invocation, LineError};

/// The number of nanoseconds by which time may go back between entries without an index: a process
/// reads the clock before it writes the entry. Only the order of the entries matters.
const TIME_REGRESSION_MAX: u64 = 10_000_000;

/// The last event of a process that is not idle.
#[derive(Debug)]
enum LastEvent {
    /// Its operation is pending.
    Invoked { line: u64, function: Arc<str>, value: Value },
    /// Its last operation has an unknown outcome, so the process must not appear again.
    Info { line: u64 },
}

/// The processes that are not idle, and the position in the history.
#[derive(Debug, Default)]
pub(super) struct Processes {
    last: SortedMap<u64, LastEvent>,
    /// The smallest valid index of the next entry.
    index_min: u64,
    /// The index that the next entry gets if it was recorded without one. Ignored entries count
    /// too.
    next_index: u64,
    time_max: u64,
}

impl Processes {
    /// Counts an ignored entry. If it has no index, it does not restrict the indices of later
    /// entries: Jepsen's nemesis may omit them.
    pub fn ignore(&mut self, fields: &Fields) -> Result<(), LineError> {
        match fields.index()? {
            None => self.next_index += 1,
            index => _ = self.assign_index(fields.line, index)?,
        }
        Ok(())
    }

    /// Matches an entry with its invocation.
    pub fn add(&mut self, entry: ParsedEntry) -> Result<HistoryEntry, LineError> {
        let ParsedEntry { line, index, process, phase, mut function, value, time, marks } = entry;
        self.check_time(line, index, time)?;
        let index = self.assign_index(line, index)?;

        let invoked = if phase == Phase::Invoke {
            let pending =
                LastEvent::Invoked { line, function: Arc::clone(&function), value: value.clone() };
            self.on_invoke(process, pending, line)?;
            None
        } else {
            Some(self.on_completion(process, phase, &mut function, line)?)
        };
        Ok(HistoryEntry { line, index, process, phase, function, value, time, invoked, marks })
    }

    /// Returns the recorded index, or else the next one. Indices must increase.
    fn assign_index(&mut self, line: u64, index: Option<u64>) -> Result<u64, LineError> {
        let index = index.unwrap_or(self.next_index);
        if index < self.index_min {
            let last = self.index_min - 1;
            let message =
                format!("index {index} comes after index {last}; sort the entries by index");
            return Err(LineError::new(line, message));
        }

        self.index_min = index.saturating_add(1);
        self.next_index = self.index_min;
        Ok(index)
    }

    /// Entries without an index must be in the order of their times.
    fn check_time(
        &mut self,
        line: u64,
        index: Option<u64>,
        time: Option<u64>,
    ) -> Result<(), LineError> {
        let Some(time) = time else { return Ok(()) };
        if index.is_none() && time.saturating_add(TIME_REGRESSION_MAX) < self.time_max {
            let message = format!(
                "time goes back from {} to {time}; sort the entries by time, or give each its \
                 `index`",
                self.time_max
            );
            return Err(LineError::new(line, message));
        }

        self.time_max = self.time_max.max(time);
        Ok(())
    }

    /// Records a pending operation. Fails if the process has another one that may be in flight.
    fn on_invoke(&mut self, process: u64, invoked: LastEvent, line: u64) -> Result<(), LineError> {
        let message = match self.last.insert(process, invoked) {
            None => return Ok(()),
            Some(LastEvent::Invoked { line: earlier, function, .. }) => format!(
                "process {process} invokes while its `{function}` of line {earlier} is in flight; \
                 complete that first, with `info` if its outcome is unknown"
            ),
            Some(LastEvent::Info { line: earlier }) => format!(
                "process {process} invokes again after its `info` of line {earlier}, although that \
                 operation may still be in flight; continue with a new process number"
            ),
        };
        Err(LineError::new(line, message))
    }

    /// Returns the invocation that the entry completes. If `function` is empty, fills it in from
    /// the invocation.
    fn on_completion(
        &mut self,
        process: u64,
        phase: Phase,
        function: &mut Arc<str>,
        line: u64,
    ) -> Result<Invocation, LineError> {
        let message = match self.last.remove(&process) {
            Some(LastEvent::Invoked { line: earlier, function: invoked, value })
                if invoked == *function || function.is_empty() =>
            {
                *function = invoked;
                if phase == Phase::Info {
                    self.last.insert(process, LastEvent::Info { line });
                }
                return Ok(Invocation { line: earlier, value });
            }
            Some(LastEvent::Invoked { line: earlier, function: invoked, .. }) => format!(
                "process {process} completes `{function}`, but it invoked `{invoked}` on line \
                 {earlier}; both entries need the same `f`"
            ),
            Some(LastEvent::Info { line: earlier }) => format!(
                "process {process} completes a `{function}` that already ended with `info` on line \
                 {earlier}; keep one of them"
            ),
            None => format!(
                "process {process} has `{phase}` of `{function}` without an `invoke` before it; \
                 add the invocation"
            ),
        };
        Err(LineError::new(line, message))
    }
}
