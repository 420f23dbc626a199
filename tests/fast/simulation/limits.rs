//! Every run ends: a limit stops a storm of events and names its source, and a deadline stops a run
//! that is under way.

use std::process::Command;
use std::sync::atomic::{AtomicU64, Ordering};

use elara::prelude::*;
use elara_explore::failure::failure_scenario;
use elara_explore::seeds::Seeds;
use elara_explore::shrink::{RUNS_MAX_DEFAULT, ShrinkError, ShrinkOptions, shrink};
use elara_explore::summary::Stopped;
use elara_explore::sweep::{SweepObserver, SweepOptions, sweep, sweep_with_observer};
use elara_run::options::RunOptions;
use elara_run::report::{BusyAction, RunReport, RunVerdict, StopCause};
use elara_run::{run_on, run_until};
use support::clusters::opaque;
use support::storm::{self, Storm, storm};
use temp_dir::TempDir;

const LITTLE_MEMORY: &str = "limits.memory=1MiB";

fn run_untraced(nodes: Storm, set: &[&str]) -> RunReport {
    storm::run(nodes, set, false)
}

fn run_traced(nodes: Storm, set: &[&str]) -> RunReport {
    storm::run(nodes, set, true)
}

#[test]
fn a_storm_is_stopped_and_its_violation_reported() {
    let run = run_untraced(Storm::TwoLeaders, &[LITTLE_MEMORY]);
    assert_eq!(
        (run.verdict, &*run.violations[0].checker),
        (RunVerdict::Violation, "election-safety")
    );

    let stop = run.stopped.expect("it never ends");
    assert_eq!(stop.cause, StopCause::Memory);
    let sent: u64 = stop.busiest.iter().map(|busy| busy.times).sum();
    assert_eq!(sent, 2 * stop.counted_events, "{stop}");

    let text = stop.to_string();
    for part in
        ["stopped after ", "n1 sent `flood` to n2 ", "n2 sent `flood` to n1 ", "limits.memory"]
    {
        assert!(text.contains(part), "{text}");
    }
}

#[test]
fn a_storm_without_a_violation_is_unknown() {
    let run = run_untraced(Storm::Messages, &[LITTLE_MEMORY]);
    assert_eq!(run.verdict, RunVerdict::Unknown);
    assert_eq!(run.unknown_because, [run.stopped.expect("it never ends").to_string()]);
}

#[test]
fn a_traced_storm_stops_at_the_same_event() {
    let plain = run_untraced(Storm::TwoLeaders, &[LITTLE_MEMORY]);
    let traced = run_traced(Storm::TwoLeaders, &[LITTLE_MEMORY]);
    assert!(plain.was_stopped_by(StopCause::Memory));
    assert_eq!((plain.stopped, plain.digest), (traced.stopped, traced.digest));
}

#[test]
fn a_full_trace_stops_a_run() {
    let run = run_traced(Storm::Messages, &["limits.trace=10000"]);
    assert!(run.was_stopped_by(StopCause::Trace));
    assert!((10_000..20_000).contains(&run.recording.trace.len()));
}

#[test]
fn a_timer_that_fires_every_nanosecond_is_named() {
    let run = run_untraced(Storm::Timer, &["duration=10h", "limits.pace=10000"]);

    let stop = run.stopped.expect("it takes years");
    assert_eq!(stop.cause, StopCause::Pace);
    let [busy] = &stop.busiest[..] else { panic!("{stop}") };
    assert_eq!(
        (&*busy.who, &busy.did, busy.times),
        ("n2", &BusyAction::Timer("Again".into()), stop.counted_events)
    );
}

#[test]
fn a_client_that_never_waits_is_named() {
    let busy = r#"workload={"clients":[{"count":1}],"think":"0s","operations":{"ask":1}}"#;
    let run = run_untraced(Storm::Answers, &[busy, "network.delay=0s", "limits.events=3000"]);

    let stop = run.stopped.expect("time stands still");
    assert_eq!((stop.cause, stop.events), (StopCause::Events, 3_000));
    assert!(stop.to_string().contains("c0 sent `request` to n"), "{stop}");
}

#[test]
fn sweeps_and_shrinking_report_the_violation_of_a_storm() {
    let system = opaque("own", |_| Storm::TwoLeaders);
    let scenario = storm(&[LITTLE_MEMORY]);

    let options = SweepOptions { seeds: Seeds { from: 1, to: 2 }, ..SweepOptions::default() };
    let swept = sweep(&system, &scenario, &options).expect("it can be run");
    assert_eq!(swept.failures.len(), 2);
    assert!(swept.failures.iter().all(|failure| failure.stopped.is_some()));

    let options = ShrinkOptions {
        runs_max: effort::sample_size(4, RUNS_MAX_DEFAULT),
        ..ShrinkOptions::default()
    };
    let shrunk = shrink(&system, &scenario, &options).expect("it fails");
    assert_eq!(shrunk.checker, "election-safety");
}

