//! The calls that take any descriptor, and those of epoll. A real descriptor goes to the real call.

use std::io;
use std::mem::MaybeUninit;
use std::time::Duration;
use std::{ptr, slice};

use libc::{c_char, c_int, c_long, c_uint, c_void, epoll_event, iovec, pollfd};

use super::machine::ASSERTIONS;
use super::seccomp::{execute, with_errno};
use super::{fail_with_errno, fill, is_in_turn, posix, refuses};
use crate::other_threads::{self, Waker};
use crate::posix::errors::number_of;
use crate::posix::{DESCRIPTORS, Fd, Posix, refuse};
use crate::{Escape, in_turn, is_confined, on_run};

overrides! {
    extern "C";

    fn close(fd: c_int) -> c_int {
        is_simulated(fd).then(|| {
            if let Some(posix) = posix() {
                posix.close(fd);
            }
            0
        })
    }

    fn read(fd: c_int, bytes: *mut u8, count: usize) -> isize {
        // SAFETY: the caller provides room for `count` bytes.
        unsafe {
            // Source: Linux's Documentation/admin-guide/devices.txt.
            let random_devices = [libc::makedev(1, 8), libc::makedev(1, 9)];
            if is_simulated(fd) || !is_in_turn() {
                serve_read(fd, |posix| posix.read(fd, room(bytes, count), None))
            } else if is_device(fd, &random_devices) {
                fill(bytes, count).map(|()| count as isize)
            } else {
                deny_stream(fd)
            }
        }
    }

    fn readv(fd: c_int, parts: *const iovec, count: c_int) -> isize {
        // SAFETY: the caller provides `count` buffers.
        serve_read(fd, |posix| unsafe {
            scatter(parts, count as usize, |buffer| posix.read(fd, buffer, None))
        })
    }

    fn write(fd: c_int, bytes: *const u8, count: usize) -> isize {
        if fd >= DESCRIPTORS.end {
            // Outside a node there is nothing to wake, and tokio would panic at an error.
            match posix() {
                // SAFETY: the caller provides `count` bytes.
                Some(posix) if fd == ASSERTIONS => {
                    posix.report_assertion(unsafe { items(bytes, count) });
                }
                Some(posix) => posix.unpark(fd),
                None => {}
            }
            return count as isize;
        }
        // SAFETY: the caller provides `count` bytes.
        unsafe {
            serve(fd, |posix| posix.write(fd, &[items(bytes, count)], None))
                .or_else(|| wake_real_runtime(fd, bytes, count))
        }
    }

    fn writev(fd: c_int, parts: *const iovec, count: c_int) -> isize {
        serve(fd, |posix| {
            // SAFETY: the caller provides `count` buffers.
            let mut parts = unsafe { gather(parts, count as usize) };
            parts.retain(|part| !part.is_empty());
            posix.write(fd, &parts, None)
        })
    }

    fn fcntl(fd: c_int, command: c_int, value: c_long) -> c_int {
        control(fd, command, value)
    }

    fn fcntl64(fd: c_int, command: c_int, value: c_long) -> c_int {
        control(fd, command, value)
    }

    fn ioctl(fd: c_int, request: libc::Ioctl, value: *mut c_int) -> c_int {
        serve(fd, |posix| match request {
            // SAFETY: the argument of this request is an integer.
            libc::FIONBIO => posix.set_nonblocking(fd, unsafe { value.read() } != 0),
            libc::FIOCLEX => Ok(()),
            _ => Err(unserved("ioctl")),
        })
    }

    fn dup(fd: c_int) -> c_int {
        serve(fd, |posix| posix.dup(fd))
    }

    // `io::copy` tries these three, and after this error it reads and writes.
    fn copy_file_range(
        from: c_int, from_offset: *mut i64, to: c_int, to_offset: *mut i64, count: usize,
        flags: c_uint
    ) -> isize {
        is_simulated(from.max(to)).then(|| fail_with_errno(libc::EINVAL) as isize)
    }

    fn sendfile64(to: c_int, from: c_int, offset: *mut i64, count: usize) -> isize {
        is_simulated(from.max(to)).then(|| fail_with_errno(libc::EINVAL) as isize)
    }

    fn splice(
        from: c_int, from_offset: *mut i64, to: c_int, to_offset: *mut i64, count: usize,
        flags: c_uint
    ) -> isize {
        is_simulated(from.max(to)).then(|| fail_with_errno(libc::EINVAL) as isize)
    }

    fn epoll_create1(flags: c_int) -> c_int {
        open_for_runtime("epoll_create1")
    }

    fn eventfd(value: c_uint, flags: c_int) -> c_int {
        open_for_runtime("eventfd")
    }

    fn epoll_ctl(epoll: c_int, operation: c_int, fd: c_int, event: *mut epoll_event) -> c_int {
        serve(epoll, |posix| match fd {
            _ if fd >= DESCRIPTORS.end => Ok(()),
            // Nothing real may wake a node.
            _ if !is_simulated(fd) => Err(refuse(Escape::RealDescriptor)),
            _ if operation == libc::EPOLL_CTL_DEL => posix.epoll_ctl(fd, None),
            _ => {
                // SAFETY: the other operations have an event.
                let event = unsafe { event.read() };
                posix.epoll_ctl(fd, Some((event.events, event.u64)))
            }
        })
    }

    fn epoll_wait(epoll: c_int, events: *mut epoll_event, count: c_int, millis: c_int) -> c_int {
        if !is_simulated(epoll) && millis != 0 && on_run(|_| ()).is_none() {
            let arguments = [epoll.into(), events as c_long, count.into(), millis.into()];
            // SAFETY: without a mask of signals, this is the caller's call.
            let wait = || unsafe { execute(libc::SYS_epoll_pwait, &arguments) };
            return with_errno(other_threads::waiting(epoll as usize, 0, wait)) as c_int;
        }
        serve(epoll, |posix| {
            // SAFETY: the caller provides room for `count` events.
            let room = unsafe { room(events, count as usize) };
            let mut reported = 0;
            let is_busy = posix.epoll_wait(room.len(), &mut |events, token| {
                room[reported].write(epoll_event { events, u64: token });
                reported += 1;
            });

            if !is_busy && millis != 0 {
                let idle_for = Duration::from_millis(u64::from(millis as u32));
                let runtime = in_turn(|run| run.runtime.get()).flatten();
                (runtime.expect("a served call is confined").end_turn)(idle_for);
            }
            Ok(reported)
        })
    }

    fn poll(entries: *mut pollfd, count: libc::nfds_t, millis: c_int) -> c_int {
        // SAFETY: the caller provides `count` entries.
        let asked = unsafe { items(entries, count as usize) };
        serve(asked.iter().map(|entry| entry.fd).max().unwrap_or(0), |posix| {
            let interests: Vec<_> =
                asked.iter().map(|at| (at.fd, u32::from(at.events.cast_unsigned()))).collect();
            if !interests.iter().all(|&(fd, _)| is_simulated(fd)) {
                return Err(refuse(Escape::RealDescriptor));
            }

            let timeout = u64::try_from(millis).ok().map(Duration::from_millis);
            let events = posix.poll(&interests, timeout)?;
            for (index, &events) in events.iter().enumerate().take(interests.len()) {
                // SAFETY: the index is below `count`.
                unsafe { (*entries.add(index)).revents = events as i16 };
            }
            Ok(events.iter().filter(|&&events| events != 0).count())
        })
    }

    fn fdopen(fd: c_int, mode: *const c_char) -> *mut c_void {
        serve::<(), c_int>(fd, |_| Err(unserved("fdopen"))).map(|_| ptr::null_mut())
    }

    fn mmap(
        address: *mut c_void, bytes: usize, protection: c_int, flags: c_int, fd: c_int, offset: i64
    ) -> *mut c_void {
        serve::<(), c_int>(fd, |_| Err(unserved("mmap"))).map(|_| libc::MAP_FAILED)
    }

    fn mmap64(
        address: *mut c_void, bytes: usize, protection: c_int, flags: c_int, fd: c_int, offset: i64
    ) -> *mut c_void {
        serve::<(), c_int>(fd, |_| Err(unserved("mmap"))).map(|_| libc::MAP_FAILED)
    }
}

