//! The exact errors of wrong scenarios, each with its position, path, problem and fix. No input
//! makes the parser panic.

use expect_test::expect_file;
use proptest::prelude::*;

/// A scenario that uses a little of everything.
const BASE: &str = concat!(
    r#"{
  "elara": 1, "name": "base", "seed": 1,
  "system": { "kind": "raft-kv","#,
    r#" "options": { "election-timeout": ["300ms", "600ms"], "heartbeat": "60ms" } },
  "cluster": { "nodes": ["e1", "e2", "w1"], "regions": { "east": ["e1", "e2"], "west": ["w1"] } },
  "network": { "delay": { "uniform": ["1ms", "2ms"] }, "loss": 0.5,
               "links": [ { "between": ["east", "west"], "delay": "30ms" } ] },
  "workload": { "clients": [ { "count": 2, "near": "west" } ],"#,
    r#" "operations": { "write": 1 }, "routing": "leader" },
  "faults": [
    { "at": "10s", "partition": ["east", "west"], "mode": "cut", "for": "20s" },
    { "at": "30s", "heal": "all" }
  ],
  "nemesis": [ { "pause": "leader", "every": "8s", "for": "1s" } ],
  "duration": "60s",
  "checks": "default",
  "watch": { "minority": "west", "from": "12s", "to": "50s", "messages-max": 100 },
  "coverage": ["raft.elected"],
  "ablations": [ { "off": ["pre-vote"], "violates": ["stability"] } ],
  "expect": "ok"
}"#
);

fn error_of(bytes: &[u8], overrides: &[&str]) -> String {
    let overrides: Vec<String> = overrides.iter().map(|text| (*text).to_owned()).collect();
    match support::parse("s.json", bytes, &overrides) {
        Ok(scenario) => format!("nothing is wrong with {}", scenario.name),
        Err(error) => error.to_string(),
    }
}

#[test]
fn the_base_scenario_is_valid() {
    assert_eq!(error_of(BASE.as_bytes(), &[]), "nothing is wrong with base");
}

/// The text after `name:` in a block of the snapshot.
fn line<'a>(block: &'a str, name: &str) -> Option<&'a str> {
    block.lines().find_map(|line| line.strip_prefix(name)?.strip_prefix(':')).map(str::trim_start)
}

/// Each block of the snapshot has one mistake: `replace` and `by` change the base, or `set` is an
/// override. For a new case, leave the text after `error:` empty, and update the snapshots.
#[test]
fn each_mistake_is_reported_with_its_position_and_its_fix() {
    let snapshot = expect_file!["golden/scenario_errors.txt"];
    let cases = snapshot.data();
    let blocks: Vec<&str> = cases.split("\n\n").collect();
    assert!(blocks.len() > 90, "all cases are read");

    let mut actual = Vec::new();
    for block in blocks {
        let (mistake, _) = block.split_once("\nerror:").expect("a block has an error");
        let message = match (line(block, "replace"), line(block, "set")) {
            (Some(part), None) => {
                assert!(BASE.contains(part), "the base has no {part}");
                let other = line(block, "by").expect("a block says by what");
                error_of(BASE.replacen(part, other, 1).as_bytes(), &[])
            }
            (None, Some(option)) => error_of(BASE.as_bytes(), &[option]),
            _ => panic!("a block either replaces or sets: {block}"),
        };
        // An update may change the wording, but not whether a case is accepted.
        assert_eq!(
            message.contains("nothing is wrong"),
            block.contains("nothing is wrong"),
            "{block}\n{message}"
        );
        actual.push(format!("{mistake}\nerror: {message}\n"));
    }
    snapshot.assert_eq(&actual.join("\n"));
}

#[test]
fn a_file_that_is_no_scenario_is_refused() {
    let deep = "[".repeat(200_000);
    let large = vec![b' '; (16 << 20) + 1];
    let cases: [(&[u8], &str); 12] = [
        (b"", "s.json: the file is empty; `elara new NAME` writes a scenario to start from"),
        (b" \n ", "s.json: the file is empty; `elara new NAME` writes a scenario to start from"),
        (
            b"[]",
            "s.json:1:1: expected an object (the scenario), found a list; \
             write an object with `elara`, `name`, `cluster`, `duration` and `system`",
        ),
        (
            b"{}",
            "s.json:1:1: the scenario lacks the key `elara`; add `elara`: the version of the \
             format: 1",
        ),
        (b"{\"elara\": 1,\n  \"name\"", "s.json:2:8: not JSON: the file ends too early; add `}`"),
        (b"{\"elara\": 1e999}", "s.json:1:15: not JSON: number out of range"),
        (
            b"\x01\x02",
            "s.json:1:1: not JSON: this is not an object; a scenario begins with `{`, and `elara \
             new NAME` writes one",
        ),
        (b"{\"a\": \"\xff\"}", "s.json: line 1 is not UTF-8 text; save the file as UTF-8"),
        (b"{\x00}\x00", "s.json: not UTF-8 text: it has zero bytes; save the file as UTF-8"),
        (
            b"\xef\xbb\xbf{} {}",
            "s.json:1:4: not JSON: the scenario has ended before this; \
             remove it, or an extra closing bracket above",
        ),
        (
            deep.as_bytes(),
            "s.json:1:128: not JSON: recursion limit exceeded; lists and objects may be nested 128 \
             deep",
        ),
        (&large, "s.json: the file is larger than 16 MiB; a scenario is a JSON file of a few KiB"),
    ];

    for (bytes, message) in cases {
        assert_eq!(error_of(bytes, &[]), message);
    }
}

