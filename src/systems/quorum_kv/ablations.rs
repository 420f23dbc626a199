//! The ablations of quorum-kv: each replaces a pattern with the design of a reasonable engineer who does not know it.

use elara_base::claim::versioning::Stamp;
use elara_base::primitives::time::WallTime;
use elara_base::system::{Ablation, Replacement};
use elara_patterns::lamport_clock::Timestamp;

use crate::quorum_kv::Parts;
use crate::quorum_kv::object::Object;

/// With this bit flipped, negative times keep their order as unsigned numbers.
const SIGN_BIT: u64 = 1 << 63;

/// Each ablation, and the part that it replaces. They are in the order of the book.
pub const TABLE: [Replacement<Parts>; 2] = [
    (
        Ablation {
            name: "version-vector",
            about: "The version of a cart with the later timestamp replaces the other versions. If two clients change a \
                cart at the same time, one of the changes is lost, although both were acknowledged.",
            violates: &["no-lost-update"],
        },
        |parts| parts.write_cart = |_, _, contents, at| Object::LastWriteWins(at, contents),
    ),
    (
        Ablation {
            name: "lamport-clock",
            about: "The timestamp of a write is the time on the wall clock of the node that receives it. If a client \
                writes at a node with a fast clock, and then at a node with a slow clock, the second write gets the \
                earlier timestamp and is lost.",
            violates: &["linearizability", "clock-condition"],
        },
        |parts| {
            parts.timestamp = |clock, reading| {
                let counter = reading.time.as_nanos().cast_unsigned() ^ SIGN_BIT;
                Timestamp { counter, ..clock.tick() }
            };
            parts.stamp = |at| Stamp {
                wall: WallTime::from_nanos((at.counter ^ SIGN_BIT).cast_signed()),
                counter: 0,
            };
        },
    ),
];
