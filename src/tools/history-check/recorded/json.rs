//! JSON: a sequence of objects, usually one per line, or one array of objects.
//!
//! This module finds the objects, and `serde_json` parses each. Values stay raw text until their
//! kind is known, so numbers are never converted to floating point: 2^64 + 1 keeps its digits.

use std::borrow::Cow;
use std::fmt;
use std::io::{self, Read};

use elara_base::history::Value;
use serde::de::{Deserialize, Deserializer, MapAccess, Visitor};
use serde_json::error::Category;
use serde_json::value::RawValue;

use crate::recorded::bytes::Bytes;
use crate::recorded::fields::Fields;
use crate::recorded::limits::{DEPTH_MAX, too_deep};
use crate::recorded::numbers::number_value;
use crate::recorded::{LineError, sorted_list};

/// The position of the parser in the file.
#[derive(Debug, Default)]
pub(super) enum JsonParser {
    #[default]
    Start,
    /// Between objects.
    Lines,
    /// In the array that begins on this line, after `count` objects.
    Array { line: u64, count: u64 },
}

impl JsonParser {
    /// Reads the next entry, which is an object; `None` at the end of the file. Skips the brackets
    /// and commas of an array around the entries.
    pub fn next(&mut self, bytes: &mut Bytes<impl Read>) -> Result<Option<Fields>, LineError> {
        if matches!(self, Self::Start) {
            *self = Self::Lines;
            if skip_whitespace(bytes)? == Some(b'[') {
                *self = Self::Array { line: bytes.line(), count: 0 };
                bytes.next()?;
            }
        }

        let mut byte = skip_whitespace(bytes)?;
        if let Self::Array { line, count } = self {
            if byte == Some(b']') {
                return self.close(bytes);
            }
            if *count > 0 && byte.is_some() {
                if byte != Some(b',') {
                    return Err(bytes.expected("`,` or `]`"));
                }
                bytes.next()?;
                byte = skip_whitespace(bytes)?;
            }
            if byte.is_none() {
                return Err(bytes.error(format!(
                    "the array that begins on line {line} is not closed; the file is cut off"
                )));
            }
            *count += 1;
        }

        match byte {
            None => Ok(None),
            Some(b'{') => Fields::read(bytes, read_entry).map(Some),
            // Scripts that print an array entry by entry often write a comma after each.
            Some(b']') if matches!(self, Self::Array { .. }) => self.close(bytes),
            Some(_) => Err(bytes.expected("an object: `{`")),
        }
    }

    /// Consumes the end of the array; only blanks may follow.
    fn close(&mut self, bytes: &mut Bytes<impl Read>) -> Result<Option<Fields>, LineError> {
        bytes.next()?;
        *self = Self::Lines;
        match skip_whitespace(bytes)? {
            None => Ok(None),
            Some(_) => Err(bytes.expected("nothing after the array")),
        }
    }
}

/// Skips whitespace; returns the next byte without consuming it.
fn skip_whitespace(bytes: &mut Bytes<impl Read>) -> Result<Option<u8>, LineError> {
    loop {
        match bytes.peek()? {
            Some(b' ' | b'\t' | b'\r' | b'\n') => bytes.next()?,
            byte => return Ok(byte),
        };
    }
}

/// Reads an entry; the next byte is its `{`.
fn read_entry(bytes: &mut Bytes<impl Read>, fields: &mut Fields) -> Result<(), LineError> {
    // Most entries are valid, and in the buffer as a whole. The others are read byte by byte, which
    // also finds the position of an error.
    let mut entries = serde_json::Deserializer::from_slice(bytes.buffered()).into_iter();
    if let Some(Ok(pairs)) = entries.next() {
        insert_all(pairs, fields)?;
        return bytes.skip(entries.byte_offset());
    }

    let mut input = EntryInput { line: bytes.line(), column: bytes.column(), bytes };
    let raw = Box::<RawValue>::deserialize(&mut serde_json::Deserializer::from_reader(&mut input));
    let raw = raw.map_err(|error| input.error(&error))?;
    insert_all(decode(raw.get(), fields.line)?, fields)
}

fn insert_all(Pairs(pairs): Pairs<'_>, fields: &mut Fields) -> Result<(), LineError> {
    for (Text(key), raw) in pairs {
        fields.insert(&key, parse_value(raw, 1, fields.line)?)?;
    }
    Ok(())
}

/// Gives `serde_json` one byte at a time, so that it consumes nothing after the entry.
struct EntryInput<'a, R> {
    bytes: &'a mut Bytes<R>,
    /// The line of the last byte that `serde_json` asked for. All its errors are at that byte,
    /// except for invalid UTF-8, which it finds at the end of the entry.
    line: u64,
    /// The column of that byte.
    column: u64,
}

