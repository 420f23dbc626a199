//! The events of inodes, and the descriptors from which programs read them. See inotify(7).

use std::cell::{Cell, RefCell};
use std::collections::{BTreeMap, VecDeque};
use std::mem::offset_of;
use std::rc::{Rc, Weak};

use nix::libc::{self, inotify_event};

use crate::call::{Call, OnSignal};
use crate::descriptors::{Events, File, Queues, READABLE, Transfer};
use crate::errno::{EAGAIN, EEXIST, EINVAL, ENOSPC, ENOTTY, Result, ensure};
use crate::files::inode::Inode;
use crate::memory::{Pointer, Structure};

/// The most events in a queue, and the most watches of an instance.
const EVENTS_MAX: usize = 16_384;
const WATCHES_MAX: usize = 65_536;

/// The size of `struct inotify_event` without its name, and the multiple to which the name is
/// padded.
const HEADER_SIZE: usize = 16;

/// The cookie of an event that is not part of a rename.
pub(super) const NO_COOKIE: u32 = 0;

/// The watch id of `IN_Q_OVERFLOW`.
const NO_WATCH: i32 = -1;

/// The watches of an inode. Their instances own them.
pub(super) type Watches = RefCell<Vec<Weak<Watch>>>;

#[derive(Debug)]
pub(crate) struct Watch {
    id: i32,
    mask: Cell<u32>,
    instance: Weak<Instance>,
}

#[derive(Debug, Default)]
struct Instance {
    watches: RefCell<BTreeMap<i32, Rc<Watch>>>,
    last_id: Cell<i32>,
    /// Encoded events.
    events: RefCell<VecDeque<Vec<u8>>>,
    queues: Queues,
}

#[derive(Debug, Default)]
pub(crate) struct Inotify(Rc<Instance>);

impl Instance {
    /// Queues an event for the watch `id`. A full queue gets one `IN_Q_OVERFLOW` instead.
    fn push(&self, id: i32, mask: u32, cookie: u32, name: &[u8]) {
        let mut events = self.events.borrow_mut();
        if events.len() >= EVENTS_MAX && mask != libc::IN_Q_OVERFLOW {
            drop(events);
            return self.push(NO_WATCH, libc::IN_Q_OVERFLOW, NO_COOKIE, &[]);
        }

        // A name is followed by a zero byte, and then padded.
        let length =
            if name.is_empty() { 0 } else { (name.len() + 1).next_multiple_of(HEADER_SIZE) };
        let mut event = Structure::zeroed(HEADER_SIZE + length);
        event
            .set(offset_of!(inotify_event, wd), id)
            .set(offset_of!(inotify_event, mask), mask)
            .set(offset_of!(inotify_event, cookie), cookie)
            .set(offset_of!(inotify_event, len), length as u32)
            .set_bytes(HEADER_SIZE, name);

        // As in Linux, an event that equals the last one in the queue is dropped.
        if events.len() <= EVENTS_MAX && events.back() != Some(&event.0) {
            events.push_back(event.0);
            self.queues.readable.wake();
        }
    }

    /// Removes a watch. As in Linux, its last event is `IN_IGNORED`.
    fn remove(&self, id: i32) -> Result {
        self.watches.borrow_mut().remove(&id).ok_or(EINVAL)?;
        self.push(id, libc::IN_IGNORED, NO_COOKIE, &[]);
        Ok(())
    }
}

impl Inotify {
    /// Returns the id of the watch, which is new unless this instance watches the inode already.
    pub fn watch(&self, inode: &Inode, mask: u32) -> Result<i32> {
        let mut watches = inode.watches.borrow_mut();
        watches.retain(|watch| watch.strong_count() > 0);

        let is_own = |watch: &Rc<Watch>| watch.instance.as_ptr() == Rc::as_ptr(&self.0);
        if let Some(watch) = watches.iter().filter_map(Weak::upgrade).find(is_own) {
            ensure(mask & libc::IN_MASK_CREATE == 0, EEXIST)?;
            let kept = if mask & libc::IN_MASK_ADD == 0 { 0 } else { watch.mask.get() };
            watch.mask.set(mask | kept);
            return Ok(watch.id);
        }

        ensure(self.0.watches.borrow().len() < WATCHES_MAX, ENOSPC)?;
        let id = self.0.last_id.get().checked_add(1).ok_or(ENOSPC)?;
        let watch = Rc::new(Watch { id, mask: Cell::new(mask), instance: Rc::downgrade(&self.0) });
        watches.push(Rc::downgrade(&watch));
        self.0.watches.borrow_mut().insert(id, watch);
        self.0.last_id.set(id);
        Ok(id)
    }

