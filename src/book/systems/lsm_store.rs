//! lsm-store: a key-value store on one node, with its objects in an LSM tree.
//!
//! The first node serves the clients; the other nodes redirect them to it. A change is applied at
//! once and visible to reads, but no response is sent before all changes that it depends on are
//! durable. So all requests that arrive during a sync share the next one, and a power failure never
//! undoes an acknowledged change.
//!
//! Flushes and merges (compactions) are done in steps, and requests are served between them.

pub mod ablations;
pub mod description;

use std::collections::VecDeque;
use std::time::Duration;

use elara_base::claim::Claim;
use elara_base::history::{Value, functions};
use elara_base::node::context::Context;
use elara_base::node::disk::{DiskError, DiskResult, DiskTicket};
use elara_base::node::{Node, Reply, ReplyToken, Request};
use elara_base::primitives::digest::Digest;
use elara_base::primitives::ids::{Generation, LogIndex, NodeId, RequestId};
use elara_base::primitives::text::Text;
use elara_patterns::follower_reads::WaitForIndex;

use crate::components::key_value::Update;
use crate::components::key_value::objects::{decode_value, encode_value};
use crate::components::lsm::{KeyChange, LsmOptions, LsmRules, LsmStore, OpenError};
use crate::components::storage::{
    READ_RETRY_INTERVAL, ReadAttempts, StorageStart, WRITE_BACK_EVERY, WritePolicy, stop_on_failure,
};

/// The maximum number of sorted runs (files) that a lookup reads: one with the key, and false
/// positives of the bloom filters.
const RUNS_READ_MAX: u64 = 4;
const SERVER: NodeId = NodeId(0);
const UNREADABLE: Reply = Reply::Refused("the disk cannot be read");
/// The reason to stop after too many read errors.
const STAYS_UNREADABLE: &str = "a sorted run stays unreadable";

/// The settings of a node.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Settings {
    /// The options of the LSM tree.
    pub options: LsmOptions,
    /// The pause between two steps of flushes and merges.
    pub step_pause: Duration,
}

/// The rules that an ablation may replace.
#[derive(Clone, Copy, Debug, Default)]
pub struct Parts {
    /// The rules of the LSM tree.
    pub engine: LsmRules,
}

/// The purpose of a timer.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub enum Timer {
    /// The next flush, or the next part of a merge.
    Step,
    /// Retries to read the disk at the start.
    RetryRead,
    /// Writes cached pages to disk, as the operating system does. Used only if the log does not
    /// sync.
    WriteBack,
}

/// A node of lsm-store.
pub struct LsmStoreNode {
    settings: Settings,
    parts: Parts,
    /// `None` until the disk is read.
    server: Option<Server>,
    read_attempts: ReadAttempts,
}

/// A change that is not durable yet. Its fields are needed for claims.
#[derive(Clone, Copy)]
struct PendingChange {
    index: LogIndex,
    digest: u64,
    request: RequestId,
}

/// The state of the node that serves the clients, once its disk is read.
struct Server {
    store: LsmStore,
    step_pause: Duration,
    pending: VecDeque<PendingChange>,
    /// Responses, by the change that must be durable before they are sent.
    responses: WaitForIndex<(ReplyToken, Reply)>,
    is_syncing: bool,
    is_step_scheduled: bool,
    /// How often flushes and merges have failed in a row, because the disk could not be read.
    read_attempts: ReadAttempts,
    /// The maximum number of runs read for one key so far.
    runs_read_max: u64,
}

type Ctx<'a> = Context<'a, LsmStoreNode>;

impl LsmStoreNode {
    /// A node that has not started yet.
    #[must_use]
    pub const fn new(settings: Settings, parts: Parts) -> Self {
        Self { settings, parts, server: None, read_attempts: ReadAttempts::NONE }
    }

    /// Recovers the store from the disk, and begins to serve. After a read error it retries later.
    fn start(&mut self, ctx: &mut Ctx<'_>) {
        let start = StorageStart::new(ctx.machine(), self.read_attempts.retries());
        let options = self.settings.options.clone();
        let opened = match LsmStore::open(&mut ctx.disk(), options, self.parts.engine, start) {
            Ok(opened) => opened,
            Err(OpenError::Disk(DiskError::Read)) => return self.retry_start(ctx),
            Err(OpenError::Disk(error)) => return stop_on_failure(Err(error), ctx.machine()),
            Err(OpenError::Lost(reason)) => return ctx.stop(reason),
        };

        let mut server = Server {
            store: opened.store,
            step_pause: self.settings.step_pause,
            pending: VecDeque::new(),
            responses: WaitForIndex::default(),
            is_syncing: false,
            is_step_scheduled: false,
            read_attempts: ReadAttempts::NONE,
            runs_read_max: 0,
        };
        if server.claim_recovery(&opened.replayed, ctx).is_err() {
            return self.retry_start(ctx);
        }

        self.server = Some(server);
        if self.parts.engine.log.writes == WritePolicy::WriteBack {
            ctx.set_timer(Timer::WriteBack, WRITE_BACK_EVERY);
        }
    }

