//! A pattern that is switched off must be missed, and only a fault may show it. `elara ablate`
//! proves that for every pattern of the shipped scenarios; `.ci/run` calls it.

use std::time::Duration;

use elara_base::history::Value;
use elara_base::node::context::Context;
use elara_base::node::{Node, Reply, Request};
use elara_base::primitives::random::Probability;
use elara_base::system::{Ablation, Description};
use elara_cli::pairs::{AblateOptions, ablate};
use elara_run::systems::System;
use elara_scenario::expectations::PairedRun;
use elara_scenario::systems::SystemChoice;
use elara_scenario::{Scenario, ScenarioFile};
use elara_simulation::client::workload::{Routing, WorkloadOptions};
use elara_simulation::world::cluster::Topology;
use support::clusters::Described;

/// A system of your own is held to its ablations like those that come with elara.
#[test]
fn a_pattern_that_is_not_needed_or_does_not_help_is_reported() {
    fn placebo_description() -> Description {
        Description {
            promises: Some(vec!["progress"]),
            ablations: vec![Ablation {
                name: "pre-vote",
                about: "Nothing changes.",
                violates: &["progress"],
            }],
            ..Description::new("placebo")
        }
    }
    let system =
        |is_mute: bool| Described::new(placebo_description(), move |_, _| Echo { is_mute });
    let answering = system(false);
    let silent = system(true);

    let pair = PairedRun {
        off: vec!["pre-vote".into()],
        violates: vec!["progress".into()],
        within_seeds: 2,
    };
    let scenario = Scenario {
        duration: Duration::from_secs(1),
        workload: WorkloadOptions::of(1, &[("read", 1)]),
        ..Scenario::new("calm", SystemChoice::of(placebo_description()), Topology::of_size(1))
    };
    let mut file = ScenarioFile::from(scenario);
    file.annotations.ablations = vec![pair];
    let options = AblateOptions { seeds: 3, ..AblateOptions::default() };
    let row = |tested: &dyn System| ablate(tested, &file, &options).expect("it runs").remove(0);

    let placebo = row(&answering);
    assert_eq!((placebo.on.runs, placebo.on.violations, placebo.off_result), (3, 0, None));
    assert!(!placebo.as_expected);

    let broken = row(&silent);
    assert_eq!(
        broken.off_result.map(|found| (found.seed, found.checker)),
        Some((1, "progress".into()))
    );
    assert_eq!(broken.on.violations, 3);
    assert!(!broken.as_expected, "the pattern does not help: {}", broken.on.problem);

    let stopped = AblateOptions { stop: &|| true, ..AblateOptions::default() };
    assert_eq!(ablate(&answering, &file, &stopped), Ok(Vec::new()));
}

/// Answers each request, or none.
struct Echo {
    is_mute: bool,
}

impl Node for Echo {
    type Message = ();
    type Timer = ();

    fn on_start(&mut self, _: &mut Context<'_, Self>) {}

    fn on_request(&mut self, request: Request, ctx: &mut Context<'_, Self>) {
        if !self.is_mute {
            ctx.reply(request.token, Reply::ok(Value::Nil));
        }
    }
}

/// Patterns whose absence shows without a fault. For the first two, reordered messages are enough.
/// Without the third, a node polls and so misses changes, though a client notices that only after a
/// fault.
const NEED_NO_FAULT: [&str; 3] = ["leader-and-followers", "replicated-log", "state-watch"];

/// Learners first switch a pattern off with the scenario's own seed.
#[test]
fn the_seed_of_each_pattern_shows_what_it_prevents() {
    let files =
        support::shipped().into_iter().filter(|file| file.starts_with("scenarios/patterns/"));
    let mut count = 0;
    for file in files {
        let ScenarioFile { scenario, annotations } = support::load_file(&file);
        for PairedRun { off, violates, .. } in &annotations.ablations {
            let report = support::run(&scenario, scenario.seed, off);
            let is_shown = report.violations.iter().any(|found| violates.contains(&found.checker));
            assert!(is_shown, "without {off:?}: {}", support::shown(&file, &report));
            count += 1;
        }
    }
    assert!(count > 40, "only {count} ablations were tried");
}

/// A naive design that fails without any fault would prove nothing about the fault.
#[test]
fn every_naive_design_passes_a_calm_run() {
    let stories = [
        (
            "scenarios/west-coast-partition.json",
            elara_systems::raft_kv::description::description().ablations,
        ),
        (
            "scenarios/paxos-kv/west-coast-partition.json",
            elara_systems::paxos_kv::description::description().ablations,
        ),
        (
            "scenarios/patterns/29-emergent-leader.json",
            elara_systems::gossip_membership::description::description().ablations,
        ),
        (
            "scenarios/patterns/25-consistent-core.json",
            elara_systems::consistent_core::description::description().ablations,
        ),
    ];
    for (story, ablations) in stories {
        assert_pass_without_faults(support::load(story), &ablations);
    }
}

/// By default a calm run is no longer than this. The slowest clients need it for 100 operations.
const DURATION_MAX: Duration = Duration::from_secs(32);

fn assert_pass_without_faults(mut calm: Scenario, ablations: &[Ablation]) {
    calm.faults.clear();
    calm.coverage.clear();
    calm.watch = None;
    calm.duration = effort::sample_size(calm.duration.min(DURATION_MAX), calm.duration);
    calm.network.link.loss = Probability::NEVER;
    for group in &mut calm.workload.clients {
        // A follower that lags by the width of a continent answers from the past without any fault.
        group.routing = Some(Routing::Leader);
    }

    for ablation in ablations.iter().filter(|ablation| !NEED_NO_FAULT.contains(&ablation.name)) {
        let report = support::run(&calm, 1, &[ablation.name.to_owned()]);
        assert!(report.violations.is_empty(), "{}", support::shown("the calm run", &report));
        assert!(report.operations.ok > 100, "without {} hardly anything works", ablation.name);
    }
}
