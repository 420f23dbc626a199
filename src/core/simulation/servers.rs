//! The parts of a run that only real servers need: the machines of their clients, and their
//! supervisor.
//!
//! The machine of a client has the client's endpoint, so its packets take the client's links. No
//! fault hits it. Its disk and its timers are no part of the system under test, so they are not
//! in the trace.

use elara_base::node::INITIAL_VERSION;
use elara_base::node::Reply;
use elara_base::node::effects::Effect;
use elara_base::node::host::Input;
use elara_base::primitives::ids::{ClientId, NodeId};
use elara_base::trace::{Fact, Stop};
use elara_checkers::Checkers;

use crate::machine::SimulatedMachine;
use crate::panics::run_node_code;
use crate::{NO_CAUSE, QueuedEvent, Simulation};

/// The number of starts after which a server that keeps ending during the set-up ends the run. It
/// may need its peers.
const SETUP_STARTS_MAX: u32 = 5;

impl Simulation {
    /// Adds and starts a machine for each client and each administrator of real servers. Beside a
    /// service, those of the clients stay idle.
    pub(super) fn start_client_machines(&mut self) {
        if self.options.deployment.is_none() {
            return;
        }

        for _ in 0..self.clients.len() {
            let id = NodeId(self.machines.len() as u32);
            let mut machine = SimulatedMachine::new(id, &self.options);
            machine.is_up = true;
            machine.needs_boot = false;
            machine.incarnation = 1;
            self.machines.push(machine);
            self.clocks.add_correct_clock();
        }

        for client in 0..self.clients.len() {
            let id = self.clients.machine(client);
            run_node_code(id, || self.host.start(id, INITIAL_VERSION));
            self.deliver_input(id, NO_CAUSE, Input::Start);
        }
    }

    /// Carries out one output of a client that is a real program. Its machine is not under test, so
    /// its disk operations are not traced, and its log lines trigger no fault.
    pub(super) fn perform_effect_of_client(&mut self, machine: NodeId, cause: u64, effect: Effect) {
        let client = Some(ClientId(self.clients.index_of(machine.into()) as u32));
        match effect {
            Effect::Reply(_, reply) if self.lifecycle.checking == Some(machine) => {
                self.lifecycle.checking = None;
                if matches!(reply, Reply::Fail(_)) {
                    self.recovery.on_check_failed();
                }
            }
            Effect::Reply(token, reply) => {
                assert_eq!(token.client, machine.0, "a program answers only its own client");
                if !self.take_command_result(token, &reply) {
                    self.on_client_reply(machine.into(), token, reply, cause);
                }
            }
            Effect::CoveragePoint(point) => self.reach_coverage_point(None, cause, point),
            Effect::DeclareCoveragePoint(point) => {
                _ = self.observer.outcome.declared_coverage_points.insert(point);
            }
            Effect::Incident(mut incident) => {
                incident.client = client;
                self.record(cause, None, Fact::Incident(incident));
            }
            Effect::Note(_, mut note) => {
                note.client = client;
                self.record(cause, None, Fact::Note(note));
            }
            Effect::Tap(item) => self.tap(machine.into(), &item),
            Effect::Log(_) => {}
            Effect::Disk { .. } => self.machines[machine.index()].disk_calls += 1,
            Effect::Background(ticket, end, _) => {
                self.machines[machine.index()].disk_calls += 1;
                let event = QueuedEvent::Disk { node: machine, incarnation: 1, ticket };
                self.queue.push(end.max(self.now), event);
            }
            // Without its clients, a run is useless.
            Effect::Stop(Stop::Exit(reason)) => self.give_up(reason.to_owned()),
            Effect::Send(_)
            | Effect::Disconnect(_)
            | Effect::Claim(..)
            | Effect::Stop(_)
            | Effect::Intervened(..)
            | Effect::Script(_) => {
                unreachable!(
                    "the caller sends messages, and the machine of a client makes no claims and is \
                     never asked to stop"
                )
            }
        }
    }

    /// Starts a node again that has ended by itself, after the delay of its supervisor. A server
    /// that keeps exiting during the set-up ends the run.
    pub(super) fn supervise(&mut self, node: NodeId) {
        self.restart_at(node, self.now + self.options.restart_delays[&node]);

        if self.machines[node.index()].incarnation >= SETUP_STARTS_MAX {
            self.give_up_setup("");
        }
    }

    /// Ends the run as untested if the servers are still being set up. `limit` follows "the cluster
    /// never formed" in the message, and names the timeout that has passed, or is empty.
    pub(super) fn give_up_setup(&mut self, limit: &str) {
        if self.lifecycle.is_setting_up() {
            // The first administrator takes the steps of the set-up.
            let machine = self.clients.machine(self.clients.administrators().start);
            let reason = run_node_code(machine, || self.host.waits_for(machine));
            self.give_up(format!("the cluster never formed{limit}: {reason}"));
        }
    }

    /// Ends a run of real servers whose clients give up without any success. The likely cause is
    /// in the scenario, not in the servers.
    pub(super) fn give_up_if_untested(&mut self) {
        let operations = self.observer.outcome.operations;
        if self.options.host.has_client_programs && operations.ok == 0 && !self.is_over() {
            self.give_up("no operation of a client has succeeded".to_owned());
        }
    }

    /// Ends the run without blaming the system: elara's scheduling has starved one of its threads.
    pub(super) fn give_up_starved(&mut self, node: Option<NodeId>) {
        self.observer.checkers = Checkers::default();
        let name = node.map_or("a client", |node| self.options.cluster.name(node));
        self.give_up(format!(
            "a thread of {name} kept computing while another one was ready, and elara switches \
             threads only at system calls; make the loop log or yield"
        ));
    }

    /// Ends the run at once, and reports that it has tested nothing.
    fn give_up(&mut self, reason: String) {
        self.observer.outcome.untested.get_or_insert(reason);
        self.lifecycle.abort();
    }
}
