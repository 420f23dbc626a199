//! The bytes of a regular file: in a file of the real machine, on the simulated disk, or in memory.
//!
//! A file that a program maps or executes can also have a *cache*: a memfd that the real kernel can
//! map. A *store* is a program's write to a shared mapping. It changes only the cache, and elara
//! finds it later by comparing the cache with its `clean` copy of the bytes on the disk.

use std::fs::File;
use std::ops::Range;
use std::os::unix::fs::FileExt;
use std::path::PathBuf;
use std::rc::{Rc, Weak};

use elara_base::node::context::Disk;
use elara_base::node::disk::{FileId, OpenMode};
use elara_base::node::inodes::{DiskTarget, FILE_BYTES_MAX};
use nix::libc;

use crate::call::Call;
use crate::errno::{EFBIG, ENOSPC, EPERM, Result, ensure};
use crate::files::cache::{Cache, chunks};
use crate::files::disk::{self, Handle};
use crate::files::inode::{Inode, Volume};
use crate::files::pages::Pages;
use crate::files::{MEMORY_VOLUME_BYTES, real};
use crate::host_error::checked;

#[derive(Debug)]
pub(crate) struct Content {
    pub size: u64,
    pub store: Store,
    pub cache: Option<Cache>,
    /// Whether it has had a shared mapping, in which each later change must be visible.
    pub was_shared: bool,
    /// The seals of fcntl(2).
    pub seals: i32,
}

#[derive(Debug)]
pub(crate) enum Store {
    /// A real file, which is open as long as the program has it open.
    Real(PathBuf, Weak<File>),
    /// A file of the disk, which is open from its first use on.
    Disk(Option<Handle>),
    Memory(Pages),
    /// A file in memory that has moved to its cache.
    Cache,
}

impl Content {
    pub const fn new(size: u64, store: Store) -> Self {
        Self { size, store, cache: None, was_shared: false, seals: libc::F_SEAL_SEAL }
    }

    /// Opens the real file, or shares the open one. `None` if the content is stored elsewhere.
    pub fn real_file(&mut self) -> Result<Option<Rc<File>>> {
        let Store::Real(path, open) = &mut self.store else { return Ok(None) };
        let file = match open.upgrade() {
            Some(file) => file,
            None => Rc::new(real::open(path)?),
        };
        *open = Rc::downgrade(&file);
        Ok(Some(file))
    }
}

impl Inode {
    /// Opens it on the disk, if it is stored there.
    pub(super) fn disk_file(&self, call: &mut Call<'_>) -> Result<Option<FileId>> {
        let Store::Disk(handle) = &mut self.content()?.borrow_mut().store else { return Ok(None) };
        if handle.is_none() {
            *handle = Some(disk::open(call, &disk::path(self)?, OpenMode::Existing)?);
        }
        Ok(handle.as_ref().map(|handle| handle.id))
    }

