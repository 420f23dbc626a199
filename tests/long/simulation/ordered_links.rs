//! Ordered links behave as connections: whatever the network and the machines do, messages come in
//! the order in which they were sent, and if some are missing, the next one comes after the notice
//! of a new connection.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use elara::prelude::{Cluster, Fault, Journal};
use elara_base::claim::Claim;
use elara_base::node::context::Context;
use elara_base::node::{LinkState, Message, Node};
use elara_base::primitives::distribution::Distribution;
use elara_base::primitives::ids::NodeId;
use elara_base::primitives::random::Probability;
use elara_base::primitives::time::Instant;
use elara_base::system::Description;
use elara_base::trace::{Event, Fact, Interest};
use elara_checkers::{Checker, Property, Verdict, Violation, When};
use elara_run::options::RunOptions;
use elara_run::report::{RunReport, RunVerdict};
use elara_run::run_on;
use elara_scenario::Scenario;
use elara_scenario::systems::SystemChoice;
use elara_simulation::options::RecordingLevel;
use elara_simulation::world::cluster::Topology;
use elara_simulation::world::fault::{
    ConcreteFault, Partition, PartitionMode, PartitionShape, Target,
};
use elara_simulation::world::nemesis::Nemesis;
use elara_simulation::world::options::{LinkOptions, NetworkOptions};
use support::builder::SimulationBuilder;
use support::clusters::Described;

fn streams() -> Description {
    Description { promises: Some(Vec::new()), ..Description::new("own") }
}

#[derive(Clone, Debug, Hash)]
struct Numbered(u64);
impl Message for Numbered {}

/// Sends numbers to its peers, and expects theirs on a connection that was announced to it, without
/// a gap.
#[derive(Default)]
struct Streamer {
    is_strict: bool,
    sent: u64,
    connected: BTreeSet<NodeId>,
    last: BTreeMap<NodeId, u64>,
}

impl Node for Streamer {
    type Message = Numbered;
    type Timer = ();

    fn on_start(&mut self, ctx: &mut Context<'_, Self>) {
        ctx.set_timer((), Duration::from_millis(3));
    }

    fn on_timer(&mut self, (): (), ctx: &mut Context<'_, Self>) {
        self.sent += 1;
        ctx.broadcast(&Numbered(self.sent));
        ctx.set_timer((), Duration::from_millis(3));
    }

    fn on_message(
        &mut self,
        from: NodeId,
        Numbered(number): Numbered,
        ctx: &mut Context<'_, Self>,
    ) {
        if self.is_strict {
            assert!(self.connected.contains(&from), "{number} of {from} came out of nowhere");
        }
        if let Some(last) = self.last.insert(from, number) {
            ctx.claim(("arrived", last, number));
            assert!(number == last + 1, "{number} of {from} came after {last}");
        }
    }

    fn on_link(&mut self, peer: NodeId, state: LinkState, ctx: &mut Context<'_, Self>) {
        self.last.remove(&peer);
        self.connected.insert(peer);
        ctx.cover(match state {
            LinkState::Up => "link.up",
            LinkState::Down => "link.down",
        });
    }
}

/// Counts arrivals, so that a run with too few is vacuous. The nodes themselves panic if a message
/// is out of order.
#[derive(Default)]
struct Arrivals(u64);

impl Checker for Arrivals {
    fn property(&self) -> Property {
        Property::new("arrivals", When::Always)
    }

    fn interest(&self) -> Interest {
        Interest::CUSTOM_CLAIMS
    }

    fn observe(&mut self, event: &Event) -> Result<(), Violation> {
        self.0 += u64::from(matches!(event.fact, Fact::Claimed(Claim::Custom { .. })));
        Ok(())
    }

    fn finish(&mut self, _: Instant) -> Verdict {
        if self.0 > 1_000 { Verdict::Ok } else { Verdict::Vacuous("hardly a message".into()) }
    }
}

/// Whether the links of a run behave as connections.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Links {
    Ordered,
    Unordered,
}

