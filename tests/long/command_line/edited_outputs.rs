//! No option loses an edit of the file that it has written. A new option must join one of the
//! lists here.

use std::collections::BTreeSet;
use std::fs;

use support::folder::TestFolder;
use support::outputs::{assert_done, assert_refused, folder};
use support::program::out;
use support::stderr;

/// What an option does with its earlier output.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Earlier {
    /// It is replaced, unless it has been edited.
    Replaced,
    /// It is always an error.
    Refused,
    /// It stays, and the new output gets another name.
    Kept,
}
use Earlier::{Kept, Refused, Replaced};

const PAGES: &[&str] = &["a.html", "a.json"];
const SVG: &[&str] = &["a.svg"];
const JSON: &[&str] = &["a.json"];
const CSV: &[&str] = &["a.csv"];
const FOLDER: &[&str] = &["a"];

/// An option, a name for each of its formats, and its rule.
type Output = (&'static str, &'static [&'static str], Earlier);

const OF_RUNS: [Output; 7] = [
    ("--report", PAGES, Replaced),
    ("--trace", &["a.jsonl", "a.perfetto.json"], Replaced),
    ("--history", &["a.jsonl", "a.edn"], Replaced),
    ("--diagram", SVG, Replaced),
    ("--plot", SVG, Replaced),
    ("--logs", FOLDER, Replaced),
    ("--export", FOLDER, Refused),
];
const OF_RESULTS: [Output; 2] = [("--out", JSON, Replaced), ("--report", PAGES, Replaced)];
const OF_METRICS: [Output; 2] = [("--csv", CSV, Replaced), ("--plot", SVG, Replaced)];
const OF_PAGE: Output = ("--report", PAGES, Replaced);

/// Each command that writes files, with its outputs. `SEED` stands for 1, 2 and so on.
fn commands() -> Vec<(&'static str, Vec<Output>)> {
    vec![
        ("run short.json --seed SEED", [&OF_RUNS[..], &[("--drawn", JSON, Replaced)]].concat()),
        ("replay short.json --seed SEED", OF_RUNS.to_vec()),
        ("sweep short.json --seeds SEED", [OF_RESULTS, OF_METRICS].concat()),
        ("sweep failing.json --seeds 1 --no-remember --no-shrink", vec![("--keep", FOLDER, Kept)]),
        ("merge SEED.json", [OF_RESULTS, OF_METRICS].concat()),
        ("shrink failing.json --seed SEED --runs 1", vec![("--out", JSON, Replaced), OF_PAGE]),
        ("compare short.json --seed SEED --seed 9", vec![OF_PAGE]),
        ("check h.jsonl --model register", vec![OF_PAGE]),
        (CRASH_TEST, [&OF_RESULTS[..], &[("--export", FOLDER, Refused)]].concat()),
    ]
}

/// It needs Linux.
const CRASH_TEST: &str = "crash-test --run :>x --check true --seed SEED --at 1";

/// The options that name a file which is only read.
const INPUTS: [&str; 1] = ["run --bin"];

/// The placeholders in the help that stand for no file and no folder.
const NO_PATHS: &str = "N N|A..B J K I/N|auto TIME SECONDS MILLISECONDS SHARE STEPS WHEN FORMAT \
    NAME NAME=VALUE PATTERN PATH=VALUE PATH=VALUE,... NODE NODE@TIME COMMAND FAULTS FAULT,... \
    MODEL MODELS LEVEL OBJECTS VALUE CHECKER OPERATION [check:]OPERATION OPERATION:ERROR LOSS \
    SERVER";

#[test]
fn each_option_that_names_a_file_is_tested() {
    let place = TestFolder::new();
    let help = out(&place.elara("--help"));
    let (_, listed) = help.split_once("Commands:\n").unwrap();
    let listed = listed.lines().take_while(|line| !line.is_empty());
    let names = listed.filter_map(|line| line.strip_prefix("  ")?.split(' ').next());
    let names = names.filter(|name| !["", "help"].contains(name));

    let mut found = BTreeSet::new();
    for name in names.chain(["schema", "completions", "man"]) {
        let help = out(&place.elara(&format!("{name} --help")));
        for line in help.lines().map(str::trim).filter(|line| line.starts_with('-')) {
            let Some((option, value)) = line.split_once('<') else { continue };
            let value = value.split('>').next().unwrap();
            if !NO_PATHS.split(' ').any(|known| known == value) {
                let option = option.trim_end_matches([' ', '[', '=']).rsplit(' ').next().unwrap();
                found.insert(format!("{name} {option}"));
            }
        }
    }

    let mut tested = BTreeSet::from(INPUTS.map(str::to_owned));
    for (line, outputs) in commands() {
        let name = line.split(' ').next().unwrap();
        tested.extend(outputs.iter().map(|(option, ..)| format!("{name} {option}")));
    }
    assert_eq!(found, tested, "add a new option to `commands`, `INPUTS` or `NO_PATHS`");
}

/// A folder with the inputs of all [`commands`].
fn inputs() -> TestFolder {
    let place = folder();
    let short = r#"{ "elara": 1, "name": "short", "system": { "kind": "raft-kv" },
        "cluster": { "nodes": 1 }, "workload": { "clients": [{ "count": 1 }], "think": "200ms" },
        "duration": "500ms" }"#;
    place.write("short.json", short);

    // With almost any seed, the power failure loses the write.
    let failing = r#"{ "elara": 1, "name": "failing", "system": { "kind": "lsm-store" },
        "cluster": { "nodes": 1 }, "disk": { "survival": 0 }, "without": ["write-ahead-log"],
        "workload": {
            "clients": [{ "count": 1 }],
            "script": [{ "client": 0, "at": "0s", "do": "write", "key": 0, "value": 10 }]
        },
        "faults": [{ "at": "5ms", "power-failure": "n1" }], "duration": "1s" }"#;
    place.write("failing.json", failing);
    place
}

