//! Hand-made histories: one for each anomaly, with its name and message, and correct ones that look
//! like it.

use super::*;

/// Parses a key, an element, nil or a list of elements.
fn value(text: &str) -> Value {
    if let Some(list) = text.strip_prefix('[') {
        let elements = list.trim_end_matches(']').split(',').filter(|element| !element.is_empty());
        return Value::list(elements.map(value));
    }
    match (text, text.parse::<i64>()) {
        ("nil", _) => Value::Nil,
        (_, Ok(number)) => Value::Int(number),
        _ => Value::from(text),
    }
}

pub(super) fn operations(text: &str) -> Vec<MicroOperation> {
    let operation = |text: &str| {
        let parts: Vec<&str> = text.split_whitespace().collect();
        let function = match parts[0] {
            "r" => MicroFunction::Read,
            "a" => MicroFunction::Append,
            "w" => MicroFunction::Write,
            other => panic!("{other}"),
        };
        MicroOperation { function, key: value(parts[1]), value: value(parts[2]) }
    };
    text.split(';').map(str::trim).filter(|text| !text.is_empty()).map(operation).collect()
}

/// Parses lines such as `0 invoke a x 1; r y nil`.
pub(super) fn history(lines: &str) -> Vec<TransactionEvent> {
    let lines = lines.lines().map(str::trim).filter(|line| !line.is_empty());
    lines
        .zip(0..)
        .map(|(line, index)| {
            let mut parts = line.splitn(3, ' ');
            let process = parts.next().expect("a process").parse().expect("a number");
            let phase = match parts.next().expect("a phase") {
                "invoke" => Phase::Invoke,
                "ok" => Phase::Ok,
                "fail" => Phase::Fail,
                "info" => Phase::Info,
                other => panic!("{other}"),
            };
            let operations = operations(parts.next().unwrap_or_default());
            TransactionEvent { index, process, client: None, phase, operations }
        })
        .collect()
}

/// Concurrent transactions, each by its own process; `fail:` and `info:` precede those with that
/// outcome. The indices of n transactions are n, n + 1 and so on.
pub(super) fn concurrent(lines: &str) -> Vec<TransactionEvent> {
    let lines: Vec<&str> = lines.lines().map(str::trim).filter(|line| !line.is_empty()).collect();
    let mut invocations = Vec::new();
    let mut completions = Vec::new();
    for (process, line) in (0..).zip(&lines) {
        let (outcome, text) = match (line.strip_prefix("fail:"), line.strip_prefix("info:")) {
            (Some(text), _) => (Phase::Fail, text),
            (_, Some(text)) => (Phase::Info, text),
            _ => (Phase::Ok, *line),
        };
        let event = |index, phase| TransactionEvent {
            index,
            process,
            client: None,
            phase,
            operations: operations(text),
        };
        invocations.push(event(process, Phase::Invoke));
        completions.push(event(process + lines.len() as u64, outcome));
    }
    [invocations, completions].concat()
}

fn verdict(history: &[TransactionEvent], workload: DataType, level: &str) -> TransactionsVerdict {
    let level = Consistency::named(level).expect("the level is known");
    check(history, workload, level).expect("the history is well formed")
}

pub(super) fn anomalies(
    history: &[TransactionEvent],
    workload: DataType,
    level: &str,
) -> Vec<Anomaly> {
    match verdict(history, workload, level) {
        TransactionsVerdict::Violation(found) => found.examples,
        TransactionsVerdict::Ok => Vec::new(),
        TransactionsVerdict::Vacuous(why) | TransactionsVerdict::Unknown(why) => panic!("{why}"),
    }
}

/// The names of the anomalies that a level forbids, sorted and without duplicates.
fn names(history: &[TransactionEvent], workload: DataType, level: &str) -> Vec<&'static str> {
    let found = anomalies(history, workload, level);
    let mut names: Vec<&'static str> = found.iter().map(|anomaly| anomaly.name).collect();
    names.sort_unstable();
    names.dedup();
    names
}

