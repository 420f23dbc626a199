//! The losses that the seed draws: every shape is frequent, and every length is one that a call has
//! set.

use std::collections::{BTreeMap, BTreeSet};

use super::{DiskBench, ext4, options};

fn shape(content: &[u8]) -> &'static str {
    match (content.last(), content.contains(&0)) {
        (None, _) => "nothing",
        (Some(0), _) => "zeros at the end",
        (_, true) => "holes",
        _ if content.len() < 16_384 => "a prefix",
        _ => "all",
    }
}

#[test]
fn every_shape_of_an_append_is_frequent() {
    for options in [options(), ext4()] {
        let mut counts = BTreeMap::new();
        for seed in 0..400 {
            let mut bench = DiskBench::seeded(options, seed);
            let file = bench.durable("a", b"");
            bench.append(file, &[1; 16_384]).unwrap();
            bench.disk.power_failure(bench.now);
            *counts.entry(shape(&bench.content("a"))).or_insert(0) += 1;
        }

        assert!(counts.len() == 5 && counts.values().all(|&count| count >= 16), "{counts:?}");
    }
}

#[test]
fn a_length_is_that_of_a_resize_the_end_of_a_write_or_a_boundary() {
    let mut resized = BTreeSet::new();
    let mut appended = BTreeSet::new();
    for seed in 0..200 {
        let mut bench = DiskBench::seeded(ext4(), seed);
        let a = bench.durable("a", b"");
        let b = bench.durable("b", b"");
        bench.set_len(a, 8_192);
        bench.append(b, &[1; 100]).unwrap();
        bench.append(b, &[1; 5_000]).unwrap();

        bench.disk.power_failure(bench.now);
        resized.insert(bench.content("a").len());
        appended.insert(bench.content("b").len());
    }

    assert_eq!((resized, appended), ([0, 8_192].into(), [0, 100, 4_096, 5_100].into()));
}

#[test]
fn a_journal_keeps_each_prefix_and_often_all_or_nothing() {
    let mut counts = [0; 9];
    let names = ["a", "b", "c", "d", "e", "f", "g", "h"];
    for seed in 0..400 {
        let mut bench = DiskBench::seeded(ext4(), seed);
        for name in names {
            bench.open(name);
        }

        bench.disk.power_failure(bench.now);
        let left = bench.names();
        assert_eq!(left, names[..left.len()]);
        counts[left.len()] += 1;
    }

    assert!(!counts.contains(&0) && counts[0] > 70 && counts[8] > 70, "{counts:?}");
}
