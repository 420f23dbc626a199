//! The events for which a fault can wait.
//!
//! To add one, define it here, detect it in `src/core/simulation/faults/trigger.rs`, and parse it
//! in `src/core/scenario/trigger.rs`.

use elara_base::node::disk::DiskAction;
use elara_base::primitives::ids::NodeId;
use elara_base::trace::{Fact, HELLO};

use crate::world::cluster::NodeName;

/// The trigger of an armed fault. The fault begins immediately after it, before the node does
/// anything else.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Trigger {
    /// A node claims that entries are committed.
    Commit,
    /// A node claims to be a candidate.
    Election,
    /// A node claims to lead a generation newer than any led before.
    Leadership,
    /// A node claims to start its recovery.
    Recovery,
    /// The k-th disk operation since the fault was armed, from 1, on the nodes that its target may
    /// include. So a node can fail between any two disk operations.
    DiskOperation(u64),
    /// An action of one node: a disk operation, a message or a reply. So a node can also fail right
    /// after it has promised something.
    Action {
        /// The node.
        node: NodeId,
        /// The number of the action since the fault was armed, from 1.
        nth: u64,
    },
    /// A coverage point, a line of a log, a message, or an operation on a file.
    Event {
        /// The events that count.
        filter: EventFilter,
        /// The only node whose events count; `None` for all nodes.
        node: Option<NodeName>,
        /// The number of the matching event since the fault was armed, from 1.
        nth: u64,
    },
}

/// Something that a node does, and that a trigger can count.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum EventFilter {
    /// It reaches the coverage point of this name.
    CoveragePoint(&'static str),
    /// It logs a line in which this regular expression matches. The expression must be valid.
    Log(&'static str),
    /// It sends a message of this type. An answer to a client has the type `reply`.
    Message(&'static str),
    /// It completes an operation on a file or a directory whose path matches this
    /// [pattern](super::FileDamage::file). `None`: any kind of operation.
    File(&'static str, Option<DiskAction>),
}

impl Trigger {
    /// Whether [`Trigger::Action`] counts this event of the trace: a disk operation or a sent
    /// message. The hello that opens a connection comes from the simulator, and does not count.
    #[must_use]
    pub fn is_action(fact: &Fact) -> bool {
        match fact {
            Fact::Sent { kind: HELLO, .. } => false,
            Fact::Sent { .. } | Fact::Disk { .. } => true,
            _ => false,
        }
    }
}
