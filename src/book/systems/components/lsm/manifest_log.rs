//! The manifest, which says which files of the LSM tree are live. On disk it is a log of edits in a
//! [`Storage`], each of which adds and removes files. After [`EDITS_MAX`] edits, a snapshot
//! replaces them.

use std::rc::Rc;

use elara_base::node::context::Disk;
use elara_base::node::disk::DiskError;
use elara_base::primitives::ids::LogIndex;
use elara_patterns::manifest::{FileNumber, LiveFiles, VersionEdit};

use crate::components::encodable::{Encodable, impl_encodable};
use crate::components::lsm::{GENERATION, OpenError, require_sound};
use crate::components::storage::{LogRecord, Snapshot, Storage, StorageOptions, StorageStart};

const EDITS_MAX: u64 = 100;

#[derive(Debug)]
pub(super) struct ManifestLog {
    storage: Storage,
    /// The last edit that the snapshot covers.
    covered: LogIndex,
    pub(super) files: LiveFiles,
}

impl ManifestLog {
    /// Opens the manifest in `directory`, and replays it.
    pub(super) fn open(
        disk: &mut Disk<'_>,
        directory: String,
        start: StorageStart,
    ) -> Result<Self, OpenError> {
        let options = StorageOptions { directory, ..StorageOptions::default() };
        let opened = require_sound(Storage::open(disk, options, start)?)?;

        let mut files = LiveFiles::default();
        let mut covered = LogIndex(0);
        if let Some(snapshot) = &opened.snapshot {
            covered = snapshot.index;
            files = LiveFiles::from_bytes(&snapshot.body).expect("the checksum was verified");
        }

        for record in opened.records.iter().filter(|record| record.index > covered) {
            let edit = VersionEdit::from_bytes(&record.payload);
            files.apply(&edit.expect("the checksum was verified"));
        }
        Ok(Self { storage: opened.storage, covered, files })
    }

    pub(super) fn close(self, disk: &mut Disk<'_>) {
        self.storage.close(disk);
    }

    /// Makes an edit durable, and then applies it to the live files.
    pub(super) fn log_and_apply(
        &mut self,
        disk: &mut Disk<'_>,
        edit: &VersionEdit,
    ) -> Result<(), DiskError> {
        let index = self.storage.last_index().next();
        let payload = Rc::from(edit.to_bytes());
        let record = LogRecord { kind: 0, generation: GENERATION, index, payload };
        self.storage.append(disk, &[record])?;
        self.storage.sync(disk)?;
        self.files.apply(edit);

        if index.0 - self.covered.0 >= EDITS_MAX {
            let body = Rc::from(self.files.to_bytes());
            self.storage.save_snapshot(disk, &Snapshot { index, generation: GENERATION, body })?;
            self.storage.discard_through(disk, index)?;
            self.covered = index;
        }
        Ok(())
    }
}

impl_encodable!(struct FileNumber { 0 });
impl_encodable!(struct VersionEdit { added, removed, flushed });
impl_encodable!(struct LiveFiles { numbers, flushed, last_number });
