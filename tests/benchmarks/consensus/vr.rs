//! Viewstamped Replication: normal operation, view change, recovery and state transfer.
//!
//! The log is only in memory, and a replica that restarts gets it from the others. So the cluster
//! makes progress only if at most a minority is down or recovering at once. The disk has nothing
//! but the view number; without `durable-view` it is not used at all, as in the paper.
//!
//! Source: Liskov and Cowling 2012, *Viewstamped Replication Revisited*, sections 4 and 5.2.

use std::collections::{BTreeMap, BTreeSet};

use elara::prelude::*;

use super::common::{AGREEMENT, Command, SAFETY, StateMachine, Storage};
use super::common::{agreement, majority, reached_by_majority};
use crate::subject::{Bug, Subject, durable_store, replicas};

const TICK: Duration = Duration::from_millis(50);
const VIEW_TIMEOUT: Duration = Duration::from_millis(300);

const BUGS: &[Bug] = &[
    Bug {
        name: "keep-log-until-transfer",
        about: "A replica that has missed a view change enters the view and truncates its log \
                    to its commit number before the new state arrives. Source: Vanlightly 2022, \
                    VR Revisited: State Transfer (part 3).",
        violates: SAFETY,
    },
    Bug {
        name: "last-normal-view",
        about: "A new primary takes the longest log, even if a shorter one is from a later \
                    view. Source: Liskov and Cowling 2012, Viewstamped Replication Revisited, \
                    section 4.2.",
        violates: SAFETY,
    },
    Bug {
        name: "durable-view",
        about: "A replica forgets that it has joined a view change, and recovers into the old \
                    view while its messages are on their way. Source: Michael et al. 2017, \
                    Recovering Shared Objects Without Stable Storage (extended), appendix B.1.",
        violates: SAFETY,
    },
];

pub fn subject() -> Subject {
    let nodes = replicas(|config| Replica {
        truncates_early: !config.is_on("keep-log-until-transfer"),
        takes_longest_log: !config.is_on("last-normal-view"),
        forgets_view: !config.is_on("durable-view"),
        ..Replica::default()
    })
    .may_stop(AtMost::Minority);

    let cluster = durable_store("vr", nodes)
        .assumes_no([Fault::PowerFailure])
        .generation_name("view")
        .always(AGREEMENT, agreement(|replica: &Replica| &replica.state));
    Subject::new(cluster, BUGS)
}

#[derive(Debug, Default)]
struct Replica {
    status: Status,
    view: u64,
    last_normal_view: u64,
    log: Vec<Command>,
    /// The commit number is the number of commands that it has executed.
    state: StateMachine,
    storage: Storage,
    /// On the primary: the length of each backup's log.
    prepared: BTreeMap<NodeId, usize>,
    /// The replicas that are known to have joined the view change.
    joined: BTreeSet<NodeId>,
    /// On the next primary: the last normal view and the log of each `DoViewChange`.
    offers: BTreeMap<NodeId, (u64, Vec<Command>)>,
    /// While it recovers: the view of each replica that has responded, and the log of a primary.
    responses: BTreeMap<NodeId, (u64, Option<Vec<Command>>)>,
    truncates_early: bool,
    takes_longest_log: bool,
    forgets_view: bool,
}

#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
enum Status {
    #[default]
    Normal,
    /// It does not have the log of its view yet.
    ViewChange,
    Recovering {
        nonce: u64,
    },
}

/// Each has the sender's view.
#[derive(Clone, Debug, Hash)]
enum VrMessage {
    Prepare { view: u64, op: usize, command: Command, commit: usize },
    PrepareOk { view: u64, op: usize },
    Commit { view: u64, op: usize, commit: usize },
    StartViewChange { view: u64 },
    DoViewChange { view: u64, last_normal_view: u64, log: Vec<Command> },
    StartView { view: u64, log: Vec<Command> },
    GetState { view: u64, after: usize },
    NewState { view: u64, after: usize, commands: Vec<Command> },
    Recovery { view: u64, nonce: u64 },
    RecoveryResponse { view: u64, nonce: u64, log: Option<Vec<Command>> },
}
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
enum Timer {
    Tick,
    ViewTimeout,
}

impl Node for Replica {
    type Message = VrMessage;
    type Timer = Timer;

    fn on_start(&mut self, ctx: &mut Context<'_, Self>) {
        if !ctx.is_first_start() {
            ctx.claim(Claim::Recovering);
        }
        if !self.forgets_view {
            self.view = self.storage.open(ctx.machine()).pop().unwrap_or(0);
        }

        if ctx.is_first_start() {
            self.become_normal(ctx);
        } else {
            self.status = Status::Recovering { nonce: ctx.random().word() };
        }
        self.tick(ctx);
    }

    fn on_timer(&mut self, timer: Timer, ctx: &mut Context<'_, Self>) {
        match timer {
            Timer::Tick => self.tick(ctx),
            Timer::ViewTimeout => self.join_view_change(self.view + 1, ctx),
        }
    }

