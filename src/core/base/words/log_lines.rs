//! Guesses which line of a log explains a failure. The last one seldom does.
//!
//! No verdict depends on this guess, only explanations and the signature of a program's exit.

use serde_json::Value as Json;

/// How likely a line is to explain why a program has ended.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum LogSeverity {
    /// It is part of a stack trace, or only says that the server ends.
    Noise,
    /// It has no sign of a problem.
    Plain,
    /// It has a word such as `cannot`.
    Complaint,
    /// It has the level of an error, or names an exception.
    Error,
    /// It has the highest level.
    Fatal,
    /// It shows a panic or a failed assertion.
    Bug,
}

/// The substrings that show each severity. The first row with a match counts. Some words lack their
/// first letter, so that they match with and without a capital.
const SEVERITY_MARKERS: [(LogSeverity, &[&str]); 5] = [
    (
        LogSeverity::Noise,
        &[
            "Exiting JVM",
            "shutting down",
            "is shut down",
            "aborting startup",
            "is starting up",
            "Traceback (",
        ],
    ),
    // These errors only pass on an earlier one: a part of the server has not started.
    (
        LogSeverity::Complaint,
        &[
            "initialization aborted",
            "init function returned",
            "registration as a",
            "unsupported storage engine",
        ],
    ),
    (LogSeverity::Fatal, &["FATAL", "Fatal", "fatal", "[FTL]", "CRITICAL", " C | ", r#""s":"F""#]),
    (
        LogSeverity::Error,
        &["ERROR", "Error", "\"error\"", "error:", "[ERR]", "Exception", " E | ", r#""s":"E""#],
    ),
    (
        LogSeverity::Complaint,
        &[
            "error",
            "annot",
            "an't",
            "ould not",
            "nable to",
            "ailed",
            "orrupt",
            "nvalid",
            "Bad ",
            "nexpected",
            "on-primary",
            "o quorum",
        ],
    ),
];

/// A message that has no other words than these gives no reason.
const GENERIC_WORDS: [&str; 9] =
    ["abort", "aborted", "aborting", "exiting", "stopping", "terminating", "error", "fatal", "now"];

/// The number of bytes at the start of a line in which its time is looked for.
const PREFIX_MAX: usize = 60;

/// Guesses from its words how likely a line of a server's log is to explain a failure. The result
/// is never [`LogSeverity::Bug`].
#[must_use]
pub fn severity(line: &str) -> LogSeverity {
    // Stack traces are indented, but so are the whole logs of some servers.
    let has_level =
        ["[", "ERROR", "FATAL"].iter().any(|level| line.trim_start().starts_with(level));
    let is_continuation =
        line.starts_with(char::is_whitespace) && !has_level && time_position(line).is_none();
    if is_continuation || !line.contains(char::is_alphabetic) {
        return LogSeverity::Noise;
    }

    let row = SEVERITY_MARKERS
        .iter()
        .find(|(_, markers)| markers.iter().any(|marker| line.contains(marker)));
    let severity = row.map_or(LogSeverity::Plain, |(severity, _)| *severity);
    // A line such as "Fatal error, exiting" looks severe, but explains nothing.
    if severity > LogSeverity::Plain && gives_no_reason(line) {
        LogSeverity::Noise
    } else {
        severity
    }
}

/// Whether the message of a line has only [`GENERIC_WORDS`], such as "Fatal error, exiting".
fn gives_no_reason(line: &str) -> bool {
    let message = message(line).to_lowercase();
    message
        .split(|letter: char| !letter.is_alphabetic())
        .all(|word| word.is_empty() || GENERIC_WORDS.contains(&word))
}

/// The message of a log line: the text after its timestamp and similar prefixes. For a line in
/// JSON, it is the fields with the message and the error.
#[must_use]
pub fn message(line: &str) -> String {
    let json: Json = serde_json::from_str(line).unwrap_or_default();
    let fields = ["msg", "message", "error"].into_iter().filter_map(|name| json[name].as_str());
    let fields: Vec<&str> = fields.collect();
    if !fields.is_empty() {
        return fields.join(": ");
    }

    let Some(time) = time_position(line) else { return line.trim().to_owned() };
    let (_, mut rest) = first_word(&line[time..]);
    while !rest.is_empty() {
        // Skip the time zone, the end of a bracketed prefix, and words without letters, such as a
        // process id. But a number before a lowercase word begins the message: "3 peers are down".
        let (word, after) = first_word(rest);
        let is_count = word.parse::<u64>().is_ok() && after.starts_with(char::is_lowercase);
        let is_prefix = word == "UTC" || (word.ends_with(']') && !word.contains('['));
        if is_count || (!is_prefix && word.contains(char::is_alphabetic)) {
            return rest.trim_end().to_owned();
        }
        rest = after;
    }
    line.trim().to_owned()
}

/// The first word of a text, and the text from its second word on.
fn first_word(text: &str) -> (&str, &str) {
    let (word, rest) = text.split_once(char::is_whitespace).unwrap_or((text, ""));
    (word, rest.trim_start())
}

/// The offset of the first time of day, such as `12:34:56`, near the start of a line.
fn time_position(line: &str) -> Option<usize> {
    // Each `0` of the template stands for any digit.
    let fits = |(byte, expected): (&u8, &u8)| {
        byte == expected || (*expected == b'0' && byte.is_ascii_digit())
    };
    let is_time = |bytes: &[u8]| bytes.iter().zip(b"00:00:00").all(fits);
    line.as_bytes().windows(8).take(PREFIX_MAX).position(is_time)
}

/// A word of hexadecimal digits is taken for an id from this length on, even if all of them are
/// letters.
const ID_LENGTH_MIN: usize = 8;

/// Replaces numbers, ids, addresses and the names of nodes by `#`, so that one error has the same
/// text in all runs. A list becomes one `#`, because its length varies too: `lost peers 3, 4`
/// becomes `lost peers #`.
#[must_use]
pub fn masked(text: &str, nodes: &[String]) -> String {
    let is_in_word = |letter: char| letter.is_alphanumeric() || letter == '-';
    let varies = |word: &str| {
        let is_id =
            word.len() >= ID_LENGTH_MIN && word.chars().all(|digit| digit.is_ascii_hexdigit());
        is_id || word.contains(char::is_numeric) || nodes.iter().any(|node| node == word)
    };

    let mut result = String::new();
    // The end of the last `#`, unless a word that stays has followed it.
    let mut mask_end = None;
    for part in text.split_inclusive(|letter| !is_in_word(letter)) {
        let word = part.trim_end_matches(|letter| !is_in_word(letter));
        if varies(word) {
            match mask_end {
                // The previous word was masked too: drop the separator, and keep that one `#`.
                Some(end) => result.truncate(end),
                None => result.push('#'),
            }
            mask_end = Some(result.len());
        } else if !word.is_empty() {
            result += word;
            mask_end = None;
        }
        result += &part[word.len()..];
    }
    result
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn message_strips_the_timestamp_and_other_prefixes() {
        for (line, expected) in [
            ("7:M 01 Jan 2026 00:00:01.000 # Bad file format", "Bad file format"),
            ("2026-01-01 00:00:01.000 UTC [7] FATAL:  no file", "FATAL:  no file"),
            ("00:00:01 3 of 5 disks  failed", "3 of 5 disks  failed"),
            (
                r#"{"level":"fatal","ts":1,"msg":"cannot open WAL","error":"EOF"}"#,
                "cannot open WAL: EOF",
            ),
            ("no lease since 00:00:01", "no lease since 00:00:01"),
            ("KeyError: 7", "KeyError: 7"),
            ("[00:00:01,192: ERROR/Main] no broker", "no broker"),
        ] {
            assert_eq!(message(line), expected);
        }
    }

    #[test]
    fn an_error_is_more_severe_than_the_lines_that_follow_it() {
        let lines = [
            "FATAL:  no file",
            "ERROR no peer",
            "Bad file format",
            "Bye",
            "ERROR Exiting JVM with code 1",
        ];
        assert!(lines.map(severity).is_sorted_by(|one, next| one > next));
    }

    #[test]
    fn an_error_with_a_reason_is_more_severe_than_its_consequences() {
        let lines = [
            "InnoDB: Missing FILE_CHECKPOINT",
            "Unknown/unsupported storage engine: InnoDB",
            "Aborting",
        ];
        let severities =
            lines.map(|line| severity(&format!("2026-01-01 00:00:01 0 [ERROR] {line}")));
        assert_eq!(severities, [LogSeverity::Error, LogSeverity::Complaint, LogSeverity::Noise]);
    }
}