/// The first file at or below a path.
fn first_file(place: &TestFolder, name: &str) -> Option<String> {
    if !place.path(name).is_dir() {
        return Some(name.to_owned());
    }
    place.files(name).iter().find_map(|inner| first_file(place, &format!("{name}/{inner}")))
}

/// Writes an output, edits it, and repeats the command.
fn assert_edit_survives(place: &TestFolder, line: &str, option: &str, name: &str, rule: Earlier) {
    let command = |seed: &str| format!("{} {option} {name}", line.replace("SEED", seed));
    assert_done(place, &command("1"));
    let file = first_file(place, name).unwrap_or_else(|| format!("{name}/notes"));
    let path = place.path(&file);

    if rule == Replaced {
        // Only a new file has lost its second name.
        fs::hard_link(&path, place.path("link")).unwrap();
        assert_done(place, &command("2"));
        fs::write(place.path("link"), "the old file").unwrap();
        fs::remove_file(place.path("link")).unwrap();
    }

    // The edit keeps the length, the beginning and the end.
    let mut edited = fs::read(&path).unwrap_or_default();
    assert_ne!(edited, b"the old file", "{}", command("2"));
    match edited.len() / 3 {
        0 => edited.extend(b"notes"),
        position => edited[position] ^= 1,
    }
    fs::write(&path, &edited).unwrap();

    match rule {
        Replaced => assert_refused(place, &command("2"), &format!("{file}, which has been edited")),
        Refused => assert_refused(place, &command("2"), "remove it"),
        Kept => _ = assert_done(place, &command("2")),
    }
    assert!(fs::read(&path).unwrap() == edited, "{}", command("2"));
    let output = place.path(name);
    fs::remove_file(&output).or_else(|_| fs::remove_dir_all(&output)).unwrap();
}

