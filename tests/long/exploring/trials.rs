//! The searches that rerun a failure: their results do not depend on threads, and none of them
//! hides an error of the machine.

use std::iter::successors;
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::Duration;

use elara_base::node::host::Host;
use elara_base::system::{Description, SystemConfig};
use elara_checkers::Checker;
use elara_crash_test::scenario::crash_test_scenario;
use elara_crash_test::search::CrashOptions;
use elara_explore::causes::Shown;
use elara_explore::seeds::Seeds;
use elara_explore::shrink::{ShrinkOptions, shrink};
use elara_explore::summary::SweepReport;
use elara_explore::sweep::{self, SweepObserver, SweepOptions, sweep, sweep_with_observer};
use elara_explore::testing::{CaseRole, ShrinkBudget, check_case, expect_ok_on};
use elara_explore::variations::search;
use elara_run::RunError;
use elara_run::systems::{HostResult, PlannedRun, Simulate, System};
use elara_scenario::Scenario;
use support::failure_of;

use super::sweep::{COUNTERS, counters, pool};

const ERROR: &str = "this machine has run out of processes";

/// Counters on a machine that fails in one run, and then works again.
struct Flaky {
    failing_run: u64,
    runs: AtomicU64,
}

impl System for Flaky {
    fn description(&self) -> &Arc<Description> {
        &COUNTERS
    }

    fn host(&self, config: SystemConfig) -> Box<dyn Host> {
        counters().host(config)
    }

    fn checkers(&self, config: &SystemConfig) -> Vec<Box<dyn Checker>> {
        counters().checkers(config)
    }

    fn around_run(&self, planned: &PlannedRun<'_>, run: Simulate<'_>) -> HostResult {
        if self.runs.fetch_add(1, Ordering::Relaxed) == self.failing_run {
            return Err(RunError::of_machine(ERROR.to_owned()));
        }
        counters().around_run(planned, run)
    }
}

/// Lets the machine fail in the first run of `work`, then `step` runs later, and so on. The text
/// that `work` returns must name the error each time. Returns the text of the attempt without an
/// error.
fn assert_each_error_is_reported(step: usize, work: impl Fn(&Flaky) -> String) -> String {
    for failing_run in (0..u64::MAX).step_by(step) {
        let system = Flaky { failing_run, runs: AtomicU64::new(0) };
        let text = work(&system);
        if system.runs.into_inner() <= failing_run {
            assert!(failing_run > 5, "there were hardly any reruns: {text}");
            return text;
        }
        assert!(text.contains(ERROR), "the error of run {failing_run} is lost: {text}");
    }
    unreachable!("the work has a last run")
}

/// A failure that needs a power failure with a loss, and none of the other faults.
fn failing_scenario() -> Scenario {
    let text = r#"{
        "elara": 1, "name": "flaky", "system": { "kind": "counters" }, "cluster": { "nodes": 1 },
        "workload": { "clients": [{ "count": 1 }], "operations": { "increment": 1 },
            "think": "40ms", "timeout": "50ms" },
        "faults": [
            { "at": "20ms", "pause": "n1", "for": "5ms" },
            { "at": "60ms", "crash": "n1", "restart": "5ms" },
            { "at": "90ms", "pause": "n1", "for": "5ms" },
            { "at": "200ms", "power-failure": "n1", "restart": "5ms" }
        ],
        "checks": { "only": ["never-twice"] }, "duration": "400ms"
    }"#;
    let scenario = elara::scenario::parse(&counters(), text).expect("it is valid");

    let options = SweepOptions { seeds: Seeds { from: 1, to: 20 }, ..SweepOptions::default() };
    let report = sweep(&counters(), &scenario, &options).expect("it runs");
    Scenario { seed: report.failures[0].seed, ..scenario }
}

#[test]
fn the_examples_of_a_sweep_do_not_depend_on_threads() {
    let swept = |jobs| {
        let seeds = Seeds { from: 1, to: 20 };
        let options =
            SweepOptions { seeds, pool: pool(jobs), shrinks: true, ..SweepOptions::default() };
        sweep(&counters(), &failing_scenario(), &options).expect("it runs")
    };

    let one_thread = swept(1);
    let text = one_thread.causes[0].explanation.join("\n");
    assert!(text.contains(", 1 fault (shrunk from ") && text.contains(", 4 faults)"), "{text}");
    for jobs in [2, 3, 8] {
        assert_eq!(swept(jobs), one_thread, "{jobs} threads");
    }
}

/// Sweeps 20 seeds, and lets `reruns` further runs begin before it says stop. Returns the report
/// and the number of runs after the search.
fn explained_within(reruns: u64, shown: Shown) -> (SweepReport, u64) {
    let system = Flaky { failing_run: u64::MAX, runs: AtomicU64::new(0) };
    let scenario = failing_scenario();
    let seeds = Seeds { from: 1, to: 20 };
    let options = SweepOptions { seeds, shrinks: true, ..SweepOptions::default() };
    let mut observer = SweepObserver { stop: &|| None, ended: &mut |_| {} };
    let mut findings = sweep::search(&system, &scenario, &options, &mut observer);

    let searched = system.runs.swap(0, Ordering::Relaxed);
    assert_eq!(searched, 20 + findings.report.run_twice, "the search shrinks nothing");

    let stop = &|| system.runs.load(Ordering::Relaxed) >= reruns;
    let shrinking = ShrinkOptions { stop, pool: pool(1), ..ShrinkOptions::default() };
    if shown != Shown::Worst(0) {
        findings.find_needed_faults(&shrinking);
    }
    let report = findings.explain(shown, &shrinking).expect("it runs");
    (report, system.runs.into_inner())
}

