//! The system calls on paths of the simulated disk, with the errors of Linux. Our own types make
//! them, and so do the calls of the C library.

use std::cell::RefCell;
use std::collections::BTreeMap;
use std::io::ErrorKind;
use std::time::Duration;

use elara_base::node::context::Disk;
use elara_base::node::disk::{DiskResult, OpenMode};
use elara_base::node::inodes::DiskTarget;
use elara_base::primitives::digest::Digest;
use elara_base::primitives::ids::NodeId;
use elara_sandbox::posix::{Entry, Status};

use crate::process::{JobError, JobResult, Process};

/// The permissions that a new file or directory does not get.
const UMASK: u32 = 0o022;

/// The bits of a mode that give the type.
const DIRECTORY: u32 = 0o040_000;
const FILE: u32 = 0o100_000;

thread_local! {
    /// The attributes of each node's inodes. They outlast its processes, and no fault changes them.
    static ATTRIBUTES: RefCell<BTreeMap<(NodeId, u64), Attributes>> = RefCell::default();
}

#[derive(Clone, Copy)]
struct Attributes {
    /// They are reported, and never checked.
    permissions: u32,
    modified: Duration,
}

fn with_attributes<R>(
    process: &Process,
    inode: u64,
    access: impl FnOnce(&mut Attributes) -> R,
) -> R {
    let of_root = Attributes { permissions: 0o755, modified: Duration::ZERO };
    ATTRIBUTES.with_borrow_mut(|all| access(all.entry((process.host.id, inode)).or_insert(of_root)))
}

/// Gives a new inode its attributes.
pub(super) fn initialise(process: &Process, inode: u64, mode: u32) {
    let new = Attributes { permissions: mode & 0o7777 & !UMASK, modified: process.wall_time() };
    with_attributes(process, inode, |attributes| *attributes = new);
}

/// Sets the time of the last change, to the present if it is `None`.
pub(crate) fn set_modified(process: &Process, inode: u64, time: Option<Duration>) {
    let time = time.unwrap_or_else(|| process.wall_time());
    with_attributes(process, inode, |attributes| attributes.modified = time);
}

pub(crate) fn chmod(
    process: &Process,
    disk: &mut Disk<'_>,
    target: DiskTarget<'_>,
    mode: u32,
) -> JobResult<()> {
    let inode = disk.metadata(target)?.inode;
    with_attributes(process, inode, |attributes| attributes.permissions = mode & 0o7777);
    Ok(())
}

pub(crate) fn status(
    process: &Process,
    disk: &mut Disk<'_>,
    target: DiskTarget<'_>,
) -> JobResult<Status> {
    let found = disk.metadata(target)?;
    let Attributes { permissions, modified } = with_attributes(process, found.inode, |it| *it);
    let mode = permissions | if found.is_directory { DIRECTORY } else { FILE };
    Ok(Status { inode: visible_inode(found.inode), mode, len: found.len, modified })
}

/// The disk's root has the number 0, which programs take for no inode. On ext4 it has 2.
const fn visible_inode(inode: u64) -> u64 {
    inode + 2
}

pub(crate) fn mkdir(
    process: &Process,
    disk: &mut Disk<'_>,
    path: &str,
    mode: u32,
) -> JobResult<()> {
    disk.create_directory(path)?;
    initialise(process, disk.metadata(DiskTarget::Path(path))?.inode, mode);
    Ok(())
}

pub(crate) fn rmdir(disk: &mut Disk<'_>, path: &str) -> JobResult<()> {
    require(disk.names(path)?.is_empty(), ErrorKind::DirectoryNotEmpty)?;
    Ok(disk.remove(path)?)
}

pub(crate) fn unlink(disk: &mut Disk<'_>, path: &str) -> JobResult<()> {
    require(!is_directory(disk, path)?, ErrorKind::IsADirectory)?;
    Ok(disk.remove(path)?)
}

pub(crate) fn rename(disk: &mut Disk<'_>, from: &str, to: &str) -> JobResult<()> {
    // The simulated disk has few kinds of errors, so these checks produce those of Linux.
    for path in [from, to] {
        let (parent, _) = path.rsplit_once('/').unwrap_or_default();
        require(is_directory(disk, parent)?, ErrorKind::NotADirectory)?;
    }

    let moves_directory = is_directory(disk, from)?;
    // A directory can neither move into itself nor replace one of its ancestors.
    require(!to.starts_with(&format!("{from}/")), ErrorKind::InvalidInput)?;
    require(!from.starts_with(&format!("{to}/")), ErrorKind::DirectoryNotEmpty)?;
    if from != to && is_directory(disk, to) == Ok(true) {
        require(moves_directory, ErrorKind::IsADirectory)?;
        require(disk.names(to)?.is_empty(), ErrorKind::DirectoryNotEmpty)?;
    }

    Ok(disk.rename(from, to)?)
}

pub(crate) fn link(disk: &mut Disk<'_>, from: &str, to: &str) -> JobResult<()> {
    // Linux refuses a hard link to a directory with `EPERM`.
    require(!is_directory(disk, from)?, ErrorKind::PermissionDenied)?;
    let file = disk.open(from, OpenMode::Existing)?;
    let linked = disk.link(file, to);
    disk.close(file);
    Ok(linked?)
}

/// The entries of a directory, sorted by the hashes of their names as on ext4.
pub(crate) fn list(
    process: &Process,
    disk: &mut Disk<'_>,
    directory: &str,
) -> JobResult<Vec<Entry>> {
    let mut names = disk.list(directory)?;
    names.sort_by_key(Digest::of);

    let mut entries = Vec::new();
    for name in names {
        let found = disk.metadata(DiskTarget::Path(&joined(directory, &name)))?;
        let inode = visible_inode(found.inode);
        let name = match directory {
            "" => process.paths().listed_name(&name).map(String::from),
            _ => Some(name),
        };
        entries.extend(name.map(|name| Entry { name, inode, is_directory: found.is_directory }));
    }
    Ok(entries)
}

/// The path of an entry of a directory.
pub(super) fn joined(directory: &str, name: &str) -> String {
    if directory.is_empty() { name.to_owned() } else { format!("{directory}/{name}") }
}

pub(super) fn is_directory(disk: &mut Disk<'_>, path: &str) -> DiskResult<bool> {
    Ok(disk.metadata(DiskTarget::Path(path))?.is_directory)
}

/// Fails the job with the error `otherwise`, unless `condition` holds.
pub(super) const fn require(condition: bool, otherwise: ErrorKind) -> JobResult<()> {
    if condition { Ok(()) } else { Err(JobError::Other(otherwise)) }
}
