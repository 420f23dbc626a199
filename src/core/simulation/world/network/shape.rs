//! Computes the links that a partition affects.
//!
//! A partition of named regions also affects the clients near them. Partitions that are drawn node
//! by node (random sides, bridge, ring) do not affect clients: a client that reaches both sides
//! makes a split brain visible.

use elara_base::primitives::ids::NodeId;
use elara_base::primitives::random::Stream;
use elara_base::trace::{Endpoint, LinkSet};

use crate::world::cluster::Topology;
use crate::world::fault::{ConcreteFault, LinkFault, MessageFault, PartitionShape, Target};
use crate::world::network::endpoints::Endpoints;

/// Makes the random choices of a partition: for example, `RandomSides` may become the sides
/// `n1, n3` and `n2`. An empty list of pairs cuts nothing.
pub fn draw_shape(
    shape: &PartitionShape,
    cluster: &Topology,
    stream: &mut Stream,
) -> PartitionShape {
    let mut nodes = cluster.link_ends();
    match shape {
        PartitionShape::RandomSides | PartitionShape::RandomShape if nodes.len() < 2 => {
            PartitionShape::Pairs(Vec::new())
        }
        PartitionShape::RandomShape => {
            stream.shuffle(&mut nodes);
            // Jepsen's shapes are equally likely: one node, less than a third, a ring, or half.
            let size = match stream.below(4) {
                0 => 1,
                1 => ((nodes.len() - 1) / 3).max(1),
                2 if nodes.len() >= 3 => return PartitionShape::Pairs(ring_majority(&nodes)),
                _ => nodes.len() / 2,
            };
            two_sides(nodes, size)
        }
        PartitionShape::RandomSides => {
            // All sizes from 1 to n - 1 are equally likely.
            stream.shuffle(&mut nodes);
            let size = 1 + stream.below(nodes.len() as u64 - 1) as usize;
            two_sides(nodes, size)
        }
        PartitionShape::Bridge(target) => {
            // The bridge is on neither side, so it reaches both.
            let bridge = target.nodes(cluster).expect("roles were replaced by nodes");
            nodes.retain(|node| !bridge.contains(node));
            stream.shuffle(&mut nodes);
            let half = nodes.len() / 2;
            two_sides(nodes, half)
        }
        PartitionShape::RingMajority => {
            stream.shuffle(&mut nodes);
            PartitionShape::Pairs(ring_majority(&nodes))
        }
        PartitionShape::Sides(_)
        | PartitionShape::Isolate(_)
        | PartitionShape::OneWay(..)
        | PartitionShape::Pairs(_) => shape.clone(),
    }
}

/// Two sides: the first `size` nodes, and the others. The side with the lowest node comes first.
fn two_sides(mut nodes: Vec<NodeId>, size: usize) -> PartitionShape {
    let mut sides = [nodes.split_off(size), nodes];
    for side in &mut sides {
        side.sort_unstable();
    }
    sides.sort_unstable();
    PartitionShape::Sides(sides.iter().map(|side| Target::of(side)).collect())
}

/// The links that a partition of this shape affects.
///
/// # Panics
/// If the shape still has random parts; see [`draw_shape`].
pub fn partition_links(endpoints: &Endpoints, shape: &PartitionShape) -> LinkSet {
    let mut links = LinkSet::empty(endpoints.len());
    match shape {
        PartitionShape::Sides(sides) => {
            let sides: Vec<Vec<Endpoint>> =
                sides.iter().map(|side| endpoints.resolve(side)).collect();
            for (index, side) in sides.iter().enumerate() {
                for other in &sides[index + 1..] {
                    links.insert_between(side, other);
                }
            }
        }
        PartitionShape::Isolate(target) => {
            let inside = endpoints.resolve(target);
            let outside: Vec<Endpoint> =
                endpoints.all().filter(|end| inside.binary_search(end).is_err()).collect();
            links.insert_between(&inside, &outside);
        }
        PartitionShape::OneWay(from, to) => {
            links.insert_all(&endpoints.resolve(from), &endpoints.resolve(to));
        }
        PartitionShape::Pairs(pairs) => {
            for &(one, other) in pairs {
                links.insert_between(&[Endpoint(one.0)], &[Endpoint(other.0)]);
            }
        }
        PartitionShape::RandomSides
        | PartitionShape::Bridge(_)
        | PartitionShape::RingMajority
        | PartitionShape::RandomShape => {
            unreachable!("{shape:?} is drawn when the partition begins")
        }
    }
    links
}

/// The links that a link fault changes.
pub fn fault_links(endpoints: &Endpoints, fault: &LinkFault) -> LinkSet {
    let mut links = LinkSet::empty(endpoints.len());
    let from = endpoints.resolve(&fault.from);
    let to = endpoints.resolve(&fault.to);
    if fault.both_ways {
        links.insert_between(&from, &to);
    } else {
        links.insert_all(&from, &to);
    }
    links
}

