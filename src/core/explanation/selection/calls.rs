//! Picks calls to stores, in place of their messages.
//!
//! A service on a store polls and lists all the time, so most of its calls are routine. The cause
//! is mostly in the history of one object: a fence is put, it is deleted, and it is put again. So
//! this first finds the calls on which the picked events depend, and then the other *changes* of
//! their objects: the calls that do not only read.

use std::cmp::Reverse;

use elara_base::primitives::ids::NodeId;
use elara_base::primitives::sorted::SortedSet;
use elara_base::trace::calls::TracedCall;
use elara_base::trace::index::TracedOperation;
use elara_base::trace::{Event, Fact};
use elara_checkers::Severity;
use elara_run::report::ViolationReport;

use crate::Relevance::{Context, Essential, Linked};
use crate::selection::Selection;
use crate::traffic::{Exchange, peer_of};

/// A run with no more calls than this shows them all, and likewise for its changes.
const FEW_CALLS: usize = 10;
/// No further calls are picked beyond this number.
const CALLS_MAX: usize = 16;
/// An operation with no more calls than this shows them all, and a failed node this many.
const LAST_CALLS: usize = 3;
/// The number of calls that are shown of a handler that has failed or has given a wrong answer.
const HANDLER_CALLS: usize = 6;
/// The numbers of changes of its object that are shown before and after a call.
const CHANGES_BEFORE: usize = 3;
const CHANGES_AFTER: usize = 2;

type Calls<'a> = Vec<&'a TracedCall<'a>>;

impl<'a> Selection<'a> {
    /// Picks the calls behind all that is picked so far.
    pub fn pick_calls(&mut self, violation: &ViolationReport) {
        // After a wrong answer, nothing explains it.
        let end = *self.period.end();
        let mut all: Calls<'a> =
            self.index.calls().iter().filter(|call| call.begin.number <= end).collect();
        all.sort_by_key(|call| call.main_event(self.last).number);

        let mut decisive = self.replace_messages_by_calls();
        // With requests, the calls of their handlers are known, and most others are routine.
        let has_requests = !self.requests.is_empty();
        for request in &self.requests {
            decisive.extend(calls_for_request(request, &all));
        }
        if violation.severity() <= Severity::WrongAnswer {
            let lease = self.lease_behind_answer(&all).unwrap_or_default();
            self.pick(self.main_events(&lease), Linked);
        }

        // The failed requests of a stuck service say more than its last calls.
        let is_told = violation.severity() == Severity::NoAnswer && has_requests;
        if violation.severity() > Severity::WrongAnswer && !is_told {
            let last_calls = self.last_calls_of_failed_nodes(violation, &all);

            // The last reply has probably woken the handler that has failed.
            let request = last_calls.first().and_then(|call| call.handling);
            if let Some(operation) = request.and_then(|request| self.index.operation(request)) {
                self.pick([operation.begin], Essential);
            }
            decisive.extend(last_calls);
        }
        if all.len() <= FEW_CALLS {
            return self.pick(self.main_events(&all), Linked);
        }

        let changes: Calls<'a> = all.iter().copied().filter(|call| !call.is_read).collect();
        if changes.len() <= FEW_CALLS && !has_requests {
            self.pick(self.main_events(&changes), Linked);
        }

        for (operation, relevance) in self.picked_operations() {
            if !has_requests {
                decisive.extend(self.calls_during(operation, &all));
            }
            if relevance == Essential {
                decisive.extend(calls_of_handler(operation, &all));
            }
        }

        // The decisive changes, the histories of their objects, and then the same for the reads.
        let (reads, changes): (Calls<'a>, Calls<'a>) =
            decisive.iter().partition(|call| call.is_read);
        for (calls, relevance) in [(changes, Linked), (reads, Context)] {
            let histories = calls.iter().flat_map(|call| history_around(call, &all, has_requests));
            let retries = calls.iter().flat_map(|call| {
                let later = changes_after_giving_up(call, &all).into_iter();
                later.filter(|later| !has_requests || later.object == call.object)
            });
            for call in calls.iter().copied().chain(histories).chain(retries) {
                if self.picked_calls().count() < CALLS_MAX {
                    self.pick([call.main_event(self.last)], relevance);
                }
            }
        }
    }

