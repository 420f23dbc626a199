//! The reference fits the parser and the JSON Schema. `tests/long/scenario_files/` tries the
//! shipped scenarios, random ones and wrong keys.

use elara_base::primitives::file_system::FileSystem;
use elara_base::system::{Description, NodeKind};
use elara_scenario::{Scenario, ScenarioFile};
use elara_simulation::world::cluster::Topology;
use support::schema::{self, complaint, parse, schema};

fn custom() -> Description {
    Description {
        fault_points: vec!["flush-fails"],
        kinds: vec![NodeKind { has_actions: true, ..NodeKind::MAJORITY }],
        ..Description::new("points")
    }
}

#[test]
fn the_fault_examples_of_the_reference_parse() {
    let reference = include_str!("../../../docs/reference/scenarios.md");
    for form in elara_scenario::fault::FAULTS {
        assert!(
            reference.contains(form.example),
            "docs/reference/scenarios.md shows: {}",
            form.example
        );

        // It needs real servers; the tests of the command line run it.
        if support::FAULTS_OF_SERVERS.contains(&form.name) {
            continue;
        }

        let text = |kind| {
            format!(
                r#"{{ "elara": 1, "name": "x", "duration": "60s", "system": {{ "kind": "{kind}" }},
                 "cluster": {{ "nodes": 4, "regions": {{ "east": ["n1"], "west": ["n2"] }} }},
                 "faults": [{}] }}"#,
                form.example
            )
        };

        // Only a system of your own has fault points and actions.
        let scenario =
            ScenarioFile::parse(&[custom().into()], "s.json", text("points").as_bytes(), &[]);
        let scenario = scenario.unwrap_or_else(|error| panic!("{}: {error}", form.name)).scenario;
        assert_eq!(scenario.faults[0].fault.kind().name(), form.name);

        let value = serde_json::from_str(&text("raft-kv")).expect("it is JSON");
        assert_eq!(complaint(schema(), &value), None, "{}", form.name);
    }
}

#[test]
fn every_key_is_in_the_reference() {
    let reference = include_str!("../../../docs/reference/scenarios.md");
    let mut keys = Vec::new();
    schema::keys(schema(), &mut keys);

    // `elara explain` describes what belongs to one system.
    let systems = elara::book::descriptions();
    let options = systems.iter().flat_map(|system| &system.options).map(|option| option.name);
    let functions = systems.iter().flat_map(|system| system.functions).copied();
    let explained: Vec<&str> = options.chain(functions).collect();

    let is_missing = |key: &&String| {
        !explained.contains(&key.as_str()) && !reference.contains(&format!("`{key}`"))
    };
    let missing: Vec<_> = keys.iter().filter(is_missing).collect();
    assert!(missing.is_empty(), "docs/reference/scenarios.md does not explain {missing:?}");
}

#[test]
fn a_disk_has_the_file_system_of_its_system_and_the_tearing_of_its_file_system() {
    fn linux() -> Description {
        Description { file_system: FileSystem::Ext4, ..Description::new("linux") }
    }
    let disk = |keys: &str| {
        let text = format!(
            r#"{{"elara": 1, "name": "a", "duration": "1s", "system": {{"kind": "linux"}},
                "cluster": {{"nodes": 1}}{keys}}}"#
        );
        let disk = ScenarioFile::parse(&[linux().into()], "a.json", text.as_bytes(), &[])
            .unwrap()
            .scenario
            .disk;
        (disk.file_system, !disk.tearing.is_never())
    };

    assert_eq!(disk(""), (FileSystem::Ext4, false));
    assert_eq!(disk(r#", "disk": { "sync": "1ms" }"#), (FileSystem::Ext4, false));
    assert_eq!(disk(r#", "disk": { "tearing": 1 }"#), (FileSystem::Ext4, true));
    assert_eq!(disk(r#", "disk": { "file-system": "posix" }"#), (FileSystem::Posix, true));
}

/// Code and files must not disagree about what is left out.
#[test]
fn a_new_scenario_in_code_has_the_defaults_of_a_file() {
    let text = concat!(
        r#"{ "elara": 1, "name": "short", "duration": "10s", "#,
        r#""system": { "kind": "raft-kv" }, "cluster": { "nodes": 3 } }"#
    );
    let in_code = Scenario::new("short", support::book::choice("raft-kv"), Topology::of_size(3));
    assert_eq!(parse(text), Ok(in_code.into()));
}

fn with_changes(changes: &[&str]) -> Result<Scenario, String> {
    let text =
        br#"{ "elara": 1, "name": "s", "system": { "kind": "raft-kv" }, "cluster": { "nodes": 3 },
        "roles": { "A": { "is": "leader" } }, "duration": "2s" }"#;
    let changes: Vec<String> = changes.iter().map(ToString::to_string).collect();
    support::parse("s", text, &changes).map_err(|error| error.to_string())
}

#[test]
fn an_override_creates_the_lists_on_its_path() {
    let steps = ["faults[0].partition[0][0]=n1", "faults[0].partition[1]=n2", "faults[0].at=1s"];
    let whole = r#"faults=[{"at":"1s","partition":[["n1"],"n2"]}]"#;
    assert_eq!(with_changes(&steps).unwrap(), with_changes(&[whole]).unwrap());
    assert!(with_changes(&["faults[1].at=1s"]).unwrap_err().contains("the list has 0 entries"));
}

#[test]
fn an_override_with_null_removes_its_key() {
    let plain = with_changes(&[]).unwrap();
    for (added, key) in [("service-level.within=1s", "service-level"), ("calm=1s", "calm")] {
        assert_ne!(with_changes(&[added]).unwrap(), plain);
        assert_eq!(with_changes(&[added, &format!("{key}=null")]).unwrap(), plain);
    }

    let pause = r#"faults=[{"at":"1s","pause":"n1"}]"#;
    let shortened = with_changes(&[pause, "faults[0].for=1ms", "faults[0].for=null"]);
    assert_eq!(shortened.unwrap(), with_changes(&[pause]).unwrap());
}

#[test]
fn the_error_for_a_role_in_a_pair_suggests_sides_that_work() {
    let cut = |shape| with_changes(&["faults[0].at=1s", &format!("faults[0].partition={shape}")]);
    let error = cut(r#"{"pairs":[["A","follower"]]}"#).unwrap_err();
    let sides = r#"["A","follower"]"#;
    assert!(error.contains("`A` is a role") && error.contains(&format!(": {sides}")), "{error}");
    cut(sides).unwrap();
}
