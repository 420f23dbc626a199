//! Every property under every circumstance, with synthetic results.

use std::time::Duration;

use elara_base::primitives::ids::{GroupId, NodeId};
use elara_base::primitives::time::Instant;
use elara_base::trace::{Event, Fact, FaultKind, Stop};
use elara_checkers::{Property, Severity};
use elara_scenario::checkers;
use elara_scenario::expectations::Checks;
use elara_scenario::known::KnownFailure;
use elara_scenario::systems::SystemChoice;
use elara_simulation::outcome::{Cutoff, FaultSpan, StopCause};
use elara_simulation::world::cluster::Topology;
use elara_simulation::world::fault::{ConcreteFault, MachineFault, Target};
use elara_workloads::WORKLOADS;

use super::*;

fn at(seconds: u64) -> Instant {
    Instant::ZERO + Duration::from_secs(seconds)
}

fn level_properties() -> impl Iterator<Item = Property> {
    WORKLOADS.iter().flat_map(|workload| (workload.levels)()).map(|level| level.property)
}

fn properties() -> Vec<Property> {
    let mut all: Vec<Property> = checkers::checkers().map(|entry| entry.property).collect();
    all.extend(level_properties());
    #[cfg(all(target_os = "linux", any(target_arch = "x86_64", target_arch = "aarch64")))]
    all.extend(elara_process::systems::programs().iter().flat_map(|host| host.properties()));
    all.extend([When::Always, When::Eventually].map(|when| Property::new("closure", when)));
    all
}

#[derive(Clone, Copy, Debug, PartialEq)]
enum Case {
    Plain,
    Stopped,
    CannotWork,
    BrokenBefore,
    BrokenAfter,
    Known,
    OtherKnown,
}

const CASES: [Case; 7] = {
    use Case::*;
    [Plain, Stopped, CannotWork, BrokenBefore, BrokenAfter, Known, OtherKnown]
};

fn scenario() -> Scenario {
    Scenario::new("synthetic", SystemChoice::own(), Topology::of_size(3))
}

/// The report on a run with one violation of `property`, under the circumstances of `case`.
fn judged(property: Property, kind: ViolationKind, is_found_at_end: bool, case: Case) -> RunReport {
    let found = Violation::new(at(5), "the bug").with_kind(kind);
    let known = KnownFailure {
        checker: property.name.into(),
        matching: Some(if case == Case::Known { "the bug" } else { "another" }),
        ..KnownFailure::default()
    };
    let known = matches!(case, Case::Known | Case::OtherKnown).then_some(known);

    let cutoff = Cutoff { cause: StopCause::Events, counted_events: 0, busiest: Vec::new() };
    let broken = |seconds| Some(BrokenAssumption { at: at(seconds), reason: String::new() });
    let run = Circumstances {
        scenario: &Scenario { known: Vec::from_iter(known), ..scenario() },
        outcome: &Outcome {
            violations: vec![(property, found.clone())],
            violations_before_end: usize::from(!is_found_at_end),
            verdicts: vec![(Property::new("other", When::Always), Verdict::Ok)],
            cutoff: (case == Case::Stopped).then_some(cutoff),
            ..Outcome::default()
        },
        overview: &Overview::default(),
        broken: match case {
            Case::BrokenBefore => broken(5),
            Case::BrokenAfter => broken(6),
            _ => None,
        },
        unworkable_setting: (case == Case::CannotWork)
            .then(|| Warning { paths: vec!["network".into()], message: String::new() }),
        has_nemesis: false,
        measures: &[],
    };

    judge(&run, vec![ViolationReport { property, found, ..ViolationReport::default() }])
}

