//! Truncates the descriptions in a trace: a gossip message may describe a thousand nodes, and a
//! trace has a million messages.

use std::fmt;

const BYTES_MAX: usize = 2_000;

/// A node's description of a fact, truncated to `BYTES_MAX`.
#[derive(Debug, Default)]
pub struct TraceText(String);

impl fmt::Write for TraceText {
    /// Appends `part` if it fits. Otherwise it ends the text with an ellipsis and fails, so that
    /// the rest of a large value is not even formatted.
    fn write_str(&mut self, part: &str) -> fmt::Result {
        if self.0.len() + part.len() <= BYTES_MAX {
            self.0.push_str(part);
            return Ok(());
        }
        self.0.push_str(" ...");
        Err(fmt::Error)
    }
}

impl From<TraceText> for String {
    fn from(excerpt: TraceText) -> Self {
        excerpt.0
    }
}

#[cfg(test)]
mod tests {
    use std::fmt::Write;

    use super::*;

    #[test]
    fn long_texts_are_truncated() {
        let mut short = TraceText::default();
        assert!(write!(short, "{:?}", [1, 2]).is_ok());
        assert_eq!(String::from(short), "[1, 2]");

        let mut long = TraceText::default();
        assert!(write!(long, "{:?}", vec![7; 1_000_000]).is_err());
        let long = String::from(long);
        assert!(long.starts_with("[7, 7") && long.ends_with(" ...") && long.len() <= BYTES_MAX + 4);
    }
}
