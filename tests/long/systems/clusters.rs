//! The builder of clusters: kinds, actions, twins, settings, and the default scenario.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::{Arc, Mutex};

use elara::explore::{Pool, Seeds, SweepOptions, sweep};
use elara::prelude::*;
use elara::run::{RunOptions, RunReport, RunVerdict, run_on};
use elara::testing::replay_on;
use proptest::prelude::*;
use support::{failure_of, saved_file};

/// A message of another crate: it has no `Hash`, and a field names its kind.
#[derive(Clone, Debug)]
struct Foreign {
    kind: ForeignKind,
    weight: f64,
}

#[derive(Clone, Copy, Debug)]
enum ForeignKind {
    Heartbeat,
    Deposit,
}

#[derive(Debug)]
struct Deposit(u64);

/// Sends heartbeats, and suspects each peer that was silent for ten of them.
#[derive(Debug)]
struct Peer {
    config: NodeConfig,
    period: Duration,
    ticks: u64,
    /// The tick at which it last heard each node.
    heard: Vec<u64>,
    received: f64,
}

impl Peer {
    fn new(config: &NodeConfig, period: Duration) -> Self {
        let heard = vec![0; config.cluster_size()];
        Self { config: config.clone(), period, ticks: 0, heard, received: 0.0 }
    }

    fn suspects(&self) -> usize {
        let is_silent = |node: &usize| self.heard[*node] + 10 < self.ticks;
        (0..self.heard.len())
            .filter(|node| *node != self.config.id().index())
            .filter(is_silent)
            .count()
    }

    #[expect(clippy::unused_self, clippy::needless_pass_by_value, reason = "it is a handler")]
    fn deposit(&mut self, deposit: Deposit, ctx: &mut Context<'_, Self>) {
        ctx.cover("deposited");
        ctx.broadcast(&Foreign { kind: ForeignKind::Deposit, weight: deposit.0 as f64 });
    }
}

impl Node for Peer {
    type Message = Foreign;
    type Timer = ();

    fn on_start(&mut self, ctx: &mut Context<'_, Self>) {
        ctx.set_timer((), self.period);
    }

    fn on_timer(&mut self, (): (), ctx: &mut Context<'_, Self>) {
        self.ticks += 1;
        ctx.broadcast(&Foreign { kind: ForeignKind::Heartbeat, weight: 0.0 });
        ctx.set_timer((), self.period);
    }

    fn on_message(&mut self, from: NodeId, message: Foreign, _: &mut Context<'_, Self>) {
        self.heard[from.index()] = self.ticks;
        self.received = self.received.max(message.weight);
    }
}

/// A second type of node, which only listens.
#[derive(Debug, Default)]
struct Auditor {
    senders: BTreeSet<NodeId>,
}

impl Node for Auditor {
    type Message = Foreign;
    type Timer = ();

    fn on_message(&mut self, from: NodeId, _: Foreign, _: &mut Context<'_, Self>) {
        self.senders.insert(from);
    }
}

const PERIOD: Duration = Duration::from_millis(50);

fn peers(count: impl elara::system::NodeCount, period: Duration) -> Nodes<Peer, (), ()> {
    Nodes::new("peer", count, move |config| Peer::new(config, period))
        .show(|peer| Box::new(peer.received))
        .message_kind(|message| &message.kind)
}

fn depositors() -> Cluster<Peer> {
    let peers = peers(3, PERIOD).action(|random, _| Deposit(random.below(10)), Peer::deposit);
    Cluster::new("bank", peers)
}

fn run(cluster: &Cluster<Peer>, seed: u64) -> RunReport {
    let options = RunOptions { seed: Some(seed), ..RunOptions::default() };
    run_on(cluster, &cluster.scenario(), &options).expect("it is valid")
}

