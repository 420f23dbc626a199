//! Exit 0 means that everything was run and checked: a bug stays visible behind every mechanism
//! that can excuse, limit or stop a run.

use proptest::prelude::*;
use proptest::sample::{select, subsequence};
use serde_json::{Value, json};
use support::crash_test::CrashFolder;

use crate::programs::notices::{RUN, expect, folder};

const SWEEP: &str = "ELARA_TRUST=1 elara sweep s.json --jobs 1";

fn config() -> ProptestConfig {
    let cases = effort::sample_size(2, 500);
    ProptestConfig { cases, failure_persistence: None, ..ProptestConfig::default() }
}

/// Something that may excuse, limit or stop a run of three servers. It happens within 4 s, to the
/// server that has the second bug if it concerns one.
#[derive(Clone, Copy, Debug, PartialEq)]
enum Mask {
    KnownLine,
    KnownCrash,
    IgnoredLine,
    Wipe,
    Damage,
    LyingDisk,
    ClockStep,
    ListedChecker,
    SafetyOnly,
    EventLimit,
}

/// A bug that shows after 20 s.
#[derive(Clone, Copy, Debug, PartialEq)]
enum Bug {
    Panic,
    Segfault,
    ForbiddenExit,
    WrongAnswer,
    FailedCheck,
}

fn servers_with(masks: &[Mask], bug: Option<Bug>) -> CrashFolder {
    let mut faults = Vec::new();
    let mut known = Vec::new();
    let mut keys = json!({ "duration": "30s" });
    keys["workload"] = json!({ "kind": "commands", "timeout": "60s" });
    let mut script = String::from("test {number} = 3 || exec sleep 999; sleep 1;");
    let mut shortly_before = "";

    for mask in masks {
        match mask {
            Mask::KnownLine => {
                script += "echo 'panic: the old bug';";
                known.push(json!({ "name": "line", "checker": "logs", "matching": "old bug" }));
            }
            Mask::KnownCrash => {
                script += "sleep 0.5; mkdir crashed && sync && kill -BUS $$;";
                known.push(json!({ "name": "crash", "checker": "exit", "matching": "SIGBUS" }));
            }
            Mask::IgnoredLine => shortly_before = "echo 'panic: harmless';",
            Mask::Wipe => faults.push(json!({ "at": "100ms", "wipe": "app3", "restart": "10ms" })),
            Mask::Damage => faults.push(json!({
                "at": "500ms", "damage": { "nodes": "app3", "file": "data", "how": "flip" },
                "restart": "10ms",
            })),
            Mask::LyingDisk => faults.push(json!({
                "at": "3s", "disk": { "nodes": "app3", "lying-sync": 1 }, "for": "1s",
            })),
            Mask::ClockStep => {
                faults.push(json!({ "at": "1s", "clock": { "nodes": "app", "step": "1h" } }));
            }
            Mask::ListedChecker => keys["checks"] = json!(["panic"]),
            Mask::SafetyOnly => keys["checks"] = json!("safety"),
            Mask::EventLimit => keys["limits"] = json!({ "events": 30 }),
        }
    }

    script = format!("{script} sleep 18; {shortly_before} sleep 1;");
    match bug {
        Some(Bug::Panic) => script += "echo 'panic: a new bug';",
        Some(Bug::Segfault) => script += "kill -SEGV $$;",
        Some(Bug::ForbiddenExit) => {
            keys["forbid"] = json!(["exit"]);
            script += "exit 1;";
        }
        Some(Bug::WrongAnswer) => keys["clients"] = json!({ "run": "sleep 20; exit 1" }),
        Some(Bug::FailedCheck) => keys["check"] = json!("false"),
        None => {}
    }

    keys["servers"]["app"] = json!({
        "count": 3, "init": "echo 1 > data", "logs": { "ignore": "harmless" },
        "run": script + "exec sleep 999",
    });
    keys["faults"] = faults.into();
    keys["known"] = known.into();
    folder(&keys)
}

/// Followers answer reads by themselves, so a client misses its own writes in the first second.
fn stale_reads() -> CrashFolder {
    let scenario = json!({
        "elara": 1, "name": "stale", "system": { "kind": "raft-kv" }, "cluster": { "nodes": 3 },
        "workload": { "kind": "register", "keys": 1, "routing": "roaming", "think": "1ms" },
        "network": { "delay": "5ms" }, "without": ["read-index"], "duration": "3s",
    });
    let folder = CrashFolder::new();
    folder.write("s.json", &scenario.to_string());
    folder
}

const MASKS: [Mask; 10] = [
    Mask::KnownLine,
    Mask::KnownCrash,
    Mask::IgnoredLine,
    Mask::Wipe,
    Mask::Damage,
    Mask::LyingDisk,
    Mask::ClockStep,
    Mask::ListedChecker,
    Mask::SafetyOnly,
    Mask::EventLimit,
];

const BUGS: [Bug; 5] =
    [Bug::Panic, Bug::Segfault, Bug::ForbiddenExit, Bug::WrongAnswer, Bug::FailedCheck];

