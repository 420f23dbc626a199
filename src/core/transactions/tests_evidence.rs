//! The descriptions of anomalies: their transactions, their messages, and how often each is
//! reported.

use super::DataType::{ListAppend, RwRegister};
use super::tests::{anomalies, concurrent, history};
use super::*;

/// The messages of one kind of anomaly.
fn messages(lines: &str, level: &str, name: &str) -> Vec<String> {
    let found = anomalies(&concurrent(lines), ListAppend, level);
    found
        .into_iter()
        .filter(|anomaly| anomaly.name == name)
        .map(|anomaly| anomaly.message)
        .collect()
}

#[test]
fn read_uncommitted_orders_registers_by_the_committed_versions_that_writers_read() {
    let found = |lines: &str| -> Vec<&str> {
        let found = anomalies(&concurrent(lines), RwRegister, "read-uncommitted");
        found.iter().map(|anomaly| anomaly.name).collect()
    };

    assert_eq!(found("w x 1; r y 1; w y 2\n w y 1; r x 1; w x 2"), ["G0"]);
    assert_eq!(found("r x 2; w x 1\n r x 1; w x 2"), ["cyclic-versions"]);
    // The version 2 of x may be older than 3.
    assert_eq!(found("w x 1; r y 1; w y 2; w x 3\n w y 1; r x 1; w x 2"), [""; 0]);
    assert_eq!(found("w x 1; r y 1\n w y 1; r x 1"), [""; 0]);
}

#[test]
fn reads_of_uncommitted_transactions_are_not_shown() {
    let found =
        anomalies(&concurrent("fail: a x 1; r y nil\n r x [1]"), ListAppend, "read-committed");
    assert_eq!(
        found[0].evidence,
        ["T2 of process 0, aborted: append \"x\" 1, r \"y\" ?", "T3 of process 1: r \"x\" [1]"]
    );

    let history = concurrent("info: w x 1; w x 2; r y nil\n r x 1");
    let found = anomalies(&history, RwRegister, "read-committed");
    assert_eq!(
        found[0].evidence[0],
        "T2 of process 0, outcome unknown: w \"x\" 1, w \"x\" 2, r \"y\" ?"
    );
}

#[test]
fn twelve_operations_and_elements_are_shown() {
    let found = |count: usize| {
        let appends: Vec<String> = (1..=count).map(|element| format!("a x {element}")).collect();
        let elements: Vec<String> = (1..=count).map(|element| element.to_string()).collect();
        let lines = format!("fail: {}\n r x [{}]", appends.join("; "), elements.join(","));
        anomalies(&concurrent(&lines), ListAppend, "read-committed").swap_remove(0).evidence
    };

    let all = found(12);
    assert!(all[0].ends_with("append \"x\" 11, append \"x\" 12"), "{}", all[0]);
    assert!(all[1].ends_with("r \"x\" [1, 2, 3, 4, 5, 6, 7, 8, 9, 10, 11, 12]"), "{}", all[1]);

    let cut = found(13);
    assert!(cut[0].ends_with("append \"x\" 11, append \"x\" 12, ..."), "{}", cut[0]);
    assert!(cut[1].ends_with("[..., 2, 3, 4, 5, 6, 7, 8, 9, 10, 11, 12, 13]"), "{}", cut[1]);
}

#[test]
fn the_first_of_the_longest_lists_is_the_witness() {
    let lines = "a x 1\n a x 2\n r x [1,2]\n r x [2,1]\n r x [1,2]";
    assert_eq!(
        messages(lines, "read-committed", "incompatible-order"),
        ["T8 read \"x\" = [2, 1] and T7 read \"x\" = [1, 2]: neither is a prefix of the other"]
    );
}

#[test]
fn an_internal_anomaly_names_the_earlier_operations() {
    for (lines, expected) in [
        ("a x 1; r x nil", "T1 read \"x\" = [], though it had appended 1"),
        ("r x nil; r x [1]\n a x 1", "T2 read \"x\" = [1], though it had read [] before"),
        (
            "r x [1]; a x 2; r x [2]\n a x 1",
            "T2 read \"x\" = [2], though it had read [1] and appended 2",
        ),
    ] {
        assert_eq!(messages(lines, "snapshot-isolation", "internal"), [expected], "{lines}");
    }
}

#[test]
fn a_repeated_element_is_named_wherever_it_is() {
    assert_eq!(
        messages("a x 1\n a x 2\n r x [1,2,1]", "read-committed", "duplicate-elements"),
        ["T5 read \"x\" = [1, 2, 1], which contains 1 twice, though it was appended once"]
    );
}

#[test]
fn only_the_first_update_of_an_aborted_write_is_reported() {
    let lines = "fail: a x 1\n a x 2\n a x 3\n r x [1,2,3]";
    assert_eq!(
        messages(lines, "read-committed", "dirty-update"),
        ["T4 aborted, but its 1 stayed in \"x\", and T5 committed 2 after it"]
    );
}

#[test]
fn a_transaction_with_cyclic_versions_is_named_once() {
    let lines = "0 invoke w x 1; w x 2
                 1 invoke r x 1
                 1 ok r x 1
                 1 invoke r x 2
                 1 ok r x 2
                 1 invoke r x 1
                 1 ok r x 1";

    let found = anomalies(&history(lines), RwRegister, "strict-serializable");
    let cyclic: Vec<&Anomaly> =
        found.iter().filter(|anomaly| anomaly.name == "cyclic-versions").collect();
    assert_eq!(cyclic.len(), 1);
    assert_eq!(cyclic[0].operations, [0]);
}

/// A version that was read before another one was written is older, whichever writer completed
/// first.
#[test]
fn write_dependencies_of_registers_name_both_versions() {
    let lines = "0 invoke w z 9
                 1 invoke w x 1; r z nil; r y nil
                 2 invoke r x nil; r z nil
                 2 ok r x 1; r z 9
                 3 invoke w x 2; w z 10; w y 2
                 0 ok w z 9
                 1 ok w x 1; r z 9; r y 2
                 3 ok w x 2; w z 10; w y 2";

    let found = anomalies(&history(lines), RwRegister, "strong-read-committed");
    assert_eq!(found.len(), 1);
    assert_eq!(found[0].name, "G1c");
    assert_eq!(
        found[0].evidence[2..],
        [
            "T7 -> T6: T6 read \"y\" = 2, which T7 wrote",
            "T6 -> T7: T6 wrote \"x\" = 1, and T7 wrote 2, which is newer",
        ]
    );
}
