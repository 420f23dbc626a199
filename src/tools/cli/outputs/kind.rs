//! Recognises the files that elara writes by their content, so that an output replaces only an
//! earlier output of its own kind.

use std::fs::File;
use std::io::{self, Read};
use std::path::Path;

use elara_report::pcap;
use elara_scenario::SIZE_MAX;
use serde_json::Value;

use crate::shrink::CHECKPOINT_ABOUT;

/// The beginning of a file that shows its kind, unless it is a scenario.
const HEAD_BYTES: u64 = 64 << 10;

/// Keys that people seldom write, and elara always does unless the scenario is a recorded failure.
const DEFAULT_KEYS: [&str; 6] = ["about", "budget", "checks", "coverage", "expect", "ablations"];

/// The content type of an output file.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Kind {
    Page,
    PageData,
    Results,
    Table,
    Picture,
    Trace,
    History,
    Log,
    /// The file of `shrink`.
    Record,
    /// The file of `--drawn`.
    Scenario,
}

impl Kind {
    /// Completes "the file is not ...".
    pub const fn noun(self) -> &'static str {
        match self {
            Self::Page => "a page that elara wrote",
            Self::PageData => "the data of a page that elara wrote",
            Self::Results => "the result of a sweep or a crash test",
            Self::Table => "a table of metrics that elara wrote",
            Self::Picture => "a picture that elara drew",
            Self::Trace => "a trace that elara wrote",
            Self::History => "a history that elara wrote",
            Self::Log => "a log that elara wrote",
            Self::Record => "a recorded failure",
            Self::Scenario => "a scenario that elara wrote",
        }
    }

    /// Whether an output of this kind may replace an existing regular file. An empty file, such as
    /// one from `mktemp`, has nothing to lose.
    pub fn may_replace(self, path: &Path) -> io::Result<bool> {
        let is_scenario = matches!(self, Self::Record | Self::Scenario);
        let length = if is_scenario { SIZE_MAX } else { HEAD_BYTES };
        let mut head = Vec::new();
        File::open(path)?.take(length).read_to_end(&mut head)?;

        let is_blank = head.trim_ascii().is_empty() && (head.len() as u64) < length;
        Ok(is_blank || self.begins(&head))
    }

    /// Whether a file of this kind can begin with these bytes.
    fn begins(self, head: &[u8]) -> bool {
        let text = String::from_utf8_lossy(head);
        let compact: String = text.split_whitespace().collect();
        let starts = |prefixes: &[&str]| prefixes.iter().any(|prefix| compact.starts_with(prefix));

        match self {
            Self::Page => text.starts_with("<!DOCTYPE html>") && text.contains("elara</title>"),
            // The data of a crash test's page is its result.
            Self::PageData => {
                starts(&[r#"{"run":{"#, r#"{"compare":{"#, r#"{"sweep":["#, r#"{"check":{"#])
                    || (Self::Results.begins(head) && compact.contains(r#","points":{"tested":"#))
            }
            // In a scenario, the value of `elara` is a number.
            Self::Results => starts(&[r#"{"elara":""#, r#"[{"elara":""#]),
            Self::Table => starts(&["scenario,system,"]),
            Self::Picture => text.starts_with("<svg ") && text.contains(".ground{"),
            Self::Trace => {
                starts(&[r#"{"event":1,"at-ns":"#, r#"{"displayTimeUnit":"ns","traceEvents":"#])
                    || head.starts_with(&pcap::header())
            }
            Self::History => starts(&[r#"{"index":0,"process":"#, "{:index0,:process"]),
            Self::Log => is_log_line(&text),
            Self::Record | Self::Scenario => {
                let Ok(Value::Object(keys)) = serde_json::from_slice(head) else { return false };
                let has = |key: &str| keys.contains_key(key);
                let is_checkpoint =
                    keys.get("about").is_some_and(|about| about == CHECKPOINT_ABOUT);
                let is_drawn = self == Self::Scenario && DEFAULT_KEYS.into_iter().all(has);
                has("elara") && (has("failure") || is_checkpoint || is_drawn)
            }
        }
    }
}

/// Whether a text begins like `1.250000 n1 | ready` or `0.000000 * n1 starts`.
fn is_log_line(text: &str) -> bool {
    let mut words = text.split_whitespace();
    let has_time = words.next().is_some_and(|time| time.parse::<f64>().is_ok());
    has_time && words.take(2).any(|word| word == "*" || word == "|")
}
