//! A scenario that is built in code follows the rules of a file: runs, sweeps and shrinking refuse
//! what the parser refuses, and a valid scenario can be written and read back.

use std::time::Duration;

use elara_base::history::{Operation, Value};
use elara_base::primitives::distribution::Distribution;
use elara_base::primitives::ids::NodeId;
use elara_base::primitives::time::Instant;
use elara_base::system::OptionValue;
use elara_explore::shrink::{ShrinkOptions, shrink};
use elara_explore::sweep::{SweepOptions, sweep};
use elara_run::expand;
use elara_run::options::RunOptions;
use elara_scenario::Scenario;
use elara_scenario::expectations::Checks;
use elara_scenario::systems::SystemChoice;
use elara_simulation::client::script::ScriptedOperation;
use elara_simulation::client::workload::WorkloadOptions;
use elara_simulation::world::cluster::{Region, Topology};
use elara_simulation::world::fault::{
    ConcreteFault, Partition, PartitionMode, PartitionShape, ScheduledFault, Target,
};
use elara_simulation::world::nemesis::Nemesis;
use elara_simulation::world::network::fates::{ExplicitFate, LinkEnd, MessageFate};
use support::book::run;
use support::book::shipped;

fn with_function(system: SystemChoice, function: &str) -> Scenario {
    Scenario {
        workload: WorkloadOptions::of(2, &[(function, 1)]),
        duration: Duration::from_secs(1),
        ..Scenario::new("asking", system, Topology::of_size(3))
    }
}

#[test]
fn run_sweep_and_shrink_refuse_a_misspelt_function() {
    let scenario = with_function(support::book::choice("raft-kv"), "wirte");
    let system = shipped(&scenario.system);
    let options = ShrinkOptions {
        checker: None,
        runs_max: 1,
        pool: elara_run::pool::Pool::default(),
        command: String::new(),
        stop: &|| false,
        watch: &|_| {},
    };

    for problem in [
        run(&scenario, &RunOptions::default()).expect_err("it is refused").to_string(),
        sweep(system, &scenario, &SweepOptions::default()).expect_err("it is refused").to_string(),
        shrink(system, &scenario, &options).expect_err("it is refused").to_string(),
    ] {
        let expected = "the scenario asking: workload.operations.wirte: unknown function `wirte`; \
            did you mean `write`?";
        assert!(problem.ends_with(expected), "{problem}");
    }
}

/// Five nodes, of which four are in two regions.
fn base() -> Scenario {
    let region = |name: &str, nodes: [u32; 2]| Region {
        name: name.to_owned(),
        nodes: nodes.map(NodeId).to_vec(),
    };
    let regions = vec![region("east", [0, 1]), region("west", [2, 3])];
    Scenario {
        workload: WorkloadOptions::of(1, &[("write", 1), ("read", 1), ("cas", 1)]),
        ..Scenario::new(
            "drawn",
            support::book::choice("raft-kv"),
            Topology { regions, ..Topology::of_size(5) },
        )
    }
}

/// Adds a crash to the scenario, and returns it for further changes.
fn add_crash(scenario: &mut Scenario, target: Target) -> &mut ScheduledFault {
    let fault = ScheduledFault::new(Instant::ZERO, ConcreteFault::Crash { target, restart: None });
    scenario.faults.push(fault);
    scenario.faults.last_mut().expect("there is one")
}

