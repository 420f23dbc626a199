//! A fast digest that is the same on every platform and in every release.
//!
//! It distinguishes runs; it does not resist an adversary. The standard library's hashers may
//! change their algorithm in any release, and pinned digests must not change.
//!
//! The step is the 64-by-64-bit multiply-and-fold of wyhash (Wang Yi, 2019; public domain), which
//! mixes a word in one multiplication. A plain multiply-and-fold forgets all earlier words when a
//! word makes one factor zero. So the rotated old state is added to the product, and no word can
//! erase earlier ones. The finaliser is a bijection and loses nothing either.

use std::fmt::{self, Write};
use std::hash::{Hash, Hasher};

const SECRET_A: u64 = 0xa076_1d64_78bd_642f;
const SECRET_B: u64 = 0xe703_7ed1_a0b4_28db;

/// A running 64-bit digest of a sequence of words.
///
/// It is a [`Hasher`], so anything that derives `Hash` can be digested. Integers and lengths are
/// hashed as 64-bit words on every platform. (Except slices of integers other than bytes: the
/// standard library passes them in memory order.)
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Digest(u64);

impl Default for Digest {
    fn default() -> Self {
        Self(SECRET_A)
    }
}

impl Digest {
    /// The digest of one value.
    #[must_use]
    pub fn of<T: Hash + ?Sized>(value: &T) -> u64 {
        let mut digest = Self::default();
        value.hash(&mut digest);
        digest.value()
    }

    /// The digest of a value's `Debug` text, for values without `Hash`. It is computed without
    /// storing the text.
    #[must_use]
    pub fn of_debug(value: &dyn fmt::Debug) -> u64 {
        SizedDigest::of_debug(value).finish()
    }

    /// Mixes in one word with wyhash's multiply-and-fold. The rotated old state is mixed in too, so
    /// that a product of zero cannot erase earlier words.
    #[inline]
    pub fn word(&mut self, word: u64) {
        let product = u128::from(self.0 ^ word) * u128::from(SECRET_B ^ word.rotate_left(32));
        self.0 = (product as u64) ^ ((product >> 64) as u64) ^ self.0.rotate_left(17);
    }

    /// The digest of all words so far.
    #[must_use]
    #[inline]
    pub fn value(self) -> u64 {
        // The finaliser of SplitMix64 (Steele, Lea, Flood 2014, with Stafford's constants).
        let mut value = self.0;
        value = (value ^ (value >> 30)).wrapping_mul(0xbf58_476d_1ce4_e5b9);
        value = (value ^ (value >> 27)).wrapping_mul(0x94d0_49bb_1331_11eb);
        value ^ (value >> 31)
    }
}

/// The digest of a value, and the bytes that went into it. They estimate its size in memory.
#[derive(Clone, Copy, Debug, Default)]
pub struct SizedDigest {
    digest: Digest,
    /// Each integer counts as its own size.
    pub bytes: usize,
}

impl SizedDigest {
    /// As [`Digest::of`].
    #[must_use]
    pub fn of<T: Hash + ?Sized>(value: &T) -> Self {
        let mut digest = Self::default();
        value.hash(&mut digest);
        digest
    }

    /// As [`Digest::of_debug`].
    #[must_use]
    pub fn of_debug(value: &dyn fmt::Debug) -> Self {
        let mut digest = Self::default();
        write!(digest, "{value:?}").expect("writing to a digest never fails");
        digest
    }
}

impl Write for SizedDigest {
    fn write_str(&mut self, part: &str) -> fmt::Result {
        Hasher::write(self, part.as_bytes());
        Ok(())
    }
}

/// Passes each integer on to the digest, and counts its bytes.
macro_rules! write_counted {
    ($($method:ident: $integer:ty),*) => {$(
        #[inline]
        fn $method(&mut self, value: $integer) {
            self.digest.$method(value);
            self.bytes += size_of::<$integer>();
        }
    )*};
}

impl Hasher for SizedDigest {
    #[inline]
    fn finish(&self) -> u64 {
        self.digest.value()
    }

