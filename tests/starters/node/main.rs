//! A program for a system of your own has the whole command line: what `elara new --node` writes is
//! built, and does what `docs/guides/rust-nodes.md` says.
//!
//! The crate that is written would have all of elara built again, for a workspace of its own. So
//! its code is also the program of this package, and cargo only resolves the crate.

mod verdicts;

use std::ffi::OsString;
use std::fs;
use std::path::{Path, PathBuf};
use std::process::{Command, Output};

use support::playground::{Playground, expect_response};
use temp_dir::TempDir;

const GUIDE: &str = include_str!("../../../docs/guides/rust-nodes.md");

const PROGRAM: &str = env!("CARGO_BIN_EXE_tickets");

const COMMAND: &str = "cargo run -F cli --";

/// The crate.
struct Own {
    /// Has the crate's folder, and deletes it in the end.
    _place: TempDir,
    folder: PathBuf,
}

impl Own {
    /// Writes the crate.
    fn new() -> Self {
        let place = TempDir::new().expect("there is room");
        let made = Command::new(PROGRAM)
            .args(["new", "--node", "tickets"])
            .current_dir(place.path())
            .output();
        let made = made.expect("the program starts");
        assert!(made.status.success(), "{}", text_of(&made));
        let folder = place.child("moved");
        fs::rename(place.child("tickets"), &folder).expect("it is ours");
        // The versions that these tests were built with, which are there without a network.
        let lock = Path::new(env!("CARGO_MANIFEST_DIR")).join("../../../Cargo.lock");
        fs::copy(lock, folder.join("Cargo.lock")).expect("there is room");
        // `cargo fmt --all` loads the vendored workspace like this.
        cargo(&folder.join("vendor/elara"), &["metadata", "--no-deps", "--format-version=1"]);
        let crates = cargo(&folder, &["tree", "--offline", "--prefix=none"]);
        let mut local = crates.lines().filter(|line| line.starts_with("elara"));
        assert!(local.all(|line| line.contains("moved")), "it needs no clone: {crates}");
        let is_built = |name: &str| crates.contains(&format!("\n{name} v"));
        assert!(is_built("elara-proptest"), "{crates}");
        for name in ["elara-linux", "elara-process", "elara-cli", "elara-report", "elara-systems"] {
            assert!(!is_built(name), "a property test does not need {name}");
        }
        let code = fs::read_to_string(folder.join("src/lib.rs")).expect("it was written");
        assert_eq!(
            code,
            include_str!("../../../src/tools/cli/node/lib.rs"),
            "the program of this package is the same code"
        );
        Self { _place: place, folder }
    }

    /// Runs the program with these arguments.
    fn run(&self, arguments: &str) -> Output {
        let mut command = Command::new(PROGRAM);
        command.args(arguments.split(' ')).current_dir(&self.folder);
        assert!(self.read(".cargo/config.toml").contains(&format!("ELARA_COMMAND = {COMMAND:?}")));
        command.env("ELARA_COMMAND", COMMAND);
        command.output().expect("the program starts")
    }

    /// Runs it and returns what it prints, if it ends with this code.
    fn expect(&self, arguments: &str, code: i32) -> String {
        let output = self.run(arguments);
        assert_eq!(output.status.code(), Some(code), "{arguments}\n{}", text_of(&output));
        text_of(&output)
    }

    fn read(&self, file: &str) -> String {
        fs::read_to_string(self.folder.join(file)).expect("it was written")
    }
}

/// Runs cargo, and returns what it prints.
fn cargo(folder: &Path, arguments: &[&str]) -> String {
    let cargo = std::env::var_os("CARGO").unwrap_or_else(|| OsString::from("cargo"));
    let built = Command::new(cargo).args(arguments).current_dir(folder).output();
    let built = built.expect("cargo built these tests");
    assert!(built.status.success(), "cargo {arguments:?}\n{}", text_of(&built));
    text_of(&built)
}

fn text_of(output: &Output) -> String {
    String::from_utf8_lossy(&[&output.stdout[..], &output.stderr].concat()).into_owned()
}

/// The blocks of the guide in this language, as far as it is about `tickets`.
fn blocks(language: &str) -> impl Iterator<Item = &'static str> {
    let begin = format!("```{language}\n");
    let (_, guide) = GUIDE.split_once("\n## What was tested\n").expect("it has the heading");
    let (guide, _) = guide.split_once("\n## An existing crate\n").expect("it has the heading");
    let blocks: Vec<&str> = guide.split(&begin).skip(1).collect();
    blocks.into_iter().map(|rest| rest.split("```").next().unwrap_or_default())
}

