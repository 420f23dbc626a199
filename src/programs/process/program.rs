//! The node that runs a program.
//!
//! The program is a Maelstrom node, or a *service* on tokio (`Protocol::Service`). Maelstrom's
//! stores, such as `lin-kv`, are called services too. A `Guest` holds the running program and its
//! simulated kernel.

pub(crate) mod output;
mod binary;
mod routing;
mod service;
mod setup;

use std::any::Any;
use std::cell::{Cell, RefCell};
use std::fmt;
use std::rc::Rc;
use std::time::Duration;

use elara_base::history::Operation;
use elara_base::node::context::Context;
use elara_base::node::disk::{DiskResult, DiskTicket};
use elara_base::node::host::{Host, NodeHost};
use elara_base::node::incident::{Incident, IncidentKind};
use elara_base::node::intervention::InterventionOrder;
use elara_base::node::kernel::{KernelHooks, Orphan};
use elara_base::node::{self, Detached, Node, ReplyToken, Request, Symptoms};
use elara_base::primitives::ids::NodeId;
use elara_base::primitives::names::interned;
use elara_base::primitives::sorted::{SortedMap, SortedSet};
use elara_base::primitives::time::LocalTime;
use elara_base::system::SystemConfig;
use elara_base::system::deployment::{CommandLine, Deployment};
use elara_base::words::count_of;
use elara_base::words::log_lines::masked;
use elara_linux::{Launch, OutputStream, Packet, PageCache, ProgramEnd, StartError};
use elara_tcp::orphan::CarriesPacket;

use crate::guest::{Guest, take_orphans};
use crate::names::NodeNames;
pub use crate::program::service::PANIC_EXIT_CODE;
use crate::program::setup::{FirstStages, Stage};
use crate::protocol::{Message, Protocol, excerpt};
use crate::servers::beside;
use crate::services::Services;
use crate::{command, worker};

/// The environment variable of a service that is 1 if `cpu.fifo-tasks` is set.
pub const FIFO_TASKS: &str = "ELARA_FIFO_TASKS";

/// Turns JSON into the value that invariants see.
pub type DecodeView = fn(&str) -> serde_json::Result<Box<dyn Any>>;

/// The program of a run, and its environment.
pub struct ProgramSettings {
    /// The command for a shell that starts the program.
    pub command: String,
    /// The form of its requests and replies.
    pub protocol: Protocol,
    /// The names of the nodes.
    pub names: NodeNames,
    /// One of [`TOPOLOGIES`](crate::topology::TOPOLOGIES), if the message `topology` follows
    /// `init`.
    pub topology: Option<&'static str>,
    /// The minimum and maximum delay of a message to or from a service such as `lin-kv`.
    pub service_delay: (Duration, Duration),
    /// Reads the views of its state that a service publishes. Without it, they are ignored.
    pub decode_view: Option<DecodeView>,
    /// The values of a service's settings. It gets them with the message `init`.
    pub settings: Option<serde_json::Value>,
    /// The main program of each node of a service, if that is its own binary. `command` then runs
    /// beside it, for the clients.
    pub binary: Option<CommandLine>,
    /// Whether their TCP backs off as on Linux.
    pub has_linux_backoff: bool,
}

impl ProgramSettings {
    /// The settings of a service on tokio: it may write log lines to its output, and gets the
    /// operations of clients unchanged.
    #[must_use]
    pub fn of_service(command: &str, config: &SystemConfig) -> Self {
        Self {
            command: format!("{FIFO_TASKS}={} {command}", u8::from(config.has_fifo_tasks())),
            protocol: Protocol::Service,
            names: NodeNames(config.node_names().into()),
            topology: None,
            service_delay: Default::default(),
            decode_view: None,
            settings: None,
            binary: None,
            has_linux_backoff: config.has_linux_backoff(),
        }
    }

    /// The nodes of a run. Each runs the program, unless it is a real server.
    #[must_use]
    pub fn host(self, config: &SystemConfig) -> Box<dyn Host> {
        let settings = Rc::new(self);
        let shared = Rc::default();
        let own_config = Rc::new(config.clone());
        let factory = move |id| {
            Program::new(id, Rc::clone(&settings), Rc::clone(&own_config), Rc::clone(&shared))
        };
        match config.deployment() {
            Some(_) => beside::host(config, |code| code(), factory),
            None => Box::new(NodeHost::with_kernel_hooks(factory)),
        }
    }
}

/// The state that all programs of a run share.
#[derive(Debug, Default)]
struct SharedState {
    services: Services,
    first_stages: FirstStages,
    /// The number of messages that programs have got.
    messages: u64,
    /// The requests without a reply, each with the node that got it.
    requests: SortedMap<ReplyToken, (NodeId, Operation)>,
    /// For each node, the number of its requests since one of them was answered.
    unanswered: SortedMap<NodeId, u64>,
    has_answered: bool,
    /// The memory that each node keeps when its program is killed.
    page_caches: SortedMap<NodeId, PageCache>,
}

