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

/// The parts of a futex that names its owner.
const HAS_WAITERS: u32 = 0x8000_0000;
const OWNER_DIED: u32 = 0x4000_0000;
const OWNER: u32 = 0x3fff_ffff;

/// The number of entries of a list of robust futexes that are looked at, as in Linux.
const ROBUST_MAX: usize = 2_048;

/// The place of a futex.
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

/// The threads that wait for a futex, in the order of their arrival. An entry expires with its
/// call.
#[derive(Debug, Default)]
pub(crate) struct Futexes(Vec<Weak<Waiter>>);

impl Word {
    /// Whether both are the same memory, perhaps shared by two processes. To find that out, it
    /// changes one for a moment, while no thread runs. So the kernel need not follow the mappings.
    fn is(self, other: Self) -> bool {
        if (self.memory, self.at) == (other.memory, other.at) {
            return true;
        }
        let probe = || -> Result<bool> {
            let value: u32 = self.memory.get(self.at)?;
            ensure(other.memory.get(other.at) == Ok(value), EAGAIN)?;
            self.memory.set(self.at, !value)?;
            let has_changed = other.memory.get(other.at) == Ok(!value);
            self.memory.set(self.at, value).map(|()| has_changed)
        };
        !self.is_private
            && !other.is_private
            && self.at.0 % PAGE == other.at.0 % PAGE
            && probe() == Ok(true)
    }
}

