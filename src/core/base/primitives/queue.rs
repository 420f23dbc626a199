//! The event queue: a radix heap, ordered by time and, at equal times, by the order of insertion.
//!
//! # Why a radix heap
//!
//! Time in a simulation never goes back, so a monotone queue suffices (Ahuja, Mehlhorn, Orlin and
//! Tarjan, *Faster algorithms for the shortest path problem*, JACM 1990). An item's bucket is the
//! highest bit in which its time differs from the time of the last pop:
//!
//! ```text
//!     last popped  0110 1000
//!     item         0110 1011   differs first in bit 1   -> bucket 2
//!     item         0111 0000   differs first in bit 4   -> bucket 5
//!     item         0110 1000   equal                    -> bucket 0, popped next
//! ```
//!
//! When bucket 0 is empty, the items of the lowest non-empty bucket are distributed again, relative
//! to their minimum. Items only move to lower buckets: at most 64 times, and usually two or three
//! times.
//!
//! # Why the order is total
//!
//! Items of the same time are always in the same bucket. They are appended in the order of
//! insertion, and redistributed from front to back into empty buckets. So the order is (time,
//! sequence number), without storing the number.

use crate::primitives::sorted::sort_by_key;
use crate::primitives::time::Instant;

/// One bucket for each bit of a time, and bucket 0.
const BUCKETS: usize = 65;

/// A priority queue by time. Popped times never decrease.
#[derive(Clone, Debug)]
pub struct EventQueue<T> {
    /// Bucket 0 holds the items of time `last`, from `front` on.
    buckets: [Vec<(Instant, T)>; BUCKETS],
    /// Bit `b - 1` is set if bucket `b` is not empty.
    occupied: u64,
    /// How many items of bucket 0 have been popped.
    front: usize,
    /// The time of the last pop.
    last: Instant,
}

impl<T> Default for EventQueue<T> {
    fn default() -> Self {
        Self {
            buckets: [const { Vec::new() }; BUCKETS],
            occupied: 0,
            front: 0,
            last: Instant::ZERO,
        }
    }
}

impl<T: Copy> EventQueue<T> {
    /// Inserts an item, after all items of the same time.
    ///
    /// # Panics
    /// If `at` is before the time of the last pop.
    #[inline]
    pub fn push(&mut self, at: Instant, item: T) {
        assert!(at >= self.last, "an event at {at} is before now, {}", self.last);
        self.push_to_bucket(at, item);
    }

    /// Appends an item to its bucket of the radix heap, which is given by the highest bit in which
    /// `at` differs from the time of the last pop. Bucket 0 is for equal times.
    #[inline]
    fn push_to_bucket(&mut self, at: Instant, item: T) {
        let difference = at.as_nanos() ^ self.last.as_nanos();
        let bucket = (64 - difference.leading_zeros()) as usize;
        if bucket > 0 {
            self.occupied |= 1 << (bucket - 1);
        }
        self.buckets[bucket].push((at, item));
    }

    /// All items, not sorted by time.
    pub fn items(&self) -> impl Iterator<Item = &(Instant, T)> {
        // Leave out the empty buckets at the end, and the items of bucket 0 that were popped.
        let used = BUCKETS - self.occupied.leading_zeros() as usize;
        self.buckets[..used].iter().flatten().skip(self.front)
    }

    /// Whether it has no item.
    #[must_use]
    pub const fn is_empty(&self) -> bool {
        self.occupied == 0 && self.front == self.buckets[0].len()
    }

    /// The time of the next pop; `None` if the queue is empty.
    #[must_use]
    pub fn next_time(&self) -> Option<Instant> {
        if self.front < self.buckets[0].len() {
            return Some(self.last);
        }

        // The lowest occupied bucket has the earliest item. If there is none, the index is out of
        // range.
        let lowest = self.buckets.get(self.occupied.trailing_zeros() as usize + 1)?;
        lowest.iter().map(|&(at, _)| at).min()
    }

    /// Moves the items that `is_chosen` accepts to `taken`. Simultaneous items keep their order.
    pub fn take_if(
        &mut self,
        taken: &mut Vec<(Instant, T)>,
        mut is_chosen: impl FnMut(Instant, T) -> bool,
    ) {
        let mut is_chosen = |&mut (at, item): &mut (Instant, T)| is_chosen(at, item);
        taken.extend(self.buckets[0].extract_if(self.front.., &mut is_chosen));

        // Visit only the other buckets that have items: one for each set bit.
        let mut unvisited = self.occupied;
        while unvisited != 0 {
            let bit = unvisited.trailing_zeros();
            unvisited &= !(1 << bit);

            let bucket = &mut self.buckets[bit as usize + 1];
            taken.extend(bucket.extract_if(.., &mut is_chosen));
            if bucket.is_empty() {
                self.occupied &= !(1 << bit);
            }
        }
    }

