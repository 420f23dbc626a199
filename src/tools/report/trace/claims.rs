//! The fields of claims. No pattern here has a `..`, so a new field of a claim is a compile error
//! until the trace has it.

use elara_base::claim::agreement::{Agreement, CommitVote, Decision};
use elara_base::claim::delivery::{ChannelFrame, Delivery};
use elara_base::claim::membership::{Membership, Opinion};
use elara_base::claim::ownership::{KeyRange, Ownership};
use elara_base::claim::versioning::{Stamp, VersionId, Versioning};
use elara_base::claim::{Claim, RoleEvent};
use elara_base::primitives::ids::{NodeId, RequestId};
use elara_run::report::Overview;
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
    ($overview:ident; $($type:ty: $binding:pat => $value:expr,)*) => {
        $(impl FieldValue for $type {
            fn value(self, $overview: &Overview) -> Value {
                let $binding = self;
                let _ = $overview; // Most types do not need it.
                $value
            }
        })*
    };
}

/// A digest or a hash, which is written as 16 hexadecimal digits.
struct Hex(u64);

field_values! { overview;
    u64: value => number(value),
    u32: value => value.into(),
    &'static str: text => text.into(),
    Hex: Hex(digest) => format!("{digest:016x}").into(),
    elara_base::primitives::ids::LogIndex: index => number(index.0),
    elara_base::primitives::ids::Generation: generation => number(generation.0),
    elara_base::primitives::time::WallTime: time => number(time.as_nanos()),
    NodeId: node => overview.name(node).into(),
    RequestId: request => request.to_string().into(),
    VersionId: VersionId { actor, counter } =>
        json!({ "actor": actor, "counter": number(counter) }),
    KeyRange: KeyRange { first, last } => json!({ "first": number(first), "last": number(last) }),
    Stamp: stamp @ Stamp { wall, counter } => json!({
        "wall-ns": wall.value(overview), "counter": number(counter), "text": stamp.to_string()
    }),
}

impl<T: FieldValue> FieldValue for Option<T> {
    fn value(self, overview: &Overview) -> Value {
        self.map_or(Value::Null, |inner| inner.value(overview))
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

/// The name of the protocol that a claim belongs to; `None` for a claim that stands alone.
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
        _ => protocol(claim).unwrap_or_else(|| {
            let (name, _) = named(claim, &Overview::default());
            name
        }),
    }
}

