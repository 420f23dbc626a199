//! partition-log: one partition of a log, as in Kafka. Producers send events to its leader, and
//! consumers poll them from any node.
//!
//! ```text
//!  producer --send--> leader ==single-socket channel==> followers <--poll-- consumers
//!           <-offset-   |    <---- acknowledgements ---     |
//!                       +------ metadata: who leads, ------+
//!                               who is in sync (Raft)
//! ```
//!
//! # The path of an event
//!
//! The leader appends an event to its log and sends it to all followers. They append it without a
//! consistency check, because the channel preserves the order. When all *in-sync replicas* have the
//! event on disk, the high-water mark passes it. Then the producer gets its offset, and consumers
//! may see it.
//!
//! A producer that gets no answer sends its event again, with the same session and sequence number.
//! The log contains both with each event, so every leader recognises the retry, and answers with
//! the offset of the first copy (`producers`).
//!
//! # The election of a leader
//!
//! An [`Assignment`] names the leader and the in-sync replicas. The nodes agree on each assignment
//! by Raft, which runs on every node. The in-sync replicas are always a majority. A follower that
//! hears nothing from its leader proposes itself as the next leader, but only if it is in sync:
//! then it has every acknowledged event. Each follower truncates its log where it diverges from the
//! new leader's. The leader of the metadata ignores the proposal while it still hears the old
//! leader.
//!
//! A leader proposes a new in-sync set when a replica falls behind or catches up. Each assignment
//! starts a new generation (leader epoch in Kafka), with new connections.
//!
//! Sources: Kreps, Narkhede and Rao, *Kafka: a Distributed Messaging System for Log Processing*
//! (2011); KIP-98, KIP-101, KIP-500; Lin et al., *Replication in Log-Based Distributed Storage
//! Systems* (2008), for the assignments.

pub mod ablations;
mod broker;
pub mod description;
mod every_node_appends;
mod follower;
mod leader;
pub mod metadata;
mod producers;

use std::time::Duration;

use elara_base::claim::Claim;
use elara_base::history::Value;
use elara_base::node::context::Context;
use elara_base::node::disk::{DiskResult, DiskTicket};
use elara_base::node::{Message, Node, Reply, Request};
use elara_base::primitives::ids::{GroupId, LogIndex, NodeId, RequestId};
use elara_base::primitives::sorted::SortedSet;
use elara_base::primitives::text::Text;
use elara_base::primitives::time::LocalTime;
use elara_patterns::idempotent_receiver::{RequestStatus, SessionTable};
use elara_patterns::majority_quorum::{Voters, majority};
use elara_patterns::replicated_log::{LogEntry, Position};
use elara_patterns::single_socket_channel::{ChannelReceiver, ChannelSender, Frame};

use crate::components::codec::{MESSAGE_HEADER_BYTES, Reader, Writer};
use crate::components::engine::{Command, EngineOptions, Payload};
use crate::components::group::{GroupInput, GroupTimer};
use crate::components::raft::messages::RaftMessage;
use crate::components::raft::options::{OnLeaderTimeout, Rules};
use crate::components::replicated::Acknowledge;
use crate::components::storage::{LogRules, READ_RETRY_INTERVAL, ReadAttempts, stop_on_failure};
use crate::partition_log::broker::Broker;
pub(crate) use crate::partition_log::every_node_appends::EveryNodeAppends;
use crate::partition_log::metadata::Assignment;

/// The coverage points of a partition.
pub const COVERAGE_POINTS: &[&str] = &[
    "client.duplicate-suppressed",
    "partition.channel-reopened",
    "partition.in-sync-changed",
    "partition.log-cut",
    "recovery.disk-unreadable",
];

/// An event in the log.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub struct ProducedEvent {
    /// The request that sent it.
    pub request: RequestId,
    /// The producer's value.
    pub value: Value,
}

impl Command for ProducedEvent {
    fn encode(&self, writer: &mut Writer) {
        writer.number(self.request.session);
        writer.number(self.request.sequence);
        writer.value(&self.value);
    }

    fn decode(reader: &mut Reader<'_>) -> Option<Self> {
        let request = RequestId { session: reader.number()?, sequence: reader.number()? };
        Some(Self { request, value: reader.value()? })
    }
}

/// The content of a frame from a leader to a follower.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub struct Batch {
    /// The last entry of each generation in the leader's log (Kafka's leader epoch cache); only in
    /// the first frame of a connection.
    pub generation_ends: Vec<Position>,
    /// The next entries of the leader's log; none in a heartbeat.
    pub entries: Vec<LogEntry<Payload<ProducedEvent>>>,
    /// The leader's high-water mark.
    pub high_water_mark: LogIndex,
}

