//! Updates: they are batched, proposed, and answered after they are applied.

use std::time::Duration;

use elara_base::history::{Value, functions};
use elara_base::node::disk::DiskResult;
use elara_base::node::note::{Note, NoteKind};
use elara_base::node::{Reply, ReplyToken, Request};
use elara_base::primitives::ids::{Generation, LogIndex, NodeId};
use elara_base::primitives::text::Text;
use elara_patterns::majority_quorum::Voters;
use elara_patterns::request_batch::{BatchLimits, Pipe, RequestBatch, SendTime};
use elara_patterns::request_waiting_list::RequestWaitingList;

use crate::components::engine::Engine;
use crate::components::replicated::state_machine::StateMachine;
use crate::components::replicated::{Acknowledge, Ctx, Replica, ServiceTimer, with_engine};

pub(super) struct PendingUpdates<S: StateMachine> {
    /// Updates that are not proposed yet.
    batch: RequestBatch<(S::Command, ReplyToken, Acknowledge)>,
    /// Clients that wait until an entry is applied.
    pub waiting: RequestWaitingList<(LogIndex, Generation), ReplyToken>,
    /// The client that requested a change of members.
    reconfiguring: Option<ReplyToken>,
}

impl<S: StateMachine> PendingUpdates<S> {
    pub(super) fn new(items_max: usize, linger: Duration) -> Self {
        Self {
            batch: RequestBatch::new(BatchLimits { items_max, linger }),
            waiting: RequestWaitingList::default(),
            reconfiguring: None,
        }
    }

    /// The batched updates and the waiting clients, as short texts for animations.
    pub(super) fn variables(&self) -> Vec<(&'static str, Vec<Text>)> {
        let batch = self.batch.items().map(|(command, ..)| {
            // The id of the request, in parentheses, is too long for a picture.
            let text = format!("{command:?}");
            Text::quotation(text.rsplit_once(" (").map_or(text.as_str(), |(update, _)| update))
        });
        let waiting =
            self.waiting.keys().map(|(index, _)| format!("reply at index {}", index.0).into());
        vec![("batch", batch.collect()), ("waiting", waiting.collect())]
    }
}

