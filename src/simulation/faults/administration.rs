//! The faults that administrators carry out: `reconfigure` and `administer`.
//!
//! Each takes an idle administrator, so several may overlap. One with a duration is given up when
//! it ends: the request stays in doubt and is not repeated, and a command is killed. A command is
//! no operation of the history, so no checker judges it.

use elara_base::history::{Function, Operation, Phrases, Value, functions};
use elara_base::node::host::Input;
use elara_base::node::{Reply, ReplyToken, Request};
use elara_base::primitives::ids::{NodeId, RequestId};
use elara_base::primitives::time::nanos;
use elara_base::system::deployment::CHECK;
use elara_base::trace::{CommandEnd, Fact};

use crate::Simulation;
use crate::client::Client;
use crate::faults::FaultId;
use crate::world::fault::Fault;

/// The flag in the token of a command, whose other bits are its fault. The attempts of operations
/// never reach it.
const COMMAND: u64 = 1 << 63;

static RECONFIGURE: Function = Function {
    words: |operation| Phrases::new(operation, "membership change", "requests a membership change"),
    ..Function::new(functions::RECONFIGURE, "Changes the members to these nodes.")
};

impl Simulation {
    /// The first administrator that waits neither for an answer nor for a command. The set-up of
    /// servers occupies them all.
    pub(super) fn idle_administrator(&self) -> Option<usize> {
        if self.options.host.has_client_programs && self.lifecycle.is_setting_up() {
            return None;
        }

        self.clients.administrators().find(|&index| {
            let runs_command =
                self.faults.tasks.get(&index).is_some_and(|&task| self.is_command(task));
            !runs_command && !self.clients[index].client.has_request()
        })
    }

    fn is_command(&self, fault_id: FaultId) -> bool {
        matches!(self.scheduled_fault(fault_id).fault, Fault::Administer { .. })
    }

    /// Whether the command of a fault or of the key `check` is still running.
    pub(crate) fn is_administrator_at_work(&self) -> bool {
        self.lifecycle.checking.is_some()
            || self.faults.tasks.values().any(|&task| self.is_command(task))
    }

    /// Adds to the successes of the command of a fault, if it has one.
    pub(super) fn count_command(&mut self, fault_id: FaultId, successes: u64) {
        if let Some(command) = self.scheduled_fault(fault_id).fault.command().map(str::to_owned) {
            *self.observer.outcome.command_successes.entry(command).or_default() += successes;
        }
    }

    fn assign_administrator(&mut self, fault_id: FaultId) -> usize {
        let administrator = self.idle_administrator().expect("the fault has waited for one");
        self.faults.tasks.insert(administrator, fault_id);
        administrator
    }

    /// Makes an administrator request these members now, and repeat that until it succeeds or is
    /// given up.
    pub(super) fn reconfigure(&mut self, fault_id: FaultId, members: &[NodeId]) {
        let members = members.iter().map(|node| Value::Int(i64::from(node.0)));
        let operation = Operation::new(&RECONFIGURE, Value::Nil, Value::list(members));
        let administrator = self.assign_administrator(fault_id);
        self.with_client(administrator, self.cause, |client, now, actions| {
            client.request(operation, now, actions);
        });
    }

    /// Makes an administrator run a command against this server.
    pub(super) fn administer(&mut self, fault_id: FaultId, command: &str, server: NodeId) {
        assert!(
            self.options.host.has_client_programs,
            "only real servers have machines for commands"
        );

        let administrator = self.assign_administrator(fault_id);
        // A command that may be given up need not succeed.
        if self.scheduled_fault(fault_id).lasts.is_some() {
            self.faults.mark_effective(fault_id);
        }

        let machine = self.clients.machine(administrator);
        let request = Request {
            id: RequestId { session: 0, sequence: u64::from(fault_id) },
            operation: Operation::new(functions::RUN, Value::Nil, command),
            token: ReplyToken { client: machine.0, attempt: COMMAND | u64::from(fault_id) },
        };
        self.deliver_input(machine, self.cause, Input::Invocation(server, Box::new(request)));
    }

    /// Hands the command `check` to an administrator, who replies when it is decided. Its
    /// argument is the limit `recovery`, in nanoseconds.
    pub(crate) fn begin_check(&mut self) {
        if !self.options.has_check() {
            return;
        }

        // If commands that never end occupy all administrators, the check replaces one of them.
        let administrator = self.idle_administrator().unwrap_or(self.clients.len() - 1);
        let machine = self.clients.machine(administrator);
        let request = Request {
            id: RequestId { session: 0, sequence: 0 },
            operation: Operation::new(CHECK, Value::Nil, nanos(self.options.recovery) as i64),
            token: ReplyToken { client: machine.0, attempt: 0 },
        };

        self.lifecycle.checking = Some(machine);
        self.deliver_input(machine, self.cause, Input::Invocation(NodeId(0), Box::new(request)));
    }

    /// Takes a result from the machine of a client. Returns whether it is that of an
    /// administrator's command.
    pub(crate) fn take_command_result(&mut self, token: ReplyToken, reply: &Reply) -> bool {
        if token.attempt & COMMAND == 0 {
            return false;
        }

        let fault_id = (token.attempt & !COMMAND) as FaultId;
        // A command without an administrator was given up a moment ago.
        if self.release_administrator(fault_id).is_some() {
            let end = match *reply {
                Reply::Fail(why) => CommandEnd::Failed(why),
                _ => CommandEnd::Succeeded,
            };
            if end == CommandEnd::Succeeded {
                self.count_command(fault_id, 1);
                self.faults.mark_effective(fault_id);
            }
            self.record_command_end(fault_id, end);
        }
        true
    }

    /// Gives up a change of the members, unless it has ended. In the recovery phase, an
    /// administrator is as patient as any client: `progress` expects an answer to each request that
    /// is pending then.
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

    /// Frees the administrator that works on this fault, if one does, and returns its index.
    fn release_administrator(&mut self, fault_id: FaultId) -> Option<usize> {
        let (&administrator, _) = self.faults.tasks.iter().find(|(_, task)| **task == fault_id)?;
        self.faults.tasks.remove(&administrator);
        Some(administrator)
    }

    fn record_command_end(&mut self, fault_id: FaultId, end: CommandEnd) -> u64 {
        let ended = self.record(self.faults.start_event(fault_id), None, Fact::CommandEnded(end));
        self.end_span(fault_id);
        ended
    }
}