#[test]
fn a_program_of_ones_own_has_the_whole_command_line() {
    let own = Own::new();
    // The commands of the guide, in its order. A violation is found where a part of the design is
    // off, but for `shrink`: it ends well if it finds one.
    let mut printed = String::new();
    for line in blocks("sh").flat_map(str::lines) {
        let Some(arguments) = line.strip_prefix("cargo run -F cli -- ") else { continue };
        let fails = arguments.starts_with("run") && arguments.contains("--without");
        let fails = fails || arguments.starts_with("replay");
        printed += &own.expect(arguments, i32::from(fails));
    }
    for line in blocks("text").flat_map(str::lines).filter(|line| *line != "...") {
        assert!(
            printed.contains(line),
            "docs/guides/rust-nodes.md shows, and nothing prints: {line}\n{printed}"
        );
    }
    assert!(own.read("shortest.html").contains("id=\"data\""));

    // The failure is written down with its options, and the program's own name leads back to it.
    let found = own.expect(
        "sweep first.json --without sync-first --set system.options.block=3 \
         --max-failures 1 --keep lost",
        1,
    );
    let replay = "replay lost/first-seed-3-without-sync-first.json";
    assert!(found.contains(&format!("{COMMAND} replay first.json --without")), "{found}");
    assert!(own.read("lost/first-seed-3-without-sync-first.json").contains(r#"{ "block": 3 }"#));
    own.expect(&format!("{replay} --report lost-page.json"), 1);
    assert!(own.read("lost-page.json").contains("unique-ids"));

    // A limit can be set for paired runs too.
    let rows = own.expect("ablate first.json --set system.options.block=3", 0);
    assert!(rows.contains("run first.json --set system.options.block=3"), "{rows}");

    // It knows its own names, and no others.
    own.expect("new second", 0);
    own.expect("run second.json --check-determinism", 0);
    let unknown = own.expect("run second.json --set system.options.blok=3", 2);
    assert!(unknown.contains("did you mean `block`?"), "{unknown}");
    let unknown = own.expect("run second.json --without sync-frist", 2);
    assert!(unknown.contains("did you mean `sync-first`?"), "{unknown}");
    let unknown = own.expect(r#"run second.json --set expect={"violation":"blocks-diffe"}"#, 2);
    assert!(unknown.contains("did you mean `blocks-differ`?"), "{unknown}");
    assert!(own.expect("run west-coast-partition", 2).contains("there is no file"));
    assert!(
        own.expect("explain everything", 2).contains("`cargo run -F cli -- list` shows every name")
    );
    let list = own.expect("list", 0);
    for name in ["tickets", "sync-first", "blocks-differ"] {
        assert!(list.lines().any(|line| line.starts_with(&format!("  {name} "))), "{name}: {list}");
    }
    assert!(list.split(|it: char| !it.is_alphabetic()).all(|word| word != "raft"), "{list}");
    assert!(own.expect("schema", 0).contains("\"blocks-differ\""));
}

const FLAKY: &str = r#"{ "elara": 1, "name": "s", "system": { "kind": "own" },
    "cluster": { "nodes": 1 }, "workload": { "clients": [] }, "duration": "1s" }"#;

#[test]
fn the_playground_has_only_its_systems_and_shows_the_panic_of_a_node() {
    let place = TempDir::new().expect("there is room");
    fs::write(place.child("s.json"), FLAKY).expect("there is room");
    let mut command = Command::new(env!("CARGO_BIN_EXE_flaky"));
    command.arg("playground").env("FAILS_IN", "1").current_dir(place.path());
    let output = command.output().expect("the program starts");
    assert_eq!(output.status.code(), Some(2));
    assert!(text_of(&output).contains("flaky playground my.json`"), "{}", text_of(&output));
    let playground = Playground::start(command.arg("s.json"));
    let run =
        |text: &str| playground.post(&format!(r#"{{"want":"run","name":"s","text":{text:?}}}"#));
    assert!(expect_response(run(FLAKY), "bad luck").contains(r#""verdict":"violation""#));
    expect_response(run(&FLAKY.replace("own", "raft-kv")), r#"{"error":"s:1:"#);
}

#[test]
fn no_command_loses_a_violation_that_does_not_repeat() {
    let place = TempDir::new().expect("there is room");
    fs::write(place.child("s.json"), FLAKY).expect("there is room");
    let run = |arguments: &str, fails_in: &str| {
        let mut command = Command::new(env!("CARGO_BIN_EXE_flaky"));
        command.args(arguments.split(' ')).env("FAILS_IN", fails_in).current_dir(place.path());
        command.output().expect("the program starts")
    };
    assert_eq!(run("replay s.json --seed 1", "").status.code(), Some(0));
    assert_eq!(run("replay s.json --seed 1", "1").status.code(), Some(1), "it runs only once");
    assert_eq!(run("run s.json", "1,2").status.code(), Some(1));
    for (arguments, fails_in) in [
        ("run s.json", "1"),
        ("run s.json -q", "1"),
        ("run s.json --format json", "1"),
        ("run s.json --format junit", "1"),
        ("run s.json --check-determinism --report page.html", "2"),
        ("replay s.json --seed 1 --check-determinism", "2"),
        ("sweep s.json --seeds 1 --no-remember -q --keep found", "1"),
        ("sweep s.json --seeds 1 --no-remember --report page.html", "1,2"),
        ("replay found/s-seed-1.json --check-determinism", "1"),
        ("replay found/s-seed-1.json", "3"),
        ("shrink s.json", "1"),
        ("shrink s.json", "1,2"),
        ("shrink s.json --runs 1", "1,2"),
    ] {
        let output = run(arguments, fails_in);
        let shown = format!("{arguments}, failing in {fails_in}:\n{}", text_of(&output));
        assert_eq!(output.status.code(), Some(4), "{shown}");
        let shown = shown.to_lowercase();
        assert!(shown.contains("bad luck") && shown.contains("not deterministic"), "{shown}");
    }
}