impl<R: Read> Read for EntryInput<'_, R> {
    fn read(&mut self, buffer: &mut [u8]) -> io::Result<usize> {
        let [first, ..] = buffer else { return Ok(0) };

        self.line = self.bytes.line();
        self.column = self.bytes.column();
        let byte = self.bytes.next().map_err(|error| io::Error::other(error.message))?;
        let Some(byte) = byte else { return Ok(0) };
        *first = byte;
        Ok(1)
    }
}

impl<R> EntryInput<'_, R> {
    /// Turns an error of `serde_json` into a message with its position in the file, and a fix.
    fn error(&self, error: &serde_json::Error) -> LineError {
        let &Self { line, column, .. } = self;
        let problem = message_without_position(error);
        let fix = match problem.as_str() {
            "expected value" => {
                "put texts in double quotes, null for NaN, and no comma after the last element"
            }
            "expected ident" | "key must be a string" => {
                "put texts and keys in double quotes, and no comma after the last element"
            }
            "invalid number" => "write it as 10 or 0.5",
            "invalid escape" => "write a backslash as `\\\\`",
            _ if problem.starts_with("control character") => {
                "end the text with a quote on its line"
            }
            _ => "complete or delete the entry",
        };

        let message = match error.classify() {
            Category::Io => problem,
            Category::Eof => {
                "the file ends here: it is cut off; complete or delete the last entry".to_owned()
            }
            Category::Syntax if problem == "invalid unicode code point" => {
                "the entry that ends here is not in UTF-8; convert the file".to_owned()
            }
            Category::Syntax | Category::Data => {
                format!("not JSON at column {column}: {problem}; {fix}")
            }
        };
        LineError::new(line, message)
    }
}

/// Drops the position from the message, because it counts from the start of the entry, not of the
/// file.
fn message_without_position(error: &serde_json::Error) -> String {
    let message = error.to_string();
    message.split(" at line ").next().unwrap_or(&message).to_owned()
}

/// Converts valid JSON to a value. `line` is the line of its entry.
fn parse_value(raw: &RawValue, depth: usize, line: u64) -> Result<Value, LineError> {
    let text = raw.get();
    match text.as_bytes()[0] {
        b'[' | b'{' if depth == DEPTH_MAX => Err(LineError::new(line, too_deep())),
        b'[' => {
            let items: Vec<&RawValue> = decode(text, line)?;
            let items = items.into_iter().map(|item| parse_value(item, depth + 1, line));
            items.collect::<Result<_, _>>().map(Value::List)
        }
        b'{' => {
            let Pairs(pairs) = decode(text, line)?;
            let pairs = pairs.into_iter().map(|(Text(key), raw)| {
                Ok(Value::list([Value::Text(key.into()), parse_value(raw, depth + 1, line)?]))
            });
            pairs.collect::<Result<_, _>>().map(sorted_list)
        }
        b'"' => parse_string(text, line),
        b'n' => Ok(Value::Nil),
        b't' | b'f' => Ok(Value::from(text)),
        _ => Ok(number_value(text).unwrap_or_else(|| text.into())),
    }
}

/// The value of a text in quotes, with JSON's escapes.
pub(super) fn parse_string(quoted: &str, line: u64) -> Result<Value, LineError> {
    decode(quoted, line).map(|Text(text)| Value::Text(text.into()))
}

/// Decodes one level of a value, in which only the escapes can still be invalid.
fn decode<'a, T: Deserialize<'a>>(text: &'a str, line: u64) -> Result<T, LineError> {
    serde_json::from_str(text).map_err(|error| {
        let fix = "after `\\`, write one of `\"\\/bfnrt`, or `u` and four hexadecimal digits; a \
            surrogate needs its second half";
        let problem = message_without_position(&error);
        LineError::new(line, format!("{problem} in a text of this entry; {fix}"))
    })
}

/// A text, which is copied only if it has escapes.
#[derive(serde::Deserialize)]
struct Text<'a>(#[serde(borrow)] Cow<'a, str>);

/// The pairs of an object. Unlike a map, it keeps duplicate keys.
#[derive(Default)]
struct Pairs<'a>(Vec<(Text<'a>, &'a RawValue)>);

impl<'a> Deserialize<'a> for Pairs<'a> {
    fn deserialize<D: Deserializer<'a>>(deserializer: D) -> Result<Self, D::Error> {
        deserializer.deserialize_map(Self::default())
    }
}

impl<'a> Visitor<'a> for Pairs<'a> {
    type Value = Self;

    fn expecting(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("an object")
    }

    fn visit_map<A: MapAccess<'a>>(mut self, mut map: A) -> Result<Self, A::Error> {
        while let Some(pair) = map.next_entry()? {
            self.0.push(pair);
        }
        Ok(self)
    }
}
