//! The requests that a user has sent in the playground, attempt by attempt.
//!
//! The user chooses only the first node. The client follows redirections and tries other nodes, so
//! another node may answer.

use elara_base::history::EndedBy;
use elara_base::node::Reply;
use elara_base::primitives::ids::{ClientId, NodeId};
use elara_base::primitives::time::Instant;
use elara_base::trace::index::{TraceIndex, TracedOperation};
use elara_base::trace::{Endpoint, Event, Fact};
use elara_base::words::{Words, count_of, join_list, operations};
use elara_run::report::Overview;

use crate::narrative::{NotableEvent, Topic};

/// The number of retries of one request that get a sentence, at most. The others are counted.
const RETRIES_MAX: usize = 6;

/// A read or a write of the user.
pub(crate) struct UserRequest<'a> {
    /// The time of the user's action. The client may first have to finish an earlier operation.
    at: Instant,
    pub operation: TracedOperation<'a>,
    /// The node that gets the first attempt.
    chosen: NodeId,
    retries: Vec<Retry>,
    /// The node whose reply has ended the operation, if a reply has.
    pub answered_by: Option<NodeId>,
    /// The node of the last attempt, if the operation has timed out without its reply.
    unanswered_by: Option<NodeId>,
}

/// An attempt that follows a failed one.
struct Retry {
    /// When the client learns of the failure, and when it sends again. It may back off in between.
    failed_at: Instant,
    at: Instant,
    /// The node of the failed attempt.
    failed: NodeId,
    reason: RetryReason,
    next: NodeId,
}

#[derive(Clone, Copy)]
enum RetryReason {
    NoAnswer,
    /// The node does not lead. It may have named a leader.
    NotLeader(Option<NodeId>),
    Refused(&'static str),
}

impl<'a> UserRequest<'a> {
    /// All requests of the user that their clients have invoked, in the order of the actions.
    pub fn all(overview: &Overview, index: &TraceIndex<'a>) -> Vec<Self> {
        let mut requests: Vec<Self> = Vec::new();
        for entry in &overview.action_requests {
            // Two equal reads may wait for the same client.
            let is_taken = |operation: &TracedOperation<'_>| {
                requests.iter().any(|other| other.operation.begin.number == operation.begin.number)
            };
            let operation = index.operations().iter().find(|operation| {
                operation.begin.at >= entry.at
                    && operation.invoked.client == ClientId(entry.client)
                    && operation.invoked.operation == entry.operation
                    && !is_taken(operation)
            });

            let client = overview.client(ClientId(entry.client));
            let request = operation.and_then(|found| Self::follow(index, *found, client, entry.at));
            requests.extend(request);
        }
        requests
    }

    /// Follows the attempts of an operation. `None` if its client sends no message, as the client
    /// of a real server does not.
    fn follow(
        index: &TraceIndex<'a>,
        operation: TracedOperation<'a>,
        client: Endpoint,
        at: Instant,
    ) -> Option<Self> {
        let end = operation.end.map(|(end, _)| end);
        let later = index.after(operation.begin.number).iter();
        let events = later.take_while(|event| end.is_none_or(|end| event.number < end.number));
        let attempts: Vec<(&Event, NodeId)> = events
            .filter_map(|event| match event.fact {
                Fact::Sent { from, to, .. } if from == client => Some((event, NodeId(to.0))),
                _ => None,
            })
            .collect();
        let (&(_, chosen), &(last_attempt, last_node)) = attempts.first().zip(attempts.last())?;

        let mut retries = Vec::new();
        for (&(previous, failed), &(sent, next)) in attempts.iter().zip(&attempts[1..]) {
            let arrival = arrival_between(index, previous, sent);
            let reason = match arrival.and_then(|(arrival, _)| reply_of(index, arrival)) {
                None => RetryReason::NoAnswer,
                Some(&Reply::NotLeader(leader)) => RetryReason::NotLeader(leader),
                Some(Reply::Refused(reason) | Reply::Unknown(reason)) => {
                    RetryReason::Refused(reason)
                }
                // The node has opened a session, and now gets the operation itself.
                Some(_) => continue,
            };
            let failed_at = arrival.map_or(sent.at, |(arrival, _)| arrival.at);
            retries.push(Retry { failed_at, at: sent.at, failed, reason, next });
        }

        let arrival = end.and_then(|end| arrival_between(index, last_attempt, end));
        let has_timed_out = operation.ended().is_some_and(|end| end.ended_by == EndedBy::Timeout);
        let answered_by = if has_timed_out { None } else { arrival.map(|(_, node)| node) };
        let unanswered_by = (has_timed_out && arrival.is_none()).then_some(last_node);
        Some(Self { at, operation, chosen, retries, answered_by, unanswered_by })
    }

    /// Whether this is the event of its invocation or of its completion.
    pub fn has_event(&self, event: &Event) -> bool {
        self.operation.begin.number == event.number
            || self.operation.end.is_some_and(|(end, _)| end.number == event.number)
    }

