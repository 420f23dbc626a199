//! A run can be written down so that nothing random matters: a scenario that lists all that the
//! seed drew gives the same run.

use std::time::Duration;

use elara_base::primitives::random::Probability;
use elara_base::primitives::time::Instant;
use elara_base::trace::{Event, Fact, Stage};
use elara_run::options::RunOptions;
use elara_run::report::{RunReport, RunVerdict};
use elara_scenario::Scenario;
use elara_scenario::expectations::Checks;
use elara_simulation::client::script::script_from_trace;
use elara_simulation::world::fault::Target;
use elara_simulation::world::network::fates::{DeliveryPlan, ExplicitFate, fates_from_trace};

/// Short scenarios that lose messages and stop nodes.
const FILES: [&str; 3] = [
    "scenarios/patterns/33-raft-durable-vote.json",
    "scenarios/raft-kv/wiped-disks.json",
    "scenarios/patterns/33-raft-joint-consensus.json",
];

fn traced(scenario: &Scenario, seed: u64) -> RunReport {
    let options = RunOptions { seed: Some(seed), keep_trace: true, ..RunOptions::default() };
    support::book::run(scenario, &options).unwrap_or_else(|error| panic!("{error}"))
}

/// A shipped scenario whose clients make a limited number of calls of every function. Checkers do
/// not change a run, so one is enough.
fn with_all_functions(file: &str) -> Scenario {
    let mut scenario = support::load(file);
    let all = ["write", "read", "cas", "delete", "increment", "append", "read-session"];
    scenario.workload.operations = all.map(|name| (name.to_owned(), 1)).to_vec();
    scenario.workload.limit = Some(60);
    scenario.checks = Checks::Only(vec!["election-safety".into()]);
    scenario
}

/// The scenario with the operations of this run instead of random ones.
fn scripted(scenario: &Scenario, run: &RunReport) -> Scenario {
    let clients = scenario.workload.clients.iter().map(|group| group.count).sum();
    let mut scripted = scenario.clone();
    let recovery = Instant::ZERO + scenario.duration;
    scripted.workload.script = Some(script_from_trace(&run.recording.trace, clients, recovery));
    scripted
}

fn before_the_recovery(run: &RunReport) -> &[Event] {
    let is_recovery = |event: &Event| event.fact == Fact::PhaseBegan(Stage::Recovery);
    let end =
        run.recording.trace.iter().position(is_recovery).expect("the run comes to its recovery");
    &run.recording.trace[..end]
}

#[test]
fn a_script_of_the_drawn_operations_gives_the_same_run() {
    for file in FILES {
        let scenario = with_all_functions(file);
        for seed in effort::seeds(1, 4) {
            let drawn = traced(&scenario, seed);
            let scripted = scripted(&scenario, &drawn);
            let text = scripted.to_json();
            let read = support::parse("script.json", text.as_bytes(), &[]);
            let mut read = read.unwrap_or_else(|error| panic!("{error}"));
            assert_eq!(read, scripted, "{file} seed {seed}: the script is written as it is");

            // A script overrides these settings.
            read.workload.operations = vec![("read".into(), 1)];
            read.workload.keys = 1;
            read.workload.limit = Some(0);
            let again = traced(&read, seed);

            let drawn = before_the_recovery(&drawn);
            let again = before_the_recovery(&again);
            assert!(drawn.len() > 1_000, "{file} seed {seed}: much happens before the recovery");
            let difference = elara_base::trace::first_difference(drawn, again);
            assert_eq!(difference, None, "{file} seed {seed}");
        }
    }
}

#[test]
fn the_recovery_phase_reads_the_keys_of_the_script_and_no_others() {
    let scenario = with_all_functions(FILES[0]);
    let drawn = traced(&scenario, 1);
    let mut scripted = scripted(&scenario, &drawn);
    let script = scripted.workload.script.as_mut().expect("it has a script");
    script.retain(|entry| entry.operation.function == "write");
    script.drain(..script.len() - 3);

    let mut keys: Vec<_> = script.iter().map(|entry| entry.operation.key.clone()).collect();
    keys.sort_unstable();
    keys.dedup();

    let run = traced(&scripted, 1);
    let recovery = Instant::ZERO + scenario.duration;
    let read = run
        .recording
        .history
        .iter()
        .filter(|event| event.at >= recovery && event.reason.is_empty());
    let mut read: Vec<_> = read.map(|event| event.operation.key.clone()).collect();
    read.sort_unstable();
    read.dedup();
    assert_eq!(read, keys);
}

/// A scenario whose network loses, duplicates and corrupts messages at random.
fn with_unreliable_network(file: &str) -> Scenario {
    let mut scenario = with_all_functions(file);
    let link = &mut scenario.network.link;
    link.loss = Probability::per_million(20_000);
    link.duplication = Probability::per_million(20_000);
    link.corruption = Probability::per_million(10_000);
    scenario
}

#[test]
fn a_list_of_the_drawn_message_fates_gives_the_same_run() {
    for file in FILES.into_iter().chain(["scenarios/patterns/09-generation-clock.json"]) {
        let scenario = with_unreliable_network(file);
        for seed in effort::seeds(1, 4) {
            let drawn = traced(&scenario, seed);
            let mut explicit = scenario.clone();
            explicit.network = scenario.network.without_randomness(Duration::from_micros(700));
            explicit.network.fates = fates_from_trace(
                &drawn.recording.trace,
                scenario.cluster.size(),
                Instant::from_nanos(drawn.virtual_ns),
            );

            let again = traced(&explicit, seed);
            let difference =
                elara_base::trace::first_difference(&drawn.recording.trace, &again.recording.trace);
            assert_eq!(difference, None, "{file} seed {seed}");
            assert_eq!(drawn.digest, again.digest, "{file} seed {seed}");
        }
    }
}

