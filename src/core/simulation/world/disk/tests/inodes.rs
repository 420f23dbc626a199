//! Hard links, exchanges and attributes, with crashes and power failures.

use elara_base::node::disk::{DiskDriver, DiskError, FileId};
use elara_base::node::inodes::{DiskMetadata, DiskTarget, InodeDriver};
use elara_base::primitives::random::Probability;
use elara_base::primitives::time::Instant;

use super::{DiskBench, lossless, lossy, millis, options};
use crate::world::fault::DiskFault;

impl DiskBench {
    fn link(&mut self, file: FileId, path: &str) -> Result<(), DiskError> {
        self.call(|disk, now| disk.link(now, file, path))
    }

    fn exchange(&mut self, first: &str, second: &str) -> Result<(), DiskError> {
        self.call(|disk, now| disk.exchange(now, first, second))
    }

    pub(super) fn set_attributes(&mut self, path: &str, attributes: &[u8]) {
        self.disk.set_attributes(self.now, DiskTarget::Path(path), attributes).unwrap();
    }

    pub(super) fn metadata(&self, path: &str) -> DiskMetadata {
        self.disk.metadata(DiskTarget::Path(path)).unwrap()
    }
}

#[test]
fn two_names_share_their_content_attributes_and_space() {
    let mut bench = DiskBench::new(options());
    let file = bench.durable("a", b"one");
    bench.link(file, "b").unwrap();
    bench.append(file, b" two").unwrap();
    bench.set_attributes("b", b"mode");

    assert_eq!(bench.content("b"), b"one two");
    assert_eq!(bench.metadata("a"), bench.metadata("b"));
    assert_eq!(bench.disk.space().used, 7);
    assert_eq!(bench.link(file, "b"), Err(DiskError::Exists));

    // As in POSIX, a rename between two names of one file does nothing.
    bench.call(|disk, now| disk.rename(now, "a", "b")).unwrap();
    assert_eq!(bench.names(), ["a", "b"]);
}

#[test]
fn a_link_is_durable_only_after_a_sync_of_its_directory() {
    for (is_synced, expected) in [(false, &["a"][..]), (true, &["a", "b"])] {
        let mut bench = DiskBench::new(lossy());
        let file = bench.durable("a", b"one");
        bench.link(file, "b").unwrap();
        if is_synced {
            bench.call(|disk, now| disk.sync_directory(now, "")).unwrap();
        }

        bench.disk.power_failure(bench.now);
        assert_eq!(bench.names(), expected);
    }
}

#[test]
fn a_file_without_a_name_can_get_one_again() {
    let mut bench = DiskBench::new(lossless());
    let file = bench.durable("a", b"one");
    bench.call(|disk, now| disk.remove(now, "a")).unwrap();
    bench.call(|disk, now| disk.sync_directory(now, "")).unwrap();
    bench.disk.begin_handler();

    bench.link(file, "b").unwrap();
    bench.disk.power_failure(bench.now);
    assert_eq!(bench.content("b"), b"one");
}

#[test]
fn a_power_failure_during_renames_keeps_the_number_of_names() {
    for seed in 0..50 {
        let mut bench = DiskBench::seeded(options(), seed);
        let file = bench.durable("a", b"one");
        bench.link(file, "b").unwrap();
        bench.call(|disk, now| disk.sync_directory(now, "")).unwrap();

        for (from, to) in [("a", "c"), ("b", "d"), ("c", "e"), ("d", "f")] {
            bench.call(|disk, now| disk.rename(now, from, to)).unwrap();
        }

        bench.disk.power_failure(bench.now);
        assert_eq!(bench.names().len(), 2, "seed {seed}");
    }
}

#[test]
fn an_exchange_survives_as_a_whole_or_not_at_all() {
    for (options, expected) in [(lossy(), [b"1", b"2"]), (lossless(), [b"2", b"1"])] {
        let mut bench = DiskBench::new(options);
        bench.durable("a", b"1");
        bench.durable("b", b"2");

        bench.exchange("a", "b").unwrap();
        assert_eq!(bench.content("a"), b"2");
        bench.disk.power_failure(bench.now);
        assert_eq!([bench.content("a"), bench.content("b")], expected);
    }
}

#[test]
fn an_exchange_needs_two_names_that_do_not_contain_each_other() {
    let mut bench = DiskBench::new(options());
    bench.call(|disk, now| disk.create_directory(now, "d")).unwrap();
    bench.open("d/a");
    bench.open("b");

    assert_eq!(bench.exchange("b", "c"), Err(DiskError::NotFound));
    assert_eq!(bench.exchange("d/a", "d"), Err(DiskError::WrongKind));
    bench.exchange("b", "d").unwrap();
    assert_eq!(bench.disk.names("b").unwrap(), ["a"]);
}

#[test]
fn kernel_attributes_are_durable_at_once_unless_power_fails_before_they_are_set() {
    let mut bench = DiskBench::new(lossy());
    let file = bench.durable("a", b"");
    bench.set_attributes("a", b"early");
    bench.set_attributes("", b"root");
    bench.sync(file).unwrap();
    bench.set_attributes("a", b"late");

    bench.disk.power_failure(millis(5));
    assert_eq!(bench.metadata("a").attributes, b"early");
    assert_eq!(bench.metadata("").attributes, b"root");
}

#[test]
fn a_crash_during_a_creation_keeps_the_new_attributes() {
    let mut bench = DiskBench::new(options());
    bench.open("a");
    bench.set_attributes("a", b"symbolic link");
    bench.disk.crash(Instant::from_nanos(1));
    assert_eq!(bench.metadata("a").attributes, b"symbolic link");
}

#[test]
fn a_reused_inode_has_no_attributes() {
    let mut bench = DiskBench::new(lossy());
    bench.open("a");
    bench.set_attributes("a", b"old");
    let inode = bench.metadata("a").inode;

    bench.disk.power_failure(bench.now);
    bench.open("b");
    assert_eq!(bench.metadata("b").inode, inode);
    assert_eq!(bench.metadata("b").attributes, b"");
}

#[test]
fn metadata_calls_use_no_random_numbers_and_ignore_faults() {
    let mut bench = DiskBench::new(options());
    bench.durable("a", b"one");
    let always = Some(Probability::ALWAYS);
    let fault = DiskFault { read_error: always, write_error: always, ..DiskFault::default() };
    bench.disk.begin_fault(0, 0, fault, Instant::MAX);
    bench.disk.begin_handler();

    let counts = (bench.disk.operations, bench.disk.undo_log.calls);
    bench.set_attributes("a", b"mode");
    assert_eq!(bench.metadata("a").len, 3);
    assert_eq!(bench.disk.names("").unwrap(), ["a"]);
    assert_eq!((bench.disk.operations, bench.disk.undo_log.calls), counts);
}

#[test]
fn power_failures_and_wipes_are_counted_and_crashes_are_not() {
    let mut disk = DiskBench::new(options()).disk;
    disk.crash(millis(1));
    assert_eq!(disk.power_failures(), 0);
    disk.power_failure(millis(2));
    disk.wipe();
    assert_eq!(disk.power_failures(), 2);
}
