//! Makes `rdrand`, `rdseed` and `rdpid` of x86-64 fault, so that the kernel can emulate them.
//!
//! No processor traps them for a user. rr and Shadow hide them from `cpuid`, which many processors
//! cannot trap either. So elara finds them in each ELF file that is loaded, and changes their
//! opcode to that of `ud0` in the memory of the process. Prefixes and operand stay.
//!
//! Their bytes also occur within other instructions, and in data. Those must not change, so a match
//! counts only if every valid way to decode the code before it leads to it. That needs no symbols.

use std::cell::RefCell;
use std::collections::{BTreeMap, BTreeSet};
use std::fs::{self, File};
use std::io::BufRead;
use std::os::fd::{AsRawFd, BorrowedFd};
use std::os::unix::fs::{FileExt, MetadataExt};
use std::sync::{Mutex, PoisonError};

use nix::libc;
use nix::sys::ptrace::{self, AddressType};

use crate::errno::Result;
use crate::host_error::checked;
use crate::memory::{Pointer, Structure};
use crate::transport::decoder::{LENGTH_MAX, decode};
use crate::transport::{Mapping, Tracee, check_machine, elf};

/// The second byte of the three instructions, and that of `ud0`. The first one is `0f`.
const OPCODE: u8 = 0xc7;
pub(super) const PATCHED_OPCODE: u8 = 0xff;

/// Decoding begins this many bytes before a match. A wrong start soon falls into step with the real
/// instructions, and data is hardly ever valid code for that long.
const LOOK_BACK: u64 = 192;

/// The first instruction of many functions.
const ENDBR64: [u8; 4] = [0xf3, 0x0f, 0x1e, 0xfa];

/// A message of the FIPS module of `BoringSSL`, which aborts if its code in memory has changed.
const SELF_CHECK: &[u8] = b"FIPS integrity test";

/// The number of bytes of a file that are searched at most. A program can forge its sections.
const SEARCHED_MAX: u64 = 1 << 30;

/// An [`OPCODE`] to patch.
#[derive(Clone, Copy, Debug)]
struct PatchSite {
    file_offset: u64,
    /// Its address minus that of the entry point. It wraps around if that is negative.
    entry_offset: u64,
}

/// The result of searching a file for the three instructions.
#[derive(Clone, Debug, Default)]
struct FileScan {
    sites: Vec<PatchSite>,
    /// Whether the file may have further such instructions, which stay as they are.
    has_unpatched: bool,
}

/// A section of an ELF file.
#[derive(Clone, Copy)]
struct Section {
    address: u64,
    offset: u64,
    size: u64,
}

thread_local!(static UNPATCHED: RefCell<BTreeSet<String>> = RefCell::default());

/// Executes `run`, which runs programs on this thread. Also names the sources of randomness that
/// they could reach and that elara does not control, the likeliest first.
pub fn uncontrolled_sources<T>(run: impl FnOnce() -> T) -> (T, Vec<String>) {
    UNPATCHED.take();
    let result = run();

    let mut sources = Vec::new();
    // `check_machine` returns a notice if it cannot turn off address randomisation.
    let has_random_addresses = matches!(check_machine(), Ok(Some(_)));
    if has_random_addresses {
        sources.push("the addresses of memory".to_owned());
    }
    for file in UNPATCHED.take() {
        sources.push(format!("any `rdrand` or `rdseed` in {file}"));
    }
    sources.push("real files that change".to_owned());

    let instructions: &[&str] = if cfg!(target_arch = "x86_64") {
        &[
            "`rdrand` and `rdseed` in code that is generated or unpacked at run time",
            "the number of the real core, from `cpuid` or `lsl`",
        ]
    } else {
        &["the register `rndr`, and before Linux 6.12 the processor's time counter"]
    };
    sources.extend(instructions.iter().map(|&source| source.to_owned()));
    (result, sources)
}

impl Tracee {
    /// Patches the program that it has just loaded.
    pub(super) fn patch_program(&self, file: BorrowedFd<'_>, entry: Pointer) -> Result {
        for site in patch_sites(file)? {
            self.patch(entry + site.entry_offset as usize);
        }
        Ok(())
    }

