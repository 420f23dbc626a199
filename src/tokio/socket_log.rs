//! Records the reads, writes and closes of a process's TCP sockets, if the run keeps a trace.
//!
//! An explanation parses requests from these notes. Packets would not do: a connection within a
//! node has none, and they do not show when a program reads its data or closes its socket.

use std::io::{self, ErrorKind};
use std::sync::{Mutex, MutexGuard, OnceLock, PoisonError};

use elara_base::node::context::Machine;
use elara_base::node::note::{Note, NoteKind, SocketId, SocketUse};
use elara_tcp::address::IpHost;
use elara_tcp::connection::Connection;

/// The memory that the notes of one process may take.
const BYTES_MAX: usize = 64 << 20;

/// The log of one process. It is empty in a run without a trace, and then costs no lock.
#[derive(Default)]
pub(crate) struct SocketLog(OnceLock<Mutex<Recorder>>);

struct Recorder {
    host: IpHost,
    /// The notes of this turn.
    notes: Vec<Note>,
    /// The memory of all notes so far.
    bytes: usize,
}

impl SocketLog {
    /// Begins to record, if the log of this machine is read. The process has just started on it.
    pub fn start(&self, host: IpHost, machine: &Machine<'_>) {
        if machine.is_log_read() {
            self.0.get_or_init(|| Recorder { host, notes: Vec::new(), bytes: 0 }.into());
        }
    }

    fn recorder(&self) -> Option<MutexGuard<'_, Recorder>> {
        Some(self.0.get()?.lock().unwrap_or_else(PoisonError::into_inner))
    }

    /// Records one use of a socket. `bytes` is empty unless that is a write.
    pub fn record(&self, connection: &Connection, usage: SocketUse, bytes: &[u8]) {
        if let Some(mut recorder) = self.recorder() {
            recorder.record(connection, usage, bytes);
        }
    }

    /// Records the result of a read that has just been made.
    pub fn record_read(&self, connection: &Connection, result: &io::Result<usize>) {
        match result {
            // The buffer had no room.
            Ok(0) if connection.receiver.unread() > 0 => {}
            Ok(count) => self.record(connection, SocketUse::Read(*count), &[]),
            Err(error) if error.kind() == ErrorKind::WouldBlock => {}
            Err(_) => self.record(connection, SocketUse::Read(0), &[]),
        }
    }

    /// Passes the notes of this turn on to the trace.
    pub fn flush(&self, machine: &mut Machine<'_>) {
        if let Some(mut recorder) = self.recorder() {
            recorder.notes.drain(..).for_each(|note| machine.note_socket(note));
        }
    }
}

impl Recorder {
    fn record(&mut self, connection: &Connection, usage: SocketUse, bytes: &[u8]) {
        if (usage == SocketUse::Wrote && bytes.is_empty()) || self.bytes > BYTES_MAX {
            return;
        }

        let route = connection.route;
        let socket = SocketId {
            connection: connection.opener_number(),
            end: u8::from(route.from < route.to),
            peer: self.host.node_at(route.to.ip()).expect("a route leads to a node"),
        };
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
