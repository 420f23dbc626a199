//! The tree on the simulated disk: its layout, and the one way to change it.
//!
//! ```text
//!   /node/data/wal      data/wal                   traces show the names that the program uses
//!   /var/lib/x          %root/var/lib/x            `%root/var` and `%root/var/lib` mirror real directories
//!   /etc/motd, removed  %root/etc/%removed-motd    a whiteout: it hides the real file
//! ```
//!
//! A program's own `%`, and bytes that are not text, are escaped as in a URL. So it can never use one of the reserved names.
//! Symbolic links, FIFOs and sockets are empty files, whose attributes have their type.

use std::cell::RefCell;
use std::fmt::Write;
use std::rc::Rc;
use std::time::Duration;

use elara_base::node::context::Disk;
use elara_base::node::disk::{DiskError, DiskResult, FileId, OpenMode};
use elara_base::node::inodes::DiskTarget;

use crate::call::Call;
use crate::errno::{EIO, ENOENT, ENOSPC, Errno, Result};
use crate::files::HOME;
use crate::files::inode::Inode;

/// The directory for all that is outside [`HOME`].
pub(super) const OUTSIDE: &str = "%root";

/// The prefix of a whiteout's name.
pub(super) const REMOVED: &str = "%removed-";

/// The name of a file during its creation, if it is to have none or must appear with its content.
pub(super) const UNNAMED: &str = "%unnamed";

/// The time that a failing call takes. Without it, a program that retries at once would never see the end of the fault.
const ERROR_TIME: Duration = Duration::from_millis(1);

/// The files to close at the end of the step. A [`Handle`] cannot reach the disk when it is dropped.
pub(super) type Closed = Rc<RefCell<Vec<FileId>>>;

/// An open file of the disk.
#[derive(Debug)]
pub(crate) struct Handle {
    pub id: FileId,
    pub closed: Closed,
}

impl Drop for Handle {
    fn drop(&mut self) {
        self.closed.borrow_mut().push(self.id);
    }
}

/// Performs an operation that takes time, can fail, or changes the disk. Every one that a system call causes passes through here.
pub(super) fn perform<T>(
    call: &mut Call<'_>,
    operation: impl FnOnce(&mut Disk<'_>) -> DiskResult<T>,
) -> Result<T> {
    let files = &mut call.kernel.files;
    if !std::mem::replace(&mut files.is_ahead, true) {
        files.page_cache.forget_removed();
    }
    // No crash can undo a store to a mapping. So the program must not run on before the operation has happened.
    call.kernel.must_end_step |= files.page_cache.is_written_by_stores();
    let result = operation(&mut call.machine.disk());
    call.kernel.clock.update(&call.machine);
    result.map_err(|error| fail(call, error))
}

/// Records a fault of the disk, and returns the program's error.
pub(super) fn fail(call: &mut Call<'_>, error: DiskError) -> Errno {
    assert!(error.is_fault(), "the tree in memory agrees with the disk");
    call.kernel.files.failed_at = Some(call.now());
    call.kernel.clock.advance(ERROR_TIME);
    if error == DiskError::Full { ENOSPC } else { EIO }
}

/// Blocks until the operations of this step have happened. A crash can undo them until then, but not a change of the node's
/// memory that follows them. So call it before such a change.
pub(super) fn catch_up(call: &mut Call<'_>) -> Result {
    if call.kernel.files.is_ahead { Err(call.end_step()) } else { Ok(()) }
}

pub(super) fn open(call: &mut Call<'_>, path: &str, mode: OpenMode) -> Result<Handle> {
    let id = perform(call, |disk| disk.open(path, mode))?;
    Ok(Handle { id, closed: Rc::clone(&call.kernel.files.closed) })
}

/// Creates the file [`UNNAMED`], in place of one that a failure has left.
pub(super) fn create_unnamed(call: &mut Call<'_>) -> Result<Handle> {
    if exists(call, UNNAMED) {
        perform(call, |disk| disk.remove(UNNAMED))?;
    }
    open(call, UNNAMED, OpenMode::New)
}

pub(super) fn exists(call: &mut Call<'_>, path: &str) -> bool {
    call.machine.disk().metadata(DiskTarget::Path(path)).is_ok()
}

/// The number that a program sees for an inode of the disk. As in ext4, the root has 2.
pub(super) const fn number(inode: u64) -> u64 {
    inode + 2
}

/// The path of an inode on the disk. `ENOENT` if it has no name.
pub(super) fn path(inode: &Inode) -> Result<String> {
    inode.path().map(|path| locate(&path)).ok_or(ENOENT)
}

/// The path of a name in a directory.
pub(super) fn path_of(directory: &Inode, name: &[u8]) -> Result<String> {
    directory.path_of(name).map(|path| locate(&path)).ok_or(ENOENT)
}

pub(super) fn join(directory: &str, name: &str) -> String {
    if directory.is_empty() { name.to_owned() } else { format!("{directory}/{name}") }
}

fn locate(path: &[u8]) -> String {
    match path.strip_prefix(HOME.as_bytes()) {
        Some([]) => String::new(),
        Some([b'/', rest @ ..]) => escape(rest),
        _ if path == b"/" => OUTSIDE.to_owned(),
        _ => OUTSIDE.to_owned() + &escape(path),
    }
}

pub(super) fn escape(name: &[u8]) -> String {
    let mut text = String::new();
    for chunk in name.utf8_chunks() {
        for character in chunk.valid().chars() {
            if character == '%' || character.is_ascii_control() {
                _ = write!(text, "%{:02X}", character as u8);
            } else {
                text.push(character);
            }
        }
        chunk.invalid().iter().for_each(|byte| _ = write!(text, "%{byte:02X}"));
    }
    text
}

/// `None` for a reserved name.
pub(super) fn unescape(text: &str) -> Option<Vec<u8>> {
    let mut parts = text.split('%');
    let mut name = parts.next()?.as_bytes().to_vec();
    for part in parts {
        let (digits, rest) = part.split_at_checked(2)?;
        name.push(u8::from_str_radix(digits, 16).ok()?);
        name.extend(rest.as_bytes());
    }
    Some(name)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_the_first_working_directory_is_the_root_of_the_disk() {
        assert_eq!(locate(b"/node"), "");
        assert_eq!(locate(b"/node/data/wal"), "data/wal");
        assert_eq!(locate(b"/nodes"), "%root/nodes");
        assert_eq!(locate(b"/"), "%root");
    }

    #[test]
    fn any_name_survives_escaping_and_none_is_reserved() {
        for name in [&b"%root"[..], b"a\nb", b"\xff%41", "größe".as_bytes()] {
            assert_eq!(unescape(&escape(name)).as_deref(), Some(name));
        }
        assert_eq!([OUTSIDE, REMOVED, UNNAMED].map(unescape), [None, None, None]);
    }
}
