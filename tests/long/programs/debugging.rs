//! The ways to look inside a program.

use std::fs;
use std::io::{BufRead, BufReader, Write};
use std::path::Path;
use std::process::{Command, Stdio};

use elara_process::source::name_frames;
use support::elara_path;
use support::needs;
use support::user::failure_file;
use temp_dir::TempDir;

use super::maelstrom::run;
use super::{parse, run_endless};

/// A folder with the program `stuck`.
fn build_stuck() -> TempDir {
    needs::ptrace();
    needs::tool("cc");
    let folder = TempDir::new().expect("a folder for the test");
    let mut compiler = Command::new("cc");
    compiler.args(["-g", "-pthread", "tests/programs/stuck.c", "-o"]).arg(folder.child("stuck"));
    assert!(compiler.status().expect("`cc` starts").success());
    folder
}

/// Asserts that the report about `stuck` has these parts, in this order.
fn assert_reported(failure: &str, parts: &[&str]) {
    needs::tool("addr2line");
    let folder = build_stuck();
    let mut elara = Command::new(elara_path());
    elara.args(["run", "--node", &format!("./stuck {failure}")]).current_dir(folder.path());
    // With a trace, a violation needs no second run.
    elara.args("-w echo --node-count 1 --time-limit 12 --seed 1 --trace trace.jsonl".split(' '));
    let report = String::from_utf8(elara.output().expect("elara starts").stdout).expect("text");

    let mut rest = &*report;
    for part in parts {
        let (_, after) = rest.split_once(part).unwrap_or_else(|| panic!("no `{part}` in {report}"));
        rest = after;
    }
}

#[test]
fn strace_prints_the_calls_of_a_node_and_changes_no_result() {
    let options = "-w echo --node-count 2 --time-limit 2 --seed 1 --format json";
    let result = |(code, text): &(i32, String)| {
        let mut documents = serde_json::Deserializer::from_str(text).into_iter();
        let report: serde_json::Value = documents.next().expect("a report").expect("it is JSON");
        (*code, report["digest"].as_str().expect("a digest").to_owned(), report["verdict"].clone())
    };

    let plain = run("echo.py", options);
    for (option, has_calls) in [("--strace", [true, true]), ("--strace=n1", [false, true])] {
        let traced = run("echo.py", &format!("{options} {option}"));
        assert_eq!(result(&traced), result(&plain));
        let (_, text) = &traced;
        let found = ["n0", "n1"].map(|node| text.contains(&format!("s {node} calls read(0, ")));
        assert_eq!(found, has_calls, "{text}");
    }

    let (code, text) = run("echo.py", &format!("{options} --strace=n2"));
    assert!(code == 2 && text.contains("there is no node `n2`"), "{text}");
}

#[test]
fn a_crash_shows_its_backtrace() {
    let parts = ["(stuck) crashed", "at crashes (stuck.c:10)", "at main (stuck.c:21)"];
    assert_reported("crashes", &parts);
    assert_reported(
        "aborts",
        &["(stuck) crashed", "at aborts (stuck.c:12)", "at main (stuck.c:22)"],
    );
}

#[test]
fn an_endless_computation_shows_its_backtrace() {
    needs::tool("addr2line");
    let folder = build_stuck();
    let file = failure_file(&format!("{} computes", folder.child("stuck").display()));
    let mut report = run_endless(&parse(&file.to_string(), &[]));
    assert!(report.fails() && report.violations[0].checker == "exit", "{report}");

    let thread = &mut report.symptoms[0].symptoms.threads[0];
    assert!(thread.state.ends_with("(stuck) was computing"), "{thread:?}");
    name_frames(thread.backtrace.iter_mut().collect());
    let places = [0, 1].map(|frame| thread.backtrace[frame].source.as_deref());
    assert_eq!(places, ["computes (stuck.c:14)", "main (stuck.c:24)"].map(Some));

    // The command line always has the real limit.
    let waits_for_real_limit = effort::sample_size(false, true);
    if waits_for_real_limit {
        let parts = ["(stuck) was computing", "at computes (stuck.c:14)", "at main"];
        assert_reported("computes", &parts);
    }
}

#[test]
fn a_silent_node_shows_what_its_threads_wait_for() {
    let parts =
        ["waits in clock_nanosleep(", "at counts (stuck.c:18)", "(stuck) spins", "at spins"];
    assert_reported("hangs", &parts);
}

#[test]
fn a_debugger_sees_a_node_as_it_is_at_a_virtual_time() {
    needs::tool("gdb");
    let folder = build_stuck();
    let mut file = failure_file("./stuck hangs");
    file["duration"] = "8s".into();
    fs::write(folder.child("failure.json"), file.to_string()).expect("there is room");

    let replay = |breakpoint: &str| {
        let mut elara = Command::new(elara_path());
        elara.args(["replay", "failure.json", "--debug", breakpoint]).env("ELARA_TRUST", "1");
        elara.current_dir(folder.path()).stdin(Stdio::piped()).stdout(Stdio::piped());
        elara.spawn().expect("elara starts")
    };

    let mut elara = replay("n0@3.5s");
    let mut line = String::new();
    BufReader::new(elara.stdout.take().expect("a pipe")).read_line(&mut line).expect("it is text");
    assert!(line.starts_with("gdb -p ") && line.ends_with("stuck hangs\n"), "{line}");
    let id = line.split(' ').nth(2).expect("it has an id");

    let mut debugger = Command::new("gdb");
    debugger.args([
        "-batch",
        "-nx",
        "-p",
        id,
        "-ex",
        "print seconds",
        "-ex",
        "thread apply all bt",
    ]);
    let seen = debugger.output().expect("gdb starts");
    elara.stdin.as_mut().expect("a pipe").write_all(b"\n").expect("elara reads");
    assert!(elara.wait().expect("elara ends").success());

    let text = String::from_utf8_lossy(&seen.stdout);
    for part in ["$1 = 3\n", "counts () at", "spins (unused"] {
        assert!(text.contains(part), "no `{part}` in {seen:?}");
    }
    assert!(!Path::new("/proc").join(id).exists(), "the process is killed");
    assert_eq!(replay("n0@1000s").wait().expect("elara ends").code(), Some(2));
}
