//! `--shard auto` under Slurm, which numbers the tasks anew if some are submitted again.

use std::process::Output;

use support::folder::TestFolder;
use support::program::refused;
use support::stderr;

/// Runs task 3 of an array that has `count` tasks from `first` on.
fn task_three(first: &str, count: &str, shard: &str) -> Output {
    let sweep = "sweep calm.json calm.json --seeds 4 --set duration=1ms --set faults=[] --shard";
    let place = TestFolder::new();
    let mut command = place.command(&format!("{sweep} {shard}"));
    command.env("SLURM_ARRAY_TASK_ID", "3").env("SLURM_ARRAY_TASK_STEP", "1");
    command.env("SLURM_ARRAY_TASK_MIN", first).env("SLURM_ARRAY_TASK_COUNT", count);
    command.output().expect("the program runs")
}

#[test]
fn a_task_names_its_shard_once() {
    for (first, count, shard) in [
        ("1", "4", "this is shard 3/4;"),
        ("3", "2", "this is shard 1/2;"),
        ("3", "1", "this is shard 1/1, which is all the work;"),
    ] {
        let notices = stderr(&task_three(first, count, "auto"));
        assert_eq!(notices.matches(shard).count(), 1, "{notices}");
        assert!(notices.contains("submitted again, write --shard I/N"), "{notices}");
    }
    assert!(!stderr(&task_three("3", "1", "3/4")).contains("shard"));
}

#[test]
fn a_task_that_is_submitted_again_is_refused_if_the_number_of_shards_is_stated() {
    refused(&task_three("3", "1", "auto/4"), "submitted again, write --shard I/N");
}

#[cfg(target_os = "linux")]
#[test]
fn merge_refuses_files_that_are_too_large_together_before_it_reads_one() {
    let place = TestFolder::new();
    // They take no room, and are not JSON.
    for name in ["a.json", "b.json"] {
        std::fs::File::create(place.path(name)).unwrap().set_len((2 << 30) + 1).unwrap();
    }
    place.refused("merge a.json b.json", "with b.json, the files are larger than 4 GiB together");
}
