//! The transaction checker, against brute force and against a small store with planted bugs.

mod brute_force;
pub(super) mod levels;

use std::collections::BTreeSet;

use elara_transactions::{
    Anomalies, Consistency, DataType, TransactionEvent, TransactionsVerdict, check,
};
use support::transaction_store::{Bug, Load, run};

fn seed_count() -> u64 {
    effort::sample_size(4, 20)
}

fn verdict_of(
    history: &[TransactionEvent],
    workload: DataType,
    level: &str,
) -> TransactionsVerdict {
    let level = Consistency::named(level).expect("the level is known");
    check(history, workload, level).expect("the history is well formed")
}

/// The names of the anomalies that were found.
fn anomaly_names(verdict: &TransactionsVerdict) -> BTreeSet<&'static str> {
    match verdict {
        TransactionsVerdict::Violation(found) => found.counts.keys().copied().collect(),
        _ => BTreeSet::new(),
    }
}

/// A bug, the name of its anomaly, a level that forbids it, one that allows it (if any), and the
/// data types that reveal it.
const PLANTED: [(Bug, &str, &str, &str, &[DataType]); 14] = {
    use DataType::{ListAppend, RwRegister};
    [
        (Bug::DirtyWrite, "G0", "read-uncommitted", "", &[ListAppend]),
        (Bug::AbortedRead, "G1a", "read-committed", "read-uncommitted", &[ListAppend, RwRegister]),
        (
            Bug::IntermediateRead,
            "G1b",
            "read-committed",
            "read-uncommitted",
            &[ListAppend, RwRegister],
        ),
        (Bug::CircularFlow, "G1c", "read-committed", "read-uncommitted", &[ListAppend, RwRegister]),
        (
            Bug::LostUpdate,
            "lost-update",
            "snapshot-isolation",
            "read-committed",
            &[ListAppend, RwRegister],
        ),
        (
            Bug::LostUpdate,
            "lost-update",
            "repeatable-read",
            "read-committed",
            &[ListAppend, RwRegister],
        ),
        (
            Bug::ReadSkew,
            "G-single",
            "snapshot-isolation",
            "read-committed",
            &[ListAppend, RwRegister],
        ),
        (
            Bug::WriteSkew,
            "G2-item",
            "serializable",
            "strong-snapshot-isolation",
            &[ListAppend, RwRegister],
        ),
        (
            Bug::StaleRead,
            "G-single-realtime",
            "strict-serializable",
            "serializable",
            &[ListAppend, RwRegister],
        ),
        (
            Bug::StaleRead,
            "G-single-process",
            "strong-session-serializable",
            "serializable",
            &[ListAppend, RwRegister],
        ),
        (
            Bug::StaleButMonotonic,
            "G-single-realtime",
            "strict-serializable",
            "strong-session-serializable",
            &[ListAppend, RwRegister],
        ),
        (
            Bug::StaleButMonotonic,
            "G-single-realtime",
            "strong-snapshot-isolation",
            "strong-session-snapshot-isolation",
            &[ListAppend, RwRegister],
        ),
        (
            Bug::LongFork,
            "G-nonadjacent",
            "snapshot-isolation",
            "read-committed",
            &[ListAppend, RwRegister],
        ),
        (
            Bug::LongFork,
            "G-nonadjacent",
            "serializable",
            "read-committed",
            &[ListAppend, RwRegister],
        ),
    ]
};

/// Each planted bug shows within a few hundred transactions of each seed. The level that allows it
/// still holds.
#[test]
fn each_planted_bug_is_reported_as_its_anomaly() {
    for (bug, name, forbidden_by, allowed_by, workloads) in PLANTED {
        for &workload in workloads {
            for seed in 0..seed_count() {
                let load = Load { updates_only: true, ..Load::new(workload, 600) };
                let history = run(bug, load, seed);
                let found = anomaly_names(&verdict_of(&history, workload, forbidden_by));
                let case = format!("{bug:?}, {workload:?}, seed {seed}: {found:?}");
                assert!(found.contains(name), "{case}");
                if !allowed_by.is_empty() {
                    assert_eq!(
                        verdict_of(&history, workload, allowed_by),
                        TransactionsVerdict::Ok,
                        "{case}"
                    );
                }
            }
        }
    }
}

