//! The rules of style that neither rustfmt nor clippy can check. They say nothing about behaviour,
//! so `.ci/run lint` runs them, and `cargo test` does not. Each message names the fix.

use std::fs;
use std::path::Path;

use elara_base::trace::{Absence, Stage, Stop};
use elara_scenario::fault::FAULTS;
use support::sources::{assert_no_problems, code_lines, is_in, product, sources};

const LINE_CHARACTERS_MAX: usize = 100;

#[test]
fn files_begin_with_a_comment_and_have_short_lines() {
    let mut problems = Vec::new();
    for (path, text) in product().into_iter().chain(sources("tests")) {
        let shown = path.display();
        if !text.starts_with("//!") {
            problems.push(format!("{shown}: opens without `//!`: say why it is as it is"));
        }
        for (number, line) in text.lines().enumerate() {
            if line.chars().count() > LINE_CHARACTERS_MAX {
                problems
                    .push(format!("{shown}:{}: over {LINE_CHARACTERS_MAX}; wrap it", number + 1));
            }
        }
    }
    assert_no_problems(&problems);
}

/// The page's modules and its style are read by people too.
#[test]
fn the_files_of_the_page_begin_with_a_comment_and_have_short_lines() {
    let folder = Path::new(env!("CARGO_MANIFEST_DIR")).join("src/tools/report/page");
    let mut problems = Vec::new();
    for entry in fs::read_dir(folder).expect("the page's folder") {
        let path = entry.expect("an entry").path();
        let text = fs::read_to_string(&path).expect("a text");
        let shown = path.display();
        if !["// ", "//! ", "/* ", "<!DOCTYPE"].iter().any(|begin| text.starts_with(begin)) {
            problems.push(format!("{shown}: opens without a comment: say why it is as it is"));
        }

        let is_too_long = |line: &str| line.chars().count() > LINE_CHARACTERS_MAX;
        if let Some(index) = text.lines().position(is_too_long) {
            problems.push(format!("{shown}:{}: over {LINE_CHARACTERS_MAX}; wrap it", index + 1));
        }
    }
    assert_no_problems(&problems);
}

#[test]
fn no_unfinished_code_remains() {
    // Written in two parts, so that this file does not find itself.
    let left = [("TO", "DO"), ("FIX", "ME"), ("#[ig", "nore"), ("unimple", "mented!(")];
    let left = left.map(|(first, second)| format!("{first}{second}"));

    let mut problems = Vec::new();
    for (path, text) in sources("src").into_iter().chain(sources("tests")) {
        for (number, line) in text.lines().enumerate() {
            if let Some(word) = left.iter().find(|word| line.contains(word.as_str())) {
                problems.push(format!(
                    "{}:{}: `{word}`: do it or delete it",
                    path.display(),
                    number + 1
                ));
            }
        }
    }
    assert_no_problems(&problems);
}

/// A pattern's header has five fixed parts, and the pattern has tests of its own.
#[test]
fn every_pattern_states_its_problem_rule_invariant_duty_and_source() {
    let mut problems = Vec::new();
    let files = sources("src/book/patterns");
    // A pattern may have details beside it, in a folder of its name.
    let folder = Path::new(env!("CARGO_MANIFEST_DIR")).join("src/book/patterns");
    let is_pattern = |path: &Path| path.parent() == Some(&*folder) && !path.ends_with("lib.rs");

    for (path, text) in files.into_iter().filter(|(path, _)| is_pattern(path)) {
        let header: String = text.lines().take_while(|line| line.starts_with("//!")).collect();
        for part in
            ["**Problem**", "**Rule**", "**Invariant**", "**What your code must do**", "**Source**"]
        {
            if !header.contains(part) {
                problems.push(format!("{}: the header has no {part}", path.display()));
            }
        }
        if !text.contains("#[test]") {
            problems.push(format!("{}: a pattern has tests of its own", path.display()));
        }
    }
    assert_no_problems(&problems);
}

/// The crates that may name a system.
const MAY_NAME_SYSTEMS: &[&str] = &["systems", "patterns"];

