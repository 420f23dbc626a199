//! Decides which real files a node may read.
//!
//! A node that looks for its log on the real disk finds none, and so never tests its recovery.

use std::cell::RefCell;
use std::ffi::c_int;
use std::path::{self, Component, Path, PathBuf};
use std::sync::LazyLock;
use std::{env, fs, thread};

use elara_base::primitives::names::interned;

use crate::sandbox::forbid;

/// These folders hold time zones, certificates and libraries, and no data of a service.
const SYSTEM_FOLDERS: [&str; 8] =
    ["/dev", "/etc", "/lib", "/lib64", "/nix", "/proc", "/sys", "/usr"];

/// These files reveal the number of processors, or lead to a container's share of them.
const HIDDEN_FILES: [&str; 2] = ["/proc/cpuinfo", "/proc/self/cgroup"];

/// A backtrace reads the symbols of the test program, and looks for more beside it.
static PROGRAM_FOLDER: LazyLock<Option<PathBuf>> =
    LazyLock::new(|| Some(env::current_exe().ok()?.parent()?.to_owned()));

thread_local! {
    static READABLE: RefCell<Vec<PathBuf>> = const { RefCell::new(Vec::new()) };
}

/// Lets the nodes of this thread's run read these files and folders too.
pub(super) fn allow(fixtures: &[PathBuf]) {
    let as_named = fixtures.iter().map(|path| normalized(path));
    // The path of an open directory has its symbolic links resolved.
    let resolved = fixtures.iter().filter_map(|path| path.canonicalize().ok());
    READABLE.set(as_named.chain(resolved).chain(PROGRAM_FOLDER.clone()).collect());
}

/// Whether the running node may read this real path: system files and the test's fixtures are
/// allowed. Files that reveal the number of processors are only hidden. Any other path also fails
/// the test. A relative path starts at the open `directory`, as in openat(2).
pub(super) fn may_read(directory: c_int, path: &Path) -> bool {
    // An empty path stands for a file that is open. A panic may read files for its backtrace.
    if path.as_os_str().is_empty() || thread::panicking() {
        return true;
    }

    // `AT_FDCWD` has no such link, so the path then stays relative to the working directory.
    let base = fs::read_link(format!("/proc/self/fd/{directory}")).unwrap_or_default();
    let absolute = normalized(&base.join(path));
    if HIDDEN_FILES.iter().any(|hidden| absolute == Path::new(hidden)) {
        return false;
    }

    // The project's files are not system files, even if it is in a folder such as /usr/src.
    let is_in_project =
        env::current_dir().is_ok_and(|root| root != Path::new("/") && absolute.starts_with(root));
    let is_of_system =
        !is_in_project && SYSTEM_FOLDERS.iter().any(|folder| absolute.starts_with(folder));
    if is_of_system || READABLE.with_borrow(|all| all.iter().any(|root| absolute.starts_with(root)))
    {
        return true;
    }

    forbid(interned(&format!(
        "it looks for `{}` on the real disk; use `elara_tokio::fs` or `Cluster::traced`, or name \
         a fixture with `Cluster::fixtures`",
        path.display()
    )));
    false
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
