//! The LSM tree: a memtable, and sorted runs in levels. It has no write-ahead log.
//!
//! ```text
//! memtable                       all changes since the last flush; lost in a crash
//! level 0   [a....z] [c....x]    flushed memtables: keys overlap, the newest is searched first
//! level 1   [a..f][g..p][q..z]   merged runs: no key is in two of them
//! level 2   [a.c][d.f] ...       each level is `growth` times as large as the one above
//! ```
//!
//! Each [`step`](LsmTree::step) flushes the memtable or does a part of a merge. The node calls it
//! between requests. Each step keeps the order of disk operations that
//! [`manifest`](elara_patterns::manifest) requires.
//!
//! Each change of a key is a *version* with a sequence number. A *snapshot* is such a number, and
//! sees the newest version of each key up to it.

use std::cmp::Reverse;
use std::rc::Rc;

use elara_base::node::context::Disk;
use elara_base::node::disk::DiskError;
use elara_base::primitives::ids::LogIndex;
use elara_patterns::bloom_filter::KeyHash;
use elara_patterns::manifest::{FileNumber, VersionEdit};
use elara_patterns::sequence_numbers::{KeyVersion, Memtable};
use elara_patterns::tombstone_retention::MergedVersion;

use crate::components::lsm::manifest_log::ManifestLog;
use crate::components::lsm::run::{Cursor, Merge, Run, RunBuilder, RunLookup};
use crate::components::lsm::{LsmOptions, LsmRules, OpenError, notes};
use crate::components::storage::StorageStart;

/// The number of runs in level 0 that starts a merge.
const LEVEL_0_RUNS: usize = 4;
/// The number of runs in level 0 at which flushes wait for a merge, because a read may have to
/// search all of them.
pub(super) const LEVEL_0_RUNS_MAX: usize = 3 * LEVEL_0_RUNS;
const LEVEL_MAX: u8 = 6;
/// The fill ratio of a full level, in thousandths.
const FULL: u64 = 1_000;

/// A key and its value.
pub type Pair = (Vec<u8>, Vec<u8>);

/// The result of a lookup.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Lookup {
    /// The value, if the key exists.
    pub value: Option<Vec<u8>>,
    /// The number of runs that were read from disk.
    pub runs_read: usize,
}

/// The result of a step.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum CompactionStep {
    /// A flush: the runs contain all changes through this one, so the log can be truncated.
    Flushed(LogIndex),
    /// A part of a merge.
    Merged,
}

#[derive(Debug)]
struct Compaction {
    inputs: Vec<Rc<Run>>,
    merge: Merge,
    level: u8,
    outputs: Vec<Rc<Run>>,
}

/// A log-structured merge tree.
#[derive(Debug)]
pub struct LsmTree {
    options: LsmOptions,
    pub(super) rules: LsmRules,
    manifest: ManifestLog,
    pub(super) memtable: Memtable,
    /// The live runs, in search order.
    runs: Vec<Rc<Run>>,
    last_file_number: FileNumber,
    compaction: Option<Compaction>,
    /// Flushes and merges take turns.
    last_step_flushed: bool,
    /// Whether the last merge was aborted by a read error.
    is_blocked: bool,
    /// The open snapshots, in ascending order.
    snapshots: Vec<LogIndex>,
}

impl LsmTree {
    /// Opens the tree. The changes after [`flushed`](Self::flushed) are missing: replay them from
    /// the log.
    ///
    /// # Errors
    /// `Read` may be transient, and the call can be retried.
    pub fn open(
        disk: &mut Disk<'_>,
        options: LsmOptions,
        rules: LsmRules,
        start: StorageStart,
    ) -> Result<Self, OpenError> {
        let options = LsmOptions { memtable_bytes: options.memtable_bytes.max(1), ..options };
        let manifest = ManifestLog::open(disk, manifest_directory(&options), start)?;
        match disk.create_directory(&options.directory) {
            Ok(()) | Err(DiskError::Exists) => disk.sync_directory("")?,
            Err(error) => return Err(error.into()),
        }

        let last_file_number = manifest.files.last_number;
        let mut tree = Self {
            options,
            rules,
            manifest,
            memtable: Memtable::default(),
            runs: Vec::new(),
            last_file_number,
            compaction: None,
            last_step_flushed: false,
            is_blocked: false,
            snapshots: Vec::new(),
        };
        tree.open_runs(disk)?;
        Ok(tree)
    }

