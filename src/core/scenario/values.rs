//! Simple values of a scenario: durations, sizes, probabilities and counts.

use std::fmt::Display;
use std::ops::RangeInclusive;
use std::str::FromStr;
use std::time::Duration;

use elara_base::primitives::random::Probability;
use elara_base::primitives::time::{Instant, nanos};
use serde_json::{Value, json};

use crate::error::{Decoded, Problem};
use crate::json::{Json, JsonContent, shorten};
use crate::suggest::{self, KnownName};
use crate::units::{
    SIZE_UNITS, TIME_UNITS, guess_value, parse_decimal, parse_with_unit, split_unit,
};

/// The maximal duration in a scenario. A distribution may draw longer ones: see `TAIL_MAX`.
pub const DURATION_MAX: Duration = Duration::from_secs(1_000 * 3_600);

/// The maximal size in bytes. Other tools cannot represent larger JSON numbers, and no disk here is
/// that large.
pub const BYTES_MAX: u64 = 1 << 53;

const EXPECTED_DURATION: &str = "a time span with a unit, such as \"150ms\" or \"2.5s\"";

pub fn text(json: &Json) -> Decoded<&str> {
    json.as_str().ok_or_else(|| Problem::expected(json, "a text"))
}

pub fn flag(json: &Json) -> Decoded<bool> {
    match json.content {
        JsonContent::Bool(value) => Ok(value),
        _ => Err(Problem::expected(json, "`true` or `false`")),
    }
}