/// Each bug causes only some anomalies.
#[test]
fn anomalies_that_a_bug_cannot_cause_are_not_reported() {
    let absent: [(Bug, &[&str]); 6] = [
        (Bug::DirtyWrite, &["G1a", "G1b", "internal", "duplicate-elements", "garbage-read"]),
        (Bug::CircularFlow, &["G0", "G1b", "duplicate-elements"]),
        (Bug::LostUpdate, &["G0", "G1a", "G1b", "G1c", "internal", "incompatible-order"]),
        (Bug::ReadSkew, &["G0", "G1a", "G1b", "G1c", "lost-update"]),
        (
            Bug::WriteSkew,
            &["G0", "G1a", "G1b", "G1c", "G-single", "G-nonadjacent", "lost-update", "internal"],
        ),
        (Bug::LongFork, &["G0", "G1a", "G1b", "G1c", "G-single", "lost-update", "internal"]),
    ];

    for (bug, absent) in absent {
        for workload in [DataType::ListAppend, DataType::RwRegister] {
            for seed in 0..seed_count() {
                let load =
                    Load { updates_only: bug != Bug::DirtyWrite, ..Load::new(workload, 600) };
                let found =
                    anomaly_names(&verdict_of(&run(bug, load, seed), workload, "serializable"));
                for name in absent {
                    assert!(!found.contains(name), "{bug:?}, {workload:?}, seed {seed}: {found:?}");
                }
            }
        }
    }
}

#[test]
fn correct_histories_of_all_sizes_are_clean() {
    for workload in [DataType::ListAppend, DataType::RwRegister] {
        for transactions in
            [1, 2, 3, 5, 10, 100, 1_000, 10_000, effort::sample_size(20_000, 100_000)]
        {
            let seeds = if transactions <= 1_000 { seed_count() } else { 1 };
            for seed in 0..seeds {
                let history = run(Bug::None, Load::new(workload, transactions), seed);
                let verdict = verdict_of(&history, workload, "strict-serializable");
                let is_acceptable = match verdict {
                    TransactionsVerdict::Ok => true,
                    // A handful of transactions may have no read.
                    TransactionsVerdict::Vacuous(_) | TransactionsVerdict::Unknown(_) => {
                        transactions <= 5
                    }
                    TransactionsVerdict::Violation(_) => false,
                };
                assert!(is_acceptable, "{workload:?}, {transactions}, seed {seed}: {verdict:?}");
            }
        }
    }
}

/// Maelstrom's longest tests have this size. Most writes are blind, and the stores have anomalies
/// that their levels allow.
#[test]
fn twenty_thousand_transactions_on_registers_are_decided_at_each_level() {
    for (bug, level) in [
        (Bug::DirtyWrite, "read-uncommitted"),
        (Bug::LongFork, "read-committed"),
        (Bug::WriteSkew, "snapshot-isolation"),
        (Bug::WriteSkew, "strong-snapshot-isolation"),
        (Bug::StaleRead, "serializable"),
        (Bug::StaleButMonotonic, "strong-session-serializable"),
        (Bug::None, "strict-serializable"),
    ] {
        let load = Load { keys: 10, writes_per_key: 16, ..Load::new(DataType::RwRegister, 20_000) };
        let verdict = verdict_of(&run(bug, load, 1), DataType::RwRegister, level);
        assert_eq!(verdict, TransactionsVerdict::Ok, "{level}");
    }
}

/// A store that is broken throughout makes one huge strongly connected component. The search must
/// stay within its budget.
#[test]
fn a_broken_store_is_checked_in_bounded_time() {
    for workload in [DataType::ListAppend, DataType::RwRegister] {
        let load = Load { processes: 40, info_one_in: 10, ..Load::new(workload, 20_000) };
        let verdict = verdict_of(&run(Bug::StaleRead, load, 1), workload, "strict-serializable");
        assert!(
            anomaly_names(&verdict).contains("G-single-realtime"),
            "{:?}",
            anomaly_names(&verdict)
        );

        let TransactionsVerdict::Violation(Anomalies { examples: anomalies, counts }) = verdict
        else {
            unreachable!("it has names")
        };
        for (name, count) in counts {
            let shown = anomalies.iter().filter(|anomaly| anomaly.name == name).count() as u64;
            assert_eq!(shown, count.min(8), "{name}: {count}");
        }
    }
}
