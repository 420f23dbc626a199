//! Generates `docs/patterns.md`, the pages in `docs/patterns/`, their records (a small scenario
//! that fails without each pattern), and the pictures in `docs/pictures/`. `tests/update` writes
//! them. Only a record that no longer fails is shrunk again, so you may improve one by hand.

use std::collections::BTreeSet;
use std::fs;
use std::path::{Path, PathBuf};
use std::process::Command;

use elara::book::SCENARIOS;
use elara_checkers::Severity;
use elara_cli::patterns::WITHOUT;
use elara_explanation::Explanation;
use elara_explore::failure::Failure;
use elara_explore::seeds::Seeds;
use elara_explore::shrink::explained::explain;
use elara_explore::shrink::{ShrinkOptions, shrink};
use elara_explore::sweep::{SweepOptions, sweep};
use elara_patterns::PATTERNS;
use elara_report::diagram::render;
use elara_report::scene::Scene;
use elara_run::options::RunOptions;
use elara_run::report::RunVerdict;
use elara_scenario::expectations::{Expectation, RecordedFailure};
use elara_scenario::{Annotations, Scenario, ScenarioFile};
use expect_test::expect_file;
use support::book::run;
use support::book::shipped;

use super::pages::documentation;

const REMEDY: &str = "run `tests/update`";
/// An explanation is for people who have a minute.
const SENTENCES_MAX: usize = 18;
/// The most operations that a record may list in a script.
const OPERATIONS_MAX: usize = 20;
/// The number of seeds in which to look for a failure that harms a client.
const SEEDS_MAX: u64 = 50;
/// The budget for shrinking one failure.
const RUNS_MAX: u64 = 10_000;

#[test]
fn the_text_without_each_pattern_agrees_with_its_run() {
    let is_updating = std::env::var_os("UPDATE_EXPECT").is_some();
    let mut problems = Vec::new();
    for pattern in PATTERNS {
        let paired = paired(pattern.name);
        if paired.is_empty() {
            continue;
        }

        let path = path(&format!("scenarios/{WITHOUT}/{}.json", pattern.name));
        let recorded = fs::read(&path).ok();
        let recorded = recorded.and_then(|text| support::parse_file(pattern.name, &text, &[]).ok());
        let current = recorded.as_ref().filter(|record| is_shrunk_from(record, &paired));
        // The search for a clearer run takes a minute for all patterns.
        let current =
            current.filter(|record| !is_updating || is_clear(record, pattern.name, &paired));

        let mut fresh = current.and_then(explained_again);
        if is_updating && fresh.is_none() {
            fresh =
                explained_again(&shrink_to_record(pattern.name, &clearest(pattern.name, &paired)));
        }

        if fresh.is_none() || fresh != recorded {
            problems.push(pattern.name);
        }
        if is_updating && let Some(fresh) = fresh {
            fs::create_dir_all(path.parent().expect("it is in a folder")).expect("there is room");
            fs::write(&path, fresh.to_json()).expect("there is room");
        }
    }

    assert!(
        is_updating || problems.is_empty(),
        "the runs without {problems:?} are stale: {REMEDY}"
    );

    for (file, text) in &documentation(&scenarios_from_disk()) {
        assert_fresh(&format!("docs/{file}"), text);
    }

    for entry in fs::read_dir(path("docs/patterns")).expect("the pages exist") {
        let page = entry.expect("a file").path();
        if !PATTERNS.iter().any(|pattern| page.ends_with(format!("{}.md", pattern.name))) {
            assert!(is_updating, "{} belongs to no pattern: {REMEDY}", page.display());
            fs::remove_file(page).expect("the folder is writable");
        }
    }
}

/// The playground shows both runs. A run that is *unknown* with the pattern would not show that the
/// pattern helps.
#[test]
fn each_small_run_is_ok_with_its_pattern() {
    for (name, off) in scenarios_from_disk().iter().filter(|(name, _)| name.starts_with(WITHOUT)) {
        let on = &Scenario { without: Vec::new(), ..off.scenario.clone() };
        let report = run(on, &RunOptions::default()).expect("it runs");
        assert_eq!(report.verdict, RunVerdict::Ok, "{name}: {report}");
    }
}

