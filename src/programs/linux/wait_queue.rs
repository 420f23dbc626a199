//! The changes that a blocked thread waits for.
//!
//! An object such as a pipe has a [`WaitQueue`] for each kind of change. A queue only counts its
//! wake-ups. A blocked thread remembers the counts that it saw, and its handler runs again when one
//! differs. So waking needs no access to the kernel, and an object can wake its peer when it is
//! dropped. A needless wake-up is harmless.

use std::cell::{Cell, RefCell};
use std::rc::{Rc, Weak};

/// A kind of change of one object. Clones are the same queue.
#[derive(Clone, Debug, Default)]
pub(crate) struct WaitQueue(Rc<Shared>);

#[derive(Debug, Default)]
struct Shared {
    wake_ups: Cell<u64>,
    observers: RefCell<Vec<Weak<dyn Observer>>>,
}

/// Something that acts at once when a queue is woken. It may wake other queues, but not in a cycle.
pub(crate) trait Observer {
    fn on_wake(self: Rc<Self>, queue: &WaitQueue);
}

impl WaitQueue {
    pub fn wake(&self) {
        self.0.wake_ups.set(self.wake_ups() + 1);
        for observer in self.0.observers.borrow().iter().filter_map(Weak::upgrade) {
            observer.on_wake(self);
        }
    }

    /// How often it was woken.
    pub fn wake_ups(&self) -> u64 {
        self.0.wake_ups.get()
    }

    /// From now on, each wake-up calls the observer, as long as that exists.
    pub fn add_observer(&self, observer: &Rc<impl Observer + 'static>) {
        let mut observers = self.0.observers.borrow_mut();
        observers.retain(|other| other.strong_count() > 0);
        observers.push(Rc::downgrade(observer) as Weak<dyn Observer>);
    }

    pub fn is(&self, other: &Self) -> bool {
        Rc::ptr_eq(&self.0, &other.0)
    }

    /// Whether this is the last clone, so that nobody can wait for it.
    pub fn is_abandoned(&self) -> bool {
        Rc::strong_count(&self.0) == 1
    }
}
