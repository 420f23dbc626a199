//! The lines with which runtimes, libraries and well-known servers report a bug of their own.
//!
//! A false alarm is as bad as a missed bug. So each pattern is a fixed text that only a panic, a
//! failed assertion or a crash prints. Words such as `ERROR` and `FATAL` are not here: correct
//! servers log them under faults.

use std::sync::LazyLock;

use regex_lite::Regex;

/// Pairs of a plain text and a pattern. Every match contains the text, which is far quicker to look
/// for.
const SIGNS: &[(&str, &str)] = &[
    // Go
    ("panic: ", r"^panic: "),
    ("fatal error: ", r"^fatal error: "),
    ("panic serving", r"http2?: panic serving "),
    ("DATA RACE", r"^WARNING: DATA RACE"),
    // Rust
    (RUST_PANIC, r"^thread '.*' (?:\(\d+\) )?(panicked at )"),
    // C and C++: glibc, musl, libstdc++, glog and Abseil
    ("Assertion", r"[^ ]+:\d+: .*Assertion [`'].*' failed"),
    ("Assertion failed", r"^Assertion failed: "),
    ("terminate called", r"^terminate called (?:after throwing|without an active)"),
    ("Check failed", r"[^ ]+:\d+\] Check failed: "),
    (
        "(): ",
        r"^(?:free|malloc|realloc|munmap_chunk)\(\): (?:invalid|double free|corrupted|unaligned)",
    ),
    ("corrupt", r"^(?:double free or corruption|corrupted size vs|corrupted double-linked list)"),
    ("detected ***", r"^\*\*\* (?:stack smashing|buffer overflow) detected \*\*\*"),
    // Sanitizers
    ("Sanitizer: ", r"(?:ERROR|WARNING): (?:Address|Thread|Memory)Sanitizer: "),
    ("runtime error: ", r"^[^ ]+:\d+:\d+: runtime error: "),
    // Java and Python
    (
        "AssertionError",
        r#"^(?:Exception in thread ".*" |Caused by: )?((?:java\.lang\.)?AssertionError)(?::|$)"#,
    ),
    ("Java Runtime", r"^# (A fatal error has been detected by the Java Runtime)"),
    // Redis and Valkey
    ("is not true", r"# ==> ([^ ]+:\d+ '.*' is not true)"),
    ("Guru Meditation", r"# (Guru Meditation: )"),
    ("crashed by signal", r"# (\w+ [\d.]+ crashed by signal)"),
    // PostgreSQL
    ("PANIC:  ", r"\bPANIC:  "),
    ("TRAP: ", r"^TRAP: (?:failed Assert|FailedAssertion)"),
    (
        "terminated by signal",
        r"LOG:  ([a-z ]+ \(PID \d+\) was terminated by signal (?:4|6|7|8|11):)",
    ),
    // MySQL and MariaDB
    ("Assertion failure", r"InnoDB\]?:? (Assertion failure)"),
    ("got signal", r"(?:mysqld|mariadbd) got signal (?:4|6|7|8|11) "),
];

const RUST_PANIC: &str = "panicked at ";

static PATTERNS: LazyLock<Vec<Regex>> = LazyLock::new(|| {
    SIGNS
        .iter()
        .map(|(_, pattern)| Regex::new(pattern).expect("the tests compile each pattern"))
        .collect()
});

/// The part of a line that shows a bug, if it does. It begins at the pattern's capture group, or
/// else at the match. `next` is the following line.
pub(crate) fn find(line: &str, next: Option<&str>) -> Option<String> {
    let mut candidates = SIGNS.iter().enumerate().filter(|(_, (text, _))| line.contains(text));
    let found = candidates.find_map(|(index, _)| PATTERNS[index].captures(line))?;
    let text = line[found.get(1).or(found.get(0))?.start()..].trim_end();

    // Rust prints the message of a panic in the line after its place.
    Some(match next {
        Some(message) if place(text).is_some() && text.ends_with(':') => {
            format!("{text} {message}")
        }
        _ => text.to_owned(),
    })
}

