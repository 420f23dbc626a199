//! The state of every socket: options, wait queues, a pending error, and a share of the node's
//! memory.

use std::cell::{Cell, RefCell};
use std::rc::Rc;

use nix::libc;

use super::options::Options;
use crate::descriptors::{Events, Queues, READABLE};
use crate::errno::{ENOBUFS, Errno, Result, ensure};

/// Sending fails when all sockets of a node hold this many bytes. That bounds elara's memory.
const BUDGET: usize = 256 << 20;

/// The arguments of socket(2).
#[derive(Clone, Copy, Debug)]
pub(crate) struct SocketKind {
    pub domain: i32,
    /// The type, such as `SOCK_STREAM`.
    pub socket_type: i32,
    pub protocol: i32,
}

/// The number of bytes that the sockets of a node hold. Clones are the same counter.
#[derive(Clone, Debug, Default)]
pub(super) struct MemoryBudget(Rc<Cell<usize>>);

/// The state that sockets of all protocols have.
#[derive(Debug)]
pub(crate) struct SocketCommon {
    pub kind: SocketKind,
    /// 0 until it gets a descriptor.
    pub inode: Cell<u64>,
    pub queues: Queues,
    pub(super) options: RefCell<Options>,
    pub(super) is_read_shut: Cell<bool>,
    pub(super) is_write_shut: Cell<bool>,
    error: Cell<Option<Errno>>,
    /// The number of bytes that count against this socket.
    charged_bytes: Cell<usize>,
    budget: MemoryBudget,
}

impl SocketCommon {
    pub(super) fn new(kind: SocketKind, budget: &MemoryBudget) -> Rc<Self> {
        Rc::new(Self {
            kind,
            inode: Cell::new(0),
            queues: Queues::default(),
            options: RefCell::default(),
            is_read_shut: Cell::new(false),
            is_write_shut: Cell::new(false),
            error: Cell::new(None),
            charged_bytes: Cell::new(0),
            budget: budget.clone(),
        })
    }

    /// The state for a connection that this listener accepts. It inherits the options.
    pub(super) fn child(&self) -> Rc<Self> {
        let child = Self::new(self.kind, &self.budget);
        child.options.replace(self.options.borrow().clone());
        child
    }

    /// Records an error for the next call, or for `SO_ERROR`.
    pub(super) fn fail(&self, error: Errno) {
        self.error.set(Some(error));
        self.queues.wake_both();
    }

    /// Fails with the pending error, once.
    pub(super) fn take_error(&self) -> Result {
        self.error.take().map_or(Ok(()), Err)
    }

    /// Ends reading, writing or both.
    pub(super) fn shut(&self, reading: bool, writing: bool) {
        self.is_read_shut.set(self.is_read_shut.get() || reading);
        self.is_write_shut.set(self.is_write_shut.get() || writing);
        self.queues.wake_both();
    }

    pub(super) fn shut_both(&self) {
        self.is_write_shut.set(true);
        self.shut_reading();
    }

    pub(super) fn shut_reading(&self) {
        self.is_read_shut.set(true);
        self.queues.wake_both();
    }

    /// The events that follow from the error and from the directions that have ended.
    pub(super) fn events(&self) -> Events {
        events_if(self.error.get().is_some(), libc::POLLERR)
            | events_if(self.is_read_shut.get(), READABLE | libc::POLLRDHUP)
            | events_if(self.is_read_shut.get() && self.is_write_shut.get(), libc::POLLHUP)
    }

    pub(super) fn charged_bytes(&self) -> usize {
        self.charged_bytes.get()
    }

    /// Sets the number of bytes that count against this socket, and updates the node's total.
    pub(super) fn set_charged_bytes(&self, bytes: usize) {
        let MemoryBudget(total) = &self.budget;
        let before = self.charged_bytes.replace(bytes);
        assert!(total.get() >= before, "the total includes each socket");
        total.set(total.get() - before + bytes);
    }

    /// `ENOBUFS` if the node's sockets hold too much.
    pub(super) fn check_budget(&self) -> Result {
        ensure(self.budget.0.get() < BUDGET, ENOBUFS)
    }
}

impl Drop for SocketCommon {
    fn drop(&mut self) {
        self.set_charged_bytes(0);
    }
}

pub(super) const fn events_if(condition: bool, events: Events) -> Events {
    if condition { events } else { 0 }
}
