//! The object behind an `epoll` descriptor. See epoll(7).
//!
//! Each watched file has an [`Interest`], which observes the file's queues. A wake-up puts the
//! interest at the end of the ready list, unless it is there already. A wait looks only at that
//! list, so idle files cost nothing. The list is a superset: an interest whose file turns out to
//! have no event is dropped from it.
//!
//! After its event is delivered, a level-triggered interest goes to the end of the list again, so
//! that all get their turn even if the program takes few events at a time. An edge-triggered one
//! returns only with the next wake-up. This gives Linux's order.
//!
//! An interest does not keep its file open. It ends when the last descriptor of the description is
//! closed, in any process.

use std::cell::{Cell, RefCell};
use std::collections::{BTreeMap, VecDeque};
use std::rc::{Rc, Weak};

use nix::libc;

use crate::arguments::Fd;
use crate::call::Call;
use crate::descriptors::{Description, Events, File, Queues, READABLE};
use crate::errno::{EEXIST, EINVAL, ELOOP, ENOENT, EPERM, Result, ensure};
use crate::wait_queue::{Observer, WaitQueue};

/// The greatest length of a chain of instances that watch each other.
const CHAIN_MAX: usize = 5;

const EDGE: u32 = libc::EPOLLET as u32;
const ONE_SHOT: u32 = libc::EPOLLONESHOT as u32;
const EXCLUSIVE: u32 = libc::EPOLLEXCLUSIVE as u32;
const ALWAYS_REPORTED: u32 = (libc::EPOLLERR | libc::EPOLLHUP) as u32;
const OUTPUT: u32 = (libc::EPOLLOUT | libc::EPOLLWRNORM | libc::EPOLLWRBAND) as u32;
/// The bits that are events, and not flags.
const EVENTS: u32 = 0xffff;
/// The flags that may accompany [`EXCLUSIVE`].
const WITH_EXCLUSIVE: u32 = (libc::EPOLLIN | libc::EPOLLOUT | libc::EPOLLWAKEUP) as u32
    | ALWAYS_REPORTED
    | EDGE
    | EXCLUSIVE;

/// The fields of `struct epoll_event`.
#[derive(Clone, Copy, Debug)]
pub(crate) struct EpollEvent {
    pub events: u32,
    pub data: u64,
}

/// A file that an instance watches.
#[derive(Debug)]
struct Interest {
    instance: Weak<Instance>,
    description: Weak<Description>,
    queues: Queues,
    /// It has no events after the one shot of `EPOLLONESHOT`.
    wanted: Cell<EpollEvent>,
    is_listed: Cell<bool>,
}

impl Interest {
    /// The wanted events that hold now.
    fn events(&self, call: &Call<'_>) -> u32 {
        let events =
            self.description.upgrade().map_or(0, |description| description.file.events(call));
        u32::from(events as u16) & self.wanted.get().events
    }

    /// Puts it on the ready list, and wakes those who wait for the instance.
    fn mark_ready(self: &Rc<Self>) {
        let Some(instance) = self.instance.upgrade() else { return };
        if !self.is_listed.replace(true) {
            instance.ready.borrow_mut().push_back(Rc::clone(self));
        }
        instance.queues.readable.wake();
    }

    /// Whether a wake-up of this queue may bring a wanted event.
    fn wants(&self, queue: &WaitQueue) -> bool {
        let wanted = self.wanted.get().events & EVENTS;
        let wants_output = wanted & OUTPUT != 0;
        // An error or a hang-up wakes both queues, so either will do for them.
        let wants_input = wanted & !(OUTPUT | ALWAYS_REPORTED) != 0 || wanted == ALWAYS_REPORTED;

        (wants_output && queue.is(&self.queues.writable))
            || (wants_input && queue.is(&self.queues.readable))
    }

    fn is_open(&self) -> bool {
        self.description.strong_count() > 0
    }

    /// The instance that it watches, if its file is one.
    fn nested(&self) -> Option<Rc<Instance>> {
        let description = self.description.upgrade()?;
        let Epoll(instance) = description.downcast()?;
        Some(Rc::clone(instance))
    }
}

