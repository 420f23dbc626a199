//! The documentation is correct: each link has a target, each command line is valid, each snippet
//! of a scenario parses, and each snippet of Rust is in a file that is compiled.

use std::collections::BTreeMap;
use std::fmt::Write;
use std::fs;
use std::path::{Path, PathBuf};
use std::process::Command;

use elara_base::system::{Description, NodeKind};
use elara_base::words::with_thousands_separators;
use elara_checkers::Property;
use elara_checkers::registry::{AppliesTo, RegistryEntry};
use elara_scenario::ScenarioFile;
use elara_scenario::checkers::checkers;
use elara_workloads::WORKLOADS;
use expect_test::expect_file;
use serde_json::{Value, json};

/// The files with this extension in and below a folder, with their texts.
fn files(folder: impl AsRef<Path>, extension: &str) -> Vec<(PathBuf, String)> {
    let mut found = Vec::new();
    for entry in fs::read_dir(folder).expect("there is a folder") {
        let path = entry.expect("a file").path();
        if path.is_dir() && !path.ends_with("target") && !path.ends_with("node_modules") {
            found.extend(files(&path, extension));
        } else if path.extension().is_some_and(|actual| actual == extension) {
            let text = fs::read_to_string(&path).expect("a text");
            found.push((path, text));
        }
    }
    found.sort_unstable();
    found
}

/// All pages, with their texts.
fn pages() -> Vec<(PathBuf, String)> {
    let readme = ("README.md".into(), fs::read_to_string("README.md").expect("a text"));
    [vec![readme], files("docs", "md")].concat()
}

/// All files of Rust, with their texts.
fn sources() -> Vec<(PathBuf, String)> {
    ["src", "docs/examples", "tests"].map(|folder| files(folder, "rs")).concat()
}

/// A page without its code blocks.
fn prose(text: &str) -> String {
    text.split("\n```").step_by(2).collect()
}

/// The code blocks of a page, each with its language.
fn blocks(text: &str) -> impl Iterator<Item = (&str, &str)> {
    let parts = text.split("\n```").skip(1).step_by(2);
    parts.map(|part| part.split_once('\n').unwrap_or((part, "")))
}

/// The anchor that a heading gets.
fn anchor(heading: &str) -> String {
    let heading = heading.trim_start_matches('#').trim().to_lowercase();
    let kept = heading.chars().filter(|c| c.is_alphanumeric() || " -_".contains(*c));
    kept.map(|c| if c == ' ' { '-' } else { c }).collect()
}

/// Whether a file is a page with a heading that has this anchor.
fn has_anchor(file: &Path, wanted: &str) -> bool {
    if file.extension().is_none_or(|extension| extension != "md") {
        return false;
    }
    let text = prose(&fs::read_to_string(file).expect("a text"));
    text.lines().any(|line| line.starts_with('#') && anchor(line) == wanted)
}

/// The site has each file and folder that a page links to, so this holds for the site too.
#[test]
fn no_link_is_broken() {
    let mut wrong = Vec::new();
    for (path, text) in [pages(), files("scenarios", "md")].concat() {
        let text = prose(&text);
        let links = text.split("](").skip(1).filter_map(|rest| rest.split(')').next());
        for link in links.filter(|link| !link.starts_with("https://")) {
            let (file, fragment) = link.split_once('#').unwrap_or((link, ""));
            let folder = path.parent().expect("a file is in a folder");
            let target = if file.is_empty() { path.clone() } else { folder.join(file) };

            let exists = target.exists()
                && target.is_relative()
                && (fragment.is_empty() || has_anchor(&target, fragment));
            if !exists {
                wrong.push(format!("{}: {link}", path.display()));
            }
        }
    }
    assert!(wrong.is_empty(), "{wrong:#?}");
}

#[test]
fn every_page_that_the_code_names_exists() {
    for (path, text) in [sources(), files("src", "js"), files("scenarios", "json")].concat() {
        let lines = text.lines().filter(|line| line.contains("docs/"));
        let words = lines.flat_map(|line| line.split([' ', '`', '"', '(']));
        for word in words.filter(|word| word.starts_with("docs/")) {
            let Some((page, _)) = word.split_once(".md") else { continue };
            assert!(Path::new(page).with_extension("md").exists(), "{}: {word}", path.display());
        }
    }
}

