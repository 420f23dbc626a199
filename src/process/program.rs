//! The node that runs a program.

use std::cell::RefCell;
use std::fmt;
use std::rc::{Rc, Weak};
use std::time::Duration;

use serde_json::Value as Json;

use crate::claims::{self, Report};
use crate::connection::{Segment, SegmentContent};
use crate::datagrams::Datagram;
use crate::kernel::ids::NodeId;
use crate::kernel::names::interned;
use crate::kernel::sorted::SortedMap;
use crate::kernel::time::LocalTime;
use crate::node::context::Context;
use crate::node::disk::{DiskResult, DiskTicket};
use crate::node::note::{Note, NoteKind};
use crate::node::{self, Node, Reply, Request};
use crate::operations;
use crate::protocol::{self, ELARA, Message, Protocol, SETUP_CLIENT};
use crate::sandbox::{self, Pause, Sandbox, StartError, Starter, Step};
use crate::services::Services;

/// The prefix of the stop reason if a program has ended. [`Exit`](crate::exit::Exit) checks it.
pub(crate) const ENDED: &str = "the program ended: ";

/// The state that all programs of a run share.
#[derive(Debug, Default)]
pub struct SharedState {
    services: Services,
    /// The nodes that are in their first setup; an entry expires when the setup or the program ends. As in Maelstrom, no node
    /// gets a request before all are set up.
    in_first_setup: Vec<Weak<NodeId>>,
}

/// A node whose code is a program.
pub struct Program {
    start: Starter,
    protocol: Protocol,
    guest: Option<Box<dyn Sandbox>>,
    partial_line: String,
    /// The deadline of [`Timer::Retransmit`].
    retransmit_at: Option<LocalTime>,
    /// The bodies of `init` and `topology`, until the program has answered them.
    unanswered_setup: Vec<Json>,
    /// Keeps this node's entry in [`SharedState::in_first_setup`] alive. A crash drops it too.
    first_setup: Option<Rc<NodeId>>,
    shared: Rc<RefCell<SharedState>>,
    /// The messages in flight to or from a service such as `lin-kv`, by number.
    in_flight: SortedMap<u64, Message>,
    sent: u64,
}

/// A message between two programs.
#[derive(Clone, PartialEq, Hash)]
pub enum ProgramMessage {
    /// A line of the program's output. It is boxed, because segments are much smaller.
    Line(Box<Message>),
    /// A TCP segment.
    Segment(Segment),
    /// A UDP datagram.
    Datagram(Datagram),
}

impl fmt::Debug for ProgramMessage {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Line(message) => message.fmt(f),
            Self::Segment(segment) => segment.fmt(f),
            Self::Datagram(datagram) => datagram.fmt(f),
        }
    }
}

impl node::Message for ProgramMessage {
    fn kind(&self) -> &'static str {
        match self {
            Self::Line(message) => message.kind(),
            Self::Datagram(_) => "udp",
            Self::Segment(Segment { content, .. }) => match content {
                SegmentContent::Open(_) => "tcp-open",
                SegmentContent::Reset => "tcp-reset",
                SegmentContent::Data { bytes, is_last: false, .. } if bytes.is_empty() => "tcp-ack",
                SegmentContent::Data { .. } => "tcp-data",
            },
        }
    }

    fn size(&self) -> usize {
        match self {
            Self::Line(message) => message.size(),
            Self::Datagram(datagram) => datagram.size(),
            Self::Segment(Segment { content: SegmentContent::Data { bytes, .. }, .. }) => {
                HEADER + bytes.len()
            }
            Self::Segment(_) => HEADER,
        }
    }
}

const HEADER: usize = 40;

/// A timer of a program's node.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub enum Timer {
    /// The earliest deadline of a thread.
    Wake,
    /// The retransmission timeout of a connection.
    Retransmit,
    /// The arrival of a message at a service, or of its response.
    Arrival(u64),
}

/// The shortest delay of a timer. On a fast clock, a timer may fire a nanosecond early. If it were set again for that nanosecond,
/// which is none in true time, it would fire for ever.
const DELAY_MIN: Duration = Duration::from_micros(1);

