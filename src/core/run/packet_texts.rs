//! Removes secrets from the texts of packets, before any report can show them.
//!
//! The text of a packet quotes its first bytes. A segment may begin anywhere in a stream, also
//! within a password. So no packet keeps its bytes if it goes between the client and the server of
//! a database, which the notes of their sockets tell.

use elara_base::node::note::{NoteKind, SocketUse};
use elara_base::primitives::sorted::{SortedMap, SortedSet};
use elara_base::system::deployment::TCP_DATA;
use elara_base::trace::{Endpoint, Event, Fact};
use elara_base::words::payloads::{DatabaseProtocol, may_have_secret};

/// `texts` has the text of each message under the number of its sending. `nodes` is the size of
/// the cluster.
pub(crate) fn without_secrets(
    mut texts: SortedMap<u64, String>,
    trace: &[Event],
    nodes: usize,
) -> SortedMap<u64, String> {
    let links = database_links(trace, nodes);
    for event in trace {
        let Fact::Sent { from, to, kind: TCP_DATA, .. } = event.fact else { continue };
        let Some(text) = texts.get_mut(&event.number) else { continue };
        let Some((start, end)) = text.find('"').zip(text.rfind("...\"")) else { continue };

        let is_private = links.contains(&(from, to)) || links.contains(&(to, from));
        if start < end && (is_private || may_have_secret(&text.as_bytes()[start..end])) {
            text.replace_range(start + 1..end, "");
        }
    }
    texts
}

/// The client and the server of each connection to a database.
fn database_links(trace: &[Event], nodes: usize) -> SortedSet<(Endpoint, Endpoint)> {
    let mut starts: SortedMap<(u64, u8), Vec<u8>> = SortedMap::new();
    let mut links = SortedSet::new();
    for event in trace {
        let Fact::Note(note) = &event.fact else { continue };
        let NoteKind::Socket(socket, SocketUse::Wrote) = note.kind else { continue };

        let start = starts.entry((socket.connection, socket.end)).or_default();
        let room = DatabaseProtocol::START_MAX - start.len();
        start.extend(note.bytes.iter().take(room));
        if room > 0 && DatabaseProtocol::of_client(start).is_some() {
            links.extend(event.endpoint(nodes, |_| None).zip(Some(socket.peer.into())));
        }
    }
    links
}