    /// Opens the live runs, and deletes the others.
    fn open_runs(&mut self, disk: &mut Disk<'_>) -> Result<(), OpenError> {
        let mut runs = Vec::new();
        let mut missing = self.manifest.files.numbers.clone();
        for name in disk.list(&self.options.directory)? {
            let Some(number) = name.strip_suffix(".run").and_then(|stem| stem.parse().ok()) else {
                continue;
            };
            let number = FileNumber(number);
            self.last_file_number = self.last_file_number.max(number);

            let path = self.path(number);
            let run = if (self.rules.is_live)(&self.manifest.files, number) {
                Run::open(disk, &path, number)?
            } else {
                None
            };
            match run {
                Some(run) => {
                    missing.remove(&number);
                    runs.push(Rc::new(run));
                }
                // The manifest lists this run, but it is damaged. It stays in `missing`.
                None if missing.contains(&number) => break,
                // This is not synced. If the file comes back, the next `open` deletes it again.
                None => disk.remove(&path)?,
            }
        }

        if !runs.is_empty() {
            disk.note(|| notes::opened(&runs, &self.manifest.files.numbers));
        }
        self.replace_runs(&[], runs);
        if missing.is_empty() { Ok(()) } else { Err(OpenError::Lost("a sorted run is damaged")) }
    }

    /// Closes all files.
    pub fn close(self, disk: &mut Disk<'_>) {
        self.runs.iter().for_each(|run| run.close(disk));
        self.manifest.close(disk);
    }

    /// Deletes all files of a tree that is not open.
    ///
    /// # Errors
    /// Disk errors.
    pub fn delete(disk: &mut Disk<'_>, options: &LsmOptions) -> Result<(), DiskError> {
        for directory in [manifest_directory(options), options.directory.clone()] {
            let names = match disk.list(&directory) {
                Err(DiskError::NotFound) => continue,
                names => names?,
            };
            for name in names {
                disk.remove(&format!("{directory}/{name}"))?;
            }
            disk.sync_directory(&directory)?;
        }
        Ok(())
    }

    fn path(&self, number: FileNumber) -> String {
        format!("{}/{:012}.run", self.options.directory, number.0)
    }

    /// Applies a change in memory. Write it to your log before you acknowledge it.
    pub fn insert(&mut self, version: KeyVersion<'_>) {
        self.memtable.insert(version);
    }

    /// The last flushed change: the runs contain all changes through it.
    #[must_use]
    pub const fn flushed(&self) -> LogIndex {
        self.manifest.files.flushed
    }

    /// Looks up the value that `snapshot` sees.
    ///
    /// # Errors
    /// `Read` if a run is unreadable or damaged.
    pub fn get(
        &self,
        disk: &mut Disk<'_>,
        key: &[u8],
        snapshot: LogIndex,
    ) -> Result<Lookup, DiskError> {
        if let Some(version) = self.memtable.get(key, snapshot) {
            return Ok(Lookup { value: version.value.map(<[u8]>::to_vec), runs_read: 0 });
        }

        let hash = KeyHash::of(key);
        let mut read = Vec::new();
        let mut value = None;
        for run in self.runs.iter().filter(|run| run.covers(key)) {
            if !(self.rules.may_contain)(run.filter(), hash) {
                continue;
            }
            read.push(run);
            match run.get(disk, key, snapshot)? {
                RunLookup::NotFound => {}
                RunLookup::Tombstone => break,
                RunLookup::Value(found) => {
                    value = Some(found);
                    break;
                }
            }
        }

        if !read.is_empty() {
            disk.note(|| notes::lookup(key, &self.runs, &read, value.is_some()));
        }
        Ok(Lookup { value, runs_read: read.len() })
    }

