//! The view of all that is unsynced, and listed losses: they are applied exactly.

use elara_base::node::disk::DiskDriver;
use elara_base::node::unsynced::{FileSystem, Loss, LostPart};
use proptest::prelude::*;

use super::replay::{apply_step, step};
use super::{DiskBench, ext4, options};
use crate::world::options::DiskOptions;

#[test]
fn a_replaced_file_keeps_its_last_path_until_it_is_gone_for_good() {
    let mut bench = DiskBench::new(options());
    for content in [b"first", b"other"] {
        let file = bench.open("new");
        bench.append(file, content).unwrap();
        bench.rename("new", "a");
    }

    let changes = ["create~1 new", "rename~1 new", "create new", "rename new"];
    assert_eq!(bench.at_risk(), [&changes[..], &["writes~1 a", "writes a"]].concat());
    bench.sync_directory("");
    assert_eq!(bench.at_risk(), ["writes a"]);
}

#[test]
fn only_a_sync_of_the_destination_makes_a_move_durable() {
    let mut bench = DiskBench::new(options());
    bench.call(|disk, now| disk.create_directory(now, "d")).unwrap();
    bench.durable("a", b"data");
    bench.rename("a", "d/a");

    bench.sync_directory("");
    assert_eq!(bench.at_risk(), ["rename a"]);

    bench.sync_directory("d");
    assert!(bench.at_risk().is_empty());
}

#[test]
fn losing_a_resize_also_loses_the_later_ones_and_leaves_no_zeros() {
    let mut bench = DiskBench::new(options());
    let file = bench.durable("a", &[7; 3_000]);
    for len in [2_000, 100, 5_000] {
        bench.set_len(file, len);
    }

    assert_eq!(bench.lose(&["resize~1 a", "rename a"]), ["resize~1 a", "resize a"]);
    assert_eq!(bench.content("a"), [7; 2_000]);
}

#[test]
fn a_hole_that_a_background_sync_has_captured_stays_a_hole() {
    let mut bench = DiskBench::new(options());
    let file = bench.open("a");
    bench.write(file, 1_024, &[7; 100]).unwrap();
    for len in [0, 1_025] {
        bench.set_len(file, len);
    }
    let _ = bench.disk.start_sync(bench.now, file);
    bench.write(file, 1_536, &[7]).unwrap();
    bench.sync_directory("");

    let before = bench.disk.digest();
    bench.disk.power_failure_with(bench.now, &[]);
    assert_eq!(bench.disk.digest(), before);
}

/// The path and the content of each file that the steps of the property tests can make.
fn files(bench: &mut DiskBench) -> Vec<(&'static str, Vec<u8>)> {
    let read = |path| {
        let file = bench.call(|disk, now| disk.open(now, path, super::OpenMode::Existing)).ok()?;
        Some((path, bench.read(file).unwrap()))
    };
    ["a", "b", "d/a", "d/b"].into_iter().filter_map(read).collect()
}

proptest! {
    #![proptest_config(ProptestConfig::with_cases(effort::sample_size(200, 4_000)))]

    #[test]
    fn exactly_the_listed_bytes_are_lost(
        (old_len, start) in (0..3_000_usize).prop_flat_map(|len| (Just(len), 0..=len)),
        written in 1..3_000_usize,
        (from, count, tail) in (0..5_000_usize, 1..1_000_usize, 0..8_000_usize),
    ) {
        let mut bench = DiskBench::new(options());
        let file = bench.durable("a", &vec![1; old_len]);
        bench.write(file, start as u64, &vec![2; written]).unwrap();

        bench.lose(&[&format!("bytes:{from}..{} a", from + count), &format!("tail:{tail} a")]);

        let survives = |at: usize| {
            (start..start + written).contains(&at)
                && at < tail
                && !(from..from + count).contains(&at)
        };
        let len = old_len.max((start + written).min(tail));
        let expected: Vec<u8> =
            (0..len).map(|at| if survives(at) { 2 } else { u8::from(at < old_len) }).collect();
        prop_assert_eq!(bench.content("a"), expected);
    }

    #[test]
    fn listing_the_drawn_losses_gives_the_same_state_and_an_empty_list_loses_nothing(
        steps in prop::collection::vec(step(), 1..30),
        (seed, is_ext4) in any::<(u64, bool)>(),
    ) {
        let mut bench = DiskBench::seeded(if is_ext4 { ext4() } else { options() }, seed);
        steps.iter().enumerate().for_each(|(number, step)| apply_step(&mut bench, step, number));
        let mut listed = bench.disk.clone();
        let mut lossless = bench.disk.clone();
        let before = bench.disk.digest();

        let drawn = bench.disk.power_failure(bench.now);
        prop_assert_eq!(&listed.power_failure_with(bench.now, &drawn.losses), &drawn);
        prop_assert_eq!(listed.digest(), bench.disk.digest());

        lossless.power_failure_with(bench.now, &[]);
        prop_assert_eq!(lossless.digest(), before);
    }

    #[test]
    fn every_state_of_ext4_is_one_of_posix(
        steps in prop::collection::vec(step(), 1..30), seed in any::<u64>()
    ) {
        let posix = DiskOptions { file_system: FileSystem::Posix, ..ext4() };
        let mut strict = DiskBench::seeded(ext4(), seed);
        let mut lax = DiskBench::seeded(posix, seed);
        for (number, step) in steps.iter().enumerate() {
            apply_step(&mut strict, step, number);
            apply_step(&mut lax, step, number);
        }

        let drawn = strict.disk.power_failure(strict.now);
        let view = lax.disk.unsynced(lax.now);
        // Paths and counts differ between the two views, but calls and inodes do not.
        let translated = |loss: &Loss| match &loss.part {
            LostPart::Change(_) => {
                let call = drawn.unsynced.change_of(loss)?.call;
                Some(view.changes.iter().find(|change| change.call == call)?.loss())
            }
            part => {
                let inode = drawn.unsynced.file_of(loss)?.inode;
                Some(view.files.iter().find(|file| file.inode == inode)?.loss(part.clone()))
            }
        };

        let losses: Option<Vec<Loss>> = drawn.losses.iter().map(translated).collect();
        prop_assert!(losses.is_some(), "posix can lose all that ext4 can");
        lax.disk.power_failure_with(lax.now, &losses.unwrap());
        prop_assert_eq!(files(&mut strict), files(&mut lax));
    }
}
