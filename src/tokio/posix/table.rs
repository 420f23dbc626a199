//! The descriptors of a process, and the epoll of its runtime. Source: epoll(7).
//!
//! tokio asks for edge-triggered events. The network notes the descriptors of each socket whose
//! state has changed, so `epoll_wait` costs nothing for idle ones.

use std::collections::BTreeMap;
use std::future::poll_fn;
use std::io::{ErrorKind, Result};
use std::sync::{Arc, Weak};
use std::task::Poll;
use std::time::Duration;

use elara_sandbox::Escape;
use elara_sandbox::posix::{Fd, new_descriptor, new_runtime_descriptor, refuse};

use super::socket::{Socket, block_on};
use super::{os_error, process, unserved};
use crate::fs::open_file::OpenFile;
use crate::process::Process;

/// These events are reported even if nobody has asked for them.
const ALWAYS: u32 = (libc::EPOLLERR | libc::EPOLLHUP) as u32;

/// The thing that a descriptor and its duplicates refer to.
#[derive(Clone)]
pub(super) enum Object {
    Socket(Arc<Socket>),
    File(Arc<OpenFile>),
}

impl Object {
    pub fn socket(self) -> Result<Arc<Socket>> {
        match self {
            Self::Socket(socket) => Ok(socket),
            Self::File(_) => Err(os_error(libc::ENOTSOCK)),
        }
    }

    pub fn file(self) -> Result<Arc<OpenFile>> {
        match self {
            Self::File(file) => Ok(file),
            Self::Socket(_) => Err(ErrorKind::NotSeekable.into()),
        }
    }
}

struct Entry {
    object: Object,
    /// The events that the runtime has asked for, and the token with which they are reported.
    registration: Option<(u32, u64)>,
}

#[derive(Default)]
pub(crate) struct Table {
    entries: BTreeMap<Fd, Entry>,
    /// The descriptors of the runtime itself.
    of_runtime: Vec<Fd>,
    /// Whether the runtime was woken since it has last looked for events.
    pub is_unparked: bool,
    /// The files that hold a lock of flock(2), and whether it is exclusive.
    locks: Vec<(Weak<OpenFile>, bool)>,
}

impl Table {
    pub(super) fn open_for_runtime(&mut self) -> Fd {
        let fd = new_runtime_descriptor();
        self.of_runtime.push(fd);
        fd
    }

    fn entry(&mut self, fd: Fd) -> Result<&mut Entry> {
        self.entries.get_mut(&fd).ok_or_else(|| refuse(Escape::ForeignDescriptor))
    }
}

pub(super) fn insert(object: Object) -> Fd {
    let fd = new_descriptor();
    insert_at(fd, object);
    fd
}

pub(super) fn insert_at(fd: Fd, object: Object) {
    process().table().entries.insert(fd, Entry { object, registration: None });
}

pub(super) fn get(fd: Fd) -> Result<Object> {
    let process = process();
    if process.has_exited() {
        process.stop_thread();
    }
    Ok(process.table().entry(fd)?.object.clone())
}

/// A descriptor of another process is ignored. It may be the old value of a static.
pub(super) fn close(fd: Fd) {
    let entry = process().table().entries.remove(&fd);
    if let Some(Entry { object: Object::Socket(socket), registration: Some(_) }) = entry {
        socket.watch(fd, false);
    }
}

/// Adds a socket to the epoll of the runtime, changes its registration, or removes it.
pub(super) fn register(fd: Fd, registration: Option<(u32, u64)>) -> Result<()> {
    let process = process();
    let mut table = process.table();
    let entry = table.entry(fd)?;
    let Object::Socket(socket) = &entry.object else {
        return Err(ErrorKind::PermissionDenied.into());
    };
    if registration.is_some() {
        socket.prepare_for_events()?;
    }
    socket.watch(fd, registration.is_some());
    entry.registration = registration;
    Ok(())
}

/// Reports the events of up to `count` sockets that have changed. Returns whether the runtime has
/// something to do.
pub(super) fn take_events(
    process: &Process,
    count: usize,
    report: &mut dyn FnMut(u32, u64),
) -> bool {
    let mut table = process.table();
    let mut reported = 0;
    while reported < count {
        let Some(fd) = process.network().take_changed_descriptor() else { break };
        if let Some(Entry { object: Object::Socket(socket), registration: Some((asked, token)) }) =
            table.entries.get(&fd)
        {
            let events = socket.events() & (asked | ALWAYS);
            if events != 0 {
                report(events, *token);
                reported += 1;
            }
        }
    }
    std::mem::take(&mut table.is_unparked) || reported > 0
}

/// Notes a write to the eventfd of a runtime, such as for a timer that blocking work has set.
pub(super) fn unpark(process: &Process, fd: Fd) {
    let mut table = process.table();
    table.is_unparked |= table.of_runtime.contains(&fd);
}

/// Waits until one of the descriptors has an event of interest, and returns the events of each.
/// Those of poll(2) have the same bits as those of epoll.
pub(super) fn poll(interests: &[(Fd, u32)], timeout: Option<Duration>) -> Result<Vec<u32>> {
    let objects = interests.iter().map(|&(fd, asked)| Ok((get(fd)?, asked)));
    let objects = objects.collect::<Result<Vec<_>>>()?;
    let events_of = |(object, asked): &(Object, u32)| match object {
        Object::Socket(socket) => socket.events() & (asked | ALWAYS),
        Object::File(_) => asked & (libc::EPOLLIN | libc::EPOLLOUT) as u32,
    };
    let events = || objects.iter().map(events_of).collect::<Vec<_>>();

    let has_events = || events().iter().any(|&events| events != 0);
    if timeout != Some(Duration::ZERO) && !has_events() {
        let changed = poll_fn(|context| {
            for (object, asked) in &objects {
                if let Object::Socket(socket) = object {
                    _ = socket.poll_ready(*asked, context);
                }
            }
            if has_events() { Poll::Ready(()) } else { Poll::Pending }
        });
        if let Err(error) = block_on(changed, timeout)
            && error.kind() != ErrorKind::WouldBlock
        {
            return Err(error);
        }
    }
    Ok(events())
}

/// Takes or releases an advisory lock. A node has one process, so only its own files compete.
pub(super) fn flock(file: &Arc<OpenFile>, operation: i32) -> Result<()> {
    let process = process();
    let locks = &mut process.table().locks;
    locks.retain(|(holder, _)| holder.strong_count() > 0 && holder.as_ptr() != Arc::as_ptr(file));
    if operation & libc::LOCK_UN != 0 {
        return Ok(());
    }

    let is_exclusive = operation & libc::LOCK_EX != 0;
    let has_conflict = locks.iter().any(|(holder, holds_exclusive)| {
        (is_exclusive || *holds_exclusive)
            && holder.upgrade().is_some_and(|holder| holder.inode == file.inode)
    });
    match (has_conflict, operation & libc::LOCK_NB) {
        (false, _) => {
            locks.push((Arc::downgrade(file), is_exclusive));
            Ok(())
        }
        (true, 0) => unserved("flock(locked file)"),
        (true, _) => Err(ErrorKind::WouldBlock.into()),
    }
}
