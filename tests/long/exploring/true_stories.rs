//! Explanations are checked like verdicts: the stories of every ablation, over many seeds, are compared with their traces.
//!
//! `FAILURES=34 cargo test --profile quick --test long true_stories -- --nocapture` checks 34 failing runs of each ablation, and
//! `STORIES=FOLDER` writes their stories there.

#![allow(clippy::disallowed_methods, reason = "the size of the test comes from the environment")]

use std::collections::BTreeSet;
use std::sync::Mutex;

use elara_report::compare::{ComparedRun, Comparison, Side};
use elara_run::options::RunOptions;
use elara_run::report::RunReport;
use elara_scenario::Scenario;
use elara_story::{Story, side_by_side};

use crate::common::{self, judge};

/// The failing runs that are checked for each ablation and each of its scenarios.
const FAILURES: u64 = 3;
/// The search for them gives up after this many seeds for each.
const SEEDS_EACH: u64 = 10;

/// The mistakes that a system makes without a pattern. A root cause must be one of them: any other one accuses correct code.
const MISTAKES: &[(&str, &[&str])] = &[
    ("adopt", &["had accepted"]),
    ("bloom-filter", &["of the bloom filters had excluded it"]),
    ("check-quorum", &["still believes that it leads"]),
    ("clock-bound-wait", &["another node's clock may still show"]),
    ("consistent-core", &["its partition"]),
    ("current-term-commit", &["a later leader may still replace"]),
    ("durable-vote", &["its disk has not synced that yet"]),
    ("election-restriction", &[", where its voter "]),
    ("emergent-leader", &["is up, and it has not removed it"]),
    ("fencing-token", &["it has accepted token"]),
    ("fixed-partitions", &["this key was in partition"]),
    ("follower-reads", &["it has a copy of the data itself"]),
    ("generation-clock", &["is the deposed leader of"]),
    ("gossip-dissemination", &["and with it the announcement"]),
    ("heartbeat", &["does not lead, and waits too"]),
    ("high-water-mark", &["it is not committed yet"]),
    ("hybrid-clock", &["it has seen timestamp", "(clock-condition)"]),
    ("idempotent-receiver", &["it had executed the same request"]),
    ("incarnation", &["it uses the suspected incarnation"]),
    ("indirect-ping", &["no other node was asked to ping it"]),
    ("joint-consensus", &["the old and the new majority need not overlap"]),
    ("key-range-partitions", &["these keys are neighbours"]),
    ("lamport-clock", &["it has seen timestamp"]),
    // Each node answers from a log of its own.
    ("leader-and-followers", &["it has applied its log through"]),
    ("lease", &["the process that got it has not reported"]),
    ("lease-check", &["its partition"]),
    ("low-water-mark", &["its snapshot covers only", "has no room for its log"]),
    (
        "majority-quorum",
        &[
            " in the log by then",
            ": not a majority)",
            "; a majority is",
            "(R + W = 2,",
            "had accepted",
        ],
    ),
    ("manifest", &["its manifest has removed"]),
    ("no-op-on-election", &["it has applied its log through"]),
    ("paxos", &[": not a majority)", " in the log by then"]),
    ("phi-accrual", &["it never measured how often"]),
    ("pre-vote", &["nobody can hear it", "(quiet-minority)"]),
    ("previous-entry-check", &["the entry before it is", "it is not committed yet"]),
    ("promise-durable", &["its disk has not synced that yet"]),
    ("randomized-timeout", &["vote for themselves", "votes for itself"]),
    ("range-epoch", &["has given this key to another group"]),
    ("read-index", &["it has applied its log through"]),
    ("replicated-log", &["which sent it, has", "; a majority is", "has proposed it for"]),
    ("request-batch", &["one fsync could have served many entries"]),
    ("request-waiting-list", &[" in the log by then", "had synced it"]),
    ("segmented-log", &["has no room for its log"]),
    ("sequence-numbers", &["may have a newer one"]),
    ("single-socket-channel", &["which sent it, has", "(ordered-channel)"]),
    ("singular-update-queue", &["it has accepted more since", "it is still writing"]),
    ("state-watch", &["its partition", "(watch-completeness)"]),
    ("suspicion", &["had no time to refute this"]),
    ("swim", &["no other node was asked to ping it"]),
    ("tombstone-retention", &["may have an older value of it"]),
    ("two-phase-commit", &["has applied its part already"]),
    ("version-vector", &["nobody has taken"]),
    ("versioned-value", &["is newer than the read's timestamp"]),
    ("write-ahead-log", &[" had synced ", "it has not synced its disk since"]),
];

