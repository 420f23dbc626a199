//! The latest claims of nodes. A reader who skips a part of a run needs these claims to know the
//! state of the nodes after it.

use std::mem::discriminant;

use crate::claim::Claim;
use crate::node::note::NoteKind;
use crate::primitives::ids::{GroupId, NodeId};
use crate::primitives::sorted::{SortedMap, sort_by_key};
use crate::trace::{Event, Fact};

/// Sums up the state of the nodes after these events, for a reader who skips them. It returns each
/// replica's last claim of each kind (its role, its commit index ...), and each node's last note
/// about each other node, in trace order. Those from before a node's last stop are left out.
#[must_use]
pub fn latest_claims(events: &[Event]) -> Vec<&Event> {
    let mut claims: SortedMap<(NodeId, GroupId), Vec<&Event>> = SortedMap::new();
    let mut notes: SortedMap<(NodeId, NodeId), &Event> = SortedMap::new();

    for event in events {
        let Some(node) = event.node else { continue };
        match &event.fact {
            Fact::Claimed(claim) => {
                let latest = claims.entry((node, event.group)).or_default();
                latest.retain(|earlier| {
                    !earlier.claim().is_some_and(|(_, old)| are_of_one_kind(old, claim))
                });
                latest.push(event);
            }
            Fact::Note(note) => {
                if let NoteKind::Knows(other) = note.kind {
                    notes.insert((node, other), event);
                }
            }
            Fact::Stopped(_) => {
                claims.retain(|(author, _), _| *author != node);
                notes.retain(|(author, _), _| *author != node);
            }
            _ => {}
        }
    }

    let mut all: Vec<&Event> = claims.into_values().flatten().chain(notes.into_values()).collect();
    sort_by_key(&mut all, |event| event.number);
    all
}

/// Whether two claims are of the same variant. Custom claims and gauges also need the same name.
fn are_of_one_kind(one: &Claim, other: &Claim) -> bool {
    match (one, other) {
        (Claim::Custom { name: one, .. }, Claim::Custom { name: other, .. })
        | (Claim::Gauge { resource: one, .. }, Claim::Gauge { resource: other, .. }) => {
            one == other
        }
        _ => discriminant(one) == discriminant(other),
    }
}