#[test]
fn an_invalid_cluster_is_refused_before_any_run() {
    let auditors = |name| Nodes::new(name, 1, |_| Auditor::default());
    let messages = [
        failure_of(|| drop(Cluster::new("a", peers(2, PERIOD).may_lose(3)))),
        failure_of(|| drop(Cluster::new("a", peers(2..=5, PERIOD).may_stop(3)))),
        failure_of(|| drop(Cluster::new("a", peers(5, PERIOD).may_lose(2).may_stop(1)))),
        failure_of(|| drop(Cluster::new("a", peers(0, PERIOD)))),
        failure_of(|| drop(Cluster::new("a", peers(2, PERIOD).twins(2)))),
        failure_of(|| drop(depositors().nodes(auditors("peer")))),
        failure_of(|| drop(depositors().nodes(auditors("auditor").spared().may_lose(1)))),
        failure_of(|| drop(depositors().limit("batch", 0))),
        failure_of(|| drop(depositors().parameter("lease", Duration::ZERO))),
        failure_of(|| {
            drop(
                depositors()
                    .survives([Fault::LastingCut])
                    .assumes_no([Fault::Partition])
                    .scenario(),
            );
        }),
        failure_of(|| {
            drop(
                Cluster::new("a", peers(3, PERIOD).may_stop(0)).survives([Fault::Crash]).scenario(),
            );
        }),
        failure_of(|| {
            drop(
                depositors().clients(&workload::G_SET).promises(&["causal-consistency"]).scenario(),
            );
        }),
        failure_of(|| {
            drop(
                depositors()
                    .clients(&workload::REGISTER)
                    .promises(&["bounded-staleness"])
                    .scenario(),
            );
        }),
        failure_of(|| drop(depositors().clients(&workload::REGISTER).clients(&["bump"]))),
        failure_of(|| drop(depositors().limit("batch", 4).switch("batch"))),
        failure_of(|| drop(depositors().safeguard("fsync", "No fsync.").without("fsnc"))),
        failure_of(|| drop(depositors().set("recovery-heals=majority").scenario())),
        failure_of(|| drop(depositors().ordered_links().set("network.ordered=false").scenario())),
        failure_of(|| {
            drop(depositors().nodes(auditors("auditor")).set("cluster.nodes=4").scenario());
        }),
        failure_of(|| {
            drop(Cluster::new("a", peers(5, PERIOD).may_lose(2)).set("cluster.nodes=1").scenario());
        }),
    ];

    expect_test::expect_file!["snapshots/senseless_clusters.txt"]
        .assert_eq(&(messages.join("\n") + "\n"));
}

#[test]
fn the_default_scenario_suits_timers_of_microseconds_and_of_minutes() {
    for period in [Duration::from_micros(200), PERIOD, Duration::from_secs(60)] {
        Cluster::new("detector", peers(3, period))
            .sometimes("suspicion", |nodes| nodes.iter().any(|node| node.suspects() > 0))
            .eventually("trust", |nodes| nodes.iter().all(|node| node.suspects() == 0))
            .expect_ok(1..=24);
    }
}

#[test]
fn a_failure_shrinks_to_the_action_that_it_needs_and_its_record_replays() {
    let cluster =
        depositors().always("small", |nodes| nodes.iter().all(|node| node.received < 9.0));
    let message = failure_of(|| cluster.expect_ok(1..=20));

    let actions = message.lines().filter(|line| line.contains("Deposit(9)"));
    assert_eq!(actions.count(), 1, "{message}");
    assert!(replay_on(&cluster, saved_file(&message)).fails());
}

#[test]
fn steps_name_actions_and_the_kinds_of_foreign_messages() {
    let cluster =
        depositors().always("small", |nodes| nodes.iter().all(|node| node.received < 9.0));
    let verdict = |amount: u64| {
        let json = format!(
            r#"{{ "elara": 1, "name": "by-hand", "duration": "1s", "steps": [
                {{ "action": "Deposit({amount})", "on": "n1" }},
                {{ "deliver": "deposit", "from": "n1", "to": "n2" }}
            ] }}"#
        );
        let scenario = elara::scenario::parse(&cluster, &json).unwrap();
        run_on(&cluster, &scenario, &RunOptions::default()).unwrap().verdict
    };

    assert_eq!(verdict(8), RunVerdict::Ok);
    assert_eq!(verdict(9), RunVerdict::Violation);
}

