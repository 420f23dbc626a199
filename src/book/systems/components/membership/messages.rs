//! The records that members publish, and the messages that spread them.

use std::hash::{Hash, Hasher};
use std::rc::Rc;

use elara_base::history::Value;
use elara_base::node::Message;
use elara_base::node::note::{Note, NoteKind};
use elara_base::primitives::ids::NodeId;
use elara_base::primitives::sorted::SortedMap;
use elara_patterns::emergent_leader::View;
use elara_patterns::gossip_dissemination::{Record, Version};

/// The state that a node publishes about itself. Other nodes forward it unchanged.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Announcement {
    /// The node's incarnation. It refutes all suspicions of earlier incarnations.
    pub incarnation: u64,
    /// The nodes that it suspects, with their suspected incarnations.
    pub suspects: SortedMap<NodeId, u64>,
    /// The current view; `None` while the node waits to be admitted.
    pub view: Option<Rc<View>>,
    /// The values that clients announced at this node, by key.
    pub values: SortedMap<Value, Value>,
}

impl Hash for Announcement {
    /// The number identifies a view, so its members are not hashed.
    fn hash<H: Hasher>(&self, state: &mut H) {
        let view = self.view.as_ref().map(|view| view.number);
        (self.incarnation, &self.suspects, view, &self.values).hash(state);
    }
}

/// The record of a member.
pub type MemberRecord = Record<Rc<Announcement>>;

/// A note for the trace: this member's copy of the values of `node`.
pub(super) fn values_note(node: NodeId, values: &SortedMap<Value, Value>) -> Note {
    let values: Vec<String> =
        values.iter().map(|(key, value)| format!("key {key} is {value}")).collect();
    let text = if values.is_empty() { "nothing".into() } else { values.join(", ") };
    Note::from(text).kind(NoteKind::Knows(node))
}

/// A message between members.
#[derive(Clone, Debug, Hash)]
pub enum MembershipMessage {
    /// The versions of the sender's records.
    Digest(Vec<Version>),
    /// Records that are newer than the receiver's.
    Records {
        /// The records.
        records: Vec<MemberRecord>,
        /// The nodes whose records the sender requests.
        wanted: Vec<NodeId>,
    },
    /// A ping. If it is indirect, the requester is not the sender.
    Ping {
        /// The node that expects the ack.
        requester: NodeId,
        /// The incarnation of the receiver that the sender suspects, if any. The ping repeats the
        /// suspicion, because the node that suspected the receiver first may have failed since.
        suspected: Option<u64>,
    },
    /// A request to ping another node.
    PingRequest {
        /// The node that sent no ack.
        target: NodeId,
    },
    /// The target is alive.
    Ack {
        /// The node that expects the ack.
        requester: NodeId,
        /// The node that answered the ping.
        target: NodeId,
    },
}

impl Message for MembershipMessage {
    fn kind(&self) -> &'static str {
        match self {
            Self::Digest(_) => "digest",
            Self::Records { .. } => "records",
            Self::Ping { .. } => "ping",
            Self::PingRequest { .. } => "ping-request",
            Self::Ack { .. } => "ack",
        }
    }

    fn size(&self) -> usize {
        match self {
            Self::Digest(versions) => 16 * versions.len(),
            Self::Records { records, wanted } => 64 * records.len() + 4 * wanted.len(),
            Self::Ping { .. } | Self::PingRequest { .. } | Self::Ack { .. } => 16,
        }
    }
}

/// The purpose of a member's timer.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub enum Timer {
    /// The next round.
    Round,
    /// No ack has arrived in time: requests indirect pings.
    PingTimeout,
}