/// Checks that a level forbids exactly these anomalies of concurrent transactions on lists, and
/// that the level `weaker` allows them. An empty `weaker` skips the second check.
#[track_caller]
fn assert_lists(lines: &str, level: &str, expected: &[&str], weaker: &str) {
    let history = concurrent(lines);
    assert_eq!(names(&history, DataType::ListAppend, level), expected);
    if !weaker.is_empty() {
        assert_eq!(verdict(&history, DataType::ListAppend, weaker), TransactionsVerdict::Ok);
    }
}

/// Like [`assert_lists`], for registers.
#[track_caller]
fn assert_registers(lines: &str, level: &str, expected: &[&str], weaker: &str) {
    let history = concurrent(lines);
    assert_eq!(names(&history, DataType::RwRegister, level), expected);
    if !weaker.is_empty() {
        assert_eq!(verdict(&history, DataType::RwRegister, weaker), TransactionsVerdict::Ok);
    }
}

#[test]
fn cycles_of_writes_are_g0() {
    assert_lists(
        "a x 1; a y 1\n a x 2; a y 2\n r x [1,2]; r y [2,1]",
        "read-uncommitted",
        &["G0"],
        "",
    );
    assert_lists(
        "a x 1; a y 1\n a x 2; a y 2\n r x [1,2]; r y [1,2]",
        "strict-serializable",
        &[],
        "",
    );
}

#[test]
fn appends_that_were_never_read_come_last() {
    // T5 appends to y before T6, and T6's append to x was read without T5's.
    let lines = "a x 1; a y 1\n a x 2; a y 2\n r x [2]\n r y [1,2]";
    assert_lists(lines, "read-uncommitted", &["G0"], "");
}

#[test]
fn cycles_of_information_flow_are_g1c() {
    let lines = "a x 1; r y [1]\n a y 1; r x [1]";
    assert_lists(lines, "read-committed", &["G1c"], "read-uncommitted");
    assert_registers("w x 1; r y 1\n w y 1; r x 1", "read-committed", &["G1c"], "read-uncommitted");
}

#[test]
fn aborted_reads_are_g1a() {
    assert_lists("fail: a x 1\n r x [1]", "read-committed", &["G1a"], "read-uncommitted");
    assert_registers("fail: w x 1\n r x 1", "read-committed", &["G1a"], "read-uncommitted");

    // Its outcome is unknown, but since it was read, it took effect.
    assert_lists("info: a x 1\n r x [1]", "strict-serializable", &[], "");
    assert_registers("info: w x 1\n r x 1", "strict-serializable", &[], "");
}

#[test]
fn each_aborted_element_is_reported_once() {
    let history = concurrent("fail: a x 1; a x 2\n r x [1,2]\n r x [1]");
    let found = anomalies(&history, DataType::ListAppend, "read-committed");
    let messages: Vec<&str> = found.iter().map(|anomaly| anomaly.message.as_str()).collect();
    assert_eq!(
        messages,
        [
            "T4 read \"x\" = [1, 2], but T3, which appended 1, aborted",
            "T4 read \"x\" = [1, 2], but T3, which appended 2, aborted",
        ]
    );
}

#[test]
fn intermediate_reads_are_g1b() {
    let lines = "a x 1; a x 2\n r x [1]\n r x [1,2]";
    assert_lists(lines, "read-committed", &["G1b"], "read-uncommitted");

    // Also with another operation between the two.
    let lines = "a x 1; a y 1; a x 2\n r x [1]\n r x [1,2]";
    assert_lists(lines, "read-committed", &["G1b"], "read-uncommitted");
    assert_lists("a x 1; r x [1]; a x 2\n r x [1,2]", "strict-serializable", &[], "");
    assert_registers("w x 1; w x 2\n r x 1", "read-committed", &["G1b"], "read-uncommitted");
    assert_registers("w x 1; r x 1; w x 2\n r x 2", "strict-serializable", &[], "");
}

