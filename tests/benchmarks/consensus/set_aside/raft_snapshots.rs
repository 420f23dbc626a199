//! Raft, driven by ticks, with snapshots and with read-index reads on every node.
//!
//! Source: Ongaro 2014, *Consensus: Bridging Theory and Practice*, chapters 3, 5 and 6.4.

use std::collections::{BTreeMap, BTreeSet};

use elara::history::Operation;
use elara::prelude::*;

use super::common::{self, AGREEMENT, Durable, Entry, Log, LogRecord, SAFETY, Store, TICK};
use crate::subject::{Bug, Subject, durable_store, planted, replicas};

const BATCH_MAX: usize = 4;
const SNAPSHOT_EVERY: usize = 8;

const BUGS: &[Bug] = &[
    Bug {
        name: "commit-before-read",
        about: "A leader serves reads before it commits in its term. Source: etcd issue 7331.",
        violates: &["linearizability"],
    },
    Bug {
        name: "fresh-read-context",
        about: "A retried read has the same context, so an old acknowledgement confirms it \
                and the reads queued before it. Source: etcd issue 20418.",
        violates: &["linearizability"],
    },
    Bug {
        name: "snapshot-keeps-suffix",
        about: "A follower that receives a snapshot of a prefix of its log drops the rest. \
                Source: etcd pull request 1763.",
        violates: &[AGREEMENT, "linearizability", "progress"],
    },
    Bug {
        name: "campaign-with-snapshot-term",
        about: "A candidate whose whole log is compacted states 0 as its last term. \
                Source: RedisLabs/raft pull requests 2 and 14.",
        violates: &["progress"],
    },
    Bug {
        name: "vote-outlasts-election",
        about: "A node clears its vote when it learns who leads. Source: camunda issue 5356.",
        violates: &["election-safety", AGREEMENT],
    },
    Bug {
        name: "commit-only-matched",
        about: "A follower commits entries beyond those that an append has matched. \
                Source: atomix/copycat issue 265.",
        violates: SAFETY,
    },
];

pub fn subject() -> Subject {
    let nodes =
        replicas(|config| Server { off: planted(BUGS, config).collect(), ..Server::default() });

    let cluster = durable_store("raft-snapshots", nodes)
        .generation_name("term")
        .always(AGREEMENT, common::agreement(|server: &Server| &server.commits));
    Subject::new(cluster, BUGS)
}

/// Identifies the heartbeats that confirm a read: its request and a serial number of the leader.
type ReadContext = (RequestId, u64);

#[derive(Debug)]
struct UnconfirmedRead {
    context: ReadContext,
    origin: NodeId,
    index: usize,
    acks: BTreeSet<NodeId>,
}

#[derive(Clone, Copy, Debug)]
struct Progress {
    /// The next append starts after this index.
    after: usize,
    matched: usize,
}

#[derive(Debug, Default)]
pub struct Server {
    log: Durable<Log>,
    /// Entries are applied at once, so its index is the commit index.
    store: Store,
    leader: Option<NodeId>,
    ticks_left: u64,
    /// Empty unless it is a candidate.
    votes: BTreeSet<NodeId>,
    /// Empty unless it leads.
    progress: BTreeMap<NodeId, Progress>,
    unconfirmed: Vec<UnconfirmedRead>,
    read_serial: u64,
    /// The reads of its own clients, each with its read index once that is known.
    reads: BTreeMap<RequestId, (Request, Option<usize>)>,
    updates: BTreeMap<RequestId, ReplyToken>,
    /// The index and the term of each entry that it has applied.
    commits: Vec<(usize, u64)>,
    off: BTreeSet<&'static str>,
}

/// Each has the sender's term. Positions in the log are pairs of a term and an index.
#[derive(Clone, Debug, Hash)]
pub enum Rpc {
    RequestVote { term: u64, last: (u64, usize) },
    Vote { term: u64 },
    Append { term: u64, previous: (u64, usize), entries: Vec<Entry>, commit: usize },
    Snapshot { term: u64, snapshot: Store },
    Appended { term: u64, index: usize },
    Rejected { term: u64, commit: usize },
    ReadIndex { term: u64, id: RequestId },
    ReadAt { term: u64, id: RequestId, index: usize },
    Heartbeat { term: u64, context: ReadContext },
    HeartbeatAck { term: u64, context: ReadContext },
}
impl Node for Server {
    type Message = Rpc;
    type Timer = ();