/// The minimum and maximum delay of a message to or from a service.
const SERVICE_DELAY: (Duration, Duration) = (Duration::from_millis(1), Duration::from_millis(5));

impl Program {
    /// A node that runs `command`.
    #[must_use]
    pub fn new(command: String, protocol: Protocol, shared: Rc<RefCell<SharedState>>) -> Self {
        Self::with(sandbox::traced(command), protocol, shared)
    }

    fn with(start: Starter, protocol: Protocol, shared: Rc<RefCell<SharedState>>) -> Self {
        Self {
            start,
            protocol,
            guest: None,
            partial_line: String::new(),
            retransmit_at: None,
            unanswered_setup: Vec::new(),
            first_setup: None,
            shared,
            in_flight: SortedMap::new(),
            sent: 0,
        }
    }

    /// A node that runs a service: it may write log lines to its output, and gets the operations of clients
    /// unchanged.
    #[must_use]
    pub fn service(start: Starter) -> Self {
        Self::with(start, Protocol::Service, Rc::default())
    }

    /// Delivers a line, if there is one, runs the program, and handles its output.
    fn step(&mut self, line: Option<&str>, ctx: &mut Context<'_, Self>) {
        if let (Some(guest), Some(line)) = (&mut self.guest, line) {
            guest.write(line);
        }
        while let Some(guest) = &mut self.guest {
            let Step { pause, output, errors, end, refused_call } = guest.run(ctx.machine());
            let may_continue = self.send_network_output(ctx);
            for line in errors.lines() {
                ctx.note(|| Note::from(format!("writes: {line}")).kind(NoteKind::Routine));
            }
            if let Some(call) = refused_call {
                ctx.note(|| Note::from(format!("cannot call {call}")).kind(NoteKind::Routine));
            }
            if let Err(reason) = self.handle_output(&output, ctx) {
                return self.fail(&reason, ctx);
            }
            if let Some(end) = end {
                let mut reason = match error_message(&errors) {
                    Some(line) => format!("{end} ({})", line.chars().take(120).collect::<String>()),
                    None => end,
                };
                if let Some(call) = refused_call {
                    reason = format!("{reason}; elara had refused {call}");
                }
                // To exit is a correct reaction to a failed write or sync.
                if self.guest.take().is_some_and(|guest| guest.has_disk_error()) {
                    return ctx.stop(interned(&format!("after a disk error, {reason}")));
                }
                return self.fail(&reason, ctx);
            }
            match pause {
                Pause::Sync => {}
                Pause::Idle(_) if may_continue => {}
                Pause::Idle(Some(after)) => {
                    return ctx.set_timer(Timer::Wake, after.max(DELAY_MIN));
                }
                Pause::Idle(None) => return ctx.cancel_timer(Timer::Wake),
            }
        }
    }

    fn on_setup_reply(&mut self, reply: &Message) {
        self.unanswered_setup.retain(|request| request["msg_id"] != reply.body["in_reply_to"]);
        if self.unanswered_setup.is_empty() {
            self.first_setup = None;
        }
    }

    /// Sends the program's TCP and UDP output. Returns whether this may have unblocked the program.
    fn send_network_output(&mut self, ctx: &mut Context<'_, Self>) -> bool {
        let Some(guest) = &mut self.guest else { return false };
        let now = ctx.now();
        let may_continue = guest.send(now, &mut |to, message| ctx.send(to, message));
        let at = guest.retransmit_at();
        if std::mem::replace(&mut self.retransmit_at, at) != at {
            match at {
                Some(at) => ctx.set_timer(Timer::Retransmit, at.since(now).max(DELAY_MIN)),
                None => ctx.cancel_timer(Timer::Retransmit),
            }
        }
        may_continue
    }