    /// The pairs with `from <= key < to` that `snapshot` sees, in order. Without `to`, the range
    /// has no end.
    ///
    /// # Errors
    /// `Read` if a run is unreadable or damaged.
    pub fn scan(
        &self,
        disk: &mut Disk<'_>,
        (from, to): (&[u8], Option<&[u8]>),
        snapshot: LogIndex,
    ) -> Result<Vec<Pair>, DiskError> {
        let is_before_end = |key: &[u8]| to.is_none_or(|to| key < to);
        let recent =
            self.memtable.versions_from(from).take_while(|version| is_before_end(version.key));
        let mut cursors = vec![Cursor::from_versions(recent)];
        for run in &self.runs {
            if from <= run.last_key() && is_before_end(run.first_key()) {
                cursors.push(Cursor::seek(disk, run.clone(), from)?);
            }
        }

        let mut merge = Merge::new(cursors);
        let mut pairs = Vec::new();
        let mut last_key: Option<Vec<u8>> = None;
        while let Some(KeyVersion { key, sequence, value }) = merge.current()
            && is_before_end(key)
        {
            // The versions of a key come newest first, so the first visible one counts.
            if sequence <= snapshot && last_key.as_deref() != Some(key) {
                last_key = Some(key.to_vec());
                if let Some(value) = value {
                    pairs.push((key.to_vec(), value.to_vec()));
                }
            }
            merge.advance(disk)?;
        }
        Ok(pairs)
    }

    /// Opens a snapshot of the current state. Its versions are kept until it is
    /// [released](Self::release).
    pub fn snapshot(&mut self) -> LogIndex {
        let sequence = self.memtable.newest().max(self.flushed());
        self.snapshots.push(sequence);
        sequence
    }

    /// Releases a snapshot.
    pub fn release(&mut self, snapshot: LogIndex) {
        if let Some(index) = self.snapshots.iter().position(|&open| open == snapshot) {
            self.snapshots.remove(index);
        }
    }

    /// Whether there is work for [`step`](Self::step).
    #[must_use]
    pub fn wants_step(&self) -> bool {
        self.is_full() || self.compaction.is_some() || self.pick_compaction().is_some()
    }

    /// Whether the memtable is full.
    #[must_use]
    pub const fn is_full(&self) -> bool {
        self.memtable.bytes() >= self.options.memtable_bytes
    }

    /// Whether writes must wait for a flush, because the memtable has reached four times its full
    /// size.
    #[must_use]
    pub const fn must_stall_writes(&self) -> bool {
        self.memtable.bytes() >= 4 * self.options.memtable_bytes
    }

    /// Whether the last merge was aborted by a read error. If this persists, a run is probably
    /// damaged.
    #[must_use]
    pub const fn is_blocked(&self) -> bool {
        self.is_blocked
    }

    pub(super) fn level_0_runs(&self) -> usize {
        self.runs.iter().filter(|run| run.level() == 0).count()
    }

    /// Does a flush, or the next part of a merge; `None` if there is nothing to do.
    ///
    /// # Errors
    /// `Read` if a merge was aborted; it will be retried. After any other error, stop the node.
    pub fn step(&mut self, disk: &mut Disk<'_>) -> Result<Option<CompactionStep>, DiskError> {
        let result = self.flush_or_merge(disk);
        self.is_blocked |= result == Err(DiskError::Read);
        result
    }

    /// Does the next step. Flushes and merges take turns, unless level 0 has too many runs.
    fn flush_or_merge(&mut self, disk: &mut Disk<'_>) -> Result<Option<CompactionStep>, DiskError> {
        let wants_merge = self.compaction.is_some() || self.pick_compaction().is_some();
        // A merge takes one step for each run that it writes. If each of these steps allowed a
        // flush, level 0 would grow without limit. But flushes do not wait for a merge that fails.
        let has_room = self.is_blocked || self.level_0_runs() < LEVEL_0_RUNS_MAX;
        let merge_goes_first = wants_merge && (self.last_step_flushed || !has_room);

        self.last_step_flushed = self.is_full() && !merge_goes_first;
        if self.last_step_flushed {
            return self.flush(disk).map(Some);
        }

        if self.compaction.is_none() {
            self.compaction = self.start_compaction(disk)?;
        }
        let Some(compaction) = self.compaction.take() else { return Ok(None) };
        self.compact(disk, compaction)?;
        Ok(Some(CompactionStep::Merged))
    }

