//! A record tells a fix from an edit that only hides its bug.

use std::fs;

use elara::prelude::*;
use elara::run::{RunOptions, run_on};
use elara::testing::{expect_fixed, expect_ok_on, load_for};
use serde_json::{Value as Json, json};
use support::clusters::with_state;
use support::folder::TestFolder;
use support::{failure_of, saved_file};

/// Writes two records that must be atomic, after some steps of other work.
#[derive(Debug, Default)]
struct Transfer {
    other_steps: u64,
    is_atomic: bool,
    recovered: usize,
    journal: Option<Journal>,
    /// Gets the number of recovered records, and may panic.
    check: Option<fn(usize)>,
}

impl Node for Transfer {
    type Message = ();
    type Timer = u64;

    fn on_start(&mut self, ctx: &mut Context<'_, Self>) {
        let (journal, records) = Journal::open(&mut ctx.disk(), "halves").expect("no disk fails");
        self.journal = Some(journal);
        self.recovered = records.len();
        if let Some(check) = self.check {
            check(self.recovered);
        }
        ctx.set_timer(0, Duration::from_millis(100));
    }

    fn on_timer(&mut self, step: u64, ctx: &mut Context<'_, Self>) {
        let halves = match (step.checked_sub(self.other_steps), self.is_atomic) {
            (None, _) => 0,
            (Some(0), true) => 2,
            (Some(0 | 1), false) => 1,
            _ => return,
        };

        let journal = self.journal.as_mut().expect("it has started");
        (0..halves).for_each(|_| journal.append(&mut ctx.disk(), &[]).expect("no disk fails"));
        ctx.set_timer(step + 1, Duration::from_micros(100));
    }
}

/// Whether a transfer writes its two records in one step.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Writes {
    Atomic,
    Separate,
}

fn transfers(other_steps: u64, writes: Writes) -> Cluster<Transfer> {
    let is_atomic = writes == Writes::Atomic;
    with_state("own", move |_| Transfer { other_steps, is_atomic, ..Transfer::default() })
        .always("atomic", |nodes| nodes.iter().all(|node| node.recovered != 1))
}

fn transfers_that_check(other_steps: u64, check: fn(usize)) -> Cluster<Transfer> {
    with_state("own", move |_| Transfer { other_steps, check: Some(check), ..Transfer::default() })
}

#[test]
fn a_bug_that_an_edit_has_moved_is_found_again_and_a_fix_passes() {
    let json = r#"{ "elara": 1, "name": "transfer", "system": { "kind": "own" },
        "cluster": { "nodes": 1 },
        "workload": { "clients": [] }, "faults": [{ "at": "100.35ms", "crash": "n1" }],
        "duration": "1s" }"#;
    let buggy = transfers(3, Writes::Separate);
    let scenario = elara::scenario::parse(&buggy, json).expect("it is valid");
    let message = failure_of(|| expect_ok_on(&buggy, &scenario, 1..=1));
    let record = saved_file(&message);
    assert!(failure_of(|| expect_fixed(&buggy, record)).contains("the recorded run fails"));

    for other_steps in [0, 2, 4, 5, 15] {
        let edited = transfers(other_steps, Writes::Separate);
        let fails = |file| {
            run_on(&edited, &load_for(&edited, file), &RunOptions::default())
                .expect("it runs")
                .fails()
        };

        assert!(!fails(record), "the edit hides the bug");
        let message = failure_of(|| expect_fixed(&edited, record));
        assert!(message.contains("still fails in ") && fails(saved_file(&message)), "{message}");
        expect_fixed(&transfers(other_steps, Writes::Atomic), record);
    }
}

#[test]
fn a_panic_that_has_moved_is_not_fixed_and_another_failure_is_not_taken_for_it() {
    let json = r#"{ "elara": 1, "name": "moving", "system": { "kind": "own" },
        "cluster": { "nodes": 1 },
        "workload": { "clients": [] }, "faults": [{ "at": "100.35ms", "crash": "n1" }],
        "duration": "1s" }"#;
    let buggy = transfers_that_check(3, |recovered| assert_ne!(recovered, 1));
    let scenario = elara::scenario::parse(&buggy, json).expect("it is valid");
    let message = failure_of(|| expect_ok_on(&buggy, &scenario, 1..=1));
    let record = saved_file(&message);
    let verdict = |system: &Cluster<Transfer>| failure_of(|| expect_fixed(system, record));
    assert!(verdict(&buggy).contains("Not fixed: the recorded run fails ("));

    // With another number of steps, only variations fail.
    for (other_steps, fails) in [(3, "the recorded run fails"), (5, "fails in ")] {
        let moved = verdict(&transfers_that_check(other_steps, |halves| assert_ne!(halves, 1)));
        for part in ["Not fixed: ", fails, "assuming that the recorded failure `panic: tests"] {
            assert!(moved.contains(part), "{moved}");
        }
    }

    let elsewhere = transfers_that_check(3, |recovered| {
        if recovered == 1 {
            // This panics in a file of the standard library.
            _ = Duration::from_secs_f64(-1.0);
        }
    });
    let other = verdict(&elsewhere);
    assert!(other.contains("Another failure: the recorded run fails, but not with"), "{other}");
    assert!(!other.contains("Not fixed"), "{other}");
}

/// An echo node that runs `BUG` at each request.
#[cfg(target_os = "linux")]
const ECHO: &str = r#"
import json, os, sys
dice = os.urandom(1)[0] % 3
for line in sys.stdin:
    request = json.loads(line)
    body = request["body"]
    if body["type"] == "echo":
        BUG
    body = dict(body, type=body["type"] + "_ok", in_reply_to=body["msg_id"])
    print(json.dumps({"src": request["dest"], "dest": request["src"], "body": body}), flush=True)
