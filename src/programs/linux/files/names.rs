//! Changes of directories. Each is checked first, then made on the disk, which may fail, and then
//! in memory.
//!
//! Files of the real machine show through the node's tree, and never change. So `prepare_change`
//! first replaces such a file or directory by the node's private copy.

use std::cell::RefCell;
use std::rc::Rc;

use elara_base::node::disk::OpenMode;
use elara_base::node::inodes::DiskTarget;
use elara_base::node::layout::Attributes;
use nix::libc;

use crate::call::Call;
use crate::errno::{
    EBUSY, EEXIST, EINVAL, EISDIR, ENAMETOOLONG, ENOENT, ENOTDIR, ENOTEMPTY, EPERM, EXDEV, Result,
    ensure,
};
use crate::files::content::{Content, Store};
use crate::files::inode::{Body, Directory, Inode, Volume};
use crate::files::notify::NO_COOKIE;
use crate::files::resolve::ResolvedPath;
use crate::files::{change, disk};

/// The greatest depth of the tree. It bounds the recursion over it.
const DEPTH_MAX: usize = 512;

/// Creates an inode under a free name. `mode` has its type, and `target` is that of a symbolic
/// link.
pub(crate) fn create(
    call: &mut Call<'_>,
    resolved: &ResolvedPath,
    mode: u32,
    target: &[u8],
) -> Result<Rc<Inode>> {
    let kind = mode & libc::S_IFMT;
    check_free(resolved, kind)?;
    ensure(resolved.directory.ancestors().count() < DEPTH_MAX, ENAMETOOLONG)?;

    resolved.directory.prepare_change(call)?;
    let attributes =
        Attributes { target: target.to_vec(), ..Attributes::new(mode, change::now(call)) };
    let inode = if resolved.directory.volume == Volume::Memory {
        call.kernel.files.page_cache.new_inode(attributes)
    } else {
        let path = disk::path_of(&resolved.directory, &resolved.name)?;
        let body = if kind == libc::S_IFDIR {
            disk::perform(call, |disk| disk.create_directory(&path))?;
            Body::Directory(Directory::default())
        } else {
            empty_file(disk::open(call, &path, OpenMode::New)?)
        };
        created_on_disk(call, DiskTarget::Path(&path), attributes, body)?
    };

    resolved.directory.attach(&resolved.name, &inode);
    resolved.directory.touch(call);
    resolved.directory.notify_entry(libc::IN_CREATE, &resolved.name, &inode, NO_COOKIE);
    Ok(inode)
}

/// Creates a regular file without a name.
pub(crate) fn create_unnamed(
    call: &mut Call<'_>,
    volume: Volume,
    permissions: u32,
) -> Result<Rc<Inode>> {
    assert!(volume != Volume::System, "the caller has checked the permission");
    let attributes = Attributes::new(libc::S_IFREG | permissions, change::now(call));
    if volume == Volume::Memory {
        return Ok(call.kernel.files.page_cache.new_inode(attributes));
    }

    let handle = disk::open(call, "", OpenMode::Unnamed)?;
    created_on_disk(call, DiskTarget::Open(handle.id), attributes, empty_file(handle))
}

fn empty_file(handle: disk::Handle) -> Body {
    Body::Content(RefCell::new(Content::new(0, Store::Disk(Some(handle)))))
}

/// Stores the attributes of a file that was just created on the disk, and returns its inode.
fn created_on_disk(
    call: &mut Call<'_>,
    target: DiskTarget<'_>,
    attributes: Attributes,
    body: Body,
) -> Result<Rc<Inode>> {
    let metadata = disk::perform(call, |disk| {
        disk.set_attributes(target, &attributes.encode())?;
        disk.metadata(target)
    })?;
    Ok(Rc::new(Inode::new(Volume::Disk, disk::number(metadata.inode), attributes, body)))
}

