//! Changes of attributes that a power failure can lose, and the times that make a sync commit.

use std::time::Duration;

use elara_base::node::disk::{DiskDriver, FileId};
use elara_base::node::inodes::{DiskTarget, InodeDriver, SyncScope};
use elara_base::node::unsynced::{AttributeKind, SyncTarget};
use elara_base::primitives::random::Probability;
use elara_base::primitives::time::Instant;

use super::{DiskBench, ext4, lossy, millis, options};
use crate::world::fault::DiskFault;

impl DiskBench {
    fn chmod(&mut self, path: &str, mode: &[u8]) {
        self.disk
            .change_attribute(self.now, DiskTarget::Path(path), AttributeKind::Mode, mode)
            .unwrap();
    }

    fn sync_scope(&mut self, file: FileId, scope: SyncScope) {
        (_, self.now) = self.disk.start_range_sync(self.now, file, scope);
    }

    /// As a kernel does it.
    fn overwrite(&mut self, file: FileId) {
        self.write(file, 0, b"new").unwrap();
        self.disk.set_attributes(self.now, DiskTarget::Open(file), b"time").unwrap();
    }
}

#[test]
fn a_mode_is_durable_after_a_sync_of_its_inode_or_a_commit() {
    type Act = fn(&mut DiskBench, FileId);
    const BOTH: &str = "mode ., mode a";
    let rows: [(Act, &str, &str); 8] = [
        (|bench, file| bench.sync(file).unwrap(), "", "mode ."),
        (|bench, file| bench.sync_scope(file, SyncScope::ALL), "", "mode ."),
        (|bench, file| bench.sync_scope(file, SyncScope::data(0..u64::MAX)), BOTH, BOTH),
        (|bench, _| bench.sync_directory(""), "", "mode a"),
        (|bench, _| bench.disk.sync_at_once(&SyncTarget::File(1)), "", "mode ."),
        (|bench, _| bench.disk.sync_at_once(&SyncTarget::Directory(String::new())), "", "mode a"),
        (|bench, _| bench.disk.sync_all_at_once(), "", ""),
        (|bench, _| bench.now = millis(5_000), "", BOTH),
    ];

    for (row, (act, on_ext4, on_posix)) in rows.into_iter().enumerate() {
        for (options, at_risk) in [(ext4(), on_ext4), (options(), on_posix)] {
            let mut bench = DiskBench::new(options);
            let file = bench.durable("a", b"old");
            bench.chmod("", b"new");
            bench.chmod("a", b"new");
            assert!(!bench.disk.is_clean(file) && bench.disk.may_lose(bench.now.into()));

            act(&mut bench, file);
            assert_eq!(bench.at_risk().join(", "), at_risk, "row {row}");
        }
    }
}

#[test]
fn losing_a_chmod_also_loses_the_later_ones_of_its_inode() {
    let mut bench = DiskBench::new(options());
    bench.durable("a", b"");
    for (path, mode) in [("a", b"1"), ("a", b"2"), ("a", b"3"), ("", b"4")] {
        bench.chmod(path, mode);
    }
    bench.rename("a", "b");

    assert_eq!(bench.lose(&["mode~1 b"]), ["mode~1 b", "mode b"]);
    assert_eq!(["b", ""].map(|path| bench.metadata(path).attributes), [b"1", b"4"]);
}

#[test]
fn a_sync_that_fails_lies_or_is_interrupted_saves_no_mode() {
    let always = Some(Probability::ALWAYS);
    for (sync_failure, lying_sync, at) in [(always, None, 20), (None, always, 20), (None, None, 5)]
    {
        let mut bench = DiskBench::new(lossy());
        let file = bench.durable("a", b"");
        let fault = DiskFault { sync_failure, lying_sync, ..DiskFault::default() };
        bench.disk.begin_fault(0, 0, fault, Instant::MAX);
        bench.disk.begin_handler();
        bench.chmod("a", b"new");
        _ = bench.sync(file);

        assert_eq!(bench.disk.power_failure(millis(at)).was_reported_durable, lying_sync.is_some());
        assert_eq!(bench.metadata("a").attributes, b"");
    }
}

#[test]
fn an_overwrite_makes_a_full_sync_commit_once_the_clock_has_ticked() {
    for (pause, has_inode, commits) in [(10, true, true), (0, true, false), (10, false, false)] {
        let mut bench = DiskBench::new(ext4());
        let file = bench.durable("a", b"old");
        bench.overwrite(file);
        bench.now = bench.now + Duration::from_millis(pause);
        // This changes the inode, but not the time of modification.
        bench.rename("a", "b");
        bench.set_attributes("b", b"time");
        bench.open("other");
        bench.overwrite(file);
        bench.sync_scope(file, SyncScope { has_inode, ..SyncScope::ALL });

        assert_eq!(bench.at_risk().is_empty(), commits, "{pause} ms, {has_inode}");
    }
}