/// Reads one of the `known` names. `kind` says in errors what they name, such as "checker".
pub fn one_of<'a, K: Into<KnownName<'static>>>(
    kind: &'static str,
    known: Vec<K>,
) -> impl Fn(&'a Json) -> Decoded<&'static str> {
    let known: Vec<KnownName<'static>> = known.into_iter().map(Into::into).collect();
    move |json| {
        let name = json
            .as_str()
            .ok_or_else(|| Problem::expected(json, format!("the name of a {kind}")))?;
        known.iter().map(|known| known.name).find(|known| *known == name).ok_or_else(|| {
            let problem = format!("unknown {kind} \"{}\"", shorten(name));
            Problem::at(json, problem).hint(suggest::name_hint(name, known.iter().copied()))
        })
    }
}

/// Reads a whole number in this range.
pub fn count(range: RangeInclusive<u64>) -> impl Fn(&Json) -> Decoded<u64> {
    move |json| {
        let expected = match (*range.start(), *range.end()) {
            (0, u64::MAX) => "a whole number".to_owned(),
            (low, u64::MAX) => format!("a whole number of at least {low}"),
            (low, high) => format!("a whole number from {low} to {high}"),
        };
        number_in(json, &range, &expected)
    }
}

pub fn count32(range: RangeInclusive<u32>) -> impl Fn(&Json) -> Decoded<u32> {
    let wide = u64::from(*range.start())..=u64::from(*range.end());
    move |json| {
        let number = count(wide.clone())(json)?;
        Ok(u32::try_from(number).expect("the range fits 32 bits"))
    }
}

pub fn integer(range: RangeInclusive<i64>) -> impl Fn(&Json) -> Decoded<i64> {
    move |json| {
        let expected = format!("a whole number from {} to {}", range.start(), range.end());
        number_in(json, &range, &expected)
    }
}

fn number_in<T: FromStr + PartialOrd>(
    json: &Json,
    range: &RangeInclusive<T>,
    expected: &str,
) -> Decoded<T> {
    let number = json.as_number().and_then(|text| text.parse().ok());
    number.filter(|number| range.contains(number)).ok_or_else(|| expected_number(json, expected))
}

/// The error for an invalid number, with a hint if it is a number in quotes.
pub fn expected_number(json: &Json, expected: impl Display) -> Problem {
    let problem = Problem::expected(json, expected);
    match json.as_str().filter(|text| text.parse::<f64>().is_ok()) {
        Some(text) => problem.hint(format!("write {text} without quotes")),
        None => problem,
    }
}

/// Reads a number with at most three decimals, in thousandths: 1.5 gives 1,500. `range` is in
/// thousandths too.
pub fn thousandths(range: RangeInclusive<u32>) -> impl Fn(&Json) -> Decoded<u32> {
    move |json| {
        let number = json.as_number().and_then(|text| parse_decimal(text, 1_000));
        let number = number.and_then(|number| u32::try_from(number).ok());
        number.filter(|number| range.contains(number)).ok_or_else(|| {
            let low = f64::from(*range.start()) / 1_000.0;
            let high = f64::from(*range.end()) / 1_000.0;
            let expected = format!("a number from {low} to {high} with at most three decimals");
            expected_number(json, expected)
        })
    }
}

/// Parses a duration such as `10m` outside a scenario, for example on the command line. `None` if
/// it is invalid or too long.
#[must_use]
pub fn parse_duration(text: &str) -> Option<Duration> {
    let (number, unit) = split_unit(text);
    let span = parse_with_unit(number, unit, &TIME_UNITS).map(Duration::from_nanos);
    span.filter(|span| *span <= DURATION_MAX)
}

pub fn duration(json: &Json) -> Decoded<Duration> {
    duration_up_to(json, DURATION_MAX)
}

pub fn positive_duration(json: &Json) -> Decoded<Duration> {
    match duration(json)? {
        Duration::ZERO => Err(Problem::at(json, "a time span of zero is not allowed here")),
        span => Ok(span),
    }
}

/// Reads a duration with its unit, such as `"150ms"`, of at most `limit`.
pub fn duration_up_to(json: &Json, limit: Duration) -> Decoded<Duration> {
    let written = match &json.content {
        JsonContent::Text(text) => text,
        JsonContent::Number(number) => return Err(missing_unit(json, number)),
        _ => return Err(Problem::expected(json, EXPECTED_DURATION)),
    };

    if written.trim_start().starts_with('-') {
        let problem = format!("a time span cannot be negative here: {}", json.describe());
        return Err(Problem::at(json, problem));
    }
    let (number, unit) = split_unit(written);
    if unit.is_empty() && parse_decimal(number, 1).is_some() {
        return Err(missing_unit(json, number));
    }

    let span = parse_with_unit(number, unit, &TIME_UNITS).map(Duration::from_nanos);
    let span = span.ok_or_else(|| {
        let guess = guess_value(written, &TIME_UNITS).map(Duration::from_nanos);
        let hint = guess.map(|span| format!("write \"{}\"", duration_text(span)));
        Problem::expected(json, EXPECTED_DURATION).hint(hint.unwrap_or_else(|| unit_hint(unit)))
    })?;

    if span > limit {
        let problem = format!("{written} is too long");
        let hint = format!("the limit here is {}", duration_text(limit));
        return Err(Problem::at(json, problem).hint(hint));
    }
    Ok(span)
}

/// Suggests a unit of time for an unknown one; empty if `unit` is valid.
fn unit_hint(unit: &str) -> String {
    let known = TIME_UNITS.iter().map(|(name, ..)| *name);
    let is_valid = known.clone().any(|name| name == unit);
    if is_valid { String::new() } else { suggest::name_hint(unit, known) }
}

fn missing_unit(json: &Json, number: &str) -> Problem {
    let number = number.trim();
    let problem = format!("a time span needs a unit, found {}", json.describe());
    Problem::at(json, problem).hint(format!("write \"{number}ms\" or \"{number}s\""))
}

/// Reads a duration that may be negative, in nanoseconds.
pub fn signed_duration(json: &Json) -> Decoded<i64> {
    if let Some(magnitude) = json.as_str().and_then(|text| text.strip_prefix('-')) {
        let content = JsonContent::Text(magnitude.to_owned());
        let span = duration(&Json { id: json.id, origin: json.origin, content })?;
        return Ok(-(nanos(span) as i64));
    }
    duration(json).map(|span| nanos(span) as i64)
}

/// Reads a list of two values, the first not greater than the second.
pub fn range<T: PartialOrd + Copy>(
    decode: impl Fn(&Json) -> Decoded<T>,
) -> impl Fn(&Json) -> Decoded<(T, T)> {
    move |json| {
        let JsonContent::List(items) = &json.content else {
            let problem = Problem::expected(json, "a list of two: the minimum and the maximum");
            return Err(
                problem.hint(format!("write [{0}, {0}] for a fixed value", json.abbreviated()))
            );
        };
        let [low, high] = items.as_slice() else {
            let problem = format!("expected two values, found {}", items.len());
            return Err(Problem::at(json, problem).hint("write the minimum and the maximum"));
        };

        let low = decode(low)?;
        let high = decode(high)?;
        if high < low {
            let problem = "the first value is greater than the second";
            return Err(Problem::at(json, problem).hint("swap them"));
        }
        Ok((low, high))
    }
}

pub fn list_of<'a, T>(
    decode: impl Fn(&'a Json) -> Decoded<T>,
) -> impl Fn(&'a Json) -> Decoded<Vec<T>> {
    move |json| {
        let JsonContent::List(items) = &json.content else {
            let hint = format!("write [{}]", json.abbreviated());
            return Err(Problem::expected(json, "a list").hint(hint));
        };
        items.iter().map(&decode).collect()
    }
}

pub fn non_empty_list_of<'a, T>(
    decode: impl Fn(&'a Json) -> Decoded<T>,
) -> impl Fn(&'a Json) -> Decoded<Vec<T>> {
    let list = list_of(decode);
    move |json| {
        let items = list(json)?;
        if items.is_empty() {
            Err(Problem::at(json, "the list is empty").hint("add an entry"))
        } else {
            Ok(items)
        }
    }
}

pub fn probability(json: &Json) -> Decoded<Probability> {
    let number = json.as_number().and_then(|text| Probability::from_f64(text.parse().ok()?));
    number.ok_or_else(|| {
        let hint = match &json.content {
            JsonContent::Text(text) if text.ends_with('%') => "write one percent as 0.01",
            JsonContent::Number(number) if !number.starts_with('-') => "write one percent as 0.01",
            _ => "",
        };
        Problem::expected(json, "a probability from 0 to 1").hint(hint)
    })
}

/// Reads a size in bytes: a number, or a text with a unit.
pub fn size(json: &Json) -> Decoded<u64> {
    let size = match &json.content {
        JsonContent::Number(number) => number.parse().ok(),
        JsonContent::Text(text) => {
            let (number, unit) = split_unit(text);
            parse_with_unit(number, unit, &SIZE_UNITS)
        }
        _ => None,
    };

    size.filter(|&size| size <= BYTES_MAX).ok_or_else(|| {
        let guess = json.as_str().and_then(|text| guess_value(text, &SIZE_UNITS));
        let hint = guess.map(|size| format!("write {}", size_value(size)));
        Problem::expected(json, "a size in bytes, such as 4096 or \"4KiB\"")
            .hint(hint.unwrap_or_default())
    })
}

/// Writes a duration in the largest unit that needs no decimals.
#[must_use]
pub fn duration_text(span: Duration) -> String {
    const HOUR: u128 = 3_600_000_000_000;

    let nanos = span.as_nanos();
    if nanos > 0 && nanos.is_multiple_of(HOUR) {
        return format!("{}h", nanos / HOUR);
    }

    for (unit, size) in [("s", 1_000_000_000), ("ms", 1_000_000), ("us", 1_000)] {
        if nanos.is_multiple_of(size) {
            return format!("{}{unit}", nanos / size);
        }
    }
    format!("{nanos}ns")
}

/// Writes a time as the duration since the beginning of the run.
pub fn time_text(at: Instant) -> String {
    duration_text(at.since(Instant::ZERO))
}

pub fn signed_duration_text(nanos: i64) -> String {
    let sign = if nanos < 0 { "-" } else { "" };
    format!("{sign}{}", duration_text(Duration::from_nanos(nanos.unsigned_abs())))
}

/// Writes a size in the largest binary unit that needs no decimals.
pub fn size_value(size: u64) -> Value {
    for (unit, bytes) in [("GiB", 1_u64 << 30), ("MiB", 1 << 20), ("KiB", 1 << 10)] {
        if size > 0 && size.is_multiple_of(bytes) {
            return json!(format!("{}{unit}", size / bytes));
        }
    }
    json!(size)
}

/// Writes a probability with the fewest decimals that identify it.
pub fn probability_value(probability: Probability) -> Value {
    let value = probability.as_f64();
    let short = (0..=12).find_map(|decimals| {
        // from_f64 rounds down, so both the nearest decimal and the next one above are tried.
        let scale = 10_f64.powi(decimals);
        [(value * scale).round() / scale, (value * scale).ceil() / scale]
            .into_iter()
            .find(|&short| Probability::from_f64(short) == Some(probability))
    });

    let short = short.unwrap_or(value);
    if short.fract() == 0.0 { json!(short as u64) } else { json!(short) }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::json::IdAllocator;

    fn parse(text: &str) -> Json {
        Json::parse(text, &mut IdAllocator::default()).expect("it is JSON")
    }

    #[test]
    fn durations_are_read_exactly() {
        for (text, nanos) in [
            ("\"150ms\"", 150_000_000),
            ("\"2.5s\"", 2_500_000_000),
            ("\"1m\"", 60_000_000_000),
            ("\"0.000000001s\"", 1),
            ("\"1.5 us\"", 1_500),
            ("\"0s\"", 0),
        ] {
            assert_eq!(duration(&parse(text)), Ok(Duration::from_nanos(nanos)), "{text}");
        }
        for text in
            ["\"0.5ns\"", "\"1\"", "1", "\"ms\"", "\".5s\"", "\"1e3s\"", "\"1 s s\"", "null"]
        {
            assert!(duration(&parse(text)).is_err(), "{text}");
        }
        assert_eq!(signed_duration(&parse("\"-5s\"")), Ok(-5_000_000_000));
        assert!(signed_duration(&parse("\"--5s\"")).is_err());
    }

    #[test]
    fn sizes_have_binary_and_decimal_units() {
        assert_eq!(size(&parse("\"4KiB\"")), Ok(4_096));
        assert_eq!(size(&parse("\"1.5kB\"")), Ok(1_500));
        assert_eq!(size(&parse("4096")), Ok(4_096));
        assert!(size(&parse("-1")).is_err());
        assert!(size(&parse("\"0.5B\"")).is_err());
    }

    #[test]
    fn probabilities_are_written_as_they_were_read() {
        for text in ["0", "1", "0.001", "0.5", "0.3333", "0.00012"] {
            let read = probability(&parse(text)).expect("it is a probability");
            assert_eq!(probability_value(read).to_string(), text);
        }
        assert!(probability(&parse("1.1")).is_err());
        assert!(probability(&parse("-0.1")).is_err());
    }
}
