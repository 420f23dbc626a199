//! The verdicts of `elara check` claim only what was checked. It supports Maelstrom's workloads.

use expect_test::expect;
use serde_json::{Value, json};
use support::program::{elara_reading, out};

use super::check_cli::{json_report, sequential, verdicts};

pub fn verdict(arguments: &str, history: &str) -> Value {
    json_report(&arguments.split_whitespace().collect::<Vec<_>>(), history)["verdict"].clone()
}

/// The summary of a history that must be a violation.
#[track_caller]
pub fn violation(arguments: &str, history: &str) -> String {
    let report = json_report(&arguments.split_whitespace().collect::<Vec<_>>(), history);
    assert_eq!(report["verdict"], "violation", "{report:#}");
    report["summary"].as_str().expect("a text").to_owned()
}

fn text(arguments: &str, history: &str) -> String {
    out(&elara_reading(
        &format!("check - {arguments}").split_whitespace().collect::<Vec<_>>(),
        history,
    ))
}

#[track_caller]
fn assert_report_contains(arguments: &str, history: &str, expected: &str) {
    let text = text(arguments, history);
    let words: Vec<&str> = text.split_whitespace().collect();
    assert!(words.join(" ").contains(expected), "{text}");
}

/// Reads of two accounts before and after a transfer of 4 with this outcome.
fn bank(outcome: &str, last: &str) -> String {
    let transfer = "{:from 0 :to 1 :amount 4}";
    let transfer = sequential(&[(1, "transfer", transfer, transfer)]).replace(":ok", outcome);
    let [first, last] =
        ["{0 10, 1 10}", last].map(|balances| sequential(&[(0, "read", "nil", balances)]));
    first + &transfer + &last
}

