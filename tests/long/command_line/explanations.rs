//! `elara explain` knows every name, and the scenario that `elara new` writes passes.

use std::path::Path;
use std::process::Command;

use elara_patterns::PATTERNS;

/// The output of the program, if it ends with 0.
fn elara(folder: &Path, arguments: &[&str]) -> String {
    let program = env!("CARGO_BIN_EXE_elara");
    let output = Command::new(program).args(arguments).current_dir(folder).output();
    let output = output.expect("the program starts");
    assert_eq!(output.status.code(), Some(0), "{arguments:?}");
    String::from_utf8(output.stdout).expect("it is text")
}

#[test]
fn every_name_in_the_lists_is_explained() {
    let here = Path::new(env!("CARGO_MANIFEST_DIR"));
    let listed = elara(here, &["list", "--format", "json"]);
    let listed: serde_json::Value = serde_json::from_str(&listed).expect("it is JSON");
    let name = |entry: &serde_json::Value| entry["name"].as_str().map(str::to_owned);
    let names: Option<Vec<String>> = listed.as_array().expect("a list").iter().map(name).collect();
    let names = names.expect("a name is a text");

    let (patterns, others): (Vec<&str>, Vec<&str>) = names
        .iter()
        .map(String::as_str)
        .partition(|name| PATTERNS.iter().any(|pattern| pattern.name == *name));

    let explained = |names: &[&str]| elara(here, &[&["explain"], names].concat());
    let pages = explained(&others);
    for name in others {
        assert!(pages.contains(&format!("{name} (")), "{name}");
    }

    let pages = explained(&patterns);
    for name in patterns {
        assert!(pages.contains(&format!("{name} (pattern)")), "{name}");
    }
    for mark in ["**", "`", "](", "##"] {
        assert!(!pages.contains(mark), "a terminal gets no Markdown: {mark} in {pages}");
    }
}

#[test]
fn a_new_scenario_is_ok_with_every_seed() {
    let folder = temp_dir::TempDir::new().expect("there is room");
    elara(folder.path(), &["new", "mine"]);
    let seeds = effort::sample_size("6", "20");
    elara(folder.path(), &["sweep", "mine.json", "--seeds", seeds, "--no-remember"]);
}