impl SharedState {
    const fn next_message_id(&mut self) -> u64 {
        self.messages += 1;
        self.messages - 1
    }

    fn expect_reply(&mut self, token: ReplyToken, node: NodeId, operation: Operation) {
        *self.unanswered.entry(node).or_default() += 1;
        self.requests.insert(token, (node, operation));
    }

    /// The operation that a reply with this token answers; `None` if there is none, or if it has
    /// been answered.
    fn take_request(&mut self, token: ReplyToken) -> Option<Operation> {
        let (node, operation) = self.requests.remove(&token)?;
        self.unanswered.remove(&node);
        self.has_answered = true;
        Some(operation)
    }
}

/// A node whose code is a program.
struct Program {
    id: NodeId,
    settings: Rc<ProgramSettings>,
    config: Rc<SystemConfig>,
    shared: Rc<RefCell<SharedState>>,
    guest: Guest,
    stage: Rc<Cell<Stage>>,
    /// The requests that arrived during the setup.
    early_requests: Vec<Request>,
    /// The last message to a client that answered no request.
    stray_reply: Option<Message>,
    /// The messages in flight to or from a service such as `lin-kv`, by number.
    in_flight: SortedMap<u64, Message>,
    /// The number of the last of those messages.
    sent: u64,
    /// How the program has failed, as a clause.
    failure: Option<&'static str>,
    /// The latest view of its state that it has published.
    view: Option<Box<dyn Any>>,
    /// The faults `cancel` that it has been told of, until they end.
    cancellations: SortedSet<u32>,
    /// Whether it has called `HostContext::exit`.
    has_announced_exit: bool,
    /// The exit code of the process that runs the clients beside a binary, once it has ended.
    exit_of_clients: Option<u8>,
}

/// A message between two programs.
#[derive(Clone, PartialEq, Hash)]
pub enum ProgramMessage {
    /// A line of the program's output. It is boxed, because packets are much smaller.
    Line(Box<Message>),
    /// A segment of TCP or a datagram.
    Packet(Packet),
}

impl fmt::Debug for ProgramMessage {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Line(message) => message.fmt(f),
            Self::Packet(packet) => packet.fmt(f),
        }
    }
}

impl From<Packet> for ProgramMessage {
    fn from(packet: Packet) -> Self {
        Self::Packet(packet)
    }
}

impl CarriesPacket for ProgramMessage {
    fn packet(&self) -> Option<&Packet> {
        match self {
            Self::Line(_) => None,
            Self::Packet(packet) => Some(packet),
        }
    }
}

impl node::Message for ProgramMessage {
    fn kind(&self) -> &'static str {
        match self {
            Self::Line(message) => message.kind(),
            Self::Packet(packet) => packet.kind(),
        }
    }

    fn refusal(&self) -> Option<Self> {
        match self {
            Self::Line(_) => None,
            Self::Packet(packet) => packet.refusal().map(Self::Packet),
        }
    }

    fn frames(&self, ends: [NodeId; 2]) -> Vec<Vec<u8>> {
        match self {
            Self::Line(_) => Vec::new(),
            Self::Packet(packet) => elara_linux::frames_of(packet, ends),
        }
    }

    fn size(&self) -> usize {
        match self {
            Self::Line(message) => message.size(),
            Self::Packet(packet) => packet.size(),
        }
    }
}

/// A timer of a program's node.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub(crate) enum Timer {
    /// The next turn of the kernel.
    Wake,
    /// The arrival of a message at a service, or of its response.
    Arrival(u64),
    /// The next poll of the setup of the other nodes. It has the delay with which it was set.
    Setup(Duration),
}

impl Program {
    fn new(
        id: NodeId,
        settings: Rc<ProgramSettings>,
        config: Rc<SystemConfig>,
        shared: Rc<RefCell<SharedState>>,
    ) -> Self {
        Self {
            id,
            settings,
            config,
            shared,
            guest: Guest::default(),
            stage: Rc::default(),
            early_requests: Vec::new(),
            stray_reply: None,
            in_flight: SortedMap::new(),
            sent: 0,
            failure: None,
            view: None,
            cancellations: SortedSet::new(),
            has_announced_exit: false,
            exit_of_clients: None,
        }
    }

