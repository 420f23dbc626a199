//! Resolves the paths of a node to those of its disk. Source: `path_resolution`(7).
//!
//! The disk has the [layout](elara_base::node::layout) that the kernel gives it: the working
//! directory is its root, and `/` is a directory with a reserved name. As in a traced node, the
//! parent of the working directory is `/`. So no path on the disk depends on where the project is.
//!
//! A path is resolved in the job that uses it, and all that this needs to know is on the disk.

use std::env;
use std::io::{self, ErrorKind};
use std::path::{self, Component, Path, PathBuf};
use std::sync::Arc;

use elara_base::node::context::Disk;
use elara_base::node::disk::{DiskError, FileId};
use elara_base::node::inodes::{DiskMetadata, DiskTarget};
use elara_base::node::layout::{OUTSIDE, REMOVED, escape, join, whiteout};
use elara_sandbox::posix::{exists_on_real_disk, is_folder_of_test};

use super::attributes;
use super::calls::require;
use super::open_file::OpenFile;
use crate::process::JobResult;

/// The longest name of a file, and the longest path, in bytes.
const NAME_BYTES_MAX: usize = 255;
const PATH_BYTES_MAX: usize = 4_095;

/// A process remembers this many of the paths that it has not found.
const MISSING_MAX: usize = 8;

/// A path that a call has received.
pub(crate) struct PathArgument {
    /// The open directory at which it starts, in place of the working directory.
    pub directory: Option<Arc<OpenFile>>,
    pub path: PathBuf,
}

/// The last component of a path.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum End {
    Name,
    Dot,
    DotDot,
    /// There is none: it is `/`, or the absolute path of the working directory.
    Root,
}

/// A path on the disk, whose parent is a directory.
pub(crate) struct ResolvedPath {
    pub path: String,
    /// Its inode, if there is one.
    pub(super) found: Option<DiskMetadata>,
    pub(super) end: End,
    /// Whether a slash follows the last name, which must therefore be that of a directory.
    pub(super) has_slash: bool,
}

impl ResolvedPath {
    /// The inode, for a call that needs one.
    pub fn existing(&self) -> JobResult<&DiskMetadata> {
        let found = self.found.as_ref().ok_or(DiskError::NotFound)?;
        require(found.is_directory || !self.has_slash, ErrorKind::NotADirectory)?;
        Ok(found)
    }

    pub(super) fn is_directory(&self) -> bool {
        self.found.as_ref().is_some_and(|found| found.is_directory)
    }

    pub fn target(&self) -> DiskTarget<'_> {
        DiskTarget::Path(&self.path)
    }
}

impl PathArgument {
    /// The argument of one of our own functions. Like the standard library, it refuses a zero.
    pub fn new(path: impl AsRef<Path>) -> io::Result<Self> {
        let path = path.as_ref().to_owned();
        if path.as_os_str().as_encoded_bytes().contains(&0) {
            let message = "file name contained an unexpected NUL byte";
            return Err(io::Error::new(ErrorKind::InvalidInput, message));
        }
        Ok(Self { directory: None, path })
    }

    /// Follows the path, one component at a time. The last one need not exist. It takes no time.
    pub fn resolve(&self, disk: &mut Disk<'_>) -> JobResult<ResolvedPath> {
        let bytes = self.path.as_os_str().as_encoded_bytes();
        require(!bytes.is_empty(), ErrorKind::NotFound)?;
        require(bytes.len() <= PATH_BYTES_MAX, ErrorKind::InvalidFilename)?;

        let (start, names) = split(&self.path);
        let mut path = match &self.directory {
            Some(directory) => directory.directory_path(disk)?,
            None => start.to_owned(),
        };
        if self.path.has_root() {
            install_directory(disk, start);
            install_temporary_folders(disk, &self.path);
        }

        let mut end = End::Root;
        for name in names {
            // The start is a directory.
            if end != End::Root {
                let found =
                    disk.metadata(DiskTarget::Path(&path)).ok().ok_or(DiskError::NotFound)?;
                require(found.is_directory, ErrorKind::NotADirectory)?;
            }
            require(name.len() <= NAME_BYTES_MAX, ErrorKind::InvalidFilename)?;
            (path, end) = match name {
                b"." => (path, End::Dot),
                b".." if path.is_empty() || path == OUTSIDE => {
                    install_directory(disk, OUTSIDE);
                    (OUTSIDE.to_owned(), End::DotDot)
                }
                b".." => (parent_of(&path).to_owned(), End::DotDot),
                _ => (join(&path, &escape(name)), End::Name),
            };
        }

        let found = disk.metadata(DiskTarget::Path(&path)).ok();
        let has_slash = end == End::Name && bytes.last().copied().is_some_and(is_separator);
        Ok(ResolvedPath { path, found, end, has_slash })
    }
}

