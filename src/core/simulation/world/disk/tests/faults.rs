//! Faulty disks.

use std::time::Duration;

use elara_base::node::disk::{DiskDriver, DiskError, OpenMode};
use elara_base::primitives::random::Probability;
use elara_base::primitives::time::Instant;

use super::{DiskBench, lossy, millis, options};
use crate::world::fault::DiskFault;
use crate::world::options::DiskOptions;

const ALWAYS: Option<Probability> = Some(Probability::ALWAYS);

impl DiskBench {
    fn begin_fault(&mut self, fault: DiskFault) {
        self.disk.begin_fault(1, 0, fault, Instant::MAX);
        self.disk.begin_handler();
    }

    fn end_fault(&mut self) {
        self.disk.end_fault(1);
        self.disk.begin_handler();
    }
}

#[test]
fn a_sync_after_a_failed_one_does_not_write_the_dropped_pages() {
    let mut bench = DiskBench::new(lossy());
    let file = bench.durable("log", b"old");

    bench.begin_fault(DiskFault { sync_failure: ALWAYS, ..DiskFault::default() });
    bench.append(file, b"new").unwrap();
    assert_eq!(bench.sync(file), Err(DiskError::Sync));

    bench.end_fault();
    assert_eq!(bench.sync(file), Ok(()));
    assert_eq!(bench.read(file).unwrap(), b"oldnew", "the cache has it");

    bench.disk.power_failure(bench.now);
    assert_eq!(bench.content("log"), b"old");
}

#[test]
fn dropped_pages_before_an_append_are_a_hole() {
    let mut bench = DiskBench::new(lossy());
    let file = bench.durable("log", b"");

    bench.begin_fault(DiskFault { sync_failure: ALWAYS, ..DiskFault::default() });
    bench.append(file, &[1; 1_024]).unwrap();
    bench.sync(file).unwrap_err();

    bench.end_fault();
    bench.append(file, &[2; 100]).unwrap();
    bench.sync(file).unwrap();

    bench.disk.power_failure(bench.now);
    assert_eq!(bench.content("log"), [vec![0; 1_024], vec![2; 100]].concat());
}

#[test]
fn a_dropped_page_is_synced_after_a_new_write() {
    let mut bench = DiskBench::new(lossy());
    let file = bench.durable("log", b"old");

    bench.begin_fault(DiskFault { sync_failure: ALWAYS, ..DiskFault::default() });
    bench.append(file, b"new").unwrap();
    bench.sync(file).unwrap_err();

    bench.end_fault();
    bench.append(file, b"!").unwrap();
    bench.sync(file).unwrap();

    bench.disk.power_failure(bench.now);
    assert_eq!(bench.content("log"), b"oldnew!");
}

#[test]
fn a_lying_sync_has_no_effect_until_an_honest_one() {
    for (honest_one_follows, expected) in [(false, &b""[..]), (true, b"log")] {
        let mut bench = DiskBench::new(lossy());
        let file = bench.durable("log", b"");

        bench.begin_fault(DiskFault { lying_sync: ALWAYS, ..DiskFault::default() });
        bench.append(file, b"log").unwrap();
        assert_eq!(bench.sync(file), Ok(()));
        bench.end_fault();
        if honest_one_follows {
            bench.sync(file).unwrap();
        }

        let loss = bench.disk.power_failure(bench.now);
        assert_eq!(bench.content("log"), expected);
        assert_eq!(loss.was_reported_durable, !honest_one_follows);
    }
}

#[test]
fn a_lying_sync_of_a_clean_file_loses_nothing() {
    let mut bench = DiskBench::new(lossy());
    let file = bench.durable("log", b"log");

    bench.begin_fault(DiskFault { lying_sync: ALWAYS, ..DiskFault::default() });
    bench.sync(file).unwrap();
    bench.append(file, b"never synced").unwrap();

    let loss = bench.disk.power_failure(bench.now);
    assert!(loss.lost_sectors == 1 && !loss.was_reported_durable);
}

#[test]
fn a_lying_or_failed_directory_sync_leaves_names_volatile() {
    let lying = DiskFault { lying_sync: ALWAYS, ..DiskFault::default() };
    let failing = DiskFault { sync_failure: ALWAYS, ..DiskFault::default() };
    for (fault, expected) in [(lying, Ok(())), (failing, Err(DiskError::Sync))] {
        let mut bench = DiskBench::new(lossy());
        bench.begin_fault(fault);
        bench.open("log");

        assert_eq!(bench.call(|disk, now| disk.sync_directory(now, "")), expected);
        let loss = bench.disk.power_failure(bench.now);
        assert!(bench.names().is_empty());
        assert_eq!(loss.was_reported_durable, expected.is_ok());
    }
}

