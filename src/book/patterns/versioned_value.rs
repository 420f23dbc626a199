//! Versioned Value: a write adds a version, and readers choose the version that they see.
//!
//! **Problem**: If a write replaces the old value, a client that reads several keys one after the
//! other may mix two states: one account from before a transfer, and the other account from after
//! it.
//!
//! **Rule**: Store each value under its key *and* its version, which only grows. A reader chooses a
//! version, and gets the latest value of each key up to this version. The reader needs no locks,
//! and writers need not wait for it.
//!
//! **Invariant**: `snapshot-read`: a read of several keys returns a consistent snapshot.
//!
//! **What your code must do**: Give all writes of one transaction the same version, greater than
//! any version that was read: a lower one would change a snapshot that a reader has already seen. A
//! deletion is a version too. From time to time, choose a *horizon*: a version below which nobody
//! reads any more. For each key, keep the newest version up to the horizon, and delete the older
//! ones. Refuse reads below the horizon.
//!
//! **Source**: Joshi (2023), ch. 17; Bernstein and Goodman, *Multiversion Concurrency Control*
//! (1983).

use elara_base::primitives::sorted::SortedMap;

/// Values by key and version. `None` is a deletion. A version is a number or a timestamp.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub struct VersionedStore<K, T, V> {
    /// All versions, sorted by key and then by version.
    pub versions: SortedMap<(K, T), Option<V>>,
}

impl<K, T, V> Default for VersionedStore<K, T, V> {
    fn default() -> Self {
        Self { versions: SortedMap::new() }
    }
}

impl<K: Ord + Clone, T: Ord + Copy + Default, V> VersionedStore<K, T, V> {
    // The pattern:
    /// Adds a version of a key.
    pub fn put(&mut self, key: K, version: T, value: Option<V>) {
        self.versions.insert((key, version), value);
    }

    // The pattern:
    /// The value of a key as of a version.
    #[must_use]
    pub fn get(&self, key: &K, at: T) -> Option<&V> {
        let first = (key.clone(), T::default());
        let last = (key.clone(), at);
        let (_, newest) = self.versions.range(&first..=&last).next_back()?;
        newest.as_ref()
    }

    /// Deletes the versions of a key that no read at or above the horizon can see: all versions up
    /// to it, except the newest.
    pub fn compact(&mut self, key: &K, horizon: T) {
        let first = (key.clone(), T::default());
        let last = (key.clone(), horizon);
        let mut obsolete: Vec<(K, T)> =
            self.versions.range(&first..=&last).map(|(version, _)| version.clone()).collect();

        // Keep the newest of them, unless it is a deletion: that only hides the older ones.
        let Some(newest) = obsolete.last() else { return };
        let is_deletion = self.versions.get(newest).is_some_and(Option::is_none);
        if !is_deletion {
            obsolete.pop();
        }

        for version in obsolete {
            self.versions.remove(&version);
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Alice has 10 and Bob 0; at version 5, Alice gives Bob 10.
    fn transferred() -> VersionedStore<&'static str, u64, i64> {
        let mut store = VersionedStore::default();
        store.put("alice", 1, Some(10));
        store.put("bob", 1, Some(0));
        store.put("alice", 5, Some(0));
        store.put("bob", 5, Some(10));
        store
    }

    #[test]
    fn later_writes_do_not_change_a_snapshot() {
        let mut store = transferred();
        assert_eq!((store.get(&"alice", 4), store.get(&"bob", 4)), (Some(&10), Some(&0)));

        store.put("bob", 6, Some(99));
        assert_eq!((store.get(&"alice", 5), store.get(&"bob", 5)), (Some(&0), Some(&10)));
        assert_eq!(store.get(&"alice", 0), None);
    }

    #[test]
    fn the_last_version_before_the_horizon_is_kept() {
        let mut store = transferred();
        store.compact(&"alice", 4);
        assert_eq!((store.get(&"alice", 4), store.get(&"alice", 5)), (Some(&10), Some(&0)));

        store.compact(&"alice", 9);
        assert_eq!(store.versions.len(), 3);
        assert_eq!(store.get(&"alice", 9), Some(&0));
    }

    #[test]
    fn a_deletion_is_forgotten_with_all_that_it_hides() {
        let mut store = transferred();
        store.put("bob", 7, None);

        store.compact(&"bob", 6);
        assert_eq!((store.get(&"bob", 6), store.get(&"bob", 7)), (Some(&10), None));

        store.compact(&"bob", 7);
        assert!(store.versions.keys().all(|(name, _)| *name == "alice"));
    }
}
