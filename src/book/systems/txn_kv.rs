//! txn-kv: transactions over partitions, as in Spanner and CockroachDB.
//!
//! Keys are in partitions, and each partition belongs to a *group*: a Raft group with a replica on
//! every node. So a single failure makes no partition unavailable. Any node coordinates the
//! transactions that clients send to it. It runs two-phase commit with the leaders of the groups
//! that own the keys, and logs the decision in the first of these groups. If the coordinator fails,
//! the leaders notice its abandoned transactions, look up the decision, and finish them.
//!
//! Partitions can move between groups: see [`ownership`]. A coordinator routes a key by its local
//! replicas of the groups, which may be stale. So each request carries the epoch of the range, and
//! a group refuses the request unless it owns the range in that epoch.
//!
//! A transaction that needs a locked key is refused, and its client retries. Nothing waits for a
//! lock, so there is no deadlock.

pub mod ablations;
mod admission;
pub mod command;
mod coordinator;
pub mod description;
mod moves;
pub mod ownership;
mod routing;
pub mod store;
pub mod transaction;
mod variables;

use std::time::Duration;

use elara_base::claim::agreement::Agreement;
use elara_base::node::context::Context;
use elara_base::node::disk::{DiskResult, DiskTicket};
use elara_base::node::note::{Note, NoteKind};
use elara_base::node::{Message, Node, Reply, Request};
use elara_base::primitives::ids::{Generation, GroupId, NodeId};
use elara_base::primitives::sorted::SortedMap;
use elara_base::primitives::text::Text;
use elara_base::primitives::time::{LocalTime, WallTime};
use elara_patterns::clock_bound_wait::ClockBoundWait;
use elara_patterns::fixed_partitions::FixedPartitions;
use elara_patterns::hybrid_clock::{HybridClock, HybridTime};
use elara_patterns::key_range_partitions::KeyInterval;

use crate::components::codec::MESSAGE_HEADER_BYTES;
use crate::components::durable_clock::{DurableClock, IssueTimestamp};
use crate::components::encodable::Encodable;
use crate::components::group::{Group, GroupInput, GroupTimer};
use crate::components::raft::messages::RaftMessage;
use crate::components::raft::options::Rules;
use crate::components::raft::{Raft, RaftSettings};
use crate::components::storage::{ReadAttempts, stop_on_failure};
use crate::txn_kv::admission::Waiter;
use crate::txn_kv::command::{TransactionId, TxnCommand};
use crate::txn_kv::ownership::{GroupRanges, Partitioning};
use crate::txn_kv::store::{CommandResult, Store};
use crate::txn_kv::transaction::{Phase, Transaction};

/// The coverage points of the coordinators.
pub const COVERAGE_POINTS: &[&str] = &[
    "txn.aborted",
    "txn.committed",
    "txn.hidden",
    "txn.left-behind",
    "txn.partition-moved",
    "txn.range-split",
    "txn.read-waited",
    "txn.several-groups",
];

/// The settings of a node.
#[derive(Clone)]
pub struct Settings {
    /// How many groups there are.
    pub groups: u32,
    /// How keys are partitioned.
    pub partitioning: Partitioning,
    /// How many groups have partitions at first.
    pub initial_groups: u32,
    /// The engine of each group.
    pub engine: RaftSettings,
    /// How long a coordinator waits for the groups.
    pub deadline: Duration,
}

impl Settings {
    fn tick_interval(&self) -> Duration {
        self.deadline / 25
    }

    fn retry_interval(&self) -> Duration {
        self.deadline / 5
    }
}

