//! A replicated map in which the last write wins. It answers every request at once, so it is never
//! stuck. But it sends each write to its peers only once, and the ways in which it repairs a loss
//! can be incomplete.

use std::collections::BTreeMap;
use std::slice;

use elara::prelude::*;
use elara_base::claim::Claim;
use elara_base::primitives::digest::Digest;
use elara_scenario::ScenarioFile;

/// The name of the invariant that all replicas are equal.
pub const EQUAL: &str = "replicas-equal";

const PERIOD: Duration = Duration::from_millis(200);

/// How replicas make up for lost updates.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Repair {
    /// Each node sends all entries to all peers, again and again.
    AntiEntropy,
    /// The same, but only between the first node and each other one.
    ThroughFirstNode,
    /// A read compares its key on all nodes.
    OnRead,
    /// Nothing but a later write of the same key.
    Never,
    /// Anti-entropy that leaves out key 0.
    SkipsKey,
    /// Anti-entropy that never reaches the last node.
    SkipsNode,
    /// Anti-entropy that sends only the newest entry.
    OnlyNewest,
}

/// How a test learns that the replicas differ.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Observer {
    /// The invariant [`EQUAL`].
    Invariant,
    /// The checker `convergence`.
    Claims,
}

impl Observer {
    pub const fn checker(self) -> &'static str {
        match self {
            Self::Invariant => EQUAL,
            Self::Claims => "convergence",
        }
    }
}

/// A write. The order of the fields decides which one wins.
#[derive(Clone, Copy, Debug, Hash, PartialEq, Eq, PartialOrd, Ord)]
struct Version {
    time: i64,
    value: i64,
}

type Entries = BTreeMap<i64, Version>;

#[derive(Clone, Debug, Hash)]
pub struct Update {
    entries: Entries,
    /// A key whose entry the receiver must send to all.
    wanted: Option<i64>,
}

#[derive(Debug)]
pub struct Replica {
    repair: Repair,
    observer: Observer,
    entries: Entries,
}

impl Replica {
    fn merge(&mut self, entries: Entries, ctx: &mut Context<'_, Self>) {
        for (key, version) in entries {
            let own = self.entries.entry(key).or_insert(version);
            *own = version.max(*own);
        }
        if self.observer == Observer::Claims {
            ctx.claim(Claim::Holds { object: 0, digest: Digest::of(&self.entries) });
        }
    }

    fn entry(&self, key: i64) -> Entries {
        self.entries.get(&key).map(|&version| (key, version)).into_iter().collect()
    }
}

impl Node for Replica {
    type Message = Update;
    type Timer = ();

    fn on_start(&mut self, ctx: &mut Context<'_, Self>) {
        self.merge(Entries::new(), ctx);
        ctx.set_timer((), PERIOD);
    }

    fn on_timer(&mut self, (): (), ctx: &mut Context<'_, Self>) {
        let mut entries = self.entries.clone();
        let mut peers: Vec<_> = ctx.peers().collect();
        match self.repair {
            Repair::AntiEntropy => {}
            Repair::ThroughFirstNode => peers.retain(|peer| peer.0 == 0 || ctx.id().0 == 0),
            Repair::OnRead | Repair::Never => return,
            Repair::SkipsKey => _ = entries.remove(&0),
            Repair::SkipsNode => peers.retain(|peer| peer.index() + 1 < ctx.cluster_size()),
            Repair::OnlyNewest => {
                entries.retain(|_, version| Some(&*version) == self.entries.values().max());
            }
        }

        for peer in peers {
            ctx.send(peer, Update { entries: entries.clone(), wanted: None });
        }
        ctx.set_timer((), PERIOD);
    }

    fn on_message(&mut self, _: NodeId, update: Update, ctx: &mut Context<'_, Self>) {
        self.merge(update.entries, ctx);
        if let Some(key) = update.wanted {
            ctx.broadcast(&Update { entries: self.entry(key), wanted: None });
        }
    }

    fn on_request(&mut self, request: Request, ctx: &mut Context<'_, Self>) {
        let key = request.operation.key.as_int().unwrap();
        if let Some(value) = request.operation.value.as_int() {
            let version = Version { time: ctx.wall_clock().latest.as_nanos(), value };
            self.merge([(key, version)].into(), ctx);
            ctx.broadcast(&Update { entries: self.entry(key), wanted: None });
        } else if self.repair == Repair::OnRead {
            ctx.broadcast(&Update { entries: self.entry(key), wanted: Some(key) });
        }

        let value = self.entries.get(&key).map_or(Value::Nil, |version| version.value.into());
        ctx.reply(request.token, Reply::ok(value));
    }
}

pub fn system(repair: Repair, observer: Observer) -> Cluster<Replica> {
    let replica = move |_: &NodeConfig| Replica { repair, observer, entries: Entries::new() };
    let system =
        Cluster::new("replicas", Nodes::new("node", 1, replica).may_lose(AtMost::Minority))
            .survives([Fault::Crash])
            .promises(&["progress"]);
    match observer {
        Observer::Invariant => {
            system.eventually(EQUAL, |nodes| nodes.pairs().all(|(a, b)| a.entries == b.entries))
        }
        Observer::Claims => system,
    }
}

/// Three nodes and three clients without faults, with these values of `--set`.
pub fn scenario(system: &dyn System, set: &[String]) -> Scenario {
    let text = br#"{ "elara": 1, "name": "replicas", "system": { "kind": "replicas" },
        "cluster": { "nodes": 3 }, "network": { "delay": "1ms" },
        "workload": { "clients": [{ "count": 3 }], "keys": 2, "routing": "roaming",
            "operations": { "read": 1, "write": 1 }, "think": "50ms" },
        "duration": "2s", "recovery": "10s" }"#;
    ScenarioFile::parse(slice::from_ref(system.description()), "replicas", text, set)
        .unwrap()
        .scenario
}
