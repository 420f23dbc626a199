//! A data node serves the partitions that it owns: reads from memory, and updates one after the
//! other through the store.

use elara_base::claim::Claim;
use elara_base::claim::ownership::{KeyRange, Ownership};
use elara_base::history::{Value, functions};
use elara_base::node::note::{Note, NoteKind};
use elara_base::node::{Reply, ReplyToken, Request};
use elara_base::primitives::ids::{Generation, NodeId};
use elara_base::primitives::sorted::SortedMap;
use elara_base::primitives::text::Text;
use elara_patterns::singular_update_queue::UpdateQueue;

use crate::components::fenced_store::{Objects, StoreAction, StoreOutcome, StoreRequest};
use crate::components::key_value::Update;
use crate::consistent_core::data_node::DataNode;
use crate::consistent_core::{Assigner, Ctx, Message, partition_of};

/// The reason why an owner can answer at once, for the trace.
const FROM_MEMORY: &str = "answers with what it has loaded from the store";

/// The queue in which requests wait until the objects are loaded. With the pattern *singular update
/// queue*, it is the only one.
pub(super) const MAIN_QUEUE: u64 = 0;

/// An unanswered store request.
struct PendingStoreRequest {
    request: StoreRequest,
    /// The waiting client, and the result that it will get.
    client: Option<(ReplyToken, Value)>,
}

/// A partition that this node owns.
#[derive(Default)]
pub(super) struct Partition {
    /// Its objects; `None` until the store has sent them.
    pub(super) objects: Option<Objects>,
    queues: SortedMap<u64, UpdateQueue<PendingStoreRequest, Request>>,
}

impl Partition {
    /// Whether no request is pending or queued.
    pub(super) fn is_idle(&self) -> bool {
        self.queues.values().all(UpdateQueue::is_idle)
    }

    fn queue(&mut self, number: u64) -> &mut UpdateQueue<PendingStoreRequest, Request> {
        self.queues.entry(number).or_default()
    }

    /// The unanswered store requests, each with the number of its queue.
    fn pending(&self) -> impl Iterator<Item = (u64, &StoreRequest)> {
        self.queues.iter().filter_map(|(number, queue)| Some((*number, &queue.running()?.request)))
    }

    /// The writes of the running updates, in words.
    pub(super) fn shown_writes(&self) -> impl Iterator<Item = Text> {
        self.pending().filter_map(|(_, request)| {
            let StoreAction::Put(key, value) = &request.action else { return None };
            Some(Text::quotation(format!("put k{key} = {value}")))
        })
    }

    /// The queued requests, in words.
    pub(super) fn shown_queue(&self) -> impl Iterator<Item = Text> {
        let waiting = self.queues.values().flat_map(UpdateQueue::waiting);
        waiting.map(|request| Text::quotation(request.operation.to_string()))
    }

    /// A note if an update of this key begins while another one is running.
    fn note_on_concurrent_update(&self, key: &Value, current: &Value) -> Option<Note> {
        let written = self.pending().find_map(|(_, request)| match &request.action {
            StoreAction::Put(other, value) if other == key => Some(value),
            _ => None,
        })?;

        let text = format!("begins an update of key {key} from the value {current}");
        let contradicted_by = format!("it is still writing {written} to this key");
        Some(Note::from(text).contradicted_by(contradicted_by).about(key.clone()))
    }
}

impl DataNode {
    /// Takes over a partition, and loads its objects from the store. `token` is the fencing token
    /// that the core has granted.
    pub(super) fn open(&mut self, partition: u64, token: u64, ctx: &mut Ctx<'_>) {
        ctx.claim(Claim::LeaseHeld { resource: partition, token });
        let range = KeyRange { first: partition, last: partition };
        ctx.claim(Ownership::Owns { range, epoch: Generation(token) });

        self.open.insert(partition, Partition::default());
        self.send_to_store(partition, MAIN_QUEUE, StoreAction::Open, None, ctx);
    }

    /// Stops serving a partition. The outcome of its pending update is unknown.
    pub(super) fn close(&mut self, partition: u64, ctx: &mut Ctx<'_>) {
        let Some(closed) = self.open.remove(&partition) else { return };
        let range = KeyRange { first: partition, last: partition };
        ctx.claim(Ownership::Disowns { range });

        for mut queue in closed.queues.into_values() {
            if let Some((client, _)) = queue.finish().and_then(|pending| pending.client) {
                ctx.reply(client, Reply::Unknown("the partition has another owner"));
            }
            while let Some(request) = queue.take_next() {
                ctx.reply(request.token, Reply::NotLeader(self.other_owner(partition)));
            }
        }
    }

    /// The node that owns a partition that is not open here.
    fn other_owner(&self, partition: u64) -> Option<NodeId> {
        let owner = self.owners.get(&partition).map(|grant| grant.holder.node);
        owner.filter(|owner| *owner != self.me.node)
    }

