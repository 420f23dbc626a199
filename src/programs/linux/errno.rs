//! The errors of system calls.

use std::{fmt, io};

use nix::libc;

use crate::host_error;

/// Why a system call has no result: an error of errno(3), or one of two values that never reach a
/// program.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(crate) struct Errno(i32);

pub(crate) type Result<T = ()> = std::result::Result<T, Errno>;

/// The thread is blocked, and its handler will run again. Only
/// [`Call::block`](crate::call::Call::block) returns it.
pub(crate) const BLOCKED: Errno = Errno(600);

/// A signal has interrupted the call. It begins again if the signal's action has `SA_RESTART`, and
/// fails with `EINTR` otherwise.
pub(crate) const ERESTARTSYS: Errno = Errno(512);

macro_rules! errors {
    ($($name:ident)*) => { $(pub(crate) const $name: Errno = Errno(libc::$name);)* };
}

errors! {
    E2BIG EACCES EADDRINUSE EADDRNOTAVAIL EAFNOSUPPORT EAGAIN EALREADY EBADF EBUSY ECANCELED ECHILD
    ECONNABORTED ECONNREFUSED ECONNRESET EDEADLK EDESTADDRREQ EDOM EEXIST EFAULT EFBIG EINPROGRESS
    EINTR EINVAL EIO EISCONN EISDIR ELOOP EMFILE EMSGSIZE ENAMETOOLONG ENETUNREACH ENOBUFS ENODATA
    ENODEV ENOENT ENOEXEC ENOMEM ENOPROTOOPT ENOSPC ENOSYS ENOTCONN ENOTDIR ENOTEMPTY ENOTSOCK
    ENOTTY ENXIO EOPNOTSUPP EOVERFLOW EPERM EPIPE EPROTONOSUPPORT EPROTOTYPE ERANGE ESOCKTNOSUPPORT
    ESPIPE ESRCH ETIMEDOUT EXDEV EHOSTUNREACH
}

impl Errno {
    /// The error of a call on the real machine.
    pub const fn from_number(number: i32) -> Self {
        Self(number)
    }

    /// The error of a real system call that elara has made for its own needs. It is also reported
    /// to `host_error`, which fails the whole run if the real machine is to blame.
    fn of_own_call(number: i32) -> Self {
        host_error::report_errno(number);
        Self(number)
    }

    pub const fn number(self) -> i32 {
        self.0
    }
}

/// The errors of `elara-tcp`.
impl From<io::ErrorKind> for Errno {
    fn from(kind: io::ErrorKind) -> Self {
        match kind {
            io::ErrorKind::BrokenPipe => EPIPE,
            io::ErrorKind::ConnectionRefused => ECONNREFUSED,
            io::ErrorKind::ConnectionReset => ECONNRESET,
            io::ErrorKind::HostUnreachable => EHOSTUNREACH,
            io::ErrorKind::InvalidInput => EINVAL,
            io::ErrorKind::NetworkUnreachable => ENETUNREACH,
            io::ErrorKind::TimedOut => ETIMEDOUT,
            _ => unreachable!("the network has no error {kind:?}"),
        }
    }
}

/// Fails with `error` unless the condition holds.
pub(crate) const fn ensure(condition: bool, error: Errno) -> Result {
    if condition { Ok(()) } else { Err(error) }
}

impl From<nix::Error> for Errno {
    fn from(error: nix::Error) -> Self {
        match error {
            // For `ptrace` this is a bad address.
            nix::Error::EIO => EIO,
            // These calls take no path, so a security module has refused.
            nix::Error::EACCES => Self::of_own_call(libc::EPERM),
            _ => Self::of_own_call(error as i32),
        }
    }
}

impl From<io::Error> for Errno {
    fn from(error: io::Error) -> Self {
        error.raw_os_error().map_or(EIO, Self::of_own_call)
    }
}

impl fmt::Debug for Errno {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match *self {
            BLOCKED => f.write_str("BLOCKED"),
            ERESTARTSYS => f.write_str("ERESTARTSYS"),
            Self(number) => write!(f, "{:?}", nix::Error::from_raw(number)),
        }
    }
}

impl fmt::Display for Errno {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(nix::Error::from_raw(self.0).desc())
    }
}
