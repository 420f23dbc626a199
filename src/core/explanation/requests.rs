//! The sentences of requests on TCP connections. The sentence of a request has its whole fate, and
//! all its times count from its first byte.

use std::time::Duration;

use elara_base::primitives::ids::NodeId;
use elara_base::primitives::printable::printable_line;
use elara_base::primitives::time::Instant;
use elara_base::trace::{Event, Fact};
use elara_base::words::{Sentence, format_duration};

use crate::render::Renderer;
use crate::servers::has_data;
use crate::traffic::{Abort, AbortKind, Exchange, TEXT_MAX, Transfer, peer_of};

/// The number of requests that are shown of those that one write has pipelined.
const PIPELINED_MAX: usize = 4;
/// A message is late if its receiver reads it more than this after it was written.
pub(crate) const LATE: Duration = Duration::from_millis(20);
/// The number of events after a note among which its packet is looked for.
const PACKET_EVENTS_MAX: usize = 2_000;

impl<'a> Renderer<'a> {
    /// The exchanges whose requests begin in this note.
    fn exchanges_begun_by(&self, note: &Event) -> &'a [Exchange<'a>] {
        let until =
            |number| self.exchanges.partition_point(|it| it.request.written.number < number);
        &self.exchanges[until(note.number)..until(note.number + 1)]
    }

    /// The numbers of the events of a socket's step: its note, and the first packets of its
    /// requests and responses, so that a page draws them.
    pub(crate) fn events_of_socket(&self, note: &Event) -> Vec<u64> {
        let exchanges = self.exchanges_begun_by(note).iter().take(PIPELINED_MAX);
        let transfers = exchanges.flat_map(|it| [&it.request].into_iter().chain(&it.response));
        let packets = transfers.filter_map(|transfer| self.packet_of(transfer.written)).flatten();
        [note.number].into_iter().chain(packets).collect()
    }

    /// The sending of the first data in the turn of a write, and its delivery or loss.
    pub(crate) fn packet_of(&self, write: &Event) -> Option<[u64; 2]> {
        let index = self.words.index();
        // The packets of a turn come before the notes of its sockets.
        let earlier = index.before(write.number).iter().rev().take(PACKET_EVENTS_MAX);
        let turn = earlier.take_while(|event| event.number > write.cause);
        let is_packet = |event: &&Event| {
            matches!(event.fact, Fact::Sent { to, kind, .. }
                if has_data(kind) && Some(NodeId(to.0)) == peer_of(write))
                && event.cause == write.cause
        };
        let sent = turn.filter(is_packet).last()?;

        let mut later = index.after(sent.number).iter().take(PACKET_EVENTS_MAX);
        Some([sent.number, later.find(|event| event.cause == sent.number)?.number])
    }

    /// Describes the requests that begin in a socket's note, or else those that it drops. `None` if
    /// there are neither.
    pub(crate) fn describe_socket(&self, note: &Event) -> Option<Sentence> {
        let mut clauses: Vec<String> =
            self.exchanges_begun_by(note).iter().map(|it| self.request_clause(it)).collect();
        for exchange in self.exchanges {
            let dropped = exchange.dropped.filter(|abort| abort.note.number == note.number);
            clauses.extend(dropped.map(|abort| self.drop_clause(exchange, abort.kind)));
        }

        let subject = self.words.node(note.node?);
        let more = clauses.split_off(clauses.len().min(PIPELINED_MAX)).len();
        let mut clause =
            clauses.into_iter().reduce(|one, next| format!("{one}. {subject} also {next}"))?;
        if more > 0 {
            clause = format!("{clause}. {more} more are not shown");
        }
        Some(Sentence { subject, clause, detail: String::new() })
    }

    /// The clause about the client of a request, and then what becomes of that, in order.
    fn request_clause(&self, exchange: &Exchange<'_>) -> String {
        let Exchange { client, server, request, response, given_up, .. } = exchange;
        let receiver = self.peer_name(*client, *server);
        let (client, server) = (self.words.node(*client), self.words.node(*server));
        let after = |event: &Event| match event.at.since(request.written.at) {
            Duration::ZERO => "at once".to_owned(),
            wait => format!("after {}", format_duration(wait)),
        };

        let mut fates: Vec<(u64, String)> = Vec::new();
        if let Some(read) = late_read(request) {
            fates.push((read.number, format!("{server} reads it {}", after(read))));
        }
        if let Some(response @ Transfer { text, written, .. }) = response {
            fates.push((written.number, format!("{server} responds {text} {}", after(written))));
            if let Some(read) = late_read(response) {
                fates.push((read.number, format!("{client} reads that {}", after(read))));
            }
        } else if exchange.target.is_some() {
            fates.push((u64::MAX, "there is no response".to_owned()));
        }
        if let Some(Abort { note, kind }) = given_up {
            let action = match kind {
                AbortKind::Reset => "cancels it",
                AbortKind::Close => "closes the connection",
                AbortKind::CloseAfterPeer => "loses the connection",
            };
            let is_answered = response.as_ref().is_some_and(|it| it.written.number < note.number);
            let unread = if is_answered { ", without having read the whole response" } else { "" };
            fates.push((note.number, format!("{client} {action} {}{unread}", after(note))));
        }
        fates.sort();

        let start = format!("sends {} to {receiver}", request.text);
        fates.into_iter().fold(start, |clause, (_, fate)| format!("{clause}; {fate}"))
    }

    /// The clause about a server that has read a request, and ends it without a response.
    fn drop_clause(&self, exchange: &Exchange<'_>, kind: AbortKind) -> String {
        let request = format!(
            "`{}` from {}, sent at {},",
            printable_line(exchange.target.as_deref().unwrap_or_default(), TEXT_MAX),
            self.peer_name(exchange.server, exchange.client),
            format_duration(exchange.request.written.at.since(Instant::ZERO)),
        );
        let handler = "at this point, hyper drops the handler at its `await`";
        match kind {
            AbortKind::Reset => {
                format!("reads that {request} is cancelled, before any response; {handler}")
            }
            AbortKind::CloseAfterPeer => {
                format!("finds the client gone, and ends {request} without a response; {handler}")
            }
            AbortKind::Close => format!("ends {request} without a response"),
        }
    }

    /// The name of `peer` in a sentence about `subject`.
    fn peer_name(&self, subject: NodeId, peer: NodeId) -> String {
        if subject == peer { "itself".to_owned() } else { self.words.node(peer) }
    }
}

/// The note that reads a message, if that is late.
pub(crate) fn late_read<'a>(transfer: &Transfer<'a>) -> Option<&'a Event> {
    transfer.read.filter(|read| read.at.since(transfer.written.at) > LATE)
}
