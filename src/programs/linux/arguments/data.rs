//! The arguments that point to a program's data. A trace shows the data, as `strace` does.

use elara_base::primitives::digest::Digest;

use super::{Argument, ShownCall};
use crate::calls::socket_messages::{ENTRY_SIZE, HEADER_SIZE, VECTOR, VECTOR_LENGTH};
use crate::errno::Result;
use crate::memory::{Memory, Pointer};

/// The number of bytes of a buffer that a trace shows.
const PREVIEW_MAX: usize = 60;

/// The number of bytes of a longer buffer that its digest covers.
const DIGESTED_MAX: usize = 1 << 16;

/// The number of elements of an array that a trace shows.
const ELEMENTS_MAX: usize = 16;

/// The layout of an `iovec`.
const IOVEC_SIZE: usize = 16;
const IOV_BASE: usize = 0;
const IOV_LEN: usize = 8;

/// Marks an argument whose buffers the call fills. Without it, the call reads them.
pub(crate) const OUT: bool = true;

macro_rules! data_pointers {
    ($($(#[$comment:meta])* $name:ident: $show:expr;)*) => { $(
        $(#[$comment])*
        #[derive(Clone, Copy, Debug)]
        pub(crate) struct $name<const IS_OUTPUT: bool = false>(pub Pointer);

        impl<const IS_OUTPUT: bool> Argument for $name<IS_OUTPUT> {
            const IS_OUTPUT: bool = IS_OUTPUT;

            fn decode(register: u64) -> Self {
                Self(Pointer(register))
            }

            fn show(self, call: ShownCall, text: &mut String) {
                let ShownCall { memory, next, result } = call;
                let has_data = !IS_OUTPUT || result.is_some();
                match has_data.then(|| $show(memory, self.0, next as usize, result)) {
                    Some(Ok(data)) => *text += &data,
                    _ => self.0.show(call, text),
                }
            }
        }
    )* };
}

data_pointers! {
    /// The address of bytes. The next argument is their number.
    DataPointer: bytes;
    /// The address of an array of `iovec`. The next argument is its length.
    VectorsPointer: vectors;
    /// The address of a `msghdr`.
    MessagePointer: |memory, at, _, filled| message(memory, at, filled);
    /// The address of an array of `mmsghdr`. The next argument is its length.
    MessagesPointer: messages;
}

/// Formats a buffer. Here and below, `filled` is the result of a call that has filled the buffers.
fn bytes(memory: Memory, at: Pointer, length: usize, filled: Option<usize>) -> Result<String> {
    let length = length.min(filled.unwrap_or(length));
    let bytes = memory.bytes(at, length.min(DIGESTED_MAX))?;

    let preview = bytes[..length.min(PREVIEW_MAX)].escape_ascii();
    Ok(if length > PREVIEW_MAX {
        // Add a digest, because two runs may differ only after the preview.
        format!("\"{preview}\"...#{:08x}", Digest::of(&bytes) as u32)
    } else {
        format!("\"{preview}\"")
    })
}

/// Formats an array of `iovec`. The `filled` bytes are spread over its buffers, in order.
fn vectors(memory: Memory, at: Pointer, count: usize, mut filled: Option<usize>) -> Result<String> {
    array(count, |index| {
        let vector = memory.structure(at + IOVEC_SIZE * index, IOVEC_SIZE)?;
        let length = vector.get(IOV_LEN);
        let data = bytes(memory, Pointer(vector.get(IOV_BASE)), length, filled)?;
        filled = filled.map(|rest| rest.saturating_sub(length));
        Ok(format!("{{iov_base={data}, iov_len={length}}}"))
    })
}

fn message(memory: Memory, at: Pointer, filled: Option<usize>) -> Result<String> {
    let header = memory.structure(at, HEADER_SIZE)?;
    let data = vectors(memory, Pointer(header.get(VECTOR)), header.get(VECTOR_LENGTH), filled)?;
    Ok(format!("{{msg_iov={data}}}"))
}

/// Formats an array of `mmsghdr`. Here `filled` counts messages, and each entry has its own length.
fn messages(memory: Memory, at: Pointer, count: usize, filled: Option<usize>) -> Result<String> {
    array(filled.unwrap_or(count), |index| {
        let entry = at + index * ENTRY_SIZE;
        let length = memory.get::<u32>(entry + HEADER_SIZE)? as usize;
        message(memory, entry, filled.and(Some(length)))
    })
}

fn array(count: usize, element: impl FnMut(usize) -> Result<String>) -> Result<String> {
    let elements: Vec<String> = (0..count.min(ELEMENTS_MAX)).map(element).collect::<Result<_>>()?;
    let ellipsis = if count > ELEMENTS_MAX { ", ..." } else { "" };
    Ok(format!("[{}{ellipsis}]", elements.join(", ")))
}
