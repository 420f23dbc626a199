//! The fields of claims. No pattern here has a `..`, so a new field of a claim is a compile error
//! until the trace has it.

use elara_base::primitives::ids::{NodeId, RequestId};
use elara_run::report::{
    Agreement, ChannelFrame, Claim, CommitVote, Decision, Delivery, KeyRange, Membership, Opinion,
    Overview, Ownership, RoleEvent, Stamp, VersionId, Versioning,
};
use serde_json::{Value, json};

use crate::trace::{Fields, number};

/// The name of a claim, and its fields.
type Named = (&'static str, Fields);

/// The claim of this name, with fields that have the names of their variables.
macro_rules! named {
    ($overview:ident, $name:literal $(, $field:ident)*) => {
        ($name, vec![$((stringify!($field), $field.value($overview))),*])
    };
}

/// The value of a field; `Null` if the field is absent.
trait FieldValue {
    fn value(self, overview: &Overview) -> Value;
}

macro_rules! field_values {
    ($overview:ident; $($type:ty: $it:pat => $value:expr,)*) => {
        $(impl FieldValue for $type {
            fn value(self, $overview: &Overview) -> Value {
                let ($it, _) = (self, $overview);
                $value
            }
        })*
    };
}

/// A digest or a hash, which is written as 16 hexadecimal digits.
struct Hex(u64);

field_values! { overview;
    u64: it => number(it),
    u32: it => it.into(),
    &'static str: it => it.into(),
    Hex: Hex(it) => format!("{it:016x}").into(),
    elara_base::primitives::ids::LogIndex: it => number(it.0),
    elara_base::primitives::ids::Generation: it => number(it.0),
    elara_base::primitives::time::WallTime: it => number(it.as_nanos()),
    NodeId: it => overview.name(it).into(),
    RequestId: it => it.to_string().into(),
    VersionId: VersionId { actor, counter } =>
        json!({ "actor": actor, "counter": number(counter) }),
    KeyRange: KeyRange { first, last } => json!({ "first": number(first), "last": number(last) }),
    Stamp: it @ Stamp { wall, counter } => json!({
        "wall-ns": wall.value(overview), "counter": number(counter), "text": it.to_string()
    }),
}

impl<T: FieldValue> FieldValue for Option<T> {
    fn value(self, overview: &Overview) -> Value {
        self.map_or(Value::Null, |it| it.value(overview))
    }
}

/// All fields of a claim, beginning with its name.
pub(super) fn fields(claim: Claim, overview: &Overview) -> Fields {
    let (name, own) = named(claim, overview);
    let mut fields = vec![("claim", name.into()), ("protocol", protocol(claim).value(overview))];
    fields.extend(own);
    fields.retain(|(_, value)| !value.is_null());
    fields
}

/// The protocol of the claims that report the steps of one.
const fn protocol(claim: Claim) -> Option<&'static str> {
    Some(match claim {
        Claim::LeaseHeld { .. } | Claim::LeaseEnded { .. } | Claim::TokenAccepted { .. } => "lease",
        Claim::Agreement(_) => "agreement",
        Claim::Versioning(_) => "version",
        Claim::Membership(_) => "membership",
        Claim::Ownership(_) => "ownership",
        Claim::Delivery(_) => "delivery",
        _ => return None,
    })
}

/// The topic of a claim: its protocol, or else its name. Claims of one topic are frequent or rare
/// together.
pub(crate) fn topic(claim: Claim) -> &'static str {
    match claim {
        Claim::Custom { name, .. } | Claim::Gauge { resource: name, .. } => name,
        _ => protocol(claim).unwrap_or_else(|| named(claim, &Overview::default()).0),
    }
}

#[deny(clippy::wildcard_enum_match_arm)]
fn named(claim: Claim, run: &Overview) -> Named {
    match claim {
        Claim::Role { generation, role, reason } => {
            let (reason, leader) = reason.map(role_reason).unzip();
            let (role, leader) = (role.name(), leader.flatten());
            named!(run, "role", generation, role, reason, leader)
        }
        Claim::Vote { generation, candidate } => named!(run, "vote", generation, candidate),
        Claim::Append { index, generation, digest } => {
            let digest = Hex(digest);
            named!(run, "append", generation, index, digest)
        }
        Claim::Truncate { from: index } => named!(run, "truncate", index),
        Claim::Durable { index } => named!(run, "durable", index),
        Claim::Snapshot { index, generation, state } => {
            let state = Hex(state);
            named!(run, "snapshot", generation, index, state)
        }
        Claim::Commit { index } => named!(run, "commit", index),
        Claim::Apply { index, digest, request } => {
            let digest = Hex(digest);
            named!(run, "apply", index, digest, request)
        }
        Claim::Recovering => named!(run, "recovering"),
        Claim::Recovered { last: index, applied, state } => {
            let state = Hex(state);
            named!(run, "recovered", index, applied, state)
        }
        Claim::LeaseHeld { resource, token } => named!(run, "lease-held", resource, token),
        Claim::LeaseEnded { resource, token } => named!(run, "lease-ended", resource, token),
        Claim::TokenAccepted { resource, token, holder } => {
            named!(run, "token-accepted", resource, token, holder)
        }
        Claim::Custom { name, a, b } => named!(run, "custom", name, a, b),
        Claim::Shown { index, digest, mark } => {
            let digest = Hex(digest);
            named!(run, "shown", index, digest, mark)
        }
        Claim::Holds { object, digest } => {
            let digest = Hex(digest);
            named!(run, "holds", object, digest)
        }
        Claim::Stamped { stamp, after, clock } => {
            let (name, mut fields) = named!(run, "stamp", stamp, after);
            fields.push(("clock-ns", clock.value(run)));
            (name, fields)
        }
        Claim::Gauge { resource: name, value, cap } => named!(run, "gauge", name, value, cap),
        Claim::Agreement(claim) => agreement(claim, run),
        Claim::Versioning(claim) => versioning(claim, run),
        Claim::Membership(claim) => membership(claim, run),
        Claim::Ownership(claim) => ownership(claim, run),
        Claim::Delivery(claim) => delivery(claim, run),
        _ => unreachable!("the lint on this function finds a variant without an arm"),
    }
}

