//! Hand-written reports for the tests of all formats: a split brain, a sweep that lost writes, and
//! two paired runs.

use std::collections::BTreeMap;
use std::time::Duration;

use crate::ablate::{AblationReport, AblationRow, RunWithoutPattern, RunsWithPattern};
use elara_base::primitives::ids::{Generation, GroupId, NodeId};
use elara_base::primitives::sorted::SortedMap;
use elara_base::primitives::time::Instant;
use elara_base::trace::{Endpoint, Event, Fact, FaultKind, Health, LinkSet, Stage, Stop};
use elara_checkers::Severity;
use elara_checkers::metrics::{Latency, Metrics, Ratio, ServiceMetrics, TimeSpan};
use elara_explore::causes::CauseReport;
use elara_explore::failure::Failure;
use elara_explore::failure_text::FailureText;
use elara_explore::seeds::Seeds;
use elara_explore::summary::{CheckerRuns, Stopped, SweepReport, UnknownReason};
use elara_run::options::RunOptions;
use elara_run::report::{
    Exposure, MessageCounts, Overview, RunReport, RunVerdict, ViolationReport,
};
use elara_run::run_on;
use elara_run::systems::System;
use elara_scenario::{Scenario, ScenarioFile};
use elara_simulation::outcome::{FaultSpan, LeaderSpan, OperationCounts, RunPhase, TimelineStep};
use elara_simulation::world::cluster::{Region, Topology};
use elara_simulation::world::disk::DiskStatistics;
use elara_simulation::world::fault::{
    ConcreteFault, Partition, PartitionMode, PartitionShape, PowerFailure, Target,
};

fn at(seconds: u64) -> Instant {
    Instant::from_nanos(seconds * 1_000_000_000)
}

/// Both coasts elected a leader, because majority-quorum was off.
pub fn split_brain() -> RunReport {
    RunReport {
        elara: "0.1.0".into(),
        scenario: "west-coast-partition".into(),
        system: "raft-kv".into(),
        seed: 7,
        without: vec!["majority-quorum".into()],
        verdict: RunVerdict::Violation,
        as_expected: false,
        violations: vec![ViolationReport {
            checker: "state-machine-safety".into(),
            at_ns: 31_500_000_000,
            message: "index 812 was applied with two contents".into(),
            evidence: vec![
                "31.500000s e1 applied 812 (write k3 <40>)".into(),
                "31.500000s w1 applied 812 (write k3 <41>)".into(),
            ],
            ..ViolationReport::default()
        }],
        unknown_because: Vec::new(),
        held: vec!["durability".into()],
        nothing_to_check: BTreeMap::from([(
            "at-most-once".into(),
            "no request was repeated".into(),
        )]),
        digest: "00c0ffee00c0ffee".into(),
        virtual_ns: 90_000_000_000,
        wall_ns: 320_000_000,
        usage: None,
        events: 1_234_567,
        messages: MessageCounts {
            sent: 45_000,
            delivered: 40_000,
            lost: 45,
            duplicated: 0,
            cut: 4_955,
        },
        disk: DiskStatistics {
            writes: 9_000,
            syncs: 3_000,
            bytes: 4_194_304,
            lost_sectors: 4,
            torn_sectors: 1,
        },
        faults: BTreeMap::from([("partition".into(), 1), ("power-failure".into(), 1)]),
        operations: OperationCounts { ok: 8_500, fail: 120, info: 6 },
        metrics: metrics(),
        coverage: BTreeMap::from([("raft.elected".into(), 3), ("wal.torn-tail-cut".into(), 1)]),
        replay: "elara run west-coast-partition --seed 7 --without majority-quorum".into(),
        overview: overview(),
        ..RunReport::default()
    }
}

