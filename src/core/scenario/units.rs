//! Numbers with a unit, such as `2.5ms` or `4KiB`.
//!
//! Decimal numbers are read into integers digit by digit, so a run uses exactly the value in the
//! file, on every platform.

/// A unit's symbol, its size in nanoseconds or bytes, and its synonyms.
pub type Unit = (&'static str, u64, &'static [&'static str]);

pub const TIME_UNITS: [Unit; 8] = [
    ("ns", 1, &["nanos", "nanosecond", "nanoseconds"]),
    ("us", 1_000, &["micros", "microsecond", "microseconds"]),
    ("µs", 1_000, &[]),
    ("ms", 1_000_000, &["msec", "millis", "millisecond", "milliseconds"]),
    ("s", 1_000_000_000, &["sec", "secs", "second", "seconds"]),
    ("m", 60_000_000_000, &["mins", "minute", "minutes"]),
    ("h", 3_600_000_000_000, &["hr", "hrs", "hour", "hours"]),
    ("min", 60_000_000_000, &[]),
];

pub const SIZE_UNITS: [Unit; 7] = [
    ("B", 1, &["byte", "bytes"]),
    ("KiB", 1 << 10, &["k", "ki"]),
    ("MiB", 1 << 20, &["m", "mi"]),
    ("GiB", 1 << 30, &["g", "gi"]),
    ("kB", 1_000, &[]),
    ("MB", 1_000_000, &[]),
    ("GB", 1_000_000_000, &[]),
];

/// Splits a text such as `2.5 ms` into number and unit.
pub fn split_unit(text: &str) -> (&str, &str) {
    let text = text.trim();
    let end = text.find(|c: char| !c.is_ascii_digit() && c != '.').unwrap_or(text.len());
    (&text[..end], text[end..].trim_start())
}

/// The value in nanoseconds or bytes. `None` if the unit is unknown or the result is not whole.
pub fn parse_with_unit(number: &str, unit: &str, units: &[Unit]) -> Option<u64> {
    let (_, size, _) = units.iter().find(|(name, ..)| *name == unit)?;
    parse_decimal(number, *size)
}

/// Guesses the value of an invalid text, for a hint. Accepts a decimal comma, synonyms of units,
/// and sums such as `1m30s`.
pub fn guess_value(text: &str, units: &[Unit]) -> Option<u64> {
    let text = text.trim().to_lowercase().replace(',', ".");
    let mut rest = text.as_str();
    let mut sum = 0_u64;
    while !rest.is_empty() {
        let (number, after) = split_unit(rest);
        let end = after.find(|c: char| !c.is_alphabetic()).unwrap_or(after.len());
        let (word, next) = after.split_at(end);

        let is_unit =
            |(name, _, synonyms): &&Unit| name.to_lowercase() == word || synonyms.contains(&word);
        let (_, size, _) = units.iter().find(is_unit)?;
        sum = sum.checked_add(parse_decimal(number, *size)?)?;
        rest = next.trim_start();
    }

    (!text.is_empty()).then_some(sum)
}

/// Multiplies a decimal number by `scale`. `None` if the result is not a whole number. For example,
/// `"2.5"` with a scale of 1,000 is 2,500. It uses no floats, so the result is exact.
pub fn parse_decimal(text: &str, scale: u64) -> Option<u64> {
    // This many decimals of the largest scale still fit 128 bits.
    const DECIMALS_MAX: usize = 15;

    let (whole, fraction) = text.split_once('.').unwrap_or((text, "0"));
    let is_digits = |text: &str| !text.is_empty() && text.bytes().all(|byte| byte.is_ascii_digit());
    if !is_digits(whole) || !is_digits(fraction) {
        return None;
    }

    let fraction = fraction.trim_end_matches('0');
    if fraction.len() > DECIMALS_MAX {
        return None;
    }

    let divisor = 10_u128.pow(fraction.len() as u32);
    let numerator = if fraction.is_empty() { 0 } else { fraction.parse::<u128>().ok()? };
    let numerator = numerator * u128::from(scale);
    if !numerator.is_multiple_of(divisor) {
        return None;
    }

    let whole = u128::from(whole.parse::<u64>().ok()?) * u128::from(scale);
    u64::try_from(whole + numerator / divisor).ok()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn guess_value_accepts_synonyms_sums_and_decimal_commas() {
        for (text, nanos) in [
            ("3 seconds", 3_000_000_000),
            ("1m30s", 90_000_000_000),
            ("1 min 30 sec", 90_000_000_000),
            ("2,5S", 2_500_000_000),
        ] {
            assert_eq!(guess_value(text, &TIME_UNITS), Some(nanos), "{text}");
        }
        assert_eq!(guess_value("64kb", &SIZE_UNITS), Some(64_000));
        for text in ["", "5", "s", "1d", "soon", "1s s"] {
            assert_eq!(guess_value(text, &TIME_UNITS), None, "{text}");
        }
    }
}
