//! The key `date`: the wall clock at the start of a run.

use std::time::{Duration, UNIX_EPOCH};

use serde_json::json;

use crate::codec::Codec;
use crate::error::Problem;
use crate::schema;

/// The time for a date that has none. It is late, so that the certificates of that day are valid.
const TIME_OF_DAY: &str = "T23:55:00Z";

/// The wall clock at the start of a run, as the time since the Unix epoch.
pub(super) const DATE: Codec<Duration> = Codec::new(
    schema::text,
    |json, _| {
        json.as_str().and_then(parse_date).ok_or_else(|| {
            Problem::expected(json, "a date from 1980 to 2199")
                .hint("write \"2030-01-31\", or \"2030-01-31T12:00:00Z\"")
        })
    },
    |date, _| {
        let text = humantime::format_rfc3339(UNIX_EPOCH + *date).to_string();
        json!(text.trim_end_matches(TIME_OF_DAY))
    },
);

fn parse_date(text: &str) -> Option<Duration> {
    // A clock has 63 bits of nanoseconds, and faults move it in both directions.
    if !text.is_ascii() || !("1980".."2200").contains(&text) {
        return None;
    }

    let with_time = if text.contains('T') { text.into() } else { format!("{text}{TIME_OF_DAY}") };
    humantime::parse_rfc3339(&with_time).ok()?.duration_since(UNIX_EPOCH).ok()
}
