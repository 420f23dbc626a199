//! Fixed Partitions: a key stays in its partition forever, and whole partitions move between nodes.
//!
//! **Problem**: If a key is stored on the node `hash(key) % nodes`, a new node moves nearly every
//! key. Until all keys are copied, clients look for many of them on the wrong node.
//!
//! **Rule**: Choose the number of partitions once, much greater than the number of nodes will ever
//! be. The partition of a key is its hash modulo that number, and never changes. A table assigns
//! partitions to nodes. When nodes join or leave, as few partitions as possible move, each as a
//! whole.
//!
//! **Invariant**: `mapping-stability`: a key always maps to the same partition, and few partitions
//! move when nodes join or leave.
//!
//! **What your code must do**: Use a hash function that never changes: it is part of the data's
//! format. Keep the table in a consistent store, and increment its *epoch* with each change. A
//! request contains the epoch that its sender knows, and a node with another epoch rejects it.
//!
//! **Source**: Joshi (2023), ch. 19; DeCandia et al., *Dynamo* (2007), section 6.2.

use elara_base::primitives::ids::Generation;
use elara_base::primitives::sorted::SortedMap;

/// The table of partitions and their nodes.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub struct FixedPartitions<N> {
    /// The node of each partition.
    pub owners: Vec<N>,
    /// Increases with each change of the table.
    pub epoch: Generation,
}

impl<N: Ord + Copy> FixedPartitions<N> {
    /// A table of `count` partitions, assigned to the nodes in turn.
    ///
    /// # Panics
    /// If there is no node.
    #[must_use]
    pub fn new(count: usize, nodes: &[N]) -> Self {
        assert!(!nodes.is_empty(), "partitions need at least one node");
        let owners = nodes.iter().copied().cycle().take(count).collect();
        Self { owners, epoch: Generation(1) }
    }

    // The pattern:
    /// The partition of a key with this hash.
    #[must_use]
    pub const fn partition(&self, hash: u64) -> u64 {
        hash % self.owners.len() as u64
    }

    // The pattern:
    /// The node of a partition.
    #[must_use]
    pub fn owner(&self, partition: u64) -> N {
        self.owners[partition as usize]
    }

    /// Distributes the partitions evenly over these nodes, and moves as few of them as possible.
    ///
    /// # Panics
    /// If there is no node.
    pub fn rebalance(&mut self, nodes: &[N]) {
        assert!(!nodes.is_empty(), "partitions need at least one node");
        let before = self.owners.clone();

        // The number of partitions of each node.
        let mut load: SortedMap<N, usize> = nodes.iter().map(|&node| (node, 0)).collect();
        for owner in &self.owners {
            *load.entry(*owner).or_default() += 1;
        }

        loop {
            let loads = || nodes.iter().map(|node| (load[node], *node));
            let (min_load, emptiest) = loads().min().expect("there is a node");
            let (max_load, fullest) = loads().max().expect("there is a node");

            // The partitions of nodes that leave must move. Then move from the fullest node until
            // the load is even.
            let mut to_move = self.owners.iter().position(|owner| !nodes.contains(owner));
            if to_move.is_none() && max_load > min_load + 1 {
                to_move = self.owners.iter().position(|owner| *owner == fullest);
            }
            let Some(partition) = to_move else { break };

            let source = std::mem::replace(&mut self.owners[partition], emptiest);
            *load.entry(source).or_default() -= 1;
            *load.entry(emptiest).or_default() += 1;
        }

        if self.owners != before {
            self.epoch = self.epoch.next();
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn moved(before: &FixedPartitions<char>, after: &FixedPartitions<char>) -> usize {
        before.owners.iter().zip(&after.owners).filter(|(one, other)| one != other).count()
    }

    #[test]
    fn a_new_node_gets_its_share_and_the_rest_stays() {
        let before = FixedPartitions::new(12, &['a', 'b']);
        let mut after = before.clone();
        after.rebalance(&['a', 'b', 'c']);

        assert_eq!(moved(&before, &after), 4);
        assert_eq!(after.owners.iter().filter(|&&owner| owner == 'c').count(), 4);
        assert_eq!((before.epoch, after.epoch), (Generation(1), Generation(2)));
        // Each key stays in its partition.
        assert_eq!(before.partition(77), after.partition(77));
    }

    #[test]
    fn no_partition_moves_between_nodes_that_stay() {
        let mut before = FixedPartitions::new(12, &['a']);
        before.rebalance(&['a', 'b']);
        let mut after = before.clone();
        after.rebalance(&['a', 'b', 'c']);

        assert_eq!(moved(&before, &after), 4, "{:?} -> {:?}", before.owners, after.owners);
    }

    #[test]
    fn only_the_partitions_of_a_node_that_leaves_move() {
        let before = FixedPartitions::new(12, &['a', 'b', 'c']);
        let mut after = before.clone();
        after.rebalance(&['a', 'b']);

        assert_eq!(moved(&before, &after), 4);
        assert_eq!(after.owners.iter().filter(|&&owner| owner == 'a').count(), 6);
    }

    #[test]
    fn without_a_change_nothing_moves() {
        let before = FixedPartitions::new(8, &['a', 'b', 'c']);
        let mut after = before.clone();
        after.rebalance(&['c', 'b', 'a']);

        assert_eq!(before, after);
    }
}
