//! The real system calls that elara has a thread make: mappings of files, new threads and
//! processes, and new programs.
//!
//! A real process cannot open files. elara *lends* it one by sending the descriptor over a Unix
//! socket. The *stub* is memory that elara shares with all processes of a node: it has the code
//! that makes these calls (the *gadget*), and scratch space for their arguments.

use std::io::IoSlice;
use std::mem::MaybeUninit;
use std::os::fd::{AsFd, BorrowedFd};

use nix::fcntl::{FcntlArg, fcntl};
use nix::libc;
use nix::sys::ptrace::{self, AddressType};
use nix::sys::signal::Signal;
use nix::sys::stat::fstat;
use nix::sys::wait::WaitStatus;
use nix::unistd::Pid as RealPid;
use rustix::net::{SendAncillaryBuffer, SendAncillaryMessage, SendFlags};

use crate::errno::{EAGAIN, EFAULT, ENOMEM, ENOSYS, EPERM, ESRCH, Errno, Result, ensure};
use crate::host_error;
use crate::identity::{GROUP, USER};
use crate::memory::{Pointer, Structure};
use crate::transport::{CONTROL_FD, LENT_FD, Mapping, STUB_FD, Tracee, Tracer, arch, stub};

/// The size of a `msghdr`, and the offsets of two of its fields.
const MSGHDR_SIZE: usize = 56;
const MSG_CONTROL: usize = 32;
const MSG_CONTROLLEN: usize = 40;

/// The size of the ancillary data with one descriptor.
const ONE_FD_CONTROL_SIZE: u64 = 24;

/// The device, the inode and the flags of a real file. While it is open, no other file has them.
pub(super) type FileKey = (u64, u64, i32);

/// Reports a call that the seccomp filter of the real machine has refused: threads inherit that
/// filter from elara. Returns the error unchanged.
fn report_if_forbidden(error: Errno) -> Errno {
    if [EPERM, ENOSYS].contains(&error) {
        host_error::report(host_error::FORBIDDEN);
    }
    error
}

impl Tracer {
    /// Gives a thread's process a file as [`LENT_FD`], until it gets another one or loads a
    /// program.
    fn lend(&mut self, tracee: &mut Tracee, file: BorrowedFd<'_>) -> Result {
        let status = fstat(file).map_err(std::io::Error::from)?;
        let file_flags = fcntl(file, FcntlArg::F_GETFL).map_err(std::io::Error::from)?;
        let key = (status.st_dev, status.st_ino, file_flags);
        if self.lent.get(&tracee.leader) == Some(&key) {
            return Ok(());
        }

        if self.lent.remove(&tracee.leader).is_some() {
            self.execute(tracee, libc::SYS_close, &[LENT_FD])?;
        }

        let files = [file];
        let mut space = [MaybeUninit::uninit(); rustix::cmsg_space!(ScmRights(1))];
        let mut rights = SendAncillaryBuffer::new(&mut space);
        assert!(rights.push(SendAncillaryMessage::ScmRights(&files)), "there is room for one");
        rustix::net::sendmsg(
            self.control.as_fd(),
            &[IoSlice::new(&[])],
            &mut rights,
            SendFlags::DONTWAIT,
        )
        .map_err(std::io::Error::from)?;

        // The process receives it with a `msghdr` that has only a control buffer, which follows it.
        let header = tracee.stub + stub::SCRATCH;
        let control_buffer = header + MSGHDR_SIZE;
        let mut fields = Structure::zeroed(MSGHDR_SIZE);
        fields.set(MSG_CONTROL, control_buffer.0).set(MSG_CONTROLLEN, ONE_FD_CONTROL_SIZE);
        self.stub.write_scratch(&fields.0)?;
        let flags = (libc::MSG_CMSG_CLOEXEC | libc::MSG_DONTWAIT) as u64;
        self.execute(tracee, libc::SYS_recvmsg, &[CONTROL_FD, header.0, flags])
            .map_err(report_if_forbidden)?;

        self.lent.insert(tracee.leader, key);
        Ok(())
    }

