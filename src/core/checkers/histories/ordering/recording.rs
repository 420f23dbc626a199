//! The operations of a history, with their answers and the lines on which they began and ended.

use elara_base::history::{HistoryEvent, Operation, Phase, Value};
use elara_base::primitives::ids::{ClientId, RequestId};
use elara_base::primitives::sorted::SortedMap;
use elara_base::primitives::time::Instant;
use elara_base::words::operations::{noun, with_result};

use crate::models::{Effect, SequentialSpecification};

/// An operation that took effect, or may have.
#[derive(Clone, Debug)]
pub(in crate::histories) struct Call {
    /// The line that invoked it, from 0.
    pub line: usize,
    pub process: u64,
    /// The client behind the process, in a run of elara: reports then name the client.
    pub client: Option<ClientId>,
    /// Whether it is from a file. Its times may be missing there, so reports name its line instead.
    pub is_from_a_file: bool,
    pub request: RequestId,
    pub operation: Operation,
    pub effect: Effect,
    pub at: Instant,
    /// `None` if its outcome is unknown.
    pub answer: Option<Answer>,
}

impl Call {
    /// The operation as a noun: `c0's read of key 1`.
    pub fn noun(&self) -> String {
        format!("{}'s {}", self.process_name(), noun(&self.operation))
    }

    /// The operation and its outcome, as a sentence.
    pub fn sentence(&self) -> String {
        match &self.answer {
            Some(answer) => {
                format!("{}'s {}", self.process_name(), with_result(&self.operation, &answer.value))
            }
            None => format!("{} has an unknown outcome", self.noun()),
        }
    }

    fn process_name(&self) -> String {
        self.client.map_or_else(|| format!("p{}", self.process), |client| client.to_string())
    }

    /// The time of its answer, or of its invocation if its outcome is unknown.
    pub fn last_event_at(&self) -> Instant {
        self.answer.as_ref().map_or(self.at, |answer| answer.at)
    }
}

/// The answer of an operation that took effect.
#[derive(Clone, Debug)]
pub(in crate::histories) struct Answer {
    /// The line of the history.
    pub line: usize,
    pub at: Instant,
    pub value: Value,
}

/// The updates that failed, in the order of their failures.
#[derive(Clone, Debug, Default)]
pub(in crate::histories) struct Failures {
    pub calls: Vec<Call>,
    /// Those that were pending while another operation was answered, each with the time of its
    /// failure. Until then, the update could explain that answer.
    pub late: Vec<(Call, Instant)>,
}

/// The relevant operations of a history that the model knows, in the order of invocation.
///
/// Failed operations have no effect, and reads of unknown outcome reveal nothing: both are omitted.
/// An operation that never ends has an unknown outcome, even if its process invokes another one.
#[derive(Clone, Debug, Default)]
pub(in crate::histories) struct Recording {
    pub calls: Vec<Call>,
    /// The number of operations that the model does not know.
    pub ignored: usize,
    pub failures: Failures,
    last_answer_line: usize,
    /// The line of the pending invocation of each process.
    pending: SortedMap<u64, usize>,
}

impl Recording {
    pub fn from_history<S: SequentialSpecification + ?Sized>(
        history: &[HistoryEvent],
        specification: &S,
    ) -> Self {
        let mut recording = Self::default();
        for (line, event) in history.iter().enumerate() {
            recording.add(line, event, specification);
        }
        recording.close();
        recording
    }

    /// Adds the event at position `line` of the history. An invocation becomes a new call, and any
    /// other event ends the pending call of its process.
    pub fn add<S: SequentialSpecification + ?Sized>(
        &mut self,
        line: usize,
        event: &HistoryEvent,
        specification: &S,
    ) {
        let pending_line = self.pending.remove(&event.process);
        if event.phase != Phase::Invoke {
            if let Some(invoked) = pending_line {
                self.complete(invoked, line, event);
            }
            return;
        }

        // The previous operation of the process will never end.
        if let Some(invoked) = pending_line {
            self.set_unknown(invoked);
        }
        let Some(effect) = specification.effect(&event.operation) else {
            self.ignored += 1;
            return;
        };

        self.pending.insert(event.process, line);
        self.calls.push(Call {
            line,
            process: event.process,
            client: None,
            is_from_a_file: event.client == ClientId::UNKNOWN,
            request: event.request,
            operation: event.operation.clone(),
            effect,
            at: event.at,
            answer: None,
        });
    }

