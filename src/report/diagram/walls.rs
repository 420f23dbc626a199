//! Partitions: walls between the lanes of nodes that cannot reach each other.

use crate::scene::{Scene, SceneFault};

/// A wall in the picture: its position, and the time of the partition.
#[derive(Debug)]
pub(super) struct Wall {
    pub x: i32,
    pub from: u64,
    pub to: u64,
    pub text: String,
}

/// The side of a partition that a lane is on; `None` for clients, and for nodes that reach all sides.
fn side(partition: &SceneFault, lane: usize) -> Option<usize> {
    partition.sides.iter().position(|side| side.iter().any(|node| node.index() == lane))
}

pub(super) fn separates(fault: &SceneFault, one: usize, other: usize) -> bool {
    side(fault, one).zip(side(fault, other)).is_some_and(|(one, other)| one != other)
}

/// Puts the nodes of each side of the first partition next to each other.
pub(super) fn sort_by_side(scene: &Scene, nodes: &mut [usize]) {
    if let Some(first) = scene.faults.iter().find(|fault| !fault.sides.is_empty()) {
        nodes.sort_by_key(|&node| side(first, node).unwrap_or(usize::MAX));
    }
}

/// The walls between neighbouring lanes.
pub(super) fn walls(
    scene: &Scene,
    lanes: &[usize],
    (first, lane_distance): (i32, i32),
) -> Vec<Wall> {
    let mut walls = Vec::new();
    for fault in &scene.faults {
        for (column, pair) in (0..).zip(lanes.windows(2)) {
            if separates(fault, pair[0], pair[1]) {
                let x = first + lane_distance * column + lane_distance / 2;
                walls.push(Wall {
                    x,
                    from: fault.from_ns,
                    to: fault.to_ns,
                    text: fault.text.clone(),
                });
            }
        }
    }
    walls
}
