//! A slab: stores values under small stable keys and reuses their slots. A steady state allocates nothing, and the event queue
//! moves keys instead of messages.

/// A collection that hands out a key for each value.
#[derive(Clone, Debug)]
pub struct Slab<T> {
    slots: Vec<Option<T>>,
    free: Vec<u32>,
}

impl<T> Default for Slab<T> {
    fn default() -> Self {
        Self { slots: Vec::new(), free: Vec::new() }
    }
}

impl<T> Slab<T> {
    /// How many values it stores.
    #[must_use]
    pub const fn len(&self) -> usize {
        self.slots.len() - self.free.len()
    }

    /// Whether it stores no value.
    #[must_use]
    pub const fn is_empty(&self) -> bool {
        self.len() == 0
    }

    /// Stores a value; returns its key, which is valid until the value is removed.
    ///
    /// # Panics
    /// If it already stores 2^32 values.
    #[inline]
    pub fn insert(&mut self, value: T) -> u32 {
        if let Some(key) = self.free.pop() {
            self.slots[key as usize] = Some(value);
            return key;
        }
        let key = u32::try_from(self.slots.len()).expect("fewer than 2^32 values at a time");
        self.slots.push(Some(value));
        key
    }

    /// The value of this key.
    ///
    /// # Panics
    /// If the key is not in use.
    #[must_use]
    #[inline]
    pub fn get(&self, key: u32) -> &T {
        self.slots[key as usize].as_ref().expect("a key is valid until its value is removed")
    }

    /// All stored values.
    #[must_use]
    pub fn into_values(self) -> Vec<T> {
        self.slots.into_iter().flatten().collect()
    }

    /// Removes the value of this key.
    ///
    /// # Panics
    /// If the key is not in use.
    #[inline]
    pub fn remove(&mut self, key: u32) -> T {
        let value =
            self.slots[key as usize].take().expect("a key is valid until its value is removed");
        self.free.push(key);
        value
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn slots_are_reused() {
        let mut slab = Slab::default();
        let (first, second) = (slab.insert("a"), slab.insert("b"));
        assert_eq!(slab.remove(first), "a");
        assert_eq!(slab.insert("c"), first);
        assert_eq!((slab.len(), *slab.get(second)), (2, "b"));
    }
}
