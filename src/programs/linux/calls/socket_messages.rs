//! The calls that send and receive on sockets, and the layout of their messages.
//!
//! A handler that blocks runs again from its start; each run is an *attempt*. `done` is the number
//! of bytes of the current message that have been transferred so far, in all attempts.
//!
//! Sources: send(2), recv(2), sendmmsg(2), recvmmsg(2), cmsg(3).

use elara_base::primitives::time::LocalTime;
use nix::libc;

use super::sockets::{ADDRESS_MAX, OpenSocket, read_address, write_address};
use crate::arguments::{DataPointer, Fd, MessagePointer, MessagesPointer, OUT};
use crate::buffers::Buffers;
use crate::call::Call;
use crate::descriptors::OnExec;
use crate::errno::{EINVAL, EMSGSIZE, ENOBUFS, Result, ensure};
use crate::memory::{Integer, Memory, Pointer, Structure};
use crate::network::{Control, Outgoing, Received, Socket};

/// The offsets in `struct msghdr`, and its size. `struct mmsghdr` adds the length of the message.
const NAME: usize = 0;
const NAME_LENGTH: usize = 8;
pub(crate) const VECTOR: usize = 16;
pub(crate) const VECTOR_LENGTH: usize = 24;
const CONTROL: usize = 32;
const CONTROL_LENGTH: usize = 40;
const FLAGS: usize = 48;
pub(crate) const HEADER_SIZE: usize = 56;
pub(crate) const ENTRY_SIZE: usize = 64;

/// The layout of `struct cmsghdr`, which precedes each item of ancillary data.
const ITEM_HEADER_SIZE: usize = 16;
const ITEM_LEVEL: usize = 8;
const ITEM_TYPE: usize = 12;
const ITEM_ALIGNMENT: usize = 8;

/// `net.core.optmem_max`
const CONTROL_MAX: usize = 20_480;

pub(crate) fn sendto(
    call: &mut Call<'_>,
    fd: Fd,
    buffer: DataPointer,
    length: usize,
    flags: i32,
    address: Pointer,
    address_length: u32,
) -> Result<usize> {
    let socket = OpenSocket::of(call, fd)?;
    let buffers = Buffers::single(call.memory, buffer.0, length);
    let to = destination(call.memory, address, address_length)?;
    let message =
        Outgoing { buffers: &buffers, to, control: Vec::new(), flags: socket.flags(flags) };
    Socket::with_call_progress(call, |call, done| socket.send(call, &message, done))
}

pub(crate) fn recvfrom(
    call: &mut Call<'_>,
    fd: Fd,
    buffer: DataPointer<OUT>,
    length: usize,
    flags: i32,
    address: Pointer,
    address_length: Pointer,
) -> Result<usize> {
    let socket = OpenSocket::of(call, fd)?;
    let buffers = Buffers::single(call.memory, buffer.0, length);
    let flags = socket.flags(flags);

    let received =
        Socket::with_call_progress(call, |call, done| socket.receive(call, &buffers, flags, done))?;
    if !address.is_null() {
        write_address(call.memory, &received.envelope.from, address, address_length)?;
    }
    Ok(received.count)
}

pub(crate) fn sendmsg(
    call: &mut Call<'_>,
    fd: Fd,
    message: MessagePointer,
    flags: i32,
) -> Result<usize> {
    let socket = OpenSocket::of(call, fd)?;
    Socket::with_call_progress(call, |call, done| {
        send_message(call, &socket, message.0, flags, done)
    })
}

pub(crate) fn recvmsg(
    call: &mut Call<'_>,
    fd: Fd,
    message: MessagePointer<OUT>,
    flags: i32,
) -> Result<usize> {
    let socket = OpenSocket::of(call, fd)?;
    Socket::with_call_progress(call, |call, done| {
        receive_message(call, &socket, message.0, flags, done)
    })
}

pub(crate) fn sendmmsg(
    call: &mut Call<'_>,
    fd: Fd,
    entries: MessagesPointer,
    count: u32,
    flags: i32,
) -> Result<usize> {
    let socket = OpenSocket::of(call, fd)?;
    for entry in remaining(call, entries.0, count) {
        let length = transfer_entry(call, entry, |call, done| {
            send_message(call, &socket, entry, flags, done)
        })?;

        // The batch ends with a message that was sent only in part.
        let header = call.memory.structure(entry, HEADER_SIZE)?;
        if length < buffers_of(call.memory, &header)?.len() {
            break;
        }
    }
    Ok(call.progress.transferred)
}

