//! A deterministic hash table from hashes to item ids; the caller stores the items. It uses open
//! addressing with linear probing, and one word per entry. The search for legal orders spends most
//! of its time here.

const EMPTY: u64 = 0;

/// Item ids by hash. The caller distinguishes items with the same hash.
#[derive(Clone, Debug)]
pub struct HashIndex {
    /// Each slot holds the upper 32 bits of the hash, then `id + 1`. The length is a power of two.
    slots: Vec<u64>,
    len: usize,
}

impl Default for HashIndex {
    fn default() -> Self {
        Self { slots: vec![EMPTY; 16], len: 0 }
    }
}

impl HashIndex {
    /// The id of the item with this hash for which `is_item` holds.
    pub fn find(&self, hash: u64, mut is_item: impl FnMut(u32) -> bool) -> Option<u32> {
        let mut slot_index = self.home_slot(hash);
        loop {
            let slot = self.slots[slot_index];
            if slot == EMPTY {
                return None;
            }

            // The lower half of a slot is `id + 1`, and the upper half is that of the hash.
            let id = slot as u32 - 1;
            if slot >> 32 == hash >> 32 && is_item(id) {
                return Some(id);
            }
            slot_index = (slot_index + 1) & (self.slots.len() - 1);
        }
    }

    /// Adds the id of an item that `find` has not found.
    pub fn insert(&mut self, hash: u64, id: u32) {
        assert!(id < u32::MAX, "a table holds at most 2^32 - 1 items");

        // Keep a quarter of the slots free, so that probing ends soon.
        if (self.len + 1) * 4 > self.slots.len() * 3 {
            let grown = vec![EMPTY; self.slots.len() * 2];
            for slot in std::mem::replace(&mut self.slots, grown) {
                if slot != EMPTY {
                    self.insert_slot(slot);
                }
            }
        }

        self.insert_slot((hash >> 32) << 32 | u64::from(id + 1));
        self.len += 1;
    }

    /// Stores a packed entry in the first free slot from its home slot on. The entry's upper half
    /// is that of its hash, so it stands in for the hash.
    fn insert_slot(&mut self, slot: u64) {
        let mut slot_index = self.home_slot(slot);
        while self.slots[slot_index] != EMPTY {
            slot_index = (slot_index + 1) & (self.slots.len() - 1);
        }
        self.slots[slot_index] = slot;
    }

    /// The slot at which probing starts. Only the upper 32 bits count, because a resize has only
    /// those.
    fn home_slot(&self, hash: u64) -> usize {
        (hash >> 32) as usize & (self.slots.len() - 1)
    }
}

#[cfg(test)]
mod tests {
    use elara_base::primitives::digest::Digest;

    use super::*;

    #[test]
    fn inserted_ids_are_found() {
        let mut table = HashIndex::default();
        for id in 0..10_000_u32 {
            assert_eq!(table.find(Digest::of(&id), |found| found == id), None);
            table.insert(Digest::of(&id), id);
        }
        for id in 0..10_000_u32 {
            assert_eq!(table.find(Digest::of(&id), |found| found == id), Some(id));
        }
    }

    #[test]
    fn items_with_the_same_hash_are_distinguished() {
        let mut table = HashIndex::default();
        for id in 0..100 {
            table.insert(7 << 32, id);
        }
        assert_eq!(table.find(7 << 32, |found| found == 99), Some(99));
        assert_eq!(table.find(7 << 32, |found| found == 100), None);
        assert_eq!(table.find(8 << 32, |_| true), None, "the hashes are compared first");
    }

    #[test]
    fn a_quarter_of_the_slots_stays_free() {
        let mut table = HashIndex::default();
        for (len, slots) in (1..=24).zip([[16; 12], [32; 12]].concat()) {
            table.insert(Digest::of(&len), len);
            assert_eq!(table.slots.len(), slots, "{len} entries");
        }
        table.insert(Digest::of(&25), 25);
        assert_eq!(table.slots.len(), 64);
    }
}