/// The messages between nodes.
#[derive(Clone, Debug, Hash)]
pub enum PartitionMessage {
    /// Between the Raft nodes of the metadata.
    Metadata(RaftMessage<Assignment>),
    /// To the leader of the metadata.
    Propose(Assignment),
    /// From the partition's leader.
    Frame(Frame<Batch>),
    /// A follower has accepted the frames of a connection through `sequence`.
    Acknowledge {
        /// The connection.
        epoch: u64,
        /// The last accepted frame.
        sequence: u64,
        /// The last durable entry of the follower.
        through: LogIndex,
    },
}

impl Message for PartitionMessage {
    fn kind(&self) -> &'static str {
        match self {
            Self::Metadata(message) => message.kind(),
            Self::Propose(_) => "propose",
            Self::Frame(_) => "frame",
            Self::Acknowledge { .. } => "acknowledge",
        }
    }

    fn size(&self) -> usize {
        match self {
            Self::Metadata(message) => message.size(),
            Self::Frame(Frame { content, .. }) => {
                let entries = content.entries.iter().map(|entry| 16 + entry.command.bytes().len());
                MESSAGE_HEADER_BYTES + 16 * content.generation_ends.len() + entries.sum::<usize>()
            }
            _ => MESSAGE_HEADER_BYTES,
        }
    }
}

/// The purpose of a timer.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub enum Timer {
    /// A timer of the Raft group for the metadata.
    Metadata(GroupTimer),
    /// The heartbeat interval. A leader sends heartbeats, and a follower checks when it received
    /// the last one.
    Heartbeat,
    /// Retries to read the disk at the start.
    RetryRead,
    /// Writes cached pages to disk, as the operating system does. Used only if the log does not
    /// sync.
    WriteBack,
}

impl From<(GroupId, RaftMessage<Assignment>)> for PartitionMessage {
    fn from((_, message): (GroupId, RaftMessage<Assignment>)) -> Self {
        Self::Metadata(message)
    }
}

impl From<(GroupId, GroupTimer)> for Timer {
    fn from((_, timer): (GroupId, GroupTimer)) -> Self {
        Self::Metadata(timer)
    }
}

/// The settings of a node.
#[derive(Clone)]
pub struct Settings {
    /// The options of the partition, and of the Raft group for the metadata.
    pub options: EngineOptions,
    /// The time after which a producer's request ends with an unknown outcome.
    pub request_deadline: Duration,
    /// The parts that an ablation may replace.
    pub parts: Parts,
}

/// Given an arriving frame and the last position of a follower's log, returns the frames to accept.
pub type ReceiveRule = fn(&mut ChannelReceiver<Batch>, Frame<Batch>, Position) -> Vec<Frame<Batch>>;

/// The reaction of a follower to a connection from another node than its leader, with an older
/// epoch.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum OnOlderEpoch {
    /// It ignores the connection, because the sender is deposed.
    Ignore,
    /// It follows the sender.
    Follow,
}

/// The rules that ablations, and tests of the checkers, replace with wrong ones; the defaults are
/// sound.
#[derive(Clone, Copy)]
pub struct Parts {
    /// The rules of Raft for the metadata.
    pub metadata: Rules,
    /// When events become durable.
    pub log: LogRules,
    /// The reaction of an in-sync replica to a silent leader, given the current assignment.
    pub on_leader_timeout: fn(&Assignment) -> OnLeaderTimeout,
    /// The least number of in-sync replicas, given the number of nodes.
    pub in_sync_min: fn(usize) -> usize,
    /// The reaction of a follower to a deposed leader.
    pub on_older_epoch: OnOlderEpoch,
    /// When a producer gets its offset.
    pub acknowledge: Acknowledge,
    /// Whether a request is new, given the last events of the producers.
    pub request_status: fn(&SessionTable<LogIndex>, RequestId) -> RequestStatus<LogIndex>,
    /// The frames that a follower accepts when one arrives.
    pub receive: ReceiveRule,
    /// Whether a leader closes a connection.
    pub is_broken: fn(&ChannelSender, LocalTime, Duration) -> bool,
    /// The entry after which a leader continues to send, given the last entry of the follower and
    /// that of its own log.
    pub resume_after: fn(LogIndex, LogIndex) -> LogIndex,
    /// The last entry that a follower keeps for a new leader, given the last common entry and the
    /// follower's high-water mark.
    pub truncate_after: fn(LogIndex, LogIndex) -> LogIndex,
    /// The entry up to which a follower accepts a new leader's high-water mark, given the last
    /// common entry and the last entry of its own log.
    pub verified_through: fn(LogIndex, LogIndex) -> LogIndex,
    /// The last entry that consumers see, given the high-water mark and the last entry of the log.
    pub visible_through: fn(LogIndex, LogIndex) -> LogIndex,
    /// Adds the proposed in-sync replicas to the nodes that must have an event before it is
    /// committed.
    pub add_required: fn(&mut SortedSet<NodeId>, &Voters),
}

