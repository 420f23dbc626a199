//! Clusters with two versions, with bytes as messages, and with few actions.

use std::collections::BTreeSet;

use elara::prelude::*;
use elara::run::{RunOptions, RunReport, run_on};

fn runs<N: Node>(cluster: &Cluster<N>, seeds: u64) -> impl Iterator<Item = RunReport> {
    let scenario = cluster.scenario();
    (1..=seeds).map(move |seed| {
        run_on(cluster, &Scenario { seed, ..scenario.clone() }, &RunOptions::default()).unwrap()
    })
}

#[derive(Debug)]
struct Publish;

/// Its packets and its file begin with its version: 1 or 2.
#[derive(Debug)]
struct Peer {
    version: u8,
}

impl Node for Peer {
    type Message = Vec<u8>;
    type Timer = ();

    fn on_start(&mut self, ctx: &mut Context<'_, Self>) {
        assert_eq!(ctx.version() == "initial", self.version == 1);
        let (mut journal, records) = Journal::open(&mut ctx.disk(), "version").unwrap();
        match records.last().map(|record| record[0]) {
            Some(written) if written < self.version => ctx.cover("upgraded"),
            Some(written) if written > self.version => ctx.cover("rolled-back"),
            _ => {}
        }
        journal.append(&mut ctx.disk(), &[self.version]).unwrap();
    }

    fn on_message(&mut self, _: NodeId, packet: Vec<u8>, _: &mut Context<'_, Self>) {
        assert!(packet[0] <= self.version, "an old node cannot parse this packet");
    }
}

fn peers(factory: fn(&NodeConfig) -> Peer, publishes: bool) -> Cluster<Peer> {
    let nodes = Nodes::new("peer", 2..=3, factory)
        .show_message(|packet| format!("announce of version {}", packet[0]));
    let nodes = nodes.action(
        move |_, _| publishes.then_some(Publish),
        |peer, publish, ctx| {
            if publish.is_some() {
                ctx.broadcast(&vec![peer.version]);
            }
        },
    );
    Cluster::new("peers", nodes).always("true", |_| true)
}

fn of_either_version(config: &NodeConfig) -> Peer {
    Peer { version: if config.is_old_version() { 1 } else { 2 } }
}

#[test]
fn in_a_quarter_of_the_seeds_a_new_node_sends_to_an_old_one() {
    for faults in [vec![], vec![Fault::Crash, Fault::Shutdown]] {
        for upgrades in [Upgrades::OneWay, Upgrades::Reversible] {
            let cluster =
                peers(of_either_version, true).versions(upgrades).survives(faults.clone());
            let mixed = runs(&cluster, 200).filter(RunReport::fails).count();
            assert!((50..200).contains(&mixed), "{mixed} with {upgrades:?} and {faults:?}");
        }
    }
}

#[test]
fn only_reversible_upgrades_are_rolled_back() {
    let changes = |upgrades| {
        let cluster = peers(of_either_version, false).versions(upgrades);
        let cluster = cluster.survives([Fault::Crash, Fault::Shutdown]);
        runs(&cluster, 200).flat_map(|run| run.coverage.into_keys()).collect::<BTreeSet<_>>()
    };
    assert!(changes(Upgrades::OneWay).iter().eq(["upgraded"]));
    assert!(changes(Upgrades::Reversible).iter().eq(["rolled-back", "upgraded"]));
}

#[test]
fn a_counterexample_names_the_versions_and_the_packet() {
    let cluster = peers(of_either_version, true).versions(Upgrades::OneWay);
    let message = support::failure_of(|| cluster.expect_ok(1..=20));
    assert!(message.contains("receives announce of version 2 from"), "{message}");
    assert!(message.contains("`versions`"), "{message}");
}

#[test]
fn a_factory_cannot_ask_for_a_version_that_the_cluster_lacks() {
    let message = support::failure_of(|| peers(of_either_version, true).expect_ok(1..=1));
    assert!(message.contains("add `.versions(..)`"), "{message}");
}

#[test]
fn a_test_says_that_it_cannot_corrupt_a_message() {
    let cluster = || peers(|_| Peer { version: 1 }, true);
    let message = support::failure_of(|| cluster().set("network.corruption=0.2").expect_ok(1..=1));
    assert!(message.contains("cannot corrupt the message of a Rust node"), "{message}");

    let stored = cluster().scenario().set("network.corruption=0.2").unwrap();
    let omissions = elara_run::not_tested(&stored);
    assert!(omissions.iter().any(|it| it.to_string().contains("cannot corrupt")), "{omissions:?}");
}

#[test]
fn a_test_begins_with_small_runs_and_has_a_third_of_them() {
    let cluster = peers(|_| Peer { version: 1 }, true).survives([Fault::Crash]);
    let counts = runs(&cluster, 600).map(|run| run.exposure.actions.values().sum());
    let counts: Vec<u64> = counts.collect();
    let small = counts.iter().filter(|count| **count <= 20).count();

    assert!(counts[..8].iter().all(|count| *count <= 20), "{counts:?}");
    assert!((200..300).contains(&small), "{small}");
    assert!(counts.iter().any(|count| *count > 500));
}
