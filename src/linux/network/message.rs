//! Messages on their way from and to a program, and in the queue of a socket.

use std::collections::VecDeque;
use std::rc::Rc;

use nix::libc;

use super::common::Common;
use crate::buffers::Buffers;
use crate::descriptors::Description;
use crate::errno::{EAGAIN, Result};

/// The bytes that Linux counts for a message beyond its own. So a default buffer holds 278 messages
/// of one byte.
const OVERHEAD: usize = 767;

/// An item of ancillary data. See cmsg(3).
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct Control {
    pub level: i32,
    pub kind: i32,
    pub data: Vec<u8>,
}

/// A message that a program sends.
#[derive(Debug)]
pub(crate) struct Outgoing<'a> {
    pub buffers: &'a Buffers,
    /// The encoded destination.
    pub to: Option<Vec<u8>>,
    pub control: Vec<Control>,
    /// Those of send(2). `MSG_DONTWAIT` also stands for `O_NONBLOCK`.
    pub flags: i32,
}

/// The data that come with the bytes of a message.
#[derive(Clone, Debug, Default)]
pub(crate) struct Envelope {
    /// The encoded address of the sender; empty if it has none.
    pub from: Vec<u8>,
    pub control: Vec<Control>,
    /// The descriptions of `SCM_RIGHTS`.
    pub rights: Vec<Rc<Description>>,
}

/// A message that a program has received, without its bytes.
#[derive(Debug, Default)]
pub(crate) struct Received {
    /// The result of the call.
    pub count: usize,
    pub is_truncated: bool,
    pub envelope: Envelope,
}

impl Received {
    pub(super) fn bytes(count: usize) -> Self {
        Self { count, ..Self::default() }
    }
}

/// A message in a queue. Until it is dropped, it counts against a socket: the sender for Unix
/// sockets, the receiver otherwise.
#[derive(Debug)]
pub(super) struct Queued {
    pub bytes: Vec<u8>,
    /// The number of bytes that a reader of a stream has taken.
    pub taken: usize,
    pub envelope: Envelope,
    payer: Rc<Common>,
    cost: usize,
}

impl Queued {
    pub fn new(bytes: Vec<u8>, envelope: Envelope, payer: &Rc<Common>) -> Self {
        let cost = OVERHEAD + bytes.len() + size_of_val(&envelope.rights[..]);
        payer.set_held(payer.held() + cost);
        Self { bytes, taken: 0, envelope, payer: Rc::clone(payer), cost }
    }

    pub fn unread(&self) -> &[u8] {
        &self.bytes[self.taken..]
    }
}

impl Drop for Queued {
    fn drop(&mut self) {
        self.payer.set_held(self.payer.held() - self.cost);
        if self.payer.kind.domain == libc::AF_UNIX && self.payer.has_much_room() {
            self.payer.queues.writable.wake();
        }
    }
}

impl Common {
    /// Whether a Unix socket counts as writable: three quarters of its buffer are free.
    pub(super) fn has_much_room(&self) -> bool {
        4 * self.held() <= self.number(libc::SOL_SOCKET, libc::SO_SNDBUF) as usize
    }

    /// Whether there is room for another message. `buffer` is `SO_SNDBUF` or `SO_RCVBUF`.
    pub(super) fn has_room(&self, buffer: i32) -> bool {
        self.held() < self.number(libc::SOL_SOCKET, buffer) as usize
    }
}

/// Receives the first datagram of a socket's queue. What does not fit in the buffers is lost.
pub(super) fn receive_datagram(
    common: &Common,
    queue: &mut VecDeque<Queued>,
    buffers: &Buffers,
    flags: i32,
) -> Result<Received> {
    common.take_error()?;
    let Some(first) = queue.front() else {
        let shows_end =
            flags & libc::MSG_DONTWAIT == 0 || common.kind.style == libc::SOCK_SEQPACKET;
        return if common.is_read_shut.get() && shows_end {
            Ok(Received::bytes(0))
        } else {
            Err(EAGAIN)
        };
    };
    let (length, fitting) = (first.bytes.len(), first.bytes.len().min(buffers.len()));
    buffers.scatter(0, &first.bytes[..fitting])?;
    // The copy keeps the descriptions open, so none is closed while the queue is borrowed.
    let envelope = first.envelope.clone();
    if flags & libc::MSG_PEEK == 0 {
        queue.pop_front();
    }
    let count = if flags & libc::MSG_TRUNC == 0 { fitting } else { length };
    Ok(Received { count, is_truncated: fitting < length, envelope })
}
