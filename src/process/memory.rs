//! The memory of a program, from which elara reads the arguments of system calls and to which it writes their results.

use nix::libc;

/// The maximum number of bytes that one system call reads or writes. A program may ask for more, such as -1 bytes.
const TRANSFER_MAX: usize = 0x7fff_f000;
/// The maximum number of buffers in one system call.
const PARTS_MAX: u64 = libc::UIO_MAXIOV as u64;
/// A divisor of every page size, in bytes.
const PAGE: u64 = 4_096;

/// The memory of a program. An address that the program cannot have is no error here: its system call fails, or has no effect.
pub trait Memory {
    /// Reads bytes at an address. Returns their number, which is smaller if the address is invalid.
    fn read(&self, at: u64, buffer: &mut [u8]) -> usize;

    /// Writes bytes at an address. Does nothing if it is invalid.
    fn write(&self, at: u64, bytes: &[u8]);

    /// Reads bytes at an address; zeros if it is invalid.
    fn bytes<const COUNT: usize>(&self, at: u64) -> [u8; COUNT] {
        let mut bytes = [0; COUNT];
        self.read(at, &mut bytes);
        bytes
    }

    /// Reads `length` bytes at an address, or fewer if it is invalid.
    fn content(&self, at: u64, length: usize) -> Vec<u8> {
        let mut bytes = vec![0; length.min(TRANSFER_MAX)];
        let read = self.read(at, &mut bytes);
        bytes.truncate(read);
        bytes
    }

    /// Reads a number of 64 bits.
    fn long(&self, at: u64) -> u64 {
        u64::from_le_bytes(self.bytes(at))
    }

    /// Reads a number of 32 bits.
    fn word(&self, at: u64) -> u32 {
        u32::from_le_bytes(self.bytes(at))
    }

    /// Reads a `timespec`, in nanoseconds.
    fn nanos(&self, at: u64) -> u64 {
        self.long(at).saturating_mul(1_000_000_000).saturating_add(self.long(at + 8))
    }

    /// Reads a `timeval`, in nanoseconds.
    fn timeval(&self, at: u64) -> u64 {
        let micros = self.long(at).saturating_mul(1_000_000).saturating_add(self.long(at + 8));
        micros.saturating_mul(1_000)
    }

    /// Reads the buffers of an array of `iovec`.
    fn read_vectored(&self, at: u64, count: u64) -> Vec<u8> {
        let parts = (0..count.min(PARTS_MAX)).map(|index| at + 16 * index);
        parts.flat_map(|at| self.content(self.long(at), self.long(at + 8) as usize)).collect()
    }

    /// Reads a path that ends with a zero.
    fn text(&self, at: u64) -> String {
        // The next page need not be mapped, unless the path continues there.
        let mut bytes = self.content(at, (PAGE - at % PAGE) as usize);
        if !bytes.contains(&0) {
            bytes.extend(self.content(at + bytes.len() as u64, PAGE as usize));
        }
        let text = bytes.split(|&byte| byte == 0).next().unwrap_or_default();
        String::from_utf8_lossy(text).into_owned()
    }
}