#[test]
fn updates_of_aborted_writes_are_dirty() {
    let lines = "fail: a x 1\n a x 2\n r x [1,2]";
    assert_lists(lines, "read-committed", &["G1a", "dirty-update"], "read-uncommitted");

    // With a write of unknown outcome between them.
    let lines = "fail: a x 1\n info: a x 2\n a x 3\n r x [1,2,3]";
    assert_lists(lines, "read-committed", &["G1a", "dirty-update"], "read-uncommitted");

    // The aborted element came last, so nothing builds on it.
    assert_lists("fail: a x 1\n a x 2\n r x [2,1]", "read-committed", &["G1a"], "read-uncommitted");
}

#[test]
fn read_skew_is_g_single() {
    let lines = "r x nil; r y [1]\n a x 1; a y 1";
    assert_lists(lines, "snapshot-isolation", &["G-single"], "read-committed");
    assert_lists(lines, "repeatable-read", &["G-single"], "cursor-stability");

    let lines = "r x nil; r y 1\n w x 1; w y 1";
    assert_registers(lines, "snapshot-isolation", &["G-single"], "read-committed");

    // The outcome of the writes is unknown, but one of them was read.
    let lines = "r x nil; r y 1\n info: w x 1; w y 1";
    assert_registers(lines, "snapshot-isolation", &["G-single"], "read-committed");
}

#[test]
fn a_cycle_is_reported_with_the_reason_for_each_dependency() {
    let history = concurrent("r x [5]; r y [1]\n a x 1; a y 1\n a x 5\n r x [5,1]");
    let found = anomalies(&history, DataType::ListAppend, "serializable");
    let expected = Anomaly {
        name: "G-single",
        message: "T4 -> T5 -> T4: each must come before the next, so none can be first".into(),
        evidence: vec![
            "T4 of process 0: r \"x\" [5], r \"y\" [1]".into(),
            "T5 of process 1: append \"x\" 1, append \"y\" 1".into(),
            "T4 -> T5: T4 read \"x\" = [5], without the 1 that T5 appended next: T7 read [5, 1]"
                .into(),
            "T5 -> T4: T4 read \"y\" = [1], whose last element, 1, was appended by T5".into(),
        ],
        operations: vec![4, 5],
    };
    assert_eq!(found, [expected]);
}

#[test]
fn reasons_mention_appends_that_were_never_read() {
    let history =
        concurrent("a x 1; a y 1\n a x 2; a y 2\n r x [2]\n r y [1,2]\n info: r x [2]; r z nil");
    let found = anomalies(&history, DataType::ListAppend, "read-uncommitted");
    assert_eq!(
        found[0].evidence[2..],
        [
            "T5 -> T6: T5 appended 1 to \"y\" before T6 appended 2: T8 read [1, 2]",
            "T6 -> T5: T7 read \"x\" = [2], with the 2 of T6 and without the 1 of T5: \
             unless that append is lost, it came later",
        ]
    );

    let history = concurrent("r x nil; a y 1\n r y nil; a x 1");
    let found = anomalies(&history, DataType::ListAppend, "serializable");
    assert_eq!(
        found[0].evidence[2..],
        [
            "T2 -> T3: T2 read \"x\" = [], without the append of T3",
            "T3 -> T2: T3 read \"y\" = [], without the append of T2",
        ]
    );
}

#[test]
fn reasons_of_registers_name_both_versions() {
    let history = concurrent("r x nil; r y 1\n w x 1; w y 1");
    let found = anomalies(&history, DataType::RwRegister, "serializable");
    assert_eq!(
        found[0].evidence,
        [
            "T2 of process 0: r \"x\" nil, r \"y\" 1",
            "T3 of process 1: w \"x\" 1, w \"y\" 1",
            "T2 -> T3: T2 read \"x\" = nil, and T3 wrote 1, which is newer",
            "T3 -> T2: T2 read \"y\" = 1, which T3 wrote",
        ]
    );
}

#[test]
fn write_skew_is_g2_item() {
    let lines = "r x nil; a y 1\n r y nil; a x 1";
    assert_lists(lines, "serializable", &["G2-item"], "strong-snapshot-isolation");
    assert_lists(lines, "repeatable-read", &["G2-item"], "snapshot-isolation");

    let lines = "r x nil; w y 1\n r y nil; w x 1";
    assert_registers(lines, "serializable", &["G2-item"], "strong-snapshot-isolation");
}

