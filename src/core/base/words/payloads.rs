//! The bytes that a program sends, in a form that is safe on a terminal.

use crate::words::count_of;

/// The number of bytes of a [`preview`].
const PREVIEW_MAX: usize = 60;

/// The first bytes of a message in quotes, and its size. As in tcpdump, a dot stands for each byte
/// that is not printable ASCII. If the bytes do not begin like text, it is only the size.
#[must_use]
pub fn preview(bytes: &[u8]) -> String {
    let size = count_of(bytes.len() as u64, "byte");
    let start = &bytes[..bytes.len().min(PREVIEW_MAX)];
    let is_text = |byte: &u8| byte.is_ascii_graphic() || *byte == b' ';

    // A third of all random bytes are printable, but seldom several in a row.
    let has_word = start.windows(4).any(|window| window.iter().all(is_text));
    if !has_word && !start.iter().all(|byte| is_text(byte) || byte.is_ascii_whitespace()) {
        return size;
    }

    let shown = start.iter().map(|byte| if is_text(byte) { char::from(*byte) } else { '.' });
    format!("\"{}\" ({size})", shown.collect::<String>())
}
