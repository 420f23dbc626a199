//! The emulation of system calls that use a network address or a socket option.

use std::rc::Rc;

use elara_base::node::context::Machine;
use nix::libc;

use crate::address::{Address, Family, write_address};
use crate::arch::{Syscall, sys};
use crate::calls::{Next, is_ready};
use crate::guest::{Guest, ThreadId, Wait};
use crate::memory::Memory;
use crate::process::Process;

pub(crate) const SOCKET_CALLS: [i64; 10] = [
    sys::SYS_socket,
    sys::SYS_bind,
    sys::SYS_listen,
    sys::SYS_accept,
    sys::SYS_accept4,
    sys::SYS_connect,
    sys::SYS_getsockname,
    sys::SYS_getpeername,
    sys::SYS_getsockopt,
    sys::SYS_setsockopt,
];

const STREAM: u64 = libc::SOCK_STREAM as u64;
const DATAGRAMS: u64 = libc::SOCK_DGRAM as u64;

/// The option for the read timeout, in its old and new version.
const READ_TIMEOUT: [u64; 2] = [libc::SO_RCVTIMEO as u64, 66];

const IPV6: u64 = libc::IPPROTO_IPV6 as u64;

impl Guest {
    /// Emulates a system call on a socket.
    pub fn socket_call(
        &mut self,
        thread_id: ThreadId,
        call: &Syscall,
        machine: &mut Machine<'_>,
    ) -> nix::Result<Next> {
        let process = Rc::clone(&self.threads[&thread_id].process);
        let [descriptor, second, third, value_at, length_at, _] = call.args;
        if call.number == sys::SYS_socket {
            return self.socket(thread_id, call);
        }
        let Some((socket, state)) = self.sockets.find(&process, descriptor) else {
            return self.local_socket_call(thread_id, call, &process);
        };
        let result = match call.number {
            sys::SYS_bind | sys::SYS_listen => {
                let address = match call.number {
                    sys::SYS_bind => Address::read(&*process, second),
                    // A program may listen without binding an address first.
                    _ => (state.local.port == 0).then_some(Address::ANY),
                };
                let copy = process.descriptor(descriptor as i32).ok_or(nix::Error::EBADF)?;
                let bound = address.map_or(Ok(()), |it| self.sockets.bind(socket, &copy, it));
                match bound {
                    Ok(()) if call.number == sys::SYS_listen => {
                        rustix::net::listen(&copy, i32::from(i16::MAX))
                            .map_or_else(|error| -i64::from(error.raw_os_error()), |()| 0)
                    }
                    bound => bound.map_or_else(|error| -i64::from(error), |()| 0),
                }
            }
            sys::SYS_accept | sys::SYS_accept4 => {
                return self.accept(thread_id, call, socket);
            }
            sys::SYS_connect => return self.connect(thread_id, call, socket, machine),
            sys::SYS_getsockname => {
                write_address(&*process, &state.local.bytes(state.family), second, third);
                0
            }
            sys::SYS_getpeername => match state.peer {
                Some(peer) => {
                    write_address(&*process, &peer.bytes(state.family), second, third);
                    0
                }
                None => -i64::from(libc::ENOTCONN),
            },
            sys::SYS_setsockopt => {
                let is_v6only = second == IPV6 && third == libc::IPV6_V6ONLY as u64;
                if is_v6only && state.local.port != 0 {
                    -i64::from(libc::EINVAL) // only before `bind`
                } else {
                    if is_v6only {
                        state.only_ipv6 = process.word(value_at) != 0;
                    } else if second == libc::SOL_SOCKET as u64 && READ_TIMEOUT.contains(&third) {
                        let span = process.timeval(value_at);
                        state.timeout = (span > 0).then_some(span);
                    }
                    0
                }
            }
            _ => {
                let is_sol_socket = second == libc::SOL_SOCKET as u64;
                let value = match third as i32 {
                    libc::SO_ERROR if is_sol_socket => std::mem::take(&mut state.error),
                    libc::SO_DOMAIN if is_sol_socket => state.family.number(),
                    _ if is_sol_socket => return Ok(Next::Continue),
                    libc::IPV6_V6ONLY if second == IPV6 => i32::from(state.only_ipv6),
                    _ => 0,
                };
                process.write(
                    value_at,
                    &value.to_le_bytes()[..4.min(process.word(length_at) as usize)],
                );
                0
            }
        };
        self.finish(thread_id, call, result)
    }

    /// Emulates an IP socket with a Unix socket.
    fn socket(&mut self, thread_id: ThreadId, call: &Syscall) -> nix::Result<Next> {
        let [family, kind, ..] = call.args;
        if family == libc::AF_UNIX as u64 {
            return Ok(Next::Continue);
        }
        let (is_stream, is_udp) = (kind & 0xf == STREAM, kind & 0xf == DATAGRAMS);
        let Some(family) = Family::of(family).filter(|_| is_stream || is_udp) else {
            return self.finish(thread_id, call, -i64::from(libc::EAFNOSUPPORT));
        };
        let local = [libc::AF_UNIX as u64, kind, 0, 0, 0, 0];
        let descriptor = self.execute_as(thread_id, call, local)?;
        if descriptor >= 0 {
            let process = &self.threads[&thread_id].process;
            if let Some(socket) = self.sockets.add(process, descriptor as i32, family) {
                socket.is_udp = is_udp;
            }
        }
        Ok(Next::Continue)
    }

