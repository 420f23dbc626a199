//! The descriptors of a node, and `epoll`.
//!
//! As in POSIX, a descriptor refers to an *open file description*, which its duplicates share. Source: `epoll(7)`.

use std::collections::VecDeque;
use std::fs::File;
use std::ops::{Index, IndexMut};
use std::path::PathBuf;

use libc::{EBADF, EPOLLERR, EPOLLHUP, EPOLLIN, EPOLLOUT};
use slab::Slab;

use super::files::{OpenDirectory, OpenFile};
use super::sockets::{OtherEnd, VirtualSocket};

/// Identifies an open file description.
pub type OpenKey = usize;

/// The description of the standard input, which stays open.
const INPUT: OpenKey = 0;

/// The thing that a descriptor reads or writes.
#[derive(Debug)]
pub enum Object {
    /// A socket or a pipe.
    Socket(VirtualSocket),
    /// An `epoll` instance, with the interests that may be ready: their description and descriptor.
    Epoll(VecDeque<(OpenKey, u32)>),
    /// An `eventfd`.
    Counter(u64),
    /// The standard output (0) or the standard error (1).
    Output(usize),
    File(OpenFile),
    Directory(OpenDirectory),
    /// A file of the real machine, such as a library. It is read-only.
    RealFile(File),
    Null,
    Random,
}

/// The interest of an `epoll` instance in a description.
#[derive(Debug)]
struct Interest {
    epoll: OpenKey,
    /// The descriptor that was added. Each duplicate can have its own interest.
    descriptor: u32,
    events: i32,
    /// The program's own value, which each event repeats.
    data: u64,
    /// Whether the description is in the instance's queue.
    is_queued: bool,
}

#[derive(Debug)]
pub struct OpenDescription {
    pub object: Object,
    /// The flags of `open`, such as `O_NONBLOCK`.
    pub flags: i32,
    /// The number of its descriptors.
    references: u32,
    interests: Vec<Interest>,
}

impl OpenDescription {
    /// The events that are true now, with the bits of `epoll` and `poll`.
    pub fn events(&self) -> i32 {
        match &self.object {
            Object::Socket(socket) => socket.events(),
            Object::Epoll(queue) if queue.is_empty() => 0,
            Object::Epoll(_) => EPOLLIN,
            Object::Counter(0) | Object::Output(_) => EPOLLOUT,
            _ => EPOLLIN | EPOLLOUT,
        }
    }

    fn interest(&self, epoll: OpenKey, descriptor: u32) -> Option<usize> {
        self.interests.iter().position(|it| it.epoll == epoll && it.descriptor == descriptor)
    }

    pub const fn is_blocking(&self) -> bool {
        self.flags & libc::O_NONBLOCK == 0
    }
}

#[derive(Debug, Default)]
pub struct Descriptors {
    table: Vec<Option<OpenKey>>,
    open: Slab<OpenDescription>,
    /// Counts the events that may unblock a thread.
    pub changes: u64,
}

impl Descriptors {
    pub fn with_standard_streams() -> Self {
        let mut descriptors = Self::default();
        descriptors.add(Object::Socket(VirtualSocket::pipe(OtherEnd::Closed)), libc::O_RDONLY);
        descriptors[INPUT].references += 1;
        descriptors.add(Object::Output(0), libc::O_WRONLY);
        descriptors.add(Object::Output(1), libc::O_WRONLY);
        descriptors
    }

    /// Appends a line to the standard input.
    pub fn write_input(&mut self, line: &str) {
        let received = &mut self.socket(INPUT).stream().received;
        received.extend(line.as_bytes());
        received.push_back(b'\n');
        self.notify(INPUT);
    }

    /// Adds a description that has no descriptor yet.
    pub fn open(&mut self, object: Object, flags: i32) -> OpenKey {
        self.open.insert(OpenDescription { object, flags, references: 0, interests: Vec::new() })
    }

    /// Adds a description, and returns its descriptor.
    pub fn add(&mut self, object: Object, flags: i32) -> i64 {
        let key = self.open(object, flags);
        self.duplicate(key, 0)
    }

    /// Gives a description the first free descriptor from `lowest` on.
    pub fn duplicate(&mut self, key: OpenKey, lowest: usize) -> i64 {
        let is_free = |&descriptor: &usize| self.table.get(descriptor).is_none_or(Option::is_none);
        let descriptor = (lowest..usize::MAX).find(is_free).expect("the table has an end");
        self.table.resize(self.table.len().max(descriptor + 1), None);
        self.table[descriptor] = Some(key);
        self[key].references += 1;
        descriptor as i64
    }

    /// Closes a descriptor. Returns its description if that was the last one; the caller must then [`remove`](Self::remove) it.
    pub fn close(&mut self, descriptor: u64) -> Result<Option<OpenKey>, i32> {
        let key = self.key(descriptor)?;
        self.table[descriptor as u32 as usize] = None;
        self[key].references -= 1;
        Ok((self[key].references == 0).then_some(key))
    }