    /// Ends the operation of line `invoked` with the event on `line`.
    fn complete(&mut self, invoked: usize, line: usize, event: &HistoryEvent) {
        let index = self.position_of(invoked);
        match event.phase {
            Phase::Ok => {
                let value = event.operation.value.clone();
                self.calls[index].answer = Some(Answer { line, at: event.at, value });
                self.last_answer_line = line;
            }
            Phase::Fail => {
                let failed = self.calls.remove(index);
                if failed.effect == Effect::Update {
                    // Another operation was answered while this update was pending.
                    if failed.line < self.last_answer_line {
                        self.failures.late.push((failed.clone(), event.at));
                    }
                    self.failures.calls.push(failed);
                }
            }
            Phase::Info | Phase::Invoke => self.set_unknown(invoked),
        }
    }

    /// Ends the history: pending operations never get an answer.
    pub fn close(&mut self) {
        for invoked in std::mem::take(&mut self.pending).into_values() {
            self.set_unknown(invoked);
        }
    }

    /// Ends the operation invoked on this line without an answer. A read is dropped, since it
    /// reveals nothing.
    fn set_unknown(&mut self, invoked: usize) {
        let call = self.position_of(invoked);
        if self.calls[call].effect == Effect::ReadOnly {
            self.calls.remove(call);
        }
    }

    fn position_of(&self, invoked: usize) -> usize {
        let position = self.calls.binary_search_by_key(&invoked, |call| call.line);
        position.expect("pending operations are listed")
    }

    /// Forgets the late failures that precede every answer in `calls`. These updates had failed
    /// already, so they could not explain any of these answers.
    pub fn prune_late_failures(&mut self) {
        if self.failures.late.is_empty() {
            return;
        }

        let answers = self.calls.iter().filter_map(|call| call.answer.as_ref());
        match answers.map(|answer| answer.at).min() {
            Some(first_at) => self.failures.late.retain(|(_, failed_at)| first_at < *failed_at),
            None => self.failures.late.clear(),
        }
    }

    /// The first line that invoked an operation which is still pending.
    pub fn first_pending(&self) -> Option<usize> {
        self.pending.values().min().copied()
    }

    pub fn answer_count(&self) -> usize {
        self.calls.iter().filter(|call| call.answer.is_some()).count()
    }

    /// The operations on each key, in the order of the keys.
    pub fn by_key(self) -> Vec<Vec<Call>> {
        let mut keys: SortedMap<Value, Vec<Call>> = SortedMap::new();
        for call in self.calls {
            match keys.get_mut(&call.operation.key) {
                Some(calls) => calls.push(call),
                None => {
                    keys.insert(call.operation.key.clone(), vec![call]);
                }
            }
        }
        keys.into_values().collect()
    }
}

/// The history up to and including line `last`. Operations that end later have an unknown outcome.
pub(in crate::histories) fn prefix(calls: &[Call], last: usize) -> Vec<Call> {
    let invoked = calls.iter().take_while(|call| call.line <= last).cloned();
    let calls = invoked.map(|mut call| {
        call.answer = call.answer.filter(|answer| answer.line <= last);
        call
    });
    calls.filter(|call| call.answer.is_some() || call.effect == Effect::Update).collect()
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::models::KeyValue;
    use crate::testing::Script;

    fn read() -> Operation {
        Operation::new("read", 1, Value::Nil)
    }

    #[test]
    fn an_answer_without_a_model_belongs_to_no_other_operation() {
        let script = Script::new().invoke(1, Operation::new("write", 1, 5));
        let script = script.invoke(1, Operation::new("jump", 1, 7)).ok(1, 7);
        let recording = Recording::from_history(&script.recorded(), &KeyValue::REGISTER);
        assert_eq!((recording.calls.len(), recording.answer_count(), recording.ignored), (1, 0, 1));
    }

    #[test]
    fn a_prefix_omits_later_answers_and_pending_reads() {
        let script = Script::new().invoke(1, Operation::new("write", 1, 5)).invoke(2, read());
        let script = script.invoke(3, read()).ok(3, 5).ok(1, Value::Nil).ok(2, 5);
        let calls = Recording::from_history(&script.recorded(), &KeyValue::REGISTER).calls;
        let of_prefix = |last: usize| -> Vec<(u64, bool)> {
            let calls = prefix(&calls, last);
            calls.iter().map(|call| (call.process, call.answer.is_some())).collect()
        };

        assert_eq!(of_prefix(0), [(1, false)]);
        assert_eq!(of_prefix(2), [(1, false)]);
        assert_eq!(of_prefix(3), [(1, false), (3, true)]);
        assert_eq!(of_prefix(5), [(1, true), (2, true), (3, true)]);
    }
}
