//! The order of a sweep's runs: the run without actions, the remembered seeds, and the range.
//!
//! A range may have a billion seeds, so seeds are not stored but computed from their position.

use std::collections::BTreeSet;

use elara_run::QUIET_SEED;

use crate::seeds::{Seeds, Shard};

/// The seeds of one shard, in the order in which they run.
#[derive(Clone, Debug)]
pub(super) struct SeedQueue {
    seeds: Seeds,
    shard: Shard,
    /// This shard's remembered seeds, in order.
    remembered: Vec<u64>,
    /// Whether the first position is that of [`QUIET_SEED`], which would not run otherwise.
    has_quiet_run: bool,
}

/// One run of the queue.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) struct QueuedRun {
    pub seed: u64,
    /// Whether the seed is in the range; if not, it runs only because it is remembered.
    pub in_range: bool,
}

impl SeedQueue {
    /// The queue of a shard. The first shard also runs the remembered seeds outside the range.
    pub fn new(seeds: Seeds, shard: Shard, remembered: &BTreeSet<u64>) -> Self {
        let is_in_shard = |seed: &&u64| {
            if seeds.contains(**seed) { shard.has(**seed - seeds.from) } else { shard.index == 1 }
        };
        let remembered = remembered.iter().filter(is_in_shard).copied().collect();
        Self { seeds, shard, remembered, has_quiet_run: false }
    }

    /// Lets the first shard begin with [`QUIET_SEED`], unless some shard has that seed anyway.
    pub fn with_quiet_run(self) -> Self {
        let is_missing = !self.seeds.contains(QUIET_SEED) && !self.remembered.contains(&QUIET_SEED);
        Self { has_quiet_run: is_missing && self.shard.index == 1, ..self }
    }

    /// Whether the run at this position is the added one without actions. It counts, as a run of
    /// the range, only if it fails.
    pub const fn is_quiet_run(&self, position: u64) -> bool {
        self.has_quiet_run && position == 0
    }

    /// The number of positions. A remembered seed that is also in the range has two, and runs only
    /// at the first.
    pub fn positions(&self) -> u64 {
        u64::from(self.has_quiet_run) + self.remembered.len() as u64 + self.seeds_in_shard()
    }

    /// The number of runs. A remembered seed that is also in the range runs once.
    pub fn runs(&self) -> u64 {
        let extra = self.remembered.iter().filter(|seed| !self.seeds.contains(**seed)).count();
        extra as u64 + self.seeds_in_shard()
    }

    /// The run at a position; `None` if its seed has an earlier position.
    pub fn run_at(&self, position: u64) -> Option<QueuedRun> {
        let Some(position) = position.checked_sub(self.has_quiet_run.into()) else {
            return Some(QueuedRun { seed: QUIET_SEED, in_range: true });
        };
        if let Some(&seed) = self.remembered.get(position as usize) {
            return Some(QueuedRun { seed, in_range: self.seeds.contains(seed) });
        }

        let index = position - self.remembered.len() as u64;
        // Shard `k` of `n`, counted from 1, takes every `n`-th seed, starting with the `k`-th.
        let seed = self.seeds.from + index * self.shard.of + self.shard.index - 1;
        let is_remembered = self.remembered.binary_search(&seed).is_ok();
        (!is_remembered).then_some(QueuedRun { seed, in_range: true })
    }

    const fn seeds_in_shard(&self) -> u64 {
        let count = self.seeds.count();
        let Shard { index, of } = self.shard;

        // The first shards each take one seed of the remainder.
        count / of + if count % of >= index { 1 } else { 0 }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn run(seeds: &str, shard: Shard, remembered: &[u64]) -> Vec<u64> {
        let seeds = Seeds::parse(seeds).expect("seeds");
        let queue = SeedQueue::new(seeds, shard, &remembered.iter().copied().collect());
        let seeds: Vec<u64> =
            (0..queue.positions()).filter_map(|n| queue.run_at(n)).map(|run| run.seed).collect();
        assert_eq!(seeds.len() as u64, queue.runs());
        seeds
    }

    #[test]
    fn remembered_seeds_come_first_and_are_run_once() {
        assert_eq!(run("5..10", Shard::WHOLE, &[]), [5, 6, 7, 8, 9]);
        assert_eq!(run("5..10", Shard::WHOLE, &[2, 7, 70]), [2, 7, 70, 5, 6, 8, 9]);
    }

    #[test]
    fn shards_together_run_every_seed_once() {
        for of in 1..=7 {
            let mut all: Vec<u64> =
                (1..=of).flat_map(|index| run("5..10", Shard { index, of }, &[2, 7])).collect();
            all.sort_unstable();
            assert_eq!(all, [2, 5, 6, 7, 8, 9], "{of} shards");
        }
    }
}
