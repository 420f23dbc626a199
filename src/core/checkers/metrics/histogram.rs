//! A histogram in bounded memory, with buckets as in Tene's `HdrHistogram`.
//!
//! Unlike that one, each bucket remembers its least value. So a percentile is a value that has
//! occurred: a constant latency of 7 ms is reported as exactly that.

use elara_base::primitives::sorted::SortedMap;

/// The bits after the leading one that all values of a bucket share: they differ by under 0.2 %.
const PRECISION_BITS: u32 = 9;

/// A histogram of whole numbers. It does not depend on the order in which they were added.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(super) struct Histogram {
    /// The least value and the count of each bucket.
    buckets: SortedMap<u32, (u64, u64)>,
    count: u64,
    max: u64,
}

/// The bucket of a value, among buckets that grow with their values.
pub(super) fn logarithmic_bucket(value: u64) -> u32 {
    // As in a floating-point number, `shift` is the exponent and `value >> shift` the mantissa.
    let shift = value.max(1).ilog2().saturating_sub(PRECISION_BITS);
    (shift << PRECISION_BITS) + (value >> shift) as u32
}

impl Histogram {
    pub fn add(&mut self, value: u64) {
        self.add_to_bucket(logarithmic_bucket(value), value, 1);
    }

    /// Adds a value `count` times. A greater value must never have a lesser bucket.
    pub fn add_to_bucket(&mut self, bucket: u32, value: u64, count: u64) {
        let (least, bucket_count) = self.buckets.entry(bucket).or_insert((value, 0));
        *least = value.min(*least);
        *bucket_count = bucket_count.saturating_add(count);

        self.count = self.count.saturating_add(count);
        self.raise_max(value);
    }

    pub fn raise_max(&mut self, value: u64) {
        self.max = self.max.max(value);
    }

    pub fn merge(&mut self, other: &Self) {
        for (&bucket, &(least, count)) in &other.buckets {
            self.add_to_bucket(bucket, least, count);
        }
        self.raise_max(other.max);
    }

    /// The number of values.
    pub const fn count(&self) -> u64 {
        self.count
    }

    /// The least value and the count of each bucket, in ascending order.
    pub fn buckets(&self) -> impl Iterator<Item = (u64, u64)> {
        self.buckets.values().copied()
    }

    /// A percentile by nearest rank; 0 without values. The minimum and the maximum are exact.
    pub fn percentile(&self, percent: u64) -> u64 {
        let rank = self.count.saturating_mul(percent).div_ceil(100);
        if rank >= self.count {
            return self.max;
        }

        let mut seen = 0_u64;
        for (least, count) in self.buckets() {
            seen = seen.saturating_add(count);
            if seen >= rank {
                return least;
            }
        }
        self.max
    }
}
