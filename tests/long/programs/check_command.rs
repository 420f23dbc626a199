//! The key `check` of scenarios with servers.

use serde_json::json;

use crate::programs::notices::{RUN, expect, explanation, folder};
use crate::programs::{runnable, verdict_only};

#[test]
fn a_check_is_repeated_after_the_faults_and_the_run_ends_when_it_has_succeeded() {
    let keys = json!({
        "setup": "echo 0 > app1",
        "check": "read -r n < {server}; echo $((n + 1)) > app1; [ $n = 30 ]",
        "recovery": "60s",
    });

    let report = folder(&keys).document(0, RUN);
    assert!(report["held"].as_array().unwrap().contains(&"check".into()), "{report}");
    // It begins at 2 s, and pauses 30 times for half a second. Then the cluster settles.
    assert_eq!(report["virtual-ns"].as_u64().unwrap() / 1_000_000_000, 18);
}

#[test]
fn a_check_that_fails_or_hangs_is_a_violation_with_its_last_output() {
    for (check, reason) in [
        ("echo 3 jobs left; exit 2", "it exited with code 2 (3 jobs left) (check)"),
        ("echo 3 jobs left; sleep 99", "it is still running after 5 s (3 jobs left)"),
        ("sleep 3; echo 3 jobs left; false", "it exited with code 1 (3 jobs left); started again"),
    ] {
        let servers = json!({ "app": { "run": "sleep 1; echo the consumer stops; sleep 99" } });
        let folder = folder(&json!({ "check": check, "servers": servers }));
        let headline = format!("the check has not succeeded in 5.5 s without faults: {reason}");
        expect(&folder, 1, RUN, &[&headline, "| 3 jobs left"]);

        let explanation = explanation(&folder, &[]);
        assert!(explanation.contains("7.52 s: administrator gives up the check"), "{explanation}");
        assert!(explanation.contains("app1 logs: the consumer stops"), "{explanation}");
    }
}

#[test]
fn a_check_leaves_the_command_of_a_fault_running() {
    let faults = json!([{ "at": "1s", "administer": "sleep 1.5" }]);
    folder(&json!({ "check": "true", "faults": faults })).expect(0, RUN);
}

#[test]
fn a_check_command_is_validated_before_the_run() {
    for (check, line, error) in [
        ("no-such-program", RUN, "no-such-program"),
        ("echo {servre}", RUN, "there is no placeholder `{servre}`"),
        ("echo a stranger", "env -u ELARA_TRUST elara run s.json", "echo a stranger"),
    ] {
        expect(&folder(&json!({ "check": check })), 2, &format!("{line} 2>&1"), &[error]);
    }
}

/// A server that is stale after each start, until a client writes.
const STALE_CACHE: &str = r#"
import json, socket, sys

if sys.argv[1] == "server":
    is_stale = True
    listener = socket.create_server(("", 7000))
    while True:
        with listener.accept()[0] as stream:
            is_stale &= stream.recv(99) != b"write"
            stream.sendall(b"stale" if is_stale else b"fresh")

def ask(request):
    stream = socket.create_connection(("app1", 7000))
    stream.sendall(request.encode())
    return stream.recv(99)

if sys.argv[1] == "check":
    sys.exit(ask("check") != b"fresh")
for line in sys.stdin:
    function = json.loads(line)["type"]
    ask(function)
    print('{"value": null}' if function == "read" else "{}", flush=True)
"#;

#[test]
fn a_check_must_succeed_before_the_probes_unless_the_scenario_relies_on_them() {
    let python = |role| runnable(&format!("python3 cache.py {role}"));
    let folder = folder(&json!({
        "servers": { "app": { "run": python("server"), "ready": { "port": 7000 } } },
        "clients": { "run": python("client"), "count": 1 },
        "workload": {
            "kind": "register",
            "script": [{ "client": 0, "at": "0s", "do": "write", "key": 0, "value": 1 }],
        },
        "checks": { "only": ["check", "progress"] },
        "check": python("check"),
        "faults": [{ "at": "1s", "crash": "app1", "restart": "10ms" }],
    }));
    folder.write("cache.py", STALE_CACHE);

    let line = format!("{RUN}{}", verdict_only());
    expect(&folder, 1, &line, &[r#"add `"repair": "on-write"` to the scenario"#]);
    folder.expect(0, &format!("{line} --set repair=on-write"));
}