    pub fn remove(&mut self, key: OpenKey) -> Object {
        let OpenDescription { object, interests, .. } = self.open.remove(key);
        for interest in interests.iter().filter(|interest| interest.is_queued) {
            self.queue(interest.epoll).retain(|queued| queued.0 != key);
        }
        if let Object::Epoll(_) = object {
            for (_, open) in &mut self.open {
                open.interests.retain(|interest| interest.epoll != key);
            }
        }
        object
    }

    pub fn key(&self, descriptor: u64) -> Result<OpenKey, i32> {
        self.table.get(descriptor as u32 as usize).copied().flatten().ok_or(EBADF)
    }

    pub fn find(&mut self, descriptor: u64) -> Result<&mut OpenDescription, i32> {
        let key = self.key(descriptor)?;
        Ok(&mut self[key])
    }

    /// The socket with this key.
    pub fn socket(&mut self, key: OpenKey) -> &mut VirtualSocket {
        let Object::Socket(socket) = &mut self[key].object else { panic!("{key} is no socket") };
        socket
    }

    /// The open files with their keys.
    pub fn files(&self) -> impl Iterator<Item = (OpenKey, &OpenFile)> {
        self.open.iter().filter_map(|(key, open)| match &open.object {
            Object::File(file) => Some((key, file)),
            _ => None,
        })
    }

    /// The paths of the open directories.
    pub fn directories(&mut self) -> impl Iterator<Item = &mut PathBuf> {
        self.open.iter_mut().filter_map(|(_, open)| match &mut open.object {
            Object::Directory(directory) => Some(&mut directory.path),
            _ => None,
        })
    }

    fn queue(&mut self, epoll: OpenKey) -> &mut VecDeque<(OpenKey, u32)> {
        let Object::Epoll(queue) = &mut self[epoll].object else { panic!("{epoll} is no epoll") };
        queue
    }

    /// Reports that a description may have become ready.
    pub fn notify(&mut self, key: OpenKey) {
        self.changes += 1;
        for index in 0..self[key].interests.len() {
            let interest = &mut self[key].interests[index];
            if !std::mem::replace(&mut interest.is_queued, true) {
                let Interest { epoll, descriptor, .. } = *interest;
                self.queue(epoll).push_back((key, descriptor));
                self.notify(epoll);
            }
        }
    }

    /// The key of an `epoll` instance.
    pub fn epoll(&self, descriptor: u64) -> Result<OpenKey, i32> {
        let key = self.key(descriptor)?;
        if let Object::Epoll(_) = self[key].object { Ok(key) } else { Err(libc::EINVAL) }
    }

    /// Adds, changes or deletes an interest (`epoll_ctl`).
    pub fn control(
        &mut self,
        epoll: OpenKey,
        operation: i32,
        descriptor: u32,
        (events, data): (i32, u64),
    ) -> Result<(), i32> {
        let key =
            Some(self.key(descriptor.into())?).filter(|&key| key != epoll).ok_or(libc::EINVAL)?;
        let index = self[key].interest(epoll, descriptor);
        match (operation, index) {
            (libc::EPOLL_CTL_ADD, Some(_)) => return Err(libc::EEXIST),
            (libc::EPOLL_CTL_ADD, None) => {}
            (_, None) => return Err(libc::ENOENT),
            (_, Some(index)) => {
                if self[key].interests.remove(index).is_queued {
                    self.queue(epoll).retain(|&queued| queued != (key, descriptor));
                }
            }
        }
        if operation != libc::EPOLL_CTL_DEL {
            let events = events | EPOLLERR | EPOLLHUP;
            self[key].interests.push(Interest {
                epoll,
                descriptor,
                events,
                data,
                is_queued: false,
            });
            if self[key].events() & events != 0 {
                self.notify(key);
            }
        }
        Ok(())
    }

    /// Reports the events and the data of at most `count_max` ready descriptions, with their index. Returns their number.
    pub fn take_events(
        &mut self,
        epoll: OpenKey,
        count_max: u64,
        mut report: impl FnMut(u64, i32, u64),
    ) -> u64 {
        let mut count = 0;
        for _ in 0..self.queue(epoll).len() {
            if count == count_max {
                break;
            }
            let (key, descriptor) = self.queue(epoll).pop_front().expect("it has this length");
            let ready = self[key].events();
            let index =
                self[key].interest(epoll, descriptor).expect("a deleted interest leaves the queue");
            let interest = &mut self[key].interests[index];
            let events = ready & interest.events;
            // A level-triggered interest is reported until the description is no longer ready.
            interest.is_queued =
                events != 0 && interest.events & (libc::EPOLLET | libc::EPOLLONESHOT) == 0;
            if events != 0 {
                report(count, events, interest.data);
                count += 1;
                if interest.events & libc::EPOLLONESHOT != 0 {
                    interest.events = 0;
                }
            }
            if interest.is_queued {
                self.queue(epoll).push_back((key, descriptor));
            }
        }
        count
    }
}

impl Index<OpenKey> for Descriptors {
    type Output = OpenDescription;

    fn index(&self, key: OpenKey) -> &OpenDescription {
        &self.open[key]
    }
}

impl IndexMut<OpenKey> for Descriptors {
    fn index_mut(&mut self, key: OpenKey) -> &mut OpenDescription {
        &mut self.open[key]
    }
}
