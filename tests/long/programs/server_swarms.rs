//! The swarm of real servers: its rounds, its settings, and failures that must not hide others.

use std::collections::BTreeSet;
use std::time::Duration;

use elara_run::expand;
use elara_run::options::RunOptions;
use elara_run::report::{RunReport, RunVerdict};
use elara_scenario::Scenario;
use elara_simulation::world::fault::{ConcreteFault, EventFilter, ScheduledFault, Target, Trigger};
use serde_json::{Value, json};

use crate::programs::deployment::{IDLE, parse};
use crate::programs::servers::folder;
use crate::programs::{run_with, runnable};

fn swarm(mut keys: Value) -> Scenario {
    keys.as_object_mut().unwrap().entry("nemesis").or_insert("swarm".into());
    parse(&keys).unwrap_or_else(|error| panic!("{error}"))
}

fn run(scenario: &Scenario, seed: u64) -> RunReport {
    run_with(scenario, &RunOptions { seed: Some(seed), ..RunOptions::default() })
}

#[test]
fn a_longer_run_has_more_faults_and_some_seeds_kill_all_or_slow_a_link() {
    let db = json!({
        "count": 3, "run": format!("echo {{name}} leads; {IDLE}"),
        "logs": { "leader": "db1 leads" },
    });
    let [short, long] = ["10s", "30s"].map(|duration| {
        let scenario = swarm(json!({ "servers": { "db": db }, "duration": duration }));
        let runs = (1..=30).map(|seed| run(&scenario, seed));
        let runs = runs.inspect(|report| assert_eq!(report.verdict, RunVerdict::Ok, "{report}"));
        runs.flat_map(|report| report.overview.faults).map(|span| span.fault).collect::<Vec<_>>()
    });

    assert!(long.len() > 2 * short.len(), "{} and {}", short.len(), long.len());
    assert!(
        long.iter().any(|fault| matches!(fault, ConcreteFault::Crash { target: Target::All, .. }))
    );

    let kinds: BTreeSet<_> =
        long.iter().filter(|fault| !fault.is_repair()).map(|fault| fault.kind().name()).collect();
    let usual = "clock crash disk freeze link partition pause power-failure reset-connections";
    assert_eq!(kinds, usual.split(' ').collect());
}

/// Clients that answer each operation at once, without a server.
fn with_ids(servers: &Value) -> Value {
    let run = runnable(
        r#"python3 -uc 'for i, _ in enumerate(open(0)): print("{\"id\": \"{number}-%d\"}" % i)'"#,
    );
    json!({ "servers": servers, "clients": { "run": run }, "workload": "unique-ids" })
}

#[test]
fn a_server_outlives_long_outages_of_its_dependency_and_each_run_replays() {
    let scenario = swarm(with_ids(&json!({ "db": { "run": IDLE }, "app": { "run": IDLE } })));
    let mut outlived = 0;
    let mut early_ends = 0;
    for seed in 1..=24 {
        let is_replayed = seed <= effort::sample_size(4, 24);
        let report =
            if is_replayed { run_and_replay(&scenario, seed) } else { run(&scenario, seed) };
        assert_eq!(report.verdict, RunVerdict::Ok, "{report}");

        let downtimes = report.overview.health.downtimes();
        let is_long =
            downtimes.iter().any(|down| down.to.since(down.from) > Duration::from_secs(25));
        outlived +=
            u32::from(is_long && downtimes.iter().all(|down| down.node == downtimes[0].node));

        let recovery = report.overview.phases.last().unwrap();
        early_ends += u32::from(recovery.to.since(recovery.from) < Duration::from_secs(5));
    }

    assert!(outlived > 0 && (16..24).contains(&early_ends), "{outlived} {early_ends}");
}

