//! The ablations of the components that several systems share: the log on disk, Raft, and the
//! key-value service.
//!
//! An ablation switches off one pattern: it replaces a part of the system by the design of a
//! reasonable engineer who does not know the pattern. Such a design works until a fault occurs;
//! each ablation names the properties that it then breaks. The system never tests which ablation is
//! active: an ablation overwrites fields of its `Parts`.
//!
//! Each system has a table of ablations in its own `ablations.rs`, with a row for every pattern
//! that it lists. A row that is written with [`in_part`] takes an ablation from here.

use std::borrow::Cow;

use elara_base::history::{Operation, functions};
use elara_base::primitives::ids::{Generation, LogIndex};
use elara_base::system::{Ablation, Replacement};
use elara_patterns::generation_clock::GenerationCheck;
use elara_patterns::idempotent_receiver::RequestStatus;
use elara_patterns::leader_and_followers::Role;
use elara_patterns::replicated_log::Position;

use crate::components::raft::options::{OnLeaderTimeout, OnQuorumLoss, Rules};
use crate::components::replicated::{Acknowledge, ReadPath, ReadServers};
use crate::components::storage::{DiscardRule, LogRules, WritePolicy};
use crate::options::ServiceParts;

/// The row of a system's table that applies an ablation of this module to one of the system's
/// parts.
macro_rules! in_part {
    ($($field:ident).+: $shared:ident) => {
        (crate::ablations::$shared.0, |parts| (crate::ablations::$shared.1)(&mut parts.$($field).+))
    };
}
pub(crate) use in_part;

pub const WRITE_AHEAD_LOG: Replacement<LogRules> = (
    Ablation {
        name: "write-ahead-log",
        about: "The node acknowledges a change before its log is synced; the operating system \
            writes the pages back every half second or so. If one node loses power, the others \
            still have its changes. If all lose power, every change since the last write-back is \
            lost.",
        violates: &["durability", "recovery-equivalence"],
    },
    |log| log.writes = WritePolicy::WriteBack,
);

pub const SEGMENTED_LOG: Replacement<LogRules> = (
    Ablation {
        name: "segmented-log",
        about: "The log is one file that only grows, because nobody can delete the front of a file \
            without rewriting the rest. One day the disk is full.",
        violates: &["progress"],
    },
    |log| log.segment_bytes = |_| u64::MAX,
);

pub const LOW_WATER_MARK: Replacement<LogRules> = (
    Ablation {
        name: "low-water-mark",
        about: "A node deletes the oldest files of its log without checking that a snapshot covers \
            them. While the node runs, it has everything in memory. After a power failure, a part \
            of its state is missing.",
        violates: &["progress", "durability"],
    },
    |log| log.discards = DiscardRule::Rotation,
);

/// It replaces no part: [`SYSTEMS`](crate::SYSTEMS) builds nodes of another type.
pub const LEADER_AND_FOLLOWERS: Ablation = Ablation {
    name: "leader-and-followers",
    about: "Every node executes the updates that it receives, and then sends them to the others. \
        Two concurrent updates reach two nodes in different orders, and the nodes differ from then \
        on. This happens without any fault.",
    violates: &["state-machine-safety", "linearizability"],
};

pub const HEARTBEAT: Replacement<Rules> = (
    Ablation {
        name: "heartbeat",
        about: "No node notices that the leader has failed. Only the first election takes place. \
            If its winner fails, the other nodes wait for it for ever.",
        violates: &["progress"],
    },
    |raft| raft.on_leader_timeout = elect_only_the_first_leader,
);

pub const MAJORITY_QUORUM: Replacement<Rules> = (
    Ablation {
        name: "majority-quorum",
        about: "A node needs a majority only of the members that it can reach, and not of all \
            members. Both sides of a partition elect a leader and commit.",
        violates: &["state-machine-safety", "durability", "linearizability"],
    },
    |raft| {
        raft.quorum =
            |members, reachable| Cow::Owned(members.filtered(|node| reachable.contains(node)));
    },
);

pub const GENERATION_CLOCK: Replacement<Rules> = (
    Ablation {
        name: "generation-clock",
        about: "Replication messages carry no generation, so followers accept entries from a \
            deposed leader. A leader that was paused or cut off continues where it stopped, and \
            overwrites entries that its successor has committed. A leader also keeps its role when \
            it loses its majority.",
        violates: &["state-machine-safety", "leader-completeness", "durability"],
    },
    |raft| {
        raft.leader_generation = follow_any_leader_unless_leading;
        raft.response_generation = |_, _| GenerationCheck::Current;
        raft.on_quorum_loss = OnQuorumLoss::KeepLeading;
    },
);