/// The name of the reason for a new role, and the leader that it names.
const fn role_reason(reason: RoleEvent) -> (&'static str, Option<NodeId>) {
    let name = match reason {
        RoleEvent::HeardLeader(leader) => return ("heard-leader", Some(leader)),
        RoleEvent::TimedOut => "timed-out",
        RoleEvent::ElectionStarted => "election-started",
        RoleEvent::ElectionWon => "election-won",
        RoleEvent::NewerGeneration => "newer-generation",
        RoleEvent::QuorumLost => "quorum-lost",
        RoleEvent::Removed => "removed",
        RoleEvent::PromisesLost => "promises-lost",
        RoleEvent::Readmitted => "readmitted",
    };
    (name, None)
}

fn agreement(claim: Agreement, run: &Overview) -> Named {
    match claim {
        Agreement::Began { transaction, participants } => {
            named!(run, "began", transaction, participants)
        }
        Agreement::Voted { transaction, participant, vote } => {
            let vote = match vote {
                CommitVote::Yes => "yes",
                CommitVote::No => "no",
            };
            named!(run, "voted", transaction, participant, vote)
        }
        Agreement::Decided { transaction, participant, decision } => {
            let decision = match decision {
                Decision::Commit => "commit",
                Decision::Abort => "abort",
            };
            named!(run, "decided", transaction, participant, decision)
        }
        Agreement::Proposed { instance, value } => {
            let digest = Hex(value);
            named!(run, "proposed", instance, digest)
        }
        Agreement::Accepted { instance, generation, value } => {
            let digest = Hex(value);
            named!(run, "accepted", instance, generation, digest)
        }
        Agreement::Chosen { instance, value } => {
            let digest = Hex(value);
            named!(run, "chosen", instance, digest)
        }
        Agreement::CaughtUp { through } => named!(run, "caught-up", through),
    }
}

fn versioning(claim: Versioning, run: &Overview) -> Named {
    match claim {
        Versioning::Wrote { object, dot, request } => named!(run, "wrote", object, dot, request),
        Versioning::Supersedes { object, newer, older } => {
            named!(run, "supersedes", object, newer, older)
        }
        Versioning::Discarded { object, dot, by } => named!(run, "discarded", object, dot, by),
        Versioning::Answered { object, request, siblings } => {
            named!(run, "answered", object, request, siblings)
        }
        Versioning::Returned { request, dot } => named!(run, "returned", request, dot),
    }
}

fn membership(claim: Membership, run: &Overview) -> Named {
    match claim {
        Membership::Thinks { of, opinion } => {
            let opinion = match opinion {
                Opinion::Trusts => "trusts",
                Opinion::Suspects => "suspects",
                Opinion::Ignores => "ignores",
            };
            named!(run, "thinks", of, opinion)
        }
        Membership::Viewed { view, leader } => {
            let view = Hex(view);
            named!(run, "viewed", view, leader)
        }
        Membership::Left { member } => named!(run, "left", member),
        Membership::WatchesAll => named!(run, "watches-all"),
    }
}

fn ownership(claim: Ownership, run: &Overview) -> Named {
    match claim {
        Ownership::Owns { range, epoch } => named!(run, "owns", range, epoch),
        Ownership::Disowns { range } => named!(run, "disowns", range),
        Ownership::WriteAccepted { key, epoch } => named!(run, "write-accepted", key, epoch),
        Ownership::Mapped { key, partition } => named!(run, "mapped", key, partition),
        Ownership::Placed { partition, on: node, epoch } => {
            named!(run, "placed", partition, node, epoch)
        }
    }
}

fn delivery(claim: Delivery, run: &Overview) -> Named {
    let frame = |name, ChannelFrame { channel, epoch, sequence, digest }| {
        let digest = Hex(digest);
        (name, named!(run, "", channel, epoch, sequence, digest).1)
    };
    match claim {
        Delivery::FrameSent(sent) => frame("frame-sent", sent),
        Delivery::FrameDelivered(delivered) => frame("frame-delivered", delivered),
        Delivery::Changed { object, revision } => named!(run, "changed", object, revision),
        Delivery::Watches { watcher, object, from: revision } => {
            named!(run, "watches", watcher, object, revision)
        }
        Delivery::Notified { watcher, object, revision } => {
            named!(run, "notified", watcher, object, revision)
        }
        Delivery::WatchEnded { watcher } => named!(run, "watch-ended", watcher),
    }
}
