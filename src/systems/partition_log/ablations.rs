//! The ablations of partition-log: each replaces a pattern with the design of a reasonable engineer who does not know it.

use elara_base::system::{Ablation, Replacement};
use elara_patterns::single_socket_channel::ChannelReceiver;

use crate::partition_log::Parts;

/// Each ablation, and the part that it replaces.
pub const TABLE: [Replacement<Parts>; 2] = [
    (
        Ablation {
            name: "high-water-mark",
            about: "A consumer sees an event as soon as it is in the log of the node that it asks. If the leader changes \
                before the other nodes have the event, the event is lost, and another one gets its offset.",
            violates: &["consistent-offsets", "no-dirty-read"],
        },
        |parts| parts.visible_through = |_, last| last,
    ),
    (
        Ablation {
            name: "single-socket-channel",
            about: "The leader has several connections to each follower and sends each batch on the next free one, which \
                is faster. The follower appends batches as they arrive. But batches can overtake each other, and then \
                the follower has the events in a different order. A consumer that switches between the two nodes sees \
                one event twice and misses another one.",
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