"#;

#[cfg(target_os = "linux")]
#[test]
fn a_second_exception_of_a_program_is_not_reported_as_the_first() {
    let place = TestFolder::new();
    let scenario = json!({
        "elara": 1, "name": "echo", "cluster": { "nodes": 1 }, "duration": "1s",
        "system": { "kind": "program", "options": { "command": "python3 -S echo.py" } },
        "workload": {
            "kind": "echo", "clients": [{ "count": 1 }], "think": "300ms"
        }
    });
    place.write("echo.json", &scenario.to_string());

    let elara = |bug: &str, arguments: &str| {
        place.write("echo.py", &ECHO.replace("BUG", bug));
        let output = place.command(arguments).env("ELARA_TRUST", "1").output().expect("it runs");
        let printed = [output.stdout, output.stderr].concat();
        (output.status.code(), String::from_utf8_lossy(&printed).into_owned())
    };

    let (code, printed) = elara("[][0]", "shrink echo.json --seed 1 --runs 2 -o record.json");
    assert_eq!(code, Some(0), "{printed}");
    let record: Json = serde_json::from_str(&place.read("record.json")).expect("it is JSON");
    let signature = record["failure"]["signature"].as_str().expect("an exit has one");
    assert!(signature.contains("IndexError"), "{signature}");

    for (bug, expected) in [
        ("pass\n        if dice == 1: [][0]", "Not fixed: it still fails in "),
        ("if dice == 1: 1 / 0", "Another failure: it fails in "),
        ("1 / 0", "Another failure: the recorded run fails, but not with the recorded failure"),
    ] {
        let (code, printed) = elara(bug, "replay record.json");
        assert!(code == Some(1) && printed.contains(expected), "{bug}: {printed}");
    }
}

#[test]
fn replay_has_one_exit_code_for_each_answer() {
    let place = TestFolder::new();
    fs::create_dir(place.path("suite")).expect("there is room");
    place.refused("replay suite", "it has no .json file");

    place.elara("shrink without/read-index -o record.json");
    let record: Json = serde_json::from_str(&place.read("record.json")).expect("it is JSON");

    let replay = |name: &str, pointer: &str, value: Json, code: i32, expected: &str| {
        let mut edited = record.clone();
        match edited.pointer_mut(pointer) {
            Some(old) => *old = value,
            None => edited[&pointer[1..]] = value,
        }
        place.write(name, &edited.to_string());
        let output = place.elara(&format!("replay {name}"));
        let printed =
            String::from_utf8_lossy(&[output.stdout, output.stderr].concat()).into_owned();
        assert!(
            output.status.code() == Some(code) && printed.contains(expected),
            "{name}: {printed}"
        );
        printed
    };

    // By then, the follower has caught up for the read.
    let read = "/workload/script/1/at";
    let at = record.pointer(read).and_then(Json::as_str).expect("the script has a read");
    let at = elara_scenario::parse_duration(at).expect("it is valid");
    let later = elara_scenario::duration_text(at + Duration::from_millis(100));
    let fixed = replay(
        "suite/fixed.json",
        "/without",
        json!([]),
        0,
        "Ok: not reproduced in 1,000 variations",
    );
    assert!(fixed.contains("With the recorded code, "), "{fixed}");

    fs::copy(place.path("suite/fixed.json"), place.path("suite/copy.json")).expect("there is room");
    assert_eq!(place.elara("replay suite").status.code(), Some(0));
    fs::remove_file(place.path("suite/copy.json")).expect("it is there");

    replay("slower.json", "/disk", json!({ "access": "1ns" }), 1, "the file has been edited");
    replay("suite/hidden.json", read, json!(later), 1, "Not fixed: it still fails in ");
    assert_eq!(place.elara("replay target/elara").status.code(), Some(1), "there is a new record");
    replay(
        "unchecked.json",
        "/checks",
        json!({ "only": ["election-safety"] }),
        3,
        "checked in 0 of 1,000 variations",
    );
    replay("other.json", "/failure/digest", json!("0"), 1, "no recorded input has changed");

    let (runs, code) = place.document("replay suite --format json");
    assert_eq!(
        (code, &runs[0]["verdict"], &runs[1]["verdict"]),
        (Some(1), &json!("ok"), &json!("violation"))
    );
    assert!(runs[1]["variations"]["failed"].as_u64() > Some(0));
    place.refused("replay record.json --debug n1@5ms", "only for real programs");
}

#[test]
fn a_record_that_fails_only_with_its_own_seed_is_found_again_from_its_origin() {
    // Another seed has the effect of one more random draw in a node.
    let text = include_str!("../../../scenarios/without/current-term-commit.json");
    let mut record: Json = serde_json::from_str(text).expect("it is JSON");
    record["seed"] = json!(1003);
    record["expect"] = json!("ok");

    let place = TestFolder::new();
    place.write("moved.json", &record.to_string());
    assert_eq!(place.elara("run moved.json").status.code(), Some(0));
    assert_eq!(place.elara("replay moved.json").status.code(), Some(1));

    record["without"] = json!([]);
    place.write("fixed.json", &record.to_string());
    assert_eq!(place.elara("replay fixed.json").status.code(), Some(0));
}

#[test]
fn a_record_names_the_leader_by_its_role() {
    let place = TestFolder::new();
    // A role replaces a name only if more seeds fail that way, as they do for this run.
    let run = "patterns/09-generation-clock --without generation-clock --seed 2";
    place.elara(&format!("shrink {run} -o record.json"));

    let record: Json = serde_json::from_str(&place.read("record.json")).expect("it is JSON");
    assert_eq!(record["faults"][0]["pause"], "leader", "{record:#}");
}
