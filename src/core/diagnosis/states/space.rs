//! All states that the model of the disk allows at one crash point.
//!
//! A state is one choice on each of these axes. Two choices may leave the same files, so their
//! number is only an upper bound.
//!
//! | axis | choices |
//! |---|---|
//! | the journal of ext4 | the first change that is lost, or none |
//! | each change on posix | it is lost, or not |
//! | each file | its end, any subset of the pieces before that: sectors, or new blocks of ext4 |
//! | the device | the byte at which one sector is torn, or none |

use std::ops::Range;

use elara_base::node::unsynced::{FileSystem, Loss, LostPart, PendingFile, SECTOR, Unsynced};
use elara_base::primitives::digest::Digest;
use elara_base::primitives::random::{Probability, Stream};
use elara_base::primitives::sorted::SortedMap;
use elara_simulation::world::disk::shapes::{boundaries, draw_losses, joined, span};

/// The states of one crash point.
pub(super) struct StateSpace<'a> {
    pub unsynced: &'a Unsynced,
    /// In the order of [`Unsynced::files`].
    pub files: Vec<FileSpace<'a>>,
    pub tears_sectors: bool,
    /// The index of each file, by the name that a loss has for it.
    indices: SortedMap<(&'a str, u32), usize>,
}

/// The states of one file.
pub(super) struct FileSpace<'a> {
    pub file: &'a PendingFile,
    /// The offsets between its pieces, with the start of the first and the end of the last.
    pub cuts: Vec<u64>,
    /// The offsets at which its surviving writes can end, in ascending order.
    pub ends: Vec<u64>,
    /// A loss of data alone cannot make it shorter than this.
    len_min: u64,
}

/// Takes the lowest digit off a number with mixed radices.
const fn pop_digit(number: &mut u64, radix: u64) -> u64 {
    let lowest = *number % radix;
    *number /= radix;
    lowest
}

fn subsets(items: usize) -> u64 {
    2_u64.saturating_pow(u32::try_from(items).unwrap_or(u32::MAX))
}

impl<'a> StateSpace<'a> {
    pub fn new(unsynced: &'a Unsynced, tears_sectors: bool) -> Self {
        let files = unsynced.files.iter().map(|file| FileSpace::new(unsynced, file, tears_sectors));
        let names = unsynced.files.iter().map(|file| (file.path.as_str(), file.back));
        Self { unsynced, files: files.collect(), tears_sectors, indices: names.zip(0..).collect() }
    }

    /// The number of choices; it saturates.
    pub fn count(&self) -> u64 {
        let axes = self.files.iter().map(FileSpace::count).chain([self.tear_choices()]);
        axes.fold(self.change_choices(), u64::saturating_mul)
    }

    /// The number of ways in which the unsynced changes can be lost, including not at all.
    fn change_choices(&self) -> u64 {
        match self.unsynced.file_system {
            FileSystem::Ext4 => self.unsynced.changes.len() as u64 + 1,
            FileSystem::Posix => subsets(self.unsynced.changes.len()),
        }
    }

    /// The losses of the choice with this number. The count must not have saturated.
    pub fn nth(&self, mut number: u64) -> Vec<Loss> {
        let choice = pop_digit(&mut number, self.change_choices());
        let mut losses = Vec::new();
        for (index, change) in (0..).zip(&self.unsynced.changes) {
            let is_lost = match self.unsynced.file_system {
                FileSystem::Ext4 => choice == index + 1,
                FileSystem::Posix => (choice >> index) & 1 == 1,
            };
            if is_lost {
                losses.push(change.loss());
            }
        }

        for file in &self.files {
            losses.extend(file.nth(pop_digit(&mut number, file.count())));
        }
        losses.extend(self.tear(number));
        losses
    }

    /// A random state, as a power failure in a simulation leaves it.
    pub fn draw(&self, stream: &mut Stream) -> Vec<Loss> {
        // Most checks stop at the first damage, so few losses show more than many.
        let survival = Probability::per_million(300_000 + stream.below(700_000));
        let mut losses = draw_losses(self.unsynced, None, survival, stream);
        // About half of the numbers name no tear.
        losses.extend(self.tear(stream.below(2 * self.tear_choices())));
        losses
    }

    /// The runs of bytes before each of which a sector can be torn.
    fn tearable(&self) -> impl Iterator<Item = (&PendingFile, Range<u64>)> {
        let files = if self.tears_sectors { &self.unsynced.files[..] } else { &[] };
        files.iter().flat_map(|file| {
            file.dirty.iter().map(move |run| (file, run.start.max(file.first_written) + 1..run.end))
        })
    }

    /// The number of bytes at which a sector can be torn, plus one for no tear.
    fn tear_choices(&self) -> u64 {
        1 + self.tearable().map(|(_, run)| run.end - run.start).sum::<u64>()
    }