/// The runs that the README and the first guide show: the cut between the coasts with and without
/// the pattern that it needs, and the loss of all power.
const SHOWN: &[(&str, &[&str])] = &[
    ("west-coast-partition", &[]),
    ("west-coast-partition", &["majority-quorum"]),
    ("total-power-failure", &[]),
];

#[test]
fn the_readme_shows_runs_as_they_are() {
    for (name, without) in SHOWN {
        let scenario = support::load(&format!("scenarios/{name}.json"));
        let without: Vec<String> = without.iter().map(|&off| off.to_owned()).collect();
        let file = [&[(*name).to_owned()], &without[..]].concat().join("-without-");
        let options = RunOptions { keep_trace: true, without, ..RunOptions::default() };
        let report = run(&scenario, &options).expect("it runs");

        let found = report.violations.iter().find(|found| !found.is_excused());
        let explanation = found.map(|found| Explanation::of(&scenario, &report, found));
        // The README tells the steps in its own words.
        let scene = Scene { explanation: Vec::new(), ..Scene::of(&report, explanation.as_ref()) };
        assert_fresh(&format!("docs/pictures/{file}.svg"), &render(&report, &scene));
    }
}

#[test]
fn the_first_guide_has_the_timeline_of_the_first_run() {
    const GUIDE: &str = "docs/tutorials/getting-started.md";
    let (first_run, _) = SHOWN[0];
    let run = Command::new(env!("CARGO_BIN_EXE_elara")).args(["run", first_run]).output();
    let explanation =
        String::from_utf8(run.expect("the program starts").stdout).expect("it is text");

    let timeline = |text: &str| {
        let (_, from) = text.split_once("\nTimeline\n").expect("it has a timeline");
        let lines = from.lines().take_while(|line| !line.is_empty() && *line != "```");
        lines.flat_map(|line| [line, "\n"]).collect::<String>()
    };
    let guide = fs::read_to_string(path(GUIDE)).expect("it is there");
    assert_fresh(GUIDE, &guide.replace(&timeline(&guide), &timeline(&explanation)));
}

/// Checks that a generated file is up to date, or writes it if `UPDATE_EXPECT` is set.
fn assert_fresh(file: &str, text: &str) {
    expect_file![path(file)].assert_eq(text);
}

/// The shipped scenarios, read from their files. The binary has those of its last build.
fn scenarios_from_disk() -> Vec<(String, ScenarioFile)> {
    let named = |(name, _): &(&str, _)| {
        (name.to_string(), support::load_file(&format!("scenarios/{name}.json")))
    };
    SCENARIOS.iter().map(named).collect()
}

fn path(file: &str) -> PathBuf {
    Path::new(env!("CARGO_MANIFEST_DIR")).join(file)
}

/// The shipped scenarios that switch off only this pattern, each with only that paired run.
/// Incidents are left out: they show how one product missed a pattern, and the lesson explains a
/// different failure.
fn paired(pattern: &str) -> Vec<(String, ScenarioFile)> {
    let named = |file: String| {
        let mut content = support::load_file(&file);
        content.annotations.ablations.retain(|pair| pair.off == [pattern]);
        let name = file.strip_prefix("scenarios/")?.strip_suffix(".json")?.to_owned();
        (!content.annotations.ablations.is_empty() && !name.starts_with("incidents/"))
            .then_some((name, content))
    };
    support::shipped().into_iter().filter_map(named).collect()
}

/// Whether the record was shrunk from one of these scenarios. They may have been renamed since.
fn is_shrunk_from(record: &ScenarioFile, paired: &[(String, ScenarioFile)]) -> bool {
    let command = record.annotations.failure.as_ref().map_or("", |failure| &failure.command);
    paired.iter().any(|(name, _)| command.starts_with(&format!("elara run {name} ")))
}

/// Whether the record's failure harms a client, or no failure without the pattern does.
fn is_clear(record: &ScenarioFile, pattern: &str, paired: &[(String, ScenarioFile)]) -> bool {
    let failure = record.annotations.failure.as_ref().expect("it records a failure");
    let harms_client = |checker: &str| severity(checker) < Severity::NoAnswer;
    if harms_client(&failure.id.checker) {
        return true;
    }

    let (_, clearest) = clearest(pattern, paired);
    !harms_client(&clearest.checker)
}

