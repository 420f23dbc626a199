//! Starts the program, and reads what it prints.

use std::io::Write;
use std::process::{Command, Output, Stdio};

use super::stderr;

/// The smallest scenario.
pub const SMALL: &str = concat!(
    r#"{ "elara": 1, "name": "small", "duration": "1s", "system": { "kind": "raft-kv" }, "#,
    r#""cluster": { "nodes": 3 } }"#
);

pub fn elara(arguments: &[&str]) -> Output {
    elara_reading(arguments, "")
}

/// Runs the program with this text as its standard input.
pub fn elara_reading(arguments: &[&str], input: &str) -> Output {
    let mut child = Command::new(crate::elara_path())
        .args(arguments)
        .stdin(Stdio::piped())
        .stdout(Stdio::piped())
        .stderr(Stdio::piped())
        .spawn()
        .expect("the program starts");

    let mut stdin = child.stdin.take().expect("it was piped");
    // A program that does not read its input may close it first.
    let _ = stdin.write_all(input.as_bytes());
    drop(stdin);

    child.wait_with_output().expect("the program ends")
}

pub fn out(output: &Output) -> String {
    String::from_utf8(output.stdout.clone()).expect("it is text")
}

/// Asserts exit code 2, an error that contains `because`, and nothing on standard output.
pub fn refused(output: &Output, because: &str) {
    assert_eq!(output.status.code(), Some(2), "{}", stderr(output));
    assert_eq!(out(output), "");
    assert!(stderr(output).contains(because), "{}", stderr(output));
}