fn is_separator(byte: u8) -> bool {
    path::is_separator(byte.into())
}

/// The directory of the disk at which a path starts, and its components from there.
fn split(path: &Path) -> (&'static str, Vec<&[u8]>) {
    let names_of = |path| {
        let mut bytes = Path::as_os_str(path).as_encoded_bytes();
        if let Some(Component::Prefix(drive)) = Path::components(path).next() {
            bytes = &bytes[drive.as_os_str().len()..];
        }
        bytes.split(|byte| is_separator(*byte)).filter(|name| !name.is_empty())
    };
    if !path.has_root() {
        return ("", names_of(path).collect());
    }
    let Some(working) = env::current_dir().ok().filter(|working| path.starts_with(working)) else {
        return (OUTSIDE, names_of(path).collect());
    };

    let mut names = names_of(path);
    for _ in working.components().filter(|part| matches!(part, Component::Normal(_))) {
        names.find(|name| *name != b".");
    }
    ("", names.collect())
}

/// The directory of a path of the disk.
pub(super) fn parent_of(path: &str) -> &str {
    path.rsplit_once('/').unwrap_or_default().0
}

/// Adds a directory as if it had always been there, unless its name is in use. Returns `false` if
/// its parent is missing.
fn install_directory(disk: &mut Disk<'_>, path: &str) -> bool {
    let installed = disk.install(path, &attributes::initial(true).encode(), None);
    matches!(installed, Ok(()) | Err(DiskError::Exists))
}

/// A program may expect its temporary folder on an empty disk, and those that the test has created
/// there. Installs the ones in which this absolute path lies. Each gets a whiteout, so that it
/// stays away if the program removes it.
fn install_temporary_folders(disk: &mut Disk<'_>, path: &Path) {
    // The project itself may be in the temporary folder, and its folders do not count.
    let working = env::current_dir().ok().filter(|working| path.starts_with(working));
    let contains_path = |root: &PathBuf| {
        path.starts_with(root) && working.as_ref().is_none_or(|working| root.starts_with(working))
    };
    let roots = ["/tmp".into(), env::temp_dir()];
    if !roots.iter().any(contains_path) {
        return;
    }
    let exists =
        |folder: &&Path| roots.iter().any(|root| root == folder) || is_folder_of_test(folder);
    let Some(innermost) = path.ancestors().find(exists) else { return };

    let (start, names) = split(innermost);
    let mut folder = start.to_owned();
    for name in names.into_iter().filter(|name| *name != b".").take_while(|name| *name != b"..") {
        folder = join(&folder, &escape(name));
        let marker = join(REMOVED, &whiteout(folder.as_bytes()));
        if disk.metadata(DiskTarget::Path(&marker)).is_err() && install_directory(disk, &folder) {
            install_directory(disk, REMOVED);
            disk.install(&marker, &[], Some(&[])).expect("the name is reserved");
        }
    }
}

/// What a process remembers of its look-ups.
#[derive(Default)]
pub(crate) struct Paths {
    /// The latest paths that it has not found.
    missing: Vec<PathBuf>,
    /// The directories that it has closed. That is no job: the next `open` tells the disk.
    pub(super) closed: Vec<FileId>,
}

impl Paths {
    /// Notes the result of a call that needs a path to exist.
    pub fn note<T>(&mut self, path: &Path, result: &io::Result<T>) {
        let is_missing = result.as_ref().is_err_and(|error| error.kind() == ErrorKind::NotFound);
        if is_missing && !self.missing.iter().any(|known| known == path) {
            if self.missing.len() == MISSING_MAX {
                self.missing.remove(0);
            }
            self.missing.push(path.to_owned());
        }
    }

    /// If a path that the process has not found is on the real disk, a predicate that says so.
    pub fn real_file_missed(&self) -> Option<String> {
        let path = self.missing.iter().rfind(|path| exists_on_real_disk(path))?;
        Some(format!(
            "has not found `{}`, which is on the real disk; to let it read that, add \
             `.fixtures({:?})`",
            path.display(),
            path.to_string_lossy()
        ))
    }
}
