//! The questions of an invariant beyond the nodes' memory: their clocks, and whether they rest.

#![expect(clippy::disallowed_types, reason = "the nodes read their simulated clocks")]

use std::collections::{BTreeMap, BTreeSet};
use std::time::Instant;

use elara::prelude::*;

#[derive(Clone, Debug, Hash)]
enum LeaseMessage {
    Ask(Instant),
    Grant(Instant),
}

/// n1 grants a lease for 400 ms, and its holder believes in it for `belief`.
#[derive(Debug, Default)]
struct Lease {
    belief: Duration,
    held_until: Option<Instant>,
    granted_until: Option<Instant>,
}

impl Lease {
    fn is_held(&self) -> bool {
        self.held_until.is_some_and(|end| Instant::now() < end)
    }
}

impl Node for Lease {
    type Message = LeaseMessage;
    type Timer = ();

    fn on_start(&mut self, ctx: &mut Context<'_, Self>) {
        if ctx.id() != NodeId(0) {
            ctx.set_timer((), Duration::from_millis(100));
        }
    }

    fn on_timer(&mut self, (): (), ctx: &mut Context<'_, Self>) {
        ctx.send(NodeId(0), LeaseMessage::Ask(Instant::now()));
        self.on_start(ctx);
    }

    fn on_message(&mut self, from: NodeId, message: LeaseMessage, ctx: &mut Context<'_, Self>) {
        match message {
            LeaseMessage::Ask(at) if self.granted_until.is_none_or(|end| Instant::now() >= end) => {
                self.granted_until = Some(Instant::now() + Duration::from_millis(400));
                ctx.send(from, LeaseMessage::Grant(at));
            }
            LeaseMessage::Ask(_) => {}
            LeaseMessage::Grant(asked) => self.held_until = Some(asked + self.belief),
        }
    }
}

fn leases(belief_ms: u64) -> Cluster<Lease> {
    let belief = Duration::from_millis(belief_ms);
    Cluster::of(3, move |_| Lease { belief, ..Lease::default() })
        .set(r#"clock.drift-ppm={"uniform": [-50000, 50000]}"#)
}

fn has_one_holder(nodes: &NodeStates<'_, Lease>) -> bool {
    nodes.with_ids().filter(|&(id, node)| nodes.with_clock_of(id, || node.is_held())).count() <= 1
}

#[test]
fn an_invariant_that_reads_a_clock_must_say_whose() {
    let cluster =
        leases(200).always("one", |nodes| nodes.iter().filter(|node| node.is_held()).count() <= 1);
    let message = support::failure_of(|| cluster.expect_ok(1..=10));
    assert!(message.contains("the invariant `one` reads a clock"), "{message}");
    assert!(message.contains("with_clock_of") && !message.contains("Violation"), "{message}");
}

#[test]
fn with_each_nodes_clock_only_a_lease_that_is_too_long_fails() {
    leases(200).always("one", has_one_holder).expect_ok(effort::seeds(200, 2_000));

    let cluster = leases(400).always("one", has_one_holder);
    let message = support::failure_of(|| cluster.expect_ok(1..=200));
    assert!(message.contains("`one` is false"), "{message}");
}

#[derive(Debug)]
struct Add;

/// Replicates a set. It syncs each change in the background, and then defers its sending.
#[derive(Debug, Default)]
struct Replica {
    /// The bug: a new connection gets nothing until the next change.
    is_lazy: bool,
    set: BTreeSet<u64>,
    journal: Option<Journal>,
    /// The size of the set that each peer has got on its connection.
    sent: BTreeMap<NodeId, usize>,
}

impl Replica {
    fn merge(&mut self, elements: BTreeSet<u64>, ctx: &mut Context<'_, Self>) {
        let journal = self.journal.as_mut().unwrap();
        for element in elements.into_iter().filter(|element| self.set.insert(*element)) {
            journal.append(&mut ctx.disk(), &element.to_le_bytes()).unwrap();
        }
        journal.start_sync(&mut ctx.disk());
    }
}

impl Node for Replica {
    type Message = BTreeSet<u64>;
    type Timer = ();

    fn on_start(&mut self, ctx: &mut Context<'_, Self>) {
        let (journal, records) = Journal::open(&mut ctx.disk(), "set").unwrap();
        self.set =
            records.iter().map(|it| u64::from_le_bytes(it[..].try_into().unwrap())).collect();
        self.journal = Some(journal);
    }

    fn on_link(&mut self, peer: NodeId, _: LinkState, ctx: &mut Context<'_, Self>) {
        self.sent.insert(peer, if self.is_lazy { self.set.len() } else { 0 });
        ctx.defer(());
    }

    fn on_message(&mut self, _: NodeId, elements: BTreeSet<u64>, ctx: &mut Context<'_, Self>) {
        self.merge(elements, ctx);
    }

    fn on_disk(&mut self, id: DiskTicket, end: Result<(), DiskError>, ctx: &mut Context<'_, Self>) {
        self.journal.as_mut().unwrap().on_disk(id, end).unwrap();
        ctx.defer(());
    }

    fn on_timer(&mut self, (): (), ctx: &mut Context<'_, Self>) {
        for (&peer, sent) in &mut self.sent {
            if std::mem::replace(sent, self.set.len()) < self.set.len() {
                ctx.send(peer, self.set.clone());
            }
        }
    }
}

fn replicas(is_lazy: bool) -> Cluster<Replica> {
    let add = |replica: &mut Replica, Add, ctx: &mut Context<'_, Replica>| {
        replica.merge([ctx.random().word()].into(), ctx);
    };
    let replicas = Nodes::new("replica", 2..=3, move |_| Replica { is_lazy, ..Replica::default() });
    Cluster::new("set", replicas.action(|_, _| Add, add))
        .ordered_links()
        .survives([Fault::Crash, Fault::PowerFailure, Fault::SlowDisk])
        .always("agree-at-rest", |nodes| {
            !nodes.is_at_rest() || nodes.pairs().all(|(one, other)| one.set == other.set)
        })
}

#[test]
fn correct_replicas_agree_whenever_they_rest() {
    let has_data = |replica: &Replica| replica.set.len() > 10;
    replicas(false)
        .sometimes("rests", move |nodes| nodes.is_at_rest() && nodes.iter().all(has_data))
        .expect_ok(effort::seeds(300, 5_000));
}

#[test]
fn a_stall_that_the_next_action_repairs_is_found_at_rest() {
    let message = support::failure_of(|| replicas(true).expect_ok(1..=20));
    assert!(message.contains("`agree-at-rest` is false"), "{message}");
}