/// Two of 80 runs lost writes for the same reason, one never reached its subject, and one was not
/// deterministic.
pub fn sweep() -> SweepReport {
    let failure = |seed: u64, file: Option<&str>| Failure {
        severity: Severity::InternalRule,
        lacks_violation: false,
        stopped: None,
        seed,
        checker: "durability".into(),
        also: vec!["election-safety".into()],
        at_ns: seed * 1_000_000_000,
        cause: "election-safety".into(),
        digest: "00c0ffee00c0ffee".into(),
        file: file.map(str::to_owned),
        replay: format!("elara run coast.json --seed {seed}"),
        ..Failure::default()
    };
    let failures = vec![failure(7, Some("kept/coast-seed-7.json")), failure(80, None)];
    let text = FailureText {
        message: "c0's write of <7> is lost".into(),
        checker: "durability".into(),
        first_broken: Some("election-safety: e1 and w1 both lead generation 2".into()),
        explanation: vec!["Violation: c0's write of <7> is lost (durability).".into()],
        diagnosis: Vec::new(),
    };

    let held = CheckerRuns { held: 80, ..CheckerRuns::default() };
    let failed = CheckerRuns { held: 77, failed: 2, ..CheckerRuns::default() };
    let why = Some("no request was repeated".to_owned());
    let idle =
        CheckerRuns { is_declared: true, nothing_to_check: 80, why, ..CheckerRuns::default() };
    let reason = "the run never reached raft.elected".to_owned();

    SweepReport {
        elara: "0.1.0".into(),
        scenario: "coast".into(),
        scenario_digest: "0123456789abcdef".into(),
        system: "raft-kv".into(),
        seeds: Seeds { from: 1, to: 100 },
        stopped: Some(Stopped::MaxFailures),
        runs: 80,
        ok: 77,
        violations: 2,
        unknown: 1,
        causes: vec![CauseReport::new(2, failures[0].clone(), text)],
        failures,
        checkers: SortedMap::from([
            ("at-most-once".into(), idle),
            ("durability".into(), failed),
            ("session-guarantees".into(), held),
        ]),
        unknown_because: SortedMap::from([(
            reason,
            UnknownReason { runs: 1, first_seed: 9, tolerance: elara_run::report::Tolerance::None },
        )]),
        run_twice: 4,
        not_deterministic: vec![12],
        differences: BTreeMap::from([(12, "the first event that differs is\n  a\n  b".into())]),
        events: 1_234_567,
        virtual_ns: 7_200_000_000_000,
        wall_ns: 4_000_000_000,
        faults: BTreeMap::from([("partition".into(), 80), ("power-failure".into(), 3)]),
        exposure: Exposure {
            faults: BTreeMap::from([
                ("crash".into(), 0),
                ("partition".into(), 1_200),
                ("power-failure".into(), 3),
            ]),
            command_successes: SortedMap::new(),
            leader_changes: Some(0),
            operations_in_faults: 5_000,
            steps: 0,
            lossy_power_failures: 2,
            ..Exposure::default()
        },
        coverage: BTreeMap::from([("raft.elected".into(), 79), ("wal.torn-tail-cut".into(), 2)]),
        never_reached: ["raft.joint-left".to_owned()].into(),
        ..SweepReport::default()
    }
}

fn metrics() -> Metrics {
    let service = |outage_ns, answered| {
        let outage =
            Some(TimeSpan { from_ns: 10_000_000_000, length_ns: outage_ns, is_unfinished: false });
        ServiceMetrics {
            measured_operations: 1_000,
            availability: Ratio::of(answered, 1_000),
            longest_outage: outage,
            longest_write_outage: outage,
            latency_ns: Latency {
                count: 8_500,
                p50: 4_200_000,
                p99: 75_000_000,
                max: 1_000_000_000,
            },
            ..ServiceMetrics::default()
        }
    };
    let groups = BTreeMap::from([
        ("east".into(), service(80_000_000, 1_000)),
        ("west".into(), service(60_000_000_000, 798)),
    ]);
    Metrics {
        service: service(80_000_000, 985),
        groups,
        leaderless_ns: Some(0),
        ..Metrics::default()
    }
}

