//! The rules of ext4: the order of the journal, its commits, and the write-back of old data.

use std::time::Duration;

use elara_base::node::disk::DiskDriver;
use elara_base::node::inodes::{InodeDriver, SyncScope};
use elara_base::primitives::random::Probability;
use elara_base::primitives::time::Instant;

use super::{DiskBench, ext4, millis};
use crate::world::fault::DiskFault;

const NOTHING: [&str; 0] = [];

#[test]
fn losing_a_change_also_loses_the_later_ones() {
    let mut bench = DiskBench::new(ext4());
    let log = bench.durable("log", b"durable");
    bench.open("a");
    bench.open("b");
    bench.set_len(log, 2);

    assert_eq!(bench.lose(&["create b"]), ["create b", "resize log"]);
    assert_eq!(bench.names(), ["a", "log"]);
    assert_eq!(bench.content("log"), b"durable");
}

#[test]
fn losing_a_change_also_loses_later_appends() {
    let mut bench = DiskBench::new(ext4());
    let log = bench.durable("log", b"durable");
    bench.append(log, b" before").unwrap();
    bench.open("a");
    bench.append(log, b" after").unwrap();

    assert_eq!(bench.lose(&["create a"]), ["create a", "tail:14 log"]);
    assert_eq!(bench.content("log"), b"durable before");
}

#[test]
fn the_sync_of_any_directory_commits_all_changes_but_no_data() {
    let mut bench = DiskBench::new(ext4());
    let log = bench.durable("log", b"durable");
    bench.call(|disk, now| disk.create_directory(now, "d")).unwrap();
    bench.set_len(log, 0);
    bench.append(log, b"new").unwrap();

    bench.sync_directory("d");
    assert_eq!(bench.at_risk(), ["writes log"]);
    bench.lose(&["writes log"]);
    assert_eq!(bench.content("log"), b"");
}

#[test]
fn the_sync_of_a_file_commits_only_if_its_inode_needs_it() {
    for (offset, commits) in [(0, false), (10_000, true), (20_000, true)] {
        let mut bench = DiskBench::new(ext4());
        let log = bench.durable("log", b"head");
        bench.set_len(log, 20_000);
        bench.sync(log).unwrap();

        bench.open("other");
        bench.sync(log).unwrap();
        assert_eq!(bench.at_risk(), ["create other"], "the file was clean");

        bench.write(log, offset, b"x").unwrap();
        bench.sync(log).unwrap();
        assert_eq!(bench.at_risk().is_empty(), commits, "a write at {offset}");
    }
}

#[test]
fn a_sync_of_the_data_does_not_commit_the_rename_of_the_file() {
    let mut bench = DiskBench::new(ext4());
    let file = bench.durable("a", b"data");
    bench.rename("a", "b");

    (_, bench.now) = bench.disk.start_range_sync(bench.now, file, SyncScope::data(0..u64::MAX));
    assert_eq!(bench.at_risk(), ["rename a"]);

    bench.sync(file).unwrap();
    assert_eq!(bench.at_risk(), NOTHING);
}

#[test]
fn a_background_sync_commits_at_its_end_the_changes_before_its_start() {
    let mut bench = DiskBench::new(ext4());
    let file = bench.open("a");
    let (_, end) = bench.disk.start_sync(bench.now, file);
    bench.open("b");
    assert_eq!(bench.at_risk(), ["create a", "create b"]);

    bench.now = end;
    assert_eq!(bench.at_risk(), ["create b"]);
}

#[test]
fn a_commit_that_power_interrupts_has_not_happened() {
    let mut bench = DiskBench::new(ext4());
    bench.open("a");
    bench.sync_directory("");
    bench.now = millis(5);
    assert_eq!(bench.lose(&["create a"]), ["create a"]);
    assert_eq!(bench.names(), NOTHING);
}

#[test]
fn failed_and_lying_syncs_commit_nothing() {
    let always = Some(Probability::ALWAYS);
    for (sync_failure, lying_sync) in [(always, None), (None, always)] {
        let mut bench = DiskBench::new(ext4());
        bench.disk.begin_fault(
            0,
            0,
            DiskFault { sync_failure, lying_sync, ..DiskFault::default() },
            Instant::MAX,
        );
        bench.disk.begin_handler();

        let file = bench.open("a");
        assert_eq!(bench.sync(file).is_ok(), lying_sync.is_some());
        let loss = bench.disk.power_failure_with(bench.now, &["create a".parse().unwrap()]);
        assert_eq!((loss.losses.len(), loss.was_reported_durable), (1, lying_sync.is_some()));
    }
}

#[test]
fn changes_are_durable_after_five_seconds_and_data_after_thirty() {
    let mut bench = DiskBench::new(ext4());
    let file = bench.open("a");
    bench.append(file, b"old").unwrap();

    bench.now = millis(4_999);
    assert_eq!(bench.at_risk(), ["create a", "writes a"]);
    bench.now = millis(5_000);
    assert_eq!(bench.at_risk(), ["writes a"]);

    bench.now = millis(30_001);
    bench.append(file, b" new").unwrap();
    bench.lose(&["writes a"]);
    assert_eq!(bench.content("a"), b"old");
}

#[test]
fn data_behind_a_lost_truncation_are_lost() {
    let mut bench = DiskBench::new(ext4());
    let file = bench.durable("a", b"the old content");
    bench.set_len(file, 0);
    bench.append(file, b"new").unwrap();

    assert_eq!(bench.lose(&["resize a"]), ["resize a", "writes a"]);
    assert_eq!(bench.content("a"), b"the old content");
}

#[test]
fn old_changes_do_not_pile_up() {
    let mut bench = DiskBench::new(ext4());
    for _ in 0..1_000 {
        let file = bench.open("a");
        bench.disk.close(file);
        bench.rename("a", "b");
        bench.now = bench.now + Duration::from_secs(1);
        bench.disk.begin_handler();
    }

    assert!(bench.disk.tree.pending().len() <= 12);
    assert!(bench.disk.tree.files().count() <= 12);
}
