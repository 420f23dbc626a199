//! Connects a [`Peer`] to the simulated network, disk and clients.
//!
//! The fsync of the journal runs in the background, and applying is deferred. So elara may delay
//! either for as long as it likes, as the threads of a database can be delayed.

use std::collections::BTreeMap;
use std::fmt;

use elara::node::Stream;
use elara::prelude::*;
use raft::StateRole;

use crate::peer::{Peer, Settings};
use crate::storage::{StateMachine, Store};
use crate::wire::Wire;
use crate::{NO_SNAPSHOT_REQUESTS, SYNCED_JOURNAL, SYNCED_SOLE_VOTER, UNIQUE_READS};

/// The interval of raft's ticks.
const TICK: Duration = Duration::from_millis(20);

type Ctx<'a> = Context<'a, Replica>;

/// The timer of a replica, and its deferred work.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub enum Timer {
    /// A tick of raft.
    Tick,
    /// The next committed entry is applied.
    Apply,
}

/// An order of an operator.
#[derive(Clone, Copy, Debug)]
pub enum Admin {
    /// A leader hands over to the node with this id.
    TransferLeader(u64),
    /// The node compacts its log.
    Compact,
    /// A follower asks its leader for a snapshot.
    RequestSnapshot,
}

impl Admin {
    /// A random order.
    pub fn draw(random: &mut Stream, config: &NodeConfig) -> Self {
        if !config.is_on(NO_SNAPSHOT_REQUESTS) && random.one_in(2) {
            Self::RequestSnapshot
        } else if random.one_in(3) {
            Self::Compact
        } else {
            Self::TransferLeader(1 + random.below(config.cluster_size() as u64))
        }
    }
}

impl StateMachine for ReplicatedMap {
    fn snapshot(&self) -> Vec<u8> {
        self.snapshot()
    }

    fn restore(&mut self, snapshot: &[u8]) {
        self.restore(snapshot);
    }
}

/// A node of the cluster.
pub struct Replica {
    settings: Settings,
    syncs: bool,
    /// `None` until it has recovered from its disk.
    running: Option<Running>,
}

struct Running {
    peer: Peer<ReplicatedMap>,
    journal: Journal,
    /// The last `Ready` that the running fsync covers.
    syncing: Option<u64>,
    /// The reads and the changes of members that raft has accepted, by their ids.
    requests: BTreeMap<u64, Request>,
}

impl Replica {
    /// A replica that has not started yet.
    #[must_use]
    pub fn new(config: &NodeConfig) -> Self {
        let settings = Settings {
            id: raft_id(config.id()),
            pre_vote: config.is_on("pre-vote"),
            check_quorum: config.is_on("check-quorum"),
            log_entries: config.limit("log-entries"),
            inflight_appends: config.limit("inflight-appends"),
            append_entries: config.limit("append-entries"),
            has_unique_reads: config.is_on(UNIQUE_READS),
            has_synced_sole_voter: config.is_on(SYNCED_SOLE_VOTER),
        };
        Self { settings, syncs: config.is_on(SYNCED_JOURNAL), running: None }
    }

    /// Its peer, if it has recovered.
    #[must_use]
    pub fn peer(&self) -> Option<&Peer<ReplicatedMap>> {
        Some(&self.running.as_ref()?.peer)
    }

    /// Its term and its role.
    #[must_use]
    pub fn role(&self) -> (u64, Role) {
        let Some(peer) = self.peer() else { return (0, Role::Follower) };
        let role = match peer.node.raft.state {
            // The only voter wins before its term is durable, and a power failure may undo that.
            StateRole::Leader if peer.durable_term == peer.node.raft.term => Role::Leader,
            StateRole::Leader | StateRole::Candidate => Role::Candidate,
            StateRole::Follower | StateRole::PreCandidate => Role::Follower,
        };
        (peer.node.raft.term, role)
    }

    /// Carries out an order, if it fits the node's role.
    pub fn administer(&mut self, order: Admin, ctx: &mut Ctx<'_>) {
        let peer = &mut self.running().peer;
        match order {
            Admin::TransferLeader(to) if peer.leads() => peer.node.transfer_leader(to),
            Admin::TransferLeader(_) => {}
            Admin::Compact => peer.compact(),
            Admin::RequestSnapshot => _ = peer.node.request_snapshot(),
        }
        self.proceed(ctx);
    }

    fn running(&mut self) -> &mut Running {
        self.running.as_mut().expect("a node that cannot recover stops")
    }

    /// Does all that follows from an input.
    fn proceed(&mut self, ctx: &mut Ctx<'_>) {
        let syncs = self.syncs;
        let running = self.running();
        running.peer.poll();
        while running.syncing.is_none() && !running.peer.output.writes.is_empty() {
            if running.write(syncs, ctx).is_err() {
                return ctx.stop("its disk has failed");
            }
            running.peer.poll();
        }

        for message in running.peer.output.messages.drain(..) {
            ctx.send(node_id(message.to), Wire(Box::new(message)));
        }
        running.answer(ctx);
        if running.peer.has_unapplied() {
            ctx.defer(Timer::Apply);
        }
    }
}

