//! The calls that create, remove and read names, and those about the working directory.

use std::rc::Rc;

use nix::libc;

use crate::arguments::{Fd, PathPointer};
use crate::call::Call;
use crate::errno::{
    EBUSY, EINVAL, EISDIR, ENAMETOOLONG, ENOENT, ENOTDIR, ENOTEMPTY, EPERM, ERANGE, Result, ensure,
};
use crate::files::{self, Follow, Inode, OpenFile, ResolvedPath, names};
use crate::memory::{PATH_MAX, Pointer, Structure};

const AT_FDCWD: Fd = Fd::WORKING_DIRECTORY;

/// The most bytes of entries that one call returns.
const ENTRIES_BYTES_MAX: usize = 1 << 20;

/// Resolves a path, but does not follow a symbolic link at its end.
fn resolve(call: &Call<'_>, directory: Fd, path: PathPointer) -> Result<ResolvedPath> {
    files::resolve_path(call, directory, &path.read(call.memory)?, Follow::Never)
}

pub(crate) fn mkdir(call: &mut Call<'_>, path: PathPointer, mode: u32) -> Result {
    mkdirat(call, AT_FDCWD, path, mode)
}

pub(crate) fn mkdirat(call: &mut Call<'_>, directory: Fd, path: PathPointer, mode: u32) -> Result {
    let mode = libc::S_IFDIR | mode & 0o1777 & !call.process().directories.umask;
    let no_link_target = &[];
    names::create(call, &resolve(call, directory, path)?, mode, no_link_target).map(drop)
}

pub(crate) fn mknod(call: &mut Call<'_>, path: PathPointer, mode: u32) -> Result {
    mknodat(call, AT_FDCWD, path, mode)
}

pub(crate) fn mknodat(call: &mut Call<'_>, directory: Fd, path: PathPointer, mode: u32) -> Result {
    let kind = match mode & libc::S_IFMT {
        0 => libc::S_IFREG,
        kind @ (libc::S_IFREG | libc::S_IFIFO | libc::S_IFSOCK) => kind,
        // Only root may create a device, and only `mkdir` creates a directory.
        libc::S_IFCHR | libc::S_IFBLK | libc::S_IFDIR => return Err(EPERM),
        _ => return Err(EINVAL),
    };

    let mode = kind | mode & 0o7777 & !call.process().directories.umask;
    let no_link_target = &[];
    names::create(call, &resolve(call, directory, path)?, mode, no_link_target).map(drop)
}

pub(crate) fn symlink(call: &mut Call<'_>, target: PathPointer, path: PathPointer) -> Result {
    symlinkat(call, target, AT_FDCWD, path)
}

pub(crate) fn symlinkat(
    call: &mut Call<'_>,
    target: PathPointer,
    directory: Fd,
    path: PathPointer,
) -> Result {
    let target = target.read(call.memory)?;
    ensure(!target.is_empty(), ENOENT)?;
    names::create(call, &resolve(call, directory, path)?, libc::S_IFLNK | 0o777, &target).map(drop)
}

pub(crate) fn link(call: &mut Call<'_>, old: PathPointer, new: PathPointer) -> Result {
    linkat(call, AT_FDCWD, old, AT_FDCWD, new, 0)
}

pub(crate) fn linkat(
    call: &mut Call<'_>,
    old_directory: Fd,
    old: PathPointer,
    new_directory: Fd,
    new: PathPointer,
    flags: i32,
) -> Result {
    ensure(flags & !(libc::AT_SYMLINK_FOLLOW | libc::AT_EMPTY_PATH) == 0, EINVAL)?;
    // Unlike most calls, this one does not follow a symbolic link by default.
    let flags = if flags & libc::AT_SYMLINK_FOLLOW == 0 {
        flags | libc::AT_SYMLINK_NOFOLLOW
    } else {
        flags
    };

    let inode = files::find(call, old_directory, &old.read(call.memory)?, flags)?;
    names::link(call, &inode, &resolve(call, new_directory, new)?)
}

pub(crate) fn unlink(call: &mut Call<'_>, path: PathPointer) -> Result {
    unlinkat(call, AT_FDCWD, path, 0)
}

pub(crate) fn rmdir(call: &mut Call<'_>, path: PathPointer) -> Result {
    unlinkat(call, AT_FDCWD, path, libc::AT_REMOVEDIR)
}

/// Removes a file's name as `unlink` does, or with `AT_REMOVEDIR` an empty directory as `rmdir`
/// does.
pub(crate) fn unlinkat(
    call: &mut Call<'_>,
    directory: Fd,
    path: PathPointer,
    flags: i32,
) -> Result {
    ensure(flags & !libc::AT_REMOVEDIR == 0, EINVAL)?;
    let resolved = resolve(call, directory, path)?;
    let is_rmdir = flags & libc::AT_REMOVEDIR != 0;

    match &resolved.name[..] {
        // The usual case: the last component is a name in a directory.
        _ if resolved.is_entry() => names::remove(call, &resolved, is_rmdir),
        // The path ends in `.` or `..`, or is the root. The errors are those of Linux.
        _ if !is_rmdir => Err(EISDIR),
        b"." => Err(EINVAL),
        b".." => Err(ENOTEMPTY),
        _ => Err(EBUSY),
    }
}

pub(crate) fn rename(call: &mut Call<'_>, old: PathPointer, new: PathPointer) -> Result {
    renameat2(call, AT_FDCWD, old, AT_FDCWD, new, 0)
}

