//! Differential tests of the hosts: sequences of calls must have the results that they have on
//! Linux, in process and traced.
//!
//! proptest draws the sequences. Each runs on real tokio first. A script then gets many of them in
//! one simulated run, with those results, as a parameter in JSON. It reports through coverage
//! points, which are all that a traced node returns. A sequence that differs is shrunk by removing
//! calls.

use std::fmt::{Debug, Write};
use std::path::Path;

use elara::run::RunVerdict;
use elara_tokio::claims::cover;
use elara_tokio::{Cluster, service};
use proptest::strategy::{Strategy, ValueTree};
use proptest::test_runner::{Config, RngSeed, TestRunner};
use serde::Serialize;
use serde::de::DeserializeOwned;
use temp_dir::TempDir;
use tokio::time::timeout;

use crate::common::{SECOND, run};

/// The sequences in one simulated run.
const BATCH: usize = 100;

/// The differences that a failure shrinks and shows.
const SHOWN_MAX: usize = 4;

/// The characters of a result in one coverage point. elara cuts the long names of a traced node.
const PART_CHARACTERS: usize = 120;

/// The coverage point after each sequence.
const FINISHED: &str = "finished";

/// A family of calls.
pub trait Suite: 'static {
    type Call: Clone + Debug + Serialize + DeserializeOwned;

    fn sequence() -> impl Strategy<Value = Vec<Self::Call>>;

    /// Makes the calls, and returns one text for each. `folder` is empty. On Linux it is a scratch
    /// folder, and in a node it is a relative path. Earlier sequences have run in the same process.
    async fn results(types: Types, folder: &Path, calls: &[Self::Call]) -> Vec<String>;
}

/// The types that make the calls.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Types {
    /// Those of tokio and the standard library.
    Theirs,
    /// Those of `elara_tokio::{fs, net}`.
    Ours,
}

/// What is compared with tokio's types on Linux.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Host {
    InProcess(Types),
    /// With tokio's types: in a traced node, ours only wrap them.
    Traced,
}

/// The first call of a sequence whose result is not that of Linux.
struct Difference {
    position: usize,
    expected: String,
    found: String,
}

/// Draws sequences. `PROPTEST_RNG_SEED` seeds them.
pub fn draw<S: Suite>(count: usize) -> Vec<Vec<S::Call>> {
    let rng_seed = RngSeed::Fixed(*effort::seeds(1, 1).start());
    let mut runner = TestRunner::new(Config { rng_seed, ..Config::default() });
    let strategy = S::sequence();
    (0..count).map(|_| strategy.new_tree(&mut runner).unwrap().current()).collect()
}

/// Draws `count` sequences, and expects the results of Linux.
///
/// A traced node runs its test again up to this call, so a test should do nothing before it.
#[track_caller]
pub fn expect_as_on_linux<S: Suite>(host: Host, count: usize) {
    become_node_if_traced::<S>();
    expect_sequences::<S>(host, &draw::<S>(count));
}

/// Expects the results of Linux for these sequences.
#[track_caller]
pub fn expect_sequences<S: Suite>(host: Host, sequences: &[Vec<S::Call>]) {
    become_node_if_traced::<S>();
    for (before, batch) in (0..).step_by(BATCH).zip(sequences.chunks(BATCH)) {
        let found = differences::<S>(host, batch);
        let Some(&(first, _)) = found.first() else { continue };

        let number = before + first + 1;
        let mut message = format!("{host:?} differs from Linux, first in sequence {number}\n");
        for (index, difference) in found.into_iter().take(SHOWN_MAX) {
            let (calls, difference) = shrink::<S>(host, batch[index].clone(), difference);
            message.push('\n');
            for (position, call) in calls.iter().enumerate() {
                let mark = if position == difference.position { '>' } else { ' ' };
                _ = writeln!(message, "{mark} {call:?}");
            }
            _ = writeln!(message, "    Linux: {}", difference.expected);
            _ = writeln!(message, "    elara: {}", difference.found);
        }
        panic!("{message}");
    }
}

/// Runs a case on real tokio, in a folder of its own.
pub fn really<T>(case: impl AsyncFnOnce(&Path) -> T) -> T {
    let folder = TempDir::new().unwrap();
    let runtime = tokio::runtime::Builder::new_current_thread().enable_all().build().unwrap();
    runtime.block_on(async { timeout(120 * SECOND, case(folder.path())).await.unwrap() })
}