/// Defines calls that are refused if their first argument is a simulated descriptor. The real call
/// would only say that there is no such descriptor. All have at most six integers or pointers.
macro_rules! unserved_on_descriptors {
    ($($name:ident)*) => {overrides! {
        extern "C";
        $(fn $name(
            fd: c_int, x1: c_long, x2: c_long, x3: c_long, x4: c_long, x5: c_long
        ) -> c_long {
            serve::<(), c_long>(fd, |_| Err(unserved(stringify!($name))))
        })*
    }};
}

unserved_on_descriptors! {
    dup2 dup3 fallocate fallocate64 fchdir fchown fgetxattr fsetxattr fstatfs fstatfs64
    fstatvfs fstatvfs64 lockf lockf64 posix_fallocate posix_fallocate64 preadv preadv2 preadv64
    pwritev pwritev2 pwritev64 sendmmsg sync_file_range syncfs
}

/// The value that a served call returns to C when it succeeds.
pub(super) trait Returned {
    fn value(self) -> i64;
}

impl Returned for () {
    fn value(self) -> i64 {
        0
    }
}

macro_rules! returned_numbers {
    ($($number:ty)*) => {$(
        impl Returned for $number {
            #[allow(clippy::cast_lossless, reason = "only some of the types are narrower")]
            fn value(self) -> i64 {
                self as i64
            }
        }
    )*};
}

