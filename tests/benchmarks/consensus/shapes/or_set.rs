//! An observed-remove set without tombstones. Each node gossips its state to its peers in turn.
//!
//! A *dot* names one addition. A dot that a state has seen but does not contain was removed. The
//! invariant compares each state with a plain set with tombstones, which takes the same steps.
//!
//! Source: Bieniusa et al. 2012, *An Optimized Conflict-free Replicated Set*.

use std::collections::{BTreeMap, BTreeSet};

use elara::prelude::*;

use crate::subject::{Bug, Subject};

const GOSSIP_INTERVAL: Duration = Duration::from_millis(100);
const ELEMENTS: u64 = 2;
const EQUALS_MODEL: &str = "equals-model";

const BUGS: &[Bug] = &[
    Bug {
        name: "full-merge",
        about: "A state with a newer version vector replaces the local one, though a removal does \
            not advance the vector. Source: basho/riak_dt, disjoint_merge_test.",
        violates: &[EQUALS_MODEL],
    },
    Bug {
        name: "drop-common-dots",
        about: "An element that both states contain keeps its removed dots. Source: basho/riak_dt, \
            present_but_removed_test.",
        violates: &[EQUALS_MODEL],
    },
];

pub fn subject() -> Subject {
    let replicas = Nodes::new("replica", 3..=5, Replica::new)
        .may_lose(2)
        .action(|random, _| Add(random.below(ELEMENTS)), Replica::add)
        .action(|random, _| Remove(random.below(ELEMENTS)), Replica::remove);

    let cluster = Cluster::new("or-set", replicas)
        .always(EQUALS_MODEL, |nodes| nodes.iter().all(|node| node.state.equals_model()))
        .eventually("converges", |nodes| nodes.pairs().all(|(a, b)| a.state.dots == b.state.dots));
    Subject::new(cluster, BUGS)
}

#[derive(Debug)]
struct Add(u64);

#[derive(Debug)]
struct Remove(u64);

#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
struct Dot {
    element: u64,
    node: NodeId,
    counter: u64,
}

#[derive(Clone, Debug, Default, Hash)]
struct State {
    /// The number of each node's additions that this state has seen.
    versions: BTreeMap<NodeId, u64>,
    dots: BTreeSet<Dot>,
    model: Model,
}

/// The set with tombstones.
#[derive(Clone, Debug, Default, Hash)]
struct Model {
    added: BTreeSet<Dot>,
    removed: BTreeSet<Dot>,
}

impl State {
    fn has_seen(&self, node: NodeId, counter: u64) -> bool {
        self.versions.get(&node).is_some_and(|seen| *seen >= counter)
    }

    fn is_newer_than(&self, other: &Self) -> bool {
        self.versions != other.versions
            && other.versions.iter().all(|(node, counter)| self.has_seen(*node, *counter))
    }

    fn contains(&self, element: u64) -> bool {
        self.dots.iter().any(|dot| dot.element == element)
    }

    fn equals_model(&self) -> bool {
        (0..ELEMENTS).all(|element| {
            let mut live = self.model.added.difference(&self.model.removed);
            self.contains(element) == live.any(|dot| dot.element == element)
        })
    }
}

#[derive(Debug)]
struct Replica {
    takes_newer_state: bool,
    keeps_common_dots: bool,
    state: State,
    rounds: usize,
}

impl Node for Replica {
    type Message = State;
    type Timer = ();

    fn on_start(&mut self, ctx: &mut Context<'_, Self>) {
        ctx.set_timer((), GOSSIP_INTERVAL);
    }

    fn on_timer(&mut self, (): (), ctx: &mut Context<'_, Self>) {
        let peers: Vec<NodeId> = ctx.peers().collect();
        ctx.send(peers[(ctx.id().index() + self.rounds) % peers.len()], self.state.clone());
        self.rounds += 1;
        ctx.set_timer((), GOSSIP_INTERVAL);
    }

    fn on_message(&mut self, _: NodeId, theirs: State, _: &mut Context<'_, Self>) {
        if self.takes_newer_state && theirs.is_newer_than(&self.state) {
            self.state.dots = theirs.dots;
        } else {
            let ours = self.state.dots.iter().filter(|dot| self.survives(dot, &theirs));
            let new = theirs.dots.iter().filter(|dot| self.survives(dot, &self.state));
            self.state.dots = ours.chain(new).copied().collect();
        }

        for (node, counter) in theirs.versions {
            let seen = self.state.versions.entry(node).or_default();
            *seen = counter.max(*seen);
        }
        self.state.model.added.extend(theirs.model.added);
        self.state.model.removed.extend(theirs.model.removed);
    }
}

impl Replica {
    fn new(config: &NodeConfig) -> Self {
        Self {
            takes_newer_state: !config.is_on("full-merge"),
            keeps_common_dots: !config.is_on("drop-common-dots"),
            state: State::default(),
            rounds: 0,
        }
    }

    /// Whether a dot of one state remains in a merge with the other.
    fn survives(&self, dot: &Dot, other: &State) -> bool {
        if self.keeps_common_dots && other.contains(dot.element) {
            return true;
        }
        other.dots.contains(dot) || !other.has_seen(dot.node, dot.counter)
    }

    fn add(&mut self, Add(element): Add, ctx: &mut Context<'_, Self>) {
        // The new dot replaces those that this node has observed.
        self.remove(Remove(element), ctx);

        let counter = self.state.versions.entry(ctx.id()).or_default();
        *counter += 1;
        let dot = Dot { element, node: ctx.id(), counter: *counter };
        self.state.dots.insert(dot);
        self.state.model.added.insert(dot);
    }

    fn remove(&mut self, Remove(element): Remove, _: &mut Context<'_, Self>) {
        let State { dots, model, .. } = &mut self.state;
        dots.retain(|dot| dot.element != element);
        model.removed.extend(model.added.iter().filter(|dot| dot.element == element));
    }
}
