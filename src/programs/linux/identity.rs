//! The machine and the user, as a program sees them. Nothing here comes from the real machine.

use std::rc::Rc;

use elara_base::primitives::ids::NodeId;

/// The user and the group of every process. It is not root, which some servers refuse to run as.
pub(crate) const USER: u32 = 1_000;
pub(crate) const GROUP: u32 = 1_000;
pub(crate) const USER_NAME: &str = "elara";

/// The version of Linux that `uname` reports.
pub(crate) const RELEASE: &str = "6.1.0-elara";
pub(crate) const VERSION: &str = "#1 SMP";

/// The size of a node's memory, in bytes.
pub(crate) const MEMORY_BYTES: u64 = 4 << 30;

/// How much of it is reported as free. The real figure differs between runs.
pub(crate) const FREE_MEMORY_BYTES: u64 = MEMORY_BYTES / 4 * 3;

/// A node within its cluster.
#[derive(Clone, Debug)]
pub(crate) struct Identity {
    pub node: NodeId,
    /// The host names of all nodes, by id.
    pub names: Rc<[String]>,
    pub aliases: Vec<(NodeId, String)>,
}

impl Identity {
    /// All names that resolve. The host names come first, so a reverse lookup finds them.
    pub fn hosts(&self) -> Vec<(NodeId, String)> {
        (0..).map(NodeId).zip(self.names.iter().cloned()).chain(self.aliases.clone()).collect()
    }

    pub fn host_name(&self) -> &str {
        &self.names[self.node.index()]
    }
}