/// The West is cut off for a minute, e2 loses power, and at last w1 stops itself.
fn health() -> Health {
    let mut cut = LinkSet::empty(3);
    cut.insert_between(&[Endpoint(0), Endpoint(1)], &[Endpoint(2)]);
    let partition = FaultKind::Partition;
    let power = FaultKind::PowerFailure;
    let facts = [
        (10, None, Fact::FaultBegan { index: 0, kind: partition }),
        (10, None, Fact::Severed(cut.into())),
        (40, None, Fact::FaultBegan { index: 1, kind: power }),
        (40, Some(1), Fact::Stopped(Stop::PowerFailure)),
        (40, None, Fact::FaultEnded { index: 1, kind: power }),
        (45, Some(1), Fact::Started { incarnation: 2 }),
        (70, None, Fact::FaultEnded { index: 0, kind: partition }),
        (70, None, Fact::Severed(LinkSet::empty(3).into())),
        (70, None, Fact::PhaseBegan(Stage::Recovery)),
        (80, Some(2), Fact::Stopped(Stop::Exit("the disk failed"))),
    ];

    let mut health = Health::default();
    for (seconds, node, fact) in facts {
        let node = node.map(NodeId);
        let group = GroupId::default();
        health.observe(&Event { at: at(seconds), number: 0, cause: 0, node, group, fact });
    }
    health.finish(at(90));
    health
}

fn overview() -> Overview {
    let leader = |node, generation, from, to| LeaderSpan {
        group: GroupId::default(),
        node: NodeId(node),
        generation: Generation(generation),
        from: at(from),
        to: at(to),
    };
    let phase = |stage, from, to, [ok, fail, info]: [u64; 3]| {
        let operations = OperationCounts { ok, fail, info };
        RunPhase { stage, from: at(from), to: at(to), operations }
    };

    let cut = ConcreteFault::Partition(Partition {
        shape: PartitionShape::Sides(vec![Target::Region(0), Target::Region(1)]),
        mode: PartitionMode::Cut,
        flapping: None,
        keeps_in_flight: false,
    });
    let power =
        ConcreteFault::PowerFailure(PowerFailure::of(Target::Node(NodeId(1)), Duration::ZERO));
    let fault = |index, fault, nodes: &[u32], from, to| {
        let nodes = nodes.iter().map(|&node| NodeId(node)).collect();
        FaultSpan { to: at(to), ..FaultSpan::new(index, fault, nodes, at(from)) }
    };
    let region = |name: &str, nodes: &[u32]| Region {
        name: name.into(),
        nodes: nodes.iter().map(|&node| NodeId(node)).collect(),
    };

    let east = [1_000, 900, 900, 900, 500, 900, 900, 1_000, 1_000];
    let west = [100, 0, 0, 0, 0, 0, 0, 200, 200];
    let counts =
        |ok| OperationCounts { ok, fail: if ok == 0 { 20 } else { 0 }, info: u64::from(ok == 0) };
    let step = |ok| TimelineStep { ended: counts(ok), ..TimelineStep::default() };
    Overview {
        about:
            "The link between the coasts is cut for a minute. The West must refuse writes and wait."
                .into(),
        cluster: Topology {
            roles: Vec::new(),
            spared: Vec::new(),
            other_hosts: Vec::new(),
            server_kinds: Vec::new(),
            serving: Vec::new(),
            twinned: Vec::new(),
            kinds: Vec::new(),
            names: ["e1", "e2", "w1"].map(str::to_owned).to_vec(),
            regions: vec![region("east", &[0, 1]), region("west", &[2])],
        },
        phases: vec![
            phase(Stage::Calm, 0, 10, [1_087, 3, 0]),
            phase(Stage::Chaos, 10, 70, [5_013, 117, 6]),
            phase(Stage::Recovery, 70, 90, [2_400, 0, 0]),
        ],
        faults: vec![fault(0, cut, &[0, 1, 2], 10, 70), fault(1, power, &[1], 40, 40)],
        health: health(),
        leaders: vec![leader(0, 1, 1, 90), leader(2, 2, 12, 70)],
        groups: vec!["east".into(), "west".into()],
        clients: vec![0, 0, 1],
        timeline: vec![east.map(step).to_vec(), west.map(step).to_vec()],
        step: Duration::from_secs(10),
        failed: SortedMap::from([("cas-mismatch", 76), ("no-leader", 44)]),
        required_but_not_reached: vec!["client.rejected-no-leader".into()],
        ..Overview::default()
    }
}

