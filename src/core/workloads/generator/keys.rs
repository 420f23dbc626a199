//! Chooses the keys of transactions and logs.
//!
//! Without `writes_per_key`, the keys are fixed and equally likely. With it, they are chosen as in
//! Jepsen's tests of transactions (Kingsbury and Alvaro, VLDB 2020, section 7): each of `keys`
//! slots holds an active key, and each slot is twice as likely as the one before. The writes of a
//! key have the values 1, 2, 3 and so on. After the last one, a new key takes over the slot.
//!
//! A client draws the slots from its own stream. Only the keys in the slots are shared, so all
//! clients contend for the same keys, however long some of them have waited for an answer.

use std::cell::RefCell;
use std::rc::Rc;

use elara_base::history::Value;
use elara_base::primitives::random::Stream;
use elara_base::primitives::sorted::SortedSet;

/// The maximum number of slots. The chance of each further one would be below 1 in 2^63.
const SLOTS_MAX: u64 = 63;

/// The keys of a run. Clones share them.
#[derive(Clone, Debug)]
pub(crate) enum KeyChooser {
    /// This number of keys, which never change.
    Fixed(u64),
    /// Keys that retire.
    Retiring(Rc<RefCell<ActiveKeys>>),
}

/// The index of a slot in a [`KeyChooser`]. If the keys are fixed, it is the key itself.
#[derive(Clone, Copy, Debug)]
pub(crate) struct KeySlot(u64);

/// The key that is in a slot now.
#[derive(Debug)]
struct ActiveKey {
    key: u64,
    writes: u64,
}

#[derive(Debug)]
pub(crate) struct ActiveKeys {
    slots: Vec<ActiveKey>,
    writes_per_key: u64,
    next_key: u64,
    /// The keys that some operation has used, active or retired.
    used: SortedSet<u64>,
}

impl KeyChooser {
    pub fn new(keys: u64, writes_per_key: Option<u64>) -> Self {
        let keys = keys.max(1);
        let Some(writes_per_key) = writes_per_key else { return Self::Fixed(keys) };

        let first_keys = keys.saturating_sub(SLOTS_MAX)..keys;
        let slots = first_keys.map(|key| ActiveKey { key, writes: 0 }).collect();
        let active = ActiveKeys { slots, writes_per_key, next_key: keys, used: SortedSet::new() };
        Self::Retiring(Rc::new(RefCell::new(active)))
    }

    /// Draws a slot. `read` or `write` then gives the key in it.
    pub(crate) fn draw(&self, stream: &mut Stream) -> KeySlot {
        match self {
            Self::Fixed(keys) => KeySlot(stream.below(*keys)),
            Self::Retiring(active) => {
                // Slot n has the weight 2^n: that many numbers have the logarithm n.
                let total_weight = (1 << active.borrow().slots.len()) - 1;
                let number = 1 + stream.below(total_weight);
                KeySlot(u64::from(number.ilog2()))
            }
        }
    }

    /// The key for a read.
    pub(crate) fn read(&self, KeySlot(slot): KeySlot) -> Value {
        let Self::Retiring(active) = self else { return Value::Int(slot as i64) };
        let active = &mut *active.borrow_mut();
        let key = active.slots[slot as usize].key;
        active.used.insert(key);
        Value::Int(key as i64)
    }

    /// The key for a write, and the value to write if keys retire. Such a value is unique only for
    /// its key.
    pub(crate) fn write(&self, slot: KeySlot) -> (Value, Option<Value>) {
        let Self::Retiring(active) = self else { return (self.read(slot), None) };
        let number = active.borrow_mut().count_write(slot);
        (self.read(slot), Some(Value::Int(number as i64)))
    }

    /// The number of keys so far, active or retired. They are numbered from 0.
    pub(crate) fn count(&self) -> u64 {
        match self {
            Self::Fixed(keys) => *keys,
            Self::Retiring(active) => active.borrow().next_key,
        }
    }

    /// The key with this number, for a probe of the recovery phase. A probe does not count as a
    /// write, so the key does not retire, however often the probe is repeated.
    pub(crate) fn probe(&self, key: u64) -> Value {
        if let Self::Retiring(active) = self {
            active.borrow_mut().used.insert(key);
        }
        Value::Int(key as i64)
    }

    /// The greatest value that [`write`](Self::write) has returned, or more.
    pub(crate) fn value_max(&self) -> u64 {
        match self {
            Self::Fixed(_) => 0,
            Self::Retiring(active) => active.borrow().writes_per_key.min(u32::MAX.into()),
        }
    }

    /// The keys that operations may have used.
    pub(crate) fn used(&self) -> Vec<Value> {
        let value = |key: u64| Value::Int(key as i64);
        match self {
            Self::Fixed(keys) => (0..*keys).map(value).collect(),
            Self::Retiring(active) => active.borrow().used.iter().copied().map(value).collect(),
        }
    }
}

impl ActiveKeys {
    /// Returns the number of this write of the slot's key. A key retires only when a further write
    /// is due, so that reads can still see its last write.
    fn count_write(&mut self, KeySlot(slot): KeySlot) -> u64 {
        let active = &mut self.slots[slot as usize];
        if active.writes >= self.writes_per_key {
            *active = ActiveKey { key: self.next_key, writes: 0 };
            self.next_key += 1;
        }

        active.writes += 1;
        active.writes
    }
}

#[cfg(test)]
mod tests {
    use elara_base::primitives::random::Purpose;

    use super::*;

    fn retiring(keys: u64, writes_per_key: u64) -> KeyChooser {
        KeyChooser::new(keys, Some(writes_per_key))
    }

    #[test]
    fn a_key_retires_for_all_clients_at_the_write_after_its_last() {
        let busy = retiring(3, 2);
        let idle = busy.clone();
        let written = |key, value| (Value::Int(key), Some(Value::Int(value)));

        assert_eq!(busy.write(KeySlot(1)), written(1, 1));
        assert_eq!(busy.write(KeySlot(1)), written(1, 2));
        assert_eq!(idle.read(KeySlot(1)), Value::Int(1));

        assert_eq!(busy.write(KeySlot(1)), written(3, 1));
        assert_eq!(idle.write(KeySlot(1)), written(3, 2));
        assert_eq!(idle.read(KeySlot(2)), Value::Int(2));
        assert_eq!(busy.used(), [1, 2, 3].map(Value::Int));
    }

    #[test]
    fn each_slot_is_twice_as_likely_as_the_one_before() {
        let mut stream = Stream::new(1, Purpose::Client, 0, 0);
        let chooser = retiring(3, 16);
        let mut counts = [0_u32; 3];
        for _ in 0..7_000 {
            counts[chooser.draw(&mut stream).0 as usize] += 1;
        }

        for (count, expected) in counts.into_iter().zip([1_000, 2_000, 4_000]) {
            assert!(count.abs_diff(expected) < 150, "{counts:?}");
        }

        let many = retiring(1 << 32, 16);
        assert!(many.read(many.draw(&mut stream)) > Value::Int((1 << 32) - 20));
    }
}
