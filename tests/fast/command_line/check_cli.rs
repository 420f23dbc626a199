//! `elara check` from outside: verdicts, exit codes, the JSON document, the page, the errors of
//! broken histories, and that it reads what `elara run` writes.

use std::fs;

use expect_test::expect_file;
use serde_json::Value;
use support::folder::TestFolder;
use support::program::{elara_reading, out};
use support::stderr;

/// Checks a history, and returns the JSON report. Asserts that the exit code fits the verdict.
pub fn json_report(arguments: &[&str], input: &str) -> Value {
    let output = elara_reading(&[&["check", "-", "--format", "json"], arguments].concat(), input);
    let document: Value =
        serde_json::from_slice(&output.stdout).unwrap_or_else(|_| panic!("{}", stderr(&output)));

    let code = match document["verdict"].as_str() {
        Some("ok") => 0,
        Some("violation") => 1,
        _ => 3,
    };
    assert_eq!(output.status.code(), Some(code));
    document
}

/// The verdicts on several histories, from one start of the program.
pub fn verdicts(arguments: &str, histories: &[String]) -> Vec<String> {
    let place = TestFolder::new();
    let mut words = vec![format!("check --format json {arguments}").trim().to_owned()];
    for (index, history) in histories.iter().enumerate() {
        let file = format!("{index}.edn");
        place.write(&file, history);
        words.push(file);
    }

    let (reports, _) = place.document(&words.join(" "));
    let verdict = |index| reports[index]["verdict"].as_str().expect("a verdict").to_owned();
    (0..histories.len()).map(verdict).collect()
}

/// Operations one after the other: a process, a function, the argument and the answer.
pub fn sequential(operations: &[(u32, &str, &str, &str)]) -> String {
    let lines = operations.iter().map(|(process, f, argument, answer)| {
        format!(
            "{{:process {process} :type :invoke :f :{f} :value {argument}}}\n\
             {{:process {process} :type :ok :f :{f} :value {answer}}}\n"
        )
    });
    lines.collect()
}

/// The history with a microsecond between its entries.
fn timed(history: &str) -> String {
    let lines = history.lines().enumerate();
    lines
        .map(|(number, line)| line.replacen('{', &format!("{{:time {number}000 "), 1) + "\n")
        .collect()
}

/// Each block of the snapshot has the arguments, a broken history, and the error. For a new case,
/// leave the text after `error:` empty, and update the snapshots.
#[test]
fn each_broken_history_is_refused_with_its_line_and_the_fix() {
    let snapshot = expect_file!["golden/check_errors.txt"];
    let cases = snapshot.data();
    let blocks: Vec<&str> = cases.trim_end().split("\n\n").collect();
    assert!(blocks.len() > 40, "all cases are read");
    // Windows has its own words for this error.
    let not_found = fs::File::open("no/such/history.edn").expect_err("it is missing").to_string();

    let mut actual = Vec::new();
    for block in blocks {
        let (head, _) = block.split_once("error:").expect("a block has an error");
        let (arguments, history) = head.split_once('\n').expect("arguments have their line");
        let output = elara_reading(&arguments.split(' ').collect::<Vec<_>>(), history);
        assert_eq!(output.status.code(), Some(2), "{block}");
        assert_eq!(out(&output), "", "{block}");

        let message = stderr(&output).replace(&not_found, "No such file or directory (os error 2)");
        actual.push(format!("{head}{message}"));
    }
    snapshot.assert_eq(&actual.join("\n"));
}

#[test]
fn the_json_report_has_the_documented_keys_in_order() {
    let stale =
        sequential(&[(0, "write", "1", "1"), (0, "write", "2", "2"), (1, "read", "nil", "1")]);
    let document = json_report(&["--model", "register"], &stale);

    let keys: Vec<&str> =
        document.as_object().expect("it is an object").keys().map(String::as_str).collect();
    let promised = "history model consistency verdict summary operations keys anomalies \
        unknown-because not-checked wall-ns";
    assert_eq!(keys, promised.split(' ').collect::<Vec<_>>());

    assert_eq!(document["history"], "-");
    assert_eq!(document["model"], "register");
    assert_eq!(document["consistency"], "linearizable");
    assert_eq!(document["operations"], 3);

    let anomaly = &document["anomalies"][0];
    assert_eq!(anomaly["type"], "linearizability");
    assert_eq!(anomaly["operations"], serde_json::json!([4]), "the read, by its index");
    assert!(anomaly["message"].as_str().is_some_and(|text| text.contains("answered with 1")));
    let first = anomaly["evidence"][0].as_str().expect("facts are texts");
    assert!(first.starts_with("the history first fails on line 6 (index 5); "), "{first}");
}

