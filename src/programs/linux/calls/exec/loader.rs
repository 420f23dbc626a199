//! The dynamic loader of an ELF file. See `PT_INTERP` in elf(5).
//!
//! The real kernel would look for it on the real machine. If the node has another file at that
//! path, a copy of the program is executed, whose header names a descriptor of that file.

use std::ffi::OsStr;
use std::fs::{self, File, Metadata};
use std::io::{self, Seek};
use std::mem::offset_of;
use std::os::fd::AsFd;
use std::os::unix::ffi::OsStrExt;
use std::os::unix::fs::{FileExt, MetadataExt};

use nix::libc::{self, Elf64_Ehdr, Elf64_Phdr};

use crate::arguments::Fd;
use crate::call::Call;
use crate::errno::{ENOEXEC, ENOMEM, Result, ensure};
use crate::files::{self, Cache};
use crate::host_error::checked;
use crate::identity::MEMORY_BYTES;
use crate::memory::{PATH_MAX, Structure};

const SEGMENT_SIZE: usize = size_of::<Elf64_Phdr>();
const P_OFFSET: usize = offset_of!(Elf64_Phdr, p_offset);
const P_FILESZ: usize = offset_of!(Elf64_Phdr, p_filesz);

/// The greatest size of a page, on arm64.
const PAGE_MAX: u64 = 64 << 10;

/// The file that the real kernel must execute, so that a program gets its loader from the node.
pub(super) fn with_loader(
    call: &mut Call<'_>,
    mut program: File,
    header: &Structure,
) -> Result<File> {
    // Find the program header that has the loader's path. A static program has none.
    let table: u64 = header.get(offset_of!(Elf64_Ehdr, e_phoff));
    let count: u16 = header.get(offset_of!(Elf64_Ehdr, e_phnum));
    let mut segments = read(&program, table, usize::from(count) * SEGMENT_SIZE)?;
    let mut starts = (0..segments.0.len()).step_by(SEGMENT_SIZE);
    let Some(at) = starts.find(|&at| segments.get::<u32>(at) == libc::PT_INTERP) else {
        return Ok(program);
    };

    let length = segments.get(at + P_FILESZ);
    ensure((2..=PATH_MAX).contains(&length), ENOEXEC)?;
    let path = read(&program, segments.get(at + P_OFFSET), length)?.0;
    ensure(path.ends_with(&[0]), ENOEXEC)?;
    let path = path.split(|&byte| byte == 0).next().unwrap_or_default();

    let loader = files::open_executable(call, Fd::WORKING_DIRECTORY, path, 0)?.content;
    if is_real_file(&loader, path) {
        return Ok(program);
    }

    // Make a copy of the program whose header names the node's loader. Append that path beyond all
    // that is mapped, so the program still sees the old one.
    let end = program.metadata()?.len().next_multiple_of(PAGE_MAX);
    ensure(end <= MEMORY_BYTES, ENOMEM)?;
    let (tracer, tracee) = call.transport();
    let path = tracer.lend_loader(tracee, loader.as_fd())? + "\0";

    let mut copy = Cache::new(0)?;
    program.rewind()?;
    io::copy(&mut program, &mut copy.file)?;
    copy.write(end, path.as_bytes())?;
    segments.set(at + P_OFFSET, end).set(at + P_FILESZ, path.len());
    copy.write(table, &segments.0)?;
    copy.read_only()
}

fn read(program: &File, offset: u64, length: usize) -> Result<Structure> {
    let mut part = Structure::zeroed(length);
    checked(program.read_exact_at(&mut part.0, offset)).ok_or(ENOEXEC)?;
    Ok(part)
}

/// Whether the real kernel finds this file at a path.
fn is_real_file(file: &File, path: &[u8]) -> bool {
    let identity = |metadata: io::Result<Metadata>| {
        metadata.ok().map(|metadata| (metadata.dev(), metadata.ino()))
    };
    path.starts_with(b"/")
        && identity(fs::metadata(OsStr::from_bytes(path))) == identity(file.metadata())
}
