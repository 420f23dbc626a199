//! The wording of events. Terminals, pictures, pages, sweeps and test reports all get an event's
//! sentence and label here.
//!
//! Code decides by the types of events, never by their words. So nothing reads these sentences, and
//! they may change freely.
//!
//! Checkers and nodes also write free text: messages of violations, and notes. They do not know the
//! names of nodes, or the operation behind a request. So a [`Text`] has references, which
//! [`Words::resolve`] replaces.

mod claims;
pub mod debug;
mod facts;
pub mod log_lines;
pub mod losses;
pub mod operations;
pub mod payloads;
pub mod pictures;

use std::fmt;
use std::time::Duration;

use crate::claim::Claim;
use crate::history::Value;
use crate::primitives::ids::{ClientId, Generation, GroupId, NodeId, RequestId};
use crate::primitives::sorted::SortedMap;
use crate::primitives::text::{Reference, Text};
use crate::trace::index::{EntryOrigin, TraceIndex};
use crate::trace::{Endpoint, Event, Fact};
pub use crate::words::facts::loss_reason;

type MessageNames = &'static [&'static [(&'static str, &'static str)]];

/// An event in words.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Sentence {
    /// The node, the client or the thing that it is about: `n1`, `n1's election timer`.
    pub subject: String,
    /// The rest: `votes for n2 in generation 3`.
    pub clause: String,
    /// The reason, or another detail that may be left out; empty if there is none.
    pub detail: String,
}

impl fmt::Display for Sentence {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let space = if self.subject.is_empty() { "" } else { " " };
        let colon = if self.detail.is_empty() { "" } else { ": " };
        write!(f, "{}{space}{}{colon}{}", self.subject, self.clause, self.detail)
    }
}

/// Formats the events of one run as text. The default has no run, and writes raw ids instead of
/// names.
#[derive(Debug, Default)]
pub struct Words<'a> {
    nodes: &'a [String],
    clients: usize,
    index: TraceIndex<'a>,
    descriptions: Option<&'a SortedMap<u64, String>>,
    generation_name: Option<&'static str>,
    message_names: MessageNames,
}

impl<'a> Words<'a> {
    /// Describes events with these node names, for a workload with this many clients. Until a trace
    /// is added, requests and log entries are shown by their raw ids.
    #[must_use]
    pub fn of_cluster(nodes: &'a [String], clients: usize) -> Self {
        Self { nodes, clients, ..Self::default() }
    }

    /// Adds the trace of the run, and the nodes' descriptions of its timers and messages. This
    /// indexes the trace, so do it once.
    #[must_use]
    pub fn with_trace(self, trace: &'a [Event], descriptions: &'a SortedMap<u64, String>) -> Self {
        Self { index: TraceIndex::new(trace), descriptions: Some(descriptions), ..self }
    }

    /// Adds a protocol's own terms: its word for a generation, such as `term`, and its names for
    /// messages, such as `AppendEntries`.
    #[must_use]
    pub fn with_protocol(self, generation_name: &'static str, message_names: MessageNames) -> Self {
        Self { generation_name: Some(generation_name), message_names, ..self }
    }

