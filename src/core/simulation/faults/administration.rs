//! The faults that administrators carry out: `reconfigure` and `administer`.
//!
//! An *administrator* is an extra client that sends membership changes and runs commands.
//!
//! Each of these faults takes an idle administrator, so several may overlap. One with a duration is
//! given up when it ends: a command is killed, and a request stays in doubt and is not repeated
//! (except in the recovery phase). No checker judges a command, because it is not in the history.

use std::time::Duration;

use elara_base::history::{Function, Operation, Phrases, Value, functions};
use elara_base::node::host::Input;
use elara_base::node::incident::{Incident, IncidentKind};
use elara_base::node::{Reply, ReplyToken, Request};
use elara_base::primitives::ids::{NodeId, RequestId};
use elara_base::primitives::time::nanos;
use elara_base::system::deployment::{CHECK, CHECK_SUCCEEDED};
use elara_base::trace::{CommandEnd, Fact};
use elara_base::words::log_lines::masked;

use crate::Simulation;
use crate::client::Client;
use crate::faults::FaultId;
use crate::world::fault::ConcreteFault;

/// Marks the reply token of a command. The other bits of the token's `attempt` are the fault's id.
/// No operation has enough attempts to set this bit.
const COMMAND_FLAG: u64 = 1 << 63;

static RECONFIGURE: Function = Function {
    words: |operation| Phrases::new(operation, "membership change", "requests a membership change"),
    ..Function::new(functions::RECONFIGURE, "Changes the members to these nodes.")
};

impl Simulation {
    /// The index of a free administrator, an extra client that sends membership changes and runs an
    /// operator's commands. `None` if all are busy, as they are during the set-up of servers.
    pub(super) fn idle_administrator(&self) -> Option<usize> {
        if self.options.deployment.is_some() && self.lifecycle.is_setting_up() {
            return None;
        }

        self.clients.administrators().find(|&index| {
            let runs_command =
                self.faults.tasks.get(&index).is_some_and(|&task| self.is_command(task));
            !runs_command && !self.clients[index].client.has_request()
        })
    }

    fn is_command(&self, fault_id: FaultId) -> bool {
        matches!(self.scheduled_fault(fault_id).fault, ConcreteFault::Administer { .. })
    }

    /// Whether the command of a fault or of the key `check` is still running.
    pub(crate) fn is_command_running(&self) -> bool {
        self.lifecycle.checking.is_some()
            || self.faults.tasks.values().any(|&task| self.is_command(task))
    }

    /// Adds to the successes of the command of a fault, if it has one.
    pub(super) fn add_command_successes(&mut self, fault_id: FaultId, successes: u64) {
        if let Some(command) = self.scheduled_fault(fault_id).fault.command().map(str::to_owned) {
            *self.observer.outcome.command_successes.entry(command).or_default() += successes;
        }
    }

    /// Reserves a free client to send this fault's membership change or command. Returns its index.
    fn assign_administrator(&mut self, fault_id: FaultId) -> usize {
        let administrator = self.idle_administrator().expect("the fault has waited for one");
        self.faults.tasks.insert(administrator, fault_id);
        administrator
    }

    /// Makes an extra client request a membership change to `members`, and repeat it until it
    /// succeeds or is given up.
    pub(super) fn reconfigure(&mut self, fault_id: FaultId, members: &[NodeId]) {
        let members = members.iter().map(|node| Value::Int(i64::from(node.0)));
        let operation = Operation::new(&RECONFIGURE, Value::Nil, Value::list(members));
        let administrator = self.assign_administrator(fault_id);
        self.with_client(administrator, self.cause, |client, now, actions| {
            client.request(operation, now, actions);
        });
    }

    /// Runs an operator's command against this server, on the machine of an extra client. The reply
    /// token carries the id of the fault, so that `take_command_result` recognizes the result.
    pub(super) fn administer(&mut self, fault_id: FaultId, command: &str, server: NodeId) {
        assert!(self.options.deployment.is_some(), "only real servers have machines for commands");

        let administrator = self.assign_administrator(fault_id);
        // A command that may be given up need not succeed.
        if self.scheduled_fault(fault_id).lasts.is_some() {
            self.faults.mark_effective(fault_id);
        }

        let machine = self.clients.machine(administrator);
        let request = Request {
            id: RequestId { session: 0, sequence: u64::from(fault_id) },
            operation: Operation::new(functions::RUN, Value::Nil, command),
            token: ReplyToken { client: machine.0, attempt: COMMAND_FLAG | u64::from(fault_id) },
        };
        self.deliver_input(machine, self.cause, Input::Invocation(server, Box::new(request)));
    }

