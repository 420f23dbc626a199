//! The ablations of partition-log: each replaces a pattern with the design of a reasonable engineer
//! who does not know it.

use elara_base::primitives::ids::LogIndex;
use elara_base::system::{Ablation, Replacement};
use elara_patterns::idempotent_receiver::RequestStatus;
use elara_patterns::single_socket_channel::ChannelReceiver;

use crate::ablations::{HEARTBEAT, LEADER_AND_FOLLOWERS, MAJORITY_QUORUM, WRITE_AHEAD_LOG};
use crate::components::raft::options::OnLeaderTimeout;
use crate::components::replicated::Acknowledge;
use crate::partition_log::{OnOlderEpoch, Parts};

/// Each ablation, and the part that it replaces. They are in the order of the book.
pub const TABLE: [Replacement<Parts>; 10] = [
    (
        Ablation {
            about: "A node acknowledges an event before its log is synced; the operating system \
                writes the pages back every half second or so. A node that loses power comes back \
                with a shorter log, and still counts as in sync. If it becomes the leader, the \
                others cut their logs to match, and delete the last copies.",
            violates: &["durability", "consistent-offsets", "recovery-equivalence"],
            ..WRITE_AHEAD_LOG.0
        },
        |parts| (WRITE_AHEAD_LOG.1)(&mut parts.log),
    ),
    (
        Ablation {
            about: "Every node appends the events that it receives, and then sends them to the \
                others. Two concurrent events reach two nodes in different orders, and get the \
                same offset. This happens without any fault.",
            violates: &["consistent-offsets"],
            ..LEADER_AND_FOLLOWERS
        },
        |_| (),
    ),
    (HEARTBEAT.0, |parts| {
        parts.on_leader_timeout = |assignment| match assignment.leader {
            None => OnLeaderTimeout::StartElection,
            Some(_) => OnLeaderTimeout::Wait,
        };
    }),
    (MAJORITY_QUORUM.0, |parts| {
        (MAJORITY_QUORUM.1)(&mut parts.metadata);
        parts.in_sync_min = |_| 1;
    }),
    (
        Ablation {
            name: "generation-clock",
            about: "A follower compares no leader epochs, and follows whichever node has connected \
                to it last. If a deposed leader reaches it, it cuts its log to match, and deletes \
                events that the successor has committed.",
            violates: &["state-machine-safety", "leader-completeness", "durability"],
        },
        |parts| parts.on_older_epoch = OnOlderEpoch::Follow,
    ),
    (
        Ablation {
            name: "high-water-mark",
            about: "A consumer sees an event as soon as it is in the log of the node that it asks. \
                If the leader changes before the other nodes have the event, the event is lost, \
                and another one gets its offset.",
            violates: &["consistent-offsets", "no-dirty-read"],
        },
        |parts| parts.visible_through = |_, last| last,
    ),
    (
        Ablation {
            name: "replicated-log",
            about: "The leader forwards new events, and nobody compares positions in the log. When \
                a connection breaks, the follower never gets the events that it has missed, and \
                the later ones have other offsets there.",
            violates: &["log-matching", "consistent-offsets", "progress"],
        },
        |parts| {
            parts.resume_after = |_, last| last;
            parts.truncate_after = |_, _| LogIndex(u64::MAX);
        },
    ),
    (
        Ablation {
            name: "request-waiting-list",
            about: "The leader answers a producer as soon as the event is in its own log, and \
                waits for no follower (acks=1 in Kafka). If the leader is cut off or loses power, \
                acknowledged events are lost.",
            violates: &["durability", "consistent-offsets"],
        },
        |parts| parts.acknowledge = Acknowledge::WhenAppended,
    ),
    (
        Ablation {
            name: "idempotent-receiver",
            about: "The leader appends every event that arrives. If its answer is lost, the \
                producer sends the event again, and consumers find it at two offsets.",
            violates: &["at-most-once", "consistent-offsets"],
        },
        |parts| parts.request_status = |_, _| RequestStatus::New,
    ),
    (
        Ablation {
            name: "single-socket-channel",
            about: "The leader has several connections to each follower and sends each batch on \
                the next free one, which is faster. The follower appends batches as they arrive. \
                But batches can overtake each other, and then the follower has the events in a \
                different order. A consumer that switches between the two nodes sees one event \
                twice and misses another one.",
            violates: &["consistent-offsets"],
        },
        |parts| {
            parts.receive = |channel, frame, last| {
                if frame.epoch > channel.epoch() {
                    *channel = ChannelReceiver::after(frame.epoch);
                }
                // Even here, a message of an older leader is rejected.
                let first = frame.content.entries.first();
                let is_old = first.is_some_and(|entry| entry.generation < last.generation);
                if is_old || frame.epoch < channel.epoch() { Vec::new() } else { vec![frame] }
            };
        },
    ),
];
