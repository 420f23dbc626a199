//! The calls that look at an inode or at its file system.

use std::mem::offset_of;

use nix::libc::{self, stat as Stat};

use crate::arguments::{Fd, PathPointer};
use crate::call::Call;
use crate::descriptors::Status;
use crate::errno::{EINVAL, Result, ensure};
use crate::files::{self, BLOCK_SIZE, Inode, MEMORY_VOLUME_BYTES, NAME_MAX, Volume};
use crate::memory::{Pointer, Structure};

const HERE: Fd = Fd::WORKING_DIRECTORY;

/// The flags of `newfstatat` and `statx`. The last two bits only concern remote file systems.
const STATUS_FLAGS: i32 =
    libc::AT_SYMLINK_NOFOLLOW | libc::AT_EMPTY_PATH | libc::AT_NO_AUTOMOUNT | 0x6000;

/// The size that a disk without a capacity reports, in bytes.
const DISK_BYTES: u64 = 1 << 40;

/// The number of inodes that each file system reports as free.
const INODES: u64 = 1 << 24;

fn status_at(call: &mut Call<'_>, directory: Fd, path: PathPointer, flags: i32) -> Result<Status> {
    ensure(flags & !STATUS_FLAGS == 0, EINVAL)?;
    files::find(call, directory, &path.read(call.memory)?, flags)?.status(call)
}

pub(crate) fn stat(call: &mut Call<'_>, path: PathPointer, buffer: Pointer) -> Result {
    newfstatat(call, HERE, path, buffer, 0)
}

pub(crate) fn lstat(call: &mut Call<'_>, path: PathPointer, buffer: Pointer) -> Result {
    newfstatat(call, HERE, path, buffer, libc::AT_SYMLINK_NOFOLLOW)
}

pub(crate) fn fstat(call: &mut Call<'_>, fd: Fd, buffer: Pointer) -> Result {
    let status = call.description(fd)?.file.status(call)?;
    call.memory.write(buffer, &encode(&status).0)
}

pub(crate) fn newfstatat(
    call: &mut Call<'_>,
    directory: Fd,
    path: PathPointer,
    buffer: Pointer,
    flags: i32,
) -> Result {
    let status = status_at(call, directory, path, flags)?;
    call.memory.write(buffer, &encode(&status).0)
}

fn encode(status: &Status) -> Structure {
    let mut stat = Structure::zeroed(size_of::<Stat>());
    stat.set(offset_of!(Stat, st_dev), status.device)
        .set(offset_of!(Stat, st_ino), status.inode)
        .set(offset_of!(Stat, st_mode), status.mode)
        .set(offset_of!(Stat, st_nlink), status.links)
        .set(offset_of!(Stat, st_uid), status.user)
        .set(offset_of!(Stat, st_gid), status.group)
        .set(offset_of!(Stat, st_rdev), status.special_device)
        .set(offset_of!(Stat, st_size), status.size)
        .set(offset_of!(Stat, st_blksize), BLOCK_SIZE as u32)
        .set(offset_of!(Stat, st_blocks), status.blocks)
        .set_timespec(offset_of!(Stat, st_atime), status.accessed)
        .set_timespec(offset_of!(Stat, st_mtime), status.modified)
        .set_timespec(offset_of!(Stat, st_ctime), status.changed);
    stat
}

/// It returns the fields of `stat`, whatever was asked for. `struct statx` has the same layout on
/// all processors.
pub(crate) fn statx(
    call: &mut Call<'_>,
    directory: Fd,
    path: PathPointer,
    flags: i32,
    mask: u32,
    buffer: Pointer,
) -> Result {
    const BASIC_FIELDS: u32 = 0x7ff;
    ensure(mask >> 31 == 0, EINVAL)?;
    let status = status_at(call, directory, path, flags)?;
    let mut statx = Structure::zeroed(256);
    statx.set(0, BASIC_FIELDS).set(4, BLOCK_SIZE as u32).set(16, status.links);
    statx.set(20, status.user).set(24, status.group).set(28, status.mode);
    statx.set(32, status.inode).set(40, status.size).set(48, status.blocks);
    statx
        .set_timespec(64, status.accessed)
        .set_timespec(96, status.changed)
        .set_timespec(112, status.modified);
    for (offset, device) in [(128, status.special_device), (136, status.device)] {
        statx.set(offset, libc::major(device)).set(offset + 4, libc::minor(device));
    }
    call.memory.write(buffer, &statx.0)
}

pub(crate) fn access(call: &mut Call<'_>, path: PathPointer, mode: i32) -> Result {
    faccessat2(call, HERE, path, mode, 0)
}

pub(crate) fn faccessat(
    call: &mut Call<'_>,
    directory: Fd,
    path: PathPointer,
    mode: i32,
) -> Result {
    faccessat2(call, directory, path, mode, 0)
}

pub(crate) fn faccessat2(
    call: &mut Call<'_>,
    directory: Fd,
    path: PathPointer,
    mode: i32,
    flags: i32,
) -> Result {
    ensure(mode & !(libc::R_OK | libc::W_OK | libc::X_OK) == 0, EINVAL)?;
    ensure(
        flags & !(libc::AT_EACCESS | libc::AT_SYMLINK_NOFOLLOW | libc::AT_EMPTY_PATH) == 0,
        EINVAL,
    )?;
    files::find(call, directory, &path.read(call.memory)?, flags)?.permit(mode)
}

pub(crate) fn statfs(call: &mut Call<'_>, path: PathPointer, buffer: Pointer) -> Result {
    let inode = files::find(call, HERE, &path.read(call.memory)?, 0)?;
    describe_volume(call, &inode, buffer)
}

pub(crate) fn fstatfs(call: &mut Call<'_>, fd: Fd, buffer: Pointer) -> Result {
    let inode = files::inode_of(&call.description(fd)?);
    describe_volume(call, &inode, buffer)
}

/// Writes a `struct statfs`: fifteen words, on both processors.
fn describe_volume(call: &mut Call<'_>, inode: &Inode, buffer: Pointer) -> Result {
    /// `ST_VALID`, without which the C library looks for the flags in `/proc/mounts`.
    const HAS_FLAGS: u64 = 0x20;
    let (magic, size, used) = match inode.volume {
        Volume::Disk => {
            let space = call.machine.disk().space();
            let size = space.capacity.unwrap_or(DISK_BYTES);
            (libc::EXT4_SUPER_MAGIC, size, if space.is_full { size } else { space.used })
        }
        Volume::Memory => (libc::TMPFS_MAGIC, MEMORY_VOLUME_BYTES, call.kernel.files.memory_used()),
        Volume::System => (libc::PROC_SUPER_MAGIC, 0, 0),
    };
    // The top directory takes a block.
    let (blocks, free) = (size / BLOCK_SIZE, size.saturating_sub(used.max(1)) / BLOCK_SIZE);
    let (id, flags) = (inode.volume as u64, HAS_FLAGS | libc::ST_NOATIME);
    let words = [
        magic as u64,
        BLOCK_SIZE,
        blocks,
        free,
        free,
        INODES,
        INODES,
        id,
        NAME_MAX as u64,
        BLOCK_SIZE,
        flags,
        0,
        0,
        0,
        0,
    ];
    call.memory.write(buffer, words.map(u64::to_le_bytes).as_flattened())
}
