//! The ablations of quorum-kv: each replaces a pattern with the design of a reasonable engineer who
//! does not know it.

use std::time::Duration;

use elara_base::claim::versioning::Stamp;
use elara_base::primitives::time::WallTime;
use elara_base::system::{Ablation, Replacement};
use elara_patterns::lamport_clock::Timestamp;

use crate::quorum_kv::Parts;
use crate::quorum_kv::object::Object;

/// With this bit flipped, negative times keep their order as unsigned numbers.
const SIGN_BIT: u64 = 1 << 63;

/// The age at which a tombstone is dropped without the pattern. It stands for the ten days of
/// Cassandra's `gc_grace_seconds`.
const GRACE_PERIOD: Duration = Duration::from_secs(1);

/// Each ablation, and the part that it replaces. They are in the order of the book.
pub const TABLE: [Replacement<Parts>; 4] = [
    (
        Ablation {
            name: "majority-quorum",
            about: "A read and a write each wait for one replica, that of the node that the client \
                asks. So R + W is not above N, and a read may ask a replica that an acknowledged \
                write has not reached yet.",
            violates: &["linearizability"],
        },
        |parts| parts.quorum = |_| 1,
    ),
    (
        Ablation {
            name: "version-vector",
            about: "The version of a cart with the later timestamp replaces the other versions. If \
                two clients change a cart at the same time, one of the changes is lost, although \
                both were acknowledged.",
            violates: &["no-lost-update"],
        },
        |parts| parts.write_cart = |_, _, contents, at| Object::LastWriteWins(at, contents),
    ),
    (
        Ablation {
            name: "lamport-clock",
            about: "The timestamp of a write is the time on the wall clock of the node that \
                receives it. If a client writes at a node with a fast clock, and then at a node \
                with a slow clock, the second write gets the earlier timestamp and is lost.",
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
    (
        Ablation {
            name: "tombstone-retention",
            about: "A replica drops a tombstone after a grace period of one second, whether or not \
                all others have it. A node that was away for longer still has the deleted value, \
                and the others copy it back.",
            violates: &["linearizability"],
        },
        |parts| parts.keeps_tombstone = |age| age < GRACE_PERIOD,
    ),
];