    /// Gives a thread's process the dynamic loader of its next program. Returns a real path of it.
    pub fn lend_loader(&mut self, tracee: &mut Tracee, file: BorrowedFd<'_>) -> Result<String> {
        const LOADER_FD: u64 = LENT_FD + 1;
        self.lend(tracee, file)?;
        self.execute(tracee, libc::SYS_dup3, &[LENT_FD, LOADER_FD, libc::O_CLOEXEC as u64])?;
        Ok(format!("/proc/thread-self/fd/{LOADER_FD}"))
    }

    /// Maps a real file into a thread's process. In a private executable mapping, it patches
    /// `rdrand` and similar instructions, so that they fault.
    pub fn map(
        &mut self,
        tracee: &mut Tracee,
        file: BorrowedFd<'_>,
        mapping: Mapping,
    ) -> Result<Pointer> {
        let Mapping { address, length, protection, flags, offset } = mapping;
        let arguments =
            [address.0, length as u64, protection as u64, flags as u64, LENT_FD, offset];

        self.lend(tracee, file)?;
        let address = Pointer(self.execute(tracee, libc::SYS_mmap, &arguments)?);
        tracee.patch_mapping(file, Mapping { address, ..mapping })?;
        Ok(address)
    }

    pub fn unmap(&mut self, tracee: &mut Tracee, address: Pointer, length: usize) -> Result {
        self.execute(tracee, libc::SYS_munmap, &[address.0, length as u64]).map(drop)
    }

    /// Creates a thread or a process, in which the parent's call returns 0. Of `flags`, only those
    /// about memory and threads count. `stack` and `tls` are the new stack and thread pointer.
    pub fn clone(
        &mut self,
        parent: &mut Tracee,
        flags: i32,
        stack: Pointer,
        tls: u64,
    ) -> Result<Tracee> {
        let is_thread = flags & libc::CLONE_THREAD != 0;
        // With `CLONE_PARENT`, a new process is a child of elara, like its creator.
        let kind = if is_thread {
            libc::CLONE_THREAD | libc::CLONE_SIGHAND | libc::CLONE_FILES
        } else {
            libc::CLONE_PARENT | libc::SIGCHLD
        };
        let flags = (flags & (libc::CLONE_VM | libc::CLONE_SETTLS)) | kind;

        self.new_thread = None;
        // The processors differ in whether the thread pointer is the fourth or the fifth argument.
        let id = self.execute(parent, libc::SYS_clone, &[flags as u64, stack.0, 0, tls, tls]);
        // The limits of the node were checked before, so these are the real machine's.
        let id = id.map_err(report_if_forbidden).inspect_err(|&error| match error {
            EAGAIN => host_error::report(host_error::NO_PROCESSES),
            ENOMEM => host_error::report(host_error::NO_MEMORY),
            _ => {}
        })?;

        let id = RealPid::from_raw(id as i32);
        // The program may have forged the result. So wait for the first stop of the new thread,
        // unless it has come already: only a real child of elara stops.
        ensure(id.as_raw() > 0, ESRCH)?;
        if self.new_thread != Some(id) {
            ensure(!self.living.contains(&id), ESRCH)?;
            ensure(self.wait_for(id)? == WaitStatus::Stopped(id, Signal::SIGSTOP), ESRCH)?;
        }

        if !is_thread {
            self.living.insert(id);
            if let Some(&key) = self.lent.get(&parent.leader) {
                self.lent.insert(id, key);
            }
        }

        Ok(Tracee {
            id,
            leader: if is_thread { parent.leader } else { id },
            registers: arch::in_child(parent.registers, &ptrace::getregs(id)?),
            is_in_call: false,
            cycle: None,
            stub: parent.stub,
        })
    }

