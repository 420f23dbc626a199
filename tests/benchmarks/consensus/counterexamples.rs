//! The counterexamples of the benchmark's bugs are true, show their messages, and pass after a fix.

use std::collections::BTreeMap;

use elara::explore::{ShrinkOptions, Shrunk, shrink};
use elara::prelude::*;
use elara::run::{RunOptions, run_on};

use crate::all;
use crate::score::{CASES, first_failure};
use crate::subject::Subject;

pub fn subject(name: &str) -> Subject {
    all().into_iter().find(|subject| subject.name() == name).expect("it exists")
}

/// Shrinks the first failure of a bug, checks the properties of every counterexample, and returns
/// it with its text.
fn counterexample(name: &str, bug: &str) -> (Shrunk, String) {
    counterexample_from(name, bug, 1)
}

/// The same, for the first failure from this seed on.
fn counterexample_from(name: &str, bug: &str, first_seed: u64) -> (Shrunk, String) {
    let subject = subject(name);
    let planted = subject.bugs.iter().find(|planted| planted.name == bug).expect("it exists");
    let seed =
        first_failure(&subject, planted, first_seed..4 * CASES).expect("the search finds it");
    let scenario = Scenario { seed, without: vec![bug.to_owned()], ..subject.swarm.clone() };
    let shrunk = shrink(&*subject.system, &scenario, &ShrinkOptions::default()).expect("it fails");
    let text = shrunk.explanation().join("\n");

    let record = elara::scenario::parse(&*subject.system, &shrunk.record.to_json()).unwrap();
    assert_eq!(record.checks, subject.swarm.checks);
    let fails =
        |scenario| run_on(&*subject.system, scenario, &RunOptions::default()).unwrap().fails();
    assert!(fails(&record), "{text}");
    assert!(!fails(&Scenario { without: Vec::new(), ..record.clone() }), "{text}");

    assert!(text.contains(" receives ") && !text.contains("`shrink`"), "{text}");
    assert_changes_follow_each_other(&shrunk);
    assert_repetitions_are_counted(&shrunk);
    (shrunk, text)
}

/// In a list of steps, the old value of a changed number is the new one of its previous change.
fn assert_changes_follow_each_other(shrunk: &Shrunk) {
    let steps = shrunk.explanation.steps.iter();
    let steps = steps.flat_map(|step| step.folded.iter().chain([step]));

    let mut values = BTreeMap::new();
    for step in steps.filter(|step| step.folded.is_empty()).take(shrunk.after.steps.unwrap_or(0)) {
        for effect in step.effects() {
            let Some((field, change)) = effect.split_once(": ") else { continue };
            let Some((old, new)) = change.split_once(" -> ") else { continue };
            if field.contains(['.', '[']) || old.parse::<u64>().is_err() {
                continue;
            }

            let known = values.insert((step.node, field), new);
            assert!(known.is_none_or(|known| known == old), "{known:?}: {}", step.sentence());
        }
    }
}

/// A step that stands for further deliveries of its kind counts all that the trace has until then.
fn assert_repetitions_are_counted(shrunk: &Shrunk) {
    let trace = &shrunk.report.recording.trace;
    for step in &shrunk.explanation.steps {
        let action = step.action();
        let Some((count, _)) = action.split_once(" more of its kind until ") else { continue };
        let count: usize = count.rsplit(' ').next().unwrap().replace(',', "").parse().unwrap();

        let first = shrunk.report.recording.event(step.events[0]).unwrap();
        let Fact::Delivered { from, kind, .. } = first.fact else { continue };
        let mut alike = trace.iter().filter(|event| {
            let is_alike = matches!(event.fact, Fact::Delivered { from: other, kind: name, .. }
                if (other, name) == (from, kind));
            is_alike && event.node == first.node && event.number > first.number
        });

        let last = alike.nth(count - 1).unwrap_or_else(|| panic!("too many: {action}"));
        let (_, until) = action.split_once(" until ").unwrap();
        let (number, unit) = until.split_once(' ').unwrap();
        let millis =
            number.parse::<f64>().unwrap() * if unit.starts_with("ms") { 1.0 } else { 1e3 };
        assert!((last.at.as_nanos() as f64 / 1e6 - millis).abs() < 1.0, "{action}");
    }
}

#[test]
fn a_lost_message_that_matters_is_a_step() {
    let (shrunk, text) = counterexample("sequence-paxos", "resend-prepare");
    assert!(shrunk.record.to_json().contains(r#"{ "lose": "prepare", "from": "#), "{text}");
    assert!(text.contains(": Prepare { ") && text.contains(" is lost (sent in step "), "{text}");
    assert!(text.contains(" more of its kind until "), "the nodes repeat themselves: {text}");
}

#[test]
fn a_cut_that_lasts_is_named_and_the_timed_run_shows_its_messages() {
    let (shrunk, text) = counterexample("raft-pre-vote", "check-quorum");
    assert_eq!(shrunk.after.steps, None);
    assert!(
        text.contains(" lasts for ever") && text.contains("is lost: the link is cut"),
        "{text}"
    );
}

#[test]
fn repeated_rounds_are_folded_and_keep_their_numbers() {
    let (shrunk, text) = counterexample("hotstuff", "preferred-round");
    let steps = shrunk.after.steps.expect("it is a list");
    assert!(steps > 50 && shrunk.explanation.steps.len() <= 50, "{text}");
    assert!(text.contains(" x proposal") && text.contains(&format!("\n{steps}. ")), "{text}");
}

#[test]
fn timers_have_their_arguments_and_a_controller_without_a_role_is_never_stale() {
    let (shrunk, text) = counterexample("kafka", "maximal-isr");
    assert_eq!(shrunk.record.scenario.cluster.kind_sizes(), [3, 1]);
    assert!(text.contains("controller1's timer Session(broker"), "{text}");
    assert!(!text.contains("from controller1 (stale"), "{text}");
}

#[test]
fn the_remaining_nodes_have_the_names_of_their_ids() {
    // Some seeds begin with three nodes.
    let (mut shrunk, _) = counterexample("or-set", "drop-common-dots");
    while shrunk.before.nodes == 3 {
        (shrunk, _) = counterexample_from("or-set", "drop-common-dots", shrunk.seed + 1);
    }
    assert!(shrunk.after.nodes < shrunk.before.nodes);
    assert_eq!(shrunk.record.scenario.cluster.names, ["n1", "n2", "n3"]);
}

#[test]
fn a_change_of_members_names_them() {
    let (_, text) = counterexample("raft-members", "commit-before-change");
    assert!(text.contains("administrator requests a membership change to {n"), "{text}");
}
