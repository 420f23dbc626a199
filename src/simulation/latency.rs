//! A histogram of latencies in bounded memory. Bucket sizes grow with the value, so a percentile is at most 1/16 too low.

use std::time::Duration;

/// The number of buckets for each power of two.
const SUB_BUCKETS: u64 = 16;
/// Enough buckets for every `u64`.
const BUCKETS: usize = bucket(u64::MAX) + 1;

/// A histogram of durations.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Latencies {
    /// By bucket; empty before the first duration.
    counts: Vec<u64>,
    total: u64,
    max_nanos: u64,
}

impl Latencies {
    /// Adds one duration.
    pub fn add(&mut self, duration: Duration) {
        let nanos = elara_base::primitives::time::nanos(duration);
        if self.counts.is_empty() {
            self.counts = vec![0; BUCKETS];
        }
        self.counts[bucket(nanos)] += 1;
        self.total += 1;
        self.max_nanos = self.max_nanos.max(nanos);
    }

    /// The number of durations.
    #[must_use]
    pub const fn count(&self) -> u64 {
        self.total
    }

    /// The greatest duration.
    #[must_use]
    pub const fn max(&self) -> Duration {
        Duration::from_nanos(self.max_nanos)
    }

    /// The duration that `percent` of all values do not exceed, rounded down to its bucket; zero without values.
    #[must_use]
    pub fn percentile(&self, percent: u64) -> Duration {
        let rank = (self.total * percent).div_ceil(100).max(1);
        let mut cumulative = 0;
        for (index, count) in self.counts.iter().enumerate() {
            cumulative += count;
            if cumulative >= rank {
                return Duration::from_nanos(bucket_start(index as u64));
            }
        }
        Duration::ZERO
    }
}

const fn bucket(nanos: u64) -> usize {
    if nanos < SUB_BUCKETS {
        return nanos as usize;
    }
    let power = nanos.ilog2() as u64;
    ((power - 3) * SUB_BUCKETS + (nanos >> (power - 4)) - SUB_BUCKETS) as usize
}

const fn bucket_start(bucket: u64) -> u64 {
    if bucket < SUB_BUCKETS {
        return bucket;
    }
    let power = bucket / SUB_BUCKETS + 3;
    (SUB_BUCKETS + bucket % SUB_BUCKETS) << (power - 4)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn buckets_round_down_by_at_most_a_sixteenth() {
        for nanos in (0..2_000).chain([1 << 20, (1 << 40) + 12_345, u64::MAX / 2, u64::MAX]) {
            let begin = bucket_start(bucket(nanos) as u64);
            assert!(begin <= nanos && nanos - begin <= nanos / SUB_BUCKETS, "{nanos} in {begin}");
        }
    }

    #[test]
    fn percentiles_are_nearest_ranks() {
        let mut latencies = Latencies::default();
        (1..=10).for_each(|nanos| latencies.add(Duration::from_nanos(nanos)));
        assert_eq!(latencies.percentile(50), Duration::from_nanos(5));
        assert_eq!(latencies.percentile(99), Duration::from_nanos(10));
        assert_eq!(latencies.max(), Duration::from_nanos(10));
    }
}