    /// Serves a client's request, or queues it until the partition is loaded. If another node owns
    /// the partition, the client is redirected.
    pub(super) fn on_request(&mut self, request: Request, ctx: &mut Ctx<'_>) {
        let partition = partition_of(&request, self.settings.partitions);
        match self.open.get_mut(&partition) {
            Some(open) if open.objects.is_none() => open.queue(MAIN_QUEUE).push(request),
            Some(_) => self.serve(partition, request, ctx),
            None => ctx.reply(request.token, Reply::NotLeader(self.other_owner(partition))),
        }
    }

    /// Serves a request to an open partition. The lease may have ended while the request waited.
    fn serve(&mut self, partition: u64, request: Request, ctx: &mut Ctx<'_>) {
        if !(self.settings.parts.may_serve)(&self.lease, ctx.now()) {
            ctx.cover("data.lease-over");
            return ctx.reply(request.token, Reply::NotLeader(None));
        }

        let open = self.open.get_mut(&partition).expect("the partition is open");
        let objects = open.objects.as_ref().expect("its objects have arrived");
        let operation = &request.operation;
        let current = objects.get(&operation.key).cloned().unwrap_or_default();

        if functions::is_read(&operation.function) {
            self.note_answer(partition, ctx);
            return ctx.reply(request.token, Reply::ok(current));
        }

        // One update runs at a time. Only an ablation has several queues for a partition.
        let queue = (self.settings.parts.queue_of)(&request);
        if open.queue(queue).running().is_some() {
            return open.queue(queue).push(request);
        }

        ctx.note_if(|| open.note_on_concurrent_update(&operation.key, &current));
        match Update::parse(operation).map(|update| update.change.apply(&current)) {
            None => ctx.reply(request.token, Reply::Fail("malformed operation")),
            Some(Err(reason)) => ctx.reply(request.token, Reply::Fail(reason)),
            Some(Ok((value, answer))) => {
                let put = StoreAction::Put(operation.key.clone(), value);
                self.send_to_store(partition, queue, put, Some((request.token, answer)), ctx);
            }
        }
    }

    /// Notes why this node may answer without asking other nodes: it has assigned the partition to
    /// itself, or the core has.
    fn note_answer(&self, partition: u64, ctx: &mut Ctx<'_>) {
        ctx.note(|| {
            let note = match self.settings.parts.assigner {
                Assigner::EachNode => Note::from(self.local_view.reason()),
                Assigner::Core => Note::from(FROM_MEMORY),
            };
            Note { partition: Some(partition), ..note.kind(NoteKind::Routine) }
        });
    }

    /// Sends a request to the store. It blocks its queue until the store responds. `client` is the
    /// waiting client, with the result that it gets then.
    fn send_to_store(
        &mut self,
        partition: u64,
        queue: u64,
        action: StoreAction,
        client: Option<(ReplyToken, Value)>,
        ctx: &mut Ctx<'_>,
    ) {
        self.last_store_request += 1;
        let token = self.owners.get(&partition).map_or(0, |grant| grant.token);
        let number = self.last_store_request;
        let request = StoreRequest { owner: self.me, partition, token, number, action };

        ctx.send(self.roles.store, Message::Store(request.clone()));
        let open = self.open.get_mut(&partition).expect("the partition is open");
        open.queue(queue).begin(PendingStoreRequest { request, client });
    }

    /// Retries the unanswered store requests. The store deduplicates them.
    pub(super) fn retry_store_requests(&self, ctx: &mut Ctx<'_>) {
        for (_, request) in self.open.values().flat_map(Partition::pending) {
            ctx.send(self.roles.store, Message::Store(request.clone()));
        }
    }

    /// Completes the store request with this `number`: updates the objects in memory, answers the
    /// client, and serves the requests that have waited.
    pub(super) fn on_store_response(
        &mut self,
        number: u64,
        outcome: StoreOutcome,
        ctx: &mut Ctx<'_>,
    ) {
        let answered = self.open.iter_mut().find_map(|(partition, open)| {
            let (queue, _) = open.pending().find(|(_, request)| request.number == number)?;
            Some((*partition, queue, open))
        });
        let Some((partition, queue, open)) = answered else {
            return; // a duplicate answer, or the partition is closed by now
        };

        match outcome {
            // The store has seen a newer fencing token, so the partition has another owner.
            StoreOutcome::Refused => return self.close(partition, ctx),
            StoreOutcome::Opened(objects) => open.objects = Some((*objects).clone()),
            StoreOutcome::Written => {}
        }

        let PendingStoreRequest { request, client } =
            open.queue(queue).finish().expect("this request is pending");
        if let StoreAction::Put(key, value) = request.action
            && let Some(objects) = &mut open.objects
        {
            objects.insert(key, value);
        }
        if let Some((client, answer)) = client {
            ctx.reply(client, Reply::ok(answer));
        }

        // Serve the waiting requests, until one of them blocks the queue again.
        while let Some(open) = self.open.get_mut(&partition)
            && let Some(request) = open.queue(queue).take_next()
        {
            self.serve(partition, request, ctx);
        }
    }
}
