//! The calls that set the permissions, the owner and the times of an inode.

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
use crate::memory::{Pointer, Structure};

const HERE: Fd = Fd::WORKING_DIRECTORY;

/// The id that leaves an owner or a group as it is.
const UNCHANGED: u32 = u32::MAX;

pub(crate) fn at_path(
    call: &Call<'_>,
    directory: Fd,
    path: PathPointer,
    flags: i32,
) -> Result<Rc<Inode>> {
    ensure(flags & !(libc::AT_SYMLINK_NOFOLLOW | libc::AT_EMPTY_PATH) == 0, EINVAL)?;
    files::find(call, directory, &path.read(call.memory)?, flags)
}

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
    fchmodat2(call, HERE, path, mode, 0)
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
    at_descriptor(call, fd).and_then(|inode| set_mode(call, &inode, mode))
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
    fchownat(call, HERE, path, user, group, 0)
}

pub(crate) fn lchown(call: &mut Call<'_>, path: PathPointer, user: u32, group: u32) -> Result {
    fchownat(call, HERE, path, user, group, libc::AT_SYMLINK_NOFOLLOW)
}

pub(crate) fn fchownat(
    call: &mut Call<'_>,
    directory: Fd,
    path: PathPointer,
    user: u32,
    group: u32,
    flags: i32,
) -> Result {
    at_path(call, directory, path, flags).and_then(|inode| keep_owner(call, &inode, user, group))
}

pub(crate) fn fchown(call: &mut Call<'_>, fd: Fd, user: u32, group: u32) -> Result {
    at_descriptor(call, fd).and_then(|inode| keep_owner(call, &inode, user, group))
}

/// Only root could give a file to another user, and the user has only one group.
fn keep_owner(call: &mut Call<'_>, inode: &Inode, user: u32, group: u32) -> Result {
    let is_own = inode.status(call)?.user == USER;
    ensure(user == UNCHANGED || (is_own && user == USER), EPERM)?;
    ensure(group == UNCHANGED || (is_own && group == GROUP), EPERM)
}

pub(crate) fn utime(call: &mut Call<'_>, path: PathPointer, times: Pointer) -> Result {
    let seconds = |at| call.memory.get(at).map(|seconds| (seconds, 0));
    let times = times.optional().map(|at| Ok([seconds(at)?, seconds(at + 8)?])).transpose();
    times.and_then(|times| set_times(call, HERE, path, times, 0))
}

pub(crate) fn utimes(call: &mut Call<'_>, path: PathPointer, times: Pointer) -> Result {
    futimesat(call, HERE, path, times)
}

pub(crate) fn futimesat(
    call: &mut Call<'_>,
    directory: Fd,
    path: PathPointer,
    times: Pointer,
) -> Result {
    let times = read_times(call, times)?;
    ensure(times.iter().flatten().all(|(_, micros)| (0..1_000_000).contains(micros)), EINVAL)?;
    set_times(
        call,
        directory,
        path,
        times.map(|it| it.map(|(seconds, micros)| (seconds, micros * 1_000))),
        0,
    )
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

/// The times of access and of modification, in seconds and a fraction. `None` stands for the
/// present.
type Times = Option<[(i64, i64); 2]>;

fn read_times(call: &Call<'_>, at: Pointer) -> Result<Times> {
    let decode =
        |times: Structure| [0, 16].map(|offset| (times.get(offset), times.get(offset + 8)));
    at.optional().map(|at| call.memory.structure(at, 32).map(decode)).transpose()
}

fn set_times(
    call: &mut Call<'_>,
    directory: Fd,
    path: PathPointer,
    times: Times,
    flags: i32,
) -> Result {
    let now = call.kernel.clock.read(ClockKind::Wall);
    let decode = |(seconds, nanos): (i64, i64)| match nanos {
        libc::UTIME_OMIT => Ok(None),
        libc::UTIME_NOW => Ok(Some(now)),
        // A time before 1970 wraps around, and back again in `stat`.
        0..1_000_000_000 => Ok(Some(Duration::new(seconds as u64, nanos as u32))),
        _ => Err(EINVAL),
    };
    let [accessed, modified] = times.unwrap_or([(0, libc::UTIME_NOW); 2]).map(decode);
    let (accessed, modified) = (accessed?, modified?);
    if accessed.or(modified).is_none() {
        return Ok(());
    }
    let is_descriptor = path.0.is_null() && directory != HERE;
    let inode = if is_descriptor {
        at_descriptor(call, directory)?
    } else {
        at_path(call, directory, path, flags)?
    };
    // Everybody who may write to a device may set its times to the present.
    if ignores_changes(&inode) || (inode.kind() == libc::S_IFCHR && times.is_none()) {
        return Ok(());
    }
    let is_chosen = accessed.into_iter().chain(modified).any(|time| time != now);
    inode.set_attributes(call, is_chosen.then_some(AttributeKind::Times), |attributes| {
        attributes.accessed = accessed.unwrap_or(attributes.accessed);
        attributes.modified = modified.unwrap_or(attributes.modified);
    })
}
