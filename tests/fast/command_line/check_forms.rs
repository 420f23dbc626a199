//! A history has the same result however its writer spells it. Those that are refused are in
//! `golden/check_errors.txt`.

use proptest::prelude::*;
use proptest::sample::select;
use serde_json::json;
use support::folder::TestFolder;

use super::check_claims::{verdict, violation};
use super::check_cli::{json_report, sequential};
use super::saved_files::{ENCODINGS, encode};

/// The spelling of a history.
#[derive(Clone, Debug)]
struct Form {
    is_edn: bool,
    /// The texts before, between and after the entries.
    layout: [&'static str; 3],
    encoding: &'static str,
    /// In these, `#` stands for the plain spelling.
    process: &'static str,
    number: &'static str,
    name: &'static str,
    time: &'static str,
    has_capitals: bool,
}

fn forms() -> impl Strategy<Value = Form> {
    let layouts = &[
        ["", "\n", "\n"],
        ["\r\n", "\r\n\r\n", ""],
        ["", "\r", "\r"],
        ["", "", ""],
        ["[", ",", "]"],
        ["[\n\t", ",\n\t", ",\n]\n"],
    ];
    let processes = &["#", "#.0", "\"#\"", "\"client-#\"", "[\"n1\", #]"];
    let times = &["-1", "#", "#000000000", "\"#\"", "#.0", "7"];
    (
        (any::<bool>(), select(layouts), select(&ENCODINGS)),
        (select(processes), select(&["#", "#.0", "#e0", "#0e-1"]), select(&["#", ":#"])),
        (select(times), any::<bool>()),
    )
        .prop_map(
            |((is_edn, layout, encoding), (process, number, name), (time, has_capitals))| Form {
                is_edn,
                layout,
                encoding,
                process,
                number,
                name,
                time,
                has_capitals,
            },
        )
}

/// Process 1 writes 1 and 2, and then process 2 reads `seen`.
fn two_writes_and_a_read(form: &Form, seen: u8) -> Vec<u8> {
    let spell = |pattern: &str, plain: &dyn ToString| pattern.replace('#', &plain.to_string());
    let name = |plain: &str| {
        let name = if form.has_capitals { plain.to_uppercase() } else { plain.to_owned() };
        if form.is_edn { format!(":{name}") } else { format!("\"{}\"", spell(form.name, &name)) }
    };

    let nil = if form.is_edn { "nil" } else { "null" }.to_owned();
    let events = [
        (1, "invoke", "write", "1".to_owned()),
        (1, "ok", "write", "1".to_owned()),
        (1, "invoke", "write", "2".to_owned()),
        (1, "ok", "write", "2".to_owned()),
        (2, "invoke", "read", nil),
        (2, "ok", "read", spell(form.number, &seen)),
    ];
    let entries = events.into_iter().zip(1..).map(|((process, phase, function, value), time)| {
        let pairs = [
            ("process", spell(form.process, &process)),
            ("type", name(phase)),
            ("f", name(function)),
            ("value", value),
            ("time", spell(form.time, &time)),
        ];
        let colon = if form.is_edn { "" } else { ":" };
        format!(
            "{{{}}}",
            pairs.map(|(key, value)| format!("{}{colon} {value}", name(key))).join(", ")
        )
    });

    let [before, between, after] = form.layout;
    let text = format!("{before}{}{after}", entries.collect::<Vec<_>>().join(between));
    encode(&text, form.encoding)
}

proptest! {
    #![proptest_config(ProptestConfig::with_cases(1))]

    /// One case has many forms, because a start of the program costs more than a check.
    #[test]
    fn all_spellings_have_the_same_verdict(forms in prop::collection::vec(forms(), 60)) {
        let folder = TestFolder::new();
        let mut command = "check --format json".to_owned();
        for (number, form) in forms.iter().enumerate() {
            for seen in [2, 1] {
                let file = format!("{number}-{seen}");
                std::fs::write(folder.path(&file), two_writes_and_a_read(form, seen)).unwrap();
                command = format!("{command} {file}");
            }
        }

        let (reports, _) = folder.document(&command);
        for (number, form) in forms.iter().enumerate() {
            let [fresh, stale] = [0, 1].map(|second| &reports[2 * number + second]);
            prop_assert_eq!(&fresh["verdict"], "ok", "{:?}", form);
            prop_assert_eq!(&fresh["operations"], 3, "{:?}", form);
            prop_assert_eq!(&stale["anomalies"][0]["operations"], &json!([4]), "{:?}", form);
        }
    }
}

#[test]
fn a_client_with_a_name_is_checked_and_called_by_it() {
    let numbered = sequential(&[(0, "write", "1", "1"), (0, "read", "nil", "1")]);
    for name in ["final", "elara"] {
        let named = sequential(&[(7, "read", "nil", "2")]).replace('7', &format!(":{name}"));
        let summary = violation("--model register", &format!("{numbered}{named}"));
        assert!(summary.starts_with(&format!("{name}'s read is answered with 2")), "{summary}");
    }

    let lost_update = sequential(&[
        (7, "txn", "[[:append x 1]]", "[[:append x 1]]"),
        (7, "txn", "[[:r x nil]]", "[[:r x []]]"),
    ]);
    let report = json_report(&[], &lost_update.replace('7', "alice")).to_string();
    assert!(report.contains("process alice") && !report.contains("10000000000"), "{report}");

    let folder = TestFolder::new();
    folder.write("h.edn", &numbered.replace('0', "alice"));
    folder.elara("check h.edn --report page.json");
    let page: serde_json::Value = serde_json::from_str(&folder.read("page.json")).unwrap();
    assert_eq!(page["operations"][0]["who"], "alice");
}

#[test]
fn faults_are_not_operations() {
    let history = sequential(&[(0, "write", "1", "1"), (0, "read", "nil", "1")]);
    for faults in [
        r#"{:type :info, :process :nemesis, :f :kill, :value #"server-\d+"}"#,
        "{:type :invoke, :process :nemesis, :f :add} {:type :info, :process :nemesis, :f :add}",
        "{:type :invoke, :process :chaos, :f :crash} {:type :ok, :process :chaos, :f :crash}",
        "{:type :info, :process :chaos, :f :write, :value 5}",
        "{:type :invoke, :process :main, :f :read} {:type :info, :process :main, :f :partition} \
         {:type :ok, :process :main, :f :read}",
    ] {
        assert_eq!(verdict("--model register", &format!("{faults}\n{history}")), "ok", "{faults}");
    }
}

#[test]
fn a_result_may_be_omitted_if_no_other_key_could_hold_it() {
    let read =
        "{:process 0 :type :invoke :f :read :node n1} {:process 0 :type :ok :f :read :node n1}";
    assert_eq!(verdict("--model register", read), "ok");

    let lock = "{:process 0 :type :invoke :f :acquire} {:process 0 :type :ok :f :acquire :node n1}";
    assert_eq!(verdict("--model mutex", &lock.repeat(2)), "violation");
}

#[test]
fn a_comment_ends_at_any_line_end() {
    let history = sequential(&[(0, "read", "nil", "nil")]) + "; then\n";
    let history = history + &sequential(&[(0, "read", "nil", "2")]);
    for line_end in ["\r", "\r\n"] {
        let report = json_report(&["--model", "register"], &history.replace('\n', line_end));
        assert!(report.to_string().contains("first fails on line 5"), "{report}");
    }
}

#[test]
fn micro_operations_may_be_spelt_out() {
    for [write, read] in [["\":w\"", "\":r\""], [":write", ":read"], ["W", "R"]] {
        let write = format!("[[{write} x 1]]");
        let [asked, stale] = ["nil"; 2].map(|value| format!("[[{read} x {value}]]"));
        let history = sequential(&[(0, "txn", &write, &write), (1, "txn", &asked, &stale)]);
        assert_eq!(verdict("--model multi-register", &history), "violation", "{history}");
    }
}

#[test]
fn a_coarse_clock_does_not_hide_the_order_of_entries() {
    let lost = sequential(&[(0, "add", "1", "1"), (1, "read", "nil", "[]")]);
    for level in ["eventual", "every-read"] {
        let arguments = format!("--model set --consistency {level}");
        assert_eq!(verdict(&arguments, &lost.replace('{', "{:time 5 ")), "violation", "{level}");
    }
}

#[test]
fn each_key_of_a_set_or_a_counter_is_checked_alone() {
    let history = |first: &str, second: &str| {
        sequential(&[
            (0, "add", "[0 1]", "[0 1]"),
            (0, "read", "[0 nil]", &format!("[0 {first}]")),
            (0, "add", "[1 2]", "[1 2]"),
            (0, "read", "[1 nil]", &format!("[1 {second}]")),
        ])
    };

    for (model, right, wrong) in [
        ("set --consistency eventual", ["#{1}", "#{2}"], ["#{}", "#{1 2}"]),
        ("set --consistency every-read", ["#{1}", "#{2}"], ["#{}", "#{1 2}"]),
        ("g-set", ["#{1}", "#{2}"], ["#{}", "#{1 2}"]),
        ("pn-counter", ["1", "2"], ["0", "3"]),
    ] {
        let arguments = format!("--model {model}");
        assert_eq!(verdict(&arguments, &history(right[0], right[1])), "ok", "{model}");
        for (key, history) in
            [history(wrong[0], right[1]), history(right[0], wrong[1])].iter().enumerate()
        {
            let summary = violation(&arguments, history);
            let start = format!("1 of 2 keys fails; the first: on key {key}, ");
            assert!(summary.starts_with(&start), "{model}: {summary}");
        }
    }

    let unread = history("#{1}", "#{2}") + &sequential(&[(0, "add", "[2 3]", "[2 3]")]);
    assert_eq!(
        json_report(&["--model", "g-set"], &unread)["not-checked"],
        json!(["1 update too late for the final reads", "1 key on which no answer could be wrong"])
    );
}
