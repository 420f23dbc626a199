//! Gossip Dissemination: each node repeatedly exchanges news with a few random others, until all
//! nodes have it.
//!
//! **Problem**: In a large cluster, a node cannot send every change to all others. And a broadcast
//! that is sent only once does not reach all of them if messages are lost.
//!
//! **Rule**: Each node owns one record, and increments its version with each change. In each round,
//! a node sends a *digest* to a few random nodes: the versions of all the records that it has. The
//! receiver replies with the records that are newer on its side, and requests those that are newer
//! on the sender's. A record replaces one with a lower version.
//!
//! ```text
//!   n1                                           n2
//!    |---- digest: n1 at 7, n2 at 3, n3 at 5 ---->|   n2 has: n1 at 6, n2 at 4, n3 at 5
//!    |<--- record of n2; requests n1 -------------|
//!    |---- record of n1 ------------------------->|
//! ```
//!
//! **Invariant**: `convergence`: with high probability, a change reaches all nodes within
//! [`rounds`] rounds, if few messages are lost and the node that made the change survives the first
//! rounds.
//!
//! **What your code must do**: Choose the peers at random in each round, from all nodes, including
//! those that seem to be down: this is how the two sides of a partition find each other again.
//! Never change the record of another node. Never delete the record of a node that has stopped:
//! another node still has it and would send it back.
//!
//! **Source**: Joshi (2023), ch. 28; Demers et al., *Epidemic Algorithms for Replicated Database
//! Maintenance* (1987).

use elara_base::primitives::ids::NodeId;

/// The version of a record. Versions are compared by generation first.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct Version {
    /// Increases each time the node starts. 0 if there is no record of the node.
    pub generation: u64,
    /// The number of changes since that start.
    pub change: u64,
}

/// A record, which only its own node changes.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub struct Record<S> {
    /// The node that owns the record.
    pub node: NodeId,
    /// Its version.
    pub version: Version,
    /// The state that the node publishes.
    pub state: S,
}

/// The records of all nodes that one node has.
#[derive(Clone, Debug)]
pub struct Records<S> {
    own_node: NodeId,
    /// Indexed by node.
    records: Vec<Option<Record<S>>>,
}

impl<S: Clone> Records<S> {
    /// Contains only the node's own record. `generation` must be positive, and higher than at
    /// earlier starts.
    #[must_use]
    pub fn new(own_node: NodeId, generation: u64, state: S) -> Self {
        assert!(generation > 0, "generation 0 means that there is no record");
        let mut records = Self { own_node, records: Vec::new() };
        records.put(Record { node: own_node, version: Version { generation, change: 0 }, state });
        records
    }

    /// The record of a node, if there is one.
    #[must_use]
    pub fn get(&self, node: NodeId) -> Option<&Record<S>> {
        self.records.get(node.index())?.as_ref()
    }

    /// This node's own record.
    #[must_use]
    pub fn own(&self) -> &Record<S> {
        self.get(self.own_node).expect("a node has its own record")
    }

    /// Changes this node's own record.
    pub fn update(&mut self, state: S) {
        let Version { generation, change } = self.own().version;
        let version = Version { generation, change: change + 1 };
        self.put(Record { node: self.own_node, version, state });
    }

    /// The versions of all records, indexed by node.
    #[must_use]
    pub fn digest(&self) -> Vec<Version> {
        self.records.iter().map(|record| version_of(record.as_ref())).collect()
    }

    // The pattern:
    /// Compares a digest with this node's records. Returns the records that are newer here, and the
    /// nodes whose records are newer at the sender.
    #[must_use]
    pub fn compare(&self, digest: &[Version]) -> (Vec<Record<S>>, Vec<NodeId>) {
        let mut newer = Vec::new();
        let mut wanted = Vec::new();
        for index in 0..self.records.len().max(digest.len()) {
            let remote = digest.get(index).copied().unwrap_or_default();
            let local = self.version(index);
            if local > remote {
                newer.extend(self.records[index].clone());
            } else if local < remote {
                wanted.push(NodeId(index as u32));
            }
        }
        (newer, wanted)
    }

    /// Copies the records of these nodes, and skips unknown nodes.
    #[must_use]
    pub fn select(&self, nodes: &[NodeId]) -> Vec<Record<S>> {
        nodes.iter().filter_map(|&node| self.get(node).cloned()).collect()
    }

    // The pattern:
    /// Adopts newer records, and returns the nodes that they belong to.
    ///
    /// This node's own record may come back with a higher version. Then it is from an earlier
    /// start, whose generation was not lower, for example because generations come from a clock.
    /// The node starts a generation above that of the record, so that its own state wins again.
    pub fn merge(&mut self, records: Vec<Record<S>>) -> Vec<NodeId> {
        let mut updated = Vec::new();
        for record in records {
            if record.version <= self.version(record.node.index()) {
                continue;
            }

            if record.node == self.own_node {
                self.begin_generation(record.version.generation + 1);
            } else {
                updated.push(record.node);
                self.put(record);
            }
        }
        updated
    }

