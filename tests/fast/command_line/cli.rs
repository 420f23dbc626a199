//! The program from outside: exit codes, and what goes to standard output and what to standard
//! error.

use std::fs;
use std::process::Output;

use support::program::{SMALL, elara, elara_reading, out, refused};
use support::stderr;

#[test]
fn the_help_begins_with_what_elara_is() {
    for arguments in [&[][..], &["-h"], &["--help"]] {
        let output = elara(arguments);
        assert_eq!(output.status.code(), Some(0));

        let help = out(&output);
        let (about, _) = help.split_once("\nExamples:\n  elara").expect("examples follow");
        assert!(about.to_lowercase().contains("deterministic simulation testing"), "{help}");
    }
}

#[test]
fn the_help_of_a_command_begins_with_examples() {
    for arguments in [
        &["run", "--help"][..],
        &["replay", "--help"],
        &["new", "--help"],
        &["ablate", "--help"],
        &["compare", "--help"],
        &["explain", "--help"],
    ] {
        let output = elara(arguments);
        assert_eq!(output.status.code(), Some(0));
        assert!(out(&output).starts_with("Examples:\n  elara"), "{arguments:?}");
        assert_eq!(stderr(&output), "");
    }
}

#[test]
fn the_command_help_prints_the_help_of_a_command() {
    assert_eq!(out(&elara(&["help", "run"])), out(&elara(&["run", "--help"])));

    let help = out(&elara(&["help"])).replace('\n', " ");
    for term in ["deterministic simulation testing", "fault injection", "counterexample", "fsync"] {
        assert!(help.contains(term), "{term}: {help}");
    }

    refused(&elara(&["help", "rum"]), "rum");
}

#[test]
fn a_long_help_begins_with_a_few_common_options_and_groups_the_others() {
    for command in ["run", "replay", "sweep", "shrink", "compare", "check", "crash-test"] {
        let help = out(&elara(&[command, "--help"]));
        let (_, options) = help.split_once("\nOptions:\n").expect("it has options");
        let common = options.lines().take_while(|line| line.is_empty() || line.starts_with(' '));
        let is_option = |line: &&str| line.get(6..8) == Some("--");

        assert!(common.filter(is_option).count() <= 8, "{help}");
        assert!(options.contains("\nOutput:\n"), "{help}");
    }
}

#[test]
fn each_short_help_fits_one_screen_and_each_command_has_a_man_page() {
    let place = support::folder::TestFolder::new();
    assert!(place.elara("man pages").status.success());
    assert!(place.read("pages/elara-sweep.1").contains("failures"));

    for page in place.files("pages") {
        let command = page.trim_end_matches(".1").replacen('-', " ", 1).replace("elara", "");
        let help = place.command(format!("{command} -h").trim()).env("COLUMNS", "80").output();
        let help = out(&help.expect("it starts"));
        assert!((3..=30).contains(&elara_report::text::rows(&help, 80)), "{help}");
    }
}

#[test]
fn bad_usage_exits_with_2_and_suggests_a_fix() {
    refused(&elara(&["rum"]), "'run'");
    refused(&elara(&["run"]), "SCENARIO");
    refused(&elara(&["explain"]), "elara list");
    refused(&elara(&["run", "x", "--sede", "1"]), "--seed");
    refused(&elara(&["run", "x", "--seed", "x"]), "git commit hash");
    refused(&elara(&["run", "x", "--seed", "-1"]), "a whole number below 2^64");
    let unknown = ["run", "west-coast-partition", "--without", "prevote"];
    refused(&elara(&unknown), "did you mean `pre-vote`?");
    refused(&elara(&["run", "x", "-q", "-v"]), "cannot be used with");
    refused(&elara(&["run", "a", "b", "--trace", "t"]), "a file holds one run");
    refused(&elara(&["run", "x", "--trace", "t.json"]), ".jsonl, .perfetto.json");
    refused(&elara(&["run", "x", "--diagram", "d.png"]), "ends in .svg");
    refused(&elara(&["list", "checkrs"]), "checkers");
    refused(&elara(&["compare", "west-coast-partition"]), "--without NAME");
    refused(&elara(&["compare", "x", "--seed=1", "--seed=2", "--seed=3"]), "at most two seeds");
}

#[test]
fn a_missing_scenario_exits_with_2() {
    refused(&elara(&["run", "west-cost-partition"]), "did you mean `west-coast-partition`?");
    refused(&elara(&["run", "no/such/file.json"]), "`elara list scenarios`");
    refused(&elara(&["run", env!("CARGO_TARGET_TMPDIR")]), "is a directory");
}

#[test]
fn a_wrong_scenario_is_shown_with_its_line() {
    let wrong = SMALL.replace("\"duration\"", "\"durration\"");
    let output = elara_reading(&["run", "-"], &wrong);

    refused(
        &output,
        "-:1:32: durration: unknown key `durration` in the scenario; did you mean `duration`?",
    );

    let lines: Vec<String> = stderr(&output).lines().map(str::to_owned).collect();
    assert_eq!(lines.len(), 3);
    assert_eq!(lines[1].find("\"durration\""), lines[2].find('^'));
}

#[test]
fn a_file_too_large_is_refused_before_it_is_read() {
    let folder = temp_dir::TempDir::new().expect("there is room");
    let path = folder.path().join("large.json");
    let file = fs::File::create(&path).expect("it can be made");
    file.set_len(100 << 20).expect("it can be sparse");

    refused(&elara(&["run", path.to_str().expect("it is text")]), "larger than 16 MiB");
}

