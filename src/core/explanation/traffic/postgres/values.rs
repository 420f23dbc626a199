//! The fields of Postgres's messages, and its values in their text and binary formats.
//!
//! A binary value is shown as the server would print it in UTC. If its type is not told or not
//! known here, it is shown in hexadecimal, and never guessed.

use std::fmt::Write;

use elara_base::words::payloads::mentions_secret;

use crate::traffic::database::{HIDDEN, VALUE_MAX, quoted};

/// The numbers of types, as in the catalog `pg_type`.
const BOOL: u32 = 16;
const BYTEA: u32 = 17;
const INT8: u32 = 20;
const INT2: u32 = 21;
const INT4: u32 = 23;
const OID: u32 = 26;
const FLOAT4: u32 = 700;
const FLOAT8: u32 = 701;
const DATE: u32 = 1082;
const TIME: u32 = 1083;
const TIMESTAMP: u32 = 1114;
const TIMESTAMPTZ: u32 = 1184;
const INTERVAL: u32 = 1186;
const NUMERIC: u32 = 1700;
const UUID: u32 = 2950;
const JSONB: u32 = 3802;
const NUMBERS: [u32; 7] = [INT8, INT2, INT4, OID, FLOAT4, FLOAT8, NUMERIC];
/// `"char"`, `name`, `text`, `json`, `xml`, `unknown`, `bpchar`, `varchar` and `void`.
const TEXTS: [u32; 9] = [18, 19, 25, 114, 142, 705, 1042, 1043, 2278];
/// The arrays of the types above.
const ARRAYS: [u32; 20] = [
    199, 1000, 1001, 1003, 1005, 1007, 1009, 1014, 1015, 1016, 1021, 1022, 1028, 1115, 1182, 1185,
    1187, 1231, 2951, 3807,
];
/// The types from this number on are the user's. Most are enums, which are sent as their labels.
const FIRST_USER_TYPE: u32 = 16_384;

const MICROS_PER_DAY: i64 = 86_400_000_000;
/// The number of characters of a value that heuristics look at.
const COMPARED_MAX: usize = 400;

/// The rest of a message. Each method returns `None` if that is too short.
#[derive(Clone)]
pub(super) struct Reader<'a>(pub &'a [u8]);

impl<'a> Reader<'a> {
    pub fn take(&mut self, count: usize) -> Option<&'a [u8]> {
        self.0.split_off(..count)
    }

    pub fn array<const COUNT: usize>(&mut self) -> Option<[u8; COUNT]> {
        self.take(COUNT)?.try_into().ok()
    }

    pub fn u16(&mut self) -> Option<u16> {
        self.array().map(u16::from_be_bytes)
    }

    pub fn u32(&mut self) -> Option<u32> {
        self.array().map(u32::from_be_bytes)
    }

    fn i32(&mut self) -> Option<i32> {
        self.array().map(i32::from_be_bytes)
    }

    fn i64(&mut self) -> Option<i64> {
        self.array().map(i64::from_be_bytes)
    }

    pub fn bytes_until_zero(&mut self) -> Option<&'a [u8]> {
        let bytes = self.take(self.0.iter().position(|byte| *byte == 0)?)?;
        self.take(1).and(Some(bytes))
    }

    pub fn text(&mut self) -> Option<String> {
        Some(String::from_utf8_lossy(self.bytes_until_zero()?).into_owned())
    }

    /// A value after its length.
    pub fn value(&mut self) -> Option<Nullable<'a>> {
        match usize::try_from(self.i32()?) {
            Ok(length) => self.take(length).map(Some),
            Err(_) => Some(None),
        }
    }

    /// Items after their number.
    pub fn list<T>(&mut self, item: impl Fn(&mut Self) -> Option<T>) -> Option<Vec<T>> {
        (0..self.u16()?).map(|_| item(self)).collect()
    }
}

/// The bytes of a value; `None` for `NULL`.
type Nullable<'a> = Option<&'a [u8]>;

