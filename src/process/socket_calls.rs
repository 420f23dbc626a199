//! The emulation of system calls that use a network address or a socket option.

use std::rc::Rc;

use nix::libc::{self, user_regs_struct as Registers};

use crate::address::{Address, Family};
use crate::calls::{Next, is_ready};
use crate::guest::{Guest, Wait};
use crate::node::context::Machine;
use crate::process::Process;

pub(crate) const SOCKETS: [i64; 10] = [
    libc::SYS_socket,
    libc::SYS_bind,
    libc::SYS_listen,
    libc::SYS_accept,
    libc::SYS_accept4,
    libc::SYS_connect,
    libc::SYS_getsockname,
    libc::SYS_getpeername,
    libc::SYS_getsockopt,
    libc::SYS_setsockopt,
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
        number: u64,
        registers: Registers,
        machine: &mut Machine<'_>,
    ) -> nix::Result<Next> {
        let process = Rc::clone(&self.threads[&number].process);
        let Registers { rdi: descriptor, rsi: second, rdx: third, r10, r8, .. } = registers;
        let call = registers.orig_rax as i64;
        if call == libc::SYS_socket {
            return self.socket(number, registers);
        }
        let Some((socket, known)) = self.sockets.find(&process, descriptor) else {
            return self.local_socket_call(number, &registers, &process);
        };
        let result = match call {
            libc::SYS_bind | libc::SYS_listen => {
                let address = match call {
                    libc::SYS_bind => Address::read(&process, second),
                    // A program may listen without binding an address first.
                    _ => (known.local.port == 0).then_some(Address::ANY),
                };
                let copy = process.descriptor(descriptor as i32).ok_or(nix::Error::EBADF)?;
                let bound = address.map_or(Ok(()), |it| self.sockets.bind(socket, &copy, it));
                match bound {
                    Ok(()) if call == libc::SYS_listen => {
                        rustix::net::listen(&copy, i32::from(i16::MAX))
                            .map_or_else(|error| -i64::from(error.raw_os_error()), |()| 0)
                    }
                    bound => bound.map_or_else(|error| -i64::from(error), |()| 0),
                }
            }
            libc::SYS_accept | libc::SYS_accept4 => {
                return self.accept(number, registers, socket);
            }
            libc::SYS_connect => return self.connect(number, registers, socket, machine),
            libc::SYS_getsockname => {
                write_address(&process, &known.local.bytes(known.family), second, third)
            }
            libc::SYS_getpeername => match known.peer {
                Some(peer) => write_address(&process, &peer.bytes(known.family), second, third),
                None => -i64::from(libc::ENOTCONN),
            },
            libc::SYS_setsockopt => {
                let is_v6only = second == IPV6 && third == libc::IPV6_V6ONLY as u64;
                if is_v6only && known.local.port != 0 {
                    -i64::from(libc::EINVAL) // only before `bind`
                } else {
                    if is_v6only {
                        known.only_ipv6 = process.word(r10) != 0;
                    } else if second == libc::SOL_SOCKET as u64 && READ_TIMEOUT.contains(&third) {
                        let span = process.timeval(r10);
                        known.timeout = (span > 0).then_some(span);
                    }
                    0
                }
            }
            _ => {
                let is_sol_socket = second == libc::SOL_SOCKET as u64;
                let value = match third as i32 {
                    libc::SO_ERROR if is_sol_socket => std::mem::take(&mut known.error),
                    libc::SO_DOMAIN if is_sol_socket => known.family.number(),
                    _ if is_sol_socket => return Ok(Next::Continue),
                    libc::IPV6_V6ONLY if second == IPV6 => i32::from(known.only_ipv6),
                    _ => 0,
                };
                process.write(r10, &value.to_le_bytes()[..4.min(process.word(r8) as usize)]);
                0
            }
        };
        self.finish(number, &registers, result)
    }

    /// Emulates an IP socket with a Unix socket.
    fn socket(&mut self, number: u64, registers: Registers) -> nix::Result<Next> {
        let Registers { rdi: family, rsi: kind, .. } = registers;
        if family == libc::AF_UNIX as u64 {
            return Ok(Next::Continue);
        }
        let (is_stream, has_datagrams) = (kind & 0xf == STREAM, kind & 0xf == DATAGRAMS);
        let Some(family) = Family::of(family).filter(|_| is_stream || has_datagrams) else {
            return self.finish(number, &registers, -i64::from(libc::EAFNOSUPPORT));
        };
        let local = Registers { rdi: libc::AF_UNIX as u64, rdx: 0, ..registers };
        let descriptor = self.execute_as(number, &registers, local)?;
        if descriptor >= 0 {
            let process = &self.threads[&number].process;
            if let Some(socket) = self.sockets.add(process, descriptor as i32, family) {
                socket.has_datagrams = has_datagrams;
            }
        }
        Ok(Next::Continue)
    }

    fn accept(&mut self, number: u64, registers: Registers, listening: u64) -> nix::Result<Next> {
        let Registers { rdi: descriptor, rsi: address, rdx: length, .. } = registers;
        let process = Rc::clone(&self.threads[&number].process);
        if !is_ready(&process, &registers) {
            if process.is_non_blocking(descriptor) {
                return self.finish(number, &registers, -i64::from(libc::EAGAIN));
            }
            return Ok(self.wait(number, registers, Wait::Descriptor, u64::MAX));
        }
        let accepted =
            self.execute_as(number, &registers, Registers { rsi: 0, rdx: 0, ..registers })?;
        if accepted >= 0
            && let Some(peer) = self.sockets.accepted(&process, accepted as i32, listening)
            && address != 0
        {
            write_address(&process, &peer, address, length);
        }
        Ok(Next::Continue)
    }

    fn connect(
        &mut self,
        number: u64,
        registers: Registers,
        socket: u64,
        machine: &mut Machine<'_>,
    ) -> nix::Result<Next> {
        let process = Rc::clone(&self.threads[&number].process);
        let descriptor = registers.rdi;
        let Some(to) = Address::read(&process, registers.rsi) else {
            return self.finish(number, &registers, -i64::from(libc::EAFNOSUPPORT));
        };
        let copy = process.descriptor(descriptor as i32).ok_or(nix::Error::EBADF)?;
        if self.sockets.connect_datagrams(socket, &copy, to) {
            return self.finish(number, &registers, 0);
        }
        let result = match self.sockets.connect(socket, &copy, to, machine.random()) {
            Ok(true) => 0,
            Ok(false) if process.is_non_blocking(descriptor) => -i64::from(libc::EINPROGRESS),
            Ok(false) => {
                return Ok(self.wait(number, registers, Wait::Connection(socket), u64::MAX));
            }
            Err(error) => -i64::from(error),
        };
        self.finish(number, &registers, result)
    }

    /// Sends or receives a datagram. `None` if the system call is about another kind of socket, or has no address.
    pub fn datagram_call(
        &mut self,
        number: u64,
        registers: &Registers,
    ) -> nix::Result<Option<Next>> {
        let process = Rc::clone(&self.threads[&number].process);
        let Registers { rdi: descriptor, rsi: second, rdx: third, r10: flags, r8, r9, .. } =
            *registers;
        let found = self.sockets.find(&process, descriptor);
        let Some((socket, known)) = found.filter(|(_, socket)| socket.has_datagrams) else {
            return Ok(None);
        };
        let family = known.family;
        let is_message =
            [libc::SYS_sendmsg, libc::SYS_recvmsg].contains(&(registers.orig_rax as i64));
        // A `msghdr` contains the address, its length, the buffers and their number.
        let (address, length_at) =
            if is_message { (process.long(second), second + 8) } else { (r8, r9) };
        if [libc::SYS_sendto, libc::SYS_sendmsg].contains(&(registers.orig_rax as i64)) {
            let Some(to) = Address::read(&process, address).filter(|_| address != 0) else {
                return Ok(None);
            };
            let bytes = if is_message {
                process.gathered(process.long(second + 16), process.long(second + 24))
            } else {
                process.content(second, third as usize)
            };
            let copy = process.descriptor(descriptor as i32).ok_or(nix::Error::EBADF)?;
            let sent = bytes.len() as i64;
            self.sockets.send_datagram(socket, &copy, to, bytes);
            return self.finish(number, registers, sent).map(Some);
        }
        // Saves `addrlen`: the kernel overwrites it with the length of the Unix address.
        let room = process.word(length_at);
        let read = self.execute(number)?;
        let flags = if is_message { third } else { flags };
        let is_peek = flags & libc::MSG_PEEK as u64 != 0;
        if read >= 0
            && let Some(sender) = self.sockets.sender(socket, is_peek)
            && address != 0
        {
            process.write(length_at, &room.to_le_bytes());
            write_address(&process, &sender.bytes(family), address, length_at);
        }
        Ok(Some(Next::Continue))
    }

    /// A system call on a Unix socket of the program. It must not reach other programs of this machine.
    fn local_socket_call(
        &mut self,
        number: u64,
        registers: &Registers,
        process: &Process,
    ) -> nix::Result<Next> {
        let takes_address =
            [libc::SYS_bind, libc::SYS_connect].contains(&(registers.orig_rax as i64));
        let at = registers.rsi + 2;
        // An abstract name begins with a zero. It belongs to the whole machine, and not to a folder.
        let is_abstract = || process.bytes::<1>(at) == [0];
        let path = || process.path(libc::AT_FDCWD as u64, at);
        if takes_address && registers.rdx > 2 && (is_abstract() || !self.folder.allows(&path())) {
            return self.finish(number, registers, -i64::from(libc::ECONNREFUSED));
        }
        Ok(Next::Continue)
    }
}

/// Writes an address to the program's buffer, as far as it fits.
fn write_address(process: &Process, address: &[u8], at: u64, length_at: u64) -> i64 {
    let room = (process.word(length_at) as usize).min(address.len());
    process.write(at, &address[..room]);
    process.write(length_at, &(address.len() as u32).to_le_bytes());
    0
}