    /// A sentence for its invocation, for each retry, and for its completion.
    pub fn events(&self, words: &Words<'_>) -> Vec<NotableEvent> {
        let TracedOperation { begin, invoked, end } = self.operation;
        let client = words.client(invoked.client);
        let mut events = Vec::new();
        let mut push = |at, text| events.push(NotableEvent::new(at, Topic::Requests, text));

        if self.at < begin.at {
            let noun = operations::noun(&invoked.operation);
            push(self.at, format!("your {noun} waits until {client} has finished another request"));
        }
        push(begin.at, format!("{}: it asks {}", words.sentence(begin), words.node(self.chosen)));

        for (at, text) in describe_retries(&self.retries, &client, &|node| words.node(node)) {
            push(at, text);
        }

        if let Some((end, _)) = end {
            let sentence = words.sentence(end);
            let text = match (self.answered_by, self.unanswered_by) {
                (Some(node), _) => format!("{} answers: {sentence}", words.node(node)),
                (_, Some(node)) => {
                    format!("{} does not answer in time, so {sentence}", words.node(node))
                }
                (None, None) => sentence.to_string(),
            };
            push(end.at, text);
        }
        events
    }

    /// A sentence about the other nodes that the client has tried up to a time, if there are any.
    pub fn describe_other_nodes(&self, until: Instant, words: &Words<'_>) -> Option<String> {
        let mut others = Vec::new();
        for retry in self.retries.iter().filter(|retry| retry.at <= until) {
            if retry.next != self.chosen && !others.contains(&retry.next) {
                others.push(retry.next);
            }
        }

        let first = self.retries.iter().find(|retry| Some(&retry.next) == others.first())?;
        let reason = match first.reason {
            RetryReason::NoAnswer => "did not answer in time",
            RetryReason::NotLeader(_) => "was not the leader",
            RetryReason::Refused(_) => "refused it",
        };
        Some(format!(
            "You sent it to {}, which {reason}, so {} tried {}",
            words.node(self.chosen),
            words.client(self.operation.invoked.client),
            join_list(others.into_iter().map(|node| words.node(node)).collect()),
        ))
    }
}

/// The sentences about the retries of a request, each with its time.
fn describe_retries(
    retries: &[Retry],
    client: &str,
    name: &dyn Fn(NodeId) -> String,
) -> Vec<(Instant, String)> {
    let (shown, others) = retries.split_at(retries.len().min(RETRIES_MAX));
    let mut sentences: Vec<(Instant, String)> =
        shown.iter().map(|retry| (retry.failed_at, retry.describe(client, name))).collect();
    if let Some(first) = others.first() {
        let count = count_of(others.len() as u64, "more time");
        sentences.push((first.failed_at, format!("{client} goes on to try {count}")));
    }
    sentences
}

impl Retry {
    fn describe(&self, client: &str, name: &dyn Fn(NodeId) -> String) -> String {
        let [failed, next] = [self.failed, self.next].map(name);
        let reason = match self.reason {
            RetryReason::NotLeader(Some(leader)) if leader == self.next => {
                return format!("{failed} is not the leader, and redirects {client} to {next}");
            }
            RetryReason::NoAnswer => "does not answer in time".to_owned(),
            RetryReason::NotLeader(_) => "replies that it is not the leader".to_owned(),
            RetryReason::Refused(reason) => format!("refuses the request ({reason})"),
        };

        let next = if self.next == self.failed { "again" } else { &next };
        let pause = if self.failed_at < self.at { "waits, and then " } else { "" };
        format!("{failed} {reason}, so {client} {pause}tries {next}")
    }
}

/// The arrival of the reply that has caused an event of a client, and the node that sent it. A
/// timeout inherits the cause of its `attempt`, so only an arrival after that attempt counts.
fn arrival_between<'a>(
    index: &TraceIndex<'a>,
    attempt: &Event,
    event: &Event,
) -> Option<(&'a Event, NodeId)> {
    let cause = index.event(event.cause).filter(|cause| cause.number > attempt.number)?;
    match cause.fact {
        Fact::Delivered { from, .. } => Some((cause, NodeId(from.0))),
        _ => None,
    }
}

/// The content of a reply. The trace has it just before the sending, which causes the arrival.
fn reply_of<'a>(index: &TraceIndex<'a>, arrival: &Event) -> Option<&'a Reply> {
    index.before(arrival.cause).iter().rev().find_map(|event| match &event.fact {
        Fact::Replied { reply, .. } => reply.get(),
        _ => None,
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_retries_without_a_sentence_are_counted() {
        let last_sentence = |count: u64| {
            let retry = |number| {
                let at = Instant::from_nanos(number);
                let node = NodeId(0);
                Retry { failed_at: at, at, failed: node, reason: RetryReason::NoAnswer, next: node }
            };
            let retries: Vec<Retry> = (1..=count).map(retry).collect();
            let (at, text) = describe_retries(&retries, "c0", &|_| "n1".to_owned()).pop().unwrap();
            format!("{}: {text}", at.as_nanos())
        };
        assert_eq!(last_sentence(6), "6: n1 does not answer in time, so c0 tries again");
        assert_eq!(last_sentence(7), "7: c0 goes on to try 1 more time");
        assert_eq!(last_sentence(20), "7: c0 goes on to try 14 more times");
    }
}
