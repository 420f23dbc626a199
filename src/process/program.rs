//! The node that runs a program.

pub(crate) mod output;
mod routing;
mod setup;

use std::cell::{Cell, RefCell};
use std::fmt;
use std::rc::Rc;
use std::time::Duration;

use elara_base::history::Operation;
use elara_base::node::context::Context;
use elara_base::node::disk::{DiskResult, DiskTicket};
use elara_base::node::host::{Host, Nodes};
use elara_base::node::note::{Note, NoteKind};
use elara_base::node::{self, Detached, Node, ReplyToken, Request, Symptoms, ThreadPlace};
use elara_base::primitives::ids::NodeId;
use elara_base::primitives::names::interned;
use elara_base::primitives::sorted::SortedMap;
use elara_base::words::count_of;
use elara_linux::{Kernel, Packet, PageCache, StartError, Step};

use crate::command;
use crate::last_words::LastWords;
use crate::names::NodeNames;
use crate::program::output::Output;
use crate::program::setup::{FirstStages, Stage};
use crate::protocol::checker::REJECTED;
use crate::protocol::{Message, Protocol, excerpt};
use crate::services::Services;
use crate::topology::TOPOLOGIES;

/// The prefix of the stop reason if a program has ended. [`Exit`](crate::exit::Exit) checks it.
pub(crate) const ENDED: &str = "the program ended: ";

/// The program of a run, and its surroundings.
pub struct ProgramSettings {
    /// The command for a shell that starts the program.
    pub command: String,
    /// The form of its requests and replies.
    pub protocol: Protocol,
    /// The names of the nodes.
    pub names: NodeNames,
    /// One of [`TOPOLOGIES`].
    pub topology: &'static str,
    /// The minimum and maximum delay of a message to or from a service such as `lin-kv`.
    pub service_delay: (Duration, Duration),
}

impl ProgramSettings {
    /// The settings of a service on tokio: it may write log lines to its output, and gets the operations of clients unchanged.
    #[must_use]
    pub fn of_service(command: String) -> Self {
        let (protocol, names) = (Protocol::Service, NodeNames::Numbered);
        Self {
            command,
            protocol,
            names,
            topology: TOPOLOGIES[0],
            service_delay: Default::default(),
        }
    }

