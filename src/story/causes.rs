//! Finds causes in the trace: the message that caused an event, and the reason why a node heard nothing from another one.

use std::time::Duration;

use crate::claim::agreement::Agreement;
use crate::claim::{Claim, Role};
use crate::kernel::ids::{GroupId, NodeId};
use crate::kernel::time::Instant;
use crate::run::report::{DiskAction, Endpoint, Event, Fact, LossReason, RunReport};
use crate::story::words::format_duration;

/// A replica: a node in a group.
pub(super) type ReplicaId = (NodeId, GroupId);

/// How many events to search back for the last message.
const LOOK_BACK_EVENTS: usize = 200_000;
/// Shorter gaps between messages are not mentioned.
const SILENCE_MIN: Duration = Duration::from_millis(50);

/// The sender and the type of the message that caused an event directly, if a message did.
pub(super) fn causing_message(run: &RunReport, event: &Event) -> Option<(Endpoint, &'static str)> {
    match run.recording.event(event.cause)?.fact {
        Fact::Delivered { from, kind, .. } => Some((from, kind)),
        _ => None,
    }
}

/// Whether the event is a successful sync of a disk.
pub(super) const fn is_sync(event: &Event) -> bool {
    matches!(event.fact, Fact::Disk { action: DiskAction::Sync, error: None, .. })
}

/// Whether any node has accepted a Paxos proposal. Votes are then promises.
#[must_use]
pub fn uses_promises(run: &RunReport) -> bool {
    let accepts = |event: &Event| {
        matches!(event.fact, Fact::Claimed(Claim::Agreement(Agreement::Accepted { .. })))
    };
    run.recording.trace.iter().any(accepts)
}

/// The last leader of a group before this event; `None` if it is the node itself.
pub(super) fn leader_before(
    run: &RunReport,
    before: &Event,
    (node, group): ReplicaId,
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
    for event in earlier(run, now).take(LOOK_BACK_EVENTS) {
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
    let downtimes = run.overview.downtimes.iter().rev();
    let downtime = downtimes
        .filter(|downtime| downtime.node == other)
        .find(|downtime| downtime.from <= now.at && now.at <= downtime.to);
    let explanation = match (downtime, lost) {
        (Some(downtime), _) => format!(" ({name} {})", describe_downtime(downtime.reason)),
        (None, Some(reason)) => format!(" ({})", describe_loss(reason, &name)),
        (None, None) if is_late => format!(" (messages from {name} are still in flight)"),
        (None, None) => String::new(),
    };
    Some(match since {
        Some(since) => format!(
            "has heard nothing from {name} for {}{explanation}",
            elapsed_text(since, now.at)
        ),
        None if earlier(run, now).nth(LOOK_BACK_EVENTS).is_some() => {
            format!("has heard nothing from {name} for a long time{explanation}")
        }
        None => format!("has never heard from {name}{explanation}"),
    })
}

const fn describe_downtime(cause: &str) -> &'static str {
    match cause.as_bytes() {
        b"pause" => "is paused",
        b"power-failure" => "has no power",
        b"exit" => "has stopped itself",
        _ => "has crashed",
    }
}

fn describe_loss(reason: LossReason, sender: &str) -> String {
    match reason {
        LossReason::Cut | LossReason::CutInFlight => format!("the link from {sender} is cut"),
        _ => format!("messages from {sender} are lost"),
    }
}

/// The events before this one, the latest first.
pub(super) fn earlier<'a>(run: &'a RunReport, event: &Event) -> impl Iterator<Item = &'a Event> {
    run.recording.events_before(event.number).iter().rev()
}

pub(super) fn elapsed_text(from: Instant, to: Instant) -> String {
    format_duration(to.since(from))
}
