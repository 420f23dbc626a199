//! The names of the nodes, as programs see them: in messages, and as host names.

use std::rc::Rc;

use elara_base::primitives::ids::NodeId;

/// The names of the nodes of a cluster.
#[derive(Clone, Debug)]
pub enum NodeNames {
    /// These, by node id. They are those of the scenario, so a program and a report mean the same
    /// node by a name.
    Listed(Rc<[String]>),
    /// `n1`, `n2` and so on. A service on tokio computes them from the index of a node.
    Numbered,
}

impl NodeNames {
    /// The name of a node.
    ///
    /// # Panics
    /// If the list has no such node.
    #[must_use]
    pub fn name(&self, node: NodeId) -> String {
        match self {
            Self::Listed(names) => names[node.index()].clone(),
            Self::Numbered => format!("n{}", node.0 + 1),
        }
    }

    /// The node with this name, in a cluster of `size` nodes.
    #[must_use]
    pub fn node(&self, name: &str, size: usize) -> Option<NodeId> {
        let index = match self {
            Self::Listed(names) => names.iter().position(|other| other == name)?,
            Self::Numbered => name.strip_prefix('n')?.parse::<usize>().ok()?.checked_sub(1)?,
        };
        (index < size).then_some(NodeId(index as u32))
    }
}
