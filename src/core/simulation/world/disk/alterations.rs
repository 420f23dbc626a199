//! Changes to a disk while its machine is off: an empty disk, an older copy, and damage to a file.

use std::ops::Range;

use elara_base::primitives::random::Stream;
use elara_base::trace::{DamageKind, DamagedFile};

use crate::world::disk::SimulatedDisk;
use crate::world::disk::sectors::SECTOR_BYTES;
use crate::world::disk::sparse::SparseBytes;
use crate::world::disk::tree::{FileTree, InodeId};
use crate::world::disk::undo_log::Interruption;
use crate::world::fault::FileDamage;
use crate::world::path_pattern::{compile, visible_path};

/// The content of a disk at an earlier time.
#[derive(Clone, Debug)]
pub(crate) struct DiskCopy(FileTree);

/// A file that a fault could damage.
struct Candidate {
    path: String,
    file: InodeId,
    /// The end of its last byte that is not zero.
    data_end: usize,
}

impl SimulatedDisk {
    /// Replaces the disk by a new one. Open files are closed, and running syncs never end. Active
    /// faults continue.
    pub fn wipe(&mut self) {
        let tree = self.initial_image.as_ref().map(|image| FileTree::clone(&image.0));
        self.restore(DiskCopy(tree.unwrap_or_default()));
    }

    /// Turns a clone of a disk into a snapshot of its device, which has what a power failure would
    /// leave.
    pub(crate) fn into_copy(mut self, interruption: Interruption) -> DiskCopy {
        self.power_failure(interruption);
        DiskCopy(self.tree)
    }

    /// Like [`wipe`](Self::wipe), but the new disk has this content.
    pub(crate) fn restore(&mut self, DiskCopy(tree): DiskCopy) {
        self.finalize_operations();
        self.background_syncs.clear();
        self.forget_process();

        self.tree = tree;
        self.inode_marks.clear();
        self.power_failures += 1;
        self.alterations += 1;
    }

    /// Keeps random damage away from the files with these paths.
    pub(crate) fn exempt_from_damage(&mut self, paths: Vec<String>) {
        self.spared = paths;
    }

    /// The files that random damage must leave alone.
    pub(super) fn spared_files(&self) -> Vec<InodeId> {
        if self.spared.is_empty() {
            return Vec::new();
        }

        // Treat all pending changes of names as durable, so that only the current paths count.
        let paths = self.tree.last_paths(self.tree.pending().len());
        let is_spared = |file| paths.of(file).is_some_and(|path| self.spared.contains(&path));
        self.tree.files().map(|(file, _)| file).filter(|&file| is_spared(file)).collect()
    }

    /// Whether there is a file that this fault can damage.
    pub(crate) fn has_file_to_damage(&self, damage: &FileDamage) -> bool {
        !self.candidates(damage).is_empty()
    }

    /// Damages one random file among those that match, if any. Call it after a power failure, when
    /// the cache is the same as the platter, which holds the durable data.
    pub(crate) fn damage(
        &mut self,
        damage: &FileDamage,
        stream: &mut Stream,
    ) -> Option<DamagedFile> {
        assert!(self.tree.pending().is_empty(), "a power failure has settled all names");
        let candidates = self.candidates(damage);
        let Candidate { path, file, data_end } = stream.pick(&candidates)?;
        let content = self.tree.file_mut(*file);
        let range = damaged_range(damage, *data_end, content.bytes().len(), stream);

        match damage.kind {
            DamageKind::Flip | DamageKind::Zero => {
                let mut bytes = vec![0; range.len()];
                if damage.kind == DamageKind::Flip {
                    content.bytes().read(range.start, &mut bytes);
                    bytes[0] ^= 1 << stream.below(8);
                }
                // This is never undone, so the overwritten bytes and the edit are dropped.
                content.alter(|all| drop(all.write(range.start, &bytes, &mut Vec::new())));
            }
            DamageKind::Truncate => {
                content.alter(|all| drop(all.set_len(range.start)));
            }
            DamageKind::Remove => {
                let removal = self.tree.plan_remove(path).expect("the file has this name");
                self.tree.apply(removal);
                // Make the removal durable at once.
                self.tree.settle(|_| true);
            }
        }

        self.alterations += 1;
        let path = visible_path(path).expect("the pattern has matched it").to_owned();
        Some(DamagedFile { path, kind: damage.kind, bytes: range.start as u64..range.end as u64 })
    }

    /// The files that match the fault's pattern and have data for it to damage.
    fn candidates(&self, damage: &FileDamage) -> Vec<Candidate> {
        let pattern = compile(damage.file);
        // Treat all pending changes of names as durable, so that only the current paths count.
        let paths = self.tree.last_paths(self.tree.pending().len());

        let mut candidates = Vec::new();
        for (file, content) in self.tree.files() {
            let Some(path) = paths.of(file) else { continue };
            let matches = visible_path(&path).is_some_and(|known| pattern.is_match(known));
            let is_spared = damage.skips_config_files() && self.spared.contains(&path);
            if !matches || is_spared {
                continue;
            }

            let data_end = data_end(content.bytes());
            if damage.kind == DamageKind::Remove || damage.offset.unwrap_or(0) < data_end as u64 {
                candidates.push(Candidate { path, file, data_end });
            }
        }
        candidates
    }
}

/// The offset after the last byte that is not zero.
fn data_end(bytes: &SparseBytes) -> usize {
    let mut end = 0;
    let mut position = 0;
    while let Some(run) = bytes.next_data(position) {
        let mut data = vec![0; run.len()];
        bytes.read(run.start, &mut data);
        if let Some(last) = data.iter().rposition(|&byte| byte != 0) {
            end = run.start + last + 1;
        }
        position = run.end;
    }
    end
}

/// The bytes that `damage` changes or cuts off in a file of `len` bytes, which has only zeros from
/// `data_end` on. If the fault states no offset, the range begins at random before `data_end`.
fn damaged_range(
    damage: &FileDamage,
    data_end: usize,
    len: usize,
    stream: &mut Stream,
) -> Range<usize> {
    let end = data_end as u64;
    let start = match (damage.kind, damage.offset) {
        (DamageKind::Remove, _) => 0,
        (_, Some(offset)) => offset,
        (_, None) => stream.below(end),
    };

    let count = match damage.kind {
        DamageKind::Flip => 1,
        DamageKind::Zero => SECTOR_BYTES as u64,
        DamageKind::Truncate | DamageKind::Remove => return start as usize..len,
    };
    start as usize..start.saturating_add(count).min(end) as usize
}