#[test]
fn a_sweep_that_is_stopped_while_it_shrinks_shows_its_best_result_at_once() {
    let (_, whole) = explained_within(u64::MAX, Shown::Worst(1));
    assert!(whole > 100, "{whole}");

    let further = |reruns: &u64| Some(reruns + 1 + reruns / effort::sample_size(1, 4));
    for reruns in successors(Some(0), further).take_while(|reruns| *reruns < whole) {
        let (report, runs) = explained_within(reruns, Shown::Worst(1));
        let text = report.causes[0].explanation.join("\n");

        // A record takes two runs: one with all checkers, and one with a trace. Two more may
        // begin, which end at their first event.
        assert!(runs <= reruns + 4, "{runs} runs, with a stop after {reruns}");
        assert!(text.contains("\n1. "), "{text}");
        assert!(reruns < 10 || text.contains("shrunk from "), "after {reruns} runs: {text}");
    }
}

#[test]
fn an_example_that_is_not_shown_is_not_run_again() {
    let (report, runs) = explained_within(u64::MAX, Shown::Worst(0));
    assert_eq!((runs, report.shrunk.len()), (0, 0));
    assert!(report.causes[0].headline().ends_with("(never-twice)"));
}

#[test]
fn a_sweep_reports_its_failure_and_an_error_in_any_rerun() {
    let scenario = failing_scenario();
    let seeds = Seeds { from: scenario.seed, to: scenario.seed };
    let options = SweepOptions { seeds, shrinks: true, ..SweepOptions::default() };

    let text = assert_each_error_is_reported(effort::sample_size(23, 5), |system| {
        let mut observer = SweepObserver { stop: &|| None, ended: &mut |_| {} };
        match sweep_with_observer(system, &scenario, &options, &mut observer) {
            Ok(report) => report.causes[0].explanation.join(" "),
            Err(aborted) => {
                assert_eq!(aborted.report.causes.len() as u64, aborted.report.runs);
                aborted.error.message
            }
        }
    });

    assert!(text.contains("(shrunk from ") && text.contains("Missing fsync"), "{text}");
}

#[test]
fn shrinking_ends_at_an_error_in_any_run() {
    let scenario = failing_scenario();
    let step = effort::sample_size(23, 5);
    let text = assert_each_error_is_reported(step, |system| {
        match shrink(system, &scenario, &ShrinkOptions::default()) {
            Ok(shrunk) => shrunk.record.to_json(),
            Err(error) => error.to_string(),
        }
    });
    assert!(text.contains("variations") && text.contains("Missing fsync"), "{text}");
}

#[test]
fn shrinking_ends_at_an_error_in_a_run_that_is_no_candidate() {
    // Without candidates the network stays random, so one run traces the fates of the messages.
    let scenario = failing_scenario().set("network.loss=0.000001").expect("it is valid");
    let options = ShrinkOptions { runs_max: 1, ..ShrinkOptions::default() };
    assert_each_error_is_reported(1, |system| match shrink(system, &scenario, &options) {
        Ok(shrunk) => shrunk.record.to_json(),
        Err(error) => error.to_string(),
    });
}

#[test]
fn variations_end_at_an_error_in_any_run() {
    let record =
        shrink(&counters(), failing_scenario(), &ShrinkOptions::default()).expect("it fails");
    let failure = record.record.annotations.failure.as_ref().expect("it is a record");
    let text = assert_each_error_is_reported(effort::sample_size(7, 1), |system| {
        match search(system, &record.record, failure, &record.report, &|| false, &mut |_| {}) {
            Ok(found) => found.report.lines().join(" "),
            Err(error) => error.message,
        }
    });
    assert!(text.starts_with("Not fixed"), "{text}");
}

#[test]
fn a_crash_test_ends_at_an_error_in_any_run() {
    let mut scenario = failing_scenario();
    scenario.faults.clear();
    let until = Some(Duration::from_millis(100));
    let text = assert_each_error_is_reported(3, |system| {
        match crash_test_scenario(system, &scenario, until, &CrashOptions::default()) {
            Ok(tested) => tested.report.lines().join(" "),
            Err(error) => error,
        }
    });
    assert!(text.contains("Missing fsync"), "{text}");
}

#[test]
fn a_failed_test_names_its_violation_and_an_error_in_any_rerun() {
    let scenario = failing_scenario();
    // Without shrinking, the reruns are those of the explanation.
    for runs in [0, 10] {
        assert_each_error_is_reported(1, |system| {
            let budget = ShrinkBudget { runs, ..ShrinkBudget::default() };
            let message =
                check_case(system, &scenario, CaseRole::Later, Some(budget)).expect_err("it fails");
            assert!(message.contains("never-twice") || system.failing_run == 0, "{message}");
            message
        });
    }

    // The sweep runs its first seed twice, and then again to shrink it.
    let system = Flaky { failing_run: 2, runs: AtomicU64::new(0) };
    let message = failure_of(|| expect_ok_on(&system, &scenario, scenario.seed..=scenario.seed));
    assert!(message.contains(ERROR) && message.contains("never-twice"), "{message}");
}
