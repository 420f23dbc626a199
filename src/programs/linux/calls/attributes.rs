//! The calls that set the permissions, the owner and the times of an inode.

use std::mem::offset_of;
use std::rc::Rc;
use std::time::Duration;

use elara_base::node::unsynced::AttributeKind;
use nix::libc;

use crate::arguments::{Fd, PathPointer};
use crate::call::Call;
use crate::clock::ClockKind;
use crate::errno::{EINVAL, EOPNOTSUPP, EPERM, Result, ensure};
use crate::files::{self, Body, Device, Generated, Inode};
use crate::identity::{GROUP, USER};
use crate::memory::Pointer;

const AT_FDCWD: Fd = Fd::WORKING_DIRECTORY;

/// The id that leaves an owner or a group as it is.
const UNCHANGED: u32 = u32::MAX;

/// The inode at a path. `flags` may have `AT_SYMLINK_NOFOLLOW` and `AT_EMPTY_PATH`.
pub(crate) fn at_path(
    call: &Call<'_>,
    directory: Fd,
    path: PathPointer,
    flags: i32,
) -> Result<Rc<Inode>> {
    ensure(flags & !(libc::AT_SYMLINK_NOFOLLOW | libc::AT_EMPTY_PATH) == 0, EINVAL)?;
    files::find(call, directory, &path.read(call.memory)?, flags)
}

/// The inode behind a descriptor.
pub(crate) fn at_descriptor(call: &mut Call<'_>, fd: Fd) -> Result<Rc<Inode>> {
    files::opened(call, fd).map(|description| files::inode_of(&description))
}

/// Whether it is a pipe, a socket or a terminal. These belong to the user, but keep no attributes.
fn ignores_changes(inode: &Inode) -> bool {
    matches!(
        inode.body,
        Body::Generated(Generated::Object(_) | Generated::Device(Device::TerminalSlave(_)))
    )
}

pub(crate) fn chmod(call: &mut Call<'_>, path: PathPointer, mode: u32) -> Result {
    fchmodat2(call, AT_FDCWD, path, mode, 0)
}

pub(crate) fn fchmodat(call: &mut Call<'_>, directory: Fd, path: PathPointer, mode: u32) -> Result {
    fchmodat2(call, directory, path, mode, 0)
}

pub(crate) fn fchmodat2(
    call: &mut Call<'_>,
    directory: Fd,
    path: PathPointer,
    mode: u32,
    flags: i32,
) -> Result {
    set_mode(call, &at_path(call, directory, path, flags)?, mode)
}

pub(crate) fn fchmod(call: &mut Call<'_>, fd: Fd, mode: u32) -> Result {
    let inode = at_descriptor(call, fd)?;
    set_mode(call, &inode, mode)
}

fn set_mode(call: &mut Call<'_>, inode: &Rc<Inode>, mode: u32) -> Result {
    ensure(inode.kind() != libc::S_IFLNK, EOPNOTSUPP)?;
    if ignores_changes(inode) {
        return Ok(());
    }

    inode.set_attributes(call, Some(AttributeKind::Mode), |attributes| {
        attributes.mode = attributes.kind() | mode & 0o7777;
    })
}

pub(crate) fn chown(call: &mut Call<'_>, path: PathPointer, user: u32, group: u32) -> Result {
    fchownat(call, AT_FDCWD, path, user, group, 0)
}

pub(crate) fn lchown(call: &mut Call<'_>, path: PathPointer, user: u32, group: u32) -> Result {
    fchownat(call, AT_FDCWD, path, user, group, libc::AT_SYMLINK_NOFOLLOW)
}

pub(crate) fn fchownat(
    call: &mut Call<'_>,
    directory: Fd,
    path: PathPointer,
    user: u32,
    group: u32,
    flags: i32,
) -> Result {
    let inode = at_path(call, directory, path, flags)?;
    keep_owner(call, &inode, user, group)
}

pub(crate) fn fchown(call: &mut Call<'_>, fd: Fd, user: u32, group: u32) -> Result {
    let inode = at_descriptor(call, fd)?;
    keep_owner(call, &inode, user, group)
}

/// Succeeds only if nothing changes: only root could give a file to another user, and the user has
/// only one group.
fn keep_owner(call: &mut Call<'_>, inode: &Inode, user: u32, group: u32) -> Result {
    let is_own = inode.status(call)?.user == USER;
    ensure(user == UNCHANGED || (is_own && user == USER), EPERM)?;
    ensure(group == UNCHANGED || (is_own && group == GROUP), EPERM)
}

