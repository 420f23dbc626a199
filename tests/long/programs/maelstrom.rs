//! Programs for Maelstrom get its verdicts from its command line. The nodes are those of
//! `tests/programs`.

mod convergence;
mod kafka;
mod protocol;
mod transactions;

use std::process::Command;

use serde_json::Value as Json;

use crate::programs::runnable;

/// The exit code and the output of `elara run`. `node` is a file of `tests/programs` with its
/// arguments.
pub fn run(node: &str, options: &str) -> (i32, String) {
    let mut elara = Command::new(env!("CARGO_BIN_EXE_elara"));
    elara
        .args(["run", "--node", &runnable(&format!("python3 tests/programs/{node}"))])
        .args(options.split(' '));
    let output = elara.output().expect("elara starts");
    let text = [output.stdout, output.stderr].concat();
    (output.status.code().expect("elara exits"), String::from_utf8(text).expect("it is text"))
}

/// The JSON reports of the runs with the seeds from 1 to `seeds`.
pub fn reports(node: &str, options: &str, seeds: u64) -> Vec<Json> {
    let report = |seed| {
        let (_, text) = run(node, &format!("{options} --seed {seed} --format json"));
        let document = serde_json::Deserializer::from_str(&text).into_iter().next();
        document.and_then(Result::ok).unwrap_or_else(|| panic!("{node} {options}: {text}"))
    };
    (1..=seeds).map(report).collect()
}

/// Asserts that the run with each seed of a sample is ok.
pub fn assert_ok(node: &str, options: &str) {
    for report in reports(node, options, effort::sample_size(1, 2)) {
        assert_eq!(report["verdict"], "ok", "{node} {options}: {report:#}");
    }
}

/// Asserts that with each seed of a sample the first violation is one of this checker, and has this
/// text in its message.
pub fn assert_found(node: &str, options: &str, checker: &str, text: &str) {
    for report in reports(node, options, effort::sample_size(1, 10)) {
        let first = &report["violations"][0];
        let has_text = first["message"].as_str().is_some_and(|message| message.contains(text));
        let is_found = report["verdict"] == "violation" && first["checker"] == checker && has_text;
        assert!(is_found, "{node} {options}: no `{text}` of {checker} in {report:#}");
    }
}
