//! The calls to stores in a trace, each with the events that belong to it.
//!
//! A host writes a note at each [stage](CallStage) of a call. If the stage sends a message, that is
//! the next event, and the message's delivery or loss has that event as its cause.

use crate::node::note::{CallId, CallStage, NoteKind};
use crate::primitives::ids::{NodeId, RequestId};
use crate::primitives::sorted::SortedMap;
use crate::trace::{Event, Fact};

/// A call to a store.
#[derive(Clone, Copy, Debug)]
pub struct TracedCall<'a> {
    /// The host that has made it.
    pub caller: NodeId,
    /// Its label, such as `put log/7 if absent`.
    pub label: &'a str,
    /// Calls with the same digest here are about the same object.
    pub object: u64,
    /// The `object` of the calls that list its folder.
    pub folder: u64,
    /// Whether its label suggests that it changes nothing.
    pub is_read: bool,
    /// The client's request whose handler has made it; `None` if another task has.
    pub handling: Option<RequestId>,
    /// The caller's note that it begins.
    pub begin: &'a Event,
    /// Its request.
    pub request: TracedMessage<'a>,
    /// Its run on the store, if it has had one.
    pub execution: Option<Execution<'a>>,
    /// The caller's note that it has timed out or was dropped, and which of the two.
    pub given_up: Option<(&'a Event, CallStage)>,
}

/// The run of a call on its store.
#[derive(Clone, Copy, Debug)]
pub struct Execution<'a> {
    /// The store's note that the call has returned.
    pub end: &'a Event,
    /// The text of its result.
    pub result: &'a str,
    /// Whether it is known to have changed nothing.
    pub is_refused: bool,
    /// Its reply.
    pub reply: TracedMessage<'a>,
}

/// The request or the reply of a call.
#[derive(Clone, Copy, Debug)]
pub struct TracedMessage<'a> {
    /// Its sending.
    pub sent: &'a Event,
    /// Its first delivery, or else its loss; `None` if it was still in flight when the run ended.
    pub end: Option<&'a Event>,
}

impl<'a> TracedMessage<'a> {
    /// Its first delivery, if it has one.
    #[must_use]
    pub fn arrival(&self) -> Option<&'a Event> {
        self.end.filter(|end| matches!(end.fact, Fact::Delivered { .. }))
    }

    /// Its loss, if no copy of it has arrived.
    #[must_use]
    pub fn loss(&self) -> Option<&'a Event> {
        self.end.filter(|end| matches!(end.fact, Fact::Lost { .. }))
    }
}

impl<'a> TracedCall<'a> {
    /// The calls among these events, in the order of their starts.
    pub(super) fn all_in(events: &'a [Event]) -> Vec<Self> {
        let mut calls: Vec<Self> = Vec::new();
        // The positions in `calls`: by id, and by the number of an event that sends a message.
        let mut by_id: SortedMap<CallId, usize> = SortedMap::new();
        let mut by_sending: SortedMap<u64, usize> = SortedMap::new();

        for (position, event) in events.iter().enumerate() {
            let note = match &event.fact {
                Fact::Note(note) => note,
                Fact::Delivered { .. } | Fact::Lost { .. } => {
                    if let Some(&call) = by_sending.get(&event.cause) {
                        calls[call].add_end_of_message(event);
                    }
                    continue;
                }
                _ => continue,
            };
            let NoteKind::Call(id, stage) = note.kind else { continue };

            let next =
                events.get(position + 1).filter(|next| matches!(next.fact, Fact::Sent { .. }));
            let message = next.map(|sent| TracedMessage { sent, end: None });
            match (stage, message, by_id.get(&id).copied()) {
                (CallStage::Sent { object, folder, is_read, handling }, Some(request), _) => {
                    by_id.insert(id, calls.len());
                    by_sending.insert(request.sent.number, calls.len());
                    calls.push(Self {
                        caller: id.caller,
                        label: &note.text,
                        object,
                        folder,
                        is_read,
                        handling,
                        begin: event,
                        request,
                        execution: None,
                        given_up: None,
                    });
                }
                (CallStage::Executed { is_refused }, Some(reply), Some(call)) => {
                    by_sending.insert(reply.sent.number, call);
                    calls[call].execution =
                        Some(Execution { end: event, result: &note.text, is_refused, reply });
                }
                (CallStage::TimedOut | CallStage::Dropped, _, Some(call)) => {
                    calls[call].given_up = Some((event, stage));
                }
                // The run has ended before the message, or the trace is only a part of it.
                _ => {}
            }
        }
        calls
    }

    /// Adds the delivery or the loss of a copy of its request or its reply.
    fn add_end_of_message(&mut self, end: &'a Event) {
        let message = match &mut self.execution {
            Some(execution) if execution.reply.sent.number == end.cause => &mut execution.reply,
            _ => &mut self.request,
        };
        if message.arrival().is_none() {
            message.end = Some(end);
        }
    }

    /// Its request, and its reply if it has one.
    pub fn messages(&self) -> impl Iterator<Item = TracedMessage<'a>> + use<'a> {
        [self.request].into_iter().chain(self.execution.map(|execution| execution.reply))
    }

    /// The note that stands for the whole call in a run that is shown until the event `last`: that
    /// of its effect, or else that of its start.
    #[must_use]
    pub fn main_event(&self, last: u64) -> &'a Event {
        let effect = self.execution.map(|execution| execution.end);
        effect.filter(|effect| effect.number <= last).unwrap_or(self.begin)
    }

    /// Whether this event is one of its notes, or sends, delivers or loses one of its messages.
    #[must_use]
    pub fn has_event(&self, event: &Event) -> bool {
        let sending = match event.fact {
            Fact::Sent { .. } => event.number,
            Fact::Delivered { .. } | Fact::Lost { .. } => event.cause,
            Fact::Note(_) => event.number + 1,
            _ => return false,
        };
        self.messages().any(|message| message.sent.number == sending)
    }
}
