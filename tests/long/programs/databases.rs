//! Explanations that show the transactions of real databases.

use elara_run::options::RunOptions;
use serde_json::{Value, json};
use support::crash_test::CrashFolder;
use support::needs;

use crate::programs::notices::{RUN, folder};
use crate::programs::{parse, run_with};

const PSQL: &str = "/usr/lib/postgresql/*/bin/psql -h db -U postgres -At";

/// A folder with the scenario of the shop with this bug. `orders` has the time in milliseconds of
/// each cart. A pause that harms no order comes before them all.
fn shop(bug: &str, orders: &[(u32, u32)], faults: &[Value]) -> CrashFolder {
    needs::tool("psql");
    let schema = "CREATE TABLE orders (id text, cart int); CREATE TABLE stock AS SELECT 100 units";
    let sum = "SELECT units + (SELECT count(*) FROM orders) FROM stock";
    let mut script = Vec::new();
    for ((at, cart), client) in orders.iter().zip([0, 1].into_iter().cycle()) {
        let at = format!("{at}ms");
        script.push(json!({ "client": client, "at": at, "do": "enqueue", "value": cart }));
    }
    let pause = json!({ "at": "10ms", "pause": "db1", "for": "20ms" });

    let folder = folder(&json!({
        "servers": {
            "web": {
                "run": format!("/usr/bin/python3 shop.py {bug}"),
                "depends-on": "db", "ready": { "port": 8000 },
            },
            "db": { "use": "postgresql", "setup": format!("{PSQL} -c '{schema}'") },
        },
        "clients": { "run": "/usr/bin/python3 client.py {server}", "count": 2 },
        "workload": { "kind": "job-queue", "consistency": "exactly-once", "script": script },
        "network": { "delay": "1ms" },
        "faults": ([&[pause], faults].concat()),
        "check": format!("test $({PSQL} -c '{sum}') = 100"),
        "recovery": "3s",
    }));
    folder.write("shop.py", include_str!("../../programs/shop.py"));
    folder.write("client.py", include_str!("../../../scenarios/servers/application/client.py"));
    folder
}

/// The steps of the failure of that [`shop`], in one line.
fn steps(bug: &str, orders: &[(u32, u32)], faults: &[Value], options: &str) -> String {
    let report = shop(bug, orders, faults).expect(1, &format!("{RUN} {options}"));
    let report = report.split_whitespace().collect::<Vec<_>>().join(" ");
    report.split_once(" 1. ").unwrap_or_else(|| panic!("{report}")).1.to_owned()
}

/// Asserts that the steps have these parts in this order, and no other transactions.
#[track_caller]
fn assert_steps(steps: &str, parts: &[&str]) {
    let mut rest = steps;
    for part in parts {
        rest = rest.split_once(part).unwrap_or_else(|| panic!("no `{part}` in: {steps}")).1;
    }
    let begins = |text: &str| text.matches("begins a transaction").count();
    assert_eq!(begins(steps), begins(&parts.concat()), "{steps}");
    assert!(steps.contains("Not shown: 1 other fault"), "{steps}");
}

#[test]
fn a_job_that_is_done_twice_shows_its_enqueue_and_both_commits() {
    let upon = json!({ "file": "0000*", "operation": "sync" });
    let reset = json!({ "at": "790ms", "upon": upon, "reset-connections": "db1" });
    let steps = steps("retry", &[(300, 1), (500, 2), (800, 50), (1200, 3)], &[reset], "");
    let first = ["c0 enqueues 50", "web1 begins a transaction on db1", "web1 loses the connection"];
    let second = ["begins a transaction on db1; db1 commits it", "', 50) -> INSERT 1", "COMMIT"];
    assert_steps(&steps, &[&first[..], &["', 50) -> INSERT 1", "COMMIT"], &second].concat());
    assert_eq!(steps.matches("enqueues").count(), 1, "{steps}");
}

/// The statements of the other jobs have a `1` too, which is no job.
#[test]
fn a_lost_job_shows_no_transaction_that_only_has_its_number() {
    let steps = steps("forget", &[(300, 1), (500, 2), (800, 3)], &[], "");
    assert!(steps.contains("ROLLBACK") && !steps.contains("cart * 1"), "{steps}");
}

#[test]
fn a_failed_check_shows_the_two_transactions_of_a_lost_update() {
    let orders = [(300, 1), (500, 2), (800, 50), (803, 51), (1200, 3)];
    let transaction = [
        "web1 begins a transaction on db1; db1 commits it",
        "SELECT units FROM stock -> (98)",
        "UPDATE stock SET units = 97 -> UPDATE 1",
    ];
    assert_steps(&steps("lost-update", &orders, &[], ""), &[transaction, transaction].concat());
}

#[test]
fn a_transaction_inside_another_shows_the_begin_that_was_left_open() {
    let orders = [(300, 1), (500, 2), (800, 50), (1200, 3)];
    let parts = [
        "web1 begins a transaction on db1, and leaves it open: BEGIN INSERT",
        "', 50) -> INSERT 1",
        "web1 begins a transaction on db1, on a connection on which the one from",
        "BEGIN -> WARNING 25001",
    ];
    assert_steps(&steps("raw-begin", &orders, &[], ""), &parts);

    // Without the server's report, only the check fails.
    let ignore = r#"--set 'servers.db.logs={"ignore":"already a transaction"}'"#;
    let steps = steps("raw-begin", &orders, &[], ignore);
    assert_steps(&steps, &parts);
    assert!(steps.contains("db1 commits both") && steps.contains("gives up the check"), "{steps}");
}

#[test]
fn a_second_begin_before_the_first_write_is_harmless() {
    shop("double-begin", &[(300, 1), (500, 2)], &[]).expect(0, RUN);
}

/// Logs in piece by piece, so that a packet begins with the password, and then fails.
const LOGIN: &str = r#"
import socket, sys, time
db = socket.create_connection(("cache", 7000))
secret = "hunter" + str(2)
for piece in "*2\r\n$4\r\nAUTH\r\n$7\r\n", secret, "\r\n", "CONFIG SET masterauth %s\r\n" % secret:
    db.sendall(piece.encode())
    time.sleep(0.01)
sys.exit(1)
"#;

#[test]
fn no_output_has_a_password_and_a_trace_changes_no_run() {
    needs::tool("redis-server");
    // The outputs may have the scenario, so that has the password only in parts.
    let redis = "exec redis-server --port 7000 --requirepass hunter$((1 + 1))";
    let login = format!("/usr/bin/python3 -c '{LOGIN}'");
    let folder = folder(&json!({
        "servers": { "cache": { "run": redis, "ready": { "port": 7000 } } },
        "clients": { "run": login, "count": 1 },
    }));

    let report = folder.expect(1, &format!("{RUN} -v --trace trace.jsonl --report page.json 2>&1"));
    let outputs = [report, folder.read("page.json")];
    for output in &outputs {
        assert!(output.contains("AUTH ***") && output.contains("CONFIG SET ***"), "{output}");
    }
    let trace = folder.read("trace.jsonl");
    assert!(trace.contains("writes 7 bytes to cache1"), "{trace}");
    let document = folder.document(1, RUN).to_string();
    assert!(outputs.iter().chain([&trace, &document]).all(|output| !output.contains("hunter2")));

    let scenario = parse(&folder.read("s.json"), &[]);
    let digest = |keep_trace| {
        run_with(&scenario, &RunOptions { keep_trace, ..RunOptions::default() }).digest
    };
    assert_eq!(digest(true), digest(false));
}
