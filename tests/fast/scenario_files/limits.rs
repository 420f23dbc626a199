//! The sizes that a scenario or an option may name, as `docs/reference/scenarios.md` lists them.

use elara_scenario::Scenario;
use support::folder::TestFolder;
use support::program::SMALL;

fn parse(changes: &[String]) -> Result<Scenario, String> {
    support::parse("s.json", SMALL.as_bytes(), changes).map_err(|error| error.to_string())
}

#[test]
fn a_size_is_accepted_up_to_its_limit_and_the_error_names_that() {
    for (change, limit) in [
        ("workload.keys=N", 100_000),
        ("workload.transaction-length=N", 10_000),
        ("workload.rate=N", 1_000_000),
        ("workload.clients[0].count=N", 10_000),
        ("cluster.nodes=N", 2_000),
    ] {
        let with = |size: u64| parse(&[change.replace('N', &size.to_string())]).map(drop);
        assert_eq!(with(limit), Ok(()));
        let error = with(limit + 1).expect_err(change);
        assert!(error.starts_with("--set ") && error.contains(&format!(" {limit}")), "{error}");
    }
}

#[test]
fn a_system_with_much_state_for_each_pair_of_nodes_has_fewer_nodes() {
    for (system, limit) in [("txn-kv", 100), ("partition-log", 500), ("consistent-core", 500)] {
        let changes = [format!("system.kind={system}"), format!("cluster.nodes={}", limit + 1)];
        let error = parse(&changes).unwrap_err();
        assert!(error.ends_with(&format!("the limit for {system} is {limit}")), "{error}");
    }
}

#[test]
fn the_limit_of_clients_holds_for_all_groups_together() {
    let error = parse(&[r#"workload.clients=[{"count":10000},{"count":1}]"#.into()]).unwrap_err();
    assert!(error.ends_with("the groups have 10001 clients in all; the limit is 10000"), "{error}");
}

#[test]
fn a_long_path_does_not_overflow_the_stack() {
    let error = parse(&[format!("{}a=1", "a.".repeat(60_000))]).unwrap_err();
    assert!(error.contains("the path has more than 128 parts"));
}

#[test]
fn a_command_refuses_a_size_past_its_limit() {
    let place = TestFolder::new();
    place.refused("run west-coast-partition --set workload.keys=1000000000", "from 1 to 100000,");
    place.refused("ablate pre-vote --seeds 18446744073709551615", "1..=1000000000000");

    let seeds = std::fs::File::create(place.path("calm.seeds.jsonl")).expect("there is room");
    seeds.set_len((64 << 20) + 1).expect("there is room");
    place.refused("sweep calm.json", "calm.seeds.jsonl is limited to 64 MiB");
}

#[test]
#[cfg(target_os = "linux")]
fn a_sweep_starts_only_the_threads_that_a_cap_on_memory_allows() {
    let sweep = "sweep - -q --seeds 300 --jobs 1024 --set duration=1ms --set system.kind=lsm-store";
    let output = std::process::Command::new("sh")
        .args(["-c", &format!("ulimit -v 1000000 && echo '{SMALL}' | \"$0\" {sweep}")])
        .arg(support::elara_path())
        .output()
        .expect("the shell starts");
    let report = support::program::out(&output);
    assert!(report.contains(" 300 "), "{report}{}", support::stderr(&output));
}
