//! Access to the simulated disk, and the paths of inodes there. [`elara_base::node::layout`]
//! describes these paths.
//!
//! A disk operation returns at once, but completes later in virtual time. Until then, the operation
//! is *pending*: a crash can still undo it.

use std::cell::RefCell;
use std::rc::Rc;
use std::time::Duration;

use elara_base::node::context::Disk;
use elara_base::node::disk::{DiskError, DiskResult, FileId, OpenMode};
use elara_base::node::inodes::ErrorVisibility;
use elara_base::node::layout::{OUTSIDE, escape, join};

use crate::call::Call;
use crate::errno::{EIO, ENOENT, ENOSPC, Errno, Result};
use crate::files::inode::Inode;

/// The time that a failing call takes. Without it, a program that retries at once would never see
/// the end of the fault.
const ERROR_TIME: Duration = Duration::from_millis(1);

/// The files to close at the end of the turn. A [`Handle`] cannot reach the disk when it is
/// dropped.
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

/// Performs an operation that takes time, can fail, or changes the disk. System calls perform all
/// such operations through this function, except `install` and those of `write_stores`.
pub(super) fn perform<T>(
    call: &mut Call<'_>,
    operation: impl FnOnce(&mut Disk<'_>) -> DiskResult<T>,
) -> Result<T> {
    let files = &mut call.kernel.files;
    if !files.has_pending_disk_io {
        // No earlier operation is pending, so no crash can undo a removal any more.
        files.page_cache.forget_removed();
    }
    files.has_pending_disk_io = true;

    // No crash can undo a program's write to a shared mapping. So a program with such a mapping
    // must not continue before the operation has completed.
    call.kernel.must_end_turn |= files.page_cache.is_written_by_stores();

    // This also takes a backtrace, if one was requested for this operation.
    let result = call.watching_disk(operation);
    call.kernel.clock.update(&call.machine);
    result.map_err(|error| fail(call, error))
}

/// Executes `work`. `visibility` tells the disk how the program will learn of errors during it.
pub(crate) fn with_error_visibility<T>(
    call: &mut Call<'_>,
    visibility: ErrorVisibility,
    work: impl FnOnce(&mut Call<'_>) -> T,
) -> T {
    let outer = call.machine.disk().replace_error_visibility(visibility);
    let result = work(call);
    call.machine.disk().replace_error_visibility(outer);
    result
}

/// Records a fault of the disk, and returns the program's error.
pub(super) fn fail(call: &mut Call<'_>, error: DiskError) -> Errno {
    assert!(error.is_fault(), "the tree in memory agrees with the disk");
    call.kernel.files.failed_at = Some(call.now());
    call.kernel.clock.advance(ERROR_TIME);
    if error == DiskError::Full { ENOSPC } else { EIO }
}

/// Blocks until the disk operations of this turn have completed. Call it before a change of the
/// node's memory: a crash could undo those operations, but not the change that follows them.
///
/// A blocked call runs again from its start, so a copy from the disk would read, and wait, for
/// ever. `may_end_turn` prevents that: a call waits for its own operations only once.
pub(super) fn wait_for_operations(call: &mut Call<'_>) -> Result {
    if call.kernel.files.has_pending_disk_io && call.may_end_turn() {
        Err(call.end_turn())
    } else {
        Ok(())
    }
}

pub(super) fn open(call: &mut Call<'_>, path: &str, mode: OpenMode) -> Result<Handle> {
    let id = perform(call, |disk| disk.open(path, mode))?;
    Ok(Handle { id, closed: Rc::clone(&call.kernel.files.closed) })
}

/// The number that a program sees for an inode of the disk. As in ext4, the root has 2.
pub(super) const fn number(inode: u64) -> u64 {
    inode + 2
}

/// The path of an inode on the simulated disk. `ENOENT` if it has no name. The disk's root is the
/// first working directory, and all other paths of the program lie below `OUTSIDE`.
pub(super) fn path(inode: &Inode) -> Result<String> {
    if inode.directory().is_ok_and(|directory| directory.is_disk_root) {
        return Ok(String::new());
    }
    if inode.is_root() {
        return Ok(OUTSIDE.to_owned());
    }

    let parent = inode.parent().ok_or(ENOENT)?;
    path_of(&parent, &inode.names.borrow()[0].name)
}

/// The path of a name in a directory.
pub(super) fn path_of(directory: &Inode, name: &[u8]) -> Result<String> {
    Ok(join(&path(directory)?, &escape(name)))
}
