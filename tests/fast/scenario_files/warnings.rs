//! A setting that defeats the purpose of a scenario gets a warning with its position and effect.

use elara::book::SCENARIOS;
use elara_run::warnings::warnings;
use elara_scenario::ScenarioFile;
use expect_test::expect_file;

/// A scenario without such settings.
const SENSIBLE: &str = r#"{
  "elara": 1, "name": "sensible", "duration": "20s",
  "system": { "kind": "raft-kv", "options": { "heartbeat": "60ms" } },
  "cluster": { "nodes": 3 },
  "network": { "delay": "5ms", "loss": 0.01 },
  "workload": { "clients": [{ "count": 2 }] },
  "faults": [{ "at": "5s", "partition": "random-sides", "for": "2s" }],
  "nemesis": [{ "crash": "any", "restart": "1s", "every": "4s" }]
}"#;

/// The warnings, as a user reads them.
fn warnings_of(set: &[&str]) -> Vec<String> {
    let text = SENSIBLE.as_bytes();
    let set: Vec<String> = set.iter().map(ToString::to_string).collect();
    let scenario =
        support::parse_file("s.json", text, &set).unwrap_or_else(|error| panic!("{error}"));

    let with_position = |warning: elara_run::warnings::Warning| {
        let located = ScenarioFile::locate("s.json", text, &set, &warning.paths, &warning.message);
        located.expect("it was read before").to_string()
    };
    warnings(&scenario).into_iter().map(with_position).collect()
}

#[test]
fn no_shipped_scenario_has_a_warning() {
    let mut found = Vec::new();
    for (name, text) in SCENARIOS {
        let scenario = support::parse_file(name, text.as_bytes(), &[]);
        // Programs in any language are systems on Linux only.
        let Ok(scenario) = scenario else { continue };
        found.extend(warnings(&scenario).into_iter().map(|warning| format!("{name}: {warning:?}")));
    }
    assert!(found.is_empty(), "{found:#?}");
}

#[test]
fn a_sensible_scenario_has_no_warning() {
    assert_eq!(warnings_of(&[]), Vec::<String>::new());
}

/// Each block of the snapshot has a setting and its warnings. For a new case, add a block with only
/// the setting, and update the snapshots.
#[test]
fn a_setting_that_defeats_its_purpose_is_named_with_its_effect() {
    let snapshot = expect_file!["golden/warnings.txt"];
    let mut actual = Vec::new();
    for set in snapshot.data().lines().filter_map(|line| line.strip_prefix("set: ")) {
        let prefix = format!("--set {set}: ");
        let found = warnings_of(&[set]);
        let found: Vec<&str> =
            found.iter().filter_map(|warning| warning.strip_prefix(&prefix)).collect();
        assert!(!found.is_empty(), "{set} has no warning");
        actual.push(format!("set: {set}\nwarning: {}\n", found.join("\nwarning: ")));
    }

    assert!(actual.len() > 10, "all cases are read");
    snapshot.assert_eq(&actual.join("\n"));
}

#[test]
fn a_slow_network_is_no_mistake_while_some_messages_are_fast() {
    let slow = "network.delay={\"uniform\":[\"1ms\",\"1s\"]}";
    assert_eq!(
        warnings_of(&[slow, "system.options.election-timeout=[\"3s\",\"6s\"]"]),
        Vec::<String>::new()
    );
}

/// The warning is about a default, which has no line. So it names the setting that conflicts.
#[test]
fn a_warning_about_a_default_points_at_the_conflicting_setting() {
    let warnings = warnings_of(&["network.delay=200ms"]);
    assert_eq!(warnings.len(), 2, "{warnings:#?}");
    let prefix = "--set network.delay=200ms: network.delay: ";
    assert!(warnings.iter().all(|warning| warning.starts_with(prefix)), "{warnings:#?}");
}