/// The index is the site's table of contents. Patterns and findings have their own indexes.
#[test]
fn the_index_names_every_page() {
    let index = ["docs/README.md", "docs/patterns.md", "docs/findings.md"]
        .map(|page| fs::read_to_string(page).expect("there is an index"))
        .concat();
    for (path, _) in pages() {
        let Ok(page) = path.strip_prefix("docs") else { continue };
        let is_named = index.contains(&format!("]({})", page.display()).replace('\\', "/"));
        assert!(is_named || page == Path::new("README.md"), "add {} to the index", path.display());
    }
}

/// The help of a command of the program.
fn help(command: &str) -> Option<String> {
    let output = Command::new(env!("CARGO_BIN_EXE_elara")).args([command, "--help"]).output();
    let output = output.expect("the program starts");
    output.status.success().then(|| String::from_utf8_lossy(&output.stdout).into_owned())
}

/// A line of a script without its comment, and with `elara` in place of `cargo run`.
fn as_elara_command(line: &str) -> String {
    let without_comment = line.split(" #").next().unwrap_or(line);
    without_comment
        .replace(" -F cli", "")
        .replace(" --test elara", "")
        .replace("cargo run --release --locked", "cargo run")
        .replace("cargo run --release --", "elara")
        .replace("cargo run --", "elara")
}

#[test]
fn every_command_line_has_options_that_exist() {
    let mut helps = BTreeMap::new();
    let mut wrong = Vec::new();
    let mut count = 0;

    for (path, text) in pages() {
        let scripts = blocks(&text).filter(|(language, _)| ["sh", "yaml"].contains(language));
        for line in scripts.flat_map(|(_, block)| block.lines()).map(as_elara_command) {
            let Some((_, arguments)) = line.split_once("elara ") else { continue };
            count += 1;

            let words: Vec<&str> = arguments.split(' ').collect();
            let help = helps.entry(words[0].to_owned()).or_insert_with(|| help(words[0]));
            let is_known = |word: &str| {
                let name = word.split('=').next().unwrap_or(word);
                help.as_ref().is_some_and(|help| help.contains(name))
            };
            let has_unknown = words.iter().any(|word| word.starts_with("--") && !is_known(word));
            if help.is_none() || has_unknown {
                wrong.push(format!("{}: {line}", path.display()));
            }
        }
    }

    assert!(wrong.is_empty(), "{wrong:#?}");
    assert!(count > 40, "only {count} command lines were found");
}

fn any_description() -> Description {
    Description {
        fault_points: vec!["flush-fails"],
        kinds: vec![NodeKind { has_actions: true, ..NodeKind::MAJORITY }],
        ..Description::new("any")
    }
}

/// Pieces of JSON: one value, one in each line, or members of an object.
fn values(block: &str) -> Vec<Value> {
    if let Ok(whole) = serde_json::from_str(block) {
        return vec![whole];
    }
    if let Ok(members) = serde_json::from_str(&format!("{{{block}}}")) {
        return vec![members];
    }
    let line = |line| serde_json::from_str(line).unwrap_or_else(|error| panic!("{error}: {line}"));
    block.lines().filter(|line| !line.trim().is_empty()).map(line).collect()
}

