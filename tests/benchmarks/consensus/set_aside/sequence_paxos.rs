//! Sequence Paxos. As in the paper, the election is separate from replication: the owner of the
//! highest ballot stays elected while its heartbeats arrive. Quorum connectivity is left out, and
//! retransmission takes the place of reliable links.
//!
//! Source: Ng, Haridi and Carbone 2023, *Omni-Paxos: Breaking the Barriers of Partial
//! Connectivity*, section 4.

use std::collections::BTreeMap;

use elara::prelude::*;
use serde::{Deserialize, Serialize};

use super::common::{self, AGREEMENT, Durable, Recorded, SAFETY, TICK};
use crate::subject::{Bug, Subject, durable_store, replicas};

const BUGS: &[Bug] = &[
    Bug {
        name: "sync-within-adopted-log",
        about: "A follower that promises late keeps all its entries of the adopted round, \
                even those that the leader did not adopt. Source: haraldng/omnipaxos issue 19, \
                and the review of pull request 101.",
        violates: SAFETY,
    },
    Bug {
        name: "resend-prepare",
        about: "A leader sends its prepare once, and stays elected though no majority has \
                promised. Source: haraldng/omnipaxos issue 67, and the review of pull request 101.",
        violates: &["progress"],
    },
];

pub fn subject() -> Subject {
    let nodes = replicas(|config| Server {
        syncs_beyond_adopted: !config.is_on("sync-within-adopted-log"),
        prepares_once: !config.is_on("resend-prepare"),
        ..Server::default()
    });

    let cluster = durable_store("sequence-paxos", nodes)
        .generation_name("ballot")
        .always(AGREEMENT, common::agreement(|server: &Server| &server.decided));
    Subject::new(cluster, BUGS)
}

type Command = String;

#[derive(Debug, Default)]
struct Acceptor {
    promised: u64,
    /// The ballot in which it has accepted its log.
    round: u64,
    log: Vec<Command>,
}

#[derive(Serialize, Deserialize)]
enum Record {
    Promise(u64),
    Accept { after: usize, suffix: Vec<Command> },
}

impl Recorded for Acceptor {
    type Record = Record;

    fn apply(&mut self, record: Record) {
        match record {
            Record::Promise(ballot) => self.promised = ballot,
            Record::Accept { after, suffix } => {
                self.round = self.promised;
                self.log.truncate(after);
                self.log.extend(suffix);
            }
        }
    }
}

#[derive(Clone, Debug, Hash)]
pub struct Promise {
    round: u64,
    length: usize,
    decided: usize,
    /// The entries after those that the leader has decided.
    suffix: Vec<Command>,
}

#[derive(Clone, Copy, Debug, Default, PartialEq)]
enum Phase {
    #[default]
    Following,
    Preparing,
    /// It leads, and has adopted a log of this round and length.
    Accepting {
        round: u64,
        length: usize,
    },
}

#[derive(Debug, Default)]
pub struct Server {
    acceptor: Durable<Acceptor>,
    /// The highest ballot that it has seen.
    ballot: u64,
    phase: Phase,
    ticks_left: u64,
    promises: BTreeMap<NodeId, Promise>,
    /// On the leader: the length of each log that is synchronized.
    accepted: BTreeMap<NodeId, usize>,
    decided: Vec<(usize, Command)>,
    map: ReplicatedMap,
    syncs_beyond_adopted: bool,
    prepares_once: bool,
}

#[derive(Clone, Debug, Hash)]
pub enum Rpc {
    Heartbeat { ballot: u64 },
    Superseded { ballot: u64 },
    Prepare { ballot: u64, decided: usize },
    Promise { ballot: u64, promise: Promise },
    AcceptSync { ballot: u64, after: usize, suffix: Vec<Command> },
    Accept { ballot: u64, after: usize, suffix: Vec<Command>, decided: usize },
    Accepted { ballot: u64, length: usize },
}
impl Node for Server {
    type Message = Rpc;
    type Timer = ();

