//! The published crate omnipaxos as a node: a replicated map of keys to values, with batches and
//! snapshots. `cargo test` is the search.
//!
//! omnipaxos owns its storage. Each handler enters omnipaxos through the machine, so that the
//! storage finds the disk. Its messages travel on connections.

mod log;
mod storage;

use std::collections::BTreeMap;

use elara::prelude::*;
use omnipaxos::messages::Message as Wire;
use omnipaxos::messages::ballot_leader_election::HeartbeatMsg;
use omnipaxos::messages::sequence_paxos::PaxosMsg;
use omnipaxos::storage::{Snapshot, SnapshotType};
use omnipaxos::util::LogEntry;
use omnipaxos::{ClusterConfig, OmniPaxos, OmniPaxosConfig, ServerConfig};

use crate::log::{Checksum, Command, Summary};
use crate::storage::DurableStorage;

/// The safeguards that avoid known bugs of omnipaxos 0.2.4: see `docs/findings/omnipaxos.md`.
pub const COMPLETE_SNAPSHOTS: &str = "complete-snapshots";
/// See [`COMPLETE_SNAPSHOTS`].
pub const TAKE_OVER_IF_AHEAD: &str = "take-over-if-ahead";
/// See [`COMPLETE_SNAPSHOTS`].
pub const KEEP_PROMISES: &str = "keep-promises";
/// The safeguard that shows that the tests can fail.
pub const SYNCED_JOURNAL: &str = "synced-journal";

/// The interval of omnipaxos' ticks, and its periods in ticks.
const TICK: Duration = Duration::from_millis(20);
const ELECTION_TICKS: u64 = 4;
const RESEND_TICKS: u64 = 10;
const FLUSH_TICKS: u64 = 2;

/// After this many heartbeats of a leader below its promise, a node tries to take over.
const LOW_HEARTBEATS_MAX: u32 = 5;

/// More than the highest id of a node.
const IDS: u64 = 10;

type Paxos = OmniPaxos<Command, DurableStorage>;

/// An order of an operator.
#[derive(Debug)]
enum Admin {
    /// The node replaces its decided entries by a snapshot.
    Snapshot,
    /// The node tries to become the leader.
    TakeOver,
}

/// A node: omnipaxos, and the map that results from its log.
pub struct Replica {
    config: NodeConfig,
    paxos: Option<Paxos>,
    /// The number of entries that the map reflects, and their summary.
    applied: usize,
    summary: Summary,
    /// The checksums of the earlier summaries, by their lengths.
    checksums: BTreeMap<usize, Checksum>,
    map: ReplicatedMap,
    /// The heartbeats of leaders below its promise, since it last heard the one that it follows.
    low_heartbeats: u32,
}

/// The state of a node in counterexamples.
#[derive(Debug, Default)]
#[expect(dead_code, reason = "only `Debug` reads the fields")]
struct Shown {
    promise: (u32, u64),
    compacted: usize,
    accepted: usize,
    decided: usize,
}

impl Replica {
    fn new(config: &NodeConfig) -> Self {
        Self {
            config: config.clone(),
            paxos: None,
            applied: 0,
            summary: Summary::default(),
            checksums: BTreeMap::new(),
            map: ReplicatedMap::default(),
            low_heartbeats: 0,
        }
    }

    /// Calls omnipaxos, sends its messages, and applies the decided entries. If the disk fails,
    /// omnipaxos panics, which ends the process, as in production.
    fn step(&mut self, ctx: &mut Context<'_, Self>, act: impl FnOnce(&mut Paxos)) {
        let paxos = self.paxos.as_mut().expect("it is built at the start");
        let mut messages = Vec::new();
        let decided = ctx.machine().enter_or_exit(|| {
            act(paxos);
            paxos.take_outgoing_messages(&mut messages);
            paxos.read_decided_suffix(self.applied).unwrap_or_default()
        });

        for message in messages {
            let to = NodeId(message.get_receiver() as u32 - 1);
            ctx.send(to, message);
        }
        for entry in decided.unwrap_or_default() {
            self.apply(entry, ctx);
        }
    }

