//! The files that the kernel generates: `/dev`, `/proc`, `/sys`, and some in `/etc`. They are made
//! anew for each lookup.

use std::cell::{Cell, RefCell};
use std::rc::Rc;

use elara_base::node::layout::Attributes;
use nix::libc;

use crate::call::Call;
use crate::descriptors::Description;
use crate::files::devices::{self, Device};
use crate::files::inode::{Body, Directory, HardLink, Inode, Volume, number_of_path};
use crate::files::proc;
use crate::files::real::INSTALLED_AT;

#[derive(Debug)]
pub(crate) enum Generated {
    /// A directory with these names.
    Directory(Vec<String>),
    /// A read-only file with this content.
    File(Vec<u8>),
    /// A symbolic link with this target.
    Link(Vec<u8>),
    /// A link that leads to an open file even if that has no name, as those in `/proc/self/fd` do.
    Descriptor(Rc<Description>),
    Device(Device),
    /// The file of a descriptor if that is not in the tree, such as a pipe.
    Object(Rc<Description>),
}

/// The entry at an absolute path without symbolic links.
pub(super) fn at(call: &Call<'_>, path: &[u8]) -> Option<Generated> {
    let components: Vec<_> = str::from_utf8(path).ok()?.split('/').skip(1).collect();
    match &components[..] {
        ["dev", rest @ ..] => devices::find(call, rest),
        path => proc::find(call, path),
    }
}

/// The generated names in a directory.
pub(super) fn names(call: &Call<'_>, directory: &Inode) -> Vec<Vec<u8>> {
    match directory.path().and_then(|path| at(call, &path)) {
        Some(Generated::Directory(names)) => names.into_iter().map(String::into_bytes).collect(),
        _ => Vec::new(),
    }
}

/// Generates the inode for a name in a directory. `None` if the kernel generates no such name.
pub(super) fn look_up(call: &Call<'_>, directory: &Rc<Inode>, name: &[u8]) -> Option<Rc<Inode>> {
    let path = directory.path_of(name)?;
    let generated = at(call, &path)?;
    let target = match &generated {
        Generated::Link(target) => target.clone(),
        Generated::Descriptor(description) => description.file.name(call),
        _ => Vec::new(),
    };

    let link = HardLink { directory: Rc::downgrade(directory), name: name.to_vec() };
    let inode = Inode {
        names: RefCell::new(vec![link]),
        generated_in: Some(Rc::clone(directory)),
        ..inode(generated, number_of_path(&path))
    };
    inode.attributes.borrow_mut().target = target;
    Some(Rc::new(inode))
}

/// An inode without a name.
pub(super) fn inode(generated: Generated, number: u64) -> Inode {
    let mode = match generated {
        Generated::Directory(_) => libc::S_IFDIR | 0o555,
        Generated::File(_) => libc::S_IFREG | 0o444,
        Generated::Link(_) | Generated::Descriptor(_) => libc::S_IFLNK | 0o777,
        Generated::Device(_) => libc::S_IFCHR | 0o666,
        Generated::Object(_) => 0o666,
    };
    let body = match generated {
        Generated::Directory(_) => {
            Body::Directory(Directory { has_generated: true, ..Directory::default() })
        }
        _ => Body::Generated(generated),
    };

    let inode = Inode::new(Volume::System, number, Attributes::new(mode, INSTALLED_AT), body);
    Inode { is_stored: Cell::new(false), ..inode }
}