#[test]
fn a_long_fork_is_g_nonadjacent() {
    let lines = "a x 1\n a y 1\n r x [1]; r y nil\n r x nil; r y [1]";
    assert_lists(lines, "snapshot-isolation", &["G-nonadjacent"], "read-committed");
    assert_lists(lines, "serializable", &["G-nonadjacent"], "read-committed");

    let lines = "w x 1\n w y 1\n r x 1; r y nil\n r x nil; r y 1";
    assert_registers(lines, "snapshot-isolation", &["G-nonadjacent"], "read-committed");
}

#[test]
fn two_updates_of_one_version_are_a_lost_update() {
    let lines = "r x nil; a x 1\n r x nil; a x 2\n r x [1,2]";
    assert_lists(lines, "snapshot-isolation", &["G-single", "lost-update"], "read-committed");

    // Without the last read the order of the updates is unknown, but one of them was lost.
    let lines = "r x nil; a x 1\n r x nil; a x 2";
    assert_lists(lines, "snapshot-isolation", &["lost-update"], "read-committed");

    let lines = "r x nil; w x 1\n r x nil; w x 2";
    assert_registers(lines, "snapshot-isolation", &["lost-update"], "read-committed");

    // A transaction that writes before it reads, or only reads, has not updated its reads.
    assert_lists("a x 1; r x [1]\n r x [1]; a x 2\n r x [1,2]", "strict-serializable", &[], "");
    assert_lists("r x nil\n r x nil; a x 1\n r x [1]", "strict-serializable", &[], "");
    assert_registers("r x nil\n r x nil; w x 1", "strict-serializable", &[], "");
}

#[test]
fn lost_updates_are_found_for_each_key() {
    let appends = "r x nil; a x 1; r y nil; a y 1\n r x nil; a x 2; r y nil; a y 2";
    let writes = "r x nil; w x 1; r y nil; w y 1\n r x nil; w x 2; r y nil; w y 2";
    for (lines, workload) in [(appends, DataType::ListAppend), (writes, DataType::RwRegister)] {
        let found = anomalies(&concurrent(lines), workload, "snapshot-isolation");
        let found: Vec<(&str, &[u64])> =
            found.iter().map(|anomaly| (anomaly.name, &anomaly.operations[..])).collect();
        assert_eq!(found, [("lost-update", &[2, 3][..]), ("lost-update", &[2, 3])]);
    }

    // Also if the lists contradict each other later.
    let lines = "r x nil; a x 1\n r x nil; a x 2\n a x 3\n r x [1,3]\n r x [3,1]";
    let expected = ["incompatible-order", "lost-update"];
    assert_lists(lines, "snapshot-isolation", &expected, "read-uncommitted");
}

#[test]
fn a_transaction_that_writes_a_register_twice_does_not_precede_itself() {
    // Several writes replace nil. One of them is 6, which its writer then overwrote itself.
    let mut lines: Vec<String> =
        (1..6).map(|number| format!("{number} invoke r x nil; w x {number}")).collect();
    lines[0] = "1 invoke r x nil; w x 6; w x 1".into();
    let completed: Vec<String> = lines.iter().map(|line| line.replace("invoke", "ok")).collect();
    lines.push("9 invoke r x nil\n 9 ok r x nil\n 9 invoke r x 6\n 9 ok r x 6".into());
    let history = history(&[lines, completed].concat().join("\n"));

    let found = |level| names(&history, DataType::RwRegister, level);
    assert_eq!(found("strong-session-snapshot-isolation"), ["G1b", "lost-update"]);
    assert_eq!(found("strong-session-serializable"), ["G1b", "G2-item", "lost-update"]);
}