    /// Flushes the memtable to a run in level 0.
    ///
    /// # Errors
    /// Disk errors: stop the node.
    pub fn flush(&mut self, disk: &mut Disk<'_>) -> Result<CompactionStep, DiskError> {
        let flushed = self.memtable.newest();
        let mut merge = Merge::new(vec![Cursor::from_versions(self.memtable.versions_from(b""))]);
        let run = self.write_run(disk, &mut merge, 0)?;

        let added: Vec<_> = run.into_iter().collect();
        disk.note(|| notes::flushed(&added));
        self.install(disk, &[], added, flushed)?;

        self.memtable = Memtable::default();
        disk.cover("lsm.flushed");
        Ok(CompactionStep::Flushed(self.flushed()))
    }

    /// Writes merged versions to the next run, until it is full; `None` if no version is needed.
    /// All versions of a key go into the same run.
    fn write_run(
        &mut self,
        disk: &mut Disk<'_>,
        merge: &mut Merge,
        level: u8,
    ) -> Result<Option<Rc<Run>>, DiskError> {
        let mut builder = RunBuilder::default();
        // The previous version, kept or dropped.
        let mut last_key = Vec::new();
        let mut last_sequence = None;

        while let Some(version) = merge.current() {
            // The sequence number of the next newer version of this key; `None` at a new key.
            let newer = if last_key == version.key { last_sequence } else { None };
            if newer.is_none() {
                // Only a merge splits its output. A flush, into level 0, writes a single run.
                if level > 0 && builder.bytes() >= self.options.memtable_bytes {
                    break;
                }
                last_key.clear();
                last_key.extend_from_slice(version.key);
            }

            last_sequence = Some(version.sequence);
            let is_tombstone = version.value.is_none();
            let merged = MergedVersion {
                sequence: version.sequence,
                is_tombstone,
                newer,
                snapshots: &self.snapshots,
                may_hide_older: is_tombstone
                    && self.older_runs(level).any(|run| run.covers(version.key)),
            };

            if (self.rules.is_needed)(&merged) {
                builder.add(version);
            } else if merged.is_needed() {
                // Only an ablation drops a version that is needed. Point it out in the trace.
                disk.note(|| notes::dropped(&version, self.older_runs(level)));
            }
            merge.advance(disk)?;
        }

        if builder.is_empty() {
            return Ok(None);
        }

        self.last_file_number.0 += 1;
        let run =
            builder.write(disk, &self.path(self.last_file_number), self.last_file_number, level)?;
        Ok(Some(Rc::new(run)))
    }

    /// The runs outside of a flush or merge into `level` that may have older versions.
    fn older_runs(&self, level: u8) -> impl Iterator<Item = &Rc<Run>> {
        self.runs.iter().filter(move |run| run.level() > level || level == 0)
    }

    /// Replaces runs in the manifest, and then deletes the old ones. The new ones must be synced.
    /// `flushed` is the last change that a flush has written; a merge passes 0, which keeps the
    /// manifest's value.
    fn install(
        &mut self,
        disk: &mut Disk<'_>,
        removed: &[Rc<Run>],
        added: Vec<Rc<Run>>,
        flushed: LogIndex,
    ) -> Result<(), DiskError> {
        disk.sync_directory(&self.options.directory)?;
        let edit = VersionEdit {
            added: added.iter().map(|run| run.number).collect(),
            removed: removed.iter().map(|run| run.number).collect(),
            flushed,
        };
        self.manifest.log_and_apply(disk, &edit)?;

        self.replace_runs(removed, added);
        for run in removed {
            run.close(disk);
            // This is not synced. If the file comes back, the next `open` deletes it again.
            disk.remove(&self.path(run.number))?;
        }
        Ok(())
    }

