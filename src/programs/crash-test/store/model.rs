//! The batches of a workload, the content that a store has after each, and the words for any other
//! content.
//!
//! A value is a function of its batch and its key. So the model holds no values, and a check makes
//! only those that it compares.

use std::collections::BTreeMap;
use std::hash::Hash;
use std::ops::RangeInclusive;

use elara_base::primitives::digest::Digest;
use elara_base::primitives::random::scaled;
use elara_base::words::count_of;

use super::{StoreEntries, StoreWorkload};

/// The size of the smallest value, unless the workload has only smaller ones. It tells the values
/// of all batches apart.
const VALUE_BYTES_MIN: usize = 16;

/// The number of bytes of a key that a message shows.
const SHOWN_BYTES_MAX: usize = 40;

/// The batch whose value a key has; `None` if the key is absent.
type Version = Option<usize>;

/// The states of a store under a workload.
pub(super) struct Model {
    workload: StoreWorkload,
    /// The keys that each batch changes. There is no batch 0.
    changed: Vec<Vec<usize>>,
    /// The version of each key after each batch; first that of the empty store.
    states: Vec<Vec<Version>>,
}

fn name(key: usize) -> String {
    format!("key-{key:02}")
}

/// A key that a store has returned, which may be any bytes.
pub(super) fn shown(key: &[u8]) -> String {
    let cut = if key.len() > SHOWN_BYTES_MAX { "..." } else { "" };
    format!("{}{cut}", key[..key.len().min(SHOWN_BYTES_MAX)].escape_ascii())
}

/// Random words. A `Stream` is too slow where its cipher is not optimised, as in most tests.
fn random_words(seed: u64, batch: usize, key: usize) -> impl FnMut() -> u64 {
    let mut digest = Digest::default();
    (seed, batch, key).hash(&mut digest);
    move || {
        digest.word(1);
        digest.value()
    }
}

fn below(word: u64, bound: usize) -> usize {
    scaled(word, bound as u64) as usize
}

impl Model {
    pub fn new(workload: StoreWorkload) -> Self {
        let mut word = random_words(workload.seed, 0, 0);
        let mut state = vec![None; workload.keys];
        let mut changed = vec![Vec::new()];
        let mut states = vec![state.clone()];

        for batch in 1..=workload.batches {
            let mut others: Vec<usize> = (0..workload.keys).collect();
            let mut keys = Vec::new();
            for _ in 0..workload.batch_size {
                let key = others.swap_remove(below(word(), others.len()));
                // Only a key with a value is deleted, so that each change can be seen.
                let deletes = state[key].is_some() && below(word(), 4) == 0;
                state[key] = (!deletes).then_some(batch);
                keys.push(key);
            }
            changed.push(keys);
            states.push(state.clone());
        }
        Self { workload, changed, states }
    }

    pub fn keys(&self) -> impl Iterator<Item = Vec<u8>> {
        (0..self.workload.keys).map(|key| name(key).into_bytes())
    }

    /// The keys that the batch with this number, from 1, writes, and their values.
    pub fn puts(&self, batch: usize) -> StoreEntries {
        let keys = self.changed[batch].iter().filter(|key| self.states[batch][**key].is_some());
        keys.map(|&key| (name(key).into_bytes(), self.value(batch, key))).collect()
    }

    /// The keys that it deletes.
    pub fn deletes(&self, batch: usize) -> Vec<Vec<u8>> {
        let keys = self.changed[batch].iter().filter(|key| self.states[batch][**key].is_none());
        keys.map(|&key| name(key).into_bytes()).collect()
    }

    fn value(&self, batch: usize, key: usize) -> Vec<u8> {
        let (length, mut word) = self.value_source(batch, key);
        let mut value = Vec::with_capacity(length + 8);
        while value.len() < length {
            value.extend_from_slice(&word().to_le_bytes());
        }
        value.truncate(length);
        value
    }

    /// The length of a value, and its words.
    fn value_source(&self, batch: usize, key: usize) -> (usize, impl FnMut() -> u64) {
        let mut word = random_words(self.workload.seed, batch, key);
        let most = self.workload.value_bytes_max;
        let least = VALUE_BYTES_MIN.min(most);
        (least + below(word(), most - least + 1), word)
    }

