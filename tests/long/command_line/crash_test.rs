//! `elara crash-test`, with scripts of the shell as programs: replays, exports and shards.

use std::fs;

use support::crash_test::{CrashFolder, EXAMPLE, REPAIRED, field};
use support::program::refused;

/// The example, but its scripts save only these counts.
fn example_with_counts(counts: &str) -> CrashFolder {
    let folder = CrashFolder::new();
    for script in ["save.sh", "repaired.sh"] {
        folder.write(script, &folder.read(script).replace("1 2 3", counts));
    }
    folder
}

#[test]
fn the_guide_shows_its_example_as_it_is() {
    let folder = CrashFolder::new();
    let guide = fs::read_to_string("docs/guides/crash-tests.md").expect("there is a guide");
    let report = folder.expect(1, EXAMPLE);
    let operations = folder.expect(0, &format!("{EXAMPLE} --operations"));
    let operations: String = operations.split_inclusive('\n').take(5).collect();

    for text in [&folder.read("save.sh"), &folder.read("check.sh"), EXAMPLE, &report, &operations] {
        assert!(guide.contains(text), "docs/guides/crash-tests.md must show\n{text}");
    }
    assert_eq!(folder.file_count(), 3, "the real folder is unchanged");
}

#[test]
fn a_pass_suggests_harder_tests_that_work() {
    let folder = CrashFolder::new();
    folder
        .write("repaired.sh", "set -e; echo 1 > new; sync new; mv new count; sync .; echo saved 1");

    let mut line = REPAIRED.to_owned();
    for options in [" --crash-recovery --errors", " --file-system posix --crash-recovery --errors"]
    {
        let report = folder.expect(0, &line);
        let states = if line == REPAIRED { "every state" } else { "each state that was tried" };
        assert!(report.starts_with(&format!("Ok: {states} passed the check (")), "{report}");
        line = field(&report, "Next").to_owned();
        assert_eq!(line, format!("{REPAIRED}{options}"));
    }
    assert!(!folder.expect(0, &line).contains("Next"));
}

#[test]
fn every_replay_command_reproduces_its_finding() {
    let folder = CrashFolder::new();
    let name = "--env \"FILE=it's a \\$name\"";
    // The recovery moves the file away and back, and relies on finding it in its place.
    let recovery = "cat a && mv a b && mv b a";

    for (option, line) in [
        (
            "--lose",
            format!(
                "{name} --run 'echo 1 > \"$FILE\"; echo ok' --check '! read x || test \
            -s \"$FILE\"'"
            ),
        ),
        (
            "--fail",
            "--run 'echo 1 > a; sync a; echo ok' --check '! read x || test -s a' \
            --errors"
                .into(),
        ),
        (
            "--second-at check:",
            format!(
                "--setup ': > a' --run 'echo 1 > c' --check '{recovery}' \
            --crash-recovery"
            ),
        ),
        (
            "posix",
            "--run 'echo 1 > a; sync a; echo ok' --check '! read x || test -s a' \
            --file-system posix"
                .into(),
        ),
    ] {
        let report = folder.document(1, &format!("elara crash-test {line}"));
        for group in report["groups"].as_array().expect("a list") {
            let replay = group["replay"].as_str().expect("a text");
            assert!(replay.contains(option), "{replay}");
            let again = &folder.document(1, replay)["groups"][0];
            assert_eq!(
                (&again["finding"], &again["replay"]),
                (&group["finding"], &group["replay"])
            );
        }
    }
}

#[test]
fn an_exported_folder_fails_without_elara_and_is_never_overwritten() {
    let folder = example_with_counts("1");
    let next = field(&folder.expect(1, EXAMPLE), "Next").to_owned();
    for line in [&next, &format!("{EXAMPLE} --export 'first one/'")] {
        let report = folder.expect(1, line);
        let complaint = folder.expect(1, field(&report, "Natively"));
        assert_eq!(complaint, "the count is gone\n");
        refused(&folder.output(line), "exists already");
    }

    let report = folder.expect(0, &format!("{EXAMPLE} --at 5 --export whole"));
    folder.expect(0, field(&report, "Natively"));
    assert_eq!([folder.read("whole/count"), folder.read("whole.stdout")], ["1\n", "saved 1\n"]);
    folder.expect(0, &format!("{REPAIRED} --export nothing"));
    assert!(!folder.path("nothing").exists());
}

