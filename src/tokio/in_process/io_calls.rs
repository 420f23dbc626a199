//! The emulation of system calls that read, write, poll, duplicate or close any kind of descriptor.

use std::io::Read;
use std::os::unix::fs::FileExt;

use elara::node::context::Machine;
use elara::process::address::{Address, write_address};
use elara::process::memory::Memory;
use elara::process::sandbox::{self, POLL_SLEEP};
use libc::{EAGAIN, EBADF, EINVAL, O_NONBLOCK};

use super::descriptors::{Object, OpenKey};
use super::files::error_number;
use super::process::{Awaited, Blocked, CallResult, GreenThread, NoResult, VirtualProcess};
use super::sockets::CAPACITY;
use super::switch::Call;

/// The size of an `epoll_event`: the events in 4 bytes, and the program's data in 8.
const EVENT_SIZE: u64 = 12;

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Direction {
    Read,
    Write,
}

/// The arguments of any call that reads or writes.
struct Transfer {
    /// The address and the length of a buffer, or of an array of `iovec`.
    buffer: (u64, u64),
    is_vectored: bool,
    /// The position in the file, if it is not the current one.
    offset: Option<u64>,
    /// Flags such as `MSG_PEEK`.
    flags: i32,
    /// The place of a socket address, and that of its length.
    address: (u64, u64),
}

impl Transfer {
    fn of(call: &Call, memory: &impl Memory) -> Self {
        let [_, second, third, fourth, fifth, sixth] = call.args;
        let plain = Self {
            buffer: (second, third),
            is_vectored: false,
            offset: None,
            flags: 0,
            address: (0, 0),
        };
        match call.number {
            libc::SYS_readv | libc::SYS_writev => Self { is_vectored: true, ..plain },
            libc::SYS_pread64 | libc::SYS_pwrite64 => Self { offset: Some(fourth), ..plain },
            libc::SYS_preadv | libc::SYS_pwritev => {
                Self { is_vectored: true, offset: Some(fourth), ..plain }
            }
            libc::SYS_recvfrom | libc::SYS_sendto => {
                Self { flags: fourth as i32, address: (fifth, sixth), ..plain }
            }
            // A `msghdr` contains the address, its length, the buffers and their number.
            libc::SYS_recvmsg | libc::SYS_sendmsg => Self {
                buffer: (memory.long(second + 16), memory.long(second + 24)),
                is_vectored: true,
                offset: None,
                flags: third as i32,
                address: (memory.long(second), second + 8),
            },
            _ => plain,
        }
    }

    /// The address and the length of each buffer.
    fn parts(&self, memory: &impl Memory) -> impl Iterator<Item = (u64, usize)> {
        let (at, length) = self.buffer;
        let count = if self.is_vectored { u64::from(length as u32) } else { 1 };
        (0..count).map(move |index| match at + 16 * index {
            part if self.is_vectored => (memory.long(part), memory.long(part + 8) as usize),
            _ => (at, length as usize),
        })
    }
}

