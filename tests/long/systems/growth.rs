//! Progress under load: starvation is found, a divergence is not hidden, and correct nodes pass.

use std::collections::{BTreeMap, BTreeSet};

use elara::prelude::*;
use elara::run::{RunOptions, RunReport, RunVerdict, run_on};
use support::failure_of;

const TICK: Duration = Duration::from_millis(100);

/// The most writes that one retransmission sends to a peer.
const WINDOW: usize = 32;

/// Each node sends a stream of numbered writes to its peers, and retransmits those that are not
/// acknowledged.
#[derive(Debug, Default)]
struct Writer {
    /// A bug: each write postpones the retransmission.
    postpones: bool,
    /// A bug: only a further write retransmits.
    needs_writes: bool,
    has_given_up: bool,
    written: u64,
    unacknowledged: BTreeSet<(NodeId, u64)>,
    received: BTreeMap<NodeId, BTreeSet<u64>>,
    /// The number of each peer's writes that have arrived without a gap.
    delivered: BTreeMap<NodeId, u64>,
    /// Until then, it ignores all messages.
    deaf_until: LocalTime,
}

#[derive(Clone, Debug, Hash)]
enum Packet {
    Data(u64),
    Ack(u64),
}

#[derive(Debug)]
struct Write;

#[derive(Debug)]
struct Suspend;

impl Writer {
    fn new(config: &NodeConfig) -> Self {
        let postpones = !config.is_on("fixed-timer");
        Self { postpones, needs_writes: !config.is_on("idle-retransmission"), ..Self::default() }
    }

    fn write(&mut self, _: Write, ctx: &mut Context<'_, Self>) {
        if self.needs_writes {
            self.retransmit(ctx);
        }
        if self.postpones {
            ctx.set_timer((), 10 * TICK);
        }

        self.written += 1;
        self.unacknowledged.extend(ctx.peers().map(|peer| (peer, self.written)));
        ctx.broadcast(&Packet::Data(self.written));
    }

    fn suspend(&mut self, _: Suspend, ctx: &mut Context<'_, Self>) {
        self.deaf_until = ctx.now() + 100 * TICK;
    }

    fn retransmit(&self, ctx: &mut Context<'_, Self>) {
        for peer in ctx.peers() {
            let waiting = self.unacknowledged.range((peer, 0)..(peer, u64::MAX)).take(WINDOW);
            ctx.send_all(waiting.map(|&(_, number)| (peer, Packet::Data(number))));
        }
    }

    fn delivered(&self) -> u64 {
        self.delivered.values().sum()
    }
}

impl Node for Writer {
    type Message = Packet;
    type Timer = ();

    fn on_start(&mut self, ctx: &mut Context<'_, Self>) {
        ctx.set_timer((), 10 * TICK);
    }

    fn on_timer(&mut self, (): (), ctx: &mut Context<'_, Self>) {
        if !self.needs_writes {
            self.retransmit(ctx);
        }
        ctx.set_timer((), 10 * TICK);
    }

    fn on_message(&mut self, from: NodeId, packet: Packet, ctx: &mut Context<'_, Self>) {
        if ctx.now() < self.deaf_until {
            return;
        }

        match packet {
            Packet::Ack(number) => _ = self.unacknowledged.remove(&(from, number)),
            Packet::Data(number) => {
                ctx.send(from, Packet::Ack(number));
                let received = self.received.entry(from).or_default();
                let delivered = self.delivered.entry(from).or_default();
                received.insert(number);
                while received.remove(&(*delivered + 1)) {
                    *delivered += 1;
                }
            }
        }
    }
}

fn writers(count: usize) -> Nodes<Writer> {
    Nodes::new("writer", count, Writer::new).action(|_, _| Write, Writer::write)
}

fn without_measure(writers: Nodes<Writer>) -> Cluster<Writer> {
    Cluster::new("streams", writers)
        .safeguard("fixed-timer", "Each write postpones the retransmission.")
        .safeguard("idle-retransmission", "Only a further write retransmits.")
}

fn at_rest(writers: Nodes<Writer>) -> Cluster<Writer> {
    without_measure(writers)
        .eventually("acknowledged", |nodes| nodes.iter().all(|node| node.unacknowledged.is_empty()))
}

fn streams(writers: Nodes<Writer>) -> Cluster<Writer> {
    at_rest(writers).grows("delivered", Writer::delivered)
}

fn runs_of(cluster: &Cluster<Writer>, seeds: u64) -> impl Iterator<Item = RunReport> {
    let scenario = cluster.scenario();
    (1..=seeds).map(move |seed| {
        let options = RunOptions { seed: Some(seed), ..RunOptions::default() };
        run_on(cluster, &scenario, &options).unwrap()
    })
}

