//! The calls on sockets, and the look-up of names.

use std::ffi::CStr;
use std::io::{self, ErrorKind};
use std::net::{IpAddr, Ipv4Addr, Shutdown, SocketAddr};
use std::ptr;

use libc::{addrinfo, c_char, c_int, c_uint, c_void, msghdr, sockaddr_in6, socklen_t};

use super::descriptors::{gather, items, returned, room, scatter, serve, unserved};
use super::seccomp::{execute, with_errno};
use super::{fail_with_errno, posix, refuses};
use crate::Escape;
use crate::posix::{Fd, Posix};

overrides! {
    extern "C";

    fn socket(domain: c_int, style: c_int, protocol: c_int) -> c_int {
        match posix() {
            Some(posix) => Some(returned(posix.socket(domain, style))),
            None => refuses(Escape::Network).then(|| fail_with_errno(libc::EACCES)),
        }
    }

    fn socketpair(domain: c_int, style: c_int, protocol: c_int, pair: *mut c_int) -> c_int {
        // The first runtime of a program makes the real pair by which tokio passes signals on.
        posix().map(|posix| {
            if posix.open_for_runtime().is_none() {
                return returned::<(), _>(Err(unserved("socketpair")));
            }
            let arguments = [domain.into(), style.into(), protocol.into(), pair as libc::c_long];
            // SAFETY: these are the caller's arguments.
            with_errno(unsafe { execute(libc::SYS_socketpair, &arguments) }) as c_int
        })
    }

    fn getaddrinfo(
        host: *const c_char, service: *const c_char, hints: *const addrinfo,
        found: *mut *mut addrinfo
    ) -> c_int {
        match posix() {
            // SAFETY: these are the caller's arguments.
            Some(posix) => Some(unsafe { look_up(posix, host, service, hints, found) }),
            None => refuses(Escape::Network).then_some(libc::EAI_FAIL),
        }
    }

    fn bind(fd: c_int, address: *const u8, length: socklen_t) -> c_int {
        // SAFETY: the caller provides an address of this length.
        serve(fd, |posix| posix.bind(fd, unsafe { read_address(address, length) }?))
    }

    fn listen(fd: c_int, backlog: c_int) -> c_int {
        serve(fd, |posix| posix.listen(fd))
    }

    fn accept(fd: c_int, peer: *mut u8, length: *mut socklen_t) -> c_int {
        // SAFETY: the caller provides room for an address, or null.
        unsafe { accept_with(fd, peer, length, 0) }
    }

    fn accept4(fd: c_int, peer: *mut u8, length: *mut socklen_t, flags: c_int) -> c_int {
        // SAFETY: the caller provides room for an address, or null.
        unsafe { accept_with(fd, peer, length, flags) }
    }

    fn connect(fd: c_int, address: *const u8, length: socklen_t) -> c_int {
        // SAFETY: the caller provides an address of this length.
        serve(fd, |posix| posix.connect(fd, unsafe { read_address(address, length) }?))
    }

    fn getsockname(fd: c_int, address: *mut u8, length: *mut socklen_t) -> c_int {
        // SAFETY: the caller provides room of this length.
        serve(fd, |posix| {
            posix.getsockname(fd).map(|own| unsafe { write_address(Some(own), address, length) })
        })
    }

    fn getpeername(fd: c_int, address: *mut u8, length: *mut socklen_t) -> c_int {
        // SAFETY: the caller provides room of this length.
        serve(fd, |posix| {
            posix.getpeername(fd).map(|peer| unsafe { write_address(Some(peer), address, length) })
        })
    }

    fn getsockopt(
        fd: c_int, level: c_int, name: c_int, value: *mut u8, length: *mut socklen_t
    ) -> c_int {
        // SAFETY: the caller provides room of this length.
        serve(fd, |posix| unsafe {
            let bytes = posix.getsockopt(fd, level, name)?;
            write_bytes(&bytes[..bytes.len().min(*length as usize)], value, length);
            Ok(())
        })
    }

    fn setsockopt(
        fd: c_int, level: c_int, name: c_int, value: *const u8, length: socklen_t
    ) -> c_int {
        // SAFETY: the caller provides a value of this length.
        serve(fd, |posix| {
            posix.setsockopt(fd, level, name, unsafe { items(value, length as usize) })
        })
    }

    fn shutdown(fd: c_int, how: c_int) -> c_int {
        serve(fd, |posix| match how {
            libc::SHUT_RD => posix.shutdown(fd, Shutdown::Read),
            libc::SHUT_WR => posix.shutdown(fd, Shutdown::Write),
            _ => posix.shutdown(fd, Shutdown::Both),
        })
    }

    fn recv(fd: c_int, bytes: *mut u8, count: usize, flags: c_int) -> isize {
        // SAFETY: the caller provides room for `count` bytes.
        unsafe { receive_from(fd, bytes, count, flags, ptr::null_mut(), ptr::null_mut()) }
    }

    fn recvfrom(
        fd: c_int, bytes: *mut u8, count: usize, flags: c_int, from: *mut u8,
        length: *mut socklen_t
    ) -> isize {
        // SAFETY: these are the caller's arguments.
        unsafe { receive_from(fd, bytes, count, flags, from, length) }
    }

    fn recvmsg(fd: c_int, message: *mut msghdr, flags: c_int) -> isize {
        // SAFETY: the caller provides a header with its buffers.
        serve(fd, |posix| unsafe { receive_message(posix, fd, &mut *message, flags) })
    }

    // It may return fewer messages than it was asked for, so it takes one.
    fn recvmmsg(
        fd: c_int, messages: *mut libc::mmsghdr, count: c_uint, flags: c_int, timeout: *mut c_void
    ) -> c_int {
        // SAFETY: the caller provides `count` headers with their buffers.
        serve(fd, |posix| unsafe {
            if count == 0 {
                return Ok(0);
            }
            let (first, flags) = (&mut *messages, flags & !libc::MSG_WAITFORONE);
            first.msg_len = receive_message(posix, fd, &mut first.msg_hdr, flags)? as c_uint;
            Ok(1)
        })
    }

    fn send(fd: c_int, bytes: *const u8, count: usize, flags: c_int) -> isize {
        // SAFETY: the caller provides `count` bytes.
        serve(fd, |posix| posix.send(fd, &[unsafe { items(bytes, count) }], flags, None))
    }

    fn sendto(
        fd: c_int, bytes: *const u8, count: usize, flags: c_int, to: *const u8, length: socklen_t
    ) -> isize {
        // SAFETY: the caller provides `count` bytes, and an address of this length or null.
        serve(fd, |posix| unsafe {
            posix.send(fd, &[items(bytes, count)], flags, read_receiver(to, length)?)
        })
    }

    // Ancillary data, such as ECN, is not sent.
    fn sendmsg(fd: c_int, message: *const msghdr, flags: c_int) -> isize {
        // SAFETY: the caller provides a header with its buffers.
        serve(fd, |posix| unsafe {
            let message = &*message;
            let to = read_receiver(message.msg_name.cast(), message.msg_namelen)?;
            posix.send(fd, &gather(message.msg_iov, message.msg_iovlen), flags, to)
        })
    }
}