#[test]
fn every_scenario_snippet_parses() {
    let mut count = 0;
    for (path, text) in pages() {
        let pieces = blocks(&text).filter(|(language, _)| *language == "json");
        for piece in pieces.flat_map(|(_, block)| values(block)) {
            let Value::Object(members) = &piece else { continue };
            let mut scenario = json!({
                "elara": 1,
                "name": "piece",
                "system": { "kind": "any" },
                "cluster": {
                    "nodes": 5, "regions": { "east": ["n1", "n2", "n3"], "west": ["n4", "n5"] }
                },
                "workload": { "clients": [{ "count": 4 }] },
                "duration": "10m",
            });

            // Put the piece where its keys show that it belongs.
            let whole = scenario.as_object_mut().expect("an object");
            let has = |key: &str| members.contains_key(key);
            if has("elara") && has("system") {
                let bytes = piece.to_string().into_bytes();
                support::parse("block", &bytes, &[]).unwrap_or_else(|error| panic!("{error}"));
                count += 1;
                continue;
            } else if support::FAULTS_OF_SERVERS.into_iter().any(has) {
                continue; // it needs real servers
            } else if has("at") && !has("do") {
                whole.insert("faults".into(), json!([piece]));
            } else if has("every") {
                whole.insert("nemesis".into(), json!([piece]));
            } else if has("do") {
                whole["workload"]["script"] = json!([piece]);
            } else if has("from") && has("number") {
                whole.insert("network".into(), json!({ "messages": [piece] }));
            } else if has("network") || has("service-level") {
                whole.extend(members.clone());
            } else {
                continue;
            }

            let bytes = scenario.to_string().into_bytes();
            let read = ScenarioFile::parse(&[any_description().into()], "block", &bytes, &[]);
            read.unwrap_or_else(|error| panic!("{}: {piece}\n{error}", path.display()));
            count += 1;
        }
    }
    assert!(count > 25, "only {count} pieces were read");
}

/// `docs/reference/claims.md`: what the registry of checkers says.
fn claims() -> String {
    let mut page = String::from(
        "# Claims and checkers

A Raft node that wins an election reports this with `ctx.claim(Claim::Role { .. })`. The checker
`election-safety` compares these *claims*, and fails if two nodes lead the same term. Like the book,
the claims call a term a *generation*.

Unlike your own invariants, the built-in checkers cannot read a node's fields. They read claims, and
the history of client operations. [`claim.rs`](../../src/core/base/claim.rs) documents each
claim, and [this example](../examples/replicated-log/src/main.rs) shows them in a replicated log.

A cluster can name its checkers with `Cluster::promises`. In the table below, the column *runs* says
when a checker is on by default:

- *always*: for every simulated system. Of these checkers, real servers get only `panic`.
- *if promised*: only if the cluster promises it.
- *unless others are promised*: on by default. If the cluster calls `promises`, the checker runs
  only if it is among those.
- *if the scenario asks*: if the scenario has the key that configures the checker.

A scenario can turn on any other checker with its key `checks`.

| checker | property | runs | needs |
|---|---|---|---|
",
    );
    let mut isolation_levels = Vec::new();
    for RegistryEntry { property: Property { name, about, .. }, applies_to, needs, .. } in
        checkers()
    {
        // The reference of workloads defines these.
        if *needs == "transactions (`txn`) in the history" {
            isolation_levels.push(format!("`{name}`"));
            continue;
        }

        let applies_to = match applies_to {
            AppliesTo::EverySystem => "always",
            AppliesTo::MostSystems => "unless others are promised",
            AppliesTo::SystemsThatPromiseIt => "if promised",
            AppliesTo::ScenariosWithKey(_) => "if the scenario asks",
        };
        writeln!(page, "| `{name}` | {about} | {applies_to} | {needs} |").expect("a text takes it");
    }

    format!(
        "{page}\nEach [isolation level](workloads.md#list-append) is a checker too. It runs if \
         promised, and needs\ntransactions (`txn`) in the history: {}.\n",
        isolation_levels.join(", ")
    )
}

fn assert_up_to_date(path: &str, page: &str) {
    expect_file![Path::new(env!("CARGO_MANIFEST_DIR")).join(path)].assert_eq(page);
}

