//! Pairs the end of each operation with its invocation, for the checkers of workloads.

use elara_base::history::{HistoryEvent, Phase, Value};
use elara_base::primitives::sorted::SortedMap;
use elara_base::trace::{Event, Fact, Moment};

use crate::{Evidence, Observation, Violation};

/// An operation of a client, pending or complete.
#[derive(Clone, Debug)]
#[non_exhaustive]
pub struct ClientCall {
    /// The moment of its invocation.
    pub invoked: Moment,
    /// Its argument.
    pub argument: Value,
    /// The moment of its latest event.
    pub end: Moment,
    /// Its latest event. The phase is `Invoke` if it has only begun.
    pub ended: HistoryEvent,
}

impl ClientCall {
    /// Its result, if it has ended ok.
    #[must_use]
    pub const fn result(&self) -> &Value {
        &self.ended.operation.value
    }

    /// The violation that its end proves.
    #[must_use]
    pub fn violation(&self, message: String) -> Violation {
        self.violation_without_evidence(message).because(self.evidence())
    }

    /// The violation that its end proves together with that of an earlier call.
    #[must_use]
    pub fn contradicts(&self, earlier: &Self, message: String) -> Violation {
        // A call may contradict itself. Then it is the only evidence.
        if earlier.end == self.end {
            return self.violation(message);
        }
        let violation = self.violation_without_evidence(message);
        violation.because_both(earlier.evidence(), self.evidence()).about(earlier.ended.request)
    }

    fn violation_without_evidence(&self, message: String) -> Violation {
        Violation::new(self.end.at, message).about(self.ended.request)
    }

    /// The call's latest event as evidence. Its fact replaces the empty remark of `Evidence::new`.
    fn evidence(&self) -> Evidence {
        let observation = Observation::Fact(Fact::History(Box::new(self.ended.clone())));
        Evidence { observation, ..Evidence::new(self.end, self.ended.client, "") }
            .about(self.ended.request)
    }
}

/// The operations that have not ended: the invocation and the argument of each, by process.
#[derive(Clone, Debug, Default)]
pub struct ClientCalls(SortedMap<u64, (Moment, Value)>);

impl ClientCalls {
    /// Returns the call that this event begins or ends; `None` for any other event.
    pub fn observe(&mut self, event: &Event) -> Option<ClientCall> {
        let Fact::History(history) = &event.fact else { return None };
        let end = Moment { at: event.at, event: event.number };

        let (invoked, argument) = if history.phase == Phase::Invoke {
            self.0.insert(history.process, (end, history.operation.value.clone()));
            (end, history.operation.value.clone())
        } else {
            self.0.remove(&history.process)?
        };
        Some(ClientCall { invoked, argument, end, ended: (**history).clone() })
    }
}
