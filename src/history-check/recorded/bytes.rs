//! A buffered reader that counts lines and columns, for both parsers.

use std::fmt;
use std::io::{ErrorKind, Read};

use crate::recorded::{LineError, describe_byte};

const BUFFER_BYTES: usize = 1 << 16;
/// The number of bytes that are read to detect the syntax.
const HEAD_BYTES: usize = 1 << 12;
/// The maximum length of a token.
const TOKEN_MAX: usize = 1 << 24;
const BYTE_ORDER_MARK: &[u8] = b"\xef\xbb\xbf";

/// The unread bytes of the input.
pub(super) struct Bytes<R> {
    input: R,
    buffer: Box<[u8]>,
    position: usize,
    end: usize,
    line: u64,
    column: u64,
}

impl<R> fmt::Debug for Bytes<R> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "line {}", self.line)
    }
}

impl<R: Read> Bytes<R> {
    pub fn new(input: R) -> Self {
        Self {
            input,
            buffer: vec![0; BUFFER_BYTES].into(),
            position: 0,
            end: 0,
            line: 1,
            column: 1,
        }
    }

    /// The line of the next byte, counted from 1.
    pub const fn line(&self) -> u64 {
        self.line
    }

    /// The column of the next byte, counted in bytes from 1.
    pub const fn column(&self) -> u64 {
        self.column
    }

    /// The first bytes of the file. Call it before any other method.
    pub fn head(&mut self) -> Result<&[u8], LineError> {
        while self.end < HEAD_BYTES && self.fill()? > 0 {}

        // Some programs write a byte order mark, although UTF-8 needs none.
        if self.buffer[..self.end].starts_with(BYTE_ORDER_MARK) {
            self.position = BYTE_ORDER_MARK.len();
        }
        Ok(&self.buffer[self.position..self.end])
    }

    /// Reads more bytes into the buffer; returns their number.
    fn fill(&mut self) -> Result<usize, LineError> {
        loop {
            match self.input.read(&mut self.buffer[self.end..]) {
                Ok(count) => {
                    self.end += count;
                    return Ok(count);
                }
                Err(error) if error.kind() == ErrorKind::Interrupted => {}
                Err(error) => return Err(self.error(format!("cannot read: {error}"))),
            }
        }
    }

    /// The next byte, without consuming it; `None` at the end.
    pub fn peek(&mut self) -> Result<Option<u8>, LineError> {
        if self.position == self.end {
            self.position = 0;
            self.end = 0;
            self.fill()?;
        }
        Ok((self.position < self.end).then(|| self.buffer[self.position]))
    }

    pub fn next(&mut self) -> Result<Option<u8>, LineError> {
        let byte = self.peek()?;
        if byte.is_some() {
            self.position += 1;
        }

        if byte == Some(b'\n') {
            self.line += 1;
            self.column = 1;
        } else {
            self.column += 1;
        }
        Ok(byte)
    }

    /// Consumes bytes while `predicate` returns true.
    pub fn take_while(&mut self, predicate: impl Fn(u8) -> bool) -> Result<Vec<u8>, LineError> {
        let mut taken = Vec::new();
        while let Some(byte) = self.peek()?
            && predicate(byte)
        {
            self.push(&mut taken, byte)?;
            self.next()?;
        }
        Ok(taken)
    }

    /// The error for an unexpected next byte.
    pub fn expected(&mut self, expected: &str) -> LineError {
        match self.peek() {
            Ok(None) => self.error(format!(
                "expected {expected}, but the file ends here: it is cut off; complete or delete \
                 the last entry"
            )),
            Ok(found) => self.error(format!("expected {expected}, found {}", describe_byte(found))),
            Err(error) => error,
        }
    }

    /// Appends a byte to a token of limited length.
    pub fn push(&self, token: &mut Vec<u8>, byte: u8) -> Result<(), LineError> {
        if token.len() == TOKEN_MAX {
            let limit = TOKEN_MAX >> 20;
            return Err(self.error(format!("a text is longer than {limit} MiB; shorten it")));
        }
        token.push(byte);
        Ok(())
    }

    pub fn decode_utf8(&self, bytes: Vec<u8>) -> Result<String, LineError> {
        String::from_utf8(bytes)
            .map_err(|_| self.error("a text is not in UTF-8; convert the file".to_owned()))
    }

    pub fn error(&self, message: String) -> LineError {
        LineError::new(self.line, message)
    }
}
