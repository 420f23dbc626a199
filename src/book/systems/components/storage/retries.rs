//! Retries reads at the start of a node, because a read error may be transient.

use std::time::Duration;

use elara_base::node::disk::DiskError;

/// The interval between attempts to read the disk at the start.
pub const READ_RETRY_INTERVAL: Duration = Duration::from_millis(200);
/// After this many failed attempts (10 s), unreadable data counts as lost.
const READ_ATTEMPTS_MAX: u32 = 50;

/// How `open` treats read errors. A transient error looks like a lost sector, but discarding
/// durable data cannot be undone. So the node retries first.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum ReadRetries {
    /// The error may be transient: [`open`](super::Storage::open) changes nothing and returns it.
    /// Retry later.
    Left,
    /// No retries are left: unreadable data counts as lost.
    Exhausted,
}

/// The failed attempts of a node to read its disk.
#[derive(Clone, Copy, Debug)]
pub struct ReadAttempts {
    failed: u32,
}

impl ReadAttempts {
    /// No failed attempts.
    pub const NONE: Self = Self { failed: 0 };

    /// Whether no attempt has failed yet.
    #[must_use]
    pub const fn is_first(self) -> bool {
        self.failed == 0
    }

    /// How the next attempt treats read errors.
    #[must_use]
    pub const fn retries(self) -> ReadRetries {
        if self.failed < READ_ATTEMPTS_MAX { ReadRetries::Left } else { ReadRetries::Exhausted }
    }

    /// Records an attempt. Returns its result, or `None` if the node should retry after
    /// [`READ_RETRY_INTERVAL`].
    ///
    /// # Errors
    /// Disk errors, except for read errors while retries are left.
    pub fn result<T>(&mut self, attempt: Result<T, DiskError>) -> Result<Option<T>, DiskError> {
        match attempt {
            Err(DiskError::Read) if self.retries() == ReadRetries::Left => {
                self.failed += 1;
                Ok(None)
            }
            attempt => attempt.map(Some),
        }
    }
}
