//! The workload: clients that invoke operations, retry them, and record their outcomes.
//!
//! A client is a state machine that returns actions; the simulation carries them out. It plays both
//! the client library and the application: it finds the leader, retries an unanswered request with
//! the *same* request id, and records the outcome:
//!
//! - `ok` or `fail` if a node replied with that result; `fail` also if every attempt was refused,
//!   so that none can take effect;
//! - `info` if an attempt was not answered, or its outcome is unknown to the node: it may take
//!   effect at any later time.
//!
//! While faults happen, a client gives up an operation after a timeout. In the recovery phase it
//! keeps trying, so that a leader change only delays the answer.
//!
//! An *administrator* is an extra client, which sends membership changes instead of the workload.

mod operation;
pub(crate) mod pace;
pub(crate) mod recovery;
mod schedule;
pub mod script;
mod stepped;
pub mod workload;

use std::collections::VecDeque;
use std::time::Duration;

use elara_base::history::{HistoryEvent, Operation};
use elara_base::node::{Reply, ReplyToken, Request};
use elara_base::primitives::distribution::Distribution;
use elara_base::primitives::ids::{ClientId, NodeId};
use elara_base::primitives::random::{Purpose, Stream};
use elara_base::primitives::time::Instant;
use elara_base::system::SessionSupport;
use elara_workloads::generator::Mix;

use crate::client::pace::ClientPace;
use crate::client::recovery::RecoveryWork;
use crate::client::schedule::Schedule;
use crate::client::script::ScriptedOperation;
use crate::client::workload::{Routing, WorkloadOptions};
use crate::world::cluster::Topology;

/// An action that the simulation carries out for a client.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) enum Action {
    /// Send this request to this node.
    Send(NodeId, Request),
    /// Call [`Client::wake`] at this time. It replaces the previous wake-up.
    Wake(Instant),
    /// Add this event to the history.
    Record(HistoryEvent),
    /// Record that the client has given up for good.
    Retire,
}

#[derive(Clone, Debug, PartialEq, Eq)]
enum State {
    /// Idle between two operations.
    Thinking,
    /// Waits for the outcome of an operation.
    Waiting { operation: Operation, invoked_at: Instant, request_state: RequestState },
    /// Has no operation left to invoke.
    Done,
}

/// The progress of the request for the current operation.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum RequestState {
    /// The client is opening a session; the operation itself has not been sent.
    OpeningSession,
    Sent,
    /// An unanswered attempt may still take effect.
    InDoubt,
}

impl RequestState {
    /// Records that the current attempt timed out or was answered with `Unknown`.
    fn mark_in_doubt(&mut self) {
        if *self == Self::Sent {
            *self = Self::InDoubt;
        }
    }
}

/// The source of a client's operations.
#[derive(Clone, Debug, PartialEq, Eq)]
enum OperationSource {
    /// From the generator, at random.
    Random,
    /// From a script, in order, each not before its time.
    Script(VecDeque<ScriptedOperation>),
    /// At most this one, the request of an administrator, and then the tasks of the recovery phase.
    Single(Option<Operation>),
}

/// An operation, and the node that must answer it, if it is not just any node.
pub(crate) type ListedOperation = (Operation, Option<NodeId>);

/// One client: a sequential thread of operations.
#[expect(clippy::struct_excessive_bools, reason = "they are independent")]
pub(crate) struct Client {
    id: ClientId,
    endpoint: u32,

    /// Draws the operations, and the pauses between them.
    workload_stream: Stream,
    /// Draws everything else: the nodes for requests, and the probes of the recovery phase. It
    /// is separate, so that a client that replays a script sends to the same nodes as the client
    /// from which the script was recorded.
    stream: Stream,
    pub generator: Mix,
    /// The operation that its generator wants next, after this pause.
    follow_up: Option<(Duration, Operation)>,
    source: OperationSource,
    routing: Routing,
    sessions: SessionSupport,

    /// Set from the recovery phase on, and always for an administrator.
    retries_forever: bool,
    /// An operation that ended without a definite reply while `retries_forever` was set. It is the
    /// next one invoked.
    to_reinvoke: Option<Operation>,
    /// The first attempt of the latest reinvocation.
    reinvoked_attempt: u64,
    recovery: Option<RecoveryWork>,
    /// The reason of the latest attempt that a node has not served.
    last_refusal: &'static str,

