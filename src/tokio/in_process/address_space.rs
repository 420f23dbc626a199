//! The memory of a node: a range of addresses in elara's process.
//!
//! Runs in parallel cannot have the same addresses. So each start of a node gets the next range, even in a single run: then
//! elara's check of determinism can find a program that depends on its addresses.

#![allow(unsafe_code, reason = "it maps memory, and reads and writes that of a node")]

use std::fs::File;
use std::io;
use std::ops::Range;
use std::os::fd::AsRawFd;
use std::ptr;
use std::sync::atomic::{AtomicU64, Ordering};

use elara::process::memory::Memory;
use libc::{MAP_ANONYMOUS, MAP_FIXED, MAP_NORESERVE, MAP_PRIVATE, PROT_NONE};

/// The addresses of all nodes. Linux puts programs and their libraries above them.
pub const REGION: Range<u64> = 0x4000_0000_0000..0x5000_0000_0000;

/// The size and the alignment of a node's range, in bytes.
pub const SIZE: u64 = 16 << 30;

pub const PAGE: u64 = 4_096;

pub const READ_WRITE: i32 = libc::PROT_READ | libc::PROT_WRITE;

/// The range of a node. It stays reserved as a whole, so that elara's own memory never gets into its gaps.
#[derive(Debug)]
pub struct AddressSpace {
    /// The first address. The first page belongs to [`switch`](super::switch).
    pub base: u64,
    /// The unused parts, sorted. No two of them touch.
    free: Vec<Range<u64>>,
}

impl AddressSpace {
    pub fn new() -> io::Result<Self> {
        const COUNT: u64 = (REGION.end - REGION.start) / SIZE;
        static NEXT: AtomicU64 = AtomicU64::new(0);
        let flags = MAP_PRIVATE | MAP_ANONYMOUS | MAP_NORESERVE | libc::MAP_FIXED_NOREPLACE;
        for _ in 0..COUNT {
            let base = REGION.start + NEXT.fetch_add(1, Ordering::Relaxed) % COUNT * SIZE;
            // SAFETY: with `MAP_FIXED_NOREPLACE`, the call fails if anything is mapped there.
            if unsafe { libc::mmap(base as _, SIZE as usize, PROT_NONE, flags, -1, 0) } == base as _
            {
                let mut space = Self { base, free: Vec::new() };
                space.mark(base..base + SIZE, true);
                space
                    .map(Some(base), PAGE, READ_WRITE, None)
                    .map_err(io::Error::from_raw_os_error)?;
                return Ok(space);
            }
        }
        Err(io::Error::other(
            "no addresses are free; check `ulimit -v`, and run fewer than 1,024 nodes at once",
        ))
    }

    fn contains(&self, at: u64, length: u64) -> bool {
        at >= self.base && at.saturating_add(length) <= self.base + SIZE
    }

    /// Maps zeros, or a private copy of a file from an offset. Without `at`, it takes the first free addresses.
    pub fn map(
        &mut self,
        at: Option<u64>,
        length: u64,
        protection: i32,
        file: Option<(&File, u64)>,
    ) -> Result<u64, i32> {
        let length = length.checked_next_multiple_of(PAGE).ok_or(libc::ENOMEM)?;
        let fits = || Some(self.free.iter().find(|free| free.end - free.start >= length)?.start);
        let at = at.or_else(fits).filter(|&at| self.contains(at, length)).ok_or(libc::ENOMEM)?;
        let (kind, descriptor, offset) =
            file.map_or((MAP_ANONYMOUS, -1, 0), |(file, offset)| (0, file.as_raw_fd(), offset));
        let flags = MAP_PRIVATE | MAP_FIXED | MAP_NORESERVE | kind;
        // SAFETY: the addresses belong to this node, and elara has no reference to them.
        let mapped = unsafe {
            libc::mmap(at as _, length as usize, protection, flags, descriptor, offset as i64)
        };
        check(mapped != libc::MAP_FAILED)?;
        self.mark(at..at + length, false);
        Ok(at)
    }

