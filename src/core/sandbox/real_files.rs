//! Decides which real files a node may read, and finds those in which it keeps state.
//!
//! A node that looks for its log on the real disk finds none, and so never tests its recovery. One
//! that also writes it there survives every crash, because no fault reaches that file.

use std::collections::BTreeSet;
use std::ffi::c_int;
use std::path::{self, Component, Path, PathBuf};
use std::sync::{LazyLock, Mutex, PoisonError};
use std::{env, fs, thread};

use crate::{Escape, Run};

/// These folders hold time zones, certificates and libraries, and no data of a service.
const SYSTEM_FOLDERS: [&str; 8] =
    ["/dev", "/etc", "/lib", "/lib64", "/nix", "/proc", "/sys", "/usr"];

/// Any code may write to it.
pub(crate) const NULL_DEVICE: &str = "/dev/null";

/// These files reveal the number of processors, or lead to a container's share of them.
const HIDDEN_FILES: [&str; 2] = ["/proc/cpuinfo", "/proc/self/cgroup"];

/// A backtrace reads the symbols of the test program, and looks for more beside it.
static PROGRAM_FOLDER: LazyLock<Option<PathBuf>> =
    LazyLock::new(|| Some(env::current_exe().ok()?.parent()?.to_owned()));

/// The folders that code outside the runs has created, and has not removed.
static CREATED_FOLDERS: Mutex<BTreeSet<PathBuf>> = Mutex::new(BTreeSet::new());

/// The real files and folders that the nodes of a run may read, besides those of the system.
pub(crate) struct Fixtures<'a> {
    named: &'a [PathBuf],
    /// Their absolute paths, and the folder of the program.
    roots: Vec<PathBuf>,
}

impl<'a> Fixtures<'a> {
    pub fn new(named: &'a [PathBuf]) -> Self {
        let as_named = named.iter().map(|fixture| normalized(fixture));
        // The path of an open directory has its symbolic links resolved.
        let resolved = named.iter().filter_map(|fixture| fixture.canonicalize().ok());
        Self { named, roots: as_named.chain(resolved).chain(PROGRAM_FOLDER.clone()).collect() }
    }

    /// Whether an absolute path is within one of them, or beside the program.
    fn contain(&self, path: &Path) -> bool {
        self.roots.iter().any(|root| path.starts_with(root))
    }
}

/// Notes that code outside the runs is about to create a real folder, or to remove it.
pub(crate) fn note_folder(path: &Path, exists: bool) {
    if path.is_absolute() {
        let mut folders = CREATED_FOLDERS.lock().unwrap_or_else(PoisonError::into_inner);
        _ = if exists { folders.insert(path.to_owned()) } else { folders.remove(path) };
    }
}

/// Whether the test program has created this real folder, as it does a temporary one.
#[must_use]
pub fn is_folder_of_test(path: &Path) -> bool {
    if !crate::is_available() {
        return path.is_dir();
    }
    CREATED_FOLDERS.lock().unwrap_or_else(PoisonError::into_inner).contains(path)
}

/// Whether the real machine has this path.
#[must_use]
pub fn exists_on_real_disk(path: &Path) -> bool {
    crate::on_run(|run| run.turns.suspended(|| path.exists())).unwrap_or_else(|| path.exists())
}

/// The kinds of access to a real file, by one call or by all calls of a run.
#[derive(Clone, Copy, Default)]
#[expect(clippy::struct_excessive_bools, reason = "they are independent")]
pub(crate) struct FileUse {
    /// It is opened for reading.
    pub reads: bool,
    /// Its existence or its metadata is read.
    pub looks_up: bool,
    /// It is opened for writing, or replaced.
    pub changes: bool,
    /// It is created, and not for appending.
    pub creates: bool,
}

impl FileUse {
    /// Whether the nodes can learn from the file what they have done before. A logger never reads
    /// its file, and looks it up only to rotate what it has appended.
    const fn holds_state(self) -> bool {
        (self.changes && self.reads) || (self.creates && self.looks_up)
    }
}