/// Receives up to `count` messages, and returns their number. With `MSG_WAITFORONE`, it blocks only
/// for the first.
pub(crate) fn recvmmsg(
    call: &mut Call<'_>,
    fd: Fd,
    entries: MessagesPointer<OUT>,
    count: u32,
    flags: i32,
    timeout: Pointer,
) -> Result<usize> {
    let socket = OpenSocket::of(call, fd)?;
    let timeout = call.memory.timeout(timeout)?;

    // `Call::deadline` is in use for the socket's own timeout.
    let now = call.now();
    let deadline = timeout.map(|timeout| *batch(call).start.get_or_insert(now) + timeout);

    for entry in remaining(call, entries.0, count) {
        let has_enough = flags & libc::MSG_WAITFORONE != 0 && call.progress.transferred > 0;
        let flags = if has_enough { flags | libc::MSG_DONTWAIT } else { flags };
        transfer_entry(call, entry, |call, done| {
            receive_message(call, &socket, entry, flags, done)
        })?;

        // As in Linux, the timeout is checked only after a message.
        if deadline.is_some_and(|deadline| deadline <= now) {
            break;
        }
    }
    Ok(call.progress.transferred)
}

/// The progress of a call for several messages. It counts whole messages as transferred, so that an
/// error returns their number.
#[derive(Default)]
struct Batch {
    /// The number of bytes of the current message that have been transferred.
    done: usize,
    start: Option<LocalTime>,
}

/// The state that this call keeps between its attempts. The first use creates it.
fn batch<'a>(call: &'a mut Call<'_>) -> &'a mut Batch {
    let state = call.progress.state.get_or_insert_with(|| Box::new(Batch::default()));
    state.downcast_mut().expect("the call has no other state")
}

/// The entries of an array of `mmsghdr` that earlier attempts have not transferred.
fn remaining(
    call: &Call<'_>,
    entries: Pointer,
    count: u32,
) -> impl Iterator<Item = Pointer> + use<> {
    let count = count.min(libc::UIO_MAXIOV as u32) as usize;
    (call.progress.transferred..count).map(move |index| entries + index * ENTRY_SIZE)
}