impl Observer for Interest {
    fn on_wake(self: Rc<Self>, queue: &WaitQueue) {
        if self.wants(queue) && self.is_open() {
            self.mark_ready();
        }
    }
}

#[derive(Debug, Default)]
struct Instance {
    /// An fd has several interests if it was closed and used again while a copy kept the first
    /// description open.
    interests: RefCell<BTreeMap<Fd, Vec<Rc<Interest>>>>,
    ready: RefCell<VecDeque<Rc<Interest>>>,
    /// The interests of other instances in this one.
    watchers: RefCell<Vec<Weak<Interest>>>,
    queues: Queues,
}

impl Instance {
    /// The length of the longest chain from this instance to those that it watches. `ELOOP` if one
    /// leads to `outer`.
    fn depth(&self, outer: &Self) -> Result<usize> {
        ensure(!std::ptr::eq(self, outer), ELOOP)?;

        let mut depth = 1;
        for interest in self.interests.borrow().values().flatten() {
            if let Some(inner) = interest.nested() {
                depth = depth.max(1 + inner.depth(outer)?);
            }
        }
        Ok(depth)
    }

    /// The length of the longest chain from this instance to those that watch it.
    fn height(&self) -> usize {
        self.watchers.borrow_mut().retain(|interest| interest.strong_count() > 0);

        let watchers = self.watchers.borrow();
        let outer = watchers.iter().filter_map(|interest| interest.upgrade()?.instance.upgrade());
        1 + outer.map(|instance| instance.height()).max().unwrap_or(0)
    }

    /// Takes the first interest that has events off the ready list, with all before it.
    fn next_ready(&self, call: &Call<'_>) -> Option<(Rc<Interest>, u32)> {
        loop {
            let interest = self.ready.borrow_mut().pop_front()?;
            assert!(interest.is_listed.replace(false), "an interest is on the list once");
            let events = interest.events(call);
            if events != 0 {
                return Some((interest, events));
            }
        }
    }

    /// Undoes `next_ready`.
    fn put_back(&self, interest: Rc<Interest>) {
        if !interest.is_listed.replace(true) {
            self.ready.borrow_mut().push_front(interest);
        }
    }
}

/// An instance of `epoll`.
#[derive(Debug, Default)]
pub(crate) struct Epoll(Rc<Instance>);

impl Epoll {
    /// The queue that is woken when there may be events.
    pub fn queue(&self) -> &WaitQueue {
        &self.0.queues.readable
    }

    /// Whether a wake-up of this queue wakes those who wait for the instance.
    pub fn watches(&self, queue: &WaitQueue) -> bool {
        self.0.interests.borrow().values().flatten().any(|interest| interest.wants(queue))
    }

    fn find(&self, fd: Fd, description: &Rc<Description>) -> Result<Rc<Interest>> {
        let interests = self.0.interests.borrow();
        let mut candidates = interests.get(&fd).into_iter().flatten();
        candidates
            .find(|interest| interest.description.as_ptr() == Rc::as_ptr(description))
            .cloned()
            .ok_or(ENOENT)
    }

    /// Handles `EPOLL_CTL_ADD`. With `EPOLLEXCLUSIVE`, all instances are woken, which the manual
    /// allows.
    pub fn add(
        &self,
        call: &Call<'_>,
        fd: Fd,
        description: &Rc<Description>,
        wanted: EpollEvent,
    ) -> Result {
        let queues = description.file.queues().ok_or(EPERM)?;
        let nested = description.downcast::<Self>().map(|epoll| &epoll.0);
        if wanted.events & EXCLUSIVE != 0 {
            ensure(nested.is_none() && wanted.events & !WITH_EXCLUSIVE == 0, EINVAL)?;
        }
        // Instances that watch each other must form neither a cycle nor too long a chain.
        if let Some(nested) = nested {
            ensure(self.0.height() + nested.depth(&self.0)? <= CHAIN_MAX, ELOOP)?;
        }
        ensure(self.find(fd, description).is_err(), EEXIST)?;

        let interest = Rc::new(Interest {
            instance: Rc::downgrade(&self.0),
            description: Rc::downgrade(description),
            queues,
            wanted: Cell::new(wanted),
            is_listed: Cell::new(false),
        });

        interest.queues.readable.add_observer(&interest);
        interest.queues.writable.add_observer(&interest);
        if let Some(nested) = nested {
            nested.watchers.borrow_mut().push(Rc::downgrade(&interest));
        }
        arm(call, &interest, wanted);

        let mut interests = self.0.interests.borrow_mut();
        let of_same_fd = interests.entry(fd).or_default();
        of_same_fd.retain(|other| other.is_open());
        of_same_fd.push(interest);
        Ok(())
    }

