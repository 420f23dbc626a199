//! The neighbours that the workload `broadcast` suggests to each node. They do not restrict the
//! network.
//!
//! Source: Maelstrom's option `--topology`. The neighbours are listed in its order, because some
//! programs take the first one for their parent.

/// The names of the topologies; the first is the default.
pub const TOPOLOGIES: [&str; 7] = ["grid", "line", "total", "tree", "tree2", "tree3", "tree4"];

/// The neighbours of a node in a cluster of `size` nodes, by their indices.
///
/// # Panics
/// If the topology is not one of [`TOPOLOGIES`].
#[must_use]
pub fn neighbours(topology: &str, node: usize, size: usize) -> Vec<usize> {
    assert!(node < size, "the node is in the cluster");

    // In a tree with `width` children per node: the parent, and then the children.
    let tree = |width: usize| {
        let parent = node.checked_sub(1).map(|before| before / width);
        parent.into_iter().chain(node * width + 1..=node * width + width).collect()
    };

    let mut all: Vec<usize> = match topology {
        "grid" => {
            // The side of the smallest square that holds all nodes, row by row.
            let side = (size - 1).isqrt() + 1;
            let below = Some(node + side);
            let above = node.checked_sub(side);
            let right = (node % side < side - 1).then_some(node + 1);
            let left = node.checked_sub(1).filter(|left| left / side == node / side);
            [below, above, right, left].into_iter().flatten().collect()
        }
        "line" => node.checked_sub(1).into_iter().chain([node + 1]).collect(),
        "total" => (0..size).filter(|&other| other != node).collect(),
        "tree" | "tree2" => tree(2),
        "tree3" => tree(3),
        "tree4" => tree(4),
        other => panic!("there is no topology {other}"),
    };

    all.retain(|&other| other < size);
    all
}

#[cfg(test)]
mod tests {
    use super::*;

    fn all(topology: &str, size: usize) -> Vec<Vec<usize>> {
        (0..size).map(|node| neighbours(topology, node, size)).collect()
    }

    /// The grid is the one in the logs of real runs of Maelstrom.
    #[test]
    fn the_neighbours_are_in_the_order_of_maelstrom() {
        assert_eq!(all("grid", 5), [&[3, 1][..], &[4, 2, 0], &[1], &[0, 4], &[1, 3]]);
        assert_eq!(all("line", 3), [&[1][..], &[0, 2], &[1]]);
        assert_eq!(all("tree", 4), [&[1, 2][..], &[0, 3], &[0], &[1]]);
        assert_eq!(neighbours("tree4", 1, 25), [0, 5, 6, 7, 8]);
    }

    #[test]
    fn each_topology_is_symmetric_and_connected() {
        let cases =
            TOPOLOGIES.into_iter().flat_map(|topology| (1..30).map(move |size| (topology, size)));
        for (topology, size) in cases {
            let all = all(topology, size);
            for (node, neighbours) in all.iter().enumerate() {
                assert!(
                    neighbours.iter().all(|&other| other != node && all[other].contains(&node))
                );
                assert!(
                    node == 0 || neighbours.iter().any(|&other| other < node),
                    "{topology} {size}"
                );
            }
        }
    }
}