    /// Starts the final check, if there is one: that of a Rust test on its host, and a command on
    /// the machine of an extra client. Its argument is its time limit, in nanoseconds. The reply is
    /// recognized by that machine, so the ids of the request are just 0.
    pub(crate) fn begin_check(&mut self, limit: Duration) {
        if !self.options.has_check() {
            return;
        }

        // If commands that never end occupy all administrators, the check replaces one of them.
        let administrator = self.idle_administrator().unwrap_or(self.clients.len() - 1);
        let host = self.options.cluster.check_host();
        let machine = host.unwrap_or_else(|| self.clients.machine(administrator));
        let request = Box::new(Request {
            id: RequestId { session: 0, sequence: 0 },
            operation: Operation::new(CHECK, Value::Nil, nanos(limit) as i64),
            token: ReplyToken { client: machine.0, attempt: 0 },
        });

        // A host that is down has failed the test already.
        if self.machines[machine.index()].is_up {
            self.lifecycle.checking = Some(machine);
            let input = match host {
                Some(_) => Input::Request(request),
                None => Input::Invocation(NodeId(0), request),
            };
            self.deliver_input(machine, self.cause, input);
        }
    }

    /// Records the result of a Rust test's check. It is a list of whether it has succeeded, and the
    /// error of its last attempt that has failed.
    pub(crate) fn end_check(&mut self, host: NodeId, reply: &Reply, cause: u64) {
        self.lifecycle.checking = None;
        let Reply::Ok { value: Value::List(result), .. } = reply else {
            unreachable!("the host of a check sends only its result")
        };
        let has_succeeded = result[0] == Value::Int(1);

        if let Value::Text(error) = &result[1] {
            let kind = if has_succeeded { IncidentKind::RetriedCheck } else { IncidentKind::Check };
            let signature = masked(error, &self.options.cluster.names);
            let incident = Incident::new(kind, error.to_string(), signature);
            self.record(cause, Some(host), Fact::Incident(Box::new(incident)));
        }
        if has_succeeded {
            self.reach_coverage_point(Some(host), cause, CHECK_SUCCEEDED);
        } else {
            self.recovery.on_check_failed();
        }
    }

    /// Records the result of the command of an `administer` fault. Returns false if the reply
    /// belongs to an ordinary operation instead, which the caller must pass to its client.
    pub(crate) fn take_command_result(&mut self, token: ReplyToken, reply: &Reply) -> bool {
        if token.attempt & COMMAND_FLAG == 0 {
            return false;
        }

        let fault_id = (token.attempt & !COMMAND_FLAG) as FaultId;
        // A command without an administrator was given up a moment ago.
        if self.release_administrator(fault_id).is_some() {
            let end = match *reply {
                Reply::Fail(why) => CommandEnd::Failed(why),
                _ => CommandEnd::Succeeded,
            };
            if end == CommandEnd::Succeeded {
                self.add_command_successes(fault_id, 1);
                self.faults.mark_effective(fault_id);
            }
            self.record_command_end(fault_id, end);
        }
        true
    }

    /// Abandons the membership change of this fault, unless it has ended. In the recovery phase its
    /// client keeps trying instead: the checker `progress` expects an answer to each pending
    /// request.
    pub(super) fn give_up_request(&mut self, fault_id: FaultId) {
        if let Some(administrator) = self.release_administrator(fault_id)
            && !self.lifecycle.is_in_recovery()
        {
            self.with_client(administrator, self.cause, Client::give_up);
        }
    }

    /// Kills a command, unless it has ended.
    pub(super) fn give_up_command(&mut self, fault_id: FaultId) {
        if let Some(administrator) = self.release_administrator(fault_id) {
            let cause = self.record_command_end(fault_id, CommandEnd::GivenUp);
            self.deliver_input(self.clients.machine(administrator), cause, Input::Stop);
        }
    }

    /// Frees the client that sends this fault's membership change or command, and returns its
    /// index; `None` if there is none any more.
    fn release_administrator(&mut self, fault_id: FaultId) -> Option<usize> {
        let (&administrator, _) = self.faults.tasks.iter().find(|(_, id)| **id == fault_id)?;
        self.faults.tasks.remove(&administrator);
        Some(administrator)
    }

    /// Ends the fault whose command has ended. Returns the number of the trace event with the
    /// result.
    fn record_command_end(&mut self, fault_id: FaultId, end: CommandEnd) -> u64 {
        let ended = self.record(self.faults.start_event(fault_id), None, Fact::CommandEnded(end));
        self.end_span(fault_id);
        ended
    }
}
