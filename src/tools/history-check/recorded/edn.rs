//! EDN, the notation of Clojure's data, as Jepsen writes its histories: a sequence of maps, or one
//! vector or list of maps. Each map may have a tag (`#jepsen.history.Op{:index 0, ...}`).
//!
//! The parser accepts everything that Clojure prints, because Jepsen prints exceptions, objects and
//! times in operations. Source: <https://github.com/edn-format/edn>.

use std::fmt::Write;
use std::io::Read;

use elara_base::history::Value;

use crate::recorded::bytes::Bytes;
use crate::recorded::fields::Fields;
use crate::recorded::limits::{DEPTH_MAX, too_deep};
use crate::recorded::numbers::number_value;
use crate::recorded::{LineError, describe_byte, json, sorted_list};

/// The position of the parser in the file.
#[derive(Debug, Default)]
pub(super) enum EdnParser {
    #[default]
    Start,
    /// Between maps.
    Lines,
    /// In the vector or list that begins on this line and ends with `close`.
    Vector { line: u64, close: u8 },
    /// After the vector or list.
    End,
}

/// The next syntactic unit of the input.
enum Form {
    Value(Value),
    /// A closing bracket, consumed.
    Close(u8),
    End,
}

impl EdnParser {
    /// Reads the next entry, which is a map; `None` at the end of the file. Skips the tags between
    /// entries, and the brackets around all of them.
    pub fn next(&mut self, bytes: &mut Bytes<impl Read>) -> Result<Option<Fields>, LineError> {
        loop {
            let byte = skip_whitespace(bytes)?;
            match (byte, &self) {
                (None, Self::Vector { line, .. }) => {
                    return Err(bytes.error(format!(
                        "the vector that begins on line {line} is not closed; the file is cut off"
                    )));
                }
                (None, _) => return Ok(None),
                // `#_` discards the next value. A set is an error here, and a tag is skipped.
                (Some(b'#'), _) => {
                    bytes.next()?;
                    match bytes.peek()? {
                        Some(b'_') => {
                            bytes.next()?;
                            expect_value(bytes, 1)?;
                        }
                        Some(b'{') => return Err(bytes.expected("a map, not a set")),
                        Some(byte) if !is_symbol_byte(byte) => {
                            let message = "`#` begins no comment in a history; delete the line";
                            return Err(bytes.error(message.to_owned()));
                        }
                        _ => {
                            bytes.take_while(is_symbol_byte)?;
                        }
                    }
                    continue;
                }
                (Some(open @ (b'[' | b'(')), Self::Start) => {
                    let close = if open == b'[' { b']' } else { b')' };
                    *self = Self::Vector { line: bytes.line(), close };
                    bytes.next()?;
                    continue;
                }
                (Some(byte), Self::Vector { close, .. }) if byte == *close => {
                    bytes.next()?;
                    *self = Self::End;
                    continue;
                }
                (Some(_), Self::End) => return Err(bytes.expected("nothing after the vector")),
                (Some(b'{'), _) => {}
                (Some(_), _) => return Err(bytes.expected("a map: `{`")),
            }

            if matches!(self, Self::Start) {
                *self = Self::Lines;
            }
            let read = |bytes: &mut Bytes<_>, fields: &mut Fields| {
                bytes.next()?;
                read_map(bytes, 1, |key, value| match key {
                    Value::Text(key) => fields.insert(&key, value),
                    _ => Ok(()),
                })
            };
            return Fields::read(bytes, read).map(Some);
        }
    }
}

/// Skips whitespace and comments; returns the next byte without consuming it.
fn skip_whitespace(bytes: &mut Bytes<impl Read>) -> Result<Option<u8>, LineError> {
    loop {
        match bytes.peek()? {
            Some(b';') => while !matches!(bytes.next()?, None | Some(b'\n' | b'\r')) {},
            Some(byte) if byte.is_ascii_whitespace() || byte == b',' => {
                bytes.next()?;
            }
            byte => return Ok(byte),
        }
    }
}

/// A byte of a symbol, a keyword, a number or a tag.
const fn is_symbol_byte(byte: u8) -> bool {
    !byte.is_ascii_whitespace()
        && !matches!(byte, b',' | b';' | b'"' | b'(' | b')' | b'[' | b']' | b'{' | b'}')
}

/// Reads the next value or closing bracket. `depth` is its level of nesting, which is limited.
fn read_form(bytes: &mut Bytes<impl Read>, depth: usize) -> Result<Form, LineError> {
    if depth > DEPTH_MAX {
        return Err(bytes.error(too_deep()));
    }

    let value = loop {
        let Some(byte) = skip_whitespace(bytes)? else { return Ok(Form::End) };
        if is_symbol_byte(byte) && !matches!(byte, b'\\' | b'#') {
            break read_atom(bytes)?;
        }
        if byte == b'"' {
            break read_string(bytes)?;
        }

        bytes.next()?;
        match byte {
            b']' | b')' | b'}' => return Ok(Form::Close(byte)),
            b'[' => break read_sequence(bytes, depth, b']').map(Vec::into)?,
            b'(' => break read_sequence(bytes, depth, b')').map(Vec::into)?,
            b'{' => {
                let mut pairs = Vec::new();
                read_map(bytes, depth + 1, |key, value| {
                    pairs.push(Value::list([key, value]));
                    Ok(())
                })?;
                break sorted_list(pairs);
            }
            b'\\' => break read_character(bytes)?,
            // Only `#` is left. The byte after it decides what follows.
            _ => match bytes.peek()? {
                // A discarded value.
                Some(b'_') => {
                    bytes.next()?;
                    expect_value(bytes, depth + 1)?;
                }
                // A set.
                Some(b'{') => {
                    bytes.next()?;
                    break sorted_list(read_sequence(bytes, depth, b'}')?);
                }
                // A regular expression, whose escapes are its own.
                Some(b'"') => break Value::Text(read_quoted(bytes)?.into()),
                // `##Inf`, `##NaN`, or a variable such as `#'user/f`.
                Some(b'#' | b'\'') => {
                    let token = bytes.take_while(is_symbol_byte)?;
                    break Value::Text(format!("#{}", bytes.decode_utf8(token)?).into());
                }
                // A tagged value, whose tag is dropped.
                _ => {
                    bytes.take_while(is_symbol_byte)?;
                    break expect_value(bytes, depth + 1)?;
                }
            },
        }
    };
    Ok(Form::Value(value))
}