/// Removes each call without which the sequence still differs, from the last to the first.
fn shrink<S: Suite>(
    host: Host,
    mut calls: Vec<S::Call>,
    mut difference: Difference,
) -> (Vec<S::Call>, Difference) {
    calls.truncate(difference.position + 1);
    for position in (0..calls.len()).rev() {
        let mut fewer = calls.clone();
        fewer.remove(position);
        if let Some((_, still)) = differences::<S>(host, std::slice::from_ref(&fewer)).pop() {
            (calls, difference) = (fewer, still);
        }
    }
    (calls, difference)
}

/// Runs the sequences on Linux and in one simulated run. Returns those that differ, by their index.
/// If the run fails, it blames the last call of the sequence that was in progress.
fn differences<S: Suite>(host: Host, sequences: &[Vec<S::Call>]) -> Vec<(usize, Difference)> {
    let on_linux = |calls: &Vec<_>| really(async |at| S::results(Types::Theirs, at, calls).await);
    let expected: Vec<_> = sequences.iter().map(on_linux).collect();
    let input = serde_json::to_string(&(sequences, &expected)).unwrap();
    let run = run(&cluster::<S>(host, input.leak()), 1);

    // The names are sorted, so the parts of a result follow each other.
    let mut found: Vec<(usize, Difference)> = Vec::new();
    for point in run.coverage.keys().filter_map(|point| point.strip_prefix("differs ")) {
        let fields: Vec<_> = point.strip_suffix('.').unwrap().splitn(4, ' ').collect();
        let [index, position] = [0, 1].map(|field| fields[field].parse::<usize>().unwrap());
        if found.last().is_none_or(|(last, _)| *last != index) {
            let expected = expected[index][position].clone();
            found.push((index, Difference { position, expected, found: String::new() }));
        }
        found.last_mut().unwrap().1.found += fields[3];
    }

    let finished = run.coverage.get(FINISHED).map_or(0, |count| *count as usize);
    if finished < sequences.len() || run.verdict != RunVerdict::Ok {
        let index = finished.min(sequences.len() - 1);
        let position = sequences[index].len().saturating_sub(1);
        let expected = format!("{:?}", expected[index]);
        found.push((index, Difference { position, expected, found: run.to_string() }));
    }
    found
}

/// In the process of a traced node, this never returns. So it makes no call of the judge.
fn become_node_if_traced<S: Suite>() {
    if elara_sdk::is_traced() {
        _ = cluster::<S>(Host::Traced, "");
    }
}

/// A script that runs the sequences of `input`, beside one idle node.
fn cluster<S: Suite>(host: Host, input: &'static str) -> Cluster {
    let is_ours = host == Host::InProcess(Types::Ours);
    let idle = service(async |_| Ok(())).nodes(1).parameter("input", input);
    let cluster = idle.script("script", async move |sim| {
        let types = if is_ours { Types::Ours } else { Types::Theirs };
        let (sequences, expected): (Vec<Vec<S::Call>>, Vec<Vec<String>>) =
            serde_json::from_str(&sim.host().config().text("input"))?;

        for (index, (calls, expected)) in sequences.iter().zip(&expected).enumerate() {
            let folder = index.to_string();
            std::fs::create_dir(&folder)?;
            report(index, expected, &S::results(types, Path::new(&folder), calls).await);
        }
        Ok(())
    });

    let cluster = if host == Host::Traced { cluster.traced() } else { cluster };
    cluster.set("duration=600s")
}

/// In a node, reports the first result of a sequence that differs, and that it has finished.
fn report(index: usize, expected: &[String], found: &[String]) {
    assert_eq!(found.len(), expected.len(), "each call has one result");
    if let Some(position) = expected.iter().zip(found).position(|(one, other)| one != other) {
        let characters: Vec<_> = format!("{} ", found[position]).chars().collect();
        for (number, part) in characters.chunks(PART_CHARACTERS).enumerate() {
            // The full stop keeps spaces at the end of a part.
            let part = String::from_iter(part);
            cover(&format!("differs {index:04} {position} {number:04} {part}."));
        }
    }
    cover(FINISHED);
}