#[test]
fn only_a_recorded_failure_is_replayed() {
    refused(&elara_reading(&["replay", "-"], SMALL), "is not a recorded failure");
}

#[test]
fn replay_warns_if_another_version_made_the_record() {
    let record = fs::read_to_string("scenarios/without/write-ahead-log.json").expect("it is there");
    let mut record: serde_json::Value = record.parse().expect("it is JSON");
    record["failure"]["digest"] = "0123456789abcdef".into();
    record["failure"]["elara"] = "0.0.7".into();

    let changed = elara_reading(&["replay", "-"], &record.to_string());
    assert_ne!(changed.status.code(), Some(4), "that is only for unchanged inputs");
    let message = stderr(&changed);
    assert!(message.contains("it was recorded by elara 0.0.7, and this is "), "{message}");
}

#[test]
fn completions_are_generated_only_for_known_shells() {
    let script = elara(&["completions", "bash"]);
    assert_eq!(script.status.code(), Some(0));
    assert!(out(&script).contains("complete -F"));
    refused(&elara(&["completions", "cmd"]), "possible values: bash");
}

#[test]
fn overrides_are_checked_like_the_file() {
    let output = elara_reading(&["run", "-", "--set", "cluster.nodes=0"], SMALL);
    refused(
        &output,
        "--set cluster.nodes=0: cluster.nodes: expected a whole number from 1 to 10000",
    );
}

#[test]
fn explain_lists_the_options_of_a_fault() {
    let options: [(&str, &[&str]); 3] = [
        ("partition", &["clients", "\"ring-majority\"", "isolate", "one-way", "bridge", "pairs"]),
        ("disk", &["lying-sync", "latent-sectors"]),
        ("clock", &["step", "drift-ppm"]),
    ];

    for (fault, names) in options {
        let page = out(&elara(&["explain", fault]));
        for name in names {
            assert!(page.contains(name), "{name} is missing:\n{page}");
        }
        assert!(page.lines().all(|line| line.len() <= 80), "{page}");
    }
}

#[test]
fn ablate_exits_with_2_for_a_name_without_paired_runs() {
    refused(&elara(&["ablate", "majority-qorum"]), "did you mean `majority-quorum`?");
    let alone = "no shipped scenario has a paired run of `regressions/sync-failed-then-power`";
    refused(&elara(&["ablate", "regressions/sync-failed-then-power"]), alone);
}

#[test]
fn piped_output_has_colours_only_on_request() {
    assert!(!out(&elara(&["list"])).contains('\x1b'));
    assert!(out(&elara(&["list", "--color", "always"])).contains('\x1b'));
}

#[test]
fn the_schema_is_json() {
    let output = elara(&["schema"]);
    let schema: serde_json::Value = serde_json::from_str(&out(&output)).expect("it is JSON");
    assert_eq!(schema["$schema"], "https://json-schema.org/draft/2020-12/schema");
}

#[test]
fn random_faults_of_a_seed_are_shown_and_can_be_saved_as_a_scenario() {
    let folder = std::env::temp_dir().join(format!("elara-drawn-{}", std::process::id()));
    fs::create_dir_all(&folder).expect("a folder for the test");
    let file = folder.join("drawn.json");
    let file = file.to_str().expect("a path in UTF-8");

    let swarm = ["run", "-", "--seed", "5", "--set", "nemesis=\"swarm\"", "--without", "pre-vote"];
    let shown = elara_reading(&[&swarm[..], &["--drawn", file, "-v"]].concat(), SMALL);
    assert!(out(&shown).contains("Drawn by the seed"), "{}", stderr(&shown));

    let digest = |output: &Output| {
        let json: serde_json::Value = serde_json::from_slice(&output.stdout).expect("JSON");
        json["digest"].clone()
    };

    let drawn = elara_reading(&[&swarm[..], &["--format", "json"]].concat(), SMALL);
    let again = elara(&["run", file, "--format", "json"]);
    assert_eq!(digest(&drawn), digest(&again), "the file knows its seed, and what is off");

    fs::remove_dir_all(&folder).expect("the folder of the test");
}

#[test]
fn a_warning_shows_its_line_and_does_not_fail_the_run() {
    let slow = SMALL
        .replace(r#""kind": "raft-kv""#, r#""kind": "raft-kv", "options": { "heartbeat": "9s" }"#);
    let output = elara_reading(&["run", "-", "-q"], &slow);

    assert!(out(&output).starts_with("small seed 1: "), "{}", stderr(&output));
    let message = stderr(&output);
    assert!(message.starts_with("warning: -:1:107: system.options.heartbeat: "), "{message}");
    assert_eq!(
        message.lines().nth(1).and_then(|line| line.find("\"9s\"")),
        message.lines().nth(2).and_then(|line| line.find('^'))
    );
}

#[test]
fn patterns_are_listed_by_chapter() {
    let list = out(&elara(&["list", "patterns"]));
    let book = list.lines().skip(2).take(30);
    let chapters =
        book.map(|line| line.trim_start().split(' ').next().and_then(|word| word.parse().ok()));

    assert_eq!(chapters.collect::<Vec<Option<u8>>>(), (3..=32).map(Some).collect::<Vec<_>>());
    assert_eq!(list.lines().nth(32), Some("  from other publications"));
}
