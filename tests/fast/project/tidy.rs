//! The architecture, as a test: which module may import which, what is banned where, how long lines
//! may be, and what every file must have. Each message names the fix.

use std::collections::{BTreeMap, BTreeSet};
use std::fs;
use std::path::{Path, PathBuf};

use elara_base::trace::{Absence, Stage, Stop};
use elara_patterns::PATTERNS;
use elara_scenario::fault::FAULTS;

/// The parts of elara-base and elara-simulation that a module or a crate may import. Cargo keeps
/// whole crates apart, but not their parts. A module may always import itself.
const IMPORTS: &[(&str, &str)] = &[
    ("base/primitives", ""),
    ("base/book", "node system"),
    ("base/claim", "primitives"),
    ("base/command_line", ""),
    ("base/history", "primitives"),
    ("base/node", "primitives claim history"),
    ("base/system", "primitives history"),
    ("base/trace", "primitives claim history node"),
    ("base/words", "primitives claim history node trace"),
    ("base/figure", "primitives words"),
    ("simulation/world", "primitives node system trace"),
    ("simulation/client", "primitives history node system trace world"),
    ("scenario", "primitives book history system world client checkers"),
    (
        "run",
        "primitives book claim history node system trace words world client checkers simulation",
    ),
    ("explanation", "primitives claim history node trace words world client checkers simulation"),
    ("explore", "primitives command_line history node system trace words world client checkers"),
    (
        "report",
        "primitives book claim history node system trace words world client checkers simulation",
    ),
];

/// The crates whose code must be deterministic: no order by address, no wall clock, no thread, no
/// environment.
const DETERMINISTIC: &[&str] =
    &["base", "patterns", "checkers", "workloads", "simulation", "systems"];

const BANNED: &[(&str, &str)] = &[
    ("HashMap", "its order differs from run to run; use SortedMap or Vec"),
    ("HashSet", "its order differs from run to run; use SortedSet or Vec"),
    ("std::time::Instant", "the wall clock; use primitives::time::Instant"),
    ("SystemTime", "the wall clock; use primitives::time::Instant"),
    ("std::thread", "a run is one thread"),
    ("std::env", "a run depends on its scenario and seed only"),
    ("std::fs", "only the command line touches files"),
    ("println!", "only the command line prints"),
];

const LINE_CHARACTERS_MAX: usize = 100;

/// All sources under a folder, by path.
fn sources(folder: &str) -> Vec<(PathBuf, String)> {
    let mut files = Vec::new();
    collect(Path::new(env!("CARGO_MANIFEST_DIR")).join(folder).as_path(), &mut files);
    assert!(!files.is_empty(), "no sources under {folder}");
    files
}

/// The sources of the library and the program. Leaves out the files that are compiled only for
/// tests, because they may break the rules.
fn product() -> Vec<(PathBuf, String)> {
    let all = sources("src");
    let tests: Vec<PathBuf> =
        all.iter().flat_map(|(path, text)| test_modules(path, text)).collect();
    let is_test =
        |path: &Path| is_in(path, "tokio/tests") || tests.iter().any(|test| path.starts_with(test));
    all.into_iter()
        .filter(|(path, _)| !is_test(path) && !is_test(&path.with_extension("")))
        .collect()
}

/// The modules that a file declares for tests only, as paths without ending.
fn test_modules(path: &Path, text: &str) -> Vec<PathBuf> {
    let folder = if path.ends_with("mod.rs") || path.ends_with("lib.rs") {
        path.parent().expect("a file in a folder").to_owned()
    } else {
        path.with_extension("")
    };
    let declared = text.split("#[cfg(test)]\n").skip(1).filter_map(|rest| {
        let line = rest.lines().next().unwrap_or_default();
        line.strip_suffix(';').and_then(|line| line.rsplit_once("mod ")).map(|(_, name)| name)
    });
    declared.map(|name| folder.join(name)).collect()
}

fn collect(folder: &Path, files: &mut Vec<(PathBuf, String)>) {
    let entries = fs::read_dir(folder).expect("a folder of sources");
    let mut entries: Vec<_> = entries.map(|entry| entry.expect("an entry").path()).collect();
    entries.sort();
    for path in entries {
        // A crate outside the workspace is built in its own folder.
        if path.is_dir() && !path.ends_with("target") {
            collect(&path, files);
        } else if path.extension().is_some_and(|extension| extension == "rs") {
            let text = fs::read_to_string(&path).expect("a source file in UTF-8");
            files.push((path, text));
        }
    }
}

/// Whether a file is this module or folder below `src`, or belongs to it.
fn is_in(path: &Path, module: &str) -> bool {
    let module = Path::new(env!("CARGO_MANIFEST_DIR")).join("src").join(module);
    path.starts_with(&module) || path.with_extension("") == module
}

