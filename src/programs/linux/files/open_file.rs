//! An open inode: a regular file, a directory, a simple device, or anything that was opened with
//! `O_PATH`.

use std::cell::{Cell, RefCell};
use std::ops::Range;
use std::rc::Rc;

use elara_base::node::inodes::ErrorVisibility;
use elara_base::primitives::digest::Digest;
use nix::libc;

use crate::buffers::Buffers;
use crate::call::Call;
use crate::descriptors::{File, Status, Transfer};
use crate::errno::{EFBIG, EINVAL, EISDIR, ENOENT, ENOTTY, ENXIO, Result, ensure};
use crate::files::cache::chunks;
use crate::files::disk::with_error_visibility;
use crate::files::generated::{self, Generated};
use crate::files::inode::{Body, Inode, Volume};
use crate::files::locks::{LockOwner, OpenId};
use crate::files::sync::{resume_sync, sync_after_write, sync_file};
use crate::memory::Pointer;
use crate::processes::Pid;

/// With `O_DIRECT`, offsets and lengths must be multiples of this.
const DIRECT_ALIGNMENT: u64 = 512;

#[derive(Debug)]
pub(crate) struct OpenFile {
    pub inode: Rc<Inode>,
    pub id: OpenId,
    /// An offset in a file, or the index of an entry in a directory.
    pub position: Cell<u64>,
    /// The path that `/proc/self/fd` shows when the inode has no name.
    pub first_path: Vec<u8>,
    /// The entries of a directory, as they were when the first one was read.
    entries: RefCell<Rc<[DirectoryEntry]>>,
    /// The content of a generated file, as it was when the first byte was read.
    generated: RefCell<Option<Vec<u8>>>,
    /// Keeps a real file open.
    real: Option<Rc<std::fs::File>>,
    /// The inotify event to report when the file is closed, or 0.
    closing_event: Cell<u32>,
    /// The inode's number of failed syncs when this file was opened or last synced.
    failed_syncs: Cell<u64>,
}

#[derive(Debug)]
pub(crate) struct DirectoryEntry {
    pub name: Vec<u8>,
    pub number: u64,
    /// The type, such as `S_IFREG`.
    pub kind: u32,
}

impl DirectoryEntry {
    pub(super) fn new(name: Vec<u8>, inode: &Inode) -> Self {
        Self { name, number: inode.number, kind: inode.kind() }
    }
}

/// Applies `RLIMIT_FSIZE` to a file that is to grow to `size`.
pub(crate) fn check_size_limit(call: &mut Call<'_>, size: u64) -> Result {
    if size <= call.process().limits.soft(libc::RLIMIT_FSIZE) {
        return Ok(());
    }
    call.raise(libc::SIGXFSZ);
    Err(EFBIG)
}

impl OpenFile {
    pub fn new(call: &mut Call<'_>, inode: Rc<Inode>) -> Self {
        call.kernel.files.last_open_id += 1;
        Self {
            id: call.kernel.files.last_open_id,
            position: Cell::new(0),
            first_path: inode.path().unwrap_or_else(|| format!("/#{}", inode.number).into()),
            entries: RefCell::default(),
            generated: RefCell::default(),
            real: None,
            closing_event: Cell::new(0),
            failed_syncs: Cell::new(inode.failed_syncs.get()),
            inode,
        }
    }

    /// Opens a regular file together with its real file or its file on the disk, so that the
    /// content can outlive the name.
    pub fn with_content(call: &mut Call<'_>, inode: Rc<Inode>) -> Result<Self> {
        inode.disk_file(call)?;
        let real = inode.content()?.borrow_mut().real_file()?;
        let mut file = Self::new(call, inode);
        file.real = real;
        Ok(file)
    }

    /// Whether a sync of the inode has failed since the last call. Each open file description
    /// reports that once, whichever one asked for the sync: its own writes may be lost too. See
    /// "Errors" in fsync(2).
    pub fn take_failed_sync(&self) -> bool {
        let count = self.inode.failed_syncs.get();
        self.failed_syncs.replace(count) != count
    }

    /// Reports to inotify that a program has opened the file with these flags.
    pub fn notify_opened(&self, flags: i32) {
        let writes = flags & libc::O_ACCMODE != libc::O_RDONLY;
        self.closing_event.set(if writes { libc::IN_CLOSE_WRITE } else { libc::IN_CLOSE_NOWRITE });
        self.inode.notify(libc::IN_OPEN);
    }

