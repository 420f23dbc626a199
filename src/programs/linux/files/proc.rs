//! The content of `/proc` and `/sys`, and the generated files of `/etc`. See proc(5).
//!
//! They describe the node, and nothing of the real machine. A file that is not listed here does not
//! exist. All are read-only.

mod etc;
mod machine;
mod process;
mod real;

use std::rc::Rc;

use crate::arguments::Fd;
use crate::call::Call;
use crate::files::generated::Generated;
use crate::files::proc::process::Task;
use crate::processes::Pid;

/// Where a file with a fixed path gets its content.
#[derive(Clone, Copy)]
enum Source {
    Text(&'static str),
    Computed(fn(&Call<'_>) -> String),
    /// A symbolic link with this target.
    Link(&'static str),
}

/// The entry at an absolute path, given by its components. For `["etc"]`, it is a directory with
/// only the generated names; the caller adds the real ones.
pub(super) fn find(call: &Call<'_>, path: &[&str]) -> Option<Generated> {
    match *path {
        ["proc"] => {
            let mut names = fixed_names(machine::FILES, "/proc");
            names.extend(["self", "thread-self"].map(String::from));
            names.extend(call.kernel.processes.keys().map(Pid::to_string));
            Some(Generated::Directory(names))
        }
        // It is not listed, because Linux lacks it.
        ["proc", "elara"] => Some(Generated::File(machine::state(call).into())),
        ["proc", "self"] => Some(Generated::Link(call.pid.to_string().into())),
        ["proc", "thread-self"] => {
            Some(Generated::Link(format!("{}/task/{}", call.pid, call.tid).into()))
        }
        ["proc", name, ref rest @ ..] if parse_number(name).is_some() => {
            let id = parse_number(name)?;
            // As in Linux, the directory of a thread is there, though it is not listed.
            let pid = call.kernel.threads.get(&id).map_or(id, |thread| thread.process);
            let process = call.kernel.processes.get(&pid)?;
            find_in_task(Task { call, process, id, is_thread: false }, rest)
        }
        ["etc", ..] => find_fixed(call, etc::FILES, path),
        _ => find_fixed(call, machine::FILES, path),
    }
}

/// Whether an absolute path is in the directory of a process. Its owner is that of the process,
/// which is how `ps` finds the user.
pub(super) fn is_about_process(path: &[u8]) -> bool {
    path.strip_prefix(b"/proc/").and_then(<[u8]>::first).is_some_and(u8::is_ascii_digit)
}

/// Parses a name that consists of digits in their canonical form, without a sign or leading zeros.
fn parse_number(name: &str) -> Option<i32> {
    let id: i32 = name.parse().ok()?;
    (id >= 0 && id.to_string() == name).then_some(id)
}

/// The entry of `files` at a path, or the directory that contains some of them.
fn find_fixed(call: &Call<'_>, files: &[(&str, Source)], path: &[&str]) -> Option<Generated> {
    let path = format!("/{}", path.join("/"));
    match files.iter().find(|(name, _)| *name == path).map(|(_, source)| *source) {
        Some(Source::Text(text)) => Some(Generated::File(text.into())),
        Some(Source::Computed(compute)) => Some(Generated::File(compute(call).into())),
        Some(Source::Link(target)) => Some(Generated::Link(target.into())),
        None => {
            let names = fixed_names(files, &path);
            (!names.is_empty()).then_some(Generated::Directory(names))
        }
    }
}

/// The names in a directory. It exists only through the files below it.
fn fixed_names(files: &[(&str, Source)], directory: &str) -> Vec<String> {
    let below =
        files.iter().filter_map(|(path, _)| path.strip_prefix(directory)?.strip_prefix('/'));
    let mut names: Vec<_> =
        below.filter_map(|rest| rest.split('/').next()).map(String::from).collect();
    names.dedup();
    names
}

/// The entry at a path within `/proc/PID`, or within `/proc/PID/task/TID`.
fn find_in_task(task: Task<'_, '_>, path: &[&str]) -> Option<Generated> {
    let Task { call, process, is_thread, .. } = task;
    let is_alive = process.end.is_none();

    // The first thread stays listed until its process is reaped.
    let threads = || {
        let ids = call.kernel.threads_of(process.id).map(|thread| thread.id);
        let later = ids.filter(|&id| id != process.id);
        [process.id].into_iter().chain(later)
    };

    Some(match *path {
        [] => {
            let mut names: Vec<&str> = process::FILES.iter().map(|(name, _)| *name).collect();
            names.extend(["cwd", "exe", "fd", "net", "root"]);
            if !is_thread {
                names.push("task");
            }
            Generated::Directory(names.into_iter().map(String::from).collect())
        }
        ["cwd"] if is_alive => Generated::Link(process.directories.working.path()?),
        ["exe"] if is_alive => Generated::Link(process.program.executable.clone()),
        ["root"] if is_alive => Generated::Link(b"/".into()),
        ["fd"] => Generated::Directory(
            process.descriptors.iter().map(|(fd, _)| fd.0.to_string()).collect(),
        ),
        ["fd", fd] => {
            Generated::Descriptor(Rc::clone(process.descriptors.get(Fd(parse_number(fd)?)).ok()?))
        }
        ["net"] => Generated::Link(b"/proc/net".into()),
        ["task"] if !is_thread => {
            Generated::Directory(threads().map(|id| id.to_string()).collect())
        }
        ["task", name, ref rest @ ..] if !is_thread => {
            let id = parse_number(name).filter(|&id| threads().any(|thread| thread == id))?;
            find_in_task(Task { id, is_thread: true, ..task }, rest)?
        }
        [name] => {
            let (_, generate) = process::FILES.iter().find(|(file, _)| *file == name)?;
            Generated::File(generate(task))
        }
        _ => return None,
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_fixed_paths_are_sorted_so_that_each_directory_is_listed_once() {
        for files in [machine::FILES, etc::FILES] {
            assert!(files.is_sorted_by(|(earlier, _), (later, _)| earlier < later));
        }

        assert_eq!(fixed_names(machine::FILES, "/sys"), ["devices", "kernel"]);
        assert!(fixed_names(machine::FILES, "/proc/sy").is_empty());
    }

    #[test]
    fn only_canonical_numbers_are_parsed() {
        assert_eq!(
            ["0", "12", "012", "+12", "-1", "x"].map(parse_number),
            [Some(0), Some(12), None, None, None, None]
        );
    }
}
