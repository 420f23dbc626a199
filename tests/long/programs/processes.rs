//! Programs in other languages as nodes: they run as they are, a run can be repeated, and what a loss of power does to them is
//! found.

use std::io::Write;
use std::os::linux::net::SocketAddrExt;
use std::os::unix::net::{SocketAddr, UnixListener};
use std::process::Command;
use std::sync::LazyLock;
use std::time::Duration;

use elara::cli::maelstrom::Test;
use elara::run::options::RunOptions;
use elara::run::programs::programs;
use elara::run::report::{RunReport, RunVerdict};
use elara::run::run_on;
use elara::run::systems::System;
use elara::scenario::Scenario;
use temp_dir::TempDir;

/// Says that a test tests nothing. The test program keeps what `eprintln!` writes to itself.
fn not_tested(why: &str) {
    writeln!(std::io::stderr(), "not tested: {why}").expect("somebody reads the errors");
}

/// The command with the interpreter itself in place of `python3`. That name may be a script that chooses among versions, which
/// takes far longer than a node.
pub fn without_launcher(command: &str) -> String {
    static PYTHON: LazyLock<String> = LazyLock::new(|| {
        let output =
            Command::new("python3").args(["-c", "import sys; print(sys.executable)"]).output();
        String::from_utf8(output.expect("python3 is installed").stdout).expect("it is a path")
    });
    match command.strip_prefix("python3 ") {
        Some(arguments) => format!("{} -S {arguments}", PYTHON.trim_end()),
        None => command.to_owned(),
    }
}

/// Runs a program of `docs/examples/programs` on three nodes; `None` if this machine lacks its language, and says so.
pub fn run(command: &str, workload: &str, set: &[&str]) -> Option<RunReport> {
    let language = command.split(' ').next().expect("a command has a word");
    let found = Command::new(language).arg("--version").output();
    if found.is_err() {
        not_tested(&format!("there is no {language} here"));
        return None;
    }
    let test = Test {
        nodes: 3,
        clients: Some(6),
        time_limit: Duration::from_secs(6),
        rate: 50.0,
        latency: Duration::from_millis(5),
        ..Test::new(&without_launcher(command), workload)
    };
    let text = test.scenario().expect("the workload exists").to_string();
    let known: Vec<_> = programs().into_iter().map(System::description).collect();
    let set: Vec<String> = set.iter().map(ToString::to_string).collect();
    let scenario = Scenario::parse_with(&known, workload, text.as_bytes(), &set);
    let scenario = scenario.unwrap_or_else(|error| panic!("{error}"));
    let system = programs().into_iter().find(|it| it.description() == scenario.system.description);
    let options = RunOptions { keep_history: true, ..RunOptions::default() };
    let report = run_on(system.expect("it is known"), &scenario, &options);
    let report = report.unwrap_or_else(|error| panic!("{error}"));
    let forbidden = |reason: &str| report.violations.iter().any(|it| it.message.contains(reason));
    if ["did not start: Operation not permitted", "did not start: Function not implemented"]
        .into_iter()
        .any(forbidden)
    {
        not_tested("this machine does not let programs be traced");
        return None;
    }
    Some(report)
}

fn violated(report: &RunReport) -> Vec<&str> {
    report.violations.iter().map(|found| &*found.checker).collect()
}

const POWER_FAILS: &str =
    r#"nemesis=[{ "power-failure": "any", "every": "1s", "restart": "0.2s" }]"#;
const ALWAYS_CUT: &str = r#"nemesis=[{ "partition": "random-sides", "every": "2s", "for": "1s" }]"#;

#[test]
fn an_id_is_given_out_twice_only_if_the_sync_is_forgotten() {
    let command = "python3 src/cli/node/ids.py";
    let Some(report) = run(command, "unique-ids", &[POWER_FAILS]) else { return };
    assert_eq!(report.verdict, RunVerdict::Ok, "{report}");
    let again = run(command, "unique-ids", &[POWER_FAILS]).expect("it ran before");
    assert_eq!(report.digest, again.digest, "the same seed gives the same run");

    let report = run(&format!("{command} no-sync"), "unique-ids", &[POWER_FAILS]);
    assert_eq!(violated(&report.expect("it ran before")), ["unique-ids"]);
}

