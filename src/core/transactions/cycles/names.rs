//! A cycle's name follows from its edges alone, whichever search has found it.

use super::{Step, has_adjacent};
use crate::graph::DependencyKind;

/// The names of cycles: without an order, with the order of a process, with real time.
pub(super) const NAMES: [[&str; 3]; 5] = [
    ["G0", "G0-process", "G0-realtime"],
    ["G1c", "G1c-process", "G1c-realtime"],
    ["G-single", "G-single-process", "G-single-realtime"],
    ["G-nonadjacent", "G-nonadjacent-process", "G-nonadjacent-realtime"],
    ["G2-item", "G2-item-process", "G2-item-realtime"],
];

pub(super) fn name(steps: &[Step]) -> &'static str {
    let (kind, order) = name_index(steps);
    NAMES[kind][order]
}

/// The name to report if it is unknown which of these cycles exists. A level that forbids this name
/// forbids them all.
pub(crate) fn common_name<'s>(cycles: impl Iterator<Item = &'s [Step]>) -> &'static str {
    let mut kind = 0;
    let mut order = 0;
    for (cycle_kind, cycle_order) in cycles.map(name_index) {
        kind = kind.max(cycle_kind);
        order = order.max(cycle_order);
    }
    NAMES[kind][order]
}

/// The row and the column of a cycle's name in [`NAMES`].
fn name_index(steps: &[Step]) -> (usize, usize) {
    let count = |kind| steps.iter().filter(|step| step.kind == kind).count();
    let kind = match count(DependencyKind::ReadWrite) {
        0 if count(DependencyKind::WriteRead) == 0 => 0, // G0
        0 => 1,                                          // G1c
        1 => 2,                                          // G-single
        _ if !has_adjacent(steps) => 3,                  // G-nonadjacent
        _ => 4,                                          // G2-item
    };
    let order = match (count(DependencyKind::RealTime), count(DependencyKind::Process)) {
        (0, 0) => 0, // no suffix
        (0, _) => 1, // -process
        _ => 2,      // -realtime
    };
    (kind, order)
}

/// The name without its suffix.
pub(super) fn base_name(name: &'static str) -> &'static str {
    name.trim_end_matches("-process").trim_end_matches("-realtime")
}
