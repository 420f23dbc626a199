//! The memory of a program, from which handlers read their arguments and to which they write their
//! results.
//!
//! Both processors are little-endian, with pointers and `long` of 64 bits.

use std::io::{IoSlice, IoSliceMut};
use std::ops::Add;
use std::time::Duration;

use nix::sys::uio::{RemoteIoVec, process_vm_readv, process_vm_writev};
use nix::unistd::Pid;

use crate::errno::{EFAULT, EINVAL, ENAMETOOLONG, Errno, Result, ensure};

/// A divisor of every page size, in bytes.
pub(crate) const PAGE: u64 = 4_096;

/// The greatest length of a path, with its final zero.
pub(crate) const PATH_MAX: usize = 4_096;

/// A longer timeout is cut to this, so that no sum of times overflows. No run lasts that long.
const DURATION_MAX: Duration = Duration::from_secs(200 * 365 * 86_400);

/// An address in a program's memory.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) struct Pointer(pub u64);

impl Pointer {
    pub const NULL: Self = Self(0);

    pub const fn is_null(self) -> bool {
        self.0 == 0
    }

    /// `None` for the null pointer.
    pub fn optional(self) -> Option<Self> {
        (!self.is_null()).then_some(self)
    }
}

impl Add<usize> for Pointer {
    type Output = Self;

    fn add(self, bytes: usize) -> Self {
        Self(self.0.wrapping_add(bytes as u64))
    }
}

/// An integer as it is in memory.
pub(crate) trait Integer: Copy {
    const SIZE: usize;
    fn decode(bytes: &[u8]) -> Self;
    fn encode(self, bytes: &mut [u8]);
}

macro_rules! integers {
    ($($type:ty)*) => { $(
        impl Integer for $type {
            const SIZE: usize = size_of::<Self>();

            fn decode(bytes: &[u8]) -> Self {
                Self::from_le_bytes(
                    *bytes.first_chunk().expect("a field lies within its structure"),
                )
            }

            fn encode(self, bytes: &mut [u8]) {
                bytes[..Self::SIZE].copy_from_slice(&self.to_le_bytes());
            }
        }
    )* };
}

integers!(u8 i16 u16 i32 u32 i64 u64 usize);

/// A structure of C, whose fields are known by their offsets. Use `offset_of!` where the C library
/// has the kernel's layout.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct Structure(pub Vec<u8>);

impl Structure {
    pub fn zeroed(size: usize) -> Self {
        Self(vec![0; size])
    }

    pub fn get<T: Integer>(&self, offset: usize) -> T {
        T::decode(&self.0[offset..])
    }

    pub fn set<T: Integer>(&mut self, offset: usize, value: T) -> &mut Self {
        value.encode(&mut self.0[offset..]);
        self
    }

    pub fn set_bytes(&mut self, offset: usize, bytes: &[u8]) -> &mut Self {
        self.0[offset..offset + bytes.len()].copy_from_slice(bytes);
        self
    }

    /// Decodes a `timespec`. `EINVAL` if it is negative or not normalised.
    pub fn timespec(&self, offset: usize) -> Result<Duration> {
        let seconds: i64 = self.get(offset);
        let nanos: i64 = self.get(offset + 8);
        ensure(seconds >= 0 && (0..1_000_000_000).contains(&nanos), EINVAL)?;
        Ok(Duration::new(seconds as u64, nanos as u32).min(DURATION_MAX))
    }

    /// Decodes a `timeval`. `EINVAL` if it is negative or not normalised.
    pub fn timeval(&self, offset: usize) -> Result<Duration> {
        let seconds: i64 = self.get(offset);
        let micros: i64 = self.get(offset + 8);
        ensure(seconds >= 0 && (0..1_000_000).contains(&micros), EINVAL)?;
        Ok(Duration::new(seconds as u64, micros as u32 * 1_000).min(DURATION_MAX))
    }

    pub fn set_timespec(&mut self, offset: usize, time: Duration) -> &mut Self {
        self.set(offset, time.as_secs()).set(offset + 8, u64::from(time.subsec_nanos()))
    }

    pub fn set_timeval(&mut self, offset: usize, time: Duration) -> &mut Self {
        self.set(offset, time.as_secs()).set(offset + 8, u64::from(time.subsec_micros()))
    }
}

/// The memory of a stopped process. Every method fails with `EFAULT` where the program itself could
/// not read or write.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct Memory(pub Pid);

impl Memory {
    /// Fills the buffer.
    pub fn read(self, at: Pointer, buffer: &mut [u8]) -> Result {
        let len = buffer.len();
        if len == 0 {
            return Ok(());
        }

        let from = [RemoteIoVec { base: at.0 as usize, len }];
        let count = process_vm_readv(self.0, &mut [IoSliceMut::new(buffer)], &from);
        // `Errno::from` also reports an error of the real machine.
        ensure(count.map_err(Errno::from) == Ok(len), EFAULT)
    }

    pub fn write(self, at: Pointer, bytes: &[u8]) -> Result {
        if bytes.is_empty() {
            return Ok(());
        }

        let to = [RemoteIoVec { base: at.0 as usize, len: bytes.len() }];
        let count = process_vm_writev(self.0, &[IoSlice::new(bytes)], &to);
        ensure(count.map_err(Errno::from) == Ok(bytes.len()), EFAULT)
    }

    /// Reads `length` bytes. The caller must bound the length if the program has chosen it.
    pub fn bytes(self, at: Pointer, length: usize) -> Result<Vec<u8>> {
        let mut bytes = vec![0; length];
        self.read(at, &mut bytes)?;
        Ok(bytes)
    }

    pub fn structure(self, at: Pointer, size: usize) -> Result<Structure> {
        self.bytes(at, size).map(Structure)
    }

    pub fn get<T: Integer>(self, at: Pointer) -> Result<T> {
        let mut bytes = [0; 8];
        self.read(at, &mut bytes[..T::SIZE])?;
        Ok(T::decode(&bytes))
    }

    pub fn set<T: Integer>(self, at: Pointer, value: T) -> Result {
        let mut bytes = [0; 8];
        value.encode(&mut bytes);
        self.write(at, &bytes[..T::SIZE])
    }

    pub fn timespec(self, at: Pointer) -> Result<Duration> {
        self.structure(at, 16)?.timespec(0)
    }

    /// Reads a `timespec`; `None` for the null pointer.
    pub fn timeout(self, at: Pointer) -> Result<Option<Duration>> {
        at.optional().map(|at| self.timespec(at)).transpose()
    }

    pub fn set_timespec(self, at: Pointer, time: Duration) -> Result {
        self.write(at, &Structure::zeroed(16).set_timespec(0, time).0)
    }

    /// Reads a string without its final zero. `ENAMETOOLONG` if there is no zero among the first
    /// `size_max` bytes.
    pub fn string(self, at: Pointer, size_max: usize) -> Result<Vec<u8>> {
        let mut text = Vec::new();
        while text.len() < size_max {
            // The next page need not be mapped, unless the string continues there. Most strings are
            // short, so the reads start small and grow.
            let next = at + text.len();
            let rest_of_page = (PAGE - next.0 % PAGE) as usize;
            let count = rest_of_page.min(size_max - text.len()).min(256 + text.len());
            let part = self.bytes(next, count)?;

            if let Some(end) = part.iter().position(|&byte| byte == 0) {
                text.extend(&part[..end]);
                return Ok(text);
            }
            text.extend(&part);
        }
        Err(ENAMETOOLONG)
    }
}
