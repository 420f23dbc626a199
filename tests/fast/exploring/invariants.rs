//! Invariants over the memory of nodes: when they look, what they see, and what they report.

use elara::prelude::*;
use elara::run::{RunOptions, RunReport, RunVerdict, run_on};
use elara::testing::expect_ok_on;
use elara_proptest::{Cases, cases_of};
use proptest::proptest;
use proptest::test_runner::Config;
use support::clusters::with_state;
use support::failure_of;
use temp_dir::TempDir;

/// Counts the seconds since its start, from 1. It gives up if its disk fails.
#[derive(Debug, Default)]
struct Ticker(u64);

impl Node for Ticker {
    type Message = ();
    type Timer = ();

    fn on_start(&mut self, ctx: &mut Context<'_, Self>) {
        match Journal::open(&mut ctx.disk(), "journal") {
            Ok(_) => self.on_timer((), ctx),
            Err(_) => ctx.stop("its disk has failed"),
        }
    }

    fn on_request(&mut self, request: Request, ctx: &mut Context<'_, Self>) {
        ctx.reply(request.token, Reply::ok(Value::Nil));
    }

    fn on_timer(&mut self, (): (), ctx: &mut Context<'_, Self>) {
        self.0 += 1;
        ctx.set_timer((), Duration::from_secs(1));
    }
}

fn tickers() -> Cluster<Ticker> {
    with_state("own", |_| Ticker::default())
}

fn started() -> Cluster<Ticker> {
    tickers().always("started", |nodes| nodes.iter().all(|node| node.0 > 0))
}

/// The recovery phase begins after 3 s.
fn scenario(changes: &[&str]) -> Scenario {
    let json = r#"{ "elara": 1, "name": "tickers", "system": { "kind": "own" },
        "cluster": { "nodes": 3 }, "workload": { "clients": [] }, "disk": { "sync": "5ms" },
        "duration": "3s" }"#;
    let base = elara::scenario::parse(&tickers(), json).expect("it is valid");
    changes.iter().fold(base, |scenario, change| scenario.set(change).expect("it is valid"))
}

fn run(system: &Cluster<Ticker>, changes: &[&str]) -> RunReport {
    run_on(system, &scenario(changes), &RunOptions::default()).expect("it can be run")
}

fn cases_like(scenario: &Scenario) -> Cases {
    let folder = TempDir::new().expect("there is room");
    let file = folder.child("tickers.json");
    std::fs::write(&file, scenario.to_json()).expect("there is room");
    cases_of(file.to_str().expect("it is text"))
}

fn few_cases() -> Config {
    Config { cases: 5, max_global_rejects: 5, failure_persistence: None, ..Config::default() }
}

#[test]
fn an_invariant_sees_a_state_of_one_step_and_does_not_change_the_digest() {
    let is_uneven = |(a, b): (&Ticker, &Ticker)| (a.0, b.0) == (3, 2);
    let found = run(&tickers().always("even", move |nodes| !nodes.pairs().any(is_uneven)), &[]);

    assert_eq!(found.violations[0].message, "`even` is false after a step of n1");
    assert_eq!(found.violations[0].at_ns / 1_000_000_000, 2);
    assert_eq!(found.digest, run(&tickers(), &[]).digest);
}

#[test]
fn an_error_or_a_failed_assertion_describes_the_problem() {
    let system = tickers()
        .always("result", |nodes| match nodes.with_ids().find(|(_, node)| node.0 > 2) {
            Some((id, node)) => Err(format!("{id} has {}", node.0)),
            None => Ok(()),
        })
        .always("assertion", |nodes| {
            nodes.iter().for_each(|node| assert_ne!(node.0, 4));
            true
        });

    let found = run(&system, &[]);
    let [result, assertion] = &found.violations[..] else { panic!("{found}") };
    assert!(result.message.ends_with(": n1 has 3"), "{found}");
    assert!(assertion.message.ends_with("failed; left: 4; right: 4"), "{found}");
}

