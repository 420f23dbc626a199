//! A real release has several bugs: a search goes on past a known one, and a record tells the bug
//! that was found from the one to which it was shrunk.

use elara::prelude::*;
use elara::run::{RunOptions, run_on};
use elara::testing::expect_fixed;
use elara_explore::failure::failure_scenario;
use elara_explore::shrink::{ShrinkOptions, shrink};
use elara_scenario::ScenarioFile;
use support::{failure_of, saved_file};

#[derive(Clone, Copy, Debug, PartialEq)]
enum Order {
    Open,
    Close,
}

/// Goes wrong at an `Open` after a `Close`; and at a `Close` as its first order.
#[derive(Debug)]
struct Valve {
    has_reopening_bug: bool,
    has_closing_bug: bool,
    last: Option<Order>,
    damage: Option<&'static str>,
}

impl Node for Valve {
    type Message = ();
    type Timer = ();
}

impl Valve {
    fn obey(&mut self, order: Order, _: &mut Context<'_, Self>) {
        let damage = match (self.last.replace(order), order) {
            (Some(Order::Close), Order::Open) if self.has_reopening_bug => Some("it is reopened"),
            (None, Order::Close) if self.has_closing_bug => Some("it was never open"),
            _ => None,
        };
        self.damage = self.damage.or(damage);
    }
}

fn valves(name: &'static str, has_reopening_bug: bool, has_closing_bug: bool) -> Cluster<Valve> {
    let valve = move |_: &NodeConfig| Valve {
        has_reopening_bug,
        has_closing_bug,
        last: None,
        damage: None,
    };
    let nodes = Nodes::new("valve", 2, valve).action(
        |random, _| {
            if random.one_in(4) { Order::Close } else { Order::Open }
        },
        Valve::obey,
    );

    Cluster::new(name, nodes).switch("unused").limit("size", 64).always("intact", |nodes| {
        nodes.iter().find_map(|node| node.damage).map_or(Ok(()), |damage| Err(damage.to_owned()))
    })
}

#[test]
fn a_search_goes_on_past_a_known_bug() {
    let cluster = || valves("past-known", true, true).known("bug 1", "intact", "reopened");
    let message = failure_of(|| cluster().expect_ok(1..=100));
    assert!(message.contains("never open") && !message.contains("reopened"), "{message}");

    cluster().known("bug 2", "intact", "never open").expect_ok(1..=100);
}

#[test]
fn a_known_bug_of_no_checker_is_an_error() {
    let cluster = valves("misspelt", true, false).known("bug 1", "intakt", "");
    let message = failure_of(|| cluster.expect_ok(1..=10));
    assert!(message.contains("`intakt`") && message.contains("`intact`"), "{message}");
}

#[test]
fn a_bug_is_not_fixed_by_being_known() {
    let message = failure_of(|| valves("marked", true, false).expect_ok(1..=100));
    let marked = valves("marked", true, false).known("bug 1", "intact", "reopened");
    let verdict = failure_of(|| expect_fixed(&marked, saved_file(&message)));
    assert!(verdict.contains("has the known failure `bug 1`"), "{verdict}");
}

#[test]
fn a_record_repeats_its_original_run_with_any_drawn_settings() {
    let cluster = valves("original", true, false);
    let mut failures = 0;
    for seed in 1..=effort::sample_size(12, 200) {
        let scenario = Scenario { seed, ..cluster.scenario() };
        let run = run_on(&cluster, &scenario, &RunOptions::default()).unwrap();
        let Some(unshrunk) = failure_scenario(&scenario, &run) else {
            continue;
        };
        failures += 1;

        let shrunk = shrink(&cluster, &scenario, &ShrinkOptions::default()).unwrap().record;
        for record in [unshrunk, shrunk] {
            let systems = [cluster.description().clone()];
            let read = ScenarioFile::parse(&systems, "record", record.to_json().as_bytes(), &[]);
            let original = read.unwrap().original_run().unwrap();
            let again = run_on(&cluster, &original, &RunOptions::default()).unwrap();
            assert_eq!(again.digest, run.digest, "seed {seed}");
        }
    }
    assert!(failures >= 5, "{failures}");
}

#[test]
fn a_fix_of_the_original_bug_is_told_from_the_bug_to_which_it_was_shrunk() {
    const NOTICE: &str = "the shrunk run still fails, but the original run, with seed ";

    // A seed with only the first bug. Without its first `Open`, the run has the second.
    let (broken, half_fixed) = (valves("slips", true, true), valves("slips", false, true));
    let fails = |cluster: &Cluster<Valve>, seed| {
        let options = RunOptions { seed: Some(seed), ..RunOptions::default() };
        run_on(cluster, &cluster.scenario(), &options).unwrap().fails()
    };
    let seed = (1..100).find(|&seed| fails(&broken, seed) && !fails(&half_fixed, seed)).unwrap();
    let message = failure_of(|| broken.expect_ok(seed..=seed));
    let record = saved_file(&message);

    let verdict = failure_of(|| expect_fixed(&half_fixed, record));
    assert!(
        verdict.contains("Not fixed") && verdict.contains(&format!("{NOTICE}{seed},")),
        "{verdict}"
    );

    let verdict = failure_of(|| expect_fixed(&broken, record));
    assert!(verdict.contains("Not fixed") && !verdict.contains(NOTICE), "{verdict}");
    expect_fixed(&valves("slips", false, false), record);
}