#[test]
fn a_lie_about_data_that_a_failed_sync_dropped_is_remembered() {
    let mut bench = DiskBench::new(lossy());
    let file = bench.durable("log", b"");
    bench.append(file, &[1; 600]).unwrap();

    for (fault, result) in [
        (DiskFault { lying_sync: ALWAYS, ..DiskFault::default() }, Ok(())),
        (DiskFault { sync_failure: ALWAYS, ..DiskFault::default() }, Err(DiskError::Sync)),
        (DiskFault::default(), Ok(())),
    ] {
        bench.begin_fault(fault);
        assert_eq!(bench.sync(file), result);
        bench.end_fault();
    }

    assert!(bench.disk.power_failure(bench.now).was_reported_durable);
}

#[test]
fn a_lying_sync_of_one_directory_does_not_affect_others() {
    for (changed, is_lie) in [("one/file", true), ("other/file", false)] {
        let mut bench = DiskBench::new(lossy());
        for directory in ["one", "other"] {
            bench.call(|disk, now| disk.create_directory(now, directory)).unwrap();
        }
        bench.call(|disk, now| disk.sync_directory(now, "")).unwrap();

        bench.open(changed);
        bench.begin_fault(DiskFault { lying_sync: ALWAYS, ..DiskFault::default() });
        bench.call(|disk, now| disk.sync_directory(now, "one")).unwrap();
        bench.end_fault();
        if is_lie {
            bench.call(|disk, now| disk.sync_directory(now, "other")).unwrap();
        }

        assert_eq!(bench.disk.power_failure(bench.now).was_reported_durable, is_lie);
    }
}

#[test]
fn reads_and_writes_return_errors() {
    let mut bench = DiskBench::new(options());
    let file = bench.durable("log", b"content");
    bench.begin_fault(DiskFault {
        read_error: ALWAYS,
        write_error: ALWAYS,
        ..DiskFault::default()
    });

    assert_eq!(bench.read(file), Err(DiskError::Read));
    assert_eq!(bench.append(file, b"more"), Err(DiskError::Write));
    assert_eq!(bench.call(|disk, now| disk.remove(now, "log")), Err(DiskError::Write));
    let created = bench.call(|disk, now| disk.open(now, "new", OpenMode::New));
    assert_eq!(created, Err(DiskError::Write));

    bench.end_fault();
    let left = bench.read(file).unwrap();
    let written = left.strip_prefix(b"content").expect("the old content remains");
    assert!(b"more".starts_with(written), "at most a prefix was written");
}

#[test]
fn a_full_disk_accepts_only_overwrites() {
    let mut bench = DiskBench::new(options());
    let file = bench.durable("log", b"content");
    bench.begin_fault(DiskFault { full: Some(true), ..DiskFault::default() });

    assert_eq!(bench.write(file, 0, b"CON"), Ok(()));
    assert_eq!(bench.append(file, b"more"), Err(DiskError::Full));
    assert_eq!(bench.call(|disk, now| disk.set_len(now, file, 100)), Err(DiskError::Full));
    assert_eq!(bench.call(|disk, now| disk.open(now, "new", OpenMode::New)), Err(DiskError::Full));
    assert_eq!(bench.read(file).unwrap(), b"CONtent");
}

#[test]
fn files_share_the_capacity_and_removal_frees_it() {
    let mut bench = DiskBench::new(DiskOptions { capacity: Some(10), ..options() });
    let one = bench.open("one");
    let two = bench.open("two");

    bench.append(one, b"1234567").unwrap();
    assert_eq!(bench.append(two, b"12345"), Err(DiskError::Full));
    assert_eq!(bench.read(two).unwrap(), b"123", "the part that fits is written");

    bench.call(|disk, now| disk.remove(now, "one")).unwrap();
    assert_eq!(bench.append(two, b"4567890"), Ok(3));
}

#[test]
fn slow_and_stalled_disks_delay_operations() {
    let mut bench = DiskBench::new(options());
    let file = bench.durable("log", b"");

    bench.begin_fault(DiskFault { slower: Some(7), ..DiskFault::default() });
    bench.append(file, b"x").unwrap();
    assert_eq!(bench.now, millis(7));
    bench.end_fault();

    let stalled = DiskFault { stalled: Some(true), ..DiskFault::default() };
    bench.disk.begin_fault(2, 0, stalled, millis(500));
    bench.disk.begin_handler();
    bench.sync(file).unwrap();
    assert_eq!(bench.now, millis(500));
}

