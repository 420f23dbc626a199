//! The table of all system calls. The dispatch, the seccomp filter and the page
//! `docs/reference/system-calls.md` are made from it.
//!
//! A call without a row, such as one of a newer Linux, fails with `ENOSYS`. Only the native ones
//! reach the real kernel.
//!
//! # Adding a call
//!
//! 1. Add a probe to `tests/linux/probes/`, following the rules in `probe.h`. The test compares its
//!    output with that on Linux.
//! 2. Write the handler in `calls/`. It must not expose host state, and no argument may cause a
//!    panic or an unbounded allocation. To wait, return the error of `Call::block`: the handler
//!    later runs again from the beginning.
//! 3. Change the call's row in `table/rows.rs` to `emulated(..)`.
//! 4. Run the probes with `cargo test --profile quick --test linux probes::`, and the fuzzer with
//!    `ELARA_EFFORT=nightly cargo test --profile quick --test linux fuzzer::`.

mod rows;

use std::fmt::Write;
use std::sync::LazyLock;

use syscalls::Sysno;

use self::rows::SECTIONS;
use crate::call::Call;
use crate::errno::{ENOSYS, Errno, Result};
use crate::memory::Memory;
use crate::transport::Request;

#[derive(Debug)]
struct Row {
    name: &'static str,
    treatment: Treatment,
}

#[derive(Debug)]
enum Treatment {
    /// A handler answers it.
    Emulated {
        run: fn(&mut Call<'_>, [u64; 6]) -> Result<i64>,
        show: fn(Memory, [u64; 6], Option<usize>) -> String,
        has_output: fn() -> bool,
    },
    /// The real kernel executes it, and elara does not intercept it. Contains the reason why that
    /// is safe and repeatable.
    Native(&'static str),
    /// It fails. Contains advice, which the report shows if the program then ends.
    Refused(Errno, &'static str),
    /// It fails with `ENOSYS`, as on an older Linux, and programs are prepared for that. Contains
    /// what they do instead.
    Absent(&'static str),
}

/// The rows, indexed by the system call numbers of this architecture.
static ROWS: LazyLock<Vec<Option<&Row>>> = LazyLock::new(|| {
    let mut by_number = vec![None; Sysno::last().id() as usize + 1];
    for row in rows() {
        // arm64 lacks the older calls, and has another name for one.
        let other_name = || if row.name == "newfstatat" { "fstatat".parse().ok() } else { None };
        if let Some(call) = row.name.parse::<Sysno>().ok().or_else(other_name) {
            assert!(by_number[call.id() as usize].replace(row).is_none(), "`{call}` has one row");
        }
    }
    by_number
});

fn rows() -> impl Iterator<Item = &'static Row> {
    SECTIONS.iter().flat_map(|(_, rows)| *rows)
}

fn row(number: i64) -> Option<&'static Row> {
    *ROWS.get(number as usize)?
}

pub(crate) fn name(request: &Request) -> Option<&'static str> {
    Some(row(request.number)?.name)
}

/// Makes one attempt at a call.
pub(crate) fn run(call: &mut Call<'_>, request: &Request) -> Result<i64> {
    let Some(Row { name, treatment }) = row(request.number) else {
        return Err(call.refuse(format!("the system call number {}", request.number), ENOSYS));
    };
    match treatment {
        Treatment::Emulated { run, .. } => run(call, request.arguments),
        Treatment::Refused(error, advice) => {
            Err(call.refuse(format!("`{name}` ({advice})"), *error))
        }
        Treatment::Absent(_) => Err(ENOSYS),
        Treatment::Native(_) => unreachable!("the filter lets `{name}` pass"),
    }
}

/// A call with its arguments, as in `strace`.
pub(crate) fn show(request: &Request, memory: Memory) -> String {
    match row(request.number) {
        Some(Row { name, treatment: Treatment::Emulated { show, .. } }) => {
            format!("{name}({})", show(memory, request.arguments, None))
        }
        Some(Row { name, .. }) => format!("{name}(...)"),
        None => format!("syscall({}, ...)", request.number),
    }
}

/// Like [`show`], but after the call, with the data that it has written to buffers. `None` if it
/// has failed or has no such buffers.
pub(crate) fn show_filled(
    request: &Request,
    memory: Memory,
    result: Result<i64>,
) -> Option<String> {
    let Row { name, treatment } = row(request.number)?;
    let result = result.ok()? as usize;
    let Treatment::Emulated { show, has_output, .. } = treatment else { return None };
    has_output().then(|| format!("{name}({})", show(memory, request.arguments, Some(result))))
}

/// The numbers of the calls that the filter lets pass.
pub(crate) fn native_calls() -> impl Iterator<Item = u32> {
    let is_native = |number: &u32| {
        matches!(row((*number).into()), Some(Row { treatment: Treatment::Native(_), .. }))
    };
    (0..ROWS.len() as u32).filter(is_native)
}

/// The treatment of each system call: a section of Markdown for each topic.
#[must_use]
pub fn system_calls_page() -> String {
    let mut page = String::new();
    for (title, rows) in SECTIONS {
        // Calls with the same treatment share a line.
        let mut groups: Vec<(String, Vec<String>)> = Vec::new();
        for Row { name, treatment } in *rows {
            let text = match treatment {
                Treatment::Emulated { .. } => "emulated".to_owned(),
                Treatment::Native(reason) => format!("native: {reason}"),
                Treatment::Refused(error, advice) => format!("refused with `{error:?}`: {advice}"),
                Treatment::Absent(instead) => format!("absent (`ENOSYS`): {instead}"),
            };
            match groups.iter_mut().find(|(other, _)| *other == text) {
                Some((_, names)) => names.push(format!("`{name}`")),
                None => groups.push((text, vec![format!("`{name}`")])),
            }
        }

        _ = write!(page, "\n## {title}\n\n| calls | treatment |\n|---|---|\n");
        for (text, names) in groups {
            _ = writeln!(page, "| {} | {text} |", names.join(", "));
        }
    }
    page
}

// The other processors lack some of the calls.
#[cfg(test)]
#[cfg(target_arch = "x86_64")]
mod tests {
    use super::*;

    /// The crate `syscalls` makes its list from the sources of Linux.
    #[test]
    fn every_linux_call_has_exactly_one_row() {
        let calls = || (0..ROWS.len()).filter_map(Sysno::new);
        let missing: Vec<Sysno> = calls().filter(|call| row(call.id().into()).is_none()).collect();
        assert_eq!(missing, []);
        assert_eq!(rows().count(), calls().count(), "a row has a name that Linux lacks");
    }
}
