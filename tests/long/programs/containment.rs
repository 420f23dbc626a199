//! A program changes nothing outside its node, whoever runs elara. And elara needs no more than a
//! container allows.

use std::fs;
use std::io::{self, ErrorKind};
use std::net::{TcpListener, UdpSocket};
use std::os::linux::net::SocketAddrExt;
use std::os::unix::fs::MetadataExt;
use std::os::unix::net::{SocketAddr, UnixDatagram, UnixListener};
use std::os::unix::process::CommandExt;
use std::path::Path;
use std::process::{Command, Output, Stdio};

use support::elara_path;
use support::program::out;
use support::stderr;
use temp_dir::TempDir;

use super::maelstrom::assert_ok;
use super::{runnable, verdict_only};

/// A line for a folder and for each file in it. Each change of a file's attributes sets its
/// `ctime`.
fn state_of_files(folder: &Path) -> io::Result<Vec<String>> {
    let mut lines = Vec::new();
    for path in fs::read_dir(folder)?.flatten().map(|entry| entry.path()).chain([folder.into()]) {
        let status = path.symlink_metadata()?;
        let content = if status.is_file() { fs::read_to_string(&path)? } else { String::new() };
        let mode = status.mode();
        let seconds = status.ctime();
        let nanoseconds = status.ctime_nsec();
        lines.push(format!("{} {mode:o} {seconds}.{nanoseconds} {content}", path.display()));
    }
    lines.sort();
    Ok(lines)
}

/// The name, the tracer, the pending signals, the limits and the priority of a process.
fn state_of_process(id: u32) -> io::Result<Vec<String>> {
    let read = |name: &str| fs::read_to_string(format!("/proc/{id}/{name}"));
    let status = read("status")?;
    let stat = read("stat")?;

    let is_kept = |line: &&str| {
        ["Name", "TracerPid", "SigPnd", "ShdPnd"].iter().any(|field| line.starts_with(field))
    };
    let nice = stat.split(' ').nth(18);
    Ok(status
        .lines()
        .filter(is_kept)
        .chain(nice)
        .map(str::to_owned)
        .chain([read("limits")?])
        .collect())
}

fn has_received_nothing<T>(arrival: io::Result<T>) -> bool {
    arrival.is_err_and(|error| error.kind() == ErrorKind::WouldBlock)
}

#[test]
fn a_program_reaches_no_file_socket_or_process_of_the_real_machine() -> io::Result<()> {
    let folder = TempDir::new()?;
    fs::write(folder.child("file"), "text")?;
    fs::write(folder.child("mapped"), "text")?;
    let name = format!("elara-test-{}", std::process::id());
    let listeners = [
        UnixListener::bind(folder.child("stream"))?,
        UnixListener::bind_addr(&SocketAddr::from_abstract_name(&name)?)?,
    ];
    let datagrams = UnixDatagram::bind(folder.child("datagrams"))?;
    let tcp = TcpListener::bind("127.0.0.1:0")?;
    let udp = UdpSocket::bind("127.0.0.1:0")?;

    // It ends when its input is closed, also if this test fails.
    let mut process = Command::new("cat").stdin(Stdio::piped()).process_group(0).spawn()?;
    let id = process.id();
    let before = (state_of_files(folder.path())?, state_of_process(id)?);

    let path = folder.path().display();
    let tcp_port = tcp.local_addr()?.port();
    let udp_port = udp.local_addr()?.port();
    let node = format!("outside.py {path} {id} {name} {tcp_port} {udp_port}");
    assert_ok(&node, "-w echo --node-count 1 --time-limit 3");

    assert_eq!((state_of_files(folder.path())?, state_of_process(id)?), before);
    assert!(process.wait()?.success(), "no signal has ended the process");
    for listener in listeners {
        listener.set_nonblocking(true)?;
        assert!(has_received_nothing(listener.accept()), "{listener:?}");
    }

    datagrams.set_nonblocking(true)?;
    tcp.set_nonblocking(true)?;
    udp.set_nonblocking(true)?;
    assert!(has_received_nothing(datagrams.recv(&mut [0])));
    assert!(has_received_nothing(tcp.accept()));
    assert!(has_received_nothing(udp.recv(&mut [0])));
    Ok(())
}

/// `elara run` under a profile of `forbid.py`.
fn run_in_container(profile: &str, node: &str, options: &str) -> Output {
    let node = runnable(node);
    let mut python = Command::new("python3");
    python.args(["tests/programs/forbid.py", profile, elara_path(), "run", "--node", &node]);
    python.args(options.split(' ')).output().expect("python starts")
}

#[test]
fn under_the_default_profile_of_docker_verdicts_are_right_and_random_addresses_are_mentioned() {
    let ids = "-w unique-ids --node-count 2 --time-limit 5 --rate 20 --nemesis power-failure \
        --nemesis-interval 1 --seed 1";
    for (node, options, code) in [
        ("python3 src/tools/cli/node/ids.py", ids, 0),
        ("python3 src/tools/cli/node/ids.py no-sync", ids, 1),
        ("python3 tests/programs/numbers.py", ids, 0),
        (
            "python3 tests/programs/everyday.py share_a_lock",
            "-w echo --node-count 1 --time-limit 2 --seed 1",
            0,
        ),
    ] {
        let output = run_in_container("docker", node, &[options, verdict_only()].concat());
        let notices = stderr(&output);
        assert_eq!(output.status.code(), Some(code), "{node}: {}{notices}", out(&output));
        assert_eq!(notices.matches("addresses of a program differ").count(), 1, "{notices}");
        assert!(notices.contains("seccomp=unconfined"), "{notices}");
    }
}

#[test]
fn a_machine_that_forbids_tracing_is_an_error_and_not_a_violation() {
    let output = run_in_container("no-ptrace", "python3 tests/programs/echo.py", "-w echo");
    let error = stderr(&output);
    assert_eq!(output.status.code(), Some(2), "{error}");
    assert!(error.contains("`ptrace`") && error.contains("--cap-add SYS_PTRACE"), "{error}");
}
