//! Splits a stream into lines. A turn of a program may end in the middle of a line, or of a
//! character.

use crate::protocol::LINE_BYTES_MAX;

/// The bytes since the last line break.
#[derive(Debug, Default)]
pub(crate) struct LineBuffer(Vec<u8>);

impl LineBuffer {
    /// Adds bytes, and returns the lines that they complete. An unfinished line is returned too if
    /// it is too long, or if `is_last` says that the stream has ended.
    pub fn add(&mut self, bytes: &[u8], is_last: bool) -> Vec<String> {
        let bytes_after_last_break = bytes.iter().rev().position(|&byte| byte == b'\n');
        self.0.extend(bytes);

        let unfinished = bytes_after_last_break.unwrap_or(self.0.len());
        let takes_all = is_last || unfinished > LINE_BYTES_MAX;
        let end = if takes_all { self.0.len() } else { self.0.len() - unfinished };

        let lines = String::from_utf8_lossy(&self.0[..end]).lines().map(str::to_owned).collect();
        self.0.drain(..end);
        lines
    }

    /// Ends the stream, and returns its unfinished line, if it has one.
    pub fn finish(&mut self) -> Vec<String> {
        self.add(&[], true)
    }

    /// The start of the next line.
    pub fn partial_line(&self) -> String {
        String::from_utf8_lossy(&self.0).into_owned()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_line_may_be_written_in_several_turns() {
        let mut buffer = LineBuffer::default();
        let steps = "one\r\n\u{20ac} two\nrest".as_bytes().chunks(3);
        let lines: Vec<String> = steps.flat_map(|bytes| buffer.add(bytes, false)).collect();
        assert_eq!(lines, ["one", "\u{20ac} two"]);
        assert_eq!(buffer.add(b"", true), ["rest"]);
    }

    #[test]
    fn a_line_without_an_end_is_handed_over_at_the_limit() {
        let mut buffer = LineBuffer::default();
        assert_eq!(buffer.add(&vec![b'x'; LINE_BYTES_MAX], false).len(), 0);
        assert_eq!(buffer.add(b"x", false)[0].len(), LINE_BYTES_MAX + 1);
        assert_eq!(buffer.partial_line(), "");
    }
}