/// The code of a file without its inline tests, which come last and may break the rules. A test
/// module that is only declared, as in `mod tests;`, may be anywhere.
fn code(text: &str) -> &str {
    let is_inline =
        |start: &usize| text[*start..].lines().nth(1).is_some_and(|line| line.ends_with('{'));
    let mut modules = text.match_indices("#[cfg(test)]\nmod ").map(|(start, _)| start);
    &text[..modules.find(is_inline).unwrap_or(text.len())]
}

#[test]
fn code_after_a_declared_test_module_is_checked() {
    let product = "#[cfg(test)]\nmod bench;\nfn product() {}\n";
    assert_eq!(code(&format!("{product}#[cfg(test)]\nmod tests {{\n}}\n")), product);
}

/// The lines of code, numbered from 1, without comments.
fn code_lines(text: &str) -> impl Iterator<Item = (usize, &str)> {
    let lines = code(text).lines().enumerate().map(|(number, line)| (number + 1, line));
    lines.filter(|(_, line)| !line.trim_start().starts_with("//"))
}

/// Fails with all problems at once, so that one run shows them all.
fn assert_no_problems(problems: &[String]) {
    assert!(problems.is_empty(), "\n{}\n", problems.join("\n"));
}

/// The names that follow a path like `crate::` in a line.
fn names_after<'a>(line: &'a str, path: &'a str) -> impl Iterator<Item = &'a str> {
    let word = |rest: &'a str| rest.split(|c: char| !c.is_alphanumeric() && c != '_').next();
    line.split(path).skip(1).filter_map(word)
}

#[test]
fn imports_point_down_the_table_only() {
    let mut problems = Vec::new();
    for (path, text) in product() {
        let shown = path.display();
        let Some((module, allowed)) = IMPORTS.iter().find(|(module, _)| is_in(&path, module))
        else {
            if is_in(&path, "base") && !is_in(&path, "base/lib") {
                problems.push(format!("{shown}: its module has no row in the import table"));
            }
            continue;
        };
        let is_allowed = |name: &str| {
            Path::new(module).ends_with(name) || allowed.split(' ').any(|other| other == name)
        };

        for (number, line) in code_lines(&text) {
            let mut names: Vec<&str> = names_after(line, "elara_base::").collect();
            names.extend(names_after(line, "elara_simulation::").map(|name| match name {
                "world" | "client" => name,
                _ => "simulation",
            }));
            if line.contains("elara_checkers") {
                names.push("checkers");
            }
            // A row of a whole crate says nothing about the imports inside it.
            if module.contains('/') {
                names.extend(names_after(line, "crate::"));
            }

            for name in names.into_iter().filter(|name| name.is_empty() || !is_allowed(name)) {
                problems.push(format!(
                    "{shown}:{number}: `{module}` must not import `{name}`; change the design, not \
                     this test",
                ));
            }
        }
    }
    assert_no_problems(&problems);
}

#[test]
fn every_folder_of_src_is_a_crate_in_the_diagram_of_the_architecture() {
    let root = Path::new(env!("CARGO_MANIFEST_DIR"));
    let mut folders = BTreeSet::new();
    for entry in fs::read_dir(root.join("src")).expect("the sources") {
        let path = entry.expect("an entry").path();
        if path.is_dir() {
            let name = path.file_name().expect("a name").display().to_string();
            let manifest = fs::read_to_string(path.join("Cargo.toml")).unwrap_or_default();
            let is_crate = manifest.contains(&format!("name = \"elara-{name}\""));
            assert!(is_crate, "make src/{name} the crate elara-{name}, or a module of one");
            folders.insert(name);
        }
    }

    let page = fs::read_to_string(root.join("docs/explanation/architecture.md")).expect("a text");
    let diagram = page.split("## Crates").nth(1).and_then(|rest| rest.split("```").nth(1));
    let words = diagram.expect("a diagram").split_whitespace();
    let drawn: BTreeSet<String> = words
        .filter_map(|word| word.strip_suffix('/'))
        .filter(|name| !name.is_empty())
        .map(str::to_owned)
        .collect();

    assert_eq!(
        drawn, folders,
        "docs/explanation/architecture.md draws each folder of src as `name/`"
    );
}

