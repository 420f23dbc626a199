//! The rest of tokio's interface for files, where a node serves the calls of the C library. The
//! real types then describe the simulated disk, and a file has a descriptor.

use std::fs::{FileTimes, Permissions};
pub use std::fs::{FileType, Metadata};
use std::io;
use std::os::fd::{AsFd, AsRawFd, BorrowedFd, OwnedFd, RawFd};
use std::path::Path;
use std::sync::Arc;

pub use tokio::fs::{DirEntry, ReadDir};

use super::simulated::SimulatedFile;
use super::{File, OpenOptions};
use crate::handle::Either;
use crate::portable::own_call;
use crate::process::Process;

/// As [`tokio::fs::metadata`].
pub async fn metadata(path: impl AsRef<Path>) -> io::Result<Metadata> {
    let Some(process) = Process::current() else { return tokio::fs::metadata(path).await };
    // The call takes no time on the disk, so an empty job gives it its place among the others.
    process.submit(|_| Ok(())).await?;
    own_call(async { std::fs::metadata(path) }).await
}

/// As [`tokio::fs::read_dir`].
pub async fn read_dir(path: impl AsRef<Path>) -> io::Result<ReadDir> {
    own_call(tokio::fs::read_dir(path)).await
}

impl OpenOptions {
    /// The permissions of a new file.
    pub fn mode(&mut self, mode: u32) -> &mut Self {
        self.has_others = true;
        self.real.mode(mode);
        self
    }

    /// Further flags of open(2).
    pub fn custom_flags(&mut self, flags: i32) -> &mut Self {
        self.has_others = true;
        self.real.custom_flags(flags);
        self
    }
}

impl From<std::fs::OpenOptions> for OpenOptions {
    fn from(options: std::fs::OpenOptions) -> Self {
        let mut converted = Self::new();
        (converted.real, converted.has_others) = (options.into(), true);
        converted
    }
}

impl SimulatedFile {
    fn as_std(&self) -> &std::fs::File {
        self.as_std.get_or_init(|| crate::posix::descriptor_of_file(Arc::clone(&self.file)).into())
    }

    fn into_std(mut self) -> std::fs::File {
        self.as_std();
        self.as_std.take().expect("it was just set")
    }
}

impl File {
    /// As [`tokio::fs::File::from_std`].
    #[must_use]
    pub fn from_std(file: std::fs::File) -> Self {
        Self(Either::Real(file.into()))
    }

    /// As [`tokio::fs::File::into_std`].
    pub async fn into_std(self) -> std::fs::File {
        match self.0 {
            Either::Real(file) => file.into_std().await,
            Either::Simulated(file) => {
                _ = file.wait_for_write().await;
                file.into_std()
            }
        }
    }

    /// As [`tokio::fs::File::try_into_std`].
    pub fn try_into_std(self) -> Result<std::fs::File, Self> {
        match self.0 {
            Either::Real(file) => file.try_into_std().map_err(|file| Self(Either::Real(file))),
            Either::Simulated(file) if file.is_idle() => Ok(file.into_std()),
            busy @ Either::Simulated(_) => Err(Self(busy)),
        }
    }

    /// As [`tokio::fs::File::metadata`].
    pub async fn metadata(&self) -> io::Result<Metadata> {
        match &self.0 {
            Either::Real(file) => file.metadata().await,
            Either::Simulated(handle) => {
                handle.wait_for_write().await?;
                handle.as_std().metadata()
            }
        }
    }

    /// Changes the permissions.
    pub async fn set_permissions(&self, permissions: Permissions) -> io::Result<()> {
        self.try_clone().await?.into_std().await.set_permissions(permissions)
    }

    /// Changes the times of the last access and the last change.
    pub async fn set_times(&self, times: FileTimes) -> io::Result<()> {
        self.try_clone().await?.into_std().await.set_times(times)
    }

    /// Changes the time of the last change.
    #[expect(clippy::disallowed_types, reason = "it is the caller's time")]
    pub async fn set_modified(&self, time: std::time::SystemTime) -> io::Result<()> {
        self.set_times(FileTimes::new().set_modified(time)).await
    }

    /// Limits the bytes of one read or write.
    pub fn set_max_buf_size(&mut self, bytes: usize) {
        match &mut self.0 {
            Either::Real(file) => file.set_max_buf_size(bytes),
            Either::Simulated(file) => file.transfer_max = bytes,
        }
    }

    /// The limit on the bytes of one read or write.
    #[must_use]
    pub fn max_buf_size(&self) -> usize {
        match &self.0 {
            Either::Real(file) => file.max_buf_size(),
            Either::Simulated(file) => file.transfer_max,
        }
    }
}

impl From<std::fs::File> for File {
    fn from(file: std::fs::File) -> Self {
        Self::from_std(file)
    }
}

impl From<OwnedFd> for File {
    fn from(fd: OwnedFd) -> Self {
        Self::from_std(fd.into())
    }
}

impl AsFd for File {
    fn as_fd(&self) -> BorrowedFd<'_> {
        match &self.0 {
            Either::Real(file) => file.as_fd(),
            Either::Simulated(file) => file.as_std().as_fd(),
        }
    }
}

impl AsRawFd for File {
    fn as_raw_fd(&self) -> RawFd {
        self.as_fd().as_raw_fd()
    }
}
