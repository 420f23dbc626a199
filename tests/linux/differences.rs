//! The list of known differences, and the verdict of a suite.

use std::collections::BTreeMap;
use std::fs;
use std::io::{Write, stderr};

use crate::lab::sources;

/// The variable that names the only probe or test to run. Both outputs are then printed.
const ONLY: &str = "ELARA_ONLY";

const COMMAND: &str = "cargo test --profile quick --test linux";

/// One probe or test, on Linux and under elara.
pub struct Comparison {
    /// Its name in `differences.txt`.
    pub name: String,
    pub is_same: bool,
    pub native: Vec<String>,
    pub simulated: Vec<String>,
}

/// Those of these probes or tests that are to run.
pub fn selected<'a>(names: impl Iterator<Item = &'a str>) -> Vec<&'a str> {
    let Some(only) = std::env::var_os(ONLY) else { return names.collect() };
    let names: Vec<&str> = names.filter(|name| only == *name).collect();
    assert!(!names.is_empty(), "{ONLY} names nothing in this suite");
    names
}

/// Prints a line even if the test passes: `cargo test` hides only what the macros print.
pub fn announce(line: &str) {
    stderr().write_all(format!("{line}\n").as_bytes()).expect("standard error is open");
}

/// Prints the score, and fails unless the differences are exactly the listed ones. `suite` is the
/// module of the test, and its section in the list. `names` has all that the section may list, even
/// those that were not compared on this machine.
pub fn assert_differences_are_listed(suite: &str, names: &[&str], comparisons: &[Comparison]) {
    let text = fs::read_to_string(sources().join("differences.txt")).expect("the list");
    let listed = section(&text, suite);

    let unknown = listed.keys().filter(|name| !names.contains(name));
    let mut problems: Vec<String> = unknown
        .map(|name| format!("{name} is not in the suite: remove it from the list"))
        .collect();

    // A probe counts once, however many ways it runs in.
    let mut score: BTreeMap<&str, bool> = BTreeMap::new();
    for Comparison { name, is_same, native, simulated } in comparisons {
        let subject = name.split('/').next().unwrap_or(name);
        let entry = listed.get(&**name);
        *score.entry(subject).or_insert(true) &= *is_same && entry != Some(&Entry::Varies);

        let outputs = format!(
            "  on Linux:\n    {}\n  under elara:\n    {}\n  repeat: {ONLY}={subject} {COMMAND} \
             {suite}::",
            native.join("\n    "),
            simulated.join("\n    "),
        );
        match (is_same, entry) {
            (false, None) => problems.push(format!("{name} differs, and is not listed\n{outputs}")),
            (true, Some(Entry::Differs)) => {
                problems
                    .push(format!("{name} is now as on Linux: remove it from the list\n{outputs}"));
            }
            _ if std::env::var_os(ONLY).is_some() => announce(&format!("{name}\n{outputs}")),
            _ => {}
        }
    }

    let same = score.values().filter(|is_same| **is_same).count();
    announce(&format!("{suite}: {same} of {} as on Linux", score.len()));
    assert!(
        problems.is_empty(),
        "tests/linux/differences.txt is wrong:\n\n{}",
        problems.join("\n\n")
    );
}

/// The kind of a listed difference.
#[derive(PartialEq)]
enum Entry {
    Differs,
    /// elara's behaviour depends on the real machine or its timing, so one good run proves nothing.
    Varies,
}

/// The names in one section of the list. Each is indented, below its reason.
fn section<'a>(text: &'a str, suite: &str) -> BTreeMap<&'a str, Entry> {
    let heading = format!("[{suite}]");
    let lines = text.lines().skip_while(|line| *line != heading).skip(1);

    let mut entries = BTreeMap::new();
    let mut has_reason = false;
    for line in lines.take_while(|line| !line.starts_with('[')) {
        let Some(line) = line.strip_prefix("    ") else {
            has_reason = !line.is_empty();
            continue;
        };

        let (name, entry) = match line.strip_suffix(" (varies)") {
            Some(name) => (name, Entry::Varies),
            None => (line, Entry::Differs),
        };
        assert!(has_reason, "differences.txt gives no reason for {name}");
        assert!(entries.insert(name, entry).is_none(), "differences.txt lists {name} twice");
    }
    entries
}
