//! Failed seeds, one per line in a file beside the scenario. Sweeps run them first.
//!
//! Commit the file, like a regression test: if a fixed bug returns, the next sweep finds it within
//! seconds. The file is sorted, and a seed that no longer fails stays until you remove it.

use std::collections::BTreeSet;

use elara_base::system::inputs::Fingerprint;
use serde::{Deserialize, Serialize};

use elara_explore::failure::Failure;

/// A seed that has failed.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields, expecting = "an object")]
pub struct Remembered {
    /// The seed.
    pub seed: u64,
    /// The checker that found the violation.
    pub checker: String,
    /// A note for people; a sweep writes none.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub message: Option<String>,
    /// The version of elara that found it.
    pub elara: String,
    /// The packages with which it has failed. Of the new seeds of one sweep, only the first has it.
    #[serde(default, skip_serializing_if = "Fingerprint::is_empty")]
    pub fingerprint: Fingerprint,
}

impl Remembered {
    fn new(failure: &Failure) -> Self {
        Self {
            seed: failure.seed,
            checker: failure.checker.clone(),
            message: None,
            elara: env!("CARGO_PKG_VERSION").to_owned(),
            fingerprint: Fingerprint::default(),
        }
    }
}

/// Reads the entries of a file. Any white space may separate them or be inside them, as after `jq`.
///
/// # Errors
/// The number of the first invalid line, from 1, and its problem.
pub fn parse(text: &str) -> Result<Vec<Remembered>, (usize, String)> {
    // serde would read the items of a list as the fields of one entry.
    if text.trim_start().starts_with('[') {
        return Err((1, "the file has one object in each line, and no list".into()));
    }

    let entries = serde_json::Deserializer::from_str(text).into_iter::<Remembered>();
    entries.collect::<Result<_, _>>().map_err(|error| {
        let line = text.lines().nth(error.line().saturating_sub(1)).unwrap_or_default();
        (error.line(), describe(&error, line.trim()))
    })
}

/// The problem of a line, without its position.
fn describe(error: &serde_json::Error, line: &str) -> String {
    let starts = |prefixes: &[&str]| prefixes.iter().any(|prefix| line.starts_with(prefix));
    if starts(&["<<<<<<<", "|||||||", "=======", ">>>>>>>"]) {
        return "this marks a conflict of a merge, after which the seeds of both sides can stay"
            .into();
    }
    if starts(&["#", "//"]) {
        return "JSON has no comments, but a seed may have a `message`".into();
    }

    let full = error.to_string();
    let problem = full.split(" at line ").next().unwrap_or(&full);
    if error.is_data() {
        problem.replace("expected u64", "expected a whole number below 2^64")
    } else {
        format!("not JSON: {problem}")
    }
}

/// Writes the lines of a file.
#[must_use]
pub fn render(remembered: &[Remembered]) -> String {
    let line = |entry| serde_json::to_string(entry).expect("it is plain data") + "\n";
    remembered.iter().map(line).collect()
}

/// Adds the failures of a sweep to the known entries, sorted by seed. A known seed keeps its line.
#[must_use]
pub fn with_failures(
    entries: &[Remembered],
    failures: &[Failure],
    fingerprint: &Fingerprint,
) -> Vec<Remembered> {
    let mut all = entries.to_vec();
    let known: BTreeSet<u64> = entries.iter().map(|entry| entry.seed).collect();
    let is_new = |failure: &&Failure| !known.contains(&failure.seed);
    all.extend(failures.iter().filter(is_new).map(Remembered::new));
    if let Some(first_new) = all.get_mut(entries.len()) {
        first_new.fingerprint = fingerprint.clone();
    }

    all.sort_by_key(|entry| entry.seed);
    all.dedup_by_key(|entry| entry.seed);
    all
}

#[cfg(test)]
mod tests {
    use super::*;

    fn failure(seed: u64, checker: &str) -> Failure {
        Failure { seed, checker: checker.into(), ..Failure::default() }
    }

    #[test]
    fn written_entries_can_be_read_and_known_seeds_keep_their_line() {
        let first = with_failures(
            &[],
            &[failure(9, "first"), failure(4, "other")],
            &Fingerprint::default(),
        );
        let again = with_failures(
            &first,
            &[failure(9, "second"), failure(10, "new")],
            &Fingerprint::default(),
        );

        let seeds: Vec<u64> = again.iter().map(|entry| entry.seed).collect();
        assert_eq!(seeds, [4, 9, 10]);
        assert_eq!(again[1].checker, "first");
        assert_eq!(parse(&render(&again)), Ok(again));
    }

    #[test]
    fn an_invalid_line_is_reported_with_its_number() {
        let good = r#"{"seed": 4, "checker": "durability", "elara": "0.1.0"}"#;
        assert_eq!(parse(&format!("\n{good}\n")).map(|all| all.len()), Ok(1));
        let (line, message) = parse(&format!("{good}\n{{\"sed\": 4}}\n")).expect_err("it is wrong");
        assert_eq!(line, 2);
        assert!(message.starts_with("unknown field `sed`"), "{message}");
    }

    #[test]
    fn entries_may_be_separated_and_indented_in_any_way() {
        let entry = |seed| format!(r#"{{"seed": {seed}, "checker": "a", "elara": "0.1.0"}}"#);
        let indented = entry(9).replace(", ", ",\n  ");
        for separator in ["\n", "\r\n", "\r", "\n\n \t", ""] {
            let entries = parse(&format!("{}{separator}{indented}", entry(4))).unwrap();
            assert_eq!(entries.iter().map(|entry| entry.seed).collect::<Vec<_>>(), [4, 9]);
        }
    }

    #[test]
    fn an_error_names_its_cause() {
        let good = r#"{"seed": 4, "checker": "durability", "elara": "0.1.0"}"#;
        for (line, cause) in [
            ("<<<<<<< HEAD", "conflict of a merge"),
            ("# flaky", "no comments"),
            ("7", "integer `7`, expected an object"),
            (&good.replace('4', "4.5"), "`4.5`, expected a whole number"),
            (&good.replace('"', "'"), "not JSON"),
        ] {
            let (number, problem) = parse(&format!("{good}\n{line}\n{good}\n")).unwrap_err();
            assert!(number == 2 && problem.contains(cause), "{line}: {number}: {problem}");
        }
        assert!(parse(&format!("[\n{good}\n]")).unwrap_err().1.contains("no list"));
    }
}
