//! The file tree of a node.
//!
//! A program sees one tree. It can read the real machine's files, where its interpreter and its
//! libraries are. But whatever it writes, at any path, stays private to the node: a real file is
//! copied before its first change, and a removed one is only hidden.
//!
//! ```text
//!   /node, or a command's real folder    the first working directory: the simulated disk's root
//!   /tmp  /var/tmp  /run  /dev/shm       the node's memory, which a power failure loses
//!   /dev  /proc  /sys, some of /etc      generated
//!   all else                             the real machine's, below the simulated disk
//! ```
//!
//! Names and attributes are in elara's memory, and each change of them is also made on the disk,
//! from which the next start builds the tree again. Content is only on the disk, so reads and
//! writes take its time and suffer its faults.
//!
//! A *command* is the program of a crash test. A server starts in a real folder too.

mod cache;
mod change;
mod content;
mod devices;
mod disk;
mod generated;
mod inode;
mod locks;
mod map;
mod mount;
pub(crate) mod names;
mod notify;
mod open_file;
mod page_cache;
mod pages;
mod proc;
mod real;
mod regions;
mod resolve;
mod sync;

use std::collections::BTreeMap;
use std::path::Path;
use std::rc::{Rc, Weak};

use elara_base::node::context::Machine;
use elara_base::node::disk::{DiskResult, DiskTicket};
use elara_base::node::inodes::ErrorVisibility;
use elara_base::primitives::time::LocalTime;
use nix::libc;

use crate::arguments::Fd;
use crate::call::Call;
use crate::descriptors::Description;
use crate::errno::{EADDRINUSE, EBADF, ECONNREFUSED, Result, ensure};
pub(crate) use crate::files::cache::Cache;
pub(crate) use crate::files::devices::Device;
pub(crate) use crate::files::disk::with_error_visibility;
pub(crate) use crate::files::generated::Generated;
pub(crate) use crate::files::inode::{BLOCK_SIZE, Body, Inode, Volume};
pub(crate) use crate::files::locks::{FileLock, LockOwner, LockWait};
pub(crate) use crate::files::map::{Executable, map_file, map_zeros, mapped_file, open_executable};
pub(crate) use crate::files::mount::working_directory;
pub(crate) use crate::files::notify::Inotify;
pub(crate) use crate::files::open_file::{OpenFile, check_size_limit};
pub use crate::files::page_cache::PageCache;
pub(crate) use crate::files::real::open as open_real;
pub(crate) use crate::files::regions::MappedRegion;
pub(crate) use crate::files::resolve::{Follow, NAME_MAX, ResolvedPath, find, resolve_path};
pub(crate) use crate::files::sync::{
    RunningSync, detach_sync, flush, resume_sync, sync_after_write, sync_all, sync_directory,
    sync_file,
};
use crate::pipes::Pipe;

/// The home directory, and the first working directory of a node.
pub(crate) const HOME: &str = "/node";

/// The directories whose real files are always hidden.
pub(crate) const GENERATED: [&str; 3] = ["/dev", "/proc", "/sys"];

/// The size of the memory volume.
pub(crate) const MEMORY_VOLUME_BYTES: u64 = 1 << 30;

#[derive(Debug)]
pub(crate) struct Files {
    root: Rc<Inode>,
    /// The first working directory.
    disk_root: Rc<Inode>,
    page_cache: PageCache,
    /// The seed of the order in which directories are listed.
    listing_order: u64,
    last_open_id: locks::OpenId,
    /// The number that pairs the events of the last rename.
    last_cookie: u32,
    /// The socket that was bound to each inode. Those of an earlier start have none.
    sockets: BTreeMap<(Volume, u64), u64>,
    /// The pipe behind each FIFO that is open.
    pipes: BTreeMap<(Volume, u64), Weak<Pipe>>,
    pub lock_waits: Vec<Weak<LockWait>>,
    /// The background syncs, by the numbers of their tickets.
    syncs: BTreeMap<u64, Rc<RunningSync>>,
    closed: disk::Closed,
    /// Whether this turn has used the disk. Those operations complete later in virtual time, so a
    /// crash may still undo them.
    pub has_pending_disk_io: bool,
    /// When the disk last failed a call, unless the program has recovered from that.
    failed_at: Option<LocalTime>,
    /// The size of the real files that were copied, so that they could be changed.
    copied_bytes: u64,
    /// Whether a command has run since its stores to shared mappings were last written to the disk.
    pub has_unwritten_stores: bool,
    /// The path of the first regular file in memory that the program has changed.
    pub first_in_memory: Option<Vec<u8>>,
}

/// The working directory and the umask of a process. A child gets a clone.
#[derive(Clone, Debug)]
pub(crate) struct Directories {
    pub working: Rc<Inode>,
    pub umask: u32,
}

