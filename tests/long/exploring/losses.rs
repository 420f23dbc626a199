//! The loss that a failure of a scenario needs: how it is found, named, recorded and exported.

use std::fs;

use serde_json::{Value, json};
use support::folder::TestFolder;
use support::program::out;

const MISSING: &str = "Missing fsync of";

/// One node that stores writes, and loses power under load.
fn folder_with(faults: &Value, without: &[&str]) -> TestFolder {
    let place = TestFolder::new();
    let scenario = json!({
        "elara": 1, "name": "power", "system": { "kind": "lsm-store" }, "cluster": { "nodes": 1 },
        "disk": { "survival": 0 },
        "workload": {
            "clients": [{ "count": 1 }], "operations": { "write": 1 }, "keys": 2, "think": "20ms"
        },
        "faults": faults, "duration": "300ms", "checks": { "only": ["durability"] },
        "without": without,
    });
    place.write("power.json", &scenario.to_string());
    place
}

fn power_failure() -> Value {
    json!({ "at": "250ms", "power-failure": "all", "restart": "10ms" })
}

/// The text that a command prints, in one line.
fn text(place: &TestFolder, arguments: &str) -> String {
    let printed = String::from_utf8(place.elara(arguments).stdout).expect("it is text");
    printed.split_whitespace().collect::<Vec<_>>().join(" ")
}

#[test]
fn every_command_names_the_missing_sync_and_the_record_has_the_one_loss() {
    let place = folder_with(&json!([power_failure()]), &["write-ahead-log"]);
    let (shrunk, _) =
        place.document("shrink power.json -o short.json --report page.json --format json");

    let finding = &shrunk["finding"];
    let log = "lsm-log/00000000000000000001.log";
    let conclusion = format!("{MISSING} {log} before that acknowledgement.");
    assert_eq!(finding["conclusion"], conclusion, "{shrunk:#}");
    assert!(
        finding["explanation"][0].to_string().contains("and acknowledged c0's write of 10"),
        "{finding:#}"
    );
    assert!(finding["places"][0].to_string().contains("storage/log.rs:"), "{finding:#}");
    assert_eq!(finding["file-systems"], json!(["ext4", "posix"]));
    assert_eq!(finding["is-forbidden-on-ext4"], false, "ext4 loses unsynced appends too");

    let record: Value = serde_json::from_str(&place.read("short.json")).expect("it is JSON");
    assert_eq!(record["faults"][0]["loses"], json!({ "n1": [format!("writes {log}")] }));

    let printed =
        ["run power.json", "sweep power.json --seeds 1 --no-remember", "replay short.json"];
    let texts = printed.map(|command| text(&place, command));
    for text in texts.into_iter().chain([record["about"].to_string(), place.read("page.json")]) {
        assert!(text.contains(&conclusion), "{text}");
    }
}

#[test]
fn no_sync_is_missing_if_the_disk_has_lied() {
    let lie = json!({ "at": "100ms", "disk": { "nodes": "n1", "lying-sync": 1 } });
    let place = folder_with(&json!([lie, power_failure()]), &[]);
    let run = text(&place, "run power.json -v");
    assert!(run.contains("had reported as synced") && !run.contains(MISSING), "{run}");
}

#[test]
fn the_export_has_the_disk_before_its_recovery() {
    let place = folder_with(&json!([power_failure()]), &["write-ahead-log"]);
    let log_bytes = |folder: &str, survival: u8| {
        place.elara(&format!(
            "run power.json --set disk.survival={survival} --set disk.tearing=0 --export {folder}"
        ));
        let log = place.path(folder).join("n1/lsm-log/00000000000000000001.log");
        fs::metadata(log).expect("it was exported").len()
    };

    assert_eq!(log_bytes("lost", 0), 512, "only the header was synced");
    assert!(log_bytes("kept", 1) > 1_000);

    place.refused("run power.json --export lost", "cannot export to lost");
    place.elara("run power.json --set faults=[] --export none");
    assert_eq!(place.files("none"), ["at-end"]);
    assert!(!place.files("none/at-end/n1/lsm-log").is_empty());
}

#[test]
fn a_crash_test_passes_a_correct_node_and_records_the_bug_of_a_broken_one() {
    let place = folder_with(&json!([]), &[]);
    let (sound, code) = place.document("crash-test power.json --until 60ms --format json");
    assert_eq!((code, &sound["points"]["tested"]), (Some(0), &sound["points"]["of"]), "{sound:#}");
    assert!(sound["points"]["of"].as_u64() >= Some(9), "{sound:#}");
    assert!(sound["remarks"][0].to_string().contains("has no power failure"), "{sound:#}");

    let broken = "crash-test power.json --until 60001us --without write-ahead-log --format json";
    let (report, code) = place.document(&format!("{broken} --jobs 1"));
    assert_eq!((report.clone(), code), place.document(&format!("{broken} --jobs 3")));
    let [group] = &report["groups"].as_array().expect("a list")[..] else { panic!("{report:#}") };
    assert_eq!((code, &group["finding"]["mistake"]), (Some(1), &json!("missing-sync")));

    let replay =
        group["replay"].as_str().and_then(|line| line.strip_prefix("elara ")).expect("a command");
    let replayed = place.elara(replay);
    assert_eq!(replayed.status.code(), Some(1));
    assert!(out(&replayed).contains(MISSING), "{}", out(&replayed));

    let record = place.read(replay.strip_prefix("replay ").expect("it names the record"));
    assert!(record.contains("--until 60001us"), "{record}");

    place.refused("crash-test split.json --until 4s", "fails without a power failure");
    place.refused("crash-test power.json --errors", "cannot be used with");
}