/// All other code must read the system's `Description`.
#[test]
fn only_systems_name_a_system() {
    let is_exempt = |path: &Path| MAY_NAME_SYSTEMS.iter().any(|module| is_in(path, module));
    let names_a_system = |line: &str| {
        let line = line.to_lowercase();
        let words = line.split(|c: char| !c.is_ascii_alphanumeric());
        words.into_iter().any(|word| word.starts_with("raft") || word.starts_with("paxos"))
    };

    let mut problems = Vec::new();
    for (path, text) in product().into_iter().filter(|(path, _)| !is_exempt(path)) {
        for (number, line) in code_lines(&text).filter(|(_, line)| names_a_system(line)) {
            let shown = path.display();
            problems.push(format!("{shown}:{number}: ask the system's `Description`: {line}"));
        }
    }
    assert_no_problems(&problems);
}

/// Only `ablations.rs` may build or change the `Parts` of a system. The crates below the systems
/// are exempt, because they cannot import them.
#[test]
fn only_ablations_build_parts_that_are_not_the_default() {
    let mut problems = Vec::new();
    for (path, text) in product() {
        let is_below = ["base", "simulation"].iter().any(|module| is_in(&path, module));
        if path.ends_with("ablations.rs") || is_below {
            continue;
        }
        for (number, line) in code_lines(&text) {
            let declares = ["struct ", "impl ", "->"].iter().any(|word| line.contains(word));
            // Those of a machine are not the parts of a system.
            let built = line.contains("Parts {") && !line.contains("MachineParts {") && !declares;
            let changed = line.trim_start().starts_with("parts.") && line.contains(" = ");
            if built || changed {
                problems.push(format!("{}:{number}: do it in `ablations.rs`", path.display()));
            }
        }
    }
    assert_no_problems(&problems);
}

/// The folders that explain and show runs, and the files there that read the texts of users or of
/// other tools.
const EXPLAINING: &[&str] = &["explanation", "report", "explore/failure_text", "explore/causes"];
const PARSING: &[&str] = &["explanation/traffic", "report/markdown", "report/page.rs"];

/// Words of events that only `base/words` may have.
const EVENT_WORDS: &[&str] = &[
    "becomes leader",
    "votes for {",
    "asks for votes",
    "sends message",
    "receives message",
    "loses power",
    "stops itself",
    "truncates its log",
    "appends {",
    "applies {",
    "is back,",
];

/// A heuristic may select the steps of an explanation, but never word them.
#[test]
fn the_selection_of_steps_contains_no_wording() {
    let mut problems = Vec::new();
    let selecting: Vec<_> =
        product().into_iter().filter(|(path, _)| is_in(path, "explanation/selection")).collect();
    assert!(selecting.len() > 1, "the module has moved");

    for (path, text) in selecting {
        for (number, line) in code_lines(&text) {
            let has_phrase =
                line.split('"').skip(1).step_by(2).any(|literal| literal.contains(' '));
            if has_phrase || line.contains("format!") {
                problems.push(format!(
                    "{}:{number}: leave the words to the renderer or a checker",
                    path.display()
                ));
            }
        }
    }
    assert_no_problems(&problems);
}

