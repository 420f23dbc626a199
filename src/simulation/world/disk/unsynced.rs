//! The unsynced part of a file, and the part of it that a running sync writes.

use crate::world::disk::sectors::{Sector, SectorList};

/// The differences between the platter and the cache.
#[derive(Clone, Debug, Default)]
pub struct Unsynced {
    /// The differing sectors, each with its *image*: its content on the platter. A short image continues with zeros, up to
    /// `platter_len`.
    pub sectors: SectorList,
    /// The length of the file on the platter.
    pub platter_len: usize,
    /// The smallest length to which the file was truncated since the last sync.
    pub truncated_to: Option<usize>,
    /// Whether a sync has reported some of these differences as durable.
    pub is_reported_durable: bool,
}

/// The data that a background sync writes: the dirty sectors as they were at its start.
#[derive(Clone, Debug, Default)]
pub struct Capture {
    /// The sectors, each with its content.
    pub sectors: SectorList,
    /// The file's length on the platter after the sync.
    pub platter_len: usize,
    /// The truncation that the sync makes durable.
    pub truncated_to: Option<usize>,
}

impl Capture {
    pub const fn is_empty(&self) -> bool {
        self.sectors.len() == 0 && self.truncated_to.is_none()
    }

    /// Whether a platter sector with this content is unchanged when the capture is written.
    pub fn leaves_unchanged(&self, sector: Sector, content: &[u8]) -> bool {
        let end = sector.start() + content.len();
        let written = self.sectors.find(sector);
        self.truncated_to.is_none_or(|truncated_to| end <= truncated_to)
            && written.is_none_or(|entry| self.sectors.bytes_of(entry) == content)
    }
}