/// A swarm has all kinds of faults, and so the most confusing traces. But most of its seeds do not miss a given pattern.
fn is_swarm(file: &str) -> bool {
    file.ends_with("/swarm.json")
}

/// The scenarios in which a pattern is missed, and the swarms, each with the patterns that are off.
fn ablations() -> Vec<(String, Scenario, Vec<String>)> {
    let scenarios = common::shipped().into_iter().map(|file| (common::load(&file), file));
    let pairs = scenarios.flat_map(|(scenario, file)| {
        let mut pairs: Vec<Vec<String>> =
            scenario.ablations.iter().map(|pair| pair.off.clone()).collect();
        if is_swarm(&file) {
            pairs.extend(
                scenario.system.description.ablations.iter().map(|it| vec![it.name.to_owned()]),
            );
        }
        pairs.into_iter().map(move |off| (file.clone(), scenario.clone(), off))
    });
    pairs.collect()
}

fn traced(scenario: &Scenario, seed: u64, without: &[String]) -> RunReport {
    let options = RunOptions {
        seed: Some(seed),
        without: without.to_vec(),
        keep_events: true,
        ..RunOptions::default()
    };
    elara_run::run(scenario, &options).expect("it runs")
}

/// The problems of the story of a failing run.
fn story_problems(story: &Story, run: &RunReport) -> Vec<String> {
    let mut problems = judge::problems(story, run);
    let mistakes =
        MISTAKES.iter().filter(|(pattern, _)| run.without.iter().any(|off| off == pattern));
    let cause = story.root_cause().map(elara_story::StoryStep::sentence);
    let is_expected =
        |cause: &String| mistakes.clone().flat_map(|it| it.1).any(|it| cause.contains(it));
    problems
        .extend(cause.filter(|it| !is_expected(it)).map(|it| format!("another root cause: {it}")));
    problems
}

/// The problems of a comparison: the story of the run with the pattern is true too, and a shared step is true of both runs.
fn comparison_problems(scenario: &Scenario, runs: [&RunReport; 2]) -> Vec<String> {
    let stories = side_by_side(runs.map(|run| (scenario, run)));
    let mut problems = judge::problems(&stories[0], runs[0]);
    let comparison = Comparison::of([0, 1].map(|side| ComparedRun {
        label: "",
        run: runs[side],
        story: &stories[side],
    }));
    for shared in comparison.steps.iter().filter(|step| step.run == Side::Both) {
        let own = stories.each_ref().map(|story| {
            story
                .steps
                .iter()
                .find(|it| (it.at.as_nanos(), &it.sentence()) == (shared.at_ns, &shared.text))
        });
        for side in 0..2 {
            let step = own[side]
                .cloned()
                .or_else(|| judge::in_other_run(own[1 - side]?, runs[1 - side], runs[side]));
            let check = step.map_or(Err("it does not happen".into()), |step| {
                judge::check_step(&step, runs[side])
            });
            problems.extend(
                check.err().map(|it| format!("shared, but in run {side} {it}: {}", shared.text)),
            );
        }
    }
    problems
}