/// Crates without doctests turn them off, which saves `cargo test` a run of rustdoc for each.
#[test]
fn no_doctest_is_turned_off() {
    let mut problems = Vec::new();
    for (path, text) in sources("src").iter().filter(|(_, text)| text.contains("```")) {
        let mut blocks = text.split(" ```").skip(1).step_by(2);
        let is_rust = |block: &str| {
            ["\n", "rust", "no_run", "should_panic", "compile_fail"]
                .iter()
                .any(|tag| block.starts_with(tag))
        };
        let manifest =
            path.ancestors().find_map(|folder| fs::read_to_string(folder.join("Cargo.toml")).ok());

        if blocks.any(is_rust) && manifest.expect("it is in a crate").contains("doctest = false") {
            problems.push(format!("{}: remove `doctest = false` from its crate", path.display()));
        }
    }
    assert_no_problems(&problems);
}

/// A packaged crate has only its own folder.
#[test]
fn crates_include_no_file_from_outside() {
    let mut problems = Vec::new();
    for (path, text) in product() {
        for (number, _) in code_lines(&text).filter(|(_, line)| line.contains("!(\"../")) {
            problems.push(format!("{}:{number}: move the file here", path.display()));
        }
    }
    assert_no_problems(&problems);
}

/// Their crate could import the rest of elara-base too.
#[test]
fn patterns_know_only_the_primitives() {
    let mut problems = Vec::new();
    // The crate's root is the table of the patterns.
    for (path, text) in sources("src/patterns").iter().filter(|(path, _)| !path.ends_with("lib.rs"))
    {
        for (number, line) in code_lines(text) {
            if line.split("elara_base").skip(1).any(|rest| !rest.starts_with("::primitives")) {
                problems.push(format!("{}:{number}: a pattern knows no nodes", path.display()));
            }
        }
    }
    assert_no_problems(&problems);
}

#[test]
fn deterministic_crates_use_nothing_that_is_banned() {
    let mut problems = Vec::new();
    for (path, text) in product() {
        if !DETERMINISTIC.iter().any(|module| is_in(&path, module)) {
            continue;
        }

        for (number, line) in code_lines(&text) {
            for (word, fix) in BANNED.iter().filter(|(word, _)| line.contains(word)) {
                problems.push(format!("{}:{number}: `{word}`: {fix}", path.display()));
            }
        }
    }
    assert_no_problems(&problems);
}

