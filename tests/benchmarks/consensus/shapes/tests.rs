//! A cluster is tested with the tolerance that it states: no more, and no less.

use elara::prelude::*;
use elara::run::{RunOptions, run_on};

use super::{hotstuff, kafka, subjects};
use crate::score::{CASES, first_failure};
use crate::subject::{Bug, Subject};

/// The bugs that the search nearly always misses.
const MISSED: [&str; 2] = ["join-at-epoch-start", "consecutive-rounds"];

fn bug(subject: &Subject, name: &str) -> &'static Bug {
    subject.bugs.iter().find(|bug| bug.name == name).expect("it exists")
}

#[test]
fn the_search_finds_the_bugs() {
    for subject in subjects() {
        for bug in subject.bugs.iter().filter(|bug| !MISSED.contains(&bug.name)) {
            let found = first_failure(&subject, bug, 0..4 * CASES);
            assert!(found.is_some(), "{} is no longer found", bug.name);
        }
    }
}

#[test]
fn a_bug_that_needs_a_lost_node_is_hidden_if_all_must_return() {
    let all_return = Subject::new(hotstuff::cluster(hotstuff::validators(4)), hotstuff::BUGS);
    let seeds = effort::seeds(30, CASES);
    let bug = bug(&all_return, "stable-leader");
    assert_eq!(first_failure(&all_return, bug, *seeds.start()..*seeds.end()), None);
}

#[test]
fn seven_validators_lose_two_and_never_three() {
    let validators = hotstuff::validators(7).may_lose(AtMost::UnderAThird);
    let Subject { system, swarm, .. } = Subject::new(hotstuff::cluster(validators), hotstuff::BUGS);
    elara::testing::expect_ok_on(&*system, &swarm, effort::seeds(30, 1_000));

    let validators = hotstuff::validators(7).may_lose(AtMost::Minority);
    let too_bold = Subject::new(hotstuff::cluster(validators), hotstuff::BUGS);
    let fails = |seed| {
        let options = RunOptions { seed: Some(seed), ..RunOptions::default() };
        run_on(&*too_bold.system, &too_bold.swarm, &options).expect("it is valid").fails()
    };
    assert!((1..CASES).any(fails));
}

#[test]
fn a_scenario_cannot_lose_a_node_that_must_return() {
    let error =
        kafka::subject().swarm.set("recovery-heals=majority").expect_err("Kafka needs all nodes");
    assert!(error.to_string().contains("may_lose"), "{error}");
}

#[test]
fn a_spared_controller_gets_no_fault_and_leaves_the_stepped_runs() {
    let spared = Subject::new(kafka::cluster(kafka::controller().spared()), kafka::BUGS);
    let controller = Some(NodeId(3));

    let mut stepped = 0;
    for seed in 1..=40 {
        let options = RunOptions { seed: Some(seed), keep_trace: true, ..RunOptions::default() };
        let run = run_on(&*spared.system, &spared.swarm, &options).expect("it is valid");
        let is_stop = |event: &Event| matches!(event.fact, Fact::Stopped(_));
        assert!(
            !run.recording.trace.iter().any(|event| event.node == controller && is_stop(event))
        );
        stepped += u32::from(run.exposure.steps > 0);
    }
    assert!(stepped >= 10, "{stepped}");
}
