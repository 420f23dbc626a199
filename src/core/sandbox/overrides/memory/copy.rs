//! A copy of this process, made by `fork`. It has only the calling thread, none of the open files,
//! and no output. It answers through [`SharedWords`], which needs no system call.

pub(in crate::overrides) mod stacks;

use std::fs::{self, File};
use std::ops::Deref;
use std::os::fd::{AsRawFd, IntoRawFd};
use std::panic::{AssertUnwindSafe, catch_unwind};
use std::sync::Arc;
use std::sync::atomic::AtomicU64;
use std::{io, ptr, slice};

use crate::overrides::exit_at_once;

/// Proves that this process is a copy.
#[derive(Clone, Copy)]
pub(crate) struct InCopy(());

impl InCopy {
    /// Ends the copy without exit handlers, which would flush the parent's buffers once more.
    #[expect(clippy::unused_self, reason = "it is the proof")]
    pub fn exit(self) -> ! {
        exit_at_once(0)
    }
}

/// A copy, as its parent sees it. Dropping this kills it.
pub(crate) struct Child {
    id: libc::pid_t,
    has_ended: bool,
}

/// Calls `main` in a new copy, which then ends.
pub(crate) fn start(main: impl FnOnce(InCopy)) -> io::Result<Child> {
    // SAFETY: the copy never returns from here. It may wait for good for a lock of a thread that it
    // lacks, and its parent expects that.
    match unsafe { libc::fork() } {
        -1 => Err(io::Error::last_os_error()),
        0 => {
            let proof = InCopy(());
            stacks::keep_those_of_parent(proof);
            _ = catch_unwind(AssertUnwindSafe(|| detach().map(|()| main(proof))));
            proof.exit()
        }
        id => Ok(Child { id, has_ended: false }),
    }
}

/// Makes the copy end with its parent, and leave no core file. Each descriptor becomes `/dev/null`,
/// so that it changes no file, and holds no lock, pipe or port of another test.
fn detach() -> io::Result<()> {
    // SAFETY: these calls take only numbers, and a valid limit.
    unsafe {
        libc::prctl(libc::PR_SET_PDEATHSIG, libc::SIGKILL);
        libc::setrlimit(libc::RLIMIT_CORE, &libc::rlimit { rlim_cur: 0, rlim_max: 0 });
    }

    let null = File::options().read(true).write(true).open("/dev/null")?;
    let number_of = |entry: fs::DirEntry| entry.file_name().to_str()?.parse().ok();
    let open: Vec<i32> = fs::read_dir("/proc/self/fd")?.flatten().filter_map(number_of).collect();
    for descriptor in open {
        // SAFETY: the descriptor stays open, so its owner can still use and close it.
        unsafe { libc::dup2(null.as_raw_fd(), descriptor) };
    }
    _ = null.into_raw_fd();
    Ok(())
}

impl Child {
    pub const fn id(&self) -> i32 {
        self.id
    }

    pub fn has_ended(&mut self) -> bool {
        // SAFETY: the status may be null. An error means that other code has waited for it.
        self.has_ended = self.has_ended
            || unsafe { libc::waitpid(self.id, ptr::null_mut(), libc::WNOHANG) } != 0;
        self.has_ended
    }
}

impl Drop for Child {
    fn drop(&mut self) {
        if !self.has_ended() {
            // SAFETY: nobody has waited for it, so the id is still its own.
            unsafe {
                libc::kill(self.id, libc::SIGKILL);
                libc::waitpid(self.id, ptr::null_mut(), 0);
            }
        }
    }
}

/// Words that begin as zeros, and that this process shares with its later copies.
#[derive(Clone)]
pub(crate) struct SharedWords(Arc<Mapping>);

struct Mapping {
    address: usize,
    count: usize,
}

impl SharedWords {
    pub fn new(count: usize) -> io::Result<Self> {
        let access = libc::PROT_READ | libc::PROT_WRITE;
        let flags = libc::MAP_SHARED | libc::MAP_ANONYMOUS;
        let bytes = count * size_of::<AtomicU64>();
        // SAFETY: the kernel chooses a free address.
        let start = unsafe { libc::mmap(ptr::null_mut(), bytes, access, flags, -1, 0) };
        if start == libc::MAP_FAILED {
            return Err(io::Error::last_os_error());
        }
        Ok(Self(Arc::new(Mapping { address: start.expose_provenance(), count })))
    }
}

impl Deref for SharedWords {
    type Target = [AtomicU64];

    fn deref(&self) -> &[AtomicU64] {
        // SAFETY: the mapping has this many words, and lives as long as `self`.
        unsafe { slice::from_raw_parts(ptr::with_exposed_provenance(self.0.address), self.0.count) }
    }
}

impl Drop for Mapping {
    fn drop(&mut self) {
        let start = ptr::with_exposed_provenance_mut(self.address);
        // SAFETY: nothing borrows the words any more.
        unsafe { libc::munmap(start, self.count * size_of::<AtomicU64>()) };
    }
}
