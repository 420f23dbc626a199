//! The calls that look at an inode or at its file system.

use std::mem::offset_of;

use nix::libc::{self, stat as Stat};

use crate::arguments::{Fd, PathPointer};
use crate::call::Call;
use crate::descriptors::Status;
use crate::errno::{EINVAL, Result, ensure};
use crate::files::{self, BLOCK_SIZE, Inode, MEMORY_VOLUME_BYTES, NAME_MAX, Volume};
use crate::memory::{Pointer, Structure};

const AT_FDCWD: Fd = Fd::WORKING_DIRECTORY;

/// The flags of `statx` that only concern remote file systems.
const AT_STATX_SYNC_TYPE: i32 = 0x6000;

/// The flags of `newfstatat` and `statx`.
const STATUS_FLAGS: i32 =
    libc::AT_SYMLINK_NOFOLLOW | libc::AT_EMPTY_PATH | libc::AT_NO_AUTOMOUNT | AT_STATX_SYNC_TYPE;

/// The size that a disk without a capacity reports, in bytes.
const DISK_BYTES: u64 = 1 << 40;

/// The number of inodes that each file system reports as free.
const INODES: u64 = 1 << 24;

fn status_at(call: &mut Call<'_>, directory: Fd, path: PathPointer, flags: i32) -> Result<Status> {
    ensure(flags & !STATUS_FLAGS == 0, EINVAL)?;
    files::find(call, directory, &path.read(call.memory)?, flags)?.status(call)
}

pub(crate) fn stat(call: &mut Call<'_>, path: PathPointer, buffer: Pointer) -> Result {
    newfstatat(call, AT_FDCWD, path, buffer, 0)
}

pub(crate) fn lstat(call: &mut Call<'_>, path: PathPointer, buffer: Pointer) -> Result {
    newfstatat(call, AT_FDCWD, path, buffer, libc::AT_SYMLINK_NOFOLLOW)
}

pub(crate) fn fstat(call: &mut Call<'_>, fd: Fd, buffer: Pointer) -> Result {
    let status = call.description(fd)?.file.status(call)?;
    call.memory.write(buffer, &encode_stat(&status).0)
}

pub(crate) fn newfstatat(
    call: &mut Call<'_>,
    directory: Fd,
    path: PathPointer,
    buffer: Pointer,
    flags: i32,
) -> Result {
    let status = status_at(call, directory, path, flags)?;
    call.memory.write(buffer, &encode_stat(&status).0)
}

fn encode_stat(status: &Status) -> Structure {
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

/// Returns all fields of `stat` and the time of creation, regardless of which ones `mask` asks for.
pub(crate) fn statx(
    call: &mut Call<'_>,
    directory: Fd,
    path: PathPointer,
    flags: i32,
    mask: u32,
    buffer: Pointer,
) -> Result {
    const STATX_RESERVED: u32 = 1 << 31;

    ensure(mask & STATX_RESERVED == 0, EINVAL)?;
    let status = status_at(call, directory, path, flags)?;
    call.memory.write(buffer, &encode_statx(&status).0)
}

/// `struct statx` has the same layout on all processors.
fn encode_statx(status: &Status) -> Structure {
    const SIZE: usize = 256;
    const STATX_BASIC_STATS: u32 = 0x7ff;
    const STATX_BTIME: u32 = 0x800;

    let mut statx = Structure::zeroed(SIZE);
    statx
        .set(0, STATX_BASIC_STATS) // stx_mask
        .set(4, BLOCK_SIZE as u32) // stx_blksize
        .set(16, status.links) // stx_nlink
        .set(20, status.user) // stx_uid
        .set(24, status.group) // stx_gid
        .set(28, status.mode) // stx_mode
        .set(32, status.inode) // stx_ino
        .set(40, status.size) // stx_size
        .set(48, status.blocks) // stx_blocks
        .set_timespec(64, status.accessed) // stx_atime
        .set_timespec(96, status.changed) // stx_ctime
        .set_timespec(112, status.modified) // stx_mtime
        .set(128, libc::major(status.special_device)) // stx_rdev_major
        .set(132, libc::minor(status.special_device)) // stx_rdev_minor
        .set(136, libc::major(status.device)) // stx_dev_major
        .set(140, libc::minor(status.device)); // stx_dev_minor
    if let Some(created) = status.created {
        statx.set(0, STATX_BASIC_STATS | STATX_BTIME).set_timespec(80, created); // stx_btime
    }
    statx
}

pub(crate) fn access(call: &mut Call<'_>, path: PathPointer, mode: i32) -> Result {
    faccessat2(call, AT_FDCWD, path, mode, 0)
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
    files::find(call, directory, &path.read(call.memory)?, flags)?.check_access(mode)
}

pub(crate) fn statfs(call: &mut Call<'_>, path: PathPointer, buffer: Pointer) -> Result {
    let inode = files::find(call, AT_FDCWD, &path.read(call.memory)?, 0)?;
    describe_volume(call, &inode, buffer)
}

pub(crate) fn fstatfs(call: &mut Call<'_>, fd: Fd, buffer: Pointer) -> Result {
    let inode = files::inode_of(&call.description(fd)?);
    describe_volume(call, &inode, buffer)
}

/// Writes the `struct statfs` of an inode's file system.
fn describe_volume(call: &mut Call<'_>, inode: &Inode, buffer: Pointer) -> Result {
    /// Fifteen words on both processors, of which the last four are spare.
    const SIZE: usize = 15 * 8;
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

    // The root directory takes a block.
    let free_blocks = size.saturating_sub(used.max(1)) / BLOCK_SIZE;
    let words = [
        magic as u64,                 // f_type
        BLOCK_SIZE,                   // f_bsize
        size / BLOCK_SIZE,            // f_blocks
        free_blocks,                  // f_bfree
        free_blocks,                  // f_bavail
        INODES,                       // f_files
        INODES,                       // f_ffree
        inode.volume as u64,          // f_fsid
        NAME_MAX as u64,              // f_namelen
        BLOCK_SIZE,                   // f_frsize
        HAS_FLAGS | libc::ST_NOATIME, // f_flags
    ];
    let mut statfs = Structure::zeroed(SIZE);
    statfs.set_bytes(0, words.map(u64::to_le_bytes).as_flattened());
    call.memory.write(buffer, &statfs.0)
}
