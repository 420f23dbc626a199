//! A node that has read its disk: its log, and the generation in which it leads or follows.
//!
//! The *metadata* is a Raft group that agrees on *assignments*: who leads, and which replicas are
//! in sync. Each assignment starts a *generation* (leader epoch in Kafka). An *epoch* here numbers
//! one connection from a leader to a follower. Its upper half is the generation.

use std::rc::Rc;
use std::time::Duration;

use elara_base::claim::{Claim, Role};
use elara_base::history::{Value, functions};
use elara_base::node::disk::{DiskError, DiskResult, DiskTicket};
use elara_base::node::note::Note;
use elara_base::node::{Reply, ReplyToken, Request};
use elara_base::primitives::ids::{Generation, LogIndex, NodeId};
use elara_base::primitives::time::LocalTime;
use elara_patterns::high_water_mark::HighWaterMark;
use elara_patterns::majority_quorum::Voters;
use elara_patterns::replicated_log::ReplicatedLog;
use elara_patterns::request_waiting_list::RequestWaitingList;
use elara_patterns::single_socket_channel::ChannelReceiver;

use crate::components::engine::{EntryContent, Payload};
use crate::components::group::{Group, GroupInput, GroupTimer};
use crate::components::raft::log::LogStore;
use crate::components::raft::options::OnLeaderTimeout;
use crate::components::raft::{Raft, RaftSettings};
use crate::components::storage::{
    HardState, LogRecord, ReadRetries, Storage, StorageCondition, StorageStart, WRITE_BACK_EVERY,
    WritePolicy,
};
use crate::partition_log::leader::Leadership;
use crate::partition_log::metadata::{self, Assignment, Metadata};
use crate::partition_log::{Batch, Ctx, PartitionMessage, ProducedEvent, Settings, Timer};

/// The maximum number of events in the answer to one poll.
pub(super) const POLL_EVENTS_MAX: usize = 100;

/// The epoch before the first connection of a generation. The generation is in the upper half, so
/// epochs grow with it.
const fn epoch_before(generation: Generation) -> u64 {
    generation.0 << 32
}

/// The generation to which a connection with this epoch belongs.
pub(super) const fn generation_of(epoch: u64) -> Generation {
    Generation(epoch >> 32)
}

/// A node that has read its disk.
pub struct Broker {
    pub(super) settings: Settings,
    pub(super) metadata: Metadata,
    pub(super) log: LogStore<ProducedEvent>,
    pub(super) high_water_mark: HighWaterMark,
    /// The newest epoch that this node has entered.
    newest_epoch: u64,
    /// The newest generation that this node has entered. It is stored as the upper half of the
    /// newest epoch.
    pub(super) generation: Generation,
    pub(super) leader: Option<NodeId>,
    /// `Some` exactly if this node leads.
    pub(super) leadership: Option<Leadership>,
    /// This node's end of the channel from the leader.
    pub(super) channel: ChannelReceiver<Batch>,
    /// The last accepted frame of the newest connection.
    pub(super) last_sequence: u64,
    pub(super) last_contact: LocalTime,
    /// The time without contact after which this node proposes itself as the leader.
    leader_timeout: Duration,
    /// Events that wait for the disk, to share its next sync.
    pub(super) pending: Vec<(ProducedEvent, ReplyToken)>,
    /// Producers whose events are in the log, but not committed yet.
    pub(super) waiting: RequestWaitingList<(LogIndex, Generation), ReplyToken>,
}

