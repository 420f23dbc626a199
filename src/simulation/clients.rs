//! Connects the clients to the simulation: wakes them, carries out their actions, and passes
//! replies to them.

use std::time::Duration;

use elara_base::history::Operation;
use elara_base::node::host::Input;
use elara_base::node::{Reply, ReplyToken};
use elara_base::primitives::ids::NodeId;
use elara_base::primitives::time::Instant;
use elara_base::trace::{Endpoint, Fact};

use crate::client::pace::Occasion;
use crate::client::workload::WorkloadEnd;
use crate::client::{Action, Client, ListedOperation};
use crate::faults::Invocations;
use crate::{QueuedEvent, Simulation, SimulationPhase};

/// The least pause between two rounds of final operations.
const ROUND_PAUSE_MIN: Duration = Duration::from_millis(500);

pub(super) struct ClientSlot {
    pub client: Client,
    /// Identifies the last wake-up; earlier ones are stale.
    wake_id: u32,
    /// The trace event that caused the last wake-up.
    cause: u64,
    /// The number of unfinished final reads when the audit's progress was last checked.
    reads_left: usize,
    pub invocations: Invocations,
}

impl ClientSlot {
    pub fn new(client: Client) -> Self {
        Self { client, wake_id: 0, cause: 0, reads_left: 0, invocations: Invocations::default() }
    }
}

/// The final operations of the client with this index. `homes` has the node to which each client is
/// bound, if any. The clients of each home share all reads among them, because a replica that has
/// diverged shows that only to its own clients. Other operations are shared by all.
fn share_of(
    operations: &[ListedOperation],
    client: usize,
    homes: &[Option<NodeId>],
) -> Vec<ListedOperation> {
    let neighbours = |among: &[_]| among.iter().filter(|home| **home == homes[client]).count();
    let (rank, sharers) = (neighbours(&homes[..client]), neighbours(homes));
    let is_own = |(position, (operation, node)): &(usize, &ListedOperation)| match node {
        None if operation.is_read() => position % sharers == rank,
        _ => position % homes.len() == client,
    };
    operations.iter().enumerate().filter(is_own).map(|(_, listed)| listed.clone()).collect()
}

impl Simulation {
    pub(super) fn start_clients(&mut self) {
        for index in 0..self.clients.len() {
            self.with_client(index, 0, Client::start);
        }
    }

    pub(super) fn requeue_due_clients(&mut self) {
        for index in 0..self.clients.len() {
            self.with_client(index, 0, Client::requeue_if_due);
        }
    }

    pub(super) fn hurry_clients(&mut self, occasion: Occasion) {
        let are_at_work = self.waiting_for_setup.is_none() && self.phase < SimulationPhase::Quiet;
        if self.options.workload.eager && are_at_work {
            for index in 0..self.clients.len() {
                self.with_client(index, 0, |it, now, actions| it.hurry(occasion, now, actions));
            }
        }
    }

    pub(super) fn wake_client(&mut self, client: u32, wake_id: u32) {
        let slot = &self.clients[client as usize];
        if slot.wake_id != wake_id {
            return;
        }
        let cause = slot.cause;
        self.with_client(client as usize, cause, Client::wake);
        if self.phase == SimulationPhase::Audit
            && self.clients.iter().all(|slot| slot.client.is_done())
        {
            self.ended = self.ended || !self.repeat_audit();
        }
    }

    /// Begins another round of final operations, if a checker waits for one. The pauses grow, so
    /// that a long recovery costs few rounds.
    fn repeat_audit(&mut self) -> bool {
        let audit = self.observer.outcome.phases.last().expect("the audit has begun");
        let elapsed = self.now.since(audit.from.max(self.faults.backlog_end));
        let repeats = elapsed < self.options.audit_max && self.observer.checkers.is_waiting();
        if repeats {
            self.begin_audit((elapsed / 8).max(ROUND_PAUSE_MIN));
        }
        repeats
    }

    pub(super) fn on_client_reply(
        &mut self,
        to: Endpoint,
        token: ReplyToken,
        reply: Reply,
        cause: u64,
    ) {
        let index = to.0 as usize - self.options.cluster.size();
        self.with_client(index, cause, |client, now, actions| {
            client.on_reply(token, reply, now, actions);
        });
        self.observer.outcome.has_extended_timeout |=
            self.clients[index].client.has_extended_timeout();
    }

    /// Makes the clients that are connected to a node notice that it has stopped. Replies that
    /// arrive now come first.
    pub(super) fn reset_client_connections(&mut self, node: NodeId) {
        // The programs of clients have real connections.
        if self.options.host.has_client_programs {
            return;
        }
        for (client, slot) in (0..).zip(&self.clients) {
            let ends =
                (Endpoint::from(node), Endpoint(self.options.cluster.size() as u32 + client));
            // A reset cannot overtake the reply on its connection.
            let has_reply = || self.packets.iter().any(|(_, it)| (it.from, it.to) == ends);
            if slot.client.is_connected_to(node) && !has_reply() {
                self.queue.push(
                    self.now,
                    QueuedEvent::Disconnect { client, wake_id: slot.wake_id, node },
                );
            }
        }
    }

    pub(super) fn disconnect(&mut self, client: u32, wake_id: u32, node: NodeId) {
        // Otherwise the operation has ended meanwhile.
        if self.clients[client as usize].wake_id == wake_id {
            let cause = self.machines[node.index()].last_stop_event;
            self.with_client(client as usize, cause, Client::on_connection_reset);
        }
    }

