//! The steps of a story about real servers. The trace has only their packets, their disks and their logs.
//!
//! So no step says what a server has decided. It says which server has answered a client, what that server had not heard or not
//! synced by then, and who led according to the logs.

use elara_base::claim::{Claim, Role};
use elara_base::primitives::ids::NodeId;
use elara_base::primitives::sorted::SortedMap;
use elara_base::trace::Interest;
use elara_base::trace::index::TracedOperation;
use elara_base::words::Words;
use elara_run::report::{Endpoint, Event, Fact, LeaderSpan};

use crate::StoryStep;
use crate::inquiry::{Draft, Inquiry, elapsed};
use crate::lost_writes::explain_volatile;

/// Whether a packet of this kind can hold a request or an answer.
#[must_use]
pub fn has_data(kind: &str) -> bool {
    matches!(kind, "tcp-data" | "udp")
}

/// The events between the invocation of an operation and its end.
pub(super) fn during<'a>(words: &Words<'a>, operation: &TracedOperation<'_>) -> &'a [Event] {
    let later = words.index().after(operation.begin.number);
    let end = operation.end.map_or(u64::MAX, |(end, _)| end.number);
    &later[..later.partition_point(|event| event.number < end)]
}

/// The last server to which a client has sent more than an acknowledgement during its operation, and that event.
fn last_request<'a>(
    words: &Words<'a>,
    operation: &TracedOperation<'_>,
) -> Option<(Endpoint, &'a Event)> {
    let client = words.endpoint_of(operation.begin)?;
    during(words, operation).iter().rev().find_map(|event| match event.fact {
        Fact::Sent { from, to, kind, .. }
            if from == client && (has_data(kind) || kind == "tcp-open") =>
        {
            Some((to, event))
        }
        _ => None,
    })
}

/// The event in which a server has sent the answer to an operation: the last data that the client got, if they come from the
/// server that it asked last. A library may talk to several servers, so `None` if there is any doubt.
#[must_use]
pub fn sent_answer<'a>(words: &Words<'a>, operation: &TracedOperation<'_>) -> Option<&'a Event> {
    let client = words.endpoint_of(operation.begin);
    let arrival = during(words, operation).iter().rfind(|event| {
        matches!(event.fact, Fact::Delivered { kind, .. } if has_data(kind))
            && words.endpoint_of(event) == client
    })?;
    let (asked, _) = last_request(words, operation)?;
    let sent = words.index().event(arrival.cause)?;
    (sent.node.map(Endpoint::from) == Some(asked) && sent.number > operation.begin.number)
        .then_some(sent)
}

/// The last server of an event's group to have logged that it leads, unless it has stepped down or stopped since.
fn leader<'a>(inquiry: &Inquiry<'a>, now: &Event) -> Option<&'a LeaderSpan> {
    let (leaders, server) = (&inquiry.run.overview.leaders, now.node?);
    let kind = inquiry.run.overview.cluster.kinds.iter().find(|it| it.nodes.contains(&server))?;
    let only_group = |counts: &dyn Fn(&&LeaderSpan) -> bool| {
        let mut groups = leaders.iter().filter(counts).map(|span| span.group);
        groups.next().filter(|first| groups.all(|group| group == *first))
    };
    // Among several groups of its kind, nothing tells to which one the event belongs.
    let group =
        only_group(&|_| true).or_else(|| only_group(&|it| kind.nodes.contains(&it.node)))?;
    let latest = leaders.iter().rfind(|span| span.group == group && span.from <= now.at);
    latest.filter(|span| now.at <= span.to)
}

/// The server that has answered an operation, as the subject of a clause. Adds the events that prove it to the step.
pub(super) fn responder(
    inquiry: &Inquiry<'_>,
    operation: &TracedOperation<'_>,
    step: &mut StoryStep,
) -> Option<String> {
    let sent = sent_answer(inquiry.words, operation)?;
    step.grounds.push(sent.number);
    let server = sent.node?;
    let leads = leader(inquiry, sent).is_some_and(|it| it.node == server);
    Some(format!("{}{}", if leads { "the leader " } else { "" }, inquiry.words.node(server)))
}

