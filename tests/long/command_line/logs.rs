//! Log patterns of servers, exits of servers, the assertions of the Antithesis SDK, and `--logs`.
//! The servers are scripts.

use expect_test::expect;
use serde_json::{Value, json};
use support::crash_test::CrashFolder;

/// A folder with a scenario `s.json` of two servers that run this script, and then sleep.
fn servers(script: &str, logs: &Value, faults: &Value) -> CrashFolder {
    let folder = CrashFolder::new();
    folder.write("server.sh", &format!("name=$1\n{script}\nexec sleep 1000\n"));
    let scenario = json!({
        "elara": 1,
        "name": "logs",
        "servers": { "s": { "count": 2, "run": "sh server.sh {name}", "logs": logs } },
        "clients": { "run": "true" }, "workload": "commands",
        "faults": faults,
        "recovery": "4s",
        "duration": "5s",
    });
    folder.write("s.json", &scenario.to_string());
    folder
}

fn servers_without_faults(script: &str, logs: &Value) -> CrashFolder {
    servers(script, logs, &json!([]))
}

/// Like [`servers_without_faults`], but only `s1` runs the script. If both did, the seed would
/// decide which is reported.
fn only_first_server(script: &str, logs: &Value) -> CrashFolder {
    servers_without_faults(&format!("test $name = s1 || exec sleep 1000\n{script}"), logs)
}

const RUN: &str = "ELARA_TRUST=1 elara run s.json";
const SWEEP: &str = "ELARA_TRUST=1 elara sweep s.json --seeds 3 --jobs 1";

/// The checker and the message of each violation.
#[track_caller]
fn violations(folder: &CrashFolder) -> Vec<String> {
    let run = folder.document(1, RUN);
    let all = run["violations"].as_array().unwrap().iter();
    all.map(|violation| {
        format!(
            "{}: {}",
            violation["checker"].as_str().unwrap(),
            violation["message"].as_str().unwrap()
        )
    })
    .collect()
}

/// The state of an assertion that the SDK reports.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Evaluation {
    NotReached,
    True,
    False,
}

/// A command that writes an assertion as the SDK does.
fn assertion(kind: &str, message: &str, evaluation: Evaluation) -> String {
    let hit = evaluation != Evaluation::NotReached;
    let condition = evaluation == Evaluation::True;
    let assertion = json!({
        "assert_type": kind, "message": message, "hit": hit, "condition": condition,
        "must_hit": true,
        "location": { "file": "a.go", "begin_line": 7 }, "details": { "n": 1 },
    });
    format!("echo '{}' > $ANTITHESIS_SDK_LOCAL_OUTPUT\n", json!({ "antithesis_assert": assertion }))
}

#[test]
fn a_fault_hits_the_latest_leader_and_no_term_is_invented() {
    let script = "case $name in s2) echo I lead;; s1) sleep 1; echo promoted > /dev/stderr;; esac";
    let faults = json!([{ "at": "2s", "pause": "leader", "for": "1s" }]);
    let folder = servers(script, &json!({ "leader": ["I lead", "promoted"] }), &faults);

    let report = folder.expect(0, &format!("{RUN} --diagram d.svg"));
    for clause in ["s2 becomes leader\n", "s1 becomes leader\n", "s1 is paused"] {
        assert!(report.contains(clause), "{clause}\n{report}");
    }
    let row = report.lines().find(|line| line.starts_with("  s2 ")).unwrap();
    assert!(row.contains('█') && row.ends_with('─'), "{report}");
    assert!(!folder.read("d.svg").contains("term 0"));
}

