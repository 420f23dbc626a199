//! A map that evicts its oldest keys, which bounds the memory of checkers in long runs.
//!
//! Checkers may miss violations of evicted entries, but must not invent any: code that relies on
//! the *absence* of a key must check [`Recent::has_evicted`] first.

use std::collections::VecDeque;

use elara_base::primitives::sorted::SortedMap;

/// The maximum number of entries in a checker's map or queue. The unit tests of eviction have to
/// fill one, so theirs are smaller.
pub const CAPACITY: usize = if cfg!(test) { 1 << 12 } else { 1 << 16 };

/// A map of the [`CAPACITY`] keys that were inserted last.
#[derive(Debug)]
pub struct Recent<K, V> {
    items: SortedMap<K, V>,
    insertion_order: VecDeque<K>,
    has_evicted: bool,
}

impl<K, V> Default for Recent<K, V> {
    fn default() -> Self {
        Self { items: SortedMap::new(), insertion_order: VecDeque::new(), has_evicted: false }
    }
}

impl<K: Ord + Copy, V> Recent<K, V> {
    /// The value of a key, inserted if it is missing.
    pub fn or_insert_with(&mut self, key: K, value: impl FnOnce() -> V) -> &mut V {
        if self.insertion_order.len() >= CAPACITY
            && !self.items.contains_key(&key)
            && let Some(oldest_key) = self.insertion_order.pop_front()
        {
            self.items.remove(&oldest_key);
            self.has_evicted = true;
        }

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

    /// All entries, in the order of the keys.
    pub fn iter(&self) -> impl Iterator<Item = (&K, &V)> {
        self.items.iter()
    }

    /// Whether it has no entry.
    #[must_use]
    pub fn is_empty(&self) -> bool {
        self.items.is_empty()
    }

    /// Whether any key has been evicted.
    #[must_use]
    pub const fn has_evicted(&self) -> bool {
        self.has_evicted
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_oldest_key_is_evicted_when_the_map_is_full() {
        let mut recent = Recent::default();
        assert!(recent.is_empty());
        for key in 0..CAPACITY {
            *recent.entry(key) = 1;
        }

        *recent.entry(0) += 1;
        assert_eq!((recent.get(&0), recent.has_evicted()), (Some(&2), false));

        assert_eq!(*recent.or_insert_with(CAPACITY, || 7), 7);
        assert_eq!((recent.get(&0), recent.get(&1), recent.has_evicted()), (None, Some(&1), true));
        assert_eq!(recent.iter().next(), Some((&1, &1)));
        assert_eq!(recent.iter().count(), CAPACITY);
    }
}
