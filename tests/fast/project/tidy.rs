//! The architecture, as a test: which module may import which, and what determinism bans. Each
//! message names the fix. The rules of style are in `tests/style`.

use std::collections::BTreeSet;
use std::fs;
use std::path::{Path, PathBuf};

use elara_patterns::PATTERNS;
use support::sources::{
    FOLDERS, assert_no_problems, code, code_lines, is_in, names_after, product, sources,
};

/// The parts of elara-base and elara-simulation that a module or a crate may import. Cargo keeps
/// whole crates apart, but not their parts. A module may always import itself.
const IMPORTS: &[(&str, &str)] = &[
    ("base/primitives", ""),
    ("base/book", "node system"),
    ("base/claim", "primitives"),
    ("base/command_line", ""),
    ("base/history", "primitives"),
    ("base/profile", ""),
    ("base/node", "primitives claim history"),
    ("base/system", "primitives history"),
    ("base/trace", "primitives claim history node"),
    ("base/words", "primitives claim history node trace"),
    ("base/figure", "primitives words"),
    ("simulation/world", "primitives node system trace"),
    ("simulation/client", "primitives history node system trace world"),
    ("scenario", "primitives book history system world client plan checkers"),
    (
        "run",
        "primitives book claim history node system trace words world client plan checkers outcome \
         simulation",
    ),
    (
        "explanation",
        "primitives claim history node system trace words world client plan checkers outcome",
    ),
    (
        "explore",
        "primitives claim command_line history node profile system trace words world client plan \
         checkers outcome",
    ),
    (
        "report",
        "primitives book claim history node system trace words world client plan checkers outcome",
    ),
];

/// The crates whose code must be deterministic: no order by address, no wall clock, no thread, no
/// environment.
const DETERMINISTIC: &[&str] = &[
    "base",
    "patterns",
    "checkers",
    "transactions",
    "specialized-checkers",
    "workloads",
    "simulation",
    "systems",
];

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

#[test]
fn code_after_a_declared_test_module_is_checked() {
    let product = "#[cfg(test)]\nmod bench;\nfn product() {}\n";
    assert_eq!(code(&format!("{product}#[cfg(test)]\nmod tests {{\n}}\n")), product);
}

#[test]
fn imports_point_down_the_table_only() {
    let mut problems = Vec::new();
    for (path, text) in product() {
        let shown = path.display();
        let Some((module, allowed)) = IMPORTS.iter().find(|(module, _)| is_in(&path, module))
        else {
            if is_in(&path, "base") && !is_in(&path, "base/lib") && !path.ends_with("build.rs") {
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
                "world" | "client" | "outcome" => name,
                "steps" if line.contains("steps::plan") || line.contains("steps::strategy") => {
                    "plan"
                }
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

/// The crates in a folder of `src`, each with its manifest.
fn crates_in(folder: &str) -> Vec<(String, String)> {
    let entries = fs::read_dir(Path::new(env!("CARGO_MANIFEST_DIR")).join("src").join(folder));
    let crate_of = |path: PathBuf| {
        let name = path.file_name().expect("a name").display().to_string();
        let manifest = fs::read_to_string(path.join("Cargo.toml")).unwrap_or_default();
        let is_crate = manifest.contains(&format!("name = \"elara-{name}\""));
        assert!(is_crate, "make src/{folder}/{name} the crate elara-{name}, or a module of one");
        (name, manifest)
    };
    entries.expect("a folder").map(|entry| crate_of(entry.expect("an entry").path())).collect()
}

#[test]
fn the_core_depends_on_no_other_folder() {
    let core = crates_in("core");
    let is_in_core = |name: &str| core.iter().any(|(known, _)| name == format!("elara-{known}"));

    let mut leaving = Vec::new();
    for (name, manifest) in &core {
        let tables = manifest.split("\n[").filter(|table| !table.contains("dev-dependencies]"));
        let keys = tables.flat_map(str::lines).filter_map(|line| line.split(['.', ' ']).next());
        let others = keys.filter(|key| key.starts_with("elara") && !is_in_core(key));
        leaving.extend(others.map(|other| format!("{name} -> {other}")));
    }
    assert_no_problems(&leaving);
}

#[test]
fn the_architecture_names_each_crate_under_its_folder() {
    let page = fs::read_to_string("docs/explanation/architecture.md").expect("a text");
    for folder in FOLDERS {
        let row = page.lines().find(|line| line.starts_with(&format!("| `{folder}/` |")));
        let names = row.expect("each folder has a row").split('`').skip(3).step_by(2);
        let crates = crates_in(folder);
        let crates: BTreeSet<&str> = crates.iter().map(|(name, _)| name.as_str()).collect();
        assert_eq!(names.collect::<BTreeSet<_>>(), crates);
    }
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
    for (path, text) in
        sources("src/book/patterns").iter().filter(|(path, _)| !path.ends_with("lib.rs"))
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
        if !DETERMINISTIC.iter().any(|module| is_in(&path, module)) || path.ends_with("build.rs") {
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
    assert!(matches!(paths[..], [path] if is_in(path, "sandbox/overrides")), "{paths:?}");
}

/// A paired run must show why each pattern is needed.
#[test]
fn every_pattern_with_a_file_is_switched_off_in_a_shipped_scenario() {
    let files: Vec<_> = support::shipped().iter().map(|file| support::load_file(file)).collect();
    let mut problems = Vec::new();
    for pattern in PATTERNS.iter().filter(|pattern| !pattern.source.is_empty()) {
        let name = pattern.name;
        let mut pairs = files.iter().flat_map(|file| &file.annotations.ablations);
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
    for system in elara::book::descriptions() {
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
    for system in elara::book::descriptions() {
        let has_switch = |name: &str| system.ablations.iter().any(|ablation| ablation.name == name);
        for name in system.presentation.patterns.iter().filter(|name| !has_switch(name)) {
            problems.push(format!("{}: add {name} to its `ablations.rs`", system.name));
        }
    }
    assert_no_problems(&problems);
}
