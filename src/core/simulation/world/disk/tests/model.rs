//! Compares the disk with a model that stores a copy of the file after each call, and one for each
//! sync.
//!
//! If no unsynced sector survives a power failure, the file is as at the last completed sync. If
//! all survive, it is as the node last saw it.

use std::time::Duration;

use elara_base::node::disk::{DiskDriver, FileId};
use elara_base::primitives::time::Instant;
use proptest::prelude::*;

use super::{DiskBench, lossless, lossy};

#[derive(Clone, Debug)]
enum Step {
    Write(u64, usize),
    Append(usize),
    SetLen(u64),
    Sync,
    StartSync,
    NextHandler,
}

/// Some lengths are frequent, so that they repeat.
fn len(bound: u64) -> impl Strategy<Value = u64> {
    prop_oneof![0..bound, prop::sample::select(&[0, 512, 600, 1_024, 2_048, 4_096][..])]
}

fn step() -> impl Strategy<Value = Step> {
    prop_oneof![
        4 => (len(5_000), 1..1_200_usize).prop_map(|(at, len)| Step::Write(at, len)),
        4 => (1..1_200_usize).prop_map(Step::Append),
        3 => len(6_000).prop_map(Step::SetLen),
        2 => Just(Step::Sync),
        3 => Just(Step::StartSync),
        2 => Just(Step::NextHandler),
    ]
}

/// The model of one file.
#[derive(Default)]
struct Model {
    /// The content that the node sees after each operation, with the operation's end, in order.
    seen: Vec<(Instant, Vec<u8>)>,
    /// The content that each sync makes durable, with the sync's end, in order.
    synced: Vec<(Instant, Vec<u8>)>,
}

impl Model {
    fn now(&self) -> Vec<u8> {
        self.seen.last().map_or_else(Vec::new, |(_, content)| content.clone())
    }

    fn at(copies: &[(Instant, Vec<u8>)], at: Instant) -> Vec<u8> {
        let last = copies.iter().rfind(|&&(end, _)| end <= at);
        last.map_or_else(Vec::new, |(_, content)| content.clone())
    }
}

fn apply_step(
    bench: &mut DiskBench,
    model: &mut Model,
    file: FileId,
    (number, step): (usize, &Step),
) {
    let mut content = model.now();
    let bytes = |len| vec![number as u8 + 1; len];

    match *step {
        Step::Write(offset, len) => {
            bench.write(file, offset, &bytes(len)).unwrap();
            let end = offset as usize + len;
            content.resize(content.len().max(end), 0);
            content[offset as usize..end].copy_from_slice(&bytes(len));
        }
        Step::Append(len) => {
            bench.append(file, &bytes(len)).unwrap();
            content.extend(bytes(len));
        }
        Step::SetLen(len) => {
            bench.set_len(file, len);
            content.resize(len as usize, 0);
        }
        Step::Sync => {
            bench.sync(file).unwrap();
            model.synced.push((bench.now, content.clone()));
        }
        Step::StartSync => {
            let (_, end) = bench.disk.start_sync(bench.now, file);
            model.synced.push((end, content.clone()));
        }
        Step::NextHandler => bench.disk.begin_handler(),
    }

    let (_, file_content) = bench.disk.tree.files_mut().next().unwrap();
    assert_eq!(file_content.bytes().to_vec(), content);
    model.seen.push((bench.now, content));
}

/// Runs all steps. Power fails when one of the operations ends, or `later` milliseconds after it.
fn run(bench: &mut DiskBench, steps: &[Step], (kept, later): (usize, u64)) -> (Model, Instant) {
    let mut model = Model::default();
    let file = bench.durable("data", b"");
    let mut at = bench.now;
    let mut settled = bench.now;

    for (number, step) in steps.iter().enumerate() {
        apply_step(bench, &mut model, file, (number, step));
        if number <= kept {
            at = bench.now;
        }
        if matches!(step, Step::NextHandler) {
            settled = bench.now;
        }
        // The node computes for a while, so that no operation starts when another ends.
        bench.now = bench.now + Duration::from_millis(1);
    }

    // Power cannot fail in a handler that has ended.
    let at = Instant::from_nanos(at.as_nanos() + later * 1_000_000).max(settled);
    (model, at)
}

proptest! {
    #![proptest_config(ProptestConfig::with_cases(effort::sample_size(250, 10_000)))]

    #[test]
    fn a_lossy_power_failure_leaves_the_last_completed_sync(
        steps in prop::collection::vec(step(), 1..30),
        when in (0..30_usize, 0..40_u64),
    ) {
        let mut bench = DiskBench::new(lossy());
        let (model, at) = run(&mut bench, &steps, when);
        bench.disk.power_failure(at);
        prop_assert_eq!(bench.content("data"), Model::at(&model.synced, at));
    }

    #[test]
    fn a_lossless_power_failure_leaves_the_last_completed_operation(
        steps in prop::collection::vec(step(), 1..30),
        kept in 0..30_usize,
    ) {
        let mut bench = DiskBench::new(lossless());
        let (model, at) = run(&mut bench, &steps, (kept, 0));
        bench.disk.power_failure(at);
        prop_assert_eq!(bench.content("data"), Model::at(&model.seen, at));
    }
}

#[test]
fn the_last_of_three_overlapping_syncs_wins() {
    let steps = [
        Step::SetLen(2_048),
        Step::StartSync,
        Step::Write(506, 519),
        Step::StartSync,
        Step::SetLen(0),
        Step::Write(512, 1),
        Step::Write(512, 1),
        Step::StartSync,
    ];

    let mut bench = DiskBench::new(lossy());
    let (model, at) = run(&mut bench, &steps, (4, 25));
    bench.disk.power_failure(at);
    assert_eq!(bench.content("data"), Model::at(&model.synced, at));
}
