//! The visited configurations. They are stored completely, so that the verdict does not depend on
//! hashes.
//!
//! A *key* encodes the state, and the answered operations that have taken effect. Operations of
//! unknown outcome are *optional*, and those with the same input form a *pool*.

use elara_base::primitives::digest::Digest;

use crate::hash_index::HashIndex;

/// How many optional operations of each pool have taken effect: pairs of pool and count, in
/// order, without zeros.
pub(super) type UseCounts = Vec<(u32, u32)>;

/// Marks the end of a list of alternatives.
const END_OF_LIST: u32 = u32::MAX;

/// The visited keys. Each has a linked list of *alternatives*: the sets of optional operations with
/// which the search reached it.
#[derive(Clone, Debug, Default)]
pub(super) struct Memo {
    table: HashIndex,
    /// All keys, one after the other.
    words: Vec<u64>,
    entries: Vec<MemoEntry>,
    alternatives: Vec<MemoAlternative>,
}

/// A visited key.
#[derive(Clone, Debug)]
struct MemoEntry {
    /// The end of the key in [`Memo::words`]. It starts at the end of the previous key.
    key_end: usize,
    first_alternative: u32,
}

/// The optional operations with which the search reached a key.
#[derive(Clone, Debug)]
struct MemoAlternative {
    used: UseCounts,
    /// The index of the next alternative of the same key, or [`END_OF_LIST`].
    next: u32,
}

impl Memo {
    /// Records a visit. Returns false if an earlier visit with the same key used the same optional
    /// operations, or fewer. That visit had at least the same choices left, so this one adds
    /// nothing.
    pub fn enter(&mut self, key: &[u64], used: &UseCounts) -> bool {
        let mut hash = Digest::default();
        for word in key {
            hash.word(*word);
        }
        let hash = hash.value();

        let new_alternative = self.alternatives.len() as u32;
        let Some(entry) = self.table.find(hash, |entry| self.key(entry) == key) else {
            self.table.insert(hash, self.entries.len() as u32);
            self.words.extend_from_slice(key);
            self.entries
                .push(MemoEntry { key_end: self.words.len(), first_alternative: new_alternative });
            self.alternatives.push(MemoAlternative { used: used.clone(), next: END_OF_LIST });
            return true;
        };

        let first = &mut self.entries[entry as usize].first_alternative;
        let mut index = *first;
        while index != END_OF_LIST {
            let alternative = &self.alternatives[index as usize];
            if subsumes(&alternative.used, used) {
                return false;
            }
            index = alternative.next;
        }

        self.alternatives.push(MemoAlternative { used: used.clone(), next: *first });
        *first = new_alternative;
        true
    }

    fn key(&self, entry: u32) -> &[u64] {
        let entry = entry as usize;
        let start = if entry == 0 { 0 } else { self.entries[entry - 1].key_end };
        &self.words[start..self.entries[entry].key_end]
    }
}

/// Counts one more operation of this pool as having taken effect.
pub(super) fn increment(used: &mut UseCounts, pool: u32) {
    match used.binary_search_by_key(&pool, |&(pool, _)| pool) {
        Ok(index) => {
            let (_, uses) = &mut used[index];
            *uses += 1;
        }
        Err(index) => used.insert(index, (pool, 1)),
    }
}

/// Undoes `increment`. A count of zero is removed.
pub(super) fn decrement(used: &mut UseCounts, pool: u32) {
    let index = used.binary_search_by_key(&pool, |&(pool, _)| pool);
    let index = index.expect("only used operations are undone");

    let (_, uses) = &mut used[index];
    *uses -= 1;
    if *uses == 0 {
        used.remove(index);
    }
}

/// The number of operations of this pool that have taken effect.
pub(super) fn count(used: &UseCounts, pool: u32) -> usize {
    let Ok(index) = used.binary_search_by_key(&pool, |&(pool, _)| pool) else { return 0 };
    let (_, uses) = used[index];
    uses as usize
}

/// Whether the first used at most as many operations of each pool as the second.
fn subsumes(first: &UseCounts, second: &UseCounts) -> bool {
    first.iter().all(|&(pool, uses)| uses as usize <= count(second, pool))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_configuration_is_entered_once() {
        let mut memo = Memo::default();
        assert!(memo.enter(&[1, 2], &vec![]));
        assert!(!memo.enter(&[1, 2], &vec![]));
        assert!(memo.enter(&[1], &vec![]) && memo.enter(&[1, 2, 0], &vec![]));
        assert!(!memo.enter(&[1], &vec![]) && !memo.enter(&[1, 2, 0], &vec![]));
    }

    #[test]
    fn a_configuration_is_entered_again_only_with_fewer_operations_of_a_pool() {
        let mut memo = Memo::default();
        assert!(memo.enter(&[1], &vec![(3, 2)]));
        assert!(!memo.enter(&[1], &vec![(3, 2), (5, 1)]));
        assert!(memo.enter(&[1], &vec![(3, 1), (5, 1)]));
        assert!(!memo.enter(&[1], &vec![(3, 1), (5, 4)]));
        assert!(memo.enter(&[1], &vec![(5, 9)]));
    }

    #[test]
    fn unused_operations_are_not_counted() {
        let mut used = UseCounts::new();
        increment(&mut used, 4);
        increment(&mut used, 2);
        increment(&mut used, 4);
        assert_eq!(used, [(2, 1), (4, 2)]);

        decrement(&mut used, 2);
        assert_eq!((used.len(), count(&used, 4), count(&used, 2)), (1, 2, 0));
    }
}