#[test]
fn terms_are_checked_only_on_request() {
    let folder = servers_without_faults(
        "echo leader of term 7",
        &json!({ "leader": r"leader of term (\d+)" }),
    );
    assert!(folder.expect(0, RUN).contains("s2 becomes leader of term 7"));

    let checked = format!(r#"{RUN} --set 'checks=["election-safety"]'"#);
    let violation = &folder.document(1, &checked)["violations"][0];
    assert_eq!(violation["checker"], "election-safety");
    expect!["s1 and s2 both lead term 7: split brain"]
        .assert_eq(violation["message"].as_str().expect("a text"));

    let output =
        servers_without_faults("echo leader", &json!({ "leader": "leader" })).output(&checked);
    assert!(String::from_utf8_lossy(&output.stderr).contains("needs the term"));
}

#[test]
fn patterns_are_coverage_points_and_a_sweep_lists_the_unreached_ones() {
    let folder = servers_without_faults(
        "echo sent",
        &json!({ "snapshot.sent": "sent", "snapshot.taken": "taken" }),
    );
    assert!(folder.expect(0, SWEEP).contains("never reached: snapshot.taken\n"));
    folder.expect(0, &format!(r#"{RUN} --set 'coverage=["snapshot.sent"]'"#));
    folder.expect(3, &format!(r#"{RUN} --set 'coverage=["snapshot.taken"]'"#));
}

#[test]
fn a_wrong_meaning_is_refused_with_a_fix() {
    for (meaning, fix) in [
        ("primary", "`leader`"),
        ("snapshot", "two words"),
        ("setup.done", "another word"),
        ("follower", "add a pattern"),
    ] {
        let output = servers_without_faults("", &json!({ meaning: "x" })).output(RUN);
        let error = String::from_utf8_lossy(&output.stderr);
        assert!(output.status.code() == Some(2) && error.contains(fix), "{error}");
    }
}

#[test]
fn a_panic_is_one_violation_with_one_signature_unless_it_is_ignored() {
    let script = "sleep 1; echo panic: no key $$ in $name >&2; kill -ABRT $$";
    let once = format!("test -e seen || {{ touch seen; {script}; }}");
    let folder = only_first_server(&once, &json!({}));
    let [violation] = &violations(&folder)[..] else { panic!("{:?}", violations(&folder)) };
    assert!(violation.starts_with("logs: s1 logs: panic: no key "), "{violation}");

    let sweep = folder.document(1, SWEEP);
    assert_eq!(sweep["causes"].as_array().unwrap().len(), 1, "{sweep}");
    servers_without_faults(&once, &json!({ "ignore": "no key" })).expect(0, RUN);
}

#[test]
fn a_panic_without_a_line_break_is_seen() {
    let folder = only_first_server("sleep 1; printf 'panic: boom'; exit 2", &json!({}));
    assert!(
        violations(&folder).iter().any(|text| text.starts_with("logs: ") && text.contains("boom"))
    );
}

#[test]
fn a_command_that_ends_before_the_first_fault_has_tested_nothing() {
    let folder = servers("", &json!({}), &json!([{ "at": "2s", "pause": "s1", "for": "1s" }]));
    let with = |command| format!("{RUN} --trust --set 'clients.run=\"{command}\"'");
    assert!(folder.expect(3, &with("sleep 1")).contains("before the first fault"));
    folder.expect(0, &with("sleep 3"));
}

#[test]
fn only_the_scenario_makes_an_error_a_violation() {
    let script = "sleep 1; echo 12:00:01 ERROR checksum mismatch";
    servers_without_faults(script, &json!({})).expect(0, RUN);
    let folder = only_first_server(script, &json!({ "violation": "checksum" }));
    assert_eq!(violations(&folder), ["logs: s1 logs: ERROR checksum mismatch"]);
}

#[test]
fn a_disk_error_or_damage_excuses_a_panic() {
    let script = "sleep 2; echo data > file; sync file || echo panic: cannot sync";
    let folder = servers(
        script,
        &json!({}),
        &json!([{ "at": "1s", "disk": { "nodes": "s1", "sync-failure": 1.0 }, "for": "2s" }]),
    );
    folder.expect(0, &format!("{RUN} --logs logs"));
    assert!(folder.read("logs/s1.log").contains("| panic: cannot sync"));

    let script =
        "test -e file || { echo data > file; sync; }; grep -q data file || echo panic: damaged";
    let damage = json!({ "nodes": "s1", "file": "file", "how": "zero", "offset": 0 });
    let damage = json!([{ "at": "1s", "damage": damage, "restart": "1s" }]);
    let folder = servers(script, &json!({}), &damage);
    let output = folder.output(&format!("{RUN} --logs logs --format json"));
    let report: Value = serde_json::from_slice(&output.stdout).unwrap();
    let violations = report["violations"].as_array().unwrap();
    assert!(violations.iter().all(|violation| violation["checker"] != "logs"), "{report:#}");
    assert!(folder.read("logs/s1.log").contains("| panic: damaged"));
}

#[test]
fn a_crash_behind_a_shell_is_a_violation_and_a_single_exit_is_not() {
    let ends = |command: &str| {
        only_first_server(
            &format!("test -e seen || {{ touch seen; sleep 1; {command}; exit; }}"),
            &json!({}),
        )
    };

    let found = violations(&ends("sh -c 'kill -SEGV $$'"));
    assert!(
        found[0].contains(
            "exit: the program of s1 ended: it exited with code 139, as a shell does after SIGSEGV"
        ),
        "{found:?}"
    );
    ends("false").expect(0, RUN);
}

#[test]
fn a_server_that_never_starts_again_is_reported_with_its_error() {
    let script = "test -e seen && { echo 12:00:01 FATAL bad header; echo 12:00:01 bye; exit 1; }; \
        touch seen; sync";
    let folder = servers(
        script,
        &json!({}),
        &json!([{ "at": "1s", "power-failure": "s2", "restart": "1s" }]),
    );

    let expected =
        "exit: s2 refuses to start after a power failure: it exited with code 1 (FATAL bad header)";
    assert_eq!(violations(&folder), [expected]);
    let report = folder.expect(1, RUN);
    assert_eq!(report.matches("stops itself").count(), 2, "{report}");
}

#[test]
fn assertions_of_servers_and_clients_are_violations_and_coverage_points() {
    let held = assertion("always", "it holds", Evaluation::True)
        + &assertion("sometimes", "it rains", Evaluation::NotReached);
    let folder = servers_without_faults(&held, &json!({}));

    let report = folder.expect(0, &format!(r#"{RUN} --set 'coverage=["it holds"]'"#));
    assert!(report.contains("never reached: it rains\n"), "{report}");
    let held = folder.document(0, RUN)["held"].to_string();
    assert!(held.contains("assertions"), "{held}");
    assert!(folder.expect(0, SWEEP).contains("never reached: it rains\n"));

    let fails = assertion("always", "it holds", Evaluation::False);
    let message = |name: &str| {
        format!(r#"assertions: {name} fails the assertion "it holds" at a.go:7, with {{"n":1}}"#)
    };
    assert_eq!(violations(&servers_without_faults(&fails, &json!({}))), [message("s1")]);

    folder.write(
        "client.sh",
        &fails.replace("> $ANTITHESIS_SDK_LOCAL_OUTPUT", ">> $ANTITHESIS_OUTPUT_DIR/sdk.jsonl"),
    );
    folder.write("s.json", &folder.read("s.json").replace(r#""true""#, r#""sh client.sh""#));
    assert_eq!(violations(&folder), [message("c0")]);
    folder.expect(1, &format!("{RUN} --report r.html --diagram d.svg --trace t.perfetto.json"));
}

#[test]
fn a_setup_that_reports_completion_need_not_exit() {
    let folder = servers_without_faults("", &json!({}));
    let line = r#"{"antithesis_setup": {"status": "complete", "details": null}}"#;
    folder.write(
        "setup.sh",
        &format!("echo '{line}' >> $ANTITHESIS_OUTPUT_DIR/sdk.jsonl; sleep 1000"),
    );
    folder.expect(0, &format!(r#"{RUN} --set 'setup="sh setup.sh"'"#));
}

#[test]
fn an_assertion_in_the_check_of_a_crash_test_fails_the_state() {
    let folder = CrashFolder::new();
    folder.write(
        "assert.sh",
        &format!(
            "test ! -e a || test -s a || {}",
            assertion("always", "it is there", Evaluation::False)
        ),
    );

    let report = folder.document(1, "elara crash-test --run 'echo 1 > a' --check 'sh assert.sh'");
    let complaint = &report["groups"][0]["finding"]["complaint"]["message"];
    expect![[
        r#"The check failed: it failed the assertion "it is there" at a.go:7, with {"n":1}."#
    ]]
    .assert_eq(complaint.as_str().expect("a text"));
}

#[test]
fn kept_logs_have_whole_lines_with_their_times_and_the_faults_between_them() {
    let script = "ln -sf /dev/stderr s.log; printf 'one ' >> s.log; sleep 0.5; echo line >> s.log";
    let folder =
        servers(script, &json!({}), &json!([{ "at": "1s", "crash": "s1", "restart": "1s" }]));
    folder.expect(0, &format!("{RUN} --logs logs"));

    let log = folder.read("logs/s1.log");
    let (log, last) = log.trim_end().rsplit_once('\n').unwrap();
    assert!(last.contains(" * end of the log; checksum elara:"), "{last}");
    let lines: Vec<String> =
        log.lines().map(|line| format!("{} {}", &line[3..6], line[12..].trim_start())).collect();
    let expected = [
        "0.0 * s1 starts",
        "0.5 s1 | one line",
        "1.0 * s1 crashes for 1 s",
        "1.0 * s1 crashes",
        "2.0 * s1 restarts",
        "2.5 s1 | one line",
    ];
    assert_eq!(lines, expected);

    assert!(!folder.read("logs/s2.log").contains("crashes"));
    assert!(folder.read("logs/c0.log").contains("* c0 "));
    folder.expect(2, &format!("{RUN} --logs s.json"));
}

#[test]
fn the_merged_log_has_both_streams_of_all_machines_in_order_and_each_fault_once() {
    let say = "echo 1; echo 2 >&2; printf 4; echo 3 >&2; echo; echo 5 > /dev/stderr";
    let faults = json!([
        { "at": "1500ms", "partition": [["s1"], ["s2"]], "for": "1s" },
        { "at": "3s", "execute": "echo 6 >&2; echo 7; echo 8 >&2", "on": "s2" },
    ]);
    let folder = servers(&format!("sleep $((3 - ${{name#s}})); {say}"), &json!({}), &faults);
    folder.expect(0, &format!("{RUN} --logs logs --set 'clients.run={say}; sleep 4'"));

    let written = |log: &str| {
        let lines = log.lines().filter(|line| line.contains(" | "));
        lines.map(|line| line[12..].replace(" | ", ":")).collect::<Vec<_>>().join(" ")
    };
    let merged = folder.read("logs/merged.txt");
    let lines_of = |name| format!("{name}:1 {name}:2 {name}:3 {name}:4 {name}:5");
    let all = ["c0", "s2", "s1"].map(lines_of).join(" ");
    assert_eq!(written(&merged), all + " s2:6 s2:7 s2:8");
    assert_eq!(written(&folder.expect(0, "sort -s -n logs/*.log")), written(&merged));
    assert_eq!(merged.matches("* the links between s1 and s2 are cut").count(), 1, "{merged}");
    assert!(merged.lines().is_sorted_by_key(|line| &line[..11]), "{merged}");
}
