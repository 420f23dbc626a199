//! The state of each node at each event of a scene, as the changes since the event before.

use elara_base::primitives::ids::NodeId;
use elara_base::primitives::printable::printable_line;
use elara_base::primitives::sorted::SortedMap;
use elara_base::words::Words;
use elara_run::report::{Fact, NodeSnapshot, RunReport};
use elara_run::state::{fields, readable};
use serde::Serialize;

use crate::scene::SceneEvent;

/// The number of characters of a value.
const VALUE_MAX: usize = 400;

/// The fields of a node that have changed at an event.
#[derive(Clone, Debug, Serialize)]
pub struct StateChange {
    /// The number of the event.
    pub event: u64,
    /// The lane of the node.
    pub lane: usize,
    /// Each path with its new value; `None` if it is gone. A node that is down has no fields.
    pub fields: Vec<(String, Option<String>)>,
}

pub(super) fn changes(
    run: &RunReport,
    words: &Words<'_>,
    shown: &[SceneEvent],
) -> Vec<StateChange> {
    let recording = &run.recording;
    let mut snapshots = recording.snapshots.iter().peekable();
    let mut shown = shown.iter().map(SceneEvent::number).peekable();
    let mut latest: SortedMap<NodeId, Option<&NodeSnapshot>> = SortedMap::new();
    let mut known: SortedMap<NodeId, SortedMap<String, String>> = SortedMap::new();
    let mut changes = Vec::new();
    for event in &recording.trace {
        if let (Fact::Stopped(_), Some(node)) = (&event.fact, event.node) {
            latest.insert(node, None);
        }
        while let Some(snapshot) = snapshots.next_if(|snapshot| snapshot.after <= event.number) {
            latest.insert(snapshot.node, Some(snapshot));
        }
        if shown.next_if_eq(&event.number).is_none() {
            continue;
        }
        for (node, snapshot) in std::mem::take(&mut latest) {
            let new = snapshot.map(|snapshot| fields_of(snapshot, words)).unwrap_or_default();
            let mut old = known.insert(node, new.iter().cloned().collect()).unwrap_or_default();
            let changed =
                new.into_iter().filter(|(path, value)| old.remove(path).as_ref() != Some(value));
            let mut fields: Vec<_> = changed
                .map(|(path, value)| (path, Some(printable_line(&value, VALUE_MAX))))
                .collect();
            fields.extend(old.into_iter().map(|(path, _)| (path, None)));
            if !fields.is_empty() {
                changes.push(StateChange { event: event.number, lane: node.index(), fields });
            }
        }
    }
    changes
}

fn fields_of(snapshot: &NodeSnapshot, words: &Words<'_>) -> Vec<(String, String)> {
    let mut all =
        snapshot.state.as_deref().map(|state| fields(&readable(state, words))).unwrap_or_default();
    for (name, items) in &snapshot.variables {
        if all.iter().all(|(path, _)| path != name) {
            let items: Vec<String> = items.iter().map(|item| words.resolve(item)).collect();
            all.push(((*name).to_owned(), items.join(", ")));
        }
    }
    all
}
