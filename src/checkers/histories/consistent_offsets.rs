//! **Consistent offsets**: an event keeps its offset in its log, and no poll skips or loses an event.
//!
//! The answer to a `send` is the offset of the event. A `poll` names the offset from which to read, and its answer is a list of
//! offsets, each with its event. Three properties are checked:
//!
//! 1. No offset ever has two events.
//! 2. From the requested offset to the last offset in its answer, a poll returns every event that a client knew before the poll.
//! 3. In the quiet phase, a poll returns nothing only if no event at the requested offset or after it has been known to a client
//!    for longer than the system may take to settle.
//!
//! Offsets need not be contiguous, and a poll may return any number of events. Source: the Kafka workloads of Jepsen
//! (*inconsistent offsets*, *lost writes*, *poll skips*) and Maelstrom.
//!
//! Input: the history of `send` and `poll`. Only the last 65,536 events of each log are remembered.

use crate::checker_set::BuiltInChecker;
use crate::history::{HistoryEvent, Phase, Value, functions};
use crate::kernel::ids::RequestId;
use crate::kernel::sorted::{SortedMap, SortedSet};
use crate::kernel::time::Instant;
use crate::recent::CAPACITY;
use crate::recorded::{HistoryVerdict, Settling, replay};
use crate::registry::{AppliesTo, Build, CheckerEntry, PropertyKind, Severity, new_checker};
use crate::run_state::RunState;
use crate::trace::{Event, Fact, Interest};
use crate::{Verdict, Violation};

pub(crate) const ENTRY: CheckerEntry = CheckerEntry {
    name: NAME,
    about: "An event keeps its offset in its log, and no poll skips or loses one.",
    kind: PropertyKind::Safety,
    applies_to: AppliesTo::SystemsThatPromiseIt,
    relies_on_disks: true,
    severity: Severity::WrongAnswer,
    needs_final_reads: false,
    interest: Interest::HISTORY.and(Interest::FAULTS),
    source: "Jepsen's Kafka workload; Kreps, Narkhede and Rao 2011, section 3.1",
    needs: "the history of `send` and `poll`",
    build: Build::Once(new_checker::<ConsistentOffsets>),
};

/// The name of the checker.
pub const NAME: &str = "consistent-offsets";

/// Checks a recorded history of `send` and `poll`.
#[must_use]
pub fn check(history: &[HistoryEvent], settling: Settling) -> HistoryVerdict {
    replay(Recorded(ConsistentOffsets::default(), settling), history)
}

/// The checker for a recorded history.
struct Recorded(ConsistentOffsets, Settling);

impl crate::Checker for Recorded {
    fn name(&self) -> &'static str {
        NAME
    }

    fn interest(&self) -> Interest {
        Interest::HISTORY
    }

    fn observe(&mut self, event: &Event) -> Result<(), Violation> {
        self.0.add(event, &|known, poll, invoked| self.1.must_show(known, poll, invoked))
    }

    fn finish(&mut self, _: Instant) -> Verdict {
        self.0.verdict()
    }
}

/// Whether an event that has been known since the first time must be returned by a poll that was invoked at the second time.
type MustShow<'a> = &'a dyn Fn(Instant, &HistoryEvent, Instant) -> bool;

/// The events of one log, by offset, each with the first answer that contained it.
type EventLog = SortedMap<i64, (Value, Event)>;

/// Checks that a log is the same for all clients.
#[derive(Debug, Default)]
struct ConsistentOffsets {
    logs: SortedMap<Value, EventLog>,
    /// The pending poll of each process: the requested offset, and the time of the invocation.
    polls: SortedMap<u64, (i64, Instant)>,
    /// The event that each process is sending.
    sends: SortedMap<u64, Value>,
    has_polled: bool,
}

impl ConsistentOffsets {
    /// Records that an answer shows `value` at `offset`.
    fn record(
        &mut self,
        history: &HistoryEvent,
        offset: i64,
        value: &Value,
        event: &Event,
    ) -> Result<(), Violation> {
        let key = &history.operation.key;
        let log = self.logs.entry(key.clone()).or_default();
        let (recorded, witness) =
            &*log.entry(offset).or_insert_with(|| (value.clone(), event.clone()));
        if recorded != value {
            let message =
                format!("offset {offset} of log {key} has two events: {recorded} and {value}");
            let violation = Violation::new(event.at, message).because_both(witness, event);
            return Err(violation.about(history.request).about(request_of(witness)));
        }
        if log.len() > CAPACITY {
            log.pop_first();
        }
        Ok(())
    }

    fn check_poll(
        &mut self,
        history: &HistoryEvent,
        event: &Event,
        must_show: MustShow<'_>,
    ) -> Result<(), Violation> {
        let (from, invoked_at) = self.polls.remove(&history.process).unwrap_or_default();
        let Value::List(pairs) = &history.operation.value else { return Ok(()) };
        let mut offsets = SortedSet::new();
        for pair in &**pairs {
            let Value::List(pair) = pair else { continue };
            let [Value::Int(offset), value] = &**pair else { continue };
            self.record(history, *offset, value, event)?;
            offsets.insert(*offset);
        }
        self.has_polled |= !offsets.is_empty();
        let (client, key) = (history.actor(), &history.operation.key);
        let Some(log) = self.logs.get(key) else { return Ok(()) };
        let missing = if let Some(&last) = offsets.last() {
            let mut expected = log.range(from.min(last)..=last);
            expected
                .find(|(offset, (_, witness))| witness.at < invoked_at && !offsets.contains(offset))
        } else {
            log.range(from..).find(|(_, (_, witness))| must_show(witness.at, history, invoked_at))
        };
        let Some((offset, (value, witness))) = missing else { return Ok(()) };
        let message = format!(
            "{client} polls log {key} from offset {from} on, and does not get {value} at offset {offset}"
        );
        let violation = Violation::new(event.at, message).because_both(witness, event);
        Err(violation.about(history.request).about(request_of(witness)))
    }
}

