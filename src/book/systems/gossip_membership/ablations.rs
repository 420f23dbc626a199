//! The ablations of gossip-membership: each replaces a pattern with the design of a reasonable
//! engineer who does not know it.

use elara_base::system::{Ablation, Replacement};

use crate::components::membership::options::{
    LeaderRule, Monitoring, OnPingTimeout, OnSuspicion, Refutation, Spreading, TimeoutRule,
};
use crate::gossip_membership::Parts;

/// Each ablation, and the part that it replaces: the patterns in the order of the book, then the
/// rules of failure detectors.
pub const TABLE: [Replacement<Parts>; 8] = [
    (
        Ablation {
            name: "heartbeat",
            about: "Nodes send neither heartbeats nor pings, so a node counts as alive until it \
                announces that it leaves. A node that crashes cannot announce that. It stays a \
                member, and if it was the leader, nobody takes over.",
            violates: &["failure-detector-completeness", "leader-agreement", "ownership-cover"],
        },
        |parts| parts.membership.monitoring = Monitoring::Never,
    ),
    (
        Ablation {
            name: "gossip-dissemination",
            about: "A node sends each change only once, to all other nodes. If one of these \
                messages is lost, its receiver never learns of the change.",
            violates: &["convergence"],
        },
        |parts| parts.membership.spreading = Spreading::Once,
    ),
    (
        Ablation {
            name: "emergent-leader",
            about: "Each node follows the reachable node with the lowest address. When a node with \
                a lower address joins, or a partition heals, a healthy leader is replaced in the \
                middle of its work.",
            violates: &["leader-agreement"],
        },
        |parts| parts.membership.leadership = LeaderRule::LowestAddress,
    ),
    (
        Ablation {
            name: "phi-accrual",
            about: "A node counts as failed after a fixed timeout, which was chosen for a quiet \
                network. In a network with jitter, healthy nodes are declared dead again and \
                again.",
            violates: &["false-suspicions"],
        },
        |parts| parts.membership.timeout = TimeoutRule::Fixed,
    ),
    (
        Ablation {
            name: "swim",
            about: "A node that does not answer one ping counts as failed: no other node is asked \
                to ping it, and it cannot refute the suspicion. One lost message is enough.",
            violates: &["false-suspicions"],
        },
        |parts| {
            parts.membership.on_ping_timeout = OnPingTimeout::Suspect;
            parts.membership.on_suspicion = OnSuspicion::CountAsFailed;
        },
    ),
    (
        Ablation {
            name: "indirect-ping",
            about: "A node that does not answer a ping is suspected at once, and nobody else is \
                asked to ping it. One bad link makes two healthy nodes suspect each other for \
                ever.",
            violates: &["false-suspicions"],
        },
        |parts| parts.membership.on_ping_timeout = OnPingTimeout::Suspect,
    ),
    (
        Ablation {
            name: "suspicion",
            about: "A suspected node counts as failed at once, and has no time to refute the \
                suspicion. But perhaps it was only paused for a moment, or a few messages were \
                lost.",
            violates: &["false-suspicions"],
        },
        |parts| parts.membership.on_suspicion = OnSuspicion::CountAsFailed,
    ),
    (
        Ablation {
            name: "incarnation",
            about: "A suspected node announces that it is alive, but its announcement has no \
                number. Nobody can tell whether it is older than the suspicion, so the healthy \
                node still counts as failed.",
            violates: &["failure-detector-accuracy"],
        },
        |parts| parts.membership.refutation = Refutation::SameIncarnation,
    ),
];
