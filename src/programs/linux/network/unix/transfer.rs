//! Sending and receiving on Unix sockets, with descriptors and credentials.

use std::collections::VecDeque;

use nix::libc::{self, SO_SNDBUF, SOL_SOCKET};

use super::{UnixEndpoint, UnixSocket, credentials};
use crate::arguments::Fd;
use crate::buffers::Buffers;
use crate::call::Call;
use crate::errno::{EAGAIN, ECONNREFUSED, EINVAL, EISCONN, EMSGSIZE, ENOTCONN, EOPNOTSUPP, EPERM};
use crate::errno::{EPIPE, Result, ensure};
use crate::memory::Integer;
use crate::network::message::{self, Control, Envelope, Outgoing, QueuedMessage, Received};

/// The greatest number of descriptors in a message.
const RIGHTS_MAX: usize = 253;

/// The greatest number of bytes of a stream in one message, as in Linux.
const PIECE_MAX: usize = 36_544;

impl UnixSocket {
    /// The data that travel with an outgoing message: the sender's address, the descriptors that it
    /// passes (`SCM_RIGHTS`), and its credentials. The credentials are always there, because the
    /// receiver may ask for them later.
    fn envelope(&self, call: &Call<'_>, control: &[Control]) -> Result<Envelope> {
        let own_credentials = credentials(Some(call.pid));
        let mut rights = Vec::new();
        for item in control.iter().filter(|item| item.level == SOL_SOCKET) {
            match item.kind {
                libc::SCM_RIGHTS => {
                    ensure(rights.len() + item.data.len() / 4 <= RIGHTS_MAX, EINVAL)?;
                    for fd in item.data.chunks_exact(4).map(i32::decode) {
                        rights.push(call.process().descriptors.get(Fd(fd))?.clone());
                    }
                }
                libc::SCM_CREDENTIALS if item.data.len() == own_credentials.len() => {
                    // Only root may send other credentials than its own.
                    ensure(item.data == own_credentials, EPERM)?;
                }
                _ => return Err(EINVAL),
            }
        }

        let from =
            if self.end.state.borrow().name.is_empty() { Vec::new() } else { self.end.address() };
        let control =
            vec![Control { level: SOL_SOCKET, kind: libc::SCM_CREDENTIALS, data: own_credentials }];
        Ok(Envelope { from, control, rights })
    }

    fn deliver(&self, to: &UnixEndpoint, bytes: Vec<u8>, envelope: Envelope) {
        let mut state = to.state.borrow_mut();
        assert!(!state.is_closed, "a closed socket gets no messages");
        state.queue.push_back(QueuedMessage::new(bytes, envelope, &self.end.common));
        to.common.queues.readable.wake();
    }

    /// Sends the next piece of a stream, from byte `start` of the message on. Returns its length.
    pub(super) fn send_bytes(
        &self,
        call: &Call<'_>,
        message: &Outgoing<'_>,
        start: usize,
    ) -> Result<usize> {
        let common = &self.end.common;
        // The descriptors travel with the first byte.
        let envelope = self.envelope(call, if start == 0 { &message.control } else { &[] })?;

        let peer = self.end.peer();
        ensure(message.to.is_none(), if peer.is_some() { EISCONN } else { EOPNOTSUPP })?;
        let peer = peer.ok_or(ENOTCONN)?;
        ensure(!common.is_write_shut.get() && !peer.state.borrow().is_closed, EPIPE)?;

        if message.buffers.len() == start {
            return Ok(0);
        }
        ensure(common.has_room(SO_SNDBUF), EAGAIN)?;

        // As in Linux, at least two pieces fit into the send buffer.
        let half_buffer = common.int_option(SOL_SOCKET, SO_SNDBUF) as usize / 2 - 64;
        let bytes = message.buffers.gather(start, PIECE_MAX.min(half_buffer))?;
        let count = bytes.len();
        self.deliver(&peer, bytes, envelope);
        Ok(count)
    }

