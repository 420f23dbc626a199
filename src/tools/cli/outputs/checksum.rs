//! The checksum by which elara knows its own outputs, and that nobody has edited them.
//!
//! It is in the file, so it stays valid in a copy, in a container and on any file system. Each
//! format has it where its readers ignore it: in a comment, or in one more key or column. That is
//! near the end, so a file is written in one pass, even to a pipe. Only a packet capture has it in
//! its header.
//!
//! A checksum is two CRC-32C values: of the name of the file's [`Kind`], and of all other bytes of
//! the file. It detects accidents, and does not resist an adversary.

use std::io::{self, BufReader, Read, Seek, SeekFrom, Write};
use std::ops::Range;

use crc32c::{Crc32cWriter, crc32c, crc32c_append};
use elara_report::pcap;

use crate::files::StreamedContent;
use crate::outputs::kind::Kind;

/// The key or the column that has the checksum.
pub const KEY: &str = "checksum";
/// The text before the digits.
const PREFIX: &str = "elara:";
const DIGITS: usize = 16;
/// The checksum of a text is within this many bytes of its end.
const TAIL_BYTES: usize = 64;

/// The way in which a text gets its checksum.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Syntax {
    /// A comment after an HTML or SVG document.
    Markup,
    /// A key of the last object.
    Json,
    /// The `$comment` of a scenario.
    Scenario,
    /// A key of the last map.
    Edn,
    /// The last cell, which the content leaves empty.
    Csv,
    /// The end of the last line.
    Log,
    /// A comment after a man page.
    Roff,
}

impl Syntax {
    /// For a text that ends with `tail`: the position of its checksum in that, and the text before
    /// and after the checksum. `None` for a file without entries, which has nothing to protect.
    fn place(self, tail: &[u8]) -> Option<(usize, String, &'static str)> {
        let last_value = || {
            let brace = tail.iter().rposition(|&byte| byte == b'}')?;
            let end = tail[..brace].trim_ascii_end().len();
            Some((end, String::from_utf8_lossy(&tail[end..brace])))
        };
        let member = |key: &str, lead: &str| {
            let (end, space) = last_value()?;
            // In an indented document, the key gets a line of its own.
            let (indent, gap) = if space.is_empty() { ("", "") } else { ("  ", " ") };
            Some((end, format!(",{space}{indent}\"{key}\":{gap}\"{lead}"), "\""))
        };
        let last_line = tail.strip_suffix(b"\n").unwrap_or(tail);

        match self {
            Self::Markup => Some((tail.len(), format!("<!-- {KEY} "), " -->\n")),
            Self::Json => member(KEY, ""),
            Self::Scenario => member("$comment", &format!("{KEY} ")),
            Self::Edn => Some((last_value()?.0, format!(", :{KEY} \""), "\"")),
            Self::Csv if last_line.ends_with(b",") => Some((last_line.len(), String::new(), "")),
            // The table has only its heading.
            Self::Csv => Some((last_line.len(), " ".to_owned(), "")),
            Self::Log => Some((last_line.len(), format!("; {KEY} "), "")),
            Self::Roff => Some((tail.len(), format!(".\\\" {KEY} "), "\n")),
        }
    }
}

fn checksum(kind: &Kind, content_crc: u32) -> u64 {
    u64::from(crc32c(kind.name().as_bytes())) << 32 | u64::from(content_crc)
}

/// Writes a text with its checksum.
pub fn write(
    out: &mut dyn Write,
    kind: &Kind,
    syntax: Syntax,
    content: StreamedContent<'_>,
) -> io::Result<()> {
    // Serialisers write a few bytes at a time.
    let all_but_tail = AllButTail { out: Crc32cWriter::new(out), tail: Vec::new() };
    let mut buffered = io::BufWriter::new(all_but_tail);
    content(&mut buffered)?;
    let AllButTail { mut out, tail } = buffered.into_inner().map_err(io::Error::from)?;

    let Some((position, before, after)) = syntax.place(&tail) else { return out.write_all(&tail) };
    out.write_all(&[&tail[..position], before.as_bytes(), PREFIX.as_bytes()].concat())?;
    let rest = [after.as_bytes(), &tail[position..]].concat();
    assert!(PREFIX.len() + DIGITS + rest.len() <= TAIL_BYTES, "the checksum can be found again");

    let checksum = checksum(kind, crc32c_append(out.crc32c(), &rest));
    write!(out, "{checksum:0DIGITS$x}")?;
    out.write_all(&rest)
}

/// Passes on all but the last [`TAIL_BYTES`] that it gets.
struct AllButTail<W> {
    out: W,
    tail: Vec<u8>,
}

