//! Builds the tree of a starting program from the node's disk and memory. That takes no virtual
//! time, except to pass on stores to shared mappings: content is read when it is needed.

use std::cell::RefCell;
use std::collections::{BTreeMap, BTreeSet};
use std::ffi::OsStr;
use std::os::unix::ffi::OsStrExt;
use std::path::{Path, PathBuf};
use std::rc::Rc;

use elara_base::node::context::{Disk, Machine};
use elara_base::node::disk::DiskResult;
use elara_base::node::inodes::{DiskMetadata, DiskTarget};
use elara_base::node::layout::{Attributes, OUTSIDE, REMOVED, join, unescape};
use nix::libc;

use crate::files::content::{Content, Store};
use crate::files::generated::{self, Generated};
use crate::files::inode::{Body, Directory, Inode, Volume, number_of_path};
use crate::files::real::INSTALLED_AT;
use crate::files::{GENERATED, HOME, PageCache, disk, real};
use crate::inputs::{self, RealFile};

/// Checks that a server or a command can start in a real directory, and returns its path without
/// symbolic links. An error is a message for the user.
pub(crate) fn working_directory(folder: &Path) -> Result<PathBuf, String> {
    let refusal =
        |why: &str| format!("{} cannot be the working directory: {why}", folder.display());

    let path = inputs::resolve(folder).ok_or_else(|| refusal("it does not exist"))?;
    let is_generated = GENERATED.iter().any(|top| path.starts_with(top));
    if is_generated && !path.starts_with("/dev/shm") {
        return Err(refusal("elara generates the files there; change to another directory"));
    }
    if matches!(inputs::look_up(&path), RealFile::Directory { .. }) {
        Ok(path)
    } else {
        Err(refusal("it is not a directory"))
    }
}

/// Returns the root of the tree, and the root of the disk. The disk is mounted over the real
/// `folder`, or else at [`HOME`].
pub(super) fn mount(
    machine: &mut Machine<'_>,
    cache: &PageCache,
    folder: Option<&Path>,
) -> DiskResult<[Rc<Inode>; 2]> {
    // After a power failure, this drops the files that were in memory.
    let has_lost_power = cache.begin_mount(machine);

    let disk_path = folder.unwrap_or(Path::new(HOME));
    let directory = Directory {
        real: folder.map(Path::to_owned),
        has_generated: disk_path == Path::new("/etc"),
        is_mount_point: true,
        is_disk_root: true,
        ..Directory::default()
    };
    let attributes = Attributes::new(libc::S_IFDIR | 0o755, INSTALLED_AT);
    let disk_root =
        Rc::new(Inode::new(Volume::Disk, disk::number(0), attributes, Body::Directory(directory)));
    let root = skeleton(cache, disk_path, &disk_root);
    attach_disk_root(&root, disk_path, &disk_root);

    // The disk has the working directory at its root, and all other paths below `OUTSIDE`.
    let mut loader = Loader::new(machine.disk());
    loader.load(&disk_root, "")?;
    if loader.disk.metadata(DiskTarget::Path(OUTSIDE)).is_ok() {
        loader.load(&root, OUTSIDE)?;
    }
    let files = loader.files;
    // This passes the previous program's writes to shared mappings on to the new inodes.
    cache.end_mount(machine, &files, has_lost_power)?;
    Ok([root, disk_root])
}

/// The root, with the directories that are always there. If one of them is at `disk_path`, the root
/// of the disk replaces it.
fn skeleton(cache: &PageCache, disk_path: &Path, disk_root: &Rc<Inode>) -> Rc<Inode> {
    let unless_disk =
        |path: &str, inode| if disk_path == Path::new(path) { Rc::clone(disk_root) } else { inode };
    let real = |path: &str| {
        let has_generated = path == "/etc";
        let fixed = Directory { has_generated, is_mount_point: true, ..Directory::default() };
        unless_disk(path, Rc::new(real::directory(path.into(), Volume::Disk, fixed)))
    };
    let memory = |path| {
        let shows_real = path != "/dev/shm";
        unless_disk(path, cache.mount_point(path, shows_real))
    };

    let system = |path: &str| {
        Rc::new(generated::inode(Generated::Directory(Vec::new()), number_of_path(path.as_bytes())))
    };

    let root = real("/");
    let var = real("/var");
    let dev = system("/dev");
    // The name of the home directory is its path without the leading slash.
    root.attach(&HOME.as_bytes()[1..], &real(HOME));
    root.attach(b"etc", &real("/etc"));
    root.attach(b"var", &var);
    root.attach(b"dev", &dev);
    root.attach(b"proc", &system("/proc"));
    root.attach(b"sys", &system("/sys"));
    root.attach(b"tmp", &memory("/tmp"));
    root.attach(b"run", &memory("/run"));
    var.attach(b"tmp", &memory("/var/tmp"));
    dev.attach(b"shm", &memory("/dev/shm"));
    root
}

