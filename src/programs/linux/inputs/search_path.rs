//! The `PATH` of programs: the same for all users, yet it finds what the user's own would find.
//!
//! Each folder on a `PATH` costs a shell one more system call for each command, and that changes
//! the run of a seed. So programs get `/_path:/usr/bin:/bin`, and the first folder has a link to
//! each program that the user's shell would find outside the other two.
//!
//! A program that overrides another one may be a shim, as those of pyenv are. It removes its own
//! folder from the `PATH` and searches again, so it would find its link for ever. Such a program
//! gets the overriding folders themselves, with the links at the end.
//!
//! The *pinned* `PATH` is the user's whole `PATH` in a standard order, which a failure's record
//! keeps. The `PATH` that programs get is derived from it.

use std::ffi::OsStr;
use std::os::unix::ffi::OsStrExt;
use std::os::unix::fs::MetadataExt;
use std::path::{Path, PathBuf};

use crate::files::HOME;
use crate::inputs::machine;

/// The folder of links.
pub(super) const LINKS: &str = "/_path";

const SYSTEM: [&str; 2] = ["/usr/bin", "/bin"];

/// The user's `PATH` as a record has it: the folders that override the system, the system,
/// [`LINKS`], and all others.
pub(super) fn pinned(user_path: &str) -> String {
    // An empty entry, and a `~` that no shell has expanded, are accidents.
    let folders: Vec<&str> = user_path
        .split(':')
        .filter(|folder| !folder.is_empty() && !folder.starts_with('~'))
        .collect();
    let system_at =
        folders.iter().position(|folder| SYSTEM.contains(folder)).unwrap_or(folders.len());
    let (before, after) = folders.split_at(system_at);

    // `front` has the folders that stay before the links. Going backwards, a folder joins them if
    // it is node-local, or if it hides a program in one of them.
    let mut front = if after.is_empty() { Vec::new() } else { SYSTEM.to_vec() };
    front.extend(after.iter().filter(|folder| is_node_local(folder)));
    for folder in before.iter().rev() {
        if is_node_local(folder) || overrides(folder, &front) {
            front.insert(0, folder);
        }
    }

    let linked = folders.iter().copied().filter(|folder| !front.contains(folder)).collect();
    [front, vec![LINKS], linked].concat().join(":")
}

/// The `PATH` with which commands start: only the node-local and the system folders, with the links
/// after the leading node-local ones. A `PATH` without the links stays as it is.
pub(super) fn visible(pinned: &str) -> String {
    let mut folders: Vec<&str> = pinned.split(':').collect();
    if folders.contains(&LINKS) {
        folders.retain(|folder| is_node_local(folder) || SYSTEM.contains(folder));
        let after_local = folders.iter().take_while(|folder| is_node_local(folder)).count();
        folders.insert(after_local, LINKS);
    }
    folders.join(":")
}

/// The `PATH` for a program that several folders have; `None` if only one has it.
pub(super) fn for_shim(pinned: &str, has_program: impl Fn(&&str) -> bool) -> Option<String> {
    let is_in_several = pinned.split(':').filter(&has_program).nth(1).is_some();
    if !is_in_several {
        return None;
    }

    // Keep the folders before the links. Of those after them, keep the ones with the program.
    let mut rest = pinned.split(':');
    let mut folders: Vec<&str> = rest.by_ref().take_while(|folder| *folder != LINKS).collect();
    folders.extend(rest.filter(has_program).chain([LINKS]));
    Some(folders.join(":"))
}

/// The target of the link with this name: the file that a shell would find on the pinned `PATH`,
/// without its node-local folders. `None` if there is no such file, or if it is in a system folder
/// and so needs no link. `real` maps a path to that of this machine.
pub(super) fn link_target(
    pinned: &str,
    name: &OsStr,
    real: impl Fn(&Path) -> PathBuf,
) -> Option<PathBuf> {
    let files = pinned.split(':').filter(|folder| !is_node_local(folder)).filter_map(|folder| {
        let metadata = real(&Path::new(folder).join(name)).metadata().ok()?;
        metadata.is_file().then(|| (folder, metadata.mode() & 0o111 != 0))
    });

    // A shell prefers an executable file, but `source` takes any.
    let (folder, _) = files.min_by_key(|(_, is_executable)| !is_executable)?;
    (!SYSTEM.contains(&folder)).then(|| Path::new(folder).join(name))
}

/// Whether each node has its own content in this folder.
fn is_node_local(folder: &str) -> bool {
    !folder.starts_with('/') || Path::new(folder).starts_with(HOME)
}

/// Whether one of the `later` folders has another file under one of this folder's names.
fn overrides(folder: &str, later: &[&str]) -> bool {
    machine::list(folder.as_ref()).iter().any(|(name, _)| {
        let file_in = |folder: &str| {
            let path = Path::new(folder).join(OsStr::from_bytes(name));
            if path.is_file() { path.canonicalize().ok() } else { None }
        };

        let Some(later_file) = later.iter().find_map(|folder| file_in(folder)) else {
            return false;
        };
        file_in(folder).is_some_and(|file| file != later_file)
    })
}
