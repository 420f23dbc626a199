//! Converts the paths of a node to those of its disk.
//!
//! The root of the disk has the entries of both the working directory and `/`, so that reports show
//! a path much as the service has written it. If both have an entry of the same name, the one that
//! is used later gets a suffix.

use std::cell::RefCell;
use std::collections::BTreeMap;
use std::env;
use std::io::{self, ErrorKind};
use std::path::{Component, Path, PathBuf};
use std::sync::{Arc, Mutex};

use elara_base::node::disk::DiskError;
use elara_base::node::inodes::DiskTarget;
use elara_base::primitives::ids::NodeId;
use elara_sandbox::posix::{exists_on_real_disk, is_folder_of_test, os_error};

use super::calls;
use crate::process::{Process, locked};

/// The longest name of a file, in bytes.
const NAME_BYTES_MAX: usize = 255;

/// A process remembers this many of the paths that it has not found.
const MISSING_MAX: usize = 8;

thread_local! {
    /// The owners of the entries in the root of each node's disk. They outlast its processes.
    static OWNERS: RefCell<BTreeMap<NodeId, Arc<Mutex<Owners>>>> = RefCell::default();
}

type Owners = BTreeMap<String, Start>;

/// The directory at which a path starts.
#[derive(Clone, Copy, Default, PartialEq, Eq)]
enum Start {
    #[default]
    WorkingDirectory,
    Root,
}

impl Start {
    const fn suffix(self) -> &'static str {
        match self {
            Self::WorkingDirectory => " (in the working directory)",
            Self::Root => " (in the root)",
        }
    }
}

/// The state with which a process resolves its paths.
pub(crate) struct Paths {
    owners: Arc<Mutex<Owners>>,
    /// The directory that it has meant when it has last named the root of its disk.
    meant: Start,
    /// The temporary folders that it has been given.
    temporary_folders: Vec<String>,
    /// The latest paths that it has not found.
    missing: Vec<PathBuf>,
}

impl Paths {
    pub fn of(node: NodeId) -> Self {
        let owners = OWNERS.with_borrow_mut(|all| Arc::clone(all.entry(node).or_default()));
        Self { owners, meant: Start::default(), temporary_folders: Vec::new(), missing: Vec::new() }
    }

    /// The path on the disk, without `.` and `..`.
    fn on_disk(&mut self, start: Start, path: &Path) -> io::Result<String> {
        let names = names_of(path)?;
        let Some((&first, rest)) = names.split_first() else {
            self.meant = start;
            return Ok(String::new());
        };

        let mut owners = locked(&self.owners);
        if !owners.contains_key(first) {
            owners.insert(first.to_owned(), start);
        }
        let mut on_disk = first.to_owned();
        if owners[first] != start {
            on_disk += start.suffix();
        }
        on_disk.extend(rest.iter().flat_map(|name| ["/", name]));
        Ok(on_disk)
    }

    /// The directory to which an entry of the root of the disk belongs, and its name there.
    fn owner_of<'a>(&self, entry: &'a str) -> (Start, &'a str) {
        let suffixed = [Start::WorkingDirectory, Start::Root]
            .into_iter()
            .find_map(|start| Some((start, entry.strip_suffix(start.suffix())?)));
        suffixed.unwrap_or((locked(&self.owners).get(entry).copied().unwrap_or(self.meant), entry))
    }

    /// The name that a listing shows for an entry of the root of the disk, if it shows that entry.
    pub fn listed_name<'a>(&self, entry: &'a str) -> Option<&'a str> {
        let (owner, name) = self.owner_of(entry);
        (owner == self.meant).then_some(name)
    }

    /// The absolute path that the process has for a path of the disk.
    pub fn absolute(&self, on_disk: &str) -> io::Result<PathBuf> {
        let (first, rest) = on_disk.split_once('/').unwrap_or((on_disk, ""));
        let (owner, first) = self.owner_of(first);
        let start = if owner == Start::Root { "/".into() } else { env::current_dir()? };
        Ok(start.join(first).join(rest).components().collect())
    }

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

impl Process {
    /// The path on the disk. A temporary folder in which it lies is created first.
    pub fn locate(&self, path: impl AsRef<Path>) -> io::Result<String> {
        let path = path.as_ref();
        if path.as_os_str().is_empty() {
            return Err(os_error(ErrorKind::NotFound));
        }
        if path.is_absolute() {
            self.create_temporary_folders(path)?;
        }
        self.without_folders(path)
    }

    /// The path on the disk, for one that starts at an open directory of the disk.
    pub fn locate_in(&self, directory: &str, path: &Path) -> io::Result<String> {
        let mut paths = self.paths();
        let (first, rest) = directory.split_once('/').unwrap_or((directory, ""));
        let (start, first) = paths.owner_of(first);
        paths.on_disk(start, &Path::new(first).join(rest).join(path))
    }

    fn without_folders(&self, path: &Path) -> io::Result<String> {
        let within = |directory: PathBuf| path.strip_prefix(directory).ok();
        let relative =
            if path.has_root() { env::current_dir().ok().and_then(within) } else { Some(path) };
        match relative {
            Some(relative) => self.paths().on_disk(Start::WorkingDirectory, relative),
            None => self.paths().on_disk(Start::Root, path),
        }
    }

    /// A program may expect its temporary folder on an empty disk, and those that the test has
    /// created there. Creates the ones in which this absolute path lies.
    fn create_temporary_folders(&self, path: &Path) -> io::Result<()> {
        let roots = ["/tmp".into(), env::temp_dir()];
        if !roots.iter().any(|root| path.starts_with(root)) {
            return Ok(());
        }
        let exists =
            |folder: &&Path| roots.iter().any(|root| root == folder) || is_folder_of_test(folder);
        let Some(innermost) = path.ancestors().find(exists) else { return Ok(()) };

        // The project itself may be in the temporary folder.
        if env::current_dir().is_ok_and(|at| path.starts_with(&at) && !innermost.starts_with(&at)) {
            return Ok(());
        }

        let folder = self.without_folders(innermost)?;
        let ends = folder.match_indices('/').map(|(end, _)| end).chain([folder.len()]);
        for ancestor in ends.map(|end| &folder[..end]) {
            // The process may remove a folder, and then it stays away.
            if !self.paths().temporary_folders.iter().any(|given| given == ancestor) {
                self.at_once(|disk| match disk.metadata(DiskTarget::Path(ancestor)) {
                    Err(DiskError::NotFound) => calls::mkdir(self, disk, ancestor, 0o777),
                    _ => Ok(()),
                })?;
                self.paths().temporary_folders.push(ancestor.to_owned());
            }
        }
        Ok(())
    }
}

/// The names in a path, without `.` and `..`.
fn names_of(path: &Path) -> io::Result<Vec<&str>> {
    let mut names = Vec::new();
    for component in path.components() {
        match component {
            Component::Normal(name) => {
                let name = name.to_str().filter(|name| name.len() <= NAME_BYTES_MAX);
                names.push(name.ok_or_else(|| os_error(ErrorKind::InvalidFilename))?);
            }
            Component::ParentDir => _ = names.pop(),
            Component::Prefix(_) | Component::RootDir | Component::CurDir => {}
        }
    }
    Ok(names)
}