pub const HIGH_WATER_MARK: Replacement<Rules> = (
    Ablation {
        name: "high-water-mark",
        about: "Followers apply an entry as soon as they receive it, before a majority has it. If \
            the next leader does not have the entry, they have applied a command that is never \
            committed.",
        violates: &["state-machine-safety", "session-guarantees", "linearizability"],
    },
    |raft| raft.follower_commit = |_leader_commit, last_new_entry| last_new_entry,
);

pub const REPLICATED_LOG: Replacement<Rules> = (
    Ablation {
        name: "replicated-log",
        about: "Commands have no index, so a follower executes them in the order in which messages \
            arrive. When the network reorders two messages, or loses one, two nodes execute \
            different commands, and never agree again.",
        violates: &["state-machine-safety", "log-matching"],
    },
    |raft| raft.append_position = |_, _, last| Ok(last),
);

/// The engine must also take the end of its log as the read index.
pub const REQUEST_WAITING_LIST: Replacement<ServiceParts> = (
    Ablation {
        name: "request-waiting-list",
        about: "The leader acknowledges a write as soon as it is in its own log, and waits for no \
            follower. (Only updates whose result is known beforehand are acknowledged early. Reads \
            wait until the whole log is applied, so that a client sees its own writes.) If the \
            leader is cut off or loses power, acknowledged writes are lost.",
        violates: &["durability", "linearizability"],
    },
    |service| service.rules.acknowledge = acknowledge_blind_updates_early,
);

pub const IDEMPOTENT_RECEIVER: Replacement<ServiceParts> = (
    Ablation {
        name: "idempotent-receiver",
        about: "A request that arrives twice is executed twice. This happens whenever a response \
            is lost, because the client then sends its request again.",
        violates: &["at-most-once", "linearizability"],
    },
    |service| {
        service.on_duplicate = |arrival| match arrival {
            RequestStatus::UnknownSession => RequestStatus::UnknownSession,
            RequestStatus::New | RequestStatus::Duplicate(()) | RequestStatus::Stale => {
                RequestStatus::New
            }
        }
    },
);

pub const FOLLOWER_READS: Replacement<ServiceParts> = (
    Ablation {
        name: "follower-reads",
        about: "Only the leader serves reads, and followers send readers on to it. The results are \
            correct, but the leader has all the load, and a distant reader waits for a round trip \
            although a follower next to it has the data.",
        violates: &["service-level"],
    },
    |service| service.rules.read_servers = ReadServers::LeaderOnly,
);

pub const REQUEST_BATCH: Replacement<ServiceParts> = (
    Ablation {
        name: "request-batch",
        about: "Each request has its own message and its own sync. The results are correct, but \
            the followers' disks do one sync after the other, and the clients wait in a queue.",
        violates: &["service-level"],
    },
    |service| service.batch_max = |_| 1,
);

pub const REQUEST_PIPELINE: Replacement<ServiceParts> = (
    Ablation {
        name: "request-pipeline",
        about: "The leader sends a follower the next message only after the response to the \
            previous one. The results are correct, but only one batch commits per round trip. If \
            the followers are far away, the clients wait in a queue.",
        violates: &["service-level"],
    },
    |service| service.window = |_| 1,
);

pub const READ_INDEX: Replacement<ServiceParts> = (
    Ablation {
        name: "read-index",
        about: "A follower answers linearizable reads from the state that it has applied, without \
            asking the leader. If the follower lags behind or is cut off, its clients read stale \
            data. For reads with bounded staleness or session guarantees, it still checks that it \
            is recent enough.",
        violates: &["linearizability", "session-guarantees"],
    },
    |service| service.rules.follower_read = ReadPath::LocalState,
);

/// Ignores the generations: a node follows any leader, unless it is a leader itself.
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

/// An empty log means that this node has had no leader yet, so only then does it start an election.
fn elect_only_the_first_leader(last: Position) -> OnLeaderTimeout {
    if last.index == LogIndex(0) { OnLeaderTimeout::StartElection } else { OnLeaderTimeout::Wait }
}

/// An update is *blind* if it does not depend on the old value. So its result is known before it is
/// applied.
fn acknowledge_blind_updates_early(operation: &Operation) -> Acknowledge {
    match operation.function.as_ref() {
        functions::WRITE | functions::DELETE => Acknowledge::WhenAppended,
        _ => Acknowledge::WhenApplied,
    }
}
