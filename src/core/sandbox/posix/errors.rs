//! The numbers of Linux for the errors of the simulated sockets and disks.

use std::io::{self, ErrorKind};

/// The `errno` of a call that has failed with this error.
pub(crate) fn number_of(error: &io::Error) -> i32 {
    error.raw_os_error().unwrap_or_else(|| match error.kind() {
        ErrorKind::AddrInUse => libc::EADDRINUSE,
        ErrorKind::AddrNotAvailable => libc::EADDRNOTAVAIL,
        ErrorKind::AlreadyExists => libc::EEXIST,
        ErrorKind::BrokenPipe => libc::EPIPE,
        ErrorKind::ConnectionRefused => libc::ECONNREFUSED,
        ErrorKind::ConnectionReset => libc::ECONNRESET,
        ErrorKind::CrossesDevices => libc::EXDEV,
        ErrorKind::DirectoryNotEmpty => libc::ENOTEMPTY,
        ErrorKind::HostUnreachable => libc::EHOSTUNREACH,
        ErrorKind::InvalidFilename => libc::ENAMETOOLONG,
        ErrorKind::InvalidInput => libc::EINVAL,
        ErrorKind::IsADirectory => libc::EISDIR,
        ErrorKind::NetworkUnreachable => libc::ENETUNREACH,
        ErrorKind::NotADirectory => libc::ENOTDIR,
        ErrorKind::NotConnected => libc::ENOTCONN,
        ErrorKind::NotFound => libc::ENOENT,
        ErrorKind::NotSeekable => libc::ESPIPE,
        ErrorKind::PermissionDenied => libc::EPERM,
        ErrorKind::ResourceBusy => libc::EBUSY,
        ErrorKind::StorageFull => libc::ENOSPC,
        ErrorKind::TimedOut => libc::ETIMEDOUT,
        ErrorKind::Unsupported => libc::EOPNOTSUPP,
        ErrorKind::WouldBlock => libc::EAGAIN,
        _ => libc::EIO,
    })
}
