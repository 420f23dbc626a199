//! Extended attributes. Only the namespace `user` has any. See xattr(7).

use std::rc::Rc;

use elara_base::node::unsynced::AttributeKind;
use nix::libc;

use crate::arguments::{Fd, PathPointer};
use crate::call::Call;
use crate::calls::attributes::{at_descriptor, at_path};
use crate::errno::{
    E2BIG, EEXIST, EINVAL, ENAMETOOLONG, ENODATA, ENOSPC, EOPNOTSUPP, EPERM, ERANGE, Result, ensure,
};
use crate::files::{BLOCK_SIZE, Inode, NAME_MAX};
use crate::memory::Pointer;

/// The greatest length of a value that the call accepts. As in ext4, all attributes of an inode
/// must then fit into one block.
const VALUE_MAX: usize = 1 << 16;

/// Defines the three calls for an operation: with a path, with the path of a symbolic link, and
/// with a descriptor.
macro_rules! variants {
    (
        $operation:ident: $path:ident $link:ident $descriptor:ident
        ($($name:ident: $type:ty),*) -> $result:ty
    ) => {
        pub(crate) fn $path(call: &mut Call<'_>, path: PathPointer, $($name: $type),*) -> $result {
            at_path(call, Fd::WORKING_DIRECTORY, path, 0)
                .and_then(|inode| $operation(call, &inode, $($name),*))
        }

        pub(crate) fn $link(call: &mut Call<'_>, path: PathPointer, $($name: $type),*) -> $result {
            let inode = at_path(call, Fd::WORKING_DIRECTORY, path, libc::AT_SYMLINK_NOFOLLOW)?;
            $operation(call, &inode, $($name),*)
        }

        pub(crate) fn $descriptor(call: &mut Call<'_>, fd: Fd, $($name: $type),*) -> $result {
            at_descriptor(call, fd).and_then(|inode| $operation(call, &inode, $($name),*))
        }
    };
}

variants!(set: setxattr lsetxattr fsetxattr
    (name: PathPointer, value: Pointer, size: usize, flags: i32) -> Result);
variants!(get: getxattr lgetxattr fgetxattr
    (name: PathPointer, buffer: Pointer, size: usize) -> Result<usize>);
variants!(list: listxattr llistxattr flistxattr (buffer: Pointer, size: usize) -> Result<usize>);
variants!(remove: removexattr lremovexattr fremovexattr (name: PathPointer) -> Result);

fn read_name(call: &Call<'_>, name: PathPointer) -> Result<Vec<u8>> {
    let name = call.memory.string(name.0, NAME_MAX + 1);
    let name = name.map_err(|error| if error == ENAMETOOLONG { ERANGE } else { error })?;
    ensure(!name.is_empty(), ERANGE)?;
    Ok(name)
}

/// Checks that a program without privileges may change this attribute: it must be in the namespace
/// `user`, of a regular file or a directory that the program may write.
fn check_writable(inode: &Inode, name: &[u8]) -> Result {
    let is_privileged = name.starts_with(b"trusted.") || name.starts_with(b"security.");
    ensure(name.starts_with(b"user."), if is_privileged { EPERM } else { EOPNOTSUPP })?;
    ensure(matches!(inode.kind(), libc::S_IFREG | libc::S_IFDIR), EPERM)?;
    inode.check_access(libc::W_OK)
}

fn set(
    call: &mut Call<'_>,
    inode: &Rc<Inode>,
    name: PathPointer,
    value: Pointer,
    size: usize,
    flags: i32,
) -> Result {
    ensure(flags & !(libc::XATTR_CREATE | libc::XATTR_REPLACE) == 0, EINVAL)?;
    let name = read_name(call, name)?;
    ensure(size <= VALUE_MAX, E2BIG)?;
    check_writable(inode, &name)?;

    let mut extended = inode.attributes.borrow().extended.clone();
    match extended.insert(name, call.memory.bytes(value, size)?) {
        Some(_) => ensure(flags & libc::XATTR_CREATE == 0, EEXIST)?,
        None => ensure(flags & libc::XATTR_REPLACE == 0, ENODATA)?,
    }
    // All attributes must fit into one block. Each is charged 8 bytes beyond its name and value.
    let space: usize = extended.iter().map(|(name, value)| 8 + name.len() + value.len()).sum();
    ensure(space as u64 <= BLOCK_SIZE, ENOSPC)?;

    inode.set_attributes(call, Some(AttributeKind::Extended), |attributes| {
        attributes.extended = extended;
    })
}

fn remove(call: &mut Call<'_>, inode: &Rc<Inode>, name: PathPointer) -> Result {
    let name = read_name(call, name)?;
    check_writable(inode, &name)?;
    ensure(inode.attributes.borrow().extended.contains_key(&name), ENODATA)?;
    inode.set_attributes(call, Some(AttributeKind::Extended), |attributes| {
        _ = attributes.extended.remove(&name);
    })
}

fn get(
    call: &Call<'_>,
    inode: &Inode,
    name: PathPointer,
    buffer: Pointer,
    size: usize,
) -> Result<usize> {
    let name = read_name(call, name)?;
    copy_out(call, inode.attributes.borrow().extended.get(&name).ok_or(ENODATA)?, buffer, size)
}

fn list(call: &Call<'_>, inode: &Inode, buffer: Pointer, size: usize) -> Result<usize> {
    let attributes = inode.attributes.borrow();
    let names: Vec<_> =
        attributes.extended.keys().flat_map(|name| name.iter().copied().chain([0])).collect();
    copy_out(call, &names, buffer, size)
}

/// Copies `bytes` to the program, and returns their length. A `size` of 0 only asks for the length.
fn copy_out(call: &Call<'_>, bytes: &[u8], buffer: Pointer, size: usize) -> Result<usize> {
    if size > 0 {
        ensure(bytes.len() <= size, ERANGE)?;
        call.memory.write(buffer, bytes)?;
    }
    Ok(bytes.len())
}