impl VirtualProcess {
    /// Emulates a call that is not about the time.
    pub(super) fn io_call(
        &mut self,
        thread: &mut GreenThread,
        machine: &mut Machine<'_>,
    ) -> CallResult {
        let [first, second, third, fourth, ..] = thread.call.args;
        let open = &mut self.descriptors;
        match thread.call.number {
            libc::SYS_read
            | libc::SYS_readv
            | libc::SYS_pread64
            | libc::SYS_preadv
            | libc::SYS_recvfrom
            | libc::SYS_recvmsg => self.read(thread, machine),
            libc::SYS_write
            | libc::SYS_writev
            | libc::SYS_pwrite64
            | libc::SYS_pwritev
            | libc::SYS_sendto
            | libc::SYS_sendmsg => self.write_to(thread, machine),
            libc::SYS_close => self.close(first, machine),
            libc::SYS_epoll_wait | libc::SYS_epoll_pwait => self.epoll_wait(thread),
            libc::SYS_epoll_ctl => {
                let interest =
                    (self.memory.word(fourth) as i32, self.memory.long(fourth.wrapping_add(4)));
                open.control(open.epoll(first)?, second as i32, third as u32, interest)?;
                Ok(0)
            }
            libc::SYS_epoll_create1 => Ok(open.add(Object::Epoll([].into()), libc::O_RDWR)),
            libc::SYS_poll => self.poll(thread, millis(third)),
            libc::SYS_ppoll => self.poll(thread, (third != 0).then(|| self.memory.nanos(third))),
            libc::SYS_eventfd2 if second as i32 & libc::EFD_SEMAPHORE == 0 => {
                let counter = Object::Counter(u64::from(first as u32));
                Ok(open.add(counter, libc::O_RDWR | second as i32 & O_NONBLOCK))
            }
            libc::SYS_pipe => Ok(self.pipe(first, 0)),
            libc::SYS_pipe2 => Ok(self.pipe(first, second)),
            libc::SYS_socketpair if second as i32 & 0xf == libc::SOCK_STREAM => {
                Ok(self.pipe(fourth, second))
            }
            libc::SYS_socket => self.socket(&thread.call),
            libc::SYS_bind
            | libc::SYS_listen
            | libc::SYS_accept
            | libc::SYS_accept4
            | libc::SYS_connect
            | libc::SYS_shutdown
            | libc::SYS_getsockname
            | libc::SYS_getpeername
            | libc::SYS_getsockopt
            | libc::SYS_setsockopt => self.socket_call(thread, machine),
            libc::SYS_dup => Ok(open.duplicate(open.key(first)?, 0)),
            libc::SYS_dup2 | libc::SYS_dup3 => {
                let key = open.key(first)?;
                if open.key(second) == Ok(key) {
                    return Ok(i64::from(second as i32));
                }
                // It need not be open.
                let _ = self.close(second, machine);
                Ok(self.descriptors.duplicate(key, usize::from(second as u16)))
            }
            libc::SYS_fcntl => self.control_descriptor(&thread.call),
            libc::SYS_ioctl if second as u32 == libc::FIONBIO as u32 => {
                let flag = if self.memory.word(third) == 0 { 0 } else { O_NONBLOCK };
                let flags = &mut open.find(first)?.flags;
                *flags = *flags & !O_NONBLOCK | flag;
                Ok(0)
            }
            libc::SYS_ioctl => Err(libc::ENOTTY.into()),
            libc::SYS_futex => self.futex(&thread.call),
            _ => {
                let result = self.file_call(thread, machine);
                // The disk may have taken time.
                self.clock.update(machine);
                result
            }
        }
    }

    /// Blocks a thread until a descriptor changes, for at most `timeout` nanoseconds. After a change, the call is repeated;
    /// at the timeout, it returns `result`.
    pub(super) fn wait_for_descriptor(
        &mut self,
        thread: &mut GreenThread,
        timeout: Option<u64>,
        result: i64,
    ) -> CallResult {
        let timeout = match timeout {
            // A program may poll without blocking. If it polls in a loop, time must advance.
            Some(0) if !thread.must_sleep() => return Ok(result),
            Some(0) => POLL_SLEEP,
            timeout => {
                thread.polls = 0;
                timeout.unwrap_or(u64::MAX)
            }
        };
        let awaited = Awaited::Descriptor(self.descriptors.changes);
        let until = self.clock.now().saturating_add(timeout);
        Err(NoResult::Blocks(Blocked { awaited, until, result }))
    }

    /// Handles `EAGAIN` of a call that reads or writes: it waits, unless the descriptor or the `flags` say otherwise.
    pub(super) fn wait_for_transfer(
        &mut self,
        thread: &mut GreenThread,
        key: OpenKey,
        direction: Direction,
        flags: i32,
    ) -> CallResult {
        let open = &self.descriptors[key];
        let timeout = match &open.object {
            _ if !open.is_blocking() || flags & libc::MSG_DONTWAIT != 0 => Some(0),
            Object::Socket(socket) if direction == Direction::Read => socket.read_timeout,
            Object::Socket(socket) => socket.write_timeout,
            _ => None,
        };
        self.wait_for_descriptor(thread, timeout, -i64::from(EAGAIN))
    }

