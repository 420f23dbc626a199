//! The faults within a server's machine, and the verdicts after faults that have hit nothing or too
//! much. `tests/linux/peers.rs` compares kills and pauses with Linux.

use serde_json::{Value, json};
use support::crash_test::CrashFolder;

use crate::programs::notices::{RUN, expect, explanation, folder};
use crate::programs::runnable;

fn run_setting(key: &str, value: &Value) -> String {
    format!("{RUN} --logs logs --set '{key}={value}'")
}

fn app(run: &str, faults: &Value) -> CrashFolder {
    folder(&json!({
        "servers": { "app": { "run": run, "environment": { "WORD": "hello" } } },
        "faults": faults,
    }))
}

/// A server and a client that execute this code in Python, with a connection `c` between them.
fn conversation(server: &str, client: &str) -> CrashFolder {
    let python = |code| runnable(&format!("python3 -c 'import socket, time; c = socket.{code}'"));
    let server =
        python(format!("create_server((\"\", 7000)).accept()[0]; {server}; time.sleep(99)"));
    let client = python(format!("create_connection((\"app1\", 7000)); {client}"));
    folder(&json!({
        "servers": { "app": { "run": server, "ready": { "port": 7000 } } },
        "clients": { "run": client }, "workload": "commands",
    }))
}

#[test]
fn the_kill_of_a_process_is_reported_shrunk_and_replayed() {
    let faults = json!([
        { "at": "100ms", "execute": "true", "on": "app" },
        { "at": "200ms", "pause-process": "app", "matching": "sleep 88", "for": "100ms" },
        { "at": "400ms", "freeze": "app", "for": "100ms" },
        { "at": "1s", "kill-process": "any", "matching": "sleep 77" },
    ]);
    let folder = app("sleep 88 & sleep 77; kill -0 $! && kill -SEGV $$", &faults);

    let explanation = explanation(&folder, &[]);
    assert!(
        explanation.contains("`sleep 77` killed") && explanation.contains("app1 is frozen"),
        "{explanation}"
    );

    let parts = ["the command on app1 succeeds", "`sleep 88` paused", "is frozen"];
    expect(&folder, 0, "ELARA_TRUST=1 elara run s.json --logs logs; cat logs/merged.txt", &parts);

    folder.expect(0, "ELARA_TRUST=1 elara shrink s.json --out small.json; test -f small.json");
    let small: Value = serde_json::from_str(&folder.read("small.json")).unwrap();
    assert_eq!(small["faults"].as_array().unwrap().len(), 1, "{small}");
    expect(&folder, 1, "ELARA_TRUST=1 elara run small.json", &["`sleep 77` killed"]);
}

#[test]
fn a_server_that_a_fault_kills_is_not_blamed() {
    for run in ["echo $$ > pid; exec sleep 77", "sleep 77 & echo $! > pid; wait $!"] {
        for fault in [
            json!({ "at": "1s", "kill-process": "app", "matching": "sleep" }),
            json!({ "at": "1s", "execute": "kill $(cat pid)", "on": "app" }),
        ] {
            let line = run_setting("forbid", &json!(["exit"])) + " && cat logs/app1*";
            expect(&app(run, &json!([fault])), 0, &line, &["app1 crashes", "app1 restarts"]);
        }
    }

    let faults = json!([
        { "at": "100ms", "pause-process": "app", "matching": "sleep" },
        { "at": "200ms", "stop": "app", "grace": "1s" },
    ]);
    app("exec sleep 77", &faults).expect(0, &run_setting("forbid", &json!(["ignored-signal"])));
}

#[test]
fn a_process_continues_when_its_last_pause_ends() {
    let faults = json!([
        { "at": "100ms", "pause-process": "app", "matching": "sleep", "for": "1400ms" },
        { "at": "200ms", "pause": "app", "for": "500ms" },
        { "at": "300ms", "freeze": "app", "for": "600ms" },
    ]);
    let folder = app("sleep 0.5; echo awake; exec sleep 77", &faults);
    folder.expect(0, &format!("{RUN} --logs logs && grep ' 1\\.5.*| awake' logs/app1*"));
}

#[test]
fn other_threads_run_while_one_is_paused() {
    let program = runnable(
        r#"python3 -Sc 'import os, threading, time
file, ticks = os.open("file", os.O_CREAT | os.O_WRONLY), [0, 0]
def tick(index):
    while time.sleep(0.01) or index or os.write(file, b"x"):
        ticks[index] += 1
for index in 0, 1:
    threading.Thread(target=tick, args=[index]).start()
time.sleep(2)
print("behind by", round((ticks[1] - ticks[0]) / 100), "s", flush=True)'"#,
    );

    let faults =
        json!([{ "at": "500ms", "pause-thread": "app", "matching": "python", "for": "1200ms" }]);
    let line = format!("{RUN} --logs logs && cat logs/app1*");
    expect(&app(&program, &faults), 0, &line, &["paused before `write`", "| behind by 1 s"]);
    expect(&app(&program, &json!([])), 0, &line, &["| behind by 0 s"]);
}

