//! An open file on the simulated disk. Each operation is a *job*, which the node runs once all its
//! tasks wait. The jobs of one handle form a *sequence*, and keep their order.
//!
//! As in tokio, the operations of one handle wait for its write in progress. Only `metadata` does
//! not.

use std::fmt;
use std::io::{self, ErrorKind, SeekFrom};
use std::pin::Pin;
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};
use std::task::{Context, Poll, ready};

use elara_base::node::context::Disk;
use elara_base::node::disk::{FileId, OpenMode};
use elara_base::node::inodes::{DiskTarget, SyncScope};
use tokio::io::ReadBuf;

use super::{Metadata, OpenOptions, is_directory, require};
use crate::jobs::Sequence;
use crate::process::{Completion, JobError, Process};

/// tokio reads or writes at most this many bytes at a time.
const TRANSFER_MAX: usize = 2 << 20;

pub(super) struct SimulatedFile {
    descriptor: Arc<Descriptor>,
    sequence: Sequence,
    /// The operations in progress. A read moves the position only when its bytes are taken.
    read: Option<Completion<Vec<u8>>>,
    write: Option<Completion<()>>,
    seek: Option<Completion<u64>>,
}

/// The state that all duplicates of an open file share.
struct Descriptor {
    process: Arc<Process>,
    path: String,
    /// `None` for a directory.
    file: Option<FileId>,
    options: OpenOptions,
    position: AtomicU64,
}

impl Descriptor {
    fn writable(&self) -> Result<FileId, JobError> {
        match self.file {
            Some(file) if self.options.write || self.options.append => Ok(file),
            _ => Err(JobError::Other(ErrorKind::InvalidInput)),
        }
    }

    fn metadata(&self, disk: &mut Disk<'_>) -> Result<Metadata, JobError> {
        Metadata::on_disk(disk, self.file.map_or(DiskTarget::Path(&self.path), DiskTarget::Open))
    }

    fn position(&self) -> u64 {
        self.position.load(Ordering::Relaxed)
    }
}

impl Drop for Descriptor {
    fn drop(&mut self) {
        let Some(file) = self.file else { return };
        self.process.submit(move |disk| {
            disk.close(file);
            Ok(())
        });
    }
}

/// Opens a file. Returns `None` for a directory.
fn open(
    disk: &mut Disk<'_>,
    path: &str,
    options: &OpenOptions,
) -> Result<Option<FileId>, JobError> {
    let &OpenOptions { read, write, append, truncate, create, create_new } = options;
    // These are the combinations of options that `std::fs::OpenOptions` accepts.
    let is_valid = if append {
        !truncate || create_new
    } else {
        write || (read && !truncate && !create && !create_new)
    };
    require(is_valid, ErrorKind::InvalidInput)?;

    if is_directory(disk, path) == Ok(true) {
        require(!create_new, ErrorKind::AlreadyExists)?;
        require(!write && !append, ErrorKind::IsADirectory)?;
        return Ok(None);
    }

    let mode = match (create_new, create) {
        (true, _) => OpenMode::New,
        (false, true) => OpenMode::Any,
        (false, false) => OpenMode::Existing,
    };
    let file = disk.open(path, mode)?;
    if truncate && disk.metadata(DiskTarget::Open(file))?.len > 0 {
        disk.set_len(file, 0).inspect_err(|_| disk.close(file))?;
    }
    Ok(Some(file))
}

/// Opens a file that must not be a directory.
pub(super) fn open_file(
    disk: &mut Disk<'_>,
    path: &str,
    options: &OpenOptions,
) -> Result<FileId, JobError> {
    open(disk, path, options)?.ok_or(JobError::Other(ErrorKind::IsADirectory))
}