#[test]
fn messages_that_are_sent_once_are_lost_in_a_cut() {
    let command = "python3 docs/examples/programs/broadcast.py";
    let Some(report) = run(command, "broadcast", &[ALWAYS_CUT]) else { return };
    assert_eq!(report.verdict, RunVerdict::Ok, "{report}");
    let report = run(&format!("{command} once"), "broadcast", &[ALWAYS_CUT]);
    assert_eq!(violated(&report.expect("it ran before")), ["all-messages-arrive"]);
}

#[test]
fn a_program_with_many_threads_is_repeatable_too() {
    let command = "node src/cli/node/store.js";
    let Some(report) = run(command, "lin-kv", &[ALWAYS_CUT]) else { return };
    assert_eq!(report.verdict, RunVerdict::Ok, "{report}");
    let again = run(command, "lin-kv", &[ALWAYS_CUT]).expect("it ran before");
    assert_eq!(report.digest, again.digest, "the same seed gives the same run");
    let report = run(&format!("{command} everywhere"), "lin-kv", &[ALWAYS_CUT]);
    assert_eq!(violated(&report.expect("it ran before")), ["linearizability"]);
}

/// The time between an answer and its sync is short, so the power fails often here.
#[test]
fn an_answer_that_is_given_before_its_sync_is_found() {
    let often = r#"nemesis=[{ "power-failure": "any", "every": "0.3s", "restart": "0.1s" }]"#;
    let set = [often, "workload.think=1ms", "workload.limit=1000000", "quiet=1s"];
    let Some(report) = run("python3 tests/programs/answers_first.py", "unique-ids", &set) else {
        return;
    };
    assert_eq!(violated(&report), ["unique-ids"]);
}

fn run_storage(method: &str, more: &[&str]) -> Option<RunReport> {
    let set = [
        "nemesis=[]",
        "cluster.nodes=1",
        "disk.survival=0",
        "duration=4s",
        "workload.think=20ms",
        "workload.limit=1000000",
        "quiet=3s",
    ];
    run(
        &format!("python3 tests/programs/storage.py {method}"),
        "unique-ids",
        &[&set, more].concat(),
    )
}

#[test]
fn every_durable_way_to_write_survives_power_failures() {
    let methods = "rename_open_file rename_directory dsync dsync_redirect msync copy redirect vectors sync_everything unlinked";
    for method in methods.split(' ') {
        let Some(report) = run_storage(method, &[POWER_FAILS]) else { return };
        assert_eq!(report.verdict, RunVerdict::Ok, "{method}: {report}");
    }
}

#[test]
fn calls_that_only_look_like_a_sync_lose_data() {
    for method in ["sync_file_range", "dsync_elsewhere", "msync_elsewhere"] {
        let Some(report) = run_storage(method, &[POWER_FAILS]) else { return };
        assert_eq!(violated(&report), ["unique-ids"], "{method}");
    }
}

#[test]
fn after_a_failed_sync_a_program_may_exit_or_write_again_but_not_only_sync_again() {
    let faults = r#"nemesis=[{ "power-failure": "any", "every": "1s", "restart": "0.2s" },
        { "disk": { "nodes": "all", "sync-failure": 0.9 }, "every": "0.5s", "for": "0.5s" }]"#;
    for method in ["vectors", "write_again"] {
        let Some(report) = run_storage(method, &[faults]) else { return };
        assert_eq!(report.verdict, RunVerdict::Ok, "{method}: {report}");
    }
    let report = run_storage("sync_again", &[faults]).expect("it ran before");
    assert_eq!(violated(&report), ["unique-ids"]);
}

#[test]
fn a_program_recovers_from_a_full_disk_and_a_later_exit_is_not_excused() {
    let Some(report) = run_storage("overflow", &["disk.capacity=20KiB"]) else { return };
    assert_eq!(report.verdict, RunVerdict::Ok, "{report}");
    let full =
        r#"faults=[{ "at": "0.1s", "disk": { "nodes": "all", "full": true }, "for": "0.1s" }]"#;
    let report = run_storage("exit_later", &[full, "workload.think=50ms"]).expect("it ran before");
    assert!(report.violations[0].message.contains("AssertionError"), "{report}");
}

#[test]
fn an_unsupported_call_is_named_if_the_program_ends() {
    let Some(report) = run_storage("link", &[]) else { return };
    let message = &report.violations[0].message;
    assert!(message.contains("elara had refused `link`"), "{message}");
}

