//! Compares the disk model `ext4` with real ext4: each state that ext4 leaves must be one that the
//! model can leave.
//!
//! `ext4/real.py` performs sequences of operations on a loop device, and cuts the file system off
//! from it. That needs root. So `ext4/recorded.txt` keeps the states of one such run, against which
//! the model is checked everywhere. `UPDATE_EXPECT=1` makes the test on real ext4 write that file.
//! It is no snapshot, because real ext4 may leave other states in each run.
//!
//! As in xfstests, the file system is mounted again after the cut. The model keeps only the synced
//! and the cached version of a file, so the test excuses the states that this limit explains, but
//! at most a tenth of all.
//!
//! `cargo test --profile quick --test linux ext4::real` runs it on real ext4, and `ext4::recorded`
//! compares the model with the recorded states.

mod model;
mod operations;
mod search;

use std::collections::BTreeMap;
use std::fs::{self, File};
use std::process::Command;

use temp_dir::TempDir;

use crate::differences::announce;
use crate::lab::sources;
use model::{Model, State, WrongRule};
use search::{Shape, shapes_of};

/// The number of random sequences on real ext4, and of those that are recorded.
const RANDOM: u64 = 3000;
const RECORDED: u64 = 400;

/// The share of the states that the known limit of the model may excuse, in percent.
const EXCUSED_PERCENT_MAX: usize = 10;

const ARROW: &str = " =>";

#[test]
fn real_ext4_leaves_only_states_of_the_model() {
    let sequences = operations::sequences(RANDOM);
    let states = on_real_ext4(&sequences);
    let line = |(sequence, state): (&String, &str)| {
        format!("{sequence}{ARROW} {state}").trim_end().to_owned()
    };
    let lines: Vec<String> = sequences.iter().zip(states.lines()).map(line).collect();
    assert_eq!(lines.len(), sequences.len(), "each sequence has left a state");

    if std::env::var_os("UPDATE_EXPECT").is_some() {
        let recorded = lines[..operations::sequences(RECORDED).len()].join("\n") + "\n";
        fs::write(sources().join("ext4/recorded.txt"), recorded).expect("the sources are writable");
    }
    assert_model_can_leave(&lines);
}

#[test]
fn real_full_ext4_refuses_the_same_calls_but_for_the_documented_ones() {
    let folder = TempDir::new().expect("a temporary folder");
    fs::copy(sources().join("ext4/full.py"), folder.child("full.py")).expect("it is ours");
    let output = |program, arguments: &[&str]| {
        let output = Command::new(program).args(arguments).current_dir(folder.path()).output();
        let output = output.expect("it starts");
        assert!(output.status.success(), "this test needs root and loop devices: {output:?}");
        String::from_utf8(output.stdout).expect("a text")
    };

    let fill = "mkdir root && /usr/sbin/mkfs.ext4 -q -T default -b 4096 image 16M >&2 && \
                mount -o loop image root && cd root && /usr/bin/python3 ../full.py fill";
    let real = output("unshare", &["--mount", "sh", "-c", fill]);

    let test =
        ["crash-test", "--run=/usr/bin/python3 -B full.py", "--fail=6:ENOSPC", "--operations"];
    let operations = output(env!("CARGO_BIN_EXE_elara"), &test);

    let mut simulated: Vec<_> =
        operations.lines().filter_map(|operation| operation.split('`').nth(1)).collect();
    assert_eq!(simulated.len(), real.lines().count(), "{operations}");
    simulated.retain(|line| !real.lines().any(|real_line| real_line == *line));
    assert_eq!(
        simulated,
        ["append in a block: ENOSPC", "hole: ENOSPC", "freed block: ENOSPC"],
        "{real}"
    );
}

#[test]
fn recorded_states_are_states_of_the_model() {
    let lines = recorded();
    let sequences: Vec<&str> =
        lines.iter().map(|line| split(line)).map(|(sequence, _)| sequence).collect();
    assert!(sequences == operations::sequences(RECORDED), "run `ext4::real` with UPDATE_EXPECT=1");
    assert_model_can_leave(&lines);
}

#[test]
fn recorded_states_refute_each_wrong_rule() {
    let lines = recorded();
    for rule in WrongRule::ALL {
        let refutes = |line: &String| {
            let (sequence, state) = split(line);
            let can_leave = |wrong| shapes_of(&mut Model::after(sequence, wrong), &state).is_some();
            !can_leave(Some(rule)) && can_leave(None)
        };
        assert!(lines.iter().any(refutes), "no state refutes {rule:?}");
    }
}

/// Fails unless the model can leave each state. Prints how many states have each shape.
fn assert_model_can_leave(lines: &[String]) {
    let mut counts = BTreeMap::new();
    let mut impossible = Vec::new();
    for line in lines {
        let (sequence, state) = split(line);
        let Some(shapes) = shapes_of(&mut Model::after(sequence, None), &state) else {
            impossible.push(line.as_str());
            continue;
        };
        for shape in shapes {
            *counts.entry(shape).or_insert(0) += 1;
        }
    }

    announce(&format!("{} states of real ext4: {counts:?}", lines.len()));
    impossible.sort_by_key(|line| line.len());
    assert!(
        impossible.is_empty(),
        "the model cannot leave {} states:\n{}",
        impossible.len(),
        impossible.join("\n")
    );

    let excused = counts.get(&Shape::VersionBetween).copied().unwrap_or(0);
    assert!(
        excused * 100 <= lines.len() * EXCUSED_PERCENT_MAX,
        "the known limit excuses {excused} states"
    );
}

fn recorded() -> Vec<String> {
    let text =
        fs::read_to_string(sources().join("ext4/recorded.txt")).expect("the recorded states");
    text.lines().map(str::to_owned).collect()
}

/// The sequence of a line, and its state: `d/ d/a=3x4096,0x10` has a directory, and a file with two
/// runs of equal bytes.
fn split(line: &str) -> (&str, State) {
    let (sequence, state) = line.split_once(ARROW).expect("a sequence and a state");
    let entry = |entry: &str| {
        let (path, runs) = entry.split_once('=').unwrap_or((entry, ""));
        let runs = runs.split(',').filter_map(|run| run.split_once('x'));
        let runs: Vec<Vec<u8>> =
            runs.map(|(byte, count)| vec![byte.parse().unwrap(); count.parse().unwrap()]).collect();
        (path.to_owned(), runs.concat())
    };
    (sequence, state.split_whitespace().map(entry).collect())
}

/// The state that each sequence leaves, one on each line.
fn on_real_ext4(sequences: &[String]) -> String {
    let folder = TempDir::new().expect("a temporary folder");
    let input = folder.child("sequences");
    fs::write(&input, sequences.join("\n")).expect("it is ours");
    let output = Command::new("unshare")
        .args(["--mount", "/usr/bin/python3"])
        .args([&sources().join("ext4/real.py"), folder.path()])
        .stdin(File::open(input).expect("it was written"))
        .output()
        .expect("install `unshare`, from the package util-linux");
    assert!(
        output.status.success(),
        "this test needs root, loop devices, mkfs.ext4 and Python; `ext4::recorded` needs none of \
         them:\n{}",
        String::from_utf8_lossy(&output.stderr),
    );
    String::from_utf8(output.stdout).expect("a text")
}