    /// Delivers a line, if there is one, runs the program, and handles its output.
    fn take_turn(&mut self, line: Option<&str>, ctx: &mut Context<'_, Self>) {
        if let Some(line) = line {
            self.guest.write_line(line);
        }
        let Some(turn) = self.guest.take_turn(ctx) else { return };

        // After the first breach of the protocol, further lines of standard output are ignored.
        let mut handled = Ok(());
        for (stream, line) in turn.in_order() {
            match stream {
                OutputStream::Errors => {
                    if self.is_service() {
                        worker::watch(line);
                    }
                    ctx.log(line);
                }
                // `elara-sdk` and `elara-tokio` write an empty line before each of their own.
                OutputStream::Output if line.trim().is_empty() => {}
                OutputStream::Output => {
                    handled = handled.and_then(|()| self.handle_line(line, ctx));
                }
            }
        }

        if let Err(breach) = handled {
            return self.reject(&breach, ctx);
        }
        if let Some(bug) = self.bug_in_log(&turn.log) {
            return self.crash(bug, ctx);
        }
        if let Some(end) = turn.end.or_else(|| self.end_of_clients()).or_else(|| self.deadlock()) {
            self.on_end(&end, ctx);
        }
    }

    /// The launch of its program, on a machine that knows the names of all others.
    fn launch(&self, page_cache: PageCache, ctx: &Context<'_, Self>) -> Launch {
        let servers = self.config.deployment().map(|(servers, _)| servers);
        let name_of = |machine| match servers {
            Some(servers) => servers.host_name(machine),
            None => self.settings.names.name(machine),
        };
        let host_names = ctx.nodes().map(name_of).collect();

        let mut launch =
            command::launch_node(&self.settings.command, self.id, host_names, page_cache);
        launch.aliases = servers.map(Deployment::aliases).unwrap_or_default();
        launch.has_linux_backoff = self.settings.has_linux_backoff;
        if worker::is_needed() {
            launch.environment.push(format!("{}=1", worker::WORKER));
        }
        self.with_binary(launch)
    }

    /// The number of nodes that run the program.
    fn program_count(&self) -> usize {
        let servers = self.config.deployment().map_or(0, |(servers, _)| servers.server_count());
        self.settings.names.0.len() - servers
    }

    /// Stops the node after its program has ended.
    fn on_end(&mut self, end: &ProgramEnd, ctx: &mut Context<'_, Self>) {
        if self.has_shut_down(end) {
            return self.guest.shut_down(end, ctx);
        }

        let (mut crash, has_disk_error) = self.guest.finish(end, &self.settings.names.0);
        // To exit is a correct reaction to a failed write or sync.
        if has_disk_error {
            return ctx.stop(interned(&format!("after a disk error, {}", crash.text)));
        }
        if self.is_service() {
            self.check_start(end, &crash.text);
            crash.kind = self.kind_of_end(end);
        }
        self.crash(crash, ctx);
    }

    /// Reports a crash for a reason that elara has found, and stops the node.
    fn fail(&mut self, reason: &str, ctx: &mut Context<'_, Self>) {
        // The signature hides the numbers in the reason, so that it is the same in all runs.
        let signature = masked(reason, &[]);
        self.crash(Incident::new(IncidentKind::Crash, reason.to_owned(), signature), ctx);
    }

    fn crash(&mut self, crash: Incident, ctx: &mut Context<'_, Self>) {
        self.guest.kill();
        self.failure = Some("has ended");
        let reason = interned(&format!("the program ended: {}", crash.text));
        ctx.machine().report(crash);
        ctx.stop(reason);
    }

    /// Stops a program that has broken the protocol. `breach` is a clause about it.
    fn reject(&mut self, breach: &str, ctx: &mut Context<'_, Self>) {
        if self.is_service() {
            // No checker of the protocol watches a service.
            return self.fail(&format!("it {breach}"), ctx);
        }

        self.guest.kill();
        self.failure = Some("was stopped");
        let signature = "unreadable output".to_owned();
        ctx.machine().report(Incident::new(IncidentKind::Unreadable, breach.into(), signature));
        ctx.stop(interned(&format!("elara stopped the program: {breach}")));
    }

    /// The likely reason why a running program gives no answers, if its output suggests one.
    fn hint(&self) -> String {
        // Whether this node has answered its setup requests, and any node has answered a client.
        let has_answered =
            self.stage.get().unanswered().is_none() && self.shared.borrow().has_answered;

        match (&self.stray_reply, &*self.guest.output_lines.partial_line()) {
            (Some(message), "") if !has_answered => format!(
                "It sent {} {}, but `in_reply_to` must be the `msg_id` of the request.",
                message.destination,
                excerpt(&format!("{message:?}"))
            ),
            (_, "") if has_answered => String::new(),
            (_, "") => {
                "If it prints its answer, it must flush standard output after each line.".into()
            }
            (_, line) => format!(
                "It must end each message with a line break, and flush standard output: {}",
                excerpt(line)
            ),
        }
    }
}

impl Node for Program {
    type Message = ProgramMessage;
    type Timer = Timer;

