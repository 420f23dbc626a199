//! `elara sweep` and `elara merge` from outside: documents, exit codes, and the files that they
//! write.

use std::fs;
#[cfg(unix)]
use std::io::{BufRead, BufReader};
use std::path::{MAIN_SEPARATOR, Path};
use std::process::{Child, Stdio};

use serde_json::Value;
use support::folder::TestFolder;
use support::program::out;
use support::stderr;

/// A document without the one field that differs from sweep to sweep.
pub fn without_wall_time(text: &str) -> String {
    // The checksum of a file covers that time too, and has a comma before it.
    let lines =
        text.lines().filter(|line| !line.contains("\"wall-ns\"") && !line.contains("\"checksum\""));
    lines.map(|line| line.trim_end_matches(',')).collect::<Vec<_>>().join("\n")
}

#[test]
fn a_saved_failure_replays_in_another_folder() {
    let place = TestFolder::new();
    place.write("calm.json", &place.read("calm.json").replace("20ms", "100ms"));

    let sweep = "sweep calm.json --seeds 2 --without majority-quorum --keep found --format json";
    let (document, code) = place.document(sweep);
    assert_eq!(code, Some(1));

    let failure = &document["failures"][0];
    let file = format!("found{MAIN_SEPARATOR}calm-seed-1-without-majority-quorum.json");
    assert_eq!(failure["file"], file);
    let replay = "elara replay calm.json --without majority-quorum --seed 1";
    assert_eq!(failure["replay"], replay, "it needs no artifact");
    assert_eq!(place.files("found").len(), 2, "one for each failure, and no drafts");
    assert_eq!(document["causes"][0]["shrunk"], format!("elara replay {file}"));

    // The first failure is the example, so its file has the shrunk run.
    let failure = &document["failures"][1];
    let elsewhere = TestFolder::new();
    let record = place.read(failure["file"].as_str().expect("a name"));
    elsewhere.write("moved.json", &record);

    let (replayed, code) = elsewhere.document("replay moved.json --format json");
    assert_eq!((&replayed["digest"], code), (&failure["digest"], Some(1)));
    let mut violations = replayed["violations"].as_array().expect("a list").iter();
    assert!(violations.any(|found| found["checker"] == failure["checker"]), "{replayed}");
}

#[test]
fn threads_and_merged_shards_give_the_same_document() {
    let place = TestFolder::new();
    let sweep = "sweep split.json calm.json --seeds 8 --no-remember -q";
    let code = place.elara(&format!("{sweep} --jobs 1 --out one.json")).status.code();
    assert_eq!(code, Some(1));
    let one = without_wall_time(&place.read("one.json"));

    place.elara(&format!("{sweep} --jobs 2 --out two.json"));
    assert_eq!(without_wall_time(&place.read("two.json")), one);

    for index in 1..=4 {
        place.elara(&format!("{sweep} --shard {index}/4 --out s{index}.json"));
    }
    let merged =
        place.elara("merge s4.json s2.json s1.json s3.json --out merged.json --format json");
    assert_eq!(merged.status.code(), Some(1), "{}", stderr(&merged));
    assert_eq!(without_wall_time(&place.read("merged.json")), one);
    assert_eq!(without_wall_time(&out(&merged)), one.trim_end());

    place.refused("merge s1.json s2.json s3.json", "shard 4/4 is missing");
    place.refused("merge s1.json s1.json", "are both shard 1/4");
    place.refused("merge calm.json", "is not the result of a sweep");

    let older = place.read("one.json").replace(env!("CARGO_PKG_VERSION"), "0.0.1");
    place.write("older.json", &older);
    assert_eq!(place.elara("merge older.json").stdout, place.elara("merge one.json").stdout);
}

