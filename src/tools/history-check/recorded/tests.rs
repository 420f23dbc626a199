//! Valid histories are read, invalid ones are refused, and nothing panics.

use proptest::prelude::*;

use super::*;

fn reader<'a>(file: &str, input: impl Read + 'a) -> HistoryReader<'a> {
    HistoryReader::new(file, input, &elara_workloads::known(&[]))
}

fn read(text: &str) -> Result<Vec<HistoryEntry>, RecordedError> {
    reader("h", text.as_bytes()).collect()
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
        #inst \"2026\"} :value nil}";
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
        ("1.50", "\"1.5\""),
        ("2.0M", "2"),
        ("[#'user/f 1]", "[\"#'user/f\", 1]"),
        (r#"#"\d+\"""#, r#""\\d+\\\"""#),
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
        ("1.25e+3", "1250"),
        ("9007199254740993.0", "9007199254740993"),
        ("-0.0", "0"),
        ("-0.0250", "\"-0.025\""),
        ("1E20", "\"100000000000000000000\""),
        ("10e2000000000", "\"1e2000000001\""),
        ("1e99999999999", "\"1e99999999999\""),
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
        ("{\"f\":read}", "h:2: not JSON at column 8: expected value; put texts in double quotes"),
        ("{\"f\":1,\n\"value\":01}", "h:3: not JSON at column 10: invalid number; write it as"),
        ("{\"f\":\"\\x\"}", "h:2: not JSON at column 10: invalid escape; write a backslash as"),
        ("{\"f\":\"a\n", "found while parsing a string; end the text with a quote on its line"),
        ("{\"f\":\"\\ud800\"}", "a surrogate needs its second half"),
        ("{\"f\":1,\"f\":2}", "h:2: the entry has two keys `f`; keep one"),
    ] {
        assert_refused(&after_an_entry(text), expected);
    }

    let error = reader("h", &b"{\"f\":\"\xff\"}"[..]).find_map(Result::err);
    assert!(error.is_some_and(|error| {
        error.message.starts_with("the entry that ends here is not in UTF-8")
    }));
}

#[test]
fn an_endless_entry_does_not_fill_the_memory() {
    for (start, byte) in [("{\"value\":\"", b'a'), ("{:value \"", b'a'), ("{:value [", b' ')] {
        let endless = start.as_bytes().chain(std::io::repeat(byte));
        let error = reader("h", endless).find_map(Result::err).expect("it is refused");
        assert!(error.to_string().contains("an entry is longer than 1 MiB"), "{error}");
    }
}

#[test]
fn the_number_of_entries_is_limited() {
    let entry = "{:process :nemesis}\n";
    assert!(entries(&entry.repeat(1_000)).is_empty());
    assert_refused(&entry.repeat(1_001), "h:1001: the history has more than 1,000 entries");
}

#[test]
fn entries_of_the_nemesis_are_ignored_and_counted() {
    let text = "{:process :nemesis, :type :info, :f :start}\n{:process 0, :type :invoke, :f :read}";
    let mut reader = reader("h", text.as_bytes());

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

    let empty = |name: &str| reader(name, "{}".as_bytes()).next();
    for name in ["a.edn", "a.json"] {
        let error = empty(name).expect("there is an entry").expect_err("it has no fields");
        assert!(error.message.contains("no `process`"), "{error}");
    }

    assert!(reader("a.EDN", "  ; nothing".as_bytes()).next().is_none());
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
    let mut reader = reader("h", "{\"process\":0}\n{\"process\":0}".as_bytes());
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
    /// `digits` times 10 to the power of `exponent`, with the point anywhere and with zeros added.
    #[test]
    fn numbers_are_equal_exactly_if_their_values_are(
        digits in 1_u128..1 << 100,
        exponent in -60_i32..60,
        zeros in 0_usize..50,
        point in any::<prop::sample::Index>(),
    ) {
        let padded = format!("{digits}{}", "0".repeat(zeros));
        let (whole, fraction) = padded.split_at(1 + point.index(padded.len()));
        let shifted = exponent + fraction.len() as i32 - zeros as i32;

        let plain = value(&format!("{digits}e{exponent}"));
        prop_assert_eq!(&value(&format!("{whole}.{fraction}0E{shifted}")), &plain);
        prop_assert_ne!(&value(&format!("{}e{exponent}", digits + 1)), &plain);
        prop_assert_ne!(&value(&format!("{digits}e{}", exponent + 1)), &plain);
        prop_assert_ne!(&value(&format!("-{digits}e{exponent}")), &plain);
    }

    /// As in Jepsen: each of three threads reads the clock, and later writes its entry.
    #[test]
    fn a_log_whose_threads_are_delayed_is_accepted(
        turns in prop::collection::vec(0_usize..3, 0..99),
    ) {
        let mut steps = [0; 3];
        let mut times = [0; 3];
        // These two operations overlap, as some do in any test with several threads.
        let start = "{:process 8 :type :invoke} {:process 9 :type :invoke} {:process 8 :type :ok}";
        let mut lines = vec![start.to_owned()];
        for (now, thread) in turns.into_iter().enumerate() {
            if steps[thread] % 2 == 0 {
                times[thread] = now;
            } else {
                let phase = if steps[thread] % 4 == 1 { "invoke" } else { "ok" };
                lines.push(format!("{{:process {thread} :type :{phase} :time {}}}", times[thread]));
            }
            steps[thread] += 1;
        }
        prop_assert_eq!(read(&lines.concat()).err(), None);
    }

    #[test]
    fn arbitrary_bytes_do_not_panic(bytes in prop::collection::vec(any::<u8>(), 0..200)) {
        for start in [&b""[..], b"[", b"{:", b"{\"", b"#a"] {
            let bytes = [start, &bytes].concat();
            let _ = reader("h", bytes.as_slice()).count();
        }
    }

    #[test]
    fn malformed_histories_do_not_panic(pieces in prop::collection::vec(piece(), 0..60)) {
        let text = pieces.concat();
        for start in ["", "{:", "{\""] {
            let _ = reader("h", format!("{start}{text}").as_bytes()).count();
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
