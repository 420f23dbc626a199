//! State Watch: a client is notified of each change of a state, in order, and resumes after an
//! interruption.
//!
//! **Problem**: Clients must react to changes. A client that polls sees a change late, and misses
//! changes in between: if a lock moves from A to B and back to A, the client sees no change.
//!
//! **Rule**: Each change has a *revision*, one more than that of the change before. The server
//! keeps the most recent changes. The client sends the last revision that it knows, and gets the
//! changes that follow. So it can resume at any other server: one that is behind the client does
//! not answer until it has caught up. If a server has discarded (*compacted*) a change that the
//! client lacks, it reports this, and the client reads the whole state again.
//!
//! ```text
//!   client                     server: revisions 1 to 7, of which 4 to 7 are kept
//!     | after 5? ------------> |
//!     | <-------------- 6 and 7|
//!     | after 2? ------------> |
//!     | <------------ Compacted|    3 is gone: read the whole state, and watch from there
//!     | after 9? ------------> |    this server is behind: it waits
//! ```
//!
//! **Invariant**: `watch-completeness`: every change, in order, once, without a gap; or a
//! notification that some are missing.
//!
//! **What your code must do**: Record changes when they are committed, as part of the replicated
//! state: then a revision means the same change on every server. Resend the changes until the
//! client acknowledges them. If changes were compacted, assume that you lost every lock or lease in
//! between, and discard your cached state. Reject a state that is older than yours: its server is
//! behind.
//!
//! **Source**: Joshi (2023), ch. 27; Hunt et al., *Wait-free Coordination for Internet-scale
//! Systems* (2010), §2.1; the watch API of etcd, which resumes by revision.

use std::collections::VecDeque;

/// The last changes of a state, on a server.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub struct ChangeHistory<C> {
    /// The revision of the last change; 0 before the first.
    pub revision: u64,
    /// The last changes, in order.
    pub changes: VecDeque<C>,
    capacity: usize,
}

/// The answer to a client that knows the changes through some revision.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum ChangesSince<C> {
    /// These changes follow; there may be none.
    Changes(Vec<C>),
    /// Some of the changes that follow were discarded (`ErrCompacted` in etcd).
    Compacted,
    /// This server is behind the client.
    Behind,
}

impl<C: Clone> ChangeHistory<C> {
    /// An empty history that keeps the last `capacity` changes.
    #[must_use]
    pub const fn new(capacity: usize) -> Self {
        Self { revision: 0, changes: VecDeque::new(), capacity }
    }

    /// Records a change of the state.
    pub fn record(&mut self, change: C) {
        self.revision += 1;
        self.changes.push_back(change);
        if self.changes.len() > self.capacity {
            self.changes.pop_front();
        }
    }

    // The pattern:
    /// The changes after a revision.
    #[must_use]
    pub fn since(&self, revision: u64) -> ChangesSince<C> {
        let Some(missing) = self.revision.checked_sub(revision) else {
            return ChangesSince::Behind;
        };
        let Some(already_known) = self.changes.len().checked_sub(missing as usize) else {
            return ChangesSince::Compacted;
        };

        ChangesSince::Changes(self.changes.range(already_known..).cloned().collect())
    }
}

/// The position of a client in the sequence of changes.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub struct WatchPosition {
    /// The revision of the last change that the client has acted on. At first, the revision of the
    /// whole state that it has read.
    pub through: u64,
}

impl WatchPosition {
    /// Takes the changes that follow the revision `after`. Returns the new ones, each with its
    /// revision; `None` if changes before them are missing. Then ignore the whole message.
    pub fn advance<C>(&mut self, after: u64, changes: Vec<C>) -> Option<Vec<(u64, C)>> {
        let already_known = self.through.checked_sub(after)?;
        let with_revisions = (after + 1..).zip(changes);
        let new: Vec<(u64, C)> = with_revisions.skip(already_known as usize).collect();

        self.through += new.len() as u64;
        Some(new)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn history() -> ChangeHistory<char> {
        let mut history = ChangeHistory::new(4);
        for change in "abcdefg".chars() {
            history.record(change);
        }
        history
    }

    #[test]
    fn a_client_resumes_after_its_last_revision() {
        assert_eq!(history().since(5), ChangesSince::Changes(vec!['f', 'g']));
        assert_eq!(history().since(7), ChangesSince::Changes(vec![]));
        assert_eq!(history().since(3), ChangesSince::Changes(vec!['d', 'e', 'f', 'g']));
    }

    #[test]
    fn a_gap_is_reported_and_a_server_that_is_behind_waits() {
        assert_eq!(history().since(2), ChangesSince::Compacted);
        assert_eq!(history().since(8), ChangesSince::Behind);
    }

    #[test]
    fn a_client_takes_each_change_once_and_none_after_a_gap() {
        let mut position = WatchPosition { through: 5 };
        assert_eq!(position.advance(4, vec!['e', 'f']), Some(vec![(6, 'f')]));
        assert_eq!(position.advance(4, vec!['e', 'f']), Some(vec![]));
        assert_eq!(position.advance(7, vec!['h']), None);
        assert_eq!(position, WatchPosition { through: 6 });
    }
}