impl Default for Parts {
    fn default() -> Self {
        Self {
            metadata: Rules::default(),
            log: LogRules::default(),
            on_leader_timeout: |_| OnLeaderTimeout::StartElection,
            in_sync_min: majority,
            on_older_epoch: OnOlderEpoch::Ignore,
            acknowledge: Acknowledge::WhenApplied,
            request_status: SessionTable::status,
            receive: |channel, frame, _| channel.receive(frame),
            is_broken: ChannelSender::is_broken,
            resume_after: |matched, _| matched,
            truncate_after: |common, _| common,
            verified_through: |common, _| common,
            visible_through: |mark, _| mark,
            add_required: |required, proposed| required.extend(proposed.members().iter().copied()),
        }
    }
}

type Ctx<'a> = Context<'a, PartitionLog>;

/// A node of partition-log.
pub struct PartitionLog {
    settings: Settings,
    /// `None` until the disk has been read.
    broker: Option<Broker>,
    read_attempts: ReadAttempts,
}

impl PartitionLog {
    /// A node that has not started yet.
    #[must_use]
    pub const fn new(settings: Settings) -> Self {
        Self { settings, broker: None, read_attempts: ReadAttempts::NONE }
    }

    /// Reads the disk. A read error may be transient, so it is retried.
    fn start(&mut self, ctx: &mut Ctx<'_>) {
        let started = Broker::start(&self.settings, self.read_attempts.retries(), ctx);
        match self.read_attempts.result(started) {
            // `broker` is `None` if the log is damaged, which has stopped the node.
            Ok(Some(broker)) => {
                self.broker = broker;
                self.with_broker(ctx, Broker::start_timers);
            }
            Ok(None) => {
                ctx.cover("recovery.disk-unreadable");
                ctx.set_timer(Timer::RetryRead, READ_RETRY_INTERVAL);
            }
            Err(error) => stop_on_failure(Err(error), ctx.machine()),
        }
    }

    /// Calls a handler of the broker, if the disk has been read.
    fn with_broker(
        &mut self,
        ctx: &mut Ctx<'_>,
        handle: impl FnOnce(&mut Broker, &mut Ctx<'_>) -> DiskResult,
    ) {
        let Some(broker) = &mut self.broker else { return };
        let result = handle(broker, ctx);
        stop_on_failure(result, ctx.machine());
    }
}

impl Node for PartitionLog {
    type Message = PartitionMessage;
    type Timer = Timer;

    fn on_start(&mut self, ctx: &mut Ctx<'_>) {
        ctx.claim(Claim::Recovering);
        self.start(ctx);
    }

    fn on_message(&mut self, from: NodeId, message: PartitionMessage, ctx: &mut Ctx<'_>) {
        self.with_broker(ctx, |broker, ctx| match message {
            PartitionMessage::Metadata(message) => {
                broker.handle_metadata(GroupInput::Message(from, message), ctx)
            }
            PartitionMessage::Propose(assignment) => broker.on_proposal(assignment, ctx),
            PartitionMessage::Frame(frame) => broker.on_frame(from, frame, ctx),
            PartitionMessage::Acknowledge { epoch, sequence, through } => {
                broker.on_acknowledgement(from, epoch, sequence, through, ctx);
                Ok(())
            }
        });
    }

    fn on_timer(&mut self, timer: Timer, ctx: &mut Ctx<'_>) {
        match timer {
            Timer::RetryRead => self.start(ctx),
            Timer::WriteBack => self.with_broker(ctx, Broker::write_back),
            Timer::Heartbeat => self.with_broker(ctx, Broker::on_heartbeat_timer),
            Timer::Metadata(timer) => {
                self.with_broker(ctx, |broker, ctx| {
                    broker.handle_metadata(GroupInput::Timer(timer), ctx)
                });
            }
        }
    }

    fn on_request(&mut self, request: Request, ctx: &mut Ctx<'_>) {
        if self.broker.is_none() {
            return ctx.reply(request.token, Reply::Refused("reading-its-disk"));
        }
        self.with_broker(ctx, |broker, ctx| broker.on_request(request, ctx));
    }

    fn on_disk(&mut self, ticket: DiskTicket, result: DiskResult, ctx: &mut Ctx<'_>) {
        self.with_broker(ctx, |broker, ctx| {
            if ticket.group == metadata::GROUP {
                return broker.handle_metadata(GroupInput::Disk(ticket, result), ctx);
            }
            broker.on_sync_ended(ticket, result, ctx)
        });
    }

    /// For animations: the last frame from the leader that was delivered, and the frames that wait
    /// for an earlier one.
    fn variables(&self) -> Vec<(&'static str, Vec<Text>)> {
        let Some(broker) = &self.broker else { return Vec::new() };
        let frame = |sequence: u64| format!("frame {sequence}").into();
        vec![
            ("delivered", vec![frame(broker.last_sequence)]),
            ("buffered", broker.channel.buffered().map(frame).collect()),
        ]
    }

    fn waits_for(&self) -> String {
        self.broker.as_ref().map_or_else(|| "its disk".to_owned(), Broker::waits_for)
    }
}
