//! The unsynced part of a file, and the part of it that a running sync writes. The *platter* holds
//! the durable data, and the *cache* the data that the node sees.

use std::ops::Range;

use elara_base::primitives::time::Instant;

use crate::world::disk::sectors::{Sector, SectorList};

/// The differences between the platter and the cache.
#[derive(Clone, Debug, Default)]
pub struct Differences {
    /// The differing sectors, each with its *image*: its content on the platter. A short image
    /// continues with zeros, up to `platter_len`.
    pub sectors: SectorList,
    /// The length of the file on the platter.
    pub platter_len: usize,
    /// The offset at which the last synced append begins.
    pub len_before_append: usize,
    /// The writes and resizes since the last sync, in order. They keep no data.
    pub history: Vec<PastEdit>,
    /// Whether a sync has reported some of these differences as durable.
    pub is_reported_durable: bool,
}

/// The call that changed something.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct CallStamp {
    /// Its number, from 1.
    pub call: u64,
    pub began: Instant,
}

/// A write or a resize.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct PastEdit {
    pub stamp: CallStamp,
    /// The written bytes. For a resize, the empty range at the new length.
    pub bytes: Range<usize>,
    pub len_before: usize,
}

impl PastEdit {
    pub const fn is_resize(&self) -> bool {
        self.bytes.start == self.bytes.end
    }

    pub const fn grows_file(&self) -> bool {
        self.bytes.end > self.len_before
    }
}

impl Differences {
    /// Splits the unsynced edits into those up to and including the disk call with this number, and
    /// those after it.
    pub fn history_around(&self, call: u64) -> (&[PastEdit], &[PastEdit]) {
        self.history.split_at(self.history.partition_point(|edit| edit.stamp.call <= call))
    }

    /// The file's length if only the resizes among `edits` survive: the length that the last resize
    /// has set, or else the length on the platter.
    pub fn resized_len(&self, edits: &[PastEdit]) -> usize {
        edits.iter().rfind(|edit| edit.is_resize()).map_or(self.platter_len, |edit| edit.bytes.end)
    }

    /// Becomes a copy of another, in its own buffers.
    pub fn copy_from(&mut self, other: &Self) {
        self.sectors.copy_from(&other.sectors);
        self.history.clone_from(&other.history);
        self.platter_len = other.platter_len;
        self.len_before_append = other.len_before_append;
        self.is_reported_durable = other.is_reported_durable;
    }
}

/// The shortest length that a resize among `edits` has set; `usize::MAX` if there is no resize. The
/// file's earlier content is gone from that offset on.
pub fn truncated_at(edits: &[PastEdit]) -> usize {
    let resizes = edits.iter().filter(|edit| edit.is_resize());
    resizes.map(|edit| edit.bytes.end).min().unwrap_or(usize::MAX)
}

/// The data that a background sync writes: the dirty sectors as they were at its start.
#[derive(Clone, Debug, Default)]
pub struct Capture {
    /// The sectors, each with its content, which is empty for a hole.
    pub sectors: SectorList,
    /// The file's length on the platter after the sync.
    pub platter_len: usize,
    /// The number of the call that started the sync.
    pub call: u64,
    /// The bytes whose sectors it writes.
    pub range: Range<usize>,
}

impl Capture {
    /// Whether this sync leaves `content` on the platter in `sector`: either it does not write the
    /// sector, or it writes the same bytes.
    pub fn leaves_unchanged(&self, sector: Sector, content: &[u8]) -> bool {
        self.sectors.find(sector).is_none_or(|entry| self.sectors.bytes_of(entry) == content)
    }

    /// Whether the sync takes care of all of this earlier edit. Even the sync of a range includes
    /// the resizes.
    pub const fn covers(&self, edit: &PastEdit) -> bool {
        edit.is_resize()
            || (self.range.start <= edit.bytes.start && edit.bytes.end <= self.range.end)
    }
}
