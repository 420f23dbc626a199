//! The emulation of system calls that create, connect and configure sockets.

use std::collections::VecDeque;

use elara::node::context::Machine;
use elara::process::address::{Address, Family, write_address};
use elara::process::memory::Memory;
use libc::{EAFNOSUPPORT, EINVAL, O_NONBLOCK, O_RDWR};

use super::descriptors::{Object, OpenKey};
use super::io_calls::Direction;
use super::process::{CallResult, GreenThread, VirtualProcess};
use super::sockets::{OtherEnd, SocketState, VirtualSocket};
use super::switch::Call;

/// The bits of a socket's type without its flags.
const SOCKET_TYPE: u64 = 0xf;

impl VirtualProcess {
    /// Emulates `socket`.
    pub(super) fn socket(&mut self, call: &Call) -> CallResult {
        let [family, kind, ..] = call.args;
        let is_unix = family as i32 == libc::AF_UNIX;
        let family = if is_unix { None } else { Some(Family::of(family).ok_or(EAFNOSUPPORT)?) };
        let state = match (kind & SOCKET_TYPE) as i32 {
            libc::SOCK_STREAM => SocketState::Unconnected,
            libc::SOCK_DGRAM => SocketState::Datagrams(VecDeque::new()),
            _ => return Err(EAFNOSUPPORT.into()),
        };
        let socket = VirtualSocket::new(family, state);
        Ok(self.descriptors.add(Object::Socket(socket), O_RDWR | kind as i32 & O_NONBLOCK))
    }

    /// Creates a pipe or a pair of sockets, and writes both descriptors to `at`.
    pub(super) fn pipe(&mut self, at: u64, flags: u64) -> i64 {
        let open = &mut self.descriptors;
        let end = |other| Object::Socket(VirtualSocket::pipe(other));
        let flags = O_RDWR | flags as i32 & O_NONBLOCK;
        let first = open.open(end(OtherEnd::Closed), flags);
        let second = open.open(end(OtherEnd::Local(first)), flags);
        open.socket(first).stream().other = OtherEnd::Local(second);
        let descriptors = [first, second].map(|key| (open.duplicate(key, 0) as i32).to_le_bytes());
        self.memory.write(at, descriptors.as_flattened());
        0
    }

    /// Emulates a call whose first argument is a socket.
    pub(super) fn socket_call(
        &mut self,
        thread: &mut GreenThread,
        machine: &mut Machine<'_>,
    ) -> CallResult {
        let Call { number, args: [descriptor, second, third, ..], .. } = thread.call;
        let (open, memory) = (&mut self.descriptors, &self.memory);
        let key = open.key(descriptor)?;
        let Object::Socket(socket) = &mut open[key].object else {
            return Err(libc::ENOTSOCK.into());
        };
        match number {
            // The C library looks for a daemon this way, and continues without it.
            libc::SYS_connect if socket.family.is_none() => return Err(libc::ECONNREFUSED.into()),
            libc::SYS_bind | libc::SYS_listen if socket.family.is_none() => {
                return Err(self.refuse("`bind` of a Unix socket", EAFNOSUPPORT));
            }
            libc::SYS_connect => return self.connect(thread, key, machine),
            libc::SYS_accept | libc::SYS_accept4 => return self.accept(thread, key),
            libc::SYS_bind => {
                self.network.bind(open, key, Address::read(memory, second).ok_or(EAFNOSUPPORT)?)?;
            }
            libc::SYS_listen => match socket.state {
                SocketState::Listening(_) => {}
                SocketState::Unconnected => {
                    socket.state = SocketState::Listening(VecDeque::new());
                    // A program may listen without binding an address first.
                    if socket.local.port == 0 {
                        self.network.bind(open, key, Address::ANY)?;
                    }
                }
                _ => return Err(EINVAL.into()),
            },
            libc::SYS_shutdown => self.network.shut_down(open, key, second as i32)?,
            libc::SYS_getpeername if matches!(&socket.state, SocketState::Stream(it) if self.network.is_connecting(it)) =>
            {
                return Err(libc::ENOTCONN.into());
            }
            libc::SYS_getsockname | libc::SYS_getpeername => {
                let address =
                    if number == libc::SYS_getsockname { Some(socket.local) } else { socket.peer };
                let bytes = match socket.family {
                    Some(family) => address.ok_or(libc::ENOTCONN)?.bytes(family),
                    None => (libc::AF_UNIX as u16).to_le_bytes().to_vec(),
                };
                write_address(memory, &bytes, second, third);
            }
            libc::SYS_setsockopt => set_option(memory, socket, &thread.call),
            _ => get_option(memory, socket, &thread.call),
        }
        Ok(0)
    }

