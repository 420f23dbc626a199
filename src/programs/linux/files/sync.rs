//! Making data durable. The sync of a file blocks one thread; that of a directory or of the whole
//! disk blocks the node.

use std::cell::Cell;
use std::fmt;
use std::ops::Range;
use std::rc::Rc;
use std::time::Duration;

use elara_base::node::disk::DiskResult;
use elara_base::node::inodes::{DiskTarget, SyncScope};
use nix::libc;

use crate::call::{Call, OnSignal};
use crate::errno::Result;
use crate::files::disk;
use crate::files::inode::{Inode, Volume};
use crate::wait_queue::WaitQueue;

/// A program has recovered from a disk error if it syncs a file at least this long after it.
const RECOVERED_AFTER: Duration = Duration::from_secs(1);

type SyncCallback = Box<dyn FnOnce(Rc<RunningSync>)>;

/// A background sync, for which a thread or a request of AIO waits.
#[derive(Default)]
pub(crate) struct RunningSync {
    result: Cell<Option<DiskResult>>,
    ended: WaitQueue,
    callback: Cell<Option<SyncCallback>>,
    /// The inode's count of failed syncs.
    failed_syncs: Rc<Cell<u64>>,
    /// The result of the system call if the sync succeeds.
    value: usize,
}

impl RunningSync {
    pub fn on_end(&self, callback: impl FnOnce(Rc<Self>) + 'static) {
        assert!(self.result.get().is_none(), "it is still running");
        self.callback.set(Some(Box::new(callback)));
    }

    /// Records the disk's result, and wakes the thread or calls the callback that waits for it.
    pub(super) fn end(self: Rc<Self>, result: DiskResult) {
        self.failed_syncs.update(|count| count + u64::from(result.is_err()));
        self.result.set(Some(result));
        self.ended.wake();

        if let Some(callback) = self.callback.take() {
            callback(self);
        }
    }

    /// The result of the system call, once the sync has ended.
    pub fn finish(&self, call: &mut Call<'_>) -> Result<usize> {
        if let Err(error) = self.result.get().expect("it has ended") {
            return Err(disk::fail(call, error));
        }

        // A successful sync long enough after the last disk error shows that the program has
        // recovered.
        let now = call.now();
        let failed_at = &mut call.kernel.files.failed_at;
        if failed_at.is_some_and(|at| at + RECOVERED_AFTER <= now) {
            *failed_at = None;
        }
        Ok(self.value)
    }
}

impl fmt::Debug for RunningSync {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "sync with the result {:?}", self.result.get())
    }
}

/// The sync in which an earlier attempt of this call has blocked.
fn awaited_sync(call: &Call<'_>) -> Option<Rc<RunningSync>> {
    call.progress.state.as_ref()?.downcast_ref().cloned()
}

/// Continues a call that has blocked in [`sync_file`]. `None` if it has not.
pub(crate) fn resume_sync(call: &mut Call<'_>) -> Option<Result<usize>> {
    let sync = awaited_sync(call)?;
    if sync.result.get().is_none() {
        return Some(Err(call.block([&sync.ended], None, OnSignal::Wait)));
    }

    call.progress.state = None;
    Some(sync.finish(call))
}

/// Unblocks a call that has just blocked in [`sync_file`]. The sync goes on without it.
pub(crate) fn detach_sync(call: &mut Call<'_>) -> Option<Rc<RunningSync>> {
    let sync = awaited_sync(call)?;
    call.progress.state = None;
    call.wait = None;
    Some(sync)
}

/// The sync that the flags of a description demand after a write of these bytes.
pub(crate) fn sync_after_write(flags: i32, bytes: Range<u64>) -> SyncScope {
    assert!(flags & libc::O_DSYNC != 0, "`O_SYNC` includes this bit");
    SyncScope { bytes, has_inode: flags & libc::O_SYNC == libc::O_SYNC }
}

