//! The typed arguments of handlers. A type says how to decode a register, and how to show the
//! argument in a trace of calls.

mod data;

use std::fmt::Write;

pub(crate) use self::data::{DataPointer, MessagePointer, MessagesPointer, OUT, VectorsPointer};
use crate::call::Call;
use crate::errno::Result;
use crate::memory::{Memory, PATH_MAX, Pointer};

pub(crate) trait Argument: Sized {
    /// Whether a trace shows the argument after the call, with the data that the call has written.
    const IS_OUTPUT: bool = false;

    fn decode(register: u64) -> Self;

    /// Appends the argument to the text of a trace.
    fn show(self, call: ShownCall, text: &mut String);
}

/// The context that is needed to show an argument of a call.
#[derive(Clone, Copy, Debug)]
pub(crate) struct ShownCall {
    memory: Memory,
    /// The following register, in which most calls have the length of a buffer.
    next: u64,
    /// The result, once a call with an output has succeeded.
    result: Option<usize>,
}

macro_rules! numbers {
    ($($type:ty)*) => { $(
        impl Argument for $type {
            fn decode(register: u64) -> Self {
                register as Self
            }

            fn show(self, _: ShownCall, text: &mut String) {
                *text += &self.to_string();
            }
        }

        impl Returned for $type {
            #[allow(clippy::cast_lossless, reason = "not for all of these types")]
            fn register(self) -> i64 {
                self as i64
            }
        }
    )* };
}

numbers!(i32 u32 i64 u64 usize);

/// The number of a descriptor.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) struct Fd(pub i32);

impl Fd {
    /// `AT_FDCWD`: a relative path begins at the working directory.
    pub const WORKING_DIRECTORY: Self = Self(nix::libc::AT_FDCWD);
}

impl Argument for Fd {
    fn decode(register: u64) -> Self {
        Self(register as i32)
    }

    fn show(self, _: ShownCall, text: &mut String) {
        if self == Self::WORKING_DIRECTORY {
            *text += "AT_FDCWD";
        } else {
            *text += &self.0.to_string();
        }
    }
}

/// A trace leaves addresses out: they differ between runs if the machine enforces ASLR.
impl Argument for Pointer {
    fn decode(register: u64) -> Self {
        Self(register)
    }

    fn show(self, _: ShownCall, text: &mut String) {
        *text += if self.is_null() { "NULL" } else { "_" };
    }
}

/// The address of a path, or of another name that ends with a zero.
#[derive(Clone, Copy, Debug)]
pub(crate) struct PathPointer(pub Pointer);

impl PathPointer {
    pub fn read(self, memory: Memory) -> Result<Vec<u8>> {
        memory.string(self.0, PATH_MAX)
    }
}

impl Argument for PathPointer {
    fn decode(register: u64) -> Self {
        Self(Pointer(register))
    }

    fn show(self, call: ShownCall, text: &mut String) {
        match self.read(call.memory) {
            Ok(path) => _ = write!(text, "\"{}\"", path.escape_ascii()),
            Err(_) => self.0.show(call, text),
        }
    }
}

/// The result of a handler that has succeeded.
pub(crate) trait Returned {
    fn register(self) -> i64;
}

impl Returned for () {
    fn register(self) -> i64 {
        0
    }
}

impl Returned for Fd {
    fn register(self) -> i64 {
        self.0.into()
    }
}

impl Returned for Pointer {
    fn register(self) -> i64 {
        self.0 as i64
    }
}

/// A function with a [`Call`] and up to six [`Argument`]s.
pub(crate) trait Handler<Arguments> {
    fn run(&self, call: &mut Call<'_>, registers: [u64; 6]) -> Result<i64>;
    fn show(&self, memory: Memory, registers: [u64; 6], result: Option<usize>) -> String;
    fn has_output(&self) -> bool;
}

macro_rules! handler {
    ($($type:ident $index:literal)*) => {
        #[allow(unused_variables, unused_mut, reason = "a call may have no arguments")]
        impl<Function, Output: Returned, $($type: Argument),*> Handler<($($type,)*)> for Function
        where
            Function: Fn(&mut Call<'_>, $($type),*) -> Result<Output>,
        {
            fn run(&self, call: &mut Call<'_>, registers: [u64; 6]) -> Result<i64> {
                self(call, $($type::decode(registers[$index])),*).map(Output::register)
            }

            fn show(&self, memory: Memory, registers: [u64; 6], result: Option<usize>) -> String {
                let mut text = String::new();
                $(
                    text += if $index > 0 { ", " } else { "" };
                    let call = ShownCall { memory, next: registers[($index + 1) % 6], result };
                    $type::decode(registers[$index]).show(call, &mut text);
                )*
                text
            }

            fn has_output(&self) -> bool {
                false $(|| $type::IS_OUTPUT)*
            }
        }
    };
}

handler!();
handler!(A 0);
handler!(A 0 B 1);
handler!(A 0 B 1 C 2);
handler!(A 0 B 1 C 2 D 3);
handler!(A 0 B 1 C 2 D 3 E 4);
handler!(A 0 B 1 C 2 D 3 E 4 F 5);
