//! Zab: election, discovery, synchronization and broadcast, over ordered links.
//!
//! As in ZooKeeper, the server with the latest history leads, and sends each follower only the
//! difference. The election is simpler: servers without a leader announce their histories, and the
//! best of a majority proposes an epoch. A follower that notices a gap starts over.
//!
//! Source: Junqueira, Reed and Serafini 2011, *Zab: High-performance broadcast for primary-backup
//! systems*.

use std::collections::{BTreeMap, BTreeSet};

use elara::prelude::*;
use serde::{Deserialize, Serialize};

use super::common::{AGREEMENT, Command, SAFETY, StateMachine, Storage};
use super::common::{agreement, majority, reached_by_majority};
use crate::subject::{Bug, Subject, durable_store, replicas};

const TICK: Duration = Duration::from_millis(50);
const TIMEOUT: Duration = Duration::from_millis(300);
/// A round of the election takes one to two times this many milliseconds.
const ELECTION_MS: u64 = 100;
/// How long records wait if they are logged in the background.
const FLUSH_DELAY: Duration = Duration::from_millis(20);

const BUGS: &[Bug] = &[
    Bug {
        name: "history-before-epoch",
        about: "A follower stores its current epoch before the leader's history, so after a \
                    crash in between its old history can win an election. Source: ZOOKEEPER-4643.",
        violates: SAFETY,
    },
    Bug {
        name: "history-before-ack",
        about: "A follower acknowledges NEWLEADER while the leader's history still waits to \
                    be logged in the background. Source: ZOOKEEPER-4646.",
        violates: SAFETY,
    },
    Bug {
        name: "truncate-diverged",
        about: "A leader truncates only followers whose last zxid is above its own, so one \
                    that joins late keeps an abandoned proposal. Source: ZOOKEEPER-1154.",
        violates: SAFETY,
    },
];

pub fn subject() -> Subject {
    let nodes = replicas(|config| Server {
        stores_epoch_first: !config.is_on("history-before-epoch"),
        logs_in_background: !config.is_on("history-before-ack"),
        truncates_only_ahead: !config.is_on("truncate-diverged"),
        ..Server::default()
    });

    let cluster = durable_store("zab", nodes)
        .ordered_links()
        .generation_name("epoch")
        .always(AGREEMENT, agreement(|server: &Server| &server.state));
    Subject::new(cluster, BUGS)
}

/// An epoch, and a counter.
type Zxid = (u64, u64);
type Transaction = (Zxid, Command);
/// How recent a history is: the current epoch, and the last zxid.
type Rank = (u64, Zxid);

#[derive(Debug, Default)]
struct Server {
    phase: Phase,
    /// The last epoch that it has promised to follow, and the leader who proposed it.
    accepted_epoch: u64,
    leader: u32,
    /// The last epoch whose initial history it has taken.
    current_epoch: u64,
    history: Vec<Transaction>,
    committed: Zxid,
    /// In an election: the accepted epoch and the rank of each peer that it heard in this round.
    looking: BTreeMap<NodeId, (u64, Rank)>,
    /// On the leader: the last zxid of each follower when it joined.
    followers: BTreeMap<NodeId, Zxid>,
    /// On the leader: the last zxid of each synchronized server, itself included.
    acknowledged: BTreeMap<NodeId, Zxid>,
    /// On the leader: the servers that it has heard since the last timeout.
    heard: BTreeSet<NodeId>,
    state: StateMachine,
    storage: Storage,
    stores_epoch_first: bool,
    logs_in_background: bool,
    truncates_only_ahead: bool,
}

/// A follower is `Joining`, and then `Following`. A leader goes through the last three.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
enum Phase {
    #[default]
    Election,
    Joining,
    Following,
    Discovery,
    Synchronization,
    Broadcast,
}

#[derive(Serialize, Deserialize)]
enum Record {
    AcceptedEpoch { epoch: u64, leader: u32 },
    CurrentEpoch(u64),
    TruncateAfter(Zxid),
    Append(Transaction),
}

