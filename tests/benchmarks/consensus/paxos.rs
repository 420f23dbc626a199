//! Paxos without a leader: each slot of the log is an instance of single-decree Paxos.
//!
//! Each node is a proposer, an acceptor and a learner. It proposes its clients' oldest command for
//! the first slot whose value it does not know. It tries the next slot only when it has learned
//! that value, so no update is chosen twice.
//!
//! Source: Lamport 2001, *Paxos Made Simple*, section 2.

use std::collections::{BTreeMap, BTreeSet, VecDeque};

use elara::prelude::*;
use serde::{Deserialize, Serialize};

use super::common::{AGREEMENT, Command, SAFETY, StateMachine, Storage, agreement, majority};
use crate::subject::{Bug, Subject, durable_store, replicas};

/// A proposer starts a new ballot after one to two times this many milliseconds.
const RETRY_MS: u64 = 100;

const BUGS: &[Bug] = &[
    Bug {
        name: "accepted-ballot",
        about: "An acceptor has one number for the ballots that it has promised and accepted, \
                    so a promise makes an old value look recent. Source: efficient/epaxos#20.",
        violates: SAFETY,
    },
    Bug {
        name: "accept-raises-promise",
        about: "An acceptor that has missed a ballot's first phase accepts its value without \
                    promising it, so a lower ballot can replace the value. Source: Brooker 2021, \
                    The Bug in Paxos Made Simple.",
        violates: SAFETY,
    },
];

pub fn subject() -> Subject {
    let nodes = replicas(|config| Replica {
        has_one_ballot: !config.is_on("accepted-ballot"),
        accepts_without_promise: !config.is_on("accept-raises-promise"),
        ..Replica::default()
    });

    let cluster = durable_store("paxos", nodes)
        .generation_name("ballot")
        .always(AGREEMENT, agreement(|replica: &Replica| &replica.state));
    Subject::new(cluster, BUGS)
}

/// A round, and the proposer.
type Ballot = (u64, u32);
type Proposal = (Ballot, Command);

#[derive(Debug, Default)]
struct Replica {
    /// The chosen commands, without gaps.
    log: Vec<Command>,
    /// The acceptors of the slots after the log.
    acceptors: BTreeMap<usize, Acceptor>,
    /// The commands of its clients that are not chosen yet.
    pending: VecDeque<Command>,
    /// Its latest ballot for the first slot after the log.
    ballot: Ballot,
    phase: Phase,
    /// The highest round for which an acceptor of that slot has rejected it.
    rival_round: u64,
    state: StateMachine,
    storage: Storage,
    has_one_ballot: bool,
    accepts_without_promise: bool,
}

#[derive(Clone, Debug, Default, Serialize, Deserialize)]
struct Acceptor {
    promised: Ballot,
    accepted: Option<Proposal>,
}

#[derive(Debug, Default)]
enum Phase {
    #[default]
    Idle,
    Preparing {
        promises: BTreeMap<NodeId, Option<Proposal>>,
    },
    Accepting {
        command: Command,
        votes: BTreeSet<NodeId>,
    },
}

#[derive(Serialize, Deserialize)]
enum Record {
    Acceptor(usize, Acceptor),
    Chosen(Command),
}

#[derive(Clone, Debug, Hash)]
enum PaxosMessage {
    Prepare { slot: usize, ballot: Ballot },
    Promise { slot: usize, ballot: Ballot, accepted: Option<Proposal> },
    Accept { slot: usize, ballot: Ballot, command: Command },
    Accepted { slot: usize, ballot: Ballot },
    Reject { slot: usize, promised: Ballot },
    Chosen { first: usize, commands: Vec<Command> },
    CatchUp { slot: usize },
}
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
struct Retry;

impl Node for Replica {
    type Message = PaxosMessage;
    type Timer = Retry;

    fn on_start(&mut self, ctx: &mut Context<'_, Self>) {
        for record in self.storage.open(ctx.machine()) {
            match record {
                Record::Acceptor(slot, acceptor) => _ = self.acceptors.insert(slot, acceptor),
                Record::Chosen(command) => self.execute(command, ctx),
            }
        }
    }

    fn on_timer(&mut self, _: Retry, ctx: &mut Context<'_, Self>) {
        self.start_ballot(ctx);
    }

    fn on_request(&mut self, request: Request, ctx: &mut Context<'_, Self>) {
        self.pending.push_back(self.state.command(request));
        if matches!(self.phase, Phase::Idle) {
            self.start_ballot(ctx);
        }
    }

    fn on_message(&mut self, from: NodeId, message: PaxosMessage, ctx: &mut Context<'_, Self>) {
        use PaxosMessage::{Accept, Accepted, CatchUp, Chosen, Prepare, Promise, Reject};

        let next = self.log.len();
        match message {
            Prepare { slot, .. } | Accept { slot, .. } | CatchUp { slot } if slot < next => {
                ctx.send(from, Chosen { first: slot, commands: self.log[slot..].to_vec() });
            }
            Prepare { slot, ballot } => self.on_prepare(slot, ballot, ctx),
            Accept { slot, ballot, command } => self.on_accept(slot, ballot, command, ctx),
            Promise { slot, ballot, accepted } if (slot, ballot) == (next, self.ballot) => {
                self.on_promise(from, accepted, ctx);
            }
            Accepted { slot, ballot } if (slot, ballot) == (next, self.ballot) => {
                self.on_accepted(from, ctx);
            }
            Reject { slot, promised: (round, _) } if slot == next => {
                self.rival_round = self.rival_round.max(round);
            }
            Chosen { first, .. } if first > next => ctx.send(from, CatchUp { slot: next }),
            Chosen { first, commands } if first + commands.len() > next => {
                self.learn(&commands[next - first..], ctx);
            }
            _ => {}
        }
    }
}