impl Files {
    /// Reads the tree from the node's disk. `folder` is the [working directory](working_directory)
    /// of a command.
    pub fn mount(
        machine: &mut Machine<'_>,
        page_cache: PageCache,
        folder: Option<&Path>,
    ) -> DiskResult<Self> {
        let [root, disk_root] = mount::mount(machine, &page_cache, folder)?;
        Ok(Self {
            root,
            disk_root,
            page_cache,
            listing_order: machine.random().word(),
            last_open_id: 0,
            last_cookie: 0,
            sockets: BTreeMap::new(),
            pipes: BTreeMap::new(),
            lock_waits: Vec::new(),
            syncs: BTreeMap::new(),
            closed: disk::Closed::default(),
            has_pending_disk_io: false,
            failed_at: None,
            copied_bytes: 0,
            has_unwritten_stores: false,
            first_in_memory: None,
        })
    }

    /// The working directory and the umask of the first process.
    pub fn first_directories(&self) -> Directories {
        Directories { working: Rc::clone(&self.disk_root), umask: 0o022 }
    }

    /// Handles the end of a background sync.
    pub fn on_synced(&mut self, ticket: DiskTicket, result: DiskResult) {
        if let Some(sync) = self.syncs.remove(&ticket.number) {
            sync.end(result);
        }
    }

    /// Whether the disk has failed a call, and the program has not recovered from that.
    pub const fn has_disk_error(&self) -> bool {
        self.failed_at.is_some()
    }

    /// Writes to the disk the changes that a command has made through shared mappings. The program
    /// does not learn of errors. Call it before anything that could depend on those changes, with
    /// no content borrowed.
    pub fn write_stores(&mut self, machine: &mut Machine<'_>) {
        if std::mem::take(&mut self.has_unwritten_stores) {
            let mut disk = machine.disk();
            let outer = disk.replace_error_visibility(ErrorVisibility::Hidden);
            for inode in self.page_cache.mapped() {
                inode.write_stores(&mut disk);
            }
            disk.replace_error_visibility(outer);
        }
    }

    /// Closes the disk files whose handles were dropped during the turn.
    pub fn after_turn(&mut self, machine: &mut Machine<'_>) {
        self.has_pending_disk_io = false;
        for file in self.closed.take() {
            machine.disk().close(file);
        }
    }

    /// The pipe behind a FIFO. Its content is lost when its last end is closed.
    pub fn pipe_of(&mut self, inode: &Inode) -> Rc<Pipe> {
        assert!(inode.kind() == libc::S_IFIFO, "only a FIFO has a pipe");
        self.pipes.retain(|_, pipe| pipe.strong_count() > 0);

        let pipe = self.pipes.get(&inode.key()).and_then(Weak::upgrade).unwrap_or_default();
        self.pipes.insert(inode.key(), Rc::downgrade(&pipe));
        pipe
    }

    /// The number of bytes in the files of the memory volume.
    pub fn memory_used(&self) -> u64 {
        self.page_cache.used()
    }
}

/// The inode behind a description. An object outside the tree, such as a pipe, gets a generated
/// one.
pub(crate) fn inode_of(description: &Rc<Description>) -> Rc<Inode> {
    match description.downcast::<OpenFile>() {
        Some(file) => Rc::clone(&file.inode),
        None => Rc::new(generated::inode(Generated::Object(Rc::clone(description)), 0)),
    }
}

/// The description of a descriptor that was not opened with `O_PATH`.
pub(crate) fn opened(call: &mut Call<'_>, fd: Fd) -> Result<Rc<Description>> {
    let description = call.description(fd)?;
    ensure(description.flags.get() & libc::O_PATH == 0, EBADF)?;
    Ok(description)
}

/// Creates the file through which the socket with this id can be found. See unix(7).
pub(crate) fn bind_socket(call: &mut Call<'_>, path: &[u8], id: u64) -> Result {
    let resolved = resolve_path(call, Fd::WORKING_DIRECTORY, path, Follow::Never)?;
    ensure(resolved.inode.is_none(), EADDRINUSE)?;

    let mode = libc::S_IFSOCK | 0o777 & !call.process().directories.umask;
    let no_link_target = &[];
    let inode = names::create(call, &resolved, mode, no_link_target)?;
    call.kernel.files.sockets.insert(inode.key(), id);
    Ok(())
}

/// The id of the socket that was bound to a path. It may be closed by now.
pub(crate) fn find_socket(call: &Call<'_>, path: &[u8]) -> Result<u64> {
    let inode = find(call, Fd::WORKING_DIRECTORY, path, 0)?;
    inode.check_access(libc::W_OK)?;
    ensure(inode.kind() == libc::S_IFSOCK, ECONNREFUSED)?;
    call.kernel.files.sockets.get(&inode.key()).copied().ok_or(ECONNREFUSED)
}
