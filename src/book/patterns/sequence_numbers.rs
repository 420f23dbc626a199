//! Sequence Numbers: order all versions of a key, so that a reader finds the right one.
//!
//! **Problem**: A store that never overwrites data in place has several versions of a key, in
//! memory and in several files. The newest file does not always have the newest version, because a
//! merge (compaction) copies old versions into new files.
//!
//! **Rule**: Give each change the next sequence number. A deletion is a version too (a
//! *tombstone*). A snapshot is only a sequence number: its reader sees, for each key, the version
//! with the highest number that is not above the snapshot.
//!
//! **Invariant**: `linearizability`: a read returns the last write before it, and a deleted key
//! stays deleted.
//!
//! **What your code must do**: Use the index in the write-ahead log as the sequence number, so that
//! recovery assigns the same one. Search memory first, then the files of level 0 from newest to
//! oldest, then the merged files level by level. In this order, the versions of a key only get
//! older, so the first version found is the newest. Keep old versions while a snapshot needs them
//! (`tombstone_retention`).
//!
//! **Source**: Reed, *Naming and Synchronization in a Decentralized Computer System*, 1978
//! (versions with times); O'Neil et al., *The Log-Structured Merge-Tree*, Acta Informatica
//! 33, 1996. `LevelDB` and `RocksDB` call it sequence number too.

use std::cmp::Reverse;
use std::ops::Bound;

use elara_base::primitives::ids::LogIndex;
use elara_base::primitives::sorted::SortedMap;

/// One version of a key.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct KeyVersion<'a> {
    /// The key.
    pub key: &'a [u8],
    /// The sequence number: the change's index in the log.
    pub sequence: LogIndex,
    /// The value; `None` is a tombstone.
    pub value: Option<&'a [u8]>,
}

impl<'a> KeyVersion<'a> {
    /// The sort key: by key, then newest version first.
    #[must_use]
    pub const fn position(&self) -> (&'a [u8], Reverse<LogIndex>) {
        (self.key, Reverse(self.sequence))
    }
}

/// `None` is a tombstone.
type StoredValue = Option<Box<[u8]>>;

/// The bytes that [`Memtable::bytes`] counts for each version, besides its key and value.
const VERSION_OVERHEAD_BYTES: usize = 16;

/// The memtable: the newest versions, sorted in memory, until they are flushed to a file together.
#[derive(Clone, Debug, Default)]
pub struct Memtable {
    /// The versions of each key, oldest first.
    keys: SortedMap<Box<[u8]>, Vec<(LogIndex, StoredValue)>>,
    bytes: usize,
    newest: LogIndex,
}

impl Memtable {
    /// Adds a version.
    ///
    /// # Panics
    /// If its sequence number is lower than the last one.
    pub fn insert(&mut self, version: KeyVersion<'_>) {
        let KeyVersion { key, sequence, value } = version;
        assert!(sequence >= self.newest, "changes are inserted in order");

        self.newest = sequence;
        self.bytes += key.len() + value.map_or(0, <[u8]>::len) + VERSION_OVERHEAD_BYTES;

        let entry = (sequence, value.map(Box::from));
        match self.keys.get_mut(key) {
            Some(versions) => versions.push(entry),
            None => {
                self.keys.insert(Box::from(key), vec![entry]);
            }
        }
    }

    // The pattern:
    /// The version that `snapshot` sees; `None` if the memtable has none, though a file may have
    /// one.
    #[must_use]
    pub fn get(&self, key: &[u8], snapshot: LogIndex) -> Option<KeyVersion<'_>> {
        let (key, versions) = self.keys.get_key_value(key)?;
        let (sequence, value) = versions.iter().rfind(|(sequence, _)| *sequence <= snapshot)?;
        Some(KeyVersion { key, sequence: *sequence, value: value.as_deref() })
    }

    /// All versions of `key` and of the keys after it: by key, then newest version first.
    pub fn versions_from(&self, key: &[u8]) -> impl Iterator<Item = KeyVersion<'_>> {
        let keys = self.keys.range::<[u8]>((Bound::Included(key), Bound::Unbounded));
        keys.flat_map(|(key, versions)| {
            versions.iter().rev().map(|(sequence, value)| KeyVersion {
                key,
                sequence: *sequence,
                value: value.as_deref(),
            })
        })
    }

    /// The approximate size of the versions, in bytes.
    #[must_use]
    pub const fn bytes(&self) -> usize {
        self.bytes
    }

    /// The sequence number of the last change; 0 if there is none.
    #[must_use]
    pub const fn newest(&self) -> LogIndex {
        self.newest
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn version<'a>(key: &'a str, sequence: u64, value: Option<&'a str>) -> KeyVersion<'a> {
        let value = value.map(str::as_bytes);
        KeyVersion { key: key.as_bytes(), sequence: LogIndex(sequence), value }
    }

    fn table() -> Memtable {
        let mut table = Memtable::default();
        table.insert(version("b", 1, Some("old")));
        table.insert(version("a", 2, Some("other")));
        table.insert(version("b", 4, Some("new")));
        table.insert(version("b", 7, None));
        table
    }

    #[test]
    fn a_reader_sees_the_newest_version_of_its_snapshot() {
        let table = table();
        let seen = |snapshot| table.get(b"b", LogIndex(snapshot)).map(|version| version.value);
        assert_eq!(seen(0), None);
        assert_eq!(seen(3), Some(Some(&b"old"[..])));
        assert_eq!(seen(4), Some(Some(&b"new"[..])));
        assert_eq!(seen(9), Some(None), "a tombstone ends the search");
    }

    #[test]
    fn versions_are_sorted_by_key_then_newest_first() {
        let table = table();
        let order: Vec<_> =
            table.versions_from(b"").map(|version| (version.key, version.sequence.0)).collect();
        assert_eq!(order, [(&b"a"[..], 2), (b"b", 7), (b"b", 4), (b"b", 1)]);
        assert!(table.versions_from(b"").is_sorted_by_key(|version| version.position()));
        assert_eq!(table.versions_from(b"aa").count(), 3);
    }
}
