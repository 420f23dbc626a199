//! `elara shrink` saves its progress, so that no work is lost if it is killed.

use std::fs;
use std::process::Command;
use std::thread::sleep;
use std::time::Duration;

#[test]
fn the_best_scenario_so_far_is_on_the_disk_when_shrinking_is_killed() {
    let folder = temp_dir::TempDir::new().expect("a folder");
    let elara = |line: &str| {
        let mut command = Command::new(env!("CARGO_BIN_EXE_elara"));
        command.args(line.split(' ')).current_dir(folder.path());
        command
    };
    let best = || fs::read_to_string(folder.path().join("best.json")).unwrap_or_default();

    let shrink = "shrink without/election-restriction --jobs 1 -o best.json";
    let mut shrinker = elara(shrink).spawn().expect("the program starts");
    while best().is_empty() && shrinker.try_wait().expect("it is our child").is_none() {
        sleep(Duration::from_millis(1));
    }
    shrinker.kill().expect("it is our child");
    shrinker.wait().expect("it ends");

    assert!(best().contains("has not finished"), "{}", best());
    let run = elara("run best.json").output().expect("the program starts");
    assert_eq!(run.status.code(), Some(1));
}