#[deny(clippy::wildcard_enum_match_arm)]
fn named(claim: Claim, overview: &Overview) -> Named {
    match claim {
        Claim::Role { generation, role, reason } => {
            let (reason, leader) = reason.map(role_reason).unzip();
            let role = role.name();
            let leader = leader.flatten();
            named!(overview, "role", generation, role, reason, leader)
        }
        Claim::Vote { generation, candidate } => named!(overview, "vote", generation, candidate),
        Claim::Append { index, generation, digest } => {
            let digest = Hex(digest);
            named!(overview, "append", generation, index, digest)
        }
        Claim::Truncate { from: index } => named!(overview, "truncate", index),
        Claim::Durable { index } => named!(overview, "durable", index),
        Claim::Snapshot { index, generation, state } => {
            let state = Hex(state);
            named!(overview, "snapshot", generation, index, state)
        }
        Claim::Commit { index } => named!(overview, "commit", index),
        Claim::Apply { index, digest, request } => {
            let digest = Hex(digest);
            named!(overview, "apply", index, digest, request)
        }
        Claim::Recovering => named!(overview, "recovering"),
        Claim::Recovered { last: index, applied, state } => {
            let state = Hex(state);
            named!(overview, "recovered", index, applied, state)
        }
        Claim::LeaseHeld { resource, token } => named!(overview, "lease-held", resource, token),
        Claim::LeaseEnded { resource, token } => named!(overview, "lease-ended", resource, token),
        Claim::TokenAccepted { resource, token, holder } => {
            named!(overview, "token-accepted", resource, token, holder)
        }
        Claim::Custom { name, a, b } => named!(overview, "custom", name, a, b),
        Claim::Shown { index, digest, mark } => {
            let digest = Hex(digest);
            named!(overview, "shown", index, digest, mark)
        }
        Claim::Holds { object, digest } => {
            let digest = Hex(digest);
            named!(overview, "holds", object, digest)
        }
        Claim::Stamped { stamp, after, clock } => {
            let (name, mut fields) = named!(overview, "stamp", stamp, after);
            fields.push(("clock-ns", clock.value(overview)));
            (name, fields)
        }
        Claim::Gauge { resource: name, value, cap } => named!(overview, "gauge", name, value, cap),
        Claim::Agreement(claim) => agreement(claim, overview),
        Claim::Versioning(claim) => versioning(claim, overview),
        Claim::Membership(claim) => membership(claim, overview),
        Claim::Ownership(claim) => ownership(claim, overview),
        Claim::Delivery(claim) => delivery(claim, overview),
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

fn agreement(claim: Agreement, overview: &Overview) -> Named {
    match claim {
        Agreement::Began { transaction, participants } => {
            named!(overview, "began", transaction, participants)
        }
        Agreement::Voted { transaction, participant, vote } => {
            let vote = match vote {
                CommitVote::Yes => "yes",
                CommitVote::No => "no",
            };
            named!(overview, "voted", transaction, participant, vote)
        }
        Agreement::Decided { transaction, participant, decision } => {
            let decision = match decision {
                Decision::Commit => "commit",
                Decision::Abort => "abort",
            };
            named!(overview, "decided", transaction, participant, decision)
        }
        Agreement::Proposed { instance, value } => {
            let digest = Hex(value);
            named!(overview, "proposed", instance, digest)
        }
        Agreement::Accepted { instance, generation, value } => {
            let digest = Hex(value);
            named!(overview, "accepted", instance, generation, digest)
        }
        Agreement::Chosen { instance, value } => {
            let digest = Hex(value);
            named!(overview, "chosen", instance, digest)
        }
        Agreement::CaughtUp { through } => named!(overview, "caught-up", through),
    }
}

fn versioning(claim: Versioning, overview: &Overview) -> Named {
    match claim {
        Versioning::Wrote { object, dot, request } => {
            named!(overview, "wrote", object, dot, request)
        }
        Versioning::Supersedes { object, newer, older } => {
            named!(overview, "supersedes", object, newer, older)
        }
        Versioning::Discarded { object, dot, by } => named!(overview, "discarded", object, dot, by),
        Versioning::Answered { object, request, siblings } => {
            named!(overview, "answered", object, request, siblings)
        }
        Versioning::Returned { request, dot } => named!(overview, "returned", request, dot),
    }
}

fn membership(claim: Membership, overview: &Overview) -> Named {
    match claim {
        Membership::Thinks { of, opinion } => {
            let opinion = match opinion {
                Opinion::Trusts => "trusts",
                Opinion::Suspects => "suspects",
                Opinion::Ignores => "ignores",
            };
            named!(overview, "thinks", of, opinion)
        }
        Membership::Viewed { view, leader } => {
            let view = Hex(view);
            named!(overview, "viewed", view, leader)
        }
        Membership::Left { member } => named!(overview, "left", member),
        Membership::WatchesAll => named!(overview, "watches-all"),
    }
}

fn ownership(claim: Ownership, overview: &Overview) -> Named {
    match claim {
        Ownership::Owns { range, epoch } => named!(overview, "owns", range, epoch),
        Ownership::Disowns { range } => named!(overview, "disowns", range),
        Ownership::WriteAccepted { key, epoch } => named!(overview, "write-accepted", key, epoch),
        Ownership::Mapped { key, partition } => named!(overview, "mapped", key, partition),
        Ownership::Placed { partition, on: node, epoch } => {
            named!(overview, "placed", partition, node, epoch)
        }
    }
}

fn delivery(claim: Delivery, overview: &Overview) -> Named {
    let frame = |name, ChannelFrame { channel, epoch, sequence, digest }| {
        let digest = Hex(digest);
        let (_, fields) = named!(overview, "", channel, epoch, sequence, digest);
        (name, fields)
    };
    match claim {
        Delivery::FrameSent(sent) => frame("frame-sent", sent),
        Delivery::FrameDelivered(delivered) => frame("frame-delivered", delivered),
        Delivery::Changed { object, revision } => named!(overview, "changed", object, revision),
        Delivery::Watches { watcher, object, from: revision } => {
            named!(overview, "watches", watcher, object, revision)
        }
        Delivery::Notified { watcher, object, revision } => {
            named!(overview, "notified", watcher, object, revision)
        }
        Delivery::WatchEnded { watcher } => named!(overview, "watch-ended", watcher),
    }
}