impl<E, S> Replica<E, S>
where
    E: Engine<Command = S::Command>,
    S: StateMachine,
{
    /// Dispatches a client's request. Only the leader accepts requests other than reads.
    pub(super) fn on_request(&mut self, request: Request, ctx: &mut Ctx<'_, E, S>) -> DiskResult {
        match request.operation.function.as_ref() {
            function if functions::is_read(function) && !self.serves_reads(ctx.id()) => {
                self.redirect_read(&request, ctx);
                Ok(())
            }
            functions::READ => self.read(request, ctx),
            functions::READ_BOUNDED => self.read_bounded(request, ctx),
            functions::READ_SESSION => self.read_session(request, ctx),
            _ if self.leader != Some(ctx.id()) => {
                if self.leader.is_none() {
                    ctx.cover("client.rejected-no-leader");
                }
                ctx.reply(request.token, Reply::NotLeader(self.leader));
                Ok(())
            }
            functions::RECONFIGURE => self.reconfigure(&request, ctx),
            _ => self.update(&request, ctx),
        }
    }

    /// Adds an update to the batch, unless it is malformed, or a retry with a saved response.
    fn update(&mut self, request: &Request, ctx: &mut Ctx<'_, E, S>) -> DiskResult {
        if let Some(reply) = self.state.saved_reply(request.id) {
            ctx.cover("client.duplicate-suppressed");
            ctx.reply(request.token, reply);
            return Ok(());
        }
        let Some(command) = self.state.command(request, ctx.now()) else {
            ctx.reply(request.token, Reply::Fail("malformed operation"));
            return Ok(());
        };

        let acknowledge = (self.rules.acknowledge)(&request.operation);
        // Batching is off. The note lets a report name that as the cause of slow updates.
        if self.options.batch_max == 1 {
            let text = "puts each update into a batch of its own, instead of sharing one fsync";
            ctx.note(|| Note::from(text).kind(NoteKind::Routine));
        }

        // While a sync is in progress, the update may wait for others to share the next one.
        let pipe = if self.engine.is_syncing() { Pipe::Busy } else { Pipe::Idle };
        match self.updates.batch.add((command, request.token, acknowledge), pipe) {
            SendTime::Now => self.flush_batch(ctx),
            SendTime::After(linger) => {
                ctx.set_timer(ServiceTimer::Linger, linger);
                Ok(())
            }
            SendTime::OnTimer => Ok(()),
        }
    }

    /// Proposes the batched updates. Their clients then wait until the entries are applied.
    pub(super) fn flush_batch(&mut self, ctx: &mut Ctx<'_, E, S>) -> DiskResult {
        if self.updates.batch.is_empty() {
            return Ok(());
        }
        ctx.cancel_timer(ServiceTimer::Linger);

        let batch = self.updates.batch.take();
        let mut clients = Vec::with_capacity(batch.len());
        let mut commands = Vec::with_capacity(batch.len());
        for (command, client, acknowledge) in batch {
            commands.push(command);
            clients.push((client, acknowledge));
        }
        // The position of the first new entry; `None` if the engine does not accept proposals.
        let proposed =
            with_engine::<E, _>(ctx, &mut self.outbox, |ctx| self.engine.propose(commands, ctx))?;

        let deadline = ctx.now() + self.options.request_deadline;
        for (offset, (client, acknowledge)) in clients.into_iter().enumerate() {
            let Some(first) = proposed else {
                ctx.reply(client, Reply::NotLeader(self.leader));
                continue;
            };
            let index = LogIndex(first.index.0 + offset as u64);
            match acknowledge {
                Acknowledge::WhenApplied => {
                    self.updates.waiting.add((index, first.generation), deadline, client);
                }
                // Only an ablation acknowledges an update that is not committed.
                Acknowledge::WhenAppended => {
                    ctx.note(|| {
                        Note::from(format!("acknowledges {index} without waiting for its commit"))
                            .contradicted_by("no follower has the entry yet")
                    });
                    ctx.reply(client, Reply::Ok { value: Value::Nil, version: index.0 });
                }
            }
        }

        self.set_deadline_timer(ctx);
        self.process_outputs(ctx)
    }

    /// Answers all clients when leadership is lost. The next leader may still commit proposed
    /// updates, so their outcome is unknown. Updates that are still in the batch were not proposed,
    /// so they have no effect.
    pub(super) fn fail_updates(&mut self, ctx: &mut Ctx<'_, E, S>) {
        let waiting = self.updates.waiting.fail_all();
        for client in waiting.into_iter().chain(self.updates.reconfiguring.take()) {
            ctx.reply(client, Reply::Unknown("leadership was lost"));
        }

        for (_, client, _) in self.updates.batch.take() {
            ctx.reply(client, Reply::NotLeader(self.leader));
        }
        ctx.cancel_timer(ServiceTimer::Linger);
    }

    /// Starts a change of members. Only one may be in progress.
    fn reconfigure(&mut self, request: &Request, ctx: &mut Ctx<'_, E, S>) -> DiskResult {
        let Some(members) = parse_members(&request.operation.value, ctx.cluster_size()) else {
            ctx.reply(request.token, Reply::Fail("malformed operation"));
            return Ok(());
        };
        if self.updates.reconfiguring.is_some() {
            ctx.reply(request.token, Reply::Refused("another change is under way"));
            return Ok(());
        }

        self.updates.reconfiguring = Some(request.token);
        self.call_engine(ctx, |engine, ctx| engine.reconfigure(members, ctx))
    }

    /// Answers the client that requested a change of members. `result` has the log index of the
    /// change, or the reason why the engine refused or abandoned it.
    pub(super) fn on_reconfigured(
        &mut self,
        result: Result<LogIndex, &'static str>,
        ctx: &mut Ctx<'_, E, S>,
    ) {
        let Some(client) = self.updates.reconfiguring.take() else { return };
        let reply = match result {
            Ok(index) => Reply::Ok { value: Value::Nil, version: index.0 },
            Err(reason) => Reply::Refused(reason),
        };
        ctx.reply(client, reply);
    }
}

/// Parses a non-empty list of node numbers, each below `nodes`; `None` for any other value.
fn parse_members(value: &Value, nodes: usize) -> Option<Voters> {
    let Value::List(list) = value else { return None };
    if list.is_empty() {
        return None;
    }

    let parse_node = |value: &Value| {
        let number = u32::try_from(value.as_int()?).ok()?;
        ((number as usize) < nodes).then_some(NodeId(number))
    };
    let members = list.iter().map(parse_node).collect::<Option<Vec<_>>>()?;
    Some(Voters::of(members))
}
