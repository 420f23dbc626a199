//! Drawing the losses of a power failure, in the shapes that real file systems leave.
//!
//! ```text
//!   nothing    ########|                       the file as it was synced
//!   a prefix   ########|======                 it ends where a write or a sector has ended
//!   zeros      ########|======000000000        its length reached the platter before its last data
//!   holes      ########|===000===000===
//!   all        ########|===============
//! ```
//!
//! Two coin tosses decide for each file, and for a journal. If both lose, nothing survives; if both
//! keep, all does. Otherwise it is something between. So a survival of 0 or 1 is certain, and with
//! even odds each shape is frequent, whatever the amount of data.

use std::ops::Range;

use elara_base::node::unsynced::{
    FileSystem, Loss, LostPart, PendingChange, PendingFile, SECTOR, Unsynced,
};
use elara_base::primitives::random::{Probability, Stream};

/// A file with holes is cut at no more than this many places, so that the list of losses stays
/// short.
const CUTS_MAX: usize = 15;

/// One in this many files with holes or zeros is also cut short.
const SHORTER_ONE_IN: u64 = 4;

/// One in this many prefixes ends at the durable length, if that lies within the unsynced data.
const NO_GROWTH_ONE_IN: u64 = 8;

/// A sector of which only the first bytes reach the platter.
#[derive(Clone, Debug)]
pub struct Tear {
    /// Its file.
    pub inode: u64,
    /// The rest of the sector.
    pub lost: Range<u64>,
}

/// Chooses at random which unsynced changes and data a power failure loses. `survival` is the
/// chance of survival in each coin toss, and `tear` is the half-written sector, if any.
pub fn draw_losses(
    unsynced: &Unsynced,
    mut tear: Option<Tear>,
    survival: Probability,
    stream: &mut Stream,
) -> Vec<Loss> {
    let mut sampler = LossSampler { survival, stream };
    let mut losses = sampler.lost_changes(unsynced);
    for file in &unsynced.files {
        let parts = match tear.take_if(|tear| tear.inode == file.inode) {
            Some(tear) => sampler.torn(unsynced, file, tear.lost),
            None => sampler.shape(unsynced, file),
        };
        losses.extend(parts.into_iter().map(|part| file.loss(part)));
    }
    losses
}

/// The random choices of one power failure.
struct LossSampler<'a> {
    survival: Probability,
    stream: &'a mut Stream,
}