impl ConcreteFault {
    /// The links between nodes on which this fault lets no message pass while it is active. For the
    /// state of the network, which other faults affect too, ask `Health`.
    ///
    /// # Panics
    /// Unless its targets are resolved, as they are in the report of a run.
    #[must_use]
    pub fn severed_links(&self, cluster: &Topology) -> LinkSet {
        let endpoints = Endpoints::new(cluster, &[]);
        match self {
            Self::Partition(partition) if self.traits().severs_links() => {
                partition_links(&endpoints, &partition.shape)
            }
            Self::Link(link) if self.traits().severs_links() => fault_links(&endpoints, link),
            _ => LinkSet::empty(endpoints.len()),
        }
    }
}

/// The links whose messages this fault counts.
pub fn counted_links(endpoints: &Endpoints, fault: &MessageFault) -> LinkSet {
    let mut links = LinkSet::empty(endpoints.len());
    links.insert_all(&endpoints.resolve(&fault.from), &endpoints.resolve(&fault.to));
    links
}

/// The pairs to cut so that each node reaches only its nearest neighbours on the ring: just enough
/// for a majority that includes the node. No two nodes reach the same set.
///
/// In a ring of three, all nodes are neighbours. So one pair is cut: two nodes reach different
/// pairs, and one reaches all. Smaller clusters have no such partition, and nothing is cut.
fn ring_majority(ring: &[NodeId]) -> Vec<(NodeId, NodeId)> {
    let size = ring.len();
    if size == 3 {
        return vec![(ring[0], ring[2])];
    }

    let majority = size / 2 + 1;
    // The number of neighbours that a node reaches in each direction.
    let reach = (majority - 1).div_ceil(2);

    let mut pairs = Vec::new();
    for (index, &node) in ring.iter().enumerate() {
        for (distance, &other) in ring[index..].iter().enumerate() {
            if distance.min(size - distance) > reach {
                pairs.push((node.min(other), node.max(other)));
            }
        }
    }
    pairs.sort_unstable();
    pairs
}

#[cfg(test)]
mod tests {
    use elara_base::primitives::ids::NodeId;
    use elara_base::primitives::random::Purpose;

    use super::*;
    use crate::world::cluster::{Region, Topology};
    use crate::world::fault::{LinkChange, Target};
    use crate::world::network::endpoints::ClientLocation;

    /// Nodes 0 to 2 are in the east, 3 and 4 in the west; client 5 is in the east, 6 in the west, 7
    /// in no region.
    fn coasts() -> Endpoints {
        let ids = |range: std::ops::Range<u32>| range.map(NodeId).collect();
        let cluster = Topology {
            kinds: Vec::new(),
            regions: vec![
                Region { name: "east".into(), nodes: ids(0..3) },
                Region { name: "west".into(), nodes: ids(3..5) },
            ],
            ..Topology::of_size(5)
        };
        let client = |region| ClientLocation { region, stream_name: 0 };
        Endpoints::new(&cluster, &[client(Some(0)), client(Some(1)), client(None)])
    }

    fn of_size(size: usize) -> Endpoints {
        let client = ClientLocation { region: None, stream_name: 0 };
        Endpoints::new(&Topology::of_size(size), &[client])
    }

    fn cut(endpoints: &Endpoints, shape: &PartitionShape, stream_id: u64) -> LinkSet {
        let mut stream = Stream::new(1, Purpose::Fault, stream_id, 0);
        let cluster = Topology::of_size(endpoints.nodes().count());
        partition_links(endpoints, &draw_shape(shape, &cluster, &mut stream))
    }

    fn listed(links: &LinkSet) -> Vec<(u32, u32)> {
        links.iter().map(|(from, to)| (from.0, to.0)).collect()
    }

    fn node(number: u32) -> Target {
        Target::Node(NodeId(number))
    }

    fn is_symmetric(links: &LinkSet) -> bool {
        links.iter().all(|(from, to)| links.contains(to, from))
    }

    /// The nodes that a node still reaches, including itself.
    fn reached(endpoints: &Endpoints, links: &LinkSet, from: Endpoint) -> Vec<Endpoint> {
        endpoints.nodes().filter(|&to| !links.contains(from, to)).collect()
    }

    #[test]
    fn regions_are_separated_with_their_clients() {
        let links =
            cut(&coasts(), &PartitionShape::Sides(vec![Target::Region(0), Target::Region(1)]), 0);

        // 4 endpoints in the east, 3 in the west, both directions; client 7 reaches everybody.
        assert_eq!(links.len(), 2 * 4 * 3);
        assert!(is_symmetric(&links));
        assert!(
            links.contains(Endpoint(5), Endpoint(4)) && links.contains(Endpoint(4), Endpoint(5))
        );
        assert!(!links.contains(Endpoint(5), Endpoint(0)));
        assert!(links.iter().all(|(from, to)| from != Endpoint(7) && to != Endpoint(7)));
    }