    /// Starts a new generation with the same state, as after a restart.
    pub fn begin_generation(&mut self, generation: u64) {
        let own = self.own().clone();
        assert!(generation > own.version.generation, "generations increase");
        self.put(Record { version: Version { generation, change: 0 }, ..own });
    }

    fn version(&self, index: usize) -> Version {
        version_of(self.records.get(index).and_then(Option::as_ref))
    }

    fn put(&mut self, record: Record<S>) {
        let index = record.node.index();
        if self.records.len() <= index {
            self.records.resize(index + 1, None);
        }
        self.records[index] = Some(record);
    }
}

fn version_of<S>(record: Option<&Record<S>>) -> Version {
    record.map_or(Version::default(), |record| record.version)
}

/// The number of rounds in which a change reaches practically all nodes, even if 5 % of the
/// messages are lost: log2(nodes), because the number of informed nodes about doubles in each
/// round, plus a margin of 6.
#[must_use]
pub const fn rounds(nodes: usize) -> u32 {
    6 + (nodes as u64).next_power_of_two().ilog2()
}

#[cfg(test)]
mod tests {
    use elara_base::primitives::random::{Probability, Purpose, Stream};

    use super::*;

    fn node(number: u32, generation: u64) -> Records<&'static str> {
        Records::new(NodeId(number), generation, "started")
    }

    /// One exchange started by `from`, without message loss.
    fn exchange<S: Clone>(from: &mut Records<S>, to: &mut Records<S>) {
        let (newer, wanted) = to.compare(&from.digest());
        from.merge(newer);
        to.merge(from.select(&wanted));
    }

    #[test]
    fn an_exchange_makes_both_nodes_equal() {
        let mut one = node(0, 1);
        let mut other = node(1, 1);
        one.update("ready");
        other.merge(node(2, 1).select(&[NodeId(2)]));

        exchange(&mut one, &mut other);

        for records in [&one, &other] {
            assert_eq!(records.get(NodeId(0)).expect("it is known").state, "ready");
            assert_eq!(records.get(NodeId(1)).expect("it is known").state, "started");
            assert!(records.get(NodeId(2)).is_some());
        }

        assert_eq!(one.compare(&other.digest()), (Vec::new(), Vec::new()));
    }

    #[test]
    fn an_old_record_does_not_replace_a_newer_one() {
        let mut one = node(0, 1);
        let mut other = node(1, 1);
        let old = one.select(&[NodeId(0)]);
        one.update("ready");
        exchange(&mut one, &mut other);

        assert!(other.merge(old).is_empty());
        assert_eq!(other.get(NodeId(0)).expect("it is known").state, "ready");
    }

    #[test]
    fn a_restarted_node_replaces_its_earlier_record() {
        let mut before = node(0, 1);
        let mut other = node(1, 1);
        for _ in 0..9 {
            before.update("busy");
        }
        exchange(&mut before, &mut other);

        exchange(&mut node(0, 2), &mut other);

        assert_eq!(other.get(NodeId(0)).expect("it is known").state, "started");
    }

    #[test]
    fn a_node_recovers_from_a_decreased_generation() {
        let mut before = node(0, 8);
        let mut other = node(1, 1);
        exchange(&mut before, &mut other);

        let mut after = node(0, 3);
        exchange(&mut after, &mut other); // it learns of generation 8
        assert_eq!(after.own().version, Version { generation: 9, change: 0 });

        exchange(&mut after, &mut other);
        assert_eq!(other.get(NodeId(0)).expect("it is known").version.generation, 9);
    }

    /// The number of rounds until a change of n1 reaches all nodes, if messages are lost with this
    /// probability.
    fn rounds_to_reach_all(nodes: usize, loss: Probability, stream: &mut Stream) -> u32 {
        // Only the record of n1 matters here: the others would spread in the same way.
        let mut all = vec![node(0, 1); nodes];
        all.last_mut().expect("n1").update("ready");

        for round in 1.. {
            for from in 0..nodes {
                let to = (from + 1 + stream.below(nodes as u64 - 1) as usize) % nodes;
                let is_digest_lost = stream.chance(loss);
                let is_reply_lost = stream.chance(loss);
                let is_last_message_lost = stream.chance(loss);
                if is_digest_lost || is_reply_lost {
                    continue;
                }

                let (newer, wanted) = all[to].compare(&all[from].digest());
                for record in newer {
                    all[from].put(record);
                }

                let requested = all[from].select(&wanted);
                if !is_last_message_lost {
                    for record in requested {
                        all[to].put(record);
                    }
                }
            }

            if all.iter().all(|records| records.own().state == "ready") {
                return round;
            }
        }
        unreachable!("rounds have no end")
    }

    #[test]
    fn a_change_reaches_all_nodes_despite_message_loss() {
        let loss = Probability::per_million(50_000);
        for nodes in [2, 10, 100, 1_000] {
            let counts = (1..=100).map(|seed| {
                let mut stream = Stream::new(seed, Purpose::Node, 0, 0);
                rounds_to_reach_all(nodes, loss, &mut stream)
            });
            let most = counts.max().expect("a hundred seeds");
            assert!(most <= rounds(nodes), "{nodes} nodes took {most} rounds");
        }
    }
}