    fn handle_output(&mut self, output: &str, ctx: &mut Context<'_, Self>) -> Result<(), String> {
        let Some((lines, rest)) = output.rsplit_once('\n') else {
            self.partial_line += output;
            return Ok(());
        };
        let lines = std::mem::replace(&mut self.partial_line, rest.to_owned()) + lines;
        // `elara-claims` and `elara-tokio` write an empty line before each of their own.
        let mut lines = lines.split('\n').filter(|line| !line.is_empty());
        lines.try_for_each(|line| self.handle_line(line, ctx))
    }

    fn handle_line(&mut self, line: &str, ctx: &mut Context<'_, Self>) -> Result<(), String> {
        let is_service = self.protocol == Protocol::Service;
        if is_service && let Some((token, reply)) = operations::decode_reply(line) {
            ctx.reply(token, reply);
            return Ok(());
        }
        match Message::parse(line) {
            Ok(message) if message.destination == ELARA => match claims::report(&message.body)? {
                Some(Report::Claim(claim)) => ctx.claim(claim),
                Some(Report::Mark(name)) => ctx.mark(name),
                None => {}
            },
            Ok(message) => self.handle_message(message, ctx),
            // The lines before the setup are those of the test harness.
            Err(_) if is_service && !self.unanswered_setup.is_empty() => {}
            Err(_) if is_service => {
                ctx.note(|| Note::from(format!("writes: {line}")).kind(NoteKind::Routine));
            }
            Err(error) => {
                return Err(format!(
                    "it wrote a line that is not a message ({error}); write other text to standard error: {line}"
                ));
            }
        }
        Ok(())
    }

    /// Sends a message to a node or a service, or replies to a client.
    fn handle_message(&mut self, message: Message, ctx: &mut Context<'_, Self>) {
        if message.destination == SETUP_CLIENT {
            self.on_setup_reply(&message);
        } else if let Some(node) = protocol::node_of(&message.destination) {
            ctx.send(node, ProgramMessage::Line(Box::new(message)));
        } else if let Some((token, reply)) =
            protocol::decode_reply(&message, ctx.cluster_size() as u32)
        {
            ctx.reply(token, reply);
        } else {
            self.send_delayed(message, ctx);
        }
    }

    /// Sends a message to a service or its response back, with a delay.
    fn send_delayed(&mut self, message: Message, ctx: &mut Context<'_, Self>) {
        self.sent += 1;
        self.in_flight.insert(self.sent, message);
        let delay = ctx.random().duration(SERVICE_DELAY.0, SERVICE_DELAY.1);
        ctx.set_timer(Timer::Arrival(self.sent), delay);
    }

    /// Handles the arrival of a message at a service, or of its response.
    fn on_arrival(&mut self, number: u64, ctx: &mut Context<'_, Self>) {
        let Some(message) = self.in_flight.remove(&number) else { return };
        let node = ctx.id();
        if message.destination == protocol::node_name(node) {
            return self.step(Some(message.line()), ctx);
        }
        let Message { source, destination, body, .. } = message;
        let response =
            self.shared.borrow_mut().services.handle(&destination, node, &body, ctx.random());
        match response {
            Some(body) => {
                self.send_delayed(Message::new(destination, source, body), ctx);
            }
            None => {
                ctx.note(|| format!("sends a message to `{destination}`, which does not exist"));
            }
        }
    }

    fn fail(&mut self, reason: &str, ctx: &mut Context<'_, Self>) {
        self.guest = None;
        ctx.stop(interned(&format!("{ENDED}{reason}")));
    }
}

/// The line with the error in the last output of a program: the last one that is not part of a stack trace or of general advice.
fn error_message(errors: &str) -> Option<&str> {
    // The stack traces of Go are not indented.
    let is_from_go = |line: &&str| line.starts_with("panic: ") || line.starts_with("fatal error: ");
    let is_message = |line: &&str| {
        let is_general = ["note: ", "Node.js v"].iter().any(|start| line.starts_with(start));
        !is_general && !line.starts_with(char::is_whitespace) && line.contains(char::is_alphabetic)
    };
    errors.lines().find(is_from_go).or_else(|| errors.lines().rfind(is_message))
}

impl Node for Program {
    type Message = ProgramMessage;
    type Timer = Timer;