impl LossSampler<'_> {
    /// Tosses a coin for something unsynced. Returns whether it survives.
    fn survives(&mut self) -> bool {
        self.stream.chance(self.survival)
    }

    fn one_in(&mut self, count: u64) -> bool {
        self.stream.below(count) == 0
    }

    /// Tosses a coin twice. Returns `Some(true)` if everything survives, `Some(false)` if nothing
    /// does, and `None` if the tosses disagree, so that the caller chooses a partial loss.
    fn all_or_nothing(&mut self) -> Option<bool> {
        let first = self.survives();
        (self.survives() == first).then_some(first)
    }

    /// Draws the lost changes. Without a journal, a coin decides for each. A journal loses all
    /// changes from some point on, so only the first of them is listed.
    fn lost_changes(&mut self, unsynced: &Unsynced) -> Vec<Loss> {
        let changes = &unsynced.changes;
        if unsynced.file_system == FileSystem::Posix || changes.len() < 2 {
            let mut losses = Vec::new();
            for change in changes {
                if !self.survives() {
                    losses.push(change.loss());
                }
            }
            return losses;
        }

        let kept = match self.all_or_nothing() {
            Some(true) => changes.len(),
            Some(false) => 0,
            None => 1 + self.stream.below(changes.len() as u64 - 1) as usize,
        };
        changes.get(kept).map(PendingChange::loss).into_iter().collect()
    }

    /// Chooses at random what a file without a torn sector loses of its unsynced data: nothing, all
    /// (the tail from offset 0), or a part. A partial loss leaves a prefix, zeros at the end, or
    /// holes, with equal odds.
    fn shape(&mut self, unsynced: &Unsynced, file: &PendingFile) -> Vec<LostPart> {
        if let Some(survives) = self.all_or_nothing() {
            return if survives { Vec::new() } else { vec![LostPart::Tail(0)] };
        }

        let cuts = boundaries(unsynced, file);
        match self.stream.below(3) {
            0 => match self.prefix(file, &cuts) {
                Some(end) => vec![LostPart::Tail(end)],
                None => self.holes(file, cuts),
            },
            1 => self.zeros(file, &cuts),
            _ => {
                // Holes, and now and then a shorter file too.
                let tail = match self.prefix(file, &cuts) {
                    Some(end) if self.one_in(SHORTER_ONE_IN) && end >= file.durable_len => {
                        Some(LostPart::Tail(end))
                    }
                    _ => None,
                };
                let mut parts = self.holes(file, cuts);
                parts.extend(tail);
                parts
            }
        }
    }

    /// Picks the offset up to which a file's data survive: the end of a write or one of the sector
    /// boundaries `cuts`, with even odds; `None` if there is neither. Now and then it is the
    /// durable length: the overwritten bytes have survived, but not the growth.
    fn prefix(&mut self, file: &PendingFile, cuts: &[u64]) -> Option<u64> {
        let Range { start, end } = span(file);
        if (start + 1..end).contains(&file.durable_len) && self.one_in(NO_GROWTH_ONE_IN) {
            return Some(file.durable_len);
        }

        let at_write = cuts.is_empty() || (!file.lengths.is_empty() && self.one_in(2));
        self.stream.pick(if at_write { &file.lengths } else { cuts }).copied()
    }

    /// Loses the data from some offset on, while the file keeps all or part of its new length. So
    /// lost appends read as zeros. `cuts` are the offsets at which lost and surviving data can
    /// meet.
    fn zeros(&mut self, file: &PendingFile, cuts: &[u64]) -> Vec<LostPart> {
        let Range { start, end } = span(file);
        let loses_all = self.one_in(2);
        let from = match self.stream.pick(cuts) {
            Some(&cut) if !loses_all => cut,
            _ => start,
        };

        let is_shorter = self.one_in(SHORTER_ONE_IN);
        match self.prefix(file, cuts) {
            Some(len) if is_shorter && len > from.max(file.durable_len) => {
                vec![LostPart::Bytes(from..len), LostPart::Tail(len)]
            }
            _ => vec![LostPart::Bytes(from..end)],
        }
    }

    /// Splits the unsynced data at the offsets `cuts`, tosses a coin for each piece, and returns
    /// the lost ones.
    fn holes(&mut self, file: &PendingFile, cuts: Vec<u64>) -> Vec<LostPart> {
        let mut lost_pieces = Vec::new();
        for piece in self.pieces(file, cuts, &[]) {
            if !self.survives() {
                lost_pieces.push(piece);
            }
        }
        joined(lost_pieces.into_iter()).into_iter().map(LostPart::Bytes).collect()
    }

    /// Returns the parts that a file loses if the power fails in the middle of writing a sector.
    /// `unwritten`, the end of that sector, is always lost. A coin decides for each other piece.
    /// The file ends with the last piece that has new data.
    fn torn(
        &mut self,
        unsynced: &Unsynced,
        file: &PendingFile,
        unwritten: Range<u64>,
    ) -> Vec<LostPart> {
        // The torn sector is cut out as a piece of its own, for which no coin is tossed.
        let sector_start = unwritten.start / SECTOR * SECTOR;
        let pieces = self.pieces(file, boundaries(unsynced, file), &[sector_start, unwritten.end]);
        let mut lost_pieces = Vec::new();
        for piece in pieces {
            if piece.start != sector_start && !self.survives() {
                lost_pieces.push(piece);
            }
        }
        let mut lost = joined(lost_pieces.into_iter());

        // A loss that reaches the end of the unsynced data cuts the file short there.
        let tail =
            lost.pop_if(|last| last.end == span(file).end).map(|last| LostPart::Tail(last.start));
        [unwritten].into_iter().chain(lost).map(LostPart::Bytes).chain(tail).collect()
    }

    /// Splits the unsynced data into byte ranges that survive or are lost independently. It splits
    /// at all offsets in `needed`, and at those in `cuts`, or a random sample if they are too many.
    fn pieces(
        &mut self,
        file: &PendingFile,
        mut cuts: Vec<u64>,
        needed: &[u64],
    ) -> Vec<Range<u64>> {
        if cuts.len() > CUTS_MAX {
            cuts = (0..CUTS_MAX).filter_map(|_| self.stream.pick(&cuts).copied()).collect();
        }

        let Range { start, end } = span(file);
        cuts.extend([start, end].iter().chain(needed));
        cuts.sort_unstable();
        cuts.dedup();
        cuts.windows(2).map(|pair| pair[0]..pair[1]).collect()
    }
}

/// The range from the first unsynced byte of a file to the last.
#[must_use]
pub fn span(file: &PendingFile) -> Range<u64> {
    file.dirty[0].start..file.dirty[file.dirty.len() - 1].end
}

/// The offsets at which surviving and lost data of a file can meet, in order. There are unsynced
/// data on both sides of each.
#[must_use]
pub fn boundaries(unsynced: &Unsynced, file: &PendingFile) -> Vec<u64> {
    let sectors = file.dirty.iter().flat_map(|run| run.clone().step_by(SECTOR as usize));
    let mut cuts: Vec<u64> = sectors.map(|start| unsynced.boundary(file, start)).collect();
    cuts.retain(|&cut| cut > span(file).start);
    cuts.sort_unstable();
    cuts.dedup();
    cuts
}

/// Joins the ascending ranges that touch.
pub fn joined(ranges: impl Iterator<Item = Range<u64>>) -> Vec<Range<u64>> {
    let mut runs: Vec<Range<u64>> = Vec::new();
    for range in ranges {
        match runs.last_mut() {
            Some(last) if last.end == range.start => last.end = range.end,
            _ => runs.push(range),
        }
    }
    runs
}
