//! The advisory locks of an inode. See flock(2), and "Advisory record locking" in fcntl(2).

use std::cell::RefCell;
use std::ops::Range;

use crate::processes::Pid;
use crate::wait_queue::WaitQueue;

/// Identifies an open file description.
pub(crate) type OpenId = u64;

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum LockOwner {
    /// A record lock of POSIX.
    Process(Pid),
    /// A record lock of `F_OFD_SETLK`.
    Description(OpenId),
    /// A lock of `flock`. It never conflicts with a record lock.
    Whole(OpenId),
}

#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct FileLock {
    pub owner: LockOwner,
    /// The description through which it was set. No lock outlives that.
    pub through: OpenId,
    pub range: Range<u64>,
    pub is_exclusive: bool,
}

/// A process waits for the record lock of another. Cycles of these are deadlocks.
#[derive(Debug)]
pub(crate) struct LockWait {
    pub waiter: Pid,
    pub holder: Pid,
    /// The queue of the inode, and its number of wake-ups when the wait began.
    pub released: WaitQueue,
    pub wake_ups: u64,
}

#[derive(Debug, Default)]
pub(crate) struct Locks {
    /// The locks of one owner never overlap, and are adjacent only if their types differ.
    held: RefCell<Vec<FileLock>>,
    pub released: WaitQueue,
}

impl Locks {
    /// The first lock that keeps this one from being set.
    pub fn conflict(&self, wanted: &FileLock) -> Option<FileLock> {
        let is_whole = |lock: &FileLock| matches!(lock.owner, LockOwner::Whole(_));
        let conflicts = |held: &&FileLock| {
            held.owner != wanted.owner
                && is_whole(held) == is_whole(wanted)
                && (held.is_exclusive || wanted.is_exclusive)
                && held.range.start.max(wanted.range.start) < held.range.end.min(wanted.range.end)
        };

        self.held.borrow().iter().filter(conflicts).min_by_key(|held| held.range.start).cloned()
    }

    /// Sets a lock, which replaces the locks of its owner within its range.
    pub fn set(&self, mut lock: FileLock) {
        assert!(self.conflict(&lock).is_none(), "the caller has waited for the lock");
        self.release(lock.owner, lock.range.clone());

        // Merge it with the owner's adjacent locks of the same type.
        let mut held = self.held.borrow_mut();
        held.retain(|other| {
            let is_adjacent =
                other.range.end == lock.range.start || other.range.start == lock.range.end;
            let merges =
                is_adjacent && other.owner == lock.owner && other.is_exclusive == lock.is_exclusive;
            if merges {
                lock.range.start = lock.range.start.min(other.range.start);
                lock.range.end = lock.range.end.max(other.range.end);
            }
            !merges
        });
        held.push(lock);
    }

    /// Unlocks a range of bytes for `owner`, and wakes the waiters if that has freed any.
    pub fn release(&self, owner: LockOwner, range: Range<u64>) {
        let overlaps = |lock: &mut FileLock| {
            lock.owner == owner && lock.range.start < range.end && range.start < lock.range.end
        };
        let overlapping: Vec<_> = self.held.borrow_mut().extract_if(.., overlaps).collect();

        for lock in overlapping {
            // The parts before and after the range stay locked.
            for rest in [lock.range.start..range.start, range.end..lock.range.end] {
                if !rest.is_empty() {
                    self.held.borrow_mut().push(FileLock { range: rest, ..lock });
                }
            }
            self.released.wake();
        }
    }

    /// Releases the locks that were set through a description, when that is closed.
    pub fn release_through(&self, id: OpenId) {
        if self.held.borrow_mut().extract_if(.., |lock| lock.through == id).count() > 0 {
            self.released.wake();
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn lock(process: Pid, range: Range<u64>, is_exclusive: bool) -> FileLock {
        FileLock { owner: LockOwner::Process(process), through: 0, range, is_exclusive }
    }

    #[test]
    fn the_locks_of_one_owner_split_and_merge() {
        let locks = Locks::default();
        locks.set(lock(1, 0..30, true));
        locks.set(lock(1, 10..20, false));

        assert_eq!(locks.conflict(&lock(2, 10..20, false)), None);
        assert_eq!(locks.conflict(&lock(2, 15..25, false)), Some(lock(1, 20..30, true)));

        locks.set(lock(1, 10..20, true));
        assert_eq!(locks.conflict(&lock(2, 15..16, false)), Some(lock(1, 0..30, true)));

        assert_eq!(
            locks.conflict(&FileLock { owner: LockOwner::Whole(1), ..lock(2, 0..9, true) }),
            None
        );
    }
}
