//! Places in the source code of a program. A run records only files and addresses, because looking
//! them up is slow.

mod symbols;

use std::cell::RefCell;
use std::path::Path;
use std::rc::Rc;

use elara_base::node::StackFrame;
use elara_base::primitives::ids::NodeId;
use elara_linux::{WatchedCall, has_symbol_table};

use self::symbols::{Symbol, look_up};

thread_local! {
    static WATCHED: RefCell<Option<(NodeId, Rc<WatchedCall>)>> = const { RefCell::new(None) };
}

/// Files by their names, without `lib`, a version and an ending.
const SYSTEM_LIBRARIES: [&str; 7] = ["c", "c++", "stdc++", "pthread", "ld", "musl", "std"];
const INTERPRETERS: [&str; 15] = [
    "python", "pypy", "ruby", "perl", "php", "lua", "luajit", "tcl", "beam", "java", "jvm", "nio",
    "bash", "dash", "deno",
];

/// The system's shells and tools for files, which may have symbols. They act for a script.
const TOOLS: [&str; 22] = [
    "sh",
    "ksh",
    "zsh",
    "busybox",
    "coreutils",
    "cat",
    "chmod",
    "cp",
    "dd",
    "echo",
    "head",
    "install",
    "ln",
    "mkdir",
    "mv",
    "printf",
    "rm",
    "rmdir",
    "sync",
    "tee",
    "touch",
    "truncate",
];

/// The number of functions in a place. The innermost ones often serve all files of a program.
const FUNCTIONS_MAX: usize = 4;

/// The prefixes of Node.js's functions. The name of the file proves nothing, because many programs
/// are called `node`.
const NODE_JS: [&str; 3] = ["uv_", "node::", "v8::"];

/// The beginnings of the names of functions that only pass a request on to the kernel: in Rust and
/// C++, and in Go.
const LIBRARY_FUNCTIONS: [&str; 19] = [
    "std::",
    "core::",
    "alloc::",
    "tokio::",
    "libc::",
    "nix::",
    "rustix::",
    "memmap2::",
    "runtime.",
    "runtime/",
    "internal/",
    "syscall.",
    "os.",
    "io.",
    "io/",
    "bufio.",
    "fmt.",
    "encoding/",
    "golang.org/x/sys/",
];

/// Parts of the paths of their sources. An inlined function has no full name.
const LIBRARY_SOURCES: [&str; 10] = [
    "/rustc/",
    "library/std/",
    "library/core/",
    "library/alloc/",
    "/tokio-1.",
    "/nix-0.",
    "/rustix-",
    "/memmap2-",
    "/usr/include/",
    "/sysdeps/",
];

/// Parts of the names of functions that call a program's code. Those beyond are never its own.
const STARTERS: [&str; 5] =
    ["lang_start", "__rust_begin_short_backtrace", "__libc_start", "start_thread", "runtime.main"];

/// Finds the source code that makes the disk call number `call` of `node`. `rerun` must repeat the
/// run on this thread. Returns the innermost functions of the program's own code that have led to
/// the call, as in `put at io.c:6, called from save at db.c:17, from main at db.c:21`. Lines may be
/// missing.
///
/// `None` unless that is certain: without symbols or `addr2line`, in an interpreter, or if no
/// system call has caused it.
pub fn source_location_of_disk_call(
    node: NodeId,
    call: u64,
    rerun: impl FnOnce(),
) -> Option<String> {
    let watched = Rc::new(WatchedCall { number: call, backtrace: RefCell::default() });
    let before = WATCHED.replace(Some((node, Rc::clone(&watched))));
    rerun();
    WATCHED.set(before);

    let functions = own_functions(&watched.backtrace.take());
    let links = ["", ", called from "].into_iter().chain(std::iter::repeat(", from "));
    let parts =
        links.zip(&functions).take(FUNCTIONS_MAX).flat_map(|(link, function)| [link, function]);
    (!functions.is_empty()).then(|| parts.collect())
}

/// The disk call whose backtrace this node's kernel must record during such a rerun.
pub(crate) fn watched_call(node: NodeId) -> Option<Rc<WatchedCall>> {
    let (watched_node, call) = WATCHED.with_borrow(Clone::clone)?;
    (watched_node == node).then_some(call)
}