    /// Checks that `content` is the state after a batch that a store may have when this many
    /// batches were acknowledged.
    pub fn check(
        &self,
        content: &BTreeMap<Vec<u8>, Vec<u8>>,
        acknowledged: usize,
    ) -> Result<(), String> {
        let begun = self.workload.batches.min(acknowledged + 1);
        let oldest_allowed = if self.workload.is_durable { acknowledged } else { 0 };
        let allowed = oldest_allowed..=begun;
        let found = self.versions(content, begun)?;

        if self.states[allowed.clone()].contains(&found) {
            return Ok(());
        }

        let problem = self
            .describe_loss(&found, &allowed)
            .or_else(|| self.describe_partial_batch(&found, &allowed));
        Err(problem.unwrap_or_else(|| self.describe_reordering(&found, begun)))
    }

    /// Finds the batch that wrote each value, among the first `begun` batches.
    fn versions(
        &self,
        content: &BTreeMap<Vec<u8>, Vec<u8>>,
        begun: usize,
    ) -> Result<Vec<Version>, String> {
        let keys: BTreeMap<Vec<u8>, usize> = self.keys().zip(0..).collect();
        let mut found = vec![None; keys.len()];

        for (bytes, value) in content {
            let Some(&key) = keys.get(bytes) else {
                return Err(format!(
                    "the store has the key \"{}\", which no batch wrote",
                    shown(bytes)
                ));
            };

            // Comparing the lengths first saves generating most values.
            let has_written = |&batch: &usize| {
                let (length, _) = self.value_source(batch, key);
                self.states[batch][key] == Some(batch)
                    && length == value.len()
                    && self.value(batch, key) == *value
            };
            let Some(batch) = (1..=begun).rfind(has_written) else {
                let size = count_of(value.len() as u64, "byte");
                return Err(format!(
                    "{} has a value of {size} that no batch wrote to it",
                    name(key)
                ));
            };
            found[key] = Some(batch);
        }
        Ok(found)
    }

    /// Describes the content if the store or one key is older than an acknowledged batch.
    fn describe_loss(&self, found: &[Version], allowed: &RangeInclusive<usize>) -> Option<String> {
        let acknowledged = *allowed.start();
        if let Some(batch) = self.states[..acknowledged].iter().rposition(|state| state == found) {
            let state = match batch {
                0 => "empty".to_owned(),
                _ => format!("as it was after batch {batch}"),
            };
            return Some(format!(
                "batch {acknowledged} was acknowledged, but the store is {state}"
            ));
        }

        let is_old =
            |key: &usize| allowed.clone().all(|batch| self.states[batch][*key] != found[*key]);
        let key = (0..found.len()).find(is_old)?;
        let batch = self.last_change(key, acknowledged)?;
        let change = self.change_verb(batch, key);
        let state = version_clause(found[key]);
        Some(format!(
            "batch {batch} {change} {} and was acknowledged, but that key {state}",
            name(key)
        ))
    }

    /// Describes the content if one batch is there in part, and all else is right.
    fn describe_partial_batch(
        &self,
        found: &[Version],
        allowed: &RangeInclusive<usize>,
    ) -> Option<String> {
        let is_between = |&batch: &usize| {
            let before = &self.states[batch - 1];
            let after = &self.states[batch];
            (0..found.len()).all(|key| found[key] == before[key] || found[key] == after[key])
        };
        let batch = (allowed.start() + 1..=*allowed.end()).rfind(is_between)?;

        let is_done = |key: &&usize| self.states[batch][**key] == found[**key];
        let done = *self.changed[batch].iter().find(is_done)?;
        let undone = *self.changed[batch].iter().find(|key| !is_done(key))?;
        Some(format!(
            "the store has half of batch {batch}: {} {}, but {}, which it {}, {}",
            name(done),
            if found[done].is_some() { "has its new value" } else { "is deleted" },
            name(undone),
            self.change_verb(batch, undone),
            version_clause(found[undone]),
        ))
    }