impl Broker {
    /// Reads the disk. If the log is damaged, the node stops permanently and the result is `None`:
    /// it may have been the only node with an acknowledged event.
    pub fn start(
        settings: &Settings,
        retries: ReadRetries,
        ctx: &mut Ctx<'_>,
    ) -> Result<Option<Self>, DiskError> {
        let start = StorageStart::new(ctx.machine(), retries);
        let options =
            settings.parts.log.storage_options("events".to_owned(), settings.options.segment_bytes);
        let opened = Storage::open(&mut ctx.disk(), options, start)?;
        if let StorageCondition::Amnesia(reason) | StorageCondition::Damaged(reason) =
            opened.condition
        {
            ctx.stop(reason);
            return Ok(None);
        }

        // The state of the metadata before its first command: no leader, and all nodes in sync.
        let in_sync = Voters::of(ctx.nodes());
        let initial = Assignment { generation: Generation(0), leader: None, in_sync };
        let engine = RaftSettings {
            options: settings.options.clone(),
            members: None,
            rules: settings.parts.metadata,
        };

        // Load the events into memory, and report the recovered log to the checkers.
        let mut log = ReplicatedLog::default();
        for record in &opened.records {
            let event = Payload::decode(Rc::clone(&record.payload));
            let event: Payload<ProducedEvent> = event.expect("the checksum of the record is valid");
            let LogRecord { index, generation, .. } = *record;
            ctx.claim(Claim::Append { index, generation, digest: event.digest() });
            log.append(generation, event);
        }

        let last = log.last_index();
        ctx.claim(Claim::Recovered { last, applied: LogIndex(0), state: 0 });
        ctx.claim(Claim::Durable { index: last });

        // The hard state's field for the generation holds a whole epoch: see `enter_epoch`.
        let epoch = opened.hard_state.generation.0;
        Ok(Some(Self {
            settings: settings.clone(),
            metadata: Group::new(metadata::GROUP, engine, initial),
            log: LogStore::new(log, opened.storage),
            high_water_mark: HighWaterMark::default(),
            newest_epoch: epoch,
            generation: generation_of(epoch),
            leader: None,
            leadership: None,
            channel: ChannelReceiver::after(epoch),
            last_sequence: 0,
            last_contact: ctx.now(),
            leader_timeout: Duration::ZERO,
            pending: Vec::new(),
            waiting: RequestWaitingList::default(),
        }))
    }

    /// Starts the timers. In a new cluster, the configured first leader does not wait for a leader,
    /// and the others wait longer.
    pub fn start_timers(&mut self, ctx: &mut Ctx<'_>) -> DiskResult {
        self.reset_leader_timeout(ctx);
        let options = &self.settings.options;
        if let Some(first) = options.first_leader
            && ctx.is_first_start()
        {
            let (_, timeout_max) = options.election_timeout;
            self.leader_timeout = if first == ctx.id() { Duration::ZERO } else { 2 * timeout_max };
        }

        ctx.set_timer(Timer::Heartbeat, options.heartbeat);
        if self.settings.parts.log.writes == WritePolicy::WriteBack {
            ctx.set_timer(Timer::WriteBack, WRITE_BACK_EVERY);
        }

        self.handle_metadata(GroupInput::Timer(GroupTimer::Start), ctx)
    }

    /// Writes the cached part of the log to disk, under [`WritePolicy::WriteBack`].
    pub fn write_back(&mut self, ctx: &mut Ctx<'_>) -> DiskResult {
        ctx.set_timer(Timer::WriteBack, WRITE_BACK_EVERY);
        self.log.flush(ctx.machine())
    }

    /// Passes an input to the metadata group, and follows the newest assignment.
    pub fn handle_metadata(
        &mut self,
        input: GroupInput<Raft<Assignment>, ()>,
        ctx: &mut Ctx<'_>,
    ) -> DiskResult {
        self.metadata.handle(input, ctx)?;
        let Some(&Assignment { generation, leader: Some(leader), .. }) = self.metadata.state()
        else {
            return Ok(());
        };

        // Nothing changes if this node has entered that generation already, or a later one.
        let epoch = epoch_before(generation);
        if epoch <= self.newest_epoch {
            return Ok(());
        }

        self.enter_epoch(epoch, leader, ctx)?;
        self.channel = ChannelReceiver::after(epoch);
        if leader == ctx.id() { self.become_leader(epoch, ctx) } else { Ok(()) }
    }

    /// Proposes an assignment. It may be lost, or come too late.
    pub fn propose(&mut self, assignment: Assignment, ctx: &mut Ctx<'_>) -> DiskResult {
        if let Some(leader) = self.metadata.leader()
            && leader != ctx.id()
        {
            ctx.send(leader, PartitionMessage::Propose(assignment));
            return Ok(());
        }
        self.handle_metadata(GroupInput::Execute(assignment, ()), ctx)
    }