#[test]
fn a_sweep_reports_what_it_has_tested() {
    let cluster = depositors().switch("audit").always("true", |_| true);
    let options = SweepOptions { seeds: Seeds { from: 1, to: 20 }, ..SweepOptions::default() };
    let report = sweep(&cluster, &cluster.scenario(), &options).unwrap();

    let lines = report.exposure.summary(&report.not_tested);
    let lines: Vec<_> = lines.iter().map(|(label, text)| format!("{label}: {text}\n")).collect();
    expect_test::expect_file!["snapshots/tested.txt"].assert_eq(&lines.concat());
}

#[test]
fn the_first_failure_is_the_same_for_any_number_of_threads() {
    let cluster = depositors().always("rare", |nodes| {
        nodes.iter().all(|node| node.suspects() < 2 || node.received < 9.0)
    });
    let first_failure = |threads: usize| {
        let options = SweepOptions {
            seeds: Seeds { from: 1, to: 500 },
            failures_max: 1.try_into().ok(),
            pool: Pool::new(threads.try_into().unwrap()),
            ..SweepOptions::default()
        };
        let run = sweep(&cluster, &cluster.scenario(), &options).unwrap().first_failure.unwrap();
        (run.seed, run.digest)
    };

    let (seed, digest) = first_failure(1);
    for threads in [2, 7] {
        assert_eq!(first_failure(threads), (seed, digest.clone()));
    }

    let message = failure_of(|| cluster.expect_ok_for(Duration::from_secs(60)));
    assert!(message.contains(&format!("ELARA_SEED={seed} ")), "{message}");
}

#[test]
fn seeds_vary_the_sizes_and_the_settings() {
    let seen = Arc::new(Mutex::new(BTreeSet::new()));
    let shared = Arc::clone(&seen);
    let nodes = Nodes::new("peer", 2..=3, move |config| {
        shared.lock().unwrap().extend([
            format!("{} nodes", config.cluster_size()),
            format!("pre-vote {}", config.is_on("pre-vote")),
            format!("reads {}", config.choice("reads")),
            format!("full batch {}", config.limit("batch") == 64),
            format!("fsync {}", config.is_on("fsync")),
        ]);
        Peer::new(config, PERIOD)
    });

    Cluster::new("settings", nodes.message_kind(|message| &message.kind))
        .switch("pre-vote")
        .choice("reads", &["lease", "index"])
        .limit("batch", 64)
        .safeguard("fsync", "Nothing is synced.")
        .always("true", |_| true)
        .expect_ok(1..=30);
    assert_eq!(seen.lock().unwrap().len(), 9, "{seen:?}");
    assert!(!seen.lock().unwrap().contains("fsync false"));
}

#[test]
fn twins_share_an_id_and_invariants_see_neither() {
    let cluster = Cluster::new("twins", peers(4, PERIOD).twins(1))
        .nodes(Nodes::new("auditor", 1, |_| Auditor::default()))
        .always("honest", |nodes| nodes.iter().all(|node| node.config.id() != NodeId(0)))
        .eventually("four-senders", |nodes| {
            nodes.of::<Auditor>().iter().all(|auditor| auditor.senders.len() == 4)
        });
    cluster.expect_ok(1..=20);

    let names = cluster.scenario().cluster.names;
    assert_eq!(names, ["peer1", "peer2", "peer3", "peer4", "auditor1", "peer1-twin"]);
}

#[test]
fn the_machine_of_a_twin_has_no_id_to_send_to() {
    #[derive(Debug)]
    struct OffByOne;
    impl Node for OffByOne {
        type Message = ();
        type Timer = ();

        fn on_start(&mut self, ctx: &mut Context<'_, Self>) {
            ctx.send(NodeId(4), ());
        }
    }

    let cluster = Cluster::new("twins", Nodes::new("node", 4, |_| OffByOne).twins(1));
    let message = failure_of(|| cluster.always("true", |_| true).expect_ok(1..=1));
    assert!(message.contains("`NodeId(4)`, but the ids of this run go from 0 to 3"), "{message}");
}

/// Registers on one node.
#[derive(Debug, Default)]
struct Store {
    values: BTreeMap<Value, Value>,
}

impl Node for Store {
    type Message = ();
    type Timer = ();

