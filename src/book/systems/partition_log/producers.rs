//! A leader recognises the retries of producers
//! ([`idempotent_receiver`](elara_patterns::idempotent_receiver)).
//!
//! Each event in the log has the session and the sequence number of its request, and events are
//! never deleted. So the log is the replicated table of sessions, and a new leader reads the table
//! from there. The check may come before the append, because a leader removes nothing from its log:
//! if the first copy is there, it is committed with the rest, or the leader is deposed.

use elara_base::history::Value;
use elara_base::node::{Reply, ReplyToken};
use elara_base::primitives::ids::{LogIndex, RequestId};
use elara_patterns::idempotent_receiver::{LogTime, RequestStatus, SessionTable};
use elara_patterns::replicated_log::ReplicatedLog;

use crate::components::engine::{EntryContent, Payload};
use crate::components::replicated::Acknowledge;
use crate::partition_log::broker::Broker;
use crate::partition_log::{Ctx, ProducedEvent};

/// Sessions last as long as their events, so they need no time.
const NO_TIME: LogTime = LogTime(0);

/// The offset of the last event of each producer in a leader's log.
#[derive(Default)]
pub(super) struct Producers(SessionTable<LogIndex>);

impl Producers {
    /// Builds the table from all events in a log.
    pub(super) fn of(log: &ReplicatedLog<Payload<ProducedEvent>>) -> Self {
        let mut producers = Self::default();
        for (offset, entry) in log.entries_from(LogIndex(1), usize::MAX) {
            if let EntryContent::Command(event) = entry.command.content() {
                producers.record(event.request, offset);
            }
        }
        producers
    }

    fn record(&mut self, request: RequestId, offset: LogIndex) {
        self.0.open(request.session, NO_TIME);
        // A producer sends one event at a time, so it no longer waits for earlier ones.
        self.0.record(request, request.sequence, NO_TIME, offset);
    }
}

impl Broker {
    /// The offset of a request's event; `None` if its producer has sent a later one. A new event
    /// gets the offset `next`, and the caller must append it there.
    pub(super) fn offset_of(&mut self, request: RequestId, next: LogIndex) -> Option<LogIndex> {
        let leadership = self.leadership.as_mut().expect("only a leader has pending events");
        match (self.settings.parts.request_status)(&leadership.producers.0, request) {
            RequestStatus::New | RequestStatus::UnknownSession => {
                leadership.producers.record(request, next);
                Some(next)
            }
            RequestStatus::Duplicate(offset) => Some(offset),
            RequestStatus::Stale => None,
        }
    }

    /// Answers a producer whose event is in the log, or lets it wait until the event is committed.
    /// `offset` is the result of `offset_of`.
    pub(super) fn answer_producer(
        &mut self,
        offset: Option<LogIndex>,
        producer: ReplyToken,
        ctx: &mut Ctx<'_>,
    ) {
        let Some(offset) = offset else {
            return ctx.reply(producer, Reply::Unknown("a later event has overtaken it"));
        };

        let is_committed = offset <= self.high_water_mark.get();
        if is_committed || self.settings.parts.acknowledge == Acknowledge::WhenAppended {
            return ctx.reply(producer, Reply::ok(Value::Int(offset.0 as i64)));
        }

        let entry = (offset, self.log.generation_at(offset).expect("a leader removes no event"));
        // A retry replaces the earlier attempt in the waiting list.
        self.waiting.complete(entry);
        self.waiting.add(entry, ctx.now() + self.settings.request_deadline, producer);
    }
}
