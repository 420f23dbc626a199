//! Replicas must converge before the final reads and the probes can repair them.

use elara::run::{RunOptions, RunReport, RunVerdict, run_on};
use support::replicas::{Observer, Repair, scenario, system};

const OBSERVERS: [Observer; 2] = [Observer::Invariant, Observer::Claims];

/// Each node serves its clients alone, until the recovery phase heals the partition.
const ALL_ISOLATED: &str = r#"faults=[{"at": "0s", "partition": [["n1"], ["n2"], ["n3"]]}]"#;

fn run(repair: Repair, observer: Observer, set: &[&str]) -> RunReport {
    let system = system(repair, observer);
    let set: Vec<_> = set.iter().map(ToString::to_string).collect();
    run_on(&system, &scenario(&system, &set), &RunOptions::default()).unwrap()
}

/// The message of the only violation, which must be the observer's.
#[track_caller]
fn divergence(run: &RunReport, observer: Observer) -> &str {
    let [found] = &run.violations[..] else { panic!("{run}") };
    assert_eq!(found.checker, observer.checker());
    &found.message
}

#[test]
fn traffic_may_repair_replicas_only_if_allowed_and_the_violation_suggests_the_setting() {
    // Each value of `repair` allows more than the one before. `needed` is the first that suffices.
    let values = ["background", "on-read", "on-write"];
    for (repair, needed) in [(Repair::AntiEntropy, 0), (Repair::OnRead, 1), (Repair::Never, 2)] {
        for (allowed, value) in values.iter().enumerate() {
            for observer in OBSERVERS {
                let run = run(repair, observer, &[ALL_ISOLATED, &format!("repair={value}")]);
                if needed <= allowed {
                    assert_eq!(run.verdict, RunVerdict::Ok, "{repair:?} with {value}: {run}");
                } else {
                    let line = format!(r#"`"repair": "{}"`"#, values[needed]);
                    assert!(divergence(&run, observer).contains(&line), "{repair:?}: {run}");
                }
            }
        }
    }
}

#[test]
fn a_divergence_is_reported_even_if_the_run_is_stopped_during_later_traffic() {
    for observer in OBSERVERS {
        let whole = run(Repair::Never, observer, &[ALL_ISOLATED]);
        let limit = format!("limits.events={}", whole.events - 10);
        let stopped = run(Repair::Never, observer, &[ALL_ISOLATED, &limit]);
        assert!(stopped.stopped.is_some(), "{stopped}");
        divergence(&stopped, observer);
    }
}

#[test]
fn no_setting_is_suggested_if_traffic_does_not_help() {
    let system = system(Repair::AntiEntropy, Observer::Invariant).eventually("never", |_| false);
    let run = run_on(&system, &scenario(&system, &[]), &RunOptions::default()).unwrap();

    let [found] = &run.violations[..] else { panic!("{run}") };
    assert_eq!(found.checker, "never");
    assert!(!found.message.contains("repair"), "{}", found.message);
}

#[test]
fn a_node_may_lag_behind_a_lasting_cut_but_must_catch_up_when_that_is_healed() {
    let set = [r#"faults=[{"at": "0s", "partition": [["n1"], ["n3"]]}]"#, "recovery-heals=core"];
    for observer in OBSERVERS {
        let correct = run(Repair::ThroughFirstNode, observer, &set);
        assert_eq!(correct.verdict, RunVerdict::Ok, "{correct}");

        let broken = run(Repair::Never, observer, &set);
        assert!(!divergence(&broken, observer).contains("lasts"), "{broken}");
    }
}

#[test]
fn a_violation_under_a_lasting_isolation_names_the_nodes_and_the_cut() {
    let faults = r#"faults=[{"at": "0s", "partition": {"isolate": "n3"}}]"#;
    let system = system(Repair::AntiEntropy, Observer::Invariant).eventually("never", |_| false);
    let set = [faults.to_owned(), "recovery-heals=core".to_owned()];
    let run = run_on(&system, &scenario(&system, &set), &RunOptions::default()).unwrap();

    let [found] = &run.violations[..] else { panic!("{run}") };
    let setting = "among n1, n2 while the cut of n3 from n1, n2 lasts for ever";
    assert!(found.message.ends_with(setting), "{}", found.message);
}