    /// Its node if its routing is `fixed`.
    own_node: NodeId,
    /// The nodes, near ones first.
    nodes: Vec<NodeId>,
    /// The number of near nodes; if no node is near, all count as near.
    near_count: usize,
    leader: Option<NodeId>,
    /// The node to which the script sends the next request.
    scripted_node: Option<NodeId>,
    /// The only node that gets the requests of the current operation.
    pinned_node: Option<NodeId>,

    pace: ClientPace,
    schedule: Option<Schedule>,
    /// The process number in the history. As in Jepsen, it grows by `process_stride` after each
    /// `info`.
    process: u64,
    process_stride: u64,
    session: u64,
    session_open: bool,
    sequence: u64,

    state: State,
    /// The number of the current attempt, counted over all operations.
    attempt: u64,
    /// The first attempt of the current operation. Replies to earlier ones are ignored.
    first_attempt: u64,
    /// Consecutive refusals of the current operation.
    refusals: usize,
    /// An index into `nodes`. While `retries_forever` is set, each refusal advances it.
    round_robin_index: usize,
    /// Whether the current attempt is over. The next one follows when the client wakes.
    backing_off: bool,
    invocations: u64,
    /// Whether its next operation is due, but is for a scenario role that has no node yet.
    awaits_role: bool,
    options: ClientOptions,
}

/// Copies of the [`WorkloadOptions`] fields of the same names.
#[derive(Clone, Copy, Debug)]
struct ClientOptions {
    think: Distribution,
    timeout: Duration,
    retry: Duration,
    backoff: Duration,
    limit: Option<u64>,
    once: bool,
}

/// The clients of a workload, followed by the administrators: clients that only send
/// reconfigurations.
pub(crate) fn create_clients(
    seed: u64,
    cluster: &Topology,
    workload: &WorkloadOptions,
    sessions: SessionSupport,
    administrators: usize,
) -> Vec<Client> {
    let total: u64 = workload.clients.iter().map(|group| u64::from(group.count)).sum();
    let process_stride = total + administrators as u64;

    let mut generators = workload.generators().into_iter();
    let mut clients = Vec::new();
    for group in &workload.clients {
        for generator in generators.by_ref().take(group.count as usize) {
            let id = ClientId(clients.len() as u32);
            let mut client = Client::new(seed, id, cluster, workload, generator);
            client.routing = group.routing.unwrap_or(workload.routing);
            client.sessions = sessions;
            client.schedule = workload.interval().map(Schedule::new);
            client.process_stride = process_stride;
            client.order_nodes(cluster, group.near);
            if let Some(script) = &workload.script {
                let entries = script.iter().filter(|entry| entry.client == id.0);
                client.source = OperationSource::Script(
                    entries.map(|entry| workload.resolved(entry)).collect(),
                );
            }
            clients.push(client);
        }
    }

    for _ in 0..administrators {
        let id = ClientId(clients.len() as u32);
        let mut administrator = Client::new(seed, id, cluster, workload, Mix::empty());
        administrator.source = OperationSource::Single(None);
        administrator.state = State::Done;
        administrator.retries_forever = true;
        administrator.options.once = false;
        if administrator.routing == Routing::Fixed {
            administrator.routing = Routing::Leader;
        }
        administrator.process_stride = process_stride;
        administrator.order_nodes(cluster, None);
        clients.push(administrator);
    }
    clients
}

impl Client {
    /// A client with defaults that `create_clients` then adjusts. Its session ids have its own id
    /// in their upper 32 bits, so that no two clients share one.
    fn new(
        seed: u64,
        id: ClientId,
        cluster: &Topology,
        workload: &WorkloadOptions,
        generator: Mix,
    ) -> Self {
        let nodes = cluster.served();
        Self {
            id,
            endpoint: cluster.size() as u32 + id.0,
            workload_stream: Stream::new(seed, Purpose::Client, u64::from(id.0), 0),
            stream: Stream::new(seed, Purpose::Client, u64::from(id.0), 1),
            generator,
            follow_up: None,
            source: OperationSource::Random,
            routing: workload.routing,
            sessions: SessionSupport::None,
            retries_forever: false,
            to_reinvoke: None,
            reinvoked_attempt: 0,
            recovery: None,
            last_refusal: "",
            own_node: nodes[id.0 as usize % nodes.len()],
            nodes,
            near_count: 0,
            leader: None,
            scripted_node: None,
            pinned_node: None,
            pace: ClientPace::default(),
            schedule: None,
            process: u64::from(id.0),
            process_stride: 1,
            session: u64::from(id.0) << 32,
            session_open: false,
            sequence: 0,
            state: State::Thinking,
            attempt: 0,
            first_attempt: 0,
            refusals: 0,
            round_robin_index: 0,
            backing_off: false,
            invocations: 0,
            awaits_role: false,
            options: ClientOptions {
                think: workload.think,
                timeout: workload.timeout,
                retry: workload.retry,
                backoff: workload.backoff,
                limit: workload.limit,
                once: workload.once,
            },
        }
    }

