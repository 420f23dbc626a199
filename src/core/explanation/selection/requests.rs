//! Picks the requests of async services, in place of their packets: every attempt of the failing
//! operation, and the requests whose handlers were dropped.

use elara_base::primitives::ids::RequestId;
use elara_base::trace::index::TracedOperation;
use elara_base::trace::{Fact, Interest};
use elara_checkers::Severity;
use elara_run::report::ViolationReport;

use crate::Relevance::{self, Context, Essential, Linked, Nearby};
use crate::selection::Selection;
use crate::selection::senders::attribute;
use crate::traffic::Exchange;

/// The failing operation shows this many HTTP requests: the first and the last ones.
const ATTEMPTS_MAX: usize = 12;
/// The same for the messages of other protocols.
const MESSAGES_MAX: usize = 4;
/// The requests of other operations are not picked beyond this number.
const REQUESTS_MAX: usize = 10;
/// The number of requests that are shown if no operation has one, as in a script.
const LAST_REQUESTS: usize = 6;

type Exchanges<'a> = Vec<&'a Exchange<'a>>;

impl<'a> Selection<'a> {
    /// Picks the requests behind all that is picked so far. `wrong` is the operation with the wrong
    /// or late answer, if there is one. `all` is in the order of the writes.
    pub fn pick_requests(
        &mut self,
        violation: &ViolationReport,
        wrong: Option<&TracedOperation<'_>>,
        all: &'a [Exchange<'a>],
    ) {
        // After a wrong answer, nothing explains it.
        let end = *self.period.end();
        let all = &all[..all.partition_point(|it| it.request.written.number <= end)];
        // A request that has an id of the essential transactions is about the same thing.
        let has_id = |it: &&Exchange<'_>| {
            it.target.is_some() && self.ids.iter().any(|id| it.request.text.contains(id))
        };
        self.pick_exchanges(ends(all.iter().filter(has_id).collect(), MESSAGES_MAX), Essential);
        // A real program does not tell for which operation it sends any other request.
        if all.is_empty() || !self.run.overview.host().has_tasks {
            return;
        }
        // The requests say more than the arrivals of segments.
        self.events.retain(|_, (event, relevance)| {
            *relevance != Nearby
                || !matches!(event.fact, Fact::Delivered { kind, .. } if kind != "udp")
        });

        let (requests, messages): (Exchanges<'a>, Exchanges<'a>) =
            all.iter().partition(|it| it.target.is_some());
        self.pick_attempts_of_operations(wrong, &requests);
        if self.requests.is_empty() && self.transactions.is_empty() {
            self.pick_exchanges(requests.iter().rev().take(LAST_REQUESTS).copied(), Context);
        }

        // If the nodes make claims, those say more than the bytes of an unknown protocol.
        let has_claims = !self.index.select(Interest::CLAIMS, self.last).is_empty();
        let messages = if has_claims { Vec::new() } else { messages };
        if let Some(wrong) = wrong {
            let own = sent_for(wrong, &attribute(&messages, self.index));
            self.pick_exchanges(ends(own, MESSAGES_MAX), Nearby);
        }

        let found = &violation.found;
        let failed = found.failed_node().or(found.dump.as_ref().and_then(|dump| dump.handled_by));
        if let Some(node) = failed {
            // The turn that has panicked has left no note of its read.
            let last = |all: &Exchanges<'a>| all.iter().copied().rfind(|it| it.server == node);
            self.pick_exchanges(last(&requests).or(last(&messages)), Context);
        }

        let is_stuck = violation.severity() == Severity::NoAnswer;
        if is_stuck {
            self.pick_last_repetition(&requests);
        }
        // A run with many faults has many harmless drops.
        if is_stuck || (self.other_faults == 0 && !self.has_essential_transaction()) {
            self.pick_earlier_drop(is_stuck, &requests);
        }
    }

    /// Picks the HTTP requests of the picked operations.
    fn pick_attempts_of_operations(
        &mut self,
        wrong: Option<&TracedOperation<'_>>,
        requests: &Exchanges<'a>,
    ) {
        let attributed = attribute(requests, self.index);
        if let Some(wrong) = wrong {
            self.pick_exchanges(ends(sent_for(wrong, &attributed), ATTEMPTS_MAX), Linked);
        }

        for (operation, relevance) in self.picked_operations() {
            let mut attempts = sent_for(operation, &attributed);
            // Of a plain success, only the last server matters, and only in the proof.
            let is_plain = |it: &&Exchange<'_>| it.given_up.is_none() && it.response.is_some();
            if operation.succeeded().is_some() && attempts.iter().all(is_plain) {
                attempts
                    .drain(..attempts.len().saturating_sub(usize::from(relevance == Essential)));
            }
            if relevance != Essential && attempts.iter().any(|it| it.client != it.server) {
                attempts.retain(|it| it.client != it.server);
            }
            if self.requests.len() + attempts.len() <= REQUESTS_MAX {
                self.pick_exchanges(attempts, Context);
            }
        }
    }

    /// Picks requests, and the notes in which their servers drop them.
    fn pick_exchanges(
        &mut self,
        exchanges: impl IntoIterator<Item = &'a Exchange<'a>>,
        relevance: Relevance,
    ) {
        let last = self.last;
        for exchange in exchanges {
            self.pick([exchange.request.written], relevance);
            let dropped = exchange.dropped.map(|abort| abort.note);
            self.pick(dropped.filter(|note| note.number <= last), Linked);

            let is_new = self.requests.iter().all(|picked| !std::ptr::eq(*picked, exchange));
            if exchange.target.is_some() && is_new {
                self.requests.push(exchange);
            }
        }
    }

    /// Picks the last request with the target of a picked one. It shows how a stuck service
    /// responds in the end. One between two nodes is preferred, since others may only wait for it.
    fn pick_last_repetition(&mut self, requests: &Exchanges<'a>) {
        let alike =
            requests.iter().filter(|it| self.requests.iter().any(|own| own.target == it.target));
        let last = alike.max_by_key(|it| (it.client != it.server, it.request.written.number));
        self.pick_exchanges(last.copied(), Linked);
    }

    /// A dropped handler may leave a lock or half an update behind, which harms requests much
    /// later. Picks the last one with the server and the target of a picked request. If the service
    /// `is_stuck` and there is none, the server is enough.
    fn pick_earlier_drop(&mut self, is_stuck: bool, requests: &Exchanges<'a>) {
        let end = *self.period.end();
        let drops = requests.iter().filter(|it| it.dropped.is_some_and(|it| it.note.number <= end));
        let drops = drops.filter_map(|&it| {
            let at_server = self.requests.iter().filter(|own| own.server == it.server);
            let has_target = at_server.map(|own| own.target == it.target).max()?;
            // A request within a node is often only forwarded to another.
            let rank = (has_target, it.client != it.server);
            (has_target || is_stuck).then_some((rank, it))
        });
        let last = drops.max_by_key(|(rank, _)| *rank);
        self.pick_exchanges(last.map(|(_, exchange)| exchange), Context);
    }
}

fn sent_for<'a>(
    operation: &TracedOperation<'_>,
    attributed: &[(RequestId, &'a Exchange<'a>)],
) -> Exchanges<'a> {
    let own = attributed.iter().filter(|(request, _)| *request == operation.invoked.request);
    own.map(|(_, exchange)| *exchange).collect()
}

/// At most `count` items: the first and the last ones.
pub(super) fn ends<T>(mut items: Vec<T>, count: usize) -> Vec<T> {
    if items.len() > count {
        items.drain(count / 2..items.len() - count / 2);
    }
    items
}