/// Gives frames their functions and lines, as far as those can be found.
pub fn name_frames(frames: Vec<&mut StackFrame>) {
    let symbols = look_up(&frames.iter().map(|frame| &**frame).collect::<Vec<_>>());
    for (frame, symbols) in frames.into_iter().zip(symbols) {
        frame.source = symbols.first().map(|Symbol { function, line }| match line {
            Some(line) => format!("{function} ({})", short_path(line)),
            None if has_symbol_table(&frame.file) => function.clone(),
            // A stripped file has only its exported names, and the nearest may be that of another
            // function.
            None => format!("{}+{:#x}, near {function}", frame.file, frame.address),
        });
    }
}

/// The functions of the program itself, from the innermost on, as far as they are certain.
fn own_functions(backtrace: &[StackFrame]) -> Vec<String> {
    let mut functions = Vec::new();

    let is_program = |frame: &&StackFrame| !SYSTEM_LIBRARIES.contains(&stem(&frame.file));
    let frames = backtrace.iter().filter(is_program);
    // An interpreter's frames would tell nothing about the script.
    let frames: Vec<_> = frames.take_while(|frame| !is_interpreter(&frame.file)).collect();

    for (frame, symbols) in frames.iter().zip(look_up(&frames)) {
        for Symbol { function, line } in symbols {
            let name = function.trim_start_matches(['<', '&']).trim_start_matches("mut ");
            let begins = |prefixes: &[&str]| prefixes.iter().any(|prefix| name.starts_with(prefix));
            let path_and_number = line.as_deref().and_then(|line| line.rsplit_once(':'));
            let source = path_and_number.map_or("", |(path, _)| path);

            // All further frames are outside the program's own code.
            let is_starter = name == "_start" || STARTERS.iter().any(|part| name.contains(part));
            if is_starter || begins(&NODE_JS) || name.starts_with("elara_crash_test::") {
                return functions;
            }

            // With Rust's v0 mangling, the shim that calls a function begins with its type.
            if begins(&LIBRARY_FUNCTIONS)
                || name.contains(" as core::ops::function::")
                || LIBRARY_SOURCES.iter().any(|part| source.contains(part))
            {
                continue;
            }

            // A guessed frame may be wrong, except in Go, which always keeps frame pointers.
            let is_go = Path::new(source).extension().is_some_and(|extension| extension == "go");
            if frame.is_guess && !is_go {
                return functions;
            }

            // The file that has made the system call contains the C library, whose functions have
            // no lines.
            let may_be_library = frame.file == backtrace[0].file && !name.contains("::");
            match line {
                Some(line) => functions.push(format!("{function} at {}", short_path(&line))),
                None if !may_be_library && has_symbol_table(&frame.file) => {
                    functions.push(function);
                }
                None => {}
            }
        }
    }
    functions
}

/// Whether code in this file only acts for a script: an interpreter, one of its extensions, or a
/// shell tool.
fn is_interpreter(file: &str) -> bool {
    let is_installed = file.starts_with("/usr/") || file.starts_with("/bin/");
    (is_installed && TOOLS.contains(&stem(file)))
        || file.contains("coreutils")
        || INTERPRETERS.contains(&stem(file))
        || file.contains("/lib-dynload/")
        || file.contains("/ruby/")
}

/// The name of a file without `lib`, a version and an ending.
fn stem(file: &str) -> &str {
    let mut name = file.rsplit('/').next().unwrap_or(file);
    let is_library = name.contains(".so");
    if is_library {
        name = name.strip_prefix("lib").unwrap_or(name);
    }

    let ends_stem = |character| character == '.' || (is_library && character == '-');
    let name = name.split(ends_stem).next().unwrap_or(name);
    name.trim_end_matches(|character: char| character.is_ascii_digit())
}

/// A path without the part that depends on the machine: from the last `src` on, or else only its
/// last name.
fn short_path(path: &str) -> &str {
    let start = path.rfind("/src/").or_else(|| path.rfind('/'));
    start.map_or(path, |at| &path[at + 1..])
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_file_is_known_by_its_name_without_a_version() {
        let files =
            ["/lib/libc.so.6", "/lib/ld-linux.so.2", "/bin/python3.11", "/a/c-store", "/a/library"];
        assert_eq!(files.map(stem), ["c", "ld", "python", "c-store", "library"]);
    }
}
