//! The events of inodes, and the descriptors from which programs read them. See inotify(7).

use std::cell::{Cell, RefCell};
use std::collections::{BTreeMap, VecDeque};
use std::rc::{Rc, Weak};

use nix::libc;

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
    fn push(&self, id: i32, mask: u32, cookie: u32, name: &[u8]) {
        let mut events = self.events.borrow_mut();
        if events.len() >= EVENTS_MAX && mask != libc::IN_Q_OVERFLOW {
            drop(events);
            return self.push(-1, libc::IN_Q_OVERFLOW, 0, &[]);
        }
        let length =
            if name.is_empty() { 0 } else { (name.len() + 1).next_multiple_of(HEADER_SIZE) };
        let mut event = Structure::zeroed(HEADER_SIZE + length);
        event
            .set(0, id)
            .set(4, mask)
            .set(8, cookie)
            .set(12, length as u32)
            .set_bytes(HEADER_SIZE, name);
        if events.len() <= EVENTS_MAX && events.back() != Some(&event.0) {
            events.push_back(event.0);
            self.queues.readable.wake();
        }
    }

    fn remove(&self, id: i32) -> Result {
        self.watches.borrow_mut().remove(&id).ok_or(EINVAL)?;
        self.push(id, libc::IN_IGNORED, 0, &[]);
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
            watch.mask.set(if mask & libc::IN_MASK_ADD == 0 {
                mask
            } else {
                mask | watch.mask.get()
            });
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
            parent.notify_entry(event, &self.names.borrow()[0].1, self, 0);
        }
        self.notify_entry(event, &[], self, 0);
    }

    /// Reports an event of `inode` to the watches of this one. The two events of a rename have the
    /// same `cookie`.
    pub(super) fn notify_entry(&self, event: u32, name: &[u8], inode: &Self, cookie: u32) {
        let is_own = event & (libc::IN_DELETE_SELF | libc::IN_MOVE_SELF) != 0;
        let kind = if inode.is_directory() && !is_own { libc::IN_ISDIR } else { 0 };
        for watch in self.watches.borrow().iter().filter_map(Weak::upgrade) {
            let instance = watch.instance.upgrade().expect("an instance owns its watches");
            let is_wanted = watch.mask.get() & event != 0;
            if is_wanted {
                instance.push(watch.id, event | kind, cookie, name);
            }
            if event == libc::IN_DELETE_SELF
                || (is_wanted && watch.mask.get() & libc::IN_ONESHOT != 0)
            {
                instance.remove(watch.id).expect("the watch exists");
            }
        }
    }

    /// It has lost a name.
    pub(super) fn notify_unlinked(&self) {
        if !self.is_directory() {
            self.notify_entry(libc::IN_ATTRIB, &[], self, 0);
        }
        if !self.is_linked() {
            self.notify_entry(libc::IN_DELETE_SELF, &[], self, 0);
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
        while events
            .front()
            .is_some_and(|event| bytes.len() + event.len() <= transfer.buffers.len())
        {
            bytes.extend(events.pop_front().into_iter().flatten());
        }
        ensure(!bytes.is_empty(), EINVAL)?;
        transfer.buffers.scatter(0, &bytes)?;
        Ok(bytes.len())
    }

    fn ioctl(&self, call: &mut Call<'_>, request: u32, argument: Pointer) -> Result<i64> {
        ensure(request == libc::FIONREAD as u32, ENOTTY)?;
        call.memory
            .set(argument, self.0.events.borrow().iter().map(Vec::len).sum::<usize>() as i32)?;
        Ok(0)
    }

    fn events(&self, _: &Call<'_>) -> Events {
        if self.0.events.borrow().is_empty() { 0 } else { READABLE }
    }

    fn queues(&self) -> Option<Queues> {
        Some(self.0.queues.clone())
    }
}
