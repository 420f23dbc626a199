//! Futexes: threads wait until another one reports that a word in memory has changed. Source:
//! futex(2).

use std::cell::Cell;
use std::rc::{Rc, Weak};

use elara_base::primitives::time::LocalTime;
use nix::libc;

use crate::call::{Call, OnSignal};
use crate::clock::ClockKind;
use crate::errno::{EAGAIN, EDEADLK, EINVAL, ENOSYS, EPERM, ESRCH, ETIMEDOUT, Result, ensure};
use crate::kernel::Kernel;
use crate::memory::{Memory, PAGE, Pointer};
use crate::processes::Pid;
use crate::transport::Request;
use crate::wait_queue::WaitQueue;

const ANY_BITS: u32 = u32::MAX;

/// The bits of a robust or priority-inheritance futex. `OWNER` masks the id of the owning thread.
const HAS_WAITERS: u32 = 0x8000_0000;
const OWNER_DIED: u32 = 0x4000_0000;
const OWNER: u32 = 0x3fff_ffff;

/// The greatest number of entries of a robust list that are released, as in Linux.
const ROBUST_MAX: usize = 2_048;

/// The layout of `struct robust_list_head`.
const ROBUST_HEAD_SIZE: usize = 24;
const FIRST_ENTRY: usize = 0;
const FUTEX_OFFSET: usize = 8;
const PENDING_ENTRY: usize = 16;

/// The location of a futex word.
#[derive(Clone, Copy, Debug)]
struct Word {
    memory: Memory,
    at: Pointer,
    is_private: bool,
}

#[derive(Debug)]
struct Waiter {
    word: Cell<Word>,
    bits: u32,
    queue: WaitQueue,
}

/// The threads that wait for a futex, in the order of their arrival. An entry expires when its call
/// ends.
#[derive(Debug, Default)]
pub(crate) struct Futexes(Vec<Weak<Waiter>>);

impl Word {
    /// Whether both are the same memory, perhaps shared by two processes.
    fn is(self, other: Self) -> bool {
        if self.memory == other.memory && self.at == other.at {
            return true;
        }

        let are_shared = !self.is_private && !other.is_private;
        let has_same_page_offset = self.at.0 % PAGE == other.at.0 % PAGE;
        are_shared && has_same_page_offset && self.is_alias_of(other) == Ok(true)
    }

    /// Inverts this word for a moment, while no thread runs, and checks whether `other` changes
    /// too. So the kernel need not track the mappings.
    fn is_alias_of(self, other: Self) -> Result<bool> {
        let value: u32 = self.memory.get(self.at)?;
        if other.memory.get(other.at) != Ok(value) {
            return Ok(false);
        }

        self.memory.set(self.at, !value)?;
        let has_changed = other.memory.get(other.at) == Ok(!value);
        self.memory.set(self.at, value)?;
        Ok(has_changed)
    }
}

impl Futexes {
    /// At most `count` threads that wait for one of these bits of a futex.
    fn waiters(&mut self, word: Word, bits: u32, count: usize) -> Vec<Rc<Waiter>> {
        // Drop the waiters whose call has ended, or that have been woken already.
        self.0.retain(|waiter| waiter.upgrade().is_some_and(|waiter| waiter.queue.wake_ups() == 0));

        let waiters = self.0.iter().filter_map(Weak::upgrade);
        waiters
            .filter(|waiter| waiter.bits & bits != 0 && word.is(waiter.word.get()))
            .take(count)
            .collect()
    }

    fn wake(&mut self, word: Word, bits: u32, count: usize) -> usize {
        let waiters = self.waiters(word, bits, count);
        for waiter in &waiters {
            waiter.queue.wake();
        }
        waiters.len()
    }
}

