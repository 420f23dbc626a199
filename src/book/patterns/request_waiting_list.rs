//! Request Waiting List: keeps client requests until the cluster has processed them.
//!
//! **Problem**: A leader can answer a client only after other nodes have replied. It must not block
//! until then.
//!
//! **Rule**: Store each pending request under a key that identifies the event that it waits for.
//! When the event occurs, remove the request and answer its client. When its deadline passes, or
//! leadership is lost, remove it with an error. In a replicated log, the key is the index *and* the
//! generation of the entry: after a change of leader, another command may be committed at the same
//! index.
//!
//! **Invariant**: `durability`: no request is acknowledged before it is committed. Each request is
//! completed once, by its own entry.
//!
//! **What your code must do**: Answer an expired or failed request with *unknown*, not *failed*: it
//! may still take effect.
//!
//! **Source**: Joshi (2023), ch. 14.

use elara_base::primitives::sorted::{SortedMap, SortedSet};
use elara_base::primitives::time::LocalTime;

/// The pending requests, by key.
#[derive(Clone, Debug)]
pub struct RequestWaitingList<K, T> {
    /// Each request, with its deadline.
    pending: SortedMap<K, (LocalTime, T)>,
    /// The keys of the same requests, earliest deadline first.
    deadlines: SortedSet<(LocalTime, K)>,
}

impl<K, T> Default for RequestWaitingList<K, T> {
    fn default() -> Self {
        Self { pending: SortedMap::new(), deadlines: SortedSet::new() }
    }
}

impl<K: Ord + Copy, T> RequestWaitingList<K, T> {
    // The pattern:
    /// Adds a request that waits for `key` until `deadline`.
    pub fn add(&mut self, key: K, deadline: LocalTime, item: T) {
        let previous = self.pending.insert(key, (deadline, item));
        assert!(previous.is_none(), "two requests never wait for the same key");
        self.deadlines.insert((deadline, key));
    }

    // The pattern:
    /// Removes and returns the request that waits for `key`, if it is still pending.
    pub fn complete(&mut self, key: K) -> Option<T> {
        let (deadline, item) = self.pending.remove(&key)?;
        self.deadlines.remove(&(deadline, key));
        Some(item)
    }

    /// Removes the next request whose deadline has passed. Call it until it returns `None`.
    pub fn expire(&mut self, now: LocalTime) -> Option<T> {
        let &(deadline, key) = self.deadlines.first()?;
        if deadline > now {
            return None;
        }
        self.complete(key)
    }

    /// Removes all requests, in the order of their keys, when leadership is lost.
    pub fn fail_all(&mut self) -> Vec<T> {
        self.deadlines.clear();
        std::mem::take(&mut self.pending).into_values().map(|(_, item)| item).collect()
    }

    /// The keys for which requests wait.
    pub fn keys(&self) -> impl Iterator<Item = &K> {
        self.pending.keys()
    }

    /// The number of pending requests.
    #[must_use]
    pub fn len(&self) -> usize {
        self.pending.len()
    }

    /// Whether there are no pending requests.
    #[must_use]
    pub fn is_empty(&self) -> bool {
        self.pending.is_empty()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn at(nanos: u64) -> LocalTime {
        LocalTime::from_nanos(nanos)
    }

    #[test]
    fn a_request_completes_once() {
        let mut list = RequestWaitingList::default();
        list.add(1, at(10), "first");
        assert_eq!(list.complete(1), Some("first"));
        assert_eq!(list.complete(1), None);
        assert_eq!(list.expire(at(99)), None);
    }

    #[test]
    fn another_entry_at_the_same_index_completes_nothing() {
        let mut list = RequestWaitingList::default();
        list.add((7, 1), at(10), "of generation 1"); // (index, generation)
        assert_eq!(list.complete((7, 2)), None);
    }

    #[test]
    fn requests_expire_in_order_of_their_deadlines() {
        let mut list = RequestWaitingList::default();
        list.add(1, at(30), 'c');
        list.add(2, at(10), 'a');
        list.add(3, at(20), 'b');

        assert_eq!(list.expire(at(20)), Some('a'));
        assert_eq!(list.expire(at(20)), Some('b'));
        assert_eq!(list.expire(at(20)), None);

        assert_eq!(list.len(), 1);
        assert_eq!(list.complete(2), None); // it has expired
    }

    #[test]
    fn losing_leadership_fails_all_requests() {
        let mut list = RequestWaitingList::default();
        list.add(2, at(10), 'b');
        list.add(1, at(20), 'a');

        assert_eq!(list.fail_all(), ['a', 'b']);
        assert!(list.is_empty());
        assert_eq!(list.expire(at(99)), None);
    }
}
