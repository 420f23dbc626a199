//! The swarm of simulated nodes: its size, its kinds of faults, its pace, and its replay.

use std::collections::BTreeSet;
use std::time::Duration;

use elara_base::primitives::time::Instant;
use elara_base::trace::{FaultKind, Stage};
use elara_explore::failure::Failure;
use elara_run::expand;
use elara_run::report::{RunReport, RunVerdict};
use elara_scenario::Scenario;
use elara_scenario::fault::format_fault;
use elara_simulation::world::fault::{ConcreteFault, MachineFault, ScheduledFault, Target};
use elara_simulation::world::nemesis::HealScope;

use crate::sample::saved_seed_first;
use crate::simulation::nemesis::reread;

const SECOND: Duration = Duration::from_secs(1);

/// The swarm of a system, with runs that cost little.
fn cheap_swarm(system: &str, changes: &[&str]) -> Scenario {
    let scenario = support::load(&format!("scenarios/{system}/swarm.json"));
    let all = ["duration=6s", "workload.think=300ms"].iter().chain(changes);
    all.fold(scenario, |scenario, change| {
        scenario.set(change).unwrap_or_else(|error| panic!("{error}"))
    })
}

/// All that a seed draws, including the faults of its run.
fn expanded_after_run(scenario: &Scenario, seed: u64) -> Scenario {
    expand(scenario, &support::run(scenario, seed, &[]))
}

/// All that a seed draws before its run.
fn expanded_before_run(scenario: &Scenario, seed: u64) -> Scenario {
    expand(scenario, &RunReport { seed, ..RunReport::default() })
}

/// The parts of a scenario's size, each as a number.
fn size(scenario: &Scenario) -> [u64; 6] {
    let config = scenario.system.config(&[]).expect("no pattern is off");
    [
        scenario.cluster.size() as u64,
        // The virtual time of a stepped run costs nothing.
        if scenario.steps.is_some() { 0 } else { scenario.duration.as_secs() },
        scenario.workload.groups().count() as u64,
        scenario.workload.keys,
        config.number("snapshot-every"),
        config.number("segment-bytes"),
    ]
}

#[test]
fn the_scenario_states_the_greatest_size_and_some_seeds_have_it() {
    let scenario = support::load("scenarios/raft-kv/swarm.json");
    let drawn: Vec<Scenario> = (1..=200).map(|seed| expanded_before_run(&scenario, seed)).collect();

    for (part, whole) in size(&scenario).into_iter().enumerate() {
        let sizes: BTreeSet<u64> = drawn.iter().map(|smaller| size(smaller)[part]).collect();
        assert_eq!(sizes.last(), Some(&whole), "part {part}");
        assert!(sizes.len() > 1, "part {part} is never smaller");
    }

    assert!(
        drawn
            .iter()
            .any(|other| size(other) == size(&scenario) && other.workload == scenario.workload)
    );
    assert_eq!(drawn.iter().find_map(|other| other.validate().err()), None);
}

#[test]
fn a_scenario_with_faults_at_stated_times_keeps_its_size() {
    let mut scenario = support::load("scenarios/raft-kv/swarm.json");
    let pause = MachineFault::Pause.on(Target::Any);
    scenario.faults.push(ScheduledFault::new(Instant::ZERO + 29 * SECOND, pause));
    assert!((1..=20).all(|seed| size(&expanded_before_run(&scenario, seed)) == size(&scenario)));
}

#[test]
fn only_runs_of_the_whole_size_must_reach_the_required_coverage_points() {
    let mut scenario = support::load("scenarios/raft-kv/swarm.json");
    scenario.duration = 4 * SECOND;
    // The state is in memory, so no run reaches it.
    scenario.coverage = vec!["lsm.merged".to_owned()];

    let is_whole = |seed| !expanded_before_run(&scenario, seed).coverage.is_empty();
    let [whole, small] = [true, false].map(|wanted| {
        let seed = (1..200).find(|&seed| is_whole(seed) == wanted).expect("there is such a seed");
        support::run(&scenario, seed, &[])
    });

    assert_eq!((whole.verdict, small.verdict), (RunVerdict::Unknown, RunVerdict::Ok));
    let last = small.overview.drawn.last().expect("something was drawn");
    assert!(last.starts_with("the settings: ") && last.contains("no required coverage"), "{last}");
}