/// A literal, a parameter, or a value in a row.
#[derive(Clone)]
pub(super) struct Datum {
    /// As it is shown.
    pub text: String,
    /// Without quotes, for comparisons.
    pub value: String,
}

impl Datum {
    /// `kind` is the number of its type, or 0 if that is not told.
    pub fn new(bytes: Nullable<'_>, kind: u32, is_binary: bool) -> Self {
        let Some(bytes) = bytes else { return Self::bare("NULL") };
        let text = String::from_utf8_lossy(bytes);
        if mentions_secret(&text) {
            return Self::hidden();
        }

        let text = if is_binary {
            let Some(decoded) = decode(bytes, kind) else { return Self::of_text(&hex(bytes)) };
            decoded
        } else {
            text.into_owned()
        };
        match (kind, &*text) {
            (BOOL, "t") => Self::bare("true"),
            (BOOL, "f") => Self::bare("false"),
            _ if NUMBERS.contains(&kind) && text.len() <= VALUE_MAX => Self::bare(&text),
            _ => Self::of_text(&text),
        }
    }

    pub fn of_text(text: &str) -> Self {
        if mentions_secret(text) {
            return Self::hidden();
        }
        Self { text: quoted(text, VALUE_MAX), value: text.chars().take(COMPARED_MAX).collect() }
    }

    /// A value that needs no quotes.
    pub fn bare(text: &str) -> Self {
        Self { text: text.to_owned(), value: text.to_owned() }
    }

    pub fn hidden() -> Self {
        Self::bare(HIDDEN)
    }

    pub fn is_hidden(&self) -> bool {
        self.text == HIDDEN
    }
}

fn hex(bytes: &[u8]) -> String {
    let mut text = "\\x".to_owned();
    for byte in bytes.iter().take(COMPARED_MAX) {
        _ = write!(text, "{byte:02x}");
    }
    text
}

/// The text format of a value in the binary format.
fn decode(bytes: &[u8], kind: u32) -> Option<String> {
    let mut reader = Reader(bytes);
    let utf8 = |bytes| str::from_utf8(bytes).ok().map(str::to_owned);
    let text = match kind {
        BOOL => if reader.array()? == [0] { "f" } else { "t" }.to_owned(),
        INT2 => i16::from_be_bytes(reader.array()?).to_string(),
        INT4 => reader.i32()?.to_string(),
        INT8 => reader.i64()?.to_string(),
        OID => reader.u32()?.to_string(),
        FLOAT4 => f32::from_be_bytes(reader.array()?).to_string(),
        FLOAT8 => f64::from_be_bytes(reader.array()?).to_string(),
        NUMERIC => numeric(&mut reader)?,
        DATE => date(reader.i32()?.into())?,
        TIME => time(reader.i64()?),
        TIMESTAMP => timestamp(reader.i64()?)?,
        TIMESTAMPTZ => timestamp(reader.i64()?)? + "+00",
        INTERVAL => interval(reader.i64()?, reader.i32()?, reader.i32()?),
        UUID => {
            let digits = hex(&reader.array::<16>()?).split_off("\\x".len());
            [0..8, 8..12, 12..16, 16..20, 20..32].map(|group| &digits[group]).join("-")
        }
        _ if ARRAYS.contains(&kind) => array(&mut reader)?,
        // Its first byte is a version.
        JSONB => return utf8(bytes.strip_prefix(&[1])?),
        _ if TEXTS.contains(&kind) => return utf8(bytes),
        // Queues often keep JSON in such a column.
        BYTEA | FIRST_USER_TYPE.. => {
            return utf8(bytes).filter(|text| !text.contains(char::is_control));
        }
        _ => return None,
    };
    reader.0.is_empty().then_some(text)
}