#[test]
fn neither_threads_nor_shards_change_the_result() {
    let folder = example_with_counts("1 2");
    let whole = folder.document(1, &format!("{EXAMPLE} --jobs 1"));
    assert_eq!(folder.document(1, &format!("{EXAMPLE} --jobs 2")), whole);

    for shard in 1..=2 {
        folder.output(&format!("{EXAMPLE} --shard {shard}/2 --out {shard}.json"));
    }
    let merged = folder.document(1, "elara merge 2.json 1.json");
    assert_eq!(merged["points"], whole["points"]);
    assert_eq!(merged["groups"].as_array().map(Vec::len), Some(1));
    for key in ["finding", "replay"] {
        assert_eq!(merged["groups"][0][key], whole["groups"][0][key]);
    }

    refused(&folder.output("elara merge 1.json"), "shard");
    refused(&folder.output("elara merge 1.json 1.json"), "shard");
    folder.write("other.json", "{}");
    refused(&folder.output("elara merge 1.json other.json"), "is not the result of a crash test");
}

#[test]
fn a_check_that_hangs_fails_and_a_busy_one_can_be_stopped() {
    let folder = CrashFolder::new();
    let line =
        |endless| format!("elara crash-test --run ': > a' --check '! test -e a || {endless}'");
    let report = folder.expect(1, &line("sleep 1000"));
    assert!(report.contains("did not end within"), "{report}");
    assert!(report.contains("The check also fails if the program ends"), "{report}");

    let report = folder.expect(3, &(line("while echo again; do :; done") + " --for 500ms"));
    assert!(report.contains("stopped"), "{report}");
}

#[test]
fn bad_input_is_refused_and_changes_nothing() {
    let folder = CrashFolder::new();
    for (options, reason) in [
        ("--run ./missing --check true", "missing"),
        ("--run 'sh save.sh' --check ./missing", "missing"),
        ("--run 'echo broken >&2; exit 7' --check true", "broken"),
        ("--run 'while sleep 1000; do :; done' --check true", "did not end within"),
        ("--setup 'exit 7' --run 'sh save.sh' --check true", "setup"),
        ("--run 'sh save.sh' --check false", "check"),
        ("--run 'sh save.sh' --check ''", "the command is empty"),
        ("--run 'sh save.sh' --errors", "--check"),
        ("--run 'sh save.sh' --env NAME", "`LANG=C`"),
        ("--run 'sh save.sh' --export crashed", "--export needs a state"),
        ("--run 'sh save.sh' --check true --export no/such", "cannot write no/such"),
        ("--run 'sh save.sh' --check true --lose 'writes count'", "--at"),
        ("--run 'sh save.sh' --check true --at 3 --lose count", "a loss is a word and a path"),
        (
            "--run 'sh save.sh' --check true --at 3 --lose 'writes other' --export crashed",
            "writes count",
        ),
        ("--run 'sh save.sh' --check true --at 99", "16 operations"),
        ("--run 'sh save.sh' --check true --at 3 --fail 2:EPERM", "`3:EIO`"),
        ("--run 'sh save.sh' --check true --at 5 --fail 5:EIO", "operation 5"),
        ("--run 'sh save.sh' --check true --at 5 --second-at check:9", "operation"),
        ("--run 'sh save.sh' --check true --at 5 --killed --second-at check:1", "second run"),
        ("--run 'sh save.sh' --at 5 --second-at check:1", "there is none"),
    ] {
        refused(&folder.output(&format!("elara crash-test {options}")), reason);
    }
    assert_eq!(folder.file_count(), 3);
}