    /// A blocking call is repeated until the other end has responded.
    fn connect(
        &mut self,
        thread: &mut GreenThread,
        key: OpenKey,
        machine: &mut Machine<'_>,
    ) -> CallResult {
        let open = &mut self.descriptors;
        let to = Address::read(&self.memory, thread.call.args[1]).ok_or(EAFNOSUPPORT)?;
        match open.socket(key).state {
            SocketState::Unconnected => self.network.connect(open, key, to, machine.random())?,
            SocketState::Stream(_) => {}
            SocketState::Listening(_) => return Err(EINVAL.into()),
            SocketState::Datagrams(_) => {
                if open.socket(key).local.port == 0 {
                    self.network.bind(open, key, Address::ANY)?;
                }
                let socket = open.socket(key);
                (socket.local, socket.peer) =
                    (Address::of(machine.id(), socket.local.port), Some(to));
                return Ok(0);
            }
        }
        let socket = open.socket(key);
        if socket.stream().other == OtherEnd::Closed {
            // The program may try again with the same socket.
            (socket.state, socket.peer) = (SocketState::Unconnected, None);
            return Err(socket.take_error().err().unwrap_or(libc::ECONNABORTED).into());
        }
        if !self.network.is_connecting(open.socket(key).stream()) {
            Ok(0)
        } else if open[key].is_blocking() {
            self.wait_for_descriptor(thread, None, 0)
        } else {
            Err(libc::EINPROGRESS.into())
        }
    }

    fn accept(&mut self, thread: &mut GreenThread, listener: OpenKey) -> CallResult {
        let Call { number, args: [_, address_at, length_at, flags, ..], .. } = thread.call;
        let open = &mut self.descriptors;
        let SocketState::Listening(backlog) = &mut open.socket(listener).state else {
            return Err(EINVAL.into());
        };
        let Some(key) = backlog.pop_front() else {
            return self.wait_for_transfer(thread, listener, Direction::Read, 0);
        };
        thread.polls = 0;
        if number == libc::SYS_accept4 {
            open[key].flags |= flags as i32 & O_NONBLOCK;
        }
        if let VirtualSocket { family: Some(family), peer: Some(peer), .. } = *open.socket(key) {
            write_address(&self.memory, &peer.bytes(family), address_at, length_at);
        }
        Ok(open.duplicate(key, 0))
    }
}

/// Most options are accepted and ignored.
fn set_option(memory: &impl Memory, socket: &mut VirtualSocket, call: &Call) {
    let [_, level, option, value_at, ..] = call.args;
    let timeout = || Some(memory.timeval(value_at)).filter(|&span| span > 0);
    match (level as i32, option as i32) {
        (libc::IPPROTO_IPV6, libc::IPV6_V6ONLY) if socket.local.port == 0 => {
            socket.only_ipv6 = memory.word(value_at) != 0;
        }
        (libc::SOL_SOCKET, libc::SO_RCVTIMEO) => socket.read_timeout = timeout(),
        (libc::SOL_SOCKET, libc::SO_SNDTIMEO) => socket.write_timeout = timeout(),
        _ => {}
    }
}

fn get_option(memory: &impl Memory, socket: &mut VirtualSocket, call: &Call) {
    let [_, level, option, value_at, length_at, _] = call.args;
    let value = match (level as i32, option as i32, &socket.state) {
        (libc::SOL_SOCKET, libc::SO_ERROR, _) => std::mem::take(&mut socket.error),
        (libc::SOL_SOCKET, libc::SO_DOMAIN, _) => {
            socket.family.map_or(libc::AF_UNIX, Family::number)
        }
        (libc::SOL_SOCKET, libc::SO_TYPE, SocketState::Datagrams(_)) => libc::SOCK_DGRAM,
        (libc::SOL_SOCKET, libc::SO_TYPE, _) => libc::SOCK_STREAM,
        (libc::IPPROTO_IPV6, libc::IPV6_V6ONLY, _) => i32::from(socket.only_ipv6),
        _ => 0,
    };
    // The value of an option may be longer than an integer.
    let bytes = i128::from(value).to_le_bytes();
    memory.write(value_at, &bytes[..bytes.len().min(memory.word(length_at) as usize)]);
}
