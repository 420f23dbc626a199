//! `--open` shows the page of a run.

use std::fs;
use std::os::unix::fs::PermissionsExt;
use std::path::Path;
use std::process::{Command, Output};

use support::stderr;

const SMALL: &str = r#"{ "elara": 1, "name": "NAME", "duration": "100ms",
    "system": { "kind": "raft-kv" }, "cluster": { "nodes": 1 } }"#;

fn elara(folder: &Path, arguments: &[&str]) -> Command {
    let mut command = Command::new(env!("CARGO_BIN_EXE_elara"));
    command.args(arguments).current_dir(folder).env_remove("CI");
    command
}

/// Runs a scenario with `--report`. `opener` is the script that stands in for `xdg-open`, if any.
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
fn open_starts_the_browser_or_prints_the_path_of_the_page() {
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

    let script = format!("#!/bin/sh\necho \"$1\" > {}/opened\n", folder.display());
    let opened = run_with_page(&folder, "--open=always", Some(&script));
    assert_eq!(stderr(&opened), "");

    // elara does not wait for the opener.
    let is_called =
        || fs::read_to_string(folder.join("opened")).is_ok_and(|text| text.trim() == page);
    for _ in (0..600).take_while(|_| !is_called()) {
        std::thread::sleep(std::time::Duration::from_millis(100));
    }
    assert!(is_called());
}
