//! The real machine, without any translation of paths.

use std::collections::BTreeMap;
use std::io::Read;
use std::os::unix::ffi::OsStringExt;
use std::os::unix::fs::MetadataExt;
use std::path::{Path, PathBuf};
use std::sync::{Mutex, PoisonError};
use std::{env, fs};

use elara_base::primitives::digest::Digest;
use elara_base::system::inputs::{ListedKind, ListedName, RecordedFile, RecordedInputs};

use crate::files::{HOME, open_real};
use crate::host_error::checked;
use crate::inputs::search_path::pinned;

/// The number of bytes at the start of a file that its checksum covers.
const CHECKED_BYTES_MAX: u64 = 1 << 30;

/// All that a program learns by looking up a path. Devices, sockets and FIFOs are absent.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub(crate) enum RealFile {
    Absent,
    Directory {
        mode: u32,
    },
    Link(PathBuf),
    /// No program sees `version`, which differs after each change.
    Regular {
        size: u64,
        mode: u32,
        modified: u64,
        version: u64,
    },
}

impl RealFile {
    pub(super) fn record(&self, path: &Path) -> RecordedFile {
        match *self {
            Self::Absent => RecordedFile::Absent,
            Self::Directory { mode } => RecordedFile::Directory { mode, names: None },
            Self::Link(ref target) => RecordedFile::Link(target.to_string_lossy().into_owned()),
            Self::Regular { mode, modified, .. } => {
                RecordedFile::File { checksum: checksum(path).unwrap_or(0), mode, modified }
            }
        }
    }
}

/// The working directory and the `PATH` that a run here would record, without any files.
#[must_use]
pub fn own_inputs() -> RecordedInputs {
    let directory = directory().to_string_lossy().into_owned();
    let search_path = Some(pinned(&search_path().unwrap_or_else(|| "/bin".to_owned())));
    RecordedInputs { directory, search_path, ..RecordedInputs::default() }
}

pub(super) fn directory() -> PathBuf {
    env::current_dir().unwrap_or_default()
}

/// The user's `PATH`, without repeated folders and those that do not exist: they find no program,
/// but would change the run of a seed. Folders that a program is likely to create stay.
pub(super) fn search_path() -> Option<String> {
    let whole = env::var_os("PATH")?.to_string_lossy().into_owned();
    let working_directory = directory();

    let mut kept = Vec::new();
    for folder in whole.split(':') {
        let path = working_directory.join(folder);
        let may_be_created = path.starts_with(&working_directory) || path.starts_with(HOME);
        if !kept.contains(&folder) && (may_be_created || path.is_dir()) {
            kept.push(folder);
        }
    }

    // An empty `PATH` would mean the working directory.
    Some(if kept.is_empty() { whole } else { kept.join(":") })
}

pub(super) fn look_up(path: &Path) -> RealFile {
    let Some(metadata) = checked(fs::symlink_metadata(path)) else { return RealFile::Absent };

    if metadata.is_dir() {
        // A node may write anywhere, and some systems give even `/` the mode 555. So the owner
        // always gets all permissions.
        RealFile::Directory { mode: metadata.mode() & 0o1777 | 0o700 }
    } else if metadata.is_symlink() {
        checked(fs::read_link(path)).map_or(RealFile::Absent, RealFile::Link)
    } else if metadata.is_file() {
        RealFile::Regular {
            size: metadata.len(),
            mode: metadata.mode() & 0o777,
            modified: metadata.mtime().max(0) as u64,
            version: Digest::of(&(metadata.ino(), metadata.ctime(), metadata.ctime_nsec())),
        }
    } else {
        RealFile::Absent
    }
}

/// The entries of a directory, sorted.
pub(super) fn list(directory: &Path) -> Vec<ListedName> {
    let entries = checked(fs::read_dir(directory)).into_iter().flatten().filter_map(checked);
    let names = entries.filter_map(|entry| {
        let kind = match checked(entry.file_type())? {
            file_type if file_type.is_dir() => ListedKind::Directory,
            file_type if file_type.is_file() => ListedKind::File,
            file_type if file_type.is_symlink() => ListedKind::Link,
            _ => return None,
        };
        Some((entry.file_name().into_vec(), kind))
    });

    let mut names: Vec<_> = names.collect();
    names.sort_unstable();
    names
}

/// The CRC-32C of the first `CHECKED_BYTES_MAX` of a real file; `None` if it cannot be read. Each
/// version of a file is read once, because the shrinker replays a record thousands of times.
pub(super) fn checksum(path: &Path) -> Option<u32> {
    static KNOWN: Mutex<BTreeMap<[u64; 5], u32>> = Mutex::new(BTreeMap::new());
    let known = || KNOWN.lock().unwrap_or_else(PoisonError::into_inner);

    let file = open_real(path).ok()?;
    let metadata = file.metadata().ok()?;
    let version = [
        metadata.dev(),
        metadata.ino(),
        metadata.len(),
        metadata.ctime() as u64,
        metadata.ctime_nsec() as u64,
    ];
    if let Some(&checksum) = known().get(&version) {
        return Some(checksum);
    }

    let mut content = file.take(metadata.len().min(CHECKED_BYTES_MAX));
    let mut checksum = 0;
    let mut buffer = vec![0; 1 << 16];
    while let count @ 1.. = content.read(&mut buffer).ok()? {
        checksum = crc32c::crc32c_append(checksum, &buffer[..count]);
    }
    known().insert(version, checksum);
    Some(checksum)
}