    /// If the last picked request was answered without any call, its server has trusted its memory.
    /// It may do so because of a lease, which is likely to be the object that a background task has
    /// changed last. Returns that change, and the next one by another node. Without such a
    /// takeover, it returns the two changes by which the server has got the lease.
    fn lease_behind_answer(&self, all: &Calls<'a>) -> Option<Calls<'a>> {
        let last = self.requests.iter().max_by_key(|it| it.request.written.number)?;
        let response = last.response.as_ref()?.written;
        if !calls_for_request(last, all).is_empty() {
            return None;
        }

        let mut changes = all.clone();
        changes.retain(|call| !call.is_read && call.execution.is_some_and(|it| !it.is_refused));

        // A reply that leads to a response belongs to a handler, and not to a background task.
        let socket_turns: SortedSet<u64> = (self.index.notes().iter())
            .filter(|note| note.node == Some(last.server) && peer_of(note).is_some())
            .map(|note| note.cause)
            .collect();
        let renewal = changes.iter().copied().rfind(|call| {
            let reply = call.execution.and_then(|execution| execution.reply.arrival());
            call.caller == last.server
                && call.given_up.is_none()
                && reply.is_some_and(|reply| {
                    reply.number < response.number && !socket_turns.contains(&reply.number)
                })
        })?;

        changes.retain(|call| call.object == renewal.object);
        let own = changes.iter().position(|call| std::ptr::eq(*call, renewal))?;
        let is_foreign = |call: &&TracedCall<'_>| call.caller != renewal.caller;
        let handover = if let Some(takeover) = changes[own..].iter().copied().find(is_foreign) {
            vec![takeover]
        } else {
            let last = changes.iter().rposition(is_foreign);
            last.map(|last| changes[last..=last + 1].to_vec()).unwrap_or_default()
        };
        Some([handover, vec![renewal]].concat())
    }

    fn main_events(&self, calls: &[&TracedCall<'a>]) -> Vec<&'a Event> {
        calls.iter().map(|call| call.main_event(self.last)).collect()
    }

    fn picked_calls(&self) -> impl Iterator<Item = &'a TracedCall<'a>> {
        let notes = self.picked().filter(|event| matches!(event.fact, Fact::Note(_)));
        notes.filter_map(|note| self.index.call_of(note))
    }

    /// Removes the picked messages of calls. Returns the calls of those that were more than
    /// context, and the calls that are picked already.
    fn replace_messages_by_calls(&mut self) -> Calls<'a> {
        let index = self.index;
        let mut calls: Calls<'a> = self.picked_calls().collect();
        self.events.retain(|_, (event, relevance)| {
            let call = index.call_of(event).filter(|_| !matches!(event.fact, Fact::Note(_)));
            calls.extend(call.filter(|_| *relevance <= Linked));
            call.is_none()
        });
        calls
    }

    /// The calls that a node has made while it handled an operation, except those of other
    /// handlers. If they are many, only the last change and the last reply count.
    fn calls_during(&self, operation: &TracedOperation<'_>, all: &Calls<'a>) -> Calls<'a> {
        let Some(arrival) = self.index.arrivals(operation.invoked.request).pop() else {
            return Vec::new();
        };
        let answer = self.answer_event(operation).filter(|answer| answer.node == arrival.node);
        let until =
            answer.or(operation.end.map(|(end, _)| end)).map_or(self.last, |end| end.number);

        let mut calls = all.clone();
        calls.retain(|call| {
            Some(call.caller) == arrival.node
                && call.handling.is_none_or(|request| request == operation.invoked.request)
                && (arrival.number..until).contains(&call.begin.number)
        });
        if calls.len() <= LAST_CALLS {
            return calls;
        }

        // The input of the turn in which the node has answered.
        let input = answer.and_then(|answer| self.index.event(answer.cause));
        let last_reply = input.and_then(|input| self.index.call_of(input));
        let last_change = calls.iter().copied().rfind(|call| !call.is_read);
        match last_reply {
            Some(call) if !call.is_read => vec![call],
            _ => last_change.into_iter().chain(last_reply.or(calls.last().copied())).collect(),
        }
    }

    /// The last calls of the node that has panicked, exited or broken an invariant, or else of all
    /// picked nodes.
    fn last_calls_of_failed_nodes(
        &self,
        violation: &ViolationReport,
        all: &Calls<'a>,
    ) -> Calls<'a> {
        let found = &violation.found;
        let failed = found.failed_node().or(found.dump.as_ref().and_then(|dump| dump.handled_by));
        let nodes: Vec<_> = match failed {
            Some(node) => vec![node],
            None if self.nodes.is_empty() => self.run.overview.cluster.members().collect(),
            None => self.nodes.iter().copied().collect(),
        };

        nodes.into_iter().flat_map(|node| self.last_calls_at(node, all)).collect()
    }