#[test]
fn a_transaction_that_contradicts_itself_is_internal() {
    for lines in [
        "a x 1; r x nil",
        "a x 1; a x 2; r x [2]\n r x [1,2]",
        "r x nil; r x [1]\n a x 1",
        "r x [1]; a x 2; r x [2]\n a x 1",
        "r x [1]; a x 2; r x [3,2]\n a x 1\n a x 3",
    ] {
        let history = concurrent(lines);
        let found = names(&history, DataType::ListAppend, "snapshot-isolation");
        assert!(found.contains(&"internal"), "{lines}: {found:?}");
        let found = names(&history, DataType::ListAppend, "repeatable-read");
        assert!(!found.contains(&"internal"), "{lines}: {found:?}");
    }

    let lines = "r x [1]; a x 2; a x 3; r x [1,2,3]; a x 4; r x [1,2,3,4]\n a x 1";
    assert_lists(lines, "strict-serializable", &[], "");
    assert_registers("w x 1; r x 2\n w x 2", "snapshot-isolation", &["internal"], "");
    assert_registers("w x 1; w x 2; r x 1", "serializable", &["internal"], "");
    assert_registers("w x 1; w x 2; r x 2; w x 3; r x 3", "serializable", &[], "");
}

#[test]
fn a_read_of_a_later_write_of_the_same_transaction_is_a_future_read() {
    assert_lists("r x [1]; a x 1", "read-committed", &["future-read"], "read-uncommitted");
    assert_registers("r x 1; w x 1", "read-committed", &["future-read"], "read-uncommitted");
}

#[test]
fn elements_without_a_writer_are_garbage() {
    assert_lists("r x [7]", "read-uncommitted", &["garbage-read"], "");
    assert_lists("a x 1\n r x [7,1]", "read-uncommitted", &["garbage-read"], "");
    assert_registers("r x 7", "read-uncommitted", &["garbage-read"], "");
}

#[test]
fn repeated_elements_are_duplicates() {
    assert_lists("a x 1\n r x [1,1]", "read-uncommitted", &["duplicate-elements"], "");

    // Also in a list that contradicts another one.
    let lines = "a x 1\n a x 2\n a x 3\n r x [1,2,3]\n r x [2,2]";
    assert_lists(lines, "read-committed", &["duplicate-elements", "incompatible-order"], "");
}

#[test]
fn lists_that_contradict_each_other_have_an_incompatible_order() {
    let lines = "a x 1\n a x 2\n r x [1,2]\n r x [2]";
    assert_lists(lines, "read-committed", &["incompatible-order"], "read-uncommitted");

    // Aborted elements of such a key are still reported.
    let lines = "fail: a x 1\n a x 2\n a x 3\n r x [2,3]\n r x [1]";
    assert_lists(lines, "read-committed", &["G1a", "incompatible-order"], "read-uncommitted");
}

#[test]
fn process_order_counts_from_the_strong_session_levels_on() {
    let history = history(
        "0 invoke a x 1
         0 ok a x 1
         0 invoke r x nil
         0 ok r x nil",
    );
    let found = |level| names(&history, DataType::ListAppend, level);
    assert_eq!(found("serializable"), [""; 0]);
    assert_eq!(found("strong-session-serializable"), ["G-single-process"]);
    assert_eq!(found("strong-session-snapshot-isolation"), ["G-single-process"]);
    assert_eq!(found("strong-session-read-committed"), [""; 0]);
    assert_eq!(found("strict-serializable"), ["G-single-process"]);

    let found = anomalies(&history, DataType::ListAppend, "strong-session-serializable");
    let reason = "T1 -> T3: process 0 executed T1 first";
    assert!(found[0].evidence.contains(&reason.into()), "{:?}", found[0].evidence);
}

#[test]
fn real_time_counts_from_the_strong_levels_on() {
    let stale = "0 invoke a x 1
                 0 ok a x 1
                 1 invoke r x nil
                 1 ok r x nil";
    let found = |level| names(&history(stale), DataType::ListAppend, level);
    assert_eq!(found("strong-session-serializable"), [""; 0]);
    assert_eq!(found("strict-serializable"), ["G-single-realtime"]);
    assert_eq!(found("strong-snapshot-isolation"), ["G-single-realtime"]);
    assert_eq!(found("strong-read-committed"), [""; 0]);

    let found = anomalies(&history(stale), DataType::ListAppend, "strict-serializable");
    let reason = "T1 -> T3: T1 completed before T3 was invoked";
    assert!(found[0].evidence.contains(&reason.into()), "{:?}", found[0].evidence);

    // Without a violation while the write is pending.
    let concurrent = "0 invoke a x 1
                      1 invoke r x nil
                      0 ok a x 1
                      1 ok r x nil";
    assert_eq!(names(&history(concurrent), DataType::ListAppend, "strict-serializable"), [""; 0]);
}