/// The proposer.
impl Replica {
    fn start_ballot(&mut self, ctx: &mut Context<'_, Self>) {
        if self.pending.is_empty() {
            self.phase = Phase::Idle;
            ctx.cancel_timer(Retry);
            return;
        }

        let slot = self.log.len();
        let (round, _) = self.acceptors.entry(slot).or_default().promised;
        self.ballot = (round.max(self.rival_round) + 1, ctx.id().0);
        self.phase = Phase::Preparing { promises: BTreeMap::new() };

        // Its own promise is durable first, so it never uses a ballot again after a restart.
        self.on_prepare(slot, self.ballot, ctx);
        ctx.broadcast(&PaxosMessage::Prepare { slot, ballot: self.ballot });

        let delay = Duration::from_millis(RETRY_MS + ctx.random().below(RETRY_MS));
        ctx.set_timer(Retry, delay);
    }

    fn on_promise(
        &mut self,
        from: NodeId,
        accepted: Option<Proposal>,
        ctx: &mut Context<'_, Self>,
    ) {
        let Phase::Preparing { promises } = &mut self.phase else { return };
        promises.insert(from, accepted);
        if promises.len() < majority(ctx.cluster_size()) {
            return;
        }

        let highest = promises.values().flatten().max_by_key(|(ballot, _)| *ballot);
        let command = highest.map_or(&self.pending[0], |(_, command)| command).clone();
        self.phase = Phase::Accepting { command: command.clone(), votes: BTreeSet::new() };

        let (slot, ballot) = (self.log.len(), self.ballot);
        ctx.broadcast(&PaxosMessage::Accept { slot, ballot, command: command.clone() });
        self.on_accept(slot, ballot, command, ctx);
    }

    fn on_accepted(&mut self, from: NodeId, ctx: &mut Context<'_, Self>) {
        let Phase::Accepting { command, votes } = &mut self.phase else { return };
        votes.insert(from);
        if votes.len() < majority(ctx.cluster_size()) {
            return;
        }

        let commands = [command.clone()];
        ctx.broadcast(&PaxosMessage::Chosen { first: self.log.len(), commands: commands.to_vec() });
        self.learn(&commands, ctx);
    }
}

/// The acceptor.
impl Replica {
    fn on_prepare(&mut self, slot: usize, ballot: Ballot, ctx: &mut Context<'_, Self>) {
        let (proposer, acceptor) = (NodeId(ballot.1), self.acceptors.entry(slot).or_default());
        if ballot <= acceptor.promised {
            ctx.send(proposer, PaxosMessage::Reject { slot, promised: acceptor.promised });
            return;
        }

        let mut accepted = acceptor.accepted.clone();
        if self.has_one_ballot {
            accepted = accepted.map(|(_, command)| (acceptor.promised, command));
        }
        acceptor.promised = ballot;

        self.persist(slot, ctx);
        ctx.send(proposer, PaxosMessage::Promise { slot, ballot, accepted });
    }

    fn on_accept(
        &mut self,
        slot: usize,
        ballot: Ballot,
        command: Command,
        ctx: &mut Context<'_, Self>,
    ) {
        let (proposer, acceptor) = (NodeId(ballot.1), self.acceptors.entry(slot).or_default());
        if ballot < acceptor.promised {
            ctx.send(proposer, PaxosMessage::Reject { slot, promised: acceptor.promised });
            return;
        }

        acceptor.accepted = Some((ballot, command));
        if !self.accepts_without_promise {
            acceptor.promised = ballot;
        }

        self.persist(slot, ctx);
        ctx.send(proposer, PaxosMessage::Accepted { slot, ballot });
    }

    fn persist(&mut self, slot: usize, ctx: &mut Context<'_, Self>) {
        self.storage.queue(&Record::Acceptor(slot, self.acceptors[&slot].clone()));
        self.storage.flush(ctx.machine());
    }
}

/// The learner.
impl Replica {
    /// Extends the log. That needs no flush, because the acceptors' records determine the values.
    fn learn(&mut self, commands: &[Command], ctx: &mut Context<'_, Self>) {
        for command in commands {
            self.storage.queue(&Record::Chosen(command.clone()));
            self.execute(command.clone(), ctx);
        }

        self.rival_round = 0;
        self.start_ballot(ctx);
    }

    fn execute(&mut self, command: Command, ctx: &mut Context<'_, Self>) {
        self.state.execute(&command, ctx.machine());
        self.pending.retain(|pending| *pending != command);
        self.acceptors.remove(&self.log.len());
        self.log.push(command);
    }
}
