//! Checks that this machine has what a test needs. If it has not, the test fails and says how to get it: a test that is skipped
//! looks like one that has passed.

use std::env;
use std::process::Command;
use std::sync::LazyLock;

/// The programs that long tests start, with their packages in Debian and Ubuntu. A plain `cargo test` needs none of them.
const TOOLS: [(&str, &str); 4] =
    [("go", "golang-go"), ("node", "nodejs"), ("python3", "python3"), ("script", "bsdutils")];

/// Fails unless this program is on the `PATH`.
#[track_caller]
pub fn tool(name: &str) {
    let (_, package) = TOOLS.iter().find(|(tool, _)| *tool == name).expect("it is in `TOOLS`");
    let path = env::var_os("PATH").unwrap_or_default();
    let is_found = env::split_paths(&path).any(|folder| folder.join(name).is_file());
    assert!(is_found, "this test needs `{name}` on the PATH: `apt-get install {package}`");
}

/// Fails unless elara can trace a program.
#[track_caller]
pub fn ptrace() {
    static REPORT: LazyLock<String> = LazyLock::new(|| {
        let output = Command::new(env!("CARGO_BIN_EXE_elara"))
            .args(["run", "--node", "sh -c 'exit 3'", "-w", "echo", "--nodes", "1", "-q"])
            .args(["--seed", "1", "--time-limit", "1"])
            .output();
        let output = output.expect("elara starts");
        String::from_utf8_lossy(&[output.stdout, output.stderr].concat()).into_owned()
    });
    assert!(REPORT.contains("it exited with code 3"), "this test needs `ptrace`:\n{}", *REPORT);
}