/// A system may cast a count to 32 bits, which would truncate a larger one. Limits keep all 64
/// bits.
#[test]
fn a_count_that_does_not_fit_32_bits_is_refused() {
    let set = |option: &str| error_of(BASE.as_bytes(), &[&format!("system.options.{option}")]);
    assert_eq!(set("window=4294967295"), "nothing is wrong with base");
    assert_eq!(
        set("window=4294967296"),
        "--set system.options.window=4294967296: system.options.window: \
         expected a whole number from 1 to 4294967295, found the number 4294967296"
    );
    assert_eq!(set("snapshot-every=4294967296"), "nothing is wrong with base");
}

#[test]
fn an_error_shows_the_line_it_is_about() {
    let text = BASE.replace("\"heal\"", "\"hael\"");
    let error = support::parse("s.json", text.as_bytes(), &[]).expect_err("it is wrong");

    let excerpt = error.excerpt.expect("it is about a line");
    assert_eq!(excerpt.line, r#"    { "at": "30s", "hael": "all" }"#);
    assert_eq!(&excerpt.line[excerpt.column - 1..excerpt.column + 5], "\"hael\"");
}

/// The base scenario with a few ranges of bytes replaced, so that it may no longer be JSON.
fn mutated() -> impl Strategy<Value = Vec<u8>> {
    let piece = prop_oneof![
        Just(b"\"".to_vec()),
        Just(b"{".to_vec()),
        Just(b"]".to_vec()),
        Just(b",".to_vec()),
        Just(b"null".to_vec()),
        Just(b"-1e308".to_vec()),
        Just(b"99999999999999999999".to_vec()),
        Just(b"\"all\"".to_vec()),
        Just(b"[[]]".to_vec()),
        Just("\"\u{1f4a5}\"".as_bytes().to_vec()),
        prop::collection::vec(any::<u8>(), 0..4),
    ];

    let edit = (any::<prop::sample::Index>(), 0_usize..12, piece);
    prop::collection::vec(edit, 1..5).prop_map(|edits| {
        let mut bytes = BASE.as_bytes().to_vec();
        for (position, length, piece) in edits {
            let from = position.index(bytes.len());
            let to = (from + length).min(bytes.len());
            bytes.splice(from..to, piece);
        }
        bytes
    })
}

/// A value of the tree replaced by another value, so that the text stays JSON.
fn retyped() -> impl Strategy<Value = String> {
    let values: Vec<&str> = BASE.split('"').skip(1).step_by(2).collect();
    let other = prop::sample::select(vec![
        "null",
        "true",
        "0",
        "-1",
        "1.5",
        "18446744073709551616",
        "\"\"",
        "\"1000h\"",
        "\"all\"",
        "\"e1\"",
        "[]",
        "{}",
        "[\"e1\"]",
        "[[[]]]",
        "{\"uniform\":[]}",
        "{\"leader\":{}}",
        "\"-0.000000001s\"",
    ]);

    (prop::sample::select(values), other)
        .prop_map(|(value, other)| BASE.replacen(&format!("\"{value}\""), other, 1))
}

/// A plain `&str` as the strategy would compile its expression again for each case.
fn overrides() -> impl Strategy<Value = String> {
    proptest::string::string_regex(r#"[a-z.\[\]0-9="{}:]{0,24}"#).expect("it is valid")
}

proptest! {
    #![proptest_config(ProptestConfig::with_cases(effort::sample_size(256, 10_000)))]

    #[test]
    fn no_bytes_make_the_parser_panic(bytes in prop::collection::vec(any::<u8>(), 0..200)) {
        error_of(&bytes, &[]);
    }

    #[test]
    fn no_damage_to_a_scenario_makes_the_parser_panic(bytes in mutated()) {
        error_of(&bytes, &[]);
    }
}

// The hint for an unknown key searches the whole schema, so these cases are slower.
proptest! {
    #![proptest_config(ProptestConfig::with_cases(effort::sample_size(24, 2_000)))]

    #[test]
    fn no_value_of_a_wrong_type_makes_the_parser_panic(text in retyped()) {
        error_of(text.as_bytes(), &[]);
    }

    #[test]
    fn no_override_makes_the_parser_panic(option in overrides()) {
        error_of(BASE.as_bytes(), &[&option]);
    }
}

#[test]
fn a_recorded_file_cannot_appear_twice() {
    let inputs = r#""inputs": { "directory": "/", "files": { "/a": "absent", "/a": "absent" } }"#;
    let error = error_of(BASE.replace(r#""expect": "ok""#, inputs).as_bytes(), &[]);
    assert!(error.contains("the key `/a` appears twice"), "{error}");
}
