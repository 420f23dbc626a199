//! Version Vector: detects concurrent updates, so that none of them is lost.
//!
//! **Problem**: Two clients read the same shopping cart, and each adds an item, on two different
//! nodes. Neither cart is newer than the other, so a store that keeps only the "newer" one loses an
//! acknowledged item.
//!
//! **Rule**: Count the writes of each node separately. A *version vector* has one counter per node,
//! and covers all writes up to these counters. A client gets the vector with the values that it
//! reads, and returns it with its next write. The new value replaces only the values that the
//! vector covers. The remaining values are *siblings*: return all of them, and let the next writer
//! merge them.
//!
//! **Invariant**: `no-lost-update`: an acknowledged value is returned until a client that has read
//! it replaces it.
//!
//! **What your code must do**: Save a counter to disk before the value leaves the node: if a
//! counter is used twice, a new value looks like an old one. For the same reason, a node that lost
//! its disk needs a new id. Merge siblings without losing data.
//!
//! **Source**: Joshi (2023), ch. 18; DeCandia et al., *Dynamo*, 2007, section 4.4. Each value keeps
//! the id of its write, its *dot*: Preguiça et al., *Dotted Version Vectors*, 2012.

use std::cmp::Ordering;

use elara_base::primitives::ids::NodeId;
use elara_base::primitives::sorted::SortedMap;

/// The id of a write. The first write of a node has the number 1.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct Dot {
    /// The node that wrote.
    pub node: NodeId,
    /// The number of the write on that node.
    pub number: u64,
}

/// A set of writes: for each node, all writes up to a number.
#[derive(Clone, Debug, Default, PartialEq, Eq, Hash)]
pub struct VersionVector(SortedMap<NodeId, u64>);

impl VersionVector {
    /// Whether the vector covers this write.
    #[must_use]
    pub fn covers(&self, dot: Dot) -> bool {
        self.latest(dot.node) >= dot.number
    }

    /// The number of the last covered write of `node`; 0 if there is none.
    #[must_use]
    pub fn latest(&self, node: NodeId) -> u64 {
        self.0.get(&node).copied().unwrap_or(0)
    }

    /// Adds all writes that `other` covers.
    pub fn merge(&mut self, other: &Self) {
        for dot in other.counters() {
            self.add(dot);
        }
    }

    /// Adds the writes of a node up to this one.
    pub fn add(&mut self, dot: Dot) {
        let latest = self.0.entry(dot.node).or_insert(0);
        *latest = dot.number.max(*latest);
    }

    /// The last covered write of each node.
    pub fn counters(&self) -> impl Iterator<Item = Dot> + '_ {
        self.0.iter().map(|(&node, &number)| Dot { node, number })
    }
}

/// The smaller vector is the older one. Vectors without an order are concurrent.
impl PartialOrd for VersionVector {
    // The pattern:
    fn partial_cmp(&self, other: &Self) -> Option<Ordering> {
        let covers_all = |newer: &Self, older: &Self| older.counters().all(|dot| newer.covers(dot));
        match (covers_all(self, other), covers_all(other, self)) {
            (true, true) => Some(Ordering::Equal),
            (true, false) => Some(Ordering::Greater),
            (false, true) => Some(Ordering::Less),
            (false, false) => None,
        }
    }
}

/// The current values of one key on one replica: more than one after concurrent writes.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub struct Siblings<V> {
    values: SortedMap<Dot, V>,
    /// All writes that the replica has seen, including those of replaced values.
    seen: VersionVector,
}

impl<V> Default for Siblings<V> {
    fn default() -> Self {
        Self { values: SortedMap::new(), seen: VersionVector::default() }
    }
}

impl<V: Clone> Siblings<V> {
    /// Restores saved siblings.
    #[must_use]
    pub const fn new(values: SortedMap<Dot, V>, seen: VersionVector) -> Self {
        Self { values, seen }
    }

    /// The values, each with the id of its write.
    pub fn values(&self) -> impl Iterator<Item = (Dot, &V)> {
        self.values.iter().map(|(&dot, value)| (dot, value))
    }

    /// The vector that a client gets with the values, and returns with its next write.
    #[must_use]
    pub const fn vector(&self) -> &VersionVector {
        &self.seen
    }

    /// Writes a value at `node`, for a client that has read `vector`.
    pub fn write(&mut self, node: NodeId, vector: &VersionVector, value: V) -> Dot {
        // The new value replaces those that the client has read. The others stay as siblings.
        self.values.retain(|dot, _| !vector.covers(*dot));
        self.seen.merge(vector);

        let dot = Dot { node, number: self.seen.latest(node) + 1 };
        self.seen.add(dot);
        self.values.insert(dot, value);
        dot
    }

    /// Merges the state of another replica. If a replica has seen a write but lacks its value, the
    /// value was replaced.
    pub fn merge(&mut self, other: &Self) {
        // Drop the values that the other replica has replaced.
        self.values.retain(|dot, _| other.values.contains_key(dot) || !other.seen.covers(*dot));

        // Add the values that this replica has never seen.
        for (&dot, value) in &other.values {
            if !self.seen.covers(dot) {
                self.values.insert(dot, value.clone());
            }
        }
        self.seen.merge(&other.seen);
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const ONE: NodeId = NodeId(0);
    const OTHER: NodeId = NodeId(1);

    fn values(siblings: &Siblings<&'static str>) -> Vec<&'static str> {
        siblings.values().map(|(_, value)| *value).collect()
    }

    /// Two replicas with the same cart.
    fn replicas() -> (Siblings<&'static str>, Siblings<&'static str>) {
        let mut cart = Siblings::default();
        cart.write(ONE, &VersionVector::default(), "empty");
        (cart.clone(), cart)
    }

    #[test]
    fn concurrent_writes_are_siblings() {
        let (mut one, mut other) = replicas();
        let read = one.vector().clone();

        one.write(ONE, &read, "milk");
        other.write(OTHER, &read, "bread");
        assert_eq!(one.vector().partial_cmp(other.vector()), None, "they are concurrent");

        one.merge(&other);
        assert_eq!(values(&one), ["milk", "bread"]);
    }

    #[test]
    fn a_write_replaces_the_siblings_that_its_client_has_read() {
        let (mut one, mut other) = replicas();
        let read = one.vector().clone();
        one.write(ONE, &read, "milk");
        other.write(OTHER, &read, "bread");
        one.merge(&other);

        let read = one.vector().clone();
        one.write(ONE, &read, "milk and bread");

        other.merge(&one);
        assert_eq!(values(&other), ["milk and bread"]);
        assert!(*other.vector() > read);
    }

    #[test]
    fn a_stale_replica_does_not_restore_a_replaced_value() {
        let (mut one, late) = replicas();
        let read = one.vector().clone();
        one.write(ONE, &read, "milk");
        one.merge(&late);
        assert_eq!(values(&one), ["milk"]);
    }

    #[test]
    fn concurrent_writes_at_one_node_are_siblings() {
        let (mut one, _) = replicas();
        let read = one.vector().clone();
        one.write(ONE, &read, "milk");
        one.write(ONE, &read, "bread");
        assert_eq!(values(&one), ["milk", "bread"]);
    }
}
