//! Consistent Core: a few nodes decide what all others must agree on.
//!
//! **Problem**: Hundreds of nodes must agree on who has which part of the data, but consensus among
//! hundreds is slow. If each node decides alone, two nodes that cannot reach each other decide
//! differently, and both own the same data.
//!
//! **Rule**: Three or five nodes, the *core*, keep the decisions that all must agree on in a
//! replicated log. The others are its clients: they report that they are alive, get partitions, and
//! watch the changes. They act only on decisions of the core, and only while their lease is valid.
//! So the large cluster needs no quorum, and continues for a while when the core is not available.
//!
//! ```text
//!   core   c1 === c2 === c3       live members and owners of partitions, in a replicated log
//!             |       ^
//!     changes |       | reports
//!             v       |
//!   data nodes  d1  d2  d3 ... d300       the data
//! ```
//!
//! **Invariant**: `ownership-cover`: no two nodes own a partition under the same token, and in the
//! end each partition has an owner.
//!
//! **What your code must do**: Execute reports in the order of the log, and take the time from the
//! log entry, not from a local clock. Keep the data itself out of the core: it orders all changes
//! in one log, which is slow.
//!
//! **Source**: Joshi (2023), ch. 25; Burrows, *The Chubby Lock Service* (2006); Hunt et al.,
//! *ZooKeeper* (2010), §1.

use std::time::Duration;

use elara_base::primitives::time::LocalTime;

use crate::idempotent_receiver::LogTime;
use crate::lease::{Grant, LeaseTable};
use crate::state_watch::ChangeHistory;

/// A change of the owner of a partition.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub struct OwnerChange<M> {
    /// The partition.
    pub partition: u64,
    /// The new owner, if there is one.
    pub owner: Option<Grant<M>>,
}

/// The state of a core for a cluster with members `M`: the live members, and the owner of each
/// partition.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub struct ConsistentCore<M> {
    /// The number of partitions; their ids start at 0.
    pub partitions: u64,
    /// The live members, and the partitions that they own.
    pub owners: LeaseTable<M>,
    /// The last changes of owners.
    pub changes: ChangeHistory<OwnerChange<M>>,
}

impl<M: Copy + Ord> ConsistentCore<M> {
    /// A new cluster. A member that is silent for the length of a lease loses what it owns.
    #[must_use]
    pub const fn new(partitions: u64, lease: Duration, history_capacity: usize) -> Self {
        let changes = ChangeHistory::new(history_capacity);
        Self { partitions, owners: LeaseTable::new(lease), changes }
    }

    // The pattern:
    /// A member reports that it is alive, at the time `requested_at` on its own clock. It may
    /// release a partition: `released` is `(partition, token)`. It gets free partitions as long as
    /// no other member has fewer.
    pub fn report(
        &mut self,
        member: M,
        requested_at: LocalTime,
        released: Option<(u64, u64)>,
        now: LogTime,
    ) {
        // Members that were silent for a whole lease lose their partitions.
        for partition in self.owners.expire(now) {
            self.changes.record(OwnerChange { partition, owner: None });
        }
        self.owners.renew(member, requested_at, now);

        if let Some((partition, token)) = released
            && self.owners.release(partition, token)
        {
            self.changes.record(OwnerChange { partition, owner: None });
        }

        // The member gets free partitions while no other member has fewer.
        for partition in 0..self.partitions {
            if self.owned_count(member) == self.fewest_owned()
                && let Some(grant) = self.owners.grant(partition, member)
            {
                self.changes.record(OwnerChange { partition, owner: Some(grant) });
            }
        }
    }

    /// Whether the member should release a partition, because another one has too few.
    #[must_use]
    pub fn has_too_many(&self, member: M) -> bool {
        self.owned_count(member) > self.fewest_owned() + 1
    }

    fn owned_count(&self, member: M) -> usize {
        self.owners.grants.values().filter(|grant| grant.holder == member).count()
    }

    /// The smallest number of partitions that a live member owns.
    fn fewest_owned(&self) -> usize {
        self.owners.leases.keys().map(|member| self.owned_count(*member)).min().unwrap_or(0)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const REQUESTED_AT: LocalTime = LocalTime::from_nanos(0);

    /// The owner of each partition, or `-` if it has none.
    fn owners(core: &ConsistentCore<char>) -> String {
        let owner =
            |partition| core.owners.grants.get(&partition).map_or('-', |grant| grant.holder);
        (0..core.partitions).map(owner).collect()
    }

    /// One member, which owns all partitions.
    fn core() -> ConsistentCore<char> {
        let mut core = ConsistentCore::new(4, Duration::from_nanos(100), 99);
        core.report('a', REQUESTED_AT, None, LogTime(0));
        core
    }

    #[test]
    fn members_share_the_partitions_by_giving_some_back() {
        let mut core = core();
        core.report('b', REQUESTED_AT, None, LogTime(1));
        assert_eq!(owners(&core), "aaaa");
        assert!(core.has_too_many('a'));

        core.report('a', REQUESTED_AT, Some((3, 4)), LogTime(2));
        assert_eq!(owners(&core), "aaa-", "it does not take it again");

        core.report('b', REQUESTED_AT, None, LogTime(3));
        core.report('a', REQUESTED_AT, Some((2, 3)), LogTime(4));
        core.report('b', REQUESTED_AT, None, LogTime(5));
        assert_eq!(owners(&core), "aabb");
        assert!(!core.has_too_many('a'));
    }

    #[test]
    fn a_silent_member_loses_its_partitions_and_each_change_is_recorded() {
        let mut core = core();
        core.report('b', REQUESTED_AT, None, LogTime(99));
        assert_eq!(owners(&core), "aaaa");

        let before = core.changes.revision;
        core.report('b', REQUESTED_AT, None, LogTime(100));
        assert_eq!(owners(&core), "bbbb");
        assert_eq!(core.changes.revision, before + 8, "each partition lost an owner and got one");
        let tokens = core.owners.grants.values().map(|grant| grant.token);
        assert_eq!(tokens.collect::<Vec<_>>(), [5, 6, 7, 8]);
    }
}
