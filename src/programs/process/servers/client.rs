//! The machine of a client or an administrator.
//!
//! A client's program is sequential: it reads an operation, and prints the result. It is started
//! for its first operation, and again after it has ended. If elara has given up an operation, the
//! program is killed before the next one, as Jepsen replaces a client after a timeout: a late
//! result would pass for that of the next operation.

use std::rc::Rc;

use elara_base::history::Value;
use elara_base::history::functions::RUN;
use elara_base::node::incident::{Incident, IncidentKind};
use elara_base::node::{Reply, Request, Symptoms};
use elara_base::primitives::ids::NodeId;
use elara_base::primitives::names::interned;
use elara_base::system::SETUP_DONE;
use elara_base::system::deployment::CommandLine;
use elara_base::words::count_of;
use elara_linux::{StartError, TimeAccount};
use elara_workloads::messages;

use crate::guest::{Activity, Guest, GuestContext};
use crate::program::Timer;
use crate::protocol::{excerpt, replies};
use crate::servers::exceptions::Exceptions;
use crate::servers::setup::{POLL_INTERVAL, Setup};
use crate::servers::{ServerCluster, results};

/// The client program counts as broken once it has ended this often before any result. A few such
/// ends are normal, because it may meet a fault while it connects.
const EARLY_EXITS_MAX: u32 = 12;

/// The reason why an operation has no result.
#[derive(Clone, Copy)]
enum NoResultReason {
    Timeout,
    Error(&'static str),
    FailedCommand,
}

pub(super) struct ClientProgram {
    pub cluster: Rc<ServerCluster>,
    pub guest: Guest,
    exceptions: Exceptions,
    /// The command of the running program, with its placeholders filled in.
    command: String,
    /// The operation whose result is due.
    pending: Option<Request>,
    /// The steps that remain, if this machine takes them.
    setup: Option<Setup>,
    /// The number of operations since the last success or definite failure; 1 if a command failed.
    unanswered: u64,
    /// The reason why the last of them has no result.
    no_result_reason: NoResultReason,
    /// Whether it has run the command of a fault, whose failure is no symptom.
    has_administered: bool,
}

impl ClientProgram {
    pub fn new(id: NodeId, cluster: Rc<ServerCluster>, setup: Option<Setup>) -> Self {
        assert!(cluster.deployment.kind_of(id).is_none(), "clients have machines of their own");
        Self {
            cluster,
            guest: Guest::default(),
            exceptions: Exceptions::default(),
            command: String::new(),
            pending: None,
            setup,
            unanswered: 0,
            no_result_reason: NoResultReason::Timeout,
            has_administered: false,
        }
    }

    /// Takes the next step of the set-up if it is due.
    pub fn continue_setup(&mut self, ctx: &mut GuestContext<'_>) {
        let Some(setup) = &mut self.setup else { return };

        if let Some((run, server)) = setup.advance(&self.cluster) {
            let line = CommandLine { run, ..self.cluster.deployment.client.clone() };
            return self.run_to_end(&line, server, ctx);
        }

        if !setup.is_over(&self.cluster) {
            return ctx.set_timer(Timer::Setup(POLL_INTERVAL), POLL_INTERVAL);
        }

        self.setup = None;
        self.cluster.state.borrow_mut().is_set_up = true;
        ctx.cover(SETUP_DONE);
    }