pub(crate) fn renameat(
    call: &mut Call<'_>,
    old_directory: Fd,
    old: PathPointer,
    new_directory: Fd,
    new: PathPointer,
) -> Result {
    renameat2(call, old_directory, old, new_directory, new, 0)
}

pub(crate) fn renameat2(
    call: &mut Call<'_>,
    old_directory: Fd,
    old: PathPointer,
    new_directory: Fd,
    new: PathPointer,
    flags: u32,
) -> Result {
    ensure(matches!(flags, 0 | libc::RENAME_NOREPLACE | libc::RENAME_EXCHANGE), EINVAL)?;
    let from = resolve(call, old_directory, old)?;
    let to = resolve(call, new_directory, new)?;
    names::rename(call, &from, &to, flags)
}

pub(crate) fn readlink(
    call: &mut Call<'_>,
    path: PathPointer,
    buffer: Pointer,
    size: i32,
) -> Result<usize> {
    readlinkat(call, AT_FDCWD, path, buffer, size)
}

pub(crate) fn readlinkat(
    call: &mut Call<'_>,
    directory: Fd,
    path: PathPointer,
    buffer: Pointer,
    size: i32,
) -> Result<usize> {
    ensure(size > 0, EINVAL)?;
    let path = path.read(call.memory)?;
    let inode =
        files::find(call, directory, &path, libc::AT_SYMLINK_NOFOLLOW | libc::AT_EMPTY_PATH)?;
    ensure(inode.kind() == libc::S_IFLNK, if path.is_empty() { ENOENT } else { EINVAL })?;

    let target = &inode.attributes.borrow().target;
    let count = target.len().min(size as usize);
    call.memory.write(buffer, &target[..count])?;
    Ok(count)
}

pub(crate) fn getdents64(call: &mut Call<'_>, fd: Fd, buffer: Pointer, size: u32) -> Result<usize> {
    read_entries(call, fd, buffer, size, DirentLayout::Dirent64)
}

pub(crate) fn getdents(call: &mut Call<'_>, fd: Fd, buffer: Pointer, size: u32) -> Result<usize> {
    read_entries(call, fd, buffer, size, DirentLayout::Legacy)
}

#[derive(Clone, Copy)]
enum DirentLayout {
    /// `struct linux_dirent64`: the type of the file comes before the name.
    Dirent64,
    /// `struct linux_dirent`: the type of the file is the last byte of the entry.
    Legacy,
}

/// Writes as many entries of a directory as fit into `size` and `ENTRIES_BYTES_MAX`, and returns
/// their total length. The directory's position counts entries. `EINVAL` if not even one fits.
fn read_entries(
    call: &mut Call<'_>,
    fd: Fd,
    buffer: Pointer,
    size: u32,
    layout: DirentLayout,
) -> Result<usize> {
    // Both layouts begin with these fields.
    const D_INO: usize = 0;
    const D_OFF: usize = 8;
    const D_RECLEN: usize = 16;
    const HEADER_SIZE: usize = 18;

    let description = files::opened(call, fd)?;
    let file = description.downcast::<OpenFile>().ok_or(ENOTDIR)?;

    let mut bytes = Vec::new();
    let mut position = file.position.get();
    for entry in file.entries(call)?.iter().skip(position as usize) {
        // The final zero of the name and the type take one byte each.
        let length = (HEADER_SIZE + entry.name.len() + 2).next_multiple_of(8);
        if bytes.len() + length > ENTRIES_BYTES_MAX.min(size as usize) {
            ensure(!bytes.is_empty(), EINVAL)?;
            break;
        }
        position += 1;

        let mut record = Structure::zeroed(length);
        record.set(D_INO, entry.number).set(D_OFF, position).set(D_RECLEN, length as u16);
        // A `DT_*` constant is its `S_IF*` constant, shifted right by 12 bits.
        let d_type = (entry.kind >> 12) as u8;
        match layout {
            DirentLayout::Dirent64 => {
                record.set(HEADER_SIZE, d_type).set_bytes(HEADER_SIZE + 1, &entry.name)
            }
            DirentLayout::Legacy => {
                record.set(length - 1, d_type).set_bytes(HEADER_SIZE, &entry.name)
            }
        };
        bytes.extend(record.0);
    }

    call.memory.write(buffer, &bytes)?;
    file.position.set(position);
    Ok(bytes.len())
}

pub(crate) fn getcwd(call: &mut Call<'_>, buffer: Pointer, size: usize) -> Result<usize> {
    let mut path = call.process().directories.working.path().ok_or(ENOENT)?;
    path.push(0);
    ensure(path.len() <= PATH_MAX, ENAMETOOLONG)?;
    ensure(path.len() <= size, ERANGE)?;

    call.memory.write(buffer, &path)?;
    Ok(path.len())
}

pub(crate) fn chdir(call: &mut Call<'_>, path: PathPointer) -> Result {
    set_working_directory(call, files::find(call, AT_FDCWD, &path.read(call.memory)?, 0)?)
}

pub(crate) fn fchdir(call: &mut Call<'_>, fd: Fd) -> Result {
    let inode = files::inode_of(&call.description(fd)?);
    set_working_directory(call, inode)
}

fn set_working_directory(call: &mut Call<'_>, directory: Rc<Inode>) -> Result {
    // Fails with `ENOTDIR` for any other inode.
    directory.directory()?;
    directory.check_access(libc::X_OK)?;
    call.process_mut().directories.working = directory;
    Ok(())
}

pub(crate) fn umask(call: &mut Call<'_>, mask: u32) -> Result<u32> {
    Ok(std::mem::replace(&mut call.process_mut().directories.umask, mask & 0o777))
}
