//! The [`SocketNotes`] of a process, which its sockets share between threads.

use std::io::{self, ErrorKind};
use std::sync::{Mutex, MutexGuard, OnceLock, PoisonError};

use elara_base::node::context::Machine;
use elara_base::node::note::SocketUse;
use elara_tcp::address::IpHost;
use elara_tcp::connection::Connection;
use elara_tcp::notes::SocketNotes;

/// The log of one process. It is empty in a run without a trace, and then costs no lock.
#[derive(Default)]
pub(crate) struct SocketLog(OnceLock<Mutex<SocketNotes>>);

impl SocketLog {
    /// Begins to record, if the log of this machine is read. The process has just started on it.
    pub fn start(&self, host: IpHost, machine: &Machine<'_>) {
        if let Some(notes) = SocketNotes::of(host, machine) {
            self.0.get_or_init(|| notes.into());
        }
    }

    fn recorder(&self) -> Option<MutexGuard<'_, SocketNotes>> {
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
            recorder.flush(machine);
        }
    }
}
