//! Background syncs.

use std::time::Duration;

use elara_base::node::context::Disk;
use elara_base::node::disk::{DiskDriver, DiskError, DiskTicket, FileId};
use elara_base::node::effects::{Effect, Effects};
use elara_base::node::inodes::SyncScope;
use elara_base::primitives::random::Probability;
use elara_base::primitives::time::Instant;

use super::{DiskBench, lossless, lossy, millis};
use crate::world::fault::DiskFault;

impl DiskBench {
    fn start_sync(&mut self, file: FileId) -> (DiskTicket, Instant) {
        self.disk.start_sync(self.now, file)
    }
}

#[test]
fn a_background_sync_covers_only_earlier_writes() {
    let mut bench = DiskBench::new(lossy());
    let file = bench.durable("log", b"");
    bench.append(file, b"before").unwrap();

    let (ticket, end) = bench.start_sync(file);
    assert_eq!(end, millis(11), "1 ms for the append, 10 ms for the sync");
    bench.append(file, b" after").unwrap();
    assert_eq!(bench.now, millis(2), "the node does not wait");

    bench.disk.begin_handler();
    assert_eq!(bench.disk.take_sync_result(ticket), Ok(()));
    assert_eq!(bench.read(file).unwrap(), b"before after");

    bench.disk.power_failure(millis(20));
    assert_eq!(bench.content("log"), b"before");
}

#[test]
fn the_sync_of_a_closed_file_fails_also_for_a_node_that_waits_for_it() {
    let mut bench = DiskBench::new(lossy());
    let file = bench.durable("log", b"");
    bench.append(file, b"unsynced").unwrap();
    bench.disk.close(file);

    let (ticket, _) = bench.start_sync(file);
    assert_eq!(bench.disk.finish_sync(bench.now, ticket).result, Err(DiskError::NotFound));
    assert_eq!(bench.disk.take_sync_result(ticket), Err(DiskError::NotFound));
}

#[test]
fn an_overwrite_during_a_sync_is_not_durable() {
    let mut bench = DiskBench::new(lossy());
    let file = bench.durable("data", &[1; 1_500]);
    bench.write(file, 0, &[2; 600]).unwrap();

    let (ticket, _) = bench.start_sync(file);
    bench.write(file, 300, &[3; 1_200]).unwrap();
    bench.disk.begin_handler();
    bench.disk.take_sync_result(ticket).unwrap();

    bench.disk.power_failure(millis(20));
    assert_eq!(bench.content("data"), [vec![2; 600], vec![1; 900]].concat());
}

#[test]
fn a_background_sync_covers_only_earlier_truncations() {
    let mut bench = DiskBench::new(lossy());
    let file = bench.durable("log", &[1; 2_000]);
    bench.set_len(file, 1_000);

    let (ticket, _) = bench.start_sync(file);
    bench.set_len(file, 10);
    bench.disk.begin_handler();
    bench.disk.take_sync_result(ticket).unwrap();

    bench.disk.power_failure(millis(20));
    assert_eq!(bench.content("log"), [1; 1_000]);
}

#[test]
fn a_background_sync_has_no_effect_before_its_end() {
    for (at, content) in [(10, &b""[..]), (11, b"synced")] {
        let mut bench = DiskBench::new(lossy());
        let file = bench.durable("log", b"");
        bench.append(file, b"synced").unwrap();
        bench.start_sync(file);

        bench.disk.power_failure(millis(at));
        assert_eq!(bench.content("log"), content, "{at} ms");
    }
}

#[test]
fn a_background_sync_survives_a_crash_if_it_had_begun() {
    for (crash_at, content) in [(1, &b"synced"[..]), (0, b"")] {
        let mut bench = DiskBench::new(lossy());
        let file = bench.durable("log", b"");
        bench.append(file, b"synced").unwrap();
        let (ticket, end) = bench.start_sync(file);

        bench.disk.crash(millis(crash_at));
        bench.disk.power_failure(end);
        assert_eq!(bench.content("log"), content, "{crash_at} ms");
        assert_eq!(bench.disk.take_sync_result(ticket), Err(DiskError::Sync), "no process waits");
    }
}

