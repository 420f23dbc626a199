//! Messages on their way from and to a program, and in the queue of a socket.

use std::collections::VecDeque;
use std::rc::Rc;

use nix::libc;

use super::common::SocketCommon;
use crate::buffers::Buffers;
use crate::descriptors::Description;
use crate::errno::{EAGAIN, Result, ensure};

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
pub(super) struct QueuedMessage {
    pub bytes: Vec<u8>,
    /// The number of bytes that a reader of a stream has taken.
    pub taken: usize,
    pub envelope: Envelope,
    charged_to: Rc<SocketCommon>,
    cost: usize,
}

impl QueuedMessage {
    pub fn new(bytes: Vec<u8>, envelope: Envelope, charged_to: &Rc<SocketCommon>) -> Self {
        let cost = OVERHEAD + bytes.len() + size_of_val(&envelope.rights[..]);
        charged_to.set_charged_bytes(charged_to.charged_bytes() + cost);
        Self { bytes, taken: 0, envelope, charged_to: Rc::clone(charged_to), cost }
    }

    pub fn unread(&self) -> &[u8] {
        &self.bytes[self.taken..]
    }
}

impl Drop for QueuedMessage {
    fn drop(&mut self) {
        self.charged_to.set_charged_bytes(self.charged_to.charged_bytes() - self.cost);
        // The sender's buffer has more room now. Only Unix sockets charge a message to its sender.
        if self.charged_to.kind.domain == libc::AF_UNIX && self.charged_to.is_mostly_free() {
            self.charged_to.queues.writable.wake();
        }
    }
}

impl SocketCommon {
    /// Whether a Unix socket counts as writable: three quarters of its buffer are free.
    pub(super) fn is_mostly_free(&self) -> bool {
        4 * self.charged_bytes() <= self.int_option(libc::SOL_SOCKET, libc::SO_SNDBUF) as usize
    }

    /// Whether there is room for another message. `buffer` is `SO_SNDBUF` or `SO_RCVBUF`.
    pub(super) fn has_room(&self, buffer: i32) -> bool {
        self.charged_bytes() < self.int_option(libc::SOL_SOCKET, buffer) as usize
    }
}

/// Receives the first datagram of a socket's queue. Bytes that do not fit in the buffers are lost.
pub(super) fn receive_datagram(
    common: &SocketCommon,
    queue: &mut VecDeque<QueuedMessage>,
    buffers: &Buffers,
    flags: i32,
) -> Result<Received> {
    common.take_error()?;
    let Some(first) = queue.front() else {
        // After a shutdown, a non-blocking read of a datagram socket still fails with `EAGAIN`.
        let reports_end_of_file =
            flags & libc::MSG_DONTWAIT == 0 || common.kind.socket_type == libc::SOCK_SEQPACKET;
        ensure(common.is_read_shut.get() && reports_end_of_file, EAGAIN)?;
        return Ok(Received::bytes(0));
    };

    let length = first.bytes.len();
    let copied = length.min(buffers.len());
    buffers.scatter(0, &first.bytes[..copied])?;

    // The copy keeps the descriptions open, so none is closed while the queue is borrowed.
    let envelope = first.envelope.clone();
    if flags & libc::MSG_PEEK == 0 {
        queue.pop_front();
    }

    // With `MSG_TRUNC`, the call returns the datagram's full length.
    let count = if flags & libc::MSG_TRUNC == 0 { copied } else { length };
    Ok(Received { count, is_truncated: copied < length, envelope })
}
