//! Random faults: the schedule that a seed draws gives the same run, faults beyond the budget are
//! held back, and the recovery phase may heal only some nodes.

use std::collections::BTreeSet;
use std::time::Duration;

use elara_base::primitives::distribution::Distribution;
use elara_base::primitives::ids::NodeId;
use elara_base::primitives::random::Probability;
use elara_base::primitives::time::Instant;
use elara_base::trace::FaultKind;
use elara_run::expand;
use elara_run::options::RunOptions;
use elara_run::report::RunVerdict;
use elara_scenario::Scenario;
use elara_simulation::world::assumptions::Budget;
use elara_simulation::world::fault::{
    ConcreteFault, DiskFault, MachineFault, Partition, PartitionMode, PartitionShape,
    ScheduledFault, Target, Trigger,
};
use elara_simulation::world::nemesis::{Generator, HealScope, Nemesis};

fn every(seconds: u64, lasts: Option<u64>, fault: ConcreteFault) -> Generator {
    let mean = |seconds| Distribution::Exponential(Duration::from_secs(seconds));
    Generator { every: mean(seconds), in_turn: false, lasts: lasts.map(mean), fault, trigger: None }
}

/// Random pauses, and crashes of a node that commits.
fn with_pauses_and_crashes() -> Scenario {
    let mut scenario = support::paused_leader();
    let restart = Some(Distribution::Constant(Duration::from_millis(300)));
    let crashes = every(3, None, ConcreteFault::Crash { target: Target::TriggerNode, restart });
    scenario.coverage.clear();
    scenario.nemesis = Nemesis::Generators(vec![
        every(2, Some(1), MachineFault::Pause.on(Target::Any)),
        Generator { trigger: Some(Trigger::Commit), ..crashes },
    ]);
    scenario
}

/// Writes a scenario as JSON, and parses it again.
pub fn reread(scenario: &Scenario) -> Scenario {
    let text = scenario.to_json();
    support::parse("written", text.as_bytes(), &[]).unwrap_or_else(|error| panic!("{error}"))
}

#[test]
fn the_run_of_the_drawn_schedule_is_the_same_run() {
    let scenario = with_pauses_and_crashes();
    for seed in 1..=effort::sample_size(2, 6) {
        let drawn = support::run(&scenario, seed, &[]);
        let expanded = expand(&scenario, &drawn);
        assert!(expanded.nemesis.is_none());
        assert!(expanded.faults.len() > scenario.faults.len(), "seed {seed} draws faults");

        let listed = support::run(&reread(&expanded), seed, &[]);
        assert_eq!(drawn.digest, listed.digest, "seed {seed}");
        assert_eq!(drawn.faults, listed.faults);
        assert!(drawn.faults["crash"] > 0, "seed {seed}: {:?}", drawn.faults);
    }
}

#[test]
fn a_fault_that_is_taken_out_does_not_change_what_the_others_draw() {
    let mut expanded =
        expand(&with_pauses_and_crashes(), &support::run(&with_pauses_and_crashes(), 3, &[]));
    // The others are aimed at the leader, whoever that is.
    expanded.faults.retain(|fault| fault.can_be_held_back);

    let run_faults = |scenario: &Scenario| {
        let report = support::run(scenario, 3, &[]);
        let listed = scenario.faults.iter().map(|fault| (fault.at, fault.stream_id));
        (listed.collect::<Vec<_>>(), report.overview.faults)
    };
    let (all, before) = run_faults(&expanded);
    let pauses = |spans: &[elara_simulation::outcome::FaultSpan]| -> Vec<_> {
        let pauses = spans.iter().filter(|span| span.fault.kind() == FaultKind::Pause);
        pauses.map(|span| (span.from, span.nodes.clone())).collect()
    };

    expanded.faults.retain(|fault| fault.fault.kind() != FaultKind::Crash);
    let (some, after) = run_faults(&expanded);
    assert!(some.len() < all.len() && some.iter().all(|one| all.contains(one)));

    // A pause draws its target from its own stream. It draws again if that node is down or paused,
    // so compare only pauses that begin during no other fault.
    let mut isolated = pauses(&before);
    isolated.retain(|(at, _)| !before.iter().any(|span| span.from < *at && *at <= span.to));
    assert!(isolated.len() > 2, "{isolated:?}");
    for pause in isolated {
        assert!(pauses(&after).contains(&pause), "{pause:?}");
    }
}

