//! The share of one machine in a sweep or a crash test.

use std::fmt;
use std::num::NonZeroU64;

use serde::{Deserialize, Serialize};

/// One of `of` sweeps that share a range. Each takes every `of`-th seed.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub struct Shard {
    /// Its number, from 1 to `of`.
    pub index: u64,
    /// The number of shards.
    pub of: u64,
}

impl Shard {
    /// The only shard of an undivided sweep.
    pub const WHOLE: Self = Self { index: 1, of: 1 };

    /// The shard with this number, if it is valid.
    #[must_use]
    pub fn new(index: u64, of: NonZeroU64) -> Option<Self> {
        (1..=of.get()).contains(&index).then_some(Self { index, of: of.get() })
    }

    /// Parses `I/N`.
    ///
    /// # Errors
    /// If the text has another form, or `I` is not from 1 to `N`.
    pub fn parse(text: &str) -> Result<Self, String> {
        let parts = text.split_once('/');
        let numbers = parts.and_then(|(index, of)| Some((index.parse().ok()?, of.parse().ok()?)));
        let (index, of) = numbers.ok_or("expected I/N, as in 1/4 to 4/4")?;
        Self::new(index, of).ok_or_else(|| format!("the shards of {of} are 1/{of} to {of}/{of}"))
    }

    /// Whether the seed at this position of the range, from 0, belongs to the shard.
    #[must_use]
    pub const fn has(self, position: u64) -> bool {
        position % self.of == self.index - 1
    }
}

impl fmt::Display for Shard {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}/{}", self.index, self.of)
    }
}