/// Reads a value; anything else is an error.
fn expect_value(bytes: &mut Bytes<impl Read>, depth: usize) -> Result<Value, LineError> {
    match read_form(bytes, depth)? {
        Form::Value(value) => Ok(value),
        Form::Close(byte) => {
            Err(bytes.error(format!("expected a value, found {}", describe_byte(Some(byte)))))
        }
        Form::End => Err(bytes.expected("a value")),
    }
}

/// Reads values up to the closing bracket.
fn read_sequence(
    bytes: &mut Bytes<impl Read>,
    depth: usize,
    close: u8,
) -> Result<Vec<Value>, LineError> {
    let mut values = Vec::new();
    loop {
        match read_form(bytes, depth + 1)? {
            Form::Value(value) => values.push(value),
            Form::Close(byte) if byte == close => return Ok(values),
            Form::Close(byte) => return Err(bracket_mismatch_error(bytes, close, byte)),
            Form::End => return Err(bytes.expected(&describe_byte(Some(close)))),
        }
    }
}

/// Reads the pairs of a map after its opening bracket.
fn read_map(
    bytes: &mut Bytes<impl Read>,
    depth: usize,
    mut on_pair: impl FnMut(Value, Value) -> Result<(), LineError>,
) -> Result<(), LineError> {
    loop {
        match read_form(bytes, depth)? {
            Form::Value(key) => on_pair(key, expect_value(bytes, depth)?)?,
            Form::Close(b'}') => return Ok(()),
            Form::Close(byte) => return Err(bracket_mismatch_error(bytes, b'}', byte)),
            Form::End => return Err(bytes.expected("`}`")),
        }
    }
}

fn bracket_mismatch_error(bytes: &Bytes<impl Read>, expected: u8, found: u8) -> LineError {
    let expected = describe_byte(Some(expected));
    let found = describe_byte(Some(found));
    bytes.error(format!("expected {expected}, found {found}"))
}

/// A symbol, a keyword, a number, `nil`, `true` or `false`.
fn read_atom(bytes: &mut Bytes<impl Read>) -> Result<Value, LineError> {
    let token = bytes.take_while(is_symbol_byte)?;
    let token = bytes.decode_utf8(token)?;

    if let Some(keyword) = token.strip_prefix(':') {
        return Ok(Value::from(keyword));
    }
    if token == "nil" {
        return Ok(Value::Nil);
    }

    // The suffixes mark an integer and a decimal of arbitrary precision.
    let number = number_value(token.strip_suffix(['N', 'M']).unwrap_or(&token));
    Ok(number.unwrap_or_else(|| Value::Text(token.into())))
}

/// Reads a string; the next byte is its opening quote. It is like a string in JSON, but may contain
/// control characters.
fn read_string(bytes: &mut Bytes<impl Read>) -> Result<Value, LineError> {
    let line = bytes.line();

    // Escape the control characters, so that the JSON parser can decode the string.
    let mut quoted = String::from('"');
    let mut is_escaped = false;
    for character in read_quoted(bytes)?.chars() {
        if character < ' ' && !is_escaped {
            _ = write!(quoted, "\\u{:04x}", u32::from(character));
        } else {
            quoted.push(character);
        }
        is_escaped = character == '\\' && !is_escaped;
    }
    json::parse_string(&(quoted + "\""), line)
}

/// Reads the text between two quotes, as it is written; the next byte is the first quote.
fn read_quoted(bytes: &mut Bytes<impl Read>) -> Result<String, LineError> {
    bytes.next()?;

    let mut text = Vec::new();
    let mut is_escaped = false;
    loop {
        match bytes.next()? {
            None => return Err(bytes.expected("the quote that ends the text")),
            Some(b'"') if !is_escaped => return bytes.decode_utf8(text),
            Some(byte) => {
                text.push(byte);
                is_escaped = byte == b'\\' && !is_escaped;
            }
        }
    }
}

/// Reads a character after its backslash, such as `\a`, `\newline` and `\u0041`.
fn read_character(bytes: &mut Bytes<impl Read>) -> Result<Value, LineError> {
    // The first byte is part of the character, even if it is a bracket or a blank.
    let Some(first) = bytes.next()? else { return Err(bytes.expected("a character")) };
    let mut token = vec![first];
    token.extend(bytes.take_while(is_symbol_byte)?);
    let name = bytes.decode_utf8(token)?;

    let text = match name.as_str() {
        "newline" => "\n".to_owned(),
        "return" => "\r".to_owned(),
        "space" => " ".to_owned(),
        "tab" => "\t".to_owned(),
        name => {
            let hex_digits = name.strip_prefix('u').filter(|digits| digits.len() == 4);
            let code = hex_digits.and_then(|digits| u32::from_str_radix(digits, 16).ok());
            code.and_then(char::from_u32).map_or_else(|| name.to_owned(), String::from)
        }
    };
    Ok(Value::Text(text.into()))
}
