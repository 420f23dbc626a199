//! The states that are tried at one crash point.
//!
//! With n unsynced sectors and changes there are up to 2^n states. But a recovery rarely fails for a combination of losses
//! unless it fails for one of them, and a loss that is harmless at first becomes harmful through a later step, which has its own
//! crash point. So this tries each recent loss alone, in each shape, and a few large ones that cover the older losses.
//!
//! ```text
//!   nothing    ##########               # durable, = unsynced and surviving, 0 unsynced and lost
//!   a prefix   ##########=====
//!   zeros      ##########=====00000
//!   a hole     ##########00000=====
//!   all        ##########==========
//! ```

use std::ops::Range;

use elara_base::node::unsynced::{
    BLOCK, Loss, LostPart, PendingChange, PendingFile, SECTOR, Unsynced,
};

use crate::step::{DiskStep, DiskStepKind};

/// The number of the latest changes, files, and runs of a file's sectors, that are lost one by one.
const RECENT: usize = 8;

/// The number of the latest files that get every shape. The others are only empty, or all zeros.
const SHAPED_FILES: usize = 2;

/// The lists of losses to try after `last_step`, the simplest first. The first one is empty. With `tears_sectors`, a sector may
/// be written in part.
#[must_use]
pub fn states(
    unsynced: &Unsynced,
    last_step: Option<&DiskStep>,
    tears_sectors: bool,
) -> Vec<Vec<Loss>> {
    let mut states = vec![Vec::new()];
    states.extend(unsynced.changes.iter().rev().take(RECENT).map(|change| vec![change.loss()]));
    for (age, file) in unsynced.files.iter().rev().take(RECENT).enumerate() {
        let write = last_step.filter(|it| it.kind == DiskStepKind::Write && !it.bytes.is_empty());
        let write = write.filter(|step| step.inode == Some(file.inode));
        let mut parts = vec![LostPart::Tail(0)];
        if age < SHAPED_FILES {
            let written = write.map_or_else(|| span(file), |step| step.bytes.clone());
            parts.extend(shapes(unsynced, file, &written));
            let previous_write = file.lengths.iter().rfind(|len| **len < file.len);
            parts.extend(previous_write.filter(|_| write.is_none()).copied().map(LostPart::Tail));
            parts.extend(tears_sectors.then(|| torn(&written)));
        } else {
            parts.push(LostPart::Bytes(file.durable_len..file.len));
        }
        states.extend(parts.into_iter().map(|part| vec![file.loss(part)]));
    }
    let changes: Vec<_> = unsynced.changes.iter().map(PendingChange::loss).collect();
    let data: Vec<_> = unsynced.files.iter().map(|file| file.loss(LostPart::Tail(0))).collect();
    let but_the_last = |losses: &[Loss]| losses[..losses.len().saturating_sub(1)].to_vec();
    states.extend([but_the_last(&changes), but_the_last(&data), changes, data, unsynced.all()]);

    let mut effects = Vec::new();
    states.retain(|losses| {
        let effective = unsynced.effective(losses);
        let is_new = !effects.contains(&effective);
        effects.push(effective);
        is_new
    });
    states
}

/// The bytes from the first unsynced one to the last.
fn span(file: &PendingFile) -> Range<u64> {
    let (first, last) = file.dirty.first().zip(file.dirty.last()).expect("it has unsynced data");
    first.start..last.end
}

/// The partial losses that are worth a try after these bytes were written.
fn shapes(unsynced: &Unsynced, file: &PendingFile, written: &Range<u64>) -> Vec<LostPart> {
    let cut = |offset: u64| Some(unsynced.boundary(file, offset)).filter(|it| *it > written.start);
    let first_cut = cut(written.start + SECTOR).or_else(|| cut(written.start + BLOCK));
    let first_cut = first_cut.filter(|cut| *cut < written.end);
    let inner_cuts = [cut(written.end - 1), cut(written.start.midpoint(written.end))];
    let mut parts = Vec::new();
    for cut in inner_cuts.into_iter().flatten() {
        parts.extend([LostPart::Tail(cut), LostPart::Bytes(cut..written.end)]);
    }
    if written.end > file.durable_len {
        parts.push(LostPart::Bytes(written.start.max(file.durable_len)..file.len));
    }
    // The overwritten bytes survive, but not the growth.
    if file.first_written < file.durable_len {
        parts.push(LostPart::Tail(file.durable_len));
    }
    // The start of the write is lost, or all that was written before it.
    let start = unsynced.boundary(file, written.start);
    parts.extend(first_cut.map(|cut| LostPart::Bytes(start..cut)));
    parts.push(LostPart::Bytes(0..start));
    if file.dirty.len() > 1 {
        let first = file.dirty.first();
        let runs = file.dirty.iter().rev().take(RECENT).chain(first);
        parts.extend(runs.cloned().map(LostPart::Bytes));
    }
    parts
}

/// The last sector of a write has only the first half of its new bytes.
fn torn(written: &Range<u64>) -> LostPart {
    let start = written.start.max((written.end - 1) / SECTOR * SECTOR);
    LostPart::Bytes(start.midpoint(written.end)..written.end)
}

#[cfg(test)]
mod tests {
    use elara_base::node::unsynced::{ChangeKind, FileSystem};

    use super::*;

    fn texts(unsynced: &Unsynced) -> Vec<String> {
        let text = |losses: Vec<Loss>| losses.iter().map(Loss::to_string).collect::<Vec<_>>();
        states(unsynced, None, false).into_iter().map(|losses| text(losses).join(", ")).collect()
    }

    #[test]
    fn an_append_gets_every_shape_in_the_blocks_of_ext4() {
        let (path, dirty) = ("a".to_owned(), std::iter::once(0..8192).collect());
        let lengths = Vec::new();
        let file = PendingFile {
            inode: 1,
            path,
            back: 0,
            dirty,
            durable_len: 0,
            len: 8192,
            lengths,
            growths: vec![(1, 0)],
            first_written: 0,
        };
        let unsynced =
            Unsynced { file_system: FileSystem::Ext4, changes: Vec::new(), files: vec![file] };
        let expected = [
            "",
            "writes a",
            "tail:4096 a",
            "bytes:4096..8192 a",
            "bytes:0..8192 a",
            "bytes:0..4096 a",
        ];
        assert_eq!(texts(&unsynced), expected);
    }

    #[test]
    fn changes_are_lost_in_order_on_ext4_and_also_alone_on_posix() {
        let change = |call, path: &str| {
            let (kind, path) = (ChangeKind::Create, path.to_owned());
            PendingChange {
                call,
                kind,
                path,
                new_path: None,
                back: 0,
                inode: call,
                is_directory: false,
                lengths: None,
            }
        };
        let changes = vec![change(1, "a"), change(2, "b")];
        let mut unsynced = Unsynced { file_system: FileSystem::Ext4, changes, files: Vec::new() };
        assert_eq!(texts(&unsynced), ["", "create b", "create a"]);
        unsynced.file_system = FileSystem::Posix;
        assert_eq!(texts(&unsynced), ["", "create b", "create a", "create a, create b"]);
    }
}