    /// Begins an operation on `server`. A command runs as a new program, to its end. Any other
    /// operation is written to the client's program, which is started first if necessary.
    pub fn invoke(&mut self, server: NodeId, request: Request, ctx: &mut GuestContext<'_>) {
        assert!(self.setup.is_none(), "operations wait for the set-up");
        let cluster = Rc::clone(&self.cluster);
        let line = &cluster.deployment.client;

        // Only an administrator executes the value of an operation. A client's value comes from a
        // script, which is not trusted.
        if ctx.id() >= cluster.administrator
            && let Value::Text(run) = &request.operation.value
        {
            let line = CommandLine { run: run.to_string(), ..line.clone() };
            self.pending = Some(request);
            self.has_administered = true;
            return self.run_to_end(&line, server, ctx);
        }

        let is_command = request.operation.function == RUN;
        let body = messages::request(&request.operation);
        // The previous operation is still pending if elara has given it up.
        let is_stuck = self.pending.replace(request).is_some();
        self.unanswered += 1;
        if is_stuck {
            self.no_result_reason = NoResultReason::Timeout;
            let text = "it has printed no result in time".to_owned();
            ctx.machine().report(Incident::new(IncidentKind::Killed, text.clone(), text));
        }

        if is_command {
            return self.run_to_end(line, server, ctx);
        }

        let has_other_server = self.command != self.expanded_command(line, server, ctx);
        let needs_start = is_stuck || has_other_server || !self.guest.is_running();
        if needs_start && !self.start(line, server, ctx) {
            return;
        }
        self.guest.write_line(&body.to_string());
        self.take_turn(ctx);
    }

    /// Kills the command of an administrator.
    pub fn give_up(&mut self) {
        self.guest.kill();
        self.pending = None;
    }

    /// The variables and the command as one text, with their placeholders filled in. It changes if
    /// the command depends on the server.
    fn expanded_command(
        &self,
        line: &CommandLine,
        server: NodeId,
        ctx: &GuestContext<'_>,
    ) -> String {
        let texts = line.environment.iter().map(|(_, value)| value).chain([&line.run]);
        texts.map(|text| self.cluster.fill(text, ctx.id(), server)).collect()
    }

    /// Starts a command that gets no input. `on_end` handles its exit, perhaps in a later turn.
    fn run_to_end(&mut self, line: &CommandLine, server: NodeId, ctx: &mut GuestContext<'_>) {
        if self.start(line, server, ctx) {
            self.guest.close_input();
            self.take_turn(ctx);
        }
    }

    /// Replaces the program. Returns whether the new one runs.
    fn start(&mut self, line: &CommandLine, server: NodeId, ctx: &mut GuestContext<'_>) -> bool {
        self.guest.kill();
        self.exceptions = Exceptions::default();
        self.command = self.expanded_command(line, server, ctx);

        match Guest::start(self.cluster.launch(line, server, ctx), ctx) {
            Ok(guest) => self.guest = guest,
            Err(StartError::Disk(error)) => self.on_end(Err(error.to_string()), ctx),
            Err(StartError::Program(reason)) => self.on_end(Err(reason), ctx),
        }
        // The processor time of the set-up is counted separately from that of the clients.
        if self.setup.is_none() {
            self.guest.charge_to(TimeAccount::Clients);
        }
        self.guest.is_running()
    }

    /// Whether the pending operation is a plain command, whose result is its exit code.
    fn is_running_command(&self) -> bool {
        self.pending.as_ref().is_some_and(|request| request.operation.function == RUN)
    }

    /// Runs the program further, and handles its result, its uncaught exceptions and its end.
    pub fn take_turn(&mut self, ctx: &mut GuestContext<'_>) {
        // The first line that is a result answers the pending operation.
        let is_command = self.is_running_command();
        let mut reply = None;
        let take_result = |line: &str| {
            let Some(Request { operation, .. }) = &self.pending else { return false };
            if is_command || reply.is_some() {
                return false;
            }
            reply = results::decode(operation, line);
            reply.is_some()
        };
        let Some(turn) = self.guest.client_turn(ctx, take_result) else { return };

        // The commands of administrators may fail.
        let is_client = ctx.id() < self.cluster.administrator;
        if is_client {
            for exception in self.exceptions.read(&turn, ctx.now()) {
                ctx.machine().report(exception);
            }
        }

        let Activity { end, is_set_up, .. } = turn;
        if let Some(reply) = reply {
            self.cluster.state.borrow_mut().has_result = true;
            let reply = reply.unwrap_or_else(|why| replies::report_malformed(&why, ctx.machine()));
            self.answer(reply, ctx);
        }

        if let Some(end) = &end {
            self.guest.blame_failed_test(ctx);
            let (incident, _) = self.guest.finish(end, &self.cluster.host_names(ctx));
            let reason = incident.text.clone();
            if is_client && !self.is_running_command() {
                ctx.machine().report(Incident { kind: IncidentKind::Exit, ..incident });
            }
            self.on_end(if end.is_success() { Ok(()) } else { Err(reason) }, ctx);
        } else if is_set_up && self.setup.is_some() {
            // For Antithesis, a set-up goes on sleeping after it has reported that it is complete.
            self.guest.kill();
            ctx.cancel_timer(Timer::Wake);
            self.on_end(Ok(()), ctx);
        }
    }

