//! Real servers, their set-up and their clients. The server is the stand-in of
//! `elara new --server blank`.

use std::fs;

use serde_json::{Value, json};
use support::folder::TestFolder;
use support::stderr;

use crate::programs::runnable;

const BLANK: &str = "scenarios/servers/blank";

/// A folder with the stand-in and its client, and with a scenario that has these keys too.
pub fn folder(keys: &Value) -> TestFolder {
    let place = TestFolder::new();
    for name in ["server.py", "client.py"] {
        place.write(name, &fs::read_to_string(format!("{BLANK}/{name}")).unwrap());
    }

    let mut scenario = json!({
        "elara": 1, "name": "db", "duration": "2s", "recovery": "2s", "faults": [],
        "servers": { "db": { "run": runnable("python3 server.py"), "ready": { "port": 7000 } } },
        "clients": { "run": runnable("python3 client.py {server}"), "count": 2 },
        "workload": { "kind": "lin-kv" },
    });
    merge(&mut scenario, keys);
    place.write("s.json", &scenario.to_string());
    place
}

fn merge(into: &mut Value, other: &Value) {
    match (into.is_object(), other) {
        (true, Value::Object(entries)) => {
            entries.iter().for_each(|(key, value)| merge(&mut into[key], value));
        }
        _ => *into = other.clone(),
    }
}

/// The text of a run that ends with this code, on one line.
#[track_caller]
pub fn run(place: &TestFolder, code: i32) -> String {
    let output = place.command("run s.json").env("ELARA_TRUST", "1").output().unwrap();
    let text = String::from_utf8_lossy(&output.stdout).into_owned() + &stderr(&output);
    assert_eq!(output.status.code(), Some(code), "{text}");
    text.split_whitespace().collect::<Vec<_>>().join(" ")
}

#[track_caller]
pub fn expect(place: &TestFolder, code: i32, parts: &[&str]) {
    let text = run(place, code);
    for part in parts {
        assert!(text.contains(part), "no `{part}` in: {text}");
    }
}

pub fn commands(run: &str) -> Value {
    json!({ "run": run, "count": 1 })
}

fn assert_is_linearizable(place: &TestFolder) {
    let (report, code) = place.document("run s.json --trust --format json");
    let has_held = report["held"].as_array().unwrap().contains(&"linearizability".into());
    assert!(has_held && code == Some(0), "{report}");
}

#[test]
fn a_server_that_syncs_is_ok_and_one_that_does_not_loses_a_write() {
    let faults = json!([{ "at": "1.9s", "power-failure": "db", "restart": "50ms" }]);
    let place =
        folder(&json!({ "faults": faults, "disk": { "survival": 0 }, "workload": { "keys": 8 } }));
    expect(&place, 0, &["1 server", "the set-up is over"]);
    assert_is_linearizable(&place);

    place.write("server.py", &place.read("server.py").replace("os.fsync", "id"));
    expect(&place, 1, &["(linearizability)"]);
}

#[test]
fn a_run_repeats_from_another_directory_and_changes_no_real_file() {
    let place = folder(&json!({ "nemesis": "swarm" }));
    let files = place.files(".");
    let digest = |directory: &str, file: &str| {
        let mut command = place.command(&format!("run {file} --format json"));
        let output =
            command.current_dir(place.path(directory)).env("ELARA_TRUST", "1").output().unwrap();
        serde_json::from_slice::<Value>(&output.stdout).unwrap()["digest"].clone()
    };

    let name = place.path("s.json");
    assert_eq!(digest(".", "s.json"), digest("..", name.to_str().unwrap()));
    assert_eq!(place.files("."), files);
}

#[test]
fn a_cluster_that_never_forms_is_unknown_with_the_reason() {
    for (keys, parts) in [
        (
            json!({ "servers": { "db": { "ready": { "port": 7001 } } } }),
            ["db1 was not ready", "does not listen on port 7001"],
        ),
        (
            json!({ "servers": { "db": { "run": "echo no such option >&2; exit 2" } } }),
            ["never formed", "no such option"],
        ),
        (
            json!({ "servers": { "db": { "run": "sleep 9 &" } } }),
            ["never formed", "must stay in the foreground"],
        ),
        (
            json!({ "servers": { "db": { "logs": { "leader": "I lead" } } } }),
            ["never formed", "the pattern `leader`"],
        ),
        (json!({ "setup": "echo no table >&2; false" }), ["never formed", "no table"]),
    ] {
        expect(&folder(&keys), 3, &parts);
    }
}

#[test]
fn clients_that_achieve_nothing_make_the_run_unknown() {
    for (client, parts) in [
        (
            "import no_such_library",
            ["keeps ending without a result", "No module named 'no_such_library'"],
        ),
        (
            "while input(): print('{\"unknown\": \"wrong port\"}', flush=True)",
            ["no operation of a client has succeeded", "wrong port"],
        ),
        (
            "while input(): print('{}', end='')",
            ["no operation of a client has succeeded", "one line of JSON"],
        ),
    ] {
        let place = folder(&json!({ "workload": { "timeout": "500ms", "retry": "500ms" } }));
        place.write("client.py", client);
        expect(&place, 3, &parts);
    }
}