#[test]
fn a_closure_remembers_earlier_states_of_its_own_run_only() {
    let mut last = 0;
    let system = tickers().always("monotonic", move |nodes| {
        nodes.get(NodeId(0)).is_none_or(|node| std::mem::replace(&mut last, node.0) <= node.0)
    });
    expect_ok_on(&system, &scenario(&[]), 1..=3);

    let crash = scenario(&[r#"faults=[{ "at": "2.5s", "crash": "n1", "restart": "0s" }]"#]);
    let message = failure_of(|| expect_ok_on(&system, &crash, 1..=1));
    assert!(message.contains("when n1 has handled that, `monotonic` is false"), "{message}");
    assert!(message.contains("\ncounterexample: 1 node, 0 operations, 1 fault "), "{message}");
}

#[test]
fn a_node_that_has_not_started_or_has_given_up_is_not_shown() {
    let faults = r#"nemesis={ "swarm": ["sync-failure", "crash", "pause"] }"#;
    expect_ok_on(&started(), &scenario(&[faults]), 1..=40);
}

#[test]
fn eventually_needs_a_state_that_comes_after_the_faults_and_stays() {
    let verdict = |holds: fn(u64) -> bool, changes: &[&str]| {
        let system =
            started().eventually("goal", move |nodes| nodes.iter().all(|node| holds(node.0)));
        run(&system, changes).verdict
    };

    assert_eq!(verdict(|count| count > 9, &[]), RunVerdict::Ok);
    assert_eq!(verdict(|count| count > 100, &[]), RunVerdict::Ok);
    assert_eq!(verdict(|count| count > 9, &["recovery=2s"]), RunVerdict::Violation);
    assert_eq!(verdict(|count| count < 2, &[]), RunVerdict::Violation);
    assert_eq!(verdict(|_| false, &["network.loss=0.1"]), RunVerdict::Violation);
    assert_eq!(verdict(|_| false, &["checks=safety"]), RunVerdict::Ok);
}

#[test]
fn a_test_fails_if_no_run_reaches_a_sometimes() {
    let system = started()
        .sometimes("reached", |nodes| nodes.iter().any(|node| node.0 == 3))
        .sometimes("too-late", |nodes| nodes.iter().any(|node| node.0 == 70));

    let of_seeds = failure_of(|| expect_ok_on(&system, &scenario(&[]), 1..=5));
    let of_cases = failure_of(|| {
        proptest!(few_cases(), |(case in cases_like(&scenario(&[])))| {
            case.check(&system)?;
        });
    });

    assert!(
        of_seeds.starts_with("Unknown: `too-late` must be true sometimes, but never was in 5 runs")
    );
    assert_eq!(of_seeds, of_cases);
}

#[test]
fn a_property_test_whose_runs_test_nothing_fails() {
    #[derive(Debug)]
    struct Inert;

    impl Node for Inert {
        type Message = ();
        type Timer = ();
    }

    let message = failure_of(|| {
        proptest!(few_cases(), |(case in elara_proptest::cases())| {
            case.check(&Cluster::of(2, |_| Inert).sometimes("only-coverage", |_| true))?;
        });
    });
    assert!(message.contains("no checker had anything to check"), "{message}");
}

#[test]
fn an_invariant_cannot_reuse_the_name_of_another_checker() {
    let error = |system: Cluster<Ticker>| {
        let scenario = elara::scenario::parse(&system, &scenario(&["nemesis=swarm"]).to_json());
        let run = run_on(&system, &scenario.expect("it is valid"), &RunOptions::default());
        run.expect_err("it is refused").message
    };

    for name in ["started", "log-matching"] {
        assert!(error(started().always(name, |_| true)).contains("another name"));
    }
}

#[test]
fn some_seeds_wait_to_see_that_an_eventually_stays_true() {
    let failures = |holds: fn(u64) -> bool| {
        let system =
            tickers().eventually("goal", move |nodes| nodes.iter().all(|node| holds(node.0)));
        let scenario = scenario(&[]);
        let fails = |seed: &u64| {
            let options = RunOptions { seed: Some(*seed), ..RunOptions::default() };
            run_on(&system, &scenario, &options).expect("it can be run").fails()
        };
        (1..=64).filter(fails).count()
    };

    assert!((3..16).contains(&failures(|count| count < 9)));
    assert!((3..16).contains(&failures(|count| count % 7 != 0)));
    assert_eq!(failures(|count| count != 9), 0);
}

#[test]
fn a_known_failure_in_every_run_is_unknown_and_hides_no_later_one() {
    let until = |limit: u64| {
        tickers().always("small", move |nodes| match nodes.iter().map(|node| node.0).max() {
            Some(count) if count > limit => Err("a new bug".to_owned()),
            count => Err(format!("the old bug, at {count:?}")),
        })
    };
    let known = r#"known=[{ "name": "reported", "checker": "small", "matching": "old bug" }]"#;

    let message = failure_of(|| expect_ok_on(&until(99), &scenario(&[known]), 1..=2));
    assert!(message.starts_with("Unknown: none of 2 runs was checked without "), "{message}");

    let message = failure_of(|| expect_ok_on(&until(2), &scenario(&[known]), 1..=1));
    assert!(message.contains("a new bug") && message.contains("shrunk from"), "{message}");
}

#[test]
fn a_broken_assumption_excuses_a_violated_invariant() {
    let system = tickers().always("small", |nodes| nodes.iter().all(|node| node.0 < 3));
    let report = run(&system, &[r#"faults=[{ "at": "1s", "wipe": "all", "restart": "1ms" }]"#]);
    assert!(report.verdict == RunVerdict::Unknown && report.violations[0].is_excused(), "{report}");
}

/// Refuses to start on a disk that it has used before.
#[derive(Debug)]
struct Fussy;

impl Node for Fussy {
    type Message = ();
    type Timer = ();

    fn on_start(&mut self, ctx: &mut Context<'_, Self>) {
        let (mut journal, records) = Journal::open(&mut ctx.disk(), "starts").unwrap();
        journal.append(&mut ctx.disk(), b"start").unwrap();
        journal.sync(&mut ctx.disk()).unwrap();
        if !records.is_empty() {
            ctx.stop("the journal is not empty");
        }
    }
}

#[test]
fn a_node_that_cannot_restart_makes_the_run_unknown() {
    let system = with_state("own", |_| Fussy).always("true", |_| true);
    let crash = scenario(&[r#"faults=[{ "at": "1s", "crash": "n3", "restart": "1ms" }]"#]);

    let report = run_on(&system, &crash, &RunOptions::default()).unwrap();
    assert_eq!(report.unknown_because, ["n3 cannot start again: the journal is not empty"]);
}

/// Syncs its disk at each request, and then gives out the id 0.
#[derive(Debug, Default)]
struct SlowGenerator {
    has_answered: bool,
}

impl Node for SlowGenerator {
    type Message = ();
    type Timer = ();

    fn on_request(&mut self, request: Request, ctx: &mut Context<'_, Self>) {
        self.has_answered = true;
        let file = ctx.disk().open("log", OpenMode::Any).unwrap();
        ctx.disk().append(file, b"entry").unwrap();
        ctx.disk().sync(file).unwrap();
        ctx.reply(request.token, Reply::ok(0));
    }
}

#[test]
fn an_invariant_that_breaks_after_the_fsync_of_a_step_is_listed_once() {
    let cluster = Cluster::of(2, |_| SlowGenerator::default())
        .clients(&workload::UNIQUE_IDS)
        .always("one-answers", |nodes| nodes.iter().any(|node| !node.has_answered));
    let json = r#"{
      "elara": 1, "name": "s", "duration": "1s", "disk": { "sync": "2ms" },
      "steps": [
        { "request": "n1", "client": 0, "do": "generate" },
        { "request": "n2", "client": 1, "do": "generate" }
      ]
    }"#;
    let scenario = elara::scenario::parse(&cluster, json).unwrap();

    let run = run_on(&cluster, &scenario, &RunOptions::default().explained()).unwrap();
    let text = elara_explanation::Explanation::of_first(&scenario, &run).unwrap().lines().concat();

    assert!(text.contains("(unique-ids)"), "{text}");
    assert_eq!(text.matches("violation of one-answers").count(), 1, "{text}");
}