impl<W: Write> Write for AllButTail<W> {
    fn write(&mut self, bytes: &[u8]) -> io::Result<usize> {
        let (body, end) = bytes.split_at(bytes.len().saturating_sub(TAIL_BYTES));
        let passed = (self.tail.len() + end.len()).saturating_sub(TAIL_BYTES);
        self.out.write_all(&self.tail[..passed])?;
        self.out.write_all(body)?;

        self.tail.drain(..passed);
        self.tail.extend_from_slice(end);
        Ok(bytes.len())
    }

    fn flush(&mut self) -> io::Result<()> {
        self.out.flush()
    }
}

/// Writes a packet capture, and keeps its checksum valid after each write: the process may be
/// killed at any time.
pub struct CaptureWriter<F> {
    file: F,
    crc: u32,
}

impl<F: Write + Seek> CaptureWriter<F> {
    /// Writes the header to an empty file.
    pub fn new(mut file: F) -> io::Result<Self> {
        let header = pcap::header();
        file.write_all(&header)?;

        let Range { start, end } = pcap::RESERVED;
        let mut writer = Self { file, crc: crc32c(&[&header[..start], &header[end..]].concat()) };
        writer.update_header()?;
        Ok(writer)
    }

    pub const fn file(&self) -> &F {
        &self.file
    }

    fn update_header(&mut self) -> io::Result<()> {
        self.file.seek(SeekFrom::Start(pcap::RESERVED.start as u64))?;
        self.file.write_all(&checksum(&Kind::Packets, self.crc).to_le_bytes())?;
        self.file.seek(SeekFrom::End(0)).map(drop)
    }
}

impl<F: Write + Seek> Write for CaptureWriter<F> {
    fn write(&mut self, bytes: &[u8]) -> io::Result<usize> {
        self.file.write_all(bytes)?;
        self.crc = crc32c_append(self.crc, bytes);
        self.update_header()?;
        Ok(bytes.len())
    }

    fn flush(&mut self) -> io::Result<()> {
        self.file.flush()
    }
}

/// The relation of an existing file to the output that would replace it.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Existing {
    /// It is empty, as one from `mktemp` is, or has only a few blanks.
    Blank,
    /// It is an earlier output of the same kind, as elara wrote it.
    Unedited,
    /// It was such an output.
    Edited,
    /// It is or was an output of another kind.
    OtherKind,
    /// It has no checksum in its place.
    Unknown,
}

/// Examines a file that an output of this kind would replace.
pub fn examine(mut file: impl Read + Seek, kind: &Kind) -> io::Result<Existing> {
    let length = file.seek(SeekFrom::End(0))?;
    let tail_start = length.saturating_sub(TAIL_BYTES as u64);
    let tail = read_range(&mut file, tail_start..length)?;
    if tail_start == 0 && tail.trim_ascii().is_empty() {
        return Ok(Existing::Blank);
    }

    let found = match kind {
        Kind::Packets => find_in_header(&mut file)?,
        _ => find_in_tail(&tail, tail_start),
    };
    let Some((stated, place)) = found else { return Ok(Existing::Unknown) };
    if stated >> 32 != checksum(kind, 0) >> 32 {
        return Ok(Existing::OtherKind);
    }

    let mut others = Crc32cWriter::new(io::sink());
    for Range { start, end } in [0..place.start, place.end..length] {
        file.seek(SeekFrom::Start(start))?;
        io::copy(&mut BufReader::new(file.by_ref().take(end - start)), &mut others)?;
    }
    let is_intact = stated == checksum(kind, others.crc32c());
    Ok(if is_intact { Existing::Unedited } else { Existing::Edited })
}

/// The checksum of a text and its place in the file. `tail` begins at `tail_start`.
fn find_in_tail(tail: &[u8], tail_start: u64) -> Option<(u64, Range<u64>)> {
    let start = tail.windows(PREFIX.len()).rposition(|it| it == PREFIX.as_bytes())? + PREFIX.len();
    let digits = str::from_utf8(tail.get(start..start + DIGITS)?).ok()?;
    let stated = u64::from_str_radix(digits, 16).ok()?;

    let start = tail_start + start as u64;
    (digits == format!("{stated:0DIGITS$x}")).then_some((stated, start..start + DIGITS as u64))
}

/// The checksum of a packet capture and its place. Other programs write zeros there.
fn find_in_header(file: &mut (impl Read + Seek)) -> io::Result<Option<(u64, Range<u64>)>> {
    let place = pcap::RESERVED.start as u64..pcap::RESERVED.end as u64;
    let stated = read_range(file, place.clone())?.try_into().map(u64::from_le_bytes);
    Ok(stated.ok().filter(|&stated| stated != 0).map(|stated| (stated, place)))
}

