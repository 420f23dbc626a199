//! Valid histories are read, invalid ones are refused, and nothing panics.

use proptest::prelude::*;

use super::*;

fn read(text: &str) -> Result<Vec<HistoryEntry>, RecordedError> {
    HistoryReader::new("h", text.as_bytes()).collect()
}

fn entries(text: &str) -> Vec<HistoryEntry> {
    read(text).unwrap_or_else(|error| panic!("{error}"))
}

/// The only value of a history of one invocation.
fn value(edn: &str) -> Value {
    let text = format!("{{:process 0, :type :invoke, :f :write, :value {edn}}}");
    entries(&text).remove(0).value
}

fn assert_refused(text: &str, expected_message: &str) {
    let error = read(text).expect_err(text).to_string();
    assert!(error.contains(expected_message), "{text}\n{error}");
}

#[test]
fn all_file_formats_give_the_same_entries() {
    let lines = "{\"index\":4,\"process\":1,\"type\":\"invoke\",\"f\":\"cas\",\
        \"value\":[7,[1,\"x\"]],\"time\":9}\n\
        {\"index\":5,\"process\":1,\"type\":\"ok\",\"f\":\"cas\",\
        \"value\":null,\"time\":10,\"error\":{\"a\":[1.5e3]}}\n";
    let edn = "; a comment\n\
        #jepsen.history.Op{:index 4, :process 1, :type :invoke, :f :cas, :value [7 [1 \"x\"]], \
        :time 9}\n\
        #_ {:process nobody} {:index 5 :process 1 :type :ok :f :cas :time 10 :error #error {:at \
        #inst \"2026\"}}";
    let array = format!("[{}]", lines.trim().replace('\n', ",\n"));

    let expected = entries(lines);
    assert_eq!(expected.len(), 2);
    assert_eq!((expected[0].index, expected[0].process, expected[0].time), (4, 1, Some(9)));
    assert_eq!(expected[0].value.to_string(), "[7, [1, \"x\"]]");
    assert_eq!(&*expected[1].function, "cas");
    assert_eq!(expected[1].invoked.as_ref().map(|invoked| invoked.line), Some(1));

    let without_lines = |mut entries: Vec<HistoryEntry>| {
        for entry in &mut entries {
            entry.line = 0;
            if let Some(invoked) = &mut entry.invoked {
                invoked.line = 0;
            }
        }
        entries
    };
    let expected = without_lines(expected);
    for text in [array, edn.to_owned(), format!("[{edn}]"), format!(" ({edn})\n")] {
        assert_eq!(without_lines(entries(&text)), expected, "{text}");
    }
}

