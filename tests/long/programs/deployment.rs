//! The order of starts, host names, the date, the times of a scenario, and the leaders of groups.

use std::time::Duration;

use elara_base::history::Phase;
use elara_base::trace::Stage;
use elara_process::systems::programs;
use elara_run::options::RunOptions;
use elara_run::report::{RunReport, RunVerdict};
use elara_scenario::{Scenario, ScenarioError, ScenarioFile};
use serde_json::{Value, json};

use crate::programs::servers::{commands, expect, folder};
use crate::programs::{run_with, runnable};

pub const IDLE: &str = "exec sleep 999";

pub fn parse(keys: &Value) -> Result<Scenario, ScenarioError> {
    let mut scenario =
        json!({ "elara": 1, "name": "s", "faults": [], "clients": commands("true") });
    scenario.as_object_mut().unwrap().extend(keys.as_object().unwrap().clone());
    if !scenario["workload"].is_string() && scenario["workload"]["kind"].is_null() {
        scenario["workload"]["kind"] = json!("commands");
    }

    let known: Vec<_> = programs().into_iter().map(|system| system.description().clone()).collect();
    ScenarioFile::parse(&known, "s.json", scenario.to_string().as_bytes(), &[])
        .map(|file| file.scenario)
}

#[track_caller]
fn run_ok(keys: &Value) -> RunReport {
    let scenario = parse(keys).unwrap_or_else(|error| panic!("{error}"));
    let options = RunOptions { keep_history: true, ..RunOptions::default() };
    let run = run_with(&scenario, &options);
    assert_eq!(run.verdict, RunVerdict::Ok, "{:?} {:?}", run.violations, run.unknown_because);
    run
}

fn victims(run: &RunReport) -> Vec<String> {
    run.overview.faults.iter().map(|span| run.overview.name(span.nodes[0])).collect()
}

#[test]
fn all_times_count_from_the_end_of_a_set_up_that_is_longer_than_the_duration() {
    let crash = |at, node| json!({ "at": at, "crash": node, "restart": "500ms" });
    let run = run_ok(&json!({
        "servers": { "db": { "count": 3, "run": IDLE } }, "setup": "sleep 20", "duration": "6s",
        "roles": { "A": { "is": "db3", "at": "4s" } },
        "faults": [crash("0s", "db1"), crash("3s", "db2"), crash("5s", "A")],
        "workload": { "script": [{ "client": 0, "at": "2s", "do": "run" }] },
    }));

    let overview = &run.overview;
    let start = run.overview.setup_end.unwrap();
    assert!(run.setup_ns > Some(20_000_000_000));
    let times = overview.faults.iter().map(|span| span.from).chain([
        overview.roles[0].at,
        run.recording.history.iter().find(|event| event.phase == Phase::Invoke).unwrap().at,
        overview.phases.iter().find(|phase| phase.stage == Stage::Recovery).unwrap().from,
    ]);
    let times: Vec<_> = times.map(|at| at.since(start)).collect();
    assert_eq!(times, [0, 3, 5, 4, 2, 6].map(Duration::from_secs));

    expect(
        &folder(&json!({ "setup": "sleep 20", "setup-timeout": "19s" })),
        3,
        &["`setup-timeout`", "did not end"],
    );
}

#[test]
fn a_failure_after_a_slow_set_up_shrinks_to_early_times_and_plain_names() {
    let place = folder(&json!({
        "setup": "sleep 30", "duration": "4s", "clients": { "count": 1 },
        "disk": { "survival": 0 },
        "workload": { "keys": 8, "think": "200ms" }, "roles": { "A": { "is": "any", "at": "1s" } },
        "faults": [{ "at": "3s", "power-failure": "A", "restart": "50ms" }],
    }));
    place.write("server.py", &place.read("server.py").replace("os.fsync", "id"));

    place.command("shrink s.json -o small.json --trust").output().unwrap();
    let small: Value = serde_json::from_str(&place.read("small.json")).unwrap();
    assert_eq!(small["faults"][0]["power-failure"], "db1");
    assert!(small["workload"]["script"].as_array().unwrap().len() <= 3, "{small}");
    assert!(small["about"].as_str().unwrap().contains("sync"), "{small}");
}

#[test]
fn a_kind_starts_after_the_migration_of_the_kind_on_which_it_depends() {
    let ask = |request: Value| format!("echo '{request}' | {}", runnable("python3 client.py db"));
    let migrate = format!("sleep 9; {}", ask(json!({ "type": "write", "key": 99, "value": 77 })));
    let run = format!("{} | grep 77 && {IDLE}", ask(json!({ "type": "read", "key": 99 })));
    let mut app = json!({ "run": run, "ready": { "log": "77" } });

    let unordered = json!({ "servers": { "app": app }, "setup": migrate });
    expect(&folder(&unordered), 3, &["app1 was not ready", "`depends-on`", "app1 has ended"]);

    app["depends-on"] = "db".into();
    expect(&folder(&json!({ "servers": { "app": app, "db": { "setup": migrate } } })), 0, &[]);

    let failing = json!({ "servers": { "app": app, "db": { "setup": "echo no table; false" } } });
    expect(&folder(&failing), 3, &["failed: it exited with code 1 (no table)"]);
}

#[test]
fn only_the_first_start_of_the_first_server_bootstraps_the_cluster() {
    let run = run_ok(&json!({
        "servers": { "db": {
            "count": 3, "bootstrap": format!("echo {{name}} founds; {IDLE}"),
            "run": format!("echo joins; {IDLE}"),
            "logs": { "db.founded": "db1 founds", "db.joined": "joins" },
        } },
        "faults": [{ "at": "1s", "wipe": "db1", "restart": "1s" },
            { "at": "3s", "crash": "all", "restart": "1s" }],
    }));
    assert_eq!((run.coverage["db.founded"], run.coverage["db.joined"]), (1, 6));
}

