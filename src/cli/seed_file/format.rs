//! Failed seeds, one per line in a file beside the scenario. Sweeps run them first.
//!
//! Commit the file, like a regression test: if a fixed bug returns, the next sweep finds it within
//! seconds. The file is sorted, and a seed that no longer fails stays until you remove it.

use elara_base::system::inputs::Fingerprint;
use serde::{Deserialize, Serialize};

use elara_explore::failure::Failure;

/// A seed that has failed.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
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

/// Reads the lines of a file; empty lines are skipped.
///
/// # Errors
/// The number of the first invalid line, from 1, and its problem.
pub fn parse(text: &str) -> Result<Vec<Remembered>, (usize, String)> {
    let lines = text.lines().enumerate().filter(|(_, line)| !line.trim().is_empty());
    let parse_line = |(index, line): (usize, &str)| {
        serde_json::from_str(line).map_err(|error| {
            // Each line is parsed alone, so the line number of the error is useless.
            let full = error.to_string();
            let problem = full.split(" at line ").next().unwrap_or(&full).to_owned();
            (index + 1, problem)
        })
    };
    lines.map(parse_line).collect()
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
    let is_new = |failure: &&Failure| entries.iter().all(|known| known.seed != failure.seed);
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
}