impl Running {
    /// Writes all waiting records, and begins one fsync for them if raft needs it.
    fn write(&mut self, syncs: bool, ctx: &mut Ctx<'_>) -> Result<(), DiskError> {
        let mut last_ready = 0;
        let mut must_sync = false;
        for write in self.peer.output.writes.drain(..) {
            if !write.record.is_empty() {
                self.journal.append(&mut ctx.disk(), &write.record)?;
            }
            last_ready = write.ready;
            must_sync |= write.must_sync;
        }

        if must_sync && syncs {
            self.journal.start_sync(&mut ctx.disk());
            self.syncing = Some(last_ready);
        } else {
            self.peer.on_persisted(last_ready);
        }
        Ok(())
    }

    /// Answers the reads and the changes that are done. The map answers writes itself.
    fn answer(&mut self, ctx: &mut Ctx<'_>) {
        let Peer { node, output, .. } = &mut self.peer;
        for id in output.reads.drain(..) {
            if let Some(request) = self.requests.remove(&id) {
                node.store().machine.read(&request, ctx.machine());
            }
        }
        for id in output.changes.drain(..) {
            if let Some(request) = self.requests.remove(&id) {
                ctx.reply(request.token, Reply::ok(Value::Nil));
            }
        }
    }

    /// Passes a request to raft. Returns false if it has no effect.
    fn submit(&mut self, request: Request) -> bool {
        // Each attempt of each client has its own id, such as 2000017.
        let id = u64::from(request.token.client) * 1_000_000 + request.token.attempt;
        let operation = &request.operation;

        let is_accepted = if operation.is_read() {
            self.peer.read(id)
        } else if operation.function == functions::RECONFIGURE {
            let nodes = operation.value.elements().iter().filter_map(Value::as_int);
            let voters: Vec<u64> = nodes.map(|node| raft_id(NodeId(node as u32))).collect();
            self.peer.change_voters(id, &voters)
        } else {
            let command = self.peer.node.mut_store().machine.command(request);
            return self.peer.propose(command);
        };

        if is_accepted {
            self.requests.insert(id, request);
        }
        is_accepted
    }
}

impl Node for Replica {
    type Message = Wire;
    type Timer = Timer;

    fn on_start(&mut self, ctx: &mut Ctx<'_>) {
        let Ok((journal, records)) = Journal::open(&mut ctx.disk(), "journal") else {
            return ctx.stop("its disk has failed");
        };
        let store = Store::recover(ctx.cluster_size() as u64, &records);
        let peer = Peer::new(self.settings, store, ctx.random().word());
        self.running = Some(Running { peer, journal, syncing: None, requests: BTreeMap::new() });

        ctx.set_timer(Timer::Tick, TICK);
        self.proceed(ctx);
    }

    fn on_timer(&mut self, timer: Timer, ctx: &mut Ctx<'_>) {
        let peer = &mut self.running().peer;
        match timer {
            Timer::Tick => {
                peer.tick();
                ctx.set_timer(Timer::Tick, TICK);
            }
            Timer::Apply => {
                let was_joint = peer.is_joint();
                peer.apply_next(|map, command| _ = map.apply(command, ctx.machine()));
                if peer.is_joint() && !was_joint {
                    ctx.cover("joint-configuration");
                }
            }
        }
        self.proceed(ctx);
    }

    fn on_message(&mut self, _: NodeId, message: Wire, ctx: &mut Ctx<'_>) {
        self.running().peer.step(*message.0);
        self.proceed(ctx);
    }

    fn on_disk(&mut self, ticket: DiskTicket, result: Result<(), DiskError>, ctx: &mut Ctx<'_>) {
        let running = self.running();
        if running.journal.on_disk(ticket, result).is_err() {
            return ctx.stop("its disk has failed");
        }

        let ready = running.syncing.take().expect("only one fsync runs at a time");
        running.peer.on_persisted(ready);
        self.proceed(ctx);
    }

    fn on_request(&mut self, request: Request, ctx: &mut Ctx<'_>) {
        let running = self.running();
        let token = request.token;
        if !running.submit(request) {
            let raft = &running.peer.node.raft;
            let refusal = match raft.leader_id {
                raft::INVALID_ID => Reply::NotLeader(None),
                leader if leader == raft.id => Reply::Refused("the leader is busy"),
                leader => Reply::NotLeader(Some(node_id(leader))),
            };
            ctx.reply(token, refusal);
        }
        self.proceed(ctx);
    }
}

impl fmt::Debug for Replica {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self.peer() {
            Some(peer) => peer.fmt(f),
            None => f.write_str("Starting"),
        }
    }
}

/// raft numbers nodes from 1, as their names do.
fn raft_id(node: NodeId) -> u64 {
    u64::from(node.0) + 1
}

pub(crate) fn node_id(raft_id: u64) -> NodeId {
    NodeId(raft_id as u32 - 1)
}
