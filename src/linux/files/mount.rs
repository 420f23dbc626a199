//! Builds the tree of a starting program, from the node's disk and memory. It is free: content is read when it is needed.

use std::cell::RefCell;
use std::collections::BTreeMap;
use std::rc::Rc;

use elara_base::node::context::{Disk, Machine};
use elara_base::node::disk::DiskResult;
use elara_base::node::inodes::DiskTarget;
use nix::libc;

use crate::files::attributes::{Attributes, INSTALLED_AT};
use crate::files::content::{Content, Store};
use crate::files::generated::{self, Generated};
use crate::files::inode::{Body, Directory, Inode, Volume, number_of_path};
use crate::files::{HOME, PageCache, disk, real};

/// Returns the root and the first working directory.
pub(super) fn mount(machine: &mut Machine<'_>, cache: &PageCache) -> DiskResult<[Rc<Inode>; 2]> {
    let has_lost_power = cache.begin_mount(machine);
    let fixed = || Directory { is_mount_point: true, ..Directory::default() };
    let real =
        |path: &str, directory| Rc::new(real::directory(path.into(), Volume::Disk, directory));
    let system = |path: &str| {
        Rc::new(generated::inode(Generated::Directory(Vec::new()), number_of_path(path.as_bytes())))
    };
    let (root, var, dev) = (real("/", fixed()), real("/var", fixed()), system("/dev"));
    let attributes = Attributes::new(libc::S_IFDIR | 0o755, INSTALLED_AT);
    let home =
        Rc::new(Inode::new(Volume::Disk, disk::number(0), attributes, Body::Directory(fixed())));
    root.attach(&HOME.as_bytes()[1..], &home);
    root.attach(b"etc", &real("/etc", Directory { has_generated: true, ..fixed() }));
    root.attach(b"var", &var);
    root.attach(b"dev", &dev);
    root.attach(b"proc", &system("/proc"));
    root.attach(b"sys", &system("/sys"));
    root.attach(b"tmp", &cache.top("/tmp", true));
    root.attach(b"run", &cache.top("/run", true));
    var.attach(b"tmp", &cache.top("/var/tmp", true));
    dev.attach(b"shm", &cache.top("/dev/shm", false));

    let mut files = BTreeMap::new();
    load(&mut machine.disk(), &home, "", &mut files)?;
    if machine.disk().metadata(DiskTarget::Path(disk::OUTSIDE)).is_ok() {
        load(&mut machine.disk(), &root, disk::OUTSIDE, &mut files)?;
    }
    cache.end_mount(machine, &files, has_lost_power)?;
    Ok([root, home])
}

/// Gives a directory its attributes and its entries from the disk. `files` collects the files, which may have several names.
fn load(
    disk: &mut Disk<'_>,
    directory: &Rc<Inode>,
    path: &str,
    files: &mut BTreeMap<u64, Rc<Inode>>,
) -> DiskResult {
    let listing = directory.directory().expect("only a directory has entries");
    if let Some(attributes) = Attributes::decode(&disk.metadata(DiskTarget::Path(path))?.attributes)
    {
        directory.attributes.replace(attributes);
        directory.is_stored.set(true);
    }
    let names = disk.names(path)?;
    let removed = names.iter().filter_map(|name| disk::unescape(name.strip_prefix(disk::REMOVED)?));
    listing.removed.borrow_mut().extend(removed);
    for (escaped, name) in names.iter().filter_map(|name| Some((name, disk::unescape(name)?))) {
        let path = disk::join(path, escaped);
        let metadata = disk.metadata(DiskTarget::Path(&path))?;
        let (number, attributes) =
            (disk::number(metadata.inode), Attributes::decode(&metadata.attributes));
        if !metadata.is_directory {
            let attributes =
                attributes.unwrap_or(Attributes::new(libc::S_IFREG | 0o644, INSTALLED_AT));
            let body = Body::Content(RefCell::new(Content::new(metadata.len, Store::Disk(None))));
            let create = || Rc::new(Inode::new(Volume::Disk, number, attributes, body));
            directory.attach(&name, files.entry(number).or_insert_with(create));
            continue;
        }
        let is_mirror = listing.real.is_some() && attributes.is_none_or(|it| it.is_merged);
        let child = is_mirror.then(|| directory.entry(&name)).flatten().unwrap_or_else(|| {
            let attributes = Attributes::new(libc::S_IFDIR | 0o755, INSTALLED_AT);
            let body = Body::Directory(Directory::default());
            let child = Rc::new(Inode::new(Volume::Disk, number, attributes, body));
            directory.attach(&name, &child);
            child
        });
        if child.is_directory() {
            load(disk, &child, &path, files)?;
        }
    }
    Ok(())
}