    /// Handles the end of the program: continues the set-up, or answers the pending operation.
    /// `end` has the reason if the program has failed.
    fn on_end(&mut self, end: Result<(), String>, ctx: &mut GuestContext<'_>) {
        if let Some(setup) = &mut self.setup {
            let pause = setup.on_end(end, &self.cluster);
            return ctx.set_timer(Timer::Setup(pause), pause);
        }

        let Some(request) = &self.pending else { return };
        let is_command = request.operation.function == RUN;
        let reply = match (is_command, end) {
            (true, Ok(())) => Reply::ok(Value::Nil),
            (true, Err(why)) => Reply::Fail(interned(&why)),
            (false, Ok(())) => Reply::Unknown("the client ended without a result"),
            (false, Err(why)) => Reply::Unknown(interned(&format!("the client ended: {why}"))),
        };
        self.answer(reply, ctx);

        let mut state = self.cluster.state.borrow_mut();
        if !is_command && !state.has_result {
            state.early_exits += 1;
        }
        if state.early_exits == EARLY_EXITS_MAX && !state.has_result {
            ctx.stop("the program of the clients keeps ending without a result");
        }
    }

    /// Replies to the pending operation, and updates the counts for `symptoms`.
    fn answer(&mut self, reply: Reply, ctx: &mut GuestContext<'_>) {
        let request = self.pending.take().expect("only an operation has a result");
        match reply {
            Reply::Unknown(why) | Reply::Refused(why) => {
                self.no_result_reason = NoResultReason::Error(why);
            }
            Reply::Fail(_) if request.operation.function == RUN => {
                self.unanswered = 1;
                self.no_result_reason = NoResultReason::FailedCommand;
            }
            _ => {
                self.unanswered = 0;
                self.no_result_reason = NoResultReason::Timeout;
            }
        }

        ctx.reply(request.token, reply);
    }

    pub fn waits_for(&self) -> String {
        self.setup.as_ref().map(|setup| setup.reason(&self.cluster)).unwrap_or_default()
    }

    /// Describes a machine whose set-up or latest operations have not succeeded, for the report.
    pub fn symptoms(&self) -> Option<Symptoms> {
        let count = self.unanswered;
        let no_result = |why| {
            format!("has no result for its last {}: {}", count_of(count, "operation"), excerpt(why))
        };

        let (state, hint) = match &self.setup {
            Some(_) if self.command.is_empty() => return None,
            Some(_) => ("has not finished the set-up".to_owned(), ""),
            None if self.has_administered => return None,
            None if self.is_running_command() => ("has not finished its command".to_owned(), ""),
            // One operation in progress is normal.
            None if count == 0 || (count == 1 && self.pending.is_some()) => return None,
            None => match self.no_result_reason {
                NoResultReason::FailedCommand => {
                    ("has run its command without success".to_owned(), "")
                }
                NoResultReason::Error(why) => (no_result(why), ""),
                NoResultReason::Timeout => (
                    no_result("timeout"),
                    "A client must print each result as one line of JSON, and flush standard \
                     output.",
                ),
            },
        };

        if self.pending.is_some() {
            return Some(self.guest.symptoms_of_silence(state, hint.into()));
        }
        Some(self.guest.symptoms(state, hint.into()))
    }
}
