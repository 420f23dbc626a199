//! The stub: memory that elara shares with all processes of a node.
//!
//! ```text
//!   0        CODE                       CLOCK                      SCRATCH
//!   [ELF file, gadget, clock functions] [reads, monotonic, wall]   [arguments of real calls ...]
//! ```
//!
//! Its first page replaces the vDSO, the small library through which programs read the time without
//! a system call. Most programs read it very often. Sources: vdso(7), and the System V ABI for the
//! form of the file.

use std::fs::File;
use std::io;
use std::os::unix::fs::FileExt;
use std::time::Duration;

use elara_base::primitives::time::nanos;
use nix::libc;
use nix::sys::memfd::{MFdFlags, memfd_create};

use crate::errno::Result;
use crate::host_error::checked;
use crate::memory::{Pointer, Structure};
use crate::transport::arch;

/// The offsets of its parts. The machine code in `arch` relies on the distance between the first
/// two.
pub(super) const CODE: usize = 1_024;
const CLOCK: usize = 4_096;
pub(super) const SCRATCH: usize = 8_192;

/// The greatest size of the arguments and the environment of a program, with their zeros and
/// pointers.
pub(crate) const ARGUMENTS_MAX: usize = 2 << 20;

pub(super) const SIZE: usize = SCRATCH + ARGUMENTS_MAX + 8_192;

/// The time that one read of a clock takes. The machine code repeats it.
const READ_TIME: Duration = Duration::from_nanos(50);

/// After this many reads, the machine code makes a system call instead, until elara has written the
/// page again.
const READS_MAX: u64 = 1_000;

#[derive(Debug)]
pub(super) struct Stub {
    pub clock: ClockPage,
}

/// The clocks in the stub. Programs count their reads there, and each read adds [`READ_TIME`] to
/// both clocks.
#[derive(Debug)]
pub(crate) struct ClockPage {
    stub: File,
    reads: u64,
    /// The monotonic and the wall clock after these reads.
    shown: [Duration; 2],
}

impl Stub {
    pub fn new() -> io::Result<Self> {
        let file = File::from(memfd_create("elara-stub", MFdFlags::MFD_CLOEXEC)?);
        file.set_len(SIZE as u64)?;
        file.write_all_at(&library().0, 0)?;
        Ok(Self { clock: ClockPage { stub: file, reads: 0, shown: [Duration::MAX; 2] } })
    }

    pub const fn file(&self) -> &File {
        &self.clock.stub
    }

    pub fn write_scratch(&self, bytes: &[u8]) -> Result {
        assert!(SCRATCH + bytes.len() <= SIZE, "`execve` checks the size of its arguments");
        Ok(self.file().write_all_at(bytes, SCRATCH as u64)?)
    }
}

impl ClockPage {
    /// Shows these times to the next thread that runs.
    pub fn show(&mut self, monotonic: Duration, wall: Duration) {
        if self.shown != [monotonic, wall] || self.reads >= READS_MAX {
            let page = [0, nanos(monotonic), nanos(wall)].map(u64::to_le_bytes);
            checked(self.stub.write_all_at(page.as_flattened(), CLOCK as u64));
            (self.reads, self.shown) = (0, [monotonic, wall]);
        }
    }

    /// The time that the reads since the last call have taken.
    pub fn take_elapsed(&mut self) -> Duration {
        let mut reads = [0; 8];
        checked(self.stub.read_exact_at(&mut reads, CLOCK as u64));
        // A program may have overwritten the page.
        let reads = u64::from_le_bytes(reads).clamp(self.reads, READS_MAX + 1);
        let elapsed = READ_TIME * (reads - self.reads) as u32;
        (self.reads, self.shown) = (reads, self.shown.map(|time| time + elapsed));
        elapsed
    }
}

/// The two vectors for `execve`, each with a final zero, and then their strings. They will be at
/// the address `at`.
pub(super) fn string_vectors(at: Pointer, first: &[Vec<u8>], second: &[Vec<u8>]) -> Vec<u8> {
    let vectors_size = 8 * (first.len() + second.len() + 2);
    let (mut vectors, mut strings) = (Vec::new(), Vec::new());
    for vector in [first, second] {
        for string in vector {
            vectors.extend((at + vectors_size + strings.len()).0.to_le_bytes());
            strings.extend(string.iter().chain([&0]));
        }
        vectors.extend([0; 8]);
    }
    assert_eq!(vectors.len(), vectors_size, "the strings follow the vectors");
    [vectors, strings].concat()
}

