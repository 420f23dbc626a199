//! The calls that make, name, connect and configure sockets.

use std::ops::Deref;
use std::rc::Rc;

use nix::libc;

use crate::arguments::Fd;
use crate::call::Call;
use crate::descriptors::Description;
use crate::errno::{EAFNOSUPPORT, EINVAL, ENOTSOCK, EPERM, Result, ensure};
use crate::inputs::note_placement_seen;
use crate::memory::{Memory, Pointer};
use crate::network::{Protocol, Socket};

/// The flags that the type of a new socket can have. They have the values of `O_NONBLOCK` and
/// `O_CLOEXEC`.
const FLAGS: i32 = libc::SOCK_NONBLOCK | libc::SOCK_CLOEXEC;

/// The size of `struct sockaddr_storage`.
pub(super) const ADDRESS_MAX: usize = 128;

/// No option has a longer value.
const OPTION_MAX: usize = 256;

/// An open file description that is a socket.
pub(super) struct OpenSocket(Rc<Description>);

impl OpenSocket {
    pub fn of(call: &mut Call<'_>, fd: Fd) -> Result<Self> {
        let description = call.description(fd)?;
        ensure(description.downcast::<Socket>().is_some(), ENOTSOCK)?;
        Ok(Self(description))
    }

    /// Adds `MSG_DONTWAIT` to the flags of a call if the description is non-blocking.
    pub fn flags(&self, flags: i32) -> i32 {
        if self.0.is_non_blocking() { flags | libc::MSG_DONTWAIT } else { flags }
    }
}

impl Deref for OpenSocket {
    type Target = Socket;

    fn deref(&self) -> &Socket {
        self.0.downcast().expect("the type was checked")
    }
}

pub(super) fn read_address(memory: Memory, address: Pointer, length: u32) -> Result<Vec<u8>> {
    ensure(length as usize <= ADDRESS_MAX, EINVAL)?;
    memory.bytes(address, length as usize)
}

/// Writes as much of a value as fits. `length` points to the size of the buffer. Returns the number
/// of bytes.
fn write_fitting(memory: Memory, value: &[u8], buffer: Pointer, length: Pointer) -> Result<usize> {
    let room = usize::try_from(memory.get::<i32>(length)?).or(Err(EINVAL))?;
    let count = room.min(value.len());
    memory.write(buffer, &value[..count]).map(|()| count)
}

/// Writes as much of an address as fits, and its full length.
pub(super) fn write_address(
    memory: Memory,
    address: &[u8],
    buffer: Pointer,
    length: Pointer,
) -> Result {
    write_fitting(memory, address, buffer, length)?;
    memory.set(length, address.len() as u32)
}

/// Gives a new socket an inode number and a descriptor. Of `flags`, only those in `FLAGS` count.
fn install(call: &mut Call<'_>, protocol: Box<dyn Protocol>, flags: i32) -> Result<Fd> {
    let inode = call.kernel.new_inode();
    protocol.common().inode.set(inode);
    call.install(Socket { protocol }, libc::O_RDWR | flags & FLAGS)
}

pub(crate) fn socket(call: &mut Call<'_>, domain: i32, kind: i32, protocol: i32) -> Result<Fd> {
    if domain != libc::AF_UNIX {
        note_placement_seen();
    }
    match call.kernel.network.open(domain, kind & !FLAGS, protocol) {
        Ok(protocol) => install(call, protocol, kind),
        Err(EAFNOSUPPORT) => {
            Err(call.refuse(format!("a socket of the family {domain}"), EAFNOSUPPORT))
        }
        Err(EPERM) => Err(call.refuse("a raw socket", EPERM)),
        Err(error) => Err(error),
    }
}

