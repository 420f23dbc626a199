//! The system calls on names of the simulated disk, with the errors of Linux, in its order. Our own
//! types make them, and so do the calls of the C library.

use std::ffi::OsString;
use std::io::ErrorKind;

use elara_base::node::context::Disk;
use elara_base::node::disk::OpenMode;
use elara_base::node::inodes::DiskTarget;
use elara_base::node::layout::{join, unescape};
use elara_base::primitives::digest::Digest;
use elara_sandbox::posix::{Entry, IfExists};

use super::attributes::{initialise, touch_parent, update_change_time, visible_inode};
use super::paths::{End, PathArgument, ResolvedPath};
use crate::process::{JobError, JobResult, Process};

/// The bits of a mode that mkdir(2) takes.
const DIRECTORY_PERMISSIONS: u32 = 0o1777;

pub(crate) fn mkdir(
    process: &Process,
    disk: &mut Disk<'_>,
    at: &PathArgument,
    mode: u32,
) -> JobResult<()> {
    let at = at.resolve(disk)?;
    disk.create_directory(&at.path)?;
    Ok(initialise(process, disk, &at.path, mode & DIRECTORY_PERMISSIONS)?)
}

pub(crate) fn rmdir(process: &Process, disk: &mut Disk<'_>, at: &PathArgument) -> JobResult<()> {
    let at = at.resolve(disk)?;
    require(at.end != End::Dot, ErrorKind::InvalidInput)?;
    require(at.end != End::DotDot, ErrorKind::DirectoryNotEmpty)?;
    require(at.end != End::Root, ErrorKind::ResourceBusy)?;
    require(disk.names(&at.path)?.is_empty(), ErrorKind::DirectoryNotEmpty)?;
    remove(process, disk, &at.path)
}

pub(crate) fn unlink(process: &Process, disk: &mut Disk<'_>, at: &PathArgument) -> JobResult<()> {
    let at = at.resolve(disk)?;
    require(!at.existing()?.is_directory, ErrorKind::IsADirectory)?;
    remove(process, disk, &at.path)
}

/// Removes the name of a file or of an empty directory.
pub(super) fn remove(process: &Process, disk: &mut Disk<'_>, path: &str) -> JobResult<()> {
    let inode = disk.hold(path)?;
    let removed = disk.remove(path).and_then(|()| {
        touch_parent(process, disk, path)?;
        update_change_time(process, disk, DiskTarget::Open(inode))
    });
    disk.close(inode);
    Ok(removed?)
}

pub(crate) fn rename(
    process: &Process,
    disk: &mut Disk<'_>,
    from: &PathArgument,
    to: &PathArgument,
    if_exists: IfExists,
) -> JobResult<()> {
    let from = from.resolve(disk)?;
    let to = to.resolve(disk)?;
    check_rename(disk, &from, &to, if_exists)?;
    if to.found.as_ref().map(|found| found.inode) == Some(from.existing()?.inode) {
        return Ok(());
    }

    if if_exists == IfExists::Exchange {
        disk.exchange(&from.path, &to.path)?;
    } else {
        disk.rename(&from.path, &to.path)?;
    }
    touch_parent(process, disk, &from.path)?;
    touch_parent(process, disk, &to.path)?;
    Ok(update_change_time(process, disk, to.target())?)
}

/// The simulated disk has few kinds of errors, so these checks produce those of rename(2).
fn check_rename(
    disk: &mut Disk<'_>,
    from: &ResolvedPath,
    to: &ResolvedPath,
    if_exists: IfExists,
) -> JobResult<()> {
    let is_exchange = if_exists == IfExists::Exchange;
    require(from.end == End::Name, ErrorKind::ResourceBusy)?;
    require(to.end == End::Name || if_exists == IfExists::Fail, ErrorKind::ResourceBusy)?;
    require(to.end == End::Name, ErrorKind::AlreadyExists)?;

    require(from.found.is_some(), ErrorKind::NotFound)?;
    require(to.found.is_none() || if_exists != IfExists::Fail, ErrorKind::AlreadyExists)?;
    if is_exchange {
        to.existing()?;
    }
    let moves_directory = from.existing()?.is_directory;
    require(moves_directory || is_exchange || !to.has_slash, ErrorKind::NotADirectory)?;

    // A directory can neither move into itself nor replace one of its ancestors.
    let is_below = |inner: &ResolvedPath, outer: &ResolvedPath| {
        inner.path.strip_prefix(&outer.path).is_some_and(|rest| rest.starts_with('/'))
    };
    require(!is_below(to, from), ErrorKind::InvalidInput)?;
    let error = if is_exchange { ErrorKind::InvalidInput } else { ErrorKind::DirectoryNotEmpty };
    require(!is_below(from, to), error)?;

    if to.is_directory() && !is_exchange && from.path != to.path {
        require(moves_directory, ErrorKind::IsADirectory)?;
        require(disk.names(&to.path)?.is_empty(), ErrorKind::DirectoryNotEmpty)?;
    }
    Ok(())
}

pub(crate) fn link(
    process: &Process,
    disk: &mut Disk<'_>,
    from: &PathArgument,
    to: &PathArgument,
) -> JobResult<()> {
    let from = from.resolve(disk)?;
    let is_directory = from.existing()?.is_directory;
    let to = to.resolve(disk)?;
    require(to.found.is_none(), ErrorKind::AlreadyExists)?;
    require(!to.has_slash, ErrorKind::NotFound)?;
    // Linux refuses a hard link to a directory with `EPERM`.
    require(!is_directory, ErrorKind::PermissionDenied)?;

    let file = disk.open(&from.path, OpenMode::Existing)?;
    let linked = disk.link(file, &to.path);
    disk.close(file);
    linked?;
    touch_parent(process, disk, &to.path)?;
    Ok(update_change_time(process, disk, to.target())?)
}

/// The entries of a directory, sorted by the hashes of their names as on ext4.
pub(crate) fn list(disk: &mut Disk<'_>, directory: &str) -> JobResult<Vec<Entry>> {
    let mut names = disk.list(directory)?;
    names.sort_by_key(Digest::of);

    let mut entries = Vec::new();
    for on_disk in names {
        // The program does not see the reserved names.
        let Some(name) = unescape(&on_disk).map(os_string) else { continue };
        let found = disk.metadata(DiskTarget::Path(&join(directory, &on_disk)))?;
        let inode = visible_inode(found.inode);
        entries.push(Entry { name, inode, is_directory: found.is_directory });
    }
    Ok(entries)
}

pub(crate) fn os_string(bytes: Vec<u8>) -> OsString {
    #[cfg(unix)]
    return std::os::unix::ffi::OsStringExt::from_vec(bytes);
    #[cfg(not(unix))]
    String::from_utf8(bytes)
        .unwrap_or_else(|error| String::from_utf8_lossy(error.as_bytes()).into_owned())
        .into()
}

/// Fails the job with the error `otherwise`, unless `condition` holds.
pub(super) const fn require(condition: bool, otherwise: ErrorKind) -> JobResult<()> {
    if condition { Ok(()) } else { Err(JobError::Other(otherwise)) }
}
