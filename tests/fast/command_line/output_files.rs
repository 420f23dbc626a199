//! A command overwrites only its own earlier outputs.

use support::outputs::{assert_done, assert_refused, folder};

const RUN: &str = "run calm.json -q --set duration=100ms --set faults=[]";
const SWEEP: &str = "sweep calm.json -q --seeds 1 --set duration=100ms --set faults=[]";
const SHRINK: &str = "shrink split.json -q --runs 1 --jobs 1 --set workload.think=400ms";
/// This system's disks have a few dozen states by then, and those of raft-kv thousands.
const CRASH_TEST: &str = "crash-test calm.json --until 1ms --set system.kind=quorum-kv \
                          --set duration=100ms --set faults=[]";
const RECORD: &str = "split-seed-1-without-majority-quorum";

#[test]
fn an_output_does_not_replace_an_input() {
    let place = folder();
    for command in [
        "run calm.json --report calm.json",
        "run calm.json --drawn ./calm.json",
        "replay calm.json --seed 1 --history calm.json",
        "sweep split.json calm.json --out calm.json",
        "sweep calm.json --csv calm.seeds.jsonl",
        "crash-test calm.json --out calm.json",
        "merge calm.json --out calm.json",
        "shrink split.json --out split.json",
        "compare split.json calm.json --report calm.json",
        "check h.jsonl --report h.jsonl",
    ] {
        assert_refused(&place, command, "this is also an input; choose another name");
    }
}

#[test]
fn an_output_does_not_replace_another_output() {
    let place = folder();
    std::fs::create_dir(place.path("logs")).expect("there is room");
    for (command, other) in [
        ("run calm.json --trace a.jsonl --history ./a.jsonl", "written by --trace"),
        ("run calm.json --diagram a.svg --plot logs/../a.svg", "written by --diagram"),
        ("run calm.json --report a --export a", "written by --export"),
        ("run calm.json --history logs/merged.txt --logs logs", "the name of a log"),
        ("sweep calm.json --out a.json --report a.json", "written by --out"),
        ("sweep calm.json --out a --keep a", "written by --keep"),
        ("shrink split.json --out a.json --report a.json", "written by --out"),
        ("crash-test --run true --at 1 --export a --out a.stdout", "written by --export"),
    ] {
        assert_refused(&place, command, &format!("this is also {other}"));
    }
}

#[test]
fn an_output_file_is_no_folder() {
    let place = folder();
    assert_refused(&place, "run calm.json --report pages/", "name a file, not a folder");
    assert_refused(&place, "run calm.json --report .", "it is a directory");
}

#[test]
fn an_output_does_not_replace_a_file_of_the_user() {
    let place = folder();
    place.write("index.html", "<!DOCTYPE html>\n<title>Our use of elara.</title>\n");
    place.write("logo.svg", "<svg xmlns=\"http://www.w3.org/2000/svg\"></svg>\n");
    place.write("mine.jsonl", "{\"index\":0,\"process\":1,\"type\":\"invoke\",\"f\":\"read\"}\n");
    place.write("costs.csv", "scenario,cost\n");
    place.write("n2.log", "2026-01-01 started\n");

    for (command, replaced) in [
        // The shell's expansion of `--out *.json`.
        ("sweep --out calm.json split.json", "--out would replace calm.json"),
        ("merge --out calm.json split.json", "--out would replace calm.json"),
        ("shrink --out calm.json split.json", "--out would replace calm.json"),
        ("run --drawn calm.json split.json", "--drawn would replace calm.json"),
        ("run --report calm.json split.json", "--report would replace calm.json"),
        ("run calm.json --report index.html", "--report would replace index.html"),
        ("run calm.json --diagram logo.svg", "--diagram would replace logo.svg"),
        ("run calm.json --trace h.jsonl", "--trace would replace h.jsonl"),
        ("run calm.json --history h.jsonl", "--history would replace h.jsonl"),
        ("run calm.json --history mine.jsonl", "--history would replace mine.jsonl"),
        ("run calm.json --logs .", "n2.log, which lacks the checksum"),
        ("sweep calm.json --csv costs.csv", "--csv would replace costs.csv"),
    ] {
        assert_refused(&place, command, replaced);
    }
}

#[test]
fn each_output_replaces_an_earlier_one_and_an_empty_file() {
    let place = folder();
    place.write("run.html", "");
    for command in [
        format!(
            "{RUN} --trace t.jsonl --history a.jsonl --diagram d.svg --plot p.svg \
             --report run.html --logs logs --drawn drawn.json"
        ),
        format!("{RUN} --trace t.perfetto.json --history a.edn --report run.json"),
        format!("{SWEEP} --out out.json --csv a.csv --plot p.svg --report sweep.json"),
        format!("{SWEEP} --vary about=a,b --out list.json"),
        format!("{SHRINK} --out record.json"),
        "merge out.json --out merged.json --report run.html".into(),
        "check h.jsonl --model register --report check.json".into(),
        "compare drawn.json --seed 1 --seed 2 --report compare.json".into(),
        format!("{CRASH_TEST} --out out.json --report crash.json"),
        format!("{CRASH_TEST} --report crash.html"),
    ] {
        assert_done(&place, &command);
        assert_done(&place, &command);
    }
    assert!(place.read("run.html").starts_with("<!DOCTYPE html>"));
    assert!(place.read("crash.html").contains("each state that was tried passed"));
}