fn request_of(event: &Event) -> RequestId {
    match &event.fact {
        Fact::History(answer) => answer.request,
        _ => unreachable!("only answers are remembered"),
    }
}

impl BuiltInChecker for ConsistentOffsets {
    fn observe(&mut self, event: &Event, run: &RunState) -> Result<(), Violation> {
        self.add(event, &|known, _, invoked| {
            let since = known.max(run.quiet.last_node_back());
            run.had_time_to_settle(since, invoked) && !run.quiet.is_any_node_away()
        })
    }

    fn finish(&mut self, _: Instant, _: &RunState) -> Verdict {
        self.verdict()
    }
}

impl ConsistentOffsets {
    fn add(&mut self, event: &Event, must_show: MustShow<'_>) -> Result<(), Violation> {
        let Fact::History(history) = &event.fact else { return Ok(()) };
        let value = &history.operation.value;
        match (&*history.operation.function, history.phase) {
            (functions::POLL, Phase::Invoke) => {
                let from = value.as_int().unwrap_or_default();
                self.polls.insert(history.process, (from, event.at));
                Ok(())
            }
            (functions::POLL, Phase::Ok) => self.check_poll(history, event, must_show),
            (functions::SEND, Phase::Invoke) => {
                self.sends.insert(history.process, value.clone());
                Ok(())
            }
            // The answer is the offset.
            (functions::SEND, Phase::Ok) => match (value, self.sends.remove(&history.process)) {
                (Value::Int(offset), Some(sent)) => self.record(history, *offset, &sent, event),
                _ => Ok(()),
            },
            _ => Ok(()),
        }
    }

    fn verdict(&self) -> Verdict {
        Verdict::ok_if(self.has_polled, "no poll returned an event")
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::history::Operation;
    use crate::testing::{Script, assert_ok, assert_unknown, assert_violation, settling};

    fn check(script: &Script) -> Verdict {
        script.check_with("consistent-offsets", &settling())
    }

    fn events(events: &[(i64, i64)]) -> Value {
        Value::list(
            events.iter().map(|&(offset, event)| Value::list([offset.into(), event.into()])),
        )
    }

    impl Script {
        fn sends(self, process: u64, event: i64, offset: i64) -> Self {
            self.invoke(process, Operation::new(functions::SEND, 0, event)).ok(process, offset)
        }

        fn polls(self, process: u64, from: i64, result: &[(i64, i64)]) -> Self {
            let poll = Operation::new(functions::POLL, 0, from);
            self.invoke(process, poll).ok(process, events(result))
        }
    }

    /// Two events are acknowledged, with a gap between their offsets.
    fn sent() -> Script {
        Script::new().sends(1, 70, 4).sends(2, 80, 6)
    }

    #[test]
    fn consumers_of_one_log_see_the_same_events() {
        assert_ok(&check(&sent().polls(3, 0, &[(4, 70), (6, 80)]).polls(4, 5, &[(6, 80)])));
        assert_ok(&check(&sent().polls(3, 0, &[(4, 70)]).polls(3, 5, &[])));
    }

    #[test]
    fn two_events_at_one_offset_are_a_violation() {
        let text = "offset 4 of log 0 has two events: 70 and 80";
        assert_violation(&check(&sent().polls(3, 0, &[(4, 80)])), text);
        assert_violation(&check(&Script::new().sends(1, 70, 4).sends(2, 80, 4)), text);
    }

    #[test]
    fn a_poll_that_skips_an_event_is_a_violation() {
        let verdict = check(&sent().polls(3, 3, &[(6, 80)]));
        assert_violation(
            &verdict,
            "c3 polls log 0 from offset 3 on, and does not get 70 at offset 4",
        );
    }

    #[test]
    fn an_event_that_was_acknowledged_during_a_poll_may_be_missing_from_it() {
        let poll = Operation::new(functions::POLL, 0, 0);
        let script = Script::new().sends(1, 80, 6).invoke(3, poll).sends(1, 70, 4);
        assert_ok(&check(&script.ok(3, events(&[(6, 80)]))));
    }

    #[test]
    fn a_log_that_ends_before_an_acknowledged_event_is_a_violation_when_all_is_quiet() {
        let quiet = sent().polls(3, 0, &[(4, 70)]).at(100).phase("quiet");
        assert_ok(&check(&quiet.clone().at(105).polls(3, 5, &[])));
        let verdict = check(&quiet.at(115).polls(3, 5, &[]));
        assert_violation(&verdict, "and does not get 80 at offset 6");
    }

    #[test]
    fn without_events_there_is_nothing_to_check() {
        assert_unknown(&check(&sent().polls(3, 7, &[])), "no poll returned an event");
    }
}
