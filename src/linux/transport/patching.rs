//! Makes `rdrand`, `rdseed` and `rdpid` of x86-64 fault, so that the kernel can emulate them.
//!
//! No processor traps them for a user. rr and Shadow hide them from `cpuid`, which many processors
//! cannot trap either. So elara finds them in each ELF file that is loaded, and changes their
//! opcode to that of `ud0` in the memory of the process. Prefixes and operand stay.
//!
//! Their bytes also occur within other instructions, and in data. Those must not change, so a place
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
use crate::transport::{Mapping, Tracee, check_machine};

/// The second byte of the three instructions, and that of `ud0`. The first one is `0f`.
const OPCODE: u8 = 0xc7;
pub(super) const PATCHED_OPCODE: u8 = 0xff;

/// Decoding begins this many bytes before a place. Wrong starts soon join the right one, and data
/// is hardly ever valid code for so long.
const LOOK_BACK: u64 = 192;

/// The first instruction of many functions.
const ENDBR64: [u8; 4] = [0xf3, 0x0f, 0x1e, 0xfa];

/// A message of the FIPS module of `BoringSSL`, which aborts if its code in memory has changed.
const SELF_CHECK: &[u8] = b"FIPS integrity test";

/// The number of bytes of a file that are searched at most. A program can forge its sections.
const SEARCHED_MAX: u64 = 1 << 30;

/// The flags of a section that is loaded, and of one with code.
const SHF_ALLOC: u64 = 2;
const SHF_EXECINSTR: u64 = 4;

/// The instructions of a file.
#[derive(Clone, Debug, Default)]
struct Sites {
    /// For each [`OPCODE`], its offset in the file, and its distance in memory from the entry
    /// point.
    places: Vec<(u64, u64)>,
    /// Whether it may have others, which stay as they are.
    has_more: bool,
}

thread_local!(static UNPATCHED: RefCell<BTreeSet<String>> = RefCell::default());

/// Executes `run`, which runs programs on this thread. Also names the sources of randomness that
/// they could reach and that elara does not control, the likeliest first.
pub fn uncontrolled_sources<T>(run: impl FnOnce() -> T) -> (T, Vec<String>) {
    UNPATCHED.take();
    let result = run();
    let addresses = check_machine().ok().flatten().map(|_| "the addresses of memory".to_owned());
    let files =
        UNPATCHED.take().into_iter().map(|file| format!("any `rdrand` or `rdseed` in {file}"));
    let instructions: &[&str] = if cfg!(target_arch = "x86_64") {
        &[
            "`rdrand` and `rdseed` in code that is generated or unpacked at run time",
            "the number of the real core, from `cpuid` or `lsl`",
        ]
    } else {
        &["the register `rndr`, and before Linux 6.12 the processor's time counter"]
    };
    let always = ["real files that change"].iter().chain(instructions).map(|&it| it.to_owned());
    (result, addresses.into_iter().chain(files).chain(always).collect())
}

impl Tracee {
    /// Patches the program that it has just loaded.
    pub(super) fn patch_program(&self, file: BorrowedFd<'_>, entry: Pointer) -> Result {
        for (_, distance) in places(file)? {
            self.patch(entry + distance as usize);
        }
        Ok(())
    }

    /// Patches a new mapping if it has code. A change of a shared one would reach the file.
    pub(super) fn patch_mapping(&self, file: BorrowedFd<'_>, mapping: Mapping) -> Result {
        if mapping.protection & libc::PROT_EXEC != 0 && mapping.flags & libc::MAP_SHARED == 0 {
            let distances = places(file)?.into_iter().map(|it| it.0.wrapping_sub(mapping.offset));
            for distance in distances.filter(|&it| it < mapping.length as u64) {
                self.patch(mapping.address + distance as usize);
            }
        }
        Ok(())
    }

    /// The sections of a file need not tell the truth, so the opcode may not be there.
    fn patch(&self, Pointer(at): Pointer) {
        let (word, index) = ((at & !7) as AddressType, (at & 7) as usize);
        if let Ok(mut bytes) = ptrace::read(self.id, word).map(i64::to_le_bytes)
            && std::mem::replace(&mut bytes[index], PATCHED_OPCODE) == OPCODE
        {
            // It fails only if the process is gone, which its next resumption shows.
            let _ = ptrace::write(self.id, word, i64::from_le_bytes(bytes));
        }
    }
}

