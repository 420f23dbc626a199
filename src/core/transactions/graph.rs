//! The dependencies between transactions: a directed graph whose edges have a kind.
//!
//! Sometimes all transactions of one set precede all transactions of another: those that completed
//! before a moment precede those that were invoked after it, and the readers of a version precede
//! all writers of later versions. Direct edges would be quadratic in number. So these relations go
//! through *gates*: nodes that are not transactions. An edge into a gate has the relation's kind;
//! an edge out of it is a `Pass`, without a length or a meaning of its own. A path between
//! transactions through gates is one dependency.
//!
//! ```text
//!   readers --rw--> G1 --> G2 --> G3        completions --realtime--> T1 --> T2 --> T3
//!                   |      |      |                                   |             |
//!                   w1     w2     w3                            invocations    invocations
//! ```

/// The reason why one transaction precedes another: Adya's dependencies, and two orders.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
#[repr(u8)]
pub(super) enum DependencyKind {
    /// The first wrote a version, and the second wrote the next one.
    WriteWrite,
    /// The first wrote the version that the second read.
    WriteRead,
    /// The first read a version, and the second wrote the next one: an anti-dependency.
    ReadWrite,
    /// One process executed both, in this order.
    Process,
    /// The first completed before the second was invoked.
    RealTime,
    /// An edge out of a gate. The edge into the gate has the kind.
    Pass,
}

const KINDS: [DependencyKind; 6] = [
    DependencyKind::WriteWrite,
    DependencyKind::WriteRead,
    DependencyKind::ReadWrite,
    DependencyKind::Process,
    DependencyKind::RealTime,
    DependencyKind::Pass,
];

/// A target and a kind in one word, since large histories have many edges.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
struct PackedEdge(u32);

const TARGET_BITS: u32 = 29;

impl PackedEdge {
    fn new(target: u32, kind: DependencyKind) -> Self {
        assert!(target >> TARGET_BITS == 0, "fewer than 2^29 nodes");
        Self(((kind as u32) << TARGET_BITS) | target)
    }

    const fn target(self) -> u32 {
        self.0 & ((1 << TARGET_BITS) - 1)
    }

    const fn kind(self) -> DependencyKind {
        KINDS[(self.0 >> TARGET_BITS) as usize]
    }
}

/// A graph under construction.
#[derive(Debug)]
pub(super) struct GraphBuilder {
    transactions: u32,
    nodes: u32,
    edges: Vec<(u32, PackedEdge)>,
}

impl GraphBuilder {
    /// A graph with this many transactions, which are its first nodes.
    pub fn new(transactions: usize) -> Self {
        let transactions = u32::try_from(transactions).expect("fewer than 2^32 transactions");
        Self { transactions, nodes: transactions, edges: Vec::new() }
    }

    /// Adds a node that is not a transaction.
    pub fn gate(&mut self) -> u32 {
        self.nodes += 1;
        self.nodes - 1
    }

    /// Adds an edge: `from` precedes `to`. Ignores edges from a node to itself.
    pub fn edge(&mut self, from: u32, to: u32, kind: DependencyKind) {
        if from != to {
            self.edges.push((from, PackedEdge::new(to, kind)));
        }
    }

    /// Each node in `before` precedes each other node in `after`. Both lists are sorted and have no
    /// duplicates.
    pub fn all_to_all(&mut self, before: &[u32], after: &[u32], kind: DependencyKind) {
        // For short lists, direct edges are cheaper than gates.
        if before.len() * after.len() <= 2 * (before.len() + after.len()) {
            for &from in before {
                for &to in after {
                    self.edge(from, to, kind);
                }
            }
            return;
        }

        // A node in both lists must not precede itself, so there are two chains of gates:
        // `upward[i]` leads to `after[i..]`, and `downward[i]` to `after[..=i]`.
        let upward: Vec<u32> = after.iter().map(|_| self.gate()).collect();
        let downward: Vec<u32> = after.iter().map(|_| self.gate()).collect();

        for (index, &to) in after.iter().enumerate() {
            self.edge(upward[index], to, DependencyKind::Pass);
            self.edge(downward[index], to, DependencyKind::Pass);
            if index > 0 {
                self.edge(upward[index - 1], upward[index], DependencyKind::Pass);
                self.edge(downward[index], downward[index - 1], DependencyKind::Pass);
            }
        }

        for &from in before {
            match after.binary_search(&from) {
                Err(_) => self.edge(from, upward[0], kind),
                Ok(index) => {
                    if index > 0 {
                        self.edge(from, downward[index - 1], kind);
                    }
                    if index + 1 < after.len() {
                        self.edge(from, upward[index + 1], kind);
                    }
                }
            }
        }
    }

    /// Groups the edges by their source, with a counting sort.
    pub fn build(self) -> Graph {
        let mut starts = vec![0_u32; self.nodes as usize + 1];
        for (from, _) in &self.edges {
            starts[*from as usize + 1] += 1;
        }
        for node in 1..starts.len() {
            starts[node] += starts[node - 1];
        }

        let mut next = starts.clone();
        let mut edges = vec![PackedEdge(0); self.edges.len()];
        for (from, edge) in self.edges {
            let index = &mut next[from as usize];
            edges[*index as usize] = edge;
            *index += 1;
        }
        Graph { transactions: self.transactions, starts, edges }
    }
}

