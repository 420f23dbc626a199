//! The steps before and after a change of an inode: the copy of a real file, and the new attributes.
//!
//! A real file or directory is durable. So its copy is made durable before it is used, and no power failure leaves half of it.

use std::os::unix::fs::FileExt;
use std::rc::Rc;
use std::time::Duration;

use elara_base::node::inodes::DiskTarget;
use nix::libc;

use crate::call::Call;
use crate::clock::ClockKind;
use crate::errno::{ENOSPC, EPERM, Result, ensure};
use crate::files::attributes::Attributes;
use crate::files::cache::chunks;
use crate::files::content::Store;
use crate::files::inode::{Inode, Volume};
use crate::files::{MEMORY_VOLUME_BYTES, disk};

pub(super) fn now(call: &Call<'_>) -> Duration {
    call.kernel.clock.read(ClockKind::Wall)
}

impl Inode {
    /// Makes it the node's own. It may block, so call it before anything is changed.
    pub fn prepare_change(self: &Rc<Self>, call: &mut Call<'_>) -> Result {
        self.prepare_change_of_prefix(call, u64::MAX)
    }

    /// Like [`prepare_change`](Self::prepare_change), but a real file is copied only up to `size`, to which it will be truncated.
    pub fn prepare_change_of_prefix(self: &Rc<Self>, call: &mut Call<'_>, size: u64) -> Result {
        ensure(self.volume != Volume::System, EPERM)?;
        if self.volume == Volume::Memory && self.is_linked() {
            disk::catch_up(call)?;
        }
        if self.volume == Volume::Disk {
            call.kernel.files.write_stores(&mut call.machine);
        }
        if self.is_stored.get() {
            return Ok(());
        }
        match (self.volume, self.is_directory()) {
            (Volume::Disk, true) => self.mirror(call),
            (Volume::Disk, false) => self.copy_to_disk(call, size),
            (_, true) => Ok(()),
            (_, false) => self.copy_to_memory(call, size),
        }
    }

    /// Creates a real directory on the disk. It gets its attributes last: they show the next mount that it is durable.
    fn mirror(self: &Rc<Self>, call: &mut Call<'_>) -> Result {
        let path = disk::path(self)?;
        self.parent().map_or(Ok(()), |parent| parent.prepare_change(call))?;
        if !disk::exists(call, &path) {
            disk::perform(call, |disk| disk.create_directory(&path))?;
        }
        let parent = path.rsplit_once('/').map_or("", |(parent, _)| parent);
        disk::perform(call, |disk| disk.sync_directory(parent))?;
        self.is_stored.set(true);
        self.update(call, |_| {});
        Ok(())
    }

    fn copy_to_disk(self: &Rc<Self>, call: &mut Call<'_>, size: u64) -> Result {
        let parent = self.parent();
        parent.as_ref().map_or(Ok(()), |parent| parent.prepare_change(call))?;
        let handle = disk::create_unnamed(call)?;
        let (file, attributes) = (handle.id, self.attributes.borrow().encode());
        disk::perform(call, |disk| disk.set_attributes(DiskTarget::Open(file), &attributes))?;
        let size = self.copy(size, |offset, bytes| {
            disk::perform(call, |disk| disk.write(file, offset, bytes))
        })?;
        disk::perform(call, |disk| disk.sync(file))?;
        if parent.is_some() {
            let path = disk::path(self)?;
            disk::perform(call, |disk| disk.rename(disk::UNNAMED, &path))?;
        } else {
            disk::perform(call, |disk| disk.remove(disk::UNNAMED))?;
        }
        self.move_to(Store::Disk(Some(handle)), size)?;
        let Some(parent) = parent else { return Ok(()) };
        let path = disk::path(&parent)?;
        disk::perform(call, |disk| disk.sync_directory(&path))
    }

    fn copy_to_memory(&self, call: &Call<'_>, size: u64) -> Result {
        let files = &call.kernel.files;
        ensure(files.memory_used() + size.min(self.size()) <= MEMORY_VOLUME_BYTES, ENOSPC)?;
        let mut pages = files.page_cache.new_pages();
        let size = self.copy(size, |offset, bytes| {
            pages.write(offset, bytes);
            Ok(())
        })?;
        self.move_to(Store::Memory(pages), size)
    }

    /// Passes at most `size` bytes of the real file to `write`, and returns their number.
    fn copy(&self, size: u64, mut write: impl FnMut(u64, &[u8]) -> Result) -> Result<u64> {
        let size = if self.kind() == libc::S_IFREG { size.min(self.size()) } else { 0 };
        for (offset, length) in chunks(0..size) {
            let real = self.content()?.borrow_mut().real_file()?.expect("it is not stored yet");
            let mut bytes = vec![0; length];
            real.read_exact_at(&mut bytes, offset)?;
            write(offset, &bytes)?;
        }
        Ok(size)
    }

    fn move_to(&self, store: Store, size: u64) -> Result {
        assert!(!self.is_stored.replace(true), "a real file is copied once");
        let mut content = self.content()?.borrow_mut();
        (content.store, content.size) = (store, size);
        Ok(())
    }

    /// Changes its attributes, and with them the time of the last change.
    pub(super) fn update(&self, call: &mut Call<'_>, change: impl FnOnce(&mut Attributes)) {
        let mut attributes = self.attributes.borrow_mut();
        attributes.changed = now(call);
        change(&mut attributes);
        let store = |target: DiskTarget<'_>| {
            disk::perform(call, |disk| disk.set_attributes(target, &attributes.encode()))
        };
        assert!(self.with_target(store).is_none_or(|it| it.is_ok()), "attributes never fail");
    }

    /// Its content or its entries have changed.
    pub fn touch(&self, call: &mut Call<'_>) {
        self.update(call, |attributes| attributes.modified = attributes.changed);
        if !self.is_directory() {
            self.notify(libc::IN_MODIFY);
        }
    }

    /// Changes its attributes at a program's request. It may block.
    pub fn set_attributes(
        self: &Rc<Self>,
        call: &mut Call<'_>,
        change: impl FnOnce(&mut Attributes),
    ) -> Result {
        self.prepare_change(call)?;
        self.update(call, change);
        self.notify(libc::IN_ATTRIB);
        Ok(())
    }
}