    /// The last calls that a node has reacted to: by their replies or timeouts, or on a store by
    /// their requests. A node that is stuck repeats its calls, so equal ones count once.
    fn last_calls_at(&self, node: NodeId, all: &Calls<'a>) -> Calls<'a> {
        let last_input = |call: &TracedCall<'a>| {
            let arrivals = call.messages().filter_map(|message| message.arrival());
            let inputs = arrivals.chain(call.given_up.map(|(end, _)| end));
            let own = inputs.filter(|input| input.node == Some(node) && input.number <= self.last);
            own.map(|input| input.number).max()
        };
        let mut calls = all.clone();
        calls.retain(|call| last_input(call).is_some());
        calls.sort_by_key(|call| Reverse(last_input(call)));

        let mut labels = SortedSet::new();
        calls.retain(|call| labels.insert(call.label));
        calls.truncate(LAST_CALLS);
        calls
    }
}

/// The calls that a server seems to make for an HTTP request: in the turn in which it reads the
/// request, or in which the reply to such a call arrives. Also the call that its response or its
/// drop has waited for.
fn calls_for_request<'a>(exchange: &Exchange<'_>, all: &Calls<'a>) -> Calls<'a> {
    let Some(read) = exchange.request.read else { return Vec::new() };
    let end = exchange.end_at_server();

    let mut turns = vec![read.cause];
    let mut calls = Vec::new();
    for &call in all.iter().filter(|call| call.caller == exchange.server) {
        let reply = call.execution.and_then(|execution| execution.reply.arrival());
        let last_turn = call.given_up.map(|(note, _)| note.cause).or(reply.map(|it| it.number));
        let is_begun_for_it =
            turns.contains(&call.begin.cause) && end.is_none_or(|end| call.begin.at <= end.at);
        if is_begun_for_it || end.is_some_and(|end| last_turn == Some(end.cause)) {
            calls.push(call);
            turns.extend(last_turn.filter(|turn| end.is_none_or(|end| *turn < end.cause)));
        }
    }
    calls.truncate(HANDLER_CALLS);
    calls
}

/// The first and the last call with each label that an operation's handler has made. A handler that
/// reads something twice may get two versions, or act on an old one.
fn calls_of_handler<'a>(operation: &TracedOperation<'_>, all: &Calls<'a>) -> Calls<'a> {
    let mut own = all.clone();
    own.retain(|call| call.handling == Some(operation.invoked.request));

    let is_first_or_last = |&(position, call): &(usize, &&TracedCall<'_>)| {
        let is_other = |other: &&TracedCall<'_>| other.label != call.label;
        own[..position].iter().all(is_other) || own[position + 1..].iter().all(is_other)
    };
    let ends = own.iter().enumerate().filter(is_first_or_last);
    ends.map(|(_, call)| *call).take(HANDLER_CALLS).collect()
}

/// The nearest other changes of the object of `call`, or of the objects that it lists. `all` is in
/// the order of the calls' effects. If it `is_brief`, a change gets only one on each side.
fn history_around<'a>(call: &TracedCall<'a>, all: &Calls<'a>, is_brief: bool) -> Calls<'a> {
    let Some(position) = all.iter().position(|other| other.begin.number == call.begin.number)
    else {
        return Vec::new();
    };
    let is_change = |other: &&&TracedCall<'_>| {
        !other.is_read && [other.object, other.folder].contains(&call.object)
    };

    let before = all[..position].iter().rev().filter(is_change);
    let after = all[position + 1..].iter().filter(is_change);
    let (count_before, count_after) = match (call.is_read, call.object == call.folder) {
        // Only the last change decides what a get returns.
        (true, false) => (1, 0),
        (true, true) => (CHANGES_BEFORE, 0),
        (false, _) if is_brief => (1, 1),
        (false, _) => (CHANGES_BEFORE, CHANGES_AFTER),
    };
    before.take(count_before).chain(after.take(count_after)).copied().collect()
}

/// If the caller has given up on a change, its next changes: a retry, and what it does after that.
fn changes_after_giving_up<'a>(call: &TracedCall<'a>, all: &Calls<'a>) -> Calls<'a> {
    let Some((end, _)) = call.given_up.filter(|_| !call.is_read) else { return Vec::new() };
    let is_later_change = |other: &&TracedCall<'_>| {
        other.caller == call.caller && !other.is_read && other.begin.number > end.number
    };
    all.iter().copied().filter(is_later_change).take(CHANGES_AFTER).collect()
}
