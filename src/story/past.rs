//! Finds causes in the trace: the message that caused an event, and the reason why a node heard nothing from another one.

use std::time::Duration;

use crate::claim::agreement::Agreement;
use crate::claim::{Claim, Role};
use crate::kernel::ids::{GroupId, NodeId};
use crate::kernel::time::Instant;
use crate::run::report::{Endpoint, Event, Fact, LossReason, RunReport};
use crate::story::words::span;

/// A replica: a node in a group.
pub(super) type Member = (NodeId, GroupId);

/// How many events to search back for the last message.
const LOOK_BACK: usize = 200_000;
/// Shorter gaps between messages are not mentioned.
const SILENCE_MIN: Duration = Duration::from_millis(50);

/// The sender and the type of the message that caused an event directly, if a message did.
pub(super) fn causing_message(run: &RunReport, event: &Event) -> Option<(Endpoint, &'static str)> {
    match run.recording.event(event.cause)?.fact {
        Fact::Delivered { from, kind, .. } => Some((from, kind)),
        _ => None,
    }
}

/// Whether any node has accepted a Paxos proposal. Votes are then promises.
#[must_use]
pub fn gives_promises(run: &RunReport) -> bool {
    let accepts = |event: &Event| {
        matches!(event.fact, Fact::Claimed(Claim::Agreement(Agreement::Accepted { .. })))
    };
    run.recording.trace.iter().any(accepts)
}

/// The last leader of a group before this event; `None` if it is the node itself.
pub(super) fn leader_before(
    run: &RunReport,
    before: &Event,
    (node, group): Member,
) -> Option<NodeId> {
    let leads = |event: &&Event| {
        let is_leader = matches!(event.fact, Fact::Claimed(Claim::Role { role: Role::Leader, .. }));
        is_leader && event.group == group
    };
    earlier(run, before).find(leads).and_then(|event| event.node).filter(|leader| *leader != node)
}

/// Describes how long a node has heard nothing from another one, and why, as a clause. `None` if it has heard from it recently.
pub(super) fn silence(run: &RunReport, now: &Event, node: NodeId, other: NodeId) -> Option<String> {
    let name = run.overview.name(other);
    let (mut lost, mut is_late, mut since) = (None, false, None);
    for event in earlier(run, now).take(LOOK_BACK) {
        match event.fact {
            Fact::Delivered { from, .. }
                if event.node == Some(node) && from == Endpoint(other.0) =>
            {
                since = Some(event.at);
                break;
            }
            Fact::Lost { to, reason, .. }
                if event.node == Some(other) && to == Endpoint(node.0) =>
            {
                lost.get_or_insert(reason);
            }
            Fact::Sent { from, to, .. } if from == Endpoint(other.0) && to == Endpoint(node.0) => {
                is_late = true;
            }
            _ => {}
        }
    }
    if since.is_some_and(|since| now.at.since(since) < SILENCE_MIN) {
        return None;
    }
    let absences = run.overview.downtimes.iter().rev();
    let absence = absences
        .filter(|absence| absence.node == other)
        .find(|absence| absence.from <= now.at && now.at <= absence.to);
    let why = match (absence, lost) {
        (Some(absence), _) => format!(" ({name} {})", absent(absence.why)),
        (None, Some(reason)) => format!(" ({})", lost_because(reason, &name)),
        (None, None) if is_late => format!(" (messages from {name} are still in flight)"),
        (None, None) => String::new(),
    };
    Some(match since {
        Some(since) => format!("has heard nothing from {name} for {}{why}", lasted(since, now.at)),
        None if earlier(run, now).nth(LOOK_BACK).is_some() => {
            format!("has heard nothing from {name} for a long time{why}")
        }
        None => format!("has never heard from {name}{why}"),
    })
}

/// Describes the state of a node that does not run.
const fn absent(why: &str) -> &'static str {
    match why.as_bytes() {
        b"pause" => "is paused",
        b"power-failure" => "has no power",
        b"exit" => "has stopped itself",
        _ => "has crashed",
    }
}

fn lost_because(reason: LossReason, sender: &str) -> String {
    match reason {
        LossReason::Cut | LossReason::CutInFlight => format!("the link from {sender} is cut"),
        _ => format!("messages from {sender} are lost"),
    }
}

/// The events before this one, the latest first.
pub(super) fn earlier<'a>(run: &'a RunReport, event: &Event) -> impl Iterator<Item = &'a Event> {
    let end = run.recording.trace.partition_point(|other| other.number < event.number);
    run.recording.trace[..end].iter().rev()
}

pub(super) fn lasted(from: Instant, to: Instant) -> String {
    span(to.since(from))
}
