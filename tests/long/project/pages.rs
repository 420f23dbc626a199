//! Generates the pages in `docs/` about the patterns and the systems, and the glossary.

#![allow(clippy::format_push_string, reason = "`write!` to a `String` cannot fail")]

use std::collections::BTreeMap;

use elara_base::book::{Pattern, PatternOrigin};
use elara_cli::glossary::GLOSSARY;
use elara_cli::patterns::{page, title};
use elara_patterns::PATTERNS;
use elara_run::systems::System;
use elara_scenario::ScenarioFile;
use elara_scenario::systems::default_value;

const INTRODUCTION: &str = "\
# Patterns

elara is an unofficial, runnable companion to Unmesh Joshi's *Patterns of Distributed Systems*
(2023). Each pattern has a page that explains its rule and shows a run that fails without it. You
can also explore a pattern in the terminal:

```sh
elara explain majority-quorum                             # print the pattern's page
elara replay without/majority-quorum                      # replay a small failing run
elara run west-coast-partition --without majority-quorum  # turn the pattern off in a scenario
elara ablate majority-quorum                              # run its scenarios with it on and off
```

These pages are [generated](CONTRIBUTING.md#generated-files) from the source code and from runs.

## Patterns from the book

| chapter | pattern | what it does |
|---|---|---|
";

const SYSTEMS_INTRODUCTION: &str = "\
# Systems

These systems come with elara, and are built from the [patterns](../patterns.md). A scenario names
one in `system.kind`, and sets its options in `system.options`. This page is
[generated](../CONTRIBUTING.md#generated-files) from their descriptions.
";

const OTHER_PUBLICATIONS: &str = "
## Patterns from other publications

| pattern | what it does |
|---|---|
";

/// The line in a pattern's file above each function that its page quotes.
const CODE_MARK: &str = "// The pattern:";

/// The index and each pattern's page and picture, by their paths in `docs/`. `scenarios` are the
/// shipped ones, with their names.
pub fn documentation(scenarios: &[(String, ScenarioFile)]) -> BTreeMap<String, String> {
    let systems = elara::book::systems();
    let mut files = BTreeMap::new();
    let mut book = INTRODUCTION.to_owned();
    let mut others = OTHER_PUBLICATIONS.to_owned();

    for pattern in PATTERNS {
        let path = format!("patterns/{}.md", pattern.name);
        let row = format!("| [{}]({path}) | {} |\n", title(pattern), pattern.about);
        match pattern.origin {
            PatternOrigin::Chapter(chapter) => book += &format!("| {chapter} {row}"),
            PatternOrigin::Publication(_) => others += &row,
        }

        let (text, picture) = page(pattern, &systems, scenarios);
        files.insert(path, text + &code(pattern) + "\n[All patterns](../patterns.md)\n");
        if let Some(picture) = picture {
            files.insert(format!("pictures/{}.svg", pattern.name), picture);
        }
    }

    files.insert("patterns.md".to_owned(), book + &others);
    files.insert("reference/glossary.md".to_owned(), glossary_page());
    files.insert("reference/systems.md".to_owned(), systems_page(&systems));
    files
}

/// The section "In Rust" of a pattern's page. It quotes each function of the pattern's source file
/// that follows a `CODE_MARK` line, without attributes. It is empty if there is none.
fn code(pattern: &Pattern) -> String {
    let mut functions = Vec::new();
    // The write-ahead log shares its code with the journal for users' nodes.
    let is_shared = pattern.source.contains("pub use elara_kit::log_format::*;");
    let source = if is_shared {
        include_str!("../../../src/core/kit/log_format.rs")
    } else {
        pattern.source
    };
    let mut lines = source.lines();
    while let Some(indent) = lines.find_map(|line| line.strip_suffix(CODE_MARK)) {
        let unindented = lines.by_ref().map(|line| line.strip_prefix(indent).unwrap_or(line));
        let body =
            unindented.take_while(|line| *line != "}").filter(|line| !line.starts_with("#["));
        functions.push(body.chain(["}"]).collect::<Vec<_>>().join("\n"));
    }

    if functions.is_empty() {
        return String::new();
    }
    format!("\n## In Rust\n\n```rust\n{}\n```\n", functions.join("\n\n"))
}

/// The page `reference/systems.md`.
fn systems_page(systems: &[&dyn System]) -> String {
    let mut text = String::from(SYSTEMS_INTRODUCTION);
    // Each row of an option, with the first system that has it. Later systems refer to that one.
    let mut first_systems: BTreeMap<String, &str> = BTreeMap::new();
    let descriptions = systems.iter().map(|system| system.description());
    for system in descriptions.filter(|system| !system.host.has_processes) {
        text += &format!(
            "\n## {}\n\n{}\n\n{}\n\n",
            system.name, system.about, system.presentation.text
        );

        let mut rows = String::new();
        let mut shared: BTreeMap<&str, Vec<String>> = BTreeMap::new();
        for option in &system.options {
            let default = default_value(option.kind).map(|value| format!("`{value}`"));
            let default = default.unwrap_or_default();
            let row = format!("| `{}` | {default} | {} |\n", option.name, option.about);
            let first = *first_systems.entry(row.clone()).or_insert(system.name);
            if first == system.name {
                rows += &row;
            } else {
                shared.entry(first).or_default().push(format!("`{}`", option.name));
            }
        }

        if !rows.is_empty() {
            text += &format!("| option | default | meaning |\n|---|---|---|\n{rows}\n");
        }
        for (first, names) in shared {
            text += &format!("Options as in [{first}](#{first}): {}.\n\n", names.join(", "));
        }

        let names = system.ablations.iter().map(|ablation| ablation.name);
        let links: Vec<_> = names.map(|name| format!("[{name}](../patterns/{name}.md)")).collect();
        text += &format!("`--without` switches off: {}.\n", links.join(", "));
    }
    text
}

/// The page `reference/glossary.md`.
fn glossary_page() -> String {
    let mut terms = GLOSSARY.to_vec();
    terms.sort_unstable();

    let mut text = String::from(
        "# Glossary\n\n`elara explain WORD` prints these, and also knows each pattern, checker and \
         fault. This page is\n[generated](../CONTRIBUTING.md#generated-files).\n\n\
         | word | meaning |\n|---|---|\n",
    );
    for (word, meaning, _) in terms {
        text += &format!("| {} | {meaning} |\n", word.replace('-', " "));
    }
    text
}

#[test]
fn every_pattern_file_marks_a_function_to_quote() {
    for pattern in PATTERNS.iter().filter(|pattern| !pattern.source.is_empty()) {
        assert!(code(pattern).contains("fn "), "mark {}", pattern.name);
    }
}