#[test]
fn a_swarm_of_one_kind_draws_no_other_and_switches_no_node_off() {
    let kinds = "partition link drop-message delay-message crash power-failure wipe stop upgrade \
                 damage pause freeze slow-cpu disk clock reconfigure";
    for kind in kinds.split(' ') {
        let scenario = cheap_swarm("raft-kv", &[&format!(r#"nemesis={{"swarm":["{kind}"]}}"#)]);
        for seed in 1..=effort::sample_size(5, 20) {
            let drawn = expanded_after_run(&scenario, seed);
            let mut kinds: BTreeSet<_> =
                drawn.faults.iter().map(|scheduled| scheduled.fault.kind().name()).collect();
            kinds.retain(|kind| !["restart", "heal"].contains(kind));
            assert_eq!(kinds, [kind].into(), "seed {seed}");

            let stops_nodes = ["crash", "power-failure"].contains(&kind);
            assert!(
                stops_nodes || drawn.heal_scope.unwrap_or_default() == HealScope::All,
                "{kind}, seed {seed}"
            );
        }
    }
}

/// The keys of a fault of each kind.
const KINDS: &[&str] = &[
    "\"random-sides\"",
    "\"isolate\"",
    "\"bridge\"",
    "\"ring-majority\"",
    "\"one-way\"",
    "\"pairs\"",
    "[\"east\", \"west\"]",
    "\"stalled\", \"in-flight\"",
    "\"mode\": { \"delay\"",
    "\"flapping\"",
    "\"kept\"",
    "\"loss\"",
    "\"duplication\"",
    "\"corruption\"",
    "\"bandwidth\"",
    "\"delay\"",
    "\"drop-message\"",
    "\"crash\"",
    "\"power-failure\": \"all\"",
    "\"again-after-operations\"",
    "\"wipe\"",
    "\"pause\"",
    "\"slow-cpu\"",
    "\"sync-failure\"",
    "\"read-error\"",
    "\"write-error\"",
    "\"full\"",
    "\"slower\"",
    "\"stalled\": true",
    "\"bit-rot\"",
    "\"misdirected-write\"",
    "\"latent-sectors\"",
    "\"step\"",
    "\"drift-ppm\"",
    "\"bound\"",
    "\"reconfigure\": \"most\"",
    "\"upon\": \"commit\"",
    "\"upon\": \"election\"",
    "\"upon\": \"leadership\"",
    "\"upon\": \"recovery\"",
    "\"disk-operation\"",
    "\"there\"",
    "\"stop\"",
    "\"upgrade\"",
    "\"restore\"",
    "\"damage\"",
    "\"message\"",
    "\"file\": \"*\", \"operation\"",
];

#[test]
fn many_seeds_draw_every_kind_and_each_timed_run_has_a_fault_that_takes_effect() {
    const SEEDS_MAX: u64 = 1_200;

    let coasts = r#"cluster.regions={"east":["n1","n2","n3"],"west":["n4","n5"]}"#;
    let mut missing: BTreeSet<&str> = KINDS.iter().copied().collect();
    let systems =
        ["raft-kv", "gossip-membership"].map(|system| (system, cheap_swarm(system, &[coasts])));
    let seeds_min = effort::sample_size(50, SEEDS_MAX);

    for seed in 0..SEEDS_MAX {
        if seed >= seeds_min && missing.is_empty() {
            break;
        }
        for (system, scenario) in &systems {
            if expanded_before_run(scenario, seed).steps.is_some() {
                continue;
            }

            let run = support::run(scenario, seed, &[]);
            assert!(!run.faults.is_empty(), "{system}, seed {seed}: {:?}", run.overview.drawn);

            let Scenario { faults, cluster, .. } = expand(scenario, &run);
            let text: String = faults.iter().map(|fault| format_fault(fault, &cluster)).collect();
            let count = KINDS.iter().filter(|kind| text.contains(*kind)).count();
            assert!(count < KINDS.len() / 2, "seed {seed} leaves too little out");
            missing.retain(|kind| !text.contains(kind));
        }
    }
    assert_eq!(missing, BTreeSet::new());
}

#[test]
fn a_swarm_omits_the_faults_that_the_system_cannot_tolerate() {
    let scenario = cheap_swarm("paxos-kv", &["nemesis=swarm"]);
    let ruled_out = [FaultKind::Reconfigure, FaultKind::Wipe, FaultKind::Restore];
    let mut faults = (1..=40).flat_map(|seed| expanded_after_run(&scenario, seed).faults);
    assert!(faults.all(|scheduled| !ruled_out.contains(&scheduled.fault.kind())));
}

#[test]
fn a_swarm_can_keep_or_lose_messages_in_flight_when_a_link_is_cut() {
    let keeps_in_flight_values = |kinds: &[&str]| -> BTreeSet<bool> {
        let scenario = cheap_swarm("raft-kv", &[&format!(r#"nemesis={{"swarm":{kinds:?}}}"#)]);
        let faults = (1..=20).flat_map(|seed| expanded_after_run(&scenario, seed).faults);
        let keeps_in_flight_of = |scheduled: ScheduledFault| match scheduled.fault {
            ConcreteFault::Partition(partition) => Some(partition.keeps_in_flight),
            _ => None,
        };
        faults.filter_map(keeps_in_flight_of).collect()
    };

    let keeps = "partition-in-flight-kept";
    let loses = "partition-in-flight-lost";
    assert_eq!(keeps_in_flight_values(&[keeps]), [true].into());
    assert_eq!(keeps_in_flight_values(&[loses, "pause"]), [false].into());
    assert_eq!(keeps_in_flight_values(&[keeps, loses]), [false, true].into());
}

#[test]
fn the_expanded_schedule_is_valid_and_gives_the_same_run() {
    for (system, seeds) in [
        ("raft-kv", effort::seeds(30, 150)),
        ("gossip-membership", effort::seeds(20, 150)),
        ("lsm-store", effort::seeds(10, 50)),
    ] {
        let scenario = cheap_swarm(system, &[]);
        for seed in seeds {
            let first = support::run(&scenario, seed, &[]);
            let listed = support::run(&reread(&expand(&scenario, &first)), seed, &[]);
            let digest_and_events = |run: &RunReport| (run.digest.clone(), run.events);
            assert_eq!(
                digest_and_events(&first),
                digest_and_events(&listed),
                "{system}, seed {seed}"
            );
        }
    }
}

#[test]
fn most_recovery_phases_are_short_and_each_replays() {
    let replays = effort::sample_size(6, 20);
    for system in ["raft-kv", "paxos-kv", "txn-kv", "lsm-store", "quorum-kv"] {
        let scenario = cheap_swarm(system, &[]);
        let ends_early = |seed: &u64| {
            let first = support::run(&scenario, *seed, &[]);
            assert_eq!(first.verdict, RunVerdict::Ok, "{system}, seed {seed}: {first}");

            let listed = expand(&scenario, &first);
            if *seed <= replays {
                let again = support::run(&reread(&listed), *seed, &[]);
                assert_eq!((first.digest, first.events), (again.digest, again.events));
            }

            let recovery = first.overview.phases.last().expect("it has phases");
            recovery.to.since(recovery.from) < 10 * SECOND
        };
        let count = (1..=20).filter(ends_early).count();
        assert!((12..20).contains(&count), "{system}: {count}");
    }
}

#[test]
fn some_seeds_begin_a_round_before_the_last_one_has_ended() {
    let scenario = cheap_swarm("raft-kv", &[r#"nemesis={"swarm":["slow-cpu"]}"#]);
    let runs = (1..=40).map(|seed| support::run(&scenario, seed, &[]));
    let independent: Vec<_> = runs
        .filter(|run| run.overview.drawn.iter().any(|line| line.contains("any order")))
        .collect();

    assert!((5..=15).contains(&independent.len()), "{}", independent.len());
    for run in independent {
        assert!(run.overview.drawn.iter().all(|line| !line.contains(';')), "a round has one fault");
        assert!(run.overview.faults.windows(2).any(|pair| pair[1].from < pair[0].to), "{run}");
    }
}

#[test]
fn even_the_shortest_windows_give_valid_schedules() {
    for duration in ["duration=1ns", "duration=30us", "duration=5ms"] {
        let scenario = cheap_swarm("raft-kv", &["calm=0s", duration]);
        for seed in 1..=40 {
            assert_eq!(
                expanded_after_run(&scenario, seed).validate(),
                Ok(()),
                "{duration}, seed {seed}"
            );
        }
    }
}

#[test]
fn faults_last_longer_if_the_cluster_is_slow_to_react() {
    let median = |timeout: &str| {
        let timeout = format!("system.options.election-timeout={timeout}");
        let scenario =
            cheap_swarm("raft-kv", &[&timeout, "duration=60s", r#"nemesis={"swarm":["pause"]}"#]);
        let seeds = 1..=effort::sample_size(20, 40);
        let faults = seeds.filter_map(|seed| expanded_after_run(&scenario, seed).faults.pop());
        let mut lengths: Vec<Duration> = faults.filter_map(|fault| fault.lasts).collect();
        lengths.sort_unstable();
        lengths[lengths.len() / 2]
    };

    let quick = median(r#"["200ms","300ms"]"#);
    let slow = median(r#"["2s","3s"]"#);
    assert!(slow > 3 * quick, "{quick:?} and {slow:?}");
}

#[test]
fn eager_clients_invoke_at_a_fault_and_at_its_end() {
    let fault = r#"faults=[{"at":"2s","pause":"follower","for":"2s"}]"#;
    let operations = |eager: &str| {
        let run = support::run(
            &cheap_swarm("raft-kv", &["nemesis=[]", "workload.think=9s", fault, eager]),
            1,
            &[],
        );
        let chaos = run
            .overview
            .phases
            .iter()
            .find(|phase| phase.stage == Stage::Chaos)
            .expect("it has a fault");
        (chaos.operations.total(), run.exposure.operations_in_faults)
    };

    assert_eq!(operations("workload.eager=false"), (0, 0));
    assert_eq!(operations("workload.eager=true"), (12, 6));
}

#[test]
fn in_a_few_seeds_eager_clients_send_a_burst_at_a_fault() {
    let fault = r#"faults=[{"at":"2s","pause":"follower","for":"2s"}]"#;
    let scenario =
        cheap_swarm("raft-kv", &["nemesis=[]", "workload.think=9s", "workload.eager=true", fault]);
    let has_burst =
        |seed: &u64| support::run(&scenario, *seed, &[]).exposure.operations_in_faults > 30;
    let bursts = (1..=100).filter(has_burst).count();
    assert!((2..=12).contains(&bursts), "{bursts}");
}

#[test]
fn final_reads_have_no_think_time() {
    let set = ["nemesis=[]", "workload.think=2s", "workload.keys=30"];
    let run = support::run(&cheap_swarm("raft-kv", &set), 1, &[]);
    let recovery = run.overview.phases.last().expect("it has phases");
    assert!(recovery.to.since(recovery.from).as_secs() < 5, "{recovery:?}");
}

/// Each of these needs several faults on the right nodes in the right order.
#[test]
fn swarms_find_the_subtle_bugs_of_consensus() {
    for (system, kinds, rule, saved_seed) in [
        ("raft-kv", r#"["sides"]"#, "current-term-commit", 148),
        ("raft-kv", r#"["sides","reconfigure"]"#, "joint-consensus", 1146),
        ("paxos-kv", r#"["sides","power-failure-of-one"]"#, "promise-durable", 19),
        ("paxos-kv", r#"["bridge","slower","crash"]"#, "singular-update-queue", 243),
    ] {
        let scenario =
            cheap_swarm(system, &["duration=30s", &format!(r#"nemesis={{"swarm":{kinds}}}"#)]);
        let fails = |seed| !support::run(&scenario, seed, &[rule.to_owned()]).violations.is_empty();
        let found = saved_seed_first(saved_seed, 400).find(|&seed| fails(seed));
        println!("{rule}: seed {}", found.unwrap_or_else(|| panic!("no run fails without {rule}")));
    }
}

#[test]
fn a_known_violation_does_not_hide_a_new_one_of_the_same_run() {
    let split = support::load("scenarios/west-coast-partition.json");
    let worst = |scenario: &Scenario| {
        Failure::of(&support::run(scenario, scenario.seed, &["majority-quorum".into()]))
            .expect("it fails")
            .checker
    };

    let listed =
        split.set(r#"known=[{"name":"lost","checker":"durability"}]"#).expect("it is valid");
    assert_eq!(worst(&split), "durability");
    assert_ne!(worst(&listed), "durability");
}
