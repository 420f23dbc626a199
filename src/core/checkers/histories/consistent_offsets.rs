//! **Consistent offsets**: each event that was sent has one offset in its log, and no poll skips,
//! repeats or loses an event.
//!
//! | property | Jepsen's name for its violation |
//! |---|---|
//! | No offset has two events. | inconsistent offsets |
//! | A log has an event at most once per send to it that did not fail. | duplicate, aborted read |
//! | The offsets of the sends of one process to one log increase. | nonmonotonic send |
//! | The offsets in the answer to a poll increase, from the requested one on. | nonmonotonic poll |
//! | No event ever has an offset that a poll has passed over. | poll skip |
//! | A poll from offset 0 begins with the first event that was known before it. | lost write |
//! | After the faults, polls do not end before an event that has had time to spread. | unseen |
//! | A consumer starting at a listed committed offset skips no event that nobody committed. | |
//!
//! Offsets need not be contiguous, and a poll may return any number of events. A committed offset
//! may be stale or decrease.
//!
//! [Consumers](elara_base::history::logs) are promised less, as in Maelstrom: it is enough that
//! *some* poll returns an event. So a log may drop the events at its beginning that were polled,
//! and a node may serve only some of the logs.
//!
//! Source: the Kafka workloads of Jepsen and Maelstrom. Input: the history of operations on logs.
//! Only the last 65,536 events of each log are remembered.

mod event_log;

use elara_base::history::{HistoryEvent, Operation, Phase, Value, functions, logs};
use elara_base::primitives::sorted::SortedMap;
use elara_base::primitives::time::Instant;
use elara_base::trace::{Event, Fact, Interest, Milestone};
use elara_base::words::count_of;

use crate::checker_set::BuiltInChecker;
use crate::histories::consistent_offsets::event_log::{EventLog, contradiction, history_of};
use crate::recorded::{HistoryVerdict, replay};
use crate::registry::{AppliesTo, Build, RegistryEntry, new_checker};
use crate::run_state::RunState;
use crate::{Awaited, Property, Severity, Verdict, Violation, VisibilityDeadline, When};

pub(crate) const ENTRY: RegistryEntry = RegistryEntry {
    property: Property {
        about: "Each event that was sent has one offset in its log, and no poll skips, repeats or \
            loses one.",
        severity: Severity::WrongAnswer,
        is_required: false,
        ..Property::new(NAME, When::Always)
    },
    applies_to: AppliesTo::SystemsThatPromiseIt,
    interest: Interest::HISTORY.and(Interest::FAULTS),
    source: "Jepsen's Kafka workload; Kreps, Narkhede and Rao 2011, section 3.1",
    needs: "the history of `send` and `poll`",
    build: Build::Once(new_checker::<ConsistentOffsets>),
};

/// The name of the checker.
pub const NAME: &str = "consistent-offsets";

/// Checks a recorded history of operations on logs.
#[must_use]
pub fn check(history: &[HistoryEvent], visibility: VisibilityDeadline) -> HistoryVerdict {
    replay(&mut RecordedOffsets { offsets: ConsistentOffsets::default(), visibility }, history)
}

/// The checker for a recorded history.
struct RecordedOffsets {
    offsets: ConsistentOffsets,
    visibility: VisibilityDeadline,
}

impl crate::Checker for RecordedOffsets {
    fn property(&self) -> Property {
        ENTRY.property
    }

    fn interest(&self) -> Interest {
        Interest::HISTORY
    }

    fn observe(&mut self, event: &Event) -> Result<(), Violation> {
        self.offsets
            .add(event, &|known, poll, invoked| self.visibility.must_show(known, poll, invoked))
    }

    fn finish(&mut self, _: Instant) -> Verdict {
        self.offsets.verdict()
    }
}

/// Decides whether a poll must return an event. The arguments are the time since which the event is
/// known, the poll's answer, and the time of the poll's invocation.
type MustShow<'a> = &'a dyn Fn(Instant, &HistoryEvent, Instant) -> bool;

/// Checks that each log is the same for all clients.
#[derive(Debug, Default)]
struct ConsistentOffsets {
    logs: SortedMap<Value, EventLog>,
    /// The pending send or poll of each process, and the time of its invocation.
    pending: SortedMap<u64, (Operation, Instant)>,
    has_polled: bool,
    has_consumers: bool,
    /// Whether a poll in this round of final reads has ended before an event that is known.
    has_short_poll: bool,
}

impl BuiltInChecker for ConsistentOffsets {
    fn observe(&mut self, event: &Event, run: &RunState) -> Result<(), Violation> {
        if matches!(event.fact, Fact::Recovery(Milestone::ReadsBegan)) {
            self.has_short_poll = false;
        }
        self.add(event, &|known, _, invoked| run.recovery.must_show(known, invoked))
    }

    /// Asks for another round of final polls while polls still lack events. That is useless if a
    /// node is down or cut off, because only it may have them, or if a loss is already proven.
    fn awaits(&self, _: Instant, run: &RunState) -> Option<Awaited> {
        let has_unpolled = self.logs.values().any(|log| log.unpolled_count() > 0);
        let is_behind = self.has_short_poll || (self.has_consumers && has_unpolled);
        let may_catch_up = !run.recovery.is_any_node_away() && !self.verdict().is_violation();
        (is_behind && may_catch_up).then_some(Awaited::Data)
    }