    /// Handles `EPOLL_CTL_MOD`. As in Linux, `EPOLLEXCLUSIVE` can be neither set nor modified.
    pub fn modify(
        &self,
        call: &Call<'_>,
        fd: Fd,
        description: &Rc<Description>,
        wanted: EpollEvent,
    ) -> Result {
        ensure(wanted.events & EXCLUSIVE == 0, EINVAL)?;
        let interest = self.find(fd, description)?;
        ensure(interest.wanted.get().events & EXCLUSIVE == 0, EINVAL)?;

        arm(call, &interest, wanted);
        Ok(())
    }

    pub fn remove(&self, fd: Fd, description: &Rc<Description>) -> Result {
        let interest = self.find(fd, description)?;

        let is_other = |other: &Rc<Interest>| !Rc::ptr_eq(other, &interest);
        self.0.interests.borrow_mut().entry(fd).or_default().retain(is_other);
        if interest.is_listed.get() {
            self.0.ready.borrow_mut().retain(is_other);
        }

        assert!(Rc::strong_count(&interest) == 1, "a removed interest observes nothing");
        Ok(())
    }

    /// Passes at most `count_max` events to `deliver`, and returns their number. If that fails,
    /// they remain.
    pub fn take(
        &self,
        call: &Call<'_>,
        count_max: usize,
        deliver: impl FnOnce(&[EpollEvent]) -> Result,
    ) -> Result<usize> {
        let found: Vec<_> =
            std::iter::from_fn(|| self.0.next_ready(call)).take(count_max).collect();
        let events: Vec<_> = found
            .iter()
            .map(|(interest, events)| EpollEvent { events: *events, ..interest.wanted.get() })
            .collect();

        if let Err(error) = deliver(&events) {
            for (interest, _) in found.into_iter().rev() {
                self.0.put_back(interest);
            }
            return Err(error);
        }

        // A one-shot interest is disabled, and a level-triggered one is queued again.
        for (interest, _) in &found {
            let wanted = interest.wanted.get();
            if wanted.events & ONE_SHOT != 0 {
                interest.wanted.set(EpollEvent { events: wanted.events & !EVENTS, ..wanted });
            } else if wanted.events & EDGE == 0 && !interest.is_listed.replace(true) {
                self.0.ready.borrow_mut().push_back(Rc::clone(interest));
            }
        }
        Ok(found.len())
    }
}

/// Sets the wanted events. Those that hold already count as an edge.
fn arm(call: &Call<'_>, interest: &Rc<Interest>, wanted: EpollEvent) {
    interest.wanted.set(EpollEvent { events: wanted.events | ALWAYS_REPORTED, ..wanted });
    if interest.events(call) != 0 {
        interest.mark_ready();
    }
}

impl File for Epoll {
    fn name(&self, _: &Call<'_>) -> Vec<u8> {
        b"anon_inode:[eventpoll]".to_vec()
    }

    /// The instance is readable if one of its interests has events. This consumes none of them.
    fn events(&self, call: &Call<'_>) -> Events {
        let Some((interest, _)) = self.0.next_ready(call) else { return 0 };
        self.0.put_back(interest);
        READABLE
    }

    fn queues(&self) -> Option<Queues> {
        Some(self.0.queues.clone())
    }
}