    /// Sends a whole message of a `SOCK_DGRAM` or `SOCK_SEQPACKET` socket.
    pub(super) fn send_datagram(
        &self,
        call: &mut Call<'_>,
        message: &Outgoing<'_>,
    ) -> Result<usize> {
        let common = &self.end.common;
        let length = message.buffers.len();
        let envelope = self.envelope(call, &message.control)?;
        let to = match &message.to {
            Some(address) if !self.end.is_connection_oriented() => {
                self.unix.find(call, &self.end, address)?
            }
            _ => self.end.peer().ok_or(ENOTCONN)?,
        };

        // As in Linux, a message must be at least 32 bytes smaller than the send buffer.
        let length_max = common.int_option(SOL_SOCKET, SO_SNDBUF) as usize - 32;
        ensure(length <= length_max, EMSGSIZE)?;
        common.take_error()?;
        ensure(!common.is_write_shut.get(), EPIPE)?;
        // As in Linux, a send to a closed peer also disconnects this socket.
        if to.state.borrow().is_closed {
            self.end.state.borrow_mut().peer = None;
            return Err(ECONNREFUSED);
        }
        ensure(to.admits(&self.end), EPERM)?;
        ensure(!to.common.is_read_shut.get(), EPIPE)?;
        ensure(common.has_room(SO_SNDBUF) && !to.blocks_sender(&self.end), EAGAIN)?;

        self.deliver(&to, message.buffers.gather(0, length)?, envelope);
        Ok(length)
    }

    pub(super) fn receive_datagram(&self, buffers: &Buffers, flags: i32) -> Result<Received> {
        let mut state = self.end.state.borrow_mut();
        ensure(state.peer.is_some() || !self.end.is_connection_oriented(), ENOTCONN)?;
        let received =
            message::receive_datagram(&self.end.common, &mut state.queue, buffers, flags)?;
        // The queue may now have room for a blocked sender.
        state.wake_waiting();
        Ok(received)
    }

    /// Reads from a stream. It joins queued messages, and stops after one with descriptors. If the
    /// reader asks for credentials, it also stops before a message of another process.
    ///
    /// `start` is the number of bytes that this call has received already. With `MSG_PEEK` they are
    /// still in the queue, and must be skipped.
    pub(super) fn receive_bytes(
        &self,
        buffers: &Buffers,
        start: usize,
        flags: i32,
    ) -> Result<Received> {
        let common = &self.end.common;
        let mut state = self.end.state.borrow_mut();
        ensure(state.peer.is_some(), EINVAL)?;

        let is_peek = flags & libc::MSG_PEEK != 0;
        let mut skipped = if is_peek { start } else { 0 };
        let mut bytes = Vec::new();
        let mut envelope: Option<Envelope> = None;
        for queued in &state.queue {
            let unread = queued.unread().get(skipped..).unwrap_or_default();
            skipped = skipped.saturating_sub(queued.unread().len());
            if unread.is_empty() {
                continue;
            }

            let envelope = envelope.get_or_insert_with(|| queued.envelope.clone());
            if envelope.control != queued.envelope.control
                && common.is_on(SOL_SOCKET, libc::SO_PASSCRED)
            {
                break;
            }

            let room = buffers.len() - start - bytes.len();
            bytes.extend(&unread[..unread.len().min(room)]);
            envelope.rights.clone_from(&queued.envelope.rights);
            if start + bytes.len() == buffers.len() || !envelope.rights.is_empty() {
                break;
            }
        }

        let Some(envelope) = envelope else {
            // There is nothing to read. After a partial read, an error is left for the next call.
            if start == 0 {
                common.take_error()?;
            }
            ensure(common.is_read_shut.get(), EAGAIN)?;
            return Ok(Received::bytes(0));
        };

        buffers.scatter(start, &bytes)?;
        // The envelope keeps the descriptions open, so none is closed while the queue is borrowed.
        if !is_peek {
            consume(&mut state.queue, bytes.len());
        }
        Ok(Received { count: bytes.len(), is_truncated: false, envelope })
    }
}

/// Removes the first `count` bytes of a stream, and the descriptors that came with them.
fn consume(queue: &mut VecDeque<QueuedMessage>, mut count: usize) {
    while count > 0 {
        let first = queue.front_mut().expect("the bytes came from the queue");
        let taken = count.min(first.unread().len());
        first.taken += taken;
        count -= taken;

        first.envelope.rights.clear();
        if first.unread().is_empty() {
            queue.pop_front();
        }
    }
}