    /// The system's word for a generation: `term`.
    #[must_use]
    pub fn generation_name(&self) -> &'static str {
        self.generation_name.unwrap_or("generation")
    }

    /// A generation in the system's word: `term 3`.
    #[must_use]
    pub fn generation(&self, Generation(number): Generation) -> String {
        format!("{} {number}", self.generation_name())
    }

    /// The index of the trace.
    #[must_use]
    pub const fn index(&self) -> &TraceIndex<'a> {
        &self.index
    }

    /// The name of a node.
    #[must_use]
    pub fn node(&self, node: NodeId) -> String {
        self.nodes.get(node.index()).cloned().unwrap_or_else(|| node.to_string())
    }

    /// The name of a node, with the group if nodes have several: `n1 (group 2)`.
    #[must_use]
    pub fn replica(&self, node: NodeId, group: GroupId) -> String {
        let name = self.node(node);
        if self.index.has_groups() || group.0 != 0 { format!("{name} ({group})") } else { name }
    }

    /// The name of a client: `c0`, `c1` ... The extra clients that run an operator's commands, such
    /// as membership changes, are `administrator`, `administrator-2` ...
    #[must_use]
    pub fn client(&self, client: ClientId) -> String {
        // Without a cluster, the number of ordinary clients is unknown.
        if self.nodes.is_empty() {
            return client.to_string();
        }

        // The administrators are numbered after the clients of the workload.
        match client.index().checked_sub(self.clients) {
            None => client.to_string(),
            Some(0) => "administrator".into(),
            Some(earlier) => format!("administrator-{}", earlier + 1),
        }
    }

    /// The name of a node or a client.
    #[must_use]
    pub fn endpoint(&self, Endpoint(number): Endpoint) -> String {
        // Clients are numbered after the nodes. Without a cluster, every endpoint counts as a node.
        match number.checked_sub(self.nodes.len() as u32) {
            Some(client) if !self.nodes.is_empty() => self.client(ClientId(client)),
            _ => self.node(NodeId(number)),
        }
    }

    /// The node or client at which an event happened, if any. The loss of a message happens at its
    /// sender.
    #[must_use]
    pub fn endpoint_of(&self, event: &Event) -> Option<Endpoint> {
        event.endpoint(self.nodes.len(), |number| self.index.event(number))
    }

    /// The name of the message of this kind that an event sends, delivers or loses:
    /// `AppendEntries`.
    #[must_use]
    pub fn message(&self, event: &Event, kind: &str) -> String {
        self.message_name(kind, self.message_content(event))
    }

    /// The bare name of an event's message, for a label: the protocol's name, such as
    /// `AppendEntries`, or else `kind`. Unlike [`message`](Self::message), it never adds the word
    /// "message".
    #[must_use]
    pub fn message_type(&self, event: &Event, kind: &'static str) -> &'static str {
        self.protocol_name(kind, self.message_content(event)).unwrap_or(kind)
    }

    /// The protocol's name for a message with this kind and `Debug` text, or else its kind.
    fn message_name(&self, kind: &str, content: &str) -> String {
        self.protocol_name(kind, content).map_or_else(|| format!("message {kind}"), str::to_owned)
    }

    /// The `Debug` text of the message that an event sends, delivers or loses; empty if unknown.
    fn message_content(&self, event: &Event) -> &str {
        // Only a `Sent` event has the text. That is this event, or the cause of a delivery or loss.
        let events = [Some(event), self.index.event(event.cause)].into_iter().flatten();
        let mut sent = events.filter(|event| matches!(event.fact, Fact::Sent { .. }));
        sent.find_map(|sent| self.descriptions?.get(&sent.number)).map_or("", String::as_str)
    }

    /// Looks up a message in the protocol's names. A key is a kind, or the start of a `Debug` text.
    fn protocol_name(&self, kind: &str, content: &str) -> Option<&'static str> {
        let fits = |key: &str| key == kind || (key.contains('(') && content.starts_with(key));
        let mut names = self.message_names.iter().copied().flatten();
        names.find(|(key, _)| fits(key)).map(|(_, name)| *name)
    }

    /// A request as a noun: `c0's write of 5 to key 0`.
    #[must_use]
    pub fn request(&self, request: RequestId) -> String {
        if let Some(operation) = self.index.operation(request) {
            let client = self.client(operation.invoked.client);
            return format!("{client}'s {}", operations::noun(&operation.invoked.operation));
        }

        // A client opens a session with request 0, which is not in its history. The sender of the
        // message that delivered the request shows which client it was.
        let arrival = self.index.arrivals(request).first().copied();
        let delivery = arrival.and_then(|arrival| self.index.event(arrival.cause));
        match delivery.map(|event| &event.fact) {
            Some(Fact::Delivered { from, .. }) if request.sequence == 0 => {
                format!("{}'s new session", self.endpoint(*from))
            }
            _ => format!("request {request}"),
        }
    }

    /// The log entry with this digest as a noun: `c0's write of 5 to key 0`. Any other digest, and
    /// an entry of unknown content, is shown by four digits: `#3fa2`.
    #[must_use]
    pub fn content(&self, digest: u64) -> String {
        match self.index.origin_of(digest) {
            Some(EntryOrigin::Request(request)) => {
                // A request that was retried may be in two different entries.
                let applications = self.index.applications(request);
                let first_entry = applications.iter().find_map(|event| {
                    let (_, claim) = event.claim()?;
                    claim.entry()
                });
                let noun = self.request(request);
                match first_entry {
                    Some(first) if first != digest => format!("a further entry for {noun}"),
                    _ => noun,
                }
            }
            Some(EntryOrigin::NoOp) => "the no-op of a new leader".into(),
            None => self.digits(digest),
        }
    }

    /// The content of a log entry in one or two words, for pictures: `write 5`.
    #[must_use]
    pub fn short_content(&self, digest: u64) -> String {
        match self.index.origin_of(digest) {
            Some(EntryOrigin::Request(request)) => {
                // The request that opens a session has no operation in the history.
                let Some(traced) = self.index.operation(request) else { return "session".into() };
                let operation = &traced.invoked.operation;
                match operation.value {
                    Value::Int(number) => format!("{} {number}", operation.function),
                    _ => operation.function.to_string(),
                }
            }
            Some(EntryOrigin::NoOp) => "no-op".into(),
            None => self.digits(digest),
        }
    }

    /// Shortens a digest or a random id to `#3fa2`, which is enough within one explanation. Without
    /// a trace it writes all 16 digits, the form that `resolve` can replace later.
    fn digits(&self, digest: u64) -> String {
        if self.descriptions.is_some() {
            format!("#{:04x}", digest & 0xffff)
        } else {
            format!("{digest:#018x}")
        }
    }

    /// Replaces the raw ids in the text of a checker or a node by names: `node#0` becomes `n1`, and
    /// `request s1.2` becomes `c0's write of 5 to key 0`. An unknown id stays.
    #[must_use]
    pub fn resolve(&self, text: &Text) -> String {
        text.replacing(|reference| match reference {
            Reference::Node(node) => self.node(node),
            Reference::Request(request) => self.request(request),
            Reference::Digest(digest) => self.content(digest),
            Reference::Generation => self.generation_name().into(),
        })
    }

    /// An event with its number and its time: `#42 1.250000s n1 crashes`.
    #[must_use]
    pub fn line(&self, event: &Event) -> String {
        format!("#{} {} {}", event.number, event.at, self.sentence(event))
    }
}

