//! The state of each node at each event of a scene or frame of an animation, as a list of changes.

use elara_base::primitives::ids::NodeId;
use elara_base::primitives::printable::printable_line;
use elara_base::primitives::sorted::SortedMap;
use elara_base::trace::Fact;
use elara_base::words::Words;
use elara_run::report::RunReport;
use elara_run::state::{fields, readable};
use elara_simulation::outcome::NodeSnapshot;
use serde::Serialize;

use crate::animation::AnimationFrame;

/// The maximal number of characters of a value.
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

/// A moment at which the states are shown.
struct Sample {
    /// Its number in a [`StateChange`].
    id: u64,
    /// The number of events that have happened.
    events: usize,
    /// A handler that ends after this time, because it waits for its disk, has changed nothing yet.
    ns: u64,
}

/// The changes of the nodes' states from each of these events to the next. Each item is the id for
/// its `StateChange`, and the number of an event.
pub(super) fn until_events(
    run: &RunReport,
    words: &Words<'_>,
    ids_and_events: impl Iterator<Item = (u64, u64)>,
) -> Vec<StateChange> {
    let sample = |(id, event): (u64, u64)| Sample {
        id,
        events: run.recording.events_before(event + 1).len(),
        ns: u64::MAX,
    };
    changes(run, words, ids_and_events.map(sample).collect())
}

/// The changes of the nodes' states from frame to frame, with the frame's index as their id.
pub(crate) fn of_frames(
    run: &RunReport,
    words: &Words<'_>,
    frames: &[AnimationFrame],
) -> Vec<StateChange> {
    let samples =
        (0..).zip(frames).map(|(id, &AnimationFrame { events, ns, .. })| Sample { id, events, ns });
    changes(run, words, samples.collect())
}

/// Goes through the trace, and at each sample lists the fields that differ from the sample before.
fn changes(run: &RunReport, words: &Words<'_>, samples: Vec<Sample>) -> Vec<StateChange> {
    let mut snapshots = run.recording.snapshots.iter().peekable();
    // For each node, its states since the last sample. `None`: it has stopped.
    let mut pending: SortedMap<NodeId, Vec<Option<&NodeSnapshot>>> = SortedMap::new();
    let mut last_fields: SortedMap<NodeId, SortedMap<String, String>> = SortedMap::new();
    let mut changes = Vec::new();
    let mut seen = 0;

    for sample in samples {
        for event in run.recording.trace.iter().take(sample.events).skip(seen) {
            if matches!(event.fact, Fact::Stopped(_))
                && let Some(node) = event.node
            {
                pending.insert(node, vec![None]);
            }
            while let Some(snapshot) = snapshots.next_if(|next| next.after <= event.number) {
                pending.entry(snapshot.node).or_default().push(Some(snapshot));
            }
        }
        seen = sample.events;

        for (&node, states) in &mut pending {
            // Take the latest state whose handler has ended by now. Later ones stay pending.
            let reached = states.partition_point(|state| {
                state.is_none_or(|state| state.at.as_nanos() <= sample.ns)
            });
            let Some(snapshot) = states.drain(..reached).next_back() else { continue };

            let new = snapshot.map(|snapshot| fields_of(snapshot, words)).unwrap_or_default();
            let mut old =
                last_fields.insert(node, new.iter().cloned().collect()).unwrap_or_default();

            // The paths that remain in `old` afterwards are gone.
            let mut fields = Vec::new();
            for (path, value) in new {
                if old.remove(&path).as_ref() != Some(&value) {
                    fields.push((path, Some(printable_line(&value, VALUE_MAX))));
                }
            }
            fields.extend(old.into_iter().map(|(path, _)| (path, None)));
            if !fields.is_empty() {
                changes.push(StateChange { event: sample.id, lane: node.index(), fields });
            }
        }
    }
    changes
}

/// The paths and values of a node's state, and then its variables that have other names.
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
