//! A buffered reader that counts lines and columns, for both parsers.

use std::fmt;
use std::io::{ErrorKind, Read};

use crate::recorded::limits::check_entry_size;
use crate::recorded::{LineError, NOT_TEXT, describe_byte};

const BUFFER_BYTES: usize = 1 << 16;
/// The number of bytes that are read to detect the syntax.
const HEAD_BYTES: usize = 1 << 12;
/// The first byte of a byte order mark.
const MARK_START: u8 = 0xef;

/// The unread bytes of the input.
pub(super) struct Bytes<R> {
    input: R,
    buffer: Box<[u8]>,
    position: usize,
    end: usize,
    line: u64,
    column: u64,
    follows_cr: bool,
    /// The number of bytes since the end of the previous entry.
    entry_size: u64,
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
            follows_cr: false,
            entry_size: 0,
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
        Ok(&self.buffer[..self.end])
    }

    /// Notes that the following bytes count for the size of the next entry.
    pub const fn end_entry(&mut self) {
        self.entry_size = 0;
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
            self.entry_size += 1;
            // Checking costs a request for memory, so it happens once per buffer.
            if self.entry_size % BUFFER_BYTES as u64 == 1 {
                check_entry_size(self.entry_size).map_err(|message| self.error(message))?;
            }
        }

        // A line ends with LF, CR, or both.
        let is_line_end = matches!(byte, Some(b'\n' | b'\r'));
        self.line += u64::from(is_line_end && !(self.follows_cr && byte == Some(b'\n')));
        self.column = if is_line_end { 1 } else { self.column + 1 };
        self.follows_cr = byte == Some(b'\r');
        Ok(byte)
    }

    /// The next bytes, as far as they have been read.
    pub fn buffered(&self) -> &[u8] {
        &self.buffer[self.position..self.end]
    }

    /// Consumes `count` of the [buffered](Self::buffered) bytes.
    pub fn skip(&mut self, count: usize) -> Result<(), LineError> {
        assert!(count > 0, "an entry is not empty");
        let skipped = &self.buffered()[..count];
        if skipped.contains(&b'\n') || skipped.contains(&b'\r') {
            return (0..count).try_for_each(|_| self.next().map(drop));
        }

        self.position += count;
        self.entry_size += count as u64;
        self.column += count as u64;
        self.follows_cr = false;
        Ok(())
    }

    /// Consumes bytes while `predicate` returns true.
    pub fn take_while(&mut self, predicate: impl Fn(u8) -> bool) -> Result<Vec<u8>, LineError> {
        let mut taken = Vec::new();
        while let Some(byte) = self.peek()?
            && predicate(byte)
        {
            taken.push(byte);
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
            Ok(Some(byte)) => {
                let hint = match byte {
                    MARK_START => "; remove the byte order mark of each file that was joined",
                    _ if byte.is_ascii_graphic() || byte.is_ascii_whitespace() => "",
                    _ => &format!("; {NOT_TEXT}"),
                };
                self.error(format!(
                    "expected {expected}, found {}{hint}",
                    describe_byte(Some(byte))
                ))
            }
            Err(error) => error,
        }
    }

    pub fn decode_utf8(&self, bytes: Vec<u8>) -> Result<String, LineError> {
        String::from_utf8(bytes)
            .map_err(|_| self.error("a text is not in UTF-8; convert the file".to_owned()))
    }

    pub fn error(&self, message: String) -> LineError {
        LineError::new(self.line, message)
    }
}
