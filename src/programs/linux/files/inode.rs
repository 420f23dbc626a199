//! The inodes of the tree. Those that the node has written are always in memory. The inode of a
//! *real* file, which is one of the machine on which elara runs, is loaded at its first lookup.

use std::cell::{Cell, RefCell};
use std::collections::{BTreeMap, BTreeSet};
use std::fmt;
use std::path::PathBuf;
use std::rc::{Rc, Weak};

use elara_base::node::layout::Attributes;
use elara_base::primitives::digest::Digest;
use nix::libc;

use crate::call::Call;
use crate::descriptors::Status;
use crate::errno::{EACCES, EISDIR, ENOTDIR, Result, ensure};
use crate::files::content::Content;
use crate::files::devices::Device;
use crate::files::generated::Generated;
use crate::files::locks::Locks;
use crate::files::notify::Watches;
use crate::identity::{GROUP, USER};
use crate::terminals::slave_status;

/// The size of a block, and of every directory.
pub(crate) const BLOCK_SIZE: u64 = 4_096;

/// The unit of `st_blocks`.
const STAT_BLOCK_SIZE: u64 = 512;

/// A file system. The value is the number of its device.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum Volume {
    /// The simulated disk.
    Disk = 0x801,
    /// The node's memory, as in tmpfs(5).
    Memory = 0x16,
    /// The files that the kernel generates. They belong to root.
    System = 0x5,
}

pub(crate) struct Inode {
    pub volume: Volume,
    pub number: u64,
    pub attributes: RefCell<Attributes>,
    /// Its hard links. The root has none, nor has an inode that was removed or never linked.
    pub names: RefCell<Vec<HardLink>>,
    /// Whether its volume stores it. If not, it is generated, or exists only on the real machine.
    pub is_stored: Cell<bool>,
    /// Whether it was created with `O_TMPFILE` and without `O_EXCL`, and has never had a name.
    pub may_get_first_name: Cell<bool>,
    /// The number of its syncs that have failed.
    pub failed_syncs: Rc<Cell<u64>>,
    pub body: Body,
    pub locks: Locks,
    pub(super) watches: Watches,
    /// Keeps the directory of a generated inode alive. That directory may be generated too, and
    /// then nothing else owns it.
    #[expect(dead_code, reason = "it is only held")]
    pub generated_in: Option<Rc<Self>>,
}

/// A name of an inode.
pub(crate) struct HardLink {
    pub directory: Weak<Inode>,
    pub name: Vec<u8>,
}

pub(crate) enum Body {
    Directory(Directory),
    /// A regular file; or, without bytes, a symbolic link, a FIFO or a socket.
    Content(RefCell<Content>),
    Generated(Generated),
}

#[derive(Default)]
pub(crate) struct Directory {
    pub entries: RefCell<BTreeMap<Vec<u8>, Rc<Inode>>>,
    /// The real directory, whose names show unless they are among `entries` or `removed`.
    pub real: Option<PathBuf>,
    pub removed: RefCell<BTreeSet<Vec<u8>>>,
    /// Whether it has generated names. They hide real ones.
    pub has_generated: bool,
    /// Whether it can be neither removed nor renamed.
    pub is_mount_point: bool,
    /// Whether it is the root of the simulated disk.
    pub is_disk_root: bool,
}

/// The number of an inode that is identified by its path. It lies far above the numbers of the
/// other inodes, and an `f64` can hold it exactly.
pub(crate) fn number_of_path(path: &[u8]) -> u64 {
    Digest::of(path) >> 16 | 1 << 48
}

impl Inode {
    /// An inode without a name, which its volume stores.
    pub fn new(volume: Volume, number: u64, attributes: Attributes, body: Body) -> Self {
        let is_directory = attributes.kind() == libc::S_IFDIR;
        assert!(is_directory == matches!(body, Body::Directory(_)), "the mode has the body's type");

        Self {
            volume,
            number,
            attributes: RefCell::new(attributes),
            names: RefCell::default(),
            is_stored: Cell::new(true),
            may_get_first_name: Cell::new(false),
            failed_syncs: Rc::default(),
            body,
            locks: Locks::default(),
            watches: Watches::default(),
            generated_in: None,
        }
    }

    /// The type, such as `S_IFREG`.
    pub fn kind(&self) -> u32 {
        self.attributes.borrow().kind()
    }

    /// Identifies it among the inodes that exist at one time.
    pub const fn key(&self) -> (Volume, u64) {
        (self.volume, self.number)
    }

    pub const fn is_directory(&self) -> bool {
        matches!(self.body, Body::Directory(_))
    }

    pub const fn directory(&self) -> Result<&Directory> {
        match &self.body {
            Body::Directory(directory) => Ok(directory),
            _ => Err(ENOTDIR),
        }
    }

    /// `EISDIR` for a directory, and `EACCES` for a generated file.
    pub const fn content(&self) -> Result<&RefCell<Content>> {
        match &self.body {
            Body::Content(content) => Ok(content),
            Body::Directory(_) => Err(EISDIR),
            Body::Generated(_) => Err(EACCES),
        }
    }

