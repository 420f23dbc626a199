//! Programs in other languages as nodes: they run as they are, a run can be repeated, and what a
//! loss of power does to them is found.

use std::process::Command;
use std::{fs, thread};

use elara_run::report::{RunReport, RunVerdict};
use support::needs;
use temp_dir::TempDir;

use super::{run, runnable, verdict_only};

fn violated(report: &RunReport) -> Vec<&str> {
    report.violations.iter().map(|found| &*found.checker).collect()
}

const POWER_FAILS: &str =
    r#"nemesis=[{ "power-failure": "any", "every": "1s", "restart": "0.2s" }]"#;
const PARTITIONS: &str = r#"nemesis=[{ "partition": "random-sides", "every": "2s", "for": "1s" }]"#;

#[test]
fn an_id_is_issued_twice_only_if_the_sync_is_missing() {
    let command = "python3 src/tools/cli/node/ids.py";
    let report = run(command, "unique-ids", &[POWER_FAILS]);
    assert_eq!(report.verdict, RunVerdict::Ok, "{report}");
    let again = run(command, "unique-ids", &[POWER_FAILS]);
    assert_eq!(report.digest, again.digest, "the same seed gives the same run");

    let report = run(&format!("{command} no-sync"), "unique-ids", &[POWER_FAILS]);
    assert_eq!(violated(&report), ["unique-ids"]);
}

#[test]
fn messages_that_are_sent_once_are_lost_in_a_partition() {
    let command = "python3 docs/examples/programs/broadcast.py";
    let report = run(command, "broadcast", &[PARTITIONS]);
    assert_eq!(report.verdict, RunVerdict::Ok, "{report}");

    let report = run(&format!("{command} once"), "broadcast", &[PARTITIONS]);
    assert_eq!(violated(&report), ["all-messages-arrive"]);
}

#[test]
fn a_program_with_many_threads_is_repeatable_too() {
    let command = "node src/tools/cli/node/store.js";
    let report = run(command, "lin-kv", &[PARTITIONS]);
    assert_eq!(report.verdict, RunVerdict::Ok, "{report}");
    let again = run(command, "lin-kv", &[PARTITIONS]);
    assert_eq!(report.digest, again.digest, "the same seed gives the same run");

    let report = run(&format!("{command} everywhere"), "lin-kv", &[PARTITIONS]);
    assert_eq!(violated(&report), ["linearizability"]);
}

/// The time between an answer and its sync is short, so the power fails often here.
#[test]
fn an_answer_that_is_given_before_its_sync_is_found() {
    let often = r#"nemesis=[{ "power-failure": "any", "every": "0.3s", "restart": "0.1s" }]"#;
    let set = [often, "duration=2s", "workload.think=1ms", "workload.limit=1000000"];
    let report = run("python3 tests/programs/answers_first.py", "unique-ids", &set);
    assert_eq!(violated(&report), ["unique-ids"]);
}

fn run_storage(method: &str, more: &[&str]) -> RunReport {
    let set = [
        "nemesis=[]",
        "cluster.nodes=1",
        "disk.survival=0",
        "duration=4s",
        effort::sample_size("workload.think=100ms", "workload.think=20ms"),
        "workload.limit=1000000",
    ];
    run(
        &format!("python3 tests/programs/storage.py {method}"),
        "unique-ids",
        &[&set, more].concat(),
    )
}

#[test]
fn every_durable_way_to_write_survives_power_failures() {
    let methods = "rename_open_file rename_directory dsync dsync_redirect msync copy redirect \
        vectors sync_everything unlinked";
    for method in methods.split(' ') {
        let report = run_storage(method, &[POWER_FAILS]);
        assert_eq!(report.verdict, RunVerdict::Ok, "{method}: {report}");
    }
}

#[test]
fn calls_that_only_look_like_a_sync_lose_data() {
    for method in ["sync_file_range", "dsync_elsewhere", "msync_elsewhere"] {
        let report = run_storage(method, &[POWER_FAILS]);
        assert_eq!(violated(&report), ["unique-ids"], "{method}");
    }
}

#[test]
fn after_a_failed_sync_a_program_may_exit_or_write_again_but_not_only_sync_again() {
    let faults = r#"nemesis=[{ "power-failure": "any", "every": "1s", "restart": "0.2s" },
        { "disk": { "nodes": "all", "sync-failure": 0.9 }, "every": "0.5s", "for": "0.5s" }]"#;
    for method in ["vectors", "write_again"] {
        let report = run_storage(method, &[faults]);
        assert_eq!(report.verdict, RunVerdict::Ok, "{method}: {report}");
    }

    let report = run_storage("sync_again", &[faults]);
    assert_eq!(violated(&report), ["unique-ids"]);
}

