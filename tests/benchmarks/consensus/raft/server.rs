//! A server's state, messages and events, after figure 2 of the Raft paper.

use std::collections::BTreeSet;

use elara::prelude::*;

use super::membership::Change;
use super::storage::{Entry, Payload, Position, Record, Storage};

pub type Ctx<'a> = Context<'a, Server>;

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Variant {
    Plain,
    /// With pre-vote and check-quorum.
    PreVote,
    /// With single-server membership changes.
    Members,
}

/// In all messages, also those of a pre-vote, `term` is the sender's current term.
#[derive(Clone, Debug, Hash)]
pub enum Rpc {
    RequestPreVote { term: u64, last: Position },
    PreVote { term: u64, granted: bool },
    RequestVote { term: u64, last: Position },
    Vote { term: u64, granted: bool },
    AppendEntries { term: u64, previous: Position, entries: Vec<Entry>, commit_index: usize },
    Appended { term: u64, match_index: usize },
    Rejected { term: u64, next_index: usize },
}

impl Rpc {
    fn term(&self) -> u64 {
        match *self {
            Self::RequestPreVote { term, .. }
            | Self::PreVote { term, .. }
            | Self::RequestVote { term, .. }
            | Self::Vote { term, .. }
            | Self::AppendEntries { term, .. }
            | Self::Appended { term, .. }
            | Self::Rejected { term, .. } => term,
        }
    }
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub enum Timer {
    Election,
    Heartbeat,
    CheckQuorum,
}

#[derive(Debug)]
pub struct Server {
    pub variant: Variant,
    /// The safeguards that are off.
    off: Vec<&'static str>,

    pub storage: Storage,
    pub role: Role,
    /// The leader that it follows, and when it last heard from it.
    pub leader: Option<(NodeId, LocalTime)>,
    pub commit_index: usize,
    pub map: ReplicatedMap,

    /// Its supporters, while it holds a pre-vote.
    pub pre_votes: Option<BTreeSet<NodeId>>,
    pub votes: Vec<NodeId>,

    pub next_index: Vec<usize>,
    pub match_index: Vec<usize>,
    /// The followers that have responded since the last quorum check.
    pub responsive: BTreeSet<NodeId>,
    pub change: Option<Change>,
}

impl Server {
    pub fn new(variant: Variant, off: Vec<&'static str>) -> Self {
        Self {
            variant,
            off,
            storage: Storage::default(),
            role: Role::Follower,
            leader: None,
            commit_index: 0,
            map: ReplicatedMap::default(),
            pre_votes: None,
            votes: Vec::new(),
            next_index: Vec::new(),
            match_index: Vec::new(),
            responsive: BTreeSet::new(),
            change: None,
        }
    }

    pub fn is_off(&self, safeguard: &str) -> bool {
        self.off.contains(&safeguard)
    }

    pub fn is_majority<'a>(&self, servers: impl IntoIterator<Item = &'a NodeId>) -> bool {
        let members = self.storage.members();
        servers.into_iter().filter(|server| members.contains(server)).count() > members.len() / 2
    }

    pub fn persist(&mut self, record: Record, ctx: &mut Ctx<'_>) {
        self.storage.persist(record, ctx.machine());
    }
}

impl Node for Server {
    type Message = Rpc;
    type Timer = Timer;

    fn on_start(&mut self, ctx: &mut Ctx<'_>) {
        self.storage.recover(ctx.machine());
        self.match_index = vec![0; ctx.cluster_size()];

        self.become_follower(ctx);
        Self::reset_election_timer(ctx);
    }

    fn on_message(&mut self, from: NodeId, message: Rpc, ctx: &mut Ctx<'_>) {
        if message.term() > self.storage.term {
            self.persist(Record::Term(message.term()), ctx);
            self.become_follower(ctx);
        }

        let is_current = message.term() == self.storage.term;
        let is_leading = is_current && self.role == Role::Leader;
        match message {
            Rpc::RequestPreVote { term, last } => self.on_request_pre_vote(from, term, last, ctx),
            Rpc::PreVote { granted: true, .. } if is_current => self.count_pre_vote(from, ctx),
            Rpc::RequestVote { term, last } => self.on_request_vote(from, term, last, ctx),
            Rpc::Vote { term, granted: true } => self.count_vote(from, term, ctx),
            Rpc::AppendEntries { previous, entries, commit_index, .. } if is_current => {
                self.follow(from, ctx);
                self.on_append_entries(from, (previous, entries), commit_index, ctx);
            }
            Rpc::AppendEntries { previous, .. } => self.reject(from, previous, ctx),
            Rpc::Appended { match_index, .. } if is_leading => {
                self.on_appended(from, match_index, ctx);
            }
            Rpc::Rejected { next_index, .. } if is_leading => {
                self.on_rejected(from, next_index, ctx);
            }
            _ => {}
        }
    }

    fn on_timer(&mut self, timer: Timer, ctx: &mut Ctx<'_>) {
        let is_leader = self.role == Role::Leader;
        match timer {
            Timer::Election if !is_leader => self.on_election_timeout(ctx),
            Timer::Heartbeat if is_leader => {
                self.send_heartbeats(ctx);
                // A sole member gets no acknowledgements, so it commits here.
                self.advance_commit_index(ctx);
            }
            Timer::CheckQuorum if is_leader => self.check_quorum(ctx),
            _ => {}
        }
    }

    fn on_request(&mut self, request: Request, ctx: &mut Ctx<'_>) {
        if self.role != Role::Leader {
            let leader = self.leader.map(|(leader, _)| leader);
            return ctx.reply(request.token, Reply::NotLeader(leader));
        }
        if request.operation.function == functions::RECONFIGURE {
            return self.on_reconfigure(&request, ctx);
        }

        let command = String::from_utf8(self.map.command(request)).expect("commands are text");
        self.propose(Payload::Command(command), ctx);
    }
}