#[test]
fn correct_streams_pass_also_if_a_node_is_lost() {
    streams(writers(2)).expect_ok(1..=effort::sample_size(100, 2_000));

    let lossy = without_measure(writers(3).may_lose(1)).survives([Fault::LastingCut]);
    let lossy = lossy.grows("delivered", Writer::delivered).grows("written", |node| node.written);
    lossy.expect_ok(1..=effort::sample_size(40, 1_000));
}

#[test]
fn starvation_passes_at_rest_and_is_found_under_load() {
    at_rest(writers(2)).without("fixed-timer").expect_ok(1..=100);

    let message = failure_of(|| streams(writers(2)).without("fixed-timer").expect_ok(1..=256));
    assert!(message.contains("`delivered` has not grown beyond "), "{message}");
    assert!(message.contains("under load after the faults"), "{message}");
    assert!(message.contains("takes the action Write (and "), "{message}");
    assert!(!message.contains("`acknowledged`"), "{message}");
}

#[test]
fn a_generous_limit_does_not_slow_the_load_down() {
    let cluster = streams(writers(2)).without("fixed-timer").set("recovery=30000s");
    assert!(runs_of(&cluster, 256).any(|run| run.fails()));
}

#[test]
fn load_does_not_hide_a_loss_that_only_further_writes_repair() {
    let failures = |cluster: Cluster<Writer>| {
        let cluster = cluster.without("idle-retransmission");
        let is_stuck =
            |run: &RunReport| run.violations.iter().any(|it| it.checker == "acknowledged");
        runs_of(&cluster, 100).filter(is_stuck).count()
    };

    let without_load = failures(at_rest(writers(2)));
    let with_load = failures(streams(writers(2)));
    assert!(without_load >= 10 && 3 * with_load >= without_load, "{with_load} of {without_load}");
}

#[test]
fn a_disruption_ends_with_the_faults_and_an_action_that_should_is_named() {
    streams(writers(2).disruption(|_, _| Suspend, Writer::suspend)).expect_ok(1..=50);

    let cluster = streams(writers(2).action(|_, _| Suspend, Writer::suspend)).set("recovery=100s");
    let message = failure_of(|| cluster.expect_ok(1..=50));
    assert!(
        message.contains("this run has no fault") && message.contains("`.disruption("),
        "{message}"
    );
}

#[test]
fn a_node_without_a_measure_need_not_grow_but_some_node_must_have_one() {
    let only_first = |node: &Writer| node.delivered.get(&NodeId(0)).copied();
    at_rest(writers(2)).grows("delivered", only_first).expect_ok(1..=20);

    let message = failure_of(|| at_rest(writers(2)).grows("none", |_| None).expect_ok(1..=20));
    assert!(message.contains("no node had this measure under load"), "{message}");
}

#[test]
fn a_few_runs_without_any_measure_are_tolerated() {
    // A protocol may give up in some runs, as after a failed handshake.
    let nodes = Nodes::new("writer", 2, |config| Writer {
        has_given_up: config.choice("handshake") == "fails",
        ..Writer::new(config)
    });
    let cluster = at_rest(nodes.action(|_, _| Write, Writer::write))
        .choice("handshake", &["1", "2", "3", "4", "5", "6", "7", "fails"])
        .grows("delivered", |node| (!node.has_given_up).then(|| node.delivered()));

    assert!(runs_of(&cluster, 30).any(|run| run.verdict == RunVerdict::Unknown));
    cluster.expect_ok(1..=30);
}

#[test]
fn a_measure_that_lacks_a_load_says_so() {
    let idle = streams(Nodes::new("writer", 2, Writer::new));
    let message = failure_of(|| idle.expect_ok(1..=1));
    assert!(message.contains("the load is empty") && message.contains("`.action("), "{message}");
}

#[test]
fn a_measure_that_panics_is_named_with_its_node() {
    let cluster = at_rest(writers(2)).grows("first", |node| node.delivered[&NodeId(1)]);
    let run = runs_of(&cluster.set("nemesis=[]"), 1).next().unwrap();
    assert_eq!(run.violations[0].checker, "first");
    assert_eq!(run.violations[0].message, "`first` panics for n2: no entry found for key");
}

#[test]
fn the_actions_of_the_load_count_as_tested() {
    let cluster = streams(writers(2)).set(r#"faults=[{"at": "1s", "pause": "n1", "for": "1s"}]"#);
    let cluster = cluster.set("nemesis=[]");
    assert!(runs_of(&cluster, 1).all(|run| run.exposure.actions["write"] > 0));

    let not_tested = elara_run::not_tested(&cluster.scenario())
        .iter()
        .map(ToString::to_string)
        .collect::<String>();
    assert!(not_tested.contains("actions before the load"), "{not_tested}");
}