/// Decodes a `sockaddr_in` or a `sockaddr_in6`.
fn decode(bytes: &[u8]) -> Option<SocketAddr> {
    let (family, rest) = bytes.split_first_chunk()?;
    let (port, rest) = rest.split_first_chunk()?;
    let ip = match c_int::from(u16::from_ne_bytes(*family)) {
        libc::AF_INET => IpAddr::from(*rest.first_chunk::<4>()?),
        libc::AF_INET6 => IpAddr::from(*rest.get(4..)?.first_chunk::<16>()?),
        _ => return None,
    };
    Some(SocketAddr::new(ip, u16::from_be_bytes(*port)))
}

/// Encodes an address. Returns its bytes, and how many of them count.
fn encode(address: SocketAddr) -> ([u8; size_of::<sockaddr_in6>()], usize) {
    let mut bytes = [0; size_of::<sockaddr_in6>()];
    let (family, length) = match address.ip() {
        IpAddr::V4(ip) => {
            bytes[4..8].copy_from_slice(&ip.octets());
            (libc::AF_INET, size_of::<libc::sockaddr_in>())
        }
        IpAddr::V6(ip) => {
            bytes[8..24].copy_from_slice(&ip.octets());
            (libc::AF_INET6, bytes.len())
        }
    };
    bytes[..2].copy_from_slice(&(family as u16).to_ne_bytes());
    bytes[2..4].copy_from_slice(&address.port().to_be_bytes());
    (bytes, length)
}

/// # Safety
/// `address` must point to `length` bytes.
unsafe fn read_address(address: *const u8, length: socklen_t) -> io::Result<SocketAddr> {
    // SAFETY: the caller says so.
    Ok(decode(unsafe { items(address, length as usize) }).ok_or(ErrorKind::InvalidInput)?)
}

/// # Safety
/// `to` must be null, or point to `length` bytes.
unsafe fn read_receiver(to: *const u8, length: socklen_t) -> io::Result<Option<SocketAddr>> {
    // SAFETY: it is not null.
    (!to.is_null() && length > 0).then(|| unsafe { read_address(to, length) }).transpose()
}

/// Writes as many of the bytes as fit, and their full number.
///
/// # Safety
/// `to` must be null, or have room for `*length` bytes.
unsafe fn write_bytes(bytes: &[u8], to: *mut u8, length: *mut socklen_t) {
    if !to.is_null() {
        // SAFETY: the caller says so.
        unsafe {
            to.copy_from_nonoverlapping(bytes.as_ptr(), bytes.len().min(*length as usize));
            length.write(bytes.len() as socklen_t);
        }
    }
}

