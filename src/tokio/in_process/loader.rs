//! Loads a copy of the running program, as `execve` would.
//!
//! It maps the program and its dynamic linker, and writes the first stack. The dynamic linker then loads the libraries by itself.
//! Source: System V Application Binary Interface, AMD64 supplement, section 3.4 (Process Initialization).

use std::fs::File;
use std::io;
use std::os::unix::fs::FileExt;

use elara::process::memory::Memory;

use super::address_space::{AddressSpace, PAGE, READ_WRITE};
use super::switch::Coroutine;

/// The size of the first thread's stack, in bytes.
pub const STACK_SIZE: u64 = 8 << 20;

/// The size of a program header, in bytes.
const HEADER_SIZE: u64 = 56;

/// An ELF file in memory.
struct Image {
    base: u64,
    entry: u64,
    /// The address and the number of its program headers.
    headers: (u64, u64),
    /// The path of its dynamic linker.
    interpreter: Option<String>,
}

/// A program header.
struct ProgramHeader {
    kind: u32,
    flags: u32,
    offset: u64,
    address: u64,
    file_size: u64,
    memory_size: u64,
}

/// Loads the program, and returns its first thread. Each variable of the `environment` is `NAME=value`.
pub fn load(
    memory: &mut AddressSpace,
    arguments: &[String],
    environment: &[String],
    random: &[u8],
) -> io::Result<Coroutine> {
    let program = map_image(memory, "/proc/self/exe")?;
    let linker = program.interpreter.as_ref().map(|path| map_image(memory, path)).transpose()?;

    let map_error = io::Error::from_raw_os_error;
    let bottom = memory.map(None, STACK_SIZE, READ_WRITE, None).map_err(map_error)?;
    memory.protect(bottom, PAGE, libc::PROT_NONE).map_err(map_error)?;
    let mut top = bottom + STACK_SIZE;
    let mut push = |bytes: &[u8]| {
        top = (top - bytes.len() as u64 - 1) / 16 * 16;
        memory.write(top, bytes);
        top
    };
    let mut words = vec![arguments.len() as u64];
    for texts in [arguments, environment] {
        words.extend(texts.iter().map(|text| push(text.as_bytes())));
        words.push(0);
    }
    // There is no vDSO among them, so the program asks elara for the time.
    let auxiliary = [
        [libc::AT_PHDR, program.headers.0],
        [libc::AT_PHNUM, program.headers.1],
        [libc::AT_PHENT, HEADER_SIZE],
        [libc::AT_ENTRY, program.entry],
        [libc::AT_BASE, linker.as_ref().map_or(0, |linker| linker.base)],
        [libc::AT_PAGESZ, PAGE],
        [libc::AT_SECURE, 0],
        [libc::AT_RANDOM, push(random)],
        [libc::AT_NULL, 0],
    ];
    words.extend(auxiliary.as_flattened());
    let stack = push(&words.into_iter().flat_map(u64::to_le_bytes).collect::<Vec<u8>>());
    Ok(Coroutine::new(memory, linker.unwrap_or(program).entry, stack, 0))
}

fn map_image(memory: &mut AddressSpace, path: &str) -> io::Result<Image> {
    let file = File::open(path)?;
    let mut start = [0; PAGE as usize];
    file.read_exact_at(&mut start, 0)?;
    let number = |at: u64, length: usize| {
        let bytes = start.iter().skip(at as usize).take(length);
        bytes.rfold(0, |number, &byte| number << 8 | u64::from(byte))
    };
    if number(16, 2) != u64::from(libc::ET_DYN) {
        return Err(io::Error::other("it must be a position-independent executable"));
    }
    let (entry, headers_at, count) = (number(24, 8), number(32, 8), number(56, 2));
    let headers =
        (0..count).map(|index| headers_at + index * HEADER_SIZE).map(|at| ProgramHeader {
            kind: number(at, 4) as u32,
            flags: number(at + 4, 4) as u32,
            offset: number(at + 8, 8),
            address: number(at + 16, 8),
            file_size: number(at + 32, 8),
            memory_size: number(at + 40, 8),
        });
    let segments = headers.clone().filter(|header| header.kind == libc::PT_LOAD);
    let size = segments.clone().map(|segment| segment.address + segment.memory_size).max();
    let map_error = io::Error::from_raw_os_error;
    let base = memory.map(None, size.unwrap_or(0), libc::PROT_NONE, None).map_err(map_error)?;
    for segment in segments {
        map_segment(memory, base, &file, &segment).map_err(map_error)?;
    }
    let interpreter = headers.clone().find(|header| header.kind == libc::PT_INTERP);
    let interpreter = interpreter.map(|header| memory.text(base + header.address));
    Ok(Image { base, entry: base + entry, headers: (base + headers_at, count), interpreter })
}

fn map_segment(
    memory: &mut AddressSpace,
    base: u64,
    file: &File,
    segment: &ProgramHeader,
) -> Result<(), i32> {
    let rights = [
        (libc::PF_R, libc::PROT_READ),
        (libc::PF_W, libc::PROT_WRITE),
        (libc::PF_X, libc::PROT_EXEC),
    ];
    let protection = rights.iter().filter(|it| segment.flags & it.0 != 0).map(|it| it.1).sum();
    let (start, padding) = (base + segment.address, segment.address % PAGE);
    let (file_end, end) = (start + segment.file_size, start + segment.memory_size);
    let page = start - padding;
    memory.map(Some(page), end - page, protection, None)?;
    if segment.file_size > 0 {
        memory.map(
            Some(page),
            file_end - page,
            protection,
            Some((file, segment.offset - padding)),
        )?;
    }
    // The last page from the file continues with other content, where the program expects zeros.
    if end > file_end && protection & libc::PROT_WRITE != 0 {
        memory.write(file_end, &vec![0; (file_end.next_multiple_of(PAGE) - file_end) as usize]);
    }
    Ok(())
}
