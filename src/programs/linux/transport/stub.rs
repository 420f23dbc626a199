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
use crate::transport::{arch, elf};

/// The offsets of its parts. The machine code in `arch` relies on the distance between the first
/// two.
pub(super) const CODE: usize = 1_024;
const CLOCK: usize = 4_096;
pub(super) const SCRATCH: usize = 8_192;

/// The greatest size of the arguments and the environment of a program, with their zeros and
/// pointers.
pub(crate) const ARGUMENTS_MAX: usize = 2 << 20;

pub(super) const SIZE: usize = SCRATCH + ARGUMENTS_MAX + 8_192;

/// The time that one read of a clock takes. The machine code has the same number.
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
        // Skip the write if the page has these times already, and still allows reads.
        if self.shown != [monotonic, wall] || self.reads >= READS_MAX {
            let page = [0, nanos(monotonic), nanos(wall)].map(u64::to_le_bytes);
            checked(self.stub.write_all_at(page.as_flattened(), CLOCK as u64));
            self.reads = 0;
            self.shown = [monotonic, wall];
        }
    }

    /// The time that the reads since the last call have taken.
    pub fn take_elapsed(&mut self) -> Duration {
        let mut reads = [0; 8];
        checked(self.stub.read_exact_at(&mut reads, CLOCK as u64));

        // A program may have overwritten the page, so limit the count to the possible values.
        let reads = u64::from_le_bytes(reads).clamp(self.reads, READS_MAX + 1);
        let elapsed = READ_TIME * (reads - self.reads) as u32;

        self.reads = reads;
        self.shown = self.shown.map(|time| time + elapsed);
        elapsed
    }
}

/// The two vectors for `execve`, each with a final zero, and then their strings. They will be at
/// the address `at`.
pub(super) fn string_vectors(at: Pointer, first: &[Vec<u8>], second: &[Vec<u8>]) -> Vec<u8> {
    let vectors_size = 8 * (first.len() + second.len() + 2);
    let mut vectors = Vec::new();
    let mut strings = Vec::new();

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

/// The offsets of the parts of the ELF file, which all come before the code.
const SEGMENTS: usize = 64;
const DYNAMIC: usize = 192;
const HASH: usize = 384;
const SYMBOLS: usize = 448;
const STRINGS: usize = 640;
const VERSIONS: usize = 896;
const DEFINITION: usize = VERSIONS + 32;

/// Gives all functions the version that they have in Linux. Go crashes on a vDSO without versions.
fn add_versions(file: &mut Structure, strings: &mut Vec<u8>) {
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
    file.set(DEFINITION, 1_u16) // vd_version
        .set(DEFINITION + 4, INDEX) // vd_ndx
        .set(DEFINITION + 6, 1_u16) // vd_cnt
        .set(DEFINITION + 8, hash) // vd_hash
        .set(DEFINITION + 12, 20_u32) // vd_aux
        .set(DEFINITION + 20, strings.len() as u32); // vda_name
    strings.extend(name.bytes().chain([0]));
}

/// Writes the ELF header and the two program headers.
fn add_headers(file: &mut Structure) {
    // The identification: 64 bits, little-endian, version 1.
    file.set_bytes(0, b"\x7fELF\x02\x01\x01")
        .set(elf::E_TYPE, libc::ET_DYN)
        .set(elf::E_MACHINE, arch::ELF_MACHINE)
        .set(elf::E_VERSION, 1_u32)
        .set(elf::E_PHOFF, SEGMENTS)
        .set(elf::E_EHSIZE, elf::HEADER_SIZE as u16)
        .set(elf::E_PHENTSIZE, elf::PROGRAM_HEADER_SIZE as u16)
        .set(elf::E_PHNUM, 2_u16)
        .set(elf::E_SHENTSIZE, elf::SECTION_HEADER_SIZE as u16);

    let segments = [
        (libc::PT_LOAD, libc::PF_R | libc::PF_X, 0, CLOCK),
        (libc::PT_DYNAMIC, libc::PF_R, DYNAMIC, HASH - DYNAMIC),
    ];
    for (index, (kind, flags, start, size)) in segments.into_iter().enumerate() {
        let at = SEGMENTS + elf::PROGRAM_HEADER_SIZE * index;
        file.set(at + elf::P_TYPE, kind)
            .set(at + elf::P_FLAGS, flags)
            .set(at + elf::P_OFFSET, start)
            .set(at + elf::P_VADDR, start)
            .set(at + elf::P_PADDR, start)
            .set(at + elf::P_FILESZ, size)
            .set(at + elf::P_MEMSZ, size)
            .set(at + elf::P_ALIGN, 8_u64);
    }
}

/// Writes a symbol for each function of `arch`, and their hash table.
fn add_symbols(file: &mut Structure, strings: &mut Vec<u8>) {
    const GLOBAL_FUNCTION: u8 = 0x12;

    // The hash table has one bucket. Its chain leads from the last symbol down to 0, which is none.
    let count = arch::FUNCTIONS.len() as u32;
    file.set(HASH, 1_u32).set(HASH + 4, count + 1).set(HASH + 8, count);

    for (index, (name, offset)) in (1..).zip(arch::FUNCTIONS) {
        let at = SYMBOLS + elf::SYMBOL_SIZE * index;
        file.set(at, strings.len() as u32) // st_name
            .set(at + 4, GLOBAL_FUNCTION) // st_info
            .set(at + 6, 1_u16) // st_shndx
            .set(at + 8, CODE + offset); // st_value
        // The symbol's entry in the chain, which follows the two counts and the bucket.
        file.set(HASH + 12 + 4 * index, index as u32 - 1);
        strings.extend(name.bytes().chain([0]));
    }
}

/// A shared library with the functions of `arch`.
fn library() -> Structure {
    let mut file = Structure::zeroed(CLOCK);
    let mut strings = b"\0linux-vdso.so.1\0".to_vec();
    add_headers(&mut file);
    add_symbols(&mut file, &mut strings);
    add_versions(&mut file, &mut strings);

    let dynamic_entries = [
        (elf::DT_HASH, HASH),
        (elf::DT_STRTAB, STRINGS),
        (elf::DT_SYMTAB, SYMBOLS),
        (elf::DT_STRSZ, strings.len()),
        (elf::DT_SYMENT, elf::SYMBOL_SIZE),
        // The library's name is at offset 1 of the strings.
        (elf::DT_SONAME, 1),
        (elf::DT_VERSYM, VERSIONS),
        (elf::DT_VERDEF, DEFINITION),
    ];
    for (at, (tag, value)) in (DYNAMIC..).step_by(16).zip(dynamic_entries) {
        file.set(at, tag).set(at + 8, value);
    }

    assert!(STRINGS + strings.len() <= VERSIONS, "the versions follow the strings");
    file.set_bytes(STRINGS, &strings).set_bytes(CODE, arch::CODE);
    file
}
