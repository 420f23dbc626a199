//! An index of a kept trace. Explanations make many queries, and cannot afford a pass over a
//! million events for each.

use crate::claim::agreement::Agreement;
use crate::claim::{Claim, Role};
use crate::history::{HistoryEvent, Phase, Value};
use crate::primitives::ids::{GroupId, NodeId, RequestId};
use crate::primitives::sorted::{SortedMap, sort_by_key};
use crate::trace::calls::TracedCall;
use crate::trace::{Event, Fact, Interest};

/// An operation of a client, with its events.
#[derive(Clone, Copy, Debug)]
pub struct TracedOperation<'a> {
    /// The event of its invocation.
    pub begin: &'a Event,
    /// The invocation.
    pub invoked: &'a HistoryEvent,
    /// The event of its completion, and the completion; `None` if the run ended before.
    pub end: Option<(&'a Event, &'a HistoryEvent)>,
}

impl<'a> TracedOperation<'a> {
    /// The completion, if the operation has ended.
    #[must_use]
    pub fn ended(&self) -> Option<&'a HistoryEvent> {
        self.end.map(|(_, ended)| ended)
    }

    /// The completion, if the operation has succeeded.
    #[must_use]
    pub fn succeeded(&self) -> Option<&'a HistoryEvent> {
        self.ended().filter(|ended| ended.phase == Phase::Ok)
    }
}

/// The content of a log entry, as far as the trace shows it.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum EntryOrigin {
    /// The request of a client.
    Request(RequestId),
    /// The entry with which a leader begins its generation.
    NoOp,
}