    fn on_start(&mut self, ctx: &mut Context<'_, Self>) {
        match (self.start)(ctx.machine()) {
            Ok(guest) => self.guest = Some(guest),
            Err(StartError::Disk(error)) => {
                return ctx.stop(interned(&format!("its files cannot be read: {error}")));
            }
            Err(StartError::Program(reason)) => return self.fail(&reason, ctx),
        }
        let (node, nodes) = (ctx.id(), ctx.nodes().collect::<Vec<NodeId>>());
        let mut setup = vec![protocol::init(node, &nodes)];
        if self.protocol == Protocol::Broadcast {
            setup.push(protocol::topology(&nodes));
        }
        self.unanswered_setup.clone_from(&setup);
        if ctx.machine().is_first_start() {
            let guard = self.first_setup.insert(Rc::new(node));
            self.shared.borrow_mut().in_first_setup.push(Rc::downgrade(guard));
        }
        // Both are written at once, so that no message of another node arrives between them.
        for body in setup {
            let message = Message::new(SETUP_CLIENT.to_owned(), protocol::node_name(node), body);
            self.step(Some(message.line()), ctx);
        }
    }

    fn on_message(&mut self, from: NodeId, message: ProgramMessage, ctx: &mut Context<'_, Self>) {
        let is_visible = match (message, &mut self.guest) {
            (ProgramMessage::Line(message), _) => return self.step(Some(message.line()), ctx),
            (message, Some(guest)) => guest.receive(from, message, ctx.now()),
            (_, None) => return,
        };
        if is_visible || self.send_network_output(ctx) {
            self.step(None, ctx);
        }
    }

    fn on_timer(&mut self, timer: Timer, ctx: &mut Context<'_, Self>) {
        match timer {
            Timer::Wake => self.step(None, ctx),
            Timer::Retransmit => {
                self.retransmit_at = None;
                self.send_network_output(ctx);
            }
            Timer::Arrival(number) => self.on_arrival(number, ctx),
        }
    }

    fn on_disk(&mut self, ticket: DiskTicket, result: DiskResult, ctx: &mut Context<'_, Self>) {
        if let Some(guest) = &mut self.guest {
            guest.on_synced(ticket, result);
        }
        self.step(None, ctx);
    }

    fn on_request(&mut self, request: Request, ctx: &mut Context<'_, Self>) {
        let unready = if self.unanswered_setup.is_empty() {
            self.shared.borrow().in_first_setup.iter().find_map(Weak::upgrade).map(|node| *node)
        } else {
            Some(ctx.id())
        };
        if let Some(node) = unready.map(protocol::node_name) {
            let reason = interned(&format!("the program of {node} is not set up yet"));
            return ctx.reply(request.token, Reply::Refused(reason));
        }
        if self.protocol == Protocol::Service {
            return self.step(Some(&operations::encode_request(&request)), ctx);
        }
        let message =
            protocol::encode_request(&request, self.protocol, ctx.id(), ctx.cluster_size() as u32);
        self.step(Some(message.line()), ctx);
    }

    fn waits_for(&self) -> String {
        let kind = self.unanswered_setup.first().and_then(|request| request["type"].as_str());
        kind.map(|kind| format!("its program to answer `{kind}`")).unwrap_or_default()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_error_is_found_among_stack_traces() {
        for errors in [
            "starting\nTraceback (most recent call last):\n  File \"node.py\", line 1\nKeyError: boom\n",
            "thread 'main' panicked at main.rs:1:1:\nboom\nnote: run with `RUST_BACKTRACE=1`\n",
            "Error: boom\n    at main (node.js:1:1) {\n  code: 7\n}\n\nNode.js v20.20.2\n",
            "panic: boom\n\ngoroutine 1 [running]:\nmain.main()\n\t/node.go:1 +0x25\n",
            "Exception in thread \"main\" java.lang.Error: boom\n\tat Node.main(Node.java:1)\n",
        ] {
            assert!(error_message(errors).is_some_and(|line| line.ends_with("boom")), "{errors}");
        }
        assert_eq!(error_message("\n"), None);
    }
}
