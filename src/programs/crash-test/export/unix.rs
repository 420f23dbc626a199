//! The parts of an export that only Unix has. Elsewhere there are no programs, and so no links and
//! no attributes.

use std::fs::{File, Metadata};
use std::io;
use std::path::{Path, PathBuf};

use elara_base::node::layout::Attributes;

#[cfg(unix)]
pub(super) fn path(bytes: &[u8]) -> PathBuf {
    <std::ffi::OsStr as std::os::unix::ffi::OsStrExt>::from_bytes(bytes).into()
}

#[cfg(not(unix))]
pub(super) fn path(bytes: &[u8]) -> PathBuf {
    String::from_utf8_lossy(bytes).into_owned().into()
}

/// Creates a symbolic link.
#[cfg(unix)]
pub(super) fn link(target: &Path, at: &Path) -> io::Result<()> {
    std::os::unix::fs::symlink(target, at)
}

#[cfg(not(unix))]
pub(super) fn link(_: &Path, _: &Path) -> io::Result<()> {
    Err(io::ErrorKind::Unsupported.into())
}

/// Sets the times and the permissions, but never a bit such as set-user-ID.
#[cfg(unix)]
pub(super) fn set_attributes(file: &File, attributes: &Attributes) -> io::Result<()> {
    use std::fs::{FileTimes, Permissions};
    use std::os::unix::fs::PermissionsExt;
    use std::time::UNIX_EPOCH;

    let time = |since| UNIX_EPOCH.checked_add(since).unwrap_or(UNIX_EPOCH);
    let times = FileTimes::new().set_accessed(time(attributes.accessed));
    file.set_times(times.set_modified(time(attributes.modified)))?;
    file.set_permissions(Permissions::from_mode(attributes.mode & 0o777))
}

#[cfg(not(unix))]
pub(super) fn set_attributes(_: &File, _: &Attributes) -> io::Result<()> {
    Err(io::ErrorKind::Unsupported.into())
}

/// Gives the copy of a real file the time and the permissions that a program sees on the original.
#[cfg(unix)]
pub(super) fn copy_attributes(file: &File, original: &Metadata) -> io::Result<()> {
    use std::os::unix::fs::MetadataExt;

    let is_executable = original.mode() & 0o111 != 0;
    let mode = if is_executable { 0o755 } else { 0o644 };
    let modified = std::time::Duration::from_secs(original.mtime().max(0) as u64);
    // The copy is no easier for others to read than the original.
    set_attributes(file, &Attributes::new(mode & (original.mode() | 0o700), modified))
}

#[cfg(not(unix))]
pub(super) fn copy_attributes(file: &File, original: &Metadata) -> io::Result<()> {
    file.set_modified(original.modified()?)
}