#[test]
fn each_consistency_level_forbids_only_its_own_anomalies() {
    let stale =
        sequential(&[(0, "write", "1", "1"), (0, "write", "2", "2"), (1, "read", "nil", "1")]);
    let backward = sequential(&[
        (0, "write", "1", "1"),
        (0, "write", "2", "2"),
        (1, "read", "nil", "2"),
        (1, "read", "nil", "1"),
    ]);

    for (level, for_stale_read, for_backward_read) in [
        ("linearizable", "violation", "violation"),
        ("sequential", "ok", "violation"),
        ("causal", "ok", "violation"),
        ("causal-convergence", "ok", "violation"),
        ("session", "ok", "violation"),
        ("monotonic-reads", "unknown", "ok"),
        ("bounded-staleness=1h", "ok", "ok"),
        ("bounded-staleness=0s", "violation", "violation"),
    ] {
        for (history, expected) in [(&stale, for_stale_read), (&backward, for_backward_read)] {
            let document =
                json_report(&["--model", "register", "--consistency", level], &timed(history));
            assert_eq!(document["verdict"], expected, "{level}\n{history}\n{document:#}");
            assert_eq!(
                document["consistency"].as_str().map(|name| name.split('=').next()),
                Some(level.split('=').next())
            );
        }
    }
}

/// Values `[key, [from, to]]` have a key, although a list of two could also be what one register is
/// set from and to.
#[test]
fn the_first_cas_shows_whether_registers_have_keys() {
    let one = "{:process 0 :type :invoke :f :cas :value [1 2]}\n{:process 0 :type :fail :f :cas}\n";
    assert_eq!(json_report(&["--model", "cas-register"], one)["operations"], 1);
    let many = sequential(&[
        (0, "cas", "[7 [nil 1]]", "[7 [nil 1]]"),
        (0, "read", "[8 nil]", "[8 nil]"),
        (1, "read", "[7 nil]", "[7 1]"),
    ]);
    assert_eq!(json_report(&["--model", "cas-register"], &many)["verdict"], "ok");
}

#[test]
fn initial_sets_the_first_value_and_a_violation_suggests_that_option() {
    let history = sequential(&[(0, "read", "nil", "0"), (1, "cas", "[0 5]", "[0 5]")]);
    let check = |model: &str, more: &[&str], history: &str| {
        json_report(&[&["--model", model], more].concat(), history)
    };

    let found = check("cas-register", &[], &history);
    assert_eq!(found["verdict"], "violation");
    assert!(found["anomalies"][0]["evidence"].to_string().contains("say `--initial 0`"), "{found}");

    for level in ["linearizable", "sequential", "bounded-staleness=1s"] {
        let more = ["--initial", "0", "--consistency", level];
        assert_eq!(check("cas-register", &more, &timed(&history))["verdict"], "ok", "{level}");
    }
    assert_eq!(check("cas-register", &["--initial", "5"], &history)["verdict"], "violation");

    let read = sequential(&[(0, "read", "nil", "zero"), (1, "write", "5", "5")]);
    for level in ["causal", "read-your-writes", "linearizable"] {
        let more = ["--initial", "zero", "--consistency", level];
        assert_ne!(check("register", &more, &read)["verdict"], "violation", "{level}");
    }

    let history = sequential(&[(0, "txn", "[[:r x nil] [:w x 1]]", "[[:r x 0] [:w x 1]]")]);
    let found = check("rw-register", &[], &history);
    assert!(found["anomalies"][0]["evidence"].to_string().contains("say `--initial 0`"), "{found}");
    for model in ["rw-register", "multi-register"] {
        assert_eq!(check(model, &["--initial", "0"], &history)["verdict"], "ok", "{model}");
    }
}

