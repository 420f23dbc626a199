//! The seeds of a sweep, and their division into shards.
//!
//! Each of N shards takes every N-th seed. So all shards take equally long, and sweeps that stop
//! early have all covered the beginning of the range.

use std::fmt;

pub use elara_run::shard::Shard;
use serde::{Deserialize, Serialize};

/// The default number of seeds of a sweep.
pub const SEEDS_DEFAULT: u64 = 100;

/// The maximum number of seeds of a sweep; no sweep could finish more.
pub const SEEDS_MAX: u64 = 1_000_000_000_000;

/// The accepted forms of seeds, for messages.
const SEEDS_EXPECTED: &str =
    "a number of seeds (`1000`: the seeds 1 to 1000), or a range (`5..10`, or `5..=10` with 10)";

/// An inclusive range of seeds.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Seeds {
    /// The first seed.
    pub from: u64,
    /// The last seed, at least `from`.
    pub to: u64,
}

impl Default for Seeds {
    fn default() -> Self {
        Self { from: 1, to: SEEDS_DEFAULT }
    }
}

impl fmt::Display for Seeds {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{} to {}", self.from, self.to)
    }
}

impl Seeds {
    /// Parses a number of seeds (starting at 1), or a range in Rust's notation: `A..B` without `B`,
    /// `A..=B` with it.
    ///
    /// # Errors
    /// If it is neither, or if the range is empty, includes `u64::MAX`, or has over 10¹² seeds.
    pub fn parse(text: &str) -> Result<Self, String> {
        let number = |text: &str| {
            text.trim().parse::<u64>().map_err(|_| format!("expected {SEEDS_EXPECTED}"))
        };
        // The end is exclusive, and `None` if it overflows.
        let (from, end) = match text.split_once("..") {
            None => (1, number(text)?.checked_add(1)),
            Some((from, to)) => match to.strip_prefix('=') {
                Some(to) => (number(from)?, number(to)?.checked_add(1)),
                None => (number(from)?, Some(number(to)?)),
            },
        };

        let Some(end) = end else {
            return Err(format!("the last seed is at most {}", u64::MAX - 1));
        };
        if text.trim() == "0" {
            return Err("a sweep needs at least one seed".into());
        }
        if from >= end {
            return Err("the range is empty: its first seed must be the smaller one".into());
        }
        if end - from > SEEDS_MAX {
            return Err(format!("a sweep has at most {SEEDS_MAX} seeds"));
        }

        Ok(Self { from, to: end - 1 })
    }

    /// The number of seeds.
    #[must_use]
    pub const fn count(self) -> u64 {
        self.to - self.from + 1
    }

    /// Whether a seed is in the range.
    #[must_use]
    pub const fn contains(self, seed: u64) -> bool {
        self.from <= seed && seed <= self.to
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn seeds_are_a_number_or_a_range_as_in_rust() {
        let parsed = |text| Seeds::parse(text).map(|seeds| (seeds.from, seeds.to));
        assert_eq!(parsed("1000"), Ok((1, 1_000)));
        assert_eq!(parsed("5..10"), Ok((5, 9)));
        assert_eq!(parsed("5..=10"), Ok((5, 10)));
        assert_eq!(parsed("0..1"), Ok((0, 0)));
        for bad in ["", "0", "x", "5..", "..5", "5..5", "9..=8", "-1", "1.5", "0..=2000000000000"] {
            assert!(parsed(bad).is_err(), "{bad}");
        }
        assert!(parsed("18446744073709551615").is_err(), "no overflow");
    }

    #[test]
    fn every_seed_is_in_exactly_one_shard() {
        let shards: Vec<Shard> =
            (1..=3).map(|index| Shard::parse(&format!("{index}/3")).expect("a shard")).collect();
        for position in 0..20 {
            assert_eq!(shards.iter().filter(|shard| shard.has(position)).count(), 1, "{position}");
        }
        for bad in ["", "1", "0/3", "4/3", "1/0", "1/", "a/b", "-1/3"] {
            assert!(Shard::parse(bad).is_err(), "{bad}");
        }
    }
}
