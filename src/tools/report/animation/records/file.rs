//! A file as a list of records, and the effects of power failures and recoveries on them.

use elara_base::node::unsynced::{ChangeKind, LostPart};

#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum RecordState {
    Unsynced,
    Synced,
    /// A power failure took all of its bytes.
    Lost,
    /// A power failure took some of its bytes.
    Torn,
    /// It is torn, and recovery has rejected it for this reason.
    Rejected(&'static str),
    /// It was torn, and recovery has cut it off.
    Truncated,
}

impl RecordState {
    pub const fn name(self) -> &'static str {
        match self {
            Self::Unsynced => "not synced",
            Self::Synced => "synced",
            Self::Lost => "lost",
            Self::Torn => "torn",
            Self::Rejected(reason) => reason,
            Self::Truncated => "truncated",
        }
    }

    const fn is_intact(self) -> bool {
        matches!(self, Self::Unsynced | Self::Synced)
    }
}

pub(super) struct FileRecord {
    pub text: String,
    pub state: RecordState,
    /// The lengths of its file before and after it was written.
    start: u64,
    end: u64,
}

#[derive(Clone, Copy, Default, PartialEq, Eq)]
pub(super) enum FilePresence {
    #[default]
    Present,
    /// It is deleted, but still drawn.
    Deleted,
    /// It is deleted and no longer drawn. A power failure may bring it back.
    Hidden,
}

#[derive(Default)]
pub(super) struct RecordFile {
    pub label: Option<String>,
    /// Its level in an LSM tree, if the lesson draws that level.
    pub level: Option<u8>,
    pub records: Vec<FileRecord>,
    pub presence: FilePresence,
    pub is_read: bool,
    /// Its length, and its length before the latest write, in bytes.
    pub bytes: u64,
    bytes_before: u64,
}

impl RecordFile {
    /// Adds the records of the latest write.
    pub fn add(&mut self, texts: &[String], state: RecordState) {
        let record = |text| FileRecord { text, state, start: self.bytes_before, end: self.bytes };
        self.records.extend(texts.iter().cloned().map(record));
    }

    /// Follows a write or a truncation that leaves the file with this length. Rejected records stay
    /// visible as truncated; lost ones, and others beyond the end, disappear.
    pub fn resize(&mut self, bytes: u64) {
        if self.is_deleted() {
            *self = Self::default();
        }

        self.records.retain_mut(|record| {
            let is_within_file = record.end <= bytes;
            record.state = match (record.state, is_within_file) {
                (RecordState::Rejected(_), _) | (RecordState::Truncated, false) => {
                    RecordState::Truncated
                }
                // Recovery has accepted it, so the lost bytes were only padding.
                (RecordState::Torn, true) => RecordState::Unsynced,
                (state, true) if state.is_intact() => state,
                _ => return false,
            };
            true
        });
        self.bytes_before = std::mem::replace(&mut self.bytes, bytes);
    }

    /// Follows a sync that began when the file had this length.
    pub fn sync(&mut self, bytes: u64) {
        for record in &mut self.records {
            if record.state == RecordState::Unsynced && record.end <= bytes {
                record.state = RecordState::Synced;
            }
        }
    }

    pub const fn delete(&mut self) {
        self.presence = FilePresence::Deleted;
        self.bytes = 0;
    }

    /// Follows one loss of a power failure.
    pub fn lose(&mut self, part: &LostPart) {
        // If its creation is lost, the whole file is gone.
        if *part == LostPart::Change(ChangeKind::Create) && !self.is_deleted() {
            self.records.iter_mut().for_each(|record| record.state = RecordState::Lost);
            self.delete();
        }

        let Some(lost) = part.bytes() else { return };
        for FileRecord { state, start, end, .. } in &mut self.records {
            if *state == RecordState::Unsynced && lost.start < *end && *start < lost.end {
                let is_whole = lost.start <= *start && *end <= lost.end;
                *state = if is_whole { RecordState::Lost } else { RecordState::Torn };
            }
        }
    }

    /// Follows a recovery that has read this file, and found a torn tail.
    pub fn reject_torn(&mut self) {
        for record in self.records.iter_mut().filter(|record| record.state == RecordState::Torn) {
            let reason = if record.end <= self.bytes { "bad checksum" } else { "incomplete" };
            record.state = RecordState::Rejected(reason);
        }
    }

    /// Stops showing the latest read, deletion and truncation.
    pub fn clear_remarks(&mut self) {
        self.is_read = false;
        self.records.retain(|record| record.state != RecordState::Truncated);
        if self.is_deleted() {
            self.presence = FilePresence::Hidden;
        }
    }

    pub fn is_deleted(&self) -> bool {
        self.presence != FilePresence::Present
    }

    /// The state of the first record that is not intact.
    pub fn damage(&self) -> Option<RecordState> {
        self.records.iter().map(|record| record.state).find(|state| !state.is_intact())
    }
}