    pub fn size(&self) -> u64 {
        match &self.body {
            Body::Directory(_) if self.volume == Volume::System => 0,
            Body::Directory(_) => BLOCK_SIZE,
            _ if self.kind() == libc::S_IFLNK => self.attributes.borrow().target.len() as u64,
            Body::Content(content) => content.borrow().size,
            Body::Generated(Generated::File(bytes)) => bytes.len() as u64,
            Body::Generated(_) => 0,
        }
    }

    /// Checks the user's permission for a combination of `R_OK`, `W_OK` and `X_OK`.
    pub fn check_access(&self, wanted: i32) -> Result {
        // For generated files the bits for others apply, and for all the rest those for the owner.
        let shift = if self.volume == Volume::System { 0 } else { 6 };
        let missing = wanted as u32 & !(self.attributes.borrow().mode >> shift);
        // A read-only real file is writable, unless a program has set that mode: the write goes to
        // the node's own copy.
        ensure(missing == 0 || (missing == libc::W_OK as u32 && self.has_real_mode()), EACCES)
    }

    /// The directory of its first name.
    pub fn parent(&self) -> Option<Rc<Self>> {
        self.names.borrow().first()?.directory.upgrade()
    }

    /// Whether it is `/`: the only mount point without a name.
    pub fn is_root(&self) -> bool {
        self.directory().is_ok_and(|directory| directory.is_mount_point)
            && self.names.borrow().is_empty()
    }

    pub fn is_linked(&self) -> bool {
        !self.names.borrow().is_empty() || self.is_root()
    }

    /// Its absolute path, without symbolic links. `None` if it has no name.
    pub fn path(&self) -> Option<Vec<u8>> {
        if self.is_root() {
            return Some(b"/".to_vec());
        }
        self.parent()?.path_of(&self.names.borrow()[0].name)
    }

    /// The absolute path of a name in this directory.
    pub fn path_of(&self, name: &[u8]) -> Option<Vec<u8>> {
        let mut path = self.path()?;
        if path != b"/" {
            path.push(b'/');
        }
        path.extend(name);
        Some(path)
    }

    /// Itself, its directory, and so on up to the root.
    pub fn ancestors(self: &Rc<Self>) -> impl Iterator<Item = Rc<Self>> {
        std::iter::successors(Some(Rc::clone(self)), |inode| inode.parent())
    }

    /// Adds a name to this directory, in memory only.
    pub fn attach(self: &Rc<Self>, name: &[u8], inode: &Rc<Self>) {
        let entries = &self.directory().expect("a name is in a directory").entries;
        let replaced = entries.borrow_mut().insert(name.to_vec(), Rc::clone(inode));
        assert!(replaced.is_none(), "the name is free");

        let link = HardLink { directory: Rc::downgrade(self), name: name.to_vec() };
        inode.names.borrow_mut().push(link);
    }

    /// Removes a name from this directory, in memory only.
    pub fn detach(self: &Rc<Self>, name: &[u8]) {
        let entries = &self.directory().expect("a name is in a directory").entries;
        let inode = entries.borrow_mut().remove(name).expect("the name was looked up");

        let is_detached =
            |link: &HardLink| link.directory.as_ptr() == Rc::as_ptr(self) && link.name == name;
        inode.names.borrow_mut().retain(|link| !is_detached(link));
    }

    /// The link count that `stat` reports.
    fn links(&self) -> usize {
        match &self.body {
            Body::Directory(_) if !self.is_linked() => 0,
            // As in other union file systems, 1 means that the subdirectories were not counted.
            Body::Directory(directory) if directory.real.is_some() || directory.has_generated => 1,
            Body::Directory(directory) => {
                // Its name, its `.`, and the `..` of each subdirectory.
                2 + directory.entries.borrow().values().filter(|entry| entry.is_directory()).count()
            }
            _ => self.names.borrow().len(),
        }
    }

    pub fn status(&self, call: &mut Call<'_>) -> Result<Status> {
        let special_device = match &self.body {
            Body::Generated(Generated::Object(description)) => {
                return description.file.status(call);
            }
            Body::Generated(Generated::Device(Device::TerminalSlave(number))) => {
                return Ok(slave_status(*number));
            }
            Body::Generated(Generated::Device(device)) => device.number(),
            _ => 0,
        };

        let blocks = self.data_bytes(call).next_multiple_of(BLOCK_SIZE) / STAT_BLOCK_SIZE;
        let Attributes { mode, accessed, modified, changed, created, .. } =
            *self.attributes.borrow();
        // Root owns the generated files, except those in `/proc/PID`, where `ps` finds the user.
        let is_about_process =
            || self.path().is_some_and(|path| super::proc::is_about_process(&path));
        let belongs_to_root = self.volume == Volume::System && !is_about_process();
        let (user, group) = if belongs_to_root { (0, 0) } else { (USER, GROUP) };

        Ok(Status {
            device: self.volume as u64,
            inode: self.number,
            mode,
            links: self.links() as u32,
            user,
            group,
            special_device,
            size: self.size(),
            blocks,
            accessed,
            modified,
            changed,
            created: (self.volume != Volume::System).then_some(created),
        })
    }
}

impl fmt::Debug for Inode {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "inode {} at \"{}\"", self.number, self.path().unwrap_or_default().escape_ascii())
    }
}
