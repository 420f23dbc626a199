//! Sending signals, and choosing what they do.

use std::cell::Cell;
use std::mem::offset_of;

use nix::libc::{self, signalfd_siginfo};

use crate::arguments::Fd;
use crate::call::{Call, OnSignal};
use crate::calls::{process, wait};
use crate::descriptors::{Events, File, Queues, READABLE, Transfer};
use crate::errno::{EAGAIN, EINVAL, EPERM, ESRCH, Result, ensure};
use crate::memory::{Pointer, Structure};
use crate::processes::{End, INIT, Pid};
use crate::signals::{
    Action, INFORMATION_SIZE, SIGNAL_MAX, SignalInformation, SignalSet, UNCATCHABLE,
};
use crate::wait_queue::WaitQueue;

/// The layout of the kernel's `struct sigaction`, which differs from the C library's.
const SIGACTION_SIZE: usize = 32;
const SA_HANDLER: usize = 0;
const SA_FLAGS: usize = 8;
const SA_RESTORER: usize = 16;
const SA_MASK: usize = 24;

pub(crate) fn rt_sigaction(
    call: &mut Call<'_>,
    signal: i32,
    new: Pointer,
    old: Pointer,
    set_size: usize,
) -> Result {
    ensure(set_size == size_of::<SignalSet>(), EINVAL)?;
    ensure((1..=SIGNAL_MAX).contains(&signal), EINVAL)?;

    let previous = call.process().actions.get(signal);
    if !new.is_null() {
        let new = call.memory.structure(new, SIGACTION_SIZE)?;
        ensure(!UNCATCHABLE.contains(signal), EINVAL)?;
        let action = Action {
            handler: Pointer(new.get(SA_HANDLER)),
            flags: new.get::<u32>(SA_FLAGS).into(),
            restorer: Pointer(new.get(SA_RESTORER)),
            mask: SignalSet(new.get(SA_MASK)).blockable(),
        };
        call.kernel.set_action(call.pid, signal, action);
    }

    let Some(at) = old.optional() else { return Ok(()) };
    let mut fields = Structure::zeroed(SIGACTION_SIZE);
    fields
        .set(SA_HANDLER, previous.handler.0)
        .set(SA_FLAGS, previous.flags)
        .set(SA_RESTORER, previous.restorer.0)
        .set(SA_MASK, previous.mask.0);
    call.memory.write(at, &fields.0)
}

pub(crate) fn rt_sigprocmask(
    call: &mut Call<'_>,
    how: i32,
    set: Pointer,
    old: Pointer,
    set_size: usize,
) -> Result {
    ensure(set_size == size_of::<SignalSet>(), EINVAL)?;

    let previous = call.thread().mask.0;
    if !set.is_null() {
        let set = call.signal_set(set, set_size)?.0;
        let mask = match how {
            libc::SIG_BLOCK => previous | set,
            libc::SIG_UNBLOCK => previous & !set,
            libc::SIG_SETMASK => set,
            _ => return Err(EINVAL),
        };
        call.kernel.set_mask(call.tid, SignalSet(mask));
    }

    old.optional().map_or(Ok(()), |at| call.memory.set(at, previous))
}

/// Returns from a signal handler, and restores the registers and the mask. The result is the
/// restored result register, so that the return does not overwrite it. A bad frame kills the
/// process.
pub(crate) fn rt_sigreturn(call: &mut Call<'_>) -> Result<i64> {
    let (tracer, tracee) = call.transport();
    let (mask, register) = tracer
        .leave_handler(tracee)
        .inspect_err(|_| call.kernel.kill(call.pid, End::Signal(libc::SIGSEGV)))?;
    call.kernel.set_mask(call.tid, SignalSet(mask));
    Ok(register)
}

pub(crate) fn rt_sigpending(call: &mut Call<'_>, set: Pointer, set_size: usize) -> Result {
    ensure(set_size == size_of::<SignalSet>(), EINVAL)?;
    call.memory.set(set, pending(call).0 & call.thread().mask.0)
}

fn pending(call: &Call<'_>) -> SignalSet {
    SignalSet(call.thread().pending.set().0 | call.process().pending.set().0)
}

pub(crate) fn pause(call: &mut Call<'_>) -> Result {
    Err(call.block([], None, OnSignal::Fail))
}

