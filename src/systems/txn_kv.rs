//! txn-kv: transactions over partitions, as in Spanner and CockroachDB.
//!
//! Keys are in partitions, and each partition belongs to a *group*: a replicated log with a copy on every node. So a single
//! failure makes no partition unavailable. A client may ask any node: it coordinates the transaction, asks the leaders of the
//! groups that have the keys, and writes its decision into the log of the first of them. If the coordinator fails, the leaders
//! of the groups notice its unfinished transactions, look up the decision, and finish them.
//!
//! Partitions can move between groups: see [`ownership`]. A coordinator looks up the group of a key in its own copies of the
//! groups, which may be out of date. So each request contains the number of the range that the coordinator knows, and a group
//! that no longer has this range refuses the request.
//!
//! A transaction that needs a locked key is refused, and its client retries. Nothing waits for a lock, so there is no deadlock.

pub mod ablations;
pub mod command;
mod coordinator;
pub mod description;
mod moves;
pub mod ownership;
pub mod store;
pub mod transaction;

use std::time::Duration;

use crate::claim::agreement::Agreement;
use crate::claim::ownership::Ownership as OwnershipClaim;
use crate::components::codec::MESSAGE_HEADER_BYTES;
use crate::components::durable_clock::{DurableClock, IssueTimestamp};
use crate::components::encodable::Encodable;
use crate::components::group::{Group, GroupInput, GroupTimer};
use crate::components::raft::messages::RaftMessage;
use crate::components::raft::{Raft, RaftSettings};
use crate::components::storage::{ReadAttempts, stop_on_failure};
use crate::history::{Operation, Value, functions};
use crate::kernel::digest::Digest;
use crate::kernel::ids::{Generation, GroupId, NodeId};
use crate::kernel::sorted::SortedMap;
use crate::kernel::time::{LocalTime, WallTime};
use crate::node::context::Context;
use crate::node::disk::{DiskResult, DiskTicket};
use crate::node::note::{Note, NoteKind};
use crate::node::{Message, Node, Reply, Request};
use crate::patterns::clock_bound_wait::ClockBoundWait;
use crate::patterns::fixed_partitions::FixedPartitions;
use crate::patterns::hybrid_clock::{HybridClock, HybridTime};
use crate::patterns::key_range_partitions::KeyInterval;
use crate::txn_kv::command::{TransactionId, TransactionStep, TxnCommand, reads_and_changes};
use crate::txn_kv::ownership::{Ownership, Partitioning, point_in_order};
use crate::txn_kv::store::{CommandResult, Commitment, Store};
use crate::txn_kv::transaction::{Phase, Transaction};

/// The coverage marks of the coordinators.
pub const MARKS: &[&str] = &[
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
    pub founding_groups: u32,
    /// The engine of each group.
    pub engine: RaftSettings,
    /// How long a coordinator waits for the groups.
    pub deadline: Duration,
}

/// The rules that an ablation may replace; the defaults are sound.
#[derive(Clone, Copy)]
pub struct Parts {
    /// When a group applies its part of a transaction.
    pub commitment: Commitment,
    /// How a node's clock issues timestamps.
    pub issue_timestamp: IssueTimestamp,
    /// The time that must have passed before a transaction with this timestamp is visible.
    pub hidden_until: fn(HybridTime) -> WallTime,
    /// The time of the snapshot that a reader sees, given the time that it requests.
    pub read_at: fn(HybridTime) -> HybridTime,
    /// The partition of a key with this hash.
    pub partition: fn(&FixedPartitions<GroupId>, u64) -> u64,
    /// Whether a group serves a key, given its range with this key (if it has one) and the range number that the coordinator
    /// knows.
    pub serves: fn(Option<KeyInterval>, Generation) -> bool,
}

