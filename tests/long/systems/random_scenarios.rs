//! No correct system has a violation in a random valid scenario, and few such runs are unknown
//! without a warning.

use elara_run::options::RunOptions;
use elara_run::report::{NO_UPDATE, RunVerdict};
use elara_run::warnings::warnings;
use elara_scenario::ScenarioFile;
use elara_simulation::world::nemesis::HealScope;
use proptest::option::weighted;
use proptest::prelude::*;
use proptest::sample::select;

use crate::sample::{SYSTEMS, command, sample, swarm};

/// Each line has a key and its values. A scenario changes about a quarter of these keys.
const SETTINGS: &str = concat!(
    r#"
cluster.nodes 1 2 3 4 7
workload.clients [{"count":1}] [{"count":9}] [{"count":30}]"#,
    r#" [{"count":2},{"count":1,"routing":"roaming"}]
workload.routing leader reads-near roaming fixed
workload.keys 1 3 50
workload.think 1ms 30ms 400ms {"uniform":["0s","100ms"]}
workload.timeout 100ms 500ms 5s
workload.retry 50ms 1s 3s
workload.backoff 5ms 200ms 1s
workload.once true false
workload.eager true
network.delay 100us 10ms {"uniform":["1ms","40ms"]} {"exponential":"5ms"}"#,
    r#" {"log-normal":{"median":"2ms","sigma":1}}
network.client-delay 50us 20ms 200ms
network.ordered true
network.loss 0 0.01 0.05 0.3
network.duplication 0.01 0.2
network.corruption 0.001 0.02
network.bandwidth 200000 10000000
disk.sync 0s 10ms {"exponential":"5ms"}
disk.access 50us 1ms
disk.file-system ext4
disk.survival 0 1
disk.tearing 0 1
clock.offset 0s {"uniform":["-100ms","100ms"]}
clock.drift-ppm 0 {"uniform":[-1000,1000]}
clock.reset-on-boot true
cpu.handler 10us 300us
recovery-heals all majority core
calm 0s 500ms
nemesis [] {"swarm":["clog","slow-link"]} {"swarm":["pause","slower","slow-cpu"]}"#,
    r#" [{"crash":"any","restart":"2s","every":"700ms"}]
"#
);

/// Faults whose effects outlast them.
const LAST_FAULTS: [&str; 6] = [
    r#""link":{"from":"all","to":"all","delay":"15s"}"#,
    r#""link":{"from":"any","to":"all","bandwidth":3000}"#,
    r#""partition":"random-sides","mode":{"delay":{"uniform":["1s","20s"]}}"#,
    r#""disk":{"nodes":"majority","slower":2000}"#,
    r#""slow-cpu":{"nodes":"majority","handler":"15s"}"#,
    r#""pause":"majority""#,
];

fn settings() -> impl Strategy<Value = Vec<String>> {
    let lines = SETTINGS.lines().filter_map(|line| line.split_once(' '));
    let choices = lines.map(|(key, values)| {
        values.split(' ').map(|value| format!("{key}={value}")).collect::<Vec<_>>()
    });
    let faults = LAST_FAULTS.map(|fault| format!(r#"faults=[{{"at":"2s",{fault}}}]"#));
    let choices = choices.chain([faults.to_vec()]).map(|values| weighted(0.25, select(values)));

    (3..10, choices.collect::<Vec<_>>()).prop_map(|(seconds, chosen)| {
        let think = r#"workload.think={"exponential":"150ms"}"#.to_owned();
        [think, format!("duration={seconds}s")]
            .into_iter()
            .chain(chosen.into_iter().flatten())
            .collect()
    })
}

#[test]
fn no_correct_system_has_a_violation_and_few_runs_are_unknown_without_a_warning() {
    let size = effort::sample_size(40, 500);
    let mut accused = 0;
    let mut unknown = 0;
    let mut idle = 0;
    let mut warned = 0;

    let valid = sample((select(&SYSTEMS[..]), settings(), 1..1_000_000_u64)).filter_map(
        |(system, set, seed)| Some((swarm(system, &set).ok()?, command(system, &set, seed), seed)),
    );
    let valid = valid.filter(|(scenario, ..)| {
        scenario.heal_scope != Some(HealScope::Core)
            || scenario.system.description.survives_lasting_cuts
    });

    for (scenario, command, seed) in valid.take(size) {
        let options = RunOptions { seed: Some(seed), keep_history: true, ..RunOptions::default() };
        let run = support::book::run(&scenario, &options);
        let is_warned = run.is_err() || !warnings(&ScenarioFile::from(&scenario)).is_empty();
        warned += usize::from(is_warned);
        let Ok(run) = run else { continue };

        // Some settings are so harsh that no update gets through. Then unknown is the right
        // verdict.
        let has_update = run.recording.history.iter().any(|event| {
            event.at <= scenario.fault_window().to
                && event.is_served()
                && !event.operation.is_read()
        });
        let is_idle = !has_update && run.unknown_because == [NO_UPDATE];
        match run.verdict {
            RunVerdict::Violation => accused += 1,
            RunVerdict::Unknown if is_idle => idle += 1,
            RunVerdict::Unknown if !is_warned => unknown += 1,
            _ => continue,
        }
        println!("elara run {command}\n  {run}");
    }

    println!(
        "of {size} runs: {accused} accused, {idle} without an update, {unknown} otherwise unknown, \
         {warned} with a warning or an error"
    );
    assert_eq!(accused, 0);
    // A small sample may have a few by chance.
    assert!(unknown < (size / 50).max(4));
    assert!(idle < (size / 10).max(8), "most runs must test something");
    assert!(warned < size / 2, "warnings must not excuse most runs");
}

#[test]
fn the_retransmissions_of_a_lossy_connection_are_not_a_violation() {
    let set = ["duration=6s", "cluster.nodes=3", "network.ordered=true", "network.loss=0.05"];
    let scenario = swarm("quorum-kv", &set.map(str::to_owned)).unwrap();
    for seed in 1..=10 {
        let run = support::run(&scenario, seed, &[]);
        assert_eq!(run.verdict, RunVerdict::Ok, "{run}");
    }
}
