//! The start of a run, the form of messages, availability, and what a report says about a broken
//! program.

use super::{assert_found, assert_ok, run};

#[test]
fn all_nodes_answer_init_and_then_topology_before_the_first_request() {
    assert_ok("threaded.py", "-w broadcast --node-count 1 --time-limit 3 --rate 10");
    assert_ok(
        "threaded.py",
        "-w broadcast --node-count 3 --time-limit 3 --rate 10 --availability total",
    );
}

#[test]
fn the_first_node_is_n0_and_any_node_may_answer_a_client() {
    let options = "-w unique-ids --node-count 3 --time-limit 3 --rate 10 --availability total";
    assert_ok("hub.py", options);
    assert_ok("hub.py", &format!("{options} --set cluster.nodes=2"));
    assert_ok("hub.py", &format!(r#"{options} --set cluster.nodes=["east","n0"]"#));
    assert_found("hub.py own-counter", options, "unique-ids", "generated twice");
}

#[test]
fn clients_and_random_faults_wait_for_the_setup() {
    let options = "-w unique-ids --node-count 2 --time-limit 9";
    assert_ok("hub.py slow-start", &format!("{options} --availability total"));

    let (_, text) = run(
        "hub.py slow-start",
        &format!("{options} --availability total --nemesis partition --seed 1"),
    );
    assert!(text.contains("1. 7.001 s: the link"), "{text}");

    let early = r#"--set faults=[{"at":"100us","power-failure":"n0","restart":"100ms"}]"#;
    assert_ok("storage.py rename_directory", &format!("{options} --set cluster.nodes=1 {early}"));
}

#[test]
fn the_name_of_the_folder_is_never_executed() {
    let folder = temp_dir::TempDir::with_prefix("it's $(exit 1) ").expect("a folder for the test");
    std::fs::copy("tests/programs/echo.py", folder.child("echo.py")).expect("there is room");
    let node = crate::programs::runnable("python3 echo.py x");

    for command in [node.clone(), format!("sh -c '{node}'"), format!("sh -c \"{node}\"")] {
        let mut elara = std::process::Command::new(env!("CARGO_BIN_EXE_elara"));
        elara.args(["run", "--node", &command, "-w", "echo", "--nodes", "1", "--time-limit", "2"]);
        let output = elara.current_dir(folder.path()).output().expect("elara starts");
        assert!(output.status.success(), "{command}: {output:?}");
    }
}

#[test]
fn the_logs_have_the_messages_and_standard_error() {
    let options = "-w echo --node-count 1 --time-limit 5 --seed 1 --log-stderr --log-net";
    let (_, text) = run("rude.py exits", options);
    let has = |start: &str, end: &str| {
        text.lines().any(|line| line.contains(start) && line.contains(end))
    };
    assert!(
        has("n0 writes", "the cause") && has("c0 sends", "echo") && has("n0 receives", "echo"),
        "{text}"
    );
}

#[test]
fn availability_is_checked_if_it_is_asked_for() {
    let options = "-w unique-ids --node-count 2 --time-limit 10 --rate 20 --nemesis partition";
    assert_ok("hub.py", options);
    assert_ok("hub.py", &format!("{options} --availability 0.5"));
    assert_found("hub.py", &format!("{options} --availability total"), "availability", "all must");
}

#[test]
fn each_protocol_violation_is_named() {
    let options = "-w pn-counter --node-count 1 --time-limit 8";
    assert_ok("rude.py", options);
    for (bug, checker, text) in [
        ("extra-field", "protocol", "`add_ok` must not have the field `delta`"),
        ("wrong-type", "protocol", r#"its `type` is "ok", not "read_ok""#),
        ("no-value", "protocol", "`read_ok` lacks the field `value`"),
        ("text-value", "protocol", "not an integer"),
        ("prints", "protocol", "n0 wrote a line that is not a message"),
        ("no-such-node", "protocol", r#"n0 sent a message to "n7""#),
        ("no-source", "protocol", "it must be the `node_id` from `init`"),
        ("no-flush", "protocol", "n0 did not answer `init` within 10 s"),
        ("forwards-init", "protocol", "n0 answered `init` with"),
        ("no-read", "each-function-succeeds", "`read` never succeeded"),
        ("exits", "exit", "ValueError: the cause"),
    ] {
        assert_found(&format!("rude.py {bug}"), options, checker, text);
    }
}

#[test]
fn a_silent_or_ended_node_shows_its_standard_error_or_gets_a_hint() {
    for (bug, parts) in [
        ("thread-dies", ["n0 has not answered its last", "| ValueError: the cause"]),
        ("exits", ["n0 has ended", "| Traceback"]),
        ("no-flush", ["n0 has not answered `init`", "it must flush standard output"]),
        ("no-line-break", ["n0 has not answered `init`", "with a line break"]),
    ] {
        let (code, text) =
            run(&format!("rude.py {bug}"), "-w echo --node-count 1 --time-limit 10 --seed 1");
        let text = text.split_whitespace().collect::<Vec<_>>().join(" ");
        assert!(code == 1 && parts.iter().all(|part| text.contains(part)), "{bug}: {text}");
    }
}

#[test]
fn clients_notice_at_once_that_their_node_is_down() {
    let report = &super::reports(
        "echo.py",
        "-w echo --node-count 1 --time-limit 5 --rate 50 --nemesis crash",
        1,
    )[0];
    let count = |outcome: &str| report["operations"][outcome].as_u64().unwrap_or_default();
    assert!(report["verdict"] == "ok" && count("fail") > 3 && count("ok") > 100, "{report:#}");
}

/// The program reads the clock very often. elara once took that for spinning, and delayed each read
/// by a millisecond.
#[test]
fn a_long_log_with_times_does_not_delay_the_answer() {
    assert_ok("rude.py logs-much", "-w echo --node-count 1 --time-limit 1");
}

#[test]
fn a_flood_of_messages_is_stopped_and_named() {
    let (code, text) = run("rude.py floods", "-w echo --node-count 1 --seed 1 -q");
    assert!(code == 3 && text.contains("n0 sent `again` to n0"), "{text}");
}

#[test]
fn a_compare_and_set_must_not_create_a_key() {
    let only_cas = r#"-w lin-kv --node-count 1 --time-limit 3 --set workload.operations={"cas":1}"#;
    assert_found("workloads.py lin-kv creates", only_cas, "linearizability", "");
}

#[test]
fn a_wrong_echo_and_a_stale_read_are_found() {
    assert_found("echo.py late", "-w echo --node-count 1 --time-limit 10", "echo", "asked for");
    let options = "-w lin-kv --node-count 1 --time-limit 3 --rate 20";
    assert_ok("workloads.py lin-kv", options);
    assert_found(
        "workloads.py lin-kv",
        &options.replace("count 1", "count 2"),
        "linearizability",
        "",
    );
}

#[test]
fn the_replay_command_repeats_a_run_with_all_options() {
    let options = "-w broadcast --node-count 3 --concurrency 2n --time-limit 2.5 --rate 7.5 \
        --latency 20 --topology line --nemesis \
        partition,clock,pause,crash,power-failure --nemesis-interval 1 --availability 0.1";
    let first = &super::reports("flood.py", options, 1)[0];
    assert_eq!(first["faults"].as_object().map(serde_json::Map::len), Some(5), "{first:#}");

    let replay = first["replay"].as_str().and_then(|replay| replay.split_once(" -w "));
    let (_, arguments) = replay.expect("it has a workload");
    let (_, again) = run("flood.py", &format!("-w {arguments} --format json"));
    assert!(again.contains(first["digest"].as_str().expect("it is text")), "{again}");
}

/// Each command of the page runs as it is written, only shorter and on one node, with an executable
/// file.
#[test]
fn the_commands_of_the_challenges_work() {
    let folder = temp_dir::TempDir::new().expect("a folder for the test");
    let node = crate::programs::runnable(concat!("python3 ", env!("CARGO_MANIFEST_DIR")));
    let script = format!("#!/bin/sh\nexec {node}/tests/programs/workloads.py \"$@\"\n");

    // Another thread may fork while this one writes, and a file that is open for writing cannot be
    // executed.
    let mut shell = std::process::Command::new("sh");
    shell
        .args(["-c", r#"printf %s "$0" > node && chmod +x node"#, &script])
        .current_dir(folder.path());
    assert!(shell.status().expect("a shell starts").success());

    let page =
        std::fs::read_to_string("docs/guides/maelstrom-programs.md").expect("the page exists");
    let commands: Vec<&str> =
        page.split('`').filter(|part| part.starts_with("elara run -w ")).collect();
    assert_eq!(commands.len(), 12);

    for command in commands {
        let words: Vec<&str> = command.split(' ').skip(1).collect();
        let mut elara = std::process::Command::new(env!("CARGO_BIN_EXE_elara"));
        elara.args(&words).args([
            "--set",
            "duration=1s",
            "--set",
            "cluster.nodes=1",
            "--seed",
            "1",
            words[2],
        ]);
        let output = elara.current_dir(folder.path()).output().expect("elara starts");

        // One node cannot be partitioned, and that must be the only doubt.
        let text = String::from_utf8_lossy(&output.stdout);
        let only_lacks_partition = text.starts_with("Unknown: the nemesis injected no fault")
            && text.matches("Unknown").count() == 1;
        assert!(output.status.success() || only_lacks_partition, "{command}: {output:?}");
    }
}

#[test]
fn wrong_options_are_bad_input() {
    for (options, fix) in [
        ("-w brodcast", "broadcast"),
        ("-w broadcast --topology star", "grid"),
        ("--rate 0", "from 0.001"),
        ("--concurrency n", "as in `2n`"),
        ("--availability 2", "`total`"),
        ("--nemesis kill", "crash"),
        ("--time-limit 1e99", "number of seconds"),
    ] {
        let (code, text) = run("echo.py", options);
        assert!(code == 2 && text.contains(fix), "{options}: {text}");
    }
}

#[test]
fn a_program_that_hangs_after_a_restart_is_not_excused_by_faults_that_are_over() {
    let options = |faults: &str| {
        format!("-w echo --node-count 2 --time-limit 30 --rate 2 --set faults=[{faults}]")
    };
    let crash = r#"{"at":"1s","crash":"n1","restart":"100ms"}"#;

    for later in [
        "",
        r#",{"at":"2s","clock":{"nodes":"n0","step":"1s"}}"#,
        r#",{"at":"29s","pause":"n0","for":"100ms"}"#,
        r#",{"at":"29s","crash":"n1","restart":"100ms"}"#,
    ] {
        let (code, text) = run("after_faults.py stale-lock", &options(&format!("{crash}{later}")));
        assert_eq!(code, 1, "{later}: {text}");
        assert!(text.contains("n1 did not answer `init` within 10 s"), "{later}: {text}");
    }

    // The nodes that the recovery phase switches off are no excuse either.
    for seed in 1..=3 {
        let options = format!(
            "-w echo --node-count 3 --time-limit 2 --rate 2 --seed {seed} \
             --set recovery-heals=majority \
             --set faults=[{crash}]"
        );
        let (_, text) = run("after_faults.py stale-lock", &options);
        assert!(text.contains("within 10 s") || text.contains("n1 loses power for good"), "{text}");
    }

    // It may be waiting for its peer, so its time counts from the healing.
    let lasting = format!(r#"{crash},{{"at":"2s","partition":["n0","n1"]}}"#);
    for (recovery, is_late) in [("1s", false), ("20s", true)] {
        let limits = format!(" --set workload.timeout=1s --set recovery={recovery}");
        let (_, text) = run("after_faults.py stale-lock", &(options(&lasting) + &limits));
        assert_eq!(text.contains("within 10 s"), is_late, "{text}");
    }
}

#[test]
fn a_function_that_always_fails_is_found_even_shortly_after_a_crash() {
    let options = |seconds| {
        let crash = r#"faults=[{"at":"1s","crash":"all","restart":"100ms"}]"#;
        format!("-w lin-kv --node-count 1 --rate 5 --time-limit {seconds} --set {crash}")
    };
    for seconds in [5, 30] {
        let (code, text) = run("after_faults.py", &options(seconds));
        assert!(code == 1 && text.contains("each-function-succeeds"), "{text}");
    }
}