/// The servers that a scenario can `use` are those of the safe examples with one kind, and the
/// asynchronous standby, which is common in production.
#[test]
fn the_servers_to_use_are_those_of_the_examples() {
    let folders = fs::read_dir("scenarios/servers").unwrap().map(Result::unwrap);
    let safe = folders
        .map(|folder| (folder.file_name().into_string().unwrap(), folder.path().join("safe.json")));
    let asynchronous = "scenarios/servers/postgresql-standby/unsafe.json";

    let mut servers = std::collections::BTreeMap::new();
    for (name, path) in safe.chain([("postgresql-async-standby".into(), asynchronous.into())]) {
        let Ok(text) = fs::read_to_string(path) else { continue };
        let scenario: serde_json::Value = serde_json::from_str(&text).unwrap();
        let kinds: Vec<_> = scenario["servers"].as_object().unwrap().values().collect();
        let [kind] = kinds[..] else { continue };

        let mut kind = kind.as_object().unwrap().clone();
        kind.shift_remove("$comment");
        let install = scenario["install"].as_str().unwrap().split(" #").next();
        servers.insert(name, serde_json::json!({ "install": install, "kind": kind }));
    }

    let lines: Vec<_> =
        servers.iter().map(|(name, server)| format!("  {name:?}: {server}")).collect();
    assert_up_to_date(
        "src/core/scenario/servers/shipped.json",
        &format!("{{\n{}\n}}\n", lines.join(",\n")),
    );
}

/// The reference in `docs/reference/workloads.md`. Each level is described once.
fn workloads() -> Result<String, std::fmt::Error> {
    let mut page = String::new();
    let mut described = Vec::new();
    for workload in WORKLOADS {
        let Some(default_level) = workload.default_level() else { continue };
        let alias = workload.alias.map(|alias| format!(" Maelstrom calls it `{alias}`."));
        let alias = alias.unwrap_or_default();
        writeln!(page, "\n### {}\n\n{}{alias}\n", workload.name, workload.about)?;

        writeln!(page, "| request | result | weight | meaning |\n|---|---|---|---|")?;
        for function in workload.all_functions() {
            let [request, result] = function.example;
            if request.is_empty() {
                continue;
            }
            let weighted = workload.functions.iter().find(|(other, _)| other.name == function.name);
            let weight = weighted.map(|(_, weight)| weight.to_string()).unwrap_or_default();
            writeln!(page, "| `{request}` | `{result}` | {weight} | {} |", function.about)?;
        }

        let mut levels = (workload.levels)();
        let names = levels.iter().map(|level| {
            let mark = if level.name == default_level.name { " (default)" } else { "" };
            format!("`{}`{mark}", level.name)
        });
        writeln!(page, "\nLevels: {}.", names.collect::<Vec<_>>().join(", "))?;

        levels.retain(|level| !described.contains(&level.about));
        if !levels.is_empty() {
            page.push('\n');
        }
        for level in levels {
            let bound = if level.bound.is_some() { "=DURATION" } else { "" };
            writeln!(page, "- `{}{bound}`: {}", level.name, level.about)?;
            described.push(level.about);
        }
    }
    Ok(page)
}

#[test]
fn the_reference_of_workloads_is_up_to_date() {
    let path = "docs/reference/workloads.md";
    let heading = "\n## All workloads\n";
    let page = fs::read_to_string(path).expect("the page exists");
    let (guide, _) = page.split_once(heading).expect("it has the heading");
    assert_up_to_date(path, &[guide, heading, &workloads().expect("a text takes it")].concat());
}

/// Writes the recorded figures of a file, each line `NAME FIGURE`, into the last cell of the row
/// with that name, or into several if `|` separates them. Each row of these tables must have a
/// figure, and each figure a row.
fn with_figures(tables: &str, file: &str, format: impl Fn(&str) -> String) -> String {
    let recorded = fs::read_to_string(format!("tests/benchmarks/{file}")).expect("a text");
    let figures = recorded.lines().map(|line| line.split_once(' ').expect("a name and a figure"));
    let mut figures: BTreeMap<&str, &str> = figures.collect();

    let mut page = String::new();
    for line in tables.lines() {
        let Some((name, _)) = line.strip_prefix("| `").and_then(|row| row.split_once('`')) else {
            writeln!(page, "{line}").expect("a text takes it");
            continue;
        };
        let figure = figures.remove(name).unwrap_or_else(|| panic!("{file} lacks {name}"));
        let mut bars = line.rmatch_indices('|');
        let (end, _) = bars.nth(figure.split('|').count()).expect("a row has enough cells");
        writeln!(page, "{}| {} |", &line[..end], format(figure)).expect("a text takes it");
    }

    assert!(figures.is_empty(), "the page has no row for these of {file}: {figures:?}");
    page
}

