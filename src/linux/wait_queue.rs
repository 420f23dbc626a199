//! What a blocked thread waits for.
//!
//! An object such as a pipe has a [`WaitQueue`] for each kind of change. A queue only counts its wake-ups. A blocked thread
//! remembers the counts that it saw, and its handler runs again when one differs. So waking needs no access to the kernel, and an
//! object can wake its peer when it is dropped. A needless wake-up is harmless.

use std::cell::{Cell, RefCell};
use std::rc::{Rc, Weak};

/// A kind of change of one object. Clones are the same queue.
#[derive(Clone, Debug, Default)]
pub(crate) struct WaitQueue(Rc<Shared>);

#[derive(Debug, Default)]
struct Shared {
    wake_ups: Cell<u64>,
    /// The queues that are woken with this one. They must not form a cycle.
    followers: RefCell<Vec<Weak<Self>>>,
}

impl WaitQueue {
    pub fn wake(&self) {
        self.0.wake_ups.set(self.wake_ups() + 1);
        self.0.followers.borrow_mut().retain(|follower| {
            follower.upgrade().map(Self).inspect(Self::wake).is_some()
        });
    }

    /// How often it was woken.
    pub fn wake_ups(&self) -> u64 {
        self.0.wake_ups.get()
    }

    /// From now on, each wake-up also wakes `follower`, as long as that exists.
    pub fn forward_to(&self, follower: &Self) {
        assert!(!self.is(follower), "a queue does not follow itself");
        let mut followers = self.0.followers.borrow_mut();
        followers.retain(|it| it.strong_count() > 0);
        followers.push(Rc::downgrade(&follower.0));
    }

    pub fn is(&self, other: &Self) -> bool {
        Rc::ptr_eq(&self.0, &other.0)
    }

    /// Whether this is the last clone, so that nobody can wait for it.
    pub fn is_abandoned(&self) -> bool {
        Rc::strong_count(&self.0) == 1
    }
}