    fn apply(&mut self, entry: LogEntry<Command>, ctx: &mut Context<'_, Self>) {
        self.checksums.insert(self.applied, self.summary.checksum);
        match entry {
            LogEntry::Decided(command) => {
                self.applied += 1;
                self.map.apply(command.text.as_bytes(), ctx.machine());
                self.summary.add(command);
            }
            LogEntry::Snapshotted(entry) => {
                self.applied = entry.trimmed_idx;
                self.summary = entry.snapshot;
                for command in self.summary.writes.values() {
                    self.map.apply(command.text.as_bytes(), ctx.machine());
                }
            }
            other => panic!("the decided log has {other:?}"),
        }
    }

    /// Turns a delta snapshot in this message into a complete one. omnipaxos would merge the delta
    /// with the wrong entries.
    fn complete_snapshot(&self, message: &mut Wire<Command>) {
        let Wire::SequencePaxos(message) = message else { return };
        let sync = match &mut message.msg {
            PaxosMsg::AcceptSync(accept) => Some(&mut accept.log_sync),
            PaxosMsg::Promise(promise) => promise.log_sync.as_mut(),
            _ => None,
        };

        let Some(sync) = sync else { return };
        let Some(SnapshotType::Delta(delta)) = &sync.decided_snapshot else { return };

        // The node may have decided more since it sent the index at which the delta begins.
        let mut complete = self.summary.clone();
        let start = sync.sync_idx.saturating_sub(delta.checksum.length as usize);
        if let Some(checksum) = self.checksums.get(&start) {
            complete.checksum = *checksum;
        }

        complete.merge(delta.clone());
        sync.decided_snapshot = Some(SnapshotType::Complete(complete));
    }

    /// Whether this message would take back a promise while the node still collects them. omnipaxos
    /// would keep the log of that promise, but forget its decided index. The sender will ask again.
    fn takes_back_promise(&self, message: &Wire<Command>) -> bool {
        let Wire::SequencePaxos(message) = message else { return false };
        matches!(message.msg, PaxosMsg::PrepareReq(_)) && self.role().1 == Role::Candidate
    }

    /// Notes a message, and returns whether a leader keeps working with a ballot that this node
    /// cannot accept. omnipaxos would leave the node out for as long as that leader lasts.
    fn is_left_out(&mut self, message: &Wire<Command>) -> bool {
        let (Wire::BLE(message), Some(paxos)) = (message, &self.paxos) else { return false };
        let HeartbeatMsg::Reply(reply) = &message.msg else { return false };

        if reply.ballot >= paxos.get_promise() {
            self.low_heartbeats = 0;
        } else if reply.happy && reply.ballot == reply.leader {
            self.low_heartbeats += 1;
        }
        self.low_heartbeats >= LOW_HEARTBEATS_MAX
    }

    #[expect(clippy::needless_pass_by_value, reason = "it is a handler")]
    fn administer(&mut self, order: Admin, ctx: &mut Context<'_, Self>) {
        self.step(ctx, |paxos| match order {
            Admin::Snapshot => paxos.snapshot(None, true).expect("the entries are decided"),
            Admin::TakeOver => paxos.try_become_leader(),
        });
    }

    /// Its promised ballot as one number, and whether it has finished the prepare phase of that.
    fn role(&self) -> (u64, Role) {
        let Some(paxos) = &self.paxos else { return (0, Role::Follower) };
        let ballot = paxos.get_promise();
        let role = match paxos.get_current_leader() {
            Some((leader, true)) if leader == paxos.get_pid() => Role::Leader,
            Some((leader, false)) if leader == paxos.get_pid() => Role::Candidate,
            _ => Role::Follower,
        };
        (u64::from(ballot.n) * IDS + ballot.pid, role)
    }

    fn shown(&self) -> Shown {
        let Some(paxos) = &self.paxos else { return Shown::default() };
        Shown {
            promise: (paxos.get_promise().n, paxos.get_promise().pid),
            compacted: paxos.get_compacted_idx(),
            accepted: paxos.get_accepted_idx(),
            decided: paxos.get_decided_idx(),
        }
    }
}

impl Node for Replica {
    type Message = Wire<Command>;
    type Timer = ();

