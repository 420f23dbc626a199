//! Paxos for each key, without a leader or a log. As in the lightweight transactions of Scylla, a
//! decision is written to a table, and the Paxos state is pruned once every replica has learned it.
//! A proposal holds the whole row, so an unfinished one needs no separate repair.
//!
//! Source: Rystsov 2018, *`CASPaxos`: Replicated State Machines without logs*.

use std::collections::{BTreeMap, BTreeSet};

use elara::prelude::*;
use serde::{Deserialize, Serialize};

use super::common::{self, AGREEMENT, Durable, Recorded, SAFETY};
use crate::subject::{Bug, Subject, durable_store, replicas};

const ROUND_TIMEOUT: Duration = Duration::from_millis(200);
const BACKOFF_MAX_MS: u64 = 50;
const ATTEMPTS_MAX: u32 = 4;

const BUGS: &[Bug] = &[Bug {
    name: "prune-keeps-promise",
    about: "A replica prunes its promise together with a decision, and then accepts an older \
            proposal. Source: scylladb issue 6154.",
    violates: SAFETY,
}];

pub fn subject() -> Subject {
    let nodes = replicas(|config| Replica {
        prunes_promise: !config.is_on("prune-keeps-promise"),
        ..Replica::default()
    });

    let cluster = durable_store("lightweight-transactions", nodes)
        .generation_name("ballot")
        .always(AGREEMENT, common::agreement(|replica: &Replica| &replica.commits));
    Subject::new(cluster, BUGS)
}

/// Rows are ordered by the ballot that proposed them.
#[derive(Clone, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
pub struct Row {
    ballot: u64,
    /// The number of times that the value has changed.
    version: u64,
    value: Value,
}

#[derive(Clone, Debug, Default, Serialize, Deserialize)]
struct KeyState {
    promised: u64,
    accepted: Row,
    learned: Row,
}

#[derive(Debug, Default)]
struct Tables {
    /// The last ballot that it has used as a coordinator.
    used: u64,
    keys: BTreeMap<Value, KeyState>,
}

#[derive(Serialize, Deserialize)]
enum Record {
    Used(u64),
    Key(Value, KeyState),
}

impl Recorded for Tables {
    type Record = Record;

    fn apply(&mut self, record: Record) {
        match record {
            Record::Used(ballot) => self.used = ballot,
            Record::Key(key, state) => {
                self.keys.insert(key, state);
            }
        }
    }
}

#[derive(Debug)]
enum Phase {
    Preparing,
    /// With the reply that is due if the proposal is chosen.
    Accepting(Reply),
    Learning,
}

#[derive(Debug)]
struct Round {
    request: Request,
    attempt: u32,
    phase: Phase,
    /// The replicas that have answered in this phase.
    acks: BTreeSet<NodeId>,
    /// The latest row among the promises, and then the proposal.
    row: Row,
}

#[derive(Debug, Default)]
pub struct Replica {
    tables: Durable<Tables>,
    /// The highest ballot that it has seen.
    seen: u64,
    rounds: BTreeMap<u64, Round>,
    /// The values that it got chosen, by key and version.
    commits: Vec<((Value, u64), Value)>,
    prunes_promise: bool,
}

#[derive(Clone, Debug, Hash)]
pub enum Rpc {
    Prepare { ballot: u64, key: Value },
    Promise { ballot: u64, row: Row },
    Refused { ballot: u64, promised: u64 },
    Accept { key: Value, row: Row },
    Accepted { ballot: u64 },
    Learn { key: Value, row: Row },
    Learned { ballot: u64 },
    Prune { ballot: u64, key: Value },
}
impl Node for Replica {
    type Message = Rpc;
    /// The end of the round with this ballot.
    type Timer = u64;

    fn on_start(&mut self, ctx: &mut Context<'_, Self>) {
        self.tables.recover(ctx.machine());
        self.seen = self.tables.used;
    }

    fn on_request(&mut self, request: Request, ctx: &mut Context<'_, Self>) {
        self.start_round(request, 1, ctx);
    }

    /// An update that was proposed may still be chosen, so it is never tried again.
    fn on_timer(&mut self, ballot: u64, ctx: &mut Context<'_, Self>) {
        let Some(Round { request, attempt, phase, .. }) = self.rounds.remove(&ballot) else {
            return;
        };
        match phase {
            Phase::Learning => {}
            Phase::Accepting(_) if request.operation.function != functions::READ => {
                ctx.reply(request.token, Reply::Unknown("no-quorum"));
            }
            _ if attempt < ATTEMPTS_MAX => self.start_round(request, attempt + 1, ctx),
            _ => ctx.reply(request.token, Reply::Refused("no-quorum")),
        }
    }

