//! The operations of a Unix socket.

use std::rc::Rc;

use nix::libc;

use super::{Unix, UnixBacklog, UnixEndpoint, credentials, decode};
use crate::buffers::Buffers;
use crate::call::Call;
use crate::descriptors::{Events, READABLE, WRITABLE};
use crate::errno::{
    EAGAIN, ECONNREFUSED, EINVAL, EISCONN, ENOTCONN, EOPNOTSUPP, EPERM, Result, ensure,
};
use crate::network::address;
use crate::network::common::{SocketCommon, events_if};
use crate::network::message::{Outgoing, Received};
use crate::network::socket::Protocol;
use crate::processes::Pid;

#[derive(Debug)]
pub(in crate::network) struct UnixSocket {
    pub(super) unix: Rc<Unix>,
    pub(super) end: Rc<UnixEndpoint>,
    /// Whether it is in the backlog of a listener.
    is_pending: bool,
}

impl UnixSocket {
    pub fn new(unix: &Rc<Unix>, common: Rc<SocketCommon>) -> Self {
        Self { unix: Rc::clone(unix), end: unix.add(common), is_pending: false }
    }

    /// Connects two sockets of a process.
    pub fn pair_with(&self, other: &Self, owner: Pid) {
        for (one, other) in [(self, other), (other, self)] {
            let mut state = one.end.state.borrow_mut();
            assert!(state.peer.is_none(), "a socket has one connection");
            state.peer = Some(Rc::clone(&other.end));
            state.peer_process = Some(owner);
        }
    }

    fn is_stream(&self) -> bool {
        self.end.common.kind.socket_type == libc::SOCK_STREAM
    }

    /// Puts a new connection into the backlog of a listener.
    fn connect_to_listener(&self, listener: &UnixEndpoint, caller: Pid) -> Result {
        let is_full = listener.state.borrow().backlog.as_ref().ok_or(ECONNREFUSED)?.is_full();
        ensure(!listener.common.is_read_shut.get(), ECONNREFUSED)?;
        if is_full {
            listener.wake_when_room(&self.end);
            return Err(EAGAIN);
        }
        ensure(self.end.peer().is_none(), EISCONN)?;
        ensure(!self.is_listening(), EINVAL)?;

        let mut accepted = Self::new(&self.unix, listener.common.child());
        accepted.is_pending = true;
        self.pair_with(&accepted, caller);

        // The accepted end has the listener's name, and the client sees the listener's credentials.
        let mut state = listener.state.borrow_mut();
        accepted.end.state.borrow_mut().name.clone_from(&state.name);
        self.end.state.borrow_mut().peer_process = state.peer_process;
        state.backlog.as_mut().expect("it listens").queue.push_back(accepted);
        listener.common.queues.readable.wake();
        Ok(())
    }
}

impl Protocol for UnixSocket {
    fn common(&self) -> &SocketCommon {
        &self.end.common
    }

    fn bind(&self, call: &mut Call<'_>, address: &[u8]) -> Result {
        let name = decode(address)?;
        // A socket that has a name keeps it. As in Linux, a request for an automatic name succeeds.
        if !self.end.state.borrow().name.is_empty() {
            return ensure(name.is_empty(), EINVAL);
        }
        self.unix.bind(call, &self.end, name)
    }

    fn connect(&self, call: &mut Call<'_>, address: &[u8]) -> Result {
        // Connecting a datagram socket to `AF_UNSPEC` dissolves the association. See connect(2).
        if !self.end.is_connection_oriented() && address::family(address)? == libc::AF_UNSPEC {
            self.end.state.borrow_mut().peer = None;
            return Ok(());
        }

        let other = self.unix.find(call, &self.end, address)?;
        if self.end.is_connection_oriented() {
            return self.connect_to_listener(&other, call.pid);
        }

        // A datagram socket that is connected to a third one refuses this one.
        ensure(other.admits(&self.end), EPERM)?;
        self.end.state.borrow_mut().peer = Some(other);
        Ok(())
    }

