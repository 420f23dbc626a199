//! The commands that a failed test prints run that test, and do not pass with the bug in place.

use std::hash::RandomState;
use std::thread;

use elara::prelude::*;
use elara_proptest::cases;
use proptest::test_runner::TestRunner;

use super::{Counter, assert_says, config, counter_nodes, counters, in_process, role};

/// The variables of the command after this label. It checks the rest of the command.
fn variables<'a>(output: &'a str, label: &str) -> Vec<(&'a str, &'a str)> {
    let line = output.lines().rev().find_map(|line| line.strip_prefix(label));
    let line = line.unwrap_or_else(|| panic!("no {label:?} in\n{output}"));
    let (variables, options) =
        line.split_once(" cargo test -p tickets --test own-program ").expect(line);

    let test = thread::current().name().expect("it is a test").to_owned();
    assert!(options.ends_with(&format!("{test} -- --exact --include-ignored")), "{line}");
    variables.split(' ').map(|variable| variable.split_once('=').expect(line)).collect()
}

/// Its nodes fail on a message that is overtaken, unless the bug is fixed. In the role `shifted`
/// they count from another number, as they would with a value that differs between processes, and
/// only a later message shows the bug.
fn cluster_in(role: &str) -> Cluster<Counter> {
    let (sent, check): (u64, fn(u64, u64)) = match role {
        "fixed" => (0, |_, _| {}),
        "shifted" => (100, |count, highest| assert!(count >= highest || count < 115, "overtaken")),
        _ => (0, |count, highest| assert!(count >= highest, "overtaken")),
    };
    Cluster::new("replayed", Nodes::new("counter", 2, move |_| Counter { sent, highest: 0, check }))
}

/// Runs the current test, and then both commands that it prints.
fn expect_replays() {
    let (has_passed, output) = in_process(&[("ROLE", "broken")]);
    assert!(!has_passed, "{output}");

    for label in ["replay: ", "the original run: "] {
        let replay =
            |role| in_process(&[&variables(&output, label)[..], &[("ROLE", role)]].concat());

        let (has_passed, text) = replay("broken");
        assert!(!has_passed && !text.contains("this is not the run"), "{text}");

        let (has_passed, text) = replay("shifted");
        assert!(!has_passed, "{text}");
        assert_says(&text, "this is not the run ");

        let (has_passed, text) = replay("fixed");
        assert!(has_passed, "{text}");
        assert!(text.contains(" variations") || text.contains("so do 100 others"), "{text}");
    }
}

#[test]
fn the_replays_of_expect_ok_prove_themselves() {
    match role() {
        Some(role) => cluster_in(&role).expect_ok(1..=64),
        None => expect_replays(),
    }
}

#[test]
fn the_replays_of_a_property_test_prove_themselves() {
    let Some(role) = role() else { return expect_replays() };
    let cluster = cluster_in(&role);
    let result = TestRunner::new(config(64)).run(&cases(), |case| case.check(&cluster).map(drop));
    result.unwrap_or_else(|error| panic!("{error}"));
}

#[test]
fn a_seed_that_passes_says_that_it_shows_no_fix() {
    if role().is_some() {
        return counters("passing", |_, _| {}).expect_ok(1..=1);
    }
    let (has_passed, text) = in_process(&[("ROLE", "any"), ("ELARA_SEED", "7")]);
    assert!(has_passed, "{text}");
    assert_says(&text, "so this shows no fix");
}

#[test]
fn the_run_that_counts_is_marked_in_the_output() {
    if let Some(role) = role() {
        let nodes = Nodes::new("counter", 1, move |_| {
            println!("the node starts");
            if role == "with a map" {
                _ = RandomState::new();
            }
            Counter { sent: 0, highest: 0, check: |_, _| {} }
        });
        return Cluster::new("marked", nodes).always("false", |_| false).expect_ok(1..=1);
    }

    for role in ["plain", "with a map"] {
        let (_, text) = in_process(&[("ROLE", role), ("ELARA_SEED", "1")]);
        let (before, _) = text.split_once("the replay of seed 1 has ended").expect(&text);
        let (_, marked) = before.rsplit_once("the replay of seed 1 begins").expect(&text);
        assert_eq!(marked.matches("the node starts").count(), 1, "{text}");
    }
}

#[test]
fn a_failure_without_faults_and_actions_is_shrunk_and_replayed_like_any_other() {
    #[derive(Debug)]
    struct Write;

    let nodes =
        counter_nodes(|_, _| {}).action(|_, _| Write, |node, Write, _| node.highest += 1 << 40);
    let cluster = Cluster::new("load", nodes)
        .eventually("written", |nodes| nodes.iter().any(|node| node.highest >= 1 << 40));
    let message = support::failure_of(|| cluster.expect_ok(1..=1));
    assert_says(&message, "\ncounterexample: ");
    assert_eq!(variables(&message, "the original run: ")[0], ("ELARA_SEED", "0"));
}

#[test]
fn the_name_of_a_thread_is_not_taken_for_that_of_the_test() {
    let test = || {
        support::failure_of(|| {
            counters("threaded", |_, _| {}).always("false", |_| false).expect_ok(1..=1);
        })
    };
    for builder in [thread::Builder::new().name("worker".to_owned()), thread::Builder::new()] {
        let message = builder.spawn(test).expect("it starts").join().expect("it returns");
        assert!(!message.contains("worker"), "{message}");
        assert_says(&message, " cargo test -p tickets --test own-program ");
        assert_says(&message, "add the name of this one before `--`");
    }
}