/// `epoch` is the sender's accepted epoch. `last` is where the follower's history ends.
#[derive(Clone, Debug, Hash)]
enum ZabMessage {
    Looking { epoch: u64, leader: u32, rank: Rank },
    NewEpoch { epoch: u64 },
    AckEpoch { epoch: u64, rank: Rank },
    NewLeader { epoch: u64, last: Zxid, keep: Zxid, diff: Vec<Transaction> },
    Propose { epoch: u64, last: Zxid, transaction: Transaction },
    Ack { epoch: u64, last: Zxid },
    Commit { epoch: u64, committed: Zxid },
    Ping { epoch: u64, last: Zxid, committed: Zxid },
}
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
enum Timer {
    Tick,
    Timeout,
    Flush,
}

impl Node for Server {
    type Message = ZabMessage;
    type Timer = Timer;

    fn on_start(&mut self, ctx: &mut Context<'_, Self>) {
        for record in self.storage.open(ctx.machine()) {
            self.apply(record);
        }
        self.look_for_leader(ctx);
    }

    fn on_timer(&mut self, timer: Timer, ctx: &mut Context<'_, Self>) {
        match timer {
            Timer::Tick => self.tick(ctx),
            Timer::Flush => self.storage.flush(ctx.machine()),
            Timer::Timeout if self.wins_election(ctx) => self.propose_epoch(ctx),
            Timer::Timeout if self.heard.len() >= majority(ctx.cluster_size()) => {
                self.heard.clear();
                ctx.set_timer(Timer::Timeout, TIMEOUT);
            }
            Timer::Timeout => self.look_for_leader(ctx),
        }
    }

    fn on_request(&mut self, request: Request, ctx: &mut Context<'_, Self>) {
        if self.phase != Phase::Broadcast {
            let leader = (self.phase == Phase::Following).then_some(NodeId(self.leader));
            ctx.reply(request.token, Reply::NotLeader(leader));
            return;
        }

        let (epoch, last) = (self.current_epoch, self.last());
        let counter = if last.0 == epoch { last.1 + 1 } else { 1 };
        let transaction = ((epoch, counter), self.state.command(request));
        self.persist(Record::Append(transaction.clone()), ctx);
        self.send_to_followers(&ZabMessage::Propose { epoch, last, transaction }, ctx);
        self.acknowledge(ctx);
    }

    fn on_message(&mut self, from: NodeId, message: ZabMessage, ctx: &mut Context<'_, Self>) {
        use Phase::{Broadcast, Discovery, Election, Following, Joining, Synchronization};
        use ZabMessage::{Ack, AckEpoch, Commit, Looking, NewEpoch, NewLeader, Ping, Propose};

        let (Looking { epoch, .. }
        | NewEpoch { epoch }
        | AckEpoch { epoch, .. }
        | NewLeader { epoch, .. }
        | Propose { epoch, .. }
        | Ack { epoch, .. }
        | Commit { epoch, .. }
        | Ping { epoch, .. }) = message;
        match (self.phase, message) {
            (Election, Looking { rank, .. }) => _ = self.looking.insert(from, (epoch, rank)),
            (Election, NewEpoch { .. }) if self.may_accept(epoch, from.0) => {
                self.phase = Joining;
                self.accept_epoch(epoch, from, ctx);
            }
            (Discovery | Synchronization | Broadcast, Looking { leader, .. }) => {
                if epoch < self.accepted_epoch || leader == self.leader {
                    ctx.send(from, NewEpoch { epoch: self.accepted_epoch });
                } else {
                    // The sender can never join this epoch.
                    self.look_for_leader(ctx);
                }
            }
            _ if epoch != self.accepted_epoch => {}

            (Discovery | Synchronization | Broadcast, AckEpoch { rank, .. }) => {
                self.on_ack_epoch(from, rank, ctx);
            }
            (Synchronization | Broadcast, Ack { last, .. }) => self.on_ack(from, last, ctx),
            _ if from.0 != self.leader => {}

            (Joining, NewLeader { last, keep, diff, .. }) if last == self.last() => {
                self.on_new_leader(keep, diff, ctx);
            }
            (Following, Propose { last, transaction, .. }) if last == self.last() => {
                self.persist(Record::Append(transaction), ctx);
                self.acknowledge(ctx);
            }
            (Following, Commit { committed, .. }) => self.commit(committed, ctx),
            (Following, Ping { last, committed, .. }) if last <= self.last() => {
                self.commit(committed, ctx);
                self.acknowledge(ctx);
                ctx.set_timer(Timer::Timeout, TIMEOUT);
            }
            // A broken connection has lost a proposal, or the leader has given up.
            (Following, Propose { .. } | Ping { .. }) | (Joining | Following, Looking { .. }) => {
                self.look_for_leader(ctx);
            }
            _ => {}
        }
    }
}