    fn listen(&self, call: &Call<'_>, backlog: usize) -> Result {
        ensure(self.end.is_connection_oriented(), EOPNOTSUPP)?;
        let mut state = self.end.state.borrow_mut();
        ensure(!state.name.is_empty() && state.peer.is_none(), EINVAL)?;

        state.backlog.get_or_insert_with(UnixBacklog::default).limit = backlog;
        state.peer_process = Some(call.pid);
        // A larger backlog may have room for a blocked `connect`.
        state.wake_waiting();
        Ok(())
    }

    fn is_listening(&self) -> bool {
        self.end.state.borrow().backlog.is_some()
    }

    fn accept(&self) -> Result<(Box<dyn Protocol>, Vec<u8>)> {
        ensure(self.end.is_connection_oriented(), EOPNOTSUPP)?;
        let mut state = self.end.state.borrow_mut();
        let backlog = state.backlog.as_mut().ok_or(EINVAL)?;
        let Some(mut accepted) = backlog.queue.pop_front() else {
            return Err(if self.end.common.is_read_shut.get() { EINVAL } else { EAGAIN });
        };

        accepted.is_pending = false;
        state.wake_waiting();
        let peer = accepted.peer_address().expect("it is connected");
        Ok((Box::new(accepted), peer))
    }

    fn shut_down(&self, reading: bool, writing: bool) -> Result {
        self.end.common.shut(reading, writing);
        if self.end.is_connection_oriented()
            && let Some(peer) = self.end.peer()
        {
            // For the peer, the directions are swapped.
            peer.common.shut(writing, reading);
        }
        Ok(())
    }

    fn local_address(&self) -> Vec<u8> {
        self.end.address()
    }

    fn peer_address(&self) -> Result<Vec<u8>> {
        Ok(self.end.peer().ok_or(ENOTCONN)?.address())
    }

    fn send(&self, call: &mut Call<'_>, message: &Outgoing<'_>, start: usize) -> Result<usize> {
        if self.is_stream() {
            self.send_bytes(call, message, start)
        } else {
            self.send_datagram(call, message)
        }
    }

    fn receive(&self, buffers: &Buffers, start: usize, flags: i32) -> Result<Received> {
        let mut received = if self.is_stream() {
            self.receive_bytes(buffers, start, flags)?
        } else {
            self.receive_datagram(buffers, flags)?
        };

        // Each message carries the sender's credentials, but the reader gets them only on request.
        if !self.end.common.is_on(libc::SOL_SOCKET, libc::SO_PASSCRED) {
            received.envelope.control.clear();
        }
        Ok(received)
    }

    fn events(&self) -> Events {
        let end = &self.end;
        if let Some(backlog) = &end.state.borrow().backlog {
            return events_if(!backlog.queue.is_empty(), READABLE);
        }

        let peer = end.peer();
        // If the peer's queue is full, this also asks for a wake-up when it has room.
        let is_peer_full = peer.as_ref().is_some_and(|peer| peer.blocks_sender(end));
        events_if(!end.state.borrow().queue.is_empty(), READABLE)
            | events_if(end.common.is_mostly_free() && !is_peer_full, WRITABLE | libc::POLLWRBAND)
            | events_if(end.is_connection_oriented() && peer.is_none(), libc::POLLHUP)
    }

    fn unread(&self) -> Result<usize> {
        ensure(!self.is_listening(), EINVAL)?;

        // A datagram socket reports only the size of its next message.
        let count = if self.end.is_connection_oriented() { usize::MAX } else { 1 };
        let state = self.end.state.borrow();
        Ok(state.queue.iter().take(count).map(|message| message.unread().len()).sum())
    }

    fn unsent(&self) -> usize {
        self.end.common.charged_bytes()
    }

    fn option(&self, level: i32, name: i32) -> Option<Vec<u8>> {
        let is_peer_credentials = level == libc::SOL_SOCKET && name == libc::SO_PEERCRED;
        is_peer_credentials.then(|| credentials(self.end.state.borrow().peer_process))
    }
}

impl Drop for UnixSocket {
    fn drop(&mut self) {
        self.unix.close(&self.end, self.is_pending);
    }
}