    /// Describes content that has a later batch, at least in part, but lacks an earlier one.
    fn describe_reordering(&self, found: &[Version], begun: usize) -> String {
        let newest = (0..found.len()).max_by_key(|key| found[*key]).expect("there are keys");
        let batch = found[newest].unwrap_or(0);
        let is_old =
            |key: &usize| (batch..=begun).all(|later| self.states[later][*key] != found[*key]);
        let old = (0..found.len()).find(is_old);

        match old.and_then(|key| Some((key, self.last_change(key, batch)?))) {
            Some((key, earlier)) => format!(
                "batches have survived out of order: {} has the value of batch {batch}, but {}, \
                 which batch {earlier} {}, {}",
                name(newest),
                name(key),
                self.change_verb(earlier, key),
                version_clause(found[key]),
            ),
            None => format!(
                "batches have survived out of order: the newest value is of batch {batch}, but \
                 keys are missing that only later batches deleted"
            ),
        }
    }

    /// The last batch up to `batch` that has changed a key.
    fn last_change(&self, key: usize, batch: usize) -> Option<usize> {
        self.changed[..=batch].iter().rposition(|keys| keys.contains(&key))
    }

    fn change_verb(&self, batch: usize, key: usize) -> &'static str {
        if self.states[batch][key].is_some() { "wrote" } else { "deleted" }
    }
}

fn version_clause(version: Version) -> String {
    version
        .map_or_else(|| "is missing".to_owned(), |batch| format!("has the value of batch {batch}"))
}

#[cfg(test)]
mod tests {
    use super::*;

    /// The verdict on a store that has applied some changes. Each entry of `applied` is the number
    /// of a batch, and the count of its changes that were applied.
    fn verdict(workload: StoreWorkload, applied: &[(usize, usize)], acknowledged: usize) -> String {
        let model = Model::new(workload);
        let mut content = BTreeMap::new();
        for &(batch, count) in applied {
            for &key in &model.changed[batch][..count] {
                let name = name(key).into_bytes();
                content.remove(&name);
                if model.states[batch][key].is_some() {
                    content.insert(name, model.value(batch, key));
                }
            }
        }

        model.check(&content, acknowledged).err().unwrap_or_else(|| "ok".to_owned())
    }

    #[test]
    fn a_durable_store_has_the_acknowledged_batches_and_perhaps_the_next() {
        let of =
            |applied: &[_], acknowledged| verdict(StoreWorkload::default(), applied, acknowledged);

        assert_eq!(of(&[], 0), "ok");
        assert_eq!(of(&[(1, 4), (2, 4)], 1), "ok");
        assert_eq!(of(&[(1, 4), (2, 4)], 2), "ok");
        assert_eq!(of(&[], 2), "batch 2 was acknowledged, but the store is empty");
        assert_eq!(
            of(&[(1, 4)], 2),
            "batch 2 was acknowledged, but the store is as it was after batch 1"
        );
        assert_eq!(
            of(&[(1, 4), (2, 2)], 1),
            "the store has half of batch 2: key-00 is deleted, but key-01, which it wrote, has the \
             value of batch 1"
        );
        assert_eq!(
            of(&[(1, 4), (2, 2)], 2),
            "batch 2 wrote key-01 and was acknowledged, but that key has the value of batch 1"
        );
        assert_ne!(of(&[(1, 4), (2, 4)], 0), "ok");
    }

    #[test]
    fn a_store_without_durability_may_lose_whole_batches_from_the_end() {
        let workload = StoreWorkload { is_durable: false, ..StoreWorkload::default() };
        assert_eq!(verdict(workload, &[(1, 4)], 9), "ok");
        assert!(verdict(workload, &[(1, 4), (2, 1)], 9).contains("half of batch 2"));
        assert_eq!(
            verdict(workload, &[(1, 4), (3, 4)], 9),
            "batches have survived out of order: key-11 has the value of batch 3, but key-00, \
             which batch 2 deleted, has the value of batch 1"
        );
    }

    #[test]
    fn foreign_keys_and_damaged_values_are_named() {
        let model = Model::new(StoreWorkload::default());
        let (key, mut value) = model.puts(1).swap_remove(0);
        value[9] ^= 1;

        let damaged = model.check(&[(key, value)].into(), 0).unwrap_err();
        assert!(damaged.ends_with("bytes that no batch wrote to it"), "{damaged}");

        let foreign = model.check(&[(vec![0], Vec::new())].into(), 0).unwrap_err();
        assert_eq!(foreign, r#"the store has the key "\x00", which no batch wrote"#);
    }
}