#[test]
fn common_variants_of_the_history_format_are_accepted() {
    // A recorder reads the clock a little before it writes an entry.
    let late = "{:process 0 :type :invoke :f :write :value 1 :time 1000}\n\
                {:process 1 :type :invoke :f :read :value nil :time 960}\n\
                {:process 0 :type :ok :f :write :value 1 :time 2000}\n\
                {:process 1 :type :ok :f :read :value 1 :time 2100}\n";

    // The history was completed: the invocation of a read has its answer.
    let completed = sequential(&[(0, "write", "1", "1"), (1, "read", "1", "1")]);
    for history in [late, &completed] {
        assert_eq!(json_report(&["--model", "register"], history)["verdict"], "ok", "{history}");
    }

    // Several registers at once. A history with only one function need not name it.
    let read = |y: i64| {
        format!(
            "{{:process 0 :type :invoke :value [[:w x 1] [:w y 1]]}}\n\
             {{:process 0 :type :ok :value [[:w x 1] [:w y 1]]}}\n\
             {{:process 1 :type :invoke :value [[:r x nil] [:r y nil]]}}\n\
             {{:process 1 :type :ok :value [[:r x 1] [:r y {y}]]}}\n"
        )
    };
    assert_eq!(json_report(&["--model", "multi-register"], &read(1))["verdict"], "ok");
    assert_eq!(json_report(&["--model", "multi-register"], &read(0))["verdict"], "violation");

    let balances = |last: &str| {
        let transfer = "{:from 0 :to 1 :amount 3}";
        let operations = [(0, "read", "nil", "{0 10 1 10}"), (1, "transfer", transfer, transfer)];
        sequential(&[operations[0], operations[1], (0, "read", "nil", last)])
    };
    assert_eq!(json_report(&["--model", "bank"], &balances("{0 7 1 13}"))["verdict"], "ok");
    assert_eq!(json_report(&["--model", "bank"], &balances("{0 7 1 10}"))["verdict"], "violation");
}

#[test]
fn levels_of_transactions_decide_which_anomalies_count() {
    let skew = fs::read_to_string("docs/examples/histories/list-append.edn").expect("it is there");
    let strict = json_report(&["--model", "list-append"], &skew);
    assert_eq!(strict["consistency"], "strict-serializable");
    assert_eq!(strict["anomalies"][0]["type"], "G2-item");
    assert_eq!(strict["anomalies"][0]["operations"], serde_json::json!([2, 3]));

    let snapshot =
        json_report(&["--model", "list-append", "--consistency", "snapshot-isolation"], &skew);
    assert_eq!(snapshot["verdict"], "ok", "write skew is allowed there");
}

#[test]
fn an_undecided_history_is_unknown_with_its_reason() {
    let vacuous =
        json_report(&["--model", "register"], "{:process :nemesis :type :info :f :start}");
    assert_eq!(vacuous["verdict"], "unknown");
    let why = vacuous["unknown-because"].to_string();
    assert!(why.contains("no operation") && why.contains("1 entries were ignored"), "{why}");

    // Writes of unknown outcome by many, and a read that none of them explains alone.
    let adds = (0..10).map(|n| format!("{{:process {n} :type :invoke :f :add :value {}}}", 2 << n));
    let mut hard = adds.collect::<Vec<_>>().join("\n");
    hard += "\n";
    hard += "{:process 99 :type :invoke :f :read}\n{:process 99 :type :ok :f :read :value 1023}\n";

    let spent = json_report(&["--model", "counter", "--budget", "10"], &hard);
    assert!(spent["unknown-because"].to_string().contains("the budget of 10 steps is spent"));
    let timed = json_report(&["--model", "counter", "--for", "1m"], &hard);
    assert_eq!(timed["verdict"], "violation", "all sums are even");
}

#[test]
fn the_example_histories_have_their_documented_verdicts() {
    for (file, model, code) in [
        ("register.edn", "register", 1),
        ("lin-kv.jsonl", "cas-register", 0),
        ("list-append.edn", "list-append", 1),
    ] {
        let path = format!("docs/examples/histories/{file}");
        let output = elara_reading(&["check", &path, "--model", model], "");
        assert_eq!(output.status.code(), Some(code), "{}", out(&output));
        assert!(out(&output).starts_with(&path));
    }

    let both = ["docs/examples/histories/register.edn", "docs/examples/histories/register.edn"];
    let output =
        elara_reading(&["check", both[0], both[1], "--model", "register", "--format", "json"], "");
    let document: Value = serde_json::from_str(&out(&output)).expect("it is JSON");
    assert_eq!(document.as_array().map(Vec::len), Some(2));
}