/// At any point, writes are unfinished, replicas differ, and coverage points are not reached yet.
#[test]
fn a_run_that_is_cut_short_reports_no_false_violation() {
    for file in
        ["patterns/31-request-batch", "partition-log/isolated-leader", "patterns/36-lease-check"]
    {
        let mut scenario = support::load(&format!("scenarios/{file}.json"));
        for events in [100, 500, 1_500, 4_000] {
            scenario.limits.events = Some(events);
            let run = support::run(&scenario, 1, &[]);
            assert_eq!((run.verdict, run.events), (RunVerdict::Unknown, events), "{run}");
            assert!(run.held.is_empty() && run.unknown_because.len() == 1, "{run}");
        }
    }
}

/// A condition that stops a run soon after its start.
fn true_from_third_call() -> impl Fn() -> bool + Sync {
    let calls = AtomicU64::new(0);
    move || calls.fetch_add(1, Ordering::Relaxed) >= 2
}

#[test]
fn an_interrupted_failure_is_replayed_up_to_the_same_event() {
    let system = opaque("own", |_| Storm::TwoLeaders);
    let scenario = storm(&[]);
    let options = RunOptions::default();

    let run =
        run_until(&system, &scenario, &options, &true_from_third_call()).expect("it can be run");
    assert!(run.was_stopped_by(StopCause::Interrupted));

    let record = failure_scenario(&scenario, &run).expect("it has failed");
    assert_eq!(
        run_on(&system, &record.scenario, &options).expect("it can be run").digest,
        run.digest
    );
}

#[test]
fn the_end_of_a_sweep_or_of_shrinking_stops_the_run_that_is_under_way() {
    let mut scenario = support::load("scenarios/west-coast-partition.json");
    scenario.duration = Duration::from_secs(36_000);
    let system = support::book::shipped(&scenario.system);

    let is_late = true_from_third_call();
    let mut observer =
        SweepObserver { stop: &|| is_late().then_some(Stopped::Time), ended: &mut |_| {} };
    let swept = sweep_with_observer(system, &scenario, &SweepOptions::default(), &mut observer);
    let swept = swept.expect("it can be run");
    assert_eq!((swept.stopped, swept.runs), (Some(Stopped::Time), 0));

    let shrunk = shrink(
        system,
        &scenario,
        &ShrinkOptions { stop: &true_from_third_call(), ..ShrinkOptions::default() },
    );
    assert_eq!(shrunk.err(), Some(ShrinkError::Stopped));
}

#[test]
fn the_text_of_a_violation_says_that_the_run_was_stopped() {
    let file = "scenarios/without/previous-entry-check.json";
    let scenario = support::load(file);
    let limit = format!("limits.events={}", support::run(&scenario, scenario.seed, &[]).events - 1);
    let folder = TempDir::new().expect("there is room");

    for command in [&["run"][..], &["sweep", "--seeds", &format!("{0}..={0}", scenario.seed)]] {
        let mut elara = Command::new(env!("CARGO_BIN_EXE_elara"));
        elara
            .current_dir(folder.path())
            .args(command)
            .arg(format!("{}/{file}", env!("CARGO_MANIFEST_DIR")));
        let output = elara.args(["--set", &limit, "--set", "expect=ok"]).output().expect("it runs");

        let text = String::from_utf8_lossy(&output.stdout);
        assert_eq!(output.status.code(), Some(1), "{text}");
        assert!(text.contains("the run was stopped after"), "{text}");
    }
}

#[cfg(target_os = "linux")]
#[test]
fn ctrl_c_ends_a_run_that_is_under_way() {
    use std::process::Stdio;
    /// The bit of `SIGINT` in a mask of signals.
    const SIGINT: u64 = 1 << 1;

    for (command, code) in [("run", 3), ("compare --seed 2", 2), ("ablate", 3)] {
        let mut elara = Command::new(env!("CARGO_BIN_EXE_elara"));
        elara.args(command.split(' ')).args(["west-coast-partition", "--set", "duration=10h"]);
        let child = elara.stdout(Stdio::piped()).stderr(Stdio::piped()).spawn().expect("it starts");
        let id = child.id().to_string();

        let has_sigint_handler = || {
            let status = std::fs::read_to_string(format!("/proc/{id}/status")).expect("it runs");
            assert!(!status.contains("zombie"), "{command} has ended");
            let mask =
                status.lines().find_map(|line| line.strip_prefix("SigCgt:")).expect("a mask");
            u64::from_str_radix(mask.trim(), 16).expect("a number") & SIGINT != 0
        };
        while !has_sigint_handler() {
            std::thread::yield_now();
        }

        support::interrupt(&child);
        let output = child.wait_with_output().expect("it ends");
        assert_eq!(output.status.code(), Some(code), "{command}: {}", support::stderr(&output));
    }
}