    fn on_start(&mut self, ctx: &mut Context<'_, Self>) {
        self.log.recover(ctx.machine());
        self.store = self.log.snapshot.clone();
        self.ticks_left = common::election_ticks(ctx.machine());
        ctx.set_timer((), TICK);
    }

    fn on_timer(&mut self, (): (), ctx: &mut Context<'_, Self>) {
        ctx.set_timer((), TICK);
        if self.leads() {
            ctx.peers().for_each(|peer| self.replicate(peer, ctx));
            self.send_heartbeats(ctx);
        } else if self.ticks_left > 1 {
            self.ticks_left -= 1;
        } else {
            self.campaign(ctx);
        }

        for (&id, (_, index)) in &self.reads {
            if let (Some(leader), None) = (self.leader, index) {
                ctx.send(leader, Rpc::ReadIndex { term: self.log.term, id });
            }
        }
    }

    fn on_request(&mut self, request: Request, ctx: &mut Context<'_, Self>) {
        if let Some(leader) = self.leader
            && request.operation.function == functions::READ
        {
            ctx.send(leader, Rpc::ReadIndex { term: self.log.term, id: request.id });
            self.reads.insert(request.id, (request, None));
        } else if self.leads() {
            self.updates.insert(request.id, request.token);
            self.propose(Some((request.id, request.operation)), ctx);
        } else {
            ctx.reply(request.token, Reply::NotLeader(self.leader));
        }
    }

    fn on_message(&mut self, from: NodeId, message: Rpc, ctx: &mut Context<'_, Self>) {
        let (Rpc::RequestVote { term, .. }
        | Rpc::Vote { term }
        | Rpc::Append { term, .. }
        | Rpc::Snapshot { term, .. }
        | Rpc::Appended { term, .. }
        | Rpc::Rejected { term, .. }
        | Rpc::ReadIndex { term, .. }
        | Rpc::ReadAt { term, .. }
        | Rpc::Heartbeat { term, .. }
        | Rpc::HeartbeatAck { term, .. }) = message;
        if term > self.log.term {
            self.enter_term(term, None, ctx);
            ctx.claim_role(Generation(term), Role::Follower);
        }

        match message {
            Rpc::Append { .. } | Rpc::Snapshot { .. } if term < self.log.term => {
                ctx.send(from, Rpc::Rejected { term: self.log.term, commit: self.store.index });
            }
            _ if term < self.log.term => {}
            Rpc::RequestVote { last, .. } => self.on_request_vote(from, last, ctx),
            Rpc::Vote { .. } => self.on_vote(from, ctx),
            Rpc::Append { previous, entries, commit, .. } => {
                self.follow(from, ctx);
                let answer = self.append(previous, entries, commit, ctx);
                ctx.send(from, answer);
            }
            Rpc::Snapshot { snapshot, .. } => {
                self.follow(from, ctx);
                self.install(snapshot, ctx);
                ctx.send(from, Rpc::Appended { term, index: self.store.index });
            }
            Rpc::Appended { index, .. } => self.on_appended(from, index, ctx),
            Rpc::Rejected { commit, .. } => self.on_rejected(from, commit, ctx),
            Rpc::ReadIndex { id, .. } => self.on_read_index(from, id, ctx),
            Rpc::ReadAt { id, index, .. } => {
                self.reads.entry(id).and_modify(|(_, known)| *known = Some(index));
            }
            Rpc::Heartbeat { context, .. } => ctx.send(from, Rpc::HeartbeatAck { term, context }),
            Rpc::HeartbeatAck { context, .. } => self.on_heartbeat_ack(from, context, ctx),
        }

        self.reads.retain(|_, (request, index)| {
            let is_ready = index.is_some_and(|index| index <= self.store.index);
            if is_ready {
                ctx.reply(request.token, self.store.execute(&request.operation));
            }
            !is_ready
        });
    }
}

impl Server {
    fn leads(&self) -> bool {
        !self.progress.is_empty()
    }

