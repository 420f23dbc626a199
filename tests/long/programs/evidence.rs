//! The output of real programs in reports: which lines are quoted, and that they stay as they are.

use serde_json::{Value, json};
use support::needs;

use crate::programs::notices::{RUN, expect, explanation, folder};
use crate::programs::runnable;
use crate::programs::servers::commands;

/// A line of a program that looks like the internal ids in a checker's message.
const OUTPUT: &str = "node#0 has 0x00007f3a12345678";

/// The data of a page are compressed, and are its longest word.
const PRINT_PAGE_DATA: &str = r#"python3 -c 'import base64, re, zlib
data = max(re.findall("[A-Za-z0-9+/=]+", open("run.html").read()), key=len)
print(zlib.decompress(base64.b64decode(data)))'"#;

fn server(run: &str) -> Value {
    json!({ "app": { "run": run } })
}

#[track_caller]
fn assert_in_order(text: &str, parts: &[&str]) {
    let mut rest = text;
    for part in parts {
        let (_, after) =
            rest.split_once(part).unwrap_or_else(|| panic!("no `{part}` in its place:\n{text}"));
        rest = after;
    }
}

#[test]
fn every_format_quotes_program_output_unchanged() {
    let fails = format!("sleep 1; echo '{OUTPUT}'; exit 1");
    let client = json!({
        "run": format!(r#"read x; echo '{{"unknown":"{OUTPUT}"}}'"#),
        "count": 1,
    });

    for (code, keys) in [
        (1, json!({ "servers": server(&format!("sleep 1; echo 'panic: {OUTPUT}'; sleep 99")) })),
        (1, json!({ "servers": server(&format!("sleep 1; echo '{OUTPUT}'; exit 139")) })),
        (1, json!({ "servers": server(&fails), "forbid": ["exit"] })),
        (1, json!({ "servers": server(&fails), "recovery": "9s" })),
        (3, json!({ "setup": fails, "setup-timeout": "2s" })),
        (1, json!({ "workload": "commands", "clients": commands(&fails) })),
        (1, json!({ "check": fails, "recovery": "2s" })),
        (
            1,
            json!({
                "clients": client, "workload": "echo", "forbid": ["unknown-result"],
                "duration": "200ms",
            }),
        ),
    ] {
        let folder = folder(&keys);
        let sweep = "ELARA_TRUST=1 elara sweep s.json --seeds 1 --no-remember";
        for output in [
            folder.expect(code, &format!("{RUN} -v --report run.html --trace run.jsonl")),
            folder.expect(0, &runnable(PRINT_PAGE_DATA)),
            folder.read("run.jsonl"),
            folder.expect(code, &format!("{RUN} --format json")),
            folder.expect(code, &format!("{RUN} --format junit")),
            folder.expect(code, sweep),
        ] {
            let output = output.split_whitespace().collect::<Vec<_>>().join(" ");
            assert!(output.contains(OUTPUT), "{keys}: {output}");
            assert!(
                !output.contains("#5678") && !output.contains("app1 has 0x"),
                "{keys}: {output}"
            );
        }
    }
}

#[test]
fn an_indented_error_explains_an_exit() {
    let run = "sleep 1; echo Starting; echo '  10:00:00 [ERROR] no  id'; echo '  10:00:00 [INFO] \
        bye'; false";
    let folder = folder(&json!({ "servers": server(run), "forbid": ["exit"] }));
    assert_in_order(&explanation(&folder, &[]), &["it exited with code 1 ([ERROR] no  id)"]);
}

#[test]
fn a_server_that_is_never_ready_shows_its_worst_line_its_silence_and_its_waits() {
    let python = |code: &str| {
        runnable(&format!("python3 -c 'from socket import *; from select import *; {code}'"))
    };
    let healthy =
        python("s = create_server((\"\", 7)); print(\"serving\", flush=True); select([], [], [])");
    let connected = |code| python(&format!("s = create_connection((\"db1\", 7)); {code}"));
    let by_log = json!({ "log": "serving" });
    let by_command = json!({ "command": "[ {server} = db1 ]" });

    for (stuck, ready, awaited) in [
        ("sleep 99".to_owned(), &by_command, "a timer."),
        ("flock f flock f true".to_owned(), &by_log, "a file lock."),
        (connected("s.recv(1)"), &by_log, "data from db1."),
        (connected("e = epoll(); e.register(s, EPOLLIN); e.poll()"), &by_log, "data from db1."),
        (
            connected("s.settimeout(99); s.sendall(bytes(1 << 24))"),
            &by_log,
            "room to send to db1 and a timer.",
        ),
        (python("select([create_server((\"\", 8))], [], [])"), &by_log, "a client on port 8."),
    ] {
        let run = format!(
            "[ {{number}} = 1 ] && exec {healthy}; sleep 0.5; echo ERROR no donor; seq 20; {stuck}"
        );
        let servers = json!({ "db": { "count": 2, "run": run, "ready": ready } });
        let folder = folder(&json!({ "servers": servers, "setup-timeout": "3s" }));

        let parts = ["Node db2 ", "| ERROR no donor | ... | 13", "logged nothing for 2.", awaited];
        expect(&folder, 3, RUN, &parts);
        if *ready == by_command {
            expect(&folder, 3, RUN, &["-v also shows administrator."]);
        }
    }
}

#[test]
fn an_explanation_has_the_first_of_the_new_errors_and_no_line_of_a_healthy_start() {
    let run = "echo FATAL no IPv6; [ -e old ] && echo journal corrupt && echo load failed; \
               touch old; echo running; sleep 99";
    let faults = ["1s", "1.5s"].map(|at| json!({ "at": at, "crash": "app", "restart": "100ms" }));
    let keys = json!({
        "servers": server(run), "faults": faults, "workload": "commands",
        "clients": commands("sleep 3; false"),
    });

    let explanation = explanation(&folder(&keys), &[]);
    assert_in_order(&explanation, &["app1 crashes", "app1 logs: journal corrupt"]);
    assert_eq!(explanation.matches("app1 logs").count(), 1, "{explanation}");
}

#[test]
fn a_stuck_worker_shows_its_last_line_and_its_wait_and_a_healthy_server_nothing() {
    let python = |code: &str| {
        runnable(&format!(
            "python3 -uc 'from socket import *\ns = socket(type=SOCK_DGRAM)\n{code}'"
        ))
    };
    let broker =
        python("s.bind((\"\", 7))\nwhile True: s.sendto(*s.recvfrom(9)); print(\"served\")");
    let ask = python("s.sendto(b\"job\", (\"broker1\", 7)); s.recv(9)");
    let worker = format!("sleep 1; {ask}; sleep 1; echo 'ERROR: no more jobs for me'; sleep 99");

    let servers = json!({ "broker": { "run": broker }, "worker": { "run": worker } });
    let keys = json!({
        "servers": servers, "workload": "commands",
        "clients": commands(&format!("sleep 6; {ask}; false")),
    });

    let explanation = explanation(&folder(&keys), &[]);
    let last_line = "worker1 logs: ERROR: no more jobs for me";
    assert_in_order(&explanation, &[last_line, "worker1 waits for a timer"]);
    assert!(!explanation.contains("broker1"), "{explanation}");
}

#[test]
fn a_failed_test_is_a_step_at_its_time_with_its_name_and_message() {
    needs::tool("pytest-3");
    let faults = json!([{ "at": "1s", "pause": "app", "for": "100ms" }]);
    let folder = folder(&json!({
        "workload": "commands", "clients": commands("pytest-3 -q test_bank.py"),
        "faults": faults,
    }));
    folder.write(
        "test_bank.py",
        "import time\ndef test_sum():\n time.sleep(3)\n assert 9 == 10, 'a coin is gone'\n",
    );

    let output = folder.expect(1, RUN).split_whitespace().collect::<Vec<_>>().join(" ");
    let reason = "it exited with code 1 (test_sum: AssertionError: a coin is gone)";
    assert_in_order(&output, &[reason, "app1 is paused", ". 3.", "c0's command fails", reason]);
    assert!(!output.contains("no result"), "{output}");
}

#[test]
fn the_failed_test_is_found_in_the_output_of_other_runners() {
    needs::tool("node");
    let folder =
        folder(&json!({ "workload": "commands", "clients": commands("cat output; false") }));
    folder.write(
        "t.py",
        "import unittest\nclass T(unittest.TestCase):\n def test_sum(self): self.fail('gone')\n",
    );
    folder.write(
        "t.rs",
        "#[test] fn fine() {} #[test] fn sum() { println!(\"hi\"); panic!(\"gone\") }",
    );
    folder.write(
        "t.js",
        "const test = require('node:test'); test('fine'); test('sum', () => { \
        throw Error('gone') })",
    );

    // Lines of `go test`, without and with `-v`. To compile its package `testing` takes too long.
    let result = "echo '--- FAIL: TestSum (0.00s)'";
    let line = "echo '    a_test.go:4: gone'";
    for (runner, failure) in [
        (&*runnable("python3 -m unittest t"), "(test_sum: AssertionError: gone)"),
        ("rustc --test t.rs && env -u RUST_TEST_NOCAPTURE ./t", "(sum: gone)"),
        ("node --test-reporter=tap t.js", "(sum: 'gone')"),
        ("node --test-reporter=spec t.js", "(sum: Error: gone)"),
        (&format!("{result}; {line}; echo FAIL"), "(TestSum: a_test.go:4: gone)"),
        (&format!("{line}; {result}; echo FAIL"), "(TestSum: a_test.go:4: gone)"),
    ] {
        folder.output(&format!("({runner}) > output 2>&1"));
        expect(&folder, 1, RUN, &[failure]);
    }
}
