//! The real machine's files, which show through the node's tree. elara only reads them.
//!
//! Of a real file, a program learns its name, its type, its content, its permissions, and its
//! modification time. That time belongs to an installed program: Python's compiled modules record
//! that of their source, and `make` compares them. Real devices, sockets and FIFOs do not exist.

use std::cell::RefCell;
use std::ffi::OsStr;
use std::fs::File;
use std::os::unix::ffi::{OsStrExt, OsStringExt};
use std::os::unix::fs::OpenOptionsExt;
use std::path::{Path, PathBuf};
use std::rc::Weak;
use std::time::Duration;

use elara_base::node::layout::Attributes;
use elara_base::system::inputs::ListedKind;
use nix::libc;

use crate::errno::{EACCES, Result, ensure};
use crate::files::content::{Content, Store};
use crate::files::inode::{Body, Directory, Inode, Volume, number_of_path};
use crate::files::open_file::DirectoryEntry;
use crate::inputs::{self, DIRECTORY_MODE, RealFile};

/// The timestamp of the inodes that have none of their own, such as real directories: a day before
/// the default date of a run.
pub(super) const INSTALLED_AT: Duration = Duration::from_secs(1_699_913_600);

/// The inode for a name in a real directory. Changes of it will go to `volume`.
pub(super) fn look_up(parent: &Path, name: &[u8], volume: Volume) -> Option<Inode> {
    let path = parent.join(OsStr::from_bytes(name));
    let (attributes, size) = match inputs::look_up(&path) {
        RealFile::Absent => return None,
        RealFile::Directory { mode } => {
            let inode = directory(path, volume, Directory::default());
            inode.attributes.borrow_mut().mode = libc::S_IFDIR | mode;
            return Some(inode);
        }
        RealFile::Link(target) => {
            let target = target.into_os_string().into_vec();
            (Attributes { target, ..Attributes::new(libc::S_IFLNK | 0o777, INSTALLED_AT) }, 0)
        }
        RealFile::Regular { size, mode, modified, .. } => {
            (Attributes::new(libc::S_IFREG | mode, Duration::from_secs(modified)), size)
        }
    };

    let attributes = Attributes { origin: path.as_os_str().as_bytes().to_vec(), ..attributes };
    let number = number_of_path(&attributes.origin);
    let content = Content::new(size, Store::Real(inputs::real_path(&path), Weak::new()));
    let inode = Inode::new(volume, number, attributes, Body::Content(RefCell::new(content)));
    inode.is_stored.set(false);
    Some(inode)
}

/// The inode for a real directory. It is empty if there is none with this path. `directory`
/// supplies the other fields, such as `is_mount_point`.
pub(super) fn directory(path: PathBuf, volume: Volume, directory: Directory) -> Inode {
    let origin = path.as_os_str().as_bytes().to_vec();
    let number = number_of_path(&origin);
    let attributes =
        Attributes { origin, ..Attributes::new(libc::S_IFDIR | DIRECTORY_MODE, INSTALLED_AT) };

    let body = Body::Directory(Directory { real: Some(path), ..directory });
    let inode = Inode::new(volume, number, attributes, body);
    inode.is_stored.set(false);
    inode
}

/// The entries of a real directory, in any order. They need no inodes: an interpreter lists
/// hundreds at each start.
pub(super) fn entries(directory: &Path) -> impl Iterator<Item = DirectoryEntry> {
    inputs::list(directory).into_iter().map(|(name, kind)| {
        let kind = match kind {
            ListedKind::Directory => libc::S_IFDIR,
            ListedKind::File => libc::S_IFREG,
            ListedKind::Link => libc::S_IFLNK,
        };
        let path = directory.join(OsStr::from_bytes(&name));
        DirectoryEntry { name, number: number_of_path(path.as_os_str().as_bytes()), kind }
    })
}

/// Opens a real regular file for reading.
pub(crate) fn open(path: &Path) -> Result<File> {
    // The file may have been replaced since its lookup. These flags make it harmless to open a
    // link, a FIFO or a terminal instead.
    let flags = libc::O_NOFOLLOW | libc::O_NONBLOCK | libc::O_NOCTTY;
    let file = File::options().read(true).custom_flags(flags).open(path)?;
    ensure(file.metadata()?.is_file(), EACCES)?;
    Ok(file)
}

impl Inode {
    /// Whether it is a real file whose mode no program has changed. Such a file can be written to
    /// in any case, so that a read-only checkout works: the write goes to the node's own copy.
    pub(super) fn has_real_mode(&self) -> bool {
        let attributes = self.attributes.borrow();
        if attributes.origin.is_empty() {
            return false;
        }

        let real = inputs::look_up(Path::new(OsStr::from_bytes(&attributes.origin)));
        matches!(real, RealFile::Regular { mode, .. } if libc::S_IFREG | mode == attributes.mode)
    }
}
