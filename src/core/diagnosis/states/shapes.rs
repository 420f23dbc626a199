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

use crate::operation::{DiskOperation, DiskOperationKind};
use crate::states::RECENT;
use crate::states::space::{FileSpace, torn_at};

impl FileSpace<'_> {
    /// The shapes that every crash point gets. They tear the last operation if it writes to this
    /// file, and otherwise all its unsynced data.
    pub fn first_shapes(&self, operations: &[DiskOperation], tears_sectors: bool) -> Vec<Loss> {
        let file = self.file;
        let write = operations.last().and_then(|operation| self.written_by(operation));
        let written = write.clone().unwrap_or_else(|| file.first_written..span(file).end);
        let &[start, ref inner @ .., end] = self.cuts_of(&written) else {
            unreachable!("a piece has two bounds")
        };

        // No write survives.
        let mut parts = vec![LostPart::Tail(0)];

        // The write is torn in its middle, or before its last piece.
        for &cut in [inner.get(inner.len() / 2), inner.last()].into_iter().flatten() {
            parts.push(LostPart::Bytes(cut..end));
            parts.push(LostPart::Tail(cut));
        }
        if tears_sectors {
            let [within_last_sector, ..] = self.tears(&written);
            parts.push(within_last_sector);
        }

        // The length survives without the data, or the overwritten bytes without the length.
        if written.end > file.durable_len {
            parts.push(self.zeros_from(written.start));
        }
        parts.push(LostPart::Tail(file.durable_len));

        // The start of the write is lost, or all that was written before it.
        if let Some(&cut) = inner.first() {
            parts.push(LostPart::Bytes(start..cut));
        }
        parts.push(LostPart::Bytes(0..start));

        // One of several dirty ranges is lost, and the others survive.
        if file.dirty.len() > 1 {
            for range in file.dirty.iter().rev().take(RECENT).chain(file.dirty.first()) {
                parts.push(self.pieces_of(range));
            }
        }

        if write.is_none()
            && let Some(&length) = file.lengths.last()
        {
            parts.push(LostPart::Tail(length));
        }
        self.losses(parts)
    }

    /// The recent writes, each lost as a whole, and torn at its front, middle and end.
    pub fn further_shapes(&self, operations: &[DiskOperation], tears_sectors: bool) -> Vec<Loss> {
        let writes = operations.iter().rev().filter_map(|operation| self.written_by(operation));
        let writes: Vec<_> = writes.take(RECENT).collect();

        let mut parts: Vec<_> = writes.iter().map(|written| self.pieces_of(written)).collect();
        parts.extend(self.file.lengths.iter().rev().take(RECENT).copied().map(LostPart::Tail));

        for written in &writes {
            let cuts = self.cuts_of(written);
            let last = cuts.len() - 1;
            let middle = last / 2;

            // The middle piece, all but the first, the first, the last, and all but the last.
            for pieces in [middle..middle + 1, 1..last, 0..1, last - 1..last, 0..last - 1] {
                parts.push(LostPart::Bytes(cuts[pieces.start]..cuts[pieces.end]));
            }
            parts.push(LostPart::Tail(cuts[1]));
            if tears_sectors {
                parts.extend(self.tears(written));
            }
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
        let start = offset.max(self.file.durable_len);
        let end = self.file.len;
        if start < end { self.pieces_of(&(start..end)) } else { LostPart::Tail(0) }
    }

    /// The bytes that an operation has written, if some of them are unsynced.
    fn written_by(&self, operation: &DiskOperation) -> Option<Range<u64>> {
        let bytes = operation.bytes.start.max(self.file.first_written)
            ..operation.bytes.end.min(self.file.len);
        let is_own =
            operation.kind == DiskOperationKind::Write && operation.inode == Some(self.file.inode);
        (is_own && self.file.loses(&LostPart::Bytes(bytes.clone()))).then_some(bytes)
    }

    /// The bounds of the pieces that have some of these bytes, or of the nearest one.
    fn cuts_of(&self, bytes: &Range<u64>) -> &[u64] {
        let last = self.cuts.partition_point(|cut| *cut < bytes.end).clamp(1, self.cuts.len() - 1);
        let first = self.cuts.partition_point(|cut| *cut <= bytes.start).clamp(1, last) - 1;
        &self.cuts[first..=last]
    }

    /// The loss of the whole pieces that have some of these bytes.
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

    /// The losses of those parts that have unsynced data.
    fn losses(&self, parts: Vec<LostPart>) -> Vec<Loss> {
        let effective = parts.into_iter().filter(|part| self.file.loses(part));
        effective.map(|part| self.file.loss(part)).collect()
    }
}