fn short_swarm() -> Scenario {
    let mut scenario = support::load("scenarios/raft-kv/swarm.json");
    scenario.duration = Duration::from_secs(8);
    scenario
}

#[test]
fn a_swarm_that_cannot_draw_its_kinds_is_refused() {
    let mut scenario = support::load("scenarios/paxos-kv/swarm.json");
    for (kinds, reason) in [
        (&["regions"][..], "a swarm of regions draws nothing"),
        (&["stop", "wipe"], "cannot inject `wipe`, which would break the assumption"),
    ] {
        scenario.nemesis = Nemesis::Swarm(kinds.iter().map(|&kind| kind.into()).collect());
        let error =
            support::book::run(&scenario, &RunOptions::default()).expect_err("it is refused");
        assert!(error.to_string().contains(reason), "{error}");
    }
}

/// The source of a fault. Only a random fault can be held back.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Origin {
    Drawn,
    Listed,
}

/// The disks of the first three nodes of five get bit rot, one each second.
fn with_bit_rot(origin: Origin) -> Scenario {
    let can_be_held_back = origin == Origin::Drawn;
    let mut scenario = short_swarm();
    scenario.nemesis = Nemesis::default();
    for node in 0..3 {
        let at = Instant::ZERO + Duration::from_secs(3 + u64::from(node));
        let effect = DiskFault { bit_rot: Some(1), ..DiskFault::default() };
        let fault = MachineFault::Disk(effect).on(Target::Node(NodeId(node)));
        scenario.faults.push(ScheduledFault { can_be_held_back, ..ScheduledFault::new(at, fault) });
    }
    scenario
}

#[test]
fn the_third_damaged_disk_of_five_is_held_back_if_the_seed_drew_it() {
    let drawn = support::run(&with_bit_rot(Origin::Drawn), 1, &[]);
    assert_eq!(drawn.held_back["disk"], 1);
    assert_eq!(drawn.faults["disk"], 2);
    assert!(
        drawn.overview.held_back[0].reason.contains("3 of 5 voters"),
        "{:?}",
        drawn.overview.held_back
    );
    assert_eq!(drawn.verdict, RunVerdict::Ok, "{}", support::shown("rotting", &drawn));

    let listed = support::run(&with_bit_rot(Origin::Listed), 1, &[]);
    assert!(listed.held_back.is_empty());
    assert_eq!(listed.faults["disk"], 3);
    assert!(
        listed.verdict == RunVerdict::Unknown && listed.overview.has_broken_assumption,
        "{listed}"
    );
}

#[test]
fn without_a_budget_nothing_is_held_back_and_progress_is_not_required() {
    let scenario = Scenario { budget: Budget::Unlimited, ..with_bit_rot(Origin::Drawn) };
    let report = support::run(&scenario, 1, &[]);
    assert!(report.held_back.is_empty());
    assert_eq!(report.verdict, RunVerdict::Unknown);
    assert!(report.overview.has_broken_assumption);

    // All messages are lost, so no operation succeeds, but no liveness checker reports that.
    let mut disconnected = Scenario { budget: Budget::Unlimited, ..short_swarm() };
    disconnected.nemesis = Nemesis::default();
    disconnected.network.link.loss = Probability::ALWAYS;
    assert!(support::run(&disconnected, 1, &[]).violations.is_empty());
}

#[test]
fn a_progress_violation_says_what_each_node_waits_for() {
    let scenario = support::load("scenarios/without/heartbeat.json");
    let report = support::run(&scenario, scenario.seed, &[]);

    let progress = report.violations.iter().find(|found| found.checker == "progress");
    let evidence = &progress.expect("nobody is elected after the crash").evidence;
    for node in 1..=3 {
        let is_described =
            evidence.iter().any(|fact| fact.starts_with(&format!("n{node} waits for ")));
        assert!(is_described, "n{node}: {evidence:?}");
    }
}

#[test]
fn a_fault_without_effect_makes_a_run_unknown_only_if_it_is_listed() {
    let restart = None;
    let never = ScheduledFault::new(
        Instant::ZERO + Duration::from_secs(3),
        ConcreteFault::Crash { target: Target::TriggerNode, restart },
    )
    .trigger(Some(Trigger::DiskOperation(1 << 40)));

    let run = |origin| {
        let mut scenario = with_bit_rot(Origin::Drawn);
        let can_be_held_back = origin == Origin::Drawn;
        scenario.faults = vec![ScheduledFault { can_be_held_back, ..never.clone() }];
        support::run(&scenario, 1, &[])
    };

    assert_eq!(run(Origin::Drawn).verdict, RunVerdict::Ok);
    let reasons = run(Origin::Listed).unknown_because;
    assert!(reasons[0].contains("faults[0] never took effect"), "{reasons:?}");
}