impl fmt::Display for Claim {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        Fact::Claimed(*self).fmt(f)
    }
}

impl fmt::Display for Fact {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        Words::default().predicate(self).fmt(f)
    }
}

impl fmt::Display for Event {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&Words::default().line(self))
    }
}

/// Joins items as in a sentence: `n1, n2 and n3`.
#[must_use]
pub fn join_list(mut items: Vec<String>) -> String {
    let Some(last) = items.pop() else { return "nobody".to_owned() };
    if items.is_empty() { last } else { format!("{} and {last}", items.join(", ")) }
}

/// A number with thousands separators.
#[must_use]
pub fn with_thousands_separators(number: u64) -> String {
    let digits = number.to_string();
    let mut text = String::new();
    for (index, digit) in digits.chars().enumerate() {
        if index > 0 && (digits.len() - index).is_multiple_of(3) {
            text.push(',');
        }
        text.push(digit);
    }
    text
}

/// A number with its noun: `1 read`, `2,000 reads`.
#[must_use]
pub fn count_of(count: u64, noun: &str) -> String {
    format!("{} {noun}{}", with_thousands_separators(count), if count == 1 { "" } else { "s" })
}

/// A span of time, rounded down to the millisecond, or to the microsecond if it is shorter than a
/// millisecond.
#[must_use]
pub fn format_duration(span: Duration) -> String {
    let seconds = span.as_secs();
    let millis = span.subsec_millis();
    match (seconds, millis) {
        (0, 0) if span.is_zero() => "0 s".into(),
        (0, 0) => format!("{} us", span.subsec_micros()),
        (0, _) => format!("{millis} ms"),
        (_, 0) => format!("{seconds} s"),
        _ => format!("{seconds}.{} s", format!("{millis:03}").trim_end_matches('0')),
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::history::{EndedBy, Function, HistoryEvent, Lateness, Operation, Phase, Phrases};
    use crate::primitives::ids::LogIndex;
    use crate::primitives::time::Instant;

    const WRITE: RequestId = RequestId { session: 8_589_934_594, sequence: 33 };

    /// Builds events from facts, each with the number of its cause.
    fn trace(facts: Vec<(u64, Fact)>) -> Vec<Event> {
        let event = |(number, (cause, fact)): (u64, (u64, Fact))| {
            let node = (!matches!(fact, Fact::History(_))).then_some(NodeId(0));
            Event { at: Instant::ZERO, number, cause, node, group: GroupId(0), fact }
        };
        (1..).zip(facts).map(event).collect()
    }

    fn invocation() -> Fact {
        Fact::History(Box::new(HistoryEvent {
            at: Instant::ZERO,
            process: 0,
            client: ClientId(0),
            request: WRITE,
            phase: Phase::Invoke,
            operation: Operation::new(
                &const {
                    Function {
                        words: |write| Phrases::new(write, "write of $value[ to key $key]", ""),
                        ..Function::new("write", "")
                    }
                },
                0,
                5,
            ),
            version: 0,
            reason: "",
            ended_by: EndedBy::Nothing,
            lateness: Lateness::default(),
        }))
    }

    fn append(digest: u64) -> Fact {
        Fact::Claimed(Claim::Append { index: LogIndex(digest), generation: Generation(1), digest })
    }

    fn resolved(trace: &[Event], text: &str) -> String {
        let nodes = ["e1".to_owned(), "w1".to_owned()];
        let descriptions = SortedMap::new();
        Words::of_cluster(&nodes, 1).with_trace(trace, &descriptions).resolve(&text.into())
    }

    #[test]
    fn references_become_names() {
        let trace = trace(vec![(0, invocation()), (1, Fact::Requested(WRITE)), (1, append(7))]);
        let text = format!("{} has {:#018x} for request {WRITE}", NodeId(1), 7);
        let write = "c0's write of 5 to key 0";
        assert_eq!(resolved(&trace, &text), format!("w1 has {write} for {write}"));
    }

    #[test]
    fn generation_is_replaced_by_the_protocols_term_except_in_quotations() {
        let words = Words::default().with_protocol("view", &[]);
        let text = Text::from(r#"generation 3, "generation 4", generation of ids, "#)
            .quote("generation 5");
        assert_eq!(
            words.resolve(&text),
            r#"view 3, "generation 4", generation of ids, generation 5"#
        );
        assert!(words.predicate(&append(7)).clause.starts_with("appends index 7 of view 1 "));
    }

    #[test]
    fn quoted_values_and_unknown_references_are_not_replaced() {
        let text = concat!(
            r#"node#10, node#, enode#0, request s1.r2, 1234567890123456, 0x12, "#,
            r#""node#0", "0x0000000000000007""#
        );
        assert_eq!(resolved(&[], text), text);
    }

    #[test]
    fn the_entries_of_a_batch_are_not_named_after_the_last_request() {
        let facts =
            vec![(0, invocation()), (1, Fact::Requested(WRITE)), (1, append(7)), (1, append(8))];
        assert_eq!(resolved(&trace(facts), &format!("{:#018x}", 7)), "#0007");
    }
}
