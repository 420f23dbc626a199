//! Settings that defeat the purpose of a scenario get a warning, which names the place and the
//! effect.

use elara::book::SCENARIOS;
use elara_run::warnings::warnings;
use elara_scenario::Scenario;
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
    let (text, set) =
        (SENSIBLE.as_bytes(), set.iter().map(|it| (*it).to_owned()).collect::<Vec<_>>());
    let scenario = Scenario::parse("s.json", text, &set).unwrap_or_else(|error| panic!("{error}"));
    let place = |it: elara_run::warnings::Warning| {
        let place = Scenario::locate("s.json", text, &set, &it.paths, &it.message);
        place.expect("it was read before").to_string()
    };
    warnings(&scenario).into_iter().map(place).collect()
}

#[test]
fn no_shipped_scenario_has_a_warning() {
    let mut found = Vec::new();
    for (name, text) in SCENARIOS {
        let scenario = Scenario::parse(name, text.as_bytes(), &[]);
        // Programs in any language are systems on Linux only.
        let Ok(scenario) = scenario else { continue };
        found.extend(warnings(&scenario).into_iter().map(|it| format!("{name}: {it:?}")));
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
        let place = format!("--set {set}: ");
        let found = warnings_of(&[set]);
        let found: Vec<&str> = found.iter().filter_map(|it| it.strip_prefix(&place)).collect();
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

/// The file does not mention what the warning is about, so it names the line that does.
#[test]
fn a_default_that_does_not_fit_is_shown_where_the_file_differs_from_it() {
    let warnings = warnings_of(&["network.delay=200ms"]);
    assert_eq!(warnings.len(), 2, "{warnings:#?}");
    assert!(
        warnings.iter().all(|it| it.starts_with("--set network.delay=200ms: network.delay: ")),
        "{warnings:#?}"
    );
}