    /// Handles the proposal of another node. It is not forwarded again, because two nodes could
    /// each believe that the other one leads the metadata.
    pub fn on_proposal(&mut self, assignment: Assignment, ctx: &mut Ctx<'_>) -> DiskResult {
        // Ignore a new leader while the current one is alive. In a partial partition, the two sides
        // would otherwise depose each other for ever.
        if assignment.leader != self.leader && self.has_live_leader(ctx.now()) {
            return Ok(());
        }
        self.handle_metadata(GroupInput::Execute(assignment, ()), ctx)
    }

    /// Whether this node leads, or has heard from its leader within the minimum election timeout.
    fn has_live_leader(&self, now: LocalTime) -> bool {
        if self.leadership.is_some() {
            return true;
        }
        let (timeout_min, _) = self.settings.options.election_timeout;
        self.leader.is_some() && now.since(self.last_contact) < timeout_min
    }

    /// Makes `leader` this node's leader as of `epoch`. If the generation is new, the node also
    /// takes its role in it. The epoch is saved first, so this node never accepts an older one
    /// again.
    pub(super) fn enter_epoch(
        &mut self,
        epoch: u64,
        leader: NodeId,
        ctx: &mut Ctx<'_>,
    ) -> DiskResult {
        self.newest_epoch = self.newest_epoch.max(epoch);
        let newest =
            HardState { generation: Generation(self.newest_epoch), ..HardState::default() };
        self.log.save_hard_state(newest, ctx.machine())?;

        self.last_sequence = 0;
        self.leader = Some(leader);
        self.reset_leader_timeout(ctx);

        let generation = generation_of(epoch);
        // A leader also gives way to another leader of its own generation. There can be one only if
        // majority quorums are off.
        if generation > self.generation || self.leadership.is_some() {
            self.generation = generation;
            self.leadership = None;
            let is_leader = leader == ctx.id();
            ctx.claim_role(generation, if is_leader { Role::Leader } else { Role::Follower });
            if !is_leader {
                self.fail_producers(ctx);
            }
        }
        Ok(())
    }

    /// Fails all waiting producers when this node stops leading. The next leader may or may not
    /// have their events.
    pub(super) fn fail_producers(&mut self, ctx: &mut Ctx<'_>) {
        for producer in self.waiting.fail_all() {
            ctx.reply(producer, Reply::Unknown("leadership was lost"));
        }
        for (_, producer) in std::mem::take(&mut self.pending) {
            ctx.reply(producer, Reply::NotLeader(self.leader));
        }
    }

    pub(super) fn reset_leader_timeout(&mut self, ctx: &mut Ctx<'_>) {
        let (min, max) = self.settings.options.election_timeout;
        self.last_contact = ctx.now();
        self.leader_timeout = ctx.random().duration(min, max);
    }

    /// Ends the requests that have timed out. Then a leader sends heartbeats, and an in-sync
    /// follower whose leader is silent proposes itself as the next one.
    pub fn on_heartbeat_timer(&mut self, ctx: &mut Ctx<'_>) -> DiskResult {
        ctx.set_timer(Timer::Heartbeat, self.settings.options.heartbeat);
        while let Some(producer) = self.waiting.expire(ctx.now()) {
            ctx.reply(producer, Reply::Unknown("not on all in-sync replicas in time"));
        }

        if self.leadership.is_some() {
            return self.maintain_followers(ctx);
        }

        let has_timed_out = ctx.now().since(self.last_contact) > self.leader_timeout;
        if !has_timed_out {
            return Ok(());
        }
        let Some(assignment) = self.metadata.state() else { return Ok(()) };

        // Only an in-sync replica is sure to have all acknowledged events, and may take over.
        let is_in_sync = assignment.in_sync.contains(ctx.id());
        // Only an ablation waits for a silent leader.
        let waits = (self.settings.parts.on_leader_timeout)(assignment) == OnLeaderTimeout::Wait;
        if waits || !is_in_sync || self.metadata.leader().is_none() {
            return Ok(());
        }

        let next = assignment.successor(ctx.id(), assignment.in_sync.clone());
        self.reset_leader_timeout(ctx);
        self.propose(next, ctx)
    }