    fn on_message(&mut self, from: NodeId, message: Rpc, ctx: &mut Context<'_, Self>) {
        match message {
            Rpc::Prepare { ballot, key } => self.on_prepare(from, ballot, key, ctx),
            Rpc::Promise { ballot, row } => self.on_promise(from, ballot, row, ctx),
            Rpc::Refused { ballot, promised } => {
                self.seen = self.seen.max(promised);
                if self.rounds.contains_key(&ballot) {
                    let backoff = 10 + ctx.random().below(BACKOFF_MAX_MS);
                    ctx.set_timer(ballot, Duration::from_millis(backoff));
                }
            }
            Rpc::Accept { key, row } => self.on_accept(from, key, row, ctx),
            Rpc::Accepted { ballot } => self.on_accepted(from, ballot, ctx),
            Rpc::Learn { key, row } => {
                let (ballot, mut state) = (row.ballot, self.state(&key));
                state.learned = state.learned.max(row);
                self.tables.write(Record::Key(key, state), ctx.machine());
                ctx.send(from, Rpc::Learned { ballot });
            }
            Rpc::Learned { ballot } => self.on_learned(from, ballot, ctx),
            Rpc::Prune { ballot, key } => self.prune(ballot, key, ctx),
        }
    }
}

fn send_to_all(message: Rpc, ctx: &mut Context<'_, Replica>) {
    ctx.broadcast(&message);
    ctx.send(ctx.id(), message);
}

impl Replica {
    fn state(&self, key: &Value) -> KeyState {
        self.tables.keys.get(key).cloned().unwrap_or_default()
    }

    fn start_round(&mut self, request: Request, attempt: u32, ctx: &mut Context<'_, Self>) {
        let ballot = common::next_ballot(self.seen, ctx.id(), ctx.cluster_size());
        self.seen = ballot;
        self.tables.write(Record::Used(ballot), ctx.machine());

        send_to_all(Rpc::Prepare { ballot, key: request.operation.key.clone() }, ctx);
        ctx.set_timer(ballot, ROUND_TIMEOUT);
        let (acks, row) = (BTreeSet::new(), Row::default());
        self.rounds.insert(ballot, Round { request, attempt, phase: Phase::Preparing, acks, row });
    }

    fn on_prepare(&mut self, from: NodeId, ballot: u64, key: Value, ctx: &mut Context<'_, Self>) {
        self.seen = self.seen.max(ballot);
        let state = self.state(&key);
        let promised = state.promised.max(state.learned.ballot);
        if ballot < promised {
            return ctx.send(from, Rpc::Refused { ballot, promised });
        }

        let row = Ord::max(&state.accepted, &state.learned).clone();
        self.tables.write(Record::Key(key, KeyState { promised: ballot, ..state }), ctx.machine());
        ctx.send(from, Rpc::Promise { ballot, row });
    }

    fn on_promise(&mut self, from: NodeId, ballot: u64, row: Row, ctx: &mut Context<'_, Self>) {
        let Some(round @ Round { phase: Phase::Preparing, .. }) = self.rounds.get_mut(&ballot)
        else {
            return;
        };
        if row > round.row {
            round.row = row;
        }
        round.acks.insert(from);
        if round.acks.len() <= ctx.cluster_size() / 2 {
            return;
        }

        let operation = &round.request.operation;
        let mut value = round.row.value.clone();
        round.phase = Phase::Accepting(common::execute(&mut value, operation));
        let version = round.row.version + u64::from(value != round.row.value);
        round.row = Row { ballot, version, value };
        round.acks.clear();
        send_to_all(Rpc::Accept { key: operation.key.clone(), row: round.row.clone() }, ctx);
    }

    fn on_accept(&mut self, from: NodeId, key: Value, row: Row, ctx: &mut Context<'_, Self>) {
        let (ballot, state) = (row.ballot, self.state(&key));
        if ballot < state.promised {
            return ctx.send(from, Rpc::Refused { ballot, promised: state.promised });
        }

        let state = KeyState { promised: ballot, accepted: row, ..state };
        self.tables.write(Record::Key(key, state), ctx.machine());
        ctx.send(from, Rpc::Accepted { ballot });
    }

    fn on_accepted(&mut self, from: NodeId, ballot: u64, ctx: &mut Context<'_, Self>) {
        let Some(round) = self.rounds.get_mut(&ballot) else { return };
        let Phase::Accepting(reply) = &round.phase else { return };
        round.acks.insert(from);
        if round.acks.len() <= ctx.cluster_size() / 2 {
            return;
        }

        let (key, row) = (round.request.operation.key.clone(), round.row.clone());
        self.commits.push(((key.clone(), row.version), row.value.clone()));
        ctx.reply(round.request.token, reply.clone());
        round.phase = Phase::Learning;
        round.acks.clear();
        send_to_all(Rpc::Learn { key, row }, ctx);
    }

    fn on_learned(&mut self, from: NodeId, ballot: u64, ctx: &mut Context<'_, Self>) {
        let Some(round) = self.rounds.get_mut(&ballot) else { return };
        round.acks.insert(from);
        if round.acks.len() == ctx.cluster_size() {
            send_to_all(Rpc::Prune { ballot, key: round.request.operation.key.clone() }, ctx);
            self.rounds.remove(&ballot);
            ctx.cancel_timer(ballot);
        }
    }

    /// Deletes the Paxos state that is no newer than `ballot`.
    fn prune(&mut self, ballot: u64, key: Value, ctx: &mut Context<'_, Self>) {
        let mut state = self.state(&key);
        if state.accepted.ballot <= ballot {
            state.accepted = Row::default();
        }
        if self.prunes_promise && state.promised <= ballot {
            state.promised = 0;
        }
        self.tables.write(Record::Key(key, state), ctx.machine());
    }
}
