//! A replicated service: clients on one side, an [`Engine`] on the other, and a [`StateMachine`] in
//! between.
//!
//! ```text
//!  client --request--> Replicated --propose, read--> engine <===messages===> the other nodes
//!         <--reply---             <----outputs------
//!                          |
//!                          +--apply, query--> state machine
//! ```
//!
//! An update is batched, proposed, committed, applied and answered. A read is served from the
//! applied state, with the requested guarantee. Every request gets a response: a node that does not
//! lead refuses it at once, an update that takes too long gets *unknown*, and pending requests are
//! answered when leadership is lost.
//!
//! This file drives the engine and the state machine; `updates` and `reads` handle the clients'
//! requests.

pub mod log_clock;
mod reads;
pub mod sessions;
pub mod state_machine;
mod updates;

use std::time::Duration;

use elara_base::claim::Claim;
use elara_base::history::Operation;
use elara_base::node::context::{Context, PartContext};
use elara_base::node::disk::{DiskResult, DiskTicket};
use elara_base::node::effects::Outbox;
use elara_base::node::{Node, Reply, Request};
use elara_base::primitives::ids::{LogIndex, NodeId};
use elara_base::primitives::text::Text;
use elara_patterns::replicated_log::Position;

use crate::components::codec::{Reader, Writer};
use crate::components::engine::{
    Engine, EngineContext, EngineTimer, EntryContent, Output, Payload,
};
use crate::components::replicated::reads::PendingReads;
use crate::components::replicated::state_machine::StateMachine;
use crate::components::replicated::updates::PendingUpdates;
use crate::components::storage::{READ_RETRY_INTERVAL, ReadAttempts, stop_on_failure};

/// The coverage points of a replicated service.
pub const COVERAGE_POINTS: &[&str] = &[
    "client.duplicate-suppressed",
    "client.rejected-no-leader",
    "reads.follower-served",
    "reads.leader-served",
    "reads.too-stale",
    "recovery.disk-unreadable",
];

/// How often a node checks for timeouts within one [`ServiceOptions::request_deadline`].
const CHECKS_PER_DEADLINE: u32 = 8;

/// The options of a replicated service. No value makes it unsafe.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct ServiceOptions {
    /// The maximum number of updates in a batch, which share a sync.
    pub batch_max: usize,
    /// The time that an update waits for others, if a sync is in progress.
    pub batch_linger: Duration,
    /// The timeout of a request. Updates then get *unknown*, and reads are refused (session reads
    /// after a quarter of it). The node checks every eighth of it.
    pub request_deadline: Duration,
    /// The maximum staleness of the state for `read-bounded`.
    pub staleness_bound: Duration,
}

impl Default for ServiceOptions {
    fn default() -> Self {
        Self {
            batch_max: 64,
            batch_linger: Duration::from_millis(1),
            request_deadline: Duration::from_secs(1),
            staleness_bound: Duration::from_millis(500),
        }
    }
}

/// When an update is acknowledged.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Acknowledge {
    /// When it is applied, after a majority has stored it.
    WhenApplied,
    /// When it is in this node's log.
    WhenAppended,
}

/// The nodes that serve reads.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum ReadServers {
    /// Every node, if it can give the guarantee that the read asks for.
    AllNodes,
    /// The leader; followers redirect readers, as they redirect writers.
    LeaderOnly,
}

/// How a linearizable read is served.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum ReadPath {
    /// From the state at an index that the leader has proven to be current.
    ReadIndex,
    /// From the applied state, without a proof.
    LocalState,
}

/// The rules of the service that an ablation may replace.
#[derive(Clone, Copy)]
pub struct ServiceRules {
    /// When an update is acknowledged.
    pub acknowledge: fn(&Operation) -> Acknowledge,
    /// The nodes that serve reads.
    pub read_servers: ReadServers,
    /// How a leader serves linearizable reads.
    pub leader_read: ReadPath,
    /// How a follower serves linearizable reads.
    pub follower_read: ReadPath,
}