impl Run<'_> {
    /// Notes a use of a real file by the running turn, and whether that file now holds state.
    pub(crate) fn note_file_use(&self, directory: c_int, path: &Path, file_use: FileUse) {
        let is_of_node = self.turns.is_acting() && !self.is_confined() && !thread::panicking();
        if !is_of_node || path.as_os_str().is_empty() || self.state_file.get().is_some() {
            return;
        }
        let path = absolute_path(directory, path);
        // A device keeps nothing. /dev/shm is a file system.
        if path.parent() == Some(Path::new("/dev")) || path.starts_with("/proc") {
            return;
        }

        let mut files = self.files.borrow_mut();
        let all = files.entry(path.clone()).or_default();
        all.reads |= file_use.reads;
        all.looks_up |= file_use.looks_up;
        all.changes |= file_use.changes;
        all.creates |= file_use.creates;
        if all.holds_state() {
            self.state_file.get_or_init(|| path);
        }
    }
}

/// Whether the running turn may read this real path. Files that reveal the number of processors are
/// hidden. Any path but those of the system and of the test's fixtures is an escape. A relative
/// path starts at the open `directory`, as in openat(2).
pub(crate) fn may_read(run: &Run<'_>, directory: c_int, path: &Path) -> bool {
    // An empty path stands for a file that is open. A panic may read files for its backtrace.
    if path.as_os_str().is_empty() || thread::panicking() {
        return true;
    }

    let absolute = absolute_path(directory, path);
    if HIDDEN_FILES.iter().any(|hidden| absolute == Path::new(hidden)) {
        return false;
    }

    is_visible(run, directory, path) || !run.refuses(Escape::FileLookup(path.to_owned()))
}

/// Whether a real path, which starts at the open `directory`, is of the system or of a fixture.
pub(crate) fn is_visible(run: &Run<'_>, directory: c_int, path: &Path) -> bool {
    let absolute = absolute_path(directory, path);
    is_of_system(&absolute) || is_code(&absolute) || run.fixtures.contain(&absolute)
}

/// Whether a node with a simulated disk means the real file by this path. A fixture may contain
/// the working directory, so there it means only the files that exist, and never that directory.
pub(crate) fn is_real(run: &Run<'_>, path: &Path) -> bool {
    if path.is_relative() && run.fixtures.named.is_empty() {
        return false;
    }

    let absolute = normalized(path);
    if env::current_dir().is_ok_and(|working_directory| working_directory == absolute) {
        return false;
    }

    let is_beside_program = || PROGRAM_FOLDER.as_ref().is_some_and(|at| absolute.starts_with(at));
    run.turns.suspended(|| {
        (path.is_absolute() && (is_of_system(&absolute) || is_beside_program()))
            || ((is_code(&absolute) || run.fixtures.contain(&absolute)) && absolute.exists())
    })
}

/// Whether an absolute path is in a folder of the system. The project's files are not, even if it
/// is in a folder such as /usr/src.
fn is_of_system(path: &Path) -> bool {
    let is_in_project =
        || env::current_dir().is_ok_and(|root| root != Path::new("/") && path.starts_with(root));
    SYSTEM_FOLDERS.iter().any(|folder| path.starts_with(folder)) && !is_in_project()
}

/// Whether it is a library or its symbols, wherever those are installed. A backtrace reads them
/// with a lock held, so that this call could not take a backtrace of its own.
fn is_code(path: &Path) -> bool {
    let name = path.file_name().unwrap_or_default().to_string_lossy();
    name.split('.').skip(1).any(|part| ["so", "dwo", "dwp", "debug"].contains(&part))
}

/// The absolute form of a path that starts at the open `directory`.
fn absolute_path(directory: c_int, path: &Path) -> PathBuf {
    // `AT_FDCWD` is negative.
    if directory < 0 {
        return normalized(path);
    }
    let base = fs::read_link(format!("/proc/self/fd/{directory}")).unwrap_or_default();
    normalized(&base.join(path))
}

/// The absolute path, without `..`.
fn normalized(path: &Path) -> PathBuf {
    let mut absolute = PathBuf::new();
    for part in path::absolute(path).as_deref().unwrap_or(path).components() {
        if part == Component::ParentDir {
            absolute.pop();
        } else {
            absolute.push(part);
        }
    }
    absolute
}