/// A trace, and the tables that find its events. Building it takes two passes, and a sort of the
/// requests and the log entries.
#[derive(Debug, Default)]
pub struct TraceIndex<'a> {
    events: &'a [Event],
    /// The class of each event.
    classes: Vec<Interest>,
    notes: Vec<&'a Event>,
    /// The first restart of each node that has one.
    restarts: Vec<&'a Event>,
    operations: Vec<TracedOperation<'a>>,
    calls: Vec<TracedCall<'a>>,

    // The following tables are sorted by their keys. Equal keys are in the order of the trace.
    /// For each request, the position of its operation in `operations`.
    operation_of: Vec<(RequestId, usize)>,
    arrivals: Vec<(RequestId, &'a Event)>,
    applications: Vec<(RequestId, &'a Event)>,
    /// For each digest, the claims that put it into a log or apply it.
    entries: Vec<(u64, &'a Event)>,

    has_promises: bool,
    has_groups: bool,
}

impl<'a> TraceIndex<'a> {
    /// Indexes a trace whose events are in the order of their numbers.
    #[must_use]
    pub fn new(events: &'a [Event]) -> Self {
        let classes = events.iter().map(|event| event.fact.class()).collect();
        let mut index =
            Self { events, classes, calls: TracedCall::all_in(events), ..Self::default() };

        // For each process, the position of its open operation.
        let mut in_flight: SortedMap<u64, usize> = SortedMap::new();
        for event in events {
            match &event.fact {
                Fact::Claimed(claim) => index.add_claim(event, claim),
                Fact::Requested(request) => index.arrivals.push((*request, event)),
                Fact::Note(_) => index.notes.push(event),
                // A node's second start is its first restart.
                Fact::Started { incarnation: 2 } => index.restarts.push(event),
                Fact::History(invoked) if invoked.phase == Phase::Invoke => {
                    in_flight.insert(invoked.process, index.operations.len());
                    index.operation_of.push((invoked.request, index.operations.len()));
                    index.operations.push(TracedOperation { begin: event, invoked, end: None });
                }
                Fact::History(ended) => {
                    if let Some(position) = in_flight.remove(&ended.process) {
                        index.operations[position].end = Some((event, ended));
                    }
                }
                _ => {}
            }
        }

        sort_by_key(&mut index.operation_of, |(request, _)| *request);
        sort_by_key(&mut index.arrivals, |(request, _)| *request);
        sort_by_key(&mut index.applications, |(request, _)| *request);
        sort_by_key(&mut index.entries, |(digest, _)| *digest);
        index
    }

    /// Indexes a node's claim by the request and the log entry that it is about. It also notes
    /// whether the run has several replication groups, and whether it uses Paxos.
    fn add_claim(&mut self, event: &'a Event, claim: &Claim) {
        self.has_groups |= event.group.0 != 0;
        self.has_promises |= matches!(claim, Claim::Agreement(Agreement::Accepted { .. }));

        if let Claim::Apply { request: Some(request), .. } = claim {
            self.applications.push((*request, event));
        }
        if let Some(digest) = claim.entry() {
            self.entries.push((digest, event));
        }
    }

    /// All events.
    #[must_use]
    pub const fn events(&self) -> &'a [Event] {
        self.events
    }

    /// The events before the one with this number.
    #[must_use]
    pub fn before(&self, number: u64) -> &'a [Event] {
        &self.events[..self.events.partition_point(|event| event.number < number)]
    }

    /// The events after the one with this number.
    #[must_use]
    pub fn after(&self, number: u64) -> &'a [Event] {
        &self.events[self.before(number + 1).len()..]
    }

    /// The event with this number.
    #[must_use]
    pub fn event(&self, number: u64) -> Option<&'a Event> {
        let at_position =
            |position: usize| self.events.get(position).filter(|event| event.number == number);

        // In a whole trace, the number gives the position. Only a trace with gaps needs a search.
        at_position((number as usize).wrapping_sub(1))
            .or_else(|| at_position(self.before(number).len()))
    }

    /// The events of these classes, in order, up to and including the one with the number `last`.
    #[must_use]
    pub fn select(&self, classes: Interest, last: u64) -> Vec<&'a Event> {
        let events = self.before(last.saturating_add(1)).iter().zip(&self.classes);
        events.filter(|(_, class)| class.intersects(classes)).map(|(event, _)| event).collect()
    }

    /// The event that an aimed fault has hit: the sending of a message, or the kernel's result.
    /// `fault` is its index in the schedule. The answer means nothing for a fault that has missed.
    #[must_use]
    pub fn hit_by(&self, fault: u32) -> Option<&'a Event> {
        let is_end = |event: &Event| matches!(event.fact, Fact::FaultEnded { .. });
        let ended = self.events.iter().position(
            |event| matches!(event.fact, Fact::FaultEnded { index, .. } if index == fault),
        )?;

        // The fault ends directly after its hit, as may others with the same one.
        self.events[..ended].iter().rfind(|event| !is_end(event))
    }

    /// Whether the node of an event has restarted before it.
    #[must_use]
    pub fn follows_restart(&self, event: &Event) -> bool {
        self.restarts
            .iter()
            .any(|restart| restart.node == event.node && restart.number < event.number)
    }

    /// The notes of all nodes, in order.
    #[must_use]
    pub fn notes(&self) -> &[&'a Event] {
        &self.notes
    }

    /// The operations, in the order of their invocations.
    #[must_use]
    pub fn operations(&self) -> &[TracedOperation<'a>] {
        &self.operations
    }

    /// The calls to stores, in the order of their starts.
    #[must_use]
    pub fn calls(&self) -> &[TracedCall<'a>] {
        &self.calls
    }

    /// The call that an event is a part of: see [`TracedCall::has_event`].
    #[must_use]
    pub fn call_of(&self, event: &Event) -> Option<&TracedCall<'a>> {
        let begun = self.calls.partition_point(|call| call.begin.number <= event.number);
        self.calls[..begun].iter().rfind(|call| call.has_event(event))
    }

    /// The operation that sent this request. The request that opens a session has none.
    #[must_use]
    pub fn operation(&self, request: RequestId) -> Option<&TracedOperation<'a>> {
        values_of_key(&self.operation_of, &request)
            .next()
            .map(|position| &self.operations[position])
    }

    /// The operations on this key that were invoked before the event with the number `last`, in
    /// order.
    #[must_use]
    pub fn operations_on(&self, key: &Value, last: u64) -> Vec<&TracedOperation<'a>> {
        let earlier = self.operations.iter().take_while(|traced| traced.begin.number < last);
        earlier.filter(|traced| traced.invoked.operation.key == *key).collect()
    }

    /// The replicas of a replication group: the nodes that have reported appending an entry to its
    /// log, or accepting a Paxos value.
    #[must_use]
    pub fn replicas(&self, group: GroupId) -> Vec<NodeId> {
        let mut nodes = Vec::new();
        for (_, event) in self.entries.iter().filter(|(_, event)| event.group == group) {
            let Some((node, claim)) = event.claim() else { continue };
            let stores_entry = matches!(
                claim,
                Claim::Append { .. } | Claim::Agreement(Agreement::Accepted { .. })
            );
            if stores_entry && !nodes.contains(&node) {
                nodes.push(node);
            }
        }
        nodes
    }

    /// The events at which a request reached a node, in order.
    #[must_use]
    pub fn arrivals(&self, request: RequestId) -> Vec<&'a Event> {
        values_of_key(&self.arrivals, &request).collect()
    }

    /// The claims that a request was executed, in order.
    #[must_use]
    pub fn applications(&self, request: RequestId) -> Vec<&'a Event> {
        values_of_key(&self.applications, &request).collect()
    }

    /// Whether any node has accepted a Paxos proposal. Reports then say "promise" instead of
    /// "vote".
    #[must_use]
    pub const fn has_promises(&self) -> bool {
        self.has_promises
    }

    /// Whether nodes make claims in several groups, each with a log and a leader of its own.
    #[must_use]
    pub const fn has_groups(&self) -> bool {
        self.has_groups
    }

    /// The request, the claims and the notes from the same call of a node's handler as `event`, in
    /// order. They share their `cause`: the number of the event that led to the call, or 0 if none
    /// did.
    #[must_use]
    pub fn handler_of(&self, event: &Event) -> Vec<&'a Event> {
        let mut handler: Vec<&Event> = Vec::new();
        let mut has_begun = false;

        // A handler's events need not be adjacent: its input may wait for earlier handlers, and
        // other requests arrive while it waits for the disk. So scan until another handler begins.
        // Scan from the event that caused the handler; without a cause, from `event` itself.
        let from = if event.cause == 0 { event.number - 1 } else { event.cause };
        for other in self.after(from).iter().take(HANDLER_EVENTS_MAX) {
            let is_effect = matches!(other.fact, Fact::Claimed(_) | Fact::Note(_));
            let is_request = matches!(other.fact, Fact::Requested(_));
            if other.node != event.node || !(is_effect || is_request) {
                continue;
            }

            if other.cause == event.cause {
                has_begun |= is_effect;
                handler.push(other);
            } else if is_effect && has_begun {
                break;
            }
        }
        handler
    }

    /// Finds out whether the log entry with this digest holds a client's request or a new leader's
    /// no-op. `None` if the trace leaves any doubt about it.
    #[must_use]
    pub fn origin_of(&self, digest: u64) -> Option<EntryOrigin> {
        let executed = values_of_key(&self.entries, &digest).find_map(|event| match event.fact {
            Fact::Claimed(Claim::Apply { request, .. }) => request,
            _ => None,
        });
        if let Some(request) = executed {
            return Some(EntryOrigin::Request(request));
        }

        // No node has executed it. But if the handler that created it created no other entry, the
        // entry belongs to that handler's input: a request, or else the election that it has won.
        let created = values_of_key(&self.entries, &digest).next()?;
        let handler = self.handler_of(created);
        let mut created_entries = handler.iter().filter_map(|event| self.entry_created_by(event));
        if created_entries.any(|other| other != digest) {
            return None;
        }

        handler.iter().find_map(|event| match event.fact {
            Fact::Requested(request) => Some(EntryOrigin::Request(request)),
            Fact::Claimed(Claim::Role { role: Role::Leader, .. }) => Some(EntryOrigin::NoOp),
            _ => None,
        })
    }

    /// The digest of a log entry, if this event is the first claim about that entry.
    fn entry_created_by(&self, event: &Event) -> Option<u64> {
        let (_, claim) = event.claim()?;
        let digest = claim.entry()?;
        let first = values_of_key(&self.entries, &digest).next()?;
        (first.number == event.number).then_some(digest)
    }
}

/// How many events after an input are searched for its handler.
const HANDLER_EVENTS_MAX: usize = 10_000;

/// The values of a sorted table that have this key.
fn values_of_key<'t, K: Ord, V: Copy>(
    table: &'t [(K, V)],
    key: &K,
) -> impl Iterator<Item = V> + use<'t, K, V> {
    let from = table.partition_point(|(other, _)| other < key);
    let to = table.partition_point(|(other, _)| other <= key);
    table[from..to].iter().map(|(_, value)| *value)
}
