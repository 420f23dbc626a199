//! The memory that a node keeps when its program is killed: the files of `/tmp` and of the other
//! tmpfs mounts, and the stores to shared mappings.
//!
//! A *store* is a program's write to mapped memory. It changes only the file's `Cache`, whose
//! `clean` copy has the bytes that are on the disk. Each start of a program *mounts* a new file
//! tree.

use std::cell::{Cell, RefCell};
use std::collections::BTreeMap;
use std::os::unix::fs::FileExt;
use std::path::PathBuf;
use std::rc::Rc;

use elara_base::node::context::Machine;
use elara_base::node::disk::{DiskResult, OpenMode};
use elara_base::node::layout::Attributes;
use elara_tcp::orphan::OrphanedConnection;
use nix::libc;

use crate::files::cache::{Cache, chunks};
use crate::files::content::{Content, Store};
use crate::files::inode::{Body, Directory, Inode, Volume};
use crate::files::pages::{Pages, Usage};
use crate::files::real::INSTALLED_AT;
use crate::files::{disk, real};
use crate::host_error::checked;
use crate::memory::PAGE;
use crate::network::Orphans;

/// The memory that a node keeps when its program is killed, until power fails. Clones share it.
#[derive(Clone, Debug, Default)]
pub struct PageCache(Rc<PageCacheState>);

#[derive(Debug, Default)]
struct PageCacheState {
    /// The node's number of power failures at the last mount.
    power_failures: Cell<u64>,
    /// The number of times that its disk had been wiped, restored or damaged at the last mount.
    disk_alterations: Cell<u64>,
    /// The mount points of the memory volume, such as `/tmp`, by their paths.
    mount_points: RefCell<BTreeMap<&'static str, Rc<Inode>>>,
    last_inode_number: Cell<u64>,
    usage: Usage,
    /// The files of the disk that have had a shared mapping, by their numbers.
    mapped: RefCell<BTreeMap<u64, Rc<Inode>>>,
    /// Whether the present program has had a writable shared mapping of a file with a name.
    is_written_by_stores: Cell<bool>,
    orphans: Orphans,
}

impl PageCache {
    /// Takes the connections of the programs that have ended.
    #[must_use]
    pub fn take_orphans(&self) -> Vec<OrphanedConnection> {
        self.0.orphans.take()
    }

    pub(crate) fn orphans(&self) -> Orphans {
        Rc::clone(&self.0.orphans)
    }

    pub(super) fn used(&self) -> u64 {
        self.0.usage.get()
    }

    pub(super) fn new_pages(&self) -> Pages {
        Pages::new(Rc::clone(&self.0.usage))
    }

    /// An inode of the memory volume.
    pub(super) fn new_inode(&self, attributes: Attributes) -> Rc<Inode> {
        let body = match attributes.kind() {
            libc::S_IFDIR => Body::Directory(Directory::default()),
            _ => Body::Content(RefCell::new(Content::new(0, Store::Memory(self.new_pages())))),
        };

        self.0.last_inode_number.set(self.0.last_inode_number.get() + 1);
        Rc::new(Inode::new(Volume::Memory, self.0.last_inode_number.get(), attributes, body))
    }

    /// The mount point of the memory volume with this path, not yet attached to the tree. With
    /// `shows_real`, the files of the real directory show through it.
    pub(super) fn mount_point(&self, path: &'static str, shows_real: bool) -> Rc<Inode> {
        let create = || {
            let mut inode =
                real::directory(PathBuf::from(path), Volume::Memory, Directory::default());
            let real = shows_real.then(|| PathBuf::from(path));
            inode.body =
                Body::Directory(Directory { real, is_mount_point: true, ..Directory::default() });
            inode.attributes.replace(Attributes::new(libc::S_IFDIR | 0o1777, INSTALLED_AT));
            Rc::new(inode)
        };

        let inode = Rc::clone(self.0.mount_points.borrow_mut().entry(path).or_insert_with(create));
        // It may still have its name in the tree of an earlier start.
        inode.names.borrow_mut().clear();
        inode
    }

    /// Records that a file has a shared mapping.
    pub(super) fn add_mapped(&self, inode: &Rc<Inode>) {
        if inode.volume == Volume::Disk {
            self.0.mapped.borrow_mut().insert(inode.number, Rc::clone(inode));
        }
    }

    /// Records that a file has a shared mapping through which it may be written.
    pub(super) fn add_mapped_for_writing(&self, inode: &Rc<Inode>) {
        self.add_mapped(inode);
        if inode.is_linked() {
            self.0.is_written_by_stores.set(true);
        }
    }

