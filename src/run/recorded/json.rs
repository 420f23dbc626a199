//! JSON: a sequence of objects, usually one per line, or one array of objects.
//!
//! Numbers are never converted to floating point: 2^53 + 1 stays exact.

use std::io::Read;

use elara_base::history::Value;

use crate::recorded::bytes::Bytes;
use crate::recorded::fields::Fields;
use crate::recorded::{DEPTH_MAX, LineError, number_value, sorted_list};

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
                expect(bytes, b',', "`,` or `]`")?;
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
            Some(b'{') => {
                let read = |bytes: &mut Bytes<_>, fields: &mut Fields| {
                    object(bytes, 1, |key, value| fields.insert(&key, value))
                };
                Fields::read(bytes, read).map(Some)
            }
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

/// Skips whitespace and consumes this byte; `expected` is for the error.
fn expect(bytes: &mut Bytes<impl Read>, byte: u8, expected: &str) -> Result<(), LineError> {
    if skip_whitespace(bytes)? == Some(byte) {
        bytes.next().map(|_| ())
    } else {
        Err(bytes.expected(expected))
    }
}

/// Reads an object; the next byte is its `{`.
fn object(
    bytes: &mut Bytes<impl Read>,
    depth: usize,
    mut on_pair: impl FnMut(String, Value) -> Result<(), LineError>,
) -> Result<(), LineError> {
    bytes.next()?;
    if skip_whitespace(bytes)? == Some(b'}') {
        return bytes.next().map(|_| ());
    }
    loop {
        if skip_whitespace(bytes)? != Some(b'"') {
            return Err(bytes.expected("a key in quotes"));
        }
        let key = string(bytes, is_printable)?;
        expect(bytes, b':', "`:` after the key")?;
        on_pair(key, value(bytes, depth)?)?;
        match skip_whitespace(bytes)? {
            Some(b',') => bytes.next()?,
            Some(b'}') => return bytes.next().map(|_| ()),
            _ => return Err(bytes.expected("`,` or `}`")),
        };
    }
}

fn value(bytes: &mut Bytes<impl Read>, depth: usize) -> Result<Value, LineError> {
    match skip_whitespace(bytes)? {
        Some(b'[' | b'{') if depth == DEPTH_MAX => {
            Err(bytes.error(format!("lists are nested more than {DEPTH_MAX} deep; flatten them")))
        }
        Some(b'[') => array(bytes, depth + 1),
        Some(b'{') => {
            let mut pairs = Vec::new();
            object(bytes, depth + 1, |key, value| {
                pairs.push(Value::list([Value::Text(key.into()), value]));
                Ok(())
            })?;
            Ok(sorted_list(pairs))
        }
        Some(b'"') => string(bytes, is_printable).map(|text| Value::Text(text.into())),
        Some(b'-' | b'0'..=b'9') => {
            let is_part = |byte: u8| byte.is_ascii_alphanumeric() || b"+-.".contains(&byte);
            let token = bytes.take_while(is_part)?;
            let token = bytes.decode_utf8(token)?;
            if is_number(&token) {
                Ok(number_value(&token))
            } else {
                Err(bytes.error(format!("`{token}` is not a number")))
            }
        }
        Some(b'a'..=b'z') => {
            let token = bytes.take_while(|byte| byte.is_ascii_alphanumeric())?;
            match token.as_slice() {
                b"null" => Ok(Value::Nil),
                b"true" => Ok(Value::from("true")),
                b"false" => Ok(Value::from("false")),
                _ => {
                    let token = bytes.decode_utf8(token)?;
                    Err(bytes
                        .error(format!("expected a value, found `{token}`; texts need quotes")))
                }
            }
        }
        _ => Err(bytes.expected("a value")),
    }
}

fn array(bytes: &mut Bytes<impl Read>, depth: usize) -> Result<Value, LineError> {
    bytes.next()?;
    let mut values = Vec::new();
    if skip_whitespace(bytes)? == Some(b']') {
        bytes.next()?;
        return Ok(Value::list(values));
    }
    loop {
        values.push(value(bytes, depth)?);
        match skip_whitespace(bytes)? {
            Some(b',') => bytes.next()?,
            Some(b']') => {
                bytes.next()?;
                return Ok(Value::List(values.into()));
            }
            _ => return Err(bytes.expected("`,` or `]`")),
        };
    }
}

/// Whether this is a number by JSON's grammar.
fn is_number(token: &str) -> bool {
    let digits = |text: &str| !text.is_empty() && text.bytes().all(|byte| byte.is_ascii_digit());
    let token = token.strip_prefix('-').unwrap_or(token);
    let (number, exponent) = match token.split_once(['e', 'E']) {
        Some((number, exponent)) => (number, Some(exponent)),
        None => (token, None),
    };
    let (whole, fraction) = match number.split_once('.') {
        Some((whole, fraction)) => (whole, Some(fraction)),
        None => (number, None),
    };
    digits(whole)
        && (whole == "0" || !whole.starts_with('0'))
        && fraction.is_none_or(digits)
        && exponent.is_none_or(|text| digits(text.strip_prefix(['+', '-']).unwrap_or(text)))
}

const fn is_printable(byte: u8) -> bool {
    byte >= b' '
}

/// Reads a string; the next byte is its opening quote.
pub(super) fn string(
    bytes: &mut Bytes<impl Read>,
    is_allowed: fn(u8) -> bool,
) -> Result<String, LineError> {
    bytes.next()?;
    let mut text = Vec::new();
    loop {
        let byte = match bytes.peek()? {
            Some(b'"') => {
                bytes.next()?;
                return bytes.decode_utf8(text);
            }
            Some(b'\\') => {
                bytes.next()?;
                escape(bytes, &mut text)?;
                continue;
            }
            Some(byte) if is_allowed(byte) => byte,
            _ => return Err(bytes.expected("the quote that ends the text")),
        };
        bytes.push(&mut text, byte)?;
        bytes.next()?;
    }
}

fn escape(bytes: &mut Bytes<impl Read>, text: &mut Vec<u8>) -> Result<(), LineError> {
    let byte = match bytes.peek()? {
        Some(byte @ (b'"' | b'\\' | b'/')) => byte,
        Some(b'b') => 8,
        Some(b'f') => 12,
        Some(b'n') => b'\n',
        Some(b'r') => b'\r',
        Some(b't') => b'\t',
        Some(b'u') => {
            bytes.next()?;
            let character = character(bytes)?;
            text.extend(character.encode_utf8(&mut [0; 4]).bytes());
            return Ok(());
        }
        _ => return Err(bytes.expected("one of `\"\\/bfnrtu` after `\\`")),
    };
    bytes.next()?;
    bytes.push(text, byte)
}

/// Reads the character of a `\u` escape. Characters beyond the first 65,536 need two escapes (a surrogate pair).
fn character(bytes: &mut Bytes<impl Read>) -> Result<char, LineError> {
    let first = bytes.hex_code_unit()?;
    let mut code_units = vec![first];
    if (0xd800..0xdc00).contains(&first) {
        for expected in [b'\\', b'u'] {
            if bytes.peek()? != Some(expected) {
                return Err(bytes.expected("the second half of a surrogate pair: `\\u`"));
            }
            bytes.next()?;
        }
        code_units.push(bytes.hex_code_unit()?);
    }
    match char::decode_utf16(code_units).next() {
        Some(Ok(character)) => Ok(character),
        _ => Err(bytes.error("this `\\u` is half of a surrogate pair".to_owned())),
    }
}