#[test]
fn real_time_order_reaches_over_other_transactions() {
    // Many completions and invocations lie between the write and the stale read.
    let others: Vec<String> = (1..20)
        .map(|process| format!("{process} invoke r y nil\n {process} ok r y nil\n"))
        .collect();
    let others = others.concat();
    let lines = format!("0 invoke a x 1\n 0 ok a x 1\n {others} 20 invoke r x nil\n 20 ok r x nil");

    let found = anomalies(&history(&lines), DataType::ListAppend, "strict-serializable");
    assert_eq!(found.len(), 1);
    assert_eq!((found[0].name, &found[0].operations[..]), ("G-single-realtime", &[41, 1][..]));
}

#[test]
fn writes_against_an_order_are_g0_with_the_name_of_that_order() {
    let lines = "0 invoke a x 1
                 0 ok a x 1
                 1 invoke a x 2
                 1 ok a x 2
                 2 invoke r x [2,1]
                 2 ok r x [2,1]";
    let found = |level| names(&history(lines), DataType::ListAppend, level);
    assert_eq!(found("strong-read-uncommitted"), ["G0-realtime"]);
    assert_eq!(found("serializable"), [""; 0]);

    let one_process = lines.replace("1 invoke a", "0 invoke a").replace("1 ok a", "0 ok a");
    let found = |level| names(&history(&one_process), DataType::ListAppend, level);
    assert_eq!(found("strong-session-read-uncommitted"), ["G0-process"]);

    // Reads against the order of a process matter from read committed on.
    let lines = "0 invoke r x [1]
                 0 ok r x [1]
                 0 invoke a x 1
                 0 ok a x 1";
    let found = |level| names(&history(lines), DataType::ListAppend, level);
    assert_eq!(found("strong-session-read-committed"), ["G1c-process"]);
    assert_eq!(found("strong-session-read-uncommitted"), [""; 0]);
}

#[test]
fn unknown_transactions_may_take_effect_later_or_never() {
    for workload in [DataType::ListAppend, DataType::RwRegister] {
        let (write, nothing, written) = match workload {
            DataType::ListAppend => ("a x 1", "r x nil", "r x [1]"),
            DataType::RwRegister => ("w x 1", "r x nil", "r x 1"),
        };
        for (first, second) in [(nothing, written), (nothing, nothing), (written, written)] {
            let lines = format!(
                "0 invoke {write}
                 0 info {write}
                 0 invoke {first}
                 0 ok {first}
                 0 invoke {second}
                 0 ok {second}"
            );
            assert_eq!(
                names(&history(&lines), workload, "strict-serializable"),
                [""; 0],
                "{lines}"
            );
        }

        // But not before their invocation.
        let lines =
            format!("0 invoke {written}\n 0 ok {written}\n 0 invoke {write}\n 0 info {write}");
        assert_eq!(names(&history(&lines), workload, "strict-serializable"), ["G1c-process"]);
        assert_eq!(names(&history(&lines), workload, "serializable"), [""; 0]);
    }
}

#[test]
fn a_history_may_end_while_transactions_are_open() {
    let lines = "0 invoke a x 1\n 1 invoke r x nil\n 1 ok r x [1]\n 2 invoke r x nil";
    assert_eq!(
        verdict(&history(lines), DataType::ListAppend, "strict-serializable"),
        TransactionsVerdict::Ok
    );

    // Results in invocations mean nothing.
    let lines = "0 invoke r x 7\n 1 invoke r x nil\n 1 ok r x nil";
    assert_eq!(
        verdict(&history(lines), DataType::ListAppend, "strict-serializable"),
        TransactionsVerdict::Ok
    );
}