    /// Handles a client's request.
    pub fn on_request(&mut self, request: Request, ctx: &mut Ctx<'_>) -> DiskResult {
        match &*request.operation.function {
            // A session begins with its first event in the log.
            functions::OPEN_SESSION => ctx.reply(request.token, Reply::ok(Value::Nil)),
            functions::POLL => self.poll(&request, ctx),
            functions::SEND if self.leadership.is_some() => {
                let event = ProducedEvent { request: request.id, value: request.operation.value };
                self.pending.push((event, request.token));
                return self.append_pending(ctx);
            }
            functions::SEND => ctx.reply(request.token, Reply::NotLeader(self.leader)),
            _ => ctx.reply(request.token, Reply::Fail("a partition takes `send` and `poll`")),
        }
        Ok(())
    }

    /// Answers a consumer with the next events, up to the high-water mark.
    fn poll(&self, request: &Request, ctx: &mut Ctx<'_>) {
        let from = request.operation.value.as_int().unwrap_or_default();
        let from = LogIndex(u64::try_from(from).unwrap_or_default());

        let last = self.log.last_index();
        let committed = self.high_water_mark.get();
        // This is `committed`. Only an ablation shows uncommitted events, which a note points out.
        let mark = (self.settings.parts.visible_through)(committed, last).min(last);
        let visible =
            self.log.entries_from(from, POLL_EVENTS_MAX).take_while(|(index, _)| *index <= mark);

        let mut events = Vec::new();
        for (index, entry) in visible {
            let EntryContent::Command(event) = entry.command.content() else { continue };
            ctx.claim(Claim::Shown { index, digest: entry.command.digest(), mark });
            if index > committed {
                ctx.note(|| {
                    let contradicted_by =
                        format!("it knows its log as committed only through {committed}");
                    Note::from(format!("shows a reader {index}"))
                        .about(request.operation.key.clone())
                        .contradicted_by(contradicted_by)
                });
            }
            events.push(Value::list([Value::Int(index.0 as i64), event.value.clone()]));
        }
        ctx.reply(request.token, Reply::ok(Value::from(events)));
    }

    /// Moves the high-water mark: its events are committed, and their producers are answered.
    /// `advance` returns the new mark, or `None` if it has not moved.
    pub(super) fn advance_high_water_mark(
        &mut self,
        ctx: &mut Ctx<'_>,
        advance: impl FnOnce(&mut HighWaterMark) -> Option<LogIndex>,
    ) {
        let before = self.high_water_mark.get();
        let Some(mark) = advance(&mut self.high_water_mark) else { return };

        ctx.claim(Claim::Commit { index: mark });
        let count = (mark.0 - before.0) as usize;
        for (index, entry) in self.log.entries_from(before.next(), count) {
            let EntryContent::Command(event) = entry.command.content() else { continue };
            let digest = entry.command.digest();
            ctx.claim(Claim::Apply { index, digest, request: Some(event.request) });
            if let Some(producer) = self.waiting.complete((index, entry.generation)) {
                ctx.reply(producer, Reply::ok(Value::Int(index.0 as i64)));
            }
        }
    }

    /// Handles the completion of a sync of the log, and starts the next one for the events that
    /// have waited. A leader may now commit more, and a follower acknowledges to its leader.
    pub fn on_sync_ended(
        &mut self,
        ticket: DiskTicket,
        result: DiskResult,
        ctx: &mut Ctx<'_>,
    ) -> DiskResult {
        self.log.sync_ended(ticket, result, ctx.machine())?;
        self.append_pending(ctx)?;
        self.log.start_sync(ctx.machine())?;

        if self.leadership.is_some() {
            self.commit_replicated(ctx);
        } else {
            self.acknowledge(ctx);
        }
        Ok(())
    }

    /// The event that this node waits for, in words.
    pub fn waits_for(&self) -> String {
        let mark = self.high_water_mark.get();
        let last = self.log.last_index();
        let state = format!("{}; its log ends at {last}, committed {mark}", self.generation);

        match self.leader {
            _ if self.leadership.is_some() => format!("its in-sync replicas ({state})"),
            Some(leader) => format!("{leader} ({state})"),
            None => format!("a leader ({state})"),
        }
    }
}