/// The program reaches a mark for each situation.
#[test]
fn threads_and_directory_entries_come_in_any_order_and_threads_run_during_a_sync() {
    let marks =
        r#"coverage=["threads.ab", "threads.ba", "files.ab", "files.ba", "sync.concurrent"]"#;
    let set = [marks, "cluster.nodes=1", "nemesis=[]"];
    let Some(report) = run("python3 tests/programs/orders.py", "echo", &set) else { return };
    assert_eq!(report.verdict, RunVerdict::Ok, "{report}");
}

/// The nodes reach the first one over TCP, through cuts and power failures.
#[test]
fn programs_connect_to_each_other() {
    let both = r#"nemesis=[{ "power-failure": "any", "every": "1s", "restart": "0.2s" },
        { "partition": "random-sides", "every": "2s", "for": "1s" }]"#;
    let command = "python3 tests/programs/numbers.py";
    let Some(report) = run(command, "unique-ids", &[both]) else { return };
    assert_eq!(report.verdict, RunVerdict::Ok, "{report}");
    let again = run(command, "unique-ids", &[both]).expect("it ran before");
    assert_eq!(report.digest, again.digest, "the same seed gives the same run");

    let report = run(&format!("{command} careless"), "unique-ids", &[both, "disk.survival=0"]);
    assert_eq!(violated(&report.expect("it ran before")), ["unique-ids"]);
}

/// The first call that differs is named, and so is the earlier one that gave the program another time.
#[test]
fn a_run_that_cannot_be_repeated_is_explained() {
    const PROGRAM: &str = "python3 tests/programs/file_times.py";
    if run(PROGRAM, "unique-ids", &[]).is_none() {
        return;
    }
    let elara = Command::new(env!("CARGO_BIN_EXE_elara"))
        .args(["run", "--node", PROGRAM, "--workload", "unique-ids", "--nodes", "1"])
        .args(["--set", "duration=1s", "--set", "quiet=1s"])
        .output();
    let output = elara.expect("elara starts");
    let printed = String::from_utf8_lossy(&output.stderr);
    assert_eq!(output.status.code(), Some(4), "{printed}");
    for part in [
        "n0 calls write(1, \"",
        "n0 calls newfstatat(\"file\")",
        "file times and inode numbers are those of the real machine",
    ] {
        assert!(printed.contains(part), "{part} is missing in\n{printed}");
    }
}

#[test]
fn a_program_changes_only_its_own_files() {
    let folder = TempDir::new().expect("a folder for the test");
    let file = folder.path().join("file");
    std::fs::write(&file, "text").expect("there is room");
    // An abstract socket belongs to the whole machine.
    let name = format!("elara-test-{}", std::process::id());
    let address = SocketAddr::from_abstract_name(&name).expect("a valid name");
    let _listener = UnixListener::bind_addr(&address).expect("nobody else has this name");
    let command = format!("python3 tests/programs/outside.py {} {name}", file.display());
    let Some(report) = run(&command, "echo", &["coverage=[\"files.changed\"]"]) else { return };
    assert_eq!(report.verdict, RunVerdict::Ok, "{report}");
    assert_eq!(std::fs::read_to_string(&file).expect("it is still there"), "text");
}

#[test]
fn the_clocks_of_two_nodes_never_agree_exactly() {
    let Some(report) = run("python3 tests/programs/clocks.py", "unique-ids", &[]) else { return };
    assert_eq!(report.verdict, RunVerdict::Ok, "{report}");
}

#[test]
fn a_timer_descriptor_expires_in_virtual_time() {
    let Some(report) = run("python3 tests/programs/timers.py", "echo", &[]) else { return };
    assert_eq!(report.verdict, RunVerdict::Ok, "{report}");
}

#[test]
fn datagrams_reach_a_node_by_its_name() {
    let Some(report) = run("python3 tests/programs/names.py", "echo", &[ALWAYS_CUT]) else {
        return;
    };
    assert_eq!(report.verdict, RunVerdict::Ok, "{report}");
}

/// One thread of it sleeps in a system call that elara does not answer, until another one has read.
#[test]
fn a_thread_that_sleeps_holds_nobody_up() {
    let few = ["workload.think=2s", "workload.clients=[{ \"count\": 2 }]"];
    let Some(report) = run("python3 tests/programs/full_pipe.py", "echo", &few) else { return };
    assert_eq!(report.verdict, RunVerdict::Ok, "{report}");
}