    fn enter_term(&mut self, term: u64, vote: Option<NodeId>, ctx: &mut Context<'_, Self>) {
        self.log.write(LogRecord::Vote(term, vote), ctx.machine());
        self.leader = None;
        self.votes.clear();
        self.progress.clear();
        self.unconfirmed.clear();
    }

    fn campaign(&mut self, ctx: &mut Context<'_, Self>) {
        let term = self.log.term + 1;
        self.enter_term(term, Some(ctx.id()), ctx);
        self.ticks_left = common::election_ticks(ctx.machine());
        ctx.claim_role(Generation(term), Role::Candidate);

        let mut last_term = self.log.last_term();
        if self.log.entries.is_empty() && self.off.contains("campaign-with-snapshot-term") {
            last_term = 0;
        }
        ctx.broadcast(&Rpc::RequestVote { term, last: (last_term, self.log.last_index()) });
        self.votes.insert(ctx.id());
        self.on_vote(ctx.id(), ctx);
    }

    fn on_request_vote(&mut self, from: NodeId, last: (u64, usize), ctx: &mut Context<'_, Self>) {
        let is_up_to_date = last >= (self.log.last_term(), self.log.last_index());
        if is_up_to_date && self.log.vote.is_none_or(|vote| vote == from) {
            let term = self.log.term;
            self.log.write(LogRecord::Vote(term, Some(from)), ctx.machine());
            self.ticks_left = common::election_ticks(ctx.machine());
            ctx.send(from, Rpc::Vote { term });
        }
    }

    fn on_vote(&mut self, from: NodeId, ctx: &mut Context<'_, Self>) {
        if self.votes.is_empty() {
            return;
        }
        self.votes.insert(from);
        if self.votes.len() > ctx.cluster_size() / 2 {
            let progress = Progress { after: self.log.last_index(), matched: 0 };
            self.progress = ctx.nodes().map(|node| (node, progress)).collect();
            self.votes.clear();
            self.leader = Some(ctx.id());
            ctx.claim_role(Generation(self.log.term), Role::Leader);
            self.propose(None, ctx);
        }
    }

    fn follow(&mut self, leader: NodeId, ctx: &mut Context<'_, Self>) {
        self.ticks_left = common::election_ticks(ctx.machine());
        if self.leader.replace(leader).is_none() {
            self.votes.clear();
            ctx.claim_role(Generation(self.log.term), Role::Follower);
            if self.off.contains("vote-outlasts-election") {
                self.log.write(LogRecord::Vote(self.log.term, None), ctx.machine());
            }
        }
    }

    fn propose(&mut self, command: Option<(RequestId, Operation)>, ctx: &mut Context<'_, Self>) {
        let (term, index) = (self.log.term, self.log.last_index() + 1);
        self.log.write(LogRecord::Entry(index, Entry { term, command }), ctx.machine());
        ctx.send(ctx.id(), Rpc::Appended { term, index });
        ctx.peers().for_each(|peer| self.replicate(peer, ctx));
    }

    fn replicate(&self, to: NodeId, ctx: &mut Context<'_, Self>) {
        let (term, commit, after) = (self.log.term, self.store.index, self.progress[&to].after);
        let Some(previous_term) = self.log.term_at(after) else {
            return ctx.send(to, Rpc::Snapshot { term, snapshot: self.log.snapshot.clone() });
        };
        let entries = (1..=BATCH_MAX).map_while(|n| self.log.entry(after + n).cloned()).collect();
        ctx.send(to, Rpc::Append { term, previous: (previous_term, after), entries, commit });
    }

    fn append(
        &mut self,
        (previous_term, mut index): (u64, usize),
        entries: Vec<Entry>,
        commit: usize,
        ctx: &mut Context<'_, Self>,
    ) -> Rpc {
        let term = self.log.term;
        if index < self.store.index {
            return Rpc::Appended { term, index: self.store.index };
        }
        if self.log.term_at(index) != Some(previous_term) {
            return Rpc::Rejected { term, commit: self.store.index };
        }

        for entry in entries {
            index += 1;
            if self.log.term_at(index) != Some(entry.term) {
                self.log.write(LogRecord::Entry(index, entry), ctx.machine());
            }
        }
        let limit = if self.off.contains("commit-only-matched") { commit } else { index };
        self.commit_up_to(commit.min(limit), ctx);
        Rpc::Appended { term, index }
    }