    fn on_request(&mut self, request: Request, ctx: &mut Context<'_, Self>) {
        let Request { token, operation, .. } = request;
        if operation.is_read() {
            let value = self.values.get(&operation.key).cloned().unwrap_or(Value::Nil);
            ctx.reply(token, Reply::ok(value));
        } else {
            self.values.insert(operation.key, operation.value);
            ctx.reply(token, Reply::ok(Value::Nil));
        }
    }
}

#[test]
fn a_history_alone_shows_that_a_store_loses_writes_in_a_crash() {
    let store = || Cluster::of(1, |_| Store::default()).clients(&workload::REGISTER);
    store().expect_ok(1..=10);

    let message = failure_of(|| store().survives([Fault::Crash]).expect_ok(1..=50));
    assert!(message.contains("(linearizability)"), "{message}");
}

#[test]
fn a_promise_replaces_the_level_of_the_workload() {
    // A client that stays with its node reads its own writes.
    let islands = || {
        Cluster::of(3, |_| Store::default())
            .clients(&workload::REGISTER)
            .set("workload.routing=fixed")
            .set(r#"fixed=["workload.routing"]"#)
    };
    islands().promises(&["causal-consistency"]).expect_ok(1..=16);

    let message = failure_of(|| islands().expect_ok(1..=16));
    assert!(message.contains("(linearizability)"), "{message}");

    let roaming = Cluster::of(3, |_| Store::default()).clients(&workload::REGISTER);
    let message = failure_of(|| roaming.promises(&["causal-consistency"]).expect_ok(1..=16));
    assert!(message.contains("(causal-consistency)"), "{message}");
}

#[test]
fn each_promise_is_checked_or_refused() {
    let store = || Cluster::of(1, |_| Store::default());
    let stale = store().clients(&workload::REGISTER).promises(&["fresh-reads"]);
    let run = run_on(&stale, &stale.scenario(), &RunOptions::default()).unwrap();
    assert!(run.nothing_to_check.contains_key("fresh-reads"), "{run}");

    let bounded = store().clients(&workload::REGISTER).promises(&["bounded-staleness"]);
    bounded.set("workload.consistency=bounded-staleness=500ms").expect_ok(1..=3);

    let both = &["linearizability", "causal-consistency"];
    let message =
        failure_of(|| drop(store().clients(&workload::CAS_REGISTER).promises(both).scenario()));
    assert!(message.contains("cannot judge `cas`"), "{message}");
}

#[test]
fn reads_beside_an_update_of_the_users_own_are_not_judged() {
    // The store takes `bump` for a write.
    let cluster = || Cluster::of(1, |_| Store::default()).clients(&["read", "write", "bump"]);
    cluster().expect_ok(1..=10);
    let sentences = elara_run::not_tested(&cluster().scenario());
    assert!(
        sentences.iter().any(|omission| omission.to_string().starts_with("linearizability: ")),
        "{sentences:?}"
    );

    let message = failure_of(|| cluster().promises(&["linearizability"]).expect_ok(1..=10));
    assert!(message.contains("(linearizability)"), "{message}");
}

#[test]
fn clients_keep_a_server_even_if_all_of_its_kind_may_be_lost() {
    let gateways = Nodes::new("gateway", 1, |_| Store::default()).may_lose(1).serves_clients();
    let cluster = Cluster::of(3, |_| Store::default()).nodes(gateways);
    cluster.clients(&workload::REGISTER).expect_ok(1..=24);
}

#[test]
fn a_failure_that_needs_a_switch_is_found_with_listed_faults_and_its_record_states_it() {
    let nodes = Nodes::new("node", 3, |config| Echo { count: config.is_on("cache").into() });
    let cluster = Cluster::new("cached", nodes)
        .switch("cache")
        .always("works", |nodes| nodes.iter().all(|node| node.count == 1));

    let json = r#"{ "elara": 1, "name": "pauses", "duration": "5s",
        "nemesis": [{ "pause": "any", "every": "1s", "for": "200ms" }] }"#;
    let scenario = elara::scenario::parse(&cluster, json).unwrap();
    let message = failure_of(|| elara::testing::expect_ok_on(&cluster, &scenario, 1..=16));

    let record = std::fs::read_to_string(saved_file(&message)).unwrap();
    assert!(record.contains(r#""cache": "off""#), "{record}");
    assert!(replay_on(&cluster, saved_file(&message)).fails());
}

#[test]
fn each_workload_has_a_name_in_rust() {
    use workload::*;

    let named = [
        &BANK,
        &BROADCAST,
        &CAS_REGISTER,
        &COMMANDS,
        &COUNTER,
        &ECHO,
        &FENCED_LOCK,
        &G_COUNTER,
        &G_SET,
        &JOB_QUEUE,
        &KAFKA,
        &KEY_VALUE,
        &LIST_APPEND,
        &LOCK,
        &MULTI_REGISTER,
        &MUTEX,
        &PN_COUNTER,
        &QUEUE,
        &REGISTER,
        &RW_REGISTER,
        &SET,
        &KV,
        &UNIQUE_IDS,
        &WATCH,
    ];
    let names = |workloads: &[&Workload]| -> BTreeSet<_> {
        workloads.iter().map(|kind| kind.name).collect()
    };
    assert_eq!(names(&named), names(elara_workloads::WORKLOADS));
}

#[test]
fn a_failure_shows_the_states_of_each_type_of_node_separately() {
    let nodes = Nodes::new("peer", 2, |config| Peer::new(config, PERIOD));
    let cluster = Cluster::new("types", nodes.message_kind(|message| &message.kind))
        .nodes(Nodes::new("auditor", 1, |_| Auditor::default()))
        .assumes_no([Fault::Partition])
        .always("silent", |nodes| nodes.of::<Auditor>().iter().all(|node| node.senders.is_empty()));

    let message = failure_of(|| cluster.expect_ok(1..=1));
    assert!(message.contains("\n  auditor1: Auditor { senders: {peer"), "{message}");
}

proptest! {
    #![proptest_config(ProptestConfig {
        cases: effort::sample_size(60, 3_000),
        failure_persistence: None,
        ..ProptestConfig::default()
    })]

    /// The faults may take any number of nodes for a while. In the end, each kind has lost at most
    /// as many as it tolerates.
    #[test]
    fn no_run_loses_more_nodes_of_a_kind_than_it_tolerates(
        (peer_count, peers_lost) in (1..=5_usize).prop_flat_map(|count| (Just(count), 0..count)),
        (auditor_count, auditors_lost) in
            (1..=3_usize).prop_flat_map(|count| (Just(count), 0..=count)),
        crashes: bool,
        seed in 1..10_000_u64,
    ) {
        let auditors = Nodes::new("auditor", auditor_count, |_| Auditor::default());
        let cluster = Cluster::new("kinds", peers(peer_count, PERIOD).may_lose(peers_lost))
            .nodes(auditors.may_lose(auditors_lost))
            .survives(crashes.then_some(Fault::Crash))
            .eventually("enough", move |nodes| {
                // Auditors send nothing, so they are always suspected.
                let hears_enough = |node: &Peer| node.suspects() <= peers_lost + auditor_count;
                nodes.iter().count() >= peer_count - peers_lost
                    && nodes.of::<Auditor>().iter().count() >= auditor_count - auditors_lost
                    && nodes.iter().all(hears_enough)
            });

        let run = run(&cluster, seed);
        prop_assert!(!run.fails(), "{run}");
    }
}