    /// The nodes of a run, each of which runs the program.
    #[must_use]
    pub fn host(self) -> Box<dyn Host> {
        let (settings, shared) = (Rc::new(self), Rc::default());
        Box::new(Nodes::new(move |id| Program::new(id, Rc::clone(&settings), Rc::clone(&shared))))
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

    /// The operation that a reply with this token answers; `None` if there is none, or if it has been answered.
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
    shared: Rc<RefCell<SharedState>>,
    kernel: Option<Kernel>,
    output: Output,
    last_words: LastWords,
    stage: Rc<Cell<Stage>>,
    /// The requests that arrived during the setup.
    early_requests: Vec<Request>,
    /// The last message to a client that answered no request.
    stray_reply: Option<Message>,
    /// The messages in flight to or from a service such as `lin-kv`, by number.
    in_flight: SortedMap<u64, Message>,
    sent: u64,
    /// How the program has failed, as a clause.
    failure: Option<&'static str>,
    /// See [`Symptoms::signature`].
    signature: Option<String>,
    /// Where it has crashed.
    last_places: Vec<ThreadPlace>,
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

impl node::Message for ProgramMessage {
    fn kind(&self) -> &'static str {
        match self {
            Self::Line(message) => message.kind(),
            Self::Packet(packet) => packet.kind(),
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
enum Timer {
    /// The next step of the kernel.
    Wake,
    /// The arrival of a message at a service, or of its response.
    Arrival(u64),
    /// The next look at the setup of the other nodes, after this time.
    Setup(Duration),
}

/// The shortest delay of a timer. On a fast clock, a timer may fire a nanosecond early. If it were set again for that nanosecond,
/// which is none in true time, it would fire for ever.
const DELAY_MIN: Duration = Duration::from_micros(1);

impl Program {
    fn new(id: NodeId, settings: Rc<ProgramSettings>, shared: Rc<RefCell<SharedState>>) -> Self {
        Self {
            id,
            settings,
            shared,
            kernel: None,
            output: Output::default(),
            last_words: LastWords::default(),
            stage: Rc::default(),
            early_requests: Vec::new(),
            stray_reply: None,
            in_flight: SortedMap::new(),
            sent: 0,
            failure: None,
            signature: None,
            last_places: Vec::new(),
        }
    }

    /// Delivers a line, if there is one, runs the program, and handles its output.
    fn step(&mut self, line: Option<&str>, ctx: &mut Context<'_, Self>) {
        let Some(kernel) = &mut self.kernel else { return };
        if let Some(line) = line {
            kernel.write_input(format!("{line}\n").as_bytes());
        }
        let Step { output, errors, packets, next_after, end, refused, .. } =
            kernel.step(ctx.machine());
        for (to, packet) in packets {
            ctx.send(to, ProgramMessage::Packet(packet));
        }
        let errors = String::from_utf8_lossy(&errors);
        for line in errors.lines() {
            ctx.note(|| Note::from(format!("writes: {line}")).kind(NoteKind::Routine));
        }
        if let Some(what) = &refused {
            ctx.note(|| Note::from(format!("is refused {what}")).kind(NoteKind::Routine));
        }
        self.output.add_errors(&errors);
        self.last_words.add(ctx.now(), &errors, refused);
        let text = self.output.decode(&output);
        let lines = self.output.complete_lines(&text);
        // `elara-claims` and `elara-tokio` write an empty line before each of their own.
        let mut lines = lines.split('\n').filter(|line| !line.trim().is_empty());
        if let Err(offence) = lines.try_for_each(|line| self.handle_line(line, ctx)) {
            return self.reject(&offence, ctx);
        }
        match (end, next_after) {
            (Some(end), _) => self.on_end(&end, ctx),
            (None, Some(after)) => ctx.set_timer(Timer::Wake, after.max(DELAY_MIN)),
            (None, None) => ctx.cancel_timer(Timer::Wake),
        }
    }

    /// Stops the node after its program has ended.
    fn on_end(&mut self, reason: &str, ctx: &mut Context<'_, Self>) {
        let nodes: Vec<String> = ctx.nodes().map(|node| self.settings.names.name(node)).collect();
        self.signature = Some(self.last_words.signature(reason, &nodes));
        let reason = self.last_words.explain(reason);
        self.last_places = self.kernel.as_ref().map(Kernel::places).unwrap_or_default();
        // To exit is a correct reaction to a failed write or sync.
        if self.kernel.take().is_some_and(|kernel| kernel.has_disk_error()) {
            return ctx.stop(interned(&format!("after a disk error, {reason}")));
        }
        self.fail(&reason, ctx);
    }

    fn fail(&mut self, reason: &str, ctx: &mut Context<'_, Self>) {
        (self.kernel, self.failure) = (None, Some("has ended"));
        ctx.stop(interned(&format!("{ENDED}{reason}")));
    }

    /// Stops a program that has broken the protocol. `offence` is a clause about it.
    fn reject(&mut self, offence: &str, ctx: &mut Context<'_, Self>) {
        if self.settings.protocol == Protocol::Service {
            // It has no checker of the protocol.
            return self.fail(&format!("it {offence}"), ctx);
        }
        (self.kernel, self.failure) = (None, Some("was stopped"));
        ctx.stop(interned(&format!("{REJECTED}{offence}")));
    }

    /// The likely reason why a running program gives no answers, if its output suggests one.
    fn hint(&self) -> String {
        let has_answered =
            self.stage.get().unanswered().is_none() && self.shared.borrow().has_answered;
        match (&self.stray_reply, &*self.output.partial_line) {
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
        shared.first_stages.add(self.id, &self.stage);
        let page_cache = shared.page_caches.entry(self.id).or_default().clone();
        drop(shared);
        let host_names = ctx.nodes().map(|node| self.settings.names.name(node)).collect();
        let launch = command::launch_node(&self.settings.command, self.id, host_names, page_cache);
        match Kernel::start(launch, ctx.machine()) {
            Ok(kernel) => self.kernel = Some(kernel),
            Err(StartError::Disk(error)) => {
                return ctx.stop(interned(&format!("its files cannot be read: {error}")));
            }
            Err(StartError::Program(reason)) => return self.fail(&reason, ctx),
        }
        self.send_init(ctx);
    }

    fn on_message(&mut self, from: NodeId, message: ProgramMessage, ctx: &mut Context<'_, Self>) {
        match (message, &mut self.kernel) {
            (ProgramMessage::Line(message), _) => self.deliver(&message, ctx),
            (ProgramMessage::Packet(packet), Some(kernel)) => {
                kernel.receive(from, packet, ctx.machine());
                self.step(None, ctx);
            }
            (ProgramMessage::Packet(_), None) => {}
        }
    }

    fn on_timer(&mut self, timer: Timer, ctx: &mut Context<'_, Self>) {
        match timer {
            Timer::Wake => self.step(None, ctx),
            Timer::Arrival(number) => self.on_arrival(number, ctx),
            Timer::Setup(waited) => self.continue_setup(waited, ctx),
        }
    }

    fn on_disk(&mut self, ticket: DiskTicket, result: DiskResult, ctx: &mut Context<'_, Self>) {
        if let Some(kernel) = &mut self.kernel {
            kernel.on_synced(ticket, result);
        }
        self.step(None, ctx);
    }

    fn on_request(&mut self, request: Request, ctx: &mut Context<'_, Self>) {
        if self.stage.get() == Stage::Serving {
            self.serve(request, ctx);
        } else {
            self.early_requests.push(request);
        }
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

    fn detach(&mut self) -> Option<Detached> {
        self.kernel.take().map(Kernel::detach)
    }

    fn symptoms(&self) -> Option<Symptoms> {
        let unanswered = self.shared.borrow().unanswered.get(&self.id).copied();
        let (state, hint) = match (self.failure, self.stage.get().unanswered()) {
            (Some(failure), _) => (failure.to_owned(), String::new()),
            // It has stopped because of its disk.
            _ if self.kernel.is_none() => return None,
            (None, Some(kind)) => (format!("has not answered `{kind}`"), self.hint()),
            (None, None) if unanswered.is_none() => (self.output.error_replies()?, String::new()),
            (None, None) if unanswered? == 1 => {
                ("has not answered its last request".into(), self.hint())
            }
            (None, None) => (
                format!("has not answered its last {}", count_of(unanswered?, "request")),
                self.hint(),
            ),
        };
        let is_silent = unanswered.is_some() || self.stage.get().unanswered().is_some();
        let kernel = self.kernel.as_ref().filter(|_| is_silent);
        let threads = kernel.map_or_else(|| self.last_places.clone(), Kernel::places);
        let (standard_error, signature) = (self.output.last_errors(), self.signature.clone());
        Some(Symptoms { state, standard_error, hint, threads, signature })
    }
}