/// `timeout` is a second count in the operations that do not wait.
pub(crate) fn futex(
    call: &mut Call<'_>,
    address: Pointer,
    operation: i32,
    value: u32,
    timeout: Pointer,
    second_address: Pointer,
    third_value: u32,
) -> Result<usize> {
    ensure(address.0.is_multiple_of(4), EINVAL)?;

    let word = Word {
        memory: call.memory,
        at: address,
        is_private: operation & libc::FUTEX_PRIVATE_FLAG != 0,
    };
    let second = Word { at: second_address, ..word };
    let clock = if operation & libc::FUTEX_CLOCK_REALTIME == 0 {
        ClockKind::Monotonic
    } else {
        ClockKind::Wall
    };
    // As in Linux, a wake with a count below 1 still wakes one thread.
    let count = (value as i32).max(1) as usize;
    let second_count = timeout.0 as u32 as usize;

    match operation & libc::FUTEX_CMD_MASK {
        libc::FUTEX_WAIT => {
            let deadline = call.memory.timeout(timeout)?.map(|timeout| call.deadline(timeout));
            wait(call, word, value, ANY_BITS, deadline)
        }
        libc::FUTEX_WAIT_BITSET | libc::FUTEX_WAKE_BITSET if third_value == 0 => Err(EINVAL),
        libc::FUTEX_WAIT_BITSET => {
            let deadline = absolute_deadline(call, clock, timeout)?;
            wait(call, word, value, third_value, deadline)
        }
        libc::FUTEX_WAKE => Ok(call.kernel.futexes.wake(word, ANY_BITS, count)),
        libc::FUTEX_WAKE_BITSET => Ok(call.kernel.futexes.wake(word, third_value, count)),
        libc::FUTEX_CMP_REQUEUE if call.memory.get::<u32>(address)? != third_value => Err(EAGAIN),
        libc::FUTEX_REQUEUE | libc::FUTEX_CMP_REQUEUE => {
            let woken = call.kernel.futexes.wake(word, ANY_BITS, value as usize);
            let moved = call.kernel.futexes.waiters(word, ANY_BITS, second_count);
            for waiter in &moved {
                waiter.word.set(second);
            }
            Ok(woken + moved.len())
        }
        libc::FUTEX_WAKE_OP => {
            let wakes_second = apply_wake_op(second, third_value)?;
            let futexes = &mut call.kernel.futexes;
            let mut woken = futexes.wake(word, ANY_BITS, count);
            if wakes_second {
                woken += futexes.wake(second, ANY_BITS, second_count.max(1));
            }
            Ok(woken)
        }
        command @ (libc::FUTEX_LOCK_PI | libc::FUTEX_LOCK_PI2) => {
            let clock = if command == libc::FUTEX_LOCK_PI { ClockKind::Wall } else { clock };
            let deadline = absolute_deadline(call, clock, timeout)?;
            lock(call, word, deadline)
        }
        // A deadline in the past makes `lock` fail instead of blocking.
        libc::FUTEX_TRYLOCK_PI => lock(call, word, Some(LocalTime::ZERO))
            .map_err(|error| if error == ETIMEDOUT { EAGAIN } else { error }),
        libc::FUTEX_UNLOCK_PI => unlock(call, word),
        other => Err(call.refuse(format!("operation {other} of `futex`"), ENOSYS)),
    }
}

/// The deadline for a `timespec` that holds a reading of `clock`, and not a duration.
fn absolute_deadline(
    call: &mut Call<'_>,
    clock: ClockKind,
    timeout: Pointer,
) -> Result<Option<LocalTime>> {
    Ok(call.memory.timeout(timeout)?.map(|reading| call.deadline_at(clock, reading)))
}

/// Blocks until a wake that shares one of `bits`, or until the deadline. Fails with `EAGAIN` if the
/// word is not `expected`. A blocked handler runs again from its start, and finds its waiter in
/// `call.progress.state`.
fn wait(
    call: &mut Call<'_>,
    word: Word,
    expected: u32,
    bits: u32,
    deadline: Option<LocalTime>,
) -> Result<usize> {
    // Only the first attempt compares the word.
    if call.progress.state.is_none() {
        ensure(call.memory.get::<u32>(word.at)? == expected, EAGAIN)?;
        enqueue(call, word, bits);
    }

    let waiter: &Rc<Waiter> = call
        .progress
        .state
        .as_ref()
        .and_then(|state| state.downcast_ref())
        .expect("it is enqueued");
    let queue = waiter.queue.clone();
    if queue.wake_ups() > 0 {
        return Ok(0);
    }

    ensure(deadline.is_none_or(|deadline| call.now() < deadline), ETIMEDOUT)?;
    // As in Linux, `SA_RESTART` restarts only a wait without a timeout.
    let on_signal = if deadline.is_some() { OnSignal::Fail } else { OnSignal::Restart };
    Err(call.block([&queue], deadline, on_signal))
}

/// Adds the caller to the waiters, until its call ends. Returns the queue that wakes it.
fn enqueue(call: &mut Call<'_>, word: Word, bits: u32) -> WaitQueue {
    let queue = WaitQueue::default();
    let waiter = Rc::new(Waiter { word: Cell::new(word), bits, queue: queue.clone() });

    let waiters = &mut call.kernel.futexes.0;
    waiters.retain(|waiter| waiter.strong_count() > 0);
    waiters.push(Rc::downgrade(&waiter));

    call.progress.state = Some(Box::new(waiter));
    queue
}

/// Changes the word as `FUTEX_WAKE_OP` does. Returns whether its old value meets the condition.
fn apply_wake_op(word: Word, encoded: u32) -> Result<bool> {
    // See `FUTEX_OP` in futex(2) for the encoding.
    let signed_12_bits_at = |shift: u32| (encoded << (20 - shift)) as i32 >> 20;
    let is_shift = encoded >> 31 == 1;
    let operation = (encoded >> 28 & 7) as i32;
    let comparison = (encoded >> 24 & 15) as i32;
    let argument = signed_12_bits_at(12);
    let threshold = signed_12_bits_at(0);
    let operand = if is_shift { 1 << (argument & 31) } else { argument };

    let old: i32 = word.memory.get(word.at)?;
    let new = match operation {
        libc::FUTEX_OP_SET => operand,
        libc::FUTEX_OP_ADD => old.wrapping_add(operand),
        libc::FUTEX_OP_OR => old | operand,
        libc::FUTEX_OP_ANDN => old & !operand,
        libc::FUTEX_OP_XOR => old ^ operand,
        _ => return Err(ENOSYS),
    };
    word.memory.set(word.at, new)?;

    match comparison {
        libc::FUTEX_OP_CMP_EQ => Ok(old == threshold),
        libc::FUTEX_OP_CMP_NE => Ok(old != threshold),
        libc::FUTEX_OP_CMP_LT => Ok(old < threshold),
        libc::FUTEX_OP_CMP_LE => Ok(old <= threshold),
        libc::FUTEX_OP_CMP_GT => Ok(old > threshold),
        libc::FUTEX_OP_CMP_GE => Ok(old >= threshold),
        _ => Err(ENOSYS),
    }
}

