//! Syncs of a range, syncs that an explanation adds, and the description of calls.

use elara_base::node::disk::DiskDriver;
use elara_base::node::inodes::{InodeDriver, SyncScope};
use elara_base::node::unsynced::{AddedSync, CallEffect, ChangeKind, SyncTarget};

use super::{DiskBench, ext4, lossy, millis};
use crate::world::disk::Interruption;

#[test]
fn the_sync_of_a_range_leaves_other_writes_unsynced() {
    let mut bench = DiskBench::new(lossy());
    let file = bench.durable("a", b"");
    bench.append(file, &[1; 1_536]).unwrap();

    (_, bench.now) = bench.disk.start_range_sync(bench.now, file, SyncScope::data(600..601));
    bench.disk.power_failure(bench.now);
    assert_eq!(bench.content("a"), [[0; 512], [1; 512]].concat());
}

#[test]
fn overlapping_syncs_of_two_ranges_keep_the_greater_length() {
    let mut bench = DiskBench::new(lossy());
    let file = bench.durable("a", b"");
    bench.append(file, &[1; 1_024]).unwrap();

    bench.disk.start_range_sync(bench.now, file, SyncScope::data(512..1_024));
    (_, bench.now) = bench.disk.start_range_sync(bench.now, file, SyncScope::data(0..512));
    assert!(bench.at_risk().is_empty());

    bench.disk.power_failure(bench.now);
    assert_eq!(bench.content("a"), [1; 1_024]);
}

#[test]
fn a_sync_at_once_overtakes_a_background_sync() {
    let mut bench = DiskBench::new(lossy());
    let file = bench.durable("a", b"");
    bench.append(file, b"older").unwrap();
    let (_, end) = bench.disk.start_sync(bench.now, file);
    bench.write(file, 0, b"the newest").unwrap();

    let effect = bench.disk.last_effect();
    bench.disk.sync_at_once(&SyncTarget::File(effect.inode.unwrap()));
    assert_eq!(bench.disk.last_effect(), effect, "it is not a call");

    bench.disk.power_failure(end);
    assert_eq!(bench.content("a"), b"the newest");
}

#[test]
fn an_added_sync_happens_only_if_the_call_before_it_has_completed() {
    for options in [lossy(), ext4()] {
        for (completed_calls, at_risk) in [(1, &["create a"][..]), (2, &[]), (3, &["create c"])] {
            let mut bench = DiskBench::new(options);
            bench.disk.add_sync(AddedSync {
                after_call: 2,
                target: SyncTarget::Directory(String::new()),
            });
            for name in ["a", "b", "c"] {
                bench.open(name);
            }

            bench.now = millis(completed_calls);
            bench.disk.crash(Interruption { at: bench.now, completed_calls });
            assert_eq!(bench.at_risk(), at_risk);
        }
    }
}

#[test]
fn a_call_has_the_same_number_in_its_effect_and_in_the_view() {
    let mut bench = DiskBench::new(lossy());
    let effect = |call, change, bytes| CallEffect { call, inode: Some(1), change, bytes };

    let file = bench.open("a");
    assert_eq!(bench.disk.last_effect(), effect(1, Some(ChangeKind::Create), 0..0));
    bench.write(file, 2, b"abc").unwrap();
    assert_eq!(bench.disk.last_effect(), effect(2, None, 2..5));
    bench.set_len(file, 5);
    assert_eq!(bench.disk.last_effect(), CallEffect { call: 3, ..CallEffect::default() });
    bench.set_len(file, 9);
    assert_eq!(bench.disk.last_effect(), effect(4, Some(ChangeKind::Resize), 9..9));

    let changes = bench.disk.unsynced(bench.now).changes;
    assert_eq!(changes.iter().map(|change| change.call).collect::<Vec<_>>(), [1, 4]);
}

#[test]
fn may_lose_is_right_at_each_point_of_a_handler() {
    for options in [lossy(), ext4()] {
        let mut bench = DiskBench::new(options);
        let mut ends = vec![bench.now];
        let file = bench.open("a");
        ends.push(bench.now);
        bench.sync_directory("");
        ends.push(bench.now);
        bench.append(file, b"data").unwrap();
        ends.push(bench.now);
        bench.sync(file).unwrap();
        ends.push(bench.now);

        let may_lose =
            |(completed_calls, at)| bench.disk.may_lose(Interruption { at, completed_calls });
        assert_eq!(
            (0..).zip(ends).map(may_lose).collect::<Vec<_>>(),
            [false, true, false, true, false]
        );
    }
}