/// The record as it would be written now; `None` if its run does not fail any more.
fn explained_again(record: &ScenarioFile) -> Option<ScenarioFile> {
    let failure = record.annotations.failure.as_ref().expect("it records a failure");
    let system = shipped(&record.scenario.system);
    let explained = explain(system, record, &failure.id.checker).ok()?;

    let found = explained
        .report
        .violations
        .iter()
        .find(|violation| violation.checker == failure.id.checker);
    let id = found.expect("it was explained").failure_id();
    let explanation = explained.explanation;
    assert!(explanation.lines().len() <= SENTENCES_MAX, "too long: {explanation:#?}");

    let settings = Some(record.settings_digest());
    let failure =
        RecordedFailure { id, digest: explained.report.digest, settings, ..failure.clone() };
    let mut fresh = record.clone();
    fresh.scenario.about = explanation.summary().join(" ");
    fresh.annotations.failure = Some(failure);
    Some(fresh)
}

/// The clearest failing run without the pattern: the first one in which a client loses a write, or
/// else gets a wrong answer, or else the first that fails. With its scenario.
fn clearest<'a>(
    pattern: &str,
    paired: &'a [(String, ScenarioFile)],
) -> (&'a ScenarioFile, Failure) {
    let failures = paired.iter().flat_map(|(name, file)| {
        let scenario = &file.scenario;
        let options = SweepOptions {
            seeds: Seeds { from: 1, to: SEEDS_MAX },
            without: vec![pattern.to_owned()],
            command: format!("elara run {name} --without {pattern}"),
            ..SweepOptions::default()
        };
        let system = shipped(&scenario.system);
        let failures = sweep(system, scenario, &options).expect("it runs").failures;
        failures.into_iter().map(move |failure| (file, failure))
    });
    let clearest = failures.min_by_key(|(_, failure)| severity(&failure.checker));
    clearest.unwrap_or_else(|| panic!("nothing breaks without {pattern}"))
}

/// Shrinks a failing run once for each checker that reports harm to a client or that the scenario
/// names. Keeps a short result, if possible one that harms a client.
fn shrink_to_record(pattern: &str, (file, found): &(&ScenarioFile, Failure)) -> ScenarioFile {
    let scenario = &file.scenario;
    let system = shipped(&scenario.system);
    let failing = Scenario {
        seed: found.seed,
        without: scenario.patterns_off_with(&[pattern.to_owned()]),
        ..scenario.clone()
    };

    let violates = file.annotations.ablations.iter().flat_map(|pair| &pair.violates);
    let found_by = [&found.checker].into_iter().chain(&found.also);
    let noticed = found_by.filter(|checker| severity(checker) < Severity::NoAnswer);
    let checkers: BTreeSet<&String> = noticed.chain(violates).collect();
    let shrunk = checkers.into_iter().filter_map(|checker| {
        let checker = Some(checker.clone());
        let command = found.replay.clone();
        let options =
            ShrinkOptions { checker, command, runs_max: RUNS_MAX, ..ShrinkOptions::default() };
        shrink(system, &failing, &options).ok()
    });

    // A broken internal rule harms no client, and a cluster of one node teaches little about
    // agreement.
    let shortest = shrunk
        .filter(|result| result.explanation.lines().len() <= SENTENCES_MAX)
        .min_by_key(|result| {
            let severity = severity(&result.checker);
            (
                severity == Severity::NoAnswer,
                result.after.nodes == 1,
                severity,
                result.explanation.lines().len(),
            )
        });
    let shortest =
        shortest.unwrap_or_else(|| panic!("every explanation without {pattern} is too long"));

    // If the failure needs load, the scenario that generates it says more than a list of
    // operations.
    let script = shortest.record.scenario.workload.script.as_ref();
    let is_short = script.is_none_or(|script| script.len() <= OPERATIONS_MAX);
    let is_short = is_short && shortest.checker != "service-level";
    let scenario = Scenario {
        name: format!("without-{pattern}"),
        coverage: Vec::new(),
        ..if is_short { shortest.record.scenario } else { failing }
    };
    let expect = Expectation::Violation(shortest.checker);
    ScenarioFile { scenario, annotations: Annotations { expect, ..shortest.record.annotations } }
}

/// The harm to clients if this checker fails. A late answer and a broken internal rule count
/// alike.
fn severity(checker: &str) -> Severity {
    elara_scenario::checkers::entry(checker)
        .expect("it is built in")
        .property
        .severity
        .min(Severity::NoAnswer)
}