const LEVELS: [&str; 5] =
    ["linearizable", "causal", "causal-convergence", "session", "read-your-writes"];

const SETTINGS: [&str; 7] = [
    "limits.events=3000",
    r#"checks=["election-safety"]"#,
    "checks=safety",
    "budget=unlimited",
    r#"known=[{"name":"other","checker":"linearizability","matching":"^other"}]"#,
    r#"faults=[{"at":"2.9s","wipe":"all","restart":"1ms"}]"#,
    r#"coverage=["raft.pre-vote-refused"]"#,
];

fn assert_second_bug_shows(masks: &[Mask], bug: Bug, line: &str) {
    let output = servers_with(masks, Some(bug)).output(line);
    let may_be_unknown = masks.iter().any(|mask| match bug {
        _ if *mask == Mask::EventLimit => true,
        Bug::FailedCheck => *mask == Mask::ClockStep,
        Bug::WrongAnswer => false,
        _ => *mask == Mask::Damage,
    });
    let code = output.status.code();
    let is_shown = code == Some(1) || (code == Some(3) && may_be_unknown);
    assert!(is_shown, "{bug:?} behind {masks:?}: {output:?}");
}

fn assert_stale_read_fails(level: &str, settings: &[&str]) {
    let settings = settings.join("' --set '");
    let line = format!("{SWEEP} --seeds 1 --set workload.consistency={level} --set '{settings}'");
    stale_reads().expect(1, &line);
}

/// Each mask is paired with a bug that it is likely to hide.
#[test]
fn no_mask_hides_a_second_bug() {
    let lines = [RUN.to_owned(), format!("{SWEEP} --seeds 1")];
    for (mask, line) in MASKS.into_iter().zip(lines.iter().cycle()) {
        let bug = match mask {
            Mask::KnownLine | Mask::IgnoredLine | Mask::LyingDisk => Bug::Panic,
            Mask::KnownCrash | Mask::ListedChecker => Bug::Segfault,
            Mask::Wipe | Mask::ClockStep => Bug::ForbiddenExit,
            Mask::Damage | Mask::EventLimit => Bug::WrongAnswer,
            Mask::SafetyOnly => Bug::FailedCheck,
        };
        assert_second_bug_shows(&[mask], bug, line);
    }
}

#[test]
fn no_setting_hides_a_stale_read() {
    for (setting, level) in SETTINGS.into_iter().zip(LEVELS.iter().rev().cycle()) {
        assert_stale_read_fails(level, &[setting]);
    }
}

proptest! {
    #![proptest_config(config())]

    #[test]
    fn a_second_bug_of_a_server_never_passes(
        masks in subsequence(&MASKS[..], 1..=3),
        bug in select(&BUGS[..]),
        seed in 1..1000,
        is_sweep: bool,
    ) {
        let line =
            if is_sweep { format!("{SWEEP} --seeds 1") } else { format!("{RUN} --seed {seed}") };
        assert_second_bug_shows(&masks, bug, &line);
    }

    #[test]
    fn a_stale_read_fails_at_every_level_whatever_follows(
        level in select(&LEVELS[..]), settings in subsequence(&SETTINGS[..], 1..=3),
    ) {
        assert_stale_read_fails(level, &settings);
    }
}

#[test]
fn without_a_second_bug_the_masks_pass() {
    use Mask::*;
    servers_with(&[KnownLine, KnownCrash, IgnoredLine, ClockStep, ListedChecker], None)
        .expect(0, RUN);
    servers_with(&[Wipe, Damage, LyingDisk, SafetyOnly], None).expect(0, RUN);
}