#[test]
fn a_seed_draws_only_the_settings_that_are_not_stated() {
    let unstated = json!({
        "servers": { "db": { "count": 3, "run": IDLE } }, "clients": { "run": "cat" },
        "workload": "lin-kv",
    });

    let count_varying_keys = |keys: Value| {
        let scenario = swarm(keys);
        let drawn =
            (1..=40).map(|seed| expand(&scenario, &RunReport { seed, ..RunReport::default() }));
        let files: Vec<Value> =
            drawn.map(|expanded| serde_json::from_str(&expanded.to_json()).unwrap()).collect();
        let keys = "/setup-synced /network/delay /network/client-delay /disk/sync /duration \
            /workload/clients /workload/think /workload/eager /workload/keys /workload/operations \
            /workload/timeout";
        keys.split(' ')
            .filter(|key| files.iter().any(|file| file.pointer(key) != files[0].pointer(key)))
            .count()
    };

    let stated = json!({
        "servers": unstated["servers"], "clients": { "run": "cat", "count": 3 }, "duration": "10s",
        "setup-synced": false, "network": { "delay": "1ms" }, "disk": { "sync": "1ms" },
        "workload": {
            "kind": "lin-kv", "think": "1s", "keys": 3, "operations": { "read": 1, "write": 1 },
            "timeout": "3s"
        },
    });

    let mut with_rows = unstated.clone();
    with_rows["setup"] = "true".into();
    let keys = |seed| {
        expand(&swarm(with_rows.clone()), &RunReport { seed, ..RunReport::default() }).workload.keys
    };
    assert_eq!((1..=40).map(keys).max(), Some(3), "a set-up may make only the default keys");
    assert_eq!((count_varying_keys(unstated), count_varying_keys(stated)), (11, 0));
}

#[test]
fn a_job_whose_lease_elara_may_have_prolonged_is_not_called_lost() {
    let store =
        runnable("python3 tests/programs/workloads.py job-queue forgets server at-least-once");
    let client = runnable("python3 tests/programs/workloads_client.py {server}");
    for (step, verdict) in [("1h", RunVerdict::Unknown), ("-1h", RunVerdict::Violation)] {
        let keys = json!({
            "servers": { "db": { "run": store, "ready": { "port": 7000 } } },
            "clients": { "run": client },
            "workload": "job-queue", "duration": "2s", "recovery": "2s", "nemesis": [],
            "faults": [{ "at": "1s", "clock": { "nodes": "db", "step": step } }],
        });
        let run = run(&swarm(keys), 1);
        assert!(run.verdict == verdict && run.to_string().contains("enqueued"), "{step}: {run}");
    }
}

/// A server that writes its identity at its first start, and never syncs it.
fn server_with_unsynced_identity(file_system: &str) -> Value {
    let run = format!(
        "[ -e d ] || {{ mkdir d; echo one > d/id; sync .; }}; grep -q one d/id && {IDLE}; echo bad \
         identity; exit 1"
    );
    json!({
        "servers": { "db": { "run": run } }, "setup": "sleep 1", "recovery": "2s", "duration": "3s",
        "nemesis": { "swarm": ["power-failure"] },
        "disk": { "survival": 0, "file-system": file_system },
    })
}

#[test]
fn the_files_of_the_set_up_are_durable_in_most_seeds_but_not_in_all() {
    for file_system in ["ext4", "posix"] {
        let scenario = swarm(server_with_unsynced_identity(file_system));
        let failures =
            (1..=24).filter(|seed| run(&scenario, *seed).verdict == RunVerdict::Violation);
        assert!((1..=6).contains(&failures.count()), "{file_system}");
    }
}

#[test]
fn only_the_failure_that_is_listed_is_known() {
    for (checker, matching, is_known) in
        [("exit", "bad ident", true), ("exit", "corrupt", false), ("logs", "", false)]
    {
        let mut keys = server_with_unsynced_identity("ext4");
        keys["setup-synced"] = false.into();
        keys["known"] = json!([{ "name": "issue 7", "checker": checker, "matching": matching }]);
        let run = run(&swarm(keys), 1);
        assert_eq!((run.known == ["issue 7"], run.fails()), (is_known, !is_known), "{run}");
    }
}

#[test]
fn a_sweep_counts_known_failures_continues_and_lists_its_faults() {
    let place = folder(&json!({
        "duration": "2s", "disk": { "survival": 0 }, "workload": { "keys": 8 },
        "faults": [{ "at": "1.9s", "power-failure": "all", "restart": "50ms" }],
        "known": [{ "name": "issue 7", "checker": "linearizability" }],
    }));
    place.write("server.py", &place.read("server.py").replace("os.fsync", "id"));

    let output = place.command("sweep s.json --seeds 2 --max-failures 1 --trust").output().unwrap();
    let text = String::from_utf8_lossy(&output.stdout);
    assert_eq!(output.status.code(), Some(3), "no run was fully checked: {text}");
    assert!(text.contains("known failure in 2 runs: issue 7"), "{text}");
    assert!(text.contains("2 power failures"), "{text}");
}