pub(crate) fn rt_sigsuspend(call: &mut Call<'_>, mask: Pointer, set_size: usize) -> Result {
    // Reject a null mask here: the next line would take it as no change.
    call.signal_set(mask, set_size)?;
    call.mask_signals_during_call(mask, set_size)?;
    pause(call)
}

pub(crate) fn rt_sigtimedwait(
    call: &mut Call<'_>,
    set: Pointer,
    information: Pointer,
    timeout: Pointer,
    set_size: usize,
) -> Result<i32> {
    let set = call.signal_set(set, set_size)?.blockable();
    let deadline = call.memory.timeout(timeout)?.map(|timeout| call.deadline(timeout));

    if let Some(taken) = call.kernel.take_signal(call.tid, set) {
        if let Some(at) = information.optional() {
            let SignalInformation(fields) = &taken;
            call.memory.write(at, &fields.0)?;
        }
        return Ok(taken.signal());
    }

    ensure(deadline.is_none_or(|deadline| call.now() < deadline), EAGAIN)?;
    let arrivals = call.kernel.signal_arrivals.clone();
    Err(call.block([&arrivals], deadline, OnSignal::Fail))
}

pub(crate) fn kill(call: &mut Call<'_>, pid: Pid, signal: i32) -> Result {
    // Init belongs to root, so a program may not signal it.
    ensure(pid != INIT, EPERM)?;

    let caller = call.pid;
    let own_group = call.process().group;
    let receivers = match pid {
        1.. => vec![process::find(call, pid)?.id],
        0 => call.kernel.processes_where(|process| process.group == own_group),
        -1 => call.kernel.processes_where(|process| process.id != caller),
        _ => call.kernel.processes_where(|process| -process.group == pid),
    };
    ensure(!receivers.is_empty(), ESRCH)?;

    if let Some(information) = signal_information(call, signal, libc::SI_USER, Pointer::NULL)? {
        for pid in receivers {
            call.kernel.signal_process(pid, information.clone());
        }
    }
    Ok(())
}

pub(crate) fn rt_sigqueueinfo(
    call: &mut Call<'_>,
    pid: Pid,
    signal: i32,
    information: Pointer,
) -> Result {
    ensure(pid > 0, ESRCH)?;
    let pid = process::find(call, pid)?.id;
    if let Some(information) = signal_information(call, signal, libc::SI_USER, information)? {
        call.kernel.signal_process(pid, information);
    }
    Ok(())
}

pub(crate) fn pidfd_send_signal(
    call: &mut Call<'_>,
    fd: Fd,
    signal: i32,
    information: Pointer,
    flags: u32,
) -> Result {
    ensure(flags == 0, EINVAL)?;
    let pid = wait::process_of(call, fd)?;
    rt_sigqueueinfo(call, pid, signal, information)
}

pub(crate) fn tkill(call: &mut Call<'_>, tid: Pid, signal: i32) -> Result {
    ensure(tid > 0, EINVAL)?;
    let pid = call.kernel.threads.get(&tid).ok_or(ESRCH)?.process;
    tgkill(call, pid, tid, signal)
}

pub(crate) fn tgkill(call: &mut Call<'_>, pid: Pid, tid: Pid, signal: i32) -> Result {
    rt_tgsigqueueinfo(call, pid, tid, signal, Pointer::NULL)
}

pub(crate) fn rt_tgsigqueueinfo(
    call: &mut Call<'_>,
    pid: Pid,
    tid: Pid,
    signal: i32,
    information: Pointer,
) -> Result {
    ensure(pid > 0 && tid > 0, EINVAL)?;
    ensure(call.kernel.threads.get(&tid).is_some_and(|thread| thread.process == pid), ESRCH)?;
    if let Some(information) = signal_information(call, signal, libc::SI_TKILL, information)? {
        call.kernel.signal_thread(tid, information);
    }
    Ok(())
}