    /// Calls `action` with the inode's open file on the disk, or else with its path there. `None`
    /// if it has neither.
    pub(super) fn with_target<T>(&self, action: impl FnOnce(DiskTarget<'_>) -> T) -> Option<T> {
        if self.volume != Volume::Disk || !self.is_stored.get() {
            return None;
        }

        if let Ok(content) = self.content()
            && let Store::Disk(Some(handle)) = &content.borrow().store
        {
            return Some(action(DiskTarget::Open(handle.id)));
        }
        Some(action(DiskTarget::Path(&disk::path(self).ok()?)))
    }

    /// The number of its bytes that are not in holes.
    pub(super) fn data_bytes(&self, call: &mut Call<'_>) -> u64 {
        let Ok(content) = self.content() else { return self.size() };
        if let Store::Memory(pages) = &content.borrow().store {
            return pages.data_bytes();
        }

        let metadata = self.with_target(|target| call.machine.disk().metadata(target).ok());
        metadata.flatten().map_or(content.borrow().size, |metadata| metadata.data_bytes)
    }

    /// The first run of data at or after `offset`.
    pub fn next_data(&self, call: &mut Call<'_>, offset: u64) -> Result<Option<Range<u64>>> {
        let file = self.disk_file(call)?;
        let content = self.content()?.borrow();
        // A store may have filled a hole without the disk knowing. Then all bytes count as data.
        let has_stores = content.cache.as_ref().is_some_and(|cache| cache.clean.is_some());

        let run = match (&content.store, file) {
            (_, Some(file)) if !has_stores => call.machine.disk().next_data(file, offset),
            (Store::Memory(pages), _) => pages.next_data(offset),
            _ => Some(offset..content.size),
        };
        Ok(run.map(|run| run.start..run.end.min(content.size)).filter(|run| !run.is_empty()))
    }

    /// Reads at most `length` bytes, which the caller must bound.
    pub fn read(&self, call: &mut Call<'_>, offset: u64, length: usize) -> Result<Vec<u8>> {
        let file = self.disk_file(call)?;
        let mut content = self.content()?.borrow_mut();
        let mut bytes = vec![0; content.size.saturating_sub(offset).min(length as u64) as usize];
        if bytes.is_empty() {
            return Ok(bytes);
        }

        // The disk is read even if a cache has the bytes, so that the read takes time and can fail.
        if let Some(file) = file {
            let count = disk::perform(call, |disk| disk.read(file, offset, &mut bytes))?;
            bytes.truncate(count);
        }

        if let Some(real) = content.real_file()? {
            let count = real.read_at(&mut bytes, offset)?;
            bytes.truncate(count);
        } else if let Store::Memory(pages) = &content.store {
            pages.read(offset, &mut bytes);
        } else if let Some(cache) = &content.cache {
            cache.file.read_exact_at(&mut bytes, offset)?;
        }
        Ok(bytes)
    }

    /// Writes all bytes. If it fails, some of them may have been written.
    pub fn write(&self, call: &mut Call<'_>, offset: u64, bytes: &[u8]) -> Result {
        assert!(self.is_stored.get(), "a real file is copied before it is written");
        let end = offset + bytes.len() as u64;
        ensure(end <= FILE_BYTES_MAX, EFBIG)?;

        let file = self.disk_file(call)?;
        let mut content = self.content()?.borrow_mut();
        let mut forbidding_seals = libc::F_SEAL_WRITE | libc::F_SEAL_FUTURE_WRITE;
        if end > content.size {
            forbidding_seals |= libc::F_SEAL_GROW;
        }
        ensure(content.seals & forbidding_seals == 0, EPERM)?;

        if let Some(file) = file {
            let written = disk::perform(call, |disk| disk.write(file, offset, bytes));
            // A failed write may have made the file longer, and so may a misdirected one.
            let size =
                call.machine.disk().metadata(DiskTarget::Open(file)).expect("it is open").len;
            // The number of bytes of this write that lie within the file, if the file has grown.
            let grown = if size > content.size { size.min(end).saturating_sub(offset) } else { 0 };
            content.size = size;
            if let Some(cache) = &mut content.cache {
                cache.set_size(size)?;
                // The caller reports these bytes as written, so mappings must show them too.
                if written.is_err() && grown > 0 {
                    cache.write(offset, &bytes[..grown as usize])?;
                }
            }
            written?;
        } else if let Store::Memory(pages) = &mut content.store {
            let used = call.kernel.files.memory_used();
            ensure(used + bytes.len() as u64 <= MEMORY_VOLUME_BYTES, ENOSPC)?;
            pages.write(offset, bytes);
        } else {
            // The file is in memory, and its bytes are only in its cache.
            ensure(end <= MEMORY_VOLUME_BYTES, ENOSPC)?;
        }

        content.size = content.size.max(end);
        content.cache.as_mut().map_or(Ok(()), |cache| cache.write(offset, bytes))
    }

    /// Truncates it, or extends it with a hole.
    pub fn set_size(&self, call: &mut Call<'_>, size: u64) -> Result {
        assert!(self.is_stored.get(), "a real file is copied before it is truncated");
        ensure(size <= FILE_BYTES_MAX, EFBIG)?;

        let file = self.disk_file(call)?;
        let mut content = self.content()?.borrow_mut();
        if size == content.size {
            return Ok(());
        }

        let seal = if size > content.size { libc::F_SEAL_GROW } else { libc::F_SEAL_SHRINK };
        ensure(content.seals & seal == 0, EPERM)?;

        if let Some(file) = file {
            disk::perform(call, |disk| disk.set_len(file, size))?;
        } else if let Store::Memory(pages) = &mut content.store {
            pages.truncate(size);
        }

        content.size = size;
        content.cache.as_mut().map_or(Ok(()), |cache| cache.set_size(size))
    }

    /// Makes the bytes of a range zero. They keep their space.
    pub fn zero(&self, call: &mut Call<'_>, mut range: Range<u64>) -> Result {
        // Only the cache has the stores to mappings, so it decides which pages need a write.
        let cached =
            self.content()?.borrow().cache.as_ref().map(|cache| cache.nonzero_pages(range.clone()));
        if let Some(pages) = cached {
            for (offset, length) in pages? {
                self.write(call, offset, &vec![0; length])?;
            }
            return Ok(());
        }

        // Holes are zero already, so only the runs of data are overwritten.
        while let Some(run) = self.next_data(call, range.start)?
            && run.start < range.end
        {
            for (offset, length) in chunks(run.start..run.end.min(range.end)) {
                self.write(call, offset, &vec![0; length])?;
            }
            range.start = run.end;
        }
        Ok(())
    }

    /// Reads the whole file into a cache, unless it has one.
    pub(super) fn load_cache(&self, call: &mut Call<'_>) -> Result {
        assert!(self.is_stored.get(), "a real file needs no cache");
        if self.content()?.borrow().cache.is_some() {
            return Ok(());
        }

        let mut cache = Cache::new(self.size())?;
        let mut position = 0;
        while let Some(run) = self.next_data(call, position)? {
            position = run.end;
            for (offset, length) in chunks(run) {
                cache.write(offset, &self.read(call, offset, length)?)?;
            }
        }

        let mut content = self.content()?.borrow_mut();
        content.cache = Some(cache);
        if self.volume == Volume::Memory {
            content.store = Store::Cache;
        }
        Ok(())
    }

    /// Writes the sectors that stores have changed to the disk, like
    /// [`write_back`](Self::write_back). But the program has not asked for it, so it gets no error:
    /// a sector that fails stays changed, and the next sync tries again.
    pub(super) fn write_stores(&self, disk: &mut Disk<'_>) {
        let mut content = self.content().expect("it was mapped").borrow_mut();
        let Content { store: Store::Disk(Some(handle)), cache: Some(cache), .. } = &mut *content
        else {
            return;
        };

        let changes = cache.changes().expect("a memfd can be read");
        for (offset, length) in changes.into_iter().flat_map(chunks) {
            let mut bytes = vec![0; length];
            checked(cache.file.read_exact_at(&mut bytes, offset));
            if disk.write(handle.id, offset, &bytes).is_ok() {
                cache.clean.as_mut().expect("it has changes").write(offset, &bytes);
            }
        }
    }

    /// Writes the sectors that stores to a mapping have changed to the disk.
    pub(super) fn write_back(&self, call: &mut Call<'_>) -> Result {
        let changes = self.content()?.borrow().cache.as_ref().map(Cache::changes).transpose()?;
        for (offset, length) in changes.into_iter().flatten().flat_map(chunks) {
            let mut bytes = vec![0; length];
            if let Some(cache) = &self.content()?.borrow().cache {
                cache.file.read_exact_at(&mut bytes, offset)?;
            }
            self.write(call, offset, &bytes)?;
        }
        Ok(())
    }
}