/// Attaches the root of the disk at the path of a real directory, in place of whatever is there.
fn attach_disk_root(root: &Rc<Inode>, disk_path: &Path, disk_root: &Rc<Inode>) {
    let mut parent = Rc::clone(root);
    let mut path = PathBuf::from("/");
    for name in disk_path.iter().skip(1) {
        path.push(name);
        let name = name.as_bytes();

        // The memory volume may still have entries from an earlier start.
        let known = attached(&parent, name);
        if known.is_some() {
            parent.detach(name);
        }

        let child = match known {
            _ if path == disk_path => Rc::clone(disk_root),
            Some(known) if known.is_directory() => known,
            _ => Rc::new(real::directory(path.clone(), parent.volume, Directory::default())),
        };
        parent.attach(name, &child);
        parent = child;
    }
}

/// The entry of a directory that is already in memory. It does not look for a real file.
fn attached(directory: &Inode, name: &[u8]) -> Option<Rc<Inode>> {
    directory.directory().ok()?.entries.borrow().get(name).cloned()
}

/// Reads the directories of the disk into the tree.
struct Loader<'a> {
    disk: Disk<'a>,
    /// For each real directory, the names that whiteouts hide.
    removed: BTreeMap<PathBuf, BTreeSet<Vec<u8>>>,
    /// The files by their numbers. They may have several names.
    files: BTreeMap<u64, Rc<Inode>>,
}

impl<'a> Loader<'a> {
    /// Reads the whiteouts: the files in `REMOVED`, each named after a real path that it hides.
    fn new(mut disk: Disk<'a>) -> Self {
        let mut removed = BTreeMap::<_, BTreeSet<_>>::new();
        for path in disk.names(REMOVED).iter().flatten().filter_map(|name| unescape(name)) {
            let path = Path::new(OsStr::from_bytes(&path));
            if let Some(directory) = path.parent()
                && let Some(name) = path.file_name()
            {
                removed.entry(directory.to_owned()).or_default().insert(name.as_bytes().to_vec());
            }
        }
        Self { disk, removed, files: BTreeMap::new() }
    }

    /// Gives a directory its attributes and its entries from the disk.
    fn load(&mut self, directory: &Rc<Inode>, path: &str) -> DiskResult {
        let listing = directory.directory().expect("only a directory has entries");
        let metadata = self.disk.metadata(DiskTarget::Path(path))?;
        if let Some(attributes) = Attributes::decode(&metadata.attributes) {
            directory.attributes.replace(attributes);
        }
        directory.is_stored.set(true);
        let removed = listing.real.as_ref().and_then(|real| self.removed.remove(real));
        listing.removed.replace(removed.unwrap_or_default());

        for escaped in self.disk.names(path)? {
            let Some(name) = unescape(&escaped) else { continue };
            let path = join(path, &escaped);
            let metadata = self.disk.metadata(DiskTarget::Path(&path))?;
            let child = attached(directory, &name).unwrap_or_else(|| {
                let child = self.inode(&metadata);
                directory.attach(&name, &child);
                child
            });
            if metadata.is_directory {
                self.load(&child, &path)?;
            }
        }
        Ok(())
    }

    /// The inode for an entry of the disk. All hard links to a file get the same inode.
    fn inode(&mut self, metadata: &DiskMetadata) -> Rc<Inode> {
        let mode =
            if metadata.is_directory { libc::S_IFDIR | 0o755 } else { libc::S_IFREG | 0o644 };
        let attributes =
            Attributes::decode(&metadata.attributes).unwrap_or(Attributes::new(mode, INSTALLED_AT));
        // The copy of a real file keeps the number of the original.
        let origin = Some(&attributes.origin).filter(|path| !path.is_empty());
        let number = origin.map_or(disk::number(metadata.inode), |path| number_of_path(path));

        if metadata.is_directory {
            let real = origin.map(|path| OsStr::from_bytes(path).into());
            let body = Body::Directory(Directory { real, ..Directory::default() });
            return Rc::new(Inode::new(Volume::Disk, number, attributes, body));
        }

        let body = Body::Content(RefCell::new(Content::new(metadata.len, Store::Disk(None))));
        let create = || Rc::new(Inode::new(Volume::Disk, number, attributes, body));
        Rc::clone(self.files.entry(number).or_insert_with(create))
    }
}