#[test]
fn bit_rot_affects_the_platter_and_clean_pages() {
    let mut bench = DiskBench::new(lossy());
    let file = bench.durable("data", &[0; 2_000]);
    bench.write(file, 0, &[0; 512]).unwrap();
    bench.begin_fault(DiskFault { bit_rot: Some(200), ..DiskFault::default() });

    let flipped = |content: &[u8]| content.iter().map(|byte| byte.count_ones()).sum::<u32>();
    let cached = bench.read(file).unwrap();
    assert_eq!(flipped(&cached[..512]), 0, "the cache has a newer sector");
    assert!(flipped(&cached[512..]) > 100);

    bench.disk.power_failure(bench.now);
    let left = bench.content("data");
    assert!(flipped(&left[..512]) > 10);
    assert_eq!(left[512..], cached[512..]);
}

#[test]
fn bit_rot_spares_the_last_append() {
    let mut bench = DiskBench::new(lossy());
    let file = bench.durable("log", &[0; 1_000]);
    for _ in 0..2 {
        bench.append(file, &[0; 1_000]).unwrap();
        bench.sync(file).unwrap();
    }

    bench.disk.power_failure(bench.now);
    bench.begin_fault(DiskFault { bit_rot: Some(200), ..DiskFault::default() });

    let content = bench.content("log");
    let is_rotten = content.chunks(1_000).map(|part| part.iter().any(|byte| *byte > 0));
    assert_eq!(is_rotten.collect::<Vec<_>>(), [true, true, false]);
}

#[test]
fn the_positions_of_bit_rot_depend_only_on_the_faults_draws() {
    let rotten = |id, stream_id| {
        let mut bench = DiskBench::new(lossy());
        let file = bench.durable("data", &[0; 2_000]);
        let rot = DiskFault { bit_rot: Some(20), ..DiskFault::default() };
        bench.disk.begin_fault(id, stream_id, rot, Instant::MAX);
        bench.disk.begin_handler();
        bench.read(file).unwrap()
    };

    assert_eq!(rotten(1, 7), rotten(2, 7), "the id of the fault does not matter");
    assert_ne!(rotten(1, 7), rotten(1, 8));
}

#[test]
fn a_full_overwrite_makes_a_sector_readable_again() {
    let mut bench = DiskBench::new(lossy());
    let file = bench.durable("data", &[1; 600]);
    bench.begin_fault(DiskFault { latent_sectors: Some(50), ..DiskFault::default() });
    bench.end_fault();
    assert_eq!(bench.read(file), Err(DiskError::Read));

    bench.write(file, 0, &[2; 512]).unwrap();
    bench.write(file, 590, &[2; 10]).unwrap();
    assert_eq!(bench.read(file), Err(DiskError::Read), "sector 1 is only partly overwritten");

    bench.write(file, 512, &[2; 88]).unwrap();
    assert_eq!(bench.read(file).unwrap(), [2; 600]);

    bench.disk.crash(millis(0));
    let file = bench.open("data");
    assert_eq!(bench.read(file), Err(DiskError::Read), "an undone write repairs no sector");
}

#[test]
fn a_misdirected_write_goes_to_another_sector() {
    let mut bench = DiskBench::new(lossy());
    let file = bench.durable("data", &[1; 4 * 512]);
    bench.begin_fault(DiskFault { misdirected_write: ALWAYS, ..DiskFault::default() });

    assert_eq!(bench.write(file, 512, &[2; 100]), Ok(()));
    let content = bench.read(file).unwrap();
    assert_eq!(content[512..1_024], [1; 512], "the addressed sector is unchanged");
    let start = content.iter().position(|&byte| byte == 2).unwrap();
    assert_eq!(start % 512, 0);
    assert_eq!(content[start..start + 100], [2; 100]);

    bench.disk.crash(millis(0) + Duration::ZERO);
    bench.end_fault();
}

#[test]
fn a_misdirected_append_leaves_zeros() {
    let mut bench = DiskBench::new(lossy());
    let file = bench.durable("data", &[1; 512]);
    bench.begin_fault(DiskFault { misdirected_write: ALWAYS, ..DiskFault::default() });

    assert_eq!(bench.append(file, &[2; 100]), Ok(512));
    let content = bench.read(file).unwrap();
    assert_eq!(content, [vec![2; 100], vec![1; 412], vec![0; 100]].concat());
}

#[test]
fn a_fault_begins_at_the_next_handler() {
    let mut bench = DiskBench::new(options());
    let file = bench.durable("log", b"x");
    bench.append(file, b"y").unwrap();

    bench.disk.begin_fault(
        1,
        0,
        DiskFault { read_error: ALWAYS, ..DiskFault::default() },
        Instant::MAX,
    );
    assert!(bench.read(file).is_ok());
    bench.disk.begin_handler();
    assert!(bench.read(file).is_err());
}
