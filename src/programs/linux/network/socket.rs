//! A socket as a file. A [`Protocol`] never blocks: it fails with `EAGAIN`. Here that becomes a
//! wait, with the socket's timeouts.
//!
//! A call that waits returns `BLOCKED`, a pseudo-errno that no program sees. The kernel runs the
//! call again from its start when the socket has changed.
//!
//! Sources: socket(7), send(2), recv(2), and "Interruption of system calls" in signal(7).

use std::fmt::Debug;

use elara_base::primitives::time::LocalTime;
use nix::libc::{self, MSG_DONTWAIT, SO_RCVTIMEO, SO_SNDTIMEO, SOL_SOCKET};

use super::common::SocketCommon;
use super::interfaces;
use super::message::{Outgoing, Received};
use crate::buffers::Buffers;
use crate::call::{Call, OnSignal};
use crate::descriptors::{Events, File, Queues, Status, Transfer};
use crate::errno::{BLOCKED, EAGAIN, EALREADY, EINPROGRESS, EINVAL, ENOPROTOOPT, EOPNOTSUPP};
use crate::errno::{EMFILE, EPIPE, Errno, Result, ensure};
use crate::memory::Pointer;

/// `net.core.somaxconn`
const BACKLOG_MAX: u32 = 4_096;

/// The operations of one kind of socket. Addresses are encoded, as the program has them. Dropping
/// it closes the socket.
pub(crate) trait Protocol: Debug {
    fn common(&self) -> &SocketCommon;

