//! Metrics from outside: reports, fixed rates, and `sweep --vary` with its files.

use std::process::Command;

use serde_json::Value;
use support::folder::TestFolder;
use support::program::out;
use support::{needs, stderr};

/// All nodes of `calm.json` are down for two seconds.
const BLACKOUT: &str = r#"--set faults[0]={"at":"1s","crash":"all","restart":"2s"}"#;

fn number(value: &Value) -> f64 {
    value.as_f64().unwrap_or_else(|| panic!("{value} is no number"))
}

#[test]
fn the_metrics_of_random_runs_are_those_of_an_independent_script() {
    needs::tool("python3");
    let seeds = effort::seeds(25, 500);
    let runs = seeds.clone().count();
    let mut script = Command::new("python3");
    script.arg("tests/long/metrics.py").args([seeds.start(), seeds.end()].map(u64::to_string));
    script.env("ELARA", env!("CARGO_BIN_EXE_elara"));

    let output = script.output().expect("Python starts");
    assert!(output.status.success(), "{}", stderr(&output));
    assert!(out(&output).starts_with(&format!("{runs} runs: equal")), "{}", out(&output));
}

#[test]
fn an_outage_raises_the_p99_at_a_fixed_rate_and_other_percentiles_are_labelled() {
    let place = TestFolder::new();
    let closed_loop = format!("run calm.json {BLACKOUT}");
    let fixed = format!("{closed_loop} --set workload.rate=100");
    let report = |command: &str| place.document(&format!("{command} --format json")).0;

    assert!(number(&report(&closed_loop)["latency-ns"]["p99"]) < 0.1e9);
    assert!(out(&place.elara(&closed_loop)).contains("(successes only)"));

    let at_fixed_rate = report(&format!("{fixed} --history late.edn"));
    assert!(number(&at_fixed_rate["latency-ns"]["p99"]) > 2e9, "{at_fixed_rate}");
    assert!(place.read("late.edn").contains(":due "));
    let checked = place.elara("check late.edn");
    assert!(checked.status.success(), "{}{}", out(&checked), stderr(&checked));
}

#[test]
fn each_operation_of_a_fixed_rate_counts_even_if_the_clients_never_catch_up() {
    for rate in [50.0, 5_000.0] {
        let command = format!("run calm.json {BLACKOUT} --set workload.rate={rate} --format json");
        let (report, _) = TestFolder::new().document(&command);
        let due = rate * number(&report["measured"]["length-ns"]) / 1e9;
        let counted = number(&report["latency-ns"]["count"]);
        assert!((0.98..1.02).contains(&(counted / due)), "{counted} of {due}");
    }
}

#[test]
fn a_constant_latency_is_reported_exactly() {
    let settings =
        "--set faults=[] --set network.delay=0.5ms --set disk.sync=5ms --set duration=20s";
    let writer = r#"--set workload={"clients":[{"count":1}],"operations":{"write":1}}"#;
    let (report, _) =
        TestFolder::new().document(&format!("run calm.json {settings} {writer} --format json"));

    assert_eq!(report["latency-ns"]["p50"], 7_000_000, "four messages and one fsync");
    assert!((2.9..3.2).contains(&number(&report["fsyncs-per-operation"])), "{report}");
}