#[test]
fn appends_of_a_transaction_keep_their_order() {
    for (list, found) in [
        ("[1,2,3]", &[""; 0][..]),
        ("[1]", &[]),
        ("[1,3]", &["G-single", "cyclic-versions"]),
        ("[3,2,1]", &["cyclic-versions"]),
    ] {
        let lines = format!(
            "0 invoke a x 1\n0 ok a x 1\n1 invoke a x 2; a x 3\n2 invoke r x nil\n2 ok r x {list}"
        );
        assert_eq!(names(&history(&lines), DataType::ListAppend, "serializable"), found, "{list}");
    }
}

#[test]
fn the_level_determines_the_order_of_register_versions() {
    let stale = "0 invoke w x 1
                 0 ok w x 1
                 1 invoke w x 2
                 1 ok w x 2
                 2 invoke r x 1
                 2 ok r x 1";
    let found = |level| names(&history(stale), DataType::RwRegister, level);
    assert_eq!(found("strict-serializable"), ["G-single-realtime", "cyclic-versions"]);
    assert_eq!(found("strong-snapshot-isolation"), ["G-single-realtime", "cyclic-versions"]);
    assert_eq!(found("strong-session-serializable"), [""; 0]);
    // Below snapshot isolation, reads may be stale.
    assert_eq!(found("strong-read-committed"), [""; 0]);

    let one_process = stale.replace("1 invoke", "0 invoke").replace("1 ok", "0 ok");
    let one_process = one_process.replace("2 invoke", "0 invoke").replace("2 ok", "0 ok");
    let found = |level| names(&history(&one_process), DataType::RwRegister, level);
    assert_eq!(found("strong-session-serializable"), ["G-single-process", "cyclic-versions"]);
    assert_eq!(found("serializable"), [""; 0]);
}

#[test]
fn reads_reveal_the_order_of_register_versions() {
    // 1 and 2 are written concurrently; 1 is read, then 2, then 1 again.
    let lines = "0 invoke w x 1
                 1 invoke w x 2
                 2 invoke r x 1
                 2 ok r x 1
                 2 invoke r x 2
                 2 ok r x 2
                 2 invoke r x 1
                 2 ok r x 1
                 0 ok w x 1
                 1 ok w x 2";
    let found = |level| names(&history(lines), DataType::RwRegister, level);
    assert_eq!(found("strict-serializable"), ["cyclic-versions"]);
    assert_eq!(found("strong-session-snapshot-isolation"), ["cyclic-versions"]);
    assert_eq!(found("strong-read-committed"), [""; 0]);
    assert_eq!(found("serializable"), [""; 0]);

    let found = anomalies(&history(lines), DataType::RwRegister, "strict-serializable");
    assert_eq!(found[0].message, "the versions 1, 2 of \"x\" come before each other");
}

#[test]
fn register_updates_that_replace_each_other_are_cyclic() {
    let lines = "r x 1; w x 2\n r x 2; w x 1";
    assert_registers(lines, "read-committed", &["G1c", "cyclic-versions"], "");
}

#[test]
fn a_history_without_committed_reads_is_vacuous() {
    for lines in ["", "a x 1\n a x 2", "info: r x nil\n fail: r x nil"] {
        let verdict = verdict(&concurrent(lines), DataType::ListAppend, "strict-serializable");
        assert!(
            matches!(&verdict, TransactionsVerdict::Vacuous(why) if why.contains("no read")),
            "{verdict:?}"
        );
    }
}