/// The workspace denies `unsafe`, but a lint that is only denied can be allowed again.
#[test]
fn only_the_overrides_of_the_c_library_are_unsafe() {
    let mut allowing = sources("src");
    allowing.retain(|(_, text)| text.contains("unsafe_code"));
    let paths: Vec<_> = allowing.iter().map(|(path, _)| path).collect();
    assert!(matches!(paths[..], [path] if is_in(path, "tokio/sandbox/overrides")), "{paths:?}");
}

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
    let folder = Path::new(env!("CARGO_MANIFEST_DIR")).join("src/report/page");
    let mut problems = Vec::new();
    for entry in fs::read_dir(folder).expect("the page's folder") {
        let path = entry.expect("an entry").path();
        let text = fs::read_to_string(&path).expect("a text");
        let shown = path.display();
        if !["// ", "/* ", "<!DOCTYPE"].iter().any(|begin| text.starts_with(begin)) {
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
fn no_unfinished_or_debugging_code_remains() {
    // Written in two parts, so that this file does not find itself.
    let left =
        [("TO", "DO"), ("FIX", "ME"), ("#[ig", "nore"), ("unimple", "mented!("), ("db", "g!(")];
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
    let files = sources("src/patterns");
    // A pattern may have details beside it, in a folder of its name.
    let folder = Path::new(env!("CARGO_MANIFEST_DIR")).join("src/patterns");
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

/// Habits that make texts hard to read for engineers from other countries, each with a better way.
const HABITS: [(&str, &str); 5] = [
    ("What ", "begin with a noun: `The verdict on a run.`"),
    ("Who ", "say `a node that ...` or `a client that ...`"),
    ("so many ", "say `this many`, or name the parameter"),
    ("so much ", "say how much"),
    ("one's own", "say `your own` or `its own`"),
];

#[test]
fn comments_use_the_words_of_the_field() {
    let mut problems = Vec::new();
    for (path, text) in product() {
        let mut is_first = true;
        for (number, line) in text.lines().enumerate() {
            let prefixes = ["/// ", "//! ", "// "];
            let comment = prefixes.iter().find_map(|prefix| line.trim_start().strip_prefix(prefix));
            let Some(comment) = comment else {
                is_first = true;
                continue;
            };

            // A capitalised habit counts only at the start of a comment.
            let is_found = |habit: &str| {
                let opens = habit.starts_with(char::is_uppercase);
                if opens { is_first && comment.starts_with(habit) } else { comment.contains(habit) }
            };
            for (habit, fix) in HABITS.iter().filter(|(habit, _)| is_found(habit)) {
                problems.push(format!("{}:{}: `{habit}`: {fix}", path.display(), number + 1));
            }
            is_first = false;
        }
    }
    assert_no_problems(&problems);
}

/// Public types that may share a name: each system has its own, or the module says which one is
/// meant.
const SHARED_NAMES: &str = "Cluster Command Context Effect Engine Fault Key KeyValue Keys \
    Leadership Membership Message Metadata Object Objects Parts Phase Rules Settings \
    SnapshotRequest Timer";

/// A name in an error or a search should say which type it is.
#[test]
fn public_types_have_unique_names() {
    let mut definitions: BTreeMap<String, Vec<PathBuf>> = BTreeMap::new();
    for (path, text) in product() {
        for (_, line) in code_lines(&text) {
            let declared = ["struct ", "enum ", "trait ", "type "].iter().find_map(|kind| {
                let rest = line.strip_prefix("pub ")?.strip_prefix(kind)?;
                rest.split(|c: char| !c.is_alphanumeric()).next()
            });
            if let Some(name) = declared {
                definitions.entry(name.to_owned()).or_default().push(path.clone());
            }
        }
    }

    definitions.retain(|_, definitions| definitions.len() > 1);
    let shared: Vec<&str> = definitions.keys().map(String::as_str).collect();
    let allowed: Vec<&str> = SHARED_NAMES.split_whitespace().collect();
    assert_eq!(
        shared, allowed,
        "say in the new name what the type holds, as in `LogEntry`: {definitions:#?}"
    );
}

/// A paired run must show why each pattern is needed.
#[test]
fn every_pattern_with_a_file_is_switched_off_in_a_shipped_scenario() {
    let scenarios: Vec<_> = support::shipped().iter().map(|file| support::load(file)).collect();
    let mut problems = Vec::new();
    for pattern in PATTERNS.iter().filter(|pattern| !pattern.source.is_empty()) {
        let name = pattern.name;
        let mut pairs = scenarios.iter().flat_map(|scenario| &scenario.ablations);
        let is_paired = pairs.any(|pair| pair.off == [name]);
        if !is_paired {
            problems.push(format!("{name}: switch it off in the `ablations` of a scenario"));
        }
    }
    assert_no_problems(&problems);
}

/// A system uses each pattern that it lists, either in its own code or through a component.
#[test]
fn systems_name_the_patterns_that_they_use() {
    let product = product();
    let uses = |module: &str, of: &str| -> BTreeSet<String> {
        let files = product.iter().filter(|(path, _)| is_in(path, module));
        let lines = files.flat_map(|(_, text)| code_lines(text));
        let names = lines.flat_map(|(_, line)| names_after(line, of));
        names.filter(|name| !name.is_empty()).map(str::to_owned).collect()
    };

    let mut problems = Vec::new();
    for system in elara_scenario::book::descriptions() {
        // Follow the components that the system uses, and those that they use.
        let mut modules = vec![format!("systems/{}", system.name.replace('-', "_"))];
        let mut patterns = BTreeSet::new();
        let mut next = 0;
        while let Some(module) = modules.get(next).cloned() {
            next += 1;
            patterns.extend(uses(&module, "elara_patterns::"));
            let components = uses(&module, "crate::components::");
            let components = components.iter().map(|name| format!("systems/components/{name}"));
            let new: Vec<_> = components.filter(|name| !modules.contains(name)).collect();
            modules.extend(new);
        }

        let is_used = |name: &str| patterns.contains(&name.replace('-', "_"));
        for name in system.presentation.patterns.iter().filter(|name| !is_used(name)) {
            problems.push(format!("{}: it does not use {name}", system.name));
        }
    }
    assert_no_problems(&problems);
}

/// A reader who finds a pattern in a system's list wants to see what happens there without it.
#[test]
fn a_system_can_switch_off_every_pattern_that_it_lists() {
    let mut problems = Vec::new();
    for system in elara_scenario::book::descriptions() {
        let has_switch = |name: &str| system.ablations.iter().any(|ablation| ablation.name == name);
        for name in system.presentation.patterns.iter().filter(|name| !has_switch(name)) {
            problems.push(format!("{}: add {name} to its `ablations.rs`", system.name));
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
            let built = line.contains("Parts {") && !declares;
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
const PARSING: &[&str] = &["report/markdown", "report/page.rs"];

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
    let folder = Path::new(env!("CARGO_MANIFEST_DIR")).join("src/report/page");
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

/// Code that is not test code does not unwrap: it says with `expect` why the value is there.
#[test]
fn nothing_unwraps_outside_tests() {
    let mut problems = Vec::new();
    for (path, text) in product() {
        for (number, _) in code_lines(&text).filter(|(_, line)| line.contains(".unwrap()")) {
            problems.push(format!("{}:{number}: use expect(\"why it holds\")", path.display()));
        }
    }
    assert_no_problems(&problems);
}
