//! Guesses for which operation each request is sent.
//!
//! Libraries write to sockets from tasks of their own, so the trace does not say that. A *handler*
//! is a node's work on an operation, or on a request that was sent for one. A request is given to
//! the likeliest of the handlers that are open at its node.

use elara_base::primitives::ids::{NodeId, RequestId};
use elara_base::primitives::time::Instant;
use elara_base::trace::index::TraceIndex;

use crate::traffic::Exchange;

struct Handler<'a> {
    operation: RequestId,
    node: NodeId,
    from: Instant,
    to: Instant,
    /// The end of its operation.
    deadline: Instant,
    /// The request that it serves, unless it has the operation itself.
    served: Option<&'a Exchange<'a>>,
    /// The last request that it has sent.
    sent: Option<&'a Exchange<'a>>,
}

impl Handler<'_> {
    /// Ranks it as the sender of a request. The requests of a pipeline have one sender. Otherwise
    /// most handlers wait for one response at a time, and they forward or repeat a request with its
    /// target.
    fn likelihood(&self, next: &Exchange<'_>) -> impl Ord + use<> {
        let now = next.request.written.at;
        let has_pipeline =
            self.sent.is_some_and(|sent| next.pipelined_after == Some(sent.request.written.number));
        let is_free = self.sent.is_none_or(|sent| {
            let response = sent.response.as_ref().and_then(|response| response.read);
            let end = response.or(sent.given_up.map(|abort| abort.note));
            sent.request.written.at == now || end.is_some_and(|end| end.at <= now)
        });
        let has_target = self.sent.or(self.served).is_none_or(|it| it.target == next.target);
        let is_retry = self.sent.is_some_and(|sent| sent.request.text == next.request.text);
        (has_pipeline, is_free, has_target, self.sent.is_none(), is_retry, self.from)
    }
}

/// The exchanges that seem to be sent for an operation, each with that operation. `exchanges` and
/// the result are in the order of the writes.
pub(super) fn attribute<'a>(
    exchanges: &[&'a Exchange<'a>],
    index: &TraceIndex<'_>,
) -> Vec<(RequestId, &'a Exchange<'a>)> {
    let mut waiting = Vec::new();
    for traced in index.operations() {
        let operation = traced.invoked.request;
        let to = traced.ended().map_or(Instant::MAX, |ended| ended.at);
        for arrival in index.arrivals(operation) {
            let Some(node) = arrival.node else { continue };
            let from = arrival.at;
            waiting.push(Handler {
                operation,
                node,
                from,
                to,
                deadline: to,
                served: None,
                sent: None,
            });
        }
    }
    waiting.sort_by_key(|handler| handler.from);
    let mut waiting = waiting.into_iter().peekable();

    let mut open: Vec<Handler<'a>> = Vec::new();
    let mut attributed = Vec::new();
    for &exchange in exchanges {
        let now = exchange.request.written.at;
        open.extend(std::iter::from_fn(|| waiting.next_if(|handler| handler.from <= now)));
        open.retain(|handler| handler.to >= now);

        let at_node = open.iter_mut().filter(|it| it.node == exchange.client && it.from <= now);
        let Some(sender) = at_node.max_by_key(|it| it.likelihood(exchange)) else { continue };
        sender.sent = Some(exchange);
        attributed.push((sender.operation, exchange));

        if let Some(read) = exchange.request.read {
            let served = Handler {
                node: exchange.server,
                from: read.at,
                to: exchange.end_at_server().map_or(sender.deadline, |end| end.at),
                served: Some(exchange),
                sent: None,
                ..*sender
            };
            open.push(served);
        }
    }
    attributed
}
