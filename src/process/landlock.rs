//! Lets a program change files only in its own folder, with Landlock, a part of the kernel that needs no privileges.
//!
//! Source: <https://docs.kernel.org/userspace-api/landlock.html>.

use std::io;

use nix::libc;
use nix::unistd::Pid;

use crate::arch::sys;
use crate::memory::Memory;
use crate::process::Process;
use crate::start::execute;

/// The version of Landlock in Linux 6.2, the first that also restricts `truncate`.
const VERSION_MIN: i64 = 3;

/// The right to write to a file.
const WRITE: u64 = 1 << 1;

/// The rights to write, remove, create, rename and truncate files.
const CHANGE: u64 = WRITE | 0x7ff0;

/// Restricts a stopped process, and all that it starts. Its working directory is its own folder, and the memory at `at` is
/// unused. Does nothing if the kernel has no Landlock, or an old version.
///
/// # Errors
/// If the kernel has Landlock, but refuses to use it.
pub(crate) fn restrict(id: Pid, process: &Process, at: u64) -> io::Result<()> {
    const ONLY_VERSION: u64 = 1;
    const PATH_BENEATH: u64 = 1;
    let call = |call: i64, [first, second, third]: [u64; 3]| match execute(
        id,
        call,
        [first, second, third, 0, 0, 0],
    )? {
        error @ ..0 => Err(io::Error::from_raw_os_error(-error as i32)),
        result => Ok(result as u64),
    };
    let version = call(sys::SYS_landlock_create_ruleset, [0, 0, ONLY_VERSION]);
    if version.is_ok_and(|version| version >= VERSION_MIN as u64) {
        process.write(at, &CHANGE.to_le_bytes());
        let rules = call(sys::SYS_landlock_create_ruleset, [at, 8, 0])?;
        // Of the devices, `Folder::allows` lets the program open only the harmless ones.
        for (path, allowed) in [(&b".\0"[..], CHANGE), (b"/dev\0", WRITE)] {
            process.write(at, path);
            let flags = (libc::O_PATH | libc::O_CLOEXEC) as u64;
            let folder = call(sys::SYS_openat, [libc::AT_FDCWD as u64, at, flags])?;
            process.write(at, &[allowed, folder].map(u64::to_le_bytes).concat());
            call(sys::SYS_landlock_add_rule, [rules, PATH_BENEATH, at])?;
        }
        call(sys::SYS_landlock_restrict_self, [rules, 0, 0])?;
    }
    Ok(())
}
