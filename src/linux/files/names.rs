//! Changes of directories. Each is checked first, then made on the disk, which may fail, and then
//! in memory.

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
use crate::files::resolve::Place;
use crate::files::{change, disk};

/// The greatest depth of the tree. It bounds the recursion over it.
const DEPTH_MAX: usize = 512;

/// Creates an inode under a free name. `mode` has its type, and `target` is that of a symbolic
/// link.
pub(crate) fn create(
    call: &mut Call<'_>,
    place: &Place,
    mode: u32,
    target: &[u8],
) -> Result<Rc<Inode>> {
    let is_directory = mode & libc::S_IFMT == libc::S_IFDIR;
    check_free(place, is_directory)?;
    ensure(place.directory.ancestors().count() < DEPTH_MAX, ENAMETOOLONG)?;
    place.directory.prepare_change(call)?;
    let attributes =
        Attributes { target: target.to_vec(), ..Attributes::new(mode, change::now(call)) };
    let inode = if place.directory.volume == Volume::Memory {
        call.kernel.files.page_cache.new_inode(attributes)
    } else {
        let path = disk::path_of(&place.directory, &place.name)?;
        let body = if is_directory {
            disk::perform(call, |disk| disk.create_directory(&path))?;
            Body::Directory(Directory::default())
        } else {
            empty_file(disk::open(call, &path, OpenMode::New)?)
        };
        created_on_disk(call, DiskTarget::Path(&path), attributes, body)?
    };
    place.directory.attach(&place.name, &inode);
    place.directory.touch(call);
    place.directory.notify_entry(libc::IN_CREATE, &place.name, &inode, 0);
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
pub(crate) fn link(call: &mut Call<'_>, inode: &Rc<Inode>, place: &Place) -> Result {
    ensure(place.inode.is_none(), EEXIST)?;
    ensure(inode.volume == place.directory.volume, EXDEV)?;
    check_free(place, false)?;
    ensure(!inode.is_directory(), EPERM)?;
    ensure(inode.is_linked() || inode.may_get_first_name.get(), ENOENT)?;
    place.directory.prepare_change(call)?;
    inode.prepare_change(call)?;
    if let Some(file) = inode.disk_file(call)? {
        let path = disk::path_of(&place.directory, &place.name)?;
        disk::perform(call, |disk| disk.link(file, &path))?;
    }
    inode.may_get_first_name.set(false);
    place.directory.attach(&place.name, inode);
    place.directory.notify_entry(libc::IN_CREATE, &place.name, inode, 0);
    place.directory.touch(call);
    inode.update(call, |_| {});
    Ok(())
}

/// Removes the name of an empty directory, or of anything else.
pub(crate) fn remove(call: &mut Call<'_>, place: &Place, is_directory: bool) -> Result {
    let inode = place.existing()?;
    check_removable(place, is_directory)?;
    ensure(!is_directory || inode.list(call)?.is_empty(), ENOTEMPTY)?;
    place.directory.prepare_change(call)?;
    hide_real(call, place)?;
    if inode.volume == Volume::Disk {
        let path = disk::path_of(&place.directory, &place.name)?;
        disk::perform(call, |disk| disk.remove(&path))?;
    }
    place.directory.detach(&place.name);
    inode.notify_unlinked();
    place.directory.notify_entry(libc::IN_DELETE, &place.name, &inode, 0);
    place.directory.touch(call);
    inode.update(call, |_| {});
    Ok(())
}

/// Moves a name, or with `RENAME_EXCHANGE` swaps two. See rename(2).
pub(crate) fn rename(call: &mut Call<'_>, from: &Place, to: &Place, flags: u32) -> Result {
    let is_exchange = flags & libc::RENAME_EXCHANGE != 0;
    ensure(from.directory.volume == to.directory.volume, EXDEV)?;
    let may_replace = flags & libc::RENAME_NOREPLACE == 0;
    ensure(from.is_entry(), EBUSY)?;
    ensure(to.is_entry(), if may_replace { EBUSY } else { EEXIST })?;
    let moved = from.existing()?;
    ensure(to.inode.is_none() || may_replace, EEXIST)?;
    let other = if is_exchange { Some(to.existing()?) } else { to.inode.clone() };
    ensure(is_exchange || !to.has_slash || moved.is_directory(), ENOTDIR)?;
    ensure(!to.directory.ancestors().any(|it| Rc::ptr_eq(&it, &moved)), EINVAL)?;
    if let Some(other) = &other {
        let is_above = from.directory.ancestors().any(|it| Rc::ptr_eq(&it, other));
        ensure(!is_above, if is_exchange { EINVAL } else { ENOTEMPTY })?;
        if Rc::ptr_eq(other, &moved) {
            return Ok(());
        }
    }
    check_movable(call, from, &to.directory)?;
    match &other {
        None => check_free(to, moved.is_directory())?,
        Some(_) if is_exchange => check_movable(call, to, &from.directory)?,
        Some(other) => {
            check_removable(to, moved.is_directory())?;
            ensure(!other.is_directory() || other.list(call)?.is_empty(), ENOTEMPTY)?;
        }
    }
    let swapped = other.as_ref().filter(|_| is_exchange);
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
    moved.update(call, |_| {});
    Ok(())
}

fn notify_moved(call: &mut Call<'_>, inode: &Inode, from: &Place, to: &Place) {
    let cookie = &mut call.kernel.files.last_cookie;
    *cookie = cookie.wrapping_add(1);
    from.directory.notify_entry(libc::IN_MOVED_FROM, &from.name, inode, *cookie);
    to.directory.notify_entry(libc::IN_MOVED_TO, &to.name, inode, *cookie);
    inode.notify_entry(libc::IN_MOVE_SELF, &[], inode, 0);
}

fn rename_on_disk(call: &mut Call<'_>, from: &Place, to: &Place, is_exchange: bool) -> Result {
    if !is_exchange {
        hide_real(call, from)?;
        to.inode.as_ref().map_or(Ok(()), |_| hide_real(call, to))?;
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

fn check_free(place: &Place, is_directory: bool) -> Result {
    ensure(place.inode.is_none(), EEXIST)?;
    ensure(is_directory || !place.has_slash, ENOENT)?;
    ensure(place.directory.is_linked(), ENOENT)?;
    place.directory.permit(libc::W_OK)
}

fn check_removable(place: &Place, is_directory: bool) -> Result {
    let inode = place.existing()?;
    place.directory.permit(libc::W_OK)?;
    ensure(inode.volume != Volume::System, EPERM)?;
    ensure(inode.is_directory() == is_directory, if is_directory { ENOTDIR } else { EISDIR })?;
    ensure(!inode.directory().is_ok_and(|it| it.is_mount_point), EBUSY)
}

fn check_movable(call: &Call<'_>, place: &Place, destination: &Rc<Inode>) -> Result {
    let inode = place.existing()?;
    check_removable(place, inode.is_directory())?;
    // The next start looks for the root of the disk at the same path.
    ensure(!call.kernel.files.disk_root.ancestors().any(|it| Rc::ptr_eq(&it, &inode)), EBUSY)?;
    if !inode.is_directory() || Rc::ptr_eq(&place.directory, destination) {
        return Ok(());
    }
    inode.permit(libc::W_OK)?;
    ensure(destination.ancestors().count() + height(&inode) <= DEPTH_MAX, ENAMETOOLONG)
}

fn height(inode: &Inode) -> usize {
    let below = |it: &Directory| it.entries.borrow().values().map(|it| height(it)).max();
    1 + inode.directory().ok().and_then(below).unwrap_or(0)
}

/// Keeps the real file with this name from showing when the name is gone. On the disk, a power
/// failure may bring the name back.
fn hide_real(call: &mut Call<'_>, place: &Place) -> Result {
    if place.directory.volume == Volume::Disk {
        return place.existing()?.prepare_change(call);
    }
    if place.directory.real_entry(&place.name).is_some() {
        place.directory.directory()?.removed.borrow_mut().insert(place.name.clone());
    }
    Ok(())
}