#[test]
fn a_late_result_is_never_taken_for_that_of_the_next_operation() {
    let faults = json!([{ "at": "0.5s", "pause": "db", "for": "0.7s" }]);
    let place =
        folder(&json!({ "faults": faults, "workload": { "timeout": "300ms", "retry": "300ms" } }));
    assert_is_linearizable(&place);
}

#[test]
fn faults_and_clients_wait_for_the_set_up() {
    let keys = |setup: &str| {
        let faults = json!([{ "at": "0s", "crash": "db", "restart": "10ms" }]);
        json!({ "setup": setup, "faults": faults })
    };

    // The first attempt fails.
    let text = run(&folder(&keys("test -e tried || { touch tried; false; }")), 0);
    let over = text.find("the set-up is over").unwrap();
    let crash = text.find("db1 crashes").unwrap();
    assert!(over < crash && text[..over].contains(" 0.5"), "{text}");
}

#[test]
fn the_exit_code_of_a_command_is_the_verdict() {
    let with =
        |command: &str| folder(&json!({ "workload": "commands", "clients": commands(command) }));
    expect(&with("test {server} = db1"), 0, &["commands"]);
    expect(&with("echo 3 tests failed; exit 1"), 1, &["(commands)", "3 tests failed"]);
    expect(&with("sleep 7200"), 3, &["a command had not ended"]);
}

#[test]
fn a_command_that_takes_long_is_no_outage_and_can_be_expected_to_fail() {
    let faults = json!([{ "at": "0.4s", "pause": "db", "for": "1s" }]);
    let slow = |end: &str| commands(&format!("sleep 1.8; {end}"));
    let text = run(
        &folder(&json!({ "workload": "commands", "clients": slow("true"), "faults": faults })),
        0,
    );
    assert!(!text.contains("clients wait") && !text.contains("××"), "{text}");

    let failing = json!({
        "workload": "commands", "clients": slow("false"), "expect": { "violation": "commands" },
    });
    expect(&folder(&failing), 0, &["1.83 s: c0's command fails"]);
}

#[test]
fn a_workload_script_cannot_replace_the_command() {
    let script = json!([{ "client": 0, "at": "0s", "do": "run", "value": "false" }]);
    let place = folder(&json!({
        "clients": commands("true"), "workload": { "kind": "commands", "script": script },
    }));
    expect(&place, 0, &["commands"]);
}

#[test]
fn a_killed_server_refuses_connections_and_one_without_power_is_silent() {
    let client = "import socket, sys, time\n\
        open_before = socket.create_connection(('db1', 7000), timeout=0.5)\n\
        time.sleep(0.6)\n\
        for attempt in (lambda: open_before.recv(1), lambda: socket.create_connection(('db1', \
        7000), timeout=0.2)):\n    try: attempt()\n    except OSError as error: \
        print(type(error).__name__, end=' ', file=sys.stderr)\n\
        sys.exit(1)\n";

    for (fault, errors) in
        [("crash", "(ConnectionRefusedError)"), ("power-failure", "TimeoutError TimeoutError")]
    {
        let faults = json!([{ "at": "0.4s", fault: "db" }]);
        let place = folder(&json!({
            "workload": "commands", "clients": commands(&runnable("python3 client.py")),
            "faults": faults,
        }));
        place.write("client.py", client);
        expect(&place, 1, &[errors]);
    }
}

#[test]
fn each_kind_has_its_own_command_files_and_names() {
    let watcher = json!({
        "count": 2,
        "run": "test \"$(cat etc/peers)\" = \"$OTHER\" && echo watches {first db:{name}} && exec \
            sleep 99",
        "files": { "etc/peers": "{peers:{name}}" },
        "environment": { "OTHER": "{peers:watcher{number}}" },
        "ready": { "log": "watches db1" },
    });
    let faults = json!([{ "at": "1s", "crash": "watcher", "restart": "1ms" }]);
    let place = folder(&json!({ "servers": { "watcher": watcher }, "faults": faults }));
    expect(&place, 0, &["3 servers", "watcher1 and watcher2 crash"]);
}

#[test]
fn mistakes_in_the_file_are_refused_with_an_explanation() {
    for (keys, problem) in [
        (json!({ "servers": { "db": { "run": "db --id {nmae}" } } }), "did you mean `name`"),
        (
            json!({ "servers": { "db": { "run": "db {each cache:{name}}" } } }),
            "no kind of server `cache`",
        ),
        (json!({ "servers": { "db": { "run": "no-such-server" } } }), "no command no-such-server"),
        (json!({ "servers": { "db": { "files": { "../x": "" } } } }), "no path below"),
        (json!({ "servers": { "db1": { "run": "true" } } }), "would be called `db1`"),
        (json!({ "workload": "linkv" }), "did you mean `lin-kv`"),
        (json!({ "workload": { "clients": [{ "count": 1 }] } }), "stated twice"),
        (
            json!({ "servers": { "log": { "run": "true {peers:{first x:y}}" } } }),
            "no kind of server `x`",
        ),
        (json!({ "folder": "nowhere" }), "no directory nowhere"),
    ] {
        expect(&folder(&keys), 2, &[problem]);
    }
}