    pub(super) fn mapped(&self) -> Vec<Rc<Inode>> {
        self.0.mapped.borrow().values().cloned().collect()
    }

    pub(super) fn is_written_by_stores(&self) -> bool {
        self.0.is_written_by_stores.get()
    }

    /// Forgets the mapped files that nothing can reach any more. Call it only when no crash can
    /// undo their removal.
    pub(super) fn forget_removed(&self) {
        // A count of 1 is this map's own reference.
        self.0
            .mapped
            .borrow_mut()
            .retain(|_, inode| inode.is_linked() || Rc::strong_count(inode) > 1);
    }

    /// Loses the memory volume if power has failed since the last mount. Returns whether it has.
    pub(super) fn begin_mount(&self, machine: &mut Machine<'_>) -> bool {
        self.0.is_written_by_stores.set(false);

        let has_lost_power = machine.power_failures() != self.0.power_failures.get();
        if has_lost_power {
            self.0.mount_points.borrow_mut().clear();
        }

        // If the disk was altered, earlier stores would land in other files or in older versions.
        let alterations = machine.disk_alterations();
        if self.0.disk_alterations.replace(alterations) != alterations {
            self.0.mapped.borrow_mut().clear();
        }
        has_lost_power
    }

    /// Passes the previous program's stores on to the files of the new tree. `inodes` has these
    /// files, by inode number. If the disk was altered, no stores survive, and after a power
    /// failure only some; otherwise all do, unsynced.
    pub(super) fn end_mount(
        &self,
        machine: &mut Machine<'_>,
        inodes: &BTreeMap<u64, Rc<Inode>>,
        has_lost_power: bool,
    ) -> DiskResult {
        self.0.power_failures.set(machine.power_failures());

        let mut survivors = Vec::new();
        for (number, old) in self.0.mapped.take() {
            let cache = old.content().ok().and_then(|content| content.borrow_mut().cache.take());
            if let Some(cache) = cache
                && let Some(new) = inodes.get(&number)
            {
                survivors.push((cache, new));
            }
        }

        for (mut cache, inode) in survivors {
            let Ok(content) = inode.content() else { continue };
            cache.set_size(content.borrow().size).expect("a memfd takes any length");
            if has_lost_power {
                write_random_dirty_pages(machine, &cache, inode)?;
            } else if cache.clean.is_some() {
                reload_clean_copy(machine, &mut cache, inode)?;
                content.borrow_mut().cache = Some(cache);
                // A crash must not undo a write that this cache has seen.
                self.add_mapped_for_writing(inode);
            }
        }
        Ok(())
    }
}

/// Keeps the stores unsynced after a crash of the program. The crash may have undone their write to
/// the disk, so the clean copy is read from the disk again.
fn reload_clean_copy(machine: &mut Machine<'_>, cache: &mut Cache, inode: &Inode) -> DiskResult {
    let mut disk = machine.disk();
    let file = disk.open(&disk::path(inode).expect("it was just mounted"), OpenMode::Existing)?;

    let mut clean = Pages::default();
    let mut position = 0;
    while let Some(run) = disk.next_data(file, position) {
        position = run.end;
        for (offset, length) in chunks(run) {
            let mut bytes = vec![0; length];
            // If the disk cannot read them, the next sync writes these sectors again.
            if disk.read(file, offset, &mut bytes).is_ok() {
                clean.write(offset, &bytes);
            }
        }
    }

    disk.close(file);
    cache.clean = Some(clean);
    Ok(())
}

/// Linux may write a dirty page back at any time. So each one reaches the disk before a power
/// failure with a probability of one half.
fn write_random_dirty_pages(machine: &mut Machine<'_>, cache: &Cache, inode: &Inode) -> DiskResult {
    let changes = cache.changes().expect("a memfd can be read");
    let pages_of = |run: std::ops::Range<u64>| run.start / PAGE..run.end.div_ceil(PAGE);
    let mut pages: Vec<_> = changes.into_iter().flat_map(pages_of).collect();
    pages.dedup();
    pages.retain(|_| machine.random().below(2) == 0);
    if pages.is_empty() {
        return Ok(());
    }

    let mut disk = machine.disk();
    let file = disk.open(&disk::path(inode).expect("it was just mounted"), OpenMode::Existing)?;
    // If the disk refuses a page, that page is lost too.
    for page in pages {
        let mut bytes = [0; PAGE as usize];
        let count = checked(cache.file.read_at(&mut bytes, page * PAGE)).unwrap_or(0);
        _ = disk.write(file, page * PAGE, &bytes[..count]);
    }
    _ = disk.sync(file);
    disk.close(file);
    Ok(())
}
