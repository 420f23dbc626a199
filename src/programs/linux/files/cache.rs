//! The pages of a file that a program has mapped or executed: a real memfd, which the real kernel
//! can map.
//!
//! `write` changes both the disk and the cache. A store to a shared mapping changes only the cache,
//! and elara does not see it. So a cache that was mapped for writing keeps a *clean* copy of what
//! the disk has. A sync writes the sectors that differ.

use std::fs::File;
use std::ops::Range;
use std::os::fd::AsRawFd;
use std::os::unix::fs::FileExt;

use nix::sys::memfd::{MFdFlags, memfd_create};
use nix::unistd::{Whence, lseek};

use crate::errno::Result;
use crate::files::pages::Pages;
use crate::memory::PAGE;

/// The most bytes that elara holds at once when it copies or compares.
pub(super) const CHUNK: u64 = 1 << 20;

const SECTOR: usize = 512;

#[derive(Debug)]
pub(crate) struct Cache {
    pub file: File,
    /// The content that the disk has. `None` until the file is mapped for writing.
    pub clean: Option<Pages>,
}

/// Splits a range into parts of at most [`CHUNK`] bytes: the offset and the length of each.
pub(super) fn chunks(range: Range<u64>) -> impl Iterator<Item = (u64, usize)> {
    let end = range.end;
    range.step_by(CHUNK as usize).map(move |start| (start, (end - start).min(CHUNK) as usize))
}

impl Cache {
    /// A cache of `size` zero bytes.
    pub fn new(size: u64) -> Result<Self> {
        let file = File::from(memfd_create(c"file", MFdFlags::MFD_CLOEXEC)?);
        file.set_len(size)?;
        Ok(Self { file, clean: None })
    }

    /// The same file, but a shared mapping of it can never become writable.
    pub fn read_only(&self) -> Result<File> {
        Ok(File::open(format!("/proc/self/fd/{}", self.file.as_raw_fd()))?)
    }

    /// Writes bytes that the disk also has, so they do not count as changes.
    pub fn write(&mut self, offset: u64, bytes: &[u8]) -> Result {
        if let Some(clean) = &mut self.clean {
            clean.write(offset, bytes);
        }
        Ok(self.file.write_all_at(bytes, offset)?)
    }

    pub fn set_size(&mut self, size: u64) -> Result {
        if let Some(clean) = &mut self.clean {
            clean.truncate(size);
        }
        Ok(self.file.set_len(size)?)
    }

    /// The parts of the file that are not holes: the offset and the length of each chunk. The real
    /// machine decides where holes are, so no result that a program sees may depend on them.
    fn data(&self) -> Vec<(u64, usize)> {
        let mut end = 0;
        let runs = std::iter::from_fn(|| {
            let start = lseek(&self.file, end, Whence::SeekData).ok()?;
            end = lseek(&self.file, start, Whence::SeekHole).ok()?;
            Some(start as u64..end as u64)
        });
        runs.flat_map(chunks).collect()
    }

    /// The parts of pages within a range that are not all zeros: the offset and the length of each.
    pub fn nonzero_pages(&self, range: Range<u64>) -> Result<Vec<(u64, usize)>> {
        let mut pages = Vec::new();
        for (offset, length) in self.data() {
            for page in (offset..offset + length as u64).step_by(PAGE as usize) {
                let start = page.max(range.start);
                let end = (page + PAGE).min(range.end);
                let mut bytes = vec![0; end.saturating_sub(start) as usize];
                let count = self.file.read_at(&mut bytes, start)?;
                if bytes.iter().any(|&byte| byte != 0) {
                    pages.push((start, count));
                }
            }
        }
        Ok(pages)
    }

    /// Takes the clean copy, unless there is one, so that later stores can be detected.
    pub fn track_stores(&mut self) -> Result {
        if self.clean.is_some() {
            return Ok(());
        }

        let mut clean = Pages::default();
        for (offset, length) in self.data() {
            let mut bytes = vec![0; length];
            self.file.read_exact_at(&mut bytes, offset)?;
            clean.write(offset, &bytes);
        }
        self.clean = Some(clean);
        Ok(())
    }

    /// The byte ranges of the sectors that stores to a shared mapping have changed. Adjacent
    /// sectors form one range.
    pub fn changes(&self) -> Result<Vec<Range<u64>>> {
        let Some(clean) = &self.clean else { return Ok(Vec::new()) };

        let mut runs: Vec<Range<u64>> = Vec::new();
        let mut new = Vec::new();
        let mut old = Vec::new();
        for (offset, length) in self.data() {
            new.resize(length, 0);
            old.resize(length, 0);
            self.file.read_exact_at(&mut new, offset)?;
            clean.read(offset, &mut old);
            if new == old {
                continue;
            }

            let sectors = new.chunks(SECTOR).zip(old.chunks(SECTOR));
            for (index, (new_sector, old_sector)) in sectors.enumerate() {
                if new_sector == old_sector {
                    continue;
                }
                let start = offset + (index * SECTOR) as u64;
                let end = start + new_sector.len() as u64;
                match runs.last_mut() {
                    Some(run) if run.end == start => run.end = end,
                    _ => runs.push(start..end),
                }
            }
        }
        Ok(runs)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_stores_count_as_changes() {
        let mut cache = Cache::new((1 << 30) + 10).unwrap();
        cache.write(0, b"before").unwrap();
        cache.track_stores().unwrap();
        cache.write(9_000, b"after").unwrap();

        cache.file.write_all_at(b"ab", 1_023).unwrap();
        cache.file.write_all_at(b"c", 1 << 30).unwrap();

        assert_eq!(cache.changes().unwrap(), [512..1_536, 1 << 30..(1 << 30) + 10]);
    }
}
