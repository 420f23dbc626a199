//! The steps before and after a change of an inode: copying a real file, and updating the
//! attributes.
//!
//! A *real* file or directory is one of the machine on which elara runs. It is durable. So, except
//! in a tmpfs mount, its copy is installed on the simulated disk as if it had always been there,
//! with a *whiteout*: an empty file that hides the real name for ever. From then on the copy is a
//! file like any other, also when power fails.

use std::os::unix::fs::FileExt;
use std::rc::Rc;
use std::time::Duration;

use elara_base::node::inodes::{ATTRIBUTE_BYTES_MAX, DiskTarget};
use elara_base::node::layout::{Attributes, REMOVED, join, whiteout};
use elara_base::node::unsynced::AttributeKind;
use nix::libc;

use crate::call::Call;
use crate::clock::ClockKind;
use crate::errno::{ENAMETOOLONG, ENOSPC, EPERM, Result, ensure};
use crate::files::content::Store;
use crate::files::inode::{Inode, Volume};
use crate::files::real::INSTALLED_AT;
use crate::files::{Cache, MEMORY_VOLUME_BYTES, disk, map};

/// The total size of the real files that a program can change, rename or remove. Their copies are
/// in memory.
const COPY_BYTES_MAX: u64 = 1 << 30;

pub(super) fn now(call: &Call<'_>) -> Duration {
    call.kernel.clock.read(ClockKind::Wall)
}

impl Inode {
    /// Prepares the inode for a change: a real file is replaced by the node's private copy. It may
    /// block, so call it before anything is changed.
    pub fn prepare_change(self: &Rc<Self>, call: &mut Call<'_>) -> Result {
        ensure(self.volume != Volume::System, EPERM)?;
        if self.volume == Volume::Memory && self.is_linked() {
            // No crash undoes a change in memory, so the disk operations before it must complete.
            disk::wait_for_operations(call)?;
        }
        if self.volume == Volume::Disk {
            // In a crash test, earlier stores to shared mappings reach the disk before this change.
            call.kernel.files.write_stores(&mut call.machine);
        }

        if self.is_stored.get() {
            return Ok(());
        }
        match self.volume {
            Volume::Disk => self.copy_to_disk(call),
            // A directory in memory needs no copy: the real entries show through it.
            _ if self.is_directory() => Ok(()),
            _ => self.copy_to_memory(call),
        }
    }

    /// Copies a real inode to the disk, after its parents. Of a directory, only the attributes are
    /// copied: the real entries still show through it.
    fn copy_to_disk(self: &Rc<Self>, call: &mut Call<'_>) -> Result {
        let parent = self.parent();
        if let Some(parent) = &parent {
            parent.prepare_change(call)?;
        }

        let content = if self.is_directory() { None } else { Some(self.real_bytes(call)?) };
        let path = disk::path(self)?;
        let attributes = self.attributes.borrow().encode();
        ensure(attributes.len() <= ATTRIBUTE_BYTES_MAX, ENAMETOOLONG)?;

        let mut disk = call.machine.disk();
        disk.install(&path, &attributes, content.as_deref()).expect("the real name shows");
        self.is_stored.set(true);

        // Hide the real name with a whiteout.
        if let Some(parent) = parent {
            if disk.metadata(DiskTarget::Path(REMOVED)).is_err() {
                let attributes = Attributes::new(libc::S_IFDIR, INSTALLED_AT).encode();
                disk.install(REMOVED, &attributes, None).expect("the name is reserved");
            }
            let whiteout = join(REMOVED, &whiteout(&self.attributes.borrow().origin));
            disk.install(&whiteout, &[], Some(&[])).expect("a real file is copied once");
            parent.directory()?.removed.borrow_mut().insert(self.names.borrow()[0].name.clone());
        }

        let Some(bytes) = content else { return Ok(()) };
        self.move_to(call, Store::Disk(None), &bytes)?;
        // The program may have the real file open, so the copy must be able to outlive its name.
        self.disk_file(call).map(drop)
    }

    /// Copies a real file to the memory volume, which holds `/tmp` and the other tmpfs mounts.
    fn copy_to_memory(&self, call: &mut Call<'_>) -> Result {
        ensure(call.kernel.files.memory_used() + self.size() <= MEMORY_VOLUME_BYTES, ENOSPC)?;

        let bytes = self.real_bytes(call)?;
        let mut pages = call.kernel.files.page_cache.new_pages();
        pages.write(0, &bytes);
        self.is_stored.set(true);
        self.move_to(call, Store::Memory(pages), &bytes)
    }