    /// Patches a new executable mapping. Skips `MAP_SHARED` mappings, because writing to them would
    /// modify the file.
    pub(super) fn patch_mapping(&self, file: BorrowedFd<'_>, mapping: Mapping) -> Result {
        let is_executable = mapping.protection & libc::PROT_EXEC != 0;
        let is_shared = mapping.flags & libc::MAP_SHARED != 0;
        if !is_executable || is_shared {
            return Ok(());
        }

        for site in patch_sites(file)? {
            if let Some(offset) = site.file_offset.checked_sub(mapping.offset)
                && offset < mapping.length as u64
            {
                self.patch(mapping.address + offset as usize);
            }
        }
        Ok(())
    }

    /// Replaces the [`OPCODE`] at an address. The section headers of a file may be wrong, so any
    /// other byte stays as it is.
    fn patch(&self, Pointer(at): Pointer) {
        // `ptrace` reads and writes words of 8 bytes.
        let word_address = (at & !7) as AddressType;
        let index = (at & 7) as usize;
        let Ok(word) = ptrace::read(self.id, word_address) else { return };

        let mut bytes = word.to_le_bytes();
        if bytes[index] == OPCODE {
            bytes[index] = PATCHED_OPCODE;
            // It fails only if the process is gone, which its next resumption shows.
            let _ = ptrace::write(self.id, word_address, i64::from_le_bytes(bytes));
        }
    }
}

/// The opcodes to patch in a file. A real file is searched once for all runs.
fn patch_sites(file: BorrowedFd<'_>) -> Result<Vec<PatchSite>> {
    static CACHE: Mutex<BTreeMap<[u64; 4], FileScan>> = Mutex::new(BTreeMap::new());

    let file = File::from(file.try_clone_to_owned()?);
    let status = file.metadata()?;
    let scan_file = || scan(&file).unwrap_or_default();

    // A file of the node is a memfd, which has no name. It can change faster than its real time
    // stamp, so it is searched each time.
    let is_file_of_node = status.nlink() == 0;
    let found = if is_file_of_node {
        scan_file()
    } else {
        let key = [status.dev(), status.ino(), status.ctime() as u64, status.ctime_nsec() as u64];
        let mut cache = CACHE.lock().unwrap_or_else(PoisonError::into_inner);
        cache.entry(key).or_insert_with(scan_file).clone()
    };

    if found.has_unpatched {
        let path = fs::read_link(format!("/proc/self/fd/{}", file.as_raw_fd()))?;
        let name =
            if is_file_of_node { "a file of the node".into() } else { path.to_string_lossy() };
        UNPATCHED.with_borrow_mut(|files| files.insert(name.into_owned()));
    }
    Ok(found.sites)
}

/// Searches the code of a file. `None` if it cannot be read, or is not an ELF file for x86-64.
fn scan(file: &File) -> Option<FileScan> {
    let header = Structure(read(file, 0, elf::HEADER_SIZE as u64)?);
    if !header.0.starts_with(b"\x7fELF") || header.get::<u16>(elf::E_MACHINE) != libc::EM_X86_64 {
        return None;
    }
    let entry_point: u64 = header.get(elf::E_ENTRY);
    let table_size = elf::SECTION_HEADER_SIZE as u64 * u64::from(header.get::<u16>(elf::E_SHNUM));
    let table = read(file, header.get(elf::E_SHOFF), table_size).unwrap_or_default();

    // The opcode follows `0f`, and its ModR/M byte names a register.
    let is_candidate = |bytes: &[u8], at| matches!(bytes[at - 1..], [0x0f, _, 0xf0..=0xff, ..]);
    // Without section headers the code cannot be found, so the file may have such instructions.
    let mut found = FileScan { sites: Vec::new(), has_unpatched: table.is_empty() };
    for section in sections(&table, elf::SHF_ALLOC | elf::SHF_EXECINSTR) {
        for at in find(file, section, OPCODE, is_candidate) {
            let start = at.saturating_sub(LOOK_BACK);
            let end = section.size.min(at + LENGTH_MAX as u64);
            let code = read(file, section.offset + start, end - start)?;

            let begins_section = start == 0;
            match is_opcode(&code, (at - start) as usize, begins_section) {
                Some(true) => found.sites.push(PatchSite {
                    file_offset: section.offset + at,
                    entry_offset: section.address.wrapping_add(at).wrapping_sub(entry_point),
                }),
                Some(false) => {}
                None => found.has_unpatched = true,
            }
        }
    }

    // A file that checks its own code must stay as it is.
    let is_self_check = |bytes: &[u8], at: usize| bytes[at..].starts_with(SELF_CHECK);
    let has_self_check = |section| !find(file, section, SELF_CHECK[0], is_self_check).is_empty();
    if !found.sites.is_empty() && sections(&table, elf::SHF_ALLOC).into_iter().any(has_self_check) {
        return Some(FileScan { sites: Vec::new(), has_unpatched: true });
    }
    Some(found)
}