/// Opens a file for the time of one access.
pub(super) fn with_file<T>(
    disk: &mut Disk<'_>,
    path: &str,
    options: &OpenOptions,
    access: impl FnOnce(&mut Disk<'_>, FileId) -> Result<T, JobError>,
) -> Result<T, JobError> {
    let file = open_file(disk, path, options)?;
    let result = access(disk, file);
    disk.close(file);
    result
}

impl SimulatedFile {
    pub async fn open(
        process: Arc<Process>,
        path: String,
        options: OpenOptions,
    ) -> io::Result<Self> {
        let opening = Arc::clone(&process).submit(move |disk| {
            let file = open(disk, &path, &options)?;
            Ok(Arc::new(Descriptor { process, path, file, options, position: 0.into() }))
        });
        Ok(Self::new(opening.await?))
    }

    fn new(descriptor: Arc<Descriptor>) -> Self {
        let sequence = descriptor.process.new_sequence();
        Self { descriptor, sequence, read: None, write: None, seek: None }
    }

    pub async fn duplicate(&self) -> io::Result<Self> {
        // An empty job, to wait for this handle's write in progress.
        self.submit(|_, _| Ok(())).await?;
        Ok(Self::new(Arc::clone(&self.descriptor)))
    }

    /// Queues disk work on this file. It runs when all tasks of the node wait, even if nobody
    /// awaits the result.
    fn submit<T: Send + 'static>(
        &self,
        work: impl FnOnce(&Descriptor, &mut Disk<'_>) -> Result<T, JobError> + Send + 'static,
    ) -> Completion<T> {
        let descriptor = Arc::clone(&self.descriptor);
        self.descriptor.process.submit_in(Some(self.sequence), move |disk| work(&descriptor, disk))
    }

    pub fn sync_all(&self) -> Completion<()> {
        self.sync(SyncScope::ALL)
    }

    pub fn sync_data(&self) -> Completion<()> {
        self.sync(SyncScope::data(0..u64::MAX))
    }

    /// Queues an fsync of this part of the file. A descriptor without a file is a directory, whose
    /// entries are synced instead.
    fn sync(&self, scope: SyncScope) -> Completion<()> {
        if self.descriptor.file.is_none() {
            return self.submit(|directory, disk| Ok(disk.sync_directory(&directory.path)?));
        }

        // The job keeps the file open.
        let descriptor = Arc::clone(&self.descriptor);
        self.descriptor.process.submit_fsync(self.sequence, move |disk| {
            disk.start_range_sync(descriptor.file.expect("it is no directory"), scope)
        })
    }

    pub fn set_len(&self, size: u64) -> Completion<()> {
        self.submit(move |descriptor, disk| Ok(disk.set_len(descriptor.writable()?, size)?))
    }

    pub fn metadata(&self) -> Completion<Metadata> {
        let descriptor = Arc::clone(&self.descriptor);
        self.descriptor.process.submit(move |disk| descriptor.metadata(disk))
    }

    /// Queues a read unless one is in progress, and waits for it. The position moves only by the
    /// bytes that fit into `buffer`, which may be smaller than at the first poll.
    pub fn poll_read(
        &mut self,
        context: &mut Context<'_>,
        buffer: &mut ReadBuf<'_>,
    ) -> Poll<io::Result<()>> {
        if self.read.is_none() {
            let mut bytes = vec![0; buffer.remaining().min(TRANSFER_MAX)];
            self.read = Some(self.submit(move |descriptor, disk| {
                require(descriptor.options.read, ErrorKind::InvalidInput)?;
                let file = descriptor.file.ok_or(JobError::Other(ErrorKind::IsADirectory))?;
                let count = disk.read(file, descriptor.position(), &mut bytes)?;
                bytes.truncate(count);
                Ok(bytes)
            }));
        }

        let bytes = ready!(finish(&mut self.read, context))?.unwrap_or_default();
        let count = bytes.len().min(buffer.remaining());
        buffer.put_slice(&bytes[..count]);
        self.descriptor.position.fetch_add(count as u64, Ordering::Relaxed);
        Poll::Ready(Ok(()))
    }

    /// Waits for the previous write, queues this one, and reports success at once, as tokio does.
    /// The next write or flush reports its error.
    pub fn poll_write(
        &mut self,
        context: &mut Context<'_>,
        bytes: &[u8],
    ) -> Poll<io::Result<usize>> {
        ready!(self.poll_flush(context))?;
        let count = bytes.len().min(TRANSFER_MAX);
        let bytes = bytes[..count].to_vec();

        // The result of an unfinished read would be stale.
        self.read = None;
        self.write = Some(self.submit(move |descriptor, disk| {
            let file = descriptor.writable()?;
            let mut start = descriptor.position();
            if descriptor.options.append {
                start = disk.append(file, &bytes)?;
            } else {
                disk.write(file, start, &bytes)?;
            }
            descriptor.position.store(start + count as u64, Ordering::Relaxed);
            Ok(())
        }));
        Poll::Ready(Ok(count))
    }

    pub fn poll_flush(&mut self, context: &mut Context<'_>) -> Poll<io::Result<()>> {
        finish(&mut self.write, context).map_ok(drop)
    }

    /// Queues a seek, and drops an unfinished read. `poll_complete` returns the new position.
    pub fn start_seek(&mut self, to: SeekFrom) -> io::Result<()> {
        if self.seek.is_some() {
            return Err(io::Error::other("another seek is in progress"));
        }

        self.read = None;
        self.seek = Some(self.submit(move |descriptor, disk| {
            let position = match to {
                SeekFrom::Start(position) => Some(position),
                SeekFrom::Current(offset) => descriptor.position().checked_add_signed(offset),
                SeekFrom::End(offset) => {
                    descriptor.metadata(disk)?.len().checked_add_signed(offset)
                }
            };
            let position = position.ok_or(JobError::Other(ErrorKind::InvalidInput))?;
            descriptor.position.store(position, Ordering::Relaxed);
            Ok(position)
        }));
        Ok(())
    }

    /// Waits for the seek in progress, if any, and returns the position in the file.
    pub fn poll_complete(&mut self, context: &mut Context<'_>) -> Poll<io::Result<u64>> {
        finish(&mut self.seek, context).map_ok(|to| to.unwrap_or(self.descriptor.position()))
    }
}

/// Waits for an operation, if one is in progress.
fn finish<T>(
    operation: &mut Option<Completion<T>>,
    context: &mut Context<'_>,
) -> Poll<io::Result<Option<T>>> {
    let Some(completion) = operation else { return Poll::Ready(Ok(None)) };
    let result = ready!(Pin::new(completion).poll(context));
    *operation = None;
    Poll::Ready(result.map(Some))
}

impl fmt::Debug for SimulatedFile {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        self.descriptor.path.fmt(f)
    }
}
