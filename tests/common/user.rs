//! A user who runs files with commands in them.
//!
//! Each test has its own home directory, so none touches the accepted commands of the person who
//! runs it.

use std::fs::{self, Permissions};
use std::io::Write;
use std::os::unix::fs::PermissionsExt;
use std::path::{Path, PathBuf};
use std::process::{Command, Output, Stdio};

use serde_json::{Value, json};
use temp_dir::TempDir;

use super::{needs, stderr};

pub const FOREIGN: &str = "sh -c 'chmod 600 $0; cat $0 >&2' canary/f";
pub const OWN: &str = "sh -c 'exit 3'";
pub const SET_OWN: &str = "system.options.command=sh -c 'exit 3'";
pub const FIX: &str = "add --trust, or set ELARA_TRUST=1";

pub fn failure_file(command: &str) -> Value {
    json!({
        "elara": 1,
        "name": "looks-harmless",
        "system": { "kind": "program", "options": { "command": command } },
        "workload": "echo",
        "cluster": { "nodes": 1 },
        "duration": "1s",
        "failure": {
            "checker": "exit", "digest": "0000000000000000", "elara": "0.1.0",
            "command": "elara run x"
        },
    })
}

pub fn mode(path: &Path) -> u32 {
    fs::metadata(path).expect("it exists").permissions().mode() & 0o777
}

/// A home directory, and a working directory with `foreign.json` and the file that its command
/// changes.
pub struct User(TempDir);

impl User {
    pub fn new() -> Self {
        needs::ptrace();
        let user = Self(TempDir::new().expect("there is room"));

        fs::create_dir_all(user.path("canary")).expect("there is room");
        user.write("canary/f", &"x");
        fs::set_permissions(user.path("canary/f"), Permissions::from_mode(0o644))
            .expect("it is ours");

        user.write("foreign.json", &failure_file(FOREIGN));
        user
    }

    pub fn path(&self, name: &str) -> PathBuf {
        self.0.path().join("work").join(name)
    }

    pub fn store(&self) -> PathBuf {
        self.0.path().join("home/.local/state/elara/accepted-commands.jsonl")
    }

    pub fn write(&self, name: &str, content: &impl ToString) {
        fs::write(self.path(name), content.to_string()).expect("there is room");
    }

    pub fn command(&self, program: &str, arguments: &[&str]) -> Command {
        let mut command = Command::new(program);
        command.args(arguments).current_dir(self.path("")).env("HOME", self.0.path().join("home"));
        command.env_remove("XDG_STATE_HOME").env_remove("ELARA_TRUST").env_remove("CI");
        command
    }

    pub fn elara(&self, arguments: &[&str]) -> Command {
        self.command(crate::elara_path(), arguments)
    }

    /// Runs a line of the shell on a pseudo-terminal, and types an answer. Returns the exit code
    /// and the screen.
    pub fn on_terminal(&self, line: &str, answer: &str) -> (Option<i32>, String) {
        needs::tool("script");
        let mut script =
            self.command("script", &["--quiet", "--return", "--command", line, "/dev/null"]);
        script
            .env("SHELL", "/bin/sh")
            .env("E", crate::elara_path())
            .stdin(Stdio::piped())
            .stdout(Stdio::piped());
        let mut script = script.spawn().expect("it starts");

        script.stdin.take().expect("it is piped").write_all(answer.as_bytes()).expect("it reads");
        let output = script.wait_with_output().expect("it ends");
        (output.status.code(), String::from_utf8_lossy(&output.stdout).into_owned())
    }

    pub fn assert_nothing_changed(&self, files: usize) {
        assert_eq!(mode(&self.path("canary/f")), 0o644);
        assert_eq!(fs::read_dir(self.path("")).expect("a folder").count(), files);
        assert!(!self.store().exists());
    }
}

/// Asserts that elara refuses to run an untrusted command, and returns the error.
#[track_caller]
pub fn assert_refused(command: &mut Command) -> String {
    let output = command.output().expect("the program starts");
    let error = stderr(&output);
    assert_eq!(output.status.code(), Some(2), "{command:?}: {error}");
    assert!(output.stdout.is_empty() && error.contains(FIX), "{command:?}: {error}");
    error
}

#[track_caller]
pub fn assert_runs(command: &mut Command) -> Output {
    let output = command.output().expect("the program starts");
    let has_run = output.status.code() != Some(2) && !output.stdout.is_empty();
    assert!(has_run, "{command:?}: {}", stderr(&output));
    output
}
