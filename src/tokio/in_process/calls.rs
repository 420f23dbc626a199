//! The emulation of system calls about threads, time, memory and the machine.

use elara::node::context::Machine;
use elara::primitives::names::interned;
use elara::process::call_notes::name_of;
use elara::process::clock::{SPIN_TIME, timespec};
use elara::process::memory::Memory;
use elara::process::names::NodeNames;
use elara::process::sandbox::{self, POLL_SLEEP};
use libc::{EINVAL, ENOSYS};

use super::descriptors::Object;
use super::loader::STACK_SIZE;
use super::process::{Awaited, Blocked, CallResult, GreenThread, NoResult, VirtualProcess};
use super::switch::{Call, Coroutine};

/// The calls that succeed without an effect.
const IGNORED: [i64; 10] = [
    libc::SYS_set_robust_list,
    libc::SYS_prctl,
    libc::SYS_sched_setaffinity,
    libc::SYS_mlock,
    libc::SYS_munlock,
    libc::SYS_getuid,
    libc::SYS_geteuid,
    libc::SYS_getgid,
    libc::SYS_getegid,
    // The result 0 says that the heap has not grown. The C library then uses `mmap`.
    libc::SYS_brk,
];

/// The calls that fail as on a kernel without them. Libraries then use other calls.
const ABSENT: [i64; 9] = [
    libc::SYS_clone3,
    libc::SYS_rseq,
    libc::SYS_mremap,
    libc::SYS_membarrier,
    libc::SYS_statx,
    libc::SYS_sysinfo,
    libc::SYS_copy_file_range,
    libc::SYS_sendfile,
    libc::SYS_splice,
];

/// The operation of `arch_prctl` that sets the thread pointer.
const ARCH_SET_FS: u64 = 0x1002;

impl VirtualProcess {
    /// Emulates the last system call of a thread.
    pub(super) fn system_call(
        &mut self,
        thread: &mut GreenThread,
        machine: &mut Machine<'_>,
    ) -> CallResult {
        let [first, second, third, ..] = thread.call.args;
        match thread.call.number {
            libc::SYS_clock_gettime => {
                self.memory.write(second, &timespec(self.clock.read(first), 1));
            }
            libc::SYS_gettimeofday => {
                self.memory.write(first, &timespec(self.clock.read(0), 1_000));
            }
            libc::SYS_clock_getres => self.memory.write(second, &timespec(1, 1)),
            libc::SYS_time => {
                let seconds = self.clock.wall() / 1_000_000_000;
                self.memory.write(first, &seconds.to_le_bytes());
                return Ok(seconds);
            }
            libc::SYS_sched_yield => {
                self.clock.advance();
                // A thread that yields in a loop may be waiting for I/O. It sleeps now and then, so that time passes.
                let sleep = if thread.must_sleep() { SPIN_TIME } else { 0 };
                return Err(sleep_until(self.clock.now() + sleep, 0));
            }
            libc::SYS_nanosleep => {
                return Err(sleep_until(
                    self.clock.sleep_deadline(0, 0, self.memory.nanos(first)),
                    0,
                ));
            }
            libc::SYS_clock_nanosleep => {
                let until = self.clock.sleep_deadline(first, second, self.memory.nanos(third));
                return Err(sleep_until(until, 0));
            }
            _ => {
                self.clock.on_call();
                return self.io_call(thread, machine);
            }
        }
        Ok(0)
    }

    /// Emulates a call that is not about the time or a descriptor.
    pub(super) fn process_call(
        &mut self,
        thread: &mut GreenThread,
        machine: &mut Machine<'_>,
    ) -> CallResult {
        let Call { number, args: [first, second, third, fourth, ..], .. } = thread.call;
        match number {
            libc::SYS_clone if first & libc::CLONE_THREAD as u64 != 0 => {
                return Ok(self.start_thread(&thread.call));
            }
            libc::SYS_clone => return Err(self.refuse("`clone` to start a program", ENOSYS)),
            libc::SYS_exit => {
                self.memory.write(thread.exit_futex, &[0; 4]);
                self.wake_futex(thread.exit_futex, 1);
                if let Some((at, length)) = thread.unmapped_stack {
                    self.memory.unmap(at, length)?;
                }
                return Err(NoResult::Blocks(Blocked::on(Awaited::Exit)));
            }
            libc::SYS_exit_group => {
                return self.exit(format!("it exited with code {}", first as i32));
            }
            libc::SYS_tkill | libc::SYS_tgkill
                if [second, third].map(|signal| signal as i32).contains(&libc::SIGABRT) =>
            {
                return self.exit("SIGABRT ended it".to_owned());
            }
            // A node gets no signals. The old action and the old mask are always the default ones.
            libc::SYS_rt_sigaction => self.memory.write(third, &[0; 32]),
            libc::SYS_rt_sigprocmask => self.memory.write(third, &[0; 8]),
            libc::SYS_sigaltstack => self.memory.write(second, &[0; 24]),
            libc::SYS_getpid => return Ok(self.id),
            libc::SYS_gettid => return Ok(thread.id),
            libc::SYS_set_tid_address => {
                thread.exit_futex = first;
                return Ok(thread.id);
            }
            libc::SYS_arch_prctl if first == ARCH_SET_FS => {
                thread.coroutine.set_thread_pointer(&self.memory, second);
            }
            libc::SYS_arch_prctl => return Err(EINVAL.into()),
            libc::SYS_getrandom => {
                let bytes = sandbox::random_bytes(machine, second as usize);
                self.memory.write(first, &bytes);
                return Ok(bytes.len() as i64);
            }
            libc::SYS_mmap => return self.map(&thread.call),
            // musl does this when a thread ends.
            libc::SYS_munmap if thread.coroutine.stack().wrapping_sub(first) < second => {
                thread.unmapped_stack = Some((first, second));
            }
            libc::SYS_munmap => self.memory.unmap(first, second)?,
            libc::SYS_mprotect => self.memory.protect(first, second, third as i32)?,
            libc::SYS_madvise if third as i32 == libc::MADV_DONTNEED => {
                self.memory.discard(first, second)?;
            }
            // Newer kinds of advice have effects that a program relies on, such as guard pages, so they must not be ignored.
            libc::SYS_madvise if third as i32 > libc::MADV_DODUMP => return Err(EINVAL.into()),
            libc::SYS_madvise => {}
            libc::SYS_sched_getaffinity => {
                self.memory.write(third, &1_u64.to_le_bytes());
                return Ok(8);
            }
            libc::SYS_prlimit64 => {
                let limit = match second as _ {
                    libc::RLIMIT_STACK => STACK_SIZE,
                    libc::RLIMIT_NOFILE => 1 << 16,
                    _ => u64::MAX,
                };
                self.memory.write(fourth, [limit.to_le_bytes(); 2].as_flattened());
            }
            libc::SYS_uname => {
                let host = NodeNames::Numbered.name(machine.id());
                for (index, field) in (0..).zip(["Linux", &host, "6.1.0", "elara", "x86_64", ""]) {
                    self.memory.write(first + 65 * index, format!("{field}\0").as_bytes());
                }
            }
            _ if IGNORED.contains(&number) => {}
            _ if ABSENT.contains(&number) => return Err(ENOSYS.into()),
            _ if thread.must_sleep() => {
                return Err(sleep_until(self.clock.now() + POLL_SLEEP, -i64::from(ENOSYS)));
            }
            _ => return Err(self.refuse(&format!("`{}`", name_of(number)), ENOSYS)),
        }
        Ok(0)
    }

