//! The calls by which a service learns about its machine: its name, its environment, its signals.

use std::ffi::CStr;
use std::path::Path;
use std::ptr;
use std::sync::atomic::{AtomicBool, Ordering};

use elara_base::primitives::names::interned;
use libc::{c_char, c_int, c_long};

use super::descriptors::{returned, unserved};
use super::seccomp::{execute, with_errno};
use super::{fail_with_errno, posix};
use crate::posix::Fd;

/// The files that have the name of the machine.
const NAME_FILES: [&str; 2] = ["/etc/hostname", "/proc/sys/kernel/hostname"];

/// The Antithesis SDK opens the file in this variable once, for the whole program. So that file has
/// a descriptor which belongs to no run.
const ASSERTIONS_VARIABLE: &[u8] = b"ANTITHESIS_SDK_LOCAL_OUTPUT";
pub(super) const ASSERTIONS_PATH: &CStr = c"/dev/elara/assertions";
pub(super) const ASSERTIONS: Fd = Fd::MAX;

static HAS_STOP_HANDLER: AtomicBool = AtomicBool::new(false);

unsafe extern "C" {
    static mut environ: *const *mut c_char;
}

overrides! {
    extern "C";

    fn gethostname(name: *mut u8, count: usize) -> c_int {
        posix().map(|posix| {
            let own = posix.host_name() + "\0";
            if own.len() > count {
                return fail_with_errno(libc::ENAMETOOLONG);
            }
            // SAFETY: the caller provides room for `count` bytes.
            unsafe { name.copy_from_nonoverlapping(own.as_ptr(), own.len()) };
            0
        })
    }

    fn uname(names: *mut libc::utsname) -> c_int {
        // SAFETY: the caller provides room for the result.
        unsafe { system_name(names) }
    }

    // All nodes would share the variable, and no crash would reset it.
    fn setenv(name: *const c_char, value: *const c_char, replaces: c_int) -> c_int {
        posix().map(|_| returned::<(), _>(Err(unserved("setenv"))))
    }

    fn unsetenv(name: *const c_char) -> c_int {
        posix().map(|_| returned::<(), _>(Err(unserved("unsetenv"))))
    }

    fn putenv(assignment: *mut c_char) -> c_int {
        posix().map(|_| returned::<(), _>(Err(unserved("putenv"))))
    }

    // A node's handler would take Ctrl-C away from the whole test program.
    fn sigaction(
        signal: c_int, action: *const libc::sigaction, earlier: *mut libc::sigaction
    ) -> c_int {
        // SAFETY: it is null, or points to an action.
        unsafe { stop_action(signal, action.as_ref(), earlier) }
    }
}

/// An allocator may call this while it starts, so it cannot ask `dlsym` for the real function.
#[unsafe(no_mangle)]
unsafe extern "C" fn getenv(name: *const c_char) -> *mut c_char {
    // SAFETY: the caller provides a name that ends with a zero.
    let (real, name) = unsafe { (real_variable(name), CStr::from_ptr(name).to_bytes()) };
    let is_proxy = name.last_chunk::<6>().is_some_and(|end| end.eq_ignore_ascii_case(b"_proxy"));

    match posix() {
        // A proxy of the real machine is not on the simulated network.
        Some(_) if is_proxy => ptr::null_mut(),
        Some(posix) if name == b"HOSTNAME" => {
            interned(&(posix.host_name() + "\0")).as_ptr().cast_mut().cast()
        }
        // The test may start the SDK before any node does.
        posix if name == ASSERTIONS_VARIABLE && (posix.is_some() || real.is_null()) => {
            ASSERTIONS_PATH.as_ptr().cast_mut()
        }
        _ => real,
    }
}

/// The value of a variable in the real environment, or null.
///
/// # Safety
/// `name` must end with a zero, and no other thread may be changing the environment.
unsafe fn real_variable(name: *const c_char) -> *mut c_char {
    // SAFETY: the environment is null, or a list of texts that ends with null. An entry that begins
    // with the name has at least one more byte.
    unsafe {
        let length = libc::strlen(name);
        let mut entries = environ;
        while let Some(&entry) = entries.as_ref().filter(|entry| !entry.is_null()) {
            if libc::strncmp(entry, name, length) == 0 && *entry.add(length).cast::<u8>() == b'=' {
                return entry.add(length + 1);
            }
            entries = entries.add(1);
        }
    }
    ptr::null_mut()
}

/// Serves uname(2) with the name of the running node.
///
/// # Safety
/// `names` must have room for the result.
pub(super) unsafe fn system_name(names: *mut libc::utsname) -> Option<c_int> {
    let own = posix()?.host_name();
    // SAFETY: the caller says so, and the real call fills all fields.
    let name = unsafe {
        execute(libc::SYS_uname, &[names as c_long]);
        &mut (*names).nodename
    };

    name.fill(0);
    let letters = name.split_last_mut().expect("a name has room").1;
    for (letter, byte) in letters.iter_mut().zip(own.bytes()) {
        *letter = byte as c_char;
    }
    Some(0)
}

/// If this real file has the name of the machine, opens one that has the running node's.
pub(super) fn open_name_file(path: &Path) -> Option<Fd> {
    if !NAME_FILES.iter().any(|file| path == Path::new(file)) {
        return None;
    }

    let line = posix()?.host_name() + "\n";
    // SAFETY: the name ends with a zero, and the line has this length.
    unsafe {
        let name = c"hostname".as_ptr() as c_long;
        let fd = execute(libc::SYS_memfd_create, &[name, libc::MFD_CLOEXEC.into()]);
        execute(libc::SYS_pwrite64, &[fd, line.as_ptr() as c_long, line.len() as c_long, 0]);
        Some(with_errno(fd) as Fd)
    }
}

/// Whether a service in this program may listen for `SIGINT` or `SIGTERM`. tokio installs a handler
/// only for its first listener, so a later one cannot be seen.
#[must_use]
pub fn has_stop_handler() -> bool {
    HAS_STOP_HANDLER.load(Ordering::SeqCst)
}

/// Notes a new handler of the signals that stop a process, and ignores that of a node.
///
/// # Safety
/// `earlier` must be null, or have room for an action.
unsafe fn stop_action(
    signal: c_int,
    action: Option<&libc::sigaction>,
    earlier: *mut libc::sigaction,
) -> Option<c_int> {
    if ![libc::SIGINT, libc::SIGTERM].contains(&signal) {
        return None;
    }

    let is_of_node = posix().is_some();
    // tokio's handler has this flag, and that of elara's command line does not.
    if let Some(action) = action
        && ![libc::SIG_DFL, libc::SIG_IGN].contains(&action.sa_sigaction)
        && (is_of_node || action.sa_flags & libc::SA_SIGINFO != 0)
    {
        HAS_STOP_HANDLER.store(true, Ordering::SeqCst);
    }

    if is_of_node && !earlier.is_null() {
        // SAFETY: it has room for an action, and zeros are the default one.
        unsafe { earlier.write_bytes(0, 1) };
    }
    is_of_node.then_some(0)
}
