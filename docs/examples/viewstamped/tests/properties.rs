//! Property tests of a protocol that is not Raft, makes no claims, and survives no crash.

use std::cell::RefCell;
use std::panic::{AssertUnwindSafe, catch_unwind};
use std::process::Command;
use std::{env, fs};

use elara::explore::{Seeds, SweepOptions, sweep};
use elara::run::{RunOptions, run_on};
use elara::testing::replay_on;
use elara_proptest::cases;
use proptest::test_runner::{Config, FileFailurePersistence, RngSeed, TestRunner};
use proptest::{prop_assert_eq, proptest};
use temp_dir::TempDir;

use viewstamped::adapter::viewstamped;

const BUG: &str = "log-transfer";

/// The message of a test that fails.
fn failure_of(test: impl FnOnce()) -> String {
    let panic = catch_unwind(AssertUnwindSafe(test)).expect_err("the test fails");
    *panic.downcast::<String>().expect("a formatted message")
}

/// The file in which a failed test has saved its run.
fn saved_file(message: &str) -> &str {
    let (_, rest) = message.split_once("\nsaved: ").unwrap_or_else(|| panic!("{message}"));
    rest.split(' ').next().expect("there is a first word")
}

fn config(cases: u32, seed: u64) -> Config {
    Config { cases, rng_seed: RngSeed::Fixed(seed), failure_persistence: None, ..Config::default() }
}

#[test]
fn a_sweep_injects_only_the_faults_that_the_protocol_survives() {
    let system = viewstamped();
    let runs = effort::sample_size(60, 300);
    let options = SweepOptions { seeds: Seeds { from: 1, to: runs }, ..SweepOptions::default() };
    let report = sweep(&system, &system.scenario(), &options).expect("it can be run");

    assert!(
        report.as_expected() && report.ok == runs,
        "{:?} {:?}",
        report.causes,
        report.unknown_because
    );

    // The power failures are those with which nodes are lost for good. None restarts.
    let kinds = ["heal", "link", "partition", "pause", "power-failure"];
    assert_eq!(report.faults.keys().collect::<Vec<_>>(), kinds);
}

#[test]
fn the_protocol_fails_if_the_scenario_asks_for_crashes() {
    let config = Config { max_shrink_iters: 0, ..config(100, 1) };
    let message = failure_of(|| {
        proptest!(config, |(case in cases())| {
            case.set(r#"nemesis={ "swarm": ["crash"] }"#).check(&viewstamped())?;
        });
    });
    assert!(message.contains("Violation: ") && !message.contains("shrunk"), "{message}");
}

#[test]
fn a_case_is_the_run_that_a_sweep_makes_of_its_seed() {
    let system = viewstamped();
    let scenario = system.scenario();
    proptest!(config(20, 1), |(case in cases())| {
        let options = RunOptions { seed: Some(case.seed()), ..RunOptions::default() };
        prop_assert_eq!(case.check(&system)?.digest, run_on(&system, &scenario, &options)?.digest);
    });
}

#[test]
fn a_swarm_keeps_what_a_case_sets() {
    let system = viewstamped();
    proptest!(config(20, 1), |(case in cases())| {
        let run = case.set("cluster.nodes=5").check(&system)?;
        prop_assert_eq!(run.overview.cluster.size(), 5);
    });
}

#[test]
fn a_failure_is_short_replays_and_is_tried_first_the_next_time() {
    let place = TempDir::new().expect("there is room");
    let regressions: &str = place.child("regressions.txt").display().to_string().leak();
    let seeds = RefCell::new(Vec::new());
    let test = |seed| {
        let persistence = Box::new(FileFailurePersistence::Direct(regressions));
        let config = Config { failure_persistence: Some(persistence), ..config(2_000, seed) };

        // The guide quotes one case. With `proptest!`, PROPTEST_RNG_SEED would choose another.
        let mut runner = TestRunner::new(config);
        let result = runner.run(&cases(), |case| {
            seeds.borrow_mut().push(case.seed());
            case.without(BUG).check(&viewstamped())?;
            Ok(())
        });
        result.unwrap_or_else(|error| panic!("{error}\n{runner}"));
    };
    // This is the replay that the end of this test starts.
    if env::var_os("ELARA_SEED").or_else(|| env::var_os("ELARA_RECORD")).is_some() {
        return test(3);
    }

    let message = failure_of(|| test(1));
    let seed = *seeds.take().last().expect("a case has failed");
    assert!(message.contains("\ncounterexample: 3 nodes, "), "{message}");

    let guide = include_str!("../../../guides/property-tests.md");
    let (_, sample) = guide.split_once("```text\nTest failed: ").expect("it shows a failure");
    let (sample, _) = sample.split_once("\nreplay: ").expect("it shows the command");
    assert!(sample.split("...\n").all(|quote| message.contains(quote)), "{message}");

    assert!(!replay_on(&viewstamped(), saved_file(&message)).violations.is_empty());
    let saved = fs::read_to_string(regressions).expect("proptest has written it");
    assert!(saved.ends_with(&format!("# shrinks to seed {seed}\n")), "{saved}");

    failure_of(|| test(2));
    assert_eq!(seeds.take(), [seed]);

    let rerun = |label: &str, variable: &str, value: &str| {
        let command = format!("{label}: {variable}={value} ");
        let command = message.lines().find_map(|line| line.strip_prefix(&command));
        let words: Vec<_> = command.unwrap_or_else(|| panic!("{message}")).split(' ').collect();
        let [.., name, "--", "--exact", "--include-ignored"] = words[..] else {
            panic!("{message}")
        };
        let replay = Command::new(env::current_exe().expect("a running program has a path"))
            .args([name, "--exact", "--nocapture"])
            .env(variable, value)
            .env("RUST_BACKTRACE", "0")
            .output();
        String::from_utf8(replay.expect("it starts").stderr).expect("it is text")
    };
    let (explanation, _) = message.split_once("\ncounterexample: ").expect("it was shrunk");
    let printed = rerun("replay", "ELARA_RECORD", saved_file(&message));
    assert!(printed.contains(explanation), "{message}\n{printed}");

    let printed = rerun("the original run", "ELARA_SEED", &seed.to_string());
    let command = format!("replay: ELARA_SEED={seed} ");
    assert!(printed.contains(&command) && printed.contains("successes: 0\n"), "{printed}");
    let report = printed.lines().filter(|line| !line.starts_with("--- elara: the replay of "));
    assert!(report.count() <= 40, "{printed}");
}
