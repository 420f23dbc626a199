//! The faults of operators, from scenario files: for real servers, for programs, and in recorded
//! failures.

use serde_json::{Value, json};
use support::folder::TestFolder;
use support::program::out;
use support::{needs, stderr};

/// Two servers. Each logs its version, and takes 100 ms to end after SIGTERM.
fn servers(faults: &Value) -> TestFolder {
    needs::ptrace();
    let place = TestFolder::new();
    place.write(
        "db.sh",
        "trap 'sleep 0.1; echo bye; exit 7' TERM\necho is $1; echo abc >> wal; \
        sync\nsleep 100 & wait\n",
    );

    let scenario = json!({
        "elara": 1, "name": "db", "faults": faults, "duration": "3s",
        "servers": { "db": {
            "count": 2, "run": "sh db.sh old",
            "versions": { "new": "sh db.sh new-{number}", "bad": "kill -SEGV $$" },
        } },
        "clients": { "run": "true" }, "workload": "commands",
    });
    place.write("s.json", &scenario.to_string());
    place
}

/// Runs `s.json`, which must pass. Returns these fields of each event that has the first of them.
fn trace(place: &TestFolder, fields: &[&str]) -> Vec<String> {
    let output = place.elara("run s.json --trust --trace trace.jsonl");
    assert_eq!(output.status.code(), Some(0), "{}", out(&output));

    let trace = place.read("trace.jsonl");
    let events = trace.lines().map(|line| serde_json::from_str::<Value>(line).expect("it is JSON"));
    let shown = |event: Value| {
        let values: Vec<&str> = fields.iter().filter_map(|field| event[field].as_str()).collect();
        event[fields[0]].is_string().then(|| values.join(" "))
    };
    events.filter_map(shown).collect()
}

fn log_of(place: &TestFolder, node: &str) -> Vec<String> {
    let trace = trace(place, &["text", "on"]);
    let lines = trace.iter().filter_map(|line| line.strip_prefix("writes: ")?.strip_suffix(node));
    lines.map(|line| line.trim().to_owned()).collect()
}

#[test]
fn a_stopped_server_gets_its_signal_and_neither_fails_nor_is_supervised() {
    let place = servers(&json!([
        { "at": "500ms", "stop": "db1" },
        { "at": "500ms", "stop": "db2", "grace": "50ms", "restart": "10ms" },
        { "at": "2500ms", "administer": "echo late" },
    ]));

    assert_eq!(trace(&place, &["reason", "on"]), ["killed db2", "shutdown db1"]);
    let logs = trace(&place, &["text", "on"]);
    let position = |text: &str| logs.iter().rposition(|line| line.contains(text)).expect(text);
    assert!(
        position("bye db1") < position("late") && position("late") < position("is old db1"),
        "{logs:?}"
    );
}

#[test]
fn servers_start_in_the_command_of_their_version() {
    let place = servers(&json!([
        { "at": "200ms", "upgrade": "db", "gap": "200ms" },
        { "at": "2s", "upgrade": "db2", "version": "initial" },
    ]));
    assert_eq!(log_of(&place, "db2"), ["is old", "bye", "is new-2", "bye", "is old"]);
    assert_eq!(log_of(&place, "db1"), ["is old", "bye", "is new-1"]);
}

#[test]
fn a_program_gets_sigterm_and_learns_its_version() {
    needs::ptrace();
    let place = TestFolder::new();
    let swap = r#"s/"src"/"_"/; s/"dest"/"src"/; s/"_"/"dest"/"#;
    let answer = format!(
        r#"sed -u -E '{swap}; s/"type":"([a-z]+)"/"type":"\1_ok"/; s/msg_id/in_reply_to/'"#
    );
    place.write("node.sh", &format!("echo is ${{ELARA_VERSION:-unset}} >&2\nexec {answer}\n"));

    let scenario = json!({
        "elara": 1, "name": "echo",
        "system": { "kind": "program", "options": { "command": "sh node.sh" } },
        "cluster": { "nodes": 1 }, "faults": [{ "at": "500ms", "upgrade": "all" }],
        "duration": "1s",
        "workload": {
            "kind": "echo", "clients": [{ "count": 1 }], "operations": { "echo": 1 },
            "think": "200ms"
        },
    });
    place.write("s.json", &scenario.to_string());

    assert_eq!(log_of(&place, "n0"), ["is unset", "is next"]);
    assert!(place.read("trace.jsonl").contains("SIGTERM"));
}

#[test]
fn the_commands_of_administrators_overlap_and_may_fail_or_be_given_up() {
    let place = servers(&json!([
        { "at": "200ms", "administer": "sleep 1; echo never", "for": "500ms" },
        { "at": "300ms", "administer": "test {server} = db2", "on": "db2" },
        { "at": "400ms", "administer": "echo no {server} >&2; exit 3", "on": "db1", "for": "1s" },
        { "at": "800ms", "administer": "sleep 1" },
    ]));

    let results = trace(&place, &["result", "why"]);
    assert_eq!([&results[0], &results[2], &results[3]], ["succeeded", "given-up", "succeeded"]);
    assert!(results[1].starts_with("failed it exited with code 3"), "{results:?}");
    assert!(results[1].contains("no db1"), "{results:?}");
    assert!(!place.read("trace.jsonl").contains("never"));
}