returned_numbers!(i32 u64 usize);

pub(super) const fn is_simulated(fd: Fd) -> bool {
    fd >= DESCRIPTORS.start
}

/// The result of a call for C: its value, or -1 with `errno` set.
pub(super) fn returned<T: Returned, C: TryFrom<i64>>(result: io::Result<T>) -> C {
    let value = result.map_or_else(|error| fail_with_errno(number_of(&error)).into(), T::value);
    C::try_from(value).unwrap_or_else(|_| unreachable!("each result fits the type of its call"))
}

/// Serves a call on a simulated descriptor; `None` for a real one.
pub(super) fn serve<T: Returned, C: TryFrom<i64>>(
    fd: Fd,
    call: impl FnOnce(&dyn Posix) -> io::Result<T>,
) -> Option<C> {
    let outside = || Err(io::Error::from_raw_os_error(libc::EBADF));
    is_simulated(fd).then(|| returned(posix().map_or_else(outside, call)))
}

/// Like [`serve`], for a call whose result tells about a file or a socket. Code that only looks at
/// a node, such as an invariant, must not take its error for an answer.
pub(super) fn serve_read<T: Returned, C: TryFrom<i64>>(
    fd: Fd,
    call: impl FnOnce(&dyn Posix) -> io::Result<T>,
) -> Option<C> {
    refuse_look_at(fd);
    serve(fd, call)
}

/// Fails confined code that looks at a simulated descriptor, and has none of its own.
pub(super) fn refuse_look_at(fd: Fd) {
    if is_simulated(fd) && posix().is_none() {
        in_turn(|run| run.is_confined() && run.refuses(Escape::ForeignDescriptor));
    }
}

/// The type and the device number of a real descriptor.
fn type_of(fd: Fd) -> Option<(libc::mode_t, libc::dev_t)> {
    let mut found = MaybeUninit::<libc::stat64>::uninit();
    // SAFETY: there is room for the result, and a call that succeeds has written it.
    unsafe {
        let is_open = execute(libc::SYS_fstat, &[fd.into(), found.as_mut_ptr() as c_long]) == 0;
        is_open.then(|| found.assume_init()).map(|it| (it.st_mode & libc::S_IFMT, it.st_rdev))
    }
}

/// Whether a real descriptor is that of one of these character devices.
pub(super) fn is_device(fd: Fd, devices: &[libc::dev_t]) -> bool {
    matches!(type_of(fd), Some((libc::S_IFCHR, device)) if devices.contains(&device))
}

/// Notes a write to a real eventfd, which gives work to a runtime outside the runs. Confined code
/// fails for that. Its write still goes ahead, or else that runtime would never wake again.
///
/// # Safety
/// `bytes` must point to `count` bytes.
unsafe fn wake_real_runtime(fd: Fd, bytes: *const u8, count: usize) -> Option<isize> {
    // An eventfd takes one 64-bit number, and has no type.
    let is_for_node = count == size_of::<u64>()
        && (is_confined() || other_threads::works_for_node())
        && matches!(type_of(fd), Some((0, _)))
        && refuses(Escape::OutsideThread);

    is_for_node.then(|| {
        let find = || other_threads::epolls_of(fd);
        for epoll in on_run(|run| run.turns.suspended(find)).unwrap_or_else(find) {
            let waker =
                if is_confined() { Waker::Node } else { other_threads::outside_waker(epoll) };
            other_threads::note_wake(epoll, waker);
        }
        // SAFETY: this is the caller's call.
        let result = unsafe { execute(libc::SYS_write, &[fd.into(), bytes as _, count as _]) };
        with_errno(result) as isize
    })
}

