//! Where the kernel cannot guard a run, a test says so. The test runs itself again, under a filter
//! that imitates a container.

use std::process::Command;
use std::{env, thread};

use crate::common::scripted;

const FORBID: &str = concat!(env!("CARGO_MANIFEST_DIR"), "/../../tests/programs/forbid.py");
const NOT_GUARDED: &str =
    "Not tested  system calls that reach the real machine: the run is not guarded";

#[test]
fn a_test_says_that_it_is_not_guarded_only_without_seccomp() {
    if env::var_os("IS_CHILD").is_some() {
        return scripted(async |_| Ok(std::fs::write("state", "simulated")?)).expect_ok(1..=2);
    }

    support::needs::tool("python3");
    for (profile, is_guarded) in [("docker", true), ("no-seccomp", false)] {
        let mut test = Command::new("python3");
        test.args([FORBID, profile]).arg(env::current_exe().unwrap());
        test.args([thread::current().name().unwrap(), "--exact", "--nocapture"]);
        let output = test.env("IS_CHILD", "").output().unwrap();
        assert!(output.status.success(), "{}", support::stderr(&output));

        let printed = String::from_utf8_lossy(&output.stdout);
        assert!(printed.contains("1 passed"), "{printed}");
        assert_eq!(printed.contains(NOT_GUARDED), !is_guarded, "{profile}:\n{printed}");
    }
}
