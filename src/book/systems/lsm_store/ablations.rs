//! The ablations of lsm-store.

use std::cmp::Reverse;

use elara_base::system::{Ablation, Replacement};

use crate::ablations::in_part;
use crate::components::storage::{DiscardRule, WritePolicy};
use crate::lsm_store::Parts;

/// Each ablation, and the part that it replaces.
pub const TABLE: [Replacement<Parts>; 7] = [
    (
        Ablation {
            name: "write-ahead-log",
            about: "The node acknowledges a change before its log is synced; the operating system \
                writes the pages back every half second or so. After a power failure, every change \
                since the last write-back is lost.",
            violates: &["durability", "recovery-equivalence"],
        },
        |parts| parts.engine.log.writes = WritePolicy::WriteBack,
    ),
    in_part!(engine.log: SEGMENTED_LOG),
    (
        Ablation {
            name: "low-water-mark",
            about: "Nothing says which part of the log the sorted files have replaced, so the node \
                keeps all of it. One day the disk is full.",
            violates: &["progress"],
        },
        |parts| parts.engine.log.discards = DiscardRule::Never,
    ),
    (
        Ablation {
            name: "manifest",
            about: "At the start, every intact file in the directory belongs to the store. A merge \
                deletes the files that it replaced, one after the other. After a power failure, \
                some of these files are still there. They contain deleted values, but the merge \
                has already dropped the deletions.",
            violates: &["recovery-equivalence", "linearizability"],
        },
        |parts| parts.engine.is_live = |_, _| true,
    ),
    (
        Ablation {
            name: "sequence-numbers",
            about: "The file with the highest number counts as the newest. A merge that ends after \
                a flush writes old values into a file with a higher number, and they hide the \
                newer values of the flush.",
            violates: &["linearizability"],
        },
        |parts| parts.engine.search_order = |_, _, number| (0, Reverse(number.0)),
    ),
    (
        Ablation {
            name: "tombstone-retention",
            about: "A merge drops every deletion, because a deleted key has no value to keep. Then \
                an older value of the key is visible again, from a file that took no part in the \
                merge.",
            violates: &["linearizability"],
        },
        |parts| parts.engine.is_needed = |version| !version.is_tombstone && version.is_needed(),
    ),
    (
        Ablation {
            name: "bloom-filter",
            about: "A read searches every file whose key range contains the key. A key that does \
                not exist costs one read for each of them. The answers are right, but slow.",
            violates: &["bounded-resources"],
        },
        |parts| parts.engine.may_contain = |_, _| true,
    ),
];