#[test]
fn each_option_replaces_its_output_until_that_is_edited() {
    std::thread::scope(|scope| {
        for (line, outputs) in commands() {
            if line == CRASH_TEST && !cfg!(target_os = "linux") {
                continue;
            }
            scope.spawn(move || {
                let place = inputs();
                for seeds in 1..=2 {
                    place.elara(&format!("sweep short.json --seeds {seeds} --out {seeds}.json"));
                }
                for (option, names, rule) in outputs {
                    for name in names {
                        assert_edit_survives(&place, line, option, name, rule);
                    }
                }
            });
        }
    });
}

#[cfg(target_os = "linux")]
#[test]
fn a_capture_is_replaced_until_it_is_edited() {
    support::needs::ptrace();
    let place = TestFolder::new();
    let scenario = r#"{ "elara": 1, "name": "packets", "duration": "1s", "workload": "commands",
        "servers": { "db": { "run": "sleep 9" } },
        "clients": { "count": 1, "run": "bash -c 'echo hello > /dev/udp/db1/7000'; sleep 9" } }"#;
    place.write("s.json", scenario);

    let run = "run s.json --trust --trace a.pcap";
    assert_done(&place, run);
    assert_done(&place, &format!("{run} --seed 2"));

    let mut capture = fs::read(place.path("a.pcap")).unwrap();
    let payload = capture.windows(5).position(|bytes| bytes == b"hello").expect("it has a packet");
    capture[payload] = b'y';
    fs::write(place.path("a.pcap"), capture).unwrap();
    assert_refused(&place, run, "a.pcap, which has been edited");
}

#[test]
fn man_pages_are_replaced_until_one_is_edited() {
    assert_edit_survives(&TestFolder::new(), "man", "--", "pages", Replaced);
}

#[test]
fn a_new_scenario_keeps_an_edited_schema() {
    let place = TestFolder::new();
    for name in ["a", "b"] {
        assert_eq!(stderr(&place.elara(&format!("new {name}"))), "");
    }

    let edited = place.read(".elara.schema.json").replacen("object", "string", 1);
    place.write(".elara.schema.json", &edited);
    assert!(stderr(&place.elara("new c")).contains("is kept"));
    assert!(place.path("c.json").exists() && place.read(".elara.schema.json") == edited);
}

#[test]
fn an_unedited_record_is_replaced_only_from_its_own_input() {
    let place = inputs();
    let shrink = |arguments: &str| format!("shrink --runs 1 {arguments}");
    fs::create_dir(place.path("bugs")).unwrap();
    assert_done(&place, &shrink("failing.json --seed 1 -o bugs/a.json"));
    assert_done(&place, &shrink("failing.json --seed 2 -o bugs/b.json"));

    // The first is the shell's expansion of `-o bugs/*.json`.
    for arguments in [
        "-o bugs/a.json bugs/b.json",
        "split.json -o bugs/a.json",
        "failing.json --without pre-vote -o bugs/a.json",
    ] {
        assert_refused(&place, &shrink(arguments), "bugs/a.json, which is not shrunk from ");
    }
    assert_refused(&place, "run short.json --drawn bugs/a.json", "not a drawn scenario");

    // The records of a sweep are one input with several seeds, except beside the output.
    for seed in 1..=2 {
        place.write(&format!("x-seed-{seed}.json"), &place.read("bugs/b.json"));
        assert_done(&place, &shrink(&format!("x-seed-{seed}.json -o bugs/c.json")));
        assert_done(&place, &shrink("x-seed-1.json -o c.json"));
    }
    assert_refused(&place, &shrink("-o c.json x-seed-2.json"), "not shrunk from x-seed-2.json");
}

#[test]
fn a_copy_of_an_output_is_replaced_too() {
    let [here, there] = [inputs(), inputs()];
    assert_done(&here, "run short.json --history a.edn");
    there.write("b.edn", &here.read("a.edn"));
    assert_done(&there, "run short.json --seed 2 --history b.edn");
}
