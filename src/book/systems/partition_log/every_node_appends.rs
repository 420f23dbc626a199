//! The ablation of *leader and followers*: every node accepts events.
//!
//! A node appends an event to its own log, answers with the offset, and broadcasts the event; the
//! other nodes append it when it arrives. This is fast, and works until two nodes receive events at
//! the same time: each gives the same offset to its own.

use elara_base::claim::Claim;
use elara_base::history::{Value, functions};
use elara_base::node::context::Context;
use elara_base::node::disk::DiskResult;
use elara_base::node::{Message, Node, Reply, Request};
use elara_base::primitives::ids::{LogIndex, NodeId, RequestId};
use elara_base::primitives::sorted::SortedMap;
use elara_kit::journal::Journal;

use crate::components::codec::{Reader, Writer};
use crate::components::engine::Command;
use crate::components::storage::stop_on_failure;
use crate::partition_log::ProducedEvent;
use crate::partition_log::broker::POLL_EVENTS_MAX;

type Ctx<'a> = Context<'a, EveryNodeAppends>;

/// An event that the sender has appended.
#[derive(Clone, Debug, Hash)]
pub struct Appended(ProducedEvent);

impl Message for Appended {}

/// A node of a partition without a leader.
#[derive(Default)]
pub struct EveryNodeAppends {
    /// `None` until the node has started.
    journal: Option<Journal>,
    /// The events, from offset 1 on.
    values: Vec<Value>,
    offsets: SortedMap<RequestId, i64>,
}

impl EveryNodeAppends {
    /// Loads the events from the journal on disk.
    fn start(&mut self, ctx: &mut Ctx<'_>) -> DiskResult {
        let (journal, records) = Journal::open(&mut ctx.disk(), "events")?;
        for record in records {
            let event = ProducedEvent::decode(&mut Reader::new(&record));
            self.insert(event.expect("its checksum is valid, and `append` wrote it"));
        }
        self.journal = Some(journal);

        // This node makes no claims about its log.
        ctx.claim(Claim::Recovered { last: LogIndex(0), applied: LogIndex(0), state: 0 });
        Ok(())
    }

    fn insert(&mut self, event: ProducedEvent) {
        self.values.push(event.value);
        self.offsets.insert(event.request, self.values.len() as i64);
    }

    /// Appends an event durably, unless it is in the log already. Returns its offset.
    fn append(&mut self, event: &ProducedEvent, ctx: &mut Ctx<'_>) -> DiskResult<i64> {
        if !self.offsets.contains_key(&event.request) {
            let journal = self.journal.as_mut().expect("a node that cannot read its disk stops");
            let mut writer = Writer::default();
            event.encode(&mut writer);
            journal.append(&mut ctx.disk(), &writer.finish())?;
            journal.sync(&mut ctx.disk())?;
            self.insert(event.clone());
        }
        Ok(self.offsets[&event.request])
    }

    /// The next events from the offset `from` on, each with its offset.
    fn poll(&self, from: i64) -> Value {
        let events = (1..).zip(&self.values).skip_while(|(offset, _)| *offset < from);
        let pair = |(offset, value): (i64, &Value)| Value::list([offset.into(), value.clone()]);
        Value::list(events.take(POLL_EVENTS_MAX).map(pair))
    }
}

impl Node for EveryNodeAppends {
    type Message = Appended;
    type Timer = ();

    fn on_start(&mut self, ctx: &mut Ctx<'_>) {
        ctx.claim(Claim::Recovering);
        let result = self.start(ctx);
        stop_on_failure(result, ctx.machine());
    }

    fn on_message(&mut self, _: NodeId, Appended(event): Appended, ctx: &mut Ctx<'_>) {
        let result = self.append(&event, ctx).map(drop);
        stop_on_failure(result, ctx.machine());
    }

    fn on_request(&mut self, Request { id, operation, token }: Request, ctx: &mut Ctx<'_>) {
        match &*operation.function {
            functions::OPEN_SESSION => ctx.reply(token, Reply::ok(Value::Nil)),
            functions::POLL => {
                let from = operation.value.as_int().unwrap_or_default();
                ctx.reply(token, Reply::ok(self.poll(from)));
            }
            functions::SEND => {
                let event = ProducedEvent { request: id, value: operation.value };
                let result = self.append(&event, ctx).map(|offset| {
                    ctx.reply(token, Reply::ok(Value::Int(offset)));
                    ctx.broadcast(&Appended(event));
                });
                stop_on_failure(result, ctx.machine());
            }
            _ => ctx.reply(token, Reply::Fail("a partition takes `send` and `poll`")),
        }
    }
}