/// Election and discovery.
impl Server {
    fn look_for_leader(&mut self, ctx: &mut Context<'_, Self>) {
        self.phase = Phase::Election;
        self.looking.clear();
        self.followers.clear();
        self.acknowledged.clear();
        self.heard.clear();
        ctx.claim_role(Generation(self.accepted_epoch), Role::Follower);

        let round = Duration::from_millis(ELECTION_MS + ctx.random().below(ELECTION_MS));
        ctx.set_timer(Timer::Timeout, round);
        self.tick(ctx);
    }

    fn wins_election(&self, ctx: &Context<'_, Self>) -> bool {
        self.phase == Phase::Election
            && 1 + self.looking.len() >= majority(ctx.cluster_size())
            && self.looking.iter().all(|(id, (_, rank))| (*rank, *id) < (self.rank(), ctx.id()))
    }

    fn propose_epoch(&mut self, ctx: &mut Context<'_, Self>) {
        let epochs = self.looking.values().map(|(epoch, _)| *epoch);
        let epoch = 1 + epochs.fold(self.accepted_epoch, u64::max);

        self.phase = Phase::Discovery;
        self.accept_epoch(epoch, ctx.id(), ctx);
        ctx.broadcast(&ZabMessage::NewEpoch { epoch });
    }

    fn may_accept(&self, epoch: u64, leader: u32) -> bool {
        epoch > self.accepted_epoch || (epoch, leader) == (self.accepted_epoch, self.leader)
    }

    fn accept_epoch(&mut self, epoch: u64, leader: NodeId, ctx: &mut Context<'_, Self>) {
        self.persist(Record::AcceptedEpoch { epoch, leader: leader.0 }, ctx);
        ctx.send(leader, ZabMessage::AckEpoch { epoch, rank: self.rank() });

        let role = if leader == ctx.id() { Role::Candidate } else { Role::Follower };
        ctx.claim_role(Generation(epoch), role);
        ctx.set_timer(Timer::Timeout, TIMEOUT);
    }

    fn on_ack_epoch(&mut self, from: NodeId, rank: Rank, ctx: &mut Context<'_, Self>) {
        if self.phase == Phase::Discovery && rank > self.rank() {
            self.look_for_leader(ctx);
            return;
        }

        if from != ctx.id() {
            self.followers.insert(from, rank.1);
        }
        if self.phase != Phase::Discovery {
            self.synchronize(from, ctx);
        } else if 1 + self.followers.len() >= majority(ctx.cluster_size()) {
            self.phase = Phase::Synchronization;
            self.persist(Record::CurrentEpoch(self.accepted_epoch), ctx);
            ctx.claim_role(Generation(self.current_epoch), Role::Leader);

            for peer in ctx.peers() {
                self.synchronize(peer, ctx);
            }
            self.acknowledge(ctx);
        }
    }
}

/// Synchronization and broadcast.
impl Server {
    /// Sends TRUNC, DIFF and NEWLEADER in one message, if `peer` has joined.
    fn synchronize(&self, peer: NodeId, ctx: &mut Context<'_, Self>) {
        let Some(&last) = self.followers.get(&peer) else { return };

        let (shared, diff) = self.history.split_at(self.length_through(last));
        let mut keep = last_zxid(shared);
        if self.truncates_only_ahead && last <= self.last() {
            keep = last;
        }

        let epoch = self.current_epoch;
        ctx.send(peer, ZabMessage::NewLeader { epoch, last, keep, diff: diff.to_vec() });
    }