    fn on_start(&mut self, ctx: &mut Context<'_, Self>) {
        self.acceptor.recover(ctx.machine());
        self.ballot = self.acceptor.promised;
        self.ticks_left = common::election_ticks(ctx.machine());
        ctx.set_timer((), TICK);
    }

    fn on_timer(&mut self, (): (), ctx: &mut Context<'_, Self>) {
        ctx.set_timer((), TICK);
        if self.phase == Phase::Following {
            self.ticks_left -= 1;
            if self.ticks_left == 0 {
                self.campaign(ctx);
            }
            return;
        }

        ctx.broadcast(&Rpc::Heartbeat { ballot: self.ballot });
        for peer in ctx.peers() {
            if self.promises.contains_key(&peer) {
                self.replicate(peer, ctx);
            } else if !self.prepares_once {
                ctx.send(peer, Rpc::Prepare { ballot: self.ballot, decided: self.decided.len() });
            }
        }
    }

    fn on_request(&mut self, request: Request, ctx: &mut Context<'_, Self>) {
        if matches!(self.phase, Phase::Accepting { .. }) {
            let command = String::from_utf8(self.map.command(request)).expect("it is JSON");
            self.propose(self.acceptor.log.len(), vec![command], ctx);
        } else {
            let owner = NodeId((self.ballot % ctx.cluster_size() as u64) as u32);
            let leader = (self.ballot > 0 && owner != ctx.id()).then_some(owner);
            ctx.reply(request.token, Reply::NotLeader(leader));
        }
    }

    fn on_message(&mut self, from: NodeId, message: Rpc, ctx: &mut Context<'_, Self>) {
        let (Rpc::Heartbeat { ballot }
        | Rpc::Superseded { ballot }
        | Rpc::Prepare { ballot, .. }
        | Rpc::Promise { ballot, .. }
        | Rpc::AcceptSync { ballot, .. }
        | Rpc::Accept { ballot, .. }
        | Rpc::Accepted { ballot, .. }) = message;
        if ballot > self.ballot {
            (self.ballot, self.phase) = (ballot, Phase::Following);
            self.ticks_left = common::election_ticks(ctx.machine());
            ctx.claim_role(Generation(ballot), Role::Follower);
        }

        match message {
            Rpc::Heartbeat { .. } if ballot < self.ballot => {
                ctx.send(from, Rpc::Superseded { ballot: self.ballot });
            }
            _ if ballot < self.ballot => {}
            Rpc::Superseded { .. } => {}
            Rpc::Heartbeat { .. } => self.ticks_left = common::election_ticks(ctx.machine()),
            Rpc::Prepare { decided, .. } => self.promise(from, decided, ctx),
            Rpc::Promise { promise, .. } => self.on_promise(from, promise, ctx),
            Rpc::AcceptSync { after, suffix, .. } => {
                if self.acceptor.round < ballot {
                    self.acceptor.write(Record::Accept { after, suffix }, ctx.machine());
                }
                ctx.send(from, Rpc::Accepted { ballot, length: self.acceptor.log.len() });
            }
            Rpc::Accept { after, mut suffix, decided, .. } => {
                // It has acknowledged `after` entries in this ballot, so there is no gap.
                let length = self.acceptor.log.len();
                if after + suffix.len() > length {
                    suffix.drain(..length - after);
                    self.acceptor.write(Record::Accept { after: length, suffix }, ctx.machine());
                }
                self.decide_up_to(decided, ctx);
                ctx.send(from, Rpc::Accepted { ballot, length: self.acceptor.log.len() });
            }
            Rpc::Accepted { length, .. } => self.on_accepted(from, length, ctx),
        }
    }
}

impl Server {
    fn suffix(&self, after: usize) -> Vec<Command> {
        self.acceptor.log.get(after..).unwrap_or_default().to_vec()
    }