#[test]
fn a_list_of_checkers_adds_and_an_ok_says_that_its_level_was_off() {
    let folder = stale_reads();
    let keep = format!(r#"{SWEEP} --seeds 1 --set 'checks=["election-safety"]' --keep kept"#);
    expect(&folder, 1, &format!("{keep}; elara replay kept/*"), &["Next elara replay kept/"]);
    for command in [RUN, &format!("{SWEEP} --seeds 1")] {
        let only = format!(r#"{command} --set 'checks={{"only":["election-safety"]}}' | head -1"#);
        expect(&folder, 0, &only, &["switches off the workload's level `linearizable`"]);
    }
}

#[test]
fn a_sweep_in_which_known_failures_leave_no_run_fully_checked_is_unknown() {
    let known = r#"--set 'known=[{"name":"stale","checker":"linearizability"}]'"#;
    let line = format!("{SWEEP} --seeds 2 {known}");
    expect(&stale_reads(), 3, &line, &["linearizability cannot continue"]);
}

/// A server with this command, whose client gets one answer and then only errors.
fn outage(server: &str, known: &Value) -> CrashFolder {
    let client = r#"read op; mkdir once && echo '{"value": null}' && read op;
        while echo '{"fail": "no such table"}'; do read op; done"#;
    folder(&json!({
        "servers": { "app": { "run": format!("sleep 0.1; {server}; exec sleep 999") } },
        "clients": { "run": client, "count": 1 }, "known": [known], "duration": "8s",
        "workload": { "kind": "lin-kv", "operations": { "read": 1 }, "think": "500ms" },
    }))
}

#[test]
fn a_known_outage_needs_the_printed_sentence_and_a_line_since_the_last_start() {
    let sentence = "though all faults are over: no such table";
    let known =
        json!({ "name": "it", "checker": "progress", "matching": sentence, "log": "stuck" });
    expect(&outage("echo stuck", &known), 3, RUN, &["known failure `it`", "final reads"]);
    expect(&outage("echo fine", &known), 1, RUN, &[sentence]);
    outage("mkdir once && echo stuck && exit", &known).expect(1, RUN);
}

#[test]
fn a_known_crash_explains_an_outage_only_while_the_server_is_down() {
    let known = json!({ "name": "it", "checker": "exit", "matching": "SIGABRT" });
    expect(&outage("kill -ABRT $$", &known), 3, RUN, &["app1 is down after the known failure"]);
    outage("mkdir once && kill -ABRT $$", &known).expect(1, RUN);
}

#[test]
fn a_check_that_had_to_be_repeated_is_a_notice() {
    let folder = folder(&json!({ "check": "! mkdir tried || { echo they differ; exit 1; }" }));
    expect(&folder, 0, RUN, &["retried-check", "they differ"]);
    folder.expect(1, &format!(r#"{RUN} --set 'forbid=["retried-check"]'"#));
}

#[test]
fn a_lock_that_is_never_granted_again_is_safe() {
    let client = r#"read op; echo '{"token": 1}'; while read op; do echo '{"fail": "held"}'; done"#;
    let folder = folder(&json!({ "clients": { "run": client, "count": 1 }, "workload": "lock" }));
    expect(&folder, 1, RUN, &["acquisition of the lock", "though all faults are over"]);
    let report = folder.output(&format!("{RUN} --set checks=safety --format json")).stdout;
    let report: Value = serde_json::from_slice(&report).unwrap();
    assert_eq!(report["violations"], json!([]));
}

#[test]
fn an_interrupted_shard_and_its_merge_are_unknown_but_a_time_limit_is_not() {
    let folder = folder(&json!({}));
    let shard = |index| {
        format!("elara sweep s.json -j1 --seeds 999999 --shard {index}/2 --out {index}.json")
    };
    let signal = "timeout --foreground --preserve-status 2";

    folder.expect(0, &format!("ELARA_TRUST=1 {} --for 1s", shard(1)));
    folder.expect(3, &format!("ELARA_TRUST=1 {signal} {}", shard(2)));
    expect(&folder, 3, "elara merge 1.json 2.json", &["Unknown, because it was interrupted"]);
    expect(&folder, 3, "elara merge 1.json 2.json --format junit", &["errors=\"1\""]);
}

#[test]
fn the_results_so_far_are_written_before_an_error() {
    let folder = folder(&json!({ "servers": { "app": { "run": "sleep 1; kill -SEGV $$" } } }));
    folder.expect(2, &format!("{SWEEP} --seeds 1 --no-remember --out full.json > /dev/full"));
    assert!(folder.read("full.json").contains("SIGSEGV"));

    // After the first failure, the programs of the sweep are killed from outside.
    let line = format!(
        "{SWEEP} --seeds 9999 --keep kept --out killed.json & \
        until ls kept/*.json; do sleep 0.1; done
        while test -e /proc/$!/cwd; do kill -KILL $(cat /proc/$!/task/*/children); sleep 0.1; done
        wait $!"
    );
    expect(&folder, 2, &line, &["runs failed"]);
    assert!(folder.read("killed.json").contains(r#""stopped": "error""#));
}

#[test]
fn final_reads_wait_for_a_server_that_has_restarted_in_the_recovery_phase() {
    let client = r#"n=0; while read op; do
        case $op in *add*) n=1; echo '{}';; *) echo "{\"value\": $n}";; esac; done"#;
    let script = json!([{ "client": 0, "at": "0s", "do": "add", "value": 1 }]);
    let folder = folder(&json!({
        "servers": { "app": { "run": "mkdir once && exec sleep 4; exec sleep 999" } },
        "clients": { "run": client, "count": 1 }, "checks": "safety",
        "workload": { "kind": "g-counter", "script": script },
    }));
    folder.expect(0, RUN);
}

#[test]
fn one_fully_checked_run_lets_a_sweep_with_known_failures_pass() {
    let server = "sleep 1; mkdir once && exec sleep 999; test $(od -An -N1 -tu1 /dev/urandom) -lt \
        99 && touch bad; test -e bad && exit 7; exec sleep 999";
    let folder = folder(&json!({
        "servers": { "app": { "run": server } },
        "faults": [{ "at": "1.5s", "crash": "app" }],
        "known": [{ "name": "it", "checker": "exit", "matching": "code 7" }],
    }));
    expect(&folder, 0, &format!("{SWEEP} --seeds 12"), &["runs were not fully checked"]);
}
