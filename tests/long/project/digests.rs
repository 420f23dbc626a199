//! Each shipped scenario ends as it says, and is the run that it always was.

use std::fmt::Write as _;
use std::path::Path;

use crate::common;

/// The digests that must not change by accident. Where a change of them is meant, run these tests
/// with `ELARA_WRITE_DIGESTS=1` and say why in the changelog.
const PINNED: &str = "tests/common/digests.txt";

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
    digests += &common::pinned::digests_of_faults();

    let path = Path::new(env!("CARGO_MANIFEST_DIR")).join(PINNED);
    if std::env::var_os("ELARA_WRITE_DIGESTS").is_some() {
        std::fs::write(&path, &digests).expect("the digests can be written");
    }
    let pinned = std::fs::read_to_string(&path).expect("the pinned digests");
    assert_eq!(digests, pinned, "a run has changed; if that is meant, pin it again");
}
