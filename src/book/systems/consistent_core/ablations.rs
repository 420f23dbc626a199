//! The ablations of consistent-core: each replaces a pattern with the design of a reasonable
//! engineer who does not know it.

use std::time::Duration;

use elara_base::system::{Ablation, Replacement};

use crate::ablations::in_part;
use crate::consistent_core::{Assigner, OnTable, Parts, Subscription};

/// How often a data node without a watch polls the table of owners.
const POLL_INTERVAL: Duration = Duration::from_secs(1);

/// A hundred years: longer than any run, and short enough to be added to a time.
const FOR_EVER: Duration = Duration::from_secs(100 * 365 * 24 * 60 * 60);

/// Each ablation, and the part that it replaces.
pub const TABLE: [Replacement<Parts>; 12] = [
    in_part!(raft.log: WRITE_AHEAD_LOG),
    in_part!(raft: HEARTBEAT),
    in_part!(raft: MAJORITY_QUORUM),
    in_part!(raft: GENERATION_CLOCK),
    in_part!(raft: HIGH_WATER_MARK),
    in_part!(raft: REPLICATED_LOG),
    (
        Ablation {
            name: "singular-update-queue",
            about: "A data node serves each client in a task of its own, which reads the value, \
                computes the new one, and writes it to the store. While one task writes, another \
                one still reads the old value, so one of the two updates is lost. This happens \
                without any fault.",
            violates: &["linearizability"],
        },
        |parts| parts.queue_of = |request| request.id.session,
    ),
    (
        Ablation {
            name: "consistent-core",
            about: "The data nodes monitor each other with heartbeats, and a fixed rule divides \
                the partitions among the live nodes. When two nodes cannot reach each other, each \
                takes over the partitions of the other one, and both serve them.",
            violates: &["ownership-cover", "linearizability"],
        },
        |parts| {
            parts.assigner = Assigner::EachNode;
            parts.may_serve = |_, _| true; // without a core, no node grants leases
        },
    ),
    (
        Ablation {
            name: "lease",
            about: "A data node owns a partition until it gives it back. A node that crashes gives \
                nothing back, and does not know after its restart what it owned. So nobody ever \
                serves its partitions again.",
            violates: &["progress", "ownership-cover"],
        },
        |parts| {
            parts.grant_length = |_| FOR_EVER;
            parts.may_serve = |_, _| true;
        },
    ),
    (
        Ablation {
            name: "lease-check",
            about: "A data node serves a partition until it learns of another owner, and never \
                looks at its clock. A node that was paused beyond the end of its lease does not \
                know yet that its partitions have new owners, and answers with stale values from \
                its memory.",
            violates: &["linearizability"],
        },
        |parts| parts.may_serve = |_, _| true,
    ),
    (
        Ablation {
            name: "fencing-token",
            about: "The store executes every write, even if its sender no longer owns the \
                partition. If a write is delayed until another node owns the partition, it \
                overwrites the values of the new owner.",
            violates: &["mutual-exclusion", "linearizability"],
        },
        |parts| {
            parts.accepts_token = |fence, token, _| {
                fence.admit(token);
                true
            };
        },
    ),
    (
        Ablation {
            name: "state-watch",
            about: "A data node polls the table of owners once a second, and compares it with the \
                last one. If a partition has moved to another node and back in between, the node \
                sees no change, and continues with stale values in its memory.",
            violates: &["watch-completeness", "linearizability"],
        },
        |parts| {
            parts.subscription = |watch| {
                let is_due = watch.position.is_none() || watch.table_age >= POLL_INTERVAL;
                if is_due { Subscription::Owners } else { Subscription::Nothing }
            };
            parts.on_table = OnTable::Apply;
        },
    ),
];