    /// Read errors may be transient, so the node retries for a while.
    fn retry_start(&mut self, ctx: &mut Ctx<'_>) {
        // Count a failed attempt. The result is an error once no retries are left.
        match self.read_attempts.result::<()>(Err(DiskError::Read)) {
            Ok(_) => ctx.set_timer(Timer::RetryRead, READ_RETRY_INTERVAL),
            Err(_) => ctx.stop(STAYS_UNREADABLE),
        }
    }

    /// Calls a handler of the server, if the disk has been read. After a disk error the node stops,
    /// because a failed disk is not trusted again. The next start recovers the durable state.
    fn with_server(
        &mut self,
        ctx: &mut Ctx<'_>,
        handle: impl FnOnce(&mut Server, &mut Ctx<'_>) -> DiskResult,
    ) {
        let Some(server) = &mut self.server else { return };
        let result = handle(server, ctx).and_then(|()| server.send_responses(ctx));
        stop_on_failure(result, ctx.machine());
    }
}

impl Node for LsmStoreNode {
    type Message = ();
    type Timer = Timer;

    fn on_start(&mut self, ctx: &mut Ctx<'_>) {
        if ctx.id() == SERVER {
            ctx.claim(Claim::Recovering);
            self.start(ctx);
        }
    }

    fn on_timer(&mut self, timer: Timer, ctx: &mut Ctx<'_>) {
        match timer {
            Timer::RetryRead => self.start(ctx),
            Timer::Step => self.with_server(ctx, Server::step),
            Timer::WriteBack => self.with_server(ctx, |server, ctx| {
                ctx.set_timer(Timer::WriteBack, WRITE_BACK_EVERY);
                server.store.write_back(&mut ctx.disk())
            }),
        }
    }

    fn on_request(&mut self, request: Request, ctx: &mut Ctx<'_>) {
        if ctx.id() != SERVER {
            return ctx.reply(request.token, Reply::NotLeader(Some(SERVER)));
        }
        if self.server.is_none() {
            return ctx.reply(request.token, Reply::Refused("reading-its-disk"));
        }
        self.with_server(ctx, |server, ctx| server.on_request(&request, ctx));
    }

    fn on_disk(&mut self, ticket: DiskTicket, result: DiskResult, ctx: &mut Ctx<'_>) {
        self.with_server(ctx, |server, _| {
            server.is_syncing = false;
            server.store.sync_ended(ticket, result)
        });
    }

    fn variables(&self) -> Vec<(&'static str, Vec<Text>)> {
        self.server.as_ref().map(|server| server.store.variables()).unwrap_or_default()
    }

    fn waits_for(&self) -> String {
        if self.server.is_some() { "clients" } else { "its disk" }.to_owned()
    }
}

impl Server {
    /// Reports the recovered state to the checkers: the flushed state as a snapshot, and the
    /// changes that were `replayed` from the log as appended and applied entries.
    fn claim_recovery(
        &mut self,
        replayed: &[(LogIndex, Vec<KeyChange>)],
        ctx: &mut Ctx<'_>,
    ) -> DiskResult {
        let state = self.claim_snapshot(ctx)?;
        for (index, changes) in replayed {
            claim_append(*index, Digest::of(&changes[..]), ctx);
        }

        let last = self.store.last();
        let applied = self.store.tree().flushed();
        ctx.claim(Claim::Recovered { last, applied, state });
        for (index, changes) in replayed {
            ctx.claim(Claim::Apply {
                index: *index,
                digest: Digest::of(&changes[..]),
                request: None,
            });
        }

        self.schedule_step(ctx);
        Ok(())
    }

    /// Claims the state as of the last flush, and returns its digest. That state depends only on
    /// the sorted runs.
    fn claim_snapshot(&mut self, ctx: &mut Ctx<'_>) -> Result<u64, DiskError> {
        let index = self.store.tree().flushed();
        // The range from the empty key, without an end, contains all keys.
        let pairs = self.store.tree().scan(&mut ctx.disk(), (b"", None), index)?;
        let state = Digest::of(&pairs);
        if index > LogIndex(0) {
            ctx.claim(Claim::Snapshot { index, generation: Generation(1), state });
        }
        Ok(state)
    }

    /// Executes a request at once, and queues its response.
    fn on_request(&mut self, request: &Request, ctx: &mut Ctx<'_>) -> DiskResult {
        let reply = match request.operation.function.as_ref() {
            functions::READ | functions::READ_BOUNDED | functions::READ_SESSION => {
                let version = self.store.last().0;
                let value = self.get(&request.operation.key, ctx);
                value.map_or(UNREADABLE, |value| Reply::Ok { value, version })
            }
            _ => match Update::parse(&request.operation) {
                Some(update) => self.update(request.id, &update, ctx)?,
                None => Reply::Fail("malformed operation"),
            },
        };

        // The reply may depend on any change so far, so it waits until all of them are durable.
        self.responses.add(self.store.last(), (request.token, reply));
        Ok(())
    }