/// The expected error, and an edit that makes a valid scenario invalid.
type InvalidEdit = (&'static str, fn(&mut Scenario));

/// Mistakes that code can make, but no file that parses.
const INVALID_EDITS: &[InvalidEdit] = &[
    ("name: expected a name of 1 to 200 characters", |scenario| scenario.name.clear()),
    ("duration: a time span of zero", |scenario| scenario.duration = Duration::ZERO),
    ("recovery: expected a time span", |scenario| scenario.recovery = Duration::MAX),
    ("workload.operations.wirte: unknown function `wirte`; did you mean `write`?", |scenario| {
        scenario.workload.operations.push(("wirte".into(), 1));
    }),
    ("workload: no scenario file can express this", |scenario| {
        scenario.workload.operations = vec![("read".into(), 1); 2];
    }),
    ("workload.operations: no function has a weight above 0", |scenario| {
        scenario.workload.operations = vec![("read".into(), 0)];
    }),
    ("workload.timeout: a time span of zero", |scenario| {
        scenario.workload.timeout = Duration::ZERO;
    }),
    ("workload.clients[0].near: there is no region `region#2`", |scenario| {
        scenario.workload.clients[0].near = Some(2);
    }),
    ("workload.script[0].value: `read` takes no value", |scenario| {
        let operation = Operation::new("read", 1, Value::Int(2));
        scenario.workload.script =
            Some(vec![ScriptedOperation { client: 0, at: Instant::ZERO, to: None, operation }]);
    }),
    ("faults[0].crash: there is no node or region `node#5`", |scenario| {
        add_crash(scenario, Target::Node(NodeId(5)));
    }),
    ("faults[0].crash: there is no node or region `region#2`", |scenario| {
        add_crash(scenario, Target::Region(2));
    }),
    ("faults[0].crash: the list is empty", |scenario| {
        add_crash(scenario, Target::List(Vec::new()));
    }),
    ("faults[0].for: unknown key `for` in crash", |scenario| {
        add_crash(scenario, Target::Any).lasts = Some(Duration::from_secs(1));
    }),
    ("faults[0].at: 18446744073709551615ns is too long", |scenario| {
        add_crash(scenario, Target::Any).at = Instant::MAX;
    }),
    ("faults[0].partition: a partition has at least two sides", |scenario| {
        add_crash(scenario, Target::Any).fault = ConcreteFault::Partition(Partition {
            shape: PartitionShape::Sides(vec![Target::Region(0)]),
            mode: PartitionMode::Cut,
            flapping: None,
            keeps_in_flight: false,
        });
    }),
    ("network.delay.uniform: the first value is greater", |scenario| {
        scenario.network.link.delay = Distribution::Uniform(Duration::from_secs(1), Duration::ZERO);
    }),
    ("network.messages[0].from: there is no node `node#9`", |scenario| {
        let from = LinkEnd::Node(NodeId(9));
        let to = LinkEnd::Node(NodeId(0));
        scenario.network.fates =
            vec![MessageFate { from, to, number: 0, fate: ExplicitFate::Lost }];
    }),
    ("cluster.nodes[1]: the node `n1` is declared twice", |scenario| {
        scenario.cluster.names[1] = "n1".into();
    }),
    ("cluster: no scenario file can express this", |scenario| {
        scenario.cluster.regions[1].name = "east".into();
    }),
    ("checks[0]: unknown checker \"linearisability\"", |scenario| {
        scenario.checks = Checks::Also(vec!["linearisability".into()]);
    }),
    ("coverage[0]: raft-kv has no coverage point `elected`", |scenario| {
        scenario.coverage.push("elected".into());
    }),
    ("system: no scenario file can express this", |scenario| {
        scenario.system.options.push(("segment-bytes".into(), OptionValue::Count(4_096)));
    }),
];

#[test]
fn only_valid_scenarios_are_read_back_unchanged() {
    let read =
        |scenario: &Scenario| support::parse("drawn.json", scenario.to_json().as_bytes(), &[]);

    let seeds = effort::seeds(INVALID_EDITS.len() as u64, 1_000);
    for (seed, (expected, make_invalid)) in seeds.zip(INVALID_EDITS.iter().cycle()) {
        let swarm = Scenario { seed, nemesis: Nemesis::Swarm(Vec::new()), ..base() };
        let options = RunOptions { events_max: Some(1_000), ..RunOptions::default() };
        let report = run(&swarm, &options).unwrap_or_else(|error| panic!("seed {seed}: {error}"));
        let faults = expand(&swarm, &report).faults.into_iter().take(6).collect();

        let valid = Scenario { seed, faults, ..base() };
        assert_eq!(valid.validate(), Ok(()), "seed {seed}");
        assert_eq!(read(&valid), Ok(valid.clone()), "seed {seed}");

        let mut invalid = valid;
        make_invalid(&mut invalid);
        assert!(invalid.validate().is_err(), "seed {seed}: {expected}");
        assert_ne!(read(&invalid), Ok(invalid), "seed {seed}: {expected}");
    }
}

#[test]
fn a_mistake_in_code_is_reported_with_its_path() {
    for (expected, make_invalid) in INVALID_EDITS {
        let mut scenario = base();
        make_invalid(&mut scenario);

        let problem = scenario.validate().expect_err(expected).to_string();
        assert!(problem.contains(&format!(": {expected}")), "{problem}");
    }
}
