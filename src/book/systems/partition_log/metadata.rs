//! The metadata of the partition: who leads it, and which replicas are in sync. The nodes agree on
//! it by Raft.

use elara_base::node::context::Machine;
use elara_base::primitives::ids::{Generation, GroupId, NodeId, RequestId};
use elara_patterns::majority_quorum::Voters;

use crate::components::codec::{Reader, Writer};
use crate::components::engine::Command;
use crate::components::group::{Group, GroupState};
use crate::components::raft::Raft;

/// The id of the Raft group for the metadata.
pub const GROUP: GroupId = GroupId(1);

/// The encoding of an assignment without a leader.
const NO_LEADER: NodeId = NodeId(u32::MAX);

/// One node's replica of the metadata. Proposals are retried until they take effect, so they need
/// no results.
pub type Metadata = Group<Raft<Assignment>, Assignment, ()>;

/// The leader of the partition, and the replicas that are in sync.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub struct Assignment {
    /// The generation (leader epoch in Kafka). An assignment takes effect only if it directly
    /// follows the current one, so at most one of two concurrent proposals does.
    pub generation: Generation,
    /// The leader; `None` before the first assignment.
    pub leader: Option<NodeId>,
    /// The replicas that have every acknowledged event: a majority of the nodes, or more.
    pub in_sync: Voters,
}

impl Assignment {
    /// The next assignment.
    #[must_use]
    pub const fn successor(&self, leader: NodeId, in_sync: Voters) -> Self {
        Self { generation: self.generation.next(), leader: Some(leader), in_sync }
    }
}

impl Command for Assignment {
    fn encode(&self, writer: &mut Writer) {
        writer.number(self.generation.0);
        writer.node(self.leader.unwrap_or(NO_LEADER));
        writer.number(self.in_sync.members().len() as u64);
        for &node in self.in_sync.members() {
            writer.node(node);
        }
    }

    fn decode(reader: &mut Reader<'_>) -> Option<Self> {
        let generation = Generation(reader.number()?);
        let leader = reader.node()?;
        let count = reader.count()?;
        let in_sync = (0..count).map(|_| reader.node()).collect::<Option<Vec<_>>>()?;

        let leader = if leader == NO_LEADER { None } else { Some(leader) };
        Some(Self { generation, leader, in_sync: Voters::of(in_sync) })
    }
}

impl GroupState for Assignment {
    type Command = Self;
    type Response = ();

    /// Adopts a proposal if it directly follows this assignment. Otherwise another one has won.
    fn apply(&mut self, next: &Self, _: &mut Machine<'_>) -> ((), Option<RequestId>) {
        if next.generation == self.generation.next() {
            self.clone_from(next);
        }
        ((), None)
    }

    fn encode(&self, writer: &mut Writer) {
        Command::encode(self, writer);
    }

    fn restore(&mut self, reader: &mut Reader<'_>) -> Option<()> {
        *self = Self::decode(reader)?;
        Some(())
    }
}