/// The rules that an ablation may replace; the defaults are sound.
#[derive(Clone, Copy)]
pub struct Parts {
    /// The rules of Raft in each group.
    pub raft: Rules,
    /// How keys are partitioned, given the configured way.
    pub partitioning: fn(Partitioning) -> Partitioning,
    /// The first phase of a transaction that changes something.
    pub first_phase: fn() -> Phase,
    /// How a node's clock issues timestamps.
    pub issue_timestamp: IssueTimestamp,
    /// The end of the commit wait: a transaction with this timestamp stays hidden until then.
    pub commit_wait_until: fn(HybridTime) -> WallTime,
    /// The time of the snapshot that a reader sees, given the time that it requests.
    pub read_at: fn(HybridTime) -> HybridTime,
    /// The partition of a key with this hash.
    pub partition: fn(&FixedPartitions<GroupId>, u64) -> u64,
    /// Whether a group serves a key, given its range with this key (if any) and the epoch in the
    /// coordinator's request.
    pub serves: fn(Option<KeyInterval>, Generation) -> bool,
}

impl Default for Parts {
    fn default() -> Self {
        Self {
            raft: Rules::default(),
            partitioning: |configured| configured,
            first_phase: || Phase::Prepare,
            issue_timestamp: HybridClock::now,
            commit_wait_until: HybridTime::time,
            read_at: |at| at,
            partition: FixedPartitions::partition,
            serves: |range, epoch| range.is_some_and(|range| range.epoch == epoch),
        }
    }
}

/// A message between nodes.
#[derive(Clone, Debug, Hash)]
pub enum TxnMessage {
    /// Between the engines of a group.
    Group(GroupId, RaftMessage<TxnCommand>),
    /// A request from a coordinator to the leader of a group.
    Ask(TransactionId, GroupId, TxnCommand),
    /// The response to the coordinator.
    Answer(TransactionId, GroupId, CommandResult),
}

impl Message for TxnMessage {
    fn kind(&self) -> &'static str {
        match self {
            Self::Group(_, message) => message.kind(),
            Self::Ask(_, _, command) => match command {
                TxnCommand::Read { .. } => "read",
                TxnCommand::Prepare { .. } => "prepare",
                TxnCommand::Decide { .. } => "decide",
                TxnCommand::Finish { .. } => "finish",
                TxnCommand::Place { .. } => "place",
                TxnCommand::Release { .. } => "release",
                TxnCommand::Adopt { .. } => "adopt",
                TxnCommand::Released { .. } => "released",
                TxnCommand::Split { .. } => "split",
                TxnCommand::Execute { .. } => "execute",
            },
            Self::Answer(..) => "answer",
        }
    }

    fn size(&self) -> usize {
        let content = match self {
            Self::Group(_, message) => return message.size(),
            Self::Ask(_, _, command) => command.encoded_size(),
            Self::Answer(
                _,
                _,
                CommandResult::Values(results)
                | CommandResult::Yes(_, results)
                | CommandResult::Executed(_, results),
            ) => results.encoded_size(),
            Self::Answer(..) => 0,
        };
        MESSAGE_HEADER_BYTES + content
    }
}

impl From<(GroupId, RaftMessage<TxnCommand>)> for TxnMessage {
    fn from((group, message): (GroupId, RaftMessage<TxnCommand>)) -> Self {
        Self::Group(group, message)
    }
}

/// The purpose of a timer.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub enum Timer {
    /// A timer of a group.
    Group(GroupId, GroupTimer),
    /// Background work: retries requests, recovers abandoned transactions, and moves partitions.
    Tick,
    /// The end of the earliest commit wait.
    CommitWait,
}

impl From<(GroupId, GroupTimer)> for Timer {
    fn from((group, timer): (GroupId, GroupTimer)) -> Self {
        Self::Group(group, timer)
    }
}

type TxnGroup = Group<Raft<TxnCommand>, Store, Waiter>;

