//! The order in which the states of one crash point are tried.
//!
//! With n unsynced sectors and changes there are up to 2^n states, but most failures need only one
//! or two losses. So the states form one sequence, and a test takes as much of it as it can afford:
//!
//! 1. no loss, each recent loss alone, and a few large ones. Every crash point gets these;
//! 2. further single losses, pairs, and losses in several files, those of the likeliest losses
//!    first;
//! 3. random states, and all others if there are not too many.
//!
//! `tests/long/exploring/crash_states.rs` compares the result with brute force.

mod shapes;
mod space;

use std::collections::VecDeque;
use std::iter;

use elara_base::node::unsynced::{FileSystem, Loss, LostPart, PendingChange, SECTOR, Unsynced};
use elara_base::primitives::random::{Purpose, Stream};
use elara_base::primitives::sorted::SortedSet;

use crate::operation::DiskOperation;
use crate::states::space::StateSpace;

/// The number of the latest changes, files, writes and runs of sectors that are lost one by one.
const RECENT: usize = 8;

/// The number of the latest files that always get all their first shapes. Older files only lose
/// all their writes, or read as zeros.
const SHAPED_FILES: usize = 2;

/// The number of the likeliest losses of a file, and of the changes, in larger combinations.
const IN_COMBINATIONS: usize = 8;

/// The number of the unlikely losses that pairs are made of, beside all likely ones.
const IN_PAIRS: usize = 64;

/// Many lists of losses leave the same state. This many are looked at for each state that is
/// wanted.
const LISTS_PER_STATE: usize = 16;

/// The greatest number of choices that are enumerated. More would take too long.
const ENUMERATED_MAX: u64 = 1 << 20;

type Lists<'a> = Box<dyn Iterator<Item = Vec<Loss>> + 'a>;

/// Whether a device writes each sector as a whole.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum SectorWrites {
    /// A sector has its old or its new content.
    Atomic,
    /// A sector may be written in part.
    MayTear,
}

/// The sequence of the states of one crash point, each as a list of losses.
pub struct StateSequence<'a> {
    space: StateSpace<'a>,
    operations: &'a [DiskOperation],
}

/// The states that follow the [first ones](StateSequence::first).
pub struct FurtherStates {
    /// The losses of each state.
    pub lists: Vec<Vec<Loss>>,
    /// An upper bound of the number that follow these; it saturates. Only 0 is exact.
    pub untried: u64,
}

impl<'a> StateSequence<'a> {
    /// The states after these operations.
    #[must_use]
    pub fn new(
        unsynced: &'a Unsynced,
        operations: &'a [DiskOperation],
        sectors: SectorWrites,
    ) -> Self {
        Self { space: StateSpace::new(unsynced, sectors == SectorWrites::MayTear), operations }
    }

    /// The states that every crash point gets, the simplest first. The first one has no loss.
    pub fn first(&self) -> Vec<Vec<Loss>> {
        let StateSpace { unsynced, files, tears_sectors, .. } = &self.space;

        // Single losses, the latest first.
        let changes: Vec<_> = unsynced.changes.iter().map(PendingChange::loss).collect();
        let mut singles: Vec<_> = changes.iter().rev().take(RECENT).cloned().collect();
        for (age, space) in files.iter().rev().take(RECENT).enumerate() {
            if age < SHAPED_FILES {
                singles.extend(space.first_shapes(self.operations, *tears_sectors));
            } else {
                singles.push(space.file.loss(LostPart::Tail(0)));
                singles.push(space.file.loss(space.zeros_from(0)));
            }
        }

        let mut states = vec![Vec::new()];
        states.extend(singles.into_iter().map(|loss| vec![loss]));

        // Large losses: all changes or all data, with and without the last one, and everything.
        let data: Vec<_> = unsynced.files.iter().map(|file| file.loss(LostPart::Tail(0))).collect();
        let but_the_last = |losses: &[Loss]| losses[..losses.len().saturating_sub(1)].to_vec();
        states.extend([but_the_last(&changes), but_the_last(&data), changes, data, unsynced.all()]);

        let mut seen = SortedSet::new();
        states.retain(|losses| seen.insert(self.space.key(losses)));
        states
    }