    /// Moves the items that `is_chosen` accepts to the time of the last pop. They keep their order,
    /// and follow the items that are due already.
    pub fn make_due(&mut self, mut is_chosen: impl FnMut(Instant, T) -> bool) {
        let last = self.last;
        let mut chosen = Vec::new();
        self.take_if(&mut chosen, |at, item| last < at && is_chosen(at, item));

        sort_by_key(&mut chosen, |&(at, _)| at);
        for (_, item) in chosen {
            self.push(last, item);
        }
    }

    /// The number of items. It is computed on each call, so that `push` and `pop` need no counter.
    #[must_use]
    pub fn count(&self) -> usize {
        self.buckets.iter().map(Vec::len).sum::<usize>() - self.front
    }

    /// Removes the first item by (time, order of insertion).
    #[inline]
    pub fn pop(&mut self) -> Option<(Instant, T)> {
        self.refill()?;
        let item = self.buckets[0][self.front];
        self.front += 1;
        Some(item)
    }

    /// Makes sure that bucket 0 has an item to pop; `None` if the queue is empty.
    #[inline]
    fn refill(&mut self) -> Option<()> {
        if self.front < self.buckets[0].len() {
            return Some(());
        }

        self.buckets[0].clear();
        self.front = 0;
        if self.occupied == 0 {
            return None;
        }

        let bucket = self.occupied.trailing_zeros() as usize + 1;
        self.occupied &= !(1 << (bucket - 1));
        self.redistribute(bucket);
        Some(())
    }

    /// Moves the items of a bucket to lower buckets, relative to their minimum.
    fn redistribute(&mut self, bucket: usize) {
        // Fast path: a single item is the minimum, so it goes straight to bucket 0.
        if let [(at, item)] = self.buckets[bucket][..] {
            self.buckets[bucket].clear();
            self.last = at;
            self.buckets[0].push((at, item));
            return;
        }

        let mut items = std::mem::take(&mut self.buckets[bucket]);
        self.last = items.iter().map(|&(at, _)| at).min().expect("an occupied bucket has an item");
        for &(at, item) in &items {
            self.push_to_bucket(at, item);
        }

        // The bucket keeps its memory, so a steady state allocates nothing.
        items.clear();
        self.buckets[bucket] = items;
    }
}

#[cfg(test)]
mod tests {
    use std::time::Duration;

    use super::*;
    use crate::primitives::random::{Purpose, Stream};

    #[test]
    fn items_with_equal_times_are_popped_in_insertion_order() {
        let mut queue = EventQueue::default();
        let at = Instant::from_nanos(1_000);
        for item in 0..100 {
            queue.push(at, item);
        }

        for item in 0..100 {
            assert_eq!(queue.pop(), Some((at, item)));
        }
        assert_eq!(queue.pop(), None);
    }

    #[test]
    fn make_due_moves_only_the_chosen_items_and_keeps_their_order() {
        let mut queue = EventQueue::default();
        for nanos in [5, 9_001, 70, 71, 13, 4_000] {
            queue.push(Instant::from_nanos(nanos), nanos);
        }
        queue.pop();

        queue.make_due(|_, item| item % 2 == 1);

        let rest = std::iter::from_fn(|| queue.pop()).map(|(at, item)| (at.as_nanos(), item));
        let expected = [(5, 13), (5, 71), (5, 9_001), (70, 70), (4_000, 4_000)];
        assert_eq!(rest.collect::<Vec<_>>(), expected);
    }

    /// Compares with a sorted list of (time, sequence).
    #[test]
    fn the_order_is_time_then_sequence() {
        let mut stream = Stream::new(1, Purpose::User, 0, 0);
        let mut queue = EventQueue::default();
        let mut model: Vec<(Instant, u32)> = Vec::new();
        let mut now = Instant::ZERO;

        for sequence in 0..20_000u32 {
            let spread = [4, 1_000, 1_000_000_000][stream.below(3) as usize];
            let at = now + Duration::from_nanos(stream.below(spread));
            queue.push(at, sequence);
            model.push((at, sequence));

            if stream.below(3) > 0 {
                let first = *model.iter().min().expect("just pushed");
                model.retain(|&item| item != first);
                assert_eq!(queue.pop(), Some(first));
                now = first.0;
            }
        }

        model.sort_unstable();
        assert!(std::iter::from_fn(|| queue.pop()).eq(model));
    }

    #[test]
    #[should_panic(expected = "is before now")]
    fn pushing_an_item_before_the_last_pop_panics() {
        let mut queue = EventQueue::default();
        queue.push(Instant::from_nanos(10), ());
        queue.pop();
        queue.push(Instant::from_nanos(9), ());
    }
}