/// The offset of the versions of the symbols, between the strings and the code.
const VERSIONS: usize = 896;

/// Gives all functions the version that they have in Linux. Go crashes on a vDSO without versions.
/// Returns the entries `DT_VERSYM` and `DT_VERDEF`.
fn add_versions(file: &mut Structure, strings: &mut Vec<u8>) -> [(u64, usize); 2] {
    const DEFINITION: usize = VERSIONS + 32;
    const INDEX: u16 = 2;
    let (name, hash) = if cfg!(target_arch = "x86_64") {
        ("LINUX_2.6", 0x03ae_75f6_u32)
    } else {
        ("LINUX_2.6.39", 0x075f_cb89)
    };
    for symbol in 1..=arch::FUNCTIONS.len() {
        file.set(VERSIONS + 2 * symbol, INDEX);
    }
    // One `Elf64_Verdef`, and its `Elf64_Verdaux` with the name.
    file.set(DEFINITION, 1_u16)
        .set(DEFINITION + 4, INDEX)
        .set(DEFINITION + 6, 1_u16)
        .set(DEFINITION + 8, hash);
    file.set(DEFINITION + 12, 20_u32).set(DEFINITION + 20, strings.len() as u32);
    strings.extend(name.bytes().chain([0]));
    [(0x6fff_fff0, VERSIONS), (0x6fff_fffc, DEFINITION)]
}

/// A shared library with the functions of `arch`.
fn library() -> Structure {
    const SEGMENTS: usize = 64;
    const DYNAMIC: usize = 192;
    const HASH: usize = 384;
    const SYMBOLS: usize = 448;
    const STRINGS: usize = 640;
    const GLOBAL_FUNCTION: u8 = 0x12;
    let mut file = Structure::zeroed(CLOCK);
    file.set_bytes(0, b"\x7fELF\x02\x01\x01")
        .set(16, libc::ET_DYN)
        .set(18, arch::ELF_MACHINE)
        .set(20, 1_u32);
    file.set(32, SEGMENTS).set(52, 64_u16).set(54, 56_u16).set(56, 2_u16).set(58, 64_u16);
    let segments = [
        (libc::PT_LOAD, libc::PF_R | libc::PF_X, 0, CLOCK),
        (libc::PT_DYNAMIC, libc::PF_R, DYNAMIC, HASH - DYNAMIC),
    ];
    for (at, (kind, flags, start, size)) in (SEGMENTS..).step_by(56).zip(segments) {
        file.set(at, kind)
            .set(at + 4, flags)
            .set(at + 8, start)
            .set(at + 16, start)
            .set(at + 24, start);
        file.set(at + 32, size).set(at + 40, size).set(at + 48, 8_u64);
    }
    let mut strings = b"\0linux-vdso.so.1\0".to_vec();
    // The hash table has one bucket. Its chain leads from the last symbol down to 0, which is none.
    let count = arch::FUNCTIONS.len() as u32;
    file.set(HASH, 1_u32).set(HASH + 4, count + 1).set(HASH + 8, count);
    for (index, (name, offset)) in (1..).zip(arch::FUNCTIONS) {
        let at = SYMBOLS + 24 * index;
        file.set(at, strings.len() as u32)
            .set(at + 4, GLOBAL_FUNCTION)
            .set(at + 6, 1_u16)
            .set(at + 8, CODE + offset);
        file.set(HASH + 12 + 4 * index, index as u32 - 1);
        strings.extend(name.bytes().chain([0]));
    }
    let versions = add_versions(&mut file, &mut strings);
    // `DT_HASH`, `DT_STRTAB`, `DT_SYMTAB`, `DT_STRSZ`, `DT_SYMENT` and `DT_SONAME`
    let entries =
        [(4_u64, HASH), (5, STRINGS), (6, SYMBOLS), (10, strings.len()), (11, 24), (14, 1)];
    for (at, (tag, value)) in (DYNAMIC..).step_by(16).zip(entries.into_iter().chain(versions)) {
        file.set(at, tag).set(at + 8, value);
    }
    assert!(STRINGS + strings.len() <= VERSIONS, "the versions follow the strings");
    file.set_bytes(STRINGS, &strings).set_bytes(CODE, arch::CODE);
    file
}
