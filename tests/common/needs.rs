//! Checks that this machine has what a test needs. If it has not, the test fails and says how to
//! get it: a test that is skipped looks like one that has passed.

use std::env;

/// The programs that long tests start, with their packages in Debian and Ubuntu. A plain
/// `cargo test` needs none of them.
const TOOLS: [(&str, &str); 17] = [
    ("addr2line", "binutils"),
    ("c++", "g++"),
    ("cc", "gcc"),
    ("gdb", "gdb"),
    ("go", "golang-go"),
    ("lsof", "lsof"),
    ("node", "nodejs"),
    ("prlimit", "util-linux"),
    ("psql", "postgresql"),
    ("pytest-3", "python3-pytest"),
    ("python3", "python3"),
    ("redis-server", "redis-server"),
    ("script", "bsdutils"),
    ("setpriv", "util-linux"),
    ("ss", "iproute2"),
    ("strace", "strace"),
    ("tshark", "tshark"),
];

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
    let is_supported =
        cfg!(all(target_os = "linux", any(target_arch = "x86_64", target_arch = "aarch64")));
    assert!(is_supported, "this test needs Linux on x86-64 or arm64");

    #[cfg(all(target_os = "linux", any(target_arch = "x86_64", target_arch = "aarch64")))]
    elara_process::check_machine().unwrap_or_else(|reason| panic!("{reason}"));
}
