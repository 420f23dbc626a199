//! The source of a write, or the destination of a read.

use std::cell::RefCell;

use nix::libc;

use crate::errno::{EINVAL, Result, ensure};
use crate::memory::{Memory, Pointer};

/// The greatest number of bytes that one call transfers, as in Linux.
const TRANSFER_MAX: usize = 0x7fff_f000;

/// The size of an `iovec`, and the offsets of its fields.
const IOVEC_SIZE: usize = 16;
const IOV_BASE: usize = 0;
const IOV_LEN: usize = 8;

/// A sequence of bytes in one or more buffers.
#[derive(Debug)]
pub(crate) enum Buffers {
    /// Addresses and lengths in a program's memory.
    Program(Memory, Vec<(Pointer, usize)>),
    /// Bytes on their way from one descriptor to another, as in `sendfile`.
    Kernel(RefCell<Vec<u8>>),
}

impl Buffers {
    pub fn single(memory: Memory, at: Pointer, length: usize) -> Self {
        Self::Program(memory, vec![(at, length.min(TRANSFER_MAX))])
    }

    /// The buffers of an array of `iovec`. Their total length is cut to `TRANSFER_MAX`.
    pub fn vectored(memory: Memory, array: Pointer, count: usize) -> Result<Self> {
        ensure(count <= libc::UIO_MAXIOV as usize, EINVAL)?;
        let array = memory.structure(array, IOVEC_SIZE * count)?;

        let mut parts = Vec::with_capacity(count);
        let mut room = TRANSFER_MAX;
        for index in 0..count {
            let iovec = IOVEC_SIZE * index;
            let length = usize::try_from(array.get::<i64>(iovec + IOV_LEN)).or(Err(EINVAL))?;
            let length = length.min(room);
            room -= length;
            parts.push((Pointer(array.get(iovec + IOV_BASE)), length));
        }
        Ok(Self::Program(memory, parts))
    }

    pub fn len(&self) -> usize {
        match self {
            Self::Program(_, parts) => parts.iter().map(|(_, length)| length).sum(),
            Self::Kernel(bytes) => bytes.borrow().len(),
        }
    }

    /// Copies at most `count` bytes out, from `start` on.
    pub fn gather(&self, start: usize, count: usize) -> Result<Vec<u8>> {
        assert!(start <= self.len(), "a transfer continues within its buffers");
        let count = count.min(self.len() - start);

        match self {
            Self::Kernel(bytes) => Ok(bytes.borrow()[start..start + count].to_vec()),
            Self::Program(memory, parts) => {
                let mut bytes = vec![0; count];
                for (at, range) in pieces(parts, start, count) {
                    memory.read(at, &mut bytes[range])?;
                }
                Ok(bytes)
            }
        }
    }

    /// Copies the bytes in, from `start` on.
    pub fn scatter(&self, start: usize, bytes: &[u8]) -> Result {
        assert!(start + bytes.len() <= self.len(), "the caller cuts what does not fit");
        match self {
            Self::Kernel(buffer) => {
                buffer.borrow_mut()[start..start + bytes.len()].copy_from_slice(bytes);
                Ok(())
            }
            Self::Program(memory, parts) => pieces(parts, start, bytes.len())
                .try_for_each(|(at, range)| memory.write(at, &bytes[range])),
        }
    }
}

/// Splits `count` bytes from `start` on between the parts. Yields the address of each piece, and
/// its range within the `count` bytes.
fn pieces(
    parts: &[(Pointer, usize)],
    start: usize,
    count: usize,
) -> impl Iterator<Item = (Pointer, std::ops::Range<usize>)> {
    let mut part_start = 0;
    parts.iter().filter_map(move |&(at, length)| {
        let from = part_start.max(start);
        let to = (part_start + length).min(start + count);
        let piece = (from < to).then(|| (at + (from - part_start), from - start..to - start));
        part_start += length;
        piece
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_transfer_continues_in_the_middle_of_a_buffer() {
        let parts = [(Pointer(100), 4), (Pointer(200), 0), (Pointer(300), 4), (Pointer(400), 4)];
        let found: Vec<_> = pieces(&parts, 3, 6).collect();
        assert_eq!(found, [(Pointer(103), 0..1), (Pointer(300), 1..5), (Pointer(400), 5..6)]);
    }
}
