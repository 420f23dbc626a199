//! The single losses of a file that are most likely to break a recovery.
//!
//! ```text
//!   nothing    ##########               # durable, = unsynced and surviving, 0 unsynced and lost
//!   a prefix   ##########=====
//!   zeros      ##########=====00000
//!   a hole     ##########00000=====
//! ```

use std::ops::Range;

use elara_base::node::unsynced::{Loss, LostPart, SECTOR};
use elara_simulation::world::disk::shapes::span;

use crate::states::RECENT;
use crate::states::space::{FileSpace, torn_at};
use crate::step::{DiskStep, DiskStepKind};

impl FileSpace<'_> {
    /// The shapes that every crash point gets. They tear the last step if it writes to this file,
    /// and otherwise all its unsynced data.
    pub fn first_shapes(&self, steps: &[DiskStep], tears_sectors: bool) -> Vec<Loss> {
        let file = self.file;
        let write = steps.last().and_then(|step| self.written_by(step));
        let written = write.clone().unwrap_or_else(|| file.first_written..span(file).end);
        let cuts = self.cuts_of(&written);
        let (start, end, inner) = (cuts[0], cuts[cuts.len() - 1], &cuts[1..cuts.len() - 1]);
        let mut parts = vec![LostPart::Tail(0)];
        for &cut in [inner.get(inner.len() / 2), inner.last()].into_iter().flatten() {
            parts.extend([LostPart::Bytes(cut..end), LostPart::Tail(cut)]);
        }
        parts.extend(tears_sectors.then(|| self.tears(&written)[0].clone()));
        // The length survives without the data, or the overwritten bytes without the length.
        parts.extend((written.end > file.durable_len).then(|| self.zeros_from(written.start)));
        parts.push(LostPart::Tail(file.durable_len));
        // The start of the write is lost, or all that was written before it.
        parts.extend(inner.first().map(|&cut| LostPart::Bytes(start..cut)));
        parts.push(LostPart::Bytes(0..start));
        if file.dirty.len() > 1 {
            let runs = file.dirty.iter().rev().take(RECENT).chain(file.dirty.first());
            parts.extend(runs.map(|run| self.pieces_of(run)));
        }
        parts.extend(file.lengths.last().filter(|_| write.is_none()).copied().map(LostPart::Tail));
        self.losses(parts)
    }

    /// The recent writes, each lost as a whole, and torn at its front, middle and end.
    pub fn further_shapes(&self, steps: &[DiskStep], tears_sectors: bool) -> Vec<Loss> {
        let writes = steps.iter().rev().filter_map(|step| self.written_by(step));
        let writes: Vec<_> = writes.take(RECENT).collect();
        let mut parts: Vec<_> = writes.iter().map(|it| self.pieces_of(it)).collect();
        parts.extend(self.file.lengths.iter().rev().take(RECENT).copied().map(LostPart::Tail));
        for written in &writes {
            let cuts = self.cuts_of(written);
            let (middle, last) = ((cuts.len() - 1) / 2, cuts.len() - 1);
            let pieces = [middle..middle + 1, 1..last, 0..1, last - 1..last, 0..last - 1];
            parts.extend(pieces.map(|it| LostPart::Bytes(cuts[it.start]..cuts[it.end])));
            parts.push(LostPart::Tail(cuts[1]));
            parts.extend(self.tears(written).into_iter().filter(|_| tears_sectors));
        }
        self.losses(parts)
    }

    /// The loss of each piece alone, and each end.
    pub fn smallest_parts(&self) -> impl Iterator<Item = LostPart> {
        let pieces = self.cuts.windows(2).map(|pair| LostPart::Bytes(pair[0]..pair[1]));
        pieces.chain(self.ends.iter().copied().map(LostPart::Tail))
    }

    /// The file has its new length, but no new data from the piece with this offset on.
    pub fn zeros_from(&self, offset: u64) -> LostPart {
        let (start, end) = (offset.max(self.file.durable_len), self.file.len);
        if start < end { self.pieces_of(&(start..end)) } else { LostPart::Tail(0) }
    }

    /// The bytes that a step has written, if some of them are unsynced.
    fn written_by(&self, step: &DiskStep) -> Option<Range<u64>> {
        let bytes =
            step.bytes.start.max(self.file.first_written)..step.bytes.end.min(self.file.len);
        let is_own = step.kind == DiskStepKind::Write && step.inode == Some(self.file.inode);
        (is_own && self.file.loses(&LostPart::Bytes(bytes.clone()))).then_some(bytes)
    }

    /// The bounds of the pieces that have some of these bytes, or of the nearest one.
    fn cuts_of(&self, bytes: &Range<u64>) -> &[u64] {
        let last = self.cuts.partition_point(|cut| *cut < bytes.end).clamp(1, self.cuts.len() - 1);
        let first = self.cuts.partition_point(|cut| *cut <= bytes.start).clamp(1, last) - 1;
        &self.cuts[first..=last]
    }

    fn pieces_of(&self, bytes: &Range<u64>) -> LostPart {
        let cuts = self.cuts_of(bytes);
        LostPart::Bytes(cuts[0]..cuts[cuts.len() - 1])
    }

    /// Tears in the middle of a write's last sector, after its first byte, and before its last.
    fn tears(&self, written: &Range<u64>) -> [LostPart; 3] {
        let last_sector = written.start.max((written.end - 1) / SECTOR * SECTOR);
        [last_sector.midpoint(written.end), written.start + 1, written.end - 1]
            .map(|offset| torn_at(self.file, offset))
    }

    fn losses(&self, parts: Vec<LostPart>) -> Vec<Loss> {
        parts.into_iter().filter(|it| self.file.loses(it)).map(|it| self.file.loss(it)).collect()
    }
}