/// A number in groups of four decimal digits. The first counts 10,000 to the power of `weight`.
fn numeric(reader: &mut Reader<'_>) -> Option<String> {
    let count = reader.u16()?;
    let weight = i32::from(i16::from_be_bytes(reader.array()?));
    let sign = reader.u16()?;
    let scale = usize::from(reader.u16()?);
    let groups: Vec<u16> = (0..count).map(|_| reader.u16()).collect::<Option<_>>()?;
    let sign = match sign {
        0 => "",
        0x4000 => "-",
        0xc000 => return Some("NaN".to_owned()),
        _ => return None,
    };

    let digits = |positions: std::ops::Range<i32>| {
        let group = |position| groups.get(usize::try_from(position).ok()?).copied();
        positions.map(|it| format!("{:04}", group(it).unwrap_or(0))).collect::<Vec<_>>().concat()
    };
    let whole = digits(0..weight + 1);
    let whole = Some(whole.trim_start_matches('0')).filter(|it| !it.is_empty()).unwrap_or("0");
    let fraction = digits(weight + 1..weight + 1 + scale.div_ceil(4) as i32);
    let point = if scale == 0 { "" } else { "." };
    Some(format!("{sign}{whole}{point}{}", &fraction[..scale]))
}

/// The date that is this many days after the start of 2000, if its year has four digits.
fn date(days: i64) -> Option<String> {
    const DAYS_PER_CYCLE: i64 = 146_097;
    let is_leap = |year: i64| year % 4 == 0 && (year % 100 != 0 || year % 400 == 0);

    // The calendar repeats after 400 years.
    let mut year = 2000 + 400 * days.div_euclid(DAYS_PER_CYCLE);
    let mut day = days.rem_euclid(DAYS_PER_CYCLE);
    while day >= 365 + i64::from(is_leap(year)) {
        day -= 365 + i64::from(is_leap(year));
        year += 1;
    }
    let mut month = 1;
    for length in [31, 28 + i64::from(is_leap(year)), 31, 30, 31, 30, 31, 31, 30, 31, 30] {
        if day < length {
            break;
        }
        day -= length;
        month += 1;
    }
    (1..10_000).contains(&year).then(|| format!("{year:04}-{month:02}-{:02}", day + 1))
}

fn time(micros: i64) -> String {
    let sign = if micros < 0 { "-" } else { "" };
    let seconds = micros.unsigned_abs() / 1_000_000;
    let fraction = format!(".{:06}", micros.unsigned_abs() % 1_000_000);
    let fraction = fraction.trim_end_matches('0').trim_end_matches('.');
    format!("{sign}{:02}:{:02}:{:02}{fraction}", seconds / 3600, seconds / 60 % 60, seconds % 60)
}

fn timestamp(micros: i64) -> Option<String> {
    let day = date(micros.div_euclid(MICROS_PER_DAY))?;
    Some(format!("{day} {}", time(micros.rem_euclid(MICROS_PER_DAY))))
}

fn interval(micros: i64, days: i32, months: i32) -> String {
    let counts = [(months / 12, "year"), (months % 12, "mon"), (days, "day")];
    let counts = counts.into_iter().filter(|(count, _)| *count != 0);
    let mut parts: Vec<String> = counts
        .map(|(count, unit)| format!("{count} {unit}{}", if count == 1 { "" } else { "s" }))
        .collect();
    if micros != 0 || parts.is_empty() {
        parts.push(time(micros));
    }
    parts.join(" ")
}

/// An array of at most one dimension. Its elements get no quotes.
fn array(reader: &mut Reader<'_>) -> Option<String> {
    let dimensions = reader.u32()?;
    let _has_nulls = reader.u32()?;
    let kind = reader.u32().filter(|kind| !ARRAYS.contains(kind))?;
    let count = match dimensions {
        0 => 0,
        1 => reader.u32().filter(|_| reader.i32() == Some(1))?,
        _ => return None,
    };

    let element = |_| match reader.value()? {
        Some(bytes) => decode(bytes, kind),
        None => Some("NULL".to_owned()),
    };
    Some(format!("{{{}}}", (0..count).map(element).collect::<Option<Vec<_>>>()?.join(",")))
}