    /// Lets a connected client notice that its request has found its node down.
    pub(super) fn refuse_connection(&mut self, node: NodeId, token: ReplyToken, cause: u64) {
        let index = token.client as usize - self.options.cluster.size();
        if self.clients[index].client.is_connected_to(node) {
            self.with_client(index, cause, |client, now, actions| {
                client.on_reply(token, Reply::Refused("connection refused"), now, actions);
            });
        }
    }

    /// The later time at which the audit must begin: after a long backlog of the faults, or if the
    /// quiet phase is free of operations and one has ended in it.
    pub(super) fn postponed_audit(&self) -> Option<Instant> {
        let workload = &self.options.workload;
        let clients = self.clients[..workload.groups().count()].iter();
        let rested = clients.map(|slot| slot.client.busy_until() + self.options.quiet).max();
        let rested = rested.filter(|_| workload.until == WorkloadEnd::Quiet);
        rested.max(self.quiet_end_after_backlog()).filter(|due| *due > self.now)
    }

    /// Distributes the final reads among the clients, which begin after a pause.
    pub(super) fn begin_audit(&mut self, pause: Duration) {
        let count = self.options.workload.groups().count();
        if count == 0 {
            self.ended = true;
            return;
        }
        let reads = self.all_final_reads(count);
        let homes: Vec<_> = self.clients[..count].iter().map(|slot| slot.client.home()).collect();
        // The client of a node that is down gets only the share of an unbound client: each read
        // that stays unanswered makes the run *unknown*.
        let unbound = vec![None; count];
        for index in 0..count {
            let is_down = homes[index].is_some_and(|home| !self.machines[home.index()].is_up);
            let share = share_of(&reads, index, if is_down { &unbound } else { &homes });
            self.with_client(index, 0, |client, now, actions| {
                client.start_final_reads(share, now + pause, actions);
            });
            self.clients[index].reads_left = self.clients[index].client.remaining_operations();
        }
    }

    /// A read of each key that the first `count` clients may have used, on any node or on every one
    /// that is up.
    fn all_final_reads(&mut self, count: usize) -> Vec<ListedOperation> {
        let (workload, clients) = (&self.options.workload, &mut self.clients[..count]);
        let reads_every_node = workload.kind.is_some_and(|kind| kind.reads_every_node);
        let mut reads: Vec<Operation> = match workload.script.as_ref().filter(|_| !reads_every_node)
        {
            Some(script) => {
                script.iter().flat_map(|it| workload.resolved(it).operation.final_reads()).collect()
            }
            None => clients.iter().flat_map(|slot| slot.client.generator.final_reads()).collect(),
        };
        reads.extend(clients.iter_mut().flat_map(|slot| slot.client.generator.begin_final()));
        reads.sort_unstable();
        reads.dedup();
        let running = self.options.cluster.served().filter(|it| self.machines[it.index()].is_up);
        let nodes = if reads_every_node { running.map(Some).collect() } else { vec![None] };
        reads.iter().flat_map(|read| nodes.iter().map(|node| (read.clone(), *node))).collect()
    }

    /// Whether some clients have not finished their final reads, and each of them has completed
    /// one since the last check. Administrators have no final reads.
    pub(super) fn audit_makes_progress(&mut self) -> bool {
        let readers = &mut self.clients[..self.options.workload.groups().count()];
        let mut all_progress = readers.iter().any(|slot| !slot.client.is_done());
        for slot in readers.iter_mut().filter(|slot| !slot.client.is_done()) {
            let reads_left = slot.client.remaining_operations();
            all_progress &= reads_left < slot.reads_left;
            slot.reads_left = reads_left;
        }
        all_progress
    }

    /// The final reads that were left when the audit timed out, as counts with their reasons.
    pub(super) fn unfinished_final_reads(&self) -> Vec<(&'static str, usize)> {
        if self.phase != SimulationPhase::End {
            return Vec::new();
        }
        let readers = &self.clients[..self.options.workload.groups().count()];
        readers.iter().filter_map(|slot| slot.client.unfinished_final_reads()).collect()
    }

    /// Runs a client's code, and carries out its actions. Actions after a history event are caused
    /// by it.
    pub(super) fn with_client(
        &mut self,
        index: usize,
        mut cause: u64,
        act: impl FnOnce(&mut Client, Instant, &mut Vec<Action>),
    ) {
        let mut actions = std::mem::take(&mut self.client_actions);
        act(&mut self.clients[index].client, self.now, &mut actions);
        let mut invocation = None;
        for action in actions.drain(..) {
            match action {
                Action::Send(to, request) if self.options.host.has_client_programs => {
                    self.record(cause, None, Fact::Addressed { request: request.id, to });
                    invocation = Some((cause, Input::Invocation(to, Box::new(request))));
                }
                Action::Send(to, request) => {
                    let from = Endpoint((self.options.cluster.size() + index) as u32);
                    self.send_request(from, to, request, cause);
                }
                Action::Wake(at) => {
                    let slot = &mut self.clients[index];
                    slot.wake_id = slot.wake_id.wrapping_add(1);
                    slot.cause = cause;
                    let event = QueuedEvent::Client { client: index as u32, wake_id: slot.wake_id };
                    self.queue.push(at, event);
                }
                Action::Record(event) => {
                    self.note_operation(index, &event);
                    cause = self.record(cause, None, Fact::History(Box::new(event)));
                }
            }
        }
        self.client_actions = actions;
        // It comes last, because its result may follow at once.
        if let Some((cause, input)) = invocation {
            self.deliver_input(NodeId((self.options.cluster.size() + index) as u32), cause, input);
        }
    }
}