pub(crate) fn utime(call: &mut Call<'_>, path: PathPointer, times: Pointer) -> Result {
    let Some(at) = times.optional() else { return set_times(call, AT_FDCWD, path, None, 0) };

    let accessed = RawTime { seconds: call.memory.get(at)?, fraction: 0 };
    let modified = RawTime { seconds: call.memory.get(at + size_of::<i64>())?, fraction: 0 };
    set_times(call, AT_FDCWD, path, Some([accessed, modified]), 0)
}

pub(crate) fn utimes(call: &mut Call<'_>, path: PathPointer, times: Pointer) -> Result {
    futimesat(call, AT_FDCWD, path, times)
}

pub(crate) fn futimesat(
    call: &mut Call<'_>,
    directory: Fd,
    path: PathPointer,
    times: Pointer,
) -> Result {
    let mut times = read_times(call, times)?;
    // Convert microseconds to nanoseconds.
    for time in times.iter_mut().flatten() {
        ensure((0..1_000_000).contains(&time.fraction), EINVAL)?;
        time.fraction *= 1_000;
    }
    set_times(call, directory, path, times, 0)
}

pub(crate) fn utimensat(
    call: &mut Call<'_>,
    directory: Fd,
    path: PathPointer,
    times: Pointer,
    flags: i32,
) -> Result {
    set_times(call, directory, path, read_times(call, times)?, flags)
}

/// A `timespec` or a `timeval` that has not been validated.
#[derive(Clone, Copy)]
struct RawTime {
    seconds: i64,
    fraction: i64,
}

/// The times of access and of modification. `None` stands for the present.
type Times = Option<[RawTime; 2]>;

fn read_times(call: &Call<'_>, at: Pointer) -> Result<Times> {
    const TIME_SIZE: usize = size_of::<libc::timespec>();
    const FRACTION: usize = offset_of!(libc::timespec, tv_nsec);

    let Some(at) = at.optional() else { return Ok(None) };
    let times = call.memory.structure(at, 2 * TIME_SIZE)?;
    let decode =
        |offset| RawTime { seconds: times.get(offset), fraction: times.get(offset + FRACTION) };
    Ok(Some([decode(0), decode(TIME_SIZE)]))
}

/// Sets the access time and the modification time of the inode at `path`, or of `directory` itself
/// if `path` is null. The fractions of `times` are nanoseconds, `UTIME_NOW` or `UTIME_OMIT`.
fn set_times(
    call: &mut Call<'_>,
    directory: Fd,
    path: PathPointer,
    times: Times,
    flags: i32,
) -> Result {
    let now = call.kernel.clock.read(ClockKind::Wall);
    let decode = |RawTime { seconds, fraction: nanos }| match nanos {
        libc::UTIME_OMIT => Ok(None),
        libc::UTIME_NOW => Ok(Some(now)),
        // A time before 1970 wraps around, and back again in `stat`.
        0..1_000_000_000 => Ok(Some(Duration::new(seconds as u64, nanos as u32))),
        _ => Err(EINVAL),
    };

    let present = RawTime { seconds: 0, fraction: libc::UTIME_NOW };
    let [accessed, modified] = times.unwrap_or([present; 2]);
    let accessed = decode(accessed)?;
    let modified = decode(modified)?;
    if accessed.is_none() && modified.is_none() {
        return Ok(());
    }

    let is_descriptor = path.0.is_null() && directory != AT_FDCWD;
    let inode = if is_descriptor {
        at_descriptor(call, directory)?
    } else {
        at_path(call, directory, path, flags)?
    };

    // Everybody who may write to a device may set its times to the present.
    if ignores_changes(&inode) || (inode.kind() == libc::S_IFCHR && times.is_none()) {
        return Ok(());
    }

    // Setting the times to the present is treated like the side effect of a write: it has no kind.
    let has_explicit_time = accessed.into_iter().chain(modified).any(|time| time != now);
    inode.set_attributes(call, has_explicit_time.then_some(AttributeKind::Times), |attributes| {
        attributes.accessed = accessed.unwrap_or(attributes.accessed);
        attributes.modified = modified.unwrap_or(attributes.modified);
    })
}