/// A clause about the server that a client has asked without success; empty if it has sent nothing.
pub(super) fn asked(
    inquiry: &Inquiry<'_>,
    operation: &TracedOperation<'_>,
    step: &mut StoryStep,
) -> String {
    let Some((server, sent)) = last_request(inquiry.words, operation) else { return String::new() };
    step.grounds.push(sent.number);
    format!(" at {}", inquiry.words.endpoint(server))
}

/// The first operation of the violation, and the acknowledged update that it has missed, if the history shows one.
pub(super) fn missed_update<'a>(
    inquiry: &Inquiry<'a>,
) -> Option<(&'a TracedOperation<'a>, &'a TracedOperation<'a>)> {
    inquiry.named.first().copied().zip(inquiry.proof.missed)
}

/// Adds to the steps of a missed update and of the operation that has missed it what their servers lacked when they answered.
pub(super) fn explain_answers(inquiry: &Inquiry<'_>, steps: &mut [StoryStep]) -> Option<()> {
    let (read, write) = missed_update(inquiry)?;
    let [answer, acknowledgement] = [read, write].map(|it| sent_answer(inquiry.words, it));
    let position =
        |it: &TracedOperation<'_>| steps.iter().position(|step| step.has_event(it.begin.number));
    let (read_step, write_step) = (position(read)?, position(write)?);
    if let Some(sent) = acknowledgement {
        let step = &mut steps[write_step];
        explain_volatile(inquiry, (write, sent), read.begin, step)
            .or_else(|| explain_silence(inquiry, sent, answer?.node, None, step));
    }
    // A leader need not hear from anybody to know the latest value.
    if leader(inquiry, answer?).map(|it| it.node) == answer?.node {
        return None;
    }
    explain_silence(
        inquiry,
        answer?,
        acknowledgement?.node,
        Some(write.begin),
        &mut steps[read_step],
    )
}

/// Explains that a server has not heard from its leader, or else from `other`: since the event `since`, or because of a fault.
fn explain_silence(
    inquiry: &Inquiry<'_>,
    sent: &Event,
    other: Option<NodeId>,
    since: Option<&Event>,
    step: &mut StoryStep,
) -> Option<()> {
    let server = sent.node?;
    let leader = leader(inquiry, sent).filter(|it| it.node != server);
    let other = leader.map(|it| it.node).or(other).filter(|it| *it != server)?;
    let (heard, attempt) = inquiry.index.last_heard(sent, server, other);
    let is_cut = attempt.is_some_and(|it| matches!(it.fact, Fact::Lost { .. }));
    if !is_cut && heard.zip(since).is_none_or(|(heard, since)| heard.number > since.number) {
        return None;
    }
    let silence = inquiry.silence(sent, other, &mut step.grounds)?;
    let name = inquiry.words.node(other);
    let leads = leader.map(|it| format!(", and {name} has led for {}", elapsed(it.from, sent.at)));
    step.contradict(format!("it {silence}{}", leads.unwrap_or_default()), []);
    Some(())
}

/// A step for each server that logs that it leads, or that it no longer does.
pub(super) fn leaders<'a>(inquiry: &'a Inquiry<'a>) -> Vec<Draft<'a>> {
    let mut roles: SortedMap<NodeId, &Claim> = SortedMap::new();
    let mut last_leader = None;
    let mut drafts = Vec::new();
    for event in inquiry.index.select(Interest::ELECTIONS.and(Interest::FAULTS), inquiry.last) {
        match (&event.fact, event.node) {
            (Fact::Stopped(_), Some(server)) => drop(roles.remove(&server)),
            (Fact::Claimed(claim @ Claim::Role { role, .. }), Some(server)) => {
                let earlier = roles.insert(server, claim);
                let has_led = matches!(earlier, Some(Claim::Role { role: Role::Leader, .. }));
                let is_repeated = earlier == Some(claim) && last_leader == Some(server);
                if *role == Role::Leader && !is_repeated {
                    last_leader = Some(server);
                    drafts.push(server_step(inquiry, event, inquiry.words.claim(claim)));
                } else if *role != Role::Leader && has_led {
                    drafts.push(server_step(inquiry, event, "steps down".into()));
                }
            }
            _ => {}
        }
    }
    drafts
}

fn server_step<'a>(inquiry: &'a Inquiry<'a>, event: &'a Event, text: String) -> Draft<'a> {
    Draft::new(event, move |step| {
        step.subject = inquiry.words.node(event.node.expect("it is an event of a server"));
        step.text = text;
    })
}
