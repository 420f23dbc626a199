//! The packets of an operation. A real server makes no claims, so only these tie it to a client.

use elara_base::trace::index::TracedOperation;
use elara_base::trace::{Endpoint, Event, Fact};
use elara_base::words::Words;

/// Whether a packet of this kind can hold a request or an answer.
#[must_use]
pub fn has_data(kind: &str) -> bool {
    matches!(kind, "tcp-data" | "udp")
}

/// The number of the event that ends an operation, or `u64::MAX` if it never ends.
pub(super) fn end_of(operation: &TracedOperation<'_>) -> u64 {
    operation.end.map_or(u64::MAX, |(end, _)| end.number)
}

/// The events between the invocation of an operation and its end.
pub(super) fn during<'a>(words: &Words<'a>, operation: &TracedOperation<'_>) -> &'a [Event] {
    let later = words.index().after(operation.begin.number);
    let end = end_of(operation);
    &later[..later.partition_point(|event| event.number < end)]
}

/// The servers to which a client has sent more than an acknowledgement during its operation, in
/// the order of its last such packets.
pub(super) fn contacted(words: &Words<'_>, operation: &TracedOperation<'_>) -> Vec<Endpoint> {
    let client = words.endpoint_of(operation.begin);
    let mut servers = Vec::new();
    for event in during(words, operation) {
        if let Fact::Sent { from, to, kind, .. } = event.fact
            && Some(from) == client
            && (has_data(kind) || kind == "tcp-open")
        {
            servers.retain(|server| *server != to);
            servers.push(to);
        }
    }
    servers
}

/// The event in which a server has sent the answer to an operation: the last data that the client
/// got, if they come from the server that it asked last. A library may talk to several servers, so
/// `None` if there is any doubt.
#[must_use]
pub fn sent_answer<'a>(words: &Words<'a>, operation: &TracedOperation<'_>) -> Option<&'a Event> {
    let client = words.endpoint_of(operation.begin);
    let arrival = during(words, operation).iter().rfind(|event| {
        matches!(event.fact, Fact::Delivered { kind, .. } if has_data(kind))
            && words.endpoint_of(event) == client
    })?;

    let asked = contacted(words, operation).pop()?;
    let sent = words.index().event(arrival.cause)?;
    (sent.node.map(Endpoint::from) == Some(asked) && sent.number > operation.begin.number)
        .then_some(sent)
}
