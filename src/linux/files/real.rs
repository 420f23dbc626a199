//! The real machine's files, which show through the node's tree. This is all that elara does with them, and it only reads.
//!
//! Of a real file, a program learns its name, its type, its content, whether it is executable, and its modification time. That
//! time belongs to an installed program: Python's compiled modules record that of their source, and `make` compares them. Real
//! devices, sockets and FIFOs do not exist.

use std::cell::RefCell;
use std::ffi::OsStr;
use std::fs::{self, File};
use std::os::unix::ffi::{OsStrExt, OsStringExt};
use std::os::unix::fs::{MetadataExt, OpenOptionsExt};
use std::path::{Path, PathBuf};
use std::rc::Weak;
use std::time::Duration;

use elara_base::node::layout::Attributes;
use nix::libc;

use crate::errno::{EACCES, Result, ensure};
use crate::files::content::{Content, Store};
use crate::files::inode::{Body, Directory, Inode, Volume, number_of_path};
use crate::files::open_file::DirectoryEntry;
use crate::host_error::checked;

/// The times of everything that has none of its own, such as a real directory: a day before each run begins.
pub(super) const INSTALLED_AT: Duration = Duration::from_secs(1_699_913_600);

/// The inode for a name in a real directory. Changes of it will go to `volume`.
pub(super) fn look_up(parent: &Path, name: &[u8], volume: Volume) -> Option<Inode> {
    let path = parent.join(OsStr::from_bytes(name));
    let metadata = fs::symlink_metadata(&path).ok()?;
    let attributes = match metadata.mode() & libc::S_IFMT {
        libc::S_IFDIR => return Some(directory(path, volume, Directory::default())),
        libc::S_IFLNK => Attributes {
            target: fs::read_link(&path).ok()?.into_os_string().into_vec(),
            ..Attributes::new(libc::S_IFLNK | 0o777, INSTALLED_AT)
        },
        libc::S_IFREG => {
            let permissions = if metadata.mode() & 0o111 == 0 { 0o644 } else { 0o755 };
            let modified = Duration::from_secs(metadata.mtime().max(0) as u64);
            Attributes::new(libc::S_IFREG | permissions, modified)
        }
        _ => return None,
    };
    let attributes = Attributes { origin: path.as_os_str().as_bytes().to_vec(), ..attributes };
    let number = number_of_path(&attributes.origin);
    let size = if metadata.is_file() { metadata.len() } else { 0 };
    let content = Content::new(size, Store::Real(path, Weak::new()));
    let inode = Inode::new(volume, number, attributes, Body::Content(RefCell::new(content)));
    inode.is_stored.set(false);
    Some(inode)
}

/// The inode for a real directory. It is empty if there is none with this path.
pub(super) fn directory(path: PathBuf, volume: Volume, directory: Directory) -> Inode {
    let origin = path.as_os_str().as_bytes().to_vec();
    let number = number_of_path(&origin);
    let attributes = Attributes { origin, ..Attributes::new(libc::S_IFDIR | 0o755, INSTALLED_AT) };
    let body = Body::Directory(Directory { real: Some(path), ..directory });
    let inode = Inode::new(volume, number, attributes, body);
    inode.is_stored.set(false);
    inode
}

/// The entries of a real directory, in any order. They need no inodes: an interpreter lists hundreds at each start.
pub(super) fn entries(directory: &Path) -> impl Iterator<Item = DirectoryEntry> + use<> {
    checked(fs::read_dir(directory)).into_iter().flatten().flatten().filter_map(|entry| {
        let kind = match entry.file_type().ok()? {
            it if it.is_dir() => libc::S_IFDIR,
            it if it.is_file() => libc::S_IFREG,
            it if it.is_symlink() => libc::S_IFLNK,
            _ => return None,
        };
        let number = number_of_path(entry.path().as_os_str().as_bytes());
        Some(DirectoryEntry { name: entry.file_name().into_vec(), number, kind })
    })
}

pub(super) fn open(path: &Path) -> Result<File> {
    // The file may have been replaced since its lookup.
    let flags = libc::O_NOFOLLOW | libc::O_NONBLOCK | libc::O_NOCTTY;
    let file = File::options().read(true).custom_flags(flags).open(path)?;
    ensure(file.metadata()?.is_file(), EACCES)?;
    Ok(file)
}
