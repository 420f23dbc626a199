//! An image is the same after it has been written as bytes and read again.

use elara_base::node::disk::DiskDriver;
use elara_base::node::inodes::InodeDriver;
use proptest::prelude::*;

use super::{DiskBench, ext4};
use crate::world::disk::DiskImage;

/// A change of the file with this number. The other numbers are an offset and a length.
fn change(bench: &mut DiskBench, (kind, number, offset, len): (u8, u8, u64, usize)) {
    let path = format!("folder/{number}");
    let other = format!("other-{}", len % 3);
    let file = bench.open(&path);

    // A name may be in use, and then nothing changes.
    _ = match kind {
        0 | 1 => bench.write(file, offset, &vec![number % 2; len]),
        2 => bench.call(|disk, now| disk.set_len(now, file, offset)),
        3 => bench.sync(file),
        4 => bench.call(|disk, now| disk.link(now, file, &other)),
        5 => bench.call(|disk, now| disk.rename(now, &path, &other)),
        _ => bench.call(|disk, now| disk.remove(now, &path)),
    };
    bench.disk.close(file);
    bench.disk.begin_handler();
}

proptest! {
    #![proptest_config(ProptestConfig::with_cases(effort::sample_size(24, 1_000)))]

    #[test]
    fn an_image_is_equal_after_a_round_trip(
        changes in prop::collection::vec((0..7_u8, 0..4_u8, 0..99_999_u64, 1..40_000_usize), 0..16),
        cut: prop::sample::Index,
    ) {
        let mut bench = DiskBench::new(ext4());
        bench.call(|disk, now| disk.create_directory(now, "folder")).unwrap();
        InodeDriver::install(&mut bench.disk, "installed", b"attributes", Some(b"data")).unwrap();
        for each in changes {
            change(&mut bench, each);
        }
        let image = bench.disk.take_image(bench.now);

        let bytes = image.to_bytes();
        let read = DiskImage::from_bytes(&bytes).unwrap();

        // The text has every field, also one that is added later.
        let [read, image] = [read, image].map(|image| format!("{image:?}"));
        prop_assert!(read == image);
        prop_assert!(DiskImage::from_bytes(&bytes[..cut.index(bytes.len())]).is_none());
    }
}