    fn accept(&mut self, thread_id: ThreadId, call: &Syscall, listening: u64) -> nix::Result<Next> {
        let [descriptor, address, length, flags, ..] = call.args;
        let process = Rc::clone(&self.threads[&thread_id].process);
        if !is_ready(&process, call) {
            if process.is_non_blocking(descriptor) {
                return self.finish(thread_id, call, -i64::from(libc::EAGAIN));
            }
            return Ok(self.wait(thread_id, call, Wait::Descriptor, u64::MAX));
        }
        let accepted = self.execute_as(thread_id, call, [descriptor, 0, 0, flags, 0, 0])?;
        if accepted >= 0
            && let Some(peer) = self.sockets.accepted(&process, accepted as i32, listening)
            && address != 0
        {
            write_address(&*process, &peer, address, length);
        }
        Ok(Next::Continue)
    }

    fn connect(
        &mut self,
        thread_id: ThreadId,
        call: &Syscall,
        socket: u64,
        machine: &mut Machine<'_>,
    ) -> nix::Result<Next> {
        let process = Rc::clone(&self.threads[&thread_id].process);
        let descriptor = call.args[0];
        let Some(to) = Address::read(&*process, call.args[1]) else {
            return self.finish(thread_id, call, -i64::from(libc::EAFNOSUPPORT));
        };
        let copy = process.descriptor(descriptor as i32).ok_or(nix::Error::EBADF)?;
        if self.sockets.connect_datagrams(socket, &copy, to) {
            return self.finish(thread_id, call, 0);
        }
        let result = match self.sockets.connect(socket, &copy, to, machine.random()) {
            Ok(true) => 0,
            Ok(false) if process.is_non_blocking(descriptor) => -i64::from(libc::EINPROGRESS),
            Ok(false) => {
                return Ok(self.wait(thread_id, call, Wait::Connection(socket), u64::MAX));
            }
            Err(error) => -i64::from(error),
        };
        self.finish(thread_id, call, result)
    }

    /// Sends or receives a datagram. `None` if the system call is about another kind of socket, or has no address.
    pub fn datagram_call(
        &mut self,
        thread_id: ThreadId,
        call: &Syscall,
    ) -> nix::Result<Option<Next>> {
        let process = Rc::clone(&self.threads[&thread_id].process);
        let [descriptor, second, third, flags, address, length_at] = call.args;
        let found = self.sockets.find(&process, descriptor);
        let Some((socket, state)) = found.filter(|(_, socket)| socket.is_udp) else {
            return Ok(None);
        };
        let family = state.family;
        let is_message = [sys::SYS_sendmsg, sys::SYS_recvmsg].contains(&(call.number));
        // A `msghdr` contains the address, its length, the buffers and their number.
        let (address, length_at) =
            if is_message { (process.long(second), second + 8) } else { (address, length_at) };
        if [sys::SYS_sendto, sys::SYS_sendmsg].contains(&(call.number)) {
            let Some(to) = Address::read(&*process, address).filter(|_| address != 0) else {
                return Ok(None);
            };
            let bytes = if is_message {
                process.read_vectored(process.long(second + 16), process.long(second + 24))
            } else {
                process.content(second, third as usize)
            };
            let copy = process.descriptor(descriptor as i32).ok_or(nix::Error::EBADF)?;
            let sent = bytes.len() as i64;
            self.sockets.send_datagram(socket, &copy, to, bytes);
            return self.finish(thread_id, call, sent).map(Some);
        }
        // Saves `addrlen`: the kernel overwrites it with the length of the Unix address.
        let room = process.word(length_at);
        let read = self.execute(thread_id)?;
        let flags = if is_message { third } else { flags };
        let is_peek = flags & libc::MSG_PEEK as u64 != 0;
        if read >= 0
            && let Some(sender) = self.sockets.sender(socket, is_peek)
            && address != 0
        {
            process.write(length_at, &room.to_le_bytes());
            write_address(&*process, &sender.bytes(family), address, length_at);
        }
        Ok(Some(Next::Continue))
    }

    /// A system call on a Unix socket of the program. It must not reach other programs of this machine.
    fn local_socket_call(
        &mut self,
        thread_id: ThreadId,
        call: &Syscall,
        process: &Process,
    ) -> nix::Result<Next> {
        let takes_address = [sys::SYS_bind, sys::SYS_connect].contains(&(call.number));
        let at = call.args[1] + 2;
        // An abstract name begins with a zero. It belongs to the whole machine, and not to a folder.
        let is_abstract = || process.bytes::<1>(at) == [0];
        let path = || process.path(libc::AT_FDCWD as u64, at);
        if takes_address && call.args[2] > 2 && (is_abstract() || !self.folder.allows(&path())) {
            return self.finish(thread_id, call, -i64::from(libc::ECONNREFUSED));
        }
        Ok(Next::Continue)
    }
}