#[test]
fn a_partition_of_a_node_from_itself_makes_the_run_unknown() {
    let mut scenario = with_bit_rot(Origin::Drawn);
    let partition = Partition {
        shape: PartitionShape::Sides(vec![Target::Leader, Target::Leader]),
        mode: PartitionMode::Cut,
        flapping: None,
        keeps_in_flight: true,
    };
    let at = Instant::ZERO + Duration::from_secs(3);
    scenario.faults = vec![ScheduledFault::new(at, ConcreteFault::Partition(partition))];

    let reasons = support::run(&scenario, 1, &[]).unknown_because;
    assert!(reasons[0].contains("there is no link between the nodes that it named"), "{reasons:?}");
}

/// All nodes but the first crash, and stay down until the recovery phase.
fn with_four_nodes_down(heal_scope: HealScope) -> Scenario {
    let mut scenario = short_swarm();
    scenario.nemesis = Nemesis::default();
    scenario.heal_scope = Some(heal_scope);
    let target = Target::List((1..5).map(|node| Target::Node(NodeId(node))).collect());
    let at = Instant::ZERO + Duration::from_secs(5);
    scenario.faults.push(ScheduledFault::new(at, ConcreteFault::Crash { target, restart: None }));
    scenario
}

#[test]
fn the_recovery_phase_heals_a_random_majority_and_the_system_goes_on() {
    let mut cores = BTreeSet::new();
    for seed in 1..=12 {
        let report = support::run(&with_four_nodes_down(HealScope::Majority), seed, &[]);
        let shown = support::shown("the dark", &report);
        assert_eq!(report.verdict, RunVerdict::Ok, "{shown}");

        let core = report.overview.health.core().expect("a core").to_vec();
        assert_eq!(core.len(), 3);
        for downtime in report.overview.health.downtimes() {
            let lasts = downtime.to == Instant::from_nanos(report.virtual_ns);
            assert!(!lasts || !core.contains(&downtime.node), "{shown}");
        }

        let away = (0..5).map(NodeId).filter(|node| !core.contains(node));
        // A node that was down stays down; only the first node may be up outside the core.
        for node in away.filter(|node| *node != NodeId(0)) {
            let end = Instant::from_nanos(report.virtual_ns);
            assert!(
                report
                    .overview
                    .health
                    .downtimes()
                    .iter()
                    .any(|down| down.node == node && down.to == end)
            );
        }
        cores.insert(core);
    }

    assert!(cores.len() > 3, "{cores:?}");
    assert_eq!(
        support::run(&with_four_nodes_down(HealScope::All), 1, &[]).overview.health.core(),
        None
    );
}

#[test]
fn the_recovery_phase_heals_all_nodes_if_a_disk_was_damaged() {
    let mut scenario = with_four_nodes_down(HealScope::Majority);
    scenario.faults.extend(with_bit_rot(Origin::Drawn).faults);
    assert_eq!(support::run(&scenario, 1, &[]).overview.health.core(), None);
}

/// The other nodes suspect such a node forever, and they are right.
#[test]
fn nodes_that_stay_cut_off_in_the_recovery_phase_need_not_be_trusted() {
    let text = br#"{
      "elara": 1, "name": "alone", "about": "One node is cut off, and nobody heals it.",
      "system": { "kind": "gossip-membership" }, "cluster": { "nodes": 5 },
      "faults": [{ "at": "3s", "partition": { "isolate": "n2" } }],
      "duration": "10s", "recovery-heals": "majority"
    }"#;
    let scenario = support::parse("alone", text, &[]).expect("it is valid");

    let mut left_out = 0;
    for seed in 1..=16 {
        let report = support::run(&scenario, seed, &[]);
        assert_eq!(report.verdict, RunVerdict::Ok, "{}", support::shown("alone", &report));
        let health = &report.overview.health;
        let is_core = health.core().is_none_or(|core| core.contains(&NodeId(1)));
        left_out += u32::from(!is_core && health.downtimes().is_empty());
    }
    assert!(left_out > 0, "no seed leaves it cut off and running");
}
