//! A counter behind a descriptor. See eventfd(2).

use std::cell::Cell;

use nix::libc;

use crate::arguments::Fd;
use crate::call::{Call, OnSignal};
use crate::descriptors::{Events, File, Queues, Transfer};
use crate::errno::{EAGAIN, EINVAL, Result, ensure};
use crate::memory::Integer;

const COUNT_MAX: u64 = u64::MAX - 1;

#[derive(Debug)]
pub(super) struct Counter {
    count: Cell<u64>,
    is_semaphore: bool,
    queues: Queues,
}

pub(crate) fn eventfd(call: &mut Call<'_>, count: u32) -> Result<Fd> {
    eventfd2(call, count, 0)
}

pub(crate) fn eventfd2(call: &mut Call<'_>, count: u32, flags: i32) -> Result<Fd> {
    ensure(flags & !(libc::EFD_CLOEXEC | libc::EFD_NONBLOCK | libc::EFD_SEMAPHORE) == 0, EINVAL)?;
    let is_semaphore = flags & libc::EFD_SEMAPHORE != 0;
    let counter =
        Counter { count: Cell::new(count.into()), is_semaphore, queues: Queues::default() };
    call.install(counter, libc::O_RDWR | flags & !libc::EFD_SEMAPHORE)
}

impl Counter {
    /// Adds one on behalf of the kernel. Unlike a write, it never blocks.
    pub fn increment(&self) {
        self.count.update(|count| COUNT_MAX.min(count + 1));
        self.queues.readable.wake();
    }
}

impl File for Counter {
    fn name(&self, _: &Call<'_>) -> Vec<u8> {
        b"anon_inode:[eventfd]".to_vec()
    }

    fn read(&self, call: &mut Call<'_>, transfer: &Transfer<'_>) -> Result<usize> {
        ensure(transfer.buffers.len() >= u64::SIZE, EINVAL)?;
        let count = self.count.get();
        if count == 0 {
            ensure(!transfer.is_non_blocking(), EAGAIN)?;
            return Err(call.block([&self.queues.readable], None, OnSignal::Restart));
        }

        let taken = if self.is_semaphore { 1 } else { count };
        self.count.set(count - taken);
        self.queues.writable.wake();
        transfer.buffers.scatter(0, &taken.to_le_bytes()).map(|()| u64::SIZE)
    }

    fn write(&self, call: &mut Call<'_>, transfer: &Transfer<'_>) -> Result<usize> {
        ensure(transfer.buffers.len() >= u64::SIZE, EINVAL)?;
        let added = u64::decode(&transfer.buffers.gather(0, u64::SIZE)?);
        ensure(added <= COUNT_MAX, EINVAL)?;
        if added > COUNT_MAX - self.count.get() {
            ensure(!transfer.is_non_blocking(), EAGAIN)?;
            return Err(call.block([&self.queues.writable], None, OnSignal::Restart));
        }

        self.count.set(self.count.get() + added);
        self.queues.readable.wake();
        Ok(u64::SIZE)
    }

    /// As in Linux, `lseek` succeeds and does nothing.
    fn seek(&self, _: &mut Call<'_>, _: i64, _: i32) -> Result<u64> {
        Ok(0)
    }

    fn events(&self, _: &Call<'_>) -> Events {
        match self.count.get() {
            0 => libc::POLLOUT,
            COUNT_MAX => libc::POLLIN,
            _ => libc::POLLIN | libc::POLLOUT,
        }
    }

    fn queues(&self) -> Option<Queues> {
        Some(self.queues.clone())
    }
}
