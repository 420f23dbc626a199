//! Loads a program. The real kernel maps an ELF file; its dynamic loader and the interpreter of a
//! script are found here, in the node's tree.

mod loader;

use std::ffi::OsStr;
use std::mem::offset_of;
use std::os::fd::AsFd;
use std::os::unix::ffi::{OsStrExt, OsStringExt};
use std::os::unix::fs::FileExt;
use std::rc::Rc;

use nix::libc;

use crate::arguments::{Fd, PathPointer};
use crate::call::Call;
use crate::descriptors::OnExec;
use crate::errno::{E2BIG, EINVAL, ELOOP, ENAMETOOLONG, ENOEXEC, Result, ensure};
use crate::files::{self, Executable};
use crate::inputs::follow_program_link;
use crate::memory::{Pointer, Structure};
use crate::processes::ProgramImage;
use crate::timers::TimerId;
use crate::transport::{ARGUMENTS_MAX, ELF_MACHINE};

/// The greatest size of one argument, with its zero.
const ARGUMENT_MAX: usize = 128 << 10;

/// The number of bytes of a file that decide its format.
const HEADER_SIZE: usize = 256;

/// The interpreter of a script may itself be a script. This limits the length of that chain.
const INTERPRETERS_MAX: usize = 5;

/// The greatest length of a thread's name.
pub(crate) const NAME_MAX: usize = 15;

/// The number of random bytes that a new program gets as `AT_RANDOM`.
const AT_RANDOM_SIZE: usize = 16;

const POINTER_SIZE: usize = 8;

type Strings = Vec<Vec<u8>>;

pub(crate) fn execve(
    call: &mut Call<'_>,
    path: PathPointer,
    arguments: Pointer,
    environment: Pointer,
) -> Result {
    execveat(call, Fd::WORKING_DIRECTORY, path, arguments, environment, 0)
}

pub(crate) fn execveat(
    call: &mut Call<'_>,
    directory: Fd,
    path: PathPointer,
    arguments: Pointer,
    environment: Pointer,
    flags: i32,
) -> Result {
    ensure(flags & !(libc::AT_EMPTY_PATH | libc::AT_SYMLINK_NOFOLLOW) == 0, EINVAL)?;
    let mut path = path.read(call.memory)?;
    let file = files::open_executable(call, directory, &path, flags)?;

    // As in Linux, a path relative to a descriptor becomes `/dev/fd/N/path`, by which the
    // interpreter of a script can open it.
    if directory != Fd::WORKING_DIRECTORY && !path.starts_with(b"/") {
        let separator = if path.is_empty() { "" } else { "/" };
        path.splice(..0, format!("/dev/fd/{}{separator}", directory.0).bytes());
    }

    let arguments = read_strings(call, arguments)?;
    let environment = read_strings(call, environment)?;
    load(call, file, path, arguments, environment)
}

/// Loads the first program of a node.
pub(crate) fn first_program(
    call: &mut Call<'_>,
    path: Vec<u8>,
    arguments: Strings,
    environment: Strings,
) -> Result {
    let file = files::open_executable(call, Fd::WORKING_DIRECTORY, &path, 0)?;
    load(call, file, path, arguments, environment)
}

/// Reads a null-terminated array of strings, such as `argv`.
fn read_strings(call: &Call<'_>, vector: Pointer) -> Result<Strings> {
    let mut strings = Strings::new();
    if vector.is_null() {
        return Ok(strings);
    }

    let mut size = 0;
    while let Some(at) = Pointer(call.memory.get(vector + POINTER_SIZE * strings.len())?).optional()
    {
        let string = call.memory.string(at, ARGUMENT_MAX);
        let string = string.map_err(|error| if error == ENAMETOOLONG { E2BIG } else { error })?;
        size += size_of_string(&string);
        ensure(size <= ARGUMENTS_MAX, E2BIG)?;
        strings.push(string);
    }
    Ok(strings)
}

/// The space that a string takes on the new stack, with its final zero and its pointer.
const fn size_of_string(string: &[u8]) -> usize {
    string.len() + 1 + POINTER_SIZE
}