#[test]
fn the_size_of_a_message_decides_how_long_a_narrow_link_needs() {
    let is_delivered = |size: fn(&Foreign) -> usize| {
        let peers = Nodes::new("peer", 2, |config| Peer::new(config, Duration::from_millis(50)))
            .message_kind(|message| &message.kind)
            .message_size(size);
        let cluster = Cluster::new("sized", peers).always("deaf", |nodes| {
            nodes.iter().all(|node| node.heard.iter().all(|tick| *tick == 0))
        });

        let json = r#"{ "elara": 1, "name": "narrow", "duration": "1s",
            "network": { "bandwidth": "1MiB" } }"#;
        let scenario = elara::scenario::parse(&cluster, json).unwrap();
        run_on(&cluster, &scenario, &RunOptions::default()).unwrap().fails()
    };

    assert!(is_delivered(|_| 100));
    assert!(!is_delivered(|_| 100 << 20));
}

/// Counts to two: once for the action, and once for its message to itself.
#[derive(Debug, Default)]
struct Echo {
    count: u32,
}

#[derive(Clone, Debug, Hash)]
struct Again;

impl Node for Echo {
    type Message = Again;
    type Timer = ();

    fn on_message(&mut self, _: NodeId, _: Again, _: &mut Context<'_, Self>) {
        self.count += 1;
    }
}

