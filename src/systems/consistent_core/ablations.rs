//! The ablations of consistent-core: each replaces a pattern with the design of a reasonable engineer who does not know it.

use std::time::Duration;

use elara_base::system::{Ablation, Replacement};

use crate::consistent_core::{Assigner, OnTable, Parts, Subscription};

/// How often a data node without a watch polls the table of owners.
const POLL_INTERVAL: Duration = Duration::from_secs(1);

/// Each ablation, and the part that it replaces.
pub const TABLE: [Replacement<Parts>; 4] = [
    (
        Ablation {
            name: "consistent-core",
            about: "The data nodes monitor each other with heartbeats, and a fixed rule divides the partitions among the \
                live nodes. When two nodes cannot reach each other, each takes over the partitions of the other one, and \
                both serve them.",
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
            about: "A data node owns a partition until it learns of another owner. A node that was paused does not know \
                yet that its partitions have new owners, and answers with stale values from its memory.",
            violates: &["linearizability"],
        },
        |parts| parts.may_serve = |_, _| true,
    ),
    (
        Ablation {
            name: "fencing-token",
            about: "The store executes every write, even if its sender no longer owns the partition. If a write is \
                delayed until another node owns the partition, it overwrites the values of the new owner.",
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
            about: "A data node polls the table of owners once a second, and compares it with the last one. If a \
                partition has moved to another node and back in between, the node sees no change, and continues with \
                stale values in its memory.",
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
