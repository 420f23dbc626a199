//! The sentence of a call to a store. It has the whole call: its label, its result, and what has
//! become of its two messages.

use std::time::Duration;

use elara_base::node::note::CallStage;
use elara_base::primitives::printable::printable_line;
use elara_base::trace::calls::{Execution, TracedCall};
use elara_base::trace::{Event, Fact, LossReason};
use elara_base::words::{Sentence, format_duration, loss_reason};

use crate::render::Renderer;

/// The number of characters that are shown of a label or a result.
const TEXT_MAX: usize = 200;

/// A message is late if it takes this many times as long as the median request.
const LATE_FACTOR: u32 = 8;

impl Renderer<'_> {
    /// The numbers of the events of a call's step, which begins with the note `event`. They include
    /// its messages, so that a page draws them.
    pub(crate) fn events_of_call(call: &TracedCall<'_>, event: &Event) -> Vec<u64> {
        let messages = call.messages().flat_map(|message| [Some(message.sent), message.end]);
        [event].into_iter().chain(messages.flatten()).map(|event| event.number).collect()
    }

    /// Describes a call at one of its notes: that of its start, or that of its effect.
    pub(crate) fn describe_call(&self, call: &TracedCall<'_>, event: &Event) -> Sentence {
        let subject = self.words.node(event.node.expect("only hosts write notes"));
        let clause = match call.execution {
            Some(execution) if execution.end.number == event.number => {
                self.execution_clause(call, execution)
            }
            _ => self.start_clause(call),
        };
        Sentence { subject, clause, detail: String::new() }
    }

    /// The noun for the request or the reply of a call, which the event `sent` sends.
    pub(crate) fn call_message(call: &TracedCall<'_>, sent: u64) -> String {
        let label = printable_line(call.label, TEXT_MAX);
        if call.request.sent.number == sent {
            format!("the call `{label}`")
        } else {
            format!("the reply to `{label}`")
        }
    }

    /// The clause about the caller of a call that has had no effect by the end of the explanation.
    fn start_clause(&self, call: &TracedCall<'_>) -> String {
        let fate = match call.request.end.filter(|end| end.at <= self.end).map(|end| &end.fact) {
            Some(Fact::Lost { reason, .. }) => loss_phrase("request", *reason),
            Some(_) => "the store has not answered yet".to_owned(),
            None => "the request has not arrived yet".to_owned(),
        };

        let label = printable_line(call.label, TEXT_MAX);
        let purpose = self.purpose_phrase(call);
        let parts = [format!("calls `{label}`{purpose}"), fate]
            .into_iter()
            .chain(self.give_up_phrase(call));
        parts.collect::<Vec<_>>().join("; ")
    }

    /// The clause about the store that executes a call.
    fn execution_clause(&self, call: &TracedCall<'_>, execution: Execution<'_>) -> String {
        let late = self.usual_delay() * LATE_FACTOR;
        let age = execution.end.at.since(call.begin.at);
        let age = if age > late {
            format!(", sent {} earlier", format_duration(age))
        } else {
            String::new()
        };

        let caller = self.words.node(call.caller);
        let label = printable_line(call.label, TEXT_MAX);
        let result = printable_line(execution.result, TEXT_MAX);
        let purpose = self.purpose_phrase(call);
        let mut parts = vec![format!("executes {caller}'s `{label}`{purpose}{age}: {result}")];

        // The reply no longer matters if the caller had given up before it was sent.
        let is_awaited = call.given_up.is_none_or(|(end, _)| end.number > execution.end.number);
        if is_awaited && let Some(end) = execution.reply.end {
            let delay = end.at.since(execution.end.at);
            if let Fact::Lost { reason, .. } = end.fact {
                parts.push(loss_phrase("reply", reason));
            } else if delay > late {
                parts.push(format!("the reply takes {}", format_duration(delay)));
            }
        }

        parts.extend(self.give_up_phrase(call));
        parts.join("; ")
    }

    /// Names the operation whose handler has made the call, as in ` for c0's write`.
    fn purpose_phrase(&self, call: &TracedCall<'_>) -> String {
        let index = self.words.index();
        let Some(operation) = call.handling.and_then(|request| index.operation(request)) else {
            return String::new();
        };

        let client = self.words.client(operation.invoked.client);
        format!(" for {client}'s {}", operation.invoked.operation.function)
    }

    /// Says when the caller has stopped waiting, if it has done so without a reply.
    fn give_up_phrase(&self, call: &TracedCall<'_>) -> Option<String> {
        let (end, stage) = call.given_up?;
        let caller = self.words.node(call.caller);
        let when = match end.at.since(call.begin.at) {
            Duration::ZERO => "at once".to_owned(),
            wait => format!("after {}", format_duration(wait)),
        };

        let is_earlier = call.execution.is_some_and(|execution| end.number < execution.end.number);
        let verb = match (stage, is_earlier) {
            (CallStage::TimedOut, true) => "has had a timeout",
            (CallStage::TimedOut, false) => "gets a timeout",
            (_, true) => "has dropped the call",
            (_, false) => "drops the call",
        };
        Some(format!("{caller} {verb} {when}"))
    }

    /// The median delay of the run's requests.
    fn usual_delay(&self) -> Duration {
        let delay_of =
            |call: &TracedCall<'_>| Some(call.request.arrival()?.at.since(call.begin.at));
        let mut delays: Vec<Duration> =
            self.words.index().calls().iter().filter_map(delay_of).collect();
        delays.sort_unstable();
        // Of two requests, one may be the late one.
        delays.get(delays.len().saturating_sub(1) / 2).copied().unwrap_or_default()
    }
}

/// For example `the reply is lost (the link is cut)`.
fn loss_phrase(message: &str, reason: LossReason) -> String {
    match loss_reason(reason).filter(|_| reason != LossReason::Aimed) {
        Some(why) => format!("the {message} is lost ({why})"),
        None => format!("the {message} is lost"),
    }
}