/// The `siginfo_t` of a signal that the caller sends: the one at `supplied`, or a default one with
/// `code` if that is null. `None` for signal 0, which is not sent.
fn signal_information(
    call: &Call<'_>,
    signal: i32,
    code: i32,
    supplied: Pointer,
) -> Result<Option<SignalInformation>> {
    ensure((0..=SIGNAL_MAX).contains(&signal), EINVAL)?;
    if signal == 0 {
        return Ok(None);
    }
    if supplied.is_null() {
        return Ok(Some(SignalInformation::from_process(signal, code, call.pid)));
    }

    let mut fields = call.memory.structure(supplied, INFORMATION_SIZE)?;
    // The first field is `si_signo`.
    fields.set(0, signal);
    Ok(Some(SignalInformation(fields)))
}

/// A descriptor from which a thread reads its pending signals.
#[derive(Debug)]
struct SignalFile {
    signals: Cell<SignalSet>,
    arrivals: WaitQueue,
}

pub(crate) fn signalfd(call: &mut Call<'_>, fd: Fd, set: Pointer, set_size: usize) -> Result<Fd> {
    signalfd4(call, fd, set, set_size, 0)
}

pub(crate) fn signalfd4(
    call: &mut Call<'_>,
    fd: Fd,
    set: Pointer,
    set_size: usize,
    flags: i32,
) -> Result<Fd> {
    let signals = call.signal_set(set, set_size)?.blockable();
    ensure(flags & !(libc::SFD_CLOEXEC | libc::SFD_NONBLOCK) == 0, EINVAL)?;

    if fd == Fd(-1) {
        let file = SignalFile {
            signals: Cell::new(signals),
            arrivals: call.kernel.signal_arrivals.clone(),
        };
        return call.install(file, flags | libc::O_RDWR);
    }

    call.description(fd)?.downcast::<SignalFile>().ok_or(EINVAL)?.signals.set(signals);
    // A signal of the new set may be pending already.
    call.kernel.signal_arrivals.wake();
    Ok(fd)
}

impl File for SignalFile {
    fn name(&self, _: &Call<'_>) -> Vec<u8> {
        b"anon_inode:[signalfd]".to_vec()
    }

    fn read(&self, call: &mut Call<'_>, transfer: &Transfer<'_>) -> Result<usize> {
        let capacity = transfer.buffers.len() / INFORMATION_SIZE;
        ensure(capacity > 0, EINVAL)?;

        let mut records = Vec::new();
        for _ in 0..capacity {
            let Some(taken) = call.kernel.take_signal(call.tid, self.signals.get()) else { break };
            records.extend(signalfd_record(&taken.0).0);
        }

        if records.is_empty() {
            ensure(!transfer.is_non_blocking(), EAGAIN)?;
            return Err(call.block([&self.arrivals], None, OnSignal::Restart));
        }
        transfer.buffers.scatter(0, &records).map(|()| records.len())
    }

    fn events(&self, call: &Call<'_>) -> Events {
        if pending(call).0 & self.signals.get().0 == 0 { 0 } else { READABLE }
    }

    fn queues(&self) -> Option<Queues> {
        Some(Queues { readable: self.arrivals.clone(), writable: self.arrivals.clone() })
    }
}

/// Converts a `siginfo_t` to a `signalfd_siginfo`.
fn signalfd_record(information: &Structure) -> Structure {
    // Both begin with the number of the signal, an errno and a code.
    let mut record = Structure::zeroed(INFORMATION_SIZE);
    record.set_bytes(0, &information.0[..12]);
    let signal: i32 = information.get(0);
    let code: i32 = information.get(8);

    // The rest of a `siginfo_t` is a union, whose meaning depends on the code.
    let pid_or_timer: u32 = information.get(16);
    let uid_or_overrun: u32 = information.get(20);
    if code == libc::SI_TIMER {
        record.set(offset_of!(signalfd_siginfo, ssi_tid), pid_or_timer);
        record.set(offset_of!(signalfd_siginfo, ssi_overrun), uid_or_overrun);
    } else {
        record.set(offset_of!(signalfd_siginfo, ssi_pid), pid_or_timer);
        record.set(offset_of!(signalfd_siginfo, ssi_uid), uid_or_overrun);
    }

    let value: u64 = information.get(24);
    if code > 0 && signal == libc::SIGCHLD {
        record.set(offset_of!(signalfd_siginfo, ssi_status), value as u32);
    } else {
        record.set(offset_of!(signalfd_siginfo, ssi_int), value as u32);
        record.set(offset_of!(signalfd_siginfo, ssi_ptr), value);
    }
    record
}
