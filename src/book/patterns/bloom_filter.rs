//! Bloom Filter: skips files that do not have a key, without reading them.
//!
//! **Problem**: A key may be in any of many sorted files, and most of them do not have it. Reading
//! a block of each file only to find nothing makes reads slow, above all reads of keys that do not
//! exist.
//!
//! **Rule**: Keep a small bit array in memory for each file. To add a key, hash it, and set a few
//! bits at positions that follow from the hash. To look up a key, test the same bits. If one of
//! them is 0, the file does not have the key: skip the file. If all are 1, the file may have the
//! key: read it. With 10 bits per key and 7 positions, 1 % of the absent keys are false positives.
//!
//! **Invariant**: `bounded-resources`: a read touches few files. `linearizability`: there are no
//! false negatives, which would hide writes.
//!
//! **What your code must do**: Never change the hash function, because the filters are stored with
//! their files. Add every key of the file, including deleted keys (tombstones).
//!
//! **Source**: Bloom, *Space/Time Trade-offs in Hash Coding with Allowable Errors*, CACM
//! 13(7), 1970. Two hashes instead of many: Kirsch and Mitzenmacher, *Less Hashing, Same
//! Performance*, ESA 2006.

use std::hash::Hasher;

use elara_base::primitives::digest::Digest;

const BITS_PER_KEY: usize = 10;
/// The number of bits that each key sets.
const PROBES: u64 = 7;
/// The size of the smallest filter.
const BYTES_MIN: usize = 8;

/// The hash of a key. A read computes it once, for the filters of all files.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct KeyHash(u64);

impl KeyHash {
    /// Hashes a key.
    #[must_use]
    pub fn of(key: &[u8]) -> Self {
        let mut digest = Digest::default();
        digest.write(key);
        Self(digest.value())
    }

    /// Double hashing: probe `n` is at `first + n * step`.
    fn bit_positions(self, bit_count: u64) -> impl Iterator<Item = usize> {
        let first = self.0;
        // The second hash is the first with its halves swapped, and is never 0.
        let step = self.0.rotate_left(32) | 1;
        (0..PROBES).map(move |n| (first.wrapping_add(n.wrapping_mul(step)) % bit_count) as usize)
    }
}

/// The filter of one file.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct BloomFilter {
    bits: Vec<u8>,
}

impl BloomFilter {
    // The pattern:
    /// The filter of a file with these keys.
    #[must_use]
    pub fn from_keys(keys: &[KeyHash]) -> Self {
        let byte_count = (keys.len() * BITS_PER_KEY).div_ceil(8).max(BYTES_MIN);
        let mut bits = vec![0; byte_count];
        let bit_count = 8 * bits.len() as u64;

        for key in keys {
            for position in key.bit_positions(bit_count) {
                bits[position / 8] |= 1 << (position % 8);
            }
        }
        Self { bits }
    }

    /// Restores a filter from [`as_bytes`](Self::as_bytes); `None` if `bits` is empty.
    #[must_use]
    pub fn from_bytes(bits: &[u8]) -> Option<Self> {
        if bits.is_empty() {
            return None;
        }
        Some(Self { bits: bits.to_vec() })
    }

    /// The filter's bits, to store them.
    #[must_use]
    pub fn as_bytes(&self) -> &[u8] {
        &self.bits
    }

    // The pattern:
    /// Whether the file may have the key. `false` is certain.
    #[must_use]
    pub fn may_contain(&self, key: KeyHash) -> bool {
        let bit_count = 8 * self.bits.len() as u64;
        let is_set = |position: usize| self.bits[position / 8] & (1 << (position % 8)) != 0;
        key.bit_positions(bit_count).all(is_set)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn hashes(range: std::ops::Range<u32>) -> Vec<KeyHash> {
        range.map(|number| KeyHash::of(&number.to_le_bytes())).collect()
    }

    #[test]
    fn one_percent_of_absent_keys_are_false_positives() {
        let filter = BloomFilter::from_keys(&hashes(0..1_000));
        assert!(hashes(0..1_000).into_iter().all(|key| filter.may_contain(key)));

        let absent = hashes(1_000..11_000);
        let passed = absent.into_iter().filter(|&key| filter.may_contain(key)).count();
        assert!((50..150).contains(&passed), "{passed} of 10000 absent keys passed");
    }

    #[test]
    fn an_empty_filter_contains_nothing() {
        let filter = BloomFilter::from_keys(&[]);
        assert!(hashes(0..100).into_iter().all(|key| !filter.may_contain(key)));
    }

    /// Later releases must read the filters that are on disk.
    #[test]
    fn the_format_is_frozen() {
        let filter = BloomFilter::from_keys(&[KeyHash::of(b"key")]);
        assert_eq!(filter.as_bytes(), [0, 68, 0, 8, 0, 17, 0, 34]);
        assert_eq!(BloomFilter::from_bytes(filter.as_bytes()), Some(filter));
    }
}
