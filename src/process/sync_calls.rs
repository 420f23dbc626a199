//! The system calls that make data durable, and the errors of the disk. The real files are never synced.

use std::fs;
use std::path::PathBuf;
use std::rc::Rc;

use elara_base::node::context::Machine;
use elara_base::node::disk::{DiskError, DiskResult, DiskTicket};
use nix::libc;

use crate::arch::{Syscall, sys};
use crate::calls::Next;
use crate::folder::FileNumber;
use crate::guest::{Guest, ThreadId, Wait};
use crate::process::Process;

/// `sync_file_range` is not among them: it flushes neither metadata nor the cache of the device.
pub(crate) const SYNC_CALLS: [i64; 5] =
    [sys::SYS_fsync, sys::SYS_fdatasync, sys::SYS_sync, sys::SYS_syncfs, sys::SYS_msync];

impl Guest {
    /// Emulates a sync. That of a file blocks one thread; that of a directory or of the whole disk blocks the node.
    pub fn sync_call(
        &mut self,
        thread_id: ThreadId,
        call: &Syscall,
        has_waited: bool,
        machine: &mut Machine<'_>,
    ) -> nix::Result<Next> {
        let process = Rc::clone(&self.threads[&thread_id].process);
        let kind = call.number;
        let file = match kind {
            sys::SYS_msync if call.args[2] as i32 & libc::MS_SYNC != 0 => {
                mapped_at(&process, call.args[0]).and_then(|path| self.file_at(&path))
            }
            sys::SYS_fsync | sys::SYS_fdatasync => {
                self.open_file(&process, call.args[0]).map(|(file, _)| file)
            }
            _ => None,
        };
        if let Some(file) = file {
            return Ok(self.sync_file(thread_id, call, (file, 0), machine));
        }
        if !has_waited {
            return Ok(self.wait(thread_id, call, Wait::AllBlocked, u64::MAX));
        }
        let synced = match kind {
            sys::SYS_sync | sys::SYS_syncfs => self.folder.sync_all(machine),
            sys::SYS_msync => Ok(()),
            _ => match self.entry_at(&process.name_of(call.args[0])) {
                Some((name, _)) => self.folder.sync_directory(machine, &name),
                None => Ok(()),
            },
        };
        self.clock.update(machine);
        match synced {
            Ok(()) => self.finish(thread_id, call, 0),
            Err(error) => Ok(self.fail(thread_id, call, error)),
        }
    }

    /// Blocks a thread until a file is synced. Its call then returns `result`.
    pub fn sync_file(
        &mut self,
        thread_id: ThreadId,
        call: &Syscall,
        (file, result): (FileNumber, i64),
        machine: &mut Machine<'_>,
    ) -> Next {
        match self.folder.start_sync(machine, file) {
            Ok(ticket) => self.wait(thread_id, call, Wait::Sync(ticket, result), u64::MAX),
            Err(error) => self.fail(thread_id, call, error),
        }
    }

    /// Ends the call of the thread that waits for this sync.
    pub fn end_sync(&mut self, ticket: DiskTicket, synced: DiskResult) {
        let waiting = self.threads.iter().find_map(|(&thread_id, thread)| match thread.wait {
            Wait::Sync(awaited, result) if awaited == ticket => {
                Some((thread_id, thread.call?, result))
            }
            _ => None,
        });
        let Some((thread_id, call, result)) = waiting else { return };
        if let Err(error) = synced {
            self.fail(thread_id, &call, error);
        } else {
            self.disk_errors.on_sync(self.clock.now());
            self.release(thread_id, Some(result));
        }
    }

    /// Reports a fault of the disk to a thread.
    pub fn fail(&mut self, thread_id: ThreadId, call: &Syscall, error: DiskError) -> Next {
        let (until, code) = self.disk_errors.on_error(self.clock.now(), error);
        self.wait(thread_id, call, Wait::Error(code), until)
    }
}

/// The file that a process has mapped at an address.
fn mapped_at(process: &Process, address: u64) -> Option<PathBuf> {
    let maps = fs::read_to_string(format!("/proc/{}/maps", process.id)).ok()?;
    maps.lines().find_map(|line| {
        let mut bounds = line.split(['-', ' ']).map(|it| u64::from_str_radix(it, 16).ok());
        let (range, path) = (bounds.next()??..bounds.next()??, &line[line.find('/')?..]);
        range.contains(&address).then(|| PathBuf::from(path))
    })
}