fn run(seed: u64, links: Links) -> RunReport {
    let ordered = links == Links::Ordered;
    let system = Described::new(streams(), move |_, _| Streamer {
        is_strict: ordered,
        ..Streamer::default()
    })
    .checker(|| Box::<Arrivals>::default());

    let rare = Probability::per_million(10_000);
    let link = LinkOptions {
        delay: Distribution::Uniform(Duration::from_micros(500), Duration::from_millis(20)),
        loss: rare,
        duplication: rare,
        corruption: rare,
        ..LinkOptions::default()
    };
    let scenario = Scenario {
        network: NetworkOptions { link, ordered, ..NetworkOptions::default() },
        nemesis: Nemesis::Swarm(Vec::new()),
        duration: Duration::from_secs(20),
        ..Scenario::new("streams", SystemChoice::of(streams()), Topology::of_size(4))
    };

    let options = RunOptions { seed: Some(seed), ..RunOptions::default() };
    run_on(&system, &scenario, &options).expect("the scenario can be run")
}

#[test]
fn nothing_is_out_of_order_within_a_connection() {
    let mut coverage_points = BTreeMap::new();
    let runs = effort::sample_size(8, 25);
    let mut timed_runs = 0;
    for seed in 1.. {
        let report = run(seed, Links::Ordered);
        assert_eq!(report.verdict, RunVerdict::Ok, "seed {seed}: {report}");
        for (point, count) in report.coverage {
            *coverage_points.entry(point).or_insert(0) += count;
        }

        // Only a timed run keeps a peer unreachable for long.
        timed_runs += u64::from(report.exposure.steps == 0);
        if seed >= runs && 2 * timed_runs >= runs {
            break;
        }
    }
    assert!(
        coverage_points["link.up"] > 20 * runs && coverage_points["link.down"] > 2 * runs,
        "{coverage_points:?}"
    );
}

#[test]
fn without_connections_messages_overtake_one_another() {
    let found = run(1, Links::Unordered).violations.pop().expect("the node panics");
    assert!(found.message.contains("came after"), "{}", found.message);
}

/// A connection needs both directions.
#[test]
fn a_one_way_cut_stops_both_directions() {
    let one_way = Partition {
        shape: PartitionShape::OneWay(Target::Node(NodeId(0)), Target::Node(NodeId(1))),
        mode: PartitionMode::Cut,
        flapping: None,
        keeps_in_flight: false,
    };
    let second = Duration::from_secs(1);
    let outcome = SimulationBuilder::new(|_| Streamer::default())
        .nodes(2)
        .network(NetworkOptions { ordered: true, ..NetworkOptions::default() })
        .fault_for(second, second, ConcreteFault::Partition(one_way))
        .duration(3 * second)
        .recording(RecordingLevel::Trace)
        .simulate();

    let arrivals = |from: u64, to: u64, node: u32| {
        let within = |event: &&Event| (from..to).contains(&(event.at.as_nanos() / 1_000_000));
        let events = outcome.trace.iter().filter(within);
        let is_arrival = |event: &&Event| matches!(event.fact, Fact::Delivered { .. });
        events.filter(is_arrival).filter(|event| event.node == Some(NodeId(node))).count()
    };

    for node in 0..2 {
        assert!(arrivals(0, 1_000, node) > 100 && arrivals(2_000, 3_000, node) > 100);
        assert_eq!(arrivals(1_001, 2_000, node), 0, "at {node}");
    }
}

/// Links flap: they are cut for 200 ms, and open for as long. So 500 ms after the first cut they
/// are cut again, but the peer was heard a moment ago.
#[test]
fn a_peer_that_is_cut_off_again_and_again_is_not_reported_as_down() {
    let downs = |flapping: u64| {
        let fault = ConcreteFault::Partition(Partition {
            shape: PartitionShape::Isolate(Target::Node(NodeId(0))),
            mode: PartitionMode::Cut,
            flapping: Some(Duration::from_millis(flapping)),
            keeps_in_flight: false,
        });
        let second = Duration::from_secs(1);
        let outcome = SimulationBuilder::new(|_| Streamer::default())
            .nodes(2)
            .network(NetworkOptions { ordered: true, ..NetworkOptions::default() })
            .fault_for(second, 4 * second, fault)
            .duration(6 * second)
            .recording(RecordingLevel::Trace)
            .simulate();
        outcome.trace.iter().filter(|event| matches!(event.fact, Fact::LinkDown { .. })).count()
    };

    assert_eq!(downs(200), 0);
    assert!(downs(600) > 2, "longer cuts are noticed");
}

/// Sends numbers to its peer, and closes the connection after each fifth one that arrives.
#[derive(Debug, Default)]
struct Closer {
    /// It may be busy with its disk while it closes the connection.
    journal: Option<Journal>,
    /// How often it repeats each call of `disconnect`.
    repeats: u8,
    sent: u64,
    is_open: bool,
    last: Option<u64>,
    received: u64,
    connections: u64,
    has_heard_while_closed: bool,
    /// The peer's number of the connection that it has closed last.
    closed: Option<u64>,
    has_heard_old_connection: bool,
}