    fn on_request(&mut self, request: Request, ctx: &mut Context<'_, Self>) {
        if !self.leads(ctx) {
            let primary = (self.status == Status::Normal).then(|| self.primary(ctx));
            ctx.reply(request.token, Reply::NotLeader(primary));
            return;
        }

        let command = self.state.command(request);
        self.log.push(command.clone());
        let (view, op, commit) = (self.view, self.log.len(), self.state.executed());
        ctx.broadcast(&VrMessage::Prepare { view, op, command, commit });
        self.advance_commit(ctx);
    }

    fn on_message(&mut self, from: NodeId, message: VrMessage, ctx: &mut Context<'_, Self>) {
        if let Status::Recovering { nonce: expected } = self.status {
            if let VrMessage::RecoveryResponse { view, nonce, log } = message
                && nonce == expected
            {
                self.responses.insert(from, (view, log));
                self.try_to_recover(ctx);
            }
            return;
        }

        match message {
            VrMessage::Prepare { view, op, command, commit } if view >= self.view => {
                self.hear_primary(view, ctx);
                if self.status == Status::Normal && op == self.log.len() + 1 {
                    self.log.push(command);
                }
                self.answer_primary(op, commit, ctx);
            }
            VrMessage::Commit { view, op, commit } if view >= self.view => {
                self.hear_primary(view, ctx);
                self.answer_primary(op, commit, ctx);
            }
            VrMessage::PrepareOk { view, op } if view == self.view && self.leads(ctx) => {
                let known = self.prepared.entry(from).or_default();
                *known = op.max(*known);
                self.advance_commit(ctx);
            }
            VrMessage::StartViewChange { view } if self.awaits(view) => {
                self.join_view_change(view, ctx);
                if self.joined.insert(from) && self.joined.len() == majority(ctx.cluster_size()) {
                    self.offer_log(ctx);
                }
            }
            VrMessage::DoViewChange { view, last_normal_view, log } if self.awaits(view) => {
                self.join_view_change(view, ctx);
                self.offers.insert(from, (last_normal_view, log));
                self.try_to_lead(ctx);
            }
            VrMessage::StartView { view, log } if self.awaits(view) => {
                self.enter_view(view, ctx);
                self.install(0, log, ctx);
            }
            VrMessage::GetState { view, after } if view == self.view && self.leads(ctx) => {
                let commands = self.log.iter().skip(after).cloned().collect();
                ctx.send(from, VrMessage::NewState { view, after, commands });
            }
            VrMessage::NewState { view, after, commands } if view == self.view => {
                self.install(after, commands, ctx);
            }
            VrMessage::Recovery { view, nonce } => {
                // The sender cannot go back to an earlier view, so the others must follow it.
                self.join_view_change(view, ctx);
                if self.status == Status::Normal {
                    let log = self.leads(ctx).then(|| self.log.clone());
                    ctx.send(from, VrMessage::RecoveryResponse { view: self.view, nonce, log });
                }
            }
            _ => {}
        }
    }
}

/// Normal operation and state transfer.
impl Replica {
    fn primary(&self, ctx: &Context<'_, Self>) -> NodeId {
        NodeId((self.view % ctx.cluster_size() as u64) as u32)
    }

    fn leads(&self, ctx: &Context<'_, Self>) -> bool {
        self.status == Status::Normal && self.primary(ctx) == ctx.id()
    }

    /// Sends the messages of its status, and repeats them until the status changes.
    fn tick(&self, ctx: &mut Context<'_, Self>) {
        let (view, op, commit) = (self.view, self.log.len(), self.state.executed());
        match self.status {
            Status::Normal if self.leads(ctx) => {
                ctx.broadcast(&VrMessage::Commit { view, op, commit });
            }
            Status::Normal => {}
            Status::ViewChange => {
                ctx.broadcast(&VrMessage::StartViewChange { view });
                if self.joined.len() >= majority(ctx.cluster_size()) {
                    self.offer_log(ctx);
                }
            }
            Status::Recovering { nonce } => ctx.broadcast(&VrMessage::Recovery { view, nonce }),
        }
        ctx.set_timer(Timer::Tick, TICK);
    }

    fn hear_primary(&mut self, view: u64, ctx: &mut Context<'_, Self>) {
        let has_missed_view_change = view > self.view;
        self.enter_view(view, ctx);
        ctx.set_timer(Timer::ViewTimeout, VIEW_TIMEOUT);

        if has_missed_view_change && self.truncates_early {
            self.log.truncate(self.state.executed());
            self.become_normal(ctx);
        }
    }

