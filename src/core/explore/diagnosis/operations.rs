//! The operations of nodes, from the trace of a run: their writes, syncs and other changes of the
//! disk, and the messages that they send.

use std::panic::Location;
use std::time::Duration;

use elara_base::claim::Claim;
use elara_base::node::Reply;
use elara_base::primitives::ids::NodeId;
use elara_base::primitives::sorted::SortedMap;
use elara_base::primitives::time::{Instant, nanos};
use elara_base::trace::index::TracedOperation;
use elara_base::trace::{Endpoint, Event, Fact, Stage};
use elara_base::words::Words;
use elara_base::words::operations::answer as answer_clause;
use elara_diagnosis::operation::{DiskOperation, DiskOperationKind};
use elara_explanation::servers::sent_answer;
use elara_run::report::RunReport;
use elara_simulation::world::fault::Trigger;

/// A trigger counts from a round time shortly before its operation, so that edits of the run before
/// that time seldom move it.
pub const ARMING_UNIT: Duration = Duration::from_millis(1);

/// The position of an operation in its run.
#[derive(Clone, Copy, Debug)]
pub struct OperationMoment {
    /// The node that makes the operation.
    pub node: NodeId,
    /// Its time.
    pub at: Instant,
    /// The number of its event.
    pub event: u64,
    /// A fault that is due at `armed_at` with this trigger begins right after the operation.
    pub trigger: Trigger,
    /// See `trigger`.
    pub armed_at: Instant,
    /// Whether the operation sends an answer to a client.
    pub is_reply: bool,
    /// The code that has called the disk.
    pub caller: Option<&'static Location<'static>>,
}

/// The state of one node while its trace is read. An *action* is an event that a fault's trigger
/// can count; not every action becomes an operation.
#[derive(Default)]
struct NodeCounts<'a> {
    armed_at: Instant,
    /// The number of its actions since `armed_at`.
    actions: u64,
    /// The number of its latest call of the disk.
    last_call: u64,
    last_vote: Option<&'a Event>,
}

/// The operations after which a crash test may cut the power: the disk operations, replies and
/// messages of all nodes before the final recovery phase, in order. The run must have its events.
#[must_use]
pub fn of_run(run: &RunReport) -> Vec<(OperationMoment, DiskOperation)> {
    let words = run.words();
    let has_client_programs = run.overview.host().has_client_programs;
    let answers = answers(&words, has_client_programs);

    let mut nodes: SortedMap<NodeId, NodeCounts<'_>> = SortedMap::new();
    let mut operations = Vec::new();
    let trace = &run.recording.trace;
    for event in trace.iter().take_while(|event| event.fact != Fact::PhaseBegan(Stage::Recovery)) {
        let Some(node) = event.node else { continue };
        let counts = nodes.entry(node).or_default();
        if matches!(event.fact, Fact::Claimed(Claim::Vote { .. })) {
            counts.last_vote = Some(event);
        }
        if !Trigger::is_action(&event.fact) {
            continue;
        }

        // A rerun finds this operation as the node's n-th action since the last whole millisecond.
        let at = event.at;
        let unit = nanos(ARMING_UNIT);
        let armed_at = Instant::from_nanos(run.overview.scenario_time(at).as_nanos() / unit * unit);
        counts.actions = if armed_at == counts.armed_at { counts.actions + 1 } else { 1 };
        counts.armed_at = armed_at;

        let is_reply = match event.fact {
            Fact::Sent { .. } if has_client_programs => answers.contains_key(&event.number),
            // Endpoints are numbered with the nodes first, and then the clients.
            Fact::Sent { to, .. } => to.0 as usize >= run.overview.cluster.size(),
            _ => false,
        };

        let mut caller = None;
        let acknowledgement = |clause| DiskOperation::acknowledgement(clause, counts.last_call);
        let operation = match &event.fact {
            Fact::Disk { action, error, file, .. } => {
                let file = file.get().expect("a kept event has its file");
                counts.last_call = counts.last_call.max(file.effect.call);
                caller = file.caller;
                DiskOperation::of_operation(*action, *error, file)
            }
            // Nothing tells which other packets of a real server promise anything.
            _ if has_client_programs => answers.get(&event.number).cloned().map(acknowledgement),
            _ if is_reply => reply_clause(&words, &answers, event).map(acknowledgement),
            _ => message_clause(&words, counts.last_vote, event).map(|clause| DiskOperation {
                kind: DiskOperationKind::Send(clause),
                ..acknowledgement(String::new())
            }),
        };

        let trigger = Trigger::Action { node, nth: counts.actions };
        let moment =
            OperationMoment { node, at, event: event.number, trigger, armed_at, is_reply, caller };
        operations.extend(operation.map(|operation| (moment, operation)));
    }
    operations
}

/// Describes each reply that has completed an operation, as "acknowledged ..." or "answered ...
/// with ...". The key is the number of the event in which the reply was sent.
fn answers(words: &Words<'_>, has_client_programs: bool) -> SortedMap<u64, String> {
    let index = words.index();
    let answer = |operation: &TracedOperation<'_>| {
        let result = operation.succeeded()?;
        let (end, _) = operation.end?;
        let sent = if has_client_programs {
            // A read of a server is no operation: each operation costs the diagnosis further runs.
            if operation.invoked.operation.is_read() {
                return None;
            }
            sent_answer(words, operation)?.number
        } else {
            // Follow the causes back: from the completion to the reply's arrival, and to its send.
            let arrival = index.event(end.cause)?;
            let Fact::Delivered { .. } = arrival.fact else { return None };
            arrival.cause
        };

        let request = words.request(result.request);
        let clause = match answer_clause(&operation.invoked.operation, &result.operation) {
            Some(answer) => format!("answered {request} with {answer}"),
            None => format!("acknowledged {request}"),
        };
        Some((sent, clause))
    };
    index.operations().iter().filter_map(answer).collect()
}

/// Describes the sending of a reply to a client, in the words of `answers` if that has it. `None`
/// if the reply says nothing about the node's data, as is the case for a redirection.
fn reply_clause(
    words: &Words<'_>,
    answers: &SortedMap<u64, String>,
    sent: &Event,
) -> Option<String> {
    let Fact::Replied { to, reply, .. } = &words.index().event(sent.number - 1)?.fact else {
        unreachable!("a reply is sent right after it was made");
    };
    let is_result = matches!(reply.get()?, Reply::Ok { .. } | Reply::Fail(_));
    let unknown = || format!("answered {}", words.endpoint(*to));
    is_result.then(|| answers.get(&sent.number).cloned().unwrap_or_else(unknown))
}

/// Describes the sending of a message, as in "sent n2 its vote"; `None` if the node sends it to
/// itself. It counts as a vote if the same handler has cast `last_vote` for its receiver.
fn message_clause(words: &Words<'_>, last_vote: Option<&Event>, sent: &Event) -> Option<String> {
    let Fact::Sent { from, to, kind, .. } = sent.fact else { return None };
    let is_vote = last_vote.is_some_and(|vote| {
        let Fact::Claimed(Claim::Vote { candidate, .. }) = vote.fact else { return false };
        Endpoint::from(candidate) == to && vote.cause == sent.cause
    });

    let receiver = words.endpoint(to);
    let clause = match (is_vote, words.index().has_promises()) {
        (true, true) => format!("sent {receiver} its promise"),
        (true, false) => format!("sent {receiver} its vote"),
        (false, _) => format!("sent {} to {receiver}", words.message(sent, kind)),
    };
    (from != to).then_some(clause)
}