/// One pattern is needed. Without the other one, nothing breaks.
pub fn ablation() -> AblationReport {
    let needed = AblationRow {
        pattern: "majority-quorum".into(),
        system: "raft-kv".into(),
        scenario: "west-coast-partition".into(),
        off: vec!["majority-quorum".into()],
        naive: "A node needs a majority only of the members that it can reach, and not of all \
            members. Both sides of a partition elect a leader and commit."
            .into(),
        violates: vec!["state-machine-safety".into(), "durability".into()],
        within_seeds: 3,
        on: RunsWithPattern { runs: 20, ..RunsWithPattern::default() },
        off_result: Some(RunWithoutPattern {
            difference: None,
            runs_to_find: 2,
            seed: 2,
            checker: "state-machine-safety".into(),
            message: "index 812 was applied with two contents".into(),
            replay: "elara run west-coast-partition --without majority-quorum --seed 2".into(),
        }),
        as_expected: true,
        ..AblationRow::default()
    };

    let not_needed = AblationRow {
        pattern: "pre-vote".into(),
        system: "raft-kv".into(),
        scenario: "coast".into(),
        off: vec!["pre-vote".into()],
        naive: "A follower that hears no leader stands for election at once.".into(),
        violates: vec!["stability".into()],
        within_seeds: 3,
        on: RunsWithPattern {
            runs: 20,
            violations: 1,
            problem: "seed 7: durability: the write k1 <7> is lost".into(),
            ..RunsWithPattern::default()
        },
        also: ["progress".to_owned()].into(),
        ..AblationRow::default()
    };

    AblationReport {
        elara: "0.1.0".into(),
        rows: vec![needed, not_needed],
        wall_ns: 4_000_000_000,
        ..AblationReport::default()
    }
}

/// A short real run with its trace. Messages are lost, and nodes are paused and lose power.
pub fn traced() -> RunReport {
    let scenario = br#"{
      "elara": 1, "name": "traced", "system": { "kind": "raft-kv" }, "cluster": { "nodes": 3 },
      "network": { "delay": "1ms" }, "workload": { "clients": [{ "count": 2 }], "think": "20ms" },
      "faults": [
        { "at": "1s", "partition": ["n1", ["n2", "n3"]], "for": "500ms" },
        { "at": "2s", "pause": "n2", "for": "100ms" },
        { "at": "2500ms", "power-failure": "all" }
      ],
      "duration": "4s"
    }"#;
    let scenario = parse("traced", scenario).scenario;
    let options = RunOptions { keep_trace: true, ..RunOptions::default() };
    run_on(system_of(&scenario), &scenario, &options).expect("it can be run")
}

/// Reads a scenario file of one of the book's systems.
pub fn parse(name: &str, bytes: &[u8]) -> ScenarioFile {
    let systems: Vec<_> =
        elara_systems::SYSTEMS.iter().map(|system| system.description.clone()).collect();
    ScenarioFile::parse(&systems, name, bytes, &[]).expect("it is valid")
}

/// The book's system that a scenario names.
pub fn system_of(scenario: &Scenario) -> &'static dyn System {
    let mut systems = elara_systems::SYSTEMS.iter();
    systems.find(|system| system.description.name == scenario.system.name()).expect("it is shipped")
}

/// The run of [`split_brain`], with a trace of these facts of `e2`. Each has its time in
/// nanoseconds, and its cause.
pub fn with_trace(facts: impl IntoIterator<Item = (u64, u64, Fact)>) -> RunReport {
    let event = |(number, (at, cause, fact))| {
        let at = Instant::from_nanos(at);
        Event { at, number, cause, node: Some(NodeId(1)), group: GroupId(0), fact }
    };
    let mut run = split_brain();
    run.recording.trace = (1..).zip(facts).map(event).collect();
    run
}

/// A step with a checker's remark at this nanosecond.
pub fn step(at_ns: u64, remark: &str) -> elara_explanation::ExplanationStep {
    let words = elara_base::words::Words::default();
    let at = Instant::from_nanos(at_ns);
    elara_explanation::ExplanationStep::of_evidence(&words, &remark.to_owned().into(), at)
}