/// The part `panicked at FILE:LINE:COLUMN` of a Rust panic; `None` for any other text. It tells
/// bugs apart better than the message, which has the values of one run.
pub(crate) fn place(text: &str) -> Option<&str> {
    let place = text.split(": ").next()?.trim_end_matches(':');
    text.starts_with(RUST_PANIC).then_some(place)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn each_pattern_finds_its_line_without_the_prefix() {
        let lines = [
            ("", "panic: runtime error: index out of range [3] with length 3"),
            ("", "fatal error: concurrent map writes"),
            ("2026/01/01 00:00:01 ", "http: panic serving 10.0.0.4:4711: boom"),
            ("", "WARNING: DATA RACE"),
            ("thread 'main' (7) ", "panicked at src/a.rs:7:5:"),
            ("store: ", "a.c:7: main: Assertion `n > 0' failed."),
            ("", "Assertion failed: n > 0 (a.c: main: 7)"),
            ("", "terminate called after throwing an instance of 'std::out_of_range'"),
            ("F0101 00:00:01.000000 7 ", "a.cc:7] Check failed: n > 0"),
            ("", "free(): double free detected in tcache 2"),
            ("", "double free or corruption (out)"),
            ("", "*** stack smashing detected ***: terminated"),
            ("==7==", "ERROR: AddressSanitizer: heap-use-after-free on address 0x60"),
            ("", "a.c:7:5: runtime error: signed integer overflow"),
            ("Exception in thread \"main\" ", "java.lang.AssertionError: boom"),
            ("# ", "A fatal error has been detected by the Java Runtime Environment:"),
            ("7:M 01 Jan 2026 00:00:01.000 # ==> ", "db.c:7 'n > 0' is not true"),
            ("7:M 01 Jan 2026 00:00:01.000 # ", "Guru Meditation: boom #db.c:7"),
            ("7:M 01 Jan 2026 00:00:01.000 # ", "Redis 7.0.15 crashed by signal: 11, si_code: 1"),
            (
                "2026-01-01 00:00:01.000 UTC [7] ",
                "PANIC:  could not locate a valid checkpoint record",
            ),
            ("", "TRAP: failed Assert(\"n > 0\"), File: \"a.c\", Line: 7"),
            (
                "[7] LOG:  ",
                "server process (PID 9) was terminated by signal 11: Segmentation fault",
            ),
            ("[ERROR] [InnoDB] ", "Assertion failure: a.cc:7"),
            ("[ERROR] ", "mysqld got signal 11 ;"),
        ];

        assert_eq!(lines.len(), SIGNS.len());
        for ((prefix, text), pattern) in lines.iter().zip(&*PATTERNS) {
            let line = format!("{prefix}{text}");
            assert!(pattern.is_match(&line), "{line}");
            assert_eq!(find(&line, None).as_deref(), Some(*text));
        }
    }

    #[test]
    fn the_errors_of_correct_servers_are_not_bugs() {
        for line in [
            "2026-01-01 00:00:01.000 UTC [7] FATAL:  the database system is starting up",
            "[7] LOG:  server process (PID 9) was terminated by signal 9: Killed",
            "raft2026/01/01 00:00:01 INFO: on panic: restart",
            "config: log-level=panic: fatal error: none",
            "7:M 01 Jan 2026 00:00:01.000 # Error condition on socket for SYNC: Connection refused",
            "java.io.IOException: Connection reset by peer",
            "\tat java.lang.AssertionError.<init>(AssertionError.java:7)",
        ] {
            assert_eq!(find(line, None), None, "{line}");
        }
    }

    #[test]
    fn a_panic_in_rust_has_its_message_and_is_known_by_its_place() {
        let text = find("thread 'a' panicked at a.rs:7:5:", Some("no key: 3")).unwrap();
        assert_eq!(text, "panicked at a.rs:7:5: no key: 3");
        assert_eq!(place(&text), Some("panicked at a.rs:7:5"));
    }
}
