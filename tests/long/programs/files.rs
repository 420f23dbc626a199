//! The parts of a node's file tree that survive a crash, and those that survive a power failure.

use std::fs;
use std::path::Path;

use elara_run::report::{RunReport, RunVerdict};

use super::run;

const POWER_FAILS: &str =
    r#"nemesis=[{ "power-failure": "any", "every": "0.7s", "restart": "0.1s" }]"#;
const CRASHES: &str = r#"nemesis=[{ "crash": "any", "every": "0.7s", "restart": "0.1s" }]"#;

fn run_tree(location: &str, folder: &Path, nemesis: &str) -> RunReport {
    let set =
        [nemesis, "cluster.nodes=1", "disk.survival=0", "duration=4s", "workload.think=100ms"];
    run(
        &format!("python3 tests/programs/tree.py {location} {}", folder.display()),
        "unique-ids",
        &set,
    )
}

#[test]
fn changes_outside_the_working_directory_are_durable_and_private_to_the_node() {
    // In `/tmp`, changes would be in the node's memory.
    let folder = Path::new(env!("CARGO_TARGET_TMPDIR")).join("real-files");
    let count = format!("{:<512}tail", 0);
    fs::create_dir_all(&folder).unwrap();
    fs::write(folder.join("count"), &count).unwrap();
    fs::write(folder.join("old"), "").unwrap();

    let is_on_disk = ["/tmp", "/var/tmp"].iter().all(|top| !folder.starts_with(top));
    for (location, nemesis) in
        [("real_file", if is_on_disk { POWER_FAILS } else { CRASHES }), ("links", POWER_FAILS)]
    {
        let report = run_tree(location, &folder, nemesis);
        assert_eq!(report.verdict, RunVerdict::Ok, "{location}: {report}");
    }

    assert_eq!(fs::read_to_string(folder.join("count")).unwrap(), count);
    assert!(folder.join("old").exists());
}

#[test]
fn temporary_files_and_stores_to_mappings_survive_a_crash_but_not_a_power_failure() {
    for location in ["tmp", "mapping"] {
        let report = run_tree(location, Path::new("/"), CRASHES);
        assert_eq!(report.verdict, RunVerdict::Ok, "{location}: {report}");
        let report = run_tree(location, Path::new("/"), POWER_FAILS);
        let violated: Vec<_> = report.violations.iter().map(|found| &*found.checker).collect();
        assert_eq!(violated, ["unique-ids"], "{location}: {report}");
    }
}