    /// Fails a call that only a traced node can make.
    pub(super) fn refuse(&mut self, call: &str, error: i32) -> NoResult {
        self.refused_call =
            Some(interned(&format!("{call}: run the service without `in_process`")));
        error.into()
    }

    fn exit(&mut self, why: String) -> CallResult {
        self.end = Some(why);
        Err(NoResult::Blocks(Blocked::on(Awaited::Exit)))
    }

    fn start_thread(&mut self, call: &Call) -> i64 {
        let [flags, stack, parent_id_at, child_id_at, thread_pointer, r9] = call.args;
        let has = |flag: i32| flags & flag as u64 != 0;
        self.last_thread_id += 1;
        let coroutine = Coroutine::new(&self.memory, call.return_address, stack, r9);
        coroutine.set_thread_pointer(&self.memory, thread_pointer);
        let mut thread = GreenThread::new(self.last_thread_id, coroutine);
        if has(libc::CLONE_PARENT_SETTID) {
            self.memory.write(parent_id_at, &(thread.id as i32).to_le_bytes());
        }
        if has(libc::CLONE_CHILD_CLEARTID) {
            thread.exit_futex = child_id_at;
        }
        self.runnable.push(Box::new(thread));
        self.last_thread_id
    }

    pub(super) fn futex(&mut self, call: &Call) -> CallResult {
        let [at, operation, value, timeout, ..] = call.args;
        match operation as i32 & libc::FUTEX_CMD_MASK {
            libc::FUTEX_WAIT | libc::FUTEX_WAIT_BITSET if self.memory.word(at) != value as u32 => {
                Err(libc::EAGAIN.into())
            }
            libc::FUTEX_WAIT | libc::FUTEX_WAIT_BITSET => {
                let timeout = (timeout != 0).then(|| self.memory.nanos(timeout));
                let until = self.clock.futex_deadline(operation, timeout);
                let result = -i64::from(libc::ETIMEDOUT);
                Err(NoResult::Blocks(Blocked { awaited: Awaited::Futex(at), until, result }))
            }
            libc::FUTEX_WAKE | libc::FUTEX_WAKE_BITSET => Ok(self.wake_futex(at, value as u32)),
            // Threads that would be moved to another futex are woken instead. They must check the futex again anyway.
            libc::FUTEX_REQUEUE | libc::FUTEX_CMP_REQUEUE => Ok(self.wake_futex(at, u32::MAX)),
            _ => Err(self.refuse("`futex` with this operation", ENOSYS)),
        }
    }

    /// Wakes at most `count` threads, and returns their number.
    fn wake_futex(&mut self, at: u64, count: u32) -> i64 {
        let waiting =
            self.blocked.extract_if(.., |(_, blocked)| blocked.awaited == Awaited::Futex(at));
        let before = self.runnable.len();
        let woken = waiting.take(count as usize).map(|(mut thread, _)| {
            thread.result = 0;
            thread
        });
        self.runnable.extend(woken);
        (self.runnable.len() - before) as i64
    }

    fn map(&mut self, call: &Call) -> CallResult {
        let [at, length, protection, flags, descriptor, offset] = call.args;
        let at = (flags as i32 & libc::MAP_FIXED != 0).then_some(at);
        let file = if flags as i32 & libc::MAP_ANONYMOUS != 0 {
            None
        } else if let Object::RealFile(file) = &self.descriptors.find(descriptor)?.object {
            Some((file, offset))
        } else {
            return Err(self.refuse("`mmap` of a file", libc::ENODEV));
        };
        Ok(self.memory.map(at, length, protection as i32, file)? as i64)
    }
}

/// Blocks a thread until a deadline. Its call then returns `result`.
pub const fn sleep_until(until: u64, result: i64) -> NoResult {
    NoResult::Blocks(Blocked { awaited: Awaited::Time, until, result })
}
