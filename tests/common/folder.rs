//! A folder in which a test runs sweeps.

use std::fs;
use std::path::PathBuf;
use std::process::{Command, Output};

use serde_json::Value;
use temp_dir::TempDir;

use super::stderr;

/// A store whose leaders need no majority: the node that is cut off goes on alone, and what it
/// acknowledged is lost.
pub const SPLIT: &str = r#"{
  "elara": 1, "name": "split", "system": { "kind": "raft-kv" }, "cluster": { "nodes": 3 },
  "network": { "delay": { "uniform": ["0.5ms", "2ms"] } },
  "workload": {
    "clients": [{ "count": 3 }], "operations": { "write": 1, "read": 1 }, "keys": 2, "think": "20ms"
  },
  "faults": [{ "at": "1s", "partition": ["n1", ["n2", "n3"]], "for": "2s" }],
  "duration": "4s", "without": ["majority-quorum"]
}"#;

/// A temporary folder with two scenarios: `split.json` fails, and `calm.json` passes.
pub struct TestFolder(TempDir);

impl TestFolder {
    pub fn new() -> Self {
        let place = Self(TempDir::new().expect("there is room"));
        let calm = SPLIT.replace("\"majority-quorum\"", "").replace("split", "calm");
        place.write("split.json", SPLIT);
        place.write("calm.json", &calm);
        place
    }

    pub fn path(&self, name: &str) -> PathBuf {
        self.0.path().join(name)
    }

    pub fn write(&self, name: &str, text: &str) {
        fs::write(self.path(name), text).expect("it can be written");
    }

    pub fn read(&self, name: &str) -> String {
        fs::read_to_string(self.path(name)).expect("it is there")
    }

    pub fn files(&self, folder: &str) -> Vec<String> {
        let entries = fs::read_dir(self.path(folder)).expect("a folder");
        let name = |entry: std::io::Result<fs::DirEntry>| {
            entry.expect("an entry").file_name().to_string_lossy().into_owned()
        };
        let mut names: Vec<String> = entries.map(name).collect();
        names.sort();
        names
    }

    pub fn command(&self, arguments: &str) -> Command {
        let mut command = Command::new(crate::elara_path());
        command.args(arguments.split(' ')).current_dir(self.0.path());
        for variable in ["SLURM_ARRAY_TASK_ID", "CI_NODE_INDEX", "JOB_COMPLETION_INDEX"] {
            command.env_remove(variable);
        }
        command
    }

    pub fn elara(&self, arguments: &str) -> Output {
        self.command(arguments).output().expect("the program runs")
    }

    /// Runs a command, and returns the JSON that it prints and its exit code.
    pub fn document(&self, arguments: &str) -> (Value, Option<i32>) {
        let output = self.elara(arguments);
        let document = serde_json::from_slice(&output.stdout)
            .unwrap_or_else(|_| panic!("{arguments}: {}", stderr(&output)));
        (document, output.status.code())
    }

    /// Asserts that a command exits with code 2, and that its error contains `because`.
    pub fn refused(&self, arguments: &str, because: &str) {
        let output = self.elara(arguments);
        assert_eq!(output.status.code(), Some(2), "{arguments}: {}", stderr(&output));
        assert!(stderr(&output).contains(because), "{arguments}: {}", stderr(&output));
    }
}
