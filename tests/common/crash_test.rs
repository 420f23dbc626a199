//! A folder in which a test runs `elara crash-test`, and the commands that it prints.

#![allow(clippy::disallowed_methods, reason = "the commands are found through the PATH")]

use std::path::{Path, PathBuf};
use std::process::{Command, Output};
use std::{env, fs};

use serde_json::Value;
use temp_dir::TempDir;

use super::{needs, stderr};

/// The example of the guide, which does not sync its file before the rename.
pub const EXAMPLE: &str = "elara crash-test --run 'sh save.sh' --check 'sh check.sh'";
/// The same with the sync.
pub const REPAIRED: &str = "elara crash-test --run 'sh repaired.sh' --check 'sh check.sh'";

/// A folder with the scripts of [`EXAMPLE`] and [`REPAIRED`].
pub struct CrashFolder(TempDir);

impl CrashFolder {
    pub fn new() -> Self {
        needs::ptrace();
        let folder = Self(TempDir::new().expect("there is room"));
        for name in ["save.sh", "check.sh"] {
            let example = Path::new("docs/examples/crash-test").join(name);
            fs::copy(example, folder.path(name)).expect("there is room");
        }

        let repaired = folder.read("save.sh").replace("    mv ", "    sync count.new\n    mv ");
        folder.write("repaired.sh", &repaired);
        folder
    }

    pub fn path(&self, name: &str) -> PathBuf {
        self.0.path().join(name)
    }

    pub fn write(&self, name: &str, text: &str) {
        fs::write(self.path(name), text).expect("there is room");
    }

    pub fn read(&self, name: &str) -> String {
        fs::read_to_string(self.path(name)).expect("it is there")
    }

    pub fn file_count(&self) -> usize {
        fs::read_dir(self.0.path()).expect("a folder").count()
    }

    /// A shell command line, in which `elara` is the program under test.
    pub fn command(&self, line: &str) -> Command {
        let bin = Path::new(crate::elara_path()).parent().expect("it is in a folder");
        let path = format!("{}:{}", bin.display(), env::var("PATH").expect("there is a PATH"));

        let mut shell = Command::new("sh");
        shell.args(["-c", line]).current_dir(self.0.path()).env("PATH", path);
        shell
    }

    /// Runs a line that must end with this code, and returns its standard output.
    #[track_caller]
    pub fn expect(&self, code: i32, line: &str) -> String {
        let output = self.output(line);
        let text = String::from_utf8_lossy(&output.stdout).into_owned();
        assert_eq!(output.status.code(), Some(code), "{line}\n{text}{}", stderr(&output));
        text
    }

    /// Like [`expect`](Self::expect), for the report as JSON.
    #[track_caller]
    pub fn document(&self, code: i32, line: &str) -> Value {
        serde_json::from_str(&self.expect(code, &format!("{line} --format json"))).expect("JSON")
    }

    pub fn output(&self, line: &str) -> Output {
        self.command(line).output().expect("a shell starts")
    }
}

/// The value of a field of a report, such as `Next`.
#[track_caller]
pub fn field<'a>(report: &'a str, name: &str) -> &'a str {
    let value = report.lines().find_map(|line| line.strip_prefix(name));
    value.unwrap_or_else(|| panic!("no {name} in\n{report}")).trim()
}