/// Syncs the part `scope` of a regular file, and then returns `value`. If the file is on the disk,
/// the call blocks and runs again from its start. So its handler must begin with [`resume_sync`].
pub(crate) fn sync_file(
    call: &mut Call<'_>,
    inode: &Inode,
    scope: SyncScope,
    value: usize,
) -> Result<usize> {
    let Some(file) = inode.disk_file(call)? else { return Ok(value) };
    // Writes to shared mappings must reach the disk first: in a crash test those to all files, and
    // in any case those to this file.
    call.kernel.files.write_stores(&mut call.machine);
    inode.write_back(call)?;

    let ticket = disk::perform(call, |disk| Ok(disk.start_range_sync(file, scope)))?;
    let failed_syncs = Rc::clone(&inode.failed_syncs);
    let sync = Rc::new(RunningSync { failed_syncs, value, ..RunningSync::default() });
    let earlier = call.kernel.files.syncs.insert(ticket.number, Rc::clone(&sync));
    assert!(earlier.is_none(), "each sync has its own ticket");

    call.progress.state = Some(Box::new(sync));
    resume_sync(call).expect("it has just begun")
}

/// The write-back at the close of a file. It guarantees nothing, so it is simulated only if a fault
/// makes it fail. That counts as a failed sync, which the file's other descriptions report too.
pub(crate) fn flush(call: &mut Call<'_>, inode: &Inode) -> Result {
    let failing = inode.with_target(|target| match target {
        DiskTarget::Open(file) => call.machine.disk().fails_close(file).then_some(file),
        DiskTarget::Path(_) => None,
    });
    let Some(file) = failing.flatten() else { return Ok(()) };

    inode.failed_syncs.update(|count| count + 1);
    disk::perform(call, |disk| disk.sync(file))
}

/// Makes the entries of a directory durable. It does nothing for a directory that is not on the
/// disk, or was removed.
pub(crate) fn sync_directory(call: &mut Call<'_>, inode: &Rc<Inode>) -> Result {
    if inode.volume != Volume::Disk || !inode.is_linked() {
        return Ok(());
    }

    // The whole node will wait, so first let it send its output so far.
    call.end_turn_first()?;
    // Even the sync of a real directory that has not changed commits the journal of ext4. So the
    // directory needs its copy on the disk. In a crash test, this call also writes the changes of
    // shared mappings.
    inode.prepare_change(call)?;

    let path = disk::path(inode)?;
    disk::perform(call, |disk| disk.sync_directory(&path))
}

/// Syncs every dirty file and every directory of the disk, also after one has failed.
pub(crate) fn sync_all(call: &mut Call<'_>) -> Result {
    // The whole node will wait, so first let it send its output so far.
    call.end_turn_first()?;
    call.kernel.files.write_stores(&mut call.machine);

    let mut pending = vec![Rc::clone(&call.kernel.files.root)];
    // The loop below visits only inodes of the disk. So it cannot reach the disk's root if that is
    // below `/tmp`.
    let disk_root = &call.kernel.files.disk_root;
    if disk_root.ancestors().any(|ancestor| ancestor.volume != Volume::Disk) {
        pending.push(Rc::clone(disk_root));
    }

    let mut result = Ok(());
    while let Some(inode) = pending.pop() {
        if let Ok(directory) = inode.directory() {
            if inode.is_stored.get() {
                result = result.and(sync_directory(call, &inode));
            }
            let entries = directory.entries.borrow();
            pending.extend(entries.values().filter(|entry| entry.volume == Volume::Disk).cloned());
        } else {
            let synced = sync_if_dirty(call, &inode);
            inode.failed_syncs.update(|count| count + u64::from(synced.is_err()));
            result = result.and(synced);
        }
    }
    result
}

/// Syncs a file of the disk, unless it is clean. The whole node waits for that.
fn sync_if_dirty(call: &mut Call<'_>, inode: &Inode) -> Result {
    let Some(file) = inode.disk_file(call)? else { return Ok(()) };
    inode.write_back(call)?;

    // Each sync takes the time of a flush, and a database has thousands of clean files.
    if call.machine.is_file_clean(file) {
        return Ok(());
    }
    disk::perform(call, |disk| disk.sync(file))
}
