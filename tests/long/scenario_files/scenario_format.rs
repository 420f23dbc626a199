//! The scenario format as a whole: what is written is read back the same, and the JSON Schema knows
//! what the parser knows.
//!
//! Why this file is long: the format has many parts, and one strategy for each of them is needed to
//! write any scenario.

use std::collections::BTreeSet;
use std::time::Duration;

use elara::book::SCENARIOS;
use elara_base::history::{self, Operation};
use elara_base::primitives::distribution::Distribution;
use elara_base::primitives::file_system::FileSystem;
use elara_base::primitives::ids::{ClientId, NodeId};
use elara_base::primitives::random::Probability;
use elara_base::primitives::time::Instant;
use elara_base::system::OptionValue;
use elara_checkers::ServiceLevel;
use elara_scenario::expectations::{
    Checks, Expectation, FailureId, FailureRate, PairedRun, RecordedFailure, WatchedMinority,
};
use elara_scenario::systems::SystemChoice;
use elara_scenario::{Annotations, Scenario, ScenarioFile};
use elara_simulation::client::script::ScriptedOperation;
use elara_simulation::client::workload::{ClientGroup, Repair, Routing, WorkloadOptions};
use elara_simulation::world::assumptions::Budget;
use elara_simulation::world::cluster::{NodeName, Region, Topology};
use elara_simulation::world::fault::{
    ClockFault, ConcreteFault, DamageKind, DiskFault, EventFilter, FileDamage, LinkChange,
    LinkFault, MachineFault, MessageFault, Partition, PartitionMode, PartitionShape, PowerFailure,
    ScheduledFault, Target, Trigger, Upgrade,
};
use elara_simulation::world::nemesis::{Generator, HealScope, Nemesis};
use elara_simulation::world::network::fates::{DeliveryPlan, ExplicitFate, LinkEnd, MessageFate};
use elara_simulation::world::options::{
    ClockOptions, CpuOptions, DiskOptions, LinkOptions, NetworkOptions, RegionLink,
};
use proptest::collection::vec;
use proptest::option::of;
use proptest::prelude::*;
use proptest::sample::select;
use serde_json::{Value, json};
use support::schema::{complaint, objects, parse, schema};

fn duration() -> impl Strategy<Value = Duration> {
    (1_u64..10_000_000_000, 0_u32..4)
        .prop_map(|(nanos, scale)| {
            let unit = 1_000_u64.pow(scale);
            Duration::from_nanos(nanos / unit * unit)
        })
        .prop_map(|duration| duration.max(Duration::from_nanos(1)))
}

fn probability() -> impl Strategy<Value = Probability> {
    prop_oneof![
        (0_u64..=1_000_000).prop_map(Probability::per_million),
        (0.0..=1.0).prop_map(|value| Probability::from_f64(value).expect("it is between 0 and 1")),
    ]
}

fn distribution() -> impl Strategy<Value = Distribution> {
    prop_oneof![
        duration().prop_map(Distribution::Constant),
        (duration(), duration()).prop_map(|(a, b)| Distribution::Uniform(a.min(b), a.max(b))),
        duration().prop_map(Distribution::Exponential),
        (duration(), 0_u32..3_000)
            .prop_map(|(median, sigma)| Distribution::LogNormal { median, sigma }),
        duration().prop_map(Distribution::Pareto),
    ]
}

fn node() -> impl Strategy<Value = NodeId> {
    (0_u32..4).prop_map(NodeId)
}

fn target() -> impl Strategy<Value = Target> {
    let one = prop_oneof![
        node().prop_map(Target::Node),
        (0_usize..2).prop_map(Target::Region),
        select(vec![
            Target::All,
            Target::Any,
            Target::Leader,
            Target::Follower,
            Target::Majority,
            Target::Minority,
            Target::Most,
            Target::TriggerNode,
        ]),
    ];
    one.prop_recursive(2, 6, 3, |inner| vec(inner, 1..3).prop_map(Target::List))
}

fn change() -> BoxedStrategy<LinkChange> {
    (of(distribution()), of(probability()), of(probability()), of(probability()), 1_u64..1 << 40)
        .prop_map(|(delay, loss, duplication, corruption, bandwidth)| LinkChange {
            delay,
            loss,
            duplication,
            corruption,
            bandwidth: Some(bandwidth),
        })
        .boxed()
}