/// Transfers the message of one `mmsghdr`, or the rest of it, and stores its length in the entry.
fn transfer_entry(
    call: &mut Call<'_>,
    entry: Pointer,
    transfer: impl FnOnce(&mut Call<'_>, &mut usize) -> Result<usize>,
) -> Result<usize> {
    let mut done = batch(call).done;
    let result = transfer(call, &mut done);
    batch(call).done = if result.is_ok() { 0 } else { done };

    call.memory.set(entry + HEADER_SIZE, result? as u32)?;
    call.progress.transferred += 1;
    result
}

fn destination(memory: Memory, address: Pointer, length: u32) -> Result<Option<Vec<u8>>> {
    if address.is_null() || length == 0 {
        return Ok(None);
    }
    read_address(memory, address, length).map(Some)
}

fn buffers_of(memory: Memory, header: &Structure) -> Result<Buffers> {
    ensure(header.get::<usize>(VECTOR_LENGTH) <= libc::UIO_MAXIOV as usize, EMSGSIZE)?;
    Buffers::vectored(memory, Pointer(header.get(VECTOR)), header.get(VECTOR_LENGTH))
}

/// Sends the message that the `msghdr` at `at` describes, and returns the number of bytes.
fn send_message(
    call: &mut Call<'_>,
    socket: &OpenSocket,
    at: Pointer,
    flags: i32,
    done: &mut usize,
) -> Result<usize> {
    let memory = call.memory;
    let header = memory.structure(at, HEADER_SIZE)?;
    let name_length = header.get::<u32>(NAME_LENGTH).min(ADDRESS_MAX as u32);
    let to = destination(memory, Pointer(header.get(NAME)), name_length)?;
    let buffers = buffers_of(memory, &header)?;

    let control_length: usize = header.get(CONTROL_LENGTH);
    ensure(control_length <= CONTROL_MAX, ENOBUFS)?;
    let control = decode_control(&memory.bytes(Pointer(header.get(CONTROL)), control_length)?)?;

    let message = Outgoing { buffers: &buffers, to, control, flags: socket.flags(flags) };
    socket.send(call, &message, done)
}

/// Receives a message into the `msghdr` at `at`: its data, its sender, its ancillary data and its
/// flags. Returns the number of bytes.
fn receive_message(
    call: &mut Call<'_>,
    socket: &OpenSocket,
    at: Pointer,
    flags: i32,
    done: &mut usize,
) -> Result<usize> {
    let memory = call.memory;
    let header = memory.structure(at, HEADER_SIZE)?;
    let buffers = buffers_of(memory, &header)?;
    let Received { count, is_truncated, envelope } =
        socket.receive(call, &buffers, socket.flags(flags), done)?;

    if let Some(name) = Pointer(header.get(NAME)).optional() {
        write_address(memory, &envelope.from, name, at + NAME_LENGTH)?;
    }

    let buffer = Pointer(header.get(CONTROL));
    let room = if buffer.is_null() { 0 } else { header.get(CONTROL_LENGTH) };
    let mut control = ControlBuffer { bytes: Vec::new(), room, is_truncated: false };
    for item in &envelope.control {
        control.push(item);
    }

    // Install the passed descriptors that fit. The others are closed.
    let offered = envelope.rights.len();
    let on_exec = OnExec::of(flags, libc::MSG_CMSG_CLOEXEC);
    let mut data = Vec::new();
    for description in envelope.rights.into_iter().take(control.data_room() / i32::SIZE) {
        let Ok(Fd(number)) = call.install_description(description, on_exec) else { break };
        data.extend(number.to_le_bytes());
    }
    control.is_truncated |= data.len() / i32::SIZE < offered;
    if !data.is_empty() {
        control.push(&Control { level: libc::SOL_SOCKET, kind: libc::SCM_RIGHTS, data });
    }
    memory.write(buffer, &control.bytes)?;
    memory.set(at + CONTROL_LENGTH, control.bytes.len())?;

    let mut result_flags = flags & libc::MSG_CMSG_CLOEXEC;
    if is_truncated {
        result_flags |= libc::MSG_TRUNC;
    }
    if control.is_truncated {
        result_flags |= libc::MSG_CTRUNC;
    }
    memory.set(at + FLAGS, result_flags)?;
    Ok(count)
}

/// Splits ancillary data into its items. Each begins with its length, which includes its header.
fn decode_control(mut bytes: &[u8]) -> Result<Vec<Control>> {
    let mut items = Vec::new();
    while bytes.len() >= ITEM_HEADER_SIZE {
        let length = usize::decode(bytes);
        let data = bytes.get(ITEM_HEADER_SIZE..length).ok_or(EINVAL)?.to_vec();
        items.push(Control {
            level: i32::decode(&bytes[ITEM_LEVEL..]),
            kind: i32::decode(&bytes[ITEM_TYPE..]),
            data,
        });
        bytes = bytes.get(length.next_multiple_of(ITEM_ALIGNMENT)..).unwrap_or_default();
    }
    Ok(items)
}

/// The ancillary data for a program's buffer of `room` bytes.
struct ControlBuffer {
    bytes: Vec<u8>,
    room: usize,
    is_truncated: bool,
}

impl ControlBuffer {
    /// The number of bytes of data that fit into the next item.
    const fn data_room(&self) -> usize {
        (self.room - self.bytes.len()).saturating_sub(ITEM_HEADER_SIZE)
    }

    /// Appends as much of an item as fits.
    fn push(&mut self, item: &Control) {
        let data = &item.data[..item.data.len().min(self.data_room())];
        self.is_truncated |= data.len() < item.data.len();

        if self.room - self.bytes.len() >= ITEM_HEADER_SIZE {
            self.bytes.extend((ITEM_HEADER_SIZE + data.len()).to_le_bytes());
            self.bytes.extend([item.level, item.kind].map(i32::to_le_bytes).concat());
            self.bytes.extend(data);
            let padded = self.bytes.len().next_multiple_of(ITEM_ALIGNMENT);
            self.bytes.resize(padded.min(self.room), 0);
        }
        assert!(self.bytes.len() <= self.room, "the data stays within the program's buffer");
    }
}
