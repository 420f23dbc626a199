//! The `files` and the `init` of a kind of server make its first disk.

use std::fs;
use std::os::unix::fs::MetadataExt;
use std::process::Stdio;

use serde_json::{Value, json};
use support::folder::TestFolder;
use support::needs;

/// A folder with the scenario `first.json`. At each start, its servers log the file that `init`
/// made, and whether they have used the disk before.
fn place(init: &str, faults: &Value) -> TestFolder {
    needs::ptrace();
    let place = TestFolder::new();

    let scenario = json!({
        "elara": 1, "name": "first", "faults": faults, "duration": "2s",
        "servers": { "db": {
            "count": 2, "files": { "conf/name": "{name}" }, "environment": { "KIND": "db" },
            "init": init,
            "run": "echo found $(cat made) $(ls used 2>/dev/null) .; : > used; sync; sleep 100",
        } },
        "clients": { "run": "true" }, "workload": "commands",
    });

    place.write("first.json", &scenario.to_string());
    place
}

#[test]
fn the_first_disk_is_durable_and_returns_after_a_wipe() {
    let faults = json!([
        { "at": "500ms", "power-failure": "db2", "restart": "10ms" },
        { "at": "1s", "wipe": "db2", "restart": "10ms" },
    ]);
    let place = place("sleep 5; echo $KIND {number} $(cat conf/name) > made", &faults);

    place.elara("run first.json --trust --set disk.survival=0 --trace trace.jsonl");
    let trace = place.read("trace.jsonl");

    let logged = trace.lines().filter_map(|line| line.split_once("writes: found "));
    let found = logged.filter_map(|(_, rest)| rest.split_once(" ."));
    let mut found: Vec<&str> = found.map(|(words, _)| words).collect();
    // The two servers start in any order.
    found[..2].sort_unstable();
    assert_eq!(found, ["db 1 db1", "db 2 db2", "db 2 db2 used", "db 2 db2"]);
}

#[test]
fn a_run_is_the_same_with_a_disk_that_was_made_for_another_seed() {
    let place = place("head -c 8 /dev/urandom | od -An -tx1 > made", &json!([]));
    let expected = "--trust --set expect={\"violation\":\"exit\"} --format json";

    let (sweep, _) =
        place.document(&format!("sweep first.json --seeds 2 --no-remember {expected}"));
    let (run, _) = place.document(&format!("run first.json --seed 2 {expected}"));

    assert!(run["digest"].is_string(), "{run:#}");
    assert_eq!(sweep["failures"][1]["digest"], run["digest"], "{sweep:#}");
}

#[test]
fn a_failed_init_is_an_error_that_shows_its_last_output() {
    for (init, because) in [
        ("echo no room for {name} >&2; exit 3", "db1 cannot be prepared: it exited with code 3"),
        ("echo no room for {name}; exit 3", "| no room for db1"),
        ("sleep 1000", "it did not end within"),
        ("no-such-tool", "there is no command no-such-tool"),
    ] {
        place(init, &json!([])).refused("run first.json --trust", because);
    }
}

/// Records a run of `first.json` with this cache. The record has the digest and the inputs.
fn record_with_cache(place: &TestFolder, cache: &str) -> String {
    let arguments = "sweep first.json --trust --seeds 1 --no-remember --keep kept \
                     --set expect={\"violation\":\"exit\"}";
    place.command(arguments).env("ELARA_CACHE", cache).output().unwrap();

    let record = place.read(&format!("kept/{}", place.files("kept")[0]));
    fs::remove_dir_all(place.path("kept")).unwrap();
    record
}

/// The files of the cache. One that is written again gets another inode.
fn cached_files(place: &TestFolder) -> Vec<(String, u64)> {
    let identity = |name: String| {
        let inode = fs::metadata(place.path(&format!("cache/first-disks/{name}"))).unwrap().ino();
        (name, inode)
    };
    place.files("cache/first-disks").into_iter().map(identity).collect()
}

#[test]
fn a_run_is_the_same_whatever_the_state_of_the_cache() {
    let place = place("cat input absent > made; ls /usr", &json!([]));
    place.write("input", "text");
    let without = record_with_cache(&place, "off");
    assert!(without.contains("_project/input") && without.contains("digest"), "{without}");

    assert_eq!(record_with_cache(&place, "cache"), without, "cold");
    let files = cached_files(&place);
    assert_eq!(files.len(), 2, "one for each server: {files:?}");
    assert_eq!(record_with_cache(&place, "cache"), without, "warm");
    assert_eq!(cached_files(&place), files, "`init` has not run again");

    let paths = [0, 1].map(|index| place.path(&format!("cache/first-disks/{}", files[index].0)));
    let whole = paths.clone().map(|path| fs::read(path).unwrap());
    let mut damaged = whole.clone();
    damaged[0].truncate(whole[0].len() / 2);
    damaged[1][whole[1].len() - 1] ^= 1;
    paths.iter().zip(damaged).for_each(|(path, bytes)| fs::write(path, bytes).unwrap());
    assert_eq!(record_with_cache(&place, "cache"), without, "damaged");
    assert!(paths.map(|path| fs::read(path).unwrap()) == whole, "the files are replaced");

    assert_eq!(record_with_cache(&place, "input/cache"), without, "not writable");
}

#[test]
fn init_runs_again_only_if_it_could_have_another_result() {
    // The second server looks at the other hosts.
    let init = "cat input new > made; [ {number} = 1 ] || wc -l < /etc/hosts >> made";
    let place = place(init, &json!([]));
    place.write("input", "old");
    let count_after = |options: &str| {
        let arguments = format!("run first.json --trust --trace trace.jsonl{options}");
        place.command(&arguments).env("ELARA_CACHE", "cache").output().unwrap();
        cached_files(&place).len()
    };
    let has_found = |text| place.read("trace.jsonl").contains(&format!("found {text} ."));

    assert_eq!(count_after(""), 2);
    assert!(has_found("old") && has_found("old6"));
    assert_eq!(count_after(" --set clients.run=: --set servers.db.restart=3s"), 2);
    assert_eq!(count_after(" --set servers.web={\"run\":\"read\"}"), 3);
    assert!(has_found("old8"));
    assert_eq!(count_after(" --set servers.db.environment.KIND=other"), 5);

    place.write("input", "odd");
    assert_eq!(count_after(""), 7);
    assert!(has_found("odd"));
    place.write("new", "er");
    assert_eq!(count_after(""), 9);
    assert!(has_found("odder"));
}

#[test]
fn processes_in_parallel_share_a_cache_and_leave_only_results() {
    let place = place("head -c 300000 /dev/urandom | cksum > made", &json!([]));
    let start = || {
        let mut command = place.command("run first.json --trust --format json");
        command
            .env("ELARA_CACHE", "cache")
            .stdout(Stdio::piped())
            .stderr(Stdio::null())
            .spawn()
            .unwrap()
    };

    let digests = [start(), start(), start()].map(|child| {
        let report = child.wait_with_output().unwrap().stdout;
        serde_json::from_slice::<Value>(&report).unwrap()["digest"].as_str().unwrap().to_owned()
    });

    assert!(digests.iter().all(|digest| *digest == digests[0]), "{digests:?}");
    assert_eq!(cached_files(&place).len(), 2);
}