#[test]
fn each_csv_row_matches_its_run_and_shards_merge_to_the_same_files() {
    let place = TestFolder::new();
    let sweep = format!(
        "sweep calm.json {BLACKOUT} --seeds 3 --vary faults[0].restart=1s,2s --vary \
         cluster.nodes=3,5"
    );
    let files = |name: &str| format!("--out {name}.json --csv {name}.csv --plot {name}.svg");

    let table = out(&place.elara(&format!("{sweep} {}", files("whole"))));
    assert!(table.contains("longest outage") && table.matches(" 0/3 ").count() == 4, "{table}");

    for shard in 1..=2 {
        place.elara(&format!("{sweep} --shard {shard}/2 --out s{shard}.json"));
    }
    place.elara(&format!("merge s2.json s1.json {}", files("merged")));
    for extension in ["json", "csv", "svg"] {
        let [whole, merged] = ["whole", "merged"].map(|name| {
            super::sweep_cli::without_wall_time(&place.read(&format!("{name}.{extension}")))
        });
        assert_eq!(whole, merged);
    }

    for (pointer, because) in
        [("/0/rows", "a row for each"), ("/0/metrics/availability/runs", "histogram")]
    {
        let mut shard: Value = serde_json::from_str(&place.read("s1.json")).expect("it is JSON");
        *shard.pointer_mut(pointer).expect("it is there") = 9.into();
        place.write("edited.json", &shard.to_string());
        place.refused("merge edited.json s2.json", because);
    }

    let csv = place.read("whole.csv");
    let rows: Vec<Vec<&str>> = csv.lines().map(|line| line.split(',').collect()).collect();
    assert_eq!(rows.len(), 1 + 4 * 3);
    let outage = rows[0].iter().position(|name| *name == "longest-outage-ns").expect("a column");
    for row in &rows[1..] {
        let [restart, nodes] =
            [2, 3].map(|column| format!("--set {}={}", rows[0][column], row[column]));
        let run =
            format!("run calm.json {BLACKOUT} {restart} {nodes} --seed {} --format json", row[4]);
        assert_eq!(place.document(&run).0["longest-outage"]["length-ns"].to_string(), row[outage]);
    }
}

#[test]
fn a_swarm_keeps_a_size_from_the_command_line() {
    let place = TestFolder::new();
    let has_fifth_node = |settings: &str, seed: u32| {
        let run = format!("run raft-kv/swarm --seed {seed} --set duration=2s{settings}");
        out(&place.elara(&run)).contains("· 5 nodes")
    };
    assert!((1..=12).all(|seed| has_fifth_node(" --set cluster.nodes=5", seed)));
    assert!(!(1..=12).all(|seed| has_fifth_node("", seed)), "the file's size is only a limit");
}

#[test]
fn a_range_has_a_row_for_each_number_and_any_count_can_be_a_column() {
    let place = TestFolder::new();
    let columns = ["elections", "follower-lag", "lost-writes", "raft.joint-entered"];
    let sweep = "sweep calm.json --seeds 2 --set faults=[] --vary cluster.nodes=3..=5 --csv a.csv";
    let table = out(&place.elara(&format!("{sweep} --column {}", columns.join(" --column "))));
    for label in ["3 settings", "elections", "follower lag", "lost writes", "raft.joint-entered"] {
        assert!(table.contains(label) && !table.contains("No run has"), "{table}");
    }

    let csv = place.read("a.csv");
    assert_eq!(csv.lines().count(), 1 + 3 * 2);
    assert!(columns[..3].iter().all(|name| csv.contains(name)) && csv.contains("raft."), "{csv}");
    place.refused("sweep calm.json --vary cluster.nodes=5..3", "must have 1 to");
}

#[test]
fn the_replay_commands_of_a_failing_setting_fail_too() {
    let place = TestFolder::new();
    let output = place.elara("sweep split.json --seeds 2 --vary faults[0].for=1ms,2500ms");
    let report = out(&output);
    assert_eq!(output.status.code(), Some(1), "{report}");
    assert!(report.contains(" 0/2 ") && report.contains(" 2/2 "), "{report}");

    let command =
        report.lines().find_map(|line| line.split_once("elara replay ")).expect("a command").1;
    let reduced = out(&place.elara(&format!("replay {command}")));
    let headline = reduced.lines().next().and_then(|line| line.strip_prefix("Violation: "));
    assert!(report.contains(headline.expect("it fails").trim_end_matches('.')), "{reduced}");

    let (_, command) =
        report.trim_end().split_once("the original run: elara replay ").expect("a seed");
    assert!(command.contains("faults[0].for=2500ms"), "{report}");
    let replayed = place.elara(&format!("replay {}", command.replace('\'', "")));
    assert_eq!(replayed.status.code(), Some(1), "{}", out(&replayed));
}

