//! Interns values: ids count up in the order of first appearance. An analysis looks up the writers
//! of elements millions of times; ids make that an array access. They depend only on the order of
//! the history, never on hashes.

use std::hash::Hash;

use elara_base::history::Value;
use elara_base::primitives::digest::Digest;

use elara_checkers::hash_index::HashIndex;

/// Equal values in different scopes (keys, for example) get different ids.
#[derive(Debug, Default)]
pub(super) struct Interner<'a> {
    /// The scope and the value of each id.
    entries: Vec<(u32, &'a Value)>,
    index: HashIndex,
}

impl<'a> Interner<'a> {
    pub fn len(&self) -> usize {
        self.entries.len()
    }

    pub fn value(&self, id: u32) -> &'a Value {
        let (_, value) = self.entries[id as usize];
        value
    }

    pub fn scope(&self, id: u32) -> u32 {
        let (scope, _) = self.entries[id as usize];
        scope
    }

    pub fn intern(&mut self, scope: u32, value: &'a Value) -> u32 {
        self.find(scope, value).unwrap_or_else(|| {
            let id = u32::try_from(self.entries.len()).expect("fewer than 2^32 values");
            self.index.insert(hash(scope, value), id);
            self.entries.push((scope, value));
            id
        })
    }

    pub fn find(&self, scope: u32, value: &Value) -> Option<u32> {
        let is_same = |id: u32| self.entries[id as usize] == (scope, value);
        self.index.find(hash(scope, value), is_same)
    }
}

fn hash(scope: u32, value: &Value) -> u64 {
    let mut digest = Digest::default();
    digest.word(u64::from(scope));
    match value {
        // Most keys and elements are numbers.
        Value::Int(number) => digest.word(*number as u64),
        _ => value.hash(&mut digest),
    }
    digest.value()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn numbers_are_given_in_order_and_found_again() {
        let values: Vec<Value> = (0..1_000).map(Value::Int).collect();
        let mut interner = Interner::default();
        assert_eq!(interner.find(0, &values[0]), None);

        for (id, value) in values.iter().enumerate() {
            assert_eq!(interner.intern(7, value), id as u32);
        }

        assert_eq!(interner.intern(7, &values[500]), 500);
        assert_eq!(interner.len(), 1_000);
        assert_eq!(interner.find(7, &values[999]), Some(999));
        assert_eq!((interner.value(3), interner.scope(3)), (&Value::Int(3), 7));
    }

    #[test]
    fn scopes_and_types_of_values_are_separate() {
        let values = [Value::Int(1), Value::from("1"), Value::list([Value::Int(1)]), Value::Nil];
        let mut interner = Interner::default();
        for (id, value) in values.iter().enumerate() {
            assert_eq!(interner.intern(0, value), id as u32);
        }

        assert_eq!(interner.find(1, &values[0]), None);
        assert_eq!(interner.intern(1, &values[0]), 4);
        assert_eq!(interner.find(0, &values[0]), Some(0));
    }
}
