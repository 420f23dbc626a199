//! Extents: the pieces of a file that the clones of a disk share until one of them writes there.

use std::ops::Range;
use std::sync::OnceLock;

use elara_base::primitives::digest::Digest;

use crate::world::disk::sectors::{SECTOR_BYTES, Sector};

/// The length of an extent: one sector for each bit of a word.
pub const EXTENT_BYTES: usize = u64::BITS as usize * SECTOR_BYTES;

/// The sectors of an aligned range of [`EXTENT_BYTES`] that are not in holes. All sectors and
/// offsets in its methods count from the start of the file.
#[derive(Clone, Debug, Default)]
pub struct Extent {
    /// A bit for each sector that is stored.
    stored: u64,
    /// The stored sectors, whole and in order.
    bytes: Vec<u8>,
    digest: OnceLock<u64>,
}

/// The bit of a sector in [`Extent::stored`].
const fn bit(sector: Sector) -> u64 {
    1 << (sector.0 % u64::BITS)
}

impl Extent {
    /// A bit for each stored sector, and the bytes of these sectors.
    pub fn parts(&self) -> (u64, &[u8]) {
        (self.stored, &self.bytes)
    }

    /// The extent with these [`parts`](Self::parts); `None` if they do not fit together.
    pub fn of_parts(stored: u64, bytes: &[u8]) -> Option<Self> {
        let fits = bytes.len() == stored.count_ones() as usize * SECTOR_BYTES;
        fits.then(|| Self { stored, bytes: bytes.to_vec(), digest: OnceLock::new() })
    }

    /// The number of bytes in its sectors.
    pub const fn size(&self) -> usize {
        self.bytes.len()
    }

    pub const fn has(&self, sector: Sector) -> bool {
        self.stored & bit(sector) != 0
    }

    /// The offset in `bytes` that a sector has, or would get: it follows the stored sectors with
    /// lower numbers.
    const fn position(&self, sector: Sector) -> usize {
        (self.stored & (bit(sector) - 1)).count_ones() as usize * SECTOR_BYTES
    }

    /// The bytes from `offset` up to the next hole or the end of the extent.
    pub fn run(&self, offset: usize) -> &[u8] {
        let sector = Sector::containing(offset);
        let sectors = (self.stored >> (sector.0 % u64::BITS)).trailing_ones() as usize;
        let len = sectors * SECTOR_BYTES;
        let skipped = len.min(offset % SECTOR_BYTES);
        &self.bytes[self.position(sector)..][skipped..len]
    }

    /// The bytes of a range that is not empty, for writing. Its holes become sectors of zeros.
    pub fn bytes_mut(&mut self, range: Range<usize>) -> &mut [u8] {
        self.digest.take();

        for sector in Sector::covering(range.clone()) {
            if !self.has(sector) {
                // Append a sector of zeros, and rotate it into its place.
                let position = self.position(sector);
                self.bytes.resize(self.size() + SECTOR_BYTES, 0);
                self.bytes[position..].rotate_right(SECTOR_BYTES);
                self.stored |= bit(sector);
            }
        }

        let start = self.position(Sector::containing(range.start)) + range.start % SECTOR_BYTES;
        &mut self.bytes[start..][..range.len()]
    }

    /// Turns a stored sector into a hole.
    pub fn remove(&mut self, sector: Sector) {
        assert!(self.has(sector), "the sector is stored");
        self.digest.take();

        let position = self.position(sector);
        self.bytes.drain(position..position + SECTOR_BYTES);
        self.stored &= !bit(sector);
    }

    /// A digest of the stored sectors. It is computed once for all clones that share the extent.
    pub fn digest(&self) -> u64 {
        *self.digest.get_or_init(|| Digest::of(&(self.stored, &self.bytes)))
    }

    #[cfg(test)]
    pub fn has_digest(&self) -> bool {
        self.digest.get().is_some()
    }
}
