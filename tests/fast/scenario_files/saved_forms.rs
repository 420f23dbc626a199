//! Scenario files as editors and scripts save them give the same scenario, or the cause.

use elara_scenario::Scenario;
use support::folder::SPLIT;

fn parse(text: &str) -> Result<Scenario, String> {
    support::parse("s.json", text.as_bytes(), &[]).map_err(|error| error.to_string())
}

#[test]
fn line_ends_and_a_fraction_of_zero_change_nothing() {
    let clean = parse(SPLIT).expect("it is valid");
    for text in [
        SPLIT.replace('\n', "\r\n"),
        SPLIT.replace('\n', "\r"),
        SPLIT.replace(": 1,", ": 1.0,").replace(": 3 ", ": 3.00 "),
    ] {
        assert_eq!(parse(&text).as_ref(), Ok(&clean), "{text}");
    }
}

#[test]
fn an_error_names_its_cause() {
    for (text, cause) in [
        (SPLIT.replace(": 3 ", ": 3.01 "), "found the number 3.01"),
        (
            format!("```json\n{SPLIT}\n```\n"),
            "s.json:1:1: not JSON: this marks a block of Markdown",
        ),
    ] {
        let error = parse(&text).expect_err(cause);
        assert!(error.contains(cause), "{error}");
    }
}