impl Futexes {
    /// At most `count` threads that wait for one of these bits of a futex.
    fn waiters(&mut self, word: Word, bits: u32, count: usize) -> Vec<Rc<Waiter>> {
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
    let (count, second_count) = ((value as i32).max(1) as usize, timeout.0 as u32 as usize);
    match operation & libc::FUTEX_CMD_MASK {
        libc::FUTEX_WAIT => {
            let deadline = call.memory.timeout(timeout)?.map(|timeout| call.deadline(timeout));
            wait(call, word, value, ANY_BITS, deadline)
        }
        libc::FUTEX_WAIT_BITSET | libc::FUTEX_WAKE_BITSET if third_value == 0 => Err(EINVAL),
        libc::FUTEX_WAIT_BITSET => {
            let deadline = absolute(call, clock, timeout)?;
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
            let wakes_second = modify(second, third_value)?;
            let futexes = &mut call.kernel.futexes;
            Ok(futexes.wake(word, ANY_BITS, count)
                + if wakes_second {
                    futexes.wake(second, ANY_BITS, second_count.max(1))
                } else {
                    0
                })
        }
        command @ (libc::FUTEX_LOCK_PI | libc::FUTEX_LOCK_PI2) => {
            let clock = if command == libc::FUTEX_LOCK_PI { ClockKind::Wall } else { clock };
            let deadline = absolute(call, clock, timeout)?;
            lock(call, word, deadline)
        }
        libc::FUTEX_TRYLOCK_PI => lock(call, word, Some(LocalTime::ZERO))
            .map_err(|it| if it == ETIMEDOUT { EAGAIN } else { it }),
        libc::FUTEX_UNLOCK_PI => unlock(call, word),
        other => Err(call.refuse(format!("operation {other} of `futex`"), ENOSYS)),
    }
}

/// The deadline for a `timespec` with a reading of a clock.
fn absolute(call: &mut Call<'_>, clock: ClockKind, timeout: Pointer) -> Result<Option<LocalTime>> {
    Ok(call.memory.timeout(timeout)?.map(|reading| call.deadline_at(clock, reading)))
}

fn wait(
    call: &mut Call<'_>,
    word: Word,
    expected: u32,
    bits: u32,
    deadline: Option<LocalTime>,
) -> Result<usize> {
    if call.progress.state.is_none() {
        ensure(call.memory.get::<u32>(word.at)? == expected, EAGAIN)?;
        enqueue(call, word, bits);
    }
    let waiter: &Rc<Waiter> =
        call.progress.state.as_ref().and_then(|it| it.downcast_ref()).expect("it is enqueued");
    let queue = waiter.queue.clone();
    if queue.wake_ups() > 0 {
        return Ok(0);
    }
    ensure(deadline.is_none_or(|deadline| call.now() < deadline), ETIMEDOUT)?;
    Err(call.block(
        [&queue],
        deadline,
        if deadline.is_some() { OnSignal::Fail } else { OnSignal::Restart },
    ))
}

fn enqueue(call: &mut Call<'_>, word: Word, bits: u32) -> WaitQueue {
    let queue = WaitQueue::default();
    let waiter = Rc::new(Waiter { word: Cell::new(word), bits, queue: queue.clone() });
    let waiters = &mut call.kernel.futexes.0;
    waiters.retain(|waiter| waiter.strong_count() > 0);
    waiters.push(Rc::downgrade(&waiter));
    call.progress.state = Some(Box::new(waiter));
    queue
}

/// The change of `FUTEX_WAKE_OP`. Returns whether the old value meets its condition.
fn modify(word: Word, encoded: u32) -> Result<bool> {
    let signed = |shift: u32| (encoded << (20 - shift)) as i32 >> 20;
    let operand = if encoded >> 31 == 1 { 1 << (signed(12) & 31) } else { signed(12) };
    let old: i32 = word.memory.get(word.at)?;
    let changes =
        [operand, old.wrapping_add(operand), old | operand, old & !operand, old ^ operand];
    let order = old.cmp(&signed(0));
    let conditions =
        [order.is_eq(), order.is_ne(), order.is_lt(), order.is_le(), order.is_gt(), order.is_ge()];
    word.memory.set(word.at, *changes.get(encoded as usize >> 28 & 7).ok_or(ENOSYS)?)?;
    conditions.get(encoded as usize >> 24 & 15).copied().ok_or(ENOSYS)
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

/// All waiters try again, and those that fail mark the lock again.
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
    call.memory.set(size_at, 24_usize)?;
    call.memory.set(head_at, thread.robust_list.0)
}

pub(crate) fn set_robust_list(call: &mut Call<'_>, head: Pointer, size: usize) -> Result {
    ensure(size == 24, EINVAL)?;
    call.thread_mut().robust_list = head;
    Ok(())
}

impl Kernel {
    /// Reports the end of a thread to those that join it, or wait for one of its robust locks.
    pub(crate) fn release_futexes(&mut self, tid: Pid) {
        let thread = self.thread(tid);
        let (memory, list, at) = (thread.tracee.memory(), thread.robust_list, thread.exit_futex);
        // A program that has damaged its list loses the rest of it.
        let _ = list.optional().map(|list| self.release_robust_list(tid, memory, list));
        // A process that ends leaves its memory as it is: the parent of a `vfork` may go on with
        // it.
        let is_joined = self.threads_of(self.thread(tid).process).nth(1).is_some();
        if is_joined && !at.is_null() && memory.set(at, 0_u32).is_ok() {
            self.futexes.wake(Word { memory, at, is_private: false }, ANY_BITS, 1);
        }
    }

    /// Source: Documentation/locking/robust-futex-ABI.rst of Linux.
    fn release_robust_list(&mut self, tid: Pid, memory: Memory, list: Pointer) -> Result {
        let head = memory.structure(list, 24)?;
        // The lowest bit of an entry marks a lock with priority inheritance.
        let next = |entry: &u64| memory.get(Pointer(entry & !1)).ok();
        let entries =
            std::iter::successors(Some(head.get(0)), next).take_while(|entry| entry & !1 != list.0);
        for entry in entries.take(ROBUST_MAX).chain([head.get(16)]).filter(|&entry| entry != 0) {
            let at = Pointer(entry & !1) + head.get(8);
            let value: u32 = memory.get(at)?;
            if value & OWNER == tid as u32 {
                memory.set(at, value & HAS_WAITERS | OWNER_DIED)?;
                self.futexes.wake(Word { memory, at, is_private: false }, ANY_BITS, usize::MAX);
            }
        }
        Ok(())
    }
}
