//! The total power failure at every operation of five nodes with one client, from their start to
//! the first acknowledged writes.

use std::time::Duration;

use elara::crash_test::FileSystem;
use elara_crash_test::scenario::{ScenarioCrashReport, crash_test_scenario};
use elara_crash_test::search::CrashOptions;
use elara_run::report::RunVerdict;
use support::book::shipped;

fn crash_test_without(without: &[&str]) -> ScenarioCrashReport {
    let mut scenario = support::load(support::POWER_FAILURE);
    scenario.workload.clients[0].count = 1;
    scenario.without = without.iter().map(ToString::to_string).collect();
    let options = CrashOptions {
        file_system: FileSystem::Posix,
        tears_sectors: true,
        ..CrashOptions::default()
    };

    let system = shipped(&scenario.system);
    crash_test_scenario(system, &scenario, Some(Duration::from_millis(400)), &options)
        .expect("it runs")
}

#[test]
fn no_crash_point_loses_an_acknowledged_write() {
    let report = crash_test_without(&[]).report;
    assert_eq!(report.verdict(), RunVerdict::Ok, "{:#?}", report.lines());
    assert!(
        report.points.tested == report.points.of && report.points.of > 100,
        "{}",
        report.coverage()
    );
}

#[test]
fn without_the_write_ahead_log_its_sync_is_missing_and_each_record_replays() {
    let ScenarioCrashReport { report, records } = crash_test_without(&["write-ahead-log"]);
    let mut conclusions = report.groups.iter().map(|group| &group.finding.conclusion);
    assert!(
        conclusions.any(|text| text.starts_with("Missing fsync of") && text.contains(".log")),
        "{:#?}",
        report.lines()
    );

    for (_, record) in records {
        let run = support::run_file(&record, record.scenario.seed, &[]);
        assert_eq!(
            (run.verdict, Some(run.digest)),
            (RunVerdict::Violation, record.annotations.failure.map(|failure| failure.digest))
        );
    }
}