#[test]
fn a_bad_setting_is_refused_before_anything_runs() {
    let place = TestFolder::new();
    for (vary, because) in [
        ("disk.sync=1ms,fast", "fast"),
        ("disk.snyc=1ms,2ms", "did you mean `sync`"),
        ("system.options.first-leader=n1,n9", "n9"),
        ("cluster.nodes=3,2", "n3"),
        ("disk.sync=1ms,,2ms", "empty"),
        ("disk.sync", "expected a path and values"),
        ("seed=1,2", "--seeds"),
        ("disk.sync:disk.access=1ms", "between colons"),
        ("disk.sync=1ms --vary disk.sync=2ms", "twice"),
        ("disk.sync=1ms,2ms --vary disk={}", "twice"),
    ] {
        place.refused(
            &format!("sweep split.json --keep found --csv rows.csv --vary {vary}"),
            because,
        );
        assert_eq!(place.files("."), ["calm.json", "split.json"], "{vary}");
    }
}

/// The guide's figure assumes this. The scenario achieves it by the flow control of the leader.
#[test]
fn no_follower_with_a_short_log_wins_in_the_scenario_of_the_paper() {
    let place = TestFolder::new();
    for seed in 1..=20 {
        let report = out(&place.elara(&format!("run measurements/failover --seed {seed}")));
        let (before, _) = report.rsplit_once(" becomes leader").expect("an election");
        let winner = before.rsplit(' ').next().expect("a node");
        assert!(["n2", "n3"].contains(&winner), "{report}");
    }
}

#[test]
fn a_failover_counts_from_any_fault_that_deposes_the_leader() {
    let place = TestFolder::new();
    let failover = |faults: &str| {
        let settings = format!("--set system.options.first-leader=n1 --set faults=[{faults}]");
        place.document(&format!("run calm.json {settings} --format json")).0["failover"].take()
    };

    for (faults, is_unfinished) in [
        (r#"{"at":"2s","link":{"from":"n1","to":"all","loss":1}}"#, false),
        (r#"{"at":"1s","partition":["n1","n2"]},{"at":"2s","partition":["n1","n3"]}"#, false),
        (r#"{"at":"2s","pause":"n1"}"#, false),
        (r#"{"at":"2s","crash":["n2","n3"],"restart":"1500ms"}"#, false),
        (r#"{"at":"2s","crash":["n2","n3"]}"#, true),
    ] {
        let span = failover(faults);
        assert_eq!(span["from-ns"], 2_000_000_000, "{faults}");
        assert_eq!(span["is-unfinished"] == true, is_unfinished, "{faults}");
    }
    assert_eq!(failover(r#"{"at":"2s","pause":"n1","for":"20ms"}"#), Value::Null);
}

#[test]
fn a_rate_that_the_clients_cannot_reach_gets_a_warning() {
    let warning = |rate| {
        stderr(&TestFolder::new().elara(&format!("run calm.json --set workload.rate={rate}")))
    };
    assert!(warning(20_000).contains("add clients"));
    assert_eq!(warning(100), "");
}

/// The output of a command, without the breaks of its lines.
fn unwrapped(place: &TestFolder, command: &str) -> String {
    out(&place.elara(command)).split_whitespace().collect::<Vec<_>>().join(" ")
}

#[test]
fn availability_is_explained_as_a_checker_and_as_a_metric() {
    let text = unwrapped(&TestFolder::new(), "explain availability");
    assert!(text.contains("share of all operations") && text.contains("their time"), "{text}");
}

#[test]
fn a_slow_follower_shows_in_the_default_columns() {
    let place = TestFolder::new();
    place.write(
        "far.json",
        r#"{ "elara": 1, "name": "far", "duration": "5s",
            "system": { "kind": "raft-kv", "options": { "first-leader": "n1" } },
            "cluster": { "nodes": 3, "regions": { "main": ["n1", "n2"], "far": ["n3"] } },
            "network": { "links": [{ "between": ["main", "far"], "bandwidth": "2KiB" }] },
            "workload": { "clients": [{ "count": 5, "near": "main" }], "rate": 100 } }"#,
    );

    let sweep = "sweep far.json --seeds 2 --vary network.links[0].bandwidth=2KiB,1MB";
    let table = unwrapped(&place, sweep);
    assert!(table.contains("follower lag"), "{table}");
}