    /// Reads an object; nil if it is missing. If this lookup has read more runs than any before,
    /// it reports their number to the checkers.
    fn get(&mut self, key: &Value, ctx: &mut Ctx<'_>) -> Result<Value, DiskError> {
        let latest = self.store.last();
        let found = self.store.tree().get(&mut ctx.disk(), &encode_value(key), latest)?;

        let runs_read = found.runs_read as u64;
        if runs_read > self.runs_read_max {
            self.runs_read_max = runs_read;
            ctx.claim(Claim::Gauge { resource: "runs-read", value: runs_read, cap: RUNS_READ_MAX });
        }
        Ok(found.value.map_or(Value::Nil, |bytes| decode_value(&bytes)))
    }

    /// Applies an update and appends it to the log, without a sync. Returns the reply.
    fn update(
        &mut self,
        request: RequestId,
        update: &Update,
        ctx: &mut Ctx<'_>,
    ) -> Result<Reply, DiskError> {
        let Update { key, change } = update;
        // A blind change, such as a write or a deletion, does not need the old value.
        let current = if change.is_blind() { Ok(Value::Nil) } else { self.get(key, ctx) };
        let Ok(current) = current else { return Ok(UNREADABLE) };
        let (value, response) = match change.apply(&current) {
            Ok(changed) => changed,
            Err(reason) => return Ok(Reply::Fail(reason)),
        };

        // Writing nil deletes the key.
        let encoded = (value != Value::Nil).then(|| encode_value(&value));
        let changes = [(encode_value(key), encoded)];
        let index = self.store.write(&mut ctx.disk(), &changes)?;
        let digest = Digest::of(&changes[..]);
        claim_append(index, digest, ctx);
        self.pending.push_back(PendingChange { index, digest, request });

        if self.store.is_full() {
            self.schedule_step(ctx);
        }
        Ok(Reply::Ok { value: response, version: index.0 })
    }

    /// Sends the responses whose changes are durable, and starts a sync for the others.
    fn send_responses(&mut self, ctx: &mut Ctx<'_>) -> DiskResult {
        let durable = self.store.durable();
        if self.pending.front().is_some_and(|change| change.index <= durable) {
            ctx.claim(Claim::Durable { index: durable });
        }
        while let Some(&PendingChange { index, digest, request }) = self.pending.front()
            && index <= durable
        {
            self.pending.pop_front();
            ctx.claim(Claim::Apply { index, digest, request: Some(request) });
        }

        while let Some((client, reply)) = self.responses.pop_ready(durable) {
            ctx.reply(client, reply);
        }

        if !self.is_syncing {
            self.is_syncing = self.store.start_sync(&mut ctx.disk())?.is_some();
        }
        Ok(())
    }

    /// Sets the timer for the next step, unless it is set.
    fn schedule_step(&mut self, ctx: &mut Ctx<'_>) {
        if !self.is_step_scheduled {
            self.is_step_scheduled = true;
            ctx.set_timer(Timer::Step, self.step_pause);
        }
    }

    /// Does a flush, or the next part of a merge. A read error is retried for a while.
    fn step(&mut self, ctx: &mut Ctx<'_>) -> DiskResult {
        self.is_step_scheduled = false;
        let flushed_before = self.store.tree().flushed();

        let stepped = self.store.step(&mut ctx.disk());
        let has_more = match self.read_attempts.result(stepped) {
            Ok(Some(has_more)) => has_more,
            // A read error, with retries left.
            Ok(None) => {
                self.is_step_scheduled = true;
                ctx.set_timer(Timer::Step, READ_RETRY_INTERVAL);
                return Ok(());
            }
            Err(DiskError::Read) => {
                ctx.stop(STAYS_UNREADABLE);
                return Ok(());
            }
            Err(error) => return Err(error),
        };

        // A merge that a read error has aborted is no success, so its failures go on counting.
        if !self.store.tree().is_blocked() {
            self.read_attempts = ReadAttempts::NONE;
        }

        if self.store.tree().flushed() > flushed_before {
            // The flushed changes are durable, so their responses can be sent.
            self.send_responses(ctx)?;
            // After a read error, this claim is skipped.
            let _ = self.claim_snapshot(ctx);
        }
        if has_more {
            self.schedule_step(ctx);
        }
        Ok(())
    }
}

/// Reports a log entry to the checkers. A single server has no elections, so the generation (term
/// in Raft) is always 1.
fn claim_append(index: LogIndex, digest: u64, ctx: &mut Ctx<'_>) {
    ctx.claim(Claim::Append { index, generation: Generation(1), digest });
}