#[test]
fn undoing_a_handler_keeps_earlier_completions() {
    // The sync ends at 11 ms. The handler overwrites the sector at 12 ms, ahead of the event loop,
    // and crashes at 11.5 ms.
    let mut bench = DiskBench::new(lossy());
    let file = bench.durable("log", b"");
    bench.append(file, b"synced").unwrap();
    let (ticket, end) = bench.start_sync(file);

    bench.disk.begin_handler();
    bench.now = millis(12);
    bench.write(file, 0, b"SYN").unwrap();
    assert_eq!(bench.disk.take_sync_result(ticket), Ok(()));

    let at = end + Duration::from_micros(500);
    bench.disk.crash(at);
    assert_eq!(bench.content("log"), b"synced");

    bench.disk.power_failure(millis(100));
    assert_eq!(bench.content("log"), b"synced");
}

#[test]
fn the_device_runs_one_sync_at_a_time() {
    let mut bench = DiskBench::new(lossy());
    let one = bench.durable("one", b"");
    let two = bench.durable("two", b"");

    let (_, first_end) = bench.start_sync(one);
    assert_eq!(first_end, millis(10));
    let (_, second_end) = bench.start_sync(two);
    assert_eq!(second_end, millis(20));

    bench.append(two, b"x").unwrap();
    bench.sync(two).unwrap();
    assert_eq!(bench.now, millis(30), "a sync in line waits its turn");
}

#[test]
fn restored_content_is_dirty_until_the_platter_has_it() {
    // The content is A, then B, then A again. Background syncs write the first A and the B.
    let mut bench = DiskBench::new(lossy());
    let file = bench.durable("data", b"");

    bench.append(file, b"A").unwrap();
    bench.start_sync(file);
    bench.write(file, 0, b"B").unwrap();
    let (_, end) = bench.start_sync(file);
    bench.write(file, 0, b"A").unwrap();

    bench.disk.begin_handler();
    bench.disk.power_failure(end);
    assert_eq!(bench.content("data"), b"B");
}

#[test]
fn restored_content_is_dirty_while_a_sync_writes_other_content() {
    // The content is A, then B, then A again, with a background sync of each. The third starts when
    // the first has ended. The platter has A then, but the second sync will still write B.
    let mut bench = DiskBench::new(lossy());
    let file = bench.durable("data", b"");

    bench.append(file, b"A").unwrap();
    let (_, first) = bench.start_sync(file);
    bench.write(file, 0, b"B").unwrap();
    bench.start_sync(file);
    bench.write(file, 0, b"A").unwrap();

    bench.now = first;
    let (_, third) = bench.start_sync(file);
    bench.disk.power_failure(third);
    assert_eq!(bench.content("data"), b"A");
}

#[test]
fn restored_content_is_dirty_until_the_truncation_is_durable() {
    // The first sync writes the cache's content; the truncation would then remove it from the
    // platter.
    for truncation_is_captured in [false, true] {
        let mut bench = DiskBench::new(lossy());
        let file = bench.durable("data", b"");

        bench.append(file, &[7; 2_048]).unwrap();
        let (_, first) = bench.start_sync(file);
        bench.set_len(file, 0);
        if truncation_is_captured {
            bench.start_sync(file);
        }
        bench.append(file, &[7; 2_048]).unwrap();

        bench.now = first;
        bench.sync(file).unwrap();
        bench.disk.power_failure(bench.now);
        assert_eq!(bench.content("data"), [7; 2_048], "captured: {truncation_is_captured}");
    }
}