#[test]
fn every_violation_is_reported_and_only_a_known_one_can_pass() {
    let kinds = [ViolationKind::Safety, ViolationKind::Liveness, ViolationKind::Either];
    for (property, case) in properties().into_iter().flat_map(|one| CASES.map(|case| (one, case))) {
        for (kind, is_found_at_end) in
            kinds.into_iter().flat_map(|kind| [(kind, false), (kind, true)])
        {
            let report = judged(property, kind, is_found_at_end, case);
            let input = (property.name, kind, is_found_at_end, case);

            assert_eq!(report.violations.len() + report.withdrawn.len(), 1, "{input:?}");
            assert!(!report.as_expected || (case == Case::Known && is_found_at_end), "{input:?}");

            let is_wrong = kind == ViolationKind::Safety && !property.is_liveness();
            let fails = match case {
                Case::Plain | Case::BrokenAfter | Case::OtherKnown => true,
                Case::Known => false,
                Case::BrokenBefore => !property.relies_on_disks,
                Case::Stopped => {
                    !is_found_at_end || (is_wrong && property.severity == Severity::WrongAnswer)
                }
                Case::CannotWork => {
                    is_wrong && (!is_found_at_end || property.severity != Severity::InternalRule)
                }
            };
            assert_eq!(report.fails(), fails, "{input:?}");
        }
    }
}

#[test]
fn a_wrong_answer_has_the_same_verdict_at_every_level() {
    for (property, case) in level_properties().flat_map(|level| CASES.map(|case| (level, case))) {
        let is_open = matches!(case, Case::BrokenBefore | Case::Known);
        let expected = if is_open { RunVerdict::Unknown } else { RunVerdict::Violation };
        for is_found_at_end in [false, true] {
            let verdict = judged(property, ViolationKind::Safety, is_found_at_end, case).verdict;
            assert_eq!(verdict, expected, "{} {case:?}", property.name);
        }
    }
}

#[test]
fn each_form_of_checks_treats_all_properties_alike() {
    for property in properties() {
        let own = vec![property.name.to_owned()];
        let other = vec!["other".to_owned()];
        let keeping = [
            Checks::Default,
            Checks::Also(other.clone()),
            Checks::Only(own.clone()),
            Checks::AllBut(other.clone()),
        ];

        assert!(!keeping.iter().any(|checks| checks.removes(&property)));
        assert!(Checks::Only(other).removes(&property) && Checks::AllBut(own).removes(&property));
    }
    assert!(!level_properties().any(|property| Checks::Safety.removes(&property)));
}

#[test]
fn a_wipe_excuses_failures_until_the_node_has_run_for_the_repair_time() {
    let node = NodeId(0);
    let span = |fault, from, to| FaultSpan {
        to: at(to),
        ..FaultSpan::new(0, fault, vec![node], at(from))
    };
    let events = [
        (1, Fact::FaultBegan { index: 0, kind: FaultKind::Wipe }),
        (2, Fact::FaultEnded { index: 0, kind: FaultKind::Wipe }),
        (9, Fact::Stopped(Stop::Exit(""))),
        (10, Fact::Started { incarnation: 2 }),
        (12, Fact::FaultBegan { index: 1, kind: FaultKind::Pause }),
        (17, Fact::FaultEnded { index: 1, kind: FaultKind::Pause }),
    ]
    .map(|(second, fact)| Event {
        at: at(second),
        number: 0,
        cause: 0,
        node: Some(node),
        group: GroupId(0),
        fact,
    });

    let wipe = ConcreteFault::Wipe { target: Target::Node(node), restart: None };
    let overview = &Overview {
        faults: vec![span(wipe, 1, 2), span(MachineFault::Pause.on(Target::All), 12, 17)],
        health: events.iter().collect(),
        ..Overview::default()
    };
    let scenario = &scenario();
    let outcome = &Outcome::default();
    let run = Circumstances {
        scenario,
        outcome,
        overview,
        broken: None,
        unworkable_setting: None,
        has_nemesis: false,
        measures: &[],
    };

    assert!((0..40).filter(|&second| run.damage(node, at(second)).is_some()).eq(1..25));
    assert!(run.damage(NodeId(1), at(5)).is_none());
}