    fn finish(&mut self, _: Instant, _: &RunState) -> Verdict {
        let unpolled = self.logs.values().map(EventLog::unpolled_count).sum();
        match self.verdict() {
            // The final polls of consumers read all logs in full.
            Verdict::Ok if self.has_consumers && unpolled > 0 => Verdict::Unknown(format!(
                "no poll returned {}, and no final poll shows a loss: they were not answered, or \
                 came too soon after the faults",
                count_of(unpolled, "acknowledged event")
            )),
            verdict => verdict,
        }
    }
}

impl ConsistentOffsets {
    fn log(&mut self, key: &Value) -> &mut EventLog {
        self.logs.entry(key.clone()).or_insert_with(|| EventLog::new(key.clone()))
    }

    /// Adds an event of the history to the log that it is about, and checks it against all earlier
    /// answers.
    fn add(&mut self, event: &Event, must_show: MustShow<'_>) -> Result<(), Violation> {
        let Fact::History(history) = &event.fact else { return Ok(()) };
        let operation @ Operation { function, key, value } = &history.operation;
        if history.phase == Phase::Invoke {
            self.on_invocation(history);
            return Ok(());
        }

        match (&**function, history.phase, self.pending.remove(&history.process)) {
            (functions::POLL, Phase::Ok, Some((invoked, at))) => {
                self.check_poll(&invoked, at, event, must_show)
            }
            (functions::SEND, Phase::Ok, Some((invoked, _))) => match value {
                Value::Int(offset) => {
                    self.log(key).acknowledge_send(&invoked.value, *offset, event)
                }
                _ => Ok(()),
            },
            (functions::SEND, Phase::Fail, Some((invoked, _))) => {
                self.log(key).fail_send(&invoked.value, event)
            }
            (functions::LIST_COMMITTED_OFFSETS, Phase::Ok, _) => {
                for (key, listed) in logs::offsets(operation) {
                    self.log(key).check_committed(listed, event)?;
                }
                Ok(())
            }
            _ => Ok(()),
        }
    }

    /// Records an invocation. Only sends and polls are kept as pending.
    fn on_invocation(&mut self, history: &HistoryEvent) {
        let operation = &history.operation;
        match &*operation.function {
            functions::SEND => self.log(&operation.key).begin_send(&operation.value),
            functions::POLL => self.has_consumers |= logs::is_consumer_poll(operation),
            functions::COMMIT_OFFSETS => {
                for (key, last) in logs::offsets(operation) {
                    self.log(key).begin_commit(last);
                }
                return;
            }
            _ => return,
        }
        self.pending.insert(history.process, (operation.clone(), history.at));
    }

    /// Checks the answer to a poll, log by log: its events were sent there, are in order, and skip
    /// nothing. An empty answer says that the logs end, so no event may be due beyond the requested
    /// offsets.
    fn check_poll(
        &mut self,
        invoked: &Operation,
        invoked_at: Instant,
        answer: &Event,
        must_show: MustShow<'_>,
    ) -> Result<(), Violation> {
        let history = history_of(answer);
        let is_consumer = logs::is_consumer_poll(invoked);
        let requested: SortedMap<&Value, i64> = logs::offsets(invoked).collect();

        let mut is_empty = true;
        for (key, events) in logs::by_log(&history.operation) {
            let polled: Vec<(i64, &Value)> = logs::events(events).collect();
            let Some(&(first, _)) = polled.first() else { continue };
            is_empty = false;
            self.check_origins(key, &polled, answer)?;

            let from = requested.get(&key).copied();
            let log = self.log(key);
            log.add_polled(from, &polled, answer)?;
            let passed_over = from.unwrap_or(first)..first;
            log.check_beginning(passed_over, invoked_at, is_consumer, answer)?;
        }

        // An answer may be limited in size, so only an empty one shows that the logs end.
        if !is_empty {
            self.has_polled = true;
            return Ok(());
        }

        let is_due = |known| must_show(known, history, invoked_at);
        for (key, from) in logs::offsets(invoked) {
            if is_consumer {
                // Another consumer's poll may still return the event, so only note the miss.
                self.log(key).add_miss(from, is_due, answer);
            } else {
                let log = self.log(key);
                log.check_end(from, is_due, answer)?;

                // Missing an event that is not yet due is no violation, but needs another poll.
                let is_short = log.check_end(from, |known| known < invoked_at, answer).is_err();
                self.has_short_poll |= is_short;
            }
        }
        Ok(())
    }

    /// Checks that each polled event was sent to its log.
    fn check_origins(
        &mut self,
        key: &Value,
        polled: &[(i64, &Value)],
        answer: &Event,
    ) -> Result<(), Violation> {
        let log = self.log(key);
        let Some((offset, value)) = polled.iter().find(|(_, value)| !log.has_send_of(value)) else {
            return Ok(());
        };

        let actual_log = self.logs.iter().find(|(_, log)| log.has_send_of(value));
        let origin = match actual_log {
            Some((other, _)) => format!("which was sent to log {other}"),
            None => "which nobody has sent to it".to_owned(),
        };
        let client = history_of(answer).actor();
        let message =
            format!("{client} polls log {key}, and gets {value} at offset {offset}, {origin}");
        let witness = actual_log.and_then(|(_, log)| log.witness_of(value));
        Err(contradiction(witness.unwrap_or(answer), answer, message))
    }

    /// The verdict so far: a violation if a consumer's poll missed an event that was due, and no
    /// poll has returned that event since.
    fn verdict(&self) -> Verdict {
        match self.logs.values().find_map(EventLog::unseen) {
            Some(violation) => Verdict::Violation(violation),
            None => Verdict::ok_if(self.has_polled, "no poll returned an event"),
        }
    }
}

#[cfg(test)]
mod tests;