    fn on_start(&mut self, ctx: &mut Context<'_, Self>) {
        let mut shared = self.shared.borrow_mut();
        shared.unanswered.remove(&self.id);
        // The other nodes wait for this node's first setup.
        shared.first_stages.add(self.id, &self.stage);
        let page_cache = shared.page_caches.entry(self.id).or_default().clone();
        drop(shared);

        match Guest::start(self.launch(page_cache, ctx), ctx) {
            Ok(guest) => self.guest = guest,
            Err(StartError::Disk(error)) => {
                return ctx.stop(interned(&format!("its files cannot be read: {error}")));
            }
            Err(StartError::Program(reason)) => return self.fail(&reason, ctx),
        }
        self.send_init(ctx);
    }

    fn on_message(&mut self, from: NodeId, message: ProgramMessage, ctx: &mut Context<'_, Self>) {
        match message {
            ProgramMessage::Line(message) => self.deliver(&message, ctx),
            ProgramMessage::Packet(packet) => {
                self.guest.receive(from, packet, ctx);
                self.take_turn(None, ctx);
            }
        }
    }

    fn on_timer(&mut self, timer: Timer, ctx: &mut Context<'_, Self>) {
        match timer {
            Timer::Wake => self.take_turn(None, ctx),
            Timer::Arrival(number) => self.on_arrival(number, ctx),
            Timer::Setup(waited) => self.continue_setup(waited, ctx),
        }
    }

    fn on_disk(&mut self, ticket: DiskTicket, result: DiskResult, ctx: &mut Context<'_, Self>) {
        self.guest.on_synced(ticket, result);
        self.take_turn(None, ctx);
    }

    fn on_clock_step(&mut self, ctx: &mut Context<'_, Self>) {
        self.take_turn(None, ctx);
    }

    fn on_request(&mut self, request: Request, ctx: &mut Context<'_, Self>) {
        if self.stage.get() == Stage::Serving {
            self.serve(request, ctx);
        } else {
            self.early_requests.push(request);
        }
    }

    fn on_stop(&mut self, ctx: &mut Context<'_, Self>) {
        if self.is_service() {
            self.stop_service(ctx);
        } else {
            self.guest.request_stop("SIGTERM");
        }
        self.take_turn(None, ctx);
    }

    fn waits_for(&self) -> String {
        let has_request = self.shared.borrow().unanswered.contains_key(&self.id);
        match (self.stage.get().unanswered(), self.stage.get()) {
            (Some(kind), _) => format!("its program to answer `{kind}`"),
            (None, Stage::Serving) if has_request => "its program to answer a client".into(),
            (None, Stage::Serving) => String::new(),
            (None, _) => "the setup of the other nodes".into(),
        }
    }
}

impl KernelHooks<Self> for Program {
    fn on_intervention(
        &mut self,
        fault: u32,
        order: InterventionOrder,
        ctx: &mut Context<'_, Self>,
    ) {
        if !self.pass_cancellation(fault, order) {
            self.guest.intervene(
                fault,
                order,
                |_, _| unreachable!("only servers get commands"),
                ctx,
            );
        }
        self.take_turn(None, ctx);
    }

    fn kill(&mut self) {
        self.guest.kill();
    }

    fn take_orphans(&mut self, machine: NodeId) -> Vec<Box<dyn Orphan<ProgramMessage>>> {
        take_orphans(self.shared.borrow().page_caches.get(&machine))
    }

    fn memory(&self) -> Option<&dyn Any> {
        self.view.as_deref()
    }

    fn detach(&mut self) -> Option<Detached> {
        self.guest.detach()
    }

    fn symptoms(&self, _: LocalTime) -> Option<Symptoms> {
        // Describe the first problem of these: a failure, an unanswered setup request, unanswered
        // client requests, error replies. Without any, there are no symptoms.
        let unanswered = self.shared.borrow().unanswered.get(&self.id).copied();
        let (state, hint) = match (self.failure, self.stage.get().unanswered(), unanswered) {
            (Some(failure), ..) => (failure.to_owned(), String::new()),
            // It has stopped because of its disk.
            _ if !self.guest.is_running() => return None,
            (None, Some(kind), _) => (format!("has not answered `{kind}`"), self.hint()),
            (None, None, None) => (self.guest.output.error_replies()?, String::new()),
            (None, None, Some(1)) => ("has not answered its last request".into(), self.hint()),
            (None, None, Some(count)) => {
                (format!("has not answered its last {}", count_of(count, "request")), self.hint())
            }
        };

        let is_silent = unanswered.is_some() || self.stage.get().unanswered().is_some();
        if is_silent {
            return Some(self.guest.symptoms_of_silence(state, hint));
        }
        Some(self.guest.symptoms(state, hint))
    }
}