    /// Puts the nodes of the region first. Near and far nodes are shuffled, so that clients start
    /// with different nodes. Only the nodes that serve clients are listed.
    fn order_nodes(&mut self, cluster: &Topology, region: Option<usize>) {
        let (mut near, mut far): (Vec<_>, Vec<_>) = cluster
            .served()
            .into_iter()
            .partition(|&node| region.is_some() && cluster.region_of(node) == region);
        if near.is_empty() {
            std::mem::swap(&mut near, &mut far);
        }

        self.stream.shuffle(&mut near);
        self.stream.shuffle(&mut far);
        self.near_count = near.len();
        self.nodes = near;
        self.nodes.append(&mut far);
    }

    /// Starts the workload: after a first pause, or at the first time in the script.
    pub fn start(&mut self, now: Instant, actions: &mut Vec<Action>) {
        if self.state != State::Done {
            self.think(now, actions);
        }
    }

    /// Pauses until the next operation is due. A client at the end of its script is done.
    fn think(&mut self, now: Instant, actions: &mut Vec<Action>) {
        if self.to_reinvoke.is_some() {
            return actions.push(Action::Wake(now + self.backoff(now)));
        }
        if let Some((pause, _)) = self.follow_up {
            return actions.push(Action::Wake(now + pause));
        }

        let due = match &self.source {
            OperationSource::Random => self.next_random_start(now),
            OperationSource::Single(_) => now + self.task_pause(now),
            OperationSource::Script(script) => {
                let Some(&ScriptedOperation { at, .. }) = script.front() else {
                    self.state = State::Done;
                    return;
                };
                at.max(now)
            }
        };
        actions.push(Action::Wake(due));
    }

    /// Makes an idle client invoke this operation now. It is used for administrators: the extra
    /// clients that send membership changes.
    pub fn request(&mut self, operation: Operation, now: Instant, actions: &mut Vec<Action>) {
        assert!(!self.has_request(), "a client has one operation at a time");
        self.source = OperationSource::Single(Some(operation));
        self.state = State::Thinking;
        actions.push(Action::Wake(now));
    }

    /// Whether an operation is in progress, or was passed to `request` and is still to be invoked.
    pub const fn has_request(&self) -> bool {
        self.is_busy() || matches!(self.source, OperationSource::Single(Some(_)))
    }

    /// Whether the client has an operation in progress, or one that it must invoke again.
    const fn is_busy(&self) -> bool {
        self.to_reinvoke.is_some() || matches!(self.state, State::Waiting { .. })
    }

    pub fn is_done(&self) -> bool {
        self.state == State::Done
    }

    /// Continues at the time of the last [`Action::Wake`].
    pub fn wake(&mut self, now: Instant, actions: &mut Vec<Action>) {
        match &self.state {
            State::Done => {}
            // The client has made no progress for the whole recovery limit, so it gives up.
            _ if self.recovery.as_ref().is_some_and(RecoveryWork::is_overdue) => {
                self.retire(now, actions);
            }
            State::Thinking => {
                self.awaits_role = self.is_waiting_for_role();
                if !self.awaits_role {
                    self.invoke_next(now, actions);
                }
            }
            State::Waiting { .. } => self.retry(now, actions),
        }
    }

    /// Handles a node's reply to an attempt. The reply that opens a session does not end the
    /// operation: the client only sends the operation then.
    pub fn on_reply(
        &mut self,
        token: ReplyToken,
        reply: Reply,
        now: Instant,
        actions: &mut Vec<Action>,
    ) {
        if token.attempt < self.first_attempt {
            // The operation has ended.
            return;
        }

        match self.state {
            State::Waiting { request_state: RequestState::OpeningSession, .. }
                if matches!(reply, Reply::Ok { .. }) =>
            {
                self.on_session_opened(now, actions);
            }
            State::Waiting { .. } => self.on_operation_reply(reply, token, now, actions),
            State::Thinking | State::Done => {}
        }
    }
}

#[cfg(test)]
mod tests;