    pub fn unwatch(&self, id: i32) -> Result {
        self.0.remove(id)
    }
}

impl Inode {
    /// Reports an event, such as `IN_MODIFY`, to its watches and to those of its directory.
    pub fn notify(&self, event: u32) {
        if let Some(parent) = self.parent() {
            parent.notify_entry(event, &self.names.borrow()[0].name, self, NO_COOKIE);
        }
        self.notify_entry(event, &[], self, NO_COOKIE);
    }

    /// Reports an event of `inode` to the watches of this one. `name` is the name of `inode` in
    /// this directory, and empty if the event is about this inode itself. The two events of a
    /// rename have the same `cookie`.
    pub(super) fn notify_entry(&self, event: u32, name: &[u8], inode: &Self, cookie: u32) {
        let is_self_event = event & (libc::IN_DELETE_SELF | libc::IN_MOVE_SELF) != 0;
        let directory_flag =
            if inode.is_directory() && !is_self_event { libc::IN_ISDIR } else { 0 };

        for watch in self.watches.borrow().iter().filter_map(Weak::upgrade) {
            let instance = watch.instance.upgrade().expect("an instance owns its watches");
            let is_wanted = watch.mask.get() & event != 0;
            if is_wanted {
                instance.push(watch.id, event | directory_flag, cookie, name);
            }

            let is_one_shot = watch.mask.get() & libc::IN_ONESHOT != 0;
            if event == libc::IN_DELETE_SELF || (is_wanted && is_one_shot) {
                instance.remove(watch.id).expect("the watch exists");
            }
        }
    }

    /// Reports to its own watches that its number of names, which is an attribute, has changed.
    pub(super) fn notify_link_count(&self) {
        self.notify_entry(libc::IN_ATTRIB, &[], self, NO_COOKIE);
    }

    /// Reports to its own watches that one of its names was removed. The events have no name,
    /// because they are about the watched inode itself.
    pub(super) fn notify_unlinked(&self) {
        // Linux reports the new link count for `unlink`, but not for `rmdir`.
        if !self.is_directory() {
            self.notify_link_count();
        }
        if !self.is_linked() {
            self.notify_entry(libc::IN_DELETE_SELF, &[], self, NO_COOKIE);
        }
    }
}

impl File for Inotify {
    fn name(&self, _: &Call<'_>) -> Vec<u8> {
        b"anon_inode:inotify".to_vec()
    }

    fn read(&self, call: &mut Call<'_>, transfer: &Transfer<'_>) -> Result<usize> {
        let mut events = self.0.events.borrow_mut();
        if events.is_empty() {
            ensure(!transfer.is_non_blocking(), EAGAIN)?;
            return Err(call.block([&self.0.queues.readable], None, OnSignal::Restart));
        }

        let mut bytes = Vec::new();
        while let Some(event) = events.front()
            && bytes.len() + event.len() <= transfer.buffers.len()
        {
            bytes.extend(event);
            events.pop_front();
        }

        // A read returns only whole events, so it fails if the first one does not fit.
        ensure(!bytes.is_empty(), EINVAL)?;
        transfer.buffers.scatter(0, &bytes)?;
        Ok(bytes.len())
    }

    fn ioctl(&self, call: &mut Call<'_>, request: u32, argument: Pointer) -> Result<i64> {
        ensure(request == libc::FIONREAD as u32, ENOTTY)?;
        let queued_bytes: usize = self.0.events.borrow().iter().map(Vec::len).sum();
        call.memory.set(argument, queued_bytes as i32)?;
        Ok(0)
    }

    fn events(&self, _: &Call<'_>) -> Events {
        if self.0.events.borrow().is_empty() { 0 } else { READABLE }
    }

    fn queues(&self) -> Option<Queues> {
        Some(self.0.queues.clone())
    }
}