#[test]
fn the_readme_sweep_fits_one_screen_and_its_replay_shows_the_same_failure() {
    let place = TestFolder::new();
    place.write("raft.json", include_str!("../../../docs/examples/raft.json"));

    let report = out(&place.elara("sweep raft.json --without read-index --seeds 20"));
    assert!(report.lines().count() <= 24, "{report}");
    assert!(!report.contains("Other seeds"), "{report}");
    assert!(report.contains("\ncounterexample: 3 nodes, 2 operations, 0 faults "), "{report}");
    let record = place.read("target/elara/raft-seed-2-without-read-index.json");
    assert!(record.lines().count() <= 40 && !record.contains("checks"), "{record}");

    assert_eq!(place.files("target/elara").len(), 1, "only the printed failure is shrunk");

    let failure = report.lines().find_map(|line| line.strip_prefix("Seed ")).unwrap();
    let (_, failure) = failure.split_once(": ").unwrap();
    let (_, command) = report.lines().last().unwrap().split_once("elara ").unwrap();
    let replay = out(&place.elara(command));
    assert!(replay.split_whitespace().collect::<Vec<_>>().join(" ").contains(failure), "{replay}");
}

#[test]
fn without_shrinking_a_sweep_explains_the_original_run_and_saves_nothing() {
    let place = TestFolder::new();
    let output = place.elara("sweep split.json --seeds 2 --no-remember --no-shrink");
    let report = out(&output);

    assert_eq!(output.status.code(), Some(1));
    assert!(report.contains("\n1. ") && !report.contains("counterexample"), "{report}");
    assert!(report.ends_with("elara replay split.json --seed 1\n"), "{report}");
    assert!(!place.path("target").exists());
    assert_eq!(stderr(&output).matches("notice: ").count(), 1, "{}", stderr(&output));
}

#[cfg(unix)]
#[test]
fn a_failure_is_printed_while_the_sweep_goes_on() {
    let place = TestFolder::new();
    let mut command = place.command("sweep split.json --seeds 10000000 --no-remember");
    let mut child =
        command.stdout(Stdio::piped()).stderr(Stdio::piped()).spawn().expect("it starts");

    let mut lines = BufReader::new(child.stderr.take().expect("it is piped")).lines();
    let [headline, replay] = [(); 2].map(|()| lines.next().expect("a line").expect("a text"));
    support::interrupt(&child);
    let output = child.wait_with_output().expect("it ends");

    assert!(headline.starts_with("notice: in split, seed 1 fails: "), "{headline}");
    assert_eq!(replay, "  replay: elara replay split.json --seed 1");
    assert_eq!(output.status.code(), Some(1));
    assert!(out(&output).contains("\nSeed 1: "), "{}", out(&output));
}

#[test]
fn every_format_says_what_was_found_and_how_to_run_it_again() {
    let place = TestFolder::new();
    let output = place.elara("sweep split.json --seeds 3 --no-remember --jobs 2");
    let report = out(&output);
    assert_eq!(output.status.code(), Some(1));
    assert!(!report.contains("What happened"), "an example is enough: {report}");
    assert_eq!(report.matches("elara replay split.json --seed ").count(), 1, "{report}");
    assert!(!report.contains("Other seeds"), "they have one cause: {report}");
    assert!(report.lines().count() <= 24, "it fits a screen: {report}");

    let verbose = out(&place.elara("sweep split.json --seeds 3 --no-remember -v"));
    assert_eq!(verbose.matches("  seed ").count(), 2, "{verbose}");
    assert!(report.starts_with("Violation: 3 of 3 runs failed.\n"), "{report}");

    let junit = place.elara("sweep split.json --seeds 3 --no-remember --format junit");
    let log = String::from_utf8_lossy(&junit.stderr);
    assert!(log.contains("elara replay split.json --seed "), "the document goes to a file: {log}");
    let junit = out(&junit);
    assert_eq!(
        junit.matches("<failure ").count(),
        2,
        "one for the cause, and one for all: {junit}"
    );

    let (document, code) = place.document("sweep calm.json --seeds 4..=5 --format json");
    assert_eq!(code, Some(0), "{document}");
    assert_eq!(document["seeds"], serde_json::json!({ "from": 4, "to": 5 }));
    assert_eq!((&document["runs"], &document["ok"]), (&2.into(), &2.into()));
    let never = document["never-reached"].as_array().expect("a list");
    assert!(never.contains(&"raft.joint-entered".into()), "{document}");

    let vacuous = "sweep calm.json --seeds 2 --format json --set coverage=[\"raft.joint-entered\"]";
    let (_, code) = place.document(vacuous);
    assert_eq!(code, Some(3));
}

