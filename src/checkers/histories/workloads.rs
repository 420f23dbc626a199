//! The checkers of Maelstrom's workloads `echo` and `unique-ids`, for runs and for [recorded](crate::recorded::replay) histories.

use elara_base::history::{HistoryEvent, Phase, Value};
use elara_base::primitives::sorted::SortedMap;
use elara_base::primitives::time::Instant;
use elara_base::trace::{Event, Fact, Interest};

use crate::{Checker, Verdict, Violation};

fn history_event(event: &Event) -> Option<&HistoryEvent> {
    match &event.fact {
        Fact::History(event) => Some(event),
        _ => None,
    }
}

/// Checks that a response contains the value of its request. In a run, each request must also get one, until the first fault.
#[derive(Debug, Default)]
pub struct Echo {
    requests: SortedMap<u64, Value>,
    answers: u64,
    /// A recorded history has no start of a node, and does not show whether requests have arrived.
    has_started: bool,
    has_fault: bool,
}

impl Checker for Echo {
    fn name(&self) -> &'static str {
        "echo"
    }

    fn interest(&self) -> Interest {
        Interest::HISTORY.and(Interest::FAULTS).and(Interest::ARRIVALS)
    }

    fn observe(&mut self, event: &Event) -> Result<(), Violation> {
        self.has_started |= matches!(event.fact, Fact::Started { .. });
        self.has_fault |=
            matches!(event.fact, Fact::FaultBegan { .. } | Fact::Stopped(_) | Fact::Lost { .. });
        let Some(history) =
            history_event(event).filter(|history| history.operation.function == "echo")
        else {
            return Ok(());
        };
        let expected = match history.phase {
            Phase::Invoke => self.requests.insert(history.process, history.operation.value.clone()),
            _ => self.requests.remove(&history.process),
        };
        let (Some(expected), returned) = (expected, &history.operation.value) else {
            return Ok(());
        };
        self.answers += u64::from(history.phase == Phase::Ok);
        let got = match history.phase {
            Phase::Ok if expected != *returned => returned.to_string(),
            Phase::Fail | Phase::Info if self.has_started && !self.has_fault => {
                format!("no echo ({})", history.reason)
            }
            _ => return Ok(()),
        };
        let message = format!("{} asked for {expected} and got {got}", history.actor());
        Err(Violation::new(event.at, message).because(event).about(history.request))
    }

    fn finish(&mut self, _: Instant) -> Verdict {
        Verdict::ok_if(self.answers > 0, "no `echo` was answered")
    }
}

/// Checks that no id is generated twice.
#[derive(Debug, Default)]
pub struct Unique {
    seen: SortedMap<Value, Event>,
}

impl Checker for Unique {
    fn name(&self) -> &'static str {
        "unique-ids"
    }

    fn interest(&self) -> Interest {
        Interest::HISTORY
    }

    fn observe(&mut self, event: &Event) -> Result<(), Violation> {
        let generated = |history: &&HistoryEvent| {
            history.operation.function == "generate" && history.phase == Phase::Ok
        };
        let Some(history) = history_event(event).filter(generated) else { return Ok(()) };
        let id = history.operation.value.clone();
        let Some(before) = self.seen.insert(id.clone(), event.clone()) else { return Ok(()) };
        let violation = Violation::new(event.at, format!("the id {id} was generated twice"));
        let other = history_event(&before).expect("only history events are kept").request;
        Err(violation.because_both(&before, event).about(history.request).about(other))
    }

    fn finish(&mut self, _: Instant) -> Verdict {
        Verdict::ok_if(!self.seen.is_empty(), "no id was generated")
    }
}
