//! The memory of the running nodes, looked up only when an invariant reads it.
//!
//! Invariants are checked after every handler, and many read only the node that has changed. A list
//! of all nodes would make each event of a large cluster cost as much as that list.

use std::any::Any;
use std::borrow::Cow;
use std::cell::OnceCell;

use elara_base::primitives::ids::NodeId;

/// A list of up to this many nodes needs no allocation.
const NODES_ON_STACK_MAX: usize = 7;

/// A running node, and its memory.
pub type NodeMemory<'a> = (NodeId, &'a dyn Any);

/// The nodes that an invariant sees at one moment.
pub trait Memories {
    /// The memory of one node, if it is among them.
    fn get(&self, node: NodeId) -> Option<&dyn Any>;

    /// All of them, in the order of their ids.
    fn all(&self) -> &[NodeMemory<'_>];
}

/// The machines for which a function returns a memory. Invariants share its list.
pub struct ClusterMemories<'a, F> {
    machines: u32,
    memory_of: F,
    list: OnceCell<MemoryList<'a>>,
}

enum MemoryList<'a> {
    /// The slots, and how many of them are used.
    OnStack([NodeMemory<'a>; NODES_ON_STACK_MAX], usize),
    OnHeap(Vec<NodeMemory<'a>>),
}

impl<'a, F: Fn(NodeId) -> Option<&'a dyn Any>> ClusterMemories<'a, F> {
    /// The machines with ids below `machines`. This does not call `memory_of`.
    pub const fn new(machines: u32, memory_of: F) -> Self {
        Self { machines, memory_of, list: OnceCell::new() }
    }

    fn collect(&self) -> MemoryList<'a> {
        let ids = (0..self.machines).map(NodeId);
        let nodes = ids.filter_map(|node| Some((node, (self.memory_of)(node)?)));
        if self.machines as usize > NODES_ON_STACK_MAX {
            let mut list = Vec::with_capacity(self.machines as usize);
            list.extend(nodes);
            return MemoryList::OnHeap(list);
        }

        let unused: NodeMemory<'a> = (NodeId(0), &());
        let mut slots = [unused; NODES_ON_STACK_MAX];
        let mut count = 0;
        for node in nodes {
            slots[count] = node;
            count += 1;
        }
        MemoryList::OnStack(slots, count)
    }
}

impl<'a, F: Fn(NodeId) -> Option<&'a dyn Any>> Memories for ClusterMemories<'a, F> {
    fn get(&self, node: NodeId) -> Option<&dyn Any> {
        if node.0 < self.machines { (self.memory_of)(node) } else { None }
    }

    fn all(&self) -> &[NodeMemory<'_>] {
        match self.list.get_or_init(|| self.collect()) {
            MemoryList::OnStack(slots, count) => &slots[..*count],
            MemoryList::OnHeap(list) => list,
        }
    }
}

/// The nodes that meet a condition, such as the live ones.
pub(super) struct Subset<'a, F> {
    whole: &'a dyn Memories,
    includes: F,
    list: OnceCell<Cow<'a, [NodeMemory<'a>]>>,
}

impl<'a, F: Fn(NodeId) -> bool> Subset<'a, F> {
    pub const fn new(whole: &'a dyn Memories, includes: F) -> Self {
        Self { whole, includes, list: OnceCell::new() }
    }
}

impl<F: Fn(NodeId) -> bool> Memories for Subset<'_, F> {
    fn get(&self, node: NodeId) -> Option<&dyn Any> {
        let memory = self.whole.get(node)?;
        (self.includes)(node).then_some(memory)
    }

    fn all(&self) -> &[NodeMemory<'_>] {
        self.list.get_or_init(|| {
            let whole = self.whole.all();
            let is_included = |(node, _): &NodeMemory<'_>| (self.includes)(*node);
            if whole.iter().all(is_included) {
                Cow::Borrowed(whole)
            } else {
                whole.iter().copied().filter(is_included).collect()
            }
        })
    }
}