#[test]
fn a_sync_of_the_whole_disk_takes_no_time_for_clean_files() {
    let command = "for i in $(seq 50); do echo > $i; done; sync; began=$(date +%s); sync; \
        test $(($(date +%s) - began)) -lt 2";
    let keys = json!({
        "servers": { "db": { "run": format!("{command} && {IDLE}") } },
        "disk": { "sync": "100ms" }, "duration": "15s", "nemesis": [],
    });
    let run = run(&swarm(keys), 1);
    assert_eq!(run.verdict, RunVerdict::Ok, "{run}");
}

/// Makes a run, and checks that its expanded scenario gives the same run.
fn run_and_replay(scenario: &Scenario, seed: u64) -> RunReport {
    let first = run(scenario, seed);
    let again = run(&expand(scenario, &first), seed);
    assert_eq!((&again.digest, again.events), (&first.digest, first.events), "seed {seed}");
    first
}

fn with_standby(timeout: u32) -> Value {
    let run = runnable(&format!("python3 -S tests/programs/standby.py {{number}} {timeout}"));
    let mut keys =
        with_ids(&json!({ "db": { "count": 2, "run": run, "logs": { "leader": "leads" } } }));
    keys["workload"] = json!({ "kind": "unique-ids", "think": "2s", "clients": [{ "count": 1 }] });
    keys
}

#[test]
fn a_run_goes_on_until_a_slow_cluster_has_failed_over_and_it_replays() {
    let scenario = swarm(with_standby(30));
    for seed in 1..=effort::sample_size(2, 12) {
        let run = run_and_replay(&scenario, seed);
        assert!(
            run.verdict == RunVerdict::Ok && !run.exposure.lacks_failover(),
            "seed {seed}: {run}"
        );
    }
}

#[test]
fn the_wait_for_a_failover_has_an_end_and_respects_a_stated_duration() {
    let mut keys = with_standby(9_999);
    assert!(run_and_replay(&swarm(keys.clone()), 1).exposure.lacks_failover());
    keys["duration"] = "10s".into();
    assert_eq!(run(&swarm(keys), 1).overview.played.duration, None);
}

#[test]
fn a_swarm_injects_faults_while_its_commands_run() {
    for command in
        [json!({ "administer": "sleep 5" }), json!({ "execute": "sleep 5", "on": "any" })]
    {
        let scenario = swarm(json!({
            "servers": { "db": { "count": 3, "run": IDLE } }, "duration": "10s",
            "nemesis": { "swarm": ["default", command] },
        }));
        assert!(
            scenario.commands().iter().any(|command| command.text == "sleep 5"),
            "it needs trust"
        );

        let is_interrupted = |seed: &u64| {
            let run = if *seed <= effort::sample_size(2, 16) { run_and_replay } else { run };
            let faults = run(&scenario, *seed).overview.faults;
            let (commands, others): (Vec<_>, Vec<_>) =
                faults.iter().partition(|span| command.get(span.fault.kind().name()).is_some());
            commands
                .iter()
                .any(|run| others.iter().any(|other| (run.from..=run.to).contains(&other.from)))
        };

        let interrupted = (1..=16).filter(is_interrupted).take(effort::sample_size(6, 16));
        assert!(interrupted.count() >= 6, "{command}");
    }
}

#[test]
fn each_named_kind_gets_a_fair_share_of_the_runs() {
    let kinds = ["partition", "damage", "kill-process", "pause-process"];
    let db = json!({ "count": 3, "run": format!("echo data > file; sync; {IDLE}") });
    let scenario =
        swarm(json!({ "servers": { "db": db }, "duration": "20s", "nemesis": { "swarm": kinds } }));
    let runs: Vec<_> = (1..=30).map(|seed| run(&scenario, seed)).collect();

    assert!(runs.iter().all(|run| run.verdict == RunVerdict::Ok));
    for kind in kinds {
        let count = runs.iter().filter(|run| run.exposure.faults[kind] > 0).count();
        assert!(count >= 10, "{kind} is in {count} of 30 runs");
    }
}

