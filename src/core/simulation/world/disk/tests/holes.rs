//! Sparse files. The model test covers their content; these tests cover their cost and their shape.

use std::ops::Range;

use elara_base::node::disk::{DiskDriver, DiskError, FileId};
use elara_base::node::inodes::{DiskTarget, FILE_BYTES_MAX, InodeDriver};
use elara_base::primitives::time::Instant;

use super::{DiskBench, lossless, lossy, options};
use crate::world::fault::DiskFault;

const GIB: u64 = 1 << 30;

/// All runs of data in a file.
fn runs(bench: &DiskBench, file: FileId) -> Vec<Range<u64>> {
    let first = bench.disk.next_data(file, 0);
    std::iter::successors(first, |run| bench.disk.next_data(file, run.end)).collect()
}

#[test]
fn a_hole_is_neither_stored_nor_dirty() {
    let mut bench = DiskBench::new(lossless());
    let file = bench.durable("a", b"head");
    bench.write(file, 5 * GIB + 510, b"tail").unwrap();
    bench.set_len(file, 8 * GIB);

    assert_eq!(runs(&bench, file), [0..512, 5 * GIB..5 * GIB + 1024]);
    assert_eq!(bench.disk.metadata(DiskTarget::Open(file)).unwrap().data_bytes, 1536);

    // Only the two written sectors are unsynced.
    assert_eq!(bench.disk.power_failure(bench.now).survived_sectors, 2);

    let file = bench.open("a");
    let mut bytes = [1; 8];
    bench.call(|disk, now| disk.read(now, file, 5 * GIB + 508, &mut bytes)).unwrap();
    assert_eq!(&bytes, b"\0\0tail\0\0");
    assert_eq!(bench.call(|disk, now| disk.len(now, file)), Ok(8 * GIB));
}

#[test]
fn a_lost_truncation_brings_data_and_holes_back() {
    let mut bench = DiskBench::new(lossy());
    let file = bench.durable("a", b"");
    bench.write(file, GIB, &[7; 512]).unwrap();
    bench.write(file, 3 * GIB, &[8; 10]).unwrap();
    bench.sync(file).unwrap();

    bench.set_len(file, 0);
    bench.disk.power_failure(bench.now);

    let file = bench.open("a");
    assert_eq!(runs(&bench, file), [GIB..GIB + 512, 3 * GIB..3 * GIB + 10]);
}

#[test]
fn bit_rot_hits_data_and_not_holes() {
    let mut bench = DiskBench::new(options());
    let file = bench.durable("a", b"");
    bench.write(file, GIB, &[0; 512]).unwrap();
    bench.set_len(file, 2 * GIB);
    bench.sync(file).unwrap();

    let rot = DiskFault { bit_rot: Some(1), ..DiskFault::default() };
    bench.disk.begin_fault(0, 0, rot, Instant::MAX);
    bench.disk.begin_handler();

    let mut bytes = [0; 512];
    bench.call(|disk, now| disk.read(now, file, GIB, &mut bytes)).unwrap();
    assert_eq!(bytes.iter().copied().map(u8::count_ones).sum::<u32>(), 1);
}

#[test]
fn a_file_has_a_greatest_length() {
    let mut bench = DiskBench::new(options());
    let file = bench.durable("a", b"");
    assert_eq!(bench.write(file, u64::MAX, b"x"), Err(DiskError::Full));
    bench.write(file, FILE_BYTES_MAX - 1, b"x").unwrap();
    assert_eq!(bench.append(file, b"x"), Err(DiskError::Full));
}