/// A node of txn-kv.
pub struct TxnKv {
    /// This node, once it has started.
    id: NodeId,
    settings: Settings,
    parts: Parts,
    groups: Vec<TxnGroup>,
    /// `None` until the disk has been read.
    clock: Option<DurableClock>,
    /// The attempts to read the clock's file.
    read_attempts: ReadAttempts,
    transactions: SortedMap<TransactionId, Transaction>,
    /// For each group that this node leads: its ranges at the last request for a move or a split,
    /// and the time of that request.
    last_move_requests: SortedMap<GroupId, (GroupRanges, LocalTime)>,
    /// The ranges that this node serves, as of its last claim.
    claimed_ranges: SortedMap<u64, KeyInterval>,
    commit_waits: ClockBoundWait<(TransactionId, HybridTime)>,
    tick_due: LocalTime,
}

type Ctx<'a> = Context<'a, TxnKv>;

impl TxnKv {
    /// A node that has not started yet.
    #[must_use]
    pub fn new(settings: Settings, parts: Parts) -> Self {
        Self {
            id: NodeId::default(),
            settings,
            parts,
            groups: Vec::new(),
            clock: None,
            read_attempts: ReadAttempts::NONE,
            transactions: SortedMap::new(),
            last_move_requests: SortedMap::new(),
            claimed_ranges: SortedMap::new(),
            commit_waits: ClockBoundWait::default(),
            tick_due: LocalTime::ZERO,
        }
    }

    /// Reads the clock's last timestamp from disk. If that fails, the next tick retries.
    fn start_clock(&mut self, ctx: &mut Ctx<'_>) -> DiskResult {
        let retries = self.read_attempts.retries();
        let started = DurableClock::start(self.parts.issue_timestamp, retries, ctx.machine());
        self.clock = self.read_attempts.result(started)?;
        Ok(())
    }

    /// Reads the clock and the logs of all groups from disk.
    fn start(&mut self, ctx: &mut Ctx<'_>) -> DiskResult {
        self.start_clock(ctx)?;
        for group in (0..self.settings.groups).map(GroupId) {
            self.handle_group(group, GroupInput::Timer(GroupTimer::Start), ctx)?;
        }
        Ok(())
    }

    /// Starts to coordinate a client's request, or refuses it.
    fn begin(&mut self, request: Request, ctx: &mut Ctx<'_>) -> DiskResult {
        // The first phase, and the reads and changes for each group that owns some of the keys.
        let (phase, accesses) = match self.plan(&request.operation, ctx) {
            Ok(plan) => plan,
            Err(reply) => {
                ctx.reply(request.token, reply);
                return Ok(());
            }
        };

        let Some(clock) = &mut self.clock else {
            ctx.reply(request.token, Reply::Refused("the disk is not read yet"));
            return Ok(());
        };

        // Set the deadline first, because issuing a timestamp may wait for the disk. The deadline
        // must pass before other nodes recover the transaction, a fixed time after its timestamp.
        let deadline = ctx.now() + self.settings.deadline;
        let began = clock.now(ctx.machine())?;
        if phase == Phase::Read {
            ctx.note(|| Note::from(format!("reads the state of {began}")).kind(NoteKind::Routine));
            ctx.note_if(|| self.note_on_scattered_read(&accesses));
        }

        let id = TransactionId { began, number: ctx.random().word() };
        if accesses.len() > 1 {
            ctx.cover("txn.several-groups");
        }
        if phase == Phase::Execute {
            ctx.note(|| match accesses.len() {
                1 => "has a transaction executed at once, without a commit wait".into(),
                groups => format!("lets {groups} groups each execute its part, without a vote"),
            });
        }
        if phase == Phase::Prepare {
            let participants = accesses.len() as u32;
            ctx.claim(Agreement::Began { transaction: id.number, participants });
        }

        self.transactions.insert(id, Transaction::new(Some(request), accesses, phase, deadline));
        self.send_requests(id, ctx);
        Ok(())
    }

    /// Passes an input to a group, and sends its results to the coordinators that wait for them.
    fn handle_group(
        &mut self,
        group: GroupId,
        input: GroupInput<Raft<TxnCommand>, Waiter>,
        ctx: &mut Ctx<'_>,
    ) -> DiskResult {
        let replica = &mut self.groups[group.0 as usize];
        replica.handle(input, ctx)?;
        for (Waiter { coordinator, id, .. }, answer) in replica.take_results() {
            ctx.send(coordinator, TxnMessage::Answer(id, group, answer));
        }
        Ok(())
    }