#[test]
fn a_bank_must_show_each_transfer() {
    let before = "{0 10, 1 10}";
    let after = "{0 6, 1 14}";
    for (outcome, of_before, of_after) in
        [(":ok", "violation", "ok"), (":fail", "ok", "violation"), (":info", "ok", "ok")]
    {
        assert_eq!(verdict("--model bank", &bank(outcome, before)), of_before, "{outcome}");
        assert_eq!(verdict("--model bank", &bank(outcome, after)), of_after, "{outcome}");
    }

    // As in JSON, where the keys of a map are texts.
    assert_eq!(verdict("", &bank(":ok", r#"{"0" 6, "1" 14}"#)), "ok");

    let lost = bank(":ok", before);
    assert_report_contains("", &lost, "its answer would be 6 for account 0 and 14 for account 1");
    assert_report_contains("", &lost, "say `--consistency constant-total`");

    let unknown = (10..21).map(|process| {
        format!("{{:process {process} :type :invoke :f :transfer :value [1 0 1]}}\n")
    });
    assert_report_contains("", &(unknown.collect::<String>() + &lost), "bank, constant-total");

    let total = "--consistency constant-total";
    assert_report_contains(
        total,
        &lost,
        "-: ok: The balances in each read add up to the same total.",
    );
    assert_report_contains(total, &lost, "not checked: whether each transfer took effect");
    expect!["the balances that p0 reads add up to 16, but to 20 in the first read"]
        .assert_eq(&violation(total, &bank(":ok", "{0 6, 1 10}")));
}

#[test]
fn a_history_in_which_no_answer_could_be_wrong_is_unknown() {
    for (model, function, argument, answer) in [
        ("register", "write", "1", "1"),
        ("kv", "put", "a", "a"),
        ("key-value", "append", "1", "nil"),
        ("counter", "increment", "1", "nil"),
        ("set", "add", "1", "1"),
        ("queue", "enqueue", "1", "1"),
        ("mutex", "acquire", "1", "1"),
        ("multi-register", "txn", "[[:w x 1]]", "[[:w x 1]]"),
        ("bank", "read", "nil", "{0 10}"),
        ("bank --consistency constant-total", "read", "nil", "{0 10}"),
        ("register --consistency sequential", "write", "1", "1"),
        ("unique-ids", "generate", "nil", "1"),
        ("broadcast", "broadcast", "1", "1"),
        ("kafka", "send", "[[:send 0 1]]", "[[:send 0 [0 1]]]"),
    ] {
        let history = sequential(&[(0, function, argument, answer)]);
        assert_eq!(verdict(&format!("--model {model}"), &history), "unknown", "{model}");
    }
}

#[test]
fn an_ok_verdict_lists_what_was_not_checked() {
    let right = sequential(&[(0, "write", "1", "1"), (0, "read", "nil", "1")]);
    assert_eq!(json_report(&[], &right)["not-checked"], json!([]));

    let weak = sequential(&[(1, "read-session", "5", "99"), (1, "reconfigure", "[1]", "nil")]);
    let named = "{:process c7 :type :invoke :f :kill}\n{:process c7 :type :ok :f :kill}\n";
    assert_eq!(
        json_report(&[], &format!("{right}{weak}{named}"))["not-checked"],
        json!([
            "1 operation of `read-session`",
            "1 operation of `reconfigure`",
            "1 operation of process c7, which is not a client, beginning with `kill` on line 9"
        ])
    );

    assert_report_contains("--consistency session", &right, "not checked: monotonic reads");
}

#[test]
fn the_session_guarantees_do_not_accept_a_value_that_nobody_wrote() {
    let history = sequential(&[(0, "write", "1", "1"), (0, "read", "nil", "7")]);
    for level in ["session", "read-your-writes"] {
        assert_eq!(verdict(&format!("--consistency {level}"), &history), "violation", "{level}");
    }
}

#[test]
fn bounded_staleness_checks_bounded_reads_and_relaxes_only_them() {
    let history = |function: &str, answer: &str| {
        let writes =
            [(0, "write", "1", "1"), (0, "write", "2", "2"), (1, "read-bounded", "nil", "1")];
        sequential(&[&writes[..], &[(1, function, "nil", answer)]].concat())
            .replace('}', " :time 0}")
    };
    let level = "--consistency bounded-staleness=1s";

    assert_eq!(verdict(level, &history("read", "2")), "ok");
    assert_eq!(verdict(level, &history("read", "1")), "violation");
    assert_eq!(verdict(level, &history("read-bounded", "7")), "violation");
}

#[test]
fn the_headline_counts_the_failing_keys_and_describes_the_first() {
    let key = |key: u32, read: u32| {
        let written = format!("[{key} 5]");
        let requested = format!("[{key} nil]");
        let read = format!("[{key} {read}]");
        sequential(&[(0, "write", &written, &written), (0, "read", &requested, &read)])
    };
    let text = text("--model register", &(key(1, 6) + &key(2, 7)));

    assert_eq!(
        text.lines().next(),
        Some(
            "-: violation: 2 of 2 keys fail; the first: p0's read of key 1 is answered with 6, and \
             no legal order of the operations on key 1 explains it"
        )
    );
    assert!(text.contains("line 1: p0's write of 5 to key 1 is acknowledged"), "{text}");
    assert!(!text.contains("request") && !text.contains("0.000"), "{text}");

    let history = [key(3, 5), key(2, 7), key(1, 6)].concat();
    assert_report_contains(
        "",
        &history,
        "2 of 3 keys fail; the first: p0's read of key 2 is answered with 7",
    );
    assert_report_contains("", &history, "line 7: does not fit");
    assert_eq!(json_report(&[], &history)["anomalies"][0]["operations"], json!([6]));
}

#[test]
fn a_read_of_nil_is_a_violation_unless_it_means_not_known() {
    let nil = sequential(&[(0, "write", "1", "1"), (0, "read", "nil", "nil")]);
    for model in ["--model register", "--model cas-register"] {
        assert_eq!(verdict(model, &nil), "violation");
        assert_report_contains(model, &nil, "Knossos takes a read of nil as \"not known\"");
        assert_report_contains(model, &nil, "say `--ignore-nil-reads`");
    }

    let option = "--ignore-nil-reads";
    assert_eq!(verdict(option, &nil), "unknown", "only the write is left");
    let then = |answer| nil.clone() + &sequential(&[(0, "read", "nil", answer)]);
    assert_eq!(verdict(option, &then("1")), "ok");
    assert_report_contains(option, &then("1"), "not checked: 1 read of nil");
    assert_eq!(verdict(option, &then("2")), "violation");
    assert!(!text("", &then("2")).contains("Knossos"), "the option would not help");
}

#[test]
fn a_broadcast_may_be_late_but_not_lost() {
    let sent = sequential(&[(0, "broadcast", "1", "1")]);
    let reads =
        |first, second| sequential(&[(1, "read", "nil", first), (2, "read", "nil", second)]);
    let finals = |first, second| reads(first, second).replace(":f :read", ":f :read :final? true");

    assert_eq!(verdict("", &(sent.clone() + &reads("[]", "[1]"))), "ok");
    assert_eq!(verdict("", &(sent.clone() + &reads("[1]", "[]"))), "violation");
    assert_eq!(verdict("", &(sent.clone() + &reads("[2]", "[1]"))), "violation");
    assert_eq!(verdict("", &(sent.clone() + &finals("[1]", "[1]"))), "ok");

    let never_received = sent.clone() + &finals("nil", "[1]");
    expect!["p1's read lacks 1, which was acknowledged"].assert_eq(&violation("", &never_received));
    assert_report_contains("", &never_received, "line 1: p0's broadcast of 1 is acknowledged");

    assert_eq!(verdict("", &(sent.replace(":ok", ":info") + &finals("[]", "[1]"))), "unknown");
    assert_report_contains(
        "",
        &(reads("[]", "[]") + &sent),
        "unknown: no update was acknowledged in time",
    );

    let late = [sent, reads("[]", "[1]"), sequential(&[(0, "broadcast", "2", "2")])].concat();
    assert_eq!(
        json_report(&[], &late)["not-checked"],
        json!(["1 update too late for the final reads"])
    );
}

#[test]
fn sets_and_counters_of_maelstrom_converge() {
    for (model, early, right, wrong) in
        [("g-set", "[]", "[3]", "[]"), ("pn-counter", "0", "3", "0")]
    {
        for (last, expected) in [(right, "ok"), (wrong, "violation")] {
            let history =
                [(0, "add", "3", "3"), (1, "read", "nil", early), (1, "read", "nil", last)];
            assert_eq!(
                verdict(&format!("--model {model}"), &sequential(&history)),
                expected,
                "{model}"
            );
        }
    }
}

#[test]
fn ids_are_unique_and_echoes_equal() {
    let ids =
        |second| sequential(&[(0, "generate", "nil", "[n1 1]"), (1, "generate", "nil", second)]);
    assert_eq!(verdict("", &ids("[n2 1]")), "ok");
    expect![[r#"the id ["n1", 1] was generated twice"#]].assert_eq(&violation("", &ids("[n1 1]")));

    let echo = |text: &str| {
        let body = format!("{{:type \"echo_ok\", :in_reply_to 1, :echo \"Please echo {text}\"}}");
        sequential(&[(0, "echo", "\"Please echo 35\"", &body)])
    };
    assert_eq!(verdict("", &echo("35")), "ok");
    expect![[r#"p0 asked for "Please echo 35" and got "Please echo 36""#]]
        .assert_eq(&violation("", &echo("36")));
}

/// Three events in one log, and then the polls of one consumer; `assign`, `subscribe` and `rewind`
/// are assignments.
fn logs(polls: &[&str]) -> String {
    let send = |event: u32| {
        let sent = format!("[[:send \"9\" {event}]]");
        let stored = format!("[[:send \"9\" [{event} {event}]]]");
        sequential(&[(0, "send", &sent, &stored)])
    };

    let assign = sequential(&[(1, "assign", "[\"9\"]", "[\"9\"]")]);
    let polls = polls.iter().map(|events| match *events {
        "assign" => assign.clone(),
        "subscribe" => assign.replace("assign", "subscribe"),
        "rewind" => assign.replace('}', " :seek-to-beginning? true}"),
        "no result" => sequential(&[(1, "poll", "[[:poll]]", "[[:poll]]")]),
        events => {
            sequential(&[(1, "poll", "[[:poll]]", &format!("[[:poll {{\"9\" [{events}]}}]]"))])
        }
    });

    let crash =
        "{:process 2 :type :invoke :f :crash}\n{:process 2 :type :info :f :crash}\n".to_owned();
    (1..=3).map(send).chain([crash]).chain(polls).collect()
}

#[test]
fn a_consumer_gets_each_event_from_its_offset_on() {
    let cases = [
        (&["assign", "[1 1]", "", "[2 2] [3 3]"][..], "ok"),
        (&["assign", "[2 2]"], "ok"),
        (&["assign", "[1 1]", "rewind", "no result"], "ok"),
        (&["assign", "[1 1]", "assign", "[3 3]"], "ok"),
        (&["rewind", "[1 1] [2 2] [3 3]", ""], "ok"),
        (&["rewind", "[1 1] [2 2] [3 3]", "rewind", ""], "ok"),
        (&["assign", "[1 7]"], "violation"),
        (&["assign", "[1 1] [3 3]"], "violation"),
        (&["assign", "[1 1]", "[3 3]"], "violation"),
        (&["rewind", "[2 2] [3 3]"], "violation"),
        (&["rewind", "[1 1] [2 2]", ""], "violation"),
        (&["assign", "[2 2] [1 1]"], "violation"),
        (&["assign", "[1 1] [2 2]", "[2 2]"], "violation"),
        (&["assign", "[3 3] [4 3]"], "violation"),
        (&["assign", "[3 3] [4 4]"], "violation"),
        (&["subscribe", "[1 1]", "[3 3]", "[2 2]"], "ok"),
        (&["assign", ""], "unknown"),
    ];

    let found = verdicts("", &cases.map(|(polls, _)| logs(polls)));
    for ((polls, expected), verdict) in cases.iter().zip(&found) {
        assert_eq!(verdict, expected, "{polls:?}");
    }

    let skip = logs(&["assign", "[1 1]", "[3 3]"]);
    expect!["p1's poll of log 9 skips 2 at offset 2"].assert_eq(&violation("", &skip));
    assert_eq!(json_report(&[], &skip)["anomalies"][0]["operations"], json!([2, 12]));
    assert_eq!(
        json_report(&[], &logs(&["assign", "[2 2]"]))["not-checked"],
        json!(["2 acknowledged events that no poll returned"])
    );
}

#[test]
fn a_malformed_result_is_a_violation_only_in_a_history_that_elara_recorded() {
    let history = sequential(&[(0, "txn", "[[:r x nil]]", "7")]);
    assert_eq!(elara_reading(&["check", "-"], &history).status.code(), Some(2));

    let of_a_run =
        format!("{{:process :elara :type :info :f :model :value list-append}}\n{history}");
    assert_report_contains("", &of_a_run, "violation: line 3: the value is 7; expected a list");
}