    /// Its own promise is durable first, so it never uses a ballot twice.
    fn campaign(&mut self, ctx: &mut Context<'_, Self>) {
        self.ballot = common::next_ballot(self.ballot, ctx.id(), ctx.cluster_size());
        self.phase = Phase::Preparing;
        self.promises.clear();
        self.accepted.clear();

        let decided = self.decided.len();
        let promise = self.make_promise(decided, ctx);
        ctx.claim_role(Generation(self.ballot), Role::Candidate);
        ctx.broadcast(&Rpc::Prepare { ballot: self.ballot, decided });
        self.on_promise(ctx.id(), promise, ctx);
    }

    fn promise(&mut self, leader: NodeId, after: usize, ctx: &mut Context<'_, Self>) {
        let promise = self.make_promise(after, ctx);
        ctx.send(leader, Rpc::Promise { ballot: self.ballot, promise });
    }

    fn make_promise(&mut self, after: usize, ctx: &mut Context<'_, Self>) -> Promise {
        if self.acceptor.promised < self.ballot {
            self.acceptor.write(Record::Promise(self.ballot), ctx.machine());
        }
        let (round, length) = (self.acceptor.round, self.acceptor.log.len());
        Promise { round, length, decided: self.decided.len(), suffix: self.suffix(after) }
    }

    fn on_promise(&mut self, from: NodeId, promise: Promise, ctx: &mut Context<'_, Self>) {
        self.promises.entry(from).or_insert(promise);
        if self.phase != Phase::Preparing {
            self.replicate(from, ctx);
        } else if self.promises.len() > ctx.cluster_size() / 2 {
            let best = self.promises.values().max_by_key(|other| (other.round, other.length));
            let Promise { round, length, suffix, .. } = best.expect("it has a majority").clone();
            self.phase = Phase::Accepting { round, length };
            ctx.claim_role(Generation(self.ballot), Role::Leader);
            self.propose(self.decided.len(), suffix, ctx);
        }
    }

    fn propose(&mut self, after: usize, suffix: Vec<Command>, ctx: &mut Context<'_, Self>) {
        self.acceptor.write(Record::Accept { after, suffix }, ctx.machine());
        ctx.send(ctx.id(), Rpc::Accepted { ballot: self.ballot, length: self.acceptor.log.len() });
        ctx.peers().for_each(|peer| self.replicate(peer, ctx));
    }

    fn replicate(&self, to: NodeId, ctx: &mut Context<'_, Self>) {
        let Phase::Accepting { round, length } = self.phase else { return };
        let (ballot, decided) = (self.ballot, self.decided.len());
        if let Some(&after) = self.accepted.get(&to) {
            return ctx
                .send(to, Rpc::Accept { ballot, after, suffix: self.suffix(after), decided });
        }

        let Some(promise) = self.promises.get(&to) else { return };
        let limit = if self.syncs_beyond_adopted { self.acceptor.log.len() } else { length };
        let after =
            if promise.round == round { promise.length.min(limit) } else { promise.decided };
        ctx.send(to, Rpc::AcceptSync { ballot, after, suffix: self.suffix(after) });
    }

    fn on_accepted(&mut self, from: NodeId, length: usize, ctx: &mut Context<'_, Self>) {
        if self.phase == Phase::Following {
            return;
        }
        let known = self.accepted.entry(from).or_default();
        *known = length.max(*known);

        let mut lengths: Vec<_> = self.accepted.values().copied().collect();
        lengths.sort_unstable();
        if let Some(&on_majority) = lengths.iter().nth_back(ctx.cluster_size() / 2) {
            self.decide_up_to(on_majority, ctx);
        }
    }

    fn decide_up_to(&mut self, length: usize, ctx: &mut Context<'_, Self>) {
        for command in self.acceptor.log.iter().take(length).skip(self.decided.len()) {
            self.map.apply(command.as_bytes(), ctx.machine());
            self.decided.push((self.decided.len(), command.clone()));
        }
    }
}