#[test]
fn content_restored_after_a_truncation_may_survive() {
    let mut bench = DiskBench::new(lossless());
    let file = bench.durable("data", b"");

    bench.append(file, &[7; 2_048]).unwrap();
    let (_, end) = bench.start_sync(file);
    bench.set_len(file, 0);
    bench.append(file, &[7; 2_048]).unwrap();

    bench.disk.power_failure(end);
    assert_eq!(bench.content("data"), [7; 2_048]);
}

#[test]
fn a_failed_background_sync_keeps_later_writes() {
    let mut bench = DiskBench::new(lossy());
    let file = bench.durable("log", &[1; 1_024]);
    let failing = DiskFault { sync_failure: Some(Probability::ALWAYS), ..DiskFault::default() };
    bench.disk.begin_fault(1, 0, failing, Instant::MAX);
    bench.disk.begin_handler();

    bench.write(file, 0, &[2; 1_024]).unwrap();
    let (ticket, _) = bench.start_sync(file);
    bench.write(file, 512, &[3; 512]).unwrap();

    bench.disk.end_fault(1);
    bench.disk.begin_handler();
    assert_eq!(bench.disk.take_sync_result(ticket), Err(DiskError::Sync));

    bench.now = millis(20);
    bench.sync(file).unwrap();
    bench.disk.power_failure(bench.now);
    assert_eq!(bench.content("log"), [[1; 512], [3; 512]].concat());
}

#[test]
fn finish_sync_reports_the_error_that_a_later_sync_hides() {
    for fails in [false, true] {
        let mut bench = DiskBench::new(lossy());
        let file = bench.durable("log", b"");
        let sync_failure = fails.then_some(Probability::ALWAYS);
        bench.disk.begin_fault(
            1,
            0,
            DiskFault { sync_failure, ..DiskFault::default() },
            Instant::MAX,
        );
        bench.disk.begin_handler();

        bench.append(file, b"synced").unwrap();
        let (ticket, end) = bench.start_sync(file);
        bench.disk.end_fault(1);
        bench.disk.begin_handler();

        let waited = bench.disk.finish_sync(bench.now, ticket);
        let result = if fails { Err(DiskError::Sync) } else { Ok(()) };
        assert_eq!((waited.result, waited.took), (result, end.since(bench.now)));

        bench.now = end;
        assert_eq!(bench.sync(file), Ok(()), "no dirty page is left");
        assert_eq!(bench.disk.finish_sync(bench.now, ticket).result, result, "it has ended");
        assert_eq!(bench.disk.take_sync_result(ticket), result);
        let waited = bench.disk.finish_sync(bench.now, ticket);
        assert_eq!(waited.result, result, "a busy node asks before `on_disk`");
    }
}

#[test]
fn a_pause_postpones_a_background_sync_that_had_not_begun() {
    let mut bench = DiskBench::new(lossy());
    let file = bench.durable("log", b"");
    bench.append(file, b"synced").unwrap();
    bench.start_sync(file);

    bench.disk.postpone(millis(0), Duration::from_millis(5));
    bench.disk.power_failure(millis(15));
    assert!(bench.content("log").is_empty(), "it ends at 16 ms");
}

#[test]
fn background_syncs_and_whole_reads_are_traced_with_their_caller() {
    let mut bench = DiskBench::new(lossy());
    let file = bench.durable("log", b"data");
    let mut effects = Effects { tracing: true, ..Effects::default() };

    let mut disk = Disk::new(&mut bench.disk, &mut effects);
    disk.read_all("log").unwrap();
    disk.start_sync(file);
    disk.start_range_sync(file, SyncScope::ALL);

    assert_eq!(effects.list.len(), 5);
    for (_, effect) in &effects.list {
        let (Effect::Disk { file, .. } | Effect::Background(_, _, file)) = effect else {
            panic!("{effect:?}");
        };
        assert_eq!(file.get().unwrap().caller.unwrap().file(), file!(), "{effect:?}");
    }
}
