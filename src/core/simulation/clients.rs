//! Connects the clients to the simulation: wakes them, carries out their actions, and passes
//! replies to them.
//!
//! With real servers, each client has a machine of its own, where a *client program* carries out
//! its requests. A `cause` is the number of the trace event that led to something.

use std::ops::{Deref, DerefMut, Range};

use elara_base::node::host::Input;
use elara_base::node::{Reply, ReplyToken};
use elara_base::primitives::ids::{ClientId, NodeId};
use elara_base::primitives::time::Instant;
use elara_base::trace::{Endpoint, Fact, Milestone};

use crate::client::pace::WakeReason;
use crate::client::{Action, Client, create_clients};
use crate::faults::Invocations;
use crate::options::SimulationOptions;
use crate::{NO_CAUSE, QueuedEvent, Simulation};

/// A client, and the event loop's records about it.
pub(super) struct ClientSlot {
    pub client: Client,
    /// Identifies the last wake-up; earlier ones are stale.
    wake_id: u32,
    /// The trace event that caused the last wake-up.
    cause: u64,
    pub invocations: Invocations,
}

/// All clients of a run, as a slice: first those of the workload, and then the administrators.
pub(super) struct Clients {
    slots: Vec<ClientSlot>,
    /// The number of the workload's clients.
    workload_size: usize,
    /// The endpoint of the first client. The lower ones belong to the nodes.
    first_endpoint: u32,
    /// A buffer for the current client's actions.
    actions: Vec<Action>,
}

impl Clients {
    pub fn new(options: &SimulationOptions) -> Self {
        let SimulationOptions { seed, cluster, workload, sessions, .. } = options;
        let mut clients =
            create_clients(*seed, cluster, workload, *sessions, options.administrators());
        if options.host.has_client_programs {
            clients.iter_mut().for_each(Client::enable_outage_backoff);
        }

        let slot = |client| ClientSlot {
            client,
            wake_id: 0,
            cause: NO_CAUSE,
            invocations: Invocations::default(),
        };
        Self {
            slots: clients.into_iter().map(slot).collect(),
            workload_size: workload.groups().count(),
            first_endpoint: cluster.size() as u32,
            actions: Vec::new(),
        }
    }

    /// The indices of the workload's clients.
    pub const fn of_workload(&self) -> Range<usize> {
        0..self.workload_size
    }

    /// The indices of the extra clients that send membership changes and run an operator's
    /// commands.
    pub fn administrators(&self) -> Range<usize> {
        self.workload_size..self.len()
    }

    pub fn endpoint(&self, index: usize) -> Endpoint {
        assert!(index < self.len(), "the client exists");
        Endpoint(self.first_endpoint + index as u32)
    }

    /// The machine of a client that is a real program.
    pub fn machine(&self, index: usize) -> NodeId {
        NodeId(self.endpoint(index).0)
    }

    pub const fn index_of(&self, endpoint: Endpoint) -> usize {
        endpoint.0.checked_sub(self.first_endpoint).expect("a node is no client") as usize
    }

    pub fn are_done(&self) -> bool {
        self.iter().all(|slot| slot.client.is_done())
    }
}

impl Deref for Clients {
    type Target = [ClientSlot];

    fn deref(&self) -> &[ClientSlot] {
        &self.slots
    }
}

impl DerefMut for Clients {
    fn deref_mut(&mut self) -> &mut [ClientSlot] {
        &mut self.slots
    }
}

impl Simulation {
    /// Starts the workload of each client.
    pub(super) fn start_clients(&mut self) {
        for index in 0..self.clients.len() {
            self.with_client(index, NO_CAUSE, Client::start);
        }
    }

    /// Makes the clients skip their think time, if the workload is `eager` and the load is running.
    pub(super) fn wake_eager_clients(&mut self, wake_reason: WakeReason) {
        let is_load_running = !self.lifecycle.is_setting_up() && !self.lifecycle.is_in_recovery();
        if self.options.workload.eager && is_load_running {
            for index in 0..self.clients.len() {
                self.with_client(index, NO_CAUSE, |client, now, actions| {
                    client.skip_think_time(wake_reason, now, actions);
                });
            }
        }
    }

