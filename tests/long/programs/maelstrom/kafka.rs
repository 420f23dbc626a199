//! The workload `kafka`: a planted bug for each property, and correct programs that use the freedom
//! of the protocol.

use super::{assert_found, assert_ok};

const ONE_NODE: &str = "-w kafka --node-count 1 --time-limit 1 --rate 150";
const TWO_NODES: &str =
    "-w kafka --node-count 2 --concurrency 2n --time-limit 1 --rate 200 --latency 10";

fn assert_bugs_found(bugs: &[(&str, &str)]) {
    for (bug, text) in bugs {
        assert_found(&format!("logs.py {bug}"), ONE_NODE, "consistent-offsets", text);
    }
}

#[test]
fn correct_programs_pass() {
    for variant in [
        "sparse from-1000 commits-next",
        "from-1 two-per-key one-key",
        "nulls lists-only-committed",
        "lists-only-committed indefinite",
        "retention",
    ] {
        assert_ok(&format!("logs.py {variant}"), ONE_NODE);
    }
    assert_ok("logs.py lin-kv", TWO_NODES);
    assert_ok("logs.py sharded", TWO_NODES);
}

#[test]
fn wrong_offsets_of_sends_are_found() {
    assert_bugs_found(&[
        ("reuses-offset", "has two events"),
        ("from-1000 decreasing", "their offsets decrease"),
    ]);
    assert_found("logs.py lin-kv careless", TWO_NODES, "consistent-offsets", "has two events");
}

#[test]
fn events_that_must_not_be_there_are_found() {
    assert_bugs_found(&[
        ("stores-twice", "is duplicated in log"),
        ("denies", "send of it had failed"),
        ("invents", "gets -7 at offset 1000000, which nobody has sent"),
        ("mixes-keys", "which was sent to log"),
    ]);
}

#[test]
fn repeated_and_reordered_events_are_found() {
    assert_bugs_found(&[
        ("backwards", "after offset"),
        ("twice", "and gets offset"),
        ("from-zero", "and gets the earlier offset 0"),
    ]);
}

#[test]
fn skipped_and_lost_events_are_found() {
    assert_bugs_found(&[
        ("skips", "skips"),
        ("jumps", "skips"),
        ("loses-first", "at offset 0"),
        ("loses-last", "no poll ever returns it"),
    ]);
}

#[test]
fn wrong_committed_offsets_and_malformed_polls_are_found() {
    assert_bugs_found(&[("committed-ahead", "gets 1000000 as the committed offset")]);
    assert_found("logs.py flat", ONE_NODE, "protocol", "not a pair of an integer offset");
}