impl Node for Closer {
    /// A number, and the sender's count of connections.
    type Message = (u64, u64);
    /// Timers need not be `Copy`.
    type Timer = String;

    fn on_start(&mut self, ctx: &mut Context<'_, Self>) {
        self.journal = Some(Journal::open(&mut ctx.disk(), "log").unwrap().0);
        ctx.set_timer("send".to_owned(), Duration::from_millis(100));
    }

    fn on_timer(&mut self, timer: String, ctx: &mut Context<'_, Self>) {
        for _ in 0..3 {
            self.sent += 1;
            ctx.broadcast(&(self.sent, self.connections));
        }
        ctx.set_timer(timer, Duration::from_millis(100));
    }

    fn on_message(
        &mut self,
        from: NodeId,
        (number, connection): (u64, u64),
        ctx: &mut Context<'_, Self>,
    ) {
        self.has_heard_while_closed |= !self.is_open;
        self.has_heard_old_connection |= self.closed == Some(connection);
        assert!(self.last.replace(number).is_none_or(|last| last + 1 == number), "a gap");

        self.received += 1;
        if self.received.is_multiple_of(5) {
            let journal = self.journal.as_mut().unwrap();
            journal.append(&mut ctx.disk(), b"closed").unwrap();
            journal.sync(&mut ctx.disk()).unwrap();
            for _ in 0..=self.repeats {
                ctx.disconnect(from);
            }
            self.closed = Some(connection);
            self.is_open = false;
        }
    }

    fn on_link(&mut self, _: NodeId, state: LinkState, _: &mut Context<'_, Self>) {
        self.is_open = state == LinkState::Up;
        self.connections += u64::from(self.is_open);
        self.last = None;
    }
}

#[test]
fn a_node_hears_nothing_on_a_connection_that_it_has_closed_and_gets_a_new_one() {
    Cluster::of(2, |_| Closer::default())
        .ordered_links()
        .survives([Fault::Crash])
        .always("silent", |nodes| nodes.iter().all(|node| !node.has_heard_while_closed))
        .eventually("reconnects", |nodes| nodes.iter().all(|node| node.connections >= 4))
        .expect_ok(1..=effort::sample_size(100, 1_000));
}

/// With a slow disk, both nodes close the connection before they hear of the other's close.
fn slow_closers(repeats: u8) -> Cluster<Closer> {
    Cluster::of(2, move |_| Closer { repeats, ..Closer::default() })
        .ordered_links()
        .set(r#"disk.sync={"uniform": ["1ms", "60ms"]}"#)
        .set(r#"network.delay={"uniform": ["1ms", "20ms"]}"#)
}

#[test]
fn messages_flow_in_both_directions_after_any_closes() {
    let cluster = slow_closers(0).grows("received", |node| node.received);
    cluster.expect_ok(1..=effort::sample_size(50, 1_000));
}

#[test]
fn a_second_close_opens_no_second_connection() {
    slow_closers(1)
        .eventually("same-count", |nodes| {
            nodes.pairs().all(|(one, other)| one.connections.abs_diff(other.connections) <= 1)
        })
        .set("nemesis=[]")
        .expect_ok(1..=effort::sample_size(10, 200));
}

#[test]
fn what_the_peer_sends_until_it_learns_of_the_close_is_lost() {
    Cluster::of(2, |_| Closer::default())
        .ordered_links()
        .always("new", |nodes| nodes.iter().all(|node| !node.has_heard_old_connection))
        .set("nemesis=[]")
        .set(r#"network.delay={"uniform": ["10ms", "400ms"]}"#)
        .expect_ok(1..=effort::sample_size(50, 500));
}

#[test]
fn datagrams_have_no_connection_to_close() {
    let cluster = Cluster::of(2, |_| Closer::default()).always("true", |_| true);
    let cluster = cluster.assumes_no([Fault::Link, Fault::Pause, Fault::Partition]);
    let message =
        support::failure_of(|| cluster.set("nemesis=[]").set("network.delay=1ms").expect_ok(1..=1));
    assert!(
        message.contains("calls `disconnect`, but") && message.contains("`.ordered_links()`"),
        "{message}"
    );
}
