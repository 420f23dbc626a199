//! The ablations of txn-kv: each replaces a pattern with the design of a reasonable engineer who
//! does not know it.

use elara_base::primitives::ids::GroupId;
use elara_base::primitives::sorted::SortedSet;
use elara_base::primitives::time::WallTime;
use elara_base::system::{Ablation, Replacement};
use elara_patterns::fixed_partitions::FixedPartitions;
use elara_patterns::hybrid_clock::HybridTime;

use crate::ablations::in_part;
use crate::txn_kv::Parts;
use crate::txn_kv::ownership::Partitioning;
use crate::txn_kv::transaction::Phase;

/// The number of partitions that replace the ranges.
const HASH_PARTITIONS: usize = 12;

/// Each ablation, and the part that it replaces: the patterns in the order of the book, then a
/// further rule of ranges.
pub const TABLE: [Replacement<Parts>; 15] = [
    in_part!(raft.log: WRITE_AHEAD_LOG),
    in_part!(raft.log: SEGMENTED_LOG),
    in_part!(raft.log: LOW_WATER_MARK),
    in_part!(raft: HEARTBEAT),
    in_part!(raft: MAJORITY_QUORUM),
    in_part!(raft: GENERATION_CLOCK),
    in_part!(raft: HIGH_WATER_MARK),
    in_part!(raft: REPLICATED_LOG),
    (
        Ablation {
            name: "versioned-value",
            about: "Each partition returns its newest value, and not the value at the time of the \
                read. The partitions answer one after the other, so a reader may see a transfer on \
                one account but not on the other.",
            violates: &["snapshot-read", "strict-serializable"],
        },
        |parts| parts.read_at = |_| HybridTime::MAX,
    ),
    (
        Ablation {
            name: "fixed-partitions",
            about: "The partition of a key is its hash modulo the number of groups, so each group \
                has one partition. When a group is added, most keys get another partition, and \
                reads do not find them there.",
            violates: &["linearizability", "mapping-stability"],
        },
        |parts| parts.partition = |table, hash| hash % group_count(table),
    ),
    (
        Ablation {
            name: "key-range-partitions",
            about: "The partition of a key comes from its hash, so neighbouring keys are scattered \
                over all groups. The results are correct, but a read of an interval of keys asks \
                several groups, and waits for the slowest.",
            violates: &["service-level"],
        },
        |parts| {
            parts.partitioning = |configured| match configured {
                Partitioning::Ranges(_) => Partitioning::Fixed(HASH_PARTITIONS),
                Partitioning::Fixed(_) => configured,
            };
        },
    ),
    (
        Ablation {
            name: "two-phase-commit",
            about: "The coordinator sends each partition its writes, and the partition executes \
                them at once. If the other partition cannot be reached, or the coordinator fails, \
                a transfer stops halfway: the money has left one account and never arrives at the \
                other.",
            violates: &["snapshot-read", "strict-serializable"],
        },
        |parts| parts.first_phase = || Phase::Execute,
    ),
    (
        Ablation {
            name: "hybrid-clock",
            about: "A timestamp is what the wall clock shows. So a transfer may get a time at \
                which a client has already read one of its accounts. That client sees only half of \
                the transfer.",
            violates: &["clock-condition", "snapshot-read", "strict-serializable"],
        },
        |parts| parts.issue_timestamp = |_, wall_time| HybridTime::at(wall_time),
    ),
    (
        Ablation {
            name: "clock-bound-wait",
            about: "The client gets its answer as soon as the decision is in the log. If the next \
                transaction begins at a server whose clock is slow, it gets an earlier timestamp, \
                and misses a write that was already acknowledged. Transactions are still \
                serializable, but not in the order of real time.",
            violates: &["strict-serializable", "external-consistency", "linearizability"],
        },
        |parts| parts.commit_wait_until = |_| WallTime::ZERO,
    ),
    (
        Ablation {
            name: "range-epoch",
            about: "A group serves every key that it is asked for, without checking the epoch of \
                the range. A server that does not know of a split yet sends a write to the old \
                owner, which acknowledges it. Later reads go to the new owner, and miss the write.",
            violates: &["linearizability"],
        },
        |parts| parts.serves = |_, _| true,
    ),
];

fn group_count(table: &FixedPartitions<GroupId>) -> u64 {
    table.owners.iter().collect::<SortedSet<_>>().len() as u64
}