#[test]
fn malformed_histories_are_rejected_with_an_explanation() {
    let lists = DataType::ListAppend;
    let cases = [
        ("0 ok r x nil", lists, "index 0: process 0 has `ok` without an `invoke` before it"),
        (
            "0 invoke r x nil\n 0 invoke r x nil",
            lists,
            "index 1: process 0 invokes while its transaction of index 0",
        ),
        ("0 invoke w x 1", lists, "index 0: list-append has no `w`"),
        ("0 invoke a x 1", DataType::RwRegister, "index 0: rw-register has no `append`"),
        ("0 invoke w x nil", DataType::RwRegister, "index 0: nil is written to \"x\""),
        (
            "0 invoke r x nil\n 0 ok r x 7",
            lists,
            "index 1: the read of \"x\" returned 7, not a list",
        ),
        (
            "0 invoke a x 1\n 1 invoke a x 1",
            lists,
            "index 1: 1 is written to \"x\" here and by the transaction of index 0",
        ),
        (
            "0 invoke a x 1; a x 1",
            lists,
            "index 0: 1 is written to \"x\" here and by the transaction of index 0",
        ),
    ];

    let level = Consistency::named("serializable").expect("the level is known");
    for (lines, workload, expected) in cases {
        let malformed = check(&history(lines), workload, level).expect_err("it is malformed");
        assert!(malformed.to_string().starts_with(expected), "{malformed}");
    }
}

#[test]
fn long_lists_and_transactions_are_shortened() {
    let writes: Vec<String> = (0..20).map(|element| format!("a x {element}")).collect();
    let elements: Vec<String> = (0..20).map(|element| element.to_string()).collect();
    let lines = format!("fail: {}\n r x [{}]", writes.join("; "), elements.join(","));

    let verdict = verdict(&concurrent(&lines), DataType::ListAppend, "read-committed");
    let TransactionsVerdict::Violation(Anomalies { examples: anomalies, counts }) = verdict else {
        panic!("{verdict:?}")
    };
    assert_eq!((anomalies.len(), counts["G1a"]), (8, 20));
    assert!(anomalies[0].message.contains("[..., 8, 9, 10,"), "{}", anomalies[0].message);
    assert!(
        anomalies[0].evidence[0].ends_with("append \"x\" 11, ..."),
        "{:?}",
        anomalies[0].evidence
    );
}

/// The report of the only anomaly in concurrent transactions on registers.
fn report(lines: &str, level: &str) -> String {
    let found = anomalies(&concurrent(lines), DataType::RwRegister, level);
    let [anomaly] = &found[..] else { panic!("{found:?}") };
    format!("{}: {}\n{}", anomaly.name, anomaly.message, anomaly.evidence.join("\n"))
}

#[test]
fn blind_writes_without_a_possible_order_are_found_through_other_keys() {
    // The later one of the first two transactions wrote both keys.
    let fractured = "w a 1; w b 1\n w a 2; w b 2\n r a 1; r b 2";
    for level in ["snapshot-isolation", "repeatable-read", "serializable", "strict-serializable"] {
        assert_registers(fractured, level, &["G-single"], "read-committed");
    }

    let report = report(fractured, "serializable");
    for part in [
        r#"neither "b" = 1 nor "b" = 2 can be the older version"#,
        r#"if "b" = 2 is older than 1: T5 -> T3 -> T5"#,
        r#"if "b" = 1 is older than 2: T3 -> T4 -> T3"#,
        r#"T4 -> T3: T4 wrote "a" = 2, and T3 wrote 1, which is newer"#,
        r#""a" = 1 cannot be older than 2: T5 -> T4 -> T5"#,
    ] {
        assert!(report.contains(part), "{part}: {report}");
    }

    // Either may have come last if no transaction saw a mixture.
    assert_registers("w a 1; w b 1\n w a 2; w b 2\n r a 1; r b 1", "strict-serializable", &[], "");
}

#[test]
fn the_order_of_one_pair_may_determine_that_of_another() {
    // T5 read c from T4, so its b = 2 is newer than 1. T6 read b = 1, so its a = 3 is older than 2.
    let lines = "w b 1; w c 1; w a 1\n r c 1; w b 2; w a 2\n r b 1; w a 3; r d 1\n r a 3; w d 1";
    assert_registers(lines, "serializable", &["G1c"], "read-uncommitted");

    let lines = "w b 1; w c 1\n r c 1; w b 2; w a 2\n r b 1; w a 3";
    assert_registers(lines, "snapshot-isolation", &[], "");
}