#[test]
fn a_program_recovers_from_a_full_disk_and_a_later_exit_is_not_excused() {
    let report = run_storage("overflow", &["disk.capacity=20KiB"]);
    assert_eq!(report.verdict, RunVerdict::Ok, "{report}");

    let full =
        r#"faults=[{ "at": "0.1s", "disk": { "nodes": "all", "full": true }, "for": "0.1s" }]"#;
    let report = run_storage("exit_later", &[full, "workload.think=50ms"]);
    assert!(report.violations[0].message.contains("AssertionError"), "{report}");
}

#[test]
fn an_unsupported_call_is_named_if_the_program_ends() {
    let report = run_storage("semaphore", &[]);
    let message = &report.violations[0].message;
    assert!(message.contains("elara had refused `semget`"), "{message}");
}

/// The program reaches a coverage point for each situation.
#[test]
fn threads_and_directory_entries_come_in_any_order_and_threads_run_during_a_sync() {
    let coverage_points =
        r#"coverage=["threads.ab", "threads.ba", "files.ab", "files.ba", "sync.concurrent"]"#;
    let set = [coverage_points, "cluster.nodes=1", "nemesis=[]"];
    let report = run("python3 tests/programs/orders.py", "echo", &set);
    assert_eq!(report.verdict, RunVerdict::Ok, "{report}");
}

/// The nodes reach the first one over TCP, through cuts and power failures.
#[test]
fn programs_connect_to_each_other() {
    let both = r#"nemesis=[{ "power-failure": "any", "every": "1s", "restart": "0.2s" },
        { "partition": "random-sides", "every": "2s", "for": "1s" }]"#;
    let command = "python3 tests/programs/numbers.py";
    let report = run(command, "unique-ids", &[both]);
    assert_eq!(report.verdict, RunVerdict::Ok, "{report}");
    let again = run(command, "unique-ids", &[both]);
    assert_eq!(report.digest, again.digest, "the same seed gives the same run");

    let report = run(&format!("{command} careless"), "unique-ids", &[both, "disk.survival=0"]);
    assert_eq!(violated(&report), ["unique-ids"]);
}

/// The first call that differs is named, and so is the earlier one that gave the program another
/// time.
#[test]
fn a_run_that_cannot_be_repeated_is_explained() {
    let folder = TempDir::new().expect("a folder for the test");
    let file = folder.child("number");
    let next = folder.child("next");
    let change = |number: u64| {
        fs::write(&next, number.to_string())
            .and_then(|()| fs::rename(&next, &file))
            .expect("there is room");
    };
    change(0);

    let program = runnable(&format!("python3 tests/programs/real_file.py {}", file.display()));
    let mut elara = Command::new(env!("CARGO_BIN_EXE_elara"));
    elara.args(["run", "--node", &program, "--workload", "unique-ids", "--nodes", "1"]);
    elara.args(["--set", "duration=1s"]);

    let output = thread::scope(|scope| {
        let run = scope.spawn(|| elara.output().expect("elara starts"));
        for number in (1..u64::MAX).take_while(|_| !run.is_finished()) {
            change(number);
        }
        run.join().expect("it does not panic")
    });

    let printed = String::from_utf8_lossy(&output.stderr);
    assert_eq!(output.status.code(), Some(4), "{printed}");
    assert!(printed.contains("because of these system calls:"), "{printed}");
    assert!(printed.contains("n0 calls "), "{printed}");
    let events: Vec<&str> = printed.lines().filter(|line| line.starts_with("  #")).collect();
    assert!(events[0] != events[1] && printed.contains("real files that change"), "{printed}");
}

#[test]
fn an_idle_peer_learns_of_a_crash_but_not_of_a_power_failure() {
    for (fault, ends) in [("crash", Some(&1)), ("power-failure", None)] {
        let fault = format!(r#"faults=[{{ "at": "1s", "{fault}": "n0", "restart": "0.2s" }}]"#);
        let report = run(
            "python3 tests/programs/listener.py",
            "echo",
            &["cluster.nodes=[\"n0\", \"n1\"]", "nemesis=[]", &fault],
        );
        assert_eq!(report.coverage.get("closed"), ends, "{report}");
    }
}

#[test]
fn the_clocks_of_two_nodes_never_agree_exactly() {
    let report = run("python3 tests/programs/clocks.py", "unique-ids", &[]);
    assert_eq!(report.verdict, RunVerdict::Ok, "{report}");
}

#[test]
fn a_timer_descriptor_expires_in_virtual_time() {
    let report = run("python3 tests/programs/timers.py", "echo", &[]);
    assert_eq!(report.verdict, RunVerdict::Ok, "{report}");
}

#[test]
fn a_step_of_the_wall_clock_moves_only_the_deadlines_on_that_clock() {
    let steps = r#"faults=[{ "at": "0.4s", "clock": { "nodes": "all", "step": "1h" } },
        { "at": "0.8s", "clock": { "nodes": "all", "step": "-0.2s" } }]"#;
    let report = run("python3 tests/programs/clock_steps.py", "echo", &[steps, "nemesis=[]"]);
    assert_eq!(report.verdict, RunVerdict::Ok, "{report}");
}