    /// Up to `wanted` further states. A call that asks for more begins with the same states.
    #[must_use]
    pub fn further(&self, wanted: usize) -> FurtherStates {
        let space = &self.space;
        let first = self.first();
        let count = space.count();
        let lists_max = (wanted + 1).saturating_mul(LISTS_PER_STATE);

        // After the combinations come random states. If all are enumerated, the two alternate.
        let mut stream = Stream::new(0, Purpose::Power, self.operations.len() as u64, 0);
        let combinations = self.combinations(&mut stream);
        let is_enumerated = count <= ENUMERATED_MAX;
        let rest = (0..count).take(lists_max).flat_map(|number| {
            iter::once(space.draw(&mut stream)).chain(is_enumerated.then(|| space.nth(number)))
        });

        // Take one state too many, to learn whether any are left.
        let mut seen: SortedSet<u64> = first.iter().map(|losses| space.key(losses)).collect();
        let new = combinations.chain(rest).filter(|losses| seen.insert(space.key(losses)));
        let mut lists: Vec<_> = new.take(wanted + 1).collect();

        let is_exhausted = is_enumerated && count <= lists_max as u64 && lists.len() <= wanted;
        if is_exhausted {
            return FurtherStates { lists, untried: 0 };
        }

        lists.truncate(wanted);
        let tried = if count == u64::MAX { 0 } else { first.len() + lists.len() };
        FurtherStates { lists, untried: count.saturating_sub(tried as u64).max(1) }
    }

    /// Single losses, pairs and more. These take turns, because one large file has more single
    /// losses than a test can afford.
    fn combinations(&self, stream: &mut Stream) -> impl Iterator<Item = Vec<Loss>> + use<'_, 'a> {
        let axes = self.likely_losses();
        let mut likely: Vec<Loss> =
            take_turns(axes.iter().map(|axis| axis.iter().cloned())).collect();

        // The unlikely losses are all changes, then the smallest parts of files in random order.
        let mut parts = Vec::new();
        for space in &self.space.files {
            parts.extend(space.smallest_parts().map(|part| (space.file, part)));
        }
        stream.shuffle(&mut parts);
        let changes = self.space.unsynced.changes.iter().map(PendingChange::loss);
        let mut unlikely = changes.chain(parts.into_iter().map(|(file, part)| file.loss(part)));
        likely.extend(unlikely.by_ref().take(IN_PAIRS));

        let singles = likely.clone().into_iter().chain(unlikely).map(|loss| vec![loss]);
        let lists = [Box::new(singles), pairs(likely), cross_product(axes)];

        // A device writes one sector at a time.
        let unsynced = self.space.unsynced;
        let is_tear = |loss: &&Loss| match &loss.part {
            LostPart::Bytes(bytes) => bytes.start % SECTOR != 0,
            LostPart::Tail(_) | LostPart::Change(_) => false,
        };
        let is_effective =
            |loss: &Loss| unsynced.file_of(loss).is_none_or(|file| file.loses(&loss.part));
        take_turns(lists.into_iter()).filter(move |losses| {
            losses.iter().filter(is_tear).count() <= 1 && losses.iter().all(is_effective)
        })
    }

    /// The different losses of each recent file, and the recent changes; the likeliest first.
    fn likely_losses(&self) -> Vec<Vec<Loss>> {
        let StateSpace { unsynced, files, tears_sectors, .. } = &self.space;
        let shapes = files.iter().rev().take(RECENT).map(|file| {
            let mut losses = file.first_shapes(self.operations, *tears_sectors);
            losses.extend(file.further_shapes(self.operations, *tears_sectors));
            let mut seen = SortedSet::new();
            losses.retain(|loss| seen.insert(self.space.key(std::slice::from_ref(loss))));
            losses
        });

        let changes = unsynced.changes.iter().rev().take(RECENT).map(PendingChange::loss);
        match unsynced.file_system {
            // The first change that its journal loses takes all later ones along.
            FileSystem::Ext4 => shapes.chain([changes.collect()]).collect(),
            FileSystem::Posix => shapes.chain(changes.map(|change| vec![change])).collect(),
        }
    }
}

/// The combinations with at most one loss of each list. All those of the first n losses of each
/// list come before any other.
fn cross_product(axes: Vec<Vec<Loss>>) -> Lists<'static> {
    Box::new((1..=IN_COMBINATIONS).flat_map(move |count| {
        let empty: Lists<'static> = Box::new(iter::once(Vec::new()));
        axes.iter().rev().fold(empty, |lists, axis| {
            let losses = axis.iter().take(count).map(|loss| vec![loss.clone()]);
            let choices: Vec<_> = iter::once(Vec::new()).chain(losses).collect();
            Box::new(lists.flat_map(move |list| {
                choices.iter().map(|choice| [&list[..], choice].concat()).collect::<Vec<_>>()
            }))
        })
    }))
}

/// The pairs of these losses. All those of the first n come before any other.
fn pairs(losses: Vec<Loss>) -> Lists<'static> {
    let indices = (0..losses.len()).flat_map(|last| (0..last).map(move |first| [first, last]));
    Box::new(indices.map(move |pair| pair.map(|index| losses[index].clone()).into()))
}

/// The first item of each iterator, then the second of each, and so on.
pub fn take_turns<I: Iterator>(all: impl Iterator<Item = I>) -> impl Iterator<Item = I::Item> {
    let mut queue: VecDeque<I> = all.collect();
    iter::from_fn(move || {
        loop {
            let mut next = queue.pop_front()?;
            if let Some(item) = next.next() {
                queue.push_back(next);
                return Some(item);
            }
        }
    })
}