    pub fn unmap(&mut self, at: u64, length: u64) -> Result<(), i32> {
        self.map(Some(at), length, PROT_NONE, None)?;
        self.mark(at..at + length.next_multiple_of(PAGE), true);
        Ok(())
    }

    pub fn protect(&mut self, at: u64, length: u64, protection: i32) -> Result<(), i32> {
        if !self.contains(at, length) {
            return Err(libc::ENOMEM);
        }
        // SAFETY: as in `map`.
        check(unsafe { libc::mprotect(at as _, length as usize, protection) } == 0)
    }

    /// Discards the content of pages (`MADV_DONTNEED`).
    pub fn discard(&mut self, at: u64, length: u64) -> Result<(), i32> {
        if !self.contains(at, length) {
            return Err(libc::ENOMEM);
        }
        // SAFETY: as in `map`.
        check(unsafe { libc::madvise(at as _, length as usize, libc::MADV_DONTNEED) } == 0)
    }

    /// Marks addresses as free or as used.
    fn mark(&mut self, range: Range<u64>, is_free: bool) {
        let first = self.free.partition_point(|free| free.end < range.start);
        let last = self.free.partition_point(|free| free.start <= range.end);
        let touching = &self.free[first..last];
        let start = touching.first().map_or(range.start, |free| free.start.min(range.start));
        let end = touching.last().map_or(range.end, |free| free.end.max(range.end));
        let parts = if is_free { [start..end, 0..0] } else { [start..range.start, range.end..end] };
        self.free.splice(first..last, parts.into_iter().filter(|part| !part.is_empty()));
    }
}

fn check(has_succeeded: bool) -> Result<(), i32> {
    if has_succeeded {
        return Ok(());
    }
    Err(io::Error::last_os_error().raw_os_error().unwrap_or(libc::EINVAL))
}

/// Addresses outside the node's range are ignored. A pointer to an unmapped page inside it crashes the test.
impl Memory for AddressSpace {
    #[inline]
    fn read(&self, at: u64, buffer: &mut [u8]) -> usize {
        if !self.contains(at, buffer.len() as u64) {
            return 0;
        }
        // SAFETY: the addresses belong to the node, which does not run now. The buffer is elara's.
        unsafe { ptr::copy_nonoverlapping(at as *const u8, buffer.as_mut_ptr(), buffer.len()) };
        buffer.len()
    }

    #[inline]
    fn write(&self, at: u64, bytes: &[u8]) {
        if self.contains(at, bytes.len() as u64) {
            // SAFETY: as in `read`.
            unsafe { ptr::copy_nonoverlapping(bytes.as_ptr(), at as *mut u8, bytes.len()) };
        }
    }
}

impl Drop for AddressSpace {
    fn drop(&mut self) {
        // SAFETY: the node never runs again, and elara has no reference to its memory.
        unsafe { libc::munmap(self.base as _, SIZE as usize) };
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn unmapped_addresses_are_used_again() {
        let mut space = AddressSpace::new().expect("there is room");
        let mut map = |pages| space.map(None, pages * PAGE, READ_WRITE, None).expect("it fits");
        let (first, second, third) = (map(1), map(2), map(1));
        space.write(second, &[7]);
        for (at, pages) in [(first, 1), (second, 2), (second, 1)] {
            assert_eq!(space.unmap(at, pages * PAGE), Ok(()));
        }
        assert_eq!(space.map(None, 4 * PAGE, READ_WRITE, None), Ok(third + PAGE));
        assert_eq!(space.map(None, 3 * PAGE, READ_WRITE, None), Ok(first));
        assert_eq!(space.bytes(second), [0]);
    }

    #[test]
    fn a_node_cannot_reach_the_memory_of_elara() {
        let mut space = AddressSpace::new().expect("there is room");
        let own = Box::new(7_u64);
        let at = &raw const *own as u64;
        space.write(at, &[1]);
        assert_eq!((*own, space.long(at)), (7, 0));
        assert_eq!(space.unmap(at / PAGE * PAGE, PAGE), Err(libc::ENOMEM));
        assert_eq!(space.map(None, SIZE, READ_WRITE, None), Err(libc::ENOMEM));
    }
}