    fn schedule_tick(&mut self, ctx: &mut Ctx<'_>) {
        self.tick_due = ctx.now() + self.settings.tick_interval();
        ctx.set_timer(Timer::Tick, self.settings.tick_interval());
    }

    /// Does the periodic background work: see `Timer::Tick`.
    fn tick(&mut self, ctx: &mut Ctx<'_>) -> DiskResult {
        let due = self.tick_due;
        self.schedule_tick(ctx);
        if self.clock.is_none() {
            self.start_clock(ctx)?;
        }

        self.recover_abandoned(ctx);
        self.move_ranges(ctx);
        // Tell the checkers which ranges this node serves.
        self.claim_owned(ctx);
        self.check_deadlines(due, ctx);
        Ok(())
    }
}

impl Node for TxnKv {
    type Message = TxnMessage;
    type Timer = Timer;

    /// Creates this node's replica of each group, and reads the disk.
    fn on_start(&mut self, ctx: &mut Ctx<'_>) {
        self.id = ctx.id();

        let partitioning = self.partitioning();
        let nodes = ctx.cluster_size() as u32;
        let initial_count = self.settings.initial_groups.min(self.settings.groups);
        let initial_groups: Vec<GroupId> = (0..initial_count).map(GroupId).collect();
        let new_group = |number: u32| {
            let mut engine =
                RaftSettings { rules: self.parts.raft, ..self.settings.engine.clone() };
            engine.options.directory = format!("group-{number}");
            // This spreads the leaders over the nodes, until faults change that.
            engine.options.first_leader.get_or_insert(NodeId(number % nodes));

            let id = GroupId(number);
            let ownership = GroupRanges::initial(id, partitioning, &initial_groups);
            Group::new(id, engine, Store::new(self.parts, ownership))
        };
        self.groups = (0..self.settings.groups).map(new_group).collect();

        let started = self.start(ctx);
        self.schedule_tick(ctx);
        stop_on_failure(started, ctx.machine());
    }

    fn on_message(&mut self, from: NodeId, message: TxnMessage, ctx: &mut Ctx<'_>) {
        let result = match message {
            TxnMessage::Group(group, message) => {
                self.handle_group(group, GroupInput::Message(from, message), ctx)
            }
            TxnMessage::Ask(id, group, command) => {
                self.admit_command(from, id, group, command, ctx)
            }
            TxnMessage::Answer(id, group, answer) => self.on_response(id, group, answer, ctx),
        };
        stop_on_failure(result, ctx.machine());
    }

    fn on_timer(&mut self, timer: Timer, ctx: &mut Ctx<'_>) {
        let result = match timer {
            Timer::Group(group, timer) => self.handle_group(group, GroupInput::Timer(timer), ctx),
            Timer::Tick => self.tick(ctx),
            Timer::CommitWait => {
                self.end_commit_waits(ctx);
                Ok(())
            }
        };
        stop_on_failure(result, ctx.machine());
    }

    fn on_request(&mut self, request: Request, ctx: &mut Ctx<'_>) {
        let result = self.admit_request(request, ctx);
        stop_on_failure(result, ctx.machine());
    }

    fn on_disk(&mut self, ticket: DiskTicket, result: DiskResult, ctx: &mut Ctx<'_>) {
        let result = self.handle_group(ticket.group, GroupInput::Disk(ticket, result), ctx);
        stop_on_failure(result, ctx.machine());
    }

    fn variables(&self) -> Vec<(&'static str, Vec<Text>)> {
        self.shown_variables()
    }

    fn waits_for(&self) -> String {
        self.groups.iter().map(Group::waits_for).collect::<Vec<_>>().join("; ")
    }
}
