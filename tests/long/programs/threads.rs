//! The seed decides how threads interleave, and no thread or process can hang a run or exhaust the
//! machine.

use std::collections::BTreeSet;

use elara_run::options::RunOptions;
use support::user::failure_file;

use super::maelstrom::run;
use super::{parse, run_with, runnable};

const OPTIONS: &str = "-w echo --node-count 1 --time-limit 1 --rate 20";

#[test]
fn seeds_give_fine_and_coarse_interleavings() {
    let switches = |seed| {
        let (_, report) = run("threads.py race", &format!("{OPTIONS} --seed {seed} --log-stderr"));
        let (_, order) = report.split_once("writes: order ").expect("the program prints it");
        order.as_bytes()[..40].windows(2).filter(|pair| pair[0] != pair[1]).count()
    };

    let counts: BTreeSet<usize> = (1..=16).map(switches).collect();
    assert!(counts.contains(&1), "one thread runs to its end: {counts:?}");
    assert!(counts.last() >= Some(&5), "the threads take turns: {counts:?}");
}

#[test]
fn a_thread_that_never_blocks_leaves_the_run_ok_and_repeatable() {
    for behavior in ["spin", "stay_busy"] {
        // Without a seed, elara makes two runs and compares them.
        let (code, report) = run(&format!("threads.py {behavior}"), OPTIONS);
        assert!(code == 0 && report.contains("2 runs, identical"), "{behavior}: {report}");
    }
}

#[test]
fn threads_and_memory_have_limits() {
    for (excess, text) in [
        ("start_too_many_threads", "elara had refused more than 1024 threads and processes"),
        ("use_too_much_memory", "it used more than 4 GiB of memory"),
    ] {
        let file = failure_file(&runnable(&format!("python3 tests/programs/threads.py {excess}")));
        // The recovery phase would start the program again.
        let options = RunOptions { stop_at: Some("exit".into()), ..RunOptions::default() };
        let report = run_with(&parse(&file.to_string(), &[]), &options);
        assert!(report.fails() && report.violations[0].message.contains(text), "{report}");
    }
}