#[test]
fn the_figures_of_performance_are_the_recorded_ones() {
    let path = "docs/performance.md";
    let page = fs::read_to_string(path).expect("the page exists");
    let (times, rest) = page.split_at(page.find("## Services on tokio").expect("a heading"));
    let (services, instructions) = rest.split_at(rest.find("## Instructions").expect("a heading"));

    let rounded = |figure: &str| match figure.parse().expect("a count") {
        count @ ..10_000_000 => with_thousands_separators(count),
        count => format!("{} million", with_thousands_separators((count + 500_000) / 1_000_000)),
    };
    let parts = [
        with_figures(times, "speed/times.txt", str::to_owned),
        with_figures(services, "speed/services.txt", str::to_owned),
        with_figures(instructions, "speed/instructions.txt", rounded),
    ];
    assert_up_to_date(path, &parts.concat());

    let text = prose(&page);
    for line in text.lines().filter(|line| !line.starts_with('|')) {
        let has_figure = line.contains(|letter: char| letter.is_ascii_digit());
        assert!(!has_figure, "nothing keeps this figure true; put it into a table: {line}");
    }
}

#[test]
fn the_scores_of_the_search_are_the_recorded_ones() {
    let path = "docs/explanation/search.md";
    let page = fs::read_to_string(path).expect("the page exists");
    assert_up_to_date(path, &with_figures(&page, "scores.txt", str::to_owned));

    let recorded = fs::read_to_string("tests/benchmarks/scores.txt").expect("a text");
    let last_figure = |name: &str| {
        let mut lines = recorded.lines().filter_map(|line| line.split_once(' '));
        let (_, figures) = lines.find(|(other, _)| *other == name).expect("it is recorded");
        figures.rsplit(' ').next().expect("a figure")
    };
    let readme = fs::read_to_string("README.md").expect("a text");
    let readme = readme.split_whitespace().collect::<Vec<_>>().join(" ");
    for headline in [
        format!("- {} of [42 mutants", last_figure("raft-elara")),
        format!("finds {}, and is {} times", last_figure("raft-loop"), last_figure("loop-speed")),
        format!("- {} of 28 published bugs", last_figure("planted")),
    ] {
        assert!(readme.contains(&headline), "the README must say: {headline}");
    }
}

#[test]
fn the_table_of_claims_is_up_to_date() {
    assert_up_to_date("docs/reference/claims.md", &claims());
}

#[test]
#[cfg(all(target_os = "linux", any(target_arch = "x86_64", target_arch = "aarch64")))]
fn the_table_of_system_calls_is_up_to_date() {
    let introduction = "# System calls

This page lists how [elara's kernel](kernel.md) treats each Linux system call. It is generated from
[the kernel's table](../../src/programs/linux/table/rows.rs).

- A *native* call is passed to the real kernel. No other call is.
- A *refused* call fails. If the program then exits, the report names the call.
- An *absent* call fails as on a kernel that lacks the feature, so programs use their fallback.
- A call that is not listed fails with `ENOSYS`.
";
    assert_up_to_date(
        "docs/reference/system-calls.md",
        &(introduction.to_owned() + &elara_process::system_calls_page()),
    );
}

#[test]
fn every_rust_snippet_is_in_a_file_that_is_compiled() {
    let files = sources();
    let mut wrong = Vec::new();
    for (path, text) in pages() {
        for (_, block) in blocks(&text).filter(|(language, _)| *language == "rust") {
            let lines = block.lines().map(str::trim).filter(|line| !line.is_empty());
            let contains_block = |(_, file): &(_, String)| {
                // A search of the whole text rules out most files, and is much faster.
                if !lines.clone().all(|line| file.contains(line)) {
                    return false;
                }
                let mut rest = file.lines().map(str::trim);
                lines.clone().all(|line| rest.any(|other| other == line))
            };
            if !files.iter().any(contains_block) {
                wrong.push(format!("{}:\n{block}", path.display()));
            }
        }
    }
    assert!(wrong.is_empty(), "{}", wrong.join("\n"));
}