#[test]
fn the_stories_of_all_ablations_are_true() {
    let wanted = std::env::var("FAILURES").map_or(FAILURES, |it| it.parse().expect("a number"));
    let folder = std::env::var("STORIES").ok();
    let (work, results) = (Mutex::new(ablations().into_iter()), Mutex::new(Vec::new()));
    let next = || work.lock().expect("no worker panics").next();
    let check = || {
        while let Some((file, scenario, off)) = next() {
            let seeds = if is_swarm(&file) { FAILURES + wanted / 5 } else { wanted * SEEDS_EACH };
            let runs = (1..=seeds).map(|seed| traced(&scenario, seed, &off));
            let failures = runs.filter_map(|run| Some((Story::of_first(&scenario, &run)?, run)));
            for (number, (story, run)) in (0..wanted).zip(failures) {
                let mut problems = story_problems(&story, &run);
                problems.extend(common::proof::problem(&scenario, &run, &story));
                if number % 8 == 0 {
                    problems.extend(comparison_problems(
                        &scenario,
                        [&traced(&scenario, run.seed, &[]), &run],
                    ));
                }
                let command =
                    format!("elara run {file} --without {} --seed {}", off.join(","), run.seed);
                if let Some(folder) = &folder {
                    let path =
                        format!("{folder}/{}-{}-{}.txt", scenario.name, off.join("-"), run.seed);
                    std::fs::write(path, format!("{command}\n{}\n", story.lines().join("\n")))
                        .expect("the folder exists");
                }
                let result = (off.clone(), story.root_cause().is_some(), command, problems);
                results.lock().expect("no worker panics").push(result);
            }
        }
    };
    std::thread::scope(|scope| {
        scope.spawn(check);
        check();
    });
    let results = results.into_inner().expect("no worker panics");
    let with_cause = results.iter().filter(|it| it.1).count();
    println!("{} failing runs, {with_cause} with a root cause", results.len());
    let wrong = results.iter().flat_map(|(.., command, problems)| {
        problems.iter().map(move |it| format!("{command}: {it}"))
    });
    let wrong: Vec<String> = wrong.collect();
    assert!(wrong.is_empty(), "{} problems:\n{}", wrong.len(), wrong.join("\n"));
    let checked: BTreeSet<&String> = results.iter().flat_map(|it| &it.0).collect();
    let all = ablations();
    let unchecked: Vec<_> =
        all.iter().flat_map(|it| &it.2).filter(|off| !checked.contains(off)).collect();
    assert!(unchecked.is_empty(), "no run failed without {unchecked:?}");
    assert!(10 * with_cause >= 8 * results.len(), "most failures have a root cause");
}

/// The root cause is about the entry of the write that is lost, however many rules break before.
#[test]
fn the_root_cause_is_the_election_that_loses_the_write() {
    let nemesis = r#"nemesis=[
        { "every": { "exponential": "9999ms" }, "partition": { "bridge": "any" }, "in-flight": "kept",
          "for": { "uniform": ["80ms", "800ms"] } },
        { "every": { "exponential": "14999ms" }, "disk": { "nodes": "follower", "sync-failure": 0.0625 },
          "for": { "uniform": ["640ms", "6400ms"] } },
        { "every": { "exponential": "14999ms" }, "disk": { "nodes": "minority", "full": true },
          "for": { "uniform": ["160ms", "1600ms"] } },
        { "every": { "exponential": "2s" }, "restart": "all" }]"#;
    let text = include_bytes!("../../../scenarios/raft-kv/swarm.json");
    let scenario = Scenario::parse("swarm.json", text, &[nemesis.to_owned()]).expect("it is valid");
    let run = traced(&scenario, 7001, &["election-restriction".into()]);
    let story = Story::of_first(&scenario, &run).expect("it fails");
    assert_eq!(judge::problems(&story, &run), [""; 0]);
    let cause = story.root_cause().expect("the trace shows it").sentence();
    let lost =
        run.violations.iter().find(|it| it.checker == "durability").expect("a write is lost");
    let lost = run.words().request(lost.found.requests[0]);
    assert!(cause.contains(&format!(", and lacks {lost} at index ")), "{cause}");
    assert!(cause.contains(", where its voter "), "{cause}");
}

#[test]
fn only_the_run_that_loses_a_write_says_so() {
    let scenario = common::load("scenarios/west-coast-partition.json");
    let runs =
        [&[][..], &["majority-quorum".into()]].map(|off| traced(&scenario, scenario.seed, off));
    assert_eq!(comparison_problems(&scenario, runs.each_ref()), [""; 0]);
    let [with, without] = side_by_side(runs.each_ref().map(|run| (&scenario, run)))
        .map(|story| story.lines().join("\n"));
    assert!(!with.contains("lost") && without.contains("it is lost later"), "{with}\n{without}");
}

/// At the moment of its second suspicion of n9, n1 also counts n10 as failed.
#[test]
fn the_root_cause_of_a_wrong_suspicion_is_about_the_suspected_node() {
    let scenario = common::load("scenarios/patterns/35-failure-detector-suspicion.json");
    let run = traced(&scenario, 14, &["swim".into()]);
    let story = Story::of_first(&scenario, &run).expect("it fails");
    assert!(story.violation.starts_with("n1 suspected the live node n9 "), "{}", story.violation);
    let cause = story.root_cause().expect("a note shows it").sentence();
    assert!(cause.starts_with("n1 counts n9 as failed"), "{cause}");
}
