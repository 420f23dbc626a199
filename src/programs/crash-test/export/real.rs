//! The real files that a command has not touched. Its check may need them, so they are copied too,
//! the smallest first.

use std::fs::{self, File};
use std::io;
use std::path::{Path, PathBuf};

use crate::export::{Exported, unix};

/// The total size of the copies, in bytes. Beyond it, a file or a directory such as `target`
/// becomes a symbolic link.
const BYTES_MAX: u64 = 64 << 20;

/// Each name counts as this many bytes, which also bounds their number.
const NAME_BYTES: u64 = 4_096;

/// The entries of a real directory, sorted. As for a program, one that cannot be read is empty.
pub(super) fn entries(directory: &Path) -> Vec<PathBuf> {
    let entries = fs::read_dir(directory).into_iter().flatten().flatten();
    let mut paths: Vec<_> = entries.map(|entry| entry.path()).collect();
    paths.sort();
    paths
}

/// Copies or links each file or directory to its destination. `export` is the exported folder,
/// which is never copied.
pub(super) fn copy(
    mut untouched: Vec<(PathBuf, PathBuf)>,
    export: &Path,
    exported: &mut Exported,
) -> io::Result<()> {
    untouched.retain(|(from, _)| from != export);
    let with_size = |(from, to): (PathBuf, PathBuf)| (size(&from, export), from, to);
    let mut sized: Vec<_> = untouched.into_iter().map(with_size).collect();
    sized.sort();

    let mut total = 0_u64;
    for (size, from, to) in sized {
        total = total.saturating_add(size);
        if total <= BYTES_MAX {
            copy_tree(&from, &to, export, exported)?;
        } else {
            unix::link(&from, &to)?;
            exported.linked.push(to);
        }
    }
    Ok(())
}

/// The size of a tree. The count ends once it is too large.
fn size(top: &Path, export: &Path) -> u64 {
    let mut pending = vec![top.to_owned()];
    let mut total = 0_u64;

    while total <= BYTES_MAX
        && let Some(path) = pending.pop()
    {
        let Ok(metadata) = path.symlink_metadata() else { continue };
        total = total.saturating_add(metadata.len().max(NAME_BYTES));
        if metadata.is_dir() && path != export {
            pending.extend(entries(&path));
        }
    }
    total
}

fn copy_tree(from: &Path, to: &Path, export: &Path, exported: &mut Exported) -> io::Result<()> {
    // For a program, real devices, sockets and FIFOs do not exist.
    let Ok(metadata) = from.symlink_metadata() else { return Ok(()) };

    if metadata.is_symlink() {
        unix::link(&from.read_link()?, to)?;
    } else if metadata.is_dir() && from != export {
        fs::create_dir(to)?;
        for entry in entries(from) {
            let name = entry.file_name().expect("an entry has a name");
            copy_tree(&entry, &to.join(name), export, exported)?;
        }
    } else if metadata.is_file() {
        let Ok(mut original) = File::open(from) else {
            exported.omitted.push(to.to_owned());
            return Ok(());
        };
        let mut file = File::create_new(to)?;
        io::copy(&mut original, &mut file)?;
        unix::copy_attributes(&file, &metadata)?;
    }
    Ok(())
}
