//! Explanations are checked like verdicts: the explanations of every ablation, over many seeds, are
//! compared with their traces.

use std::collections::BTreeSet;

use elara_explanation::{Explanation, side_by_side};
use elara_run::options::RunOptions;
use elara_run::report::RunReport;
use elara_scenario::{Scenario, ScenarioFile};
use support::judge;

/// The search for failing runs gives up after this many seeds for each one that is wanted.
const SEEDS_EACH: u64 = 10;

/// A swarm has all kinds of faults, and so the most confusing traces. But most of its seeds do not
/// miss a given pattern.
fn is_swarm(file: &str) -> bool {
    file.ends_with("/swarm.json")
}

fn traced(scenario: &Scenario, seed: u64, without: &[String]) -> RunReport {
    let options = RunOptions {
        seed: Some(seed),
        without: without.to_vec(),
        keep_events: true,
        ..RunOptions::default()
    };
    support::book::run(scenario, &options).expect("it runs")
}

/// The problems of the two explanations of a comparison, in which the run with the pattern has one
/// too.
fn comparison_problems(scenario: &Scenario, runs: [&RunReport; 2]) -> Vec<String> {
    let explanations = side_by_side(runs.map(|run| (scenario, run)));
    explanations
        .iter()
        .zip(runs)
        .flat_map(|(explanation, run)| judge::problems(explanation, run))
        .collect()
}

/// The results of checking many explanations.
#[derive(Default)]
struct Findings {
    runs: usize,
    problems: Vec<String>,
    /// The commands of the runs whose explanations show no broken rule.
    without_cause: Vec<String>,
}

impl Findings {
    /// Checks the first failing runs without some patterns, and returns whether there was any.
    fn add(&mut self, file: &str, off: &[String]) -> bool {
        let wanted = effort::sample_size(1, 3);
        let seeds = if is_swarm(file) { wanted } else { wanted * SEEDS_EACH };
        let scenario = support::load(file);
        let runs = (1..=seeds).map(|seed| traced(&scenario, seed, off));
        let failures = runs.filter_map(|run| Some((Explanation::of_first(&scenario, &run)?, run)));

        let runs_before = self.runs;
        for (number, (explanation, run)) in (0..wanted).zip(failures) {
            let mut problems = judge::problems(&explanation, &run);
            problems.extend(support::proof::problem(&scenario, &run, &explanation));
            if number == 0 {
                let sound = traced(&scenario, run.seed, &[]);
                problems.extend(comparison_problems(&scenario, [&sound, &run]));
            }

            let command =
                format!("elara run {file} --without {} --seed {}", off.join(","), run.seed);
            self.runs += 1;
            self.problems.extend(problems.iter().map(|problem| format!("{command}: {problem}")));
            if explanation.first_mistake().is_none() {
                self.without_cause.push(command);
            }
        }
        self.runs > runs_before
    }

    fn assert_all_true(self) {
        let Self { runs, problems, without_cause } = self;
        assert!(runs > 0, "no run has failed");
        assert!(problems.is_empty(), "{} problems:\n{}", problems.len(), problems.join("\n"));
        assert!(
            5 * without_cause.len() <= runs,
            "too many of {runs} show no broken rule: {without_cause:#?}"
        );
    }
}

/// Checks the ablations that the selected scenarios list. For a swarm, it checks all ablations of
/// the system.
fn check_ablations(is_selected: impl Fn(&str) -> bool) {
    let mut findings = Findings::default();
    for file in support::shipped().iter().filter(|file| is_selected(file)) {
        let ScenarioFile { scenario, annotations } = support::load_file(file);
        for pair in &annotations.ablations {
            let has_failed = findings.add(file, &pair.off);
            assert!(has_failed || is_swarm(file), "{file}: no run failed without {:?}", pair.off);
        }
        if is_swarm(file) {
            for ablation in &scenario.system.description.ablations {
                findings.add(file, &[ablation.name.to_owned()]);
            }
        }
    }
    findings.assert_all_true();
}

fn is_pattern_or_swarm(file: &str) -> bool {
    file.starts_with("scenarios/patterns/") || is_swarm(file)
}

#[test]
fn the_explanations_of_the_ablations_of_patterns_and_swarms_are_true() {
    check_ablations(is_pattern_or_swarm);
}

#[test]
fn the_explanations_of_all_other_ablations_are_true() {
    check_ablations(|file| !is_pattern_or_swarm(file));
}

/// This ensures that the two tests above check a failure without each pattern.
#[test]
fn each_pattern_is_off_in_an_ablation_that_must_fail() {
    let files = support::shipped().into_iter().filter(|file| !is_swarm(file));
    let pairs = files.flat_map(|file| support::load_file(&file).annotations.ablations);
    let paired: BTreeSet<String> = pairs.flat_map(|pair| pair.off).collect();

    for system in elara::book::descriptions() {
        for ablation in &system.ablations {
            assert!(paired.contains(ablation.name), "{}", ablation.name);
        }
    }
}

#[test]
fn only_the_run_that_loses_a_write_says_so() {
    let scenario = support::load("scenarios/west-coast-partition.json");
    let runs =
        [&[][..], &["majority-quorum".into()]].map(|off| traced(&scenario, scenario.seed, off));
    assert_eq!(comparison_problems(&scenario, runs.each_ref()), [""; 0]);

    let [with, without] = side_by_side(runs.each_ref().map(|run| (&scenario, run)))
        .map(|explanation| explanation.lines().join("\n"));
    assert!(
        !with.contains("lacks") && without.contains("the final log lacks"),
        "{with}\n{without}"
    );
}