impl Default for ServiceRules {
    fn default() -> Self {
        Self {
            acknowledge: |_| Acknowledge::WhenApplied,
            read_servers: ReadServers::AllNodes,
            leader_read: ReadPath::ReadIndex,
            follower_read: ReadPath::ReadIndex,
        }
    }
}

/// Settings of a node: engine, service, initial state.
#[derive(Clone)]
pub struct ServiceSettings<T, S> {
    /// The settings of the engine.
    pub engine: T,
    /// The options of the service.
    pub options: ServiceOptions,
    /// The rules of the service.
    pub rules: ServiceRules,
    /// The initial state.
    pub state: S,
}

/// The purpose of a timer.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub enum ServiceTimer {
    /// A timer of the engine.
    Engine(EngineTimer),
    /// The linger time of a batch is over.
    Linger,
    /// Checks the pending requests for timeouts.
    Deadline,
    /// Retries recovery after a read error.
    RetryRead,
}

/// A node of a replicated service.
pub struct Replicated<E: Engine, S: StateMachine> {
    settings: ServiceSettings<E::Settings, S>,
    /// `None` until the disk is read.
    replica: Option<Replica<E, S>>,
    attempts: ReadAttempts,
}

/// A node that has read its disk.
struct Replica<E: Engine, S: StateMachine> {
    options: ServiceOptions,
    rules: ServiceRules,
    engine: E,
    outbox: Outbox<E::Message, EngineTimer>,
    state: S,
    /// The last entry that `state` includes.
    applied: LogIndex,
    leader: Option<NodeId>,
    updates: PendingUpdates<S>,
    reads: PendingReads,
    is_deadline_timer_set: bool,
}

type Ctx<'a, E, S> = Context<'a, Replicated<E, S>>;

