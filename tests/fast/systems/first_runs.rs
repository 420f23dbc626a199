//! The runs that the README begins with. `tests/long/systems/stories.rs` looks at more seeds.

use elara_run::report::RunVerdict;

#[track_caller]
fn assert_ok_as_shipped(file: &str) {
    let scenario = support::load(file);
    let report = support::run(&scenario, scenario.seed, &[]);
    assert!(report.verdict == RunVerdict::Ok, "{}", support::shown(file, &report));
}

#[test]
fn the_partition_is_ok_as_it_is_shipped() {
    assert_ok_as_shipped("scenarios/west-coast-partition.json");
}

#[test]
fn the_power_failure_is_ok_as_it_is_shipped() {
    assert_ok_as_shipped(support::POWER_FAILURE);
}
