//! A sliding window of values by log index.
//!
//! A run may last for days of virtual time, so checkers evict the entries that all nodes have in a
//! snapshot. For a node that lags far behind, they keep at most [`SLACK`] entries. What remains of
//! an applied entry is one of the [`Fingerprints`], which shows if a node later applies another.

use std::collections::VecDeque;
use std::num::NonZeroU32;

use elara_base::primitives::digest::Digest;
use elara_base::primitives::ids::LogIndex;
use elara_base::primitives::sorted::SortedMap;

/// The maximum number of entries that are kept for a lagging node.
pub(super) const SLACK: u64 = 1 << 16;

/// A window of this length or more no longer grows to span a gap of several indices.
const GAPS_UNTIL: usize = 1 << 20;

/// At most one value for each index in a range of the log.
#[derive(Debug)]
pub(crate) struct IndexWindow<T> {
    /// The index of the first item.
    first: u64,
    items: VecDeque<Option<T>>,
}

impl<T> Default for IndexWindow<T> {
    fn default() -> Self {
        Self { first: 1, items: VecDeque::new() }
    }
}

impl<T> IndexWindow<T> {
    pub fn get(&self, index: LogIndex) -> Option<&T> {
        self.items.get(index.0.checked_sub(self.first)? as usize)?.as_ref()
    }

    pub fn get_mut(&mut self, index: LogIndex) -> Option<&mut T> {
        self.items.get_mut(index.0.checked_sub(self.first)? as usize)?.as_mut()
    }

    /// Sets the value at an index above `floor`, and evicts everything through `floor`. A jump by
    /// more than [`SLACK`] evicts everything before it.
    pub fn set(&mut self, index: LogIndex, value: T, floor: LogIndex) {
        while self.first <= floor.0 && self.items.pop_front().is_some() {
            self.first += 1;
        }
        if index <= floor {
            return;
        }

        if self.items.is_empty() {
            self.first = index.0;
        }

        // Many small jumps must not fill the memory either.
        let gap_max = if self.items.len() < GAPS_UNTIL { SLACK } else { 1 };

        // Grow at the front. A value that lies too far back is dropped.
        if index.0 < self.first {
            if self.first - index.0 > gap_max {
                return;
            }
            for _ in index.0..self.first {
                self.items.push_front(None);
            }
            self.first = index.0;
        }

        // Grow at the back. After a jump that is too far, the window starts anew.
        let mut position = index.0 - self.first;
        if position > self.items.len() as u64 + gap_max {
            self.items.clear();
            self.first = index.0;
            position = 0;
        }

        while self.items.len() as u64 <= position {
            self.items.push_back(None);
        }
        self.items[position as usize] = Some(value);
        assert!(self.get(index).is_some(), "the value was just stored");
    }

    /// The last index in the window, or 0.
    pub fn last(&self) -> LogIndex {
        LogIndex((self.first + self.items.len() as u64).saturating_sub(1))
    }

    /// All values, in the order of their indices.
    pub fn iter(&self) -> impl Iterator<Item = (LogIndex, &T)> {
        let items = (self.first..).map(LogIndex).zip(&self.items);
        items.filter_map(|(index, item)| Some((index, item.as_ref()?)))
    }
}

/// The number of consecutive indices whose fingerprints are stored together.
const BLOCK: u64 = 64;

/// Four bytes about the first digest at each index.
#[derive(Debug, Default)]
pub(super) struct Fingerprints(SortedMap<u64, [Option<NonZeroU32>; BLOCK as usize]>);

impl Fingerprints {
    /// A user's digest may differ from another only in its upper half, so it is mixed first.
    fn of(digest: u64) -> NonZeroU32 {
        NonZeroU32::new(Digest::of(&digest) as u32).unwrap_or(NonZeroU32::MIN)
    }

    /// Records a digest, unless the index has one.
    pub fn add(&mut self, index: LogIndex, digest: u64) {
        let block = self.0.entry(index.0 / BLOCK).or_insert_with(|| [None; BLOCK as usize]);
        block[(index.0 % BLOCK) as usize].get_or_insert(Self::of(digest));
    }

    /// Whether the index has another digest.
    pub fn contradict(&self, index: LogIndex, digest: u64) -> bool {
        let block = self.0.get(&(index.0 / BLOCK));
        let first = block.and_then(|block| block[(index.0 % BLOCK) as usize]);
        first.is_some_and(|first| first != Self::of(digest))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn many_small_jumps_take_bounded_memory() {
        for indices in [(1..=40).collect::<Vec<u64>>(), (1..=40).rev().collect()] {
            let mut window = IndexWindow::default();
            for index in indices {
                window.set(LogIndex(index * SLACK), (), LogIndex(0));
                assert!(window.items.len() <= GAPS_UNTIL + SLACK as usize);
            }
        }
    }

    const FLOOR: LogIndex = LogIndex(0);

    #[test]
    fn values_are_remembered_until_they_are_forgotten() {
        let mut window = IndexWindow::default();
        for index in [3, 4, 7, 2] {
            window.set(LogIndex(index), index, FLOOR);
        }

        let all = |window: &IndexWindow<u64>| -> Vec<u64> {
            window
                .iter()
                .inspect(|(index, value)| assert_eq!(index.0, **value))
                .map(|(_, value)| *value)
                .collect()
        };

        assert_eq!(all(&window), [2, 3, 4, 7]);
        assert_eq!(
            [1, 2, 5, 7, 8].map(|index| window.get(LogIndex(index)).is_some()),
            [false, true, false, true, false]
        );

        window.set(LogIndex(3), 3, LogIndex(3));
        assert_eq!((all(&window), window.last()), (vec![4, 7], LogIndex(7)), "forgotten for good");
    }

    #[test]
    fn a_huge_gap_is_not_filled() {
        let mut window = IndexWindow::default();
        window.set(LogIndex(1), 1, FLOOR);
        window.set(LogIndex(2), 1, FLOOR);
        window.set(LogIndex(u64::MAX - 1), 2, FLOOR);

        assert_eq!(window.get(LogIndex(1)), None);
        window.set(LogIndex(5), 5, FLOOR);
        assert_eq!(window.get(LogIndex(5)), None);
        assert_eq!(window.items.len(), 1);
    }

    #[test]
    fn a_window_spans_a_gap_of_up_to_the_slack() {
        let mut forward = IndexWindow::default();
        forward.set(LogIndex(3), 1, FLOOR);
        forward.set(LogIndex(3 + 1 + SLACK), 2, FLOOR);
        assert_eq!(forward.get(LogIndex(3)), Some(&1));

        let mut backward = IndexWindow::default();
        backward.set(LogIndex(1 + SLACK), 2, FLOOR);
        backward.set(LogIndex(1), 1, FLOOR);
        assert_eq!(backward.get(LogIndex(1)), Some(&1));
    }
}
