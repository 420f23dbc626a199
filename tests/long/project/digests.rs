//! Each shipped scenario ends as it says, and is the run that it always was.

use std::fmt::Write as _;

use expect_test::expect_file;

use crate::common;

/// Each shipped scenario ends as it says, and with its digest of before. The debug build is held to
/// the same file.
#[test]
fn every_shipped_scenario_runs_as_expected_and_as_ever() {
    let mut digests = String::new();
    for file in common::shipped() {
        let scenario = common::load(&file);
        let report = common::run(&scenario, scenario.seed, &[]);
        assert!(report.as_expected, "{}", common::shown(&file, &report));
        writeln!(digests, "{} {} {file}", report.digest, report.events).expect("a text grows");
    }

    // If a change is meant, run `tests/update`, and say why in the changelog.
    expect_file!["../../common/digests.txt"].assert_eq(&digests);
}

#[test]
fn each_kind_of_fault_has_the_digest_of_the_debug_build() {
    common::pinned::assert_digests_of_faults();
}
