//! `elara watch` runs again after each change, and `--open` shows the page of a run.

use std::fs;
use std::io::{BufRead, BufReader, Read};
use std::os::unix::fs::PermissionsExt;
use std::path::Path;
use std::process::{Child, Command, Output, Stdio};

use crate::common::{interrupt, stderr};

const SMALL: &str = r#"{ "elara": 1, "name": "NAME", "duration": "1s",
    "system": { "kind": "raft-kv" }, "cluster": { "nodes": 3 } }"#;

fn elara(folder: &Path, arguments: &[&str]) -> Command {
    let mut command = Command::new(env!("CARGO_BIN_EXE_elara"));
    command.args(arguments).current_dir(folder).env_remove("CI");
    command
}

/// A program that is ended with the test.
struct Running(Child);

impl Drop for Running {
    fn drop(&mut self) {
        let _ = self.0.kill();
        let _ = self.0.wait();
    }
}

fn next_line(lines: &mut impl BufRead) -> String {
    let mut line = String::new();
    lines.read_line(&mut line).expect("it is text");
    line
}

#[test]
fn a_scenario_runs_again_after_each_change_until_ctrl_c() {
    let folder = temp_dir::TempDir::new().expect("there is room");
    let file = folder.path().join("s.json");
    fs::write(&file, SMALL.replace("NAME", "first")).expect("there is room");
    let mut command = elara(folder.path(), &["watch", "s.json", "-q"]);
    command.stdout(Stdio::piped()).stderr(Stdio::piped());
    let mut watch = Running(command.spawn().expect("the program starts"));
    let mut out = BufReader::new(watch.0.stdout.take().expect("it was piped"));
    let mut notices = BufReader::new(watch.0.stderr.take().expect("it was piped"));
    assert!(next_line(&mut out).starts_with("first seed 1: "));
    assert!(next_line(&mut notices).starts_with("notice: waiting for a change of s.json, "));

    // A mistake is shown, and its correction runs.
    fs::write(&file, SMALL.replace("nodes", "nodse")).expect("there is room");
    assert!(next_line(&mut notices).contains("did you mean `nodes`?"));
    fs::write(&file, SMALL.replace("NAME", "second")).expect("there is room");
    let second =
        (0..3).map(|_| next_line(&mut out)).find(|line| line.starts_with("second seed 1: "));
    assert!(second.is_some());

    interrupt(&watch.0);
    assert_eq!(watch.0.wait().expect("it ends").code(), Some(0));
    let mut rest = String::new();
    notices.read_to_string(&mut rest).expect("it is text");
    assert!(!rest.contains("error"), "{rest}");
}

#[test]
fn standard_input_cannot_be_watched() {
    let output = elara(Path::new("."), &["watch", "-"]).output().expect("the program starts");
    assert_eq!(output.status.code(), Some(2));
    assert!(stderr(&output).contains("standard input does not change"));
}

/// Runs with a page. `opener` is the program that opens files, or there is none.
fn run_with_page(folder: &Path, open: &str, opener: Option<&str>) -> Output {
    fs::write(folder.join("s.json"), SMALL).expect("there is room");
    let path = folder.join("bin");
    fs::create_dir_all(&path).expect("there is room");
    if let Some(script) = opener {
        let program = path.join("xdg-open");
        fs::write(&program, script).expect("there is room");
        fs::set_permissions(&program, fs::Permissions::from_mode(0o755)).expect("it is ours");
    }
    let mut command = elara(folder, &["run", "s.json", "-q", "--report", "page.html", open]);
    command.env("PATH", &path).output().expect("the program starts")
}

#[test]
fn a_page_is_opened_by_the_browser_or_named() {
    let folder = temp_dir::TempDir::new().expect("there is room");
    let folder = folder.path().canonicalize().expect("it is there");
    let page = folder.join("page.html").display().to_string();
    // Not without a terminal, unless the user insists.
    let quiet = run_with_page(&folder, "--open", None);
    assert!(stderr(&quiet).contains("`--open=always`"), "{}", stderr(&quiet));
    let missing = run_with_page(&folder, "--open=always", None);
    assert!(
        stderr(&missing).contains(&format!("open this page yourself: {page}")),
        "{}",
        stderr(&missing)
    );
    assert_eq!(missing.status.code(), quiet.status.code(), "the run counts, not the browser");
    let failing = run_with_page(&folder, "--open=always", Some("#!/bin/sh\nexit 3\n"));
    assert!(
        stderr(&failing).contains(&format!("open this page yourself: {page}")),
        "{}",
        stderr(&failing)
    );

    let script = format!("#!/bin/sh\necho \"$1\" > {}/opened\n", folder.display());
    let opened = run_with_page(&folder, "--open=always", Some(&script));
    assert_eq!(stderr(&opened), "");
    assert_eq!(
        fs::read_to_string(folder.join("opened")).expect("it was called"),
        format!("{page}\n")
    );
}
