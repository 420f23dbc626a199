//! The modes and times of inodes. The disk stores them, and decides what a power failure does to
//! them, as it does for the kernel. Source: inode(7).
//!
//! Permissions are reported, and never checked, as for root.

use std::time::Duration;

use elara_base::node::context::Disk;
use elara_base::node::disk::DiskResult;
use elara_base::node::inodes::{DiskMetadata, DiskTarget};
use elara_base::node::layout::Attributes;
use elara_base::node::unsynced::AttributeKind;
use elara_sandbox::posix::{NewTime, Status};

use super::paths::parent_of;
use crate::process::Process;

/// The permissions that a new file or directory does not get.
const UMASK: u32 = 0o022;

/// The bits of a mode that give the type, and the others.
const DIRECTORY: u32 = 0o040_000;
const FILE: u32 = 0o100_000;
const PERMISSIONS: u32 = 0o7777;

/// The length of a directory, as of a small one on ext4.
const DIRECTORY_BYTES: u64 = 4_096;

/// The attributes of an inode that no call of this host has created, such as the root.
pub(super) const fn initial(is_directory: bool) -> Attributes {
    Attributes::new(if is_directory { DIRECTORY | 0o755 } else { FILE | 0o644 }, Duration::ZERO)
}

pub(super) fn of(found: &DiskMetadata) -> Attributes {
    Attributes::decode(&found.attributes).unwrap_or_else(|| initial(found.is_directory))
}

/// Gives a new inode its attributes, and its directory the time.
pub(super) fn initialise(
    process: &Process,
    disk: &mut Disk<'_>,
    path: &str,
    mode: u32,
) -> DiskResult {
    let target = DiskTarget::Path(path);
    let kind = if disk.metadata(target)?.is_directory { DIRECTORY } else { FILE };
    let new = Attributes::new(kind | (mode & PERMISSIONS & !UMASK), process.wall_time());
    disk.set_attributes(target, &new.encode())?;
    touch_parent(process, disk, path)
}

/// Changes the attributes of an inode, and with them the time of their last change. `kind` names
/// the one that the program has asked to change. A power failure can lose such a change.
fn update(
    process: &Process,
    disk: &mut Disk<'_>,
    target: DiskTarget<'_>,
    kind: Option<AttributeKind>,
    change: impl FnOnce(&mut Attributes),
) -> DiskResult {
    let old = Attributes { changed: process.wall_time(), ..of(&disk.metadata(target)?) };
    let mut new = old.clone();
    change(&mut new);
    match kind {
        Some(kind) if new != old => disk.change_attribute(target, kind, &new.encode()),
        _ => disk.set_attributes(target, &new.encode()),
    }
}

/// Records that the content or the entries of an inode have changed.
pub(super) fn touch(process: &Process, disk: &mut Disk<'_>, target: DiskTarget<'_>) -> DiskResult {
    update(process, disk, target, None, |attributes| attributes.modified = attributes.changed)
}

/// Records that this name has been added or removed.
pub(super) fn touch_parent(process: &Process, disk: &mut Disk<'_>, path: &str) -> DiskResult {
    touch(process, disk, DiskTarget::Path(parent_of(path)))
}

/// Records that an inode has gained or lost a name. Its fsync then commits that.
pub(super) fn update_change_time(
    process: &Process,
    disk: &mut Disk<'_>,
    target: DiskTarget<'_>,
) -> DiskResult {
    update(process, disk, target, None, |_| {})
}

pub(crate) fn chmod(
    process: &Process,
    disk: &mut Disk<'_>,
    target: DiskTarget<'_>,
    mode: u32,
) -> DiskResult {
    update(process, disk, target, Some(AttributeKind::Mode), |attributes| {
        attributes.mode = attributes.kind() | (mode & PERMISSIONS);
    })
}

/// Sets the times of the last access and of the last change of the content.
pub(crate) fn set_times(
    process: &Process,
    disk: &mut Disk<'_>,
    target: DiskTarget<'_>,
    times: [NewTime; 2],
) -> DiskResult {
    // Setting them to the present is like the side effect of a write.
    let is_explicit = times.iter().any(|time| matches!(time, NewTime::At(_)));
    update(process, disk, target, is_explicit.then_some(AttributeKind::Times), |attributes| {
        let now = attributes.changed;
        for (old, new) in
            [&mut attributes.accessed, &mut attributes.modified].into_iter().zip(times)
        {
            match new {
                NewTime::Unchanged => {}
                NewTime::Now => *old = now,
                NewTime::At(time) => *old = time,
            }
        }
    })
}

pub(crate) fn status(disk: &mut Disk<'_>, target: DiskTarget<'_>) -> DiskResult<Status> {
    let found = disk.metadata(target)?;
    let Attributes { mode, accessed, modified, changed, created, .. } = of(&found);
    Ok(Status {
        inode: visible_inode(found.inode),
        mode,
        links: disk.links(target)?,
        len: if found.is_directory { DIRECTORY_BYTES } else { found.len },
        data_bytes: if found.is_directory { DIRECTORY_BYTES } else { found.data_bytes },
        accessed,
        modified,
        changed,
        created,
    })
}

/// The disk's root has the number 0, which programs take for no inode. On ext4 it has 2.
pub(super) const fn visible_inode(inode: u64) -> u64 {
    inode + 2
}
