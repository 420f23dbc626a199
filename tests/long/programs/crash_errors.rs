//! Crash tests with calls that fail, and with real files that change meanwhile.

use std::sync::Once;
use std::sync::atomic::{AtomicU64, Ordering};

use elara_crash_test::Commands;
use elara_crash_test::report::{CrashCase, CrashReport};
use elara_crash_test::search::{CrashOptions, crash_test, replay_case};
use elara_run::report::RunVerdict;
use support::crash_test::CrashFolder;
use support::needs;

/// A folder with the program `errors`.
fn build_errors() -> CrashFolder {
    needs::tool("cc");
    let folder = CrashFolder::new();
    folder.write("errors.c", include_str!("../../programs/errors.c"));
    folder.expect(0, "cc -g errors.c -o errors");
    folder
}

/// The command line that crash-tests `errors`, which ignores the result of this call.
fn line_ignoring(call: &str, size: usize, folder: &CrashFolder) -> String {
    folder.write("expected", &"x".repeat(size));
    let check = "! read _ || { [ -d folder -a -e marker -a -e twin -a ! -e old ] && exec cmp data \
        expected; }";
    format!("elara crash-test --setup ': > old' --run './errors {size} {call}' --check '{check}'")
}

/// Expects one ignored error, with these words, and that its replay fails too.
#[track_caller]
fn assert_ignores(folder: &CrashFolder, line: &str, words: &[&str]) {
    let report = folder.document(1, line);
    let [group] = &report["groups"].as_array().expect("a list")[..] else { panic!("{report:#}") };

    let finding = &group["finding"];
    let text = ["explanation", "conclusion", "places", "file-systems"]
        .map(|key| finding[key].to_string())
        .concat();
    assert!(
        finding["mistake"] == "ignored-error" && words.iter().all(|word| text.contains(word)),
        "{report:#}"
    );

    folder.expect(1, group["replay"].as_str().expect("a text"));
}

#[test]
fn each_kind_of_call_fails_and_is_reported_as_the_program_saw_it() {
    let folder = build_errors();
    for (call, words) in [
        ("mkdir", "got ENOSPC from the creation of folder"),
        ("create", "got ENOSPC from the creation of marker"),
        ("write", "got EIO from a write to new"),
        ("count", "got a short count from a write to new that ended at offset 4,096"),
        ("resize", "got EIO from the change of length of new"),
        ("link", "got EIO from the creation of twin"),
        ("rename", "got EIO from the rename of new to data"),
        ("remove", "got EIO from the removal of old"),
    ] {
        // These need no loss, and a kill leaves far fewer states.
        let line = line_ignoring(call, 5000, &folder) + " --errors --faults kill";
        assert_ignores(&folder, &line, &[words]);
    }
}

#[test]
fn a_program_that_exits_or_waits_for_room_passes() {
    let folder = build_errors();
    for call in ["none", "patient"] {
        folder.expect(0, &(line_ignoring(call, 100, &folder) + " --errors --file-system posix"));
    }
}

#[test]
fn on_ext4_no_close_fails_and_no_write_ends_inside_a_block() {
    needs::tool("addr2line");
    let folder = build_errors();
    for (call, words, place) in [
        ("close", "got EIO from a close of new", "is in main at errors.c:41."),
        ("count", "short count", "is in fill at errors.c:25, called from main at errors.c:39."),
    ] {
        let line = line_ignoring(call, 100, &folder) + " --errors";
        folder.expect(0, &line);
        assert_ignores(&folder, &(line + " --file-system posix"), &[words, place, "[\"posix\"]"]);
    }
}

/// The kernel passes a long write to the disk in parts.
#[test]
fn an_error_late_in_a_long_write_is_a_short_count() {
    let folder = build_errors();
    let line = line_ignoring("count", 1_100_000, &folder) + " --fail 5:EIO --at 12";
    assert_ignores(
        &folder,
        &line,
        &["short count from a write to new that ended at offset 1,048,576"],
    );
}

#[test]
fn a_full_disk_stays_full_and_the_call_that_matters_is_blamed() {
    let folder = CrashFolder::new();
    for (twice, words) in [
        ("echo 1 > b || echo 1 > b", "got ENOSPC from a write to b"),
        ("mv a b || mv a b", "got ENOSPC from the rename of a to b"),
    ] {
        let run = format!("echo begun > log; {twice}; sync; echo done");
        let setup = if twice.starts_with("mv") { "echo 1 > a" } else { ": > b" };
        let line = format!(
            "elara crash-test --errors --setup '{setup}' --run '{run}' --check '! read _ || [ -s b \
             ]'"
        );
        assert_ignores(&folder, &line, &[words]);
    }
}

