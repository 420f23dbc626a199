//! Records the reads, writes and closes of a process's TCP sockets, if the run keeps a trace.
//!
//! An explanation parses requests from these notes. Packets would not do: a connection within a
//! node has none, and they do not show when a program reads its data or closes its socket.

use elara_base::node::context::Machine;
use elara_base::node::note::{Note, NoteKind, SocketId, SocketUse};

use crate::address::IpHost;
use crate::connection::Connection;

/// The memory that the notes of one process may take.
const BYTES_MAX: usize = 64 << 20;

/// The notes of one process.
#[derive(Debug)]
pub struct SocketNotes {
    host: IpHost,
    /// The notes of this turn.
    notes: Vec<Note>,
    /// The memory of all notes so far.
    bytes: usize,
}

impl SocketNotes {
    /// Those of a process that has just started on this machine; `None` if its log is not read.
    #[must_use]
    pub fn of(host: IpHost, machine: &Machine<'_>) -> Option<Self> {
        machine.is_log_read().then_some(Self { host, notes: Vec::new(), bytes: 0 })
    }

    /// Passes the notes of this turn on to the trace. Its packets must have been sent.
    pub fn flush(&mut self, machine: &mut Machine<'_>) {
        self.notes.drain(..).for_each(|note| machine.note_socket(note));
    }

    /// Records one use of a socket. `bytes` is empty unless that is a write.
    pub fn record(&mut self, connection: &Connection, usage: SocketUse, bytes: &[u8]) {
        if (usage == SocketUse::Wrote && bytes.is_empty()) || self.bytes > BYTES_MAX {
            return;
        }

        let route = connection.route;
        // A program may try any address.
        let Some(peer) = self.host.node_at(route.to.ip()) else { return };
        let end = u8::from(route.from < route.to);
        let socket = SocketId { connection: connection.opener_number(), end, peer };
        self.bytes += size_of::<Note>() + bytes.len();
        if self.bytes > BYTES_MAX {
            return self
                .notes
                .push(Note::default().kind(NoteKind::Socket(socket, SocketUse::Overflow)));
        }

        // Consecutive writes share a note, and so do consecutive reads.
        if let Some(Note { kind: NoteKind::Socket(last, earlier), bytes: written, .. }) =
            self.notes.last_mut()
            && *last == socket
        {
            match (earlier, usage) {
                (SocketUse::Wrote, SocketUse::Wrote) => return written.extend(bytes),
                (SocketUse::Read(total @ 1..), SocketUse::Read(count @ 1..)) => {
                    return *total += count;
                }
                _ => {}
            }
        }
        let kind = NoteKind::Socket(socket, usage);
        self.notes.push(Note { kind, bytes: bytes.to_vec(), ..Note::default() });
    }
}
