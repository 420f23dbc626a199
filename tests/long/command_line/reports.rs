//! The failure report of each ablation is short, and contains no internal ids.

use std::process::Command;

use elara_cli::pairs::{AblateOptions, ablate};
use elara_explore::seeds::Seeds;
use elara_explore::sweep::{SweepOptions, sweep};
use elara_explore::testing::{CaseRole, ShrinkBudget, check_case};
use elara_report::ablate::AblationReport;
use elara_report::text::{Detail, Style};
use elara_report::{self as report, junit};
use elara_scenario::expectations::{Checks, PairedRun};
use elara_scenario::{Scenario, ScenarioFile};
use expect_test::expect_file;
use serde_json::Value;
use support::book::shipped;

/// The files of the shortest failure without each pattern.
fn records() -> Vec<String> {
    let entries = std::fs::read_dir("scenarios/without").expect("there is a folder");
    let paths = entries.map(|entry| entry.expect("a file").path().display().to_string());
    let mut files: Vec<String> = paths.collect();
    files.sort();
    assert!(files.len() > 40, "{files:?}");
    files
}

fn elara(arguments: &str) -> String {
    let output = Command::new(env!("CARGO_BIN_EXE_elara")).args(arguments.split(' ')).output();
    String::from_utf8(output.expect("the program starts").stdout).expect("it is text")
}

fn assert_short(command: &str) {
    let text = elara(command);
    let rows: usize = text.lines().map(|line| line.chars().count().div_ceil(80).max(1)).sum();
    assert!(rows <= 35, "{command} takes {rows} rows:\n{text}");

    assert!(text.starts_with("Violation: ") && text.contains("\nTimeline\n"), "{text}");
    assert!(text.lines().last().is_some_and(|line| line.starts_with("Next ")), "{text}");
    let has_root_cause = |text: &str| text.contains(", root cause: ");
    assert!(has_root_cause(&text) || !has_root_cause(&elara(&format!("{command} -v"))), "{text}");
}

#[test]
fn a_recorded_failure_fits_in_35_rows() {
    for file in records() {
        assert_short(&format!("replay {file}"));
    }
}

#[test]
fn the_failures_of_the_two_stories_fit_in_35_rows() {
    assert_short("run west-coast-partition --without majority-quorum");
    assert_short("run total-power-failure --without write-ahead-log");
}

/// The report of a scenario that passes, as text and as JSON.
fn passing_report(name: &str) -> (String, Value) {
    let report: Value = elara(&format!("run {name} --format json")).parse().unwrap();
    assert_eq!(report["verdict"], "ok");
    assert!(report["held"].as_array().unwrap().contains(&"durability".into()), "{report}");

    let text = elara(&format!("run {name}"));
    assert!(text.lines().count() <= 35, "{text}");
    (text, report)
}

#[test]
fn the_partition_report_shows_which_side_refused_writes() {
    let (text, report) = passing_report("west-coast-partition");
    let seconds = |outage: &Value| outage["length-ns"].as_u64().unwrap() / 1_000_000_000;
    let west = &report["groups"]["west"];
    assert_eq!(seconds(&report["longest-outage"]), 0);
    assert_eq!(seconds(&west["longest-write-outage"]), 60);
    assert!(west["refused-writes"].as_u64() > Some(0), "{west}");

    expect_file!["snapshots/west-coast-partition.txt"].assert_eq(&text);
}

#[test]
fn the_power_failure_report_shows_which_nodes_replayed_a_log() {
    let (text, report) = passing_report("total-power-failure");
    assert_eq!(report["lost-writes"], 0);
    assert!(report["failover"].is_object() && report["failover"]["is-unfinished"] != true);

    expect_file!["snapshots/total-power-failure.txt"].assert_eq(&text);
}

/// The first word that is the id of a node or of a request (`s12.3`), or a digest.
fn first_id(text: &str) -> Option<&str> {
    let is_number = |text: &str| !text.is_empty() && text.bytes().all(|byte| byte.is_ascii_digit());
    let words = text.split(|symbol: char| !symbol.is_alphanumeric() && !".#".contains(symbol));
    words.map(|word| word.trim_end_matches('.').trim_start_matches("0x")).find(|word| {
        let request = word.strip_prefix('s').and_then(|rest| rest.split_once('.'));
        word.contains("node#")
            || request.is_some_and(|(session, number)| is_number(session) && is_number(number))
            || word.len() == 16 && word.bytes().all(|byte| byte.is_ascii_hexdigit())
    })
}

/// Everything that a search or a test prints about the failure of this scenario with its seed.
fn reports(scenario: &Scenario, checker: &str) -> Vec<String> {
    let system = shipped(&scenario.system);
    let verbose = Style { detail: Detail::Verbose, ..Style::default() };

    let seeds = Seeds { from: scenario.seed, to: scenario.seed };
    let swept = sweep(system, scenario, &SweepOptions { seeds, ..SweepOptions::default() });
    let swept = [swept.expect("it runs")];
    assert_eq!(swept[0].causes.len(), 1, "{}", scenario.name);
    let json = serde_json::to_string_pretty(&swept).expect("it is plain data");

    let pair = PairedRun {
        off: scenario.without.clone(),
        violates: vec![checker.to_owned()],
        within_seeds: scenario.seed,
    };
    let mut paired = ScenarioFile::from(Scenario { without: Vec::new(), ..scenario.clone() });
    paired.annotations.ablations = vec![pair];
    let rows = ablate(system, &paired, &AblateOptions { seeds: 1, ..AblateOptions::default() });
    let ablated = AblationReport { rows: rows.expect("it runs"), ..AblationReport::default() };
    assert!(ablated.rows[0].off_result.is_some(), "{}", scenario.name);

    vec![
        report::sweep::render(&swept[0], verbose),
        json.lines().filter(|line| !line.contains("digest\": ")).collect(),
        junit::render_sweeps(&swept),
        report::ablate::render(&ablated, verbose),
        check_case(
            system,
            scenario,
            CaseRole::Later,
            Some(ShrinkBudget { runs: 0, ..ShrinkBudget::default() }),
        )
        .expect_err("it fails")
        .split_inclusive(' ')
        .filter(|word| !word.starts_with("ELARA_DIGEST="))
        .collect(),
    ]
}

#[test]
fn no_report_of_a_search_or_a_test_has_an_id() {
    let mut problems = Vec::new();
    let mut messages_with_ids = 0;
    for file in records() {
        let ScenarioFile { scenario, annotations } = support::load_file(&file);
        let checker = annotations.failure.expect("it records a failure").id.checker;

        // With all checkers on, the reports also name the first broken rule.
        let all = Scenario { checks: Checks::default(), ..scenario.clone() };
        let run = support::run(&all, all.seed, &[]);
        messages_with_ids += run
            .violations
            .iter()
            .filter(|violation| first_id(&violation.message).is_some())
            .count();
        let is_found = run.conclusive_violations().any(|violation| violation.checker == checker);

        let mut texts = reports(if is_found { &all } else { &scenario }, &checker);
        texts.push(elara(&format!("run {file} --set expect=ok --format junit")));
        assert!(texts[texts.len() - 1].contains("<failure "), "{file}");
        problems.extend(
            texts.iter().filter_map(|text| Some(format!("{} in\n{text}", first_id(text)?))),
        );
    }

    assert!(
        messages_with_ids > 5,
        "only {messages_with_ids} messages of checkers have an id, so this tests little"
    );
    assert!(problems.is_empty(), "{}", problems.join("\n"));
}