#[test]
fn shrink_reuses_an_identical_record_and_keeps_an_edited_one() {
    let place = folder();
    let records = || {
        let mut names = place.files(".");
        names.retain(|name| name.starts_with(RECORD));
        names
    };

    assert_done(&place, SHRINK);
    let [first] = &records()[..] else { panic!("{:?}", records()) };
    let original = place.read(first);
    assert!(assert_done(&place, SHRINK).contains(&format!("Written to {first}\n")));
    assert_eq!(records().len(), 1);

    let edited = original.replacen("\"about\": \"", "\"about\": \"my notes: ", 1);
    place.write(first, &edited);
    let second = first.replace(".json", "-2.json");
    assert!(assert_done(&place, SHRINK).contains(&format!("replay {second}\n")));
    assert_eq!(records(), [second.clone(), first.clone()]);
    assert_eq!((place.read(first), place.read(&second)), (edited, original));
}

#[test]
fn a_sweep_keeps_an_edited_record_and_names_the_new_one() {
    let place = folder();
    let sweep = "sweep split.json --seeds 1 --no-remember --no-shrink --keep found --format json";
    let saved = || place.document(sweep).0["failures"][0]["file"].as_str().map(str::to_owned);

    let first = saved().expect("the seed fails");
    assert_eq!(saved().as_ref(), Some(&first));

    place.write(&first, "my notes");
    assert_eq!(saved(), Some(first.replace(".json", "-2.json")));
    assert_eq!(place.read(&first), "my notes");
}

#[test]
fn a_suggested_command_does_not_turn_a_file_into_an_option() {
    let place = folder();
    let scenario = place.read("split.json").replace("20ms", "400ms");
    place.write("-a.json", &scenario.replace("\"split\"", "\"-a\""));

    let report = assert_done(&place, "run -q -- -a.json");
    assert!(report.contains(" run ./-a.json --seed 1"), "{report}");
    let report = assert_done(&place, "run -- -a.json");
    assert!(report.contains(" shrink ./-a.json --seed 1"), "{report}");

    let report = assert_done(&place, "shrink -q --runs 1 ./-a.json");
    assert!(report.contains(" replay ./-a-seed-1-"), "{report}");
}

#[test]
fn a_name_in_a_table_is_no_formula() {
    let place = folder();
    assert_done(&place, &format!("{SWEEP} --set name==1+1 --vary clock.offset=-5ms --csv a.csv"));
    let table = place.read("a.csv");
    assert!(table.contains("\n'=1+1,raft-kv,'-5ms,1,"), "{table}");
}

#[cfg(unix)]
mod unix {
    use std::fs::{self, File, Permissions};
    use std::io::Write;
    use std::os::unix::fs::{PermissionsExt, symlink};

    use super::*;

    #[test]
    fn a_file_keeps_its_mode_and_a_link_its_target() {
        let place = folder();
        place.write("private.jsonl", "");
        fs::set_permissions(place.path("private.jsonl"), Permissions::from_mode(0o640)).unwrap();
        symlink("private.jsonl", place.path("trace.jsonl")).unwrap();
        symlink("later.edn", place.path("history.edn")).unwrap();

        assert_done(&place, &format!("{RUN} --trace trace.jsonl --history history.edn"));
        let mode = place.path("private.jsonl").metadata().unwrap().permissions().mode();
        assert_eq!(mode & 0o777, 0o640);
        assert!(place.read("private.jsonl").starts_with("{\"event\":1,"));
        assert!(place.read("later.edn").starts_with("{:index 0,"));
    }

    #[test]
    fn a_link_to_an_input_is_that_input() {
        let place = folder();
        symlink("calm.json", place.path("link.json")).unwrap();
        assert_refused(&place, "run calm.json --report link.json", "also an input");
        assert_refused(&place, "run link.json --report calm.json", "also an input");
        assert_refused(&place, "run calm.json --history /dev/stdin", "it is standard input");
    }

    #[test]
    fn a_stream_is_appended_to_even_if_it_leads_to_a_file() {
        let place = folder();
        // The shell's `>>` and `>`.
        for appends in [true, false] {
            place.write("build.log", "");
            let path = place.path("build.log");
            let mut log = File::options().write(true).append(appends).open(path).unwrap();
            log.write_all(b"earlier\n").unwrap();

            let mut command = place.command(&format!("{RUN} --history /dev/stdout"));
            command.stdout(log.try_clone().unwrap()).status().unwrap();
            log.write_all(b"later\n").unwrap();

            let text = place.read("build.log");
            assert!(text.starts_with("earlier\n{\"index\":0,"), "{text}");
            assert!(text.contains("}\ncalm seed 1: ") && text.ends_with("\nlater\n"), "{text}");
        }
    }

    #[test]
    #[cfg(target_os = "linux")]
    fn an_output_does_not_replace_the_file_of_standard_output() {
        let place = folder();
        let mut command = place.command(&format!("{SWEEP} --out out.json"));
        let output =
            command.stdout(File::create(place.path("out.json")).unwrap()).output().unwrap();
        support::program::refused(&output, "this is also standard output");
    }
}
