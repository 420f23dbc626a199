//! `elara replay` and `expect_fixed` give each record the same verdict.

use std::panic::{AssertUnwindSafe, catch_unwind};

use elara::book::system;
use elara::testing::expect_fixed;
use serde_json::{Value, json};
use support::folder::TestFolder;
use support::program::out;
use support::stderr;

#[test]
fn the_command_and_the_test_agree() {
    let text = include_str!("../../../scenarios/without/write-ahead-log.json");
    let mut record: Value = text.parse().unwrap();
    record["expect"] = json!("ok");
    let checker = record["failure"]["checker"].as_str().unwrap().to_owned();
    // Nothing then explains another digest.
    record["failure"].as_object_mut().unwrap().remove("settings");
    record["failure"]["digest"] = json!("0");
    let system = system(record["system"]["kind"].as_str().unwrap());

    let known = json!([{ "name": "bug 1", "checker": checker, "matching": "" }]);
    let place = TestFolder::new();
    for (key, value, code, says) in [
        ("about", json!("unchanged"), 1, &*checker),
        ("known", known, 3, "has the known failure `bug 1`"),
        ("without", json!([]), 0, "not reproduced"),
    ] {
        let mut edited = record.clone();
        edited[key] = value;
        place.write("record.json", &edited.to_string());

        let output = place.elara("replay record.json");
        let printed = out(&output) + &stderr(&output);
        let words = printed.split_whitespace().collect::<Vec<_>>().join(" ");
        assert!(output.status.code() == Some(code) && words.contains(says), "{key}: {printed}");
        assert!(words.contains("no recorded input has changed"), "{key}: {printed}");

        let path = place.path("record.json");
        let test = catch_unwind(AssertUnwindSafe(|| expect_fixed(system, path.to_str().unwrap())));
        let message = test.err().map(|panic| *panic.downcast::<String>().unwrap());
        assert_eq!(message.is_none(), code == 0, "{key}: {message:?}");
        assert!(message.iter().all(|it| it.contains(says)), "{key}: {message:?}");
        assert_eq!(message.is_some_and(|it| it.contains(": Unknown: ")), code == 3, "{key}");
    }
}