    /// The tear with this number, from 1.
    fn tear(&self, number: u64) -> Option<Loss> {
        let mut rest = number.checked_sub(1)?;
        for (file, run) in self.tearable() {
            if run.contains(&(run.start + rest)) {
                return Some(file.loss(torn_at(file, run.start + rest)));
            }
            rest -= run.end - run.start;
        }
        None
    }

    /// If two lists of losses have the same key, they leave the same disk.
    pub fn key(&self, losses: &[Loss]) -> u64 {
        let effective = self.unsynced.effective(losses);
        let first_data = effective.partition_point(|loss| loss.part.bytes().is_none());
        let (changes, data) = effective.split_at(first_data);

        let mut parts: SortedMap<usize, Vec<&LostPart>> = SortedMap::new();
        for loss in data {
            let index = self.indices.get(&(&loss.path, loss.back)).expect("the loss is effective");
            parts.entry(*index).or_default().push(&loss.part);
        }

        let files = parts.iter().map(|(&index, parts)| (index, self.files[index].key(parts)));
        let damaged: Vec<_> =
            files.filter(|(_, (_, lost_ranges))| !lost_ranges.is_empty()).collect();
        Digest::of(&(changes, damaged))
    }
}

/// The loss of the rest of a sector.
pub(super) fn torn_at(file: &PendingFile, offset: u64) -> LostPart {
    LostPart::Bytes(offset..(offset + 1).next_multiple_of(SECTOR).min(file.len))
}

impl<'a> FileSpace<'a> {
    fn new(unsynced: &Unsynced, file: &'a PendingFile, tears_sectors: bool) -> Self {
        // A device that tears sectors does not keep the blocks of ext4 whole either.
        let file_system = if tears_sectors { FileSystem::Posix } else { unsynced.file_system };
        let inner = boundaries(&Unsynced { file_system, ..Unsynced::default() }, file);
        let Range { start, end } = span(file);
        let cuts = [&[start], &inner[..], &[end]].concat();

        let mut changes = unsynced.changes.iter();
        let is_resized =
            changes.any(|change| change.inode == file.inode && change.lengths.is_some());
        let len_min = if is_resized { 0 } else { file.durable_len.min(end) };

        let ends = cuts.iter().chain(&file.lengths).chain([&file.durable_len]);
        let mut ends: Vec<u64> =
            ends.map(|&offset| offset.max(start).clamp(len_min, end)).collect();
        ends.sort_unstable();
        ends.dedup();
        Self { file, cuts, ends, len_min }
    }

    /// The number of pieces that have an unsynced byte before this offset.
    fn pieces_before(&self, end: u64) -> usize {
        self.cuts.partition_point(|cut| (*cut).max(self.file.first_written) < end)
    }

    fn count(&self) -> u64 {
        self.ends.iter().map(|&end| subsets(self.pieces_before(end))).fold(0, u64::saturating_add)
    }

    /// The losses of the choice with this number: an end, and a subset of the pieces before it.
    fn nth(&self, mut number: u64) -> Vec<Loss> {
        for &end in self.ends.iter().rev() {
            let pieces = self.pieces_before(end);
            if number >= subsets(pieces) {
                number -= subsets(pieces);
                continue;
            }

            // Each bit of the number says whether one piece is lost.
            let lost = (0..pieces).filter(|piece| (number >> piece) & 1 == 1);
            let lost = joined(lost.map(|piece| self.cuts[piece]..self.cuts[piece + 1].min(end)));
            let parts = lost.into_iter().map(LostPart::Bytes).chain([LostPart::Tail(end)]);
            let effective = parts.filter(|part| self.file.loses(part));
            return effective.map(|part| self.file.loss(part)).collect();
        }
        unreachable!("the number is below the count")
    }

    /// The end of its surviving writes, and its lost bytes.
    fn key(&self, parts: &[&LostPart]) -> (u64, Vec<Range<u64>>) {
        let dirty = &self.file.dirty;
        let last = span(self.file).end;
        let next_unsynced = |offset: u64| {
            let run = dirty.get(dirty.partition_point(|run| run.end <= offset));
            run.map_or(last, |run| offset.max(run.start).max(self.file.first_written))
        };

        let lost = parts.iter().filter_map(|part| part.bytes());
        let tails = lost.clone().filter(|bytes| bytes.end == u64::MAX);
        let tail_start = tails.map(|bytes| bytes.start).min().unwrap_or(last);

        // Normalize the ranges: move their bounds to unsynced bytes, and merge those that touch.
        let mut runs: Vec<_> =
            lost.map(|bytes| next_unsynced(bytes.start)..next_unsynced(bytes.end)).collect();
        runs.retain(|run| !run.is_empty());
        runs.sort_unstable_by_key(|run| run.start);
        runs.dedup_by(|later, run| {
            let touches = later.start <= run.end;
            if touches {
                run.end = run.end.max(later.end);
            }
            touches
        });

        (next_unsynced(tail_start.max(self.len_min)), runs)
    }
}