#[test]
fn only_one_module_has_the_wording_of_events_and_nothing_parses_it() {
    let readers =
        "strip_prefix strip_suffix starts_with ends_with split_once contains split replace";
    let mut problems = Vec::new();
    for (path, text) in product() {
        let is_in_any = |modules: &[&str]| modules.iter().any(|module| is_in(&path, module));
        if !is_in_any(EXPLAINING) {
            continue;
        }

        for (number, line) in code_lines(&text) {
            let location = format!("{}:{number}", path.display());
            let reads_word = |reader: &str| {
                let call = format!("{reader}(\"");
                let mut literals =
                    line.split(&call).skip(1).filter_map(|rest| rest.split('"').next());
                literals.any(|literal| literal.contains(char::is_alphabetic))
            };
            if !is_in_any(PARSING) && readers.split(' ').any(reads_word) {
                problems.push(format!(
                    "{location}: it takes a text apart; decide by the type of the event"
                ));
            }
            if let Some(words) = EVENT_WORDS.iter().find(|words| line.contains(**words)) {
                problems.push(format!("{location}: `{words}`: ask `Words` for the sentence"));
            }
        }
    }

    // The same for the scripts of the page.
    let folder = Path::new(env!("CARGO_MANIFEST_DIR")).join("src/tools/report/page");
    for entry in fs::read_dir(folder).expect("the page's folder") {
        let path = entry.expect("an entry").path();
        let text = fs::read_to_string(&path).expect("a text");
        for (number, line) in code_lines(&text) {
            let reads = |field: &str| {
                let readers =
                    [".match(", ".split(", ".startsWith(", ".endsWith(", ".includes(", ".replace("];
                readers.iter().any(|reader| line.contains(&format!("{field}{reader}")))
            };

            let has_words = EVENT_WORDS.iter().any(|words| line.contains(words));
            if has_words
                || ["event.text", "subject", "clause", "detail", "label"].into_iter().any(reads)
            {
                problems.push(format!(
                    "{}:{number}: show the words that the event has",
                    path.display()
                ));
            }
        }
    }
    assert_no_problems(&problems);
}

/// The names of the phases, of the stops and of the kinds of faults.
fn names_of_typed_facts() -> Vec<&'static str> {
    let phases = [Stage::Calm, Stage::Chaos, Stage::Recovery].map(Stage::name);
    let stops = [Stop::Crash, Stop::PowerFailure, Stop::Exit(""), Stop::Shutdown];
    let stops = stops.map(|stop| Absence::Down(stop).name());
    phases.into_iter().chain(stops).chain(FAULTS.map(|spec| spec.name)).collect()
}

/// Whether a line tests a string for equality with one of these names.
fn compares_name(line: &str, names: &[&str]) -> bool {
    if !line.contains('"') && !line.contains(".name()") {
        return false;
    }

    let is_list_test = line.contains("].contains(") || line.contains("matches!(");
    let compares_literal = |name: &&str| {
        let literal = format!("\"{name}\"");
        line.match_indices(&literal).any(|(start, _)| {
            let before = line[..start].trim_end_matches([' ', '&']);
            let after = line[start + literal.len()..].trim_start_matches([' ', ')', '}']);
            let tests = ["==", "!=", "contains(", "contains_key(", ".get(", "starts_with("];
            is_list_test
                || tests.iter().any(|test| before.ends_with(test))
                || ["==", "!=", "=>", "| "].iter().any(|test| after.starts_with(test))
        })
    };
    let compares_printed = ["kind().name()", "stage.name()", "reason.name()", "class.name()"]
        .iter()
        .flat_map(|name| [format!("{name} =="), format!("{name} !=")])
        .any(|comparison| line.contains(&comparison));
    compares_printed || names.iter().any(compares_literal)
}

/// A misspelled name compiles and never matches, and a list of names misses the next kind.
#[test]
fn only_parsers_compare_the_names_of_phases_stops_and_faults() {
    let names = names_of_typed_facts();
    for wrong in [
        r#"if phase.name == "recovery" {"#,
        r#""crash" | "stop" => true,"#,
        r#"if !["restart", "heal"].contains(&kind) {"#,
        r#"run.faults.contains_key("reconfigure")"#,
        "span.fault.kind().name() == wanted",
    ] {
        assert!(compares_name(wrong, &names), "{wrong}");
    }
    assert!(!compares_name(r#"Self::Crash => "crash","#, &names));

    let mut problems = Vec::new();
    // The kernel has system calls with such names, and knows nothing of faults.
    let is_exempt = |path: &Path| is_in(path, "scenario") || is_in(path, "linux");
    for (path, text) in product().into_iter().filter(|(path, _)| !is_exempt(path)) {
        for (number, _) in code_lines(&text).filter(|(_, line)| compares_name(line, &names)) {
            problems.push(format!(
                "{}:{number}: compare a `Stage`, an `Absence` or a `FaultKind`, or ask \
                 `ConcreteFault::traits`",
                path.display()
            ));
        }
    }
    assert_no_problems(&problems);
}
