//! The log lines that an async service repeats, as it does when it retries in vain.

use elara_base::node::note::NoteKind;
use elara_base::primitives::ids::NodeId;
use elara_base::primitives::sorted::SortedMap;
use elara_base::primitives::time::Instant;
use elara_base::trace::{Event, Fact};
use elara_base::words::Words;
use elara_base::words::log_lines::masked;
use elara_run::report::RunReport;

/// Fewer lines than this are no repetition.
const REPEATS_MIN: usize = 5;

/// The groups of a node's lines until `end` that differ only in details such as ids and the names
/// of nodes. Each is in order. Empty unless the node is an async service.
pub(crate) fn repeated_lines<'a>(
    run: &RunReport,
    words: &Words<'a>,
    node: NodeId,
    end: Instant,
) -> Vec<Vec<&'a Event>> {
    if !run.overview.host().has_tasks {
        return Vec::new();
    }

    let mut groups: SortedMap<String, Vec<&Event>> = SortedMap::new();
    for &event in words.index().notes().iter().take_while(|event| event.at <= end) {
        if let Fact::Note(note) = &event.fact
            && note.kind == NoteKind::Log
            && event.node == Some(node)
        {
            groups.entry(masked(&note.text, &run.overview.cluster.names)).or_default().push(event);
        }
    }
    groups.into_values().filter(|lines| lines.len() >= REPEATS_MIN).collect()
}