#[test]
fn all_edn_forms_are_values() {
    for (edn, expected) in [
        ("nil", "nil"),
        ("-3", "-3"),
        ("+3", "3"),
        ("3N", "3"),
        ("123456789012345678901N", "\"123456789012345678901\""),
        ("1/2", "\"1/2\""),
        ("1.50", "\"1.50\""),
        ("true", "\"true\""),
        (":a/b", "\"a/b\""),
        ("sym$1", "\"sym$1\""),
        (r#""a\"\\\n\u00e9""#, "\"a\\\"\\\\\\né\""),
        ("\"two\nlines\\\\\"", r#""two\nlines\\""#),
        (r"[\a \newline \u0041 \( \space]", r#"["a", "\n", "A", "(", " "]"#),
        ("#{3 1 2}", "[1, 2, 3]"),
        ("{:b 1, :a [2]}", "[[\"a\", [2]], [\"b\", 1]]"),
        ("(1 #_ (2 #_ 3 4) 5)", "[1, 5]"),
        ("#object[java.lang.Object 0x1f \"o\"]", "[\"java.lang.Object\", \"0x1f\", \"o\"]"),
        ("##Inf", "\"##Inf\""),
        ("#\"[a-z]\"", "\"[a-z]\""),
    ] {
        assert_eq!(value(edn).to_string(), expected, "{edn}");
    }
}

#[test]
fn json_values_keep_their_precision() {
    let text = |value: &str| {
        format!("{{\"process\":0,\"type\":\"invoke\",\"f\":\"write\",\"value\":{value}}}")
    };

    for (written, expected) in [
        ("9007199254740993", "9007199254740993"),
        ("-9223372036854775808", "-9223372036854775808"),
        ("9223372036854775808", "\"9223372036854775808\""),
        ("[18446744073709551617]", "[\"18446744073709551617\"]"),
        ("{\"a\":2,\"a\":1}", "[[\"a\", 1], [\"a\", 2]]"),
        ("1.25e+3", "\"1.25e+3\""),
        ("false", "\"false\""),
        (r#""\ud83d\ude00\t\/""#, "\"😀\\t/\""),
        ("{\"b\":1,\"a\":{}}", "[[\"a\", []], [\"b\", 1]]"),
    ] {
        assert_eq!(entries(&text(written))[0].value.to_string(), expected);
    }

    for wrong in
        ["01", "1.", ".5", "-", "1e", "+1", "NaN", "'a'", "\"\\x\"", "\"\\ud800\"", "\"a\nb\""]
    {
        assert!(read(&text(wrong)).is_err(), "{wrong}");
    }
}

#[test]
fn an_error_in_json_names_its_position_in_the_file_and_a_fix() {
    let after_an_entry = |text: &str| format!("{{\"process\":\"nemesis\"}}\n  {text}");
    for (text, expected) in [
        ("{\"f\":read}", "h:2: not JSON at column 8: expected value; put texts and keys in double"),
        ("{\"f\":1,\n\"value\":01}", "h:3: not JSON at column 10: invalid number; write it as"),
        ("{\"f\":\"\\x\"}", "h:2: not JSON at column 10: invalid escape; write a backslash as"),
        ("{\"f\":\"a\n", "found while parsing a string; end the text with a quote on its line"),
        ("{\"f\":\"\\ud800\"}", "a surrogate needs its second half"),
        ("{\"f\":1,\"f\":2}", "h:2: the entry has two keys `f`; keep one"),
    ] {
        assert_refused(&after_an_entry(text), expected);
    }

    let error = HistoryReader::new("h", &b"{\"f\":\"\xff\"}"[..]).find_map(Result::err);
    assert!(error.is_some_and(|error| {
        error.message.starts_with("the entry that ends here is not in UTF-8")
    }));
}

#[test]
fn an_unterminated_string_does_not_fill_the_memory() {
    let endless = std::io::Read::chain(&b"{\"value\":\""[..], std::io::repeat(b'a'));
    let error = HistoryReader::new("h", endless).find_map(Result::err).expect("it is refused");
    assert!(error.to_string().contains("an entry is longer than 1 MiB"), "{error}");
}

#[test]
fn entries_of_the_nemesis_are_ignored_and_counted() {
    let text = "{:process :nemesis, :type :info, :f :start}\n{:process 0, :type :invoke, :f :read}";
    let mut reader = HistoryReader::new("h", text.as_bytes());

    let entry = reader.next().expect("there is an entry").expect("the entry is valid");
    assert_eq!((entry.line, entry.index), (2, 1), "the ignored entry has an index too");
    assert!(reader.next().is_none());
    assert_eq!(reader.ignored(), 1);
}

#[test]
fn ignored_entries_need_no_index() {
    let start = "{:process :nemesis :type :info :f :start}\n";
    let invoke = |process: u32, index: &str| {
        format!("{{:process {process} :type :invoke :f :read {index}}}\n")
    };

    let text = [start, &invoke(0, ":index 0"), start, start, &invoke(1, ":index 1")].concat();
    let indices: Vec<u64> = entries(&text).iter().map(|entry| entry.index).collect();
    assert_eq!(indices, [0, 1]);

    assert_refused(
        &[&invoke(0, ":index 4"), start, &invoke(1, ":index 4")].concat(),
        "h:3: index 4",
    );
    assert_refused(&(invoke(0, "") + &invoke(1, ":index 0")), "h:2: index 0 comes after index 0");
}

#[test]
fn the_syntax_is_detected_from_the_first_bytes_or_the_name() {
    assert!(entries("").is_empty() && entries(" \n").is_empty() && entries("[]").is_empty());
    assert!(entries("\u{feff}[]").is_empty());

    let map = "{,:process 0 :type :invoke :f :read}";
    assert_eq!(entries(map).len(), 1);

    let empty = |name: &str| HistoryReader::new(name, "{}".as_bytes()).next();
    for name in ["a.edn", "a.json"] {
        let error = empty(name).expect("there is an entry").expect_err("it has no fields");
        assert!(error.message.contains("no `process`"), "{error}");
    }

    assert!(HistoryReader::new("a.EDN", "  ; nothing".as_bytes()).next().is_none());
}

#[test]
fn entries_out_of_order_are_refused() {
    let invoke = |process: u32, rest: &str| {
        format!("{{:process {process} :type :invoke :f :read {rest}}}\n")
    };

    assert_refused(
        &(invoke(0, ":index 3") + &invoke(1, ":index 3")),
        "h:2: index 3 comes after index 3",
    );

    let back = invoke(0, ":time 20000000") + &invoke(1, ":time 8");
    assert_refused(&back, "h:2: time goes back from 20000000 to 8");

    let slightly = invoke(0, ":time 9") + &invoke(1, ":time 8");
    assert_eq!(entries(&slightly).len(), 2, "clocks are read a little before entries are written");

    let late = invoke(0, ":index 0 :time 9") + &invoke(1, ":index 1 :time 8");
    assert_eq!(entries(&late).len(), 2, "the index decides");
}

#[test]
fn the_first_error_ends_the_iteration() {
    let mut reader = HistoryReader::new("h", "{\"process\":0}\n{\"process\":0}".as_bytes());
    assert!(reader.next().is_some_and(|entry| entry.is_err()));
    assert!(reader.next().is_none());
}

#[test]
fn deep_nesting_is_refused_and_does_not_exhaust_the_stack() {
    for open in ["[", "(", "#{", "{1 ", "#a ", "#_", "{"] {
        let text = format!("{{:process 0 :value {}", open.repeat(100_000));
        assert_refused(&text, "nested");
    }

    for (open, close) in [("[", "]"), ("{\"a\":", "}")] {
        let text = format!("{{\"value\":{}1", open.repeat(20_000));
        assert_refused(&text, "cut off");
        assert_refused(&format!("{text}{}}}", close.repeat(20_000)), "nested");
    }
}

/// Tokens that reach deep into the parser.
fn piece() -> impl Strategy<Value = String> {
    let pieces: Vec<&str> = "{ } [ ] ( ) #{ #_ #inst # ## \" \\ \\u00 \\ud800 ; , : :process \
        \"process\" 0 -1 1/2 3N nil null :invoke \"ok\" :type \"type\" :f \"f\" :value \"value\" \
        \"index\" \"time\" 1e9 \\a \n"
        .split(' ')
        .collect();
    prop_oneof![
        8 => prop::sample::select(pieces).prop_map(|piece| format!("{piece} ")),
        1 => any::<String>(),
    ]
}

proptest! {
    #[test]
    fn arbitrary_bytes_do_not_panic(bytes in prop::collection::vec(any::<u8>(), 0..200)) {
        for start in [&b""[..], b"[", b"{:", b"{\"", b"#a"] {
            let bytes = [start, &bytes].concat();
            let _ = HistoryReader::new("h", bytes.as_slice()).count();
        }
    }

    #[test]
    fn malformed_histories_do_not_panic(pieces in prop::collection::vec(piece(), 0..60)) {
        let text = pieces.concat();
        for start in ["", "{:", "{\""] {
            let _ = HistoryReader::new("h", format!("{start}{text}").as_bytes()).count();
        }
    }

    /// A truncated file gives an error, unless it ends between two entries.
    #[test]
    fn a_cut_off_file_is_refused_unless_it_ends_between_two_entries(at in 0_usize..200) {
        for text in [
            "{\"process\":0,\"type\":\"invoke\",\"f\":\"write\",\"value\":[1,\"a\"]}\n\
             {\"process\":0,\"type\":\"ok\",\"f\":\"write\"}\n",
            "#op{:process 0 :type :invoke :f :write :value [1 \"a\" #{}]}\n#op{:process 0 :type \
             :ok :f :write :value 1}\n",
        ] {
            let cut = &text[..at.min(text.len())];
            let ends_after_entry = ["}\n", "}"].iter().any(|end| cut.ends_with(end))
                && cut.matches('{').count() == cut.matches('}').count();
            let ends_in_tag = cut.rsplit('\n').next().is_some_and(|line| "#op".starts_with(line));

            let is_valid = ends_after_entry || ends_in_tag || cut.is_empty();
            prop_assert_eq!(read(cut).is_ok(), is_valid, "{}", cut);
        }
    }
}
