//! A map whose old entries give way to summaries, so that checkers need little memory in long runs.
//!
//! No verdict may depend on the length of a run. So a checker evicts an entry only if it keeps
//! enough to judge later claims, and loses nothing but evidence. If it cannot, a claim that needs
//! the evicted entry makes its verdict *unknown*. Small entries belong in a plain map.

use std::collections::VecDeque;

use elara_base::primitives::sorted::SortedMap;

/// The number of entries that a checker's map or queue keeps in full. The unit tests of eviction
/// have to fill one, so theirs are smaller.
pub const CAPACITY: usize = if cfg!(test) { 1 << 12 } else { 1 << 16 };

/// A map that knows which entries are older than the last [`CAPACITY`].
#[derive(Debug)]
pub struct Recent<K, V> {
    items: SortedMap<K, V>,
    insertion_order: VecDeque<K>,
}

impl<K, V> Default for Recent<K, V> {
    fn default() -> Self {
        Self { items: SortedMap::new(), insertion_order: VecDeque::new() }
    }
}

impl<K: Ord + Copy, V> Recent<K, V> {
    /// Offers the oldest entry to `summarize` if the map is full. If that returns true, the entry
    /// is evicted. Otherwise it stays for good.
    pub fn make_room(&mut self, summarize: impl FnOnce(K, &V) -> bool) {
        if self.insertion_order.len() >= CAPACITY
            && let Some(oldest) = self.insertion_order.pop_front()
            && summarize(oldest, &self.items[&oldest])
        {
            self.items.remove(&oldest);
        }
    }

    /// The value of a key, inserted if it is missing.
    pub fn or_insert_with(&mut self, key: K, value: impl FnOnce() -> V) -> &mut V {
        self.items.entry(key).or_insert_with(|| {
            self.insertion_order.push_back(key);
            value()
        })
    }

    /// The value of a key, inserted as the default if it is missing.
    pub fn entry(&mut self, key: K) -> &mut V
    where
        V: Default,
    {
        self.or_insert_with(key, V::default)
    }

    /// The value of a key, unless it is missing or was evicted.
    pub fn get(&self, key: &K) -> Option<&V> {
        self.items.get(key)
    }

    /// Like [`get`](Self::get), to change the value.
    pub fn get_mut(&mut self, key: &K) -> Option<&mut V> {
        self.items.get_mut(key)
    }

    /// All entries, in the order of the keys.
    pub fn iter(&self) -> impl Iterator<Item = (&K, &V)> {
        self.items.iter()
    }

    /// Whether it has no entry.
    #[must_use]
    pub fn is_empty(&self) -> bool {
        self.items.is_empty()
    }
}

/// A set of ids, for the summary of an evicted entry. Ids below 64 need no allocation.
#[derive(Debug, Default)]
pub struct IdSet {
    /// One bit for each id below 64.
    small: u64,
    large: Box<[u64]>,
}

impl IdSet {
    /// Adds an id.
    pub fn insert(&mut self, id: u64) {
        if id < 64 {
            self.small |= 1 << id;
        } else if !self.contains(id) {
            self.large = self.large.iter().copied().chain([id]).collect();
        }
    }

    /// Whether this id was added.
    #[must_use]
    pub fn contains(&self, id: u64) -> bool {
        if id < 64 { self.small & (1 << id) != 0 } else { self.large.contains(&id) }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn each_old_entry_is_offered_once_and_evicted_only_if_it_is_summarized() {
        let mut recent: Recent<usize, ()> = Recent::default();
        let mut offered = Vec::new();
        for key in 0..CAPACITY + 3 {
            recent.make_room(|old, ()| {
                offered.push(old);
                old != 1
            });
            recent.entry(key);
        }

        assert_eq!(offered, [0, 1, 2]);
        assert_eq!([0, 1, 2, 3].map(|key| recent.get(&key).is_some()), [false, true, false, true]);
        assert_eq!(recent.iter().count(), CAPACITY + 1);
    }
}