fn partition() -> BoxedStrategy<ConcreteFault> {
    let shape = prop_oneof![
        Just(PartitionShape::Sides(vec![Target::Region(0), Target::Region(1)])),
        Just(PartitionShape::Sides(vec![
            Target::Leader,
            Target::List(vec![Target::Node(NodeId(1))])
        ])),
        target().prop_map(PartitionShape::Isolate),
        Just(PartitionShape::OneWay(Target::Region(1), Target::Node(NodeId(0)))),
        Just(PartitionShape::RandomSides),
        target().prop_map(PartitionShape::Bridge),
        Just(PartitionShape::RingMajority),
        Just(PartitionShape::RandomShape),
        Just(PartitionShape::Pairs(vec![(NodeId(0), NodeId(1)), (NodeId(2), NodeId(1))])),
    ];
    let mode = prop_oneof![
        Just(PartitionMode::Cut),
        Just(PartitionMode::Stalled),
        distribution().prop_map(PartitionMode::Slowed),
    ];

    (shape, mode, of(duration()), any::<bool>())
        .prop_map(|(shape, mode, flapping, keeps_in_flight)| {
            ConcreteFault::Partition(Partition { shape, mode, flapping, keeps_in_flight })
        })
        .boxed()
}

fn disk_fault() -> BoxedStrategy<DiskFault> {
    let chances = (
        of(probability()),
        of(probability()),
        of(probability()),
        of(probability()),
        of(probability()),
    );
    (chances, of(any::<bool>()), of(1_u32..100), of(any::<bool>()), of(1_u32..9), 1_u32..9)
        .prop_map(
            |(
                (sync_failure, lying_sync, read_error, write_error, misdirected_write),
                full,
                slower,
                stalled,
                rot,
                latent,
            )| {
                DiskFault {
                    sync_failure,
                    lying_sync,
                    read_error,
                    write_error,
                    full,
                    slower,
                    stalled,
                    bit_rot: rot,
                    misdirected_write,
                    latent_sectors: Some(latent),
                }
            },
        )
        .boxed()
}

fn power_failure() -> BoxedStrategy<ConcreteFault> {
    let again = (probability(), duration(), of(1_u64..1_000));
    let losses =
        prop::sample::subsequence(vec!["rename~1 a b", "writes a/b", "bytes:1..2 c"], 0..=3);
    let losses =
        losses.prop_map(|losses| losses.iter().map(|loss| loss.parse().unwrap()).collect());
    (target(), duration(), of(distribution()), again, of(losses), duration())
        .prop_map(|(target, within, restart, again, losses, aim)| {
            let (again, again_within, again_after_operations) = again;
            ConcreteFault::PowerFailure(PowerFailure {
                target,
                within,
                restart,
                again,
                again_within,
                again_after_operations,
                loses: losses.map(|losses| (NodeId(0), losses)).into_iter().collect(),
                aim,
            })
        })
        .boxed()
}