#[test]
fn a_step_names_the_messages_that_its_node_sends_to_itself() {
    let nodes = Nodes::new("node", 2, |_| Echo::default()).action(
        |_, _| "start",
        |node, _, ctx| {
            node.count += 1;
            ctx.send(ctx.id(), Again);
        },
    );
    let cluster = Cluster::new("echo", nodes)
        .always("below-two", |nodes| nodes.iter().all(|node| node.count < 2));

    let json = r#"{ "elara": 1, "name": "echo", "duration": "1s",
        "steps": [{ "action": "\"start\"", "on": "n1" }] }"#;
    let scenario = elara::scenario::parse(&cluster, json).unwrap();
    let message = failure_of(|| elara::testing::expect_ok_on(&cluster, &scenario, 1..=1));
    assert!(message.contains("count: 0 -> 2; n1 receives Again from n1"), "{message}");
}

#[test]
fn two_actions_with_one_text_are_refused() {
    let nodes = Nodes::new("node", 2, |_| Echo::default())
        .action(|_, _| (), |node, (), _| node.count += 1)
        .action(|_, _| (), |node, (), _| node.count = 0);
    let cluster = Cluster::new("twice", nodes).always("true", |_| true);

    let message = failure_of(|| cluster.expect_ok(1..=3));
    assert!(message.contains("give each action a type of its own"), "{message}");
}

#[test]
fn a_cluster_gets_no_fault_that_it_has_not_declared() {
    let cluster = depositors()
        .assumes_no([Fault::Link, Fault::Partition])
        .fault_point("crash")
        .always("true", |_| true);

    for seed in 1..=20 {
        let run = run(&cluster, seed);
        assert_eq!(run.messages.lost, 0, "seed {seed}");
        assert!(!run.faults.contains_key("crash"), "seed {seed}");
    }

    let cluster = depositors().assumes_no([Fault::Link, Fault::Partition, Fault::Pause]);
    let error = run_on(&cluster, &cluster.scenario(), &RunOptions::default()).unwrap_err();
    assert!(error.message.contains("survives no fault"), "{error}");
}

#[test]
fn the_only_disk_of_a_kind_is_never_wiped() {
    let cluster = depositors()
        .nodes(Nodes::new("auditor", 1, |_| Auditor::default()))
        .survives([Fault::DiskLoss])
        .always("true", |_| true)
        .set(r#"nemesis={"swarm":["wipe"]}"#);

    let mut wiped = BTreeSet::new();
    for seed in 1..=30 {
        let faults = run(&cluster, seed).overview.faults;
        let wipes = faults.iter().filter(|span| span.fault.kind().name() == "wipe");
        wiped.extend(wipes.flat_map(|span| span.nodes.clone()));
    }
    assert_eq!(wiped, [0, 1, 2].map(NodeId).into());
}

/// Cleans up once a minute, and gives each action a deadline of 100 ms.
#[derive(Debug)]
struct Patient;

impl Node for Patient {
    type Message = ();
    type Timer = u8;

    fn on_start(&mut self, ctx: &mut Context<'_, Self>) {
        ctx.set_timer(0, Duration::from_secs(60));
    }
}

#[test]
fn a_long_idle_timer_does_not_hide_the_deadline_of_a_request() {
    let nodes = Nodes::new("node", 3, |_| Patient)
        .action(|_, _| (), |_, (), ctx| ctx.set_timer(1, Duration::from_millis(100)));
    let delay = Cluster::new("patient", nodes).scenario().network.link.delay.upper_bound();
    assert!(delay < Duration::from_millis(25), "{delay:?}");
}

#[test]
fn each_call_of_without_turns_off_one_more_safeguard() {
    let cluster = depositors().safeguard("fsync", "No fsync.").safeguard("lease", "No lease.");
    let scenario = cluster.without("fsync").without("lease").without("fsync").scenario();
    assert_eq!(scenario.without, ["fsync", "lease"]);
}
