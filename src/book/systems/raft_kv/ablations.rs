//! The ablations of raft-kv: each replaces a pattern with the design of a reasonable engineer who
//! does not know it.

use elara_base::system::{Ablation, Replacement};
use elara_patterns::majority_quorum::JointQuorum;
use elara_patterns::replicated_log::Mismatch;

use crate::ablations::{LEADER_AND_FOLLOWERS, REQUEST_WAITING_LIST, in_part};
use crate::components::raft::options::{ElectionStart, OnElection, OnQuorumLoss};
use crate::components::replicated::ReadPath;
use crate::components::storage::WritePolicy;
use crate::raft_kv::Parts;

/// Each ablation, and the part that it replaces: the patterns in the order of the book, then the
/// further rules of Raft.
pub const TABLE: [Replacement<Parts>; 24] = [
    in_part!(raft.log: WRITE_AHEAD_LOG),
    in_part!(raft.log: SEGMENTED_LOG),
    in_part!(raft.log: LOW_WATER_MARK),
    // This one replaces no rule, but the whole engine: see `every_node_orders`.
    (LEADER_AND_FOLLOWERS, |_| ()),
    in_part!(raft: HEARTBEAT),
    in_part!(raft: MAJORITY_QUORUM),
    in_part!(raft: GENERATION_CLOCK),
    in_part!(raft: HIGH_WATER_MARK),
    in_part!(raft: REPLICATED_LOG),
    (REQUEST_WAITING_LIST.0, |parts| {
        let (_, replace_in_service) = REQUEST_WAITING_LIST;
        replace_in_service(&mut parts.service);
        parts.raft.read_index = |commit, last| commit.max(last);
    }),
    in_part!(service: IDEMPOTENT_RECEIVER),
    in_part!(service: FOLLOWER_READS),
    in_part!(service: REQUEST_BATCH),
    in_part!(service: REQUEST_PIPELINE),
    in_part!(service: READ_INDEX),
    (
        Ablation {
            name: "pre-vote",
            about: "A follower that does not hear from the leader increments its generation at \
                once, even if only this follower is cut off. When the link is back, its higher \
                generation deposes the healthy leader. This breaks no safety property, but it \
                interrupts the service.",
            violates: &["stability"],
        },
        |parts| parts.raft.election_start = ElectionStart::Vote,
    ),
    (
        Ablation {
            name: "check-quorum",
            about: "A leader that is cut off from the majority goes on leading, and answers reads \
                from its own state. Clients on its side read old data, and their writes wait. Both \
                CheckQuorum and ReadIndex are off.",
            violates: &["linearizability"],
        },
        |parts| {
            parts.raft.on_quorum_loss = OnQuorumLoss::KeepLeading;
            parts.service.rules.leader_read = ReadPath::LocalState;
        },
    ),
    (
        Ablation {
            name: "durable-vote",
            about: "A node grants its vote before the vote is synced. If it loses power during the \
                election, it forgets the vote and votes a second time. Then two nodes can lead the \
                same generation.",
            violates: &["election-safety"],
        },
        |parts| parts.raft.vote_writes = WritePolicy::WriteBack,
    ),
    (
        Ablation {
            name: "election-restriction",
            about: "A node votes for the first candidate that asks, even if that candidate lacks \
                committed entries. If this candidate wins, it overwrites them.",
            violates: &["leader-completeness", "state-machine-safety", "durability"],
        },
        |parts| parts.raft.up_to_date = |_, _| true,
    ),
    (
        Ablation {
            name: "current-term-commit",
            about: "A leader commits an entry of an older generation as soon as a majority has it. \
                A node whose last entry has a higher generation can still be elected and overwrite \
                it: this is figure 8 of the Raft paper.",
            violates: &["leader-completeness", "state-machine-safety"],
        },
        |parts| parts.raft.commits = |_, _| true,
    ),
    (
        Ablation {
            name: "previous-entry-check",
            about: "A follower appends entries without checking that the entry before them is the \
                same as the leader's. So entries of an older leader can stay below new ones.",
            violates: &["log-matching", "state-machine-safety"],
        },
        |parts| {
            parts.raft.append_position = |_, previous, last| {
                let leaves_no_gap = previous.index <= last.index;
                if leaves_no_gap { Ok(previous) } else { Err(Mismatch { hint: last.index }) }
            }
        },
    ),
    (
        Ablation {
            name: "no-op-on-election",
            about: "A new leader serves reads before it has committed an entry of its own \
                generation. Until then its commit index may lag, so the reads miss writes that its \
                predecessor has acknowledged.",
            violates: &["linearizability"],
        },
        |parts| parts.raft.on_election = OnElection::AppendNothing,
    ),
    (
        Ablation {
            name: "randomized-timeout",
            about: "All nodes have the same election timeout. They become candidates at the same \
                moment, each votes for itself, and nobody wins, again and again.",
            violates: &["progress"],
        },
        |parts| parts.raft.election_timeout = |_, (minimum, _)| minimum,
    ),
    (
        Ablation {
            name: "joint-consensus",
            about: "The cluster changes from the old members to the new ones in one step. A \
                majority of the old and a majority of the new members need not share a node. If a \
                partition separates them while the change is under way, each elects a leader, and \
                both commit.",
            violates: &[
                "state-machine-safety",
                "leader-completeness",
                "durability",
                "election-safety",
            ],
        },
        |parts| parts.raft.reconfigure = |_, new| JointQuorum::simple(new),
    ),
];
