//! Open files.

use std::io::{self, IoSlice, SeekFrom};
use std::path::Path;
use std::pin::Pin;
use std::task::{Context, Poll};

use tokio::io::{AsyncRead, AsyncSeek, AsyncWrite, ReadBuf};

use super::open_file::Access;
use super::paths::PathArgument;
use super::simulated::SimulatedFile;
use crate::handle::{Either, either};
use crate::process::Process;

/// As [`tokio::fs::OpenOptions`].
#[derive(Clone, Debug, Default)]
#[expect(clippy::struct_excessive_bools, reason = "they are the flags of open(2)")]
pub struct OpenOptions {
    read: bool,
    write: bool,
    append: bool,
    truncate: bool,
    create: bool,
    create_new: bool,
    pub(super) real: tokio::fs::OpenOptions,
    /// Whether `real` has further options, which only tokio's own files know.
    pub(super) has_others: bool,
}

impl OpenOptions {
    /// All options are off.
    #[must_use]
    pub fn new() -> Self {
        Self::default()
    }

    /// Whether the file can be read.
    pub fn read(&mut self, read: bool) -> &mut Self {
        self.read = read;
        self.real.read(read);
        self
    }

    /// Whether the file can be written.
    pub fn write(&mut self, write: bool) -> &mut Self {
        self.write = write;
        self.real.write(write);
        self
    }

    /// Whether each write goes to the end of the file.
    pub fn append(&mut self, append: bool) -> &mut Self {
        self.append = append;
        self.real.append(append);
        self
    }

    /// Whether an existing file is emptied.
    pub fn truncate(&mut self, truncate: bool) -> &mut Self {
        self.truncate = truncate;
        self.real.truncate(truncate);
        self
    }

    /// Whether a missing file is created.
    pub fn create(&mut self, create: bool) -> &mut Self {
        self.create = create;
        self.real.create(create);
        self
    }

    /// Whether the file is created, and must not exist.
    pub fn create_new(&mut self, create_new: bool) -> &mut Self {
        self.create_new = create_new;
        self.real.create_new(create_new);
        self
    }

    /// The flags of the call. It fails for the combinations that the standard library refuses.
    fn access(&self) -> io::Result<Access> {
        let &Self { read, write, append, truncate, create, create_new, .. } = self;
        let is_valid = if append {
            !truncate || create_new
        } else {
            write || (read && !truncate && !create && !create_new)
        };
        if !is_valid {
            // Its error depends on the version. It comes before any system call.
            let mut options = std::fs::OpenOptions::new();
            options.read(read).write(write).append(append).truncate(truncate);
            let opened = options.create(create).create_new(create_new).open("");
            return Err(opened.expect_err("no file has an empty name"));
        }

        let write = write || append;
        let plain = Access { mode: super::FILE_MODE, ..Access::default() };
        Ok(Access { read, write, append, truncate, create, create_new, ..plain })
    }

    /// Opens a file with these options.
    pub async fn open(&self, path: impl AsRef<Path>) -> io::Result<File> {
        if let Some(process) = Process::current()
            && !self.has_others
        {
            let at = PathArgument::new(path)?;
            let file = SimulatedFile::open(process, at, self.access()?).await?;
            return Ok(File(Either::Simulated(file)));
        }
        Ok(File(Either::Real(self.real.open(path).await?)))
    }
}

/// As [`tokio::fs::File`]. As there, a write returns before it has reached the operating system,
/// and only the next write or `flush` reports its error.
#[derive(Debug)]
pub struct File(pub(super) Either<tokio::fs::File, SimulatedFile>);

impl File {
    /// Options that are all off.
    #[must_use]
    pub fn options() -> OpenOptions {
        OpenOptions::new()
    }

    /// Opens a file for reading, or a directory for [`sync_all`](Self::sync_all).
    pub async fn open(path: impl AsRef<Path>) -> io::Result<Self> {
        Self::options().read(true).open(path).await
    }

    /// Creates or empties a file, for writing.
    pub async fn create(path: impl AsRef<Path>) -> io::Result<Self> {
        Self::options().write(true).create(true).truncate(true).open(path).await
    }

    /// Creates a file that must not exist, for reading and writing.
    pub async fn create_new(path: impl AsRef<Path>) -> io::Result<Self> {
        Self::options().read(true).write(true).create_new(true).open(path).await
    }

    /// fsync: makes the content of a file durable, or the names in a directory.
    pub async fn sync_all(&self) -> io::Result<()> {
        either!(&self.0, file => file.sync_all().await)
    }

    /// fdatasync: the same, without metadata that no read needs.
    pub async fn sync_data(&self) -> io::Result<()> {
        either!(&self.0, file => file.sync_data().await)
    }

    /// Truncates the file, or extends it with zeros.
    pub async fn set_len(&self, size: u64) -> io::Result<()> {
        either!(&self.0, file => file.set_len(size).await)
    }

    /// Another handle, which shares the position with this one.
    pub async fn try_clone(&self) -> io::Result<Self> {
        Ok(Self(match &self.0 {
            Either::Real(file) => Either::Real(file.try_clone().await?),
            Either::Simulated(file) => Either::Simulated(file.duplicate().await?),
        }))
    }
}

impl AsyncRead for File {
    fn poll_read(
        mut self: Pin<&mut Self>,
        context: &mut Context<'_>,
        buffer: &mut ReadBuf<'_>,
    ) -> Poll<io::Result<()>> {
        either!(&mut self.0, file => Pin::new(file).poll_read(context, buffer))
    }
}

impl AsyncWrite for File {
    fn poll_write(
        mut self: Pin<&mut Self>,
        context: &mut Context<'_>,
        bytes: &[u8],
    ) -> Poll<io::Result<usize>> {
        either!(&mut self.0, file => Pin::new(file).poll_write(context, bytes))
    }

    fn poll_write_vectored(
        mut self: Pin<&mut Self>,
        context: &mut Context<'_>,
        parts: &[IoSlice<'_>],
    ) -> Poll<io::Result<usize>> {
        either!(&mut self.0, file => Pin::new(file).poll_write_vectored(context, parts))
    }

    fn is_write_vectored(&self) -> bool {
        true
    }

    fn poll_flush(mut self: Pin<&mut Self>, context: &mut Context<'_>) -> Poll<io::Result<()>> {
        either!(&mut self.0, file => Pin::new(file).poll_flush(context))
    }

    fn poll_shutdown(self: Pin<&mut Self>, context: &mut Context<'_>) -> Poll<io::Result<()>> {
        self.poll_flush(context)
    }
}

impl AsyncSeek for File {
    fn start_seek(mut self: Pin<&mut Self>, to: SeekFrom) -> io::Result<()> {
        either!(&mut self.0, file => Pin::new(file).start_seek(to))
    }

    fn poll_complete(mut self: Pin<&mut Self>, context: &mut Context<'_>) -> Poll<io::Result<u64>> {
        either!(&mut self.0, file => Pin::new(file).poll_complete(context))
    }
}
