//! The workloads of transactions: each anomaly is found at the weakest level that forbids it, and
//! allowed at the level below.

use super::{assert_found, assert_ok, run};
use crate::programs::verdict_only;
use support::proof::name_without_step;

const LISTS: &str = "txn-list-append";
const REGISTERS: &str = "txn-rw-register";

/// Transactions on few keys, eight at a time: about 150, or 500 for a bug that needs two particular
/// ones.
fn options(bug: &str, workload: &str, level: &str) -> String {
    let more = match bug {
        "crossed-updates" => "--time-limit 0.4 --set workload.transaction-length=12",
        "snapshots" | "read-skew" => "--time-limit 0.4",
        _ => "--time-limit 0.12",
    };
    format!(
        "-w {workload} --consistency-models {level} --node-count 1 --concurrency 8 --rate 10000 \
         --set workload.keys=3 {more}"
    )
}

#[track_caller]
fn assert_anomaly(bug: &str, workloads: &[&str], anomaly: &str, [allowed, forbidden]: [&str; 2]) {
    let node = format!("transactions.py {bug}");
    for workload in workloads {
        let strict = options(bug, workload, forbidden);
        assert_found(&node, &[&strict, verdict_only()].concat(), forbidden, anomaly);
        let (_, text) = run(&node, &format!("{strict} --seed 1"));
        assert_eq!(name_without_step(&text), None, "{text}");
        if !allowed.is_empty() {
            assert_ok(&node, &options(bug, workload, allowed));
        }
    }
}

#[test]
fn read_uncommitted_forbids_dirty_writes_and_values_that_were_not_written() {
    let levels = ["", "read-uncommitted"];
    assert_anomaly("interleaved", &[LISTS], "(G0)", levels);
    assert_anomaly("crossed-updates", &[REGISTERS], "(G0)", levels);
    assert_anomaly("duplicates", &[LISTS], "(duplicate-elements)", levels);
    assert_anomaly("garbage", &[REGISTERS], "(garbage-read)", levels);
}

#[test]
fn read_committed_forbids_dirty_reads() {
    let levels = ["read-uncommitted", "read-committed"];
    assert_anomaly("no-rollback", &[LISTS, REGISTERS], "(G1a)", levels);
    assert_anomaly("intermediate", &[LISTS, REGISTERS], "(G1b)", levels);
    assert_anomaly("late-reads", &[LISTS, REGISTERS], "(G1c)", levels);

    let apart = "-w txn-list-append --consistency-models read-committed --node-count 2 --rate 500 \
        --time-limit 0.1";
    assert_found("transactions.py everywhere", apart, "read-committed", "(incompatible-order)");
}

#[test]
fn each_stronger_level_forbids_what_the_one_below_allows() {
    for (bug, workload, anomaly, levels) in [
        ("unchecked-updates", REGISTERS, "(lost-update)", ["read-committed", "cursor-stability"]),
        ("ignores-own-writes", REGISTERS, "(internal)", ["read-committed", "snapshot-isolation"]),
        ("read-skew", LISTS, "G-", ["cursor-stability", "snapshot-isolation"]),
        ("snapshots", LISTS, "(G2-item)", ["strong-snapshot-isolation", "serializable"]),
        ("snapshots", REGISTERS, "G2-item", ["strong-snapshot-isolation", "strict-serializable"]),
        ("stale", LISTS, "-process)", ["serializable", "strong-session-serializable"]),
        ("stale", REGISTERS, "(cyclic-versions)", ["serializable", "strict-serializable"]),
    ] {
        assert_anomaly(bug, &[workload], anomaly, levels);
    }
}

#[test]
fn a_single_executor_is_strict_serializable_even_if_missing_registers_are_zero() {
    let options = "--node-count 2 --concurrency 2n --rate 500 --time-limit 0.4";
    assert_ok("transactions.py", &format!("-w {LISTS} {options}"));
    assert_ok("transactions.py", &format!("-w {REGISTERS} {options}"));
    assert_ok("transactions.py zero", &format!("-w {REGISTERS} {options}"));
}

#[test]
fn totally_available_transactions_are_read_committed_but_not_serializable() {
    let options = "-w txn-rw-register --node-count 2 --concurrency 2n --time-limit 0.3 --rate 1000 \
        --availability total --nemesis partition --nemesis-interval 0.1";
    let at = |models: &str| format!("{options} --consistency-models {models}");
    assert_ok("local_transactions.py", &at("read-uncommitted,PL-2"));
    assert_ok(
        "local_transactions.py",
        &format!(r#"{options} --set checks={{"only":["read-uncommitted"]}}"#),
    );

    assert_found("local_transactions.py", options, "strict-serializable", "");
    let delay = r#"network.delay={"uniform":["250us","10ms"]}"#;
    let delayed = format!("{} --set {delay}", at("read-committed"));
    assert_found("local_transactions.py each-write", &delayed, "read-committed", "(G1b)");

    // A node that forwards to another cannot answer in a partition.
    assert_found("transactions.py", &at("read-committed"), "availability", "all must");
}

#[test]
fn a_reply_must_contain_the_whole_transaction() {
    let options = "-w txn-rw-register --node-count 1 --time-limit 3";
    assert_found(
        "transactions.py omits-writes",
        options,
        "protocol",
        "return all reads and writes",
    );
}

#[test]
fn a_model_that_cannot_be_checked_is_an_error_with_a_fix() {
    for (options, fix) in [
        ("-w txn-rw-register --consistency-models read-atomic", "use `read-committed`"),
        ("-w txn-rw-register --consistency-models read-comitted", "`read-committed`"),
    ] {
        let (code, text) = run("transactions.py", options);
        assert!(code == 2 && text.contains(fix), "{options}: {text}");
    }
}

#[test]
fn the_options_for_keys_shape_the_requests() {
    let options = "-w txn-rw-register --node-count 1 --rate 100 --time-limit 1 \
        --set workload.keys=1 --set workload.transaction-length=1 \
        --set workload.writes-per-key=2 --log-stderr --seed 1";
    let (_, text) = run("transactions.py prints", options);

    let writes: Vec<&str> =
        text.lines().filter_map(|line| line.split_once("[['w', ")).map(|(_, rest)| rest).collect();
    for (write, expected) in writes[..4].iter().zip(["0, 1]]", "0, 2]]", "1, 1]]", "1, 2]]"]) {
        assert!(write.starts_with(expected), "{text}");
    }
}