/// A fault, and whether it can last for a stated time.
fn fault() -> BoxedStrategy<(ConcreteFault, bool)> {
    let clock = (of(any::<i32>()), of(-500_000_i64..500_000), duration());
    let lasting = prop_oneof![
        partition(),
        (change(), any::<bool>()).prop_map(|(change, both_ways)| {
            let from = Target::Region(0);
            let to = Target::Leader;
            ConcreteFault::Link(LinkFault { from, to, both_ways, change })
        }),
        target().prop_map(|target| MachineFault::Pause.on(target)),
        (target(), duration())
            .prop_map(|(target, handler)| MachineFault::SlowCpu(handler).on(target)),
        (target(), disk_fault()).prop_map(|(target, effect)| MachineFault::Disk(effect).on(target)),
        (target(), clock).prop_map(|(target, (step, drift_ppm, bound))| {
            let effect = ClockFault { step: step.map(i64::from), drift_ppm, bound: Some(bound) };
            MachineFault::Clock(effect).on(target)
        }),
    ];

    let momentary = prop_oneof![
        (of(select(vec!["append", "vote"])), 1_u64..99, of(1_u64..999)).prop_map(
            |(kind, nth, millis)| {
                let from = Target::Any;
                let to = Target::Node(NodeId(0));
                let kind = kind.map(str::to_owned);
                let delay = millis.map(Duration::from_millis);
                ConcreteFault::Message(MessageFault { from, to, kind, nth, delay })
            }
        ),
        (target(), of(distribution()))
            .prop_map(|(target, restart)| ConcreteFault::Crash { target, restart }),
        power_failure(),
        target().prop_map(|target| ConcreteFault::Restart { target }),
        (target(), of(distribution()))
            .prop_map(|(target, restart)| ConcreteFault::Wipe { target, restart }),
        maintenance(),
        Just(ConcreteFault::Reconfigure { members: Target::List(vec![Target::Node(NodeId(2))]) }),
        target().prop_map(|target| ConcreteFault::Heal { target }),
    ];

    prop_oneof![lasting.prop_map(|fault| (fault, true)), momentary.prop_map(|fault| (fault, false))]
        .boxed()
}

fn maintenance() -> BoxedStrategy<ConcreteFault> {
    let kinds = select(vec![DamageKind::Flip, DamageKind::Zero, DamageKind::Truncate]);
    prop_oneof![
        (target(), of(distribution()), duration())
            .prop_map(|(target, restart, grace)| ConcreteFault::Stop { target, restart, grace }),
        (target(), of(Just("v2")), duration()).prop_map(|(target, version, gap)| {
            ConcreteFault::Upgrade(Upgrade { version, gap, ..Upgrade::of(target) })
        }),
        (target(), duration(), of(distribution()))
            .prop_map(|(target, age, restart)| ConcreteFault::Restore { target, age, restart }),
        (target(), kinds, of(0_u64..9_999)).prop_map(|(target, kind, offset)| {
            ConcreteFault::Damage(FileDamage { offset, ..FileDamage::of(target, "*.wal", kind) })
        }),
    ]
    .boxed()
}

fn scheduled() -> BoxedStrategy<ScheduledFault> {
    let waits = (of(trigger()), of(any::<u64>()), any::<bool>());
    (fault(), duration(), of(duration()), waits)
        .prop_map(|((fault, can_last), at, lasts, waits)| {
            let (trigger, stream_id, can_be_held_back) = waits;
            let trigger =
                trigger.or_else(|| targets_trigger_node(&fault).then_some(Trigger::Commit));
            ScheduledFault {
                at: Instant::ZERO + at,
                lasts: if can_last { lasts } else { None },
                fault,
                trigger,
                stream_id,
                can_be_held_back,
            }
        })
        .boxed()
}

fn targets_trigger_node(fault: &ConcreteFault) -> bool {
    fault.targets().iter().any(|target| target.contains_trigger_node())
}

fn trigger() -> BoxedStrategy<Trigger> {
    let filters = select(vec![
        EventFilter::CoveragePoint("a.b"),
        EventFilter::Log("^a+"),
        EventFilter::Message("vote"),
        EventFilter::File("*.wal", Some(elara_base::node::disk::DiskAction::Sync)),
    ]);
    prop_oneof![
        (filters, of(Just(NodeName::Fixed(NodeId(1)))), 1_u64..)
            .prop_map(|(filter, node, nth)| Trigger::Event { filter, node, nth }),
        select(vec![Trigger::Commit, Trigger::Election, Trigger::Leadership, Trigger::Recovery]),
        (1_u64..).prop_map(Trigger::DiskOperation),
    ]
    .boxed()
}

fn nemesis() -> BoxedStrategy<Nemesis> {
    let times = (distribution(), of(distribution()), of(trigger()));
    let generator = (fault(), times).prop_map(|((fault, can_last), (every, lasts, trigger))| {
        let trigger = trigger.or_else(|| targets_trigger_node(&fault).then_some(Trigger::Election));
        Generator {
            every,
            in_turn: trigger.is_some(),
            lasts: if can_last { lasts } else { None },
            fault,
            trigger,
        }
    });

    prop_oneof![
        Just(Nemesis::Swarm(Vec::new())),
        Just(Nemesis::Swarm(vec!["disk".into(), "one-way".into()])),
        vec(generator, 0..4).prop_map(Nemesis::Generators)
    ]
    .prop_filter("a fault every 0s is refused", |nemesis| match nemesis {
        Nemesis::Swarm(_) => true,
        Nemesis::Generators(all) => all.iter().all(|one| !one.every.upper_bound().is_zero()),
    })
    .boxed()
}