    /// Reads the whole real file, and counts it against [`COPY_BYTES_MAX`].
    fn real_bytes(&self, call: &mut Call<'_>) -> Result<Vec<u8>> {
        let size = if self.kind() == libc::S_IFREG { self.size() } else { 0 };
        if call.kernel.files.copied_bytes + size > COPY_BYTES_MAX {
            return Err(call.refuse("changes of more than 1 GiB of real files", ENOSPC));
        }
        call.kernel.files.copied_bytes += size;

        let mut bytes = vec![0; size as usize];
        if size > 0 {
            let real = self.content()?.borrow_mut().real_file()?.expect("it is not stored yet");
            real.read_exact_at(&mut bytes, 0)?;
        }
        Ok(bytes)
    }

    /// Replaces the real file by its copy in `store`, also in the shared mappings of programs.
    fn move_to(&self, call: &mut Call<'_>, store: Store, bytes: &[u8]) -> Result {
        let mut content = self.content()?.borrow_mut();
        let Store::Real(path, _) = std::mem::replace(&mut content.store, store) else {
            unreachable!("a real file is copied once")
        };
        content.size = bytes.len() as u64;
        if !content.was_shared {
            return Ok(());
        }

        // A shared mapping must show later changes, so it moves to a memfd with the copy's bytes.
        let mut cache = Cache::new(0)?;
        cache.write(0, bytes)?;
        if self.volume == Volume::Memory {
            content.store = Store::Cache;
        }
        map::move_mappings(call, &path, content.cache.insert(cache))
    }

    /// Changes its attributes, and with them the time of the last change.
    fn update(&self, call: &mut Call<'_>, change: impl FnOnce(&mut Attributes)) {
        self.update_as(call, None, change);
    }

    pub(super) fn update_change_time(&self, call: &mut Call<'_>) {
        self.update(call, |_| {});
    }

    /// Like [`update`](Self::update). `kind` names the attribute that a program asked to change,
    /// such as the mode. With a `kind`, a power failure can lose the change.
    fn update_as(
        &self,
        call: &mut Call<'_>,
        kind: Option<AttributeKind>,
        change: impl FnOnce(&mut Attributes),
    ) {
        // Remember the first regular file that the program changes in memory, and not on its disk.
        if self.volume == Volume::Memory && self.kind() == libc::S_IFREG {
            let first = &mut call.kernel.files.first_in_memory;
            if first.is_none() {
                *first = self.path();
            }
        }

        let mut attributes = self.attributes.borrow_mut();
        attributes.changed = now(call);
        let before = kind.map(|_| attributes.clone());
        change(&mut attributes);

        let store = |target: DiskTarget<'_>| {
            disk::perform(call, |disk| match kind {
                Some(kind) if before.as_ref() != Some(&*attributes) => {
                    disk.change_attribute(target, kind, &attributes.encode())
                }
                _ => disk.set_attributes(target, &attributes.encode()),
            })
        };
        // This does nothing for an inode that is not on the disk.
        let stored = self.with_target(store);
        assert!(stored.is_none_or(|result| result.is_ok()), "attributes never fail");
    }

    /// Records that its content or its entries have changed.
    pub fn touch(&self, call: &mut Call<'_>) {
        self.update(call, |attributes| attributes.modified = attributes.changed);
        if !self.is_directory() {
            self.notify(libc::IN_MODIFY);
        }
    }

    /// Changes its attributes at a program's request. It may block. There is no `kind` if only the
    /// times are set to the present, as by a write.
    pub fn set_attributes(
        self: &Rc<Self>,
        call: &mut Call<'_>,
        kind: Option<AttributeKind>,
        change: impl FnOnce(&mut Attributes),
    ) -> Result {
        self.prepare_change(call)?;

        // A program has no way to sync other inodes, such as symbolic links.
        let can_be_synced = matches!(self.kind(), libc::S_IFREG | libc::S_IFDIR);
        let kind = if can_be_synced { kind } else { None };
        self.update_as(call, kind, change);
        self.notify(libc::IN_ATTRIB);
        Ok(())
    }
}