impl Default for Parts {
    fn default() -> Self {
        Self {
            commitment: Commitment::WhenDecided,
            issue_timestamp: HybridClock::now,
            hidden_until: HybridTime::time,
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
    /// A coordinator asks the leader of a group.
    Ask(TransactionId, GroupId, TxnCommand),
    /// The answer.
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
            },
            Self::Answer(..) => "answer",
        }
    }

    fn size(&self) -> usize {
        let content = match self {
            Self::Group(_, message) => return message.size(),
            Self::Ask(_, _, command) => command.encoded_size(),
            Self::Answer(_, _, CommandResult::Values(results) | CommandResult::Yes(_, results)) => {
                results.encoded_size()
            }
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
    /// Background work: repeats requests, finishes transactions of failed coordinators, and moves partitions.
    Tick,
    /// A commit wait may be over.
    Passed,
}

impl From<(GroupId, GroupTimer)> for Timer {
    fn from((group, timer): (GroupId, GroupTimer)) -> Self {
        Self::Group(group, timer)
    }
}

/// The coordinator that waits for the answer of a group.
type Waiter = (NodeId, TransactionId);

type TxnGroup = Group<Raft<TxnCommand>, Store, Waiter>;

/// A node of txn-kv.
pub struct TxnKv {
    settings: Settings,
    parts: Parts,
    groups: Vec<TxnGroup>,
    /// `None` until the disk has been read.
    clock: Option<DurableClock>,
    /// The attempts to read the clock's file.
    attempts: ReadAttempts,
    transactions: SortedMap<TransactionId, Transaction>,
    /// For each group that this node leads: its ranges when this node last requested a step of a move, and the time of this
    /// request.
    moving: SortedMap<GroupId, (Ownership, LocalTime)>,
    /// The ranges that this node serves, as of its last claim.
    served: SortedMap<u64, KeyInterval>,
    hidden: ClockBoundWait<(TransactionId, HybridTime)>,
}

type Ctx<'a> = Context<'a, TxnKv>;

impl TxnKv {
    /// A node that has not started yet.
    #[must_use]
    pub fn new(settings: Settings, parts: Parts) -> Self {
        Self {
            settings,
            parts,
            groups: Vec::new(),
            clock: None,
            attempts: ReadAttempts::NONE,
            transactions: SortedMap::new(),
            moving: SortedMap::new(),
            served: SortedMap::new(),
            hidden: ClockBoundWait::default(),
        }
    }

    /// The point of a key (see [`ownership`]); `None` until the disk has been read.
    fn point_of(&self, key: &Value, ctx: &mut Ctx<'_>) -> Option<u64> {
        let Some(table) = &self.groups[0].state()?.ownership.table else {
            return Some(point_in_order(key));
        };
        let hash = Digest::of(key);
        let partition = (self.parts.partition)(table, hash);
        ctx.claim(OwnershipClaim::Mapped { key: hash, partition });
        Some(partition)
    }

    /// The group that has a key, as far as this node knows, and the number of its range; `None` while the key moves.
    fn owner_of(&self, point: u64) -> Option<(Generation, GroupId)> {
        let states = (0..).map(GroupId).zip(&self.groups);
        let owners = states.filter_map(|(group, it)| {
            let range = it.state()?.ownership.owned.find(point)?;
            Some((range.epoch, group))
        });
        owners.max()
    }

    /// The first phase of a request, and its steps by the group that has their keys.
    fn plan(
        &self,
        operation: &Operation,
        ctx: &mut Ctx<'_>,
    ) -> Result<(Phase, SortedMap<GroupId, Vec<TransactionStep>>), Reply> {
        const MALFORMED: Reply = Reply::Fail("malformed operation");
        if operation.function == functions::RECONFIGURE {
            let groups = self.groups_of(&operation.value).ok_or(MALFORMED)?;
            let table = self.groups[0].state().and_then(|state| state.ownership.table.as_ref());
            let after = table.map_or(Generation(0), |table| table.epoch);
            let steps = [(GroupId(0), Vec::new())].into_iter().collect();
            return Ok((Phase::Place { groups, after }, steps));
        }
        let all = reads_and_changes(operation).filter(|all| !all.is_empty()).ok_or(MALFORMED)?;
        let only_reads = all.iter().all(|(_, change)| change.is_none());
        let mut steps: SortedMap<GroupId, Vec<TransactionStep>> = SortedMap::new();
        for (index, (key, change)) in (0..).zip(all) {
            let point = self.point_of(&key, ctx);
            let owner = point.and_then(|point| Some((point, self.owner_of(point)?)));
            let (point, (epoch, group)) =
                owner.ok_or(Reply::Refused("a partition is not there yet"))?;
            steps.entry(group).or_default().push(TransactionStep {
                index,
                key: (point, key),
                change,
                epoch,
            });
        }
        Ok((if only_reads { Phase::Read } else { Phase::Prepare }, steps))
    }

    /// Reads the clock's last timestamp. If that fails, the next tick tries again.
    fn start_clock(&mut self, ctx: &mut Ctx<'_>) -> DiskResult {
        let (issue, retries) = (self.parts.issue_timestamp, self.attempts.retries());
        self.clock = self.attempts.result(DurableClock::start(issue, retries, ctx.machine()))?;
        Ok(())
    }

    fn begin(&mut self, request: Request, ctx: &mut Ctx<'_>) -> DiskResult {
        let (phase, steps) = match self.plan(&request.operation, ctx) {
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
        // Computed before the timestamp, because the clock may wait for the disk, and other nodes take over the transaction a
        // fixed time after its timestamp.
        let deadline = ctx.now() + self.settings.deadline;
        let began = clock.now(ctx.machine())?;
        if phase == Phase::Read {
            self.note_read(began, &steps, ctx);
        }
        let id = TransactionId { began, number: ctx.random().word() };
        if steps.len() > 1 {
            ctx.mark("txn.several-groups");
        }
        if phase == Phase::Prepare {
            let participants = steps.len() as u32;
            ctx.claim(Agreement::Began { transaction: id.number, participants });
        }
        self.transactions.insert(id, Transaction::new(Some(request), steps, phase, deadline));
        self.ask(id, ctx);
        Ok(())
    }

    /// Notes which snapshot a reader sees, or that this node looks for a key in the wrong partition.
    fn note_read(
        &self,
        began: HybridTime,
        steps: &SortedMap<GroupId, Vec<TransactionStep>>,
        ctx: &mut Ctx<'_>,
    ) {
        ctx.note(|| {
            let elsewhere = steps.values().flatten().find_map(|step| {
                let mut states = self.groups.iter().filter_map(Group::state);
                states.find_map(|state| state.other_partition(&step.key)).map(|other| (step, other))
            });
            let note = match elsewhere {
                None => Note::from(format!("reads the state of {began}")),
                Some((TransactionStep { key: (partition, key), .. }, other)) => {
                    Note::from(format!("looks for key {key} in partition {partition}"))
                        .contradicted_by(format!("its value is in partition {other}"))
                }
            };
            note.kind(NoteKind::Routine)
        });
    }

    /// Passes an input to a group, and sends its results to the coordinators that wait for them.
    fn handle_group(
        &mut self,
        group: GroupId,
        input: GroupInput<Raft<TxnCommand>, Waiter>,
        ctx: &mut Ctx<'_>,
    ) -> DiskResult {
        let it = &mut self.groups[group.0 as usize];
        it.handle(input, ctx)?;
        for ((coordinator, id), answer) in it.take_results() {
            ctx.send(coordinator, TxnMessage::Answer(id, group, answer));
        }
        Ok(())
    }

    fn tick(&mut self, ctx: &mut Ctx<'_>) -> DiskResult {
        ctx.set_timer(Timer::Tick, self.settings.deadline / 25);
        if self.clock.is_none() {
            self.start_clock(ctx)?;
        }
        self.take_over(ctx);
        self.move_ranges(ctx);
        self.claim_owned(ctx);
        self.check_deadlines(ctx);
        Ok(())
    }
}

impl Node for TxnKv {
    type Message = TxnMessage;
    type Timer = Timer;

    fn on_start(&mut self, ctx: &mut Ctx<'_>) {
        let (parts, partitioning) = (self.parts, self.settings.partitioning);
        let nodes = ctx.cluster_size() as u32;
        let founding = self.settings.founding_groups.min(self.settings.groups);
        let founding: Vec<GroupId> = (0..founding).map(GroupId).collect();
        let group = |number: u32| {
            let mut engine = self.settings.engine.clone();
            engine.options.directory = format!("group-{number}");
            // This spreads the leaders over the nodes, until faults change that.
            engine.options.first_leader.get_or_insert(NodeId(number % nodes));
            let id = GroupId(number);
            let ownership = Ownership::founded(id, partitioning, &founding);
            Group::new(id, engine, Store::new(parts, ownership))
        };
        self.groups = (0..self.settings.groups).map(group).collect();
        let started = self.start_clock(ctx);
        let started = started.and_then(|()| {
            let start = || GroupInput::Timer(GroupTimer::Start);
            (0..self.settings.groups)
                .try_for_each(|id| self.handle_group(GroupId(id), start(), ctx))
        });
        ctx.set_timer(Timer::Tick, self.settings.deadline / 25);
        stop_on_failure(started, ctx.machine());
    }

    fn on_message(&mut self, from: NodeId, message: TxnMessage, ctx: &mut Ctx<'_>) {
        let result = match message {
            TxnMessage::Group(group, message) => {
                self.handle_group(group, GroupInput::Message(from, message), ctx)
            }
            TxnMessage::Ask(id, group, command) => {
                self.handle_group(group, GroupInput::Execute(command, (from, id)), ctx)
            }
            TxnMessage::Answer(id, group, answer) => self.on_answer(id, (group, answer), ctx),
        };
        stop_on_failure(result, ctx.machine());
    }

    fn on_timer(&mut self, timer: Timer, ctx: &mut Ctx<'_>) {
        let result = match timer {
            Timer::Group(group, timer) => self.handle_group(group, GroupInput::Timer(timer), ctx),
            Timer::Tick => self.tick(ctx),
            Timer::Passed => {
                self.end_commit_waits(ctx);
                Ok(())
            }
        };
        stop_on_failure(result, ctx.machine());
    }

    fn on_request(&mut self, request: Request, ctx: &mut Ctx<'_>) {
        let result = self.begin(request, ctx);
        stop_on_failure(result, ctx.machine());
    }

    fn on_disk(&mut self, ticket: DiskTicket, result: DiskResult, ctx: &mut Ctx<'_>) {
        let result = self.handle_group(ticket.group, GroupInput::Disk(ticket, result), ctx);
        stop_on_failure(result, ctx.machine());
    }

    fn waits_for(&self) -> String {
        self.groups.iter().map(Group::waits_for).collect::<Vec<_>>().join("; ")
    }
}
