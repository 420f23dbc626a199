//! The `PATH` of programs: the same for all users, yet it finds what the user's own would find.
//!
//! Each folder on a `PATH` costs a shell one more system call for each command, and that changes
//! the run of a seed. So programs get `/usr/bin:/bin:/_path`, and the last folder has a link to
//! each other program of the user. Only a folder that overrides a program of the system, as a
//! virtual environment of Python does, stays in front.

use std::ffi::OsStr;
use std::os::unix::ffi::OsStrExt;
use std::path::Path;

use crate::files::HOME;
use crate::inputs::machine;

/// The folder of links.
pub(super) const LINKS: &str = "/_path";

const SYSTEM: [&str; 2] = ["/usr/bin", "/bin"];

/// The `PATH` that programs see, followed by the folders that [`LINKS`] stands for.
pub(super) fn pinned(own: &str) -> String {
    let own: Vec<&str> = own.split(':').collect();
    let system_at = own.iter().position(|folder| SYSTEM.contains(folder)).unwrap_or(own.len());
    let (before, after) = own.split_at(system_at);
    let mut visible = if after.is_empty() { Vec::new() } else { SYSTEM.to_vec() };
    visible.extend(after.iter().filter(|folder| is_of_node(folder)));
    for folder in before.iter().rev() {
        if is_of_node(folder) || overrides(folder, &visible) {
            visible.insert(0, folder);
        }
    }
    let linked = own.iter().copied().filter(|folder| !visible.contains(folder)).collect();
    [visible, vec![LINKS], linked].concat().join(":")
}

/// The two parts of a [`pinned`] path.
pub(super) fn split(pinned: &str) -> (String, Vec<&str>) {
    let mut folders: Vec<&str> = pinned.split(':').collect();
    let links_at = folders.iter().position(|folder| *folder == LINKS);
    let linked = links_at.map(|index| folders.split_off(index + 1)).unwrap_or_default();
    (folders.join(":"), linked)
}

/// Whether its content depends on the node that looks.
fn is_of_node(folder: &str) -> bool {
    !folder.starts_with('/') || Path::new(folder).starts_with(HOME)
}

/// Whether one of the `later` folders has another file under one of this folder's names.
fn overrides(folder: &str, later: &[&str]) -> bool {
    machine::list(folder.as_ref()).iter().any(|(name, _)| {
        let file_in = |folder: &str| {
            let path = Path::new(folder).join(OsStr::from_bytes(name));
            path.is_file().then(|| path.canonicalize().ok())?
        };
        let other = later.iter().find_map(|folder| file_in(folder));
        other.is_some_and(|other| file_in(folder).is_some_and(|own| own != other))
    })
}