#[test]
fn the_next_command_of_a_run_works_when_it_is_pasted() {
    let place = TestFolder::new();
    let next = |command: &str| {
        let report = out(&place.elara(command));
        let last = report.lines().last().and_then(|line| line.strip_prefix("Next         elara "));
        last.unwrap_or_else(|| panic!("{command}:\n{report}")).to_owned()
    };

    assert_eq!(next("run calm.json --seed 2 --set calm=1s"), "sweep calm.json --set calm=1s");
    let shrink = next("run calm.json --seed 2 --set calm=1s --without majority-quorum");
    assert_eq!(shrink, "shrink calm.json --without majority-quorum --set calm=1s --seed 2");
    let shrunk = place.elara(&format!("{shrink} --runs 10 -o short.json"));
    assert_eq!(shrunk.status.code(), Some(0), "{}", stderr(&shrunk));
    assert_eq!(next("replay short.json"), "shrink short.json", "it is only partly shrunk");

    place.elara(&next("replay without/majority-quorum"));
    assert!(place.path("run.html").exists(), "what is short already is better looked at");

    place.elara("sweep split.json --seeds 2 --keep found");
    let kept = "found/split-seed-2-without-majority-quorum.json";
    assert_eq!(next(&format!("replay {kept}")), format!("shrink {kept}"));

    // This run does not have the recorded violation.
    let mut changed: Value = serde_json::from_str(&place.read(kept)).expect("it is JSON");
    changed["checks"] =
        serde_json::json!({ "only": ["leader-append-only", "state-machine-safety"] });
    place.write("changed.json", &changed.to_string());
    let shrunk = place.elara(&(next("run changed.json") + " --runs 2"));
    assert!(out(&shrunk).contains("state-machine-safety is violated"), "{}", stderr(&shrunk));
}

#[test]
fn failing_seeds_are_remembered_beside_the_scenario_and_run_first() {
    let place = TestFolder::new();
    place.elara("sweep split.json --seeds 3..=4 -q");
    let remembered = place.read("split.seeds.jsonl");
    let seeds: Vec<Value> =
        remembered.lines().map(|line| serde_json::from_str(line).expect("JSON")).collect();
    assert_eq!((&seeds[0]["seed"], &seeds[1]["seed"], seeds.len()), (&3.into(), &4.into(), 2));

    place.elara("sweep split.json --seeds 3..=4 -q");
    assert_eq!(place.read("split.seeds.jsonl"), remembered, "a known seed changes nothing");

    // Known failures do not end the search for others.
    let (document, _) = place.document("sweep split.json --seeds 2 --max-failures 1 --format json");
    assert_eq!(document["remembered"], serde_json::json!({ "runs": 2, "failures": 2 }));
    assert_eq!((&document["runs"], &document["stopped"]), (&1.into(), &"max-failures".into()));
    let remembered = place.read("split.seeds.jsonl");
    assert_eq!(remembered.lines().count(), 3);

    let (document, _) = place.document("sweep split.json --seeds 1 --no-remember --format json");
    assert_eq!((&document["runs"], &document["remembered"]["runs"]), (&1.into(), &0.into()));

    place.elara("sweep split.json --seeds 1 -q --set calm=2s");
    place.elara("sweep calm.json --seeds 1 -q --without majority-quorum");
    assert_eq!(place.read("split.seeds.jsonl"), remembered, "another scenario's failures");
    assert!(!place.path("calm.seeds.jsonl").exists());

    place.write("split.seeds.jsonl", &format!("{remembered}{{\"seed\": \"x\"}}\n"));
    place.refused("sweep split.json", "split.seeds.jsonl:4: invalid type");
}

/// Starts a sweep that would take days, and waits until it has written three files.
fn start_endless_sweep(place: &TestFolder, jobs: u32) -> Child {
    let mut command = place
        .command("sweep split.json --seeds 10000000 --keep found --out out.json --format json");
    command.arg(format!("--jobs={jobs}"));
    let child = command.stdout(Stdio::piped()).stderr(Stdio::piped()).spawn().expect("it starts");

    let found = place.path("found");
    while !found.exists() || fs::read_dir(&found).expect("a folder").count() < 3 {
        std::thread::yield_now();
    }
    child
}