    /// Replaces the program of a thread's process. Its other threads end. `random` seeds the C
    /// library.
    pub fn exec(
        &mut self,
        tracee: &mut Tracee,
        file: BorrowedFd<'_>,
        [arguments, environment]: [&[Vec<u8>]; 2],
        random: &[u8],
    ) -> Result {
        self.lend(tracee, file)?;

        let vectors = tracee.stub + stub::SCRATCH;
        self.stub.write_scratch(&stub::string_vectors(vectors, arguments, environment))?;
        // Each pointer has 8 bytes. The zero that ends the first vector is also the empty path.
        let path = vectors + 8 * arguments.len();
        let environment_vector = path + 8;
        let call = [LENT_FD, path.0, vectors.0, environment_vector.0, libc::AT_EMPTY_PATH as u64];
        self.execute(tracee, libc::SYS_execveat, &call).map_err(report_if_forbidden)?;

        tracee.registers = arch::with_result(ptrace::getregs(tracee.id)?, 0);
        self.map_stub(tracee)?;

        // The stack has the number of arguments, the two vectors with their zeros, and then the
        // auxiliary vector. Replace the entries of that which come from the real machine.
        let stack = arch::stack_pointer(&tracee.registers);
        let mut at = stack + 8 * (arguments.len() + environment.len() + 3);
        let memory = tracee.memory();
        loop {
            // An entry is a key and a value, of 8 bytes each.
            let entry = memory.structure(at, 16)?;
            let value: u64 = entry.get(8);
            let value_at = at + 8;
            match entry.get(0) {
                libc::AT_NULL => return Ok(()),
                // The stub replaces the vDSO, which would read the real clocks.
                libc::AT_SYSINFO_EHDR => memory.set(value_at, tracee.stub.0)?,
                // The real one names the lent descriptor. The first argument is mostly the path.
                libc::AT_EXECFN => memory.set::<u64>(value_at, memory.get(stack + 8)?)?,
                libc::AT_ENTRY => tracee.patch_program(file, Pointer(value))?,
                libc::AT_HWCAP2 => memory.set(value_at, value & !arch::HWCAP2_RNG)?,
                libc::AT_RANDOM => memory.write(Pointer(value), random)?,
                libc::AT_UID | libc::AT_EUID => memory.set(value_at, u64::from(USER))?,
                libc::AT_GID | libc::AT_EGID => memory.set(value_at, u64::from(GROUP))?,
                _ => {}
            }
            at = at + 16;
        }
    }

    /// Maps the stub into a process that has none. Meanwhile, a gadget replaces its next
    /// instructions.
    pub(super) fn map_stub(&mut self, tracee: &mut Tracee) -> Result {
        assert!(tracee.stub.is_null(), "a process has one stub");

        let at = arch::program_counter(&tracee.registers);
        let instructions = ptrace::read(tracee.id, at.0 as AddressType)?;
        let gadget =
            i64::from_le_bytes(*arch::CODE.first_chunk().expect("it begins with the gadget"));
        ptrace::write(tracee.id, at.0 as AddressType, gadget)?;

        // The thread may still be within `execve`, whose result would replace a register. So first
        // let it run to the gadget's trap.
        let trapping = arch::with_program_counter(tracee.registers, at + arch::CALL_LENGTH);
        ptrace::setregs(tracee.id, trapping)?;
        self.run_to_trap(tracee, None, None)?;

        let protection = (libc::PROT_READ | libc::PROT_WRITE | libc::PROT_EXEC) as u64;
        let map = [0, stub::SIZE as u64, protection, libc::MAP_SHARED as u64, STUB_FD, 0];
        tracee.stub = Pointer(self.execute_at(tracee, at, libc::SYS_mmap, &map)?);

        ptrace::write(tracee.id, at.0 as AddressType, instructions)
            .map_err(Errno::from)
            .or(Err(EFAULT))
    }

    /// Ends a thread whose process goes on. The real leader only stays stopped, because elara
    /// reaches the process's memory through its id.
    pub fn end_thread(&mut self, mut tracee: Tracee) {
        // It returns only if the program has overwritten its stub.
        if tracee.id != tracee.leader && self.execute(&mut tracee, libc::SYS_exit, &[0]).is_ok() {
            self.kill(tracee.memory());
        }
    }
}