    #[inline]
    fn write(&mut self, bytes: &[u8]) {
        self.digest.write(bytes);
        self.bytes += bytes.len();
    }

    write_counted!(write_u8: u8, write_u16: u16, write_u32: u32, write_u64: u64, write_u128: u128);
    write_counted!(write_i8: i8, write_i16: i16, write_i32: i32, write_i64: i64, write_i128: i128);

    // Their size must be the same on every platform.
    #[inline]
    fn write_usize(&mut self, value: usize) {
        self.write_u64(value as u64);
    }

    #[inline]
    fn write_isize(&mut self, value: isize) {
        self.write_i64(value as i64);
    }
}

/// Hashes each integer as one 64-bit word, on every platform. The standard library would pass its
/// bytes in memory order.
macro_rules! write_word {
    ($($method:ident: $integer:ty),*) => {$(
        #[inline]
        #[allow(clippy::cast_lossless, reason = "`u64` has no `From` for some of these types")]
        fn $method(&mut self, value: $integer) {
            self.word(value as u64);
        }
    )*};
}

impl Hasher for Digest {
    fn finish(&self) -> u64 {
        self.value()
    }

    /// Hashes the length first. Otherwise a zero-padded last chunk could equal a full word.
    #[inline]
    fn write(&mut self, bytes: &[u8]) {
        self.word(bytes.len() as u64);

        let mut chunks = bytes.chunks_exact(8);
        for chunk in &mut chunks {
            self.word(u64::from_le_bytes(chunk.try_into().expect("a chunk of 8 bytes")));
        }

        let rest = chunks.remainder();
        if !rest.is_empty() {
            let mut last = [0; 8];
            last[..rest.len()].copy_from_slice(rest);
            self.word(u64::from_le_bytes(last));
        }
    }

    write_word!(write_u8: u8, write_u16: u16, write_u32: u32, write_u64: u64, write_usize: usize);
    write_word!(write_i8: i8, write_i16: i16, write_i32: i32, write_i64: i64, write_isize: isize);

    fn write_u128(&mut self, value: u128) {
        self.word(value as u64);
        self.word((value >> 64) as u64);
    }

    fn write_i128(&mut self, value: i128) {
        self.write_u128(value as u128);
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_digest_is_frozen() {
        // These numbers must never change: recorded failures name their digest.
        assert_eq!(Digest::default().value(), FROZEN_EMPTY);
        assert_eq!(Digest::of(&(1u64, "two", 3u8)), FROZEN_TUPLE);
    }

    const FROZEN_EMPTY: u64 = 0x7de5_3de7_72ea_694c;
    const FROZEN_TUPLE: u64 = 0x956b_ee0e_fb16_2711;

    #[test]
    fn every_bit_of_a_word_matters() {
        for bit in 0..64 {
            assert_ne!(Digest::of(&0u64), Digest::of(&(1u64 << bit)), "bit {bit}");
        }
    }

    #[test]
    fn order_matters() {
        assert_ne!(Digest::of(&(1u64, 2u64)), Digest::of(&(2u64, 1u64)));
    }

    #[test]
    fn a_word_that_zeroes_a_factor_keeps_earlier_words() {
        // Words that make one of the two factors zero, for a known and for an unknown state.
        let after = |first: u64, second: u64| {
            let mut digest = Digest::default();
            digest.word(first);
            digest.word(second);
            digest.value()
        };
        let mut first = Digest::default();
        first.word(1);

        for eraser in [SECRET_B.rotate_left(32), (!SECRET_B).rotate_left(32), first.0] {
            assert_ne!(after(1, eraser), after(2, eraser), "{eraser:x}");
        }
    }

    #[test]
    fn padding_and_boundaries_of_texts_change_the_digest() {
        assert_ne!(Digest::of("abc"), Digest::of("abc\0\0\0\0\u{3}"));
        assert_ne!(Digest::of(&("ab", "c")), Digest::of(&("a", "bc")));
    }

    #[test]
    fn trailing_zero_bytes_change_the_digest() {
        assert_ne!(Digest::of(&[0u8; 3][..]), Digest::of(&[0u8; 4][..]));
    }
}
