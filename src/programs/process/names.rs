//! The names of the nodes, as programs see them: in messages, and as host names.

use std::rc::Rc;

use elara_base::primitives::ids::NodeId;

/// The names of the nodes of a cluster, by id. They are those of the scenario, so a program and a
/// report mean the same node by a name.
#[derive(Clone, Debug)]
pub struct NodeNames(pub Rc<[String]>);

impl NodeNames {
    /// The name of a node.
    ///
    /// # Panics
    /// If the list has no such node.
    #[must_use]
    pub fn name(&self, node: NodeId) -> String {
        self.0[node.index()].clone()
    }

    /// The node with this name, in a cluster of `size` nodes.
    #[must_use]
    pub fn node(&self, name: &str, size: usize) -> Option<NodeId> {
        let index = self.0.iter().position(|other| other == name)?;
        (index < size).then_some(NodeId(index as u32))
    }
}