    /// The entries of a directory. The node's own directories have an order that the seed decides.
    pub fn entries(&self, call: &Call<'_>) -> Result<Rc<[DirectoryEntry]>> {
        let directory = self.inode.directory()?;
        ensure(self.inode.is_linked(), ENOENT)?;

        // List the directory only at its start, so that positions stay valid while it is read.
        if self.position.get() == 0 || self.entries.borrow().is_empty() {
            let mut entries = self.inode.list(call)?;
            if directory.real.is_none() && self.inode.volume != Volume::System {
                let order = call.kernel.files.listing_order;
                entries.sort_by_cached_key(|entry| Digest::of(&(order, &entry.name)));
            }

            let dot = |name: &[u8]| {
                Some(DirectoryEntry::new(name.to_vec(), &*self.inode.look_up(call, name)?))
            };
            self.entries.replace(dot(b".").into_iter().chain(dot(b"..")).chain(entries).collect());
        }
        Ok(Rc::clone(&self.entries.borrow()))
    }

    fn read_content(&self, call: &mut Call<'_>, offset: u64, buffers: &Buffers) -> Result<usize> {
        let mut count = 0;
        for (start, length) in chunks(0..buffers.len() as u64) {
            let bytes = self.inode.read(call, offset + start, length)?;
            buffers.scatter(count, &bytes)?;
            count += bytes.len();
            if bytes.len() < length {
                break;
            }
        }

        if count > 0 {
            self.inode.notify(libc::IN_ACCESS);
        }
        Ok(count)
    }

    /// Reads a file that the kernel generates, such as one in `/proc`. `initial` is the content
    /// that was generated when the file was looked up.
    fn read_generated(
        &self,
        call: &Call<'_>,
        initial: &[u8],
        offset: u64,
        buffers: &Buffers,
    ) -> Result<usize> {
        let mut content = self.generated.borrow_mut();
        // Programs keep files of `/proc` open, and read them again from the start. Such a read must
        // get fresh content.
        if offset == 0
            && content.is_some()
            && let Some(Generated::File(bytes)) = generated::at(call, &self.first_path)
        {
            *content = Some(bytes);
        }

        let content = content.get_or_insert_with(|| initial.to_vec());
        let rest = content.get(offset as usize..).unwrap_or_default();
        let count = rest.len().min(buffers.len());
        buffers.scatter(0, &rest[..count])?;
        Ok(count)
    }

    /// Writes to a regular file, chunk by chunk. Returns the range of the file that was written,
    /// which is shorter than the buffers at `RLIMIT_FSIZE`, or if an error follows some bytes.
    fn write_content(&self, call: &mut Call<'_>, transfer: &Transfer<'_>) -> Result<Range<u64>> {
        self.inode.prepare_change(call)?;
        let appends = transfer.flags & libc::O_APPEND != 0;
        let offset = if appends { self.inode.size() } else { self.offset(transfer)? };
        // The write fails only if not even its first byte is within the limit.
        check_size_limit(call, offset + 1)?;
        let room = call.process().limits.soft(libc::RLIMIT_FSIZE) - offset;
        let mut count = room.min(transfer.buffers.len() as u64);

        for (start, length) in chunks(0..count) {
            let old_size = self.inode.size();
            let bytes = transfer.buffers.gather(start as usize, length);
            // After the first chunk, the program sees an error only as a short count.
            let visibility =
                if start > 0 { ErrorVisibility::ShortCount } else { ErrorVisibility::Error };
            let write = |call: &mut Call<'_>| self.inode.write(call, offset + start, &bytes?);

            if let Err(error) = with_error_visibility(call, visibility, write) {
                // A write that has made the file longer must not fail, or its repetition would
                // append those bytes twice.
                let new_size = self.inode.size();
                count = start;
                if new_size > old_size {
                    count += new_size.saturating_sub(offset + start).min(length as u64);
                }
                ensure(count > 0, error)?;
                break;
            }
        }

        self.inode.touch(call);
        if transfer.offset.is_none() {
            self.position.set(offset + count);
        }
        Ok(offset..offset + count)
    }