    fn install(&mut self, snapshot: Store, ctx: &mut Context<'_, Self>) {
        if snapshot.index > self.store.index {
            let is_prefix = self.log.term_at(snapshot.index) == Some(snapshot.term);
            let keeps_suffix = is_prefix && !self.off.contains("snapshot-keeps-suffix");
            self.store = snapshot.clone();
            self.log.write(LogRecord::Snapshot { snapshot, keeps_suffix }, ctx.machine());
        }
    }

    fn on_appended(&mut self, from: NodeId, index: usize, ctx: &mut Context<'_, Self>) {
        if self.progress.get(&from).is_none_or(|progress| index <= progress.matched) {
            return;
        }
        self.progress.insert(from, Progress { after: index, matched: index });

        let mut matched: Vec<_> = self.progress.values().map(|other| other.matched).collect();
        matched.sort_unstable();
        let on_majority = matched[(matched.len() - 1) / 2];
        if self.log.term_at(on_majority) == Some(self.log.term) {
            self.commit_up_to(on_majority, ctx);
        }
        if from != ctx.id() && index < self.log.last_index() {
            self.replicate(from, ctx);
        }
    }

    /// The logs are sure to match up to the follower's commit index, so it goes back there.
    fn on_rejected(&mut self, from: NodeId, commit: usize, ctx: &mut Context<'_, Self>) {
        let Some(progress) = self.progress.get_mut(&from) else { return };
        let after = commit.max(progress.matched);
        if after < progress.after {
            progress.after = after;
            self.replicate(from, ctx);
        }
    }

    fn commit_up_to(&mut self, commit: usize, ctx: &mut Context<'_, Self>) {
        for index in self.store.index + 1..=commit {
            let Some(entry) = self.log.entry(index) else { break };
            (self.store.index, self.store.term) = (index, entry.term);
            self.commits.push((index, entry.term));

            let Some((id, operation)) = &entry.command else { continue };
            let reply = self.store.execute(operation);
            if let Some(token) = self.updates.remove(id) {
                ctx.reply(token, reply);
            }
        }

        if self.store.index >= self.log.snapshot.index + SNAPSHOT_EVERY {
            let snapshot = self.store.clone();
            self.log.write(LogRecord::Snapshot { snapshot, keeps_suffix: true }, ctx.machine());
        }
    }

    /// It may drop the request, which the origin repeats at each tick.
    fn on_read_index(&mut self, origin: NodeId, id: RequestId, ctx: &mut Context<'_, Self>) {
        let is_ready = self.store.term == self.log.term || self.off.contains("commit-before-read");
        let is_queued = self.unconfirmed.iter().any(|read| read.context.0 == id);
        if !self.leads() || !is_ready || is_queued {
            return;
        }

        if !self.off.contains("fresh-read-context") {
            self.read_serial += 1;
        }
        let (context, index) = ((id, self.read_serial), self.store.index);
        self.unconfirmed.push(UnconfirmedRead { context, origin, index, acks: BTreeSet::new() });
        self.send_heartbeats(ctx);
        self.on_heartbeat_ack(ctx.id(), context, ctx);
    }

    fn send_heartbeats(&self, ctx: &mut Context<'_, Self>) {
        if let Some(read) = self.unconfirmed.last() {
            ctx.broadcast(&Rpc::Heartbeat { term: self.log.term, context: read.context });
        }
    }

    /// A majority for one read also confirms all earlier ones.
    fn on_heartbeat_ack(&mut self, from: NodeId, acked: ReadContext, ctx: &mut Context<'_, Self>) {
        let Some(position) = self.unconfirmed.iter().position(|read| read.context == acked) else {
            return;
        };
        let acks = &mut self.unconfirmed[position].acks;
        acks.insert(from);
        if acks.len() > ctx.cluster_size() / 2 {
            for UnconfirmedRead { context, origin, index, .. } in
                self.unconfirmed.drain(..=position)
            {
                ctx.send(origin, Rpc::ReadAt { term: self.log.term, id: context.0, index });
            }
        }
    }
}