/// Nodes `0..transactions` are transactions, the others are gates. The edges of node `n` are
/// `edges[starts[n]..starts[n + 1]]`.
#[derive(Debug)]
pub(super) struct Graph {
    transactions: u32,
    starts: Vec<u32>,
    edges: Vec<PackedEdge>,
}

impl Graph {
    /// The number of nodes, gates included.
    pub fn len(&self) -> usize {
        self.starts.len() - 1
    }

    pub const fn is_gate(&self, node: u32) -> bool {
        node >= self.transactions
    }

    /// The edge at an index of a node's list, if there is one.
    pub fn edge(&self, node: u32, index: u32) -> Option<(u32, DependencyKind)> {
        let at = self.starts[node as usize] + index;
        (at < self.starts[node as usize + 1]).then(|| {
            let edge = self.edges[at as usize];
            (edge.target(), edge.kind())
        })
    }

    pub fn degree(&self, node: u32) -> u32 {
        self.starts[node as usize + 1] - self.starts[node as usize]
    }

    pub fn edges(&self, node: u32) -> impl Iterator<Item = (u32, DependencyKind)> {
        let range = self.starts[node as usize] as usize..self.starts[node as usize + 1] as usize;
        self.edges[range].iter().map(|edge| (edge.target(), edge.kind()))
    }

    /// The subgraph of these nodes, which are renumbered in their order; transactions precede
    /// gates. `scratch` has a zero for each node, before the call and after it.
    pub fn induced(&self, members: &[u32], scratch: &mut [u32]) -> Self {
        // `scratch` gets the new number of each member plus 1.
        for (index, &node) in members.iter().enumerate() {
            scratch[node as usize] = index as u32 + 1;
        }

        let transactions = members.partition_point(|&node| !self.is_gate(node));
        let mut part =
            Self { transactions: transactions as u32, starts: vec![0], edges: Vec::new() };
        for &node in members {
            for (target, kind) in self.edges(node) {
                if let Some(target) = scratch[target as usize].checked_sub(1) {
                    part.edges.push(PackedEdge::new(target, kind));
                }
            }
            part.starts.push(part.edges.len() as u32);
        }

        for &node in members {
            scratch[node as usize] = 0;
        }
        part
    }
}

#[cfg(test)]
mod tests {
    use elara_base::primitives::sorted::SortedSet;

    use super::*;

    /// The pairs of transactions with a path through gates only.
    fn pairs(graph: &Graph) -> SortedSet<(u32, u32)> {
        let mut found = SortedSet::new();
        for from in 0..graph.transactions {
            let mut open: Vec<u32> = graph.edges(from).map(|(target, _)| target).collect();
            while let Some(node) = open.pop() {
                if graph.is_gate(node) {
                    open.extend(graph.edges(node).map(|(target, _)| target));
                } else {
                    found.insert((from, node));
                }
            }
        }
        found
    }

    #[test]
    fn gates_relate_all_to_all_but_no_node_to_itself() {
        for (before, after) in [
            ((0..40).collect::<Vec<u32>>(), (20..60).collect::<Vec<u32>>()),
            ((0..60).step_by(3).collect(), (0..60).step_by(2).collect()),
            (vec![1], (0..60).collect()),
            ((0..60).collect(), (0..60).collect()),
        ] {
            let mut builder = GraphBuilder::new(60);
            builder.all_to_all(&before, &after, DependencyKind::ReadWrite);
            assert!(builder.edges.len() <= 6 * (before.len() + after.len()), "linear");

            let expected = before
                .iter()
                .flat_map(|&from| after.iter().map(move |&to| (from, to)))
                .filter(|(from, to)| from != to);
            assert_eq!(pairs(&builder.build()), expected.collect());
        }
    }

    #[test]
    fn few_transactions_are_related_without_gates() {
        let few = [0, 1, 2, 3];
        let mut builder = GraphBuilder::new(5);
        builder.all_to_all(&few, &few, DependencyKind::ReadWrite);
        assert_eq!((builder.nodes, builder.edges.len()), (5, 12));
    }

    #[test]
    fn a_part_keeps_the_edges_between_its_nodes() {
        let mut builder = GraphBuilder::new(4);
        let gate = builder.gate();
        builder.edge(0, 2, DependencyKind::WriteRead);
        builder.edge(2, 1, DependencyKind::WriteWrite);
        builder.edge(2, gate, DependencyKind::RealTime);
        builder.edge(gate, 0, DependencyKind::Pass);
        builder.edge(3, 3, DependencyKind::Process);
        let graph = builder.build();

        assert_eq!(graph.edges(3).count(), 0);

        let mut scratch = vec![0; graph.len()];
        let part = graph.induced(&[0, 2, gate], &mut scratch);
        assert_eq!(scratch, [0; 5]);
        assert_eq!((part.len(), part.transactions), (3, 2));
        assert_eq!(part.edges(0).collect::<Vec<_>>(), [(1, DependencyKind::WriteRead)]);
        assert_eq!(part.edges(1).collect::<Vec<_>>(), [(2, DependencyKind::RealTime)]);
        assert_eq!(part.edges(2).collect::<Vec<_>>(), [(0, DependencyKind::Pass)]);
    }
}