/// Gives a file a further name.
pub(crate) fn link(call: &mut Call<'_>, inode: &Rc<Inode>, resolved: &ResolvedPath) -> Result {
    ensure(resolved.inode.is_none(), EEXIST)?;
    ensure(inode.volume == resolved.directory.volume, EXDEV)?;
    check_free(resolved, libc::S_IFREG)?;
    ensure(!inode.is_directory(), EPERM)?;
    ensure(inode.is_linked() || inode.may_get_first_name.get(), ENOENT)?;

    resolved.directory.prepare_change(call)?;
    inode.prepare_change(call)?;
    if let Some(file) = inode.disk_file(call)? {
        let path = disk::path_of(&resolved.directory, &resolved.name)?;
        disk::perform(call, |disk| disk.link(file, &path))?;
    }

    inode.may_get_first_name.set(false);
    resolved.directory.attach(&resolved.name, inode);
    inode.notify_link_count();
    resolved.directory.notify_entry(libc::IN_CREATE, &resolved.name, inode, NO_COOKIE);
    resolved.directory.touch(call);
    inode.update_change_time(call);
    Ok(())
}

/// Removes a name: with `expects_directory` that of an empty directory, as `rmdir` does, and
/// otherwise that of a file.
pub(crate) fn remove(
    call: &mut Call<'_>,
    resolved: &ResolvedPath,
    expects_directory: bool,
) -> Result {
    let inode = resolved.existing()?;
    check_removable(resolved, expects_directory)?;
    ensure(!expects_directory || inode.list(call)?.is_empty(), ENOTEMPTY)?;

    resolved.directory.prepare_change(call)?;
    hide_real(call, resolved)?;
    if inode.volume == Volume::Disk {
        let path = disk::path_of(&resolved.directory, &resolved.name)?;
        disk::perform(call, |disk| disk.remove(&path))?;
    }

    resolved.directory.detach(&resolved.name);
    inode.notify_unlinked();
    resolved.directory.notify_entry(libc::IN_DELETE, &resolved.name, &inode, NO_COOKIE);
    resolved.directory.touch(call);
    inode.update_change_time(call);
    Ok(())
}

/// Moves a name, or with `RENAME_EXCHANGE` swaps two. See rename(2).
pub(crate) fn rename(
    call: &mut Call<'_>,
    from: &ResolvedPath,
    to: &ResolvedPath,
    flags: u32,
) -> Result {
    let is_exchange = flags & libc::RENAME_EXCHANGE != 0;
    let may_replace = flags & libc::RENAME_NOREPLACE == 0;
    ensure(from.directory.volume == to.directory.volume, EXDEV)?;
    // Neither path may be the root, or end in `.` or `..`.
    ensure(from.is_entry(), EBUSY)?;
    ensure(to.is_entry(), if may_replace { EBUSY } else { EEXIST })?;

    ensure(from.inode.is_some(), ENOENT)?;
    ensure(to.inode.is_none() || may_replace, EEXIST)?;
    let other = if is_exchange { Some(to.existing()?) } else { to.inode.clone() };
    let moved = from.existing()?;
    ensure(is_exchange || !to.has_slash || moved.is_directory(), ENOTDIR)?;

    // Neither inode may contain the other one.
    ensure(!is_within(&to.directory, &moved), EINVAL)?;
    if let Some(other) = &other {
        ensure(!is_within(&from.directory, other), if is_exchange { EINVAL } else { ENOTEMPTY })?;
        // If both names are links to the same file, rename(2) does nothing.
        if Rc::ptr_eq(other, &moved) {
            return Ok(());
        }
    }

    check_movable(call, from, &to.directory)?;
    match &other {
        None => check_free(to, moved.kind())?,
        Some(_) if is_exchange => check_movable(call, to, &from.directory)?,
        Some(other) => {
            check_removable(to, moved.is_directory())?;
            ensure(!other.is_directory() || other.list(call)?.is_empty(), ENOTEMPTY)?;
        }
    }

    let swapped = if is_exchange { other.as_ref() } else { None };
    for inode in [&from.directory, &to.directory, &moved].into_iter().chain(swapped) {
        inode.prepare_change(call)?;
    }
    rename_on_disk(call, from, to, is_exchange)?;

    from.directory.detach(&from.name);
    if other.is_some() {
        to.directory.detach(&to.name);
    }
    to.directory.attach(&to.name, &moved);
    notify_moved(call, &moved, from, to);
    if let Some(swapped) = swapped {
        from.directory.attach(&from.name, swapped);
        notify_moved(call, swapped, to, from);
    } else if let Some(replaced) = other {
        replaced.notify_unlinked();
    }

    from.directory.touch(call);
    to.directory.touch(call);
    moved.update_change_time(call);
    Ok(())
}

