//! The calls of epoll(7).

use std::mem::offset_of;
use std::rc::Rc;
use std::time::Duration;

use nix::libc;

use crate::arguments::Fd;
use crate::call::{Call, OnSignal};
use crate::calls::poll::milliseconds;
use crate::epoll::{Epoll, EpollEvent};
use crate::errno::{EBADF, EINVAL, EPERM, Result, ensure};
use crate::memory::{Pointer, Structure};

/// The size of `struct epoll_event` and the offset of its data, which differ between processors.
const SIZE: usize = size_of::<libc::epoll_event>();
const DATA: usize = offset_of!(libc::epoll_event, u64);

pub(crate) fn epoll_create(call: &mut Call<'_>, size: i32) -> Result<Fd> {
    ensure(size > 0, EINVAL)?;
    epoll_create1(call, 0)
}

pub(crate) fn epoll_create1(call: &mut Call<'_>, flags: i32) -> Result<Fd> {
    ensure(flags & !libc::EPOLL_CLOEXEC == 0, EINVAL)?;
    call.install(Epoll::default(), libc::O_RDWR | flags)
}

pub(crate) fn epoll_ctl(
    call: &mut Call<'_>,
    epoll: Fd,
    operation: i32,
    fd: Fd,
    event: Pointer,
) -> Result {
    let event = match operation {
        libc::EPOLL_CTL_DEL => Structure::zeroed(SIZE),
        _ => call.memory.structure(event, SIZE)?,
    };
    let wanted = EpollEvent { events: event.get(0), data: event.get(DATA) };

    let instance = call.description(epoll)?;
    let target = call.description(fd)?;
    ensure(!target.is_path_only(), EBADF)?;
    // A file without wait queues, such as a regular one, is always ready, and cannot be watched.
    ensure(target.file.queues().is_some(), EPERM)?;
    ensure(!Rc::ptr_eq(&instance, &target), EINVAL)?;

    let epoll = instance.downcast::<Epoll>().ok_or(EINVAL)?;
    match operation {
        libc::EPOLL_CTL_ADD => epoll.add(call, fd, &target, wanted),
        libc::EPOLL_CTL_MOD => epoll.modify(call, fd, &target, wanted),
        libc::EPOLL_CTL_DEL => epoll.remove(fd, &target),
        _ => Err(EINVAL),
    }
}

pub(crate) fn epoll_wait(
    call: &mut Call<'_>,
    epoll: Fd,
    events: Pointer,
    count_max: i32,
    timeout: i32,
) -> Result<usize> {
    wait(call, epoll, events, count_max, milliseconds(timeout))
}

pub(crate) fn epoll_pwait(
    call: &mut Call<'_>,
    epoll: Fd,
    events: Pointer,
    count_max: i32,
    timeout: i32,
    mask: Pointer,
    mask_size: usize,
) -> Result<usize> {
    call.mask_signals_during_call(mask, mask_size)?;
    wait(call, epoll, events, count_max, milliseconds(timeout))
}

pub(crate) fn epoll_pwait2(
    call: &mut Call<'_>,
    epoll: Fd,
    events: Pointer,
    count_max: i32,
    timeout: Pointer,
    mask: Pointer,
    mask_size: usize,
) -> Result<usize> {
    let timeout = call.memory.timeout(timeout)?;
    call.mask_signals_during_call(mask, mask_size)?;
    wait(call, epoll, events, count_max, timeout)
}

/// Writes up to `count_max` ready events to `array`, and returns their number. Blocks until there
/// is one or `timeout` has passed; `None` waits without a limit.
fn wait(
    call: &mut Call<'_>,
    epoll: Fd,
    array: Pointer,
    count_max: i32,
    timeout: Option<Duration>,
) -> Result<usize> {
    ensure((1..=i32::MAX / SIZE as i32).contains(&count_max), EINVAL)?;
    let description = call.description(epoll)?;
    let epoll = description.downcast::<Epoll>().ok_or(EINVAL)?;
    let deadline = timeout.map(|timeout| call.deadline(timeout));

    let count = epoll.take(call, count_max as usize, |events| {
        let mut encoded = Structure::zeroed(events.len() * SIZE);
        for (index, event) in events.iter().enumerate() {
            encoded.set(index * SIZE, event.events).set(index * SIZE + DATA, event.data);
        }
        call.memory.write(array, &encoded.0)
    })?;

    if count > 0 || deadline.is_some_and(|deadline| deadline <= call.now()) {
        return Ok(count);
    }
    Err(call.block([epoll.queue()], deadline, OnSignal::Fail))
}