    /// Acknowledges the primary's log up to `op`, or asks for what it lacks.
    fn answer_primary(&mut self, op: usize, commit: usize, ctx: &mut Context<'_, Self>) {
        let (view, primary) = (self.view, self.primary(ctx));
        if self.status != Status::Normal {
            ctx.send(primary, VrMessage::GetState { view, after: self.state.executed() });
        } else if self.log.len() < op {
            ctx.send(primary, VrMessage::GetState { view, after: self.log.len() });
        } else {
            ctx.send(primary, VrMessage::PrepareOk { view, op });
            self.execute_up_to(commit, ctx);
        }
    }

    /// Takes a suffix of the primary's log. Within a view, its own log only grows.
    fn install(&mut self, after: usize, commands: Vec<Command>, ctx: &mut Context<'_, Self>) {
        if self.status != Status::Normal {
            self.log.truncate(after);
            self.become_normal(ctx);
        }

        let Some(known) = self.log.len().checked_sub(after) else { return };
        self.log.extend(commands.into_iter().skip(known));
        ctx.send(self.primary(ctx), VrMessage::PrepareOk { view: self.view, op: self.log.len() });
    }

    fn advance_commit(&mut self, ctx: &mut Context<'_, Self>) {
        let lengths = self.prepared.values().copied().chain([self.log.len()]);
        if let Some(commit) = reached_by_majority(lengths, ctx.cluster_size()) {
            self.execute_up_to(commit, ctx);
        }
    }

    fn execute_up_to(&mut self, commit: usize, ctx: &mut Context<'_, Self>) {
        for command in self.log.iter().take(commit).skip(self.state.executed()) {
            self.state.execute(command, ctx.machine());
        }
    }
}

/// View change and recovery.
impl Replica {
    /// Whether `view` has yet to start on this replica.
    fn awaits(&self, view: u64) -> bool {
        view > self.view || (view == self.view && self.status == Status::ViewChange)
    }

    /// Leaves its view for good, if `view` is later.
    fn enter_view(&mut self, view: u64, ctx: &mut Context<'_, Self>) {
        if view <= self.view {
            return;
        }
        if !self.forgets_view {
            self.storage.queue(&view);
            self.storage.flush(ctx.machine());
        }

        (self.view, self.status) = (view, Status::ViewChange);
        self.joined = BTreeSet::from([ctx.id()]);
        self.prepared.clear();
        self.offers.clear();

        let role = if self.primary(ctx) == ctx.id() { Role::Candidate } else { Role::Follower };
        ctx.claim_role(Generation(view), role);
        ctx.set_timer(Timer::ViewTimeout, VIEW_TIMEOUT);
    }

    fn join_view_change(&mut self, view: u64, ctx: &mut Context<'_, Self>) {
        if view > self.view {
            self.enter_view(view, ctx);
            self.tick(ctx);
        }
    }

    fn offer_log(&self, ctx: &mut Context<'_, Self>) {
        let (view, last_normal_view, log) = (self.view, self.last_normal_view, self.log.clone());
        ctx.send(self.primary(ctx), VrMessage::DoViewChange { view, last_normal_view, log });
    }

    /// Among a majority, the longest log of the latest normal view has every committed command.
    fn try_to_lead(&mut self, ctx: &mut Context<'_, Self>) {
        if self.offers.len() < majority(ctx.cluster_size()) || !self.offers.contains_key(&ctx.id())
        {
            return;
        }

        let offers = std::mem::take(&mut self.offers).into_values();
        let best = if self.takes_longest_log {
            offers.max_by_key(|(_, log)| log.len())
        } else {
            offers.max_by_key(|(last_normal_view, log)| (*last_normal_view, log.len()))
        };
        (_, self.log) = best.expect("a majority is not empty");

        self.become_normal(ctx);
        ctx.broadcast(&VrMessage::StartView { view: self.view, log: self.log.clone() });
    }

    fn become_normal(&mut self, ctx: &mut Context<'_, Self>) {
        (self.status, self.last_normal_view) = (Status::Normal, self.view);
        if self.leads(ctx) {
            ctx.claim_role(Generation(self.view), Role::Leader);
            ctx.cancel_timer(Timer::ViewTimeout);
        } else {
            ctx.claim_role(Generation(self.view), Role::Follower);
            ctx.set_timer(Timer::ViewTimeout, VIEW_TIMEOUT);
        }
    }

    /// It needs responses from a majority, among them the primary of the latest view.
    fn try_to_recover(&mut self, ctx: &mut Context<'_, Self>) {
        if self.responses.len() < majority(ctx.cluster_size()) {
            return;
        }
        let latest = self.responses.values().max_by_key(|(view, log)| (*view, log.is_some()));
        let Some((view, Some(log))) = latest.cloned() else { return };

        self.responses.clear();
        self.enter_view(view, ctx);
        self.install(0, log, ctx);

        // It claims no entries, so for the checkers its log is empty.
        ctx.claim(Claim::Recovered { last: LogIndex(0), applied: LogIndex(0), state: 0 });
    }
}
