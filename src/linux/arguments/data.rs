//! The arguments that lead to a program's data. A trace shows the data, as `strace` does.

use elara_base::primitives::digest::Digest;

use super::{Argument, ShownCall};
use crate::calls::socket_messages::{ENTRY_SIZE, HEADER_SIZE, VECTOR, VECTOR_LENGTH};
use crate::errno::Result;
use crate::memory::{Memory, Pointer};

/// The number of bytes of a buffer, and of elements of an array, that a trace shows.
const PREVIEW_MAX: usize = 60;
const ELEMENTS_MAX: usize = 16;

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

/// Here and below, `filled` is the result of a call that has filled the buffers.
fn bytes(memory: Memory, at: Pointer, length: usize, filled: Option<usize>) -> Result<String> {
    let length = length.min(filled.unwrap_or(length));
    let bytes = memory.bytes(at, length.min(1 << 16))?;
    let preview = bytes[..length.min(PREVIEW_MAX)].escape_ascii();
    Ok(if length > PREVIEW_MAX {
        // Two runs may differ only in the rest.
        format!("\"{preview}\"...#{:08x}", Digest::of(&bytes) as u32)
    } else {
        format!("\"{preview}\"")
    })
}

fn vectors(memory: Memory, at: Pointer, count: usize, mut filled: Option<usize>) -> Result<String> {
    array(count, |index| {
        let vector = memory.structure(at + 16 * index, 16)?;
        let length = vector.get(8);
        let data = bytes(memory, Pointer(vector.get(0)), length, filled)?;
        filled = filled.map(|rest| rest.saturating_sub(length));
        Ok(format!("{{iov_base={data}, iov_len={length}}}"))
    })
}

fn message(memory: Memory, at: Pointer, filled: Option<usize>) -> Result<String> {
    let header = memory.structure(at, HEADER_SIZE)?;
    let data = vectors(memory, Pointer(header.get(VECTOR)), header.get(VECTOR_LENGTH), filled)?;
    Ok(format!("{{msg_iov={data}}}"))
}

fn messages(memory: Memory, at: Pointer, count: usize, filled: Option<usize>) -> Result<String> {
    array(filled.unwrap_or(count), |index| {
        let entry = at + index * ENTRY_SIZE;
        let length = memory.get::<u32>(entry + HEADER_SIZE)? as usize;
        message(memory, entry, filled.and(Some(length)))
    })
}

fn array(count: usize, element: impl FnMut(usize) -> Result<String>) -> Result<String> {
    let elements: Vec<String> = (0..count.min(ELEMENTS_MAX)).map(element).collect::<Result<_>>()?;
    Ok(format!("[{}{}]", elements.join(", "), if count > ELEMENTS_MAX { ", ..." } else { "" }))
}