/// The fate of a message between two nodes, or to the administrator of no clients.
fn message_fate() -> impl Strategy<Value = MessageFate> {
    let delivered =
        (duration(), of(duration()), any::<bool>()).prop_map(|(delay, duplicate, damaged)| {
            ExplicitFate::Delivered(DeliveryPlan { delay: Some(delay), duplicate, damaged })
        });
    let between = (any::<u64>(), prop_oneof![Just(ExplicitFate::Lost), delivered]).prop_map(
        |(number, fate)| MessageFate {
            from: LinkEnd::Node(NodeId(0)),
            to: LinkEnd::Node(NodeId(3)),
            number,
            fate,
        },
    );

    let administrator = LinkEnd::Client(ClientId(0));
    let fate = ExplicitFate::Delivered(DeliveryPlan { damaged: true, ..DeliveryPlan::default() });
    let number = 0;
    let from = LinkEnd::Node(NodeId(1));
    prop_oneof![4 => between, 1 => Just(MessageFate { from, to: administrator, number, fate })]
}

fn network() -> BoxedStrategy<NetworkOptions> {
    let region = (0_usize..2, 0_usize..2, change());
    let regions = vec(region.prop_map(|(from, to, change)| RegionLink { from, to, change }), 0..3);
    let fates = vec(message_fate(), 0..3).prop_map(|mut fates| {
        fates.sort_by_key(|message| message.number);
        fates.dedup_by_key(|message| message.number);
        fates
    });

    let options = (change(), of(0_u64..1 << 40), any::<bool>(), of(any::<bool>()), regions, fates);
    options
        .prop_map(|(change, queue_bytes, ordered, linux_backoff, regions, fates)| NetworkOptions {
            link: LinkOptions {
                delay: change.delay.unwrap_or_default(),
                loss: change.loss.unwrap_or_default(),
                duplication: change.duplication.unwrap_or_default(),
                corruption: change.corruption.unwrap_or_default(),
                bandwidth: change.bandwidth,
                queue_bytes,
            },
            client_delay: if ordered { change.delay } else { None },
            ordered,
            // Only async services can have them.
            new_addresses: false,
            linux_backoff,
            regions,
            fates,
        })
        .boxed()
}

fn machine() -> BoxedStrategy<(DiskOptions, ClockOptions, CpuOptions)> {
    let disk =
        (
            distribution(),
            distribution(),
            of(1_u64..1 << 50),
            probability(),
            probability(),
            prop::sample::select(&FileSystem::ALL[..]),
        )
            .prop_map(|(access, sync, capacity, survival, tearing, file_system)| {
                DiskOptions { access, sync, capacity, survival, tearing, file_system }
            });

    let clock = (
        any::<i32>(),
        any::<i32>(),
        -500_000_i64..=0,
        0_i64..=500_000,
        of(duration()),
        any::<bool>(),
    )
        .prop_map(|(a, b, slow, fast, bound, reset_on_boot)| ClockOptions {
            offset: (i64::from(a.min(b)), i64::from(a.max(b))),
            drift_ppm: (slow, fast),
            bound,
            reset_on_boot,
        });

    let cpu = (duration(), any::<bool>())
        .prop_map(|(handler, fifo_tasks)| CpuOptions { handler, fifo_tasks });
    (disk, clock, cpu).boxed()
}

fn operations() -> impl Strategy<Value = Vec<(String, u32)>> {
    let some = prop::sample::subsequence(vec!["write", "read", "cas", "delete", "append"], 1..=5);
    (some, 1_u32..1_000).prop_map(|(names, weight)| {
        names.into_iter().map(|name| (name.to_owned(), weight)).collect()
    })
}

