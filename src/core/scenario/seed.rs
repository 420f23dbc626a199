//! Seeds: numbers, or git commits, so that each commit can be tested with its own seed.

use serde_json::{Value, json};

use crate::codec::Codec;
use crate::error::{Decoded, Problem};
use crate::json::{Json, JsonContent};
use crate::schema;

/// Describes valid seeds, for messages.
pub const EXPECTED: &str = "a seed: a whole number below 2^64, or a git commit hash";

/// Reads a seed: a decimal number, or a git commit hash (7 to 64 hexadecimal digits), whose first
/// 16 digits count. Up to 20 decimal digits are always a number.
#[must_use]
pub fn parse(text: &str) -> Option<u64> {
    let is_decimal = text.bytes().all(|byte| byte.is_ascii_digit());
    if is_decimal && text.len() <= 20 {
        return text.parse().ok();
    }

    let is_hexadecimal = text.bytes().all(|byte| byte.is_ascii_hexdigit());
    if !is_hexadecimal || !(7..=64).contains(&text.len()) {
        return None;
    }
    u64::from_str_radix(&text[..text.len().min(16)], 16).ok()
}

const PATTERN: &str = r"^([0-9]{1,20}|[0-9a-fA-F]{7,64})$";

pub(super) const SEED: Codec<u64> = Codec::new(schema, |json, _| read(json), |seed, _| json!(seed));

fn schema() -> Value {
    schema::any_of([
        schema::number("integer", 0, u64::MAX),
        json!({ "type": "string", "pattern": PATTERN }),
    ])
}

fn read(json: &Json) -> Decoded<u64> {
    let seed = match &json.content {
        // Without quotes, `12345e10` is a number and not a commit.
        JsonContent::Number(text) => text.parse().ok(),
        JsonContent::Text(text) => parse(text),
        _ => None,
    };
    seed.ok_or_else(|| Problem::expected(json, EXPECTED))
}

#[cfg(test)]
mod tests {
    use super::parse;

    #[test]
    fn a_seed_is_a_number_or_a_commit() {
        assert_eq!(parse("42"), Some(42));
        assert_eq!(parse("18446744073709551615"), Some(u64::MAX));
        assert_eq!(parse("1234567"), Some(1_234_567));
        assert_eq!(parse("9d07025"), Some(0x9d0_7025));
        let hash = "9d07025f3a16a1b2c3d4e5f60718293a4b5c6d7e";
        assert_eq!(parse(hash), Some(0x9d07_025f_3a16_a1b2));
        for bad in ["", "-1", "1.5", "abc", "xyz12345", "18446744073709551616"] {
            assert_eq!(parse(bad), None, "{bad}");
        }
    }
}