/// Fails confined code that reads standard input, or a real pipe or socket, and so may wait for
/// something outside its run.
fn deny_stream(fd: Fd) -> Option<isize> {
    let is_denied = in_turn(|run| {
        let is_stream = || matches!(type_of(fd), Some((libc::S_IFIFO | libc::S_IFSOCK, _)));
        run.is_confined()
            && (fd == libc::STDIN_FILENO || is_stream())
            && run.refuses(Escape::RealDescriptor)
    });
    is_denied?.then(|| fail_with_errno(libc::EPERM) as isize)
}

/// Fails the node, because it has made this call.
pub(super) fn unserved(call: &'static str) -> io::Error {
    refuse(Escape::Unserved(call))
}

/// Gives the node's runtime a descriptor, and refuses the call to all other code of the node.
fn open_for_runtime(call: &'static str) -> Option<c_int> {
    let refused = || refuses(Escape::Unserved(call)).then(|| fail_with_errno(libc::EMFILE));
    posix()?.open_for_runtime().or_else(refused)
}

fn control(fd: Fd, command: c_int, value: c_long) -> Option<c_int> {
    match command {
        // A debug build asks whether each descriptor that it closes is open.
        libc::F_GETFD if is_simulated(fd) => Some(libc::FD_CLOEXEC),
        libc::F_SETFD if is_simulated(fd) => Some(0),
        // A runtime copies its epoll, and the real socket by which tokio passes signals on.
        libc::F_DUPFD_CLOEXEC if !DESCRIPTORS.contains(&fd) => posix()?.open_for_runtime(),
        _ => serve(fd, |posix| match command {
            libc::F_DUPFD | libc::F_DUPFD_CLOEXEC => posix.dup(fd),
            libc::F_GETFL => posix.status_flags(fd),
            libc::F_SETFL => {
                posix.set_appending(fd, value as c_int & libc::O_APPEND != 0)?;
                posix.set_nonblocking(fd, value as c_int & libc::O_NONBLOCK != 0).map(|()| 0)
            }
            _ => Err(unserved("fcntl")),
        }),
    }
}

/// # Safety
/// `start` must point to `count` items, or `count` must be 0.
pub(super) const unsafe fn items<'a, T>(start: *const T, count: usize) -> &'a [T] {
    // SAFETY: the caller says so.
    if count == 0 { &[] } else { unsafe { slice::from_raw_parts(start, count) } }
}

/// # Safety
/// `start` must have room for `count` items, or `count` must be 0.
pub(super) const unsafe fn room<'a, T>(start: *mut T, count: usize) -> &'a mut [MaybeUninit<T>] {
    // SAFETY: the caller says so.
    if count == 0 { &mut [] } else { unsafe { slice::from_raw_parts_mut(start.cast(), count) } }
}

/// # Safety
/// `parts` must point to `count` buffers with their content.
pub(super) unsafe fn gather<'a>(parts: *const iovec, count: usize) -> Vec<&'a [u8]> {
    // SAFETY: the caller says so.
    unsafe {
        items(parts, count).iter().map(|part| items(part.iov_base.cast(), part.iov_len)).collect()
    }
}

/// Lets `read` fill one buffer, and spreads the bytes that it counts over several.
///
/// # Safety
/// `parts` must point to `count` buffers.
pub(super) unsafe fn scatter(
    parts: *const iovec,
    count: usize,
    read: impl FnOnce(&mut [MaybeUninit<u8>]) -> io::Result<usize>,
) -> io::Result<usize> {
    // SAFETY: the caller says so.
    let parts = unsafe { items(parts, count) };
    let mut joined = Box::new_uninit_slice(parts.iter().map(|part| part.iov_len).sum());
    let count = read(&mut joined)?;

    let mut rest = &joined[..count];
    for part in parts {
        let (bytes, after) = rest.split_at(part.iov_len.min(rest.len()));
        // SAFETY: the part has room for at least these bytes.
        unsafe { room(part.iov_base.cast::<u8>(), bytes.len()) }.copy_from_slice(bytes);
        rest = after;
    }
    Ok(count)
}