/// A program syncs while one of its connections has no room. elara looked for ever for something to send before the sync.
#[test]
fn a_peer_that_does_not_read_holds_no_sync_up() {
    let few = ["workload.think=1s", "nemesis=[]"];
    let Some(report) = run("python3 tests/programs/deaf_peer.py", "echo", &few) else { return };
    assert_eq!(report.verdict, RunVerdict::Ok, "{report}");
}

#[test]
fn requests_wait_until_all_programs_have_answered_init() {
    let set = ["nemesis=[]"];
    let Some(report) = run("python3 tests/programs/slow_init.py", "g-counter", &set) else {
        return;
    };
    assert_eq!(report.verdict, RunVerdict::Ok, "{report}");
    let report = run("sh -c 'cat > /dev/null'", "echo", &set).expect("it ran before");
    assert!(report.violations[0].message.contains("n0 did not answer `init`"), "{report}");
}

#[test]
fn a_program_gets_its_own_trap_signal() {
    let Some(report) = run("sh -c 'kill -TRAP $$'", "echo", &[]) else { return };
    assert!(report.violations[0].message.contains("SIGTRAP ended it"), "{report}");
}

#[test]
fn a_program_may_start_others() {
    let command = "sh -c 'true; mkdir files; mkdir more; python3 tests/programs/echo.py'";
    let command = command.replace("tests", concat!(env!("CARGO_MANIFEST_DIR"), "/tests"));
    let crashes = r#"nemesis=[{ "crash": "any", "every": "1s", "restart": "0.2s" }]"#;
    let Some(report) = run(&command, "echo", &[crashes]) else { return };
    assert_eq!(report.verdict, RunVerdict::Ok, "{report}");
}

/// Each workload finds a mistake in a program that is correct without it.
#[test]
fn every_workload_finds_a_mistake() {
    let cases = [
        ("set.py", "alone", "g-set", "all-elements-stay"),
        ("counter.py", "twice", "pn-counter", "sum"),
        ("transactions.py", "everywhere", "txn-list-append", "strict-serializable"),
        ("transactions.py", "everywhere", "txn-rw-register", "strict-serializable"),
        ("counter.py", "twice", "g-counter", "sum"),
        ("echo.py", "late", "echo", "echo"),
        ("shared_counter.py", "careless", "pn-counter", "sum"),
    ];
    for (program, mistake, workload, checker) in cases {
        let command = format!("python3 tests/programs/{program}");
        let Some(report) = run(&command, workload, &[ALWAYS_CUT]) else { return };
        assert_eq!(report.verdict, RunVerdict::Ok, "{report}");
        let report = run(&format!("{command} {mistake}"), workload, &[ALWAYS_CUT]);
        assert_eq!(violated(&report.expect("it ran before")), [checker], "{program}");
    }
}

/// `elara new --language` writes a node and prints commands. The first run is ok, and the one with the mistake is not.
#[test]
fn first_nodes_do_what_is_printed() {
    for (language, tool) in [("python", "python3"), ("javascript", "node"), ("go", "go")] {
        if Command::new(tool).arg("--help").output().is_err() {
            not_tested(&format!("there is no {tool} here"));
            continue;
        }
        let folder = TempDir::new().expect("a folder for the test");
        let elara = env!("CARGO_BIN_EXE_elara");
        let new = Command::new(elara)
            .args(["new", "--node", "first", "--language", language])
            .current_dir(folder.path())
            .output();
        let printed = String::from_utf8(new.expect("elara starts").stdout).expect("it is text");
        let runs = printed.lines().filter(|line| line.starts_with("  "));
        let ends = runs.map(|line| {
            let mut line = line.trim().replacen("elara ", &format!("{elara} "), 1);
            if line.starts_with(elara) {
                // One run is enough here.
                line += " --seed 1";
            }
            let ran = Command::new("sh").arg("-c").arg(line).current_dir(folder.path()).output();
            ran.expect("a shell starts").status.code()
        });
        let ends: Vec<_> = ends.collect();
        assert!(ends.ends_with(&[Some(0), Some(1)]), "{language}: {ends:?}\n{printed}");
    }
}

#[test]
fn a_program_that_ends_is_reported_with_its_last_words() {
    let Some(report) = run("sh -c 'echo no disk here >&2; exit 3'", "echo", &[]) else { return };
    let found = &report.violations[0];
    assert_eq!(found.checker, "exit");
    assert!(found.message.contains("code 3 (no disk here)"), "{}", found.message);
}