#[test]
fn a_bootstrap_that_did_not_get_ready_is_repeated() {
    let bootstrap = format!("echo founds; mkdir tried && exec sleep 0.1; {IDLE}");
    let run = run_ok(&json!({ "servers": { "db": {
        "bootstrap": bootstrap, "run": IDLE, "ready": { "command": "sleep 3" },
        "logs": { "db.founded": "founds" },
    } } }));
    assert_eq!(run.coverage["db.founded"], 2);
}

#[test]
fn a_crash_test_finds_its_steps_after_a_slow_set_up() {
    let script = json!([{ "client": 0, "at": "10ms", "do": "write", "key": 0, "value": 1 }]);
    let place = folder(&json!({
        "setup": "sleep 9", "clients": { "count": 1 }, "workload": { "script": script },
    }));
    place.write("server.py", &place.read("server.py").replace("os.fsync", "id"));

    let output = place.command("crash-test s.json --trust").output().unwrap();
    assert_eq!(output.status.code(), Some(1), "{output:?}");
}

#[test]
fn a_kind_resolves_to_its_servers_and_all_machines_have_the_date() {
    let is_the_day = "test $(date +%F) = 2040-02-29";
    let names = "test $(getent hosts db | wc -l) = 2 && getent hosts 10.0.0.2 | grep db2";
    run_ok(&json!({
        "date": "2040-02-29", "workload": "commands",
        "clients": commands(&format!("{is_the_day} && {names}")),
        "servers": {
            "db": { "count": 2, "init": is_the_day, "run": format!("{is_the_day} && {IDLE}") }
        },
    }));
}

#[test]
fn each_group_has_its_own_leader() {
    let kind = |number: u32| {
        json!({
            "count": 2, "logs": { "leader": "leads in term (\\d+)" },
            "run": format!("sleep 0.{number}; test {{number}} = {number} && echo leads in term 1; \
                {IDLE}"),
        })
    };
    let pause = |target: Value| json!({ "at": "1s", "pause": target, "for": "1s" });
    let targets = [json!({ "leader": "a" }), json!({ "leader": "b" }), json!({ "follower": "a" })];
    let mut keys = json!({
        "servers": { "a": kind(1), "b": kind(2) },
        "faults": targets.map(pause), "checks": ["election-safety"],
    });

    assert_eq!(victims(&run_ok(&keys)), ["a1", "b2", "a2"]);

    let mut spared = keys.clone();
    spared["servers"]["b"]["spared"] = true.into();
    spared["faults"] = json!([pause("leader".into())]);
    spared["nemesis"] = json!([{ "every": "1s", "pause": { "follower": "all" }, "for": "1ms" }]);
    assert!(victims(&run_ok(&spared)).iter().all(|name| name.starts_with('a')));

    keys["servers"]["b"]["group"] = "a".into();
    expect(&folder(&keys), 1, &["election-safety"]);

    let shards = json!({
        "count": 2, "logs": { "leader": "shard (?<group>\\d) term (\\d)" },
        "run": format!("echo shard {{number}} term 7; {IDLE}"),
    });
    let faults = ["s1", "s2"].map(|group| pause(json!({ "leader": group })));
    let run = run_ok(
        &json!({ "servers": { "s": shards }, "faults": faults, "checks": ["election-safety"] }),
    );
    assert_eq!(victims(&run), ["s1", "s2"]);
    assert!(run.overview.leaders.iter().all(|leader| leader.generation.0 == 7));
}

#[test]
fn a_shipped_server_gives_the_defaults_of_a_kind() {
    let own = json!({ "use": "etcd", "count": 5, "environment": { "ETCD_NAME": "x" } });
    let scenario = parse(&json!({ "servers": { "cache": "redis", "kv": own } })).unwrap();
    let written: Value = serde_json::from_str(&scenario.to_json()).unwrap();
    assert_eq!(written["servers"]["cache"]["ready"]["port"], 6379);

    let kv = &written["servers"]["kv"];
    assert_eq!((&kv["count"], &kv["environment"]["ETCD_NAME"]), (&json!(5), &json!("x")));
    assert!(kv["environment"]["ETCD_INITIAL_CLUSTER"].is_string() && kv["use"].is_null());
    assert!(written["install"].as_str().unwrap().contains("etcd-server"));
}

#[test]
fn a_deployment_that_cannot_work_is_refused() {
    let after = |kind| json!({ "run": IDLE, "depends-on": kind });
    for (servers, date, part) in [
        (
            json!({ "a": after("b"), "b": after("a"), "d": after("a") }),
            "2030-01-01",
            "`a` and `b` form a cycle",
        ),
        (json!({ "a": after("a") }), "2030-01-01", "cycle"),
        (json!({ "store": after("stor") }), "2030-01-01", "`store`"),
        (json!({ "db": "postgres" }), "2030-01-01", "`postgresql`"),
        (json!({ "db": "redis" }), "2030-02-29", "a date"),
        (json!({ "db": "redis" }), "2300-01-01", "a date"),
    ] {
        let error = parse(&json!({ "servers": servers, "date": date })).unwrap_err().to_string();
        assert!(error.contains(part), "{error}");
    }
}

#[test]
fn a_server_that_runs_again_is_not_reported_as_ended() {
    let run =
        format!("if test -e second; then {IDLE}; fi; touch second; sleep 1; echo Error; exit 1");
    let keys = json!({
        "servers": { "app": { "run": run } },
        "faults": [{ "at": "0.1s", "pause": "app", "for": "100ms" }],
        "duration": "3s",
    });
    expect(&folder(&keys), 0, &["app1 exited, and was restarted at"]);
}
