//! Lease: an exclusive right that expires, unless its holder renews it.
//!
//! **Problem**: The holder of an exclusive right, for example to serve a partition, may crash, and
//! then no other node ever gets the right. But if the right is simply taken away, a holder that was
//! only paused goes on using it.
//!
//! **Rule**: The grantor gives rights for a limited time, and the holder renews its lease long
//! before the end. The holder counts from the time of its *request*, and stops after three quarters
//! of the lease. So it stops before the grantor ends the lease, even if its clock is a little slow.
//!
//! ```text
//!   grantor     renews A's lease -------------------------| it ends: B gets the right
//!   holder A    |- request --- valid --------| stops
//! ```
//!
//! **Invariant**: `linearizability`, if holders answer from memory: only the current holder
//! answers.
//!
//! **What your code must do**: Replicate the table of leases, and take the time from log entries.
//! Then a lease expires at the same entry on all replicas, and no lease expires while the replicas
//! have no leader. Check [`HeldLease::is_valid`] again after each wait. A request in flight may
//! still arrive after the lease has expired: protect the resource with a fencing token.
//!
//! **Source**: Joshi (2023), ch. 26; Gray and Cheriton, *Leases* (1989).

use std::time::Duration;

use elara_base::primitives::sorted::SortedMap;
use elara_base::primitives::time::{LocalTime, nanos};

use crate::idempotent_receiver::LogTime;

/// A lease. All rights of a holder end with it.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub struct Lease {
    /// The time of the holder's request, on its own clock. The grantor returns this time, and the
    /// holder counts from it.
    pub requested_at: LocalTime,
    /// When it expires, in log time.
    pub expires_at: LogTime,
}

/// The right to a resource.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub struct Grant<H> {
    /// The only node that may use the resource.
    pub holder: H,
    /// The fencing token.
    pub token: u64,
}

/// The grantor's table. Its fields are public for snapshots.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub struct LeaseTable<H> {
    /// How long a lease lasts.
    pub length: Duration,
    /// The leases, by holder.
    pub leases: SortedMap<H, Lease>,
    /// The rights, by resource.
    pub grants: SortedMap<u64, Grant<H>>,
    /// The last token that was issued.
    pub last_token: u64,
}

impl<H: Copy + Ord> LeaseTable<H> {
    /// An empty table. Each lease will last for `length`.
    #[must_use]
    pub const fn new(length: Duration) -> Self {
        Self { length, leases: SortedMap::new(), grants: SortedMap::new(), last_token: 0 }
    }

    /// Begins or renews a lease. `requested_at` is the time on the holder's clock.
    pub fn renew(&mut self, holder: H, requested_at: LocalTime, now: LogTime) {
        let expires_at = LogTime(now.0 + nanos(self.length));
        let lease = self.leases.entry(holder).or_insert(Lease { requested_at, expires_at });

        // A request that was overtaken does not move the holder's start time back.
        lease.requested_at = lease.requested_at.max(requested_at);
        lease.expires_at = expires_at;
    }

    /// Gives a free resource to a holder with a lease, under a new token.
    pub fn grant(&mut self, resource: u64, holder: H) -> Option<Grant<H>> {
        if self.grants.contains_key(&resource) || !self.leases.contains_key(&holder) {
            return None;
        }

        self.last_token += 1;
        let grant = Grant { holder, token: self.last_token };
        self.grants.insert(resource, grant);
        Some(grant)
    }

    /// Releases a resource. Returns `false` if it is not held under this token.
    pub fn release(&mut self, resource: u64, token: u64) -> bool {
        let is_held = self.grants.get(&resource).is_some_and(|grant| grant.token == token);
        if is_held {
            self.grants.remove(&resource);
        }
        is_held
    }

    // The pattern:
    /// Removes the expired leases, and returns the resources that are free again.
    pub fn expire(&mut self, now: LogTime) -> Vec<u64> {
        self.leases.retain(|_, lease| now < lease.expires_at);

        // All rights of a holder end with its lease.
        let mut freed = Vec::new();
        for (&resource, grant) in &self.grants {
            if !self.leases.contains_key(&grant.holder) {
                freed.push(resource);
            }
        }
        self.grants.retain(|resource, _| !freed.contains(resource));
        freed
    }
}

/// A lease as its holder sees it.
#[derive(Clone, Copy, Debug)]
pub struct HeldLease {
    length: Duration,
    requested_at: Option<LocalTime>,
}

impl HeldLease {
    /// No lease yet; each will last for `length`.
    #[must_use]
    pub const fn new(length: Duration) -> Self {
        Self { length, requested_at: None }
    }

    /// Records that the grantor has granted the renewal that was requested at `requested_at`.
    pub fn renew(&mut self, requested_at: LocalTime) {
        self.requested_at = self.requested_at.max(Some(requested_at));
    }

    /// Whether the holder may still use its rights.
    #[must_use]
    pub fn is_valid(&self, now: LocalTime) -> bool {
        !self.remaining(now).is_zero()
    }

    // The pattern:
    /// How much longer the holder may use its rights, unless it renews the lease.
    #[must_use]
    pub fn remaining(&self, now: LocalTime) -> Duration {
        let Some(requested_at) = self.requested_at else { return Duration::ZERO };

        // The last quarter is a margin for a clock that runs slow.
        let usable = self.length * 3 / 4;
        usable.saturating_sub(now.since(requested_at))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const PARTITION: u64 = 5;

    fn table() -> LeaseTable<char> {
        let mut table = LeaseTable::new(Duration::from_nanos(100));
        table.renew('a', LocalTime::from_nanos(7), LogTime(0));
        table
    }

    #[test]
    fn a_right_has_one_holder_until_its_lease_ends() {
        let mut table = table();
        assert_eq!(table.grant(PARTITION, 'a'), Some(Grant { holder: 'a', token: 1 }));

        table.renew('b', LocalTime::from_nanos(0), LogTime(50));
        assert_eq!(table.grant(PARTITION, 'b'), None);
        assert!(table.expire(LogTime(99)).is_empty());

        assert_eq!(table.expire(LogTime(100)), [PARTITION]);
        assert_eq!(table.grant(PARTITION, 'a'), None, "its lease is over");
        assert_eq!(table.grant(PARTITION, 'b'), Some(Grant { holder: 'b', token: 2 }));
    }

    #[test]
    fn a_late_release_does_not_end_the_next_grant() {
        let mut table = table();
        table.grant(PARTITION, 'a');
        assert!(table.release(PARTITION, 1));

        table.grant(PARTITION, 'a');
        assert!(!table.release(PARTITION, 1));
    }

    #[test]
    fn a_holder_stops_before_the_grantor_ends_its_lease() {
        let mut held = HeldLease::new(Duration::from_nanos(100));
        held.renew(LocalTime::from_nanos(7));
        held.renew(LocalTime::from_nanos(3)); // an answer that was overtaken
        assert!(held.is_valid(LocalTime::from_nanos(81)));
        assert!(!held.is_valid(LocalTime::from_nanos(82))); // 7 + 3/4 of 100
    }
}