#[test]
fn a_command_shares_the_machine_of_its_server_and_needs_trust() {
    let command = "echo $WORD {name} > /tmp/pipe; sleep 1; echo $((6 * 7))";
    let faults = json!([{ "at": "1s", "execute": command, "on": "app", "for": "500ms" }]);
    let folder = app("mkfifo /tmp/pipe; cat /tmp/pipe; exec sleep 77", &faults);
    let line = format!("{RUN} --logs logs && cat logs/app1* && ! grep '| 42' logs/app1*");
    expect(&folder, 0, &line, &["| hello app1", "is given up"]);
    expect(&folder, 2, "elara run s.json 2>&1", &["echo $WORD"]);
}

#[test]
fn a_fault_that_hits_nothing_says_so() {
    for (mut fault, reason) in [
        (json!({ "kill-process": "app", "matching": "nobody" }), "no process had"),
        (json!({ "pause-process": "app", "matching": "nobody" }), "no process had"),
        (json!({ "pause-thread": "app", "matching": "sleep" }), "wrote and sent too little"),
        (json!({ "reset-connections": "app" }), "no connection was open"),
        (json!({ "execute": "no-such-program", "on": "app" }), "its command failed"),
        (json!({ "crash": "there", "upon": { "log": "never" } }), "its trigger never"),
    ] {
        let folder = folder(&json!({}));
        let mut generator = fault.clone();
        fault["at"] = json!("1s");
        generator["every"] = json!("500ms");

        expect(&folder, 3, &run_setting("faults", &json!([fault])), &["never took effect", reason]);
        expect(
            &folder,
            3,
            &run_setting("nemesis", &json!([generator])),
            &["injected no fault", reason],
        );
    }
}

#[test]
fn a_sweep_is_unknown_only_if_its_nemesis_never_injects_a_fault() {
    for (least, code) in [("0s", 0), ("3s", 3)] {
        let nemesis = json!([{ "pause": "app", "every": { "uniform": [least, "4s"] } }]);
        let folder = folder(&json!({ "nemesis": nemesis, "calm": "0s" }));
        expect(&folder, code, "ELARA_TRUST=1 elara sweep s.json --seeds 8", &["injected no fault"]);
    }
}

#[test]
fn a_fault_that_cannot_apply_is_an_error() {
    let folder = folder(&json!({}));
    for trigger in [
        json!("commit"),
        json!("recovery"),
        json!("election"),
        json!("leadership"),
        json!({ "message": "append" }),
    ] {
        let faults = json!([{ "at": "1s", "crash": "app", "upon": trigger }]);
        expect(&folder, 2, &(run_setting("faults", &faults) + " 2>&1"), &["can never fire"]);
    }
    for fault in [
        json!({ "at": "1s", "kill-process": "any", "matching": "x" }),
        json!({ "at": "1s", "pause-process": "any", "matching": "x" }),
        json!({ "at": "1s", "reset-connections": "any" }),
        json!({ "at": "1s", "execute": "true", "on": "any" }),
    ] {
        let line = format!("elara run west-coast-partition --set 'faults=[{fault}]' 2>&1");
        expect(&folder, 2, &line, &["` needs ", "describe the cluster with `servers`"]);
    }
}