/// # Safety
/// As for [`write_bytes`].
unsafe fn write_address(address: Option<SocketAddr>, to: *mut u8, length: *mut socklen_t) {
    let (bytes, count) = address.map(encode).unwrap_or_default();
    // SAFETY: the caller says so.
    unsafe { write_bytes(&bytes[..count], to, length) };
}

/// # Safety
/// The arguments must be valid for accept4(2).
unsafe fn accept_with(fd: Fd, to: *mut u8, length: *mut socklen_t, flags: c_int) -> Option<c_int> {
    serve(fd, |posix| {
        let (stream, peer) = posix.accept(fd, flags)?;
        // SAFETY: the caller says so.
        unsafe { write_address(Some(peer), to, length) };
        Ok(stream)
    })
}

/// # Safety
/// The arguments must be valid for recvfrom(2).
unsafe fn receive_from(
    fd: Fd,
    bytes: *mut u8,
    count: usize,
    flags: c_int,
    from: *mut u8,
    length: *mut socklen_t,
) -> Option<isize> {
    // SAFETY: the caller says so.
    serve(fd, |posix| unsafe {
        let received = posix.recv(fd, room(bytes, count), flags)?;
        write_address(received.from, from, length);
        Ok(if flags & libc::MSG_TRUNC == 0 { received.count } else { received.length })
    })
}

/// # Safety
/// The header must be valid for recvmsg(2).
unsafe fn receive_message(
    posix: &dyn Posix,
    fd: Fd,
    message: &mut msghdr,
    flags: c_int,
) -> io::Result<usize> {
    // SAFETY: the caller says so.
    unsafe {
        scatter(message.msg_iov, message.msg_iovlen, |buffer| {
            let received = posix.recv(fd, buffer, flags)?;
            write_address(received.from, message.msg_name.cast(), &raw mut message.msg_namelen);
            message.msg_controllen = 0;
            message.msg_flags = if received.count < received.length { libc::MSG_TRUNC } else { 0 };
            Ok(received.count)
        })
    }
}

/// Looks up a name, with a port in digits. Each entry of the result is one block, as the real
/// `freeaddrinfo` expects.
///
/// # Safety
/// The arguments must be valid for getaddrinfo(3).
unsafe fn look_up(
    posix: &dyn Posix,
    host: *const c_char,
    service: *const c_char,
    hints: *const addrinfo,
    found: *mut *mut addrinfo,
) -> c_int {
    // SAFETY: each is null, or ends with a zero.
    let [host, service] = [host, service]
        .map(|text| (!text.is_null()).then(|| unsafe { CStr::from_ptr(text) }.to_string_lossy()));
    // SAFETY: it is null, or points to the hints.
    let hints = unsafe { hints.as_ref() };

    let answer = match host {
        Some(host) => posix.getaddrinfo(&host),
        None if hints.is_some_and(|hints| hints.ai_flags & libc::AI_PASSIVE != 0) => {
            Ok(vec![Ipv4Addr::UNSPECIFIED.into()])
        }
        None => Ok(vec![Ipv4Addr::LOCALHOST.into()]),
    };
    let addresses = match answer {
        Ok(addresses) => addresses,
        Err(error) if error.kind() == std::io::ErrorKind::WouldBlock => return libc::EAI_AGAIN,
        Err(_) => return libc::EAI_NONAME,
    };
    let Ok(port) = service.map_or(Ok(0), |port| port.parse()) else { return libc::EAI_SERVICE };

    let mut list = std::ptr::null_mut();
    for ip in addresses.into_iter().rev() {
        let (bytes, length) = encode(SocketAddr::new(ip, port));
        // SAFETY: the block has room for an entry and an address, and zeros are a valid entry.
        unsafe {
            let entry = libc::calloc(1, size_of::<addrinfo>() + bytes.len()).cast::<addrinfo>();
            if entry.is_null() {
                libc::freeaddrinfo(list);
                return libc::EAI_MEMORY;
            }
            entry.add(1).cast::<u8>().copy_from_nonoverlapping(bytes.as_ptr(), length);
            (*entry).ai_addr = entry.add(1).cast();
            (*entry).ai_addrlen = length as socklen_t;
            (*entry).ai_family = if ip.is_ipv4() { libc::AF_INET } else { libc::AF_INET6 };
            (*entry).ai_socktype = hints.map_or(libc::SOCK_STREAM, |hints| hints.ai_socktype);
            (*entry).ai_next = list;
            list = entry;
        }
    }
    // SAFETY: the caller provides room for the pointer.
    unsafe { found.write(list) };
    0
}