/// Replaces the caller's program with `file`, or with its interpreter if it is a script.
fn load(
    call: &mut Call<'_>,
    mut file: Executable,
    mut path: Vec<u8>,
    mut arguments: Strings,
    mut environment: Strings,
) -> Result {
    let name = path.rsplit(|&byte| byte == b'/').next().unwrap_or_default();
    let name = name[..name.len().min(NAME_MAX)].to_vec();
    // As in Linux, a program always has an `argv[0]`.
    if arguments.is_empty() {
        arguments.push(Vec::new());
    }

    // The `PATH` of a node leads to symbolic links that elara has made. A program may look for its
    // files beside itself, so give it the path behind such a link.
    if let Some(program) = follow_program_link(OsStr::from_bytes(&path).as_ref(), &mut environment)
    {
        let link = std::mem::replace(&mut path, program.into_os_string().into_vec());
        if link.ends_with(&arguments[0]) {
            arguments[0].clone_from(&path);
        }
    }

    for _ in 0..=INTERPRETERS_MAX {
        let mut header = Structure::zeroed(HEADER_SIZE);
        file.content.read_at(&mut header.0, 0)?;

        // A script: its interpreter gets the script's path in place of `argv[0]`.
        if let Some(line) = header.0.strip_prefix(b"#!") {
            let words = interpreter(line)?;
            let script = std::mem::replace(&mut path, words[0].clone());
            arguments.splice(..1, words.into_iter().chain([script]));
            file = files::open_executable(call, Fd::WORKING_DIRECTORY, &path, 0)?;
            continue;
        }

        ensure(header.0.starts_with(b"\x7fELF"), ENOEXEC)?;
        let machine: u16 = header.get(offset_of!(libc::Elf64_Ehdr, e_machine));
        if header.0[libc::EI_CLASS] != libc::ELFCLASS64 || machine != ELF_MACHINE {
            return Err(
                call.refuse("a program for another processor, or one with 32 bits", ENOEXEC)
            );
        }
        let size: usize =
            arguments.iter().chain(&environment).map(|string| size_of_string(string)).sum();
        ensure(size <= ARGUMENTS_MAX, E2BIG)?;

        let program = loader::with_loader(call, file.content, &header)?;
        let random = call.random_bytes(AT_RANDOM_SIZE);
        let (tracer, tracee) = call.transport();
        tracer.exec(tracee, program.as_fd(), [&arguments, &environment], &random)?;
        begin_program(call, name, ProgramImage { executable: file.path, arguments, environment });
        return Ok(());
    }
    Err(ELOOP)
}

/// The path of a script's interpreter, and the one argument that may follow it.
fn interpreter(header: &[u8]) -> Result<Strings> {
    let is_blank = |byte: &u8| b" \t".contains(byte);
    let trimmed = |text: &[u8]| {
        let start = text.iter().position(|byte| !is_blank(byte))?;
        let last = text.iter().rposition(|byte| !is_blank(byte))?;
        Some(text[start..=last].to_vec())
    };

    let line = header.split(|byte| b"\n\0".contains(byte)).next().unwrap_or_default();
    let line = trimmed(line).ok_or(ENOEXEC)?;
    Ok(line.splitn(2, is_blank).filter_map(trimmed).collect())
}

/// Resets the state of a process that does not survive `execve`.
fn begin_program(call: &mut Call<'_>, name: Vec<u8>, program: ProgramImage) {
    let kernel = &mut *call.kernel;
    let pid = call.pid;

    let mut caller = None;
    for tid in kernel.threads_of(pid).map(|thread| thread.id).collect::<Vec<_>>() {
        // These addresses are those of the old program.
        let thread = kernel.thread_mut(tid);
        thread.exit_futex = Pointer::NULL;
        thread.robust_list = Pointer::NULL;

        let removed = kernel.remove_thread(tid);
        if removed.id == call.tid {
            caller = Some(removed);
        }
    }

    // Only the calling thread survives, and it becomes the main thread.
    let mut thread = caller.expect("it belongs to its process");
    thread.id = pid;
    thread.name = name;
    call.tid = pid;
    kernel.add_thread(thread);

    let process = kernel.process_mut(pid);
    process.program = Rc::new(program);
    process.has_executed = true;
    process.descriptors.close_where(|_, descriptor| descriptor.on_exec == OnExec::Close);
    // The timers of `setitimer` survive `execve`; those of `timer_create` do not.
    process.timers.retain(|id, _| matches!(id, TimerId::Interval(_)));
    process.aio_contexts.clear();
    process.actions.on_exec();

    kernel.apply_unhandled_signals(pid);
    kernel.process_changes.wake();
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_text_after_the_interpreter_is_one_argument() {
        assert_eq!(
            interpreter(b" /usr/bin/env  -S a b \t\nmore"),
            Ok(vec![b"/usr/bin/env".to_vec(), b"-S a b".to_vec()])
        );
        assert_eq!(interpreter(b"/bin/sh\0\0"), Ok(vec![b"/bin/sh".to_vec()]));
        assert_eq!(interpreter(b" \n/bin/sh"), Err(ENOEXEC));
    }
}
