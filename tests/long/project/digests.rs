//! Each shipped scenario has its expected verdict and its pinned digest.

use std::fmt::Write as _;

use expect_test::expect_file;

/// The debug build is checked against the same file.
#[test]
fn shipped_scenarios_match_their_pinned_digests() {
    let mut digests = String::new();
    for file in support::shipped() {
        let content = support::load_file(&file);
        let report = support::run_file(&content, content.scenario.seed, &[]);
        assert!(report.as_expected, "{}", support::shown(&file, &report));
        writeln!(digests, "{} {} {file}", report.digest, report.events).expect("a text grows");
    }

    // If a change is meant, run `tests/update`, and say why in the changelog.
    expect_file!["../../common/digests.txt"].assert_eq(&digests);
}

#[test]
fn each_kind_of_fault_has_the_digest_of_the_debug_build() {
    support::pinned::assert_digests_of_faults();
}