/// A value that an operation carries.
fn value() -> impl Strategy<Value = history::Value> {
    let leaf = prop_oneof![
        Just(history::Value::Nil),
        any::<i64>().prop_map(history::Value::Int),
        "\\PC{0,9}".prop_map(|text| text.as_str().into()),
    ];
    leaf.prop_recursive(2, 8, 3, |inner| vec(inner, 0..4).prop_map(history::Value::list))
}

/// One operation of client 0, which every workload with a script has.
fn scripted() -> impl Strategy<Value = ScriptedOperation> {
    let number = |low: i64| (low..=i64::MAX).prop_map(history::Value::Int);
    let operation = prop_oneof![
        select(vec!["read", "read-bounded", "read-session", "delete"])
            .prop_map(|f| (f, history::Value::Nil)),
        (select(vec!["write", "append"]), value()),
        (Just("increment"), number(i64::MIN)),
        (Just("cas"), [value(), value()].prop_map(history::Value::list)),
    ];
    let key = prop_oneof![any::<i64>().prop_map(history::Value::Int), Just("x".into())];
    let to = of((0_u32..2).prop_map(NodeId).prop_map(NodeName::Fixed));
    (duration(), to, key, operation).prop_map(|(at, to, key, (function, value))| {
        ScriptedOperation {
            client: 0,
            at: Instant::ZERO + at,
            to,
            operation: Operation::new(function, key, value),
        }
    })
}

fn script() -> impl Strategy<Value = Vec<ScriptedOperation>> {
    vec(scripted(), 0..4).prop_map(|mut script| {
        script.sort_by_key(|entry| entry.at);
        script
    })
}

fn workload() -> BoxedStrategy<WorkloadOptions> {
    let routing = || select(vec![Routing::Leader, Routing::ReadsNear, Routing::Roaming]);
    let own = prop_oneof![Just(Vec::new()), operations()];
    let group = (1_u32..99, of(0_usize..2), own, of(routing())).prop_map(
        |(count, near, operations, routing)| ClientGroup { count, near, operations, routing },
    );

    let times = (distribution(), of(1_u32..999), duration(), duration(), duration());
    let requests =
        (operations(), (1_u64..1_000, of(1_u64..99), of(1_u64..99)), of(script()), any::<bool>());
    (vec(group, 0..3), requests, times, of(any::<u64>()), routing())
        .prop_map(
            |(
                clients,
                (operations, (keys, writes_per_key, transaction_length), script, once),
                (think, rate, timeout, retry, backoff),
                limit,
                routing,
            )| WorkloadOptions {
                eager: once,
                rate,
                kind: None,
                consistency: None,
                script: if clients.is_empty() { None } else { script },
                clients,
                arguments: Vec::new(),
                operations,
                keys,
                writes_per_key,
                transaction_length,
                once,
                think,
                timeout,
                retry,
                backoff,
                limit,
                routing,
            },
        )
        .boxed()
}

fn system() -> impl Strategy<Value = SystemChoice> {
    let options =
        (duration(), duration(), 1_u64..99, 0_u64..1 << 40).prop_map(|(a, b, count, size)| {
            vec![
                ("election-timeout".to_owned(), OptionValue::DurationRange(a.min(b), a.max(b))),
                ("heartbeat".to_owned(), OptionValue::Duration(a)),
                ("window".to_owned(), OptionValue::Count(count)),
                ("segment-bytes".to_owned(), OptionValue::Size(size)),
                ("members".to_owned(), OptionValue::Nodes(vec![NodeId(2), NodeId(0)])),
                ("first-leader".to_owned(), OptionValue::Node(NodeId(1))),
            ]
        });
    options.prop_map(|options| SystemChoice { options, ..support::book::choice("raft-kv") })
}