    fn on_new_leader(&mut self, keep: Zxid, diff: Vec<Transaction>, ctx: &mut Context<'_, Self>) {
        if self.stores_epoch_first {
            self.persist(Record::CurrentEpoch(self.accepted_epoch), ctx);
        }
        if keep < self.last() {
            self.queue(Record::TruncateAfter(keep));
        }
        for transaction in diff {
            self.queue(Record::Append(transaction));
        }
        if !self.stores_epoch_first {
            self.queue(Record::CurrentEpoch(self.accepted_epoch));
        }

        if self.logs_in_background {
            ctx.set_timer(Timer::Flush, FLUSH_DELAY);
        } else {
            self.storage.flush(ctx.machine());
        }

        self.phase = Phase::Following;
        self.acknowledge(ctx);
        ctx.set_timer(Timer::Timeout, TIMEOUT);
    }

    /// Acknowledges NEWLEADER and all proposals since. The leader sends this to itself too.
    fn acknowledge(&self, ctx: &mut Context<'_, Self>) {
        let (epoch, last) = self.rank();
        ctx.send(NodeId(self.leader), ZabMessage::Ack { epoch, last });
    }

    fn on_ack(&mut self, from: NodeId, last: Zxid, ctx: &mut Context<'_, Self>) {
        self.heard.insert(from);
        self.acknowledged.insert(from, last);
        let positions = self.acknowledged.values().copied();
        let Some(committed) = reached_by_majority(positions, ctx.cluster_size()) else { return };

        self.phase = Phase::Broadcast;
        if committed > self.committed {
            let epoch = self.current_epoch;
            self.send_to_followers(&ZabMessage::Commit { epoch, committed }, ctx);
            self.commit(committed, ctx);
        }
    }

    fn commit(&mut self, zxid: Zxid, ctx: &mut Context<'_, Self>) {
        self.committed = self.committed.max(zxid);
        let length = self.length_through(zxid);
        for (_, command) in self.history[..length].iter().skip(self.state.executed()) {
            self.state.execute(command, ctx.machine());
        }
    }

    fn tick(&self, ctx: &mut Context<'_, Self>) {
        let (epoch, last, committed) = (self.accepted_epoch, self.last(), self.committed);
        if self.phase == Phase::Election {
            ctx.broadcast(&ZabMessage::Looking { epoch, leader: self.leader, rank: self.rank() });
        } else if matches!(self.phase, Phase::Synchronization | Phase::Broadcast) {
            self.send_to_followers(&ZabMessage::Ping { epoch, last, committed }, ctx);
            self.acknowledge(ctx);
        }
        ctx.set_timer(Timer::Tick, TICK);
    }

    fn send_to_followers(&self, message: &ZabMessage, ctx: &mut Context<'_, Self>) {
        for follower in self.followers.keys() {
            ctx.send(*follower, message.clone());
        }
    }
}

/// The durable state.
impl Server {
    fn last(&self) -> Zxid {
        last_zxid(&self.history)
    }

    fn rank(&self) -> Rank {
        (self.current_epoch, self.last())
    }

    fn length_through(&self, last: Zxid) -> usize {
        self.history.partition_point(|(zxid, _)| *zxid <= last)
    }

    fn persist(&mut self, record: Record, ctx: &mut Context<'_, Self>) {
        self.queue(record);
        self.storage.flush(ctx.machine());
    }

    fn queue(&mut self, record: Record) {
        self.storage.queue(&record);
        self.apply(record);
    }

    fn apply(&mut self, record: Record) {
        match record {
            Record::AcceptedEpoch { epoch, leader } => {
                (self.accepted_epoch, self.leader) = (epoch, leader);
            }
            Record::CurrentEpoch(epoch) => self.current_epoch = epoch,
            Record::TruncateAfter(zxid) => self.history.truncate(self.length_through(zxid)),
            Record::Append(transaction) => self.history.push(transaction),
        }
    }
}

fn last_zxid(history: &[Transaction]) -> Zxid {
    history.last().map_or((0, 0), |(zxid, _)| *zxid)
}
