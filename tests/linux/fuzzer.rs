//! Random system calls, from `probes/fuzzer.c`.

use std::time::Duration;

use crate::lab::{Lab, in_parallel};
use crate::probes::{build, output};

/// The number of seeds in one run of elara.
const BATCH: usize = 10;

/// A loop ends earlier, at the limit of processor time.
const LIMIT: Duration = Duration::from_secs(120);

#[test]
fn tame_calls_give_the_results_of_linux_and_wild_ones_cause_no_panic_or_hang() {
    let lab = Lab::new();
    let program = build(&lab);
    let batches = effort::seeds(2, 100);
    let firsts: Vec<String> = batches.map(|batch| (batch * BATCH as u64).to_string()).collect();
    let failures = in_parallel(&firsts, 2, |first| {
        let seeds = BATCH.to_string();
        let simulated =
            |mode| output(lab.under_elara(&[&program, mode, "one-node", first, &seeds], 1, LIMIT));
        let native = output(lab.natively(&[&program, "tame", "native", first, &seeds], LIMIT));
        assert_eq!(native.iter().filter(|line| *line == "status 0").count(), BATCH, "on Linux");
        let (tame, wild) = (simulated("tame"), simulated("wild"));
        let difference =
            native.iter().zip(&tame).enumerate().find(|(_, (one, other))| one != other);
        let has_survived = wild.ends_with(&["enough calls: yes".into(), "end".into()]);
        let rerun = |mode| format!("probes {mode} one-node {first} {seeds}");
        let ending = &wild[wild.len().saturating_sub(3)..];
        [
            difference.map(|(line, (native, tame))| {
                format!("{}, line {line}: `{tame}`, on Linux `{native}`", rerun("tame"))
            }),
            (!has_survived).then(|| format!("{}: {ending:?}", rerun("wild"))),
        ]
    });
    let failures: Vec<String> = failures.into_iter().flatten().flatten().collect();
    assert!(failures.is_empty(), "{}", failures.join("\n"));
}
