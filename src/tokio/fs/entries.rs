//! The entries of a directory, and metadata, on platforms where the real types cannot describe the
//! simulated disk.

use std::ffi::OsString;
use std::io;
use std::path::{Path, PathBuf};

use elara_base::node::inodes::DiskMetadata;

use super::File;
use super::calls;
use super::paths::PathArgument;
use crate::handle::Either;
use crate::process::Process;

/// The part of [`std::fs::Metadata`] that the simulated disk has.
#[derive(Clone, Debug)]
pub struct Metadata {
    len: u64,
    file_type: FileType,
}

#[expect(clippy::len_without_is_empty, reason = "the real type has none")]
impl Metadata {
    fn of_real(real: &std::fs::Metadata) -> Self {
        Self {
            len: real.len(),
            file_type: FileType { is_dir: real.is_dir(), is_file: real.is_file() },
        }
    }

    const fn on_disk(found: &DiskMetadata) -> Self {
        let file_type = FileType { is_dir: found.is_directory, is_file: !found.is_directory };
        Self { len: found.len, file_type }
    }

    /// The length of a file, in bytes.
    #[must_use]
    pub const fn len(&self) -> u64 {
        self.len
    }

    /// Whether it is a directory.
    #[must_use]
    pub const fn is_dir(&self) -> bool {
        self.file_type.is_dir
    }

    /// Whether it is a regular file.
    #[must_use]
    pub const fn is_file(&self) -> bool {
        self.file_type.is_file
    }

    /// Its type.
    #[must_use]
    pub const fn file_type(&self) -> FileType {
        self.file_type
    }
}

/// The length and the type of a file or a directory.
pub async fn metadata(path: impl AsRef<Path>) -> io::Result<Metadata> {
    let Some(process) = Process::current() else {
        return Ok(Metadata::of_real(&tokio::fs::metadata(path).await?));
    };
    let at = PathArgument::new(path)?;
    process.submit(move |disk| Ok(Metadata::on_disk(at.resolve(disk)?.existing()?))).await
}

impl File {
    /// Its length and its type.
    pub async fn metadata(&self) -> io::Result<Metadata> {
        match &self.0 {
            Either::Real(file) => Ok(Metadata::of_real(&file.metadata().await?)),
            Either::Simulated(handle) => {
                handle.wait_for_write().await?;
                let file = std::sync::Arc::clone(&handle.file);
                let process = &handle.file.process;
                process
                    .submit(move |disk| Ok(Metadata::on_disk(&disk.metadata(file.target())?)))
                    .await
            }
        }
    }
}

/// As [`std::fs::FileType`]. The simulated disk has no symbolic links.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct FileType {
    is_dir: bool,
    is_file: bool,
}

impl FileType {
    /// Whether it is a directory.
    #[must_use]
    pub const fn is_dir(&self) -> bool {
        self.is_dir
    }

    /// Whether it is a regular file.
    #[must_use]
    pub const fn is_file(&self) -> bool {
        self.is_file
    }
}

/// Lists a directory. As on a real disk, the entries are in no particular order.
pub async fn read_dir(path: impl AsRef<Path>) -> io::Result<ReadDir> {
    let path = path.as_ref().to_owned();
    let mut entries = Vec::new();
    if let Some(process) = Process::current() {
        let at = PathArgument::new(&path)?;
        let listing = process.submit(move |disk| {
            let directory = at.resolve(disk)?;
            calls::list(disk, &directory.path)
        });
        let listed = listing.await?;
        entries.extend(listed.iter().map(|entry| DirEntry(path.join(&entry.name))));
    } else {
        let mut real = tokio::fs::read_dir(path).await?;
        while let Some(entry) = real.next_entry().await? {
            entries.push(DirEntry(entry.path()));
        }
    }
    Ok(ReadDir(entries.into_iter()))
}

/// As [`tokio::fs::ReadDir`].
#[derive(Debug)]
pub struct ReadDir(std::vec::IntoIter<DirEntry>);

impl ReadDir {
    /// The next entry, if there is one.
    #[expect(clippy::unused_async, reason = "that of tokio is async")]
    pub async fn next_entry(&mut self) -> io::Result<Option<DirEntry>> {
        Ok(self.0.next())
    }
}

/// As [`tokio::fs::DirEntry`].
#[derive(Debug)]
pub struct DirEntry(PathBuf);

impl DirEntry {
    /// The path of the directory, joined with its name.
    #[must_use]
    pub fn path(&self) -> PathBuf {
        self.0.clone()
    }

    /// Its name.
    #[must_use]
    pub fn file_name(&self) -> OsString {
        self.0.file_name().expect("its path ends with its name").to_owned()
    }

    /// Its length and its type.
    pub async fn metadata(&self) -> io::Result<Metadata> {
        if Process::current().is_none() {
            return Ok(Metadata::of_real(&tokio::fs::symlink_metadata(&self.0).await?));
        }
        metadata(&self.0).await
    }

    /// Its type.
    pub async fn file_type(&self) -> io::Result<FileType> {
        Ok(self.metadata().await?.file_type)
    }
}