pub(crate) fn socketpair(
    call: &mut Call<'_>,
    domain: i32,
    kind: i32,
    protocol: i32,
    pair: Pointer,
) -> Result {
    let [first, second] =
        call.kernel.network.open_pair((domain, kind & !FLAGS, protocol), call.pid)?;

    // Nothing may fail after the first socket has its descriptor.
    let descriptors = &call.process().descriptors;
    let limit = call.process().limits.descriptors();
    let lower = descriptors.lowest_free(0, limit)?;
    let higher = descriptors.lowest_free(lower.0 as usize + 1, limit)?;
    call.memory.write(pair, &[lower.0, higher.0].map(i32::to_le_bytes).concat())?;

    let installed = [install(call, first, kind)?, install(call, second, kind)?];
    assert!(installed == [lower, higher], "the lowest free descriptors are taken");
    Ok(())
}

pub(crate) fn bind(call: &mut Call<'_>, fd: Fd, address: Pointer, length: u32) -> Result {
    let socket = OpenSocket::of(call, fd)?;
    let address = read_address(call.memory, address, length)?;
    socket.protocol.bind(call, &address)
}

pub(crate) fn listen(call: &mut Call<'_>, fd: Fd, backlog: i32) -> Result {
    OpenSocket::of(call, fd)?.listen(call, backlog as u32)
}

pub(crate) fn accept(call: &mut Call<'_>, fd: Fd, address: Pointer, length: Pointer) -> Result<Fd> {
    accept4(call, fd, address, length, 0)
}

pub(crate) fn accept4(
    call: &mut Call<'_>,
    fd: Fd,
    address: Pointer,
    length: Pointer,
    flags: i32,
) -> Result<Fd> {
    let socket = OpenSocket::of(call, fd)?;
    ensure(flags & !FLAGS == 0, EINVAL)?;
    // Without a free descriptor, the connection stays in the backlog.
    call.process().descriptors.lowest_free(0, call.process().limits.descriptors())?;

    let (protocol, peer) = socket.accept(call, socket.flags(0))?;
    if !address.is_null() {
        write_address(call.memory, &peer, address, length)?;
    }
    install(call, protocol, flags)
}

pub(crate) fn connect(call: &mut Call<'_>, fd: Fd, address: Pointer, length: u32) -> Result {
    let socket = OpenSocket::of(call, fd)?;
    let address = read_address(call.memory, address, length)?;
    socket.connect(call, &address, socket.flags(0))
}

pub(crate) fn shutdown(call: &mut Call<'_>, fd: Fd, how: i32) -> Result {
    let socket = OpenSocket::of(call, fd)?;
    ensure(matches!(how, libc::SHUT_RD | libc::SHUT_WR | libc::SHUT_RDWR), EINVAL)?;

    let ends_reading = how != libc::SHUT_WR;
    let ends_writing = how != libc::SHUT_RD;
    socket.protocol.shut_down(ends_reading, ends_writing)
}

pub(crate) fn getsockname(
    call: &mut Call<'_>,
    fd: Fd,
    address: Pointer,
    length: Pointer,
) -> Result {
    let local = OpenSocket::of(call, fd)?.protocol.local_address();
    write_address(call.memory, &local, address, length)
}

pub(crate) fn getpeername(
    call: &mut Call<'_>,
    fd: Fd,
    address: Pointer,
    length: Pointer,
) -> Result {
    let peer = OpenSocket::of(call, fd)?.protocol.peer_address()?;
    write_address(call.memory, &peer, address, length)
}

pub(crate) fn getsockopt(
    call: &mut Call<'_>,
    fd: Fd,
    level: i32,
    name: i32,
    value: Pointer,
    length: Pointer,
) -> Result {
    let bytes = OpenSocket::of(call, fd)?.option(level, name)?;
    let count = write_fitting(call.memory, &bytes, value, length)?;
    call.memory.set(length, count as u32)
}

pub(crate) fn setsockopt(
    call: &mut Call<'_>,
    fd: Fd,
    level: i32,
    name: i32,
    value: Pointer,
    length: i32,
) -> Result {
    let socket = OpenSocket::of(call, fd)?;
    let length = usize::try_from(length).or(Err(EINVAL))?;
    let value = call.memory.bytes(value, length.min(OPTION_MAX))?;
    socket.set_option(call, level, name, &value)
}