    /// Handles a client's timer, unless a later one has replaced it and so changed its `wake_id`.
    pub(super) fn wake_client(&mut self, client: u32, wake_id: u32) {
        let slot = &self.clients[client as usize];
        if slot.wake_id != wake_id {
            return;
        }

        self.with_client(client as usize, slot.cause, Client::wake);
        if self.lifecycle.is_in_recovery() && self.clients[client as usize].client.is_done() {
            // The recovery phase may have been waiting for this client.
            self.on_client_done();
        }
    }

    pub(super) fn on_client_reply(
        &mut self,
        to: Endpoint,
        token: ReplyToken,
        reply: Reply,
        cause: u64,
    ) {
        self.with_client(self.clients.index_of(to), cause, |client, now, actions| {
            client.on_reply(token, reply, now, actions);
        });
    }

    /// Makes the clients that are connected to a node notice that it has stopped. Replies that
    /// arrive now come first.
    pub(super) fn reset_client_connections(&mut self, node: NodeId) {
        // The programs of clients have real connections.
        if self.options.host.has_client_programs {
            return;
        }

        for (client, slot) in (0..).zip(self.clients.iter()) {
            let endpoint = self.clients.endpoint(client as usize);
            // A reset cannot overtake the reply on its connection.
            let has_reply = || self.packets.is_any_on_link(node.into(), endpoint);
            if slot.client.is_connected_to(node) && !has_reply() {
                self.queue.push(
                    self.now,
                    QueuedEvent::Disconnect { client, wake_id: slot.wake_id, node },
                );
            }
        }
    }

    /// Notifies a client that the node of its operation has stopped, unless it has set a new
    /// wake-up meanwhile, as it does when the operation ends.
    pub(super) fn disconnect(&mut self, client: u32, wake_id: u32, node: NodeId) {
        if self.clients[client as usize].wake_id == wake_id {
            let cause = self.machines[node.index()].last_stop_event;
            self.with_client(client as usize, cause, Client::on_connection_reset);
        }
    }

    /// Lets a connected client notice that its request has found its node down.
    pub(super) fn refuse_connection(&mut self, node: NodeId, token: ReplyToken, cause: u64) {
        let index = self.clients.index_of(Endpoint(token.client));
        if self.clients[index].client.is_connected_to(node) {
            self.with_client(index, cause, |client, now, actions| {
                client.on_reply(token, Reply::Refused("connection refused"), now, actions);
            });
        }
    }

    /// Runs a client's code, and carries out its actions. `cause` is the number of the trace event
    /// that led to this. Each history event becomes the cause of the later actions.
    pub(super) fn with_client(
        &mut self,
        index: usize,
        mut cause: u64,
        act: impl FnOnce(&mut Client, Instant, &mut Vec<Action>),
    ) {
        let mut actions = std::mem::take(&mut self.clients.actions);
        act(&mut self.clients[index].client, self.now, &mut actions);

        let mut invocation = None;
        for action in actions.drain(..) {
            match action {
                Action::Send(to, request) if self.options.host.has_client_programs => {
                    self.record(cause, None, Fact::Addressed { request: request.id, to });
                    invocation = Some((cause, Input::Invocation(to, Box::new(request))));
                }
                Action::Send(to, request) => {
                    self.send_request(self.clients.endpoint(index), to, request, cause);
                }
                Action::Wake(at) => {
                    let slot = &mut self.clients[index];
                    slot.wake_id = slot.wake_id.wrapping_add(1);
                    slot.cause = cause;
                    let event = QueuedEvent::Client { client: index as u32, wake_id: slot.wake_id };
                    self.queue.push(at, event);
                }
                Action::Retire => {
                    let milestone = Milestone::Unserved(ClientId(index as u32));
                    self.record(cause, None, Fact::Recovery(milestone));
                }
                Action::Record(event) => {
                    self.note_operation(index, &event);
                    cause = self.record(cause, None, Fact::History(Box::new(event)));
                }
            }
        }
        self.clients.actions = actions;

        // The client's program is called last, because its result may follow at once.
        if let Some((cause, input)) = invocation {
            self.deliver_input(self.clients.machine(index), cause, input);
        }
    }
}
