//! Searches for a serial execution in which each read returns the same value as in the history.
//!
//! The search is greedy: of all transactions that may come next, it takes the one that completed
//! first. If that leads to a dead end, it restarts with the one that was invoked first, and then
//! with the middle of both times. So it may fail although an order exists. But if it finds an
//! order, the history satisfies the level.

use std::cmp::Reverse;
use std::collections::BinaryHeap;

use super::Polygraph;

/// A serial execution in progress.
struct Execution<'p> {
    part: &'p Polygraph<'p>,
    /// For each node, how many nodes must still precede it.
    in_degree: Vec<u32>,
    /// The preferred time of each node.
    priorities: &'p [u64],
    /// The nodes that may come next, by priority.
    ready: BinaryHeap<Reverse<(u64, u32)>>,
    /// For each write, how many transactions must still read it. Until this is 0, no other
    /// transaction may write the key.
    reads_left: Vec<u32>,
    /// For each write, the transactions that wait for these reads.
    blocked: Vec<Vec<u32>>,
}

impl Polygraph<'_> {
    /// Whether the transactions can be executed in an order that also agrees with these
    /// dependencies.
    pub(super) fn is_serial(&self, edges: &[(u32, u32)]) -> bool {
        let node = |at: u32| at / self.states;
        let mut extra: Vec<(u32, u32)> =
            edges.iter().map(|&(from, to)| (node(from), node(to))).collect();
        extra.sort_unstable();
        extra.dedup();
        // `writes` and `reads` are sorted pairs (transaction, index of a write).
        let mut writes: Vec<(u32, u32)> =
            (0..).zip(&self.writes).map(|(index, write)| (write.writer, index)).collect();
        writes.sort_unstable();
        let readers = |(index, write): (u32, &super::Write)| {
            write.readers.iter().map(move |&reader| (reader, index)).collect::<Vec<_>>()
        };
        let mut reads: Vec<(u32, u32)> = (0..).zip(&self.writes).flat_map(readers).collect();
        reads.sort_unstable();
        // It is unknown when a transaction took effect: try its completion, its invocation, and the
        // middle.
        [2, 0, 1].iter().any(|weight| {
            let priority = |&(invoked, completed): &(u32, u32)| {
                u64::from(invoked) * (2 - weight) + u64::from(completed) * weight
            };
            // Gates come first: they only connect transactions.
            let gates = std::iter::repeat_n(0, self.graph.len() - self.times.len());
            let priorities: Vec<u64> = self.times.iter().map(priority).chain(gates).collect();
            Execution::new(self, &priorities, &extra).run(&writes, &reads, &extra)
        })
    }
}

/// The second elements of the sorted pairs that begin with this node.
fn targets(pairs: &[(u32, u32)], node: u32) -> impl Iterator<Item = u32> + Clone + use<'_> {
    let first = pairs.partition_point(|pair| pair.0 < node);
    pairs[first..].iter().take_while(move |pair| pair.0 == node).map(|pair| pair.1)
}

impl<'p> Execution<'p> {
    fn new(part: &'p Polygraph<'p>, priorities: &'p [u64], extra: &[(u32, u32)]) -> Self {
        let mut in_degree = vec![0; priorities.len()];
        for node in 0..priorities.len() as u32 {
            part.graph.edges(node).for_each(|(to, _)| in_degree[to as usize] += 1);
        }
        for &(_, to) in extra {
            in_degree[to as usize] += 1;
        }
        Self {
            part,
            in_degree,
            priorities,
            ready: BinaryHeap::new(),
            reads_left: part.writes.iter().map(|write| write.readers.len() as u32).collect(),
            blocked: vec![Vec::new(); part.writes.len()],
        }
    }

    fn make_ready(&mut self, node: u32) {
        self.ready.push(Reverse((self.priorities[node as usize], node)));
    }

    fn run(&mut self, writes: &[(u32, u32)], reads: &[(u32, u32)], extra: &[(u32, u32)]) -> bool {
        let part = self.part;
        for node in 0..part.graph.len() as u32 {
            if self.in_degree[node as usize] == 0 {
                self.make_ready(node);
            }
        }
        // The last write to each key, at the index of the key's first write.
        let mut current: Vec<Option<u32>> = vec![None; part.writes.len()];
        let first = |write: u32| {
            let key = part.writes[write as usize].key;
            part.writes.partition_point(|other| other.key < key)
        };
        let mut remaining = part.graph.len();
        while let Some(Reverse((_, node))) = self.ready.pop() {
            let has_other_readers = |&current_write: &u32| {
                let own_reads =
                    targets(reads, node).filter(|&read| read == current_write).count() as u32;
                self.reads_left[current_write as usize] > own_reads
            };
            let blocker = targets(writes, node)
                .filter_map(|write| current[first(write)])
                .find(has_other_readers);
            if let Some(current_write) = blocker {
                self.blocked[current_write as usize].push(node);
                continue;
            }
            remaining -= 1;
            for read in targets(reads, node) {
                self.reads_left[read as usize] -= 1;
                // The blocked transactions check again whether other reads are missing.
                for waiting in std::mem::take(&mut self.blocked[read as usize]) {
                    self.make_ready(waiting);
                }
            }
            targets(writes, node).for_each(|write| current[first(write)] = Some(write));
            for next in part.graph.edges(node).map(|edge| edge.0).chain(targets(extra, node)) {
                self.in_degree[next as usize] -= 1;
                if self.in_degree[next as usize] == 0 {
                    self.make_ready(next);
                }
            }
        }
        remaining == 0
    }
}