    fn read(&mut self, thread: &mut GreenThread, machine: &mut Machine<'_>) -> CallResult {
        let key = self.descriptors.key(thread.call.args[0])?;
        let transfer = Transfer::of(&thread.call, &self.memory);
        let count = transfer.parts(&self.memory).map(|(_, length)| length).sum::<usize>();
        let (open, buffer) = (&mut self.descriptors, &mut self.buffer);
        buffer.clear();
        if open[key].flags & libc::O_ACCMODE == libc::O_WRONLY {
            return Err(EBADF.into());
        }
        match &mut open[key].object {
            Object::Socket(socket) => {
                let (family, is_peek) = (socket.family, transfer.flags & libc::MSG_PEEK != 0);
                let sender = match self.network.read(open, key, (count, is_peek), buffer) {
                    Err(EAGAIN) => {
                        return self.wait_for_transfer(
                            thread,
                            key,
                            Direction::Read,
                            transfer.flags,
                        );
                    }
                    sender => sender?,
                };
                if let (Some(sender), Some(family), (at @ 1.., length_at)) =
                    (sender, family, transfer.address)
                {
                    write_address(&self.memory, &sender.bytes(family), at, length_at);
                }
                if thread.call.number == libc::SYS_recvmsg {
                    // There are no control messages, and no flags.
                    self.memory.write(thread.call.args[1] + 40, &[0; 12]);
                }
            }
            Object::Counter(0) => return self.wait_for_transfer(thread, key, Direction::Read, 0),
            Object::Counter(counter) => buffer.extend(std::mem::take(counter).to_le_bytes()),
            Object::File(file) => {
                let read = file.read(machine, transfer.offset, count, buffer);
                self.clock.update(machine);
                read.map_err(|error| self.fail(error))?;
            }
            Object::RealFile(file) => {
                buffer.resize(count, 0);
                let read = match transfer.offset {
                    Some(offset) => file.read_at(buffer, offset),
                    None => file.read(buffer),
                };
                buffer.truncate(read.map_err(error_number)?);
            }
            Object::Random => *buffer = sandbox::random_bytes(machine, count),
            Object::Null => {}
            Object::Directory(_) => return Err(libc::EISDIR.into()),
            Object::Epoll(_) | Object::Output(_) => return Err(EINVAL.into()),
        }
        thread.polls = 0;
        let mut rest = &self.buffer[..];
        for (at, length) in transfer.parts(&self.memory) {
            let (part, later) = rest.split_at(length.min(rest.len()));
            self.memory.write(at, part);
            rest = later;
        }
        Ok(self.buffer.len() as i64)
    }

    fn write_to(&mut self, thread: &mut GreenThread, machine: &mut Machine<'_>) -> CallResult {
        let key = self.descriptors.key(thread.call.args[0])?;
        let transfer = Transfer::of(&thread.call, &self.memory);
        let (open, buffer) = (&mut self.descriptors, &mut self.buffer);
        if open[key].flags & libc::O_ACCMODE == libc::O_RDONLY {
            return Err(EBADF.into());
        }
        let count_max =
            if let Object::Socket(_) = open[key].object { CAPACITY } else { usize::MAX };
        buffer.clear();
        for (at, length) in transfer.parts(&self.memory) {
            let start = buffer.len();
            buffer.resize(start.saturating_add(length).min(count_max), 0);
            self.memory.read(at, &mut buffer[start..]);
        }
        match &mut open[key].object {
            Object::Socket(_) => {
                let to = Some(transfer.address.0)
                    .filter(|&at| at != 0)
                    .and_then(|at| Address::read(&self.memory, at));
                match self.network.write(open, key, to, buffer) {
                    Err(EAGAIN) => {
                        return self.wait_for_transfer(
                            thread,
                            key,
                            Direction::Write,
                            transfer.flags,
                        );
                    }
                    written => written?,
                }
            }
            Object::Counter(counter) => {
                let added = buffer.first_chunk().ok_or(EINVAL)?;
                *counter = counter.saturating_add(u64::from_le_bytes(*added));
                open.notify(key);
            }
            Object::Output(stream) => self.output[*stream].extend_from_slice(buffer),
            Object::File(_) => return self.write_file(key, transfer.offset, machine),
            Object::Null | Object::Random => {}
            _ => return Err(EINVAL.into()),
        }
        Ok(self.buffer.len() as i64)
    }

