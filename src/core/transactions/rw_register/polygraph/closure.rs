//! The transitive closure of a graph to which edges can be added: one bit per pair of nodes shows
//! at once whether a new edge would close a cycle.

/// Which nodes of an acyclic graph reach which others.
#[derive(Clone, Debug)]
pub(super) struct TransitiveClosure {
    nodes: usize,
    /// The number of words per row.
    words: usize,
    /// One row per node, with a bit for each node that it reaches.
    rows: Vec<u64>,
}

#[derive(Clone, Copy)]
enum Visit {
    Unvisited,
    OnStack,
    Done,
}

impl TransitiveClosure {
    /// The number of words in the closure of this many nodes.
    pub const fn size(nodes: usize) -> usize {
        nodes * nodes.div_ceil(64)
    }

    /// The closure of a graph; `None` if it has a cycle. `successors` calls its second argument
    /// with each successor of a node.
    pub fn new(nodes: usize, successors: impl Fn(u32, &mut dyn FnMut(u32))) -> Option<Self> {
        let words = nodes.div_ceil(64);
        let mut closure = Self { nodes, words, rows: vec![0; Self::size(nodes)] };

        // Depth-first: the visit of a node is done after those of all nodes that it reaches.
        let mut visits = vec![Visit::Unvisited; nodes];
        let mut stack = Vec::new();
        for root in 0..nodes as u32 {
            stack.push(root);
            while let Some(&node) = stack.last() {
                match visits[node as usize] {
                    Visit::Unvisited => {
                        visits[node as usize] = Visit::OnStack;
                        let mut is_cyclic = false;
                        successors(node, &mut |next| match visits[next as usize] {
                            Visit::Unvisited => stack.push(next),
                            Visit::OnStack => is_cyclic = true,
                            Visit::Done => {}
                        });
                        if is_cyclic {
                            return None;
                        }
                    }
                    // All successors are done. The node reaches them, and all that they reach.
                    Visit::OnStack => {
                        stack.pop();
                        visits[node as usize] = Visit::Done;
                        successors(node, &mut |next| {
                            let row = closure.row_with_itself(next);
                            closure.union_into(node, &row);
                        });
                    }
                    // The node was pushed more than once.
                    Visit::Done => {
                        stack.pop();
                    }
                }
            }
        }
        Some(closure)
    }

    /// The row of a node, with a bit for the node itself.
    fn row_with_itself(&self, node: u32) -> Vec<u64> {
        let first = node as usize * self.words;
        let mut row = self.rows[first..first + self.words].to_vec();
        row[node as usize / 64] |= 1 << (node % 64);
        row
    }

    /// Sets all bits of `row` in the row of `node`.
    fn union_into(&mut self, node: u32, row: &[u64]) {
        let first = node as usize * self.words;
        for (word, added) in self.rows[first..first + self.words].iter_mut().zip(row) {
            *word |= added;
        }
    }

    /// Whether there is a path from one node to another one.
    pub fn reaches(&self, from: u32, to: u32) -> bool {
        self.rows[from as usize * self.words + to as usize / 64] >> (to % 64) & 1 == 1
    }

    /// Adds an edge, which must not close a cycle.
    pub fn add(&mut self, from: u32, to: u32) {
        assert!(from != to && !self.reaches(to, from), "the graph stays acyclic");
        if self.reaches(from, to) {
            return;
        }

        let row = self.row_with_itself(to);
        for node in 0..self.nodes as u32 {
            if node == from || self.reaches(node, from) {
                self.union_into(node, &row);
            }
        }
    }
}
