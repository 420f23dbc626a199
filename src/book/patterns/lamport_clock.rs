//! Lamport Clock: numbers events so that a cause always has a lower number than its effect.
//!
//! **Problem**: Two nodes write the same key, one after the other, and the store keeps the value
//! with the higher timestamp. If the clock of the second node is slow, the later write gets the
//! lower timestamp and is lost.
//!
//! **Rule**: Use a counter instead of the clock. Each node has one, and increments it for each
//! write. Before a node writes, it reads the timestamp of the last write, and raises its own
//! counter to that value if it is lower. Lamport does this with every message; here only writes
//! need an order. So every write has a higher number than all writes that it can depend on. Two
//! nodes may use the same number for concurrent writes; the node's id breaks the tie.
//!
//! **Invariant**: `clock-condition`: if one event could have influenced another, its timestamp is
//! lower. The converse does not hold: a lower timestamp does not prove that an event happened
//! first.
//!
//! **What your code must do**: Never use a timestamp twice: save it to disk before you send it, and
//! continue from the highest saved one after a restart.
//!
//! **Source**: Joshi (2023), ch. 22; Lamport, *Time, Clocks, and the Ordering of Events in a
//! Distributed System*, 1978.

use elara_base::primitives::ids::NodeId;

/// A timestamp. Timestamps are totally ordered, and the default comes first.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct Timestamp {
    /// The counter of the node.
    pub counter: u64,
    /// The node, which breaks ties.
    pub node: NodeId,
}

/// The clock of one node.
#[derive(Clone, Debug)]
pub struct LamportClock {
    node: NodeId,
    counter: u64,
}

impl LamportClock {
    /// A new clock, at 0.
    #[must_use]
    pub const fn new(node: NodeId) -> Self {
        Self { node, counter: 0 }
    }

    // The pattern:
    /// Raises the counter to that of a timestamp from a message or from disk.
    pub fn observe(&mut self, seen: Timestamp) {
        self.counter = self.counter.max(seen.counter);
    }

    // The pattern:
    /// The timestamp of the next event at this node.
    pub const fn tick(&mut self) -> Timestamp {
        self.counter += 1;
        self.last()
    }

    /// The present value of the clock.
    #[must_use]
    pub const fn last(&self) -> Timestamp {
        Timestamp { counter: self.counter, node: self.node }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn an_effect_has_a_higher_timestamp_than_its_cause() {
        let mut fast = LamportClock::new(NodeId(0));
        let mut slow = LamportClock::new(NodeId(1));

        let cause = (0..5).map(|_| fast.tick()).last().expect("there are five");
        slow.observe(cause);
        assert!(slow.tick() > cause);
    }

    #[test]
    fn timestamps_are_unique() {
        let mut one = LamportClock::new(NodeId(0));
        let mut other = LamportClock::new(NodeId(1));
        assert_ne!(one.tick(), other.tick());
        assert_ne!(one.tick(), one.tick());
    }

    #[test]
    fn an_old_message_does_not_decrease_the_counter() {
        let mut clock = LamportClock::new(NodeId(0));
        clock.observe(Timestamp { counter: 9, node: NodeId(1) });
        clock.observe(Timestamp { counter: 3, node: NodeId(1) });
        assert_eq!(clock.tick().counter, 10);
    }
}