/// A scenario with random checks and expectations, and with default devices and workload.
fn with_expectations() -> BoxedStrategy<ScenarioFile> {
    let names = |names: &[&str]| names.iter().map(|name| (*name).to_owned()).collect::<Vec<_>>();
    let without = select(vec![vec![], names(&["pre-vote", "heartbeat"])]);
    let checks = select(vec![
        Checks::Default,
        Checks::Only(names(&["durability", "progress"])),
        Checks::AllBut(names(&["progress"])),
    ]);
    let expect = select(vec![Expectation::Ok, Expectation::Violation("durability".into())]);
    let paired = (1_u64..1_000).prop_map(move |within_seeds| PairedRun {
        off: names(&["pre-vote"]),
        violates: names(&["stability"]),
        within_seeds,
    });
    let watch = any::<u64>().prop_map(|messages_max| WatchedMinority {
        minority: Target::List(vec![Target::Region(1)]),
        from: Instant::from_nanos(5),
        to: Instant::from_nanos(9_000_000),
        messages_max,
    });
    let failure = "\\PC{0,20}".prop_map(|text| RecordedFailure {
        message: Some(text.clone()),
        id: FailureId { checker: "panic".into(), signature: text.is_ascii().then(|| text.clone()) },
        digest: text.clone(),
        elara: text.clone(),
        shrunk: text.is_empty(),
        settings: text.is_ascii().then(|| text.clone()),
        variations: text.is_ascii().then_some(FailureRate { failed: 3, runs: 10 }),
        origin: text.is_ascii().then(|| serde_json::json!({ "network": { "loss": 0.01 } })),
        command: text,
    });

    let words = ("[a-z \"\\\\é]{0,30}x", any::<u64>(), duration());
    let rest = (without, checks, expect, vec(paired, 0..3), of(watch), of(failure));
    (words, rest)
        .prop_map(
            |((text, seed, duration), (without, checks, expect, ablations, watch, failure))| {
                let region = |name: &str, nodes: [u32; 2]| Region {
                    name: name.into(),
                    nodes: nodes.map(NodeId).to_vec(),
                };
                let scenario = Scenario {
                    steps: None,
                    fixed: vec!["cluster.nodes".to_owned(); seed as usize % 2],
                    skips_impossible_steps: seed.is_multiple_of(2),
                    known: Vec::new(),
                    limits: elara_simulation::world::options::Limits::default(),
                    name: text.clone(),
                    about: text,
                    seed,
                    system: support::book::choice("raft-kv"),
                    cluster: Topology {
                        kinds: Vec::new(),
                        regions: vec![region("east", [0, 1]), region("west", [2, 3])],
                        ..Topology::of_size(5)
                    },
                    network: NetworkOptions::default(),
                    disk: DiskOptions::default(),
                    clock: ClockOptions::default(),
                    cpu: CpuOptions::default(),
                    workload: WorkloadOptions::default(),
                    faults: Vec::new(),
                    nemesis: Nemesis::default(),
                    calm: duration,
                    budget: if seed % 2 == 0 { Budget::Assumptions } else { Budget::Unlimited },
                    repair: [Repair::Background, Repair::OnRead, Repair::OnWrite]
                        [seed as usize % 3],
                    heal_scope: [None, Some(HealScope::All), Some(HealScope::Core)]
                        [seed as usize % 3],
                    duration: Duration::from_secs(3_600),
                    recovery: duration + Duration::from_nanos(1),
                    without,
                    checks,
                    watch,
                    availability: (seed % 7 == 0).then_some(Probability::per_million(900_000)),
                    service_level: (seed % 5 == 0).then_some(ServiceLevel {
                        within: Duration::from_millis(7),
                        share: Probability::per_million(500_000),
                        per_second: seed,
                        outage: (seed % 2 == 0).then_some(duration),
                    }),
                    coverage: vec!["raft.elected".into()],
                    inputs: None,
                };
                let annotations =
                    Annotations { expect, ablations, failure, ..Annotations::default() };
                ScenarioFile { scenario, annotations }
            },
        )
        .boxed()
}

fn scenario() -> impl Strategy<Value = ScenarioFile> {
    (
        with_expectations(),
        system(),
        network(),
        machine(),
        workload(),
        vec(scheduled(), 0..6),
        nemesis(),
    )
        .prop_map(|(base, system, network, (disk, clock, cpu), workload, faults, nemesis)| {
            let scenario = Scenario {
                system,
                network,
                disk,
                clock,
                cpu,
                workload,
                faults,
                nemesis,
                ..base.scenario
            };
            ScenarioFile { scenario, ..base }
        })
}