    fn bind(&self, call: &mut Call<'_>, address: &[u8]) -> Result;

    /// `EINPROGRESS`, `EALREADY` and `EAGAIN` mean that a blocking call waits until the socket is
    /// writable.
    fn connect(&self, call: &mut Call<'_>, address: &[u8]) -> Result;

    fn listen(&self, _call: &Call<'_>, _backlog: usize) -> Result {
        Err(EOPNOTSUPP)
    }

    fn is_listening(&self) -> bool {
        false
    }

    /// Returns a connection, and the address of its peer.
    fn accept(&self) -> Result<(Box<dyn Protocol>, Vec<u8>)> {
        Err(EOPNOTSUPP)
    }

    fn shut_down(&self, _reading: bool, _writing: bool) -> Result {
        Err(EOPNOTSUPP)
    }

    fn local_address(&self) -> Vec<u8>;

    fn peer_address(&self) -> Result<Vec<u8>>;

    /// When the last segment of the peer arrived, if the socket has an open TCP connection.
    fn heard_at(&self) -> Option<LocalTime> {
        None
    }

    /// Sends a whole datagram, or some bytes of a stream from `start` on. Returns their number.
    fn send(&self, call: &mut Call<'_>, message: &Outgoing<'_>, start: usize) -> Result<usize>;

    /// Receives a datagram, or some bytes of a stream into the buffers from `start` on. With
    /// `MSG_PEEK`, it skips as many.
    fn receive(&self, buffers: &Buffers, start: usize, flags: i32) -> Result<Received>;

    fn events(&self) -> Events;

    /// The result of `SIOCINQ`.
    fn unread(&self) -> Result<usize>;

    /// The result of `SIOCOUTQ`.
    fn unsent(&self) -> usize {
        0
    }

    /// The value of an option that depends on the state of the protocol.
    fn option(&self, _level: i32, _name: i32) -> Option<Vec<u8>> {
        None
    }

    /// The program has set an option.
    fn on_option(&self) {}
}

#[derive(Debug)]
pub(crate) struct Socket {
    pub protocol: Box<dyn Protocol>,
}

impl Socket {
    fn is_stream(&self) -> bool {
        self.protocol.common().kind.socket_type == libc::SOCK_STREAM
    }

    /// Blocks the call, or returns `EAGAIN` if it may wait no longer. `timeout_option` is
    /// `SO_RCVTIMEO` to wait for input, or `SO_SNDTIMEO` to wait for room.
    fn wait(&self, call: &mut Call<'_>, timeout_option: i32, flags: i32) -> Errno {
        let common = self.protocol.common();
        let deadline = common.timeout(timeout_option).map(|timeout| call.deadline(timeout));
        if flags & MSG_DONTWAIT != 0 || deadline.is_some_and(|deadline| deadline <= call.now()) {
            return EAGAIN;
        }

        let Queues { readable, writable } = &common.queues;
        let queue = if timeout_option == SO_RCVTIMEO { readable } else { writable };
        // A call with a timeout is never restarted after a signal.
        let on_signal = if deadline.is_some() { OnSignal::Fail } else { OnSignal::Restart };
        call.block([queue], deadline, on_signal)
    }

    pub fn listen(&self, call: &Call<'_>, backlog: u32) -> Result {
        self.protocol.listen(call, backlog.min(BACKLOG_MAX) as usize)
    }

    pub fn accept(&self, call: &mut Call<'_>, flags: i32) -> Result<(Box<dyn Protocol>, Vec<u8>)> {
        let has_connection = self.protocol.common().kind.protocol == libc::IPPROTO_TCP
            && self.protocol.is_listening()
            && self.protocol.events() & libc::POLLIN != 0;
        if has_connection && call.kernel.network.faults.fails_accept(&mut call.machine) {
            return Err(EMFILE);
        }

        match self.protocol.accept() {
            Err(EAGAIN) => Err(self.wait(call, SO_RCVTIMEO, flags)),
            result => result,
        }
    }

    pub fn connect(&self, call: &mut Call<'_>, address: &[u8], flags: i32) -> Result {
        let pending = match self.protocol.connect(call, address) {
            Err(pending @ (EINPROGRESS | EALREADY | EAGAIN)) => pending,
            result => return result,
        };

        match self.wait(call, SO_SNDTIMEO, flags) {
            // A blocking call has timed out. It sees `EALREADY` only because it has run again.
            EAGAIN if pending == EALREADY && call.progress.has_blocked => Err(EINPROGRESS),
            EAGAIN => Err(pending),
            error => Err(error),
        }
    }

    /// Sends a message, and returns the number of bytes sent. `done` counts the bytes sent so far;
    /// the caller keeps it while the call is blocked, so that the next attempt continues there.
    pub fn send(
        &self,
        call: &mut Call<'_>,
        message: &Outgoing<'_>,
        done: &mut usize,
    ) -> Result<usize> {
        if message.flags & (libc::MSG_OOB | libc::MSG_FASTOPEN) != 0 {
            return Err(call.refuse("`MSG_OOB` or `MSG_FASTOPEN`", EOPNOTSUPP));
        }
        // This fails with `ENOBUFS` if the node's sockets together hold too many bytes.
        self.protocol.common().check_budget()?;

        // Another thread may have shortened the buffers while this one was blocked.
        *done = message.buffers.len().min(*done);
        let error = loop {
            match self.protocol.send(call, message, *done) {
                Ok(count) => *done += count,
                Err(EAGAIN) => break self.wait(call, SO_SNDTIMEO, message.flags),
                Err(error) => break error,
            }
            if *done >= message.buffers.len() {
                return Ok(*done);
            }
            assert!(self.is_stream(), "a datagram is sent as a whole");
        };

        // After a partial send, the call returns the count and not the error, unless it only waits.
        if *done > 0 && error != BLOCKED {
            return Ok(*done);
        }
        if error == EPIPE && self.is_stream() && message.flags & libc::MSG_NOSIGNAL == 0 {
            call.raise(libc::SIGPIPE);
        }
        Err(error)
    }

    /// Receives a message. `done` is the number of bytes in the buffers, which the caller keeps
    /// while the call is blocked.
    pub fn receive(
        &self,
        call: &mut Call<'_>,
        buffers: &Buffers,
        flags: i32,
        done: &mut usize,
    ) -> Result<Received> {
        // There is never urgent data, and errors are not queued.
        ensure(flags & libc::MSG_OOB == 0, EINVAL)?;
        ensure(flags & libc::MSG_ERRQUEUE == 0, EAGAIN)?;

        // A read of a stream waits for this many bytes.
        let wanted = if flags & libc::MSG_WAITALL == 0 {
            buffers
                .len()
                .min(self.protocol.common().int_option(SOL_SOCKET, libc::SO_RCVLOWAT) as usize)
        } else {
            buffers.len()
        };
        *done = buffers.len().min(*done);

        let error = loop {
            match self.protocol.receive(buffers, *done, flags) {
                Ok(received) => {
                    *done += received.count;
                    // The end of the stream and passed descriptors (`SCM_RIGHTS`) both end the
                    // read.
                    let is_last = received.count == 0 || !received.envelope.rights.is_empty();
                    if !self.is_stream() || is_last || *done >= wanted {
                        return Ok(Received { count: *done, ..received });
                    }
                }
                Err(EAGAIN) => break self.wait(call, SO_RCVTIMEO, flags),
                Err(error) => break error,
            }
        };

        // After a partial read, the call returns the bytes and not the error, unless it only waits.
        if *done > 0 && error != BLOCKED { Ok(Received::bytes(*done)) } else { Err(error) }
    }

    /// Runs a transfer that is the only one of its call, and keeps its number of bytes in the
    /// call's progress.
    pub fn with_call_progress<T>(
        call: &mut Call<'_>,
        transfer: impl FnOnce(&mut Call<'_>, &mut usize) -> Result<T>,
    ) -> Result<T> {
        let mut done = call.progress.transferred;
        let result = transfer(call, &mut done);
        call.progress.transferred = done;
        result
    }

    pub fn option(&self, level: i32, name: i32) -> Result<Vec<u8>> {
        if (level, name) == (SOL_SOCKET, libc::SO_ACCEPTCONN) {
            return Ok(i32::from(self.protocol.is_listening()).to_le_bytes().to_vec());
        }
        match self.protocol.option(level, name) {
            Some(value) => Ok(value),
            None => self.protocol.common().option(level, name),
        }
    }

    pub fn set_option(&self, call: &mut Call<'_>, level: i32, name: i32, value: &[u8]) -> Result {
        let common = self.protocol.common();
        let result = common.set_option(level, name, value);
        if result == Err(ENOPROTOOPT) {
            // The report names the unsupported option if the program then ends.
            let option = format!("the socket option {name} of level {level}");
            return Err(call.refuse(option, ENOPROTOOPT));
        }
        result?;

        // A larger send buffer may have room for a blocked writer.
        if (level, name) == (SOL_SOCKET, libc::SO_SNDBUF) {
            common.queues.writable.wake();
        }
        self.protocol.on_option();
        Ok(())
    }
}

const fn flags_of(transfer: &Transfer<'_>) -> i32 {
    if transfer.is_non_blocking() { MSG_DONTWAIT } else { 0 }
}

impl File for Socket {
    fn name(&self, _call: &Call<'_>) -> Vec<u8> {
        format!("socket:[{}]", self.protocol.common().inode.get()).into_bytes()
    }

    fn status(&self, _call: &mut Call<'_>) -> Result<Status> {
        Ok(Status::anonymous(libc::S_IFSOCK | 0o777, self.protocol.common().inode.get()))
    }

    fn read(&self, call: &mut Call<'_>, transfer: &Transfer<'_>) -> Result<usize> {
        if transfer.buffers.len() == 0 {
            return Ok(0);
        }

        let flags = flags_of(transfer);
        let received = Self::with_call_progress(call, |call, done| {
            self.receive(call, transfer.buffers, flags, done)
        })?;
        Ok(received.count)
    }

    fn write(&self, call: &mut Call<'_>, transfer: &Transfer<'_>) -> Result<usize> {
        let flags = flags_of(transfer);
        let message = Outgoing { buffers: transfer.buffers, to: None, control: Vec::new(), flags };
        Self::with_call_progress(call, |call, done| self.send(call, &message, done))
    }

    fn ioctl(&self, call: &mut Call<'_>, request: u32, argument: Pointer) -> Result<i64> {
        const SIOCINQ: u32 = libc::FIONREAD as u32;
        const SIOCOUTQ: u32 = libc::TIOCOUTQ as u32;
        const SIOCATMARK: u32 = 0x8905;

        match request {
            SIOCINQ => call.memory.set(argument, self.protocol.unread()? as i32)?,
            SIOCOUTQ => call.memory.set(argument, self.protocol.unsent() as i32)?,
            // There is never urgent data, so a reader is never at its mark.
            SIOCATMARK => call.memory.set(argument, 0_i32)?,
            _ => interfaces::ioctl(call.kernel.network.host, call.memory, request, argument)?,
        }
        Ok(0)
    }

    fn events(&self, _call: &Call<'_>) -> Events {
        self.protocol.common().events() | self.protocol.events()
    }

    fn queues(&self) -> Option<Queues> {
        Some(self.protocol.common().queues.clone())
    }
}