#[test]
fn a_harmless_failure_of_an_fsync_is_not_blamed_for_a_later_write() {
    let folder = CrashFolder::new();
    let line = "elara crash-test --run 'echo 1 > a; sync a; echo 1 > new; mv new b' \
                --check '[ ! -e b ] || [ -s b ]' --faults kill --fail 3:ENOSPC --at 6";
    assert_ignores(&folder, line, &["got ENOSPC from a write to new", "a write that fails"]);
}

fn commands(folder: &CrashFolder, run: &str, check: &str) -> Commands {
    Commands {
        run: run.into(),
        check: Some(check.into()),
        folder: folder.path(""),
        ..Commands::default()
    }
}

#[track_caller]
fn assert_unknown(report: &CrashReport, file: &str) {
    let is_named = report.doubts.concat().contains(&format!("/{file} has changed"));
    assert!(report.verdict() == RunVerdict::Unknown && is_named, "{report:#?}");
}

#[test]
fn a_real_file_that_changes_between_two_checks_gives_unknown_if_they_read_it() {
    for (check, change, file) in [
        ("read x < real; [ $x = 1 ]", "cp -p real a; echo 2 > real; touch -r a real", Some("real")),
        ("[ -s real ]", ": > real", Some("real")),
        ("[ ! -x real ]", "chmod +x real", Some("real")),
        ("[ -e real ]", "rm real", Some("real")),
        ("[ ! -e new ]", ": > new", Some("new")),
        ("set -- r*; [ $# = 2 ]", ": > rest", Some("rest")),
        ("[ -e link ]", "ln -sf nothing link", Some("link")),
        ("./tool", "cp /bin/false a; mv a tool", Some("tool")),
        ("[ -d . -a -s real ]", ": > new; : > tool", None),
        ("echo *", "echo 2 >> real", None),
    ] {
        let folder = CrashFolder::new();
        let once = Once::new();
        folder.expect(0, "echo 1 > real; ln -s real link; cp /bin/true tool");
        let watch = &|_| once.call_once(|| drop(folder.expect(0, change)));
        let commands = commands(&folder, "for n in 1 2 3 4; do echo $n >> log; done", check);

        // The recoveries come after the change, even if all states were checked before it.
        let options = CrashOptions { watch, crashes_recovery: true, ..CrashOptions::default() };
        let report = crash_test(&commands, &options).unwrap();

        assert!(once.is_completed());
        match file {
            Some(file) => assert_unknown(&report, file),
            None => assert_eq!(report.verdict(), RunVerdict::Ok, "{report:#?}"),
        }
    }
}

#[test]
fn a_real_file_that_changes_under_the_run_gives_unknown_even_if_that_fails() {
    let folder = CrashFolder::new();
    folder.write("real", "");
    let stop = &|| {
        folder.write("real", &(folder.read("real") + "x"));
        false
    };
    let options = CrashOptions { stop, ..CrashOptions::default() };
    let commands = commands(&folder, "[ -e real ]; sleep 1; false", "false");
    assert_unknown(&crash_test(&commands, &options).unwrap(), "real");
    assert_unknown(&replay_case(&commands, &options, &CrashCase::default(), None).unwrap(), "real");
}

#[test]
fn the_steps_and_the_explanation_have_a_short_count_and_the_error_that_follows_it() {
    let folder = CrashFolder::new();
    folder.write("text", &"x".repeat(6000));
    let line =
        "elara crash-test --run 'dd if=text of=a bs=8K; mv a b' --check '[ ! -e b ] || cmp b text'";
    let words = ["got a short count", "got ENOSPC", "The check ran on the files as they were"];
    assert_ignores(&folder, &format!("{line} --fail 2:ENOSPC --at 4"), &words);

    let operations = folder.expect(0, &format!("{line} --fail 2:ENOSPC --operations"));
    assert!(
        operations.contains("2 got a short count") && operations.contains("3 got ENOSPC"),
        "{operations}"
    );
    for wrong in ["--fail 9:EIO --operations", "--fail 2:EIO", "--lose 'writes a' --operations"] {
        folder.expect(2, &format!("{line} {wrong}"));
    }
}

#[test]
fn errors_come_before_the_further_states_of_a_power_failure() {
    let folder = CrashFolder::new();
    let run = "for name in a b; do seq 20000 | dd of=$name bs=64k iflag=fullblock; done";
    let states = AtomicU64::new(0);
    let options = CrashOptions {
        injects_errors: true,
        watch: &|progress| states.store(progress.states, Ordering::Relaxed),
        stop: &|| states.load(Ordering::Relaxed) > 250,
        ..CrashOptions::default()
    };

    let report = crash_test(&commands(&folder, run, "true"), &options).unwrap();
    let errors = report.errors.expect("they were asked for");
    assert!(errors.tested == errors.of && errors.of > 0, "{report:#?}");
    assert!(report.doubts.concat().contains("stopped"), "{report:#?}");
}
