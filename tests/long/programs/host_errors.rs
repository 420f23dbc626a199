//! An error of the real machine is exit 2 with a remedy, and never a verdict about the program.

use std::fs;
use std::os::unix::fs::MetadataExt;
use std::process::{Command, Output, Stdio};

use nix::sys::signal::{Signal, kill};
use nix::unistd::Pid;
use serde_json::json;
use support::elara_path;
use support::user::User;
use support::{needs, stderr};

/// Commands of elara that pass on a sound machine. All of them execute `work`.
fn commands(user: &User, work: &str) -> [Vec<String>; 4] {
    let clients = json!({ "run": work, "count": 1 });
    let servers = json!({ "db": { "run": "sleep 1000" } });
    let scenario = json!({
        "elara": 1, "name": "it", "servers": servers, "clients": clients, "workload": "commands",
        "nemesis": [], "duration": "1s",
    });
    user.write("it.json", &scenario);

    [
        &["run", "it.json"][..],
        &["sweep", "it.json", "--seeds", "2", "--jobs", "2"],
        &["crash-test", "--run", &format!("{work}; echo > a; sync"), "--check", "true"],
        &["crash-test", "--run", "echo > a", "--check", &format!("test -e a || exit 0; {work}")],
    ]
    .map(|words| words.iter().map(ToString::to_string).collect())
}

#[track_caller]
fn assert_remedy(command: &Command, output: &Output, remedy: &str) {
    let error = stderr(output);
    assert!(output.status.code() == Some(2) && error.contains(remedy), "{command:?}: {output:?}");
    // A sweep reports its results so far, which must have no failure.
    let reports_no_failure =
        output.stdout.is_empty() || output.stdout.starts_with(b"Unknown, because");
    assert!(reports_no_failure, "{command:?}: {output:?}");
}

fn elara_with_limit(user: &User, limit: &str) -> Command {
    needs::tool("prlimit");
    needs::tool("setpriv");
    let mut command = user.command("setpriv", &[]);

    // Root has no limit of processes. It stays the effective user, who may read the files.
    if fs::metadata(user.path("")).expect("it exists").uid() == 0 {
        command.args([
            "--ruid=61234",
            "--bounding-set=-sys_admin,-sys_resource",
            "--inh-caps=-all",
        ]);
    }

    command.args(["prlimit", limit, elara_path()]).env("ELARA_TRUST", "1");
    command
}

#[test]
fn a_limit_of_the_machine_is_named() {
    let user = User::new();
    let work = "for i in $(seq 40); do sleep 0.1 < file-$i & done; wait";
    (1..=40).for_each(|number| user.write(&format!("file-{number}"), &""));

    for (limit, remedy) in [
        ("--nproc=1", "`ulimit -u`"),
        ("--nproc=2", "`ulimit -u`"),
        ("--nproc=20", "`ulimit -u`"),
        ("--nofile=30", "`ulimit -Hn`"),
        ("--as=4000000000", "`ulimit -v`"),
        ("--fsize=1000", "`ulimit -f`"),
    ] {
        for arguments in commands(&user, work) {
            let mut command = elara_with_limit(&user, limit);
            let output = command.args(arguments).output().expect("it starts");
            assert_remedy(&command, &output, remedy);
        }
    }
}

#[test]
fn a_soft_limit_of_memory_does_not_reach_programs() {
    let user = User::new();
    let run = "dd if=/dev/null of=a bs=3G; sync; dd if=a bs=3G";
    let mut command = user.command("prlimit", &["--data=1000000000:", elara_path()]);
    let output =
        command.args(["crash-test", "--run", run, "--operations"]).output().expect("it starts");
    assert!(output.status.success(), "{}", stderr(&output));
}

/// The child of `parent` that has this command line.
fn child_of(parent: u32, line: &[u8]) -> Option<Pid> {
    fs::read_dir("/proc").ok()?.flatten().find_map(|entry| {
        if fs::read(entry.path().join("cmdline")).ok()? != line {
            return None;
        }

        let status = fs::read_to_string(entry.path().join("status")).ok()?;
        let id = entry.file_name().to_str()?.parse().ok()?;
        status.contains(&format!("\nPPid:\t{parent}\n")).then_some(Pid::from_raw(id))
    })
}

#[test]
fn a_kill_from_outside_is_not_the_programs_crash() {
    let user = User::new();
    let work = "sleep 77 & dd if=/dev/zero of=/dev/null count=20000 || exit; kill $!";
    // One of them runs, and the other one is blocked and never runs again.
    for victim in ["dd\0if=/dev/zero\0of=/dev/null\0count=20000\0", "sleep\x0077\0"] {
        for arguments in commands(&user, work) {
            let mut command = user.elara(&[]);
            command
                .args(arguments)
                .env("ELARA_TRUST", "1")
                .stdout(Stdio::piped())
                .stderr(Stdio::piped());
            let mut elara = command.spawn().expect("it starts");

            while elara.try_wait().expect("it is our child").is_none() {
                if child_of(elara.id(), victim.as_bytes())
                    .is_some_and(|pid| kill(pid, Signal::SIGKILL).is_ok())
                {
                    break;
                }
            }

            let output = elara.wait_with_output().expect("it ends");
            assert_remedy(&command, &output, "from outside the simulation");
        }
    }
}

#[test]
fn a_failed_system_call_of_elara_is_not_the_programs_failure() {
    needs::tool("strace");
    let user = User::new();
    let [run, ..] = commands(&user, "ls /usr | grep bin");
    for (injection, remedy) in [
        ("process_vm_readv:error=EPERM", "`process_vm_readv` failed"),
        ("process_vm_readv:error=EACCES:when=50", "forbids a system call"),
        ("process_vm_writev:error=ENOMEM:when=20", "out of memory"),
        ("ptrace:error=EPERM:when=300", "forbids a system call"),
        ("sendmsg:error=ENOSYS", "forbids a system call"),
        ("pwrite64:error=ENOSPC:when=30+", "out of memory"),
        ("pread64:error=EIO:when=20+", "I/O error"),
        ("getdents64:error=ESTALE", "I/O error"),
    ] {
        let injection = format!("inject={injection}");
        let mut command =
            user.command("strace", &["-o", "/dev/null", "-e", &injection, elara_path()]);
        let output = command.args(&run).env("ELARA_TRUST", "1").output().expect("it starts");
        assert_remedy(&command, &output, remedy);
    }
}
