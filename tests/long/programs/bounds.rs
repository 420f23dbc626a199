//! Whatever a program writes, elara ends soon with a short report that is safe on a terminal. A
//! command that cannot be started is a mistake in the input.

use std::fs;
use std::process::Command;

use support::elara_path;
use support::user::failure_file;
use support::{needs, stderr};
use temp_dir::TempDir;

use super::maelstrom::run;

const OPTIONS: &str = "-w echo --node-count 1 --time-limit 2 --seed 1";

#[test]
fn excessive_output_is_a_short_violation() {
    for (misbehavior, text) in [
        ("floods-output", "n0 wrote a line of more than 16 MiB"),
        ("long-line", "n0 wrote a line of more than 16 MiB"),
        ("deep-line", "n0 wrote a line that is not a message"),
        ("deep-reply", "n0 sent c0 a body that is nested more than 127 levels deep"),
        ("not-utf-8", "n0 wrote a line that is not a message"),
        ("huge-node", "which is no node, client or service"),
        ("huge-index", "needs `index`, a whole number below 2^63"),
        ("far-indices", "n0 applies index 32769 after index 1"),
    ] {
        let (code, report) = run(&format!("hostile.py {misbehavior}"), OPTIONS);
        assert!(report.len() < 5_000, "{misbehavior}: the report has {} bytes", report.len());
        assert!(code == 1 && report.contains(text), "{misbehavior}: {report}");
    }
}

#[test]
fn messages_that_nobody_expects_are_ignored() {
    let (code, report) = run("hostile.py strays", OPTIONS);
    assert_eq!(code, 0, "{report}");
}

#[test]
fn program_output_cannot_control_the_terminal() {
    let options = format!("{OPTIONS} -v --log-stderr --log-net --color never");
    for (misbehavior, starts) in [
        ("escapes", &["mark", "kind", "error", "log"][..]),
        ("escapes-and-exits", &["last"]),
        ("escapes-in-a-field", &["field"]),
    ] {
        let (_, report) = run(&format!("hostile.py {misbehavior}"), &options);
        assert!(!report.contains(['\x1b', '\x07', '\r', '\u{9b}', '\u{202e}']), "{report:?}");
        for start in starts {
            assert!(report.contains(&format!("{start}\\u001b")), "no {start} in {report}");
        }
    }
}

#[test]
fn a_command_that_cannot_be_started_is_bad_input() {
    needs::ptrace();
    let folder = TempDir::new().expect("a folder for the test");
    let files = r"echo > plain; echo '#!/no/such/shell' > foreign; printf '#!/bin/sh\r\n' > windows
        echo '#!/usr/bin/env no-such-language' > unusual; chmod +x foreign windows unusual";
    let made = Command::new("sh").args(["-c", files]).current_dir(folder.path()).status();
    assert!(made.expect("a shell starts").success());
    let file = failure_file("no-such-command").to_string();
    fs::write(folder.child("failure.json"), file).expect("there is room");

    for (arguments, remedy) in [
        ("run -w echo --node no-such-command", "install it, or give its path"),
        ("run -w echo --node foreign", "write ./foreign"),
        ("run -w echo --node ./missing", "build it"),
        ("run -w echo --node ./plain", "chmod +x ./plain"),
        ("run -w echo --node ./unusual", "needs the interpreter no-such-language"),
        ("run -w echo --bin missing", "build it"),
        ("run -w echo --bin plain", "chmod +x plain"),
        ("run -w echo --bin foreign", "needs the interpreter /no/such/shell"),
        ("run -w echo --bin windows", "the line ends of Windows"),
        ("run failure.json", "install it, or give its path"),
        ("replay failure.json", "install it, or give its path"),
        ("sweep failure.json --seeds 2 --no-remember", "install it, or give its path"),
        ("shrink failure.json --out small.json", "install it, or give its path"),
    ] {
        let mut elara = Command::new(elara_path());
        elara.args(arguments.split(' ')).current_dir(folder.path());
        elara.env("ELARA_TRUST", "1").env("XDG_STATE_HOME", folder.path());
        let output = elara.output().expect("elara starts");
        let error = stderr(&output);
        assert!(output.status.code() == Some(2) && error.contains(remedy), "{arguments}: {error}");
    }
}
