//! Gives all spellings of a decimal number one value: `1`, `1.0` and `10e-1` are equal.
//!
//! It works on the digits, because floating point would make 2^64 and 2^64 + 1 equal too.

use elara_base::history::Value;

/// A number that needs more zeros than this is written with an exponent.
const ZEROS_MAX: i64 = 40;

/// The value of a decimal number: an integer if it is whole and fits into 64 bits, or else a text
/// without needless zeros. `None` if the token is not a number.
pub(super) fn number_value(token: &str) -> Option<Value> {
    if let Ok(number) = token.parse() {
        return Some(Value::Int(number));
    }

    let unsigned = token.strip_prefix(['-', '+']).unwrap_or(token);
    let (mantissa, exponent) = unsigned.split_once(['e', 'E']).unwrap_or((unsigned, "0"));
    let (whole, fraction) = mantissa.split_once('.').unwrap_or((mantissa, ""));
    let digits = [whole, fraction].concat();
    if whole.is_empty() || !digits.bytes().all(|byte| byte.is_ascii_digit()) {
        return None;
    }

    // The number is `significant` times 10 to the power of `exponent`.
    let padded = digits.trim_start_matches('0');
    let significant = padded.trim_end_matches('0');
    let trailing_zeros = (padded.len() - significant.len()) as i64;
    let exponent =
        i64::from(exponent.parse::<i32>().ok()?) - fraction.len() as i64 + trailing_zeros;
    if significant.is_empty() {
        return Some(Value::Int(0));
    }

    let sign = if token.starts_with('-') { "-" } else { "" };
    let zeros = |count: i64| "0".repeat(count as usize);
    let point = significant.len() as i64 + exponent;
    let text = if exponent > ZEROS_MAX || point < -ZEROS_MAX {
        format!("{sign}{significant}e{exponent}")
    } else if exponent >= 0 {
        format!("{sign}{significant}{}", zeros(exponent))
    } else if point > 0 {
        let (whole, fraction) = significant.split_at(point as usize);
        format!("{sign}{whole}.{fraction}")
    } else {
        format!("{sign}0.{}{significant}", zeros(-point))
    };
    Some(text.parse().map_or_else(|_| Value::Text(text.into()), Value::Int))
}