#[test]
fn an_upgrade_to_a_stated_version_never_goes_back() {
    let db = json!({
        "count": 2, "run": format!("[ -e migrated ] && exit 1; {IDLE}"),
        "versions": { "new": format!("touch migrated; {IDLE}") },
    });
    let are_all_ok = |upgrade: Value| {
        let scenario = swarm(json!({
            "servers": { "db": db }, "duration": "20s", "nemesis": { "swarm": [upgrade] },
        }));
        (1..=5).all(|seed| run(&scenario, seed).verdict == RunVerdict::Ok)
    };

    assert!(are_all_ok(json!({ "upgrade": "any", "version": "new" })));
    assert!(!are_all_ok("upgrade".into()));
}

#[test]
fn a_sweep_names_a_command_that_never_succeeds() {
    let commands = json!({
        "swarm": ["pause", { "administer": "echo" }, { "execute": "sleep 99", "on": "any" }],
    });
    let place = folder(&json!({ "duration": "3s", "nemesis": commands }));
    let text = support::program::out(&place.elara("sweep s.json --seeds 3 --trust -q"));
    assert!(text.contains("; but `sleep 99` never succeeded"), "{text}");
}

#[test]
fn only_a_stalled_thread_lets_a_kill_lose_what_is_written_behind() {
    let program = runnable("python3 -S tests/programs/write_behind.py");
    let with = |kinds: &[&str]| {
        swarm(json!({
            "servers": { "db": { "run": program, "ready": { "port": 7000 } } },
            "clients": { "run": format!("{program} {{server}}") }, "workload": "unique-ids",
            "duration": "10s", "nemesis": { "swarm": kinds },
        }))
    };
    let kills = with(&["crash"]);
    let stalls = with(&["crash", "pause-thread"]);

    assert!(
        (1..=effort::sample_size(1, 5)).all(|seed| run(&kills, seed).verdict == RunVerdict::Ok)
    );

    let repeats_an_id =
        |run: RunReport| run.violations.iter().any(|found| found.checker == "unique-ids");
    assert!((1..=20).any(|seed| repeats_an_id(run_and_replay(&stalls, seed))));
}

#[test]
fn the_final_reads_ask_every_replica_for_every_key() {
    // Each client stands for its server. That of db3 makes up a value for key 1 in the end.
    let client = runnable(concat!(
        r#"python3 -uc 'import time
began = time.monotonic()
for line in open(0):
    is_wrong = "{server}" == "db3" and time.monotonic() > began + 1.2"#,
        r#" and "\"key\":1" in line.replace(" ", "")
    print("{\"value\": %s}" % (7 if is_wrong else "null"))'"#
    ));
    let scenario = swarm(json!({
        "servers": { "db": { "count": 3, "run": IDLE } }, "clients": { "run": client },
        "workload": { "kind": "lin-kv", "operations": { "read": 1 }, "keys": 2 },
        "duration": "1s", "nemesis": [],
    }));

    let run = run(&scenario, 1);
    assert!(run.violations.iter().any(|found| found.checker == "linearizability"), "{run}");
}

#[test]
fn some_seeds_reset_connections_between_a_sync_and_its_answer() {
    let program = runnable("python3 -S tests/programs/retried_commit.py");
    let scenario = swarm(json!({
        "servers": { "db": { "run": program, "ready": { "port": 7000 } } },
        "clients": { "run": format!("{program} {{server}}"), "count": 1 },
        "workload": { "kind": "counter", "think": "100ms", "eager": false }, "duration": "3s",
        "nemesis": { "swarm": ["reset-connections"] },
    }));

    let waits_for_sync = |fault: &ScheduledFault| {
        matches!(fault.trigger, Some(Trigger::Event { filter: EventFilter::File(..), .. }))
    };
    let aims = |seed: &u64| {
        let expanded = expand(&scenario, &RunReport { seed: *seed, ..RunReport::default() });
        expanded.faults.iter().any(waits_for_sync)
    };
    let aimed: Vec<u64> = (1..=40).filter(aims).collect();
    assert!((10..=30).contains(&aimed.len()), "{aimed:?}");

    for &seed in &aimed[..effort::sample_size(3, 10)] {
        let run = run_and_replay(&scenario, seed);
        assert!(run.violations.iter().any(|found| found.checker == "linearizability"), "{run}");
    }
}