#[test]
fn a_command_that_does_not_succeed_has_tested_nothing() {
    let place = servers(&json!([{ "at": "1s", "administer": "false" }]));
    let output = place.elara("run s.json --trust --format json");
    let run: Value = serde_json::from_slice(&output.stdout).expect("it is JSON");
    assert_eq!((output.status.code(), &run["verdict"]), (Some(3), &json!("unknown")));
    assert!(run["unknown-because"].to_string().contains("its command did not succeed"), "{run:#}");
    assert!(!stderr(&output).contains("quiet"), "{}", stderr(&output));
}

#[test]
fn a_crash_during_a_stop_is_a_violation() {
    let place = servers(&json!([{ "at": "500ms", "stop": "db1" }]));
    place.write("db.sh", "trap 'kill -SEGV $$' TERM\nsleep 100 & wait\n");

    let (run, code) = place.document("run s.json --trust --format json");
    let violation = &run["violations"][0];
    assert_eq!((code, &violation["checker"]), (Some(1), &json!("exit")), "{run:#}");
    assert!(violation["message"].to_string().contains("SIGSEGV"), "{run:#}");
}

#[test]
fn the_commands_of_faults_and_versions_need_trust_and_must_exist() {
    let place = servers(&json!([{ "at": "1s", "administer": "no-such-tool defrag" }]));
    place.refused("run s.json --trust", "there is no command no-such-tool");

    let generator = r#"--set nemesis=[{"every":"1s","administer":"random-task"}]"#;
    for command in ["no-such-tool defrag", "random-task", "sh db.sh new-{number}"] {
        let mut run = place.command(&format!("run s.json {generator}"));
        let output = run.env_remove("ELARA_TRUST").output().expect("the program runs");
        assert!(stderr(&output).contains(command), "{command}");
    }

    for (fault, because) in [
        (json!({ "at": "1s", "upgrade": "db", "version": "neww" }), "did you mean `new`?"),
        (json!({ "at": "1s", "administer": "echo {servr}" }), "there is no placeholder"),
    ] {
        servers(&json!([fault])).refused("run s.json --trust", because);
    }
}

#[test]
fn an_explanation_names_the_damage_and_shrinking_keeps_the_upgrade_that_matters() {
    let upon = json!({ "log": "^bye$", "of": "db2" });
    let place = servers(&json!([
        {
            "at": "200ms", "damage": { "nodes": "db2", "file": "wal", "how": "zero", "offset": 1 },
            "restart": "10ms",
        },
        {
            "at": "200ms", "upon": { "file": "wal", "operation": "write" }, "pause": "there",
            "for": "1ms",
        },
        { "at": "300ms", "administer": "false", "on": "db1" },
        { "at": "400ms", "stop": "db2", "restart": "10ms" },
        { "at": "400ms", "upon": upon, "upgrade": "db1", "version": "bad" },
    ]));

    assert!(!out(&place.elara("run s.json --trust")).contains("Not shown"), "five faults are few");

    // The explanation of a shrunk record has all its faults.
    let digest = &place.document("run s.json --trust --format json").0["digest"];
    let failure = json!({
        "checker": "exit", "digest": digest, "elara": "0", "command": "x", "shrunk": true,
    });
    place.write(
        "r.json",
        &place.read("s.json").replacen('{', &format!("{{\"failure\": {failure},"), 1),
    );

    let explanation = out(&place.elara("replay r.json --trust -v"));
    for sentence in [
        "db2 has 3 bytes of `wal` zeroed, at offset 1",
        "this is right after db2 writes 4 bytes to its disk (wal)",
        "an administrator runs `false` against db1; the administrator's command fails",
        "a restart of db1 in the version `bad` begins; this is right after db2 logs: bye",
    ] {
        let words = explanation.split_whitespace().collect::<Vec<_>>().join(" ");
        assert!(words.contains(sentence), "{sentence}\n{explanation}");
    }

    place.elara("shrink s.json --trust --jobs 1 --runs 8 --out small.json");
    assert!(place.read("small.json").contains(r#""version": "bad""#));
    assert!(out(&place.elara("replay small.json --trust")).contains("SIGSEGV"));
}

#[test]
fn the_explanation_of_a_trigger_on_a_rename_has_both_names() {
    let upon = json!({ "file": "state", "operation": "rename", "of": "db1" });
    let place =
        servers(&json!([{ "at": "100ms", "upon": upon, "upgrade": "db1", "version": "bad" }]));
    place.write("db.sh", "sleep 0.5; echo a > draft; mv draft state; exec sleep 100\n");

    let explanation = out(&place.elara("run s.json --trust -v"));
    let words = explanation.split_whitespace().collect::<Vec<_>>().join(" ");
    assert!(words.contains("db1 renames a file (draft to state)"), "{explanation}");
}
