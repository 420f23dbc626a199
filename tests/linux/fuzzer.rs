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
    let first_seeds: Vec<String> =
        batches.map(|batch| (batch * BATCH as u64).to_string()).collect();

    let failures = in_parallel(&first_seeds, 2, |first| {
        let seeds = BATCH.to_string();
        let native = output(lab.natively(&[&program, "tame", "native", first, &seeds], LIMIT));
        assert_eq!(native.iter().filter(|line| *line == "status 0").count(), BATCH, "on Linux");

        let simulated =
            |mode| output(lab.under_elara(&[&program, mode, "one-node", first, &seeds], 1, LIMIT));
        let rerun = |mode| format!("probes {mode} one-node {first} {seeds}");
        let mut failures = Vec::new();

        let tame = simulated("tame");
        if let Some(line) = native.iter().zip(&tame).position(|(one, other)| one != other) {
            let difference = format!("`{}`, on Linux `{}`", tame[line], native[line]);
            failures.push(format!("{}, line {line}: {difference}", rerun("tame")));
        }

        let wild = simulated("wild");
        if !wild.ends_with(&["enough calls: yes".into(), "end".into()]) {
            let ending = &wild[wild.len().saturating_sub(3)..];
            failures.push(format!("{}: {ending:?}", rerun("wild")));
        }
        failures
    });

    let failures = failures.concat();
    assert!(failures.is_empty(), "{}", failures.join("\n"));
}