    fn replace_runs(&mut self, removed: &[Rc<Run>], added: Vec<Rc<Run>>) {
        self.runs.retain(|run| removed.iter().all(|removed_run| removed_run.number != run.number));
        self.runs.extend(added);
        let search_order = self.rules.search_order;
        self.runs.sort_by_key(|run| search_order(run.level(), run.newest(), run.number));
    }

    fn start_compaction(&mut self, disk: &mut Disk<'_>) -> Result<Option<Compaction>, DiskError> {
        let Some((inputs, level)) = self.pick_compaction() else { return Ok(None) };
        let cursors: Result<_, _> =
            inputs.iter().map(|run| Cursor::seek(disk, run.clone(), b"")).collect();
        let merge = Merge::new(cursors?);
        Ok(Some(Compaction { inputs, merge, level, outputs: Vec::new() }))
    }

    /// Chooses the runs to merge, and the level of the result. The level that is fullest relative
    /// to its maximum size comes first. The inputs are its oldest run (in level 0, all runs), and
    /// all overlapping runs of the next level.
    fn pick_compaction(&self) -> Option<(Vec<Rc<Run>>, u8)> {
        let runs_in = |level: u8| self.runs.iter().filter(move |run| run.level() == level);

        // The fill ratio in thousandths, and the level.
        let mut fullest = (FULL * self.level_0_runs() as u64 / LEVEL_0_RUNS as u64, 0);
        let mut bytes_max = self.options.memtable_bytes as u64;
        for level in 1..LEVEL_MAX {
            bytes_max = bytes_max.saturating_mul(self.options.growth).max(1);
            let bytes: u64 = runs_in(level).map(|run| run.bytes()).sum();
            fullest = fullest.max((FULL * bytes / bytes_max, level));
        }

        let (fullness, level) = fullest;
        if fullness < FULL {
            return None;
        }

        let mut inputs: Vec<_> = match level {
            0 => runs_in(0).cloned().collect(),
            _ => runs_in(level).min_by_key(|run| run.number).cloned().into_iter().collect(),
        };

        let first = inputs.iter().map(|run| run.first_key()).min()?.to_vec();
        let last = inputs.iter().map(|run| run.last_key()).max()?.to_vec();
        let overlaps = |run: &&Rc<Run>| *run.first_key() <= *last && *first <= *run.last_key();
        inputs.extend(runs_in(level + 1).filter(overlaps).cloned());
        Some((inputs, level + 1))
    }

    /// Writes the next output of a merge, and installs the outputs after the last one.
    fn compact(
        &mut self,
        disk: &mut Disk<'_>,
        mut compaction: Compaction,
    ) -> Result<(), DiskError> {
        match self.write_run(disk, &mut compaction.merge, compaction.level) {
            Ok(output) => compaction.outputs.extend(output),
            Err(error) => {
                for run in compaction.outputs {
                    run.close(disk);
                    // If this fails, the next `open` deletes the file.
                    let _ = disk.remove(&self.path(run.number));
                }
                return Err(error);
            }
        }

        if compaction.merge.current().is_some() {
            self.compaction = Some(compaction);
            return Ok(());
        }

        let Compaction { inputs, outputs, .. } = compaction;
        disk.note(|| notes::merged(&inputs, &outputs));
        self.install(disk, &inputs, outputs, LogIndex(0))?;
        self.is_blocked = false;
        disk.cover("lsm.merged");
        Ok(())
    }
}

fn manifest_directory(options: &LsmOptions) -> String {
    format!("{}-manifest", options.directory)
}

/// The sort key for the search order: by level, and newest first in level 0.
pub(super) fn newest_first(level: u8, newest: LogIndex, _: FileNumber) -> (u8, Reverse<u64>) {
    (level, Reverse(newest.0))
}