    #[test]
    fn a_partition_of_listed_nodes_does_not_affect_clients() {
        let east = Target::List(vec![node(0), node(1), node(2), node(0)]);
        let links = cut(&coasts(), &PartitionShape::Sides(vec![east, node(3)]), 0);
        assert_eq!(listed(&links), [(0, 3), (1, 3), (2, 3), (3, 0), (3, 1), (3, 2)]);
    }

    #[test]
    fn an_isolated_node_reaches_neither_nodes_nor_clients() {
        let links = cut(&coasts(), &PartitionShape::Isolate(node(2)), 0);
        assert_eq!(links.len(), 2 * 7);
        assert!(links.iter().all(|(from, to)| from == Endpoint(2) || to == Endpoint(2)));
    }

    #[test]
    fn a_one_way_partition_leaves_the_other_direction_open() {
        let links = cut(
            &coasts(),
            &PartitionShape::OneWay(node(0), Target::List(vec![node(1), node(0)])),
            0,
        );
        assert_eq!(listed(&links), [(0, 1)]);
    }

    #[test]
    fn random_sides_are_never_empty() {
        let endpoints = of_size(5);
        let mut sizes = [0; 6];
        for stream_id in 0..1_000 {
            let links = cut(&endpoints, &PartitionShape::RandomSides, stream_id);
            let side = reached(&endpoints, &links, Endpoint(0));
            sizes[side.len()] += 1;
            for &member in &side {
                assert_eq!(reached(&endpoints, &links, member), side);
            }
            assert_eq!(links.len(), 2 * side.len() * (5 - side.len()));
        }

        assert_eq!((sizes[0], sizes[5]), (0, 0));
        assert!(sizes[1..5].iter().all(|&count| count > 100), "{sizes:?}");
    }

    #[test]
    fn only_the_bridge_reaches_both_halves() {
        let endpoints = of_size(5);
        for bridge in [Endpoint(1), Endpoint(4)] {
            let links = cut(&endpoints, &PartitionShape::Bridge(node(bridge.0)), 3);
            assert_eq!(reached(&endpoints, &links, bridge).len(), 5);
            for other in endpoints.nodes().filter(|&other| other != bridge) {
                // Itself, one more node of its half, and the bridge.
                assert_eq!(reached(&endpoints, &links, other).len(), 3);
            }
            assert!(is_symmetric(&links));
        }
    }

    #[test]
    fn on_the_ring_each_node_reaches_a_different_majority() {
        for size in 3..30 {
            let endpoints = of_size(size);
            let links = cut(&endpoints, &PartitionShape::RingMajority, size as u64);
            assert!(is_symmetric(&links));

            let mut sets: Vec<Vec<Endpoint>> =
                endpoints.nodes().map(|node| reached(&endpoints, &links, node)).collect();
            assert!(sets.iter().all(|set| set.len() > size / 2), "{size} nodes: {sets:?}");
            sets.sort_unstable();
            sets.dedup();
            assert_eq!(sets.len(), size, "{size} nodes: {sets:?}");
        }
    }

    #[test]
    fn small_clusters_have_no_random_partitions() {
        for size in 0..2 {
            for shape in [PartitionShape::RandomSides, PartitionShape::RingMajority] {
                assert!(cut(&of_size(size), &shape, 0).is_empty());
            }
        }
        assert!(cut(&of_size(2), &PartitionShape::RingMajority, 0).is_empty());
    }

    #[test]
    fn only_the_given_pairs_are_cut() {
        let links = cut(&coasts(), &PartitionShape::Pairs(vec![(NodeId(0), NodeId(4))]), 0);
        assert_eq!(listed(&links), [(0, 4), (4, 0)]);
    }

    #[test]
    fn random_shapes_depend_only_on_the_stream() {
        let endpoints = of_size(7);
        for shape in [
            PartitionShape::RandomSides,
            PartitionShape::RingMajority,
            PartitionShape::Bridge(node(0)),
        ] {
            assert_eq!(cut(&endpoints, &shape, 5), cut(&endpoints, &shape, 5));
            let differs =
                |stream_id| cut(&endpoints, &shape, stream_id) != cut(&endpoints, &shape, 5);
            assert!((0..20).any(differs));
        }
    }

    #[test]
    fn a_link_fault_affects_one_direction_unless_both_are_requested() {
        let mut fault = LinkFault {
            from: node(0),
            to: Target::Region(1),
            both_ways: false,
            change: LinkChange::default(),
        };
        let links = fault_links(&coasts(), &fault);
        assert_eq!(listed(&links), [(0, 3), (0, 4), (0, 6)]);

        fault.both_ways = true;
        let links = fault_links(&coasts(), &fault);
        assert_eq!(listed(&links), [(0, 3), (0, 4), (0, 6), (3, 0), (4, 0), (6, 0)]);
    }
}
