//! The ablations of raft-kv.
//!
//! An ablation switches off one pattern: it replaces a part of the system by the design of a reasonable engineer who does not
//! know the pattern. Such a design works until a fault occurs; each ablation names the properties that it then breaks. The system
//! never tests which ablation is active: an ablation overwrites fields of [`Parts`].

use std::borrow::Cow;

use elara_base::history::{Operation, functions};
use elara_base::primitives::ids::{Generation, LogIndex};
use elara_base::system::{Ablation, Replacement};
use elara_patterns::generation_clock::GenerationCheck;
use elara_patterns::idempotent_receiver::RequestStatus;
use elara_patterns::leader_and_followers::Role;
use elara_patterns::majority_quorum::JointQuorum;
use elara_patterns::replicated_log::{Mismatch, Position};

use crate::components::raft::options::{ElectionStart, OnElection, OnLeaderTimeout, OnQuorumLoss};
use crate::components::replicated::{Acknowledge, ReadPath};
use crate::components::storage::{DiscardRule, WritePolicy};
use crate::raft_kv::Parts;

/// Each ablation, and the part that it replaces: the patterns in the order of the book, then the further rules of Raft.
pub const TABLE: [Replacement<Parts>; 23] = [
    (
        Ablation {
            name: "write-ahead-log",
            about: "The node acknowledges a change before its log is synced; the operating system writes the pages back \
                every half second or so. If one node loses power, the others still have its changes. If all lose power, \
                every change since the last write-back is lost.",
            violates: &["durability", "recovery-equivalence"],
        },
        |parts| parts.raft.log_writes = WritePolicy::WriteBack,
    ),
    (
        Ablation {
            name: "segmented-log",
            about: "The log is one file that only grows, because nobody can delete the front of a file without rewriting the \
                rest. One day the disk is full.",
            violates: &["progress"],
        },
        |parts| parts.segment_bytes = |_| u64::MAX,
    ),
    (
        Ablation {
            name: "low-water-mark",
            about: "A node deletes the oldest files of its log without checking that a snapshot covers them. While the \
                node runs, it has everything in memory. After a power failure, a part of its state is missing.",
            violates: &["progress", "durability"],
        },
        |parts| parts.raft.log_discards = DiscardRule::Rotation,
    ),
    (
        Ablation {
            name: "leader-and-followers",
            about: "Every node executes the updates that it receives, and then sends them to the others. Two concurrent \
                updates reach two nodes in different orders, and the nodes differ from then on. This happens without any \
                fault.",
            violates: &["state-machine-safety", "linearizability"],
        },
        |_| (), // `crate::raft_kv::every_node_orders` replaces the whole engine
    ),
    (
        Ablation {
            name: "heartbeat",
            about: "No node notices that the leader has failed. Only the first election takes place. If its winner \
                fails, the other nodes wait for it for ever.",
            violates: &["progress"],
        },
        |parts| parts.raft.on_leader_timeout = elect_only_the_first_leader,
    ),
    (
        Ablation {
            name: "majority-quorum",
            about: "A node needs a majority only of the members that it can reach, and not of all members. Both sides of a \
                partition elect a leader and commit.",
            violates: &["state-machine-safety", "durability", "linearizability"],
        },
        |parts| {
            parts.raft.quorum =
                |members, reachable| Cow::Owned(members.filtered(|node| reachable.contains(node)));
        },
    ),
    (
        Ablation {
            name: "generation-clock",
            about: "Replication messages carry no generation, so followers accept entries from a deposed leader. A \
                leader that was paused or cut off continues where it stopped, and overwrites entries that its successor \
                has committed. A leader also keeps its role when it loses its majority.",
            violates: &["state-machine-safety", "leader-completeness", "durability"],
        },
        |parts| {
            parts.raft.leader_generation = follow_any_leader_unless_leading;
            parts.raft.response_generation = |_, _| GenerationCheck::Current;
            parts.raft.on_quorum_loss = OnQuorumLoss::KeepLeading;
        },
    ),
    (
        Ablation {
            name: "high-water-mark",
            about: "Followers apply an entry as soon as they receive it, before a majority has it. If the next leader \
                does not have the entry, they have applied a command that is never committed.",
            violates: &["state-machine-safety", "session-guarantees", "linearizability"],
        },
        |parts| parts.raft.follower_commit = |_leader_commit, last_new_entry| last_new_entry,
    ),
    (
        Ablation {
            name: "replicated-log",
            about: "Commands have no index, so a follower executes them in the order in which messages arrive. When the \
                network reorders two messages, or loses one, two nodes execute different commands, and never agree \
                again.",
            violates: &["state-machine-safety", "log-matching"],
        },
        |parts| parts.raft.append_position = |_, _, last| Ok(last),
    ),
    (
        Ablation {
            name: "request-waiting-list",
            about: "The leader acknowledges a write as soon as it is in its own log, and waits for no follower. (Only \
                updates whose result is known beforehand are acknowledged early. Reads wait until the whole log is \
                applied, so that a client sees its own writes.) If the leader is cut off or loses power, acknowledged \
                writes are lost.",
            violates: &["durability", "linearizability"],
        },
        |parts| {
            parts.service.acknowledge = acknowledge_blind_updates_early;
            parts.raft.read_index = |commit, last| commit.max(last);
        },
    ),
    (
        Ablation {
            name: "idempotent-receiver",
            about: "A request that arrives twice is executed twice. This happens whenever a response is lost, because \
                the client then sends its request again.",
            violates: &["at-most-once", "linearizability"],
        },
        |parts| {
            parts.on_duplicate = |arrival| match arrival {
                RequestStatus::UnknownSession => RequestStatus::UnknownSession,
                RequestStatus::New | RequestStatus::Duplicate(()) | RequestStatus::Stale => {
                    RequestStatus::New
                }
            }
        },
    ),
    (
        Ablation {
            name: "follower-reads",
            about: "A follower answers linearizable reads from the state that it has applied, without asking the leader. \
                If the follower lags behind or is cut off, its clients read stale data. For reads with bounded staleness or \
                session guarantees, it still checks that it is recent enough.",
            violates: &["linearizability", "session-guarantees"],
        },
        |parts| parts.service.follower_read = ReadPath::LocalState,
    ),
    (
        Ablation {
            name: "request-batch",
            about: "Each request has its own message and its own sync. The results are correct, but the followers' disks \
                do one sync after the other, and the clients wait in a queue.",
            violates: &["service-level"],
        },
        |parts| parts.batch_max = |_| 1,
    ),
    (
        Ablation {
            name: "request-pipeline",
            about: "The leader sends a follower the next message only after the response to the previous one. The \
                results are correct, but only one batch commits per round trip. If the followers are far away, the \
                clients wait in a queue.",
            violates: &["service-level"],
        },
        |parts| parts.window = |_| 1,
    ),
    (
        Ablation {
            name: "pre-vote",
            about: "A follower that does not hear from the leader increments its generation at once, even if only this \
                follower is cut off. When the link is back, its higher generation deposes the healthy leader. This \
                breaks no safety property, but it interrupts the service.",
            violates: &["stability"],
        },
        |parts| parts.raft.election_start = ElectionStart::Vote,
    ),
    (
        Ablation {
            name: "check-quorum",
            about: "A leader that is cut off from the majority goes on leading, and answers reads from its own state. \
                Clients on its side read old data, and their writes wait. Both CheckQuorum and ReadIndex are off.",
            violates: &["linearizability"],
        },
        |parts| {
            parts.raft.on_quorum_loss = OnQuorumLoss::KeepLeading;
            parts.service.leader_read = ReadPath::LocalState;
        },
    ),
    (
        Ablation {
            name: "durable-vote",
            about: "A node grants its vote before the vote is synced. If it loses power during the election, it forgets \
                the vote and votes a second time. Then two nodes can lead the same generation.",
            violates: &["election-safety"],
        },
        |parts| parts.raft.vote_writes = WritePolicy::WriteBack,
    ),
    (
        Ablation {
            name: "election-restriction",
            about: "A node votes for the first candidate that asks, even if that candidate lacks committed entries. If \
                this candidate wins, it overwrites them.",
            violates: &["leader-completeness", "state-machine-safety", "durability"],
        },
        |parts| parts.raft.up_to_date = |_, _| true,
    ),
    (
        Ablation {
            name: "current-term-commit",
            about: "A leader commits an entry of an older generation as soon as a majority has it. A node whose last entry \
                has a higher generation can still be elected and overwrite it: this is figure 8 of the Raft paper.",
            violates: &["leader-completeness", "state-machine-safety"],
        },
        |parts| parts.raft.commits = |_, _| true,
    ),
    (
        Ablation {
            name: "previous-entry-check",
            about: "A follower appends entries without checking that the entry before them is the same as the leader's. So \
                entries of an older leader can stay below new ones.",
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
            about: "A new leader serves reads before it has committed an entry of its own generation. Until then \
                its commit index may lag, so the reads miss writes that its predecessor has acknowledged.",
            violates: &["linearizability"],
        },
        |parts| parts.raft.on_election = OnElection::AppendNothing,
    ),
    (
        Ablation {
            name: "randomized-timeout",
            about: "All nodes have the same election timeout. They become candidates at the same moment, each votes for \
                itself, and nobody wins, again and again.",
            violates: &["progress"],
        },
        |parts| parts.raft.election_timeout = |_, (minimum, _)| minimum,
    ),
    (
        Ablation {
            name: "joint-consensus",
            about: "The cluster changes from the old members to the new ones in one step. A majority of the old and a \
                majority of the new members need not share a node. If a partition separates them while the change is \
                under way, each elects a leader, and both commit.",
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

const fn follow_any_leader_unless_leading(
    role: Role,
    _: Generation,
    _: Generation,
) -> GenerationCheck {
    match role {
        Role::Leader => GenerationCheck::Stale,
        _ => GenerationCheck::Current,
    }
}

fn elect_only_the_first_leader(last: Position) -> OnLeaderTimeout {
    if last.index == LogIndex(0) { OnLeaderTimeout::StartElection } else { OnLeaderTimeout::Wait }
}

fn acknowledge_blind_updates_early(operation: &Operation) -> Acknowledge {
    match operation.function.as_ref() {
        functions::WRITE | functions::DELETE => Acknowledge::WhenAppended,
        _ => Acknowledge::WhenApplied,
    }
}
