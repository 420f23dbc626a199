//! Undo is exact: after a crash, the disk equals one on which only the operations that had begun
//! were called.

use std::time::Duration;

use elara_base::node::disk::{DiskDriver, FileId, OpenMode};
use elara_base::node::inodes::{DiskTarget, InodeDriver, SyncScope};
use elara_base::node::unsynced::AttributeKind;
use proptest::prelude::*;

use super::{DiskBench, ext4, lossy, options};
use crate::world::disk::SimulatedDisk;

#[derive(Clone, Debug)]
pub(super) enum Step {
    Open(&'static str),
    Write(usize, u64, usize),
    Append(usize, usize),
    SetLen(usize, u64),
    Sync(usize),
    StartSync(usize),
    StartRangeSync(usize, u64, u64),
    SyncDirectory(&'static str),
    Rename(&'static str, &'static str),
    Remove(&'static str),
    CreateDirectory,
    Link(usize, &'static str),
    Exchange(&'static str, &'static str),
    SetAttributes(&'static str),
    ChangeMode(&'static str),
}

pub(super) fn step() -> impl Strategy<Value = Step> {
    let path = || prop::sample::select(&["a", "b", "d/a", "d/b"][..]);
    let directory = prop::sample::select(&["", "d"][..]);
    let file = || 0..4_usize;
    prop_oneof![
        2 => path().prop_map(Step::Open),
        4 => (file(), 0..5_000_u64, 1..1_500_usize)
            .prop_map(|(slot, at, len)| Step::Write(slot, at, len)),
        4 => (file(), 1..1_500_usize).prop_map(|(slot, len)| Step::Append(slot, len)),
        2 => (file(), 0..6_000_u64).prop_map(|(slot, len)| Step::SetLen(slot, len)),
        3 => file().prop_map(Step::Sync),
        2 => file().prop_map(Step::StartSync),
        1 => (file(), 0..3_000_u64, 1..2_000_u64)
            .prop_map(|(slot, at, len)| Step::StartRangeSync(slot, at, len)),
        1 => directory.prop_map(Step::SyncDirectory),
        2 => (path(), path()).prop_map(|(from, to)| Step::Rename(from, to)),
        1 => path().prop_map(Step::Remove),
        1 => Just(Step::CreateDirectory),
        1 => (file(), path()).prop_map(|(slot, path)| Step::Link(slot, path)),
        1 => (path(), path()).prop_map(|(first, second)| Step::Exchange(first, second)),
        1 => path().prop_map(Step::SetAttributes),
        2 => path().prop_map(Step::ChangeMode),
    ]
}

/// The open file in this slot. Slots wrap around, so that each is valid while a file is open.
fn opened(bench: &DiskBench, slot: usize) -> FileId {
    let count = bench.disk.open.len().max(1);
    bench.disk.open.keys().nth(slot % count).copied().unwrap_or(FileId(u32::MAX))
}

/// Runs a step, which may fail. Its bytes are unique to it.
pub(super) fn apply_step(bench: &mut DiskBench, step: &Step, number: usize) {
    let bytes = |len| vec![number as u8 + 1; len];
    let now = bench.now;
    let file = |slot| opened(bench, slot);
    match *step {
        Step::Open(path) => drop(bench.call(|disk, now| disk.open(now, path, OpenMode::Any))),
        Step::Write(slot, offset, len) => drop(bench.write(file(slot), offset, &bytes(len))),
        Step::Append(slot, len) => drop(bench.append(file(slot), &bytes(len))),
        Step::SetLen(slot, len) => {
            let file = file(slot);
            let _ = bench.call(|disk, now| disk.set_len(now, file, len));
        }
        Step::Sync(slot) => drop(bench.sync(file(slot))),
        Step::StartSync(slot) => drop(bench.disk.start_sync(now, file(slot))),
        Step::StartRangeSync(slot, at, len) => {
            bench.disk.start_range_sync(now, file(slot), SyncScope::data(at..at + len));
        }
        Step::SyncDirectory(path) => drop(bench.call(|disk, now| disk.sync_directory(now, path))),
        Step::Rename(from, to) => drop(bench.call(|disk, now| disk.rename(now, from, to))),
        Step::Remove(path) => drop(bench.call(|disk, now| disk.remove(now, path))),
        Step::CreateDirectory => drop(bench.call(|disk, now| disk.create_directory(now, "d"))),
        Step::Link(slot, path) => {
            let file = file(slot);
            let _ = bench.call(|disk, now| disk.link(now, file, path));
        }
        Step::Exchange(a, b) => drop(bench.call(|disk, now| disk.exchange(now, a, b))),
        Step::ChangeMode(path) => {
            let _ = bench.disk.change_attribute(
                now,
                DiskTarget::Path(path),
                AttributeKind::Mode,
                &bytes(3),
            );
        }
        Step::SetAttributes(path) => {
            let _ = bench.disk.set_attributes(now, DiskTarget::Path(path), &bytes(3));
        }
    }
}

/// The disk's whole state: cache, platter, and their differences.
fn whole_state(disk: &mut SimulatedDisk) -> Vec<String> {
    disk.collect_garbage();
    let mut found = vec![disk.tree.describe(), format!("{:?}", disk.journal)];

    for (inode, content) in disk.tree.files_mut() {
        let unsynced = content.unsynced();
        let sectors: Vec<_> = unsynced
            .sectors
            .entries()
            .iter()
            .map(|entry| (entry.sector, entry.state, unsynced.sectors.bytes_of(entry)))
            .collect();
        let lengths = (unsynced.platter_len, &unsynced.history);
        found.push(format!("{inode:?} {:?} {sectors:?} {lengths:?}", content.bytes()));
    }

    for background in &disk.background_syncs {
        let capture = &background.capture;
        let sectors: Vec<_> = capture
            .sectors
            .entries()
            .iter()
            .map(|entry| (entry.sector, capture.sectors.bytes_of(entry)))
            .collect();
        let rest = (background.ticket, background.ended, capture.platter_len, capture.call);
        found.push(format!("{rest:?} {sectors:?}"));
    }
    found
}

/// A disk with files and a directory, at the start of a new handler.
fn begin(is_ext4: bool) -> DiskBench {
    let mut bench = DiskBench::new(if is_ext4 { ext4() } else { options() });
    bench.call(|disk, now| disk.create_directory(now, "d")).unwrap();
    for path in ["a", "b", "d/a"] {
        let file = bench.open(path);
        bench.append(file, &[200; 1_300]).unwrap();
        bench.sync(file).unwrap();
        bench.append(file, &[201; 400]).unwrap();
    }

    let first = opened(&bench, 0);
    bench.disk.start_sync(bench.now, first);
    bench.disk.begin_handler();
    bench
}

proptest! {
    #![proptest_config(ProptestConfig::with_cases(effort::sample_size(200, 4_000)))]

    #[test]
    fn a_crash_undoes_exactly_the_operations_that_had_not_begun(
        steps in prop::collection::vec(step(), 1..25),
        kept in 0..25_usize,
        is_ext4 in any::<bool>(),
    ) {
        let kept = kept.min(steps.len());
        let mut crashed = begin(is_ext4);
        let mut replayed = begin(is_ext4);
        for (number, step) in steps[..kept].iter().enumerate() {
            apply_step(&mut crashed, step, number);
            apply_step(&mut replayed, step, number);
        }

        // The node computes between the crash and the next operation.
        let at = crashed.now;
        crashed.now = at + Duration::from_millis(1);
        for (number, step) in steps.iter().enumerate().skip(kept) {
            apply_step(&mut crashed, step, number);
        }

        crashed.disk.crash(at);
        replayed.disk.crash(at);
        prop_assert_eq!(whole_state(&mut crashed.disk), whole_state(&mut replayed.disk));
    }

    #[test]
    fn a_second_power_failure_loses_nothing(
        steps in prop::collection::vec(step(), 1..25),
        at in 0..400_u64,
    ) {
        let is_ext4 = false;
        let mut bench = begin(is_ext4);
        bench.disk.options = lossy();
        for (number, step) in steps.iter().enumerate() {
            apply_step(&mut bench, step, number);
        }

        bench.disk.power_failure(super::millis(at));
        let before = whole_state(&mut bench.disk);

        // A second power failure loses nothing more.
        let loss = bench.disk.power_failure(super::millis(at + 1));
        prop_assert_eq!(loss, crate::world::disk::PowerLoss::default());
        prop_assert_eq!(whole_state(&mut bench.disk), before);
    }
}