/// Whether `inode` is `ancestor`, or lies below it.
fn is_within(inode: &Rc<Inode>, ancestor: &Rc<Inode>) -> bool {
    inode.ancestors().any(|directory| Rc::ptr_eq(&directory, ancestor))
}

/// Reports a rename to inotify. A new cookie pairs the events of the two directories.
fn notify_moved(call: &mut Call<'_>, inode: &Inode, from: &ResolvedPath, to: &ResolvedPath) {
    let cookie = &mut call.kernel.files.last_cookie;
    *cookie = cookie.wrapping_add(1);

    from.directory.notify_entry(libc::IN_MOVED_FROM, &from.name, inode, *cookie);
    to.directory.notify_entry(libc::IN_MOVED_TO, &to.name, inode, *cookie);
    inode.notify_entry(libc::IN_MOVE_SELF, &[], inode, NO_COOKIE);
}

/// Hides the real files behind the names that go away. Then renames on the disk, unless the names
/// are in memory.
fn rename_on_disk(
    call: &mut Call<'_>,
    from: &ResolvedPath,
    to: &ResolvedPath,
    is_exchange: bool,
) -> Result {
    if !is_exchange {
        hide_real(call, from)?;
        if to.inode.is_some() {
            hide_real(call, to)?;
        }
    }

    if from.directory.volume != Volume::Disk {
        return Ok(());
    }

    let old = disk::path_of(&from.directory, &from.name)?;
    let new = disk::path_of(&to.directory, &to.name)?;
    disk::perform(call, |disk| {
        if is_exchange { disk.exchange(&old, &new) } else { disk.rename(&old, &new) }
    })
}

/// Checks that an inode of the type `kind` can get this name.
fn check_free(resolved: &ResolvedPath, kind: u32) -> Result {
    ensure(resolved.inode.is_none(), EEXIST)?;
    ensure(kind == libc::S_IFDIR || !resolved.has_slash, ENOENT)?;
    ensure(resolved.directory.is_linked(), ENOENT)?;
    resolved.directory.check_access(libc::W_OK)
}

/// Checks that this name can be removed. Its inode must be a directory if `expects_directory`, and
/// must not be one otherwise.
fn check_removable(resolved: &ResolvedPath, expects_directory: bool) -> Result {
    let inode = resolved.existing()?;
    resolved.directory.check_access(libc::W_OK)?;
    ensure(inode.volume != Volume::System, EPERM)?;
    let wrong_type = if expects_directory { ENOTDIR } else { EISDIR };
    ensure(inode.is_directory() == expects_directory, wrong_type)?;
    ensure(!inode.directory().is_ok_and(|directory| directory.is_mount_point), EBUSY)
}

/// Checks that the inode with this name can move into the directory `destination`.
fn check_movable(call: &Call<'_>, resolved: &ResolvedPath, destination: &Rc<Inode>) -> Result {
    let inode = resolved.existing()?;
    check_removable(resolved, inode.is_directory())?;

    // The next start looks for the root of the disk at the same path, so no directory above that
    // root may move.
    ensure(!is_within(&call.kernel.files.disk_root, &inode), EBUSY)?;

    if !inode.is_directory() || Rc::ptr_eq(&resolved.directory, destination) {
        return Ok(());
    }
    // A directory that gets a new parent must be writable, because its `..` changes.
    inode.check_access(libc::W_OK)?;
    ensure(destination.ancestors().count() + height(&inode) <= DEPTH_MAX, ENAMETOOLONG)
}

/// The number of levels of the subtree at `inode`, as far as it is in memory.
fn height(inode: &Inode) -> usize {
    let Ok(directory) = inode.directory() else { return 1 };
    1 + directory.entries.borrow().values().map(|entry| height(entry)).max().unwrap_or(0)
}

/// Keeps the real file with this name from showing when the name is gone.
fn hide_real(call: &mut Call<'_>, resolved: &ResolvedPath) -> Result {
    if resolved.directory.volume == Volume::Disk {
        // Copying the file to the disk hides the original for ever. A power failure that undoes the
        // removal then brings the copy back.
        return resolved.existing()?.prepare_change(call);
    }
    if resolved.directory.real_entry(&resolved.name).is_some() {
        resolved.directory.directory()?.removed.borrow_mut().insert(resolved.name.clone());
    }
    Ok(())
}