/// A file need only list the few messages that were lost, damaged or duplicated. The seed still
/// decides the delays of all others.
#[test]
fn the_seed_decides_about_messages_that_the_scenario_does_not_name() {
    let scenario = with_unreliable_network(FILES[1]);
    let drawn = traced(&scenario, 5);
    let mut fates = fates_from_trace(
        &drawn.recording.trace,
        scenario.cluster.size(),
        Instant::from_nanos(drawn.virtual_ns),
    );

    let all = fates.len();
    fates.retain_mut(|message| match &mut message.fate {
        ExplicitFate::Lost | ExplicitFate::LostAfter(_) => true,
        ExplicitFate::Delivered(plan) => {
            if plan.duplicate.is_none() {
                plan.delay = None;
            }
            *plan != DeliveryPlan::default()
        }
    });
    assert!(10 < fates.len() && fates.len() < all / 10, "{} of {all}", fates.len());

    let mut explicit = scenario.clone();
    let link = &mut explicit.network.link;
    link.loss = Probability::NEVER;
    link.duplication = Probability::NEVER;
    link.corruption = Probability::NEVER;
    explicit.network.fates = fates;

    let text = explicit.to_json();
    let read = support::parse("explicit.json", text.as_bytes(), &[]);
    let read = read.unwrap_or_else(|error| panic!("{error}"));
    assert_eq!(read, explicit);

    let again = traced(&read, 5);
    assert_eq!(drawn.digest, again.digest);
    assert_ne!(traced(&scenario, 6).digest, drawn.digest);
}

#[test]
fn a_run_ends_at_the_first_violation_of_its_stop_at_checker() {
    let scenario = support::load(FILES[0]);
    let without = vec!["durable-vote".to_owned()];
    let whole = support::run(&scenario, 1, &without);
    let found = |run: &RunReport| {
        let found = run.violations.iter().find(|found| found.checker == "election-safety");
        found.expect("the explanation of the lost vote").clone()
    };

    let options = RunOptions {
        seed: Some(1),
        without,
        stop_at: Some("election-safety".into()),
        ..RunOptions::default()
    };
    let stopped = support::book::run(&scenario, &options).expect("it can be run");

    assert_eq!(found(&stopped), found(&whole));
    assert_eq!(stopped.verdict, RunVerdict::Violation);
    assert_eq!(stopped.virtual_ns, found(&whole).at_ns);
    assert!(stopped.events < whole.events / 2, "{} of {}", stopped.events, whole.events);
    let why = "the run ended at a violation of election-safety; others have no verdict";
    assert_eq!(stopped.unknown_because.last().map(String::as_str), Some(why));

    let correct = RunOptions { without: Vec::new(), ..options.clone() };
    let correct = support::book::run(&scenario, &correct).expect("it can be run");
    let plain = support::run(&scenario, 1, &[]);
    assert_eq!((correct.verdict, correct.digest), (RunVerdict::Ok, plain.digest));

    let inactive = RunOptions { stop_at: Some("stability".into()), ..options };
    let error = support::book::run(&scenario, &inactive).expect_err("it does not watch");
    let expected = "the run cannot stop at a violation of stability: this checker does not run";
    assert_eq!(error.message, expected);
}

/// The report has the nodes that each fault hit and the values that it drew.
#[test]
fn a_schedule_of_the_resolved_faults_of_a_report_gives_the_same_run() {
    let mut scenario = with_all_functions(FILES[0]);
    let faults = r#"faults=[
        { "at": "2s", "partition": "random-sides", "for": "300ms" },
        { "at": "2.5s", "partition": { "bridge": "any" }, "for": "300ms" },
        { "at": "3s", "partition": "ring-majority", "for": "300ms" },
        { "at": "3.5s", "partition": { "isolate": "leader" }, "for": "300ms" },
        { "at": "4s", "link": { "from": "follower", "to": ["any", "n1"], "loss": 0.5 },
          "for": "300ms" },
        { "at": "4.5s", "pause": "minority", "for": "300ms" },
        { "at": "5s", "crash": "majority", "restart": { "uniform": ["1ms", "500ms"] } }
    ]"#;
    let text = scenario.to_json();
    scenario = support::parse("roles", text.as_bytes(), &["duration=6s".into(), faults.into()])
        .unwrap_or_else(|error| panic!("{error}"));

    let run = |scenario: &Scenario, seed| support::run(scenario, seed, &[]);
    for seed in 1..6 {
        let drawn = run(&scenario, seed);
        assert_eq!(drawn.overview.faults.len(), 7, "seed {seed}");

        let mut explicit = scenario.clone();
        for span in &drawn.overview.faults {
            let scheduled = &mut explicit.faults[span.index as usize];
            assert_ne!(scheduled.fault, span.fault, "seed {seed}: something was found out");
            let is_named = |target: &Target| target.nodes(&scenario.cluster).is_some();
            assert!(span.fault.targets().into_iter().all(is_named), "{:?}", span.fault);
            scheduled.fault = span.fault.clone();
            scheduled.at = span.from;
        }

        let text = explicit.to_json();
        let read = support::parse("explicit.json", text.as_bytes(), &[]);
        let read = read.unwrap_or_else(|error| panic!("{error}"));
        assert_eq!(run(&read, seed).digest, drawn.digest, "seed {seed}");
    }
}