fn assert_json_files_are_complete(folder: &Path) {
    for entry in fs::read_dir(folder).expect("a folder") {
        let path = entry.expect("an entry").path();
        let hidden = path.file_name().is_some_and(|name| name.to_string_lossy().starts_with('.'));
        if path.extension().is_some_and(|extension| extension == "json") && !hidden {
            let text = fs::read_to_string(&path).expect("it is text");
            assert!(serde_json::from_str::<Value>(&text).is_ok(), "{}", path.display());
        }
    }
}

#[test]
fn a_killed_sweep_leaves_no_half_written_file_and_can_be_run_again() {
    let place = TestFolder::new();
    let mut child = start_endless_sweep(&place, 2);
    child.kill().expect("it runs");
    child.wait().expect("it ends");

    assert!(!place.path("out.json").exists());
    assert_json_files_are_complete(&place.path("found"));

    let (_, code) =
        place.document("sweep split.json --seeds 2 --keep found --out out.json --format json");
    assert_eq!(code, Some(1));
    assert_json_files_are_complete(&place.path("found"));
    assert_json_files_are_complete(&place.path(""));
}

#[cfg(unix)]
#[test]
fn an_interrupted_sweep_exits_cleanly_and_reports_its_failures() {
    let place = TestFolder::new();
    // With more jobs, a failure may follow the run that is cut short: see `exploring::sweep`.
    let child = start_endless_sweep(&place, 1);
    support::interrupt(&child);
    let output = child.wait_with_output().expect("it ends");

    assert_eq!(output.status.code(), Some(1), "{}", stderr(&output));
    let document: Value = serde_json::from_slice(&output.stdout).expect("a document");
    assert_eq!(document["stopped"], "interrupted");
    let runs = document["runs"].as_u64().expect("a number");
    let failures = document["failures"].as_array().expect("a list");
    assert!(
        runs >= 3 && failures.iter().all(|one| one["seed"].as_u64() <= Some(runs)),
        "{document}"
    );
    let mut saved: Value = serde_json::from_str(&place.read("out.json")).expect("a document");
    assert!(saved.as_object_mut().expect("an object").remove("checksum").is_some());
    assert_eq!(saved, document);
    assert_eq!(place.read("split.seeds.jsonl").lines().count(), failures.len());
}

#[test]
fn a_sweep_ends_when_its_time_is_up() {
    let place = TestFolder::new();
    // The runs are short, because one that is under way at the end does not count.
    let sweep = "sweep calm.json calm.json --set workload.think=1s --for 2s --format json";
    let (documents, code) = place.document(sweep);
    assert_eq!(code, Some(0));
    for document in documents.as_array().expect("a list") {
        assert_eq!((&document["stopped"], &document["seeds"]["from"]), (&"time".into(), &1.into()));
        assert!(document["runs"].as_u64() > Some(0), "{document}");
    }
}

#[test]
fn saving_and_shrinking_many_failures_does_not_outlast_the_time_limit() {
    let place = TestFolder::new();
    place.write("raft.json", include_str!("../../../docs/examples/raft.json"));

    let sweep = "sweep raft.json --without read-index --for 2s --keep found --format json";
    let (document, code) = place.document(sweep);
    assert_eq!(code, Some(1));
    assert_eq!(place.files("found").len(), document["failures"].as_array().expect("a list").len());

    // The limit with its overtime is 4 s, and the rest is for a busy machine. Saving the failures
    // after the search would take ten times as long as the search.
    assert!(document["wall-ns"].as_u64() < Some(12_000_000_000), "{}", document["wall-ns"]);
}

#[test]
fn the_first_line_says_if_nothing_has_failed_over() {
    let place = TestFolder::new();
    let sweep =
        "sweep calm.json --seeds 20 --set system.options.first-leader=n1 --set faults=[] -q";
    let report = |nemesis: &str| out(&place.elara(&format!("{sweep} --set nemesis={nemesis}")));

    let of_swarm = report(r#"{"swarm":["crash","power-failure","pause"]}"#);
    assert!(of_swarm.contains("ok: all 20 runs passed\n  stepped runs are off, "), "{of_swarm}");

    let of_follower = report(r#"[{"every":"1s","crash":"n3","restart":"100ms"}]"#);
    let warning = "all 20 runs passed; but no run failed over to another leader";
    assert!(of_follower.contains(warning), "{of_follower}");
}