    fn on_start(&mut self, ctx: &mut Context<'_, Self>) {
        let nodes = ctx.nodes().map(pid).collect();
        let cluster_config = ClusterConfig { configuration_id: 1, nodes, flexible_quorum: None };
        let server_config = ServerConfig {
            pid: pid(ctx.id()),
            election_tick_timeout: ELECTION_TICKS,
            resend_message_tick_timeout: RESEND_TICKS,
            flush_batch_tick_timeout: FLUSH_TICKS,
            batch_size: self.config.limit("batch") as usize,
            // The default reserves megabytes.
            buffer_size: 64,
            ..ServerConfig::default()
        };

        let syncs = self.config.is_on(SYNCED_JOURNAL);
        self.paxos = ctx.machine().enter_or_exit(|| {
            let storage = DurableStorage::open(syncs).expect("the journal can be read");
            let config = OmniPaxosConfig { cluster_config, server_config };
            config.build(storage).expect("the configuration is valid")
        });
        if self.paxos.is_some() {
            // The map catches up with the decided entries.
            self.step(ctx, |_| {});
        }
        ctx.set_timer((), TICK);
    }

    fn on_timer(&mut self, (): (), ctx: &mut Context<'_, Self>) {
        self.step(ctx, OmniPaxos::tick);
        ctx.set_timer((), TICK);
    }

    fn on_message(&mut self, _: NodeId, mut message: Self::Message, ctx: &mut Context<'_, Self>) {
        if self.config.is_on(COMPLETE_SNAPSHOTS) {
            self.complete_snapshot(&mut message);
        }
        if self.config.is_on(KEEP_PROMISES) && self.takes_back_promise(&message) {
            return;
        }
        if self.config.is_on(TAKE_OVER_IF_AHEAD) && self.is_left_out(&message) {
            self.low_heartbeats = 0;
            return self.step(ctx, OmniPaxos::try_become_leader);
        }
        self.step(ctx, |paxos| paxos.handle_incoming(message));
    }

    fn on_link(&mut self, peer: NodeId, state: LinkState, ctx: &mut Context<'_, Self>) {
        // Without this call, omnipaxos notices a loss by its sequence numbers.
        if state == LinkState::Up && self.config.is_on("reports-reconnects") {
            self.step(ctx, |paxos| paxos.reconnected(pid(peer)));
        }
    }

    fn on_request(&mut self, request: Request, ctx: &mut Context<'_, Self>) {
        let written = request.operation.key.as_int().filter(|_| !request.operation.is_read());
        let text = String::from_utf8(self.map.command(request)).expect("a command is text");
        let command = Command { written, text };
        self.step(ctx, |paxos| paxos.append(command).expect("no new members are awaited"));
    }
}

/// omnipaxos numbers nodes from 1.
fn pid(node: NodeId) -> u64 {
    u64::from(node.0) + 1
}

/// Three to five replicas of a map, with all that they survive and promise.
pub fn cluster() -> Cluster<Replica> {
    let replicas = Nodes::new("replica", 3..=5, Replica::new)
        .may_lose(AtMost::Minority)
        .role(Replica::role)
        .action(
            |random, _| if random.one_in(4) { Admin::TakeOver } else { Admin::Snapshot },
            Replica::administer,
        )
        .show(|replica| Box::new(replica.shown()))
        .message_kind(|message| match message {
            Wire::SequencePaxos(message) => &message.msg,
            Wire::BLE(message) => &message.msg,
        });

    // The checksum of each prefix of the log that a node has applied, by its length.
    let mut prefixes = BTreeMap::new();

    Cluster::new("omnipaxos", replicas)
        .generation_name("ballot")
        .clients(&workload::REGISTER)
        .set("workload.keys=2")
        // A follower notices a lost message only when the next one arrives.
        .set("repair=on-read")
        .ordered_links()
        .survives([Fault::Crash, Fault::PowerFailure])
        .switch("reports-reconnects")
        .limit("batch", 4)
        .safeguard(COMPLETE_SNAPSHOTS, "Delta snapshots reach omnipaxos as they were sent.")
        .safeguard(TAKE_OVER_IF_AHEAD, "A node with a promise above the leader's ballot waits.")
        .safeguard(KEEP_PROMISES, "A restarted node takes its promise back from a candidate.")
        .safeguard(SYNCED_JOURNAL, "Nothing is synced, so a power failure takes back promises.")
        .always("decided-logs-agree", move |nodes| {
            nodes.changed().all(|node| {
                let checksum = node.summary.checksum;
                let known = prefixes.entry(node.applied).or_insert(checksum);
                *known == checksum && checksum.length as usize == node.applied
            })
        })
        .eventually("all-catch-up", |nodes| {
            nodes.pairs().all(|(one, other)| one.applied == other.applied)
        })
}