/// The bytes in a range, as far as the file has them.
fn read_range(file: &mut (impl Read + Seek), range: Range<u64>) -> io::Result<Vec<u8>> {
    let mut bytes = Vec::new();
    file.seek(SeekFrom::Start(range.start))?;
    file.take(range.end - range.start).read_to_end(&mut bytes)?;
    Ok(bytes)
}

#[cfg(test)]
mod tests {
    use std::io::Cursor;

    use super::*;

    /// The text with its checksum, if it is written in pieces of this size.
    fn written(kind: &Kind, syntax: Syntax, text: &str, piece: usize) -> Vec<u8> {
        let mut bytes = Vec::new();
        let content: StreamedContent<'_> = &|out| {
            let mut pieces = text.as_bytes().chunks(piece);
            pieces.try_for_each(|piece| out.write_all(piece).and_then(|()| out.flush()))
        };
        write(&mut bytes, kind, syntax, content).unwrap();
        bytes
    }

    /// Asserts that a file is known, and that no file is that has one byte more, less or changed.
    fn assert_each_edit_shows(bytes: &[u8], kind: &Kind) {
        let examined = |bytes: &[u8]| examine(Cursor::new(bytes), kind).unwrap();
        assert_eq!(examined(bytes), Existing::Unedited);

        for position in 0..=bytes.len() {
            let (before, rest) = bytes.split_at(position);
            let mut edits = vec![[before, b" ", rest].concat()];
            if let Some((byte, after)) = rest.split_first() {
                edits.extend([1, 0x20].map(|bit| [before, &[byte ^ bit], after].concat()));
                edits.extend([[before, after].concat(), before.to_vec()]);
            }
            assert!(
                edits.iter().all(|edited| examined(edited) != Existing::Unedited),
                "{position}"
            );
        }
    }

    #[test]
    fn each_syntax_has_the_checksum_where_readers_ignore_it() {
        for (syntax, text, expected) in [
            (Syntax::Markup, "<svg/>\n", "<svg/>\n<!-- checksum X -->\n"),
            (Syntax::Json, "{\"a\":1}\n{\"a\":{}}\n", "{\"a\":1}\n{\"a\":{},\"checksum\":\"X\"}\n"),
            (
                Syntax::Json,
                "[\n  {\n    \"a\": 1\n  }\n]\n",
                "[\n  {\n    \"a\": 1,\n    \"checksum\": \"X\"\n  }\n]\n",
            ),
            (
                Syntax::Scenario,
                "{\n  \"a\": 1\n}\n",
                "{\n  \"a\": 1,\n  \"$comment\": \"checksum X\"\n}\n",
            ),
            (Syntax::Edn, "{:a 1}\n{:a 2}\n", "{:a 1}\n{:a 2, :checksum \"X\"}\n"),
            (Syntax::Csv, "a,checksum\n1,\n2,\n", "a,checksum\n1,\n2,X\n"),
            (Syntax::Csv, "a,checksum\n", "a,checksum X\n"),
            (Syntax::Log, "0.1 * end\n", "0.1 * end; checksum X\n"),
            (Syntax::Roff, ".TH a\n", ".TH a\n.\\\" checksum X\n"),
        ] {
            let bytes = written(&Kind::Trace, syntax, text, 1);
            let (stated, _) = find_in_tail(&bytes, 0).unwrap();
            assert_eq!(bytes, expected.replace('X', &format!("elara:{stated:016x}")).as_bytes());

            assert_each_edit_shows(&bytes, &Kind::Trace);
            assert_eq!(examine(Cursor::new(bytes), &Kind::History).unwrap(), Existing::OtherKind);
        }
    }

    #[test]
    fn the_pieces_of_a_text_do_not_matter() {
        let text: String =
            (0..30).flat_map(|n| ["{\"ü\":", &n.to_string(), "}\n"].map(String::from)).collect();
        let whole = written(&Kind::Trace, Syntax::Json, &text, text.len());
        assert!(whole.starts_with(&text.as_bytes()[..text.len() - 2]));
        assert_each_edit_shows(&whole, &Kind::Trace);

        for piece in 1..text.len() {
            assert_eq!(written(&Kind::Trace, Syntax::Json, &text, piece), whole, "{piece}");
        }
    }

    #[test]
    fn a_capture_is_known_after_each_packet() {
        let mut writer = CaptureWriter::new(Cursor::new(Vec::new())).unwrap();
        for packet in [&b"one"[..], b"two"] {
            assert_each_edit_shows(writer.file.get_ref(), &Kind::Packets);
            writer.write_all(packet).unwrap();
        }
        assert!(writer.file.get_ref().ends_with(b"onetwo"));
        assert_each_edit_shows(writer.file.get_ref(), &Kind::Packets);

        let foreign = examine(Cursor::new(pcap::header()), &Kind::Packets);
        assert_eq!(foreign.unwrap(), Existing::Unknown);
    }
}
