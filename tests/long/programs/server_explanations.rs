//! The explanation of a write that a real server has lost.

use serde_json::{Value, json};
use support::crash_test::CrashFolder;

use crate::programs::runnable;

/// The report, in one line, of a server that loses all that it has not synced after the first
/// operation. `server` has its variables.
fn report<const N: usize>(workload: &str, server: &str, script: [Value; N]) -> String {
    report_with("", workload, server, script)
}

fn report_with<const N: usize>(
    options: &str,
    workload: &str,
    server: &str,
    mut script: [Value; N],
) -> String {
    for (operation, at) in script.iter_mut().zip(["0.5s", "2s", "2.5s"]) {
        operation["at"] = at.into();
    }

    let folder = CrashFolder::new();
    let programs = concat!(env!("CARGO_MANIFEST_DIR"), "/tests/programs");
    let command = runnable(&format!("python3 {programs}/unsynced_server.py"));
    let client = runnable(&format!("python3 {programs}/workloads_client.py {{server}}"));
    let loses = json!({ "store1": ["writes store.log"] });
    let scenario = json!({
        "elara": 1,
        "name": "lost",
        "servers": {
            "store": { "run": format!("{server} {command}"), "logs": { "leader": "I lead" } }
        },
        "clients": { "run": client, "count": 1 },
        "workload": { "kind": workload, "script": script[..] },
        "faults": [{ "at": "1s", "power-failure": "store1", "restart": "100ms", "loses": loses }],
        "checks": "safety",
        "duration": "3s",
    });
    folder.write("s.json", &scenario.to_string());

    folder
        .expect(1, &format!("ELARA_TRUST=1 elara run s.json {options}"))
        .split_whitespace()
        .collect::<Vec<_>>()
        .join(" ")
}

const LOSS: &str = "store1 loses 1 sector that it had not synced; store.log is empty";

#[test]
fn an_explanation_names_the_lost_write_its_server_and_its_file() {
    let write = json!({ "client": 0, "do": "write", "key": 1, "value": 7 });
    let report = report("lin-kv", "", [write, json!({ "client": 0, "do": "read", "key": 1 })]);
    for part in
        ["c0 writes 7 to key 1, contacting store1; it succeeds", LOSS, "store1 becomes leader."]
    {
        assert!(report.contains(part), "{part}\n{report}");
    }
}

#[test]
fn an_explanation_about_transactions_names_the_lost_append() {
    let transaction = |step: Value| json!({ "client": 0, "do": "txn", "value": [step] });
    let steps = [json!(["append", 1, 7]), json!(["append", 1, 8]), json!(["r", 1, null])];
    let headline = "a committed append is lost (G-single-process): c0 reads key 1 without 7, ";

    for level in ["strict-serializable", "strong-snapshot-isolation", "strong-session-serializable"]
    {
        let options = format!(r#"--set 'checks={{"only":["{level}"]}}'"#);
        let report = report_with(&options, "txn-list-append", "", steps.clone().map(transaction));
        for part in [headline, LOSS, "and gets [8] for key 1"] {
            assert!(report.contains(part), "{part}\n{report}");
        }
        assert!(!report.contains("appends 8"), "{report}");
    }
}

#[test]
fn no_sync_is_blamed_for_a_write_that_has_survived() {
    let write = json!({ "client": 0, "do": "write", "key": 1, "value": 7 });
    let script = [write, json!({ "client": 0, "do": "read", "key": 1 })];
    let harmless = concat!(
        r#"--set 'faults=[{"at":"1s","power-failure":"all","restart":"100ms","#,
        r#""loses":{"store1":[]}}]'"#
    );
    let report = report_with(harmless, "lin-kv", "rm -f store.log;", script);
    assert!(report.contains("c0 writes 7") && !report.contains("synced"), "{report}");
}

#[test]
fn an_explanation_names_the_file_that_the_server_had_yet_to_write() {
    let write = json!({ "client": 0, "do": "write", "key": 1, "value": 7 });
    let report =
        report("lin-kv", "LATE=1", [write, json!({ "client": 0, "do": "read", "key": 1 })]);
    assert!(
        report.contains("the next file that the server writes and syncs is store.log, 1"),
        "{report}"
    );
}

/// Connects to the database after some seconds, and waits for its greeting.
const STUCK_APPLICATION: &str = r#"
import socket, sys, threading, time

def ask():
    time.sleep(float(sys.argv[1]))
    socket.create_connection(("db1", 7000)).recv(1)

threading.Thread(target=ask).start()
"#;

/// Reports that each job is enqueued, and that none is done.
const IDLE_CLIENT: &str = r#"
while read -r line; do
    case $line in *enqueue*) echo '{}' ;; *) echo '{"messages": []}' ;; esac
done
"#;

#[test]
fn a_connection_is_called_half_open_only_if_it_is_older_than_a_restart_of_its_peer() {
    let folder = CrashFolder::new();
    folder.write("app.py", STUCK_APPLICATION);
    folder.write(
        "db.py",
        "import socket, signal\ns = socket.create_server(('', 7000))\nsignal.pause()",
    );
    folder.write("client.sh", IDLE_CLIENT);

    for (connects_after, awaited) in [
        (0, "db1 on a half-open connection (db1 forgot it when it restarted)"),
        (2, "db1 and another thread"),
    ] {
        let app = runnable(&format!("python3 app.py {connects_after}"));
        let scenario = json!({
            "elara": 1, "name": "half-open", "duration": "3s", "recovery": "5s",
            "servers": {
                "app": { "run": app, "depends-on": "db" },
                "db": { "run": runnable("python3 db.py"), "ready": { "port": 7000 } },
            },
            "clients": { "run": "sh client.sh", "count": 1 },
            "workload": { "kind": "job-queue", "think": "300ms" },
            "faults": [{ "at": "1s", "power-failure": "db1", "restart": "100ms" }],
        });
        folder.write("s.json", &scenario.to_string());

        let report = folder.expect(1, "ELARA_TRUST=1 elara run s.json");
        let report = report.split_whitespace().collect::<Vec<_>>().join(" ");
        assert!(report.contains(&format!("app1 waits for data from {awaited}")), "{report}");
    }
}
