//! Classes of facts, so that a checker gets only the facts that it needs.

use crate::claim::Claim;
use crate::trace::Fact;

/// A set of classes of facts.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Interest(u16);

impl Interest {
    /// Claims about roles and votes.
    pub const ELECTIONS: Self = Self(1);
    /// Claims about the contents of a log: entries, snapshots, recoveries.
    pub const ENTRIES: Self = Self(1 << 1);
    /// Claims about the durable or the committed index.
    pub const COMMITS: Self = Self(1 << 2);
    /// Claims about entries that were applied.
    pub const APPLIED: Self = Self(1 << 3);
    /// Custom claims.
    pub const CUSTOM_CLAIMS: Self = Self(1 << 4);
    /// The claims of all other protocols.
    pub const PROTOCOL_CLAIMS: Self = Self(1 << 5);
    /// All claims.
    pub const CLAIMS: Self = Self((1 << 6) - 1);
    /// Invocations and results of operations.
    pub const HISTORY: Self = Self(1 << 6);
    /// Starts, stops and pauses of nodes; faults; phases.
    pub const FAULTS: Self = Self(1 << 7);
    /// Messages sent.
    pub const SENT: Self = Self(1 << 8);
    /// Messages delivered, lost, held.
    pub const ARRIVALS: Self = Self(1 << 9);
    /// Disk operations, and data lost in power failures.
    pub const DISK: Self = Self(1 << 10);
    /// Timers, requests, replies, coverage points, notes.
    pub const OTHER: Self = Self(1 << 11);
    /// Everything.
    pub const ALL: Self = Self((1 << Self::CLASSES) - 1);
    /// Nothing.
    pub const NONE: Self = Self(0);
    /// The number of classes.
    #[doc(hidden)]
    pub const CLASSES: usize = 12;

    /// The union.
    #[must_use]
    pub const fn and(self, other: Self) -> Self {
        Self(self.0 | other.0)
    }

    /// The classes in the set, as numbers below [`Interest::CLASSES`].
    #[doc(hidden)]
    pub fn classes(self) -> impl Iterator<Item = usize> {
        (0..Self::CLASSES).filter(move |class| self.0 & (1 << class) != 0)
    }

    /// The index of the only class of facts in this set, which is the position of its bit.
    ///
    /// # Panics
    /// Unless the set has exactly one class.
    #[must_use]
    #[inline]
    #[doc(hidden)]
    pub const fn number(self) -> usize {
        assert!(self.0.is_power_of_two(), "a fact has one class");
        self.0.trailing_zeros() as usize
    }

    /// Whether the sets overlap.
    #[must_use]
    pub const fn intersects(self, other: Self) -> bool {
        self.0 & other.0 != 0
    }
}

impl Fact {
    /// The class of this fact. A checker subscribes to classes, and gets only their facts.
    #[must_use]
    pub const fn class(&self) -> Interest {
        match self {
            Self::Claimed(claim) => match claim {
                Claim::Role { .. } | Claim::Vote { .. } => Interest::ELECTIONS,
                Claim::Append { .. }
                | Claim::Truncate { .. }
                | Claim::Snapshot { .. }
                | Claim::Recovering
                | Claim::Recovered { .. } => Interest::ENTRIES,
                Claim::Durable { .. } | Claim::Commit { .. } => Interest::COMMITS,
                Claim::Apply { .. } => Interest::APPLIED,
                Claim::Custom { .. } => Interest::CUSTOM_CLAIMS,
                _ => Interest::PROTOCOL_CLAIMS,
            },
            Self::History(_) => Interest::HISTORY,
            Self::Started { .. }
            | Self::Stopped(_)
            | Self::Paused
            | Self::Resumed
            | Self::Wiped
            | Self::DiskSuspect
            | Self::FaultBegan { .. }
            | Self::FaultEnded { .. }
            | Self::FaultResumed { .. }
            | Self::Severed(_)
            | Self::CoreHealed(_)
            | Self::Recovery(_)
            | Self::Incident(_)
            | Self::StopRequested
            | Self::Upgraded(_)
            | Self::Restored(_)
            | Self::Damaged(_)
            | Self::CommandEnded(_)
            | Self::Intervened(_)
            | Self::ClockCorrected(_)
            | Self::PhaseBegan(_) => Interest::FAULTS,
            Self::Sent { .. } => Interest::SENT,
            Self::Delivered { .. }
            | Self::Lost { .. }
            | Self::Held { .. }
            | Self::Misaddressed { .. } => Interest::ARRIVALS,
            Self::Disk { .. } | Self::DiskLost { .. } => Interest::DISK,
            Self::TimerFired { .. }
            | Self::Acted(_)
            | Self::Requested(_)
            | Self::Addressed { .. }
            | Self::Replied { .. }
            | Self::LinkDown { .. }
            | Self::Covered(_)
            | Self::Note(_) => Interest::OTHER,
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn class_numbers_are_unique() {
        let all: Vec<usize> = Interest::ALL.classes().collect();
        assert_eq!(all, (0..Interest::CLASSES).collect::<Vec<_>>());
        let claims = [Interest::ELECTIONS, Interest::APPLIED, Interest::PROTOCOL_CLAIMS];
        for single in claims.into_iter().chain([Interest::HISTORY, Interest::OTHER]) {
            assert_eq!(single.classes().collect::<Vec<_>>(), [single.number()]);
        }
    }
}
