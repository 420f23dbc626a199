//! Extra wording of events for pictures and pages, such as an event's file or a message's loss.

use std::time::Duration;

use crate::claim::Role;
use crate::history::{HistoryEvent, Operation, Phase};
use crate::node::disk::DiskFile;
use crate::primitives::ids::{Generation, GroupId};
use crate::trace::{Endpoint, Event, Fact, LossReason};
use crate::words::{Words, format_duration, join_list, loss_reason, operations};

impl Words<'_> {
    /// The clause for one type of message that is sent to several receivers.
    #[must_use]
    pub fn sends(&self, event: &Event, kind: &str, receivers: &[Endpoint]) -> String {
        let receivers = receivers.iter().map(|to| self.endpoint(*to)).collect();
        format!("sends {} to {}", self.message(event, kind), join_list(receivers))
    }
}

/// Says whether a message was lost, late or duplicated, in a remark to follow the clause of its
/// sending: ` (the link is cut)`. Empty if it arrived once and in time.
#[must_use]
pub fn delivery_remark(
    loss: Option<LossReason>,
    late_by: Option<Duration>,
    arrives_twice: bool,
) -> String {
    let mut remarks = Vec::new();
    if let Some(reason) = loss {
        remarks.push(loss_reason(reason).unwrap_or("lost").to_owned());
    }
    if let Some(delay) = late_by {
        remarks.push(format!("arrives {} later", format_duration(delay)));
    }
    if arrives_twice {
        remarks.push("arrives twice".to_owned());
    }

    if remarks.is_empty() { String::new() } else { format!(" ({})", remarks.join(", ")) }
}

/// How long a late message took, to follow the clause of its arrival.
#[must_use]
pub fn lateness(delay: Duration) -> String {
    format!(", {} later", format_duration(delay))
}

/// The file of a disk operation: `log/1 (50 bytes)`, `new to manifest`. `None` for any other fact.
#[must_use]
pub fn file(fact: &Fact) -> Option<String> {
    let Fact::Disk { file, .. } = fact else { return None };
    Some(match file.get()? {
        DiskFile { path, new_path: Some(new), .. } => format!("{path} to {new}"),
        DiskFile { path, length: Some(length), .. } => format!("{path} ({length} bytes)"),
        DiskFile { path, .. } => path.clone(),
    })
}

/// A role that lasts, as a noun: `leader of group 2 in generation 1`. Pass the group if there are
/// several.
#[must_use]
pub fn role(
    words: &Words<'_>,
    role: Role,
    generation: Generation,
    group: Option<GroupId>,
) -> String {
    let of = group.map(|group| format!(" of {group}")).unwrap_or_default();
    match generation {
        Generation::NONE => format!("{}{of}", role.name()),
        _ => format!("{}{of} in {}", role.name(), words.generation(generation)),
    }
}

/// The labels for the bar that marks a leader's time in a picture, from the longest to the
/// shortest: `leads term 3`, `leads 3` and `3`. Pass the replication group if there are several.
#[must_use]
pub fn leader_labels(
    words: &Words<'_>,
    generation: Generation,
    group: Option<GroupId>,
) -> [String; 3] {
    let Generation(number) = generation;
    let name = words.generation(generation);

    match group {
        None if generation == Generation::NONE => ["leads", "leads", ""].map(str::to_owned),
        Some(group) if generation == Generation::NONE => {
            [format!("leads {group}"), format!("leads {group}"), format!("g{}", group.0)]
        }
        Some(group) => {
            [format!("leads {group}, {name}"), format!("leads {group}"), format!("g{}", group.0)]
        }
        None => [format!("leads {name}"), format!("leads {number}"), number.to_string()],
    }
}

/// The end of an operation in few words: `ok`, `ok: 5`, `failed: no-leader`.
#[must_use]
pub fn outcome(invoked: &Operation, ended: &HistoryEvent) -> String {
    match ended.phase {
        Phase::Ok if operations::answer(invoked, &ended.operation).is_none() => "ok".into(),
        Phase::Ok => format!("ok: {}", operations::short_answer(&ended.operation)),
        Phase::Fail => format!("failed: {}", ended.reason),
        Phase::Invoke | Phase::Info => format!("unknown: {}", ended.reason),
    }
}