proptest! {
    #![proptest_config(ProptestConfig::with_cases(effort::sample_size(60, 1_000)))]

    #[test]
    fn scenarios_survive_a_round_trip_and_fit_the_schema(scenario in scenario()) {
        let text = scenario.to_json();
        let read = parse(&text);
        prop_assert_eq!(read.as_ref(), Ok(&scenario), "{}", text);
        let value = serde_json::from_str(&text).expect("it is JSON");
        prop_assert_eq!(complaint(schema(), &value), None, "{}", text);
    }
}

#[test]
fn parser_and_schema_refuse_the_same_unknown_keys() {
    // Some scenarios list hundreds of messages. So an object is tried only if it has a key that is
    // new at its place in the format, or in the nightly build a new combination of keys.
    let tries_combinations = effort::sample_size(false, true);
    let mut seen_keys = BTreeSet::new();
    let mut tried = BTreeSet::new();

    // The shortest file that has an object is the quickest to parse.
    let mut scenarios = SCENARIOS.to_vec();
    scenarios.sort_by_key(|(_, text)| text.len());
    for (name, text) in scenarios {
        let value: Value = serde_json::from_str(text).expect("it is JSON");
        let mut paths = Vec::new();
        objects(&value, "", &mut paths);
        assert!(paths.len() > 5, "{name} has objects to try");
        for path in paths {
            let object = value.pointer(&path).expect("the path was found in it");
            let keys = object.as_object().expect("it is an object").keys().cloned();
            let location = path.replace(|c: char| c.is_ascii_digit(), "");
            let keys: Vec<String> = keys.collect();

            let seen_before = seen_keys.len();
            seen_keys.extend(keys.iter().map(|key| format!("{location}/{key}")));
            let is_wanted = tries_combinations || keys.is_empty() || seen_keys.len() > seen_before;
            if !is_wanted || !tried.insert((location, keys)) {
                continue;
            }

            let mut wrong = value.clone();
            wrong.pointer_mut(&path).expect("it is a copy")["an-unknown-key"] = json!(1);
            let error = parse(&wrong.to_string()).expect_err("an unknown key is refused");
            assert!(error.contains("an-unknown-key"), "{name}{path}: {error}");
            assert!(complaint(schema(), &wrong).is_some(), "the schema allows it at {name}{path}");
        }
    }
}

#[test]
fn parser_and_schema_require_the_same_keys() {
    // A recorded failure that lists its operations needs their times.
    for (name, text) in SCENARIOS.iter().filter(|(name, _)| !name.starts_with("without/")) {
        let value: Value = serde_json::from_str(text).expect("it is JSON");
        for key in value.as_object().expect("it is an object").keys() {
            let mut without_key = value.clone();
            without_key.as_object_mut().expect("it is an object").shift_remove(key);
            let parsed = parse(&without_key.to_string());
            // Other parts name the regions, so both refuse a file without the cluster. All other
            // keys are independent.
            assert_eq!(
                parsed.is_ok(),
                complaint(schema(), &without_key).is_none(),
                "{name} without {key}: {parsed:?}"
            );
        }
    }
}

#[test]
fn every_shipped_scenario_parses_and_fits_the_schema_with_and_without_comments() {
    for (name, text) in SCENARIOS {
        let file = parse(text).unwrap_or_else(|error| panic!("{name}: {error}"));
        assert!(!file.scenario.about.is_empty(), "{name} says what it is about");
        assert_eq!(parse(&file.to_json()).as_ref(), Ok(&file), "{name}");

        let mut value: Value = serde_json::from_str(text).expect("it is JSON");
        assert_eq!(complaint(schema(), &value), None, "{name}");

        let mut paths = Vec::new();
        objects(&value, "", &mut paths);
        for (index, path) in paths.iter().enumerate() {
            let comments = [json!("why"), json!(["why", "and what for"]), json!([])];
            let object = value.pointer_mut(path).expect("the path was found in it");
            object["$comment"] = comments[index % comments.len()].clone();
        }
        assert_eq!(parse(&value.to_string()), Ok(file), "{name}");
        assert_eq!(complaint(schema(), &value), None, "{name}");
    }
}