/// Calls a handler of the engine with its own context. The engine's messages go out unchanged, and
/// its timers become `ServiceTimer::Engine`.
fn with_engine<E: Engine, R>(
    ctx: &mut PartContext<'_, E::Message, ServiceTimer>,
    outbox: &mut Outbox<E::Message, EngineTimer>,
    handle: impl FnOnce(&mut EngineContext<'_, E>) -> R,
) -> R {
    let group = ctx.group();
    ctx.part(group, outbox, (|message| message, ServiceTimer::Engine), handle)
}

impl<E, S> Replicated<E, S>
where
    E: Engine<Command = S::Command>,
    S: StateMachine,
{
    /// A node before its start.
    #[must_use]
    pub const fn new(settings: ServiceSettings<E::Settings, S>) -> Self {
        Self { settings, replica: None, attempts: ReadAttempts::NONE }
    }

    /// Starts the engine from disk. Read errors may be transient, so the node retries.
    fn start(&mut self, ctx: &mut Ctx<'_, E, S>) {
        let retries = self.attempts.retries();
        let mut outbox = Outbox::default();
        let started = with_engine::<E, _>(ctx, &mut outbox, |ctx| {
            E::start(&self.settings.engine, retries, ctx)
        });

        match self.attempts.result(started) {
            Ok(Some(engine)) => {
                // Read ids start at random, so that a late response from before a restart matches
                // no read.
                let first_read_id = ctx.random().word();
                self.replica = Some(Replica::new(&self.settings, engine, outbox, first_read_id));
                self.with_replica(ctx, |replica, ctx| {
                    replica.state.start(ctx.machine())?;
                    replica.process_outputs(ctx)
                });
            }
            Ok(None) => {
                ctx.cover("recovery.disk-unreadable");
                ctx.set_timer(ServiceTimer::RetryRead, READ_RETRY_INTERVAL);
            }
            Err(error) => stop_on_failure(Err(error), ctx.machine()),
        }
    }

    /// Calls a handler of the replica, if the disk has been read. After a disk error the node
    /// stops, because a failed disk is not trusted again (see
    /// [`storage`](crate::components::storage)). The next start recovers the durable state.
    fn with_replica(
        &mut self,
        ctx: &mut Ctx<'_, E, S>,
        handle: impl FnOnce(&mut Replica<E, S>, &mut Ctx<'_, E, S>) -> DiskResult,
    ) {
        let Some(replica) = &mut self.replica else { return };
        let result = handle(replica, ctx);
        stop_on_failure(result, ctx.machine());
    }
}

impl<E, S> Node for Replicated<E, S>
where
    E: Engine<Command = S::Command>,
    S: StateMachine,
{
    type Message = E::Message;
    type Timer = ServiceTimer;

    fn on_start(&mut self, ctx: &mut Ctx<'_, E, S>) {
        ctx.claim(Claim::Recovering);
        self.start(ctx);
    }

    fn on_message(&mut self, from: NodeId, message: E::Message, ctx: &mut Ctx<'_, E, S>) {
        self.with_replica(ctx, |replica, ctx| {
            replica.call_engine(ctx, |engine, ctx| engine.on_message(from, message, ctx))
        });
    }

    fn on_timer(&mut self, timer: Self::Timer, ctx: &mut Ctx<'_, E, S>) {
        if timer == ServiceTimer::RetryRead {
            self.start(ctx);
            return;
        }

        self.with_replica(ctx, |replica, ctx| match timer {
            ServiceTimer::Engine(timer) => {
                replica.call_engine(ctx, |engine, ctx| engine.on_timer(timer, ctx))
            }
            ServiceTimer::Linger => replica.flush_batch(ctx),
            ServiceTimer::Deadline => {
                replica.on_deadline(ctx);
                Ok(())
            }
            ServiceTimer::RetryRead => unreachable!("handled above"),
        });
    }

    fn on_request(&mut self, request: Request, ctx: &mut Ctx<'_, E, S>) {
        if self.replica.is_none() {
            ctx.reply(request.token, Reply::Refused("reading-its-disk"));
            return;
        }
        self.with_replica(ctx, |replica, ctx| replica.on_request(request, ctx));
    }

    fn on_disk(&mut self, ticket: DiskTicket, result: DiskResult, ctx: &mut Ctx<'_, E, S>) {
        self.with_replica(ctx, |replica, ctx| {
            replica.call_engine(ctx, |engine, ctx| engine.on_disk(ticket, result, ctx))?;
            // The updates that waited for this sync share the next one.
            replica.flush_batch(ctx)
        });
    }

    fn variables(&self) -> Vec<(&'static str, Vec<Text>)> {
        let Some(Replica { engine, state, updates, .. }) = &self.replica else { return Vec::new() };
        [engine.variables(), updates.variables(), state.variables()].concat()
    }

    fn waits_for(&self) -> String {
        match &self.replica {
            Some(replica) => replica.engine.waits_for(),
            None => "its disk".to_owned(),
        }
    }
}

impl<E, S> Replica<E, S>
where
    E: Engine<Command = S::Command>,
    S: StateMachine,
{
    fn new(
        settings: &ServiceSettings<E::Settings, S>,
        engine: E,
        outbox: Outbox<E::Message, EngineTimer>,
        first_read_id: u64,
    ) -> Self {
        let options = settings.options;
        Self {
            options,
            rules: settings.rules,
            engine,
            outbox,
            state: settings.state.clone(),
            applied: LogIndex(0),
            leader: None,
            updates: PendingUpdates::new(options.batch_max.max(1), options.batch_linger),
            reads: PendingReads::new(first_read_id),
            is_deadline_timer_set: false,
        }
    }

    /// Calls a handler of the engine, and processes its outputs.
    fn call_engine(
        &mut self,
        ctx: &mut Ctx<'_, E, S>,
        handle: impl FnOnce(&mut E, &mut EngineContext<'_, E>) -> DiskResult,
    ) -> DiskResult {
        with_engine::<E, _>(ctx, &mut self.outbox, |ctx| handle(&mut self.engine, ctx))?;
        self.process_outputs(ctx)
    }

    /// Processes the engine's outputs, and saves a snapshot if one is due.
    fn process_outputs(&mut self, ctx: &mut Ctx<'_, E, S>) -> DiskResult {
        loop {
            while let Some(output) = self.engine.next_output() {
                self.process_output(output, ctx)?;
            }
            self.serve_reads(ctx)?;
            if !self.engine.wants_snapshot() {
                return Ok(());
            }

            let mut writer = Writer::default();
            self.state.encode(&mut writer, ctx.machine())?;
            let state = writer.finish();
            with_engine::<E, _>(ctx, &mut self.outbox, |ctx| {
                self.engine.save_snapshot(&state, ctx)
            })?;
        }
    }

    fn process_output(
        &mut self,
        output: Output<S::Command>,
        ctx: &mut Ctx<'_, E, S>,
    ) -> DiskResult {
        match output {
            Output::Committed(position, payload) => self.apply(position, &payload, ctx)?,
            Output::Leader(leader) => self.on_leader_change(leader, ctx),
            Output::Restored(index, state) => {
                let restored = self.state.restore(&mut Reader::new(&state), ctx.machine());
                restored.expect("a snapshot has a checksum and was written by this code")?;
                self.applied = index;
            }
            Output::ReadIndex(read, index) => self.on_read_index(read, index, ctx),
            Output::Fresh(since) => self.reads.freshness.record(since),
            Output::Reconfigured(result) => self.on_reconfigured(result, ctx),
        }
        Ok(())
    }

    /// Applies a committed entry, and responds to the client that waits for it.
    fn apply(
        &mut self,
        position: Position,
        payload: &Payload<S::Command>,
        ctx: &mut Ctx<'_, E, S>,
    ) -> DiskResult {
        let index = position.index;
        assert_eq!(index, self.applied.next(), "entries are applied in order, without gaps");

        let applied = match payload.content() {
            EntryContent::Command(command) => {
                Some(self.state.apply(index, command, ctx.machine())?)
            }
            _ => None,
        };
        self.applied = index;
        let request = applied.as_ref().and_then(|applied| applied.executed);
        ctx.claim(Claim::Apply { index, digest: payload.digest(), request });

        // The generation (Raft's term) must match too: another leader may have replaced the
        // client's entry.
        if let Some(applied) = applied
            && let Some(client) = self.updates.waiting.complete((index, position.generation))
        {
            ctx.reply(client, applied.reply);
        }
        Ok(())
    }

    /// Answers the clients that wait for the old leader.
    fn on_leader_change(&mut self, leader: Option<NodeId>, ctx: &mut Ctx<'_, E, S>) {
        let previous = std::mem::replace(&mut self.leader, leader);

        if previous == Some(ctx.id()) {
            self.fail_updates(ctx);
        }
        if leader == Some(ctx.id()) {
            self.state.on_elected(ctx.now());
        }

        self.refuse_pending_reads(ctx);
    }

    /// Schedules the next check for timeouts, unless one is scheduled.
    fn set_deadline_timer(&mut self, ctx: &mut Ctx<'_, E, S>) {
        if !self.is_deadline_timer_set {
            self.is_deadline_timer_set = true;
            let interval = self.options.request_deadline / CHECKS_PER_DEADLINE;
            ctx.set_timer(ServiceTimer::Deadline, interval.max(Duration::from_millis(1)));
        }
    }

    /// Responds to the requests that have timed out.
    fn on_deadline(&mut self, ctx: &mut Ctx<'_, E, S>) {
        self.is_deadline_timer_set = false;

        let now = ctx.now();
        while let Some(client) = self.updates.waiting.expire(now) {
            ctx.reply(client, Reply::Unknown("no majority in time"));
        }
        self.expire_reads(ctx);

        if !self.updates.waiting.is_empty() || !self.reads.is_empty() {
            self.set_deadline_timer(ctx);
        }
    }
}