    fn close(&mut self, descriptor: u64, machine: &mut Machine<'_>) -> CallResult {
        if let Some(key) = self.descriptors.close(descriptor)? {
            match self.descriptors.remove(key) {
                Object::Socket(socket) => self.network.close(&mut self.descriptors, key, socket),
                Object::File(file) => {
                    // A thread may wait for its lock.
                    self.descriptors.changes += 1;
                    file.inode.release(machine);
                }
                _ => {}
            }
        }
        Ok(0)
    }

    fn epoll_wait(&mut self, thread: &mut GreenThread) -> CallResult {
        let [descriptor, events_at, count_max, timeout, ..] = thread.call.args;
        let epoll = self.descriptors.epoll(descriptor)?;
        let count = self.descriptors.take_events(
            epoll,
            u64::from(count_max as u32),
            |index, events, data| {
                let at = events_at + index * EVENT_SIZE;
                self.memory.write(at, &events.to_le_bytes());
                self.memory.write(at + 4, &data.to_le_bytes());
            },
        );
        self.return_ready(thread, count, millis(timeout))
    }

    fn poll(&mut self, thread: &mut GreenThread, timeout: Option<u64>) -> CallResult {
        let [entries_at, entries, ..] = thread.call.args;
        let mut count = 0;
        // A `pollfd` contains the descriptor in 4 bytes, and the requested and the returned events in 2 each.
        for at in (0..entries).map(|index| entries_at + 8 * index) {
            let (descriptor, requested) =
                (self.memory.word(at), i16::from_le_bytes(self.memory.bytes(at + 4)));
            let events = match self.descriptors.find(u64::from(descriptor)) {
                Ok(open) => open.events() as i16 & (requested | libc::POLLERR | libc::POLLHUP),
                Err(_) if (descriptor as i32) < 0 => 0,
                Err(_) => libc::POLLNVAL,
            };
            self.memory.write(at + 6, &events.to_le_bytes());
            count += u64::from(events != 0);
        }
        self.return_ready(thread, count, timeout)
    }

    /// Returns the number of ready descriptors, or waits for one.
    fn return_ready(
        &mut self,
        thread: &mut GreenThread,
        count: u64,
        timeout: Option<u64>,
    ) -> CallResult {
        if count == 0 {
            return self.wait_for_descriptor(thread, timeout, 0);
        }
        thread.polls = 0;
        Ok(count as i64)
    }

    /// Emulates `fcntl`.
    fn control_descriptor(&mut self, call: &Call) -> CallResult {
        const CHANGEABLE: i32 = O_NONBLOCK | libc::O_APPEND;
        let [descriptor, command, argument, ..] = call.args;
        let open = &mut self.descriptors;
        let key = open.key(descriptor)?;
        match command as i32 {
            libc::F_DUPFD | libc::F_DUPFD_CLOEXEC => {
                return Ok(open.duplicate(key, usize::from(argument as u16)));
            }
            libc::F_GETFL => return Ok(i64::from(open[key].flags)),
            libc::F_SETFL => {
                open[key].flags = open[key].flags & !CHANGEABLE | argument as i32 & CHANGEABLE;
            }
            // These locks exclude only other processes, and there are none.
            libc::F_GETLK => self.memory.write(argument, &(libc::F_UNLCK as i16).to_le_bytes()),
            libc::F_SETLK | libc::F_SETLKW | libc::F_GETFD | libc::F_SETFD => {}
            _ => return Err(self.refuse("`fcntl` with this command", EINVAL)),
        }
        Ok(0)
    }
}

/// Converts a timeout in milliseconds to nanoseconds. A negative number means no timeout.
fn millis(count: u64) -> Option<u64> {
    u64::try_from(count as i32).ok().map(|count| count * 1_000_000)
}