    /// The offset at which a transfer begins. `EINVAL` if it would overflow or is misaligned.
    fn offset(&self, transfer: &Transfer<'_>) -> Result<u64> {
        let offset = transfer.offset.unwrap_or(self.position.get());
        let length = transfer.buffers.len() as u64;
        ensure(i64::try_from(offset.saturating_add(length)).is_ok(), EINVAL)?;

        let is_direct = transfer.flags & libc::O_DIRECT != 0 && self.inode.volume == Volume::Disk;
        ensure(!is_direct || (offset | length).is_multiple_of(DIRECT_ALIGNMENT), EINVAL)?;
        Ok(offset)
    }

    /// The result of `SEEK_DATA` or `SEEK_HOLE`.
    fn seek_data_or_hole(&self, call: &mut Call<'_>, offset: u64, whence: i32) -> Result<u64> {
        ensure(self.inode.content().is_ok(), EINVAL)?;
        ensure(offset < self.inode.size(), ENXIO)?;

        let run = self.inode.next_data(call, offset)?;
        if whence == libc::SEEK_DATA {
            return run.map(|run| run.start).ok_or(ENXIO);
        }
        match run {
            Some(run) if run.start == offset => Ok(run.end),
            _ => Ok(offset),
        }
    }
}

impl File for OpenFile {
    fn name(&self, _: &Call<'_>) -> Vec<u8> {
        self.inode.path().unwrap_or_else(|| [&self.first_path[..], b" (deleted)"].concat())
    }

    fn status(&self, call: &mut Call<'_>) -> Result<Status> {
        self.inode.status(call)
    }

    fn read(&self, call: &mut Call<'_>, transfer: &Transfer<'_>) -> Result<usize> {
        let offset = self.offset(transfer)?;
        let count = match &self.inode.body {
            Body::Directory(_) => return Err(EISDIR),
            Body::Content(_) => self.read_content(call, offset, transfer.buffers)?,
            Body::Generated(Generated::File(initial)) => {
                self.read_generated(call, initial, offset, transfer.buffers)?
            }
            Body::Generated(Generated::Device(device)) => {
                return device.read(call, transfer.buffers);
            }
            Body::Generated(_) => return Err(EINVAL),
        };

        if transfer.offset.is_none() {
            self.position.set(offset + count as u64);
        }
        Ok(count)
    }

    fn write(&self, call: &mut Call<'_>, transfer: &Transfer<'_>) -> Result<usize> {
        if let Body::Generated(Generated::Device(device)) = &self.inode.body {
            return device.write(call, transfer.buffers);
        }
        // With `O_DSYNC`, an earlier attempt of this call may have written, and blocked in the
        // sync.
        if let Some(result) = resume_sync(call) {
            return result;
        }
        if transfer.buffers.len() == 0 {
            return Ok(0);
        }

        let written = self.write_content(call, transfer)?;
        let count = (written.end - written.start) as usize;
        // `O_SYNC` includes this bit.
        if transfer.flags & libc::O_DSYNC == 0 {
            Ok(count)
        } else {
            sync_file(call, &self.inode, sync_after_write(transfer.flags, written), count)
        }
    }

    fn is_seekable(&self) -> bool {
        true
    }

    fn seek(&self, call: &mut Call<'_>, offset: i64, whence: i32) -> Result<u64> {
        let from = |base: u64| {
            let position = (base as i64).checked_add(offset).ok_or(EINVAL)?;
            u64::try_from(position).or(Err(EINVAL))
        };

        let position = match whence {
            _ if self.inode.kind() == libc::S_IFCHR => 0,
            libc::SEEK_SET => from(0)?,
            libc::SEEK_CUR => from(self.position.get())?,
            libc::SEEK_END => from(self.inode.size())?,
            libc::SEEK_DATA | libc::SEEK_HOLE => {
                self.seek_data_or_hole(call, offset as u64, whence)?
            }
            _ => return Err(EINVAL),
        };
        self.position.set(position);
        Ok(position)
    }

    fn ioctl(&self, call: &mut Call<'_>, request: u32, argument: Pointer) -> Result<i64> {
        ensure(request == libc::FIONREAD as u32 && self.inode.kind() == libc::S_IFREG, ENOTTY)?;
        call.memory.set(argument, self.inode.size().wrapping_sub(self.position.get()) as i32)?;
        Ok(0)
    }

    fn on_close(&self, process: Pid) {
        // Closing any descriptor of a file releases all POSIX record locks of the process on it.
        self.inode.locks.release(LockOwner::Process(process), 0..u64::MAX);
    }
}

impl Drop for OpenFile {
    fn drop(&mut self) {
        self.inode.locks.release_through(self.id);
        self.inode.notify(self.closing_event.get());
    }
}