/// Takes a lock with priority inheritance. Threads have no priorities to inherit.
fn lock(call: &mut Call<'_>, word: Word, deadline: Option<LocalTime>) -> Result<usize> {
    let value: u32 = call.memory.get(word.at)?;
    ensure(value & OWNER != call.tid as u32, EDEADLK)?;
    if value & OWNER == 0 {
        return call.memory.set(word.at, value | call.tid as u32).map(|()| 0);
    }

    ensure(deadline.is_none_or(|deadline| call.now() < deadline), ETIMEDOUT)?;
    call.memory.set(word.at, value | HAS_WAITERS)?;
    let queue = enqueue(call, word, ANY_BITS);
    Err(call.block([&queue], deadline, OnSignal::Restart))
}

/// Whether a call begins again after a signal's handler, even without `SA_RESTART`.
pub(crate) fn always_restarts(request: &Request) -> bool {
    let operation = request.arguments[1] as i32 & libc::FUTEX_CMD_MASK;
    request.number == libc::SYS_futex
        && matches!(operation, libc::FUTEX_LOCK_PI | libc::FUTEX_LOCK_PI2)
}

/// Releases a lock with priority inheritance. All waiters try again, and those that fail set
/// `HAS_WAITERS` again.
fn unlock(call: &mut Call<'_>, word: Word) -> Result<usize> {
    ensure(call.memory.get::<u32>(word.at)? & OWNER == call.tid as u32, EPERM)?;
    call.memory.set(word.at, 0_u32)?;
    call.kernel.futexes.wake(word, ANY_BITS, usize::MAX);
    Ok(0)
}

pub(crate) fn get_robust_list(
    call: &mut Call<'_>,
    tid: Pid,
    head_at: Pointer,
    size_at: Pointer,
) -> Result {
    let thread =
        if tid == 0 { call.thread() } else { call.kernel.threads.get(&tid).ok_or(ESRCH)? };
    call.memory.set(size_at, ROBUST_HEAD_SIZE)?;
    call.memory.set(head_at, thread.robust_list.0)
}

pub(crate) fn set_robust_list(call: &mut Call<'_>, head: Pointer, size: usize) -> Result {
    ensure(size == ROBUST_HEAD_SIZE, EINVAL)?;
    call.thread_mut().robust_list = head;
    Ok(())
}

impl Kernel {
    /// Reports the end of a thread to those that join it, or wait for one of its robust locks.
    pub(crate) fn release_futexes(&mut self, tid: Pid) {
        let thread = self.thread(tid);
        let memory = thread.tracee.memory();
        let at = thread.exit_futex;

        if let Some(list) = thread.robust_list.optional() {
            // If the program has damaged its list, the remaining entries are not released.
            _ = self.release_robust_list(tid, memory, list);
        }

        // The last thread leaves the memory as it is: the parent of a `vfork` may still use it.
        let has_other_threads = self.threads_of(self.thread(tid).process).nth(1).is_some();
        if has_other_threads && !at.is_null() && memory.set(at, 0_u32).is_ok() {
            self.futexes.wake(Word { memory, at, is_private: false }, ANY_BITS, 1);
        }
    }

    /// Marks the robust locks of a thread with `OWNER_DIED`, and wakes their waiters. Source:
    /// Documentation/locking/robust-futex-ABI.rst of Linux.
    fn release_robust_list(&mut self, tid: Pid, memory: Memory, list: Pointer) -> Result {
        let head = memory.structure(list, ROBUST_HEAD_SIZE)?;

        // The lowest bit of an entry marks a lock with priority inheritance.
        let address_of = |entry: u64| Pointer(entry & !1);
        let next = |entry: &u64| memory.get(address_of(*entry)).ok();
        let linked = std::iter::successors(Some(head.get(FIRST_ENTRY)), next)
            .take_while(|&entry| address_of(entry) != list)
            .take(ROBUST_MAX);

        for entry in linked.chain([head.get(PENDING_ENTRY)]).filter(|&entry| entry != 0) {
            let at = address_of(entry) + head.get(FUTEX_OFFSET);
            let value: u32 = memory.get(at)?;
            if value & OWNER == tid as u32 {
                memory.set(at, value & HAS_WAITERS | OWNER_DIED)?;
                self.futexes.wake(Word { memory, at, is_private: false }, ANY_BITS, usize::MAX);
            }
        }
        Ok(())
    }
}