/// The [`Sites::places`] of a file. A real file is searched once for all runs.
fn places(file: BorrowedFd<'_>) -> Result<Vec<(u64, u64)>> {
    static KNOWN: Mutex<BTreeMap<[u64; 4], Sites>> = Mutex::new(BTreeMap::new());
    let file = File::from(file.try_clone_to_owned()?);
    let status = file.metadata()?;
    let search = || search(&file).unwrap_or_default();
    // A file of the node has no real name, and can change faster than its real time stamp.
    let sites = if status.nlink() == 0 {
        search()
    } else {
        let key = [status.dev(), status.ino(), status.ctime() as u64, status.ctime_nsec() as u64];
        KNOWN
            .lock()
            .unwrap_or_else(PoisonError::into_inner)
            .entry(key)
            .or_insert_with(search)
            .clone()
    };
    if sites.has_more {
        let path = fs::read_link(format!("/proc/self/fd/{}", file.as_raw_fd()))?;
        let name =
            if status.nlink() == 0 { "a file of the node".into() } else { path.to_string_lossy() };
        UNPATCHED.with_borrow_mut(|files| files.insert(name.into_owned()));
    }
    Ok(sites.places)
}

/// `None` if it is no ELF file for x86-64. Source: elf(5).
fn search(file: &File) -> Option<Sites> {
    let header = Structure(read(file, 0, 64)?);
    if !header.0.starts_with(b"\x7fELF") || header.get::<u16>(18) != libc::EM_X86_64 {
        return None;
    }
    let table = read(file, header.get(40), 64 * u64::from(header.get::<u16>(60)));
    let table = table.unwrap_or_default();
    // The address, the offset and the size of each section with these flags.
    let sections = |flags: u64| {
        let all = table.chunks(64).map(|it| Structure(it.to_vec()));
        all.filter(move |it| it.get::<u64>(8) & flags == flags).scan(SEARCHED_MAX, |left, it| {
            *left = left.checked_sub(it.get(32))?;
            Some([16, 24, 32].map(|field| it.get::<u64>(field)))
        })
    };
    let mut sites = Sites { places: Vec::new(), has_more: table.is_empty() };
    for [address, offset, size] in sections(SHF_ALLOC | SHF_EXECINSTR) {
        let has_register = |it: &[u8], at| matches!(it[at - 1..], [0x0f, _, 0xf0..=0xff, ..]);
        for at in find(file, [offset, size], OPCODE, has_register) {
            let start = at.saturating_sub(LOOK_BACK);
            let code = read(file, offset + start, size.min(at + LENGTH_MAX as u64) - start)?;
            let distance = address.wrapping_add(at).wrapping_sub(header.get(24));
            match is_opcode(&code, (at - start) as usize, start == 0) {
                Some(true) => sites.places.push((offset + at, distance)),
                Some(false) => {}
                None => sites.has_more = true,
            }
        }
    }
    let checks_itself = |[_, offset, size]: [u64; 3]| {
        !find(file, [offset, size], SELF_CHECK[0], |it, at| it[at..].starts_with(SELF_CHECK))
            .is_empty()
    };
    if !sites.places.is_empty() && sections(SHF_ALLOC).any(checks_itself) {
        sites = Sites { places: Vec::new(), has_more: true };
    }
    Some(sites)
}

fn read(file: &File, offset: u64, size: u64) -> Option<Vec<u8>> {
    let mut bytes = vec![0; size as usize];
    checked(file.read_exact_at(&mut bytes, offset)).map(|()| bytes)
}

/// The positions of a byte in a section, after the first, whose surroundings pass a test.
fn find(
    file: &File,
    [offset, size]: [u64; 2],
    byte: u8,
    test: fn(&[u8], usize) -> bool,
) -> Vec<u64> {
    const PART: usize = 64 << 10;
    let mut found = Vec::new();
    for start in (0..size).step_by(PART) {
        let length = (size - start).min((PART + SELF_CHECK.len()) as u64);
        let Some(part) = read(file, offset.saturating_add(start), length) else { break };
        let (mut rest, mut at) = (&part[1..part.len().min(PART + 1)], 0);
        // Unlike an iterator, this is fast in a build without optimisation too.
        while let Ok(skipped @ 1..) = rest.skip_until(byte) {
            at += skipped;
            if part[at] == byte && test(&part, at) {
                found.push(start + at as u64);
            }
        }
    }
    found
}

/// Whether the byte at `at` is the [`OPCODE`] of an instruction; `None` if the code does not tell.
fn is_opcode(code: &[u8], at: usize, begins_section: bool) -> Option<bool> {
    let starts = match code[..at].windows(4).rposition(|it| it == ENDBR64) {
        Some(function) => function..=function,
        None => 0..=if begins_section { 0 } else { LENGTH_MAX - 1 },
    };
    let mut answers = starts.filter_map(|mut next| {
        loop {
            let instruction = decode(&code[next..])?;
            if next + instruction.length > at {
                return Some(next + instruction.prefixes.len() + 1 == at);
            }
            next += instruction.length;
        }
    });
    answers.next().filter(|&first| answers.all(|it| it == first))
}