/// The sections in a section header table that have all these flags, up to a total size of
/// [`SEARCHED_MAX`].
fn sections(table: &[u8], flags: u64) -> Vec<Section> {
    let mut sections = Vec::new();
    let mut bytes_left = SEARCHED_MAX;
    for header in table.chunks(elf::SECTION_HEADER_SIZE) {
        let header = Structure(header.to_vec());
        if header.get::<u64>(elf::SH_FLAGS) & flags != flags {
            continue;
        }

        let size: u64 = header.get(elf::SH_SIZE);
        if size > bytes_left {
            break;
        }
        bytes_left -= size;
        sections.push(Section {
            address: header.get(elf::SH_ADDR),
            offset: header.get(elf::SH_OFFSET),
            size,
        });
    }
    sections
}

fn read(file: &File, offset: u64, size: u64) -> Option<Vec<u8>> {
    let mut bytes = vec![0; size as usize];
    checked(file.read_exact_at(&mut bytes, offset)).map(|()| bytes)
}

/// The positions of `byte` in a section at which `is_match` holds, except position 0. `is_match`
/// gets the surrounding bytes, and the index of `byte` in them.
fn find(file: &File, section: Section, byte: u8, is_match: fn(&[u8], usize) -> bool) -> Vec<u64> {
    const CHUNK: usize = 64 << 10;

    let mut found = Vec::new();
    for start in (0..section.size).step_by(CHUNK) {
        // The chunks overlap, so that `is_match` sees one byte before a position, and enough after
        // it.
        let length = (section.size - start).min((CHUNK + SELF_CHECK.len()) as u64);
        let Some(chunk) = read(file, section.offset.saturating_add(start), length) else { break };

        let mut rest = &chunk[1..chunk.len().min(CHUNK + 1)];
        let mut at = 0;
        // Unlike an iterator, this is fast in a build without optimisation too.
        while let Ok(skipped @ 1..) = rest.skip_until(byte) {
            // `skipped` includes the match, and `rest` begins at index 1, so `at` is the match's
            // index.
            at += skipped;
            if chunk[at] == byte && is_match(&chunk, at) {
                found.push(start + at as u64);
            }
        }
    }
    found
}

/// Whether the byte at `at` is the [`OPCODE`] of an instruction; `None` if the code is ambiguous.
/// `begins_section` means that `code` begins at the start of its section, and so of an instruction.
fn is_opcode(code: &[u8], at: usize, begins_section: bool) -> Option<bool> {
    // Unless the start of an instruction is known, try every offset at which one can begin.
    let starts = match code[..at].windows(ENDBR64.len()).rposition(|bytes| bytes == ENDBR64) {
        Some(function) => function..=function,
        None if begins_section => 0..=0,
        None => 0..=LENGTH_MAX - 1,
    };

    // A start that leads to an invalid instruction gives no answer. All others must agree.
    let mut answers = starts.filter_map(|mut next| {
        loop {
            let instruction = decode(&code[next..])?;
            if next + instruction.length > at {
                // This instruction covers `at`. Its opcode follows its prefixes and `0f`.
                return Some(next + instruction.prefixes.len() + 1 == at);
            }
            next += instruction.length;
        }
    });
    let first = answers.next()?;
    answers.all(|answer| answer == first).then_some(first)
}
