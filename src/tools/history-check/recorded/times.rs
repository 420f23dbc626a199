//! Refuses a history whose times show that its lines are not in the order of events.
//!
//! The checkers use the order of the lines. A process reads the clock before it writes an entry, so
//! times may go back a little even in a correct log, as in Jepsen's. The unit of a time is not
//! certain, so two rules need none:
//!
//! - No operation can end before the time of an entry that was written before it began. This finds
//!   logs that were joined.
//! - Operations that overlap in time also overlap somewhere in the file. This finds a log to which
//!   each client writes both entries of an operation at once.
//!
//! An entry with an `index` states its position, so its time is not checked.

use elara_base::primitives::sorted::SortedMap;

use crate::recorded::LineError;

/// The number of nanoseconds by which time may go back at all.
const REGRESSION_MAX: u64 = 10_000_000;
/// An operation overlaps the one before it if they share more than this fraction of its duration.
const OVERLAP_DIVISOR: u64 = 10;

/// The time of an entry, and the latest time before it.
#[derive(Clone, Copy, Debug)]
struct EntryTime {
    line: u64,
    time: u64,
    latest: u64,
}

impl EntryTime {
    fn error(self, cause: &str) -> LineError {
        let Self { line, time, latest } = self;
        let fix = "sort the entries by time, or give each its `index`";
        LineError::new(line, format!("time goes back from {latest} to {time}{cause}; {fix}"))
    }
}

/// The times of the entries so far.
#[derive(Debug, Default)]
pub(super) struct Times {
    latest: u64,
    /// The pending invocation of each process.
    invocations: SortedMap<u64, EntryTime>,
    /// The process of the previous entry.
    previous: Option<u64>,
    /// Whether an entry of another process lies between those of some operation.
    is_interleaved: bool,
    /// The first invocation whose operation overlaps an earlier one in time.
    first_overlap: Option<EntryTime>,
}

impl Times {
    /// Adds an entry. `time` is `None` if it has none, or if it has an index.
    pub fn add(
        &mut self,
        line: u64,
        process: u64,
        is_invocation: bool,
        time: Option<u64>,
    ) -> Result<(), LineError> {
        let previous = self.previous.replace(process);
        self.is_interleaved |= !is_invocation && previous != Some(process);

        let invoked = self.invocations.remove(&process);
        let Some(time) = time else { return Ok(()) };
        let now = EntryTime { line, time, latest: self.latest };
        self.latest = self.latest.max(time);
        if time.saturating_add(REGRESSION_MAX) < now.latest {
            return Err(now.error(""));
        }

        if is_invocation {
            self.invocations.insert(process, now);
        } else if let Some(invoked) = invoked {
            if time < invoked.time {
                return Err(now.error(", so the operation ends before it begins"));
            }
            if time < invoked.latest {
                return Err(invoked.error(", as if several logs were joined"));
            }
            if invoked.latest.saturating_sub(invoked.time) > (time - invoked.time) / OVERLAP_DIVISOR
            {
                self.first_overlap.get_or_insert(invoked);
            }
        }
        Ok(())
    }

    /// Checks what only the whole history shows.
    pub fn finish(&self) -> Result<(), LineError> {
        match self.first_overlap {
            Some(invoked) if !self.is_interleaved => {
                Err(invoked.error(": operations overlap in time, but never in the file"))
            }
            _ => Ok(()),
        }
    }
}