#[test]
fn datagrams_reach_a_node_by_its_name() {
    let report = run("python3 tests/programs/names.py", "echo", &[PARTITIONS]);
    assert_eq!(report.verdict, RunVerdict::Ok, "{report}");
}

/// One thread of it waits for room in a pipe, until another one has read.
#[test]
fn a_blocked_thread_does_not_block_the_others() {
    let few = ["workload.think=2s", "workload.clients=[{ \"count\": 2 }]"];
    let report = run("python3 tests/programs/full_pipe.py", "echo", &few);
    assert_eq!(report.verdict, RunVerdict::Ok, "{report}");
}

/// A program syncs while one of its connections has no room. elara once waited forever to send
/// something before the sync.
#[test]
fn a_peer_that_does_not_read_does_not_block_a_sync() {
    let few = ["workload.think=1s", "nemesis=[]"];
    let report = run("python3 tests/programs/deaf_peer.py", "echo", &few);
    assert_eq!(report.verdict, RunVerdict::Ok, "{report}");
}

#[test]
fn requests_wait_until_all_programs_have_answered_init() {
    let set = ["nemesis=[]"];
    let report = run("python3 tests/programs/slow_init.py", "g-counter", &set);
    assert_eq!(report.verdict, RunVerdict::Ok, "{report}");

    let report = run("sh -c 'cat > /dev/null'", "echo", &set);
    assert!(report.violations[0].message.contains("n0 did not answer `init`"), "{report}");
}

#[test]
fn a_program_gets_its_own_trap_signal() {
    let report = run("sh -c 'kill -TRAP $$'", "echo", &[]);
    assert!(report.violations[0].message.contains("SIGTRAP ended it"), "{report}");
}

#[test]
fn a_program_may_start_others() {
    needs::tool("python3");
    let command = "sh -c 'true; mkdir files; mkdir more; python3 tests/programs/echo.py'";
    let command = command.replace("tests", concat!(env!("CARGO_MANIFEST_DIR"), "/tests"));
    let crashes = r#"nemesis=[{ "crash": "any", "every": "1s", "restart": "0.2s" }]"#;
    let report = run(&command, "echo", &[crashes]);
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
        let report = run(&command, workload, &[PARTITIONS]);
        assert_eq!(report.verdict, RunVerdict::Ok, "{report}");

        let report = run(&format!("{command} {mistake}"), workload, &[PARTITIONS]);
        assert_eq!(violated(&report), [checker], "{program}");
    }
}

/// `elara new --language` writes a node and prints commands. The first run is ok, and the one with
/// the mistake is not.
#[test]
fn the_commands_that_new_prints_for_a_first_node_work() {
    needs::ptrace();
    for (language, tool) in [("python", "python3"), ("javascript", "node"), ("go", "go")] {
        needs::tool(tool);
        let folder = TempDir::new().expect("a folder for the test");
        let elara = env!("CARGO_BIN_EXE_elara");
        let new = Command::new(elara)
            .args(["new", "--node", "first", "--language", language])
            .current_dir(folder.path())
            .output();
        let printed = String::from_utf8(new.expect("elara starts").stdout).expect("it is text");

        let runs = printed.lines().filter(|line| line.starts_with("  "));
        let exit_codes = runs.map(|line| {
            let mut line = line.trim().replacen("elara ", &format!("{elara} "), 1);
            if line.starts_with(elara) {
                // One run is enough here.
                line += " --seed 1";
                line = line.replace("python3 first.py", &runnable("python3 first.py"));
                line += verdict_only();
            }
            let ran = Command::new("sh").arg("-c").arg(line).current_dir(folder.path()).output();
            ran.expect("a shell starts").status.code()
        });

        let exit_codes: Vec<_> = exit_codes.collect();
        assert!(exit_codes.ends_with(&[Some(0), Some(1)]), "{language}: {exit_codes:?}\n{printed}");
    }
}

#[test]
fn a_program_that_ends_is_reported_with_its_last_output() {
    let report = run("sh -c 'echo no disk here >&2; exit 3'", "echo", &[]);
    let found = &report.violations[0];
    assert_eq!(found.checker, "exit");
    assert!(found.message.contains("code 3 (no disk here)"), "{}", found.message);
}