#[test]
fn a_reset_reaches_both_ends_and_an_answer_is_a_reply() {
    let folder = conversation(r#"time.sleep(1); c.send(b"x")"#, "assert c.recv(1); time.sleep(1)");
    let reset = run_setting("faults", &json!([{ "at": "500ms", "reset-connections": "app" }]));
    expect(&folder, 1, &reset, &["loses 1 connection", "ConnectionResetError"]);
    folder.expect(0, "grep '| ConnectionResetError' logs/app1*");

    let crash = json!([{ "at": "0s", "crash": "there", "upon": { "message": "reply" } }]);
    expect(&folder, 0, &(run_setting("faults", &crash) + " && cat logs/app1*"), &["app1 crashes"]);
}

#[test]
fn a_crash_within_a_step_sends_nothing_that_was_written_after_it() {
    // The window is full, so the acknowledgement is still in the buffer of the server.
    let folder = conversation(
        concat!(
            r#"c.sendall(bytes(400000)); time.sleep(0.5); "#,
            r#"open("log", "wb", 0).write(b"x"); c.send(b"saved")"#
        ),
        "time.sleep(1.5); print(c.makefile().read()[400000:])",
    );

    let within = json!({ "at": "0s", "crash": "app", "upon": { "file": "log" } });
    for (fault, code) in [(json!({ "at": "1s", "crash": "app" }), 0), (within, 1)] {
        folder
            .expect(code, &(run_setting("faults", &json!([fault])) + "; grep '| saved' logs/c0*"));
    }
}

#[test]
fn a_swarm_isolates_a_single_server_and_leaves_a_spared_one_alone() {
    let run = "exec sleep 77";
    for (count, kinds) in
        [(1, json!(["partition"])), (3, json!(["crash", "power-failure", "pause", "clock"]))]
    {
        let servers =
            json!({ "app": { "run": run, "count": count }, "db": { "run": run, "spared": true } });
        let folder = folder(&json!({ "servers": servers, "nemesis": { "swarm": kinds } }));
        for seed in 1..=8 {
            let logs = folder
                .expect(0, &format!("{RUN} --seed {seed} --logs logs > out && cat logs/*.log"));
            assert_eq!(logs.matches("db1").count(), 1, "it only starts: {logs}");
        }
    }
}

#[test]
fn random_damage_spares_the_files_of_the_scenario() {
    let server = json!({
        "count": 3, "files": { "etc/settings": "x".repeat(500) }, "init": "echo 1 > data",
        "run": "grep -qxE 'x+' etc/settings || echo broken; exec sleep 77",
    });
    let folder = folder(&json!({ "servers": { "app": server } }));

    let damage =
        |file| json!({ "at": "1s", "damage": { "nodes": "app1", "file": file, "how": "flip" } });
    let rot = json!({ "at": "1s", "disk": { "nodes": "app1", "bit-rot": 9 } });
    for (fault, code) in [(damage("*"), 1), (rot, 1), (damage("settings"), 0)] {
        let outage = json!({ "at": "1500ms", "power-failure": "app1" });
        folder.expect(0, &run_setting("faults", &json!([fault, fault, fault, fault, outage])));
        folder.expect(code, "grep '| broken' logs/app1*");
    }
}

#[test]
fn only_a_server_that_has_given_up_excuses_a_lack_of_service() {
    let silent =
        json!({ "count": 1, "run": "read op; mkdir once && echo '{\"value\": null}'; sleep 99" });
    for mut keys in [
        json!({ "check": "false" }),
        json!({ "clients": { "run": "sleep 3; false" }, "workload": "commands" }),
        json!({ "clients": silent, "workload": { "kind": "lin-kv", "operations": { "read": 1 } } }),
    ] {
        keys["faults"] =
            json!([{ "at": "1s", "damage": { "nodes": "app1", "file": "data", "how": "remove" } }]);
        keys["servers"] = json!({
            "app": { "count": 3, "init": "echo 1 > data", "run": "test -f data && exec sleep 99" },
        });
        let folder = folder(&keys);

        expect(&folder, 3, RUN, &["app1 has given up after the fault `damage`"]);
        folder.expect(1, &run_setting("servers.app.run", &json!("exec sleep 99")));
    }
}

#[test]
fn the_recovery_phase_corrects_the_clocks() {
    let run = "a=$(date +%s); sleep 2.5; echo late $((($(date +%s) - a) / 5)); exec sleep 77";
    // A lease from the time in which the clock was ahead may outlast the recovery.
    for (step, code) in [("-1h", 1), ("1h", 3)] {
        let folder = app(run, &json!([{ "at": "1s", "clock": { "nodes": "app", "step": step } }]));
        expect(
            &folder,
            0,
            &format!("{RUN} --logs logs && cat logs/app1*"),
            &["clock set right", "| late 0"],
        );
        folder.expect(code, &run_setting("check", &json!("false")));
    }
}

#[test]
fn an_unrelated_fault_excuses_no_exit() {
    let step = json!({ "at": "500ms", "clock": { "nodes": "app", "step": "1h" } });
    for fault in [json!({ "at": "500ms", "execute": "true", "on": "app" }), step] {
        let folder = app("sleep 2.5; exit 137", &json!([fault]));
        expect(&folder, 1, &run_setting("forbid", &json!(["exit"])), &["(forbid)"]);
    }
}

#[test]
fn a_command_that_never_started_has_not_taken_effect() {
    let faults = json!([
        { "at": "1s", "freeze": "app" },
        { "at": "1.2s", "execute": "true", "on": "app" },
        { "at": "1.4s", "crash": "app" },
    ]);
    expect(&app("sleep 99", &faults), 3, RUN, &["never started"]);
}
