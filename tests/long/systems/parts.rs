//! A node made of parts: two replicated key-value stores side by side, half of the keys each, and a
//! part that gossips who is there. It is a system of its own, written as a library user would.

use std::collections::BTreeSet;
use std::time::Duration;

use elara_base::claim::Claim;
use elara_base::history::{Value, functions};
use elara_base::node::context::{Context, PartContext};
use elara_base::node::disk::{DiskError, DiskTicket};
use elara_base::node::effects::Outbox;
use elara_base::node::{Message, Node, Request};
use elara_base::primitives::digest::Digest;
use elara_base::primitives::ids::{GroupId, NodeId};
use elara_base::system::{Description, SessionSupport, SystemConfig};
use elara_run::report::RunVerdict;
use elara_run::{options::RunOptions, run_on};
use elara_scenario::ScenarioFile;
use elara_systems::components::key_value::Update;
use elara_systems::components::raft::messages::RaftMessage;
use elara_systems::components::replicated::sessions::SessionCommand;
use elara_systems::raft_kv::{RaftKv, description};
use support::clusters::Described;

type StoreMessage = RaftMessage<SessionCommand<Update>>;
type StoreTimer = <RaftKv as Node>::Timer;

#[derive(Clone, Debug, Hash)]
enum Told {
    Store(u32, StoreMessage),
    Gossip(BTreeSet<NodeId>),
}

impl Message for Told {}

#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
enum Timer {
    Store(u32, StoreTimer),
    Gossip,
}

/// One store and its outbox.
struct Store(RaftKv, Outbox<StoreMessage, StoreTimer>);

/// Every 100 ms, sends the set of nodes that it knows to a random peer.
#[derive(Default)]
struct Gossip(BTreeSet<NodeId>);

impl Gossip {
    fn learn(&mut self, nodes: impl IntoIterator<Item = NodeId>, ctx: &mut Context<'_, Hub>) {
        let before = self.0.len();
        self.0.extend(nodes);
        if self.0.len() > before {
            ctx.claim(Claim::Holds { object: 0, digest: Digest::of(&self.0) });
        }
    }

    fn tick(&self, ctx: &mut Context<'_, Hub>) {
        let peers: Vec<NodeId> = ctx.peers().collect();
        if let Some(&peer) = ctx.random().pick(&peers) {
            ctx.send(peer, Told::Gossip(self.0.clone()));
        }
        ctx.set_timer(Timer::Gossip, Duration::from_millis(100));
    }
}

struct Hub {
    stores: [Store; 2],
    gossip: Gossip,
}

impl Hub {
    fn new() -> Self {
        let store = |index: u32| {
            let mut settings = description::settings(&SystemConfig::default_of(
                &description::description().into(),
            ));
            settings.engine.options.directory = format!("store-{index}");
            Store(RaftKv::new(settings), Outbox::default())
        };
        Self { stores: [store(0), store(1)], gossip: Gossip::default() }
    }

    /// Lets one store handle something.
    fn store(
        &mut self,
        index: u32,
        ctx: &mut Context<'_, Self>,
        handle: impl FnOnce(&mut RaftKv, &mut PartContext<'_, StoreMessage, StoreTimer>),
    ) {
        let Store(store, outbox) = &mut self.stores[index as usize];
        let wrap = (|message| Told::Store(index, message), |timer| Timer::Store(index, timer));
        ctx.part(GroupId(index), outbox, wrap, |ctx| handle(store, ctx));
    }
}

impl Node for Hub {
    type Message = Told;
    type Timer = Timer;

    fn on_start(&mut self, ctx: &mut Context<'_, Self>) {
        self.store(0, ctx, Node::on_start);
        self.store(1, ctx, Node::on_start);
        self.gossip.learn([ctx.id()], ctx);
        self.gossip.tick(ctx);
    }

    fn on_message(&mut self, from: NodeId, message: Told, ctx: &mut Context<'_, Self>) {
        match message {
            Told::Store(index, message) => {
                self.store(index, ctx, |store, ctx| store.on_message(from, message, ctx));
            }
            Told::Gossip(nodes) => self.gossip.learn(nodes, ctx),
        }
    }

    fn on_timer(&mut self, timer: Timer, ctx: &mut Context<'_, Self>) {
        match timer {
            Timer::Store(index, timer) => {
                self.store(index, ctx, |store, ctx| store.on_timer(timer, ctx));
            }
            Timer::Gossip => self.gossip.tick(ctx),
        }
    }

    /// A session is opened in both stores; everything else goes to the store that has the key.
    fn on_request(&mut self, request: Request, ctx: &mut Context<'_, Self>) {
        if request.operation.function == functions::OPEN_SESSION {
            let request = request.clone();
            self.store(1, ctx, |store, ctx| store.on_request(request, ctx));
        }

        let has_odd_key = matches!(request.operation.key, Value::Int(key) if key % 2 == 1);
        self.store(u32::from(has_odd_key), ctx, |store, ctx| store.on_request(request, ctx));
    }

    fn on_disk(
        &mut self,
        ticket: DiskTicket,
        result: Result<(), DiskError>,
        ctx: &mut Context<'_, Self>,
    ) {
        self.store(ticket.group.0, ctx, |store, ctx| store.on_disk(ticket, result, ctx));
    }
}

fn hub() -> Description {
    Description {
        sessions: SessionSupport::Required,
        promises: Some(vec![
            "linearizability",
            "durability",
            "state-machine-safety",
            "convergence",
            "progress",
        ]),
        ..Description::new("hub")
    }
}

#[test]
fn a_node_of_two_stores_and_a_gossiping_part_survives_power_failures() {
    let system = Described::new(hub(), |_, _| Hub::new());
    let file = r#"{ "elara": 1, "name": "hub", "system": { "kind": "hub" },
        "cluster": { "nodes": 5 },
        "workload": {
            "clients": [{ "count": 4 }], "operations": { "write": 2, "read": 2, "increment": 1 },
            "keys": 6
        },
        "nemesis": [{ "power-failure": "majority", "every": { "exponential": "4s" },
            "restart": "1s" }],
        "duration": "15s", "checks": "default" }"#;
    let scenario = ScenarioFile::parse(&[hub().into()], "hub.json", file.as_bytes(), &[])
        .expect("a scenario")
        .scenario;

    for seed in 1..=effort::sample_size(2, 8) {
        let options = RunOptions { seed: Some(seed), ..RunOptions::default() };
        let report = run_on(&system, &scenario, &options).expect("it can be run");
        assert_eq!(report.verdict, RunVerdict::Ok, "{report}");
    }
}
